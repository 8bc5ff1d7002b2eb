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
