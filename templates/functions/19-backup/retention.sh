# Removes old backups. A backup is removed in either of two cases:
#   - It is more than `hours` hours old, and at least `keep` backups are newer. By count alone, a few manual backups
#     could displace the older backups. By age alone, a wrong clock could make every backup look old.
#   - Together with the newer backups, it takes more than `share` percent of the disk.
# The newest backup and the newest complete backup always stay. So does any file that is not named like a backup.
prune_backups() {
  local keep="$1" hours="$2" share="$3"
  local directory="${BACKUP_FILE%/*}/" count=0 used=0
  local files file disk_size size newest_complete now cutoff
  newest_complete=$(get_newest_complete_archive)
  disk_size=$(get_disk_size "${directory}")
  now=$(date +%s)
  cutoff=$(date -u -d "@$((now - hours * 3600))" +%Y%m%d%H%M%S)
  files=$(
    list_archives
    find "${directory}" -maxdepth 1 -name '2???????T??????Z.db' | sort -r # from earlier releases
  )
  while IFS= read -r file; do
    size=$(du -k -- "${file}" | cut -f 1)
    count=$((count + 1)) used=$((used + size))
    if is_one_of "${file}" "${BACKUP_FILE}" "${newest_complete}"; then continue; fi
    if ((count > keep)) && is_backup_older_than "${file}" "${cutoff}"; then
      used=$((used - size))
    elif ((used * 100 > disk_size * share)); then
      warn "removing ${file##*/} early, because backups may use only ${share}% of their disk (before.share)"
    else
      continue
    fi
    # Irreversible: rm ${DATA_DIR}/plan-recovery/snapshots/<backup> (beyond the newest ${keep} and over ${hours} hours old, or beyond ${share}% of the disk)
    run rm -- "${file}"
  done <<<"${files}"
  run rm -f -- "${directory}"2???????T??????Z.db.part # left by an interrupted backup of an earlier release
}

# Succeeds if the time in a backup's name is before `cutoff`, a UTC time as YYYYMMDDHHMMSS. The modification time is not
# used, because it can change when the file moves to another disk.
is_backup_older_than() {
  local file="$1" cutoff="$2"
  [[ "${file}" =~ ([0-9]{8})T([0-9]{6})Z(-[0-9]+\.tar|\.db)$ ]] && ((10#${BASH_REMATCH[1]}${BASH_REMATCH[2]} < cutoff))
}

is_log_due_for_trimming() {
  local size
  if [[ ! -e plan-recovery/log ]]; then return 1; fi
  size=$(get_file_size plan-recovery/log) || abort
  ((size > 4 * 1024 * 1024))
}

# Removes old backup and rehearsal lines from the log, which would otherwise grow by 30 MB a year. The last 1000 lines
# and all lines of recoveries stay. The untrimmed log is kept as log.1.
trim_log() {
  local lines
  lines=$(wc -l <"${LOG_FILE}")
  run cp -- "${LOG_FILE}" "${LOG_FILE}.1"
  awk -v recent="$((lines - 1000))" 'NR > recent || $3 !~ /^(snapshot|rehearse)(@|-on-)/' "${LOG_FILE}.1" \
    | run write_file "${LOG_FILE}"
}

# Prints the newest complete backup archive, or nothing. A damaged archive is skipped. Any other failure to read an
# archive stops the script, because otherwise the only complete backup could be deleted.
get_newest_complete_archive() {
  local files file manifest
  files=$(list_archives)
  while IFS= read -r file; do
    if [[ -z "${file}" ]] || ! is_tar_archive_readable tar -xOf "${file}" --occurrence manifest.json; then continue; fi
    manifest=$(tar -xOf "${file}" --occurrence manifest.json)
    # shellcheck disable=SC2016  # a jq variable
    if is_true -n --arg manifest "${manifest}" '($manifest | try fromjson.missing catch null) == ""'; then
      printf '%s\n' "${file}"
      return
    fi
  done <<<"${files}"
}
