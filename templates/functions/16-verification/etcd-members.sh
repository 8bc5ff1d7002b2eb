# Makes sure that every running Patroni knows the etcd members that have joined since the restore.
#
# Problem: Patroni asks the restored etcd for its members while the recovery host is the only one, and keeps that list
# for ten TTLs. Neither a reload nor a new patroni.yaml changes it. If the recovery host fails in that time, primaries
# step down although etcd has quorum.
# Remedy: Patroni asks again as soon as the member that it is connected to refuses a connection. So the scripts restart
# the recovery host's Control Plane, or else wait until the list has expired. Patroni does not publish its list, but
# its member key shows that it has reconnected after the restart: see leases.sh.

# Saves the voting members. The file's time says since when there have been no others.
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

# Fails if no list of members can be too short, however old it is. Without a restore, every list has a majority of the
# members, and fewer than three members survive no failure anyway.
# A Patroni that the recovery host's restart has not disturbed is connected to another member, and so knows two. That is
# enough for the one failure that up to four members survive. In a larger cluster, every member must have restarted.
may_patroni_lack_members() {
  local voters="$1"
  local host
  local -a members
  mapfile -t members <<<"${voters}"
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]] || ! has_marker_file started || ((${#members[@]} < 3)); then return 1; fi
  if ! has_marker_file voters && is_recovery_in_state finished; then return 1; fi # an earlier release has verified it
  if ! are_voters_recorded "${voters}"; then return 0; fi
  if ((${#members[@]} < 5)); then members=("${HOST}"); fi
  for host in "${members[@]%% *}"; do
    if [[ "${RUN_DIR}/voters" -nt "${RUN_DIR}/restarted.${host}" ]]; then return 0; fi # also if it has never restarted
  done
  return 1
}

# Succeeds if restarting this host's Control Plane is the way to make Patroni ask for the members. A restart and the
# check of the leases take about a minute, so a shorter wait is better.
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
