# Saves each database node's replication metadata, such as its replication sets and sequences, to etcd. A node that is
# rebuilt after a loss can then be given the same configuration.

# Starts saving each database's replication sets and sequences to etcd in the background. Waits at most 15 s, so that a
# slow database cannot delay copying the new backup off the host. Metadata that takes longer goes into the next backup.
start_saving_node_metadata() {
  mkdir -p -- "${SCRATCH}/databases/all"
  SCRATCH="${SCRATCH}/databases/all" save_metadata_of_databases &
  METADATA_JOB="$!"
  if ! wait_for_process 15 "${METADATA_JOB}"; then
    info 'Some databases have not answered yet. The next backup will include their replication sets and sequences'
  fi
}

has_node_metadata_changed() { [[ -e "${SCRATCH}/databases/all/changed-metadata" ]]; }

# Takes the backup again, to include database metadata (replication sets and sequences) that has just changed in etcd.
# If the second backup fails, keeps the first, which is still valid.
# The backup is a background job so that `set -e` applies to it. Bash ignores `set -e` inside an `if` condition.
repeat_backup() {
  {
    create_backup "$@"
    echo "${MISSING}" >"${SCRATCH}/missing"
  } &
  if wait "$!"; then
    MISSING=$(<"${SCRATCH}/missing")
  else
    remove_partial_backup
    warn "keeping ${BACKUP_FILE} as it was first saved, because updating it has failed. The next backup will include the databases' latest replication sets and sequences"
  fi
}

wait_until_metadata_is_saved() { wait "${METADATA_JOB}" || warn 'could not save the replication sets and sequences of some databases; see the error above'; }

# Saves the replication sets and sequences of the databases to etcd. The order is random, so that every database gets
# its turn even if one backup does not have time for all of them.
save_metadata_of_databases() {
  local databases database deadline cause
  deadline=$(get_deadline "${DEADLINE_FRESH}")
  if ! databases=$(list_databases_to_record | sort -R); then
    warn "could not list the databases, so this backup has their replication sets and sequences as of the previous backup"
    return 0
  fi
  for database in ${databases}; do
    is_before_deadline "${deadline}" || break
    if ! save_node_metadata "${database}"; then
      cause=$(explain_failed_query "${database}")
      warn "could not record the replication sets and sequences of database ${database}: ${cause}"
    fi
  done
}

# Prints the databases for which this server saves the replication metadata during a backup. Each server handles the
# multi-node databases that have an instance on it. The first server also handles those that run only on client hosts.
list_databases_to_record() {
  local databases restoring
  databases=$(get_databases) || return
  restoring=$(get_keys_below plan-recovery/restore/ | jq -r 'keys | join(",")') || return
  jq_list_databases_to_record -r --arg host "${HOST}" --arg servers "${SERVERS[*]}" --arg restoring "${restoring}" \
    <<<"${databases}"
}
