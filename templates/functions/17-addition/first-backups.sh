# Takes a full backup of each node that has a new backup repository. Archived WAL cannot be restored without a base
# backup, so such a node is unprotected until then.
take_first_backups() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local nodes node
  local -A task_of=()
  get_database "${database}" >"${directory}/status.json" || die_database_unreadable "${database}"
  wait_for "${DEADLINE_API}" "the nodes of ${database}" 'check patronictl list on each node that has no primary' \
    ready probe_node_primaries "${database}" "${directory}/status.json"
  nodes=$(jq -rn 'input.first_backups as $nodes | input.spec.nodes[].name | select(IN($nodes[]))' \
    "${directory}"/{record,status}.json)
  for node in ${nodes}; do
    info "Taking the first backup of ${database}:${node}"
    task_of["${node}"]=$(start_first_backup "${database}" "${node}" "${#task_of[@]}")
  done
  for node in ${nodes}; do
    wait_for_task "the backup of ${database} ${node}" "/v1/databases/${database}/tasks/${task_of["${node}"]}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_state "${database}" --arg node "${node}" 'del(.backup_tasks[$node])'
    require_completed_task "the backup of ${database} ${node}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_state "${database}" --arg node "${node}" '.first_backups -= [$node]'
  done
  edit_removal_state "${database}" 'del(.first_backups, .backup_tasks)'
}

# Starts a node's first backup, unless an earlier run has done so, and prints the task's ID. If other nodes' backups are
# already running, the request needs force=true, or the API would reject it.
start_first_backup() {
  local database="$1" node="$2" running="$3"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local task query=''
  task=$(jq -r --arg node "${node}" '.backup_tasks[$node] // empty' "${directory}/record.json")
  if [[ -z "${task}" ]]; then
    warn_if_replica_sorts_first "${database}" "${node}"
    echo '{"type": "full"}' >"${directory}/backup.json"
    if ((running > 0)); then query='?force=true'; fi
    # Change: POST ${RECOVERY_API}/v1/databases/${database}/nodes/<node>/backups...
    task=$(start_api_task POST "/v1/databases/${database}/nodes/${node}/backups${query}" "${directory}/backup.json")
    # shellcheck disable=SC2016  # jq variables
    edit_removal_state "${database}" --arg node "${node}" --arg task "${task}" '.backup_tasks[$node] = $task'
  fi
  echo "${task}"
}

# Warns if Control Plane 0.10 will refuse to back up a node. It refuses while the node's instance with the lowest id is
# a replica. That happens after a failover, or if an older release of plan added the replicas before the first backup.
warn_if_replica_sorts_first() {
  local database="$1" node="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local replica is_fixed
  replica=$(jq -r --arg node "${node}" '.instances | map(select(.node_name == $node)) | min_by(.id)
    | select(.postgres.role == "replica").id' "${directory}/status.json")
  if [[ -z "${replica}" ]]; then return 0; fi
  is_fixed=$(get_version_feature_flag backs-up-any-primary)
  if [[ "${is_fixed}" == 'true' ]]; then return 0; fi
  warn "Control Plane 0.10 backs up ${node} only while ${replica} is its primary. If it refuses, send \
{\"candidate_instance_id\": \"${replica}\"} to POST /v1/databases/${database}/nodes/${node}/switchover"
}
