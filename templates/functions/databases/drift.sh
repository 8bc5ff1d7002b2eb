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

# The API cannot delete a database whose instances no longer exist, until its resource state stops listing them.
print_deletion_commands() {
  local database="$1"
  local key commands tls_options=''
  key="$(get_key_root)/resource_state/${database}"
  if ((${#API_TLS[@]} > 0)); then printf -v tls_options '%q ' "${API_TLS[@]}"; fi
  commands=$(
    cat <<EOF
Only if database ${database} was deleted after the backup, run this as root to delete its entry again:
    cd ${DATA_DIR@Q} && export PATH=${PATH@Q}
    export ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS@Q} ETCDCTL_CACERT=certificates/ca.crt
    export ETCDCTL_CERT=certificates/etcd-user.crt ETCDCTL_KEY=certificates/etcd-user.key
    export ETCDCTL_USER="\$(jq -r '.etcd_username + ":" + .etcd_password' generated.config.json)"
    etcdctl get -w json ${key@Q} | jq -r '.kvs[0].value' | base64 -d | gzip -cdf |
      jq -c '.state.resources |= with_entries(select(.key | test("^monitor|^scheduler|patroni_cluster")))' |
      etcdctl put ${key@Q}
    curl ${tls_options}-g -X DELETE '${RECOVERY_API}/v1/databases/${database}?force=true'
EOF
  )
  info "${commands}"
}
