# This host's data is current if no failover can be missing from it. Otherwise phase 3 holds every node with replicas.

# Sets IS_DATA_CURRENT. It takes a member which has been running since it last had a leader: one that has restarted serves
# no clients, and may have been away for any time. Phase 1 stops that member, so a second attempt relies on the first.
assess_data_currency() {
  local source="$1"
  local has_leader
  IS_DATA_CURRENT='no'
  if [[ "${source}" == 'backup' || -n "${OPTIONS['--hold-promotions']:-}" ]] || has_marker hold-promotions; then return 0; fi
  has_leader=$(probe_leader "${CLIENT_URL}")
  if [[ "${source}:${has_leader}" == 'local:no' ]] || was_data_current; then IS_DATA_CURRENT='yes'; fi
}

# The finding holds only for the revision about which it was made.
was_data_current() {
  local revision
  has_marker current || return 1
  if is_data_set_aside; then return 0; fi
  revision=$(get_own_revision) || abort
  [[ -n "${revision}" ]] && ((revision <= $(<"${RUN_DIR}/current")))
}

record_data_currency() {
  if [[ "${IS_DATA_CURRENT}" == 'yes' ]]; then
    run write_file "${RUN_DIR}/current" <"${RUN_DIR}/revision"
  elif has_marker current; then
    # Phase 3 may have trusted the primaries already, and has to run again to hold them.
    run rm -f -- "${RUN_DIR}"/*-rewrite-on-*.done "${RUN_DIR}/current"
  fi
}
