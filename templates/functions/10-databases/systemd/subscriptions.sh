# Corrects pg_service.conf, where Spock looks up the other nodes' addresses, after a host has moved. The Control Plane
# would correct that file only in the next database update. The scripts need replication sooner: to check a promoted
# node, and to copy missing rows between the surviving nodes.

# Makes each primary write the new addresses of moved hosts into its own pg_service.conf. A returning host's address is
# known only once that host is back. So this must work from any host, which is why it uses SQL. A node that does not
# answer is corrected by a later call, or by the next database update.
update_subscription_addresses() {
  local database="$1"
  local database_file="${SCRATCH}/repointed.json" name primaries primary moves sql is_corrected cause
  if ! has_any_address_changed || ! get_database "${database}" >"${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  primaries=$(get_node_replication_metadata "${database}" "${database_file}" | jq -r '.[].instance')
  moves=$(list_address_changes | jq -Rnc '[inputs / " " | {(.[1]): .[2]}] | add')
  sql=$(sql_repoint_subscriptions moves="${moves}")
  for primary in ${primaries}; do
    # Change: psql COPY ... TO pg_service.conf (with the new addresses; the previous version is kept)
    is_corrected=$(ask_instance "${database}" "${primary}" "${name}" "${sql}") || is_corrected='false'
    if [[ "${is_corrected}" != 'true' ]]; then
      cause=$(explain_failed_query "${database}")
      warn "could not write the new addresses to the pg_service.conf of ${primary}: ${cause}"
    fi
  done
}
