# Asks a Postgres instance what it holds.

# Prints the result of the last statement as JSON, or null if the instance does not answer. The log then says why.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local answer error_file="${SCRATCH}/error.${BASHPID}"
  if answer=$(query_instance "${database}" "${instance}" "${database_name}" "${sql}" 2>"${error_file}" </dev/null) \
    && tail -n 1 <<<"${answer:-null}" | jq -nc input 2>/dev/null; then
    return 0
  fi
  debug "could not query ${instance}: $(<"${error_file}")"
  echo null
}

get_instance_state() {
  local database="$1" instance="$2" database_name="$3"
  local sql
  sql=$(sql_instance_state)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}"
}

# Prints true if an instance has the commits of another, false if it lacks one, or null if that cannot be told.
# Positions cannot show this: after a failover, both instances may have written different WAL up to the same position.
probe_commits() {
  local database="$1" instance="$2" commits="$3"
  local sql
  if [[ "${commits}" == 'null' ]]; then
    echo null
    return
  fi
  sql=$(sql_has_commits commits="${commits}")
  ask_instance "${database}" "${instance}" postgres "${sql}"
}

# Waits until a subscriber has applied all that a provider has committed so far, or fails. `from` and `to` are their primaries.
catch_up() {
  local database="$1" database_name="$2" provider="$3" from="$4" to="$5"
  local sql position
  sql=$(sql_sync_event)
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data)
  position=$(ask_instance "${database}" "${from}" "${database_name}" "${sql}")
  [[ "${position}" != 'null' ]] && poll_until "${DEADLINE_FRESH}" "${to} to catch up with ${provider}" true \
    probe_received "${database}" "${to}" "${database_name}" "${provider}" "${position}"
}

probe_received() {
  local database="$1" instance="$2" database_name="$3" provider="$4" position="$5"
  local sql
  sql=$(sql_progress)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
    | jq --arg provider "${provider}" --argjson position "${position}" '.[$provider].lsn >= $position'
}

# Some steps of a copy end only at the next commit on a node. An idle one makes none until autovacuum happens to.
commit_empty_transaction() {
  local database="$1" instance="$2" database_name="$3"
  local sql
  sql=$(sql_commit_empty_transaction)
  # Change: psql SELECT pg_logical_emit_message(...) (an empty transaction, which a copy waits for)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}" >/dev/null
}
