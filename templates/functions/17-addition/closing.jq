# Edits the nodes of an update request to close them to clients, or to open them again. A closed node gets a
# pg_hba.conf rule that rejects clients, ahead of the user's own rules. The node also moves to a random free port
# (port 0), so that clients fail over to another node. libpq tries its next host after a refused connection, but not
# after a rejection by pg_hba.conf. The original port is saved in a comment in pg_hba.conf.
include "closing-rule";

# The start of the pg_hba.conf comment in which a closed node's original port is saved.
def port_comment: "# port until plan-recovery closed this node: ";

# Undoes close_node: removes the rule that rejects clients, and restores the node's port.
def open_node:
  reduce (.pg_hba_conf[]? | select(startswith(port_comment)) | ltrimstr(port_comment) | fromjson) as $port (.;
    if $port then .port = $port else del(.port) end)
  | (.pg_hba_conf | arrays) |= map(select(. != closing_rule and (startswith(port_comment) | not)));

# Whether a node can move to a random port (port 0) while it is closed to clients. If the spec has a
# database-wide port, the node must be alone on its host. That is because the API validates port 0 as if it
# were the database-wide port, and may report a clash with another node there.
def can_use_random_port($spec): (.port // $spec.port // 0) > 0
  and ($spec.port == null
    or (.host_ids[0] as $host | [$spec.nodes[] | select(IN(.host_ids[]; $host))] | length == 1));

# Edits a node's spec so that the node rejects clients and, if possible, moves to a random port.
def close_node($spec): open_node | .pg_hba_conf = [closing_rule] + .pg_hba_conf
  | if can_use_random_port($spec) then .pg_hba_conf += [port_comment + (.port | tojson)] | .port = 0 else . end;
