# Calls the Control Plane API. Takes a timeout in seconds, followed by curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Sends a GET request to the recovery host's API, and prints the response body. Fails on an HTTP error.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Sends a GET request to the API, and prints the response as filtered by a jq program. If jq fails or prints nothing,
# logs the reason and returns 22, which is curl's status for an HTTP error.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result status=0
  body=$(api_get "${path}") || return
  result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || status=$?
  if ! has_valid_answer '^[25] .*(jq: error \(at|parse error)|^1 .*(null|false)$|^4 $' "${status}" "${result}"; then
    if ((status > 128)); then return "${status}"; fi
    printf '%s\n' "${result}" >&2
    return 1
  fi
  if ((status != 0)) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 22
  fi
  printf '%s\n' "${result}"
}

# Prints the state of the API at a URL: serving, uninitialized (it belongs to no cluster yet), or silent (any other
# answer, or none). /v1/version is not used for this, because it answers even without data or quorum.
probe_api() {
  local url="$1" seconds="${2:-5}"
  local http_status
  http_status=$(api_request "${seconds}" -o /dev/null -w '%{http_code}' "${url}/v1/hosts") || is_http_or_network_error \
    || return
  case "${http_status}" in
    200) echo serving ;;
    409) echo uninitialized ;;
    *) echo silent ;;
  esac
}

# Prints a host's name if its API is up.
print_host_if_serving() {
  local host="$1"
  if ! is_listening "${API_URL_OF["${host}"]}" 1.3; then return 0; fi
  probe_api "${API_URL_OF["${host}"]}" 2 | sed -n "s/^serving\$/${host}/p"
}

# Reads the list of hosts from the API, or fails. Sets HOST_RECORDS (the list as JSON), REGISTERED_HOSTS (the host IDs)
# and HOST_STATES (a line ID STATE ORCHESTRATOR_ID ADDRESS... for each host).
read_host_records() {
  local answer
  answer=$(api_query /v1/hosts -rc '.hosts | arrays
    | ., (.[] | "\(.id) \(.status.state) \(.cohort.member_id) \(.peer_addresses // [] | join(" "))")') || return
  # shellcheck disable=SC2034  # not every script reads HOST_RECORDS
  HOST_RECORDS="${answer%%$'\n'*}" HOST_STATES=$(sed 1d <<<"${answer}") || abort
  # shellcheck disable=SC2034  # not every script reads REGISTERED_HOSTS
  REGISTERED_HOSTS=$(cut -d ' ' -f 1 <<<"${HOST_STATES}") || abort
  detect_new_server_addresses "${HOST_STATES}"
}

# Like read_host_records, but exits with an error if the API does not answer.
load_host_records() {
  if ! read_host_records; then
    die_timed_out "could not read the hosts from the API at ${RECOVERY_API}" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

# Prints the Swarm node ID in a host's record in the Control Plane, or nothing.
get_registered_swarm_node_id() {
  local host="$1"
  awk -v host="${host}" '$1 == host "" && $3 != "null" { print $3 }' <<<"${HOST_STATES}"
}

# Succeeds if the Control Plane has a record of the host.
is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Prints a field of a host's record in the Control Plane, given as a jq path, or nothing.
get_host_field() {
  local host="$1" path="$2"
  jq -r --arg id "${host}" ".[] | select(.id == \$id) | ${path} // empty" <<<"${HOST_RECORDS}"
}

wait_for_healthy_hosts() {
  local now
  now=$(date +%s)
  if ! poll_until "${DEADLINE_FRESH}" 'healthy hosts' healthy probe_health_of_hosts "${now}" "$@"; then
    die_timed_out "timed out after $((DEADLINE_FRESH * WAIT_FACTOR)) s waiting for healthy hosts: ${LAST_STATE}" \
      'check that the host is up and its clock is right, run bash recover.sh there, then run this script again'
  fi
}

# Prints `healthy` if all the given hosts are healthy, and otherwise the first problem. The API's word is not enough,
# because it lists a dead host as healthy for another 30 s. So each host must also answer on its own API, or have sent a
# heartbeat after the Unix time in the first argument.
probe_health_of_hosts() {
  local since="$1"
  local statuses
  statuses=$(api_query /v1/hosts -r '.hosts[] | "\(.id) \(.status.state) \(.status.updated_at)"') || return
  query_each_in_parallel "${*:2}" probe_host_health "${since}" "${statuses}" | print_first_unhealthy_status
}

# Prints `healthy` if the API lists a host as healthy and the host shows signs of life. Otherwise prints the problem.
probe_host_health() {
  local since="$1" statuses="$2" host="$3"
  local entry state updated_at reported api_state
  entry=$(sed -n "s/^${host} //p" <<<"${statuses}") || return
  read -r state updated_at <<<"${entry}"
  if [[ "${state}" != 'healthy' ]]; then
    echo "${host} is ${state:-not listed}"
  elif reported=$(date -d "${updated_at}" +%s) && ((reported > since)); then
    echo healthy
  else
    api_state=$(probe_api "${API_URL_OF["${host}"]:-}" 3) || return
    if [[ "${api_state}" == 'serving' ]]; then echo healthy; else echo "${host} has not reported since ${updated_at}"; fi
  fi
}

# Reads one health status per line, and prints the first unhealthy status. If there is none, prints `healthy`.
print_first_unhealthy_status() { awk '$0 != "healthy" && first == "" { first = $0 } END { print first == "" ? "healthy" : first }'; }

# Exits unless this host's clock is within 15 s of the recovery host's. At a difference of 30 s, the Control Plane would
# list this host as unreachable.
require_synchronized_clock() {
  local header remote_time local_time skew
  header=$(api_request 5 -o /dev/null -D - "${RECOVERY_API}/v1/version" | sed -n 's/\r$//; s/^[Dd]ate: //p') \
    || header=''
  if [[ -z "${header}" ]]; then
    die 75 "could not compare clocks: no time from the API at ${RECOVERY_API}" 'run this script again in a minute'
  fi
  remote_time=$(date -d "${header}" +%s)
  local_time=$(date +%s)
  skew=$((remote_time - local_time))
  if ((${skew#-} > 15)); then
    die 78 "the clocks of ${HOST} and ${RECOVERY_HOST} differ by ${skew#-} s" \
      'synchronize the two clocks, then run this script again'
  fi
}

# Exits unless this machine has the certificate files for calling the API. An API without TLS needs none.
require_api_certificates() {
  local argument
  for argument in "${API_TLS[@]}"; do
    if [[ "${argument}" == /* && ! -s "${argument}" && ! -s "${SCRATCH}/backup/files${argument}" ]]; then
      die 78 "${argument}, which is needed to call the API, is missing" 'copy that file to this machine'
    fi
  done
}
