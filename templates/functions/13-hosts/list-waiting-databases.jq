# Reads the result of read_etcd_database_state, and prints the databases from which an instance on $host has been
# dropped. Prints nothing if $host has already recorded that it has moved the data of those instances aside.
select(.cleared[$host] == null and .removed != {})
| (.removed | map_values(.hosts[$host])) + (.restore | map_values(.request.spec))
| to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key
