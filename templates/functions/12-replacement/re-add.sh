# Gives a replaced host its database nodes, replicas and supporting services back.

require_host_joined() {
  local host="$1"
  local state
  state=$(probe_host_entry "${host}")
  if [[ "${state}" == absent ]]; then
    die 78 "${host} has not joined the cluster again" "run recover.sh on ${host} first"
  fi
  wait_for "${DEADLINE_API}" "${host} to be up" up probe_host_entry "${host}"
}

list_hosts_up() { jq -r '.[] | select(.status.state | IN("unreachable", "unknown") | not).id' <<<"${HOST_ENTRIES}"; }

# The Control Plane still lists the instances that were on this host's previous disk, and only rebuilds them after they
# have been removed. Sets REMOVALS to their databases, and DELETIONS to those that have nothing else.
plan_lost_instance_removals() {
  local database directory lost
  REMOVALS=() DELETIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -n "${lost}" ]]; then require_all_instances_lost "${database}" "${lost}"; fi
    if is_being_deleted "${database}" || { [[ -n "${lost}" ]] && ! has_node_outside "${database}" "${HOST}"; } \
      || { is_deletion_confirmed "${database}" && is_deleted_since_backup "${database}"; }; then
      DELETIONS+=("${database}")
    elif [[ -z "${lost}" ]]; then
      continue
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
  require_equal_survivors "${REMOVALS[@]}"
  for database in "${REMOVALS[@]}"; do
    directory=$(get_database_directory "${database}")
    plan_removal_record "${directory}"
  done
}

# Sets ADDITIONS to the databases that get one of the candidate hosts back, whose Patroni is missing an etcd member, or
# that are waiting for a first backup.
plan_additions() {
  local candidates="$1"
  local voters database directory
  voters=$(get_voters)
  for database in "${DATABASES[@]}"; do
    if is_one_of "${database}" "${RESTORATIONS[@]}"; then continue; fi
    directory=$(get_database_directory "${database}")
    plan_addition "${database}" "${candidates}" "${voters}"
    if [[ -e "${directory}/addition.json" ]] || jq -e '.first_backups[0]' "${directory}/record.json" >/dev/null; then
      ADDITIONS+=("${database}")
    fi
  done
}

# Writes added-hosts and addition.json if the database needs an update. All of its hosts return in one.
plan_addition() {
  local database="$1" candidates="$2" voters="$3"
  local directory hosts base_file
  directory=$(get_database_directory "${database}")
  hosts=$(jq -r --arg candidates "${candidates}" \
    '.hosts | keys | map(select(IN($candidates / "\n" | .[]))) | join(",")' "${directory}/record.json")
  if [[ -z "${hosts}" ]] && ! has_outdated_etcd_members "${database}" "${voters}"; then return 0; fi
  echo "${hosts}" >"${directory}/added-hosts"
  plan_withdrawal "${database}"
  base_file=$(get_addition_base "${directory}")
  build_addition_request "${hosts}" "${directory}/record.json" <"${base_file}" \
    | assign_new_repositories >"${directory}/addition.json"
  require_valid_update "${database}" "${directory}/addition.json" '' 'run recover.sh --gone'
  if has_nodes_to_copy "${database}"; then require_source_node "${database}" "${directory}/addition.json"; fi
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

require_paused_writes() {
  local database copied=''
  for database in "${ADDITIONS[@]}"; do
    if has_nodes_to_copy "${database}"; then copied+="${copied:+, }${database}"; fi
  done
  for database in "${RESTORATIONS[@]}"; do
    if has_nodes_to_follow "${database}"; then copied+="${copied:+, }${database}"; fi
  done
  if [[ -z "${copied}" ]]; then return 0; fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "adding a node to ${copied} requires confirmation that writes are paused" \
      'pause the applications, then add --writes-paused'
  fi
}

# Adds the hosts to the request on standard input wherever the removal record had them. Everything else in the
# current spec is kept. A node that has no other host is copied from a source node.
build_addition_request() {
  local hosts="$1" record_file="$2"
  jq -c --arg hosts "${hosts}" --slurpfile record "${record_file}" --arg chosen "${OPTIONS['--source-node']:-}" '
    def add_host($host; $saved; key):
      reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
        if any(.[]?; key == ($item | key)) then
          map(if key == ($item | key) then .host_ids |= . + ([$host] - .) else . end)
        else . + [$item | .host_ids = [$host]] end);

    [.spec.nodes[].name] as $existing
    | [$hosts / "," | .[] | {host: .} + $record[0].hosts[.]] as $entries
    | reduce $entries[] as {$host, $nodes, $services} (.;
      .spec.nodes |= add_host($host; $nodes; .name) | .spec.services |= add_host($host; $services; .service_id))
    | [.spec.nodes[].name] as $nodes | ($nodes - $existing) as $new
    # Hosts that were removed at different times may name different survivors.
    | ([$entries[].source_node | select(. == null or IN($existing[]))] | unique) as $recorded
    | (if $chosen != "" then $chosen elif $existing[1] == null then $existing[0]
      elif $recorded[1] == null then $recorded[0] else null end) as $source
    | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config))
    # A new node would inherit this setting and start from an old backup.
    | if $new != [] then del(.spec.restore_config) else . end
    | reduce ($entries[].services[]? | select(.database_connection.target_nodes)) as $service (.;
      (.spec.services[]? | select(.service_id == $service.service_id).database_connection.target_nodes) |= (
        (. // []) | . + ($service.database_connection.target_nodes - . | map(select(IN($new[]))))
        | map(select(IN($nodes[])))))'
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

# Limits DATABASES to the ones that --database names.
select_databases() {
  local named="${OPTIONS[--database]:-}"
  local database
  local -a selected=()
  if [[ -z "${named}" ]]; then return 0; fi
  for database in ${named//,/ }; do
    if ! is_one_of "${database}" "${DATABASES[@]}"; then
      if is_listed "${database}" "$(list_requested_restorations)"; then continue; fi
      die 64 "there is no database ${database}" "choose from: ${DATABASES[*]}"
    fi
    if ! is_one_of "${database}" "${selected[@]}"; then selected+=("${database}"); fi
  done
  DATABASES=("${selected[@]}")
}

describe_addition() {
  local database="$1"
  local directory hosts
  directory=$(get_database_directory "${database}")
  if [[ ! -e "${directory}/addition.json" ]]; then
    echo "Take the first backups of database ${database}"
    return
  fi
  hosts=$(<"${directory}/added-hosts")
  if [[ -e "${directory}/removal.json" ]]; then printf '%s. ' "$(describe_removal "${database}")"; fi
  if [[ -e "${directory}/withdrawal.json" ]]; then printf 'Delete what the failed attempt has added. '; fi
  jq -r --arg database "${database}" --arg hosts "${hosts}" '
    ($hosts / ",") as $hosts
    | [.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $hosts[]))
      | if .service_id then "service \(.service_id)"
        elif has("source_node") | not then
          if .host_ids - $hosts == [] then "node \(.name), which an earlier run has begun" else "a replica of \(.name)" end
        else "node \(.name), copied from \(.source_node)"
          + if .backup_config.repositories[0] then ", with a new backup repository" else "" end end] as $parts
    | if $hosts == [] then "Update the etcd members in the Patroni configuration of database \($database)"
      else "Add \($hosts | join(", ")) to database \($database): \($parts | join("; "))" end' \
    "${directory}/addition.json"
}

rebuild_database() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  # Rarely: the recovery host is a new machine
  if [[ -e "${directory}/removal.json" ]]; then remove_database_hosts "${database}"; fi
  # Rarely: an earlier attempt has failed
  if [[ -e "${directory}/withdrawal.json" ]]; then
    # Irreversible: POST ${RECOVERY_API}/v1/databases/${database} (deletes the half-added instances)
    update_database "${database}" withdrawal ''
    edit_removal_record "${database}" 'del(.update)'
  fi
  if [[ -e "${directory}/addition.json" ]]; then add_database_hosts "${database}"; fi
  # When: the database has backups
  take_first_backups "${database}"
}

add_database_hosts() {
  local database="$1"
  local directory hosts voters base_file added nodes node
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/added-hosts")
  voters=$(get_voters)
  base_file=$(get_addition_base "${directory}")
  # A host that somebody else has put back must survive a withdrawal.
  added=$(jq -r --arg hosts "${hosts}" '$hosts / "," - [.spec | .nodes, .services | .[]?.host_ids[]] | join(",")' \
    "${base_file}")
  if [[ "${added}" != "${hosts}" ]] && jq -e '.state == "failed"' "${directory}/database.json" >/dev/null; then
    add_repair_note "${database}" "an earlier attempt to add ${hosts} did not finish, so its copy may be incomplete"
  fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --slurpfile request "${directory}/addition.json" \
    --arg added "${added}" '.hosts[$added / "," | .[]].is_being_added = true
    | .first_backups += [$request[0].spec.nodes[] | select(.source_node and .backup_config.repositories[0]).name]'
  # Without force_update, instances whose spec is unchanged keep their old list of etcd members.
  # Change: POST ${RECOVERY_API}/v1/databases/${database}?force_update=true
  update_database "${database}" addition force_update=true
  nodes=$(jq -r '.spec.nodes[] | select(.source_node).name' "${directory}/addition.json")
  for node in ${nodes}; do complete_node "${database}" "${node}"; done
  report_reset_services "${database}" "${hosts}"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg hosts "${hosts}" --arg voters "${voters}" --arg moved "${MOVES}" \
    'del(.update, .hosts[$hosts / "," | .[]]) | .voters = $voters / "\n" | .moved = $moved / "\n"'
}

# An MCP server keeps its tokens and users on its host's disk, and the API takes new ones only for a new service.
report_reset_services() {
  local database="$1" hosts="$2"
  local directory services
  directory=$(get_database_directory "${database}")
  services=$(jq -r --arg hosts "${hosts}" '[.spec.services[]? | select(.service_type == "mcp")
    | "\(.service_id) on \(.host_ids[] | select(IN($hosts / "," | .[])))"] | join(", ")' "${directory}/addition.json")
  if [[ -n "${services}" ]]; then
    warn "database ${database}: service ${services} has lost its tokens and users. Create them again"
  fi
}

# Prints what host removals have left to do for a database, one item per line.
list_missing_redundancy() {
  local database="$1" database_file="$2" voters="$3"
  local retired
  retired=$(etcdctl_timed get --prefix --keys-only plan-recovery/retired/) || return
  get_removal_record "${database}" "${database_file}" \
    | jq -r --slurpfile database "${database_file}" --arg voters "${voters}" --arg retired "${retired}" '
      ((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
      | (($removed - ($retired / "\n" | map(ltrimstr("plan-recovery/retired/"))))[]
          | "\(.) was removed: once it has joined again, run bash recover.sh here"),
        (select(.voters) | ($voters / "\n" - .voters - $removed)[]
          | "Patroni does not know etcd member \(.): run bash recover.sh here"),
        (.first_backups // [] | unique[] | select(IN($database[0].spec.nodes[].name))
          | "\(.) has no backup yet: run bash recover.sh here")'
}
