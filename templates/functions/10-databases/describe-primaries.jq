# Reads the API's description of a database. $request is an update, which lists the hosts of each node.
# Prints "ready" if every node has a primary on one of its listed hosts. Otherwise names the other nodes.
[input.instances[]? | select(.postgres.role == "primary")] as $primaries
| [$request[0].spec.nodes[] | . as {$name, $host_ids}
  | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
| if . == [] then "ready" else "no primary on \(join(", "))" end
