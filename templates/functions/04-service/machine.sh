# Exits unless this machine is the host that the script is meant for, and has the tools that every script needs.
require_expected_host_and_tools() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_orchestrator_installed
  require_host_address
  require_machine_id
}

# Exits if this machine does not have the inventory's address for HOST, either on an interface or through NAT.
require_host_address() {
  local translation
  if has_interface_with_address "${ADDRESS}"; then return; fi
  if ! is_own_address "${ADDRESS}"; then
    translation=$(print_nat_advice "${ADDRESS}")
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of this machine's addresses (ip -o address). ${translation}"
  fi
  require_hairpin_nat
}

# Exits if /etc/machine-id differs from the inventory's ID for this host. A replacement machine passes in two cases: it
# has no etcd credentials yet, or record_machine_id has saved its ID.
require_machine_id() {
  local actual='missing' recorded='none'
  if [[ -z "${MACHINE_ID}" ]] || ! has_generated_config .; then return; fi
  if [[ -r /etc/machine-id ]]; then actual=$(</etc/machine-id); fi
  if [[ -r plan-recovery/machine-id ]]; then recorded=$(<plan-recovery/machine-id); fi
  if ! is_one_of "${actual}" "${MACHINE_ID}" "${recorded}"; then
    die 78 "this machine's ID is ${actual}, but the inventory has ${MACHINE_ID} for ${HOST}" \
      "run this script on ${HOST}; if this machine replaces ${HOST}, run: install -D /etc/machine-id ${DATA_DIR@Q}/plan-recovery/machine-id"
  fi
}

# Saves this machine's ID, so that later scripts accept a replacement machine (see require_machine_id).
record_machine_id() {
  if [[ -n "${MACHINE_ID}" ]]; then run write_file plan-recovery/machine-id </etc/machine-id; fi
}

# Exits unless --address names an address of this machine, and comes with --host.
require_valid_address_option() {
  local address="${OPTIONS[--address]}" translation
  if [[ -z "${HOST}" ]]; then die 64 '--address needs --host' 'add --host HOST, to say which host this machine is'; fi
  if ! is_own_address "${address}"; then
    translation=$(print_nat_advice "${address}")
    die 78 "this machine does not have the address ${address}" "use one of this machine's addresses (ip -o address). ${translation}"
  fi
}

# Works out which of the inventory's hosts this machine is, by machine ID or else by IP address, and sets HOST. If
# several hosts run on this machine, --host chooses one.
identify_local_host() {
  local matches translation
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    look_up_host "${ADDRESSES_OF["${HOSTS[0]}"]%% *}" >/dev/null # the cause may be that no name server answers
    translation=$(print_nat_advice ADDRESS)
    die 78 'this machine has an address that matches no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. If this is one of them at a new address, add --host HOST --address ADDRESS. ${translation}"
  elif [[ "${HOST}" == *' '* ]]; then
    die 64 "several hosts run on this machine: ${matches}" 'choose one with --host HOST'
  elif ! is_listed "${HOST}" "${matches}"; then
    die 78 "this machine is ${matches}, not ${HOST}" "run this on ${HOST}"
  fi
}

get_hosts_by_machine_id() {
  local host actual
  local -a found=()
  if [[ ! -r /etc/machine-id ]]; then return 0; fi
  actual=$(</etc/machine-id)
  for host in "${HOSTS[@]}"; do
    if [[ "${MACHINE_ID_OF["${host}"]:-none}" == "${actual}" ]]; then found+=("${host}"); fi
  done
  echo "${found[*]}"
}

# Prints the hosts whose address belongs to this machine. Looks up names in parallel, in case DNS is down too.
get_hosts_by_address() {
  local own
  # 127.0.1.1 counts as an address of this machine, because Debian resolves the machine's name to it.
  own=$(
    list_nat_addresses
    ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }'
  )
  query_each_in_parallel "${HOSTS[*]}" print_host_if_at_addresses "${own}"
}

# Prints a host's name if the host has one of the given IP addresses.
print_host_if_at_addresses() {
  local addresses="$1" host="$2"
  local ip_addresses
  ip_addresses=$(query_each_in_parallel "${ADDRESSES_OF["${host}"]}" get_ip_addresses) || return
  if has_match -xF "${addresses}" <<<"${ip_addresses}"; then echo "${host}"; fi
}

# Prints the given advice to remove a host. Prints nothing if the host's original machine is known to be up.
print_host_removal_advice() {
  local host="$1" advice="$2"
  if ! is_old_machine_up "${host}"; then printf '%s\n' "${advice}"; fi
}

# Succeeds if a host's original machine is known to be up. A response from the host's address is not enough, because a
# replacement machine may reuse that address. So this looks for something that a replacement would lack: the original
# machine's place in the orchestrator, a listening etcd, or an initialized API.
is_old_machine_up() {
  local host="$1"
  local api_url="${API_URL_OF["${host}"]:-}" state
  is_machine_answering "${api_url}" || return
  if describe_if_machine_ready "${host}" >/dev/null || is_listening "${PEER_URL_OF["${host}"]:-}" 1.3; then
    return 0
  fi
  is_listening "${api_url}" 1.3 || return
  state=$(probe_api "${api_url}" 2) || abort
  [[ "${state}" != 'uninitialized' ]]
}

# Prints each given host whose machine does not respond at all: it neither accepts nor refuses a connection.
list_unresponsive_hosts() {
  local hosts="$1"
  query_each_in_parallel "${hosts}" print_host_if_unresponsive
}

print_host_if_unresponsive() {
  local host="$1"
  if ! is_machine_answering "${API_URL_OF["${host}"]}"; then echo "${host}"; fi
}
