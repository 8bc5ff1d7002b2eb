# Reads an update request, the API's description of the database, and the record of its removed hosts. Prints those of
# the instances in $stopped that the request keeps, and that do not run. On systemd, the API calls them `unknown`.
input as {$spec} | input as {$instances} | input as {$update}
| [$instances[]? | select(IN(.id; $stopped / "\n" | .[]) and IN(.state; "stopped", "unknown"))
  | select(IN([.node_name, .host_id]; $spec.nodes[] | [.name] + (.host_ids[] | [.]))).id]
| . + $update.stopped | unique[]
