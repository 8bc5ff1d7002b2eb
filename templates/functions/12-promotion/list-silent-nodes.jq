# Reads a database and the profiles of its nodes. Prints ready, or which of $node and the nodes on $host do not answer.
input as $database | input as $profiles
| [$node, ($database.instances[]? | select(.host_id == $host).node_name)] | unique
| map(select($profiles[.] or IN("\($database.id):\(.)"; $holds / "\n" | .[]) | not))
| if . == [] then "ready" else "no primary of \(join(", ")) answers" end
