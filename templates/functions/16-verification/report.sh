# Prints the final table of the databases, and adds their verdicts to the event log and the summary.

# Prints a table of the databases' statuses, from their verification reports. Also logs and summarizes the statuses.
report_databases() {
  local reports="$1"
  local table line events
  if [[ -z "${reports}" ]]; then
    advise 'The cluster has no databases'
    add_to_summary databases text=none
    return 0
  fi
  table=$(jq_format_database_table -sr <<<"${reports}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
  if ! is_dry_run; then
    events=$(jq_list_database_events -c <<<"${reports}")
    record_events "${events}"
  fi
  if is_run_by_recover_sh; then jq_summarize_databases -sc <<<"${reports}" >&8; fi
}

# Exits unless every database has been verified as healthy.
require_healthy_databases() {
  local reports="$1"
  local lists broken unverified unfinished
  lists=$(jq -sr 'def having(finding): map(select(any(.findings[]; finding)).id) | sort | join(",");
    [having(.status == "broken"), having(.status == "unknown"), having(.is_accepted | not)] | join(";")' \
    <<<"${reports}")
  IFS=';' read -r broken unverified unfinished <<<"${lists}"
  if [[ -n "${broken}${unverified}" ]]; then log "The facts behind the table of databases: ${reports//$'\n'/ }"; fi
  if [[ -n "${broken}" ]]; then
    report_failed_updates "${reports}"
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken//,/, }" \
      'follow the table above, then run this script again'
  elif [[ -n "${unverified}" ]]; then
    exit_if_another_host_must_verify "${reports}"
    die 75 "the Control Plane has recovered, but these databases could not be verified: ${unverified//,/, }" \
      "follow the table above, and run this script again. To go on without their verdict, add --skip-verification ${unverified}"
  elif [[ -n "${unfinished}" ]]; then
    advise "WARNING: the table above lists work that is left for ${unfinished//,/, }"
  fi
}

# Quotes the error of the update that has left a broken database in the state "failed". The table can show only its
# effects. A failed backup does not cause that state, and sending the spec again does not finish a restore or a deletion.
report_failed_updates() {
  local reports="$1"
  local databases database tasks error
  databases=$(jq -r 'select(.state == "failed" and any(.findings[]; .status == "broken")).id' <<<"${reports}")
  for database in ${databases}; do
    if ! tasks=$(get_database_tasks "${database}"); then
      info "Could not read why database ${database} has failed. See GET ${RECOVERY_API}/v1/databases/${database}/tasks"
      continue
    fi
    error=$(jq -r 'map(select(IN(.type; "create", "update", "restore", "delete")))[-1]
      | select(.status == "failed" and IN(.type; "create", "update")).error // empty' <<<"${tasks}")
    if [[ -z "${error}" ]]; then continue; fi
    info "The last update of database ${database} has failed: ${error}"
    info "  Repair what that error names, and then send the spec again with POST ${RECOVERY_API}/v1/databases/${database}"
  done
}
