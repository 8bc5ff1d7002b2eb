# An answer to a prompt sets the equivalent command-line option, for this run only. ANSWERS lists the options that were
# set in this way.

# Sets the option that corresponds to the operator's answer, and notes it in ANSWERS.
record_answer() {
  local flag="$1" value="$2"
  set_option "${flag}" "${value}"
  ANSWERS["${flag}"]+="${ANSWERS["${flag}"]:+,}${value}"
}

# Prints a command that would repeat this run without the prompts. It has the operator's arguments, and an option for
# each answer.
show_equivalent_command() {
  local words=("$@")
  local flag command
  for flag in --fenced --no-partition --hold-promotions --from --identity --replace --retire --return --reattach; do
    if is_one_of "${flag}" "${!ANSWERS[@]}"; then words+=("${flag}" ${ANSWERS["${flag}"]:+"${ANSWERS["${flag}"]}"}); fi
  done
  if ((${#words[@]} == $#)); then return 0; fi
  command=$(quote_words "${words[@]}")
  info "Equivalent command: bash recover.sh ${command}"
}

# Prints the arguments, quoted for the shell where necessary. Unlike printf %q, this does not escape commas, so lists of
# hosts stay readable.
quote_words() {
  local word
  for word in "$@"; do
    if [[ "${word}" =~ ^[A-Za-z0-9_./,:=-]+$ ]]; then printf '%s\n' "${word}"; else printf '%s\n' "${word@Q}"; fi
  done | paste -sd ' '
}
