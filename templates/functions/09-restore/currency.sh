# This host's etcd data may have missed a Patroni failover, and restoring it could then promote a former primary and
# discard newer commits. So the data counts as current only if no failover can be missing from it. Otherwise phase 3
# holds (blocks promotion on) every node that has replicas.

# Sets IS_DATA_CURRENT to yes if the local etcd member answers that it has no leader. That answer proves that the member
# has been running since it last had one, because a member that restarts without quorum serves no clients. A restarted
# member may have missed failovers while it was down. Phase 1 stops etcd, so a retry uses the saved result.
check_etcd_data_up_to_date() {
  local source="$1"
  local has_leader
  IS_DATA_CURRENT='no'
  if [[ "${source}" == 'backup' || -n "${OPTIONS['--hold-promotions']:-}" ]] || has_marker_file hold-promotions; then
    return 0
  fi
  has_leader=$(probe_leader "${CLIENT_URL}")
  if [[ "${source}:${has_leader}" == 'local:no' ]] || was_etcd_data_up_to_date; then IS_DATA_CURRENT='yes'; fi
}

# Succeeds if an earlier attempt at phase 1 found that this host's etcd data has missed no Patroni failover, and the
# etcd revision has not grown since. Once phase 2 has moved that data aside, the revision is no longer checked.
was_etcd_data_up_to_date() {
  local revision
  has_marker_file current || return 1
  if is_original_etcd_moved_aside; then return 0; fi
  revision=$(get_own_revision) || abort
  [[ -n "${revision}" ]] && ((revision <= $(<"${RUN_DIR}/current")))
}

save_etcd_data_up_to_date_flag() {
  if [[ "${IS_DATA_CURRENT}" == 'yes' ]]; then
    run write_file "${RUN_DIR}/current" <"${RUN_DIR}/revision"
  elif has_marker_file current; then
    # An earlier attempt found the etcd data up to date, but now it may have missed a failover. Phase 3 may already have
    # trusted the primaries that etcd records, so make it run again, to block promotion on their nodes.
    run rm -f -- "${RUN_DIR}"/*-rewrite-on-*.done "${RUN_DIR}/current"
  fi
}
