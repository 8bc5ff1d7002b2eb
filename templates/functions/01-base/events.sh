# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: messages get reworded, and a power cut takes the end of a log with it.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog gets
# a copy. An event that cannot be recorded never stops a script, because a rollback has to work on a full disk.

# Records an event of the given kind. Each further argument is NAME=VALUE. This does not use jq, which takes longer to
# start than the flush takes.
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

# Records one event for each line of JSON. Until the log is on disk, they wait in EVENT_QUEUE. So a dry run, or a run
# that is refused, records nothing.
record_events() {
  local events="$1"
  local event
  if [[ -n "${EVENT_QUEUE:-}" ]]; then
    printf '%s\n' "${events}" >>"${EVENT_QUEUE}" || true
    return 0
  fi
  # The colon after the script's name tells an event from a message that happens to look like one.
  while IFS= read -r event; do LOG_NAME="${LOG_NAME}:" log "${event}"; done <<<"${events}" || true
  flush_to_disk "${LOG_FILE}" || true
  # An error may quote the rows of a database, and more people can read syslog than this log.
  if [[ "${events}" == '{"event":"error"'* ]]; then return 0; fi
  with_timeout 2 logger --tag plan-recovery --size 8192 <<<"${LOG_NAME} ${events//$'\n'/$'\n'${LOG_NAME} }" || true
} 2>/dev/null

# Logs a command that changes something, and counts it for the run's last event. The count is the size of a file, because
# a variable would miss the changes of subshells.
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
