# Exits unless any rollback that was begun on this host has finished.
# Sets RUN_DIR, the directory for this recovery's state. Reuses the directory of an unfinished attempt, or else chooses
# a new one. The recovery's ID cannot decide this, because a joining host has no etcd user yet to read the ID with.
select_run_directory_for_join() {
  select_latest_recovery_dir
  require_no_partial_rollback
  if is_recovery_abandoned || is_recovery_in_state rejoined; then select_next_recovery_dir; fi
}

# Succeeds if the restored cluster lists a host as healthy, and that host serves the API.
has_joined() {
  local host="$1" api_url="$2"
  local api_state
  [[ $'\n'"${HOST_STATES}" == *$'\n'"${host} healthy "* ]] || return
  api_state=$(probe_api "${api_url}") || abort
  [[ "${api_state}" == 'serving' ]]
}

# Exits unless the Control Plane has no record of the joining host, so that the host can join as a new one.
require_host_not_registered() {
  local host="$1"
  if is_registered "${host}"; then
    die 78 "the cluster still has a host record for ${host}" \
      "if ${host} has its data, run bash recover.sh there. If it is a new machine, ${REJOIN_ADVICE}"
  fi
}

# Sets the given old Control Plane files aside, so that this host can join the cluster as a new host.
prepare_host_to_join_as_new() {
  begin_or_resume_recovery
  record_machine_id
  record_step cleared
  set_aside "$@"
  enable_sync_writes_for_credentials
}

# Joins the uninitialized Control Plane at the given URL to the cluster. The join token is passed on without being
# parsed, because its format differs between Control Plane releases.
join_cluster() {
  local api_url="$1"
  local http_status
  wait_for "${DEADLINE_API}" "the API at ${api_url}" \
    'check that the Control Plane or its image is installed there, and read its log' uninitialized probe_api "${api_url}"
  require_joinable_version "${api_url}"
  if ! api_get /v1/cluster/join-token >"${SCRATCH}/join-token"; then
    die 75 "${RECOVERY_API} returned no join token" 'run this script again in a minute'
  fi
  # Change: POST <the API of the joining host>/v1/cluster/join
  run api_request "${DEADLINE_JOIN}" -S -w '\n%{http_code}' -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/join-token" "${api_url}/v1/cluster/join" || is_http_or_network_error || abort
  http_status=$(tail -n 1 -- "${SCRATCH}/output")
  if [[ "${http_status}" != 204 ]]; then
    die_timed_out "the join failed: $(<"${SCRATCH}/output")" \
      "make sure that every voting member is up, and run this script again. If the error says that a member or peer URL already exists, ${REJOIN_ADVICE}"
  fi
}

# Waits until this server is a voting member and healthy, and reports how many failures the cluster can now tolerate.
verify_rejoined_server() {
  local count
  flush_credentials
  wait_for "${DEADLINE_JOIN}" "${HOST} to become a voting member" \
    "check the log of ${SERVICE}, and that every server can reach ${PEER_URL}" voter probe_etcd_member_role "${HOST}"
  wait_for_healthy_hosts "${HOST}"
  count=$(get_voters | wc -l)
  report_fault_tolerance "${count}"
}

report_split_brain() {
  local host="$1"
  record_event split-brain hosts="${host}"
  warn "split brain: ${host} is serving the old cluster. Finish bash recover.sh there, or power it off now"
  report_data_loss 'Data loss' "whatever the old cluster accepted on ${host}. Those changes remain in the etcd/ directory that is set aside there"
}

# Warns if this host has too little disk space for the instances that it will get back. Their sizes were recorded when
# the host was removed. The check runs on the new machine itself, because no other host can see its disk.
check_disk_space_for_instances() {
  local needed directory free
  needed=$(get_keys_below plan-recovery/removed/ \
    | jq --arg host "${HOST}" '[.[] | (.size // 0) * (.hosts[$host].instances | length)] | add // 0 | . / 1048576 | ceil')
  directory=$(get_instance_parent_directory)
  free=$(get_free_space "${directory}")
  free=$((free / 1024))
  if ((needed > free)); then
    warn "the databases of ${HOST} need ${needed} MB, but ${directory} has ${free} MB free. Make room before they are copied"
  fi
}
