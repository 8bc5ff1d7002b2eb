#!/usr/bin/env bash
# 04-start-on-host-1.sh: start host-1, and verify that it serves the cluster on its own (phase 4)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1), after 03-rewrite-on-host-1.sh.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Cannot be undone: the restored cluster accepts writes from here on, and a rollback would lose them.
#
# Options:
#   --apply   make the changes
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
readonly SERVICE='control-plane_host-1'
readonly API_URL='http://192.168.104.1:3000'
readonly -a OTHER_SERVERS=('host-2' 'host-3')
readonly PREPARE_SCRIPT='01-prepare-on-host-1.sh'
readonly PREVIOUS_SCRIPT='03-rewrite-on-host-1.sh'
readonly UNDO_SCRIPT='undo/undo-on-host-1.sh'
readonly NEXT='05-reattach-on-host-2.sh, on host-2 (192.168.104.2)'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly RECOVERY_API='http://192.168.104.1:3000'
readonly RECOVERY_ETCD='https://192.168.104.1:2379'
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly STACK='control-plane'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly -a API_TLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
readonly -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
readonly -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
)
readonly -A PEER_URL_OF=(
  ['host-1']='https://192.168.104.1:2380'
  ['host-2']='https://192.168.104.2:2380'
  ['host-3']='https://192.168.104.3:2380'
)
readonly -A SERVICE_OF=(
  ['host-1']='control-plane_host-1'
  ['host-2']='control-plane_host-2'
  ['host-3']='control-plane_host-3'
)
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -a BUNDLED_TOOLS=()
readonly IRREVERSIBLE='the restored cluster accepts writes from here on, and a rollback would lose them.'
readonly -A OPTION_SYNTAX=(['--apply']='' ['--incident']='N' ['--verbose']='')

# ---- main: the preflight checks, then the steps. Every change goes through `run`.

preflight() {
  load_checkpoint
  exit_if_done
  require_own_host
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  # Once the service may have run, a reboot or a long pause changes nothing: the way out is forward.
  if ! has_marker started; then
    require_valid_checkpoint
    require_previous_phase
    require_no_rival_recovery
  else
    require_swarm_leader
  fi
  # Once the gate is open, other servers may be members of the restored cluster.
  if ! is_gate_open; then require_no_other_cluster; fi
}

apply() {
  step "4.1, 4.2 Start ${SERVICE}, and wait for the API at ${API_URL}" start_restored_service
  if ! is_gate_open; then
    step "4.3, 4.4 Verify that etcd is healthy, with ${HOST} as its only voting member" verify_restored_etcd
    step '4.4 Hold the other servers until their own scripts have set their old data aside' \
      hold_returning_servers 'host-2' 'host-3'
  fi
  step "4.4 Announce recovery ${RUN_DIR##*/} to the other hosts" publish_recovery
  if [[ -e plan-recovery/new-swarm ]]; then
    step "4.4 Recreate the databases' networks and services in the new Swarm" restore_database_services
  fi
  if is_from_backup; then
    step '4.4 Look for databases that were created or deleted after the backup' report_database_drift
  fi
}

is_from_backup() { [[ "$(<"${RUN_DIR}/source")" != "${DATA_DIR}/etcd" ]]; }

start_restored_service() {
  if ! has_marker started; then set_marker started; fi
  start_service
  wait_for "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized' probe_api "${API_URL}"
  if [[ "${LAST_STATE}" == 'uninitialized' ]]; then
    die 78 "${SERVICE} started without the restored data" \
      "do not initialize it. Set its data directory to ${DATA_DIR}, then run this script again"
  fi
  load_host_entries
}

verify_restored_etcd() {
  wait_for "${DEADLINE_ETCD}" 'etcd' healthy probe_etcd_health "${HOST}"
  require_only_voter
}

publish_recovery() {
  record_database_state
  record_pins
  if is_from_backup; then run etcdctl_timed put plan-recovery/from-backup "${RECOVERY_ID}"; fi
  open_gate
  run etcdctl_timed put plan-recovery "${RECOVERY_ID}"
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

# Prints the host entries as a JSON array, or fails.
get_host_entries() { api_get /v1/hosts | jq -nce 'input.hosts | arrays' 2>/dev/null; }

# Sets HOST_ENTRIES, for is_registered and get_host_field.
load_host_entries() {
  if ! HOST_ENTRIES=$(get_host_entries); then
    die 75 "the API at ${RECOVERY_API} does not list the hosts" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  REGISTERED_HOSTS=$(jq -r '.[].id' <<<"${HOST_ENTRIES}")
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Reads the checkpoint into CHECKPOINT, and sets RUN_DIR and RECOVERY_ID from it.
load_checkpoint() {
  local key value
  declare -gA CHECKPOINT=()
  if [[ ! -s plan-recovery/seal ]]; then
    die 78 'phase 1 has not finished on this machine' "run ${PREPARE_SCRIPT} first"
  fi
  while read -r key value; do CHECKPOINT["${key}"]="${value}"; done <plan-recovery/seal
  if [[ "${CHECKPOINT[plan]:-}" != "${PLAN}" ]]; then
    die 78 'phase 1 was run from another bundle' "continue with that bundle, or run ${PREPARE_SCRIPT} first"
  fi
  RUN_DIR="plan-recovery/${CHECKPOINT[run]}"
  if is_abandoned || ! has_marker id; then
    die 78 'the checkpoint belongs to a recovery that was rolled back or superseded' "run ${PREPARE_SCRIPT} first"
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
  debug "Continuing recovery ${RECOVERY_ID}"
  require_matching_incident
}

# The checkpoint is valid for one hour, on the same boot, while the original data is unchanged.
require_valid_checkpoint() {
  local uptime original digest
  local fix="run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  uptime=$(get_uptime)
  if [[ "${CHECKPOINT[boot]}" != "$(</proc/sys/kernel/random/boot_id)" ]]; then
    die 78 'this machine has rebooted since phase 1' "${fix}"
  elif ((uptime - CHECKPOINT[up] >= 3600)); then
    die 78 'the phase 1 checkpoint is more than an hour old' "${fix}"
  fi

  require_service_stopped
  original=$(get_original_data_dir)
  lock_etcd_database "${original}/member/snap/db"
  digest=$(get_data_digest "${original}")
  if [[ "${CHECKPOINT[data]}" != "${digest}" ]]; then
    die 78 "the data in ${original} has changed since phase 1" "${fix}"
  fi
  require_renamable_data
}

# Holds etcd's own file lock until the script exits, so that no etcd can start on this database.
lock_etcd_database() {
  local file="$1"
  local descriptor
  if [[ ! -e "${file}" ]]; then return; fi
  exec {descriptor}<"${file}"
  if ! flock --timeout "${DEADLINE_STOP}" "${descriptor}"; then
    die 78 "a process has ${DATA_DIR}/${file} open" 'stop it (fuser -v lists it), then run this script again'
  fi
}

require_previous_phase() {
  if ! has_marker "${PREVIOUS_SCRIPT}.done"; then
    die 78 "${PREVIOUS_SCRIPT} has not finished" "run ${PREVIOUS_SCRIPT} first"
  fi
  if ! is_data_set_aside; then
    die 78 'the original etcd/ has been moved back since phase 2' "run ${PREPARE_SCRIPT} again"
  elif [[ ! -d etcd/member/wal ]]; then
    die 78 'the restored etcd/ is missing or incomplete' \
      "roll back with ${UNDO_SCRIPT}, then run ${PREPARE_SCRIPT} again"
  fi
}

# If a survivor of phase 1 has gone silent and this recovery did not stop it, someone else may be recovering it.
require_no_rival_recovery() {
  local host
  for host in ${CHECKPOINT[survivors]}; do
    if ! poll_until "${DEADLINE_FRESH}" "${host}, which was running in phase 1" \
      'running|held' probe_survivor "${host}"; then
      die 75 "${host} was running in phase 1 and is silent now, so someone else may be recovering it" \
        "make sure that nobody is, then run ${PREPARE_SCRIPT} again and confirm that ${host} is fenced"
    fi
  done
}

probe_survivor() {
  local host="$1"
  if is_listening "${PEER_URL_OF["${host}"]}"; then echo running; else probe_remote_hold "${host}"; fi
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

# Data is set aside by renaming, which is atomic only within one writable file system.
require_renamable_data() {
  local path obstacles
  local -a renamed=(etcd certificates generated.config.json)
  obstacles=$(
    find "${renamed[@]}" -type l 2>/dev/null || true
    if [[ -L plan-recovery ]]; then echo plan-recovery; fi
    get_obstructing_mounts
  )
  if [[ -n "${obstacles}" ]]; then
    die 78 "${DATA_DIR} has a symlink or mount point at: ${obstacles}" \
      'replace it with a real directory or file holding the same data'
  fi
  for path in . "${renamed[@]}"; do
    if [[ -e "${path}" && ! -w "${path}" ]]; then
      die 78 "${DATA_DIR}/${path} is read-only" 'make it writable; findmnt and lsattr show why it is not'
    fi
  done
}

# Databases and backups may have disks of their own.
get_obstructing_mounts() {
  local escaped mount_point
  while read -r _ _ _ _ escaped _; do
    printf -v mount_point '%b' "${escaped//\\/\\0}" # the kernel writes a space as \040
    case "${mount_point#"${PWD}/"}" in
      etcd | etcd/* | certificates | certificates/* | generated.config.json | plan-recovery)
        printf '%s\n' "${mount_point#"${PWD}/"}"
        ;;
      *) ;;
    esac
  done </proc/self/mountinfo
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
write_file() {
  local path="$1"
  cat >"${path}.new"
  sync -- "${path}.new"
  mv -T -- "${path}.new" "${path}"
  sync -- "${path%/*}"
}

# Prints a digest of an etcd directory. A rename keeps it; a write, a copy or a missing file changes it.
get_data_digest() {
  local directory="$1"
  { find "${directory}/member" -type f -printf '%f %i %s %T@\n' 2>/dev/null || true; } | sort | sha256sum
}

is_data_set_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints where the etcd directory from before this recovery is now.
get_original_data_dir() {
  if is_data_set_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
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

require_only_voter() {
  local voters
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then
    die 78 "the voting members are ${voters:-none}, but ${HOST} should be the only one" \
      "roll back with ${UNDO_SCRIPT}, then start again with ${PREPARE_SCRIPT}"
  fi
}

# Prints `healthy` if etcd on each of the servers can serve a linearizable read, or else the first that cannot.
probe_etcd_health() {
  local host client_url
  for host in "$@"; do
    if ! client_url=$(get_client_url "${host}") \
      || ! ETCDCTL_ENDPOINTS="${client_url}" etcdctl_within 10 endpoint health >/dev/null 2>&1; then
      echo "etcd on ${host} is not healthy"
      return
    fi
  done
  echo healthy
}

# A server that was added after the recovery is not in the inventory.
get_client_url() {
  local host="$1"
  if [[ -n "${CLIENT_URL_OF["${host}"]:-}" ]]; then
    echo "${CLIENT_URL_OF["${host}"]}"
  else
    etcdctl_timed member list | awk -F ', ' -v name="${host}" '$3 == name "" { print $5 }'
  fi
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

# Without quorum nobody can log in to etcd, but its HTTP endpoints need only a client certificate.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Prints yes, no or unknown: whether the member at a client URL has a leader.
probe_leader() {
  local client_url="$1"
  local health
  health=$(etcd_http_request 2 "${client_url}/health?exclude=NOSPACE&exclude=CORRUPT") || health=''
  case "${health}" in
    *'"health":"true"'*) echo yes ;;
    *'RAFT NO LEADER'*) echo no ;;
    *) echo unknown ;;
  esac
}

# Prints the voters that a member knows, separated by commas. The peer port answers with or without a leader.
get_known_voters() {
  local peer_url="$1"
  etcd_http_request 5 --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

get_revision_from_metrics() {
  local client_url="$1"
  etcd_http_request 5 "${client_url}/metrics" \
    | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f\n", $2; found = 1 } END { exit !found }'
}

# A member that has had no leader since it started serves no clients, but answers its peers' consistency check.
get_revision_from_peer() {
  local peer_url="$1"
  etcd_http_request "${DEADLINE_ETCD}" --http1.1 -X GET --data-binary '{}' "${peer_url}/members/hashkv" \
    | jq -ne 'input.header.revision | numbers' 2>/dev/null
}

# Prints the state of a server, from the first of its addresses that answers:
#   serving                   it has a leader
#   running REVISION VOTERS   its etcd answers and shows no leader; REVISION may be `unknown`
#   uninitialized             it has no data
#   unreachable               no port accepts a connection, which does not prove that it is off
#   unknown                   a port is open, but there is no usable answer
probe_server() {
  local host="$1"
  local address api_url client_url peer_url listening
  for address in ${ADDRESSES_OF["${host}"]}; do
    api_url=$(get_url_at "${API_URL_OF["${host}"]}" "${address}")
    client_url=$(get_url_at "${CLIENT_URL_OF["${host}"]}" "${address}")
    peer_url=$(get_url_at "${PEER_URL_OF["${host}"]}" "${address}")
    listening=$(get_listening 1.3 "${api_url}" "${client_url}" "${peer_url}") # allows for one lost packet
    if [[ -n "${listening}" ]]; then
      probe_server_at "${api_url}" "${client_url}" "${peer_url}"
      return
    fi
  done
  echo unreachable
}

probe_server_at() {
  local api_url="$1" client_url="$2" peer_url="$3"
  local has_leader api_state='unknown' voters revision
  has_leader=$(probe_leader "${client_url}")
  if [[ "${has_leader}" == 'unknown' ]]; then api_state=$(probe_api "${api_url}" 2); fi

  if [[ "${has_leader}" == 'yes' || "${api_state}" == 'serving' ]]; then
    echo serving
  elif voters=$(get_known_voters "${peer_url}"); then
    if [[ "${has_leader}" == 'unknown' ]] || ! revision=$(get_revision_from_metrics "${client_url}"); then
      revision=$(get_revision_from_peer "${peer_url}") || revision='unknown'
    fi
    echo "running ${revision} ${voters}"
  else
    echo "${api_state}"
  fi
}

# Probes servers in parallel, and sets STATE_OF, REVISION_OF and VOTERS_OF for each.
survey_servers() {
  local answers answer host state revision voters
  declare -gA STATE_OF=() REVISION_OF=() VOTERS_OF=()
  if (($# == 0)); then return; fi
  answers=$(
    for host in "$@"; do
      {
        answer=$(probe_server "${host}") || answer='unknown'
        echo "${host} ${answer}"
      } &
    done
    wait
  )
  while read -r host state revision voters; do
    STATE_OF["${host}"]="${state}"
    REVISION_OF["${host}"]="${revision:-unknown}"
    VOTERS_OF["${host}"]="${voters}"
    debug "${host}: ${STATE_OF["${host}"]}, revision ${REVISION_OF["${host}"]}, voters ${VOTERS_OF["${host}"]:-unknown}"
  done <<<"${answers}"
}

# Prints the surveyed servers that are in a state, apart from this host.
get_other_servers_in() {
  local state="$1"
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if [[ "${STATE_OF["${host}"]:-}" == "${state}" ]]; then echo "${host}"; fi
  done | paste -sd ' '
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

# Prints a URL with another address in it.
get_url_at() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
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

# Repeats the proof before each of phases 2 to 4, because a fenced host may have come back.
require_no_other_cluster() {
  local revision
  require_no_leader "${OTHER_SERVERS[@]}"
  require_no_majority "power them off and run this script again, or return to the old cluster with ${UNDO_SCRIPT}"
  if ! has_marker started; then
    revision=$(<"${RUN_DIR}/revision")
    require_highest_revision "${revision}"
  fi
}

# Surveys the servers, and exits if one has a leader or might have one.
require_no_leader() {
  local host
  survey_servers "$@"
  if is_one_of unknown "${STATE_OF[@]}"; then
    sleep 2 # a server may be starting or stopping right now
    survey_servers "$@"
  fi
  for host in "$@"; do
    if [[ "${STATE_OF["${host}"]}" != 'serving' ]]; then continue; fi
    if has_marker id; then
      die 78 "${host} has a leader: continuing would cause split brain" \
        "keep that cluster and roll back here with ${UNDO_SCRIPT}, or power ${host} off and run this script again"
    fi
    die 78 "${host} has a leader: quorum is not lost" \
      "start the hosts that are down. If ${host} was recovered, run the recover.sh of its bundle here"
  done
  for host in "$@"; do
    if [[ "${STATE_OF["${host}"]}" == 'unknown' ]]; then
      die 75 "${host} accepts connections but does not answer, so it may have a leader" \
        "run this script again in a minute; if it still hangs, stop the Control Plane on ${host}"
    fi
  done
}

# Members may disagree about who votes, so every list is counted. The inventory counts only if no member answers.
require_no_majority() {
  local fix="$1"
  local voters
  local -a lists=()
  for voters in "${VOTERS_OF[@]}"; do
    if [[ -n "${voters}" ]]; then lists+=("${voters}"); fi
  done
  for voters in "${lists[@]:-${SERVERS[*]}}"; do require_minority_of "${voters}" "${fix}"; done
}

# Counts the voters in a list that can run, and sets TALLY.
require_minority_of() {
  local list="$1" fix="$2"
  local voter quorum
  local -a members available=()
  IFS=', ' read -ra members <<<"${list}"
  for voter in "${members[@]}"; do
    if [[ "${voter}" == '(unstarted)' ]]; then continue; fi
    require_known_server "${voter}"
    if is_one_of "${STATE_OF["${voter}"]:-}" running startable; then available+=("${voter}"); fi
  done
  quorum=$((${#members[@]} / 2 + 1))
  TALLY="${#available[@]} of ${#members[@]} voting members can run, ${quorum} required"
  if ((${#available[@]} >= quorum)); then die 78 "${available[*]} can elect a leader: ${TALLY}" "${fix}"; fi
}

# A server that this bundle does not know cannot be probed, fenced or kept stopped.
require_known_server() {
  local name="$1"
  if ! is_one_of "${name}" "${SERVERS[@]}"; then
    die 78 "${name} is a server of this cluster, but not in this bundle's inventory" \
      'use a current bundle, or add it to the inventory and compile again'
  fi
}

# Exits if another running server has, or might have, newer data than this revision.
require_highest_revision() {
  local revision="$1"
  local host first=''
  if has_marker id; then first="roll back here with ${UNDO_SCRIPT}, then "; fi
  for host in $(get_other_servers_in running); do
    if [[ "${REVISION_OF["${host}"]}" == 'unknown' ]]; then
      die 75 "could not read the revision of ${host}, which may have newer data" \
        "run this script again in a minute; or, to give up any changes that only it has, power ${host} off and fence it"
    elif ((${REVISION_OF["${host}"]} > revision)); then
      die 78 "${host} has newer data: revision ${REVISION_OF["${host}"]}, against ${revision} here" \
        "${first}recover on ${host} ${OTHER_BUNDLE_ADVICE}; or, to give up those changes, power ${host} off and fence it"
    fi
  done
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

set_marker() {
  local name="$1"
  run touch -- "${RUN_DIR}/${name}"
  run sync -- "${RUN_DIR}"
}

is_abandoned() { has_marker undone || has_marker superseded; }

exit_already_done() {
  info "Already done. Next: ${NEXT}"
  exit 0
}

exit_if_done() {
  if has_marker "${SELF##*/}.done"; then exit_already_done; fi
}

# The gate is a directory that exists only on hosts whose data belongs to this recovery. A held service cannot start
# without it. It is outside RUN_DIR, so that deleting old data never keeps a service from starting.
is_gate_open() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

open_gate() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run sync -- plan-recovery/joined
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

die_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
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

# Only warns, because the recovery must continue either way. Verification looks again when all hosts are back.
report_database_drift() {
  local unknown known database lost advice
  set_marker from-backup
  if ! unknown=$(list_unknown_databases) || ! known=$(list_databases); then
    warn 'could not compare the deployed databases with the backup. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    warn "database ${database} was ${advice}"
  done
  for database in ${known}; do
    if lost=$(list_lost_instances "${database}") && [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit later changes again, or the next update will revert them'
  fi
}

# Records the databases and instances that had already failed, so that they do not fail verification.
record_database_state() {
  local file="${RUN_DIR}/failed-before"
  if [[ -e "${file}" ]]; then return 0; fi
  get_databases | jq -r '.[] | ., .instances[]? | select(.state == "failed").id' >"${file}.new" \
    || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  run mv -T -- "${file}.new" "${file}"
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

# Creates what is missing for the hosts that are in this Swarm. One database that cannot be restored must not
# hold up the others or the recovery, so it only causes a warning here, and fails verification later.
restore_database_services() {
  local databases database node_ids nodes
  databases=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if [[ -z "${databases}" ]]; then return 0; fi
  node_ids=$(docker_retry node ls --quiet)
  # A host that has not returned yet still reports its node id in the old Swarm.
  nodes=$(api_get /v1/hosts | jq -nc --arg ids "${node_ids}" '
    input.hosts | map({key: .id, value: .cohort.member_id} | select(IN(.value; $ids / "\n" | .[]))) | from_entries')
  for database in ${databases}; do
    restore_database "${database}" "${nodes}"
  done
  repin_database_services "${nodes}"
}

# A host that left the Swarm and joined it again has a new node id, while its services still name the old one.
repin_database_services() {
  local nodes="$1"
  local changes service old_constraint new_constraint
  changes=$(get_database_services | jq -r --argjson nodes "${nodes}" '
    .[].Spec | "node.id==\($nodes[.Labels["pgedge.host.id"]] // empty)" as $new
    | "\(.Name) \(.TaskTemplate.Placement.Constraints[] | select(startswith("node.id==") and . != $new)) \($new)"')
  if [[ -z "${changes}" ]]; then return 0; fi
  while read -r service old_constraint new_constraint; do
    run docker_retry service update --detach --no-resolve-image \
      --constraint-rm "${old_constraint}" --constraint-add "${new_constraint}" "${service}" </dev/null
  done <<<"${changes}"
}

restore_database() {
  local database="$1" nodes="$2"
  local resources stopped networks services requests kind name body
  resources=$(get_database_resources "${database}") || die_unreadable "${database}"
  if [[ "${resources}" == '{}' ]]; then return 0; fi
  stopped=$(list_stopped_instances "${database}")
  networks=$(docker_retry network ls --format '{{.Name}}')
  services=$(get_service_names)
  requests=$(build_swarm_requests "${nodes}" "${networks}" "${services}" "${stopped}" <<<"${resources}")
  if [[ -z "${requests}" ]]; then return 0; fi
  while read -r kind name body; do
    create_swarm_object "${kind}" "${name}" <<<"${body}"
  done <<<"${requests}"
}

# Reads a database's resources, and prints KIND NAME BODY for each missing network and service. A network keeps
# its subnet, which pg_hba.conf depends on. A service gets its host's new node id and the network's name.
build_swarm_requests() {
  local nodes="$1" networks="$2" services="$3" stopped="$4"
  jq -r --argjson nodes "${nodes}" --arg networks "${networks}" --arg services "${services}" \
    --arg stopped "${stopped}" '
    def listed($lines): IN($lines / "\n" | .[]);

    [.["swarm.network"][]? | select(.network_id != "")] as $stored
    | ($stored | map({key: .network_id, value: .name}) | from_entries) as $network_names
    | ($stored[] | select(.name | listed($networks) | not)
        | {Name: .name, Driver: .driver, Scope: .scope, CheckDuplicate: true,
          IPAM: {Config: [{Subnet: .subnet, Gateway: .gateway}]}}
        | "network \(.Name) \(tojson)"),
      (.["swarm.postgres_service_spec", "swarm.service_instance_spec"][]?.spec
        | select(.Name and (.Name | listed($services) | not))
        | ($nodes[.Labels["pgedge.host.id"]] // empty) as $node
        | .TaskTemplate.Placement.Constraints |= map(sub("^node.id==.*"; "node.id==\($node)"))
        | .TaskTemplate.Networks[].Target |= ($network_names[.] // .)
        | .Mode = {Replicated: {Replicas: (if .Labels["pgedge.instance.id"] | listed($stopped) then 0 else 1 end)}}
        | "service \(.Name) \(tojson)")'
}

# Posts the spec on standard input to the Docker Engine API, because the CLI does not accept a spec.
create_swarm_object() {
  local kind="$1" name="$2"
  local socket="${DOCKER_HOST:-unix:///var/run/docker.sock}" response_file="${SCRATCH}/docker-response" status
  debug "run: POST /${kind}s/create for ${name}"
  status=$(http_request "${DEADLINE_SWARM}" --unix-socket "${socket#unix://}" -o "${response_file}" \
    -w '%{http_code}' -H 'Content-Type: application/json' --data-binary @- "http://localhost/${kind}s/create") \
    || die 75 "Docker did not respond to the request to create ${kind} ${name}" 'run this script again'
  case "${status}" in
    201) info "Recreated ${kind} ${name}" ;;
    409) ;; # Another returning host has just created it.
    *) warn "could not recreate ${kind} ${name}, verification will try again: $(<"${response_file}")" ;;
  esac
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

get_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints a service's replica count, or unknown. It does not wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" \
    | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers' || echo unknown
} 2>/dev/null

probe_swarm_leader() {
  if docker_once node ls --quiet >/dev/null 2>&1; then echo elected; else echo unknown; fi
}

require_swarm_leader() {
  if ! poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then
    die 75 'the Swarm has no leader, or Docker does not answer' \
      'start its other managers or, if they are lost, run: docker swarm init --force-new-cluster; then run this script again'
  fi
}

# Lets Swarm start a returning server as soon as its own script has opened the gate, and never with its old data:
# the container needs the gate as a bind mount. Labels keep the settings that release_service restores.
hold_service() {
  local service="$1" data_dir="$2"
  local gate="${data_dir}/plan-recovery/joined/${RECOVERY_ID}"
  local saved_delay delay mode
  local -a labels=()
  saved_delay=$(get_saved_restart_delay "${service}")
  if [[ -z "${saved_delay}" ]]; then
    delay=$(get_service_spec "${service}" '(.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9')
    mode=$(get_service_spec "${service}" '.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))')
    labels=(--label-add "plan.recovery.env=${delay}s")
    if [[ -n "${mode}" ]]; then labels+=(--label-add "plan.recovery.mode=${mode#*=}"); fi
  fi
  # Docker reads a mount as a CSV record.
  run docker_retry service update --detach --replicas 1 --env-add PGEDGE_ETCD_MODE=server --restart-delay 1s \
    "${labels[@]}" --mount-add "type=bind,\"source=${gate//\"/\"\"}\",target=/plan-recovery" "${service}"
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

# Prints those of the hosts that have a service. That of a removed host may have been deleted.
get_deployed_hosts() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

hold_returning_servers() {
  local deployed host
  deployed=$(get_deployed_hosts "$@")
  for host in ${deployed}; do
    if is_registered "${host}"; then hold_service "${SERVICE_OF["${host}"]}" "${DATA_DIR_OF["${host}"]}"; fi
  done
}

# Prints the node ID in a service's constraints, or nothing.
get_pinned_node() {
  local service="$1"
  get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id'
}

# Prints the state of the node that a service runs on: ready, down or unknown.
probe_service_node() {
  local service="$1"
  local node task
  node=$(docker_once service inspect "${service}" | jq -r '[.[0].Spec.TaskTemplate.Placement.Constraints[]?
    | capture("^ *node.(id|hostname) *== *(?<node>[^ ]+)").node] | last // empty') || node=''
  if [[ -z "${node}" ]] && task=$(docker_once service ps -q "${service}" | sed -n 1p); then # placed by a label
    node=$(docker_once inspect "${task}" | jq -r '.[0].NodeID // empty') || node=''
  fi
  docker_once node inspect "${node:-none}" | jq -ner 'input[0].Status.State | strings' || echo unknown
} 2>/dev/null

require_service_manager() { require_commands 'docker'; }

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

require_service_stopped() {
  local replicas state
  if ! poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then
    die 75 'the Swarm has no leader, or Docker does not answer' \
      "run ${PREPARE_SCRIPT} again; it keeps the work done so far"
  fi
  replicas=$(get_service_spec "${SERVICE}" .Mode.Replicated.Replicas)
  state=$(get_service_state)
  if [[ "${replicas}" != 0 || "${state}" != 'stopped' ]]; then
    die 78 "${SERVICE} must be stopped, but is scaled to ${replicas} and its container is ${state}" \
      "docker service scale --detach ${SERVICE}=0, then run this script again"
  fi
}

# An earlier recovery may have left a hold on it.
start_service() { release_service "${SERVICE}" --replicas 1; }

# Prints `held` if this Swarm controls another host and keeps its Control Plane stopped.
probe_remote_hold() {
  local host="$1"
  local replicas node_state
  replicas=$(probe_replicas "${SERVICE_OF["${host}"]}")
  if [[ "${replicas}" != 0 ]]; then
    echo "its replica count is ${replicas}"
    return
  fi
  node_state=$(probe_service_node "${SERVICE_OF["${host}"]}")
  if [[ "${node_state}" == 'ready' ]]; then echo held; else echo "its node is ${node_state}"; fi
}

# Prints NAME NODE_ID for each service of the stack that is pinned to a node.
get_pins() {
  local deployed host node
  deployed=$(get_deployed_hosts "${HOSTS[@]}")
  for host in ${deployed}; do
    node=$(get_pinned_node "${SERVICE_OF["${host}"]}")
    if [[ -n "${node}" ]]; then echo "${SERVICE_OF["${host}"]#"${STACK}_"} ${node}"; fi
  done
}

record_pins() {
  local pins=''
  if has_marker pins; then return; fi
  if [[ ! -e plan-recovery/new-swarm ]]; then pins=$(get_pins); fi # in a new Swarm, every node is new
  run write_file "${RUN_DIR}/pins" <<<"${pins}"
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
