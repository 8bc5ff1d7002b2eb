# Reads the record of the promotion of $node, its database and the profiles. Prints a line for each peer that can be dealt
# with now: the promoted node's scope, the peer, the primary of each or `removed`, and the database's name in Postgres.
input as $record | input as {$id, $spec} | input as $profiles
| $record.peers | keys[] | select($profiles[$node] and ($profiles[.] or (IN($spec.nodes[].name) | not)))
| "\($id):\($node) \(.) \($profiles[$node].instance) \($profiles[.].instance // "removed") \($spec.database_name)"
