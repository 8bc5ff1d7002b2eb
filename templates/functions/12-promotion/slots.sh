# Keeps a promotion from costing the other Spock nodes rows that are written after it.
#
# A subscriber may have received more of the old primary than the replica has. It would resume at that position, and skip
# what the new primary writes before it. So the replica's slots are parked under other names, which keeps their WAL and
# keeps subscribers out. Each gets its slot back once it has been checked, however much later its host returns.
#
# plan-recovery/promotions/NODE records what is left to do:
#   read_only     the instances that accept no writes until they have all their slots, and have skipped keys
#   may_lag       another instance, which is left out, may have had more commits
#   is_promoted   the promotion has been seen
#   peers         {PEER: {has_slot, position, last_commit, received_until}} as of the promotion: see sql_park_slots.
#                 When a peer gets its slot back, sent_until says up to when it has this node's commits

# Prepares an instance of a replicated database for its promotion. Fails if the instance does not answer.
park_slots() {
  local scope="$1" instance="$2" may_lag="$3"
  local database="${scope%%:*}" name sql is_synced peers progress record job status=0
  name=$(get_database "${database}" | jq -r '.spec | select(.nodes[1]).database_name') || return
  if [[ -z "${name}" ]]; then return 0; fi
  sql=$(sql_progress)
  ask_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/progress" &
  job="$!" # applications are waiting, so what does not depend on the other runs next to it
  sql=$(sql_has_synced_slots)
  is_synced=$(ask_instance "${database}" "${instance}" "${name}" "${sql}")
  wait "${job}" || return
  [[ "${is_synced}" != 'null' ]] || return
  if [[ "${is_synced}" == 'true' ]]; then
    warn "Postgres synchronizes the slots of ${instance}, as it does with Spock 6, and these scripts cannot check those"
    return 1
  fi
  sql=$(sql_park_slots)
  # When: the database has other nodes
  # Change: psql SELECT pg_terminate_backend(...) (the process that holds one of the replica's Spock slots)
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (copies each Spock slot to plan_recovery_<subscriber>)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (each original, even one that is invalid or too far ahead to be copied)
  peers=$(ask_instance "${database}" "${instance}" "${name}" "${sql}")
  progress=$(<"${SCRATCH}/progress")
  if [[ "${peers}" == '{}' ]]; then return 0; fi
  [[ "${peers}" != 'null' && "${progress}" != 'null' ]] || return
  record=$(get_promotion "${scope}") || return
  record=$(jq_record_promotion -nc --arg instance "${instance}" --argjson may_lag "${may_lag}" \
    <<<"${record} ${peers} ${progress}")
  save_promotion "${scope}" "${record}" || return
  # When: the database has other nodes
  advance_provider_slots "${database}" "${name}" "${progress}" &
  job="$!"
  # When: an instance is left out, or the replica has no copy of a slot yet
  if jq -e '.read_only[0]' <<<"${record}" >/dev/null; then set_read_only "${database}" "${instance}" on || status=$?; fi
  wait "${job}" || true
  return "${status}"
}

get_promotion() {
  local scope="$1"
  local record
  record=$(read_etcd get --print-value-only "plan-recovery/promotions/${scope}") || return
  echo "${record:-null}"
}

save_promotion() {
  local scope="$1" record="$2"
  if jq -e '.is_promoted and .peers == {} and .read_only == []' <<<"${record}" >/dev/null; then
    # Change: etcdctl del plan-recovery/promotions/<node>
    run etcdctl_timed del "plan-recovery/promotions/${scope}"
  else
    # Change: etcdctl put plan-recovery/promotions/<node>
    run etcdctl_timed put "plan-recovery/promotions/${scope}" <<<"${record}"
  fi
}

is_read_only_until_promoted() {
  local scope="$1"
  get_promotion "${scope}" | jq -e '.read_only[0]' >/dev/null
}

# ALTER SYSTEM has to be the only statement of its query.
set_read_only() {
  local database="$1" instance="$2" value="$3"
  local sql reload
  if [[ "${value}" == 'on' ]]; then sql=$(sql_refuse_writes); else sql=$(sql_accept_writes); fi
  reload=$(sql_reload_settings)
  # Change: psql ALTER SYSTEM ... default_transaction_read_only (on, until the new primary is prepared)
  # Change: psql SELECT pg_reload_conf()
  run query_instance "${database}" "${instance}" postgres '\set ON_ERROR_STOP on' "${sql}" "${reload}" </dev/null
}

# A slot can only be created on a primary, and misses whatever was written before. Leaves the node read-only if that fails.
open_promoted_node() {
  local scope="$1"
  local database="${scope%%:*}" record primary name missing sql instances instance
  record=$(get_promotion "${scope}")
  if jq -e '.is_promoted' <<<"${record}" >/dev/null; then return 0; fi
  name=$(get_database "${database}" | jq -r .spec.database_name) || die_unreadable "${database}"
  if ! poll_until "${DEADLINE_FRESH}" "the promotion of ${scope}" 'primary .*' probe_primary "${scope}"; then
    warn "${scope} has no primary yet. Check its Patroni log, then run bash recover.sh again"
    return 0
  fi
  primary="${LAST_STATE#primary }"
  missing=$(jq -c '.peers | map_values(select(.has_slot | not)) | keys' <<<"${record}")
  sql=$(sql_create_parked_slots peers="${missing}")
  # Rarely: the replica has no copy of a slot yet
  # Change: psql SELECT pg_create_logical_replication_slot(...)
  if [[ "${missing}" != '[]' ]]; then run query_instance "${database}" "${primary}" "${name}" "${sql}" </dev/null; fi
  if jq -e .may_lag <<<"${record}" >/dev/null; then
    sql=$(sql_skip_keys)
    # When: an instance is left out
    # Irreversible: psql SELECT setval(...) (skips up to 10,000 keys that the old primary may have used)
    run query_instance "${database}" "${primary}" "${name}" "${sql}" </dev/null
  fi
  instances=$(jq -r '.read_only[]' <<<"${record}")
  for instance in ${instances}; do
    # When: an instance is left out, or the replica has no copy of a slot yet
    set_read_only "${database}" "${instance}" off || die 75 "could not make ${instance} writable again" \
      'start it, then run this script again'
  done
  record=$(jq -c '.is_promoted = true | .read_only = []' <<<"${record}")
  save_promotion "${scope}" "${record}"
  info "${primary} is now the primary of ${scope}"
  report_awaited_standbys "${scope}" "${primary}"
}

report_awaited_standbys() {
  local scope="$1" primary="$2"
  local names
  names=$(get_instance_state "${scope%%:*}" "${primary}" postgres | jq -r '.awaited_standbys // empty')
  if [[ -n "${names}" ]]; then
    warn "commits on ${scope} wait for a synchronous standby (${names}). Bring one back, or see no-primary.md"
  fi
}

# Nodes are opened side by side, so that one that is slow or fails holds up no other.
start_opening() {
  local scope="$1"
  open_promoted_node "${scope}" &
  OPENINGS+=("$!")
}

# Returns the status of one that has failed, and has reported why.
wait_for_openings() {
  local pid status=0
  for pid in "${OPENINGS[@]}"; do wait "${pid}" || status=$?; done
  OPENINGS=()
  return "${status}"
}

# Prints `primary` and the instance that has the leader key, once Postgres confirms it.
probe_primary() {
  local scope="$1"
  local leader
  leader=$(etcdctl_timed get --print-value-only "/patroni/${scope}/leader") || leader=''
  get_instance_state "${scope%%:*}" "${leader:-none}" postgres \
    | jq -r --arg leader "${leader}" 'if .is_primary then "primary \($leader)" else "not promoted" end'
}
