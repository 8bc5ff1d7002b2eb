#!/usr/bin/env bash
# recover.sh: run this host's part of the recovery
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on any host, starting with host-1.
# It dry-runs this host's next script, asks for confirmation, applies it, and says where to continue.
#
# Options:
#   --yes   apply without asking
#   --status   only dry-run
#   --json   like --status, and print the result as JSON
#   --gone HOST,HOST   on the recovery host: remove hosts whose disks are lost for good. This cannot be undone
#   --join HOST,HOST   on the recovery host: join client hosts that have been cleared
#   --host HOST   which host this is, if several run on this machine
#   --recovery-host HOST   check that this is the bundle that recovers on HOST
#
# Passed on to the scripts that take them:
#   --incident N   act only on recovery number N
#   --verbose   also print every command
#   --fenced HOST,HOST   confirm that these servers are off, and will stay off until phase 4 has finished
#   --from FILE   restore this backup instead of this host's data, losing every change made since
#   --identity FILE   the age private key for an encrypted backup
#   --swarm-token-file FILE   the join token, if this machine is not in the recovery host's Swarm; - to paste it
#   --also HOST,HOST   other hosts that are permanently lost
#   --accept-divergence DB,DB   continue although the surviving nodes of these databases may hold different rows
#   --delete-database DB,DB   delete these databases if none of their nodes has survived
#   --release DB,DB   update these databases although an operation is stuck or a node has no primary
#   --connect-as USER   the database user for supporting services that have none
#
# Exit status: 0 nothing is left to do here, 3 changes are pending, 64 usage error, otherwise that of the failed script.

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly RECOVERY_API='http://192.168.104.1:3000'
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly -a API_TLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
readonly -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -A MACHINE_ID_OF=(['host-1']='' ['host-2']='' ['host-3']='')
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--yes']=''
  ['--status']=''
  ['--json']=''
  ['--gone']='HOST,HOST'
  ['--join']='HOST,HOST'
  ['--host']='HOST'
  ['--recovery-host']='HOST'
  ['--incident']='N'
  ['--verbose']=''
  ['--fenced']='HOST,HOST'
  ['--from']='FILE'
  ['--identity']='FILE'
  ['--swarm-token-file']='FILE'
  ['--also']='HOST,HOST'
  ['--accept-divergence']='DB,DB'
  ['--delete-database']='DB,DB'
  ['--release']='DB,DB'
  ['--connect-as']='USER'
)
readonly JOIN_COMMAND='bash recover.sh'
readonly -a SCRIPTS=( # SCRIPT ROLE HOST SUBJECT WHEN FLAG...
  '01-prepare-on-host-1.sh prepare host-1 host-1 always --fenced --from --identity'
  '02-restore-on-host-1.sh restore host-1 host-1 always'
  '03-rewrite-on-host-1.sh rewrite host-1 host-1 always'
  '04-start-on-host-1.sh start host-1 host-1 always'
  '05-reattach-on-host-2.sh reattach host-2 host-2 always --swarm-token-file'
  '06-reattach-on-host-3.sh reattach host-3 host-3 always --swarm-token-file'
  'if-needed/01-remove-host-2-on-host-1.sh remove host-1 host-2 if-needed --also --accept-divergence --delete-database --release --connect-as'
  'if-needed/02-remove-host-3-on-host-1.sh remove host-1 host-3 if-needed --also --accept-divergence --delete-database --release --connect-as'
  'if-needed/03-join-on-host-2.sh join host-2 host-2 if-needed --swarm-token-file'
  'if-needed/04-join-on-host-3.sh join host-3 host-3 if-needed --swarm-token-file'
  '07-verify-on-host-1.sh verify host-1 host-1 always'
)

main() {
  local row script role host subject when flags next='' pending_join=''
  start_in_bundle "$@"
  require_valid_host_options
  for row in "${SCRIPTS[@]}"; do
    read -r script role host subject when flags <<<"${row}"
    if ! is_needed "${role}" "${subject}" "${when}"; then continue; fi
    if [[ "${host}" == "${HOST}" ]]; then
      if ! is_finished_phase "${script}" "${role}"; then run_script "${script}" "${role}" "${flags}"; fi
      FINISHED+=("${script}")
      next="${pending_join}"
    else
      next="${next:-${row}}"
      # Phase 8 passes without a removed host, even if the plan expects it to join again.
      if [[ "${role}" == 'join' && "${HOST}" == "${RECOVERY_HOST}" ]] && is_removed "${subject}"; then
        pending_join="${pending_join:-${row}}"
      fi
      # Only right after this host has done its part is another one known to have work.
      if [[ -n "${LAST_APPLIED}" ]]; then break; fi
      if [[ "${role}" == 'remove' && "${subject}" == "${HOST}" ]] && is_new_machine; then hand_over "${row}"; fi
    fi
  done
  if [[ -z "${next}" ]]; then finish 0 finished 'The recovery is finished.'; fi
  hand_over "${next}"
}

require_valid_host_options() {
  local named="${OPTIONS[--gone]:-},${OPTIONS[--join]:-}"
  local host
  if [[ "${OPTIONS['--recovery-host']:-${RECOVERY_HOST}}" != "${RECOVERY_HOST}" ]]; then
    die 64 "this bundle recovers on ${RECOVERY_HOST}" "recover on ${OPTIONS['--recovery-host']} ${OTHER_BUNDLE_ADVICE}"
  fi
  if [[ "${HOST}" != "${RECOVERY_HOST}" && "${named}${OPTIONS[--from]:-}" != ',' ]]; then
    die 64 '--from, --gone and --join work only on the recovery host' "run this command on ${RECOVERY_HOST}"
  fi
  for host in ${named//,/ }; do
    if [[ "${host}" == "${HOST}" ]] || ! is_one_of "${host}" "${HOSTS[@]}"; then
      die 64 "${host} is not one of the other hosts" "the hosts are: ${HOSTS[*]}"
    fi
  done
  # A database has to drop all of its lost hosts in one update.
  if [[ -n "${OPTIONS[--gone]:-}" ]]; then
    OPTIONS[--also]="${OPTIONS[--gone]}${OPTIONS[--also]:+,${OPTIONS[--also]}}"
  fi
}

# The plan says which scripts are expected. What the operator and the restored cluster say takes precedence.
is_needed() {
  local role="$1" subject="$2" when="$3"
  if [[ "${subject}" == "${RECOVERY_HOST}" ]]; then
    # Other hosts can tell from the API that phases 1 to 4 are done.
    if [[ "${HOST}" != "${RECOVERY_HOST}" ]] && is_restore_phase "${role}" && is_cluster_up; then return 1; fi
    return 0
  fi
  case "${role}" in
    remove)
      [[ "${when}" == 'always' ]] || is_gone "${subject}" || { [[ "${subject}" == "${HOST}" ]] && is_new_machine; }
      ;;
    reattach | client-swarm)
      if is_gone "${subject}" || is_removed "${subject}"; then return 1; fi
      if [[ "${subject}" == "${HOST}" ]] && is_new_machine; then return 1; fi
      [[ "${subject}" == "${HOST}" || "${when}" == 'always' ]]
      ;;
    *) # joining as a new host
      if is_gone "${subject}"; then return 1; fi
      if [[ "${role}" == 'join' && "${subject}" != "${HOST}" ]] && is_back "${subject}"; then return 1; fi
      if [[ "${when}" == 'always' ]] || is_listed "${subject}" "${OPTIONS[--join]:-}"; then return 0; fi
      [[ "${subject}" == "${HOST}" ]] && is_removed "${HOST}"
      ;;
  esac
}

is_restore_phase() {
  local role="$1"
  is_one_of "${role}" prepare restore rewrite start
}

# Phases 1 to 4 need no dry run while the cluster that they restored is serving.
is_finished_phase() {
  local script="$1" role="$2"
  local directory="${DATA_DIR_OF["${HOST}"]}/plan-recovery"
  local run_name api_state
  if ! is_restore_phase "${role}" || [[ ! -s "${directory}/seal" ]]; then return 1; fi
  run_name=$(sed -n 's/^run //p' "${directory}/seal")
  directory+="/${run_name}"
  if [[ "${run_name}" != "${PLAN}"-* || ! -e "${directory}/started" || ! -e "${directory}/${script}.done" ]]; then
    return 1
  fi
  api_state=$(probe_api "${RECOVERY_API}" 2)
  [[ "${api_state}" == 'serving' ]]
}

is_gone() {
  local host="$1"
  is_listed "${host}" "${OPTIONS[--gone]:-}"
}

# Asks for the hosts once, when they are first needed.
is_cluster_up() {
  if [[ ! -v REGISTERED_HOSTS ]]; then REGISTERED_HOSTS=$(get_host_entries | jq -r '.[].id') || REGISTERED_HOSTS=''; fi
  [[ -n "${REGISTERED_HOSTS}" ]]
}

is_removed() {
  local host="$1"
  is_cluster_up && ! is_registered "${host}"
}

# Reads the host entries again, because this run may have removed the host.
is_back() {
  local host="$1"
  is_cluster_up && HOST_ENTRIES=$(get_host_entries) && has_joined "${host}" "${API_URL_OF["${host}"]}"
}

# Succeeds if the cluster has an entry for this host, but this machine does not have the credentials for it.
is_new_machine() {
  [[ ! -e "${DATA_DIR_OF["${HOST}"]}/generated.config.json" ]] && is_cluster_up && is_registered "${HOST}"
}

run_script() {
  local script="$1" role="$2" flags="$3"
  local flag log_before log_after status=0
  local -a arguments=()
  if [[ ! -f "${script}" ]]; then die 78 "${script} is missing" 'copy the reviewed bundle again'; fi
  for flag in --incident --verbose ${flags}; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    arguments+=("${flag}")
    if [[ -n "${OPTION_SYNTAX["${flag}"]}" ]]; then arguments+=("${OPTIONS["${flag}"]}"); fi
  done

  if ! is_confirmed "${role}"; then
    bash "${script}" "${arguments[@]}" </dev/null >&2 || status=$?
    if ((status == 0)); then return; fi
    if ((status != 3)); then finish_after_failure "${status}" "${script}"; fi
    confirm_script "${script}" "${role}"
  fi

  # A script that finds nothing to do writes no log.
  log_before=$(get_log_size)
  bash "${script}" --apply "${arguments[@]}" >&2 || finish_after_failure "$?" "${script}"
  log_after=$(get_log_size)
  if [[ "${log_after}" != "${log_before}" ]]; then LAST_APPLIED="${script}"; fi
}

get_log_size() { stat -c %s -- "${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" 2>/dev/null || echo none; }

is_status_only() { [[ -n "${OPTIONS[--status]:-}${OPTIONS[--json]:-}" ]]; }

# Phases 1 to 4 are confirmed together, because databases may be down until phase 4.
is_confirmed() {
  local role="$1"
  if is_status_only; then return 1; fi
  [[ -n "${OPTIONS[--yes]:-}" ]] || { [[ -n "${LAST_APPLIED}" ]] && is_restore_phase "${role}"; }
}

confirm_script() {
  local script="$1" role="$2"
  local question="Apply ${script}" typed
  if is_status_only; then finish 3 here "Next: ${script}, here on ${HOST}" "${script}" "${HOST}"; fi
  if [[ ! -t 0 ]]; then die 64 "cannot ask whether to apply ${script}" 'run recover.sh in a terminal, or add --yes'; fi
  if [[ "${role}" == 'prepare' ]]; then
    info 'Phases 2 to 4 follow without a pause: they set etcd/ aside, restore the snapshot and start the Control Plane.'
    info 'Cannot be undone: the restored cluster then accepts writes, and a rollback would lose them.'
    question+=' and phases 2 to 4'
  fi
  read -rp "${question} on ${HOST} now? Type yes: " typed || true
  if [[ "${typed}" != 'yes' ]]; then finish 3 here "${script} was not applied. To continue, run recover.sh again."; fi
}

finish_after_failure() {
  local status="$1" script="$2"
  finish "${status}" stopped "${script} stopped. Follow its advice, then run recover.sh again." "${script}" "${HOST}"
}

hand_over() {
  local row="$1"
  local script role host subject command='bash recover.sh' gone="${OPTIONS[--gone]:+${OPTIONS[--gone]},}"
  read -r script role host subject _ <<<"${row}"
  if is_one_of "${role}" join client-clear; then command="${JOIN_COMMAND}"; fi
  if [[ "${role}" == 'remove' && "${subject}" == "${HOST}" ]] && is_new_machine; then
    info "${DATA_DIR_OF["${HOST}"]} holds no credentials. If its disk is only unmounted, mount it and run recover.sh again."
    info "If this is a new machine, remove the old ${HOST} as follows, and then come back here."
    command+=" --gone ${HOST}"
  elif [[ "${role}" == 'client-join' ]]; then
    command+=" --join ${subject}"
  elif [[ "${host}" != "${RECOVERY_HOST}" ]]; then
    info "Only if the disk of ${host} is lost for good, run on ${RECOVERY_HOST}: bash recover.sh --gone ${gone}${host}"
  fi
  finish 0 elsewhere "Next: ${script}. Log in to ${host} (${ADDRESSES_OF["${host}"]%% *}) and run: ${command}" \
    "${script}" "${host}"
}

finish() {
  local status="$1" state="$2" text="$3" next_script="${4:-}" next_host="${5:-${HOST}}"
  if [[ -n "${OPTIONS[--gone]:-}" && "${FINISHED[*]}" == *-remove-* ]]; then
    info "If a new machine replaces ${OPTIONS[--gone]//,/ or }, run ${JOIN_COMMAND} on it now."
  fi
  info "${text}"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then
    jq -n --arg plan 'acme-host-1' --arg host "${HOST}" --arg state "${state}" --arg text "${text}" \
      --arg script "${next_script}" --arg next_host "${next_host}" --arg address "${ADDRESSES_OF["${next_host}"]%% *}" \
      '{format: "recover/1", $plan, $host, $state, $text, done: $ARGS.positional,
        next: (if $script == "" then null else {$script, host: $next_host, $address} end)}' --args -- "${FINISHED[@]}"
  fi
  exit "${status}"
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

is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Prints a field of a host entry, given as a jq path, or nothing.
get_host_field() {
  local host="$1" path="$2"
  jq -r --arg id "${host}" ".[] | select(.id == \$id) | ${path} // empty" <<<"${HOST_ENTRIES}"
}

# Reads the command line, enters this script's directory, verifies the files in it, and sets HOST.
start_in_bundle() {
  parse_options "$@"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${SELF##*/} $*"; fi
  cd -- "${SELF%/*}/"
  if [[ -f SHA256SUMS ]] && ! sha256sum --check --quiet --strict --ignore-missing SHA256SUMS >&2; then
    die 78 'files in this bundle have been changed or are incomplete' 'copy the reviewed bundle again'
  fi
  use_bundled_tools
  require_commands jq curl ip
  find_host
}

# Succeeds if the restored cluster lists a host as healthy, and that host serves the API.
has_joined() {
  local host="$1" api_url="$2"
  local state api_state
  state=$(get_host_field "${host}" .status.state)
  if [[ "${state}" != 'healthy' ]]; then return 1; fi
  api_state=$(probe_api "${api_url}")
  [[ "${api_state}" == 'serving' ]]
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

# Sets HOST to the host that this machine is, by machine ID or else by address. --host chooses among several.
find_host() {
  local matches
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    die 78 'this machine has the address of no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. A replacement machine needs the address of the host that it replaces"
  elif [[ "${HOST}" == *' '* ]]; then
    die 64 "several hosts run on this machine: ${matches}" 'choose one with --host HOST'
  elif ! is_listed "${HOST}" "${matches}"; then
    die 78 "this machine is ${matches}, not ${HOST}" "run this on ${HOST}"
  fi
}

get_hosts_by_machine_id() {
  local host actual
  local -a found=()
  actual=$(cat /etc/machine-id 2>/dev/null) || return 0
  for host in "${HOSTS[@]}"; do
    if [[ "${MACHINE_ID_OF["${host}"]:-none}" == "${actual}" ]]; then found+=("${host}"); fi
  done
  echo "${found[*]}"
}

# Names are resolved in parallel, because the name server may be down too.
get_hosts_by_address() (
  local own host address
  # Debian resolves a machine's own name to 127.0.1.1.
  own=$(ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }')
  for host in "${HOSTS[@]}"; do
    for address in ${ADDRESSES_OF["${host}"]}; do
      if get_ip_addresses "${address}" | grep -xF "${own}" >/dev/null; then echo "${host}"; fi &
    done
  done
  wait
)

# Prints the IP addresses of a host name or address.
get_ip_addresses() {
  local address="$1"
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then
    printf '%s\n' "${address}"
  else
    with_timeout 10 getent ahosts "${address}" | awk '!seen[$1]++ { print $1 }'
  fi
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

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
  exit "$((status == 1 ? 70 : status))"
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

set -euo pipefail
exec 3>&2
trap '' HUP PIPE # a dropped SSH session must not stop the recovery between two phases
SELF=$(realpath -- "$0")
FINISHED=()
LAST_APPLIED=''
declare -A OPTIONS=()
main "$@"
