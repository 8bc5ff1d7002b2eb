# Deletes a database that has lost every node.
#
# Problem: the API does not remove a host while a database uses it, but deleting the database through the API would wait
# forever for its lost hosts.
# Rule: the operator must name the database in --delete-database or --restore-database. The script then removes the lost
# instances from the Control Plane's state in etcd, and has the API delete the rest.
# Reason: the API then has nothing to do on the lost hosts, and deletes no data directory.

# Succeeds if the database has an instance on a host other than the given hosts.
has_node_on_other_hosts() {
  local database="$1" hosts="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  # shellcheck disable=SC2016  # a jq variable
  is_true --arg hosts "${hosts}" '[.spec.nodes[].host_ids[]] - $hosts / "," != []' "${directory}/request.json"
}

is_database_being_deleted() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  is_true 'has("deleted")' "${directory}/record.json"
}

# Succeeds if the operator has named the database in --delete-database or --restore-database.
is_deletion_confirmed() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--delete-database']:-},${OPTIONS['--restore-database']:-}"
}

# Exits unless --delete-database or --restore-database names each of these databases, which have lost every node.
require_consent_to_delete() {
  local databases=("$@")
  local database unconfirmed='' restorable='' lost='' choices=''
  for database in "${databases[@]}"; do
    if is_database_being_deleted "${database}"; then continue; fi
    if has_backup_repository "${database}" && has_locale "${database}" && ! is_deletion_confirmed "${database}"; then
      warn "database ${database} has a locale in its spec, which the Control Plane cannot restore, so you will have to restore it yourself. Deleting it keeps its backups"
      lost+="${lost:+,}${database}"
    elif has_backup_repository "${database}" && ! has_host_to_restore_on "${database}"; then
      if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
        die 78 "database ${database} cannot be restored, because all of its hosts are retired" \
          'replace one of them instead of retiring it. Or use --delete-database, which keeps its backups, and restore it yourself on another host'
      fi
      warn "all hosts of database ${database} are retired, so you will have to restore it yourself on another host. Deleting it keeps its backups"
      lost+="${lost:+,}${database}"
    elif has_backup_repository "${database}"; then
      restorable+="${restorable:+,}${database}"
      if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
        require_spec_without_locale "${database}"
        require_reachable_repository "${database}"
      fi
    elif is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
      die 78 "database ${database} has no backup repository" "it cannot be restored, so use --delete-database instead of --restore-database"
    else
      warn "database ${database} has no backup repository, so its data is lost unless the disk of one of its nodes comes back"
      lost+="${lost:+,}${database}"
    fi
    if ! is_deletion_confirmed "${database}"; then unconfirmed+="${unconfirmed:+, }${database}"; fi
  done
  if [[ -z "${unconfirmed}" ]]; then return 0; fi
  choices="${restorable:+ --restore-database ${restorable}}${lost:+ --delete-database ${lost}}"
  die 78 "every node of ${unconfirmed} is on a destroyed host, or has no data on ${HOST}" \
    "bring one of those hosts back, or mount the missing disk, if you can. Otherwise add${choices}${restorable:+ (or --delete-database, if there is no backup to restore)}"
}

# Succeeds unless every host of a database is retired. A restored node goes back to one of its own hosts.
has_host_to_restore_on() {
  local database="$1"
  local retired
  retired=$(list_retired_hosts) || abort
  has_node_on_other_hosts "${database}" "${retired}"
}

# Succeeds if the database's spec sets a locale.
has_locale() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  is_true .spec.locale "${directory}/request.json"
}

# Exits if the database's spec has a locale. Control Plane 1.0 introduced that field, but rejects it in a restore.
# Simply omitting the locale would be unsafe: nodes copied later could get a different collation from the restored node.
require_spec_without_locale() {
  local database="$1"
  if has_locale "${database}"; then
    die 78 "database ${database} has a locale, which the Control Plane does not accept in a restore" \
      "name it with --delete-database instead, which keeps its backups and saves its spec. Then create it yourself, with a restore_config for every node and no locale"
  fi
}

describe_database_deletion() {
  local database="$1"
  if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
    echo "Delete database ${database}, which has no node left, so that it can be restored from its backups"
  else
    echo "Delete database ${database}, which has no node left"
  fi
}

delete_database() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local hosts instances nodes
  hosts=$(jq -r '[.spec.nodes[].host_ids[]] | join(",")' "${directory}/request.json")
  hosts=$(select_lost_hosts "${hosts}")
  require_hosts_still_down "${hosts}"
  require_unchanged_spec "${database}"
  delete_old_data_set_aside_keys "${hosts}"
  add_to_summary dropping names="database ${database}"
  record_event deleting database="${database}"
  if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then save_database_restore_request "${database}"; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_state "${database}" --slurpfile request "${directory}/request.json" '.deleted //= $request[0]'
  instances=$(jq -r '.instances[]?.id' "${directory}/database.json")
  delete_instance_etcd_users "${instances}"
  record_closed_nodes "${database}" ''
  remove_database_services "${database}"
  drop_lost_resources_from_etcd "${database}"
  delete_database_through_api "${database}"
  add_to_summary dropped names="database ${database}"
  record_event deleted database="${database}"
  nodes=$(jq -r '[.spec.nodes[].name] | join(",")' "${directory}/request.json")
  remove_holds_of_dropped_nodes "${database}" "${nodes}"
  if ! is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
    info "To create ${database} again, with restore_config if it has backups, see its spec in ${DATA_DIR}/${RUN_DIR}/specs"
  fi
}

delete_database_through_api() {
  local database="$1"
  local task
  remove_psql_service "${database}"
  # Irreversible: DELETE ${RECOVERY_API}/v1/databases/${database}?force=true
  task=$(start_api_task DELETE "/v1/databases/${database}?force=true")
  wait_for "${DEADLINE_TASK}" "the deletion of ${database}" "add --cancel-task ${database}" \
    'absent|failed' probe_database_state "${database}"
  if [[ "${LAST_STATE}" == 'failed' ]]; then
    die 1 "the deletion of ${database} failed" \
      "see GET /v1/databases/${database}/tasks/${task} for the cause, then run this script again"
  fi
}

# Keeps the deletion of a database from waiting for lost hosts. The Control Plane deletes each resource that etcd lists
# for the database. So this cuts that list down to the network, the backup schedules, Patroni's keys in etcd, and the
# monitors and services on hosts that are up. None of these is a directory, so no data is deleted.
drop_lost_resources_from_etcd() {
  local database="$1"
  local healthy stored
  healthy=$(jq -c 'map(select(.status.state == "healthy").id)' <<<"${HOST_RECORDS}")
  stored=$(get_control_plane_etcd_value "/resource_state/${database}" \
    | jq_keep_deletable_resources -c --argjson healthy "${healthy}")
  if [[ -z "${stored}" ]]; then return 0; fi
  # Irreversible: etcdctl put <key root>/resource_state/${database} (bypasses the API, to drop the lost instances)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${stored}"
}

# Saves what is needed to restore a database from its backups. The record stays in etcd, under
# plan-recovery/restore/DATABASE, until the database is back. Its fields are:
#   request        the complete old spec
#   source_node    the node to restore: the one with the latest backup that the Control Plane knows of
# Each attempt to restore the database later sets two more fields:
#   attempt        the id of the attempt's new backup repository. By this id, a rerun recognizes the restored database
#   revised        the old spec, with the versions and the repositories that the attempt uses
save_database_restore_request() {
  local database="$1"
  local request tasks restore
  request=$(get_request_with_ports "${database}") || die_database_unreadable "${database}"
  tasks=$(get_database_tasks "${database}") || die_database_unreadable "${database}"
  restore=$(jq_choose_node_to_restore -nc --arg database "${database}" <<<"${request} ${tasks}")
  # Change: etcdctl put plan-recovery/restore/${database}
  run etcdctl_timed put "plan-recovery/restore/${database}" <<<"${restore}"
}
