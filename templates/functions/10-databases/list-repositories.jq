# Reads the API's description of a database, and prints a line for each pgBackRest repository of each node. Its fields
# are the node, the repository's number, whether $host has an instance of the node, and the repository's location.
.spec as $spec | $spec.nodes[] as $node
| [($node.orchestrator_opts // $spec.orchestrator_opts // {})[].extra_volumes[]?] as $volumes
| ($node.backup_config // $spec.backup_config).repositories // [] | to_entries[] | (.key + 1) as $number | .value
| (if .type | IN("posix", "cifs") | not then
     "//" + (if .azure_endpoint and .azure_account then "\(.azure_account)." else "" end) # its endpoint is a suffix
     + (.s3_endpoint // .gcs_endpoint // .azure_endpoint // .type | sub("^.*//"; ""))
   else (.base_path // "/") as $path
     | [$volumes[] | select(.destination_path as $target | "\($path)/" | startswith("\($target)/"))]
     | max_by(.destination_path | length)
     | if . == null then $path else .host_path + $path[(.destination_path | length):] end
   end) as $place
| "\($node.name) \($number) \(any($node.host_ids[]; . == $host)) \($place)"
