# Remembers which servers are set up for the next incident, with backups, monitoring and, on systemd, the start guard.
#
# Problem: that set-up consists of files on the server. A replacement machine lacks them, and no other host can tell.
# Rule: the etcd key plan-recovery/set-up/HOST has each server's state:
#   installed   the install-timer script has run on HOST
#   removed     that script has run with --remove
#   pending     HOST was set up, but has left the cluster. The script has not succeeded on the new machine yet
# Reason: a cluster that was never set up has no such key, so a recovery installs nothing that its owner has not chosen.

# Prints the state of a server's backup and monitoring timers, according to etcd: installed, removed, pending, or
# nothing.
get_timer_state() {
  local host="$1"
  read_etcd get --print-value-only "plan-recovery/set-up/${host}"
}

save_timer_state() {
  local host="$1" state="$2"
  # Change: etcdctl put plan-recovery/set-up/${host}
  run etcdctl_timed put "plan-recovery/set-up/${host}" <<<"${state}"
}

has_backup_timer() { [[ -e "/etc/systemd/system/plan-${CLUSTER}-${HOST}-snapshot.timer" ]]; }

# Succeeds if this server should have backup and monitoring timers, but still lacks them. The argument `state` is the
# value of the etcd key plan-recovery/set-up/HOST. A recovery host on a new machine lacks the timers although its state
# is `installed`. That host was restored from a backup, so no removal has set its state to `pending`.
is_missing_timers() {
  local state="$1"
  [[ "${state}" == 'pending' ]] || { [[ "${state}" == 'installed' ]] && ! has_backup_timer; }
}

# Records in etcd that the replacement for a removed server needs backup timers, if the removed server had them.
# Earlier releases did not record who has timers. Without a record, the removed server is assumed to match this host.
record_replacement_needs_timers() {
  local host="$1"
  local state
  if ! is_one_of "${host}" "${SERVERS[@]}"; then return 0; fi
  state=$(get_timer_state "${host}")
  if [[ "${state}" == 'installed' ]] || { [[ -z "${state}" ]] && has_backup_timer; }; then
    # When: that server had backup timers
    save_timer_state "${host}" pending
  fi
}

# Records in etcd that this server should have backup timers. Call this before the first backup, so that the backup
# includes the record. On a replacement machine, the state stays `pending` until the first backup has succeeded.
record_timers_wanted() {
  local state
  state=$(get_timer_state "${HOST}")
  if is_missing_timers "${state}"; then state='pending'; else state='installed'; fi
  save_timer_state "${HOST}" "${state}"
}

# Records in etcd that this server's backup timers were removed on purpose, so that a recovery does not install them
# again. The timers may be removed while etcd is down, so a failure only causes a warning.
record_timers_removed() {
  export ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${HOST}"]}"
  if ! load_credentials "${DATA_DIR}" || ! save_timer_state "${HOST}" removed; then
    warn 'could not record the removal of the timers in etcd, so a recovery may install them again. Repeat this command once etcd is up'
  fi
}
