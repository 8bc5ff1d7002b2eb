# ANSWERS has a line for each answer, such as "replace host-2". Apart from `return`, its first word names an option.

get_answers_file() { echo "/run/plan-${PLAN}.answers"; }

record_answer() {
  local kind="$1" value="$2"
  apply_answer "${kind}" "${value}"
  ANSWERS+=("${kind} ${value}")
  save_answers
}

apply_answer() {
  local kind="$1" value="$2"
  if [[ "${kind}" != 'return' ]]; then set_option "--${kind}" "${value}"; fi
}

apply_answers() {
  local answer
  for answer in "${ANSWERS[@]}"; do apply_answer "${answer%% *}" "${answer#* }"; done
}

save_answers() (
  local file
  file=$(get_answers_file)
  umask 077
  printf '%s\n' "${ANSWERS[@]}" >"${file}" || warn 'your answers could not be saved, so the next run will ask again'
)

# Sets ANSWERS to the saved ones that still matter. A backup or a key on the command line takes precedence.
load_answers() {
  local silent="$1"
  local file stale kind value
  file=$(get_answers_file)
  ANSWERS=()
  if [[ ! -f "${file}" ]]; then return 0; fi
  stale=$(find "${file}" -mmin +60)
  if [[ -n "${stale}" ]]; then forget_restore_answers; fi
  while read -r kind value; do
    if is_one_of "${kind}" from identity; then
      if [[ -z "${OPTIONS["--${kind}"]:-}" ]]; then ANSWERS+=("${kind} ${value}"); fi
    elif is_listed "${value}" "${silent}"; then
      ANSWERS+=("${kind} ${value}")
    fi
  done <"${file}"
}

# Deletes the saved answers that match a regular expression.
forget_answers() {
  local pattern="$1"
  local file
  file=$(get_answers_file)
  if [[ -f "${file}" ]]; then sed -Ei "/${pattern}/d" -- "${file}" || rm -f -- "${file}"; fi
}

# The next loss of quorum must not find a backup chosen, or a server confirmed as fenced.
forget_restore_answers() { forget_answers '^(fenced|from|identity) '; }

has_fate() {
  local host="$1"
  local fate
  for fate in return replace retire reattach; do
    if is_one_of "${fate} ${host}" "${ANSWERS[@]}"; then return 0; fi
  done
  return 1
}

show_answers() {
  local answer value
  info 'Your earlier answers:'
  for answer in "${ANSWERS[@]}"; do
    value="${answer#* }"
    case "${answer%% *}" in
      return) info "  ${value} returns with its disk" ;;
      replace) info "  ${value} will be removed, and a new machine will take its name" ;;
      retire) info "  ${value} will be removed, and no machine will replace it" ;;
      reattach) info "  ${value} has damaged etcd data, and will be reattached" ;;
      fenced) info "  ${value} is powered off or isolated" ;;
      from) info "  the backup is ${value}" ;;
      *) info "  its key is ${value/#-/pasted}" ;;
    esac
  done
}

# Says how to give the same answers as options, after those that were typed. Lists are joined as set_option joins them.
show_equivalent_command() {
  local typed=("$@")
  local -A OPTIONS=()
  local -a answered
  apply_answers
  mapfile -t answered < <(list_given_options --fenced --from --identity --replace --retire --reattach)
  if ((${#answered[@]} == 0)); then return 0; fi
  typed=("${typed[@]}" "${answered[@]}")
  info "The same without questions: bash recover.sh $(quote_words "${typed[@]}")"
}

# Unlike printf %q, this leaves commas alone.
quote_words() {
  local word
  for word in "$@"; do
    if [[ "${word}" =~ ^[A-Za-z0-9_./,:=-]+$ ]]; then printf '%s\n' "${word}"; else printf '%s\n' "${word@Q}"; fi
  done | paste -sd ' '
}
