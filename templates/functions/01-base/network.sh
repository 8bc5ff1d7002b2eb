# Prints the IP addresses of a host name or address.
get_ip_addresses() {
  local address="$1"
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then
    printf '%s\n' "${address}"
  else
    with_timeout 10 getent ahosts "${address}" | awk '!seen[$1]++ { print $1 }'
  fi
}

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_family() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

has_address() {
  local address="$1"
  local ip_address route
  for ip_address in $(get_ip_addresses "${address}" || true); do
    if route=$(ip -o route get "${ip_address}" 2>/dev/null) && [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Prints a URL with another address in it.
get_url_at() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
}

# Opens a TCP connection to a URL or HOST:PORT, and closes it again.
try_connection() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  # shellcheck disable=SC2016  # expanded by the inner bash
  timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${endpoint%:*}" "${endpoint##*:}"
}

# Succeeds if an endpoint accepts a connection. A failure never proves that a host is off.
is_listening() { try_connection "$@" 2>/dev/null; }

# A machine that is off neither accepts a connection nor refuses it. bash has no exit status for a refusal.
is_machine_answering() {
  local endpoint="$1"
  local error
  error=$(try_connection "${endpoint}" 1.3 2>&1) || [[ "${error}" == *'Connection refused'* ]]
}

# Prints the endpoints that accept a connection within that many seconds. They are tried in parallel.
get_listening() { ask_each "${*:2}" name_if_listening "$1"; }

name_if_listening() {
  local seconds="$1" endpoint="$2"
  is_listening "${endpoint}" "${seconds}" && printf '%s\n' "${endpoint}"
}

# Calls curl without a proxy or configuration file. The outer limit covers a name lookup that hangs.
http_request() {
  local seconds="$1"
  with_timeout "$((seconds + 3))" \
    curl -q -s --globoff --noproxy '*' --connect-timeout 3 --max-time "${seconds}" "${@:2}"
}
