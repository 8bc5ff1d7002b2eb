# Runs a Docker command, and retries it on failure, because a Swarm is unreliable for a minute after it loses managers.
# A command is not repeated if it has taken effect despite its error. A permanent error, such as "not found", ends the
# script. Such errors are recognized by their text, because Docker has no separate exit status for them.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}" limit="${DEADLINE_SWARM}"
  local output error deadline now spec_before LAST_STATE reported=''
  # Allow more time for --constraint-add, which pins a service to a manager that has just joined. The join of a manager
  # in another region can block changes to the Swarm for minutes.
  if is_one_of --constraint-add "$@"; then limit="${DEADLINE_JOIN}"; fi
  spec_before=$(get_spec_before_update "$@") || return
  deadline=$(get_deadline "${limit}") || return
  until { output=$(docker_once "$@"); } 2>"${error_file}"; do
    error=$(tail -n 1 -- "${error_file}") || return
    now=$(get_uptime) || return
    if grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error}" 'check docker info, then run this script again'
    elif ((now >= deadline)); then
      die_timed_out "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to $((limit * ${WAIT_FACTOR:-1})) s: ${error:-no answer}"
    fi
    reported='yes'
    # "Out of sequence" only means that the Swarm has changed the same object at that moment, which soon passes.
    if [[ "${error}" == *'update out of sequence'* ]]; then sleep 0.2; else sleep 3; fi
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" 'run systemctl restart docker here' \
      'done|repeatable' probe_docker_command_effect "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# Runs a Docker command without retries, for probes. The timeout allows for Docker's 20 s wait for a Swarm leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# Caches the output of "docker info" in DOCKER_INFO, because that command can take 20 s while the Swarm has no leader.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

# Prints the IDs of the running containers of this host's Control Plane.
get_control_plane_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

# Prints the newest container of this host's service as JSON, or nothing if there is none.
get_latest_container() {
  local id container
  for _ in 1 2 3 4 5; do # Swarm may replace the container between "ps" and "inspect"
    id=$(docker_retry ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}")
    if [[ -z "${id}" ]]; then return; fi
    if container=$(docker_once inspect "${id}" 2>&1); then
      jq -c '.[0]' <<<"${container}"
      return
    fi
  done
  die 75 "could not inspect container ${id}: ${container}" 'run this script again in a minute'
}

# Succeeds if a Swarm service, network, secret or config exists. Always fails on a worker, or without a Swarm leader.
has_swarm_object() {
  local kind="$1" name="$2"
  is_successful "^1 .*(no such (${kind}|object)| not found|not a swarm manager|does not have a leader)" \
    retry_once docker_once "${kind}" inspect "${name}"
}

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints a Swarm service's replica count. Gives up after 3 s, rather than wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers'
} 2>/dev/null

# Prints all Swarm nodes as a JSON array.
get_swarm_nodes() {
  local listing
  local -a ids
  listing=$(docker_retry node ls --quiet)
  mapfile -t ids <<<"${listing}"
  docker_retry node inspect "${ids[@]}"
}

# Prints all Swarm nodes as a JSON array. Unlike get_swarm_nodes, this does not retry while the Swarm has no leader.
probe_swarm_nodes() {
  local listing
  local -a ids
  listing=$(docker_once node ls --quiet) || return
  mapfile -t ids <<<"${listing}"
  docker_once node inspect "${ids[@]}"
} 2>/dev/null

# Prints `elected` if the Swarm has a leader, and otherwise `none`. Without a leader, "docker node ls" fails or hangs.
probe_swarm_leader() {
  local error status=0
  local leaderless='does not have a leader|no elected cluster leader|deadline ?exceeded|code = (unavailable|canceled)'
  local no_manager='not a swarm manager|swarm is encrypted|certificates have expired'
  error=$(docker_once node ls --quiet 2>&1 >/dev/null) || status=$?
  if ! has_valid_answer "^124 |^1 .*(${leaderless}|${no_manager})" "${status}" "${error}"; then
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
  if ((status == 0)); then echo elected; else echo none; fi
}

# Exits unless the Swarm has a leader.
require_swarm_leader() {
  if poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then return 0; fi
  if [[ "${LAST_STATE}" != 'none' ]]; then
    die 75 'could not ask Docker whether the Swarm has a leader' 'correct the error above, then run this script again'
  fi
  die_timed_out 'the Swarm has no leader, or Docker does not answer' \
    'start its other managers or, if they are lost, run: docker swarm init --force-new-cluster; then run this script again'
}
