# Prints the directory below which this host will keep its instances.
get_instance_storage() { echo "${DATA_DIR}"; }

# Its container has no time zone.
get_control_plane_utc_offset() { echo '+0000'; }

# Phase 4 restarts the client hosts, and a database cannot be updated until they report again. A worker that has not
# found the revived manager yet has no ready node, but its machine answers.
wait_for_restarted_clients() {
  local lost_hosts="$1"
  local host replicas now
  local -a starting=()
  for host in "${CLIENTS[@]}"; do
    if is_listed "${host}" "${lost_hosts}" || ! is_registered "${host}"; then continue; fi
    replicas=$(probe_replicas "${SERVICE_OF["${host}"]}") || continue # an update checks its hosts itself
    if [[ "${replicas}" == 1 ]] && is_machine_answering "${API_URL_OF["${host}"]}"; then starting+=("${host}"); fi
  done
  now=$(date +%s)
  poll_until "${DEADLINE_FRESH}" 'the client hosts' healthy probe_hosts "${now}" "${starting[@]}" || true
  load_host_entries
}
