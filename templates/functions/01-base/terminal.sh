# Notices that the operator's SSH session has dropped.
#
# Problem: sudo runs a command on a terminal of its own, and copies the output to the operator's terminal. After the
# session has dropped, sudo-rs keeps its own terminal open, but stops reading it. A prompt then never sees end of file,
# and a script blocks forever once it has printed about 20 KB.
# Rule: once sudo has lost the operator's terminal, a script stops printing, and cancels any prompt. The log still gets
# every line.

# Exports sudo's PID as PLAN_TERMINAL_RELAY. Assumes that sudo is the nearest ancestor process with another terminal.
find_sudo_process() {
  local pid="$$" own_terminal='' parent terminal
  if [[ -n "${PLAN_TERMINAL_RELAY:-}" || ! -t 3 ]]; then return 0; fi
  while read_process_status "${pid}" parent terminal && ((terminal != 0)); do
    if ((terminal != ${own_terminal:=${terminal}})); then
      export PLAN_TERMINAL_RELAY="${pid}"
      return 0
    fi
    pid="${parent}"
  done
}

# Succeeds if the operator's SSH session has dropped. In that case, sudo has exited or has lost its terminal.
has_session_dropped() {
  local terminal
  if [[ -z "${PLAN_TERMINAL_RELAY:-}" ]]; then return 1; fi
  ! read_process_status "${PLAN_TERMINAL_RELAY}" _ terminal || ((terminal == 0))
}

# Reads a process's parent PID and terminal number (0 if it has no terminal) into the named variables. Fails if the
# process does not exist.
read_process_status() {
  local pid="$1" parent_variable="$2" terminal_variable="$3"
  local line
  read -r line <"/proc/${pid}/stat" && read -r _ "${parent_variable?}" _ _ "${terminal_variable?}" _ <<<"${line##*) }"
} 2>/dev/null
