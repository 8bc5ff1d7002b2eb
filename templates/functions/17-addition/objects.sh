# When Spock copies a node, it takes only the schema of one database from the source node. So the new node lacks the
# database's settings and grants, any other databases, and the objects that only the lost node had. These functions find
# all such differences, correct those that are safe to correct, and report the rest.

# Reads the replication metadata of a database's nodes, as a JSON object keyed by node. Adds each node's `objects`,
# which describe its schema, settings and grants (see SQL_DESCRIBE_INSTANCE). Fails if a node does not answer.
add_schema_objects() {
  local database="$1" database_name="$2"
  local metadata instances
  metadata=$(cat) || return
  instances=$(jq -r '.[].instance' <<<"${metadata}") || return
  ask_instances 60 "${database}" "${database_name}" "${instances}" schema "${SQL_DESCRIBE_SCHEMA}" \
    "${instances}" objects "${SQL_DESCRIBE_INSTANCE}" | jq -ce --slurpfile metadata /dev/fd/4 '
      select(all(.schema and .objects)) | map_values(.schema.digests + .objects) as $objects
      | $metadata[0] | map_values(.objects = $objects[.instance])' 4<<<"${metadata}"
}

# Compares a copied node with the lost node's saved metadata, or else with its source node: see jq_compare_objects.
# Prints a line of JSON for each schema object, setting or grant that is missing or different on the copy.
compare_schema_objects() {
  local database="$1" node="$2"
  local name cause
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  if ! read_node_metadata "${node}" .metadata | add_schema_objects "${database}" "${name}" \
    | add_saved_metadata "${database}" "${node}" | jq_compare_objects -c; then
    cause=$(explain_failed_query "${database}")
    die 75 "could not compare ${database}:${node} with the node that it was copied from: ${cause}" 'run this script again'
  fi
}

# Succeeds if the node was copied from another node that still exists, rather than restored from a backup.
is_copied_node() {
  local node="$1"
  is_true '.metadata[.metadata[.rebuilt].source // ""]' "${SCRATCH}/metadata-${node}.json"
}

restore_settings_and_grants() {
  local database="$1" node="$2"
  local statements sql
  if ! is_copied_node "${node}"; then return 0; fi
  statements=$(compare_schema_objects "${database}" "${node}" | jq -c '.sql | values')
  if [[ -z "${statements}" ]]; then return 0; fi
  narrate "Restoring the database-level settings and grants on ${node} in database ${database}"
  while read -r sql; do
    sql=$(jq -r . <<<"${sql}")
    # Change: psql ALTER {DATABASE,ROLE} ... SET ... (on the rebuilt node: the settings of its database, and of roles in it)
    # Change: psql {REVOKE,GRANT} ... ON DATABASE ... (on the rebuilt node: the grants that it had)
    run_sql_on_node "${database}" "${node}" "${node}" "${sql}" || warn_failed_statement "${database}" "${node}"
  done <<<"${statements}"
}

# Warns about the database objects that are still missing or different on a copied node. The script cannot restore them
# without a secret or the operator's decision. The warnings are saved for verification to report, and do not keep the
# node closed.
report_missing_objects() {
  local database="$1" node="$2"
  local findings text
  if ! is_copied_node "${node}"; then return 0; fi
  findings=$(compare_schema_objects "${database}" "${node}" \
    | jq -sr --arg node "${node}" '.[:10][].text, (.[10:] | select(. != []) | "\($node) differs in \(length) more objects")')
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r text; do
    warn "database ${database}: ${text}"
    save_missing_rows_warning "${database}" "${text}"
  done <<<"${findings}"
}

# Saves each node's replication sets, sequences and schema objects in etcd, so that a rebuilt node can get them back.
# Saves nothing while a rebuilt node still lacks some of them, because the saved metadata would then lack them too.
save_node_metadata() {
  local database="$1"
  local database_file="${SCRATCH}/metadata-database.json" name metadata drift saved_metadata
  get_database "${database}" >"${database_file}" || return
  if ! is_spock_database "${database_file}" || ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}") || return
  metadata=$(get_node_replication_metadata "${database}" "${database_file}" \
    | add_schema_objects "${database}" "${name}" \
    | add_saved_metadata "${database}") || return
  is_true '.metadata != {}' <<<"${metadata}" || return
  drift=$(jq_find_metadata_drift -c <<<"${metadata}") || return
  saved_metadata=$(jq_merge_saved_metadata -nc <<<"${metadata} ${drift}") || return
  if [[ -z "${saved_metadata}" ]]; then return 0; fi
  store_node_metadata_in_etcd "${database}" <<<"${saved_metadata}" || return
  # Create a file that tells the backup script that the saved metadata has changed. A sequence that fills a column may
  # advance without counting as a change. It advances all the time, and the column's values reveal its position.
  if is_true -n '[input.saved_metadata, input] | del(.[][].sequences[]? | select(.table).next) | first != last' \
    <<<"${metadata} ${saved_metadata}"; then
    : >"${SCRATCH}/changed-metadata"
  fi
}
