# Reads a database. Prints ready, or the nodes of the $request that have no primary on one of its hosts.
[input.instances[]? | select(.postgres.role == "primary")] as $primaries
| [$request[0].spec.nodes[] | . as {$name, $host_ids}
  | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
| if . == [] then "ready" else "no primary on \(join(", "))" end
