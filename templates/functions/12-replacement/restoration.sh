# Creates a database that has lost every node again, from its pgBackRest repository. Only one node is restored, and
# the others are then added from it: nodes that are restored separately do not hold the same rows.

# Stores what the restoration needs in etcd, under plan-recovery/restore/DATABASE, until the database is back:
#   request        the complete old spec
#   source_node    the node to restore: the one with the latest backup that the Control Plane knows of
#   attempt        the id of the new repository in the last request, by which a rerun recognizes its database
request_restoration() {
  local database="$1"
  local directory order
  directory=$(get_database_directory "${database}")
  order=$(get_database_tasks "${database}" | jq -c --slurpfile request "${directory}/request.json" '
    [$request[0].spec | .backup_config as $inherited
      | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
    | map(select(.type == "node_backup" and .status == "completed").node_name | select(IN($candidates[])))
    | {request: $request[0], source_node: (last // $candidates[0])}') || die_unreadable "${database}"
  # Change: etcdctl put plan-recovery/restore/${database}
  run etcdctl_timed put "plan-recovery/restore/${database}" <<<"${order}"
}

list_requested_restorations() {
  etcdctl_timed get --prefix --keys-only plan-recovery/restore/ | sed -n 's|^plan-recovery/restore/||p'
}

# Sets RESTORATIONS to the databases that can be restored now, and writes order.json and creation.json for each.
plan_restorations() {
  local requested database directory
  requested=$(list_requested_restorations) || die 75 'could not list the databases to restore' 'run this script again'
  for database in ${requested}; do
    if ! is_listed "${database}" "${OPTIONS[--database]:-${database}}"; then continue; fi
    plan_restoration "${database}"
    directory=$(get_database_directory "${database}")
    if [[ -s "${directory}/creation.json" ]]; then RESTORATIONS+=("${database}"); fi
  done
}

plan_restoration() {
  local database="$1"
  local directory candidates node
  directory=$(get_database_directory "${database}")
  mkdir -p -- "${directory}"
  etcdctl_timed get --print-value-only "plan-recovery/restore/${database}" >"${directory}/order.json" \
    || die_unreadable "${database}"
  node="${OPTIONS['--source-node']:-$(jq -r .source_node "${directory}/order.json")}"
  candidates=$(jq -r '.request.spec | .backup_config as $inherited
    | [.nodes[] | select((.backup_config // $inherited).repositories[0]).name] | join(",")' "${directory}/order.json")
  if ! is_listed "${node}" "${candidates}"; then
    die 78 "database ${database} has no backups of a node ${node}" \
      "add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
  build_creation_request "${database}" "${node}" <"${directory}/order.json" \
    | assign_new_repositories >"${directory}/creation.json"
  if [[ ! -s "${directory}/creation.json" ]]; then
    warn "database ${database} is restored once a host of its node ${node} has joined. To restore another node, add \
--database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
}

# Prints a request that restores one node of the order on standard input on one of its hosts, or nothing if none is up.
# The services follow with the other hosts. The scripts for a new database have already run on this data.
build_creation_request() {
  local database="$1" node="$2"
  local healthy
  healthy=$(jq -c 'map(select(.status.state == "healthy").id)' <<<"${HOST_ENTRIES}")
  jq -c --arg id "${database}" --arg node "${node}" --argjson healthy "${healthy}" '
    .request | .id = $id | .spec as $spec | del(.spec | .services, .scripts, .restore_config)
    | .spec.nodes |= map(select(.name == $node)
      | .host_ids |= map(select(IN($healthy[])))[:1]
      | .restore_config = {source_database_id: $id, source_node_name: $node, source_database_name: $spec.database_name,
        repository: ((.backup_config // $spec.backup_config).repositories[0] | del(.retention_full, .retention_full_type))})
    | select(.spec.nodes[0].host_ids != [])'
}

# Shows the request by naming what it may show, so that no new field can reveal a secret.
describe_restoration() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -r '.spec as $spec | .spec.nodes[0] as $node | $node.restore_config.repository as $repository
    | ($repository | [.s3_bucket, .gcs_bucket, .azure_container, .base_path | values] | join("/")) as $location
    | "Restore database \(.id) (\($spec.database_name), Postgres \($spec.postgres_version), "
      + "users \([$spec.database_users[]?.username] | join(", "))): node \($node.name) on \($node.host_ids[0]), "
      + "to the end of the WAL in \($repository.type) repository \($repository.id // "without an id") at \($location). "
      + "New backups go to repository \($node.backup_config.repositories[0].id)"' "${directory}/creation.json"
}

restore_from_repository() {
  local database="$1"
  local directory failure task voters
  directory=$(get_database_directory "${database}")
  if is_created_by_others "${database}"; then
    info "Database ${database} has been created by somebody else, and is left as it is"
    close_restoration "${database}"
    return
  fi
  task=$(find_restoration_to_resume "${database}")
  if [[ -z "${task}" ]]; then task=$(create_from_repository "${database}"); fi
  wait_for_task "the restore of ${database}" "/v1/databases/${database}/tasks/${task}"
  failure=$(jq -r 'select(.status != "completed") | .error // .status' "${SCRATCH}/task.json")
  if [[ -n "${failure}" ]]; then
    die 1 "the restore of ${database} failed: ${failure}" "check that its host can read the repository, then run this \
script again. To restore the backups of another node, add --database ${database} --source-node NODE"
  fi
  load_database "${database}"
  report_restore_point "${database}"
  voters=$(get_voters)
  record_missing_hosts "${database}" "${voters}"
  close_restoration "${database}"
  plan_addition "${database}" "${REGISTERED_HOSTS}" "${voters}"
  rebuild_database "${database}"
}

is_created_by_others() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  [[ -e "${directory}/database.json" ]] && jq -ne 'input.attempt as $attempt
    | $attempt == null or input.spec.nodes[0].backup_config.repositories[0].id != $attempt' \
    "${directory}"/{order,database}.json >/dev/null
}

close_restoration() {
  local database="$1"
  # Change: etcdctl del plan-recovery/restore/${database}
  run etcdctl_timed del "plan-recovery/restore/${database}"
}

# Succeeds if other nodes will be copied from the restored one right away.
has_nodes_to_follow() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -ne --arg registered "${REGISTERED_HOSTS}" 'input.spec.nodes[0].name as $restored
    | any(input.request.spec.nodes[] | select(.name != $restored).host_ids[]; IN($registered / "\n" | .[]))' \
    "${directory}"/{creation,order}.json >/dev/null
}

# Prints the task that is creating the database, or has done so.
find_restoration_to_resume() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  if [[ ! -e "${directory}/database.json" ]]; then return 0; fi
  get_database_tasks "${database}" \
    | jq -r 'map(select(.type == "create")) | last | select(.status | IN("pending", "running", "completed")).task_id' \
    || die_unreadable "${database}"
}

# Prints the task. What a failed attempt has left is deleted first, unless somebody has repaired it.
create_from_repository() {
  local database="$1"
  local directory state order
  directory=$(get_database_directory "${database}")
  state=$(probe_database_state "${database}")
  case "${state}" in
    absent) ;;
    failed) delete_database_entry "${database}" ;;
    *)
      die 75 "the restore of ${database} failed, but the database is ${state} now" \
        "to restore it again, delete it through the API and run this script again"
      ;;
  esac
  order=$(jq -sc '.[0] + {attempt: .[1].spec.nodes[0].backup_config.repositories[0].id}' "${directory}"/{order,creation}.json)
  # Change: etcdctl put plan-recovery/restore/${database}
  run etcdctl_timed put "plan-recovery/restore/${database}" <<<"${order}"
  # Change: POST ${RECOVERY_API}/v1/databases (with restore_config)
  run_api_task POST /v1/databases "${directory}/creation.json"
}

# Postgres keeps the time of each commit. Those from before the database was created again came from the backup.
report_restore_point() {
  local database="$1"
  local directory instance name created_at time
  directory=$(get_database_directory "${database}")
  read -r instance created_at name < <(jq -r '"\(.instances[0].id) \(.created_at) \(.spec.database_name)"' \
    "${directory}/database.json")
  time=$(retry_once query_instance "${database}" "${instance}" "${name}" "SELECT max(at)
    FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 100000, 3), next) AS id, pg_xact_commit_timestamp(id::text::xid8::xid) AS at
    WHERE at < '${created_at}'" 2>/dev/null) || time=''
  if [[ -n "${time}" ]]; then
    info "Data loss: database ${database} is restored to ${time}, its last commit in the repository. Later ones are lost"
  else
    warn "database ${database} is restored, but the time of its last commit could not be read. Check its newest rows"
  fi
}

# From here on, the other hosts are added like any that were removed. So is this one, if it had other nodes or services.
record_missing_hosts() {
  local database="$1" voters="$2"
  local directory
  directory=$(get_database_directory "${database}")
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --slurpfile order "${directory}/order.json" --arg voters "${voters}" \
    --slurpfile request "${directory}/request.json" --arg moved "${MOVES}" '
    def placement: [.spec | .nodes, .services | .[]? | [.host_ids[] as $host | [$host, .name // .service_id]][]];
    $order[0].request as $old | $request[0].spec.nodes[0].name as $source_node
    | .voters = $voters / "\n" | .moved = $moved / "\n" | .first_backups = [$source_node]
    | .hosts[(($old | placement) - ($request[0] | placement))[][0]] = ($old.spec | {nodes, services, $source_node})'
}
