# Prints `starting` if Swarm is running a service or is about to, and otherwise `down`. Without a leader, Swarm starts
# nothing. But a Docker that started less than 45 s ago may still find its leader, so that also counts as `starting`.
probe_service_starting_or_down() {
  local service="$1"
  local containers replicas docker_start now state='down'
  containers=$(docker_once ps --quiet --filter "label=com.docker.swarm.service.name=${service}") || containers=''
  if [[ -n "${containers}" ]]; then
    state='starting'
  elif replicas=$(probe_replicas "${service}"); then
    if ((replicas > 0)); then state='starting'; fi
  elif [[ -e /run/docker.pid ]]; then
    docker_start=$(get_modification_time /run/docker.pid) && now=$(date +%s) || return
    if ((now >= docker_start && now - docker_start < 45 * WAIT_FACTOR)); then state='starting'; fi
  fi
  echo "${state}"
}

# Exits if the Swarm lists this machine as down, because Swarm starts no service on such a node. After a reboot, a
# manager's node can stay down although Docker is running and the Swarm has a leader.
require_swarm_node_up() {
  local service="$1"
  local state
  state=$(probe_service_node_state "${service}") || state='' # without a leader, the Swarm cannot say
  if [[ "${state}" == 'down' ]]; then
    die 75 "${service} cannot start, because the Swarm regards its node as down (docker node ls)" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}
