# Reads the result of read_records, and prints the databases that have lost an instance on $host, unless it is cleared.
select(.cleared[$host] == null and .removed != {})
| (.removed | map_values(.hosts[$host])) + (.restore | map_values(.request.spec))
| to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key
