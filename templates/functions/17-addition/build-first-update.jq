# Reads a removal record, the current spec, and the request that gives some hosts everything back. Prints the part of that
# request that can be sent first. If $is_closing, each new node is closed. Its replicas then have to wait, because the
# Control Plane would switch over to one when the node gets its port back.
include "closing";

input as $record | input.spec as $current | input | .spec as $goal
| .spec.nodes |= map(.name as $name
  | if has("source_node") then
      if $is_closing then close_node($goal) else open_node end
      | if $is_closing or .backup_config.repositories[0] then .host_ids |= .[:1] else . end
    elif IN(.pg_hba_conf[]?; $rule) or (IN($record.copied[]?; $name) and IN($record.first_backups[]?; $name)) then
      .host_ids = ($current.nodes[] | select(.name == $name).host_ids)
    else . end)
| if any(.spec.nodes[]; IN(.pg_hba_conf[]?; $rule)) then .spec.services = $current.services else . end
