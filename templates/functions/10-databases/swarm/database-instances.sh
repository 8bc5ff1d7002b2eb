# Finds and queries the Postgres instances of a Swarm cluster.

# Prints the services of all databases as a JSON array, or nothing if there are none.
get_database_services() {
  local service_ids
  local -a services
  service_ids=$(docker_retry service ls --quiet --filter label=pgedge.database.id) || return
  if [[ -z "${service_ids}" ]]; then return 0; fi
  mapfile -t services <<<"${service_ids}"
  docker_retry service inspect "${services[@]}" | jq -c 'map(select(.Spec.Labels["pgedge.host.id"]))'
}

list_patroni_configs() { printf '%s\n' instances/*/configs/patroni.yaml; }

# Prints the databases that have a service in the Swarm or an instance on this host's disk.
list_deployed_databases() {
  list_patroni_databases
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

remove_database_services() {
  local database="$1"
  local service_ids service_id
  service_ids=$(docker_retry service ls --quiet --filter "label=pgedge.database.id=${database}")
  # Irreversible: docker service rm <service> (each one of ${database})
  for service_id in ${service_ids}; do run docker_retry service rm "${service_id}"; done
}

describe_stopping_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
}

can_query_database() { true; }

# Prints the container of one of the database's instances on this host, or nothing.
find_database_container() {
  local database="$1"
  local containers
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
    --filter "label=pgedge.database.id=${database}") || return
  echo "${containers%%$'\n'*}"
}

# Prints the result of a query on any host's instance. The superuser may only connect from the database's own
# network, so psql runs there with an instance's certificate, as Spock does. A caller may raise query_seconds.
query_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local connection settings container
  local -a psql_command
  connection=$(get_connection "${database}" "${instance}") || return
  settings=$(sql_configure_session)
  psql_command=(env "PGDATABASE=${database_name}" psql -XAtwq -d "${connection}" -c "${settings}" -c "${sql}")
  container=$(find_database_container "${database}") || return
  if [[ -n "${container}" ]]; then
    with_timeout "${query_seconds:-30}" 'docker' exec "${container}" "${psql_command[@]}"
  else
    # Rarely: the database has no instance on this host
    run_beside_instance "${database}" "${instance}" "${psql_command[@]}"
  fi
}

get_connection() {
  local database="$1" instance="$2"
  get_instance_access "${database}" "${instance}" | jq -r '"host=\(.PeerHost) port=\(.PeerPort) "
    + "sslcert=\(.PeerSSLCert) sslkey=\(.PeerSSLKey) sslrootcert=\(.PeerSSLRootCert) user=pgedge connect_timeout=10"'
}

# Writes a dump in pg_dump's custom format. The log of a temporary service could not carry one.
dump_instance() {
  local database="$1" instance="$2" database_name="$3" file="$4"
  local connection container
  connection=$(get_connection "${database}" "${instance}") || return
  container=$(find_database_container "${database}") || return
  if [[ -z "${container}" ]]; then
    echo "this needs an instance of database ${database} on ${HOST}"
    return 1
  fi
  # Change: docker exec ... pg_dump ... (of the node that is rebuilt, to $RUN_DIR)
  with_timeout "${query_seconds}" 'docker' exec "${container}" env "PGDATABASE=${database_name}" \
    pg_dump -wFc -d "${connection}" >"${file}"
}

# Prints the output of a command that runs in a temporary service on an instance's host, with its image, networks
# and certificates but not its data. Ordinary containers cannot attach to a database's network.
run_beside_instance() (
  local database="$1" instance="$2" program="$3" arguments=("${@:4}")
  local service="plan-recovery-query-${database}" ended='Complete|Failed|Rejected'
  local instance_service option_lines lock status=0
  local -a options
  instance_service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
  option_lines=$(docker_retry service inspect "${instance_service}" | jq_list_query_options -r) || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" # a database's queries take turns with the one service
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left it behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "a container beside ${instance}" "Running|${ended}" probe_service_task "${service}" \
    && poll_until "${query_seconds:-30}" "the query on ${instance}" "${ended}" probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" && [[ "${LAST_STATE}" == 'Complete' ]] || status=$?
  docker_retry service rm "${service}" >/dev/null
  return "${status}"
)

probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || state='unknown'
  echo "${state%% *}"
}
