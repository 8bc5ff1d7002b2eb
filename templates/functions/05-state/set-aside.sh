# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Moves files or directories from the data directory into RUN_DIR/before. Nothing there is overwritten: if an earlier
# attempt has already used the name, the file goes to RUN_DIR/attempt-N instead.
set_aside() {
  local name target attempt
  for name in "$@"; do
    if [[ ! -e "${name}" ]]; then continue; fi
    target="${RUN_DIR}/before" attempt=0
    while [[ -e "${target}/${name}" ]]; do
      attempt=$((attempt + 1))
      target="${RUN_DIR}/attempt-${attempt}"
    done
    run mkdir -p -- "${target}"
    # Change: mv ${name} ${RUN_DIR}/... (into before/, overwriting nothing)
    run mv -T -- "${name}" "${target}/${name}"
  done
}

# Copies files or directories from the data directory into RUN_DIR/before, for a rollback. An existing copy is kept.
# Changes for its caller: adds to RUN_DIR/before.
copy_for_rollback() {
  local name
  run mkdir -p -- "${RUN_DIR}/before"
  for name in "$@"; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then copy_atomically "${name}" "${RUN_DIR}/before/${name}"; fi
  done
}

# Copies a file or directory so that the copy appears complete or not at all, even across a power cut.
# Changes for its caller: creates the given target.
copy_atomically() {
  local source="$1" target="$2"
  run rm -rf -- "${RUN_DIR:?}/copying"
  run cp -a -- "${source}" "${RUN_DIR}/copying"
  run flush_tree_to_disk "${RUN_DIR}/copying"
  run mv -T -- "${RUN_DIR}/copying" "${target}"
}

# Prints a digest of the names, inodes, sizes and modification times of the files in an etcd data directory. Renaming
# the directory does not change the digest, but writing, replacing or deleting a file does.
get_data_digest() {
  local directory="$1"
  if [[ -d "${directory}/member" ]]; then
    find "${directory}/member" -ignore_readdir_race -type f -printf '%f %i %s %T@\n'
  fi | sort | sha256sum
}

is_original_etcd_moved_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints the current path of the original etcd directory, which this recovery may already have moved aside.
get_original_data_dir() {
  if is_original_etcd_moved_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
}

# Sets the owner of a restored directory. If the inventory names no owner, copies the owner, mode and SELinux label from
# the original etcd directory.
set_restored_data_owner() {
  local directory="$1"
  local original
  original=$(get_original_data_dir)
  # Change: {chown,chmod,chcon} ... ${directory} (gives the restored data its owner and permissions)
  if [[ "${OWNER}" != 'reference' ]]; then
    run chown -R "${OWNER}" -- "${directory}"
  elif [[ -e "${original}" ]]; then
    run chown -R --reference="${original}" -- "${directory}"
    run chmod --reference="${original}" -- "${directory}"
    if [[ -e /sys/fs/selinux/enforce ]]; then run chcon -R --reference="${original}" -- "${directory}"; fi
  fi
}
