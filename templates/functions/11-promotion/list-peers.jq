# Reads the record of the promotion of $node, its database and the profiles. Prints a line for each peer that can be
# dealt with now: its name, the primary of $node, and its own primary unless it has been removed.
input as $record | input as $database | input as $profiles
| $record.peers | keys[] | select($profiles[$node] and ($profiles[.] or (IN($database.spec.nodes[].name) | not)))
| "\(.) \($profiles[$node].instance) \($profiles[.].instance // "")"
