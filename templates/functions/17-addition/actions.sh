# Applies the plan that adds hosts back to a database, with one function for each action. These functions run in the
# database's background job, where SCRATCH is the database's own directory.

# Adds a database's replaced hosts back to it. Applies the first planned action, reads the database's state, and plans
# again, until no action is left.
add_hosts_back_to_database() {
  local database="$1"
  local action is_update known
  action=$(read_current_action '.action // empty')
  while [[ -n "${action}" ]]; do
    require_no_stale_instance_data "${database}"
    apply_action "${database}" "${action}"
    known=$(jq -nc 'input | .last_transition = input.actions[0].transition' \
      "${SCRATCH}"/{observation,addition-plan}.json)
    # Reload the spec only if this action has changed it. Each update compares the loaded spec with the current one, to
    # detect edits by someone else. A needless reload would hide such an edit.
    is_update=$(read_current_action 'has("request")')
    if [[ "${is_update}" == 'true' ]]; then load_database "${database}"; fi
    write_addition_facts "${database}" "${known}"
    plan_addition_actions "${database}"
    action=$(read_current_action '.action // empty')
  done
}

# Runs one planned action for adding hosts back to a database.
apply_action() {
  local database="$1" action="$2"
  debug "Database ${database}: ${action}"
  case "${action}" in
    remove)
      # Rarely: the recovery host is a new machine, or a node is rebuilt
      remove_hosts_from_database "${database}"
      ;;
    settle)
      # Rarely: the operator has taken a lost host out of a database
      stop_instances_again "${database}"
      save_addition_progress "${database}" record
      ;;
    withdraw)
      # Rarely: an earlier attempt has failed
      undo_failed_host_addition "${database}"
      ;;
    add) add_hosts "${database}" ;;
    complete)
      # When: a node is copied
      finish_copied_nodes "${database}"
      ;;
    verify) require_verified_nodes "${database}" ;;
    accept)
      # When: a node is copied
      record_new_nodes_as_complete "${database}"
      ;;
    open)
      # When: a node is copied
      open_nodes_to_clients "${database}"
      ;;
    forget) clear_closed_node_records "${database}" ;;
    back-up)
      # When: the database has backups
      take_first_backups "${database}"
      ;;
    *) die 69 "unknown action ${action}" 'copy the reviewed bundle again' ;;
  esac
}

# Prints the result of a jq filter on the current step of adding hosts back to a database. That step is the first action
# in addition-plan.json.
read_current_action() {
  local filter="$1"
  jq -rc ".actions[0] | ${filter}" "${SCRATCH}/addition-plan.json"
}

# Records in etcd how far the re-adding of a database's hosts has come. The current planned action has two records
# ready, and `field` picks one: `record_before` for before the database update is sent, or `record` for afterwards.
save_addition_progress() {
  local database="$1" field="$2"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_state "${database}" --slurpfile plan "${SCRATCH}/addition-plan.json" --arg field "${field}" \
    '$plan[0].actions[0][$field]'
}

undo_failed_host_addition() {
  local database="$1"
  write_update_request "${database}" withdrawal
  # Irreversible: POST ${RECOVERY_API}/v1/databases/${database} (deletes the half-added instances)
  update_database "${database}" withdrawal ''
  save_addition_progress "${database}" record
}

# Sends the database update that adds the hosts back, and waits for it to finish.
add_hosts() {
  local database="$1"
  local hosts closed resumed query=''
  write_update_request "${database}" addition
  # The plan has been recomputed since the preflight checks, so check again that there is a node to copy from.
  if has_nodes_to_copy "${database}"; then require_source_node "${database}" "${SCRATCH}/addition.json"; fi
  hosts=$(read_current_action '.unfinished_hosts | join(",")')
  if [[ -n "${hosts}" ]]; then
    save_missing_rows_warning "${database}" "an earlier attempt to add ${hosts} did not finish, so its copy may be incomplete"
  fi
  save_addition_progress "${database}" record_before
  closed=$(read_current_action '.record_before.closed[]')
  record_closed_nodes "${database}" "${closed}"
  resumed=$(find_update_to_resume "${database}" addition)
  # When: a node is copied
  if [[ -z "${resumed}" ]] && has_nodes_to_copy "${database}"; then prepare_copy_source_nodes "${database}"; fi
  if [[ -z "${resumed}" ]] && ! mark_patroni_configs_outdated "${database}"; then
    info "This update changes Patroni's etcd passwords in database ${database}. If it stalls, the primaries step down"
    query='force_update=true'
  fi
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (with force_update, if patroni.yaml could not be flagged as outdated)
  update_database "${database}" addition "${query}" monitor_node_copying
  warn_of_lost_service_tokens "${database}"
  save_addition_progress "${database}" record
}

# Edits Spock's catalogs on the existing nodes, so that a new node can be copied from them.
prepare_copy_source_nodes() {
  local database="$1"
  local sources
  sources=$(read_current_action '[.copies[].source]')
  update_spock_local_dsns "${database}"
  omit_generated_columns "${database}" "${sources}"
}

# Makes the next database update rewrite each patroni.yaml with the current etcd members. To do so, this flags the files
# as outdated in the Control Plane's etcd records. The API's force_update would rewrite them too, but is riskier: it
# changes Patroni's etcd passwords, so primaries step down if the update stalls.
# Fails in three cases, in which the caller has to use force_update:
# - An instance has a new address, and needs new certificates.
# - A running task would overwrite the edited records.
# - The Control Plane is version 0.6, whose records have no field for the flag.
mark_patroni_configs_outdated() {
  local database="$1"
  local state has_moved marked
  state=$(probe_database_state "${database}") || abort
  has_moved=$(read_current_action .has_moved_instances) || abort
  if [[ "${has_moved}" != 'false' ]] || [[ "${state}" == 'modifying' ]]; then return 1; fi
  # Rarely: the last update was cancelled
  record_cancelled_task_resources "${database}" || abort # the edit below would make the task's history look stale
  marked=$(get_control_plane_etcd_value "/resource_state/${database}" | jq_mark_patroni_configs -c) || abort
  if [[ -z "${marked}" ]]; then return 1; fi
  require_unchanged_spec "${database}" || abort
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to have patroni.yaml rewritten)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${marked}" || abort
}

# Monitors the nodes that a database update is copying. This function runs each time the script reports the update's
# progress. If a copy is interrupted, adds the reason to the progress line (LAST_STATE). If Spock cannot resume the
# copy, cancels the task and exits, because the Control Plane would wait forever.
monitor_node_copying() {
  local path="$1" database="$2"
  local causes
  # Rarely: the copy of a node fails
  cancel_copy_on_old_data "${path}" "${database}"
  causes=$(jq -r 'map(select(.is_down) | "\(.node) is not receiving, and has logged: \(.errors[0] // "no error")"
    + (.errors[1:] | map("; " + .) | add // "")) | join(". ")' "${SCRATCH}/copies.json")
  if [[ -z "${causes}" ]]; then return 0; fi
  LAST_STATE+=". ${causes}"
  if ! is_true 'any(.has_failed)' "${SCRATCH}/copies.json"; then return 0; fi
  warn "database ${database}: ${causes}"
  # Rarely: the copy of a node fails
  cancel_task "${database}" "${path##*/}"
  die 1 "the copy of a node of database ${database} has failed, for the reason above" \
    'fix the cause, then run this script again, which deletes the new node and copies it again'
}

# Warns that the re-added MCP services have lost their tokens and users, which were on the old host's disk.
warn_of_lost_service_tokens() {
  local database="$1"
  local services
  services=$(read_current_action '.reset_services | join(", ")')
  if [[ -n "${services}" ]]; then
    warn "database ${database}: service ${services} has lost its tokens and users. Create them again"
  fi
}

# Gives the copied nodes what the Control Plane's copy lacks, such as replication sets and sequences.
finish_copied_nodes() {
  local database="$1"
  local nodes
  nodes=$(read_current_action '.nodes[]')
  # Rarely: Spock spells the database's name differently
  fix_misnamed_replication_slots "${database}" "${nodes}"
  complete_nodes "${database}" "${nodes}"
  remove_temporary_column_lists "${database}" "${nodes}"
}

# Verifies the database before its new nodes are opened to clients, and exits if a check fails.
require_verified_nodes() {
  local database="$1"
  local report nodes findings finding option
  nodes=$(read_current_action '.nodes[]')
  if should_open_unchecked "${database}" "${nodes}"; then
    warn "${database}:${nodes//$'\n'/, ${database}:} opens unchecked, as --open-node asks"
    return 0
  fi
  narrate "Verifying the new nodes of database ${database}"
  report=$(check_databases_until_stable "${database}" opening "${DEADLINE_API}")
  if has_requested_action restart "${report}"; then
    run_verification_actions "${report}"
    report=$(check_databases_until_stable "${database}" opening "${DEADLINE_API}")
  fi
  findings=$(jq -r '.findings[] | select(.status == "broken" or .status == "unknown").text' <<<"${report}")
  if [[ -z "${findings}" ]]; then return 0; fi
  option=$(get_open_node_option "${database}" "${nodes}")
  while read -r finding; do warn "database ${database}: ${finding}"; done <<<"${findings}"
  die 75 "${database}:${nodes//$'\n'/, ${database}:} stays closed to clients" \
    "follow the warnings above (see Closed nodes in replacing-hosts.md), then run this script again. To open it \
as it is, add ${option}"
}

# Saves the new nodes' replication metadata in etcd, as the reference for later checks. If --open-node has skipped the
# nodes' verification, records them as unchecked instead.
record_new_nodes_as_complete() {
  local database="$1"
  local nodes
  nodes=$(read_current_action '.nodes[]')
  if should_open_unchecked "${database}" "${nodes}"; then
    # Rarely: --open-node
    record_unchecked_nodes "${database}" "${nodes}"
  elif [[ -n "${nodes}" ]] && ! retry_once save_node_metadata "${database}" >/dev/null; then
    warn "could not record the new nodes of database ${database} as complete. Take a backup, which records those nodes as complete"
  fi
  save_addition_progress "${database}" record
}

open_nodes_to_clients() {
  local database="$1"
  local nodes hosts
  nodes=$(read_current_action '.nodes | join(", ")')
  hosts=$(read_current_action '.hosts[]')
  write_update_request "${database}" opening
  require_valid_update "${database}" "${SCRATCH}/opening.json" '' 'run recover.sh --replace'
  if [[ -n "${nodes}" ]]; then info "Opening ${database}:${nodes//, /, ${database}:} to clients"; fi
  if [[ -n "${hosts}" ]]; then narrate "Adding the replicas and services of database ${database}"; fi
  save_addition_progress "${database}" record_before
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (opens the new nodes, and adds their replicas and services)
  send_database_update "${database}" opening ''
  # When: the Control Plane does not restart an opened node
  restart_nodes_and_retry_update "${database}"
  advise_restart_of_new_instances "${database}"
  require_completed_update "${database}" ''
  update_spock_local_dsns "${database}"
  warn_of_lost_service_tokens "${database}"
  clear_closed_node_records "${database}"
}

# Tells the operator how to restart the new nodes' instances, if opening them to clients has failed. A closed node
# usually has a random port, and needs a restart to get its own back. A firewall may have blocked the restart request.
advise_restart_of_new_instances() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local instance host restart
  if is_true '.status == "completed"' "${SCRATCH}/task.json"; then return 0; fi
  jq -nr 'input.closed as $nodes | input.instances[]? | select(IN(.node_name; $nodes[]?)) | "\(.id) \(.host_id)"' \
    "${directory}"/{record,database}.json | while read -r instance host; do
    restart=$(describe_how_to_restart_instance "${instance}")
    warn "the error below may say that ${instance} on ${host} refuses connections, or could not be restarted. In that case, ${restart}"
  done
}

# Records in etcd that none of the database's nodes is closed to clients any more.
clear_closed_node_records() {
  local database="$1"
  record_closed_nodes "${database}" ''
  save_addition_progress "${database}" record
}
