# Checks that a new Swarm could run this host's Control Plane from a stack file. Phase 1 uses these checks, and so does
# the rehearsal (the scheduled test restore of a backup).

# Exits unless the stack file is valid, and everything that it needs is available: files, mounts and the image.
require_deployable_stack() {
  local file="$1"
  local fix stack services paths path environment
  fix="save a corrected stack file as ${STACK_PATH}, then run this script again"
  if is_rehearsing_as_new_machine; then fix="correct ${STACK_PATH}, take a backup, then run this script again"; fi
  if has_stack_variables "${file}"; then
    die 78 'the stack file uses environment variables, which this script does not inherit' "${fix}"
  fi
  stack=$(read_stack_file "${file}")
  services=$(cut -f 1 <<<"${stack}" | sed -n 's,^\(/services/[^/]*\)/.*,\1,p')
  if [[ -n "${services}" ]] && ! is_listed "/services/${STACK_SERVICE}" "${services}"; then
    die 78 "the stack file has no service ${STACK_SERVICE}" "${fix}"
  fi

  paths=$(list_files_needed_by_stack "${stack}")
  while IFS= read -r path; do
    if [[ -n "${path}" ]]; then require_file "${path}" 'the stack file'; fi
  done <<<"${paths}"
  require_valid_stack_syntax "${file}" "${paths}" "${fix}"
  require_external_resources_exist "${stack}"
  require_bind_mounts_exist "${stack}"
  environment=$(list_stack_environment "${stack}")
  require_stack_env_matches_inventory "${environment}" "${fix}"
  require_usable_stack_image "${stack}"
}

# Exits if Docker rejects the stack file. The check is skipped before Docker 23, which lacks "stack config". It is also
# skipped while a file that the stack file refers to is missing.
require_valid_stack_syntax() {
  local file="$1" paths="$2" fix="$3"
  local deployed path text error status=0 unknown_flag=125
  local rejection='yaml|must |not allowed|not match|is required|unsupported|forbidden|invalid|non-string|decoding|interpolat|conflict'
  while IFS= read -r path; do
    if [[ -n "${path}" && ! -e "${path}" ]]; then return; fi
  done <<<"${paths}"
  deployed=$(get_nearest_existing_directory "${STACK_PATH%/*}")
  text=$(add_stack_version "${file}")
  error=$(cd -- "${deployed}" && docker_once stack config --compose-file - <<<"${text}" 2>&1 >/dev/null) || status="$?"
  report_if_malfunction "^1 .*(${rejection})|^${unknown_flag} " 'docker stack config' "${status}" "${error}"
  if ((status != 0 && status != unknown_flag)); then die 78 "Docker rejects the stack file: ${error}" "${fix}"; fi
}

# Exits if the stack file uses an external secret, config or network that does not exist. Those objects are stored in
# the Swarm itself, so a new Swarm lacks them.
require_external_resources_exist() {
  local stack="$1"
  local objects kind name
  objects=$(list_stack_external_resources "${stack}")
  while read -r kind name; do
    if [[ -z "${kind}" ]]; then continue; fi
    if is_rehearsing_as_new_machine || ! has_swarm_object "${kind}" "${name}"; then
      die 78 "the stack file uses the external ${kind} ${name}, which a new Swarm does not have" \
        "define it in the stack file (a secret or config with \"file:\"). During a recovery you can instead run docker swarm init and docker ${kind} create, then this script again"
    fi
  done <<<"${objects}"
}

# Checks that the source of each bind mount in the stack file exists here or in the backup. Swarm cannot start a task
# whose mount source is missing.
require_bind_mounts_exist() {
  local stack="$1"
  local paths path directories
  paths=$(list_stack_mounts "${stack}")
  directories=$(get_backup_metadata '.directories[]')
  while IFS= read -r path; do
    if [[ -z "${path}" || -S "${path}" || "${DATA_DIR}/" == "${path%/}/"* ]] \
      || find_file_locally_or_in_backup "${path}" >/dev/null; then
      continue
    elif has_archive_files && has_match -xF -- "${path}" <<<"${directories}"; then
      continue
    elif [[ -e "${path}" ]]; then
      warn "a new machine also needs ${path}, which ${SERVICE} mounts and no backup contains"
    else
      require_file "${path}" "${SERVICE}"
    fi
  done <<<"${paths}"
}

require_stack_env_matches_inventory() {
  local environment="$1" fix="$2"
  local host_id running changed
  host_id=$(sed -n 's/^PGEDGE_HOST_ID=//p' <<<"${environment}" | tail -n 1)
  if [[ "${host_id:-${HOST}}" != "${HOST}" && "${host_id}" != *'{{'* ]]; then # skip a Swarm template
    die 78 "the stack file sets PGEDGE_HOST_ID=${host_id}; expected ${HOST}" "${fix}"
  fi
  require_ports_match_inventory 'the stack file' "${environment}" ''

  # Warn if the stack file's variables differ from those in the backup. Name only the variables, because their values
  # may be passwords. Ignore PGEDGE_ETCD_MODE, because a recovery sets that variable itself.
  running=$(get_backup_metadata '.environment[] | select(test("^PGEDGE_(?!ETCD_MODE=)"))')
  if ! has_archive_files || [[ -z "${running}" ]]; then return; fi
  changed=$(grep -vxFf /dev/fd/4 4<<<"${environment}" <<<"${running}") || has_exit_status 1 || abort
  if [[ -n "${changed}" ]]; then
    changed=$(cut -d = -f 1 <<<"${changed}" | paste -sd ' ')
    warn "these variables differ between the stack file and the backed-up Control Plane: ${changed}"
  fi
}

# Checks that the Control Plane image in the stack file fits the backup's version, and is available here or in a
# registry.
require_usable_stack_image() {
  local stack="$1"
  local image running tag local_image
  image=$(get_stack_image "${stack}")
  if [[ -z "${image}" ]]; then return; fi
  running=$(get_backup_metadata .image)
  if [[ "${running}" != *"@${image#*@}" ]]; then # the same digest is the same version
    tag=$(get_image_tag "${image}")
    require_pinned_version 'the stack file' "${tag}"
    require_version_fits_backup 'the stack file' "${tag}"
    if [[ -n "${running}" && "${running%@*}" != "${image%@*}" && "${running%@*}" != "${image}:latest" ]]; then
      warn "the stack file has the image ${image}, but the Control Plane was running ${running%@*}"
    fi
  fi

  local_image=$(find_local_image "${image}")
  if { ! is_rehearsing_as_new_machine && [[ -n "${local_image}" ]]; } || is_image_in_registry "${image}"; then
    return
  elif [[ -n "${local_image}" ]]; then
    warn "a new machine also needs the image ${image}, which this host cannot pull from any registry without a login. To keep a copy with your backups, see no-registry.md"
  elif [[ "${image}" == *@* ]]; then
    die 69 "the image ${image} is not on this machine, and no registry serves it without a login" \
      "run docker login and docker pull ${image}. Without a registry, use docker load, which may not restore the digest: name the same version by its tag in the stack file. Then run this script again"
  else
    die 69 "the image ${image} is not on this machine, and no registry serves it without a login" \
      "run docker load -i FILE, or docker login and docker pull ${image}; then run this script again"
  fi
}

# Exits unless this machine's host name meets the placement constraints of its service, as far as they are known.
# Docker shows the constraints only while the Swarm has a leader, and checking after --force-new-cluster would prolong
# the outage. So without a leader, the stack file is consulted, but only if the last container had another host name.
require_unchanged_host_name() {
  local service former
  if ! is_one_of "${SWARM_ACTION}" keep force; then return 0; fi # a new Swarm pins the service to this node
  if [[ "${SWARM_ACTION}" == 'keep' ]]; then
    service=$(docker_retry service inspect "${SERVICE}")
    require_placement_matches_host "${service}"
    return
  fi
  former=$(get_former_host_name)
  # Rarely: this machine may have been renamed
  if [[ -n "${former}" ]]; then run_rare_check new-swarm check-host-name; fi
}

# Prints the host name of the Control Plane's last container, unless that is this machine's name.
get_former_host_name() {
  local current
  current=$(get_docker_info .Name)
  get_latest_container | jq -r --arg current "${current}" '.Config.Hostname | values | select(. != $current)'
}

# Exits unless the stack file accepts this machine's present host name. Neither sign alone proves that the machine was
# renamed: "hostname:" in the stack file explains a container with another name, and a constraint may be outdated.
require_no_constraint_on_former_host_name() {
  local former current stack constraints
  load_docker_info
  former=$(get_former_host_name)
  current=$(get_docker_info .Name)
  if [[ ! -s "${STACK_PATH}" ]]; then
    warn "the container of ${SERVICE} had the host name ${former}, and this machine has ${current}. That is harmless if the stack file sets hostname:. But if the service has the constraint node.hostname==${former}, phase 1 will stop after forcing a new Swarm cluster. You must then change that constraint"
    return
  fi
  stack=$(read_stack_file "${STACK_PATH}")
  constraints=$(get_stack_values "${stack}" "/services/${STACK_SERVICE}/deploy/placement/constraints")
  if is_listed "node.hostname==${former}" "${constraints// /}"; then require_hostname_constraints_met "${constraints}"; fi
}
