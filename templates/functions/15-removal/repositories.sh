# Checks that a database could be restored, before it is deleted for that purpose.

has_backup_repository() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}") || abort
  is_true '.spec | any(., .nodes[]; .backup_config.repositories[0])' "${directory}/request.json"
}

# Refuses if all nodes use the same repositories, and each of them is out of this host's reach.
require_reachable_repository() {
  local database="$1"
  local directory unreachable count
  local -a places
  directory=$(get_database_directory "${database}")
  unreachable=$(list_unreachable_repositories "${database}" "${directory}/request.json")
  count=$(jq '.spec as $spec | [$spec.nodes[] | (.backup_config // $spec.backup_config).repositories | length] | max' \
    "${directory}/request.json")
  mapfile -t places <<<"${unreachable}"
  if [[ -z "${unreachable}" ]] || ((${#places[@]} < count)); then return 0; fi
  printf -v unreachable ' or %s' "${places[@]#* }"
  die 69 "${HOST} cannot reach the backups of database ${database} at ${unreachable# or }" \
    'mount that directory or correct the network, then run this script again'
}

# Prints the number and the place of each repository that all nodes use and this host cannot reach. Only pgBackRest,
# which runs inside an instance, can tell more, and only the database's own hosts need to reach it at all.
list_unreachable_repositories() {
  local database="$1" request_file="$2"
  local request places number place
  request=$(<"${request_file}")
  if is_true 'any(.. | objects.custom_options // {} | keys[]; test("path|host|port|endpoint"))' <<<"${request}"; then
    return 0 # these options change the place
  fi
  places=$(list_repositories "${request}" | jq_list_shared_repositories -Rnr)
  while read -r number place; do
    if [[ "${place}" =~ ^//([^/:]+[.][^/:]+)(:[0-9]+)? ]]; then
      is_listening "${BASH_REMATCH[1]}${BASH_REMATCH[2]:-:443}" 10 || echo "${number} ${place#//}"
    elif [[ "${place}" == /[!/]* ]]; then
      is_responding "${place}" && [[ -d "${place}/databases/${database}" ]] || echo "${number} ${place}"
    fi
  done <<<"${places}"
}
