# Prints the final table of the databases, and fails if one is broken.

# Prints the repair notes of a database: those in its file, and the new ones in its row.
list_repairs() {
  local database="$1" row="$2"
  local file="${DATA_DIR}/plan-recovery/repairs/${database}"
  {
    if [[ -e "${file}" ]]; then cat -- "${file}"; fi
    jq -r '.new_repairs[]?' <<<"${row}"
  } | sort -u | awk -v file="${file}" '{ print }
    END { if (NR) print "when you have dealt with that (see Repairing a node in databases.md), delete " file }'
}

# This is separate from get_database_row, which a node must pass while it is still closed.
add_notes() {
  local row="$1" voters="$2" retired="$3" remote_notes="$4"
  local database file work repairs
  database=$(jq -r .id <<<"${row}")
  file="${SCRATCH}/sampled-${database}.json"
  work=$(get_removal_record "${database}" "${file}" \
    | jq_list_unfinished_work -c --slurpfile database "${file}" --arg voters "${voters}" --argjson retired "${retired}")
  row=$(jq -c '.id as $id | .new_repairs += [input | to_entries[] | select(.key | startswith("\($id)/")).value]' \
    <<<"${row} ${remote_notes}")
  repairs=$(list_repairs "${database}" "${row}")
  jq -c --argjson work "${work}" --arg repairs "${repairs}" '.problems += $work.problems
    | .notes = .excuses + .chores + $work.follow_ups + $repairs / "\n" | .needs_repair = ($repairs != "")' <<<"${row}"
}

# Prints the rows of prove_databases with what the scripts have recorded about each database.
add_records() {
  local rows="$1"
  local row voters retired remote_notes
  voters=$(get_voters)
  retired=$(get_keys_below plan-recovery/retired/)
  remote_notes=$(get_keys_below plan-recovery/repairs/)
  { get_keys_below plan-recovery/promotions/ && echo "${rows}"; } | jq_add_unfinished_promotions -nc \
    | while read -r row; do add_notes "${row}" "${voters}" "${retired}" "${remote_notes}"; done
}

assess_databases() {
  local rows etcd_records
  rows=$(prove_databases)
  if [[ -z "${rows}" ]]; then return 0; fi
  etcd_records=$(read_records)
  rows=$(add_records "${rows}")
  observe_divergence "${rows}"
  judge_schemas "${rows}"
}

# Prints the rows of the final table.
build_database_report() {
  local database unknown advice
  with_proven_leases assess_databases
  has_marker from-backup || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    jq -nc --arg id "${database}" --arg advice "${advice}" '{$id, problems: [$advice]}'
  done
}

# Prints the final table from DATABASE_ROWS.
report_databases() {
  local table line down database undecided
  if [[ -z "${DATABASE_ROWS}" ]]; then
    advise 'The cluster has no databases'
    add_to_summary 'Databases: none'
    return 0
  fi
  if has_marker from-backup; then
    down=$(jq -r 'select(.down).id' <<<"${DATABASE_ROWS}")
    for database in ${down}; do print_deletion_commands "${database}"; done
    DATABASE_ROWS=$(jq -c 'if .down then
      .problems |= ["no instance is running: if it was deleted after the backup, use the commands above"] + .
      else . end' <<<"${DATABASE_ROWS}")
  fi
  table=$(jq_format_database_table -sr <<<"${DATABASE_ROWS}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
  jq_list_remarks -sr <<<"${DATABASE_ROWS}" | while read -r line; do info "${line}"; done
  line=$(jq_summarize_databases -sr <<<"${DATABASE_ROWS}")
  add_to_summary "Databases: ${line}"
  undecided=$(jq -sr 'map(select(.needs_repair).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${undecided}" ]]; then add_to_summary "Decision: ${undecided}"; fi
}

# A database looks healthy again once the cause is fixed, but the rows that were written meanwhile stay missing.
# Prints a database and a note for each such finding, unless it has been noted.
list_new_repair_notes() {
  local notes database note
  notes=$(jq -r '"\(.id) \(.new_repairs[]?)"' <<<"${DATABASE_ROWS}")
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do
    if ! grep -qsxF -- "${note}" "plan-recovery/repairs/${database}"; then echo "${database} ${note}"; fi
  done <<<"${notes}"
}

save_repair_notes() {
  local notes database note keys key
  notes=$(list_new_repair_notes)
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do add_repair_note "${database}" "${note}"; done <<<"${notes}"
  # Notes from other hosts have now moved to the file, which the operator can delete.
  keys=$(get_keys_below plan-recovery/repairs/ | jq -r --rawfile saved <(printf '%s' "${notes}") \
    'to_entries[] | select(.value | inside($saved)).key')
  # Change: etcdctl del plan-recovery/repairs/<instance>
  for key in ${keys}; do run etcdctl_timed del "plan-recovery/repairs/${key}"; done
}

# Requires that every database has been verified as healthy.
require_healthy_databases() {
  local broken unverified unfinished
  broken=$(jq -sr 'map(select(.problems != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${broken}" ]]; then
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken}" \
      'follow the table above, then run this script again'
  fi
  unverified=$(jq -sr 'map(select(any(.unknowns[]?; .)).id) | join(",")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unverified}" ]]; then
    report_remote_verifications
    die 75 "the Control Plane has recovered, but these databases could not be verified: ${unverified//,/, }" \
      "run this script again. If they cannot be queried from ${HOST}, check them on their own hosts, then add --skip-verification ${unverified}"
  fi
  unfinished=$(jq -sr 'map(select(.notes != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unfinished}" ]]; then advise "WARNING: the table above lists work that is left for ${unfinished}"; fi
}

# Succeeds if --apply would record something, or start the repair script. A dry run starts that too, to show its plan.
has_pending_work() {
  local notes
  notes=$(list_new_repair_notes)
  if is_dry_run && may_read_rows; then judge_rows preview; else judge_rows skip; fi
  [[ -n "${notes}" ]] || jq -se 'any(.is_pending or .approved_schema or .stalled[0])' <<<"${DATABASE_ROWS}" >/dev/null
}

# A provider that loses power may come back at another address. Nothing then resets its old connections, and TCP takes a
# quarter of an hour to give up.
restart_stalled_workers() {
  local rows="$1"
  local stalled database instance slot name sql
  stalled=$(jq -r '"\(.id) \(.stalled[]?)"' <<<"${rows}")
  while read -r database instance slot; do
    info "Restarting the Spock worker for ${slot} on ${instance}, which is waiting on a dead connection"
    name=$(jq -r .spec.database_name "${SCRATCH}/sampled-${database}.json")
    sql=$(sql_restart_worker slot="${slot}")
    # Change: psql SELECT pg_terminate_backend(...) (a Spock worker whose connection is dead; Spock starts a new one)
    run query_instance "${database}" "${instance}" "${name}" "${sql}" </dev/null
  done <<<"${stalled}"
}

verify_databases() {
  DATABASE_ROWS=$(build_database_report)
  # Rarely: rows may be missing
  save_repair_notes
  # Rarely: a subscription has not noticed that its provider was lost
  if jq -se 'any(.stalled[0])' <<<"${DATABASE_ROWS}" >/dev/null; then
    restart_stalled_workers "${DATABASE_ROWS}"
    DATABASE_ROWS=$(build_database_report)
    save_repair_notes
  fi
  # Rarely: --approve is given
  save_approved_schemas
  judge_rows apply
  report_databases
  require_healthy_databases
}
