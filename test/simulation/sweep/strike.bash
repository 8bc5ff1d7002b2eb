# shellcheck shell=bash
# shellcheck disable=SC2154 # instrument.ts defines SWEEP
# Loaded by an instrumented script just before its `main`. It notes each call site that the script reaches, and makes the
# one in SWEEP/armed fail, once.

SWEEP_ARMED='' SWEEP_MODE=''
if [[ -e "${SWEEP}/armed" ]]; then { read -r SWEEP_ARMED && read -r SWEEP_MODE; } <"${SWEEP}/armed"; fi

# While a recovery is played, each script saves the world as it finds it.
if [[ -e "${SWEEP}/playing" ]]; then
  SWEEP_SITES=$(
    # shellcheck source=/dev/null
    source /world && source "${WORLD_HOME}/copy.bash"
    # shellcheck disable=SC2123  # the real programs
    PATH="${WORLD_SUITE}/tools"
    read -r count <"${SWEEP}/playing"
    echo "$((count + 1))" >"${SWEEP}/playing"
    mkdir -- "${SWEEP}/starts/${count}"
    copy_world "${WORLD}" "${SWEEP}/starts/${count}/world"
    printf '%s\n' "${WORLD_HOST}" "${SELF}" "$@" >"${SWEEP}/starts/${count}/command"
    echo "${SWEEP}/starts/${count}/sites"
  )
fi

# Succeeds if this site is to fail now. What runs while a script exits reads nothing for the recovery.
sweep_reach() {
  local site="$1"
  if [[ " ${FUNCNAME[*]} " == *' '@(clean_up|print_still_working_notices|report_failed_command)' '* ]]; then return 1; fi
  if [[ -z "${SWEEP_ARMED}" ]]; then echo "${site}" >>"${SWEEP_SITES:-${SWEEP}/sites}"; fi
  [[ "${site}" == "${SWEEP_ARMED}" ]] && (set -C && : >"${SWEEP}/struck") 2>/dev/null
}

# Real programs usually say why they fail. These words are no answer of any program, and name no cause that a script knows.
sweep_complain() {
  if [[ "${SWEEP_MODE}" == 'message' ]]; then echo "$1: internal error 4711" >&2 || true; fi
}

sweep_print_half() {
  local size
  size=$(command wc -c <"${SWEEP}/output")
  command head -c "$((size / 2))" "${SWEEP}/output"
}

# Begins every subshell. One that is killed halfway has printed half of its output.
sweep_subshell() {
  local site="$1" has_output="${2:-}"
  # What a missing answer does depends on the question.
  if [[ "${FUNCNAME[1]}" == 'query_each_in_parallel' ]]; then site+=" ${ask[0]}"; fi
  if ! sweep_reach "${site}"; then return 0; fi
  if [[ "${SWEEP_MODE}" != 'killed' ]]; then sweep_complain bash && exit 1; fi
  if [[ -z "${has_output}" ]]; then kill -KILL "${BASHPID}"; fi
  exec {SWEEP_OUTPUT}>&1 >"${SWEEP}/output"
  trap 'sweep_print_half >&"${SWEEP_OUTPUT}"; kill -KILL "${BASHPID}"' EXIT
}

# Stands in for every program. A site that calls a wrapper can start several programs, and each is struck.
sweep_program() {
  local program="$1"
  if [[ "${program}" == 'timeout' && "$*" =~ \ (docker|curl|etcdctl|etcdutl|systemctl|psql|bash)\  ]]; then
    program="${BASH_REMATCH[1]/bash/connect}"
  fi
  if ! sweep_reach "${SWEEP_SITE:-${FUNCNAME[2]}} ${program}"; then
    # These start a program in the background, and need its process ID.
    if [[ "${FUNCNAME[2]} $1" == @('with_timeout timeout'|'start_temporary_etcd etcd'|'run_child_script bash') ]]; then exec "$@"; fi
    command "$@" || return
  elif [[ "${program}" == @(bash|etcd) ]]; then
    return 137
  elif [[ "${SWEEP_MODE}" != 'killed' ]]; then
    sweep_complain "${program}"
    if [[ "${program}" == @(grep|cmp|tar) ]]; then return 2; else return 1; fi # for those, 1 is an answer
  else
    command "$@" >"${SWEEP}/output" 2>/dev/null || true
    sweep_print_half
    return 137
  fi
}

for program in /usr/bin/*; do
  program="${program##*/}"
  if [[ "${program}" == @(sleep|true|sh|env|systemctl) ]]; then continue; fi
  eval "${program}() { sweep_program ${program} \"\$@\" || return; }"
done
unset program
