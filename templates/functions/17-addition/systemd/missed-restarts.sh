# A closed node listens on a temporary port. To get its usual port back, Postgres must restart. That restart can be
# missed in two ways:
#   The Control Plane skips the restart if Patroni has not read the new port yet.
#   Patroni refuses the restart unless localhost resolves to ::1.
# In both cases, every later database update fails to connect to the node.

# Retries the update that opens new nodes to clients, if it has failed. Before each retry, restarts the instances still
# on their temporary port. An update stops at the first unreachable node, so each node may need its own retry.
restart_nodes_and_retry_update() {
  local database="$1"
  local node_count attempt
  node_count=$(read_current_action '.nodes | length')
  for ((attempt = 0; attempt < node_count; attempt++)); do
    if ! is_true '.status == "failed"' "${SCRATCH}/task.json"; then return 0; fi
    if ! restart_closed_instances "${database}"; then return 0; fi
    # Change: POST ${RECOVERY_API}/v1/databases/${database} (repeats the update that opens the new nodes)
    send_database_update "${database}" opening ''
  done
}

# Restarts the instances that need a restart to change their port, or fails. First waits until Patroni has read the new
# port. The Control Plane's API refuses to restart a failed instance, so this calls Patroni's API instead. Patroni
# accepts such requests from the database's hosts.
restart_closed_instances() {
  local database="$1"
  local instance url
  poll_until "${DEADLINE_FRESH}" "a pending restart after the failed attempt to open the new nodes of ${database}" yes \
    probe_pending_port_restarts "${database}" || return
  while read -r instance url; do
    info "Restarting ${instance}, which is not listening on its own port yet"
    # Change: POST <Patroni>/restart (of a closed node whose port has changed)
    if ! run http_request "${DEADLINE_API}" -fS --data '{"restart_pending": true}' "${url}/restart"; then
      warn "could not restart ${instance} through Patroni at ${url}: $(<"${SCRATCH}/output")"
      return 1
    fi
  done <"${SCRATCH}/missed-restarts"
}

# Prints yes if any instance needs a restart to change its port, or else no. Saves those instances to a file.
probe_pending_port_restarts() {
  local database="$1"
  local nodes
  nodes=$(read_current_action .nodes) || return
  get_keys_below "/patroni/${database}:" \
    | jq_list_missed_restarts -r --argjson nodes "${nodes}" >"${SCRATCH}/missed-restarts" || return
  if [[ -s "${SCRATCH}/missed-restarts" ]]; then echo yes; else echo no; fi
}
