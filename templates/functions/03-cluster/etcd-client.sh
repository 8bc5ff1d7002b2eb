# Runs etcdctl with the default timeout.
etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

# Runs etcdctl with a timeout in seconds. On failure, saves etcdctl's arguments and the calling line numbers in a file.
# exit_after_failed_query uses that file to name the failed request.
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
get_etcd_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
}

# Prints the names of etcd's voting members.
get_voters() { get_etcd_members | awk '$3 == "voter" { print $4 }' | sort; }

# Prints the etcd members that have a server's name or peer URL, in the format of get_etcd_members.
get_etcd_members_of_host() {
  local host="$1"
  get_etcd_members | awk -v name="${host}" -v url="${PEER_URL_OF["${host}"]}" \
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

# Removes the etcd learner that a server's failed join has left behind. That learner would block every later join.
remove_stale_learner() {
  local host="$1"
  local ids id
  ids=$(get_etcd_members_of_host "${host}" | awk '$3 == "learner" { print $1 }')
  # Rarely: a failed join has left a learner
  # Change: etcdctl member remove <learner>
  for id in ${ids}; do run etcdctl_timed member remove "${id}"; done
}

# Exits unless this host is the only voting member of etcd.
require_sole_voting_member() {
  local voters
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then
    die 78 "the voting members are ${voters:-none}, but ${HOST} should be the only one" \
      "roll back with rollback.sh, then start again with ${PREPARE_SCRIPT}"
  fi
}

# Prints `healthy` if etcd can serve a linearizable read on all the given servers, and otherwise the first problem.
probe_etcd_health() { query_each_in_parallel "$*" probe_member_health | print_first_unhealthy_status; }

# Prints `healthy`, or what is wrong with a server's etcd. This is like `etcdctl endpoint health`, but needs no login.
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

# Tells the operator how many servers are voting members, and how many server failures the cluster can survive.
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
  add_to_summary cluster text="${state}"
  # recover.sh adds the servers one at a time, so having two voting members is normal for a while. Under recover.sh,
  # the warning therefore waits until the final verification.
  if ((count == 2)) && { ! is_run_by_recover_sh || [[ "${JOB}" == 'verify' ]]; }; then
    warn 'with two voting members, stopping either loses quorum. Add a third as soon as you can'
  fi
}

# Prints the prefix of all the Control Plane's etcd keys (its etcd_key_root), which is usually empty. To find the
# prefix, this searches for the key that ends in /hosts/HOST.
get_etcd_key_prefix() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Caches the prefix of the Control Plane's etcd keys in KEY_ROOT, so that later reads need not look it up again.
load_etcd_key_prefix() {
  KEY_ROOT=$(retry_once get_etcd_key_prefix) || die_timed_out "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again'
}

# Prints the Control Plane's value for an etcd key such as /databases/ID, or nothing. Decompresses large values.
get_control_plane_etcd_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_etcd_key_prefix)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}
