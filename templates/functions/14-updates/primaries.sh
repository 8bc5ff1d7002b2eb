# Runs SQL directly on each node's primary, for changes that the Control Plane fails to make in a database update.

# Runs SQL on each node's primary. The SQL is sent to every instance, so it must do nothing on a replica, and return
# true on a primary. Fails unless every node has returned true. The SQL concerns Spock, so nothing is done for a
# database without Spock, or for one that this host cannot query.
run_sql_on_primaries() {
  local database="$1" sql="$2"
  local database_file="${SCRATCH}/primaries.json" name instances answers
  get_database "${database}" >"${database_file}" || die_database_unreadable "${database}"
  if ! is_spock_database "${database_file}" || ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}") || return
  instances=$(jq -r '.instances[]?.id' "${database_file}") || return
  answers=$(ask_instances 30 "${database}" "${name}" "${instances}" result "${sql}") || return
  # shellcheck disable=SC2016  # a jq variable
  is_true 'input as $answers | .instances // [] | group_by(.node_name) | all(any($answers[.id].result == true))' \
    "${database_file}" - <<<"${answers}"
}

# Fixes the replication slots after nodes have been removed or added: drops orphaned slots, and renames misnamed ones.
# Such slots arise only if Spock and the Control Plane spell the database's name differently in slot names. `nodes`
# lists the removed or added nodes, separated by commas or newlines.
fix_misnamed_replication_slots() {
  local database="$1" nodes="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local is_respelled peers sql cause
  if [[ -z "${nodes}" ]]; then return 0; fi
  is_respelled=$(jq_has_respelled_name "${directory}/database.json")
  if [[ "${is_respelled}" == 'false' ]]; then return 0; fi
  peers=$(jq -Rsc '[scan("[^,\n]+")]' <<<"${nodes}")
  sql=$(sql_correct_slots peers="${peers}")
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (gives a new node's slots the names that Spock asks for)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (those that the Control Plane has left for these nodes)
  if run_sql_on_primaries "${database}" "${sql}"; then return 0; fi
  cause=$(explain_failed_query "${database}")
  warn "could not correct the replication slots of database ${database}: ${cause}"
}
