# The checks of a backup that is about to be restored. rare/from-backup.sh runs them for check.sh, and the rehearsal
# runs them too.

# Exits unless BACKUP_FILE is intact, and is from this machine's cluster. Extracts all but its snapshot into SCRATCH/backup.
require_backup_of_this_cluster() {
  local directory="${SCRATCH}/backup"
  local backup_ca own_ca
  require_etcd_tools 'etcdutl'
  open_backup "${BACKUP_FILE}" "${directory}"
  if ! is_certificate certificates/ca.crt; then return 0; fi
  backup_ca=$(jq -r .ca "${directory}/manifest.json")
  own_ca=$(get_ca_fingerprint certificates/ca.crt)
  if [[ "${own_ca}" != "${backup_ca}" ]]; then die_of_backup_ca_mismatch; fi
}

# Exits with the error that the backup and this machine have different CAs. This can happen even with the right backup:
# installing the Control Plane on a new machine initializes an empty cluster, which has a CA of its own.
die_of_backup_ca_mismatch() {
  local stop_command
  stop_command=$(get_stop_command)
  die 78 "${BACKUP_FILE} and ${DATA_DIR}/certificates belong to different clusters" \
    "use a backup of this cluster. The exception is a new machine on which an empty cluster was initialized. In that case, stop that cluster (${stop_command}), and set it aside, as root: mkdir ${DATA_DIR@Q}/initialized && mv ${DATA_DIR@Q}/{etcd,certificates,generated.config.json,initialized}"
}

# Exits unless the installed Control Plane is of the release that wrote the backup.
require_installed_version_fits_backup() {
  local version
  if [[ ! -e "${SCRATCH}/backup/running.json" ]]; then return 0; fi
  version=$(get_installed_version)
  require_version_fits_backup 'this machine' "${version}"
}

# Exits unless there is room for the snapshot and the restored data, which can be far larger than a compressed backup.
require_room_to_restore() {
  local file_size snapshot_size
  file_size=$(get_file_size "${BACKUP_FILE}")
  snapshot_size=$(jq '.size // 0' "${SCRATCH}/backup/manifest.json")
  require_free_space "${BACKUP_FILE}" "$((snapshot_size > file_size ? 2 * snapshot_size / file_size + 1 : 2))"
}
