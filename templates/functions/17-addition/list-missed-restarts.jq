# Finds the instances of $nodes that still need a restart to move to a new port. Reads a database's Patroni
# keys from etcd. Prints each instance's name and the URL of its Patroni API.
to_entries[]
| (.key / "/") as [$node, $kind, $instance]
| select($kind == "members" and IN($node; $nodes[]) and .value.pending_restart_reason.port?)
| "\($instance) \(.value.api_url | rtrimstr("/patroni"))"
