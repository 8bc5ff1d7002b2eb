# Calls one of etcd's HTTP endpoints. These work without quorum, because they need only a client certificate. etcdctl
# fails without quorum, because it must log in, and a login needs quorum.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Asks the etcd member at a client URL whether it has a leader. Prints yes, no, or silent if there is no usable answer.
probe_etcd_has_leader() {
  local client_url="$1" seconds="${2:-2}"
  local health
  health=$(etcd_http_request "${seconds}" "${client_url}/health?exclude=NOSPACE&exclude=CORRUPT") \
    || is_http_or_network_error || return
  case "${health}" in
    *'"health":"true"'*) echo yes ;;
    *'RAFT NO LEADER'*) echo no ;;
    *) echo silent ;;
  esac
}

# Prints the voting members that an etcd member knows of, separated by commas. This asks the peer port, which answers
# even without a leader.
get_known_voters() {
  local peer_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

# Prints an etcd member's current revision, read from its /metrics endpoint.
get_revision_from_metrics() {
  local client_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" "${client_url}/metrics" \
    | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f\n", $2; found = 1 } END { exit !found }'
}

# Prints an etcd member's revision, read from its peer port. This works even if the member has had no leader since it
# started. Its client port does not answer in that state.
get_revision_from_peer_port() {
  local peer_url="$1" seconds="${2:-${DEADLINE_ETCD}}"
  etcd_http_request "${seconds}" --http1.1 -X GET --data-binary '{}' "${peer_url}/members/hashkv" \
    | jq -ne 'input.header.revision | numbers' 2>/dev/null
}

# Prints the state of a server, from the first of its addresses that answers:
#   serving                          it has a leader
#   running REVISION VOTERS LEADER   its etcd answers, but shows no leader. REVISION may be `unknown`. LEADER is `no`
#                                    if etcd reported "no leader", or `silent` if only its peer port answers
#   uninitialized                    it has no data
#   unreachable                      no port accepts a connection, which does not prove that it is off
#   unknown                          a port is open, but there is no usable answer
# The default connection timeout, 1.3 s, leaves time for TCP to retransmit one lost packet.
probe_server() {
  local host="$1" seconds="${2:-1.3}"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # If this host's IP address has changed, its certificate may not cover the new one yet, so probe it on loopback.
  if [[ "${host}" == "${HOST}" ]] && has_own_address_changed; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    client_url=$(get_url_with_address "${CLIENT_URL_OF["${host}"]}" "${address}") || return
    peer_url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${address}") || return
    listening=$(get_listening_endpoints "${seconds}" "${api_url}" "${client_url}" "${peer_url}") || return
    if [[ -n "${listening}" ]]; then
      probe_server_at_urls "${api_url}" "${client_url}" "${peer_url}" || return
      return
    fi
  done
  echo unreachable
}

# Does the work of probe_server for one address with an open port. If etcd has not said whether it has a leader, the API
# is asked too, because it serves only with quorum.
probe_server_at_urls() {
  local api_url="$1" client_url="$2" peer_url="$3"
  local state api_state='silent'
  state=$(probe_etcd_member "${client_url}" "${peer_url}") || return
  if [[ "${state}" == 'unknown' || "${state}" == *' silent' ]]; then api_state=$(probe_api "${api_url}" 2) || return; fi
  case "${api_state}:${state}" in
    serving:* | uninitialized:unknown) echo "${api_state}" ;;
    *) echo "${state}" ;;
  esac
}

# Prints the state of one etcd member: `serving`, `running ...` or `unknown`, as described for probe_server. Every script
# of a recovery, and triage.sh, judges a member with this probe. `seconds` optionally limits each request.
probe_etcd_member() {
  local client_url="$1" peer_url="$2" seconds="${3:-}"
  local has_leader voters revision
  has_leader=$(probe_etcd_has_leader "${client_url}" "${seconds}") || return
  if [[ "${has_leader}" == 'yes' ]]; then
    echo serving
  elif voters=$(get_known_voters "${peer_url}" "${seconds}"); then
    if [[ "${has_leader}" == 'silent' ]] || ! revision=$(get_revision_from_metrics "${client_url}" "${seconds}"); then
      revision=$(retry_once get_revision_from_peer_port "${peer_url}" "${seconds}") || revision='unknown'
    fi
    echo "running ${revision} ${voters} ${has_leader}"
  else
    echo unknown
  fi
}

# Probes servers in parallel. Stores the results by host in STATE_OF, REVISION_OF, VOTERS_OF and HAS_LEADER_OF.
probe_etcd_servers() {
  local servers="$1" seconds="${2:-}"
  local answers host state revision voters has_leader
  declare -gA STATE_OF=() REVISION_OF=() VOTERS_OF=() HAS_LEADER_OF=()
  if [[ -z "${servers}" ]]; then return; fi
  answers=$(query_each_in_parallel "${servers}" describe_server "${seconds}")
  while read -r host state revision voters has_leader; do
    STATE_OF["${host}"]="${state}"
    REVISION_OF["${host}"]="${revision:-unknown}"
    VOTERS_OF["${host}"]="${voters}"
    # shellcheck disable=SC2034  # not every script reads it
    HAS_LEADER_OF["${host}"]="${has_leader}"
    debug "${host}: ${STATE_OF["${host}"]}, revision ${REVISION_OF["${host}"]}, voters ${VOTERS_OF["${host}"]:-unknown}"
  done <<<"${answers}"
}

# Probes a server, and prints its name and state on one line, such as `host-2 serving`.
describe_server() {
  local seconds="$1" host="$2"
  printf '%s ' "${host}"
  probe_server "${host}" "${seconds}"
}

# Prints the other servers that were in the given state when they were last probed.
get_other_servers_in_state() {
  local state="$1"
  local other
  for other in "${OTHER_SERVERS[@]}"; do
    if [[ "${STATE_OF["${other}"]:-}" == "${state}" ]]; then echo "${other}"; fi
  done | paste -sd ' '
}
