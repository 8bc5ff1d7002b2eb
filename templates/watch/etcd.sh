# The etcd checks of watch.sh.

# Sends an HTTP request to an etcd member. It uses only the client certificate and no login, so it works without quorum.
fetch_from_member() {
  http_request 2 --cacert certificates/ca.crt --cert certificates/etcd-user.crt --key certificates/etcd-user.key \
    --http1.1 "$@"
} 3>/dev/null

# Prints healthy, no-leader, down (no TLS handshake) or unknown.
probe_health() {
  local url="$1" response
  response=$(fetch_from_member -w ' %{time_appconnect}' "${url}/health?exclude=NOSPACE&exclude=CORRUPT")
  case "${response}" in
    '{"health":"true"'*) echo healthy ;;
    *'"reason":"RAFT NO LEADER"'*) echo no-leader ;;
    ' 0.000000') echo down ;;
    *) echo unknown ;;
  esac
}

# Prints a line HOST HEALTH CLIENT_URL PEER_URL for each address of each server. Each member is probed directly, because
# the other members still report it as active for minutes after it has lost power.
probe_all_members() { query_each_in_parallel "${!ENDPOINTS[*]}" probe_endpoint; }

# Probes the etcd member at one entry of ENDPOINTS, and prints HOST HEALTH CLIENT_URL PEER_URL.
probe_endpoint() {
  local index="$1"
  local host mode client_url peer_url state
  read -r host mode _ _ _ client_url peer_url _ <<<"${ENDPOINTS[index]}"
  if [[ "${mode}" == 'client' ]]; then return 0; fi
  state=$(probe_health "${client_url}") && echo "${host} ${state} ${client_url} ${peer_url}"
}

# Probes the etcd members, and sets HEALTH, VOTERS, UNKNOWN_MEMBERS and HEALTHY_URL (a healthy member's client URL).
# Prefers the member list of this host's etcd, if healthy: in a split brain, the others may belong to another cluster.
# Sets LOCAL_CLUSTER_ID only if the list has come from this host's etcd.
load_etcd_member_health() {
  local results host state client_url peer_url response members
  local -a local_peers=() healthy_peers=() other_peers=()
  local -A rank=([down]=0 [unknown]=1 ['no-leader']=2 [healthy]=3)
  results=$(probe_all_members)
  while read -r host state client_url peer_url; do
    if ((${rank["${state}"]} >= ${rank["${HEALTH["${host}"]:-down}"]})); then
      HEALTH["${host}"]="${state}"
    fi
    if [[ "${state}" == 'healthy' && "${host}" == "${HOST}" ]]; then
      local_peers+=("${peer_url}")
      HEALTHY_URL="${client_url}"
    elif [[ "${state}" == 'healthy' ]]; then
      healthy_peers+=("${peer_url}")
      HEALTHY_URL="${HEALTHY_URL:-${client_url}}"
    else
      other_peers+=("${peer_url}")
    fi
  done <<<"${results}"
  for peer_url in "${local_peers[@]}" "${healthy_peers[@]}" "${other_peers[@]}"; do
    response=$(fetch_from_member --include "${peer_url}/members") || continue
    members="${response##*$'\r\n'}" # the body follows the last header
    if [[ "${members}" != '[{'*'}]' ]]; then continue; fi
    if is_one_of "${peer_url}" "${local_peers[@]}" && [[ "${response,,}" =~ x-etcd-cluster-id:\ ([0-9a-f]+) ]]; then
      LOCAL_CLUSTER_ID="${BASH_REMATCH[1]}"
    fi
    load_member_list "${members}"
    return
  done
}

# Sets VOTERS and UNKNOWN_MEMBERS from etcd's member list, a JSON array of flat objects. Also probes the health of each
# member that is not in the inventory, because its vote counts too.
load_member_list() {
  local list="$1" member name
  local -a members
  IFS='}' read -ra members <<<"${list%]}"
  for member in "${members[@]}"; do
    name='(unstarted)'
    if [[ "${member}" =~ \"name\":\"([^\"]+)\" ]]; then
      name="${BASH_REMATCH[1]}"
    fi
    if [[ "${member}" != *'"isLearner":true'* ]]; then
      VOTERS+=("${name}")
    fi
    if [[ -z "${HEALTH["${name}"]:-}" ]]; then
      UNKNOWN_MEMBERS+=("${name}")
      if [[ "${member}" =~ \"clientURLs\":\[\"(https://[^\"]+)\" ]]; then
        HEALTH["${name}"]=$(probe_health "${BASH_REMATCH[1]}")
      fi
    fi
  done
}

# Prints 1 if etcd has a leader, 0 if it has none, or unknown.
probe_has_leader() {
  local quorum="$1" state row host mode peer_url
  local -A states=() running=()
  for state in "${HEALTH[@]}"; do
    states["${state}"]='yes'
  done
  if [[ -n "${states[healthy]:-}" ]]; then
    echo 1
  elif [[ -n "${states['no-leader']:-}" ]]; then
    echo 0
  elif [[ -n "${states[unknown]:-}" ]] || ((${#VOTERS[@]} == 0)); then
    echo unknown
  else
    # No client port answers, so count the members that answer on their peer port. A member that has restarted without a
    # leader answers only there. If fewer than a quorum answer, there can be no leader.
    for row in "${ENDPOINTS[@]}"; do
      read -r host mode _ _ _ _ peer_url _ <<<"${row}"
      if [[ "${mode}" == 'server' ]] && fetch_from_member "${peer_url}/members" >/dev/null; then
        running["${host}"]='yes'
      fi
    done
    if ((${#running[@]} < quorum)); then echo 0; else echo unknown; fi
  fi
}

check_quorum() {
  local voters="${#VOTERS[@]}" quorum leader name healthy=0 tolerated
  quorum=$((voters / 2 + 1))
  leader=$(probe_has_leader "${quorum}")
  if [[ "${leader}" != 'unknown' ]]; then
    add_metric etcd_has_leader "${leader}" 'Whether etcd has a leader.'
  fi
  if ((voters > 0)); then
    add_metric etcd_voters "${voters}" 'Number of voting members.'
    add_metric etcd_voters_needed "${quorum}" 'Number of voting members required for quorum.'
    PERFORMANCE_DATA+=" voters=${voters} needed=${quorum}"
  fi
  if [[ "${leader}" == 0 ]]; then
    add_check_result "${CRITICAL}" 'etcd has no leader: run triage.sh'
    return
  elif [[ "${leader}" == 'unknown' ]] || ((voters == 0)); then
    add_check_result "${UNKNOWN}" 'could not determine the state of etcd: run triage.sh'
    return
  fi
  for name in "${VOTERS[@]}"; do
    if [[ "${HEALTH["${name}"]:-}" == 'healthy' ]]; then
      healthy=$((healthy + 1))
    fi
  done
  tolerated=$((healthy > quorum ? healthy - quorum : 0))
  add_metric etcd_losses_tolerated "${tolerated}" 'Number of further member failures that quorum would survive.'
  PERFORMANCE_DATA+=" tolerated=${tolerated}"
  if ((tolerated > 0)); then
    add_check_result "${OK}" "${healthy} of ${voters} voters healthy"
  else
    add_check_result "${WARNING}" "${healthy} of ${voters} voters healthy, one more failure would lose quorum"
  fi
}

# Warns about etcd members that the inventory does not list as servers.
check_membership() {
  if ((${#VOTERS[@]} == 0)); then return 0; fi # check_quorum has already reported the failure
  add_metric etcd_unknown_members "${#UNKNOWN_MEMBERS[@]}" 'Number of members that are not servers in this bundle.'
  if ((${#UNKNOWN_MEMBERS[@]} > 0)); then
    add_check_result "${WARNING}" "etcd members unknown to this bundle (${UNKNOWN_MEMBERS[*]}): update the inventory and recompile"
  fi
}

# Exports the local member's cluster ID and voting members, so that Prometheus can detect a split brain by comparing the
# servers. This script cannot compare them itself, because the two clusters may be cut off from each other.
# The ID alone is not enough, because it can survive --force-new-cluster or a manual snapshot restore. A leader election
# changes neither value. A member without a leader exports nothing, because it accepts no writes.
export_cluster_identity() {
  local IFS=','
  if [[ "${HEALTH["${HOST}"]:-}" != 'healthy' ]]; then return 0; fi
  if [[ -n "${LOCAL_CLUSTER_ID}" ]]; then
    add_metric etcd_cluster_info 1 'The cluster of the local etcd member, while that member has a leader.' \
      "etcd_cluster_id=\"${LOCAL_CLUSTER_ID}\",voters=\"${VOTERS[*]}\""
  else
    add_check_result "${UNKNOWN}" 'could not read the cluster ID of the local etcd member'
  fi
}

# Checks etcd's alarms and quota. During an alarm, etcd rejects writes but keeps its leader, so the quorum check would
# not notice.
check_etcd_alarms_and_quota() {
  local response alarm_help='Whether etcd has raised an alarm.' size quota percent
  if [[ -z "${HEALTHY_URL}" ]]; then return 0; fi # check_quorum has already reported the failure
  response=$(fetch_from_member "${HEALTHY_URL}/health?serializable=true")
  if [[ "${response}" =~ \"reason\":\"ALARM\ ([A-Z]+) ]]; then
    add_check_result "${CRITICAL}" "etcd has raised the ${BASH_REMATCH[1]} alarm and rejects writes"
    add_metric etcd_alarm_active 1 "${alarm_help}"
  elif [[ "${response}" == '{"health":"true"'* ]]; then
    add_metric etcd_alarm_active 0 "${alarm_help}"
  else
    add_check_result "${UNKNOWN}" 'could not read the etcd alarms'
  fi

  response=$(fetch_from_member "${HEALTHY_URL}/metrics" | awk '
    $1 == "etcd_mvcc_db_total_size_in_bytes" { size = $2 }
    $1 == "etcd_server_quota_backend_bytes" { quota = $2 }
    END { if (size > 0 && quota > 0) printf "%.0f %.0f", size, quota }')
  if [[ -z "${response}" ]]; then
    add_check_result "${UNKNOWN}" 'could not read the etcd quota'
    return
  fi
  read -r size quota <<<"${response}"
  percent=$((size * 100 / quota))
  add_metric etcd_database_bytes "${size}" 'Size of the etcd database.'
  add_metric etcd_quota_bytes "${quota}" 'Size at which etcd stops accepting writes.'
  PERFORMANCE_DATA+=" quota_used=${percent}%"
  if ((percent >= 80)); then
    add_check_result "${WARNING}" "etcd uses ${percent}% of its quota: defragment it"
  fi
}
