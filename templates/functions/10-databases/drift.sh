# Reports databases and instances that were created or deleted after the restored etcd data was written. The restored
# data can be that old if it came from a backup, or from a server that a network partition had cut off. These functions
# delete nothing.

# Succeeds if the restored etcd data may lack changes that the old cluster made. Works only on the recovery host.
may_have_missed_changes() {
  has_recorded_step from-backup || { has_recovery_file source && ! is_restored_data_current; }
}

# Prints a phrase for warnings, such as "after the backup": the period whose changes the restored etcd data lacks.
describe_time_of_missed_changes() {
  if has_recorded_step from-backup; then echo 'after the backup'; else echo "while ${RECOVERY_HOST} was cut off"; fi
}

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -Rsr --rawfile known /dev/fd/4 '. / "\n" - $known / "\n" - [""] | unique[]' 4<<<"${known}" <<<"${deployed}"
}

# Prints the database of each instance on this host. A Patroni scope (cluster name) has the form DATABASE:NODE.
list_patroni_databases() { list_local_instances | sed 's/:.*//'; }

# Prints SCOPE NAME PORT for each instance that has a patroni.yaml on this host. PORT is that of Patroni's API.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '{ gsub(/"/, "") } /^[a-z]/ { section = $1; value[$1] = $2 }
        section == "restapi:" && $1 == "listen:" { port = $2; gsub(/^.*:|[^0-9]/, "", port) }
        END { print value["scope:"], value["name:"], port }' "${file}" || return
    fi
  done
}

# Warns about each instance on this host that is missing from the restored etcd data, and saves the warning in etcd.
# Such an instance may have the newest commits, but it has no etcd user, so its node chooses a primary without it.
warn_of_unknown_instances() {
  local instances unknown when scope instance warning
  instances=$(read_etcd_database_state | jq -c .instances)
  unknown=$(list_local_instances | jq -Rr --slurpfile known /dev/fd/4 '
    (. / " ") as [$scope, $id] | select(IN($scope; $known[0][].scope) and (IN($id; $known[0][].id) | not))' \
    4<<<"${instances}")
  if [[ -z "${unknown}" ]]; then return 0; fi
  when=$(describe_time_of_missed_changes)
  while read -r scope instance _; do
    warning="${instance} on ${HOST} was added ${when}, and may have been the primary of ${scope}. Keep a copy of its \
data, because adding the instance again rewinds it"
    # Change: etcdctl put plan-recovery/repairs/<instance> ...
    run etcdctl_timed put "plan-recovery/repairs/${scope%:*}/${instance}" "${warning}" </dev/null
    warn "${warning}"
  done <<<"${unknown}"
}

# Prints the text that follows "database NAME was" in a warning about a deployed database that the restored etcd data
# lacks. The text gives the cause, and says how to make the Control Plane adopt the database.
describe_unknown_database() {
  local database="$1"
  local when stop_advice
  when=$(describe_time_of_missed_changes) || return
  stop_advice=$(describe_how_to_stop_instances "${database}")
  echo "created ${when}, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# Warns about deployed instances and databases that are missing from the restored etcd data. This is only a warning,
# because the recovery must continue either way. Verification repeats the check when all hosts are back.
report_unknown_databases() {
  local unknown database advice
  warn_of_unknown_instances
  if ! unknown=$(list_unknown_databases); then
    warn 'could not compare the deployed databases with the restored data. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_unknown_database "${database}")
    warn "database ${database} was ${advice}"
  done
}

# Warns about every difference between the restored backup and the databases that are really deployed.
report_database_drift() {
  local known database lost
  record_step from-backup
  report_unknown_databases
  if ! known=$(list_databases); then
    warn "could not check that the databases in the backup have their data on ${HOST}. Verification will try again"
    return 0
  fi
  for database in ${known}; do
    if ! lost=$(list_instances_without_data "${database}"); then
      warn "could not check that database ${database} has its data on ${HOST}. Verification will try again"
    elif [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit newer spec changes again, or the next update will revert them'
  fi
}

# Succeeds if a database in the restored backup seems to have been deleted since. Such a database is no longer deployed,
# and all of its instances are stopped although no operator has stopped them.
is_deleted_since_backup() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local created restored deployed stopped
  has_recorded_step from-backup || return 1
  # A database that was created after etcd was restored, for example from pgBackRest, cannot be in the backup.
  created=$(jq -r .created_at "${directory}/database.json") || abort
  created=$(date -d "${created}" +%s) || abort
  restored=$(get_step_time from-backup) || abort
  ((created < restored)) || return 1
  is_true '.instances // [] | all(.state == "stopped")' "${directory}/database.json" || return 1
  deployed=$(list_deployed_databases) || abort
  stopped=$(list_stopped_instances "${database}") || abort
  [[ -z "${stopped}" ]] && ! is_listed "${database}" "${deployed}"
}
