# Prints the ID of the Swarm node to which a service is pinned by a node.id constraint, or nothing.
get_pinned_node() {
  local service="$1"
  get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id'
}

# Prints the state of the Swarm node that a service runs on, such as ready or down.
probe_service_node_state() {
  local service="$1"
  local node task
  node=$(docker_once service inspect "${service}" | jq -r '[.[0].Spec.TaskTemplate.Placement.Constraints[]?
    | capture("^ *node.(id|hostname) *== *(?<node>[^ ]+)").node] | last // empty') || return
  if [[ -z "${node}" ]]; then # the service is placed by a node label, so use its latest task's node
    task=$(docker_once service ps -q "${service}" | sed -n 1p) || return
    node=$(docker_once inspect "${task}" | jq -r '.[0].NodeID // empty') || return
  fi
  probe_swarm_node_state "${node}"
} 2>/dev/null

# Prints the state of a Swarm node, such as ready or down.
probe_swarm_node_state() {
  local node="$1"
  docker_once node inspect --format '{{.Status.State}}' "${node:-none}" | grep .
} 2>/dev/null

# Constrains a service to run on the Swarm node of a replacement machine, and removes the old node from the Swarm.
pin_service() {
  local service="$1" node="$2"
  local old_node constraints constraint
  local -a changes=()
  old_node=$(get_pinned_node "${service}")
  if [[ "${old_node}" == "${node}" ]]; then return; fi
  constraints=$(get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]?')
  while IFS= read -r constraint; do # drop constraints that only the old node meets: its ID, name or labels
    if [[ "${constraint// /}" =~ ^node\.(id|hostname|labels\..*)== ]]; then
      changes+=(--constraint-rm "${constraint}")
    fi
  done <<<"${constraints}"
  # Change: docker service update ... --constraint-add node.id==<node> ${service}
  run docker_retry service update --detach "${changes[@]}" --constraint-add "node.id==${node}" "${service}"
  if [[ -n "${old_node}" ]] && ! is_unknown_swarm_node "${old_node}"; then
    # Irreversible: docker node demote <old node>
    run docker_once node demote "${old_node}" || true
    # Irreversible: docker node rm --force <old node>
    run docker_once node rm --force "${old_node}" \
      || warn "could not remove the former Swarm node. Run: docker node demote ${old_node}; docker node rm --force ${old_node}"
  fi
}

# Declares an effect for the operator to confirm: a new Swarm node replaces the host's old node, which is removed.
announce_swarm_node_replacement() {
  local host="$1"
  announce_planned_effect "${host}" replaces-node 'joins as a new node, which replaces its former node in the Swarm'
  add_irreversible_effect "removing the former node of ${host} from the Swarm"
}

# Succeeds if Docker reports that a Swarm node does not exist, such as a node of an earlier Swarm. Fails on any other
# error, because the node may then still exist.
is_unknown_swarm_node() {
  local node="$1"
  local error
  if error=$(docker_once node inspect "${node}" 2>&1 >/dev/null); then return 1; fi
  [[ "${error,,}" == *'no such node'* || "${error}" == *"node ${node} not found"* ]]
}

# Starts the Control Plane of a client host (a host without an etcd member). This runs on a Swarm manager, because a
# client host is a worker and cannot scale its own service.
start_client_service() {
  local host="$1"
  local service="${SERVICE_OF["${host}"]}"
  local node_state offer
  node_state=$(retry_once probe_service_node_state "${service}") || node_state=''
  if [[ "${node_state}" != 'ready' ]]; then
    if ! is_machine_answering "${API_URL_OF["${host}"]}"; then info "${host} does not answer. If it is off, power it on now"; fi
    if ! poll_until "${DEADLINE_SWARM}" "the Swarm node of ${host}" 'ready.*' probe_client_swarm_node "${host}"; then
      offer=$(print_host_removal_advice "${host}" ". Only if the host is lost for good: bash recover.sh --replace ${host}")
      die_timed_out "${host} is not a ready node of this Swarm" \
        "start it and run bash recover.sh there, then run this script again${offer}"
    fi
    # Rarely: the client host is a new Swarm node
    if [[ "${LAST_STATE}" != 'ready' ]]; then move_client_service "${service}" "${LAST_STATE##* }" "${host}"; fi
  fi
  # Rarely: the client host has moved
  if has_moved "${host}"; then set_service_address "${host}" "${service}"; fi
  # Change: docker service scale ${service}=1
  run docker_retry service scale --detach "${service}=1"
}

# Moves a client host's Control Plane service to a new Swarm node. Without a registry, the service can start only from
# an image that the node already has. A manager cannot list another node's images, so this function assumes:
# - If the Control Plane still lists the host, it has its old disk. The service can go on naming the image by digest.
# - Otherwise the machine is new. `docker load` gives an image no digest, so the service must name the image by tag.
# The placement constraint is changed last, because a rerun takes the new constraint as proof that the move is complete.
move_client_service() {
  local service="$1" node="$2" host="$3"
  local old_node image advice
  # Have the operator confirm the removal of the old Swarm node. The preflight checks ask too, but only if the new node
  # has joined by then and Docker answers.
  old_node=$(get_pinned_node "${service}")
  if [[ -n "${old_node}" && "${old_node}" != "${node}" ]]; then announce_swarm_node_replacement "${host}"; fi
  image=$(get_service_image "${service}")
  if [[ "${image}" == *@* ]] && ! is_registry_answering "${image}"; then
    if has_version_tag "${image}" && ! is_registered "${host}"; then
      # Rarely: no registry serves the digest
      switch_service_to_image_tag "${service}" "${image}"
    else
      advice=$(print_image_tagging_advice "${service}")
      warn "no registry serves ${image}, so ${service} starts only if ${host} has that digest. If the image there is from docker load, ${advice}"
    fi
  fi
  pin_service "${service}" "${node}"
}

# Looks for a ready Swarm node at one of a host's addresses, and prints `ready as NODE_ID`. If there is none, prints the
# state of the node on which the host's service is placed.
probe_client_swarm_node() {
  local host="$1"
  local address ip_addresses node
  ip_addresses=$(for address in ${ADDRESSES_OF["${host}"]}; do get_ip_addresses "${address}" || return; done) || return
  node=$(probe_swarm_nodes | jq -nr --arg addresses "${ip_addresses}" 'input
    | map(select(.Status | .State == "ready" and (.Addr | IN($addresses | splits("\n")))))
    | max_by(.CreatedAt).ID | strings') || return
  if [[ -n "${node}" ]]; then echo "ready as ${node}"; else probe_service_node_state "${SERVICE_OF["${host}"]}"; fi
}

# Succeeds if a host's replacement machine has joined the Swarm, but the host's service is still pinned to the old node.
has_replacement_swarm_node() {
  local host="$1"
  local pinned state
  pinned=$(with_timeout 3 'docker' service inspect "${SERVICE_OF["${host}"]}" 2>/dev/null | jq -r '
    .[0].Spec.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id') || return 1 # not a manager
  state=$(probe_client_swarm_node "${host}") || return 1 # the host has neither a new nor an old Swarm node
  [[ -n "${pinned}" && "${state}" == 'ready as '* && "${state##* }" != "${pinned}" ]]
}

# Succeeds if the Swarm lists a host's old node as ready, which shows that the host's original machine is up. Prints
# that evidence as a phrase for an error message.
describe_if_machine_ready() {
  local host="$1"
  local state
  state=$(probe_service_node_state "${SERVICE_OF["${host}"]:-none}") || return # needs a Swarm manager with quorum
  [[ "${state}" == 'ready' ]] && echo 'its old node is ready in the Swarm'
}
