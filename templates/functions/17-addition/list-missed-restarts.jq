# Reads the Patroni keys of a database, and prints INSTANCE URL for each member of $nodes that must restart to change
# its port.
to_entries[]
| (.key / "/") as [$node, $kind, $instance]
| select($kind == "members" and IN($node; $nodes[]) and .value.pending_restart_reason.port?)
| "\($instance) \(.value.api_url | rtrimstr("/patroni"))"
