# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit in seconds, such as 1.3, and returns 124 if the limit is reached. No other function
# calls `timeout`. The program gets its own process group, so it survives the SIGHUP of a dropped SSH session. It runs
# in the background, because bash would delay the handling of Ctrl-C during a foreground command.
with_timeout() {
  local seconds="$1"
  local tenths started ended status=0
  if [[ "${seconds}" != *.* ]]; then seconds+='.0'; fi
  tenths=$((10#${seconds/./} * ${WAIT_FACTOR:-1}))
  read -r started _ </proc/uptime
  timeout -k 3 "$((tenths / 10)).$((tenths % 10))" "${@:2}" <&0 &
  # The exit trap does not stop a subshell's background jobs, so forward signals to the program here.
  if ((BASHPID != $$)); then trap stop_latest_job_and_exit INT TERM; fi
  wait "$!" || status=$?
  # Some versions of `timeout` report a timeout as 125 or 137. Those have other causes too, so check the elapsed time.
  if ((status == 125 || status == 137)); then
    read -r ended _ </proc/uptime
    if ((10#${ended/./} - 10#${started/./} >= tenths * 10)); then status=124; fi
  fi
  if is_die_exit_status "${status}"; then status=63; fi # statuses 64 to 78 are reserved for `die`
  return "${status}"
}

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# Waits up to the given number of seconds for a process to exit. The process need not be a child of this shell.
wait_for_process() {
  local seconds="$1" pid="$2"
  with_timeout "${seconds}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
}

# Runs a query and prints its output. Retries once, so that a single timeout on a busy host does not end the script.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a command until its output matches the regular expression `expected`. Returns 1 when the time limit is
# reached. Leaves the last output in LAST_STATE, or "no answer" if the command failed or printed nothing.
poll_until() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [silent]='no answer')
  started=$(get_uptime) || abort
  while true; do
    if ! LAST_STATE=$("${@:4}"); then LAST_STATE=''; elif [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; then return 0; fi
    LAST_STATE="${LAST_STATE:-no answer}"
    elapsed=$(($(get_uptime) - started)) || abort
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 12))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Repeats a command until it prints the expected state, and exits with an error on timeout. The argument `way_out` tells
# the operator what to do if waiting longer does not help.
wait_for() {
  local limit="$1" subject="$2" way_out="$3"
  poll_until "${limit}" "${subject}" "${@:4}" || die_suggesting_longer_wait "${limit}" "${subject}" "${way_out}"
}

# Exits with a timeout error that suggests --wait-factor. `way_out` says what to do if the longer wait times out too.
die_suggesting_longer_wait() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" way_out="$3"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" \
    "run this script again with --wait-factor $((4 * ${WAIT_FACTOR:-1})), to wait longer. If it times out again, ${way_out}"
}

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
}

# Prints a deadline that is the given number of seconds from now. Deadlines are in seconds since boot.
get_deadline() {
  local seconds="$1"
  local now
  now=$(get_uptime) || return
  echo "$((now + seconds * ${WAIT_FACTOR:-1}))"
}

# Prints how long ago a Unix time was, such as "3 h 12 min".
format_time_since() {
  local epoch="$1"
  local now
  now=$(date +%s)
  if [[ "${epoch}" =~ ^[0-9]+$ ]] && ((epoch <= now)); then
    echo "$(((now - epoch) / 3600)) h $(((now - epoch) / 60 % 60)) min"
  else
    echo unknown
  fi
}

# Succeeds until the uptime has reached a deadline.
is_before_deadline() {
  local deadline="$1"
  local now
  now=$(get_uptime) || abort
  ((now < deadline))
}
