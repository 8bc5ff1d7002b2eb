# Lets phases 2 to 4 verify that nothing has changed since phase 1. For that, phase 1 ends by saving a checkpoint: the
# restore plan's checksum, the uptime, and a digest of the original etcd data.

# Exits unless phase 1 has finished here with this bundle, and has not been rolled back or superseded.
# Sets RUN_DIR and RECOVERY_ID.
require_finished_phase_1() {
  local current
  select_current_recovery_dir
  current=$(get_current_recovery_dir plan-recovery)
  if [[ -n "${current}" && "${current}" != "${RUN_DIR}" ]]; then
    die 78 'phase 1 was run from another bundle' "continue with the bundle that ran phase 1, or run ${PREPARE_SCRIPT} first"
  elif is_recovery_abandoned; then
    die 78 'the recovery that phase 1 began was rolled back or superseded' "run ${PREPARE_SCRIPT} first"
  elif ! has_recovery_file id || { ! has_recorded_step prepare && ! has_started_restored_cluster; }; then
    die 78 'phase 1 has not finished on this machine' "run ${PREPARE_SCRIPT} first"
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
  debug "Continuing recovery ${RECOVERY_ID}"
  require_matching_recovery_number
}

# Saves what phases 2 to 4 check later: the restore plan's checksum, the uptime, and the original data's digest.
save_phase_1_checkpoint() {
  local original digest uptime
  original=$(get_original_data_dir)
  digest=$(get_data_digest "${original}")
  uptime=$(get_uptime)
  record_step prepare "${RESTORE[checksum]} ${uptime} ${digest}"
  remove_outdated_seal
}

# Sets APPLIED_PLAN, APPLIED_UPTIME and ORIGINAL_DIGEST from what phase 1 saved. They are empty if it has not finished.
# shellcheck disable=SC2034  # no script reads all of these
load_phase_1_checkpoint() {
  local -A RECORDED
  load_step_record
  read -r _ APPLIED_PLAN APPLIED_UPTIME ORIGINAL_DIGEST <<<"${RECORDED[prepare]:-}"
}

# Exits with status 0 if this phase is already done, or if the Control Plane has been started on the restored data.
# Phases 2 and 3 modify etcd's files directly, so they must never run once the Control Plane has used those files.
exit_if_phase_done() {
  if has_started_restored_cluster; then exit_already_done; fi
  exit_if_done
}
