# Reads a removal record, the current spec, and the request that gives some hosts everything back. Prints the part of that
# request that can be sent first. If $is_closing, each new node gets $rule ahead of the user's own rules.
input as $record | input.spec as $current | input
| .spec.nodes |= map(.name as $name
  | if has("source_node") then
      if $is_closing then .pg_hba_conf = [$rule] + ((.pg_hba_conf // []) - [$rule])
      else (.pg_hba_conf | arrays) -= [$rule] end
      | if .backup_config.repositories[0] then .host_ids |= .[:1] else . end
    elif IN($record.copied[]?; $name) and IN($record.first_backups[]?; $name) then
      .host_ids = ($current.nodes[] | select(.name == $name).host_ids)
    else . end)
| if any(.spec.nodes[]; IN(.pg_hba_conf[]?; $rule)) then .spec.services = $current.services else . end
