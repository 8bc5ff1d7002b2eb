# Writes plan-recovery/rehearsal-report.txt, a dated report of the last rehearsal, for auditors. The report is only for
# people: watch.sh reads plan-recovery/rehearsal instead.

# Sets the variables that the report is made from. The checks fill in the rest as they run.
initialize_rehearsal_report() {
  REHEARSAL_BUNDLE='unknown' REHEARSAL_BACKUP_TIME='' REHEARSAL_CHECKED=() REHEARSAL_NOT_CHECKED=()
  REHEARSAL_STARTED=$(date +%s)
  REHEARSAL_BUNDLE=$(get_bundle_digest) || REHEARSAL_BUNDLE='unknown: could not match the scripts with SHA256SUMS'
}

# Replaces the previous report with a report that says UNFINISHED. If this script is killed or the host loses power,
# nobody can then mistake an earlier result for the current result.
begin_rehearsal_report() { write_rehearsal_report UNFINISHED ''; }

# Writes the final report. The rehearsal counts as passed only if the script has also ended without an error.
end_rehearsal_report() {
  local status="$1" ended="$2"
  local errors
  if [[ "${REHEARSAL_RESULT}" == 'passed' ]] && ((status == 0)); then
    write_rehearsal_report PASSED "${ended}"
  else
    errors=$(<"${ERROR_FILE}")
    errors="${errors:-the script was interrupted, or stopped with status ${status}}"
    write_rehearsal_report FAILED "${ended}" "${errors//$'\n'/; }"
  fi
}

# Writes the rehearsal report. Removes the old one first, so that a full disk cannot leave an earlier success in place.
write_rehearsal_report() {
  local result="$1" ended="$2" errors="${3:-}"
  run rm -f -- plan-recovery/rehearsal-report.txt
  format_rehearsal_report "${result}" "${ended}" "${errors}" | run write_file plan-recovery/rehearsal-report.txt
}

# These two functions add a line to the report, under "Checked" or "Not checked". A check calls them only once it knows
# its outcome, so that the report never lists a check that has not run.
add_completed_check() { REHEARSAL_CHECKED+=("$1"); }

add_omitted_check() { REHEARSAL_NOT_CHECKED+=("$1"); }

format_rehearsal_report() {
  local result="$1" ended="$2" errors="$3"
  local -a omitted=("${REHEARSAL_NOT_CHECKED[@]}")
  printf '%s\n\n' 'Rehearsal report: a test restore of the pgEdge Control Plane from a backup'
  print_report_field Result "${result}"
  if [[ -n "${errors}" ]]; then print_report_field Reason "${errors}"; fi
  print_report_time Started "${REHEARSAL_STARTED}"
  print_report_time Ended "${ended}"
  print_report_field Cluster "${CLUSTER}"
  print_report_field Host "${HOST}"
  print_report_field Bundle "${REHEARSAL_BUNDLE}"
  print_report_field Backup "${BACKUP_FILE:-none was selected}"
  if [[ -n "${BACKUP_FILE}" ]]; then print_report_field Stored 'on this host, not encrypted'; fi
  if [[ -n "${REHEARSAL_BACKUP_TIME}" ]]; then
    print_report_time Taken "${REHEARSAL_BACKUP_TIME}"
    print_report_field Revision "${BACKUP_REVISION}"
  fi

  printf '\n%s\n' 'Checked'
  printf -- '- %s\n' "${REHEARSAL_CHECKED[@]:-Nothing.}"

  if [[ "${result}" != 'PASSED' ]]; then omitted+=('Every check that the rehearsal did not reach.'); fi
  printf '\n%s\n' 'Not checked'
  printf -- '- %s\n' "${omitted[@]}" \
    'Postgres data. The backup has none, and no pgBackRest backup was restored.' \
    'Starting the Control Plane on the restored data, rejoining the other hosts, and promoting replicas.' \
    'A restore on another machine, and the backups of the other servers.'
  printf '\n%s\n' 'This report describes only the time above. It is out of date after 14 days, or after the next rehearsal.'
}

print_report_field() {
  local label="$1" value="$2"
  printf '%-10s%s\n' "${label}:" "${value}"
}

# Prints a time in epoch seconds as UTC, or nothing if the time is not known.
print_report_time() {
  local label="$1" epoch="$2"
  if [[ -n "${epoch}" ]]; then TZ=UTC0 printf '%-10s%(%F %T)T UTC\n' "${label}:" "${epoch}"; fi
}
