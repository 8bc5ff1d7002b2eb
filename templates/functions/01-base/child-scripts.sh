# Promotion and row repair are scripts of their own, which other scripts start as one of their steps.

# Runs a script with this one's lock, and returns its exit status. It runs in the background because bash handles a
# signal at once only during `wait`. The name tells apart the children of parallel jobs.
run_child_script() {
  local name="$1" script="$2" arguments=("${@:3}")
  local pid_file="${SCRATCH%%/databases/*}/child-script.${name}" status=0
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" "${arguments[@]}" </dev/null >&3 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}" || abort
  if ((status == 137)); then die 75 "${script##*/} was killed, and could not finish" 'run this script again'; fi
  return "${status}"
}

# An exit hook. Nothing may be written after this script has exited, so it waits for them to stop their work.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    timeout "${DEADLINE_FRESH}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
  done
}

# Like EXIT_HOOKS, for a subshell, whose variables the script never sees.
add_exit_hook() {
  local hook="$1"
  : >"${SCRATCH%%/databases/*}/exit-hook.${hook}"
}
