# Compares the rows of a database's nodes. One session, in the database `postgres` of one primary, reads from all nodes.
# So no table data passes through this script, and the session's transaction does not block VACUUM in the application's
# database. The work is split into calls of a few seconds, each of which resumes where the last one stopped.
#
# The input of a comparison is its request, in request.json:
#   nodes                        [{node, instance, id, dsn, replayed, recent_from, copy_of}]; the first has the session
#   losses, tables, is_total     what the nodes have missed, further tables to compare, and whether to compare all
#   checked, accepted, earlier_gaps   from the last verdict
#   approved, source, is_accepting   the operator's decisions, which last for this `run` of the script
#   used, closing_rule           the approval IDs that are used up, and the line of pg_hba.conf that closes a new copy

get_comparison_file() {
  local database="$1" name="$2"
  echo "${SCRATCH}/comparison.${database}.${name}.json"
}

# Prints the SQL that prepares a session on each node.
get_node_prelude() {
  sql_prepare_session || return
  # Change: psql CREATE TEMP TABLE ... (in sessions of its own on each primary, even in a dry run)
  sql_describe_tables || return
  # Change: psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE (reads as a table's owner, and is rolled back)
  sql_read_rows || return
  # Change: psql CREATE TEMP VIEW ...
  sql_read_discards || return
  # Change: psql CREATE FUNCTION pg_temp. ...
  sql_describe_keys || return
  sql_list_wal || return
  sql_read_wal
}

# Runs SQL in a session that is connected to all nodes, and writes its result to a file. Only the first line of an error is
# shown, because its details may quote a row.
call_comparison() {
  local database="$1" prelude="$2" sql="$3" response_file="$4" seconds="$5"
  local request_file request instance settings connection_sql error status=0
  request_file=$(get_comparison_file "${database}" request) || abort
  request=$(<"${request_file}")
  instance=$(jq -r '.nodes[0].instance' <<<"${request}") || abort
  settings=$(sql_configure_session) || abort
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
  connection_sql=$(sql_prepare_session && sql_connect_nodes session='plan-recovery comparison' \
    settings="${settings}" prelude="${prelude}" request="${request}") || abort
  COMPARISON=("${database}" "${instance}")
  query_within "${seconds}" "${COMPARISON[@]}" postgres "${connection_sql}" "${sql}" >"${SCRATCH}/response" \
    2>"${SCRATCH}/error" </dev/null || status=$?
  if ((status == 0)); then
    COMPARISON=()
    tail -n 1 -- "${SCRATCH}/response" >"${response_file}" || abort
    return
  fi
  stop_comparison || abort
  if error=$(grep -hm 1 -E '^(ERROR|FATAL|psql):' "${SCRATCH}"/{error,response}); then
    warn "could not compare the rows of database ${database}: ${error#*:  }"
  else
    log "The comparison of database ${database} has ended with status ${status}"
  fi
  return "${status}"
}

# Terminates the comparison's sessions in Postgres, which would keep running after psql has exited. Also an exit hook.
stop_comparison() {
  local sql stopped
  if ((${#COMPARISON[@]} == 0)); then return 0; fi
  sql=$(sql_stop_comparison session='plan-recovery comparison') || return
  # Change: psql SELECT pg_terminate_backend(...) (its own session, when it is interrupted or runs out of time)
  # Change: psql DELETE FROM plan_comparison.changes (so that no late call applies the plan)
  stopped=$(ask_instance "${COMPARISON[@]}" postgres "${sql}") || stopped='false'
  if [[ "${stopped}" != 'true' ]]; then
    warn "could not stop the session 'plan-recovery comparison' on ${COMPARISON[1]}: check pg_stat_activity there"
  fi
  COMPARISON=()
}

# Compares rows until there is a repair plan or the deadline has passed, and writes plan.json (see
# sql_advance_comparison). Fails if the nodes could not be compared. A range of keys that is already being compared may
# overrun the deadline by up to DEADLINE_FRESH.
plan_repair() {
  local database="$1" deadline="$2"
  local plan_file prelude definitions sql now seconds progress status=0
  plan_file=$(get_comparison_file "${database}" plan) || abort
  echo '{"is_planned": false, "waiting": []}' >"${plan_file}"
  prelude=$(get_node_prelude) || abort
  # Change: psql CREATE SCHEMA plan_comparison ... CREATE UNLOGGED TABLE ... (in the database postgres, until the comparison ends; even in a dry run)
  # Change: psql SELECT pg_current_xact_id() (an empty transaction on each primary, to read its commit clock)
  definitions=$(sql_start_comparison && sql_scan_tables && sql_read_candidates && sql_find_complete_node \
    && sql_find_unapproved && sql_prove_changes && sql_watch_rows && sql_list_questions && sql_offer_choices) || abort
  while ((status == 0)); do
    now=$(get_uptime) || abort
    seconds=$((deadline - now))
    if ((seconds < 1)); then seconds=1; fi
    # Change: psql ... plan_comparison ... (keeps the keys that differ there)
    sql=$(echo "${definitions}" && sql_advance_comparison seconds_left="${seconds}") || abort
    call_comparison "${database}" "${prelude}" "${sql}" "${plan_file}" "$((seconds + DEADLINE_FRESH))" || status=$?
    if is_true .is_planned "${plan_file}" || ! is_before "${deadline}"; then return 0; fi
    progress=$(jq -r '"\(.percent // 0)%, at \(.waiting[0] // "the rows that differ")"' "${plan_file}") || abort
    if ((status == 0)); then info "Comparing the rows of database ${database}: ${progress}"; fi
  done
  return 1
}

# Drops the comparison's saved progress, so that the next comparison starts from the beginning.
end_comparison() {
  local database="$1"
  local request_file instance sql
  request_file=$(get_comparison_file "${database}" request)
  instance=$(jq -r '.nodes[0].instance' "${request_file}")
  # Change: psql DROP SCHEMA IF EXISTS plan_comparison
  sql=$(sql_prepare_session && sql_end_comparison)
  retry_once ask_instance "${database}" "${instance}" postgres "${sql}" >/dev/null \
    || warn "could not drop the schema plan_comparison in the database postgres of ${instance}"
}

show_plan() {
  local database="$1" is_final="$2"
  local plan_file lines line
  plan_file=$(get_comparison_file "${database}" plan) || return
  lines=$(jq_format_plan -r --argjson is_final "${is_final}" "${plan_file}") || return
  if [[ -z "${lines}" ]]; then return 0; fi
  info "Repair plan for database ${database}:"
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}

# Prints queries that show the differing rows. They are not logged, because the keys in them may be personal data.
show_lookups() {
  local database="$1"
  local plan_file line
  plan_file=$(get_comparison_file "${database}" plan) || return
  jq_format_lookups -r "${plan_file}" | while IFS= read -r line; do print_line "  ${line}"; done
}

# Applies the plan and records its changes under the given repair ID. If nodes are given, undoes that repair on those
# nodes instead. Writes outcome.json: see jq_describe_outcome.
change_nodes() {
  local database="$1" repair="$2" nodes_to_undo="${3:-null}"
  local prelude sql
  # Change: psql CREATE SCHEMA IF NOT EXISTS plan_recovery ... REVOKE ALL ON SCHEMA plan_recovery (on each changed node; it stays until you drop it)
  # Change: psql {CREATE TABLE IF NOT EXISTS,INSERT INTO,UPDATE} plan_recovery.changes ... (the old and new rows, which --undo reads)
  # Change: psql SELECT pg_replication_origin_{create,drop}('plan_recovery') (until the commit, so that it does not replicate)
  # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
  prelude=$(get_node_prelude && sql_run_as_owner && sql_write_rows && sql_check_references)
  # Change: psql CREATE FUNCTION pg_temp. ...
  sql=$(sql_find_unapproved)
  # Change: psql {LOCK,ALTER TABLE} ONLY ... (within the transaction: locks a table if it has to, and disables its triggers)
  # Change: psql {INSERT,UPDATE,DELETE} ... (application rows, as the plan shows them; --undo reverses that)
  # Change: psql {INSERT INTO,UPDATE,DELETE FROM} plan_comparison. ... (records whether the plan has been applied)
  sql=$(echo "${sql}" && sql_change_nodes repair="${repair}" nodes_to_undo="${nodes_to_undo}")
  if ! call_comparison "${database}" "${prelude}" "${sql}" "${SCRATCH}/changed.json" "${DEADLINE_TRANSFER}"; then
    die 75 "could not tell whether the rows of database ${database} have been changed" \
      'run this script again. Each node has all of its changes, or none, in its table plan_recovery.changes'
  fi
  jq_describe_outcome -c "${SCRATCH}/changed.json" >"${SCRATCH}/outcome.json"
}
