# An --approve ID stays in shell histories and in jobs, and the same kind of difference can appear again later. So an ID
# is a hash of what the operator was shown, and is used up once it has been applied. etcd keeps the used IDs of each
# database. If a later choice would get a used ID, that ID is hashed again, so the old command matches no choice.

# Prints the used IDs as a JSON array, or fails.
get_used_approvals() {
  local database="$1"
  retry_once get_record "plan-recovery/approvals/${database}" | jq -sc 'add // []'
}

# Records these IDs, given as a JSON array, as used.
use_up_approvals() {
  local database="$1" ids="$2"
  local used updated
  if [[ "${ids}" == '[]' ]]; then return 0; fi
  used=$(get_used_approvals "${database}") || die_etcd_unreadable
  updated=$(jq -nc 'input + input | unique' <<<"${used} ${ids}")
  if [[ "${updated}" == "${used}" ]]; then return 0; fi
  # Rarely: an approved choice has been applied
  # Change: etcdctl put plan-recovery/approvals/${database}
  run etcdctl_timed put "plan-recovery/approvals/${database}" <<<"${updated}"
}

# Prints the ID of the choice that this text describes, or fails. Choices on rows get their IDs in the same way from
# make_id in offer-choices.sql, because their description never leaves Postgres.
get_approval_id() {
  local database="$1" description="$2"
  local used hash
  used=$(get_used_approvals "${database}") && hash=$(sha256sum <<<"${database} ${description}") || return
  while [[ "${used}" == *"\"${hash:0:8}\""* ]]; do hash=$(sha256sum <<<"${hash}") || return; done
  echo "${hash:0:8}"
}
