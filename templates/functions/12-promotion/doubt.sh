# Makes a recovery more cautious when evidence arrives after phase 3 has decided which nodes to hold.
#
# Problem: the old cluster may run again at any time, and a replica may take over there. The operator then powers its
# servers off, and no later probe sees it. The operator may also withdraw --no-partition.
# Rule: until phase 4 has announced the recovery, every node with replicas is held after all. From then on, a node keeps
# its primary, but a node that is still held waits for all of its instances.
# Reason: after the announcement, applications have written to the primaries, so a hold would only add an outage. The
# instances on lost hosts are quarantined, which keeps their commits.

# Succeeds if the operator has asked to hold promotions, or if this host has seen the old cluster go on without it.
has_reason_to_doubt_primaries() { [[ -n "${OPTIONS['--hold-promotions']:-}" ]] || has_seen_old_cluster_leader; }

# Succeeds if phase 4 has to hold every node with replicas, although the restore plan keeps their primaries.
must_hold_all_nodes_after_all() {
  if is_service_start_allowed || has_recorded_step held-all; then return 1; fi
  has_recorded_step doubted || { has_reason_to_doubt_primaries && is_restored_data_current; }
}

# Holds every node with replicas, through a temporary etcd that Patroni cannot reach. The Control Plane is stopped
# first, because an earlier run of phase 4 may have started it.
hold_all_nodes_after_all() {
  local nodes node
  record_step_once started # phases 1 to 3 must not run again, because they would trust the primaries again
  record_step_once doubted
  stop_service
  # Change: etcd --data-dir etcd ... (temporary, with clients on loopback)
  start_temporary_etcd "${RUN_DIR}/etcd.log" etcd "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    || die 78 'etcd exited on the restored data' "check ${DATA_DIR}/${RUN_DIR}/etcd.log, then run this script again"
  nodes=$(get_nodes_with_replicas)
  while read -r node; do
    if [[ -n "${node}" ]]; then block_node_promotion "${node}" '' </dev/null; fi
  done <<<"${nodes}"
  stop_temporary_etcd
  set_restored_data_owner etcd
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  record_step held-all
}

# Clears every hold's list of fenced hosts, so that each promotion waits for the instances on those hosts after all.
make_holds_wait_for_fenced_hosts() {
  local scopes scope
  scopes=$(get_keys_below plan-recovery/holds/ | jq -r 'to_entries[] | select(.value.fenced[0]).key')
  for scope in ${scopes}; do
    # Change: etcdctl put plan-recovery/holds/<node> ... (the node waits for its fenced hosts after all)
    run etcdctl_timed put "plan-recovery/holds/${scope}" '{"fenced":[]}'
  done
}
