# A backup of the Control Plane does not reflect databases that were created or deleted after it was taken. Once such a
# backup has been restored, these functions find and report those databases. They delete nothing.

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -Rsr --rawfile known /dev/fd/4 '. / "\n" - $known / "\n" - [""] | unique[]' 4<<<"${known}" <<<"${deployed}"
}

# Prints the database of each instance on this host. A Patroni scope (cluster name) has the form DATABASE:NODE.
list_patroni_databases() { list_local_instances | sed 's/:.*//'; }

# Prints SCOPE NAME for each instance that has a patroni.yaml on this host.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '/^(scope|name): / { gsub(/"/, ""); value[$1] = $2 } END { print value["scope:"], value["name:"] }' "${file}" || return
    fi
  done
}

# Records and prints a warning for each instance on this host that was added to its node after the backup. The restored
# etcd has no login for such an instance, so the node picks a primary without considering it, even though it may have
# the newest commits.
warn_of_instances_not_in_backup() {
  local instances unknown scope instance note
  instances=$(read_etcd_database_state | jq -c .instances)
  unknown=$(list_local_instances | jq -Rr --slurpfile known /dev/fd/4 '
    (. / " ") as [$scope, $id] | select(IN($scope; $known[0][].scope) and (IN($id; $known[0][].id) | not))' \
    4<<<"${instances}")
  if [[ -z "${unknown}" ]]; then return 0; fi
  while read -r scope instance; do
    note="${instance} on ${HOST} is not in the backup, and may have been the primary of ${scope}: keep a copy of its \
data before you add it again, which rewinds it"
    # Change: etcdctl put plan-recovery/repairs/<instance> ...
    run etcdctl_timed put "plan-recovery/repairs/${scope%:*}/${instance}" "${note}" </dev/null
    warn "${note}"
  done <<<"${unknown}"
}

describe_database_not_in_backup() {
  local database="$1"
  local stop_advice
  stop_advice=$(describe_how_to_stop_instances "${database}")
  echo "created after the backup, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# Warns about differences between the restored backup and the databases that are really deployed. A difference is not an
# error, because the recovery must continue either way. Verification compares them again when all hosts are back.
report_database_drift() {
  local unknown known database lost advice
  create_marker_file from-backup
  warn_of_instances_not_in_backup
  if ! unknown=$(list_unknown_databases) || ! known=$(list_databases); then
    warn 'could not compare the deployed databases with the backup. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_database_not_in_backup "${database}")
    warn "database ${database} was ${advice}"
  done
  for database in ${known}; do
    if ! lost=$(list_instances_without_data "${database}"); then
      warn "could not check that database ${database} has its data on ${HOST}. Verification will try again"
    elif [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit later changes again, or the next update will revert them'
  fi
}

# Succeeds if a database seems to have been deleted after the backup: the restored backup lists it, but it is not
# deployed, and its instances are stopped although no operator has stopped them.
is_deleted_since_backup() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local created restored deployed stopped
  has_marker_file from-backup || return 1
  # A database that was created after etcd was restored, for example from pgBackRest, cannot be in the backup.
  created=$(jq -r .created_at "${directory}/database.json") || abort
  created=$(date -d "${created}" +%s) || abort
  restored=$(stat -c %Y -- "${RUN_DIR}/from-backup") || abort
  ((created < restored)) || return 1
  is_true '.instances // [] | all(.state == "stopped")' "${directory}/database.json" || return 1
  deployed=$(list_deployed_databases) || abort
  stopped=$(list_stopped_instances "${database}") || abort
  [[ -z "${stopped}" ]] && ! is_listed "${database}" "${deployed}"
}
