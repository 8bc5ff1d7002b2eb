# Reads the Control Plane's record of a database's resources. Keeps only the resources that can be deleted
# without the lost hosts: the network, scheduled jobs and Patroni clusters. On the hosts in $healthy, it also keeps the
# monitors and the systemd units of PostgREST, MCP and RAG servers, which would otherwise keep running.
def on_healthy_hosts: with_entries(select(IN(.value.attributes.host_id; $healthy[])));

.state.resources |= with_entries(
  if .key | startswith("monitor.") or . == "systemd.service_instance" then .value |= on_healthy_hosts
  elif .key == "systemd.unit" then
    .value |= (on_healthy_hosts | with_entries(select(.value.attributes.name | test("^(postgrest|mcp|rag)-"))))
  else select(.key | test("[.](network|job|patroni_cluster)$")) end)
