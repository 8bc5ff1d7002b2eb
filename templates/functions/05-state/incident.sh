# The key plan-recovery/incident tells every host what it cannot observe. It authorizes nothing.
#   open HOST=FATE...   the recovery is unfinished, and the operator has confirmed `replace` or `retire` for these hosts
#   checked             the hosts have passed verification, but the databases have not yet
#   verified HOST...    the cluster has passed verification with these hosts
# Until phase 4, the fates are in RUN_DIR/fates.

# Prints the fates with which recover.sh has started this script.
get_fates() { if is_guided; then sed -n 's/^Fates: //p' /dev/fd/8 | tail -n 1; fi; }

get_incident() { etcdctl_timed get --print-value-only plan-recovery/incident; }

record_incident() {
  local record="$1"
  # Change: etcdctl put plan-recovery/incident ...
  run etcdctl_timed put plan-recovery/incident "${record}"
}

open_incident() {
  local fates
  fates=$(get_fates)
  record_incident "open${fates:+ ${fates}}"
}

close_incident() { record_incident "verified ${REGISTERED_HOSTS//$'\n'/ }"; }

# A fate must not outlive the machine that it was about, or apply to one that has come back after all.
forget_fate() {
  local host="$1"
  local record
  record=$(get_incident)
  # Rarely: the host had been given up
  if [[ "${record}" =~ ^(.*)\ "${host}"=[a-z]+(.*)$ ]]; then record_incident "${BASH_REMATCH[1]}${BASH_REMATCH[2]}"; fi
}

# Succeeds if nothing has been restored, removed or added since the last verification.
is_verified() {
  local record="$1"
  has_same_items "${record}" "verified ${REGISTERED_HOSTS//$'\n'/ }"
}
