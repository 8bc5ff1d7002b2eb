#!/usr/bin/env bash
# if-needed/02-remove-host-3-on-host-1.sh: remove host-3 from its databases and from the cluster (phase 5)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1), after 06-reattach-on-host-3.sh.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Only for a host whose disk is permanently lost, or that its own script cannot bring back. Bring all others back first.
# Since Control Plane 0.10, an update stores a database's passwords as scram-sha-256 unless its spec sets
# password_encryption. Roles that have an md5 password and are not in database_users then need a new one.
#
# Cannot be undone: the database nodes on host-3 are dropped, along with any rows they had not yet replicated.
#
# Options:
#   --apply   make the changes
#   --also HOST,HOST   other hosts that are permanently lost
#   --accept-divergence DB,DB   continue although the surviving nodes of these databases may hold different rows
#   --delete-database DB,DB   delete these databases if none of their nodes has survived
#   --release DB,DB   update these databases although an operation is stuck or a node has no primary
#   --connect-as USER   the database user for supporting services that have none
#   --incident N   act only on recovery number N
#   --verbose   also print every command; plan-recovery/log always has them
#
# Exit status: 0 done, 1 a command failed, 3 dry run passed and changes are pending, 64 usage error, 69 missing
# tool or service, 75 temporary failure (run it again), 77 not root, 78 refused.

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly HOST='host-1'
readonly ADDRESS='192.168.104.1'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly NEXT='07-verify-on-host-1.sh, here on host-1; if host-3 comes back, first if-needed/04-join-on-host-3.sh, on host-3 (192.168.104.3)'
readonly REJOIN_ADVICE='restore the credentials of host-1 from a backup archive'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly RECOVERY_API='http://192.168.104.1:3000'
readonly RECOVERY_ETCD='https://192.168.104.1:2379'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TASK='600'
readonly -a API_TLS=()
readonly -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
readonly -A PEER_URL_OF=(
  ['host-1']='https://192.168.104.1:2380'
  ['host-2']='https://192.168.104.2:2380'
  ['host-3']='https://192.168.104.3:2380'
)
readonly -a BUNDLED_TOOLS=()
readonly IRREVERSIBLE='the database nodes on host-3 are dropped, along with any rows they had not yet replicated.'
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--incident']='N'
  ['--verbose']=''
  ['--also']='HOST,HOST'
  ['--accept-divergence']='DB,DB'
  ['--delete-database']='DB,DB'
  ['--release']='DB,DB'
  ['--connect-as']='USER'
)

# ---- main: the preflight checks, then the steps. Every change goes through `run`.

preflight() {
  require_own_host
  require_restored_cluster
  require_host_down 'host-3' '192.168.104.3' 3000 2379 2380
  exit_if_removed 'host-3'
  load_databases
  plan_removals "host-3,${OPTIONS[--also]:-}"
}

apply() {
  local database title
  step "5.1 Save the database specs, without secrets, in ${RUN_DIR}/specs" save_database_specs
  for database in "${DELETIONS[@]}"; do
    step "5.2 Delete database ${database}, which has no node left" delete_database "${database}"
  done
  for database in "${REMOVALS[@]}"; do
    title=$(describe_removal "${database}")
    step "5.2 ${title}" remove_database_hosts "${database}"
  done
  step '5.2 Keep the service of host-3 stopped until it joins again' retire_service 'control-plane_host-3'
  step '5.2 Remove host-3 from the host list and the etcd member list' remove_host_entry 'host-3'
}

# ---- functions

# Calls the Control Plane API: the limit in seconds, then curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Prints the body of a successful GET on the recovery host, or fails.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Prints serving, uninitialized or unknown. /v1/version would not do: it also answers without data or quorum.
probe_api() {
  local url="$1" seconds="${2:-5}"
  local http_status
  http_status=$(api_request "${seconds}" -o /dev/null -w '%{http_code}' "${url}/v1/hosts") || true
  case "${http_status}" in
    200) echo serving ;;
    409) echo uninitialized ;;
    *) echo unknown ;;
  esac
}

# Requires that this machine is HOST and has its own credentials, and logs etcdctl in with them.
require_own_host() {
  require_this_machine
  require_commands 'etcdctl'
  require_credentials "${DATA_DIR}" "run this script on ${HOST}; on a new machine, run: bash recover.sh"
}

# Logs etcdctl in with the credentials in a data directory or an opened backup, if they are HOST's.
require_credentials() {
  local directory="$1" fix="$2"
  if ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" "${fix}"
  fi
  if [[ "${ETCDCTL_USER%%:*}" != "host-${HOST}" ]]; then
    die 78 "${directory} belongs to etcd user ${ETCDCTL_USER%%:*}, not host-${HOST}" \
      "run this script on ${HOST}, with its own data directory"
  fi
}

# The password goes into the environment, because any user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  ETCDCTL_USER=$(jq -r 'select(.etcd_username and .etcd_password) | "\(.etcd_username):\(.etcd_password)"' \
    "${directory}/generated.config.json" 2>/dev/null) || return
  export ETCDCTL_USER
  [[ -n "${ETCDCTL_USER}" ]]
}

get_existing_parent() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
write_file() {
  local path="$1"
  cat >"${path}.new"
  sync -- "${path}.new"
  mv -T -- "${path}.new" "${path}"
  sync -- "${path%/*}"
}

etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

etcdctl_within() {
  local seconds="$1"
  # shellcheck disable=SC2034  # read by report_failure
  local etcd_request="${*:2}"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${seconds}s" --command-timeout "${seconds}s" "${@:2}"
}

# Prints ID, PEER_URL, `voter` or `learner`, and NAME for each member. One that never started has no name.
# This reads the text format, because jq rounds 64-bit IDs.
get_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
}

get_voters() { get_members | awk '$3 == "voter" { print $4 }' | sort; }

# Prints the lines of get_members that belong to a server.
get_members_of() {
  local host="$1"
  get_members | awk -v name="${host}" -v url="${PEER_URL_OF["${host}"]}" \
    '$4 == name "" || index("," $2 ",", "," url ",")'
}

# Prints the Control Plane's etcd_key_root, usually empty, as found in the key of this host's entry.
get_key_root() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Prints what the Control Plane stores under a key such as /databases/ID, or nothing. Large values are compressed.
get_stored_value() {
  local key="$1"
  local root
  root=$(get_key_root) || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# etcdctl has no exit status for this.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a list, separated by commas or white space, has exactly this item.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# Requires that this machine is HOST, and has the tools that every script needs.
require_this_machine() {
  require_commands jq curl openssl getent ip
  require_service_manager
  if ! has_address "${ADDRESS}"; then
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed: ip address add ${ADDRESS}/PREFIX dev INTERFACE"
  fi
  require_machine_id
}

# A replacement machine has another ID. It is accepted while it has no credentials, and then by record_machine_id.
require_machine_id() {
  local actual recorded
  if [[ -z "${MACHINE_ID}" || ! -e generated.config.json ]]; then return; fi
  actual=$(cat /etc/machine-id 2>/dev/null) || actual='unknown'
  recorded=$(cat plan-recovery/machine-id 2>/dev/null) || recorded='none'
  if ! is_one_of "${actual}" "${MACHINE_ID}" "${recorded}"; then
    die 78 "this machine's ID is ${actual}, but the inventory has ${MACHINE_ID} for ${HOST}" \
      "run this script on ${HOST}; if this is its replacement: install -D /etc/machine-id ${DATA_DIR@Q}/plan-recovery/machine-id"
  fi
}

# Prints the IP addresses of a host name or address.
get_ip_addresses() {
  local address="$1"
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then
    printf '%s\n' "${address}"
  else
    with_timeout 10 getent ahosts "${address}" | awk '!seen[$1]++ { print $1 }'
  fi
}

has_address() {
  local address="$1"
  local ip_address route
  for ip_address in $(get_ip_addresses "${address}" || true); do
    if route=$(ip -o route get "${ip_address}" 2>/dev/null) && [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a URL or HOST:PORT accepts a TCP connection. A failure never proves that a host is off.
is_listening() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  # shellcheck disable=SC2016  # expanded by the inner bash
  timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${endpoint%:*}" "${endpoint##*:}" 2>/dev/null
}

# Prints the endpoints that accept a connection within that many seconds. They are tried in parallel.
get_listening() (
  local seconds="$1"
  local endpoint
  for endpoint in "${@:2}"; do
    if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi &
  done
  wait
)

# Calls curl without a proxy or configuration file. The outer limit covers a name lookup that hangs.
http_request() {
  local seconds="$1"
  with_timeout "$((seconds + 3))" \
    curl -q -s --globoff --noproxy '*' --connect-timeout 3 --max-time "${seconds}" "${@:2}"
}

# Fills OPTIONS from the command line. OPTION_SYNTAX has each flag with the placeholder of its value.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option ${flag}" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
}

set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "use ${flag} ${placeholder}"; fi
  case "${placeholder}" in
    *FILE) # the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "use ${flag} ${placeholder}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# Messages go to descriptor 3, so that command substitutions never capture them. A closed terminal is not an error.
print_line() {
  local text="$1"
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
} 2>/dev/null

log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${SELF##*/}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

info() {
  local text="$1"
  print_line "${text}"
  log "${text}"
}

debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

warn() {
  local text="$1"
  info "WARNING: ${text}"
}

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
  exit "$((status == 1 ? 70 : status))"
}

exit_already_done() {
  info "Already done. Next: ${NEXT}"
  exit 0
}

get_published_recovery_id() { etcdctl_timed get --print-value-only plan-recovery; }

# Requires the cluster that this plan restored, and sets RECOVERY_ID and RUN_DIR from what phase 4 published.
# Reading it also proves that the cluster accepts this host's certificate and password.
require_restored_cluster() {
  local finish="finish phases 1 to 4 first: on ${RECOVERY_HOST}, run bash recover.sh"
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  if ! is_listening "${RECOVERY_ETCD}"; then die 75 "etcd at ${RECOVERY_ETCD} does not answer" "${finish}"; fi
  if ! RECOVERY_ID=$(get_published_recovery_id 2>"${SCRATCH}/error"); then
    require_accepted_login "$(<"${SCRATCH}/error")"
    die 75 "etcd at ${RECOVERY_ETCD} does not answer" "run this script again in a minute, or ${finish}"
  fi
  if [[ ! "${RECOVERY_ID}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]]; then
    die 78 "the cluster at ${RECOVERY_ETCD} was not restored by this plan" \
      "${finish}. If quorum was never lost, just start the hosts that are down"
  fi
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  require_matching_incident
}

require_accepted_login() {
  local error="$1"
  if is_login_denied "${error}"; then
    die 78 "the cluster rejects ${HOST}'s password: authentication failed" "${REJOIN_ADVICE}"
  elif [[ "${error}" =~ tls:\ [^\"\\]* ]]; then
    die 78 "the TLS handshake with ${RECOVERY_ETCD} failed: ${BASH_REMATCH[0]}" \
      "correct the clock (date). If it is right and the certificates are damaged, ${REJOIN_ADVICE}"
  fi
}

require_matching_incident() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit. It runs in the background because bash handles Ctrl-C at once only during `wait`.
with_timeout() {
  local seconds="$1"
  local status=0
  timeout -k 3 "${seconds}" "${@:2}" <&0 &
  # timeout has its own process group, and the jobs of a subshell are not cleaned up on exit.
  if ((BASHPID != $$)); then trap 'kill "$!" 2>/dev/null || true; exit 130' INT TERM; fi
  wait "$!" || status=$?
  if ((status >= 64 && status <= 78)); then status=1; fi # these are reserved for errors that `die` has reported
  return "${status}"
}

# Repeats a probe until it prints an expected state (a regular expression), or returns 1 after that many seconds.
# Leaves the last state in LAST_STATE.
poll_until() {
  local limit="$1" subject="$2" expected="$3"
  local started elapsed next_report=5
  started=$(get_uptime)
  until LAST_STATE=$("${@:4}") && [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; do
    LAST_STATE="${LAST_STATE:-unknown}"
    elapsed=$(($(get_uptime) - started))
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${LAST_STATE}"
      next_report=$((elapsed + 20))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Like poll_until, but exits when the time is up.
wait_for() {
  local limit="$1" subject="$2"
  if ! poll_until "$@"; then
    die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" 'run this script again to keep waiting'
  fi
}

# Puts the bundle's tools first in PATH if they are exactly the reviewed ones, and sets BUNDLED_TOOLS_DIR.
use_bundled_tools() {
  local architecture expected found folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..,/../..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    if ! found=$(cd -- "${folder}/tools" && sha256sum -- "${architecture}"/* 2>&1) \
      || [[ "${found}" != "${expected}" ]]; then
      die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
        "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
    fi
    require_executable_tools "${BUNDLED_TOOLS_DIR}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

require_executable_tools() {
  local directory="$1"
  local unusable
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
}

require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "install it in one of ${PATH}"; fi
  done
}

# Prints the databases as a JSON array, or fails. Control Plane 0.6 omits an empty list.
get_databases() {
  api_get /v1/databases | jq -nce 'input | objects | select(has("databases") or . == {}) | .databases // []'
}

list_databases() { get_databases | jq -r '.[].id'; }

get_database() {
  local database="$1"
  api_get "/v1/databases/${database}" | jq -nce 'input | select(.spec)'
}

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_stored_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
}

# Prints the database's instances that belong on this host but have no data directory here.
list_lost_instances() {
  local database="$1"
  local instance directory
  get_database_resources "${database}" \
    | jq -r --arg host "${HOST}" '.["filesystem.dir"] as $directories | .["database.instance"] // {} | keys[]
      | . as $id | $directories["\($id)-data"] | select(.host_id == $host) | "\($id) \(.full_path)"' \
    | while read -r instance directory; do
      if [[ ! -d "${directory}" ]]; then echo "${instance}"; fi
    done
}

# Prints what earlier scripts recorded about a database, or an empty record:
#   hosts    for each removed host, the nodes and services before the removal, and the most complete survivor
#   voters   the etcd members at the last update, which are the only ones in patroni.yaml
#   deleted  the complete spec of a database that had no node left, from the moment its deletion began
# The record is kept in etcd because a node's spec can hold secrets, and because it must outlive this host.
get_removal_record() {
  local database="$1" database_file="$2"
  etcdctl_timed get --print-value-only "plan-recovery/removed/${database}" \
    | jq -sc --slurpfile database "${database_file}" '$database[0].created_at as $created_at
      | map(select(.created_at == $created_at))[0] // {$created_at, hosts: {}}'
}

# Stores the record that is on standard input.
put_removal_record() {
  local database="$1"
  run etcdctl_timed put "plan-recovery/removed/${database}"
}

# Prints the directory in memory where load_databases keeps a database's files.
get_database_directory() {
  local database="$1"
  echo "${SCRATCH}/databases/${database}"
}

# Sets DATABASES to all ids, and writes these files to each database's directory:
#   database.json   the API's response
#   request.json    an update request that changes nothing
#   record.json     the removal record
load_databases() {
  local ids database directory
  ids=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  mapfile -t DATABASES < <(printf '%s' "${ids}")
  api_get /v1/hosts >"${SCRATCH}/hosts.json" \
    || die 75 "could not list the hosts at ${RECOVERY_API}" 'run this script again'
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    mkdir -p -- "${directory}"
    get_database "${database}" >"${directory}/database.json" \
      || die 75 "could not read database ${database} from ${RECOVERY_API}" 'run this script again'
    get_stored_value "/database_specs/${database}" \
      | build_update_request "${directory}/database.json" >"${directory}/request.json" \
      || die_unreadable "${database}"
    get_removal_record "${database}" "${directory}/database.json" >"${directory}/record.json" \
      || die_unreadable "${database}"
  done
}

die_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# Turns the API's response into an update request. GET omits secrets and rounds 8589934592 bytes to 8.6GB,
# which POST would reject or treat as a change, so both are taken from the stored spec on standard input.
build_update_request() {
  local database_file="$1"
  jq -nc --slurpfile database "${database_file}" --arg user "${OPTIONS['--connect-as']:-}" '
    def complete($stored):
      if type == "object" and ($stored | type) == "object" then
        ($stored | with_entries(select(.value | IN(null, "", 0) | not))) + .
        | with_entries(.key as $key | .value |= complete($stored[$key]))
      elif type == "array" and ($stored | type) == "array" then
        [range(length) as $i | .[$i] | complete($stored[$i])]
      elif type == "string" and ($stored | type) == "number" and endswith("B") then $stored | tostring
      else . end;

    input as $stored | $database[0] | {tenant_id, spec: (.spec | complete($stored))}
    # These fields only apply when a node or a service is created.
    | del(.spec.nodes[].source_node, (.spec.services[]?.config | .init_token, .init_users))
    # Control Plane 0.7 created services without this field. Later versions require it.
    | (.spec.services[]? | select(.connect_as == "").connect_as) = $user'
}

# An update would wait forever for a host that is down, and would be rejected if a service has no user.
require_valid_update() {
  local database="$1" request_file="$2" removed_hosts="$3" fix="$4"
  local directory down users
  directory=$(get_database_directory "${database}")
  down=$(jq -nr --arg removed "${removed_hosts}" '
    input as $request | input as $database | input as {$hosts}
    | [($request.spec | .nodes, .services | .[]?.host_ids[]),
      ($database | .instances, .service_instances | .[]?.host_id)]
    | . - $removed / "," - [$hosts[] | select(.status.state == "healthy").id]
    | unique | join(",")' "${request_file}" "${directory}/database.json" "${SCRATCH}/hosts.json")
  if [[ -n "${down}" ]]; then
    die 78 "database ${database} is also on ${down}, which is not healthy, so its update would never finish" \
      "wait for ${down} to start, or run recover.sh there. Only if it is permanently lost, ${fix} ${down}"
  fi
  if jq -e 'any(.spec.services[]?; .connect_as == "")' "${request_file}" >/dev/null; then
    users=$(jq -r '[.spec.database_users[]?.username] | join(" or ")' "${request_file}")
    die 78 "database ${database} has a service without a database user" "add --connect-as USER: ${users}"
  fi
}

# An update can outlast the script, so its task is noted on disk and the next run waits for the same one.
update_database() {
  local database="$1" query="$2" request_file="$3"
  local note_file="${RUN_DIR}/update-${database}" operation="${SELF##*/} ${query}" task='' noted_operation=''
  if is_listed "${database}" "${OPTIONS[--release]:-}"; then
    release_database "${database}"
  elif [[ -s "${note_file}" ]]; then
    read -r task noted_operation <"${note_file}"
  fi
  if [[ "${noted_operation}" != "${operation}" ]]; then
    task=$(run_api_task POST "/v1/databases/${database}?${query}" "${request_file}")
    run write_file "${note_file}" <<<"${task} ${operation}"
  fi
  wait_for_task "the update of ${database}" "/v1/databases/${database}/tasks/${task}"
  run rm -- "${note_file}"
  require_completed_task "the update of ${database}"
}

# An update that finished between two runs leaves its note, which would make a later one look finished too.
forget_finished_updates() {
  local note_file
  for note_file in "${RUN_DIR}"/update-*; do
    if grep -qsF " ${SELF##*/} " "${note_file}"; then run rm -- "${note_file}"; fi
  done
}

# No API call cancels an operation that waits for a lost host, but a failed database accepts a new one.
release_database() {
  local database="$1"
  local entry root
  entry=$(get_stored_value "/databases/${database}" | jq -nc 'input | .state = "failed"')
  root=$(get_key_root)
  run etcdctl_timed put "${root}/databases/${database}" <<<"${entry}"
}

# Sends a request, and prints the id of the task that it starts, if any.
run_api_task() {
  local method="$1" path="$2" request_file="${3:-/dev/null}"
  local response_file="${SCRATCH}/task-response" status
  debug "run: ${method} ${RECOVERY_API}${path}"
  : >"${response_file}"
  # The Control Plane validates a spec on every host before it responds, which can take five minutes.
  status=$(api_request 330 -X "${method}" \
    -o "${response_file}" -w '%{http_code}' -H 'Content-Type: application/json' \
    --data-binary "@${request_file}" "${RECOVERY_API}${path}") || status='none'
  case "${method} ${status}" in
    *' 200') ;;
    'DELETE 404') return 0 ;;
    *' none') die 75 "no response to ${method} ${path}" 'run this script again' ;;
    *' 409')
      die 75 "${method} ${path} conflicts with an operation in progress: $(<"${response_file}")" \
        'run this script again when it has finished. If it is waiting for a lost host, add --release DATABASE'
      ;;
    *) die 1 "${method} ${path} returned ${status}: $(<"${response_file}")" 'fix the cause, then run this script again' ;;
  esac
  jq -r '.task.task_id // empty' "${response_file}"
}

wait_for_task() {
  local subject="$1" path="$2"
  if ! poll_until "${DEADLINE_TASK}" "${subject}" finished probe_task "${path}" "${SCRATCH}/task.json"; then
    die 75 "timed out after ${DEADLINE_TASK} s waiting for ${subject}: ${LAST_STATE}" \
      "run this script again to keep waiting. If GET ${path}/log shows that it is stuck, add --release DATABASE"
  fi
}

# Checks the task that wait_for_task saw finish. Most errors only show up there.
require_completed_task() {
  local subject="$1"
  local failure
  failure=$(jq -r 'select(.status != "completed") | .error // .status' "${SCRATCH}/task.json")
  if [[ -n "${failure}" ]]; then
    die 1 "${subject} failed: ${failure}" 'run this script again to retry. If the error repeats, fix its cause first'
  fi
}

# Prints finished, the status of an unfinished task, or unknown, and saves the task to a file.
probe_task() {
  local path="$1" task_file="$2"
  api_get "${path}" >"${task_file}" \
    && jq -nr 'input.status | if IN("completed", "failed", "canceled") then "finished" else . end' "${task_file}" \
    || echo unknown
}

has_node_outside() {
  local database="$1" hosts="$2"
  local directory remaining
  directory=$(get_database_directory "${database}")
  remaining=$(build_removal_request "${hosts}" <"${directory}/request.json" | jq '.spec.nodes | length') \
    || die_unreadable "${database}"
  [[ "${remaining}" != 0 ]]
}

is_being_deleted() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e 'has("deleted")' "${directory}/record.json" >/dev/null
}

require_consent_to_delete() {
  local databases=("$@")
  local database unconfirmed='' affected=''
  for database in "${databases[@]}"; do
    if is_being_deleted "${database}"; then continue; fi
    affected+="${affected:+,}${database}"
    if ! is_listed "${database}" "${OPTIONS['--delete-database']:-}"; then
      unconfirmed+="${unconfirmed:+, }${database}"
    fi
  done
  if [[ -n "${unconfirmed}" ]]; then
    die 78 "every node of ${unconfirmed} is on a host that is gone, or has no data on ${HOST}" \
      "bring one of those hosts back, or mount the missing disk, if you can. Otherwise add \
--delete-database ${affected}, and afterwards create each database again from its own backup"
  fi
}

delete_database() {
  local database="$1"
  local directory record task
  directory=$(get_database_directory "${database}")
  record=$(jq -nc 'input as $request | input | .deleted //= $request' "${directory}"/{request,record}.json)
  put_removal_record "${database}" <<<"${record}"
  remove_database_services "${database}"
  forget_instance_resources "${database}"
  task=$(run_api_task DELETE "/v1/databases/${database}?force=true")
  wait_for "${DEADLINE_TASK}" "the deletion of ${database}" 'absent|failed' probe_database_state "${database}"
  if [[ "${LAST_STATE}" == 'failed' ]]; then
    die 1 "the deletion of ${database} failed" \
      "see GET /v1/databases/${database}/tasks/${task} for the cause, then run this script again"
  fi
  info "To restore ${database} from a backup, create it again with restore_config. Its spec is in ${DATA_DIR}/${RUN_DIR}/specs"
}

# Leaves only the resources that any host can delete: the network, the backup schedules and Patroni's keys in etcd.
forget_instance_resources() {
  local database="$1"
  local stored root
  stored=$(get_stored_value "/resource_state/${database}" | jq -c '.state.resources
    |= with_entries(select(.key | test("[.](network|job|patroni_cluster)$")))')
  if [[ -z "${stored}" ]]; then return 0; fi
  root=$(get_key_root)
  run etcdctl_timed put "${root}/resource_state/${database}" <<<"${stored}"
}

# Prints a database's state, absent or unknown.
probe_database_state() {
  local database="$1"
  get_databases | jq -nr --arg id "${database}" 'input | map(select(.id == $id).state)[0] // "absent"' 2>/dev/null \
    || echo unknown
}

# Prints SQL that returns a node's position in each provider's WAL, as {PROVIDER: {lsn, committed_at}}.
# spock.progress is written at most once a second, so the replication origin can be ahead of it.
get_progress_query() {
  echo "SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
      'lsn', greatest(p.remote_lsn, o.remote_lsn) - '0/0', 'committed_at', p.remote_commit_ts))
    FROM spock.subscription s
    JOIN spock.node n ON n.node_id = s.sub_origin
    LEFT JOIN spock.progress p ON p.node_id = s.sub_target AND p.remote_node_id = s.sub_origin
    LEFT JOIN pg_replication_origin_status o ON o.external_id = s.sub_slot_name"
}

# A single timeout must not lead to the advice to accept divergence.
query_with_retry() {
  local result
  result=$(query_instance "$@" 2>/dev/null) || result=$(query_instance "$@") || return
  printf '%s\n' "${result}"
}

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local sql name node primary progress
  sql=$(get_progress_query)
  name=$(jq -r .spec.database_name "${database_file}")
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}")
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif ! progress=$(query_with_retry "${database}" "${primary}" "${name}" "${sql}" 2>"${SCRATCH}/query-error"); then
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}'
  done
}

# Reads the output of get_survivor_progress, and prints:
#   source_node   a survivor that has everything the others received from the lost nodes, or null
#   findings      a sentence for each lost node on which the survivors differ or could not be compared
compare_progress() {
  local lost_nodes="$1"
  jq -sc --arg lost "${lost_nodes}" '
    def names: map(.node) | join(", ");
    def compare($lost):
      map({node} + .progress[$lost]) | (map(.lsn) | max) as $highest
      | map(select(.lsn == null)) as $unknown
      | map(select(.lsn == $highest)) as $complete
      | if $unknown != [] then
          {incomplete: ., finding: "could not determine how much \($unknown | names) received from \($lost)"}
        elif $complete != . then
          (. - $complete) as $behind
          | {incomplete: $behind, finding: (
            "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0].committed_at)); "
            + ($behind | map("\(.node) is \($highest - .lsn) bytes of WAL behind (last commit \(.committed_at))")
              | join("; ")))}
        else empty end;

    [compare($lost / "," | .[])] as $results
    | {source_node: (map(.node) - [$results[].incomplete[].node])[0], findings: [$results[].finding]}'
}

# Prints ready if every node in the request has a primary on one of the request's hosts.
probe_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq -nr --slurpfile request "${request_file}" '
    [input.instances[]? | select(.postgres.role == "primary")] as $primaries
    | [$request[0].spec.nodes[] | . as {$name, $host_ids}
      | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
    | if . == [] then "ready" else "no primary on \(join(", "))" end' 2>/dev/null || echo unknown
}

# Compares the nodes that remain in removal.json, and writes the result of compare_progress to comparison.json.
compare_survivors() {
  local database="$1"
  local directory lost_nodes
  local -a survivors
  directory=$(get_database_directory "${database}")
  get_database "${database}" >"${directory}/status.json"
  mapfile -t survivors < <(jq -r '.spec.nodes[].name' "${directory}/removal.json")
  lost_nodes=$(get_dropped_nodes "${directory}")

  if [[ -z "${lost_nodes}" ]] || ((${#survivors[@]} == 1)) || is_without_spock "${directory}/status.json"; then
    jq -n --arg node "${survivors[0]}" '{source_node: $node, findings: []}'
  else
    get_survivor_progress "${database}" "${directory}/status.json" "${survivors[@]}" | compare_progress "${lost_nodes}"
  fi >"${directory}/comparison.json"
}

# Succeeds if a healthy instance reports no Spock, which is optional since Control Plane 1.0.
is_without_spock() {
  local database_file="$1"
  jq -e '[.instances[]?] | any(.postgres.version and (.error // "") == "") and all(.spock.version == null)' \
    "${database_file}" >/dev/null
}

# Reports every difference between survivors, and exits unless the operator has accepted all of them.
require_equal_survivors() {
  local databases=("$@")
  local database directory findings finding unconfirmed='' affected=''
  for database in "${databases[@]}"; do
    directory=$(get_database_directory "${database}")
    compare_survivors "${database}"
    findings=$(jq -r '.findings[]' "${directory}/comparison.json")
    if [[ -z "${findings}" ]]; then continue; fi
    while read -r finding; do
      warn "database ${database}: ${finding}"
    done <<<"${findings}"
    affected+="${affected:+,}${database}"
    is_listed "${database}" "${OPTIONS['--accept-divergence']:-}" || unconfirmed+="${unconfirmed:+, }${database}"
  done
  if [[ -n "${unconfirmed}" ]]; then
    die 78 "the surviving nodes of ${unconfirmed} may hold different rows, and replication will not repair that" \
      "bring the lost disk back if you can. Otherwise add --accept-divergence ${affected}, and afterwards copy the \
missing rows from the most complete node with pgEdge ACE (table-diff, then table-repair)"
  fi
}

# The API also removes a host that is running, so this is checked here.
require_host_down() {
  local host="$1" address="$2" ports=("${@:3}")
  local state
  state=$(probe_api "${API_URL_OF["${host}"]}")
  if [[ "${state}" == 'serving' ]]; then
    die 78 "${host} is running and serves a cluster" \
      'run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  fi
  # An uninitialized Control Plane at this address is the replacement machine.
  if [[ "${state}" != 'uninitialized' ]] \
    && ! poll_until "${DEADLINE_FRESH}" "the ports of ${host} to close" \
      closed probe_ports "${address}" "${ports[@]}"; then
    die 75 "${host} is still listening on ${LAST_STATE}" \
      'run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  fi
  # A host stays healthy in the API for 30 s after it stops.
  wait_for "${DEADLINE_FRESH}" "the cluster to notice that ${host} is down" 'down|absent' probe_host_entry "${host}"
}

exit_if_removed() {
  local host="$1"
  local state members
  state=$(probe_host_entry "${host}")
  members=$(get_members_of "${host}")
  if [[ "${state}" == 'absent' && -z "${members}" ]]; then exit_already_done; fi
}

# Prints closed, or the endpoints that accept connections.
probe_ports() {
  local address="$1" ports=("${@:2}")
  local listening
  listening=$(get_listening 3 "${ports[@]/#/${address}:}")
  echo "${listening:-closed}"
}

# Prints up, down, absent or unknown.
probe_host_entry() {
  local host="$1"
  api_get /v1/hosts | jq -nr --arg host "${host}" '
    input.hosts | map(select(.id == $host).status.state)
    | if . == [] then "absent" elif .[0] | IN("unreachable", "unknown") then "down" else "up" end' 2>/dev/null \
    || echo unknown
}

# Finds the databases that have anything on the given hosts, and checks all of their updates before the first one is
# sent. Sets REMOVALS to those with a surviving node, and DELETIONS to the rest. A named host that is up stays.
plan_removals() {
  local named_hosts="$1"
  local database directory hosts lost
  REMOVALS=() DELETIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    hosts=$(jq -nr --arg named "${named_hosts}" '
      ($named / "," - [input.hosts[] | select(.status.state | IN("unreachable", "unknown") | not).id]) as $gone
      | [input | (.spec | .nodes, .services | .[]?.host_ids[]), (.instances, .service_instances | .[]?.host_id)]
      | map(select(IN($gone[]))) | unique | join(",")' "${SCRATCH}/hosts.json" "${directory}/database.json")
    if [[ -z "${hosts}" ]]; then continue; fi
    # If this host is a new machine, its own missing instances would make the update fail.
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -n "${lost}" ]]; then
      require_all_instances_lost "${database}" "${lost}"
      warn "database ${database} has no data on ${HOST}, so ${HOST} leaves it too. If a disk is only unmounted, mount it first"
      hosts+=",${HOST}"
    fi
    if is_being_deleted "${database}" || ! has_node_outside "${database}" "${hosts}"; then
      DELETIONS+=("${database}")
    else
      plan_removal "${database}" "${hosts}" 'add --also'
      REMOVALS+=("${database}")
    fi
  done
  require_consent_to_delete "${DELETIONS[@]}"
  require_equal_survivors "${REMOVALS[@]}"
}

# A host can only leave a database as a whole, which must not cost it an instance that still has its data.
require_all_instances_lost() {
  local database="$1" lost="$2"
  local directory intact
  directory=$(get_database_directory "${database}")
  intact=$(jq -r --arg host "${HOST}" --arg lost "${lost}" \
    '[.instances[]? | select(.host_id == $host).id] - $lost / "\n" | join(", ")' "${directory}/database.json")
  if [[ -n "${intact}" ]]; then
    die 78 "the data of ${lost} is missing on ${HOST}, but that of ${intact} is not" \
      'mount the missing disk, then run this script again'
  fi
}

# Writes removal.json, the request that takes the hosts out of a database. They must all leave in one
# update, because an update for one would wait forever for the others.
plan_removal() {
  local database="$1" hosts="$2" fix_for_lost_host="$3"
  local directory state
  directory=$(get_database_directory "${database}")
  if ! jq -e 'any(.hosts[]; has("etcd_mode"))' "${SCRATCH}/hosts.json" >/dev/null; then
    die 78 "removing a host from database ${database} requires Control Plane 0.7 or later" \
      'upgrade the Control Plane first'
  fi
  echo "${hosts}" >"${directory}/removed-hosts"
  build_removal_request "${hosts}" <"${directory}/request.json" >"${directory}/removal.json"
  require_valid_update "${database}" "${directory}/removal.json" "${hosts}" "${fix_for_lost_host}"

  # Promoting a replica takes about a minute, and an update fails until then. A failed database may never
  # get a primary, so its update is attempted regardless.
  state=$(jq -r .state "${directory}/database.json")
  if [[ "${state}" =~ ^(available|degraded)$ ]] && ! is_listed "${database}" "${OPTIONS[--release]:-}"; then
    wait_for "${DEADLINE_API}" "the remaining nodes of ${database} (--release ${database} skips this)" ready \
      probe_primaries "${database}" "${directory}/removal.json"
  fi
}

# Removes the hosts from the request on standard input, along with the nodes and services that have no other host.
build_removal_request() {
  local hosts="$1"
  jq -c --arg hosts "${hosts}" '
    (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
    | [.spec.nodes[].name] as $nodes
    | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))'
}

# Prints the removal record with an entry for each host that is leaving. After a failed update the spec no
# longer lists them, so a retry keeps the first entries.
build_removal_record() {
  local directory="$1"
  local hosts voters
  hosts=$(<"${directory}/removed-hosts")
  voters=$(get_voters)
  jq -nc --arg hosts "${hosts}" --arg voters "${voters}" '
    input as {$spec} | input as {$source_node} | input | .voters = $voters / "\n"
    | reduce ($spec | .nodes, .services | .[]?.host_ids[] | select(IN($hosts / "," | .[]))) as $host (.;
      .hosts[$host] = {nodes: $spec.nodes, services: $spec.services, $source_node})' \
    "${directory}/request.json" "${directory}/comparison.json" "${directory}/record.json"
}

# Saves every database's spec, without secrets, as it was before the first removal.
save_database_specs() {
  local database directory
  if [[ -e "${RUN_DIR}/specs" ]]; then return 0; fi
  run mkdir -p -- "${RUN_DIR}/specs.new"
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    run cp -- "${directory}/database.json" "${RUN_DIR}/specs.new/${database}"
  done
  run mv -T -- "${RUN_DIR}/specs.new" "${RUN_DIR}/specs"
}

# Prints the nodes that have no host left in removal.json, separated by commas.
get_dropped_nodes() {
  local directory="$1"
  jq -sr 'map([.spec.nodes[].name]) | .[0] - .[1] | join(",")' "${directory}/request.json" "${directory}/removal.json"
}

describe_removal() {
  local database="$1"
  local directory hosts nodes
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  nodes=$(get_dropped_nodes "${directory}")
  echo "Remove ${hosts//,/, } from database ${database}${nodes:+, dropping ${nodes//,/, }}"
}

remove_database_hosts() {
  local database="$1"
  local directory hosts findings record
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  findings=$(jq -r '.findings[]' "${directory}/comparison.json")
  if [[ -n "${findings}" ]]; then add_repair_note "${database}" "${findings}"; fi
  record=$(build_removal_record "${directory}")
  put_removal_record "${database}" <<<"${record}"
  update_database "${database}" "remove_host=${hosts//,/'&remove_host='}" "${directory}/removal.json"
}

# Verification repeats the note until the operator deletes its file.
add_repair_note() {
  local database="$1" note="$2"
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note}"
}

# Also removes the etcd member that a failed join left behind.
remove_host_entry() {
  local host="$1"
  local member_ids member_id state task=''
  forget_finished_updates
  state=$(probe_host_entry "${host}")
  if [[ "${state}" != 'absent' ]]; then task=$(run_api_task DELETE "/v1/hosts/${host}"); fi
  if [[ -n "${task}" ]]; then # Control Plane 0.6 removes a host without a task.
    wait_for_task "the removal of ${host}" "/v1/hosts/${host}/tasks/${task}"
    require_completed_task "the removal of ${host}"
  fi
  wait_for "${DEADLINE_TASK}" "${host} to leave the host list" absent probe_host_entry "${host}"
  member_ids=$(get_members_of "${host}" | awk '{ print $1 }')
  for member_id in ${member_ids}; do
    run etcdctl_timed member remove "${member_id}"
  done
}

remove_database_services() {
  local database="$1"
  local service_ids service_id
  service_ids=$(docker_retry service ls --quiet --filter "label=pgedge.database.id=${database}")
  for service_id in ${service_ids}; do run docker_retry service rm "${service_id}"; done
}

# Prints the result of a query on any host's instance. The superuser may only connect from the database's own
# network, so psql runs there with an instance's certificate, as Spock does.
query_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local resources connection containers
  local -a psql_command
  resources=$(get_database_resources "${database}") || return
  connection=$(jq -er --arg id "${instance}" '.["database.instance"][$id].connection_info // empty
    | "host=\(.PeerHost) port=\(.PeerPort) "
      + "sslcert=\(.PeerSSLCert) sslkey=\(.PeerSSLKey) sslrootcert=\(.PeerSSLRootCert)"' \
    <<<"${resources}") || return
  psql_command=(env "PGDATABASE=${database_name}"
    psql -XAtw -d "${connection} user=pgedge connect_timeout=10" -c "${sql}")
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
    --filter "label=pgedge.database.id=${database}") || return
  if [[ -n "${containers}" ]]; then
    docker_once exec "${containers%%$'\n'*}" "${psql_command[@]}"
  else
    run_beside_instance "${instance}" "${psql_command[@]}"
  fi
}

# Prints the output of a command that runs in a temporary service on an instance's host, with its image, networks
# and certificates but not its data. Ordinary containers cannot attach to a database's network.
run_beside_instance() {
  local instance="$1" program="$2" arguments=("${@:3}")
  local service='plan-recovery-query' instance_service option_lines status=0
  local -a options
  instance_service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
  option_lines=$(docker_retry service inspect "${instance_service}" | jq -r '.[0].Spec.TaskTemplate
    | "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
      (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
        | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
      .ContainerSpec.Image') || return
  mapfile -t options <<<"${option_lines}"

  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left it behind.
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "the query on ${instance}" 'Complete|Failed|Rejected' probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" || status=$?
  docker_retry service rm "${service}" >/dev/null
  return "${status}"
}

probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || state='unknown'
  echo "${state%% *}"
}

# Runs an idempotent Docker command. For a minute after it loses managers, a Swarm answers late or with errors, so
# this retries. Docker's exit status does not tell a permanent error from a temporary one; only its message does.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}"
  local output error deadline now reported=''
  deadline=$(($(get_uptime) + DEADLINE_SWARM))
  until output=$(docker_once "$@" 2>"${error_file}"); do
    error=$(tail -n 1 -- "${error_file}")
    now=$(get_uptime)
    if ((now >= deadline)) || grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to ${DEADLINE_SWARM} s: ${error:-no answer}"
    fi
    reported='yes'
    sleep 3
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# For probes. Docker itself takes 20 s to give up on finding a leader.
docker_once() { with_timeout 30 'docker' "$@"; }

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints nothing unless the service is held.
get_saved_restart_delay() {
  local service="$1"
  get_service_spec "${service}" '.Labels["plan.recovery.env"]'
}

# Updates a service with the given options, and removes its hold if it has one.
release_service() {
  local service="$1"
  local saved_delay saved_mode
  local -a changes=("${@:2}")
  saved_delay=$(get_saved_restart_delay "${service}")
  if [[ -n "${saved_delay}" ]]; then
    changes+=(--mount-rm /plan-recovery --label-rm plan.recovery.env)
    if [[ "${saved_delay}" == *[0-9]*s ]]; then changes+=(--restart-delay "${saved_delay}"); fi
    saved_mode=$(get_service_spec "${service}" '.Labels["plan.recovery.mode"]')
    if [[ -n "${saved_mode}" ]]; then
      changes+=(--env-add "PGEDGE_ETCD_MODE=${saved_mode}" --label-rm plan.recovery.mode)
    else
      changes+=(--env-rm PGEDGE_ETCD_MODE)
    fi
  fi
  run docker_retry service update "${changes[@]}" --detach "${service}"
}

require_service_manager() { require_commands 'docker'; }

# Keeps the service of a removed host from starting with its old data.
retire_service() {
  local service="$1"
  local existing
  existing=$(get_service_names)
  if is_listed "${service}" "${existing}"; then release_service "${service}" --replicas 0; fi
}

# ---- runtime: the same in every script

# Announces a step and calls its function. A dry run only lists it.
step() {
  local title="$1"
  shift
  log "== ${title}"
  if is_dry_run; then
    print_line "  ${title}"
  else
    print_line "${title}"
    "$@"
  fi
}

# Logs and runs a command that changes something. Its output is shown only if it fails.
run() {
  local running_command # read by report_failure
  printf -v running_command '%q ' "$@"
  debug "run: ${running_command% }"
  "$@" >"${SCRATCH}/output" 2>&1
}

is_dry_run() { [[ -z "${OPTIONS[--apply]:-}" ]]; }

# Reports a command that failed unexpectedly. Statuses 64 to 78 come from `die`, which has reported the error.
report_failure() {
  local status="$1" line="$2"
  local failed_command="${running_command:-}" output
  if ((status >= 64 && status <= 78)); then exit "${status}"; fi
  if [[ -n "${failed_command}" ]]; then
    output=$(tail -n 20 -- "${SCRATCH}/output")
    if [[ -n "${output}" ]]; then info "${output}"; fi
  elif [[ -n "${etcd_request:-}" ]]; then
    die 75 "etcdctl ${etcd_request} failed" "run this script again in a minute: bash ${COMMAND_LINE}"
  else
    failed_command=$(sed -n "${line}s/^ */line ${line}: /p" -- "${SELF}")
  fi
  die 1 "command failed with status ${status}: ${failed_command% }" \
    "correct the cause, then run this script again: bash ${COMMAND_LINE}"
}

report_interrupt() {
  local status="$1"
  info "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
  exit "${status}"
}

# Leaves no process and no secret behind, however the script exits.
clean_up() {
  local status="$1"
  local hook pid
  trap - ERR
  set +e
  if ((status == 70)); then status=1; fi # see `die`
  for pid in $(jobs -p); do kill "${pid}"; done
  for hook in "${EXIT_HOOKS[@]}"; do "${hook}" "${status}"; done
  log "exit status ${status}"
  rm -rf -- "${SCRATCH:?}"
  exit "${status}"
} 2>/dev/null

# Locks the data directory and makes it the working directory. Child processes inherit the lock, so a tool that
# outlives a killed script keeps the next run out.
enter_data_dir() {
  local directory
  directory=$(get_existing_parent "${DATA_DIR}")
  exec {LOCK_FD}<"${directory}"
  if ! flock --timeout 10 "${LOCK_FD}"; then
    die 75 'another recovery script, or a tool that it started, is running on this machine' \
      "wait for it (fuser -v ${directory@Q} lists it), then run this script again"
  fi
  if [[ ! -d "${DATA_DIR}" ]]; then
    directory="${SCRATCH}/empty" # a new machine: no relative path may find anything
    mkdir -- "${directory}"
  fi
  cd -P -- "${directory}"
}

# Nothing is written to disk until the preflight checks have passed.
start_log() {
  local given_options="$1"
  if [[ ! -d "${DATA_DIR}" ]]; then
    mkdir -p -- "${DATA_DIR}"
    enter_data_dir
  fi
  mkdir -p -- plan-recovery
  LOG_FILE="${DATA_DIR}/plan-recovery/log"
  log "All checks passed: ${given_options}"
  cat -- "${SCRATCH}/log" >>"${LOG_FILE}" || true # a rollback must work on a full disk
}

main() {
  parse_options "$@"
  printf -v COMMAND_LINE ' %q' "${SELF}" "$@"
  COMMAND_LINE="${COMMAND_LINE# }"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${COMMAND_LINE}"; fi

  SCRATCH=$(mktemp -d /dev/shm/plan.XXXXXXXX) # in memory, because it holds secrets
  LOG_FILE="${SCRATCH}/log"
  trap 'clean_up "$?"' EXIT
  trap 'report_failure "$?" "${LINENO}"' ERR
  trap 'report_interrupt 130' INT
  trap 'report_interrupt 143' TERM
  trap '' HUP PIPE # a dropped SSH session must not interrupt a recovery

  if is_dry_run; then info "${SELF##*/}: dry run"; else info "${SELF##*/}"; fi
  require_commands flock
  enter_data_dir
  use_bundled_tools
  preflight

  if is_dry_run; then
    info 'Preflight checks passed. With --apply, this script will:'
    apply
    if [[ -n "${IRREVERSIBLE}" ]]; then info "Cannot be undone: ${IRREVERSIBLE}"; fi
    exit 3
  fi
  start_log "$*"
  apply
  if [[ -d "${RUN_DIR}" ]]; then run touch -- "${RUN_DIR}/${SELF##*/}.done"; fi
  info "Done. Next: ${NEXT}"
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(realpath -- "$0")
RUN_DIR=''            # plan-recovery/PLAN-N, once a preflight check has found out which recovery this is
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # the command line, by flag
main "$@"
