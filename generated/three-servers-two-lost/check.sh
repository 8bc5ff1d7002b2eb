#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# check.sh: verify that quorum is lost, and plan how to restore it on this server
#
# Cluster acme. Run as root on the recovery host.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# Observes this host and the others once, and shows the restore plan: what is restored, and what happens to each host
# and database node. This script changes nothing. Phase 1 runs it first.
# Phases 2 to 4 run it with --before. It then makes no plan, but verifies that the plan from phase 1 still fits.
#
# Options:
#   --fenced HOST,HOST   confirm that these servers are off, and will stay off until phase 4 has finished
#   --from FILE   restore this backup instead of this host's data, losing every change made since; give the path of etcd/ to force the use of this host's data
#   --identity FILE   the age private key for an encrypted backup
#   --allow-upgrade   accept a Control Plane of a newer release than the backup or the cluster, which upgrades the data irreversibly
#   --no-partition   confirm that the absent servers did not keep running without this host, so nodes with replicas need not wait for them
#   --hold-promotions   compare the instances of every node before any is promoted, even if a partition is ruled out
#   --also HOST,HOST   other hosts that are permanently lost
#   --retire HOST,HOST   no machine will replace these hosts
#   --json   print the restore plan as JSON, and all other output on standard error
#   --skip-forecast   do not predict what happens to each database node
#   --skip-snapshot   do not verify the snapshot in a large backup now; phase 1 verifies it during extraction
#   --before JOB   for phases 2 to 4: make no plan, but run the guards of this job
#   --host HOST   which host this is, if it has moved or several run on this machine
#   --address ADDRESS   this machine's IP address, if it is not the one in the inventory
#   --moved HOST=ADDRESS,...   the new IP addresses of other hosts
#   --incident N   act only on recovery number N; the backup scripts ignore it
#   --wait-factor FACTOR   multiply every time limit, for a slow disk or network
#   --verbose   also print every command; plan-recovery/log always has them
#
# Exit status: 0 done, 1 a command failed, 3 dry run passed and changes are pending, 64 usage error, 69 missing
# tool or service, 75 temporary failure (run it again), 77 not root, 78 refused.
#
# Contents. Search for a heading to go there.
#   ---- values       the values from the inventory. Everything below them is the same on every host
#   ---- main         the list of preflight checks, and the list of steps. Start here
#   #### Core         the changes, guards and rules of the usual path, in the order in which they run
#   #### Rarer core   the same for an unusual incident or a failure. A review can stop here
#   #### Read-only    observing, waiting and printing. plan compile has checked that it writes only working files
#   ---- runtime      the dry run, the lock, the log and error handling, which the scripts share
#
# Changes, by step. This script writes only to its scratch directory, which is in memory. plan compile verifies that.
#   none

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" PLAN_SCRATCH="${PLAN_SCRATCH:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    PLAN_HEARTBEAT_FD="${PLAN_HEARTBEAT_FD:-}" PLAN_TERMINAL_RELAY="${PLAN_TERMINAL_RELAY:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

# ---- values
readonly SCRIPT='check.sh'
readonly JOB='check'
readonly NEXT='continue with bash recover.sh'
readonly CLUSTER='acme'
readonly RUN_DIGEST='06c4b23ddce6'
readonly PLAN_FAMILY='4e87e8d7'
readonly -a RECOVERY_HOSTS=('host-1')
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly LOOPBACK_ETCD='https://127.0.0.1:32379'
readonly STACK='control-plane'
readonly STACK_FILE=''
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a CLIENTS=()
readonly DESTROYED_HOSTS=''
readonly -a SERVER_ADDRESSES=('192.168.104.1' '192.168.104.2' '192.168.104.3')
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
declare -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
)
declare -A PEER_URL_OF=(
  ['host-1']='https://192.168.104.1:2380'
  ['host-2']='https://192.168.104.2:2380'
  ['host-3']='https://192.168.104.3:2380'
)
readonly -A SERVICE_OF=(
  ['host-1']='control-plane_host-1'
  ['host-2']='control-plane_host-2'
  ['host-3']='control-plane_host-3'
)
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -A MACHINE_ID_OF=()
readonly -A OPTION_SYNTAX=(
  ['--fenced']='HOST,HOST'
  ['--from']='FILE'
  ['--identity']='FILE'
  ['--allow-upgrade']=''
  ['--no-partition']=''
  ['--hold-promotions']=''
  ['--also']='HOST,HOST'
  ['--retire']='HOST,HOST'
  ['--json']=''
  ['--skip-forecast']=''
  ['--skip-snapshot']=''
  ['--before']='JOB'
  ['--host']='HOST'
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a PLAN_FLAGS=('--from' '--allow-upgrade' '--no-partition' '--hold-promotions' '--also' '--retire')

# ---- main: the preflight checks, then the steps.

select_hosts() {
  select_local_server
  require_possible_recovery_host "${HOST}"
}

preflight() {
  require_expected_host_and_tools
  require_usable_machine force-new-cluster
  require_quick_name_lookup "${ADDRESS}"
  select_recovery_dir_for_phase_1
  require_no_unfinished_recovery
  select_restore_source 'local' '' ''
  require_valid_fenced_option "${BACKUP_VOTERS}"
  require_recoverable_host "${CREDENTIALS_DIR}"
  start_counting_managers
  assess_quorum_of_servers "${SERVERS[*]}"
  OWN_STATE="${STATE_OF["${HOST}"]}"
  record_evidence_of_partition
  require_quorum_lost "${SOURCE}"
  require_usable_restore_source
  choose_swarm_action
  require_unchanged_host_name
}

# Exits unless the given job, one of phases 2 to 4, can go on. With --before, this replaces the preflight checks.
guard_phase() {
  local job="$1"
  if [[ -z "${PLAN_SCRATCH}" ]]; then die 64 'only phases 2 to 4 can use --before' 'run that phase without --apply'; fi
  require_finished_phase_1
  require_host_and_etcd_credentials
  if has_started_restored_cluster; then guard_started_cluster; else guard_restore_plan "${job}"; fi
}

# Exits unless everything that the restore plan depends on is unchanged. The other servers are probed last, so that their
# answers are as recent as possible.
guard_restore_plan() {
  local job="$1"
  require_restore_plan_still_valid
  case "${job}" in
    restore)
      require_etcd_tools 'etcdutl'
      require_no_other_cluster 0.3
      ;;
    rewrite)
      require_etcd_tools 'etcd' 'etcdctl'
      require_previous_phase_done restore "${HOST}/2-restore.sh"
      if is_planned invalidate-tokens; then require_no_other_cluster; else require_no_other_cluster 0.3; fi
      ;;
    *)
      require_swarm_quorum
      require_previous_phase_done rewrite "${HOST}/3-rewrite.sh"
      require_no_other_cluster
      ;;
  esac
}

# Exits unless phase 4 can continue after it has started the Control Plane. The restored cluster may have accepted writes
# by then, so the phase must be able to finish even after a reboot or a long pause. It therefore needs no valid plan.
guard_started_cluster() {
  declare -gA RESTORE=()
  if [[ "${OPTIONS[--before]}" != 'force-new-cluster' ]]; then require_working_swarm; fi
  # Once phase 4 has allowed the other servers to join, a running server may belong to the restored cluster.
  if ! is_service_start_allowed; then require_no_other_cluster; fi
}

# Makes the restore plan from what the preflight checks have found, writes it to checked.json, and shows it.
make_and_show_restore_plan() {
  local plan="${SCRATCH}/checked.json" orchestrator facts
  orchestrator=$(describe_swarm)
  facts=$(describe_restore_plan_facts if-needed "${orchestrator}")
  derive_restore_plan <<<"${facts}" >"${plan}"
  explain_why_nodes_are_held "${plan}"
  if ! is_run_by_recover_sh && [[ -z "${OPTIONS['--skip-forecast']:-}" ]]; then show_restore_plan "${plan}"; fi
  if [[ -n "${OPTIONS[--json]:-}" ]]; then cat -- "${plan}"; fi
  if ! is_step_of_another_script; then info "Nothing has been changed. Next: ${NEXT}"; fi
}

show_restore_plan() {
  local plan="$1"
  local irreversible
  irreversible=$(describe_irreversible_restore_effects "${plan}")
  printf '\nWhat happens:\n'
  list_restore_effects "${plan}" | jq_format_effects -Rnr --argjson all true
  printf '\nCannot be undone: %s\n' "${irreversible}"
} >&3

# ---- functions

# #### Core ############################################################################################################

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: ADDRESS, API_URL, CLIENT_URL, DATA_DIR, DOCKER_INFO, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER,
#   HOST, MACHINE_ID, OTHER_SERVERS, PEER_URL, PLAN, PREPARE_SCRIPT, RECOVERY_API, RECOVERY_ETCD, RECOVERY_HOST,
#   RECOVERY_MANAGER, REJOIN_ADVICE, SERVICE, STACK_PATH, STACK_SERVICE
# State in plan-recovery/, on disk or in etcd: backup, machine-id, stack.yaml

# == machine.sh

# Exits unless this machine is the host that the script is meant for, and has the tools that every script needs.
require_expected_host_and_tools() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_orchestrator_installed
  require_host_address
  require_machine_id
}

# Exits if this machine does not have the inventory's address for HOST, either on an interface or through NAT.
require_host_address() {
  local translation
  if has_interface_with_address "${ADDRESS}"; then return; fi
  if ! is_own_address "${ADDRESS}"; then
    translation=$(print_nat_advice "${ADDRESS}")
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of this machine's addresses (ip -o address). ${translation}"
  fi
  require_hairpin_nat
}

# Exits if /etc/machine-id differs from the inventory's ID for this host. A replacement machine passes in two cases: it
# has no etcd credentials yet, or record_machine_id has saved its ID.
require_machine_id() {
  local actual='missing' recorded='none'
  if [[ -z "${MACHINE_ID}" ]] || ! has_generated_config .; then return; fi
  if [[ -r /etc/machine-id ]]; then actual=$(</etc/machine-id); fi
  if [[ -r plan-recovery/machine-id ]]; then recorded=$(<plan-recovery/machine-id); fi
  if ! is_one_of "${actual}" "${MACHINE_ID}" "${recorded}"; then
    die 78 "this machine's ID is ${actual}, but the inventory has ${MACHINE_ID} for ${HOST}" \
      "run this script on ${HOST}; if this machine replaces ${HOST}, run: install -D /etc/machine-id ${DATA_DIR@Q}/plan-recovery/machine-id"
  fi
}

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, EXIT_HOOKS, HEARTBEAT_PID, LAST_STATE, OPTIONS, PATH, PLAN_HEARTBEAT_FD,
#   PLAN_TERMINAL_RELAY, PLAN_VERIFIED_TOOLS, WAIT_FACTOR

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: APPLIED_PLAN, APPLIED_UPTIME, LOST_HOST_ACTION_OF, ORIGINAL_DIGEST, PLAN, RECORDED, RECOVERY_ID, RESTORE,
#   RUN_DIR
# State in $RUN_DIR: before, current, fates, hold-promotions, id, old-logins, restore-plan.json, steps, undone
# State in plan-recovery/, on disk or in etcd: joined

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Exits if the cluster that this recovery has restored is running on another server. The cluster then has quorum, so a
# new recovery is unnecessary: the operator only has to wait for this host's Control Plane to start.
require_restored_cluster_down() {
  local host
  host=$(find_server_in_restored_cluster "${RUN_DIR##*/}")
  if [[ -n "${host}" ]]; then
    die 75 "${host} is serving the restored cluster, but ${HOST} is not" \
      "run this script again in a minute. If ${SERVICE} stays down, check its log"
  fi
}

# Exits unless any rollback that was begun on this host has finished.
require_no_partial_rollback() {
  if is_recovery_in_state rolling-back; then
    die 78 'a rollback was interrupted on this host' 'finish it: run rollback.sh again'
  fi
}

# Exits unless every other recovery on this host has finished or been rolled back. An unfinished recovery must be dealt
# with first, because the etcd data that it has set aside may be the only complete copy.
require_no_unfinished_recovery() {
  local directory host command='bash recover.sh'
  for directory in plan-recovery/*-*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ "${directory}" == "${RUN_DIR}" ]] || ! is_unfinished_recovery_dir "${directory}"; then continue; fi
    host=$(get_host_of_recovery "${directory##*/}")
    if is_one_of "${host}" "${OTHER_SERVERS[@]}"; then command+=" --recovery-host ${host}"; fi
    die 78 "${DATA_DIR}/${directory} belongs to an unfinished recovery" \
      "finish it with its own bundle (${command}), or roll it back with that bundle's rollback.sh"
  done
}

# Exits if --incident names a different recovery than the one in RUN_DIR.
require_matching_recovery_number() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# ==== 9. Restore ======================================================================================================
# Chooses the data to recover from, this host's own or a backup, and restores it beside the original. A snapshot of
# this host's data is taken from a copy, so the original stays as it is.
#
# Sets: BACKUP_FILE, BACKUP_REVISION, BACKUP_VOTERS, CREDENTIALS_DIR, FILE_REVISION, LOCAL_BACKUPS, SOURCE
# State in $RUN_DIR: id, source, undone

# == source.sh

# Exits unless this host has etcd's tools, valid credentials and certificates, movable etcd data, free loopback ports,
# and a service that matches the inventory. A host in a healthy cluster passes these checks too.
# The argument `directory` has the credentials: it is the data directory, or an extracted backup.
require_recoverable_host() {
  local directory="${1:-${DATA_DIR}}"
  require_enough_virtual_memory
  require_etcd_tools 'etcd' 'etcdctl' 'etcdutl'
  require_own_etcd_credentials "${directory}" "restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  require_valid_certificates "${directory}/certificates"
  # Skip the check if this host has a new address, because phase 3 signs a new certificate for that address.
  if ! has_own_address_changed; then require_address_in_certificate "${directory}/certificates"; fi
  require_valid_api_certificates
  require_movable_etcd_data
  require_free_loopback_ports
  require_service_matches_inventory "${directory}"
}

# Exits if phase 2 has already restored data, and --from now asks for something else.
require_unchanged_restore_source() {
  local restored
  restored=$(<"${RUN_DIR}/source")
  if [[ "${restored}" == "${DATA_DIR}/etcd" ]] && is_own_data_requested; then return 0; fi
  if [[ "${OPTIONS[--from]:-${restored}}" != "${restored}" ]]; then
    die 78 "phase 2 has already restored ${restored}" \
      'leave out --from to continue, or roll back with rollback.sh first'
  fi
}

# Exits if the Control Plane is already running on the restored data. It must not start before phase 4.
require_control_plane_still_stopped() {
  local state stop_command
  state=$(get_service_state)
  if [[ "${state}" != 'stopped' ]]; then
    stop_command=$(get_stop_command)
    die 78 "${SERVICE} was started before phase 4" "${stop_command}, then run this script again"
  fi
}

# Exits unless the data to restore is intact, fits on the disk, suits the installed Control Plane release, and is at
# least as new as that of every server that answers.
# Without --from, the data must also be at least as new as every local backup.
# Sets LOCAL_BACKUPS. If this host's etcd is not running, also sets FILE_REVISION, the revision of etcd's database file.
require_usable_restore_source() {
  LOCAL_BACKUPS='' FILE_REVISION=''
  if [[ "${SOURCE}" != 'restored' && "${REVISION_OF["${HOST}"]}" == 'unknown' ]]; then
    FILE_REVISION=$(get_intact_database_revision)
  fi
  # Rarely: a backup is restored
  if [[ -n "${BACKUP_FILE}" ]]; then require_usable_backup; fi
  if [[ "${SOURCE}" == 'local' ]]; then
    require_usable_local_etcd_data
    LOCAL_BACKUPS=$(list_backups_by_revision)
    # If the revision of this host's data is still unknown, the checks for newer data are skipped here. Phase 1 makes
    # them later, before it stops anything.
    if [[ -z "${BACKUP_FILE}" && "${REVISION_OF["${HOST}"]}" != 'unknown' ]]; then
      require_no_newer_data_elsewhere "${REVISION_OF["${HOST}"]}"
      if ! is_own_data_requested; then require_no_newer_backup "${REVISION_OF["${HOST}"]}" "${LOCAL_BACKUPS}"; fi
    fi
  fi
}

# Exits unless this host's etcd data is complete and belongs to this cluster, and there is room to restore it.
require_usable_local_etcd_data() {
  local fingerprint
  if ! compgen -G 'etcd/member/wal/*.wal' >/dev/null; then die_listing_available_backups 'etcd/ has no write-ahead log'; fi
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  if [[ ! -f etcd/member/snap/db ]] || ! has_match -aF "PGEDGE-${fingerprint}" etcd/member/snap/db; then
    die_listing_available_backups 'etcd/member/snap/db is damaged, or belongs to a different cluster than certificates/'
  fi
  require_free_space etcd 3 # a copy, the snapshot and the restored data
}

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.
#
# Sets: QUORUM_HOSTS, QUORUM_VERDICT, STATE_OF, TALLY
# State in $RUN_DIR: id
# State in plan-recovery/, on disk or in etcd: joined, leader-seen

# == fencing.sh
# Has the operator confirm that the lost servers are off. To a probe, a network partition looks the same as a power cut.

# Exits unless --fenced names only other servers. The option may also name:
# - a voting member listed in the backup, because the inventory may lack that server
# - a host whose IP address has changed, because its old machine has to be fenced
require_valid_fenced_option() {
  local backup_voters="$1"
  local host fenced="${OPTIONS[--fenced]:-}"
  for host in ${fenced//,/ }; do
    if has_moved "${host}"; then continue; fi
    if [[ "${host}" == "${HOST}" ]] || ! is_listed "${host}" "${OTHER_SERVERS[*]} ${backup_voters}"; then
      die 64 "--fenced names ${host}, which is not one of the other servers" "choose from: ${OTHER_SERVERS[*]}"
    fi
  done
}

# ==== 4. Service ======================================================================================================

# == credentials.sh

# Exits unless this machine is the host that the script is meant for, and has that host's etcd credentials. Exports the
# credentials for etcdctl.
require_host_and_etcd_credentials() {
  require_expected_host_and_tools
  require_commands 'etcdctl'
  require_own_etcd_credentials "${DATA_DIR}" "run this script on ${HOST}; on a new machine, run: bash recover.sh"
}

# Exits unless the etcd credentials in the data directory, or in an extracted backup, are this host's own. Exports the
# credentials for etcdctl.
require_own_etcd_credentials() {
  local directory="$1" fix="$2"
  local damage
  damage=$(describe_damaged_credentials "${directory}")
  if [[ -n "${damage}" ]]; then
    require_intact_ca_certificate "${directory}"
    die 78 "${damage}" "${fix}"
  elif ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" "${fix}"
  fi
  if [[ "${ETCDCTL_USER%%:*}" != "host-${HOST}" ]]; then
    die 78 "${directory} belongs to etcd user ${ETCDCTL_USER%%:*}, not host-${HOST}" \
      "run this script on ${HOST}, with its own data directory"
  fi
}

# ==== 1. Base =========================================================================================================

# == data-directory.sh

# Exits unless the etcd data and credentials are writable, and contain no symlink or mount point.
# A recovery moves the old data out of the way by renaming it, which is atomic only within one writable file system.
require_movable_etcd_data() {
  local path blockers
  local -a renamed=(etcd certificates generated.config.json)
  blockers=$(
    for path in "${renamed[@]}"; do
      if [[ -e "${path}" || -L "${path}" ]]; then find "${path}" -ignore_readdir_race -type l; fi
    done
    if [[ -L plan-recovery ]]; then echo plan-recovery; fi
    get_mounts_blocking_rename
  )
  if [[ -n "${blockers}" ]]; then
    die 78 "${DATA_DIR} has a symlink or mount point at: ${blockers}" \
      'replace each of those paths with a real directory or file that has the same data'
  fi
  for path in . "${renamed[@]}"; do
    if [[ -e "${path}" && ! -w "${path}" ]]; then
      die 78 "${DATA_DIR}/${path} is read-only" 'make it writable; findmnt and lsattr show why it is read-only'
    fi
  done
}

# ==== 4. Service ======================================================================================================

# == swarm/service.sh

# Exits unless the Control Plane's service has the inventory's data directory and ports. With the wrong ports, a healthy
# cluster would look lost. With the wrong directory, the scripts could restore an outdated copy of the data.
require_service_matches_inventory() {
  local container service
  container=$(get_latest_container)
  if [[ -z "${container}" ]]; then
    # The stopped container may have been pruned, so read the service's spec instead. That needs a Swarm manager with
    # quorum. If the read fails, skip the check: phase 1 repeats it later, in require_startable_service.
    service=$(probe_own_service) || return 0
    container=$(jq_describe_planned_container -c <<<"${service}")
  fi
  require_container_matches_inventory "${container}"
}

# Exits unless a container has the inventory's data directory and ports. The argument is its JSON from "docker inspect".
require_container_matches_inventory() {
  local container="$1"
  local sources environment config
  sources=$(jq -r '.Mounts[].Source' <<<"${container}")
  if [[ "${sources}" != *'{{'* ]] && ! has_mount_covering_data_dir "${sources}"; then # skip paths with a Swarm template
    die 78 "${SERVICE} does not mount ${DATA_DIR}, only: ${sources}" 'correct the inventory, and compile again'
  fi
  environment=$(jq -r '.Config.Env[]' <<<"${container}")
  require_data_dir_matches_inventory "${container}" "${environment}"
  config=$(get_config_path "${container}")
  require_ports_match_inventory "${SERVICE}" "${environment}" "${config}"
}

# Exits if PGEDGE_DATA_DIR differs from the inventory's data directory. Checking the mounts is not enough: the data may
# have moved within a mounted parent directory, and left an old copy at the inventory's path.
require_data_dir_matches_inventory() {
  local container="$1" environment="$2"
  local path mounts actual planned
  path=$(sed -n 's/^PGEDGE_DATA_DIR=//p' <<<"${environment}" | tail -n 1)
  if [[ "${path}" != /* || "${path}" == "${DATA_DIR}" ]]; then return 0; fi
  mounts=$(jq -c .Mounts <<<"${container}")
  path=$(map_container_paths "${mounts}" <<<"${path}")
  if [[ -z "${path}" || "${path}" == *'{{'* ]]; then return 0; fi
  actual=$(realpath -m -- "${path}")
  planned=$(realpath -m -- "${DATA_DIR}")
  if [[ "${actual}" != "${planned}" ]]; then
    die 78 "${SERVICE} keeps its data in ${path}, not in ${DATA_DIR}" 'correct the inventory, and compile again'
  fi
}

require_service_stopped() {
  local replicas state
  if ! poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then
    die_timed_out 'the Swarm has no leader, or Docker does not answer' \
      "run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  fi
  replicas=$(get_service_spec "${SERVICE}" .Mode.Replicated.Replicas)
  state=$(get_service_state)
  if [[ "${replicas}" != 0 || "${state}" != 'stopped' ]]; then
    die 78 "${SERVICE} must be stopped, but is scaled to ${replicas} and its container is ${state}" \
      "docker service scale --detach ${SERVICE}=0, then run this script again"
  fi
}

# ==== 6. Quorum =======================================================================================================

# == assess-server-probes.jq

# Decides whether quorum is lost. Reads one line for each server: ID STATE VOTING_MEMBERS. Prints the
# verdict, the servers on which it is based, and a phrase for the operator. For example:
#   lost;host-1;1 of 3 voting members can run, 2 required
jq_assess_server_probes() {
  jq '
    # The rule that decides whether quorum is lost, for phases 1 to 4 and triage.sh.
    # watch.sh has its own version of the rule, and tests check that the two agree.
    # The input lists every server as {id, state, voters}. `state` is a result of probe_server, or `startable` for a
    # stopped member with intact data. `voters` is the list of voting members that the server reports, or null.
    # Decides: whether etcd may be restored.

    # Returns how many members of the input list make a majority.
    def quorum_size: length / 2 | floor + 1;
    # Returns the IDs of the servers that are in any of the given states.
    def ids_in(states): map(select(.state | IN(states)).id);

    # Returns each server'\''s list of voting members, because the servers can disagree. If no server reports a list,
    # returns the inventory'\''s servers as the only list.
    def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
    # Returns the voting members that are not in the inventory.
    def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

    # Counts the voting members that can run. If the servers report different member lists, this uses the list
    # with the best chance of a majority. A majority in any one list means that quorum is not lost.
    def count_voters:
      ids_in("running", "startable") as $can_run
      | reported_voter_lists
      | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
        | .missing = .required - (.available | length))
      | min_by(.missing);

    # Decides whether quorum is lost. Returns the `verdict`, and in `hosts` the servers that it is based on.
    # The verdict is `lost` only if all of these are true:
    # - No server reports a leader, and no server'\''s state is `unknown`.
    # - Every voting member is in the inventory.
    # - Too few members can run to elect a leader.
    def assess_quorum:
      count_voters as $count
      | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
        elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
        elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
        elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
        else {verdict: "lost", hosts: $count.available} end
      | . + ($count | {required, missing,
          tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});
    [inputs | split(" ") as [$id, $state, $voters]
      | {$id, $state, voters: (if $voters == "" then null else $voters | split(",") end)}]
    | assess_quorum | "\(.verdict);\(.hosts | join(" "));\(.tally)"' "$@"
}

# == quorum.sh
# Verifies that quorum is really lost, before a recovery creates a new cluster.
#
# Problem: if the old cluster can still elect a leader, restoring a second one causes split brain. A server that does
# not answer may only be behind a network partition.
# Rule: a recovery proceeds only if all of these are true:
# - No server has a leader, and too few voting members can run to elect one.
# - The operator confirms that every unreachable server is fenced.
# - No running server has newer data than the data to be restored.
# Reason: no probe can tell a powered-off server from a partitioned one, and the restore discards every other server's
# etcd data.

# Exits unless quorum is lost: no server has a leader, and too few voting members can run to elect one.
# An unreachable server counts as down here, so phase 1 must also have the operator confirm that it is off.
# The argument is `local` if the recovery restores this host's own etcd data.
require_quorum_lost() {
  local source="$1"
  local service_state stop_command fix
  require_no_etcd_leader

  # If the inventory had the wrong ports, a healthy cluster would look unreachable too. So this host counts as down only
  # if its service really is stopped.
  if [[ "${STATE_OF["${HOST}"]}" == 'unreachable' ]]; then
    service_state=$(get_service_state)
    if [[ "${service_state}" != 'stopped' ]]; then
      stop_command=$(get_stop_command)
      die 75 "${SERVICE} is running here, but does not answer on the ports in the inventory" \
        "if it has just started, wait a minute; otherwise correct the ports. Only if the ports are right and it cannot start: ${stop_command}, then run this script again"
    fi
    # A stopped member with intact data counts as able to run, because starting it may be enough to restore quorum.
    if [[ "${source}" == 'local' && -d etcd/member/wal ]]; then STATE_OF["${HOST}"]='startable'; fi
  fi

  # Rarely: no server can report the voting members
  if ! is_one_of running "${STATE_OF[@]}" && ! has_recovery_file id; then require_no_client_host_api_up; fi

  # If this host's certificate lacks its new address, the other members reject it. So do not count its vote.
  if is_certificate_for_old_address; then STATE_OF["${HOST}"]='moved'; fi

  if ! is_one_of "${STATE_OF["${HOST}"]}" running unreachable; then assess_quorum_from_probes; fi
  fix=$(get_quorum_not_lost_advice)
  require_no_majority "${fix}"
  if has_recovery_file id && [[ "${STATE_OF["${HOST}"]}" != 'running' ]]; then
    inform_once "Quorum lost: no other server has a leader, and this recovery has stopped ${HOST}"
  else
    inform_once "Quorum lost: ${TALLY}"
  fi
}

# Exits if the latest probes have found a server that has a leader, or might have one.
require_no_etcd_leader() {
  local host="${QUORUM_HOSTS%% *}"
  if [[ "${QUORUM_VERDICT}" == 'kept' ]] && has_recovery_file id; then
    die 78 "${host} has a leader: continuing would cause split brain" \
      "keep that cluster and roll back here with rollback.sh, or power ${host} off and run bash recover.sh"
  elif [[ "${QUORUM_VERDICT}" == 'kept' ]]; then
    die 78 "${host} has a leader: quorum is not lost" \
      "start the hosts that are down, or replace a destroyed one with bash recover.sh --replace HOST. If ${host} was recovered, run the recover.sh of its bundle here"
  elif [[ "${QUORUM_VERDICT}" == 'inconclusive' ]]; then
    die 75 "${host} accepts connections but does not answer, so it may have a leader" \
      "run this script again in a minute; if it still hangs, stop the Control Plane on ${host}"
  fi
}

# Exits unless the latest probes show that too few voting members can run to elect a leader.
require_no_majority() {
  local fix="$1"
  if [[ "${QUORUM_VERDICT}" == 'unknown-voter' ]]; then require_server_in_inventory "${QUORUM_HOSTS%% *}"; fi
  if [[ "${QUORUM_VERDICT}" != 'lost' ]]; then die 78 "${QUORUM_HOSTS} can elect a leader: ${TALLY}" "${fix}"; fi
}

# Exits if a voting member is not in this bundle's inventory. The scripts could neither probe such a server, nor have it
# fenced, nor keep it stopped.
require_server_in_inventory() {
  local name="$1"
  if ! is_one_of "${name}" "${SERVERS[@]}"; then
    die 78 "${name} is a server of this cluster, but not in this bundle's inventory" \
      'use a current bundle, or add that server to the inventory and compile again'
  fi
}

# Exits if another running server has, or might have, newer data than this revision.
require_no_newer_data_elsewhere() {
  local revision="$1"
  local running host first=''
  if has_recovery_file id; then first='roll back here with rollback.sh, then '; fi
  running=$(get_other_servers_in_state running)
  for host in ${running}; do
    if [[ "${REVISION_OF["${host}"]}" == 'unknown' ]]; then
      die 75 "could not read the revision of ${host}, which may have newer data" \
        "run this script again in a minute; or, to discard any changes that only ${host} has, power ${host} off and fence it"
    elif ((${REVISION_OF["${host}"]} > revision)); then
      die 78 "${host} has newer data: revision ${REVISION_OF["${host}"]}, against ${revision} here" \
        "${first}recover on ${host} ${OTHER_BUNDLE_ADVICE}; or, to discard those changes, power ${host} off and fence it"
    fi
  done
}

# ==== 9. Restore ======================================================================================================

# == backups.sh
# Compares this host's etcd data with its backups. The argument `backups` is the output of list_backups, highest
# revision first.

# Exits if a backup on this host has a higher revision than the data to restore, for example after a disk was restored
# from an image. The operator must then choose between the backup and that data. The script cannot simply prefer the
# backup, because the backup could be from a recovery that was rolled back.
require_no_newer_backup() {
  local restored="$1" backups="$2"
  local revision created path age
  while IFS=$'\t' read -r revision created path; do
    if [[ "${revision}" == 'unknown' ]]; then
      warn "could not read the revision of ${path}, so that backup is not considered"
    elif [[ -n "${path}" ]] && ((revision > restored)); then
      age=$(format_time_since "${created}")
      info "To discard the changes that only this backup has, run: bash recover.sh --from ${DATA_DIR@Q}/etcd"
      die 78 "the backup ${path} is newer than the data to restore: revision ${revision} (age: ${age}), against ${restored}" \
        "restore the backup: bash recover.sh --from ${path@Q}"
    fi
  done <<<"${backups}"
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# Sets: MANAGER_COUNT_PID, SWARM_ACTION, SWARM_SETTINGS
# State in plan-recovery/, on disk or in etcd: snapshots

# == force-new-cluster.sh

require_swarm_manager() {
  local fields node_state is_manager error
  local start_over='docker swarm leave --force, then run this script again: it creates a new Swarm and keeps the data'
  fields=$(get_docker_info '.Swarm | "\(.LocalNodeState) \(.ControlAvailable) \(.Error // "")"')
  read -r node_state is_manager error <<<"${fields}"
  case "${node_state}:${is_manager}" in
    active:true | pending:true) ;;
    locked:*) die 78 "this machine's Swarm is locked" 'docker swarm unlock, then run this script again' ;;
    pending:*)
      die 75 'this machine is still connecting to its Swarm' \
        "run this script again in a minute. If no manager is left: ${start_over}"
      ;;
    active:*)
      die 78 'this machine is a Swarm worker' \
        "on a manager: docker node promote. If no manager is left: ${start_over}"
      ;;
    *)
      die 78 "this machine's Swarm is in state ${node_state}: ${error}" \
        "check the clock (date), then systemctl restart docker. If that does not help: ${start_over}"
      ;;
  esac
}

# Exits unless the Swarm has kept its quorum since phase 1. The Swarm can lose quorum a second time: a lost manager
# returns, regains its vote, and then fails again.
require_swarm_quorum() {
  local counts reachable others
  load_docker_info
  counts=$(count_other_managers)
  read -r reachable others <<<"${counts}"
  if ! is_manager_majority "${reachable}" "${others}"; then
    die 78 "the Swarm has lost quorum since phase 1: ${reachable} of its ${others} other managers are up" \
      "run ${PREPARE_SCRIPT} again; it forces a new Swarm cluster and keeps the work done so far"
  fi
}

# Exits unless the Swarm has a leader and a majority of its managers. Without a working Swarm, the Control Plane cannot
# update a database.
require_working_swarm() {
  if has_started_restored_cluster && has_too_few_managers; then
    die 75 'the Swarm has lost its quorum again' \
      'start its other managers, or wait a minute and run recover.sh again, which will force a new Swarm cluster'
  fi
  require_swarm_leader
}

# Exits unless it is safe to force a new Swarm cluster: autolock is off, and the disk has room for a new Raft log.
# On an autolocked Swarm, --force-new-cluster makes Docker leave the Swarm and remove every container on the machine.
require_safe_to_force_new_cluster() {
  local docker_root free=''
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ -d "${docker_root}" ]]; then free=$(get_free_space "${docker_root}"); fi
  if [[ -n "${free}" ]] && ((free < 200 * 1024)); then
    die 75 "forcing a new Swarm cluster needs 200 MB, but ${docker_root} has $((free / 1024)) MB free" \
      'make room, for example by truncating a container log, then run this script again'
  elif [[ ! -r "${docker_root}/swarm/certificates/swarm-node.key" ]] \
    || [[ ! -r "${docker_root}/swarm/docker-state.json" ]]; then
    die 78 "cannot read the Swarm's state in ${docker_root}/swarm" \
      'make sure that the Swarm is not autolocked, and force a new Swarm cluster yourself: docker swarm init --force-new-cluster; then run this script again'
  elif has_match ENCRYPTED "${docker_root}/swarm/certificates/swarm-node.key"; then
    die 78 'this Swarm is autolocked, so --force-new-cluster would remove every container' \
      'if most managers are up, run: docker swarm update --autolock=false. If they are lost: docker swarm leave --force. Then run this script again'
  fi
}

require_no_other_recovery_in_swarm() {
  local own_node recoveries
  own_node=$(get_docker_info .Swarm.NodeID)
  recoveries=$(get_swarm_nodes | jq -r --arg own "${own_node}" '.[] | select(.ID != $own and .Status.State != "down")
    | "\(.Spec.Labels["plan.recovery"] | strings) on node \(.ID)"')
  if [[ -n "${recoveries}" ]]; then
    die 78 "another host of this Swarm is being recovered: ${recoveries}" \
      'finish the recovery on that host; if it is already over: docker node update --label-rm plan.recovery NODE'
  fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: ETCDCTL_ENDPOINTS, ETCD_PID, EXIT_HOOKS, HAS_LEADER_OF, KEY_ROOT, REVISION_OF, STATE_OF, VOTERS_OF

# == etcd-server.sh

# Starts a standalone etcd on a data directory, and makes it etcdctl's endpoint. The size limits are those of the
# Control Plane's embedded etcd. The peer port listens only on loopback, so no member of the old cluster can connect.
# Returns 1 if etcd exits; get_etcd_fatal_error then says why.
# Changes for its caller: lets etcd write to the given directory.
start_temporary_etcd() {
  local log_file="$1" directory="$2" listen_url="$3" client_url="$4"
  local certificates="${ETCDCTL_CACERT%/*}" megabytes
  local -a arguments=(
    --data-dir "${directory}" --name "${HOST}" "${@:5}"
    --listen-client-urls "${listen_url}" --advertise-client-urls "${client_url}"
    --listen-peer-urls 'https://127.0.0.1:32380'
    --trusted-ca-file "${certificates}/ca.crt"
    --cert-file "${certificates}/etcd-server.crt" --key-file "${certificates}/etcd-server.key"
    --peer-client-cert-auth --peer-trusted-ca-file "${certificates}/ca.crt"
    --peer-cert-file "${certificates}/etcd-server.crt" --peer-key-file "${certificates}/etcd-server.key"
    --quota-backend-bytes 8589934592 --max-txn-ops 2048 --max-request-bytes 10485760
    --heartbeat-interval 20 --election-timeout 200
  )
  megabytes=$(du -sm -- "${directory}" | cut -f 1) || abort # a larger database needs a longer wait
  log_change "etcd ${arguments[*]}"
  etcd "${arguments[@]}" >"${log_file}" 2>&1 &
  ETCD_PID="$!"
  EXIT_HOOKS=(stop_temporary_etcd "${EXIT_HOOKS[@]}")
  export ETCDCTL_ENDPOINTS="${client_url}"
  wait_for "$((DEADLINE_ETCD + megabytes / 10))" "etcd, which logs to ${log_file}" \
    'check that log for the cause' 'ready|exited|denied' probe_temporary_etcd
  if [[ "${LAST_STATE}" == 'denied' ]]; then
    die 78 "the data in ${directory} does not accept the password in generated.config.json" \
      "use a backup archive of ${HOST}, which has both the data and its password: bash recover.sh --from FILE"
  fi
  [[ "${LAST_STATE}" == 'ready' ]]
}

# Stops the temporary etcd with SIGKILL, because SIGTERM takes 7 s while watchers are connected. Killing etcd is safe,
# because it is built to survive crashes.
# Trusted: it signals only processes that this script has started.
stop_temporary_etcd() {
  if [[ -z "${ETCD_PID:-}" ]]; then return 0; fi
  kill -KILL "${ETCD_PID}" || true
  wait "${ETCD_PID}" || true
  ETCD_PID=''
} 2>/dev/null

# Restores a snapshot as a new cluster whose only member is this host. A random cluster token makes the cluster ID
# differ from that of every earlier restore, even on a rebuilt machine.
# Changes for its caller: creates the given directory.
restore_snapshot() {
  local file="$1" directory="$2"
  local size cluster_token
  local -a options=("${@:3}")
  cluster_token="${PLAN}.$(openssl rand -hex 6)" || return
  size=$(get_file_size "${file}") || return
  # Skip the checksum test if the snapshot has already been verified. Also skip it for a raw copy of member/snap/db,
  # which has no checksum. A raw copy is recognized by its size, a multiple of 512 bytes.
  if ((size % 512 == 0)) || [[ -v IS_SNAPSHOT_VERIFIED ]]; then options=(--skip-hash-check "${options[@]}"); fi
  run with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot restore "${file}" --data-dir "${directory}" \
    --name "${HOST}" --initial-cluster "${HOST}=${PEER_URL}" --initial-advertise-peer-urls "${PEER_URL}" \
    --initial-cluster-token "${cluster_token}" "${options[@]}"
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in plan-recovery/, on disk or in etcd: incident

# == records.sh
# Reads what etcd stores about databases. Each node of a database is one Patroni cluster, which Patroni calls a scope.

# Reads the keys for read_etcd_database_state in one etcd transaction. Fails if `root` is not the right key prefix.
# Trusted: its transaction consists only of `get` requests.
read_etcd_state_under_key_root() {
  local root="$1" prefixes=("/hosts/${HOST}" /instances/ "${@:2}")
  local requests response values value
  printf -v requests 'get --prefix %s\n' "${prefixes[@]/#\//${root}/}" /patroni/ \
    plan-recovery/{accepted,cleared,holds,losses,promotions,quarantine,removed}/ \
    plan-recovery/{repairs,reports,restore,retired,schemas,set-up,stale-clients,timelines,verdicts,warnings}/
  response=$(printf '\n%s\n\n' "${requests}"$'get plan-recovery\nget plan-recovery/incident\n' | etcdctl_timed txn -w json) || return
  values=$(grep -o '"H4sI[^"]*' <<<"${response}") || has_exit_status 1 || return # gzip's signature in base64
  for value in ${values//\"/}; do
    echo "{\"${value}\":" && base64 -d <<<"${value}" | gzip -cd && echo '}' || exit
  done | jq_decode_records -nce --arg root "${root}" /dev/fd/4 - 4<<<"${response}"
}

# ==== 21. The restore plan ============================================================================================
# Turns what check.sh has observed into the restore plan, which the operator confirms before phase 1. Bash only collects
# the facts. One jq program derives every decision from those facts, and from nothing else. Before each later phase,
# guards verify that the plan still fits.
#
# State in $RUN_DIR: id, restore-plan.json, revision, snapshot.db, source
# State in plan-recovery/, on disk or in etcd: leader-seen

# == plan-restore.jq

# Reads the facts that check.sh has collected, and prints the restore plan. derive_restore_plan adds its checksum.
# Decides: what phases 1 to 4 do.
jq_plan_restore() {
  jq '
    # Decides whether phase 3 keeps the primary of each database node with replicas, or holds all such nodes.
    #
    # The local etcd data may have missed a Patroni failover. Restoring it could then promote a former primary,
    # and discard newer commits. So the rule is `hold-all` by default. It is `keep-primaries` if nothing suggests
    # a missed failover, and a network partition is ruled out.
    # Only the operator can rule out a partition, because from this host it can look like a power failure.
    # Evidence of a missed failover overrides what the operator says.
    # Decides: whether a replica may be promoted without being compared.

    # Returns this host'\''s entry in the list of servers.
    def own: .host as $host | .servers[] | select(.id == $host);
    def other_servers: .host as $host | .servers[] | select(.id != $host);
    def has_flag($flag): any(.marks[]; . == $flag);
    def own_revision: own.revision // .data.fileRevision;
    # The other servers that are known to be up: their etcd runs, or this recovery has stopped it.
    def survivors: [other_servers | select(.state == "running" or has_flag("stopped")).id];
    def running_clients: [.clients[] | select(.state == "running").id];

    # Says which data is restored, such as "own" for this host'\''s etcd data. "freshest" means that the inventory
    # names a backup that seems newer than this host'\''s data. Phase 1 then compares the two, and uses the newer.
    def restore_source:
      if .source != "local" then .source
      elif .backup != null and .backup.revision > (own_revision // 0) then "freshest"
      else "own" end;

    # Returns the revision at which this host'\''s etcd lost its leader, provided that this etcd never went down.
    # Otherwise returns null, because it may have missed changes. The answer "no leader" proves that etcd stayed
    # up, because a member that restarts without quorum does not answer on its client port. Once phase 1 has
    # stopped etcd, the revision from the earlier attempt is returned, unless the data has since advanced.
    def leaderless_revision:
      .earlier.promotion.currentRevision as $earlier
      | if .source == "local" and (own | .reportsNoLeader and (has_flag("moved") | not)) then own.revision
        elif $earlier != null and (.source == "restored" or (own_revision | . != null and . <= $earlier)) then $earlier
        else null end;

    def could_absent_servers_elect_leader:
      (if own.voters == [] then [.servers[].id] else own.voters end) as $voters
      | ($voters - [.host, (.servers[] | select(.state == "running").id)] | length) * 2 > ($voters | length);

    # Once a recovery has begun with --hold-promotions, later attempts at phase 1 keep that option.
    def is_hold_requested:
      .options["--hold-promotions"] or (.earlier.wasHoldRequested and .progress.state != "none");

    # The reason why the restored etcd data may have missed a Patroni failover, or null if there is none.
    def reason_to_hold:
      leaderless_revision as $revision
      | if restore_source | IN("backup", "freshest") then "backup"
        elif is_hold_requested then "requested"
        elif $revision == null and own.reportsNoLeader and own.revision == null then "unread"
        elif $revision == null then "restarted"
        elif .leaderSeenAt != null and $revision <= .leaderSeenAt then "leader-seen"
        elif could_absent_servers_elect_leader and .options["--no-partition"] == null then "partition"
        else null end;

    # Returns the promotion rule. `hold-all` holds every node with replicas. `keep-primaries` has two lists:
    #   runningHosts   a primary on one of these hosts stays the primary
    #   lostHosts      the instances on these hosts are quarantined, or their nodes are held
    # With `mayFailOver`, a replica that has caught up is promoted without waiting for the lost hosts. That takes
    # --no-partition even if the absent servers were too few to elect a leader, because a lost primary may still
    # have acknowledged commits that it never sent.
    # A client host that does not answer counts as lost. It needs no fencing, because without etcd, Patroni
    # demotes any primary that has replicas. If only its Control Plane is down, a client host is in neither
    # list: it is not lost, but it may have rebooted.
    def promotion:
      reason_to_hold as $reason
      | {$reason, mayFailOver: ($reason == null and .options["--no-partition"] != null)}
      + if $reason != null then {rule: "hold-all", currentRevision: null, runningHosts: [], lostHosts: []}
        else {rule: "keep-primaries", currentRevision: leaderless_revision,
          runningHosts: ([.host] + survivors + running_clients),
          lostHosts: ([other_servers.id] - survivors + [.clients[] | select(.state == "silent").id])} end;
    # The part of a restore plan that depends on what happens to the Swarm.

    # Whether phase 1 restarts this host'\''s database containers, as forcing or replacing the Swarm cluster does.
    def restarts_instances: .orchestrator.action | IN("force", "replace");
    # Whether the Swarm is kept as it is, so that no database container restarts.
    def keeps_instances_running: .orchestrator.action == "keep";
    # The effect that the restore plan lists for a surviving client host.
    def client_restart_kind: "restarts-in-phase-4";

    # Returns {STEP: whether to run it} for the steps of a restore that are specific to Swarm.
    def orchestrator_steps:
      .orchestrator.action as $action
      | {"stage-data": (.source != "restored"),
        "keep-swarm": ($action == "keep"),
        "force-new-cluster": ($action == "force"),
        "leave-swarm": ($action == "replace"),
        "create-swarm": ($action | IN("replace", "create"))};

    # Describes to the operator what the restore will do to the Swarm.
    def orchestrator_effects:
      .host as $host | .orchestrator.action as $action
      | {subject: "Swarm"} + if $action == "force" then
          {kind: "is-forced", $host, text: "needs --force-new-cluster, which restarts every container on \($host)"},
          {kind: "restarts-workers", text: "also restarts the containers of any worker that takes over 30 s to reconnect"}
        elif $action == "keep" then {kind: "has-leader", text: "has a leader, so no database container restarts"}
        else {kind: "is-created", $host,
          text: "is created anew on \($host). Every other host has to join it, which restarts its containers"} end;

    def irreversible_orchestrator_effects:
      select(restarts_instances) | {kind: "restarts-containers", text: "every container on \(.host) restarts"};
    # Lists the effects of a restore plan on the etcd data, each host and each database node. An effect has a subject
    # (what it affects), a kind, and further fields that depend on the kind.
    # Predicts for each database node whether it will keep its primary, get a new one, or stay read-only. The
    # prediction is not binding. Phase 3 later applies the same rule to decide which nodes to hold, and
    # decide-hold.jq chooses the instance to promote.
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    # Reads a database node, and prints what the restore will do to it, as an effect for the restore plan.
    def forecast_node($facts; $promotion; $running; $destroyed):
      . as {$scope, $leader, $isPaused} | .instances
      | map(.host) as $hosts | ($hosts - $running) as $down | ($hosts - $down) as $up | ($down - $destroyed) as $awaited
      | (map(select(.id == $leader))[0].host) as $primary
      | ($facts | restarts_instances) as $restarts
      | def keep($host): {kind: "keeps-primary", $host, restarting: [$up[] | select($restarts and . == $facts.host)]};
        def promote($kind): {$kind, hosts: $up, without: ($down | unique_names)};
      {subject: $scope} + if $up == [] and $awaited == [] then {kind: "is-lost", hosts: ($down | unique_names)}
        elif $up == [] then {kind: "waits", hosts: ($awaited | unique_names)}
        elif length == 1 then keep($up[0])
        elif $promotion.rule == "keep-primaries" and IN($primary; $up[]) then keep($primary)
        elif $isPaused then {kind: "is-paused"}
        elif $awaited == [] then promote("is-promoted")
        elif $awaited - $promotion.lostHosts == [] then
          if $promotion.mayFailOver and $leader != "plan-recovery-hold" then promote("is-promoted-if-caught-up")
          else {kind: "is-held", hosts: ($awaited | unique_names)} end
        # All the hosts that the node waits for are client hosts. Their Postgres may still be running, because a
        # loss of quorum is enough to make their Control Plane exit.
        elif $awaited - [$facts.servers[].id] == $awaited then
          {kind: "is-promoted-if-running", hosts: ($awaited | unique_names)}
        else {kind: "is-held", hosts: ($awaited | unique_names)} end;

    # Says which data etcd is restored from, and whether that sets newer data on this host aside.
    def data_effects:
      restore_source as $source | own_revision as $revision
      | ({subject: "etcd"}
        + if $source == "restored" then {kind: "already-restored"} + (.earlier.restored | {file: .source, revision})
          elif $source != "own" then {kind: "from-\($source)"} + (.backup | {file, revision})
          elif $revision != null then {kind: "from-own-data", $revision}
          elif own.state == "running" then {kind: "from-unread-data"}
          else {kind: "from-doubtful-data"} end),
      (select($source == "backup" and ($revision // 0) > .backup.revision)
        | {subject: .host, kind: "has-newer-data", $revision});

    # Says how old the restored etcd data is.
    def age_effect:
      (if restore_source | IN("backup", "freshest") then .backup.created else .databases.writtenAt end) as $written
      | {subject: "etcd", kind: "data-age", seconds: (if $written == null then null else .time - $written end)};

    # Says what the restore will do to each database node.
    def node_effects($promotion; $destroyed):
      . as $facts
      | (survivors + running_clients + [select(.data.isNewMachine | not).host]) as $running
      | if .databases == null then {subject: "databases", kind: ("are-unknown", "may-be-promoted")}
        else .databases.nodes[] | forecast_node($facts; $promotion; $running; $destroyed) end;

    # Lists all effects of the restore: on the etcd data, the other servers, the nodes and the client hosts.
    def effects($promotion):
      (.destroyedHosts + (.decisions | keys)) as $destroyed | survivors as $survivors
      | data_effects,
        (other_servers.id as $id | {subject: $id, kind: (if IN($id; $survivors[]) then "rejoins-later"
          elif IN($id; $destroyed[]) then "server-is-lost" else "stays-off" end)}),
        age_effect, node_effects($promotion; $destroyed), orchestrator_effects,
        (.clients[].id as $id | {subject: $id, kind: (if IN($id; $destroyed[]) then "client-is-lost"
          else client_restart_kind end)});
    # Turns each effect of a restore plan into a sentence for the operator. No code depends on the wording.
    def names: join(", ");
    def format_age: if . == null or . < 0 then "unknown" else "\(. / 3600 | floor) h \(. / 60 % 60) min" end;
    # Describes where a database node gets its new primary, and whose commits that primary may lack.
    def describe_promotion($condition):
      "gets a primary on \(.hosts | join(" or "))\($condition)"
      + if .without == [] then "" else ", without the commits that only \(.without | names) has" end;

    def describe_effect:
      if .kind == "already-restored" then "starts from revision \(.revision), already restored from \(.file)"
      elif .kind == "from-own-data" then "is restored from this host'\''s own data, at revision \(.revision)"
      elif .kind == "from-unread-data" then "is restored from this host'\''s own data, whose revision could not be read from the running member"
      elif .kind == "from-doubtful-data" then "may have DAMAGED data on this host. That data is used only if a copy of it passes the checks"
      elif .kind == "from-backup" then "is restored from \(.file), at revision \(.revision). Later changes are lost"
      elif .kind == "from-freshest" then "is restored from \(.file), at revision \(.revision), unless this host'\''s own data proves to be as new"
      elif .kind == "has-newer-data" then "has NEWER data of its own, at revision \(.revision), which is set aside"
      elif .kind == "data-age" then "age of that data: \(.seconds | format_age)"
      elif .kind == "rejoins-later" then "is up. Its API stays down until it rejoins, which is a later step"
      elif .kind == "server-is-lost" then "must stay off. Any change that only its etcd has is lost. Removing it is a later decision"
      elif .kind == "stays-off" then "must stay off for now. Any change that only its etcd has is lost"
      elif .kind == "client-is-lost" then "must stay off. Removing it is a later decision"
      elif .kind == "restarts-in-phase-4" then "needs a restart of its Control Plane, which phase 4 does"
      elif .kind == "restarts-later" then "needs a restart of its Control Plane, which is a later step"
      elif .kind == "are-unknown" then "are not known until etcd is back. No node is dropped"
      elif .kind == "may-be-promoted" then "may get a replica promoted, without the commits that only a lost primary has"
      elif .kind == "keeps-primary" then "keeps its primary on \(.host)"
        + if .restarting == [] then ""
          elif .restarting[0] == .host then ", which restarts, and is down until etcd is back"
          else ". Its replica on \(.restarting[0]) restarts" end
      elif .kind == "is-lost" then "is down with \(.hosts | names). It is not dropped yet"
      elif .kind == "waits" then "is down, and waits for \(.hosts | names)"
      elif .kind == "is-paused" then "is read-only, because its Patroni is paused"
      elif .kind == "is-promoted" then describe_promotion("")
      elif .kind == "is-promoted-if-caught-up" then describe_promotion(" if that replica has caught up")
      elif .kind == "is-promoted-if-running" then "gets a primary if Postgres is running on \(.hosts | names), and is otherwise read-only"
      elif .kind == "is-held" then "is read-only until it can be compared with \(.hosts | names)"
      else error("unknown effect \(.kind)") end;

    # Lists the servers that the operator must confirm as powered off or isolated. Leaves out a server if this
    # recovery has stopped its Control Plane. Such a server is harmless, and powering it off would take its
    # databases down.
    def servers_to_fence:
      .host as $host
      | def is_unaccounted_for: .id != $host and .state == "unreachable" and (has_flag("stopped") | not);
      [.servers[] | select(has_flag("moving") or is_unaccounted_for).id]
      + if .source == "backup" then .backup.voters - [.servers[].id] else [] end;

    # Whether phase 3 has to invalidate the etcd auth tokens from before the restore. That forces any instance
    # or client host that has kept running to log in to etcd again.
    def must_invalidate_tokens:
      .tokenWindow == "always" or (.tokenWindow == "if-needed"
        and (.clients != [] or survivors != [] or keeps_instances_running or .earlier.invalidatesTokens));

    # Whether phase 3 has to run again. It must if an earlier attempt kept the existing primaries, and the
    # restore plan now decides differently. The primaries that were kept may be outdated.
    def must_repeat_phase_3($promotion):
      .earlier.promotion | .rule == "keep-primaries" and del(.currentRevision) != ($promotion | del(.currentRevision));

    # Lists the names of the steps that phases 1 to 4 will run, in order.
    def steps($promotion):
      restore_source as $source | (own | has_flag("moved")) as $has_moved
      | {"save-snapshot": ($source | IN("own", "freshest")),
        "take-backup": ($source | IN("backup", "freshest")),
        "repeat-phase-3": must_repeat_phase_3($promotion)}
      + orchestrator_steps
      + {"stop-service": true,
        "set-address": $has_moved,
        "install-credentials": .backup.hasCredentials,
        "swap-data": true,
        "hold-promotions": true,
        "move-instances": $has_moved,
        "invalidate-tokens": must_invalidate_tokens,
        "start-service": true}
      | [to_entries[] | select(.value).key];

    # Whether an effect in the restore plan may promote a replica.
    def is_promotion:
      .kind | IN("may-be-promoted", "is-promoted", "is-promoted-if-caught-up", "is-promoted-if-running");

    promotion as $promotion | [effects($promotion)] as $effects
    | {format: "restore-plan/1", source: restore_source, $promotion, fence: servers_to_fence, survivors: survivors,
      steps: steps($promotion),
      effects: ($effects | map(.text = (.text // describe_effect))),
      irreversible: [irreversible_orchestrator_effects,
        {kind: "accepts-writes", text: "the restored cluster accepts writes, which a rollback would lose"},
        (select(any($effects[]; is_promotion)) | {kind: "promotes", text: "promoting a replica"})],
      # Ask the operator about a network partition only if some database node may have replicas.
      asksAboutPartition: ($promotion.reason == "partition"
        and (.databases == null or any(.databases.nodes[]; .instances | length > 1))),
      facts: .}' "$@"
}

# ==== 5. State ========================================================================================================

# == phases.sh
# Lets phases 2 to 4 verify that nothing has changed since phase 1. For that, phase 1 ends by saving a checkpoint: the
# restore plan's checksum, the uptime, and a digest of the original etcd data.

# Exits unless phase 1 has finished here with this bundle, and has not been rolled back or superseded.
# Sets RUN_DIR and RECOVERY_ID.
require_finished_phase_1() {
  local current
  select_current_recovery_dir
  current=$(get_current_recovery_dir plan-recovery)
  if [[ -n "${current}" && "${current}" != "${RUN_DIR}" ]]; then
    die 78 'phase 1 was run from another bundle' "continue with the bundle that ran phase 1, or run ${PREPARE_SCRIPT} first"
  elif is_recovery_abandoned; then
    die 78 'the recovery that phase 1 began was rolled back or superseded' "run ${PREPARE_SCRIPT} first"
  elif ! has_recovery_file id || { ! has_recorded_step prepare && ! has_started_restored_cluster; }; then
    die 78 'phase 1 has not finished on this machine' "run ${PREPARE_SCRIPT} first"
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
  debug "Continuing recovery ${RECOVERY_ID}"
  require_matching_recovery_number
}

# ==== 4. Service ======================================================================================================

# == swarm/docker.sh

# Exits unless the Swarm has a leader.
require_swarm_leader() {
  if poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then return 0; fi
  if [[ "${LAST_STATE}" != 'none' ]]; then
    die 75 'could not ask Docker whether the Swarm has a leader' 'correct the error above, then run this script again'
  fi
  die_timed_out 'the Swarm has no leader, or Docker does not answer' \
    'start its other managers or, if they are lost, run: docker swarm init --force-new-cluster; then run this script again'
}

# ==== 21. The restore plan ============================================================================================

# == guards.sh
# The guards of phases 2 to 4, which start check.sh with --before. Each guard compares one fact with the restore plan,
# and stops the phase if the fact has changed. A guard never changes the plan: only a new run of phase 1 does that.

# Exits unless phase 1 ran in the last hour and since the last boot, the Control Plane is still stopped, the original
# data is unchanged, and this is the only recovery. Also loads the restore plan that phase 1 has applied.
require_restore_plan_still_valid() {
  local addresses original digest
  local fix="run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  load_phase_1_checkpoint
  load_restore_plan "${RUN_DIR}/restore-plan.json" "${fix}"
  if [[ "${APPLIED_PLAN}" != "${RESTORE[checksum]}" ]]; then die 78 'phase 1 has not finished on this machine' "${fix}"; fi
  require_unexpired_plan 'phase 1' "${APPLIED_UPTIME}" "${fix}"
  addresses=$(format_new_addresses)
  if [[ "${addresses}" != "${RESTORE[addresses]:-}" ]]; then
    die 78 "the list of hosts with a new address has changed since phase 1, from ${RESTORE[addresses]:-none} to ${addresses:-none}" "${fix}"
  fi
  require_service_stopped
  original=$(get_original_data_dir)
  lock_etcd_database "${original}/member/snap/db"
  digest=$(get_data_digest "${original}")
  if [[ "${digest}" != "${ORIGINAL_DIGEST}" ]]; then die 78 "the data in ${original} has changed since phase 1" "${fix}"; fi
  require_movable_etcd_data
  require_no_concurrent_recovery
}

# Exits unless every server that was running in phase 1 still answers, or was stopped by this recovery. If a server has
# gone missing, someone may have stopped it to run a second recovery there. Two recoveries would cause split brain.
require_no_concurrent_recovery() {
  local host
  for host in ${RESTORE[survivors]:-}; do
    if ! poll_until "${DEADLINE_FRESH}" "${host}, which was running in phase 1" \
      'running|stopped' probe_surviving_server "${host}"; then
      die_timed_out "${host} was running in phase 1 and no longer answers, so someone else may be recovering it" \
        "make sure that nobody else is recovering that host, then run ${PREPARE_SCRIPT} again and confirm that ${host} is fenced"
    fi
  done
}

# Exits unless the other servers still have no leader and no majority, and none has newer data. A fenced host may have
# come back since phase 1. If they have a leader, or are about to elect one, the calling phase saves that evidence.
# The argument is the connection timeout, usually 0.3 s to keep the outage short. It is omitted just before other hosts
# can reach the restored data. The default timeout is longer, so TCP has time to resend a lost packet.
require_no_other_cluster() {
  local seconds="${1:-}" revision
  assess_quorum_of_servers "${OTHER_SERVERS[*]}" "${seconds}"
  if is_one_of "${QUORUM_VERDICT}" kept electable; then get_trusted_revision >"${SCRATCH}/leader-seen"; fi
  require_no_etcd_leader
  require_no_majority 'power them off and run this script again, or return to the old cluster with rollback.sh'
  if has_started_restored_cluster; then return 0; fi
  revision=$(<"${RUN_DIR}/revision")
  require_no_newer_data_elsewhere "${revision}"
  if has_seen_old_cluster_leader; then
    die 78 'the old cluster has had a leader since phase 1, so a replica may have taken over there' \
      "run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  fi
}

# Exits unless the previous script has finished, and the restored data is still in place.
require_previous_phase_done() {
  local job="$1" script="$2"
  if ! has_recorded_step "${job}"; then die 78 "${script} has not finished" "run ${script} first"; fi
  if ! is_original_etcd_moved_aside; then
    die 78 'the original etcd/ has been moved back since phase 2' "run ${PREPARE_SCRIPT} again"
  elif [[ ! -d etcd/member/wal ]]; then
    die 78 'the restored etcd/ is missing or incomplete' \
      "roll back with rollback.sh, then run ${PREPARE_SCRIPT} again"
  fi
}

# ==== 5. State ========================================================================================================

# == restore-plan.sh
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Exits unless the restore plan is from this boot, and has not expired. It expires an hour after `event`, which is the
# check or phase 1. `since` is the system's uptime at that event, and `fix` is the advice for the error message.
require_unexpired_plan() {
  local event="$1" since="$2" fix="$3"
  local uptime
  uptime=$(get_uptime)
  if [[ "${RESTORE[boot]}" != "$(</proc/sys/kernel/random/boot_id)" ]]; then
    die 78 "this machine has rebooted since ${event}" "${fix}"
  elif ((uptime - since >= 3600)); then
    die 78 "the restore plan has expired: ${event} ran more than an hour ago" "${fix}"
  fi
}

# ==== 1. Base =========================================================================================================

# == heartbeat.sh
# Prints "Still working" whenever a script has printed nothing for a while, so that it does not appear to hang.

# Prints "Still working" after every 15 s of silence. Reads events from standard input: `output` resets the timer,
# `step TITLE` names a step that is not on the screen, and `question PID` pauses the notices during a prompt. If the SSH
# session drops during a prompt, this kills the prompting process, so that the script releases its lock.
# Trusted: it signals only the process of this script that waits at a prompt.
print_still_working_notices() {
  local event last='output' step='' silent=0 status
  while kill -0 "$$"; do
    status=0
    read -rt 15 event || status=$?
    if ((status == 0)) && [[ "${event}" == 'step '* ]]; then
      step=": ${event#step }"
    elif ((status == 0)); then
      last="${event}" silent=0
    elif ((status <= 128)); then
      break # the script has exited
    elif [[ "${last}" == 'output' ]] && kill -0 "$$"; then
      silent=$((silent + 15))
      print_line "Still working (${silent} s)${step}"
    elif [[ "${last}" == 'question '* ]] && has_session_dropped; then
      kill "${last#question }" || true
    fi
  done
}

# == tools.sh

# Puts the tools that ship in the bundle first in PATH, after verifying their checksums, and sets BUNDLED_TOOLS_DIR.
# Trusted: it puts only the reviewed tools in PATH.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_bundled_tool_checksums "${folder}/tools" "${architecture}" "${expected}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Verifies the checksums of the bundled tools. Skips the check if a parent script, such as recover.sh, has made it and
# no tool has changed since. Hashing takes about a second, which would prolong the outage in each of phases 2 to 4.
require_bundled_tool_checksums() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(get_file_attributes '%p %D %i %s %C@' "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  found=$(cd -- "${folder}" && get_output_allowing_failure '^1 .*(no such file|is a directory)' sha256sum -- "${architecture}"/*)
  if [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  require_executable_tools "${BUNDLED_TOOLS_DIR}"
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

# #### Rarer core ######################################################################################################

# ==== 1. Base =========================================================================================================

# == child-scripts.sh
# Some jobs, such as promotion and row repair, are scripts of their own, which other scripts start as one of their steps.

# Runs another recovery script under this script's lock, and returns its exit status. The child runs in the background,
# because bash delays signal handlers during a foreground command. The argument `name` is used for the child's PID file,
# so that parallel children do not share a file.
# Changes for its caller: starts the given script.
run_child_script() {
  local name="$1" script="$2" arguments=("${@:3}")
  local pid_file="${SHARED_SCRATCH}/child-script.${name}" status=0
  if ! is_complete_script "${script}"; then die 69 "${script} is missing or incomplete" 'copy the reviewed bundle again'; fi
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" "${arguments[@]}" <&0 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}" || abort
  if ((status == 137)); then die 75 "${script##*/} was killed, and could not finish" 'run this script again'; fi
  return "${status}"
}

# Runs another script of this bundle, and exits if it fails. Passes on common options such as --verbose.
# Changes for its caller: starts the given script.
run_bundle_script() {
  local name="${1##*/}" script="${SELF%/*}/$1" arguments=("${@:2}")
  local given status=0
  local -a options=()
  if [[ "${SCRIPT}" == */* ]]; then script="${SELF%/*/*}/$1"; fi
  given=$(list_given_options --address --moved --incident --verbose --wait-factor) || abort
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  EXIT_HOOKS+=(stop_child_scripts)
  run_child_script "${name%.sh}" "${script}" "${arguments[@]}" "${options[@]}" || status=$?
  # Status 3 is a success: the dry run has passed. On a failure, exit silently, as the child has printed its own error.
  if ((status != 0 && status != 3)); then exit "$((status == 1 ? 70 : status))"; fi
}

# Runs check.sh, or a script in rare/, from one of phases 1 to 4. The child shares the phase's temporary directory, so a
# backup is extracted only once, and the operator enters the backup key only once.
# Changes for its caller: starts the given script.
run_script_for_phase() { PLAN_SCRATCH="${SCRATCH}" run_bundle_script "$@"; }

# Has a script in rare/ make one of the checks of check.sh, such as that of a backup. Exits if that check fails.
# Trusted: without --apply, a script runs only its preflight checks.
run_rare_check() {
  local name="$1" step="$2" arguments=("${@:3}")
  if [[ -n "${OPTIONS['--allow-upgrade']:-}" ]]; then arguments+=(--allow-upgrade); fi
  run_script_for_phase "rare/${name}.sh" --host "${HOST}" --step "${step}" "${arguments[@]}" >&3
}

# Stops the child scripts and waits for them, so that no child makes a change after this script has exited.
# Trusted: it signals only processes that this script has started.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SHARED_SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    wait_for_process "${DEADLINE_FRESH}" "${pid}" || continue
  done
}

# == heartbeat.sh

# Kills the process that prints "Still working", and waits for it to exit.
# Trusted: it signals only processes that this script has started.
stop_heartbeat() {
  if [[ -z "${HEARTBEAT_PID:-}" ]]; then return 0; fi
  kill -KILL "${HEARTBEAT_PID}"
  wait_for_killed_processes "${HEARTBEAT_PID}"
}

# == processes.sh
# Ends a script's background jobs when it exits. Also ends their child processes, because jobs do not forward signals.

# Terminates all background jobs and their child processes. Every process is suspended first. A running process could
# otherwise start a new child, or report an error when its child is terminated.
# Trusted: it signals only processes that this script has started.
stop_background_jobs() {
  local running pid frozen
  local -a pids
  running=$(jobs -p)
  frozen=$(for pid in ${running}; do freeze_process_tree "${pid}"; done)
  read -ra pids <<<"${frozen}"
  if ((${#pids[@]} == 0)); then return 0; fi
  kill -TERM "${pids[@]}"
  kill -CONT "${pids[@]}"
  wait_for_killed_processes "${pids[@]}"
}

# Suspends a process and its descendants, and prints their IDs. The descendants of a child script are skipped, because
# that script stops them itself.
# Changes for its caller: suspends the given process.
freeze_process_tree() {
  local pid="$1"
  local child children=''
  kill -STOP "${pid}" || return 0
  printf '%s ' "${pid}"
  if grep -qsx "${pid}" "${SCRATCH}"/child-script.*; then return 0; fi
  read -r children <"/proc/${pid}/task/${pid}/children"
  for child in ${children}; do freeze_process_tree "${child}"; done
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at a different address from the one in the inventory. The variables that contain addresses are
# rewritten when a script starts, so all other functions, and the dry run's list of changes, use the current address.
#
# Sets: FORMER_ADDRESS_OF, SAVED_ADDRESS_CHANGES
# State in plan-recovery/, on disk or in etcd: addresses

# == former-addresses.sh
# Finds etcd members and certificates that still use a host's old IP address after that address has changed.

# Exits unless etcd has stopped at each moved server's old IP address. A machine at the old address could still be
# running the old cluster. The other checks would miss that machine, because they probe only the new address.
require_no_etcd_at_old_addresses() {
  local seconds="${1:-1.3}" # allows for one lost packet
  local host former url listening fix
  local -A host_at=()
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}"
    if ! is_one_of "${host}" "${SERVERS[@]}" || has_interface_with_address "${former}"; then continue; fi
    url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${former}")
    host_at["${url}"]="${host}"
  done
  if ((${#host_at[@]} == 0)); then return 0; fi
  listening=$(get_listening_endpoints "${seconds}" "${!host_at[@]}")
  if [[ -n "${listening}" ]]; then
    host="${host_at["${listening%%$'\n'*}"]}" former="${FORMER_ADDRESS_OF["${host}"]}"
    fix="power that machine off, then run this script again. Only if that machine is not part of this cluster, leave it on, and run: ip route add unreachable ${former}"
    if [[ "${host}" == "${HOST}" ]]; then
      fix="first check that this address belongs to another machine. $(print_nat_advice "${former}"), and leave out --address. Otherwise ${fix}"
    fi
    die 78 "etcd is listening at ${former}, the former address of ${host}, which risks split brain" "${fix}"
  fi
}

# ==== 6. Quorum =======================================================================================================

# == quorum.sh

# Exits if a client host's API is up, which proves that some etcd cluster has a leader. An outdated bundle may list the
# current servers as client hosts. Without this check, such a bundle would treat their healthy cluster as lost.
require_no_client_host_api_up() {
  local serving
  serving=$(query_each_in_parallel "${CLIENTS[*]}" print_host_if_serving | paste -sd ' ')
  if [[ -n "${serving}" ]]; then
    die 78 "the API is up on ${serving}, so some cluster has quorum. Its servers are not those in this bundle's inventory" \
      "use a current bundle. Stop the Control Plane on ${serving} only if it belongs to a different cluster, and then run this script again"
  fi
}

# ==== 8. Swarm ========================================================================================================

# == force-new-cluster.sh

# Refuses to create a Swarm while the old Swarm's files exist. After --force-new-cluster has failed, Docker can report
# no Swarm although those files are intact. A deliberate "docker swarm leave" would have deleted them.
require_no_leftover_swarm_state() {
  local docker_root
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ -s "${docker_root}/swarm/docker-state.json" ]]; then
    die 75 "Docker reports no Swarm, but ${docker_root}/swarm still has the files of a Swarm" \
      "systemctl restart docker, then run this script again. Only if Docker still reports no Swarm, rename ${docker_root}/swarm. This script then creates a new Swarm"
  fi
}

# ==== 9. Restore ======================================================================================================

# == source.sh

# Exits if etcd is running on another server, because restoring a backup here would then be wrong. That server has newer
# data than any backup, and may already have been recovered. Only the peer ports are tested, because this machine has no
# certificates with which to query etcd.
require_no_other_etcd_running() {
  local host listening
  local -a peer_urls=()
  for host in "${OTHER_SERVERS[@]}"; do peer_urls+=("${PEER_URL_OF["${host}"]}"); done
  listening=$(get_listening_endpoints 3 "${peer_urls[@]}")
  for host in "${OTHER_SERVERS[@]}"; do
    if is_listed "${PEER_URL_OF["${host}"]}" "${listening}"; then
      die 75 "${DATA_DIR} contains no Control Plane data, but etcd is running on ${host}" \
        "on ${host}, run bash recover.sh. If that host has already been recovered, run this script again in a minute"
    fi
  done
}

require_matching_file_checksum() {
  local file="$1" expected="$2"
  local actual fix="copy the right snapshot to ${file}, or name another backup with --from FILE"
  require_responding_file_system "${file}" "${fix}"
  if [[ ! -f "${file}" ]]; then die 78 "${file} does not exist" "${fix}"; fi
  if [[ -z "${expected}" ]]; then return; fi
  actual=$(sha256sum <"${file}" | cut -d ' ' -f 1)
  if [[ "${actual}" != "${expected}" ]]; then
    die 78 "${file} is not the snapshot that the inventory names: its SHA-256 is ${actual}" "${fix}"
  fi
}

# Exits unless BACKUP_FILE can be restored here. If SOURCE is `local`, phase 1 restores the backup only if that is newer
# than this host's data, and compares it with the other servers' data itself.
require_usable_backup() {
  local own_revision
  own_revision=$(get_own_revision)
  run_rare_check from-backup check-space --from "${BACKUP_FILE}"
  if [[ "${SOURCE}" == 'backup' ]] || ((BACKUP_REVISION > ${own_revision:-0})); then
    run_rare_check from-backup check-version
  fi
  if [[ "${SOURCE}" != 'backup' ]]; then return 0; fi
  require_no_newer_data_elsewhere "${BACKUP_REVISION}"
  require_backup_voters_fenced
  if ((${own_revision:-0} > BACKUP_REVISION)); then
    warn "this host's etcd has newer data (revision ${own_revision}), which will be set aside"
  fi
}

# Checks that every voting etcd member in the backup is either in the inventory or named in --fenced. Any other member
# could still be running, because the inventory may be out of date.
require_backup_voters_fenced() {
  local voter
  for voter in ${BACKUP_VOTERS}; do
    if ! is_listed "${voter}" "${SERVERS[*]} ${OPTIONS[--fenced]:-}"; then
      die 78 "${voter} was a voting member when the backup was taken, but is not in this bundle's inventory" \
        "use a current bundle; or, if ${voter} is off for good, add --fenced ${voter}"
    fi
  done
}

# #### Read-only #######################################################################################################

# ==== 1. Base =========================================================================================================

# == child-scripts.sh

# Succeeds if a script exists, and has its last line. An empty script cannot notice that itself, and exits with 0.
is_complete_script() { [[ -f "$1" ]] && has_match -xF 'main "$@"' -- "$1"; }

# == data-directory.sh

# Prints the path if it is a directory, and otherwise its nearest parent that exists.
get_nearest_existing_directory() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Succeeds if any of the paths exists. An argument may be a glob pattern that has matched no file.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# Prints the mount points that would prevent renaming the etcd data or the credentials. Other mount points in the data
# directory are allowed, because databases and backups may have their own disks.
get_mounts_blocking_rename() {
  local escaped mount_point
  while read -r _ _ _ _ escaped _; do
    printf -v mount_point '%b' "${escaped//\\/\\0}" # the kernel writes a space as \040
    case "${mount_point#"${PWD}/"}" in
      etcd | etcd/* | certificates | certificates/* | generated.config.json | plan-recovery)
        printf '%s\n' "${mount_point#"${PWD}/"}"
        ;;
      *) ;;
    esac
  done </proc/self/mountinfo
}

# Exits unless the data directory has room for the given number of copies of a path, plus 128 MiB for etcd's WAL.
require_free_space() {
  local path="$1" copies="$2"
  local size needed directory available
  size=$(du -skL -- "${path}" | cut -f 1)
  needed=$((size * copies + 131072))
  directory=$(get_nearest_existing_directory "${DATA_DIR}")
  available=$(get_free_space "${directory}")
  if ((available <= needed)); then
    die 78 "${DATA_DIR} has $((available / 1024)) MiB free, but $((needed / 1024)) MiB are needed" \
      'free up space there, then run this script again'
  fi
}

# Succeeds if a Control Plane has written its generated.config.json into a data directory. A file with only {} does not
# count: the scripts write that placeholder when they reset a host for a new join.
has_generated_config() {
  local directory="$1"
  local file="${directory}/generated.config.json"
  [[ -e "${file}" ]] && ! has_match -axF '{}' -- "${file}"
}

# == events.sh
# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: the wording of messages changes between releases, and a power cut can lose the end of a log.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog
# gets its safe fields. A failure to record an event never stops a script, because a rollback must work on a full disk.

# Logs and counts a command that changes something. It counts in a file, because a variable would miss subshells.
log_change() {
  local command="$1"
  debug "run: ${command}"
  printf . 2>/dev/null >>"${CHANGE_COUNT_FILE:-/dev/null}" || true
}

# == failures.sh
# Error handling. A failed query must never be mistaken for the answer "no". After such a failure, a function that
# prints a value returns an error, and a yes/no function aborts the script. Any function that is called from a
# condition must check the status of every command itself, because bash disables `set -e` there.

# Ends the script after a failed command, as `set -e` would. A subshell exits silently: the main shell prints the error.
abort() {
  local status="$?"
  if ((status == 0)); then status=1; fi
  if ((BASHPID != ${JOB_PID:-$$})); then exit "${status}"; fi
  exit_after_failed_query "${status}" "${BASH_LINENO[0]}"
}

# Succeeds if an exit status is one that `die` uses (64 to 78), which means that the error has already been printed.
is_die_exit_status() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Exits after a query has failed. The error names the function that has asked, and the step that is unfinished.
exit_after_failed_query() {
  local status="$1" line="$2"
  local cause="status ${status}" caller="${FUNCNAME[2]}" option=''
  local -a etcd_failure=()
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_one_of "${caller}" 'is_true' 'has_match' 'is_successful'; then caller="${FUNCNAME[3]}" line="${BASH_LINENO[2]}"; fi
  if [[ -n "${SCRATCH:-}" && -e "${SCRATCH}/failed-etcd-request" ]]; then
    mapfile -t etcd_failure <"${SCRATCH}/failed-etcd-request"
  fi
  if is_listed "${line}" "${etcd_failure[0]:-}"; then
    die_timed_out "etcdctl ${etcd_failure[1]} failed" 'wait a minute, then run this script again'
  fi
  if ((status > 128)); then cause="killed by signal $((status - 128))"; fi
  if ((status == 124)); then cause='timed out' option=" with --wait-factor $((4 * ${WAIT_FACTOR:-1}))"; fi
  add_to_summary unread text="${caller}"
  die 1 "could not read an answer for ${caller} (line ${line}, ${cause})" \
    "run this script again${option}, to finish what is left: ${CURRENT_STEP:-the preflight checks and all steps}"
}

# Runs jq with these arguments, and succeeds unless the result is false or null. Aborts if jq fails or prints nothing.
is_true() {
  local answer
  answer=$(jq -c "$@") && [[ -n "${answer}" ]] || abort
  [[ "${answer}" != 'false' && "${answer}" != 'null' ]]
}

# Runs grep with these arguments, and succeeds if a line matches. Aborts if grep itself fails.
has_match() {
  grep -q "$@" && return 0
  has_exit_status 1 || abort
  return 1
}

# Succeeds if the last command exited with the given status. Otherwise returns that command's status.
has_exit_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# Tells a program's answer (even "not found") from a malfunction, and succeeds for an answer. The regex `no` matches the
# failures that are answers. It is tested on the exit status, a space and the lower-case output. A system error, such as
# a full disk, is always a malfunction, even if `no` matches too: programs then often blame their input as well.
has_valid_answer() {
  local no="$1" status="$2" output="$3"
  if ((status == 0)); then return 0; fi
  if ((status > 128)) || is_out_of_resources_error "${output}" || is_permission_or_io_error "${output}"; then
    return 1
  fi
  [[ "${status} ${output,,}" =~ ${no} ]]
}

is_out_of_resources_error() {
  local output="$1"
  local memory='cannot allocate memory|out of memory|memory exhausted|malloc failure|failed to reserve'
  local disk='no space left|disk quota exceeded|read-only file system|file too large'
  local descriptors='too many open files|file descriptor limit'
  [[ "${output,,}" =~ ${memory}|${disk}|${descriptors} ]]
}

is_permission_or_io_error() {
  local output="$1"
  local pattern='permission denied|operation not permitted|input/output error|stale file handle'
  [[ "${output,,}" =~ ${pattern} ]]
}

# Reports a program's unexpected failure, and exits. If the program was killed, timed out or printed nothing, this only
# returns the program's status. Partial output is never shown, because it may contain secrets.
report_program_failure() {
  local command="$1" status="$2" output="$3"
  if ((status > 128 || status == 124)) || [[ -z "${output}" ]]; then return "${status}"; fi
  if is_out_of_resources_error "${output}"; then
    die 75 "this machine lacks memory or another resource, so ${command} failed: ${output:0:500}" \
      'check free -m, df and ulimit -a, then run this script again'
  fi
  die 1 "${command} failed: ${output:0:500} (status ${status})" 'correct the cause, then run this script again'
}

# Exits with an error if a program has malfunctioned. A failure that is just an answer, such as "not found", is ignored.
# The regex `no` matches such failures: see has_valid_answer.
report_if_malfunction() {
  local no="$1" command="$2" status="$3" output="$4"
  has_valid_answer "${no}" "${status}" "${output}" || report_program_failure "${command}" "${status}" "${output}"
}

# Runs a command as a yes/no check, and returns 0 for yes and 1 for no. The first argument is a regular expression for
# the failures that mean no, such as "1 .*not found" (status, then output). Any other failure ends the script.
is_successful() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || abort
  ((status == 0))
}

# Runs a command and prints its output. Tolerates the failures that match the regex `no`, such as "1 .*not found".
get_output_allowing_failure() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || return
  printf '%s\n' "${output}"
}

# Locks a file descriptor. Fails if another process still has the lock after the given number of seconds.
take_lock() {
  local seconds=$(($1 * ${WAIT_FACTOR:-1})) descriptor="$2"
  flock --timeout "${seconds}" --conflict-exit-code 3 "${descriptor}" && return 0
  has_exit_status 3 || abort
  return 1
}

# == file-checks.sh
# Checks files with programs such as openssl, and tells a bad file apart from a malfunction of the program.

# Runs openssl without the system's CAs. OpenSSL 3.0 would spend 60 ms on loading them, even to read one certificate.
call_openssl() { SSL_CERT_FILE=/dev/null openssl "$@"; }

is_certificate() {
  local file="$1"
  if [[ ! -f "${file}" ]]; then return 1; fi
  is_successful '^1 .*(unable to load|could not (read|find)) certificate' call_openssl x509 -noout -in "${file}"
}

# Runs openssl and prints its output, including errors. A bad or missing certificate or key still counts as success.
get_openssl_output() {
  local unreadable='unable to load|could not (read|find|open)|error loading file'
  get_output_allowing_failure "^[12] .*(${unreadable}|verification failed|does not match)" call_openssl "$@"
}

# == files.sh
# Reads the attributes of files, and flushes them to disk, without touching any other file system.
#
# Problem: the outage may have made a network share unreachable, and every access to that share then blocks. In uutils
# (the Rust coreutils), `df`, `sync FILE` and older versions of `stat FILE` access every mounted file system.
# Rule: the scripts use these functions in place of those three commands.

# Prints attributes of a file, in a format of find -printf. Follows symbolic links.
get_file_attributes() {
  local format="$1" files=("${@:2}")
  find -L "${files[@]}" -maxdepth 0 -printf "${format}\n"
}

get_file_size() { get_file_attributes %s "$1"; }

# Prints the Unix time at which a file was last modified.
get_modification_time() { get_file_attributes %Ts "$1"; }

# Prints the KiB that are available in the file system of a path.
get_free_space() { measure_file_system %a "$1"; }

# Prints the free or total space of a path's file system, in KiB. The first argument is a `stat -f` format: %a or %b.
measure_file_system() {
  local field="$1" path="$2"
  local answer
  answer=$(stat -f -c "${field} %S" -- "${path}") || return
  echo "$((${answer% *} * ${answer#* } / 1024))"
}

# == heartbeat.sh

# Starts the background process that prints "Still working", unless a parent script has already done so.
# A subshell starts it, so that it is not a child of this script. A child, even a disowned one, could make `wait` hang:
# if bash misses the exit of a job, `wait` blocks until all children have exited.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  mkfifo -- "${SCRATCH}/heartbeat"
  (
    print_still_working_notices <"${SCRATCH}/heartbeat" >/dev/null 2>&1 &
    echo "$!" >"${SCRATCH}/heartbeat.pid"
  )
  HEARTBEAT_PID=$(<"${SCRATCH}/heartbeat.pid")
  exec {PLAN_HEARTBEAT_FD}>"${SCRATCH}/heartbeat"
  export PLAN_HEARTBEAT_FD
}

# Tells the process that prints "Still working" that the script has printed something, or is at a prompt.
notify_heartbeat() {
  local event="$1"
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then echo "${event}" >&"${PLAN_HEARTBEAT_FD}" || true; fi
} 2>/dev/null

# == json.sh

# Prints a line of JSON: an object with a string for each argument, which has the form NAME=VALUE. The JSON is built by
# hand, because starting jq would take longer than writing that line to disk.
format_json_object() {
  local field value json=''
  for field in "$@"; do
    value="${field#*=}"
    value="${value//\\/\\\\}"
    value="${value//\"/\\\"}"
    json+=",\"${field%%=*}\":\"${value//[[:cntrl:]]/ }\""
  done
  printf '{%s}\n' "${json#,}"
}

# == lists.sh

# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if an item is in a list. The list's items are separated by commas or white space.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# Calls a function for each item of a list, in parallel, and prints the outputs in the order of the list. The calls run
# as the stages of one pipeline. Fails if any call fails.
query_each_in_parallel() {
  local list="$1" ask=("${@:2}")
  local item others answer status=0
  read -r item others <<<"${list//$'\n'/ }"
  if [[ -z "${item}" ]]; then return 0; fi
  query_each_in_parallel "${others}" "${ask[@]}" | {
    answer=$("${ask[@]}" "${item}" </dev/null) || status=$?
    if ((status == 0)) && [[ -n "${answer}" ]]; then printf '%s\n' "${answer}"; fi
    cat && exit "${status}"
  }
}

# == network.sh

# Prints the IP addresses of a host name or address. Prints nothing if the name is unknown, or if no name server
# answers. Before testing whether a host is up, use look_up_host instead, which exits if no name server answers.
get_ip_addresses() {
  local address="$1"
  local entries not_found=2 timed_out=124
  if ! is_host_name "${address}"; then
    printf '%s\n' "${address}"
  elif entries=$(run_with_short_dns_timeout getent ahosts "${address}"); then
    awk '!seen[$1]++ { print $1 }' <<<"${entries}"
  else
    has_exit_status "${not_found}" || has_exit_status "${timed_out}"
  fi
}

# Prints the IP addresses of a host. Exits if no name server answers, because the host would wrongly appear to be down.
look_up_host() {
  local address="$1"
  local ip_addresses
  ip_addresses=$(get_ip_addresses "${address}") || return
  if [[ -z "${ip_addresses}" ]] && is_host_name "${address}" && ! is_name_unknown "${address}"; then
    die_timed_out "could not look up ${address}, because no name server has answered" \
      'correct /etc/resolv.conf, or list the hosts of the cluster in /etc/hosts, then run this script again'
  fi
  printf '%s' "${ip_addresses}"
}

# Runs a program that looks up a host name. The outage may have taken down a name server too, so the resolver is told to
# try the next name server after 1 s instead of 5 s.
run_with_short_dns_timeout() {
  local seconds=$((${WAIT_FACTOR:-1} < 5 ? ${WAIT_FACTOR:-1} : 5))
  RES_OPTIONS="attempts:5 timeout:${seconds}" with_timeout 30 "$@"
}

# Succeeds if an address is a DNS name rather than an IP address.
is_host_name() {
  local address="$1"
  [[ ! "${address}" =~ ^[0-9.]*$|: ]]
}

# Succeeds if the resolver says that a host name does not exist. getent cannot tell an unknown name from a dead name
# server. So this tries to connect with bash instead, whose error message gives the reason.
is_name_unknown() {
  local name="$1"
  local error
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(run_with_short_dns_timeout bash -c '</dev/tcp/"$0"/"$1"' "${name}" 0 2>&1) || true
  [[ "${error}" =~ 'Name or service not known'|'No address associated' ]]
}

# Exits unless name lookups are fast with this machine's resolver settings. A dead name server delays a lookup by 5 s,
# which makes the Control Plane time out as it starts. Only the second lookup is timed, because the first lets a DNS
# cache or stub resolver notice the dead server.
require_quick_name_lookup() {
  local address="$1"
  local status=0 timed_out=124
  if ! is_host_name "${address}"; then return 0; fi
  with_timeout 30 getent ahosts "${address}" >/dev/null || true
  with_timeout 2 getent ahosts "${address}" >/dev/null || status=$?
  if ((status == timed_out)); then
    die 75 "looking up ${address} is so slow that the Control Plane could not start" \
      "remove the lost name server from /etc/resolv.conf, or shorten the wait for it: echo 'options timeout:1' >>/etc/resolv.conf"
  fi
}

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

# Succeeds if a host name or IP address belongs to one of this machine's network interfaces.
has_interface_with_address() {
  local address="$1"
  local ip_addresses ip_address route
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    route=$(get_route "${ip_address}") || abort
    if [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Prints the route to an IP address, or nothing if there is none. The kernel reports "no route" with several different
# errors: for a missing route, for each type of blocking route (such as blackhole), and for disabled IPv6.
get_route() {
  local ip_address="$1"
  local route status=0
  local none='Network is unreachable|No route to host|Invalid argument|Permission denied|not supported|prefix is expected'
  route=$(ip -o route get "${ip_address}" 2>&1) || status=$?
  if ((status == 0)); then
    printf '%s\n' "${route}"
  elif ((status > 2)) || [[ ! "${route}" =~ ${none} ]]; then
    report_program_failure "ip route get ${ip_address}" "${status}" "${route}"
  fi
}

# Prints a URL with its host replaced by the given address. The scheme and port stay the same.
get_url_with_address() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
}

# Opens a TCP connection to a URL or HOST:PORT, and prints `open`, `refused` or `silent` (no answer). The timeout does
# not include the name lookup.
probe_port() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  local ip_addresses ip_address state best='silent'
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  ip_addresses=$(look_up_host "${endpoint%:*}") || return
  for ip_address in ${ip_addresses}; do
    state=$(probe_ip_address "${ip_address}" "${endpoint##*:}" "${seconds}") || return
    if [[ "${state}" != 'silent' ]]; then best="${state}"; fi
    if [[ "${state}" == 'open' ]]; then break; fi
  done
  echo "${best}"
}

# Connects to a port, and prints `open`, `refused` or `silent` (no answer). If a fault on this machine prevents the
# attempt, fails instead of printing `silent`. Otherwise a server that has quorum could appear to be down.
probe_ip_address() {
  local ip_address="$1" port="$2" seconds="$3"
  local error status=0
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(with_timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${ip_address}" "${port}" 2>&1) || status=$?
  if ((status == 0)); then
    echo open
  elif ((status == 1)) && [[ "${error}" == *'Connection refused'* ]]; then
    echo refused
  elif ((status == 124)) || { ((status == 1)) && is_unreachable_error "${ip_address}" "${error##*: }"; }; then
    echo silent
  else
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
}

# Succeeds if a connection error means that the address is unreachable. "Cannot assign requested address" counts only
# for IPv6, where it usually means that IPv6 is disabled here. For IPv4, it means that this machine has no free ports.
is_unreachable_error() {
  local address="$1" error="${2,,}"
  local network='unreachable|no route|is down|timed out|reset|protocol|not supported|invalid argument'
  local firewall='permission denied|not permitted'
  [[ "${error}" =~ ${network}|${firewall} ]] || [[ "${error}" == 'cannot assign '* && ! "${address}" =~ ^[0-9.]+$ ]]
}

# Succeeds if an endpoint accepts a connection. A failure never proves that a host is off.
is_listening() {
  local port
  port=$(probe_port "$@") || abort
  [[ "${port}" == 'open' ]]
}

# Prints the endpoints that accept a connection, trying them in parallel. The first argument is the timeout in seconds.
get_listening_endpoints() { query_each_in_parallel "${*:2}" print_endpoint_if_listening "$1"; }

print_endpoint_if_listening() {
  local seconds="$1" endpoint="$2"
  if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi
}

# Calls curl without a proxy or configuration file. The last argument is the URL. A host name is looked up first, so that
# a slow name server does not use up the time for the request.
http_request() {
  local seconds="$1" first_option="$2" ca_file="${3:-}" url="${*: -1}"
  local name port ip_addresses factor="${WAIT_FACTOR:-1}"
  local -a resolved=()
  # A new machine has no CA file yet. Return curl's status 77 (cannot read the CA file) here, because recent versions of
  # curl would report a usage error instead.
  if [[ "${first_option}" == '--cacert' && ! -e "${ca_file}" ]]; then return 77; fi
  if [[ "${url}" =~ ^https?://([^/:]+):([0-9]+) ]]; then name="${BASH_REMATCH[1]}" port="${BASH_REMATCH[2]}"; fi
  if is_host_name "${name:-}"; then
    ip_addresses=$(look_up_host "${name}" | sed '/:/ s/.*/[&]/' | paste -sd ,) || return
    if [[ -n "${ip_addresses}" ]]; then resolved=(--resolve "${name}:${port}:${ip_addresses}"); fi
  fi
  with_timeout "$((seconds + 3))" curl -q -s --globoff --noproxy '*' --connect-timeout "$((3 * factor))" \
    --max-time "$((seconds * factor))" "${resolved[@]}" "${@:2}"
}

# Succeeds if the last curl command failed because of the server, the network or a certificate. That includes a local
# certificate that curl cannot read, which is common on a new machine or after a power cut, and must not stop the
# machine from joining the cluster. Fails for other local errors, such as a full disk: they say nothing about a server.
is_http_or_network_error() {
  local status="$?"
  case "${status}" in
    6 | 7 | 28 | 124) ;;                   # no such name, no connection, or a timeout
    8 | 16 | 18 | 22 | 52 | 55 | 56 | 92) ;; # an HTTP error, or a broken response
    35 | 51 | 60) ;;                       # a failed TLS handshake
    43 | 58 | 77) ;;                       # a key, certificate or CA file that curl cannot load
    *) return "${status}" ;;
  esac
}

# == options.sh

# Parses the command line into OPTIONS. OPTION_SYNTAX maps each valid flag to the name of its value, such as FILE.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option $1" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
  WAIT_FACTOR="${OPTIONS['--wait-factor']:-1}"
}

# Validates the value of a command-line option, and stores it in OPTIONS.
set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  local fix="use ${flag} ${placeholder}"
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "${fix}"; fi
  case "${placeholder}" in
    *FILE | DIRECTORY) # made absolute, because the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD%/}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    FACTOR) pattern='^[1-9][0-9]{0,3}$' fix="use ${flag} with a whole number from 1 to 9999" ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "${fix}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# Prints each flag in the arguments that is also on this script's command line, with its value. One word per line.
list_given_options() {
  local flag
  for flag in "$@"; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    echo "${flag}"
    if [[ -n "${OPTION_SYNTAX["${flag}"]:-}" ]]; then echo "${OPTIONS["${flag}"]}"; fi
  done
}

# Succeeds if this script is a child script: a parent script runs it as a step, under the parent's lock.
is_step_of_another_script() { [[ -n "${PLAN_LOCK_FD:-}" ]]; }

# == output.sh

# Prints a message with the time. It goes to descriptor 3, so that $(...) never captures it. Write errors are ignored.
print_line() {
  local text="$1"
  if has_session_dropped; then return 0; fi
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
  notify_heartbeat output
} 2>/dev/null

# Writes a line to the log file only.
log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${LOG_NAME:-${SELF##*/}}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

# Prints a message for the operator, and logs it.
info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

# Logs a message. With --verbose, also prints it.
debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Reports a routine step. An operator at a terminal sees it only with --verbose, so that warnings stand out.
narrate() {
  local text="$1"
  if can_prompt_operator; then debug "${text}"; else info "${text}"; fi
}

# Prints a message only once per run of recover.sh, even if several of its scripts and dry runs report the same text.
inform_once() {
  local text="$1"
  if is_run_by_recover_sh && format_json_object kind=said text="${text}" | grep -qsxFf - /dev/fd/8; then
    debug "${text}"
  else
    info "${text}"
    add_to_summary said text="${text}"
  fi
}

warn() {
  local text="$1"
  inform_once "WARNING: ${text}"
}

# Succeeds if recover.sh has started this script. recover.sh collects this script's reports on descriptor 8.
is_run_by_recover_sh() { [[ -n "${PLAN_GUIDED:-}" ]]; }

# Succeeds if this is a dry run for recover.sh --status, which prints any error itself, and needs no headings.
is_run_for_status() { [[ "${PLAN_GUIDED:-}" == 'brief-status' ]]; }

# Passes a report to recover.sh, as a line of JSON, for its prompts and its final summary. Each further argument is
# NAME=VALUE. Does nothing without recover.sh.
add_to_summary() {
  local kind="$1" fields=("${@:2}")
  if is_run_by_recover_sh; then format_json_object kind="${kind}" "${fields[@]}" >&8 || true; fi
} 2>/dev/null

# Succeeds if recover.sh is running interactively, and so can prompt the operator.
can_prompt_operator() { [[ "${PLAN_GUIDED:-}" == 'interview' ]]; }

# Tells recover.sh to prompt the operator for an option after this script has exited.
request_prompt_for_option() {
  local flag="$1" suggestion="$2"
  add_to_summary request flag="${flag}" suggestion="${suggestion}"
}

# Has recover.sh ask the operator for a missing option: prints the problem, requests the prompt, and exits.
# Does nothing if the option was given, or if recover.sh cannot prompt. The caller must then report an error itself.
exit_to_prompt_for_option() {
  local problem="$1" flag="$2" suggestion="$3"
  if ! can_prompt_operator || [[ -n "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  info "${problem}"
  request_prompt_for_option "${flag}" "${suggestion}"
  exit 78
}

# Prints advice, such as what to run next. Under recover.sh, only logs it, because recover.sh gives its own advice.
advise() {
  local text="$1"
  if is_run_by_recover_sh; then debug "${text}"; else info "${text}"; fi
}

# Prints an error and its fix, then exits. Status 1 is replaced by 70, which tells a parent shell that the error has
# already been printed. The script's exit trap turns 70 back into 1.
die() {
  local status="$1" problem="$2" fix="$3"
  report_error "${problem}" "${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# Prints an error and its fix, and also saves them separately for recover.sh, the event log and triage.sh to read.
report_error() {
  local problem="${1//$'\n'/ }" fix="$2"
  if ! is_run_for_status; then
    info "ERROR: ${problem}"
    info "Fix: ${fix}"
  fi
  add_to_summary error text="${problem}" fix="${fix}"
  printf '%s\n' "${problem}" 2>/dev/null >>"${ERROR_FILE:-/dev/null}" || true
  printf '%s\n' "${fix}" 2>/dev/null >>"${FIX_FILE:-/dev/null}" || true
}

# == processes.sh

# Waits up to 3 s until the given processes have exited. Watches /proc/PID/cwd, which disappears as soon as a process
# exits. /proc/PID itself can remain for seconds, until init reaps the process.
wait_for_killed_processes() {
  local pid deadline=$((SECONDS + 3))
  for pid in "$@"; do
    while [[ -e "/proc/${pid}/cwd" ]] && ((SECONDS < deadline)); do :; done
  done
}

# == prompts.sh

# Exits if another script on this machine is waiting at a prompt. The waiting script is not killed automatically,
# because a silently cut connection looks just like an operator who is still thinking.
require_no_open_prompt() {
  local file question
  for file in /dev/shm/plan.*/question; do
    if [[ ! -s "${file}" ]]; then continue; fi
    exec {question}<"${file}"
    if ! take_lock 0 "${question}"; then
      die 75 'another recovery script on this machine is waiting for an answer' \
        "answer that prompt. If its SSH session has dropped, end the waiting script, and then run this script again: kill $(<"${file}")"
    fi
    exec {question}<&-
  done
}

# == sudo.sh

# Copies a message from standard input. If the operator used sudo, puts sudo before each command that needs root, ready
# to paste. Error and progress lines stay unchanged, because the commands in them are not meant to be run.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |kill [0-9]|ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_command_pattern)" || return
  commands+='|chmod [0-7]|install -D |mv /|rm -r?f |tar -x|tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    # Temporarily replace the spaces in quoted paths, so that no part of a path is mistaken for a command.
    sed -E -e ':hide' -e "s|( '/[^' ]*) ([^']*')|\\1\\x01\\2|; t hide" \
      -e "/^(ERROR|Retrying|Waiting)/! s#(^|[ (\"])(sudo )?(${commands})#\\1sudo \\3#g" -e 's/\x01/ /g'
  fi
}

# == swarm/sudo.sh

# Prints a regex for the commands that manage services. Advice to the operator shows such commands with sudo.
get_service_command_pattern() {
  printf '%s\n' 'systemctl |docker (config|exec|info|kill|load|login|logs|network|node|pull|rmi|secret|service|stack|swarm|tag)\b'
}

# == terminal.sh
# Notices that the operator's SSH session has dropped.
#
# Problem: sudo runs a command on a terminal of its own, and copies the output to the operator's terminal. After the
# session has dropped, sudo-rs keeps its own terminal open, but stops reading it. A prompt then never sees end of file,
# and a script blocks forever once it has printed about 20 KB.
# Rule: once sudo has lost the operator's terminal, a script stops printing, and cancels any prompt. The log still gets
# every line.

# Exports sudo's PID as PLAN_TERMINAL_RELAY. Assumes that sudo is the nearest ancestor process with another terminal.
find_sudo_process() {
  local pid="$$" own_terminal='' parent terminal
  if [[ -n "${PLAN_TERMINAL_RELAY:-}" || ! -t 3 ]]; then return 0; fi
  while read_process_status "${pid}" parent terminal && ((terminal != 0)); do
    if ((terminal != ${own_terminal:=${terminal}})); then
      export PLAN_TERMINAL_RELAY="${pid}"
      return 0
    fi
    pid="${parent}"
  done
}

# Succeeds if the operator's SSH session has dropped. In that case, sudo has exited or has lost its terminal.
has_session_dropped() {
  local terminal
  if [[ -z "${PLAN_TERMINAL_RELAY:-}" ]]; then return 1; fi
  ! read_process_status "${PLAN_TERMINAL_RELAY}" _ terminal || ((terminal == 0))
}

# Reads a process's parent PID and terminal number (0 if it has no terminal) into the named variables. Fails if the
# process does not exist.
read_process_status() {
  local pid="$1" parent_variable="$2" terminal_variable="$3"
  local line
  read -r line <"/proc/${pid}/stat" && read -r _ "${parent_variable?}" _ _ "${terminal_variable?}" _ <<<"${line##*) }"
} 2>/dev/null

# == time.sh

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit in seconds, such as 1.3, and returns 124 if the limit is reached. No other function
# calls `timeout`. The program gets its own process group, so it survives the SIGHUP of a dropped SSH session. It runs
# in the background, because bash would delay the handling of Ctrl-C during a foreground command.
with_timeout() {
  local seconds="$1"
  local tenths started ended status=0
  if [[ "${seconds}" != *.* ]]; then seconds+='.0'; fi
  tenths=$((10#${seconds/./} * ${WAIT_FACTOR:-1}))
  read -r started _ </proc/uptime
  timeout -k 3 "$((tenths / 10)).$((tenths % 10))" "${@:2}" <&0 &
  # The exit trap does not stop a subshell's background jobs, so forward signals to the program here.
  if ((BASHPID != $$)); then trap stop_latest_job_and_exit INT TERM; fi
  wait "$!" || status=$?
  # Some versions of `timeout` report a timeout as 125 or 137. Those have other causes too, so check the elapsed time.
  if ((status == 125 || status == 137)); then
    read -r ended _ </proc/uptime
    if ((10#${ended/./} - 10#${started/./} >= tenths * 10)); then status=124; fi
  fi
  if is_die_exit_status "${status}"; then status=63; fi # statuses 64 to 78 are reserved for `die`
  return "${status}"
}

# Waits up to the given number of seconds for a process to exit. The process need not be a child of this shell.
wait_for_process() {
  local seconds="$1" pid="$2"
  with_timeout "${seconds}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
}

# Runs a query and prints its output. Retries once, so that a single timeout on a busy host does not end the script.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a command until its output matches the regular expression `expected`. Returns 1 when the time limit is
# reached. Leaves the last output in LAST_STATE, or "no answer" if the command failed or printed nothing.
poll_until() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [silent]='no answer')
  started=$(get_uptime) || abort
  while true; do
    if ! LAST_STATE=$("${@:4}"); then LAST_STATE=''; elif [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; then return 0; fi
    LAST_STATE="${LAST_STATE:-no answer}"
    elapsed=$(($(get_uptime) - started)) || abort
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 12))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Repeats a command until it prints the expected state, and exits with an error on timeout. The argument `way_out` tells
# the operator what to do if waiting longer does not help.
wait_for() {
  local limit="$1" subject="$2" way_out="$3"
  poll_until "${limit}" "${subject}" "${@:4}" || die_suggesting_longer_wait "${limit}" "${subject}" "${way_out}"
}

# Exits with a timeout error that suggests --wait-factor. `way_out` says what to do if the longer wait times out too.
die_suggesting_longer_wait() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" way_out="$3"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" \
    "run this script again with --wait-factor $((4 * ${WAIT_FACTOR:-1})), to wait longer. If it times out again, ${way_out}"
}

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
}

# Prints a deadline that is the given number of seconds from now. Deadlines are in seconds since boot.
get_deadline() {
  local seconds="$1"
  local now
  now=$(get_uptime) || return
  echo "$((now + seconds * ${WAIT_FACTOR:-1}))"
}

# Prints how long ago a Unix time was, such as "3 h 12 min".
format_time_since() {
  local epoch="$1"
  local now
  now=$(date +%s)
  if [[ "${epoch}" =~ ^[0-9]+$ ]] && ((epoch <= now)); then
    echo "$(((now - epoch) / 3600)) h $(((now - epoch) / 60 % 60)) min"
  else
    echo unknown
  fi
}

# == tools.sh

# Exits if this machine does not allow the bundled tools to be executed.
require_executable_tools() {
  local directory="$1"
  local unusable name error status
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
  # Try to run each tool, because a security policy such as fapolicyd's can block even an executable file.
  for name in 'age' 'etcd' 'etcdctl' 'etcdutl' 'jq'; do
    if [[ ! -e "${directory}/${name}" ]]; then continue; fi
    status=0
    error=$(print_version "${directory}/${name}" 2>&1) || status=$?
    if ((status == 126)); then
      die 69 "cannot execute ${directory}/${name}: ${error}" \
        "allow the bundled tools in this host's execution policy (fapolicyd, SELinux), or remove the bundle's tools/ to use this host's tools"
    fi
  done
}

print_version() {
  local program="$1"
  if [[ "${program}" == *etcd[cu]tl ]]; then command "${program}" version; else command "${program}" --version; fi
}

# Exits unless the programs that the script calls are installed.
require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then
      die 69 "${name} is not installed" "install it in one of these directories: ${PATH}"
    fi
  done
}

# Exits unless etcd's tools are installed in version 3.6. The Control Plane cannot read data that etcd 3.7 has opened.
require_etcd_tools() {
  local name version
  local fix='install etcd 3.6 from https://github.com/etcd-io/etcd/releases in /usr/local/bin'
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "${fix}"; fi
    version=$(print_version "${name}" 2>&1) \
      || die 69 "could not read the version of ${name} (status $?): ${version}" \
        "correct the cause and run this script again, or else ${fix}"
    if [[ "${version,,}" != "${name} version: 3.6."* ]]; then
      die 69 "${name} 3.6 is required, found: ${version%%$'\n'*}" "${fix}"
    fi
  done
}

# Exits if a tool is older than the given version. The other arguments are a command that prints the tool's version. If
# that command prints no version, the check passes.
require_minimum_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! is_successful '^1 .*disorder' sort -V -c <<<"${minimum}"$'\n'"${version}"; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of these directories: ${PATH}"
  fi
}

# Runs a command such as `jq --version`, and prints the version number in its output, or nothing.
get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# Exits if jq, openssl or find is unsuitable. GNU's and uutils' find work, but BusyBox's and toybox's lack options.
require_base_tools() {
  require_minimum_version 1.6 jq --version
  require_minimum_version 1.1 openssl version
  if ! has_support_for_options find / -maxdepth 0 -printf ''; then
    die 69 'the find command lacks options that this script needs' 'install coreutils (GNU or uutils) and findutils'
  fi
}

# Tests whether a program supports the given options, by running it with them. Fails if it reports a usage error.
has_support_for_options() { is_successful '^[12] .*(unrecognized|unknown|invalid option|bad arg|usage)' "$@"; }

# Exits if a standard program, such as flock or gzip, is BusyBox's version, which lacks options that the scripts use.
# This check runs first, because BusyBox's errors would otherwise look like a lock conflict or a damaged file.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}

# ==== 2. Addresses ====================================================================================================

# == former-addresses.sh

# Succeeds if a certificate is valid for a host name or an IP address.
is_certificate_valid_for() {
  local certificate="$1" address="$2"
  local verdict check='-checkhost'
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then check='-checkip'; fi
  # Before OpenSSL 3.2, the exit status does not show a mismatch.
  verdict=$(get_openssl_output x509 -noout "${check}" "${address}" -in "${certificate}") || abort
  [[ "${verdict}" == *'does match'* ]]
}

# Succeeds if this host's IP address has changed, and its etcd certificate does not cover the new one.
is_certificate_for_old_address() {
  has_own_address_changed && ! is_certificate_valid_for certificates/etcd-server.crt "${ADDRESS}"
}

# == new-addresses.sh
# A host has "moved" if its IP address differs from the inventory's. Each script begins by putting the new addresses
# into its address variables. The rest of the script can then ignore moves.
#
# A script learns of moves from --address, --moved, the API's list of hosts, and the file plan-recovery/addresses.
# Each script saves the known moves in that file, as lines of HOST FORMER_ADDRESS NEW_ADDRESS.

# Updates the address variables of hosts whose IP address has changed. Reads the file plan-recovery/addresses, and then
# the options --moved and --address, which override it. The file comes from the first given data directory that has it.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # Apply a saved move only if the inventory still has the old address. Otherwise the bundle is newer than the move.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then set_host_address "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that save address changes read it
  SAVED_ADDRESS_CHANGES=$(if has_any_address_changed; then list_address_changes; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_new_address "${move%%=*}" "${move#*=}"
    set_host_address "${move%%=*}" "${move#*=}"
  done
}

require_valid_new_address() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "to list the addresses of ${host}, run there: ip -o address"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory has a host name for ${host} (${known%% *}), not an IP address" \
      "make that name resolve to ${address}, and leave ${host} out of --address and --moved"
  elif ! is_same_ip_version "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Reject an address of another machine. Two hosts with the same old address run on one machine, so they may share the
  # new address too.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Replaces a host's address in every variable that contains it, and remembers the former address. Variables that this
# script does not define are skipped.
set_host_address() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST:-}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Succeeds if a host's IP address differs from the inventory's.
has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Succeeds if this host's certificates and configuration may have an old IP address: the host has moved, or --address is
# given. --address counts even if it matches the inventory, because the inventory may be newer than those files.
has_own_address_changed() { has_moved "${HOST}" || [[ -n "${OPTIONS[--address]:-}" ]]; }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host whose IP address differs from the one in the inventory.
list_address_changes() {
  local moved_host
  for moved_host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${moved_host} ${FORMER_ADDRESS_OF["${moved_host}"]} ${ADDRESSES_OF["${moved_host}"]%% *}"
  done | sort
}

# == translation.sh
# Behind one-to-one NAT, a host's address is not on any of its network interfaces. To a script, that looks like the
# wrong machine, or like a changed address. So the operator lists such addresses in /etc/plan-nat-addresses.

list_nat_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || return; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address belongs to this machine, either on a network interface or through NAT.
is_own_address() {
  local address="$1"
  local translated ip_addresses ip_address
  if has_interface_with_address "${address}"; then return 0; fi
  translated=$(list_nat_addresses) || abort
  if [[ -z "${translated}" ]]; then return 1; fi
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

# Prints advice for an operator whose machine is behind NAT: add its address to /etc/plan-nat-addresses.
print_nat_advice() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# Exits unless this machine can connect to its own translated address (hairpin NAT). The scripts reach this host's API
# and etcd at that address, but not every router supports such connections. If the connection is refused, tries the
# API's port on loopback. If that port is closed too, the check passes, because the Control Plane is simply stopped.
require_hairpin_nat() {
  local port
  port=$(probe_port "${API_URL}")
  if [[ "${port}" == 'silent' ]] || { [[ "${port}" == 'refused' ]] && is_listening "127.0.0.1:${API_URL##*:}"; }; then
    die 75 "this machine cannot reach itself at ${API_URL}, although /etc/plan-nat-addresses lists that address" \
      "if ${HOST} has moved, correct that file. Otherwise enable hairpin NAT on the router, or run (until the next reboot): ip address add ${ADDRESS} dev lo"
  fi
}

# ==== 3. Cluster ======================================================================================================

# == api.sh

# Calls the Control Plane API. Takes a timeout in seconds, followed by curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Prints the state of the API at a URL: serving, uninitialized (it belongs to no cluster yet), or silent (any other
# answer, or none). /v1/version is not used for this, because it answers even without data or quorum.
probe_api() {
  local url="$1" seconds="${2:-5}"
  local http_status
  http_status=$(api_request "${seconds}" -o /dev/null -w '%{http_code}' "${url}/v1/hosts") || is_http_or_network_error \
    || return
  case "${http_status}" in
    200) echo serving ;;
    409) echo uninitialized ;;
    *) echo silent ;;
  esac
}

# Prints a host's name if its API is up.
print_host_if_serving() {
  local host="$1"
  if ! is_listening "${API_URL_OF["${host}"]}" 1.3; then return 0; fi
  probe_api "${API_URL_OF["${host}"]}" 2 | sed -n "s/^serving\$/${host}/p"
}

# == etcd-client.sh

# Runs etcdctl with the default timeout.
etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

# Runs etcdctl with a timeout in seconds. On failure, saves etcdctl's arguments and the calling line numbers in a file.
# exit_after_failed_query uses that file to name the failed request.
etcdctl_within() {
  local seconds="$1"
  local limit status=0
  seconds=$(add_time_for_name_lookup "${seconds}") || return
  limit="$((seconds * ${WAIT_FACTOR:-1}))s"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${limit}" --command-timeout "${limit}" "${@:2}" || status=$?
  if ((status != 0)) && [[ -n "${SCRATCH:-}" ]]; then
    printf '%s\n' "${BASH_LINENO[*]}" "${*:2}" >"${SCRATCH}/failed-etcd-request"
  fi
  return "${status}"
}

# Adds 10 s to a timeout if etcdctl's endpoint is a host name. The name lookup counts towards etcdctl's timeout, and
# takes 5 s for each dead name server.
add_time_for_name_lookup() {
  local seconds="$1"
  if [[ "${ETCDCTL_ENDPOINTS:-}" =~ //[0-9.-]*[A-Za-z][^/:]*:[0-9]+$ ]]; then seconds=$((seconds + 10)); fi
  echo "${seconds}"
}

# Prints the prefix of all the Control Plane's etcd keys (its etcd_key_root), which is usually empty. To find the
# prefix, this searches for the key that ends in /hosts/HOST.
get_etcd_key_prefix() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Caches the prefix of the Control Plane's etcd keys in KEY_ROOT, so that later reads need not look it up again.
load_etcd_key_prefix() {
  KEY_ROOT=$(retry_once get_etcd_key_prefix) || die_timed_out "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again'
}

# Prints the Control Plane's value for an etcd key such as /databases/ID, or nothing. Decompresses large values.
get_control_plane_etcd_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_etcd_key_prefix)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# == etcd-server.sh

# Prints the state of the temporary etcd: starting, ready, exited, or denied (it rejects the password).
probe_temporary_etcd() {
  local error
  if [[ ! -d "/proc/${ETCD_PID}" ]]; then
    echo exited
  elif ! is_listening "${ETCDCTL_ENDPOINTS}"; then
    echo starting
  elif error=$(etcdctl_within "$((DEADLINE_ETCD / 3 + 1))" get plan-recovery 2>&1); then
    echo ready
  elif is_login_denied "${error}"; then
    echo denied
  else
    debug "${error}"
    return 1
  fi
}

# Succeeds if an error from etcdctl means a wrong user or password. The text has to be matched, because etcdctl has no
# separate exit status for that.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# Exits if another process is using the ports that the temporary etcd needs.
require_free_loopback_ports() {
  local taken
  taken=$(get_listening_endpoints 3 127.0.0.1:32379 127.0.0.1:32380)
  if [[ -n "${taken}" ]]; then
    die 75 "the temporary etcd needs ${taken}, where another process is listening" \
      'stop that process (ss -ltnp lists it), then run this script again'
  fi
}

# == members.sh

# Calls one of etcd's HTTP endpoints. These work without quorum, because they need only a client certificate. etcdctl
# fails without quorum, because it must log in, and a login needs quorum.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Asks the etcd member at a client URL whether it has a leader. Prints yes, no, or silent if there is no usable answer.
probe_etcd_has_leader() {
  local client_url="$1" seconds="${2:-2}"
  local health
  health=$(etcd_http_request "${seconds}" "${client_url}/health?exclude=NOSPACE&exclude=CORRUPT") \
    || is_http_or_network_error || return
  case "${health}" in
    *'"health":"true"'*) echo yes ;;
    *'RAFT NO LEADER'*) echo no ;;
    *) echo silent ;;
  esac
}

# Prints the voting members that an etcd member knows of, separated by commas. This asks the peer port, which answers
# even without a leader.
get_known_voters() {
  local peer_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

# Prints an etcd member's current revision, read from its /metrics endpoint.
get_revision_from_metrics() {
  local client_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" "${client_url}/metrics" \
    | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f\n", $2; found = 1 } END { exit !found }'
}

# Prints an etcd member's revision, read from its peer port. This works even if the member has had no leader since it
# started. Its client port does not answer in that state.
get_revision_from_peer_port() {
  local peer_url="$1" seconds="${2:-${DEADLINE_ETCD}}"
  etcd_http_request "${seconds}" --http1.1 -X GET --data-binary '{}' "${peer_url}/members/hashkv" \
    | jq -ne 'input.header.revision | numbers' 2>/dev/null
}

# Prints the state of a server, from the first of its addresses that answers:
#   serving                          it has a leader
#   running REVISION VOTERS LEADER   its etcd answers, but shows no leader. REVISION may be `unknown`. LEADER is `no`
#                                    if etcd reported "no leader", or `silent` if only its peer port answers
#   uninitialized                    it has no data
#   unreachable                      no port accepts a connection, which does not prove that it is off
#   unknown                          a port is open, but there is no usable answer
# The default connection timeout, 1.3 s, leaves time for TCP to retransmit one lost packet.
probe_server() {
  local host="$1" seconds="${2:-1.3}"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # If this host's IP address has changed, its certificate may not cover the new one yet, so probe it on loopback.
  if [[ "${host}" == "${HOST}" ]] && has_own_address_changed; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    client_url=$(get_url_with_address "${CLIENT_URL_OF["${host}"]}" "${address}") || return
    peer_url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${address}") || return
    listening=$(get_listening_endpoints "${seconds}" "${api_url}" "${client_url}" "${peer_url}") || return
    if [[ -n "${listening}" ]]; then
      probe_server_at_urls "${api_url}" "${client_url}" "${peer_url}" || return
      return
    fi
  done
  echo unreachable
}

# Does the work of probe_server for one address with an open port. If etcd has not said whether it has a leader, the API
# is asked too, because it serves only with quorum.
probe_server_at_urls() {
  local api_url="$1" client_url="$2" peer_url="$3"
  local state api_state='silent'
  state=$(probe_etcd_member "${client_url}" "${peer_url}") || return
  if [[ "${state}" == 'unknown' || "${state}" == *' silent' ]]; then api_state=$(probe_api "${api_url}" 2) || return; fi
  case "${api_state}:${state}" in
    serving:* | uninitialized:unknown) echo "${api_state}" ;;
    *) echo "${state}" ;;
  esac
}

# Prints the state of one etcd member: `serving`, `running ...` or `unknown`, as described for probe_server. Every script
# of a recovery, and triage.sh, judges a member with this probe. `seconds` optionally limits each request.
probe_etcd_member() {
  local client_url="$1" peer_url="$2" seconds="${3:-}"
  local has_leader voters revision
  has_leader=$(probe_etcd_has_leader "${client_url}" "${seconds}") || return
  if [[ "${has_leader}" == 'yes' ]]; then
    echo serving
  elif voters=$(get_known_voters "${peer_url}" "${seconds}"); then
    if [[ "${has_leader}" == 'silent' ]] || ! revision=$(get_revision_from_metrics "${client_url}" "${seconds}"); then
      revision=$(retry_once get_revision_from_peer_port "${peer_url}" "${seconds}") || revision='unknown'
    fi
    echo "running ${revision} ${voters} ${has_leader}"
  else
    echo unknown
  fi
}

# Probes servers in parallel. Stores the results by host in STATE_OF, REVISION_OF, VOTERS_OF and HAS_LEADER_OF.
probe_etcd_servers() {
  local servers="$1" seconds="${2:-}"
  local answers host state revision voters has_leader
  declare -gA STATE_OF=() REVISION_OF=() VOTERS_OF=() HAS_LEADER_OF=()
  if [[ -z "${servers}" ]]; then return; fi
  answers=$(query_each_in_parallel "${servers}" describe_server "${seconds}")
  while read -r host state revision voters has_leader; do
    STATE_OF["${host}"]="${state}"
    REVISION_OF["${host}"]="${revision:-unknown}"
    VOTERS_OF["${host}"]="${voters}"
    # shellcheck disable=SC2034  # not every script reads it
    HAS_LEADER_OF["${host}"]="${has_leader}"
    debug "${host}: ${STATE_OF["${host}"]}, revision ${REVISION_OF["${host}"]}, voters ${VOTERS_OF["${host}"]:-unknown}"
  done <<<"${answers}"
}

# Probes a server, and prints its name and state on one line, such as `host-2 serving`.
describe_server() {
  local seconds="$1" host="$2"
  printf '%s ' "${host}"
  probe_server "${host}" "${seconds}"
}

# Prints the other servers that were in the given state when they were last probed.
get_other_servers_in_state() {
  local state="$1"
  local other
  for other in "${OTHER_SERVERS[@]}"; do
    if [[ "${STATE_OF["${other}"]:-}" == "${state}" ]]; then echo "${other}"; fi
  done | paste -sd ' '
}

# ==== 4. Service ======================================================================================================

# == configured-files.sh
# Finds the API's TLS files, whose paths are in the Control Plane's settings.

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
extract_tls_paths_from_env() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files from a Control Plane configuration file, or nothing if that file is missing.
list_tls_files_in_config() {
  local config="$1"
  if [[ ! -e "${config}" ]]; then return 0; fi
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
}

# == credentials.sh

# Prints an error message if any credential file in a data directory is empty or truncated. The Control Plane does not
# fsync these files, so a power cut soon after the host has joined can damage them.
describe_damaged_credentials() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}") || return
  if [[ -z "${damaged}" ]]; then return 0; fi
  echo "the credentials in ${directory} are empty or incomplete (${damaged}), so the Control Plane cannot start here. A power cut soon after a join can cause this"
}

# Exits if ca.crt is the only damaged credential file. That case has a simple fix: copy the file from any other host.
require_intact_ca_certificate() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}")
  if [[ "${damaged}" == 'ca.crt' ]]; then
    die 78 "${directory}/certificates/ca.crt is empty or incomplete" \
      'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  fi
}

# Prints the names of the empty or truncated credential files in a data directory, separated by commas.
list_damaged_credential_files() {
  local directory="$1"
  local file damaged=''
  if ! has_generated_config "${directory}"; then return 0; fi
  if is_file_truncated "${directory}/generated.config.json" '\}[[:space:]]*$'; then damaged='generated.config.json'; fi
  for file in "${directory}"/certificates/{ca.crt,etcd-{user,server}.{crt,key}}; do
    if is_file_truncated "${file}" '-----END [A-Z0-9 ]+-----'; then damaged+="${damaged:+, }${file##*/}"; fi
  done
  echo "${damaged}"
}

# Succeeds if a file is readable but cut short, which means that it lacks the given ending (a regular expression).
is_file_truncated() {
  local file="$1" ending="$2"
  local text
  [[ -r "${file}" ]] || return
  IFS= read -rd '' text <"${file}" || true # stops at a NUL byte, which a power cut can leave in a file
  [[ ! "${text}" =~ ${ending} ]]
}

# Exports the etcd credentials from a data directory for etcdctl. The password goes into the environment, because any
# user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  export ETCDCTL_USER=''
  if [[ ! -r "${directory}/generated.config.json" ]]; then return 1; fi
  ETCDCTL_USER=$(jq -Rsr 'fromjson? | objects | select(.etcd_username and .etcd_password)
    | "\(.etcd_username):\(.etcd_password)"' "${directory}/generated.config.json") || abort
  [[ -n "${ETCDCTL_USER}" ]]
}

# Exits unless the etcd certificates are signed by the cluster's CA, are currently valid, and match their keys.
require_valid_certificates() {
  local directory="$1"
  local name certified_key public_key fix
  require_signed_certificate "${directory}" ca \
    'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  for name in etcd-user etcd-server; do
    fix=$(get_certificate_repair_advice "${directory}" "${name}")
    require_signed_certificate "${directory}" "${name}" "${fix}"
    certified_key=$(call_openssl x509 -noout -pubkey -in "${directory}/${name}.crt")
    public_key=$(get_openssl_output pkey -pubout -in "${directory}/${name}.key")
    if [[ -z "${certified_key}" || -z "${public_key}" ]]; then # if memory is low, openssl may print nothing
      die 75 "could not read the public key of ${name}.crt and ${name}.key" 'check free -m, then run this script again'
    elif [[ "${public_key}" != "${certified_key}" ]]; then
      die 78 "${name}.key does not match ${name}.crt" "${fix}"
    fi
  done
}

# Prints advice on replacing a bad certificate and its key. It never suggests restoring a whole backup. That would
# discard this host's newer etcd data, and the scripts refuse to restore while the cluster has quorum.
get_certificate_repair_advice() {
  local directory="$1" name="$2"
  local record="${DATA_DIR}/plan-recovery/backup" archive=''
  if ! is_one_of "${directory}" certificates "${DATA_DIR}/certificates"; then
    echo "use another backup archive of ${HOST}"
    return
  fi
  if [[ -r "${record}" ]]; then archive=$(sed -n 's/^file //p' -- "${record}") || return; fi
  if [[ -n "${archive}" ]]; then
    echo "take the certificate and its key from the last backup, as root: tar -xf ${archive@Q} -C ${DATA_DIR@Q} --backup=numbered certificates/${name}.crt certificates/${name}.key"
  else
    echo "copy ${name}.crt and ${name}.key from a backup archive of ${HOST} to ${DATA_DIR}/certificates. If there is no backup, run bash recover.sh on another server, and replace ${HOST}"
  fi
}

# Exits unless a certificate has the CA's signature, and is valid now. The CA's own certificate is signed by itself.
require_signed_certificate() {
  local directory="$1" name="$2" fix="$3"
  local verdict
  verdict=$(get_openssl_output verify -check_ss_sig -CAfile "${directory}/ca.crt" "${directory}/${name}.crt")
  if [[ "${verdict}" == *': OK' ]]; then return 0; fi
  require_working_openssl
  require_clock_in_cert_validity "${directory}/${name}.crt" 'set the clock (timedatectl), then run this script again'
  die 78 "${name}.crt is not valid: ${verdict}" "${fix}"
}

# Exits unless openssl can generate a throwaway key. A broken openssl would make every certificate look invalid.
require_working_openssl() {
  local error
  if ! error=$(openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 2>&1 >/dev/null); then
    die 69 "could not check the certificates, because openssl fails here: ${error:0:500}" \
      'correct the configuration of openssl (openssl.cnf), then run this script again'
  fi
}

require_address_in_certificate() {
  local directory="$1"
  if ! is_certificate_valid_for "${directory}/etcd-server.crt" "${ADDRESS}"; then
    die 78 "etcd-server.crt does not cover ${ADDRESS}" \
      "put ${HOST}'s peer address first in the inventory, or take the right certificate and key from a backup archive. If ${HOST} has moved, add --address ${ADDRESS}"
  fi
}

# Prints the SHA-256 of a CA certificate. This hash identifies the cluster, and is part of the join token in etcd.
get_ca_fingerprint() {
  local certificate="$1"
  call_openssl x509 -in "${certificate}" -outform der | sha256sum | cut -d ' ' -f 1
}

# == hosts.sh
# Decides at run time which host this machine is, which host is the recovery host, and which host a script acts on. (A
# script in a host's own folder has that host's values compiled in.) These functions only pick hosts from the inventory.
# The preflight checks then verify the choice.

# Identifies this machine in the inventory. Sets HOST, and that host's addresses, paths and service name.
# shellcheck disable=SC2034  # no script reads all of these
select_local_host() {
  local server
  HOST="${OPTIONS[--host]:-}"
  if [[ -z "${HOST}" ]]; then HOST=$(find_local_host); fi
  require_known_host "${HOST}"
  ADDRESS="${ADDRESSES_OF["${HOST}"]%% *}" MACHINE_ID="${MACHINE_ID_OF["${HOST}"]:-}" DATA_DIR="${DATA_DIR_OF["${HOST}"]}"
  API_URL="${API_URL_OF["${HOST}"]}" CLIENT_URL="${CLIENT_URL_OF["${HOST}"]:-}" PEER_URL="${PEER_URL_OF["${HOST}"]}"
  SERVICE="${SERVICE_OF["${HOST}"]}"
  STACK_SERVICE="${SERVICE#"${STACK}_"}" STACK_PATH="${STACK_FILE:-${DATA_DIR}/plan-recovery/stack.yaml}"
  OTHER_SERVERS=()
  for server in "${SERVERS[@]}"; do
    if [[ "${server}" != "${HOST}" ]]; then OTHER_SERVERS+=("${server}"); fi
  done
}

# Prints this machine's host ID. Runs in a subshell, because load_new_addresses would change the caller's variables.
find_local_host() (
  require_commands getent ip
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_valid_address_option; fi
  identify_local_host
  echo "${HOST}"
)

# Sets HOST for a backup script, which then uses this server's own etcd and API. Exits on a client host (no etcd).
select_local_server() {
  select_local_host
  if ! is_one_of "${HOST}" "${SERVERS[@]}"; then
    die 78 "${HOST} is a client host, which has no etcd" "run this script on one of: ${SERVERS[*]}"
  fi
  use_recovery_host "${HOST}"
}

require_known_host() {
  local host="$1"
  if ! is_one_of "${host}" "${HOSTS[@]}"; then die 64 "${host} is not a host of this cluster" "choose from: ${HOSTS[*]}"; fi
}

# Exits if this bundle cannot use the given host as the recovery host.
require_possible_recovery_host() {
  local host="$1"
  if ! is_one_of "${host}" "${SERVERS[@]}"; then
    die 64 "${host} is not a server" "choose from: ${RECOVERY_HOSTS[*]}"
  elif ! is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    die 64 "this bundle can recover only on ${RECOVERY_HOSTS[*]}" "recover on ${host} ${OTHER_BUNDLE_ADVICE}, or else on ${RECOVERY_HOSTS[*]}"
  fi
}

# Sets RECOVERY_HOST and its endpoints. Also sets PLAN, the prefix in the names of the recovery directories.
# shellcheck disable=SC2034  # no script reads all of these
use_recovery_host() {
  local address
  RECOVERY_HOST="$1"
  PLAN="${CLUSTER}-${RECOVERY_HOST}-${RUN_DIGEST}" PREPARE_SCRIPT="${RECOVERY_HOST}/1-prepare.sh"
  RECOVERY_API="${API_URL_OF["${RECOVERY_HOST}"]}" RECOVERY_ETCD="${CLIENT_URL_OF["${RECOVERY_HOST}"]}"
  address="${RECOVERY_API#*://}"
  RECOVERY_MANAGER="${address%:*}:2377"
  set_rejoin_advice "${HOST}"
}

# Sets REJOIN_ADVICE to what the operator can do if a host has lost its credentials.
# shellcheck disable=SC2034  # only some scripts read it
set_rejoin_advice() {
  local host="$1"
  REJOIN_ADVICE="run on ${RECOVERY_HOST}: bash recover.sh --replace ${host} --remove-running ${host}; then on ${host}: bash recover.sh"
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then REJOIN_ADVICE="restore the credentials of ${host} from a backup archive"; fi
}

# == machine.sh

# Exits unless --address names an address of this machine, and comes with --host.
require_valid_address_option() {
  local address="${OPTIONS[--address]}" translation
  if [[ -z "${HOST}" ]]; then die 64 '--address needs --host' 'add --host HOST, to say which host this machine is'; fi
  if ! is_own_address "${address}"; then
    translation=$(print_nat_advice "${address}")
    die 78 "this machine does not have the address ${address}" "use one of this machine's addresses (ip -o address). ${translation}"
  fi
}

# Works out which of the inventory's hosts this machine is, by machine ID or else by IP address, and sets HOST. If
# several hosts run on this machine, --host chooses one.
identify_local_host() {
  local matches translation
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    look_up_host "${ADDRESSES_OF["${HOSTS[0]}"]%% *}" >/dev/null # the cause may be that no name server answers
    translation=$(print_nat_advice ADDRESS)
    die 78 'this machine has an address that matches no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. If this is one of them at a new address, add --host HOST --address ADDRESS. ${translation}"
  elif [[ "${HOST}" == *' '* ]]; then
    die 64 "several hosts run on this machine: ${matches}" 'choose one with --host HOST'
  elif ! is_listed "${HOST}" "${matches}"; then
    die 78 "this machine is ${matches}, not ${HOST}" "run this on ${HOST}"
  fi
}

get_hosts_by_machine_id() {
  local host actual
  local -a found=()
  if [[ ! -r /etc/machine-id ]]; then return 0; fi
  actual=$(</etc/machine-id)
  for host in "${HOSTS[@]}"; do
    if [[ "${MACHINE_ID_OF["${host}"]:-none}" == "${actual}" ]]; then found+=("${host}"); fi
  done
  echo "${found[*]}"
}

# Prints the hosts whose address belongs to this machine. Looks up names in parallel, in case DNS is down too.
get_hosts_by_address() {
  local own
  # 127.0.1.1 counts as an address of this machine, because Debian resolves the machine's name to it.
  own=$(
    list_nat_addresses
    ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }'
  )
  query_each_in_parallel "${HOSTS[*]}" print_host_if_at_addresses "${own}"
}

# Prints a host's name if the host has one of the given IP addresses.
print_host_if_at_addresses() {
  local addresses="$1" host="$2"
  local ip_addresses
  ip_addresses=$(query_each_in_parallel "${ADDRESSES_OF["${host}"]}" get_ip_addresses) || return
  if has_match -xF "${addresses}" <<<"${ip_addresses}"; then echo "${host}"; fi
}

# == power-cut.sh
# After a power cut, a wrong clock or a read-only disk can look like damaged data or a broken cluster. These checks
# report the real cause first.

# Exits unless the current time is within a certificate's validity period. Skips a certificate that cannot be read.
require_clock_in_cert_validity() {
  local certificate="$1" fix="$2"
  local dates first last now
  if ! is_certificate "${certificate}"; then return 0; fi
  dates=$(call_openssl x509 -noout -dates -in "${certificate}" | cut -d = -f 2)
  first=$(date -d "${dates%$'\n'*}" +%s)
  last=$(date -d "${dates#*$'\n'}" +%s)
  now=$(date +%s)
  if ((now >= first && now <= last)); then return 0; fi
  now=$(date -u '+%b %e %T %Y GMT')
  die 78 "the clock says ${now}, but ${certificate} is valid from ${dates/$'\n'/ to }" "${fix}"
}

require_writable_directory() {
  local directory="$1"
  if [[ -d "${directory}" && ! -w "${directory}" ]]; then
    die 78 "${directory} is read-only" \
      "check its file system (findmnt -T ${directory@Q}, dmesg), and remount it read-write or reboot; then run this script again"
  fi
}

# Exits unless this shell's limit on virtual memory (ulimit -v) is high enough for etcd, which maps about 10 GB.
require_enough_virtual_memory() {
  local limit
  limit=$(ulimit -v)
  if [[ "${limit}" != 'unlimited' ]] && ((limit < 16 * 1024 * 1024)); then
    die 78 "this shell limits memory to ${limit} KiB of address space, which is too little for etcd" \
      'run ulimit -v unlimited as root, then run this script again in that shell'
  fi
}

# == swarm/docker.sh

# Runs a Docker command, and retries it on failure, because a Swarm is unreliable for a minute after it loses managers.
# A command is not repeated if it has taken effect despite its error. A permanent error, such as "not found", ends the
# script. Such errors are recognized by their text, because Docker has no separate exit status for them.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}" limit="${DEADLINE_SWARM}"
  local output error deadline now spec_before LAST_STATE reported=''
  # Allow more time for --constraint-add, which pins a service to a manager that has just joined. The join of a manager
  # in another region can block changes to the Swarm for minutes.
  if is_one_of --constraint-add "$@"; then limit="${DEADLINE_JOIN}"; fi
  spec_before=$(get_spec_before_update "$@") || return
  deadline=$(get_deadline "${limit}") || return
  until { output=$(docker_once "$@"); } 2>"${error_file}"; do
    error=$(tail -n 1 -- "${error_file}") || return
    now=$(get_uptime) || return
    if grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error}" 'check docker info, then run this script again'
    elif ((now >= deadline)); then
      die_timed_out "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to $((limit * ${WAIT_FACTOR:-1})) s: ${error:-no answer}"
    fi
    reported='yes'
    # "Out of sequence" only means that the Swarm has changed the same object at that moment, which soon passes.
    if [[ "${error}" == *'update out of sequence'* ]]; then sleep 0.2; else sleep 3; fi
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" 'run systemctl restart docker here' \
      'done|repeatable' probe_docker_command_effect "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# Runs a Docker command without retries, for probes. The timeout allows for Docker's 20 s wait for a Swarm leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# Caches the output of "docker info" in DOCKER_INFO, because that command can take 20 s while the Swarm has no leader.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

# Prints the IDs of the running containers of this host's Control Plane.
get_control_plane_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

# Prints the newest container of this host's service as JSON, or nothing if there is none.
get_latest_container() {
  local id container
  for _ in 1 2 3 4 5; do # Swarm may replace the container between "ps" and "inspect"
    id=$(docker_retry ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}")
    if [[ -z "${id}" ]]; then return; fi
    if container=$(docker_once inspect "${id}" 2>&1); then
      jq -c '.[0]' <<<"${container}"
      return
    fi
  done
  die 75 "could not inspect container ${id}: ${container}" 'run this script again in a minute'
}

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints a Swarm service's replica count. Gives up after 3 s, rather than wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers'
} 2>/dev/null

# Prints all Swarm nodes as a JSON array.
get_swarm_nodes() {
  local listing
  local -a ids
  listing=$(docker_retry node ls --quiet)
  mapfile -t ids <<<"${listing}"
  docker_retry node inspect "${ids[@]}"
}

# Prints `elected` if the Swarm has a leader, and otherwise `none`. Without a leader, "docker node ls" fails or hangs.
probe_swarm_leader() {
  local error status=0
  local leaderless='does not have a leader|no elected cluster leader|deadline ?exceeded|code = (unavailable|canceled)'
  local no_manager='not a swarm manager|swarm is encrypted|certificates have expired'
  error=$(docker_once node ls --quiet 2>&1 >/dev/null) || status=$?
  if ! has_valid_answer "^124 |^1 .*(${leaderless}|${no_manager})" "${status}" "${error}"; then
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
  if ((status == 0)); then echo elected; else echo none; fi
}

# == swarm/installation.sh
# How the Control Plane is installed on this host: its version and the files that it reads.

# Translates paths inside a container, read from standard input, to paths on this host, using the container's mounts.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# Prints the newest container of this host's Control Plane as JSON, or nothing if there is none. Unlike
# get_latest_container, this does not retry if Docker fails.
inspect_own_container() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  if [[ -n "${id}" ]]; then docker_once inspect "${id}" | jq -c '.[0]'; fi
}

# Prints where the API's TLS files are on this host.
list_tls_files() {
  local container mounts config
  container=$(inspect_own_container) || return
  if [[ -z "${container}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  config=$(get_config_path "${container}") || return
  {
    jq -r '.Config.Env[]?' <<<"${container}" | extract_tls_paths_from_env || return
    if [[ -n "${config}" ]]; then list_tls_files_in_config "${config}"; fi
  } | map_container_paths "${mounts}"
}

# == swarm/new-address.sh

# Succeeds if this host has a new IP address, but its Swarm node still advertises the old one. A Swarm node keeps its
# first address, even after --force-new-cluster. An advertised address is not stale while the machine still has it, as
# when the Swarm runs on a separate network.
has_stale_swarm_address() {
  local address docker_root
  has_own_address_changed || return 1
  address=$(get_docker_info .Swarm.NodeAddr) || abort
  if [[ -z "${address}" ]]; then
    docker_root=$(get_docker_info .DockerRootDir) || abort
    if [[ ! -s "${docker_root}/swarm/docker-state.json" ]]; then return 1; fi
    address=$(jq -r 'first(.AdvertiseAddr, .LocalAddr | select(. != ""))' "${docker_root}/swarm/docker-state.json") \
      || abort
    if [[ "${address}" =~ ^\[(.*)\]|^([0-9.]+): ]]; then address="${BASH_REMATCH[1]}${BASH_REMATCH[2]}"; fi
  fi
  is_ip_address "${address}" && ! is_own_address "${address}"
} 2>/dev/null

# == swarm/placement.sh

# Prints the state of the Swarm node that a service runs on, such as ready or down.
probe_service_node_state() {
  local service="$1"
  local node task
  node=$(docker_once service inspect "${service}" | jq -r '[.[0].Spec.TaskTemplate.Placement.Constraints[]?
    | capture("^ *node.(id|hostname) *== *(?<node>[^ ]+)").node] | last // empty') || return
  if [[ -z "${node}" ]]; then # the service is placed by a node label, so use its latest task's node
    task=$(docker_once service ps -q "${service}" | sed -n 1p) || return
    node=$(docker_once inspect "${task}" | jq -r '.[0].NodeID // empty') || return
  fi
  probe_swarm_node_state "${node}"
} 2>/dev/null

# Prints the state of a Swarm node, such as ready or down.
probe_swarm_node_state() {
  local node="$1"
  docker_once node inspect --format '{{.Status.State}}' "${node:-none}" | grep .
} 2>/dev/null

# == swarm/power-cut.sh

# Exits unless Docker's data directory is writable, and the Swarm certificate is valid according to the clock.
# With the argument `force-new-cluster`, accepts an expired certificate if forcing a new Swarm cluster can renew it.
# The directory's path comes from daemon.json: "docker info" needs a running Docker, and takes 20 s without a leader.
require_usable_machine() {
  local purpose="${1:-}"
  local docker_root='' certificate
  if [[ -f /etc/docker/daemon.json ]]; then
    docker_root=$(jq -Rsr 'fromjson? | objects | ."data-root" | strings' /etc/docker/daemon.json)
  fi
  require_writable_directory "${docker_root:=/var/lib/docker}"
  certificate="${docker_root}/swarm/certificates/swarm-node.crt"
  if [[ "${purpose}" == 'force-new-cluster' ]] && can_renew_expired_swarm_cert "${certificate}"; then
    warn "this node's Swarm certificate has expired; if the clock (date) is wrong, stop and set it first. Do not restart Docker or this machine: forcing a new Swarm cluster renews the certificate, but only while this manager is still running"
    return
  fi
  require_clock_in_cert_validity "${certificate}" \
    'if the time is wrong, set the clock (timedatectl), run systemctl restart docker, then run this script again. If the clock is right, do not restart Docker: see errors.md'
}

# Succeeds if the Swarm certificate has expired, but "docker swarm init --force-new-cluster" can still renew it. That
# works only while this manager is still running, because Docker cannot restart a manager with an expired certificate. A
# Swarm without a leader does not renew certificates by itself.
can_renew_expired_swarm_cert() {
  local certificate="$1"
  local end now DOCKER_INFO
  if ! is_certificate "${certificate}"; then return 1; fi
  end=$(call_openssl x509 -noout -enddate -in "${certificate}") || abort
  end=$(date -d "${end#*=}" +%s) || abort
  now=$(date +%s) || abort
  if ((now <= end)); then return 1; fi
  load_docker_info || abort
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"
}

# Exits if a service's node.hostname constraint does not match this machine, because Swarm would not start the service
# here. That happens when a machine is renamed. The argument is the output of "docker service inspect".
require_placement_matches_host() {
  local service="$1"
  local constraints
  if [[ "${service}" != *node.hostname* ]]; then return 0; fi
  constraints=$(jq -r '.[0].Spec.TaskTemplate.Placement.Constraints[]?' <<<"${service}")
  require_hostname_constraints_met "${constraints}"
}

# Exits if a node.hostname placement constraint does not match this machine's host name. Like Swarm, this ignores case.
require_hostname_constraints_met() {
  local constraints="$1"
  local constraint wanted current node DOCKER_INFO="${DOCKER_INFO:-}"
  if [[ -z "${DOCKER_INFO}" ]]; then load_docker_info; fi
  current=$(get_docker_info .Name)
  node=$(get_docker_info .Swarm.NodeID)
  while IFS= read -r constraint; do
    if [[ ! "${constraint// /}" =~ ^node\.hostname==(.+) ]]; then continue; fi
    wanted="${BASH_REMATCH[1]}"
    if [[ "${wanted,,}" == "${current,,}" ]]; then continue; fi
    die 78 "${SERVICE} is constrained to the host name ${wanted}, but this machine is called ${current}, so it would not start" \
      "run hostnamectl set-hostname ${wanted}; systemctl restart docker. Or, if the Swarm has a leader, keep the name and run: docker service update --detach --constraint-rm ${constraint@Q} --constraint-add node.id==${node} ${SERVICE}; then run this script again"
  done <<<"${constraints}"
}

# == swarm/repetition.sh
# Decides whether to retry a Docker command after a timeout, when the command may have taken effect anyway. Most
# commands are safe to repeat. The exceptions are:
# - service update --force, which would restart the service again
# - service update --constraint-add, which would add a duplicate
# - service update --mount-add, after which a lost server's service would never start when the server returns
# - swarm leave, node update --label-rm, service create and service rm, which fail the second time

# Prints a service's current spec if the arguments are a "docker service update" that must not run twice. Otherwise
# prints nothing. If the update times out, the caller compares the specs to learn whether it has taken effect.
get_spec_before_update() {
  local unrepeatable='^service update (.* )?--(force|constraint-add|mount-add) '
  if [[ "$*" =~ ${unrepeatable} ]]; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Checks a Docker command that has reported a failure. Prints `done` if it has taken effect anyway, or `repeatable` if
# it may be run again.
probe_docker_command_effect() {
  local spec_before="$1" command_line="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old') || return
  elif [[ "${command_line}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"') || return
  elif [[ "${command_line}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null') || return
  elif [[ "${command_line}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false) || return
  elif [[ "${command_line}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true) || return
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) return 1 ;;
  esac
} 2>/dev/null

# Checks whether a Swarm service exists, and prints the word `if_present` or `if_absent`. Fails if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  else
    return 1
  fi
}

# == swarm/service.sh

# Exits if Docker, which runs the Control Plane, is not installed.
require_orchestrator_installed() { require_commands 'docker'; }

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_control_plane_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Prints the command that stops this host's Control Plane. It normally scales the service to 0, which needs a Swarm
# leader. Without a leader it kills the container instead, because a leaderless Swarm restarts nothing.
get_stop_command() {
  local leader containers
  leader=$(probe_swarm_leader)
  containers=$(get_control_plane_containers)
  if [[ "${leader}" == 'elected' || -z "${containers}" ]]; then
    echo "docker service scale --detach ${SERVICE}=0"
  else
    echo "docker kill ${containers//$'\n'/ }"
  fi
}

get_start_command() { echo "docker service scale --detach ${SERVICE}=1"; }

# Prints "docker service inspect" for this host's Control Plane, without waiting for the Swarm to find a leader.
probe_own_service() { with_timeout 3 'docker' service inspect "${SERVICE}"; } 2>/dev/null

# Exits if the Control Plane's ports differ from the inventory's. Its environment overrides its configuration file.
require_ports_match_inventory() {
  local subject="$1" environment="$2" config="$3"
  local key variable port
  local -A planned=([http.port]="${API_URL##*:}")
  local -A purpose_of=([http.port]='its API' [etcd_server.client_port]='etcd' [etcd_server.peer_port]='its etcd peers')
  if is_one_of "${HOST}" "${SERVERS[@]}"; then
    planned+=([etcd_server.client_port]="${CLIENT_URL##*:}" [etcd_server.peer_port]="${PEER_URL##*:}")
  fi
  for key in "${!planned[@]}"; do
    variable="PGEDGE_${key/./__}"
    port=$(sed -n "s/^${variable^^}=//p" <<<"${environment}" | tail -n 1)
    if [[ -z "${port}" && -f "${config}" ]]; then port=$(jq -Rsr "try fromjson.${key} | values" "${config}"); fi
    if [[ -n "${port}" && "${port}" != "${planned["${key}"]}" ]]; then
      die 78 "${subject} serves ${purpose_of["${key}"]} on port ${port}, not ${planned["${key}"]}" \
        'correct the inventory, and compile again'
    fi
  done
}

# Prints the path on this host of a Control Plane container's configuration file, or nothing if there is none.
get_config_path() {
  local container="$1"
  local path mounts
  if [[ "${container}" != *'"-c'* && "${container}" != *'"--config-path'* ]]; then return 0; fi # avoids running jq
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}") || return
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  map_container_paths "${mounts}" <<<"${path}"
}

# Succeeds if one of the given mount sources is the data directory, or a parent of it.
has_mount_covering_data_dir() {
  local sources="$1"
  local data_dir source resolved
  data_dir=$(realpath -m -- "${DATA_DIR}") || abort
  while IFS= read -r source; do
    resolved=$(realpath -m -- "${source:-/nonexistent}") || abort
    if [[ "${data_dir}/" == "${resolved%/}/"* ]]; then return 0; fi
  done <<<"${sources}"
  return 1
}

# Prints `stopped` if another host's Control Plane is known to be stopped: its Swarm node is ready, and its service is
# scaled to 0. Otherwise prints what was found, or `silent` if the service cannot be read.
probe_remote_control_plane() {
  local host="$1"
  local replicas node_state
  if ! replicas=$(probe_replicas "${SERVICE_OF["${host}"]}"); then
    echo silent
  elif [[ "${replicas}" != 0 ]]; then
    echo "its replica count is ${replicas}"
  elif node_state=$(probe_service_node_state "${SERVICE_OF["${host}"]}") && [[ "${node_state}" == 'ready' ]]; then
    echo stopped
  else
    echo "its node is ${node_state:-silent}"
  fi
}

# == swarm/describe-planned-container.jq

# Converts the output of "docker service inspect" to the fields that "docker inspect" would print for its container.
# A service refers to a volume only by name, so this assumes that the volume is under /var/lib/docker/volumes.
jq_describe_planned_container() {
  jq '
    .[0].Spec.TaskTemplate.ContainerSpec
    | {
        Args: (.Command[1:] + .Args),
        Config: {Env: (.Env // [])},
        Mounts: [.Mounts[]? | select(.Source) | {
          Source: (if .Type == "volume" then "/var/lib/docker/volumes/\(.Source)/_data" else .Source end),
          Destination: .Target
        }]
      }' "$@"
}

# ==== 5. State ========================================================================================================

# == decisions.sh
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

# Succeeds if this is the recovery host and it is still restoring etcd: phase 1 has begun, and phase 4 has not finished.
is_restoring_etcd() {
  [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_recovery_in_state begun restored started && ! has_finished_phase_4
}

# == earlier/state.sh
# Presents the state that earlier releases of plan have left on a host in today's formats. The files themselves stay as
# they are, because read-only scripts need these answers too.

# Earlier releases left one file for each step, such as 05-remove-host-2-on-host-1.sh.done. Adds those steps to RECORDED.
load_steps_of_earlier_release() {
  local file name
  local -A new_name_of=([clear]='client-clear' [restart]='client-restart' ['start-clients']='clients'
    [returned]='reattach' [closed]='verify')
  for file in "${RUN_DIR}"/{*.sh.done,started,cleared,joining,returned,closed,superseded,quorum-intact} \
    "${RUN_DIR}"/{new-machine,new-node,deploying,from-backup}; do
    if [[ ! -e "${file}" ]]; then continue; fi
    name="${file##*/}"
    if [[ "${name}" =~ ^([0-9]+-)?(.+)-on-"${HOST:-}"\.sh\.done$ ]]; then name="${BASH_REMATCH[2]}"; fi
    RECORDED["${new_name_of["${name}"]:-${name}}"]=$(get_modification_time "${file}") || return
  done
  if [[ "${RUN_DIR##*/}" == *.undone* ]]; then RECORDED[undo]=0; fi # a rollback renamed the whole directory
}

# Earlier releases had no restore plan, and kept its decisions in marker files. Prints those as a restore plan, with only
# the promotion rule and the steps. The file `current` has the revision at which etcd lost its leader.
describe_plan_of_earlier_release() {
  local rule='hold-all' revision='null' reason='null' steps=''
  if has_recovery_file current; then rule='keep-primaries' revision=$(<"${RUN_DIR}/current") || return; fi
  if has_recovery_file hold-promotions; then reason='"requested"'; fi
  if has_recovery_file old-logins; then steps='"invalidate-tokens"'; fi
  if [[ "${revision} ${reason} ${steps}" == 'null null ' ]]; then return 0; fi
  printf '{"promotion": {"rule": "%s", "reason": %s, "currentRevision": %s, "runningHosts": [], "lostHosts": []}, "steps": [%s]}\n' \
    "${rule}" "${reason}" "${revision:-null}" "${steps}"
}

# Succeeds if this host's data shows that it has yet to rejoin: it has no etcd WAL, or is still configured as a client.
# Earlier releases did not record that a host had rejoined, so only the data can tell.
has_data_of_unfinished_rejoin() {
  if [[ ! -d etcd/member/wal ]]; then return 0; fi
  [[ -s generated.config.json ]] && is_true -Rs '[fromjson? | .etcd_mode?] == ["client"]' generated.config.json
}

# == phases.sh

# Sets APPLIED_PLAN, APPLIED_UPTIME and ORIGINAL_DIGEST from what phase 1 saved. They are empty if it has not finished.
# shellcheck disable=SC2034  # no script reads all of these
load_phase_1_checkpoint() {
  local -A RECORDED
  load_step_record
  read -r _ APPLIED_PLAN APPLIED_UPTIME ORIGINAL_DIGEST <<<"${RECORDED[prepare]:-}"
}

# == progress.sh
# Works out how far a recovery has come on this host, from its record of finished steps.
# Two facts count even if the record lacks them: the original data has been set aside, and the start guard is open. A
# power cut can come between a change and its line in the record, and the record may have been deleted by accident.

# Prints the state of the recovery in a directory. That is its stage (see get_recovery_stage), or one of these:
#   quorum-intact   the recovery only replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED['quorum-intact']:-}" ]]; then
    echo quorum-intact
  elif [[ -n "${RECORDED[superseded]:-}" ]]; then
    echo superseded
  elif [[ -n "${RECORDED[undo]:-}" ]]; then
    echo rolled-back
  elif [[ -e "${RUN_DIR}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${RUN_DIR}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was rolled back or superseded.
#   on the recovery host   none, begun, restored, started (the restored cluster may have accepted writes), finished
#   on any other host      none, begun, cleared (the host has set its old etcd data aside), rejoined
get_recovery_stage() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED[verify]:-}" ]]; then
    echo finished
  elif [[ -n "${RECORDED[started]:-}${RECORDED[start]:-}" ]] || has_allowed_restored_etcd_start "${RUN_DIR}"; then
    echo started
  elif [[ -n "${RECORDED[reattach]:-}${RECORDED[join]:-}" ]] \
    || [[ -n "${RECORDED['client-clear']:-}${RECORDED['client-restart']:-}" ]]; then
    echo rejoined
  elif [[ -n "${RECORDED[cleared]:-}" ]]; then
    echo cleared
  elif [[ -n "${RECORDED[restore]:-}${RECORDED[rewrite]:-}" || -e "${RUN_DIR}/before/etcd" ]]; then
    echo restored
  elif [[ -n "${RECORDED[prepare]:-}" ]] || has_any_file "${RUN_DIR}"/{id,before}; then
    echo begun
  else
    echo none
  fi
}

# Succeeds if this is the recovery host, and phase 4 has allowed its Control Plane to start. Two things must exist:
#   joined/RECOVERY_ID   the directory that the start guard requires. Phase 4 creates it, but so does a rejoining host
#   source               a file that only the recovery host has
has_allowed_restored_etcd_start() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Prints the directory of the latest recovery under plan-recovery/, whichever bundle began it, or nothing. Recoveries
# are compared by modification time, because their numbers restart at 1 on a rebuilt recovery host.
get_current_recovery_dir() {
  local parent="$1"
  local RUN_DIR current=''
  local -A RECORDED
  for RUN_DIR in "${parent}"/*-[0-9]*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ ! -e "${RUN_DIR}/id" ]]; then continue; fi
    load_step_record || return
    if [[ -n "${RECORDED[superseded]:-}" ]]; then continue; fi
    if [[ -z "${current}" || "${RUN_DIR}/id" -nt "${current}/id" ]]; then current="${RUN_DIR}"; fi
  done
  printf '%s\n' "${current}"
}

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_recovery_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}") || abort
  is_one_of "${state}" "$@"
}

# Succeeds if the recovery in RUN_DIR cannot be continued: it was rolled back or superseded, or restored nothing.
is_recovery_abandoned() { is_recovery_in_state rolling-back rolled-back superseded quorum-intact; }

# Succeeds if the furthest stage that the current recovery has reached, such as `restored`, is one of the arguments.
has_recovery_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}") || abort
  is_one_of "${stage}" "$@"
}

has_started_restored_cluster() { has_recovery_stage started finished; }

# == restore-plan.sh

# Exits unless the restore plan is intact, and was made for this host with this bundle. Reads that plan into RESTORE.
load_restore_plan() {
  local file="$1" fix="$2"
  local fields checksum name value
  declare -gA RESTORE=()
  if [[ ! -f "${file}" ]]; then die 78 "the restore plan ${file} does not exist" "${fix}"; fi
  fields=$(get_output_allowing_failure '^[25] .*(jq: error|parse error)' jq_read_restore_plan -nrcS "${file}")
  checksum=$(sha256sum <<<"${fields%%$'\n'*}")
  while read -r name value; do RESTORE["${name:-none}"]="${value}"; done <<<"${fields#*$'\n'}"
  if [[ "${RESTORE[format]:-} ${RESTORE[checksum]:-}" != "restore-plan/1 ${checksum%% *}" ]]; then
    die 78 "${file} is damaged, has been edited, or is not a restore plan" "${fix}"
  elif [[ "${RESTORE[recoveryHost]}" != "${HOST}" ]]; then
    die 78 "${file} is a restore plan for ${RESTORE[recoveryHost]}, not ${HOST}" "${fix}"
  elif [[ "${RESTORE[bundle]}" != "${PLAN}" ]]; then
    die 78 "${file} was made with another bundle" "use that bundle, or ${fix}"
  fi
}

# Succeeds if the restore plan includes the given step.
is_planned() {
  local step="$1"
  is_listed "${step}" "${RESTORE[steps]}"
}

# Prints a field of the restore plan that phase 1 has stored for this recovery, or nothing if it cannot be read.
get_restore_plan_field() {
  local filter="fromjson? | objects | $1 | values"
  local plan
  if has_recovery_file restore-plan.json; then
    jq -Rsrc "${filter}" "${RUN_DIR}/restore-plan.json"
  else
    plan=$(describe_plan_of_earlier_release) || return
    if [[ -n "${plan}" ]]; then jq -Rsrc "${filter}" <<<"${plan}"; fi
  fi
}

# Prints the addresses that differ from the inventory's, as HOST=ADDRESS,... (the format of --moved).
format_new_addresses() {
  local host moves=''
  for host in "${HOSTS[@]}"; do
    if has_moved "${host}"; then moves+="${moves:+,}${host}=${ADDRESSES_OF["${host}"]%% *}"; fi
  done
  echo "${moves}"
}

# == run-directory.sh

# Succeeds if the named file exists in RUN_DIR. To learn how far a recovery has come, use get_recovery_state instead.
has_recovery_file() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

# Tells the operator that this script has nothing left to do, and exits with status 0.
exit_already_done() {
  if [[ -n "${PLAN_SCRATCH:-}" ]] || is_run_for_status; then exit 0; fi # the calling script says so itself
  if is_run_by_recover_sh; then narrate 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

# Succeeds if this bundle may continue the recovery with the given ID. The recovery must have begun on RECOVERY_HOST,
# with this bundle or with one that differs only in its timeouts. Such bundles have different IDs (PLAN), so they are
# recognized by PLAN_FAMILY: a digest that ignores timeouts, and is part of every new recovery ID.
is_recovery_of_this_bundle() {
  local recovery_id="$1"
  [[ "${recovery_id}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]] \
    || [[ "${recovery_id}" =~ ^"${CLUSTER}-${RECOVERY_HOST}"-[0-9a-f]+-[0-9]+\."${PLAN_FAMILY}"[0-9a-f]+$ ]]
}

# Lets a bundle that was recompiled with other timeouts continue the current recovery. Sets PLAN, this bundle's ID, to
# the ID of the bundle that began the recovery, because the recovery's directory is named after that ID.
use_bundle_id_of_current_recovery() {
  local directory
  directory=$(get_current_recovery_dir plan-recovery)
  if [[ "${directory}" =~ -[0-9]+$ ]] && is_recovery_of_this_bundle "$(<"${directory}/id")"; then
    directory="${directory##*/}"
    PLAN="${directory%-*}"
  fi
}

# Sets RUN_DIR to this bundle's highest-numbered recovery directory, plan-recovery/PLAN-N. If none exists, N is 1.
select_latest_recovery_dir() {
  local directory latest=1
  use_bundle_id_of_current_recovery
  for directory in "plan-recovery/${PLAN}"-*; do
    if [[ "${directory#"plan-recovery/${PLAN}-"}" =~ ^[1-9][0-9]*$ ]] && ((BASH_REMATCH[0] > latest)); then
      latest="${BASH_REMATCH[0]}"
    fi
  done
  RUN_DIR="plan-recovery/${PLAN}-${latest}"
}

# Sets RUN_DIR to the directory of this host's most recent recovery. If another bundle began that recovery, or if there
# is none, uses the highest-numbered recovery directory of this bundle instead.
select_current_recovery_dir() {
  use_bundle_id_of_current_recovery
  RUN_DIR=$(get_current_recovery_dir plan-recovery)
  if [[ "${RUN_DIR}" != "plan-recovery/${PLAN}"-* ]]; then select_latest_recovery_dir; fi
}

# Sets RUN_DIR to the directory for a new recovery, by adding 1 to the number at the end of its name.
select_next_recovery_dir() { RUN_DIR="plan-recovery/${PLAN}-$((${RUN_DIR##*-} + 1))"; }

# Exits unless any rollback on this host has finished, and any cluster that an unfinished recovery has restored is down.
# Sets RUN_DIR for phase 1: to the latest recovery, or to a new one if the latest has already reached phase 4.
select_recovery_dir_for_phase_1() {
  local state
  select_latest_recovery_dir
  require_no_partial_rollback
  if is_phase_4_interrupted && [[ -z "${OPTIONS[--from]:-}${OPTIONS[--incident]:-}" ]]; then exit_already_done; fi
  if is_recovery_in_state started finished && load_credentials "${DATA_DIR}"; then
    state=$(probe_server "${HOST}")
    if [[ "${state}" == 'serving' ]]; then exit_already_done; fi
    if is_recovery_in_state started; then require_restored_cluster_down; fi
    warn "the cluster restored by recovery ${RUN_DIR##*-} is not serving. If a member is only restarting, wait for it instead of recovering again"
  fi
  if has_started_restored_cluster || is_recovery_abandoned; then select_next_recovery_dir; fi
  if ((${OPTIONS[--incident]:-0} > ${RUN_DIR##*-})); then RUN_DIR="plan-recovery/${PLAN}-${OPTIONS[--incident]}"; fi
}

# Prints another server that is serving the restored cluster, or nothing. The argument names the recovery, as PLAN-N.
find_server_in_restored_cluster() {
  local name="$1"
  local serving host published
  local other_cluster='authentication failed|user name is empty|certificate|no such file'
  probe_etcd_servers "${OTHER_SERVERS[*]}"
  serving=$(get_other_servers_in_state serving)
  for host in ${serving}; do
    if ! published=$(ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${host}"]}" \
      retry_once get_recovery_id_from_etcd 2>"${SCRATCH}/error"); then
      # The restored cluster accepts this host's credentials, so a server that rejects them is in another cluster. Skip
      # such a server. Skip it too if this host's credential files are missing.
      if has_match -iE "${other_cluster}" "${SCRATCH}/error"; then continue; fi
      die 75 "could not read whether etcd on ${host} belongs to the restored cluster: $(<"${SCRATCH}/error")" \
        'run this script again in a minute'
    elif [[ "${published%.*}" == "${name}" ]]; then
      echo "${host}"
      return
    fi
  done
}

# Succeeds if phase 4 was interrupted before it allowed this host's Control Plane to start. No other server can have
# joined by then, so running phase 4 again is enough. No new recovery is needed.
is_phase_4_interrupted() {
  if ! is_recovery_in_state started || ! has_recovery_file id || has_finished_phase_4; then return 1; fi
  [[ ! -d "${RUN_DIR%/*}/joined/$(<"${RUN_DIR}/id")" ]]
}

has_finished_phase_4() { has_recorded_step start; }

# Extracts the recovery host from a recovery's name or ID, which has the form CLUSTER-HOST-DIGEST-N[.SUFFIX].
get_host_of_recovery() {
  local without_cluster="${1#"${CLUSTER}-"}"
  printf '%s\n' "${without_cluster%-*-*}"
}

# Succeeds if the recovery in a directory has stopped halfway. That means that the old etcd data is set aside, but the
# host has neither started with new data nor finished a rollback.
is_unfinished_recovery_dir() {
  local directory="$1"
  local state
  if [[ ! -e "${directory}/before/etcd" ]]; then return 1; fi
  state=$(get_recovery_state "${directory}") || abort
  if [[ "${state}" == 'cleared' ]]; then
    has_data_of_unfinished_rejoin
  else
    is_one_of "${state}" restored rolling-back
  fi
}

# Succeeds if the start guard lets this host's Control Plane start. The guard requires the directory joined/RECOVERY_ID,
# which a server with old etcd data lacks. That directory is outside RUN_DIR, so that deleting RUN_DIR to free space
# does not block the Control Plane.
is_service_start_allowed() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

# Prints the ID of the recovery that restored this cluster, which is stored in the etcd key plan-recovery.
get_recovery_id_from_etcd() { etcdctl_timed get --print-value-only plan-recovery; }

# == set-aside.sh
# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Prints a digest of the names, inodes, sizes and modification times of the files in an etcd data directory. Renaming
# the directory does not change the digest, but writing, replacing or deleting a file does.
get_data_digest() {
  local directory="$1"
  if [[ -d "${directory}/member" ]]; then
    find "${directory}/member" -ignore_readdir_race -type f -printf '%f %i %s %T@\n'
  fi | sort | sha256sum
}

is_original_etcd_moved_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints the current path of the original etcd directory, which this recovery may already have moved aside.
get_original_data_dir() {
  if is_original_etcd_moved_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
}

# == steps.sh
# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Succeeds if the record has the given step.
has_recorded_step() {
  local name="$1"
  local -A RECORDED
  load_step_record || abort
  [[ -n "${RECORDED["${name}"]:-}" ]]
}

# Reads the record in RUN_DIR into RECORDED, which maps each step to `TIME [RESULT]`. The caller declares that array.
load_step_record() {
  local name='' entry
  RECORDED=()
  load_steps_of_earlier_release || return
  if [[ ! -e "${RUN_DIR}/steps" ]]; then return 0; fi
  # bash takes a read error for the end of the file, so cat has to tell the two apart.
  if ! read -r _ 2>/dev/null <"${RUN_DIR}/steps"; then cat -- "${RUN_DIR}/steps" >/dev/null || return; fi
  while read -r name entry || [[ -n "${name}" ]]; do
    case "${entry}" in
      '') ;; # a power cut has torn this line
      [0-9]*) RECORDED["${name}"]="${entry}" ;;
      *) RECORDED["${name}"]='' ;;
    esac
  done <"${RUN_DIR}/steps"
}

# == read-restore-plan.jq

# Converts a restore plan into lines for bash. Line 1 is the plan without its checksum, so that the caller
# can recompute the checksum. Each further line is NAME VALUE, for a field that the phases use.
jq_read_restore_plan() {
  jq '
    [inputs] | select(length == 1)[0]
    | del(.checksum), ({checksum, format, steps, fence, survivors} + .promotion + .facts.options
      + (.facts | {recoveryHost: .host, bundle, recovery, boot, uptime, addresses, fileRevision: .data.fileRevision})
      + {decisions: [.facts.decisions | to_entries[] | "\(.key)=\(.value)"]}
      + (.facts.backup | {backupFile: .file, backupRevision: .revision, backupMember: .member})
      + (.facts.orchestrator | del(.settings))
      + (.facts.servers | map({"server:\(.id)": [.state, .revision // "unknown"]}) | add)
      | to_entries[] | select(.value) | "\(.key) \([.value] | flatten | map(tostring) | join(" "))")' "$@"
}

# ==== 6. Quorum =======================================================================================================

# == old-cluster.sh
# The old cluster can run without this host: behind a network partition, or when its servers boot again. Patroni may
# then promote a replica there, and this host's etcd data would not show that promotion.

# Prints the revision at which the restore plan takes this host's etcd data to be current, or nothing if it does not.
get_trusted_revision() { get_restore_plan_field .promotion.currentRevision; }

# Succeeds if the restore plan treats this host's etcd data as current, although the old cluster has gone on without it.
# The evidence is the file plan-recovery/leader-seen. It counts only until this host's revision has risen.
has_seen_old_cluster_leader() {
  local revision
  if [[ ! -e plan-recovery/leader-seen ]]; then return 1; fi
  revision=$(get_trusted_revision) || abort
  [[ -n "${revision}" ]] && ((revision <= $(<plan-recovery/leader-seen)))
}

# == quorum.sh

# Decides from the latest probes of the servers whether quorum is lost. Sets QUORUM_VERDICT (such as `lost` or `kept`),
# QUORUM_HOSTS (the servers that cause that result) and TALLY (a phrase that says how many voting members can run).
assess_quorum_from_probes() {
  local host result
  result=$(
    for host in "${SERVERS[@]}"; do
      echo "${host} ${STATE_OF["${host}"]:-unreachable} ${VOTERS_OF["${host}"]:-}"
    done | jq_assess_server_probes -Rnr
  )
  IFS=';' read -r QUORUM_VERDICT QUORUM_HOSTS TALLY <<<"${result}"
}

# Prints advice for the case that enough voting members can run to elect a leader.
get_quorum_not_lost_advice() {
  local start_command advice='quorum is not lost: start those servers, and let them reach each other'
  if has_recovery_file id; then
    echo 'to return to the old cluster, roll back with rollback.sh. To continue this recovery, power off the other servers and run this script again'
    return
  fi
  if [[ "${STATE_OF["${HOST}"]}" == 'startable' ]]; then
    start_command=$(get_start_command)
    advice+=" (here: ${start_command})"
  fi
  advice+='. If the data here is damaged, add --from BACKUP'
  if [[ -d plan-recovery/joined ]]; then advice+='. Power off any server that has not rejoined since an earlier recovery'; fi
  echo "${advice}"
}

# Exits unless etcd has stopped at the former address of every server that has moved.
# Then probes the given servers, and decides whether quorum is lost. `seconds` is the connection timeout.
assess_quorum_of_servers() {
  local servers="$1" seconds="${2:-}"
  # Rarely: a host has moved
  if has_any_address_changed; then require_no_etcd_at_old_addresses "${seconds}"; fi
  probe_etcd_servers "${servers}" "${seconds}"
  if is_one_of unknown "${STATE_OF[@]}"; then
    sleep 2 # a server may be starting or stopping right now
    probe_etcd_servers "${servers}" "${seconds}"
  fi
  assess_quorum_from_probes
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.
#
# Sets: ARCHIVE_DIR
# State in plan-recovery/, on disk or in etcd: snapshots

# == archive.sh
# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db. A bare etcd
# snapshot is a backup too, but contains no certificates or configuration.

# Prints the archives that this host has written, newest first. The order comes from the sequence number at the end of
# each name, because the clock may have been wrong.
list_archives() {
  local candidate
  for candidate in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${candidate}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${candidate}"
    fi
  done | sort -rn | cut -f 2-
}

# Prints the paths of the local backups, newest first. A bare snapshot has no sequence number, so its modification time
# decides whether it comes before or after the archives.
list_backup_files() {
  local directory="${DATA_DIR}/plan-recovery/snapshots" archives snapshots file
  local -a newer=() older=()
  if ! is_file_system_responding "${directory}"; then
    warn "the backups in ${directory} are ignored, because their file system does not respond"
    return 0
  fi
  if [[ ! -d "${directory}" ]]; then return 0; fi
  archives=$(list_archives)
  snapshots=$(find -L "${directory}" -maxdepth 1 -type f -name '*.db' -printf '%T@\t%p\n' | sort -rn | cut -f 2-)
  while IFS= read -r file; do
    if [[ "${file}" -nt "${archives%%$'\n'*}" ]]; then
      newer+=("${file}")
    else
      older+=("${file}")
    fi
  done <<<"${snapshots}"
  printf '%s\n' "${newer[@]}" "${archives}" "${older[@]}" | sed '/^$/d'
}

# Prints the revision, creation time and path of each local backup, newest first, without verifying it.
# One jq reads all of their summaries, because there can be hundreds, and databases are read-only meanwhile.
list_backups() {
  local files file summary modified
  files=$(list_backup_files)
  if [[ -z "${files}" ]]; then return 0; fi
  while IFS= read -r file; do
    if [[ "${file}" == *.db ]]; then
      # Give up after 5 s, so that a large snapshot cannot delay the list. etcdutl has to read the whole file.
      summary=$(with_timeout 5 etcdutl snapshot status -w json -- "${file}") || summary=''
      modified=$(get_modification_time "${file}") || modified=''
    else
      summary=$(with_timeout 5 tar -xOf "${file}" --occurrence manifest.json) || summary=''
      modified=''
    fi
    printf '%s\t%s\t%s\n' "${summary//[$'\t\n']/ }" "${modified}" "${file}"
  done <<<"${files}" 2>/dev/null | jq_summarize_backups -Rr
}

# Prints the SHA-256 of standard input. openssl is several times faster than sha256sum on most hosts.
sha256_of_stdin() {
  openssl dgst -sha256 -r | cut -d ' ' -f 1
}

# Prints etcdutl's report on a snapshot, or etcdutl's error message if the snapshot is damaged. A crash counts as damage
# too, because a damaged page can make etcd's database library panic or read beyond the end of the file.
get_snapshot_status() {
  local file="$1"
  local header='invalid database|file size too small|checksum error|version mismatch'
  local content='integrity check failed|nil bucket|bucket key iteration|panic: |unexpected fault address'
  get_output_allowing_failure "^[12] .*(${header}|${content})" \
    with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot status -w json -- "${file}"
}

# Prints a snapshot's revision, key count, storage version, size and CA fingerprint as JSON, for a backup's manifest.
# Prints nothing if etcdutl finds the snapshot damaged.
get_snapshot_metadata() {
  local file="$1" size token report
  size=$(get_file_size "${file}") || return
  # The cluster's join token starts with the fingerprint of its CA.
  token=$({ grep -azoE -m 1 'PGEDGE-[0-9a-f]{64}' -- "${file}" || has_exit_status 1; } | tr -d '\0') || return
  report=$(get_snapshot_status "${file}") || return
  # The storage version is empty until etcd 3.6 has recorded one, which means the 3.5 format.
  jq -R --argjson size "${size}" --arg ca "${token:7:64}" 'fromjson? | objects | select(has("totalKey"))
    | {revision, keys: .totalKey, storageVersion: ((.version | select(. != "")) // "3.5"), $size, $ca}' <<<"${report}"
}

# == files.sh
# Finds the files that the Control Plane needs outside its data directory, such as TLS certificates. They are taken from
# this machine, or else from this host's backup archive.

# Remembers the directory of an extracted backup, as the fallback for any file that this machine lacks.
use_archive_files() { ARCHIVE_DIR="$1"; }

# Succeeds if a backup archive has been extracted, and can supply files that this machine lacks.
has_archive_files() { [[ -n "${ARCHIVE_DIR:-}" ]]; }

is_rehearsing_as_new_machine() { [[ -n "${NEW_MACHINE:-}" ]]; }

# Prints the path at which a file can be read now: on this machine, or else in the extracted backup. Fails if neither
# has it.
find_file_locally_or_in_backup() {
  local path="$1"
  local archived="${ARCHIVE_DIR:-/nonexistent}/files${path}"
  if ! is_rehearsing_as_new_machine && [[ -s "${path}" || (-e "${path}" && ! -e "${archived}") ]]; then
    printf '%s\n' "${path}"
  elif [[ -e "${archived}" ]]; then
    printf '%s\n' "${archived}"
  else
    return 1
  fi
}

# Exits if a file is missing both on this machine and in the backup. The argument `user` says what needs the file.
require_file() {
  local path="$1" user="$2"
  if find_file_locally_or_in_backup "${path}" >/dev/null; then return; fi
  if is_rehearsing_as_new_machine; then
    die 78 "the backup does not contain ${path}, which ${user} needs" \
      'put the file on this machine or list it in before.files in the inventory, take a backup, then run this script again'
  fi
  die 78 "${path}, which ${user} needs, is missing" 'copy it to this machine, then run this script again'
}

# Applies a jq filter to the backup's running.json, which describes the Control Plane that was running when the backup
# was taken. Prints nothing if the backup lacks that file, as bare snapshots and archives of earlier releases do.
get_backup_metadata() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

# Checks that the API's TLS files exist and have not expired. With bad files, the API would fail to start or would
# reject the scripts. Without this check, nobody would notice until phase 4, when the databases are already down.
require_valid_api_certificates() {
  local installed paths path file
  if ! installed=$(list_tls_files); then
    warn "could not list the TLS files of ${SERVICE}, so the script checks only the TLS files listed in the inventory or the backup"
    installed=''
  fi
  paths=$(
    printf '%s\n' "${API_TLS[@]}"
    if has_archive_files; then get_backup_metadata '.tlsFiles[]'; fi
    printf '%s\n' "${installed}"
  )
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    require_file "${path}" 'the API'
    file=$(find_file_locally_or_in_backup "${path}")
    if has_expired_certificate "${file}"; then
      die 78 "the API certificate ${path} has expired" \
        "correct the clock (date), or install a renewed certificate as ${path}; then run this script again"
    fi
  done <<<"${paths}"
  if has_moved "${HOST}"; then require_api_cert_for_new_address "${paths}"; fi
}

# Succeeds if a certificate has expired. A file with several CA certificates never counts as expired, because the file
# stays usable as long as one of them is valid.
has_expired_certificate() {
  local file="$1"
  local count text
  is_certificate "${file}" || return
  count=$(awk '/BEGIN CERTIFICATE/ { count++ } END { print count + 0 }' "${file}") || abort
  text=$(call_openssl x509 -noout -text -in "${file}") || abort
  if ((count > 1)) && [[ "${text}" == *CA:TRUE* ]]; then return 1; fi
  ! is_successful '^1 .*certificate will expire' call_openssl x509 -noout -checkend 0 -in "${file}"
}

# Exits if the API's certificate covers this host's old address but not its new one. The operator must then replace it,
# because only the operator's CA can sign it. Any of the given TLS files could be that certificate, so the check passes
# as soon as one file covers the new address.
require_api_cert_for_new_address() {
  local paths="$1"
  local path file outdated=''
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    file=$(find_file_locally_or_in_backup "${path}")
    if is_certificate_valid_for "${file}" "${ADDRESS}"; then return 0; fi
    if is_certificate_valid_for "${file}" "${FORMER_ADDRESS_OF["${HOST}"]}"; then outdated="${path}"; fi
  done <<<"${paths}"
  if [[ -n "${outdated}" ]]; then
    die 78 "the API certificate ${outdated} does not cover ${ADDRESS}" \
      "replace ${outdated} with a certificate that covers ${ADDRESS}, then run this script again"
  fi
}

# == share.sh
# Detects a network share that hangs. Backups may be on such a share, and the outage may have taken it down too.

# Fails if the file system of a path does not answer within 3 s. Check this before using a path on a share, where an
# access could block forever. The path need not exist. The test reads the file system's statistics, because those are
# never cached.
is_file_system_responding() {
  local path="$1"
  local status=0 timed_out=124
  with_timeout 3 stat -f -- "${path}" || status="$?"
  ((status != timed_out))
} >/dev/null 2>&1

require_responding_file_system() {
  local path="$1" fix="$2"
  if ! is_file_system_responding "${path}"; then die 75 "the file system of ${path} does not respond" "${fix}"; fi
}

# == summarize-backups.jq

# Prints the revision, creation time and path of each backup. An input line has three fields, separated by tabs:
# the backup's summary as JSON, the modification time of a bare snapshot, and the path.
jq_summarize_backups() {
  jq '
    capture("^(?<json>[^\t]*)\t(?<modified>[^\t]*)\t(?<path>.*)")
    | [.json | fromjson? | objects][0] as $summary
    | "\($summary.revision // "unknown")\t\($summary.created // (.modified | select(. != "")) // "unknown")\t\(.path)"' "$@"
}

# ==== 8. Swarm ========================================================================================================

# == force-new-cluster.sh

# Exits unless this machine manages a Swarm that has a leader and no other recovery in progress, or can safely force a
# new Swarm cluster, or needs a new Swarm and has a stack file for it.
# Sets SWARM_ACTION to what phase 1 must do to get a Swarm with a leader:
#   keep      nothing
#   force     run docker swarm init --force-new-cluster
#   create    create an empty Swarm, if there is none, and deploy the stack file
#   replace   leave the Swarm and create an empty Swarm, because this machine's address has changed
choose_swarm_action() {
  local node_state early_counts=''
  load_docker_info
  load_swarm_settings
  node_state=$(get_docker_info .Swarm.LocalNodeState)
  if [[ "${node_state}" == 'inactive' ]]; then
    # Rarely: this machine has no Swarm or no stack
    require_no_leftover_swarm_state
    SWARM_ACTION='create'
    # Rarely: this machine has no Swarm or no stack
    check_stack_file 'this machine is not in a Swarm'
    report_new_swarm_settings
    return
  elif has_stale_swarm_address; then
    SWARM_ACTION='replace'
    # Rarely: this host has moved
    check_stack_file 'this machine needs a new Swarm because its address has changed'
    report_new_swarm_settings
    return
  fi
  require_swarm_manager
  if wait "${MANAGER_COUNT_PID}"; then early_counts=$(<"${SCRATCH}/managers"); fi
  SWARM_ACTION=$(get_swarm_action "${early_counts}")
  if [[ "${SWARM_ACTION}" == 'force' ]]; then
    require_safe_to_force_new_cluster
    if can_prompt_operator; then return; fi # the confirmation prompt already warns of the restart
    if is_run_by_recover_sh; then inform_once "Forcing a new Swarm cluster restarts this host's containers" && return; fi
    warn "forcing a new Swarm cluster restarts this host's containers. Its databases stay down until etcd is back, so run phases 1 to 4 without a pause"
  else
    require_no_other_recovery_in_swarm
    require_service_or_stack_file
  fi
}

# Starts to count the Swarm's other managers in the background, for choose_swarm_action. The wait for a lost manager then
# overlaps the wait for a lost etcd member, which shortens the outage.
start_counting_managers() {
  local DOCKER_INFO
  { DOCKER_INFO=$(docker_once info --format '{{json .}}') && count_other_managers; } >"${SCRATCH}/managers" 2>/dev/null &
  MANAGER_COUNT_PID="$!"
}

# Prints `keep` if the Swarm has a leader or elects one, or `force` if it needs --force-new-cluster. The argument is
# the result of start_counting_managers, or empty if that has failed. A majority is counted again, because waiting for a
# leader would be futile if a manager has gone down since.
get_swarm_action() {
  local counts="$1"
  local reachable others leader
  if [[ -z "${counts}" ]] || is_manager_majority "${counts% *}" "${counts#* }"; then counts=$(count_other_managers); fi
  read -r reachable others <<<"${counts}"
  if ((others == 0)); then
    leader=$(probe_swarm_leader)
    if [[ "${leader}" == 'elected' ]]; then echo keep; else echo force; fi
  elif ! is_manager_majority "${reachable}" "${others}"; then
    echo force
  else
    wait_for "${DEADLINE_SWARM}" "a Swarm leader, with ${reachable} of the ${others} other managers up" \
      'restart Docker on each manager. Or stop Docker on the other managers, so that this script forces a new Swarm cluster here' elected probe_swarm_leader
    echo keep
  fi
}

# Succeeds if this machine is a Swarm manager that cannot reach enough other managers to form a majority.
has_too_few_managers() {
  local DOCKER_INFO counts
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return 1 # require_swarm_leader reports that
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}" || return 1
  counts=$(count_other_managers) || abort
  ! is_manager_majority "${counts% *}" "${counts#* }"
}

# Prints how many of the other managers are reachable, and how many there are. This tests their ports, because for half
# a minute after losing quorum, Docker still answers as if it had a leader.
count_other_managers() {
  local listing reachable
  local -a other_managers
  # shellcheck disable=SC2016  # a jq variable
  listing=$(get_docker_info '.Swarm | .NodeID as $own
    | [.RemoteManagers[]? | select(.NodeID != $own).Addr] | join(" ")') || return
  read -ra other_managers <<<"${listing}"
  reachable=$(get_listening_endpoints 1.3 "${other_managers[@]}" | wc -l) || return # allows for one lost packet
  echo "${reachable} ${#other_managers[@]}"
}

# Succeeds if this manager and the other reachable managers together are a majority of the Swarm's managers.
is_manager_majority() {
  local reachable="$1" others="$2"
  ((2 * (reachable + 1) > others + 1))
}

# Checks that the Control Plane's Swarm service is fully deployed, or else that there is a stack file to deploy it from.
require_service_or_stack_file() {
  local existing
  existing=$(get_service_names)
  if has_recorded_step deploying || ! is_listed "${SERVICE}" "${existing}"; then
    SWARM_ACTION='create'
    # Rarely: this machine has no Swarm or no stack
    check_stack_file "the Swarm has no complete stack with service ${SERVICE}"
  fi
}

# Prints the options that make "docker swarm init --force-new-cluster" keep the Swarm's network settings, on one line.
list_force_new_cluster_options() {
  local docker_root="$1"
  local address interface
  address=$(get_docker_info .Swarm.NodeAddr)
  if [[ -z "${address}" ]]; then address=$(get_advertise_address); fi
  interface=$(get_address_behind_nat "${address}")
  {
    jq_force_new_cluster_addresses -r --arg address "${address}" --arg interface "${interface}" \
      "${docker_root}/swarm/docker-state.json"
    get_swarm_setting '{dataPathPort, addressPools, subnetSize}' | jq_swarm_init_options -r # Docker keeps the rest
  } | paste -sd ' '
}

# Prints the IP address for Docker to advertise, because Docker accepts no host name. This host's name may resolve only
# to loopback, as on Debian. In that case, prints the local address from which this machine reaches a server.
get_advertise_address() {
  local address ip_addresses ip_address
  for address in "${ADDRESS}" "${SERVER_ADDRESSES[@]}"; do
    ip_addresses=$(get_ip_addresses "${address}")
    for ip_address in ${ip_addresses}; do
      if [[ "${ip_address}" == 127.* && "${ip_address}" != "${ADDRESS}" ]]; then continue; fi
      if [[ "${address}" == "${ADDRESS}" ]]; then
        echo "${ip_address}"
      else
        get_source_address "${ip_address}"
      fi
      return
    done
  done
  die 78 "${ADDRESS} resolves to no routable address" 'correct /etc/hosts, then run this script again'
}

# Prints the local IP address that this machine uses to reach the given IP address.
get_source_address() {
  local ip_address="$1"
  ip -o route get "${ip_address}" | sed -n 's/.* src \([^ ]*\).*/\1/p'
}

# == settings.sh
# Carries a Swarm's ports, address pool and other settings over to a new Swarm. Firewalls and routes depend on them.

# Prints the Swarm's current settings, such as its ports and address pool, as JSON.
get_swarm_settings() {
  local docker_root state=''
  docker_root=$(get_docker_info .DockerRootDir) || return
  if [[ -r "${docker_root}/swarm/docker-state.json" ]]; then
    state=$(jq -Rsc 'fromjson? | objects' "${docker_root}/swarm/docker-state.json") || return
  fi
  jq_swarm_settings -nc <<<"${DOCKER_INFO} ${state}"
}

# Sets SWARM_SETTINGS to the Swarm's ports, address pool and other settings. They are merged from four sources, and
# later sources take precedence:
#   1. this host's newest backup
#   2. the backup that is being restored
#   3. the settings that this recovery saved before leaving the old Swarm
#   4. the running Docker
load_swarm_settings() {
  SWARM_SETTINGS=$(
    {
      get_archived_swarm_settings
      get_backup_metadata .swarm
      if [[ -e "${RUN_DIR:-${SCRATCH}}/swarm-settings" ]]; then cat -- "${RUN_DIR:-${SCRATCH}}/swarm-settings"; fi
      get_swarm_settings
    } | jq -sc add
  )
}

# Prints the Swarm settings that are recorded in this host's newest backup archive, if there is one.
get_archived_swarm_settings() {
  local archive
  is_file_system_responding "${DATA_DIR}/plan-recovery/snapshots" || return 0
  archive=$(list_archives | sed -n 1p)
  if [[ -z "${archive}" ]]; then return 0; fi
  # A failure must not stop a recovery, which may need no backup at all.
  with_timeout 5 tar -xOf "${archive}" --occurrence running.json | jq -c '.swarm | objects' \
    || warn "could not read the Swarm's settings from ${archive}; continuing without them"
}

# Prints one value from SWARM_SETTINGS, selected by a jq filter.
get_swarm_setting() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${SWARM_SETTINGS}"
}

# Prints an address from the saved Swarm settings, such as listenAddress. Prints nothing if this machine does not have
# that address, because the settings may come from a lost machine or a former network.
get_saved_address_if_local() {
  local name="$1"
  local address
  address=$(get_swarm_setting ".${name}")
  if is_ip_address "${address}" && [[ ! "${address}" =~ ^(0\.0\.0\.0|::)$ ]] && is_own_address "${address}"; then
    echo "${address}"
  fi
}

# Prints the options of "docker swarm init" for a new Swarm, one word per line.
list_new_swarm_options() {
  local address listen_address data_path_address port listen_port
  address=$(get_saved_address_if_local advertiseAddress)
  if [[ -z "${address}" ]]; then address=$(get_advertise_address); fi
  listen_address=$(get_saved_address_if_local listenAddress)
  if [[ -z "${listen_address}" ]]; then listen_address=$(get_address_behind_nat "${address}"); fi
  data_path_address=$(get_saved_address_if_local dataPathAddress)
  port=$(get_swarm_setting '.managerPort // 2377')
  listen_port=$(get_swarm_setting ".listenPort // ${port}")

  if ((port != listen_port)); then address=$(join_host_port "${address}" "${port}"); fi
  printf '%s\n' --advertise-addr "${address}"
  if [[ -n "${listen_address}" ]] || ((listen_port != 2377)); then
    echo --listen-addr
    join_host_port "${listen_address:-0.0.0.0}" "${listen_port}"
  fi
  if [[ -n "${data_path_address}" ]]; then printf '%s\n' --data-path-addr "${data_path_address}"; fi
  jq_swarm_init_options -r <<<"${SWARM_SETTINGS}"
}

# If this machine is behind NAT, prints the local address that corresponds to the given public address. Docker must be
# told to listen there, because it refuses to choose among several interfaces.
get_address_behind_nat() {
  local address="$1"
  if is_own_address "${address}" && ! has_interface_with_address "${address}"; then get_source_address "${address}"; fi
}

join_host_port() {
  local address="$1" port="$2"
  if [[ "${address}" == *:* ]]; then echo "[${address}]:${port}"; else echo "${address}:${port}"; fi
}

# Tells the operator which options a new Swarm would be created with, and which settings it would lose.
report_new_swarm_settings() {
  local options lost
  options=$(list_new_swarm_options)
  info "A new Swarm would be created with: ${options//$'\n'/ }"
  lost=$(get_swarm_setting '.notKept | values | join(", ")')
  if [[ -n "${lost}" ]]; then warn "a new Swarm does not keep these settings, so set them again afterwards: ${lost}"; fi
}

# == stack-checks.sh
# Checks that a new Swarm could run this host's Control Plane from a stack file. Phase 1 uses these checks, and so does
# the rehearsal (the scheduled test restore of a backup).

# Exits unless this machine's host name meets the placement constraints of its service, as far as they are known.
# Docker shows the constraints only while the Swarm has a leader, and checking after --force-new-cluster would prolong
# the outage. So without a leader, the stack file is consulted, but only if the last container had another host name.
require_unchanged_host_name() {
  local service former
  if ! is_one_of "${SWARM_ACTION}" keep force; then return 0; fi # a new Swarm pins the service to this node
  if [[ "${SWARM_ACTION}" == 'keep' ]]; then
    service=$(docker_retry service inspect "${SERVICE}")
    require_placement_matches_host "${service}"
    return
  fi
  former=$(get_former_host_name)
  # Rarely: this machine may have been renamed
  if [[ -n "${former}" ]]; then run_rare_check new-swarm check-host-name; fi
}

# Prints the host name of the Control Plane's last container, unless that is this machine's name.
get_former_host_name() {
  local current
  current=$(get_docker_info .Name)
  get_latest_container | jq -r --arg current "${current}" '.Config.Hostname | values | select(. != $current)'
}

# == stack.sh

# Has rare/new-swarm.sh check the stack file. The argument `reason` says why one is needed.
check_stack_file() {
  local reason="$1"
  run_rare_check new-swarm check-stack --reason "${reason}" ${ARCHIVE_DIR:+--use-backup-files}
}

# == force-new-cluster-addresses.jq

# Prints the options that make "docker swarm init --force-new-cluster" keep the addresses of this Swarm node,
# one word per line. The input is docker-state.json. If that file has no address to advertise, $address is
# used. If $interface is set, it replaces the listen address 0.0.0.0.
jq_force_new_cluster_addresses() {
  jq '
    if $interface == "" then . else .ListenAddr |= (. // "0.0.0.0:2377" | sub("^0\\.0\\.0\\.0"; $interface)) end
    | with_entries(select(.value | IN("", "0.0.0.0:2377") | not))
    | {
      "--advertise-addr": (.AdvertiseAddr // .LocalAddr // $address),
      "--listen-addr": .ListenAddr,
      "--data-path-addr": .DataPathAddr
    }
    | to_entries[] | select(.value) | .key, .value' "$@"
}

# == swarm-init-options.jq

# Converts the settings of a Swarm to options for "docker swarm init", one word per line. Only cluster-wide
# settings are included, and only if they differ from the default.
jq_swarm_init_options() {
  jq '
    def option($name; $default): values | select(. != $default) | $name, .;
    def format_nanoseconds: values | "\(. / 1e6 | floor)ms";

    (.dataPathPort | option("--data-path-port"; 4789)),
    (select(.addressPools[0] and (.addressPools != ["10.0.0.0/8"] or (.subnetSize // 24) != 24))
      | (.addressPools[] | "--default-addr-pool", .), "--default-addr-pool-mask-length", .subnetSize // 24),
    (.taskHistoryLimit | option("--task-history-limit"; 5)),
    (.heartbeat | format_nanoseconds | option("--dispatcher-heartbeat"; "5000ms")),
    (.certificateExpiry | format_nanoseconds | option("--cert-expiry"; "7776000000ms")),
    (.snapshotInterval | option("--snapshot-interval"; 10000)),
    (.maxSnapshots | option("--max-snapshots"; 0))' "$@"
}

# == swarm-settings.jq

# Prints the settings of the Swarm, such as its ports and address pool. The inputs are "docker info" and the
# local docker-state.json, because each can be incomplete. "docker info" has the cluster-wide settings only on
# a manager with a leader. docker-state.json has some of them only on the node that created the Swarm.
jq_swarm_settings() {
  jq '
    # Splits ADDRESS:PORT into an object.
    def endpoint: strings | capture("^\\[?(?<address>.*?)\\]?:(?<port>[0-9]+)$") | .port |= tonumber;

    input.Swarm as $swarm | (first(inputs) // {}) as $node | $swarm.Cluster as $cluster
    | ([$swarm.RemoteManagers[]?] | sort_by(.NodeID != $swarm.NodeID)[0].Addr | endpoint // {}) as $manager
    | ($node.ListenAddr | endpoint // {}) as $listen
    | {
      managerPort: $manager.port,
      listenAddress: $listen.address,
      listenPort: $listen.port,
      advertiseAddress: $swarm.NodeAddr,
      dataPathAddress: $node.DataPathAddr,
      dataPathPort: ($cluster.DataPathPort // $node.DataPathPort),
      addressPools: ($cluster.DefaultAddrPool // $node.DefaultAddressPool),
      subnetSize: ($cluster.SubnetSize // $node.SubnetSize),
      taskHistoryLimit: $cluster.Spec.Orchestration.TaskHistoryRetentionLimit,
      heartbeat: $cluster.Spec.Dispatcher.HeartbeatPeriod,
      certificateExpiry: $cluster.Spec.CAConfig.NodeCertExpiry,
      snapshotInterval: $cluster.Spec.Raft.SnapshotInterval,
      maxSnapshots: $cluster.Spec.Raft.KeepOldSnapshots,
      notKept: (($cluster.Spec | values | [(select(.EncryptionConfig.AutoLockManagers) | "autolock"),
        (.CAConfig.ExternalCAs[0] | values | "external CA"), (.TaskDefaults.LogDriver | values | "default log driver")]) // null)
    }
    | del(.dataPathPort, .subnetSize | select(. == 0)) | del(.[] | select(. == null or . == ""))' "$@"
}

# ==== 9. Restore ======================================================================================================

# == backups.sh

# Exits because this host's etcd data cannot be used, and suggests the best backup to restore instead. `file_revision`
# is the revision of etcd's database file (member/snap/db), if that file is intact.
die_offering_backups() {
  local problem="$1" backups="$2" file_revision="$3"
  local revision created path age best='' database="${DATA_DIR}/etcd/member/snap/db"
  # Suggest etcd's database file, unless a backup is newer. The file is usually the newest, because it lacks only the
  # last few changes, which are in etcd's write-ahead log.
  if [[ -n "${file_revision}" ]]; then
    info "Database file: revision ${file_revision}, intact: ${database}"
    revision="${backups%%$'\t'*}"
    if [[ ! "${revision}" =~ ^[0-9]+$ ]] || ((file_revision >= revision)); then best="${database}"; fi
  fi
  while IFS=$'\t' read -r revision created path; do
    if [[ -z "${path}" ]]; then continue; fi
    age=$(format_time_since "${created}")
    info "Backup: revision ${revision}, age ${age}: ${path}"
    if [[ -z "${best}" ]]; then best="${path}"; fi
  done <<<"${backups}"
  if [[ -n "${BACKUP_FILE:-}" ]]; then
    info "Backup: revision ${BACKUP_REVISION}, from the inventory: ${BACKUP_FILE}"
  fi
  info 'If another server has intact data, recover there instead: a backup loses every change made since it was taken'
  exit_to_prompt_for_option "A backup is needed: ${problem}" --from "${best}"
  printf -v best '%q' "${best:-FILE}"
  die 78 "${problem}" "restore a backup: bash recover.sh --from ${best}"
}

# == source.sh

# Exits unless there is etcd data or a backup to restore, the inventory's backup matches any checksum given for it, and
# --from agrees with any data that phase 2 has already restored.
# The arguments come from the inventory. Sets BACKUP_FILE and CREDENTIALS_DIR, and sets SOURCE to what is restored:
#   local      this host's etcd/, or BACKUP_FILE if there is one and it is newer
#   backup     BACKUP_FILE
#   restored   nothing, because phase 2 has already put a snapshot in place
select_restore_source() {
  local planned_source="$1" planned_file="$2" planned_sha256="$3"
  SOURCE='local' BACKUP_FILE='' BACKUP_VOTERS='' CREDENTIALS_DIR="${DATA_DIR}"
  if is_original_etcd_moved_aside; then
    SOURCE='restored'
    require_unchanged_restore_source
    require_control_plane_still_stopped
  elif is_own_data_requested; then
    SOURCE='local'
  elif [[ -n "${OPTIONS[--from]:-}" ]]; then
    SOURCE='backup' BACKUP_FILE="${OPTIONS[--from]}"
  elif has_recovery_file id && ! is_one_of "$(<"${RUN_DIR}/source")" "${DATA_DIR}/etcd" "${planned_file}"; then
    SOURCE='backup' BACKUP_FILE=$(<"${RUN_DIR}/source") # the --from of an earlier attempt
  elif [[ -n "${planned_file}" && "${planned_source}" == 'local' ]] && ! is_file_system_responding "${planned_file}"; then
    warn "${planned_file} is ignored, because its file system does not respond"
  elif [[ -n "${planned_file}" ]] && ! has_earlier_recovery_started_cluster; then
    SOURCE="${planned_source}" BACKUP_FILE="${planned_file}"
    # Rarely: a backup is restored
    require_matching_file_checksum "${planned_file}" "${planned_sha256}"
  elif ! has_generated_config .; then
    # Rarely: this host's data cannot be used
    require_no_other_etcd_running
    die_listing_available_backups "${DATA_DIR} contains no Control Plane data"
  fi
  # Rarely: a backup is restored
  if [[ -n "${BACKUP_FILE}" ]]; then open_and_load_backup; fi
}

# Succeeds if an earlier recovery with this bundle has started the Control Plane and was not rolled back. The snapshot
# that the inventory names is then older than this host's data, and is no longer used.
has_earlier_recovery_started_cluster() {
  local RUN_DIR
  for RUN_DIR in "plan-recovery/${PLAN}"-*; do
    if has_recovery_file undone || has_recorded_step undo || has_recorded_step quorum-intact; then continue; fi
    if has_started_restored_cluster; then return 0; fi
  done
  return 1
}

# Has rare/from-backup.sh verify BACKUP_FILE, and extract it into SCRATCH/backup.
open_and_load_backup() {
  run_rare_check from-backup open --from "${BACKUP_FILE}" ${OPTIONS[--identity]:+--identity "${OPTIONS[--identity]}"} \
    ${OPTIONS['--skip-snapshot']:+--skip-snapshot}
  load_backup
}

# Sets BACKUP_REVISION and BACKUP_VOTERS from the backup in SCRATCH/backup. If that is an archive of this host, its
# credentials are used too, because they are certain to match its snapshot.
load_backup() {
  local directory="${SCRATCH}/backup"
  local summary backup_host
  summary=$(jq -r '"\(.revision) \(.host // "")"' "${directory}/manifest.json")
  read -r BACKUP_REVISION backup_host <<<"${summary}"
  BACKUP_VOTERS=$(jq -r '.voters[]?' "${directory}/manifest.json")
  if [[ "${SOURCE}" == 'backup' && "${backup_host}" == "${HOST}" ]]; then
    CREDENTIALS_DIR="${directory}"
    use_archive_files "${directory}"
  elif ! has_generated_config .; then
    die 78 "neither this machine nor ${BACKUP_FILE} has ${HOST}'s credentials" \
      "use a backup archive of ${HOST}${backup_host:+, or restore this backup as ${backup_host}}"
  fi
}

# Prints the revision of this host's data, whether or not its etcd is running. Prints nothing if the revision cannot be
# read, for example because the data is damaged.
get_own_revision() {
  if [[ "${REVISION_OF["${HOST}"]}" == 'unknown' ]]; then echo "${FILE_REVISION}"; else echo "${REVISION_OF["${HOST}"]}"; fi
}

# Succeeds if --from names this host's etcd directory. That is how the operator chooses this host's data over a backup.
is_own_data_requested() {
  local path
  if [[ -z "${OPTIONS[--from]:-}" ]]; then return 1; fi
  path=$(realpath --canonicalize-missing --no-symlinks -- "${OPTIONS[--from]}") || abort
  [[ "${path}" == "${DATA_DIR}/etcd" ]]
}

# Like list_backups, but highest revision first. Dates can mislead, because copying an old snapshot renews its date.
list_backups_by_revision() { list_backups | sort -s -k 1,1nr; }

# Exits because this host's etcd data cannot be used, and lists what could be restored instead.
# Rarely: this host's data cannot be used
die_listing_available_backups() {
  local problem="$1"
  local backups file_revision
  backups=$(list_backups_by_revision)
  file_revision=$(get_intact_database_revision)
  die_offering_backups "${problem}" "${backups}" "${file_revision}"
}

# Prints the revision of etcd's database file on this host. Prints nothing if the file is in use or damaged, or belongs
# to another cluster.
get_intact_database_revision() {
  local database='etcd/member/snap/db' fingerprint facts
  if [[ ! -f "${database}" || ! -s "${database}" ]] || is_file_locked "${database}"; then return 0; fi
  if ! is_certificate certificates/ca.crt; then return 0; fi
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  facts=$(get_snapshot_metadata "${database}")
  jq --arg ca "${fingerprint}" 'select(.ca == $ca).revision' <<<"${facts}"
}

is_file_locked() {
  local file="$1"
  flock --shared --nonblock --conflict-exit-code 3 "${file}" true && return 1
  has_exit_status 3 || abort
}

# ==== 10. Databases ===================================================================================================

# == records.sh

die_etcd_unreadable() { die_timed_out "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD:-}}" 'run this script again in a minute'; }

# Prints the databases' state in etcd as one JSON object (see jq_decode_records), or exits. It has the recovery's keys,
# Patroni's keys and the Control Plane's instances, all at one revision. Arguments are further key prefixes to read.
# The first attempt assumes that the Control Plane's keys begin with KEY_ROOT, which is usually empty. Their real prefix
# is looked up only if that attempt fails, because the lookup costs another etcd login.
# shellcheck disable=SC2120  # most callers need no further prefix
read_etcd_database_state() {
  local records root
  if ! records=$(read_etcd_state_under_key_root "${KEY_ROOT:-}" "$@" 2>/dev/null); then
    root=$(retry_once get_etcd_key_prefix) || die_etcd_unreadable
    records=$(read_etcd_state_under_key_root "${root}" "$@") || die_etcd_unreadable
  fi
  printf '%s\n' "${records}"
}

# == decode-records.jq

# Turns the raw etcd keys that read_etcd_database_state has fetched into one JSON object. The object has Patroni's keys,
# the instances, and a field for each folder of keys below plan-recovery/.
# The first input is etcd's response. Each further input maps a gzipped value in that response to its contents.
# Prints nothing if $root is not the Control Plane's key prefix.
jq_decode_records() {
  jq '
    [input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
    | $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
    | def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
      select(below("\($root)/hosts/") != {})
    | {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
      patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
      instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
        scope: "\(.database_id):\(.node_name)", created_at}]}
      + ([("accepted baselines cleared holds losses promotions quarantine removed repairs reports restore retired",
          "schemas set-up stale-clients timelines verdicts warnings" | . / " ")[]
        as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
    # Keep a quarantine only if the `created_at` saved with it matches the instance'\''s. An instance that was
    # removed and added again has the same id, but must not inherit the old quarantine.
    | .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
      | select($record.created_at == .created_at) | . + $record]' "$@"
}

# ==== 20. Questions for the operator ==================================================================================
# On a terminal, recover.sh asks the operator for the facts that it cannot observe. Each answer sets a command-line
# option, so the scripts behave exactly as if that option had been typed. Each run asks again.

# == format-effects.jq

# Formats the effects of a script as a table for the confirmation prompt. Each input line has a subject
# (such as a host or a database node), the kind of effect, and its description. A table of more than 14 rows
# is shortened by merging rows with the same description. $all turns that off.
jq_format_effects() {
  jq '
    def in_order_by(key): to_entries | group_by(.value | key) | sort_by(.[0].key) | map(map(.value));
    # Joins a list of names for one table row, and shortens a list of more than eight. The line "Cannot be undone" names
    # everything that is destroyed, however long that list is.
    def abridge: if length == 1 then first
      elif length > 8 then "each of \(.[:2] | join(", ")) and \(length - 2) more" else "each of \(join(", "))" end;

    [inputs | capture("^(?<subject>[^ ]+) [^ ]+ (?<outcome>.*)")] | in_order_by(.) | map(first) | [in_order_by(.subject)[][]]
    | if $all or length <= 14 then .
      else in_order_by(.outcome) | map({subject: (map(.subject) | abridge), outcome: .[0].outcome}) end
    # A merged row reads as a sentence, so its subject does not widen the first column.
    | ([0, (.[].subject | select(contains(" ") | not) | length | select(. <= 24))] | max) as $width
    | .[] | "  \(.subject)\(" " * ([$width + 2 - (.subject | length), 1] | max))\(.outcome)"' "$@"
}

# ==== 21. The restore plan ============================================================================================

# == facts.sh
# Collects the facts about the cluster from which the restore plan is derived. Most come from the preflight checks.

# Prints, as JSON, the facts from which the restore plan is computed. `invalidate_tokens` says whether phase 3 revokes
# old etcd auth tokens: never, always or if-needed. Further arguments are JSON objects with the orchestrator's facts.
describe_restore_plan_facts() {
  local invalidate_tokens="$1" extras=("${@:2}")
  local hosts uptime now progress addresses options decisions backup earlier databases
  local digest='' is_new='true' leader_seen=''
  hosts=$(describe_hosts)
  uptime=$(get_uptime)
  progress=$(describe_recovery_progress)
  addresses=$(format_new_addresses)
  # Take a checksum of etcd's files, so that a later change of the data can be detected. If etcd is running, its
  # revision serves that purpose instead, because a running etcd may rewrite its files without changing any key.
  if [[ "${OWN_STATE}" != 'running' ]]; then digest=$(get_data_digest etcd); fi
  options=$(list_options_affecting_plan)
  decisions=$(get_lost_host_decisions)
  backup=$(describe_backup)
  earlier=$(describe_earlier_attempt)
  databases=$(describe_nodes_in_restore_data)
  now=$(date +%s)
  if has_generated_config . && ! has_recorded_step new-machine; then is_new='false'; fi
  if [[ -e plan-recovery/leader-seen ]]; then leader_seen=$(<plan-recovery/leader-seen); fi
  printf '%s\n' "${backup}" "${earlier}" "${databases}" "${extras[@]}" | jq_collect_facts -sc \
    --arg host "${HOST}" --arg bundle "${PLAN}" --arg recovery "${RUN_DIR##*/}" --arg progress "${progress}" \
    --arg boot "$(</proc/sys/kernel/random/boot_id)" --argjson uptime "${uptime}" --argjson time "${now}" \
    --arg hosts "${hosts}" --arg addresses "${addresses}" --arg destroyed "${DESTROYED_HOSTS}" \
    --arg source "${SOURCE}" --arg digest "${digest%% *}" --arg file_revision "${FILE_REVISION}" \
    --arg backups "${LOCAL_BACKUPS}" --argjson is_new "${is_new}" --arg leader_seen "${leader_seen}" \
    --arg options "${options}" --arg decisions "${decisions}" --arg invalidate_tokens "${invalidate_tokens}"
}

# Prints STATE [NAME]: the state of the recovery in RUN_DIR, and the name of this host's most recent recovery, if any.
describe_recovery_progress() {
  local current state
  current=$(get_current_recovery_dir plan-recovery)
  state=$(get_recovery_state "${RUN_DIR}")
  echo "${state}${current:+ ${current##*/}}"
}

# Prints a line for each host: `client NAME STATE`, or `server NAME STATE REVISION VOTERS HAS_LEADER [FLAG...]`. A
# server's values describe its etcd. The flags are:
#   stopped   the server is up, but an earlier attempt at this recovery has stopped its Control Plane
#   moving    the server got a new address in this run, so its old machine may still be running at the former address
#   moved     the server is this host, and its certificates and configuration may still have an old address
describe_hosts() {
  local host state marks service_state
  for host in "${SERVERS[@]}"; do
    state="${STATE_OF["${host}"]}" marks='' service_state=''
    if [[ "${host}" == "${HOST}" ]]; then
      state="${OWN_STATE}"
      if has_own_address_changed; then marks+=' moved'; fi
    elif [[ "${state}" == 'unreachable' ]] && has_recovery_file id; then
      service_state=$(probe_remote_control_plane "${host}")
    fi
    if [[ "${service_state}" == 'stopped' ]]; then marks+=' stopped'; fi
    if has_moved "${host}" && ! is_listed "${host}" "${SAVED_ADDRESS_CHANGES}"; then marks+=' moving'; fi
    echo "server ${host} ${state} ${REVISION_OF["${host}"]} ${VOTERS_OF["${host}"]} ${HAS_LEADER_OF["${host}"]}${marks}"
  done
  query_each_in_parallel "${CLIENTS[*]}" describe_client_host_state | sed 's/^/client /'
}

# Prints a client host and its state: `running` if its Control Plane accepts connections, `stopped` if only its machine
# answers, or `silent`.
describe_client_host_state() {
  local host="$1"
  local port
  local -A state_of=([open]=running [refused]=stopped [silent]=silent)
  port=$(probe_port "${API_URL_OF["${host}"]}" 1.3) || return
  echo "${host} ${state_of["${port}"]}"
}

# Prints FLAG VALUE for each option of this run that affects the restore plan.
list_options_affecting_plan() {
  local flag
  for flag in "${PLAN_FLAGS[@]}"; do
    if [[ -n "${OPTIONS["${flag}"]:-}" ]]; then printf '%s %s\n' "${flag}" "${OPTIONS["${flag}"]}"; fi
  done
}

# Prints the operator's decisions about lost hosts, as HOST=replace or HOST=retire. Includes earlier runs of this
# recovery.
get_lost_host_decisions() {
  load_lost_host_decisions ''
  add_lost_hosts_from_options
  format_lost_host_decisions
}

# Prints the facts about the backup to restore, as JSON, or nothing if no backup is used.
describe_backup() {
  local digest has_credentials='false'
  if [[ -z "${BACKUP_FILE}" ]]; then return 0; fi
  digest=$(sha256_of_stdin <"${SCRATCH}/backup/manifest.json")
  if [[ "${CREDENTIALS_DIR}" != "${DATA_DIR}" ]]; then has_credentials='true'; fi
  jq -c --arg file "${BACKUP_FILE}" --arg digest "${digest}" --argjson hasCredentials "${has_credentials}" \
    '{backup: {$file, $digest, revision, created, member, voters: (.voters // []), $hasCredentials}}' \
    "${SCRATCH}/backup/manifest.json"
}

# If phase 1 of this recovery has run before, prints what that run decided and restored, as JSON.
describe_earlier_attempt() {
  local plan source='' revision=''
  if [[ ! -d "${RUN_DIR}" ]]; then return 0; fi
  plan=$(get_restore_plan_field '{promotion, steps}')
  if [[ "${SOURCE}" == 'restored' ]]; then source=$(<"${RUN_DIR}/source") revision=$(<"${RUN_DIR}/revision"); fi
  jq_describe_earlier_attempt -nc --argjson plan "${plan:-null}" --arg source "${source}" --arg revision "${revision}"
}

# Prints the database nodes that are recorded in the etcd data to be restored, as JSON. The value is null if that data
# cannot be read. With --skip-forecast, prints nothing.
describe_nodes_in_restore_data() {
  local file='etcd/member/snap/db' own_revision state
  if [[ -n "${OPTIONS['--skip-forecast']:-}" ]]; then return 0; fi
  own_revision=$(get_own_revision)
  if [[ "${SOURCE}" == 'restored' ]]; then
    file="${RUN_DIR}/snapshot.db"
  elif [[ "${SOURCE}" == 'backup' ]] || ((${BACKUP_REVISION:-0} > ${own_revision:-0})); then
    file="${BACKUP_FILE}"
  fi
  state=$(read_nodes_from_etcd_data "${file}" 2>/dev/null 3>&2) || state='null'
  echo "{\"databases\": ${state}}"
}

# Prints the database nodes in the etcd data to be restored, and the time of this host's last heartbeat. Reads a copy in
# memory through a temporary etcd, because the real etcd rejects every login without quorum. Fails if the data exceeds
# 256 MB or the free memory. The result only predicts the recovery's effects, so it is not worth a long wait.
read_nodes_from_etcd_data() (
  local file="$1"
  local copy="${SCRATCH}/preview" copies=1 size free written_at
  size=$(get_file_size "${file}") || return
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    size=$(jq ".size // ${size}" "${SCRATCH}/backup/manifest.json") || return
    copies=2 # the snapshot has to be extracted from the backup first
  fi
  free=$(get_free_space "${SCRATCH}") || return
  # Besides the data, etcd reserves 128 MB for its write-ahead log.
  if ((size > 256 * 1024 * 1024 || free < copies * size / 1024 + 160 * 1024)); then return 1; fi
  # Rarely: a backup is restored
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    file="${copy}.db"
    run_rare_check from-backup preview --from "${BACKUP_FILE}" || return
  fi
  trap stop_temporary_etcd EXIT
  IS_SNAPSHOT_VERIFIED='yes' restore_snapshot "${file}" "${copy}" || return
  start_temporary_etcd "${copy}.log" "${copy}" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" || return
  load_etcd_key_prefix || return
  written_at=$(get_control_plane_etcd_value "/host_statuses/${HOST}" | jq -r '.updated_at | values') || return
  if [[ -n "${written_at}" ]]; then written_at=$(date -d "${written_at}" +%s) || return; fi
  read_etcd_database_state | jq_summarize_nodes -c --argjson writtenAt "${written_at:-null}"
)

# Records a sign of a network partition: another server has an etcd leader, while this host has none. The record is this
# host's etcd revision. It goes to the scratch directory, because check.sh is read-only. Phase 1 saves it to disk.
record_evidence_of_partition() {
  if [[ "${QUORUM_VERDICT}" != 'kept' || "${OWN_STATE}" == 'serving' ]]; then return 0; fi
  if [[ "${REVISION_OF["${HOST}"]}" != 'unknown' ]]; then
    echo "${REVISION_OF["${HOST}"]}"
  else
    describe_earlier_attempt | jq '.earlier.promotion.currentRevision | values'
  fi >"${SCRATCH}/leader-seen"
}

# == guards.sh

# Locks etcd's database file. etcd needs the same lock, so it cannot start on that file. The calling phase has opened
# the file as descriptor 6, so the lock lasts until that phase exits.
lock_etcd_database() {
  local file="$1"
  if [[ -e "${file}" ]] && ! take_lock "${DEADLINE_STOP}" 6; then
    die 78 "a process has ${DATA_DIR}/${file} open" 'stop that process (fuser -v lists it), then run this script again'
  fi
}

# Prints `running` if another server's etcd is listening. Otherwise prints the state of that server's service.
probe_surviving_server() {
  local host="$1"
  if is_listening "${PEER_URL_OF["${host}"]}"; then echo running; else probe_remote_control_plane "${host}"; fi
}

# == plan.sh

# Reads the facts that check.sh has collected, and prints the restore plan with a checksum, which reveals later edits.
derive_restore_plan() {
  local plan checksum
  plan=$(jq_plan_restore -cS)
  checksum=$(sha256sum <<<"${plan}")
  jq --arg checksum "${checksum%% *}" '{format, $checksum} + del(.facts) + {facts}' <<<"${plan}"
}

# Prints the effects of the restore plan in the given file, as lines of SUBJECT KIND TEXT, for the confirmation prompt.
list_restore_effects() { jq -r '.effects[] | "\(.subject) \(.kind) \(.text)"' "$1"; }

describe_irreversible_restore_effects() { jq -r '[.irreversible[].text] | join("; ") + "."' "$1"; }

# Explains why the restore plan holds every database node with replicas, if that could surprise the operator. There are
# two such cases: --no-partition was given but has no effect, or the script could not ask about a network partition.
explain_why_nodes_are_held() {
  local file="$1"
  local reason
  local -A explanation=(
    [backup]='a backup is restored'
    [requested]='you have asked this recovery to hold promotions'
    [unread]="the check could not read the revision of ${HOST}"
    [restarted]="etcd on ${HOST} has stopped or restarted since it lost quorum, or was too slow to answer"
    ['leader-seen']="another server was seen with a leader, or about to elect one, while ${HOST} had none"
  )
  reason=$(jq -r '.promotion.reason | values' "${file}")
  if [[ "${reason}" == 'partition' ]]; then
    if can_prompt_operator; then return 0; fi
    inform_once "The absent servers may have kept running behind a network partition, so any database node with replicas stays read-only until its instances have been compared"
  elif [[ -n "${reason}" && -n "${OPTIONS['--no-partition']:-}" ]]; then
    warn "--no-partition has no effect, because ${explanation["${reason}"]}"
  fi
}

# == swarm/facts.sh

# Prints the facts about the Swarm for the restore plan, as JSON.
describe_swarm() {
  local docker_root options='' stack=''
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ "${SWARM_ACTION}" == 'force' ]]; then options=$(list_force_new_cluster_options "${docker_root}"); fi
  if is_one_of "${SWARM_ACTION}" create replace; then stack=$(<"${SCRATCH}/stack-digest"); fi
  jq_describe_swarm -c --arg action "${SWARM_ACTION}" --arg root "${docker_root}" --arg options "${options}" \
    --arg stack "${stack}" <<<"${SWARM_SETTINGS}"
}

# == collect-facts.jq

# Builds the JSON object of facts about the cluster from which the restore plan is derived. describe_restore_plan_facts
# passes most facts as arguments, and the rest as JSON objects on standard input.
jq_collect_facts() {
  jq '
    def lines: split("\n")[] | select(. != "");
    # Converts a string of digits to a number, and any other string to null.
    def number: [select(test("^[0-9]+$")) | tonumber][0];

    [$hosts | lines | split(" ")] as $rows
    | {$host, $bundle, $recovery, $boot, $uptime, $time, $addresses, $source, tokenWindow: $invalidate_tokens,
      progress: ($progress / " " | {state: .[0], latestRecovery: .[1]}),
      options: ([$options | lines | capture("^(?<key>[^ ]+) (?<value>.*)")] | from_entries),
      decisions: ($decisions / " " | map(. / "=" | {(.[0]): .[1]}) | add // {}),
      destroyedHosts: ($destroyed / ","),
      servers: [$rows[] | select(.[0] == "server") | {id: .[1], state: .[2], revision: (.[3] | number),
        voters: (.[4] / ","), reportsNoLeader: (.[5] == "no"), marks: .[6:]}],
      clients: [$rows[] | select(.[0] == "client") | {id: .[1], state: .[2]}],
      data: {digest: (if $digest == "" then null else $digest end), fileRevision: ($file_revision | number),
        isNewMachine: $is_new},
      backups: [$backups | lines | split("\t") | {revision: (.[0] | number), created: (.[1] | number), path: .[2]}],
      leaderSeenAt: ($leader_seen | number),
      backup: null, earlier: null, databases: null}
      + add' "$@"
}

# == describe-earlier-attempt.jq

# Prints what an earlier attempt at phase 1 decided and restored. $plan has that attempt's promotion rule and steps.
jq_describe_earlier_attempt() {
  jq '
    {earlier: {
      promotion: $plan.promotion,
      wasHoldRequested: ($plan.promotion.reason == "requested"),
      invalidatesTokens: any($plan.steps[]?; . == "invalidate-tokens"),
      restored: (if $source == "" then null else {$source, revision: ($revision | tonumber)} end)}}' "$@"
}

# == summarize-nodes.jq

# Reduces the state of the databases in etcd to the fields that the forecast needs. The rest must stay out of
# the restore plan: Patroni keys can contain passwords, and other people may review the plan.
jq_summarize_nodes() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    .patroni as $keys
    | {$writtenAt, incident, nodes: [.instances | group_by(.scope | natural_key)[] | .[0].scope as $scope
      | {$scope, instances: map({id, host}), leader: $keys["\($scope)/leader"],
        isPaused: ($keys["\($scope)/config"].pause == true)}]}' "$@"
}

# == swarm/describe-swarm.jq

# Prints what the restore plan needs to know about the Swarm. If phase 1 has to create an empty Swarm, that
# includes the digest of the stack file ($stack) and the Swarm's settings (the input).
jq_describe_swarm() {
  jq '
    {orchestrator: ({$action, dockerRoot: $root, forceNewClusterOptions: ($options / " ")}
      + if $stack == "" then {} else {stackDigest: $stack, settings: .} end)}' "$@"
}

# ---- runtime: the read-only version, for check.sh

main() {
  begin_run "$@"
  if [[ -n "${OPTIONS[--before]:-}" ]]; then
    guard_phase "${OPTIONS[--before]}"
    exit 0
  fi
  preflight
  make_and_show_restore_plan
  exit 3
}

print_title() { if ! is_step_of_another_script; then info "${SCRIPT}"; fi; }

# If a phase has started check.sh, appends the log of check.sh to the log of that phase.
log_end_of_run() {
  if [[ -n "${PLAN_SCRATCH}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
}

# Reads the command line, sets up the scratch directory and the signal handlers, and locks the data directory.
begin_run() {
  parse_options "$@"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then exec 3>&2; fi
  printf -v COMMAND_LINE ' %q' "${SELF}" "$@"
  COMMAND_LINE="${COMMAND_LINE# }"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${COMMAND_LINE}"; fi

  SCRATCH=$(mktemp -d /dev/shm/plan.XXXXXXXX) \
    || die 75 'could not create a directory for secrets in /dev/shm' 'make room there, then run this script again'
  SHARED_SCRATCH="${SCRATCH}" # a background job replaces SCRATCH with a directory of its own
  # shellcheck disable=SC2034  # check.sh records no events
  LOG_FILE="${SCRATCH}/log" EVENT_QUEUE="${SCRATCH}/events"
  ERROR_FILE="${SCRATCH}/errors" CHANGE_COUNT_FILE="${SCRATCH}/changes" # recorded as events on exit
  : >"${ERROR_FILE}"
  : >"${CHANGE_COUNT_FILE}"
  trap 'clean_up "$?"' EXIT
  trap 'report_failed_command "$?" "${LINENO}" "${running_command:-}"' ERR
  trap 'report_interrupt 130' INT
  trap 'report_interrupt 143' TERM
  trap '' HUP PIPE # a dropped SSH session must not interrupt a recovery

  find_sudo_process
  start_heartbeat
  SCRATCH="${PLAN_SCRATCH:-${SCRATCH}}" # a child script of a phase shares the phase's temporary directory
  require_no_busybox
  if declare -F select_hosts >/dev/null; then select_hosts; fi
  LOG_NAME="${JOB}${TARGET:+:${TARGET}}@${HOST}"
  print_title
  require_commands flock
  lock_and_enter_data_dir
  use_bundled_tools
  load_new_addresses .
}

# Logs and runs a command that changes something. The command's output is shown only if it fails.
run() {
  local running_command # the ERR trap prints this if the command fails
  printf -v running_command '%q ' "$@"
  log_change "${running_command% }"
  "$@" >"${SCRATCH}/output" 2>&1
}

# Reports a command that failed unexpectedly.
report_failed_command() {
  local status="$1" line="$2" failed_command="$3"
  local output retry="run this script again: bash ${COMMAND_LINE}"
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_run_by_recover_sh; then retry='run recover.sh again'; fi
  if [[ -n "${failed_command}" ]]; then
    output=$(tail -n 20 -- "${SCRATCH}/output") || output=''
    if [[ -n "${output}" ]]; then info "${output}"; fi
    if ((status == 124)); then retry+=". It timed out: to wait longer, add --wait-factor $((4 * WAIT_FACTOR))"; fi
    die 1 "command failed with status ${status}: ${failed_command% }" "correct the cause, then ${retry}"
  fi
  exit_after_failed_query "${status}" "${line}"
}

# Handles Ctrl-C and SIGTERM: tells the operator how to continue, and exits.
report_interrupt() {
  local status="$1"
  advise "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
  exit "${status}"
}

# Runs on every exit. Stops this script's background jobs, and deletes its temporary files, which may contain secrets.
# Trusted: the hooks that it runs by name are functions of this script, and are checked like all others.
clean_up() {
  local status="$1"
  local hook
  trap - ERR
  trap '' TERM # a second signal would interrupt the cleanup
  set +e
  if ((status == 70)); then status=1; fi # die exits with 70 in place of 1
  stop_background_jobs
  for hook in "${EXIT_HOOKS[@]}"; do "${hook}" "${status}"; done
  for hook in "${SHARED_SCRATCH}"/exit-hook.*; do # hooks that subshells have registered
    if [[ -e "${hook}" ]]; then "${hook##*.}"; fi
  done
  stop_heartbeat
  log_end_of_run "${status}"
  rm -rf -- "${SHARED_SCRATCH:?}"
  exit "${status}"
} 2>/dev/null

# Locks the data directory and makes it the working directory. Child processes inherit the lock. So even if this script
# is killed, no new run can start until the programs that it started have exited.
lock_and_enter_data_dir() {
  local directory
  directory=$(get_nearest_existing_directory "${DATA_DIR}")
  LOCK_FD="${PLAN_LOCK_FD:-}" # set if a parent script already holds the lock
  if [[ ! "/dev/fd/${LOCK_FD:-none}" -ef "${directory}" ]]; then exec {LOCK_FD}<"${directory}"; fi
  if ! take_lock 10 "${LOCK_FD}"; then
    require_no_open_prompt
    die 75 'another recovery script, or a tool that it started, is running on this machine' \
      "wait for that process to exit (fuser -v ${directory@Q} lists it), then run this script again"
  fi
  if [[ ! -d "${DATA_DIR}" ]]; then
    mkdir -- "${SHARED_SCRATCH}/empty" # no data directory yet: work in an empty one, where no file is found
    directory="${SHARED_SCRATCH}/empty"
  fi
  cd -P -- "${directory}"
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(readlink -f -- "$0")
RUN_DIR=''            # this recovery's state directory, plan-recovery/PLAN-N; a preflight check sets it
TARGET=''             # the host that the script acts on, if that is not this host
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # maps each given command-line flag to its value
main "$@"
