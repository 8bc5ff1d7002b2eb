# Adds a start guard to a lost server's Swarm service, so that its Control Plane cannot start with old etcd data. The
# guard is a bind mount of a missing directory, which makes the task fail. Swarm keeps retrying, so the task starts as
# soon as the recovery script on that server creates the directory. The service's original settings are saved in labels,
# from which update_and_unblock_service restores them.
# Changes for its caller: updates the given server's service.
block_start_until_recovered() {
  local service="$1" data_dir="$2" recovery_id="$3"
  local guard="${data_dir}/plan-recovery/joined/${recovery_id}"
  local settings saved_delay delay mode limits active_guard limit
  local -a changes=()
  local -A unlimited=(['restart-condition']=any ['restart-max-attempts']=0 ['update-failure-action']=pause)
  settings=$(docker_retry service inspect "${service}" | jq_settings_before_guard -r)
  IFS=';' read -r saved_delay delay mode limits active_guard <<<"${settings}"
  # Leave the service alone if it already has this guard. Its Swarm task is waiting for the lost server to return.
  # Another update would make that task outdated, and Swarm would then keep the task but never start it.
  if [[ "${active_guard}" == "${guard}" ]]; then return 0; fi
  if [[ -z "${saved_delay}" ]]; then
    changes=(--label-add "plan.recovery.env=${delay}s")
    if [[ -n "${mode}" ]]; then changes+=(--label-add "plan.recovery.mode=${mode#*=}"); fi
  fi
  if [[ -n "${limits}" ]]; then changes+=(--label-add "plan.recovery.limits=${limits}"); fi
  for limit in ${limits}; do changes+=("--${limit%=*}" "${unlimited["${limit%=*}"]}"); done
  # The source path is quoted as a CSV field, because Docker parses --mount-add as CSV.
  run docker_retry service update --detach --replicas 1 --env-add PGEDGE_ETCD_MODE=server --restart-delay 1s \
    "${changes[@]}" --mount-add "type=bind,\"source=${guard//\"/\"\"}\",target=/plan-recovery" "${service}"
}

# Prints a service's original restart delay, which adding a start guard saves in a label. Prints nothing if unguarded.
get_saved_restart_delay() {
  local service="$1"
  get_service_spec "${service}" '.Labels["plan.recovery.env"]'
}

# Updates a Swarm service with the given options. If the service has a start guard (the bind mount that keeps it from
# starting with old data), also removes the guard and restores the original settings.
# Changes for its caller: updates the service.
update_and_unblock_service() {
  local service="$1"
  local saved_delay saved_mode limits limit
  local -a changes=("${@:2}")
  saved_delay=$(get_saved_restart_delay "${service}")
  if [[ -n "${saved_delay}" ]]; then
    changes+=(--mount-rm /plan-recovery --label-rm plan.recovery.env)
    if [[ "${saved_delay}" == *[0-9]*s ]]; then changes+=(--restart-delay "${saved_delay}"); fi
    saved_mode=$(get_service_spec "${service}" '.Labels["plan.recovery.mode"]')
    if [[ -n "${saved_mode}" ]]; then
      changes+=(--env-add "PGEDGE_ETCD_MODE=${saved_mode}" --label-rm plan.recovery.mode)
    else
      changes+=(--env-rm PGEDGE_ETCD_MODE)
    fi
    limits=$(get_service_spec "${service}" '.Labels["plan.recovery.limits"]')
    if [[ -n "${limits}" ]]; then changes+=(--label-rm plan.recovery.limits); fi
    for limit in ${limits}; do changes+=("--${limit%=*}" "${limit#*=}"); done
  fi
  run docker_retry service update "${changes[@]}" --detach "${service}"
}

# Prints each given host that has a Swarm service. A removed host may have none, because its service can be deleted.
get_hosts_with_swarm_service() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

# Stops the Control Planes of the given hosts, by scaling their Swarm services to 0.
scale_down_hosts() {
  local deployed host
  local -a scales=()
  deployed=$(get_hosts_with_swarm_service "$@")
  for host in ${deployed}; do scales+=("${SERVICE_OF["${host}"]}=0"); done
  # Change: docker service scale ${SERVICE_OF[$@]}=0
  if ((${#scales[@]} > 0)); then run docker_retry service scale --detach "${scales[@]}"; fi
}

# Stops the other servers' Control Planes by scaling their Swarm services to 0, and removes their start guards.
unblock_and_stop_other_servers() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do disable_removed_host_service "${SERVICE_OF["${host}"]}"; done
}
