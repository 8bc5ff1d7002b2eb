# A schema change can be missed like any other commit. Rows do not show that, but replication stops at the next write.

# Prints the differences between the schemas of these primaries, given as {NODE: INSTANCE}, or fails.
compare_schemas() {
  local differences
  differences=$(read_schema_differences "$@") || return
  if [[ -n "${differences}" ]]; then confirm_schema_differences "$@"; fi
}

confirm_schema_differences() {
  sleep 2 # a migration may be on its way
  read_schema_differences "$@"
}

read_schema_differences() (
  local database="$1" database_name="$2" primaries="$3"
  local sql pairs node instance
  sql=$(sql_describe_schema)
  pairs=$(jq -r 'to_entries[] | "\(.key) \(.value)"' <<<"${primaries}")
  while read -r node instance; do
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" >"${SCRATCH}/schema.${instance}" &
  done <<<"${pairs}"
  wait
  while read -r node instance; do
    jq -ce --arg node "${node}" 'values | {$node} + .' "${SCRATCH}/schema.${instance}" || exit
  done <<<"${pairs}" | jq_compare_schemas -sr
)
