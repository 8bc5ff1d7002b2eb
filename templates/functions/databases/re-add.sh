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

# Sets REMOVALS to the databases whose instances were on this host's previous disk. The Control Plane still
# lists these instances, and only rebuilds them after they have been removed.
plan_lost_instance_removals() {
  local database directory lost record
  REMOVALS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -z "${lost}" ]]; then continue; fi
    if jq -e --arg host "${HOST}" 'all(.instances[]; .host_id == $host or .state == "stopped")' \
      "${directory}/database.json" >/dev/null; then
      warn "skipping database ${database}: no other host has a running instance to copy from"
      continue
    fi
    require_all_instances_lost "${database}" "${lost}"
    plan_removal "${database}" "${HOST}" 'run recover.sh --gone'
    REMOVALS+=("${database}")
  done
  require_equal_survivors "${REMOVALS[@]}"
  for database in "${REMOVALS[@]}"; do
    directory=$(get_database_directory "${database}")
    record=$(build_removal_record "${directory}")
    echo "${record}" >"${directory}/record.json"
  done
}

# Sets ADDITIONS to the databases that the host was removed from, or whose Patroni is missing an etcd member,
# and writes addition.json for each.
plan_additions() {
  local host="$1"
  local voters database directory base_file copied=''
  voters=$(get_voters)
  ADDITIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    jq -e --arg host "${host}" --arg voters "${voters}" \
      '.hosts[$host] or (.voters and $voters / "\n" - .voters != [])' \
      "${directory}/record.json" >/dev/null || continue
    base_file="${directory}/removal.json"
    if [[ ! -e "${base_file}" ]]; then base_file="${directory}/request.json"; fi
    build_addition_request "${host}" "${directory}/record.json" <"${base_file}" >"${directory}/addition.json"
    require_valid_update "${database}" "${directory}/addition.json" '' 'run recover.sh --gone'
    if jq -e 'any(.spec.nodes[]; has("source_node"))' "${directory}/addition.json" >/dev/null; then
      require_source_node "${database}" "${directory}/addition.json"
      copied+="${copied:+, }${database}"
    fi
    ADDITIONS+=("${database}")
  done

  if [[ -z "${copied}" ]]; then return 0; fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "adding a node to ${copied} requires confirmation that writes are paused" \
      'pause the applications, then add --writes-paused'
  fi
}

# Adds the host to the request on standard input wherever the removal record had it. Everything else in the
# current spec is kept. A node that has no other host is copied from a source node.
build_addition_request() {
  local host="$1" record_file="$2"
  jq -c --arg host "${host}" --slurpfile record "${record_file}" --arg chosen "${OPTIONS['--source-node']:-}" '
    def add_host($saved; key):
      reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
        if any(.[]?; key == ($item | key)) then
          map(if key == ($item | key) then .host_ids |= . - [$host] + [$host] else . end)
        else . + [$item | .host_ids = [$host]] end);

    $record[0].hosts[$host] as $saved
    | .spec.nodes |= add_host($saved.nodes; .name)
    | .spec.services |= add_host($saved.services; .service_id)
    | [.spec.nodes[].name] as $nodes
    | [.spec.nodes[] | select(.host_ids == [$host]).name | select(IN($saved.nodes[]?.name))] as $new
    | (if $chosen != "" then $chosen else $saved.source_node end) as $source
    | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config))
    # A new node would inherit this setting and start from an old backup.
    | if $new != [] then del(.spec.restore_config) else . end
    | reduce ($saved.services[]? | select(.database_connection.target_nodes)) as $service (.;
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
      die 64 "there is no database ${database}" "choose from: ${DATABASES[*]}"
    fi
    if ! is_one_of "${database}" "${selected[@]}"; then selected+=("${database}"); fi
  done
  DATABASES=("${selected[@]}")
}

describe_addition() {
  local database="$1" host="$2"
  local directory
  directory=$(get_database_directory "${database}")
  jq -nr --arg database "${database}" --arg host "${host}" '
    if input.hosts[$host] then
      [input.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $host))
        | if .service_id then "service \(.service_id)"
          elif .source_node then "node \(.name), copied from \(.source_node)"
          else "a replica of \(.name)" end]
      | "Add \($host) to database \($database): \(join("; "))"
    else "Update the etcd members in the Patroni configuration of database \($database)" end' \
    "${directory}/record.json" "${directory}/addition.json"
}

add_database_host() {
  local database="$1" host="$2"
  local directory voters record
  directory=$(get_database_directory "${database}")
  voters=$(get_voters)
  # The Control Plane may not repeat the copy for a node that a failed update has already created.
  if jq -e --arg host "${host}" --arg released "${OPTIONS[--release]:-}" \
    '(.state == "failed" or IN(.id; $released / "," | .[])) and any(.spec.nodes[]; .host_ids == [$host])' \
    "${directory}/database.json" >/dev/null && [[ ! -e "${directory}/removal.json" ]]; then
    add_repair_note "${database}" "an earlier attempt to add ${host} did not finish, so its copy may be incomplete"
  fi
  # Without force_update, instances whose spec is unchanged keep their old list of etcd members.
  update_database "${database}" force_update=true "${directory}/addition.json"
  record=$(jq -c --arg host "${host}" --arg voters "${voters}" 'del(.hosts[$host]) | .voters = $voters / "\n"' \
    "${directory}/record.json")
  put_removal_record "${database}" <<<"${record}"
}
