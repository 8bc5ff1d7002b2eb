# Prints the directory below which this host will keep its instances.
get_instance_parent_directory() { echo "${DATA_DIR}"; }

# Prints the UTC offset of the Control Plane's clock. Its container has no time zone set, so it uses UTC.
get_control_plane_utc_offset() { echo '+0000'; }

# Waits for the Control Planes on client hosts to report as healthy. Phase 4 restarts them, and a database cannot be
# updated until they are back. A client host is waited for if its machine answers. Its Swarm node need not be ready,
# because a worker can take a while to reconnect to the manager after --force-new-cluster.
wait_for_restarted_clients() {
  local lost_hosts="$1"
  local host replicas now
  local -a starting=()
  for host in "${CLIENTS[@]}"; do
    if is_listed "${host}" "${lost_hosts}" || ! is_registered "${host}"; then continue; fi
    replicas=$(probe_replicas "${SERVICE_OF["${host}"]}") || continue # a database update checks its hosts again
    if [[ "${replicas}" == 1 ]] && is_machine_answering "${API_URL_OF["${host}"]}"; then starting+=("${host}"); fi
  done
  now=$(date +%s)
  poll_until "${DEADLINE_FRESH}" 'the client hosts' healthy probe_health_of_hosts "${now}" "${starting[@]}" || true
  load_host_records
}
