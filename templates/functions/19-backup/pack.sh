# Packs the new etcd snapshot and the configuration files into a tar archive in the staging directory.

# Changes for its caller: the files of the backup that is being written.
pack_archive() {
  local directory="$1"
  local archive="${STAGING_DIR}/archive.tar"
  local -a copied=()
  if ! convert_snapshot_to_archive "${directory}"; then
    copied=(snapshot.db)
    run run_tar_on_backup --create "${archive}" "${directory}" "${copied[@]}"
  fi
  if ! run run_tar_on_backup --compare "${archive}" "${directory}" "${copied[@]}"; then
    reject_new_backup 'the archive differs from the files that were put in it'
  fi
}

# Runs tar --create or --compare on a backup archive. The archive consists of the manifest, the configuration files that
# the manifest lists, and any further arguments, which name files in STAGING_DIR.
# Changes for its caller: with --create, writes the given archive.
run_tar_on_backup() {
  local operation="$1" archive="$2" directory="$3"
  local listing
  local -a names
  listing=$(jq -r '.files | del(."snapshot.db") | keys[]' "${directory}/manifest.json") || return
  mapfile -t names <<<"${listing}"
  if (($# > 3)); then names+=(-C "${STAGING_DIR}" "${@:4}"); fi
  # Use the GNU format, because the ustar format cannot hold a file of 8 GiB or more.
  tar "${operation}" --format gnu --blocking-factor 160 --no-unquote --file "${archive}" \
    -C "${directory}" manifest.json manifest.sha256 "${names[@]}"
}

# Writes the start of the archive to a file: everything up to the snapshot's data, including its tar header.
# Changes for its caller: the files of the backup that is being written.
write_archive_head() {
  local directory="$1" target="$2"
  local block
  (cd -- "${directory}" && sha256sum manifest.json >manifest.sha256) || return
  # Both calls of tar are expected to fail, because head deliberately truncates the archive.
  run_tar_on_backup --create - "${directory}" snapshot.db | head -c 9M >"${target}" || true
  block=$(tar --list --block-number --file "${target}" | sed -n 's/^block \([0-9]*\): snapshot\.db$/\1/p') || true
  [[ -n "${block}" ]] && truncate --size "$(((block + 1) * 512))" -- "${target}"
} 2>/dev/null

# Turns the snapshot file into the tar archive in place, to avoid writing the large snapshot a second time. The
# archive's other files are inserted in front of the snapshot. ext4 and XFS can insert whole blocks at the start of a
# file. On other file systems this function fails, and leaves the snapshot as it is.
# Changes for its caller: the files of the backup that is being written.
convert_snapshot_to_archive() {
  local directory="$1"
  local head="${SCRATCH}/head.tar" snapshot="${STAGING_DIR}/snapshot.db" block=4096 record=81920 length size
  write_archive_head "${directory}" "${head}" || return
  length=$(get_file_size "${head}") || abort
  printf '%*s' "$(((block - length % block) % block))" '' >>"${directory}/manifest.json" # JSON ignores white space
  write_archive_head "${directory}" "${head}" || return
  length=$(get_file_size "${head}") || abort
  run fallocate --insert-range --offset 0 --length "${length}" -- "${snapshot}" || return

  # A tar file ends with at least two blocks of zeros, and on a record boundary.
  size=$(get_file_size "${snapshot}") || abort
  if ! run dd "if=${head}" "of=${snapshot}" bs=1M conv=notrunc \
    || ! run truncate --size "$((((size + 1536) / record + 1) * record))" -- "${snapshot}" \
    || ! run mv -T -- "${snapshot}" "${STAGING_DIR}/archive.tar"; then
    reject_new_backup "it could not be written: $(<"${SCRATCH}/output")"
  fi
}
