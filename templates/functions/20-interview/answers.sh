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
  local silent="$1" has_quorum="$2"
  local file stale kind value
  local -a outdated=()
  file=$(get_answers_file)
  ANSWERS=()
  if [[ ! -f "${file}" ]]; then return 0; fi
  stale=$(find "${file}" -mmin +60) # it is saved whenever the operator has confirmed it
  if [[ -n "${stale}" || "${has_quorum}" == 'yes' ]]; then outdated+=(fenced from identity); fi
  if [[ -n "${OPTIONS[--from]:-}" ]]; then outdated+=(from identity); fi
  if [[ -n "${OPTIONS[--identity]:-}" ]]; then outdated+=(identity); fi
  while read -r kind value; do
    if is_one_of "${kind}" "${outdated[@]}" || [[ "${value}" == '-' ]]; then continue; fi # a pasted key is not saved
    if is_one_of "${kind}" from identity || is_listed "${value}" "${silent}"; then ANSWERS+=("${kind} ${value}"); fi
  done <"${file}"
}

# Advice often has an option for one host, and would otherwise drop what the operator has said about another.
warn_of_unused_answers() {
  local named="${OPTIONS[--replace]:-},${OPTIONS[--retire]:-},${OPTIONS[--reattach]:-}" file silent kind host
  file=$(get_answers_file)
  if [[ ! -f "${file}" ]]; then return 0; fi
  silent=$(list_silent_hosts)
  while read -r kind host; do
    if ! is_one_of "${kind}" replace retire reattach || is_listed "${host}" "${named}"; then continue; fi
    if is_listed "${host}" "${silent}"; then
      warn "options that name hosts override your earlier answers. If you still want to ${kind} ${host}, add --${kind} ${host}"
    fi
  done <"${file}"
}

# Deletes the saved answers that match a regular expression.
forget_answers() {
  local pattern="$1"
  local file
  file=$(get_answers_file)
  if is_status_only || [[ ! -f "${file}" ]]; then return 0; fi
  sed -Ei "/${pattern}/d" -- "${file}" || rm -f -- "${file}"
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
      *) info "  its key is ${value}" ;;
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
  info "Equivalent command: bash recover.sh $(quote_words "${typed[@]}")"
}

# Unlike printf %q, this leaves commas alone.
quote_words() {
  local word
  for word in "$@"; do
    if [[ "${word}" =~ ^[A-Za-z0-9_./,:=-]+$ ]]; then printf '%s\n' "${word}"; else printf '%s\n' "${word@Q}"; fi
  done | paste -sd ' '
}
