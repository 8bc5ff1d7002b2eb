#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-1/4-start.sh: start host-1, and verify that it serves the cluster on its own (phase 4)
#
# Cluster acme. Run as root on host-1 (192.168.104.1), if that is the recovery host.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# If a database node is held, this script's last step starts databases/promote.sh.
# If the Swarm loses its leader later, recover.sh runs this script again with --force-new-cluster. That restarts every
# container on this host.
# Cannot be undone: any promotion, and starting the restored cluster: it accepts writes, which a rollback would lose.
#
# Options:
#   --apply   make the changes
#   --also HOST,HOST   other hosts that are permanently lost
#   --hold-promotions   compare the instances of every node before any is promoted, even if a partition is ruled out
#   --force-new-cluster   the Swarm has lost its leader since the restore: make this host its only manager again
#   --changes   only list the changes that this script can make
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
# Changes, by step. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# A ! marks a change that cannot be undone. @function:line says where in this script the change is made.
# {a,b} stands for each of a and b, and ... stands for further arguments. $x and <x> are known only at run time.
# Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   start_restored_service:
#       docker service update --replicas 1 ... control-plane_host-1  @start_service:2
#   block_start_of_old_servers:
#       docker service update --replicas 1 ... --mount-add <start guard> {control-plane_host-2,control-plane_host-3}  (it cannot start until its own script has run)  @block_start_of_old_servers:8
#   publish_recovery:
#       etcdctl put plan-recovery/stale $RECOVERY_ID  [if a network partition has not been ruled out]  @publish_recovery:10
#       etcdctl put plan-recovery/incident ...  @save_recovery_status_to_etcd:3
#       etcdctl put plan-recovery $RECOVERY_ID  (our own key, in the Control Plane's etcd)  @publish_recovery:16
#   restart_stale_clients:  [if the cluster has client hosts]
#       docker service update --force <service>  (restarts each client host that kept running)  @restart_stale_clients:8
#   report_unknown_databases:  [if a network partition has not been ruled out]
#       etcdctl put plan-recovery/repairs/<instance> ...  @warn_of_unknown_instances:14
#   ONLY ON RARER PATHS
#   hold_all_nodes_after_all:  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]
#       docker service scale control-plane_host-1=0  @stop_service:3
#       docker kill <container>  (of control-plane_host-1)  @kill_control_plane_containers:5
#       etcd --data-dir etcd ...  (temporary, with clients on loopback)  @hold_all_nodes_after_all:8
#       etcdctl txn  (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)  @block_node_promotion:14
#       etcdctl user grant-role instance-<instance> ...  [rarely, if the node's primary was trusted earlier, and a replica was quarantined as a precaution]  @end_quarantine:4
#       etcdctl del plan-recovery/quarantine/<instance>  [rarely, if the node's primary was trusted earlier, and a replica was quarantined as a precaution]  @end_quarantine:6
#       {chown,chmod,chcon} ... etcd  (gives the restored data its owner and permissions)  @set_restored_data_owner:7
#   verify_overlay_networking:
#       ip rule del pref 1 ipproto udp sport 7946 blackhole  [rarely, if a script was killed while it forced a new Swarm cluster]  @unmute_gossip:4
#   publish_recovery:
#       etcdctl put plan-recovery/from-backup $RECOVERY_ID  [rarely, if a backup is restored]  @publish_recovery:7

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
readonly SCRIPT='host-1/4-start.sh'
readonly JOB='start'
readonly PART='Restoring quorum'
readonly NEXT='continue with bash recover.sh'
readonly HOST='host-1'
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-1'
declare API_URL='http://192.168.104.1:3000'
declare PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly -a RETURNING_SERVERS=('host-2' 'host-3')
readonly PREPARE_SCRIPT='host-1/1-prepare.sh'
readonly CLUSTER='acme'
readonly PLAN_FAMILY='4e87e8d7'
readonly LOOPBACK_ETCD='https://127.0.0.1:32379'
readonly STACK='control-plane'
readonly OWNER='reference'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly -a API_TLS=()
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a CLIENTS=()
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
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
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--also']='HOST,HOST'
  ['--hold-promotions']=''
  ['--force-new-cluster']=''
  ['--changes']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a CHANGES=(
  'start_restored_service|||  docker service update --replicas 1 ... control-plane_host-1'
  'block_start_of_old_servers|||  docker service update --replicas 1 ... --mount-add <start guard> {control-plane_host-2,control-plane_host-3}  (it cannot start until its own script has run)'
  'publish_recovery|||  etcdctl put plan-recovery/stale %{RECOVERY_ID}  [if a network partition has not been ruled out]'
  'publish_recovery|||  etcdctl put plan-recovery/incident ...'
  'publish_recovery|||  etcdctl put plan-recovery %{RECOVERY_ID}  (our own key, in the Control Plane'\''s etcd)'
  'restart_stale_clients||  [if the cluster has client hosts]|  docker service update --force <service>  (restarts each client host that kept running)'
  'report_unknown_databases||  [if a network partition has not been ruled out]|  etcdctl put plan-recovery/repairs/<instance> ...'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  docker service scale control-plane_host-1=0'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  docker kill <container>  (of control-plane_host-1)'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  etcd --data-dir etcd ...  (temporary, with clients on loopback)'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  etcdctl txn  (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  etcdctl user grant-role instance-<instance> ...  [rarely, if the node'\''s primary was trusted earlier, and a replica was quarantined as a precaution]'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  etcdctl del plan-recovery/quarantine/<instance>  [rarely, if the node'\''s primary was trusted earlier, and a replica was quarantined as a precaution]'
  'hold_all_nodes_after_all||  [rarely, if the old cluster has had a leader since phase 4 began, or --hold-promotions is given late]|  {chown,chmod,chcon} ... etcd  (gives the restored data its owner and permissions)'
  'verify_overlay_networking|||  ip rule del pref 1 ipproto udp sport 7946 blackhole  [rarely, if a script was killed while it forced a new Swarm cluster]'
  'publish_recovery|||  etcdctl put plan-recovery/from-backup %{RECOVERY_ID}  [rarely, if a backup is restored]'
)
declare IRREVERSIBLE='any promotion, and starting the restored cluster: it accepts writes, which a rollback would lose.'

# ---- main: the preflight checks, then the steps.

preflight() {
  require_finished_phase_1
  if is_swarm_to_be_forced; then
    require_guards_to_pass force-new-cluster
  else
    exit_if_done
    require_guards_to_pass start
  fi
  require_readable_etcd_credentials "${DATA_DIR}"
  if must_hold_all_nodes_after_all; then require_etcd_tools 'etcd' 'etcdctl'; fi
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
}

apply() {
  if is_swarm_to_be_forced; then run_rare_step new-swarm force-new-cluster; fi
  if must_hold_all_nodes_after_all; then
    # Rarely: the old cluster has had a leader since phase 4 began, or --hold-promotions is given late
    step "4.1 Stop ${SERVICE}, and hold every database node with replicas after all" hold_all_nodes_after_all
  fi
  step "4.1, 4.2 Start ${SERVICE}, and wait for the API at ${API_URL}" start_restored_service
  if ! is_service_start_allowed; then
    step "4.3, 4.4 Verify that etcd is healthy, with ${HOST} as its only voting member" verify_restored_etcd
    step '4.4 Keep the other servers from starting until their own scripts have set their old data aside' \
      block_start_of_old_servers "${RETURNING_SERVERS[@]}"
  fi
  step "4.4 Verify that Docker's overlay networking is up" verify_overlay_networking
  step "4.4 Announce recovery ${RUN_DIR##*/} to the other hosts" publish_recovery
  if ((${#CLIENTS[@]} > 0)); then
    # When: the cluster has client hosts
    step '4.4 Restart the client hosts that kept running' restart_stale_clients "${CLIENTS[@]}"
  fi
  if [[ -e plan-recovery/new-swarm ]]; then run_rare_step new-swarm restore-services; fi
  if is_restored_from_backup; then
    run_rare_step from-backup report-drift
  elif may_have_missed_changes; then
    # When: a network partition has not been ruled out
    step "4.4 Look for databases that were created while ${HOST} was cut off" report_unknown_databases
  fi
  step '4.4 Hand any held database node over to databases/promote.sh' run_promote_script_if_needed
}

describe_effects() {
  local holds has_leader records
  if ! is_swarm_to_be_forced; then
    announce_planned_effect Swarm kept 'has a leader, so no database container restarts'
  else
    announce_planned_effect Swarm forced "needs --force-new-cluster, which restarts every container on ${HOST}"
    announce_planned_effect Swarm restarts-workers 'also restarts the containers of any worker that takes over 30 s to reconnect'
    announce_planned_effect Swarm may-split 'splits in two if its unreachable managers are running behind a network partition'
    add_irreversible_effect "every container on ${HOST} restarts"
  fi
  announce_planned_effect "${HOST}" serves 'serves the restored cluster. Nothing is restored again'
  if must_hold_all_nodes_after_all; then
    announce_planned_effect databases held 'may have failed over elsewhere. Each node with replicas is read-only until its instances have been compared'
    add_irreversible_effect 'promoting a replica'
  fi
  if ! has_started_restored_cluster; then add_irreversible_effect 'starting the restored cluster: it accepts writes, which a rollback would lose'; fi
  has_leader=$(probe_etcd_has_leader "${RECOVERY_ETCD}")
  if [[ "${has_leader}" == 'yes' ]]; then
    records=$(read_etcd_database_state)
    holds=$(list_active_promotion_holds "${records}")
  else
    holds=$(list_promotion_hold_files)
  fi
  announce_held_nodes "${holds}"
}

is_swarm_to_be_forced() { [[ -n "${OPTIONS['--force-new-cluster']:-}" ]]; }

verify_overlay_networking() {
  # Rarely: a script was killed while it forced a new Swarm cluster
  unmute_gossip
  require_overlay_networking
}

start_restored_service() {
  record_step_once started
  start_service
  wait_for_service "${SERVICE}" "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized' probe_api "${API_URL}"
  if [[ "${LAST_STATE}" == 'uninitialized' ]]; then
    die 78 "${SERVICE} started without the restored data" \
      "do not initialize it. Set its data directory to ${DATA_DIR}, then run this script again"
  fi
  record_event api
  load_host_records
}

verify_restored_etcd() {
  wait_for "${DEADLINE_ETCD}" 'etcd' 'run triage.sh, which names any alarm and its fix' \
    healthy probe_etcd_health "${HOST}"
  require_sole_voting_member
}

# Writes the recovery's ID and the decisions about lost hosts to etcd, where the other hosts' scripts read them.
publish_recovery() {
  local record
  record_preexisting_failures
  save_service_node_constraints
  # Rarely: a backup is restored
  # Change: etcdctl put plan-recovery/from-backup ${RECOVERY_ID}
  if is_restored_from_backup; then run etcdctl_timed put plan-recovery/from-backup "${RECOVERY_ID}"; fi
  # When: a network partition has not been ruled out
  # Change: etcdctl put plan-recovery/stale ${RECOVERY_ID}
  if may_have_missed_changes; then run etcdctl_timed put plan-recovery/stale "${RECOVERY_ID}"; fi
  record=$(get_recovery_status_from_etcd)
  load_lost_host_decisions "${record}"
  save_lost_host_decisions_to_etcd
  allow_service_start
  # Change: etcdctl put plan-recovery ${RECOVERY_ID} (our own key, in the Control Plane's etcd)
  run etcdctl_timed put plan-recovery "${RECOVERY_ID}"
}

# ---- functions

# #### Core ############################################################################################################

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: LOST_HOST_ACTION_OF, PLAN, RECORDED, RECOVERY_ID, RUN_DIR
# State in $RUN_DIR: before, current, fates, hold-promotions, id, old-logins, restore-plan.json, source, steps,
#   undone
# State in plan-recovery/, on disk or in etcd: incident, joined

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

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Exits if --incident names a different recovery than the one in RUN_DIR.
require_matching_recovery_number() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.
#
# Sets: EXIT_HOOKS
# State in plan-recovery/, on disk or in etcd: leader-seen

# == stale-plan.sh
# Stops phases 1 to 4 if the restore plan no longer fits. Each phase begins by running check.sh, which is read-only.

# Exits unless the check finds no returned majority and, until the restored cluster has started, no newer revision, no
# second recovery, no changed data and no expired restore plan. `job` says which guards of check.sh are to run.
require_guards_to_pass() {
  local job="$1"
  local original
  original=$(get_original_data_dir)
  # check.sh locks the original data through descriptor 6. The lock lasts for as long as this script keeps that open.
  if [[ -e "${original}/member/snap/db" ]]; then exec 6<"${original}/member/snap/db"; fi
  run_check --before "${job}"
}

# Runs check.sh with the given options, and exits if it fails.
# Trusted: check.sh is read-only.
run_check() {
  EXIT_HOOKS+=(record_old_cluster_leader)
  run_script_for_phase check.sh --host "${HOST}" "$@" >&3
}

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, EXIT_HOOKS, HEARTBEAT_PID, IRREVERSIBLE, LAST_STATE, OPTIONS, PATH, PLAN_HEARTBEAT_FD,
#   PLAN_TERMINAL_RELAY, PLAN_VERIFIED_TOOLS, WAIT_FACTOR

# == data-directory.sh

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
# Changes for its caller: writes the given file.
write_file() {
  local path="$1"
  cat >"${path}.new"
  flush_to_disk "${path}.new"
  mv -T -- "${path}.new" "${path}"
  flush_to_disk "${path%/*}"
}

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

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

# Runs one step of a script in rare/, the folder for steps that most recoveries skip. A dry run only lists the step.
# Changes for its caller: runs the given step.
run_rare_step() {
  local name="$1" step="$2"
  run_script_for_phase "rare/${name}.sh" --host "${HOST}" --step "${step}" ${OPTIONS[--apply]:+--apply} </dev/null >&3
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

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
# State in plan-recovery/, on disk or in etcd: joined

# == swarm/service.sh

# Starts this host's Control Plane, and removes any start guard that an earlier recovery has left on its service.
# Change: docker service update --replicas 1 ... ${SERVICE}
start_service() { update_and_unblock_service "${SERVICE}" --replicas 1; }

# == swarm/start-guard.sh

# Adds a start guard to a lost server's Swarm service, so that its Control Plane cannot start with old etcd data. The
# guard is a bind mount of a missing directory, which makes the task fail. Swarm keeps retrying, so the task starts as
# soon as the recovery script on that server creates the directory. The service's original settings are saved in labels,
# from which update_and_unblock_service restores them.
# Changes for its caller: updates the given server's service.
block_start_until_recovered() {
  local service="$1" data_dir="$2" recovery_id="$3"
  local guard="${data_dir}/plan-recovery/joined/${recovery_id}"
  local settings saved_delay delay mode limits active_guard limit
  local -a changes=()
  local -A unlimited=(['restart-condition']=any ['restart-max-attempts']=0 ['update-failure-action']=pause)
  settings=$(docker_retry service inspect "${service}" | jq_settings_before_guard -r)
  IFS=';' read -r saved_delay delay mode limits active_guard <<<"${settings}"
  # Leave the service alone if it already has this guard. Its Swarm task is waiting for the lost server to return.
  # Another update would make that task outdated, and Swarm would then keep the task but never start it.
  if [[ "${active_guard}" == "${guard}" ]]; then return 0; fi
  if [[ -z "${saved_delay}" ]]; then
    changes=(--label-add "plan.recovery.env=${delay}s")
    if [[ -n "${mode}" ]]; then changes+=(--label-add "plan.recovery.mode=${mode#*=}"); fi
  fi
  if [[ -n "${limits}" ]]; then changes+=(--label-add "plan.recovery.limits=${limits}"); fi
  for limit in ${limits}; do changes+=("--${limit%=*}" "${unlimited["${limit%=*}"]}"); done
  # The source path is quoted as a CSV field, because Docker parses --mount-add as CSV.
  run docker_retry service update --detach --replicas 1 --env-add PGEDGE_ETCD_MODE=server --restart-delay 1s \
    "${changes[@]}" --mount-add "type=bind,\"source=${guard//\"/\"\"}\",target=/plan-recovery" "${service}"
}

# Updates a Swarm service with the given options. If the service has a start guard (the bind mount that keeps it from
# starting with old data), also removes the guard and restores the original settings.
# Changes for its caller: updates the service.
update_and_unblock_service() {
  local service="$1"
  local saved_delay saved_mode limits limit
  local -a changes=("${@:2}")
  saved_delay=$(get_saved_restart_delay "${service}")
  if [[ -n "${saved_delay}" ]]; then
    changes+=(--mount-rm /plan-recovery --label-rm plan.recovery.env)
    if [[ "${saved_delay}" == *[0-9]*s ]]; then changes+=(--restart-delay "${saved_delay}"); fi
    saved_mode=$(get_service_spec "${service}" '.Labels["plan.recovery.mode"]')
    if [[ -n "${saved_mode}" ]]; then
      changes+=(--env-add "PGEDGE_ETCD_MODE=${saved_mode}" --label-rm plan.recovery.mode)
    else
      changes+=(--env-rm PGEDGE_ETCD_MODE)
    fi
    limits=$(get_service_spec "${service}" '.Labels["plan.recovery.limits"]')
    if [[ -n "${limits}" ]]; then changes+=(--label-rm plan.recovery.limits); fi
    for limit in ${limits}; do changes+=("--${limit%=*}" "${limit#*=}"); done
  fi
  run docker_retry service update "${changes[@]}" --detach "${service}"
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: ETCDCTL_ENDPOINTS, ETCD_PID, EXIT_HOOKS, HOST_RECORDS, HOST_STATES, REGISTERED_HOSTS

# == etcd-client.sh

# Exits unless this host is the only voting member of etcd.
require_sole_voting_member() {
  local voters
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then
    die 78 "the voting members are ${voters:-none}, but ${HOST} should be the only one" \
      "roll back with rollback.sh, then start again with ${PREPARE_SCRIPT}"
  fi
}

# ==== 5. State ========================================================================================================

# == swarm/start-guards.sh

# Adds a start guard to each given server's service, so that its Control Plane cannot start on old etcd data. The guard
# is a bind mount of a missing directory. The recovery script on that server later creates the directory.
block_start_of_old_servers() {
  local deployed host
  deployed=$(get_hosts_with_swarm_service "$@")
  for host in ${deployed}; do
    if ! is_registered "${host}"; then continue; fi
    # Change: docker service update --replicas 1 ... --mount-add <start guard> ${SERVICE_OF[$@]} (it cannot start until its own script has run)
    block_start_until_recovered "${SERVICE_OF["${host}"]}" "${DATA_DIR_OF["${host}"]}" "${RECOVERY_ID}"
  done
}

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

save_lost_host_decisions_to_etcd() {
  local entries
  entries=$(format_lost_host_decisions)
  save_recovery_status_to_etcd "open${entries:+ ${entries}}"
}

# == incident.sh
# The etcd key plan-recovery/incident tells every host how far the recovery has come. It has one of these values:
#   open HOST=ACTION...               the hosts have not been verified since the restore or the last removal. ACTION is
#                                     the operator's decision to replace or retire that host: see decisions.sh
#   checked                           the hosts have passed verification, but the databases have not yet
#   verified HOST... repair:DATABASE  verification has finished with these hosts in the cluster. Each database that is
#                                     listed with `repair:` needs a repair, or has a risk that nobody has accepted

save_recovery_status_to_etcd() {
  local record="$1"
  # Change: etcdctl put plan-recovery/incident ...
  run etcdctl_timed put plan-recovery/incident "${record}"
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# Sets: HAS_MUTED_GOSSIP
# State in $RUN_DIR: pins
# State in plan-recovery/, on disk or in etcd: new-swarm

# == restart.sh

# Restarts the Control Plane of each client host that kept running during the etcd restore. In Control Plane 0.8 and
# later, such a host receives no more work until it restarts.
restart_stale_clients() {
  local restored stale host
  if ! has_recorded_step started; then return; fi
  restored=$(get_step_time started)
  stale=$(list_control_planes_running_since "${restored}" "$@")
  # Change: docker service update --force <service> (restarts each client host that kept running)
  for host in ${stale}; do run docker_retry service update --force --detach "${SERVICE_OF["${host}"]}"; done
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in $RUN_DIR: failed-before, source
# State in plan-recovery/, on disk or in etcd: incident, repairs

# == drift.sh
# Reports databases and instances that were created or deleted after the restored etcd data was written. The restored
# data can be that old if it came from a backup, or from a server that a network partition had cut off. These functions
# delete nothing.

# Warns about each instance on this host that is missing from the restored etcd data, and saves the warning in etcd.
# Such an instance may have the newest commits, but it has no etcd user, so its node chooses a primary without it.
warn_of_unknown_instances() {
  local instances unknown when scope instance warning
  instances=$(read_etcd_database_state | jq -c .instances)
  unknown=$(list_local_instances | jq -Rr --slurpfile known /dev/fd/4 '
    (. / " ") as [$scope, $id] | select(IN($scope; $known[0][].scope) and (IN($id; $known[0][].id) | not))' \
    4<<<"${instances}")
  if [[ -z "${unknown}" ]]; then return 0; fi
  when=$(describe_time_of_missed_changes)
  while read -r scope instance _; do
    warning="${instance} on ${HOST} was added ${when}, and may have been the primary of ${scope}. Keep a copy of its \
data, because adding the instance again rewinds it"
    # Change: etcdctl put plan-recovery/repairs/<instance> ...
    run etcdctl_timed put "plan-recovery/repairs/${scope%:*}/${instance}" "${warning}" </dev/null
    warn "${warning}"
  done <<<"${unknown}"
}

# Warns about deployed instances and databases that are missing from the restored etcd data. This is only a warning,
# because the recovery must continue either way. Verification repeats the check when all hosts are back.
report_unknown_databases() {
  local unknown database advice
  warn_of_unknown_instances
  if ! unknown=$(list_unknown_databases); then
    warn 'could not compare the deployed databases with the restored data. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_unknown_database "${database}")
    warn "database ${database} was ${advice}"
  done
}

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

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced by a failover. So a node whose primary is in doubt is
# held: none of its instances is promoted until queries on Postgres itself have shown which one has the most commits.
#
# Sets: ETCDCTL_ENDPOINTS
# State in $RUN_DIR: etcd.log
# State in plan-recovery/, on disk or in etcd: holds, quarantine, stopped

# == promote-script.sh
# These functions run promote.sh whenever it may be needed. It is the only script that promotes a replica.

# Runs promote.sh if a node is held, an instance is quarantined, or a promotion is unfinished. Looks for marker files on
# this host before asking etcd, which is slower. Speed matters, because a held node accepts no writes.
# Changes for its caller: what promote.sh declares.
run_promote_script_if_needed() {
  local records
  if has_any_file plan-recovery/{holds,stopped}/*; then records='local'; else records=$(list_promotion_keys); fi
  if [[ -n "${records}" ]]; then run_promote_script --apply; fi
}

# Changes for its caller: what promote.sh declares.
run_promote_script() {
  run_bundle_script databases/promote.sh --host "${HOST}" --recovery-host "${RECOVERY_HOST}" "$@" \
    ${OPTIONS[--also]:+--also "${OPTIONS[--also]}"} ${OPTIONS['--hold-promotions']:+--hold-promotions} </dev/null >&3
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

# == effects.sh
# Makes sure that the operator has confirmed each effect of a script, such as "host-2 is removed". recover.sh shows the
# effects that a dry run finds. With --apply, the script works them out again, and stops if one is new.

# Declares one effect of this script, such as the removal of a host. A dry run adds the effect to the confirmation
# prompt of recover.sh. With --apply, exits if the operator was asked but was not shown this effect. The arguments are:
# - subject: what is affected (a host, a database or DATABASE:NODE)
# - effect: KIND or KIND:VALUE:VALUE. Include every value from the description: only subject and effect are compared
# - description: the text that the operator sees
# Decides: whether the operator has confirmed an effect.
announce_planned_effect() {
  local subject="$1" effect="$2" description="$3"
  if is_dry_run; then
    add_to_summary effect subject="${subject}" effect="${effect}" text="${description}"
  elif ! has_operator_confirmed_script; then
    return 0
  elif is_in_summary confirmed subject="${subject}" effect="${effect}"; then
    record_event confirmed subject="${subject}" effect="${effect}" outcome="${description}"
  else
    exit_to_confirm_again "${subject} ${description}"
  fi
}

# #### Rarer core ######################################################################################################

# ==== 1. Base =========================================================================================================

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

# ==== 3. Cluster ======================================================================================================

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

# ==== 4. Service ======================================================================================================

# == swarm/service.sh

# Stops this host's Control Plane and keeps it stopped, even across a reboot, until start_service.
stop_service() {
  # Change: docker service scale ${SERVICE}=0
  run docker_retry service scale --detach "${SERVICE}=0"
  wait_for "${DEADLINE_STOP}" "the tasks of ${SERVICE} to stop" 'run systemctl restart docker here' stopped cancel_pending_swarm_tasks
  kill_control_plane_containers
}

# Scales the Control Plane's service to 0 again if it still has a scheduled task. Prints `scheduled` then, and otherwise
# `stopped`. Swarm can miss a scale-down while it is replacing a task, and would start the new task 5 s later.
# Changes for its caller: scales the service to 0.
cancel_pending_swarm_tasks() {
  local tasks
  tasks=$(docker_once service ps -q -f desired-state=running -f desired-state=ready "${SERVICE}") || return
  if [[ -z "${tasks}" ]]; then
    echo stopped
  else
    run docker_once service scale --detach "${SERVICE}=0" || return
    echo scheduled
  fi
}

# Kills the Control Plane's containers, because it ignores SIGTERM without quorum. That is safe: etcd survives crashes.
kill_control_plane_containers() {
  local containers id
  containers=$(get_control_plane_containers)
  # Change: docker kill <container> (of ${SERVICE})
  for id in ${containers}; do run docker_once kill "${id}" || true; done # the container may have just exited
  wait_for "${DEADLINE_STOP}" "the container of ${SERVICE} to stop" 'run systemctl restart docker here' \
    stopped get_service_state
}

# ==== 5. State ========================================================================================================

# == set-aside.sh
# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Sets the owner of a restored directory. If the inventory names no owner, copies the owner, mode and SELinux label from
# the original etcd directory.
set_restored_data_owner() {
  local directory="$1"
  local original
  original=$(get_original_data_dir)
  # Change: {chown,chmod,chcon} ... ${directory} (gives the restored data its owner and permissions)
  if [[ "${OWNER}" != 'reference' ]]; then
    run chown -R "${OWNER}" -- "${directory}"
  elif [[ -e "${original}" ]]; then
    run chown -R --reference="${original}" -- "${directory}"
    run chmod --reference="${original}" -- "${directory}"
    if [[ -e /sys/fs/selinux/enforce ]]; then run chcon -R --reference="${original}" -- "${directory}"; fi
  fi
}

# ==== 8. Swarm ========================================================================================================

# == gossip.sh
# Works around a side effect of "docker swarm init --force-new-cluster", which can cut this host's databases off from
# those on other hosts for up to 90 s.
#
# That command restarts Docker's network agent, which announces over Swarm's gossip protocol that it is leaving.
# After that announcement, the other Swarm nodes try to reconnect only once a minute. Without it, they try every second.
# So these functions block the announcement with a temporary routing rule.

# Removes the routing rule that mute_gossip has added, so that Docker's gossip reaches the other Swarm nodes again.
unmute_gossip() {
  if ! is_gossip_muted; then return 0; fi
  # Change: ip rule del pref 1 ipproto udp sport 7946 blackhole
  run ip rule del pref 1 ipproto udp sport 7946 blackhole
  HAS_MUTED_GOSSIP='no'
}

# ==== 12. Promotion ===================================================================================================

# == doubt.sh
# Makes a recovery more cautious when evidence arrives after phase 3 has decided which nodes to hold.
#
# Problem: the old cluster may run again at any time, and a replica may take over there. The operator then powers its
# servers off, and no later probe sees it. The operator may also withdraw --no-partition.
# Rule: until phase 4 has announced the recovery, every node with replicas is held after all. From then on, a node keeps
# its primary, but a node that is still held waits for all of its instances.
# Reason: after the announcement, applications have written to the primaries, so a hold would only add an outage. The
# instances on lost hosts are quarantined, which keeps their commits.

# Holds every node with replicas, through a temporary etcd that Patroni cannot reach. The Control Plane is stopped
# first, because an earlier run of phase 4 may have started it.
hold_all_nodes_after_all() {
  local nodes node
  record_step_once started # phases 1 to 3 must not run again, because they would trust the primaries again
  record_step_once doubted
  stop_service
  # Change: etcd --data-dir etcd ... (temporary, with clients on loopback)
  start_temporary_etcd "${RUN_DIR}/etcd.log" etcd "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    || die 78 'etcd exited on the restored data' "check ${DATA_DIR}/${RUN_DIR}/etcd.log, then run this script again"
  nodes=$(get_nodes_with_replicas)
  while read -r node; do
    if [[ -n "${node}" ]]; then block_node_promotion "${node}" '' </dev/null; fi
  done <<<"${nodes}"
  stop_temporary_etcd
  set_restored_data_owner etcd
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  record_step held-all
}

# == promotion-hold.sh
# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Holds a node: blocks every promotion in it, by setting its Patroni leader key to a member that does not exist. Also
# records which hosts are fenced, so that an up-to-date replica can later be promoted without waiting for those hosts.
# If Patroni is paused, no host is recorded as fenced. A paused Patroni does not demote its primary, so only the
# operator can confirm that the primary is gone. A node that is held already never gains a fenced host, because the
# reason for its earlier hold still applies.
block_node_promotion() {
  local node="$1" fenced_hosts="$2"
  local scope record
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq_record_hold -c --arg hosts "${fenced_hosts}" <<<"${node}")
  write_promotion_hold_file "${scope}"
  # Also delete Patroni's member keys, which were restored with etcd and may be stale. A running Patroni writes its key
  # again, so from then on the member keys show which instances are really running.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader plan-recovery-hold
del /patroni/${scope}/failover
del --prefix /patroni/${scope}/members/


END
  # Rarely: the node's primary was trusted earlier, and a replica was quarantined as a precaution
  lift_precautionary_quarantines "${node}"
  record_event node node="${scope}" state=held
  info "Holding ${scope}: it has no primary until its instances have been compared. Its running instances still serve reads"
}

# == quarantine.sh
# Protects the data of an instance that was absent during a promotion.
#
# Problem: when the instance returns, Patroni rewinds it to follow the new primary, which discards any commits that only
# this instance has.
# Rule: the instance is "quarantined" by revoking its etcd role. A script on its host later checks its WAL, moves its
# data aside if it may have such commits, and grants the role again.
# Reason: Patroni does not start Postgres until it can read etcd, so the data stays untouched however the host comes
# back.

# Ends the quarantines that quarantine_lost_replicas has made in a node, which is now held. No instance of a held node
# is rewound. A replica that took over elsewhere must be compared with the others, but its quarantine would set it aside.
lift_precautionary_quarantines() {
  local node="$1"
  local instances instance
  instances=$(jq -r '.instances[]
    | select(.quarantine | . and .position == null and (.is_diverged | not)).id' <<<"${node}")
  for instance in ${instances}; do end_quarantine "${instance}"; done
}

# Gives an instance its etcd role back, so that its Patroni can start.
end_quarantine() {
  local instance="$1"
  # Change: etcdctl user grant-role instance-<instance> ...
  run etcdctl_timed user grant-role "instance-${instance}" "instance-${instance}"
  # Change: etcdctl del plan-recovery/quarantine/<instance>
  run etcdctl_timed del "plan-recovery/quarantine/${instance}"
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

# Appends a line to a file, and flushes it to disk. Unlike write_file, this usually works on a full disk, because it
# needs no new block. If a power cut has torn the file's last line, that line is ended first.
append_line() {
  local path="$1" line="$2"
  local -a old_lines=($'\n')
  if [[ -s "${path}" ]]; then mapfile old_lines <"${path}"; fi
  if [[ "${old_lines[-1]}" != *$'\n' ]]; then line=$'\n'"${line}"; fi
  tee -a -- "${path}" <<<"${line}" >/dev/null
  flush_to_disk "${path}" "${path%/*}"
}

# == effects.sh

# Exits because something has changed since the operator confirmed. recover.sh then repeats the dry run, and asks again.
exit_to_confirm_again() {
  local change="$1"
  info "This has changed since you confirmed: ${change}"
  request_prompt_for_option --confirm ''
  exit 75
}

# Succeeds if recover.sh has shown a confirmation prompt for this very script, and the operator has agreed. Phases 2 to
# 4 have no prompt of their own, because phase 1's prompt covers them. Likewise, a parent's prompt covers its child.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && is_in_summary confirmed script="${SELF##*/}"
}

# Adds an effect to IRREVERSIBLE, the description of what this run cannot undo.
add_irreversible_effect() {
  local effect="$1"
  IRREVERSIBLE="${IRREVERSIBLE:+${IRREVERSIBLE%.}; }${effect}."
}

# Prints a step or a command of a dry run. An interactive recover.sh hides these details until the operator types
# `show`, and --status omits them.
print_dry_run_detail() {
  local text="$1"
  if [[ "${PLAN_GUIDED:-}" =~ interview|status ]]; then
    add_to_summary detail text="${text}"
  else
    print_line "${text}"
  fi
}

# == events.sh
# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: the wording of messages changes between releases, and a power cut can lose the end of a log.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog
# gets its safe fields. A failure to record an event never stops a script, because a rollback must work on a full disk.

# Records an event of the given kind. Each further argument is NAME=VALUE.
record_event() {
  local kind="$1" fields=("${@:2}")
  local event
  event=$(format_json_object event="${kind}" "${fields[@]}") || return 0
  record_events "${event}"
}

# Writes events, one line of JSON each, to the log and to syslog. Until the preflight checks have passed, events are
# only queued in memory (EVENT_QUEUE). So nothing is recorded by a dry run, or by a run that fails those checks.
record_events() {
  local events="$1"
  local event fields safe='event|recovery|user|login|title|status|changes|checksum|rule|steps|subject|effect|hosts?|database|nodes?|instance|without|tables|state|commits'
  if [[ -n "${EVENT_QUEUE:-}" ]]; then
    printf '%s\n' "${events}" >>"${EVENT_QUEUE}" || true
    return 0
  fi
  # Put a colon after the script's name. That tells events apart from ordinary log messages that contain JSON.
  while IFS= read -r event; do LOG_NAME="${LOG_NAME}:" log "${event}"; done <<<"${events}" || true
  flush_to_disk "${LOG_FILE}" || true
  # Syslog has more readers than our log, so it gets only the fields that hold names, codes, numbers or a step's title.
  # Other text may quote a row or a secret. grep prints one field per line, and cannot match a value's escaped quotes.
  fields=$(grep -oE '[{,]"('"${safe}"')":"([^"\]|\\.)*"' <<<"${events}") || return 0
  fields="${fields//$'\n',/,}"
  with_timeout 2 logger --tag plan-recovery --size 8192 <<<"${LOG_NAME} ${fields//$'\n'/\}$'\n'${LOG_NAME} }}" || true
} 2>/dev/null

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

# Prints the Unix time at which a file was last modified.
get_modification_time() { get_file_attributes %Ts "$1"; }

# Flushes the contents of files, or the entries of directories, so that they survive a power cut.
flush_to_disk() { with_timeout 600 sync --data -- "$@"; }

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

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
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

# Succeeds if add_to_summary has been called with exactly these arguments, by any script of this run of recover.sh.
is_in_summary() {
  local kind="$1" fields=("${@:2}")
  local report
  report=$(format_json_object kind="${kind}" "${fields[@]}") || abort
  has_match -xF -- "${report}" /dev/fd/8
}

# Succeeds if recover.sh is running interactively, and so can prompt the operator.
can_prompt_operator() { [[ "${PLAN_GUIDED:-}" == 'interview' ]]; }

# Tells recover.sh to prompt the operator for an option after this script has exited.
request_prompt_for_option() {
  local flag="$1" suggestion="$2"
  add_to_summary request flag="${flag}" suggestion="${suggestion}"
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
# A host may come back at a different address from the one in the inventory. The variables that contain addresses are
# rewritten when a script starts, so all other functions, and the dry run's list of changes, use the current address.
#
# Sets: FORMER_ADDRESS_OF, SAVED_ADDRESS_CHANGES
# State in plan-recovery/, on disk or in etcd: addresses

# == changes.sh

# Prints the changes that this script may make, with current addresses and values filled in. Given '', prints every
# change with the conditions under which it happens. Given a step's command, prints only that step's changes, for a dry
# run. The conditions are then left out, because a dry run shows only the steps that would run.
# Each row of CHANGES is FUNCTION|OPTION|CONDITIONS|CHANGE. A row with an OPTION is skipped unless that flag was given.
show_planned_changes() {
  local step_command="$1"
  local row name flag conditions change
  local -a printed=()
  for row in "${CHANGES[@]}"; do
    IFS='|' read -r name flag conditions change <<<"${row}"
    if [[ -n "${flag}" && -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    if ! is_listed "${name}" "${step_command:-${name}}"; then continue; fi
    if [[ -z "${step_command}" ]]; then change+="${conditions}"; fi
    if is_one_of "${change}" "${printed[@]}"; then continue; fi
    printed+=("${change}")
    if has_any_address_changed; then change=$(replace_former_addresses . <<<"${change}"); fi
    change=$(fill_in_variables "${change}")
    print_dry_run_detail "    ${change}"
  done
}

# Replaces each %{NAME} and %{TABLE[key]} in a text with that variable's value, without running the text as shell code.
# If a variable has no value yet, its name is printed instead.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  for pattern in '%\{([A-Za-z_]+)\}(.*)' '%\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-\$${reference}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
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

# Updates the addresses of the other servers that have moved, using the API's list of hosts. For an unhealthy server,
# the API may still list the old address, so a move that is already known takes precedence.
detect_new_server_addresses() {
  local host_states="$1"
  local host state addresses known
  while read -r host state _ addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done <<<"${host_states}"
}

# Succeeds if a host reports only IP addresses, and none of them is in the list `known`. Fails for a host that uses a
# DNS name, because the name stays valid when the IP address changes.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_ip_version "${addresses%% *}" "${known%% *}"
}

# Saves the known address changes in plan-recovery/addresses, for later scripts.
record_new_addresses() {
  local moves
  if ! has_any_address_changed && [[ -z "${SAVED_ADDRESS_CHANGES}" ]]; then return 0; fi
  moves=$(list_address_changes)
  if [[ "${moves}" != "${SAVED_ADDRESS_CHANGES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Succeeds if a host's IP address differs from the inventory's.
has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host whose IP address differs from the one in the inventory.
list_address_changes() {
  local moved_host
  for moved_host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${moved_host} ${FORMER_ADDRESS_OF["${moved_host}"]} ${ADDRESSES_OF["${moved_host}"]%% *}"
  done | sort
}

# Replaces the former address of each moved host with its new address, in the lines that match a pattern. Reads standard
# input, and prints all lines.
replace_former_addresses() {
  local line_pattern="$1"
  local host former boundary program=''
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}" boundary='[^0-9A-Za-z.-]'
    if [[ "${former}" == *:* ]]; then boundary='[^0-9A-Za-z.:]'; fi
    program+="/${line_pattern}/s/(^|${boundary})${former//./\\.}(${boundary}|\$)/\\1${ADDRESSES_OF["${host}"]%% *}\\2/g;"
  done
  sed --sandbox -E "${program}"
}

# ==== 3. Cluster ======================================================================================================

# == api.sh

# Calls the Control Plane API. Takes a timeout in seconds, followed by curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Sends a GET request to the recovery host's API, and prints the response body. Fails on an HTTP error.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Sends a GET request to the API, and prints the response as filtered by a jq program. If jq fails or prints nothing,
# logs the reason and returns 22, which is curl's status for an HTTP error.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result status=0
  body=$(api_get "${path}") || return
  result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || status=$?
  if ! has_valid_answer '^[25] .*(jq: error \(at|parse error)|^1 .*(null|false)$|^4 $' "${status}" "${result}"; then
    if ((status > 128)); then return "${status}"; fi
    printf '%s\n' "${result}" >&2
    return 1
  fi
  if ((status != 0)) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 22
  fi
  printf '%s\n' "${result}"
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

# Reads the list of hosts from the API, or fails. Sets HOST_RECORDS (the list as JSON), REGISTERED_HOSTS (the host IDs)
# and HOST_STATES (a line ID STATE ORCHESTRATOR_ID ADDRESS... for each host).
read_host_records() {
  local answer
  answer=$(api_query /v1/hosts -rc '.hosts | arrays
    | ., (.[] | "\(.id) \(.status.state) \(.cohort.member_id) \(.peer_addresses // [] | join(" "))")') || return
  # shellcheck disable=SC2034  # not every script reads HOST_RECORDS
  HOST_RECORDS="${answer%%$'\n'*}" HOST_STATES=$(sed 1d <<<"${answer}") || abort
  # shellcheck disable=SC2034  # not every script reads REGISTERED_HOSTS
  REGISTERED_HOSTS=$(cut -d ' ' -f 1 <<<"${HOST_STATES}") || abort
  detect_new_server_addresses "${HOST_STATES}"
}

# Like read_host_records, but exits with an error if the API does not answer.
load_host_records() {
  if ! read_host_records; then
    die_timed_out "could not read the hosts from the API at ${RECOVERY_API}" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

# Succeeds if the Control Plane has a record of the host.
is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Reads one health status per line, and prints the first unhealthy status. If there is none, prints `healthy`.
print_first_unhealthy_status() { awk '$0 != "healthy" && first == "" { first = $0 } END { print first == "" ? "healthy" : first }'; }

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

# Prints ID, PEER_URL, `voter` or `learner`, and NAME for each etcd member. A member that has never started has no name,
# and is listed as a learner. This parses etcdctl's text output rather than JSON, because jq rounds 64-bit IDs.
get_etcd_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
}

# Prints the names of etcd's voting members.
get_voters() { get_etcd_members | awk '$3 == "voter" { print $4 }' | sort; }

# Prints `healthy` if etcd can serve a linearizable read on all the given servers, and otherwise the first problem.
probe_etcd_health() { query_each_in_parallel "$*" probe_member_health | print_first_unhealthy_status; }

# Prints `healthy`, or what is wrong with a server's etcd. This is like `etcdctl endpoint health`, but needs no login.
probe_member_health() {
  local host="$1"
  local client_url health='' reason
  if client_url=$(get_client_url "${host}") && health=$(etcd_http_request 10 "${client_url}/health") \
    && [[ "${health}" == *'"health":"true"'* ]]; then
    echo healthy
  else
    reason=$(jq -r '.reason // empty' <<<"${health}" 2>/dev/null) || reason=''
    echo "etcd on ${host} is not healthy${reason:+: ${reason}}"
  fi
}

# Prints the etcd client URL of a server. A server that was added after the recovery is not in the inventory, so its URL
# is read from the member list.
get_client_url() {
  local host="$1"
  if [[ -n "${CLIENT_URL_OF["${host}"]:-}" ]]; then
    echo "${CLIENT_URL_OF["${host}"]}"
  else
    etcdctl_timed member list | awk -F ', ' -v name="${host}" '$3 == name "" { print $5 }'
  fi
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

# ==== 4. Service ======================================================================================================

# == credentials.sh

# Exits unless the etcd credentials in a directory can be read. Exports the credentials for etcdctl. Unlike
# require_own_etcd_credentials, this does not validate them, because check.sh or the previous phase has just done so.
require_readable_etcd_credentials() {
  local directory="$1"
  if ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" 'run bash recover.sh'
  fi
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

# Prints the IDs of the running containers of this host's Control Plane.
get_control_plane_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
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

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_control_plane_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Exits with Swarm's error if a service has failed to start during a wait of `limit` seconds that has just ended. Passes
# if a task is running, or if Docker cannot list the tasks.
require_no_service_error() {
  local service="$1" limit="$2"
  local error
  error=$(docker_once service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' "${service}" 2>/dev/null \
    | find_recent_task_error "$((limit * ${WAIT_FACTOR:-1}))") || true
  if [[ "${error}" == Pending* ]]; then
    # Swarm stops trying to schedule a task if its service is updated while the task's node is down.
    die 75 "${service} does not start: ${error}" \
      "if the Swarm node of the service is Ready in docker node ls, run on a manager: docker service update --force --detach --no-resolve-image ${service}. Otherwise, restart Docker on that node. Then run this script again"
  elif [[ -n "${error}" ]]; then
    die 75 "${service} does not start: ${error}" \
      "correct the cause (docker service logs ${service} may say more), then run this script again"
  fi
}

# Reads a service's tasks, newest first, as lines such as `Failed 3 weeks ago "ERROR"`. Prints a task that has failed in
# the last `seconds`, or that Swarm still cannot schedule. Swarm keeps old tasks, whose errors say nothing about this
# start. Two tasks are read, because a task that is waiting to restart does not show the previous task's error.
find_recent_task_error() {
  local seconds="$1"
  awk -v limit="${seconds}" '
    $1 == "Running" || NR > 2 { exit }
    { age = limit + 1 } # Docker rounds the age down, so the highest possible age is taken
    $2 == "Less" { age = 1 }
    $2 == "About" && $4 == "minute" { age = 120 }
    $3 ~ /^second/ { age = $2 + 1 }
    $3 ~ /^minute/ { age = ($2 + 1) * 60 }
    /"/ && (age <= limit || $1 == "Pending") { print; exit }'
}

# == swarm/start-guard.sh

# Prints a service's original restart delay, which adding a start guard saves in a label. Prints nothing if unguarded.
get_saved_restart_delay() {
  local service="$1"
  get_service_spec "${service}" '.Labels["plan.recovery.env"]'
}

# Prints each given host that has a Swarm service. A removed host may have none, because its service can be deleted.
get_hosts_with_swarm_service() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

# == waiting.sh
# Waits for something that depends on this host's Control Plane.

# Waits like wait_for. On a timeout, reports the service's own error if it has one, since a longer wait would not help.
wait_for_service() {
  local service="$1" limit="$2" subject="$3"
  if ! poll_until "${@:2}"; then
    require_no_service_error "${service}" "${limit}"
    die_suggesting_longer_wait "${limit}" "${subject}" "check the log of ${service} for the cause"
  fi
}

# == swarm/settings-before-guard.jq

# Prints the settings of a Swarm service that a start guard overrides, so that they can be restored later.
# Reads "docker service inspect". The output has five fields, separated by semicolons:
# - the original restart delay, if an earlier start guard has saved it in a label
# - the current restart delay
# - the etcd mode
# - OPTION=VALUE for each setting that limits retries. A start guard lifts these limits, because Swarm must
#   keep restarting the service until the host has been recovered
# - the directory that an existing start guard mounts. It is empty if the service is scaled down
jq_settings_before_guard() {
  jq '
    .[0].Spec | [
      .Labels["plan.recovery.env"] // "",
      ((.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9 | tostring),
      ([.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))] | last // ""),
      (["restart-condition=\(.TaskTemplate.RestartPolicy.Condition | select(IN("none", "on-failure")))",
        "restart-max-attempts=\(.TaskTemplate.RestartPolicy.MaxAttempts | select(. > 0))",
        "update-failure-action=\(.UpdateConfig.FailureAction | select(. == "rollback"))"] | join(" ")),
      ([select(.Mode.Replicated.Replicas == 1).TaskTemplate.ContainerSpec.Mounts[]?
        | select(.Target == "/plan-recovery").Source] | last // "")
    ] | join(";")' "$@"
}

# ==== 5. State ========================================================================================================

# == decisions.sh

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

# == incident.sh

get_recovery_status_from_etcd() { etcdctl_timed get --print-value-only plan-recovery/incident; }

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
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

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

# Succeeds if the restored etcd data is known to name the current primaries, with no failover since.
is_restored_data_current() {
  local rule
  if has_recorded_step doubted; then return 1; fi # phase 4 has overruled the restore plan
  rule=$(get_restore_plan_field .promotion.rule) || abort
  [[ "${rule}" == 'keep-primaries' ]]
}

# Succeeds if this recovery restores a backup, rather than this host's own etcd data.
is_restored_from_backup() { [[ "$(<"${RUN_DIR}/source")" != "${DATA_DIR}/etcd" ]]; }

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

# Exits successfully if this script has already finished for its target host, in the current recovery.
exit_if_done() {
  if has_recorded_step "${JOB}${TARGET:+-${TARGET}}"; then exit_already_done; fi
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

has_finished_phase_4() { has_recorded_step start; }

# Succeeds if the start guard lets this host's Control Plane start. The guard requires the directory joined/RECOVERY_ID,
# which a server with old etcd data lacks. That directory is outside RUN_DIR, so that deleting RUN_DIR to free space
# does not block the Control Plane.
is_service_start_allowed() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

# Creates the directory that the start guard requires, so that this host's Control Plane can start.
allow_service_start() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run flush_to_disk plan-recovery/joined
}

# == set-aside.sh

is_original_etcd_moved_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints the current path of the original etcd directory, which this recovery may already have moved aside.
get_original_data_dir() {
  if is_original_etcd_moved_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
}

# == steps.sh
# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Adds a step to the record, with an optional result.
record_step() {
  local name="$1" result="${2:-}"
  local now
  now=$(date +%s)
  run append_line "${RUN_DIR}/steps" "${name} ${now}${result:+ ${result}}"
}

# Adds a step to the record, unless it is there already.
record_step_once() {
  local name="$1"
  if ! has_recorded_step "${name}"; then record_step "${name}"; fi
}

# Succeeds if the record has the given step.
has_recorded_step() {
  local name="$1"
  local -A RECORDED
  load_step_record || abort
  [[ -n "${RECORDED["${name}"]:-}" ]]
}

# Prints when a step was recorded, in seconds since 1970. Prints 0 if the record does not have the step.
get_step_time() {
  local name="$1"
  local entry
  local -A RECORDED
  load_step_record || return
  entry="${RECORDED["${name}"]:-0}"
  echo "${entry%% *}"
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

# == stale-plan.sh

# Runs when a phase exits. If check.sh has seen the old cluster with a leader, saves that evidence of a network partition
# with the revision of this host's etcd data. The operator may power that leader off, and no later probe would see it.
# A dry run saves it only if its restore plan may be applied later: with --save-plan, or under an interactive recover.sh.
record_old_cluster_leader() {
  local revision=''
  if [[ -e "${SCRATCH}/leader-seen" ]]; then revision=$(<"${SCRATCH}/leader-seen"); fi
  if [[ -z "${revision}" ]]; then return 0; fi
  if is_dry_run && [[ -z "${OPTIONS['--save-plan']:-}" ]] && ! can_prompt_operator; then return 0; fi
  run mkdir -p -- plan-recovery
  run write_file plan-recovery/leader-seen <<<"${revision}"
}

# ==== 8. Swarm ========================================================================================================

# == force-new-cluster.sh

# Exits unless Docker's overlay networking is up, if that can be checked.
# After --force-new-cluster, Docker's network agent sometimes never starts again (moby/moby#36860). The Control Plane
# still works, because it uses the host's network, but the databases on this host are cut off from all others.
require_overlay_networking() {
  if ! poll_until "${DEADLINE_ETCD}" "Docker's overlay networking" 'up|unsupported' probe_overlay_networking; then
    die_timed_out "Docker's overlay networking is down, and the databases need it: nothing listens on port 7946" \
      'systemctl restart docker, wait a minute, then run this script again'
  elif [[ "${LAST_STATE}" == 'unsupported' ]]; then
    warn "could not check Docker's overlay networking. If nothing listens on port 7946, restart Docker"
  fi
}

probe_overlay_networking() {
  local sockets status=0
  sockets=$(ss --no-header --listening --tcp --numeric 'sport = :7946') || status=$?
  if ((status > 128)); then return "${status}"; fi
  if ((status != 0)); then
    echo unsupported
  elif [[ -n "${sockets}" ]]; then
    echo up
  else
    echo down
  fi
}

# == gossip.sh

# Succeeds if the routing rule that drops Docker's gossip is in place. Asks the kernel even if this script has not added
# the rule, because a killed script may have left it behind.
is_gossip_muted() {
  local rules
  if [[ "${HAS_MUTED_GOSSIP:-}" == 'yes' ]]; then return 0; fi
  rules=$(get_output_allowing_failure 'dump terminated|not supported|does not take any arguments' ip rule list pref 1) || abort
  [[ "${rules}" == *7946*blackhole* ]]
}

# == restart.sh

# Prints the ID of the Swarm task that should currently be running for a service.
get_running_task() {
  local service="$1"
  docker_retry service ps --filter desired-state=running --quiet --no-trunc "${service}" | sed -n 1p
}

# Prints those of the given hosts whose Control Plane was started no later than a Unix time.
list_control_planes_running_since() {
  local time="$1"
  local deployed host task created_at created
  deployed=$(get_hosts_with_swarm_service "${@:2}")
  for host in ${deployed}; do
    task=$(get_running_task "${SERVICE_OF["${host}"]}")
    if [[ -z "${task}" ]] || ! is_registered "${host}"; then continue; fi
    created_at=$(docker_retry inspect "${task}" | jq -r '.[0].CreatedAt')
    created=$(date -d "${created_at}" +%s)
    if ((created <= time)); then echo "${host}"; fi
  done
}

# == stack.sh

# Prints NAME NODE_ID for each service of the stack that is pinned to a node.
get_service_node_constraints() {
  local deployed host
  local -a stack_services=()
  deployed=$(get_hosts_with_swarm_service "${HOSTS[@]}")
  if [[ -z "${deployed}" ]]; then return 0; fi
  for host in ${deployed}; do stack_services+=("${SERVICE_OF["${host}"]}"); done
  docker_retry service inspect "${stack_services[@]}" | jq -r --arg prefix "${STACK}_" '.[].Spec
    | (.Name | ltrimstr($prefix)) + " "
      + (.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id)'
}

# Saves each service's node.id constraint, so that the operator can later be told which constraints have changed.
save_service_node_constraints() {
  local pins=''
  if has_recovery_file pins; then return; fi
  # In a new Swarm, every node ID has changed. Save an empty list, so that every constraint is reported as changed.
  if [[ ! -e plan-recovery/new-swarm ]]; then pins=$(get_service_node_constraints); fi
  run write_file "${RUN_DIR}/pins" <<<"${pins}"
}

# ==== 10. Databases ===================================================================================================

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 responds with {} if there are none.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Records which databases and instances the Control Plane already lists as failed, so that the final verification does
# not blame those failures on the recovery.
record_preexisting_failures() {
  local file="${RUN_DIR}/failed-before"
  if [[ -e "${file}" ]]; then return 0; fi
  get_databases | jq -r '.[] | ., .instances[]? | select(.state == "failed").id' >"${file}.new" \
    || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  run mv -T -- "${file}.new" "${file}"
}

# == drift.sh

# Succeeds if the restored etcd data may lack changes that the old cluster made. Works only on the recovery host.
may_have_missed_changes() {
  has_recorded_step from-backup || { has_recovery_file source && ! is_restored_data_current; }
}

# Prints a phrase for warnings, such as "after the backup": the period whose changes the restored etcd data lacks.
describe_time_of_missed_changes() {
  if has_recorded_step from-backup; then echo 'after the backup'; else echo "while ${RECOVERY_HOST} was cut off"; fi
}

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -Rsr --rawfile known /dev/fd/4 '. / "\n" - $known / "\n" - [""] | unique[]' 4<<<"${known}" <<<"${deployed}"
}

# Prints the database of each instance on this host. A Patroni scope (cluster name) has the form DATABASE:NODE.
list_patroni_databases() { list_local_instances | sed 's/:.*//'; }

# Prints SCOPE NAME PORT for each instance that has a patroni.yaml on this host. PORT is that of Patroni's API.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '{ gsub(/"/, "") } /^[a-z]/ { section = $1; value[$1] = $2 }
        section == "restapi:" && $1 == "listen:" { port = $2; gsub(/^.*:|[^0-9]/, "", port) }
        END { print value["scope:"], value["name:"], port }' "${file}" || return
    fi
  done
}

# Prints the text that follows "database NAME was" in a warning about a deployed database that the restored etcd data
# lacks. The text gives the cause, and says how to make the Control Plane adopt the database.
describe_unknown_database() {
  local database="$1"
  local when stop_advice
  when=$(describe_time_of_missed_changes) || return
  stop_advice=$(describe_how_to_stop_instances "${database}")
  echo "created ${when}, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# == records.sh

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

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

get_nodes_with_replicas() { read_etcd_database_state | jq_list_replicated_nodes -c; }

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

# Prints the services of all databases as a JSON array, or nothing if there are none.
get_database_services() {
  local service_ids
  local -a services
  service_ids=$(docker_retry service ls --quiet --filter label=pgedge.database.id) || return
  if [[ -z "${service_ids}" ]]; then return 0; fi
  mapfile -t services <<<"${service_ids}"
  docker_retry service inspect "${services[@]}" | jq -c 'map(select(.Spec.Labels["pgedge.host.id"]))'
}

list_patroni_configs() { printf '%s\n' instances/*/configs/patroni.yaml; }

# Prints the databases that have a service in the Swarm or an instance on this host's disk.
list_deployed_databases() {
  list_patroni_databases || return
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

describe_how_to_stop_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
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

# == list-replicated-nodes.jq

# Reads the etcd keys that read_etcd_database_state prints. Prints an object for each database node that has replicas,
# or whose promotion is blocked by a hold. Its fields include:
#   leader        the name in Patroni's leader key, or null
#   timeline      the highest timeline that Patroni knows of
#   position      the last WAL position that a primary published
#   synchronous   with synchronous_mode, the instances that are sure to have every acknowledged commit. If a
#                 commit needs only some of the standbys (quorum mode), only the primary is sure to have it
#   instances     the node's instances. `is_registered` means that an instance has a Patroni member key, and so could
#                 become the leader. `quarantine` is the record of its quarantine, or null. `is_given_up` means that
#                 its host has left the cluster before the database could drop it
jq_list_replicated_nodes() {
  jq '
    . as {$instances, $holds, $quarantine, $removed, patroni: $keys}
    | [$keys | to_entries[] | (.key / "/") as [$scope, $kind, $id] | select($kind == "members")
      | {$scope, $id, timeline: .value.timeline?}] as $members
    | [($instances, $members | group_by(.scope)[] | select(length > 1)[0].scope),
      ($keys | to_entries[] | select(.value == "plan-recovery-hold").key | rtrimstr("/leader"))] | unique[] as $scope
    | ($members | map(select(.scope == $scope))) as $registered
    | $keys["\($scope)/config"] as $config | ($config.synchronous_mode | tostring | ascii_downcase) as $mode
    | {$scope, database: ($scope / ":")[0], leader: $keys["\($scope)/leader"],
      timeline: ([1, $registered[].timeline, ($keys["\($scope)/history"] | .[]?[0] + 1)] | max),
      position: ($keys["\($scope)/status"].optime? // null),
      is_paused: ($config.pause == true), fenced: ($holds[$scope].fenced // []), was_paused: $holds[$scope].was_paused,
      is_strictly_synchronous: ($config | .synchronous_mode and .synchronous_mode_strict),
      synchronous: ($keys["\($scope)/sync"] | if $mode | IN("null", "false", "off") then null
        elif $mode == "quorum" and .quorum != 0 then [.leader] else [.leader] + (.sync_standby // "") / "," end),
      instances: [$instances[] | select(.scope == $scope) | .is_registered = IN(.id; $registered[].id)
        | .is_given_up = IN(.host; $removed[($scope / ":")[0]].lost_hosts[]?)
        | .id as $id | .quarantine = [$quarantine[]? | select(.id == $id)][0]]}' "$@"
}

# ==== 12. Promotion ===================================================================================================

# == doubt.sh

# Succeeds if the operator has asked to hold promotions, or if this host has seen the old cluster go on without it.
has_reason_to_doubt_primaries() { [[ -n "${OPTIONS['--hold-promotions']:-}" ]] || has_seen_old_cluster_leader; }

# Succeeds if phase 4 has to hold every node with replicas, although the restore plan keeps their primaries.
must_hold_all_nodes_after_all() {
  if is_service_start_allowed || has_recorded_step held-all; then return 1; fi
  has_recorded_step doubted || { has_reason_to_doubt_primaries && is_restored_data_current; }
}

# == effects.sh
# Describes the possible effects of the promote script. The operator sees them in its confirmation prompt, and in the
# prompt of every script that calls it.

# Tells the operator, for the confirmation prompt, that an instance of each held node may be promoted.
announce_held_nodes() {
  local holds="$1"
  local scope
  for scope in ${holds}; do announce_held_node "${scope}"; done
  if [[ -n "${holds}" ]]; then add_irreversible_effect 'promoting a replica'; fi
}

announce_held_node() {
  local scope="$1"
  announce_planned_effect "${scope}" promotes-most-advanced 'has no primary. Its most advanced instance is promoted, unless an absent instance may have newer commits'
}

# == promote-script.sh

# Prints the etcd keys of all holds, quarantines and unfinished promotions.
list_promotion_keys() {
  read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}

# == promotion-hold.sh

# Records in a local file that a node is held, so that triage.sh and watch.sh can report the hold even without etcd.
write_promotion_hold_file() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# Prints each node, as DATABASE:NODE, that is recorded as held either in etcd or in this host's files.
list_recorded_promotion_holds() {
  local records="$1"
  { list_promotion_hold_files && jq -r '.holds | keys[]' <<<"${records}"; } | sort -u | sort -V
}

# Prints the nodes that are still held. Normally only etcd counts, because this host's files in plan-recovery/holds/ are
# outdated once another host ends a hold. But if a rollback has stopped instances, the nodes in those files are printed
# too. They must be held again when the instances start.
list_active_promotion_holds() {
  local records="$1"
  if has_any_file plan-recovery/stopped/*; then
    list_recorded_promotion_holds "${records}"
  else
    jq -r '.holds | keys[]' <<<"${records}"
  fi
}

list_promotion_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
  done
}

# == record-hold.jq

# Reads a database node, and builds the record of its hold. $hosts lists the hosts that may count as fenced.
jq_record_hold() {
  jq '
    ($hosts / ",") as $hosts
    | if .is_paused or .was_paused then {fenced: [], was_paused: true}
      elif .leader == "plan-recovery-hold" then {fenced: (.fenced - (.fenced - $hosts))}
      else {fenced: $hosts} end' "$@"
}

# ---- runtime: the same in every script that can make a change

main() {
  begin_run "$@"
  if [[ -n "${OPTIONS[--changes]:-}" ]]; then
    show_planned_changes ''
    exit 0
  fi
  preflight
  list_effects_to_confirm
  if is_dry_run; then
    show_steps
    exit 3
  fi
  if [[ -n "${OPTIONS[--fenced]:-}" ]]; then record_event fenced hosts="${OPTIONS[--fenced]}"; fi
  move_log_to_disk "$*"
  add_to_summary applying
  record_new_addresses
  apply
  if is_step_of_another_script; then return 0; fi
  if [[ -d "${RUN_DIR}" ]]; then record_step_once "${JOB}${TARGET:+-${TARGET}}"; fi
  advise "Done. Next: ${NEXT}"
}

# Prints a step's title and calls the step's function. A dry run does not call the function, but lists the changes that
# it may make. If the title has further lines with details, a dry run prints those lines instead of the changes.
step() {
  local title line action=("${@:2}")
  local -a plan
  { IFS= read -r title && mapfile -t plan; } <<<"$1"
  print_review_section_title # the previous step may have run a script that printed another title
  record_event step title="${title}"
  # Hide a leading step number such as 2.3, because the operator could mistake it for the number in a script's name. The
  # log keeps the step number, because `plan explain` and `plan record` need it.
  if [[ "${title}" =~ ^([1-8]\.[1-4][a-f]?,?\ )+ ]]; then title="${title#"${BASH_REMATCH[0]}"}"; fi
  if is_dry_run; then
    print_dry_run_detail "  ${title}"
    for line in "${plan[@]}"; do print_dry_run_detail "    ${line}"; done
    if ((${#plan[@]} == 0)); then show_planned_changes "${action[*]}"; fi
  else
    if is_screen_quiet; then notify_heartbeat "step ${title}"; else print_line "${title}"; fi
    for line in "${plan[@]}"; do narrate "  ${line}"; done
    CURRENT_STEP="${title}"
    "${action[@]}"
  fi
}

# Prints the steps for a dry run. A child script prints no heading, because its steps are part of its parent's list.
show_steps() {
  if is_step_of_another_script; then
    apply
    return
  fi
  print_dry_run_detail 'Preflight checks passed. With --apply, this script will:'
  apply
  if [[ -n "${IRREVERSIBLE}" ]]; then print_dry_run_detail "Cannot be undone: ${IRREVERSIBLE}"; fi
  add_to_summary irreversible text="${IRREVERSIBLE}"
}

print_title() {
  local title="${SCRIPT}${TARGET:+ --target ${TARGET}}"
  if is_run_for_status; then return 0; fi
  print_review_section_title
  if ! is_dry_run; then
    if is_screen_quiet; then inform_once "${PART}: ${SCRIPT}"; fi
    narrate "${title}"
  elif ! is_step_of_another_script; then
    narrate "${title}: dry run"
  fi
}

is_screen_quiet() { can_prompt_operator && [[ -z "${OPTIONS[--verbose]:-}" ]]; }

# Under recover.sh, prints the heading of this script's part of AUDIT.md, unless the previous script was in that part.
print_review_section_title() {
  local last
  if ! is_run_by_recover_sh || is_screen_quiet || is_run_for_status; then return 0; fi
  last=$(grep -s '^{"kind":"part"' /dev/fd/8 | tail -n 1) || last=''
  if [[ "${last}" == *":\"${PART}\"}" ]]; then return 0; fi
  print_line "Part: ${PART}"
  add_to_summary part text="${PART}"
}

is_dry_run() { [[ -z "${OPTIONS[--apply]:-}" ]]; }

# Lists this run's effects on each host and database, for the operator to confirm. This calls the script's own
# describe_effects function, if there is one. That function also sets IRREVERSIBLE to what this run cannot undo.
list_effects_to_confirm() {
  if ! declare -F describe_effects >/dev/null || is_step_of_another_script; then return 0; fi
  if is_dry_run || has_operator_confirmed_script; then
    IRREVERSIBLE=''
    describe_effects
  fi
}

# Creates the data directory of a new machine.
# Trusted: the directory is empty.
create_data_dir() { mkdir -p -- "${DATA_DIR}"; }

# Moves the log from memory to the data directory. Nothing is written to disk until the preflight checks have passed.
move_log_to_disk() {
  local given_options="$1"
  local queue="${EVENT_QUEUE}" login=''
  if [[ ! -d "${DATA_DIR}" ]]; then
    create_data_dir
    lock_and_enter_data_dir
  fi
  mkdir -p -- plan-recovery
  LOG_FILE="${DATA_DIR}/plan-recovery/log"
  EVENT_QUEUE=''
  { read -r login </proc/self/loginuid || true; } 2>/dev/null
  record_event start recovery="${RUN_DIR##*/}" arguments="${given_options}" user="${SUDO_USER:-root}" login="${login}"
  cat -- "${SHARED_SCRATCH}/log" >>"${LOG_FILE}" || true # a rollback must work on a full disk
  if [[ -s "${queue}" ]]; then record_events "$(<"${queue}")"; fi
  flush_to_disk plan-recovery . 2>/dev/null || true # the log and its directory may be new
}

# Records the script's errors, its exit status and its number of changes as events.
log_end_of_run() {
  local status="$1"
  local changes errors
  changes=$(<"${CHANGE_COUNT_FILE}") errors=$(<"${ERROR_FILE}")
  if [[ -n "${errors}" ]]; then record_event error text="${errors//$'\n'/; }"; fi
  record_event end status="${status}" changes="${#changes}"
  # A script in rare/ that has only made a check for check.sh has no log on disk.
  if [[ -n "${PLAN_SCRATCH}" && -n "${EVENT_QUEUE}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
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
