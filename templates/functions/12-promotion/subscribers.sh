# Compares a promoted node with each of its peers, records the commits that either lacks, and gives the peer its slot back.

# Does what can be done now for every promotion. A peer that is away is left for the script that brings it back.
finish_promotions() {
  local scopes scope status=0
  scopes=$(list_promotions)
  for scope in ${scopes}; do start_opening "${scope}"; done
  wait_for_openings || status=$?
  resume_subscribers "${scopes}"
  if ((status != 0)); then exit "${status}"; fi
}

resume_subscribers() {
  local scopes="$1"
  local scope pairs peer own theirs name
  local -a RESUMED=()
  pairs=$(for scope in ${scopes}; do list_peers "${scope}"; done)
  for scope in ${scopes}; do advance_subscriptions "${scope}"; done
  if [[ -z "${pairs}" ]]; then return 0; fi
  # Rarely: a host has moved
  for scope in ${scopes}; do repoint_subscriptions "${scope%%:*}"; done
  while read -r scope peer own theirs name; do
    resume_subscriber "${scope}" "${peer}" "${name}" "${own}" "${theirs}" </dev/null
  done <<<"${pairs}"
  # Only now can a promoted node receive anything from a peer that was promoted too.
  while read -r scope peer own theirs name; do
    if ! is_one_of "${scope}:${peer}" "${RESUMED[@]}"; then continue; fi
    check_gaps "${scope}" "${peer}" "${name}" "${own}" "${theirs}" </dev/null
  done <<<"${pairs}"
}

# Prints the nodes that have been given a primary, and have peers left to check.
list_promotions() {
  local scopes holds etcd_records
  etcd_records=$(read_records)
  scopes=$(get_keys_below plan-recovery/promotions/ | jq -r 'keys[]')
  if [[ -z "${scopes}" ]]; then return 0; fi
  holds=$(list_recorded_holds)
  grep -vxF -f <(echo "${holds:-none}") <<<"${scopes}" || true
}

# Prints the promotions for which something can be done now.
list_due_promotions() {
  local records hold
  records=$(get_keys_below plan-recovery/promotions/)
  if [[ "${records}" == '{}' ]]; then return 0; fi
  hold=$(get_hold_name)
  { echo "${records}" && get_instances && get_keys_below /patroni/; } | jq_list_due_promotions -nr --arg hold "${hold}"
}

# Until these nodes (a JSON array) have been checked, a repair could take a row that one has missed for a deleted one.
require_checked_promotions() {
  local database="$1" nodes="$2"
  local unchecked
  unchecked=$(get_keys_below "plan-recovery/promotions/${database}:" | jq -r --argjson nodes "${nodes}" \
    '[to_entries[] | select(IN(.key; $nodes[]) and IN(.value.peers | keys[]; $nodes[])).key] | join(", ")')
  if [[ -n "${unchecked}" ]]; then
    die 75 "${unchecked} of database ${database} has been promoted, and not yet compared with the other surviving nodes" \
      'check that they are up and replicate, then run bash recover.sh'
  fi
}

# Prints a line for each peer of a promoted node that answers or has been removed: see jq_list_peers.
list_peers() {
  local scope="$1"
  local database="${scope%%:*}" database_file="${SCRATCH}/promoted.json" record
  record=$(get_promotion "${scope}")
  if ! jq -e '.is_promoted' <<<"${record}" >/dev/null; then return 0; fi
  if ! get_database "${database}" >"${database_file}"; then
    warn "could not read database ${database}, so the other nodes do not receive the changes of ${scope} yet"
    return 0
  fi
  info "Looking for the nodes that have to subscribe to ${scope} again"
  poll_until "${DEADLINE_FRESH}" "the nodes of ${database} on ${HOST}" ready probe_local_nodes "${scope}" || true
  jq_list_peers -nr --arg node "${scope#*:}" - "${database_file}" "${SCRATCH}/profiles-${scope}" <<<"${record}"
}

# Prints ready once the promoted node answers, and so does every node that has an instance here and is not held.
probe_local_nodes() {
  local scope="$1"
  local holds
  holds=$(list_recorded_holds)
  get_profiles "${scope%%:*}" "${SCRATCH}/promoted.json" >"${SCRATCH}/profiles-${scope}" || return
  jq_list_silent_nodes -nr --arg node "${scope#*:}" --arg host "${HOST}" --rawfile holds <(echo "${holds}") \
    "${SCRATCH}/promoted.json" "${SCRATCH}/profiles-${scope}"
}

resume_subscriber() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5"
  local database="${scope%%:*}" node="${scope#*:}" sql progress slot=''
  if [[ "${theirs}" != 'removed' ]]; then
    sql=$(sql_progress)
    progress=$(ask_instance "${database}" "${theirs}" "${name}" "${sql}")
    if [[ "${progress}" == 'null' ]]; then return 0; fi
    slot=$(jq -r --arg node "${node}" '.[$node].slot // empty' <<<"${progress}")
  fi
  # A peer that has its slot has been checked, or has been added again.
  if [[ -n "${slot}" ]] && ! jq -e --arg node "${node}" --arg slot "${slot}" \
    'any(.[$node].slots[]; . == $slot)' "${SCRATCH}/profiles-${scope}" >/dev/null; then
    info "Resuming replication from ${scope} to ${peer}"
    check_subscriber "$@" "${progress}"
  fi
  sql=$(sql_unpark_slot peer="${peer}" slot="${slot}")
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (gives a subscriber its slot back)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (the copy plan_recovery_<subscriber>, even if it is not given back)
  run query_instance "${database}" "${own}" "${name}" "${sql}"
  RESUMED+=("${scope}:${peer}")
}

check_subscriber() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5" progress="$6"
  local database="${scope%%:*}" node="${scope#*:}" record state losses loss
  record=$(get_promotion "${scope}")
  state=$(jq_compare_subscriber -nc --arg node "${node}" --arg peer "${peer}" <<<"${record} ${progress}")
  record=$(jq -c --arg peer "${peer}" --argjson state "${state}" \
    '.peers[$peer].sent_until //= $state.received_until' <<<"${record}")
  save_promotion "${scope}" "${record}"
  losses=$(jq -c '.losses[]' <<<"${state}")
  for loss in ${losses}; do record_loss "${database}" "${loss}"; done
  if jq -e .is_ahead <<<"${state}" >/dev/null; then
    info "${peer} has the last commits of the old primary of ${scope}. They will be copied back when all nodes are up"
  fi
  move_subscription "${database}" "${peer}" "${name}" "${own}" "${theirs}" "${state}"
}

move_subscription() {
  local database="$1" peer="$2" name="$3" own="$4" theirs="$5" state="$6"
  local fields slot position time sql exact='null'
  fields=$(jq -r '"\(.slot) \(.position) \(.time)"' <<<"${state}")
  read -r slot position time <<<"${fields}"
  if [[ "${time}" != 'null' ]]; then
    sql=$(sql_find_resume_position peer="${peer}" time="${time}")
    # Change: psql SELECT pg_current_xact_id() (an empty transaction)
    exact=$(ask_instance "${database}" "${own}" "${name}" "${sql}")
  fi
  if [[ "${exact}" != 'null' ]]; then position="${exact}"; fi
  sql=$(sql_move_subscription slot="${slot}" position="${position}")
  # Change: psql SELECT pg_terminate_backend(...) (a Spock worker that is still waiting for the old primary)
  # Irreversible: psql SELECT pg_replication_origin_advance(...) (to the last commit that the subscriber shares with the new primary)
  run query_instance "${database}" "${theirs}" "${name}" "${sql}"
}

# Replication can resume with a gap in either direction. A provider does not send again what the old primary has confirmed,
# even if the replica never got it. And a replica's slot skips every commit until it has built a consistent snapshot.
# If either node cannot tell yet, the promotion stays unfinished for a later script.
check_gaps() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5"
  local database="${scope%%:*}" node="${scope#*:}" record sent received job losses loss is_known='yes'
  record=$(get_promotion "${scope}")
  if [[ "${theirs}" != 'removed' ]]; then
    info "Checking the replication between ${scope} and ${peer} for gaps"
    sent=$(jq -r --arg peer "${peer}" '.peers[$peer].sent_until // empty' <<<"${record}")
    received=$(jq -r --arg peer "${peer}" '.peers[$peer].received_until' <<<"${record}")
    find_loss "${database}" "${name}" "${node}" "${own}" "${peer}" "${theirs}" "${sent}" >"${SCRATCH}/loss" &
    job="$!"
    losses=$(find_loss "${database}" "${name}" "${peer}" "${theirs}" "${node}" "${own}" "${received}")
    wait "${job}"
    for loss in $(<"${SCRATCH}/loss") ${losses}; do
      if [[ "${loss}" == 'unknown' ]]; then is_known='no'; else record_loss "${database}" "${loss}"; fi
    done
  fi
  if [[ "${is_known}" == 'no' ]]; then return 0; fi
  record=$(jq -c --arg peer "${peer}" 'del(.peers[$peer])' <<<"${record}")
  save_promotion "${scope}" "${record}"
}

# Prints when an instance has next received a commit of a provider after a time. Fails if it does not catch up or answer.
find_end_of_gap() {
  local database="$1" name="$2" provider="$3" from="$4" to="$5" after="$6"
  local sql caught_up
  sql=$(sql_commit_clock)
  caught_up=$(ask_instance "${database}" "${from}" "${name}" "${sql}" | jq -er .) || return
  catch_up "${database}" "${name}" "${provider}" "${from}" "${to}" || return
  sql=$(sql_first_applied provider="${provider}" after="${after}" caught_up="${caught_up}")
  ask_instance "${database}" "${to}" "${name}" "${sql}" | jq -er .
}

# Prints a loss or `unknown`, unless the provider has committed nothing while a subscriber has received nothing.
find_loss() {
  local database="$1" name="$2" provider="$3" from="$4" subscriber="$5" to="$6" after="$7"
  local before sql answer
  if [[ -z "${after}" ]]; then return 0; fi
  if ! before=$(find_end_of_gap "${database}" "${name}" "${provider}" "${from}" "${to}" "${after}"); then
    echo unknown
    return
  fi
  sql=$(sql_has_own_commits after="${after}" before="${before}")
  answer=$(ask_instance "${database}" "${from}" "${name}" "${sql}")
  if [[ "${answer}" == 'false' ]]; then return 0; fi
  jq -nc --arg node "${subscriber}" --arg origin "${provider}" --argjson after "${after}" \
    --argjson before "${before}" '{$node, $origin, $after, $before}'
}
