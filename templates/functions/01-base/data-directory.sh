get_existing_parent() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Data is set aside by renaming, which is atomic only within one writable file system.
require_renamable_data() {
  local path obstacles
  local -a renamed=(etcd certificates generated.config.json)
  obstacles=$(
    find "${renamed[@]}" -type l 2>/dev/null || true
    if [[ -L plan-recovery ]]; then echo plan-recovery; fi
    get_obstructing_mounts
  )
  if [[ -n "${obstacles}" ]]; then
    die 78 "${DATA_DIR} has a symlink or mount point at: ${obstacles}" \
      'replace it with a real directory or file holding the same data'
  fi
  for path in . "${renamed[@]}"; do
    if [[ -e "${path}" && ! -w "${path}" ]]; then
      die 78 "${DATA_DIR}/${path} is read-only" 'make it writable; findmnt and lsattr show why it is not'
    fi
  done
}

# Databases and backups may have disks of their own.
get_obstructing_mounts() {
  local escaped mount_point
  while read -r _ _ _ _ escaped _; do
    printf -v mount_point '%b' "${escaped//\\/\\0}" # the kernel writes a space as \040
    case "${mount_point#"${PWD}/"}" in
      etcd | etcd/* | certificates | certificates/* | generated.config.json | plan-recovery)
        printf '%s\n' "${mount_point#"${PWD}/"}"
        ;;
      *) ;;
    esac
  done </proc/self/mountinfo
}

# Requires room in the data directory for that many copies of a file or directory, plus 128 MiB for etcd's log.
require_free_space() {
  local path="$1" copies="$2"
  local size needed directory available
  size=$(du -skL -- "${path}" | cut -f 1)
  needed=$((size * copies + 131072))
  directory=$(get_existing_parent "${DATA_DIR}")
  available=$(df -k --output=avail "${directory}" | tail -n 1)
  if ((available <= needed)); then
    die 78 "${DATA_DIR} has $((available / 1024)) MiB free, but $((needed / 1024)) MiB are needed" \
      'free up space there, then run this script again'
  fi
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
write_file() {
  local path="$1"
  cat >"${path}.new"
  sync -- "${path}.new"
  mv -T -- "${path}.new" "${path}"
  sync -- "${path%/*}"
}

# Like write_file, for a file that exists. Its owner and mode stay, and its old contents are kept as PATH.old.
rewrite_file() {
  local path="$1"
  cat >"${SCRATCH}/rewritten"
  run cp -a --backup=numbered -- "${path}" "${path}.old"
  run cp -a -- "${path}" "${path}.new"
  run cp -- "${SCRATCH}/rewritten" "${path}.new"
  run sync -- "${path}.old" "${path}.new"
  run mv -T -- "${path}.new" "${path}"
  run sync -f -- "${path}"
}

# Moves entries of the data directory into RUN_DIR. What was set aside first is never overwritten.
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

# Like set_aside, but leaves the entries in place.
keep_copies() {
  local name
  run mkdir -p -- "${RUN_DIR}/before"
  for name in "$@"; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then copy_atomically "${name}" "${RUN_DIR}/before/${name}"; fi
  done
}

copy_atomically() {
  local source="$1" target="$2"
  run rm -rf -- "${RUN_DIR:?}/copying"
  run cp -a -- "${source}" "${RUN_DIR}/copying"
  run find "${RUN_DIR}/copying" -exec sync -- '{}' +
  run mv -T -- "${RUN_DIR}/copying" "${target}"
}

# Prints a digest of an etcd directory. A rename keeps it; a write, a copy or a missing file changes it.
get_data_digest() {
  local directory="$1"
  { find "${directory}/member" -type f -printf '%f %i %s %T@\n' 2>/dev/null || true; } | sort | sha256sum
}

is_data_set_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints where the etcd directory from before this recovery is now.
get_original_data_dir() {
  if is_data_set_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
}

# Gives a restored directory the owner from the inventory, or the owner, mode and SELinux label of the original.
set_owner() {
  local directory="$1"
  local original
  original=$(get_original_data_dir)
  # Change: {chown,chmod,chcon} ... ${directory}
  if [[ "${OWNER}" != 'reference' ]]; then
    run chown -R "${OWNER}" -- "${directory}"
  elif [[ -e "${original}" ]]; then
    run chown -R --reference="${original}" -- "${directory}"
    run chmod --reference="${original}" -- "${directory}"
    if [[ -e /sys/fs/selinux/enforce ]]; then run chcon -R --reference="${original}" -- "${directory}"; fi
  fi
}
