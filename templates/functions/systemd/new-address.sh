# The configuration belongs to the new machine, so it is checked rather than changed. Without peer_addresses the
# Control Plane would take the address of the first interface.
require_configured_address() {
  local address="${OPTIONS[--address]:-}"
  if [[ -n "${address}" ]] \
    && ! jq -e --arg address "${address}" '.peer_addresses[0] == $address' "${CONFIG_FILE}" >/dev/null; then
    die 78 "peer_addresses in ${CONFIG_FILE} does not start with ${address}" \
      "set it to [\"${address}\"], correct client_addresses too, and run this script again"
  fi
}
