# Asks the instances of a database for proof that it is whole. An answer is null if the instance gave none.

# Prints the evidence about a database, given the API's description of it, as {ID: {SUBJECT: ANSWER}}:
#   state          see sql_instance_state
#   spock          of a primary: see sql_node_profile
#   progress       of a primary: see sql_progress
#   sync_event     of a primary: the WAL position of a message that it has just sent to its subscribers
#   received       of a primary: how far it has got in the WAL of each other node since
#   archived       of a primary with backups: whether the WAL segment that it has just closed is in the repository
#   has_caught_up  of a replica: whether it has the primary's commits
#   is_contained   of a replica: whether the primary has its latest commits
collect_evidence() {
  local database_file="$1"
  local database name instances primaries sql
  database=$(jq -r .id "${database_file}")
  mkdir -p -- "${SCRATCH}/evidence-${database}"
  : >>"${SCRATCH}/evidence-${database}/none"
  name=$(jq -r .spec.database_name "${database_file}")
  instances=$(jq -r '.instances[]?.id' "${database_file}")
  sql=$(sql_instance_state)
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

get_evidence() {
  local database="$1"
  jq_merge_evidence -sc "${SCRATCH}/evidence-${database}"/*
}

# Each node sends a sync event, which writes no user data, and every other node must get past it. Their positions are
# read first, because one that is ahead of its provider would pass without receiving anything.
collect_replication_evidence() {
  local database="$1" name="$2" primaries="$3"
  local sql
  sql=$(sql_node_profile)
  ask_instances "${database}" "${primaries}" spock "${name}" "${sql}"
  sql=$(sql_progress)
  ask_instances "${database}" "${primaries}" progress "${name}" "${sql}"
  sql=$(sql_sync_event)
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
  ask_instances "${database}" "${primaries}" sync_event "${name}" "${sql}"
  sql=$(sql_progress)
  ask_instances "${database}" "${primaries}" received "${name}" "${sql}"
}

# A replica can stream from a primary whose history is not its own, so their commits are compared both ways.
collect_replica_evidence() (
  local database_file="$1"
  local database pairs primary replica primary_commits replica_commits
  database=$(jq -r .id "${database_file}")
  pairs=$(get_evidence "${database}" | jq_pair_replicas -r --slurpfile database "${database_file}")
  if [[ -z "${pairs}" ]]; then return 0; fi
  while read -r primary replica primary_commits replica_commits; do
    probe_commits "${database}" "${replica}" "${primary_commits}" \
      | add_evidence "${database}" "${replica}" has_caught_up &
    probe_commits "${database}" "${primary}" "${replica_commits}" \
      | add_evidence "${database}" "${replica}" is_contained &
  done <<<"${pairs}"
  wait
)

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
  local sql segment
  sql=$(sql_close_wal_segment)
  # Change: psql SELECT pg_switch_wal() (even in a dry run)
  segment=$(ask_instance "${database}" "${instance}" postgres "${sql}")
  if [[ "${segment}" == 'null' ]]; then
    echo null
    return
  fi
  sql=$(sql_is_archived segment="${segment//\"/}")
  poll_until "${DEADLINE_ETCD}" "${instance} to archive its WAL" 'true' \
    ask_instance "${database}" "${instance}" postgres "${sql}" || true
  echo "${LAST_STATE}"
}
