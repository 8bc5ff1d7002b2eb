# A host has "moved" if its IP address differs from the inventory's. Each script begins by putting the new addresses
# into its address variables. The rest of the script can then ignore moves.
#
# A script learns of moves from --address, --moved, the API's list of hosts, and the file plan-recovery/addresses.
# Each script saves the known moves in that file, as lines of HOST FORMER_ADDRESS NEW_ADDRESS.

# Updates the address variables of hosts whose IP address has changed. Reads the file plan-recovery/addresses, and then
# the options --moved and --address, which override it. The file comes from the first given data directory that has it.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # Apply a saved move only if the inventory still has the old address. Otherwise the bundle is newer than the move.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then set_host_address "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that save address changes read it
  SAVED_ADDRESS_CHANGES=$(if has_any_address_changed; then list_address_changes; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_new_address "${move%%=*}" "${move#*=}"
    set_host_address "${move%%=*}" "${move#*=}"
  done
}

require_valid_new_address() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "to list the addresses of ${host}, run there: ip -o address"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory has a host name for ${host} (${known%% *}), not an IP address" \
      "make that name resolve to ${address}, and leave ${host} out of --address and --moved"
  elif ! is_same_ip_version "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Reject an address of another machine. Two hosts with the same old address run on one machine, so they may share the
  # new address too.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Replaces a host's address in every variable that contains it, and remembers the former address. Variables that this
# script does not define are skipped.
set_host_address() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST:-}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

# Updates the addresses of the other servers that have moved, using the API's list of hosts. For an unhealthy server,
# the API may still list the old address, so a move that is already known takes precedence.
detect_new_server_addresses() {
  local host_states="$1"
  local host state addresses known
  while read -r host state _ addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done <<<"${host_states}"
}

# Updates the addresses of the client hosts that have moved, using the API's list of hosts. A new address in that list
# is no proof, because the list and the inventory may always have differed. So the host's API port must also be closed
# at the known address, and open at the listed address.
detect_new_client_addresses() {
  local host_states="$1"
  local host addresses known url
  for host in "${CLIENTS[@]}"; do
    addresses=$(sed -n "s/^${host} [^ ]* [^ ]* //p" <<<"${host_states}")
    known="${ADDRESSES_OF["${host}"]}" url="${API_URL_OF["${host}"]}"
    if ! are_new_addresses "${addresses}" "${known}" || is_listening "${url}"; then continue; fi
    if is_listening "${url/"${known%% *}"/${addresses%% *}}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done
}

# Succeeds if a host reports only IP addresses, and none of them is in the list `known`. Fails for a host that uses a
# DNS name, because the name stays valid when the IP address changes.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_ip_version "${addresses%% *}" "${known%% *}"
}

# Saves the known address changes in plan-recovery/addresses, for later scripts.
record_new_addresses() {
  local moves
  if ! has_any_address_changed && [[ -z "${SAVED_ADDRESS_CHANGES}" ]]; then return 0; fi
  moves=$(list_address_changes)
  if [[ "${moves}" != "${SAVED_ADDRESS_CHANGES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Succeeds if a host's IP address differs from the inventory's.
has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Succeeds if this host's certificates and configuration may have an old IP address: the host has moved, or --address is
# given. --address counts even if it matches the inventory, because the inventory may be newer than those files.
has_own_address_changed() { has_moved "${HOST}" || [[ -n "${OPTIONS[--address]:-}" ]]; }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host whose IP address differs from the one in the inventory.
list_address_changes() {
  local moved_host
  for moved_host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${moved_host} ${FORMER_ADDRESS_OF["${moved_host}"]} ${ADDRESSES_OF["${moved_host}"]%% *}"
  done | sort
}

# Replaces the former address of each moved host with its new address, in the lines that match a pattern. Reads standard
# input, and prints all lines.
replace_former_addresses() {
  local line_pattern="$1"
  local host former boundary program=''
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}" boundary='[^0-9A-Za-z.-]'
    if [[ "${former}" == *:* ]]; then boundary='[^0-9A-Za-z.:]'; fi
    program+="/${line_pattern}/s/(^|${boundary})${former//./\\.}(${boundary}|\$)/\\1${ADDRESSES_OF["${host}"]%% *}\\2/g;"
  done
  sed --sandbox -E "${program}"
}
