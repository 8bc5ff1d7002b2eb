# Restores the snapshot into RUN_DIR/new. It works in a temporary directory, so `new` never has incomplete data.
stage_restored_data() {
  local -a restore_options=("$@")
  local staging="${RUN_DIR}/half"
  run rm -rf -- "${staging:?}"
  # Change: etcdutl snapshot restore ${RUN_DIR}/snapshot.db ... --initial-cluster ${HOST}=${PEER_URL} ... $*
  restore_snapshot "${RUN_DIR}/snapshot.db" "${staging}" "${restore_options[@]}"
  set_restored_data_owner "${staging}"
  run flush_tree_to_disk "${staging}"
  run mv -T -- "${staging}" "${RUN_DIR}/new"
}
