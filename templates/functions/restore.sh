# Restores the snapshot into RUN_DIR/new, which appears only when it is complete and on disk.
stage_restored_data() {
  local -a restore_options=("$@")
  local staging="${RUN_DIR}/half"
  begin_own_run
  run rm -rf -- "${staging:?}"
  restore_snapshot "${RUN_DIR}/snapshot.db" "${staging}" "${RECOVERY_ID}" "${restore_options[@]}"
  set_owner "${staging}"
  run find "${staging}" -exec sync -- '{}' +
  run mv -T -- "${staging}" "${RUN_DIR}/new"
}
