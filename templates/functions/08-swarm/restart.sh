# Prints the ID of the Swarm task that should currently be running for a service.
get_running_task() {
  local service="$1"
  docker_retry service ps --filter desired-state=running --quiet --no-trunc "${service}" | sed -n 1p
}

# Restarts the Control Plane of each client host that kept running during the etcd restore. In Control Plane 0.8 and
# later, such a host receives no more work until it restarts.
restart_stale_clients() {
  local restored stale host
  if ! has_recorded_step started; then return; fi
  restored=$(get_step_time started)
  stale=$(list_control_planes_running_since "${restored}" "$@")
  # Change: docker service update --force <service> (restarts each client host that kept running)
  for host in ${stale}; do run docker_retry service update --force --detach "${SERVICE_OF["${host}"]}"; done
}

# Prints those of the given hosts whose Control Plane was started no later than a Unix time.
list_control_planes_running_since() {
  local time="$1"
  local deployed host task created_at created
  deployed=$(get_hosts_with_swarm_service "${@:2}")
  for host in ${deployed}; do
    task=$(get_running_task "${SERVICE_OF["${host}"]}")
    if [[ -z "${task}" ]] || ! is_registered "${host}"; then continue; fi
    created_at=$(docker_retry inspect "${task}" | jq -r '.[0].CreatedAt')
    created=$(date -d "${created_at}" +%s)
    if ((created <= time)); then echo "${host}"; fi
  done
}

# Sets RESTARTS to the hosts whose Control Plane still needs a restart, with this host last. A server that still has its
# start guard is selected under any policy, because removing the guard's mount needs a restart. The policy adds:
#   all-at-once   every host that has not been restarted yet
#   rolling       this host, but only if a server of the old cluster has rejoined
# The rolling policy skips a server that has joined as a new host, because that server has never seen the old cluster.
select_hosts_to_restart() {
  local policy="$1"
  local host saved_delay
  local -a candidates=("${OTHER_SERVERS[@]}" "${HOST}")
  RESTARTS=()
  if [[ "${policy}" == 'all-at-once' ]]; then
    candidates=("${CLIENTS[@]}" "${candidates[@]}")
  elif ((${#VOTERS[@]} < 3)); then
    advise 'No server is restarted, because stopping any of them would lose quorum. Run this script again once there are three voting members'
    return
  fi
  for host in "${candidates[@]}"; do
    if ! is_registered "${host}"; then continue; fi
    saved_delay=$(get_saved_restart_delay "${SERVICE_OF["${host}"]}")
    if [[ -n "${saved_delay}" ]] || has_recovery_file "restarting.${host}"; then
      RESTARTS+=("${host}")
    elif ! has_recorded_step started || has_recovery_file "restarted.${host}"; then
      continue
    elif [[ "${policy}" == 'all-at-once' ]] \
      || { [[ "${policy}:${host}" == "rolling:${HOST}" ]] && is_any_restart_planned_or_done; }; then
      RESTARTS+=("${host}")
    fi
  done
}

# Succeeds if any host has been selected for a restart, or has already been restarted in this recovery.
is_any_restart_planned_or_done() { ((${#RESTARTS[@]} > 0)) || compgen -G "${RUN_DIR}/restarted.*" >/dev/null; }

# Restarts the Control Planes of the given hosts at the same time, once every etcd voting member is healthy.
restart_hosts() {
  local host
  local -A old_task_of=()
  for host in "$@"; do
    require_ready_swarm_node "${host}"
    old_task_of["${host}"]=$(get_running_task "${SERVICE_OF["${host}"]}")
  done
  require_healthy_voters
  run mkdir -p -- "${RUN_DIR}"
  for host in "$@"; do
    touch_recovery_file "restarting.${host}" # so that an interrupted run resumes with this host, not with the next
    # Change: docker service update --force ... ${SERVICE_OF[host]} (restarts it, and removes its start guard)
    update_and_unblock_service "${SERVICE_OF["${host}"]}" --force
  done
  for host in "$@"; do
    wait_for_service "${SERVICE_OF["${host}"]}" "${DEADLINE_API}" "${host} to restart" \
      running probe_new_task "${SERVICE_OF["${host}"]}" "${old_task_of["${host}"]}"
    wait_for_healthy_hosts "${host}"
    run touch -- "${RUN_DIR}/restarting.${host}" # verification reads this file's time as the restart time
    run mv -T -- "${RUN_DIR}/restarting.${host}" "${RUN_DIR}/restarted.${host}"
  done
}

# Refuses to restart a host whose Swarm node is not ready. If Docker there has stopped trying to reconnect, the
# container keeps running, but Swarm could not start a replacement.
require_ready_swarm_node() {
  local host="$1"
  if ! poll_until "${DEADLINE_SWARM}" "the Swarm node of ${host}" \
    ready probe_service_node_state "${SERVICE_OF["${host}"]}"; then
    die_timed_out "the Swarm node of ${host} is ${LAST_STATE}" \
      "on ${host}: systemctl restart docker; then run this script again"
  fi
}

# Prints the state of the Swarm task that replaces a service's old task, or `stopping` until there is a new task.
probe_new_task() {
  local service="$1" old_task="$2"
  local task
  task=$(get_running_task "${service}") || return
  if [[ -z "${task}" || "${task}" == "${old_task}" ]]; then
    echo stopping
  else
    docker_once inspect --format '{{.Status.State}}' "${task}" 2>/dev/null | grep .
  fi
}
