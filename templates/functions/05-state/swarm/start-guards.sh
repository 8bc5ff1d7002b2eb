# Keeps the Control Planes of these servers from starting on their old etcd data. Each service gets a start guard: a
# bind mount of a directory that does not exist on a server until the recovery script there has created it.
block_start_of_old_servers() {
  local deployed host
  deployed=$(get_deployed_hosts "$@")
  for host in ${deployed}; do
    if ! is_registered "${host}"; then continue; fi
    # Change: docker service update --replicas 1 ... --mount-add <start guard> ${SERVICE_OF[$@]} (it cannot start until its own script has run)
    block_start_until_recovered "${SERVICE_OF["${host}"]}" "${DATA_DIR_OF["${host}"]}" "${RECOVERY_ID}"
  done
}
