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

# Runs a function for one database and waits for it. If the function exits with an error, only that database has failed,
# and the script goes on with the others. The function's first argument must be the database. It runs in a background
# shell, because bash would disable `set -e` in a foreground one whose status is tested.
run_isolated() {
  local database="$2" status=0
  (JOB_PID="${BASHPID}" "$@") <&0 &
  wait "$!" || status=$?
  if is_one_of "${status}" 64 69; then exit "${status}"; fi # a wrong option or a damaged bundle concerns every database
  record_job_status "${database}" "${status}"
}

# Waits for all background jobs, and exits if any has failed.
wait_for_jobs() {
  collect_jobs
  exit_if_jobs_failed
}

# Waits for all background jobs, and adds those that have failed to FAILED_JOBS.
collect_jobs() {
  local database status
  wait
  for database in "${JOBS[@]}"; do
    clear_instance_credential_cache "${database}"
    status=$(<"${SHARED_SCRATCH}/databases/${database}/status")
    record_job_status "${database}" "${status/killed/137}"
  done
  JOBS=()
}

# Adds a job that has failed to FAILED_JOBS. Sets JOBS_STATUS to the gravest exit status so far: 70 (failed), 75 (try
# again) or 78 (refused). `die` explains those statuses.
record_job_status() {
  local database="$1" status="$2"
  if ((status == 0)); then return 0; fi
  if ! is_die_exit_status "${status}"; then
    report_error "could not finish the work on ${database}: its background job has ended unexpectedly" 'run this script again'
  fi
  if ! is_one_of "${status}" 75 78; then status=70; fi
  if ((status < ${JOBS_STATUS:-79})); then JOBS_STATUS="${status}"; fi
  FAILED_JOBS+="${FAILED_JOBS:+,}${database}"
}

has_job_failed() {
  local database="$1"
  is_listed "${database}" "${FAILED_JOBS:-}"
}

# Exits if a job has failed. Once a step has begun, status 78 (refused, nothing changed) becomes 75 (try again), because
# other jobs may already have made changes.
exit_if_jobs_failed() {
  if [[ -z "${FAILED_JOBS:-}" ]]; then return 0; fi
  if [[ -n "${CURRENT_STEP:-}" && "${JOBS_STATUS}" == 78 ]]; then JOBS_STATUS=75; fi
  info "Not finished: ${FAILED_JOBS//,/, }. The errors are above"
  exit "${JOBS_STATUS}"
}
