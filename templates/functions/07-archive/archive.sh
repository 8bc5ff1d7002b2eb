# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db. A bare etcd
# snapshot is a backup too, but contains no certificates or configuration.

# Prints the archives that this host has written, newest first. The order comes from the sequence number at the end of
# each name, because the clock may have been wrong.
list_archives() {
  local candidate
  for candidate in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${candidate}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${candidate}"
    fi
  done | sort -rn | cut -f 2-
}

# Prints the paths of the local backups, newest first. A bare snapshot has no sequence number, so its modification time
# decides whether it comes before or after the archives.
list_backup_files() {
  local directory="${DATA_DIR}/plan-recovery/snapshots" archives snapshots file
  local -a newer=() older=()
  if ! is_file_system_responding "${directory}"; then
    warn "the backups in ${directory} are ignored, because their file system does not respond"
    return 0
  fi
  if [[ ! -d "${directory}" ]]; then return 0; fi
  archives=$(list_archives)
  snapshots=$(find -L "${directory}" -maxdepth 1 -type f -name '*.db' -printf '%T@\t%p\n' | sort -rn | cut -f 2-)
  while IFS= read -r file; do
    if [[ "${file}" -nt "${archives%%$'\n'*}" ]]; then
      newer+=("${file}")
    else
      older+=("${file}")
    fi
  done <<<"${snapshots}"
  printf '%s\n' "${newer[@]}" "${archives}" "${older[@]}" | sed '/^$/d'
}

# Prints the revision, creation time and path of each local backup, newest first, without verifying it.
# One jq reads all of their summaries, because there can be hundreds, and databases are read-only meanwhile.
list_backups() {
  local files file summary modified
  files=$(list_backup_files)
  if [[ -z "${files}" ]]; then return 0; fi
  while IFS= read -r file; do
    if [[ "${file}" == *.db ]]; then
      # Give up after 5 s, so that a large snapshot cannot delay the list. etcdutl has to read the whole file.
      summary=$(with_timeout 5 etcdutl snapshot status -w json -- "${file}") || summary=''
      modified=$(get_modification_time "${file}") || modified=''
    else
      summary=$(with_timeout 5 tar -xOf "${file}" --occurrence manifest.json) || summary=''
      modified=''
    fi
    printf '%s\t%s\t%s\n' "${summary//[$'\t\n']/ }" "${modified}" "${file}"
  done <<<"${files}" 2>/dev/null | jq_summarize_backups -Rr
}

# Prints the SHA-256 of standard input. openssl is several times faster than sha256sum on most hosts.
sha256_of_stdin() {
  openssl dgst -sha256 -r | cut -d ' ' -f 1
}

# Exits because a backup is unusable.
reject_backup() {
  local file="$1" problem="$2"
  die 78 "${file} ${problem}" 'copy the file again, or use another backup'
}

# Verifies the SHA-256 that etcd appends to a snapshot, because "etcdutl snapshot status" ignores that checksum.
has_valid_snapshot_checksum() {
  local file="$1" expected actual
  expected=$(tail -c 32 -- "${file}" | od -An -v -tx1 | tr -d ' \n') || abort
  actual=$(head -c -32 -- "${file}" | sha256_of_stdin) || abort
  [[ "${actual}" == "${expected}" ]]
}

# Prints etcdutl's report on a snapshot, or etcdutl's error message if the snapshot is damaged. A crash counts as damage
# too, because a damaged page can make etcd's database library panic or read beyond the end of the file.
get_snapshot_status() {
  local file="$1"
  local header='invalid database|file size too small|checksum error|version mismatch'
  local content='integrity check failed|nil bucket|bucket key iteration|panic: |unexpected fault address'
  get_output_allowing_failure "^[12] .*(${header}|${content})" \
    with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot status -w json -- "${file}"
}

# Prints a snapshot's revision, key count, storage version, size and CA fingerprint as JSON, for a backup's manifest.
# Prints nothing if etcdutl finds the snapshot damaged.
get_snapshot_metadata() {
  local file="$1" size token report
  size=$(get_file_size "${file}") || return
  # The cluster's join token starts with the fingerprint of its CA.
  token=$({ grep -azoE -m 1 'PGEDGE-[0-9a-f]{64}' -- "${file}" || has_exit_status 1; } | tr -d '\0') || return
  report=$(get_snapshot_status "${file}") || return
  # The storage version is empty until etcd 3.6 has recorded one, which means the 3.5 format.
  jq -R --argjson size "${size}" --arg ca "${token:7:64}" 'fromjson? | objects | select(has("totalKey"))
    | {revision, keys: .totalKey, storageVersion: ((.version | select(. != "")) // "3.5"), $size, $ca}' <<<"${report}"
}

# Prints the voting members in a snapshot, by searching the file for their JSON records. The pattern skips learners,
# whose records have an extra field before the name. A recently removed member may still be found in a free page of the
# file. At worst, the operator then has to fence one more host.
get_snapshot_voters() {
  local file="$1"
  { grep -azoE '"peerURLs":\[[^]]*\],"name":"[[:alnum:]._-]+"' -- "${file}" || has_exit_status 1; } | tr '\0' '\n' \
    | sed -n 's/.*"name":"\(.*\)"/\1/p' | sort -u
}

# Verifies a bare etcd snapshot or a copy of etcd's database file, and describes it in a new manifest.json.
open_bare_snapshot() {
  local file="$1" directory="$2" size created facts voters
  size=$(get_file_size "${file}")
  created=$(get_modification_time "${file}")
  # etcd's database file consists of whole pages, and a saved snapshot adds a 32-byte checksum. The checksum is verified
  # first, because a damaged page can make etcdutl use all the memory that it can get.
  if ((size % 512 == 32)); then
    has_valid_snapshot_checksum "${file}" || reject_backup "${file}" 'is damaged: its checksum does not match'
  elif ((size == 0 || size % 512 != 0)); then
    reject_backup "${file}" 'is truncated, or is not a backup'
  fi
  facts=$(get_snapshot_metadata "${file}")
  if [[ -z "${facts}" ]]; then reject_backup "${file}" 'is damaged, or is not a backup: etcdutl cannot read it'; fi
  voters=$(get_snapshot_voters "${file}")
  jq --argjson created "${created}" --arg voters "${voters}" '. + {$created, host: null, voters: ($voters / "\n")}' \
    <<<"${facts}" >"${directory}/manifest.json"
}

# Runs the given tar command. Fails if tar reports a malformed or truncated archive, or a missing file.
is_tar_archive_readable() {
  local malformed='not look like a tar archive|skipping to next header|malformed|archive (contains|value|octal|base-256)'
  is_successful "^2 .*(${malformed}|unexpected eof in archive|not found in archive)" "$@"
}

# Extracts the manifest, and exits unless it is intact, in a known format and from this cluster.
unpack_manifest() {
  local file="$1" archive_head="$2" directory="$3" format cluster
  if ! is_tar_archive_readable tar -xf - -C "${directory}" --occurrence manifest.json manifest.sha256 \
    <"${archive_head}" \
    || ! has_matching_checksums "${directory}" <"${directory}/manifest.sha256"; then
    reject_backup "${file}" 'is damaged, or is not a backup: it has no valid manifest'
  fi
  format=$(jq -r .format "${directory}/manifest.json")
  if [[ "${format}" != 'backup/1' ]]; then
    die 78 "${file} has the unknown format ${format}" 'use the bundle that made this backup'
  fi
  cluster=$(jq -r .cluster "${directory}/manifest.json")
  if [[ "${cluster}" != "${CLUSTER}" ]]; then
    die 78 "${file} is a backup of cluster ${cluster}, not ${CLUSTER}" \
      "use a backup of ${CLUSTER}, or the bundle of ${cluster}"
  fi
}

# Verifies the files in a backup archive against its manifest, and extracts every file except the etcd snapshot.
open_archive() {
  local file="$1" directory="$2" checksums names size
  local archive_head="${directory}/head.tar" manifest="${directory}/manifest.json"
  require_gnu_tar
  read_archive_head "${file}" "${directory}"
  size=$(get_file_size "${file}")
  if is_plain_archive "${directory}" && ((size % 10240 != 0)); then
    reject_backup "${file}" 'is truncated: it ends in the middle of a tar record'
  fi
  unpack_manifest "${file}" "${archive_head}" "${directory}"

  checksums=$(jq -r '.files | del(."snapshot.db") | to_entries[] | "\(.value)  \(.key)"' "${manifest}")
  names=$(cut -c 67- <<<"${checksums}")
  if ! is_tar_archive_readable tar -xf "${archive_head}" -C "${directory}" --occurrence --no-recursion \
    --verbatim-files-from -T - <<<"${names}" || ! has_matching_checksums "${directory}" <<<"${checksums}"; then
    reject_backup "${file}" 'is truncated or damaged: its certificates and configuration do not match the manifest'
  fi
  rm -- "${archive_head}"

  # Verify the snapshot. To save time, --apply and --skip-snapshot skip this check for a large snapshot. That is safe
  # with --apply, because extract_snapshot verifies the snapshot later, before anything is stopped.
  size=$(jq '.size // 0' "${manifest}")
  if [[ -z "${OPTIONS[--apply]:-}${OPTIONS['--skip-snapshot']:-}" ]] || ((size < 16 * 1024 * 1024)); then
    verify_archived_snapshot "${file}" "${directory}"
  fi
}

# Succeeds if the archive that was opened into `directory` is neither encrypted nor compressed.
is_plain_archive() {
  local directory="$1"
  [[ -z "$(<"${directory}/decoders")" ]]
}

verify_archived_snapshot() {
  local file="$1" directory="$2"
  local checksum
  checksum=$(stream_snapshot "${file}" "${directory}" 2>/dev/null | sha256_of_stdin) \
    || reject_if_truncated "${file}" "${directory}" || abort
  require_snapshot_checksum "${file}" "${directory}" "${checksum}"
}

# Exits if an extraction has just failed because the archive is damaged. To rule out a full disk, this reads the archive
# again without writing anything. If the archive is intact, returns the exit status of the failed extraction.
reject_if_truncated() {
  local status="$?" file="$1" directory="$2"
  if ! is_backup_decodable "${file}" "${directory}" \
    || ! is_tar_archive_readable read_and_discard_snapshot "${file}" "${directory}"; then
    reject_backup "${file}" 'is truncated or damaged: it cannot be read to the end'
  fi
  return "${status}"
}

# Reads the snapshot in an archive and discards it, to test whether the archive is readable.
read_and_discard_snapshot() { stream_snapshot "$@" >/dev/null; }

# Exits unless the given checksum of a backup's etcd snapshot matches the backup's manifest.
require_snapshot_checksum() {
  local file="$1" directory="$2" actual="$3"
  local expected
  expected=$(jq -r '.files."snapshot.db"' "${directory}/manifest.json") || return
  if [[ "${actual}" != "${expected}" ]]; then
    reject_backup "${file}" 'is damaged: the snapshot checksum does not match'
  fi
}

# Verifies a backup of any format, and exits if the backup is unusable. Writes only to the given directory:
# manifest.json and, for an archive, the certificates and configuration.
open_backup() {
  local file="$1" directory="$2" format version ca
  require_responding_file_system "${file}" 'start the file server, or use another copy of the backup'
  if [[ -p "${file}" ]]; then die 78 "${file} is a pipe, but a backup is read several times" 'save it as a file'; fi
  if [[ ! -f "${file}" ]]; then die 78 "backup ${file} not found" 'copy it to this host, or correct the path'; fi
  mkdir -p -- "${directory}"
  format=$(get_backup_format "${file}")
  if [[ "${format}" == 'snapshot' ]]; then
    open_bare_snapshot "${file}" "${directory}"
  else
    open_archive "${file}" "${directory}"
  fi
  version=$(jq -r .storageVersion "${directory}/manifest.json")
  if [[ ! "${version}" =~ ^3\.[56](\.|$) ]]; then
    die 78 "${file} has etcd storage version ${version}, not 3.6" 'use a backup from etcd 3.5 or 3.6 that has never been opened by a later etcd release'
  fi
  ca=$(jq -r .ca "${directory}/manifest.json")
  if [[ -z "${ca}" ]]; then
    die 78 "${file} is not a Control Plane backup: it contains no join token" "use a backup of ${CLUSTER}"
  fi
}

# Writes the etcd snapshot of a backup to the path `target`. Call open_backup first, with the same `directory`. A
# snapshot from an archive is checked against the manifest.
# Changes for its caller: writes the given target.
extract_snapshot() {
  local file="$1" directory="$2" target="$3"
  local extraction checksum
  if [[ ! -e "${directory}/decoders" ]]; then # a bare snapshot
    cp -T --reflink=auto -- "${file}" "${target}"
  elif is_plain_archive "${directory}"; then # no decoding is needed, so extract and verify in parallel
    stream_snapshot "${file}" "${directory}" >"${target}" &
    extraction="$!"
    verify_archived_snapshot "${file}" "${directory}"
    wait "${extraction}"
  else
    stream_snapshot "${file}" "${directory}" >"${target}" || reject_if_truncated "${file}" "${directory}" || return
    checksum=$(sha256_of_stdin <"${target}")
    require_snapshot_checksum "${file}" "${directory}" "${checksum}"
  fi
}
