# Reads the API's description of a database. Prints "ready" if every node in the update $request has a primary on one of
# the hosts that the request gives it. Otherwise prints the nodes that have no such primary.
[input.instances[]? | select(.postgres.role == "primary")] as $primaries
| [$request[0].spec.nodes[] | . as {$name, $host_ids}
  | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
| if . == [] then "ready" else "no primary on \(join(", "))" end
