#!/usr/bin/env bash
# if-needed/04-join-on-host-3.sh: join host-3 to the cluster as a new server (phase 6)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-3 (192.168.104.3), after 06-reattach-on-host-3.sh.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# For a new machine, or a host that was removed with if-needed/02-remove-host-3-on-host-1.sh. Any old data is set aside, not deleted.
# Cannot be undone: removing the old machine from the Swarm, and taking this one out of any other Swarm.
#
# Options:
#   --apply   make the changes
#   --swarm-token-file FILE   the join token, if this machine is not in the recovery host's Swarm; - to paste it
#   --address ADDRESS   this machine's IP address, if the inventory has another
#   --moved HOST=ADDRESS,...   the new IP addresses of other hosts
#   --incident N   act only on recovery number N
#   --verbose   also print every command; plan-recovery/log always has them
#
# Exit status: 0 done, 1 a command failed, 3 dry run passed and changes are pending, 64 usage error, 69 missing
# tool or service, 75 temporary failure (run it again), 77 not root, 78 refused.
#
# Changes, by step. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x> are known only at run time.
# @function:line is its place. Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   join_swarm:
#       docker node demote <this node>  [rarely, if this machine is in another Swarm, or has moved]  @resign_as_manager:10
#     ! docker swarm leave --force  (stops all of that Swarm's containers here)  [rarely, if this machine is in another Swarm, or has moved]  @leave_swarm:2
#       POST http://docker/swarm/join  (on Docker's socket)  @join_swarm:15
#   pin_service_here:
#       docker service update ... --constraint-add node.id==<node> control-plane_host-3  @pin_service:14
#     ! docker node demote <old node>  @pin_service:17
#     ! docker node rm --force <old node>  @pin_service:19
#   stop_service:
#       docker service scale control-plane_host-3=0  @stop_service:3
#       docker kill <container>  (of control-plane_host-3)  @kill_containers:5
#   clear_server:
#       etcdctl member remove <learner>  [rarely, if a failed join has left a learner]  @remove_stale_learner:7
#       mv {etcd,certificates,generated.config.json} $RUN_DIR/...  (into before/, overwriting nothing)  @set_aside:12
#   set_old_instances_aside:  [rarely, if a removed host joins with its old disk]
#       mv <an old instance's directory> <next to it>/.before-$RECOVERY_ID/...  @set_old_instances_aside:12
#   apply_new_address:  [rarely, if this host has moved]
#       docker service update --env-add PGEDGE_<addresses>=<new address> ... control-plane_host-3  @set_service_address:10
#   start_service:
#       docker service update --replicas 1 ... control-plane_host-3  @start_service:2
#   join_cluster:
#       POST <the API of the joining host>/v1/cluster/join  @join_cluster:10

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly HOST='host-3'
declare ADDRESS='192.168.104.3'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-3'
declare API_URL='http://192.168.104.3:3000'
declare CLIENT_URL='https://192.168.104.3:2379'
declare PEER_URL='https://192.168.104.3:2380'
readonly UNDO_SCRIPT='undo/undo-on-host-3.sh'
declare NEXT='07-verify-on-host-1.sh, on host-1 (192.168.104.1)'
readonly REJOIN_ADVICE='run on host-1: bash recover.sh --gone host-3; then on host-3: bash recover.sh'
readonly CLUSTER='acme'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
declare RECOVERY_MANAGER='192.168.104.1:2377'
readonly DOCKER_SOCKET='/var/run/docker.sock'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly -a API_TLS=()
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a SERVER_ADDRESSES=('192.168.104.1' '192.168.104.2' '192.168.104.3')
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
declare -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
declare -A PEER_URL_OF=(
  ['host-1']='https://192.168.104.1:2380'
  ['host-2']='https://192.168.104.2:2380'
  ['host-3']='https://192.168.104.3:2380'
)
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
  ['--swarm-token-file']='FILE'
)
readonly IRREVERSIBLE='removing the old machine from the Swarm, and taking this one out of any other Swarm.'

# ---- main: the preflight checks, then the steps.

preflight() {
  require_this_machine
  require_commands 'etcdctl'
  require_api_certificates
  load_host_entries
  require_free_address
  select_run_to_join
  if has_joined "${HOST}" "${API_URL}"; then
    if ! has_marker cleared; then exit_already_done; fi
    return # an interrupted run has only the verification left
  fi
  require_unregistered "${HOST}"
  require_no_join_in_progress
  report_own_old_cluster
  require_renamable_data
  require_movable_instances
  require_service_as_planned "${DATA_DIR}"
  require_synchronized_clock
  assess_swarm_membership manager
}

apply() {
  if ! is_registered "${HOST}"; then
    if [[ "${SWARM_MEMBERSHIP}" != 'member' ]]; then step "6.1a Join the Swarm of ${RECOVERY_HOST}" join_swarm; fi
    step "6.1a Check that this machine can get the image of ${SERVICE}" require_service_image
    step "6.1a Pin ${SERVICE} to this node" pin_service_here
    step "6.1a Stop ${SERVICE}" stop_service
    step "6.1b Move any old data and credentials to ${DATA_DIR}/${RUN_DIR}/before" clear_server
    # Rarely: a removed host joins with its old disk
    step '6.1b Set any old database instances aside' set_old_instances_aside
    # Rarely: this host has moved
    if is_relocating; then step "6.1c Give ${SERVICE} the address ${ADDRESS}" apply_new_address; fi
    step "6.1c Start ${SERVICE}" start_service
    step "6.1d, 6.1e Join the cluster through ${RECOVERY_API}" join_cluster "${API_URL}"
  fi
  step "6.1f Verify that ${HOST} is a healthy voting member" verify_join
  step '6.1f Check that there is room for the database instances that this host had' check_room_for_instances
}

# A host becomes a voter a few seconds before it gets its host entry. Stopping it then could lose quorum.
require_no_join_in_progress() {
  local voters
  if ! is_data_set_aside || [[ ! -d etcd/member/wal ]]; then return; fi
  load_credentials "${DATA_DIR}" || true # the certificates are enough
  if ! voters=$(get_known_voters "${PEER_URL_OF["${RECOVERY_HOST}"]}"); then
    die 75 "could not tell whether ${HOST} is already a voting member" 'run this script again in a minute'
  elif is_listed "${HOST}" "${voters}"; then
    die 75 "${HOST} is already a voting member, and is still registering" 'run this script again in a minute'
  fi
}

# The restored cluster has no entry for this host, so any cluster that it serves is the old one.
report_own_old_cluster() {
  local state
  state=$(probe_api "${API_URL}" 2)
  if [[ "${state}" == 'serving' ]]; then report_split_brain "${HOST}"; fi
}

log_in_to_restored_cluster() {
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  load_credentials "${DATA_DIR}"
}

clear_server() {
  local membership
  if has_marker cleared && log_in_to_restored_cluster; then
    membership=$(probe_membership "${HOST}")
    if [[ "${membership}" == 'learner' ]]; then remove_stale_learner "${HOST}"; fi
  fi
  if ! is_data_set_aside; then run mkdir -p -- etcd; fi # a new machine has none
  clear_host etcd certificates generated.config.json
}

verify_join() {
  log_in_to_restored_cluster
  verify_rejoined_server
  RECOVERY_ID=$(get_published_recovery_id)
  if [[ -n "${RECOVERY_ID}" ]]; then
    run write_file "${RUN_DIR}/id" <<<"${RECOVERY_ID}"
    open_gate
  fi
}

# ---- functions

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, LAST_STATE, OPTIONS, PATH, PLAN_VERIFIED_TOOLS

# == data-directory.sh

get_existing_parent() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Succeeds if one of the paths exists. They may come from patterns that have matched nothing.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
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

# == lists.sh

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

# == network.sh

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

# == options.sh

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
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "use ${flag} ${placeholder}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# == output.sh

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
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Under recover.sh, a warning is shown once, however many dry runs and scripts come across it.
warn() {
  local text="$1"
  if is_guided && grep -qsxF -- "WARNING: ${text}" /dev/fd/8; then
    debug "WARNING: ${text}"
  else
    info "WARNING: ${text}"
    add_to_summary "WARNING: ${text}"
  fi
}

# Succeeds under recover.sh, which closes the whole run with one summary. It collects that on descriptor 8.
is_guided() { [[ -n "${PLAN_GUIDED:-}" ]]; }

add_to_summary() {
  local text="$1"
  if is_guided; then printf '%s\n' "${text}" >&8 || true; fi
} 2>/dev/null

# Shows what recover.sh would say in its summary, unless it is there to say it.
advise() {
  local text="$1"
  if is_guided; then debug "${text}"; else info "${text}"; fi
}

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# == sudo.sh

# Copies standard input. For an operator who came through sudo, it puts sudo before each command that needs root, so
# that advice can be pasted. Errors and progress reports only name commands.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_commands)"
  commands+='|chmod [0-7]|install -D |rm -r?f |tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    sed -E "/^(ERROR|Retrying|Waiting)/! s/(^|[ (\"])(sudo )?(${commands})/\\1sudo \\3/g"
  fi
}

# == swarm/sudo.sh

# Prints a pattern for the commands that manage services, which need root.
get_service_commands() {
  printf '%s\n' 'systemctl |docker (config|info|kill|load|login|network|node|pull|save|secret|service|stack|swarm)\b'
}

# == time.sh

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

# Prints the output of a query. One timeout on a busy host is no reason to stop.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a probe until it prints an expected state (a regular expression), or returns 1 after that many seconds.
# Leaves the last state in LAST_STATE.
poll_until() {
  local limit="$1" subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [null]='no answer')
  started=$(get_uptime)
  until LAST_STATE=$("${@:4}") && [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; do
    LAST_STATE="${LAST_STATE:-unknown}"
    elapsed=$(($(get_uptime) - started))
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 20))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Like poll_until, but exits when the time is up.
wait_for() {
  local limit="$1" subject="$2"
  if ! poll_until "$@"; then die_waiting "${limit}" "${subject}"; fi
}

die_waiting() {
  local limit="$1" subject="$2"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" 'run this script again to keep waiting'
}

# == tools.sh

# Puts the bundle's tools first in PATH if they are exactly the reviewed ones, and sets BUNDLED_TOOLS_DIR.
use_bundled_tools() {
  local architecture expected folder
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
    require_reviewed_tools "${folder}/tools" "${architecture}" "${expected}"
    require_executable_tools "${BUNDLED_TOOLS_DIR}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Hashing takes about a second, and databases are down during phases 2 to 4. So the scripts that recover.sh runs inherit
# its result, which holds for as long as every file keeps its inode and change time.
require_reviewed_tools() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(stat -L -c '%n %d %i %s %z' -- "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  if ! found=$(cd -- "${folder}" && sha256sum -- "${architecture}"/* 2>&1) || [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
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

# Requires at least version MAJOR.MINOR of a tool, given the arguments that print it. One that prints none passes.
require_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! printf '%s\n' "${minimum}" "${version}" | sort -V -C; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of ${PATH}"
  fi
}

get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# The file utilities of GNU and uutils both work. Those of BusyBox and toybox lack options that the scripts use.
require_base_tools() {
  require_version 1.6 jq --version
  require_version 1.1 openssl version
  if ! { df --output=avail / && find / -maxdepth 0 -printf ''; } >/dev/null 2>&1; then
    die 69 'df or find lacks options that this script needs' 'install coreutils (GNU or uutils) and findutils'
  fi
}

# BusyBox's versions of these lack options that the scripts use. They would fail in ways that look like a held lock or
# a damaged file, so this comes before any other check.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'df' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at another address than the inventory gives it. The variables that hold addresses are rewritten
# when a script starts, so every later subject sees the current one, and so does the dry run's list of changes.
#
# Sets: FORMER_ADDRESS_OF, NEXT, RECORDED_MOVES
# State in plan-recovery/, on disk or in etcd: addresses

# == changes.sh

# Shows the changes that the header of a script lists for the command of one step, or for all steps.
show_changes() {
  local listing_script="$1" listed_step="${2:-}"
  local listing change
  listing=$(get_listed_changes "${listing_script}" "${listed_step}")
  if [[ -z "${listing}" ]]; then return; fi
  if has_moves; then listing=$(replace_former_addresses . <<<"${listing}"); fi
  while IFS= read -r change; do
    if [[ "${change}" =~ if\ (--[a-z-]+)\ is\ given && -z "${OPTIONS["${BASH_REMATCH[1]}"]:-}" ]]; then continue; fi
    change=$(fill_in_variables "${change}")
    print_line "    ${change}"
  done <<<"${listing}"
}

# A step that a dry run has reached is going to run, so its own conditions are printed only in a list of all steps.
get_listed_changes() {
  local script="$1" step_command="$2"
  STEP_COMMAND="${step_command}" awk '
    BEGIN { wanted = ENVIRON["STEP_COMMAND"] }
    /^$/ { exit }
    /^#   [a-z_]+:/ {
      selected = (wanted == "" || index(" " wanted " ", " " substr($2, 1, length($2) - 1) " "))
      conditions = (wanted == "" ? substr($0, index($0, ":") + 1) : "")
    }
    selected && sub(/^#     /, "") && sub(/  @[^ ]*$/, "") && !seen[$0]++ { print $0 conditions }' "${script}"
}

# Replaces each $name, and then each ${TABLE[key]}, with its value if it has one yet. Nothing is evaluated.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  # shellcheck disable=SC2016  # regular expressions
  for pattern in '\$([A-Za-z_]+)(.*)' '\$\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-${BASH_REMATCH[0]%"${BASH_REMATCH[2]}"}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
}

# == new-addresses.sh
# A host may have another IP address than the inventory gives it. The variables that hold its address are then
# rewritten when a script starts, so that no other function needs to know.
#
# Moves come from --address and --moved, from the cluster's host entries, and from plan-recovery/addresses, where each
# script records those that it knows as HOST FORMER_ADDRESS NEW_ADDRESS.

# Applies the moves recorded in the first of these data directories that has any, and then those in the options.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # A bundle that was compiled after the move already has the new address.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then move_host "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that record moves read it
  RECORDED_MOVES=$(if has_moves; then list_moves; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_move "${move%%=*}" "${move#*=}"
    move_host "${move%%=*}" "${move#*=}"
  done
}

require_valid_move() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "on ${host}, ip -o address lists its own"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory knows ${host} by its name, ${known%% *}" "point that name at ${address}, and leave out the option"
  elif ! is_same_family "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Hosts that shared an address may move together.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Rewrites those of the host's address variables that this script has.
move_host() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  if [[ -v NEXT ]]; then NEXT="${NEXT/"${host} (${current})"/"${host} (${address})"}"; fi
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

# Takes the other servers' addresses from the API's host entries. The entry of one that is down may predate its move.
learn_new_addresses() {
  local host_entries="$1"
  local entries host state addresses known
  entries=$(jq -r '.[] | "\(.id) \(.status.state) \(.peer_addresses // [] | join(" "))"' <<<"${host_entries}")
  while read -r host state addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then move_host "${host}" "${addresses%% *}"; fi
  done <<<"${entries}"
}

# A host name follows its host by itself.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_family "${addresses%% *}" "${known%% *}"
}

record_new_addresses() {
  local moves
  if ! has_moves && [[ -z "${RECORDED_MOVES}" ]]; then return 0; fi
  moves=$(list_moves)
  if [[ "${moves}" != "${RECORDED_MOVES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_moves() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Succeeds if this host's files may hold another address than it has. --address may also name the inventory's.
is_relocating() { has_moved "${HOST}" || [[ -n "${OPTIONS[--address]:-}" ]]; }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host that has moved.
list_moves() {
  local host
  for host in $(printf '%s\n' "${!FORMER_ADDRESS_OF[@]}" | sort); do
    echo "${host} ${FORMER_ADDRESS_OF["${host}"]} ${ADDRESSES_OF["${host}"]%% *}"
  done
}

# Copies standard input, with the new address of each moved host on the lines that match a pattern.
replace_former_addresses() {
  local line_pattern="$1"
  local host former boundary program=''
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}" boundary='[^0-9A-Za-z.-]'
    if [[ "${former}" == *:* ]]; then boundary='[^0-9A-Za-z.:]'; fi
    program+="/${line_pattern}/s/(^|${boundary})${former//./\\.}(${boundary}|\$)/\\1${ADDRESSES_OF["${host}"]%% *}\\2/g;"
  done
  sed -E "${program}"
}

# == translation.sh
# Behind one-to-one NAT, a host's address is on none of its interfaces. That looks exactly like a wrong or a moved
# machine, so the operator lists such addresses in /etc/plan-nat-addresses.

list_translated_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || true; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address is on an interface of this machine, or is translated to one.
is_own_address() {
  local address="$1"
  local translated ip_address
  if has_address "${address}"; then return 0; fi
  translated=$(list_translated_addresses)
  if [[ -z "${translated}" ]]; then return 1; fi
  for ip_address in $(get_ip_addresses "${address}" || true); do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

describe_declaring_translation() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# The scripts reach this host's own API and etcd at its address, and not every router sends such connections back.
# While the Control Plane is stopped, a refused connection is the sign that this one does.
require_hairpin() {
  local status=0 timed_out=124
  is_listening "${API_URL}" || status="$?"
  if ((status == timed_out)) || { ((status != 0)) && is_listening "127.0.0.1:${API_URL##*:}"; }; then
    die 75 "this machine cannot reach itself at ${API_URL}, although /etc/plan-nat-addresses lists that address" \
      "if ${HOST} has moved, correct that file. Otherwise enable hairpin NAT on the router, or run (until the next reboot): ip address add ${ADDRESS} dev lo"
  fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for work on data that no cluster serves.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: HOST_ENTRIES, REGISTERED_HOSTS

# == api.sh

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

# Prints the result of a jq program on the body of a GET. Fails if there is none, and logs why.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result
  body=$(api_get "${path}") || return
  if ! result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 1
  fi
  printf '%s\n' "${result}"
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
get_host_entries() { api_query /v1/hosts -c '.hosts | arrays'; }

# Sets HOST_ENTRIES, for is_registered and get_host_field.
load_host_entries() {
  if ! HOST_ENTRIES=$(get_host_entries); then
    die 75 "the API at ${RECOVERY_API} does not list the hosts" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  REGISTERED_HOSTS=$(jq -r '.[].id' <<<"${HOST_ENTRIES}")
  learn_new_addresses "${HOST_ENTRIES}"
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Prints a field of a host entry, given as a jq path, or nothing.
get_host_field() {
  local host="$1" path="$2"
  jq -r --arg id "${host}" ".[] | select(.id == \$id) | ${path} // empty" <<<"${HOST_ENTRIES}"
}

wait_for_healthy_hosts() {
  local now
  now=$(date +%s)
  if ! poll_until "${DEADLINE_FRESH}" 'healthy hosts' healthy probe_hosts "${now}" "$@"; then
    die 75 "timed out after ${DEADLINE_FRESH} s waiting for healthy hosts: ${LAST_STATE}" \
      'check that the host is up and its clock is right, run bash recover.sh there, then run this script again'
  fi
}

# Prints `healthy`, or the first of the hosts that is not. A dead host is still listed as healthy for 30 s, so each
# must also answer itself, or have reported since the given Unix time.
probe_hosts() {
  local since="$1"
  local statuses host state updated_at reported api_state
  statuses=$(get_host_entries | jq -r '.[] | "\(.id) \(.status.state) \(.status.updated_at)"') || statuses=''
  for host in "${@:2}"; do
    read -r _ state updated_at < <(grep "^${host} " <<<"${statuses}" || true) || state='unknown'
    if [[ "${state}" != 'healthy' ]]; then
      echo "${host} is ${state}"
      return
    fi
    if reported=$(date -d "${updated_at}" +%s) && ((reported > since)); then continue; fi
    api_state=$(probe_api "${API_URL_OF["${host}"]:-}" 2)
    if [[ "${api_state}" != 'serving' ]]; then
      echo "${host} has not reported since ${updated_at}"
      return
    fi
  done
  echo healthy
}

# The Control Plane lists a host whose clock is 30 s off as unreachable.
require_synchronized_clock() {
  local header remote_time local_time skew
  header=$(api_request 5 -o /dev/null -D - "${RECOVERY_API}/v1/version" | sed -n 's/\r$//; s/^[Dd]ate: //p') || true
  if [[ -z "${header}" ]]; then die 75 "${RECOVERY_API} does not answer" 'run this script again in a minute'; fi
  remote_time=$(date -d "${header}" +%s)
  local_time=$(date +%s)
  skew=$((remote_time - local_time))
  if ((${skew#-} > 15)); then
    die 78 "the clocks of ${HOST} and ${RECOVERY_HOST} differ by ${skew#-} s" \
      'synchronize them, then run this script again'
  fi
}

require_api_certificates() {
  local argument
  for argument in "${API_TLS[@]}"; do
    if [[ "${argument}" == /* && ! -s "${argument}" && ! -s "${SCRATCH}/backup/files${argument}" ]]; then
      die 78 "${argument}, which is needed to call the API, is missing" 'copy it to this machine'
    fi
  done
}

# == etcd-client.sh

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

# Prints voter, learner, absent or unknown.
probe_membership() {
  local host="$1"
  local entry role
  if entry=$(get_members_of "${host}" 2>/dev/null); then
    read -r _ _ role _ <<<"${entry}"
    echo "${role:-absent}"
  else
    echo unknown
  fi
}

# Removes what a failed join has left in the member list, because it blocks every later join.
remove_stale_learner() {
  local host="$1"
  local ids id
  ids=$(get_members_of "${host}" | awk '$3 == "learner" { print $1 }')
  # Rarely: a failed join has left a learner
  # Change: etcdctl member remove <learner>
  for id in ${ids}; do run etcdctl_timed member remove "${id}"; done
}

report_fault_tolerance() {
  local count state
  count=$(get_voters | wc -l)
  state="${count} of ${#SERVERS[@]} servers are voting members; the cluster tolerates the loss of $(((count - 1) / 2))"
  advise "${state}"
  add_to_summary "Cluster: ${state}"
  if ((count == 2)); then
    warn 'with two voting members, stopping either loses quorum. Add a third as soon as you can'
  fi
}

# == members.sh

# Without quorum nobody can log in to etcd, but its HTTP endpoints need only a client certificate.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Prints the voters that a member knows, separated by commas. The peer port answers with or without a leader.
get_known_voters() {
  local peer_url="$1"
  etcd_http_request 5 --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: DOCKER_INFO, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
# State in plan-recovery/, on disk or in etcd: machine-id

# == credentials.sh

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

# == machine.sh

# Requires that this machine is HOST, and has the tools that every script needs.
require_this_machine() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_service_manager
  require_host_address
  require_machine_id
}

require_host_address() {
  local translation
  if has_address "${ADDRESS}"; then return; fi
  if ! is_own_address "${ADDRESS}"; then
    translation=$(describe_declaring_translation "${ADDRESS}")
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of its own (ip -o address). ${translation}"
  fi
  require_hairpin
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

record_machine_id() {
  if [[ -n "${MACHINE_ID}" ]]; then run write_file plan-recovery/machine-id </etc/machine-id; fi
}

# == swarm/docker.sh

# Runs a Docker command. For a minute after it loses managers, a Swarm answers late or with errors, so this retries
# unless the command has taken effect.
# Docker's exit status does not tell a permanent error from a temporary one; only its message does.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}"
  local output error deadline now spec_before LAST_STATE reported=''
  spec_before=$(get_spec_before_update "$@")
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
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" \
      'done|repeatable' probe_docker_result "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# For probes. Docker itself takes 20 s to give up on finding a leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# Sets DOCKER_INFO. Asking can take 20 s while the Swarm has no leader, so the answer is kept.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

get_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

# Prints the newest container of this host's service as JSON, or nothing if there is none.
get_latest_container() {
  local id container
  for _ in 1 2 3 4 5; do # Swarm may replace it between the two commands
    id=$(docker_retry ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}")
    if [[ -z "${id}" ]]; then return; fi
    if container=$(docker_once inspect "${id}" 2>&1); then
      jq -c '.[0]' <<<"${container}"
      return
    fi
  done
  die 75 "could not inspect container ${id}: ${container}" 'run this script again in a minute'
}

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# == swarm/gate.sh

# Prints nothing unless the service is gated.
get_saved_restart_delay() {
  local service="$1"
  get_service_spec "${service}" '.Labels["plan.recovery.env"]'
}

# Updates a service with the given options, and removes its gate if it has one.
release_service() {
  local service="$1"
  local saved_delay saved_mode limits limit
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
    limits=$(get_service_spec "${service}" '.Labels["plan.recovery.limits"]')
    if [[ -n "${limits}" ]]; then changes+=(--label-rm plan.recovery.limits); fi
    for limit in ${limits}; do changes+=("--${limit%=*}" "${limit#*=}"); done
  fi
  run docker_retry service update "${changes[@]}" --detach "${service}"
}

# == swarm/installation.sh
# How the Control Plane is installed on this host: its version and the files that it reads.

# Reads paths inside a container, and prints where its mounts put them on this host.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# == swarm/new-address.sh

apply_new_address() { set_service_address "${HOST}" "${SERVICE}"; }

# The Control Plane advertises the addresses in its environment to etcd, and puts them into its certificate.
set_service_address() {
  local host="$1" service="$2"
  local settings setting
  local -a changes=()
  settings=$(get_service_spec "${service}" '.TaskTemplate.ContainerSpec.Env[]?' | jq_readdress_environment -Rnr \
    --arg former "${FORMER_ADDRESS_OF["${host}"]:-}" --arg address "${ADDRESSES_OF["${host}"]%% *}")
  if [[ -z "${settings}" ]]; then return 0; fi
  for setting in ${settings}; do changes+=(--env-add "${setting}"); done
  # Change: docker service update --env-add PGEDGE_<addresses>=<new address> ... ${service}
  run docker_retry service update --detach "${changes[@]}" "${service}"
}

# A Swarm node keeps the address with which it joined, even through a revival. It may be on a network that has not changed.
has_stale_swarm_address() {
  local address docker_root
  is_relocating || return 1
  address=$(get_docker_info .Swarm.NodeAddr)
  if [[ -z "${address}" ]]; then
    docker_root=$(get_docker_info .DockerRootDir)
    address=$(jq -r 'first(.AdvertiseAddr, .LocalAddr | select(. != ""))' "${docker_root}/swarm/docker-state.json") \
      || return 1
    if [[ "${address}" =~ ^\[(.*)\]|^([0-9.]+): ]]; then address="${BASH_REMATCH[1]}${BASH_REMATCH[2]}"; fi
  fi
  is_ip_address "${address}" && ! is_own_address "${address}"
} 2>/dev/null

leave_swarm() {
  # Irreversible: docker swarm leave --force (stops all of that Swarm's containers here)
  run docker_retry swarm leave --force
}

# == swarm/placement.sh

# Prints the node ID in a service's constraints, or nothing.
get_pinned_node() {
  local service="$1"
  get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id'
}

# Pins a service to the node of a replacement machine, and drops the node that it replaces.
pin_service() {
  local service="$1" node="$2"
  local old_node constraints constraint
  local -a changes=()
  old_node=$(get_pinned_node "${service}")
  if [[ "${old_node}" == "${node}" ]]; then return; fi
  constraints=$(get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]?')
  while IFS= read -r constraint; do # a new node has none of the old one's labels, and may have another name
    if [[ "${constraint// /}" =~ ^node\.(id|hostname|labels\..*)== ]]; then
      changes+=(--constraint-rm "${constraint}")
    fi
  done <<<"${constraints}"
  # Change: docker service update ... --constraint-add node.id==<node> ${service}
  run docker_retry service update --detach "${changes[@]}" --constraint-add "node.id==${node}" "${service}"
  if [[ -n "${old_node}" ]]; then # a new Swarm does not know it
    # Irreversible: docker node demote <old node>
    run docker_once node demote "${old_node}" || true
    # Irreversible: docker node rm --force <old node>
    run docker_once node rm --force "${old_node}" || true
  fi
}

# == swarm/repetition.sh
# A Docker command that has timed out may still have taken effect. Most can simply be repeated, but a second --force
# restarts a service again, a second --constraint-add adds a duplicate, and the others here fail the second time.

# Prints the spec of a service if this command is an update of it that must not be repeated.
get_spec_before_update() {
  if [[ "$*" == 'service update '* ]] && { is_one_of --force "$@" || is_one_of --constraint-add "$@"; }; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Prints done if a failed Docker command has taken effect, repeatable if it may be run again, or unknown.
probe_docker_result() {
  local spec_before="$1" command="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old')
  elif [[ "${command}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"')
  elif [[ "${command}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null')
  elif [[ "${command}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false)
  elif [[ "${command}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true)
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) echo unknown ;;
  esac
} 2>/dev/null

# Prints one answer if a service exists and the other if it does not, or nothing if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  fi
}

# == swarm/service.sh

require_service_manager() { require_commands 'docker'; }

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Requires the inventory's data directory and ports: on other ports, a healthy cluster looks like a lost one.
require_service_as_planned() {
  local container sources environment config
  container=$(get_latest_container)
  if [[ -z "${container}" ]]; then return; fi
  sources=$(jq -r '.Mounts[].Source' <<<"${container}")
  if ! has_data_dir_among "${sources}"; then
    die 78 "${SERVICE} does not mount ${DATA_DIR}, only: ${sources}" 'correct the inventory, and compile again'
  fi
  environment=$(jq -r '.Config.Env[]' <<<"${container}")
  config=$(get_config_path "${container}")
  require_planned_ports "${SERVICE}" "${environment}" "${config}"
}

# Compares the ports that NAME=VALUE lines or else a configuration file set with those in the inventory.
require_planned_ports() {
  local subject="$1" environment="$2" config="$3"
  local key variable port
  local -A planned=([http.port]="${API_URL##*:}")
  local -A purpose=([http.port]='its API' [etcd_server.client_port]='etcd' [etcd_server.peer_port]='its etcd peers')
  if is_one_of "${HOST}" "${SERVERS[@]}"; then
    planned+=([etcd_server.client_port]="${CLIENT_URL##*:}" [etcd_server.peer_port]="${PEER_URL##*:}")
  fi
  for key in "${!planned[@]}"; do
    variable="PGEDGE_${key/./__}"
    port=$(sed -n "s/^${variable^^}=//p" <<<"${environment}" | tail -n 1)
    if [[ -z "${port}" && -f "${config}" ]]; then port=$(jq -r ".${key} // empty" "${config}" 2>/dev/null) || port=''; fi
    if [[ -n "${port}" && "${port}" != "${planned["${key}"]}" ]]; then
      die 78 "${subject} serves ${purpose["${key}"]} on port ${port}, not ${planned["${key}"]}" \
        'correct the inventory, and compile again'
    fi
  done
}

# Prints where a container's configuration file is on this host, or nothing.
get_config_path() {
  local container="$1"
  local path mounts
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}")
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}")
  map_container_paths "${mounts}" <<<"${path}"
}

has_data_dir_among() {
  local sources="$1"
  local data_dir source resolved
  data_dir=$(realpath -m -- "${DATA_DIR}")
  while IFS= read -r source; do
    if resolved=$(realpath -m -- "${source}") && [[ "${data_dir}/" == "${resolved%/}/"* ]]; then return 0; fi
  done <<<"${sources}"
  return 1
}

# Stops this host's Control Plane and keeps it stopped, even across a reboot, until start_service.
stop_service() {
  # Change: docker service scale ${SERVICE}=0
  run docker_retry service scale --detach "${SERVICE}=0"
  wait_for "${DEADLINE_STOP}" "the tasks of ${SERVICE} to stop" stopped cancel_tasks
  kill_containers
}

# While Swarm replaces a task, it can miss that the service was scaled down, and would start the task 5 s later.
cancel_tasks() {
  local tasks
  tasks=$(docker_once service ps -q -f desired-state=running -f desired-state=ready "${SERVICE}") || return
  if [[ -z "${tasks}" ]]; then
    echo stopped
  else
    run docker_once service scale --detach "${SERVICE}=0"
    echo scheduled
  fi
}

# Without quorum the Control Plane ignores SIGTERM. etcd is crash-safe.
kill_containers() {
  local containers id
  containers=$(get_containers)
  # Change: docker kill <container> (of ${SERVICE})
  for id in ${containers}; do run docker_once kill "${id}" || true; done # it may have just exited
  wait_for "${DEADLINE_STOP}" "the container of ${SERVICE} to stop" stopped get_service_state
}

# An earlier recovery may have left a gate on it.
# Change: docker service update --replicas 1 ... ${SERVICE}
start_service() { release_service "${SERVICE}" --replicas 1; }

# == swarm/readdress-environment.jq

# Reads a Control Plane's NAME=VALUE lines, and prints those that change when it moves from $former to $address.
jq_readdress_environment() {
  jq '
    ([inputs | capture("^(?<key>PGEDGE_((PEER|CLIENT)_ADDRESSES|IPV4_ADDRESS))=(?<value>.*)") | .value /= ","]
      | from_entries) as $old
    | $old | map_values(map(if IN($former, $old.PGEDGE_PEER_ADDRESSES[0]) then $address else . end))
    | .PGEDGE_PEER_ADDRESSES //= [$address]
    | to_entries[] | select(.value != $old[.key]) | "\(.key)=\(.value | join(","))"' "$@"
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.
#
# Sets: RECOVERY_ID, RUN_DIR
# State in $RUN_DIR: attempt, before, id
# State in plan-recovery/, on disk or in etcd: joined

# == progress.sh
# Works out where a recovery stands on this host, from the files in its directory. Any one trace of a stage proves it,
# so a file that someone has deleted does not turn the recovery back. The files of earlier releases count too.

# Prints the state of the recovery in a directory: how it was given up, or else its stage.
#   quorum-intact   it replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local directory="$1"
  if [[ -e "${directory}/quorum-intact" ]]; then
    echo quorum-intact
  elif [[ -e "${directory}/superseded" ]]; then
    echo superseded
  elif has_any_file "${directory}"/undo-on-*.done || [[ "${directory##*/}" == *.undone* ]]; then
    echo rolled-back
  elif [[ -e "${directory}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${directory}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was given up later.
#   on the recovery host   none, begun, restored, started (it may have accepted writes), finished
#   on any other host      none, begun, cleared (it has given up its old membership), rejoined
get_recovery_stage() {
  local directory="$1"
  if has_any_file "${directory}"/{*-verify-on-*.done,closed}; then
    echo finished
  elif has_any_file "${directory}"/{started,*-start-on-*.done} || has_opened_own_gate "${directory}"; then
    echo started
  elif has_any_file "${directory}"/{*{reattach,join,clear,restart}-on-*.done,returned}; then
    echo rejoined
  elif [[ -e "${directory}/cleared" ]]; then
    echo cleared
  elif has_any_file "${directory}"/{before/etcd,*-{restore,rewrite}-on-*.done}; then
    echo restored
  elif has_any_file "${directory}"/{id,before,*-prepare-on-*.done}; then
    echo begun
  else
    echo none
  fi
}

# Only the recovery host has the file `source`.
has_opened_own_gate() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}")
  is_one_of "${state}" "$@"
}

is_abandoned() { is_in_state rolling-back rolled-back superseded quorum-intact; }

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it, and record progress in it.

# A marker is an entry of RUN_DIR that records one fact. To learn how far a recovery has come, use get_recovery_state.
has_marker() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

set_marker() {
  local name="$1"
  run touch -- "${RUN_DIR}/${name}"
  run sync -- "${RUN_DIR}"
}

exit_already_done() {
  if is_guided; then info 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

# Sets RUN_DIR to this plan's latest recovery on this host, or to its first.
select_latest_run() {
  local directory latest=1
  for directory in "plan-recovery/${PLAN}"-*; do
    if [[ "${directory#"plan-recovery/${PLAN}-"}" =~ ^[1-9][0-9]*$ ]] && ((BASH_REMATCH[0] > latest)); then
      latest="${BASH_REMATCH[0]}"
    fi
  done
  RUN_DIR="plan-recovery/${PLAN}-${latest}"
}

select_next_run() { RUN_DIR="plan-recovery/${PLAN}-$((${RUN_DIR##*-} + 1))"; }

require_no_partial_rollback() {
  if is_in_state rolling-back; then
    die 78 'a rollback was interrupted on this host' "finish it: run ${UNDO_SCRIPT} again"
  fi
}

# Begins a recovery under a new ID, unless it has begun. PLAN-N alone can repeat on a rebuilt machine.
begin_own_run() {
  local suffix
  if has_marker id; then
    RECOVERY_ID=$(<"${RUN_DIR}/id")
  else
    suffix=$(openssl rand -hex 6)
    RECOVERY_ID="${RUN_DIR##*/}.${suffix}"
  fi
  begin_run
}

is_current_run() { has_marker id && [[ "$(<"${RUN_DIR}/id")" == "${RECOVERY_ID}" ]] && ! is_abandoned; }

# Makes RUN_DIR the directory of RECOVERY_ID. Earlier recoveries can no longer be resumed or rolled back.
begin_run() {
  local directory suffix
  if is_current_run; then return; fi
  if has_marker id; then
    suffix=$(openssl rand -hex 4)
    run mv -T -- "${RUN_DIR}" "${RUN_DIR}.earlier.${suffix}"
  fi
  for directory in plan-recovery/*-*; do # not snapshots/, which may hang
    if [[ "${directory}" != "${RUN_DIR}" && (-e "${directory}/id" || -d "${directory}/before") ]]; then
      run touch -- "${directory}/superseded"
    fi
  done
  run mkdir -p -- "${RUN_DIR}"
  run write_file "${RUN_DIR}/id" <<<"${RECOVERY_ID}"
}

open_gate() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run sync -- plan-recovery/joined
}

get_published_recovery_id() { etcdctl_timed get --print-value-only plan-recovery; }

# == set-aside.sh
# A recovery deletes no data. What it replaces goes to RUN_DIR/before, from where a rollback puts it back.

# Moves entries of the data directory into RUN_DIR. What was set aside first is never overwritten.
set_aside() {
  local name target attempt
  for name in "$@"; do
    if [[ ! -e "${name}" ]]; then continue; fi
    target="${RUN_DIR}/before" attempt=0
    while [[ -e "${target}/${name}" ]]; do
      attempt=$((attempt + 1))
      target="${RUN_DIR}/attempt-${attempt}"
    done
    run mkdir -p -- "${target}"
    # Change: mv ${name} ${RUN_DIR}/... (into before/, overwriting nothing)
    run mv -T -- "${name}" "${target}/${name}"
  done
}

is_data_set_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.
#
# State in plan-recovery/, on disk or in etcd: snapshots

# == archive.sh
# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db.
# A bare etcd snapshot is a backup too, but holds no certificates or configuration.

# Prints the archives that this host has written, newest first. They are ordered by the sequence number that ends
# their names, because the clock may have been wrong.
list_archives() {
  local candidate
  for candidate in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${candidate}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${candidate}"
    fi
  done | sort -rn | cut -f 2-
}

# == files.sh
# The files that the Control Plane needs outside its data directory. They come from this machine, or else from this
# host's archive.

# Prints values that the opened backup has recorded about the running Control Plane, given as a jq filter. Bare
# snapshots and archives of earlier releases have none.
get_recorded() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

# == share.sh
# Backups may be on a network share, which the outage that took the servers can take too.

# Fails if the file system of a path does not answer within 3 s, where any other access would block for good. The
# path need not exist. Unlike a file's attributes, the statistics of a file system are never cached.
is_responding() {
  local path="$1"
  local status=0 killed=137
  timeout --signal=KILL 3 stat -f -- "${path}" || status="$?"
  ((status != killed))
} >/dev/null 2>&1

# == version.sh
# The Control Plane's version. A newer release migrates the data in etcd for good, and an older one cannot read it.

# Prints the version of the Control Plane at an API URL, or "unknown".
get_api_version() {
  local url="$1"
  api_request 5 -f "${url}/v1/version" | jq -ner 'input.version | strings' 2>/dev/null || echo unknown
}

# Prints a number that orders minor releases, or 0 for a development build.
get_release_number() {
  local version="$1"
  if [[ "${version}" =~ ^v?([0-9]+)\.([0-9]+) ]]; then
    echo "$((10#${BASH_REMATCH[1]} * 1000 + 10#${BASH_REMATCH[2]}))"
  else
    echo 0
  fi
}

# Refuses a Control Plane of an older release than the one that wrote the data, and warns about any other difference.
require_compatible_version() {
  local subject="$1" actual="$2" origin="$3" expected="$4"
  local actual_number expected_number
  actual_number=$(get_release_number "${actual}")
  expected_number=$(get_release_number "${expected}")
  if ((expected_number == 0 || actual_number == expected_number)); then
    return
  elif ((actual_number == 0)); then
    warn "could not verify that ${subject} has Control Plane ${expected}, like ${origin}: its version is ${actual}"
  elif ((actual_number > expected_number)); then
    warn "${subject} has Control Plane ${actual}, but ${origin} has ${expected}: starting it upgrades the data for good"
  else
    die 78 "${subject} has Control Plane ${actual}, but ${origin} has the newer ${expected}" \
      "change it to ${expected}, then run this script again"
  fi
}

# Requires that the Control Plane at an API URL can join the recovered cluster.
require_joinable_version() {
  local url="$1"
  local actual expected
  actual=$(get_api_version "${url}")
  expected=$(get_api_version "${RECOVERY_API}")
  require_compatible_version "${url}" "${actual}" "${RECOVERY_HOST}" "${expected}"
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# Sets: DOCKER_INFO, SWARM_MANAGER, SWARM_MEMBERSHIP, SWARM_NODE, SWARM_SETTINGS, SWARM_TOKEN
# State in plan-recovery/, on disk or in etcd: snapshots

# == membership.sh

# Finds out whether this machine is in the recovery host's Swarm, and sets SWARM_MEMBERSHIP to member, foreign or
# none. If it has to join, this also reads the join token for the given role.
assess_swarm_membership() {
  local role="$1"
  poll_until "${DEADLINE_SWARM}" "Docker to reconnect to ${RECOVERY_HOST}" 'member .*|foreign|none|locked|error' \
    probe_swarm_membership || true
  read -r SWARM_MEMBERSHIP SWARM_NODE <<<"${LAST_STATE}"
  debug "Swarm membership: ${SWARM_MEMBERSHIP} ${SWARM_NODE}"
  case "${SWARM_MEMBERSHIP}" in
    member) ;;
    foreign | none) require_swarm_token "${role}" ;;
    locked) die 78 "this machine's Swarm is locked" 'docker swarm unlock, then run this script again' ;;
    *)
      die 75 "Docker has not reconnected to the Swarm of ${RECOVERY_HOST}: its state is ${SWARM_MEMBERSHIP}" \
        'systemctl restart docker, wait a minute, then run this script again. If that does not help: docker swarm leave --force'
      ;;
  esac
}

# Compares node IDs rather than addresses, because the Swarm may use another network than etcd. While Docker
# reconnects, its list of managers is incomplete, so a missing recovery host does not prove that it is another Swarm.
probe_swarm_membership() {
  local node_state manager known_managers
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || DOCKER_INFO='{}'
  printf '%s\n' "${DOCKER_INFO}" >"${SCRATCH}/docker-info" # for join_swarm, because asking can take 20 s
  node_state=$(get_docker_info .Swarm.LocalNodeState)
  manager=$(get_host_field "${RECOVERY_HOST}" .cohort.member_id)
  known_managers=$(get_docker_info '.Swarm.RemoteManagers[]?.NodeID')
  if [[ "${node_state}" == 'inactive' ]]; then
    echo none
  elif has_stale_swarm_address; then
    echo foreign
  elif is_one_of "${node_state}" active pending && is_listed "${manager}" "${known_managers}"; then
    get_docker_info '"member \(.Swarm.NodeID)"'
  elif is_only_manager || has_foreign_swarm_certificate; then
    echo foreign
  else
    echo "${node_state:-unknown}"
  fi
}

# A second revival, made here, forks the Swarm and keeps its certificates. Docker counts managers only under a leader.
is_only_manager() {
  jq -e '.Swarm | .ControlAvailable and .Managers == 1 and [.RemoteManagers[]?.NodeID] == [.NodeID]' \
    <<<"${DOCKER_INFO}" >/dev/null
}

has_foreign_swarm_certificate() {
  local docker_root own_id port remote_id
  docker_root=$(get_docker_info .DockerRootDir)
  own_id=$(get_swarm_id <"${docker_root}/swarm/certificates/swarm-node.crt") || true
  port=$(get_swarm_settings | jq '.managerPort // 2377')
  remote_id=$(with_timeout 10 openssl s_client -connect "${RECOVERY_MANAGER%:*}:${port}" </dev/null | get_swarm_id) \
    || true
  [[ -n "${own_id}" && -n "${remote_id}" && "${own_id}" != "${remote_id}" ]]
} 2>/dev/null

get_swarm_id() { openssl x509 -noout -subject -nameopt multiline | sed -n 's/^ *organizationName *= *//p'; }

# Sets SWARM_TOKEN from --swarm-token-file, or asks for it. A dry run does not read a pipe or a terminal.
# Given Docker's whole join command, it also takes SWARM_MANAGER from it: the Swarm may use another network or port.
require_swarm_token() {
  local role="$1"
  local file="${OPTIONS['--swarm-token-file']:-}" how="on ${RECOVERY_HOST}, run: docker swarm join-token ${role}"
  SWARM_TOKEN=''
  if is_dry_run && [[ "${file:--}" == '-' || -p "${file}" ]]; then
    info "You will need the Swarm's join token. To get it, ${how}"
    return
  elif [[ "${file}" == '-' ]] || [[ -z "${file}" && -t 0 ]]; then
    info "Paste the line with the Swarm's join token (${how}):"
    read -rs SWARM_TOKEN || true
  elif [[ -r "${file}" ]]; then
    SWARM_TOKEN=$(<"${file}")
  fi
  if [[ ! "${SWARM_TOKEN}" =~ (SWMTKN-[A-Za-z0-9-]+)(\ +([^[:space:]]+:[0-9]+))? ]]; then
    die 64 "the Swarm's join token is required${file:+, and ${file} does not contain one}" \
      "${how}; then add --swarm-token-file FILE here, or - to paste it"
  fi
  SWARM_TOKEN="${BASH_REMATCH[1]}"
  SWARM_MANAGER="${BASH_REMATCH[3]}"
}

# This calls Docker's socket, because its CLI takes the token only as an argument, which any user can read.
join_swarm() {
  local error
  DOCKER_INFO=$(<"${SCRATCH}/docker-info")
  load_swarm_settings
  if [[ -z "${SWARM_MANAGER}" ]]; then
    SWARM_MANAGER="${RECOVERY_MANAGER%:*}:$(get_swarm_setting '.managerPort // 2377')"
  fi
  build_join_request >"${SCRATCH}/swarm-join"
  # Rarely: this machine is in another Swarm, or has moved
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    resign_as_manager
    leave_swarm
  fi
  # Change: POST http://docker/swarm/join (on Docker's socket)
  run http_request "${DEADLINE_SWARM}" -S --unix-socket "${DOCKER_SOCKET}" -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/swarm-join" http://docker/swarm/join
  error=$(<"${SCRATCH}/output")
  if [[ -z "${error}" ]]; then return; fi
  # Docker reports an error after 20 s, but keeps trying. After a refusal, it is in no Swarm.
  poll_until "${DEADLINE_SWARM}" 'Docker to join the Swarm' 'member .*|none|error' probe_swarm_membership || true
  if [[ "${LAST_STATE}" != member* ]]; then
    die 75 "could not join the Swarm at ${SWARM_MANAGER}: ${error}" \
      "give the whole line with the token and the manager's address, and check ports ${SWARM_MANAGER##*:} and 7946; or run docker swarm join yourself. Then run this script again"
  fi
}

# A new machine listens on the same port as the manager.
build_join_request() {
  local address='' listen_address port data_path_address
  # Without an address, Docker advertises the one from which it reaches the manager.
  if [[ "${SWARM_MANAGER%:*}" == "${RECOVERY_MANAGER%:*}" ]]; then address=$(get_advertise_address); fi
  port=$(get_swarm_setting ".listenPort // ${SWARM_MANAGER##*:}")
  listen_address=$(get_kept_address listenAddress)
  listen_address=$(join_host_port "${listen_address:-0.0.0.0}" "${port}")
  data_path_address=$(get_kept_address dataPathAddress)
  jq -R --arg listen "${listen_address}" --arg own "${address}" --arg data "${data_path_address}" \
    --arg remote "${SWARM_MANAGER}" '{ListenAddr: $listen, AdvertiseAddr: $own, DataPathAddr: $data,
      RemoteAddrs: [$remote], JoinToken: .}' <<<"${SWARM_TOKEN}"
}

# A machine that has moved may have become a manager next to the recovery host again, and its quorum would miss it.
resign_as_manager() {
  local node state
  is_relocating || return 0
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  state=$(probe_manager_role)
  if [[ "${state}" == 'manager' ]]; then state=$(probe_recovery_node); fi
  if [[ "${state}" != 'ready' ]]; then return 0; fi
  # Change: docker node demote <this node>
  run docker_retry node demote "${node}"
  wait_for "${DEADLINE_SWARM}" 'this machine to stop being a manager' other probe_manager_role
}

probe_manager_role() {
  docker_once info --format '{{json .}}' | jq -ner 'if input.Swarm.ControlAvailable then "manager" else "other" end' \
    || echo unknown
} 2>/dev/null

# Only a manager can read the service, so a new machine cannot check this before it has joined the Swarm.
require_service_image() {
  local image
  wait_to_become_manager
  image=$(get_service_spec "${SERVICE}" .TaskTemplate.ContainerSpec.Image)
  if has_image "${image}" || has_image "${image%@*}" || is_in_registry "${image}"; then return 0; fi
  die 75 "the image ${image} is not on this machine, and no registry serves it without a login" \
    "run docker load -i FILE, or docker login and docker pull ${image}; then run this script again"
}

wait_to_become_manager() {
  wait_for "${DEADLINE_SWARM}" "this machine to become a manager next to ${RECOVERY_HOST}" ready probe_recovery_node
}

pin_service_here() {
  local node
  wait_to_become_manager
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  pin_service "${SERVICE}" "${node}"
}

# Old managers may have elected a leader of their own. In their Swarm, the recovery host is down.
probe_recovery_node() {
  local node
  node=$(get_host_field "${RECOVERY_HOST}" .cohort.member_id)
  docker_once node inspect "${node}" | jq -ner 'input[0].Status.State | strings' || echo unknown
} 2>/dev/null

# == revival.sh

# Docker advertises only IP addresses. Debian resolves a machine's own name to loopback, so fall back to the
# address from which it reaches a server.
get_advertise_address() {
  local address ip_address
  for address in "${ADDRESS}" "${SERVER_ADDRESSES[@]}"; do
    for ip_address in $(get_ip_addresses "${address}" || true); do
      if [[ "${ip_address}" == 127.* && "${ip_address}" != "${ADDRESS}" ]]; then continue; fi
      if [[ "${address}" == "${ADDRESS}" ]]; then
        echo "${ip_address}"
      else
        get_source_address "${ip_address}"
      fi
      return
    done
  done
  die 78 "${ADDRESS} resolves to no routable address" 'correct /etc/hosts, then run this script again'
}

# Prints the address from which this machine reaches another.
get_source_address() {
  local ip_address="$1"
  ip -o route get "${ip_address}" | sed -n 's/.* src \([^ ]*\).*/\1/p'
}

# == settings.sh
# A Swarm's own ports, address pool and other settings. Firewalls and routes depend on them, so a new Swarm keeps them.

# Prints the settings that Docker knows now, as JSON.
get_swarm_settings() {
  local docker_root state
  docker_root=$(get_docker_info .DockerRootDir)
  state=$(jq -c objects "${docker_root}/swarm/docker-state.json" 2>/dev/null) || state=''
  jq_swarm_settings -nc <<<"${DOCKER_INFO} ${state}"
}

# Sets SWARM_SETTINGS. From the least to the most trusted, they come from this host's newest archive, the backup that is
# being restored, the Swarm that this recovery has left, and Docker.
load_swarm_settings() {
  SWARM_SETTINGS=$(
    {
      get_archived_swarm_settings
      get_recorded .swarm
      cat -- "${RUN_DIR:-${SCRATCH}}/swarm-settings" 2>/dev/null || true
      get_swarm_settings
    } | jq -sc add
  )
}

get_archived_swarm_settings() {
  local archive
  is_responding "${DATA_DIR}/plan-recovery/snapshots" || return 0
  archive=$(list_archives | sed -n 1p)
  if [[ -z "${archive}" ]]; then return 0; fi
  timeout 5 tar -xOf "${archive}" --occurrence running.json | jq -c '.swarm | objects' || true
} 2>/dev/null

get_swarm_setting() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${SWARM_SETTINGS}"
}

# Prints one of the addresses in the settings, unless it belongs to a lost machine or a former network.
get_kept_address() {
  local name="$1"
  local address
  address=$(get_swarm_setting ".${name}")
  if is_ip_address "${address}" && [[ ! "${address}" =~ ^(0\.0\.0\.0|::)$ ]] && is_own_address "${address}"; then
    echo "${address}"
  fi
}

join_host_port() {
  local address="$1" port="$2"
  if [[ "${address}" == *:* ]]; then echo "[${address}]:${port}"; else echo "${address}:${port}"; fi
}

# == stack-checks.sh
# Whether a new Swarm could run this host's Control Plane from a stack file. Phase 1 and the rehearsal both ask this.

has_image() {
  local image="$1"
  docker_once image inspect "${image}" >/dev/null 2>&1
}

# The daemon asks, because it has the proxy and the registry settings that a pull would use.
is_in_registry() {
  local image="$1"
  http_request 30 -f -o /dev/null --unix-socket "${DOCKER_SOCKET}" "http://docker/distribution/${image}/json"
}

# == swarm-settings.jq

# Reads "docker info" and then this node's docker-state.json, and prints what they say about how the Swarm was set up.
# Only a manager with a leader reports the cluster's settings, and only the node that created it keeps some on disk.
jq_swarm_settings() {
  jq '
    def endpoint: strings | capture("^\\[?(?<address>.*?)\\]?:(?<port>[0-9]+)$") | .port |= tonumber;

    input.Swarm as $swarm | (first(inputs) // {}) as $node | $swarm.Cluster as $cluster
    | ([$swarm.RemoteManagers[]?] | sort_by(.NodeID != $swarm.NodeID)[0].Addr | endpoint // {}) as $manager
    | ($node.ListenAddr | endpoint // {}) as $listen
    | {
      managerPort: $manager.port,
      listenAddress: $listen.address,
      listenPort: $listen.port,
      advertiseAddress: $swarm.NodeAddr,
      dataPathAddress: $node.DataPathAddr,
      dataPathPort: ($cluster.DataPathPort // $node.DataPathPort),
      addressPools: ($cluster.DefaultAddrPool // $node.DefaultAddressPool),
      subnetSize: ($cluster.SubnetSize // $node.SubnetSize),
      taskHistoryLimit: $cluster.Spec.Orchestration.TaskHistoryRetentionLimit,
      heartbeat: $cluster.Spec.Dispatcher.HeartbeatPeriod,
      certificateExpiry: $cluster.Spec.CAConfig.NodeCertExpiry,
      snapshotInterval: $cluster.Spec.Raft.SnapshotInterval,
      maxSnapshots: $cluster.Spec.Raft.KeepOldSnapshots,
      notKept: (($cluster.Spec | values | [(select(.EncryptionConfig.AutoLockManagers) | "autolock"),
        (.CAConfig.ExternalCAs[0] | values | "external CA"), (.TaskDefaults.LogDriver | values | "default log driver")]) // null)
    }
    | del(.dataPathPort, .subnetSize | select(. == 0)) | del(.[] | select(. == null or . == ""))' "$@"
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.

# == patroni.sh
# Reads what etcd stores about Postgres instances. Each node of a database is one Patroni cluster, or scope.

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die 75 "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD}}" 'run this script again in a minute'; }

# Prints the keys below a prefix as a JSON object. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  read_etcd get -w json --prefix "${prefix}" | jq -c --arg prefix "${prefix}" '.kvs // []
    | map({key: (.key | @base64d | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))})
    | from_entries'
}

# == relocation.sh
# What a host needs when it, or the recovery host, has a new address.

# Another host may have moved to this address, or have been added at it.
require_free_address() {
  local owner
  if ! has_moved "${HOST}"; then return 0; fi
  owner=$(jq -r --arg host "${HOST}" --arg address "${ADDRESS}" \
    'first(.[] | select(.id != $host and IN(.peer_addresses[]?; $address)).id)' <<<"${HOST_ENTRIES}")
  if [[ -n "${owner}" && "${FORMER_ADDRESS_OF["${owner}"]:-}" != "${FORMER_ADDRESS_OF["${HOST}"]}" ]]; then
    die 78 "${ADDRESS} is the address of ${owner}" "give ${HOST} an address of its own"
  fi
}

# ==== 13. Replacement =================================================================================================
# Takes destroyed hosts out of their databases and the cluster, and gives their replacements the nodes back. A database without a
# surviving node is restored from its repository first. A copied node is added closed to clients, completed, and then opened.
# One check says whether that can work, for the rehearsal, the removal and the addition.
#
# State in $RUN_DIR: cleared
# State in plan-recovery/, on disk or in etcd: removed

# == disk-space.sh
# Checks that a copy will fit. A full disk stops Postgres, but these are estimates, so they only warn.

# Runs on a new machine, because no other host can see its disk. The removal has recorded the size of each database.
check_room_for_instances() {
  local needed directory free
  needed=$(get_keys_below plan-recovery/removed/ \
    | jq --arg host "${HOST}" '[.[] | (.size // 0) * (.hosts[$host].instances | length)] | add // 0 | . / 1048576 | ceil')
  directory=$(get_instance_storage)
  free=$(df --output=avail --block-size=1M -- "${directory}" | tail -n 1)
  if ((needed > free)); then
    warn "the databases of ${HOST} need ${needed} MB, but ${directory} has ${free// /} MB free. Make room before they are copied"
  fi
}

# == join.sh

# Sets RUN_DIR on a host that cannot log in to ask which recovery this is: an unfinished attempt, or a new one.
select_run_to_join() {
  select_latest_run
  require_no_partial_rollback
  if is_abandoned || is_in_state rejoined; then select_next_run; fi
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

require_unregistered() {
  local host="$1"
  if is_registered "${host}"; then
    die 78 "the cluster still has a host entry for ${host}" \
      "if ${host} has its data, run bash recover.sh there. If it is a new machine, ${REJOIN_ADVICE}"
  fi
}

clear_host() {
  begin_own_run
  record_machine_id
  set_marker cleared
  set_aside "$@"
}

# The join token is passed on unchanged, because its format differs between releases.
join_cluster() {
  local api_url="$1"
  local http_status
  wait_for "${DEADLINE_API}" "the API at ${api_url}" uninitialized probe_api "${api_url}"
  require_joinable_version "${api_url}"
  if ! api_get /v1/cluster/join-token >"${SCRATCH}/join-token"; then
    die 75 "${RECOVERY_API} returned no join token" 'run this script again in a minute'
  fi
  # Change: POST <the API of the joining host>/v1/cluster/join
  run api_request "${DEADLINE_JOIN}" -S -w '\n%{http_code}' -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/join-token" "${api_url}/v1/cluster/join" || true
  http_status=$(tail -n 1 -- "${SCRATCH}/output")
  if [[ "${http_status}" != 204 ]]; then
    die 75 "the join failed: $(<"${SCRATCH}/output")" \
      "make sure that every voting member is up, and run this script again. If a member or peer URL already exists, ${REJOIN_ADVICE}"
  fi
}

verify_rejoined_server() {
  wait_for "${DEADLINE_JOIN}" "${HOST} to become a voting member" voter probe_membership "${HOST}"
  wait_for_healthy_hosts "${HOST}"
  report_fault_tolerance
}

report_split_brain() {
  local host="$1"
  warn "split brain: ${host} is serving the old cluster. Finish bash recover.sh there, or power it off now"
  info "Data loss: whatever the old cluster accepted on ${host}. It remains in the etcd/ that is set aside there"
}

# == old-instances.sh
# A removed host's instances belong to nodes that have been dropped. The Control Plane would start a node that is added
# again on whatever it finds in the same directory, instead of copying it.

require_movable_instances() {
  local directories directory
  directories=$(list_instance_directories)
  while IFS= read -r directory; do
    if [[ -n "${directory}" ]] && mountpoint -q -- "${directory}"; then
      die 78 "${directory} holds a dropped database instance, and is a mount point" \
        'unmount it and remove the empty directory, then run this script again'
    fi
  done <<<"${directories}"
}

# They stay next to where they were, because databases often have a file system of their own.
set_old_instances_aside() {
  local listing directory target
  local -a directories
  listing=$(list_instance_directories)
  mapfile -t directories < <(printf '%s' "${listing}")
  for directory in "${directories[@]}"; do
    target="${directory%/*}/.before-${RECOVERY_ID}"
    stop_old_instance "${directory##*/}"
    if [[ -e "${directory}" ]]; then
      run mkdir -p -- "${target}"
      # Change: mv <an old instance's directory> <next to it>/.before-${RECOVERY_ID}/...
      run mv -T -- "${directory}" "${target}/${directory##*/}"
      info "Moved ${directory} to ${target}"
    fi
    forget_old_instance "${directory##*/}"
  done
}

# == swarm/host.sh

# Prints the directory below which this host will keep its instances.
get_instance_storage() { echo "${DATA_DIR}"; }

# == swarm/old-instances.sh

list_instance_directories() {
  local directory
  for directory in "${DATA_DIR}"/instances/*; do
    if [[ -d "${directory}" ]]; then echo "${directory}"; fi
  done
}

# The removal has deleted its service. One that still runs belongs to a database that the cluster does not know.
stop_old_instance() {
  local instance="$1"
  if ! poll_until "${DEADLINE_STOP}" "instance ${instance} to stop" stopped probe_instance_container "${instance}"; then
    die 75 "instance ${instance} is ${LAST_STATE} here, although the cluster has no host ${HOST}" \
      "save its data if you need it. On a manager: docker service ls -qf label=pgedge.instance.id=${instance} | xargs -r docker service rm; then run this script again"
  fi
}

probe_instance_container() {
  local instance="$1"
  local containers
  containers=$(docker_once ps --quiet --filter "label=pgedge.instance.id=${instance}") || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Nothing on a Swarm host would start an instance by itself.
forget_old_instance() { :; }

# ---- runtime: the same in every script

# Announces a step and calls its function. A dry run only lists it, with its changes.
step() {
  local title="$1"
  shift
  log "== ${title}"
  # A number such as 2.3 is for plan explain and plan record. The operator goes by the numbers of the scripts.
  if [[ "${title}" =~ ^([1-8]\.[1-4][a-f]?,?\ )+ ]]; then title="${title#"${BASH_REMATCH[0]}"}"; fi
  if is_dry_run; then
    print_line "  ${title}"
    show_changes "${SELF}" "$*"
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
  local failed_command="${running_command:-}" output retry="run this script again: bash ${COMMAND_LINE}"
  if ((status >= 64 && status <= 78)); then exit "${status}"; fi
  if is_guided; then retry='run recover.sh again'; fi
  if [[ -n "${failed_command}" ]]; then
    output=$(tail -n 20 -- "${SCRATCH}/output")
    if [[ -n "${output}" ]]; then info "${output}"; fi
  elif [[ -n "${etcd_request:-}" ]]; then
    die 75 "etcdctl ${etcd_request} failed" "wait a minute, then ${retry}"
  else
    failed_command=$(sed -n "${line}s/^ */line ${line}: /p" -- "${SELF}")
  fi
  die 1 "command failed with status ${status}: ${failed_command% }" "correct the cause, then ${retry}"
}

report_interrupt() {
  local status="$1"
  advise "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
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
  LOCK_FD="${PLAN_LOCK_FD:-}" # a script that starts this one shares its lock
  if [[ ! "/dev/fd/${LOCK_FD:-none}" -ef "${directory}" ]]; then exec {LOCK_FD}<"${directory}"; fi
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
  if [[ -n "${OPTIONS[--json]:-}" ]]; then exec 3>&2; fi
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
  require_no_busybox
  require_commands flock
  enter_data_dir
  use_bundled_tools
  load_new_addresses .
  preflight

  if is_dry_run; then
    info 'Preflight checks passed. With --apply, this script will:'
    apply
    if [[ -n "${IRREVERSIBLE}" ]]; then info "Cannot be undone: ${IRREVERSIBLE}"; fi
    exit 3
  fi
  start_log "$*"
  record_new_addresses
  apply
  if [[ -d "${RUN_DIR}" ]]; then run touch -- "${RUN_DIR}/${SELF##*/}.done"; fi
  advise "Done. Next: ${NEXT}"
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(readlink -f -- "$0")
RUN_DIR=''            # plan-recovery/PLAN-N, once a preflight check has found out which recovery this is
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # the command line, by flag
main "$@"
