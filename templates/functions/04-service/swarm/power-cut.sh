# Exits unless Docker's data directory is writable, and the Swarm certificate is valid according to the clock.
# With the argument `force-new-cluster`, accepts an expired certificate if forcing a new Swarm cluster can renew it.
# The directory's path comes from daemon.json: "docker info" needs a running Docker, and takes 20 s without a leader.
require_usable_machine() {
  local purpose="${1:-}"
  local docker_root='' certificate
  if [[ -f /etc/docker/daemon.json ]]; then
    docker_root=$(jq -Rsr 'fromjson? | objects | ."data-root" | strings' /etc/docker/daemon.json)
  fi
  require_writable_directory "${docker_root:=/var/lib/docker}"
  certificate="${docker_root}/swarm/certificates/swarm-node.crt"
  if [[ "${purpose}" == 'force-new-cluster' ]] && can_renew_expired_swarm_cert "${certificate}"; then
    warn "this node's Swarm certificate has expired; if the clock (date) is wrong, stop and set it first. Do not restart Docker or this machine: forcing a new Swarm cluster renews the certificate, but only while this manager is still running"
    return
  fi
  require_clock_in_cert_validity "${certificate}" \
    'if the time is wrong, set the clock (timedatectl), run systemctl restart docker, then run this script again. If the clock is right, do not restart Docker: see errors.md'
}

# Succeeds if the Swarm certificate has expired, but "docker swarm init --force-new-cluster" can still renew it. That
# works only while this manager is still running, because Docker cannot restart a manager with an expired certificate. A
# Swarm without a leader does not renew certificates by itself.
can_renew_expired_swarm_cert() {
  local certificate="$1"
  local end now DOCKER_INFO
  if ! is_certificate "${certificate}"; then return 1; fi
  end=$(call_openssl x509 -noout -enddate -in "${certificate}") || abort
  end=$(date -d "${end#*=}" +%s) || abort
  now=$(date +%s) || abort
  if ((now <= end)); then return 1; fi
  load_docker_info || abort
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"
}

# Exits if a service's node.hostname constraint does not match this machine, because Swarm would not start the service
# here. That happens when a machine is renamed. The argument is the output of "docker service inspect".
require_placement_matches_host() {
  local service="$1"
  local constraints
  if [[ "${service}" != *node.hostname* ]]; then return 0; fi
  constraints=$(jq -r '.[0].Spec.TaskTemplate.Placement.Constraints[]?' <<<"${service}")
  require_hostname_constraints_met "${constraints}"
}

# Exits if a node.hostname placement constraint does not match this machine's host name. Like Swarm, this ignores case.
require_hostname_constraints_met() {
  local constraints="$1"
  local constraint wanted current node DOCKER_INFO="${DOCKER_INFO:-}"
  if [[ -z "${DOCKER_INFO}" ]]; then load_docker_info; fi
  current=$(get_docker_info .Name)
  node=$(get_docker_info .Swarm.NodeID)
  while IFS= read -r constraint; do
    if [[ ! "${constraint// /}" =~ ^node\.hostname==(.+) ]]; then continue; fi
    wanted="${BASH_REMATCH[1]}"
    if [[ "${wanted,,}" == "${current,,}" ]]; then continue; fi
    die 78 "${SERVICE} is constrained to the host name ${wanted}, but this machine is called ${current}, so it would not start" \
      "run hostnamectl set-hostname ${wanted}; systemctl restart docker. Or, if the Swarm has a leader, keep the name and run: docker service update --detach --constraint-rm ${constraint@Q} --constraint-add node.id==${node} ${SERVICE}; then run this script again"
  done <<<"${constraints}"
}

# Exits unless this machine's host name meets the placement constraints of its service, if those can be read.
require_own_service_placeable() {
  local service
  service=$(probe_own_service) || return 0 # needs a Swarm manager with quorum
  require_placement_matches_host "${service}"
}
