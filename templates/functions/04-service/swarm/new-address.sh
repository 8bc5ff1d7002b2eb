# Puts this host's new IP address into the settings of its Control Plane.
apply_new_address() { set_service_address "${HOST}" "${SERVICE}"; }

# Puts a host's new IP address into the environment of its Swarm service. The Control Plane advertises the addresses in
# its environment to etcd, and puts them into its certificate.
set_service_address() {
  local host="$1" service="$2"
  local settings setting
  local -a changes=()
  settings=$(get_service_spec "${service}" '.TaskTemplate.ContainerSpec.Env[]?' | jq_readdress_environment -Rnr \
    --arg former "${FORMER_ADDRESS_OF["${host}"]:-}" --arg address "${ADDRESSES_OF["${host}"]%% *}")
  if [[ -z "${settings}" ]]; then return 0; fi
  for setting in ${settings}; do changes+=(--env-add "${setting}"); done
  # Change: docker service update --env-add PGEDGE_<addresses>=<new address> ... ${service}
  run docker_retry service update --detach "${changes[@]}" "${service}"
}

# Succeeds if this host has a new IP address, but its Swarm node still advertises the old one. A Swarm node keeps its
# first address, even after --force-new-cluster. An advertised address is not stale while the machine still has it, as
# when the Swarm runs on a separate network.
has_stale_swarm_address() {
  local address docker_root
  has_own_address_changed || return 1
  address=$(get_docker_info .Swarm.NodeAddr) || abort
  if [[ -z "${address}" ]]; then
    docker_root=$(get_docker_info .DockerRootDir) || abort
    if [[ ! -s "${docker_root}/swarm/docker-state.json" ]]; then return 1; fi
    address=$(jq -r 'first(.AdvertiseAddr, .LocalAddr | select(. != ""))' "${docker_root}/swarm/docker-state.json") \
      || abort
    if [[ "${address}" =~ ^\[(.*)\]|^([0-9.]+): ]]; then address="${BASH_REMATCH[1]}${BASH_REMATCH[2]}"; fi
  fi
  is_ip_address "${address}" && ! is_own_address "${address}"
} 2>/dev/null

leave_swarm() {
  # Irreversible: docker swarm leave --force (stops all of that Swarm's containers here)
  run docker_retry swarm leave --force
}

# Restarts an instance by stopping its container, which Swarm then replaces.
restart_running_instance() {
  local instance="$1"
  local containers id
  containers=$(docker_retry ps --quiet --filter "label=pgedge.instance.id=${instance}")
  # Change: docker stop <container> (of that instance, if it is running)
  for id in ${containers}; do run docker_once stop "${id}" || true; done # the container may have just exited
}

# Passes a patroni.yaml through unchanged. Only systemd needs a pg_hba edit when a host's IP address changes. On Swarm,
# instances connect over their database's own network, whose addresses stay the same.
allow_new_addresses_in_pg_hba() { cat; }

# Does nothing on Swarm, where a Postgres certificate stays valid when the host's IP address changes. The certificate
# contains no IP address, only the instance's name on the database's network.
renew_instance_certificate() { :; }
