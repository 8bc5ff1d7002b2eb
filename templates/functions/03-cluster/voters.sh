# Sets VOTERS to the voting members.
load_voters() {
  local listing
  listing=$(get_voters)
  mapfile -t VOTERS <<<"${listing}"
}

# Requires that every voting member is healthy.
require_healthy_voters() {
  if ! poll_until "${DEADLINE_API}" 'every voting member' healthy probe_etcd_health "${VOTERS[@]}"; then
    die 75 "${LAST_STATE}" \
      'if that host is down, start it, or see one-server-down.md. If it is up, run triage.sh there. Then run this script again'
  fi
}
