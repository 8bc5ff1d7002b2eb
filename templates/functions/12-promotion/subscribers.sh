# Resumes replication between a promoted node and the other Spock nodes, its peers.
#
# Problem: a peer may have commits of the old primary that the promoted replica lacks, or may lack some that the replica
# has. Spock notices neither case.
# Rule: before a peer may use its slot again, it is compared with the promoted node, and any missing commits are
# recorded for a repair. The peer's subscription is then moved to the last commit that both nodes have.
# Reason: from any other position, the peer would skip new commits or apply old ones twice.

# Continues every unfinished promotion: prepares the new primary for writes, and lets the other Spock nodes replicate
# from it again. A node that is down is handled later, when its host rejoins.
finish_promotions() {
  local records="$1"
  local scopes scope databases database
  scopes=$(jq -r '[.promotions | to_entries[] | select(.value.is_promoted | not).key] - (.holds | keys) | .[]' \
    <<<"${records}")
  for scope in ${scopes}; do start_job make_promoted_node_writable "${scope}"; done
  wait
  if [[ -n "${scopes}" ]]; then records=$(read_etcd_database_state); fi
  databases=$(jq -r '[.promotions | to_entries[] | select(.value.is_promoted).key / ":" | .[0]] | unique[]' <<<"${records}")
  for database in ${databases}; do resume_subscribers "${database}" "${records}"; done
  wait_for_jobs # reports failed jobs last, so that one failed node does not block the others
}

# Lets the other nodes of a database replicate from its promoted nodes again, and records any commits they have missed.
resume_subscribers() {
  local database="$1" records="$2"
  local plan name primaries unanswered pair scope peer own theirs slots progress rejections
  local -a pairs resumed=()
  narrate "Looking for the nodes of ${database} that must resume replication from a new primary"
  if ! plan=$(list_resumable_subscribers "${database}" "${records}"); then
    warn "could not read database ${database}, so its nodes do not receive the changes of a new primary yet. A later step tries again"
    return 0
  fi
  { read -r name && read -r _ && read -r primaries && read -r unanswered && mapfile -t pairs; } <<<"${plan}"
  if [[ "${unanswered}" != '-' ]]; then
    rejections=$(list_rejections "${database}")
    if [[ -n "${rejections}" ]]; then warn "${rejections//$'\n'/; }"; fi
    narrate "Not answering yet: ${unanswered} of database ${database}. A later step resumes their replication with the new primary"
  fi
  if [[ -z "${primaries}" ]]; then return 0; fi
  advance_subscription_origins "${database}" "${name}" "${primaries}"
  # Rarely: a host has moved
  if ((${#pairs[@]} > 0)); then update_subscription_addresses "${database}"; fi
  for pair in "${pairs[@]}"; do
    read -r scope peer own theirs slots <<<"${pair}"
    if [[ "${theirs}" == 'removed' ]]; then
      forget_subscriber "${scope}" "${peer}" "${name}" "${own}"
      continue
    elif ! progress=$(ask_instance "${database}" "${theirs}" "${name}" "${SQL_PROGRESS}"); then
      rejections=$(explain_failed_query "${database}" "could not query ${theirs}")
      warn "${rejections}, so ${peer} does not receive the changes of ${scope} yet. A later step tries again"
      continue
    fi
    resume_subscriber "${scope}" "${peer}" "${name}" "${own}" "${theirs}" "${progress}" "${slots}"
    resumed+=("${pair}")
  done </dev/null
  # Check for skipped commits only after the loop above has restored every slot's name. The check needs replication in
  # both directions. If two nodes were promoted, both directions are blocked by a renamed slot until then.
  for pair in "${resumed[@]}"; do
    read -r scope peer own theirs _ <<<"${pair}"
    record_skipped_commits "${scope}" "${peer}" "${name}" "${own}" "${theirs}"
  done </dev/null
}

# Finds the subscribers that can now resume replication from a promoted node. Prints the database's name in Postgres,
# and then the result of jq_plan_subscriptions. First waits, up to a deadline, until these nodes have a primary: each
# promoted node, and each node with an instance on this host.
list_resumable_subscribers() {
  local database="$1" records="$2"
  local description fields name instances deadline metadata plan
  description=$(get_database "${database}") || return
  fields=$(jq -r '"\([.instances[]?.id] | join(" "));\(.spec.database_name)"' <<<"${description}") || return
  IFS=';' read -r instances name <<<"${fields}"
  deadline=$(get_deadline "${DEADLINE_FRESH}") || return
  while true; do
    metadata=$(ask_instances 30 "${database}" "${name}" "${instances}" node_metadata "${SQL_REPLICATION_METADATA}") \
      || return
    plan=$(jq_plan_subscriptions -nr --arg host "${HOST}" <<<"${records} ${description} ${metadata}") || return
    if [[ -z "${plan%%$'\n'*}" ]] || ! is_before_deadline "${deadline}"; then break; fi
    info "Waiting for the primary of ${plan%%$'\n'*} in database ${database}"
    sleep 2
  done
  printf '%s\n' "${name}" "${plan}"
}

# Lets the unfinished promotions of a database forget the nodes that have just been dropped. That must happen before such
# a node is copied again, because the copy would be compared from the position of the old node.
forget_dropped_subscribers() {
  local database="$1"
  local promotions records plan pairs scope peer own theirs
  promotions=$(read_etcd get --prefix --keys-only "plan-recovery/promotions/${database}:")
  if [[ -z "${promotions}" ]]; then return 0; fi
  records=$(read_etcd_database_state)
  plan=$(list_resumable_subscribers "${database}" "${records}") || die_database_unreadable "${database}"
  pairs=$(tail -n +5 <<<"${plan}")
  while read -r scope peer own theirs _; do
    if [[ "${theirs}" == 'removed' ]]; then forget_subscriber "${scope}" "${peer}" "${plan%%$'\n'*}" "${own}" </dev/null; fi
  done <<<"${pairs}"
}

# Ends a promoted node's wait for the subscriber `peer`, which has left the database. `own` is the node's primary.
forget_subscriber() {
  local scope="$1" peer="$2" name="$3" own="$4"
  local sql record
  sql=$(sql_drop_renamed_slot peer="${peer}")
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (the copy plan_recovery_<subscriber>, of a node that is dropped)
  run query_instance "${scope%%:*}" "${own}" "${name}" "${sql}"
  record=$(get_promotion_progress "${scope}" | jq -c --arg peer "${peer}" 'del(.peers[$peer])')
  save_promotion_progress "${scope}" "${record}"
}

# Exits if any of the given nodes (a JSON array) was promoted and has not been compared with the others yet. Until that
# comparison, its missed commits are unknown. A repair could then mistake a row that never arrived for a deleted row.
require_promotions_finished() {
  local database="$1" nodes="$2"
  local unchecked
  unchecked=$(get_keys_below "plan-recovery/promotions/${database}:" | jq -r --argjson nodes "${nodes}" \
    '[to_entries[] | select(IN(.key; $nodes[]) and IN(.value.peers | keys[]; $nodes[])).key] | join(", ")')
  if [[ -n "${unchecked}" ]]; then
    die 75 "${unchecked} of database ${database} has been promoted, and not yet compared with the other surviving nodes" \
      'check that those nodes are up and replicating, then run bash recover.sh'
  fi
}

# Lets the subscriber `peer` replicate from a promoted node again, by restoring the name of its slot. The argument `own`
# is the promoted node's primary. The argument `theirs` is the subscriber's primary.
resume_subscriber() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5" progress="$6" slots="$7"
  local database="${scope%%:*}" sql slot
  slot=$(jq -r --arg node "${scope#*:}" '.[$node].slot // empty' <<<"${progress}")
  # Correct the subscriber's position only while its slot is still renamed. A slot with its normal name needs no
  # correction: an earlier run has already made it, or the subscriber has been added again as a new copy.
  if [[ -n "${slot}" ]] && ! is_listed "${slot}" "${slots}"; then
    narrate "Resuming replication from ${scope} to ${peer}"
    correct_subscriber_position "$@"
  fi
  sql=$(sql_restore_slot_name peer="${peer}" slot="${slot}")
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (gives a subscriber its slot back)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (the copy plan_recovery_<subscriber>, even if it is not given back)
  run query_instance "${database}" "${own}" "${name}" "${sql}"
}

# Records the commits that either the subscriber or the promoted node lacks, and makes the subscription resume after the
# last commit that both have. The arguments are those of resume_subscriber.
correct_subscriber_position() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5" progress="$6"
  local database="${scope%%:*}" node="${scope#*:}" record state losses loss
  record=$(get_promotion_progress "${scope}")
  state=$(jq_compare_subscriber -nc --arg node "${node}" --arg peer "${peer}" <<<"${record} ${progress}")
  record=$(jq -c --arg peer "${peer}" --argjson state "${state}" \
    '.peers[$peer].sent_until //= $state.received_until' <<<"${record}")
  save_promotion_progress "${scope}" "${record}"
  losses=$(jq -c '.losses[]' <<<"${state}")
  for loss in ${losses}; do record_missed_commits "${database}" "${loss}"; done
  if is_true .is_ahead <<<"${state}"; then
    info "${peer} has the last commits of the old primary of ${scope}. They will be copied to the new primary when all nodes are up"
  fi
  set_subscription_resume_lsn "${database}" "${peer}" "${name}" "${own}" "${theirs}" "${state}"
}

# Makes a subscriber resume just after the last commit that it shares with the promoted primary.
set_subscription_resume_lsn() {
  local database="$1" peer="$2" name="$3" own="$4" theirs="$5" state="$6"
  local fields slot position time sql exact='null'
  fields=$(jq -r '"\(.slot) \(.position) \(.time)"' <<<"${state}")
  read -r slot position time <<<"${fields}"
  if [[ "${time}" != 'null' ]]; then
    sql=$(sql_find_resume_position peer="${peer}" time="${time}")
    # Change: psql SELECT pg_current_xact_id() (an empty transaction)
    exact=$(retry_once ask_instance "${database}" "${own}" "${name}" "${sql}") \
      || die_instance_query_failed "${own}" "the subscription of ${peer} has not been repositioned, and is not replicating yet"
  fi
  if [[ "${exact}" != 'null' ]]; then position="${exact}"; fi
  sql=$(sql_move_subscription slot="${slot}" position="${position}")
  # Change: psql SELECT pg_terminate_backend(...) (a Spock worker that is still waiting for the old primary)
  # Irreversible: psql SELECT pg_replication_origin_advance(...) (to the last commit that the subscriber shares with the new primary)
  run query_instance "${database}" "${theirs}" "${name}" "${sql}"
}

# Records the commits that were skipped when replication resumed between a promoted node and another node (the peer).
#   - The promoted node can miss commits that its old primary had confirmed, because the peer does not resend them.
#   - The peer can miss commits, because its slot was copied to the promoted replica. A copied slot skips commits until
#     it has built a consistent snapshot.
# If a node does not answer, the promotion stays marked as unfinished in etcd, so that a later script checks again.
record_skipped_commits() {
  local scope="$1" peer="$2" name="$3" own="$4" theirs="$5"
  local database="${scope%%:*}" node="${scope#*:}" record directions losses loss status=0
  record=$(get_promotion_progress "${scope}")
  narrate "Checking the replication between ${scope} and ${peer} for skipped commits"
  directions=$(jq -r --arg peer "${peer}" --arg here "${node},${own}" --arg there "${peer},${theirs}" '.peers[$peer]
    | "\($here),\($there),\(.sent_until | values)", "\($there),\($here),\(.received_until)"' <<<"${record}")
  losses=$(query_each_in_parallel "${directions}" find_skipped_commits "${database}" "${name}") || status=$?
  for loss in ${losses}; do record_missed_commits "${database}" "${loss}"; done
  if ((status != 0)); then
    warn "could not tell whether ${scope} or ${peer} has missed commits. A later step checks that again"
    return 0
  fi
  record=$(jq -c --arg peer "${peer}" 'del(.peers[$peer])' <<<"${record}")
  save_promotion_progress "${scope}" "${record}"
}

# Prints the time up to which a subscriber may have skipped a provider's commits. That time is just before the first
# commit from the provider that the subscriber has applied since the time `after`. `from` is the provider's primary, and
# `to` is the subscriber's. Fails if either does not answer, or if the subscriber does not catch up.
find_end_of_skipped_commits() {
  local database="$1" name="$2" provider="$3" from="$4" to="$5" after="$6"
  local sql caught_up
  sql="${SQL_COMMIT_CLOCK}"
  caught_up=$(ask_instance "${database}" "${from}" "${name}" "${sql}" | jq -er .) || return
  catch_up "${database}" "${name}" "${provider}" "${from}" "${to}" || return
  sql=$(sql_first_applied provider="${provider}" after="${after}" caught_up="${caught_up}") || return
  ask_instance "${database}" "${to}" "${name}" "${sql}" | jq -er .
}

# Checks whether a subscriber has skipped commits of a provider after a promotion. First finds the period in which the
# subscriber applied no commit of that provider. If the provider did commit in that period, prints {node, origin, after,
# before}: the subscriber, the provider, and the start and end of the period. Otherwise prints nothing.
find_skipped_commits() {
  local database="$1" name="$2" direction="$3"
  local provider from subscriber to after before sql answer
  IFS=, read -r provider from subscriber to after <<<"${direction}"
  before=$(find_end_of_skipped_commits "${database}" "${name}" "${provider}" "${from}" "${to}" "${after}") || return
  sql=$(sql_has_own_commits after="${after}" before="${before}") || return
  answer=$(ask_instance "${database}" "${from}" "${name}" "${sql}") || return
  if [[ "${answer}" == 'false' ]]; then return 0; fi
  jq -nc --arg node "${subscriber}" --arg origin "${provider}" --argjson after "${after}" \
    --argjson before "${before}" '{$node, $origin, $after, $before}'
}
