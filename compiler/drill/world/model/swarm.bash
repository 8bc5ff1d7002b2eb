# shellcheck shell=bash
# Docker Swarm: its nodes, its quorum and its scheduler. Only the newest Swarm has nodes and services.
#
# host/HOST/swarm is inactive, pending, worker, manager, error, locked, down (no Docker), leaderless (a manager
# that has lost its leader) or recovering (a manager that has found none since it started).

# Makes the host a new node of the newest Swarm.
add_node() {
  local host="$1" role="$2" node="${3:-}" number address swarm
  if [[ -z "${node}" ]]; then
    next_number number node-number
    node="nd$((100 + number))x${host//-/}"
  fi
  take address "host/${host}/addresses"
  take address "names/${address}" "${address}"
  take swarm swarm-id
  [[ -d "${STATE_DIR}/node/${node}" ]] || mkdir -p "${STATE_DIR}/node/${node}"
  put "node/${node}/status" ready
  put "node/${node}/role" "${role}"
  put "node/${node}/desired-role" "${role}"
  put "node/${node}/hostname" "${host}"
  put "node/${node}/address" "${address}"
  put "host/${host}/node" "${node}"
  put "host/${host}/swarm-id" "${swarm}"
  put "host/${host}/swarm" "${role}"

  local folder="${WORLD}/disk/${host}/var/lib/docker/swarm"
  [[ -d "${folder}/certificates" ]] || mkdir -p "${folder}/certificates"
  printf 'certificate of node %s in Swarm %s\n' "${node}" "${swarm}" >"${folder}/certificates/swarm-node.crt"
  printf -- '-----BEGIN EC PRIVATE KEY-----\n' >"${folder}/certificates/swarm-node.key"
  take address "host/${host}/swarm-address" "${address}"
  printf '{"LocalAddr":"","RemoteAddr":"","ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"%s",%s}\n' "${address}" \
    '"DataPathAddr":"","DefaultAddressPool":null,"SubnetSize":0,"DataPathPort":0,"JoinInProgress":false' \
    >"${folder}/docker-state.json"
}

mark_node() {
  local host="$1" status="$2" node
  take node "host/${host}/node"
  if [[ -d "${STATE_DIR}/node/${node:-none}" ]]; then put "node/${node}/status" "${status}"; fi
}

leave_swarm() {
  local host="$1"
  mark_node "${host}" down
  put "host/${host}/swarm" inactive
  put "host/${host}/swarm-next" ''
  put "host/${host}/swarm-id" ''
  put "host/${host}/node" ''
  rm -f -- "${STATE_DIR}/host/${host}/node-address"
  rm -rf -- "${WORLD}/disk/${host}/var/lib/docker/swarm/"*
  if ! is "host/${host}/container" ''; then stop_container "${host}"; fi
  elect_swarm_leader
}

create_swarm() {
  local host="$1" number
  next_number number swarm-number
  put swarm-id "swarm-$((number + 1))"
  rm -rf -- "${STATE_DIR}"/{service,node,network,database-service}/*
  add_node "${host}" manager
}

# Simulates `docker swarm init --force-new-cluster`. The other managers leave the quorum, return as workers, and are
# promoted again.
force_new_swarm_cluster() {
  local survivor="$1" host node
  for node in "${STATE_DIR}"/node/*; do put "node/${node##*/}/role" worker; done
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" != "${survivor}" ]] && is "host/${host}/swarm" manager leaderless recovering; then
      mark_node "${host}" down
      reconnect_node "${host}"
    fi
  done
  take node "host/${survivor}/node"
  put "node/${node}/role" manager
  put "host/${survivor}/swarm" manager
  mark_node "${survivor}" ready
  # Forcing a new Swarm cluster also restarts the containers on this machine.
  put "host/${survivor}/container" ''
  end_control_plane "${survivor}"
  start_container "${survivor}"
  schedule_tasks
}

# Makes the host's Docker daemon try to reconnect to its Swarm.
reconnect_node() {
  local host="$1" node
  take node "host/${host}/node"
  if [[ -z "${node}" ]]; then
    put "host/${host}/swarm" inactive
  elif is "node/${node}/role" manager || { is "node/${node}/role" '' && is "host/${host}/mode" server; }; then
    put "host/${host}/swarm" recovering
    event 2 swarm-election
  else
    put "host/${host}/swarm" pending
    put "host/${host}/swarm-next" worker
  fi
}

advance_swarm_state() {
  local host="$1" node next
  take node "host/${host}/node"
  take next "host/${host}/swarm-next"
  if [[ -z "${next}" || ! -d "${STATE_DIR}/node/${node:-none}" ]] || ! has_swarm_leader; then return 0; fi
  put "host/${host}/swarm" "${next}"
  put "host/${host}/swarm-next" ''
  put "node/${node}/role" "${next}"
  put "node/${node}/status" ready
  if [[ "${next}" == worker ]] && is "node/${node}/desired-role" manager; then put "host/${host}/swarm-next" manager; fi
  schedule_tasks
}

has_swarm_leader() {
  local host
  for host in "${HOSTS[@]}"; do
    if is "host/${host}/swarm" manager && is "host/${host}/power" on; then return 0; fi
  done
  return 1
}

elect_swarm_leader() {
  local node host managers=0
  local -a running=()
  for node in "${STATE_DIR}"/node/*; do
    node="${node##*/}"
    is "node/${node}/role" manager || continue
    managers=$((managers + 1))
    take host "node/${node}/hostname"
    if is "host/${host}/node" "${node}" && is "host/${host}/power" on \
      && is "host/${host}/swarm" manager leaderless recovering; then
      running+=("${host}")
    fi
  done
  for host in "${running[@]}"; do
    if ((2 * ${#running[@]} > managers)); then
      put "host/${host}/swarm" manager
      mark_node "${host}" ready
    elif is "host/${host}/swarm" manager; then
      put "host/${host}/swarm" leaderless
    fi
  done
  schedule_tasks
}

# Creates the host's Control Plane service, bound to a node, as a stack file does.
create_service() {
  local host="$1" replicas="$2" constraint="$3" service data
  take service "host/${host}/service"
  take data "host/${host}/data"
  local folder="${STATE_DIR}/service/${service}"
  [[ -d "${folder}" ]] || mkdir -p "${folder}"
  printf '%s\n' "PGEDGE_HOST_ID=${host}" "PGEDGE_DATA_DIR=${data}" >"${folder}/env"
  if is "host/${host}/mode" client; then printf 'PGEDGE_ETCD_MODE=client\n' >>"${folder}/env"; fi
  : >"${folder}/mounts"
  put "service/${service}/labels" "com.docker.stack.namespace=${service%_*}"
  put "service/${service}/constraint" "${constraint}"
  put "service/${service}/host" "${host}"
  put "service/${service}/delay" 5s
  put "service/${service}/scale" "${replicas}"
  create_task "${service}"
}

# Replaces the service's task. The container of the previous one is now out of date.
create_task() {
  local service="$1" number
  next_number number task-number
  put "service/${service}/task" "task${number} ${CLOCK}"
  put "service/${service}/task-state" pending
}

is_connected() {
  local host="$1" node
  take node "host/${host}/node"
  is "host/${host}/power" on && is "host/${host}/swarm" manager worker && is "node/${node}/status" ready
}

# Succeeds if the scheduler wants a container of the host's service on the host.
is_scheduled() {
  local host="$1" service node constraint
  take service "host/${host}/service"
  take node "host/${host}/node"
  is "service/${service}/scale" 1 && is "node/${node}/availability" '' active || return 1
  while IFS= read -r constraint; do
    if [[ "${constraint// /}" == node.id==* && "${constraint// /}" != "node.id==${node}" ]]; then return 1; fi
  done <"${STATE_DIR}/service/${service}/constraint"
}

# Runs after every change, and moves each Swarm node towards its desired state. The state file swarm-delay says how long
# a node takes to return.
schedule_tasks() {
  local host service node delay
  has_swarm_leader || return 0
  take delay swarm-delay 1
  for host in "${HOSTS[@]}"; do
    is "host/${host}/power" on || continue
    if ! is "host/${host}/swarm-next" ''; then event "${delay}" swarm "${host}"; fi
    is_connected "${host}" || continue
    take service "host/${host}/service"
    if is "host/${host}/container" ''; then
      if is_scheduled "${host}" && ! is "service/${service}/task-state" rejected; then event 1 container-start "${host}"; fi
    elif ! is_scheduled "${host}" || ! is "service/${service}/task-state" running; then
      event 2 container-gone "${host}"
    fi
  done
}

# Swarm keeps trying to start a task whose bind mount is missing.
retry_rejected_tasks() {
  local host service
  for host in "${HOSTS[@]}"; do
    take service "host/${host}/service"
    if is "service/${service}/task-state" rejected; then start_container "${host}"; fi
  done
}

start_container() {
  local host="$1" service source variable task mode=''
  is "host/${host}/container" '' && is_connected "${host}" && is_scheduled "${host}" && has_swarm_leader || return 0
  take service "host/${host}/service"
  put "service/${service}/task-state" rejected
  data_of "${host}"
  [[ -e "${DATA}" || -L "${DATA}" ]] || return 0
  while IFS='|' read -r _ source; do
    [[ -e "${WORLD}/disk/${host}${source}" ]] || return 0
  done <"${STATE_DIR}/service/${service}/mounts"
  while IFS= read -r variable; do
    if [[ "${variable}" == PGEDGE_ETCD_MODE=* ]]; then mode="${variable#*=}"; fi
  done <"${STATE_DIR}/service/${service}/env"
  create_task "${service}"
  take task task-number
  put "service/${service}/task-state" running
  put "host/${host}/container" "c0ffee${task}"
  take source "service/${service}/mounts"
  put "host/${host}/container-mount" "${source}"
  put "host/${host}/forced-mode" "${mode}"
  start_control_plane "${host}"
}

stop_container() {
  local host="$1" service
  take service "host/${host}/service"
  cancel_events "${host}" container-gone
  put "host/${host}/container" ''
  if is "service/${service}/task-state" running; then put "service/${service}/task-state" shutdown; fi
  stop_control_plane "${host}"
  schedule_tasks
}

scale_service() {
  local service="$1" replicas="$2"
  if is "service/${service}/scale" "${replicas}"; then return 0; fi
  put "service/${service}/scale" "${replicas}"
  if ((replicas > 0)); then create_task "${service}"; fi
}

# Prints the number of replicas of the host's service.
scale_of() {
  local service
  take service "host/$1/service"
  cat -- "${STATE_DIR}/service/${service}/scale"
}
