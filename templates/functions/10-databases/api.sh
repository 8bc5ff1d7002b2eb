# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 responds with {} if there are none.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the databases that --restore-database has asked to restore from their backups. The list comes from etcd,
# because the API does not list such a database between its deletion and its restore.
list_databases_to_restore() {
  etcdctl_timed get --prefix --keys-only plan-recovery/restore/ | sed -n 's|^plan-recovery/restore/||p'
}

# Exits unless a database named in an option exists, or is waiting to be restored from its backups.
require_known_database() {
  local database="$1" option="$2"
  local known requested
  known=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if is_listed "${database}" "${known}"; then return 0; fi
  requested=$(list_databases_to_restore) || die 75 'could not list the databases to restore' 'run this script again'
  if is_listed "${database}" "${requested}"; then return 0; fi
  known=$(printf '%s\n' "${known}" "${requested}" | sed '/^$/d' | sort -u | sort -V)
  die 64 "there is no database ${database}" "give ${option} one of: ${known//$'\n'/ }"
}

get_database() {
  local database="$1"
  api_query "/v1/databases/${database}" -c 'select(.spec)'
}

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_control_plane_etcd_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
}

# Prints an instance's connection details on one line, or fails: ID HOST PORT, the superuser's CA, certificate and key
# in base64, and the paths of those three files. Logging in to etcd is slow, so the details are cached in memory. The
# cache is cleared when a Control Plane task may have changed them.
get_instance_credentials() (
  local database="$1" instance="$2"
  local lock records access
  exec {lock}>>"${SCRATCH}/access"
  flock "${lock}" || return # several instances are queried in parallel
  if ! grep -q "^${instance} " "${SCRATCH}/access"; then
    records=$(read_etcd_database_state "/resource_state/${database}" 3>&2) || return 1
    access=$(jq_list_instance_access -r <<<"${records}") || return
    echo "${access}" >>"${SCRATCH}/access"
  fi
  grep -m 1 "^${instance} " "${SCRATCH}/access"
)

# Fills the cache of get_instance_credentials from a result of read_etcd_database_state.
cache_instance_credentials() {
  local records="$1"
  jq_list_instance_access -r <<<"${records}" >"${SCRATCH}/access"
}

# Discards the cached connection details, because a Control Plane task may have changed them.
clear_instance_credential_cache() {
  local database="$1"
  : >"${SCRATCH}/access"
  : >"${SCRATCH}/client.${database}"
}

# Prints the database's instances that belong on this host but have no data directory here.
list_instances_without_data() {
  local database="$1"
  local instance directory
  get_database_resources "${database}" \
    | jq -r --arg host "${HOST}" '.["filesystem.dir"] as $directories | .["database.instance"] // {} | keys[]
      | . as $id | $directories["\($id)-data"] | select(.host_id == $host) | "\($id) \(.full_path)"' \
    | while read -r instance directory; do
      if [[ ! -d "${directory}" ]]; then echo "${instance}"; fi
    done
}

# Prints a database's tasks as a JSON array, oldest first, or fails.
get_database_tasks() {
  local database="$1"
  api_query "/v1/databases/${database}/tasks" -c '.tasks // [] | sort_by(.task_id)'
}

# Prints the instances that an operator has stopped through the API, and not started again. The optional second
# argument is a task ID, or its beginning. That task and all later ones are then ignored.
list_stopped_instances() {
  local database="$1" until="${2:-}"
  get_database_tasks "${database}" | jq_list_stopped_instances -nr --arg until "${until}"
}

# Prints the JSON object in etcd that tracks the removal and re-adding of a database's lost hosts. If etcd has none,
# prints an object with no hosts. Its fields are:
#   hosts           what each removed host had: its instances, and its nodes and services in the spec. Also names the
#                   surviving node with the most commits. The flag is_postponed marks a host that is partly added back.
#                   Its remaining replicas and services are added when the new nodes are opened to clients
#   lost_hosts      the hosts that have left the cluster before this database could drop them
#   size            the size in bytes of the largest surviving instance at the time of the removal
#   copied          the new nodes that these scripts have added, but have not finished setting up and verifying
#   closed          the nodes that reject clients. A node stays listed until the update that opens it has succeeded
#   voters          the etcd members at the last database update. patroni.yaml lists only those members
#   moved           the hosts whose new addresses the last database update has written into patroni.yaml
#   update          the database update that these scripts have sent, until it has succeeded
#   first_backups   the nodes that have a new backup repository, and no backup in it yet
#   backup_tasks    for each of those nodes, the backup that these scripts have started
#   deleted         the complete spec of a database that had no node left, saved when its deletion begins
# The object is kept in etcd because a node's spec can contain secrets, and because it must outlive this host.
get_removal_state() {
  local database="$1" database_file="$2"
  get_etcd_value "plan-recovery/removed/${database}" \
    | jq -sc --slurpfile database "${database_file}" '$database[0].created_at as $created_at
      | map(select(.created_at == $created_at))[0] // {$created_at, hosts: {}}'
}

# Applies a jq program to the JSON object that tracks the removal and re-adding of a database's lost hosts. Saves the
# result both in etcd and in this script's local copy, record.json.
edit_removal_state() {
  local database="$1" jq_arguments=("${@:2}")
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local record
  record=$(jq -c "${jq_arguments[@]}" "${directory}/record.json")
  # Change: etcdctl put plan-recovery/removed/${database}
  run etcdctl_timed put "plan-recovery/removed/${database}" <<<"${record}"
  echo "${record}" >"${directory}/record.json"
}

# Reads the cluster's current state, and saves each database's spec and state to files. Also sets DATABASES (all
# database ids), HOST_RECORDS (the API's list of hosts) and KEY_ROOT (the prefix of the Control Plane's etcd keys).
load_databases() {
  load_database_list
  load_database_details
}

load_database_list() {
  local ids
  ids=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  read -ra DATABASES <<<"${ids//$'\n'/ }"
}

# Loads the host records, the etcd key prefix, and the files of each database (see load_database).
load_database_details() {
  local database
  load_host_records
  load_etcd_key_prefix
  for database in "${DATABASES[@]}"; do load_database "${database}"; done
}

# Reads a database from the API and from etcd, and saves the results in the database's in-memory scratch directory. A
# background job for the database finds that directory in SCRATCH. The files are:
#   stored.json     the spec in etcd
#   database.json   the API's response
#   request.json    an update request that changes nothing
#   record.json     the list of what each removed host had, and the progress in adding those hosts back
load_database() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  mkdir -p -- "${directory}" || return
  get_control_plane_etcd_value "/database_specs/${database}" >"${directory}/stored.json" \
    || die_database_unreadable "${database}"
  get_database "${database}" >"${directory}/database.json" \
    || die 75 "could not read database ${database} from ${RECOVERY_API}" 'run this script again'
  build_update_request "${directory}/database.json" <"${directory}/stored.json" >"${directory}/request.json" \
    || die_database_unreadable "${database}"
  get_removal_state "${database}" "${directory}/database.json" >"${directory}/record.json" \
    || die_database_unreadable "${database}"
}

die_database_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# Builds an update request that changes nothing, from the API's description of a database. The API omits secrets and
# rounds sizes, so those values come from etcd's copy of the spec, on standard input.
build_update_request() {
  local database_file="$1"
  jq_build_update_request -nc --slurpfile database "${database_file}" --arg user "${OPTIONS['--connect-as']:-}"
}

# Exits if an update request cannot succeed. The Control Plane would wait forever for a host that is down, and would
# reject a service (such as PostgREST) that has no database user to connect as.
require_valid_update() {
  local database="$1" request_file="$2" removed_hosts="$3" fix="$4"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local down host removable users
  down=$(jq_list_unhealthy_hosts -nr --arg removed "${removed_hosts}" \
    "${request_file}" "${directory}/database.json" - <<<"${HOST_RECORDS}") || return
  if [[ -n "${down}" ]]; then
    removable=$(for host in ${down//,/ }; do print_host_removal_advice "${host}" "${host}" || return; done \
      | paste -sd ,) || return
    # Under recover.sh, advise --replace instead of --also. With --also, recover.sh would still wait for the host.
    if is_run_by_recover_sh; then fix="${fix/--also/--replace}"; fi
    die 78 "database ${database} is also on ${down}, which is not healthy, so its update would never finish" \
      "wait for ${down} to start, or run recover.sh there${removable:+. Only if it is permanently lost, ${fix} ${removable}}"
  fi
  if is_true 'any(.spec.services[]?; .connect_as == "")' "${request_file}"; then
    users=$(jq -r '[.spec.database_users[]?.username] | join(" or ")' "${request_file}") || return
    die 78 "database ${database} has a service without a database user to connect as" "add --connect-as USER: ${users}"
  fi
  require_service_packages "${database}" "${request_file}"
  require_registry_for_spec_images "${database}" "${request_file}"
}

# Succeeds if the operator has asked to cancel this database's running tasks, with --cancel-task.
is_cancelling() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--cancel-task']:-}"
}

# Prints a line for each backup repository of each node, with four fields: the node, pgBackRest's repository number,
# whether this host has an instance of the node, and the location. The location is an endpoint or a path on the host.
list_backup_repositories() {
  local entry="$1"
  jq_list_repositories -r --arg host "${HOST}" <<<"${entry}"
}

# Records which databases and instances the Control Plane already lists as failed, so that the final verification does
# not blame those failures on the recovery.
record_preexisting_failures() {
  local file="${RUN_DIR}/failed-before"
  if [[ -e "${file}" ]]; then return 0; fi
  get_databases | jq -r '.[] | ., .instances[]? | select(.state == "failed").id' >"${file}.new" \
    || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  run mv -T -- "${file}.new" "${file}"
}

# Exits unless the databases that --database names exist. If that option is given, limits DATABASES to them.
select_named_databases() {
  local named="${OPTIONS[--database]:-}"
  local database
  local -a selected=()
  if [[ -z "${named}" ]]; then return 0; fi
  for database in ${named//,/ }; do
    if ! is_one_of "${database}" "${DATABASES[@]}"; then
      require_known_database "${database}" --database
    elif ! is_one_of "${database}" "${selected[@]}"; then
      selected+=("${database}")
    fi
  done
  DATABASES=("${selected[@]}")
}

# Prints a database's state according to the API, or "absent" if the API does not list the database.
probe_database_state() {
  local database="$1"
  get_databases | jq -ner --arg id "${database}" '[input[] | select(.id == $id)][0] // {state: "absent"} | .state'
}

# Checks that each node in a database update request has a primary on a host where that request places the node. Prints
# "ready", or else the nodes without such a primary.
probe_node_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq_describe_primaries -nr --slurpfile request "${request_file}" 2>/dev/null
}
