# Reads a database's resource state. Keeps its network, its jobs, its Patroni clusters and the monitors on the hosts in
# $healthy.
.state.resources |= with_entries(
  if .key | startswith("monitor.") then .value |= with_entries(select(IN(.value.attributes.host_id; $healthy[])))
  else select(.key | test("[.](network|job|patroni_cluster)$")) end)
