# A client host's Control Plane that has kept running through a restore reports as healthy, but may get no more work.
# Only a script on that host can restart it, so etcd lists those hosts until they have been restarted.

record_stale_clients() {
  local hosts host
  hosts=$(get_restore_plan_field '.facts.clients[]? | select(.state == "running").id')
  # Change: etcdctl put plan-recovery/stale-clients/<host> ${RECOVERY_ID}
  for host in ${hosts}; do run etcdctl_timed put "plan-recovery/stale-clients/${host}" "${RECOVERY_ID}"; done
}

record_client_restart() {
  # Change: etcdctl del plan-recovery/stale-clients/${HOST}
  run etcdctl_timed del "plan-recovery/stale-clients/${HOST}"
}
