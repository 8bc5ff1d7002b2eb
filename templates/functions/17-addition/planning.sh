# Plans how each database gets its replaced hosts back, and checks those plans before anything changes.

# Exits unless it can tell which instances have lost their data, and plans their removal.
# The Control Plane rebuilds such instances only after they have been removed. They were either on this host's old disk,
# or on a lost host that has left the cluster before their database could drop it.
# Sets REMOVALS to the databases to update, and DELETIONS to the databases that have no node left. A database that fails
# its checks is in neither list, but in FAILED_JOBS. UNFINISHED_DELETIONS lists those that an earlier run began to delete.
plan_lost_instance_removals() {
  local database hosts missing rebuilt
  for database in "${DATABASES[@]}"; do
    hosts=$(list_lost_hosts_of_database "${database}" '')
    missing=$(list_instances_without_data "${database}") || die_database_unreadable "${database}"
    rebuilt=$(get_node_to_rebuild "${database}")
    if [[ -n "${missing}" ]]; then hosts+="${hosts:+,}${HOST}"; fi
    if has_no_node_left "${database}" "${hosts}" \
      || { is_deletion_confirmed "${database}" && is_deleted_since_backup "${database}"; }; then
      run_isolated require_deletable_database "${database}" "${missing}"
      if ! has_job_failed "${database}"; then DELETIONS+=("${database}"); fi
      if is_database_being_deleted "${database}"; then UNFINISHED_DELETIONS+=" ${database}"; fi
    elif [[ -n "${hosts}${rebuilt}" ]]; then
      require_support_for_host_removal "${database}"
      run_isolated require_rebuildable_instances "${database}" "${hosts}" "${missing}"
      if ! has_job_failed "${database}"; then REMOVALS+=("${database}"); fi
    fi
  done
}

# Exits unless a database has no instance with data left, and an option names it.
require_deletable_database() {
  local database="$1" missing="$2"
  require_all_instances_lost "${database}" "${missing}"
  require_lost_instances_not_recreated "${database}"
  require_consent_to_delete "${database}"
}

# Exits unless a database can drop its instances on the given hosts, and has a running instance to copy them from.
# The argument `missing` lists the database's instances whose data is missing on this host.
require_rebuildable_instances() {
  local database="$1" hosts="$2" missing="$3"
  require_all_instances_lost "${database}" "${missing}"
  plan_host_removal "${database}" "${hosts}" 'run recover.sh --replace'
  # shellcheck disable=SC2016  # a jq variable
  if [[ -n "${hosts}" ]] && is_true --arg hosts "${hosts}" 'all(.instances[]?; IN(.host_id; $hosts / "," | .[]) or .state == "stopped")' \
    "${SHARED_SCRATCH}/databases/${database}/database.json"; then
    die 78 "database ${database} has no running instance to copy from" 'start one of its instances, then run this script again'
  fi
  if [[ -n "${missing}" ]]; then require_data_lost_for_good "${database}"; fi
  if [[ -n "${hosts}" ]]; then wait_for_primaries "${database}"; fi
  require_comparable_survivors "${database}"
  save_placement_of_removed_hosts "${database}"
}

# Plans the update of each database, and sets ADDITIONS to the databases that need an update. The reasons are:
# - A host in the argument `candidates` was removed from the database, and can be added back.
# - The database's Patroni configuration lacks an etcd member.
# - An earlier run has not finished adding hosts to the database.
# A database that fails its checks is added to FAILED_JOBS instead.
plan_host_additions() {
  local candidates="$1"
  local observation database actions
  observation=$(gather_host_facts "${candidates}")
  for database in "${DATABASES[@]}"; do
    if is_one_of "${database}" "${DATABASES_TO_RESTORE[@]}" "${DELETIONS[@]}"; then continue; fi
    if has_job_failed "${database}"; then continue; fi
    run_isolated plan_adding_hosts_back "${database}" "${observation}"
    if has_job_failed "${database}"; then continue; fi
    actions=$(read_addition_plan "${database}" '.actions[].action')
    if [[ -n "${actions}" ]]; then ADDITIONS+=("${database}"); fi
  done
}

# Prints, as JSON, the facts about the hosts and the operator's options that are needed to plan the update of any
# database.
gather_host_facts() {
  local candidates="$1"
  local now up voters moves retired accepts_any_name
  now=$(date -u +%Y%m%d-%H%M%S)
  up=$(list_hosts_up)
  voters=$(get_voters)
  moves=$(list_address_changes)
  retired=$(read_etcd get --prefix --keys-only plan-recovery/retired/)
  accepts_any_name=$(get_version_feature_flag accepts-any-database-name)
  jq_observe_hosts -nc --arg api "${RECOVERY_API}" --arg host "${HOST}" --arg now "${now}" --arg up "${up}" \
    --argjson accepts_any_name "${accepts_any_name}" \
    --arg candidates "${candidates}" --arg voters "${voters}" --arg moves "${moves}" --arg retired "${retired}" \
    --arg chosen_source "${OPTIONS['--source-node']:-}" --arg writes_paused "${OPTIONS['--writes-paused']:-}"
}

# Plans and checks how one database gets its hosts back. The argument `observation` is the output of gather_host_facts.
plan_adding_hosts_back() {
  local database="$1" observation="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local lost update removal='null' known awaited is_outdated=false
  lost=$(list_lost_hosts_of_database "${database}" '')
  if [[ -n "${lost}" && -n "${TARGET}" ]]; then
    die 78 "database ${database} has not dropped its lost instances on ${lost} yet" 'leave out --target'
  fi
  update=$(get_last_database_update "${database}") || die_database_unreadable "${database}"
  if [[ -e "${directory}/removal-plan.json" ]]; then removal=$(read_removal_plan "${database}" .); fi
  if is_listed "${database}" "${OPTIONS[--database]:-}"; then is_outdated=$(probe_patroni_lacks_voter "${database}"); fi
  known=$(jq -sc --argjson is_patroni_outdated "${is_outdated}" \
    '.[0] + {removal: .[1], update: (.[2] // .[3].update), $is_patroni_outdated, last_transition: 0}' - \
    "${directory}/record.json" <<<"${observation} ${removal} ${update:-null}")
  write_addition_facts "${database}" "${known}"
  plan_addition_actions "${database}"
  awaited=$(read_addition_plan "${database}" '.awaited_hosts | join(", ")')
  if [[ -n "${awaited}" ]]; then
    info "Database ${database} gets its nodes back once ${awaited} has joined too. Its name is not valid in a replication slot name, so this Control Plane must add all nodes at once"
  elif is_true .cannot_add_again "${directory}/addition-plan.json"; then
    die 78 "--rebuild would drop a node of database ${database}, but this run could not add that node again" \
      'make sure that its hosts are up, and add --all'
  fi
  require_valid_host_addition "${database}" "${lost}"
  require_no_stale_instance_data "${database}"
}

# Prints true if any instance's patroni.yaml lacks a voting member of etcd. Reads the files themselves, because somebody
# else's update may have rewritten them without these scripts' knowledge.
probe_patroni_lacks_voter() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local instances voters
  instances=$(jq -r '.instances[]? | select(.state == "available").id' "${directory}/database.json")
  voters=$(list_voting_members)
  ask_instances 30 "${database}" postgres "${instances}" readiness "${SQL_INSTANCE_READINESS}" \
    | jq_lacks_etcd_server --arg voters "${voters}"
}

# Writes observation.json, the input for planning how hosts are added back to a database. It combines load_database's
# files with the JSON in the argument `known`, and has these fields:
#   request, state, record   the database's current spec, its state in the API, and what its removed hosts had
#   update                   the last update that an earlier run has sent: see get_last_database_update
#   removal                  the plan for instances that must be removed first: see jq_plan_removal
#   last_transition          the last row of the table in jq_plan_addition that this run has applied
#   the hosts and options    see jq_observe_hosts
write_addition_facts() {
  local database="$1" known="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local unchecked
  unchecked=$(get_nodes_in_option --open-node "${database}")
  jq_observe_addition -nc --arg cancelling "${OPTIONS['--cancel-task']:-}" --arg unchecked "${unchecked}" \
    - "${directory}"/{request,database,record}.json <<<"${known}" >"${directory}/observation.json"
}

# Writes addition-plan.json: the remaining steps for adding hosts back to a database.
plan_addition_actions() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_plan_addition -c "${directory}/observation.json" >"${directory}/addition-plan.json"
}

# Prints the result of a jq filter on the plan for adding hosts back to a database.
read_addition_plan() {
  local database="$1" filter="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq -rc "${filter}" "${directory}/addition-plan.json"
}

describe_host_addition_plan() {
  local database="$1"
  read_addition_plan "${database}" . | jq_format_actions -r
}

# Lists the effects of adding the hosts back, for the operator to confirm.
announce_host_additions() {
  local database effects updates unchecked withdrawn=''
  for database in "${ADDITIONS[@]}"; do
    effects=$(read_addition_plan "${database}" . | jq_list_addition_effects -r --arg id "${database}")
    announce_planned_effects "${effects}"
    updates=$(read_addition_plan "${database}" '.actions[].kind // empty')
    if [[ -n "${updates}" ]]; then announce_update_side_effects "${database}"; fi
    announce_task_cancellation "${database}"
    unchecked=$(read_addition_plan "${database}" '[.actions[] | select(.is_unchecked).nodes] | last // [] | join(", ")')
    if [[ -n "${unchecked}" ]]; then add_irreversible_effect "opening ${database}:${unchecked//, /, ${database}:} unchecked"; fi
    withdrawn+=$(read_addition_plan "${database}" '.actions[].action | select(. == "withdraw")')
  done
  if [[ -n "${withdrawn}" ]]; then add_irreversible_effect 'deleting what a failed attempt has added'; fi
}

# Writes the body of a planned database update to KIND.json, or an empty file if no such update is planned. KIND is:
#   addition     adds hosts back
#   withdrawal   undoes a failed attempt to add them
#   opening      opens the new nodes to clients
write_update_request() {
  local database="$1" kind="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  read_addition_plan "${database}" ".actions[] | select(.kind == \"${kind}\").request" >"${directory}/${kind}.json"
}

# Exits unless the update that adds hosts back to a database is valid, and its new nodes can be copied.
# The database still lists its instances on `lost_hosts`, but drops them before this update.
require_valid_host_addition() {
  local database="$1" lost_hosts="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  write_update_request "${database}" addition
  if [[ ! -s "${directory}/addition.json" ]]; then return 0; fi
  require_valid_update "${database}" "${directory}/addition.json" "${lost_hosts}" 'run recover.sh --replace'
  require_no_stopped_node "${database}" "${directory}/addition.json"
  if ! has_nodes_to_copy "${database}"; then return 0; fi
  # The services are added only when the new node is opened, which must not fail after hours of copying.
  write_update_request "${database}" opening
  require_service_packages "${database}" "${directory}/opening.json"
  require_source_node "${database}" "${directory}/addition.json"
  require_copyable_database "${database}" "${directory}/addition.json" 'The other databases do not wait for this one'
}

has_nodes_to_copy() {
  local database="$1"
  local nodes
  nodes=$(read_addition_plan "${database}" '.actions[].copies[]?.name') || abort
  [[ -n "${nodes}" ]]
}

# Exits unless the API request names an existing node from which to copy the new nodes.
require_source_node() {
  local database="$1" request_file="$2"
  local source_node candidates
  source_node=$(jq -r 'first(.spec.nodes[].source_node | strings)' "${request_file}")
  candidates=$(jq -r '[.spec.nodes[] | select(has("source_node") | not).name] | join(",")' "${request_file}")
  if ! is_listed "${source_node}" "${candidates}"; then
    die 78 "could not choose the node of database ${database} to copy from" \
      "repair any differences, then add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
}

# Exits unless new nodes can be closed to clients, or writes are paused.
# Otherwise clients could write to a new node before the other nodes subscribe to it. Those rows would never replicate.
# The argument `restored` lists the databases that get new nodes after being restored from a backup.
require_no_writes_to_new_nodes() {
  local restored="$1"
  local database copied=''
  for database in "${ADDITIONS[@]}"; do
    if ! has_nodes_to_copy "${database}"; then continue; fi
    copied+="${copied:+, }${database}"
    warn_if_wal_may_fill_disk "${database}"
    warn_of_reachable_closed_nodes "${database}"
  done
  for database in ${restored}; do copied+="${copied:+, }${database}"; done
  if [[ -z "${copied}" ]]; then return 0; fi
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]] && can_close_nodes_to_clients; then
    narrate "The new nodes of ${copied} stay closed to clients until they are verified"
    return 0
  fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "cannot close the new nodes of ${copied} to clients: the API shows no pg_hba_conf, which needs Control Plane 0.9" \
      'pause the applications, then add --writes-paused'
  fi
}

# Succeeds if the API supports pg_hba_conf, which is needed to close a node. An older Control Plane would silently
# ignore that field. The API's schema is checked instead of its version, because a build from source reports no version.
can_close_nodes_to_clients() {
  local answer http_error=22
  answer=$(api_query /v1/openapi.json 'any(.. | objects; has("pg_hba_conf"))') || has_exit_status "${http_error}" || abort
  [[ "${answer}" == 'true' ]]
}

# Warns about closed nodes that clients can still connect to. A closed node normally moves to a random port, but some
# cannot (see closing.jq). Only a pg_hba.conf rule then keeps clients out, which has two drawbacks. Clients on the
# node's own host still get in. And a rejected libpq client fails, instead of trying its next host.
warn_of_reachable_closed_nodes() {
  local database="$1"
  local nodes
  nodes=$(read_addition_plan "${database}" '[.actions[].kept_ports[]?] | join(", ")')
  if [[ -z "${nodes}" ]]; then return 0; fi
  warn "${database}:${nodes//, /, ${database}:} keeps its port while it is closed. Stop any application or connection \
pooler on its own host, and take the node out of the host lists of libpq clients"
}

# Warns if a surviving node may run out of disk space, which would stop its Postgres. A replication slot retains all WAL
# from the start of a copy until the new node has caught up. The amount is only an estimate, so this is not an error.
warn_if_wal_may_fill_disk() {
  local database="$1"
  local usage findings finding
  usage=$(get_disk_usage "${database}")
  if [[ "${usage}" == '[]' ]]; then
    warn "could not check the free disk space of the surviving nodes of ${database}"
    return 0
  fi
  findings=$(jq_find_full_disks -r <<<"${usage}")
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r finding; do warn "${finding}"; done <<<"${findings}"
}
