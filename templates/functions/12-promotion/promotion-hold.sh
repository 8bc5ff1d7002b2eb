# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Puts a hold on each node in which a promotion would be unsafe. The `rule` in the restore plan selects those nodes:
#   hold-all         every node with replicas
#   keep-primaries   the same, except where the restore plan lists the primary's host as still running
block_unsafe_promotions() {
  local nodes node leader_host fenced_hosts='' lost_hosts="${RESTORE[lostHosts]:-}"
  lost_hosts="${lost_hosts// /,}"
  if [[ -n "${RESTORE[mayFailOver]:-}" ]]; then fenced_hosts="${lost_hosts}"; fi
  nodes=$(get_nodes_with_replicas)
  if [[ -z "${nodes}" ]]; then return 0; fi
  if ! has_recovery_file nodes; then record_restored_leaders <<<"${nodes}"; fi
  while read -r node; do
    leader_host=$(jq -r '.leader as $leader | .instances[] | select(.id == $leader).host' <<<"${node}")
    if [[ "${RESTORE[rule]}" == 'hold-all' ]]; then
      block_node_promotion "${node}" ''
    elif is_listed "${leader_host:-none}" "${RESTORE[runningHosts]}"; then
      quarantine_lost_replicas "${node}" "${lost_hosts}"
    else
      block_node_promotion "${node}" "${fenced_hosts}"
    fi </dev/null
  done <<<"${nodes}"
}

# Saves each node's primary at the time of the restore, so that a rollback can tell whether the primary has changed. A
# backup may be out of date, so after a restore from a backup the primaries are saved as unknown.
record_restored_leaders() {
  local nodes
  if is_restored_from_backup; then nodes=$(jq -c '.leader = null'); else nodes=$(cat); fi
  run write_file "${RUN_DIR}/nodes" <<<"${nodes}"
}

# Holds a node: blocks every promotion in it, by setting its Patroni leader key to a member that does not exist. Also
# records which hosts are fenced, so that an up-to-date replica can later be promoted without waiting for those hosts.
# If Patroni is paused, no host is recorded as fenced. A paused Patroni does not demote its primary, so only the
# operator can confirm that the primary is gone. A node that is held already never gains a fenced host, because the
# reason for its earlier hold still applies.
block_node_promotion() {
  local node="$1" fenced_hosts="$2"
  local scope record
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq_record_hold -c --arg hosts "${fenced_hosts}" <<<"${node}")
  write_promotion_hold_file "${scope}"
  # Also delete Patroni's member keys, which were restored with etcd and may be stale. A running Patroni writes its key
  # again, so from then on the member keys show which instances are really running.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader plan-recovery-hold
del /patroni/${scope}/failover
del --prefix /patroni/${scope}/members/


END
  # Rarely: the node's primary was trusted earlier, and a replica was quarantined as a precaution
  lift_precautionary_quarantines "${node}"
  record_event node node="${scope}" state=held
  info "Holding ${scope}: it has no primary until its instances have been compared. Its running instances still serve reads"
}

# Records in a local file that a node is held, so that triage.sh and watch.sh can report the hold even without etcd.
write_promotion_hold_file() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# Promotes an instance of a held node, by writing the instance's name to Patroni's leader key. If a script on another
# host has just promoted an instance of that node, the key is left unchanged. That is harmless, because the caller goes
# on to prepare whichever instance the leader key names.
set_patroni_leader_key() {
  local scope="$1" instance="$2"
  # Irreversible: etcdctl txn (writes an instance to /patroni/<node>/leader, which promotes it)
  run etcdctl_timed txn <<END
value("/patroni/${scope}/leader") = "plan-recovery-hold"

put /patroni/${scope}/leader ${instance}


END
  delete_promotion_hold_record "${scope}"
}

# Deletes the etcd keys and the file of a hold that is no longer needed, without promoting anything. Call this for a
# node that has a primary again or no longer exists.
remove_stale_promotion_hold() {
  local scope="$1"
  local leader
  leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
  # Rarely: a held node has been removed from its database
  # Change: etcdctl del /patroni/<node>/leader
  if [[ "${leader}" == 'plan-recovery-hold' ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
  delete_promotion_hold_record "${scope}"
}

# Deletes the promotion holds, if any, of nodes that have just been removed from a database.
remove_holds_of_dropped_nodes() {
  local database="$1" nodes="$2"
  local node
  for node in ${nodes//,/ }; do
    if [[ -e "plan-recovery/holds/${database}:${node}" ]]; then remove_stale_promotion_hold "${database}:${node}"; fi
  done
}

# Deletes the etcd key and the local file that record a node's hold. Patroni's leader key is not touched.
delete_promotion_hold_record() {
  local scope="$1"
  # Change: etcdctl del plan-recovery/holds/<node>
  run etcdctl_timed del "plan-recovery/holds/${scope}"
  run rm -f -- "plan-recovery/holds/${scope}"
}

# Prints each node, as DATABASE:NODE, that is recorded as held either in etcd or in this host's files.
list_recorded_promotion_holds() {
  local records="$1"
  { list_promotion_hold_files && jq -r '.holds | keys[]' <<<"${records}"; } | sort -u | sort -V
}

# Prints the nodes that are still held. Normally only etcd counts, because this host's files in plan-recovery/holds/ are
# outdated once another host ends a hold. But if a rollback has stopped instances, the nodes in those files are printed
# too. They must be held again when the instances start.
list_active_promotion_holds() {
  local records="$1"
  if has_any_file plan-recovery/stopped/*; then
    list_recorded_promotion_holds "${records}"
  else
    jq -r '.holds | keys[]' <<<"${records}"
  fi
}

list_promotion_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
  done
}

# Prints a held node's instances and Patroni state as JSON. Prints nothing if the node is not held or has no instances.
get_held_node() {
  local scope="$1"
  get_nodes_with_replicas \
    | jq -c --arg scope "${scope}" 'select(.scope == $scope and .leader == "plan-recovery-hold" and .instances != [])'
}
