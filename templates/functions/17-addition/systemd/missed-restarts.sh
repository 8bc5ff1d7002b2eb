# A closed node gets its port back only when Postgres restarts. The Control Plane misses that restart if it asks Patroni
# too early, and is denied it unless localhost resolves to ::1. Every update then fails to connect to the node.

# An update stops at the first such node, so each may need an attempt of its own.
retry_opening_after_restart() {
  local database="$1"
  local node_count attempt
  node_count=$(read_action '.nodes | length')
  for ((attempt = 0; attempt < node_count; attempt++)); do
    if ! is_true '.status == "failed"' "${SCRATCH}/task.json"; then return 0; fi
    if ! restart_closed_instances "${database}"; then return 0; fi
    # Change: POST ${RECOVERY_API}/v1/databases/${database} (repeats the opening)
    attempt_update "${database}" opening ''
  done
}

# Restarts those that are waiting for their port, or fails. The Control Plane's API refuses to restart a failed instance,
# but Patroni's accepts requests from the database's hosts. Patroni may not have read the new port yet.
restart_closed_instances() {
  local database="$1"
  local instance url
  poll_until "${DEADLINE_FRESH}" "a pending restart after the failed opening of ${database}" yes \
    probe_missed_restarts "${database}" || return
  while read -r instance url; do
    info "Restarting ${instance}, which is not listening on its own port yet"
    # Change: POST <Patroni>/restart (of a closed node whose port has changed)
    if ! run http_request "${DEADLINE_API}" -fS --data '{"restart_pending": true}' "${url}/restart"; then
      warn "could not restart ${instance} through Patroni at ${url}: $(<"${SCRATCH}/output")"
      return 1
    fi
  done <"${SCRATCH}/missed-restarts"
}

# Prints yes or no, and saves the list to a file.
probe_missed_restarts() {
  local database="$1"
  local nodes
  nodes=$(read_action .nodes) || return
  get_keys_below "/patroni/${database}:" \
    | jq_list_missed_restarts -r --argjson nodes "${nodes}" >"${SCRATCH}/missed-restarts" || return
  if [[ -s "${SCRATCH}/missed-restarts" ]]; then echo yes; else echo no; fi
}
