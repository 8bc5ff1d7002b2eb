# Closes and opens the nodes of a request. A closed node has the closing rule ahead of the other rules, and any
# free port instead of its own: libpq passes over a host that refuses connections, but gives up at a rejection.
# A comment keeps its port.
include "closing-rule";

def port_comment: "# port until plan-recovery closed this node: ";

def open_node:
  reduce (.pg_hba_conf[]? | select(startswith(port_comment)) | ltrimstr(port_comment) | fromjson) as $port (.;
    if $port then .port = $port else del(.port) end)
  | (.pg_hba_conf | arrays) |= map(select(. != closing_rule and (startswith(port_comment) | not)));

# To the API's check for duplicates, port 0 means that of the database.
def can_move($spec): (.port // $spec.port // 0) > 0
  and ($spec.port == null
    or (.host_ids[0] as $host | [$spec.nodes[] | select(IN(.host_ids[]; $host))] | length == 1));

def close_node($spec): open_node | .pg_hba_conf = [closing_rule] + .pg_hba_conf
  | if can_move($spec) then .pg_hba_conf += [port_comment + (.port | tojson)] | .port = 0 else . end;
