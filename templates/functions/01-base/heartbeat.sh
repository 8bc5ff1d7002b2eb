# Prints "Still working" whenever a script has printed nothing for a while, so that it does not appear to hang.

# Starts the background process that prints "Still working", unless a parent script has already done so.
# A subshell starts it, so that it is not a child of this script. A child, even a disowned one, could make `wait` hang:
# if bash misses the exit of a job, `wait` blocks until all children have exited.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  mkfifo -- "${SCRATCH}/heartbeat"
  (
    print_still_working_notices <"${SCRATCH}/heartbeat" >/dev/null 2>&1 &
    echo "$!" >"${SCRATCH}/heartbeat.pid"
  )
  HEARTBEAT_PID=$(<"${SCRATCH}/heartbeat.pid")
  exec {PLAN_HEARTBEAT_FD}>"${SCRATCH}/heartbeat"
  export PLAN_HEARTBEAT_FD
}

# Kills the process that prints "Still working", and waits for it to exit.
# Trusted: it signals only processes that this script has started.
stop_heartbeat() {
  if [[ -z "${HEARTBEAT_PID:-}" ]]; then return 0; fi
  kill -KILL "${HEARTBEAT_PID}"
  wait_for_killed_processes "${HEARTBEAT_PID}"
}

# Prints "Still working" after every 15 s of silence. Reads events from standard input: `output` resets the timer,
# `step TITLE` names a step that is not on the screen, and `question PID` pauses the notices during a prompt. If the SSH
# session drops during a prompt, this kills the prompting process, so that the script releases its lock.
# Trusted: it signals only the process of this script that waits at a prompt.
print_still_working_notices() {
  local event last='output' step='' silent=0 status
  while kill -0 "$$"; do
    status=0
    read -rt 15 event || status=$?
    if ((status == 0)) && [[ "${event}" == 'step '* ]]; then
      step=": ${event#step }"
    elif ((status == 0)); then
      last="${event}" silent=0
    elif ((status <= 128)); then
      break # the script has exited
    elif [[ "${last}" == 'output' ]] && kill -0 "$$"; then
      silent=$((silent + 15))
      print_line "Still working (${silent} s)${step}"
    elif [[ "${last}" == 'question '* ]] && has_session_dropped; then
      kill "${last#question }" || true
    fi
  done
}

# Tells the process that prints "Still working" that the script has printed something, or is at a prompt.
notify_heartbeat() {
  local event="$1"
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then echo "${event}" >&"${PLAN_HEARTBEAT_FD}" || true; fi
} 2>/dev/null
