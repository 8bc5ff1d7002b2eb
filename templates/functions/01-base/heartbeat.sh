# Says that a script is still working when it has been silent for a while, whatever it is waiting for.

# The listener also serves the scripts that this one starts. It is disowned, so that no `wait` includes it.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  mkfifo -- "${SCRATCH}/heartbeat"
  report_silence <"${SCRATCH}/heartbeat" >/dev/null 2>&1 &
  HEARTBEAT_PID="$!"
  disown "${HEARTBEAT_PID}"
  exec {PLAN_HEARTBEAT_FD}>"${SCRATCH}/heartbeat"
  export PLAN_HEARTBEAT_FD
}

stop_heartbeat() {
  if [[ -z "${HEARTBEAT_PID:-}" ]]; then return 0; fi
  kill -KILL "${HEARTBEAT_PID}"
  timeout 3 tail --pid "${HEARTBEAT_PID}" --sleep-interval 0.01 --follow /dev/null
}

# Reads `output` for each line that is printed, and `question` while it is the operator's turn.
report_silence() {
  local event last='output' silent=0 status
  while kill -0 "$$"; do
    status=0
    read -rt 15 event || status=$?
    if ((status == 0)); then
      last="${event}" silent=0
    elif ((status <= 128)); then
      break # the script has exited
    elif [[ "${last}" == 'output' ]] && kill -0 "$$"; then
      silent=$((silent + 15))
      print_line "Still working (${silent} s)"
    fi
  done
}

notify_heartbeat() {
  local event="$1"
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then echo "${event}" >&"${PLAN_HEARTBEAT_FD}" || true; fi
} 2>/dev/null

# Like `read`, for a line that the operator types. It gives up after an hour.
read_typed_line() {
  notify_heartbeat question
  read -rt 3600 "$@" || true
  notify_heartbeat output
}
