# After a reboot, a server of a restored cluster takes a while to serve again. These functions wait for it, so that a
# slow start is not mistaken for another loss of quorum.

# Waits while this server's Control Plane is starting after a recovery. Succeeds if its API comes up.
wait_for_local_control_plane() {
  local directory state damage
  if ! is_one_of "${HOST}" "${SERVERS[@]}" || [[ -n "${OPTIONS[--from]:-}" ]]; then return 1; fi
  directory=$(get_current_recovery_dir "${DATA_DIR_OF["${HOST}"]}/plan-recovery") || abort
  state=$(get_recovery_state "${directory:-/nonexistent}") || abort
  is_one_of "${state}" started finished cleared rejoined && load_credentials "${DATA_DIR_OF["${HOST}"]}" || return
  damage=$(describe_damaged_credentials "${DATA_DIR_OF["${HOST}"]}") || abort
  [[ -z "${damage}" ]] || return
  if ! poll_until "${DEADLINE_API}" "the Control Plane of ${HOST} to start" 'serving|down' probe_local_control_plane_start; then
    require_machine_up "${SERVICE_OF["${HOST}"]}" || abort
    return 1
  fi
  [[ "${LAST_STATE}" == 'serving' ]]
}

# Prints the state of this server's Control Plane: `serving`, `starting` or `down`. `down` means that waiting is
# useless, for example because too few voting members are running.
probe_local_control_plane_start() {
  local has_leader api_state='silent' voters
  has_leader=$(probe_etcd_has_leader "${CLIENT_URL_OF["${HOST}"]}") || return
  if [[ "${has_leader}" != 'no' ]]; then api_state=$(probe_api "${API_URL_OF["${HOST}"]}" 2) || return; fi
  if [[ "${api_state}" == 'serving' ]]; then
    echo serving
  elif [[ "${api_state}" == 'uninitialized' ]]; then
    echo down
  elif [[ "${has_leader}" == 'yes' ]]; then
    echo starting
  elif voters=$(get_known_voters "${PEER_URL_OF["${HOST}"]}"); then
    probe_quorum_of_running_voters "${voters}"
  else
    probe_service_starting_or_down "${SERVICE_OF["${HOST}"]}"
  fi
}

# Prints `starting` if a majority of these voting members is running, and so can elect a leader. Otherwise `down`.
probe_quorum_of_running_voters() {
  local voters="$1"
  local voter running
  local -a peer_urls=()
  for voter in ${voters//,/ }; do peer_urls+=("${PEER_URL_OF["${voter}"]:-}"); done
  running=$(get_listening_endpoints 0.3 "${peer_urls[@]}" | wc -l) || return
  if ((2 * running > ${#peer_urls[@]})); then echo starting; else echo down; fi
}
