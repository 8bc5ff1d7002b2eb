# Prints the path if it is a directory, and otherwise its nearest parent that exists.
get_nearest_existing_directory() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Succeeds if any of the paths exists. An argument may be a glob pattern that has matched no file.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# Exits unless the etcd data and credentials are writable, and contain no symlink or mount point.
# A recovery moves the old data out of the way by renaming it, which is atomic only within one writable file system.
require_movable_etcd_data() {
  local path blockers
  local -a renamed=(etcd certificates generated.config.json)
  blockers=$(
    for path in "${renamed[@]}"; do
      if [[ -e "${path}" || -L "${path}" ]]; then find "${path}" -ignore_readdir_race -type l; fi
    done
    if [[ -L plan-recovery ]]; then echo plan-recovery; fi
    get_mounts_blocking_rename
  )
  if [[ -n "${blockers}" ]]; then
    die 78 "${DATA_DIR} has a symlink or mount point at: ${blockers}" \
      'replace each of those paths with a real directory or file that has the same data'
  fi
  for path in . "${renamed[@]}"; do
    if [[ -e "${path}" && ! -w "${path}" ]]; then
      die 78 "${DATA_DIR}/${path} is read-only" 'make it writable; findmnt and lsattr show why it is read-only'
    fi
  done
}

# Prints the mount points that would prevent renaming the etcd data or the credentials. Other mount points in the data
# directory are allowed, because databases and backups may have their own disks.
get_mounts_blocking_rename() {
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

# Exits unless the data directory has room for the given number of copies of a path, plus 128 MiB for etcd's WAL.
require_free_space() {
  local path="$1" copies="$2"
  local size needed directory available
  size=$(du -skL -- "${path}" | cut -f 1)
  needed=$((size * copies + 131072))
  directory=$(get_nearest_existing_directory "${DATA_DIR}")
  available=$(get_free_space "${directory}")
  if ((available <= needed)); then
    die 78 "${DATA_DIR} has $((available / 1024)) MiB free, but $((needed / 1024)) MiB are needed" \
      'free up space there, then run this script again'
  fi
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
# Changes for its caller: writes the given file.
write_file() {
  local path="$1"
  cat >"${path}.new"
  flush_to_disk "${path}.new"
  mv -T -- "${path}.new" "${path}"
  flush_to_disk "${path%/*}"
}

# Atomically replaces a file with standard input. Keeps its owner and mode, and saves the old contents as PATH.old.
# Changes for its caller: rewrites the given file.
rewrite_file() {
  local path="$1"
  cat >"${SCRATCH}/rewritten"
  run cp -a --backup=numbered -- "${path}" "${path}.old"
  run cp -a -- "${path}" "${path}.new"
  run cp -- "${SCRATCH}/rewritten" "${path}.new"
  run flush_to_disk "${path}.old" "${path}.new"
  run mv -T -- "${path}.new" "${path}"
  run with_timeout 600 sync --file-system -- "${path}"
}

# Appends a line to a file, and flushes it to disk. Unlike write_file, this usually works on a full disk, because it
# needs no new block. If a power cut has torn the file's last line, that line is ended first.
append_line() {
  local path="$1" line="$2"
  local -a old_lines=($'\n')
  if [[ -s "${path}" ]]; then mapfile old_lines <"${path}"; fi
  if [[ "${old_lines[-1]}" != *$'\n' ]]; then line=$'\n'"${line}"; fi
  tee -a -- "${path}" <<<"${line}" >/dev/null
  flush_to_disk "${path}" "${path%/*}"
}

# Succeeds if a Control Plane has written its generated.config.json into a data directory. A file with only {} does not
# count: the scripts write that placeholder when they reset a host for a new join.
has_generated_config() {
  local directory="$1"
  local file="${directory}/generated.config.json"
  [[ -e "${file}" ]] && ! has_match -axF '{}' -- "${file}"
}
