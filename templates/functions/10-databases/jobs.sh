# Runs changes to several databases or nodes in parallel, as background jobs. Read-only queries use
# query_each_in_parallel instead.

# Runs a function as a background job. The function's first argument must be the database or node that it works on. The
# job has its own scratch directory, and its failure does not stop other jobs. The number of jobs is limited only in
# scripts that accept --parallel.
start_job() {
  local target="$2"
  local job_directory="${SHARED_SCRATCH}/databases/${target}"
  mkdir -p -- "${job_directory}"
  echo killed >"${job_directory}/status"
  while is_at_job_limit; do wait -n || true; done
  JOBS+=("${target}")
  (
    # shellcheck disable=SC2064  # expanded now, because after an error bash drops local variables before the trap runs
    trap "echo \$? 2>/dev/null >${job_directory@Q}/status" EXIT
    JOB_PID="${BASHPID}" SCRATCH="${job_directory}" "$@"
  ) &
}

is_at_job_limit() {
  local running
  if [[ -z "${OPTION_SYNTAX[--parallel]:-}" ]]; then return 1; fi
  running=$(jobs -pr | wc -l) || abort
  ((running >= ${OPTIONS[--parallel]:-4}))
}

# Waits for all background jobs, and exits if any has failed. A job's status 78 (refused, nothing changed) becomes 75
# (try again), because other jobs may already have made changes.
wait_for_jobs() {
  local database directory status failed='' result=75
  wait
  for database in "${JOBS[@]}"; do
    clear_instance_credential_cache "${database}"
    directory="${SHARED_SCRATCH}/databases/${database}"
    status=$(<"${directory}/status")
    if [[ "${status}" == 0 ]]; then continue; fi
    if ! is_die_exit_status "${status/killed/137}"; then
      report_error "could not finish the work on ${database}: its background job has ended unexpectedly" 'run this script again'
    fi
    failed+="${failed:+, }${database}"
    if ! is_one_of "${status}" 75 78; then result=70; fi # `die` explains the exit statuses
  done
  if [[ -n "${failed}" ]]; then
    info "Not finished: ${failed}. The errors are above"
    exit "${result}"
  fi
}
