# Exits if Docker, which runs the Control Plane, is not installed.
require_orchestrator_installed() { require_commands 'docker'; }

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_control_plane_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Prints the command that stops this host's Control Plane. It normally scales the service to 0, which needs a Swarm
# leader. Without a leader it kills the container instead, because a leaderless Swarm restarts nothing.
get_stop_command() {
  local leader containers
  leader=$(probe_swarm_leader)
  containers=$(get_control_plane_containers)
  if [[ "${leader}" == 'elected' || -z "${containers}" ]]; then
    echo "docker service scale --detach ${SERVICE}=0"
  else
    echo "docker kill ${containers//$'\n'/ }"
  fi
}

get_start_command() { echo "docker service scale --detach ${SERVICE}=1"; }

# Exits unless the Control Plane's service has the inventory's data directory and ports. With the wrong ports, a healthy
# cluster would look lost. With the wrong directory, the scripts could restore an outdated copy of the data.
require_service_matches_inventory() {
  local container service
  container=$(get_latest_container)
  if [[ -z "${container}" ]]; then
    # The stopped container may have been pruned, so read the service's spec instead. That needs a Swarm manager with
    # quorum. If the read fails, skip the check: phase 1 repeats it later, in require_startable_service.
    service=$(probe_own_service) || return 0
    container=$(jq_describe_planned_container -c <<<"${service}")
  fi
  require_container_matches_inventory "${container}"
}

# Prints "docker service inspect" for this host's Control Plane, without waiting for the Swarm to find a leader.
probe_own_service() { with_timeout 3 'docker' service inspect "${SERVICE}"; } 2>/dev/null

# Exits if the Control Plane's service could not start on this machine, or would use another data directory than the
# inventory's. This repeats a preflight check, which is skipped while the Swarm has no leader.
require_startable_service() {
  local service container
  service=$(docker_retry service inspect "${SERVICE}")
  container=$(jq_describe_planned_container -c <<<"${service}")
  require_container_matches_inventory "${container}"
  require_placement_matches_host "${service}"
}

# Exits unless a container has the inventory's data directory and ports. The argument is its JSON from "docker inspect".
require_container_matches_inventory() {
  local container="$1"
  local sources environment config
  sources=$(jq -r '.Mounts[].Source' <<<"${container}")
  if [[ "${sources}" != *'{{'* ]] && ! has_mount_covering_data_dir "${sources}"; then # skip paths with a Swarm template
    die 78 "${SERVICE} does not mount ${DATA_DIR}, only: ${sources}" 'correct the inventory, and compile again'
  fi
  environment=$(jq -r '.Config.Env[]' <<<"${container}")
  require_data_dir_matches_inventory "${container}" "${environment}"
  config=$(get_config_path "${container}")
  require_ports_match_inventory "${SERVICE}" "${environment}" "${config}"
}

# Exits if PGEDGE_DATA_DIR differs from the inventory's data directory. Checking the mounts is not enough: the data may
# have moved within a mounted parent directory, and left an old copy at the inventory's path.
require_data_dir_matches_inventory() {
  local container="$1" environment="$2"
  local path mounts actual planned
  path=$(sed -n 's/^PGEDGE_DATA_DIR=//p' <<<"${environment}" | tail -n 1)
  if [[ "${path}" != /* || "${path}" == "${DATA_DIR}" ]]; then return 0; fi
  mounts=$(jq -c .Mounts <<<"${container}")
  path=$(map_container_paths "${mounts}" <<<"${path}")
  if [[ -z "${path}" || "${path}" == *'{{'* ]]; then return 0; fi
  actual=$(realpath -m -- "${path}")
  planned=$(realpath -m -- "${DATA_DIR}")
  if [[ "${actual}" != "${planned}" ]]; then
    die 78 "${SERVICE} keeps its data in ${path}, not in ${DATA_DIR}" 'correct the inventory, and compile again'
  fi
}

# Exits if the Control Plane's ports differ from the inventory's. Its environment overrides its configuration file.
require_ports_match_inventory() {
  local subject="$1" environment="$2" config="$3"
  local key variable port
  local -A planned=([http.port]="${API_URL##*:}")
  local -A purpose_of=([http.port]='its API' [etcd_server.client_port]='etcd' [etcd_server.peer_port]='its etcd peers')
  if is_one_of "${HOST}" "${SERVERS[@]}"; then
    planned+=([etcd_server.client_port]="${CLIENT_URL##*:}" [etcd_server.peer_port]="${PEER_URL##*:}")
  fi
  for key in "${!planned[@]}"; do
    variable="PGEDGE_${key/./__}"
    port=$(sed -n "s/^${variable^^}=//p" <<<"${environment}" | tail -n 1)
    if [[ -z "${port}" && -f "${config}" ]]; then port=$(jq -Rsr "try fromjson.${key} | values" "${config}"); fi
    if [[ -n "${port}" && "${port}" != "${planned["${key}"]}" ]]; then
      die 78 "${subject} serves ${purpose_of["${key}"]} on port ${port}, not ${planned["${key}"]}" \
        'correct the inventory, and compile again'
    fi
  done
}

# Prints the path on this host of a Control Plane container's configuration file, or nothing if there is none.
get_config_path() {
  local container="$1"
  local path mounts
  if [[ "${container}" != *'"-c'* && "${container}" != *'"--config-path'* ]]; then return 0; fi # avoids running jq
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}") || return
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  map_container_paths "${mounts}" <<<"${path}"
}

# Succeeds if one of the given mount sources is the data directory, or a parent of it.
has_mount_covering_data_dir() {
  local sources="$1"
  local data_dir source resolved
  data_dir=$(realpath -m -- "${DATA_DIR}") || abort
  while IFS= read -r source; do
    resolved=$(realpath -m -- "${source:-/nonexistent}") || abort
    if [[ "${data_dir}/" == "${resolved%/}/"* ]]; then return 0; fi
  done <<<"${sources}"
  return 1
}

require_service_stopped() {
  local replicas state
  if ! poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then
    die_timed_out 'the Swarm has no leader, or Docker does not answer' \
      "run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  fi
  replicas=$(get_service_spec "${SERVICE}" .Mode.Replicated.Replicas)
  state=$(get_service_state)
  if [[ "${replicas}" != 0 || "${state}" != 'stopped' ]]; then
    die 78 "${SERVICE} must be stopped, but is scaled to ${replicas} and its container is ${state}" \
      "docker service scale --detach ${SERVICE}=0, then run this script again"
  fi
}

# Stops this host's Control Plane and keeps it stopped, even across a reboot, until start_service.
stop_service() {
  # Change: docker service scale ${SERVICE}=0
  run docker_retry service scale --detach "${SERVICE}=0"
  wait_for "${DEADLINE_STOP}" "the tasks of ${SERVICE} to stop" 'run systemctl restart docker here' stopped cancel_pending_swarm_tasks
  kill_control_plane_containers
}

# Scales the Control Plane's service to 0 again if it still has a scheduled task. Prints `scheduled` then, and otherwise
# `stopped`. Swarm can miss a scale-down while it is replacing a task, and would start the new task 5 s later.
# Changes for its caller: scales the service to 0.
cancel_pending_swarm_tasks() {
  local tasks
  tasks=$(docker_once service ps -q -f desired-state=running -f desired-state=ready "${SERVICE}") || return
  if [[ -z "${tasks}" ]]; then
    echo stopped
  else
    run docker_once service scale --detach "${SERVICE}=0" || return
    echo scheduled
  fi
}

# Kills the Control Plane's containers, because it ignores SIGTERM without quorum. That is safe: etcd survives crashes.
kill_control_plane_containers() {
  local containers id
  containers=$(get_control_plane_containers)
  # Change: docker kill <container> (of ${SERVICE})
  for id in ${containers}; do run docker_once kill "${id}" || true; done # the container may have just exited
  wait_for "${DEADLINE_STOP}" "the container of ${SERVICE} to stop" 'run systemctl restart docker here' \
    stopped get_service_state
}

# Starts this host's Control Plane, and removes any start guard that an earlier recovery has left on its service.
# Change: docker service update --replicas 1 ... ${SERVICE}
start_service() { update_and_unblock_service "${SERVICE}" --replicas 1; }

# Stops the Control Plane of a server that has come back after the recovery. Killing its container is enough, and needs
# no Swarm manager: the start guard (a bind mount of a missing directory) keeps Swarm from restarting it.
# When: its Control Plane is running
stop_returning_service() { kill_control_plane_containers; }

# Starts the Control Plane of a server that has come back after the recovery, and waits until its API answers. The
# caller must first create the directory that the service's start guard requires (see allow_service_start).
start_returning_service() {
  local recovery_id="$1"
  local replicas
  # Swarm starts the service once the start guard's directory exists, unless a rollback has scaled the service to 0.
  replicas=$(probe_replicas "${SERVICE}") || replicas='' # only a Swarm manager can read a service
  # Rarely: a rollback has scaled it down
  # Change: docker service update --replicas 1 ... --mount-add <start guard> ${SERVICE}
  if [[ "${replicas}" == 0 ]]; then block_start_until_recovered "${SERVICE}" "${DATA_DIR}" "${recovery_id}"; fi
  poll_until "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized|swarm error' probe_returning_service || true
  if ! is_one_of "${LAST_STATE}" serving uninitialized 'swarm error'; then
    require_no_service_error "${SERVICE}" "${DEADLINE_API}"
  fi
  if is_one_of "${LAST_STATE}" 'swarm error' 'no container'; then
    die_timed_out "Docker does not start ${SERVICE}: ${LAST_STATE}" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}

# Exits with Swarm's error if a service has failed to start during a wait of `limit` seconds that has just ended. Passes
# if a task is running, or if Docker cannot list the tasks.
require_no_service_error() {
  local service="$1" limit="$2"
  local error
  error=$(docker_once service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' "${service}" 2>/dev/null \
    | find_recent_task_error "$((limit * ${WAIT_FACTOR:-1}))") || true
  if [[ "${error}" == Pending* ]]; then
    # Swarm stops trying to schedule a task if its service is updated while the task's node is down.
    die 75 "${service} does not start: ${error}" \
      "if the Swarm node of the service is Ready in docker node ls, run on a manager: docker service update --force --detach --no-resolve-image ${service}. Otherwise, restart Docker on that node. Then run this script again"
  elif [[ -n "${error}" ]]; then
    die 75 "${service} does not start: ${error}" \
      "correct the cause (docker service logs ${service} may say more), then run this script again"
  fi
}

# Reads a service's tasks, newest first, as lines such as `Failed 3 weeks ago "ERROR"`. Prints a task that has failed in
# the last `seconds`, or that Swarm still cannot schedule. Swarm keeps old tasks, whose errors say nothing about this
# start. Two tasks are read, because a task that is waiting to restart does not show the previous task's error.
find_recent_task_error() {
  local seconds="$1"
  awk -v limit="${seconds}" '
    $1 == "Running" || NR > 2 { exit }
    { age = limit + 1 } # Docker rounds the age down, so the highest possible age is taken
    $2 == "Less" { age = 1 }
    $2 == "About" && $4 == "minute" { age = 120 }
    $3 ~ /^second/ { age = $2 + 1 }
    $3 ~ /^minute/ { age = ($2 + 1) * 60 }
    /"/ && (age <= limit || $1 == "Pending") { print; exit }'
}

# Prints the state of a returning host's API, or why its Control Plane is down: `no container` or `swarm error`. A Swarm
# error is permanent: Docker has given up rejoining after another manager ran --force-new-cluster.
probe_returning_service() {
  local service_state node_state
  service_state=$(get_service_state) || return
  if [[ "${service_state}" == 'running' ]]; then
    probe_api "${API_URL}" || return
    return
  fi
  node_state=$(docker_once info --format '{{json .}}' | jq -r .Swarm.LocalNodeState) || return
  if [[ "${node_state}" == 'error' ]]; then echo 'swarm error'; else echo 'no container'; fi
}

# Exits unless a returning host can keep its Control Plane stopped, either with the start guard or by scaling the
# service down.
require_stoppable_service() {
  local leader state is_guarded
  leader=$(probe_swarm_leader)
  state=$(get_service_state)
  if [[ "${leader}" == 'elected' || "${state}" == 'stopped' ]]; then return; fi
  is_guarded=$(get_latest_container | jq 'any(.Mounts[]; .Destination == "/plan-recovery")')
  if [[ "${is_guarded}" != 'true' ]]; then
    die 78 "${SERVICE} is running, and this machine cannot scale it down" \
      "on a Swarm manager: docker service scale --detach ${SERVICE}=0, then run this script again"
  fi
}

# Stops this host's Control Plane. Without a Swarm leader its service cannot be scaled, so its containers are killed.
stop_service_for_rollback() {
  local leader
  leader=$(probe_swarm_leader)
  if [[ "${leader}" == 'elected' ]]; then stop_service; else kill_control_plane_containers; fi
}

# Keeps the service of a removed host from starting with its old data.
disable_removed_host_service() {
  local service="$1"
  local existing
  existing=$(get_service_names)
  # Change: docker service update --replicas 0 ... ${service}
  if is_listed "${service}" "${existing}"; then update_and_unblock_service "${service}" --replicas 0; fi
}

# Prints `stopped` if another host's Control Plane is known to be stopped: its Swarm node is ready, and its service is
# scaled to 0. Otherwise prints what was found, or `silent` if the service cannot be read.
probe_remote_control_plane() {
  local host="$1"
  local replicas node_state
  if ! replicas=$(probe_replicas "${SERVICE_OF["${host}"]}"); then
    echo silent
  elif [[ "${replicas}" != 0 ]]; then
    echo "its replica count is ${replicas}"
  elif node_state=$(probe_service_node_state "${SERVICE_OF["${host}"]}") && [[ "${node_state}" == 'ready' ]]; then
    echo stopped
  else
    echo "its node is ${node_state:-silent}"
  fi
}

# Sets the label plan.recovery on this Swarm node, which tells other hosts that a recovery is in progress here.
flag_recovery_in_progress() {
  local recovery="$1"
  local node
  node=$(get_docker_info .Swarm.NodeID)
  # Change: docker node update --availability active --label-add plan.recovery=<recovery> <node>
  run docker_retry node update --availability active --label-add "plan.recovery=${recovery}" "${node}"
}

# Removes the in-progress label from every Swarm node, because a lost host may still have it from an earlier recovery.
clear_recovery_in_progress() {
  local nodes node
  nodes=$(docker_retry node ls --quiet --filter node.label=plan.recovery)
  # Change: docker node update --label-rm plan.recovery <node>
  for node in ${nodes}; do run docker_retry node update --label-rm plan.recovery "${node}"; done
}
