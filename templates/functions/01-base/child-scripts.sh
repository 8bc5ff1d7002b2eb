# Some jobs, such as promotion and row repair, are scripts of their own, which other scripts start as one of their steps.

# Runs another recovery script under this script's lock, and returns its exit status. The child runs in the background,
# because bash delays signal handlers during a foreground command. The argument `name` is used for the child's PID file,
# so that parallel children do not share a file.
# Changes for its caller: starts the given script.
run_child_script() {
  local name="$1" script="$2" arguments=("${@:3}")
  local pid_file="${SHARED_SCRATCH}/child-script.${name}" status=0
  if ! is_complete_script "${script}"; then die 69 "${script} is missing or incomplete" 'copy the reviewed bundle again'; fi
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" "${arguments[@]}" <&0 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}" || abort
  if ((status == 137)); then die 75 "${script##*/} was killed, and could not finish" 'run this script again'; fi
  return "${status}"
}

# Succeeds if a script exists, and has its last line. An empty script cannot notice that itself, and exits with 0.
is_complete_script() { [[ -f "$1" ]] && has_match -xF 'main "$@"' -- "$1"; }

# Runs another script of this bundle, and exits if it fails. Passes on common options such as --verbose.
# Changes for its caller: starts the given script.
run_bundle_script() {
  local name="${1##*/}" script="${SELF%/*}/$1" arguments=("${@:2}")
  local given status=0
  local -a options=()
  if [[ "${SCRIPT}" == */* ]]; then script="${SELF%/*/*}/$1"; fi
  given=$(list_given_options --address --moved --incident --verbose --wait-factor) || abort
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  EXIT_HOOKS+=(stop_child_scripts)
  run_child_script "${name%.sh}" "${script}" "${arguments[@]}" "${options[@]}" || status=$?
  # Status 3 is a success: the dry run has passed. On a failure, exit silently, as the child has printed its own error.
  if ((status != 0 && status != 3)); then exit "$((status == 1 ? 70 : status))"; fi
}

# Runs check.sh, or a script in rare/, from one of phases 1 to 4. The child shares the phase's temporary directory, so a
# backup is extracted only once, and the operator enters the backup key only once.
# Changes for its caller: starts the given script.
run_script_for_phase() { PLAN_SCRATCH="${SCRATCH}" run_bundle_script "$@"; }

# Runs one step of a script in rare/, the folder for steps that most recoveries skip. A dry run only lists the step.
# Changes for its caller: runs the given step.
run_rare_step() {
  local name="$1" step="$2"
  run_script_for_phase "rare/${name}.sh" --host "${HOST}" --step "${step}" ${OPTIONS[--apply]:+--apply} </dev/null >&3
}

# Has a script in rare/ make one of the checks of check.sh, such as that of a backup. Exits if that check fails.
# Trusted: without --apply, a script runs only its preflight checks.
run_rare_check() {
  local name="$1" step="$2" arguments=("${@:3}")
  if [[ -n "${OPTIONS['--allow-upgrade']:-}" ]]; then arguments+=(--allow-upgrade); fi
  run_script_for_phase "rare/${name}.sh" --host "${HOST}" --step "${step}" "${arguments[@]}" >&3
}

# Stops the child scripts and waits for them, so that no child makes a change after this script has exited.
# Trusted: it signals only processes that this script has started.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SHARED_SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    wait_for_process "${DEADLINE_FRESH}" "${pid}" || continue
  done
}

# Registers a function to run when the script exits. It uses a file, because a subshell cannot change EXIT_HOOKS.
add_exit_hook() {
  local hook="$1"
  : >"${SHARED_SCRATCH}/exit-hook.${hook}"
}
