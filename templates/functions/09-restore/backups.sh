# Compares this host's etcd data with its backups. The argument `backups` is the output of list_backups, highest
# revision first.

# Exits if a backup on this host has a higher revision than the data to restore. That happens, for example, after a disk
# was restored from an image. The operator has to choose, because the backup could be from a recovery that was rolled
# back.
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
  # etcd's database file is usually newer than any backup: without the write-ahead log, it lacks only the last few
  # changes.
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
