# The rehearsal is a test restore: it restores the newest archive in a separate directory, and compares the result with
# the running cluster.

# Exits unless this is the only backup or rehearsal that is running here.
# Also arranges for a later failure of the rehearsal to be recorded. Otherwise watch.sh and the report would keep
# showing the last success.
begin_rehearsal() {
  lock_backups
  RUN_DIR='plan-recovery/rehearsing' REHEARSAL_RESULT='failed' BACKUP_FILE='' BACKUP_REVISION=0 RESTORE_SECONDS=0
  if ! is_dry_run; then EXIT_HOOKS+=(end_rehearsal); fi
  initialize_rehearsal_report
}

# Exits unless the disk for backups responds.
# Sets BACKUP_FILE to the newest archive, or to nothing if there is none yet.
select_backup_to_rehearse() {
  require_responding_backup_disk
  BACKUP_FILE=$(list_archives | sed -n 1p)
}

# An exit hook that records the result of the rehearsal, and removes the restored data. After a failure, the log of
# the temporary etcd is kept.
end_rehearsal() {
  local status="$1"
  local now
  if [[ ! -d plan-recovery ]]; then return; fi
  remove_rehearsal_data
  now=$(date +%s)
  printf '%s\n' "time ${now}" "result ${REHEARSAL_RESULT}" "snapshot ${BACKUP_FILE}" "revision ${BACKUP_REVISION}" \
    "seconds ${RESTORE_SECONDS}" | run write_file plan-recovery/rehearsal
  end_rehearsal_report "${status}" "${now}"
}

# Exits with an error about the backup that is being rehearsed, and advises taking a new backup.
fail_rehearsal() {
  local problem="$1"
  local backup_command
  backup_command=$(get_backup_command)
  die 78 "${BACKUP_FILE} ${problem}" "run ${backup_command}, then run this script again"
}

# Trusted: they are only copies.
remove_rehearsal_data() { run rm -rf -- "${RUN_DIR:?}/copy" "${RUN_DIR:?}/snapshot.db"; }

# Exits unless every voting member is a server of the inventory.
require_voters_in_inventory() {
  local voters voter
  if ! voters=$(get_known_voters "${PEER_URL}"); then
    die 75 "could not read the list of etcd members from ${PEER_URL}" \
      'check the peer port in the inventory, then run this script again'
  fi
  for voter in ${voters//,/ }; do
    if [[ "${voter}" != '(unstarted)' ]]; then require_server_in_inventory "${voter}"; fi
  done
}

get_current_revision() { etcdctl_timed get -w json plan-recovery | jq -e .header.revision; }

# Sets LIVE_KEYS to the etcd keys of the hosts and databases that the API lists.
load_host_and_database_keys() {
  local kind
  LIVE_KEYS=''
  for kind in hosts databases; do
    if ! LIVE_KEYS+=" $(api_request 15 -f "${API_URL}/v1/${kind}" \
      | jq -nr --arg kind "${kind}" 'input | .[$kind] // [] | "/\($kind)/\(.[].id)"')"; then
      die 75 "could not read the list of ${kind} from the API at ${API_URL}" \
        'run triage.sh; once the cluster is healthy, run this script again'
    fi
  done
}

# Checks that a new machine could recover from the backup alone, by running phase 1's preflight checks on the backup.
# After this function, etcd and etcdctl use only the credentials in the backup.
verify_backup_is_recoverable() {
  local missing voter
  let_recovery_start_during_backup
  run renice -n 10 -p "$$" || true
  run ionice -c 3 -p "$$" || true
  LIVE_REVISION=$(get_current_revision)
  SOURCE='backup' CREDENTIALS_DIR=''
  rehearse_as_new_machine
  require_backup_of_this_cluster
  load_backup
  REHEARSAL_BACKUP_TIME=$(jq -r '.created // empty' "${SCRATCH}/backup/manifest.json")
  if [[ -z "${CREDENTIALS_DIR}" ]]; then fail_rehearsal "is not an archive of ${HOST}"; fi
  for voter in ${BACKUP_VOTERS}; do
    if ! is_one_of "${voter}" "${SERVERS[@]}"; then fail_rehearsal "lists the unknown server ${voter}"; fi
  done
  missing=$(jq -r .missing "${CREDENTIALS_DIR}/manifest.json")
  require_complete_backup "${missing}"
  require_service_in_backup "${CREDENTIALS_DIR}"
  require_recoverable_host "${CREDENTIALS_DIR}"
  require_installed_version_fits_backup
  require_room_to_restore
  add_completed_check 'This host passes the preflight checks of a recovery from its own etcd data.'
  add_completed_check 'The backup matches its checksums, and has the credentials and configuration that a new machine needs.'
}

# Verifies the off-host copy of the backup, and adds the outcome to the report. A write-only target returns no file, so
# the report then lists the copy as not checked.
rehearse_off_host_copy() {
  local program="$1" target="$2" proxy="$3" suffix="$4"
  local form='not encrypted'
  if [[ -n "${suffix}" ]]; then form='encrypted with age'; fi
  verify_off_host_copy "${program}" "${target}" "${proxy}" "${suffix}"
  if [[ -e "${RUN_DIR}/copy/${BACKUP_FILE##*/}${suffix}" ]]; then
    add_completed_check "The off-host copy in ${target} (${form}) was read back, and equals the file that was sent."
  else
    add_omitted_check "The off-host copy in ${target} (${form}): the target does not let this host read it."
  fi
}

# Checks that the operator's private key decrypts the backup, and adds that check to the rehearsal's report.
rehearse_decryption() {
  verify_backup_decryption_key
  add_completed_check "The operator's private key decrypts the encrypted backup."
}

# Runs check_nodes_can_be_rebuilt, and adds its outcome to the report. The report names each database with a problem,
# because the rehearsal as a whole still passes.
rehearse_node_rebuilds() {
  check_nodes_can_be_rebuilt
  if [[ -n "${UNREBUILDABLE}" ]]; then
    add_completed_check "WARNING: a lost node of these databases could NOT be rebuilt: ${UNREBUILDABLE}."
  fi
  if [[ -n "${MAYBE_UNREBUILDABLE}" ]]; then
    add_omitted_check "Whether a lost node of these databases could be rebuilt is not certain: ${MAYBE_UNREBUILDABLE}."
  fi
  if [[ -z "${UNREBUILDABLE}${MAYBE_UNREBUILDABLE}" ]]; then
    add_completed_check 'No database has a known blocker to rebuilding a lost node. No node was actually rebuilt.'
  fi
}

# Restores the backup into a temporary directory, and starts an etcd there that listens only on loopback. The arguments
# are further options for etcdutl.
restore_backup_to_temporary_etcd() {
  local started failure
  started=$(get_uptime)
  remove_rehearsal_data
  run mkdir -p -- "${RUN_DIR}"
  run extract_snapshot "${BACKUP_FILE}" "${SCRATCH}/backup" "${RUN_DIR}/snapshot.db"
  # Change: etcdutl snapshot restore ${RUN_DIR}/snapshot.db --data-dir ${RUN_DIR}/copy ...
  restore_snapshot "${RUN_DIR}/snapshot.db" "${RUN_DIR}/copy" "$@"
  if ! take_lock 10 "${LOCK_FD}"; then # a running recovery would need the same ports
    die 75 'a recovery script is running on this machine' 'wait for it, then run this script again'
  fi
  # Change: etcd --data-dir ${RUN_DIR}/copy ... --force-new-cluster ... (on loopback only)
  if ! start_temporary_etcd "${RUN_DIR}/etcd.log" "${RUN_DIR}/copy" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    --force-new-cluster; then
    failure=$(get_etcd_fatal_error "${RUN_DIR}/etcd.log")
    die 78 "etcd does not start on the restored data: ${failure:-no error reported}" \
      "read ${DATA_DIR}/${RUN_DIR}/etcd.log, correct the cause, then run this script again"
  fi
  RESTORE_SECONDS=$(($(get_uptime) - started))
  add_completed_check "The backup was restored into a temporary directory, and etcd started on it, in ${RESTORE_SECONDS} s."
}

# Exits unless the restored etcd is a cluster of one, with every host and database of the running cluster.
compare_restore_with_live_cluster() {
  local voters root keys key
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then fail_rehearsal "restores with unexpected voting members: ${voters}"; fi
  root=$(get_etcd_key_prefix)
  keys=$(
    etcdctl_timed get --prefix --keys-only "${root}/hosts/"
    etcdctl_timed get --prefix --keys-only "${root}/databases/"
  )
  for key in ${LIVE_KEYS}; do
    if ! is_listed "${root}${key}" "${keys}"; then fail_rehearsal "does not contain ${key}"; fi
  done
  add_completed_check 'The restored etcd has every host and database that the API lists.'
}

# Stops the temporary etcd, fails the rehearsal if the backup is out of date, and prints the result. Arguments:
#   token_window    the seconds that phase 3 waits for old etcd auth tokens to expire, added to the estimated time
#   revision_bump   the number that a recovery adds to etcd's revision. A backup that lags by at least this many
#                   revisions counts as out of date, because it was probably taken before a recovery
# Trusted: it deletes only the directory of this rehearsal.
check_backup_age_and_report() {
  local token_window="$1" revision_bump="$2"
  local created now elapsed loss needs subject='This cluster' writes=$((LIVE_REVISION - BACKUP_REVISION))
  stop_temporary_etcd
  run rm -rf -- "${RUN_DIR:?}"
  created=$(jq -r .created "${CREDENTIALS_DIR}/manifest.json")
  now=$(date +%s)
  if ((created > now)); then fail_rehearsal 'is dated in the future, so its age is unknown'; fi
  if ((writes < 0)); then fail_rehearsal "has revision ${BACKUP_REVISION}, but the cluster is at ${LIVE_REVISION}"; fi
  elapsed=$(format_time_since "${created}")
  loss="${writes} writes from the last ${elapsed} would be lost"
  if ((now - created >= 48 * 3600 || (revision_bump > 0 && writes >= revision_bump))); then
    fail_rehearsal "is out of date: ${loss}"
  fi
  add_completed_check "The backup is under 48 hours old: ${loss}."
  REHEARSAL_RESULT='passed' RESTORE_SECONDS=$((RESTORE_SECONDS + token_window))
  if [[ -n "${UNREBUILDABLE}" ]]; then
    warn "a lost node of ${UNREBUILDABLE} could NOT be rebuilt: see the warnings above"
    subject='Its Control Plane'
  fi
  if [[ -n "${MAYBE_UNREBUILDABLE}" ]]; then
    warn "it is not certain that a lost node of ${MAYBE_UNREBUILDABLE} could be rebuilt: see the warnings above"
    subject='Its Control Plane'
  fi
  info "${subject} could be recovered today: phases 2 and 3 would take ${RESTORE_SECONDS} s, and ${loss}"
  needs=$(get_backup_metadata '[.image, (.tools | to_entries[] | select(.value != "") | "\(.key) \(.value)")] - [null] | join(", ")')
  if [[ -n "${needs}" ]]; then info "Besides the bundle and the archive, a new machine needs: ${needs}"; fi
}
