# Compares the rows of a database's nodes. A single Postgres session reads from all nodes, so no table data passes
# through this script. The session runs in the database `postgres` of one primary, where it cannot block VACUUM of the
# application's tables. The script calls psql for a few seconds at a time, and each call resumes the comparison.
#
# The input of a comparison is the file request.json, which build-request.jq writes:
#   nodes                 each node's name, instance and connection string. The first node runs the session. A new node
#                         has its source in `copy_of`. For `replayed` and `recent_from`, see find-irregularities.sql
#   losses                the ranges of commits that the nodes have missed
#   tables, is_total      further tables to compare, and whether to compare all tables
#   checked, accepted, earlier_gaps   what the previous comparison has found: see build-verdict.jq
#   approved, source, is_accepting    the options --approve, --source-of-truth and --accept-divergence of this run
#   used                  the --approve IDs that have already been applied
#   closing_rule          the line of pg_hba.conf that closes a new copy of a node to clients

# Sets NODE_SESSION_SETUP_SQL to the SQL that defines a row comparison's temporary tables and functions on each node.
build_node_session_setup_sql() {
  # Change: psql CREATE TEMP TABLE ... (in sessions of its own on each primary, even in a dry run)
  NODE_SESSION_SETUP_SQL="${SQL_PREPARE_SESSION}${SQL_DESCRIBE_TABLES}"
  # Change: psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE (reads as a table's owner, and is rolled back)
  NODE_SESSION_SETUP_SQL+="${SQL_READ_ROWS}"
  # Change: psql CREATE TEMP VIEW ...
  NODE_SESSION_SETUP_SQL+="${SQL_READ_DISCARDS}"
  # Change: psql CREATE FUNCTION pg_temp. ...
  NODE_SESSION_SETUP_SQL+="${SQL_DESCRIBE_KEYS}${SQL_LIST_WAL}${SQL_READ_WAL}"
}

# Runs SQL in the row comparison's session, which connects to all of the database's nodes, and writes the result to a
# file. Only the first line of an error is shown, because the error's details may quote an application's row.
run_row_comparison_sql() {
  local database="$1" prelude="$2" sql="$3" response_file="$4" seconds="$5"
  local request_file="${SCRATCH}/comparison.${database}.request.json"
  local request instance connection_sql error status=0
  request=$(<"${request_file}")
  instance=$(jq -r '.nodes[0].instance' <<<"${request}") || abort
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
  connection_sql="${SQL_PREPARE_SESSION}$(sql_connect_nodes session='plan-recovery comparison' \
    settings="${SQL_CONFIGURE_SESSION}" prelude="${prelude}" request="${request}")" || abort
  COMPARISON=("${database}" "${instance}")
  query_with_timeout "${seconds}" "${COMPARISON[@]}" postgres "${connection_sql}" "${sql}" >"${SCRATCH}/response" \
    2>"${SCRATCH}/error" </dev/null || status=$?
  if ((status == 0)); then
    COMPARISON=()
    tail -n 1 -- "${SCRATCH}/response" >"${response_file}" || abort
    return
  fi
  terminate_comparison_sessions || abort
  if error=$(grep -hm 1 -E '^(ERROR|FATAL|psql):' "${SCRATCH}"/{error,response}); then
    warn "could not compare the rows of database ${database}: ${error#*:  }"
  else
    log "The comparison of database ${database} has ended with status ${status}"
  fi
  return "${status}"
}

# Terminates the Postgres sessions of a row comparison, which would otherwise keep running after psql has exited. The
# script also calls this function when it exits.
terminate_comparison_sessions() {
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

# Compares the nodes' rows, and writes the resulting repair plan to a file (sql_advance_comparison lists its fields).
# Fails if the nodes could not be compared. At the deadline, it stops with an unfinished plan. The step in progress may
# take up to DEADLINE_FRESH seconds longer.
plan_row_repair() {
  local database="$1" deadline="$2"
  local plan_file="${SCRATCH}/comparison.${database}.plan.json"
  local definitions sql now seconds progress status=0
  echo '{"is_planned": false, "waiting": []}' >"${plan_file}"
  build_node_session_setup_sql
  # Change: psql CREATE SCHEMA plan_comparison ... CREATE UNLOGGED TABLE ... (in the database postgres, until the comparison ends; even in a dry run)
  # Change: psql SELECT pg_current_xact_id() (an empty transaction on each primary, to read its commit clock)
  definitions="${SQL_START_COMPARISON}${SQL_SCAN_TABLES}${SQL_READ_CANDIDATES}${SQL_FIND_COMPLETE_NODE}"
  definitions+="${SQL_FIND_UNAPPROVED}${SQL_PROVE_CHANGES}${SQL_WATCH_ROWS}${SQL_LIST_QUESTIONS}"
  definitions+="${SQL_ACCEPT_DIFFERENCES}${SQL_OFFER_CHOICES}"
  while ((status == 0)); do
    now=$(get_uptime) || abort
    seconds=$((deadline - now))
    if ((seconds < 1)); then seconds=1; fi
    # Change: psql ... plan_comparison ... (keeps the keys that differ there)
    sql="${definitions}$(sql_advance_comparison seconds_left="${seconds}")" || abort
    run_row_comparison_sql "${database}" "${NODE_SESSION_SETUP_SQL}" "${sql}" "${plan_file}" "$((seconds + DEADLINE_FRESH))" || status=$?
    if is_true .is_planned "${plan_file}" || ! is_before_deadline "${deadline}"; then return 0; fi
    progress=$(jq -r '"\(.percent // 0)%, at \(.waiting[0] // "the rows that differ")"' "${plan_file}") || abort
    if ((status == 0)); then info "Comparing the rows of database ${database}: ${progress}"; fi
  done
  return 1
}

# Drops the schema in which a row comparison saves its progress, so that the next comparison starts from the beginning.
drop_comparison_schema() {
  local database="$1"
  local request_file="${SCRATCH}/comparison.${database}.request.json"
  local instance sql
  instance=$(jq -r '.nodes[0].instance' "${request_file}")
  # Change: psql DROP SCHEMA IF EXISTS plan_comparison
  sql="${SQL_PREPARE_SESSION}${SQL_END_COMPARISON}"
  retry_once ask_instance "${database}" "${instance}" postgres "${sql}" >/dev/null \
    || warn "could not drop the schema plan_comparison in the database postgres of ${instance}"
}

# Prints a database's planned row changes. If `is_final` is true, also prints the operator's remaining choices.
show_repair_plan() {
  local database="$1" is_final="$2"
  local plan_file="${SCRATCH}/comparison.${database}.plan.json"
  local lines line
  lines=$(jq_format_plan -r --argjson is_final "${is_final}" "${plan_file}")
  if [[ -z "${lines}" ]]; then return 0; fi
  info "Repair plan for database ${database}:"
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}

# Prints queries that show the differing rows. The queries are not logged, because their row keys may be personal data.
show_row_lookup_queries() {
  local database="$1"
  local plan_file="${SCRATCH}/comparison.${database}.plan.json"
  local line
  jq_format_lookups -r "${plan_file}" | while IFS= read -r line; do print_line "  ${line}"; done
}

# Writes a repair plan's row changes to the nodes, and saves the result in outcome.json. Each node logs its changes
# under the name in the argument `repair`, for --undo. If `nodes_to_undo` is given, the repair is undone there instead.
change_nodes() {
  local database="$1" repair="$2" nodes_to_undo="${3:-null}"
  local prelude sql
  build_node_session_setup_sql
  # Change: psql CREATE SCHEMA IF NOT EXISTS plan_recovery ... REVOKE ALL ON SCHEMA plan_recovery (on each changed node; it stays until you drop it)
  # Change: psql {CREATE TABLE IF NOT EXISTS,INSERT INTO,UPDATE} plan_recovery.changes ... (the old and new rows, which --undo reads)
  # Change: psql SELECT pg_replication_origin_{create,drop}('plan_recovery') (until the commit, so that it does not replicate)
  # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
  prelude="${NODE_SESSION_SETUP_SQL}${SQL_RUN_AS_OWNER}${SQL_WRITE_ROWS}${SQL_CHECK_REFERENCES}"
  # Change: psql CREATE FUNCTION pg_temp. ...
  sql="${SQL_FIND_UNAPPROVED}"
  # Change: psql {LOCK,ALTER TABLE} ONLY ... (within the transaction: locks a table if it has to, and disables its triggers)
  # Change: psql {INSERT,UPDATE,DELETE} ... (application rows, as the plan shows them; --undo reverses that)
  # Change: psql {INSERT INTO,UPDATE,DELETE FROM} plan_comparison. ... (records whether the plan has been applied)
  sql+=$(sql_change_nodes repair="${repair}" nodes_to_undo="${nodes_to_undo}")
  if ! run_row_comparison_sql "${database}" "${prelude}" "${sql}" "${SCRATCH}/changed.json" "${DEADLINE_TRANSFER}"; then
    die 75 "could not tell whether the rows of database ${database} have been changed" \
      'run this script again. Each node has applied either all of its changes or none, and lists them in its table plan_recovery.changes'
  fi
  jq_describe_outcome -c "${SCRATCH}/changed.json" >"${SCRATCH}/outcome.json"
}
