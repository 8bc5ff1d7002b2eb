# Writes backups. An archive is built in snapshots/.partial, and gets its final name once it is verified and on disk.

# Exits unless this host's etcd member has a leader. Without a leader, etcd rejects the login that a backup needs.
# Also sets ETCDCTL_ENDPOINTS, so that later etcdctl commands go to this host's member.
require_local_etcd_has_leader() {
  export ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${HOST}"]}"
  if ! poll_until 5 'an etcd leader' yes probe_etcd_has_leader "${ETCDCTL_ENDPOINTS}"; then
    require_valid_certificates "${DATA_DIR}/certificates" # without them, a healthy etcd gives no answer either
    die_timed_out "etcd at ${ETCDCTL_ENDPOINTS} has no leader, or does not answer" \
      'run triage.sh; once the cluster is healthy, run this script again'
  fi
}

# Exits unless there is room for a backup. Writing a backup briefly takes twice the size of the etcd database. If etcd's
# data is on the same disk, five times that size must be free, because a recovery needs room for three more copies.
require_backup_space() {
  local directory="${DATA_DIR}/plan-recovery/snapshots"
  local devices size available
  if [[ -L "${directory}" && ! -d "${directory}" ]] \
    || { is_listed_in_fstab "${directory}" && ! is_mount_point "${directory}"; }; then
    die 78 "the backup disk at ${directory} is not mounted" 'mount it, then run this script again'
  fi
  directory=$(get_nearest_existing_directory "${directory}")
  devices=$(get_file_attributes %D . "${directory}" | sort -u | wc -l)
  if ((devices == 1)); then
    require_free_space etcd 5
    return
  fi
  size=$(du -kL etcd/member/snap/db | cut -f 1)
  available=$(get_free_space "${directory}")
  if ((available <= 2 * size)); then
    die 78 "${directory} has ${available} KiB free, but $((2 * size)) KiB are needed" \
      'free up space there, then run this script again'
  fi
}

# Succeeds if /etc/fstab lists the directory as a mount point. A missing or malformed fstab counts as "not listed".
is_listed_in_fstab() {
  local directory="$1"
  is_successful '^1 ($|.*(no such file|parse error))' findmnt --fstab --mountpoint "${directory}"
}

# Exits unless the disk has room for another backup.
# If an interrupted backup has left files behind, the space is not checked here, because those files may be filling the
# disk. create_backup deletes them, and checks the space then.
require_room_for_backup() {
  require_responding_backup_disk
  if [[ ! -d plan-recovery/snapshots/.partial ]]; then require_backup_space; fi
}

# Exits if the file system for backups does not respond.
require_responding_backup_disk() {
  require_responding_file_system "${DATA_DIR}/plan-recovery/snapshots" 'start the file server, then run this script again'
}

# Exits unless this is the only backup or rehearsal that is running here. Locks plan-recovery/ to keep others out.
# Does nothing if that directory does not exist yet. A host's first backup therefore takes the lock in a later call.
lock_backups() {
  if [[ -n "${BACKUP_LOCK_FD:-}" || ! -d plan-recovery ]]; then return; fi
  exec {BACKUP_LOCK_FD}<plan-recovery
  if ! take_lock 0 "${BACKUP_LOCK_FD}"; then
    die 75 'another backup or rehearsal is running on this machine' 'wait for it, then run this script again'
  fi
}

# Lets a recovery start while this backup is running, because a backup can hang on a network share or a transfer.
# Releases the lock that all scripts share, and keeps only the lock against other backups.
let_recovery_start_during_backup() {
  lock_backups
  flock --unlock "${LOCK_FD}"
}

# Trusted: it deletes only the unfinished backup of this run.
remove_partial_backup() {
  if [[ -n "${STAGING_DIR}" ]]; then run rm -rf -- "${STAGING_DIR:?}"; fi
}

# Saves a verified archive that includes the given files, and sets BACKUP_FILE. A missing file is only noted in MISSING,
# because an incomplete backup is better than none. Calling this function again in the same run overwrites the archive.
create_backup() {
  local dial_seconds trailer_check member
  let_recovery_start_during_backup
  STAGING_DIR="${DATA_DIR}/plan-recovery/snapshots/.partial" MISSING=''
  EXIT_HOOKS+=(remove_partial_backup)
  remove_partial_backup
  require_backup_space
  rm -rf -- "${SCRATCH:?}/contents"
  run mkdir -p -- "${STAGING_DIR}" "${SCRATCH}/contents"
  collect_configuration "${SCRATCH}/contents" "$@"

  dial_seconds=$(add_time_for_name_lookup "${DEADLINE_ETCD}")
  # Keep the dial timeout short. It also limits etcdctl's login, which would otherwise hang if quorum were lost now.
  # Change: etcdctl snapshot save <file> (for a new archive in plan-recovery/snapshots)
  run with_timeout "${DEADLINE_TRANSFER}" 'etcdctl' --dial-timeout "$((dial_seconds * WAIT_FACTOR))s" \
    --command-timeout "$((DEADLINE_TRANSFER * WAIT_FACTOR))s" snapshot save "${STAGING_DIR}/snapshot.db"
  has_valid_snapshot_checksum "${STAGING_DIR}/snapshot.db" || exit 3 &
  trailer_check="$!"
  member=$(get_decimal_member_id "${HOST}")
  require_member_not_corrupt "${member}" # after the snapshot, to catch an alarm that was raised during it
  write_manifest "${SCRATCH}/contents" "${STAGING_DIR}/snapshot.db" "${member}"
  has_background_checksum_passed "${trailer_check}" || reject_new_backup 'the snapshot checksum does not match'
  pack_archive "${SCRATCH}/contents"
  run rm -f -- "${STAGING_DIR}/snapshot.db"
  run flush_to_disk "${STAGING_DIR}/archive.tar" || reject_new_backup 'it could not be flushed to disk'

  if [[ -z "${BACKUP_FILE:-}" ]]; then BACKUP_FILE=$(get_next_archive_path); fi
  run mv -T -- "${STAGING_DIR}/archive.tar" "${BACKUP_FILE}"
  run flush_to_disk "${BACKUP_FILE%/*}"
  write_backup_status_file "${SCRATCH}/contents/manifest.json"
  remove_partial_backup
  info "Saved: ${BACKUP_FILE}"
}

# Refuses to back up an etcd member that may be corrupt. Such data has valid checksums, so this checks etcd's alarms.
require_member_not_corrupt() {
  local member="$1"
  local alarms
  alarms=$(etcdctl_timed alarm list)
  if may_member_be_corrupt "${member}" "${alarms}"; then
    die 78 "no backup was saved, because etcd has a CORRUPT alarm that may be about the data of ${HOST}" \
      'run bash triage.sh. The earlier backups have been kept'
  fi
}

# Waits for the background job that verifies the snapshot, and succeeds if the checksum was valid. The job exits with 3
# for a wrong checksum.
has_background_checksum_passed() {
  local job="$1"
  wait "${job}" && return 0
  has_exit_status 3 || abort
  return 1
}

# Exits because the backup that is being written has failed verification.
reject_new_backup() {
  local problem="$1"
  die 1 "the new backup failed verification and was discarded: ${problem}" \
    'run this script again; if it fails again, check dmesg for disk errors and run triage.sh'
}

# Adds an item to MISSING, the list of what the new backup should contain but does not.
record_missing_backup_item() {
  local item="$1"
  MISSING+="${MISSING:+; }${item}"
}

# Copies everything that a backup contains, except the etcd snapshot, into a directory.
collect_configuration() {
  local directory="$1"
  local size
  run cp -RLp -- certificates generated.config.json "${directory}/"
  copy_files_into_backup "${directory}" "${@:2}"
  collect_service_files "${directory}"
  describe_control_plane >"${directory}/running.json"
  size=$(du -sk -- "${directory}" | cut -f 1)
  if ((size > 8192)); then # these files must fit into the part that read_archive_head reads
    die 78 "certificates and configuration take ${size} KiB, but a backup can contain at most 8192 KiB" \
      'remove the large files from before.files or certificates/'
  fi
}

# Prints the version and settings of the running Control Plane as JSON. They may differ from the inventory. If the
# settings cannot be read, the backup counts as incomplete, because a restore needs them. An unreadable version only
# causes a warning, because a restore uses versions just for checks and advice.
describe_control_plane() {
  local version tls_files etcd_version
  if ! version=$(get_api_version "${API_URL}"); then
    warn_of_unrecorded_version 'the Control Plane'
    version='unknown'
  fi
  etcd_version=$(get_tool_version etcdutl version)
  if [[ -z "${etcd_version}" ]]; then warn_of_unrecorded_version 'etcdutl'; fi
  tls_files=$(list_tls_files) || record_missing_backup_item "the paths of the API's TLS files (they could not be read)"
  describe_service >"${SCRATCH}/service.json"
  jq --arg version "${version}" --arg tls_files "${tls_files}" --arg etcd "${etcd_version}" \
    '{$version, tlsFiles: ($tls_files / "\n")} + . | .tools += {$etcd}' "${SCRATCH}/service.json"
}

warn_of_unrecorded_version() {
  local subject="$1"
  warn "could not read the version of ${subject}, so the backup does not record it"
}

copy_files_into_backup() {
  local directory="$1"
  local path target
  for path in "${@:2}"; do
    if [[ "${path}" == /* && -f "${path}" ]]; then
      target=$(realpath --no-symlinks -- "${path}")
      if [[ -e "${directory}/files${target}" ]]; then continue; fi
      run install -D -m 600 -- "${path}" "${directory}/files${target}"
    elif [[ -n "${path}" ]]; then
      record_missing_backup_item "${path}"
    fi
  done
}

# Writes manifest.json into the directory. The manifest describes the etcd snapshot, and has a checksum for each file.
write_manifest() {
  local directory="$1" snapshot="$2" member="$3"
  local hashing created voters facts snapshot_ca own_ca checksums
  created=$(date +%s)
  sha256_of_stdin <"${snapshot}" >"${SCRATCH}/snapshot.sha256" &
  hashing="$!"
  voters=$(get_voters)
  facts=$(get_snapshot_metadata "${snapshot}")
  if [[ -z "${facts}" ]]; then reject_new_backup 'etcdutl cannot read the snapshot'; fi
  wait "${hashing}"
  snapshot_ca=$(jq -r .ca <<<"${facts}")
  own_ca=$(get_ca_fingerprint "${directory}/certificates/ca.crt")
  [[ "${snapshot_ca}" == "${own_ca}" ]] \
    || reject_new_backup 'the snapshot and certificates/ belong to different clusters'

  checksums=$(cd -- "${directory}" && find . -type f -printf '%P\0' | sort -z \
    | xargs -0 sha256sum --zero | tr '\0' '\n')
  checksums+=$'\n'"$(<"${SCRATCH}/snapshot.sha256")  snapshot.db"
  jq -nR --arg cluster "${CLUSTER}" --arg host "${HOST}" --argjson created "${created}" --argjson facts "${facts}" \
    --arg missing "${MISSING}" --arg voters "${voters}" --arg member "${member}" \
    '{format: "backup/1", $cluster, $host, $member, $created, voters: ($voters | split("\n"))} + $facts
      + {$missing, files: ([inputs | {(.[66:]): .[:64]}] | add)}' \
    <<<"${checksums}" >"${directory}/manifest.json"
}

get_next_archive_path() {
  local newest timestamp sequence=1
  newest=$(list_archives | sed -n 1p)
  if [[ "${newest}" =~ ([0-9]+)\.tar$ ]]; then sequence=$((BASH_REMATCH[1] + 1)); fi
  timestamp=$(date -u +%Y%m%dT%H%M%SZ)
  printf '%s\n' "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-${timestamp}-${sequence}.tar"
}

# Saves the time, file name, revision and completeness of the new backup in plan-recovery/backup, which watch.sh reads.
write_backup_status_file() {
  local manifest="$1"
  local record
  record=$(jq -r --arg file "${BACKUP_FILE}" '"time \(.created)", "file \($file)", "revision \(.revision)",
    "complete \(if .missing == "" then "yes" else "no" end)"' "${manifest}")
  run write_file plan-recovery/backup <<<"${record}"
}

# Exits if the backup lacks anything. The argument lists what is missing.
require_complete_backup() {
  local missing="$1"
  local backup_command
  if [[ -n "${missing}" ]]; then
    backup_command=$(get_backup_command)
    die 1 "${BACKUP_FILE} is incomplete. Missing: ${missing}" \
      "supply what is missing or correct the inventory, then run: ${backup_command}"
  fi
}

get_backup_command() { printf 'bash %q --host %s --apply\n' "${SELF%/*}/backup.sh" "${HOST}"; }
