# Finds or starts a container in which to run psql. Postgres admits its superuser only from the database's own overlay
# network, and only Swarm services can attach to that network.

# Prints a container on this host in which psql can reach the database, or nothing if none can be started. Swarm may
# replace the container at any time, so the result is cached for only a few seconds, or until a query fails.
# Trusted: it starts only an idle container, which is removed when the script exits.
get_psql_container() (
  local database="$1" instance="$2"
  local file="${SCRATCH}/client.${database}" lock expiry container
  exec {lock}>>"${file}"
  flock "${lock}" || return # several instances are queried in parallel
  if ! read -r expiry container <"${file}" || ! is_before_deadline "${expiry}"; then
    container=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
      --filter "label=pgedge.database.id=${database}" | sed -n 1p) || return
    # When: the database has no instance on this host
    if [[ -z "${container}" ]]; then container=$(ensure_psql_service "${database}" "${instance}") || return; fi
    expiry=$(($(get_uptime) + 5)) || return
    echo "${expiry} ${container}" >"${file}"
  fi
  echo "${container}"
)

# Prints the container of a helper Swarm service in which this script can run psql. Starts the service if necessary, and
# removes it when this script exits. After one failed start, later calls print nothing and do not try again.
ensure_psql_service() {
  local database="$1" instance="$2"
  local client_file="${SHARED_SCRATCH}/client-service.${database}" service container
  : >>"${client_file}"
  if [[ "$(<"${client_file}")" == 'failed' ]]; then return 0; fi
  service=$(get_psql_service_name "${database}") || return
  container=$(find_service_container "${service}") || return
  if [[ -z "${container}" || "${container}" != "$(<"${client_file}")" ]]; then
    container=$(start_psql_container "${database}" "${instance}" "${service}" "${container}") || container=''
    echo "${container:-failed}" >"${client_file}"
  fi
  echo "${container}"
}

# Prints the name of the idle Swarm service in which this script runs psql. The name uses a hash of the host and the
# database, because Docker limits names to 63 characters.
get_psql_service_name() {
  local database="$1"
  local digest
  digest=$(sha256sum <<<"${HOST} ${database}") || return
  echo "plan-recovery-query-${digest:0:12}"
}

find_service_container() {
  local service="$1"
  docker_retry ps --quiet --latest --filter status=running --filter "label=com.docker.swarm.service.name=${service}"
}

# Starts an idle container for psql, installs the superuser's certificates in it, and prints its id. An existing
# container is reused: the parent script may have started it, or a killed run may have left it behind.
start_psql_container() {
  local database="$1" instance="$2" service="$3" container="$4"
  if [[ -z "${container}" ]] || ! is_step_of_another_script; then
    : >"${SHARED_SCRATCH}/own-client-service.${database}"
    add_exit_hook remove_own_psql_services
  fi
  if [[ -z "${container}" ]]; then
    create_psql_service "${database}" "${service}" || return
    poll_until "${DEADLINE_SWARM}" "a connection to database ${database}" 'container .+|Failed|Rejected' \
      probe_psql_service "${service}" && [[ "${LAST_STATE}" == container* ]] || return
    container="${LAST_STATE#container }"
  fi
  install_superuser_certificates "${database}" "${instance}" "${container}" && echo "${container}"
}

# Prints `container ID` once the helper service for psql is running, or else the state of its Swarm task.
probe_psql_service() {
  local service="$1"
  local container
  container=$(find_service_container "${service}") || return
  if [[ -n "${container}" ]]; then echo "container ${container}"; else probe_service_task "${service}"; fi
}

install_superuser_certificates() {
  local database="$1" instance="$2" container="$3"
  local files
  files=$(get_instance_credentials "${database}" "${instance}" | awk '{ print $7, $4; print $8, $5; print $9, $6 }') || return
  # shellcheck disable=SC2016  # for the container's shell
  # Change: docker exec --interactive <container> sh -c ... (puts the superuser's certificates into that service's memory)
  docker_once exec --interactive "${container}" sh -c 'umask 077; while read -r to data; do
    mkdir -p "${to%/*}" && echo "$data" | base64 -d >"$to" || exit; done' <<<"${files}"
}

# Creates the idle Swarm service in which this script runs psql. The service names its image by ID instead of by tag.
# For a tag, Swarm would contact the registry, which would delay the recovery if the registry is unreachable.
create_psql_service() {
  local database="$1" service="$2"
  local option_lines image node
  local -a options
  option_lines=$(inspect_postgres_service "pgedge.database.id=${database}" \
    | jq -r '.[0].Spec.TaskTemplate | "--network=\(.Networks[].Target)", .ContainerSpec.Image') || return
  mapfile -t options <<<"${option_lines}"
  if ! image=$(docker_once image inspect --format '{{.Id}}' "${options[-1]}"); then
    warn "queries of database ${database} are slow, because ${HOST} lacks its image. Run here: docker pull ${options[-1]}"
    return 1
  fi
  options[-1]="${image}"
  node=$(docker_retry info --format '{{json .}}' | jq -r .Swarm.NodeID) || return
  remove_psql_service "${database}" || return # a killed script may have left the service, without a container
  # Change: docker service create --name plan-recovery-query-<id> ... (for psql, until this script exits; even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --stop-signal KILL --constraint "node.id==${node}" \
    --mount type=tmpfs,target=/opt/pgedge/certificates,tmpfs-mode=1777 --entrypoint sleep "${options[@]}" 2d >/dev/null
}

# Prints Docker's description of the first Postgres service that has the given label, or fails.
inspect_postgres_service() {
  local label="$1"
  local services
  services=$(docker_retry service ls --quiet --filter label=pgedge.component=postgres \
    --filter "label=${label}") || return
  [[ -n "${services}" ]] && docker_retry service inspect "${services%%$'\n'*}"
}

# Removes the idle Swarm service in which this script runs psql. Docker cannot remove the database's network while that
# service is attached to it.
remove_psql_service() {
  local database="$1"
  local service
  service=$(get_psql_service_name "${database}") || return
  # Change: docker service rm plan-recovery-query-<id>
  docker_once service rm "${service}" >/dev/null 2>&1 || true
}

# Removes this script's helper Swarm services for psql. A service that the calling script started is left to that
# script.
# Trusted: it removes only the idle containers that this script has started.
remove_own_psql_services() {
  local file
  for file in "${SCRATCH}"/own-client-service.*; do remove_psql_service "${file##*.}" || return; done
}

# Runs a command in a temporary service on an instance's host, and prints the output. The service has the instance's
# image, networks and certificates, but not its data.
run_in_temporary_service() (
  local seconds="$1" database="$2" instance="$3" program="$4" arguments=("${@:5}")
  local service="plan-recovery-query-${database}" ended='Complete|Failed|Rejected'
  local option_lines lock status=0
  local -a options
  option_lines=$(inspect_postgres_service "pgedge.instance.id=${instance}" | jq_list_query_options -r) || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" || return # all queries of a database use the same service name, so they must take turns
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left the service behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "a container for psql on the host of ${instance}" "Running|${ended}" \
    probe_service_task "${service}" \
    && poll_until "${seconds}" "the query on ${instance}" "${ended}" probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" && [[ "${LAST_STATE}" == 'Complete' ]] || status=$?
  docker_retry service rm "${service}" >/dev/null || return
  return "${status}"
)

# Prints the state of a Swarm service's task, such as Running or Failed.
probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || return
  echo "${state%% *}"
}
