# Asks the instances of a database for proof that it is whole. An answer is null if the instance gave none.

# Prints the evidence about a database, given the API's description of it, as {ID: {SUBJECT: ANSWER}}:
#   state          see sql_instance_state
#   spock          of a primary: see sql_node_profile
#   progress       of a primary: see sql_progress
#   sync_event     of a primary: the WAL position of a message that it has just sent to its subscribers
#   received       of a primary: how far it has got in the WAL of each other node since
#   segment        of a primary with backups: the WAL segment that it has just closed
#   archived       whether that is in the repository
#   has_caught_up  of a replica: whether it has the primary's commits
#   is_contained   of a replica: whether the primary has its latest commits
# The function `add_more` may add questions to the last round.
collect_evidence() {
  local database="$1" database_file="$2" add_more="$3"
  local name evidence
  name=$(jq -r .spec.database_name "${database_file}")
  mkdir -p -- "${SCRATCH}/evidence-${database}"
  add_state_questions "${database}" "${database_file}"
  evidence=$(ask_questions "${database}" "${name}") || return
  add_primary_questions "${database}" "${evidence}"
  add_replica_questions "${database}" "${database_file}" "${evidence}"
  evidence=$(ask_questions "${database}" "${name}") || return
  add_arrival_questions "${database}" "${evidence}"
  "${add_more}" "${database}" "${evidence}" || return
  evidence=$(ask_questions "${database}" "${name}") || return
  wait_for_archivers "${database}" "${name}" "${evidence}"
}

# The positions are read before any sync event is sent, because a node that is ahead of its provider would get past the
# event without receiving anything.
add_state_questions() {
  local database="$1" database_file="$2"
  local state profile progress instance nodes
  state=$(sql_instance_state) profile=$(sql_node_profile) progress=$(sql_progress)
  jq -r '"\(.instances[]?.id) \(.spec.nodes | length)"' "${database_file}" | while read -r instance nodes; do
    add_question "${database}" "${instance}" state "${state}"
    if ((nodes == 1)); then continue; fi
    add_question "${database}" "${instance}" spock "${profile}"
    add_question "${database}" "${instance}" progress "${progress}"
  done
}

# Each node sends a sync event, which writes no user data, and every other node must get past it. The archiver's counters
# say nothing on an idle database, so each primary also closes a WAL segment.
add_primary_questions() {
  local database="$1" evidence="$2"
  local sync_event segment instance has_peers is_archiving
  sync_event=$(sql_sync_event) segment=$(sql_close_wal_segment)
  list_primaries <<<"${evidence}" | while read -r instance has_peers is_archiving _; do
    # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
    if [[ "${has_peers}" == 'true' ]]; then add_question "${database}" "${instance}" sync_event "${sync_event}"; fi
    # Change: psql SELECT pg_switch_wal() (even in a dry run)
    if [[ "${is_archiving}" == 'true' ]]; then add_question "${database}" "${instance}" segment "${segment}"; fi
  done
}

# A replica can stream from a primary whose history is not its own, so their commits are compared both ways.
add_replica_questions() {
  local database="$1" database_file="$2" evidence="$3"
  local primary replica primary_commits replica_commits
  jq_pair_replicas -r --slurpfile database "${database_file}" <<<"${evidence}" \
    | while read -r primary replica primary_commits replica_commits; do
      add_commit_question "${database}" "${replica}" has_caught_up "${primary_commits}" "${replica}"
      add_commit_question "${database}" "${primary}" is_contained "${replica_commits}" "${replica}"
    done
}

add_commit_question() {
  local database="$1" instance="$2" subject="$3" commits="$4" replica="$5"
  local sql=''
  if [[ "${commits}" != 'null' ]]; then sql=$(sql_has_commits commits="${commits}"); fi
  add_question "${database}" "${instance}" "${subject}" "${sql}" "${replica}"
}

add_arrival_questions() {
  local database="$1" evidence="$2"
  local progress instance has_peers is_archiving segment
  progress=$(sql_progress)
  list_primaries <<<"${evidence}" | while read -r instance has_peers is_archiving segment; do
    if [[ "${has_peers}" == 'true' ]]; then add_question "${database}" "${instance}" received "${progress}"; fi
    if [[ "${is_archiving}" == 'true' ]]; then add_archive_question "${database}" "${instance}" "${segment}"; fi
  done
}

add_archive_question() {
  local database="$1" instance="$2" segment="$3"
  local sql=''
  if [[ "${segment}" != 'null' ]]; then sql=$(sql_is_archived segment="${segment}"); fi
  add_question "${database}" "${instance}" archived "${sql}"
}

list_primaries() {
  jq -r 'to_entries[] | select(.value.state.is_primary)
    | "\(.key) " + (.value | "\(has("spock")) \(.state.is_archiving) \(.segment)")'
}

# Prints the evidence once every segment has been archived, or the time is up.
wait_for_archivers() {
  local database="$1" database_name="$2" evidence="$3"
  local deadline waiting instance segment
  deadline=$(($(get_uptime) + DEADLINE_ETCD))
  while is_before "${deadline}"; do
    waiting=$(jq -r 'to_entries[] | select(.value | .state.is_primary and .archived == false)
      | "\(.key) \(.value.segment)"' <<<"${evidence}")
    if [[ -z "${waiting}" ]]; then break; fi
    sleep 0.5
    while read -r instance segment; do
      add_archive_question "${database}" "${instance}" "${segment}"
    done <<<"${waiting}"
    evidence=$(ask_questions "${database}" "${database_name}") || return
  done
  echo "${evidence}"
}
