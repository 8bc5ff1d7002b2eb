# Notices that the operator's SSH session has dropped.
#
# Problem: sudo runs a command on a terminal of its own, and relays that to the operator's. sudo-rs keeps its terminal
# open after the session has dropped, but no longer reads it. A question then gets no end of input, and a script blocks
# for good once it has printed about 20 KB.
# Rule: once the relaying process has lost the operator's terminal, a script prints nothing more and ends any question.
# The log still gets every line.

# Sets PLAN_TERMINAL_RELAY to the nearest ancestor that is on another terminal, if there is one. Child scripts inherit it.
find_terminal_relay() {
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

has_session_dropped() {
  local terminal
  if [[ -z "${PLAN_TERMINAL_RELAY:-}" ]]; then return 1; fi
  ! read_process_status "${PLAN_TERMINAL_RELAY}" _ terminal || ((terminal == 0))
}

# Reads the parent and the terminal of a process into the named variables. Without a terminal, that is 0. Fails if the
# process does not exist.
read_process_status() {
  local pid="$1" parent_variable="$2" terminal_variable="$3"
  local line
  read -r line <"/proc/${pid}/stat" && read -r _ "${parent_variable?}" _ _ "${terminal_variable?}" _ <<<"${line##*) }"
} 2>/dev/null
