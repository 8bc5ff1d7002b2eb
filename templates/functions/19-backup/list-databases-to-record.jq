# Reads the databases, and prints those of several nodes whose baseline $host records. One that is being changed is left out.
($servers / " ") as $servers
| .[] | select(.state | IN("available", "degraded")) | select(IN(.id; $restoring / "," | .[]) | not)
| .id as $id | [.instances[]?] | select(map(.node_name) | unique | length > 1)
| select(any(.host_id == $host) or ($host == $servers[0] and all(.host_id | IN($servers[]) | not))) | $id
