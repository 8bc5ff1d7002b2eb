# Reads the removal records and the orders to restore, and prints the databases that have lost an instance on $host.
input as $removed | input as $restored
| ($removed | map_values(.hosts[$host])) + ($restored | map_values(.request.spec))
| to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key
