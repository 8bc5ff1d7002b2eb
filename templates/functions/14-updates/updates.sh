# Updates a database through the API, and sends each update only once.

update_database() {
  local database="$1" kind="$2" query="$3" watcher="${4:-}"
  send_database_update "${database}" "${kind}" "${query}" "${watcher}"
  require_completed_update "${database}" "${query}"
}

# Exits unless the database update from the last wait_for_task has succeeded. If the update before it has failed in the
# same way, even before this incident, then another attempt will fail too, so the operator is told what to change.
require_completed_update() {
  local database="$1" query="$2"
  local cause
  if is_true '.status == "completed"' "${SCRATCH}/task.json"; then return 0; fi
  cause=$(get_database_tasks "${database}" | jq_find_repeated_failure -nr "${SCRATCH}/task.json" -) \
    || die_database_unreadable "${database}"
  if [[ -z "${cause}" ]]; then require_completed_task "the update of ${database}"; fi
  add_to_summary stuck database="${database}"
  die 1 "the update of ${database} has failed twice in the same way: ${cause}" \
    "repair what that error names. If that is a setting or a backup repository, send the corrected spec with POST ${RECOVERY_API}/v1/databases/${database}${query:+?${query}}. Then run bash recover.sh. No other database waits for this one"
}

# Sends a database update to the API, and waits for its task. The request is in the file KIND.json. KIND is `removal` of
# lost hosts, `addition` of instances, `withdrawal` of a failed addition, or `opening` of new nodes to clients.
# The update is also saved in etcd, so that a run after an interruption waits for the same task instead of sending it
# again. The caller must delete that entry: the field `update` of the key plan-recovery/removed/DATABASE.
send_database_update() {
  local database="$1" kind="$2" query="$3" watcher="${4:-}"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local task
  task=$(find_update_to_resume "${database}" "${kind}")
  if [[ -z "${task}" ]]; then
    if ! is_cancelling "${database}"; then require_no_promotion_hold "${database}" "${directory}/${kind}.json"; fi
    require_unchanged_spec "${database}"
    # Rarely: --cancel-task
    if is_cancelling "${database}"; then cancel_stuck_tasks "${database}"; fi
    # Rarely: the last update was cancelled
    record_cancelled_task_resources "${database}"
    record_pending_update "${database}" "${kind}"
    # Rarely: an instance was stopped on purpose
    start_stopped_instances "${database}"
    narrate "Sending the update of ${database}"
    task=$(start_api_task POST "/v1/databases/${database}${query:+?${query}}" "${directory}/${kind}.json") \
      || abandon_unsent_update "${database}" "$?"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_state "${database}" --arg task "${task}" '.update.task = $task'
    get_control_plane_etcd_value "/database_specs/${database}" >"${directory}/stored.json"
  fi
  wait_for_task "the update of ${database}" "/v1/databases/${database}/tasks/${task}" "${database}" "${watcher}"
  clear_instance_credential_cache "${database}"
  flush_instance_files_after_task "${database}"
  # Rarely: an instance was stopped on purpose
  stop_instances_again "${database}"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_state "${database}" --slurpfile task "${SCRATCH}/task.json" '.update.status = $task[0].status'
}

# Fails with the status of a request that has started no update. If the API has rejected the request, first stops the
# instances that were started for it. Without an answer the update may be running, so the next run stops them instead.
abandon_unsent_update() {
  local database="$1" status="$2" rejected=70
  # Rarely: an instance was stopped on purpose
  if ((status == rejected)); then stop_instances_again "${database}"; fi
  fail_with "${status}"
}

# Exits if a node in the update request is held, that is, blocked from promoting an instance. An update fails unless
# each node has a primary. Waiting would not help, because only these scripts can give a held node a primary.
require_no_promotion_hold() {
  local database="$1" request_file="$2"
  local held
  held=$(get_keys_below "/patroni/${database}:" | jq -r --slurpfile request "${request_file}" \
    '. as $keys | [$request[0].spec.nodes[].name | select($keys["\(.)/leader"] == "plan-recovery-hold")] | join(", ")')
  if [[ -n "${held}" ]]; then
    die 75 "database ${database} has no primary on ${held}, because promotions are held" \
      'give that node a primary first. The warning of recover.sh about the node says how, and so does no-primary.md'
  fi
}

# Exits if somebody has changed the spec since this script read it. An update replaces the whole spec, so a request
# built from the older spec would undo that change, and would delete the data of any node that has been added.
require_unchanged_spec() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local current
  current=$(get_control_plane_etcd_value "/database_specs/${database}") || die_database_unreadable "${database}"
  if [[ "${current}" != "$(<"${directory}/stored.json")" ]]; then
    die 75 "the spec of database ${database} has changed since this script read it" \
      'run this script again, so that it reads the new spec'
  fi
}

# Records a database update in etcd before it is sent, so that a later run can find its task even if the API's response
# is lost. The record has the highest task id so far. Task ids sort by time, so the first update task above that id
# belongs to this update. The record also lists the instances that have to be stopped again afterwards.
record_pending_update() {
  local database="$1" kind="$2"
  local latest stopped cancelling=false
  latest=$(get_database_tasks "${database}" | jq -r 'map(.task_id) | max // ""') || die_database_unreadable "${database}"
  stopped=$(list_instances_to_keep_stopped "${database}" "${SHARED_SCRATCH}/databases/${database}/${kind}.json")
  if is_cancelling "${database}"; then cancelling=true; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_state "${database}" --arg kind "${kind}" --arg after "${latest}" --argjson cancelling "${cancelling}" \
    --arg stopped "${stopped}" '.update = {$kind, $after, released: $cancelling, stopped: ($stopped / "\n")}'
}

# Prints etcd's record of the last database update that these scripts sent, or nothing if the API has no task for it.
# Adds the task's id and one of these outcomes:
#   running, completed   the update does not have to be sent again
#   failed               the update has failed, or is running and --cancel-task is about to cancel it. If the update was
#                        itself sent with --cancel-task, it is not cancelled, and counts as running
#   superseded           the update has failed, and somebody else has updated the database since
get_last_database_update() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local saved updates task is_superseded cancelling=false
  saved=$(jq -c '.update // empty' "${directory}/record.json") || return
  if [[ -z "${saved}" ]]; then return 0; fi
  updates=$(get_database_tasks "${database}" \
    | jq -c --argjson saved "${saved}" 'map(select(.type == "update" and .task_id > $saved.after))') || return
  task=$(jq -r --argjson saved "${saved}" '$saved.task // .[0].task_id // empty' <<<"${updates}") || return
  if [[ -z "${task}" ]]; then return 0; fi
  if is_cancelling "${database}"; then cancelling=true; fi
  is_superseded=$(jq 'any(.status == "completed")' <<<"${updates}") || return
  api_get "/v1/databases/${database}/tasks/${task}" \
    | jq_judge_update -nc --argjson saved "${saved}" --arg task "${task}" \
      --argjson is_superseded "${is_superseded}" --argjson cancelling "${cancelling}"
}

# Prints the task id of this database update if an earlier run has already sent it, unless that task has failed. To tell
# whether the update is the same, compares it with the current spec: the API stores a spec as soon as it accepts it.
find_update_to_resume() {
  local database="$1" kind="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local update
  update=$(get_last_database_update "${database}") || die_database_unreadable "${database}"
  jq_find_update_to_resume -nr --argjson update "${update:-null}" --arg kind "${kind}" \
    "${directory}/request.json" "${directory}/${kind}.json"
}

# Cancels a database's unfinished tasks. Otherwise a task that is waiting for a lost host would resume on that host's
# replacement. Then marks the database as failed, so that it accepts new operations. It would stay busy without that,
# because the cancellation itself waits for the lost host.
cancel_stuck_tasks() {
  local database="$1"
  local tasks task
  tasks=$(get_database_tasks "${database}" | jq -r '.[] | select(.status | IN("pending", "running")).task_id') \
    || die_database_unreadable "${database}"
  for task in ${tasks}; do cancel_task "${database}" "${task}"; done
  mark_database_failed "${database}"
}

cancel_task() {
  local database="$1" task="$2"
  local path="/v1/databases/${database}/tasks/${task}"
  # Irreversible: GET ${RECOVERY_API}/v1/databases/${database}/tasks/<task>/cancel
  if run api_get "${path}/cancel"; then
    info "Cancelled task ${task} of database ${database}"
    poll_until "${DEADLINE_ETCD}" "task ${task} to stop" finished probe_task "${path}" "${SCRATCH}/task.json" || true
  else
    warn "could not cancel task ${task} of database ${database}. Check GET ${path} before a replacement joins"
  fi
}

announce_task_cancellation() {
  local database="$1"
  if ! is_cancelling "${database}"; then return 0; fi
  announce_planned_effect "${database}" tasks-cancelled 'has its running tasks cancelled'
  add_irreversible_effect "cancelling the tasks of ${database}"
}
