# Records what phase 1 has verified, so that phases 2 to 4 can check that it still applies. The file is named `seal`
# because bundles from earlier releases look for that name.
write_preflight_record() {
  local original digest uptime survivors
  original=$(get_original_data_dir)
  digest=$(get_data_digest "${original}")
  uptime=$(get_uptime)
  survivors=$(get_surviving_servers)
  run write_file plan-recovery/seal <<END
plan ${PLAN}
run ${RUN_DIR##*/}
boot $(</proc/sys/kernel/random/boot_id)
up ${uptime}
data ${digest}
survivors ${survivors}
current ${IS_DATA_CURRENT}
END
}

# Prints the other servers that are running, or that an earlier attempt at phase 1 has stopped.
get_surviving_servers() {
  local host state
  for host in "${OTHER_SERVERS[@]}"; do
    state="${STATE_OF["${host}"]}"
    if [[ "${state}" == 'unreachable' ]] && has_marker_file id; then state=$(probe_remote_service "${host}"); fi
    if is_one_of "${state}" running stopped; then echo "${host}"; fi
  done | paste -sd ' '
}

# Requires that phase 1 has finished here with this bundle, and has not been rolled back or superseded.
# Reads the file in which phase 1 has saved the results of its checks into PREFLIGHT, and sets RUN_DIR and RECOVERY_ID.
load_preflight_record() {
  local key value
  declare -gA PREFLIGHT=()
  use_plan_id_of_current_recovery
  if [[ -s plan-recovery/seal ]]; then
    while read -r key value; do PREFLIGHT["${key}"]="${value}"; done <plan-recovery/seal
    if [[ "${PREFLIGHT[plan]:-}" != "${PLAN}" ]]; then
      die 78 'phase 1 was run from another bundle' "continue with that bundle, or run ${PREPARE_SCRIPT} first"
    fi
    RUN_DIR="plan-recovery/${PREFLIGHT[run]}"
  else
    select_current_recovery_dir # phase 1's saved checks are not needed once phase 4 has started the Control Plane
    if ! has_started_restored_cluster; then die 78 'phase 1 has not finished on this machine' "run ${PREPARE_SCRIPT} first"; fi
  fi
  if is_recovery_abandoned || ! has_marker_file id; then
    die 78 'phase 1 was last run for a recovery that was rolled back or superseded' "run ${PREPARE_SCRIPT} first"
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
  debug "Continuing recovery ${RECOVERY_ID}"
  require_matching_recovery_number
}

# Requires that phase 1 ran less than an hour ago and since the last boot, that the Control Plane is still stopped, and
# that the original data is unchanged.
require_valid_preflight_record() {
  local uptime original digest
  local fix="run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  uptime=$(get_uptime)
  if [[ "${PREFLIGHT[boot]}" != "$(</proc/sys/kernel/random/boot_id)" ]]; then
    die 78 'this machine has rebooted since phase 1' "${fix}"
  elif ((uptime - PREFLIGHT[up] >= 3600)); then
    die 78 'the checks of phase 1 are more than an hour old' "${fix}"
  fi

  require_service_stopped
  original=$(get_original_data_dir)
  lock_etcd_database "${original}/member/snap/db"
  digest=$(get_data_digest "${original}")
  if [[ "${PREFLIGHT[data]}" != "${digest}" ]]; then
    die 78 "the data in ${original} has changed since phase 1" "${fix}"
  fi
  require_movable_etcd_data
}

# Takes the file lock that etcd itself uses, and keeps it until the script exits, so that no etcd can start on this
# database in the meantime.
lock_etcd_database() {
  local file="$1"
  local descriptor
  if [[ ! -e "${file}" ]]; then return; fi
  exec {descriptor}<"${file}"
  if ! take_lock "${DEADLINE_STOP}" "${descriptor}"; then
    die 78 "a process has ${DATA_DIR}/${file} open" 'stop it (fuser -v lists it), then run this script again'
  fi
}

# Exits successfully if this phase is already done, or if the Control Plane has been started on the restored data.
# Phases 2 and 3 modify the data files directly, so they must never run again after that start.
exit_if_phase_done() {
  if has_started_restored_cluster; then exit_already_done; fi
  exit_if_done
}

# Requires that the previous script has finished, and that the restored data is still in place.
require_previous_phase() {
  if ! has_marker_file "${PREVIOUS_SCRIPT}.done"; then
    die 78 "${PREVIOUS_SCRIPT} has not finished" "run ${PREVIOUS_SCRIPT} first"
  fi
  if ! is_original_etcd_moved_aside; then
    die 78 'the original etcd/ has been moved back since phase 2' "run ${PREPARE_SCRIPT} again"
  elif [[ ! -d etcd/member/wal ]]; then
    die 78 'the restored etcd/ is missing or incomplete' \
      "roll back with ${UNDO_SCRIPT}, then run ${PREPARE_SCRIPT} again"
  fi
}

# Requires that no server that was running in phase 1 has gone silent, unless this recovery stopped it. Otherwise
# someone else may have stopped that server to run a second recovery there, which would cause split brain.
require_no_concurrent_recovery() {
  local host
  for host in ${PREFLIGHT[survivors]}; do
    if ! poll_until "${DEADLINE_FRESH}" "${host}, which was running in phase 1" \
      'running|stopped' probe_surviving_server "${host}"; then
      die_timed_out "${host} was running in phase 1 and no longer answers, so someone else may be recovering it" \
        "make sure that nobody is, then run ${PREPARE_SCRIPT} again and confirm that ${host} is fenced"
    fi
  done
}

probe_surviving_server() {
  local host="$1"
  if is_listening "${PEER_URL_OF["${host}"]}"; then echo running; else probe_remote_service "${host}"; fi
}

is_from_backup() { [[ "$(<"${RUN_DIR}/source")" != "${DATA_DIR}/etcd" ]]; }
