# The network probes of triage.sh. A probe's name, such as api.2, ends with the index of its address in ENDPOINTS.
# Whether an etcd member has a leader comes from probe_etcd_member, as in a recovery. The rest adds details to the report.

start_network_probes() {
  local row mode api_url client_url peer_url
  for row in "${!ENDPOINTS[@]}"; do
    read -r _ mode _ _ api_url client_url peer_url _ <<<"${ENDPOINTS[row]}"
    if [[ "${mode}" == 'server' ]]; then
      start_probe "member.${row}" collect_member_state "${client_url}" "${peer_url}"
      start_probe "client.${row}" collect_term_and_time "${client_url}"
      start_probe "metrics.${row}" collect_metrics "${client_url}"
      start_probe "peer.${row}" collect_membership "${peer_url}"
    elif ((row >= 100)); then
      continue # client hosts do not count towards quorum, and too many probes would slow down those of the servers
    fi
    start_probe "api.${row}" collect_api_status "${api_url}"
  done
}

# Prints a port's state, and ends this probe if the port is not open. Even `closed` is useful: the machine is up.
# A provisional state is printed first, in case the probe is killed while it waits. That state is `unreachable` for an
# IP address. For a host name it is `null` (unknown), because the delay might come from DNS.
require_open_port() {
  local url="$1" authority="${1#*://}"
  local port
  local -A in_report=([open]='open' [refused]='closed' [silent]='unreachable')
  if is_host_name "${authority%:*}"; then echo 'port null'; else echo 'port unreachable'; fi
  if ! port=$(probe_port "${url}" "${LIMIT}"); then
    echo 'port null'
    exit 1
  fi
  echo "port ${in_report["${port}"]}"
  if [[ "${port}" != 'open' ]]; then exit 0; fi
}

collect_api_status() {
  local url="$1"
  require_open_port "${url}"
  api_request "${LIMIT}" -o /dev/null -w 'http %{http_code}\n' "${url}/v1/hosts"
}

collect_member_state() {
  local client_url="$1" peer_url="$2"
  local listening
  listening=$(get_listening_endpoints "${LIMIT}" "${client_url}" "${peer_url}")
  if [[ -n "${listening}" ]]; then probe_etcd_member "${client_url}" "${peer_url}" "${LIMIT}"; fi
}

# Requests an etcd member's member list, which needs neither a leader nor a login. The response has the raft term and the
# member's time. The local time follows, for comparing the two hosts' clocks.
collect_term_and_time() {
  local url="$1"
  require_open_port "${url}"
  etcd_http_request "${LIMIT}" -S --include --data-binary '{"linearizable": false}' "${url}/v3/cluster/member/list"
  date '+%nreceived %s'
}

collect_metrics() {
  local url="$1"
  etcd_http_request "${LIMIT}" "${url}/metrics" | filter_metrics
}

# Reads etcd's Prometheus metrics from stdin, and prints those that the triage report uses as "KEY VALUE" lines.
filter_metrics() {
  sed -n -e 's/^etcd_server_has_leader /hasLeader /p' \
    -e 's/^etcd_debugging_mvcc_current_revision /revision /p' \
    -e 's/^etcd_debugging_mvcc_keys_total /keys /p' \
    -e 's/^etcd_server_proposals_applied_total /raftIndex /p' \
    -e 's/^etcd_server_proposals_committed_total /committed /p' \
    -e 's/^etcd_mvcc_db_total_size_in_bytes /databaseBytes /p' \
    -e 's/^etcd_server_id{server_id=\("[0-9a-f]*"\)}.*/memberId \1/p'
}

# Asks an etcd member's peer port for the members' URLs. The response's header has the cluster ID.
collect_membership() {
  local url="$1"
  require_open_port "${url}"
  etcd_http_request "${LIMIT}" --http1.1 --include "${url}/members"
}
