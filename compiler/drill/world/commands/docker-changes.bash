# shellcheck shell=bash
# Simulates the docker commands that change something.

change_swarm() {
  local target="${*: -1}"
  load_model
  case "$1 $2" in
    'kill '*)
      is "host/${WORLD_HOST}/container" "${target}" || daemon_error "Cannot kill container: ${target}: No such container"
      stop_container "${WORLD_HOST}"
      ;;
    'pull '*)
      is registry yes || daemon_error "manifest for ${target} not found"
      if [[ "${target}" == *@* ]] && is "host/${WORLD_HOST}/no-image" yes; then
        put "host/${WORLD_HOST}/no-image" tag
      else
        put "host/${WORLD_HOST}/no-image" no
      fi
      ;;
    'tag '*) inspect_image "$2" >/dev/null && put "host/${WORLD_HOST}/no-image" no ;;
    'swarm init') init_swarm "${@:3}" ;;
    'swarm update')
      require_manager
      [[ "$3" == --snapshot-interval ]] || unsupported "$*"
      put snapshot-interval "$4"
      ;;
    'swarm leave') leave_swarm "${WORLD_HOST}" ;;
    'node update') update_node "${@:3}" ;;
    'node demote')
      require_object node "${target}"
      put "node/${target}/role" worker
      put "node/${target}/desired-role" worker
      if is "host/${WORLD_HOST}/node" "${target}"; then put "host/${WORLD_HOST}/swarm" worker; fi
      ;;
    'node rm')
      require_object node "${target}"
      if is "node/${target}/role" manager; then daemon_error "node ${target} is a cluster manager and cannot be removed"; fi
      rm -r -- "${STATE_DIR}/node/${target}"
      ;;
    'service scale') scale_services "${@:3}" ;;
    'service update') update_service "${@:3}" ;;
    'stack deploy') deploy_stack "${@:3}" ;;
    *) unsupported "$*" ;;
  esac
  schedule_tasks
}

init_swarm() {
  [[ " $* " =~ \ --advertise-addr[\ =]([^ ]+) ]] || unsupported "swarm init $*"
  if [[ -e "${STATE_DIR}/names/${BASH_REMATCH[1]}" ]]; then
    daemon_error 'advertise address must be a non-zero IP address or network interface (with optional port number)'
  fi
  if [[ " $* " == *' --force-new-cluster '* ]]; then
    [[ "${SWARM}" =~ ^(manager|leaderless|recovering)$ ]] || require_manager
    force_new_swarm_cluster "${WORLD_HOST}"
    return 0
  fi
  [[ "${SWARM}" == inactive ]] || daemon_error 'This node is already part of a swarm.'
  create_swarm "${WORLD_HOST}"
  printf 'To add a worker to this swarm, run: docker swarm join --token SWMTKN-1-worldworker-0s3cr3t\n'
}

update_node() {
  local node="${*: -1}"
  require_object node "${node}"
  while (($# > 1)); do
    case "$1 $2" in
      '--label-add plan.recovery='*) put "node/${node}/mark" "${2#*=}" ;;
      '--label-rm plan.recovery')
        if is "node/${node}/mark" ''; then daemon_error "key $2 doesn't exist in node's labels"; fi
        rm -- "${STATE_DIR}/node/${node}/mark"
        ;;
      '--availability '*) put "node/${node}/availability" "$2" ;;
      *) unsupported "node update $*" ;;
    esac
    shift 2
  done
}

scale_services() {
  local pair
  [[ "$1" == --detach ]] || unsupported "service scale can hang without --detach: $*"
  for pair in "${@:2}"; do
    require_object service "${pair%=*}"
    scale_service "${pair%=*}" "${pair#*=}"
  done
}

# replace_line FILE KEY [LINE] removes the line with this key from a state file, and appends LINE.
replace_line() {
  local file="${STATE_DIR}/$1" key="$2" added="${3:-}" line text=''
  while IFS= read -r line; do
    if [[ "${line}" != "${key}" && "${line}" != "${key}"[=\|]* ]]; then text+="${line}"$'\n'; fi
  done <"${file}"
  printf '%s' "${text}${added:+${added}$'\n'}" >"${file}"
}

# Simulates `docker service update`. Changing the task template replaces the task, but changing a label does not.
update_service() {
  local service="${*: -1}" folder="service/${*: -1}" force=no before after forced
  [[ " $* " == *' --detach '* ]] || unsupported "service update can hang without --detach: $*"
  require_object service "${service}"
  before=$(sort -- "${STATE_DIR}/${folder}"/{env,mounts,constraint,delay})
  while (($# > 1)); do
    case "$1" in
      --detach | --no-resolve-image | --quiet) ;;
      --force)
        force=yes
        take forced "${folder}/task-forced" 0
        put "${folder}/task-forced" "$((forced + 1))"
        ;;
      --image) put "${folder}/image" "$2" && shift ;;
      --replicas) scale_service "${service}" "$2" && shift ;;
      --restart-delay) put "${folder}/delay" "${2/%000000000ns/s}" && shift ;;
      --restart-condition | --restart-max-attempts | --update-failure-action) put "${folder}/${1#--}" "$2" && shift ;;
      --env-add) replace_line "${folder}/env" "${2%%=*}" "$2" && shift ;;
      --env-rm) replace_line "${folder}/env" "$2" && shift ;;
      --label-add) replace_line "${folder}/labels" "${2%%=*}" "$2" && shift ;;
      --label-rm) replace_line "${folder}/labels" "$2" && shift ;;
      --constraint-add) replace_line "${folder}/constraint" "$2" "$2" && shift ;;
      --constraint-rm) replace_line "${folder}/constraint" "$2" && shift ;;
      --mount-rm) replace_line "${folder}/mounts" "$2" && shift ;;
      --mount-add)
        [[ "$2" =~ ^type=bind,\"?source=([^\"]*)\"?,target=([^,]*)$ ]] || unsupported "service update --mount-add $2"
        replace_line "${folder}/mounts" "${BASH_REMATCH[2]}" "${BASH_REMATCH[2]}|${BASH_REMATCH[1]}"
        shift
        ;;
      *) unsupported "service update $1" ;;
    esac
    shift
  done
  after=$(sort -- "${STATE_DIR}/${folder}"/{env,mounts,constraint,delay})
  if [[ "${force}" == yes || "${before}" != "${after}" ]]; then create_task "${service}"; fi
}

# Simulates `docker stack deploy`. As in a saved stack file, the services are bound to the original Swarm's nodes.
deploy_stack() {
  local stack="${*: -1}" version text host service
  take version docker-version 20.10.24
  if [[ "$*" == *--detach* ]] && ((${version%%.*} < 26)); then
    printf 'unknown flag: --detach\n' >&2
    exit 125
  fi
  [[ "$*" =~ --resolve-image[\ =]never ]] || violation 'stack deploy asks a registry'
  while [[ "$1" != --compose-file ]]; do shift; done
  text=$(cat -- "$2")
  [[ "${text}" =~ services\"?: ]] || daemon_error 'empty Compose file'
  [[ "${text}" =~ version\"?: ]] || ((${version%%.*} >= 23)) || daemon_error 'unsupported Compose file version: 1.0'
  for host in "${HOSTS[@]}"; do
    take service "host/${host}/service"
    if [[ "${service}" == "${stack}_"* ]]; then create_service "${host}" 1 "node.id==nd1x${host//-/}"; fi
  done
}
