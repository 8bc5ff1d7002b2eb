# Says that a script is still working when it has been silent for a while, whatever it is waiting for.

# The listener also serves the scripts that this one starts. It must not be a child, even a disowned one:
# bash can miss the end of a job, and then waits for as long as it has any child.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  mkfifo -- "${SCRATCH}/heartbeat"
  (
    report_silence <"${SCRATCH}/heartbeat" >/dev/null 2>&1 &
    echo "$!" >"${SCRATCH}/heartbeat.pid"
  )
  HEARTBEAT_PID=$(<"${SCRATCH}/heartbeat.pid")
  exec {PLAN_HEARTBEAT_FD}>"${SCRATCH}/heartbeat"
  export PLAN_HEARTBEAT_FD
}

# init may take seconds to reap it, but a process that has exited has no working directory.
stop_heartbeat() {
  local deadline=$((SECONDS + 3))
  if [[ -z "${HEARTBEAT_PID:-}" ]]; then return 0; fi
  kill -KILL "${HEARTBEAT_PID}"
  while [[ -e "/proc/${HEARTBEAT_PID}/cwd" ]] && ((SECONDS < deadline)); do :; done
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
