# Sets VOTERS to the voting members.
load_voters() {
  local listing
  listing=$(get_voters)
  mapfile -t VOTERS <<<"${listing}"
}

# Requires that every voting member is healthy.
require_healthy_voters() {
  if ! poll_until "${DEADLINE_API}" 'every voting member' healthy probe_etcd_health "${VOTERS[@]}"; then
    die 75 "${LAST_STATE}" 'start that host or its Control Plane, then run this script again. If you cannot, see one-server-down.md'
  fi
}
