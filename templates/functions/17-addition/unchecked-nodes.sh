# Implements --open-node, which opens a new node to clients without its final set-up and checks. Operators use it when
# those steps keep failing. No other option opens a closed node. The skipped checks are still due, so the node is not
# recorded as complete, and the next verification compares all of its rows.

# Succeeds if --open-node names all of these nodes. Naming only some has no effect, because a database's new nodes are
# opened together, in one update. is_unchecked in addition-facts.jq applies the same test.
should_open_unchecked() {
  local database="$1" nodes="$2"
  local named node
  named=$(get_nodes_in_option --open-node "${database}") || abort
  for node in ${nodes}; do is_listed "${node}" "${named}" || return; done
  [[ -n "${nodes}" ]]
}

# Prints the option that opens these nodes as they are, for an error message.
get_open_node_option() {
  local database="$1" nodes="$2"
  echo "--open-node ${database}=${nodes//$'\n'/,${database}=}"
}

# Records that --open-node has opened these nodes without their checks. The next verification then compares all tables,
# and backups do not save the nodes' incomplete metadata as their expected state.
record_unchecked_nodes() {
  local database="$1" nodes="$2"
  local verdict node state
  get_database "${database}" >"${SCRATCH}/completion.json" || die_database_unreadable "${database}"
  if ! is_spock_database "${SCRATCH}/completion.json"; then return 0; fi
  verdict=$(get_comparison_result "${database}" | jq_request_total_comparison -c --arg nodes "${nodes}")
  save_comparison_result "${database}" "${verdict}"
  for node in ${nodes}; do
    if state=$(probe_initial_sync "${database}" "${node}") && [[ "${state}" =~ ^(ready|copying) ]]; then
      mark_node_as_rebuilt "${database}" "${node}" '.*'
    else
      warn "could not query ${database}:${node}. Check its replication sets, sequences and materialized views yourself"
    fi
  done
}

# Warns in the confirmation prompt if --open-node would open a node unchecked after it is restored from its backups.
# jq_list_addition_effects gives the same warning for a node that is copied.
announce_unchecked_restored_node() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local node
  node=$(jq -r '.spec.nodes[0].name' "${directory}/creation.json")
  if ! should_open_unchecked "${database}" "${node}"; then return 0; fi
  announce_planned_effect "${database}:${node}" opened-unchecked 'is OPENED to clients UNCHECKED, without its replication sets and sequences'
  add_irreversible_effect "opening ${database}:${node} unchecked"
}
