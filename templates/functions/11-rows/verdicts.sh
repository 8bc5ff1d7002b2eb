# The repair script saves the result of comparing a database's rows in etcd, under plan-recovery/verdicts/. Verification
# can then report that result without reading any rows.

# Prints the saved result of a database's last row comparison, or {}. For its fields, see jq_build_verdict.
get_comparison_result() {
  local database="$1"
  retry_once get_etcd_value "plan-recovery/verdicts/${database}" | jq -sc 'add // {}' || die_etcd_unreadable
}

save_comparison_result() {
  local database="$1" verdict="$2"
  # Change: etcdctl put plan-recovery/verdicts/${database}
  run etcdctl_timed put "plan-recovery/verdicts/${database}" <<<"${verdict}"
}

# Prints the evidence for deciding whether a database's rows must be compared, or fails. The argument `primaries` is
# JSON that maps each node to its primary instance. The output is an object with these fields:
#   verdict   the result of the last comparison
#   notes     the saved warnings about missing rows
#   losses    the recorded missed commits
#   nodes     each node's result of sql_find_irregularities
gather_row_divergence_evidence() {
  local database="$1" database_name="$2" primaries="$3"
  local verdict losses age listing instance checked sql answers notes
  local -a questions=()
  verdict=$(get_comparison_result "${database}") && losses=$(get_recorded_missed_commits "${database}") || return
  age=$(get_incident_age) || return
  notes=$(get_missing_rows_warnings "${database}") || return
  listing=$(jq -r 'input.checked as $checked | to_entries[] | "\(.value) \($checked[.key] // "")"' \
    <<<"${primaries} ${verdict}") || return
  while read -r instance checked; do
    sql=$(sql_find_irregularities checked="${checked}" incident_age="${age}") || return
    questions+=("${instance}" found "${sql}")
  done <<<"${listing}"
  answers=$(ask_instances 30 "${database}" "${database_name}" "${questions[@]}") || return
  jq -nce --arg notes "${notes}" '(input | select(all(.found))) as $answers | {verdict: input, losses: input, $notes,
    nodes: [input | to_entries[] | {node: .key, instance: .value} + $answers[.value].found]}' \
    <<<"${answers} ${verdict} ${losses} ${primaries}"
}
