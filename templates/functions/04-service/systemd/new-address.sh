# Exits unless the systemd unit of a host that has moved leaves PGEDGE_PEER_ADDRESSES unset, or has the new address.
# An old address in that variable would override the configuration file that apply_new_address writes.
require_no_old_address_in_unit() {
  local environment
  if ! has_own_address_changed; then return 0; fi
  environment=$(get_unit_property Environment)
  if [[ "${environment}" =~ PGEDGE_PEER_ADDRESSES=([^ ,\"]*) && "${BASH_REMATCH[1]}" != "${ADDRESS}" ]]; then
    die 78 "${SERVICE} sets PGEDGE_PEER_ADDRESSES to ${BASH_REMATCH[1]}, which is not the new address of this host" \
      "change it to ${ADDRESS} with systemctl edit ${SERVICE}, then run this script again"
  fi
}

# Writes the new address into the configuration file. This adds peer_addresses if it is missing, because the Control
# Plane would otherwise use the address of the first interface.
apply_new_address() {
  local corrected
  corrected=$(jq --arg former "${FORMER_ADDRESS_OF["${HOST}"]:-}" --arg address "${ADDRESS}" '. as $old
    | (.peer_addresses, .client_addresses | arrays)[] |= if IN($former, $old.peer_addresses[0]) then $address else . end
    | .peer_addresses //= [$address] | select(. != $old)' "${CONFIG_FILE}")
  # Change: write ${CONFIG_FILE}... (with the new address; the original is kept)
  if [[ -n "${corrected}" ]]; then rewrite_file "${CONFIG_FILE}" <<<"${corrected}"; fi
}

restart_running_instance() {
  local instance="$1"
  # Change: systemctl try-restart patroni-<instance>
  run systemctl try-restart "patroni-${instance}"
}

# Reads a patroni.yaml, and prints it with wider pg_hba rules. The users pgedge and patroni_replicator may then log in
# from any address, but still only with their certificates. This is needed because hosts may return later at addresses
# that are not known yet. The Control Plane's database update would add those addresses too late: it first waits for the
# replicas on those hosts to connect.
allow_new_addresses_in_pg_hba() { sed -E 's/(hostssl +[a-z]+ +pgedge,patroni_replicator +)[^ ]+( +cert)/\1all\2/'; }

# Reissues an instance's certificate for a new address, because a replica verifies the address of its primary.
renew_instance_certificate() {
  local directory="$1"
  local path="${directory}/certificates/postgres/server"
  # Change: write <instance directory>/certificates/postgres/server.crt... (signed for the new address)
  if has_moved "${HOST}" && ! is_certificate_valid_for "${path}.crt" "${ADDRESS}"; then
    reissue_certificate "${path}"
  fi
}
