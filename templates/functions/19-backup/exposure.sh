# Reports the fewest host failures that would stop writes or destroy the last copy of the data. Hosts that are already
# down count as failed.

# Prints a table of the fewest host failures that would stop writes or lose data, and saves its figures for watch.sh.
report_failure_impact() {
  local rows line
  rows=$(list_failure_impact)
  jq -r '"\(.kind) \(.name) \(.readOnly.count) \(.lastCopy.count) \(.offHost) \(.age // "unknown")"' <<<"${rows}" \
    | run write_file plan-recovery/exposure
  jq_format_exposure -rs <<<"${rows}" | while IFS= read -r line; do info "${line}"; done
}

# Prints the fault tolerance of etcd, the orchestrator and each database, as one JSON object each, with these fields:
#   kind, name           what the object describes
#   readOnly, lastCopy   the fewest host failures that stop writes, and that destroy the last copy of the data
#   offHost, age         whether there is an off-host backup (yes, no or unknown), and the newest backup's age
list_failure_impact() {
  local hosts down voters key
  if ! hosts=$(api_request 15 -f "${API_URL}/v1/hosts" | jq -nc 'input.hosts' 2>/dev/null); then
    die 75 "could not read the list of hosts from the API at ${API_URL}" 'run this script again'
  fi
  down=$(jq -c 'map(select(.status.state == "unreachable").id)' <<<"${hosts}")
  voters=$(get_known_voters "${PEER_URL}" | jq -Rc 'split(",")')
  describe_quorum_table_row 'etcd' | assess_tolerable_failures "${down}" "${voters}"
  assess_orchestrator_fault_tolerance "${down}" "${hosts}"
  for key in ${LIVE_KEYS}; do
    if [[ "${key}" == /databases/* ]]; then
      describe_database_placement "${key##*/}" | assess_tolerable_failures "${down}" "${voters}"
    fi
  done
}

# Completes a row of the fault tolerance table, by adding the fewest host failures that would stop writes or lose data.
# Reads the row as JSON. It describes etcd, the orchestrator or a database.
assess_tolerable_failures() {
  local down="$1" voters="$2"
  jq_assess_losses -c --argjson down "${down}" --argjson voters "${voters}"
}

# Prints the row for etcd or the orchestrator in the fault tolerance table, as JSON. The field `age` is the time since
# this host last copied a backup to an off-host target.
describe_quorum_table_row() {
  local name="$1"
  local copied_at='' now off_host='no' age='"none"'
  if [[ -e plan-recovery/off-host-copy ]]; then
    copied_at=$(sed -n 's/^time \([0-9]\+\)$/\1/p' plan-recovery/off-host-copy)
  fi
  if [[ -n "${copied_at}" ]]; then
    now=$(date +%s)
    off_host='yes' age=$((now - copied_at))
  fi
  printf '{"kind": "quorum", "name": "%s", "offHost": "%s", "age": %s}\n' "${name}" "${off_host}" "${age}"
}

# Prints the row for a database in the fault tolerance table, as JSON, with the hosts of each of its nodes.
describe_database_placement() {
  local database="$1"
  local entry repository age='none'
  if ! entry=$(api_request 15 -f "${API_URL}/v1/databases/${database}" \
    | jq -nce 'input | select(.spec.nodes)' 2>/dev/null); then
    warn "database ${database} is left out of the fault tolerance table, because its description could not be read from the API at ${API_URL}"
    return
  fi
  repository=$(find_off_host_repository "${entry}")
  if [[ "${repository}" != 'no' ]]; then age=$(get_backup_age "${entry}" "${repository}"); fi
  jq -c --arg off_host "${repository%% *}" --arg age "${age}" '{kind: "database", name: .id, offHost: $off_host,
    age: ($age | tonumber? // $age), nodes: [.instances // [] | group_by(.node_name)[] | map(.host_id)]}' <<<"${entry}"
}

# Looks for a pgBackRest repository that would survive the loss of the database's hosts. Prints one of:
#   yes NODE NUMBER   the database node and the number of such a repository, preferably for a node on this host
#   unknown           this host cannot see which file system a repository is on
#   no                there is no such repository
find_off_host_repository() {
  local entry="$1"
  local repositories hosts node number is_local place server result='no' has_seen_path=''
  repositories=$(list_backup_repositories "${entry}" | sort -s -k 3,3r)
  hosts=$(jq -r '[.spec.nodes[].host_ids[]] | unique | join(" ")' <<<"${entry}")
  while read -r node number is_local place; do
    if [[ "${place}" == //* ]]; then
      server=$(get_host_from_remote_path "${place}")
    elif [[ -z "${place}" ]] || is_listed "${place}" "${has_seen_path}"; then
      continue
    elif [[ "${is_local}" != 'true' ]] || ! is_file_system_responding "${place}"; then
      result='unknown'
      continue
    elif ! server=$(get_file_server "${place}"); then
      has_seen_path+=" ${place}"
      continue
    fi
    if ! is_address_of_hosts "${server}" "${hosts}"; then
      echo "yes ${node} ${number}"
      return
    fi
  done <<<"${repositories}"
  echo "${result}"
}

# Succeeds if an address is localhost, or belongs to one of the given hosts.
is_address_of_hosts() {
  local address="$1" hosts="$2"
  local host
  for host in ${hosts}; do
    if is_listed "${address}" "localhost 127.0.0.1 ${host} ${ADDRESSES_OF["${host}"]:-}"; then return 0; fi
  done
  return 1
}

# Prints the age in seconds of a database's newest backup, or none, or unknown. For a node on this host, this asks
# pgBackRest. For the other nodes, it can only use the Control Plane's record of completed backup tasks.
get_backup_age() {
  local entry="$1" repository="$2"
  local database node number instance finished='' asked='' tasks now
  read -r _ node number <<<"${repository}"
  database=$(jq -r .id <<<"${entry}")
  instance=$(jq -r --arg host "${HOST}" --arg node "${node}" \
    '.instances[]? | select(.host_id == $host and .node_name == $node).id' <<<"${entry}")
  if [[ -n "${instance}" ]]; then
    # Check the status code in the JSON, because pgBackRest exits with 0 even if it cannot read the repository. Code 2
    # is no failure: it means that the repository has no backup yet.
    if ! finished=$(get_pgbackrest_info "${instance}" "${number}" 2>/dev/null | jq -nr 'input[0]
      | if .status.code | IN(0, 1, 2) then [.backup[]?.timestamp.stop] | max // "" else error end' 2>/dev/null); then
      echo unknown
      return
    fi
    asked="${node}"
  fi
  if [[ -z "${finished}" ]]; then
    if ! tasks=$(api_request 15 -f "${API_URL}/v1/databases/${database}/tasks?sort_order=desc&limit=1000"); then
      echo unknown
      return
    fi
    finished=$(jq -r --arg asked "${database}-${asked}-" '[.tasks[]? | select(.type == "node_backup"
      and .status == "completed" and (.instance_id // "" | startswith($asked) | not)).completed_at] | max // empty' \
      <<<"${tasks}")
    if [[ -n "${finished}" ]]; then finished=$(date -d "${finished}" +%s); fi
  fi
  now=$(date +%s)
  if [[ -z "${finished}" ]]; then echo none; else echo "$((now - finished))"; fi
}
