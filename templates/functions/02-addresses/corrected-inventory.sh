# Writes a copy of the inventory with the new addresses.

# Prints the bundle's inventory, updated for hosts whose IP address has changed. Prints nothing if no address has
# changed, or if this script was copied without the rest of its bundle.
get_corrected_inventory() {
  local file
  if ! has_moves; then return 0; fi
  for file in "${SELF%/*}"/{,../}inventory.json; do
    if [[ -f "${file}" ]]; then
      replace_former_addresses . <"${file}" || return
      return
    fi
  done
}

is_corrected_inventory_pending() {
  local corrected
  corrected=$(get_corrected_inventory) || abort
  [[ -n "${corrected}" ]] && ! cmp -s -- - plan-recovery/inventory.json <<<"${corrected}"
}

write_corrected_inventory() {
  local corrected
  corrected=$(get_corrected_inventory)
  run write_file plan-recovery/inventory.json <<<"${corrected}"
}
