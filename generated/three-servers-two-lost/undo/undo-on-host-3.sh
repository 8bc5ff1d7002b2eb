#!/usr/bin/env bash
# undo/undo-on-host-3.sh: roll back the latest recovery on host-3
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-3 (192.168.104.3).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Puts the original data back, and keeps what it replaces in plan-recovery/. The Control Plane stays stopped, because
# starting the old cluster next to the restored one would cause split brain.
#
# Options:
#   --apply   make the changes
#   --drop-writes-since-restore   confirm that data which has been in use since the restore may be replaced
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
#   stop_restored_service:
#       docker service scale control-plane_host-3=0  @stop_service:3
#       docker kill <container>  (of control-plane_host-3)  @kill_containers:5
#   put_back_data:
#       mv {etcd,certificates,generated.config.json} $RUN_DIR/undone/...  @put_back_data:5
#       mv $RUN_DIR/before/... {etcd,certificates,generated.config.json}  @put_back_data:11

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
declare PEER_URL='https://192.168.104.3:2380'
readonly -a OTHER_SERVERS=('host-1' 'host-2')
declare NEXT='start the old cluster, or start a new recovery with bash recover.sh'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly -a API_TLS=()
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
declare -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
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
  ['--drop-writes-since-restore']=''
)
readonly IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  require_this_machine
  select_run_to_undo
  require_renamable_data
  if has_live_data; then
    require_not_voting
    if has_stage rejoined || is_gate_open; then require_original etcd; fi
    if is_data_set_aside; then require_consent_to_drop_writes; fi
  fi
  if has_data_to_put_back; then require_stoppable_service; fi
}

apply() {
  step "Mark recovery ${RUN_DIR##*/} as rolled back" run mkdir -p -- "${RUN_DIR}/undone"
  if has_data_to_put_back; then
    step "Stop ${SERVICE}" stop_restored_service
    step "Put the original data back, and keep the current data in ${DATA_DIR}/${RUN_DIR}/undone" put_back_data
  fi
}

select_run_to_undo() {
  select_current_run
  require_matching_incident
  exit_if_done
  if is_in_state none quorum-intact; then
    exit_already_done
  elif is_in_state superseded; then
    die 78 "a later recovery has superseded ${RUN_DIR##*/} on this host" "use the undo script of that recovery's bundle"
  elif ! has_marker id; then
    die_incomplete id
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
}

die_incomplete() {
  local name="$1"
  die 78 "${DATA_DIR}/${RUN_DIR}/${name} has been deleted, so this recovery cannot be rolled back" \
    'put it back from a copy, or keep the restored cluster: bash recover.sh'
}

has_data_to_put_back() { has_any_file "${RUN_DIR}"/before/{etcd,certificates,generated.config.json}; }

# A rollback closes the gate before it moves anything.
is_original_back() { has_marker undone && ! is_data_set_aside && ! is_gate_open; }

# Once the rollback has moved the current data, it only needs to be finished.
require_consent_to_drop_writes() {
  if [[ -z "${OPTIONS['--drop-writes-since-restore']:-}" ]] && ! has_any_file "${RUN_DIR}"/undone/*; then
    die 78 "the restored cluster may have accepted writes, and a rollback replaces its data on ${HOST}" \
      'to give them up, add --drop-writes-since-restore'
  fi
}

has_live_data() {
  if [[ ! -d etcd/member/wal ]] || is_original_back; then return 1; fi
  has_stage cleared rejoined || has_data_to_put_back || is_gate_open
}

# Asks this host's etcd or, if that is stopped, the recovery host's, or that of any other member.
require_not_voting() {
  local host voters
  load_credentials "${DATA_DIR}" || true # the certificates are enough
  if is_listening "${PEER_URL}"; then
    host="${HOST}"
  elif is_listening "${PEER_URL_OF["${RECOVERY_HOST}"]}"; then
    host="${RECOVERY_HOST}"
  else
    host=$(find_server_of_recovery "${RECOVERY_ID%.*}")
  fi
  if [[ -z "${host}" ]]; then
    return
  elif ! voters=$(get_known_voters "${PEER_URL_OF["${host}"]}"); then
    die 75 "etcd at ${PEER_URL_OF["${host}"]} does not list its members" 'run this script again in a minute'
  elif is_listed "${HOST}" "${voters}"; then
    die 78 "${HOST} is a voting member of the restored cluster" \
      'keep that cluster; if it has lost quorum, recover it again: bash recover.sh'
  fi
}

# Requires entries of before/, unless an interrupted rollback may have put them back.
require_original() {
  local name
  if has_any_file "${RUN_DIR}"/undone/*; then return; fi
  for name in "$@"; do
    if ! has_marker "before/${name}"; then die_incomplete "before/${name}"; fi
  done
}

stop_restored_service() {
  close_gate
  stop_service_for_rollback
}

put_back_data() {
  local name
  for name in etcd certificates generated.config.json; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then continue; fi
    # Change: mv ${name} ${RUN_DIR}/undone/...
    if [[ -f "${name}" ]]; then
      run ln -f -- "${name}" "${RUN_DIR}/undone/${name}" # a host without this file would look like a new machine
    elif [[ -e "${name}" ]]; then
      run mv -T -- "${name}" "${RUN_DIR}/undone/${name}"
    fi
    # Change: mv ${RUN_DIR}/before/... ${name}
    run mv -T -- "${RUN_DIR}/before/${name}" "${name}"
  done
  run sync -- .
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

# Succeeds under recover.sh, which closes the whole run with one summary. It collects that on descriptor 8.
is_guided() { [[ -n "${PLAN_GUIDED:-}" ]]; }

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
# Sets: REVISION_OF, STATE_OF, VOTERS_OF

# == api.sh

# Calls the Control Plane API: the limit in seconds, then curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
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

# == etcd-client.sh

etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

etcdctl_within() {
  local seconds="$1"
  # shellcheck disable=SC2034  # read by report_failure
  local etcd_request="${*:2}"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${seconds}s" --command-timeout "${seconds}s" "${@:2}"
}

# == members.sh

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
# It allows for one lost packet, unless the caller lowers connect_seconds.
probe_server() {
  local host="$1"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # Its certificate may not cover its new address yet.
  if [[ "${host}" == "${HOST}" ]] && is_relocating; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_at "${API_URL_OF["${host}"]}" "${address}")
    client_url=$(get_url_at "${CLIENT_URL_OF["${host}"]}" "${address}")
    peer_url=$(get_url_at "${PEER_URL_OF["${host}"]}" "${address}")
    listening=$(get_listening "${connect_seconds:-1.3}" "${api_url}" "${client_url}" "${peer_url}")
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

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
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

probe_swarm_leader() {
  if docker_once node ls --quiet >/dev/null 2>&1; then echo elected; else echo unknown; fi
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

# A rollback on a returning host must be able to keep its Control Plane stopped, by the gate or by scaling it down.
require_stoppable_service() {
  local leader state gated
  leader=$(probe_swarm_leader)
  state=$(get_service_state)
  if [[ "${leader}" == 'elected' || "${state}" == 'stopped' ]]; then return; fi
  gated=$(get_latest_container | jq 'any(.Mounts[]; .Destination == "/plan-recovery")')
  if [[ "${gated}" != 'true' ]]; then
    die 78 "${SERVICE} is running, and this machine cannot scale it down" \
      "on a Swarm manager: docker service scale --detach ${SERVICE}=0, then run this script again"
  fi
}

stop_service_for_rollback() {
  local leader
  leader=$(probe_swarm_leader)
  if [[ "${leader}" == 'elected' ]]; then stop_service; else kill_containers; fi
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.
#
# Sets: RUN_DIR
# State in $RUN_DIR: before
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

# Prints the directory of the recovery that began last in a plan-recovery directory, under any plan, or nothing.
# Numbers start again on a rebuilt recovery host, so the highest is not always the latest.
get_current_run() {
  local parent="$1"
  local directory current=''
  for directory in "${parent}"/*-[0-9]*; do # not snapshots/, which may hang
    if [[ ! -e "${directory}/id" || -e "${directory}/superseded" ]]; then continue; fi
    if [[ -z "${current}" || "${directory}/id" -nt "${current}/id" ]]; then current="${directory}"; fi
  done
  printf '%s\n' "${current}"
}

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}")
  is_one_of "${state}" "$@"
}

# Succeeds if the furthest stage of the recovery in RUN_DIR is one of these.
has_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}")
  is_one_of "${stage}" "$@"
}

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it, and record progress in it.

# A marker is an entry of RUN_DIR that records one fact. To learn how far a recovery has come, use get_recovery_state.
has_marker() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

exit_already_done() {
  if is_guided; then info 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

exit_if_done() {
  if has_marker "${SELF##*/}.done"; then exit_already_done; fi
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

# Sets RUN_DIR to the recovery that began last on this host or, if that has another plan, to this plan's latest.
select_current_run() {
  RUN_DIR=$(get_current_run plan-recovery)
  if [[ "${RUN_DIR}" != "plan-recovery/${PLAN}"-* ]]; then select_latest_run; fi
}

# Prints another server that has a leader in the cluster which a recovery, PLAN-N, has restored, or nothing.
find_server_of_recovery() {
  local name="$1"
  local host published
  survey_servers "${OTHER_SERVERS[@]}"
  for host in $(get_other_servers_in serving); do
    if published=$(ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${host}"]}" get_published_recovery_id 2>/dev/null) \
      && [[ "${published%.*}" == "${name}" ]]; then
      echo "${host}"
      return
    fi
  done
}

# The gate is a directory that exists only on hosts whose data belongs to this recovery. A gated service cannot start
# without it. It is outside RUN_DIR, so that deleting old data never keeps a service from starting.
is_gate_open() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

close_gate() { run rm -df -- "plan-recovery/joined/${RECOVERY_ID}"; }

get_published_recovery_id() { etcdctl_timed get --print-value-only plan-recovery; }

require_matching_incident() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# == set-aside.sh
# A recovery deletes no data. What it replaces goes to RUN_DIR/before, from where a rollback puts it back.

is_data_set_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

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
