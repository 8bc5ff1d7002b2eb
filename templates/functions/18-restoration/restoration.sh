# Exits unless each database to be restored has backups of its chosen node.
# Also prepares those restores. Sets DATABASES_TO_RESTORE to the databases that can be restored now. Writes for each:
#   order.json      the database's old spec, as save_database_restore_request stored it in etcd
#   attempts.json   the specs to try, in order and one per line. They differ in their backup repositories
#   creation.json   the API request that restores the first of those specs
plan_database_restores() {
  local requested database directory
  requested=$(list_databases_to_restore) || die 75 'could not list the databases to restore' 'run this script again'
  for database in ${requested}; do
    if ! is_listed "${database}" "${OPTIONS[--database]:-${database}}"; then continue; fi
    if is_one_of "${database}" "${DELETIONS[@]}"; then continue; fi
    run_isolated plan_database_restore "${database}"
    if has_job_failed "${database}"; then continue; fi
    directory="${SHARED_SCRATCH}/databases/${database}"
    if [[ -s "${directory}/creation.json" ]]; then DATABASES_TO_RESTORE+=("${database}"); fi
  done
}

# Chooses the node, host and backup repository for restoring one database, and builds the API request.
plan_database_restore() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local candidates node is_exposed host
  mkdir -p -- "${directory}"
  etcdctl_timed get --print-value-only "plan-recovery/restore/${database}" >"${directory}/order.json" \
    || die_database_unreadable "${database}"
  node="${OPTIONS['--source-node']:-$(jq -r .source_node "${directory}/order.json")}"
  candidates=$(jq -r '.request.spec | .backup_config as $inherited
    | [.nodes[] | select((.backup_config // $inherited).repositories[0]).name] | join(",")' "${directory}/order.json")
  if ! is_listed "${node}" "${candidates}"; then
    die 78 "database ${database} has no backups of a node ${node}" \
      "add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
  plan_restore_attempts "${database}" "${node}"
  head -n 1 -- "${directory}/attempts.json" \
    | build_creation_request "${database}" "${node}" >"${directory}/creation.json"
  if [[ ! -s "${directory}/creation.json" ]]; then
    warn "database ${database} is restored once a host of its node ${node} has joined. To restore another node, add \
--database ${database} --source-node NODE: ${candidates//,/ or }"
    return 0
  fi
  is_exposed=$(jq_has_ineffective_closing_rule "${directory}/creation.json")
  if [[ "${is_exposed}" == 'true' ]]; then
    die 78 "database ${database} has hba_file in its postgresql_conf, so it cannot be closed to clients while it is restored" \
      'stop its applications, then add --writes-paused'
  elif [[ ! -e "${directory}/database.json" ]]; then
    host=$(jq -r '.spec.nodes[0].host_ids[0]' "${directory}/creation.json")
    require_old_data_moved_aside "${database}" "${host}"
  fi
}

# Chooses the Postgres version for a database restore, and the order in which to try the backup repositories.
plan_restore_attempts() {
  local database="$1" node="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local unreachable problem
  jq_choose_versions -nc --arg node "${node}" "${directory}/order.json" - <<<"${HOST_RECORDS}" \
    >"${directory}/revised.json"
  problem=$(jq -r '.problem // empty' "${directory}/revised.json")
  if [[ -n "${problem}" ]]; then
    die 78 "database ${database} cannot be restored: ${problem}" \
      'install the same version on all of its hosts, restart their Control Planes, then run this script again'
  fi
  unreachable=$(list_unreachable_backup_repositories "${database}" "${directory}/revised.json")
  jq_list_restore_attempts -c --arg node "${node}" --arg unreachable "${unreachable}" "${directory}/revised.json" \
    >"${directory}/attempts.json"
}

# Reads a database's old spec from standard input, and prints a request that restores one of its nodes. Prints nothing
# if none of that node's hosts is up.
build_creation_request() {
  local database="$1" node="$2"
  local healthy now is_closing=true
  healthy=$(jq -c 'map(select(.status.state == "healthy").id)' <<<"${HOST_RECORDS}")
  now=$(date -u +%Y%m%d-%H%M%S)
  if [[ -n "${OPTIONS['--writes-paused']:-}" ]]; then is_closing=false; fi
  jq_build_creation_request -c --arg id "${database}" --arg node "${node}" --argjson healthy "${healthy}" \
    --arg now "${now}" --argjson is_closing "${is_closing}"
}

# Prints the API request that restores a database, with a post_init script added. The script works around a failure of
# the Control Plane, which cannot recreate replication sets that contain partitions or row filters.
add_post_init_script() {
  local request_file="$1"
  local name statements settings
  name=$(jq -r .spec.database_name "${request_file}")
  # Change: psql {DELETE FROM,ALTER TABLE,UPDATE} replication_set_table ... (run by the Control Plane, before it creates Spock again)
  statements="${SQL_PREPARE_REPLICATION_SETS}"
  settings=$(sql_set_statements database="${name}" statements="${statements}")
  # Change: psql COPY ... TO PROGRAM ... (a post_init script in the spec, which starts psql for those statements)
  jq -c --arg settings "${settings}" --arg script "${SQL_RUN_IN_DATABASE}" '.spec.scripts.post_init = [$settings, $script]' \
    "${request_file}"
}

# Tells the operator if a database that had no Spock gets it in the restore. The Control Plane installs Spock in every
# database that it creates on a host whose default version has Spock, and never removes it.
announce_added_spock() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  if ! is_true -n '(input.request.spec.spock_version | not) and input.spec.spock_version' \
    "${directory}"/{order,creation}.json; then
    return 0
  fi
  announce_planned_effect "${database}" gains-spock 'had no Spock, and GETS IT, because its host has Spock installed'
  add_irreversible_effect "installing Spock in database ${database}"
}

describe_database_restore() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_describe_database_restore -r "${directory}/creation.json"
}

# Restores one node of a database from pgBackRest, opens it to clients, and then copies it to create the other nodes.
restore_from_repository() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local task observation
  if is_database_created_by_others "${database}"; then
    info "Database ${database} has been created by somebody else, and is left as it is"
    record_closed_nodes "${database}" ''
    delete_restore_request "${database}"
    return
  fi
  task=$(find_restore_task_to_resume "${database}")
  if [[ -n "${task}" ]]; then wait_for_restore "${database}" "${task}"; fi
  if [[ -z "${task}" || -n "${RESTORE_FAILURE}" ]]; then try_restore_from_each_repository "${database}" "${task}"; fi
  load_database "${database}"
  put_back_own_scripts "${database}"
  report_restore_point "${database}"
  report_dropped_repositories "${database}"
  observation=$(gather_host_facts "${REGISTERED_HOSTS}")
  open_restored_node "${database}" "${observation}"
  record_hosts_to_readd "${database}" "${observation}"
  delete_restore_request "${database}"
  plan_adding_hosts_back "${database}" "${observation}"
  show_plan_for_remaining_nodes "${database}"
  add_hosts_back_to_database "${database}"
}

# Makes the next update replace the restore's post_init script with the scripts that the database's spec had before. They
# do not run again, because the Control Plane runs scripts only while it creates a database.
put_back_own_scripts() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local request
  request=$(jq -nc 'input | del(.spec.scripts) | .spec += (input.request.spec | {scripts} | map_values(values))' \
    "${directory}"/{request,order}.json)
  echo "${request}" >"${directory}/request.json"
}

# Prints the plan for adding the remaining nodes. The dry run could not show this plan, because it depends on the
# restored database.
show_plan_for_remaining_nodes() {
  local database="$1"
  local actions plan line
  actions=$(read_addition_plan "${database}" '.actions[].action')
  if [[ -z "${actions}" ]]; then return 0; fi
  plan=$(describe_host_addition_plan "${database}")
  while IFS= read -r line; do info "${line}"; done <<<"${plan}"
}

# Restores the node's replication sets and sequences, then opens the node to clients. The node is opened before the
# other nodes are added, so that applications need not wait for those copies.
open_restored_node() {
  local database="$1" observation="$2"
  local node known
  node=$(jq -r '.spec.nodes[0].name' "${SCRATCH}/request.json")
  # Skip restoring the replication sets and sequences if an earlier run has begun to open the node. Clients may be using
  # the sequences by now, and restoring would reset them.
  if ! is_true '.update.kind == "opening"' "${SCRATCH}/record.json"; then
    complete_nodes "${database}" "${node}"
  fi
  known=$(jq -c '.is_restoring = true' <<<"${observation}")
  plan_adding_hosts_back "${database}" "${known}"
  add_hosts_back_to_database "${database}"
  record_closed_nodes "${database}" '' # an older Control Plane ignores pg_hba_conf, so it never closed the node
}

# Tries to restore a database from each backup repository in turn, until one works. `resumed_task` is the ID of an
# earlier run's failed restore task, if any. If it is set, the repositories that have already been tried are skipped.
try_restore_from_each_repository() {
  local database="$1" resumed_task="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local node revised task description
  local listing
  local -a attempts=()
  node=$(jq -r '.spec.nodes[0].name' "${directory}/creation.json")
  listing=$(jq -sc --arg resumed "${resumed_task}" '.[0].revised as $last | .[1:]
    | .[(select($resumed != "") | index([$last]) // -1 | . + 1) // 0:][]' "${directory}"/{order,attempts}.json)
  if [[ -n "${listing}" ]]; then mapfile -t attempts <<<"${listing}"; fi
  for revised in "${attempts[@]}"; do
    build_creation_request "${database}" "${node}" <<<"${revised}" >"${directory}/creation.json"
    if [[ -n "${RESTORE_FAILURE:-}" ]]; then
      description=$(describe_database_restore "${database}")
      warn "the restore of ${database} failed: ${RESTORE_FAILURE}"
      info "${description}"
    fi
    task=$(start_database_restore "${database}" "${revised}")
    wait_for_restore "${database}" "${task}"
    if [[ -z "${RESTORE_FAILURE}" ]]; then return 0; fi
  done
  die 1 "the restore of ${database} failed: ${RESTORE_FAILURE}" "check that its host can read the repository, then run \
this script again. To restore the backups of another node, add --database ${database} --source-node NODE"
}

# Waits for a database restore, and sets RESTORE_FAILURE to the task's error, if any. Exits if trying another backup
# repository would not help: the task was cancelled, or it failed after the data had been restored.
wait_for_restore() {
  local database="$1" task="$2"
  local resources
  wait_for_task "the restore of ${database}" "/v1/databases/${database}/tasks/${task}"
  clear_instance_credential_cache "${database}"
  flush_instance_files_after_task "${database}"
  RESTORE_FAILURE=$(jq -r 'select(.status != "completed") | .error // .status' "${SCRATCH}/task.json")
  if [[ -z "${RESTORE_FAILURE}" ]]; then return 0; fi
  if is_true '.status == "canceled"' "${SCRATCH}/task.json"; then
    die 1 "the restore of ${database} failed: it was cancelled" 'run this script again to retry'
  fi
  resources=$(get_database_resources "${database}") || die_database_unreadable "${database}"
  if is_true 'any(.["database.postgres_database"][]?; .)' <<<"${resources}"; then
    die 1 "the data of ${database} was restored, but the Control Plane then failed to set it up: ${RESTORE_FAILURE}" \
      "the backups are readable. See GET /v1/databases/${database}/tasks/${task}/log, fix the cause, then run this \
script again, which restores the data again"
  fi
}

# Warns about the backup repositories that had to be left out of the restored database's spec.
report_dropped_repositories() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local dropped
  dropped=$(jq -r 'def repositories: [.spec | ., .nodes[] | .backup_config.repositories[]?];
    (.request | repositories) - (.revised // .request | repositories) | map(.id // .type) | unique | join(", ")' \
    "${directory}/order.json")
  if [[ -n "${dropped}" ]]; then
    warn "database ${database} no longer backs up to repository ${dropped}. Once that repository is reachable, add it again with a new id"
  fi
}

# Succeeds if the database to be restored exists again, and these scripts did not create it.
is_database_created_by_others() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  # shellcheck disable=SC2016  # a jq variable
  [[ -e "${directory}/database.json" ]] && is_true -n 'input.attempt as $attempt
    | $attempt == null or input.spec.nodes[0].backup_config.repositories[0].id != $attempt' \
    "${directory}"/{order,database}.json
}

# Deletes the etcd key which says that the database still has to be restored from its backups.
delete_restore_request() {
  local database="$1"
  # Change: etcdctl del plan-recovery/restore/${database}
  run etcdctl_timed del "plan-recovery/restore/${database}"
}

# Prints the databases that this run will restore from a backup and then extend with more nodes. Those are the databases
# whose old spec has a further node on a host that has already joined the cluster.
list_restores_that_add_nodes() {
  local database directory
  for database in "${DATABASES_TO_RESTORE[@]}"; do
    directory="${SHARED_SCRATCH}/databases/${database}"
    jq -nr --arg registered "${REGISTERED_HOSTS}" 'input as $creation | $creation.spec.nodes[0].name as $restored
      | select(any(input.request.spec.nodes[] | select(.name != $restored).host_ids[]; IN($registered / "\n" | .[])))
      | $creation.id' "${directory}"/{creation,order}.json
  done
}

# Prints the ID of the API task with which an earlier run started restoring the database, so that the restore is not
# started twice. Prints nothing if that task has failed or was cancelled.
find_restore_task_to_resume() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  if [[ ! -e "${directory}/database.json" ]]; then return 0; fi
  get_database_tasks "${database}" \
    | jq -r 'map(select(.type == "create")) | last | select(.status | IN("pending", "running", "completed")).task_id' \
    || die_database_unreadable "${database}"
}

# Starts restoring a database from a backup repository, and prints the task's ID. If an earlier attempt has left the
# database in the state `failed`, deletes it first. Exits if the database exists in any other state, as somebody may
# have repaired it.
start_database_restore() {
  local database="$1" revised="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local state order closed
  state=$(probe_database_state "${database}")
  case "${state}" in
    absent) ;;
    failed)
      record_cancelled_task_resources "${database}"
      delete_database_through_api "${database}"
      ;;
    *)
      die 75 "the restore of ${database} failed, but the database is ${state} now" \
        "to restore it again, delete it through the API and run this script again"
      ;;
  esac
  order=$(jq -sc '.[0] + {attempt: .[1].spec.nodes[0].backup_config.repositories[0].id, revised: .[2]}' \
    "${directory}"/{order,creation}.json - <<<"${revised}")
  echo "${order}" >"${directory}/order.json"
  # Change: etcdctl put plan-recovery/restore/${database}
  run etcdctl_timed put "plan-recovery/restore/${database}" <<<"${order}"
  closed=$(jq_list_closed_nodes -nr - "${directory}/creation.json" <<<'{}')
  record_closed_nodes "${database}" "${closed}"
  add_post_init_script "${directory}/creation.json" >"${SCRATCH}/restore-request.json"
  # Change: POST ${RECOVERY_API}/v1/databases (with restore_config)
  start_api_task POST /v1/databases "${SCRATCH}/restore-request.json"
}

# Tells the operator the time of the last restored commit, because later commits are lost.
report_restore_point() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local fields instance name created_at sql time
  fields=$(jq -r '"\(.instances[0].id) \(.created_at) \(.spec.database_name)"' "${directory}/database.json")
  read -r instance created_at name <<<"${fields}"
  sql=$(sql_last_restored_commit created_at="${created_at}")
  time=$(retry_once query_instance "${database}" "${instance}" "${name}" "${sql}" 2>/dev/null) || time=''
  if [[ -n "${time}" ]]; then
    report_data_loss 'Data loss' "database ${database} is restored to ${time}, its last commit in the repository. Later commits are lost"
  else
    warn "database ${database} is restored, but the time of its last commit could not be read. Check its newest rows"
  fi
}

# Records in etcd which hosts a restored database still lacks. They are recorded as removed, so that the scripts add
# them back like any replaced host. The list includes the restored node's host if that host also ran other nodes or
# services of the database.
record_hosts_to_readd() {
  local database="$1" observation="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_list_missing_hosts -nc "${directory}"/{order,request}.json >"${SCRATCH}/missing.json"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_state "${database}" --slurpfile missing "${SCRATCH}/missing.json" --argjson hosts "${observation}" \
    '. + $missing[0] | .voters = $hosts.voters | .moved = $hosts.moves'
}
