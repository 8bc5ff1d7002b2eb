# Restarts this host's Control Plane by killing it. During a graceful stop, etcd would refuse connections for so long
# that Patroni would nearly give up. systemd starts a killed service again by itself, even if this script is
# interrupted.
restart_own_control_plane() {
  require_healthy_voters
  # Change: systemctl kill --signal=KILL ${SERVICE} (etcd is crash-safe)
  run systemctl kill --signal=KILL "${SERVICE}"
  # Change: systemctl restart ${SERVICE}
  run systemctl restart "${SERVICE}"
  wait_for_service "${SERVICE}" "${DEADLINE_API}" "the API of ${HOST}" serving probe_api "${API_URL}"
  wait_for_healthy_hosts "${HOST}"
  touch_recovery_file "restarted.${HOST}"
}
