# Stops and starts the Postgres instances of a Swarm cluster, and reads the WAL of a stopped one.

# On Swarm, any instance can be stopped from here: a manager can scale its service to 0, even if its host is off.
require_can_stop_instance() { :; }

# Prints the host from which a script can restart an instance. On Swarm that is the recovery host, which is a manager.
get_host_that_can_restart_instance() { echo "${RECOVERY_HOST}"; }

get_instance_service() {
  local instance="$1"
  docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}"
}

# Sets the replica count of an instance's Swarm service: 0 stops the instance, and 1 starts it.
scale_instance() {
  local instance="$1" replicas="$2"
  local service
  service=$(get_instance_service "${instance}")
  # Change: docker service scale <Postgres service>=${replicas}
  if [[ -n "${service}" ]]; then run docker_retry service scale --detach "${service}=${replicas}"; fi
}

stop_instance() {
  local instance="$1"
  scale_instance "${instance}" 0
}

start_instance() {
  local instance="$1"
  scale_instance "${instance}" 1
}

# Asks Swarm to restart an instance, without waiting. Sets REPLACED_TASK to the task that Swarm will stop.
restart_instance() {
  local instance="$1"
  local service
  service=$(get_instance_service "${instance}")
  REPLACED_TASK=$(get_running_task "${service}")
  # Change: docker service update --force ... <Postgres service>
  run docker_once service update --force --detach --no-resolve-image "${service}"
}

# Prints `exited` once its Swarm node has reported the end of the task that restart_instance replaces.
probe_replaced_process() {
  local state
  state=$(docker_once inspect --format '{{.Status.State}}' "${REPLACED_TASK:-none}" 2>/dev/null) || return
  if is_one_of "${state}" shutdown complete failed; then echo exited; else echo "${state}"; fi
}

describe_how_to_restart_instance() {
  local instance="$1"
  echo "run \"docker service ls -qf label=pgedge.instance.id=${instance}" \
    "| xargs docker service update --force --no-resolve-image\""
}

# Runs the pg_waldump of the instance's own image, with its data mounted read-only.
# Trusted: pg_waldump only reads.
read_wal() {
  local instance="$1" directory="$2" options=("${@:3}")
  local database image
  local mount="type=bind,\"source=${directory//\"/\"\"}\",target=/opt/pgedge/data,readonly" # a CSV record
  database=$(jq -r .database <<<"${instance}") || return
  image=$(retry_once get_control_plane_etcd_value "/resource_state/${database}" \
    | jq -ner --argjson instance "${instance}" '
    input.state.resources
    | .["swarm.postgres_service_spec"][$instance.id].attributes.spec.TaskTemplate.ContainerSpec.Image') \
    || return 255 # pg_waldump never exits with 255, so the caller can tell this failure apart
  # Change: docker run --rm --network none ... (pg_waldump, with the data mounted read-only)
  docker_once run --rm --network none --mount "${mount}" --entrypoint pg_waldump "${image}" \
    --path /opt/pgedge/data/pgdata/pg_wal "${options[@]}"
}
