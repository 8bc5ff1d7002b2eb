# A host that returns with its disk may still have the data of instances that were dropped while it was away. The
# Control Plane would start a new instance on that stale data, and the copy of the node would never finish. So a host
# gets an instance back only after recording that its old data is set aside. If a new node starts on old data anyway,
# the script cancels the database update.

# Exits unless each of the hosts has set aside the data directories of the instances that were dropped from it.
require_old_data_moved_aside() {
  local database="$1" hosts="$2"
  local cleared host
  cleared=$(list_hosts_with_old_data_set_aside)
  if is_listed "${HOST}" "${hosts}"; then
    check_pending_instance_cleanup
    if [[ -z "${PENDING_INSTANCE_CLEANUP}" ]]; then cleared+=" ${HOST}"; fi
  fi
  for host in ${hosts}; do
    if is_listed "${host}" "${cleared}"; then continue; fi
    die 78 "${host} may still have the data of a dropped instance of database ${database}. The new instance would start on that data" \
      "on ${host}, run bash recover.sh, which sets that data aside. Then continue here"
  done
}

# Keeps a new instance from starting on old data. Exits if the next step would use a host that may still have such data.
# Two cases need no check:
# - --rebuild dropped the node from a running host, so the Control Plane has deleted the data.
# - An earlier run has already sent the database update, so this run can only wait for it.
require_no_stale_instance_data() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local hosts kind resumed
  hosts=$(jq -nr 'input.hosts as $recorded | input.actions[0].hosts[]? | . as $host
    | select($recorded[$host] | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not))' \
    "${directory}"/{record,addition-plan}.json)
  if [[ -z "${hosts}" ]]; then return 0; fi
  kind=$(read_addition_plan "${database}" '.actions[0].kind')
  write_update_request "${database}" "${kind}"
  resumed=$(find_update_to_resume "${database}" "${kind}")
  if [[ -z "${resumed}" ]]; then require_old_data_moved_aside "${database}" "${hosts}"; fi
}

# Cancels the database update and exits if a new node has started on old data, because its copy would never finish. This
# can happen if the old disk was mounted after its host was checked, or if an older release of these scripts began the
# copy. Data counts as old if initdb ran at least 60 s before the instance was created, which allows for clock skew.
cancel_copy_on_old_data() {
  local path="$1" database="$2"
  local current copies node host initialized created
  current=$(get_database "${database}" 3>/dev/null) || return 0 # retried at the next progress report
  copies=$(jq -nr 'input as $copies | input as {$instances} | $copies[] | select(.initialized_at) as $copy
    | [$instances[]? | select(.node_name == $copy.node)] | min_by(.created_at) | values
    | "\(.node_name) \(.host_id) \($copy.initialized_at) \(.created_at)"' "${SCRATCH}/copies.json" - <<<"${current}")
  while read -r node host initialized created && [[ -n "${node}" ]]; do
    created=$(date -d "${created}" +%s) || continue
    if ((initialized > created - 60)); then continue; fi
    delete_old_data_set_aside_keys "${host}"
    cancel_task "${database}" "${path##*/}"
    die 1 "${database}:${node} has started on its old data on ${host}, so its copy cannot finish" \
      'if you need rows that only the old node had, dump them now (see Closed nodes in replacing-hosts.md). Then run this script again, which deletes that data and copies the node'
  done <<<"${copies}"
}
