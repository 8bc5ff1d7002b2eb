# Checks, as part of the rehearsal, that a lost database node could be rebuilt as a copy of another node. A problem
# causes only a warning, because the Control Plane can still be recovered.

# Checks for each database whether a lost node could be rebuilt. Sets UNREBUILDABLE to the databases that fail the
# check, and MAYBE_UNREBUILDABLE to the uncertain cases. Saves the number of problems in each database for watch.sh.
check_nodes_can_be_rebuilt() {
  local key database result needs figures=''
  UNREBUILDABLE='' MAYBE_UNREBUILDABLE=''
  read_host_records || HOST_RECORDS='[]'
  for key in ${LIVE_KEYS}; do
    if [[ "${key}" != /databases/* ]]; then continue; fi
    database="${key##*/}"
    if ! result=$(get_node_rebuild_blockers "${database}"); then
      warn "could not check whether a node of database ${database} could be rebuilt"
      MAYBE_UNREBUILDABLE+="${MAYBE_UNREBUILDABLE:+, }${database}"
      continue
    fi
    warn_of_node_copy_blockers "${database}" <<<"${result}"
    if is_true 'any(.needs[]; test("^spock 5[.]0[.]([0-9]|1[0-2])$"))' <<<"${result}"; then
      warn "upgrade database ${database} to Spock 5.0.13 or later. Its current Spock version can discard transactions, or apply them twice"
    fi
    warn_of_unsafe_failover "${database}" "${SCRATCH}/rehearsed.json"
    if is_true 'any(.blockers[]; .is_blocking)' <<<"${result}"; then
      UNREBUILDABLE+="${UNREBUILDABLE:+, }${database}"
    elif is_true '.blockers[0]' <<<"${result}"; then
      MAYBE_UNREBUILDABLE+="${MAYBE_UNREBUILDABLE:+, }${database}"
    elif is_true '.needs[0]' <<<"${result}"; then
      needs=$(jq -r '.needs | join(", ")' <<<"${result}")
      info "Database ${database} can be rebuilt on a host with ${needs}"
    fi
    figures+="${database} $(jq -r '.blockers | "\(map(select(.is_blocking)) | length) \(length)"' <<<"${result}")"$'\n'
  done
  run mkdir -p -- plan-recovery
  printf '%s' "${figures}" | run write_file plan-recovery/obstacles
}

# Prints the problems that could prevent rebuilding a lost database node from the remaining nodes. Fails if the database
# cannot be examined. get_node_copy_blockers describes the output.
get_node_rebuild_blockers() {
  local database="$1"
  local database_file="${SCRATCH}/rehearsed.json" survivors
  get_database "${database}" >"${database_file}" || return
  survivors=$(jq '.spec.nodes | length - 1' "${database_file}") || return
  if is_true '.spec | .locale and any(., .nodes[]; .backup_config)' "${database_file}"; then
    warn "database ${database} has a locale, so --restore-database could not restore it. You would have to restore every node through the API"
  fi
  get_node_copy_blockers "${database_file}" "${database_file}" "${survivors}"
}

# Warns if spock.failover_slots_database is not set, because a failover may then skip a primary's last commits. The
# Control Plane sets this parameter only from 1.0, and only for Postgres 16.16, 17.12, 18.7 or later. Setting it needs a
# restart, so it is best done before an incident. It matters only for a node that has both replicas and subscribers.
warn_of_unsafe_failover() {
  local database="$1" database_file="$2"
  local name instances answers lacking
  instances=$(jq -r '[.spec.nodes | select(length > 1)[] | select(.host_ids[1]).name] as $nodes
    | .instances[]? | select(IN(.node_name; $nodes[])).id' "${database_file}")
  if [[ -z "${instances}" ]] || ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  answers=$(ask_instances 30 "${database}" "${name}" "${instances}" readiness "${SQL_INSTANCE_READINESS}") || answers='{}'
  lacking=$(jq -r '[to_entries[] | select(.value.readiness.lacks_snapshots).key] | join(", ")' <<<"${answers}")
  if [[ -n "${lacking}" ]]; then
    warn "a failover in database ${database} may skip the last commits of a primary, because spock.failover_slots_database is not set on ${lacking}. Set it to ${name} in the postgresql_conf of the spec, and restart those instances"
  elif ! is_true 'length > 0 and all(.[]; .readiness)' <<<"${answers}"; then
    warn "could not check spock.failover_slots_database on every instance of database ${database}"
  fi
}
