# Remembers which hosts the operator has declared permanently lost.
#
# Problem: no script can tell whether a machine that does not answer will come back. Only the operator knows, and should
# have to say so only once.
# Rule: the map FATE_OF has `replace` or `retire` for each permanently lost host. Every other host is expected to
# return. An option, or an answer to a prompt, changes only the entries of the hosts that it names. An entry is deleted
# when its host is back or has been removed, and all entries expire with the recovery.
# A recorded decision lets a promotion proceed without that host, even with --yes, but never counts as the confirmation
# of a removal.
# The map is saved in the etcd key plan-recovery/incident, or in RUN_DIR/fates while this host is still restoring etcd.

# Loads the operator's decisions to replace or retire lost hosts into FATE_OF. The argument is the value of the etcd key
# plan-recovery/incident. The caller must stop if it cannot read that key, because an empty argument means that there
# are no decisions.
load_decisions() {
  local record="$1"
  local entry entries=''
  declare -gA FATE_OF=()
  if is_restoring; then
    if has_marker fates; then entries=$(<"${RUN_DIR}/fates"); fi
  elif [[ "${record}" == open* ]]; then
    entries="${record#open}"
  fi
  for entry in ${entries}; do FATE_OF["${entry%=*}"]="${entry#*=}"; done
}

save_decisions() {
  local entries
  entries=$(format_decisions)
  log "Decisions: ${entries:-none}"
  if is_restoring; then run write_file "${RUN_DIR}/fates" <<<"${entries}"; else publish_decisions; fi
}

publish_decisions() {
  local entries
  entries=$(format_decisions)
  record_incident "open${entries:+ ${entries}}"
}

# Prints HOST=replace or HOST=retire for each host that the operator has declared permanently lost, in inventory order.
format_decisions() {
  local host entries=''
  for host in "${HOSTS[@]}"; do
    if [[ -n "${FATE_OF["${host}"]:-}" ]]; then entries+="${entries:+ }${host}=${FATE_OF["${host}"]}"; fi
  done
  echo "${entries}"
}

# Records the hosts that --also and --retire name as permanently lost, in FATE_OF. --also says only that a host is lost,
# not whether it will be replaced, so it does not overwrite an earlier decision to retire the host (remove it without a
# replacement).
add_decisions_from_options() {
  local host lost="${OPTIONS[--also]:-}" retired="${OPTIONS[--retire]:-}"
  for host in ${lost//,/ }; do FATE_OF["${host}"]="${FATE_OF["${host}"]:-replace}"; done
  for host in ${retired//,/ }; do FATE_OF["${host}"]='retire'; done
  unset 'FATE_OF[${HOST}]'
}

# Forgets that the operator has declared a host permanently lost. That decision must no longer apply once the host has
# come back after all, or once a replacement with the same name has joined.
end_decision() {
  local host="$1"
  local record
  record=$(get_incident)
  load_decisions "${record}"
  if [[ -z "${FATE_OF["${host}"]:-}" ]]; then return 0; fi
  unset 'FATE_OF[${host}]'
  # Rarely: the host had been given up
  publish_decisions
}

# Succeeds if this is the recovery host and it is still restoring etcd: phase 1 has begun, and phase 4 has not finished.
is_restoring() { [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_in_state begun restored started && ! has_finished_start; }
