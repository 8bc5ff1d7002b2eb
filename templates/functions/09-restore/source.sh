# Exits unless this host has etcd's tools, valid credentials and certificates, movable etcd data, free loopback ports,
# and a service that matches the inventory. A host in a healthy cluster passes these checks too.
# The argument `directory` has the credentials: it is the data directory, or an extracted backup.
require_recoverable_host() {
  local directory="${1:-${DATA_DIR}}"
  require_enough_virtual_memory
  require_etcd_tools 'etcd' 'etcdctl' 'etcdutl'
  require_own_etcd_credentials "${directory}" "restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  require_valid_certificates "${directory}/certificates"
  # Skip the check if this host has a new address, because phase 3 signs a new certificate for that address.
  if ! has_own_address_changed; then require_address_in_certificate "${directory}/certificates"; fi
  require_valid_api_certificates
  require_movable_etcd_data
  require_free_loopback_ports
  require_service_matches_inventory "${directory}"
}

# Exits unless there is etcd data or a backup to restore, the inventory's backup matches any checksum given for it, and
# --from agrees with any data that phase 2 has already restored.
# The arguments come from the inventory. Sets BACKUP_FILE and CREDENTIALS_DIR, and sets SOURCE to what is restored:
#   local      this host's etcd/, or BACKUP_FILE if there is one and it is newer
#   backup     BACKUP_FILE
#   restored   nothing, because phase 2 has already put a snapshot in place
select_restore_source() {
  local planned_source="$1" planned_file="$2" planned_sha256="$3"
  SOURCE='local' BACKUP_FILE='' BACKUP_VOTERS='' CREDENTIALS_DIR="${DATA_DIR}"
  if is_original_etcd_moved_aside; then
    SOURCE='restored'
    require_unchanged_restore_source
    require_control_plane_still_stopped
  elif is_own_data_requested; then
    SOURCE='local'
  elif [[ -n "${OPTIONS[--from]:-}" ]]; then
    SOURCE='backup' BACKUP_FILE="${OPTIONS[--from]}"
  elif has_recovery_file id && ! is_one_of "$(<"${RUN_DIR}/source")" "${DATA_DIR}/etcd" "${planned_file}"; then
    SOURCE='backup' BACKUP_FILE=$(<"${RUN_DIR}/source") # the --from of an earlier attempt
  elif [[ -n "${planned_file}" && "${planned_source}" == 'local' ]] && ! is_file_system_responding "${planned_file}"; then
    warn "${planned_file} is ignored, because its file system does not respond"
  elif [[ -n "${planned_file}" ]] && ! has_earlier_recovery_started_cluster; then
    SOURCE="${planned_source}" BACKUP_FILE="${planned_file}"
    # Rarely: a backup is restored
    require_matching_file_checksum "${planned_file}" "${planned_sha256}"
  elif ! has_generated_config .; then
    # Rarely: this host's data cannot be used
    require_no_other_etcd_running
    die_listing_available_backups "${DATA_DIR} contains no Control Plane data"
  fi
  # Rarely: a backup is restored
  if [[ -n "${BACKUP_FILE}" ]]; then open_and_load_backup; fi
}

# Exits if etcd is running on another server, because restoring a backup here would then be wrong. That server has newer
# data than any backup, and may already have been recovered. Only the peer ports are tested, because this machine has no
# certificates with which to query etcd.
require_no_other_etcd_running() {
  local host listening
  local -a peer_urls=()
  for host in "${OTHER_SERVERS[@]}"; do peer_urls+=("${PEER_URL_OF["${host}"]}"); done
  listening=$(get_listening_endpoints 3 "${peer_urls[@]}")
  for host in "${OTHER_SERVERS[@]}"; do
    if is_listed "${PEER_URL_OF["${host}"]}" "${listening}"; then
      die 75 "${DATA_DIR} contains no Control Plane data, but etcd is running on ${host}" \
        "on ${host}, run bash recover.sh. If that host has already been recovered, run this script again in a minute"
    fi
  done
}

# Succeeds if an earlier recovery with this bundle has started the Control Plane and was not rolled back. The snapshot
# that the inventory names is then older than this host's data, and is no longer used.
has_earlier_recovery_started_cluster() {
  local RUN_DIR
  for RUN_DIR in "plan-recovery/${PLAN}"-*; do
    if has_recovery_file undone || has_recorded_step undo || has_recorded_step quorum-intact; then continue; fi
    if has_started_restored_cluster; then return 0; fi
  done
  return 1
}

# Exits if phase 2 has already restored data, and --from now asks for something else.
require_unchanged_restore_source() {
  local restored
  restored=$(<"${RUN_DIR}/source")
  if [[ "${restored}" == "${DATA_DIR}/etcd" ]] && is_own_data_requested; then return 0; fi
  if [[ "${OPTIONS[--from]:-${restored}}" != "${restored}" ]]; then
    die 78 "phase 2 has already restored ${restored}" \
      'leave out --from to continue, or roll back with rollback.sh first'
  fi
}

# Exits if the Control Plane is already running on the restored data. It must not start before phase 4.
require_control_plane_still_stopped() {
  local state stop_command
  state=$(get_service_state)
  if [[ "${state}" != 'stopped' ]]; then
    stop_command=$(get_stop_command)
    die 78 "${SERVICE} was started before phase 4" "${stop_command}, then run this script again"
  fi
}

require_matching_file_checksum() {
  local file="$1" expected="$2"
  local actual fix="copy the right snapshot to ${file}, or name another backup with --from FILE"
  require_responding_file_system "${file}" "${fix}"
  if [[ ! -f "${file}" ]]; then die 78 "${file} does not exist" "${fix}"; fi
  if [[ -z "${expected}" ]]; then return; fi
  actual=$(sha256sum <"${file}" | cut -d ' ' -f 1)
  if [[ "${actual}" != "${expected}" ]]; then
    die 78 "${file} is not the snapshot that the inventory names: its SHA-256 is ${actual}" "${fix}"
  fi
}

# Has rare/from-backup.sh verify BACKUP_FILE, and extract it into SCRATCH/backup.
open_and_load_backup() {
  run_rare_check from-backup open --from "${BACKUP_FILE}" ${OPTIONS[--identity]:+--identity "${OPTIONS[--identity]}"} \
    ${OPTIONS['--skip-snapshot']:+--skip-snapshot}
  load_backup
}

# Sets BACKUP_REVISION and BACKUP_VOTERS from the backup in SCRATCH/backup. If that is an archive of this host, its
# credentials are used too, because they are certain to match its snapshot.
load_backup() {
  local directory="${SCRATCH}/backup"
  local summary backup_host
  summary=$(jq -r '"\(.revision) \(.host // "")"' "${directory}/manifest.json")
  read -r BACKUP_REVISION backup_host <<<"${summary}"
  BACKUP_VOTERS=$(jq -r '.voters[]?' "${directory}/manifest.json")
  if [[ "${SOURCE}" == 'backup' && "${backup_host}" == "${HOST}" ]]; then
    CREDENTIALS_DIR="${directory}"
    use_archive_files "${directory}"
  elif ! has_generated_config .; then
    die 78 "neither this machine nor ${BACKUP_FILE} has ${HOST}'s credentials" \
      "use a backup archive of ${HOST}${backup_host:+, or restore this backup as ${backup_host}}"
  fi
}

# Exits unless the data to restore is intact, fits on the disk, suits the installed Control Plane release, and is at
# least as new as that of every server that answers.
# Without --from, the data must also be at least as new as every local backup.
# Sets LOCAL_BACKUPS. If this host's etcd is not running, also sets FILE_REVISION, the revision of etcd's database file.
require_usable_restore_source() {
  LOCAL_BACKUPS='' FILE_REVISION=''
  if [[ "${SOURCE}" != 'restored' && "${REVISION_OF["${HOST}"]}" == 'unknown' ]]; then
    FILE_REVISION=$(get_intact_database_revision)
  fi
  # Rarely: a backup is restored
  if [[ -n "${BACKUP_FILE}" ]]; then require_usable_backup; fi
  if [[ "${SOURCE}" == 'local' ]]; then
    require_usable_local_etcd_data
    LOCAL_BACKUPS=$(list_backups_by_revision)
    # If the revision of this host's data is still unknown, the checks for newer data are skipped here. Phase 1 makes
    # them later, before it stops anything.
    if [[ -z "${BACKUP_FILE}" && "${REVISION_OF["${HOST}"]}" != 'unknown' ]]; then
      require_no_newer_data_elsewhere "${REVISION_OF["${HOST}"]}"
      if ! is_own_data_requested; then require_no_newer_backup "${REVISION_OF["${HOST}"]}" "${LOCAL_BACKUPS}"; fi
    fi
  fi
}

# Exits unless BACKUP_FILE can be restored here. If SOURCE is `local`, phase 1 restores the backup only if that is newer
# than this host's data, and compares it with the other servers' data itself.
require_usable_backup() {
  local own_revision
  own_revision=$(get_own_revision)
  run_rare_check from-backup check-space --from "${BACKUP_FILE}"
  if [[ "${SOURCE}" == 'backup' ]] || ((BACKUP_REVISION > ${own_revision:-0})); then
    run_rare_check from-backup check-version
  fi
  if [[ "${SOURCE}" != 'backup' ]]; then return 0; fi
  require_no_newer_data_elsewhere "${BACKUP_REVISION}"
  require_backup_voters_fenced
  if ((${own_revision:-0} > BACKUP_REVISION)); then
    warn "this host's etcd has newer data (revision ${own_revision}), which will be set aside"
  fi
}

# Prints the revision of this host's data, whether or not its etcd is running. Prints nothing if the revision cannot be
# read, for example because the data is damaged.
get_own_revision() {
  if [[ "${REVISION_OF["${HOST}"]}" == 'unknown' ]]; then echo "${FILE_REVISION}"; else echo "${REVISION_OF["${HOST}"]}"; fi
}

# Succeeds if --from names this host's etcd directory. That is how the operator chooses this host's data over a backup.
is_own_data_requested() {
  local path
  if [[ -z "${OPTIONS[--from]:-}" ]]; then return 1; fi
  path=$(realpath --canonicalize-missing --no-symlinks -- "${OPTIONS[--from]}") || abort
  [[ "${path}" == "${DATA_DIR}/etcd" ]]
}

# Like list_backups, but highest revision first. Dates can mislead, because copying an old snapshot renews its date.
list_backups_by_revision() { list_backups | sort -s -k 1,1nr; }

# Exits because this host's etcd data cannot be used, and lists what could be restored instead.
# Rarely: this host's data cannot be used
die_listing_available_backups() {
  local problem="$1"
  local backups file_revision
  backups=$(list_backups_by_revision)
  file_revision=$(get_intact_database_revision)
  die_offering_backups "${problem}" "${backups}" "${file_revision}"
}

# Checks that every voting etcd member in the backup is either in the inventory or named in --fenced. Any other member
# could still be running, because the inventory may be out of date.
require_backup_voters_fenced() {
  local voter
  for voter in ${BACKUP_VOTERS}; do
    if ! is_listed "${voter}" "${SERVERS[*]} ${OPTIONS[--fenced]:-}"; then
      die 78 "${voter} was a voting member when the backup was taken, but is not in this bundle's inventory" \
        "use a current bundle; or, if ${voter} is off for good, add --fenced ${voter}"
    fi
  done
}

# Exits unless this host's etcd data is complete and belongs to this cluster, and there is room to restore it.
require_usable_local_etcd_data() {
  local fingerprint
  if ! compgen -G 'etcd/member/wal/*.wal' >/dev/null; then die_listing_available_backups 'etcd/ has no write-ahead log'; fi
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  if [[ ! -f etcd/member/snap/db ]] || ! has_match -aF "PGEDGE-${fingerprint}" etcd/member/snap/db; then
    die_listing_available_backups 'etcd/member/snap/db is damaged, or belongs to a different cluster than certificates/'
  fi
  require_free_space etcd 3 # a copy, the snapshot and the restored data
}

# Prints the revision of etcd's database file on this host. Prints nothing if the file is in use or damaged, or belongs
# to another cluster.
get_intact_database_revision() {
  local database='etcd/member/snap/db' fingerprint facts
  if [[ ! -f "${database}" || ! -s "${database}" ]] || is_file_locked "${database}"; then return 0; fi
  if ! is_certificate certificates/ca.crt; then return 0; fi
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  facts=$(get_snapshot_metadata "${database}")
  jq --arg ca "${fingerprint}" 'select(.ca == $ca).revision' <<<"${facts}"
}

is_file_locked() {
  local file="$1"
  flock --shared --nonblock --conflict-exit-code 3 "${file}" true && return 1
  has_exit_status 3 || abort
}
