# Makes sure that every running Patroni knows the etcd members that have joined since the restore.
#
# Problem: after a restore, the recovery host is etcd's only member. Patroni caches that list for ten times its `ttl`,
# even across a reload or a new patroni.yaml. If the recovery host fails meanwhile, primaries step down despite quorum.
# Rule: the scripts restart the recovery host's Control Plane, or else wait until the cached list has expired.
# Reason: Patroni refreshes the list when the etcd member that it uses refuses a connection.
# The cached list cannot be read. So the scripts check Patroni's member key in etcd, which shows whether Patroni has
# reconnected since the restart: see leases.sh.

# Saves etcd's voting members to a file whenever they change. The file's age then shows how long Patroni has had to
# learn of the new members.
record_voting_members() {
  local voters
  voters=$(list_voting_members | sort) || die_etcd_unreadable
  if ! has_recorded_step started || are_voters_recorded "${voters}"; then return 0; fi
  run write_file "${RUN_DIR}/voters" <<<"${voters}"
}

# Succeeds if record_voting_members has saved exactly these voting members of etcd.
are_voters_recorded() {
  local voters="$1"
  has_recovery_file voters && has_same_items "$(<"${RUN_DIR}/voters")" "${voters}"
}

# Prints how many seconds are left until Patroni's outdated list of etcd members expires, or 0 if that list is no risk.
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
# knows only the recovery host. That matters once etcd has three members, and so could survive a failure itself.
# Restarting a server's Control Plane makes each Patroni that is connected to its etcd fetch the current members.
# - With three or four members, restarting the recovery host is enough. A Patroni that is connected to another server
#   already knows two members, which is enough for the one failure that such a cluster survives.
# - With five or more members, every server must have restarted, because etcd can then survive two failures.
may_patroni_lack_members() {
  local voters="$1"
  local host
  local -a members
  mapfile -t members <<<"${voters}"
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]] || ! has_recorded_step started || ((${#members[@]} < 3)); then return 1; fi
  if ! has_recovery_file voters && is_recovery_in_state finished; then return 1; fi # finished by an earlier release
  if ! are_voters_recorded "${voters}"; then return 0; fi
  if ((${#members[@]} < 5)); then members=("${HOST}"); fi
  for host in "${members[@]%% *}"; do
    if [[ "${RUN_DIR}/voters" -nt "${RUN_DIR}/restarted.${host}" ]]; then return 0; fi # or it has never restarted
  done
  return 1
}

# Succeeds if this host's Control Plane should be restarted, so that Patroni refreshes its cached list of etcd members.
# Fails if that list expires within a minute anyway, because a restart and its checks take about as long.
should_restart_for_patroni() {
  local voters remaining
  if ((${#VOTERS[@]} > 4)) || ! has_voter_at_former_address; then return 1; fi
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}") || abort
  ((remaining > 60))
}

# Succeeds if another voting member still has its address from before the incident. Patroni falls back on those old
# addresses while the recovery host's Control Plane restarts. If none of them answers, primaries may step down, so such
# a restart is unsafe.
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
