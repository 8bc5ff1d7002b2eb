# The checks of triage.sh that depend on the orchestrator. A bundle includes only those that its cluster needs.

# Checks that the Swarm works on this machine. If not, says whether phase 1 can force a new Swarm cluster here. Phase 1
# needs a running Swarm manager on this machine, and an unlocked Swarm.
check_swarm() {
  local state docker_root complaint is_expired='no'
  local start_over='if no other manager is left, run docker swarm leave --force; phase 1 then creates a new Swarm'
  if ! DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>"${SCRATCH}/docker-error"); then DOCKER_INFO='{}'; fi
  state=$(get_swarm_state)
  echo "evidence {\"swarm\": {\"state\": \"${state}\"}}"
  complaint=$(get_docker_info '.ServerErrors[0] // .Swarm.Error')
  if [[ "${state}" == 'down' ]]; then
    die 75 "Docker does not respond: ${complaint:-$(<"${SCRATCH}/docker-error")}" 'systemctl status docker'
  fi

  # Print this Swarm node's address. swarm.jq needs it for the --force-new-cluster command that it may suggest.
  get_docker_info '"address \(.Swarm.NodeAddr | strings)"'
  docker_root=$(get_docker_info .DockerRootDir)
  if has_expired "${docker_root}/swarm/certificates/swarm-node.crt"; then is_expired='yes'; fi
  if [[ "${is_expired}" == 'yes' ]] && ! is_one_of "${state}" manager leaderless recovering; then
    die 78 "this node's Swarm certificate has expired, so a new Swarm cluster cannot be forced here" "check the clock; ${start_over}"
  elif [[ "${state}" != 'locked' ]] && grep -qs ENCRYPTED "${docker_root}/swarm/certificates/swarm-node.key"; then
    echo 'evidence {"swarm": {"autolocked": true}}'
    die 78 'the Swarm is autolocked, so --force-new-cluster would remove every container' \
      "while it has a leader, run docker swarm update --autolock=false; ${start_over}"
  elif [[ "${is_expired}" == 'yes' ]]; then
    if [[ "${state}" != 'manager' ]]; then echo 'can_force_new_cluster true'; fi
    die 78 "this node's Swarm certificate has expired. Do not restart Docker: its manager would not start again" \
      'check the clock. If it is right and the Swarm has no leader, phase 1 forces a new Swarm cluster, which renews the certificate'
  fi
  if [[ "${state}" == 'worker' ]] && ! has_reachable_manager; then
    echo 'orphaned true'
    die 78 'this Swarm worker cannot reach any manager' "start a manager; ${start_over}"
  fi
  case "${state}:${MODE}" in
    manager:* | worker:client) ;;
    leaderless:* | recovering:*)
      echo 'can_force_new_cluster true'
      die 78 'this Swarm manager cannot reach a leader' 'start the other managers; if most are lost, phase 1 forces a new Swarm cluster'
      ;;
    worker:*) die 78 'this server is a Swarm worker, so it cannot be the recovery host' \
      "promote it with docker node promote; ${start_over}" ;;
    inactive:*) die 78 'this machine is not in a Swarm' \
      'recover on a surviving manager if there is one; here, phase 1 needs the stack file or a backup archive to create a new Swarm' ;;
    locked:*) die 78 'the Swarm is locked' 'docker swarm unlock' ;;
    pending:*) die 75 'this machine is still connecting to its Swarm' 'run triage.sh again in a minute' ;;
    *) die 78 "the Swarm is in state ${state}: ${complaint}" "systemctl restart docker; ${start_over}" ;;
  esac
}

get_swarm_state() {
  local node leader
  node=$(get_docker_info '.Swarm | "\(.LocalNodeState // ""):\(.ControlAvailable)"')
  case "${node}" in
    :*) echo down ;;
    active:true)
      leader=$(probe_swarm_leader)
      if [[ "${leader}" == 'elected' ]]; then echo manager; else echo leaderless; fi
      ;;
    active:*) echo worker ;;
    pending:true) echo recovering ;;
    *) echo "${node%:*}" ;;
  esac
}

# Succeeds if this worker can connect to a Swarm manager. Also succeeds if Docker lists no manager, because an empty
# list does not prove that the managers are down.
has_reachable_manager() {
  local listing listening
  local -a managers
  listing=$(get_docker_info '[.Swarm.RemoteManagers[]?.Addr] | join(" ")')
  read -ra managers <<<"${listing}"
  listening=$(get_listening_endpoints "${LIMIT}" "${managers[@]}")
  [[ -z "${listing}" || -n "${listening}" ]]
}

# Succeeds if a certificate has expired. Fails if the file is not a certificate.
has_expired() {
  local certificate="$1"
  local expiry now
  if ! is_certificate "${certificate}"; then return 1; fi
  expiry=$(get_earliest_expiry "${certificate}") || abort
  printf -v now '%(%s)T' -1
  ((expiry < now))
}

# Prints each Swarm service with its number of running and desired tasks.
collect_swarm_service_replicas() { with_timeout "${LIMIT}" docker service ls --format '{{.Name}} {{.Replicas}}'; }

has_start_guard_drop_in() {
  local unit="$1"
  [[ -s "/etc/systemd/system/${unit}.d/plan-start-guard.conf" ]]
}

require_start_guard_installed() {
  if ! has_start_guard_drop_in "${SERVICE}"; then
    die 78 'the start guard is not installed, so servers may start with old data after a recovery' \
      "power on returning servers one at a time; once the cluster is healthy, run set-up.sh --apply on ${HOST}"
  fi
}
