# Carries a Swarm's ports, address pool and other settings over to a new Swarm. Firewalls and routes depend on them.

# Prints the Swarm's current settings, such as its ports and address pool, as JSON.
get_swarm_settings() {
  local docker_root state=''
  docker_root=$(get_docker_info .DockerRootDir) || return
  if [[ -r "${docker_root}/swarm/docker-state.json" ]]; then
    state=$(jq -Rsc 'fromjson? | objects' "${docker_root}/swarm/docker-state.json") || return
  fi
  jq_swarm_settings -nc <<<"${DOCKER_INFO} ${state}"
}

# Sets SWARM_SETTINGS to the Swarm's ports, address pool and other settings. They are merged from four sources, and
# later sources take precedence:
#   1. this host's newest backup
#   2. the backup that is being restored
#   3. the settings that this recovery saved before leaving the old Swarm
#   4. the running Docker
load_swarm_settings() {
  SWARM_SETTINGS=$(
    {
      get_archived_swarm_settings
      get_backup_metadata .swarm
      if [[ -e "${RUN_DIR:-${SCRATCH}}/swarm-settings" ]]; then cat -- "${RUN_DIR:-${SCRATCH}}/swarm-settings"; fi
      get_swarm_settings
    } | jq -sc add
  )
}

# Prints the Swarm settings that are recorded in this host's newest backup archive, if there is one.
get_archived_swarm_settings() {
  local archive
  is_file_system_responding "${DATA_DIR}/plan-recovery/snapshots" || return 0
  archive=$(list_archives | sed -n 1p)
  if [[ -z "${archive}" ]]; then return 0; fi
  # A failure must not stop a recovery, which may need no backup at all.
  with_timeout 5 tar -xOf "${archive}" --occurrence running.json | jq -c '.swarm | objects' \
    || warn "could not read the Swarm's settings from ${archive}; continuing without them"
}

# Prints one value from SWARM_SETTINGS, selected by a jq filter.
get_swarm_setting() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${SWARM_SETTINGS}"
}

# Saves the Swarm's settings, then leaves the Swarm. Docker forgets the settings when it leaves, and this script may be
# interrupted before it has created the new Swarm.
save_settings_and_leave_swarm() {
  run write_file "${RUN_DIR}/swarm-settings" <<<"${SWARM_SETTINGS}"
  leave_swarm
}

# Prints an address from the saved Swarm settings, such as listenAddress. Prints nothing if this machine does not have
# that address, because the settings may come from a lost machine or a former network.
get_saved_address_if_local() {
  local name="$1"
  local address
  address=$(get_swarm_setting ".${name}")
  if is_ip_address "${address}" && [[ ! "${address}" =~ ^(0\.0\.0\.0|::)$ ]] && is_own_address "${address}"; then
    echo "${address}"
  fi
}

# Prints the options of "docker swarm init" for a new Swarm, one word per line.
list_new_swarm_options() {
  local address listen_address data_path_address port listen_port
  address=$(get_saved_address_if_local advertiseAddress)
  if [[ -z "${address}" ]]; then address=$(get_advertise_address); fi
  listen_address=$(get_saved_address_if_local listenAddress)
  if [[ -z "${listen_address}" ]]; then listen_address=$(get_address_behind_nat "${address}"); fi
  data_path_address=$(get_saved_address_if_local dataPathAddress)
  port=$(get_swarm_setting '.managerPort // 2377')
  listen_port=$(get_swarm_setting ".listenPort // ${port}")

  if ((port != listen_port)); then address=$(join_host_port "${address}" "${port}"); fi
  printf '%s\n' --advertise-addr "${address}"
  if [[ -n "${listen_address}" ]] || ((listen_port != 2377)); then
    echo --listen-addr
    join_host_port "${listen_address:-0.0.0.0}" "${listen_port}"
  fi
  if [[ -n "${data_path_address}" ]]; then printf '%s\n' --data-path-addr "${data_path_address}"; fi
  jq_swarm_init_options -r <<<"${SWARM_SETTINGS}"
}

# If this machine is behind NAT, prints the local address that corresponds to the given public address. Docker must be
# told to listen there, because it refuses to choose among several interfaces.
get_address_behind_nat() {
  local address="$1"
  if is_own_address "${address}" && ! has_interface_with_address "${address}"; then get_source_address "${address}"; fi
}

join_host_port() {
  local address="$1" port="$2"
  if [[ "${address}" == *:* ]]; then echo "[${address}]:${port}"; else echo "${address}:${port}"; fi
}

# Tells the operator which options a new Swarm would be created with, and which settings it would lose.
report_new_swarm_settings() {
  local options lost
  options=$(list_new_swarm_options)
  info "A new Swarm would be created with: ${options//$'\n'/ }"
  lost=$(get_swarm_setting '.notKept | values | join(", ")')
  if [[ -n "${lost}" ]]; then warn "a new Swarm does not keep these settings, so set them again afterwards: ${lost}"; fi
}
