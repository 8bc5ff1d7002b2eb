# Writes a snapshot of this host's etcd data to a file. etcd cannot save a snapshot without quorum, so a temporary
# one-member etcd applies the write-ahead log to a copy of the data. A snapshot is just the resulting database file
# followed by its SHA-256, and appending the checksum is much faster than "etcdctl snapshot save".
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

# Stops the temporary etcd cleanly, so that it flushes every change to the database file. After a clean shutdown, etcd
# sends itself SIGTERM again, so status 143 also means success.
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

probe_process() {
  local pid="$1"
  if [[ -d "/proc/${pid}" ]]; then echo running; else echo exited; fi
}

append_checksum() {
  local file="$1"
  openssl dgst -sha256 -binary -out "${SCRATCH}/checksum" "${file}" && cat -- "${SCRATCH}/checksum" >>"${file}" \
    && sync -- "${file}"
}

# Copies etcd/, and retries if the data changed during the copy. The member can keep running, because without a leader
# it writes nothing unless it restarts. Sets COPIED_DIGEST to the digest of the copied data.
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

# Handles a failed start of the temporary etcd. After a power cut, the database file can be older than the newest Raft
# snapshot, and etcd refuses to start. Renaming that snapshot in the copy makes etcd replay its write-ahead log instead.
# Any other failure ends the script.
skip_newest_raft_snapshot() {
  local copy="$1"
  local failure newest
  failure=$(get_etcd_failure "${RUN_DIR}/etcd.log")
  require_etcd_error_about_data "${failure}"
  newest=$(find "${copy}/member/snap" -name '*.snap' | sort | tail -n 1)
  if [[ -z "${newest}" || "${failure}" != *snapshot* ]]; then
    die_listing_available_backups "etcd cannot read this host's data: ${failure}"
  fi
  info "etcd reports: ${failure}. Retrying on the copy without ${newest##*/}"
  run mv -- "${newest}" "${newest}.aside"
}

# Looks for servers that the inventory lacks. If this host's etcd was not running, the preflight checks could not ask it
# for the voting members, so this reads the Control Plane's host entries from the temporary etcd.
require_etcd_servers_in_inventory() {
  local root keys key mode
  root=$(get_etcd_key_prefix)
  keys=$(etcdctl_timed get --prefix --keys-only "${root}/hosts/")
  for key in ${keys}; do
    if is_one_of "${key##*/}" "${HOSTS[@]}"; then continue; fi
    mode=$(get_control_plane_etcd_value "/hosts/${key##*/}" | jq -r '.etcd_mode')
    if [[ "${mode}" != 'client' ]]; then require_server_in_inventory "${key##*/}"; fi
  done
}

# Refuses data for which etcd has raised a CORRUPT alarm. The check cannot wait: an alarm names a member by its ID,
# which the restore changes, and phase 3 disarms every alarm.
require_no_local_corrupt_alarm() {
  local alarms member
  if ! alarms=$(retry_once etcdctl_timed alarm list); then
    shut_down_temporary_etcd # this reports the error if etcd has crashed
    die 75 'could not list the alarms of the temporary etcd' 'run this script again'
  fi
  if [[ "${alarms}" != *CORRUPT* ]]; then return 0; fi
  member=$(get_members | awk '{ print $1 }')
  printf -v member '%u' "0x${member}"
  if [[ "${alarms}" == *"memberID:${member} alarm:CORRUPT"* ]]; then
    die 78 "etcd has a CORRUPT alarm about the data of ${HOST}" \
      'recover on another server, or restore a backup from before the alarm: bash recover.sh --from FILE'
  fi
}

report_possible_etcd_data_loss() {
  local revision="$1"
  local discarded backups backup_revision path
  discarded=$(sed -n 's/.*discarding uncommitted.*entries":\([0-9]*\).*/\1/p' "${RUN_DIR}/etcd.log")
  info "At risk: any change after revision ${revision} that only the lost servers committed (unconfirmed log entries here: ${discarded:-0})"
  backups=$(list_backups)
  IFS=$'\t' read -r backup_revision _ path <<<"${backups}"
  if [[ "${backup_revision}" =~ ^[0-9]+$ ]] && ((backup_revision > revision)); then
    warn "${path} has a higher revision (${backup_revision}). To restore it instead, use --from"
  fi
}

# Saves the etcd snapshot again if etcd/ has advanced since it was copied. That happens if the cluster briefly regains
# quorum before the Control Plane is stopped.
refresh_stale_snapshot() {
  local digest revision
  digest=$(get_data_digest etcd)
  if [[ "${digest}" == "${COPIED_DIGEST}" ]]; then return; fi
  if revision=$(get_snapshot_revision etcd/member/snap/db) && ((revision <= $(<"${RUN_DIR}/revision"))); then return; fi
  info 'etcd/ has changed since it was copied: saving the snapshot again'
  # Rarely: etcd/ has changed since it was copied
  prepare_snapshot
}
