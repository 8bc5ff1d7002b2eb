# Changes several databases or nodes at a time. Questions go through ask_each instead.

# Runs a function for one of them in the background. The job has its own scratch directory, and its failure stops no other.
# A script that takes no --parallel sets no limit.
start_job() {
  local subject="$2"
  local job_directory
  job_directory=$(get_database_directory "${subject}")
  mkdir -p -- "${job_directory}"
  while [[ -n "${OPTION_SYNTAX[--parallel]:-}" ]] && (($(jobs -pr | wc -l) >= ${OPTIONS[--parallel]:-4})); do
    wait -n || true
  done
  JOBS+=("${subject}")
  (
    # shellcheck disable=SC2064  # an error of bash drops local variables before it runs the trap
    trap "echo \$? 2>/dev/null >${job_directory@Q}/status" EXIT
    SCRATCH="${job_directory}" "$@"
  ) &
}

# Exits if a job has failed. A refusal becomes status 75, because other databases may have changed by then.
wait_for_jobs() {
  local database directory status failed='' result=75
  wait
  for database in "${JOBS[@]}"; do
    forget_instance_access "${database}"
    directory=$(get_database_directory "${database}")
    status=$(cat -- "${directory}/status" 2>/dev/null) || status='killed'
    if [[ "${status}" == 0 ]]; then continue; fi
    failed+="${failed:+, }${database}"
    if ! is_one_of "${status}" 75 78; then result=70; fi # see `die`
  done
  if [[ -n "${failed}" ]]; then
    info "Not finished: ${failed}. The errors are above"
    exit "${result}"
  fi
}
