# Ends a promotion hold by making the most advanced instance the primary.
#
# Problem: the restored etcd cannot tell which instance of a held node has the newest commits.
# Rule: the scripts query the instances, and promote one that has every other instance's latest commits. If an instance
# cannot be compared, the node stays held. The operator can choose to go on without that instance. The scripts also go on
# if its host is fenced and a surviving instance had caught up.
# Reason: Patroni rewinds every other instance to follow the new primary, which discards any commits that only those
# instances have. So an instance that is left out is quarantined before the promotion.

# Lets this host's quarantined instances rejoin, and promotes an instance of every held node where that is safe now.
# Sets HELD_NODES to the nodes that stay held.
lift_promotion_holds() {
  local records scopes
  HELD_NODES=()
  # Rarely: a rollback has stopped instances
  resume_stopped_instances
  records=$(read_etcd_database_state)
  release_quarantined_instances "${records}"
  scopes=$(list_recorded_promotion_holds "${records}")
  if [[ -n "${scopes}" ]]; then
    promote_held_nodes_when_ready "${scopes}"
    wait
    records=$(read_etcd_database_state)
    # End the quarantines only once every new primary has default_transaction_read_only off again. Otherwise a replica
    # that Patroni copies from such a primary would inherit the read-only setting.
    if is_true 'all(.promotions[]; .read_only == [])' <<<"${records}"; then release_quarantined_instances "${records}"; fi
  fi
  finish_promotions "${records}"
}

# Promotes an instance of each held node as soon as that is safe, or decides that the node stays held. The nodes are
# polled in turn, so that a slow node does not delay the others. Each decision uses fresh answers from the instances.
promote_held_nodes_when_ready() {
  local scopes="$1"
  local scope decision fields outcome may_settle old_cluster waiting deadline next_report
  deadline=$(get_deadline "${DEADLINE_FRESH}")
  next_report=$(($(get_uptime) + 5))
  while true; do
    waiting=''
    for scope in ${scopes}; do
      decision=$(decide_held_node_promotion "${scope}")
      fields=$(jq -r '"\(.outcome) \(.may_settle)"' <<<"${decision}")
      read -r outcome may_settle <<<"${fields}"
      if [[ "${may_settle}" == 'true' ]] && is_before_deadline "${deadline}"; then
        waiting+="${waiting:+ }${scope}"
        continue
      fi
      report_promotion_decision "${decision}"
      case "${outcome}" in
        lifted) remove_stale_promotion_hold "${scope}" ;;
        promote) promote_chosen_instance "${scope}" "${decision}" ;;
        lost) ;;
        two-clusters)
          old_cluster=$(jq -r .old_cluster.serving <<<"${decision}")
          if [[ -n "${old_cluster}" ]]; then record_event split-brain hosts="${old_cluster}"; fi
          # Rarely: the old cluster is running
          make_holds_wait_for_fenced_hosts
          HELD_NODES+=("${scope}")
          ;;
        *) HELD_NODES+=("${scope}") ;;
      esac
    done
    scopes="${waiting}"
    if [[ -z "${scopes}" ]]; then return 0; fi
    if ! is_before_deadline "${next_report}"; then
      info "Waiting for the instances of ${scopes// /, } to start and to apply their WAL"
      next_report=$(($(get_uptime) + 12))
    fi
    sleep 0.3
  done
}

# Prints the work that is left for the promote script: held nodes, unfinished promotions, and this host's quarantined
# instances.
list_pending_promotions() {
  local records="$1"
  { list_promotion_hold_files && jq_list_promotion_work -r --arg host "${HOST}" <<<"${records}"; } | sort -u | sort -V
}

# Queries a held node's instances, and decides whether one of them can be promoted. Prints the decision as JSON: see
# jq_decide_hold. The outcome is `lifted` if the node is no longer held, or no longer exists.
decide_held_node_promotion() {
  local scope="$1"
  local node answers
  node=$(get_held_node "${scope}")
  if [[ -z "${node}" ]]; then
    echo '{"outcome":"lifted"}'
    return
  fi
  if [[ "${IS_IN_DOUBT:-}" == 'yes' ]]; then node=$(jq -c '.fenced = []' <<<"${node}"); fi
  # The two stages of this pipeline run at the same time, so looking for the old cluster does not delay a promotion.
  answers=$(describe_old_cluster | {
    query_held_node_instances "${scope%%:*}" "${node}" </dev/null
    cat
  })
  jq_decide_hold -nc --arg destroyed "${DESTROYED_HOSTS},${OPTIONS[--also]:-}" --arg named "${OPTIONS[--promote]:-}" \
    <<<"${node} ${answers}"
}

# Prints, as JSON, the servers that are or may be running the old etcd cluster. A database node may have a primary in
# that cluster, so a promotion in the restored cluster could give the node a second primary.
describe_old_cluster() {
  local voters found serving unknown
  voters=$(retry_once list_voting_members | cut -d ' ' -f 1) || die_etcd_unreadable
  found=$(probe_old_cluster "${voters}" 0.3)
  serving=$(select_servers_in_state serving <<<"${found}")
  unknown=$(select_servers_in_state unknown <<<"${found}")
  echo "{\"old_cluster\": {\"serving\": \"${serving}\", \"unknown\": \"${unknown}\"}}"
}

# Prints, as JSON, the facts needed to choose which instance of a held node to promote:
#   - for a stopped instance, whether its data is on this host, or whether a removal has locked it out for good
#   - for a running instance, its state, and whether it has the latest commits of each other running instance
# Comparing LSNs would not be enough: after a failover, two instances may have different WAL up to the same LSN.
query_held_node_instances() {
  local database="$1" node="$2"
  local listing id host is_registered is_given_up running='' users directory sql states commits others description
  local -a queries=()
  listing=$(jq -r '.instances[] | "\(.id) \(.host) \(.is_registered) \(.is_given_up)"' <<<"${node}")
  while read -r id host is_registered is_given_up; do
    if [[ "${is_registered}" == 'true' ]]; then
      running+=" ${id}"
    elif [[ "${is_given_up}" == 'true' ]]; then
      users=$(read_etcd user list </dev/null)
      if ! is_listed "instance-${id}" "${users}"; then echo "{\"${id}\": {\"is_locked_out\": true}}"; fi
    elif [[ "${host}" == "${HOST}" ]]; then
      directory=$(retry_once get_instance_directory "${database}" "${id}" </dev/null) \
        || die 75 "could not read from etcd where ${id} has its data, so nothing is promoted" 'run this script again'
      if [[ -d "${directory}/pgdata" ]]; then echo "{\"${id}\": {\"has_data\": true}}"; fi
    fi
  done <<<"${listing}"
  sql="${SQL_INSTANCE_STATE}"
  states=$(ask_instances 30 "${database}" postgres "${running}" state "${sql}")
  echo "${states}"
  listing=$(jq -r 'with_entries(select(.value.state)) | keys[] as $id
    | "\($id) \(.[$id].state.commits | values) \(keys - [$id] | join(" "))"' <<<"${states}")
  while read -r id commits others; do
    sql=$(sql_has_commits commits="${commits}")
    queries+=("${others}" "contains:${id}" "${sql}")
  done <<<"${listing}"
  ask_instances 30 "${database}" postgres "${queries[@]}"
  if [[ -z "${listing}" ]] && description=$(get_database "${database}"); then
    can_query_database - <<<"${description}" || echo '{"is_out_of_reach": true}'
  fi
}

# Promotes the chosen instance. Patroni would then rewind the node's other instances to follow it, so any instance that
# may have additional commits is quarantined first.
promote_chosen_instance() {
  local scope="$1" decision="$2"
  local fields winner winner_host without record is_replaying may_lag instances instance host elsewhere=''
  fields=$(jq -r '(.left_out + .outdated | map(.id)) as $without | .winner
    | [.id, .host, .state.is_replaying, $without != [], (.state | {timeline, position, history}), $without[]]
    | map(tostring) | join(" ")' <<<"${decision}")
  read -r winner winner_host is_replaying may_lag record without <<<"${fields}"
  # shellcheck disable=SC2034  # read by query_with_reconnect
  local RECONNECT_TO="${winner}" RECONNECT_UNTIL
  RECONNECT_UNTIL=$(get_deadline "${DEADLINE_FRESH}")
  instances=$(jq -c '.outdated[] | {id, host, created_at}' <<<"${decision}")
  for instance in ${instances}; do
    host=$(jq -r .host <<<"${instance}")
    host=$(get_host_that_can_restart_instance "${host}")
    # Rarely: --promote names one of two instances with commits of their own
    if [[ "${host}" == "${HOST}" ]]; then
      quarantine_running_instance "${scope}" "${instance}"
    else
      elsewhere="${host}"
    fi
  done
  if [[ -n "${elsewhere}" ]]; then
    warn "${winner} is not promoted yet. To stop the other instance first, run on ${elsewhere}: bash recover.sh --promote ${winner}"
    HELD_NODES+=("${scope}")
    return
  fi
  if ! rename_slots_before_promotion "${scope}" "${winner}" "${may_lag}" "${is_replaying}"; then
    if ! is_listed "${winner}" "${OPTIONS[--promote]:-}"; then
      warn "${winner} is not promoted, because its Spock slots could not be checked: plan-recovery/log says why. Run \
bash recover.sh again or, to promote it regardless, bash recover.sh --promote ${winner}"
      HELD_NODES+=("${scope}")
      return
    fi
    warn_and_record_missing_rows "${scope%%:*}" "${winner}-unchecked" "the other nodes may have skipped rows of ${winner}"
  elif [[ "${is_replaying}" == 'true' ]]; then
    # Rarely: --promote names an instance with WAL left to apply
    warn_and_record_missing_rows "${scope%%:*}" "${winner}-unchecked" "${winner} was promoted before its last commits could be compared"
  fi
  instances=$(jq -c '.left_out[] | {id, created_at}' <<<"${decision}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
  record_event promoting node="${scope}" instance="${winner}" host="${winner_host}" without="${without}"
  set_patroni_leader_key "${scope}" "${winner}"
  start_job make_promoted_node_writable "${scope}"
}

# Tells the operator which instance of a held node is promoted, or why the node stays held and what to do next.
report_promotion_decision() {
  local decision="$1"
  local absent replaceable line is_dry_run='false'
  # Rarely: each of a node's instances has commits of its own
  if is_true '.outcome == "diverged"' <<<"${decision}"; then
    report_diverged_instances "${decision}"
    return
  fi
  if can_prompt_operator; then announce_promotion_data_loss "${decision}"; fi
  absent=$(jq -r 'select(.outcome == "absent").missing[].host' <<<"${decision}")
  replaceable=$(query_each_in_parallel "${absent}" print_host_if_removable)
  if is_dry_run; then is_dry_run='true'; fi
  jq_describe_hold -r --arg host "${HOST}" --arg recovery_host "${RECOVERY_HOST}" --arg replaceable "${replaceable}" \
    --argjson is_dry_run "${is_dry_run}" <<<"${decision}" | while IFS= read -r line; do info "${line}"; done
}

# Prints a host's name if a message may suggest removing the host. Prints nothing if its old machine is known to be up.
print_host_if_removable() { print_host_removal_advice "$1" "$1"; }
