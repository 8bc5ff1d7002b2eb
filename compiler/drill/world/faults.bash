# shellcheck shell=bash
# Faults that tests inject into faked calls. README.md lists them. Only `fake` loads this file.

# Applies the injected faults that match this call. If this function returns, the call is answered as usual.
apply_faults() {
  local call="${COMMAND} $*" pattern
  if [[ -d "${WORLD}.cuts" ]]; then save_cut; fi
  if [[ "${MARK}" == M && -e "${WORLD}/die" ]]; then
    IFS= read -r pattern <"${WORLD}/die"
    # shellcheck disable=SC2053 # a pattern on purpose
    if [[ "${call}" == ${pattern} ]]; then kill_script; fi
  fi
  if [[ -e "${WORLD}/before-change-${CHANGE}" ]]; then
    printf '%s\n' "${call}" >"${WORLD}/interrupted-call"
    load_model
    # shellcheck source=/dev/null
    source "${WORLD}/before-change-${CHANGE}"
  fi
  if [[ -d "${WORLD}/busy" && "${MARK}" != M ]]; then fail_first_attempt "${call}"; fi
  apply_matching_fault "$@"
}

# Kills every process in the machine's process namespace at once.
kill_script() {
  kill -KILL -1
  exit 137
}

# Saves a copy of the simulation before each change, which shows what an interruption at that point would leave. A
# script starts etcd in the background and then sleeps, so sleep waits until that copy is complete.
save_cut() {
  local lock
  [[ "${MARK}" == M || "${COMMAND}" == sleep ]] || return 0
  exec {lock}<"${WORLD}.cuts"
  flock "${lock}"
  if [[ "${MARK}" == M ]]; then
    load copy
    copy_world "${WORLD}" "${WORLD}.cuts/${CHANGE}"
    exec {lock}<&-
  fi
}

fail_first_attempt() {
  local question="${1//[^a-zA-Z0-9]/}"
  if ((${#question} > 200)); then question="${question: -200}"; fi
  if [[ "$1" == 'etcdctl version' ]]; then return 0; fi
  if [[ ! "${COMMAND}" =~ ^(docker|etcdctl|curl)$ || -e "${WORLD}/busy/${question}" ]]; then return 0; fi
  : >"${WORLD}/busy/${question}"
  if [[ "${COMMAND}" == curl ]]; then exit 28; fi
  printf 'Error: rpc error: code = DeadlineExceeded desc = context deadline exceeded\n' >&2
  exit 1
}

apply_matching_fault() {
  local file pattern action argument times
  for file in "${WORLD}"/faults/*; do
    { IFS= read -r pattern && read -r action && IFS= read -r argument && read -r times; } 2>/dev/null <"${file}" || continue
    # shellcheck disable=SC2053 # a pattern on purpose
    [[ "${COMMAND} $*" == ${pattern} ]] || continue
    if ((times == 1)); then
      rm -f -- "${file}"
    elif ((times > 1)); then
      printf '%s\n' "${pattern}" "${action}" "${argument}" "$((times - 1))" >"${file}"
    fi
    apply_action "${action}" "${argument}" "$@"
    return 0
  done
}

apply_action() {
  local action="$1" argument="$2"
  shift 2
  case "${action}" in
    hang) hang "$@" ;;
    slow) take_time "${argument}" "$@" ;;
    block) sleep "${argument}" ;;
    late)
      (respond "$@" >/dev/null)
      hang "$@"
      ;;
    fail)
      printf '%s\n' "${argument#* }" >&2
      exit "${argument%% *}"
      ;;
    answer)
      printf '%s\n' "${argument}"
      exit 0
      ;;
    run)
      load_model
      eval "${argument}"
      ;;
    *) unsupported "fault ${action}" ;;
  esac
}

# to_seconds VARIABLE DURATION
to_seconds() {
  case "$2" in
    *h) printf -v "$1" '%s' "$((${2%h} * 3600))" ;;
    *m) printf -v "$1" '%s' "$((${2%m} * 60))" ;;
    *) printf -v "$1" '%s' "${2%%[.s]*}" ;;
  esac
}

# take_time SECONDS ARGUMENT... simulates a call that takes SECONDS. If a timeout in its arguments, or that of the
# `timeout` command, is shorter, it exits as the real command would.
take_time() {
  local needed="$1" limit own_limit=86400 status=124 lock
  to_seconds limit "${LIMIT}"
  if [[ "${COMMAND}" == etcdctl && "$*" != *'snapshot save'* ]]; then own_limit=5; fi
  if [[ "$*" =~ .*--(max-time|command-timeout)[=\ ]([0-9a-z.]+) ]]; then to_seconds own_limit "${BASH_REMATCH[2]}"; fi
  if ((own_limit < limit)); then limit="${own_limit}" status=1; fi
  # Lock the clock while advancing it, because scripts probe several hosts in parallel.
  exec {lock}<"${WORLD}/uptime"
  flock "${lock}"
  advance_clock "$((needed < limit ? needed : limit))"
  exec {lock}<&-
  if ((needed < limit)); then return 0; fi
  if ((status == 124)); then exit 124; fi
  if [[ "${COMMAND}" == curl ]]; then
    parse_options "${@:2}"
    time_out
  fi
  printf 'Error: context deadline exceeded\n' >&2
  exit 1
}

hang() {
  take_time 999999 "$@"
}
