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

# Warns about a task that the operator has to do later. If recover.sh runs this script, the warning appears in the
# summary that recover.sh prints at the end.
remind() {
  local text="$1"
  if is_run_by_recover_sh; then add_to_summary reminder text="${text}"; else warn "${text}"; fi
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
