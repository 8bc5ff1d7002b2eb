# Ends a promotion hold by making the most advanced instance the primary.

# Readmits this host's instances, and lifts every hold that can be lifted now. Explains the others.
lift_promotion_holds() {
  HELD_NODES=()
  # Rarely: a rollback has stopped instances
  resume_stopped_instances
  readmit_instances
  lift_holds
  finish_promotions
}

lift_holds() {
  local scopes scope verdict outcome deadline next_report
  scopes=$(list_recorded_holds)
  if [[ -z "${scopes}" ]]; then return 0; fi
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  next_report=$(($(get_uptime) + 5))
  # In rounds, so that no node waits for the instances of another.
  while [[ -n "${scopes}" ]]; do
    for scope in ${scopes}; do
      verdict=$(assess_hold "${scope}")
      outcome=$(jq -r .outcome <<<"${verdict}")
      if [[ "${outcome}" == 'starting' ]] && is_before "${deadline}"; then continue; fi
      settle_hold "${scope}" "${outcome}" "${verdict}"
      scopes=$(grep -vxF -- "${scope}" <<<"${scopes}") || true
    done
    if [[ -z "${scopes}" ]]; then break; fi
    if ! is_before "${next_report}"; then
      info "Waiting for the instances of ${scopes//$'\n'/, } to answer"
      next_report=$(($(get_uptime) + 12))
    fi
    sleep 0.3
  done
  # A replica that is copied from a read-only primary would inherit that setting. finish_promotions tries again.
  if wait_for_openings; then readmit_instances; fi
}

# Prints the held nodes, the unfinished promotions, and the instances on this host that are waiting to be readmitted.
list_promotion_work() {
  list_recorded_holds
  list_due_promotions
  get_quarantined_instances | jq -r --arg host "${HOST}" 'select(.host == $host).id'
}

# Prints the held node with one of these outcomes:
#   lifted       it is no longer held, or no longer exists
#   lost         the disks of all its instances are lost for good
#   paused       its Patroni is in maintenance mode
#   starting     the instances in `missing` should answer soon
#   elsewhere    they are running, but accept no query from this host
#   absent       those in `missing` are not running
#   diverged     no instance has the commits of all the others; `outdated` lists those that `winner` lacks
#   promote      `winner` can be promoted. `outdated` is empty, unless the operator has named the winner
assess_hold() {
  local scope="$1"
  local node verdict outcome
  node=$(get_held_node "${scope}" | jq -c 'select(.instances != [])')
  if [[ -z "${node}" ]]; then
    echo '{"outcome":"lifted"}'
    return
  fi
  verdict=$(survey_instances "${node}" | find_missing_instances "${node}")
  outcome=$(jq -r .outcome <<<"${verdict}")
  if [[ "${outcome}" == 'null' ]]; then
    choose_winner "${verdict}"
  elif [[ "${outcome}" == 'starting' ]] && is_out_of_reach "${scope%%:*}"; then
    jq -c '.outcome = "elsewhere"' <<<"${verdict}"
  else
    echo "${verdict}"
  fi
}

is_out_of_reach() {
  local database="$1"
  get_database "${database}" >"${SCRATCH}/held.json" 2>/dev/null && ! can_query_database "${SCRATCH}/held.json"
}

# Prints each instance of a node with its state, which is null unless it has answered and has applied all its WAL.
survey_instances() {
  local node="$1"
  local database id host has_member_key state directory is_expected
  jq -r '"\(.database) " + (.instances[] | "\(.id) \(.host) \(.is_registered)")' <<<"${node}" \
    | while read -r database id host has_member_key; do
      state='null' is_expected="${has_member_key}"
      if [[ "${has_member_key}" == 'true' ]]; then
        state=$(get_instance_state "${database}" "${id}" postgres)
      elif [[ "${host}" == "${HOST}" ]]; then
        directory=$(get_instance_directory "${database}" "${id}" </dev/null) || directory='/nonexistent'
        if [[ -d "${directory}/pgdata" ]]; then is_expected='true'; fi
      fi
      printf '{"is_expected": %s, "state": %s}\n' "${is_expected}" "${state}"
    done \
    | jq -nc --argjson node "${node}" '$node.instances[] | . + input | if .state.is_replaying then .state = null else . end'
}

find_missing_instances() {
  local node="$1"
  jq_find_missing_instances -sc --argjson node "${node}" --arg destroyed "${DESTROYED_HOSTS},${OPTIONS[--also]:-}" \
    --arg named "${OPTIONS[--promote]:-}"
}

# Finds the first instance that has the commits of all the others, or takes the one that the operator has named.
choose_winner() {
  local node="$1"
  local candidates candidate outdated
  candidates=$(jq -r '.chosen // .answered[].id' <<<"${node}")
  for candidate in ${candidates}; do
    outdated=$(list_instances_ahead_of "${node}" "${candidate}")
    jq_assess_candidate -c --arg id "${candidate}" --arg outdated "${outdated}" <<<"${node}"
  done | jq -sc 'first(.[] | select(.outcome == "promote")) // first'
}

# Prints the other instances that have, or may have, a commit that the candidate lacks.
list_instances_ahead_of() {
  local node="$1" candidate="$2"
  local database id commits answer
  jq -r --arg id "${candidate}" \
    '"\(.database) " + (.answered[] | select(.id != $id) | "\(.id) \(.state.commits | tojson)")' <<<"${node}" \
    | while read -r database id commits; do
      answer=$(probe_commits "${database}" "${candidate}" "${commits}")
      if [[ "${answer}" != 'true' ]]; then echo "${id}"; fi
    done
}

settle_hold() {
  local scope="$1" outcome="$2" verdict="$3"
  if [[ "${outcome}" == 'lifted' ]]; then
    drop_hold "${scope}"
    return
  fi
  report_hold "${verdict}"
  case "${outcome}" in
    promote) promote_winner "${scope}" "${verdict}" ;;
    lost) ;;
    *) HELD_NODES+=("${scope}") ;;
  esac
}

# Patroni would rewind the other instances to follow the winner, so those that may have more are kept out first.
promote_winner() {
  local scope="$1" verdict="$2"
  local fields winner record may_lag instances instance host elsewhere=''
  fields=$(jq -r '.winner | "\(.id) \(.state | {timeline, position, history})"' <<<"${verdict}")
  read -r winner record <<<"${fields}"
  instances=$(jq -c '.outdated[] | {id, host, created_at}' <<<"${verdict}")
  for instance in ${instances}; do
    host=$(jq -r .host <<<"${instance}")
    host=$(get_controlling_host "${host}")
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
  may_lag=$(jq '.left_out + .outdated != []' <<<"${verdict}")
  if ! park_slots "${scope}" "${winner}" "${may_lag}"; then
    if ! is_listed "${winner}" "${OPTIONS[--promote]:-}"; then
      warn "${winner} is not promoted, because its Spock slots could not be checked: plan-recovery/log says why. Run \
bash recover.sh again or, to promote it regardless, bash recover.sh --promote ${winner}"
      HELD_NODES+=("${scope}")
      return
    fi
    note_missing_rows "${scope%%:*}" "${winner}-unchecked" "the other nodes may have skipped rows of ${winner}"
  fi
  instances=$(jq -c '.left_out[] | {id, created_at}' <<<"${verdict}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
  hand_over_leader_key "${scope}" "${winner}"
  if is_read_only_until_promoted "${scope}"; then start_opening "${scope}"; fi
}

# Says what happens to a held node and why, or how to go on.
report_hold() {
  local verdict="$1"
  local absent host replaceable lines line
  if is_interviewing; then announce_verdict "${verdict}"; fi
  absent=$(jq -r 'select(.outcome == "absent").missing[].host' <<<"${verdict}")
  replaceable=$(for host in ${absent}; do offer_removal "${host}" "${host}" & done)
  lines=$(jq_describe_hold -r --arg host "${HOST}" --arg recovery_host "${RECOVERY_HOST}" \
    --arg replaceable "${replaceable}" <<<"${verdict}")
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}
