# Reads the request that adds $hosts to $database, and says what they get.
($hosts / ",") as $hosts
| [.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $hosts[]))
  | if .service_id then "service \(.service_id)"
    elif has("source_node") | not then
      if .host_ids - $hosts == [] then "node \(.name), which an earlier run has begun" else "a replica of \(.name)" end
    else "node \(.name), copied from \(.source_node)"
      + if .backup_config.repositories[0] then ", with a new backup repository" else "" end end] as $parts
| if $hosts == [] then "Update the etcd members in the Patroni configuration of database \($database)"
  else "Add \($hosts | join(", ")) to database \($database): \($parts | join("; "))" end
