# Reads the Control Plane's resource state of a database, and keeps only the resources that can be deleted without the
# lost hosts: the network, the scheduled jobs, the Patroni clusters, and the monitors on the hosts in $healthy.
.state.resources |= with_entries(
  if .key | startswith("monitor.") then .value |= with_entries(select(IN(.value.attributes.host_id; $healthy[])))
  else select(.key | test("[.](network|job|patroni_cluster)$")) end)
