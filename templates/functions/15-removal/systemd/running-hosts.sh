# Prints evidence that a host's old machine is running, or nothing if there is none. The evidence is an open port of one
# of its Postgres instances. The old machine starts its instances at boot, even if the start guard keeps its Control
# Plane stopped. A replacement machine has no instances yet.
describe_running_old_machine() {
  local host="$1"
  local instances database instance port address url
  instances=$(list_instances_on_host "${host}") || return
  for address in ${ADDRESSES_OF["${host}"]:-} ${FORMER_ADDRESS_OF["${host}"]:-}; do
    url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    if [[ -z "${instances}" ]] || ! is_machine_answering "${url}"; then continue; fi
    while read -r database instance; do
      port=$(get_instance_port "${database}" "${instance}") || die_database_unreadable "${database}"
      if [[ -n "${port}" ]] && is_listening "${url%:*}:${port}" 1.3; then
        echo "the port of its instance ${instance} is open"
        return
      fi
    done <<<"${instances}"
  done
}

# Prints the Postgres port of an instance, or nothing if the instance has never started.
get_instance_port() {
  local database="$1" instance="$2"
  get_database_resources "${database}" \
    | jq -r --arg id "${instance}" '.["database.instance"][$id].connection_info.PeerPort // empty'
}
