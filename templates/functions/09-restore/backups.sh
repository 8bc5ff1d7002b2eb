# Compares this host's etcd data with its backups. The argument `backups` is the output of list_backups, highest
# revision first.

# Exits if a backup on this host has a higher revision than the data to restore, for example after a disk was restored
# from an image. The operator must then choose between the backup and that data. The script cannot simply prefer the
# backup, because the backup could be from a recovery that was rolled back.
require_no_newer_backup() {
  local restored="$1" backups="$2"
  local revision created path age
  while IFS=$'\t' read -r revision created path; do
    if [[ "${revision}" == 'unknown' ]]; then
      warn "could not read the revision of ${path}, so that backup is not considered"
    elif [[ -n "${path}" ]] && ((revision > restored)); then
      age=$(format_time_since "${created}")
      info "To discard the changes that only this backup has, run: bash recover.sh --from ${DATA_DIR@Q}/etcd"
      die 78 "the backup ${path} is newer than the data to restore: revision ${revision} (age: ${age}), against ${restored}" \
        "restore the backup: bash recover.sh --from ${path@Q}"
    fi
  done <<<"${backups}"
}

# Exits because this host's etcd data cannot be used, and suggests the best backup to restore instead. `file_revision`
# is the revision of etcd's database file (member/snap/db), if that file is intact.
die_offering_backups() {
  local problem="$1" backups="$2" file_revision="$3"
  local revision created path age best='' database="${DATA_DIR}/etcd/member/snap/db"
  # Suggest etcd's database file, unless a backup is newer. The file is usually the newest, because it lacks only the
  # last few changes, which are in etcd's write-ahead log.
  if [[ -n "${file_revision}" ]]; then
    info "Database file: revision ${file_revision}, intact: ${database}"
    revision="${backups%%$'\t'*}"
    if [[ ! "${revision}" =~ ^[0-9]+$ ]] || ((file_revision >= revision)); then best="${database}"; fi
  fi
  while IFS=$'\t' read -r revision created path; do
    if [[ -z "${path}" ]]; then continue; fi
    age=$(format_time_since "${created}")
    info "Backup: revision ${revision}, age ${age}: ${path}"
    if [[ -z "${best}" ]]; then best="${path}"; fi
  done <<<"${backups}"
  if [[ -n "${BACKUP_FILE:-}" ]]; then
    info "Backup: revision ${BACKUP_REVISION}, from the inventory: ${BACKUP_FILE}"
  fi
  info 'If another server has intact data, recover there instead: a backup loses every change made since it was taken'
  exit_to_prompt_for_option "A backup is needed: ${problem}" --from "${best}"
  printf -v best '%q' "${best:-FILE}"
  die 78 "${problem}" "restore a backup: bash recover.sh --from ${best}"
}
