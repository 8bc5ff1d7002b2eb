# Gathers the facts about each database, applies the verification rules to them, and acts on the resulting reports.

# Verifies every database. Prints the table of results, and exits if a database is broken or could not be verified.
verify_databases() {
  examine_and_report_databases
  require_healthy_databases "${REPORTS}"
}

# Sets REPORTS to the reports of the given databases, or of all, after doing what they ask for. Prints their table.
examine_and_report_databases() {
  local chosen="${1:-}"
  publish_local_warnings
  REPORTS=$(assess_databases "${chosen}")
  run_verification_actions "${REPORTS}"
  if has_requested_action restart "${REPORTS}"; then
    REPORTS=$(assess_databases "${chosen}")
    run_verification_actions "${REPORTS}"
  fi
  compare_rows_where_needed apply
  record_compared_failovers
  mark_accepted_findings apply
  save_changed_acceptances
  report_databases "${REPORTS}"
}

# Checks each database, and prints a JSON report with its status and problems. If the restored etcd data may be out of
# date, also reports the databases that are deployed but missing from that data.
assess_databases() {
  local chosen="${1:-}"
  local unknown database advice
  wait_for "${DEADLINE_FRESH}" 'the list of databases' 'check the Control Plane log' '.*' list_databases 2>/dev/null
  chosen="${chosen:-${LAST_STATE}}"
  if [[ -n "${chosen}" ]]; then check_databases_until_stable "${chosen}" verdict "${DEADLINE_FRESH}"; fi
  may_have_missed_changes || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_unknown_database "${database}")
    jq -n --arg id "${database}" --arg advice "${advice}" '{$id, blocker: "not in backup", $advice}' \
      | jq_assess_database -sc
  done
}

# Checks each database until its result is stable, or until the time limit, and then prints its report. One check is not
# enough, because instances may still be starting or catching up. The argument `purpose` is `verdict` for the final
# verification, or `opening` for the check before a new node is opened to clients.
check_databases_until_stable() {
  local pending="$1" purpose="$2" limit="$3"
  local records remaining deadline members early_reports reports=''
  local -a bulky=(/resource_state/ plan-recovery/baselines/)
  if [[ "${pending}" != *[[:space:]]* ]]; then bulky=("${bulky[@]/%/${pending}}"); fi
  records=$(read_etcd_database_state "${bulky[@]}")
  remaining=$(get_seconds_until_leases_expire "${records}")
  narrate "Checking database ${pending//[[:space:]]/, }"
  if ((remaining > 0)); then
    deadline=$(($(get_uptime) + remaining))
    early_reports=$(inspect_databases "${pending}" "${purpose}" "${records}" '')
    wait_for_patroni_leases_to_expire "${deadline}"
    members=$(list_patroni_members "${records}")
    records=$(read_etcd_database_state "${bulky[@]}")
    early_reports=$(filter_still_valid_reports "${early_reports}" "${members}" "${records}")
    pending=$(jq -nr --arg all "${pending}" '([$all | scan("\\S+")] - [inputs.id])[]' <<<"${early_reports}")
    if [[ -n "${early_reports}" ]]; then echo "${early_reports}"; fi
    if [[ -z "${pending}" ]]; then return 0; fi
  fi
  deadline=$(get_deadline "${limit}")
  while true; do
    reports=$(inspect_databases "${pending}" "${purpose}" "${records}" "${reports}")
    pending=$(jq -r 'select(.is_settled | not).id' <<<"${reports}")
    if [[ -z "${pending}" ]] || ! is_before_deadline "${deadline}"; then break; fi
    jq -c 'select(.is_settled)' <<<"${reports}"
    info "Waiting for the instances and subscriptions of ${pending//$'\n'/, }"
    sleep 5
    records=$(read_etcd_database_state "${bulky[@]}")
  done
  echo "${reports}"
}

# Checks each database once, and prints its report. The argument `records` has the etcd keys that the checks need. The
# argument `earlier` has the reports of the previous attempt.
inspect_databases() {
  local chosen="$1" purpose="$2" records="$3" earlier="$4"
  local voters unknown_for restart context batch failed='' source=''
  voters=$(list_voting_members) || die_etcd_unreadable
  unknown_for=$(get_seconds_until_members_are_known "${voters}" "${records}")
  restart=$(describe_how_to_restart_instance INSTANCE)
  if has_recovery_file failed-before; then failed=$(<"${RUN_DIR}/failed-before"); fi
  if has_recorded_step from-backup; then source='backup'; fi
  cache_instance_credentials "${records}"
  context=$(jq_build_context -c --arg purpose "${purpose}" --arg host "${HOST}" --arg data_dir "${DATA_DIR}" \
    --arg voters "${voters}" --arg restart "${restart}" --arg source "${source}" \
    --argjson unknown_for "${unknown_for}" --rawfile failed /dev/fd/4 --arg approved "${OPTIONS[--approve]:-}" \
    --arg compared "${OPTIONS[--compare]:-},${OPTIONS['--source-of-truth']:-}" \
    --arg skips_rows "${OPTIONS['--skip-rows']:-}" 4<<<"${failed}" <<<"${records}")
  tr ' ' '\n' <<<"${chosen}" | paste -d ' ' - - - - | while read -r batch; do # four at a time
    query_each_in_parallel "${batch}" inspect_database "${context} ${earlier}"
  done
}

# Checks one database, and prints its report. If the check itself fails, the report says so.
inspect_database() {
  local context="$1" database="$2"
  local facts='' report
  if facts=$(gather_database_facts "${database}" "${context}") && report=$(jq_assess_database -sc <<<"${facts}") \
    && [[ -n "${report}" ]]; then
    echo "${report}"
  else
    log "Could not inspect database ${database}. The facts so far: ${facts//$'\n'/ }"
    jq_assess_database -sc <<<"{\"id\": \"${database}\", \"blocker\": \"failed\"}"
  fi
}

# Succeeds if the verification report of any database asks for the given kind of action, such as `restart`.
has_requested_action() {
  local action="$1" reports="$2"
  # shellcheck disable=SC2016  # a jq variable
  is_true -s --arg action "${action}" 'any(.[].actions[]; startswith($action))' <<<"${reports}"
}

# Does what the verification reports ask for, such as saving a warning or restarting a Spock worker.
run_verification_actions() {
  local reports="$1"
  local actions database action argument
  actions=$(jq -r '"\(.id) \(.actions[])"' <<<"${reports}")
  while read -r database action argument; do
    case "${action}" in
      note) save_missing_rows_warning "${database}" "${argument}" ;;
      forget) # another host's warning about missing rows is now saved with its time, so delete the original
        # Rarely: rows may be missing
        # Change: etcdctl del plan-recovery/repairs/<instance>
        run etcdctl_timed del "plan-recovery/repairs/${argument}"
        ;;
      approve)
        # Rarely: --approve
        accept_schema_differences "${database}" "${argument}"
        ;;
      restart)
        # Rarely: a subscription has not noticed that its provider was lost
        restart_spock_apply_worker "${database}" "${argument}"
        ;;
      *) ;; # `compare` and `accept` have later steps of their own
    esac </dev/null
  done <<<"${actions}"
}

# Records that the nodes' schemas differ on purpose. The argument `approval` is "ID DIFFERENCES", the latter in base64.
accept_schema_differences() {
  local database="$1" approval="$2"
  local id differences
  read -r id differences <<<"${approval}"
  # Change: etcdctl put plan-recovery/schemas/<database>
  base64 -d <<<"${differences}" | run etcdctl_timed put "plan-recovery/schemas/${database}"
  record_approval_ids_as_applied "${database}" "[\"${id}\"]"
}

# Restarts a Spock apply worker that is waiting on a dead connection. A provider that loses power may come back at
# another address. Nothing then resets the subscriber's old connection, and TCP takes a quarter of an hour to time out.
restart_spock_apply_worker() {
  local database="$1" worker="$2"
  local instance slot name sql
  read -r instance slot name <<<"${worker}"
  info "Restarting the Spock worker for ${slot} on ${instance}, which is waiting on a dead connection"
  sql=$(sql_restart_worker slot="${slot}")
  # Change: psql SELECT pg_terminate_backend(...) (a Spock worker whose connection is dead; Spock starts a new one)
  run query_instance "${database}" "${instance}" "${name}" "${sql}"
}

# Runs the repair script for each database whose verification report asks for a row comparison. Then updates that report
# in REPORTS with the result. The argument `mode` is `apply`, or `preview` for a dry run.
# Trusted: repair.sh changes a row only if the operator has approved that plan.
compare_rows_where_needed() {
  local mode="$1"
  local to_compare database status failovers outcome report others
  local -a arguments=()
  if [[ "${mode}" == 'apply' ]]; then arguments=(--apply); fi
  to_compare=$(jq -r 'select(any(.actions[]; . == "compare")).id' <<<"${REPORTS}")
  for database in ${to_compare}; do
    status=0
    failovers=$(jq -r --arg id "${database}" 'select(.id == $id).failovers[]' <<<"${REPORTS}")
    if [[ -n "${failovers}" ]]; then request_comparison_after_failover "${database}"; fi
    # When: a node may have missed commits
    run_repair_script "${database}" "${arguments[@]}" || status=$?
    if ((status == 64)); then exit "${status}"; fi
    outcome=$(get_comparison_result "${database}" | jq -c --arg mode "${mode}" --argjson status "${status}" \
      '{verdict: {run, notes, findings, remarks, is_unfinished, tables,
        choices: [.plan_id, .questions[]?.choices[]?.id | values],
        undecided: [.questions[]? | "\(.table) \(.rows)"]}, comparison: {$mode, $status}}')
    if [[ "${mode}" == 'apply' ]]; then # the repair script may have saved a warning
      outcome+=$(get_missing_rows_warnings "${database}" | jq -Rnc '{notes: [inputs], remote_notes: {}}')
    fi
    report=$(jq --arg id "${database}" 'select(.id == $id or .id == null) | ., (select(.id) | {earlier_run: .verdict.run})' \
      <<<"${REPORTS} ${outcome}" | jq_assess_database -sc)
    others=$(jq -c --arg id "${database}" 'select(.id != $id)' <<<"${REPORTS}")
    REPORTS="${others:+${others}$'\n'}${report}"
  done
}

# Adds a database to --compare after Patroni has failed over by itself. Such a failover can skip commits, and nothing
# shows which tables they wrote, so the repair script has to compare all tables.
request_comparison_after_failover() {
  local database="$1"
  info "Patroni has failed over by itself in database ${database}, which can skip commits. All of its tables therefore need a comparison"
  OPTIONS[--compare]+="${OPTIONS[--compare]:+,}${database}"
}

# Records Patroni's failovers as checked, so that the same failover never triggers a second comparison. Applies only to
# databases whose tables have all been compared. Any differing rows stay listed in the comparison's saved result.
record_compared_failovers() {
  local keys key
  keys=$(jq -r 'select(.comparison and all(.findings[]; .status != "unknown")).failovers[]' <<<"${REPORTS}")
  # Rarely: Patroni has failed over by itself
  for key in ${keys}; do record_checked_timeline "${key}"; done
}
