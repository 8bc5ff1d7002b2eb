# Reads a line that the operator types, with the arguments of `read`. Fails at end of input, or after an hour.
read_typed_line() {
  local question status=0
  # Lock a file during the prompt, so that other scripts can tell that this script is waiting for an answer.
  if [[ -n "${SHARED_SCRATCH:-}" ]]; then
    exec {question}>"${SHARED_SCRATCH}/question"
    echo "${BASHPID}" >&"${question}"
    take_lock 10 "${question}" || return
  fi
  notify_heartbeat "question ${BASHPID}"
  read -rt 3600 "$@" || status=$?
  notify_heartbeat output
  if [[ -n "${question:-}" ]]; then exec {question}>&-; fi
  return "${status}"
}

# Exits if another script on this machine is waiting at a prompt. The waiting script is not killed automatically,
# because a silently cut connection looks just like an operator who is still thinking.
require_no_open_prompt() {
  local file question
  for file in /dev/shm/plan.*/question; do
    if [[ ! -s "${file}" ]]; then continue; fi
    exec {question}<"${file}"
    if ! take_lock 0 "${question}"; then
      die 75 'another recovery script on this machine is waiting for an answer' \
        "answer that prompt. If its SSH session has dropped, end the waiting script, and then run this script again: kill $(<"${file}")"
    fi
    exec {question}<&-
  done
}

# Prompts the operator, and succeeds if the answer is the given word. On a terminal, asks until it is that word or "no".
ask_to_confirm() {
  local word="$1" prompt="$2"
  local typed
  printf '%s' "${prompt}" >&3
  while read_typed_line typed && [[ "${typed}" != "${word}" && -t 0 ]] && ! is_answer_no "${typed}"; do
    printf 'That is neither %s nor no.\n%s' "${word}" "${prompt}" >&3
  done
  [[ "${typed}" == "${word}" ]]
}

is_answer_no() {
  local typed="$1"
  is_one_of "${typed,,}" n no
}

# Prompts for a secret without echoing it, and prints the secret. The secret is the first pasted line that contains the
# second argument, such as SWMTKN-. Prints nothing if the operator types no.
ask_for_secret() {
  local request="$1" marker="$2"
  local line
  info "${request}:"
  while read_typed_line -s line && [[ "${line}" != *"${marker}"* ]] && ! is_answer_no "${line}"; do
    # A paste may have extra lines, such as a key file's comments or the text before a join command. Skip them quietly.
    if [[ ! -t 0 || "${line}" == '#'* ]] || read -rt 0; then continue; fi
    info "The pasted line does not contain ${marker}. Paste it again, or type no to stop:"
  done
  if [[ "${line}" == *"${marker}"* ]]; then printf '%s' "${line}"; fi
}
