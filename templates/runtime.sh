# ---- runtime: the same in every script

# Prints a step's title and calls its function. A dry run only prints the title and the changes that the step may make.
# Any further lines of the title are the step's detailed plan, which a dry run prints instead of those changes.
step() {
  local title line
  local -a plan
  { IFS= read -r title && mapfile -t plan; } <<<"$1"
  shift
  print_review_section_title # the last step may have started another script
  log "== ${title}"
  # Strip a leading step number such as 2.3. It stays in the log for the commands plan explain and plan record, but on
  # screen it could be confused with the numbers of the scripts.
  if [[ "${title}" =~ ^([1-8]\.[1-4][a-f]?,?\ )+ ]]; then title="${title#"${BASH_REMATCH[0]}"}"; fi
  if is_dry_run; then
    print_dry_run_detail "  ${title}"
    for line in "${plan[@]}"; do print_dry_run_detail "    ${line}"; done
    if ((${#plan[@]} == 0)); then show_planned_changes "${SELF}" "$*"; fi
  else
    # When recover.sh runs this script, cut the title off at a sentence that begins with "If". That sentence describes
    # an action that may not be needed, and the step reports the action itself if it happens.
    if is_run_by_recover_sh; then line="${title%%If *}"; else line="${title}"; fi
    if [[ -n "${line}" ]]; then print_line "${line%. }"; fi
    for line in "${plan[@]}"; do info "  ${line}"; done
    CURRENT_STEP="${title}"
    "$@"
  fi
}

# When recover.sh runs this script, prints the title of the section of REVIEW.html that describes the script. The title
# is skipped if the previous script has already printed the same one.
print_review_section_title() {
  local last
  if ! is_run_by_recover_sh; then return 0; fi
  last=$(sed -n 's/^Part: //p' /dev/fd/8 2>/dev/null | tail -n 1) || last=''
  if [[ "${last}" == "${PART}" ]]; then return 0; fi
  print_line "Part: ${PART}"
  add_to_summary "Part: ${PART}"
}

# Logs and runs a command that changes something. Its output is shown only if it fails.
run() {
  local running_command # the ERR trap prints this if the command fails
  printf -v running_command '%q ' "$@"
  debug "run: ${running_command% }"
  "$@" >"${SCRATCH}/output" 2>&1
}

is_dry_run() { [[ -z "${OPTIONS[--apply]:-}" ]]; }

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
  report_failed_read "${status}" "${line}"
}

report_interrupt() {
  local status="$1"
  advise "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
  exit "${status}"
}

# Stops this script's background jobs and deletes its temporary files, which may contain secrets, on every exit.
clean_up() {
  local status="$1"
  local hook
  trap - ERR
  trap '' TERM # a second signal would interrupt the cleanup
  set +e
  if ((status == 70)); then status=1; fi # die exits with 70 in place of 1
  stop_jobs
  for hook in "${EXIT_HOOKS[@]}"; do "${hook}" "${status}"; done
  for hook in "${SHARED_SCRATCH}"/exit-hook.*; do # hooks that subshells have registered
    if [[ -e "${hook}" ]]; then "${hook##*.}"; fi
  done
  stop_heartbeat
  log "exit status ${status}"
  rm -rf -- "${SHARED_SCRATCH:?}"
  exit "${status}"
} 2>/dev/null

# Locks the data directory and makes it the working directory. Child processes inherit the lock, so if the script is
# killed while a tool that it started keeps running, no new run can start until that tool has exited.
lock_and_enter_data_dir() {
  local directory
  directory=$(get_nearest_existing_directory "${DATA_DIR}")
  LOCK_FD="${PLAN_LOCK_FD:-}" # set if a parent script already holds the lock
  if [[ ! "/dev/fd/${LOCK_FD:-none}" -ef "${directory}" ]]; then exec {LOCK_FD}<"${directory}"; fi
  if ! take_lock 10 "${LOCK_FD}"; then
    die 75 'another recovery script, or a tool that it started, is running on this machine' \
      "wait for it (fuser -v ${directory@Q} lists it), then run this script again"
  fi
  if [[ ! -d "${DATA_DIR}" ]]; then
    directory="${SCRATCH}/empty" # on a new machine, relative paths must not match any file
    mkdir -- "${directory}"
  fi
  cd -P -- "${directory}"
}

# Moves the log from memory to the data directory. Nothing is written to disk until the preflight checks have passed.
move_log_to_disk() {
  local given_options="$1"
  if [[ ! -d "${DATA_DIR}" ]]; then
    mkdir -p -- "${DATA_DIR}"
    lock_and_enter_data_dir
  fi
  mkdir -p -- plan-recovery
  LOG_FILE="${DATA_DIR}/plan-recovery/log"
  log "All checks passed: ${given_options}"
  cat -- "${SCRATCH}/log" >>"${LOG_FILE}" || true # a rollback must work on a full disk
}

# Calls the script's describe_consequences, if it has one, to list what this run will do to each host and database, for
# the operator to confirm. That function also replaces the header's general list of irreversible changes.
assess_planned_effects() {
  if ! declare -F describe_consequences >/dev/null || is_step_of_another_script; then return 0; fi
  if is_dry_run || has_operator_confirmed_script; then
    IRREVERSIBLE=''
    describe_consequences
  fi
}

main() {
  parse_options "$@"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then exec 3>&2; fi
  printf -v COMMAND_LINE ' %q' "${SELF}" "$@"
  COMMAND_LINE="${COMMAND_LINE# }"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${COMMAND_LINE}"; fi

  SCRATCH=$(mktemp -d /dev/shm/plan.XXXXXXXX) \
    || die 75 'could not create a directory for secrets in /dev/shm' 'make room there, then run this script again'
  SHARED_SCRATCH="${SCRATCH}" # a background job replaces SCRATCH with a directory of its own
  LOG_FILE="${SCRATCH}/log"
  trap 'clean_up "$?"' EXIT
  trap 'report_failed_command "$?" "${LINENO}" "${running_command:-}"' ERR
  trap 'report_interrupt 130' INT
  trap 'report_interrupt 143' TERM
  trap '' HUP PIPE # a dropped SSH session must not interrupt a recovery

  start_heartbeat
  print_review_section_title
  if is_dry_run; then info "${SELF##*/}: dry run"; else info "${SELF##*/}"; fi
  require_no_busybox
  require_commands flock
  lock_and_enter_data_dir
  use_bundled_tools
  load_new_addresses .
  preflight
  assess_planned_effects

  if is_dry_run; then
    print_dry_run_detail 'Preflight checks passed. With --apply, this script will:'
    apply
    if [[ -n "${IRREVERSIBLE}" ]]; then print_dry_run_detail "Cannot be undone: ${IRREVERSIBLE}"; fi
    add_to_summary "Irreversible: ${IRREVERSIBLE}"
    exit 3
  fi
  move_log_to_disk "$*"
  record_new_addresses
  apply
  if [[ -d "${RUN_DIR}" ]]; then run touch -- "${RUN_DIR}/${SELF##*/}.done"; fi
  if ! is_step_of_another_script; then advise "Done. Next: ${NEXT}"; fi
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(readlink -f -- "$0")
RUN_DIR=''            # this recovery's state directory, plan-recovery/PLAN-N; a preflight check sets it
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # the command line, by flag
main "$@"
