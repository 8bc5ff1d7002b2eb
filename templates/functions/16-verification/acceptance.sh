# Lets the operator accept REPAIR and AT RISK findings with --accept ID. recover.sh exits with 0 only once every such
# finding is corrected or accepted. An ID covers only the findings that were shown with it. An acceptance expires when
# the finding disappears, or when a new recovery begins. If the finding returns, it is reported again.
# A saved warning about missing rows is different, because it describes a past event: accepting it closes it for good.

# Updates the verification reports in REPORTS: marks the accepted findings, and adds an --accept ID for any other REPAIR
# or AT RISK findings. Pass `apply` as the `mode` if verification has saved its new warnings about missing rows.
# Otherwise pass `preview`, and those warnings are read from the reports.
mark_accepted_findings() {
  local mode="$1"
  local databases database report others id ids=''
  # Offer an --accept ID only on the recovery host, because only recover.sh on that host takes the option. Other hosts
  # verify only databases that the recovery host cannot query, so an ID from them would be useless.
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then return 0; fi
  databases=$(jq -r 'select(.accepted_findings[0] or any(.findings[].status; IN("repair", "at risk"))).id' <<<"${REPORTS}")
  for database in ${databases}; do
    report=$(add_finding_identities "${database}" "${mode}")
    id=$(get_acceptance_id "${database}" "${report}")
    ids+=" ${id}"
    report=$(jq_mark_accepted -c --arg id "${id}" --arg given "${OPTIONS[--accept]:-}" <<<"${report}")
    others=$(jq -c --arg id "${database}" 'select(.id != $id)' <<<"${REPORTS}")
    REPORTS="${others:+${others}$'\n'}${report}"
  done
  warn_of_unknown_acceptance_ids "${ids}"
}

# Prints a database's verification report, and adds an `identity` to each finding that the operator can accept. A later
# run uses the identity to recognize an accepted finding.
add_finding_identities() {
  local database="$1" mode="$2"
  local notes
  notes=$(get_missing_rows_warnings "${database}") || return
  jq_identify_findings -c --arg database "${database}" --arg mode "${mode}" --arg notes "${notes}" <<<"${REPORTS}"
}

# Prints the ID with which the operator can --accept a database's remaining findings, or nothing if none remain.
get_acceptance_id() {
  local database="$1" report="$2"
  local unaccepted
  unaccepted=$(jq -r '([.findings[].identity | values] - [.accepted_findings[]?] | unique)[]' <<<"${report}") || return
  if [[ -z "${unaccepted}" ]]; then return 0; fi
  get_approval_id "${database}" "${RECOVERY_ID} ${unaccepted}" || die_etcd_unreadable
}

# Saves in etcd which findings the operator has accepted, for each database where that list has changed.
save_changed_acceptances() {
  local changed report
  changed=$(jq -c 'select(any(.actions[]; . == "accept"))' <<<"${REPORTS}")
  while IFS= read -r report && [[ -n "${report}" ]]; do
    # Rarely: --accept is given, or an accepted finding is gone
    save_accepted_findings "${report}" </dev/null
  done <<<"${changed}"
}

# Saves a database's accepted findings in etcd, and records the --accept ID so that it cannot be used again.
save_accepted_findings() {
  local report="$1"
  local fields database ids record warnings findings finding
  # The identity of the warnings is their text. They are marked in their own keys, so the record leaves them out.
  warnings=$(jq -r 'first(.findings[] | select(.rule == "repair-note" and .is_accepted).identity)' <<<"${report}")
  fields=$(jq -r --arg recovery "${RECOVERY_ID}" --arg warnings "${warnings}" \
    '"\(.id) \([.used_acceptance_id | values]) \({$recovery, findings: (.accepted_findings - [$warnings])})"' <<<"${report}")
  read -r database ids record <<<"${fields}"
  record_approval_ids_as_applied "${database}" "${ids}"
  put_warnings_in_etcd "${database}" "${warnings}" "${RECOVERY_ID}"
  # Change: etcdctl put plan-recovery/accepted/<database>
  run etcdctl_timed put "plan-recovery/accepted/${database}" <<<"${record}"
  if [[ "${ids}" == '[]' ]]; then return 0; fi
  findings=$(jq -r '.findings[] | select(.is_accepted).text' <<<"${report}")
  while IFS= read -r finding; do log "The operator has accepted in database ${database}: ${finding}"; done <<<"${findings}"
}

warn_of_unknown_acceptance_ids() {
  local ids="$1" given="${OPTIONS[--accept]:-}"
  local id
  for id in ${given//,/ }; do
    if is_listed "${id}" "${ids}"; then continue; fi
    warn "--accept ${id} accepts nothing. Either that ID has been used, or the findings have changed since it was shown"
  done
}
