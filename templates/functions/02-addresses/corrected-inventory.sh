# Writes a copy of the inventory with the new addresses.

# Prints the bundle's inventory, updated for hosts whose IP address has changed. Prints nothing if no address has
# changed, or if this script was copied without the rest of its bundle.
get_inventory_with_new_addresses() {
  local file="${SELF%/*/*}/inventory.json"
  if has_any_address_changed && [[ -f "${file}" ]]; then replace_former_addresses . <"${file}"; fi
}

# Succeeds if addresses have changed, and plan-recovery/inventory.json does not have the new ones yet.
is_inventory_update_unsaved() {
  local corrected file='plan-recovery/inventory.json'
  corrected=$(get_inventory_with_new_addresses) || abort
  [[ -n "${corrected}" ]] && [[ ! -e "${file}" || "$(<"${file}")" != "${corrected}" ]]
}

save_inventory_with_new_addresses() {
  local corrected
  corrected=$(get_inventory_with_new_addresses)
  run write_file plan-recovery/inventory.json <<<"${corrected}"
}
