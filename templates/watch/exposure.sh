# Reports how many host failures would cost quorum, stop a database's writes or destroy its last copy. The numbers come
# from a file that the last rehearsal has written.

check_host_failure_tolerance() {
  local kind name read_only last_copy off_host age
  if [[ ! -r plan-recovery/exposure ]]; then return 0; fi # check_rehearsal warns if no rehearsal has run
  while read -r kind name read_only last_copy off_host age; do
    if [[ "${kind}" == 'database' ]]; then
      check_database_failure_tolerance "${name}" "${read_only}" "${last_copy}" "${off_host}" "${age}"
    else
      add_metric losses_to_lose_quorum "${read_only}" 'Fewest hosts whose loss ends the quorum.' "quorum=\"${name,,}\""
    fi
  done <plan-recovery/exposure
}

check_database_failure_tolerance() {
  local database="$1" read_only="$2" last_copy="$3" off_host="$4" age="$5"
  local label="database=\"${database}\"" help='Whether the database has a pgBackRest repository outside its own hosts.'
  add_metric database_losses_to_read_only "${read_only}" 'Fewest hosts whose loss stops all writes.' "${label}"
  add_metric database_losses_to_last_copy "${last_copy}" 'Fewest hosts whose loss takes every instance.' "${label}"
  if [[ "${off_host}" == 'no' ]]; then
    add_metric database_off_host_repository 0 "${help}" "${label}"
    if ((last_copy <= 1)); then add_check_result "${WARNING}" "database ${database} has only one copy of its data and no off-host repository"; fi
    return
  elif [[ "${off_host}" == 'yes' ]]; then
    add_metric database_off_host_repository 1 "${help}" "${label}"
  fi
  if [[ "${age}" =~ ^[0-9]+$ ]]; then
    add_metric database_backup_age_seconds "${age}" 'Age of the newest backup, at the last rehearsal.' "${label}"
  fi
  if [[ "${off_host}" == 'yes' ]] && { [[ ! "${age}" =~ ^[0-9]+$ ]] || ((age > 8 * DAY)); }; then
    add_check_result "${WARNING}" "the last rehearsal found no backup of database ${database} from the 8 days before it"
  fi
}

# Warns about each database that could not get a lost node back as a new copy. Reads two counts that the last rehearsal
# has saved for each database: `blocking` problems prevent a copy, and `all` also includes those that only might.
check_node_rebuild_blockers() {
  local database blocking all
  if [[ ! -r plan-recovery/obstacles ]]; then return 0; fi
  while read -r database blocking all; do
    add_metric database_rebuild_obstacles "${blocking}" 'What keeps a lost node from being rebuilt.' "database=\"${database}\""
    add_metric database_rebuild_risks "$((all - blocking))" 'What may make a rebuild fail.' "database=\"${database}\""
    if ((blocking > 0)); then
      add_check_result "${WARNING}" "a lost node of database ${database} could not be rebuilt: the output of the rehearsal says why"
    fi
  done <plan-recovery/obstacles
}
