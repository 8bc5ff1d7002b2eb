# Problem: no host can observe that a silent machine is lost for good. Only the operator knows, and says so once.
# Rule: the map FATE_OF has `replace` or `retire` for each such host, and any other host is expected to return. An option
# or an answer edits one entry. An entry ends when its host is back or has been removed, and all end with the recovery.
# A recorded fate lets a promotion go on without that host, even under --yes, but it never confirms a removal.
# The map is saved in the key plan-recovery/incident, or in RUN_DIR/fates while this host is still restoring etcd.

# Sets FATE_OF to the recorded decisions. The caller has read the incident's record, and has stopped if it could not.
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

# Prints HOST=FATE for each entry, in the order of the inventory.
format_decisions() {
  local host entries=''
  for host in "${HOSTS[@]}"; do
    if [[ -n "${FATE_OF["${host}"]:-}" ]]; then entries+="${entries:+ }${host}=${FATE_OF["${host}"]}"; fi
  done
  echo "${entries}"
}

# Adds the hosts that --also and --retire name. --also says only that a host is lost, so it keeps an earlier `retire`.
add_decisions_from_options() {
  local host lost="${OPTIONS[--also]:-}" retired="${OPTIONS[--retire]:-}"
  for host in ${lost//,/ }; do FATE_OF["${host}"]="${FATE_OF["${host}"]:-replace}"; done
  for host in ${retired//,/ }; do FATE_OF["${host}"]='retire'; done
  unset 'FATE_OF[${HOST}]'
}

# A fate must not apply to a host that has come back after all, or to the machine that replaces it.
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

# Succeeds on the recovery host, between the first change of the recovery in RUN_DIR and the end of phase 4.
is_restoring() { [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_in_state begun restored started && ! has_finished_start; }
