# Checks that each node in the update $request has a primary on one of the node's hosts in that request. Reads the API's
# description of the database. Prints "ready", or else the nodes without such a primary.
[input.instances[]? | select(.postgres.role == "primary")] as $primaries
| [$request[0].spec.nodes[] | . as {$name, $host_ids}
  | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
| if . == [] then "ready" else "no primary on \(join(", "))" end
