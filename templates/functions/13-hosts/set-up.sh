# Remembers which servers are set up for the next incident, with backups, monitoring and, on systemd, the start guard.
#
# Problem: those are files on the server, so a replacement lacks them, and no other host can see that.
# Rule: the etcd key plan-recovery/set-up/HOST is `installed` once the install-timer script has run on HOST, and
# `removed` once it has run with --remove. Removing the host from the cluster changes `installed` to `pending`, until
# the install-timer script succeeds on the new machine.
# Reason: a cluster that was never set up has no such key, so a recovery installs nothing that its owner has not chosen.

get_set_up_state() {
  local host="$1"
  read_etcd get --print-value-only "plan-recovery/set-up/${host}"
}

save_set_up_state() {
  local host="$1" state="$2"
  # Change: etcdctl put plan-recovery/set-up/${host}
  run etcdctl_timed put "plan-recovery/set-up/${host}" <<<"${state}"
}

has_backup_timer() { [[ -e "/etc/systemd/system/plan-${CLUSTER}-${HOST}-snapshot.timer" ]]; }

# Succeeds if this server should have backup and monitoring timers, but still lacks them. `state` is the value of its
# etcd key plan-recovery/set-up/HOST. That can be `installed` although the timers are missing: a recovery host that has
# restored a backup on a new machine was never removed from the cluster, so its key did not change to `pending`.
is_set_up_due() {
  local state="$1"
  [[ "${state}" == 'pending' ]] || { [[ "${state}" == 'installed' ]] && ! has_backup_timer; }
}

# If a server that is being removed had backup timers, records in etcd that its replacement needs them too. Earlier
# releases did not record which servers have timers. If etcd does not say, the server is assumed to match this host.
record_replacement_needs_timers() {
  local host="$1"
  local state
  if ! is_one_of "${host}" "${SERVERS[@]}"; then return 0; fi
  state=$(get_set_up_state "${host}")
  if [[ "${state}" == 'installed' ]] || { [[ -z "${state}" ]] && has_backup_timer; }; then
    # When: that server had backup timers
    save_set_up_state "${host}" pending
  fi
}

# Records in etcd that this server has backup timers. This is done before the first backup, so that the backup includes
# that key. On a replacement for a server that had timers, the key stays `pending` until that backup has succeeded.
record_timers_wanted() {
  local state
  state=$(get_set_up_state "${HOST}")
  if is_set_up_due "${state}"; then state='pending'; else state='installed'; fi
  save_set_up_state "${HOST}" "${state}"
}

# Records in etcd that this server's backup timers were removed on purpose, so that a recovery does not install them
# again. The timers may be removed while etcd is down, so a failure only causes a warning.
record_timers_removed() {
  export ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${HOST}"]}"
  if ! load_credentials "${DATA_DIR}" || ! save_set_up_state "${HOST}" removed; then
    warn 'could not record that in etcd, so a recovery may install the timers again. Repeat this command once etcd is up'
  fi
}
