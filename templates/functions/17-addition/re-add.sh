# Gives a replaced host its database nodes, replicas and supporting services back.

# The Control Plane still lists the instances that were on this host's previous disk, and only rebuilds them after they
# have been removed. Sets REMOVALS to their databases, and DELETIONS to those that have nothing else.
plan_lost_instance_removals() {
  local database directory lost rebuilt
  REMOVALS=() DELETIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -n "${lost}" ]]; then require_all_instances_lost "${database}" "${lost}"; fi
    if is_being_deleted "${database}" || { [[ -n "${lost}" ]] && ! has_node_outside "${database}" "${HOST}"; } \
      || { is_deletion_confirmed "${database}" && is_deleted_since_backup "${database}"; }; then
      DELETIONS+=("${database}")
    elif [[ -z "${lost}" ]]; then
      rebuilt=$(get_node_to_rebuild "${database}")
      if [[ -z "${rebuilt}" ]]; then continue; fi
      plan_removal "${database}" '' 'run recover.sh --gone'
      REMOVALS+=("${database}")
    elif jq -e --arg host "${HOST}" 'all(.instances[]; .host_id == $host or .state == "stopped")' \
      "${directory}/database.json" >/dev/null; then
      warn "skipping database ${database}: no other host has a running instance to copy from"
    else
      plan_removal "${database}" "${HOST}" 'run recover.sh --gone'
      wait_for_primaries "${database}"
      REMOVALS+=("${database}")
    fi
  done
  require_consent_to_delete "${DELETIONS[@]}"
  if ((${#DELETIONS[@]} > 0)); then return 0; fi
  require_comparable_survivors "${REMOVALS[@]}"
  for database in "${REMOVALS[@]}"; do plan_removal_record "${database}"; done
}

# Sets ADDITIONS to the databases that get one of the candidate hosts back, whose Patroni is missing an etcd member, or
# whose addition an earlier run has not finished.
plan_additions() {
  local candidates="$1"
  local voters database directory
  voters=$(get_voters)
  for database in "${DATABASES[@]}"; do
    if is_one_of "${database}" "${RESTORATIONS[@]}"; then continue; fi
    directory=$(get_database_directory "${database}")
    plan_addition "${database}" "${candidates}" "${voters}"
    if [[ -e "${directory}/addition.json" ]] || has_unfinished_addition "${database}"; then
      ADDITIONS+=("${database}")
    fi
  done
}

# Writes these files if the database needs an update:
#   added-hosts     the hosts that return, all at once
#   goal.json       the request with everything that they had
#   addition.json   the part of it that can be sent now. See opening.sh
plan_addition() {
  local database="$1" candidates="$2" voters="$3"
  local directory hosts base_file
  directory=$(get_database_directory "${database}")
  hosts=$(jq -r --arg candidates "${candidates}" '.hosts | with_entries(select(.value.is_postponed | not))
    | keys | map(select(IN($candidates / "\n" | .[]))) | join(",")' "${directory}/record.json")
  if [[ -n "${hosts}" ]] && must_wait_for_hosts "${database}" "${hosts}"; then hosts=''; fi
  if [[ -z "${hosts}" ]] && ! has_outdated_etcd_members "${database}" "${voters}"; then return 0; fi
  echo "${hosts}" >"${directory}/added-hosts"
  plan_withdrawal "${database}"
  base_file=$(get_addition_base "${directory}")
  build_addition_request "${hosts}" "${directory}/record.json" <"${base_file}" \
    | assign_new_repositories >"${directory}/goal.json"
  build_first_update "${database}" "${base_file}" >"${directory}/addition.json"
  require_valid_update "${database}" "${directory}/addition.json" '' 'run recover.sh --gone'
  if ! has_nodes_to_copy "${database}"; then return 0; fi
  require_source_node "${database}" "${directory}/addition.json"
  require_copyable_database "${database}" "${directory}/addition.json" 'To go on with other databases, name them with --database'
}

has_outdated_etcd_members() {
  local database="$1" voters="$2"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e --arg voters "${voters}" --arg moved "${MOVES}" \
    '(.voters and $voters / "\n" - .voters != []) or $moved / "\n" - (.moved // []) != []' \
    "${directory}/record.json" >/dev/null
}

# Prints the file with the spec that is in force by the time that hosts are added.
get_addition_base() {
  local directory="$1"
  local file
  for file in "${directory}"/{withdrawal,removal,request}.json; do
    if [[ -e "${file}" ]]; then break; fi
  done
  echo "${file}"
}

# The Control Plane cannot finish a node whose addition has failed, and may not repeat its copy. So withdrawal.json takes
# the hosts of that attempt out again.
plan_withdrawal() {
  local database="$1"
  local directory update hosts
  directory=$(get_database_directory "${database}")
  update=$(get_noted_update "${database}") || die_unreadable "${database}"
  hosts=$(jq -r --argjson update "${update:-null}" '
    select(.update.kind == "withdrawal" or ($update | .kind == "addition" and .outcome == "failed"))
    | .hosts | with_entries(select(.value.is_being_added)) | keys | join(",")' "${directory}/record.json")
  if [[ -z "${hosts}" ]]; then return 0; fi
  build_removal_request "${hosts}" <"${directory}/request.json" >"${directory}/withdrawal.json"
}

has_nodes_to_copy() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e 'any(.spec.nodes[]; has("source_node"))' "${directory}/addition.json" >/dev/null 2>&1
}

# A new node accepts writes before its peers subscribe to it, and those rows never replicate. So it is closed to clients
# meanwhile, or else the applications have to pause.
require_safe_copies() {
  local database copied=''
  for database in "${ADDITIONS[@]}"; do
    if ! has_nodes_to_copy "${database}"; then continue; fi
    copied+="${copied:+, }${database}"
    check_room_for_wal "${database}"
    warn_of_kept_ports "${database}"
  done
  for database in "${RESTORATIONS[@]}"; do
    if has_nodes_to_follow "${database}"; then copied+="${copied:+, }${database}"; fi
  done
  if [[ -z "${copied}" ]]; then return 0; fi
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]] && can_close_nodes; then
    info "The new nodes of ${copied} stay closed to clients until they are verified"
    return 0
  fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "cannot close the new nodes of ${copied} to clients: the API shows no pg_hba_conf, which came with 0.9" \
      'pause the applications, then add --writes-paused'
  fi
}

# Adds the hosts to the request on standard input. Everything else in the current spec is kept.
build_addition_request() {
  local hosts="$1" record_file="$2"
  jq_add_hosts -c --arg hosts "${hosts}" --slurpfile record "${record_file}" \
    --arg chosen "${OPTIONS['--source-node']:-}" --arg here "${HOST}"
}

require_source_node() {
  local database="$1" request_file="$2"
  local source_node candidates
  source_node=$(jq -r 'first(.spec.nodes[].source_node | strings)' "${request_file}")
  candidates=$(jq -r '[.spec.nodes[] | select(has("source_node") | not).name] | join(",")' "${request_file}")
  if ! is_listed "${source_node}" "${candidates}"; then
    die 78 "could not choose the node of database ${database} to copy from" \
      "repair any differences, then add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
}

describe_addition() {
  local database="$1"
  local directory hosts
  directory=$(get_database_directory "${database}")
  if [[ ! -e "${directory}/addition.json" ]]; then
    describe_unfinished_addition "${database}"
    return
  fi
  hosts=$(<"${directory}/added-hosts")
  if [[ -e "${directory}/removal.json" ]]; then printf '%s. ' "$(describe_removal "${database}")"; fi
  if [[ -e "${directory}/withdrawal.json" ]]; then printf 'Delete what the failed attempt has added. '; fi
  jq_describe_addition -r --arg database "${database}" --arg hosts "${hosts}" "${directory}/goal.json"
}

rebuild_database() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  # Rarely: the recovery host is a new machine, or a node is rebuilt
  if [[ -e "${directory}/removal.json" ]]; then remove_database_hosts "${database}"; fi
  # Rarely: an earlier attempt has failed
  if [[ -e "${directory}/withdrawal.json" ]]; then
    # Irreversible: POST ${RECOVERY_API}/v1/databases/${database} (deletes the half-added instances)
    update_database "${database}" withdrawal ''
    edit_removal_record "${database}" 'del(.update)'
  fi
  if [[ -e "${directory}/addition.json" ]]; then add_database_hosts "${database}"; fi
}

add_database_hosts() {
  local database="$1"
  local directory hosts voters base_file added rule nodes closed resumed query=''
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/added-hosts")
  voters=$(get_voters)
  base_file=$(get_addition_base "${directory}")
  # When: the database has backups
  back_up_before_replicas "${database}" "${base_file}" "${directory}/addition.json"
  # A host that somebody else has put back must survive a withdrawal.
  added=$(jq -r --arg hosts "${hosts}" '$hosts / "," - [.spec | .nodes, .services | .[]?.host_ids[]] | join(",")' \
    "${base_file}")
  if [[ "${added}" != "${hosts}" ]] && jq -e '.state == "failed"' "${directory}/database.json" >/dev/null; then
    add_repair_note "${database}" "an earlier attempt to add ${hosts} did not finish, so its copy may be incomplete"
  fi
  rule=$(get_closing_rule)
  nodes=$(jq_note_new_nodes -nc --arg rule "${rule}" "${directory}"/{addition,record}.json)
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --argjson nodes "${nodes}" --arg added "${added}" \
    '.hosts[$added / "," | .[]].is_being_added = true | . + $nodes'
  closed=$(jq -r '.closed[]' <<<"${nodes}")
  show_closed_nodes "${database}" "${closed}"
  resumed=$(find_update_to_resume "${database}" addition)
  # When: a node is copied
  if [[ -z "${resumed}" ]] && has_nodes_to_copy "${database}"; then prepare_sources "${database}"; fi
  if [[ -z "${resumed}" ]] && ! mark_patroni_configs "${database}"; then
    info "This update changes Patroni's etcd passwords in database ${database}. If it stalls, the primaries step down"
    query='force_update=true'
  fi
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (with force_update, if nothing could be marked)
  update_database "${database}" addition "${query}" check_node_copies
  record_addition "${database}" "${hosts}" "${voters}"
}

prepare_sources() {
  local database="$1"
  local directory sources
  directory=$(get_database_directory "${database}")
  sources=$(jq -c '[.spec.nodes[].source_node | strings]' "${directory}/addition.json")
  extend_own_addresses "${database}"
  omit_generated_columns "${database}" "${sources}"
}

# Makes the next update rewrite each patroni.yaml, which would otherwise keep its old list of etcd members. force_update
# does that too, but changes Patroni's etcd passwords first: if its task stalls then, the primaries step down.
# Fails if only force_update will do: a moved instance needs new certificates, and a running task overwrites the marks.
mark_patroni_configs() {
  local database="$1"
  local state marked
  state=$(probe_database_state "${database}")
  if has_moved_instances "${database}" || is_one_of "${state}" modifying unknown; then return 1; fi
  # Rarely: the last update was cancelled
  save_cancelled_work "${database}" || return 1 # after the marks, its history would look outdated
  marked=$(get_stored_value "/resource_state/${database}" | jq_mark_patroni_configs -ce) || return 1
  require_unchanged_spec "${database}"
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to have patroni.yaml rewritten)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${marked}"
}

# Succeeds if a host has changed its address since the last update, and has kept an instance of the database.
has_moved_instances() {
  local database="$1"
  local directory base_file
  directory=$(get_database_directory "${database}")
  base_file=$(get_addition_base "${directory}")
  jq -ne --arg moved "${MOVES}" '$moved / "\n" - (input.moved // []) | map(split(" ")[0]) as $hosts
    | any(input.spec.nodes[].host_ids[]; IN($hosts[]))' "${directory}/record.json" "${base_file}" >/dev/null
}

# Forgets the hosts that have everything back. The others wait for the opening.
record_addition() {
  local database="$1" hosts="$2" voters="$3"
  local directory complete=''
  directory=$(get_database_directory "${database}")
  if ! has_postponed_parts "${database}"; then complete="${hosts}"; fi
  report_reset_services "${database}" "${complete}" "${directory}/addition.json"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg hosts "${hosts}" --arg complete "${complete}" --arg voters "${voters}" \
    --arg moved "${MOVES}" '.hosts[$hosts / "," | .[]] |= del(.is_being_added) + {is_postponed: true}
    | del(.update, .hosts[$complete / "," | .[]]) | .voters = $voters / "\n" | .moved = $moved / "\n"'
}

# An MCP server keeps its tokens and users on its host's disk, and the API takes new ones only for a new service.
report_reset_services() {
  local database="$1" hosts="$2" request_file="$3"
  local services
  services=$(jq -r --arg hosts "${hosts}" '[.spec.services[]? | select(.service_type == "mcp")
    | "\(.service_id) on \(.host_ids[] | select(IN($hosts / "," | .[])))"] | join(", ")' "${request_file}")
  if [[ -n "${services}" ]]; then
    warn "database ${database}: service ${services} has lost its tokens and users. Create them again"
  fi
}

# The Control Plane waits forever for a copy that has failed. Adds to LAST_STATE why a copy is interrupted, or exits if
# Spock cannot go on with it.
check_node_copies() {
  local path="$1" database="$2"
  local causes
  causes=$(jq -r 'map(select(.is_down) | "\(.node) is not receiving, and has logged: \(.errors[0] // "no error")"
    + (.errors[1:] | map("; " + .) | add // "")) | join(". ")' "${SCRATCH}/copies.json")
  if [[ -z "${causes}" ]]; then return 0; fi
  LAST_STATE+=". ${causes}"
  if ! jq -e 'any(.has_failed)' "${SCRATCH}/copies.json" >/dev/null; then return 0; fi
  warn "database ${database}: ${causes}"
  # Rarely: the copy of a node fails
  cancel_task "${database}" "${path##*/}"
  die 1 "the copy of a node of database ${database} has failed, for the reason above" \
    'remove the cause, then run this script again, which deletes the new node and copies it again'
}
