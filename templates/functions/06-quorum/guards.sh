# Safety checks for phases 1 to 4. Each compares the current state with the restore plan, and stops the script if they
# differ. They never change the restore plan: only a new run of check.sh does that.

# Exits unless phase 1 ran in the last hour and since the last boot, the Control Plane is still stopped, the original
# data is unchanged, and this is the only recovery. Also loads the restore plan that phase 1 has applied.
require_restore_plan_still_valid() {
  local addresses original digest
  local fix="run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  load_phase_1_checkpoint
  load_restore_plan "${RUN_DIR}/restore-plan.json" "${fix}"
  if [[ "${APPLIED_PLAN}" != "${RESTORE[checksum]}" ]]; then die 78 'phase 1 has not finished on this machine' "${fix}"; fi
  require_unexpired_plan 'phase 1' "${APPLIED_UPTIME}" "${fix}"
  addresses=$(format_new_addresses)
  if [[ "${addresses}" != "${RESTORE[addresses]:-}" ]]; then
    die 78 "the list of hosts with a new address has changed since phase 1, from ${RESTORE[addresses]:-none} to ${addresses:-none}" "${fix}"
  fi
  require_service_stopped
  original=$(get_original_data_dir)
  lock_etcd_database "${original}/member/snap/db"
  digest=$(get_data_digest "${original}")
  if [[ "${digest}" != "${ORIGINAL_DIGEST}" ]]; then die 78 "the data in ${original} has changed since phase 1" "${fix}"; fi
  require_movable_etcd_data
  require_no_concurrent_recovery
}

# Locks etcd's database file until the script exits. etcd needs the same lock, so it cannot start on that file
# meanwhile.
lock_etcd_database() {
  local file="$1"
  local descriptor
  if [[ ! -e "${file}" ]]; then return; fi
  exec {descriptor}<"${file}"
  if ! take_lock "${DEADLINE_STOP}" "${descriptor}"; then
    die 78 "a process has ${DATA_DIR}/${file} open" 'stop that process (fuser -v lists it), then run this script again'
  fi
}

# Exits unless every server that was running in phase 1 still answers, or was stopped by this recovery. If a server has
# gone missing, someone may have stopped it to run a second recovery there. Two recoveries would cause split brain.
require_no_concurrent_recovery() {
  local host
  for host in ${RESTORE[survivors]:-}; do
    if ! poll_until "${DEADLINE_FRESH}" "${host}, which was running in phase 1" \
      'running|stopped' probe_surviving_server "${host}"; then
      die_timed_out "${host} was running in phase 1 and no longer answers, so someone else may be recovering it" \
        "make sure that nobody else is recovering that host, then run ${PREPARE_SCRIPT} again and confirm that ${host} is fenced"
    fi
  done
}

# Prints `running` if another server's etcd is listening. Otherwise prints the state of that server's service.
probe_surviving_server() {
  local host="$1"
  if is_listening "${PEER_URL_OF["${host}"]}"; then echo running; else probe_remote_control_plane "${host}"; fi
}

# Exits unless the other servers still have no leader and no majority, and none has newer data. Each of phases 2 to 4
# repeats this check, because a fenced host may have come back.
# The argument is the connection timeout, usually 0.3 s to keep the outage short. It is omitted just before other hosts
# can reach the restored data. The default timeout is longer, so TCP has time to resend a lost packet.
require_no_other_cluster() {
  local seconds="${1:-}" revision
  assess_quorum_of_servers "${OTHER_SERVERS[*]}" "${seconds}"
  if [[ "${QUORUM_VERDICT}" == 'kept' ]]; then record_old_cluster_leader "${RESTORE[currentRevision]:-}"; fi
  require_no_etcd_leader
  require_no_majority 'power them off and run this script again, or return to the old cluster with rollback.sh'
  if has_started_restored_cluster; then return 0; fi
  revision=$(<"${RUN_DIR}/revision")
  require_no_newer_data_elsewhere "${revision}"
  if has_seen_old_cluster_leader; then
    die 78 'the old cluster has had a leader since phase 1, so a replica may have taken over there' \
      "run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  fi
}

# Writes a marker file which says that the old cluster has had a leader without this host. The file is needed because
# the operator may power that leader off, and no later probe would see it. The argument is the revision of this host's
# etcd data. A dry run writes the file only if its restore plan may be applied later: with --save-plan, or under an
# interactive recover.sh.
record_old_cluster_leader() {
  local revision="$1"
  if [[ -z "${revision}" ]]; then return 0; fi
  if is_dry_run && [[ -z "${OPTIONS['--save-plan']:-}" ]] && ! can_prompt_operator; then return 0; fi
  run mkdir -p -- plan-recovery
  run write_file plan-recovery/leader-seen <<<"${revision}"
}

# Succeeds if the restore plan treats this host's etcd data as current, although the old cluster has gone on without it.
# The evidence is the marker file of record_old_cluster_leader. It counts only until this host's revision has risen.
has_seen_old_cluster_leader() {
  [[ -n "${RESTORE[currentRevision]:-}" && -e plan-recovery/leader-seen ]] \
    && ((RESTORE[currentRevision] <= $(<plan-recovery/leader-seen)))
}

# Exits if this host's etcd has a leader again. Saving a large snapshot takes minutes, and a returning server may have
# restored quorum meanwhile. If the local etcd does not answer, this checks the fenced servers instead. It exits if any
# of them is back, because that server may have restored quorum.
require_local_etcd_still_leaderless() {
  local has_leader absent host listening
  local -a peer_urls=()
  has_leader=$(probe_etcd_has_leader "${CLIENT_URL}")
  if [[ "${has_leader}" == 'yes' ]]; then
    die 78 "${HOST} has an etcd leader again: quorum is not lost" 'start the hosts that are still down'
  elif [[ "${has_leader}" == 'silent' ]]; then
    absent=$(get_other_servers_in_state unreachable)
    for host in ${absent}; do peer_urls+=("${PEER_URL_OF["${host}"]}"); done
    listening=$(get_listening_endpoints 0.3 "${peer_urls[@]}")
    if [[ -n "${listening}" ]]; then exit_for_stale_plan "a fenced server is listening at ${listening%%$'\n'*}"; fi
  fi
}

# Exits unless two runs of check.sh have found the same situation. The arguments are the restore plans of both runs.
require_unchanged_situation() {
  local old_plan="$1" new_plan="$2"
  local change
  change=$(jq_compare_facts -nr "${old_plan}" "${new_plan}")
  if [[ -n "${change}" ]]; then exit_for_stale_plan "${change}"; fi
}

# Exits because the restore plan is out of date. An interactive recover.sh then makes a new plan for confirmation.
exit_for_stale_plan() {
  local change="$1" fix='run this script again'
  if can_prompt_operator && ! is_dry_run; then exit_to_confirm_again "${change}"; fi
  if [[ -n "${OPTIONS[--plan]:-}" ]]; then fix='save a new plan with --save-plan FILE. The work done so far is kept'; fi
  die 75 "this has changed since the restore plan was made: ${change}" "${fix}"
}
