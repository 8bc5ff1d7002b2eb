# Exits unless this machine is in the recovery host's Swarm, or has a token to join it.
# Sets SWARM_MEMBERSHIP to member, foreign (in another Swarm, or at an outdated address) or none. If the machine has to
# join, also reads the join token for the given role, manager or worker.
assess_swarm_membership() {
  local role="$1"
  poll_until "${DEADLINE_SWARM}" "Docker to reconnect to ${RECOVERY_HOST}" 'member .*|foreign|none|locked|error' \
    probe_swarm_membership || true
  read -r SWARM_MEMBERSHIP SWARM_NODE <<<"${LAST_STATE}"
  debug "Swarm membership: ${SWARM_MEMBERSHIP} ${SWARM_NODE}"
  case "${SWARM_MEMBERSHIP}" in
    member) ;;
    foreign | none) require_swarm_token "${role}" ;;
    locked) die 78 "this machine's Swarm is locked" 'docker swarm unlock, then run this script again' ;;
    *)
      die 75 "Docker has not reconnected to the Swarm of ${RECOVERY_HOST}: its state is ${LAST_STATE}" \
        "systemctl restart docker, wait a minute, then run this script again. If docker node ls fails on ${RECOVERY_HOST}, first run bash recover.sh on ${RECOVERY_HOST}, to force a new Swarm cluster. If that does not help: docker swarm leave --force"
      ;;
  esac
}

# Prints this machine's relation to the recovery host's Swarm: `member NODE_ID`, `foreign` (in another Swarm, or at an
# outdated address) or `none`. If the relation is unclear, prints Docker's own state.
# The recovery host is recognized by its node ID, because Swarm and etcd may use different addresses. Its absence from
# Docker's list of managers is not enough for `foreign`, because Docker may still be reconnecting.
probe_swarm_membership() {
  local fields node_state node manager known_managers
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return
  printf '%s\n' "${DOCKER_INFO}" >"${SCRATCH}/docker-info" # for join_swarm: "docker info" can take 20 s
  fields=$(get_docker_info '.Swarm | [.LocalNodeState, .NodeID, .RemoteManagers[]?.NodeID] | join(",")') || return
  IFS=, read -r node_state node known_managers <<<"${fields}"
  manager=$(get_registered_swarm_node_id "${RECOVERY_HOST}") || return
  if [[ "${node_state}" == 'inactive' ]]; then
    echo none
  elif has_stale_swarm_address; then
    echo foreign
  elif is_one_of "${node_state}" active pending && is_listed "${manager}" "${known_managers}"; then
    echo "member ${node}"
  elif is_only_manager || has_foreign_swarm_certificate; then
    echo foreign
  else
    echo "${node_state}"
  fi
}

# Succeeds if this machine is the only manager of its Swarm. That happens after "docker swarm init --force-new-cluster"
# on this machine, which splits off a separate Swarm with the same certificates. Fails while the Swarm has no leader,
# because Docker then does not report the number of managers.
is_only_manager() {
  is_true '.Swarm | .ControlAvailable and .Managers == 1 and [.RemoteManagers[]?.NodeID] == [.NodeID]' \
    <<<"${DOCKER_INFO}"
}

# Succeeds if the certificates of this Swarm node and of the recovery host have different Swarm IDs.
has_foreign_swarm_certificate() {
  local docker_root own_id port remote_id
  docker_root=$(get_docker_info .DockerRootDir) || abort
  own_id=$(get_swarm_id <"${docker_root}/swarm/certificates/swarm-node.crt") || true
  port=$(get_swarm_settings | jq '.managerPort // 2377') || abort
  remote_id=$(with_timeout 10 openssl s_client -connect "${RECOVERY_MANAGER%:*}:${port}" </dev/null | get_swarm_id) \
    || true
  [[ -n "${own_id}" && -n "${remote_id}" && "${own_id}" != "${remote_id}" ]]
} 2>/dev/null

# Reads a Swarm node's certificate from standard input, and prints the ID of its Swarm.
get_swarm_id() { call_openssl x509 -noout -subject -nameopt multiline | sed -n 's/^ *organizationName *= *//p'; }

# Sets SWARM_TOKEN from --swarm-token-file, or asks for the token. A dry run never reads a pipe or a terminal.
# If the operator pastes a whole "docker swarm join" command, also sets SWARM_MANAGER to the address in that command.
# The Swarm may use a different network or port than the script assumes.
require_swarm_token() {
  local role="$1"
  local file="${OPTIONS['--swarm-token-file']:-}" how="on ${RECOVERY_HOST}, run: docker swarm join-token ${role}"
  SWARM_TOKEN=''
  if is_dry_run && [[ "${file:--}" == '-' || -p "${file}" ]]; then
    info "You will need the Swarm's join token. To get it, ${how}"
    return
  elif [[ "${file}" == '-' ]] || [[ -z "${file}" && -t 0 ]]; then
    SWARM_TOKEN=$(ask_for_secret "Paste the line with the Swarm's join token (${how})" SWMTKN-)
  elif [[ -r "${file}" ]]; then
    SWARM_TOKEN=$(<"${file}")
  fi
  if [[ ! "${SWARM_TOKEN}" =~ (SWMTKN-[A-Za-z0-9-]+)(\ +([^[:space:]]+:[0-9]+))? ]]; then
    die 64 "the Swarm's join token is required${file:+, and ${file} does not contain one}" \
      "${how}; then add --swarm-token-file FILE here, or - to paste it"
  fi
  SWARM_TOKEN="${BASH_REMATCH[1]}"
  SWARM_MANAGER="${BASH_REMATCH[3]}"
}

# If this machine will join or change its Swarm, adds that to the effects that the operator has to confirm.
announce_swarm_membership() {
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    announce_planned_effect "${HOST}" "changes-swarm:${RECOVERY_HOST}" "leaves its Swarm for that of ${RECOVERY_HOST}, which stops its containers"
    add_irreversible_effect 'leaving that Swarm'
  elif [[ "${SWARM_MEMBERSHIP}" == 'none' ]]; then
    announce_planned_effect "${HOST}" "joins-swarm:${RECOVERY_HOST}" "joins the Swarm of ${RECOVERY_HOST}"
  fi
}

# If a client host's service will be moved to a new Swarm node, adds that to the effects that the operator has to
# confirm.
announce_client_node_replacement() {
  local host="$1"
  local state
  state=$(probe_service_node_state "${SERVICE_OF["${host}"]}") || state='' # fails if the node was in an earlier Swarm
  if [[ "${state}" == 'ready' ]]; then return 0; fi
  state=$(probe_client_swarm_node "${host}") || state=''
  if [[ "${state}" == 'ready as '* ]]; then announce_swarm_node_replacement "${host}"; fi
}

# Joins the recovery host's Swarm. This uses Docker's API, because the CLI would expose the token in the process list.
join_swarm() {
  local error
  DOCKER_INFO=$(<"${SCRATCH}/docker-info")
  load_swarm_settings
  if [[ -z "${SWARM_MANAGER}" ]]; then
    SWARM_MANAGER="${RECOVERY_MANAGER%:*}:$(get_swarm_setting '.managerPort // 2377')"
  fi
  build_join_request >"${SCRATCH}/swarm-join"
  tag_control_plane_image # do this first: the image name is read from a container that leaving the Swarm removes
  # Rarely: this machine is in another Swarm, or has moved
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    demote_own_swarm_manager
    leave_swarm
  fi
  # Change: POST http://docker/swarm/join (on Docker's socket)
  run http_request "${DEADLINE_SWARM}" -S --unix-socket "${DOCKER_SOCKET}" -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/swarm-join" http://docker/swarm/join
  error=$(<"${SCRATCH}/output")
  if [[ -z "${error}" ]]; then return; fi
  # Wait despite the error: Docker reports a timeout after 20 s, but keeps trying to join. If the manager has refused
  # the join instead, the probe prints "none", which ends the wait at once.
  poll_until "${DEADLINE_SWARM}" 'Docker to join the Swarm' 'member .*|none|error' probe_swarm_membership || true
  if [[ "${LAST_STATE}" != member* ]]; then
    die_timed_out "could not join the Swarm at ${SWARM_MANAGER}: ${error}" \
      "paste the whole join command, with the token and the manager's address, and check ports ${SWARM_MANAGER##*:} and 7946; or run docker swarm join yourself. Then run this script again. After a timeout, wait a minute, because the manager may be busy. After a second timeout, restart Docker here"
  fi
}

# Prints the JSON body for the Docker API request that joins a Swarm. This machine's listen port comes from its saved
# Swarm settings, and defaults to the manager's port.
build_join_request() {
  local address='' listen_address port data_path_address
  # If `address` stays empty, Docker advertises the local address from which it reaches the manager.
  if [[ "${SWARM_MANAGER%:*}" == "${RECOVERY_MANAGER%:*}" ]]; then address=$(get_advertise_address); fi
  port=$(get_swarm_setting ".listenPort // ${SWARM_MANAGER##*:}")
  listen_address=$(get_saved_address_if_local listenAddress)
  listen_address=$(join_host_port "${listen_address:-0.0.0.0}" "${port}")
  data_path_address=$(get_saved_address_if_local dataPathAddress)
  jq -R --arg listen "${listen_address}" --arg own "${address}" --arg data "${data_path_address}" \
    --arg remote "${SWARM_MANAGER}" '{ListenAddr: $listen, AdvertiseAddr: $own, DataPathAddr: $data,
      RemoteAddrs: [$remote], JoinToken: .}' <<<"${SWARM_TOKEN}"
}

# Demotes this machine to a worker if its address has changed and it is a manager of the recovered Swarm. This must
# happen before the machine leaves the Swarm, because a manager that simply leaves still counts towards the quorum.
demote_own_swarm_manager() {
  local node state
  has_own_address_changed || return 0
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  state=$(probe_manager_role)
  if [[ "${state}" == 'manager' ]]; then state=$(probe_recovery_swarm_node) || return 0; fi # the Swarm has no leader
  if [[ "${state}" != 'ready' ]]; then return 0; fi
  # Change: docker node demote <this node>
  run docker_retry node demote "${node}"
  wait_for "${DEADLINE_SWARM}" 'this machine to stop being a manager' \
    "run on ${RECOVERY_HOST}: docker node demote ${node}" other probe_manager_role
}

# Prints `manager` if this machine is a Swarm manager, and otherwise `other`.
probe_manager_role() {
  docker_once info --format '{{json .}}' | jq -ner 'if input.Swarm.ControlAvailable then "manager" else "other" end'
} 2>/dev/null

# Succeeds if the Control Plane's record of this host has an outdated Swarm node ID. Also succeeds if this machine has
# yet to join the Swarm, because joining gives it a new ID.
is_new_swarm_node() {
  local recorded
  recorded=$(get_registered_swarm_node_id "${HOST}") || abort
  [[ "${SWARM_MEMBERSHIP}" != 'member' || "${SWARM_NODE:-${recorded}}" != "${recorded}" ]]
}

# Waits until this machine is a manager of the recovered Swarm. It never becomes one if it got a worker's token.
wait_to_become_manager() {
  local subject="this machine to become a manager in the Swarm of ${RECOVERY_HOST}" node
  if poll_until "${DEADLINE_SWARM}" "${subject}" ready probe_recovery_swarm_node; then return 0; fi
  node=$(probe_worker_node) || node=''
  if [[ -n "${node}" ]]; then
    die 75 'this machine has joined the Swarm as a worker, but a server has to be a manager' \
      "on ${RECOVERY_HOST}, run: docker node promote ${node}. Then run this script again"
  fi
  die_suggesting_longer_wait "${DEADLINE_SWARM}" "${subject}" \
    "restart Docker here, and check that ${RECOVERY_HOST} can reach its port 2377"
}

# Warns if this client host has joined the Swarm with a manager's token. It then counts towards the Swarm's quorum.
warn_if_client_is_manager() {
  local role
  role=$(probe_manager_role) || role=''
  if [[ "${role}" == 'manager' ]]; then
    warn "${HOST} has joined the Swarm as a manager. If it should be a worker, demote it on ${RECOVERY_HOST} with docker node demote"
  fi
}

# Prints this machine's Swarm node ID if it is a worker, and otherwise nothing.
probe_worker_node() {
  docker_once info --format '{{json .}}' \
    | jq -r '.Swarm | select(.LocalNodeState == "active" and (.ControlAvailable | not)).NodeID'
} 2>/dev/null

# Succeeds if this host's service is pinned to this Swarm node. Always fails on a worker, because only a manager can
# read the service.
is_service_pinned_to_this_node() {
  local node
  has_swarm_object service "${SERVICE}" || return
  node=$(get_pinned_node "${SERVICE}") || abort
  [[ "${node}" == "${SWARM_NODE}" ]]
}

# Constrains this host's Control Plane service to run on this machine's Swarm node.
pin_service_here() {
  local node
  wait_to_become_manager
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  pin_service "${SERVICE}" "${node}"
}

# Prints the recovery host's node state, as this machine's Swarm sees it. `ready` means that this machine is in the
# recovered Swarm. A leader alone would not prove that, because the old managers may have elected their own. In their
# Swarm, the recovery host is down.
probe_recovery_swarm_node() {
  local node
  node=$(get_registered_swarm_node_id "${RECOVERY_HOST}") || return
  probe_swarm_node_state "${node}"
}
