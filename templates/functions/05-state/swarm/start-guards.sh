# Adds a start guard to each given server's service, so that its Control Plane cannot start on old etcd data. The guard
# is a bind mount of a missing directory. The recovery script on that server later creates the directory.
block_start_of_old_servers() {
  local deployed host
  deployed=$(get_hosts_with_swarm_service "$@")
  for host in ${deployed}; do
    if ! is_registered "${host}"; then continue; fi
    # Change: docker service update --replicas 1 ... --mount-add <start guard> ${SERVICE_OF[$@]} (it cannot start until its own script has run)
    block_start_until_recovered "${SERVICE_OF["${host}"]}" "${DATA_DIR_OF["${host}"]}" "${RECOVERY_ID}"
  done
}
