# These functions complete a copied or restored node before it is opened to clients. The Control Plane's copy differs
# from the lost node in three ways:
# - It uses only the default replication sets, so rows can silently fail to replicate.
# - Its sequences restart, so it can generate duplicate keys.
# - Its materialized views are empty.
# The functions restore the lost node's metadata from the last backup, or else follow the surviving nodes.
# Each step starts from the current state of Postgres, so it is safe to repeat. Verification reports whatever is still
# missing afterwards.

# Gives each new node the replication sets, sequences and settings of the node that it replaces. Then compares each
# copied node's rows with its source node. Does nothing if --open-node names all of these nodes, which are then opened
# to clients without checks.
complete_nodes() {
  local database="$1" nodes="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local node option
  if should_open_unchecked "${database}" "${nodes}"; then return 0; fi
  # Without Spock, the node was restored from a physical backup, which has everything.
  if ! is_spock_database "${directory}/database.json"; then return 0; fi
  if ! can_query_database "${directory}/database.json"; then
    option=$(get_open_node_option "${database}" "${nodes}")
    die 75 "cannot complete ${nodes//$'\n'/, } of database ${database}: Postgres accepts no query from ${HOST}, which has no instance of it" \
      "check the replication sets, sequences and materialized views yourself (see Closed nodes in replacing-hosts.md), then add ${option}"
  fi
  for node in ${nodes}; do complete_node "${database}" "${node}"; done
  repair_rows_of_copied_nodes "${database}" "${nodes}"
}

# Gives one rebuilt node the settings, replication sets, sequences and views that the Control Plane does not copy.
complete_node() {
  local database="$1" node="$2"
  get_database "${database}" >"${SCRATCH}/completion.json" || die_database_unreadable "${database}"
  wait_for_initial_sync "${database}" "${node}" 'ready|copying .*'
  # Rarely: an earlier run has left a table being copied
  if [[ "${LAST_STATE}" != 'ready' ]]; then wait_for_table_copies "${database}" "${node}"; fi
  mark_node_as_rebuilt "${database}" "${node}"
  restore_settings_and_grants "${database}" "${node}"
  create_missing_objects "${database}" "${node}" extension,set,table
  copy_custom_set_tables "${database}" "${node}"
  create_missing_objects "${database}" "${node}" subscription
  restore_sequences "${database}" "${node}"
  restore_published_sequences "${database}" "${node}"
  refresh_materialized_views "${database}" "${node}"
  report_uncopied_data "${database}" "${node}"
  report_missing_objects "${database}" "${node}"
}

# Waits until all primaries answer, and the initial copy of the rebuilt node's tables has reached a given state. The
# argument `expected` is a regular expression for that state, such as `ready`.
wait_for_initial_sync() {
  local database="$1" node="$2" expected="$3"
  wait_for "${DEADLINE_API}" "the primaries of ${database}" \
    'check the logs of Patroni and Postgres there. To open the node as it is, see Closed nodes in replacing-hosts.md' \
    "${expected}" probe_initial_sync "${database}" "${node}"
}

# Prints "ready" if every node's primary answers, and the rebuilt node has finished copying its tables. Otherwise prints
# what is missing. Also saves all nodes' replication metadata to metadata-NODE.json.
probe_initial_sync() {
  local database="$1" node="$2"
  local metadata_file="${SCRATCH}/metadata-${node}.json" rejections
  get_node_replication_metadata "${database}" "${SCRATCH}/completion.json" \
    | add_saved_metadata "${database}" "${node}" >"${metadata_file}" || return
  rejections=$(list_rejections "${database}") || return
  jq_describe_readiness -nr --arg rejections "${rejections}" "${SCRATCH}/completion.json" "${metadata_file}"
}

# Prints the result of a jq filter on metadata-NODE.json, where probe_initial_sync has saved the replication sets,
# subscriptions and sequences of all nodes of the database.
read_node_metadata() {
  local node="$1" filter="$2"
  jq -r "${filter}" "${SCRATCH}/metadata-${node}.json"
}

# Runs SQL on the primary of the node `target`. The argument `node` names the rebuilt node, whose metadata file lists
# the primaries. The time limit is long, because refreshing a view or restoring a sequence is slow.
# Changes for its caller: whatever the SQL changes.
run_sql_on_node() {
  local database="$1" node="$2" target="$3" sql="$4"
  local name instance
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json") || return
  instance=$(read_node_metadata "${node}" ".metadata[\"${target}\"].instance") || return
  run query_with_timeout "${DEADLINE_TRANSFER}" "${database}" "${instance}" "${name}" "/* writes */ ${sql}" </dev/null
}

# Marks a node as rebuilt, if etcd has no saved replication metadata for it. The mark is a placeholder entry in that
# metadata. Without the mark, the next backup would save the node's incomplete metadata as the expected state.
mark_node_as_rebuilt() {
  local database="$1" node="$2" expected="${3:-ready}"
  local saved_metadata
  saved_metadata=$(jq_mark_as_rebuilt -c "${SCRATCH}/metadata-${node}.json")
  if [[ -z "${saved_metadata}" ]]; then return 0; fi
  store_node_metadata_in_etcd "${database}" <<<"${saved_metadata}"
  wait_for_initial_sync "${database}" "${node}" "${expected}"
}

# Creates the objects that a rebuilt node lacks, except those that need the operator's decision. The argument `kinds`
# selects from: extension, set (a replication set), table (a table's membership in a set), subscription, published
# sequence, view. A failed statement causes only a warning, because verification will report what is still missing.
create_missing_objects() {
  local database="$1" node="$2" kinds="$3"
  local batches target sql
  batches=$(jq_find_metadata_drift -c "${SCRATCH}/metadata-${node}.json" \
    | jq_batch_statements -r --arg node "${node}" --arg kinds "${kinds}")
  if [[ -z "${batches}" ]]; then return 0; fi
  while read -r target sql; do
    sql=$(jq -r . <<<"${sql}")
    # Change: psql SELECT spock.{repset_create,repset_alter,repset_add_table,repset_remove_table,sub_add_repset}(...) (as the rebuilt node had them)
    # Change: psql SELECT {setval,spock.repset_add_seq}(...) (a sequence in a replication set: skips up to a million keys, on its subscribers too)
    # Change: psql {CREATE EXTENSION,REFRESH MATERIALIZED VIEW} ... (on the rebuilt node)
    run_sql_on_node "${database}" "${node}" "${target}" "${sql}" || warn_failed_statement "${database}" "${target}"
  done <<<"${batches}"
  wait_for_initial_sync "${database}" "${node}" ready
}

warn_failed_statement() {
  local database="$1" node="$2"
  local error
  error=$(describe_rejection "${database}:${node}" <"${SCRATCH}/output") || error=''
  warn "${error:-a statement on ${database}:${node} failed: no answer in time}"
}

# Fills the rebuilt node's tables that belong only to user-defined replication sets. The Control Plane leaves those
# tables empty. These steps ensure that no change is lost during the copy:
#   1. The rebuilt node disables all subscriptions except the one to its source node.
#   2. The source node catches up with the other nodes, and the tables are copied from the source node.
#   3. The subscriptions are enabled again, and deliver the changes that were made meanwhile.
copy_custom_set_tables() {
  local database="$1" node="$2"
  local order source providers provider sql
  order=$(jq_find_metadata_drift -c "${SCRATCH}/metadata-${node}.json" \
    | jq_plan_table_copy -nc "${SCRATCH}/metadata-${node}.json" -)
  if [[ -n "${order}" ]]; then
    source=$(jq -r .source <<<"${order}")
    providers=$(jq -r '.others[]' <<<"${order}")
    narrate "Copying the tables of the user's own replication sets from ${source} to ${node} in database ${database}"
    sql=$(sql_suspend_subscriptions order="${order}")
    # Change: psql SELECT spock.sub_disable(...) (on the rebuilt node, until its tables are copied)
    run_sql_on_node "${database}" "${node}" "${node}" "${sql}"
    for provider in ${providers}; do wait_for_subscriber "${database}" "${node}" "${source}" "${provider}"; done
    sql=$(sql_copy_tables order="${order}")
    # Change: psql SELECT spock.{sub_add_repset,sub_resync_table}(...) (on the rebuilt node)
    run_sql_on_node "${database}" "${node}" "${node}" "${sql}"
    wait_for_table_copies "${database}" "${node}"
  fi
  if is_true '.metadata[.rebuilt].subscriptions | all(.is_enabled)' "${SCRATCH}/metadata-${node}.json"; then
    return 0
  fi
  create_missing_objects "${database}" "${node}" subscription
  sql="${SQL_ENABLE_SUBSCRIPTIONS}"
  # Change: psql SELECT spock.sub_enable(...) (on the rebuilt node)
  run_sql_on_node "${database}" "${node}" "${node}" "${sql}"
  providers=$(read_node_metadata "${node}" '.metadata[.rebuilt].subscriptions | keys[]')
  for provider in ${providers}; do wait_for_subscriber "${database}" "${node}" "${node}" "${provider}"; done
}

# Waits until Spock has copied the tables to the rebuilt node. Exits if the copy stops making progress, or after a day.
wait_for_table_copies() {
  local database="$1" node="$2"
  local subject="the tables of ${node} in ${database}" deadline progress=''
  deadline=$(get_deadline 86400)
  until poll_until "${DEADLINE_TASK}" "${subject}" ready probe_table_copies "${database}" "${node}"; do
    if [[ "${LAST_STATE}" == "${progress}" ]] || ! is_before_deadline "${deadline}"; then
      LAST_STATE+=$(describe_open_transactions "${database}")
      die_timed_out "timed out waiting for ${subject}: ${LAST_STATE}" "run this script again to keep waiting. If it times out \
again, the Postgres log of ${node} says why. To open it as it is, see Closed nodes in replacing-hosts.md"
    fi
    progress="${LAST_STATE}"
  done
}

# Prints the state of the table copies to a rebuilt node, and restarts any that have failed. Also commits an empty
# transaction on the source node, because Spock advances a table copy only when a commit arrives from there.
probe_table_copies() {
  local database="$1" node="$2"
  local state name source
  state=$(probe_initial_sync "${database}" "${node}") || return
  echo "${state}"
  if [[ "${state}" != 'copying '* ]]; then return 0; fi
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json") || return
  source=$(read_node_metadata "${node}" '.metadata[.metadata[.rebuilt].source // .rebuilt].instance') || return
  restart_table_copies "${database}" "${node}" "${name}" || return
  commit_empty_transaction "${database}" "${source}" "${name}"
}

# Restarts the copy of each table that Spock has failed to copy to the rebuilt node.
restart_table_copies() {
  local database="$1" node="$2" database_name="$3"
  local instance sql tables
  instance=$(read_node_metadata "${node}" '.metadata[.rebuilt].instance') || return
  # Rarely: Spock has failed to copy a table
  # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
  sql="${SQL_RUN_AS_OWNER}${SQL_RESTART_TABLE_COPIES}"
  # Rarely: Spock has failed to copy a table
  # Change: psql LOCK ... DELETE FROM ... (on the rebuilt node only: the rows of that copy, which starts over)
  # Change: psql UPDATE spock.local_sync_status ... pg_terminate_backend(...) (on the rebuilt node: restarts the subscription's worker)
  tables=$(ask_instance "${database}" "${instance}" "${database_name}" "${sql}" "${DEADLINE_TRANSFER}" \
    | jq -r 'arrays | join(", ")') || return 0 # retried at the next poll
  if [[ -n "${tables}" ]]; then warn "Spock failed to copy ${tables} to ${node} in database ${database}. Retrying"; fi
}

# Waits until the node `subscriber` has caught up with the node `provider`, or exits.
wait_for_subscriber() {
  local database="$1" node="$2" subscriber="$3" provider="$4"
  local name from to rejection restart
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  from=$(read_node_metadata "${node}" ".metadata[\"${provider}\"].instance")
  to=$(read_node_metadata "${node}" ".metadata[\"${subscriber}\"].instance")
  if ! catch_up "${database}" "${name}" "${provider}" "${from}" "${to}"; then
    rejection=$(list_rejections "${database}")
    restart=$(describe_how_to_restart_instance "${to}")
    die 75 "${database}:${subscriber} does not catch up with ${provider}${rejection:+, because ${rejection}}" \
      "check the Postgres log of ${to}. If it shows no error, the connection may be dead: ${restart}. Then run this script again"
  fi
}

# Advances a rebuilt node's sequences past the keys that the lost node has generated.
restore_sequences() {
  local database="$1" node="$2"
  local sequences sequence sql
  sequences=$(jq_plan_sequences -c "${SCRATCH}/metadata-${node}.json")
  if [[ -z "${sequences}" ]]; then return 0; fi
  while read -r sequence; do
    # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
    sql="${SQL_RUN_AS_OWNER}$(sql_restore_sequence sequence="${sequence}")"
    # Change: psql ALTER SEQUENCE ... setval(...) (on the rebuilt node only: its old range, after its last key)
    run_sql_on_node "${database}" "${node}" "${node}" "${sql}" \
      || warn_failed_statement "${database}" "${node}"
  done <<<"${sequences}"
}

# Advances the sequences that Spock replicates, and puts them back into the replication sets of the rebuilt node.
restore_published_sequences() {
  local database="$1" node="$2"
  if ! is_true 'any(.metadata, .saved_metadata | .[].sequences[]?; .sets[0])' "${SCRATCH}/metadata-${node}.json"; then
    return 0
  fi
  wait_for_initial_sync "${database}" "${node}" ready # reads the current positions of the sequences
  create_missing_objects "${database}" "${node}" 'published sequence'
}

refresh_materialized_views() {
  local database="$1" node="$2"
  if is_true '.metadata[.rebuilt].views | all(.is_populated)' "${SCRATCH}/metadata-${node}.json"; then
    return 0
  fi
  narrate "Refreshing the materialized views of ${node} in database ${database}"
  create_missing_objects "${database}" "${node}" view
}

# Warns about what the rebuilt node lacks and no other node can give it, such as large objects or Spock's options.
report_uncopied_data() {
  local database="$1" node="$2"
  local findings kind text
  findings=$(jq_describe_uncopied_data -r "${SCRATCH}/metadata-${node}.json" \
    && jq_describe_lost_spock_state -r "${SCRATCH}/metadata-${node}.json")
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r kind text; do
    warn "database ${database}: ${text}"
    if [[ "${kind}" == 'repair' ]]; then save_missing_rows_warning "${database}" "${text}"; fi
  done <<<"${findings}"
}

# Compares the rows of each copied node with its source node, and repairs any differences. A row can differ if a third
# node updates it during the copy: Spock's conflict resolution may keep the copied row and discard the update.
# A closed node is repaired without asking. If the node is already open to clients, as with --writes-paused, the
# operator must approve the repair.
# Changes for its caller: what repair.sh declares.
repair_rows_of_copied_nodes() {
  local database="$1" copied="$2"
  local node sources option status=0
  sources=$(for node in ${copied}; do read_node_metadata "${node}" '.metadata[.rebuilt].source | values'; done)
  if [[ -n "${sources}" ]]; then run_repair_script "${database}" --apply || status=$?; fi
  if ((status == 0)); then return 0; fi
  option=$(get_open_node_option "${database}" "${copied}")
  if ((status == 78)); then # the repair script has said what it is waiting for
    info "Node ${copied//$'\n'/, } of database ${database} is not complete yet, because its rows may differ from the source node's. If it is closed to clients, it stays closed. To open it without a repair, add ${option}"
    exit 75
  fi
  die 75 "could not confirm that node ${copied//$'\n'/, } of database ${database} has the same rows as its source node" \
    "follow the advice above, then run this script again. To open the node to clients as it is, add ${option}"
}
