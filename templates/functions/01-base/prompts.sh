# Like `read`, for a line that the operator types. It fails at the end of the input, and after an hour.
read_typed_line() {
  local status=0
  notify_heartbeat question
  read -rt 3600 "$@" || status=$?
  notify_heartbeat output
  return "${status}"
}

# Succeeds if the operator types the given word. On a terminal, any other answer except no repeats the prompt.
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

# Prompts for a secret without echoing it. Prints the first pasted line that contains `marker` (such as SWMTKN-), or
# nothing if the operator types no.
ask_for_secret() {
  local request="$1" marker="$2"
  local line
  info "${request}:"
  while read_typed_line -s line && [[ "${line}" != *"${marker}"* ]] && ! is_answer_no "${line}"; do
    # A key file begins with comments, and a pasted join command with a sentence.
    if [[ ! -t 0 || "${line}" == '#'* ]] || read -rt 0; then continue; fi
    info "The pasted line does not contain ${marker}. Paste it again, or type no to stop:"
  done
  if [[ "${line}" == *"${marker}"* ]]; then printf '%s' "${line}"; fi
}
