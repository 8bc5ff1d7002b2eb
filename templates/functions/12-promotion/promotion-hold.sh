# Keeps Patroni from promoting an instance on the word of an etcd that may predate a failover.
#
# A node is held while its leader key names a member that does not exist. Every instance then runs as a replica and
# serves reads, and none is promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Decides for each node with replicas whether the restored leader key can be trusted. It can only if this host's etcd
# was running up to the loss, and so was the host of the primary.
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

# A client host that answers without its Control Plane may have rebooted, or be a new machine.
has_kept_running() {
  local host="$1" lost_hosts="$2"
  if [[ -z "${host}" ]] || is_listed "${host}" "${lost_hosts}"; then return 1; fi
  ! is_one_of "${host}" "${CLIENTS[@]}" || is_listening "${API_URL_OF["${host}"]}" 1.3
}

# Prints the fenced servers and the silent client hosts. Those need no fence, because a primary with replicas steps down
# when it loses etcd.
list_lost_hosts() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if ! is_listed "${host}" "${PREFLIGHT[survivors]}"; then echo "${host}"; fi
  done
  list_silent_machines "${CLIENTS[*]}"
}

# For a rollback, which needs to know where the primaries were. A backup does not tell.
record_restored_leaders() {
  local nodes
  if is_from_backup; then nodes=$(jq -c '.leader = null'); else nodes=$(cat); fi
  run write_file "${RUN_DIR}/nodes" <<<"${nodes}"
}

# Holds a node. Its promotion need not wait for the fenced hosts that are named, as in an ordinary failover. A
# paused primary does not step down, so then only the operator can say that it is gone.
hold_node() {
  local node="$1" fenced_hosts="$2"
  local scope record
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq -c --arg hosts "${fenced_hosts}" \
    'if .is_paused then {fenced: [], was_paused: true} else {fenced: ($hosts / ",")} end' <<<"${node}")
  show_hold "${scope}"
  # A running Patroni writes its member key again, so afterwards those keys show which instances are back.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader plan-recovery-hold
del /patroni/${scope}/failover
del --prefix /patroni/${scope}/members/


END
  info "Holding ${scope}: it has no primary until its instances have been compared. Those that are up serve reads"
}

# triage.sh and watch.sh read these files, which need no etcd.
show_hold() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# Ends a hold by giving the leader key to an instance, unless a script on another host has just done so.
hand_over_leader_key() {
  local scope="$1" instance="$2"
  # Irreversible: etcdctl txn (writes an instance to /patroni/<node>/leader, which promotes it)
  run etcdctl_timed txn <<END
value("/patroni/${scope}/leader") = "plan-recovery-hold"

put /patroni/${scope}/leader ${instance}


END
  forget_hold "${scope}"
}

# Ends the hold of a node that has a primary again, or no longer exists.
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

# Prints the scopes that etcd or this host's disk lists as held.
list_recorded_holds() {
  local records="$1"
  { list_local_holds && jq -r '.holds | keys[]' <<<"${records}"; } | sort -u
}

# Prints the nodes that still have no primary. The recovery host keeps its file for a hold that another host has lifted,
# until its own promote script runs. After a rollback, the nodes of stopped instances are about to be held again.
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

# Prints nothing unless the node is held, and has instances.
get_held_node() {
  local scope="$1"
  get_replicated_nodes \
    | jq -c --arg scope "${scope}" 'select(.scope == $scope and .leader == "plan-recovery-hold" and .instances != [])'
}
