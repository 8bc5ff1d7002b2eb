# Spock finds the other nodes through pg_service.conf, which the Control Plane corrects only in a database update. After
# a host has moved, replication must work again before any update can run: the scripts need it to check a promoted node,
# and to copy missing rows between the survivors before a host is removed. So they correct the file themselves.

# Makes each primary write the new addresses of moved hosts into its own pg_service.conf. This is done through SQL
# because the script on the primary's host runs too early to know the addresses of hosts that return later. A node that
# does not answer is corrected by a later call, or by the next database update.
update_subscription_addresses() {
  local database="$1"
  local database_file="${SCRATCH}/repointed.json" name primaries primary moves sql is_corrected
  if ! has_any_address_changed || ! get_database "${database}" >"${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  primaries=$(get_node_replication_metadata "${database}" "${database_file}" | jq -r '.[].instance')
  moves=$(list_address_changes | jq -Rnc '[inputs / " " | {(.[1]): .[2]}] | add')
  sql=$(sql_repoint_subscriptions moves="${moves}")
  for primary in ${primaries}; do
    # Change: psql COPY ... TO pg_service.conf (with the new addresses; the previous version is kept)
    is_corrected=$(ask_instance "${database}" "${primary}" "${name}" "${sql}") || is_corrected='false'
    if [[ "${is_corrected}" != 'true' ]]; then
      warn "could not write the new addresses to the pg_service.conf of ${primary}: plan-recovery/log says why"
    fi
  done
}
