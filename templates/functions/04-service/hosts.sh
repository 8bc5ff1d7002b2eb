# A script in a host's folder has that host's values at its top. These functions look up the values that are not known until
# run time: which host runs a script that all hosts share, which server is the recovery host, and which host a script acts on.
# They only choose among the hosts of the inventory. The preflight checks then test the choice against the machine and the cluster.

# Sets HOST, and the values that a script in its folder would have.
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

# Prints the host that this machine is. It runs in a subshell, so that the script's own addresses stay as they are.
find_local_host() (
  require_commands getent ip
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_own_address; fi
  identify_local_host
  echo "${HOST}"
)

# The backup scripts run on any server, and ask its own etcd and API.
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

# Takes the recovery host from --recovery-host, or else from the inventory, or else from the argument.
select_recovery_host() {
  local host="${1:-}"
  if ((${#RECOVERY_HOSTS[@]} == 1)); then host="${RECOVERY_HOSTS[0]}"; fi
  host="${OPTIONS['--recovery-host']:-${host}}"
  if [[ -z "${host}" ]]; then
    die 64 'this script has to be told the recovery host' 'add --recovery-host HOST, or run bash recover.sh, which finds it'
  fi
  require_possible_recovery_host "${host}"
  use_recovery_host "${host}"
}

# A server cannot rejoin the cluster through itself.
select_other_recovery_host() {
  select_recovery_host ''
  if [[ "${RECOVERY_HOST}" == "${HOST}" ]]; then
    die 64 "${HOST} is the recovery host, and this script is for the other servers" 'run bash recover.sh, which chooses the script'
  fi
}

select_own_recovery_host() {
  select_recovery_host "${HOST}"
  if [[ "${RECOVERY_HOST}" != "${HOST}" ]]; then
    die 78 "this script runs only on the recovery host, and this is ${HOST}" "run this script on ${RECOVERY_HOST}"
  fi
}

require_possible_recovery_host() {
  local host="$1"
  if ! is_one_of "${host}" "${SERVERS[@]}"; then
    die 64 "${host} is not a server" "choose from: ${RECOVERY_HOSTS[*]}"
  elif ! is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    die 64 "this bundle recovers on ${RECOVERY_HOSTS[*]}" "recover on ${host} ${OTHER_BUNDLE_ADVICE}, or else on ${RECOVERY_HOSTS[*]}"
  fi
}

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

# Sets TARGET to the host that --target names, which must be one of the arguments and not this host.
select_target_host() {
  local host
  local -a choices=()
  for host in "$@"; do
    if [[ "${host}" != "${HOST}" ]]; then choices+=("${host}"); fi
  done
  TARGET="${OPTIONS[--target]:-}"
  if ! is_one_of "${TARGET}" "${choices[@]}"; then
    die 64 "this script needs the host that it is to act on${TARGET:+, and cannot act on ${TARGET}}" \
      "add --target with one of: ${choices[*]}"
  fi
}
