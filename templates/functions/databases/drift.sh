# After a restore from a backup, finds the databases that were created or deleted since. Deletes nothing.

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -nr --arg known "${known}" --arg deployed "${deployed}" '$deployed / "\n" - $known / "\n" - [""] | unique[]'
}

# Prints the database id in each patroni.yaml that exists. Its scope is DATABASE:NODE.
list_patroni_databases() {
  local config_files=("$@")
  local file
  for file in "${config_files[@]}"; do
    if [[ -f "${file}" ]]; then sed -nE 's/^scope: "?([^:]+):.*/\1/p' -- "${file}"; fi
  done
}

describe_created_database() {
  local database="$1"
  local stop_advice
  stop_advice=$(describe_stopping_instances "${database}")
  echo "created after the backup, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# Only warns, because the recovery must continue either way. Verification looks again when all hosts are back.
report_database_drift() {
  local unknown known database lost advice
  set_marker from-backup
  if ! unknown=$(list_unknown_databases) || ! known=$(list_databases); then
    warn 'could not compare the deployed databases with the backup. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    warn "database ${database} was ${advice}"
  done
  for database in ${known}; do
    if lost=$(list_lost_instances "${database}") && [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit later changes again, or the next update will revert them'
  fi
}

# Succeeds if nothing is left of a database but its entry in the restored backup.
is_deleted_since_backup() {
  local database="$1"
  local directory deployed stopped
  directory=$(get_database_directory "${database}")
  has_marker from-backup || return 1
  jq -e '.instances // [] | all(.state == "stopped")' "${directory}/database.json" >/dev/null || return 1
  deployed=$(list_deployed_databases) && stopped=$(list_stopped_instances "${database}") || return 1
  [[ -z "${stopped}" ]] && ! is_listed "${database}" "${deployed}"
}

print_deletion_commands() {
  local database="$1"
  info "Only if database ${database} was deleted after the backup, run: bash recover.sh --delete-database ${database}"
}
