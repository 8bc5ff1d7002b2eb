# Tells whether a host is up, according to the API's list of hosts.

# Prints a host's state according to the API: "up", "down", or "absent" if the API does not list the host.
probe_host_record() {
  local host="$1"
  # shellcheck disable=SC2016  # jq variables
  api_query /v1/hosts -r --arg host "${host}" '.hosts | map(select(.id == $host).status.state)
    | if . == [] then "absent" elif .[0] | IN("unreachable", "unknown") then "down" else "up" end'
}

# Exits unless the host has joined the cluster again, and is up.
require_host_joined() {
  local host="$1"
  local state
  state=$(probe_host_record "${host}") || state='' # the wait below retries
  if [[ "${state}" == absent ]]; then
    die 78 "${host} has not joined the cluster again" "run recover.sh on ${host} first"
  fi
  wait_for "${DEADLINE_API}" "${host} to be up" "run triage.sh on ${host}" up probe_host_record "${host}"
}

list_hosts_up() { jq -r '.[] | select(.status.state | IN("unreachable", "unknown") | not).id' <<<"${HOST_RECORDS}"; }
