# Supports replacing a host in a cluster that has kept its quorum. The scripts that remove and add hosts need a recovery
# ID in etcd. Normally phase 4 writes that ID, but no phase runs in such a cluster, so these functions write it.

# Exits unless the cluster has quorum, is not split in two, and has no unfinished recovery.
# The cluster need not have been restored by this bundle, as it must be for require_restored_cluster. If it was not,
# this function sets MUST_PUBLISH_RECOVERY_ID, because the scripts need a recovery ID in etcd. It also does so if that
# recovery has ended, so that the loss of TARGET inherits none of its acceptances, saved specs or excused failures.
require_cluster_with_quorum() {
  local published record
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  published=$(get_recovery_id_from_etcd) \
    || die 75 "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again in a minute'
  if is_recovery_of_this_bundle "${published}"; then
    require_restored_cluster
    load_host_records
    record=$(get_recovery_status_from_etcd)
    if is_new_incident "${record}" "${TARGET}"; then
      select_latest_recovery_dir
      select_next_recovery_dir
      MUST_PUBLISH_RECOVERY_ID='yes'
    fi
    return
  fi
  select_latest_recovery_dir
  require_no_partial_rollback
  if [[ -d "${RUN_DIR}" ]]; then select_next_recovery_dir; fi
  require_no_unfinished_recovery
  require_no_split_cluster "${published}"
  MUST_PUBLISH_RECOVERY_ID='yes'
}

# Exits if the cluster may be split in two. There are two signs: a server is registered but has no vote in etcd, or a
# server reports a different recovery ID. Either sign can mean that another bundle's recovery is unfinished. This host
# might then be in the old cluster.
require_no_split_cluster() {
  local published="$1"
  local voters host other
  load_host_records
  voters=$(get_voters)
  probe_etcd_servers "${OTHER_SERVERS[*]}"
  for host in "${OTHER_SERVERS[@]}"; do
    if is_registered "${host}" && ! is_listed "${host}" "${voters}"; then
      die 78 "${host} is not a voting member, so a recovery may be unfinished" \
        'finish that recovery with recover.sh, from the bundle that began it'
    fi
    if is_registered "${host}" && may_lead_other_cluster "${host}"; then
      die 75 "could not tell whether ${host} serves the same cluster as this host" \
        "run this script again in a minute. If ${host} still hangs, restart its Control Plane, or power it off"
    fi
    if [[ "${STATE_OF["${host}"]}" != 'serving' ]]; then continue; fi
    other=$(ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${host}"]}" get_recovery_id_from_etcd) \
      || die 75 "could not tell whether ${host} serves the same cluster as this host" \
        'run this script again in a minute'
    if [[ "${other}" != "${published}" ]]; then
      die 78 "split brain: ${host} and ${HOST} serve different clusters" \
        'run bash recover.sh, without options, on the servers that have not rejoined since the recovery'
    fi
  done
}

# Succeeds if a server has not shown a leader in the latest probe, but may just be slow, and may belong to another
# cluster. A server that lists this host as a voting member belongs to this cluster.
may_lead_other_cluster() {
  local host="$1"
  case "${STATE_OF["${host}"]}:${HAS_LEADER_OF["${host}"]}" in
    unknown:*) return 0 ;;
    running:silent) ! is_listed "${HOST}" "${VOTERS_OF["${host}"]}" ;;
    *) return 1 ;;
  esac
}

# Writes a new recovery ID to etcd, for replacing a host in a cluster that has kept its quorum.
publish_replacement_recovery_id() {
  local recovery_id
  recovery_id=$(generate_recovery_id)
  run mkdir -p -- "${RUN_DIR}"
  record_step quorum-intact # Tells later scripts that there is nothing to roll back or resume here.
  record_preexisting_failures
  # Change: etcdctl put plan-recovery ...
  run etcdctl_timed put plan-recovery "${recovery_id}"
}
