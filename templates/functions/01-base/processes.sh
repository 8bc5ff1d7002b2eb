# Ends the background jobs when a script exits. A job does not pass a signal on, so its subshells would keep working.

# All are frozen first, so that none starts another, or reports the end of another as a failure.
stop_jobs() {
  local running pid frozen
  local -a pids
  running=$(jobs -p)
  frozen=$(for pid in ${running}; do freeze_process_tree "${pid}"; done)
  read -ra pids <<<"${frozen}"
  if ((${#pids[@]} == 0)); then return 0; fi
  kill -TERM "${pids[@]}"
  kill -CONT "${pids[@]}"
}

# Prints the ID of each process. A script that this one has started cleans up after itself.
freeze_process_tree() {
  local pid="$1"
  local child children=''
  kill -STOP "${pid}" || return 0
  printf '%s ' "${pid}"
  if grep -qsx "${pid}" "${SCRATCH}"/child-script.*; then return 0; fi
  read -r children <"/proc/${pid}/task/${pid}/children"
  for child in ${children}; do freeze_process_tree "${child}"; done
}
