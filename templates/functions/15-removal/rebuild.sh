# Replaces a running node with a new copy, when --rebuild names it.
#
# Problem: copying rows cannot repair everything that a node may have missed, such as a schema change.
# Rule: the node is made read-only, dumped to a file, and then dropped like a lost node. Its spec and its hosts are
# saved in etcd, so that a later step can add it again as a copy of another node.
# Reason: the new node has everything that its source node has, and the dump preserves what only the old node had.

# Prints the node that --rebuild names for a database, unless this recovery has dropped it already.
get_node_to_rebuild() {
  local database="$1"
  local node
  node=$(get_nodes_in_option --rebuild "${database}")
  if [[ -n "${node}" ]] && ! has_recovery_file "dropped.${database}.${node}"; then echo "${node}"; fi
}

# Warns that --rebuild is ignored for a node that this recovery has already rebuilt. Operators rerun the same command
# after an interruption, and such a rerun must not drop the new copy.
warn_if_node_already_rebuilt() {
  local database="$1"
  local node
  node=$(get_nodes_in_option --rebuild "${database}")
  if [[ -z "${node}" ]]; then return 0; fi
  warn "${database}:${node} has been rebuilt before, so --rebuild is ignored. To rebuild it again, first run: \
rm -f ${DATA_DIR@Q}/${RUN_DIR}/dropped.${database}.${node}"
}

# Succeeds if a node that --rebuild names has been dumped to a file, and is no longer in the database's spec. A dump
# alone is not enough: until the node is removed from the spec, it may receive changes that the dump lacks.
is_node_dumped_and_removed() {
  local database="$1" node="$2"
  local hosts
  hosts=$(get_node_hosts "${database}" "${node}") || abort
  [[ -z "${hosts}" ]] && has_recovery_file "dumped.${database}.${node}"
}

# Exits unless the node that --rebuild names can be dumped, dropped and copied again from another node.
require_rebuildable_node() {
  local database="$1" node="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local choices hosts
  if is_node_dumped_and_removed "${database}" "${node}"; then return 0; fi
  # shellcheck disable=SC2016  # a jq variable
  if ! is_true -s --arg node "${node}" 'any(.[0].spec.nodes[]; .name == $node) and .[1].spec.nodes != []' \
    "${directory}"/{request,removal}.json; then
    choices=$(jq -r '[.spec.nodes[].name] | join(", ")' "${directory}/request.json")
    die 64 "${node} is not a node of database ${database}, or no other node would be left to copy it from" "its nodes are: ${choices}"
  fi
  hosts=$(get_node_hosts "${database}" "${node}")
  if ! can_query_database "${directory}/database.json"; then
    die 78 "${HOST} cannot dump node ${node}, because it has no instance of database ${database}" \
      "run pg_dump on ${hosts%%,*}, then see A database on other hosts in systemd.md"
  fi
  require_room_for_dump "${database}"
  require_registry_for_node_images "${database}" "${hosts}"
  warn "${database}:${node} will refuse writes, and is then dropped. Any data that only this node has is saved in \
${DATA_DIR}/${RUN_DIR}/${database}.${node}.dump"
}

# Exits unless the data directory has room for twice the size of the database. The dump is written to the disk that etcd
# uses, so it must not fill that disk.
require_room_for_dump() {
  local database="$1"
  local needed free
  needed=$(get_disk_usage "${database}" | jq 'map(.size) | max // 0 | . * 2 / 1048576 | ceil')
  free=$(get_free_space "${DATA_DIR}")
  free=$((free / 1024))
  if ((needed == 0 || needed > free)); then
    die 78 "a dump of database ${database} may not fit into the ${free} MB that are free in ${DATA_DIR}" \
      "check that its nodes answer, and free twice the size of the database, ${needed} MB"
  fi
}

# Makes the node that --rebuild names read-only, waits until the other nodes have its last commits, and dumps it to a
# file.
dump_node_before_rebuild() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local node dump_file name primaries instance others other error
  node=$(get_node_to_rebuild "${database}")
  dump_file="${RUN_DIR}/${database}.${node}.dump"
  if is_node_dumped_and_removed "${database}" "${node}"; then return 0; fi
  name=$(jq -r .spec.database_name "${directory}/database.json")
  primaries=$(get_database "${database}" | jq -c '[.instances[] | select(.postgres.role == "primary")]')
  instance=$(jq -r --arg node "${node}" 'first(.[] | select(.node_name == $node).id)' <<<"${primaries}")
  others=$(jq -r 'input.spec.nodes as $nodes | .[] | select(IN(.node_name; $nodes[].name)).id' \
    - "${directory}/removal.json" <<<"${primaries}")
  if [[ -z "${instance}" ]] || ! set_read_only "${database}" "${instance}" on; then
    error=$(describe_rejection "${instance}" <"${SCRATCH}/output") || error=''
    if [[ -n "${instance}" && -n "${error}" ]]; then die 75 "${error}" 'correct that cause, then run this script again'; fi
    die 75 "${database}:${node} has no primary that answers" 'start it, then run this script again'
  fi
  for other in ${others}; do
    if catch_up "${database}" "${name}" "${node}" "${instance}" "${other}"; then continue; fi
    save_missing_rows_warning "${database}" "${other} did not catch up with the old ${node}, whose rows are in ${DATA_DIR}/${dump_file}"
  done
  if [[ -e "${dump_file}" ]]; then run mv --backup=numbered -T -- "${dump_file}" "${dump_file}.old"; fi
  info "Dumping ${database}:${node} to ${DATA_DIR}/${dump_file}"
  if ! run dump_instance "${database}" "${instance}" "${name}" "${dump_file}"; then
    error=$(tail -n 3 -- "${SCRATCH}/output") || error=''
    info "${error}"
    set_read_only "${database}" "${instance}" off
    die 75 "could not dump ${database}:${node}, so it accepts writes again" \
      'correct the error above, then run this script again'
  fi
  run flush_to_disk "${dump_file}"
  run touch -- "${RUN_DIR}/dumped.${database}.${node}"
}

# Prints the hosts that a node is on, separated by commas.
get_node_hosts() {
  local database="$1" node="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq -r --arg node "${node}" '[.spec.nodes[] | select(.name == $node).host_ids[]] | join(",")' "${directory}/request.json"
}

# Prints the lost nodes, separated by commas: those that are in the spec before a removal, but not in the spec after it.
# A node that --rebuild names is left out, because it is not lost.
get_lost_nodes() {
  local database="$1" before_file="$2" after_file="$3"
  local rebuilt
  rebuilt=$(get_node_to_rebuild "${database}")
  jq -sr --arg rebuilt "${rebuilt}" 'map([.spec.nodes[].name]) | .[0] - .[1] - [$rebuilt] | join(",")' \
    "${before_file}" "${after_file}"
}
