# Reads the API's list of databases, and prints the multi-node databases whose replication sets and sequences $host
# saves during a backup. A database that is being changed or restored is skipped.
($servers / " ") as $servers
| .[] | select(.state | IN("available", "degraded")) | select(IN(.id; $restoring / "," | .[]) | not)
| .id as $id | [.instances[]?] | select(map(.node_name) | unique | length > 1)
| select(any(.host_id == $host) or ($host == $servers[0] and all(.host_id | IN($servers[]) | not))) | $id
