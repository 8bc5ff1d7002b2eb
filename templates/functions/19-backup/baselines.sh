# Records what each database node is like, so that one that is rebuilt after a loss can be made the same again.

# etcd has been saved by now, and its off-host copy goes ahead after 15 s. What is recorded later is in the next backup.
start_recording_baselines() {
  mkdir -p -- "${SCRATCH}/databases/all"
  SCRATCH="${SCRATCH}/databases/all" record_baselines &
  BASELINE_JOB="$!"
  if ! timeout --foreground 15 tail --pid "${BASELINE_JOB}" --sleep-interval 0.1 --follow /dev/null; then
    info 'Some databases have not answered yet. The next backup will have their records'
  fi
}

has_changed_baselines() { [[ -e "${SCRATCH}/databases/all/changed-baseline" ]]; }

# The first archive is good, so it is kept and copied if this fails. A job, unlike a condition, stops at its first error.
repeat_backup() {
  {
    create_backup "$@"
    echo "${MISSING}" >"${SCRATCH}/missing"
  } &
  if wait "$!"; then
    MISSING=$(<"${SCRATCH}/missing")
  else
    remove_partial_backup
    warn "keeping ${BACKUP_FILE} as it was first saved. The next backup will have the records"
  fi
}

wait_for_baselines() { wait "${BASELINE_JOB}" || warn 'could not record every database, for the reason above'; }

# With too many databases for its time limit, each backup takes others.
record_baselines() {
  local databases database deadline
  deadline=$(get_deadline "${DEADLINE_FRESH}")
  if ! databases=$(list_databases_to_record | sort -R); then
    warn "could not list the databases, so this backup has their replication sets and sequences as of the last one"
    return 0
  fi
  for database in ${databases}; do
    is_before "${deadline}" || break
    if ! record_baseline "${database}"; then
      warn "could not record the replication sets and sequences of database ${database}: plan-recovery/log says why"
    fi
  done
}

# Each server takes the replicated databases that it has an instance of. The first also takes those on client hosts.
list_databases_to_record() {
  local databases restoring
  databases=$(get_databases) || return
  restoring=$(get_keys_below plan-recovery/restore/ | jq -r 'keys | join(",")') || return
  jq_list_databases_to_record -r --arg host "${HOST}" --arg servers "${SERVERS[*]}" --arg restoring "${restoring}" \
    <<<"${databases}"
}
