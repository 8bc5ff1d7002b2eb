#!/usr/bin/env bash
# before/snapshot-on-host-3.sh: back up the running cluster on host-3 (step 1.1)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-3 (192.168.104.3).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Writes one verified archive to plan-recovery/snapshots in the data directory: an etcd snapshot, with this host's
# certificates and configuration. It needs quorum, so run it regularly before an incident.
# Cannot be undone: removing old backups.
#
# Options:
#   --apply   make the changes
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
#   record_baselines:
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put plan-recovery/baselines/<database>  @save_baseline:6
#   create_backup:
#       etcdctl snapshot save <file>  (for a new archive in plan-recovery/snapshots)  @create_backup:14
#   prune_backups:
#     ! rm /data/pgedge/control-plane/plan-recovery/snapshots/<backup>  (beyond the newest 14, or 10% of the disk)  @prune_backups:17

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
declare NEXT='keep a copy of the backup outside this cluster'
readonly CLUSTER='acme'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly STACK='control-plane'
readonly STACK_FILE=''
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
)
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
)
readonly IRREVERSIBLE='removing old backups.'

# ---- main: the preflight checks, then the steps.

preflight() {
  require_etcd_tools 'etcdctl' 'etcdutl'
  require_gnu_tar
  require_own_host
  lock_backups
  require_live_etcd
  require_room_for_backup
}

apply() {
  if is_log_large; then step 'Move the lines of earlier backups from plan-recovery/log to log.1' trim_log; fi
  step "Record each database node's replication sets, sequences and settings in etcd" record_baselines
  step "1.1 Save and verify a backup in ${DATA_DIR}/plan-recovery/snapshots" create_backup
  step 'Keep the newest 14 backups, within 10% of their disk' prune_backups 14 10
  require_complete_backup "${MISSING:-}"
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

# Requires room in the data directory for that many copies of a file or directory, plus 128 MiB for etcd's log.
require_free_space() {
  local path="$1" copies="$2"
  local size needed directory available
  size=$(du -skL -- "${path}" | cut -f 1)
  needed=$((size * copies + 131072))
  directory=$(get_existing_parent "${DATA_DIR}")
  available=$(df -k --output=avail "${directory}" | tail -n 1)
  if ((available <= needed)); then
    die 78 "${DATA_DIR} has $((available / 1024)) MiB free, but $((needed / 1024)) MiB are needed" \
      'free up space there, then run this script again'
  fi
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
write_file() {
  local path="$1"
  cat >"${path}.new"
  sync -- "${path}.new"
  mv -T -- "${path}.new" "${path}"
  sync -- "${path%/*}"
}

# Like write_file, for a file that exists. Its owner and mode stay, and its old contents are kept as PATH.old.
rewrite_file() {
  local path="$1"
  cat >"${SCRATCH}/rewritten"
  run cp -a --backup=numbered -- "${path}" "${path}.old"
  run cp -a -- "${path}" "${path}.new"
  run cp -- "${SCRATCH}/rewritten" "${path}.new"
  run sync -- "${path}.old" "${path}.new"
  run mv -T -- "${path}.new" "${path}"
  run sync -f -- "${path}"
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

# Succeeds until the uptime has reached a deadline.
is_before() {
  local deadline="$1"
  local now
  now=$(get_uptime)
  ((now < deadline))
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

# Requires version 3.6 of the named etcd tools: the Control Plane cannot read data that etcd 3.7 has opened.
require_etcd_tools() {
  local name argument version
  local fix='install etcd 3.6 from https://github.com/etcd-io/etcd/releases in /usr/local/bin'
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "${fix}"; fi
    if [[ "${name}" == 'etcd' ]]; then argument='--version'; else argument='version'; fi
    version=$(command "${name}" "${argument}" 2>&1) || true
    if [[ "${version,,}" != "${name} version: 3.6."* ]]; then
      die 69 "${name} 3.6 is required, found: ${version%%$'\n'*}" "${fix}"
    fi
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

require_gnu_tar() {
  local version
  require_commands tar
  version=$(tar --version 2>&1) || true
  if [[ "${version}" != *'GNU tar'* ]]; then
    die 69 "GNU tar is required, found: ${version%%$'\n'*}" "install it in one of ${PATH}"
  fi
  require_version 1.29 tar --version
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
  root="${KEY_ROOT-$(get_key_root)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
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

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
# State in plan-recovery/, on disk or in etcd: machine-id

# == configured-files.sh
# Finds the files that the Control Plane's settings name.

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
filter_tls_variables() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files in a Control Plane configuration file.
list_configured_files() {
  local config="$1"
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
}

# == credentials.sh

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

# Prints the SHA-256 of a CA certificate. It identifies the cluster: the join token, stored in etcd, contains it.
get_ca_fingerprint() {
  local certificate="$1"
  openssl x509 -in "${certificate}" -outform der | sha256sum | cut -d ' ' -f 1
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

get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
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

# Prints the newest container of this host's service as JSON. Unlike get_latest_container, it does not wait for Docker.
inspect_own_container() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  [[ -n "${id}" ]] && docker_once inspect "${id}" | jq -c '.[0]'
}

# Prints where the API's TLS files are on this host.
list_tls_files() {
  local container mounts config
  container=$(inspect_own_container) || return
  mounts=$(jq -c '.Mounts // []' <<<"${container}")
  config=$(get_config_path "${container}")
  {
    jq -r '.Config.Env[]?' <<<"${container}" | filter_tls_variables
    if [[ -n "${config}" ]]; then list_configured_files "${config}"; fi
  } | map_container_paths "${mounts}"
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

# Prints where a container's configuration file is on this host, or nothing.
get_config_path() {
  local container="$1"
  local path mounts
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}")
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}")
  map_container_paths "${mounts}" <<<"${path}"
}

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

# Prints the SHA-256 of standard input. openssl is several times faster than sha256sum on most hosts.
hash_stream() {
  openssl dgst -sha256 -r | cut -d ' ' -f 1
}

# Checks the SHA-256 that etcd appends to a snapshot. "etcdutl snapshot status" does not.
has_valid_trailer() {
  local file="$1" expected actual
  expected=$(tail -c 32 -- "${file}" | od -An -v -tx1 | tr -d ' \n') || return
  actual=$(head -c -32 -- "${file}" | hash_stream) || return
  [[ "${actual}" == "${expected}" ]]
}

# Prints the manifest fields that describe a snapshot, or fails if etcdutl finds its pages inconsistent.
get_snapshot_facts() {
  local file="$1" size token
  size=$(stat -L -c %s -- "${file}") || return
  # The cluster's join token starts with the fingerprint of its CA.
  token=$(grep -azoE -m 1 'PGEDGE-[0-9a-f]{64}' -- "${file}" | tr -d '\0') || token=''
  # The storage version is empty until etcd 3.6 has recorded one, which means the 3.5 format.
  timeout --foreground 1h etcdutl snapshot status -w json -- "${file}" 2>/dev/null \
    | jq --argjson size "${size}" --arg ca "${token:7:64}" \
      '{revision, keys: .totalKey, storageVersion: ((.version | select(. != "")) // "3.5"), $size, $ca}'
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

require_responding() {
  local path="$1" fix="$2"
  if ! is_responding "${path}"; then die 75 "the file system of ${path} does not respond" "${fix}"; fi
}

# == version.sh
# The Control Plane's version. A newer release migrates the data in etcd for good, and an older one cannot read it.

# Prints the version of the Control Plane at an API URL, or "unknown".
get_api_version() {
  local url="$1"
  api_request 5 -f "${url}/v1/version" | jq -ner 'input.version | strings' 2>/dev/null || echo unknown
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# State in plan-recovery/, on disk or in etcd: stack.yaml

# == settings.sh
# A Swarm's own ports, address pool and other settings. Firewalls and routes depend on them, so a new Swarm keeps them.

# Prints the settings that Docker knows now, as JSON.
get_swarm_settings() {
  local docker_root state
  docker_root=$(get_docker_info .DockerRootDir)
  state=$(jq -c objects "${docker_root}/swarm/docker-state.json" 2>/dev/null) || state=''
  jq_swarm_settings -nc <<<"${DOCKER_INFO} ${state}"
}

# == stack-reader.sh
# Reading stack files. Hosts have no YAML tool, and Docker 20.10 has no "stack config". The checks use what is found
# here only as evidence against a file, so YAML that this does not understand never blocks a recovery.

# Prints PATH, a tab and VALUE for each scalar of a stack file, such as /services/host-1/image. The items of a list
# share its path. Aliases are resolved, and variables have their defaults, as in an empty environment.
read_stack_file() {
  local file="$1"
  awk '
    function get_path(   level, path) {
      for (level = 1; level <= depth; level++) if (keys[level] != "<<") path = path "/" keys[level]
      return path
    }
    function take(size,   token) { token = substr(rest, 1, size); rest = substr(rest, size + 1); return token }
    function add(path, value, merged_key) { paths[++count] = path; values[count] = value; merged[count] = merged_key }
    function is_overridden(entry) { return merged[entry] in explicit }
    function add_alias(anchor,   last, entry, tail, parts) {
      last = count
      for (entry = 1; entry <= last; entry++) {
        if (index(paths[entry] "/", anchor "/") != 1 || is_overridden(entry)) continue
        tail = substr(paths[entry], length(anchor) + 1)
        split(tail, parts, "/")
        add(get_path() tail, values[entry], keys[depth] == "<<" ? get_path() "/" parts[2] : "-")
      }
    }
    function add_key(key) {
      while (!flow && depth && columns[depth] >= column) depth--
      keys[++depth] = key; columns[depth] = column; explicit[get_path()]
    }
    function take_scalar(   text) {
      if (match(rest, /^"([^"\\]|\\.)*"/)) { text = take(RLENGTH); gsub(/\\"/, "\"", text) }
      else if (match(rest, /^\047([^\047]|\047\047)*\047/)) { text = take(RLENGTH); gsub(/\047\047/, "\047", text) }
      else {
        match(rest " ", flow ? "[],}]|:[ \t]|[ \t]#| $" : ":[ \t]|[ \t]#| $")
        text = take(RSTART > 1 ? RSTART - 1 : 1)
        sub(/[ \t]+$/, "", text)
        return text
      }
      return substr(text, 2, length(text) - 2)
    }
    function interpolate(text,   result, found) {
      while (match(text, /\$\$|\$\{[A-Za-z0-9_]+:?[-+][^}]*\}/)) {
        found = substr(text, RSTART + 1, RLENGTH - 1)
        result = result substr(text, 1, RSTART - 1)
        text = substr(text, RSTART + RLENGTH)
        if (found == "$") result = result found
        else if (sub(/^\{[A-Za-z0-9_]+:?-/, "", found)) result = result substr(found, 1, length(found) - 1)
      }
      return result text
    }

    { sub(/\r$/, ""); rest = $0 }
    /^(---|[ \t]*$)/ || (text_column && match($0, /[^ ]/) > text_column) { next }
    {
      text_column = 0
      while (match(rest, /[^ \t]/)) {
        take(RSTART - 1)
        column = length($0) - length(rest) + 1
        if (rest ~ /^#/) next
        if (!flow && rest ~ /^[|>]/) { text_column = columns[depth]; next }
        if (!flow && rest ~ /^-( |$)/) { take(1); while (depth && columns[depth] > column) depth-- }
        else if (rest ~ /^[[{]/) { take(1); flow_depths[++flow] = depth }
        else if (flow && rest ~ /^[]},]/) { depth = flow_depths[flow]; if (take(1) != ",") flow-- }
        else if (match(rest, /^&[^ \t]+/)) anchors[substr(take(RLENGTH), 2)] = get_path()
        else if (match(rest, /^\*[^] \t,}]+/)) add_alias(anchors[substr(take(RLENGTH), 2)])
        else {
          scalar = take_scalar()
          if (sub(/^ *:/, "", rest)) add_key(scalar); else add(get_path(), interpolate(scalar), "-")
        }
      }
    }
    END { for (entry = 1; entry <= count; entry++) if (!is_overridden(entry)) print paths[entry] "\t" values[entry] }
  ' "${file}"
}

# Prints the values at the paths that match an extended regular expression.
get_stack_values() {
  local stack="$1" pattern="$2"
  awk -F '\t' -v pattern="^${pattern}\$" '$1 ~ pattern { print $2 }' <<<"${stack}"
}

# Reads paths, and prints them as absolute ones. Relative paths start at the directory of the deployed stack file.
resolve_stack_paths() {
  local file path
  file=$(get_stack_file)
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then path="${file%/*}/${path}"; fi
    realpath --canonicalize-missing --no-symlinks -- "${path}"
  done
}

# Prints the files without which "docker stack deploy" fails.
list_stack_files() {
  local stack="$1"
  get_stack_values "${stack}" '/(services/[^/]+/env_file|(secrets|configs)/[^/]+/file)' | resolve_stack_paths | sort -u
}

# Prints KIND NAME for each secret, config and network that a service uses, but that the stack does not create.
list_external_objects() {
  local stack="$1"
  awk -F '\t' '
    { split($1, key, "/"); object = key[2] " " key[3] }
    key[2] == "services" { used[key[4] " " $2]; used[key[4] " " key[5]] }
    key[2] !~ /^(secrets|configs|networks)$/ { next }
    key[4] == "external" && $2 != "false" { external[object] = key[3] }
    key[4] == "name" || key[5] == "name" { names[object] = $2 }
    END {
      for (object in external) {
        name = (object in names) ? names[object] : external[object]
        if (object in used) print substr(object, 1, index(object, " ") - 2), name
      }
    }' <<<"${stack}" | sed -E '/^network (host|bridge|none)$/d' | sort
}

# == stack.sh

get_stack_file() { printf '%s\n' "${STACK_FILE:-${DATA_DIR}/plan-recovery/stack.yaml}"; }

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
#
# State in plan-recovery/, on disk or in etcd: baselines

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 omits an empty list.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

get_database() {
  local database="$1"
  api_query "/v1/databases/${database}" -c 'select(.spec)'
}

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_stored_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
}

# Prints an instance's address and certificates, or fails. They stay in memory until a task may have changed them, because
# logging in to etcd takes as long as a query.
get_instance_access() (
  local database="$1" instance="$2"
  local access_file="${SCRATCH}/access.${database}" lock
  exec {lock}>>"${access_file}"
  flock "${lock}" # instances are queried side by side
  if jq -nce --arg id "${instance}" 'input[$id] | values' "${access_file}" 2>/dev/null; then return 0; fi
  get_database_resources "${database}" | jq_list_instance_access -c >"${access_file}" || return
  if jq -nce --arg id "${instance}" 'input[$id] | values' "${access_file}"; then return 0; fi
  get_keys_below "/patroni/${database}:" 3>/dev/null | jq_list_new_instance_access -nc "${access_file}" - \
    | jq -ce --arg id "${instance}" '.[$id]'
)

# == baseline.sh
# Compares the nodes of a database with what they were. Replication sets and sequences belong to each node, and are lost
# with its disk, so every backup records them in etcd as the database's baseline.

# Prints {NODE: PROFILE} for each primary that answers, with its `instance`. See sql_node_profile.
get_profiles() {
  local database="$1" database_file="$2"
  local name instances instance sql
  name=$(jq -r .spec.database_name "${database_file}")
  instances=$(jq -r '.instances[]?.id' "${database_file}")
  sql=$(sql_node_profile)
  ( # so that it waits for no other job
    for instance in ${instances}; do
      ask_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/profile.${instance}" &
    done
    wait
  )
  for instance in ${instances}; do
    jq -c --arg instance "${instance}" 'values | {(.node): (. + {$instance})}' "${SCRATCH}/profile.${instance}"
  done | jq -sc 'add // {}'
}

# Prints {NODE: PROFILE} as of the last backup, or {}.
get_baseline() {
  local database="$1"
  etcdctl_timed get --print-value-only "plan-recovery/baselines/${database}" | base64 -d | gzip -cdf | jq -sc 'add // {}'
}

# Stores the baseline on standard input. Compressed, one with thousands of tables fits into an etcd request.
save_baseline() {
  local database="$1"
  local value
  value=$(gzip -cn | base64 -w 0)
  # Change: etcdctl put plan-recovery/baselines/${database}
  run etcdctl_timed put "plan-recovery/baselines/${database}" <<<"${value}"
}

# Reads profiles, and prints them with the baseline as {profiles, baseline, rebuilt}. A node that was restored from its
# own backups looks like an original one, so it has to be named as rebuilt.
add_baseline() {
  local database="$1" rebuilt="${2:-}"
  { cat && get_baseline "${database}" </dev/null; } \
    | jq -nc --arg rebuilt "${rebuilt}" '{profiles: input, baseline: input, $rebuilt}'
}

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

# == postgres.sh
# Asks a Postgres instance what it holds.

# Prints the result of the last statement as JSON, or null if the instance does not answer. The log then says why.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local answer error_file="${SCRATCH}/error.${BASHPID}"
  if answer=$(query_instance "${database}" "${instance}" "${database_name}" "${sql}" 2>"${error_file}" </dev/null) \
    && jq -nc input <<<"${answer##*$'\n'}" 2>/dev/null; then
    return 0
  fi
  debug "could not query ${instance}: $(<"${error_file}")"
  echo null
}

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

can_query_database() { true; }

# Prints the container of one of the database's instances on this host, or nothing.
find_database_container() {
  local database="$1"
  local containers
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
    --filter "label=pgedge.database.id=${database}") || return
  echo "${containers%%$'\n'*}"
}

# Prints the result of a query on any host's instance. The superuser may only connect from the database's own
# network, so psql runs there with an instance's certificate, as Spock does. A caller may raise query_seconds.
query_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local connection settings container
  local -a psql_command
  connection=$(get_connection "${database}" "${instance}") || return
  settings=$(sql_configure_session)
  psql_command=(env "PGDATABASE=${database_name}" psql -XAtwq -d "${connection}" -c "${settings}" -c "${sql}")
  container=$(find_database_container "${database}") || return
  if [[ -n "${container}" ]]; then
    with_timeout "${query_seconds:-30}" 'docker' exec "${container}" "${psql_command[@]}"
  else
    # Rarely: the database has no instance on this host
    run_beside_instance "${database}" "${instance}" "${psql_command[@]}"
  fi
}

get_connection() {
  local database="$1" instance="$2"
  get_instance_access "${database}" "${instance}" | jq -r '"host=\(.PeerHost) port=\(.PeerPort) "
    + "sslcert=\(.PeerSSLCert) sslkey=\(.PeerSSLKey) sslrootcert=\(.PeerSSLRootCert) user=pgedge connect_timeout=10"'
}

# Prints the output of a command that runs in a temporary service on an instance's host, with its image, networks
# and certificates but not its data. Ordinary containers cannot attach to a database's network.
run_beside_instance() (
  local database="$1" instance="$2" program="$3" arguments=("${@:4}")
  local service="plan-recovery-query-${database}" ended='Complete|Failed|Rejected'
  local instance_service option_lines lock status=0
  local -a options
  instance_service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
  option_lines=$(docker_retry service inspect "${instance_service}" | jq_list_query_options -r) || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" # a database's queries take turns with the one service
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left it behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "a container beside ${instance}" "Running|${ended}" probe_service_task "${service}" \
    && poll_until "${query_seconds:-30}" "the query on ${instance}" "${ended}" probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" && [[ "${LAST_STATE}" == 'Complete' ]] || status=$?
  docker_retry service rm "${service}" >/dev/null
  return "${status}"
)

probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || state='unknown'
  echo "${state%% *}"
}

# == configure-session.sql

# Begins every session of these scripts, so that no setting of the user's applies to it. With the user's search path, a
# function of theirs could also take the place of a built-in one, and run as the superuser.
sql_configure_session() {
  cat <<'SQL'
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET ROLE NONE;
    SET search_path = pg_catalog, pg_temp;
    DO $$ BEGIN
      PERFORM set_config(name, value, false) FROM pg_settings JOIN (VALUES
        ('statement_timeout', '0'), ('transaction_timeout', '0'), ('lock_timeout', '1 min'),
        ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
        ('default_transaction_read_only', 'off'), ('default_transaction_isolation', 'read committed'),
        ('standard_conforming_strings', 'on'), ('array_nulls', 'on'), ('DateStyle', 'ISO'),
        ('client_min_messages', 'error'), ('jit', 'off'),
        ('spock.enable_ddl_replication', 'off'), ('event_triggers', 'off')) AS wanted (name, value) USING (name);
    END $$;
SQL
}

# == describe-instance.sql

# What this instance has outside the database's schema, as {OBJECT: {definition, sql}}. `sql` gives a new node the same,
# where that is safe. A setting of an application or an extension may be a secret, or belong to one node, so only a
# hash of it leaves the server.
sql_describe_instance() {
  cat <<'SQL'
    WITH own AS (SELECT * FROM pg_database WHERE datname = current_database()),
      roles AS (SELECT * FROM pg_roles WHERE rolname !~ '^pg_'),
      settings AS (
        SELECT name, value,
          concat_ws(' in ', 'role ' || nullif(setrole, 0)::regrole, 'database ' || quote_ident(datname)) AS scope,
          CASE WHEN name !~ '[.]' AND setdatabase = own.oid THEN format('ALTER %sDATABASE %I SET %s TO %s',
            'ROLE ' || nullif(setrole, 0)::regrole || ' IN ', datname, name, literals) END AS sql
        FROM pg_db_role_setting LEFT JOIN own ON own.oid = setdatabase,
          pg_options_to_table(setconfig) AS option (name, value),
          -- These lists are stored with quoted elements, and cannot be set from one literal.
          coalesce((SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
            FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^,\s]+)', 'g') AS part
            WHERE name ~ '^(search_path|temp_tablespaces|.*_preload_libraries)$'), quote_literal(value)) AS literals
        WHERE setdatabase = 0 OR own.oid IS NOT NULL),
      grants AS (
        SELECT grantee, string_agg(format('GRANT %s ON DATABASE %I TO %s%s;', privilege_type, datname,
          CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
          CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), ' ' ORDER BY privilege_type) AS sql
        FROM own, LATERAL (SELECT grantee, privilege_type, bool_or(is_grantable) AS is_grantable
          FROM aclexplode(coalesce(datacl, acldefault('d', datdba))) GROUP BY 1, 2) AS privileges GROUP BY 1),
      objects (name, definition, sql) AS (
        SELECT format('the setting %s of %s', name, coalesce(nullif(scope, ''), 'all roles')), coalesce(sql, value), sql
        FROM settings
        UNION ALL SELECT format('the privileges of %s on the database', grantee_name), coalesce(sql, ''),
          format('REVOKE ALL ON DATABASE %I FROM %s; %s', current_database(), grantee_name, sql)
        FROM grants FULL JOIN (SELECT unnest(ARRAY[0, datdba]) FROM own) AS defaults (grantee) USING (grantee),
          concat(CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) AS grantee_name
        UNION ALL SELECT 'the owner, locale or connection limit of the database',
          ROW(datdba::regrole, encoding, datcollate, datconnlimit)::text, NULL FROM own
        UNION ALL SELECT format('the database %I', datname), '', NULL FROM pg_database WHERE datname <> current_database()
        UNION ALL SELECT format('the role %I', rolname),
          ROW(rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls,
            rolconnlimit)::text, NULL
        FROM roles
        UNION ALL SELECT format('the membership of %s in %s', member::regrole, roleid::regrole), bool_or(admin_option)::text, NULL
        FROM pg_auth_members WHERE member IN (SELECT oid FROM roles) GROUP BY member, roleid
        -- pgBackRest, the Control Plane and these scripts write to that file too.
        UNION ALL SELECT format('the ALTER SYSTEM setting %s', name), setting, NULL FROM pg_file_settings
        WHERE sourcefile LIKE '%/postgresql.auto.conf'
          AND name !~ '^(recovery_|restore_command|primary_|archive_mode|spock.readonly|default_transaction_read_only)')
    SELECT jsonb_object_agg(name, jsonb_strip_nulls(jsonb_build_object(
      'definition', encode(substr(sha256(textsend(definition)), 1, 6), 'hex'), 'sql', sql)))
    FROM objects
SQL
}

# == find-gaps.jq

# Reads profiles (see add_baseline), and prints what the nodes lack, as an array in the order to fix it:
#   node, kind, text   where and what it is
#   sql                the statement that closes the gap, on that node
#   is_certain         the statement needs no decision
#   is_of_rebuilt      the gap comes from rebuilding a node
#   repair             which rows may be missing because of it
jq_find_gaps() {
  jq '
    # What each node should be like. The input is {profiles, baseline, rebuilt}: see add_baseline.
    def nodes: .profiles | keys[];

    # A baseline that no node comes from is of an earlier database with the same id.
    def drop_foreign_baseline: if any(nodes as $node | .profiles[$node].system == .baseline[$node].system; .) then .
      else .baseline = {} end;

    # A node that kept its disk is what it was before the loss. A rebuilt one is only what the Control Plane made of it.
    def is_rebuilt($node): .profiles[$node] as $now | .baseline[$node] as $before
      | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
    def originals: nodes as $node | select(is_rebuilt($node) | not) | $node;
    def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

    # What the baseline has for a rebuilt node, unless the other nodes show that it has been changed on purpose since.
    def recorded($node; part):
      select(all(originals as $other | (.baseline[$other] | part) as $before
        | $before == null or $before == (.profiles[$other] | part); .))
      | .baseline[$node] | part | values;

    # The nodes that a rebuilt node is modelled on where the baseline does not tell, its source first.
    def models($node): .profiles[$node].source as $source | [originals] | sort_by(. != $source)[];

    def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

    def expected_sequence($node; $name):
      [recorded($node; .sequences[$name].definition), .profiles[$node].sequences[$name].definition][0] as $definition
      | .baseline[$node].sequences[$name] | values | .definition = $definition;


    def literal: if . == null then "NULL" else "\u0027\(gsub("\u0027"; "\u0027\u0027"))\u0027" end;
    def locally: "SET spock.enable_ddl_replication = off; \(.)";

    # Spock chooses either default set for a partitioned table, depending on how it was created. What is replicated
    # depends only on the sets of its partitions, but they are copied only if the parent is in some set.
    def membership($table): . as $profile | .tables[$table] | values
      | if $profile.parents[$table] then map(.set |= sub("^default_insert_only$"; "default")) | unique else . end;

    def expect_table($node; $table): .profiles as $profiles | ($profiles[$node] | membership($table)) as $now
      | if is_rebuilt($node) then
          first((recorded($node; .tables[$table]) | {sets: ., is_certain: true}),
            # A row filter often names the node that it is on.
            ($profiles[models($node)].tables[$table] | values | {sets: ., is_certain: all(.filter == null)}))
        else
          [$profiles[originals] | membership($table)] as $all
          | select($all | any(map(.set) != ($now | map(.set))))
          | {sets: (.baseline[$node].tables[$table] // ($all | max_by(length)))}
          | select((.sets | map(.set)) != ($now | map(.set)))
        end
      | select((.sets as $sets | $profiles[$node] | .tables = {($table): $sets} | membership($table)) != $now);

    def table_gaps: nodes as $node | .profiles[$node].tables as $tables | ($tables | keys[]) as $table
      | $tables[$table] as $now | expect_table($node; $table) | (.sets | map(.set) | join(", ")) as $names
      | . + {$node, kind: "table", sql: ([
          (($now - .sets)[] | "SELECT spock.repset_remove_table(\(.set | literal), \($table | literal), false);"),
          ((.sets - $now)[] | "SELECT spock.repset_add_table(\(.set | literal), \($table | literal), include_partitions => false"
            + if .columns then ", columns => ARRAY[\(.columns | map(literal) | join(", "))]" else "" end
            + if .filter then ", row_filter => \(.filter | literal));" else ");" end)] | join(" "))}
      + if .sets == [] then {text: "\($node) replicates \($table), which should be local"}
        elif .is_certain == false then {text: "no backup has recorded the row filter of \($table) on \($node), and other nodes have this one"}
        else {text: "\($node) does not replicate \($table) (\($names)) as it should"} end
      + if $now == [] then {repair: "other nodes may be missing rows of \($node), which did not replicate \($table)"} else {} end;

    def missing_tables: nodes as $node | (nodes | select(. != $node)) as $other
      | (.profiles[$other].tables | to_entries[] | select(.value != []).key) as $table
      | select(.profiles[$node].tables[$table] == null)
      | select(.baseline[$other].tables[$table] == null or .baseline[$node].tables[$table] != null)
      | {$node, kind: "missing table", text: "\($node) has no table \($table), which \($other) replicates: create it there",
        repair: "\($node) is missing rows of \($table), because it had no such table"};

    def set_gaps: rebuilt_nodes as $node | .profiles[$node].sets as $now
      | ([{}, .profiles[models($node)].sets, .baseline[$node].sets] | add | to_entries[])
        as {key: $set, value: $actions}
      | select($now[$set] != $actions)
      | {$node, kind: "set", is_certain: true, text: "the replication set \($set) on \($node) is missing or differs",
        sql: "SELECT spock.repset_\(if $now[$set] then "alter" else "create" end)(\($set | literal), \($actions | map(tostring) | join(", ")));"};

    # The Control Plane subscribes only to the default sets, both on a new node and to it.
    def should_subscribe($node; $provider; $set):
      if .baseline[$node].subscriptions[$provider] and .baseline[$provider].sets[$set] then
        any(.baseline[$node].subscriptions[$provider].sets[]; . == $set)
      else
        [.profiles[originals].subscriptions[originals] | values] as $others
        | any(.profiles[].tables[][]; .set == $set) and ($others == [] or IN($set; $others[].sets[]))
      end;

    def subscription_gaps: nodes as $node | (.profiles[$node].subscriptions | to_entries[]) as {key: $provider, $value}
      | select(.profiles[$provider] and (is_rebuilt($node) or is_rebuilt($provider)))
      | ((.profiles[$provider].sets | keys) - $value.sets)[] as $set | select(should_subscribe($node; $provider; $set))
      | {$node, $provider, $set, kind: "subscription", is_certain: true, is_of_rebuilt: true,
        text: "\($node) does not subscribe to the set \($set) of \($provider)",
        sql: "SELECT spock.sub_add_repset(\($value.name | literal), \($set | literal));",
        repair: "\($node) may be missing rows of \($provider), because it did not subscribe to the set \($set)"};

    # Without a baseline, the range of a lost node is unknown. The statement gives it one far above all others.
    def sequence_gaps: rebuilt_nodes as $node | (.profiles[$node].sequences | to_entries[]) as {key: $name, value: $now}
      | [expected_sequence($node; $name)][0] as $before
      | [.profiles[].sequences[$name] | select(.is_called).next] as $used
      | {$node, kind: "sequence"}
      + if $before then
          select(($now | is_behind($before)) or (($now.is_called | not) and $now.definition != $before.definition))
          | {text: "the sequence \($name) on \($node) has restarted. This skips a million values after the last backup",
            sql: ("ALTER SEQUENCE \($name) \($before.definition) RESTART; "
              + "SELECT setval(\($name | literal), \($before.next) + \($before.increment) * 1000000::bigint);" | locally)}
        else
          select(($now.is_called | not) and ($now.has_rows or $used != []))
          | select(.profiles[$node].tables[$now.table // ""] != [])
          | ([nodes] | index([$node]) + 1) as $rank
          | ([($now | select(.table) | "(SELECT max(\(.column)) FROM \(.table))"), $used[], "0"] | join(", ")) as $highest
          | {text: "the sequence \($name) on \($node) has restarted, and no backup has recorded its range. This starts a new one",
            sql: ("ALTER SEQUENCE \($name) NO MAXVALUE; "
              + "SELECT setval(\($name | literal), greatest(\($highest))::bigint + \($rank)00000000);" | locally)}
        end;

    def view_gaps: rebuilt_nodes as $node | (.profiles[$node].views[] | select(.is_populated | not).name) as $name
      | select(first((.baseline[$node], .profiles[models($node)]).views[]? | select(.name == $name)).is_populated)
      | {$node, kind: "view", is_certain: true, text: "the materialized view \($name) on \($node) is empty",
        sql: ("REFRESH MATERIALIZED VIEW \($name);" | locally)};

    def extension_gaps: rebuilt_nodes as $node
      | (first(recorded($node; .extensions), .profiles[models($node)].extensions) - .profiles[$node].extensions)[]
      | {$node, kind: "extension", is_certain: true, text: "\($node) lacks the extension \(.)",
        sql: ("CREATE EXTENSION IF NOT EXISTS \(.) CASCADE;" | locally)};

    drop_foreign_baseline | . as $all
    | [extension_gaps, set_gaps, table_gaps, missing_tables, subscription_gaps, sequence_gaps, view_gaps]
    | map(.node as $node | .is_of_rebuilt //= ($all | is_rebuilt($node)))' "$@"
}

# == list-instance-access.jq

# Reads a database's resources, and prints the address and the certificates of each instance that has been started.
jq_list_instance_access() {
  jq '
    .["common.postgres_certs"] as $certificates
    | .["database.instance"] // {}
    | with_entries(select(.value.connection_info) | .value = .value.connection_info + $certificates[.key])' "$@"
}

# == list-new-instance-access.jq

# Reads the result of jq_list_instance_access and the Patroni keys of the database, and adds the instances that a running
# update has created. Any instance's certificate admits the superuser there.
jq_list_new_instance_access() {
  jq '
    input as $known | input | to_entries
    | map((.value.conn_url? | strings | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")) as $address
      | {(.key | sub(".*/"; "")): (first($known[]) + $address)})
    | add + $known' "$@"
}

# == node-profile.sql

# What a Spock node keeps for itself, so that no other node can be relied on to have the same. A replica returns nothing.
#   system          identifies its Postgres cluster. A copied node has a new one, and a restored node keeps it
#   source          the node that it was copied from, if that is still subscribed to
#   sets            {SET: [insert, update, delete, truncate]}
#   tables          {TABLE: [{set, columns, filter}]}; `parents` and `partitions` are {TABLE: true} for those of these kinds
#   subscriptions   {PROVIDER: {name, slot, sets, is_enabled}}; `syncing` lists the tables that are still being copied
#   copied_mb       what the running copies have received, or null
#   slots           its valid replication slots; `idle_slots` are those of Spock that no subscriber is using
#   sequences       {SEQUENCE: {...}} with the next value and the column that takes it. Numbers are text, which jq cannot round
#   views           [{name, is_populated}] of the materialized views, in the order of their creation
sql_node_profile() {
  cat <<'SQL'
    DO $$ DECLARE sequence regclass; state jsonb; states jsonb[] := '{}';
    BEGIN
      -- pg_sequences does not show where a sequence will begin that has not been used yet.
      FOR sequence IN
        SELECT oid FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' AND NOT pg_is_in_recovery()
      LOOP
        EXECUTE format('SELECT to_jsonb(s) FROM (SELECT tableoid AS id, * FROM %s) s', sequence) INTO state;
        states := states || state;
      END LOOP;
      PERFORM set_config('plan.sequences', to_jsonb(states)::text, false);
    END $$;
    WITH relations AS (
        SELECT c.oid, relkind, relpersistence, relispartition, relispopulated, format('%I.%I', nspname, relname) AS name
        FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE relkind IN ('r', 'p', 'S', 'm') AND relpersistence <> 't'
          AND nspname NOT IN ('pg_catalog', 'information_schema', 'spock', 'snowflake', 'plan_recovery')),
      memberships AS (
        SELECT set_reloid::oid AS oid, jsonb_agg(jsonb_build_object('set', set_name,
          'columns', CASE WHEN set_att_list[1] = set_att_list[2] THEN NULL ELSE set_att_list END, -- see set-column-lists.sql
          'filter', pg_get_expr(set_row_filter, set_reloid)) ORDER BY set_name) AS sets
        FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
        -- Baselines spell a filter for the user's search path. This query has been parsed by the time that it is set.
        WHERE (SELECT set_config(name, reset_val, true) FROM pg_settings WHERE name = 'search_path') IS NOT NULL
        GROUP BY 1),
      consumers AS (
        SELECT refobjid AS sequence, adrelid AS relation, adnum AS number, pg_get_expr(adbin, adrelid) AS expression
        FROM pg_depend JOIN pg_attrdef d ON classid = 'pg_attrdef'::regclass AND d.oid = objid
        UNION ALL
        SELECT objid, refobjid, refobjsubid, '' FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'i'),
      sequences AS (
        SELECT DISTINCT ON (s.oid) s.name, expression, jsonb_build_object(
          'definition', format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s', seqincrement, seqmin, seqmax, seqstart),
          'increment', seqincrement::text, 'next', (last_value + seqincrement * is_called::int)::text,
          'is_called', is_called, 'table', t.name, 'column', quote_ident(attname),
          'has_rows', pg_relation_size(t.oid) > 0 OR t.relkind = 'p') AS entry
        FROM jsonb_to_recordset(current_setting('plan.sequences')::jsonb)
          AS (id oid, last_value numeric, is_called boolean)
        JOIN pg_sequence ON seqrelid = id
        JOIN relations s ON s.oid = id
        LEFT JOIN (consumers JOIN relations t ON t.oid = relation AND NOT relispartition
          JOIN pg_attribute ON attrelid = relation AND attnum = number
            AND atttypid IN (SELECT oid FROM pg_type
              WHERE coalesce(nullif(typbasetype, 0), oid) = ANY ('{int2,int4,int8,numeric}'::regtype[]))) ON sequence = s.oid
        ORDER BY s.oid, t.oid),
      subscriptions AS (SELECT * FROM spock.subscription JOIN spock.node ON node_id = sub_origin),
      copies AS (SELECT * FROM spock.local_sync_status JOIN subscriptions ON sub_id = sync_subid)
    SELECT jsonb_build_object(
      'node', (SELECT node_name FROM spock.local_node JOIN spock.node USING (node_id)),
      'system', (SELECT system_identifier::text FROM pg_control_system()),
      'source', (SELECT min(node_name::text) FROM copies WHERE sync_kind = 'f'),
      'sets', (SELECT jsonb_object_agg(set_name,
        ARRAY[replicate_insert, replicate_update, replicate_delete, replicate_truncate]) FROM spock.replication_set),
      'tables', (SELECT coalesce(jsonb_object_agg(name, coalesce(sets, '[]')), '{}')
        FROM relations LEFT JOIN memberships USING (oid) WHERE relkind IN ('r', 'p')),
      'parents', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relkind = 'p'),
      'partitions', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relispartition),
      'subscriptions', (SELECT coalesce(jsonb_object_agg(node_name, jsonb_build_object('name', sub_name,
        'slot', sub_slot_name, 'sets', sub_replication_sets, 'is_enabled', sub_enabled)), '{}') FROM subscriptions),
      'syncing', ARRAY(SELECT format('%I.%I', sync_nspname, sync_relname) FROM copies
        WHERE sync_relname IS NOT NULL AND sync_status NOT IN ('r', 'y')),
      'copied_mb', (SELECT floor(sum(bytes_processed) / 1e6) FROM pg_stat_progress_copy WHERE command = 'COPY FROM'),
      'slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE wal_status IS DISTINCT FROM 'lost'),
      'idle_slots', ARRAY(SELECT slot_name FROM pg_replication_slots
        WHERE database = current_database() AND slot_name LIKE 'spk\_%' AND NOT active AND wal_status <> 'lost'),
      'sequences', (SELECT coalesce(jsonb_object_agg(name, entry), '{}') FROM sequences
        WHERE coalesce(expression, '') NOT LIKE '%snowflake.%'),
      'views', ARRAY(SELECT jsonb_build_object('name', name, 'is_populated', relispopulated) FROM relations
        WHERE relkind = 'm' ORDER BY oid),
      'extensions', ARRAY(SELECT quote_ident(extname) FROM pg_extension),
      'has_large_objects', EXISTS (SELECT FROM pg_largeobject_metadata))
    WHERE NOT pg_is_in_recovery()
SQL
}

# == swarm/list-query-options.jq

# Reads an instance's service, and prints the arguments for another one on the same node, with its networks, its
# certificates and its image.
jq_list_query_options() {
  jq '
    .[0].Spec.TaskTemplate
    | "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
      (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
        | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
      .ContainerSpec.Image' "$@"
}

# ==== 11. Rows ========================================================================================================
# Finds out from positions and logs whether a node has missed anything, and compares the nodes' schemas. Only the repair script
# reads or writes an application's rows. It changes one only if evidence ties it to a known loss, or the operator has approved.

# == describe-schema.sql

# This node's `schema`, as {OBJECT: {PART: DEFINITION}}, and the `local` tables that it does not replicate. It reads only
# the catalogs. Materialized views and sequences belong to each node, and are left out. So are the objects of extensions.
# `digests` has both in the short form that a baseline keeps, as {OBJECT: {definition}}.
#
# A copied node has parsed its expressions twice, which moves casts and parentheses, and nodes may generate different
# names for constraints and indexes. So those go by their text, without the casts and parentheses.
sql_describe_schema() {
  cat <<'SQL'
    SET TimeZone = UTC;
    WITH schemas AS (
        SELECT * FROM pg_namespace
        WHERE nspname !~ '^(pg_.*|information_schema|spock|snowflake|plan_recovery|plan_comparison)$'),
      of_extensions AS (SELECT classid, objid FROM pg_depend WHERE deptype = 'e'),
      relations AS (
        SELECT oid AS id, oid::regclass::text AS name, * FROM pg_class
        WHERE relnamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)
          AND (relkind IN ('v', 'c')
            OR relkind IN ('r', 'p') AND oid IN (SELECT set_reloid FROM spock.replication_set_table))),
      routines AS (
        SELECT oid::regprocedure::text AS name, * FROM pg_proc
        WHERE pronamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)),
      types AS (
        SELECT oid::regtype::text AS name, * FROM pg_type
        WHERE typtype IN ('e', 'd') AND typnamespace IN (SELECT oid FROM schemas)
          AND (tableoid, oid) NOT IN (TABLE of_extensions)),
      lists AS (
        SELECT name, coalesce(relacl, acldefault('r', relowner)) AS acl FROM relations
        UNION ALL SELECT format('%s.%I', name, attname), attacl FROM relations JOIN pg_attribute ON attrelid = id
        UNION ALL SELECT name, coalesce(proacl, acldefault('f', proowner)) FROM routines
        UNION ALL SELECT format('schema %I', nspname), coalesce(nspacl, acldefault('n', nspowner)) FROM schemas),
      objects (parent, part, definition) AS (
        SELECT name, NULL, concat('owned by ', relowner::regrole, CASE WHEN relrowsecurity THEN ', with row security' END)
        FROM relations
        UNION ALL SELECT name, format('column %I', attname), concat_ws(' ', format_type(atttypid, atttypmod),
          'COLLATE ' || nullif(nullif(attcollation, 0), 100)::regcollation, CASE WHEN attnotnull THEN 'NOT NULL' END,
          CASE attgenerated WHEN '' THEN 'DEFAULT ' ELSE 'GENERATED AS ' END || translate(pg_get_expr(adbin, adrelid), '()', ''))
        FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped
        LEFT JOIN pg_attrdef ON (adrelid, adnum) = (id, attnum) WHERE relkind <> 'v'
        UNION ALL SELECT name, 'constraint ' || pg_get_constraintdef(c.oid), 'present'
        FROM (SELECT id, name FROM relations UNION ALL SELECT oid, name FROM types) AS parents
        JOIN pg_constraint AS c ON id = greatest(conrelid, contypid) WHERE contype NOT IN ('n', 't')
        UNION ALL SELECT name, concat(CASE WHEN indisunique THEN 'unique ' END, 'index ',
          substring(pg_get_indexdef(indexrelid) FROM ' USING (.*)')), 'present'
        FROM relations JOIN pg_index ON indrelid = id
        WHERE indisvalid AND indexrelid NOT IN (SELECT conindid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
        UNION ALL SELECT name, format('trigger %I', tgname), format('calling %s, mode %s%s', tgfoid::regproc, tgenabled, tgtype)
        FROM relations JOIN pg_trigger ON tgrelid = id AND NOT tgisinternal
        WHERE tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'spock'::regnamespace)
        UNION ALL SELECT name, format('policy %I %s %s %s', polname, polcmd, pg_get_expr(polqual, id), pg_get_expr(polwithcheck, id)),
          'for ' || array_to_string(ARRAY(SELECT role::regrole::text FROM unnest(polroles) AS role ORDER BY 1), ', ')
        FROM relations JOIN pg_policy ON polrelid = id
        UNION ALL SELECT name, NULL, 'version ' || to_hex(hashtext(prosrc)) FROM routines
        UNION ALL SELECT name, NULL, coalesce((SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder)
          FROM pg_enum WHERE enumtypid = types.oid), format_type(typbasetype, typtypmod)) FROM types
        UNION ALL SELECT name, 'grant to ' || CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
          string_agg(DISTINCT privilege_type, ', ')
        -- Each update of the database grants the Control Plane's own roles whatever has been created since the last.
        FROM lists, aclexplode(nullif(acl, '{}'))
        WHERE privilege_type <> 'MAINTAIN' AND grantee::regrole::text !~ '^pgedge_' GROUP BY 1, 2),
      parts AS (
        SELECT parent, jsonb_object_agg(regexp_replace(coalesce(part, ''),
          '::(character varying|double precision|[a-z_.]+)([[][]])?|[()]', '', 'g'), definition) AS parts
        FROM objects GROUP BY 1),
      local AS (
        SELECT oid::regclass::text AS name FROM pg_class
        WHERE relkind IN ('r', 'p') AND oid NOT IN (SELECT id FROM relations)
          AND relnamespace IN (SELECT oid FROM schemas))
    SELECT jsonb_build_object('schema', coalesce(jsonb_object_agg(parent, parts), '{}'), 'local', ARRAY(TABLE local),
      'digests', (SELECT coalesce(jsonb_object_agg(name, jsonb_build_object('definition', digest)), '{}') FROM (
        SELECT parent, to_hex(hashtext(parts::text)) FROM parts
        UNION ALL SELECT name, 'local' FROM local) AS d (name, digest)))
    FROM parts
SQL
}

# ==== 13. Replacement =================================================================================================
# Takes destroyed hosts out of their databases and the cluster, and gives their replacements the nodes back. A database without a
# surviving node is restored from its repository first. A copied node is added closed to clients, completed, and then opened.
# One check says whether that can work, for the rehearsal, the removal and the addition.

# == objects.sh
# Spock copies one database's schema from the source. So a new node lacks what only the lost one had, and all that is
# outside that schema: the database's settings and grants, and other databases. One comparison finds all of it.

# Reads profiles as {NODE: PROFILE}, and adds the `objects` of each, or fails. See sql_describe_instance.
add_objects() {
  local database="$1" database_name="$2"
  local profiles instances instance schema_sql instance_sql
  profiles=$(cat)
  instances=$(jq -r '.[].instance' <<<"${profiles}")
  schema_sql=$(sql_describe_schema)
  instance_sql=$(sql_describe_instance)
  ( # so that it waits for no other job
    for instance in ${instances}; do
      ask_instance "${database}" "${instance}" "${database_name}" "${schema_sql}" >"${SCRATCH}/schema.${instance}" &
      ask_instance "${database}" "${instance}" "${database_name}" "${instance_sql}" >"${SCRATCH}/objects.${instance}" &
    done
    wait
  )
  for instance in ${instances}; do
    jq -sce --arg id "${instance}" 'select(all) | {($id): (.[0].digests + .[1])}' "${SCRATCH}"/{schema,objects}."${instance}" \
      || exit
  done | jq -sc --slurpfile profiles <(echo "${profiles}") \
    'add as $objects | $profiles[0] | map_values(.objects = $objects[.instance])'
}

# Records the nodes as they are now. From then on, a rebuilt node counts as an original one, so this records nothing
# until it is complete.
record_baseline() {
  local database="$1"
  local database_file="${SCRATCH}/baseline-database.json" name profiles gaps baseline
  get_database "${database}" >"${database_file}" || return
  can_query_database "${database_file}" || return 0
  name=$(jq -r .spec.database_name "${database_file}")
  profiles=$(get_profiles "${database}" "${database_file}" | add_objects "${database}" "${name}" \
    | add_baseline "${database}") || return
  jq -e '.profiles != {}' <<<"${profiles}" >/dev/null || return
  gaps=$(jq_find_gaps -c <<<"${profiles}") || return
  baseline=$(jq_merge_baseline -nc <<<"${profiles} ${gaps}") || return
  if [[ -n "${baseline}" ]]; then save_baseline "${database}" <<<"${baseline}"; fi
}

# == merge-baseline.jq

# Reads profiles and their gaps, and prints the new baseline, or nothing while a node that the old one knows has been
# rebuilt and is not complete. What is recorded about a node that is away, and the subscriptions to it, are kept.
jq_merge_baseline() {
  jq '
    input as {$profiles, $baseline} | input as $gaps
    | [$profiles | to_entries[] | select($baseline[.key]) | .value.system == $baseline[.key].system] as $are_same
    | if $are_same | any then $baseline else {} end
    | select(. == {} or ($are_same | all) or ($gaps | any(.is_of_rebuilt) | not))
    | reduce ($profiles | to_entries[]) as {$key, $value} (.;
      .[$key] = $value + {subscriptions: (.[$key].subscriptions + $value.subscriptions)})' "$@"
}

# ==== 15. Backup ======================================================================================================
# Before an incident: takes backups of the Control Plane's state, copies them off the host, and rehearses a recovery.
#
# Sets: BACKUP_FILE, ETCDCTL_ENDPOINTS, EXIT_HOOKS, MISSING, STAGING_DIR
# State in plan-recovery/, on disk or in etcd: backup, log, restore, snapshots

# == baselines.sh
# Records what each database node is like, so that one that is rebuilt after a loss can be made the same again.

# A backup of etcd matters more than this, so a failure is only a warning, and the time is limited. With too many
# databases for that, each backup takes others.
record_baselines() {
  local databases database deadline
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  if ! databases=$(list_databases_to_record | sort -R); then
    warn "could not list the databases, so this backup has their replication sets and sequences as of the last one"
    return 0
  fi
  for database in ${databases}; do
    is_before "${deadline}" || break
    if ! record_baseline "${database}"; then
      warn "could not record the replication sets and sequences of database ${database}: plan-recovery/log says why"
    fi
  done
}

# Each server takes the replicated databases that it has an instance of. The first also takes those on client hosts.
list_databases_to_record() {
  local databases restoring
  databases=$(get_databases) || return
  restoring=$(get_keys_below plan-recovery/restore/ | jq -r 'keys | join(",")') || return
  jq_list_databases_to_record -r --arg host "${HOST}" --arg servers "${SERVERS[*]}" --arg restoring "${restoring}" \
    <<<"${databases}"
}

# == create.sh
# Writing backups. An archive is built in snapshots/.partial, and gets its name once it is verified and on disk.

# Points etcdctl at this host's member. Without a leader, nobody can log in to it.
require_live_etcd() {
  export ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${HOST}"]}"
  if ! poll_until 5 'an etcd leader' yes probe_leader "${ETCDCTL_ENDPOINTS}"; then
    die 75 "etcd at ${ETCDCTL_ENDPOINTS} has no leader, or does not answer" \
      'run triage.sh; once the cluster is healthy, run this script again'
  fi
}

# A backup briefly needs room for two copies of the database. It never takes the room that a recovery would need.
require_backup_space() {
  local directory="${DATA_DIR}/plan-recovery/snapshots"
  local devices size available
  if [[ -L "${directory}" && ! -d "${directory}" ]] \
    || { findmnt --fstab --mountpoint "${directory}" && ! mountpoint "${directory}"; } >/dev/null 2>&1; then
    die 78 "the backup disk at ${directory} is not mounted" 'mount it, then run this script again'
  fi
  directory=$(get_existing_parent "${directory}")
  devices=$(stat -L -c %d -- . "${directory}" | sort -u | wc -l)
  if ((devices == 1)); then
    require_free_space etcd 5
    return
  fi
  size=$(du -kL etcd/member/snap/db | cut -f 1)
  available=$(df -k --output=avail "${directory}" | tail -n 1)
  if ((available <= 2 * size)); then
    die 78 "${directory} has ${available// /} KiB free, but $((2 * size)) KiB are needed" \
      'free up space there, then run this script again'
  fi
}

# What an interrupted backup has left may be all that fills the disk, so create_backup checks after removing it.
require_room_for_backup() {
  require_backup_disk
  if [[ ! -d plan-recovery/snapshots/.partial ]]; then require_backup_space; fi
}

require_backup_disk() {
  require_responding "${DATA_DIR}/plan-recovery/snapshots" 'start its server, then run this script again'
}

# Keeps other backups and rehearsals out. On a host's very first backup, there is nothing to lock yet.
lock_backups() {
  if [[ -n "${BACKUP_LOCK_FD:-}" || ! -d plan-recovery ]]; then return; fi
  exec {BACKUP_LOCK_FD}<plan-recovery
  if ! flock --nonblock "${BACKUP_LOCK_FD}"; then
    die 75 'another backup or rehearsal is running on this machine' 'wait for it, then run this script again'
  fi
}

# A share or a transfer can hang at any moment, and must not keep a recovery waiting.
admit_recovery() {
  lock_backups
  flock --unlock "${LOCK_FD}"
}

remove_partial_backup() {
  if [[ -n "${STAGING_DIR}" ]]; then run rm -rf -- "${STAGING_DIR:?}"; fi
}

# Saves a verified archive that includes the given files. Sets BACKUP_FILE, and MISSING to what it should hold but
# does not: an incomplete backup is better than none.
create_backup() {
  local trailer_check
  admit_recovery
  STAGING_DIR="${DATA_DIR}/plan-recovery/snapshots/.partial" MISSING=''
  EXIT_HOOKS+=(remove_partial_backup)
  remove_partial_backup
  require_backup_space
  run mkdir -p -- "${STAGING_DIR}" "${SCRATCH}/contents"
  collect_configuration "${SCRATCH}/contents" "$@"

  # The short dial timeout also limits the login, so that losing quorum now does not keep a recovery waiting.
  # Change: etcdctl snapshot save <file> (for a new archive in plan-recovery/snapshots)
  run with_timeout "${DEADLINE_TRANSFER}" 'etcdctl' --dial-timeout "${DEADLINE_ETCD}s" \
    --command-timeout "${DEADLINE_TRANSFER}s" snapshot save "${STAGING_DIR}/snapshot.db"
  has_valid_trailer "${STAGING_DIR}/snapshot.db" || exit 1 &
  trailer_check="$!"
  write_manifest "${SCRATCH}/contents" "${STAGING_DIR}/snapshot.db"
  wait "${trailer_check}" || reject_new_backup 'the snapshot checksum does not match'
  pack_archive "${SCRATCH}/contents"
  run rm -f -- "${STAGING_DIR}/snapshot.db"
  run sync -- "${STAGING_DIR}/archive.tar" || reject_new_backup 'it could not be flushed to disk'

  BACKUP_FILE=$(get_next_archive_path)
  run mv -T -- "${STAGING_DIR}/archive.tar" "${BACKUP_FILE}"
  run sync -- "${BACKUP_FILE%/*}"
  record_backup "${SCRATCH}/contents/manifest.json"
  remove_partial_backup
  info "Saved: ${BACKUP_FILE}"
}

reject_new_backup() {
  local problem="$1"
  die 1 "the new backup failed verification and was discarded: ${problem}" \
    'run this script again; if it fails again, check dmesg for disk errors and run triage.sh'
}

note_missing() {
  local item="$1"
  MISSING+="${MISSING:+; }${item}"
}

# Copies everything except the snapshot into a directory.
collect_configuration() {
  local directory="$1"
  local size
  run cp -RLp -- certificates generated.config.json "${directory}/"
  collect_files "${directory}" "${@:2}"
  collect_service_files "${directory}"
  describe_control_plane >"${directory}/running.json"
  size=$(du -sk -- "${directory}" | cut -f 1)
  if ((size > 8192)); then # see read_archive_head
    die 78 "certificates and configuration take ${size} KiB, but a backup holds at most 8192 KiB" \
      'remove the large files from before.files or certificates/'
  fi
}

# Prints what is really running, which the inventory only claims to describe.
describe_control_plane() {
  local version tls_files service etcd_version
  version=$(get_api_version "${API_URL}")
  tls_files=$(list_tls_files 2>/dev/null) || tls_files=''
  service=$(describe_service)
  etcd_version=$(get_tool_version etcdutl version)
  jq --arg version "${version}" --arg tls_files "${tls_files}" --arg etcd "${etcd_version}" \
    '{$version, tlsFiles: ($tls_files / "\n")} + . | .tools += {$etcd}' <<<"${service}"
}

collect_files() {
  local directory="$1"
  local path target
  for path in "${@:2}"; do
    if [[ "${path}" == /* && -f "${path}" ]]; then
      target=$(realpath --no-symlinks -- "${path}")
      if [[ -e "${directory}/files${target}" ]]; then continue; fi
      run install -D -m 600 -- "${path}" "${directory}/files${target}"
    elif [[ -n "${path}" ]]; then
      note_missing "${path}"
    fi
  done
}

# Describes the snapshot and the files in a directory, in manifest.json there.
write_manifest() {
  local directory="$1" snapshot="$2"
  local hashing created voters facts snapshot_ca own_ca checksums
  created=$(date +%s)
  hash_stream <"${snapshot}" >"${SCRATCH}/snapshot.sha256" &
  hashing="$!"
  voters=$(get_voters)
  facts=$(get_snapshot_facts "${snapshot}") || reject_new_backup 'etcdutl cannot read the snapshot'
  wait "${hashing}"
  snapshot_ca=$(jq -r .ca <<<"${facts}")
  own_ca=$(get_ca_fingerprint "${directory}/certificates/ca.crt")
  [[ "${snapshot_ca}" == "${own_ca}" ]] \
    || reject_new_backup 'the snapshot and certificates/ belong to different clusters'

  checksums=$(cd -- "${directory}" && find . -type f -printf '%P\0' | sort -z \
    | xargs -0 sha256sum --zero | tr '\0' '\n')
  checksums+=$'\n'"$(<"${SCRATCH}/snapshot.sha256")  snapshot.db"
  jq -nR --arg cluster "${CLUSTER}" --arg host "${HOST}" --argjson created "${created}" --argjson facts "${facts}" \
    --arg missing "${MISSING}" --arg voters "${voters}" \
    '{format: "backup/1", $cluster, $host, $created, voters: ($voters | split("\n"))} + $facts
      + {$missing, files: ([inputs | {(.[66:]): .[:64]}] | add)}' \
    <<<"${checksums}" >"${directory}/manifest.json"
}

get_next_archive_path() {
  local newest timestamp sequence=1
  newest=$(list_archives | sed -n 1p)
  if [[ "${newest}" =~ ([0-9]+)\.tar$ ]]; then sequence=$((BASH_REMATCH[1] + 1)); fi
  timestamp=$(date -u +%Y%m%dT%H%M%SZ)
  printf '%s\n' "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-${timestamp}-${sequence}.tar"
}

# watch.sh reads this record.
record_backup() {
  local manifest="$1"
  local record
  record=$(jq -r --arg file "${BACKUP_FILE}" '"time \(.created)", "file \($file)", "revision \(.revision)",
    "complete \(if .missing == "" then "yes" else "no" end)"' "${manifest}")
  run write_file plan-recovery/backup <<<"${record}"
}

require_complete_backup() {
  local missing="$1"
  local backup_command
  if [[ -n "${missing}" ]]; then
    backup_command=$(get_backup_command)
    die 1 "${BACKUP_FILE} is incomplete. Missing: ${missing}" \
      "supply what is missing or correct the inventory, then run: ${backup_command}"
  fi
}

get_backup_command() { printf 'bash %q --apply\n' "${SELF%/*}/snapshot-on-${HOST}.sh"; }

# == pack.sh
# Packing the staged snapshot and the files in a directory into the staged archive.

pack_archive() {
  local directory="$1"
  local archive="${STAGING_DIR}/archive.tar"
  local -a copied=()
  if ! pack_in_place "${directory}"; then
    copied=(snapshot.db)
    run call_tar --create "${archive}" "${directory}" "${copied[@]}"
  fi
  if ! run call_tar --compare "${archive}" "${directory}" "${copied[@]}"; then
    reject_new_backup 'the archive differs from the files that were put in it'
  fi
}

# Calls tar on an archive with the manifest in a directory, the files that it lists, and the named staged files.
call_tar() {
  local operation="$1" archive="$2" directory="$3"
  local listing
  local -a names
  listing=$(jq -r '.files | del(."snapshot.db") | keys[]' "${directory}/manifest.json") || return
  mapfile -t names <<<"${listing}"
  if (($# > 3)); then names+=(-C "${STAGING_DIR}" "${@:4}"); fi
  # The ustar format cannot hold a file of 8 GiB.
  tar "${operation}" --format gnu --blocking-factor 160 --no-unquote --file "${archive}" \
    -C "${directory}" manifest.json manifest.sha256 "${names[@]}"
}

# Writes all of the archive that precedes the snapshot's data to a file.
write_archive_head() {
  local directory="$1" target="$2"
  local block
  (cd -- "${directory}" && sha256sum manifest.json >manifest.sha256)
  # Both calls of tar fail, because the archive is cut off.
  call_tar --create - "${directory}" snapshot.db | head -c 9M >"${target}" || true
  block=$(tar --list --block-number --file "${target}" | sed -n 's/^block \([0-9]*\): snapshot\.db$/\1/p') || true
  [[ -n "${block}" ]] && truncate --size "$(((block + 1) * 512))" -- "${target}"
} 2>/dev/null

# ext4 and XFS can insert whole blocks at the start of a file, which turns the snapshot into the archive without
# writing it a second time. Elsewhere this fails, and leaves the snapshot as it is.
pack_in_place() {
  local directory="$1"
  local head="${SCRATCH}/head.tar" snapshot="${STAGING_DIR}/snapshot.db" block=4096 record=81920 length size
  write_archive_head "${directory}" "${head}" || return
  length=$(stat -c %s -- "${head}")
  printf '%*s' "$(((block - length % block) % block))" '' >>"${directory}/manifest.json" # JSON ignores white space
  write_archive_head "${directory}" "${head}" || return
  length=$(stat -c %s -- "${head}")
  run fallocate --insert-range --offset 0 --length "${length}" -- "${snapshot}" || return

  # A tar file ends with at least two blocks of zeros, and on a record boundary.
  size=$(stat -c %s -- "${snapshot}")
  if ! run dd "if=${head}" "of=${snapshot}" bs=1M conv=notrunc \
    || ! run truncate --size "$((((size + 1536) / record + 1) * record))" -- "${snapshot}" \
    || ! run mv -T -- "${snapshot}" "${STAGING_DIR}/archive.tar"; then
    reject_new_backup "it could not be written: $(<"${SCRATCH}/output")"
  fi
}

# == retention.sh

# Removes the oldest backups beyond a number, or beyond a percentage of their disk. The newest one and the newest
# complete one always stay, and so does every file that these scripts did not name.
prune_backups() {
  local keep="$1" share="$2"
  local directory="${BACKUP_FILE%/*}/" count=0 used=0
  local files file disk_size size newest_complete
  newest_complete=$(get_newest_complete_archive)
  disk_size=$(df -k --output=size "${directory}" | tail -n 1)
  files=$(
    list_archives
    find "${directory}" -maxdepth 1 -name '2???????T??????Z.db' | sort -r # from earlier releases
  )
  while IFS= read -r file; do
    size=$(du -k -- "${file}" | cut -f 1)
    count=$((count + 1)) used=$((used + size))
    if is_one_of "${file}" "${BACKUP_FILE}" "${newest_complete}"; then continue; fi
    # Irreversible: rm ${DATA_DIR}/plan-recovery/snapshots/<backup> (beyond the newest ${keep}, or ${share}% of the disk)
    if ((count > keep || used * 100 > disk_size * share)); then run rm -- "${file}"; fi
  done <<<"${files}"
  run rm -f -- "${directory}"2???????T??????Z.db.part # an earlier release was interrupted
}

is_log_large() {
  local size
  size=$(stat -c %s -- plan-recovery/log 2>/dev/null) && ((size > 4 * 1024 * 1024))
}

# Hourly backups add 30 MB a year. The lines of recoveries all stay in the log, and log.1 keeps what it held before.
trim_log() {
  local lines
  lines=$(wc -l <"${LOG_FILE}")
  run cp -- "${LOG_FILE}" "${LOG_FILE}.1"
  awk -v recent="$((lines - 1000))" 'NR > recent || $3 !~ /^(snapshot|rehearse)-on-/' "${LOG_FILE}.1" \
    | run write_file "${LOG_FILE}"
}

get_newest_complete_archive() {
  local files file
  files=$(list_archives)
  while IFS= read -r file; do
    if tar -xOf "${file}" --occurrence manifest.json | jq -ne 'input.missing == ""' >/dev/null; then
      printf '%s\n' "${file}"
      return
    fi
  done <<<"${files}" 2>/dev/null
}

# == swarm/backup-service.sh
# What a backup needs in order to recreate the Control Plane's services in a new Swarm.

# Prints a stack file for the services that are deployed now. Only a manager can do this.
export_stack_file() {
  local listing
  local -a services
  listing=$(docker_once service ls --quiet --filter "label=com.docker.stack.namespace=${STACK}") || return
  if [[ -z "${listing}" ]]; then return 1; fi
  mapfile -t services <<<"${listing}"
  docker_once service inspect "${services[@]}" | jq_render_stack_file -r --arg stack "${STACK}"
}

# Prints the paths on this host that the container mounts, or that its variables name.
list_container_paths() {
  local container="$1"
  local mounts
  mounts=$(jq -c '.Mounts // []' <<<"${container}")
  jq -r '.[] | select(.Type != "volume").Source' <<<"${mounts}"
  jq -r '.Config.Env[]? | capture("^[^=]+=(?<path>/.*)").path' <<<"${container}" | map_container_paths "${mounts}"
}

# Prints the files on this host that the Control Plane's container needs in order to start. A large file is a program
# rather than configuration.
list_service_files() {
  local container paths path
  container=$(inspect_own_container) || return
  get_config_path "${container}"
  paths=$(list_container_paths "${container}")
  while IFS= read -r path; do
    if is_responding "${path}"; then find -L "${path}" -maxdepth 0 -type f -size -1025k || true; fi
  done <<<"${paths}"
  list_tls_files
}

# Prints the image, the variables and the mounted directories of the Control Plane's container, and the settings of
# the Swarm, as JSON.
describe_service() {
  local container paths path docker_version swarm DOCKER_INFO
  local -a directories=()
  container=$(inspect_own_container 2>/dev/null) || container='{}'
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || DOCKER_INFO='{}'
  docker_version=$(get_docker_info .ServerVersion)
  swarm=$(get_swarm_settings)
  paths=$(jq -r '.Mounts[]? | select(.Type != "volume" and .Destination != "/plan-recovery").Source' <<<"${container}")
  while IFS= read -r path; do
    if ! is_responding "${path}" || [[ -d "${path}" ]]; then directories+=("${path}"); fi
  done <<<"${paths}"
  jq --arg docker "${docker_version}" --argjson swarm "${swarm}" \
    '{image: .Config.Image, environment: (.Config.Env // []), directories: $ARGS.positional, tools: {$docker}, $swarm}' \
    --args "${directories[@]}" <<<"${container}"
}

collect_service_files() {
  local directory="$1"
  local listing
  local -a paths
  if ! listing=$(list_service_files 2>/dev/null); then
    note_missing "the files that ${SERVICE} uses (Docker cannot inspect its container)"
  fi
  mapfile -t paths <<<"${listing}"
  collect_files "${directory}" "${paths[@]}"
  collect_stack_file "${directory}/stack.yaml"
  if [[ -s "${directory}/stack.yaml" ]]; then collect_stack_dependencies "${directory}"; fi
}

collect_stack_dependencies() {
  local directory="$1"
  local stack listing
  local -a paths
  stack=$(read_stack_file "${directory}/stack.yaml")
  listing=$(list_stack_files "${stack}")
  mapfile -t paths <<<"${listing}"
  collect_files "${directory}" "${paths[@]}"
  listing=$(list_external_objects "${stack}" | paste -sd ,)
  if [[ -n "${listing}" ]]; then
    note_missing "${listing//,/, } (external, so stored only in the Swarm: define it in the stack file)"
  fi
}

# Takes the inventory's stack file, or else exports the running services. A worker can only use a file.
collect_stack_file() {
  local target="$1"
  local exported expected
  expected=$(get_stack_file)
  if [[ -s "${STACK_FILE}" ]]; then
    run cp -L -- "${STACK_FILE}" "${target}"
  elif exported=$(export_stack_file 2>/dev/null); then
    printf '%s\n' "${exported}" >"${target}"
    # An earlier recovery may have left a copy in plan-recovery/, which the next one would prefer to the backup.
    if [[ -s "${expected}" && "$(<"${expected}")" != "${exported}" ]]; then rewrite_file "${expected}" <"${target}"; fi
  elif [[ -s "${expected}" ]]; then
    run cp -L -- "${expected}" "${target}"
  elif docker_once info --format '{{json .}}' 2>/dev/null \
    | jq -ne 'input.Swarm | .LocalNodeState == "active" and .ControlAvailable == false' >/dev/null 2>&1; then
    warn "this backup has no stack file, because a Swarm worker cannot export one: copy yours to ${expected}"
  else
    note_missing "${expected} (stack ${STACK} could not be exported instead)"
  fi
}

# == list-databases-to-record.jq

# Reads the databases, and prints those of several nodes whose baseline $host records. One that is being changed is left out.
jq_list_databases_to_record() {
  jq '
    ($servers / " ") as $servers
    | .[] | select(.state | IN("available", "degraded")) | select(IN(.id; $restoring / "," | .[]) | not)
    | .id as $id | [.instances[]?] | select(map(.node_name) | unique | length > 1)
    | select(any(.host_id == $host) or ($host == $servers[0] and all(.host_id | IN($servers[]) | not))) | $id' "$@"
}

# == swarm/render-stack-file.jq

# Converts the output of "docker service inspect" to a stack file for $stack. It fails for services that use secrets or
# configs, which live in the Swarm and are lost with it. The Control Plane always runs as one replica on the host network.
jq_render_stack_file() {
  jq '
    def quote: tojson | split("$") | join("$$");
    def field($indent; $name): values | select(. != [] and . != {}) | "\($indent)\($name): \(quote)";
    def list($indent; $name): select(length > 0) | "\($indent)\($name):", (.[] | "\($indent)  - \(quote)");
    def own_labels: (. // {}) | with_entries(select(.key | startswith("com.docker.stack.") | not));

    # The label has the image of the last deploy, and "docker service update" leaves it as it is. Docker appends a digest
    # to a tag, which an image from "docker load" would not match.
    def image: .Labels."com.docker.stack.image" as $deployed | .TaskTemplate.ContainerSpec.Image
      | if . == $deployed then . else sub("(?<tag>:[^:/@]+)@.*"; .tag) end;

    # The gate of a service belongs to one recovery.
    def volume: select(.Target != "/plan-recovery")
      | {type: .Type, source: .Source, target: .Target, read_only: .ReadOnly}
        + if .BindOptions.Propagation then {bind: {propagation: .BindOptions.Propagation}} else {} end
      | with_entries(select(.value != null));

    def service: .TaskTemplate.ContainerSpec as $container
      | if ($container.Secrets + $container.Configs | length) > 0 then error("secrets or configs") else . end
      | "  \(.Name | ltrimstr($stack + "_") | quote):",
        (image | field("    "; "image")),
        ($container
          | (.Command | field("    "; "entrypoint")), (.Args | field("    "; "command")),
            (.User | field("    "; "user")), (.Dir | field("    "; "working_dir")),
            (.Hostname | field("    "; "hostname")), (.Labels | own_labels | field("    "; "labels")),
            (.CapabilityAdd | field("    "; "cap_add")), (.CapabilityDrop | field("    "; "cap_drop")),
            (.DNSConfig.Nameservers | field("    "; "dns")), (.DNSConfig.Search | field("    "; "dns_search")),
            ([.Hosts[]? | split(" ") | "\(.[1:][]):\(.[0])"] | list("    "; "extra_hosts")),
            (.Env | list("    "; "environment")), ([.Mounts[]? | volume] | list("    "; "volumes"))),
        "    networks: [host]", "    deploy:", "      placement:",
        (.TaskTemplate.Placement.Constraints // error("no placement") | list("        "; "constraints"));

    "version: \"3.8\"", "services:", (.[].Spec | service),
    "networks:", "  host:", "    name: host", "    external: true",
    ([.[].Spec.TaskTemplate.ContainerSpec.Mounts[]? | select(.Type == "volume") | .Source | values | {(.): {name: .}}]
      | add | field(""; "volumes"))' "$@"
}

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
