# Removes the oldest backups, until at most `keep` are left and they use at most `share` percent of their disk. The
# newest backup and the newest complete backup always stay, and so does every file that these scripts did not name.
prune_backups() {
  local keep="$1" share="$2"
  local directory="${BACKUP_FILE%/*}/" count=0 used=0
  local files file disk_size size newest_complete
  newest_complete=$(get_newest_complete_archive)
  disk_size=$(df -k --output=size "${directory}" | tail -n 1)
  files=$(
    list_archives
    find "${directory}" -maxdepth 1 -name '2???????T??????Z.db' | sort -r # from earlier releases
  )
  while IFS= read -r file; do
    size=$(du -k -- "${file}" | cut -f 1)
    count=$((count + 1)) used=$((used + size))
    if is_one_of "${file}" "${BACKUP_FILE}" "${newest_complete}"; then continue; fi
    # Irreversible: rm ${DATA_DIR}/plan-recovery/snapshots/<backup> (beyond the newest ${keep}, or ${share}% of the disk)
    if ((count > keep || used * 100 > disk_size * share)); then run rm -- "${file}"; fi
  done <<<"${files}"
  run rm -f -- "${directory}"2???????T??????Z.db.part # left by an interrupted backup of an earlier release
}

is_log_large() {
  local size
  if [[ ! -e plan-recovery/log ]]; then return 1; fi
  size=$(stat -c %s -- plan-recovery/log) || abort
  ((size > 4 * 1024 * 1024))
}

# Removes old backup and rehearsal lines from the log, to which hourly backups add 30 MB a year. The last 1000 lines and
# all lines of recoveries stay. The untrimmed log is kept as log.1.
trim_log() {
  local lines
  lines=$(wc -l <"${LOG_FILE}")
  run cp -- "${LOG_FILE}" "${LOG_FILE}.1"
  awk -v recent="$((lines - 1000))" 'NR > recent || $3 !~ /^(snapshot|rehearse)-on-/' "${LOG_FILE}.1" \
    | run write_file "${LOG_FILE}"
}

# Prints the newest backup archive that lacks no file, or nothing. A damaged archive is skipped. Any other failure to
# read an archive stops the script, because otherwise the only complete backup could be deleted.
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
