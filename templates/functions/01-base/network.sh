# Prints the IP addresses of a host name or address. Prints nothing if the name is unknown, or if no name server
# answers. Before testing whether a host is up, use look_up_host instead, which exits if no name server answers.
get_ip_addresses() {
  local address="$1"
  local entries not_found=2 timed_out=124
  if ! is_host_name "${address}"; then
    printf '%s\n' "${address}"
  elif entries=$(run_with_short_dns_timeout getent ahosts "${address}"); then
    awk '!seen[$1]++ { print $1 }' <<<"${entries}"
  else
    has_exit_status "${not_found}" || has_exit_status "${timed_out}"
  fi
}

# Prints the IP addresses of a host. Exits if no name server answers, because the host would wrongly appear to be down.
look_up_host() {
  local address="$1"
  local ip_addresses
  ip_addresses=$(get_ip_addresses "${address}") || return
  if [[ -z "${ip_addresses}" ]] && is_host_name "${address}" && ! is_name_unknown "${address}"; then
    die_timed_out "could not look up ${address}, because no name server has answered" \
      'correct /etc/resolv.conf, or list the hosts of the cluster in /etc/hosts, then run this script again'
  fi
  printf '%s' "${ip_addresses}"
}

# Runs a program that looks up a host name. The outage may have taken down a name server too, so the resolver is told to
# try the next name server after 1 s instead of 5 s.
run_with_short_dns_timeout() {
  local seconds=$((${WAIT_FACTOR:-1} < 5 ? ${WAIT_FACTOR:-1} : 5))
  RES_OPTIONS="attempts:5 timeout:${seconds}" with_timeout 30 "$@"
}

# Succeeds if an address is a DNS name rather than an IP address.
is_host_name() {
  local address="$1"
  [[ ! "${address}" =~ ^[0-9.]*$|: ]]
}

# Succeeds if the resolver says that a host name does not exist. getent cannot tell an unknown name from a dead name
# server. So this tries to connect with bash instead, whose error message gives the reason.
is_name_unknown() {
  local name="$1"
  local error
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(run_with_short_dns_timeout bash -c '</dev/tcp/"$0"/"$1"' "${name}" 0 2>&1) || true
  [[ "${error}" =~ 'Name or service not known'|'No address associated' ]]
}

# Exits unless name lookups are fast with this machine's resolver settings. A dead name server delays a lookup by 5 s,
# which makes the Control Plane time out as it starts. Only the second lookup is timed, because the first lets a DNS
# cache or stub resolver notice the dead server.
require_quick_name_lookup() {
  local address="$1"
  local status=0 timed_out=124
  if ! is_host_name "${address}"; then return 0; fi
  with_timeout 30 getent ahosts "${address}" >/dev/null || true
  with_timeout 2 getent ahosts "${address}" >/dev/null || status=$?
  if ((status == timed_out)); then
    die 75 "looking up ${address} is so slow that the Control Plane could not start" \
      "remove the lost name server from /etc/resolv.conf, or shorten the wait for it: echo 'options timeout:1' >>/etc/resolv.conf"
  fi
}

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

# Succeeds if a host name or IP address belongs to one of this machine's network interfaces.
has_interface_with_address() {
  local address="$1"
  local ip_addresses ip_address route
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    route=$(get_route "${ip_address}") || abort
    if [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Prints the route to an IP address, or nothing if there is none. The kernel reports "no route" with several different
# errors: for a missing route, for each type of blocking route (such as blackhole), and for disabled IPv6.
get_route() {
  local ip_address="$1"
  local route status=0
  local none='Network is unreachable|No route to host|Invalid argument|Permission denied|not supported|prefix is expected'
  route=$(ip -o route get "${ip_address}" 2>&1) || status=$?
  if ((status == 0)); then
    printf '%s\n' "${route}"
  elif ((status > 2)) || [[ ! "${route}" =~ ${none} ]]; then
    report_program_failure "ip route get ${ip_address}" "${status}" "${route}"
  fi
}

# Prints a URL with its host replaced by the given address. The scheme and port stay the same.
get_url_with_address() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
}

# Opens a TCP connection to a URL or HOST:PORT, and prints `open`, `refused` or `silent` (no answer). The timeout does
# not include the name lookup.
probe_port() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  local ip_addresses ip_address state best='silent'
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  ip_addresses=$(look_up_host "${endpoint%:*}") || return
  for ip_address in ${ip_addresses}; do
    state=$(probe_ip_address "${ip_address}" "${endpoint##*:}" "${seconds}") || return
    if [[ "${state}" != 'silent' ]]; then best="${state}"; fi
    if [[ "${state}" == 'open' ]]; then break; fi
  done
  echo "${best}"
}

# Connects to a port, and prints `open`, `refused` or `silent` (no answer). If a fault on this machine prevents the
# attempt, fails instead of printing `silent`. Otherwise a server that has quorum could appear to be down.
probe_ip_address() {
  local ip_address="$1" port="$2" seconds="$3"
  local error status=0
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(with_timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${ip_address}" "${port}" 2>&1) || status=$?
  if ((status == 0)); then
    echo open
  elif ((status == 1)) && [[ "${error}" == *'Connection refused'* ]]; then
    echo refused
  elif ((status == 124)) || { ((status == 1)) && is_unreachable_error "${ip_address}" "${error##*: }"; }; then
    echo silent
  else
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
}

# Succeeds if a connection error means that the address is unreachable. "Cannot assign requested address" counts only
# for IPv6, where it usually means that IPv6 is disabled here. For IPv4, it means that this machine has no free ports.
is_unreachable_error() {
  local address="$1" error="${2,,}"
  local network='unreachable|no route|is down|timed out|reset|protocol|not supported|invalid argument'
  local firewall='permission denied|not permitted'
  [[ "${error}" =~ ${network}|${firewall} ]] || [[ "${error}" == 'cannot assign '* && ! "${address}" =~ ^[0-9.]+$ ]]
}

# Succeeds if an endpoint accepts a connection. A failure never proves that a host is off.
is_listening() {
  local port
  port=$(probe_port "$@") || abort
  [[ "${port}" == 'open' ]]
}

# Succeeds if a machine accepts or refuses a connection. Even a refusal shows that the machine is up.
is_machine_answering() {
  local endpoint="$1"
  local port
  port=$(probe_port "${endpoint}" 1.3) || abort
  [[ "${port}" != 'silent' ]]
}

# Prints the endpoints that accept a connection, trying them in parallel. The first argument is the timeout in seconds.
get_listening_endpoints() { query_each_in_parallel "${*:2}" print_endpoint_if_listening "$1"; }

print_endpoint_if_listening() {
  local seconds="$1" endpoint="$2"
  if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi
}

# Calls curl without a proxy or configuration file. The last argument is the URL. A host name is looked up first, so that
# a slow name server does not use up the time for the request.
http_request() {
  local seconds="$1" first_option="$2" ca_file="${3:-}" url="${*: -1}"
  local name port ip_addresses factor="${WAIT_FACTOR:-1}"
  local -a resolved=()
  # A new machine has no CA file yet. Return curl's status 77 (cannot read the CA file) here, because recent versions of
  # curl would report a usage error instead.
  if [[ "${first_option}" == '--cacert' && ! -e "${ca_file}" ]]; then return 77; fi
  if [[ "${url}" =~ ^https?://([^/:]+):([0-9]+) ]]; then name="${BASH_REMATCH[1]}" port="${BASH_REMATCH[2]}"; fi
  if is_host_name "${name:-}"; then
    ip_addresses=$(look_up_host "${name}" | sed '/:/ s/.*/[&]/' | paste -sd ,) || return
    if [[ -n "${ip_addresses}" ]]; then resolved=(--resolve "${name}:${port}:${ip_addresses}"); fi
  fi
  with_timeout "$((seconds + 3))" curl -q -s --globoff --noproxy '*' --connect-timeout "$((3 * factor))" \
    --max-time "$((seconds * factor))" "${resolved[@]}" "${@:2}"
}

# Succeeds if the last curl command failed because of the server, the network or a certificate. That includes a local
# certificate that curl cannot read, which is common on a new machine or after a power cut, and must not stop the
# machine from joining the cluster. Fails for other local errors, such as a full disk: they say nothing about a server.
is_http_or_network_error() {
  local status="$?"
  case "${status}" in
    6 | 7 | 28 | 124) ;;                   # no such name, no connection, or a timeout
    8 | 16 | 18 | 22 | 52 | 55 | 56 | 92) ;; # an HTTP error, or a broken response
    35 | 51 | 60) ;;                       # a failed TLS handshake
    43 | 58 | 77) ;;                       # a key, certificate or CA file that curl cannot load
    *) return "${status}" ;;
  esac
}
