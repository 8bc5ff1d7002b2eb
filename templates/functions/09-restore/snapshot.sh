# Writes RUN_DIR/snapshot.db, the etcd snapshot for phase 2 to restore. It comes from this host's data or from a backup.
# Also saves the snapshot's revision in RUN_DIR/revision, and its origin in RUN_DIR/source.
prepare_snapshot() {
  local candidate="${RUN_DIR}/saving.db" origin="${DATA_DIR}/etcd" revision=0 report backups
  EXIT_HOOKS+=(remove_working_copies)
  remove_working_copies
  run mkdir -p -- "${RUN_DIR}"
  if is_planned save-snapshot; then
    # When: no backup is restored
    snapshot_local_etcd_data "${candidate}"
    report=$(get_snapshot_status "${candidate}")
    revision=$(jq -R 'fromjson? | objects | select(has("totalKey")).revision' <<<"${report}")
    if [[ ! "${revision}" =~ ^[0-9]+$ ]]; then die_of_unusable_data "the snapshot of etcd/ is damaged: ${report%%$'\n'*}"; fi
  fi
  # Use the backup if its revision is higher. The restore plan includes both this host's data and a backup when check.sh
  # could not tell which is newer.
  if is_planned take-backup && ((BACKUP_REVISION > revision)); then
    run_rare_step from-backup take-backup
    origin="${BACKUP_FILE}" revision="${BACKUP_REVISION}"
  fi
  # Let a later restore in this script skip the checksum test if the checksum has just been computed. That is the case
  # for a snapshot of this host's data, and for a snapshot from a backup archive.
  # shellcheck disable=SC2034  # not every script restores
  if [[ "${origin}" == "${DATA_DIR}/etcd" || -e "${SCRATCH}/backup/decoders" ]]; then IS_SNAPSHOT_VERIFIED='yes'; fi
  require_no_newer_data_elsewhere "${revision}"
  if is_planned save-snapshot; then
    backups=$(list_backups_in_restore_plan)
    if [[ -z "${RESTORE[--from]:-}" ]]; then require_no_newer_backup "${revision}" "${backups}"; fi
    report_possible_etcd_data_loss "${revision}"
  fi

  # The snapshot is about to be replaced, so delete the restored data and the progress of any earlier attempt.
  forget_steps prepare restore rewrite
  run rm -rf -- "${RUN_DIR:?}/new"
  run mv -T -- "${candidate}" "${RUN_DIR}/snapshot.db"
  run write_file "${RUN_DIR}/revision" <<<"${revision}"
  if [[ "${origin}" != "${DATA_DIR}/etcd" ]]; then
    run write_file "${RUN_DIR}/source-member" <<<"${RESTORE[backupMember]:-}"
  fi
  run write_file "${RUN_DIR}/source" <<<"${origin}"
}

# Deletes the temporary copies of etcd's data that phases 1 and 2 make.
# Trusted: they are only copies.
remove_working_copies() { run rm -rf -- "${RUN_DIR:?}/copy" "${RUN_DIR:?}/half" "${RUN_DIR:?}"/saving.db*; }

# Prints the revision, creation time and path of each local backup that the restore plan lists.
list_backups_in_restore_plan() {
  jq -r '.facts.backups[] | "\(.revision // "unknown")\t\(.created // "unknown")\t\(.path)"' "${SCRATCH}/restore-plan.json"
}

# Exits because etcd cannot use this host's data, and offers the backups that check.sh has found.
# Rarely: this host's data cannot be used
die_of_unusable_data() {
  local problem="$1"
  local backups
  backups=$(list_backups_in_restore_plan)
  die_offering_backups "${problem}" "${backups}" "${RESTORE[fileRevision]:-}"
}

# Exits if the restored backup contains a CORRUPT alarm about the etcd member that it was taken from. Bare snapshots and
# archives of earlier releases do not name that member, so any CORRUPT alarm in them counts. This check runs as late as
# phase 3, because only a running etcd can list alarms.
require_restored_backup_not_corrupt() {
  local alarms="$1"
  local source member=''
  source=$(<"${RUN_DIR}/source")
  if [[ "${source}" == "${DATA_DIR}/etcd" ]]; then return 0; fi # phase 1 has checked this host's own data
  if [[ -e "${RUN_DIR}/source-member" ]]; then member=$(<"${RUN_DIR}/source-member"); fi
  if may_member_be_corrupt "${member}" "${alarms}"; then
    die 78 "${source} contains a CORRUPT alarm that may be about its own data" \
      "roll back with rollback.sh, then recover from a server's own data, or from a backup that was taken before the alarm"
  fi
}
