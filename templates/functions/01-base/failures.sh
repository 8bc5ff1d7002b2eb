# "Could not tell" has one spelling: a failed status. A function that reads prints its answer or fails, and a predicate
# that cannot answer aborts. Bash turns `set -e` off for all that a condition calls, so each read there has its own guard.

# Does what `set -e` would have done. A subshell leaves the report to the shell that waits for its answer.
abort() {
  local status="$?"
  if ((status == 0)); then status=1; fi
  if ((BASHPID != ${JOB_PID:-$$})); then exit "${status}"; fi
  report_failed_read "${status}" "${BASH_LINENO[0]}"
}

# Succeeds for the statuses with which `die` exits, once it has reported an error.
is_reported() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Exits, and says what could not be read and what is left undone.
report_failed_read() {
  local status="$1" line="$2"
  local subject='an answer' cause="status ${status}" caller="${FUNCNAME[2]}" option=''
  local -a code etcd_failure=()
  if is_reported "${status}"; then exit "${status}"; fi
  if is_one_of "${caller}" 'is_true' 'has_match' 'is_successful'; then caller="${FUNCNAME[3]}" line="${BASH_LINENO[2]}"; fi
  if [[ -n "${SCRATCH:-}" && -e "${SCRATCH}/failed-etcd-request" ]]; then
    mapfile -t etcd_failure <"${SCRATCH}/failed-etcd-request"
  fi
  if is_listed "${line}" "${etcd_failure[0]:-}"; then
    die_timed_out "etcdctl ${etcd_failure[1]} failed" 'wait a minute, then run this script again'
  fi
  mapfile -t -s "$((line - 1))" -n 1 code <"${SELF}"
  if [[ "${code[0]:-}" =~ ([A-Za-z_]+)\+?=\$\( ]]; then subject="${BASH_REMATCH[1],,}"; fi
  if ((status > 128)); then cause="killed by signal $((status - 128))"; fi
  if ((status == 124)); then cause='timed out' option=" with --wait-factor $((4 * ${WAIT_FACTOR:-1}))"; fi
  add_to_summary "Unread: ${subject}"
  die 1 "could not read ${subject//_/ } for ${caller} (line ${line}, ${cause})" \
    "run this script again${option}, to finish what is left: ${CURRENT_STEP:-the checks, and all that follows}"
}

# For a script without the runtime. See `die` for status 70.
trap_failed_reads() {
  set -E
  shopt -s inherit_errexit
  trap 'abort' ERR
  trap 'if (($? == 70)); then exit 1; fi' EXIT
}

# Takes the arguments of jq, and succeeds unless its result is false or null.
is_true() {
  local answer
  answer=$(jq -c "$@") && [[ -n "${answer}" ]] || abort
  [[ "${answer}" != 'false' && "${answer}" != 'null' ]]
}

# Takes the arguments of grep.
has_match() {
  grep -q "$@" && return 0
  has_status 1 || abort
  return 1
}

# Succeeds if the last command had this status, and otherwise fails with the one that it had.
has_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# Succeeds if a program has succeeded, or has failed with its known way of saying no. That is a regular expression for
# its exit status, a space, and its output in lower case. A program often goes on to complain about its input after the
# operating system has refused it something, so the operating system's words take precedence.
has_answered() {
  local no="$1" status="$2" output="$3"
  if ((status == 0)); then return 0; fi
  if ((status > 128)) || is_fault_of_machine "${output}" || is_access_failure "${output}"; then return 1; fi
  [[ "${status} ${output,,}" =~ ${no} ]]
}

is_fault_of_machine() {
  local output="$1"
  local memory='cannot allocate memory|out of memory|memory exhausted|malloc failure|failed to reserve'
  local others='no space left|disk quota exceeded|read-only file system|too many open files'
  [[ "${output,,}" =~ ${memory}|${others} ]]
}

is_access_failure() {
  local output="$1"
  local pattern='permission denied|operation not permitted|input/output error|stale file handle'
  [[ "${output,,}" =~ ${pattern} ]]
}

# Exits with the words of a program that has failed without answering. If it was killed or said nothing, this only
# fails with its status: what it printed is then part of an answer, and may contain secrets.
report_program_failure() {
  local command="$1" status="$2" output="$3"
  if ((status > 128 || status == 124)) || [[ -z "${output}" ]]; then return "${status}"; fi
  if is_fault_of_machine "${output}"; then
    die 75 "this machine lacks memory or another resource, so ${command} failed: ${output:0:500}" \
      'check free -m, df and ulimit -a, then run this script again'
  fi
  die 1 "${command} failed: ${output:0:500} (status ${status})" 'correct the cause, then run this script again'
}

# Succeeds if a program has answered, and otherwise reports its failure.
check_answer() {
  local no="$1" command="$2" status="$3" output="$4"
  has_answered "${no}" "${status}" "${output}" || report_program_failure "${command}" "${status}" "${output}"
}

# Takes a program's way of saying no (see has_answered), and its command. Exits if the program fails in any other way.
is_successful() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  check_answer "${no}" "${command[*]}" "${status}" "${output}" || abort
  ((status == 0))
}

# Like is_successful, but prints all that the program says, whether that is yes or no.
get_response() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  check_answer "${no}" "${command[*]}" "${status}" "${output}" || return
  printf '%s\n' "${output}"
}

fail_with() {
  local status="$1"
  return "${status}"
}

# Fails if another process has held the lock of a descriptor for that many seconds.
take_lock() {
  local seconds=$(($1 * ${WAIT_FACTOR:-1})) descriptor="$2"
  flock --timeout "${seconds}" --conflict-exit-code 3 "${descriptor}" && return 0
  has_status 3 || abort
  return 1
}
