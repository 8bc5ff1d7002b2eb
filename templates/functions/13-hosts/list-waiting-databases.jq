# Prints each database that has dropped an instance on $host. Prints nothing once $host has recorded in etcd
# that the old data of those instances is set aside. Reads the output of read_etcd_database_state.
select(.cleared[$host] == null and .removed != {})
| (.removed | map_values(.hosts[$host])) + (.restore | map_values(.request.spec))
| to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key
