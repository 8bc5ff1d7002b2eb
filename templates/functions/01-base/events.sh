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
