#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-1/1-prepare.sh: save a snapshot and stop the Control Plane on host-1 (phase 1)
#
# Cluster acme. Run as root on host-1 (192.168.104.1), if that is the recovery host.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# Runs check.sh, which verifies that quorum is lost and makes a restore plan. This script then applies that plan. With
# --plan, it applies a saved plan instead, once check.sh has confirmed that nothing has changed.
# The snapshot is verified before anything is stopped. This script can be run again at any time before phase 4. Phases 2
# to 4 have to follow within an hour, and without a reboot.
# Cannot be undone: docker swarm init --force-new-cluster, if the Swarm has lost quorum, which restarts every container on this host.
#
# Options:
#   --apply   make the changes
#   --fenced HOST,HOST   confirm that these servers are off, and will stay off until phase 4 has finished
#   --from FILE   restore this backup instead of this host's data, losing every change made since; give the path of etcd/ to force the use of this host's data
#   --identity FILE   the age private key for an encrypted backup
#   --allow-upgrade   accept a Control Plane of a newer release than the backup or the cluster, which upgrades the data irreversibly
#   --no-partition   confirm that the absent servers did not keep running without this host, so nodes with replicas need not wait for them
#   --hold-promotions   compare the instances of every node before any is promoted, even if a partition is ruled out
#   --also HOST,HOST   other hosts that are permanently lost
#   --retire HOST,HOST   no machine will replace these hosts
#   --save-plan FILE   save the restore plan instead of applying it, so that it can be approved
#   --plan FILE   apply exactly this restore plan, which has to be less than an hour old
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
#   prepare_snapshot:
#       etcd --data-dir $RUN_DIR/copy ... --force-new-cluster ...  (on a copy of etcd/, on loopback only)  [if no backup is restored]  @snapshot_local_etcd_data:8
#   tag_control_plane_image:
#       docker tag <image> <its tag>  [if the image here has a digest, but no tag]  @tag_image:9
#   stage_restored_data:
#       etcdutl snapshot restore $RUN_DIR/snapshot.db ... --initial-cluster host-1=https://192.168.104.1:2380 ... --bump-revision 1000000000 --mark-compacted  @stage_restored_data:6
#       {chown,chmod,chcon} ... $RUN_DIR/half  (gives the restored data its owner and permissions)  @set_restored_data_owner:7
#   force_new_swarm_cluster:  [if the Swarm has no leader]
#       ip rule add pref 1 ipproto udp sport 7946 blackhole  (drops Docker's outgoing gossip during --force-new-cluster)  [if the Swarm has other nodes that may have survived]  @mute_gossip:7
#       ss --kill --tcp state established ...  (connections to the Swarm's manager port)  @close_manager_connections:8
#     ! docker swarm init --force-new-cluster ...  (keeps its addresses, and restarts every container on host-1)  @force_new_swarm_cluster:12
#       ip rule del pref 1 ipproto udp sport 7946 blackhole  [if the Swarm has other nodes that may have survived]  @unmute_gossip:4
#   stop_old_etcd_member:
#       docker service scale control-plane_host-1=0  @stop_service:3
#       docker kill <container>  (of control-plane_host-1)  @kill_control_plane_containers:5
#   scale_down_hosts:
#       docker service scale {control-plane_host-2,control-plane_host-3}=0  @scale_down_hosts:7
#   flag_recovery_in_progress:
#       docker node update --availability active --label-add plan.recovery=<recovery> <node>  @flag_recovery_in_progress:6
#   stop_database_containers:  [if the Swarm has no leader]
#       docker exec ... <container> sh -c ... pg_ctl stop --mode fast ...  (each Postgres on host-1; immediate if a replica hangs, or a primary after its checkpoint)  @stop_database_container:13
#       docker kill <container>  (once its Postgres has stopped)  @stop_database_container:16
#   ONLY ON RARER PATHS
#   prepare_snapshot:  [rarely, if a backup is restored]
#       etcd --data-dir $RUN_DIR/copy ... --force-new-cluster ...  (on a copy of etcd/, on loopback only)  [if no backup is restored]  @snapshot_local_etcd_data:8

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
readonly SCRIPT='host-1/1-prepare.sh'
readonly JOB='prepare'
readonly PART='Restoring quorum'
readonly NEXT='host-1/2-restore.sh'
readonly HOST='host-1'
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-1'
declare API_URL='http://192.168.104.1:3000'
declare CLIENT_URL='https://192.168.104.1:2379'
declare PEER_URL='https://192.168.104.1:2380'
readonly -a OTHER_SERVERS=('host-2' 'host-3')
declare PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly CLUSTER='acme'
readonly PLAN_FAMILY='4e87e8d7'
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly LOOPBACK_ETCD='https://127.0.0.1:32379'
readonly OWNER='reference'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly DEADLINE_TRANSFER='3600'
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a CLIENTS=()
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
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
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--fenced']='HOST,HOST'
  ['--from']='FILE'
  ['--identity']='FILE'
  ['--allow-upgrade']=''
  ['--no-partition']=''
  ['--hold-promotions']=''
  ['--also']='HOST,HOST'
  ['--retire']='HOST,HOST'
  ['--save-plan']='FILE'
  ['--plan']='FILE'
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a PLAN_FLAGS=('--from' '--allow-upgrade' '--no-partition' '--hold-promotions' '--also' '--retire')
readonly -a CHANGES=(
  'prepare_snapshot|||  etcd --data-dir %{RUN_DIR}/copy ... --force-new-cluster ...  (on a copy of etcd/, on loopback only)  [if no backup is restored]'
  'tag_control_plane_image|||  docker tag <image> <its tag>  [if the image here has a digest, but no tag]'
  'stage_restored_data|||  etcdutl snapshot restore %{RUN_DIR}/snapshot.db ... --initial-cluster host-1=https://192.168.104.1:2380 ... --bump-revision 1000000000 --mark-compacted'
  'stage_restored_data|||  {chown,chmod,chcon} ... %{RUN_DIR}/half  (gives the restored data its owner and permissions)'
  'force_new_swarm_cluster||  [if the Swarm has no leader]|  ip rule add pref 1 ipproto udp sport 7946 blackhole  (drops Docker'\''s outgoing gossip during --force-new-cluster)  [if the Swarm has other nodes that may have survived]'
  'force_new_swarm_cluster||  [if the Swarm has no leader]|  ss --kill --tcp state established ...  (connections to the Swarm'\''s manager port)'
  'force_new_swarm_cluster||  [if the Swarm has no leader]|! docker swarm init --force-new-cluster ...  (keeps its addresses, and restarts every container on host-1)'
  'force_new_swarm_cluster||  [if the Swarm has no leader]|  ip rule del pref 1 ipproto udp sport 7946 blackhole  [if the Swarm has other nodes that may have survived]'
  'stop_old_etcd_member|||  docker service scale control-plane_host-1=0'
  'stop_old_etcd_member|||  docker kill <container>  (of control-plane_host-1)'
  'scale_down_hosts|||  docker service scale {control-plane_host-2,control-plane_host-3}=0'
  'flag_recovery_in_progress|||  docker node update --availability active --label-add plan.recovery=<recovery> <node>'
  'stop_database_containers||  [if the Swarm has no leader]|  docker exec ... <container> sh -c ... pg_ctl stop --mode fast ...  (each Postgres on host-1; immediate if a replica hangs, or a primary after its checkpoint)'
  'stop_database_containers||  [if the Swarm has no leader]|  docker kill <container>  (once its Postgres has stopped)'
  'prepare_snapshot||  [rarely, if a backup is restored]|  etcd --data-dir %{RUN_DIR}/copy ... --force-new-cluster ...  (on a copy of etcd/, on loopback only)  [if no backup is restored]'
)
declare IRREVERSIBLE='docker swarm init --force-new-cluster, if the Swarm has lost quorum, which restarts every container on this host.'

# ---- main: the preflight checks, then the steps.

# Exits unless the options are compatible: --save-plan excludes --apply and --plan. Then makes or loads the restore
# plan, and checks that the lost servers are fenced.
preflight() {
  if [[ -n "${OPTIONS['--save-plan']:-}" && -n "${OPTIONS[--apply]:-}${OPTIONS[--plan]:-}" ]]; then
    die 64 '--save-plan only saves a plan, so it cannot be combined with --apply or --plan' 'leave one of them out'
  fi
  require_commands jq
  require_writable_plan_file
  use_bundle_id_of_current_recovery
  if [[ -n "${OPTIONS[--plan]:-}" ]]; then load_saved_plan; else make_new_plan; fi
  require_fencing
  if [[ -n "${OPTIONS[--plan]:-}${HAS_WAITED:-}" ]]; then require_plan_up_to_date; fi
  load_facts_from_restore_plan
  if [[ -n "${OPTIONS['--save-plan']:-}" ]]; then save_restore_plan "${SCRATCH}/restore-plan.json"; fi
}

apply() {
  if is_planned save-snapshot; then
    step "1.1, 1.2 Save and verify a snapshot of ${DATA_DIR}/etcd" prepare_snapshot
  elif is_planned take-backup; then
    # Rarely: a backup is restored
    step "1.1, 1.2 Take the verified snapshot from ${BACKUP_FILE}" prepare_snapshot
  fi
  # Forcing a new Swarm cluster takes this host's databases down until phase 4, so the steps that are slow or may fail
  # come first.
  step '1.3 Tag the Control Plane image, if this host knows it only by digest' tag_control_plane_image
  if is_planned stage-data; then
    step '2.3, 2.4 Restore the snapshot next to the current data' \
      stage_restored_data --bump-revision 1000000000 --mark-compacted
  fi
  require_local_etcd_still_leaderless
  step '1.2 Store the restore plan' store_restore_plan
  # Check again that no other host has begun a recovery. Another operator may have begun one since check.sh ran.
  if is_planned keep-swarm; then
    load_docker_info
    require_no_other_recovery_in_swarm
  fi
  if is_planned force-new-cluster; then
    # When: the Swarm has no leader
    step "1.3 Force a new Swarm cluster with ${HOST} as its only manager" \
      force_new_swarm_cluster "${RESTORE[dockerRoot]}" "${RESTORE[forceNewClusterOptions]}"
  fi
  if is_planned leave-swarm; then run_rare_step new-swarm leave-swarm; fi
  if is_planned create-swarm; then run_rare_step new-swarm create-swarm; fi
  step "1.3 Stop ${SERVICE}" stop_old_etcd_member
  step "1.3 Keep the other servers stopped: ${OTHER_SERVERS[*]}" scale_down_hosts "${OTHER_SERVERS[@]}"
  step '1.3 Label this host as recovering' flag_recovery_in_progress "${RUN_DIR##*/}"
  # Postgres stops last. Swarm restarts it 6 s later, and if etcd is not back by then, Patroni waits another 8 s.
  if is_planned force-new-cluster; then
    # When: the Swarm has no leader
    step '1.3 Shut down Postgres on this host, before Docker kills it' stop_database_containers
  fi
  if is_planned set-address; then run_rare_step new-address set-address; fi
  if is_planned install-credentials; then run_rare_step from-backup install-credentials; fi
  step '1.3 Record that the plan has been applied' save_phase_1_checkpoint
}

# Warns that every container on this host restarts, if the restore plan forces a new Swarm cluster or leaves the Swarm.
describe_effects() {
  if is_planned force-new-cluster || is_planned leave-swarm; then add_irreversible_effect "every container on ${HOST} restarts"; fi
}

# Exits unless check.sh passes. Loads the restore plan that check.sh has made.
make_new_plan() {
  check_cluster
  mv -- "${SCRATCH}/checked.json" "${SCRATCH}/restore-plan.json"
  load_restore_plan "${SCRATCH}/restore-plan.json" 'run this script again'
  RUN_DIR="plan-recovery/${RESTORE[recovery]}"
}

# Exits unless a saved plan is intact, is meant for this host, is less than an hour old, and fits this run's options.
load_saved_plan() {
  local file="${OPTIONS[--plan]}" fix='save a new plan with --save-plan FILE'
  local flag
  load_restore_plan "${file}" "${fix}"
  cat -- "${file}" >"${SCRATCH}/restore-plan.json"
  RUN_DIR="plan-recovery/${RESTORE[recovery]}"
  for flag in "${PLAN_FLAGS[@]}"; do
    if [[ -n "${OPTIONS["${flag}"]:-}" && "${OPTIONS["${flag}"]}" != "${RESTORE["${flag}"]:-}" ]]; then
      die 64 "${flag} differs from the plan in ${file}" "leave it out, or ${fix}"
    fi
    OPTIONS["${flag}"]="${RESTORE["${flag}"]:-}"
  done
  load_phase_1_checkpoint
  if [[ "${APPLIED_PLAN}" == "${RESTORE[checksum]}" ]] && ! is_recovery_abandoned; then
    if ! has_started_restored_cluster; then require_unexpired_plan 'phase 1' "${APPLIED_UPTIME}" "${fix}"; fi
    exit_already_done
  fi
  require_unexpired_plan 'the check' "${RESTORE[uptime]}" "${fix}"
}

# Exits unless a second run of check.sh finds the same facts. Called if time has passed since the restore plan was made.
require_plan_up_to_date() {
  check_cluster
  require_unchanged_situation "${SCRATCH}/restore-plan.json" "${SCRATCH}/checked.json"
}

# Runs check.sh, which writes the restore plan to ${SCRATCH}/checked.json and unpacks any backup in ${SCRATCH}/backup.
check_cluster() {
  local given
  local -a options=()
  given=$(list_given_options --fenced --identity "${PLAN_FLAGS[@]}")
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  if ! is_dry_run; then options+=(--skip-snapshot); fi
  if [[ -z "${OPTIONS['--save-plan']:-}" ]]; then options+=(--skip-forecast); fi # show effects only when saving
  rm -rf -- "${SCRATCH:?}/backup"
  run_check "${options[@]}"
  if [[ ! -e "${SCRATCH}/checked.json" ]]; then exit_already_done; fi # check.sh has found nothing to restore
}

# Exits unless the etcd credentials can be read. Before that check, sets STATE_OF and REVISION_OF for each server, and
# BACKUP_FILE and BACKUP_REVISION, from the restore plan.
load_facts_from_restore_plan() {
  local host state revision
  declare -gA STATE_OF=() REVISION_OF=()
  for host in "${SERVERS[@]}"; do
    read -r state revision <<<"${RESTORE["server:${host}"]}"
    STATE_OF["${host}"]="${state}" REVISION_OF["${host}"]="${revision}"
  done
  BACKUP_FILE="${RESTORE[backupFile]:-}" BACKUP_REVISION="${RESTORE[backupRevision]:-0}"
  if is_planned install-credentials; then
    require_readable_etcd_credentials "${SCRATCH}/backup"
  else
    require_readable_etcd_credentials "${DATA_DIR}"
  fi
}

# Saves the restore plan in the recovery's directory, before etcd is stopped. A repeated phase 1 needs that file:
# check.sh can no longer query etcd by then, and reads its earlier results from the file instead.
store_restore_plan() {
  local effects
  if is_planned repeat-phase-3; then forget_steps rewrite; fi
  run write_file "${RUN_DIR}/restore-plan.json" <"${SCRATCH}/restore-plan.json"
  record_event plan checksum="${RESTORE[checksum]}" rule="${RESTORE[rule]}" steps="${RESTORE[steps]}"
  if [[ -z "${OPTIONS[--plan]:-}" ]]; then return 0; fi
  effects=$(jq -c '.effects[] | {event: "confirmed", subject, effect: .kind, outcome: .text}' "${SCRATCH}/restore-plan.json")
  record_events "${effects}"
}

# Records that the recovery has begun, and stops this host's Control Plane with its embedded etcd.
stop_old_etcd_member() {
  if is_planned create-swarm; then load_docker_info; fi
  require_startable_service
  begin_or_resume_recovery
  record_event decisions hosts="${RESTORE[decisions]}"
  run write_file "${RUN_DIR}/fates" <<<"${RESTORE[decisions]}"
  stop_service
  if is_planned save-snapshot; then require_snapshot_up_to_date; fi
}

# ---- functions

# #### Core ############################################################################################################

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: APPLIED_PLAN, APPLIED_UPTIME, ORIGINAL_DIGEST, PLAN, RECORDED, RECOVERY_ID, RESTORE
# State in $RUN_DIR: before, id, steps, undone
# State in plan-recovery/, on disk or in etcd: seal

# == restore-plan.sh
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Copies a restore plan to the file that --save-plan names.
# Trusted: it writes only the file that the operator has named.
save_restore_plan() {
  local plan="$1"
  cat -- "${plan}" >"${OPTIONS['--save-plan']}"
}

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

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.
#
# Sets: EXIT_HOOKS, HAS_WAITED, OPTIONS
# State in $RUN_DIR: id
# State in plan-recovery/, on disk or in etcd: leader-seen

# == stale-plan.sh
# Stops phases 1 to 4 if the restore plan no longer fits. Each phase begins by running check.sh, which is read-only.

# Runs check.sh with the given options, and exits if it fails.
# Trusted: check.sh is read-only.
run_check() {
  EXIT_HOOKS+=(record_old_cluster_leader)
  run_script_for_phase check.sh --host "${HOST}" "$@" >&3
}

# Exits if this host's etcd has a leader again. Saving a large snapshot takes minutes, and a returning server may have
# restored quorum meanwhile. If the local etcd does not answer, this checks the fenced servers instead. It exits if any
# of them is back, because that server may have restored quorum.
require_local_etcd_still_leaderless() {
  local has_leader absent host listening
  local -a peer_urls=()
  has_leader=$(probe_etcd_has_leader "${CLIENT_URL}")
  if [[ "${has_leader}" == 'yes' ]]; then
    die 78 "${HOST} has an etcd leader again: quorum is not lost" 'start the hosts that are still down'
  elif [[ "${has_leader}" == 'silent' ]]; then
    absent=$(get_other_servers_in_state unreachable)
    for host in ${absent}; do peer_urls+=("${PEER_URL_OF["${host}"]}"); done
    listening=$(get_listening_endpoints 0.3 "${peer_urls[@]}")
    if [[ -n "${listening}" ]]; then exit_for_stale_plan "a fenced server is listening at ${listening%%$'\n'*}"; fi
  fi
}

# Exits unless two runs of check.sh have found the same situation. The arguments are the restore plans of both runs.
require_unchanged_situation() {
  local old_plan="$1" new_plan="$2"
  local change
  change=$(jq_compare_facts -nr "${old_plan}" "${new_plan}")
  if [[ -n "${change}" ]]; then exit_for_stale_plan "${change}"; fi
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

# ==== 6. Quorum =======================================================================================================

# == fencing.sh
# Has the operator confirm that the lost servers are off. To a probe, a network partition looks the same as a power cut.

# Exits unless the operator confirms that each unreachable server is off. This applies even with a saved restore plan,
# because a server may have been switched on since the plan was saved. Sets HAS_WAITED if the operator was prompted.
require_fencing() {
  local servers="${RESTORE[fence]:-}" host
  local -a unconfirmed=()
  for host in ${servers}; do
    if ! is_listed "${host}" "${OPTIONS[--fenced]:-}"; then unconfirmed+=("${host}"); fi
  done
  if ((${#unconfirmed[@]} == 0)); then
    return
  elif is_dry_run && can_prompt_operator; then
    request_prompt_for_option --fenced "${unconfirmed[*]}"
  elif is_dry_run; then
    info "You will be asked to confirm that the unreachable servers are off, unless you add --fenced ${servers// /,}"
  elif is_run_by_recover_sh && ! can_prompt_operator; then
    die 78 "${unconfirmed[0]} is not confirmed as fenced" "power off or isolate ${unconfirmed[*]}, then add --fenced ${servers// /,}"
  else
    confirm_fencing "${unconfirmed[*]}" "add --fenced ${servers// /,}"
    OPTIONS[--fenced]="${servers// /,}" HAS_WAITED='yes'
  fi
}

# Asks the operator to confirm that each given server is off, by typing the server's name. Exits if the operator
# declines. Servers that share a zone are confirmed together, by typing the zone's name.
# Decides: whether a server counts as off.
confirm_fencing() {
  local servers="$1" retry="$2"
  local groups group name host machines verb pronoun question
  local -a questions
  warn 'if the unreachable servers are running behind a network partition, a recovery causes split brain'
  groups=$(group_hosts_by_zone "${servers}")
  mapfile -t questions <<<"${groups}"
  for group in "${questions[@]}"; do
    name="${group%% *}" machines='' verb='Is' pronoun='it'
    for host in ${group#* }; do
      if [[ -n "${machines}" ]]; then machines+=' and ' verb='Are' pronoun='them'; fi
      machines+="${host}${FORMER_ADDRESS_OF["${host}"]:+" at its former address, ${FORMER_ADDRESS_OF["${host}"]},"}"
    done
    question="${verb} ${machines} powered off or isolated, with nobody else recovering ${pronoun}? To confirm, type ${name}:"
    if ! ask_to_confirm "${name}" "${question}"$'\n'; then
      die 78 "${name} is not confirmed as fenced" "power ${pronoun} off or isolate ${pronoun}, then ${retry}"
    fi
  done
}

# == compare-facts.jq

# Describes the first difference between two restore plans, comparing the facts that check.sh found on the
# hosts. Ignores timestamps, and the list of databases, which only serves to predict the outcome. A change
# to that list is still noticed, because it raises etcd's revision.
# Decides: whether a restore plan still holds.
jq_compare_facts() {
  jq '
    def describe_host: "\(.state // "unknown")\(if .revision then " at revision \(.revision)" else "" end)";

    [inputs.facts | del(.uptime, .time, .databases)] as [$old, $new]
    | first(
      (select($old.progress != $new.progress or $old.earlier != $new.earlier) | "a recovery script has run on this host"),
      ([$old, $new | .servers + .clients] | transpose[]
        | select(.[0].state != .[1].state or .[0].revision != .[1].revision)
        | "\(.[0].id) was \(.[0] | describe_host), and is now \(.[1] | describe_host)"),
      (($old | keys[]) as $name | select($old[$name] != $new[$name])
        | "the fact \"\($name)\" was \($old[$name] | tojson), and is now \($new[$name] | tojson)"))' "$@"
}

# ==== 9. Restore ======================================================================================================
# Chooses the data to recover from, this host's own or a backup, and restores it beside the original. A snapshot of
# this host's data is taken from a copy, so the original stays as it is.
#
# Sets: COPIED_DIGEST, ETCD_PID, EXIT_HOOKS, IS_SNAPSHOT_VERIFIED
# State in $RUN_DIR: copy, etcd.log, half, new, revision, saving.db, snapshot.db, source, source-member

# == snapshot.sh

# Writes RUN_DIR/snapshot.db, the etcd snapshot for phase 2 to restore. It comes from this host's data or from a backup.
# Also saves the snapshot's revision in RUN_DIR/revision, and its origin in RUN_DIR/source.
prepare_snapshot() {
  local candidate="${RUN_DIR}/saving.db" origin="${DATA_DIR}/etcd" revision=0 report backups
  EXIT_HOOKS+=(remove_working_copies)
  remove_working_copies
  run mkdir -p -- "${RUN_DIR}"
  if is_planned save-snapshot; then
    # When: no backup is restored
    snapshot_local_etcd_data "${candidate}"
    report=$(get_snapshot_status "${candidate}")
    revision=$(jq -R 'fromjson? | objects | select(has("totalKey")).revision' <<<"${report}")
    if [[ ! "${revision}" =~ ^[0-9]+$ ]]; then die_of_unusable_data "the snapshot of etcd/ is damaged: ${report%%$'\n'*}"; fi
  fi
  # Use the backup if its revision is higher. The restore plan includes both this host's data and a backup when check.sh
  # could not tell which is newer.
  if is_planned take-backup && ((BACKUP_REVISION > revision)); then
    run_rare_step from-backup take-backup
    origin="${BACKUP_FILE}" revision="${BACKUP_REVISION}"
  fi
  # Let a later restore in this script skip the checksum test if the checksum has just been computed. That is the case
  # for a snapshot of this host's data, and for a snapshot from a backup archive.
  # shellcheck disable=SC2034  # not every script restores
  if [[ "${origin}" == "${DATA_DIR}/etcd" || -e "${SCRATCH}/backup/decoders" ]]; then IS_SNAPSHOT_VERIFIED='yes'; fi
  require_no_newer_data_elsewhere "${revision}"
  if is_planned save-snapshot; then
    backups=$(list_backups_in_restore_plan)
    if [[ -z "${RESTORE[--from]:-}" ]]; then require_no_newer_backup "${revision}" "${backups}"; fi
    report_possible_etcd_data_loss "${revision}"
  fi

  # The snapshot is about to be replaced, so delete the restored data and the progress of any earlier attempt.
  forget_steps prepare restore rewrite
  run rm -rf -- "${RUN_DIR:?}/new"
  run mv -T -- "${candidate}" "${RUN_DIR}/snapshot.db"
  run write_file "${RUN_DIR}/revision" <<<"${revision}"
  if [[ "${origin}" != "${DATA_DIR}/etcd" ]]; then
    run write_file "${RUN_DIR}/source-member" <<<"${RESTORE[backupMember]:-}"
  fi
  run write_file "${RUN_DIR}/source" <<<"${origin}"
}

# Deletes the temporary copies of etcd's data that phases 1 and 2 make.
# Trusted: they are only copies.
remove_working_copies() { run rm -rf -- "${RUN_DIR:?}/copy" "${RUN_DIR:?}/half" "${RUN_DIR:?}"/saving.db*; }

# == own-data.sh

# Writes a snapshot of this host's etcd data to a file. etcd's own snapshot command needs quorum. So a temporary
# one-member etcd starts on a copy of the data, and brings the database file up to date from the write-ahead log.
# Appending a SHA-256 then turns that file into a snapshot, which is much faster than "etcdctl snapshot save".
snapshot_local_etcd_data() {
  local file="$1"
  local copy="${RUN_DIR}/copy"
  copy_leaderless_etcd_data "${copy}"
  # Change: etcd --data-dir ${copy} ... --force-new-cluster ... (on a copy of etcd/, on loopback only)
  until start_temporary_etcd "${RUN_DIR}/etcd.log" "${copy}" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    --force-new-cluster; do
    skip_newest_raft_snapshot "${copy}"
  done
  if [[ "${STATE_OF["${HOST}"]}" != 'running' ]]; then require_etcd_servers_in_inventory; fi
  require_no_local_corrupt_alarm
  shut_down_temporary_etcd
  run mv -T -- "${copy}/member/snap/db" "${file}"
  run append_checksum "${file}"
  run rm -rf -- "${copy:?}"
}

# Stops the temporary etcd cleanly, so that it flushes every change to the database file. Status 143 also means success,
# because etcd ends a clean shutdown by sending itself SIGTERM.
# Trusted: it signals only processes that this script has started.
shut_down_temporary_etcd() {
  local status=0 terminated=143
  kill -TERM "${ETCD_PID}" 2>/dev/null || true
  wait_for "${DEADLINE_TRANSFER}" 'the temporary etcd to shut down' \
    'restore a backup instead: bash recover.sh --from FILE' exited probe_process "${ETCD_PID}"
  wait "${ETCD_PID}" 2>/dev/null || status=$?
  ETCD_PID=''
  if ((status != 0 && status != terminated)); then
    die 75 "the temporary etcd did not shut down cleanly: status ${status}" \
      "check ${DATA_DIR}/${RUN_DIR}/etcd.log and the free disk space, then run this script again"
  fi
}

# Copies this host's etcd data directory, and sets COPIED_DIGEST to the digest of the copied data. Retries if the data
# changed meanwhile. etcd can keep running, because an etcd without a leader writes only when it restarts.
# Changes for its caller: replaces the given copy.
copy_leaderless_etcd_data() {
  local copy="$1"
  local digest stop_command
  for _ in 1 2 3; do
    COPIED_DIGEST=$(get_data_digest etcd)
    run rm -rf -- "${copy:?}"
    run cp -a --reflink=auto -- etcd "${copy}"
    digest=$(get_data_digest etcd)
    if [[ "${digest}" == "${COPIED_DIGEST}" ]]; then return; fi
  done
  stop_command=$(get_stop_command)
  die 75 'etcd/ kept changing while it was being copied' \
    "run this script again; if it happens again, stop the Control Plane first: ${stop_command}"
}

# Renames the newest Raft snapshot in the copied data, so that the temporary etcd can start on the next attempt. After a
# power cut, etcd's database file can be older than that snapshot, and etcd then refuses to start. Without the snapshot,
# etcd replays its write-ahead log instead. Exits if etcd failed for any other reason.
# Changes for its caller: renames a file in the given copy.
skip_newest_raft_snapshot() {
  local copy="$1"
  local failure newest
  failure=$(get_etcd_fatal_error "${RUN_DIR}/etcd.log")
  require_etcd_error_about_data "${failure}"
  newest=$(find "${copy}/member/snap" -name '*.snap' | sort | tail -n 1)
  if [[ -z "${newest}" || "${failure}" != *snapshot* ]]; then
    die_of_unusable_data "etcd cannot read this host's data: ${failure}"
  fi
  info "etcd reports: ${failure}. Retrying on the copied data without the Raft snapshot ${newest##*/}"
  run mv -- "${newest}" "${newest}.aside"
}

# Exits if the Control Plane knows a server that the inventory lacks. The list of hosts comes from the temporary etcd,
# because the preflight checks cannot read it while this host's etcd is down.
require_etcd_servers_in_inventory() {
  local root keys key host mode
  root=$(get_etcd_key_prefix)
  keys=$(etcdctl_timed get --prefix --keys-only "${root}/hosts/")
  for key in ${keys}; do
    host="${key##*/}"
    if is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    mode=$(get_control_plane_etcd_value "/hosts/${host}" | jq -r '.etcd_mode // ""')
    # Old Control Plane releases do not record etcd_mode. It is then enough that the inventory lists the host.
    if [[ -z "${mode}" ]] && is_one_of "${host}" "${HOSTS[@]}"; then continue; fi
    if [[ "${mode}" != 'client' ]]; then require_server_in_inventory "${host}"; fi
  done
}

# Exits if etcd has raised a CORRUPT alarm about this host's data. An alarm that names no member could be about any
# server, so the operator may override that alarm with --from. The check must come before the restore: an alarm names a
# member ID, and the restore changes this host's ID. Phase 3 later disarms all alarms.
require_no_local_corrupt_alarm() {
  local alarms member
  if ! alarms=$(retry_once etcdctl_timed alarm list); then
    shut_down_temporary_etcd # this reports the error if etcd has crashed
    die 75 'could not list the alarms of the temporary etcd' 'run this script again'
  fi
  if [[ "${alarms}" != *CORRUPT* ]]; then return 0; fi
  member=$(get_decimal_member_id "${HOST}")
  if [[ "${alarms}" == *"memberID:${member} alarm:CORRUPT"* ]]; then
    die 78 "etcd has a CORRUPT alarm about the data of ${HOST}" \
      'recover on another server, or restore a backup from before the alarm: bash recover.sh --from FILE'
  elif may_member_be_corrupt "${member}" "${alarms}" && [[ -z "${RESTORE[--from]:-}" ]]; then
    die 78 "etcd has a CORRUPT alarm, and could not tell which member's data is wrong" \
      "restore a backup from before the alarm with --from FILE. To use this host's data anyway, run: bash recover.sh --from ${DATA_DIR@Q}/etcd"
  fi
}

# Exits if etcd/ has gained new revisions since phase 1 copied it. That happens if the cluster briefly regains quorum
# before the Control Plane is stopped.
require_snapshot_up_to_date() {
  local digest revision
  digest=$(get_data_digest etcd)
  if [[ "${digest}" == "${COPIED_DIGEST}" ]]; then return; fi
  if ! revision=$(get_snapshot_revision etcd/member/snap/db); then
    die 75 'could not tell whether the data in etcd/ has changed since it was copied' 'run this script again'
  fi
  if ((revision > $(<"${RUN_DIR}/revision"))); then exit_for_stale_plan "etcd/ has advanced to revision ${revision}"; fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: ETCDCTL_ENDPOINTS, ETCD_PID, EXIT_HOOKS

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

# Exits unless damaged data is what made the temporary etcd fail. Other causes, such as low memory, end the script.
require_etcd_error_about_data() {
  local failure="$1"
  local files='wal|snap|database|backend|bucket|raft|member|version'
  local damage='panic|fault address|crc|checksum|corrupt|marshal|eof|out of range'
  if [[ -z "${failure}" ]]; then
    die 75 'the temporary etcd exited without reporting an error' \
      'check the free memory, and dmesg for a process that was killed; then run this script again'
  elif is_out_of_resources_error "${failure}"; then
    die 75 "the temporary etcd lacks memory or another resource: ${failure}" \
      'check free -m, df and ulimit -a, then run this script again. This does not mean that the data is damaged'
  elif is_permission_or_io_error "${failure}" || [[ ! "${failure,,}" =~ ${files}|${damage} ]]; then
    die 75 "the temporary etcd failed: ${failure}" \
      'correct the cause, then run this script again. Only if the error is about damaged data, see damaged-data.md'
  fi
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

# ==== 6. Quorum =======================================================================================================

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
# Sets: EXIT_HOOKS, HAS_MUTED_GOSSIP

# == images.sh
# Makes sure that container images are available, even without a registry or with pulls disabled. See no-registry.md.

# Tags the Control Plane's image on this machine, so that its service can start without a registry. The service then
# needs a local image named NAME:TAG. But Swarm pulls images by digest, which leaves them untagged. If tagging fails,
# this only warns, because most hosts have a registry.
tag_control_plane_image() {
  local image
  if image=$(retry_once probe_control_plane_image); then
    tag_image "${image}"
  else
    warn "could not check that the image of ${SERVICE} has its tag. Without a registry, the service needs that tag to start: see no-registry.md"
  fi
}

# Tags the local image NAME:TAG@DIGEST as NAME:TAG. If NAME:TAG already points to another image, warns and leaves the
# tag alone: the operator may have pulled that image for an upgrade.
tag_image() {
  local image="$1" tag="${1%@*}"
  local pinned_id tagged_id
  if [[ "${image}" != *@* ]] || ! has_image_tag "${image}" || ! has_image "${image}"; then return 0; fi
  if ! has_image "${tag}"; then
    # When: the image here has a digest, but no tag
    # Change: docker tag <image> <its tag>
    if run docker_once tag "${image}" "${tag}"; then
      narrate "Tagged the image of ${SERVICE} as ${tag}, so that it also starts without a registry"
    else
      warn "could not tag the image of ${SERVICE}. Run: docker tag ${image} ${tag}"
    fi
    return
  fi
  pinned_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${image}")
  tagged_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${tag}")
  if [[ "${pinned_id}" != "${tagged_id}" ]]; then
    warn "${tag} on this machine is not the image that ${SERVICE} runs, so a deploy could change the version of the Control Plane. Unless you are upgrading, run: docker tag ${image} ${tag}"
  fi
}

# ==== 9. Restore ======================================================================================================

# == restore.sh

# Restores the snapshot into RUN_DIR/new. It works in a temporary directory, so `new` never has incomplete data.
stage_restored_data() {
  local -a restore_options=("$@")
  local staging="${RUN_DIR}/half"
  run rm -rf -- "${staging:?}"
  # Change: etcdutl snapshot restore ${RUN_DIR}/snapshot.db ... --initial-cluster ${HOST}=${PEER_URL} ... $*
  restore_snapshot "${RUN_DIR}/snapshot.db" "${staging}" "${restore_options[@]}"
  set_restored_data_owner "${staging}"
  run flush_tree_to_disk "${staging}"
  run mv -T -- "${staging}" "${RUN_DIR}/new"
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

# == force-new-cluster.sh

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

# Makes this machine the Swarm's only manager. `option_list` is the output of list_force_new_cluster_options.
force_new_swarm_cluster() {
  local docker_root="$1" option_list="$2"
  local is_forced='yes'
  local -a settings
  read -ra settings <<<"${option_list}"
  # When: the Swarm has other nodes that may have survived
  if ((${#CLIENTS[@]} > 0 || ${#SERVERS[@]} > 3)); then mute_gossip; fi
  close_manager_connections "${docker_root}"
  # The command is not retried: even after a timeout it may still take effect, and a second run would restart the
  # containers again.
  # Irreversible: docker swarm init --force-new-cluster ... (keeps its addresses, and restarts every container on ${HOST})
  if ! run docker_once swarm init --force-new-cluster "${settings[@]}"; then
    warn "could not force a new Swarm cluster: $(<"${SCRATCH}/output")"
    is_forced='no'
  fi
  poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader \
    || die_timed_out "timed out after $((DEADLINE_SWARM * WAIT_FACTOR)) s waiting for a Swarm leader" \
      "make sure that ${docker_root} has room, \
systemctl restart docker, then run this script again. The last resort is a new Swarm: docker swarm leave --force"
  load_docker_info
  # When: the Swarm has other nodes that may have survived
  unmute_gossip
  # If --force-new-cluster has failed, another host may be the Swarm's leader, and somebody may be recovering there.
  # Exit in that case, because this script would go on to stop that host's Control Plane.
  if [[ "${is_forced}" == 'no' ]]; then require_no_other_recovery_in_swarm; fi
}

# Kills the connections to the Swarm's manager port. Otherwise Docker would wait 8 s for the lost Swarm nodes to
# disconnect. The surviving nodes reconnect. A failure is ignored: this only saves time, and some kernels cannot do it.
close_manager_connections() {
  local docker_root="$1"
  local port
  port=$(jq -r '.ListenAddr // "" | (capture(":(?<port>[1-9][0-9]*)$").port // 2377)' \
    "${docker_root}/swarm/docker-state.json")
  # Change: ss --kill --tcp state established ... (connections to the Swarm's manager port)
  run ss --kill --tcp state established "sport = :${port}" || true
}

# Shuts down each Postgres on this host cleanly, so that it needs no crash recovery. Docker would usually kill Postgres
# after --force-new-cluster: it gives a container only 10 s to stop, and without etcd, Patroni hangs for that long.
# An early stop also saves time. Swarm waits before it restarts a container, and that wait now passes in phases 2 to 4.
stop_database_containers() {
  local containers
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres)
  query_each_in_parallel "${containers}" stop_database_container
}

# Stops the Postgres in one container. Kills the container only if Postgres is known to have stopped, and otherwise
# leaves it for Docker to stop. Waits only briefly, because the other databases are down meanwhile.
# If a fast shutdown takes over 1 s, this switches to an immediate shutdown, but only where the next start stays cheap:
#   - on a replica, which can hang looking up its lost primary. It just replays the WAL since its last restartpoint
#   - on a primary that has written its shutdown checkpoint, and can hang archiving WAL. It has no WAL to replay
stop_database_container() {
  local id="$1"
  local status=0 not_running=3
  local is_replica='test -e /opt/pgedge/data/pgdata/standby.signal'
  local is_shut_down='LC_ALL=C pg_controldata | grep -q "state: *shut down"'
  local stop='for second in 1 2; do pg_ctl stop --mode fast --timeout 1 && break;'
  stop+=" if ${is_replica} || ${is_shut_down}; then pg_ctl stop --mode immediate --timeout 1; break; fi; done"
  # Change: docker exec ... <container> sh -c ... pg_ctl stop --mode fast ... (each Postgres on ${HOST}; immediate if a replica hangs, or a primary after its checkpoint)
  run with_timeout 5 'docker' exec --env PGDATA=/opt/pgedge/data/pgdata "${id}" \
    sh -c "${stop}; pg_ctl status" || status=$?
  # Change: docker kill <container> (once its Postgres has stopped)
  if ((status == not_running)); then run docker_once kill "${id}" || true; fi # the container may have just exited
}

# == gossip.sh
# Works around a side effect of "docker swarm init --force-new-cluster", which can cut this host's databases off from
# those on other hosts for up to 90 s.
#
# That command restarts Docker's network agent, which announces over Swarm's gossip protocol that it is leaving.
# After that announcement, the other Swarm nodes try to reconnect only once a minute. Without it, they try every second.
# So these functions block the announcement with a temporary routing rule.

# Adds a routing rule that drops Docker's outgoing gossip. The other Swarm nodes then miss this node's announcement that
# it is leaving, and so reconnect sooner. A failure is ignored, as it only costs time. A reboot removes the rule.
mute_gossip() {
  if ! has_port_routing_rule_support; then return 0; fi
  EXIT_HOOKS+=(unmute_gossip)
  if is_gossip_muted; then return 0; fi
  # Change: ip rule add pref 1 ipproto udp sport 7946 blackhole (drops Docker's outgoing gossip during --force-new-cluster)
  if run ip rule add pref 1 ipproto udp sport 7946 blackhole; then HAS_MUTED_GOSSIP='yes'; fi
}

# Removes the routing rule that mute_gossip has added, so that Docker's gossip reaches the other Swarm nodes again.
unmute_gossip() {
  if ! is_gossip_muted; then return 0; fi
  # Change: ip rule del pref 1 ipproto udp sport 7946 blackhole
  run ip rule del pref 1 ipproto udp sport 7946 blackhole
  HAS_MUTED_GOSSIP='no'
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: DOCKER_INFO, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER

# == swarm/service.sh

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

# Sets the label plan.recovery on this Swarm node, which tells other hosts that a recovery is in progress here.
flag_recovery_in_progress() {
  local recovery="$1"
  local node
  node=$(get_docker_info .Swarm.NodeID)
  # Change: docker node update --availability active --label-add plan.recovery=<recovery> <node>
  run docker_retry node update --availability active --label-add "plan.recovery=${recovery}" "${node}"
}

# == swarm/start-guard.sh

# Stops the Control Planes of the given hosts, by scaling their Swarm services to 0.
scale_down_hosts() {
  local deployed host
  local -a scales=()
  deployed=$(get_hosts_with_swarm_service "$@")
  for host in ${deployed}; do scales+=("${SERVICE_OF["${host}"]}=0"); done
  # Change: docker service scale ${SERVICE_OF[$@]}=0
  if ((${#scales[@]} > 0)); then run docker_retry service scale --detach "${scales[@]}"; fi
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
# Makes sure that the operator has confirmed each effect of a script, such as "host-2 is removed". recover.sh shows the
# effects that a dry run finds. With --apply, the script works them out again, and stops if one is new.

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

# Tells the operator that data is lost or at risk, and records it.
report_data_loss() {
  local label="$1" text="$2"
  info "${label}: ${text}"
  record_event loss text="${text}"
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

# Flushes the contents of files, or the entries of directories, so that they survive a power cut.
flush_to_disk() { with_timeout 600 sync --data -- "$@"; }

flush_tree_to_disk() {
  local directory="$1"
  with_timeout 600 find "${directory}" -exec sync --data -- '{}' +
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

# Reads a line that the operator types, with the arguments of `read`. Fails at end of input, or after an hour.
read_typed_line() {
  local question status=0
  # Lock a file during the prompt, so that other scripts can tell that this script is waiting for an answer.
  if [[ -n "${SHARED_SCRATCH:-}" ]]; then
    exec {question}>"${SHARED_SCRATCH}/question"
    echo "${BASHPID}" >&"${question}"
    take_lock 10 "${question}" || return
  fi
  notify_heartbeat "question ${BASHPID}"
  read -rt 3600 "$@" || status=$?
  notify_heartbeat output
  if [[ -n "${question:-}" ]]; then exec {question}>&-; fi
  return "${status}"
}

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

# Prompts the operator, and succeeds if the answer is the given word. On a terminal, asks until it is that word or "no".
ask_to_confirm() {
  local word="$1" prompt="$2"
  local typed
  printf '%s' "${prompt}" >&3
  while read_typed_line typed && [[ "${typed}" != "${word}" && -t 0 ]] && ! is_answer_no "${typed}"; do
    printf 'That is neither %s nor no.\n%s' "${word}" "${prompt}" >&3
  done
  [[ "${typed}" == "${word}" ]]
}

is_answer_no() {
  local typed="$1"
  is_one_of "${typed,,}" n no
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

# Saves the known address changes in plan-recovery/addresses, for later scripts.
record_new_addresses() {
  local moves
  if ! has_any_address_changed && [[ -z "${SAVED_ADDRESS_CHANGES}" ]]; then return 0; fi
  moves=$(list_address_changes)
  if [[ "${moves}" != "${SAVED_ADDRESS_CHANGES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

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

# == alarms.sh
# etcd raises a CORRUPT alarm when its members have different data. The alarm has the faulty member's ID in decimal,
# unless etcd cannot tell which member is faulty.

# Prints the ID of a server's etcd member in decimal, as it appears in an alarm.
get_decimal_member_id() {
  local host="$1"
  local id
  id=$(get_etcd_members | awk -v name="${host}" '$4 == name "" { print $1 }')
  [[ -n "${id}" ]] && printf '%u\n' "0x${id}"
}

# Succeeds if the output of "etcdctl alarm list" has a CORRUPT alarm that may be about the given member. If the member's
# ID is unknown (empty), any CORRUPT alarm counts.
may_member_be_corrupt() {
  local member="$1" alarms="$2"
  local alarm
  while IFS= read -r alarm; do
    if [[ "${alarm}" != *CORRUPT* ]]; then continue; fi
    if [[ -z "${member}" || ! "${alarm}" =~ memberID:([1-9][0-9]*) || "${BASH_REMATCH[1]}" == "${member}" ]]; then
      return 0
    fi
  done <<<"${alarms}"
  return 1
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

# Prints ID, PEER_URL, `voter` or `learner`, and NAME for each etcd member. A member that has never started has no name,
# and is listed as a learner. This parses etcdctl's text output rather than JSON, because jq rounds 64-bit IDs.
get_etcd_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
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

# Prints the first fatal error in the log of the temporary etcd, if there is one.
get_etcd_fatal_error() {
  local log_file="$1"
  jq -nRr 'first(inputs | select(test("^(panic|fatal error): ")),
    (fromjson? | objects | select(.level | IN("panic", "fatal")) | "\(.msg): \(.error // "")"))' "${log_file}"
}

get_snapshot_revision() {
  local file="$1"
  local report
  report=$(with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot status -w json -- "${file}") || return
  jq -ne 'input.revision | numbers' <<<"${report}"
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

# Prints the other servers that were in the given state when they were last probed.
get_other_servers_in_state() {
  local state="$1"
  local other
  for other in "${OTHER_SERVERS[@]}"; do
    if [[ "${STATE_OF["${other}"]:-}" == "${state}" ]]; then echo "${other}"; fi
  done | paste -sd ' '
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

# Caches the output of "docker info" in DOCKER_INFO, because that command can take 20 s while the Swarm has no leader.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

# Prints the IDs of the running containers of this host's Control Plane.
get_control_plane_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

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

# == swarm/power-cut.sh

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

# == swarm/registry.sh

# Succeeds if an image reference has a tag. A colon before the last slash belongs to the registry's port.
has_image_tag() {
  local name="${1%@*}"
  [[ "${name##*/}" == *:* ]]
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

# Exits if the Control Plane's service could not start on this machine, or would use another data directory than the
# inventory's. This repeats a preflight check, which is skipped while the Swarm has no leader.
require_startable_service() {
  local service container
  service=$(docker_retry service inspect "${SERVICE}")
  container=$(jq_describe_planned_container -c <<<"${service}")
  require_container_matches_inventory "${container}"
  require_placement_matches_host "${service}"
}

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

# == swarm/start-guard.sh

# Prints each given host that has a Swarm service. A removed host may have none, because its service can be deleted.
get_hosts_with_swarm_service() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

# == zones.sh
# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from plan.json
# at run time, so that renaming a zone does not change any reviewed script.

# Groups hosts by zone for a prompt, and prints a line NAME HOST... for each group. NAME is the zone that the hosts
# share. Any other host is a group by itself, and NAME is that host. Zones and hosts never have the same name. If
# plan.json is missing, every host is a group by itself.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}

# == group-by-zone.jq

# Groups the space-separated $hosts by zone, for group_hosts_by_zone. Reads the zones from plan.json, if that
# exists. The groups are ordered by the position of their first host in $hosts.
jq_group_by_zone() {
  jq '
    ([inputs.cluster.hosts[] | {(.id): .zone}] | add) as $zone_of
    | $hosts / " " | to_entries | group_by($zone_of[.value] // .value) | sort_by(.[0].key)[] | map(.value)
    | [if length > 1 then $zone_of[first] else first end] + . | join(" ")' "$@"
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

remove_outdated_seal() {
  if [[ -e plan-recovery/seal ]]; then run rm -- plan-recovery/seal; fi
}

# == phases.sh
# Lets phases 2 to 4 verify that nothing has changed since phase 1. For that, phase 1 ends by saving a checkpoint: the
# restore plan's checksum, the uptime, and a digest of the original etcd data.

# Saves what phases 2 to 4 check later: the restore plan's checksum, the uptime, and the original data's digest.
save_phase_1_checkpoint() {
  local original digest uptime
  original=$(get_original_data_dir)
  digest=$(get_data_digest "${original}")
  uptime=$(get_uptime)
  record_step prepare "${RESTORE[checksum]} ${uptime} ${digest}"
  remove_outdated_seal
}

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

# Exits unless any file named by --save-plan can be created, or is empty. Somebody may have approved an earlier plan there.
require_writable_plan_file() {
  local file="${OPTIONS['--save-plan']:-}"
  if [[ -z "${file}" ]]; then
    return 0
  elif [[ ! -e "${file}" ]]; then
    if [[ ! -d "${file%/*}/" || ! -w "${file%/*}/" ]]; then
      die 64 "cannot create ${file}" 'give --save-plan a file in a writable directory'
    fi
  elif [[ ! -f "${file}" || -s "${file}" ]]; then
    die 64 "${file} exists already" 'give --save-plan another file name'
  fi
}

# Succeeds if the restore plan includes the given step.
is_planned() {
  local step="$1"
  is_listed "${step}" "${RESTORE[steps]}"
}

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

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

# Prints a new ID for the recovery in RUN_DIR. The ID has a random suffix because the directory's name, PLAN-N, is not
# unique: a rebuilt machine counts from 1 again.
generate_recovery_id() {
  local random
  random=$(openssl rand -hex 6)
  echo "${RUN_DIR##*/}.${PLAN_FAMILY}${random}"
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

# Begins a recovery in RUN_DIR under a new ID, or continues the one that has already begun there.
begin_or_resume_recovery() {
  if has_recovery_file id; then RECOVERY_ID=$(<"${RUN_DIR}/id"); else RECOVERY_ID=$(generate_recovery_id); fi
  create_recovery_dir
}

# Succeeds if RUN_DIR belongs to the recovery RECOVERY_ID, and that recovery has not been abandoned.
is_recovery_dir_current() {
  has_recovery_file id && [[ "$(<"${RUN_DIR}/id")" == "${RECOVERY_ID}" ]] && ! is_recovery_abandoned
}

# Creates RUN_DIR for the recovery RECOVERY_ID, unless it already belongs to that recovery. Marks all earlier recoveries
# on this host as superseded, so that they can no longer be resumed or rolled back.
create_recovery_dir() {
  local directory suffix
  if is_recovery_dir_current; then return; fi
  if has_recovery_file id; then
    suffix=$(openssl rand -hex 4)
    run mv -T -- "${RUN_DIR}" "${RUN_DIR}.earlier.${suffix}"
  fi
  for directory in plan-recovery/*-*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ "${directory}" != "${RUN_DIR}" && (-e "${directory}/id" || -d "${directory}/before") ]]; then
      RUN_DIR="${directory}" record_step_once superseded
    fi
  done
  run mkdir -p -- "${RUN_DIR}"
  run write_file "${RUN_DIR}/id" <<<"${RECOVERY_ID}"
}

# == set-aside.sh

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

# Withdraws the given steps from the record, so that they run again.
forget_steps() {
  local name
  for name in "$@"; do
    if has_recorded_step "${name}"; then run append_line "${RUN_DIR}/steps" "${name} forgotten"; fi
  done
}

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

# Exits because the restore plan is out of date. An interactive recover.sh then makes a new plan for confirmation.
exit_for_stale_plan() {
  local change="$1" fix='run this script again'
  if can_prompt_operator && ! is_dry_run; then exit_to_confirm_again "${change}"; fi
  if [[ -n "${OPTIONS[--plan]:-}" ]]; then fix='save a new plan with --save-plan FILE. The work done so far is kept'; fi
  die 75 "this has changed since the restore plan was made: ${change}" "${fix}"
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.

# == archive.sh
# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db. A bare etcd
# snapshot is a backup too, but contains no certificates or configuration.

# Prints etcdutl's report on a snapshot, or etcdutl's error message if the snapshot is damaged. A crash counts as damage
# too, because a damaged page can make etcd's database library panic or read beyond the end of the file.
get_snapshot_status() {
  local file="$1"
  local header='invalid database|file size too small|checksum error|version mismatch'
  local content='integrity check failed|nil bucket|bucket key iteration|panic: |unexpected fault address'
  get_output_allowing_failure "^[12] .*(${header}|${content})" \
    with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot status -w json -- "${file}"
}

# ==== 8. Swarm ========================================================================================================

# == gossip.sh

# Succeeds if the kernel supports routing rules that match a port. Before 4.17, Linux ignores a rule's protocol and
# port, and would drop every packet.
has_port_routing_rule_support() {
  local release
  release=$(uname -r) || abort
  [[ "${release}" =~ ^([0-9]+)\.([0-9]+) ]] || return
  ((BASH_REMATCH[1] > 4 || (BASH_REMATCH[1] == 4 && BASH_REMATCH[2] >= 17)))
}

# Succeeds if the routing rule that drops Docker's gossip is in place. Asks the kernel even if this script has not added
# the rule, because a killed script may have left it behind.
is_gossip_muted() {
  local rules
  if [[ "${HAS_MUTED_GOSSIP:-}" == 'yes' ]]; then return 0; fi
  rules=$(get_output_allowing_failure 'dump terminated|not supported|does not take any arguments' ip rule list pref 1) || abort
  [[ "${rules}" == *7946*blackhole* ]]
}

# == images.sh

has_image() {
  local image="$1"
  is_successful '^1 .*(no such (image|object)|invalid reference)' retry_once docker_once image inspect "${image}"
}

# Prints the image of this host's latest Control Plane container, or nothing if there is no container. This also works
# on a Swarm worker.
probe_control_plane_image() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  if [[ -n "${id}" ]]; then docker_once inspect --format '{{.Config.Image}}' "${id}"; fi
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

# == own-data.sh

# Prints whether a process is `running` or has `exited`.
probe_process() {
  local pid="$1"
  if [[ -d "/proc/${pid}" ]]; then echo running; else echo exited; fi
}

append_checksum() {
  local file="$1"
  openssl dgst -sha256 -binary -out "${SCRATCH}/checksum" "${file}" && cat -- "${SCRATCH}/checksum" >>"${file}" \
    && flush_to_disk "${file}"
}

# Tells the operator that the restore loses any etcd change after the given revision.
report_possible_etcd_data_loss() {
  local revision="$1"
  local discarded
  discarded=$(sed -n 's/.*discarding uncommitted.*entries":\([0-9]*\).*/\1/p' "${RUN_DIR}/etcd.log")
  report_data_loss 'At risk' "any change after revision ${revision} that only the lost servers committed (unconfirmed log entries here: ${discarded:-0})"
}

# == snapshot.sh

# Prints the revision, creation time and path of each local backup that the restore plan lists.
list_backups_in_restore_plan() {
  jq -r '.facts.backups[] | "\(.revision // "unknown")\t\(.created // "unknown")\t\(.path)"' "${SCRATCH}/restore-plan.json"
}

# Exits because etcd cannot use this host's data, and offers the backups that check.sh has found.
# Rarely: this host's data cannot be used
die_of_unusable_data() {
  local problem="$1"
  local backups
  backups=$(list_backups_in_restore_plan)
  die_offering_backups "${problem}" "${backups}" "${RESTORE[fileRevision]:-}"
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
