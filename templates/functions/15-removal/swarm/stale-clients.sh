# Restarts the client hosts that may hang on their connection to a lost server.
#
# Problem: a client host's Control Plane keeps a connection to every etcd member, without a keepalive. If a server
# vanishes, a request on that connection never returns, and no update of the client host's databases can finish.
# Rule: if quorum has held, each client host that has run since before the loss is restarted. Postgres keeps running.
# Reason: such a host can look healthy for a while. After a loss of quorum, phase 4 has already restarted it.

# Sets STALE_CLIENTS to the client hosts that are up, and whose Control Plane is older than a lost server's last report.
select_stale_clients() {
  local lost_hosts="$1"
  local last_report time stale host
  if [[ -z "${OPTIONS['--quorum-intact']:-}" ]] || ((${#CLIENTS[@]} == 0)); then return 0; fi
  last_report=$(jq -r --arg lost "${lost_hosts}" \
    'map(select(IN(.id; $lost / "," | .[]) and .etcd_mode != "client").status.updated_at) | max // empty' <<<"${HOST_RECORDS}")
  if [[ -z "${last_report}" ]]; then return 0; fi
  time=$(date -d "${last_report}" +%s)
  stale=$(list_control_planes_running_since "$((time + 15))" "${CLIENTS[@]}") # a host reports every 15 s
  for host in ${stale}; do
    if ! is_listed "${host}" "${lost_hosts}" && is_machine_answering "${API_URL_OF["${host}"]}"; then
      STALE_CLIENTS+=("${host}")
    fi
  done
}

# Succeeds if the databases cannot be checked until the client hosts have been restarted. A dry run restarts nothing, so
# it checks the databases all the same, unless one of those hosts is visibly hanging.
must_restart_clients_first() {
  local now health
  if ((${#STALE_CLIENTS[@]} == 0)); then return 1; fi
  if ! is_dry_run; then return 0; fi
  now=$(date +%s) || abort
  health=$(probe_health_of_hosts "${now}" "${STALE_CLIENTS[@]}") || health='unknown'
  [[ "${health}" != 'healthy' ]]
}

# Restarts the Control Planes of STALE_CLIENTS, and waits for them. One that does not come back stops only its own
# databases, whose updates check their hosts again.
restart_clients_of_lost_servers() {
  local host
  local -A old_task_of=()
  for host in "${STALE_CLIENTS[@]}"; do
    old_task_of["${host}"]=$(get_running_task "${SERVICE_OF["${host}"]}")
    # Change: docker service update --force ... <service> (restarts each client host that may hang on a lost server)
    run docker_retry service update --force --detach --no-resolve-image "${SERVICE_OF["${host}"]}"
  done
  for host in "${STALE_CLIENTS[@]}"; do
    poll_until "${DEADLINE_API}" "${host} to restart" running \
      probe_new_task "${SERVICE_OF["${host}"]}" "${old_task_of["${host}"]}" || warn "${host} has not restarted: ${LAST_STATE}"
  done
}

announce_client_restarts() {
  local host
  for host in "${STALE_CLIENTS[@]}"; do
    announce_planned_effect "${host}" restarts 'restarts its Control Plane, which may hang on the lost server. Postgres keeps running'
  done
}
