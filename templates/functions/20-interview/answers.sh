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

# Sets ANSWERS to the saved ones, except for those about hosts that are no longer silent.
load_answers() {
  local silent="$1"
  local file kind value
  file=$(get_answers_file)
  ANSWERS=()
  if [[ ! -f "${file}" ]]; then return 0; fi
  while read -r kind value; do
    if is_one_of "${kind}" from identity || is_listed "${value}" "${silent}"; then ANSWERS+=("${kind} ${value}"); fi
  done <"${file}"
}

# Once the cluster has quorum, a second loss must not find a backup chosen, or a server confirmed as fenced.
drop_restore_answers() {
  local answer
  local -a kept=()
  for answer in "${ANSWERS[@]}"; do
    if ! is_one_of "${answer%% *}" fenced from identity; then kept+=("${answer}"); fi
  done
  ANSWERS=("${kept[@]}")
}

forget_answers() {
  local file
  file=$(get_answers_file)
  ANSWERS=()
  rm -f -- "${file}"
}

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
      replace) info "  ${value} is replaced by a new machine" ;;
      retire) info "  ${value} is retired" ;;
      reattach) info "  ${value} has damaged etcd data, and is reattached" ;;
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
