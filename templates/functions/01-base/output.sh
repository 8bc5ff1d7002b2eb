# Messages go to descriptor 3, so that command substitutions never capture them. A closed terminal is not an error.
print_line() {
  local text="$1"
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
  notify_heartbeat output
} 2>/dev/null

log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${SELF##*/}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Under recover.sh, this is shown once, however many dry runs and scripts come across it.
inform_once() {
  local text="$1"
  if is_guided && grep -qsxF -- "Said: ${text}" /dev/fd/8; then
    debug "${text}"
  else
    info "${text}"
    add_to_summary "Said: ${text}"
  fi
}

warn() {
  local text="$1"
  inform_once "WARNING: ${text}"
}

# A warning about work for later, which recover.sh keeps for the end.
remind() {
  local text="$1"
  if is_guided; then add_to_summary "Reminder: ${text}"; else warn "${text}"; fi
}

# Succeeds under recover.sh, which ends the whole run with one summary. It collects that on descriptor 8.
is_guided() { [[ -n "${PLAN_GUIDED:-}" ]]; }

add_to_summary() {
  local text="$1"
  if is_guided; then printf '%s\n' "${text}" >&8 || true; fi
} 2>/dev/null

# Succeeds if recover.sh has an operator whom it can ask.
is_interviewing() { [[ "${PLAN_GUIDED:-}" == 'interview' ]]; }

# Has recover.sh ask for an option once this script has exited.
request_option() {
  local flag="$1" suggestion="$2"
  add_to_summary "Request: ${flag} ${suggestion}"
}

# Exits without an error message if recover.sh can ask for the option that solves a problem.
exit_to_ask() {
  local problem="$1" flag="$2" suggestion="$3"
  if ! is_interviewing || [[ -n "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  info "${problem}"
  request_option "${flag}" "${suggestion}"
  exit 78
}

# Shows what recover.sh would say in its summary, unless it is there to say it.
advise() {
  local text="$1"
  if is_guided; then debug "${text}"; else info "${text}"; fi
}

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  report_error "${problem}" "${fix}"
  exit "$((status == 1 ? 70 : status))"
}

report_error() {
  local problem="$1" fix="$2"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
}
