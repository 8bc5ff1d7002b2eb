# Succeeds if a person is there to answer.
is_attended() { [[ -t 0 && -z "${OPTIONS[--yes]:-}${OPTIONS[--json]:-}" ]]; }

is_status_only() { [[ -n "${OPTIONS[--status]:-}${OPTIONS[--json]:-}" ]]; }

# Prints what the operator types, or the default.
ask() {
  local question="$1" default="${2:-}"
  local typed
  read -rp "${question}${default:+ [${default}]}: " typed \
    || die 64 'a question was not answered' 'run recover.sh again, or give the answers as options: see --help'
  printf '%s\n' "${typed:-${default}}"
}

# Asks until the answer is one of the choices.
ask_to_choose() {
  local question="$1" default="$2" choices=("${@:3}")
  local typed
  while true; do
    typed=$(ask "${question}" "${default}") || return
    if is_one_of "${typed}" "${choices[@]}"; then break; fi
    info "Type one of: ${choices[*]}"
  done
  printf '%s\n' "${typed}"
}

# Asks until the answer is a file or -, and prints its absolute path.
ask_for_file() (
  local question="$1" default="$2" directory="$3"
  local path
  cd -- "${directory}" || return
  while true; do
    path=$(ask "${question}" "${default}") || return
    if [[ "${path}" == *AGE-SECRET-KEY-* ]]; then
      info 'That is a key, and it is now on your screen. To paste it unseen, press Enter first.'
      continue
    fi
    path="${path/#\~\///root/}"
    if [[ "${path}" == '-' && "${default}" == '-' ]]; then break; fi
    if [[ "${path}" != /* ]]; then path="${PWD}/${path}"; fi
    if is_responding "${path}" && [[ -f "${path}" ]]; then break; fi
    info 'There is no such file on this machine. Copy it here, or press Ctrl-C to stop.'
  done
  printf '%s\n' "${path}"
)

# Prints the other hosts that accept no connection.
list_silent_hosts() {
  local host listening
  listening=$(get_listening 2 "${API_URL_OF[@]}" "${PEER_URL_OF[@]}")
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" == "${HOST}" ]] || is_listed "${API_URL_OF["${host}"]}" "${listening}"; then continue; fi
    if ! is_listed "${PEER_URL_OF["${host}"]}" "${listening}"; then echo "${host}"; fi
  done
}

confirm_answers() {
  local typed
  typed=$(ask_to_choose 'Is all of that still true? Type yes, or no to answer again' '' yes no)
  if [[ "${typed}" == 'no' ]]; then ANSWERS=(); fi
}

# Asks about each silent host whose fate is not known from an earlier answer or from the inventory.
ask_about_hosts() {
  local silent="$1" reattachable="$2"
  local host fate
  local -a open=() fates
  for host in ${silent}; do
    if ! has_fate "${host}" && ! is_listed "${host}" "${DESTROYED_HOSTS}"; then open+=("${host}"); fi
  done
  if ((${#open[@]} == 0)); then return 0; fi
  info "Not answering: ${open[*]}. Say what will happen to each. Nothing changes before you confirm a dry run."
  info '  return     the machine or its Control Plane is down, but its disk is intact. If unsure, choose this: you can change it later'
  info '  replace    its disk is lost for good, it stays off, and a new machine takes its name'
  info '  retire     it stays off for good, and no machine replaces it'
  if [[ -n "${reattachable}" ]]; then info '  reattach   a server whose etcd data alone is damaged'; fi
  for host in "${open[@]}"; do
    fates=(return replace retire)
    if is_listed "${host}" "${reattachable}"; then fates+=(reattach); fi
    fate=$(ask_to_choose "${host} (${ADDRESSES_OF["${host}"]%% *})" return "${fates[@]}")
    record_answer "${fate}" "${host}"
  done
}

# Prints the flag and the suggestion of the latest request_option that has not been answered, or nothing.
get_request() { sed -n 's/^Request: //p' /dev/fd/8 | tail -n 1; }

# Succeeds if one of these flags has been requested.
has_request() {
  local request
  request=$(get_request)
  is_one_of "${request%% *}" "$@"
}

# Asks for what phase 1 has requested. Paths are relative to a directory.
answer_request() {
  local directory="$1"
  local request flag suggestion host path
  request=$(get_request)
  read -r flag suggestion <<<"${request}"
  add_to_summary 'Request: '
  case "${flag}" in
    --fenced)
      confirm_fencing "${suggestion}" 'run bash recover.sh again'
      for host in ${suggestion}; do record_answer fenced "${host}"; done
      ;;
    --from)
      path=$(ask_for_file 'The backup to restore' "${suggestion}" "${directory}")
      record_answer from "${path}"
      ;;
    *)
      path=$(ask_for_file 'The path of its age private key, or Enter to be asked for the key itself' "${suggestion}" "${directory}")
      record_answer identity "${path}"
      ;;
  esac
}
