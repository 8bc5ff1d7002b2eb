# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Holds each node with replicas whose restored leader key cannot be trusted. The key is trusted only if the restored
# data is current, because this host's etcd was running when quorum was lost, and the primary's host is still running.
hold_promotions() {
  local nodes node leader_host lost_hosts=''
  nodes=$(get_replicated_nodes)
  if [[ -z "${nodes}" ]]; then return 0; fi
  if ! has_marker nodes; then record_restored_leaders <<<"${nodes}"; fi
  if is_restored_data_current; then lost_hosts=$(list_lost_hosts | paste -sd ','); fi
  while read -r node; do
    leader_host=$(jq -r '.leader as $leader | .instances[] | select(.id == $leader).host' <<<"${node}")
    if ! is_restored_data_current; then
      hold_node "${node}" ''
    elif has_kept_running "${leader_host}" "${lost_hosts}"; then
      quarantine_lost_replicas "${node}" "${lost_hosts}"
    elif is_true '.leader != "plan-recovery-hold"' <<<"${node}"; then
      hold_node "${node}" "${lost_hosts}"
    fi </dev/null
  done <<<"${nodes}"
}

is_restored_data_current() { [[ "${PREFLIGHT[current]:-}" == 'yes' ]] && ! is_from_backup; }

# Succeeds if a host is not lost and, for a client host, if its Control Plane is listening. A client machine that
# answers without a Control Plane may have rebooted, or may be a new machine.
has_kept_running() {
  local host="$1" lost_hosts="$2"
  if [[ -z "${host}" ]] || is_listed "${host}" "${lost_hosts}"; then return 1; fi
  ! is_one_of "${host}" "${CLIENTS[@]}" || is_listening "${API_URL_OF["${host}"]}" 1.3
}

# Prints the fenced servers, and the client hosts whose machine does not answer. A client host needs no fencing, because
# Patroni demotes a primary with replicas when it loses contact with etcd.
list_lost_hosts() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if ! is_listed "${host}" "${PREFLIGHT[survivors]}"; then echo "${host}"; fi
  done
  list_silent_machines "${CLIENTS[*]}"
}

# Saves which instance was each node's primary at the restore, so that a rollback can tell whether that has changed. A
# backup may be out of date, so after restoring one the primaries are saved as unknown.
record_restored_leaders() {
  local nodes
  if is_from_backup; then nodes=$(jq -c '.leader = null'); else nodes=$(cat); fi
  run write_file "${RUN_DIR}/nodes" <<<"${nodes}"
}

# Holds a node, and records the fenced hosts that its promotion need not wait for, as in an ordinary failover. If
# Patroni is paused, no host is recorded: a paused Patroni does not demote its primary, so only the operator can confirm
# that the primary is gone.
hold_node() {
  local node="$1" fenced_hosts="$2"
  local scope record
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq -c --arg hosts "${fenced_hosts}" \
    'if .is_paused then {fenced: [], was_paused: true} else {fenced: ($hosts / ",")} end' <<<"${node}")
  show_hold "${scope}"
  # The restored member keys are deleted too. A running Patroni writes its key again, so from then on the member keys
  # show which instances are really running.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader plan-recovery-hold
del /patroni/${scope}/failover
del --prefix /patroni/${scope}/members/


END
  info "Holding ${scope}: it has no primary until its instances have been compared. Those that are up serve reads"
}

# Records a hold in a local file, so that triage.sh and watch.sh can report the hold even while etcd is down.
show_hold() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# Ends a hold by writing an instance to the leader key, which makes Patroni promote that instance. The transaction
# changes nothing if a script on another host has just ended the hold.
hand_over_leader_key() {
  local scope="$1" instance="$2"
  # Irreversible: etcdctl txn (writes an instance to /patroni/<node>/leader, which promotes it)
  run etcdctl_timed txn <<END
value("/patroni/${scope}/leader") = "plan-recovery-hold"

put /patroni/${scope}/leader ${instance}


END
  forget_hold "${scope}"
}

# Cleans up the hold of a node that has a primary again, or that no longer exists. Nothing is promoted.
drop_hold() {
  local scope="$1"
  local leader
  leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
  # Rarely: a held node has been removed from its database
  # Change: etcdctl del /patroni/<node>/leader
  if [[ "${leader}" == 'plan-recovery-hold' ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
  forget_hold "${scope}"
}

# Ends the holds of these nodes of a database, which have just been removed.
drop_holds() {
  local database="$1" nodes="$2"
  local node
  for node in ${nodes//,/ }; do
    if [[ -e "plan-recovery/holds/${database}:${node}" ]]; then drop_hold "${database}:${node}"; fi
  done
}

forget_hold() {
  local scope="$1"
  # Change: etcdctl del plan-recovery/holds/<node>
  run etcdctl_timed del "plan-recovery/holds/${scope}"
  run rm -f -- "plan-recovery/holds/${scope}"
}

# Prints each node, as DATABASE:NODE, that is recorded as held either in etcd or in this host's files.
list_recorded_holds() {
  local records="$1"
  { list_local_holds && jq -r '.holds | keys[]' <<<"${records}"; } | sort -u
}

# Prints the held nodes that still have no primary. Normally only etcd is consulted, because the recovery host's files
# can still list a hold that another host has ended. If a rollback has stopped instances, the files count too, because
# the nodes of those instances are about to be held again.
list_active_holds() {
  local records="$1"
  if has_any_file plan-recovery/stopped/*; then
    list_recorded_holds "${records}"
  else
    jq -r '.holds | keys[]' <<<"${records}"
  fi
}

list_local_holds() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
  done
}

# Prints a node as JSON if it is held and has at least one instance, and otherwise nothing.
get_held_node() {
  local scope="$1"
  get_replicated_nodes \
    | jq -c --arg scope "${scope}" 'select(.scope == $scope and .leader == "plan-recovery-hold" and .instances != [])'
}
