# Prints the result of sql_disk_usage with the `id` of each primary that answers, as an array.
get_disk_usage() {
  local database="$1"
  local directory instances sql
  directory=$(get_database_directory "${database}")
  instances=$(jq -r '.instances[]? | select(.postgres.role == "primary").id' "${directory}/database.json")
  # Change: psql CREATE TEMP TABLE disk ... COPY disk FROM PROGRAM ... (runs df on each primary, even in a dry run)
  sql=$(sql_disk_usage)
  ask_instances 30 "${database}" postgres "${instances}" usage "${sql}" \
    | jq -c 'to_entries | map((.value.usage | objects) + {id: .key})'
}
