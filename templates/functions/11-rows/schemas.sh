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

# Saves a warning for each node that has missed schema changes, according to a finished comparison of the rows.
# Equal schemas do not prove that the node has those changes now, because no comparison covers every kind of statement.
# The warning keeps the database from being `ok` once the record of the missed commits is gone.
save_warnings_of_missed_ddl() {
  local database="$1"
  local verdict_file="${SCRATCH}/comparison.${database}.verdict.json"
  local warnings saved text verdict
  warnings=$(jq_describe_missed_ddl -r "${SCRATCH}/comparison.${database}.plan.json")
  if [[ -z "${warnings}" ]]; then return 0; fi
  saved=$(get_missing_rows_warnings "${database}")
  while IFS= read -r text; do
    warn "database ${database}: ${text}"
    if [[ "${saved}" != *"${text}"* ]]; then save_missing_rows_warning "${database}" "${text}" </dev/null; fi
  done <<<"${warnings}"
  # A new warning would make the next run compare all tables again, so record that this comparison has covered it.
  saved=$(get_missing_rows_warnings "${database}")
  verdict=$(jq -c --arg notes "${saved}" '.notes = $notes' "${verdict_file}")
  echo "${verdict}" >"${verdict_file}"
}
