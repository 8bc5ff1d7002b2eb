# Requires that Docker can write its state, and that the clock fits its Swarm certificate.
# Docker is not asked where its state is, because it may not have started, and takes 20 s to answer without a leader.
require_sound_machine() {
  local docker_root=''
  if [[ -f /etc/docker/daemon.json ]]; then
    docker_root=$(jq -Rsr 'fromjson? | objects | ."data-root" | strings' /etc/docker/daemon.json)
  fi
  require_writable_directory "${docker_root:=/var/lib/docker}"
  require_clock_within "${docker_root}/swarm/certificates/swarm-node.crt" \
    'set the clock (timedatectl), systemctl restart docker, then run this script again. If the clock is right, see errors.md'
}

# Swarm does not start a service that is placed by the former name. Without a leader, its placement cannot be read.
warn_of_new_host_name() {
  local former current
  former=$(get_latest_container | jq -r '.Config.Hostname // empty')
  current=$(get_docker_info .Name)
  if [[ "${former:-${current}}" != "${current}" ]]; then
    warn "this machine's host name is ${current}, but ${SERVICE} last ran on ${former}. If the stack places it by \
node.hostname, it will not start: first run hostnamectl set-hostname ${former}; systemctl restart docker"
  fi
}
