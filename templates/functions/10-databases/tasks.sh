# Starts tasks of the Control Plane, and waits for them.

# Sends a request to the Control Plane's API, and prints the id of the task that it starts, if any.
# Changes for its caller: whatever the request asks for.
start_api_task() {
  local method="$1" path="$2" request_file="${3:-/dev/null}"
  local response_file="${SCRATCH}/task-response" status
  log_change "${method} ${RECOVERY_API}${path}"
  : >"${response_file}" || return
  # The Control Plane validates a spec on every host before it responds, which can take five minutes.
  status=$(api_request 330 -X "${method}" \
    -o "${response_file}" -w '%{http_code}' -H 'Content-Type: application/json' \
    --data-binary "@${request_file}" "${RECOVERY_API}${path}") || status='none'
  case "${method} ${status}" in
    *' 200') ;;
    'DELETE 404') return 0 ;;
    *' none') die_timed_out "no response to ${method} ${path}" 'run this script again' ;;
    *' 409')
      die 75 "${method} ${path} conflicts with an operation in progress: $(<"${response_file}")" \
        'run this script again when it has finished. If it is waiting for a lost host, add --cancel-task DATABASE'
      ;;
    *)
      die 1 "${method} ${path} returned ${status}: $(<"${response_file}")" \
        'fix the cause (for an image that cannot be pulled, see no-registry.md), then run this script again'
      ;;
  esac
  jq -r '.task.task_id // empty' "${response_file}"
}

# Waits for a Control Plane task. Exits if the task makes no progress for DEADLINE_TASK seconds. The optional argument
# `watcher` names a function to call at each progress report. That function may exit the script.
wait_for_task() {
  local description="$1" path="$2" database="${3:-}" watcher="${4:-true}"
  local period remedy="cancel it with GET ${path}/cancel"
  if [[ -n "${database}" ]] && ! is_cancelling "${database}"; then remedy="add --cancel-task ${database}"; fi
  if ! follow_task "${description}" "${path}" "${database}" "${watcher}"; then
    die_timed_out "timed out waiting for ${description}: ${LAST_STATE}" \
      "run this script again to keep waiting. If it times out again, and GET ${path}/log shows that it is stuck, ${remedy}"
  fi
  period=$(jq -r '"from \(.created_at) to \(.completed_at)"' "${SCRATCH}/task.json")
  debug "The Control Plane ran ${description} ${period}"
}

# Polls a Control Plane task until it finishes. Fails if the task stalls, and describes the task's state in LAST_STATE.
# Also gives up after a day, because a new node can make progress forever without catching up with a busy source node.
follow_task() {
  local description="$1" path="$2" database="$3" watcher="$4"
  local started elapsed status sample progress='' progressed=0 next_report=5 limit=$((DEADLINE_TASK * WAIT_FACTOR))
  local -a earlier_samples=()
  started=$(get_uptime) || abort
  until status=$(probe_task "${path}" "${SCRATCH}/task.json") && [[ "${status}" == 'finished' ]]; do
    elapsed=$(($(get_uptime) - started)) || abort
    if ((elapsed >= next_report || elapsed - progressed >= limit)); then
      if sample=$(get_task_progress "${path}" "${database}"); then progress="${sample}"; fi
      # The task has advanced only if this status line has never appeared before. A mere change from the previous line
      # proves nothing, because a figure drops out of the line whenever its query fails.
      if ! is_one_of "${progress}" '' "${earlier_samples[@]}"; then
        earlier_samples+=("${progress}")
        progressed="${elapsed}"
      fi
      LAST_STATE="${status:-no answer}${progress:+, ${progress}}"
      "${watcher}" "${path}" "${database}" || abort
      if ((elapsed - progressed >= 60)); then
        LAST_STATE+=", no progress for $((elapsed - progressed)) s"
        if [[ -n "${database}" ]]; then LAST_STATE+=$(describe_open_transactions "${database}") || abort; fi
        # Rarely: the Control Plane has stopped working on a task
        if has_workflow_ended "${path}"; then cancel_abandoned_task "${path}" || warn "could not cancel ${description}"; fi
      fi
      if ((elapsed - progressed >= limit || elapsed >= limit + 86400 * WAIT_FACTOR)); then return 1; fi
      info "Waiting for ${description} (${elapsed} s): ${LAST_STATE}"
      # When: a node is copied
      flush_new_node_files "${database}" || abort
      # When: a node is copied from an idle database
      unblock_copy_with_empty_commits "${database}" || abort
      # When: a replica is copied
      speed_up_base_backup_checkpoint "${database}" || abort
      next_report=$((elapsed + 12))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 300)); then sleep 1; else sleep 3; fi
  done
}

# Prints the task's latest step and how much data it has copied, or fails if those could not be read. Also saves the end
# of the task's log, and the state of the new nodes, to files.
get_task_progress() {
  local path="$1" database="$2"
  local keys amounts
  echo '[]' >"${SCRATCH}/copies.json"
  api_get "${path}/log?limit=100" >"${SCRATCH}/task-log.json" 2>/dev/null || return
  if [[ -n "${database}" ]]; then
    keys=$(get_keys_below "/patroni/${database}:" 3>/dev/null) || return
    get_node_copy_progress "${database}" <<<"${keys}" >"${SCRATCH}/copies.json" || return
    amounts=$(describe_replica_copy_progress "${database}" <<<"${keys}") || return
  else
    amounts=$(describe_pgbackrest_progress "${SCRATCH}/task.json") || return
  fi
  jq_describe_task_progress -nr --arg amounts "${amounts}" "${SCRATCH}"/{task-log,copies}.json 2>/dev/null
}

# Reads a database's Patroni keys, and prints an array with the copy progress of each node that is being added. A node
# that does not answer is left out. Each element has `node` and the fields of SQL_COPY_STATE.
get_node_copy_progress() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local name node primary copy
  name=$(jq -r .spec.database_name "${directory}/database.json") || return
  jq -nr '[input | select(.update.kind == "addition").copied[]?] as $nodes
    | input | $nodes[] as $node | "\($node) \(.["\($node)/leader"] | values)"' "${directory}/record.json" - | while read -r node primary; do
    # Postgres may not be running on the new node yet.
    copy=$(ask_instance "${database}" "${primary}" "${name}" "${SQL_COPY_STATE}") || continue
    jq -c --arg node "${node}" 'objects | .node = $node' <<<"${copy}" || exit
  done | jq -sc .
}

# Reads the Patroni keys of a database, and prints NODE PRIMARY for each node that is getting a new replica.
list_replica_sources() {
  jq -r '([to_entries[] | select(.value.state? == "creating replica").key | split("/")[0]] | unique[]) as $node
    | "\($node) \(.["\($node)/leader"] | values)"'
}

# Reads the Patroni keys of a database, and prints a line for each node whose primary is sending a base backup.
describe_replica_copy_progress() {
  local database="$1"
  local node primary megabytes
  list_replica_sources | while read -r node primary; do
    megabytes=$(ask_instance "${database}" "${primary}" postgres "${SQL_STREAMED_MEGABYTES}") || continue
    if [[ "${megabytes}" != 'null' ]]; then echo "${node} has sent ${megabytes} MB to new replicas"; fi
  done
}

# Reads a Control Plane task from a file. If it is a backup or a restore, prints how many megabytes it has processed.
describe_pgbackrest_progress() {
  local task_file="$1"
  local task type database instance
  task=$(jq -r '"\(.type) \(.database_id) \(.instance_id // "")"' "${task_file}") || return
  read -r type database instance <<<"${task}"
  if [[ "${type}" == 'node_backup' && -n "${instance}" ]]; then
    describe_backup_progress "${database}" "${instance}"
  elif [[ "${type}" == 'create' ]]; then
    describe_restore_progress "${database}"
  fi
}

describe_backup_progress() {
  local database="$1" instance="$2"
  local sql megabytes
  sql=$(sql_backed_up_megabytes instance="${instance}") || return
  megabytes=$(ask_instance "${database}" "${instance}" postgres "${sql}") || return 0
  if [[ "${megabytes}" != 'null' ]]; then echo "${megabytes} MB backed up"; fi
}

# Prints how much pgBackRest has restored. Postgres is not running yet, so this measures the instance's directory.
# Prints nothing if the instance is on another host.
describe_restore_progress() {
  local database="$1"
  local instance size
  instance=$(get_database "${database}" | jq -er '.instances[0].id') || return 0
  # Ignore a failure, because du fails whenever a file vanishes while it is counting.
  size=$(with_timeout 30 du -s --block-size=MB -- "instances/${instance}" 2>/dev/null) || true
  if [[ -n "${size}" ]]; then echo "${size%%MB*} MB restored"; fi
}

# Flushes the configuration files of a database's instances to disk, as soon as a new node's Postgres answers. Otherwise
# a power cut could leave those files empty while the node is being copied, which can take hours.
flush_new_node_files() {
  local database="$1"
  local nodes
  nodes=$(jq -r 'map(.node) | join(" ")' "${SCRATCH}/copies.json") || return
  if is_one_of "${database} ${nodes}" "${database} " "${FLUSHED_NODES:-}"; then return 0; fi
  flush_instance_files "${database}" >/dev/null || return 0 # the files are flushed again when the task ends
  FLUSHED_NODES="${database} ${nodes}"
}

# Commits an empty transaction on each node if a task that copies a node is waiting for a commit. The Control Plane
# waits for a commit on every other node at two steps of a copy. On an idle database, the task would stall there.
unblock_copy_with_empty_commits() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local answer name instances instance
  answer=$(jq_is_waiting_for_commit -c "${SCRATCH}/task-log.json" 2>/dev/null) || return 0
  if [[ "${answer}" != 'true' ]]; then return 0; fi
  name=$(jq -r .spec.database_name "${directory}/database.json") || return
  instances=$(jq -r '.instances[]?.id' "${directory}/database.json") || return
  for instance in ${instances}; do commit_empty_transaction "${database}" "${instance}" "${name}" || return; done
}

# Speeds up the checkpoint with which a new replica's base backup begins. Postgres would otherwise spread that
# checkpoint over as much as 13 minutes, and the Control Plane's task would look stalled.
speed_up_base_backup_checkpoint() {
  local database="$1"
  local primaries
  if [[ -z "${database}" ]]; then return 0; fi
  primaries=$(get_keys_below "/patroni/${database}:" 3>/dev/null | list_replica_sources | cut -d ' ' -f 2) || return 0
  # Change: psql CHECKPOINT (on a primary, if the copy of a new replica is waiting for one)
  ask_instances 30 "${database}" postgres "${primaries}" result "${SQL_FINISH_CHECKPOINT}" >/dev/null
}

# Exits unless a Control Plane task has succeeded. The API reports most errors only in the task's result, and not in its
# response to the request. Without a file, this checks the task of the last wait_for_task.
require_completed_task() {
  local description="$1" task_file="${2:-${SCRATCH}/task.json}"
  local failure
  failure=$(jq -r 'select(.status != "completed") | .error // .status' "${task_file}")
  if [[ -n "${failure}" ]]; then
    die 1 "${description} failed: ${failure}" 'run this script again to retry. If the error repeats, fix its cause first'
  fi
}

# Prints the word `finished` if a Control Plane task has ended, or else its status. Also saves the task to a file.
probe_task() {
  local path="$1" task_file="$2"
  api_get "${path}" >"${task_file}" \
    && jq -nr 'input.status | if IN("completed", "failed", "canceled") then "finished" else . end' "${task_file}"
}
