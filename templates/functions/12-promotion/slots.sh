# Keeps the other Spock nodes from skipping rows that are written after a promotion.
#
# Problem: a subscriber may have received more WAL from the old primary than the promoted replica has. The subscriber
# would resume at that higher LSN, and skip everything that the new primary writes below it.
# Rule: the replica's Spock slots are renamed before the promotion. A slot gets its name back only after its
# subscriber's position has been checked and corrected.
# Reason: a subscriber cannot connect to a renamed slot, but the slot still retains WAL. So the check can wait until the
# subscriber's host returns.
#
# The etcd key plan-recovery/promotions/NODE records the remaining work, so that a later run can finish it:
#   read_only     the instances that stay read-only until their missing slots exist and their sequences are advanced
#   may_lag       whether an instance that was left out of the promotion may have had more commits
#   is_promoted   whether the new primary is running and has been prepared for writes
#   peers         for each subscriber, {has_slot, position, last_commit, received_until} at the time of the promotion
#                 (see SQL_LIST_PEERS). Once checked, it also has sent_until: the time up to which it has received
#                 this node's commits

# Terminates any process that is using one of a replica's Spock slots, and then prints {blocker, progress, peers}.
# `blocker` says why the slots cannot be renamed, or is empty. `progress` and `peers` describe the replication with each
# other node. Fails if a query gets no answer, unless a blocker has been found.
free_and_inspect_spock_slots() {
  local database="$1" name="$2" instance="$3"
  # When: the database has other nodes
  # Change: psql SELECT pg_terminate_backend(...) (the process that holds one of the replica's Spock slots)
  ask_instances 30 "${database}" "${name}" "${instance}" blocker "${SQL_RELEASE_SLOTS};${SQL_FIND_SLOT_BLOCKER}" \
    "${instance}" progress "${SQL_PROGRESS}" "${instance}" peers "${SQL_LIST_PEERS}" \
    | jq -nce 'input[] | select(.blocker > "" or (.blocker and has("progress") and .peers))'
}

# Renames an instance's Spock slots before its promotion, so that each subscriber has to wait until its position has
# been checked. Does nothing in a database with one node. If the slots cannot be inspected or renamed, fails without
# changing them. Once the renaming has begun, any error exits the script.
rename_slots_before_promotion() {
  local scope="$1" instance="$2" may_lag="$3" is_replaying="${4:-false}"
  local database="${scope%%:*}" name facts fields blocker progress peers earlier record sql
  name=$(retry_once get_database "${database}" | jq -r '.spec | select(.nodes[1]).database_name') || abort
  if [[ -z "${name}" ]]; then return 0; fi
  facts=$(retry_once free_and_inspect_spock_slots "${database}" "${name}" "${instance}") || return
  fields=$(jq -r '"\(.blocker);\(.peers);\(.progress)"' <<<"${facts}") || abort
  IFS=';' read -r blocker peers progress <<<"${fields}"
  if [[ -n "${blocker}" ]]; then
    warn "these scripts cannot check the replication slots of ${instance}, because ${blocker}"
    return 1
  fi
  if [[ "${peers}" == '{}' ]]; then return 0; fi

  # Record the promotion in etcd first, so that a run after an interruption knows to rename the slots back. The record
  # is saved again after the renaming, because only then is it known which slots could be kept.
  earlier=$(get_promotion_progress "${scope}") || abort
  record=$(jq_record_promotion -nc --arg instance '' --argjson may_lag "${may_lag}" \
    <<<"${earlier} ${peers} ${progress}") || abort
  save_promotion_progress "${scope}" "${record}" || abort
  sql=$(sql_rename_slots is_replaying="${is_replaying}") || abort
  sql+=$'\n'";${SQL_LIST_PEERS}"
  # When: the database has other nodes
  # Change: psql SELECT pg_terminate_backend(...) (the process that holds one of the replica's Spock slots)
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (copies each Spock slot to plan_recovery_<subscriber>)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (each original, even one that is invalid or too far ahead to be copied)
  peers=$(retry_once ask_instance "${database}" "${instance}" "${name}" "${sql}") \
    || die_instance_query_failed "${instance}" "its replication slots may have been left renamed, and ${scope} has no primary yet"
  record=$(jq_record_promotion -nc --arg instance "${instance}" --argjson may_lag "${may_lag}" \
    <<<"${earlier} ${peers} ${progress}") || abort
  save_promotion_progress "${scope}" "${record}" || abort
  # When: the database has other nodes
  advance_provider_slots "${database}" "${name}" "${progress}" || abort
  # When: an instance is left out, or the replica has no copy of a slot yet
  if is_true '.read_only[0]' <<<"${record}"; then set_read_only "${database}" "${instance}" on || abort; fi
}

# Prints etcd's record of the work that is left after a node's promotion, or null.
get_promotion_progress() {
  local scope="$1"
  local record
  record=$(read_etcd get --print-value-only "plan-recovery/promotions/${scope}") || return
  echo "${record:-null}"
}

# Saves in etcd what work is left after a node's promotion. Deletes the key if nothing is left.
save_promotion_progress() {
  local scope="$1" record="$2"
  if is_true '.is_promoted and .peers == {} and .read_only == []' <<<"${record}"; then
    # Change: etcdctl del plan-recovery/promotions/<node>
    run etcdctl_timed del "plan-recovery/promotions/${scope}"
  else
    # Change: etcdctl put plan-recovery/promotions/<node>
    run etcdctl_timed put "plan-recovery/promotions/${scope}" <<<"${record}"
  fi
}

# Makes an instance refuse writes (`on`), or accept them again (`off`). Spock is paused first and resumed last, so that it
# never applies a commit in a read-only transaction. Each statement is a separate query, as ALTER SYSTEM requires.
set_read_only() {
  local database="$1" instance="$2" value="$3"
  local -a statements=("${SQL_ACCEPT_WRITES}" "${SQL_RESUME_SPOCK}")
  if [[ "${value}" == 'on' ]]; then statements=("${SQL_PAUSE_SPOCK}" "${SQL_REFUSE_WRITES}"); fi
  # Change: psql ALTER SYSTEM ... {default_transaction_read_only,spock.readonly} (set, until the new primary is prepared)
  # Change: psql SELECT pg_reload_conf()
  run query_instance "${database}" "${instance}" postgres '\set ON_ERROR_STOP on' "${statements[@]}" "${SQL_RELOAD_SETTINGS}" </dev/null
}

# Waits for a promotion, and then prepares the new primary for writes. Creates any missing Spock slots. If the new
# primary may lack commits, also advances the sequences. The node stays read-only until both steps have succeeded,
# because a slot never sends rows that were written before the slot existed.
make_promoted_node_writable() {
  local scope="$1"
  local database="${scope%%:*}" record fields missing may_lag instances name primary history standbys sql instance
  record=$(get_promotion_progress "${scope}")
  fields=$(jq -r 'values | select(.is_promoted | not)
    | "\([.peers | to_entries[] | select(.value.has_slot | not).key]) \(.may_lag) \(.read_only | join(" "))"' <<<"${record}")
  if [[ -z "${fields}" ]]; then return 0; fi
  read -r missing may_lag instances <<<"${fields}"
  name=$(retry_once get_database "${database}" | jq -r .spec.database_name) || die_database_unreadable "${database}"
  if ! poll_until "${DEADLINE_FRESH}" "the promotion of ${scope}" 'primary .*' probe_promoted_primary "${scope}"; then
    warn "${scope} has no primary yet. Check its Patroni log, then run bash recover.sh again"
    return 0
  fi
  read -r _ primary history standbys <<<"${LAST_STATE}"
  record_event promoted node="${scope}" instance="${primary}"
  # shellcheck disable=SC2034  # read by query_with_reconnect
  local RECONNECT_TO="${primary}" RECONNECT_UNTIL
  RECONNECT_UNTIL=$(get_deadline "${DEADLINE_FRESH}")
  sql=$(sql_create_renamed_slots peers="${missing}")
  # Rarely: the replica has no copy of a slot yet
  # Change: psql SELECT pg_create_logical_replication_slot(...)
  if [[ "${missing}" != '[]' ]]; then run query_instance "${database}" "${primary}" "${name}" "${sql}" </dev/null; fi
  if [[ "${may_lag}" == 'true' ]]; then
    sql="${SQL_SKIP_KEYS}"
    # When: an instance is left out
    # Irreversible: psql SELECT setval(...) (skips up to 10,000 keys that the old primary may have used)
    run query_instance "${database}" "${primary}" "${name}" "${sql}" </dev/null
  fi
  for instance in ${instances}; do
    # When: an instance is left out, or the replica has no copy of a slot yet
    set_read_only "${database}" "${instance}" off || die 75 "could not make ${instance} writable again" \
      'start it, then run this script again'
  done
  record_event node node="${scope}" state=writable
  record_checked_timeline "${scope}/${history}" # checked by resume_subscribers, which looks for skipped commits
  record=$(jq -c '.is_promoted = true | .read_only = []' <<<"${record}")
  save_promotion_progress "${scope}" "${record}"
  info "${primary} is now the primary of ${scope}"
  if [[ -n "${standbys}" ]]; then
    warn "commits on ${scope} wait for a synchronous standby (${standbys}). Start a standby, or see no-primary.md"
  fi
}

# Prints `primary INSTANCE HISTORY STANDBYS` once Postgres has promoted the node's Patroni leader. HISTORY is a checksum
# of the timeline history file. STANDBYS names the synchronous standbys that commits are waiting for, if there are any.
probe_promoted_primary() {
  local scope="$1"
  local leader
  leader=$(get_etcd_value "/patroni/${scope}/leader") || return
  ask_instances 30 "${scope%%:*}" postgres "${leader:-none}" state "${SQL_INSTANCE_STATE}" \
    | jq -r 'keys[0] as $leader | .[].state
      | if .is_primary then "primary \($leader) \(.history) \(.awaited_standbys // "")" else "not promoted" end'
}
