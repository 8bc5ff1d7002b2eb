# Prints NAME CLIENT_URLS for each voting member. The peer port is tried first, because it needs no login. etcdctl is
# the fallback, because a client host may be unable to reach the peer port.
list_voting_members() {
  local voters
  voters=$(etcd_http_request 5 --http1.1 "${PEER_URL_OF["${RECOVERY_HOST}"]}/members" \
    | jq -ner '[input[] | select(.name and (.isLearner | not)) | "\(.name) \(.clientURLs | join(","))"][]' 2>/dev/null) \
    || voters=$(etcdctl_timed member list | awk -F ', ' '$2 == "started" && $NF == "false" { print $3, $5 }') || return
  echo "${voters}"
}

# Sets VOTERS to the voting members.
load_voters() {
  local listing
  listing=$(list_voting_members | cut -d ' ' -f 1 | sort -V)
  mapfile -t VOTERS <<<"${listing}"
}

# Exits unless every voting member is healthy.
require_healthy_voters() {
  if ! poll_until "${DEADLINE_API}" 'every voting member to be healthy' healthy probe_etcd_health "${VOTERS[@]}"; then
    die_timed_out "${LAST_STATE}" \
      'if that host is down, start it, or see one-server-down.md. If it is up, run triage.sh there. Then run this script again'
  fi
}
