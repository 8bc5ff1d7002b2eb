etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

# Runs etcdctl with a timeout in seconds. On failure, saves the arguments and the line numbers of the callers, so that
# report_failed_read can say which request has failed.
etcdctl_within() {
  local seconds="$1"
  local limit status=0
  seconds=$(add_time_for_name_lookup "${seconds}") || return
  limit="$((seconds * ${WAIT_FACTOR:-1}))s"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${limit}" --command-timeout "${limit}" "${@:2}" || status=$?
  if ((status != 0)) && [[ -n "${SCRATCH:-}" ]]; then
    printf '%s\n' "${BASH_LINENO[*]}" "${*:2}" >"${SCRATCH}/failed-etcd-request"
  fi
  return "${status}"
}

# Adds 10 s to a timeout if etcdctl's endpoint is a host name. The name lookup counts towards etcdctl's timeout, and
# takes 5 s for each dead name server.
add_time_for_name_lookup() {
  local seconds="$1"
  if [[ "${ETCDCTL_ENDPOINTS:-}" =~ //[0-9.-]*[A-Za-z][^/:]*:[0-9]+$ ]]; then seconds=$((seconds + 10)); fi
  echo "${seconds}"
}

# Prints ID, PEER_URL, `voter` or `learner`, and NAME for each etcd member. A member that has never started has no name,
# and is listed as a learner. This parses etcdctl's text output rather than JSON, because jq rounds 64-bit IDs.
get_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
}

get_voters() { get_members | awk '$3 == "voter" { print $4 }' | sort; }

# Prints the etcd members that have a server's name or peer URL, in the format of get_members.
get_etcd_members_of_host() {
  local host="$1"
  get_members | awk -v name="${host}" -v url="${PEER_URL_OF["${host}"]}" \
    '$4 == name "" || index("," $2 ",", "," url ",")'
}

# Prints a server's role in the etcd cluster: voter, learner or absent.
probe_etcd_member_role() {
  local host="$1"
  local entry role
  entry=$(get_etcd_members_of_host "${host}" 2>/dev/null) || return
  read -r _ _ role _ <<<"${entry}"
  echo "${role:-absent}"
}

# Removes any etcd learner that a failed join of this server has left behind, because it would block every later join.
remove_stale_learner() {
  local host="$1"
  local ids id
  ids=$(get_etcd_members_of_host "${host}" | awk '$3 == "learner" { print $1 }')
  # Rarely: a failed join has left a learner
  # Change: etcdctl member remove <learner>
  for id in ${ids}; do run etcdctl_timed member remove "${id}"; done
}

require_sole_voting_member() {
  local voters
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then
    die 78 "the voting members are ${voters:-none}, but ${HOST} should be the only one" \
      "roll back with rollback.sh, then start again with ${PREPARE_SCRIPT}"
  fi
}

# Prints `healthy` if etcd on each of the servers can serve a linearizable read, or else the first that cannot.
probe_etcd_health() { query_each_in_parallel "$*" probe_member_health | print_first_unhealthy_status; }

# Prints `healthy`, or why a server's etcd is not. This checks the same as `etcdctl endpoint health`, without a login.
probe_member_health() {
  local host="$1"
  local client_url health='' reason
  if client_url=$(get_client_url "${host}") && health=$(etcd_http_request 10 "${client_url}/health") \
    && [[ "${health}" == *'"health":"true"'* ]]; then
    echo healthy
  else
    reason=$(jq -r '.reason // empty' <<<"${health}" 2>/dev/null) || reason=''
    echo "etcd on ${host} is not healthy${reason:+: ${reason}}"
  fi
}

# Prints the etcd client URL of a server. A server that was added after the recovery is not in the inventory, so its URL
# is read from the member list.
get_client_url() {
  local host="$1"
  if [[ -n "${CLIENT_URL_OF["${host}"]:-}" ]]; then
    echo "${CLIENT_URL_OF["${host}"]}"
  else
    etcdctl_timed member list | awk -F ', ' -v name="${host}" '$3 == name "" { print $5 }'
  fi
}

report_fault_tolerance() {
  local count="$1"
  local state
  state="${count} of ${#SERVERS[@]} servers are voting members"
  if ((count == 1)); then state="1 of ${#SERVERS[@]} servers is a voting member"; fi
  if ((count < 3)); then
    state+='; the cluster cannot survive another server failure'
  else
    state+="; the cluster tolerates the loss of $(((count - 1) / 2)) of them"
  fi
  advise "${state}"
  record_event voters text="${state}"
  add_to_summary "Cluster: ${state}"
  # recover.sh adds the servers one at a time, so the cluster normally has two voting members for a while. When
  # recover.sh runs the scripts, only the final verification therefore warns about having two.
  if ((count == 2)) && { ! is_run_by_recover_sh || [[ "${JOB}" == 'verify' ]]; }; then
    warn 'with two voting members, stopping either loses quorum. Add a third as soon as you can'
  fi
}

# Prints the Control Plane's etcd_key_root, the prefix of all its etcd keys, which is usually empty. The prefix is found
# by looking for the key of this host's own record.
get_etcd_key_prefix() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Caches the prefix of the Control Plane's etcd keys in KEY_ROOT. Otherwise each later read would need another etcd
# request, with its own login, to look it up.
load_etcd_key_prefix() {
  KEY_ROOT=$(retry_once get_etcd_key_prefix) || die_timed_out "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again'
}

# Prints what the Control Plane stores under a key such as /databases/ID, or nothing. Large values are compressed.
get_control_plane_etcd_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_etcd_key_prefix)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}
