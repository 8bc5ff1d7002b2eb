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
