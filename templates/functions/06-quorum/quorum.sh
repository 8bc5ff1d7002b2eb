# Verifies that quorum is really lost, before a recovery creates a new cluster.
#
# Problem: if the old cluster can still elect a leader, restoring a second one causes split brain. A server that does
# not answer may only be behind a network partition.
# Rule: a recovery proceeds only if no server has a leader, too few voting members can run to elect one, and the
# operator confirms that every unreachable server is fenced. No running server may have newer data than the data to be
# restored.
# Reason: no probe can tell a powered-off server from a partitioned one, and the restore discards every other server's
# etcd data.

# Decides from the latest probes of the servers whether quorum is lost. Sets QUORUM_VERDICT (such as `lost` or `kept`),
# QUORUM_HOSTS (the servers that cause that result) and TALLY (a phrase that says how many voting members can run).
assess_quorum_from_probes() {
  local host result
  result=$(
    for host in "${SERVERS[@]}"; do
      echo "${host} ${STATE_OF["${host}"]:-unreachable} ${VOTERS_OF["${host}"]:-}"
    done | jq_assess_survey -Rnr
  )
  IFS=';' read -r QUORUM_VERDICT QUORUM_HOSTS TALLY <<<"${result}"
}

# Requires that no server has a leader, and that too few voting members can run to elect one. Unreachable servers count
# as down here, so require_fencing must also have the operator confirm that they are off.
# `source` is `local` if this host's own etcd data is to be restored.
require_quorum_lost() {
  local source="$1"
  local service_state stop_command fix
  require_no_etcd_at_old_addresses
  require_no_leader "${SERVERS[*]}"

  # If the inventory had the wrong ports, a healthy cluster would look unreachable too. So this host counts as down only
  # if its service really is stopped.
  if [[ "${STATE_OF["${HOST}"]}" == 'unreachable' ]]; then
    service_state=$(get_service_state)
    if [[ "${service_state}" != 'stopped' ]]; then
      stop_command=$(get_stop_command)
      die 75 "${SERVICE} is running here, but does not answer on the ports in the inventory" \
        "if it has just started, wait a minute; otherwise correct the ports. Only if they are right and it cannot start: ${stop_command}, then run this script again"
    fi
    # A stopped member with intact data counts as able to run, because starting it may be enough to restore quorum.
    if [[ "${source}" == 'local' && -d etcd/member/wal ]]; then STATE_OF["${HOST}"]='startable'; fi
  fi

  # If this host has a new address that its certificate does not cover, the old members reject it, so it cannot vote.
  if is_certificate_outdated; then STATE_OF["${HOST}"]='moved'; fi

  fix=$(get_quorum_not_lost_advice)
  require_no_majority "${fix}"
  if has_marker_file id && [[ "${STATE_OF["${HOST}"]}" != 'running' ]]; then
    inform_once "Quorum lost: no other server has a leader, and this recovery has stopped ${HOST}"
  else
    inform_once "Quorum lost: ${TALLY}"
  fi
}

# Prints advice for the case that enough voting members can run to elect a leader.
get_quorum_not_lost_advice() {
  local start_command advice='quorum is not lost: start them and let them reach each other'
  if has_marker_file id; then
    echo "to return to the old cluster, roll back with ${UNDO_SCRIPT}. To continue this recovery, power off the other servers and run this script again"
    return
  fi
  if [[ "${STATE_OF["${HOST}"]}" == 'startable' ]]; then
    start_command=$(get_start_command)
    advice+=" (here: ${start_command})"
  fi
  advice+='. If the data here is damaged, add --from BACKUP'
  if [[ -d plan-recovery/joined ]]; then advice+='. Power off any that has not rejoined since an earlier recovery'; fi
  echo "${advice}"
}

# Exits if this host's etcd has a leader again. Saving a large snapshot takes minutes, during which a returning server
# may have restored quorum.
require_no_new_leader() {
  local has_leader
  has_leader=$(probe_leader "${CLIENT_URL}")
  if [[ "${has_leader}" == 'yes' ]]; then
    die 78 "${HOST} has a leader again: quorum is not lost" 'start the hosts that are still down'
  fi
}

# Requires that the other servers still have no leader and no majority, and that none has newer data. Each of phases 2
# to 4 repeats this check, because a fenced host may have come back.
require_no_other_cluster() {
  local seconds="${1:-}" revision
  require_no_etcd_at_old_addresses "${seconds}"
  require_no_leader "${OTHER_SERVERS[*]}" "${seconds}"
  require_no_majority "power them off and run this script again, or return to the old cluster with ${UNDO_SCRIPT}"
  if ! has_started_restored_cluster; then
    revision=$(<"${RUN_DIR}/revision")
    require_highest_revision "${revision}"
  fi
}

# Requires that the other servers still have no leader and no majority, judging by a shorter wait.
# This is for a phase that does not expose the restored data to other hosts. Databases are down in the meantime, so the
# probe waits only 0.3 s, which is too short for TCP to retransmit a lost packet. Phase 4 repeats the check with the
# full timeout before it starts anything.
require_no_other_cluster_short_wait() { require_no_other_cluster 0.3; }

# Probes the given servers, and exits if one has a leader or might have one.
require_no_leader() {
  local host
  probe_etcd_servers "$@"
  if is_one_of unknown "${STATE_OF[@]}"; then
    sleep 2 # a server may be starting or stopping right now
    probe_etcd_servers "$@"
  fi
  assess_quorum_from_probes
  host="${QUORUM_HOSTS%% *}"
  if [[ "${QUORUM_VERDICT}" == 'kept' ]] && has_marker_file id; then
    die 78 "${host} has a leader: continuing would cause split brain" \
      "keep that cluster and roll back here with ${UNDO_SCRIPT}, or power ${host} off and run bash recover.sh --hold-promotions, because a replica may have taken over there"
  elif [[ "${QUORUM_VERDICT}" == 'kept' ]]; then
    die 78 "${host} has a leader: quorum is not lost" \
      "start the hosts that are down, or replace a destroyed one with bash recover.sh --replace HOST. If ${host} was recovered, run the recover.sh of its bundle here"
  elif [[ "${QUORUM_VERDICT}" == 'inconclusive' ]]; then
    die 75 "${host} accepts connections but does not answer, so it may have a leader" \
      "run this script again in a minute; if it still hangs, stop the Control Plane on ${host}"
  fi
}

# Exits unless the latest probes show that too few voting members can run to elect a leader.
require_no_majority() {
  local fix="$1"
  assess_quorum_from_probes
  if [[ "${QUORUM_VERDICT}" == 'unknown-voter' ]]; then require_server_in_inventory "${QUORUM_HOSTS%% *}"; fi
  if [[ "${QUORUM_VERDICT}" != 'lost' ]]; then die 78 "${QUORUM_HOSTS} can elect a leader: ${TALLY}" "${fix}"; fi
}

# Exits if a voting member is not in this bundle's inventory, because the scripts could not probe that server, ask for
# it to be fenced, or keep it stopped.
require_server_in_inventory() {
  local name="$1"
  if ! is_one_of "${name}" "${SERVERS[@]}"; then
    die 78 "${name} is a server of this cluster, but not in this bundle's inventory" \
      'use a current bundle, or add it to the inventory and compile again'
  fi
}

# Requires that --fenced names only other servers.
# The voting members listed in a backup are accepted too, because the backup may name servers that the inventory lacks.
# A host whose IP address has changed is also accepted, because its old machine has to be fenced.
require_valid_fenced_option() {
  local backup_voters="$1"
  local host fenced="${OPTIONS[--fenced]:-}"
  for host in ${fenced//,/ }; do
    if has_moved "${host}"; then continue; fi
    if [[ "${host}" == "${HOST}" ]] || ! is_listed "${host}" "${OTHER_SERVERS[*]} ${backup_voters}"; then
      die 64 "--fenced names ${host}, which is not one of the other servers" "choose from: ${OTHER_SERVERS[*]}"
    fi
  done
}

# Requires that the operator confirms that each unreachable server is off. A server that does not answer may still be
# running behind a network partition.
require_fencing() {
  local source="$1"
  local unreachable host
  local -a unconfirmed=()
  unreachable=$(get_servers_to_fence)
  for host in ${unreachable}; do
    if ! is_listed "${host}" "${OPTIONS[--fenced]:-}"; then unconfirmed+=("${host}"); fi
  done
  if ((${#unconfirmed[@]} == 0)); then return; fi
  if is_dry_run && can_prompt_operator; then
    request_prompt_for_option --fenced "${unconfirmed[*]}"
    return
  elif has_operator_confirmed_script; then
    announce_planned_effect "${unconfirmed[0]}" 'no longer answers'
  elif is_dry_run; then
    info "You will be asked to confirm that the unreachable servers are off, unless you add --fenced ${unreachable// /,}"
    return
  fi

  confirm_fencing "${unconfirmed[*]}" "add --fenced ${unreachable// /,}"

  # The operator may have taken minutes to answer, so the servers are probed again.
  OPTIONS[--fenced]="${unreachable// /,}"
  log "Confirmed: --fenced ${OPTIONS[--fenced]}"
  require_quorum_lost "${source}"
  require_fencing "${source}"
}

# Asks the operator to confirm that each of these servers is off by typing its name, and exits on any other answer.
confirm_fencing() {
  local servers="$1" retry="$2"
  local host machine question
  warn 'if the unreachable servers are running behind a network partition, a recovery causes split brain'
  for host in ${servers}; do
    machine="${host}${FORMER_ADDRESS_OF["${host}"]:+" at its former address, ${FORMER_ADDRESS_OF["${host}"]},"}"
    question="Is ${machine} powered off or isolated, with nobody else recovering it? To confirm, type ${host}:"
    if ! ask_to_confirm "${host}" "${question}"$'\n'; then
      die 78 "${host} is not confirmed as fenced" "power it off or isolate it, then ${retry}"
    fi
  done
}

# Prints the servers that the operator must confirm as powered off or isolated. These are the unreachable servers, and
# those whose IP address has just changed, because the old machine may still be running at the old address. A server is
# left out if an earlier attempt at this recovery has stopped its Control Plane: it is known to be stopped, and powering
# it off would take its databases down.
get_servers_to_fence() {
  local host service_state='silent'
  for host in "${SERVERS[@]}"; do
    if has_moved "${host}" && ! is_listed "${host}" "${SAVED_ADDRESS_CHANGES}"; then
      echo "${host}"
    elif [[ "${host}" != "${HOST}" && "${STATE_OF["${host}"]}" == 'unreachable' ]]; then
      if has_marker_file id; then service_state=$(probe_remote_service "${host}"); fi
      if [[ "${service_state}" != 'stopped' ]]; then echo "${host}"; fi
    fi
  done | paste -sd ' '
}

# Exits if another running server has, or might have, newer data than this revision.
require_highest_revision() {
  local revision="$1"
  local running host first=''
  if has_marker_file id; then first="roll back here with ${UNDO_SCRIPT}, then "; fi
  running=$(get_other_servers_in_state running)
  for host in ${running}; do
    if [[ "${REVISION_OF["${host}"]}" == 'unknown' ]]; then
      die 75 "could not read the revision of ${host}, which may have newer data" \
        "run this script again in a minute; or, to give up any changes that only it has, power ${host} off and fence it"
    elif ((${REVISION_OF["${host}"]} > revision)); then
      die 78 "${host} has newer data: revision ${REVISION_OF["${host}"]}, against ${revision} here" \
        "${first}recover on ${host} ${OTHER_BUNDLE_ADVICE}; or, to give up those changes, power ${host} off and fence it"
    fi
  done
}
