# A replacement server may join from another address than the inventory has. Later scripts learn it from its host entry.

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

# Prints the address that a server has moved to, or nothing. A host name follows its host by itself.
get_new_address() {
  local host="$1"
  local former="${ADDRESSES_OF["${host}"]:-}" current address
  if [[ "${host}" == "${HOST}" && -n "${OPTIONS[--address]:-}" ]]; then
    echo "${OPTIONS[--address]}"
    return
  fi
  if [[ ! -v HOST_ENTRIES ]] || ! is_one_of "${host}" "${SERVERS[@]}" || ! is_ip_address "${former%% *}"; then
    return 0
  fi
  current=$(get_host_field "${host}" '.peer_addresses[]?')
  for address in ${current}; do
    if is_listed "${address}" "${former}" || ! is_ip_address "${address}"; then return 0; fi
  done
  echo "${current%%$'\n'*}"
}

# Prints one of a host's URLs from the inventory, at the address that the host has now.
get_current_url() {
  local host="$1" url="$2"
  local address
  address=$(get_new_address "${host}")
  if [[ -n "${address}" ]]; then get_url_at "${url}" "${address}"; else echo "${url}"; fi
}

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each server that has moved.
list_moved_servers() {
  local host address
  for host in "${SERVERS[@]}"; do
    address=$(get_new_address "${host}")
    if [[ -n "${address}" ]]; then echo "${host} ${ADDRESSES_OF["${host}"]%% *} ${address}"; fi
  done
}

require_free_address() {
  local address="${OPTIONS[--address]:-}"
  local host used
  if [[ -z "${address}" ]]; then return 0; fi
  if ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "give one of this machine's: ip -o address"
  elif ! is_ip_address "${ADDRESS}"; then
    die 64 "the inventory knows ${HOST} by its name, ${ADDRESS}" 'point that name at this machine, and leave out --address'
  fi
  for host in "${HOSTS[@]}" ${REGISTERED_HOSTS}; do
    used="${ADDRESSES_OF["${host}"]:-} $(get_host_field "${host}" '.peer_addresses[]?')"
    if [[ "${host}" != "${HOST}" ]] && is_listed "${address}" "${used}"; then
      die 78 "${address} belongs to ${host}" "give this machine an address of its own"
    fi
  done
}

# A moved server is a member again, so nothing else would notice its old machine in the old cluster.
require_no_cluster_at_former_addresses() {
  local moved host former has_leader
  moved=$(list_moved_servers)
  if [[ -z "${moved}" ]]; then return 0; fi
  while read -r host former _; do
    has_leader=$(probe_leader "${CLIENT_URL_OF["${host}"]}" </dev/null)
    if [[ "${has_leader}" == 'yes' ]]; then
      die 78 "split brain: the old cluster is running at ${former}, the former address of ${host}" \
        'power that machine off, then run this script again'
    fi
  done <<<"${moved}"
}

# Copies standard input, with the new address of each moved server on the lines that match a pattern.
replace_former_addresses() {
  local line_pattern="$1"
  local moved former address program=''
  moved=$(list_moved_servers)
  while read -r _ former address; do
    if [[ -z "${former}" ]]; then continue; fi
    program+="/${line_pattern}/s/([\"' =,[])${former//./\\.}([]\"' ,}\\r]|\$)/\\1${address}\\2/g;"
  done <<<"${moved}"
  sed -E "${program}"
}

# Prints the bundle's inventory with the new addresses, or nothing if no server has moved.
get_corrected_inventory() {
  local moved file
  moved=$(list_moved_servers)
  if [[ -z "${moved}" ]]; then return 0; fi
  for file in "${SELF%/*}"/{,../}inventory.json; do
    if [[ -f "${file}" ]]; then
      replace_former_addresses . <"${file}"
      return
    fi
  done
}

is_corrected_inventory_pending() {
  local corrected
  corrected=$(get_corrected_inventory)
  [[ -n "${corrected}" ]] && ! cmp -s -- - plan-recovery/inventory.json <<<"${corrected}"
}

write_corrected_inventory() {
  local corrected
  corrected=$(get_corrected_inventory)
  run write_file plan-recovery/inventory.json <<<"${corrected}"
}

report_moved_servers() {
  local moved
  moved=$(list_moved_servers | awk '{ print $1 " to " $3 }' | paste -sd ,)
  if [[ -n "${moved}" ]]; then
    warn "servers have moved: ${moved//,/, }. This bundle cannot see them in another quorum loss. Once the recovery is \
finished, compile ${DATA_DIR}/plan-recovery/inventory.json, and set up every server with the new bundle"
  fi
}
