# Makes sure that every running Patroni knows the etcd members that have joined since the restore.
#
# After a restore, the recovery host is etcd's only member. Patroni caches that member list for ten TTLs, and neither a
# reload nor a new patroni.yaml refreshes it. If the recovery host fails in that time, primaries step down although etcd
# has quorum.
# Patroni does refresh the list when its etcd member refuses a connection. So the scripts restart the recovery host's
# Control Plane, or else wait until the cached list has expired. Patroni does not publish its list. Its member key in
# etcd shows that it has reconnected after the restart: see leases.sh.

# Saves etcd's voting members to a file whenever they change. The file's age then shows how long Patroni has had to
# learn of the new members.
record_voting_members() {
  local voters
  voters=$(list_voting_members | sort) || die_etcd_unreadable
  if ! has_marker_file started || are_voters_recorded "${voters}"; then return 0; fi
  run write_file "${RUN_DIR}/voters" <<<"${voters}"
  create_marker_file voters
}

# Succeeds if record_voting_members has saved exactly these voting members of etcd.
are_voters_recorded() {
  local voters="$1"
  has_marker_file voters && has_same_items "$(<"${RUN_DIR}/voters")" "${voters}"
}

# Prints the seconds until every Patroni is sure to know enough etcd members to survive the next failure. The argument
# `voters` is the output of list_voting_members. The optional `records` is the output of read_etcd_database_state.
get_seconds_until_members_are_known() {
  local voters="$1" records="${2:-}"
  local lifetime recorded now age=0
  if ! may_patroni_lack_members "${voters}"; then echo 0 && return; fi
  if are_voters_recorded "${voters}"; then
    recorded=$(date -r "${RUN_DIR}/voters" +%s) && now=$(date +%s) || return
    age=$((now > recorded ? now - recorded : 0)) # the clock may have been set back
  fi
  if [[ -z "${records}" ]]; then records=$(read_etcd_database_state) || return; fi
  lifetime=$(jq '[.patroni | to_entries[] | select(.key | endswith("/config")).value
    | 10 * (.ttl // 30) + (.loop_wait // 10)] | max // 0' <<<"${records}") || return
  echo "$((age < lifetime ? lifetime - age : 0))"
}

# Succeeds if a running Patroni may know too few etcd members to survive the next failure. After a restore, Patroni
# knows only the recovery host, which is a risk once etcd has three or more members.
# Restarting a server's Control Plane also restarts its etcd. Any Patroni connected to that etcd then fetches the
# current members. So the risk ends after these restarts:
# - With three or four members, the recovery host. A Patroni connected elsewhere knows two members, which is enough.
# - With five or more members, every server, because etcd can then survive two failures.
may_patroni_lack_members() {
  local voters="$1"
  local host
  local -a members
  mapfile -t members <<<"${voters}"
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]] || ! has_marker_file started || ((${#members[@]} < 3)); then return 1; fi
  if ! has_marker_file voters && is_recovery_in_state finished; then return 1; fi # finished by an earlier release
  if ! are_voters_recorded "${voters}"; then return 0; fi
  if ((${#members[@]} < 5)); then members=("${HOST}"); fi
  for host in "${members[@]%% *}"; do
    if [[ "${RUN_DIR}/voters" -nt "${RUN_DIR}/restarted.${host}" ]]; then return 0; fi # or it has never restarted
  done
  return 1
}

# Succeeds if this host's Control Plane should be restarted, which makes Patroni refresh its cached list of etcd
# members. A restart and its checks take about a minute. If the cached list expires sooner, waiting is faster.
should_restart_for_patroni() {
  local voters remaining
  if ((${#VOTERS[@]} > 4)) || ! has_voter_at_former_address; then return 1; fi
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}") || abort
  ((remaining > 60))
}

# Succeeds if another voting member still has its address from before the incident. The recovery host's Control Plane is
# safe to restart only then. During the restart, Patroni falls back on its original etcd addresses, and primaries may
# step down if none answers.
has_voter_at_former_address() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if is_one_of "${host}" "${VOTERS[@]}" && ! has_moved "${host}" && ! is_listed "${host}" "${DESTROYED_HOSTS}"; then
      return 0
    fi
  done
  return 1
}

# Waits until every Patroni's cached list of etcd members has expired, so that it knows the new members.
wait_until_members_are_known() {
  local voters remaining
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}")
  if ((remaining == 0)); then return 0; fi
  info "Waiting ${remaining} s until every Patroni has asked etcd for its new members. The databases keep running. Stop no server meanwhile"
  sleep "${remaining}"
}
