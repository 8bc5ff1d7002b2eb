# Asks the instances of a database for proof that it is whole. An answer is null if the instance gave none.

# Prints the evidence about a database, given the API's description of it, as {ID: {SUBJECT: ANSWER}}:
#   state          see get_state_query
#   spock          of a primary: see get_spock_query
#   sync_event     of a primary: the WAL position of a message that it has just sent to its subscribers
#   received       of a primary: how far it has got in the WAL of each other node since
#   archived       of a primary with backups: whether the WAL segment that it has just closed is in the repository
#   has_caught_up  of a replica: whether it has the primary's commits
#   is_contained   of a replica: whether the primary has its latest commits
collect_evidence() {
  local database_file="$1"
  local database name instances primaries sql database_resources
  database=$(jq -r .id "${database_file}")
  # shellcheck disable=SC2034  # read by query_instance, which would otherwise log in to etcd twice for every query
  database_resources=$(get_database_resources "${database}") || return
  mkdir -p -- "${SCRATCH}/evidence-${database}"
  : >>"${SCRATCH}/evidence-${database}/none"
  name=$(jq -r .spec.database_name "${database_file}")
  instances=$(jq -r '.instances[]?.id' "${database_file}")
  sql=$(get_state_query)
  ask_instances "${database}" "${instances}" state "${name}" "${sql}"
  primaries=$(get_evidence "${database}" | jq -r 'to_entries[] | select(.value.state.is_primary).key')
  if jq -e '.spec.nodes | length > 1' "${database_file}" >/dev/null; then
    collect_replication_evidence "${database}" "${name}" "${primaries}"
  fi
  collect_replica_evidence "${database_file}"
  collect_archive_evidence "${database_file}"
  get_evidence "${database}"
}

# Asks all of the instances at once, and adds their answers to the evidence.
ask_instances() (
  local database="$1" instances="$2" subject="$3" database_name="$4" sql="$5"
  local instance
  for instance in ${instances}; do
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | add_evidence "${database}" "${instance}" "${subject}" &
  done
  wait
)

add_evidence() {
  local database="$1" instance="$2" subject="$3"
  jq -c --arg id "${instance}" --arg subject "${subject}" '{($id): {($subject): .}}' \
    >>"${SCRATCH}/evidence-${database}/${instance}"
}

# A later answer replaces an earlier one. The first sync event and the first commits of a primary are kept as targets,
# because on a busy database the others never reach the newest.
get_evidence() {
  local database="$1"
  jq -sc 'reduce (.[] | to_entries[]) as {$key, $value} ({}; .[$key] += $value
    | .[$key].first_sync_event //= $value.sync_event
    | .[$key].first_commits //= (if $value.state.is_primary then $value.state.commits else null end))' \
    "${SCRATCH}/evidence-${database}"/*
}

# Prints SQL that returns a node's replicated tables with their sets, its subscriptions with the slot that each needs on
# its provider, its own usable slots, and its progress.
get_spock_query() {
  local progress
  progress=$(sql_progress)
  echo "SELECT jsonb_build_object(
    'tables', ARRAY(SELECT jsonb_build_object('name', format('%I.%I', nspname, relname), 'set', set_name)
      FROM spock.tables WHERE set_name IS NOT NULL),
    'subscriptions', (SELECT jsonb_object_agg(node_name, jsonb_build_object('slot', sub_slot_name))
      FROM spock.subscription JOIN spock.node ON node_id = sub_origin),
    'slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE wal_status IS DISTINCT FROM 'lost'),
    'progress', (${progress}))"
}

# Each node sends a sync event, which writes no user data, and every other node must get past it. Their positions are
# read first, because one that is ahead of its provider would pass without receiving anything.
collect_replication_evidence() {
  local database="$1" name="$2" primaries="$3"
  local sql
  sql=$(get_spock_query)
  ask_instances "${database}" "${primaries}" spock "${name}" "${sql}"
  ask_instances "${database}" "${primaries}" sync_event "${name}" "SELECT spock.sync_event() - '0/0'"
  sql=$(sql_progress)
  ask_instances "${database}" "${primaries}" received "${name}" "${sql}"
}

# A replica can stream from a primary whose history is not its own, so their commits are compared both ways.
collect_replica_evidence() {
  local database_file="$1"
  local database pairs primary replica primary_commits replica_commits
  database=$(jq -r .id "${database_file}")
  pairs=$(get_evidence "${database}" | jq -r --slurpfile database "${database_file}" '. as $evidence
    | $database[0].instances // [] | map(. + $evidence[.id] | select(.state | objects)) | group_by(.node_name)[]
    | first(.[] | select(.state.is_primary)) as $primary | .[] | select(.state.is_primary | not)
    | "\($primary.id) \(.id) \($primary.first_commits | tojson) \(.state.commits | tojson)"')
  if [[ -z "${pairs}" ]]; then return 0; fi
  while read -r primary replica primary_commits replica_commits; do
    probe_commits "${database}" "${replica}" "${primary_commits}" \
      | add_evidence "${database}" "${replica}" has_caught_up
    probe_commits "${database}" "${primary}" "${replica_commits}" \
      | add_evidence "${database}" "${replica}" is_contained
  done <<<"${pairs}"
}

# The archiver's counters say nothing on an idle database, so each primary closes a WAL segment and waits for it.
collect_archive_evidence() (
  local database_file="$1"
  local database primaries instance
  database=$(jq -r .id "${database_file}")
  primaries=$(get_evidence "${database}" \
    | jq -r 'to_entries[] | select(.value.state | .is_primary and .is_archiving).key')
  for instance in ${primaries}; do
    prove_archiving "${database}" "${instance}" | add_evidence "${database}" "${instance}" archived &
  done
  wait
)

# Prints true, false or null.
prove_archiving() {
  local database="$1" instance="$2"
  local segment
  segment=$(ask_instance "${database}" "${instance}" postgres 'SELECT to_jsonb(pg_walfile_name(pg_switch_wal() - 1))')
  if [[ "${segment}" == 'null' ]]; then
    echo null
    return
  fi
  poll_until "${DEADLINE_ETCD}" "${instance} to archive its WAL" 'true' ask_instance "${database}" "${instance}" postgres \
    "SELECT to_jsonb(NOT EXISTS (SELECT FROM pg_ls_archive_statusdir()
      WHERE name LIKE '%.ready' AND name <= '${segment//\"/}.ready'))" || true
  echo "${LAST_STATE}"
}
