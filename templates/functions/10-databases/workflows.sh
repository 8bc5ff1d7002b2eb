# Cleans up after a Control Plane task that has crashed or was cancelled. Each task runs as a workflow, whose history is
# kept in etcd. Only the workflow's last steps save the task's result and the list of resources that it has created. If
# those steps never ran, these functions write the result and the list to etcd.

# Prints the etcd key of the task at an API path, such as /v1/databases/ID/tasks/TASK.
get_task_key() {
  local path="$1"
  local collection owner task
  IFS=/ read -r _ _ collection owner _ task <<<"${path}"
  echo "/tasks_v2/${collection%s}/${owner}/${task}"
}

# Prints the id of the workflow that runs a Control Plane task, as WORKFLOW_ID/EXECUTION_ID, or nothing.
get_task_workflow() {
  local path="$1"
  local key
  key=$(get_task_key "${path}") || return
  get_control_plane_etcd_value "${key}" | jq -r '.task | select(.workflow_id > "") | "\(.workflow_id)/\(.workflow_execution_id)"'
}

# Succeeds if the workflow behind a Control Plane task has ended. If etcd does not answer, the result is "not ended".
# That is harmless, because the caller keeps waiting and checks again.
has_workflow_ended() {
  local path="$1"
  local workflow entry
  workflow=$(get_task_workflow "${path}") && [[ -n "${workflow}" ]] || return
  entry=$(get_control_plane_etcd_value "/workflows/instances/${workflow}") || return
  is_true -s '.[0].finished_at' <<<"${entry}"
}

# Marks a task as cancelled directly in etcd. A workflow of Control Plane 0.10 can crash, which leaves its task in the
# running state forever. The API cannot cancel such a task, because the workflow itself has to carry out a cancellation.
# Fails if etcd could not be read or written.
cancel_abandoned_task() {
  local path="$1"
  local key entry database
  key=$(get_task_key "${path}") || return
  entry=$(get_control_plane_etcd_value "${key}" | jq_cancel_task -c) || return
  if [[ -z "${entry}" ]]; then return 0; fi
  database=$(jq -r '.task | select(.type | IN("create", "update")).database_id' <<<"${entry}") || return
  if [[ -n "${database}" ]]; then mark_database_failed "${database}" || return; fi
  # Change: etcdctl put <key root>/tasks_v2/<task> (bypasses the API, to mark it as cancelled)
  run etcdctl_timed put "${KEY_ROOT}${key}" <<<"${entry}"
}

# Marks a database as failed in etcd. The Control Plane rejects new operations on a database that it considers busy, but
# accepts them on a failed one.
mark_database_failed() {
  local database="$1"
  local entry
  entry=$(get_control_plane_etcd_value "/databases/${database}" | jq -nc 'input | .state = "failed"') || return
  # Change: etcdctl put <key root>/databases/${database} (bypasses the API, to mark it as failed)
  run etcdctl_timed put "${KEY_ROOT}/databases/${database}" <<<"${entry}"
}

# After a cancelled create or update task, corrects the Control Plane's list of the database's resources. A cancelled
# task does not record the instances and slots that it has created. The Control Plane would then never delete them, and
# they would go on occupying ports and retaining WAL.
record_cancelled_task_resources() {
  local database="$1"
  local task workflow revision state
  task=$(get_database_tasks "${database}" | jq -r 'map(select(.type | IN("create", "update"))) | last
    | select(.status | IN("canceling", "canceled")).task_id') || die_database_unreadable "${database}"
  if [[ -z "${task}" ]]; then return 0; fi
  workflow=$(get_task_workflow "/v1/databases/${database}/tasks/${task}") || die_database_unreadable "${database}"
  if [[ -z "${workflow}" ]]; then return 0; fi
  revision=$(etcdctl_timed get -w json "${KEY_ROOT}/resource_state/${database}" | jq '.kvs[0].mod_revision // 0') \
    || die_database_unreadable "${database}"
  state=$(list_workflow_events "${workflow}" "${revision}" | jq_rebuild_resource_state -nc) \
    || die_database_unreadable "${database}"
  if [[ -z "${state}" ]]; then return 0; fi
  info "Recording what the cancelled task ${task} has changed in database ${database}"
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to record what that task has changed)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${state}"
}

# Prints a workflow's events since an etcd revision, oldest first. Never log the output: it contains private keys.
list_workflow_events() {
  local workflow="$1" revision="$2"
  local value
  etcdctl_timed get -w json --min-mod-rev "${revision}" --prefix "${KEY_ROOT}/workflows/history_events/${workflow}/" \
    | jq -r '.kvs[]?.value' \
    | while read -r value; do base64 -d <<<"${value}" | gzip -cdf || exit; done
}
