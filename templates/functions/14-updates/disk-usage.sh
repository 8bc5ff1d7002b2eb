# Prints the result of sql_disk_usage with the `id` of each primary that answers, as an array.
get_disk_usage() {
  local database="$1"
  local directory instances instance sql
  directory=$(get_database_directory "${database}")
  instances=$(jq -r '.instances[]? | select(.postgres.role == "primary").id' "${directory}/database.json")
  # Change: psql CREATE TEMP TABLE disk ... COPY disk FROM PROGRAM ... (runs df on each primary, even in a dry run)
  sql=$(sql_disk_usage)
  for instance in ${instances}; do
    ask_instance "${database}" "${instance}" postgres "${sql}" | jq -c --arg id "${instance}" 'objects | .id = $id'
  done | jq -sc .
}
