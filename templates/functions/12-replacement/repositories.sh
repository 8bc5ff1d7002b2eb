# pgBackRest keeps a node's backups in BASE_PATH/databases/DATABASE/REPOSITORY_ID/NODE, and refuses to share that place
# with another Postgres cluster. So a rebuilt node gets a new repository id, and the old backups stay where they are.

has_backup_repository() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.spec | any(., .nodes[]; .backup_config.repositories[0])' "${directory}/request.json" >/dev/null
}

# Refuses if the one repository that all nodes use is out of this host's reach. Only pgBackRest, which runs inside an
# instance, can tell more, and only the database's own hosts need to reach it at all.
require_reachable_repository() {
  local database="$1"
  local directory request repositories place
  directory=$(get_database_directory "${database}")
  request=$(<"${directory}/request.json")
  if jq -e 'any(.. | objects; .custom_options)' <<<"${request}" >/dev/null; then return 0; fi # they can change the place
  repositories=$(list_repositories "${request}")
  place=$(jq -Rnr '[inputs | capture("^[^ ]+ 1 (?<is_local>[a-z]+) (?<place>.*)")]
    | select(any(.is_local == "true")) | map(.place) | unique | select(length == 1)[0]' <<<"${repositories}")
  if [[ "${place}" =~ ^//([^/:]+[.][^/:]+)(:[0-9]+)? ]]; then
    is_listening "${BASH_REMATCH[1]}${BASH_REMATCH[2]:-:443}" 10 && return 0
  elif [[ "${place}" == /[!/]* ]]; then
    is_responding "${place}" && [[ -d "${place}/databases/${database}" ]] && return 0
  else
    return 0
  fi
  die 69 "${HOST} cannot reach the backups of database ${database} at ${place#//}" \
    'mount that directory or correct the network, then run this script again'
}

# Gives each node of the request on standard input that is copied or restored its own backup settings, with new ids.
# A failed attempt leaves its stanza behind, so every attempt has other ids.
assign_new_repositories() {
  local now
  now=$(date -u +%Y%m%d-%H%M%S)
  jq -c --arg now "${now}" '
    def renamed: [to_entries[] | .value + {id: "rebuilt-\($now)-\(.key + 1)"}];
    .spec.backup_config as $inherited | has("id") as $is_creation
    | (.spec.nodes[] | select($is_creation or has("source_node"))) |= (
      (.backup_config // $inherited) as $config
      | if $config.repositories[0] then .backup_config = ($config | .repositories |= renamed) else . end)'
}

# Until its first backup, the WAL that a node archives cannot be restored.
take_first_backups() {
  local database="$1"
  local directory nodes node
  local -A task_of=()
  directory=$(get_database_directory "${database}")
  if ! jq -e '.first_backups[0]' "${directory}/record.json" >/dev/null; then return 0; fi
  get_database "${database}" >"${directory}/status.json" || die_unreadable "${database}"
  wait_for "${DEADLINE_API}" "the nodes of ${database}" ready probe_primaries "${database}" "${directory}/status.json"
  nodes=$(jq -rn 'input.first_backups as $nodes | input.spec.nodes[].name | select(IN($nodes[]))' \
    "${directory}"/{record,status}.json)
  for node in ${nodes}; do
    info "Taking the first backup of node ${node} of database ${database}"
    task_of["${node}"]=$(start_first_backup "${database}" "${node}" "${#task_of[@]}")
  done
  for node in ${nodes}; do
    wait_for_task "the backup of ${database} ${node}" "/v1/databases/${database}/tasks/${task_of["${node}"]}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" 'del(.backup_tasks[$node])'
    require_completed_task "the backup of ${database} ${node}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" '.first_backups -= [$node]'
  done
  edit_removal_record "${database}" 'del(.first_backups, .backup_tasks)'
}

# Prints the task, which an earlier run may have started. While one of these backups runs, the API needs force for the next.
start_first_backup() {
  local database="$1" node="$2" running="$3"
  local directory task query=''
  directory=$(get_database_directory "${database}")
  task=$(jq -r --arg node "${node}" '.backup_tasks[$node] // empty' "${directory}/record.json")
  if [[ -z "${task}" ]]; then
    echo '{"type": "full"}' >"${directory}/backup.json"
    if ((running > 0)); then query='?force=true'; fi
    # Change: POST ${RECOVERY_API}/v1/databases/${database}/nodes/<node>/backups...
    task=$(run_api_task POST "/v1/databases/${database}/nodes/${node}/backups${query}" "${directory}/backup.json")
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" --arg task "${task}" '.backup_tasks[$node] = $task'
  fi
  echo "${task}"
}
