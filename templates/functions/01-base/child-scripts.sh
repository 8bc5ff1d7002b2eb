# Promotion and row repair are scripts of their own, which other scripts start as one of their steps.

# Runs another recovery script under this script's lock, and returns its exit status. The child runs in the background,
# because bash handles a signal immediately only during `wait`. `name` makes the child's PID file unique, because
# parallel jobs may each start a child.
run_child_script() {
  local name="$1" script="$2" arguments=("${@:3}")
  local pid_file="${SHARED_SCRATCH}/child-script.${name}" status=0
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" "${arguments[@]}" </dev/null >&3 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}" || abort
  if ((status == 137)); then die 75 "${script##*/} was killed, and could not finish" 'run this script again'; fi
  return "${status}"
}

# An exit hook that stops the child scripts and waits for them, so that none makes a change after this script exits.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    timeout "${DEADLINE_FRESH}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
  done
}

# Registers an exit hook from a subshell. A subshell cannot change the script's EXIT_HOOKS, so this creates a file.
add_exit_hook() {
  local hook="$1"
  : >"${SHARED_SCRATCH}/exit-hook.${hook}"
}
