# Removes a permanently lost host from its databases and from the cluster.

# The API also removes a host that is running, so this is checked here.
require_host_down() {
  local host="$1" address="$2" ports=("${@:3}")
  local state
  state=$(probe_api "${API_URL_OF["${host}"]}")
  if [[ "${state}" == 'serving' ]]; then
    die 78 "${host} is running and serves a cluster" \
      'run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  fi
  # An uninitialized Control Plane at this address is the replacement machine.
  if [[ "${state}" != 'uninitialized' ]] \
    && ! poll_until "${DEADLINE_FRESH}" "the ports of ${host} to close" \
      closed probe_ports "${address}" "${ports[@]}"; then
    die 75 "${host} is still listening on ${LAST_STATE}" \
      'run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  fi
  # A host stays healthy in the API for 30 s after it stops.
  wait_for "${DEADLINE_FRESH}" "the cluster to notice that ${host} is down" 'down|absent' probe_host_entry "${host}"
}

exit_if_removed() {
  local host="$1"
  local state members
  state=$(probe_host_entry "${host}")
  members=$(get_members_of "${host}")
  if [[ "${state}" == 'absent' && -z "${members}" ]]; then exit_already_done; fi
}

# Prints closed, or the endpoints that accept connections.
probe_ports() {
  local address="$1" ports=("${@:2}")
  local listening
  listening=$(get_listening 3 "${ports[@]/#/${address}:}")
  echo "${listening:-closed}"
}

# Prints up, down, absent or unknown.
probe_host_entry() {
  local host="$1"
  api_get /v1/hosts | jq -nr --arg host "${host}" '
    input.hosts | map(select(.id == $host).status.state)
    | if . == [] then "absent" elif .[0] | IN("unreachable", "unknown") then "down" else "up" end' 2>/dev/null \
    || echo unknown
}

# Finds the databases that have anything on the given hosts, and checks all of their updates before the first one is
# sent. Sets REMOVALS to those with a surviving node, and DELETIONS to the rest. A named host that is up stays.
plan_removals() {
  local named_hosts="$1"
  local database directory hosts lost
  REMOVALS=() DELETIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    hosts=$(jq -nr --arg named "${named_hosts}" '
      ($named / "," - [input.hosts[] | select(.status.state | IN("unreachable", "unknown") | not).id]) as $gone
      | [input | (.spec | .nodes, .services | .[]?.host_ids[]), (.instances, .service_instances | .[]?.host_id)]
      | map(select(IN($gone[]))) | unique | join(",")' "${SCRATCH}/hosts.json" "${directory}/database.json")
    if [[ -z "${hosts}" ]]; then continue; fi
    # If this host is a new machine, its own missing instances would make the update fail.
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -n "${lost}" ]]; then
      require_all_instances_lost "${database}" "${lost}"
      warn "database ${database} has no data on ${HOST}, so ${HOST} leaves it too. If a disk is only unmounted, mount it first"
      hosts+=",${HOST}"
    fi
    if is_being_deleted "${database}" || ! has_node_outside "${database}" "${hosts}"; then
      DELETIONS+=("${database}")
    else
      plan_removal "${database}" "${hosts}" 'add --also'
      REMOVALS+=("${database}")
    fi
  done
  require_consent_to_delete "${DELETIONS[@]}"
  require_equal_survivors "${REMOVALS[@]}"
}

# A host can only leave a database as a whole, which must not cost it an instance that still has its data.
require_all_instances_lost() {
  local database="$1" lost="$2"
  local directory intact
  directory=$(get_database_directory "${database}")
  intact=$(jq -r --arg host "${HOST}" --arg lost "${lost}" \
    '[.instances[]? | select(.host_id == $host).id] - $lost / "\n" | join(", ")' "${directory}/database.json")
  if [[ -n "${intact}" ]]; then
    die 78 "the data of ${lost} is missing on ${HOST}, but that of ${intact} is not" \
      'mount the missing disk, then run this script again'
  fi
}

# Writes removal.json, the request that takes the hosts out of a database. They must all leave in one
# update, because an update for one would wait forever for the others.
plan_removal() {
  local database="$1" hosts="$2" fix_for_lost_host="$3"
  local directory state
  directory=$(get_database_directory "${database}")
  if ! jq -e 'any(.hosts[]; has("etcd_mode"))' "${SCRATCH}/hosts.json" >/dev/null; then
    die 78 "removing a host from database ${database} requires Control Plane 0.7 or later" \
      'upgrade the Control Plane first'
  fi
  echo "${hosts}" >"${directory}/removed-hosts"
  build_removal_request "${hosts}" <"${directory}/request.json" >"${directory}/removal.json"
  require_valid_update "${database}" "${directory}/removal.json" "${hosts}" "${fix_for_lost_host}"

  # Promoting a replica takes about a minute, and an update fails until then. A failed database may never
  # get a primary, so its update is attempted regardless.
  state=$(jq -r .state "${directory}/database.json")
  if [[ "${state}" =~ ^(available|degraded)$ ]] && ! is_listed "${database}" "${OPTIONS[--release]:-}"; then
    wait_for "${DEADLINE_API}" "the remaining nodes of ${database} (--release ${database} skips this)" ready \
      probe_primaries "${database}" "${directory}/removal.json"
  fi
}

# Removes the hosts from the request on standard input, along with the nodes and services that have no other host.
build_removal_request() {
  local hosts="$1"
  jq -c --arg hosts "${hosts}" '
    (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
    | [.spec.nodes[].name] as $nodes
    | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))'
}

# Prints the removal record with an entry for each host that is leaving. After a failed update the spec no
# longer lists them, so a retry keeps the first entries.
build_removal_record() {
  local directory="$1"
  local hosts voters
  hosts=$(<"${directory}/removed-hosts")
  voters=$(get_voters)
  jq -nc --arg hosts "${hosts}" --arg voters "${voters}" '
    input as {$spec} | input as {$source_node} | input | .voters = $voters / "\n"
    | reduce ($spec | .nodes, .services | .[]?.host_ids[] | select(IN($hosts / "," | .[]))) as $host (.;
      .hosts[$host] = {nodes: $spec.nodes, services: $spec.services, $source_node})' \
    "${directory}/request.json" "${directory}/comparison.json" "${directory}/record.json"
}

# Saves every database's spec, without secrets, as it was before the first removal.
save_database_specs() {
  local database directory
  if [[ -e "${RUN_DIR}/specs" ]]; then return 0; fi
  run mkdir -p -- "${RUN_DIR}/specs.new"
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    run cp -- "${directory}/database.json" "${RUN_DIR}/specs.new/${database}"
  done
  run mv -T -- "${RUN_DIR}/specs.new" "${RUN_DIR}/specs"
}

# Prints the nodes that have no host left in removal.json, separated by commas.
get_dropped_nodes() {
  local directory="$1"
  jq -sr 'map([.spec.nodes[].name]) | .[0] - .[1] | join(",")' "${directory}/request.json" "${directory}/removal.json"
}

describe_removal() {
  local database="$1"
  local directory hosts nodes
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  nodes=$(get_dropped_nodes "${directory}")
  echo "Remove ${hosts//,/, } from database ${database}${nodes:+, dropping ${nodes//,/, }}"
}

remove_database_hosts() {
  local database="$1"
  local directory hosts findings record
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  findings=$(jq -r '.findings[]' "${directory}/comparison.json")
  if [[ -n "${findings}" ]]; then add_repair_note "${database}" "${findings}"; fi
  record=$(build_removal_record "${directory}")
  put_removal_record "${database}" <<<"${record}"
  update_database "${database}" "remove_host=${hosts//,/'&remove_host='}" "${directory}/removal.json"
}

# Verification repeats the note until the operator deletes its file.
add_repair_note() {
  local database="$1" note="$2"
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note}"
}

# Also removes the etcd member that a failed join left behind.
remove_host_entry() {
  local host="$1"
  local member_ids member_id state task=''
  forget_finished_updates
  state=$(probe_host_entry "${host}")
  if [[ "${state}" != 'absent' ]]; then task=$(run_api_task DELETE "/v1/hosts/${host}"); fi
  if [[ -n "${task}" ]]; then # Control Plane 0.6 removes a host without a task.
    wait_for_task "the removal of ${host}" "/v1/hosts/${host}/tasks/${task}"
    require_completed_task "the removal of ${host}"
  fi
  wait_for "${DEADLINE_TASK}" "${host} to leave the host list" absent probe_host_entry "${host}"
  member_ids=$(get_members_of "${host}" | awk '{ print $1 }')
  for member_id in ${member_ids}; do
    run etcdctl_timed member remove "${member_id}"
  done
}
