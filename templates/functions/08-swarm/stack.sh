# Has rare/new-swarm.sh check the stack file. The argument `reason` says why one is needed.
check_stack_file() {
  local reason="$1"
  run_rare_check new-swarm check-stack --reason "${reason}" ${ARCHIVE_DIR:+--use-backup-files}
}

# Exits unless there is a Docker stack file that can be deployed. Leaves its digest in SCRATCH/stack-digest, for the
# restore plan.
require_usable_stack_file() {
  if [[ -n "${OPTIONS['--use-backup-files']:-}" ]]; then use_archive_files "${SCRATCH}/backup"; fi
  locate_stack_file "${STACK_PATH}"
  if [[ ! -s "${STACK_SOURCE}" ]]; then
    die 78 "${OPTIONS[--reason]}, and there is no stack file to deploy" "copy it to ${STACK_PATH}, then run this script again"
  fi
  require_deployable_stack "${STACK_SOURCE}"
  sha256_of_stdin <"${STACK_SOURCE}" >"${SCRATCH}/stack-digest"
}

# Sets STACK_SOURCE to the path of a Docker stack file. Looks on this machine first, then in the backup that is being
# restored, and then in the local backups, newest first.
locate_stack_file() {
  local file="$1"
  local backups backup
  for STACK_SOURCE in "${file}" "${SCRATCH}/backup/stack.yaml"; do
    if [[ -s "${STACK_SOURCE}" ]]; then return; fi
  done
  backups=$(list_backup_files)
  while IFS= read -r backup; do
    if [[ "${backup}" == *.tar ]] && is_tar_archive_readable tar --list -f "${backup}" --occurrence stack.yaml; then
      if [[ ! -d "${SCRATCH}/latest" ]]; then open_backup "${backup}" "${SCRATCH}/latest"; fi
      STACK_SOURCE="${SCRATCH}/latest/stack.yaml"
      if ! has_archive_files; then use_archive_files "${SCRATCH}/latest"; fi
      return
    fi
  done <<<"${backups}"
}

# Creates a Swarm, and deploys the stack with every Control Plane scaled to 0. The Swarm node is left drained, so that
# no Control Plane starts before its data is in place. flag_recovery_in_progress later activates the node.
create_swarm() {
  local node_state listing node
  local -a options
  pull_missing_image
  install_archived_files
  # When: the stack file is missing
  # Change: write ${STACK_FILE} (from the backup)
  if [[ ! -s "${STACK_PATH}" ]]; then run install -D -m 600 -- "${STACK_SOURCE}" "${STACK_PATH}"; fi
  record_step deploying
  load_docker_info # this machine may have just left a Swarm
  node_state=$(get_docker_info .Swarm.LocalNodeState)
  if [[ "${node_state}" == 'inactive' ]]; then
    listing=$(list_new_swarm_options)
    mapfile -t options <<<"${listing}"
    # Irreversible: docker swarm init --advertise-addr <address> ... (with the ports and settings of the old Swarm)
    run docker_once swarm init "${options[@]}"
  fi
  wait_for "${DEADLINE_SWARM}" 'a Swarm leader' 'run systemctl restart docker here' elected probe_swarm_leader
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  # Change: docker node update --availability drain <node>
  run docker_retry node update --availability drain "${node}"
  # Change: docker stack deploy --resolve-image never --compose-file - ${STACK}
  run deploy_stack "${STACK_PATH}"
  scale_down_hosts "${HOSTS[@]}"
  pin_service "${SERVICE}" "${node}"
  run touch -- plan-recovery/new-swarm
  forget_steps deploying
}

# Pulls the Control Plane's image now. Swarm would pull it only in phase 4, while the databases are down.
pull_missing_image() {
  local stack image local_image
  stack=$(read_stack_file "${STACK_SOURCE}")
  image=$(get_stack_image "${stack}")
  if [[ -z "${image}" ]]; then return; fi
  local_image=$(find_local_image "${image}")
  if [[ -n "${local_image}" ]]; then
    tag_image "${local_image}"
  else
    # When: the image is not on this machine
    # Change: docker pull <image>
    run with_timeout "${DEADLINE_TRANSFER}" 'docker' pull "${image}"
  fi
}

# Deploys the stack without looking up its images in a registry, because there may be no registry. The command runs in
# the stack file's directory, so that relative paths in the file work.
# Changes for its caller: deploys the given stack.
deploy_stack() (
  local file="$1"
  local text
  text=$(add_stack_version "${file}")
  cd -- "${file%/*}/"
  with_timeout "${DEADLINE_SWARM}" 'docker' stack deploy --resolve-image never --compose-file - "${STACK}" <<<"${text}"
)

# Prints a stack file, and adds a `version` line if there is none, because Docker 20.10 requires one.
add_stack_version() {
  local file="$1"
  cat -- "${file}"
  if ! has_match -E '^(version| *\{? *"version") *:' -- "${file}"; then printf '\nversion: "3.8"\n'; fi
}

# Prints NAME NODE_ID for each service of the stack that is pinned to a node.
get_service_node_constraints() {
  local deployed host
  local -a stack_services=()
  deployed=$(get_hosts_with_swarm_service "${HOSTS[@]}")
  if [[ -z "${deployed}" ]]; then return 0; fi
  for host in ${deployed}; do stack_services+=("${SERVICE_OF["${host}"]}"); done
  docker_retry service inspect "${stack_services[@]}" | jq -r --arg prefix "${STACK}_" '.[].Spec
    | (.Name | ltrimstr($prefix)) + " "
      + (.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id)'
}

# Saves each service's node.id constraint, so that the operator can later be told which constraints have changed.
save_service_node_constraints() {
  local pins=''
  if has_recovery_file pins; then return; fi
  # In a new Swarm, every node ID has changed. Save an empty list, so that every constraint is reported as changed.
  if [[ ! -e plan-recovery/new-swarm ]]; then pins=$(get_service_node_constraints); fi
  run write_file "${RUN_DIR}/pins" <<<"${pins}"
}

# Prints a stack file with its node.id constraints and IP addresses brought up to date. The argument `pins` has the
# current Swarm node of each service, as lines of SERVICE NODE_ID.
get_corrected_stack() {
  local file="$1" pins="$2"
  PINS="${pins}" awk '
    BEGIN { count = split(ENVIRON["PINS"], words); for (i = 1; i < count; i += 2) node_of[words[i]] = words[i + 1] }
    /^ *[^ #\r]/ {
      indent = match($0, /[^ ]/)
      if (indent <= service_indent) service = ""
      key = $1
      gsub(/["\047\r]/, "", key)
      if (service == "" && sub(/:$/, "", key) && key in node_of) { service = key; service_indent = indent }
      if (service != "" && match($0, /node\.id *== */)) {
        head = substr($0, 1, RSTART + RLENGTH - 1)
        tail = substr($0, RSTART + RLENGTH)
        sub(/^[a-z0-9]+/, node_of[service], tail)
        $0 = head tail
      }
    }
    { print }' "${file}" | replace_former_addresses 'PGEDGE_.*ADDRESS'
}

# Works out whether the stack file is outdated. Sets CORRECTED_STACK to the corrected text, or empties it if there is
# nothing to correct. Sets PINS to each service's current Swarm node. An outdated file can pin services to Swarm nodes
# that have been replaced. Deploying it would stop those servers, which could cost the cluster its quorum.
compute_stack_file_corrections() {
  PINS=$(get_service_node_constraints)
  CORRECTED_STACK=''
  if [[ ! -s "${STACK_PATH}" ]]; then return; fi
  CORRECTED_STACK=$(get_corrected_stack "${STACK_PATH}" "${PINS}")
  if [[ "${CORRECTED_STACK}" == "$(<"${STACK_PATH}")" ]]; then CORRECTED_STACK=''; fi
}

# Succeeds if the stack file needs corrections, and STACK_PATH.corrected does not have them yet.
must_write_corrected_stack() {
  local file="${STACK_PATH}.corrected"
  [[ -n "${CORRECTED_STACK}" ]] && [[ ! -e "${file}" || "$(<"${file}")" != "${CORRECTED_STACK}" ]]
}

write_corrected_stack() {
  # Change: write ${STACK_FILE}.corrected
  run write_file "${STACK_PATH}.corrected" <<<"${CORRECTED_STACK}"
}

warn_about_outdated_stack_file() {
  local name node host file="${STACK_PATH}" is_outdated='no' unpinned='' removed=''
  local -a pin_files=("${RUN_DIR}/pins")
  if [[ -n "${CORRECTED_STACK}" ]]; then
    remind "${STACK_PATH} still refers to replaced Swarm nodes or old IP addresses, and deploying it can lose quorum again. Replace every copy of it with ${STACK_PATH}.corrected"
    file+='.corrected' is_outdated='yes'
  fi
  if [[ -f "${file}" ]]; then pin_files+=("${file}"); fi
  while read -r name node; do
    if has_recovery_file pins && ! has_match -F -- "${node}" "${pin_files[@]}"; then
      unpinned+="${unpinned:+, }${name} to node.id==${node}"
    fi
  done <<<"${PINS}"
  if [[ -n "${unpinned}" ]]; then
    remind "before the next deploy, pin these services in your stack file, or the deploy will stop them: ${unpinned}"
    is_outdated='yes'
  fi
  if [[ "${is_outdated}" == 'yes' ]]; then report_deploy_command "${file}"; fi
  for host in "${HOSTS[@]}"; do
    if ! is_registered "${host}"; then removed+="${removed:+ or }${host}"; fi
  done
  if [[ -n "${removed}" ]]; then
    warn "if ${removed} does not join again, delete its service from your stack file: otherwise a deploy would let that Control Plane start with its old data"
  fi
}

# Tells the operator to use "--resolve-image never" at the next deploy, so that each service keeps its current image.
# Without that option, Docker looks up each image's digest again. It gets none if no registry answers, and a different
# one from a substitute registry. Either way, the service would refer to an image that its host lacks, and would stop.
report_deploy_command() {
  local file="$1"
  local command place="on ${HOST}"
  if [[ -f "${file}" ]]; then
    report_image_changes "${file}"
    if has_stack_variables "${file}"; then place+=', after exporting the variables that the file uses'; fi
  else
    file='YOUR_STACK_FILE' place='on a Swarm manager'
  fi
  printf -v command 'docker stack deploy --resolve-image never --compose-file %q %q' "${file}" "${STACK}"
  remind "when you next deploy the stack, use --resolve-image never, so that each host keeps its current image. Run ${place}: ${command}"
}

# Warns about each service whose image would change at the next "docker stack deploy". The image stays if the stack file
# names either the running image or the image of the last deploy. The label com.docker.stack.image has the latter.
report_image_changes() {
  local file="$1"
  local stack deployed host images running previous next
  stack=$(read_stack_file "${file}")
  deployed=$(get_hosts_with_swarm_service "${HOSTS[@]}")
  for host in ${deployed}; do
    next=$(get_stack_image "${stack}" "${SERVICE_OF["${host}"]}")
    if [[ -z "${next}" || "${next}" == *'$'* ]]; then continue; fi # the image depends on a shell variable
    images=$(get_service_spec "${SERVICE_OF["${host}"]}" \
      '"\(.TaskTemplate.ContainerSpec.Image) \(.Labels["com.docker.stack.image"])"')
    read -r running previous <<<"${images}"
    if is_one_of "${next}" "${running}" "${previous}"; then
      continue
    elif is_one_of "${running%@*}" "${next}" "${next}:latest" && has_image_tag "${running}"; then
      remind "before the next deploy, give the image on ${host} the name that the stack file uses. Run there: docker tag ${running} ${next}"
    else
      remind "before the next deploy, check the image of ${host}: it runs ${running}, but ${file} has ${next}. Correct the file, or pull or load that image there"
    fi
  done
}
