# Runs the probes of triage.sh in parallel. A probe is a command that collects one kind of fact. Each network request
# has a short time limit of its own. The overall time limit only has to stop a hung local check, so it can be generous.

# Runs a command in the background. Its output goes to probes/NAME, and its exit status to NAME.status. A probe that
# times out has no status, but what it printed until then still counts.
start_probe() {
  local result="${SCRATCH}/probes/$1"
  (
    # shellcheck disable=SC2064  # an error of bash drops local variables before it runs the trap
    trap "echo \$? >${result@Q}.status" EXIT
    "${@:2}"
  ) >"${result}" 2>&1 3>&1 </dev/null &
  AWAITED_PROBES+=("$!")
}

# Marks the most recently started probe (background check) as optional, so that triage.sh waits at most LIMIT seconds
# for it. The probe may keep running after that, but only until the last required probe has finished.
make_probe_optional() { unset 'AWAITED_PROBES[-1]'; }

# Runs a check in the background, for one line of the triage report. If the check succeeds, that line is the argument
# `claim`, such as "the backup is intact". Otherwise the line is the check's error.
start_check() {
  local name="$1" claim="$2"
  printf '%s\n' "${claim}" >"${SCRATCH}/probes/${name}.claim"
  ERROR_FILE="${SCRATCH}/probes/${name}.error" FIX_FILE="${SCRATCH}/probes/${name}.fix" start_probe "${name}" "${@:3}"
}

# Waits up to the given number of seconds for the background checks, and then kills those that are still running.
# Trusted: it signals only processes that this script has started.
wait_for_probes() {
  local seconds="$1"
  local started="${SECONDS}" running
  while running=$(jobs -rp) && [[ -n "${running}" ]] && ((SECONDS - started <= seconds)); do
    if ((SECONDS - started > LIMIT)) && ! has_required_probe_running "${running}"; then break; fi
    sleep 0.1
  done
  disown -a # otherwise bash would report each killed job
  kill_descendants "$$"
}

has_required_probe_running() {
  local running="$1"
  local pid
  for pid in "${AWAITED_PROBES[@]}"; do
    if is_listed "${pid}" "${running}"; then return 0; fi
  done
  return 1
}

# Kills all descendants of a process. Each process is suspended before its children are killed. Otherwise the process
# could notice that its child was killed, and report that as a failed check.
# Changes for its caller: kills the descendants of the given process.
kill_descendants() {
  local parent="$1"
  local child children=''
  read -r children <"/proc/${parent}/task/${parent}/children" || true
  for child in ${children}; do
    kill -STOP "${child}" || continue
    kill_descendants "${child}"
    kill -KILL "${child}" || true
  done
} 2>/dev/null

# Cleans up when triage.sh exits: kills the running probes, and deletes their temporary files.
# Trusted: it signals only processes that this script has started.
remove_probe_files() {
  disown -a
  kill_descendants "$$"
  rm -rf -- "${SCRATCH:?}" ${COPY_DIR:+"${COPY_DIR}"}
}
