# Checks that a copy will fit. A full disk stops Postgres, but these are estimates, so they only warn.

# Prints the result of sql_disk_usage with the `id` of each primary that answers, as an array.
get_disk_usage() {
  local database="$1"
  local directory instances instance sql
  directory=$(get_database_directory "${database}")
  instances=$(jq -r '.instances[]? | select(.postgres.role == "primary").id' "${directory}/database.json")
  # Change: psql CREATE TEMP TABLE disk (for the output of df, even in a dry run)
  sql=$(sql_disk_usage)
  for instance in ${instances}; do
    ask_instance "${database}" "${instance}" postgres "${sql}" | jq -c --arg id "${instance}" 'objects | .id = $id'
  done | jq -sc .
}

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

# Runs on a new machine, because no other host can see its disk. The removal has recorded the size of each database.
check_room_for_instances() {
  local needed directory free
  needed=$(get_keys_below plan-recovery/removed/ \
    | jq --arg host "${HOST}" '[.[] | (.size // 0) * (.hosts[$host].instances | length)] | add // 0 | . / 1048576 | ceil')
  directory=$(get_instance_storage)
  free=$(df --output=avail --block-size=1M -- "${directory}" | tail -n 1)
  if ((needed > free)); then
    warn "the databases of ${HOST} need ${needed} MB, but ${directory} has ${free// /} MB free. Make room before they are copied"
  fi
}
