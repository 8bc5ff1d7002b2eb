# Verifies that quorum is really lost, before a recovery creates a new cluster.
#
# Problem: if the old cluster can still elect a leader, restoring a second one causes split brain. A server that does
# not answer may only be behind a network partition.
# Rule: a recovery proceeds only if all of these are true:
# - No server has a leader, and too few voting members can run to elect one.
# - The operator confirms that every unreachable server is fenced.
# - No running server has newer data than the data to be restored.
# Reason: no probe can tell a powered-off server from a partitioned one, and the restore discards every other server's
# etcd data.

# Decides from the latest probes of the servers whether quorum is lost. Sets QUORUM_VERDICT (such as `lost` or `kept`),
# QUORUM_HOSTS (the servers that cause that result) and TALLY (a phrase that says how many voting members can run).
assess_quorum_from_probes() {
  local host result
  result=$(
    for host in "${SERVERS[@]}"; do
      echo "${host} ${STATE_OF["${host}"]:-unreachable} ${VOTERS_OF["${host}"]:-}"
    done | jq_assess_server_probes -Rnr
  )
  IFS=';' read -r QUORUM_VERDICT QUORUM_HOSTS TALLY <<<"${result}"
}

# Exits unless quorum is lost: no server has a leader, and too few voting members can run to elect one.
# An unreachable server counts as down here, so phase 1 must also have the operator confirm that it is off.
# The argument is `local` if the recovery restores this host's own etcd data.
require_quorum_lost() {
  local source="$1"
  local service_state stop_command fix
  require_no_etcd_leader

  # If the inventory had the wrong ports, a healthy cluster would look unreachable too. So this host counts as down only
  # if its service really is stopped.
  if [[ "${STATE_OF["${HOST}"]}" == 'unreachable' ]]; then
    service_state=$(get_service_state)
    if [[ "${service_state}" != 'stopped' ]]; then
      stop_command=$(get_stop_command)
      die 75 "${SERVICE} is running here, but does not answer on the ports in the inventory" \
        "if it has just started, wait a minute; otherwise correct the ports. Only if the ports are right and it cannot start: ${stop_command}, then run this script again"
    fi
    # A stopped member with intact data counts as able to run, because starting it may be enough to restore quorum.
    if [[ "${source}" == 'local' && -d etcd/member/wal ]]; then STATE_OF["${HOST}"]='startable'; fi
  fi

  # Rarely: no server can report the voting members
  if ! is_one_of running "${STATE_OF[@]}" && ! has_recovery_file id; then require_no_client_host_api_up; fi

  # If this host's certificate lacks its new address, the other members reject it. So do not count its vote.
  if is_certificate_for_old_address; then STATE_OF["${HOST}"]='moved'; fi

  if ! is_one_of "${STATE_OF["${HOST}"]}" running unreachable; then assess_quorum_from_probes; fi
  fix=$(get_quorum_not_lost_advice)
  require_no_majority "${fix}"
  if has_recovery_file id && [[ "${STATE_OF["${HOST}"]}" != 'running' ]]; then
    inform_once "Quorum lost: no other server has a leader, and this recovery has stopped ${HOST}"
  else
    inform_once "Quorum lost: ${TALLY}"
  fi
}

# Exits if a client host's API is up, which proves that some etcd cluster has a leader. An outdated bundle may list the
# current servers as client hosts. Without this check, such a bundle would treat their healthy cluster as lost.
require_no_client_host_api_up() {
  local serving
  serving=$(query_each_in_parallel "${CLIENTS[*]}" print_host_if_serving | paste -sd ' ')
  if [[ -n "${serving}" ]]; then
    die 78 "the API is up on ${serving}, so some cluster has quorum. Its servers are not those in this bundle's inventory" \
      "use a current bundle. Stop the Control Plane on ${serving} only if it belongs to a different cluster, and then run this script again"
  fi
}

# Prints advice for the case that enough voting members can run to elect a leader.
get_quorum_not_lost_advice() {
  local start_command advice='quorum is not lost: start those servers, and let them reach each other'
  if has_recovery_file id; then
    echo 'to return to the old cluster, roll back with rollback.sh. To continue this recovery, power off the other servers and run this script again'
    return
  fi
  if [[ "${STATE_OF["${HOST}"]}" == 'startable' ]]; then
    start_command=$(get_start_command)
    advice+=" (here: ${start_command})"
  fi
  advice+='. If the data here is damaged, add --from BACKUP'
  if [[ -d plan-recovery/joined ]]; then advice+='. Power off any server that has not rejoined since an earlier recovery'; fi
  echo "${advice}"
}

# Exits unless etcd has stopped at the former address of every server that has moved.
# Then probes the given servers, and decides whether quorum is lost. `seconds` is the connection timeout.
assess_quorum_of_servers() {
  local servers="$1" seconds="${2:-}"
  # Rarely: a host has moved
  if has_any_address_changed; then require_no_etcd_at_old_addresses "${seconds}"; fi
  probe_etcd_servers "${servers}" "${seconds}"
  if is_one_of unknown "${STATE_OF[@]}"; then
    sleep 2 # a server may be starting or stopping right now
    probe_etcd_servers "${servers}" "${seconds}"
  fi
  assess_quorum_from_probes
}

# Exits if the latest probes have found a server that has a leader, or might have one.
require_no_etcd_leader() {
  local host="${QUORUM_HOSTS%% *}"
  if [[ "${QUORUM_VERDICT}" == 'kept' ]] && has_recovery_file id; then
    die 78 "${host} has a leader: continuing would cause split brain" \
      "keep that cluster and roll back here with rollback.sh, or power ${host} off and run bash recover.sh"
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
  if [[ "${QUORUM_VERDICT}" == 'unknown-voter' ]]; then require_server_in_inventory "${QUORUM_HOSTS%% *}"; fi
  if [[ "${QUORUM_VERDICT}" != 'lost' ]]; then die 78 "${QUORUM_HOSTS} can elect a leader: ${TALLY}" "${fix}"; fi
}

# Exits if a voting member is not in this bundle's inventory. The scripts could neither probe such a server, nor have it
# fenced, nor keep it stopped.
require_server_in_inventory() {
  local name="$1"
  if ! is_one_of "${name}" "${SERVERS[@]}"; then
    die 78 "${name} is a server of this cluster, but not in this bundle's inventory" \
      'use a current bundle, or add that server to the inventory and compile again'
  fi
}

# Exits if another running server has, or might have, newer data than this revision.
require_no_newer_data_elsewhere() {
  local revision="$1"
  local running host first=''
  if has_recovery_file id; then first='roll back here with rollback.sh, then '; fi
  running=$(get_other_servers_in_state running)
  for host in ${running}; do
    if [[ "${REVISION_OF["${host}"]}" == 'unknown' ]]; then
      die 75 "could not read the revision of ${host}, which may have newer data" \
        "run this script again in a minute; or, to discard any changes that only ${host} has, power ${host} off and fence it"
    elif ((${REVISION_OF["${host}"]} > revision)); then
      die 78 "${host} has newer data: revision ${REVISION_OF["${host}"]}, against ${revision} here" \
        "${first}recover on ${host} ${OTHER_BUNDLE_ADVICE}; or, to discard those changes, power ${host} off and fence it"
    fi
  done
}
