# Ends a script's background jobs when it exits. Also ends their child processes, because jobs do not forward signals.

# Terminates all background jobs and their child processes. Every process is suspended first. A running process could
# otherwise start a new child, or report an error when its child is terminated.
# Trusted: it signals only processes that this script has started.
stop_background_jobs() {
  local running pid frozen
  local -a pids
  running=$(jobs -p)
  frozen=$(for pid in ${running}; do freeze_process_tree "${pid}"; done)
  read -ra pids <<<"${frozen}"
  if ((${#pids[@]} == 0)); then return 0; fi
  kill -TERM "${pids[@]}"
  kill -CONT "${pids[@]}"
  wait_for_killed_processes "${pids[@]}"
}

# Waits up to 3 s until the given processes have exited. Watches /proc/PID/cwd, which disappears as soon as a process
# exits. /proc/PID itself can remain for seconds, until init reaps the process.
wait_for_killed_processes() {
  local pid deadline=$((SECONDS + 3))
  for pid in "$@"; do
    while [[ -e "/proc/${pid}/cwd" ]] && ((SECONDS < deadline)); do :; done
  done
}

# Suspends a process and its descendants, and prints their IDs. The descendants of a child script are skipped, because
# that script stops them itself.
# Changes for its caller: suspends the given process.
freeze_process_tree() {
  local pid="$1"
  local child children=''
  kill -STOP "${pid}" || return 0
  printf '%s ' "${pid}"
  if grep -qsx "${pid}" "${SCRATCH}"/child-script.*; then return 0; fi
  read -r children <"/proc/${pid}/task/${pid}/children"
  for child in ${children}; do freeze_process_tree "${child}"; done
}
