# Updates a host's certificates and configuration when that host, or the recovery host, has moved to a new address.

# Exits unless this host, if it has moved, has an address that no other host uses. Another host may have taken the new
# address, by moving there or by joining the cluster with it.
require_new_address_unused() {
  local owner
  if ! has_moved "${HOST}"; then return 0; fi
  owner=$(jq -r --arg host "${HOST}" --arg address "${ADDRESS}" \
    'first(.[] | select(.id != $host and IN(.peer_addresses[]?; $address)).id)' <<<"${HOST_RECORDS}")
  if [[ -n "${owner}" && "${FORMER_ADDRESS_OF["${owner}"]:-}" != "${FORMER_ADDRESS_OF["${HOST}"]}" ]]; then
    die 78 "${ADDRESS} is already the address of ${owner}" "give ${HOST} an address of its own"
  fi
}

# Reissues the recovery host's etcd server certificate with that host's new address. Other servers get a new certificate
# when they rejoin.
# Change: write certificates/etcd-server.crt... (signed for the new address; the original is kept)
reissue_server_certificate() { reissue_certificate certificates/etcd-server; }

# Succeeds if the instances on this host need new addresses. If the recovery host has moved, Patroni cannot reach etcd.
# If this host has moved, Patroni advertises an address at which its instance cannot be reached.
must_update_patroni_addresses() { has_moved "${RECOVERY_HOST}" || has_moved "${HOST}"; }

# Writes the new addresses into each patroni.yaml on this host. The Control Plane would correct those files only in a
# database update, but an update needs a primary, and there is no primary until Patroni can reach etcd. Running
# instances are restarted, because Patroni reads the etcd endpoints only at startup.
update_all_patroni_addresses() {
  local files file
  files=$(list_patroni_configs)
  while IFS= read -r file; do
    if [[ -f "${file}" ]]; then update_patroni_addresses "${file%/configs/*}" </dev/null; fi
  done <<<"${files}"
}

# Corrects the addresses in one instance's patroni.yaml, and restarts the instance. A marker file remembers that the
# restart is still due, in case the script is interrupted.
update_patroni_addresses() {
  local directory="$1"
  local file="${directory}/configs/patroni.yaml" marker="plan-recovery/repointing.${directory##*/}" corrected
  corrected=$(replace_former_addresses . <"${file}")
  if [[ "${corrected}" != "$(<"${file}")" ]]; then
    run touch -- "${marker}"
    corrected=$(allow_new_addresses_in_pg_hba <<<"${corrected}")
    # Change: write <instance directory>/configs/patroni.yaml... (with the new addresses; the original is kept)
    rewrite_file "${file}" <<<"${corrected}"
  fi
  if [[ ! -e "${marker}" ]]; then return 0; fi
  renew_instance_certificate "${directory}"
  restart_running_instance "${directory##*/}"
  run rm -- "${marker}"
}

# Prints a client host's configuration with the servers' new addresses, or nothing if the configuration is up to date.
get_corrected_client_config() {
  if ! has_any_address_changed || [[ ! -s generated.config.json ]]; then return 0; fi
  jq -r '.etcd_client.endpoints[]?' generated.config.json | replace_former_addresses . \
    | jq -Rnc --slurpfile config generated.config.json --arg recovery "${RECOVERY_ETCD}" '
      ([inputs] | . + ([$recovery] - .)) as $endpoints
      | $config[0] | select(.etcd_client.endpoints != $endpoints) | .etcd_client.endpoints = $endpoints'
}

is_client_config_outdated() {
  local corrected
  corrected=$(get_corrected_client_config) || abort
  [[ -n "${corrected}" ]]
}

# Writes the servers' new addresses into this client host's Control Plane configuration.
update_client_etcd_endpoints() {
  local corrected
  corrected=$(get_corrected_client_config)
  # Change: write generated.config.json... (with the servers' new addresses; the original is kept)
  rewrite_file generated.config.json <<<"${corrected}"
}

# Warns that hosts have new addresses, so the bundle must be compiled again.
report_changed_host_addresses() {
  local moves corrected task='correct these addresses in your inventory, compile it'
  if ! has_any_address_changed; then return 0; fi
  moves=$(list_address_changes | awk '{ print $1 " to " $3 }' | paste -sd ,)
  corrected=$(get_inventory_with_new_addresses)
  if [[ -n "${corrected}" ]]; then task="compile ${DATA_DIR}/plan-recovery/inventory.json"; fi
  warn "hosts have moved: ${moves//,/, }. Triage and monitoring still use the old addresses. Once the recovery is \
finished, ${task}, and set up every server with the new bundle"
}
