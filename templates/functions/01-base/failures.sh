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

# A program that fails has answered only if it says why, and was not killed.
has_answered() {
  local status="$1" output="$2"
  ((status == 0)) || { ((status < 128 && status != 124)) && [[ -n "${output}" ]]; }
}

# For a program whose failure is an answer, such as that a certificate is invalid.
is_successful() {
  local output status=0
  output=$("$@" 2>&1) || status=$?
  has_answered "${status}" "${output}" || fail_with "${status}" || abort
  ((status == 0))
}

# Prints all that such a program says, whether it succeeds or not.
get_response() {
  local output status=0
  output=$("$@" 2>&1) || status=$?
  has_answered "${status}" "${output}" || return "${status}"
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
