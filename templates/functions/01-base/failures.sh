# Error handling. A failed query must never be mistaken for the answer "no". After such a failure, a function that
# prints a value returns an error, and a yes/no function aborts the script. Any function that is called from a
# condition must check the status of every command itself, because bash disables `set -e` there.

# Ends the script after a failed command, as `set -e` would. A subshell exits silently: the main shell prints the error.
abort() {
  local status="$?"
  if ((status == 0)); then status=1; fi
  if ((BASHPID != ${JOB_PID:-$$})); then exit "${status}"; fi
  exit_after_failed_query "${status}" "${BASH_LINENO[0]}"
}

# Succeeds if an exit status is one that `die` uses (64 to 78), which means that the error has already been printed.
is_die_exit_status() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Exits after a query has failed. The error names the function that has asked, and the step that is unfinished.
exit_after_failed_query() {
  local status="$1" line="$2"
  local cause="status ${status}" caller="${FUNCNAME[2]}" option=''
  local -a etcd_failure=()
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_one_of "${caller}" 'is_true' 'has_match' 'is_successful'; then caller="${FUNCNAME[3]}" line="${BASH_LINENO[2]}"; fi
  if [[ -n "${SCRATCH:-}" && -e "${SCRATCH}/failed-etcd-request" ]]; then
    mapfile -t etcd_failure <"${SCRATCH}/failed-etcd-request"
  fi
  if is_listed "${line}" "${etcd_failure[0]:-}"; then
    die_timed_out "etcdctl ${etcd_failure[1]} failed" 'wait a minute, then run this script again'
  fi
  if ((status > 128)); then cause="killed by signal $((status - 128))"; fi
  if ((status == 124)); then cause='timed out' option=" with --wait-factor $((4 * ${WAIT_FACTOR:-1}))"; fi
  add_to_summary unread text="${caller}"
  die 1 "could not read an answer for ${caller} (line ${line}, ${cause})" \
    "run this script again${option}, to finish what is left: ${CURRENT_STEP:-the preflight checks and all steps}"
}

# Installs the error traps in a script that lacks the shared `main` function, such as triage.sh. The exit trap turns
# status 70 into 1. `die` uses 70 in place of 1, to tell a parent shell that the error has already been printed.
install_error_traps() {
  set -E
  shopt -s inherit_errexit
  trap 'abort' ERR
  trap 'if (($? == 70)); then exit 1; fi' EXIT
}

# Runs jq with these arguments, and succeeds unless the result is false or null. Aborts if jq fails or prints nothing.
is_true() {
  local answer
  answer=$(jq -c "$@") && [[ -n "${answer}" ]] || abort
  [[ "${answer}" != 'false' && "${answer}" != 'null' ]]
}

# Runs grep with these arguments, and succeeds if a line matches. Aborts if grep itself fails.
has_match() {
  grep -q "$@" && return 0
  has_exit_status 1 || abort
  return 1
}

# Succeeds if the last command exited with the given status. Otherwise returns that command's status.
has_exit_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# Tells a program's answer (even "not found") from a malfunction, and succeeds for an answer. The regex `no` matches the
# failures that are answers. It is tested on the exit status, a space and the lower-case output. A system error, such as
# a full disk, is always a malfunction, even if `no` matches too: programs then often blame their input as well.
has_valid_answer() {
  local no="$1" status="$2" output="$3"
  if ((status == 0)); then return 0; fi
  if ((status > 128)) || is_out_of_resources_error "${output}" || is_permission_or_io_error "${output}"; then
    return 1
  fi
  [[ "${status} ${output,,}" =~ ${no} ]]
}

is_out_of_resources_error() {
  local output="$1"
  local memory='cannot allocate memory|out of memory|memory exhausted|malloc failure|failed to reserve'
  local disk='no space left|disk quota exceeded|read-only file system|file too large'
  local descriptors='too many open files|file descriptor limit'
  [[ "${output,,}" =~ ${memory}|${disk}|${descriptors} ]]
}

is_permission_or_io_error() {
  local output="$1"
  local pattern='permission denied|operation not permitted|input/output error|stale file handle'
  [[ "${output,,}" =~ ${pattern} ]]
}

# Reports a program's unexpected failure, and exits. If the program was killed, timed out or printed nothing, this only
# returns the program's status. Partial output is never shown, because it may contain secrets.
report_program_failure() {
  local command="$1" status="$2" output="$3"
  if ((status > 128 || status == 124)) || [[ -z "${output}" ]]; then return "${status}"; fi
  if is_out_of_resources_error "${output}"; then
    die 75 "this machine lacks memory or another resource, so ${command} failed: ${output:0:500}" \
      'check free -m, df and ulimit -a, then run this script again'
  fi
  die 1 "${command} failed: ${output:0:500} (status ${status})" 'correct the cause, then run this script again'
}

# Exits with an error if a program has malfunctioned. A failure that is just an answer, such as "not found", is ignored.
# The regex `no` matches such failures: see has_valid_answer.
report_if_malfunction() {
  local no="$1" command="$2" status="$3" output="$4"
  has_valid_answer "${no}" "${status}" "${output}" || report_program_failure "${command}" "${status}" "${output}"
}

# Runs a command as a yes/no check, and returns 0 for yes and 1 for no. The first argument is a regular expression for
# the failures that mean no, such as "1 .*not found" (status, then output). Any other failure ends the script.
is_successful() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || abort
  ((status == 0))
}

# Runs a command and prints its output. Tolerates the failures that match the regex `no`, such as "1 .*not found".
get_output_allowing_failure() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || return
  printf '%s\n' "${output}"
}

# Sets $? to the given status, for a following command that reads $?.
fail_with() {
  local status="$1"
  return "${status}"
}

# Locks a file descriptor. Fails if another process still has the lock after the given number of seconds.
take_lock() {
  local seconds=$(($1 * ${WAIT_FACTOR:-1})) descriptor="$2"
  flock --timeout "${seconds}" --conflict-exit-code 3 "${descriptor}" && return 0
  has_exit_status 3 || abort
  return 1
}
