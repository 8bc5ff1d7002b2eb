# Runs SQL on the Postgres instances of a database.

# Runs SQL statements on an instance, and prints their results. For statements that change anything, call this function
# through `run`, so that they are logged.
query_instance() { query_with_reconnect 30 "$@"; }

# Runs query_with_timeout, and retries if the connection fails during a promotion. A network that has just come back can
# drop connections for several seconds, and a failed query would leave the promoted node read-only. Only the instance in
# RECONNECT_TO is retried, until the deadline RECONNECT_UNTIL. Only a promotion sets those variables, because its
# statements are safe to repeat.
query_with_reconnect() {
  local instance="$3"
  local status connection_failed=2
  until query_with_timeout "$@"; do
    status=$?
    if ((status != connection_failed)) || [[ "${instance}" != "${RECONNECT_TO:-}" ]] \
      || ! is_before_deadline "${RECONNECT_UNTIL:-0}"; then
      return "${status}"
    fi
    sleep 1
  done
}

# Runs statements in one session on an instance. The arguments are a time limit, a database id, the instance, and the
# database's name in Postgres. The compiler begins each SQL file that has a `Writes:` comment with /* writes */.
# Trusted: Postgres refuses to write unless a statement has that mark, which only the core may use.
query_with_timeout() {
  local settings="${SQL_CONFIGURE_SESSION}" statements=("${@:5}")
  if [[ "${statements[*]}" != *'/* writes */'* ]]; then settings+='SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY'; fi
  run_psql "${@:1:4}" "${settings}" "${statements[@]}"
}

# Runs several queries on several instances. The arguments are a time limit, a database id, the database's name in
# Postgres, and then three for each query: the INSTANCES to run it on, a LABEL for its result, and the SQL. Prints
# {INSTANCE: {LABEL: RESULT}}, leaving out the queries that have failed. Connecting takes longer than a query, so each
# instance gets a single session, and the sessions run in parallel. Afterwards, list_rejections says why a query failed.
ask_instances() {
  local database="$2"
  local index instances answers
  : >"${SCRATCH}/rejections.${database}" || return
  instances=$(for ((index = 4; index <= $#; index += 3)); do echo "${!index}"; done | tr ' ' '\n' | sort -u) || return
  answers=$(query_each_in_parallel "${instances}" run_queries_in_one_session "$@" | paste -sd ,) || return
  echo "{${answers}}"
}

# Runs one instance's queries in a single psql session, and prints the JSON fragment "INSTANCE": {LABEL: RESULT}.
# After each result, psql prints a separator line with the query's label and whether it failed. awk parses that output,
# because jq garbles long lines of raw input.
run_queries_in_one_session() {
  local seconds="$1" database="$2" database_name="$3" instance="${*: -1}"
  local error_file="${SCRATCH}/error.${BASHPID}" output
  local -a queries=()
  while shift 3 && (($# > 1)); do
    if is_listed "${instance}" "$1"; then queries+=("$3" "\\echo answer $2 :ERROR"); fi
  done
  output=$(query_with_reconnect "${seconds}" "${database}" "${instance}" "${database_name}" "${queries[@]}" \
    2>"${error_file}") || echo "exit status $?" >>"${error_file}"
  if [[ -s "${error_file}" ]]; then
    debug "could not query ${instance}: $(<"${error_file}")"
    describe_rejection "${instance}" <"${error_file}" >>"${SCRATCH}/rejections.${database}" || return
  fi
  awk -v instance="${instance}" '
    /^answer .* false$/ { answers = answers ",\"" $2 "\":" (result ~ /^([[{"0-9]|true$|false$)/ ? result : "null") }
    { result = $0 }
    END { print "\"" instance "\":{" substr(answers, 2) "}" }' <<<"${output}"
}

# Reads psql's errors, and prints a sentence with the reason if Postgres has rejected a statement or the connection.
# Prints nothing if Postgres has not answered. Only an error's first line is used, because its details may quote a row.
describe_rejection() {
  local instance="$1"
  local line of_statement='^[[:upper:]]+:  (.*)' of_connection=' failed: [[:upper:]]+:  (.*)'
  while IFS= read -r line; do
    if [[ "${line}" =~ ${of_statement} ]]; then
      echo "${instance} has rejected a statement (${BASH_REMATCH[1]})"
      return
    elif [[ "${line}" =~ ${of_connection} ]]; then
      echo "${instance} has rejected the connection (${BASH_REMATCH[1]})"
      return
    fi
  done
}

# Prints a line for each instance that has rejected a query in the last call of ask_instances for this database. Each
# line begins with the instance's id.
list_rejections() {
  local database="$1"
  local file="${SCRATCH}/rejections.${database}"
  if [[ -s "${file}" ]]; then sort -- "${file}"; fi
}

# Prints why the last call of ask_instances for this database has failed, for the end of a message. That is the reason
# that Postgres has given, or else the argument `otherwise`.
explain_failed_query() {
  local database="$1" otherwise="${2:-plan-recovery/log says why}"
  local rejections
  rejections=$(list_rejections "${database}") || rejections=''
  rejections="${rejections//$'\n'/; }"
  echo "${rejections:-${otherwise}}"
}

# Like ask_instances, but for one query on one instance. Prints the result. If the query fails, this function fails too
# instead of printing null.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4" seconds="${5:-30}"
  local answers
  answers=$(ask_instances "${seconds}" "${database}" "${database_name}" "${instance}" result "${sql}") || return
  [[ "${answers}" == *'":{"result":'* ]] && jq -c '.[].result' <<<"${answers}"
}

# Exits because a query of ask_instance has failed. `undone` is a phrase that tells the operator what was not done.
die_instance_query_failed() {
  local instance="$1" undone="$2"
  local rejection
  rejection=$(grep -hs -m 1 "^${instance} " "${SCRATCH}"/rejections.*) || rejection=''
  if [[ -n "${rejection}" ]]; then die 75 "${rejection}, so ${undone}" 'correct that cause, then run this script again'; fi
  die_timed_out "could not query ${instance}, so ${undone}" 'plan-recovery/log says why. Run this script again'
}

# Succeeds if the database in this file, an answer of the API, has Spock. Since Control Plane 1.0, a database of one
# node on systemd may lack it. Postgres would then reject every statement that names Spock's catalogs.
is_spock_database() {
  local database_file="$1"
  is_true '.spec | .spock_version or .nodes[1]' "${database_file}"
}

# Waits until a Spock subscriber has applied everything that a provider has committed so far, or fails. The arguments
# `from` and `to` are the primaries of the provider and of the subscriber.
catch_up() {
  local database="$1" database_name="$2" provider="$3" from="$4" to="$5"
  local position
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data)
  position=$(retry_once ask_instance "${database}" "${from}" "${database_name}" "${SQL_SYNC_EVENT}") || return
  poll_until "${DEADLINE_FRESH}" "${to} to catch up with ${provider}" true \
    probe_subscriber_reached_lsn "${database}" "${to}" "${database_name}" "${provider}" "${position}"
}

# Prints true once a subscriber has applied a provider's WAL up to the given position, and false until then.
probe_subscriber_reached_lsn() {
  local database="$1" instance="$2" database_name="$3" provider="$4" position="$5"
  ask_instances 30 "${database}" "${database_name}" "${instance}" progress "${SQL_PROGRESS}" \
    | jq --arg provider "${provider}" --argjson position "${position}" '.[].progress[$provider].lsn >= $position'
}

# Commits a transaction that changes no data, to keep the copying of a node from stalling. While the Control Plane
# copies a node, it waits for the next commit on other nodes. An idle node would commit nothing until autovacuum runs.
commit_empty_transaction() {
  local database="$1" instance="$2" database_name="$3"
  # Change: psql SELECT pg_logical_emit_message(...) (an empty transaction, which a copy waits for)
  ask_instance "${database}" "${instance}" "${database_name}" "${SQL_COMMIT_EMPTY_TRANSACTION}" >/dev/null \
    || true # harmless, because this function is called again for as long as the task waits
}

# Prints a sentence that lists the database's open transactions, to be appended to a progress message. Prints nothing if
# there are none. Open transactions block the creation of the replication slot that is needed to copy a node.
describe_open_transactions() {
  local database="$1"
  local instances
  instances=$(get_database "${database}" | jq -r '.instances[]?.id') || return 0
  ask_instances 30 "${database}" postgres "${instances}" open "${SQL_LIST_OPEN_TRANSACTIONS}" | jq -r '[to_entries[]
    | "\(.value.open[]?) on \(.key)"] | select(. != []) | ". Copying a node cannot begin until you end \(join(", and "))"'
}

# Flushes each instance's files to disk, and prints the instances where that has failed. The Control Plane never syncs
# an instance's certificates, patroni.yaml or pgBackRest configuration. A power cut could leave those files empty, and
# Patroni could then not start. This script has no shell on the other hosts, so it makes Postgres run sync there.
flush_instance_files() {
  local database="$1"
  local instances
  instances=$(get_database "${database}" | jq -r '.instances[]? | select(.state != "stopped").id') || return
  # Change: psql COPY ... TO PROGRAM ... (runs sync on each instance, after the Control Plane has written its files)
  ask_instances "${DEADLINE_API}" "${database}" postgres "${instances}" flushed "${SQL_FLUSH_FILES}" \
    | jq -r '[to_entries[] | select(.value.flushed | not).key] | join(", ")'
}

# After a successful Control Plane task, flushes each instance's new configuration files to disk. An instance that does
# not answer only causes a warning, because verification will report that instance.
flush_instance_files_after_task() {
  local database="$1"
  local unflushed
  if ! is_true '.status == "completed"' "${SCRATCH}/task.json"; then return 0; fi
  unflushed=$(flush_instance_files "${database}") || die_database_unreadable "${database}"
  if [[ -n "${unflushed}" ]]; then
    warn "could not flush the new configuration of ${unflushed} to disk. Run sync on the hosts of those instances"
  fi
}
