# Reads the Control Plane's record of a database's resources. Keeps only the resources that can be deleted
# without the lost hosts: the network, scheduled jobs, Patroni clusters, and monitors on hosts in $healthy.
.state.resources |= with_entries(
  if .key | startswith("monitor.") then .value |= with_entries(select(IN(.value.attributes.host_id; $healthy[])))
  else select(.key | test("[.](network|job|patroni_cluster)$")) end)
