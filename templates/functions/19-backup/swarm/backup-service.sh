# Collects what a backup needs in order to recreate the Control Plane's services in a new Swarm.

# Prints a stack file for the services that are deployed now. Only a manager can do this.
export_stack_file() {
  local listing
  local -a services
  listing=$(docker_once service ls --quiet --filter "label=com.docker.stack.namespace=${STACK}") || return
  if [[ -z "${listing}" ]]; then return 1; fi
  mapfile -t services <<<"${listing}"
  docker_once service inspect "${services[@]}" | jq_render_stack_file -r --arg stack "${STACK}"
}

# Prints the host paths that the container uses: its bind mounts, and any paths in its environment variables.
list_container_paths() {
  local container="$1"
  local mounts
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  jq -r '.[] | select(.Type != "volume").Source' <<<"${mounts}" || return
  jq -r '.Config.Env[]? | capture("^[^=]+=(?<path>/.*)").path' <<<"${container}" | map_container_paths "${mounts}"
}

# Prints the files on this host that the Control Plane's container needs in order to start. Mounted files over 1 MiB are
# left out, because they are taken to be programs rather than configuration.
list_service_files() {
  local container paths path
  container=$(inspect_own_container) && [[ -n "${container}" ]] || return
  get_config_path "${container}" || return
  paths=$(list_container_paths "${container}") || return
  while IFS= read -r path; do
    if is_file_system_responding "${path}" && [[ -f "${path}" ]]; then
      find -L "${path}" -maxdepth 0 -size -1025k || return
    fi
  done <<<"${paths}"
  list_tls_files || return
  list_version_manifests "${container}"
}

# Prints the paths of the Control Plane's version manifests, the files that map each Postgres version to an image.
# Prints the file in the setting manifest_path if that is set, and otherwise the manifests that have been downloaded.
list_version_manifests() {
  local container="$1"
  local path mounts file
  local -a files=("${DATA_DIR}"/manifests/*.json)
  path=$(get_orchestrator_setting "${container}" manifest_path) || return
  if [[ -n "${path}" ]]; then
    mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
    path=$(map_container_paths "${mounts}" <<<"${path}") || return
    files=("${path}")
  fi
  for file in "${files[@]}"; do
    if [[ -f "${file}" ]]; then printf '%s\n' "${file}"; fi
  done
}

# Prints one of the Control Plane's docker_swarm settings, or nothing if it is not set. An environment variable takes
# precedence over the configuration file.
get_orchestrator_setting() {
  local container="$1" key="$2"
  local value config
  value=$(jq -r --arg prefix "PGEDGE_DOCKER_SWARM__${key^^}=" \
    '[.Config.Env[]? | select(startswith($prefix)) | ltrimstr($prefix)] | last // empty' <<<"${container}") || return
  config=$(get_config_path "${container}") || return
  if [[ -z "${value}" && -f "${config}" ]]; then
    value=$(jq -r --arg key "${key}" '.docker_swarm[$key] // empty' "${config}") || return
  fi
  printf '%s\n' "${value}"
}

# Prints the image, the environment variables and the mounted directories of the Control Plane's container, and the
# settings of the Swarm, as JSON.
describe_service() {
  local container paths path docker_version swarm DOCKER_INFO
  local -a directories=()
  if ! container=$(inspect_own_container) || [[ -z "${container}" ]] \
    || ! DOCKER_INFO=$(docker_once info --format '{{json .}}'); then
    record_missing_backup_item "the settings of ${SERVICE} and its Swarm (they could not be read from Docker)"
    container='{}' DOCKER_INFO='{}'
  fi
  docker_version=$(get_docker_info .ServerVersion)
  swarm=$(get_swarm_settings)
  paths=$(jq -r '.Mounts[]? | select(.Type != "volume" and .Destination != "/plan-recovery").Source' <<<"${container}")
  while IFS= read -r path; do
    if ! is_file_system_responding "${path}" || [[ -d "${path}" ]]; then directories+=("${path}"); fi
  done <<<"${paths}"
  jq --arg docker "${docker_version}" --argjson swarm "${swarm}" \
    '{image: .Config.Image, environment: (.Config.Env // []), directories: $ARGS.positional, tools: {$docker}, $swarm}' \
    --args "${directories[@]}" <<<"${container}"
}

# Copies the files that the Control Plane's service needs into the directory of the new backup.
collect_service_files() {
  local directory="$1"
  local listing
  local -a paths
  if ! listing=$(list_service_files); then
    record_missing_backup_item "the files that ${SERVICE} uses (they could not be listed from its container)"
  fi
  mapfile -t paths <<<"${listing}"
  copy_files_into_backup "${directory}" "${paths[@]}"
  collect_stack_file "${directory}/stack.yaml"
  if [[ -s "${directory}/stack.yaml" ]]; then collect_stack_dependencies "${directory}"; fi
}

# Copies the stack file's env files, secrets and configs into the backup.
collect_stack_dependencies() {
  local directory="$1"
  local stack listing
  local -a paths
  stack=$(read_stack_file "${directory}/stack.yaml")
  listing=$(list_files_needed_by_stack "${stack}")
  mapfile -t paths <<<"${listing}"
  copy_files_into_backup "${directory}" "${paths[@]}"
  listing=$(list_stack_external_resources "${stack}" | paste -sd ,)
  if [[ -n "${listing}" ]]; then
    record_missing_backup_item "${listing//,/, } (external, so stored only in the Swarm: define it in the stack file)"
  fi
}

# Adds the Docker stack file to the backup: the file that the inventory names, or else an export of the running
# services. A Swarm worker cannot export services, so it needs a file.
# Trusted: the only other file that it writes is the copy in plan-recovery/.
collect_stack_file() {
  local target="$1"
  local exported is_worker
  if [[ -s "${STACK_FILE}" ]]; then
    run cp -L -- "${STACK_FILE}" "${target}"
  elif exported=$(export_stack_file 2>/dev/null); then
    printf '%s\n' "${exported}" >"${target}"
    # If an earlier recovery has left a stack file in plan-recovery/, overwrite it with this export. The next recovery
    # would use that file instead of the one in the backup, so it must be current.
    if [[ -s "${STACK_PATH}" && "$(<"${STACK_PATH}")" != "${exported}" ]]; then
      rewrite_file "${STACK_PATH}" <"${target}"
    fi
  elif [[ -s "${STACK_PATH}" ]]; then
    run cp -L -- "${STACK_PATH}" "${target}"
  else
    is_worker=$(docker_once info --format '{{json .}}' 2>/dev/null \
      | jq -n 'input.Swarm | .LocalNodeState == "active" and .ControlAvailable == false' 2>/dev/null) || is_worker=''
    if [[ "${is_worker}" == 'true' ]]; then
      warn "this backup has no stack file, because a Swarm worker cannot export one: copy yours to ${STACK_PATH}"
    else
      record_missing_backup_item "${STACK_PATH} (stack ${STACK} could not be exported instead)"
    fi
  fi
}

# Exits unless the extracted backup has the configuration for recreating the Control Plane's service.
require_service_in_backup() {
  local directory="$1"
  local backup_command
  backup_command=$(get_backup_command)
  if [[ ! -s "${directory}/stack.yaml" ]]; then
    die 78 "${BACKUP_FILE} has no stack file, which a new Swarm would need" \
      "copy yours to ${STACK_PATH}, run ${backup_command}, then run this script again"
  fi
  require_deployable_stack "${directory}/stack.yaml"
  SWARM_SETTINGS=$(get_backup_metadata '.swarm // {}')
  report_new_swarm_settings
}

# Exits unless a Swarm manager could force a new Swarm cluster, which autolock prevents.
# A worker is not checked, because a recovery there would create an empty Swarm and deploy the stack file.
require_recoverable_swarm() {
  local role
  load_docker_info
  role=$(get_docker_info '.Swarm | "\(.LocalNodeState):\(.ControlAvailable)"')
  if [[ "${role}" == 'active:false' ]]; then return; fi
  require_swarm_manager
  require_safe_to_force_new_cluster
}

# Prints how many host failures the Swarm can survive, as a row for list_failure_impact. `hosts` is the API's list of
# hosts. It supplies the names of the Swarm managers, and any manager that it lacks is shown by its address.
assess_orchestrator_fault_tolerance() {
  local down="$1" hosts="$2"
  local managers
  managers=$(jq -nc 'input as $hosts | [input.Swarm.RemoteManagers[]? as $manager
    | first($hosts[] | select(.cohort.member_id == $manager.NodeID).id) // $manager.Addr]' <<<"${hosts} ${DOCKER_INFO}")
  if [[ "${managers}" != '[]' ]]; then
    describe_quorum_table_row Swarm | assess_tolerable_failures "${down}" "${managers}"
  fi
}

# Prints what pgBackRest says about a repository of an instance on this host, as JSON.
get_pgbackrest_info() {
  local instance="$1" number="$2"
  local container
  container=$(docker_once ps --quiet --filter "label=pgedge.instance.id=${instance}") || return
  docker_once exec "${container%%$'\n'*}" pgbackrest info --config /opt/pgedge/configs/pgbackrest.backup.conf \
    --stanza db --repo "${number}" --output json
}
