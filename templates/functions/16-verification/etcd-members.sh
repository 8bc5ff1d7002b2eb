# Makes sure that every running Patroni knows the etcd members that have joined since the restore.
#
# Patroni asks the restored etcd for its members while the recovery host is the only member, and caches that list for
# ten TTLs. Neither a reload nor a new patroni.yaml refreshes it. If the recovery host fails in that time, primaries
# step down although etcd has quorum.
# Patroni does refresh the list as soon as its etcd member refuses a connection. So the scripts restart the recovery
# host's Control Plane, or else wait until the list has expired. Patroni does not publish its list, but its member key
# shows that it has reconnected after the restart: see leases.sh.

# Saves etcd's voting members to a file if they have changed, so that the file's age shows how long Patroni has had to
# learn of them.
record_voting_members() {
  local voters
  voters=$(list_voting_members | sort) || die_etcd_unreadable
  if ! has_marker_file started || are_voters_recorded "${voters}"; then return 0; fi
  run write_file "${RUN_DIR}/voters" <<<"${voters}"
  create_marker_file voters
}

are_voters_recorded() {
  local voters="$1"
  has_marker_file voters && has_same_items "$(<"${RUN_DIR}/voters")" "${voters}"
}

# Prints for how many seconds a Patroni may still know too few etcd members to survive the next failure. `voters` is the
# output of list_voting_members. `records` is that of read_etcd_database_state, if the caller has it.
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

# Succeeds if a running Patroni may have cached too few etcd members to survive the next failure. That can happen only
# after a restore, and matters only with three or more members.
# Three or four members survive one failure, so Patroni needs to know two. It does once the recovery host has restarted:
# it has then either refreshed its list, or was connected to a second member. With five or more members, every member
# must have restarted.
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

# Succeeds if this host's Control Plane should be restarted to make Patroni refresh its cached list of etcd members. A
# restart and the checks after it take about a minute, so if the list expires sooner, it is faster to wait.
should_restart_for_patroni() {
  local voters remaining
  if ((${#VOTERS[@]} > 4)) || ! has_voter_at_former_address; then return 1; fi
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}") || abort
  ((remaining > 60))
}

# Succeeds if another voting member is at the address that it had before the incident. While the recovery host is
# restarting, Patroni falls back on the addresses that it was started with. If none of them answered, the restart could
# make primaries step down.
has_voter_at_former_address() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if is_one_of "${host}" "${VOTERS[@]}" && ! has_moved "${host}" && ! is_listed "${host}" "${DESTROYED_HOSTS}"; then
      return 0
    fi
  done
  return 1
}

wait_until_members_are_known() {
  local voters remaining
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}")
  if ((remaining == 0)); then return 0; fi
  info "Waiting ${remaining} s until every Patroni has asked etcd for its new members. The databases keep running. Stop no server meanwhile"
  sleep "${remaining}"
}
