# Checks that the backups of a database are available, before the database is deleted in order to be restored from them.

has_backup_repository() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  is_true '.spec | any(., .nodes[]; .backup_config.repositories[0])' "${directory}/request.json"
}

# Exits if all nodes of a database share the same backup repositories, and this host can reach none of them.
require_reachable_repository() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local unreachable count
  local -a places
  unreachable=$(list_unreachable_backup_repositories "${database}" "${directory}/request.json")
  count=$(jq '.spec as $spec | [$spec.nodes[] | (.backup_config // $spec.backup_config).repositories | length] | max' \
    "${directory}/request.json")
  mapfile -t places <<<"${unreachable}"
  if [[ -z "${unreachable}" ]] || ((${#places[@]} < count)); then return 0; fi
  printf -v unreachable ' or %s' "${places[@]#* }"
  die 69 "${HOST} cannot reach the backups of database ${database} at ${unreachable# or }" \
    "mount that directory or correct the network, then run this script again. Only if ${database} has no backups, replace --restore-database with --delete-database"
}

# Prints the number and location of each backup repository that this host cannot reach. Tests a repository only if all
# nodes share it and this host uses it, since only the database's own hosts need access. The test merely looks for the
# directory or connects to the TCP port, because pgBackRest itself runs inside an instance.
list_unreachable_backup_repositories() {
  local database="$1" request_file="$2"
  local request places number place
  request=$(<"${request_file}")
  if is_true 'any(.. | objects.custom_options // {} | keys[]; test("path|host|port|endpoint"))' <<<"${request}"; then
    return 0 # these options override the location, so it cannot be tested
  fi
  places=$(list_backup_repositories "${request}" | jq_list_shared_repositories -Rnr)
  while read -r number place; do
    if [[ "${place}" =~ ^//([^/:]+[.][^/:]+)(:[0-9]+)? ]]; then
      is_listening "${BASH_REMATCH[1]}${BASH_REMATCH[2]:-:443}" 10 || echo "${number} ${place#//}"
    elif [[ "${place}" == /[!/]* ]]; then
      is_file_system_responding "${place}" && [[ -d "${place}/databases/${database}" ]] || echo "${number} ${place}"
    fi
  done <<<"${places}"
}
