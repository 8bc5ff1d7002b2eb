# shellcheck shell=bash
# Simulates curl's options, connections and TLS. The responses come from api.bash, etcd-http.bash and
# docker-engine.bash.

is_mutation() {
  [[ " $* " =~ \ (--request|-X)\ (POST|DELETE)\  || (" $* " == *' --data-binary @'* && "$*" != */members/hashkv*) ]]
}

respond() {
  parse_options "$@"
  if [[ -n "${CACERT}" && ! -e "${CACERT}" ]]; then # as in curl 8.23; curl 7.88 notices it only once it has connected
    echo 'curl: option --cacert: is badly used here' >&2
    exit 2
  fi
  [[ "${URL}" =~ ^(https?)://([^/]+)([^?]*)\??(.*)$ ]] || unsupported "URL ${URL}"
  SCHEME="${BASH_REMATCH[1]}" AUTHORITY="${BASH_REMATCH[2]}" ROUTE="${BASH_REMATCH[3]}" QUERY="${BASH_REMATCH[4]}"
  load cluster
  if [[ "${MARK}" == M ]]; then load_model; fi
  if [[ "${ROUTE}" == /patroni ]]; then
    load model/postgres
    print_patroni_status
    exit
  elif [[ -n "${SOCKET}" ]]; then
    load commands/docker-engine
    serve_engine
  fi
  connect "${AUTHORITY}"
  case "${LISTENER}" in
    unreachable) fail_with 28 "Failed to connect to ${AUTHORITY}: Timeout was reached" ;;
    closed) fail_with 7 "Failed to connect to ${AUTHORITY}: Connection refused" ;;
    *) CONNECT_TIME=0.000321 ;;
  esac
  if is_stalled "${AT}"; then time_out; fi
  if [[ "${SCHEME}" == https && ! (-s "${CACERT}" && -s "${CERT}" && -s "${KEY}") ]]; then
    fail_with 58 'could not load PEM client certificate'
  fi
  if [[ "${LISTENER}" == api ]]; then
    is scheme "${SCHEME}" || fail_with 35 'wrong version number'
    load commands/api
    serve_api
  else
    load commands/etcd-http
    serve_etcd
  fi
  unsupported "${METHOD} ${URL}"
}

parse_options() {
  METHOD='' URL='' BODY='' SOCKET='' CACERT='' CERT='' KEY='' HTTP=2 OUTPUT=- HEADER_OUTPUT='' WRITE_OUT=''
  FAIL=no SILENT=no SHOW_ERROR=no CONNECT_TIME=0.000000 HEADERS=''
  while (($# > 0)); do
    case "$1" in
      -q | --disable | --globoff | --) ;;
      -s | --silent) SILENT=yes ;;
      -S | -sS | --show-error) SHOW_ERROR=yes ;;
      -f | --fail) FAIL=yes ;;
      -sf) SILENT=yes FAIL=yes ;;
      --http1.1) HTTP=1.1 ;;
      --include) HEADER_OUTPUT=- ;;
      --noproxy | --resolve | --connect-timeout | --max-time | --header | -H) shift ;;
      --write-out | -w) WRITE_OUT="$2" && shift ;;
      --output | -o) OUTPUT="$2" && shift ;;
      --dump-header | -D) HEADER_OUTPUT="$2" && shift ;;
      --request | -X) METHOD="$2" && shift ;;
      --cacert) CACERT="$2" && shift ;;
      --cert) CERT="$2" && shift ;;
      --key) KEY="$2" && shift ;;
      --unix-socket) SOCKET="$2" && shift ;;
      --data | --data-binary)
        BODY="$2" METHOD="${METHOD:-POST}"
        if [[ "$2" == @* ]]; then BODY=$(cat -- "${2#@}"); fi
        shift
        ;;
      -*) unsupported "$1" ;;
      *) URL="$1" ;;
    esac
    shift
  done
  METHOD="${METHOD:-GET}"
}

# write_to FILE TEXT
write_to() {
  if [[ "$1" == - ]]; then printf '%s' "$2"; else printf '%s' "$2" >"$1"; fi
}

write_out() {
  local text="${WRITE_OUT//%\{http_code\}/$1}"
  text="${text//%\{time_connect\}/${CONNECT_TIME}}"
  text="${text//%\{time_appconnect\}/${CONNECT_TIME}}"
  [[ "${text}" != *'%{'* ]] || unsupported "--write-out ${WRITE_OUT}"
  printf '%b' "${text}"
}

# fail_with EXIT_STATUS MESSAGE [HTTP_STATUS]
fail_with() {
  if [[ "${SILENT}" == no || "${SHOW_ERROR}" == yes ]]; then printf 'curl: (%s) %s\n' "$1" "$2" >&2; fi
  write_out "${3:-000}"
  exit "$1"
}

# Fails as curl does when the server accepts the connection but never answers.
time_out() {
  CONNECT_TIME=0.000321
  fail_with 28 'Operation timed out with 0 bytes received'
}

# Sends the response and exits.
reply() {
  local status="$1" body="$2" gap headers
  if [[ "${FAIL}" == yes ]] && ((status >= 400)); then fail_with 22 "The requested URL returned error: ${status}" "${status}"; fi
  if [[ -n "${HEADER_OUTPUT}" ]]; then
    take gap clock-gap 0
    printf -v headers 'HTTP/1.1 %s \r\n%bDate: %(%a, %d %b %Y %T GMT)T\r\n\r\n' "${status}" "${HEADERS}" "$((CLOCK + gap))"
    write_to "${HEADER_OUTPUT}" "${headers}"
  fi
  write_to "${OUTPUT}" "${body}${body:+$'\n'}"
  write_out "${status}"
  exit 0
}
