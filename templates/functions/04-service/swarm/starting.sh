# Prints `starting` if a Swarm service is running or about to run, and otherwise `down`. A Swarm without a leader starts
# no service. Even so, this prints `starting` in the first 45 s after Docker starts, because a leader may yet be found.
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
require_machine_up() {
  local service="$1"
  local state
  state=$(probe_service_node_state "${service}") || state='' # without a leader, the Swarm cannot say
  if [[ "${state}" == 'down' ]]; then
    die 75 "${service} cannot start, because the Swarm regards its node as down (docker node ls)" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}
