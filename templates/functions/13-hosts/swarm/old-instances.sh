list_instance_directories() {
  local directory
  for directory in "${DATA_DIR_OF["${HOST}"]}"/instances/*; do
    if [[ -d "${directory}" ]]; then echo "${directory}"; fi
  done
}

# The removal has deleted its service. One that still runs belongs to a database that the cluster does not know.
stop_old_instance() {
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

# Nothing on a Swarm host would start an instance by itself.
forget_old_instance() { :; }

# The removal has deleted them.
stop_old_services() { :; }
