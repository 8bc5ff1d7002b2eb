# The guards of phases 2 to 4, which start check.sh with --before. Each guard compares one fact with the restore plan,
# and stops the phase if the fact has changed. A guard never changes the plan: only a new run of phase 1 does that.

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

# Locks etcd's database file. etcd needs the same lock, so it cannot start on that file. The calling phase has opened
# the file as descriptor 6, so the lock lasts until that phase exits.
lock_etcd_database() {
  local file="$1"
  if [[ -e "${file}" ]] && ! take_lock "${DEADLINE_STOP}" 6; then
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

# Exits unless the other servers still have no leader and no majority, and none has newer data. A fenced host may have
# come back since phase 1. If they have a leader, or are about to elect one, the calling phase saves that evidence.
# The argument is the connection timeout, usually 0.3 s to keep the outage short. It is omitted just before other hosts
# can reach the restored data. The default timeout is longer, so TCP has time to resend a lost packet.
require_no_other_cluster() {
  local seconds="${1:-}" revision
  assess_quorum_of_servers "${OTHER_SERVERS[*]}" "${seconds}"
  if is_one_of "${QUORUM_VERDICT}" kept electable; then get_trusted_revision >"${SCRATCH}/leader-seen"; fi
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

# Exits unless the previous script has finished, and the restored data is still in place.
require_previous_phase_done() {
  local job="$1" script="$2"
  if ! has_recorded_step "${job}"; then die 78 "${script} has not finished" "run ${script} first"; fi
  if ! is_original_etcd_moved_aside; then
    die 78 'the original etcd/ has been moved back since phase 2' "run ${PREPARE_SCRIPT} again"
  elif [[ ! -d etcd/member/wal ]]; then
    die 78 'the restored etcd/ is missing or incomplete' \
      "roll back with rollback.sh, then run ${PREPARE_SCRIPT} again"
  fi
}
