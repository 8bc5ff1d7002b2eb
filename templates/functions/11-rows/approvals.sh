# Makes each approval of a repair work only once. The operator approves a repair with --approve ID. That command stays
# in shell histories and automated jobs, and must not approve a similar repair later. So the ID is a hash of what the
# operator was shown, and etcd lists the IDs that each database has used. If a new repair's ID is on that list, the ID
# is hashed again to get an unused one.

# Prints the --approve IDs that have already been applied to a database, as a JSON array. Fails if etcd does not answer.
get_used_approval_ids() {
  local database="$1"
  retry_once get_etcd_value "plan-recovery/approvals/${database}" | jq -sc 'add // []'
}

# Records in etcd that these --approve IDs (a JSON array) have been applied, so that they cannot approve anything again.
record_approval_ids_as_applied() {
  local database="$1" ids="$2"
  local used updated
  if [[ "${ids}" == '[]' ]]; then return 0; fi
  used=$(get_used_approval_ids "${database}") || die_etcd_unreadable
  updated=$(jq -nc 'input + input | unique' <<<"${used} ${ids}")
  if [[ "${updated}" == "${used}" ]]; then return 0; fi
  # Rarely: an approved choice has been applied
  # Change: etcdctl put plan-recovery/approvals/${database}
  run etcdctl_timed put "plan-recovery/approvals/${database}" <<<"${updated}"
}

# Prints an unused --approve ID, with which the operator can accept the difference between nodes in `description`.
# Row repairs get their IDs from make_approval_id in offer-choices.sql instead, because their descriptions must stay
# inside Postgres.
get_approval_id() {
  local database="$1" description="$2"
  local used hash
  used=$(get_used_approval_ids "${database}") && hash=$(sha256sum <<<"${database} ${description}") || return
  while [[ "${used}" == *"\"${hash:0:8}\""* ]]; do hash=$(sha256sum <<<"${hash}") || return; done
  echo "${hash:0:8}"
}
