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
  list_patroni_databases || return
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

remove_database_services() {
  local database="$1"
  local service_ids service_id
  service_ids=$(docker_retry service ls --quiet --filter "label=pgedge.database.id=${database}")
  # Irreversible: docker service rm <service> (each one of ${database})
  for service_id in ${service_ids}; do run docker_retry service rm "${service_id}"; done
}

describe_how_to_stop_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
}

# On Swarm, any database can be queried from here, because psql runs in a container on the database's own network.
can_query_database() { true; }

# Runs queries in one psql session on an instance, which may be on any host, and prints their results. The superuser may
# only connect from the database's own network, so psql runs there with an instance's certificate, as Spock does.
# Changes for its caller: whatever the statements change.
run_psql() {
  local seconds="$1" database="$2" instance="$3" database_name="$4"
  local container connection sql status=0
  local -a psql_command
  connection=$(get_connection_string "${database}" "${instance}") || return
  container=$(get_psql_container "${database}" "${instance}") || return
  psql_command=(env "PGDATABASE=${database_name}" psql -XAtwq -d "${connection}")
  for sql in "${@:5}"; do psql_command+=(-c "${sql}"); done
  if [[ -n "${container}" ]]; then
    with_timeout "${seconds}" 'docker' exec "${container}" "${psql_command[@]}" || status=$?
  else
    # Rarely: this host has neither an instance of the database nor its image
    run_in_temporary_service "${seconds}" "${database}" "${instance}" "${psql_command[@]}" || status=$?
  fi
  if ((status != 0)); then : >"${SCRATCH}/client.${database}"; fi
  return "${status}"
}

get_connection_string() {
  local database="$1" instance="$2"
  local access host port ca certificate key
  access=$(get_instance_credentials "${database}" "${instance}") || return
  read -r _ host port _ _ _ ca certificate key <<<"${access}"
  echo "host=${host} port=${port} sslcert=${certificate} sslkey=${key} sslrootcert=${ca} user=pgedge connect_timeout=10"
}

# Dumps an instance's database to a file, in pg_dump's custom format. pg_dump must run in a container on this host. On
# another host, its output could only be read from a Swarm service's log, which cannot carry binary data.
dump_instance() {
  local database="$1" instance="$2" database_name="$3" file="$4"
  local connection container
  connection=$(get_connection_string "${database}" "${instance}") || return
  container=$(get_psql_container "${database}" "${instance}") || return
  if [[ -z "${container}" ]]; then
    echo "this needs the Postgres image of database ${database} on ${HOST}: see the warning above"
    return 1
  fi
  # Change: docker exec ... pg_dump ... (of the node that is rebuilt, to $RUN_DIR)
  with_timeout 86400 'docker' exec "${container}" env "PGDATABASE=${database_name}" \
    pg_dump -wFc -d "${connection} options=-cspock.readonly=off" >"${file}"
}

# Prints each of the given instances that is running but has no DNS name in the database's network. Swarm can fail to
# publish the name of a container that starts while the Swarm has no leader. psql has no distinct exit status for that
# failure, so its error message is checked.
list_unresolved_instances() {
  local database="$1" instances="$2"
  local instance error service state
  for instance in ${instances}; do
    if error=$(query_with_timeout 30 "${database}" "${instance}" postgres 2>&1 </dev/null); then continue; fi
    if [[ "${error}" != *'could not translate host name'* ]]; then continue; fi
    service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
    if [[ -z "${service}" ]]; then continue; fi
    state=$(probe_service_task "${service}") || return
    if [[ "${state}" == 'Running' ]]; then echo "${instance}"; fi
  done
}
