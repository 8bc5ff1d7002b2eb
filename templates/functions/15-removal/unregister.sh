# Removes a lost host from the Control Plane, without touching any database.
#
# Problem: since Control Plane 1.0, DELETE /v1/hosts updates every database. That starts stopped instances and can
# restart the others. If one of those updates fails, the host stays registered, and its replacement cannot join.
# Rule: the script deletes from etcd what that request would delete: the host's etcd member and user, its two
# certificates, its status and its record. The record goes last, so an interrupted run is repeated.
# Reason: these keys are the same in every release since 0.6, and the API's list of hosts confirms the result.

# Exits with "already done" if the host's removal is complete. Four things must be gone: the host's record in the
# Control Plane, its etcd member, its instances, and the operator's saved decision to replace or retire it.
exit_if_host_removed() {
  local host="$1"
  local state members record
  state=$(probe_host_record "${host}")
  members=$(get_etcd_members_of_host "${host}")
  if [[ "${state}" != 'absent' || -n "${members}" ]] || has_lost_instances_in_databases "${host}"; then return 0; fi
  record=$(get_recovery_status_from_etcd)
  load_lost_host_decisions "${record}"
  if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then exit_already_done; fi
}

remove_host_from_cluster() {
  local host="$1"
  local state
  clear_finished_removal_updates
  state=$(probe_host_record "${host}")
  if [[ "${state}" == 'absent' ]]; then
    remove_etcd_member "${host}" # a failed join can leave one behind
    return
  fi
  require_host_still_lost "${host}"
  require_no_unexpected_instances "${host}"
  # Rarely: a database could not drop the host
  record_lost_host_in_unfinished_databases "${host}"
  record_replacement_needs_timers "${host}"
  # Change: etcdctl del plan-recovery/retired/${host}
  run etcdctl_timed del "plan-recovery/retired/${host}"
  remove_etcd_member "${host}"
  delete_host_from_etcd "${host}"
  wait_for "${DEADLINE_FRESH}" "${host} to leave the host list" \
    "if its Control Plane is running somewhere, stop it. Otherwise send DELETE ${RECOVERY_API}/v1/hosts/${host}" \
    absent probe_host_record "${host}"
}

# Exits unless a host is still down. The status is 75 (try again). The checks' usual status 78 (refused, nothing
# changed) would be wrong, because earlier steps have already made changes.
require_host_still_lost() {
  local host="$1"
  (require_hosts_still_down "${host}") || exit_with_retry_status "$?"
  require_no_disk_to_leave_behind "${host}"
}

# Exits if a host has an instance of a database that this run has believed to be free of that host.
require_no_unexpected_instances() {
  local host="$1"
  local databases
  databases=$(read_etcd_database_state | jq -r --arg host "${host}" --arg failed "${FAILED_JOBS:-}" \
    '[.instances[] | select(.host == $host).database] - $failed / "," | unique | join(", ")')
  if [[ -n "${databases}" ]]; then
    die 75 "${host} still has an instance of ${databases}" 'run this script again, so that it reads the databases again'
  fi
}

# Deletes a host's login, certificates and records. If the certificates stayed, the Control Plane would hand them to the
# replacement machine, with the old machine's keys and addresses.
delete_host_from_etcd() {
  local host="$1"
  local key
  # Irreversible: etcdctl user delete host-${host}
  delete_etcd_user "host-${host}"
  for key in "principals/host:${host}:"etcd-{user,server} {host_statuses,hosts}/"${host}"; do
    # Irreversible: etcdctl del <key root>/{principals,host_statuses,hosts}/<host> (bypasses the API, to remove the host without updating every database)
    run etcdctl_timed del "${KEY_ROOT}/${key}"
  done
}

# Exits with 75 (try again) in place of a failed check's own exit status. If the check has crashed instead of calling
# `die`, reports an unexpected error.
exit_with_retry_status() {
  local status="$1"
  is_die_exit_status "${status}" || fail_with "${status}" || abort
  exit 75
}

remove_etcd_member() {
  local host="$1"
  local member_ids member_id
  member_ids=$(get_etcd_members_of_host "${host}" | awk '{ print $1 }')
  for member_id in ${member_ids}; do
    # Irreversible: etcdctl member remove <the member of ${host}>
    run etcdctl_timed member remove "${member_id}"
  done
}

# Succeeds if --retire names the host, but etcd does not yet record that the host will never be replaced.
is_retirement_pending() {
  local host="$1"
  local retired
  is_listed "${host}" "${OPTIONS[--retire]:-}" || return 1
  retired=$(read_etcd get --print-value-only "plan-recovery/retired/${host}") || abort
  [[ -z "${retired}" ]]
}

# Prints the hosts that no machine will replace, separated by commas: those in --retire, and those that etcd lists.
list_retired_hosts() {
  local recorded
  recorded=$(read_etcd get --prefix --keys-only plan-recovery/retired/ | sed -n 's|.*/||p' | paste -sd ,) || return
  echo "${OPTIONS[--retire]:-},${recorded}"
}

record_host_retirement() {
  local host="$1"
  # Change: etcdctl put plan-recovery/retired/${host}
  run etcdctl_timed put "plan-recovery/retired/${host}" <<<yes
}
