# Remembers which servers are set up for the next incident, with backups, monitoring and, on systemd, the start guard.
#
# Problem: those are files on the server, so a replacement lacks them, and no other host can see that.
# Rule: the etcd key plan-recovery/set-up/HOST is `installed` once the install-timer script has run there, and `removed`
# after its --remove. Removing the host turns `installed` into `pending`, until that script succeeds on the new machine.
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

# Succeeds if this server is meant to be set up, and is not. The argument is the value of its key. A recovery host that
# has restored a backup on a new machine was never removed, so its key still says `installed`.
is_set_up_due() {
  local state="$1"
  [[ "${state}" == 'pending' ]] || { [[ "${state}" == 'installed' ]] && ! has_backup_timer; }
}

# Records that a server that is being removed has to be set up again. Earlier releases wrote no key, so a server without
# one is taken to be set up like this host.
record_lost_set_up() {
  local host="$1"
  local state
  if ! is_one_of "${host}" "${SERVERS[@]}"; then return 0; fi
  state=$(get_set_up_state "${host}")
  if [[ "${state}" == 'installed' ]] || { [[ -z "${state}" ]] && has_backup_timer; }; then
    # When: that server had backup timers
    save_set_up_state "${host}" pending
  fi
}

# Writes the key before the first backup is taken, so that this backup has it. A set-up that is due stays `pending` until
# that backup has succeeded.
record_start_of_set_up() {
  local state
  state=$(get_set_up_state "${HOST}")
  if is_set_up_due "${state}"; then state='pending'; else state='installed'; fi
  save_set_up_state "${HOST}" "${state}"
}

# The timers can be removed while etcd is down, so a failure is only a warning.
record_removal_of_set_up() {
  export ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${HOST}"]}"
  if ! load_credentials "${DATA_DIR}" || ! save_set_up_state "${HOST}" removed; then
    warn 'could not record that in etcd, so a recovery may install the timers again. Repeat this command once etcd is up'
  fi
}
