# Prints the multi-node databases for which $host saves the replication metadata during a backup. The input is
# the list of databases from the API. A database that is being changed or restored is skipped.
($servers / " ") as $servers
| .[] | select(.state | IN("available", "degraded")) | select(IN(.id; $restoring / "," | .[]) | not)
| .id as $id | [.instances[]?] | select(map(.node_name) | unique | length > 1)
| select(any(.host_id == $host) or ($host == $servers[0] and all(.host_id | IN($servers[]) | not))) | $id
