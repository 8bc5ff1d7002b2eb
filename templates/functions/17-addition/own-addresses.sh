# Updates each node's local DSN to include the node's current instances. The local DSN is the connection string that
# Spock uses to reach its own node, and Spock needs it to subscribe to a new node. The Control Plane sets the DSN only
# when it creates the node. So adding a node would fail if another node's primary has since moved, or was added later.

update_spock_local_dsns() {
  local database="$1"
  local database_file="${SCRATCH}/addressed.json" name nodes node instances cause
  get_database "${database}" >"${database_file}" || die_database_unreadable "${database}"
  if ! is_spock_database "${database_file}" || ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  nodes=$(jq -r '[.instances[]?.node_name] | unique[]' "${database_file}")
  for node in ${nodes}; do
    instances=$(jq -r --arg node "${node}" '.instances[] | select(.node_name == $node).id' "${database_file}")
    if ! update_spock_local_dsn "${database}" "${name}" "${instances}"; then
      cause=$(explain_failed_query "${database}")
      warn "could not update Spock's address of node ${node} in database ${database}: ${cause}"
    fi
  done
}

# Adds a node's current instances to the connection string with which Spock connects to that node itself. Only the
# primary accepts the statement, so each instance is tried in turn. Fails if none accepts it.
update_spock_local_dsn() {
  local database="$1" database_name="$2" instances="$3"
  local instance addresses sql answer
  addresses=$(for instance in ${instances}; do get_instance_credentials "${database}" "${instance}" || exit; done \
    | jq -Rnc '[inputs / " " | {PeerHost: .[1], PeerPort: (.[2] | tonumber)}]') || return
  if has_any_address_changed; then addresses=$(replace_former_addresses . <<<"${addresses}") || return; fi
  sql=$(sql_extend_own_address instances="${addresses}") || return
  for instance in ${instances}; do
    # Change: psql UPDATE spock.node_interface ... (adds a node's current instances to its own address)
    answer=$(ask_instance "${database}" "${instance}" "${database_name}" "${sql}") || continue
    if [[ "${answer}" == 'true' ]]; then return 0; fi
  done
  return 1
}
