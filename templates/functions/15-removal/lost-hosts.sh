# Lets a lost host leave the cluster although one of its databases could not drop it.
#
# Problem: a database can stay broken or held for days. Until the lost host is removed, its replacement cannot join, and
# etcd lacks a voting member. Once the replacement has joined under the same name, the lost instances seem to be on it.
# Rule: such a database keeps the host in the field `lost_hosts` of its record in etcd, and the lost instances lose
# their etcd logins. A later run drops them, before it gives the replacement anything of that database.
# Reason: Patroni does not start without its login, so an instance that still has none cannot have accepted a write.

# Prints the lost hosts that a database still uses: those in the argument, and those that have left the cluster earlier.
list_lost_hosts_of_database() {
  local database="$1" named_hosts="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq_list_lost_hosts -nr --arg named "${named_hosts}" "${directory}"/{database,record}.json - <<<"${HOST_RECORDS}"
}

# Succeeds if a host has left the cluster, but a database that still exists has not dropped that host yet.
has_lost_instances_in_databases() {
  local host="$1"
  local records databases
  if is_registered "${host}"; then return 1; fi
  records=$(get_keys_below plan-recovery/removed/) || abort
  databases=$(list_databases) || abort
  # shellcheck disable=SC2016  # jq variables
  is_true --arg host "${host}" --arg databases "${databases}" \
    'any(.[$databases / "\n" | .[]].lost_hosts[]?; . == $host)' <<<"${records}"
}

# Exits unless every database can drop the host, or nothing shows that the host still has its disk. The instances on
# such a disk may be the way out of a database's problem, so the host stays in the cluster.
require_no_disk_to_leave_behind() {
  local host="$1"
  local sign
  if [[ -z "${FAILED_JOBS:-}" ]]; then return 0; fi
  sign=$(describe_running_old_machine "${host}")
  if [[ -z "${OPTIONS['--quorum-intact']:-}" ]] && is_listed "${host}" "${REJOINING_HOSTS}"; then sign='it is expected back'; fi
  if [[ -z "${sign}" ]]; then return 0; fi
  info "${host} stays in the cluster until every database has dropped it, because it seems to have its disk: ${sign}"
  exit_if_jobs_failed
}

# Records a host as lost in each database that has failed to drop it, and revokes the logins of its instances there.
record_lost_host_in_unfinished_databases() {
  local host="$1"
  local database hosts instances
  for database in ${FAILED_JOBS:+${FAILED_JOBS//,/ }}; do
    hosts=$(list_lost_hosts_of_database "${database}" "${host}")
    if ! is_listed "${host}" "${hosts}"; then continue; fi
    # shellcheck disable=SC2016  # a jq variable
    edit_removal_state "${database}" --arg host "${host}" '.lost_hosts |= (. + [$host] | unique)'
    instances=$(list_instances_on_host "${host}" | awk -v database="${database}" '$1 == database "" { print $2 }')
    delete_instance_etcd_users "${instances}"
    delete_old_data_set_aside_keys "${host}"
  done
}

# Prints those of the given hosts that a database has not recorded as lost. A recorded host may already have been
# replaced, and what is known about its new machine must not be forgotten.
omit_recorded_lost_hosts() {
  local database="$1" hosts="$2"
  jq -r --arg hosts "${hosts}" '$hosts / "," - (.lost_hosts // []) | join(",")' \
    "${SHARED_SCRATCH}/databases/${database}/record.json"
}

# Deletes the specs of a database's instances and services on those of the given hosts that are no longer registered.
# When an update drops such an instance, it looks up the host to release the ports in that spec, and so would fail.
forget_ports_on_unregistered_hosts() {
  local database="$1" hosts="$2"
  local keys key
  keys=$(jq_list_orphaned_specs -nr --arg hosts "${hosts}" "${SHARED_SCRATCH}/databases/${database}/database.json" - \
    <<<"${HOST_RECORDS}")
  # Change: etcdctl del <key root>/{instance_specs,service_instance_specs}/<instance> (bypasses the API, to let the update drop that instance)
  for key in ${keys}; do run etcdctl_timed del "${KEY_ROOT}/${key}"; done
}

# Exits if an instance that was recorded as lost has a login again, unless --data-lost names its database. Somebody
# else's update has then created that instance on the replacement machine, where it may have accepted writes.
require_lost_instances_not_recreated() {
  local database="$1"
  local hosts instances users instance
  hosts=$(list_lost_hosts_of_database "${database}" '')
  if [[ -z "${hosts}" ]] || is_listed "${database}" "${OPTIONS['--data-lost']:-}"; then return 0; fi
  instances=$(jq -r --arg hosts "${hosts}" '.instances[]? | select(IN(.host_id; $hosts / "," | .[])).id' \
    "${SHARED_SCRATCH}/databases/${database}/database.json")
  users=$(read_etcd user list)
  for instance in ${instances}; do
    if is_listed "instance-${instance}" "${users}"; then
      die 78 "${instance} was lost with its host, but an update of database ${database} has created it again, and it is not running" \
        "start it if it has data. Only if it has none, add --data-lost ${database}"
    fi
  done
}

# Tells the operator, for the confirmation prompt, which databases this run leaves as they are. If the run removes a
# host, which is the optional argument, then their instances on that host can never return.
announce_databases_left_for_later() {
  local host="${1:-}"
  local database hosts
  for database in ${FAILED_JOBS:+${FAILED_JOBS//,/ }}; do
    announce_planned_effect "${database}" left 'is not updated for now, because of the error above'
    hosts=$(list_lost_hosts_of_database "${database}" "${host}")
    if is_listed "${host:-none}" "${hosts}"; then
      announce_planned_effect "${database}" "locked-out:${host}" "loses what it has on ${host} all the same: those instances can never start again"
      add_irreversible_effect "locking out the instances of ${database} on ${host}"
    fi
  done
}
