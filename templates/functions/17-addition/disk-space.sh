# Checks that a copy will fit. A full disk stops Postgres, but these are estimates, so they only warn.

# A survivor keeps all of its WAL from the start of a copy until the new node has caught up.
check_room_for_wal() {
  local database="$1"
  local usage findings finding
  usage=$(get_disk_usage "${database}")
  if [[ "${usage}" == '[]' ]]; then
    warn "could not check the free disk space of the surviving nodes of ${database}"
    return 0
  fi
  findings=$(jq_find_full_disks -r <<<"${usage}")
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r finding; do warn "${finding}"; done <<<"${findings}"
}
