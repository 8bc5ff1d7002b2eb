# The operator approves a repair by passing its ID to --approve. That command stays in shell histories and automated
# jobs, and must not approve a similar difference later. So an ID is a hash of what the operator was shown, and can be
# applied only once. etcd keeps each database's applied IDs. If a new repair would get one of those IDs, its ID is
# hashed again, so that the old command approves nothing.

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

# Prints the ID that the operator must pass to --approve to accept a difference between nodes, or fails. The ID is a
# hash of the argument `description`. make_approval_id in offer-choices.sql does the same for row repairs, whose
# descriptions never leave Postgres.
get_approval_id() {
  local database="$1" description="$2"
  local used hash
  used=$(get_used_approval_ids "${database}") && hash=$(sha256sum <<<"${database} ${description}") || return
  while [[ "${used}" == *"\"${hash:0:8}\""* ]]; do hash=$(sha256sum <<<"${hash}") || return; done
  echo "${hash:0:8}"
}
