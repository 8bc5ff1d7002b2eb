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
    elif ! is_held "${node}"; then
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

is_held() {
  local node="$1"
  local name
  name=$(get_hold_name)
  jq -e --arg name "${name}" '.leader == $name' <<<"${node}" >/dev/null
}

# Holds a node. Its promotion need not wait for the fenced hosts that are named, as in an ordinary failover.
hold_node() {
  local node="$1" fenced_hosts="$2"
  local scope record name
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq -nc --arg hosts "${fenced_hosts}" '{fenced: ($hosts / ",")}')
  name=$(get_hold_name)
  show_hold "${scope}"
  # A running Patroni writes its member key again, so afterwards those keys show which instances are back.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader ${name}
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
  local name
  name=$(get_hold_name)
  # Irreversible: etcdctl txn (writes an instance to /patroni/<node>/leader, which promotes it)
  run etcdctl_timed txn <<END
value("/patroni/${scope}/leader") = "${name}"

put /patroni/${scope}/leader ${instance}


END
  forget_hold "${scope}"
}

# Ends the hold of a node that has a primary again, or no longer exists.
drop_hold() {
  local scope="$1"
  local name leader
  name=$(get_hold_name)
  leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
  # Rarely: a held node has been removed from its database
  # Change: etcdctl del /patroni/<node>/leader
  if [[ "${leader}" == "${name}" ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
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
  local file
  {
    get_keys_below plan-recovery/holds/ | jq -r 'keys[]' || return
    for file in plan-recovery/holds/*:*; do
      if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
    done
  } | sort -u
}

# Prints a held node, with the fenced hosts of its hold, or nothing if it is not held.
get_held_node() {
  local scope="$1"
  local name record
  name=$(get_hold_name)
  record=$(read_etcd get --print-value-only "plan-recovery/holds/${scope}") || return
  get_replicated_nodes | jq -c --arg scope "${scope}" --arg name "${name}" --argjson record "${record:-null}" \
    'select(.scope == $scope and .leader == $name) | .fenced = ($record.fenced // [])'
}
