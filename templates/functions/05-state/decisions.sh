# Remembers which hosts the operator has declared permanently lost.
#
# Problem: no script can tell whether a machine that does not answer will come back. Only the operator knows, and should
# have to say so only once.
# Rule: the map LOST_HOST_ACTION_OF has `replace` or `retire` for each permanently lost host.
# - Every other host is expected to return.
# - A command-line option, or an answer at a prompt, changes the decision only for the hosts that it names.
# - A decision is deleted when its host is back or has been removed, or when the recovery ends.
# - Promotions do not wait for a permanently lost host, even with --yes. But a saved decision never confirms a removal.
# The map is saved in the etcd key plan-recovery/incident, or in RUN_DIR/fates while this host is still restoring etcd.

# Loads the operator's decisions to replace or retire lost hosts into LOST_HOST_ACTION_OF. The argument is the value of
# the etcd key plan-recovery/incident. A caller that cannot read the key must stop, because an empty argument would be
# taken as "no decisions".
load_lost_host_decisions() {
  local record="$1"
  local entry entries=''
  declare -gA LOST_HOST_ACTION_OF=()
  if is_restoring_etcd; then
    if has_recovery_file fates; then entries=$(<"${RUN_DIR}/fates"); fi
  elif [[ "${record}" == open* ]]; then
    entries="${record#open}"
  fi
  for entry in ${entries}; do LOST_HOST_ACTION_OF["${entry%=*}"]="${entry#*=}"; done
}

save_lost_host_decisions() {
  local entries
  entries=$(format_lost_host_decisions)
  # The event names the user, because recover.sh also saves decisions, and logs no `start` event that would.
  record_event decisions hosts="${entries}" user="${SUDO_USER:-root}"
  if is_restoring_etcd; then
    run write_file "${RUN_DIR}/fates" <<<"${entries}"
  else
    # When: etcd has been restored
    save_lost_host_decisions_to_etcd
  fi
}

save_lost_host_decisions_to_etcd() {
  local entries
  entries=$(format_lost_host_decisions)
  save_recovery_status_to_etcd "open${entries:+ ${entries}}"
}

# Prints HOST=replace or HOST=retire for each host that the operator has declared permanently lost, in inventory order.
format_lost_host_decisions() {
  local host entries=''
  for host in "${HOSTS[@]}"; do
    if [[ -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then entries+="${entries:+ }${host}=${LOST_HOST_ACTION_OF["${host}"]}"; fi
  done
  echo "${entries}"
}

# Adds the permanently lost hosts from the command line to LOST_HOST_ACTION_OF. --retire lists hosts to retire. --also
# lists further hosts to replace, but does not override an earlier decision to retire a host.
add_lost_hosts_from_options() {
  local host lost="${OPTIONS[--also]:-}" retired="${OPTIONS[--retire]:-}"
  for host in ${lost//,/ }; do LOST_HOST_ACTION_OF["${host}"]="${LOST_HOST_ACTION_OF["${host}"]:-replace}"; done
  for host in ${retired//,/ }; do LOST_HOST_ACTION_OF["${host}"]='retire'; done
  unset 'LOST_HOST_ACTION_OF[${HOST}]'
}

# Forgets the operator's decision to replace or retire a host. The decision no longer applies once the host has come
# back after all, or once its replacement has joined.
forget_lost_host_decision() {
  local host="$1"
  local record=''
  if ! is_restoring_etcd; then record=$(get_recovery_status_from_etcd); fi
  load_lost_host_decisions "${record}"
  if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then return 0; fi
  unset 'LOST_HOST_ACTION_OF[${host}]'
  # Rarely: the operator had decided to replace or retire the host
  save_lost_host_decisions
}

# Succeeds if this is the recovery host and it is still restoring etcd: phase 1 has begun, and phase 4 has not finished.
is_restoring_etcd() {
  [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_recovery_in_state begun restored started && ! has_finished_phase_4
}
