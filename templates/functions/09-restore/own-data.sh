# Writes a snapshot of this host's etcd data to a file. etcd's own snapshot command needs quorum. So a temporary
# one-member etcd starts on a copy of the data, and brings the database file up to date from the write-ahead log.
# Appending a SHA-256 then turns that file into a snapshot, which is much faster than "etcdctl snapshot save".
snapshot_local_etcd_data() {
  local file="$1"
  local copy="${RUN_DIR}/copy"
  copy_leaderless_etcd_data "${copy}"
  # Change: etcd --data-dir ${copy} ... --force-new-cluster ... (on a copy of etcd/, on loopback only)
  until start_temporary_etcd "${RUN_DIR}/etcd.log" "${copy}" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    --force-new-cluster; do
    skip_newest_raft_snapshot "${copy}"
  done
  if [[ "${STATE_OF["${HOST}"]}" != 'running' ]]; then require_etcd_servers_in_inventory; fi
  require_no_local_corrupt_alarm
  shut_down_temporary_etcd
  run mv -T -- "${copy}/member/snap/db" "${file}"
  run append_checksum "${file}"
  run rm -rf -- "${copy:?}"
}

# Stops the temporary etcd cleanly, so that it flushes every change to the database file. Status 143 also means success,
# because etcd ends a clean shutdown by sending itself SIGTERM.
# Trusted: it signals only processes that this script has started.
shut_down_temporary_etcd() {
  local status=0 terminated=143
  kill -TERM "${ETCD_PID}" 2>/dev/null || true
  wait_for "${DEADLINE_TRANSFER}" 'the temporary etcd to shut down' \
    'restore a backup instead: bash recover.sh --from FILE' exited probe_process "${ETCD_PID}"
  wait "${ETCD_PID}" 2>/dev/null || status=$?
  ETCD_PID=''
  if ((status != 0 && status != terminated)); then
    die 75 "the temporary etcd did not shut down cleanly: status ${status}" \
      "check ${DATA_DIR}/${RUN_DIR}/etcd.log and the free disk space, then run this script again"
  fi
}

# Prints whether a process is `running` or has `exited`.
probe_process() {
  local pid="$1"
  if [[ -d "/proc/${pid}" ]]; then echo running; else echo exited; fi
}

append_checksum() {
  local file="$1"
  openssl dgst -sha256 -binary -out "${SCRATCH}/checksum" "${file}" && cat -- "${SCRATCH}/checksum" >>"${file}" \
    && flush_to_disk "${file}"
}

# Copies this host's etcd data directory, and sets COPIED_DIGEST to the digest of the copied data. Retries if the data
# changed meanwhile. etcd can keep running, because an etcd without a leader writes only when it restarts.
# Changes for its caller: replaces the given copy.
copy_leaderless_etcd_data() {
  local copy="$1"
  local digest stop_command
  for _ in 1 2 3; do
    COPIED_DIGEST=$(get_data_digest etcd)
    run rm -rf -- "${copy:?}"
    run cp -a --reflink=auto -- etcd "${copy}"
    digest=$(get_data_digest etcd)
    if [[ "${digest}" == "${COPIED_DIGEST}" ]]; then return; fi
  done
  stop_command=$(get_stop_command)
  die 75 'etcd/ kept changing while it was being copied' \
    "run this script again; if it happens again, stop the Control Plane first: ${stop_command}"
}

# Renames the newest Raft snapshot in the copied data, so that the temporary etcd can start on the next attempt. After a
# power cut, etcd's database file can be older than that snapshot, and etcd then refuses to start. Without the snapshot,
# etcd replays its write-ahead log instead. Exits if etcd failed for any other reason.
# Changes for its caller: renames a file in the given copy.
skip_newest_raft_snapshot() {
  local copy="$1"
  local failure newest
  failure=$(get_etcd_fatal_error "${RUN_DIR}/etcd.log")
  require_etcd_error_about_data "${failure}"
  newest=$(find "${copy}/member/snap" -name '*.snap' | sort | tail -n 1)
  if [[ -z "${newest}" || "${failure}" != *snapshot* ]]; then
    die_of_unusable_data "etcd cannot read this host's data: ${failure}"
  fi
  info "etcd reports: ${failure}. Retrying on the copied data without the Raft snapshot ${newest##*/}"
  run mv -- "${newest}" "${newest}.aside"
}

# Exits if the Control Plane knows a server that the inventory lacks. The list of hosts comes from the temporary etcd,
# because the preflight checks cannot read it while this host's etcd is down.
require_etcd_servers_in_inventory() {
  local root keys key host mode
  root=$(get_etcd_key_prefix)
  keys=$(etcdctl_timed get --prefix --keys-only "${root}/hosts/")
  for key in ${keys}; do
    host="${key##*/}"
    if is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    mode=$(get_control_plane_etcd_value "/hosts/${host}" | jq -r '.etcd_mode // ""')
    # Old Control Plane releases do not record etcd_mode. It is then enough that the inventory lists the host.
    if [[ -z "${mode}" ]] && is_one_of "${host}" "${HOSTS[@]}"; then continue; fi
    if [[ "${mode}" != 'client' ]]; then require_server_in_inventory "${host}"; fi
  done
}

# Exits if etcd has raised a CORRUPT alarm about this host's data. An alarm that names no member could be about any
# server, so the operator may override that alarm with --from. The check must come before the restore: an alarm names a
# member ID, and the restore changes this host's ID. Phase 3 later disarms all alarms.
require_no_local_corrupt_alarm() {
  local alarms member
  if ! alarms=$(retry_once etcdctl_timed alarm list); then
    shut_down_temporary_etcd # this reports the error if etcd has crashed
    die 75 'could not list the alarms of the temporary etcd' 'run this script again'
  fi
  if [[ "${alarms}" != *CORRUPT* ]]; then return 0; fi
  member=$(get_decimal_member_id "${HOST}")
  if [[ "${alarms}" == *"memberID:${member} alarm:CORRUPT"* ]]; then
    die 78 "etcd has a CORRUPT alarm about the data of ${HOST}" \
      'recover on another server, or restore a backup from before the alarm: bash recover.sh --from FILE'
  elif may_member_be_corrupt "${member}" "${alarms}" && [[ -z "${RESTORE[--from]:-}" ]]; then
    die 78 "etcd has a CORRUPT alarm, and could not tell which member's data is wrong" \
      "restore a backup from before the alarm with --from FILE. To use this host's data anyway, run: bash recover.sh --from ${DATA_DIR@Q}/etcd"
  fi
}

# Tells the operator that the restore loses any etcd change after the given revision.
report_possible_etcd_data_loss() {
  local revision="$1"
  local discarded
  discarded=$(sed -n 's/.*discarding uncommitted.*entries":\([0-9]*\).*/\1/p' "${RUN_DIR}/etcd.log")
  report_data_loss 'At risk' "any change after revision ${revision} that only the lost servers committed (unconfirmed log entries here: ${discarded:-0})"
}

# Exits if etcd/ has gained new revisions since phase 1 copied it. That happens if the cluster briefly regains quorum
# before the Control Plane is stopped.
require_snapshot_up_to_date() {
  local digest revision
  digest=$(get_data_digest etcd)
  if [[ "${digest}" == "${COPIED_DIGEST}" ]]; then return; fi
  if ! revision=$(get_snapshot_revision etcd/member/snap/db); then
    die 75 'could not tell whether the data in etcd/ has changed since it was copied' 'run this script again'
  fi
  if ((revision > $(<"${RUN_DIR}/revision"))); then exit_for_stale_plan "etcd/ has advanced to revision ${revision}"; fi
}
