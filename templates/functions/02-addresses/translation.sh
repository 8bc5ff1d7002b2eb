# Behind one-to-one NAT, a host's address is not on any of its network interfaces. To a script, that looks like the
# wrong machine, or like a changed address. So the operator lists such addresses in /etc/plan-nat-addresses.

list_nat_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || return; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address belongs to this machine, either on a network interface or through NAT.
is_own_address() {
  local address="$1"
  local translated ip_addresses ip_address
  if has_interface_with_address "${address}"; then return 0; fi
  translated=$(list_nat_addresses) || abort
  if [[ -z "${translated}" ]]; then return 1; fi
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

# Prints advice for an operator whose machine is behind NAT: add its address to /etc/plan-nat-addresses.
print_nat_advice() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# Exits unless this machine can connect to its own translated address (hairpin NAT). The scripts reach this host's API
# and etcd at that address, but not every router supports such connections. If the connection is refused, tries the
# API's port on loopback. If that port is closed too, the check passes, because the Control Plane is simply stopped.
require_hairpin_nat() {
  local port
  port=$(probe_port "${API_URL}")
  if [[ "${port}" == 'silent' ]] || { [[ "${port}" == 'refused' ]] && is_listening "127.0.0.1:${API_URL##*:}"; }; then
    die 75 "this machine cannot reach itself at ${API_URL}, although /etc/plan-nat-addresses lists that address" \
      "if ${HOST} has moved, correct that file. Otherwise enable hairpin NAT on the router, or run (until the next reboot): ip address add ${ADDRESS} dev lo"
  fi
}
