# Checks that each node has a primary on a host where the update $request places the node. Reads the API's
# description of the database. Prints "ready", or else the nodes without such a primary.
[input.instances[]? | select(.postgres.role == "primary")] as $primaries
| [$request[0].spec.nodes[] | . as {$name, $host_ids}
  | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
| if . == [] then "ready" else "no primary on \(join(", "))" end
