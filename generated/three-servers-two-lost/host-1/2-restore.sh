#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-1/2-restore.sh: restore the snapshot on host-1 (phase 2)
#
# Cluster acme. Run as root on host-1 (192.168.104.1), if that is the recovery host.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# Phase 1 has usually restored the snapshot with etcdutl already. This script then only moves the result into place.
# etcdutl skips its hash check if the snapshot has just been verified, or is a raw copy without a checksum.
# The current etcd/ stays in place until the restored data is complete and on disk. It is then set aside, not deleted.
#
# Options:
#   --apply   make the changes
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
#   swap_in_restored_data:
#       mv etcd $RUN_DIR/...  (into before/, overwriting nothing)  @set_aside:13
#       mv $RUN_DIR/new etcd  @swap_in_restored_data:7
#   ONLY ON RARER PATHS
#   stage_restored_data:  [rarely, if phase 1 has not restored it yet]
#       etcdutl snapshot restore $RUN_DIR/snapshot.db ... --initial-cluster host-1=https://192.168.104.1:2380 ... --bump-revision 1000000000 --mark-compacted  @stage_restored_data:6
#       {chown,chmod,chcon} ... $RUN_DIR/half  (gives the restored data its owner and permissions)  @set_restored_data_owner:7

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
readonly SCRIPT='host-1/2-restore.sh'
readonly JOB='restore'
readonly PART='Restoring quorum'
readonly NEXT='host-1/3-rewrite.sh'
readonly HOST='host-1'
readonly DATA_DIR='/data/pgedge/control-plane'
declare PEER_URL='https://192.168.104.1:2380'
declare PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly PREPARE_SCRIPT='host-1/1-prepare.sh'
readonly CLUSTER='acme'
readonly PLAN_FAMILY='4e87e8d7'
readonly OWNER='reference'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TRANSFER='3600'
readonly -a BUNDLED_TOOLS=()
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--changes']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a CHANGES=(
  'swap_in_restored_data|||  mv etcd %{RUN_DIR}/...  (into before/, overwriting nothing)'
  'swap_in_restored_data|||  mv %{RUN_DIR}/new etcd'
  'stage_restored_data||  [rarely, if phase 1 has not restored it yet]|  etcdutl snapshot restore %{RUN_DIR}/snapshot.db ... --initial-cluster host-1=https://192.168.104.1:2380 ... --bump-revision 1000000000 --mark-compacted'
  'stage_restored_data||  [rarely, if phase 1 has not restored it yet]|  {chown,chmod,chcon} ... %{RUN_DIR}/half  (gives the restored data its owner and permissions)'
)
declare IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  require_finished_phase_1
  exit_if_phase_done
  require_guards_to_pass restore
}

apply() {
  # Phase 1 has already restored the snapshot into a staging directory. Restore it again only if that copy is gone.
  # Rarely: phase 1 has not restored it yet
  if [[ ! -e "${RUN_DIR}/new" ]] && ! is_original_etcd_moved_aside; then
    # Bump the revision, so that no watcher sees it go backwards.
    step '2.3, 2.4 Restore the snapshot as a new cluster, and set the owner of its files' \
      stage_restored_data --bump-revision 1000000000 --mark-compacted
  fi
  step "2.2 Swap in the restored data, keeping the old data in ${DATA_DIR}/${RUN_DIR}/before" swap_in_restored_data
}

swap_in_restored_data() {
  copy_for_rollback certificates generated.config.json
  if ! is_original_etcd_moved_aside; then
    run mkdir -p -- etcd # a new machine has no etcd/
    set_aside etcd
  fi
  # Change: mv ${RUN_DIR}/new etcd
  if [[ -e "${RUN_DIR}/new" ]]; then run mv -T -- "${RUN_DIR}/new" etcd; fi
  run flush_to_disk . "${RUN_DIR}/before"
}

# ---- functions

# #### Core ############################################################################################################

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: PLAN, RECORDED, RECOVERY_ID, RUN_DIR
# State in $RUN_DIR: attempt, before, copying, id, steps, undone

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
# Sets: BUNDLED_TOOLS_DIR, EXIT_HOOKS, HEARTBEAT_PID, OPTIONS, PATH, PLAN_HEARTBEAT_FD, PLAN_TERMINAL_RELAY,
#   PLAN_VERIFIED_TOOLS, WAIT_FACTOR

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

# Stops the child scripts and waits for them, so that no child makes a change after this script has exited.
# Trusted: it signals only processes that this script has started.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SHARED_SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    wait_for_process "${DEADLINE_FRESH}" "${pid}" || continue
  done
}

# ==== 5. State ========================================================================================================

# == set-aside.sh
# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Moves files or directories from the data directory into RUN_DIR/before. Nothing there is overwritten: if an earlier
# attempt has already used the name, the file goes to RUN_DIR/attempt-N instead.
set_aside() {
  local name target attempt
  for name in "$@"; do
    if [[ ! -e "${name}" ]]; then continue; fi
    target="${RUN_DIR}/before" attempt=0
    while [[ -e "${target}/${name}" ]]; do
      attempt=$((attempt + 1))
      target="${RUN_DIR}/attempt-${attempt}"
    done
    run mkdir -p -- "${target}"
    # Change: mv ${name} ${RUN_DIR}/... (into before/, overwriting nothing)
    run mv -T -- "${name}" "${target}/${name}"
  done
}

# Copies files or directories from the data directory into RUN_DIR/before, for a rollback. An existing copy is kept.
# Changes for its caller: adds to RUN_DIR/before.
copy_for_rollback() {
  local name
  run mkdir -p -- "${RUN_DIR}/before"
  for name in "$@"; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then copy_atomically "${name}" "${RUN_DIR}/before/${name}"; fi
  done
}

# Copies a file or directory so that the copy appears complete or not at all, even across a power cut.
# Changes for its caller: creates the given target.
copy_atomically() {
  local source="$1" target="$2"
  run rm -rf -- "${RUN_DIR:?}/copying"
  run cp -a -- "${source}" "${RUN_DIR}/copying"
  run flush_tree_to_disk "${RUN_DIR}/copying"
  run mv -T -- "${RUN_DIR}/copying" "${target}"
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

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.

# == etcd-server.sh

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

# ==== 5. State ========================================================================================================

# == set-aside.sh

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

# ==== 9. Restore ======================================================================================================
# Chooses the data to recover from, this host's own or a backup, and restores it beside the original. A snapshot of
# this host's data is taken from a copy, so the original stays as it is.
#
# State in $RUN_DIR: half, new, snapshot.db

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

# Succeeds if recover.sh has shown a confirmation prompt for this very script, and the operator has agreed. Phases 2 to
# 4 have no prompt of their own, because phase 1's prompt covers them. Likewise, a parent's prompt covers its child.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && is_in_summary confirmed script="${SELF##*/}"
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

# == network.sh

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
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

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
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

# == phases.sh

# Exits with status 0 if this phase is already done, or if the Control Plane has been started on the restored data.
# Phases 2 and 3 modify etcd's files directly, so they must never run once the Control Plane has used those files.
exit_if_phase_done() {
  if has_started_restored_cluster; then exit_already_done; fi
  exit_if_done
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
