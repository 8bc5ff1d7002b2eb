# Asks one question about all lost hosts of a zone. The answer is a decision for the whole zone, optionally followed by
# exceptions, as in `return host-2=replace`.

# Asks what will happen to the lost hosts of a zone, until the answer is valid. Prints HOST=DECISION for each host.
ask_about_lost_zone() {
  local zone="$1" hosts="$2" reattachable="$3"
  local default typed decisions
  default=$(format_zone_decisions "${hosts}")
  while true; do
    typed=$(ask "Zone ${zone} (${hosts// /, })" "${default}")
    decisions=$(parse_zone_answer "${typed}" "${hosts}" "${reattachable}")
    if [[ -n "${decisions}" ]]; then break; fi
    info "Type one of: return, replace, retire. For an exception, add a host of this zone, as in: return ${hosts##* }=replace"
  done
  echo "${decisions}"
}

# Formats the operator's earlier decisions about a zone's lost hosts as a default answer, like `return host-2=replace`.
format_zone_decisions() {
  local hosts="$1"
  local host decision usual="${LOST_HOST_ACTION_OF["${hosts%% *}"]:-return}" exceptions=''
  for host in ${hosts}; do
    if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then usual='return'; fi
  done
  for host in ${hosts}; do
    decision="${LOST_HOST_ACTION_OF["${host}"]:-return}"
    if [[ "${decision}" != "${usual}" ]]; then exceptions+=" ${host}=${decision}"; fi
  done
  echo "${usual}${exceptions}"
}

# Parses an answer such as `return host-2=replace`: a decision for the whole zone, and exceptions for single hosts.
# Prints HOST=DECISION for each host, or nothing if the answer is invalid. If the answer has only exceptions, the other
# hosts keep their earlier decisions. `reattach` can be chosen only for single hosts, not for the whole zone.
parse_zone_answer() {
  local typed="$1" hosts="$2" reattachable="$3"
  local word host decision usual=''
  local -a words
  local -A exception_of=()
  read -ra words <<<"${typed//,/ }"
  for word in "${words[@]}"; do
    host="${word%%=*}" decision="${word#*=}"
    if [[ -z "${usual}" ]] && is_one_of "${word}" return replace retire; then
      usual="${word}"
    elif [[ "${word}" != ?*=* ]] || ! is_listed "${host}" "${hosts}" || [[ -n "${exception_of["${host}"]:-}" ]]; then
      return 0
    elif is_one_of "${decision}" return replace retire \
      || { [[ "${decision}" == 'reattach' ]] && is_listed "${host}" "${reattachable}"; }; then
      exception_of["${host}"]="${decision}"
    else
      return 0
    fi
  done
  for host in ${hosts}; do
    echo "${host}=${exception_of["${host}"]:-${usual:-${LOST_HOST_ACTION_OF["${host}"]:-return}}}"
  done
}
