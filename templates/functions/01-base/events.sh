# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: the wording of messages changes between releases, and a power cut can lose the end of a log.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog
# gets the fields that are safe for its wider audience.
# A failure to record an event never stops a script, because a rollback has to work on a full disk.

# Records an event of the given kind. Each further argument is NAME=VALUE. The JSON is built by hand, because starting
# jq would take longer than writing the event to disk.
record_event() {
  local kind="$1" fields=("${@:2}")
  local field value event="{\"event\":\"${kind}\""
  for field in "${fields[@]}"; do
    value="${field#*=}"
    value="${value//\\/\\\\}"
    value="${value//\"/\\\"}"
    event+=",\"${field%%=*}\":\"${value//[[:cntrl:]]/ }\""
  done
  record_events "${event}}"
}

# Writes events, one line of JSON each, to the log and to syslog. Until the preflight checks have passed, events are
# only queued in memory (EVENT_QUEUE). So nothing is recorded by a dry run, or by a run that fails those checks.
record_events() {
  local events="$1"
  local event safe
  if [[ -n "${EVENT_QUEUE:-}" ]]; then
    printf '%s\n' "${events}" >>"${EVENT_QUEUE}" || true
    return 0
  fi
  # Put a colon after the script's name. That tells events apart from ordinary log messages that contain JSON.
  while IFS= read -r event; do LOG_NAME="${LOG_NAME}:" log "${event}"; done <<<"${events}" || true
  flush_to_disk "${LOG_FILE}" || true
  safe=$(format_events_for_syslog <<<"${events}") || return 0
  with_timeout 2 logger --tag plan-recovery --size 8192 <<<"${safe}" || true
} 2>/dev/null

# Reads events, and prints each with only the fields that hold names, codes, numbers or a step's title. Any other field
# may quote an error from Postgres, and with it a row, or a secret that the operator has typed in the wrong place.
format_events_for_syslog() {
  local event name pattern fields
  local -a safe_fields=(event recovery user login title status changes checksum rule steps subject effect
    host hosts database node nodes instance without tables)
  while IFS= read -r event; do
    fields=''
    for name in "${safe_fields[@]}"; do
      pattern='[{,]("'"${name}"'":"([^"\]|\\.)*")' # cannot match inside a value, where every quote is escaped
      if [[ "${event}" =~ ${pattern} ]]; then fields+=",${BASH_REMATCH[1]}"; fi
    done
    printf '%s {%s}\n' "${LOG_NAME}" "${fields#,}"
  done
}

# Logs and counts a command that changes something. The count is reported when the script ends. Each change appends one
# byte to a file, because a counter variable would miss the changes made in subshells.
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
