# A node can miss a schema change like any other commit. Comparing rows does not reveal that, but replication stops at
# the next write that depends on the change. So the schemas are compared as well.

# Prints the differences between the schemas of these primaries, given as {NODE: INSTANCE}, or fails.
compare_schemas() {
  local differences
  differences=$(read_schema_differences "$@") || return
  if [[ -z "${differences}" ]]; then return 0; fi
  sleep 2 # a schema change may still be replicating, so look again
  read_schema_differences "$@"
}

# Reads each primary's schema once, and prints the differences. Fails if a primary does not answer.
read_schema_differences() {
  local database="$1" database_name="$2" primaries="$3"
  local instances
  instances=$(jq -r '.[]' <<<"${primaries}") || return
  ask_instances 30 "${database}" "${database_name}" "${instances}" schema "${SQL_DESCRIBE_SCHEMA}" \
    | jq -ce --argjson primaries "${primaries}" 'select(all(.schema)) as $answers
      | {schemas: [$primaries | to_entries[] | {node: .key} + $answers[.value].schema]}' | jq_compare_schemas -c \
    | jq_describe_schema_differences -r
}
