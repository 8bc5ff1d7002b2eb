list_instance_directories() {
  local directory
  for directory in "${DATA_DIR_OF["${HOST}"]}"/instances/*; do
    if [[ -d "${directory}" ]]; then echo "${directory}"; fi
  done
}

# Waits for the container of a dropped instance to stop, or exits. When this host was removed, the Control Plane deleted
# all Swarm services that it knew for this host's instances. So a container that keeps running belongs to a service that
# the Control Plane does not know. The operator must remove that service.
ensure_old_instance_stopped() {
  local instance="$1"
  if ! poll_until "${DEADLINE_STOP}" "instance ${instance} to stop" stopped probe_instance_container "${instance}"; then
    die_timed_out "instance ${instance} is ${LAST_STATE} here, although it has been dropped" \
      "save its data if you need it. On a manager: docker service ls -qf label=pgedge.instance.id=${instance} | xargs -r docker service rm; then run this script again"
  fi
}

probe_instance_container() {
  local instance="$1"
  local containers
  containers=$(docker_once ps --quiet --filter "label=pgedge.instance.id=${instance}") || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Nothing to do on Swarm: once its service is deleted, nothing on the host would start an instance again.
remove_old_instance_unit() { :; }

# Nothing to do on Swarm: this host's PostgREST, MCP and RAG services were deleted when the host was removed.
stop_old_supporting_services() { :; }
