# Finds etcd members and certificates that still use a host's old IP address after that address has changed.

# Exits unless etcd has stopped at each moved server's old IP address. A machine at the old address could still be
# running the old cluster. The other checks would miss that machine, because they probe only the new address.
require_no_etcd_at_old_addresses() {
  local seconds="${1:-1.3}" # allows for one lost packet
  local host former url listening fix
  local -A host_at=()
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}"
    if ! is_one_of "${host}" "${SERVERS[@]}" || has_interface_with_address "${former}"; then continue; fi
    url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${former}")
    host_at["${url}"]="${host}"
  done
  if ((${#host_at[@]} == 0)); then return 0; fi
  listening=$(get_listening_endpoints "${seconds}" "${!host_at[@]}")
  if [[ -n "${listening}" ]]; then
    host="${host_at["${listening%%$'\n'*}"]}" former="${FORMER_ADDRESS_OF["${host}"]}"
    fix="power that machine off, then run this script again. Only if that machine is not part of this cluster, leave it on, and run: ip route add unreachable ${former}"
    if [[ "${host}" == "${HOST}" ]]; then
      fix="first check that this address belongs to another machine. $(print_nat_advice "${former}"), and leave out --address. Otherwise ${fix}"
    fi
    die 78 "etcd is listening at ${former}, the former address of ${host}, which risks split brain" "${fix}"
  fi
}

# Succeeds if a certificate is valid for a host name or an IP address.
is_certificate_valid_for() {
  local certificate="$1" address="$2"
  local verdict check='-checkhost'
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then check='-checkip'; fi
  # Before OpenSSL 3.2, the exit status does not show a mismatch.
  verdict=$(get_openssl_output x509 -noout "${check}" "${address}" -in "${certificate}") || abort
  [[ "${verdict}" == *'does match'* ]]
}

# Succeeds if this host's IP address has changed, and its etcd certificate does not cover the new one.
is_certificate_for_old_address() {
  has_own_address_changed && ! is_certificate_valid_for certificates/etcd-server.crt "${ADDRESS}"
}
