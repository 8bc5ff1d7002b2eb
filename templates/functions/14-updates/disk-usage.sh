# Measures the size, free disk space and WAL rate of each of a database's primaries. Prints a JSON array with the result
# of SQL_DISK_USAGE and the instance `id` of each primary that answers.
get_disk_usage() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local instances
  instances=$(jq -r '.instances[]? | select(.postgres.role == "primary").id' "${directory}/database.json")
  # Change: psql CREATE TEMP TABLE disk ... COPY disk FROM PROGRAM ... (runs df on each primary, even in a dry run)
  ask_instances 30 "${database}" postgres "${instances}" usage "${SQL_DISK_USAGE}" \
    | jq -c 'to_entries | map((.value.usage | objects) + {id: .key})'
}
