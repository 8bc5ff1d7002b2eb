# Says that a script is still working when it has been silent for a while, whatever it is waiting for.

# The listener also serves the scripts that this one starts. It is the job of a subshell, so that no `wait` includes it.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  # shellcheck disable=SC2312 # the script works without it
  exec {PLAN_HEARTBEAT_FD}> >(report_silence <&0 >/dev/null 2>&1 &)
  export PLAN_HEARTBEAT_FD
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
