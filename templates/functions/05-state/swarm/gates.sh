# Makes the services of these servers wait for the gate of this recovery.
gate_returning_servers() {
  local deployed host
  deployed=$(get_deployed_hosts "$@")
  for host in ${deployed}; do
    if ! is_registered "${host}"; then continue; fi
    # Change: docker service update --replicas 1 ... --mount-add <gate> ${SERVICE_OF[$@]} (it cannot start until its own script has run)
    gate_service "${SERVICE_OF["${host}"]}" "${DATA_DIR_OF["${host}"]}" "${RECOVERY_ID}"
  done
}
