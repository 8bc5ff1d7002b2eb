# Decides at run time which host this machine is, which host is the recovery host, and which host a script acts on. (A
# script in a host's own folder has that host's values compiled in.) These functions only pick hosts from the inventory.
# The preflight checks then verify the choice.

# Identifies this machine in the inventory. Sets HOST, and that host's addresses, paths and service name.
# shellcheck disable=SC2034  # no script reads all of these
select_local_host() {
  local server
  HOST="${OPTIONS[--host]:-}"
  if [[ -z "${HOST}" ]]; then HOST=$(find_local_host); fi
  require_known_host "${HOST}"
  ADDRESS="${ADDRESSES_OF["${HOST}"]%% *}" MACHINE_ID="${MACHINE_ID_OF["${HOST}"]:-}" DATA_DIR="${DATA_DIR_OF["${HOST}"]}"
  API_URL="${API_URL_OF["${HOST}"]}" CLIENT_URL="${CLIENT_URL_OF["${HOST}"]:-}" PEER_URL="${PEER_URL_OF["${HOST}"]}"
  SERVICE="${SERVICE_OF["${HOST}"]}"
  STACK_SERVICE="${SERVICE#"${STACK}_"}" STACK_PATH="${STACK_FILE:-${DATA_DIR}/plan-recovery/stack.yaml}"
  OTHER_SERVERS=()
  for server in "${SERVERS[@]}"; do
    if [[ "${server}" != "${HOST}" ]]; then OTHER_SERVERS+=("${server}"); fi
  done
}

# Prints this machine's host ID. Runs in a subshell, because load_new_addresses would change the caller's variables.
find_local_host() (
  require_commands getent ip
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_valid_address_option; fi
  identify_local_host
  echo "${HOST}"
)

# Sets HOST for a backup script, which then uses this server's own etcd and API. Exits on a client host (no etcd).
select_local_server() {
  select_local_host
  if ! is_one_of "${HOST}" "${SERVERS[@]}"; then
    die 78 "${HOST} is a client host, which has no etcd" "run this script on one of: ${SERVERS[*]}"
  fi
  use_recovery_host "${HOST}"
}

require_known_host() {
  local host="$1"
  if ! is_one_of "${host}" "${HOSTS[@]}"; then die 64 "${host} is not a host of this cluster" "choose from: ${HOSTS[*]}"; fi
}

# Sets RECOVERY_HOST to the first of these that exists: the option --recovery-host, the only recovery host that the
# inventory allows, or this function's argument.
select_recovery_host() {
  local host="${1:-}"
  if ((${#RECOVERY_HOSTS[@]} == 1)); then host="${RECOVERY_HOSTS[0]}"; fi
  host="${OPTIONS['--recovery-host']:-${host}}"
  if [[ -z "${host}" ]]; then
    die 64 'this script needs to know which server is the recovery host' 'add --recovery-host HOST, or run bash recover.sh, which finds it'
  fi
  require_possible_recovery_host "${host}"
  use_recovery_host "${host}"
}

# Sets RECOVERY_HOST, and exits if this host is the recovery host. A server can rejoin only through another server.
select_other_recovery_host() {
  select_recovery_host ''
  if [[ "${RECOVERY_HOST}" == "${HOST}" ]]; then
    die 64 "${HOST} is the recovery host, and this script is for the other servers" 'run bash recover.sh, which chooses the script'
  fi
}

# Sets RECOVERY_HOST, and exits unless this host is the recovery host.
select_this_host_as_recovery_host() {
  select_recovery_host "${HOST}"
  if [[ "${RECOVERY_HOST}" != "${HOST}" ]]; then
    die 78 "this script runs only on the recovery host, and this is ${HOST}" "run this script on ${RECOVERY_HOST}"
  fi
}

# Exits if this bundle cannot use the given host as the recovery host.
require_possible_recovery_host() {
  local host="$1"
  if ! is_one_of "${host}" "${SERVERS[@]}"; then
    die 64 "${host} is not a server" "choose from: ${RECOVERY_HOSTS[*]}"
  elif ! is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    die 64 "this bundle can recover only on ${RECOVERY_HOSTS[*]}" "recover on ${host} ${OTHER_BUNDLE_ADVICE}, or else on ${RECOVERY_HOSTS[*]}"
  fi
}

# Sets RECOVERY_HOST and its endpoints. Also sets PLAN, the prefix in the names of the recovery directories.
# shellcheck disable=SC2034  # no script reads all of these
use_recovery_host() {
  local address
  RECOVERY_HOST="$1"
  PLAN="${CLUSTER}-${RECOVERY_HOST}-${RUN_DIGEST}" PREPARE_SCRIPT="${RECOVERY_HOST}/1-prepare.sh"
  RECOVERY_API="${API_URL_OF["${RECOVERY_HOST}"]}" RECOVERY_ETCD="${CLIENT_URL_OF["${RECOVERY_HOST}"]}"
  address="${RECOVERY_API#*://}"
  RECOVERY_MANAGER="${address%:*}:2377"
  set_rejoin_advice "${HOST}"
}

# Sets REJOIN_ADVICE to what the operator can do if a host has lost its credentials.
# shellcheck disable=SC2034  # only some scripts read it
set_rejoin_advice() {
  local host="$1"
  REJOIN_ADVICE="run on ${RECOVERY_HOST}: bash recover.sh --replace ${host} --remove-running ${host}; then on ${host}: bash recover.sh"
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then REJOIN_ADVICE="restore the credentials of ${host} from a backup archive"; fi
}

# Sets TARGET from --target. The target must be one of the given hosts, and must not be this host.
select_target_host() {
  local host
  local -a choices=()
  for host in "$@"; do
    if [[ "${host}" != "${HOST}" ]]; then choices+=("${host}"); fi
  done
  TARGET="${OPTIONS[--target]:-}"
  if ! is_one_of "${TARGET}" "${choices[@]}"; then
    die 64 "this script needs --target, to name another host to act on${TARGET:+. It cannot act on ${TARGET}}" \
      "add --target with one of: ${choices[*]}"
  fi
}
