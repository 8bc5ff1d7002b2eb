# Succeeds if the script can prompt: standard input is a terminal, and neither --yes nor --json is given.
is_interactive() { [[ -t 0 && -z "${OPTIONS[--yes]:-}${OPTIONS[--json]:-}" ]]; }

# Succeeds if the operator only wants a status report (--status or --json), so that nothing may be changed.
is_status_only() { [[ -n "${OPTIONS[--status]:-}${OPTIONS[--json]:-}" ]]; }

# Prompts the operator, and prints the answer, or the default if the answer is empty. Exits after an hour without an
# answer, because the earlier answers may no longer be true by then.
ask() {
  local question="$1" default="${2:-}"
  local typed
  read -rt 3600 -p "${question}${default:+ [${default}]}: " typed \
    || die 64 'a question was not answered' 'run recover.sh again, or give the answers as options: see --help'
  printf '%s\n' "${typed:-${default}}"
}

# Asks until the answer is one of the choices.
ask_to_choose() {
  local question="$1" default="$2" choices=("${@:3}")
  local typed listed
  printf -v listed ', %s' "${choices[@]}"
  while true; do
    typed=$(ask "${question}" "${default}")
    if is_one_of "${typed}" "${choices[@]}"; then break; fi
    info "Type one of: ${listed#, }"
  done
  printf '%s\n' "${typed}"
}

# Asks until the answer is an existing file, and prints its absolute path. If the default is `-` (standard input), that
# answer is accepted too.
ask_for_file() (
  local question="$1" default="$2" directory="$3"
  local path
  cd -- "${directory}" || return
  while true; do
    path=$(ask "${question}" "${default}")
    if [[ "${path}" == *AGE-SECRET-KEY-* ]]; then
      info 'That is a key, not a path, and it is now on your screen. To paste a key without showing it, press Enter first.'
      continue
    fi
    path="${path/#\~\///root/}"
    if [[ "${path}" == '-' && "${default}" == '-' ]]; then break; fi
    if [[ "${path}" != /* ]]; then path="${PWD}/${path}"; fi
    if is_file_system_responding "${path}" && [[ -f "${path}" ]]; then break; fi
    info 'There is no such file on this machine. Copy it here, or press Ctrl-C to stop.'
  done
  printf '%s\n' "${path}"
)

# Prints the other hosts that accept no connection.
list_unreachable_hosts() {
  local host listening
  listening=$(get_listening_endpoints 2 "${API_URL_OF[@]}" "${PEER_URL_OF[@]}")
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" == "${HOST}" ]] || is_listed "${API_URL_OF["${host}"]}" "${listening}"; then continue; fi
    if ! is_listed "${PEER_URL_OF["${host}"]}" "${listening}"; then echo "${host}"; fi
  done
}

# Asks whether each unreachable host will return, be replaced, or be retired (removed without a replacement). Skips
# hosts that the inventory declares destroyed. While the cluster has quorum, still asks about every voting member,
# because the inventory's declaration applies only to a loss of quorum.
ask_about_lost_hosts() {
  local silent="$1" reattachable="$2" voters="${3:-}"
  local host decision earlier groups group hosts answers answer
  local -a open=() questions
  for host in ${silent}; do
    if is_listed "${host}" "${voters}" || ! is_listed "${host}" "${DESTROYED_HOSTS}"; then open+=("${host}"); fi
  done
  if ((${#open[@]} == 0)); then return 0; fi
  info "Not answering: ${open[*]}. Say what will happen to each host. Nothing changes before you have seen the effects."
  info '  return     the machine or its Control Plane is down, but its disk is intact. If unsure, choose this: you can change it later'
  info '  replace    its disk is lost for good, it stays off, and a new machine takes its name'
  info '  retire     it stays off for good, and no machine replaces it'
  if [[ -n "${reattachable}" ]]; then info '  reattach   it is a server, and only its etcd data is damaged'; fi
  earlier=$(format_lost_host_decisions)
  if [[ -n "${earlier}" ]]; then info "Press Enter to keep a decision that you confirmed earlier in this recovery: ${earlier// /, }"; fi
  groups=$(group_hosts_by_zone "${open[*]}")
  mapfile -t questions <<<"${groups}"
  if ((${#questions[@]} < ${#open[@]})); then
    info 'One answer covers a whole zone. Add HOST=ANSWER for each exception, as in: return HOST=replace'
  fi
  for group in "${questions[@]}"; do
    hosts="${group#* }"
    if [[ "${hosts}" == *' '* ]]; then
      answers=$(ask_about_lost_zone "${group%% *}" "${hosts}" "${reattachable}")
    else
      answers=$(ask_about_lost_host "${hosts}" "${reattachable}")
    fi
    for answer in ${answers}; do
      host="${answer%=*}" decision="${answer#*=}"
      if [[ "${decision}" != 'return' || -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then record_answer "--${decision}" "${host}"; fi
    done
  done
}

# Asks what will happen to one lost host, until the answer is valid. Prints HOST=DECISION.
ask_about_lost_host() {
  local host="$1" reattachable="$2"
  local decision
  local -a decisions=(return replace retire)
  if is_listed "${host}" "${reattachable}"; then decisions+=(reattach); fi
  decision=$(ask_to_choose "${host} (${ADDRESSES_OF["${host}"]%% *})" "${LOST_HOST_ACTION_OF["${host}"]:-return}" "${decisions[@]}")
  echo "${host}=${decision}"
}

# Asks whether a network partition can be ruled out. Only a typed no rules it out. Every run asks again, because the
# other servers may have run since the last answer.
ask_about_partition() {
  local typed flag='--hold-promotions'
  info "Could the other servers have kept running after ${HOST} lost contact with them?"
  info '  no         they stopped when contact was lost (e.g. a power failure) and stayed off. Surviving primaries remain primary'
  info '  yes        a replica may have taken over there. Nodes with replicas stay read-only until all instances are compared'
  info '  not sure   the same as yes. The outage can last longer, because nodes wait for their instances on every host that you do not replace or retire'
  typed=$(ask_to_choose 'Could they have kept running?' 'not sure' no yes 'not sure')
  if [[ "${typed}" == 'no' ]]; then flag='--no-partition'; fi
  OPTIONS["${flag}"]='yes' ANSWERS["${flag}"]=''
}
