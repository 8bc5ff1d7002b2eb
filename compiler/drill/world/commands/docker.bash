# shellcheck shell=bash
# Simulates the read-only docker commands. Objects have Docker's JSON format, but only the fields that scripts use.

is_mutation() {
  if [[ "$*" == *plan-recovery-query* ]]; then return 1; fi
  [[ "$1" == kill || "$1" == stop || "$1" == pull || "$1" == tag || "$1" == run || "$*" == *'pg_ctl stop'* || "${2:-}" =~ ^(update|scale|init|leave|demote|promote|rm|deploy)$ ]]
}

daemon_error() {
  printf 'Error response from daemon: %s\n' "$1" >&2
  exit 1
}

respond() {
  if [[ "${DOCKER_HOST:-}:${DOCKER_CONFIG:-}" != 'unix:///'*':/nonexistent' ]]; then
    violation "docker runs with the operator's settings: ${DOCKER_HOST:-}"
  fi
  if is orchestrator systemd; then violation 'docker runs on a systemd host'; fi
  take SWARM "host/${WORLD_HOST}/swarm" inactive
  if [[ "${SWARM}" == down ]]; then
    printf 'Cannot connect to the Docker daemon at unix:///var/run/docker.sock. Is the docker daemon running?\n' >&2
    return 1
  fi
  if [[ "$1 ${2:-}" == 'stack config' ]]; then # as in Docker 20.10
    printf 'unknown flag: --compose-file\n' >&2
    return 125
  elif [[ "$1" =~ ^(node|service|stack|secret|config)$ ]]; then require_manager; fi
  if [[ "$*" =~ \ (label=pgedge\.|postgres-|pg_waldump)|plan-recovery-query ]]; then
    load commands/docker-postgres
    respond_for_postgres "$@"
    return
  elif [[ "${MARK}" == M ]]; then
    load commands/docker-changes
    change_swarm "$@"
    return
  fi
  parse_options "$@"
  case "${WORDS[*]:0:2}" in
    info) print_info ;;
    ps) list_containers ;;
    'inspect '*) inspect object "${WORDS[@]:1}" ;;
    'cp '*) printf '\0%s\0' '"pgedge-postgres:18.7-spock5.0.15-standard-1"' ;; # the Control Plane's program
    'image inspect') inspect_image "${WORDS[2]}" ;;
    'secret inspect' | 'config inspect' | 'network inspect') require_object "${WORDS[0]}" "${WORDS[2]}" ;;
    'network ls') (cd "${STATE_DIR}/network" && printf '%s\n' bridge host none *) ;;
    'swarm join-token') require_manager && printf 'SWMTKN-1-world%s-0s3cr3t\n' "${WORDS[2]:-manager}" ;;
    'node ls') list_nodes ;;
    'node inspect') inspect node "${WORDS[@]:2}" ;;
    'service ls') list_services ;;
    'service inspect') inspect service "${WORDS[@]:2}" ;;
    'service ps') list_tasks "${WORDS[2]}" ;;
    *) unsupported "$*" ;;
  esac
}

parse_options() {
  WORDS=() FILTERS=() FORMAT='' ALL=no
  while (($# > 0)); do
    case "$1" in
      --format) FORMAT="$2" && shift ;;
      --filter | -f) FILTERS+=("$2") && shift ;;
      --all) ALL=yes ;;
      --quiet | -q | --latest | --no-trunc | --follow-link | -- | -) ;;
      -*) unsupported "$*" ;;
      *) WORDS+=("$1") ;;
    esac
    shift
  done
}

require_manager() {
  case "${SWARM}" in
    manager) ;;
    leaderless | recovering) daemon_error 'rpc error: code = Unknown desc = The swarm does not have a leader.' ;;
    *) daemon_error "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state." ;;
  esac
}

# require_object node|service NAME
require_object() {
  if [[ -z "$2" || ! -d "${STATE_DIR}/$1/$2" ]]; then
    printf 'Error: No such %s: %s\n' "$1" "$2" >&2
    exit 1
  fi
}

# Sets ADDRESS to the host's address in the Swarm, and MANAGER_ADDRESS to that with the port.
take_swarm_address() {
  take ADDRESS "host/$1/addresses" "${2:-}"
  take ADDRESS "names/${ADDRESS}" "${ADDRESS}"
  take ADDRESS "host/$1/swarm-address" "${ADDRESS}"
  if [[ "${ADDRESS}" == *:* ]]; then MANAGER_ADDRESS="[${ADDRESS}]:2377"; else MANAGER_ADDRESS="${ADDRESS}:2377"; fi
}

print_info() {
  local state=active control=false error='' cluster='' managers='' swarm host node version more interval
  take interval snapshot-interval 10000
  [[ "${FORMAT}" == '{{json .}}' ]] || unsupported "info --format ${FORMAT}"
  take swarm "host/${WORLD_HOST}/swarm-id"
  case "${SWARM}" in
    manager) control=true cluster=",\"Cluster\":{\"ID\":\"${swarm}\",\"Spec\":{\"Raft\":{\"SnapshotInterval\":${interval}}}}" ;;
    leaderless | recovering)
      control=true error='rpc error: code = Unknown desc = The swarm does not have a leader.'
      if [[ "${SWARM}" == recovering ]]; then state=pending; fi
      ;;
    worker) ;;
    *) state="${SWARM}" ;;
  esac
  # A node of an earlier Swarm still lists that Swarm's managers. A node that is still connecting lists none.
  for host in "${HOSTS[@]}"; do
    [[ "${state}" == active || "${control}" == true ]] || break
    take node "host/${host}/node"
    node="${node:-nd1x${host//-/}}"
    if is swarm-id "${swarm}"; then
      is "node/${node}/role" manager || continue
    else
      is "host/${host}/mode" server || continue
      node="nd1x${host//-/}"
    fi
    take_swarm_address "${host}"
    managers+="${managers:+,}{\"NodeID\":\"${node}\",\"Addr\":\"${MANAGER_ADDRESS}\"}"
  done
  take more more-managers
  for host in ${more}; do managers+="${managers:+,}{\"NodeID\":\"nd${host//[^0-9]/}\",\"Addr\":\"${host}\"}"; done
  managers="${managers:+[${managers}]}"
  take node "host/${WORLD_HOST}/node"
  take version docker-version 20.10.24
  take_swarm_address "${WORLD_HOST}"
  take ADDRESS "host/${WORLD_HOST}/node-address" "${ADDRESS}"
  printf '{"Name":"%s","ServerVersion":"%s","DockerRootDir":"%s","Swarm":{"NodeID":"%s","NodeAddr":"%s",' \
    "${WORLD_HOST}" "${version}" /var/lib/docker "${node}" "${node:+${ADDRESS}}"
  printf '"LocalNodeState":"%s","ControlAvailable":%s,"Error":"%s","RemoteManagers":%s%s}}\n' \
    "${state}" "${control}" "${error}" "${managers:-null}" "${cluster}"
}

# Simulates `docker image inspect`. The state file host/HOST/no-image says what the host lacks: the whole image (`yes`),
# its `digest` or its `tag`. With `moved-tag`, the tag points to another image.
inspect_image() {
  local name=tag
  if [[ "$1" == *@* ]]; then name=digest; fi
  if is "host/${WORLD_HOST}/no-image" yes "${name}"; then daemon_error "No such image: $1"; fi
  if is "host/${WORLD_HOST}/no-image" "moved-${name}"; then echo sha256:2e; else echo sha256:1d; fi
}

list_containers() {
  local container
  [[ "${FILTERS[*]}" =~ ^label=com.docker.swarm.service.name=([^ ]+)$ ]] || unsupported "ps ${FILTERS[*]}"
  is "host/${WORLD_HOST}/service" "${BASH_REMATCH[1]}" || return 0
  take container "host/${WORLD_HOST}/container"
  if [[ "${ALL}" == yes && -z "${container}" ]]; then take container "host/${WORLD_HOST}/ended-container"; fi
  if [[ -n "${container}" ]]; then printf '%s\n' "${container}"; fi
}

list_nodes() {
  local node
  [[ "${FORMAT}${FILTERS[*]}" =~ ^(node.label=plan.recovery)?$ ]] || unsupported "node ls ${FORMAT} ${FILTERS[*]}"
  for node in "${STATE_DIR}"/node/*; do
    if [[ -z "${FILTERS[*]}" || -e "${node}/mark" ]]; then printf '%s\n' "${node##*/}"; fi
  done
}

# A service's id is its name. As in Docker, the name filter matches prefixes.
list_services() {
  local service filter scale running
  if [[ "${FORMAT}" == '{{.Name}} {{.Replicas}}' ]]; then
    for service in "${STATE_DIR}"/service/*; do
      take scale "service/${service##*/}/scale"
      if is "service/${service##*/}/task-state" running; then running="${scale}"; else running=0; fi
      printf '%s %s/%s\n' "${service##*/}" "${running}" "${scale}"
    done
    return
  fi
  [[ -z "${FORMAT}" || "${FORMAT}" == '{{.Name}}' ]] || unsupported "service ls --format ${FORMAT}"
  for service in "${STATE_DIR}"/service/*; do
    for filter in "${FILTERS[@]}"; do
      case "${filter}" in
        name=*) [[ "${service##*/}" == "${filter#*=}"* ]] || continue 2 ;;
        label=*) grep -qxE -- "${filter#*=}(=.*)?" "${service}/labels" || continue 2 ;;
        *) unsupported "service ls --filter ${filter}" ;;
      esac
    done
    printf '%s\n' "${service##*/}"
  done
  for service in "${STATE_DIR}"/database-service/*; do
    if [[ -z "${FILTERS[*]}" ]]; then printf 'postgres-%s\n' "${service##*/}"; fi
  done
}

list_tasks() {
  local service="$1" task
  require_object service "${service}"
  if [[ "${FORMAT}" == '{{.CurrentState}} {{.Error}}' ]]; then
    take task "service/${service}/error"
    printf '%s\n' 'Ready 1 second ago ' "Rejected 6 seconds ago ${task:+\"${task}\"}"
    return
  fi
  [[ "${FORMAT}${FILTERS[*]}" =~ ^(desired-state=(running|ready) ?)*$ ]] || unsupported "service ps ${FORMAT} ${FILTERS[*]}"
  take task "service/${service}/task"
  if [[ -z "${FILTERS[*]}" ]] || ! is "service/${service}/scale" 0; then printf '%s\n' "${task%% *}"; fi
}

# inspect KIND NAME...: each describe_KIND sets JSON.
inspect() {
  local kind="$1" name objects=''
  [[ "${FORMAT}" =~ ^(\{\{\.(Status\.State|Config\.Image)\}\})?$ ]] || unsupported "inspect --format ${FORMAT}"
  local field="${FORMAT##*.}"
  (($# > 1)) || daemon_error 'inspect requires at least 1 argument'
  load commands/docker-objects
  for name in "${@:2}"; do
    "describe_${kind}" "${name}"
    objects+="${objects:+,}${JSON}"
  done
  if [[ -n "${FORMAT}" && "${objects}" =~ \"${field%\}\}}\":\"([^\"]*) ]]; then
    echo "${BASH_REMATCH[1]}"
  else
    echo "[${objects}]"
  fi
}
