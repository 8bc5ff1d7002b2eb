# Asks a Postgres instance what it holds.

# Runs statements on an instance, and prints their results. A change goes through `run`.
query_instance() { query_within 30 "$@"; }

# Takes a time limit, a database, its name in Postgres, and INSTANCES SUBJECT SQL for each question. Prints
# {INSTANCE: {SUBJECT: ANSWER}}, without the questions that have failed. A connection costs more than a query, so each
# instance gets its questions in one session, side by side with the others.
ask_instances() {
  local index instances answers
  instances=$(for ((index = 4; index <= $#; index += 3)); do echo "${!index}"; done | tr ' ' '\n' | sort -u) || return
  answers=$(ask_each "${instances}" ask_in_session "$@" | paste -sd ,) || return
  echo "{${answers}}"
}

# In psql's output, "answer SUBJECT HAS_FAILED" follows each result. As raw input, jq would garble long lines.
ask_in_session() {
  local seconds="$1" database="$2" database_name="$3" instance="${*: -1}"
  local error_file="${SCRATCH}/error.${BASHPID}" output
  local -a queries=()
  while shift 3 && (($# > 1)); do
    if is_listed "${instance}" "$1"; then queries+=("$3" "\\echo answer $2 :ERROR"); fi
  done
  output=$(query_within "${seconds}" "${database}" "${instance}" "${database_name}" "${queries[@]}" \
    2>"${error_file}") || echo "exit status $?" >>"${error_file}"
  if [[ -s "${error_file}" ]]; then debug "could not query ${instance}: $(<"${error_file}")"; fi
  awk -v instance="${instance}" '
    /^answer .* false$/ { answers = answers ",\"" $2 "\":" (result ~ /^([[{"0-9]|true$|false$)/ ? result : "null") }
    { result = $0 }
    END { print "\"" instance "\":{" substr(answers, 2) "}" }' <<<"${output}"
}

# Like ask_instances, for one question. Prints the answer, which is null only if Postgres says so, or fails.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4" seconds="${5:-30}"
  local answers
  answers=$(ask_instances "${seconds}" "${database}" "${database_name}" "${instance}" result "${sql}") || return
  [[ "${answers}" == *'":{"result":'* ]] && jq -c '.[].result' <<<"${answers}"
}

die_unanswered() {
  local instance="$1" undone="$2"
  die_timed_out "could not query ${instance}, so ${undone}" 'plan-recovery/log says why. Run this script again'
}

# Waits until a subscriber has applied all that a provider has committed so far, or fails. `from` and `to` are their primaries.
catch_up() {
  local database="$1" database_name="$2" provider="$3" from="$4" to="$5"
  local sql position
  sql=$(sql_sync_event) || return
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data)
  position=$(retry_once ask_instance "${database}" "${from}" "${database_name}" "${sql}") || return
  poll_until "${DEADLINE_FRESH}" "${to} to catch up with ${provider}" true \
    probe_received "${database}" "${to}" "${database_name}" "${provider}" "${position}"
}

probe_received() {
  local database="$1" instance="$2" database_name="$3" provider="$4" position="$5"
  local sql
  sql=$(sql_progress) || return
  ask_instances 30 "${database}" "${database_name}" "${instance}" progress "${sql}" \
    | jq --arg provider "${provider}" --argjson position "${position}" '.[].progress[$provider].lsn >= $position'
}

# Some steps of a copy end only at the next commit on a node. An idle one makes none until autovacuum happens to.
commit_empty_transaction() {
  local database="$1" instance="$2" database_name="$3"
  local sql
  sql=$(sql_commit_empty_transaction) || return
  # Change: psql SELECT pg_logical_emit_message(...) (an empty transaction, which a copy waits for)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}" >/dev/null || true # the wait repeats it
}

# A copy begins with a replication slot, which waits for every open transaction. Prints a clause about them, or nothing.
describe_open_transactions() {
  local database="$1"
  local instances sql
  instances=$(get_database "${database}" | jq -r '.instances[]?.id') || return 0
  sql=$(sql_list_open_transactions) || return
  ask_instances 30 "${database}" postgres "${instances}" open "${sql}" | jq -r '[to_entries[]
    | "\(.value.open[]?) on \(.key)"] | select(. != []) | ". A copy cannot begin until you end \(join(", and "))"'
}

# The Control Plane never syncs an instance's certificates, its patroni.yaml or pgBackRest's configuration, and Patroni
# cannot start if a power cut empties them. Only Postgres can run a command on every host, so each instance flushes its
# own disk. Prints the instances that have not done so.
flush_instance_files() {
  local database="$1"
  local instances sql
  instances=$(get_database "${database}" | jq -r '.instances[]? | select(.state != "stopped").id') || return
  sql=$(sql_flush_files) || return
  # Change: psql COPY ... TO PROGRAM ... (runs sync on each instance, after the Control Plane has written its files)
  ask_instances "${DEADLINE_API}" "${database}" postgres "${instances}" flushed "${sql}" \
    | jq -r '[to_entries[] | select(.value.flushed | not).key] | join(", ")'
}

# Flushes the files that a completed task has written. An instance that does not answer is reported by the verification.
flush_after_task() {
  local database="$1"
  local unflushed
  if ! is_true '.status == "completed"' "${SCRATCH}/task.json"; then return 0; fi
  unflushed=$(flush_instance_files "${database}") || die_unreadable "${database}"
  if [[ -n "${unflushed}" ]]; then
    warn "could not flush the new configuration of ${unflushed} to disk. Run sync on the hosts of those instances"
  fi
}
