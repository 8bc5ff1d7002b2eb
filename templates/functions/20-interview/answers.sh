# An answer sets an option for this run only. ANSWERS has the options that were set in this way.

record_answer() {
  local flag="$1" value="$2"
  set_option "${flag}" "${value}"
  ANSWERS["${flag}"]+="${ANSWERS["${flag}"]:+,}${value}"
}

# Says how to give the same answers as options, after those that were typed.
show_equivalent_command() {
  local words=("$@")
  local flag command
  for flag in --fenced --hold-promotions --from --identity --replace --retire --return --reattach; do
    if is_one_of "${flag}" "${!ANSWERS[@]}"; then words+=("${flag}" ${ANSWERS["${flag}"]:+"${ANSWERS["${flag}"]}"}); fi
  done
  if ((${#words[@]} == $#)); then return 0; fi
  command=$(quote_words "${words[@]}")
  info "Equivalent command: bash recover.sh ${command}"
}

# Unlike printf %q, this leaves commas alone.
quote_words() {
  local word
  for word in "$@"; do
    if [[ "${word}" =~ ^[A-Za-z0-9_./,:=-]+$ ]]; then printf '%s\n' "${word}"; else printf '%s\n' "${word@Q}"; fi
  done | paste -sd ' '
}
