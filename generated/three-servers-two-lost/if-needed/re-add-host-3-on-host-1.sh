#!/usr/bin/env bash
# if-needed/re-add-host-3-on-host-1.sh: give host-3 its database nodes, replicas and services back (phase 8)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Run it when host-3 has been replaced and all hosts have joined. It extends each database's current spec, copies
# nodes from the most complete survivor, and updates the etcd members in every Patroni configuration.
# Pause writes first: rows that are written while a node is being added may never replicate.
#
# Options:
#   --apply   make the changes
#   --writes-paused   confirm that applications have stopped writing
#   --database DB,DB   only these databases
#   --source-node NODE   copy from this node instead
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
readonly NEXT='resume writes, and run bash recover.sh to verify again'
readonly REJOIN_ADVICE='run on host-1: bash recover.sh --gone host-3; then on host-3: bash recover.sh'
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
readonly -a BUNDLED_TOOLS=()
readonly IRREVERSIBLE=''
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--incident']='N'
  ['--verbose']=''
  ['--writes-paused']=''
  ['--database']='DB,DB'
  ['--source-node']='NODE'
  ['--release']='DB,DB'
  ['--connect-as']='USER'
)

# ---- main: the preflight checks, then the steps. Every change goes through `run`.

preflight() {
  require_own_host
  require_restored_cluster
  require_host_joined 'host-3'
  load_databases
  select_databases
  plan_additions 'host-3'
  if ((${#ADDITIONS[@]} == 0)); then exit_already_done; fi
}

apply() {
  local database title
  for database in "${ADDITIONS[@]}"; do
    title=$(describe_addition "${database}" 'host-3')
    step "8.3 ${title}" add_database_host "${database}" 'host-3'
  done
  step '8.3 Verify every database' verify_databases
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

# Markers are entries of RUN_DIR that record how far a recovery has come on this host:
#   id           it has begun; holds RECOVERY_ID
#   started      the restored cluster may have accepted writes
#   cleared      this host has given up its old membership
#   undone       a rollback has begun
#   superseded   a later recovery has begun
has_marker() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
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

# Prints the instances that an operator stopped through the API. A crashed instance has the same state, so
# only the task history tells them apart. An update starts every instance again.
list_stopped_instances() {
  local database="$1"
  api_get "/v1/databases/${database}/tasks" | jq -nr '
    reduce (input.tasks // [] | sort_by(.task_id)[] | select(.status == "completed")) as $task ([];
      if $task.type == "stop_instance" then . + [$task.instance_id]
      elif $task.type == "start_instance" then . - [$task.instance_id]
      elif $task.type | IN("create", "update") then []
      else . end)
    | unique[]'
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

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -nr --arg known "${known}" --arg deployed "${deployed}" '$deployed / "\n" - $known / "\n" - [""] | unique[]'
}

# Prints the database id in each patroni.yaml that exists. Its scope is DATABASE:NODE.
list_patroni_databases() {
  local config_files=("$@")
  local file
  for file in "${config_files[@]}"; do
    if [[ -f "${file}" ]]; then sed -nE 's/^scope: "?([^:]+):.*/\1/p' -- "${file}"; fi
  done
}

describe_created_database() {
  local database="$1"
  local stop_advice
  stop_advice=$(describe_stopping_instances "${database}")
  echo "created after the backup, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# The API cannot delete a database whose instances no longer exist, until its resource state stops listing them.
print_deletion_commands() {
  local database="$1"
  local key commands tls_options=''
  key="$(get_key_root)/resource_state/${database}"
  if ((${#API_TLS[@]} > 0)); then printf -v tls_options '%q ' "${API_TLS[@]}"; fi
  commands=$(
    cat <<EOF
Only if database ${database} was deleted after the backup, run this as root to delete its entry again:
    cd ${DATA_DIR@Q} && export PATH=${PATH@Q}
    export ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS@Q} ETCDCTL_CACERT=certificates/ca.crt
    export ETCDCTL_CERT=certificates/etcd-user.crt ETCDCTL_KEY=certificates/etcd-user.key
    export ETCDCTL_USER="\$(jq -r '.etcd_username + ":" + .etcd_password' generated.config.json)"
    etcdctl get -w json ${key@Q} | jq -r '.kvs[0].value' | base64 -d | gzip -cdf |
      jq -c '.state.resources |= with_entries(select(.key | test("^monitor|^scheduler|patroni_cluster")))' |
      etcdctl put ${key@Q}
    curl ${tls_options}-g -X DELETE '${RECOVERY_API}/v1/databases/${database}?force=true'
EOF
  )
  info "${commands}"
}

require_host_joined() {
  local host="$1"
  local state
  state=$(probe_host_entry "${host}")
  if [[ "${state}" == absent ]]; then
    die 78 "${host} has not joined the cluster again" "run recover.sh on ${host} first"
  fi
  wait_for "${DEADLINE_API}" "${host} to be up" up probe_host_entry "${host}"
}

# Sets ADDITIONS to the databases that the host was removed from, or whose Patroni is missing an etcd member,
# and writes addition.json for each.
plan_additions() {
  local host="$1"
  local voters database directory base_file copied=''
  voters=$(get_voters)
  ADDITIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    jq -e --arg host "${host}" --arg voters "${voters}" \
      '.hosts[$host] or (.voters and $voters / "\n" - .voters != [])' \
      "${directory}/record.json" >/dev/null || continue
    base_file="${directory}/removal.json"
    if [[ ! -e "${base_file}" ]]; then base_file="${directory}/request.json"; fi
    build_addition_request "${host}" "${directory}/record.json" <"${base_file}" >"${directory}/addition.json"
    require_valid_update "${database}" "${directory}/addition.json" '' 'run recover.sh --gone'
    if jq -e 'any(.spec.nodes[]; has("source_node"))' "${directory}/addition.json" >/dev/null; then
      require_source_node "${database}" "${directory}/addition.json"
      copied+="${copied:+, }${database}"
    fi
    ADDITIONS+=("${database}")
  done

  if [[ -z "${copied}" ]]; then return 0; fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "adding a node to ${copied} requires confirmation that writes are paused" \
      'pause the applications, then add --writes-paused'
  fi
}

# Adds the host to the request on standard input wherever the removal record had it. Everything else in the
# current spec is kept. A node that has no other host is copied from a source node.
build_addition_request() {
  local host="$1" record_file="$2"
  jq -c --arg host "${host}" --slurpfile record "${record_file}" --arg chosen "${OPTIONS['--source-node']:-}" '
    def add_host($saved; key):
      reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
        if any(.[]?; key == ($item | key)) then
          map(if key == ($item | key) then .host_ids |= . - [$host] + [$host] else . end)
        else . + [$item | .host_ids = [$host]] end);

    $record[0].hosts[$host] as $saved
    | .spec.nodes |= add_host($saved.nodes; .name)
    | .spec.services |= add_host($saved.services; .service_id)
    | [.spec.nodes[].name] as $nodes
    | [.spec.nodes[] | select(.host_ids == [$host]).name | select(IN($saved.nodes[]?.name))] as $new
    | (if $chosen != "" then $chosen else $saved.source_node end) as $source
    | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config))
    # A new node would inherit this setting and start from an old backup.
    | if $new != [] then del(.spec.restore_config) else . end
    | reduce ($saved.services[]? | select(.database_connection.target_nodes)) as $service (.;
      (.spec.services[]? | select(.service_id == $service.service_id).database_connection.target_nodes) |= (
        (. // []) | . + ($service.database_connection.target_nodes - . | map(select(IN($new[]))))
        | map(select(IN($nodes[])))))'
}

require_source_node() {
  local database="$1" request_file="$2"
  local source_node candidates
  source_node=$(jq -r 'first(.spec.nodes[].source_node | strings)' "${request_file}")
  candidates=$(jq -r '[.spec.nodes[] | select(has("source_node") | not).name] | join(",")' "${request_file}")
  if ! is_listed "${source_node}" "${candidates}"; then
    die 78 "could not choose the node of database ${database} to copy from" \
      "repair any differences, then add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
}

# Limits DATABASES to the ones that --database names.
select_databases() {
  local named="${OPTIONS[--database]:-}"
  local database
  local -a selected=()
  if [[ -z "${named}" ]]; then return 0; fi
  for database in ${named//,/ }; do
    if ! is_one_of "${database}" "${DATABASES[@]}"; then
      die 64 "there is no database ${database}" "choose from: ${DATABASES[*]}"
    fi
    if ! is_one_of "${database}" "${selected[@]}"; then selected+=("${database}"); fi
  done
  DATABASES=("${selected[@]}")
}

describe_addition() {
  local database="$1" host="$2"
  local directory
  directory=$(get_database_directory "${database}")
  jq -nr --arg database "${database}" --arg host "${host}" '
    if input.hosts[$host] then
      [input.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $host))
        | if .service_id then "service \(.service_id)"
          elif .source_node then "node \(.name), copied from \(.source_node)"
          else "a replica of \(.name)" end]
      | "Add \($host) to database \($database): \(join("; "))"
    else "Update the etcd members in the Patroni configuration of database \($database)" end' \
    "${directory}/record.json" "${directory}/addition.json"
}

add_database_host() {
  local database="$1" host="$2"
  local directory voters record
  directory=$(get_database_directory "${database}")
  voters=$(get_voters)
  # The Control Plane may not repeat the copy for a node that a failed update has already created.
  if jq -e --arg host "${host}" --arg released "${OPTIONS[--release]:-}" \
    '(.state == "failed" or IN(.id; $released / "," | .[])) and any(.spec.nodes[]; .host_ids == [$host])' \
    "${directory}/database.json" >/dev/null && [[ ! -e "${directory}/removal.json" ]]; then
    add_repair_note "${database}" "an earlier attempt to add ${host} did not finish, so its copy may be incomplete"
  fi
  # Without force_update, instances whose spec is unchanged keep their old list of etcd members.
  update_database "${database}" force_update=true "${directory}/addition.json"
  record=$(jq -c --arg host "${host}" --arg voters "${voters}" 'del(.hosts[$host]) | .voters = $voters / "\n"' \
    "${directory}/record.json")
  put_removal_record "${database}" <<<"${record}"
}

# Prints up, down, absent or unknown.
probe_host_entry() {
  local host="$1"
  api_get /v1/hosts | jq -nr --arg host "${host}" '
    input.hosts | map(select(.id == $host).status.state)
    | if . == [] then "absent" elif .[0] | IN("unreachable", "unknown") then "down" else "up" end' 2>/dev/null \
    || echo unknown
}

# Verification repeats the note until the operator deletes its file.
add_repair_note() {
  local database="$1" note="$2"
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note}"
}

# Prints what host removals have left to do for a database, one item per line.
list_database_follow_ups() {
  local database="$1" voters="$2"
  local database_file="${SCRATCH}/sampled-${database}.json"
  get_removal_record "${database}" "${database_file}" \
    | jq -r --slurpfile database "${database_file}" --arg voters "${voters}" --arg host "${HOST}" '
      ((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
      | ($removed[] | "\(.) was removed: once it has joined again, run if-needed/re-add-\(.)-on-\($host).sh"),
        (select(.voters) | ($voters / "\n" - .voters - $removed)[]
          | "Patroni does not know etcd member \(.): run if-needed/re-add-\(.)-on-\($host).sh")'
}

# Prints the repair notes of a database, and what to do about them.
list_repairs() {
  local database="$1"
  local file="${DATA_DIR}/plan-recovery/repairs/${database}"
  if [[ ! -e "${file}" ]]; then return 0; fi
  sort -u -- "${file}"
  echo "repair the nodes with pgEdge ACE (table-diff, then table-repair), then delete ${file}"
}

# Prints the rows of the final table.
build_database_report() {
  local rows row database voters follow_ups repairs unknown advice
  rows=$(sample_databases)
  if [[ -n "${rows}" ]]; then
    voters=$(get_voters)
    while read -r row; do
      database=$(jq -r .id <<<"${row}")
      follow_ups=$(list_database_follow_ups "${database}" "${voters}")
      repairs=$(list_repairs "${database}")
      jq -c --arg follow_ups "${follow_ups}" --arg repairs "${repairs}" \
        '.notes += $follow_ups / "\n" + $repairs / "\n" | .needs_repair = ($repairs != "")' <<<"${row}"
    done <<<"${rows}"
  fi
  has_marker from-backup || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    jq -nc --arg id "${database}" --arg advice "${advice}" '{$id, problems: [$advice]}'
  done
}

# Formats the rows on standard input, with one line for each thing that is left to do.
format_database_table() {
  jq -sr '
    [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
      (.[] | (.problems + .notes) as $items
        | [.id, if .problems != [] then "BROKEN" elif .needs_repair then "REPAIR" else "ok" end,
          (.primaries, .replicas, .replication | . // "?"), $items[0] // "nothing"],
          ($items[1:][] | ["", "", "", "", "", .]))]
    | (transpose | map(map(length) | max + 2)) as $widths
    | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add'
}

# Prints the final table, and sets DATABASE_ROWS.
report_databases() {
  local table line down database
  DATABASE_ROWS=$(build_database_report)
  if [[ -z "${DATABASE_ROWS}" ]]; then
    info 'The cluster has no databases'
    return 0
  fi
  if has_marker from-backup; then
    down=$(jq -r 'select(.down).id' <<<"${DATABASE_ROWS}")
    for database in ${down}; do print_deletion_commands "${database}"; done
    DATABASE_ROWS=$(jq -c 'if .down then
      .problems |= ["no instance is running: if it was deleted after the backup, use the commands above"] + .
      else . end' <<<"${DATABASE_ROWS}")
  fi
  table=$(format_database_table <<<"${DATABASE_ROWS}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
}

# A subscription that gets a new slot looks healthy again, but never receives the rows that were written meanwhile.
# Prints a database and a note for each subscription that is down, unless it has been noted.
list_new_repair_notes() {
  local notes database note
  notes=$(jq -r '.id as $id | .subscriptions[]? | select(.status == "down")
    | "\($id) \(.subscriber) may be missing rows of \(.provider), because its subscription was down"' \
    <<<"${DATABASE_ROWS}")
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do
    if ! grep -qsxF -- "${note}" "plan-recovery/repairs/${database}"; then echo "${database} ${note}"; fi
  done <<<"${notes}"
}

note_broken_subscriptions() {
  local notes database note
  notes=$(list_new_repair_notes)
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do add_repair_note "${database}" "${note}"; done <<<"${notes}"
}

require_healthy_databases() {
  local broken unfinished
  broken=$(jq -sr 'map(select(.problems != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${broken}" ]]; then
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken}" \
      'follow the table above, then run this script again'
  fi
  unfinished=$(jq -sr 'map(select(.notes != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unfinished}" ]]; then warn "the table above lists work that is left for ${unfinished}"; fi
}

verify_databases() {
  if [[ ! -v DATABASE_ROWS ]]; then report_databases; fi # a rerun has sampled them in its preflight checks
  note_broken_subscriptions
  require_healthy_databases
}

# Reads a database from standard input and prints its row of the table. Problems fail verification and notes
# do not. Each argument lists ids, one per line.
assess_database() {
  local failed_before="$1" stopped="$2" lost="$3"
  jq -c --arg failed "${failed_before}" --arg stopped "${stopped}" --arg lost "${lost}" --arg host "${HOST}" '
    def listed($ids): IN(.id; $ids / "\n" | .[]);
    def running: IN(.state; "available", "backing_up") and (.postgres.version or (.error // "") == "");
    def excused: (running | not) and (listed($stopped) or listed($failed));
    def ratio($total): if $total == 0 then "-" else "\(length)/\($total)" end;

    [.instances[]?] as $instances
    | [.spec.nodes[].name] as $nodes
    | ($instances | map(select(running and .postgres.role == "primary"))) as $primaries
    | ($instances | any(.spock.version)) as $spock
    | [$primaries[] | select($spock) | . as $subscriber
      | ($primaries[].node_name | select(. != $subscriber.node_name)) as $provider
      | {$provider, subscriber: .node_name,
        status: (first(.spock.subscriptions[]? | select(.provider_node == $provider).status) // "missing")}
    ] as $subscriptions
    | (.state == "failed" and listed($failed)) as $had_failed

    | def state_problems:
        # Since Control Plane 0.11, a stopped instance makes its database degraded.
        select(.state == "available" or $had_failed
          or (.state == "degraded" and any($instances[]; running | not)) | not)
        | "the database is \(.state): see GET /v1/databases/\(.id)/tasks";
      def instance_problems:
        $instances[] | select(running or excused | not)
        | if listed($lost) and $primaries != [] then
            "\(.id) has no data on \($host): mount its disk, or rebuild it with if-needed/re-add-\($host)-on-\($host).sh"
          elif listed($lost) then "\(.id) has no data on \($host): mount its disk, or restore a database backup"
          else "\(.id) is \(.state)\(if .error then " (\(.error))" else "" end): check Patroni on \(.host_id)" end;
      def node_problems:
        $nodes[] as $node | ($instances | map(select(.node_name == $node))) as $members
        | ($primaries | map(select(.node_name == $node)) | length) as $count
        | select($count != 1 and (any($members[]; running) or ($members == [] and ($had_failed | not))))
        | "\($node) has \($count) primaries: check patronictl list on its hosts";
      def subscription_problems:
        $subscriptions[] | select(.status == "replicating" or (.status == "missing" and $had_failed) | not)
        | "replication from \(.provider) to \(.subscriber) is \(.status): check the Postgres log of \(.subscriber), "
          + "and see Databases in the runbook";
      def service_problems:
        .service_instances[]? | select(.state == "running" or $had_failed | not)
        | "service \(.service_id) is \(.state): check its log on \(.host_id)";

    {
      id,
      primaries: ($primaries | ratio($nodes | length)),
      replicas: (([.spec.nodes[].host_ids[1:][]] | length) as $total
        | $instances | map(select(running)) - $primaries | ratio($total)),
      replication: ($subscriptions | map(select(.status == "replicating"))
        | ratio(if $spock then $nodes | length | . * (. - 1) else 0 end)),
      $subscriptions,
      down: ($instances != [] and all($instances[]; running or excused | not)),
      problems: [state_problems, instance_problems, node_problems, subscription_problems, service_problems],
      notes: [
        (select($had_failed) | "the database had failed before the recovery"),
        ($instances[] | select(excused)
          | if listed($stopped) then "\(.id) was stopped on purpose: start it when you need it"
            else "\(.id) had failed before the recovery" end)]
    }'
}

# Prints the current row of every database. Fails if anything could not be read.
get_database_rows() {
  local databases database response stopped lost failed_before=''
  if [[ -e "${RUN_DIR}/failed-before" ]]; then failed_before=$(<"${RUN_DIR}/failed-before"); fi
  databases=$(list_databases) || return
  for database in ${databases}; do
    response=$(get_database "${database}") || return
    echo "${response}" >"${SCRATCH}/sampled-${database}.json"
    stopped='' lost=''
    if jq -e 'any(.instances[]?; .state != "available")' <<<"${response}" >/dev/null; then
      stopped=$(list_stopped_instances "${database}") || return
      lost=$(list_lost_instances "${database}") || return
    fi
    assess_database "${failed_before}" "${stopped}" "${lost}" <<<"${response}" || return
  done
}

# Reads all samples so far, each an array of rows, and prints the rows to report. A broken subscription shows
# as replicating whenever its worker restarts, so a database with subscriptions needs 6 good samples in a row,
# or 12 once one was seen down. Until then it is unconfirmed, and keeps the row of its last bad sample.
summarize_samples() {
  jq -sc '[last[].id as $id | map(.[] | select(.id == $id))
    | (if last.subscriptions == [] then 1 elif any(.[].subscriptions[]; .status == "down") then 12
      else 6 end) as $needed
    | .[-$needed:] | map(select(.problems != [])) as $bad
    | ($bad[-1] // last) + {unconfirmed: (last.problems == [] and ($bad != [] or length < $needed))}]'
}

# Samples the databases until all are confirmed healthy or the deadline passes, and prints their rows.
sample_databases() {
  local samples_file="${SCRATCH}/database-samples" started now rows summary waiting reported=''
  local -r interval=5 # The Control Plane refreshes an instance's status this often.
  # A database that looks healthy at the deadline may finish its samples, however slow the API is.
  local extra_samples=12
  : >"${samples_file}"
  started=$(get_uptime)
  while true; do
    now=$(get_uptime)
    if rows=$(get_database_rows 2>/dev/null); then
      jq -sc . <<<"${rows}" >>"${samples_file}"
      summary=$(summarize_samples <"${samples_file}")
      waiting=$(jq -r --argjson left "$((started + DEADLINE_FRESH - now))" \
        'map(select(.unconfirmed or (.problems != [] and $left > 0)).id) | join(", ")' <<<"${summary}")
      if [[ -z "${waiting}" ]] || ((now - started >= DEADLINE_FRESH && extra_samples-- == 0)); then break; fi
      if [[ "${waiting}" != "${reported}" ]]; then info "Watching the instances and subscriptions of ${waiting}"; fi
      reported="${waiting}"
    elif ((now - started >= DEADLINE_FRESH)); then
      die 75 "could not read the databases from ${RECOVERY_API}" \
        'check the Control Plane log, then run this script again'
    fi
    sleep "${interval}"
  done
  jq -c '.[] | if .unconfirmed and .problems == []
    then .problems = ["too few samples to confirm replication"] else . end' \
    <<<"${summary}"
}

# Prints the services of all databases as a JSON array, or nothing if there are none.
get_database_services() {
  local service_ids
  local -a services
  service_ids=$(docker_retry service ls --quiet --filter label=pgedge.database.id) || return
  if [[ -z "${service_ids}" ]]; then return 0; fi
  mapfile -t services <<<"${service_ids}"
  docker_retry service inspect "${services[@]}" | jq -c 'map(select(.Spec.Labels["pgedge.host.id"]))'
}

# Prints the databases that have a service in the Swarm or an instance on this host's disk.
list_deployed_databases() {
  list_patroni_databases instances/*/configs/patroni.yaml
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

describe_stopping_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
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

require_service_manager() { require_commands 'docker'; }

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
