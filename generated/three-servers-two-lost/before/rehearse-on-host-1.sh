#!/usr/bin/env bash
# before/rehearse-on-host-1.sh: rehearse a recovery from the newest backup on host-1 (phases 1 to 3)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Runs the checks of phase 1 as on a new machine that has only the archive, restores it in a temporary directory, and
# starts etcd on it on loopback. It also checks that each database could get a lost node back, and ends with a table of
# what the loss of which hosts would cost. The Control Plane and its data are not touched. watch.sh reports the result.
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
#   check_rebuilds:
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#   create_backup:
#       etcdctl snapshot save <file>  (for a new archive in plan-recovery/snapshots)  @create_backup:14
#   restore_rehearsed_backup:
#       etcdutl snapshot restore $RUN_DIR/snapshot.db --data-dir $RUN_DIR/copy ...  @restore_rehearsed_backup:8
#       etcd --data-dir $RUN_DIR/copy ... --force-new-cluster ...  (on loopback only)  @restore_rehearsed_backup:13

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

readonly HOST='host-1'
declare ADDRESS='192.168.104.1'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-1'
declare API_URL='http://192.168.104.1:3000'
declare CLIENT_URL='https://192.168.104.1:2379'
declare PEER_URL='https://192.168.104.1:2380'
declare NEXT='nothing'
readonly CLUSTER='acme'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly LOOPBACK_ETCD='https://127.0.0.1:32379'
readonly DOCKER_SOCKET='/var/run/docker.sock'
readonly STACK='control-plane'
readonly STACK_FILE=''
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a SERVER_ADDRESSES=('192.168.104.1' '192.168.104.2' '192.168.104.3')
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
readonly IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  require_this_machine
  begin_rehearsal
  require_recoverable_host "${DATA_DIR}"
  require_live_etcd
  require_local_data
  require_known_voters
  require_revivable_swarm
  load_live_keys
}

apply() {
  step 'Check that each database could get a lost node back' check_rebuilds
  if [[ -z "${BACKUP_FILE}" ]]; then
    step '1.1 Save a backup, because there is no archive yet' create_backup
  fi
  step "1.2 Verify ${BACKUP_FILE:-it}" verify_rehearsed_backup
  step "2.3 Restore it in ${DATA_DIR}/${RUN_DIR}, and start etcd on it" \
    restore_rehearsed_backup --bump-revision 1000000000 --mark-compacted
  step "3.2 Verify that it has every host and database, and ${HOST} as its only voting member" compare_with_cluster
  step 'Remove the restored copy, and record the result' finish_rehearsal 12 1000000000
  step 'Work out what the loss of which hosts would cost' report_exposure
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

# Prints how long ago a Unix time was, such as "3 h 12 min".
get_age() {
  local epoch="$1"
  local now
  now=$(date +%s)
  if [[ "${epoch}" =~ ^[0-9]+$ ]] && ((epoch <= now)); then
    echo "$(((now - epoch) / 3600)) h $(((now - epoch) / 60 % 60)) min"
  else
    echo unknown
  fi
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

# == former-addresses.sh
# Finds what still uses the address that a host had before it moved.

# Succeeds if a certificate is valid for a host name or an IP address.
covers_address() {
  local certificate="$1" address="$2"
  local verdict check='-checkhost'
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then check='-checkip'; fi
  # Before OpenSSL 3.2, the exit status does not show a mismatch.
  verdict=$(openssl x509 -noout "${check}" "${address}" -in "${certificate}" 2>&1) || true
  [[ "${verdict}" == *'does match'* ]]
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
# Sets: ETCDCTL_ENDPOINTS, ETCD_PID, EXIT_HOOKS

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

# Prints the host entries as a JSON array, or fails.
get_host_entries() { api_query /v1/hosts -c '.hosts | arrays'; }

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

# == etcd-server.sh

# Starts stock etcd on a directory, with the Control Plane's limits, and points etcdctl at it. Its peer port is on
# loopback, so no old member can connect. Returns 1 if etcd exits; get_etcd_failure then says why.
start_temporary_etcd() {
  local log_file="$1" directory="$2" listen_url="$3" client_url="$4"
  local certificates="${ETCDCTL_CACERT%/*}" megabytes
  local -a arguments=(
    --data-dir "${directory}" --name "${HOST}" "${@:5}"
    --listen-client-urls "${listen_url}" --advertise-client-urls "${client_url}"
    --listen-peer-urls 'https://127.0.0.1:32380'
    --trusted-ca-file "${certificates}/ca.crt"
    --cert-file "${certificates}/etcd-server.crt" --key-file "${certificates}/etcd-server.key"
    --peer-client-cert-auth --peer-trusted-ca-file "${certificates}/ca.crt"
    --peer-cert-file "${certificates}/etcd-server.crt" --peer-key-file "${certificates}/etcd-server.key"
    --quota-backend-bytes 8589934592 --max-txn-ops 2048 --max-request-bytes 10485760
    --heartbeat-interval 20 --election-timeout 200
  )
  megabytes=$(du -sm -- "${directory}" | cut -f 1) # etcd reads its whole database before it answers
  debug "run: etcd ${arguments[*]}"
  etcd "${arguments[@]}" >"${log_file}" 2>&1 &
  ETCD_PID="$!"
  EXIT_HOOKS=(stop_temporary_etcd "${EXIT_HOOKS[@]}")
  export ETCDCTL_ENDPOINTS="${client_url}"
  wait_for "$((DEADLINE_ETCD + megabytes / 10))" "etcd, which logs to ${log_file}" \
    'ready|exited|denied' probe_temporary_etcd
  if [[ "${LAST_STATE}" == 'denied' ]]; then
    die 78 "the data in ${directory} does not accept the password in generated.config.json" \
      "use a backup archive of ${HOST}, which has both: bash recover.sh --from FILE"
  fi
  [[ "${LAST_STATE}" == 'ready' ]]
}

probe_temporary_etcd() {
  local error
  if [[ ! -d "/proc/${ETCD_PID}" ]]; then
    echo exited
  elif ! is_listening "${ETCDCTL_ENDPOINTS}"; then
    echo starting
  elif error=$(etcdctl_within "$((DEADLINE_ETCD / 3 + 1))" get plan-recovery 2>&1); then
    echo ready
  elif is_login_denied "${error}"; then
    echo denied
  else
    debug "${error}"
    echo unknown
  fi
}

# etcdctl has no exit status for this.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# Prints the first fatal error in the log of the temporary etcd, if there is one.
get_etcd_failure() {
  local log_file="$1"
  jq -nRr 'first(inputs | select(test("^(panic|fatal error): ")),
    (fromjson? | objects | select(.level | IN("panic", "fatal")) | "\(.msg): \(.error // "")"))' "${log_file}"
}

# etcd is crash-safe, and with watchers connected it takes 7 s to stop on SIGTERM.
stop_temporary_etcd() {
  if [[ -z "${ETCD_PID:-}" ]]; then return 0; fi
  kill -KILL "${ETCD_PID}" || true
  wait "${ETCD_PID}" || true
  ETCD_PID=''
} 2>/dev/null

require_free_loopback_ports() {
  local taken
  taken=$(get_listening 3 127.0.0.1:32379 127.0.0.1:32380)
  if [[ -n "${taken}" ]]; then
    die 75 "the temporary etcd needs ${taken}, where another process is listening" \
      'stop that process (ss -ltnp lists it), then run this script again'
  fi
}

# Restores a snapshot as a new cluster whose only member is this host. The random token gives it a cluster ID that no
# earlier restore had, even on a rebuilt machine.
restore_snapshot() {
  local file="$1" directory="$2"
  local size cluster_token
  local -a options=("${@:3}")
  cluster_token="${PLAN}.$(openssl rand -hex 6)"
  size=$(stat -L -c %s -- "${file}")
  # A raw copy of member/snap/db has no checksum.
  if ((size % 512 == 0)) || [[ -v IS_SNAPSHOT_VERIFIED ]]; then options=(--skip-hash-check "${options[@]}"); fi
  run with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot restore "${file}" --data-dir "${directory}" \
    --name "${HOST}" --initial-cluster "${HOST}=${PEER_URL}" --initial-advertise-peer-urls "${PEER_URL}" \
    --initial-cluster-token "${cluster_token}" "${options[@]}"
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

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: DOCKER_INFO, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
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

# Requires certificates that the CA signed, that are valid now and match their keys.
require_valid_certificates() {
  local directory="$1"
  local name verdict certified_key public_key
  local restore="restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  for name in etcd-user etcd-server; do
    if ! verdict=$(openssl verify -CAfile "${directory}/ca.crt" "${directory}/${name}.crt" 2>&1); then
      die 78 "${name}.crt is not valid: ${verdict}" "correct the clock (date), or ${restore}"
    fi
    certified_key=$(openssl x509 -noout -pubkey -in "${directory}/${name}.crt")
    public_key=$(openssl pkey -pubout -in "${directory}/${name}.key" 2>/dev/null) || public_key='unreadable'
    if [[ "${public_key}" != "${certified_key}" ]]; then
      die 78 "${name}.key does not match ${name}.crt" "${restore}"
    fi
  done
}

require_certified_address() {
  local directory="$1"
  local restore="restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  if ! covers_address "${directory}/etcd-server.crt" "${ADDRESS}"; then
    die 78 "etcd-server.crt does not cover ${ADDRESS}" \
      "put ${HOST}'s peer address first in the inventory, or ${restore}. If ${HOST} has moved, add --address ${ADDRESS}"
  fi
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

# Sets DOCKER_INFO. Asking can take 20 s while the Swarm has no leader, so the answer is kept.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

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

# Prints the version that this host's service runs, or nothing if it has no container.
get_installed_version() {
  local image
  image=$(get_latest_container | jq -r '.Config.Image // empty')
  if [[ "${image%@*}" == *:* ]]; then get_image_tag "${image}"; fi
}

# Prints the tag of an image reference.
get_image_tag() {
  local name="${1%@*}"
  if [[ "${name##*/}" == *:* ]]; then echo "${name##*:}"; else echo latest; fi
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

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.

# == quorum.sh

# A server that this bundle does not know cannot be probed, fenced or kept stopped.
require_known_server() {
  local name="$1"
  if ! is_one_of "${name}" "${SERVERS[@]}"; then
    die 78 "${name} is a server of this cluster, but not in this bundle's inventory" \
      'use a current bundle, or add it to the inventory and compile again'
  fi
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.
#
# Sets: ARCHIVE_DIR, NEW_MACHINE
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

# Prints the paths of the local backups, newest first. Bare snapshots can only be placed by modification time.
list_backup_files() {
  local directory="${DATA_DIR}/plan-recovery/snapshots" archives snapshots file
  local -a newer=() older=()
  if ! is_responding "${directory}"; then
    warn "the backups in ${directory} are left out, because its file system does not respond"
    return 0
  fi
  if [[ ! -d "${directory}" ]]; then return 0; fi
  archives=$(list_archives)
  snapshots=$(find -L "${directory}" -maxdepth 1 -type f -name '*.db' -printf '%T@\t%p\n' | sort -rn | cut -f 2-)
  while IFS= read -r file; do
    if [[ "${file}" -nt "${archives%%$'\n'*}" ]]; then
      newer+=("${file}")
    else
      older+=("${file}")
    fi
  done <<<"${snapshots}"
  printf '%s\n' "${newer[@]}" "${archives}" "${older[@]}" | sed '/^$/d'
}

# Prints the revision, creation time and path of each local backup, newest first, without verifying it.
list_backups() {
  local files file revision created summary
  files=$(list_backup_files)
  if [[ -z "${files}" ]]; then return 0; fi
  while IFS= read -r file; do
    if [[ "${file}" == *.db ]]; then
      # etcdutl reads the whole file, which takes too long for a list of large snapshots.
      revision=$(timeout 5 etcdutl snapshot status -w json -- "${file}" | jq -r .revision) || revision=''
      created=$(stat -L -c %Y -- "${file}") || created=''
    else
      summary=$(timeout 5 tar -xOf "${file}" --occurrence manifest.json | jq -r '[.revision, .created] | @tsv') \
        || summary=''
      read -r revision created <<<"${summary}"
    fi
    printf '%s\t%s\t%s\n' "${revision:-unknown}" "${created:-unknown}" "${file}"
  done <<<"${files}" 2>/dev/null
}

# Prints the SHA-256 of standard input. openssl is several times faster than sha256sum on most hosts.
hash_stream() {
  openssl dgst -sha256 -r | cut -d ' ' -f 1
}

# Exits because a backup is unusable.
reject_backup() {
  local file="$1" problem="$2"
  die 78 "${file} ${problem}" 'copy the file again, or use another backup'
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

# Prints the voting members in a snapshot. etcd stores each as JSON, and a learner has a further field before its name.
# A member that was removed shortly before may still be in a free page, which errs on the safe side.
get_snapshot_voters() {
  local file="$1"
  local entries
  entries=$(grep -azoE '"peerURLs":\[[^]]*\],"name":"[[:alnum:]._-]+"' -- "${file}" | tr '\0' '\n') || entries=''
  sed -n 's/.*"name":"\(.*\)"/\1/p' <<<"${entries}" | sort -u
}

# Verifies a bare snapshot, or a copy of member/snap/db, and writes a manifest for it.
open_snapshot() {
  local file="$1" directory="$2" size created facts voters trailer_check=''
  size=$(stat -L -c %s -- "${file}")
  created=$(stat -L -c %Y -- "${file}")
  # A database consists of whole pages, and a saved snapshot adds a 32-byte checksum.
  if ((size % 512 == 32)); then
    has_valid_trailer "${file}" || exit 1 &
    trailer_check="$!"
  elif ((size == 0 || size % 512 != 0)); then
    reject_backup "${file}" 'is truncated, or is not a backup'
  fi
  facts=$(get_snapshot_facts "${file}") || facts=''
  if [[ -n "${trailer_check}" ]] && ! wait "${trailer_check}"; then
    reject_backup "${file}" 'is damaged: its checksum does not match'
  fi
  if [[ -z "${facts}" ]]; then reject_backup "${file}" 'is damaged, or is not a backup: etcdutl cannot read it'; fi
  voters=$(get_snapshot_voters "${file}")
  jq --argjson created "${created}" --arg voters "${voters}" '. + {$created, host: null, voters: ($voters / "\n")}' \
    <<<"${facts}" >"${directory}/manifest.json"
}

# Extracts the manifest, and exits unless it is intact, in a known format and from this cluster.
unpack_manifest() {
  local file="$1" archive_head="$2" directory="$3" format cluster
  if ! tar -xf - -C "${directory}" --occurrence manifest.json manifest.sha256 <"${archive_head}" 2>/dev/null \
    || ! (cd -- "${directory}" && sha256sum --check --strict --status manifest.sha256 2>/dev/null); then
    reject_backup "${file}" 'is damaged, or is not a backup: it has no valid manifest'
  fi
  format=$(jq -r .format "${directory}/manifest.json")
  if [[ "${format}" != 'backup/1' ]]; then
    die 78 "${file} has the unknown format ${format}" 'use the bundle that made this backup'
  fi
  cluster=$(jq -r .cluster "${directory}/manifest.json")
  if [[ "${cluster}" != "${CLUSTER}" ]]; then
    die 78 "${file} is a backup of cluster ${cluster}, not ${CLUSTER}" \
      "use a backup of ${CLUSTER}, or the bundle of ${cluster}"
  fi
}

# Verifies the files in an archive against the manifest, and extracts all of them except the snapshot.
open_archive() {
  local file="$1" directory="$2" checksums size
  local archive_head="${directory}/head.tar" manifest="${directory}/manifest.json"
  require_gnu_tar
  read_archive_head "${file}" "${directory}"
  size=$(stat -L -c %s -- "${file}")
  if is_plain_archive "${directory}" && ((size % 10240 != 0)); then
    reject_backup "${file}" 'is truncated: it ends in the middle of a tar record'
  fi
  unpack_manifest "${file}" "${archive_head}" "${directory}"

  checksums=$(jq -r '.files | del(."snapshot.db") | to_entries[] | "\(.value)  \(.key)"' "${manifest}")
  if ! cut -c 67- <<<"${checksums}" \
    | tar -xf "${archive_head}" -C "${directory}" --occurrence --no-recursion --verbatim-files-from -T - 2>/dev/null \
    || ! (cd -- "${directory}" && sha256sum --check --strict --status <<<"${checksums}" 2>/dev/null); then
    reject_backup "${file}" 'is truncated or damaged: its certificates and configuration do not match the manifest'
  fi
  rm -- "${archive_head}"

  # With --apply, extract_snapshot verifies the snapshot before anything is stopped. A large one is not read twice.
  size=$(jq '.size // 0' "${manifest}")
  if [[ -z "${OPTIONS[--apply]:-}" ]] || ((size < 16 * 1024 * 1024)); then
    verify_archived_snapshot "${file}" "${directory}"
  fi
}

is_plain_archive() {
  local directory="$1"
  [[ -z "$(<"${directory}/decoders")" ]]
}

verify_archived_snapshot() {
  local file="$1" directory="$2"
  local checksum
  checksum=$(stream_snapshot "${file}" "${directory}" 2>/dev/null | hash_stream) \
    || reject_backup "${file}" 'is truncated or damaged: it cannot be read to the end'
  require_snapshot_checksum "${file}" "${directory}" "${checksum}"
}

require_snapshot_checksum() {
  local file="$1" directory="$2" actual="$3"
  local expected
  expected=$(jq -r '.files."snapshot.db"' "${directory}/manifest.json")
  if [[ "${actual}" != "${expected}" ]]; then
    reject_backup "${file}" 'is damaged: the snapshot checksum does not match'
  fi
}

# Verifies a backup of any format, or exits. It writes only to the given directory: manifest.json and, from an
# archive, certificates and configuration.
open_backup() {
  local file="$1" directory="$2" format version ca
  require_responding "${file}" 'start its server, or use another copy of the backup'
  if [[ -p "${file}" ]]; then die 78 "${file} is a pipe, but a backup is read several times" 'save it as a file'; fi
  if [[ ! -f "${file}" ]]; then die 78 "backup ${file} not found" 'copy it to this host, or correct the path'; fi
  mkdir -p -- "${directory}"
  format=$(get_backup_format "${file}")
  if [[ "${format}" == 'snapshot' ]]; then
    open_snapshot "${file}" "${directory}"
  else
    open_archive "${file}" "${directory}"
  fi
  version=$(jq -r .storageVersion "${directory}/manifest.json")
  if [[ ! "${version}" =~ ^3\.[56](\.|$) ]]; then
    die 78 "${file} has etcd storage version ${version}, not 3.6" 'use a backup that no later etcd release has opened'
  fi
  ca=$(jq -r .ca "${directory}/manifest.json")
  if [[ -z "${ca}" ]]; then
    die 78 "${file} is not a Control Plane backup: it holds no join token" "use a backup of ${CLUSTER}"
  fi
}

# Writes the verified etcd snapshot of a backup that has been opened in a directory.
extract_snapshot() {
  local file="$1" directory="$2" target="$3"
  local extraction checksum
  if [[ ! -e "${directory}/decoders" ]]; then # a bare snapshot
    cp -T --reflink=auto -- "${file}" "${target}"
  elif is_plain_archive "${directory}"; then # two readers at once are faster, unless each has to decode
    stream_snapshot "${file}" "${directory}" >"${target}" &
    extraction="$!"
    verify_archived_snapshot "${file}" "${directory}"
    wait "${extraction}"
  else
    stream_snapshot "${file}" "${directory}" >"${target}" \
      || reject_backup "${file}" "is truncated or damaged, or cannot be extracted: $(<"${SCRATCH}/output")"
    checksum=$(hash_stream <"${target}")
    require_snapshot_checksum "${file}" "${directory}" "${checksum}"
  fi
}

# == encoding.sh
# An archive may be encrypted, compressed, or both in either order. The content decides, because files get renamed in
# transit.

# Prints archive, snapshot, or the program that decodes the file.
get_backup_format() {
  local file="$1" magic
  magic=$(head -c 13 -- "${file}" | od -An -v -tx1 | tr -d ' \n')
  case "${magic}" in
    6d616e69666573742e6a736f6e) echo archive ;;                   # manifest.json
    6167652d656e6372* | 2d2d2d2d2d424547494e204147) echo 'age' ;; # age-encr, -----BEGIN AG
    1f8b*) echo 'gzip' ;;
    28b52ffd*) echo 'zstd' ;;
    fd377a585a*) echo 'xz' ;;
    425a68*) echo 'bzip2' ;;
    *) echo snapshot ;;
  esac
}

# Copies the key that --identity names into memory, because a pipe can be read only once.
load_identity() {
  local identity="${OPTIONS[--identity]:-}"
  if [[ -z "${identity}" || -e "${SCRATCH}/identity" ]]; then return; fi
  read_identity "${identity}" >"${SCRATCH}/identity"
  if [[ ! -s "${SCRATCH}/identity" ]]; then
    die 64 "--identity ${identity} is empty" 'check the command that prints the key; a pipe can be read only once'
  fi
}

read_identity() {
  local identity="$1"
  local key=''
  if [[ "${identity}" == '-' && -t 0 ]]; then
    info 'Paste the age private key:'
    read -rs key || true
    printf '%s' "${key}"
  elif [[ "${identity}" == '-' ]] || [[ -r "${identity}" && ! -d "${identity}" ]]; then
    cat -- "${identity}"
  else
    die 64 "key file ${identity} not found" \
      'correct the path after --identity. sudo does not pass on <(COMMAND), so pipe the key into --identity - instead'
  fi
}

require_decoder() {
  local file="$1" decoder="$2"
  if [[ "${decoder}" == 'age' && -z "${OPTIONS[--identity]:-}" ]]; then
    die 64 "${file} is encrypted" 'add --identity KEYFILE, the file with the age private key'
  elif ! type -P "${decoder}" >/dev/null; then
    die 69 "${decoder} is not installed, and is needed to read ${file}" \
      "install it, or run \"${decoder} -d\" on another machine and use the resulting file"
  elif [[ "${decoder}" == 'age' ]]; then
    load_identity
  fi
}

# Passes standard input through the given decoders, outermost first.
decode_backup() {
  local decoder="$1"
  if (($# > 1)); then
    decode_backup "${decoder}" | decode_backup "${@:2}"
  elif [[ "${decoder}" == 'age' ]]; then
    age --decrypt --identity "${SCRATCH}/identity"
  else
    "${decoder}" -dc
  fi
}

# Writes the first 16 MiB of the decoded archive, which hold everything except the snapshot, to head.tar in a
# directory, and the decoders that it took to "decoders".
read_archive_head() {
  local file="$1" directory="$2"
  local format error
  local -a decoders=()
  head -c 16M -- "${file}" >"${directory}/head.tar"
  while format=$(get_backup_format "${directory}/head.tar") && [[ "${format}" != 'archive' ]]; do
    if [[ "${format}" == 'snapshot' ]] || ((${#decoders[@]} > 3)); then
      die 78 "${file} is not a backup archive, even after ${decoders[*]}" \
        "if it is a bare etcd snapshot, unpack it with ${decoders[0]} -d and use the resulting file"
    fi
    require_decoder "${file}" "${format}"
    decoders+=("${format}")
    # A decoder also fails when head stops reading, so its exit status means nothing here.
    error=$({ decode_backup "${decoders[@]}" <"${file}" | head -c 16M >"${directory}/head.tar"; } 2>&1) || true
    if [[ -s "${directory}/head.tar" ]]; then continue; fi
    if [[ "${format}" != 'age' ]]; then reject_backup "${file}" "is truncated or damaged: ${error//$'\n'/ }"; fi
    die 78 "cannot decrypt ${file} with ${OPTIONS[--identity]} (${error%%$'\n'*})" \
      'use a private key that matches before.recipients; if this one does, the file is truncated or damaged'
  done
  echo "${decoders[*]}" >"${directory}/decoders"
}

# Writes the etcd snapshot to standard output, from an archive that has been opened in a directory.
stream_snapshot() {
  local file="$1" directory="$2"
  local -a decoders
  # With --ignore-zeros, tar reads to the very end, so age gets to authenticate all of the file.
  local -a extract=(tar -xO --blocking-factor 160 --read-full-records --ignore-zeros -f - snapshot.db)
  read -ra decoders <"${directory}/decoders"
  if ((${#decoders[@]} > 0)); then
    decode_backup "${decoders[@]}" <"${file}" | "${extract[@]}"
  else
    "${extract[@]}" <"${file}"
  fi
}

# == files.sh
# The files that the Control Plane needs outside its data directory. They come from this machine, or else from this
# host's archive.

# Takes the files that this machine lacks from the archive that is open in a directory.
use_archive_files() { ARCHIVE_DIR="$1"; }

has_archive_files() { [[ -n "${ARCHIVE_DIR:-}" ]]; }

# From here on, only the archive's files count.
assume_new_machine() { NEW_MACHINE='yes'; }

is_new_machine_view() { [[ -n "${NEW_MACHINE:-}" ]]; }

# Prints where a file can be read before anything is installed, or fails.
locate_file() {
  local path="$1"
  local archived="${ARCHIVE_DIR:-/nonexistent}/files${path}"
  if ! is_new_machine_view && [[ -s "${path}" || (-e "${path}" && ! -e "${archived}") ]]; then
    printf '%s\n' "${path}"
  elif [[ -e "${archived}" ]]; then
    printf '%s\n' "${archived}"
  else
    return 1
  fi
}

require_file() {
  local path="$1" user="$2"
  if locate_file "${path}" >/dev/null; then return; fi
  if is_new_machine_view; then
    die 78 "the backup does not contain ${path}, which ${user} needs" \
      'put the file on this machine or into before.files, take a backup, then run this script again'
  fi
  die 78 "${path}, which ${user} needs, is missing" 'copy it to this machine, then run this script again'
}

# Prints values that the opened backup has recorded about the running Control Plane, given as a jq filter. Bare
# snapshots and archives of earlier releases have none.
get_recorded() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

# Without them the API would not start, or would refuse the scripts in phase 4, when the databases are already down.
require_valid_api_certificates() {
  local paths path file
  paths=$(
    printf '%s\n' "${API_TLS[@]}"
    if has_archive_files; then get_recorded '.tlsFiles[]'; fi
    list_tls_files 2>/dev/null || true # a new machine has no service to ask
  )
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    require_file "${path}" 'the API'
    file=$(locate_file "${path}")
    if has_expired_certificate "${file}"; then
      die 78 "the API certificate ${path} has expired" \
        "correct the clock (date), or install a renewed certificate as ${path}; then run this script again"
    fi
  done <<<"${paths}"
  if has_moved "${HOST}"; then require_relocated_api_certificate "${paths}"; fi
}

# A bundle of several CAs stays usable when some of them have expired.
has_expired_certificate() {
  local file="$1"
  local count text
  count=$(grep -c 'BEGIN CERTIFICATE' -- "${file}") || return
  text=$(openssl x509 -noout -text -in "${file}" 2>/dev/null) || return
  if ((count > 1)) && [[ "${text}" == *CA:TRUE* ]]; then return 1; fi
  ! openssl x509 -noout -checkend 0 -in "${file}" >/dev/null
}

# Only the operator's own PKI can sign the API's certificate. Which of the files that is does not matter.
require_relocated_api_certificate() {
  local paths="$1"
  local path file outdated=''
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    file=$(locate_file "${path}")
    if covers_address "${file}" "${ADDRESS}"; then return 0; fi
    if covers_address "${file}" "${FORMER_ADDRESS_OF["${HOST}"]}"; then outdated="${path}"; fi
  done <<<"${paths}"
  if [[ -n "${outdated}" ]]; then
    die 78 "the API certificate ${outdated} does not cover ${ADDRESS}" \
      "install one that does as ${outdated}, then run this script again"
  fi
}

# == off-host.sh
# Whether a place is off this host. A mistyped target, or a share that is not mounted, is a directory on its own disk.

# Prints the server of the network file system that holds a path, or fails if the path is on a local disk.
get_file_server() {
  local path="$1"
  local directory mount type source
  directory=$(realpath --canonicalize-missing -- "${path}")
  directory=$(get_existing_parent "${directory}")
  mount=$(findmnt --noheadings --raw --output FSTYPE,SOURCE --target "${directory}" | tail -n 1) || return
  read -r type source <<<"${mount}"
  if [[ ! "${type}" =~ ^(nfs4?|cifs|smb3|ceph|glusterfs|lustre|gpfs|beegfs|afs|9p|virtiofs|fuse|fuse\..+)$ ]]; then
    return 1
  fi
  get_address_in "${source}"
}

# Prints the host in a URL, in [USER@]HOST:PATH or in //HOST/SHARE.
get_address_in() {
  local location="$1"
  location="${location#*//}"
  location="${location%%/*}"
  location="${location#*@}"
  if [[ "${location}" =~ ^\[(.*)\] ]]; then echo "${BASH_REMATCH[1]}"; else echo "${location%%:*}"; fi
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

require_version_of_backup() {
  local subject="$1" actual="$2"
  local expected
  expected=$(get_recorded .version)
  if [[ -n "${actual}" ]]; then require_compatible_version "${subject}" "${actual}" 'the backup' "${expected}"; fi
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# State in plan-recovery/, on disk or in etcd: stack.yaml

# == revival.sh

require_swarm_manager() {
  local fields node_state is_manager error
  local start_over='docker swarm leave --force, then run this script again: it creates a new Swarm and keeps the data'
  fields=$(get_docker_info '.Swarm | "\(.LocalNodeState) \(.ControlAvailable) \(.Error // "")"')
  read -r node_state is_manager error <<<"${fields}"
  case "${node_state}:${is_manager}" in
    active:true | pending:true) ;;
    locked:*) die 78 "this machine's Swarm is locked" 'docker swarm unlock, then run this script again' ;;
    pending:*)
      die 75 'this machine is still connecting to its Swarm' \
        "run this script again in a minute. If no manager is left: ${start_over}"
      ;;
    active:*)
      die 78 'this machine is a Swarm worker' \
        "on a manager: docker node promote. If no manager is left: ${start_over}"
      ;;
    *)
      die 78 "this machine's Swarm is in state ${node_state}: ${error}" \
        "systemctl restart docker. If that does not help: ${start_over}"
      ;;
  esac
}

# Asked to revive an autolocked Swarm, Docker leaves it and removes every container on the machine.
require_no_autolock() {
  local docker_root
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ ! -r "${docker_root}/swarm/certificates/swarm-node.key" ]] \
    || [[ ! -r "${docker_root}/swarm/docker-state.json" ]]; then
    die 78 "cannot read the Swarm's state in ${docker_root}/swarm" \
      'revive the Swarm yourself, unless it is autolocked: docker swarm init --force-new-cluster; then run this script again'
  elif grep -q ENCRYPTED "${docker_root}/swarm/certificates/swarm-node.key"; then
    die 78 'this Swarm is autolocked, so it cannot be revived' \
      'with most managers up: docker swarm update --autolock=false. If they are lost: docker swarm leave --force. Then run this script again'
  fi
}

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

# Prints the options of "docker swarm init" for a new Swarm, one word per line.
list_new_swarm_options() {
  local address listen_address data_path_address port listen_port
  address=$(get_kept_address advertiseAddress)
  if [[ -z "${address}" ]]; then address=$(get_advertise_address); fi
  listen_address=$(get_kept_address listenAddress)
  if [[ -z "${listen_address}" ]]; then listen_address=$(get_address_behind_nat "${address}"); fi
  data_path_address=$(get_kept_address dataPathAddress)
  port=$(get_swarm_setting '.managerPort // 2377')
  listen_port=$(get_swarm_setting ".listenPort // ${port}")

  if ((port != listen_port)); then address=$(join_host_port "${address}" "${port}"); fi
  printf '%s\n' --advertise-addr "${address}"
  if [[ -n "${listen_address}" ]] || ((listen_port != 2377)); then
    echo --listen-addr
    join_host_port "${listen_address:-0.0.0.0}" "${listen_port}"
  fi
  if [[ -n "${data_path_address}" ]]; then printf '%s\n' --data-path-addr "${data_path_address}"; fi
  jq_swarm_init_options -r <<<"${SWARM_SETTINGS}"
}

# Prints the address of the interface if an address is translated to it. Docker refuses to choose among several.
get_address_behind_nat() {
  local address="$1"
  if is_own_address "${address}" && ! has_address "${address}"; then get_source_address "${address}"; fi
}

join_host_port() {
  local address="$1" port="$2"
  if [[ "${address}" == *:* ]]; then echo "[${address}]:${port}"; else echo "${address}:${port}"; fi
}

report_new_swarm_settings() {
  local options lost
  options=$(list_new_swarm_options)
  info "A new Swarm would get: ${options//$'\n'/ }"
  lost=$(get_swarm_setting '.notKept | values | join(", ")')
  if [[ -n "${lost}" ]]; then warn "a new Swarm does not keep these settings, so set them again afterwards: ${lost}"; fi
}

# == stack-checks.sh
# Whether a new Swarm could run this host's Control Plane from a stack file. Phase 1 and the rehearsal both ask this.

require_deployable_stack() {
  local file="$1"
  local fix stack service services paths path environment
  path=$(get_stack_file)
  fix="save a corrected stack file as ${path}, then run this script again"
  if is_new_machine_view; then fix="correct ${path}, take a backup, then run this script again"; fi
  if grep -qE '^([^#$]|[$][$]|[$]\{\w+:?[-+])*[$](\{\w+(\}|:?[?])|[A-Za-z_])' -- "${file}"; then
    die 78 'the stack file uses environment variables, which this script does not inherit' "${fix}"
  fi
  stack=$(read_stack_file "${file}")
  service=$(get_own_stack_path)
  services=$(cut -f 1 <<<"${stack}" | sed -n 's,^\(/services/[^/]*\)/.*,\1,p')
  if [[ -n "${services}" ]] && ! is_listed "${service}" "${services}"; then
    die 78 "the stack file has no service ${service##*/}" "${fix}"
  fi

  paths=$(list_stack_files "${stack}")
  while IFS= read -r path; do
    if [[ -n "${path}" ]]; then require_file "${path}" 'the stack file'; fi
  done <<<"${paths}"
  require_valid_stack_syntax "${file}" "${paths}" "${fix}"
  require_external_objects "${stack}"
  require_mount_sources "${stack}"
  environment=$(list_stack_environment "${stack}")
  require_planned_environment "${environment}" "${fix}"
  require_stack_image "${stack}"
}

# Docker can check a stack file since release 23, but only if the files that it names are installed.
require_valid_stack_syntax() {
  local file="$1" paths="$2" fix="$3"
  local deployed path text error status=0 unknown_flag=125
  deployed=$(get_stack_file)
  while IFS= read -r path; do
    if [[ -n "${path}" && ! -e "${path}" ]]; then return; fi
  done <<<"${paths}"
  deployed=$(get_existing_parent "${deployed%/*}")
  text=$(add_stack_version "${file}")
  error=$(cd -- "${deployed}" && docker_once stack config --compose-file - <<<"${text}" 2>&1 >/dev/null) || status="$?"
  if ((status != 0 && status != unknown_flag)); then die 78 "Docker rejects the stack file: ${error}" "${fix}"; fi
}

# They are stored in the Swarm, and are lost with it.
require_external_objects() {
  local stack="$1"
  local objects kind name
  objects=$(list_external_objects "${stack}")
  while read -r kind name; do
    if [[ -z "${kind}" ]]; then continue; fi
    if is_new_machine_view || ! docker_once "${kind}" inspect "${name}" >/dev/null 2>&1; then
      die 78 "the stack file uses the external ${kind} ${name}, which a new Swarm does not have" \
        "define it in the stack file (a secret or config with \"file:\"). During a recovery you can instead run docker swarm init and docker ${kind} create, then this script again"
    fi
  done <<<"${objects}"
}

# Swarm rejects a task whose bind mount has no source.
require_mount_sources() {
  local stack="$1"
  local paths path directories
  paths=$(list_stack_mounts "${stack}")
  directories=$(get_recorded '.directories[]')
  while IFS= read -r path; do
    if [[ -z "${path}" || -S "${path}" || "${DATA_DIR}/" == "${path%/}/"* ]] || locate_file "${path}" >/dev/null; then
      continue
    elif has_archive_files && grep -qxF -- "${path}" <<<"${directories}"; then
      continue
    elif [[ -e "${path}" ]]; then
      warn "a new machine also needs ${path}, which ${SERVICE} mounts and no backup holds"
    else
      require_file "${path}" "${SERVICE}"
    fi
  done <<<"${paths}"
}

require_planned_environment() {
  local environment="$1" fix="$2"
  local host_id running changed
  host_id=$(sed -n 's/^PGEDGE_HOST_ID=//p' <<<"${environment}" | tail -n 1)
  if [[ "${host_id:-${HOST}}" != "${HOST}" && "${host_id}" != *'{{'* ]]; then # Swarm fills in templates
    die 78 "the stack file starts ${HOST} as ${host_id}" "${fix}"
  fi
  require_planned_ports 'the stack file' "${environment}" ''

  # Gating a service sets the etcd mode. Values are not shown, because they may be passwords.
  running=$(get_recorded '.environment[] | select(test("^PGEDGE_(?!ETCD_MODE=)"))')
  if ! has_archive_files || [[ -z "${running}" ]]; then return; fi
  if changed=$(grep -vxFf <(printf '%s\n' "${environment}") <<<"${running}" | cut -d = -f 1 | paste -sd ' '); then
    warn "the stack file does not set ${changed} as in the Control Plane that was running"
  fi
}

require_stack_image() {
  local stack="$1"
  local image running tag
  image=$(get_stack_image "${stack}")
  if [[ -z "${image}" ]]; then return; fi
  running=$(get_recorded .image)
  if [[ "${running}" != *"@${image#*@}" ]]; then # the same digest is the same version
    tag=$(get_image_tag "${image}")
    require_version_of_backup 'the stack file' "${tag}"
    if [[ -n "${running}" && "${running%@*}" != "${image%@*}" && "${running%@*}" != "${image}:latest" ]]; then
      warn "the stack file has the image ${image}, but the Control Plane was running ${running%@*}"
    fi
  fi

  if { ! is_new_machine_view && has_image "${image}"; } || is_in_registry "${image}"; then
    return
  elif has_image "${image}"; then
    warn "a new machine also needs the image ${image}, which no registry serves here without a login. Keep a copy with your backups: docker save -o image.tar ${image}"
  else
    die 69 "the image ${image} is not on this machine, and no registry serves it without a login" \
      "run docker load -i FILE, or docker login and docker pull ${image}; then run this script again"
  fi
}

has_image() {
  local image="$1"
  docker_once image inspect "${image}" >/dev/null 2>&1
}

# The daemon asks, because it has the proxy and the registry settings that a pull would use.
is_in_registry() {
  local image="$1"
  http_request 30 -f -o /dev/null --unix-socket "${DOCKER_SOCKET}" "http://docker/distribution/${image}/json"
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

get_own_stack_path() { echo "/services/${SERVICE#"${STACK}_"}"; }

get_stack_image() {
  local stack="$1"
  local service
  service=$(get_own_stack_path)
  get_stack_values "${stack}" "${service}/image" | tail -n 1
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

# Prints the paths on the host that this host's service mounts. Other sources are named volumes.
list_stack_mounts() {
  local stack="$1"
  local service
  service=$(get_own_stack_path)
  {
    get_stack_values "${stack}" "${service}/volumes" | sed -n 's/:.*//p'
    get_stack_values "${stack}" "${service}/volumes/source"
  } | sed -n '/^[./]/p' | resolve_stack_paths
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

# Prints NAME=VALUE for the variables of this host's service. Of two with the same name, the later one counts.
list_stack_environment() {
  local stack="$1"
  local service paths path file
  service=$(get_own_stack_path)
  paths=$(get_stack_values "${stack}" "${service}/env_file" | resolve_stack_paths)
  while IFS= read -r path; do
    if [[ -n "${path}" ]] && file=$(locate_file "${path}"); then awk '{ sub(/\r$/, "") } /^[^#]+=/' "${file}"; fi
  done <<<"${paths}"
  awk -F '\t' -v path="${service}/environment" '
    $1 == path { print $2 }
    index($1, path "/") == 1 { print substr($1, length(path) + 2) "=" $2 }' <<<"${stack}"
}

# == stack.sh

get_stack_file() { printf '%s\n' "${STACK_FILE:-${DATA_DIR}/plan-recovery/stack.yaml}"; }

# Prints a stack file with the version line that Docker 20.10 needs.
add_stack_version() {
  local file="$1"
  cat -- "${file}"
  if ! grep -qE '^(version| *\{? *"version") *:' -- "${file}"; then printf '\nversion: "3.8"\n'; fi
}

# == swarm-init-options.jq

# Reads a Swarm's settings, and prints the options of "docker swarm init" for those that hold on every node and differ
# from Docker's defaults, one word per line.
jq_swarm_init_options() {
  jq '
    def option($name; $default): values | select(. != $default) | $name, .;
    def duration: values | "\(. / 1e6 | floor)ms";

    (.dataPathPort | option("--data-path-port"; 4789)),
    (select(.addressPools[0] and (.addressPools != ["10.0.0.0/8"] or (.subnetSize // 24) != 24))
      | (.addressPools[] | "--default-addr-pool", .), "--default-addr-pool-mask-length", .subnetSize // 24),
    (.taskHistoryLimit | option("--task-history-limit"; 5)),
    (.heartbeat | duration | option("--dispatcher-heartbeat"; "5000ms")),
    (.certificateExpiry | duration | option("--cert-expiry"; "7776000000ms")),
    (.snapshotInterval | option("--snapshot-interval"; 10000)),
    (.maxSnapshots | option("--max-snapshots"; 0))' "$@"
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

# ==== 9. Restore ======================================================================================================
# Chooses the data to recover from, this host's own or a backup, and restores it beside the original. A snapshot of
# this host's data is taken from a copy, so the original stays as it is.
#
# Sets: BACKUP_REVISION, BACKUP_VOTERS, CREDENTIALS_DIR

# == source.sh

# The phase 1 checks that also hold on a healthy cluster, on the credentials in a data directory or an opened backup.
require_recoverable_host() {
  local directory="${1:-${DATA_DIR}}"
  local version
  require_etcd_tools 'etcd' 'etcdctl' 'etcdutl'
  require_credentials "${directory}" "restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  require_valid_certificates "${directory}/certificates"
  # Phase 3 signs a certificate for a new address.
  if ! is_relocating; then require_certified_address "${directory}/certificates"; fi
  require_valid_api_certificates
  require_renamable_data
  require_free_loopback_ports
  require_service_as_planned "${directory}"
  # Rarely: a backup is restored
  if [[ -e "${SCRATCH}/backup/running.json" ]]; then
    version=$(get_installed_version)
    require_version_of_backup 'this machine' "${version}"
  fi
}

# Verifies BACKUP_FILE and sets BACKUP_REVISION and BACKUP_VOTERS. An archive of this host also supplies the
# credentials, because those are certain to match its snapshot.
load_backup() {
  local directory="${SCRATCH}/backup"
  local summary backup_host backup_ca own_ca
  require_etcd_tools 'etcdutl'
  mkdir -- "${directory}"
  open_backup "${BACKUP_FILE}" "${directory}"
  summary=$(jq -r '"\(.revision) \(.ca) \(.host // "")"' "${directory}/manifest.json")
  read -r BACKUP_REVISION backup_ca backup_host <<<"${summary}"
  BACKUP_VOTERS=$(jq -r '.voters[]?' "${directory}/manifest.json")

  if own_ca=$(get_ca_fingerprint certificates/ca.crt 2>/dev/null) && [[ "${own_ca}" != "${backup_ca}" ]]; then
    die 78 "${BACKUP_FILE} and ${DATA_DIR}/certificates belong to different clusters" 'use a backup of this cluster'
  fi
  if [[ "${SOURCE}" == 'backup' && "${backup_host}" == "${HOST}" ]]; then
    CREDENTIALS_DIR="${directory}"
    use_archive_files "${directory}"
  elif [[ ! -e generated.config.json ]]; then
    die 78 "neither this machine nor ${BACKUP_FILE} has ${HOST}'s credentials" \
      "use a backup archive of ${HOST}${backup_host:+, or restore this one as ${backup_host}}"
  fi
}

# Requires room for the snapshot and the restored data, which can be many times the size of a compressed backup.
require_room_to_restore() {
  local file_size snapshot_size
  file_size=$(stat -L -c %s -- "${BACKUP_FILE}")
  snapshot_size=$(jq '.size // 0' "${SCRATCH}/backup/manifest.json")
  require_free_space "${BACKUP_FILE}" "$((snapshot_size > file_size ? 2 * snapshot_size / file_size + 1 : 2))"
}

require_local_data() {
  local fingerprint
  if ! compgen -G 'etcd/member/wal/*.wal' >/dev/null; then die_with_backups 'etcd/ has no write-ahead log'; fi
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  if ! grep -aqsF "PGEDGE-${fingerprint}" etcd/member/snap/db; then
    die_with_backups 'etcd/member/snap/db is damaged, or belongs to a different cluster than certificates/'
  fi
  require_free_space etcd 3 # a copy, the snapshot and the restored data
}

# Exits because this host's data cannot be used, and lists the other sources.
# Rarely: this host's data cannot be used
die_with_backups() {
  local problem="$1"
  local backups revision created path age best='' database="${DATA_DIR}/etcd/member/snap/db" database_revision
  backups=$(list_backups)
  # Without its log, the database lacks at most the last few changes, so it is usually newer than any backup.
  if database_revision=$(get_intact_database_revision); then
    info "Database file: revision ${database_revision}, intact: ${database}"
    revision="${backups%%$'\t'*}"
    if [[ ! "${revision}" =~ ^[0-9]+$ ]] || ((database_revision >= revision)); then printf -v best '%q' "${database}"; fi
  fi
  while IFS=$'\t' read -r revision created path; do
    if [[ -z "${path}" ]]; then continue; fi
    age=$(get_age "${created}")
    info "Backup: revision ${revision}, age ${age}: ${path}"
    if [[ -z "${best}" ]]; then printf -v best '%q' "${path}"; fi
  done <<<"${backups}"
  if [[ -n "${BACKUP_FILE:-}" ]]; then
    info "Backup: revision ${BACKUP_REVISION}, from the inventory: ${BACKUP_FILE}"
  fi
  info 'If another server has intact data, recover there instead: a backup loses every change made since it was taken'
  die 78 "${problem}" "restore a backup: bash recover.sh --from ${best:-FILE}"
}

# Prints the revision of this host's database file, or fails unless it is idle, consistent and of this cluster.
get_intact_database_revision() {
  local database='etcd/member/snap/db' fingerprint
  [[ -f "${database}" ]] && flock --shared --nonblock "${database}" true || return
  fingerprint=$(get_ca_fingerprint certificates/ca.crt) || return
  get_snapshot_facts "${database}" | jq -ne --arg ca "${fingerprint}" 'input | select(.ca == $ca).revision'
} 2>/dev/null

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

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

# Prints NODE, the number that pgBackRest gives the repository, whether this host has an instance of the node, and the
# repository's endpoint or its path on the host.
list_repositories() {
  local entry="$1"
  jq_list_repositories -r --arg host "${HOST}" <<<"${entry}"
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

# == list-repositories.jq

# Reads a database, and prints a line for each repository of each node, as seen from $host. See list_repositories.
jq_list_repositories() {
  jq '
    .spec as $spec | $spec.nodes[] as $node
    | [($node.orchestrator_opts // $spec.orchestrator_opts // {})[].extra_volumes[]?] as $volumes
    | ($node.backup_config // $spec.backup_config).repositories // [] | to_entries[] | (.key + 1) as $number | .value
    | (if .type | IN("posix", "cifs") | not then
         "//" + (if .azure_endpoint and .azure_account then "\(.azure_account)." else "" end) # its endpoint is a suffix
         + (.s3_endpoint // .gcs_endpoint // .azure_endpoint // .type | sub("^.*//"; ""))
       else (.base_path // "/") as $path
         | [$volumes[] | select(.destination_path as $target | "\($path)/" | startswith("\($target)/"))]
         | max_by(.destination_path | length)
         | if . == null then $path else .host_path + $path[(.destination_path | length):] end
       end) as $place
    | "\($node.name) \($number) \(any($node.host_ids[]; . == $host)) \($place)"' "$@"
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

# ==== 13. Replacement =================================================================================================
# Takes destroyed hosts out of their databases and the cluster, and gives their replacements the nodes back. A database without a
# surviving node is restored from its repository first. A copied node is added closed to clients, completed, and then opened.
# One check says whether that can work, for the rehearsal, the removal and the addition.

# == obstacles.sh
# Could a node of this database be rebuilt? The rehearsal asks that before an incident, the removal before it
# drops a node, and the addition before it copies one.

# Prints {obstacles, needs}: see sql_find_obstacles. Only the instances on the hosts of the request are asked.
get_obstacles() {
  local database_file="$1" request_file="$2" survivors="$3"
  local database name instances='' instance sql has_scripts offset
  database=$(jq -r .id "${database_file}")
  name=$(jq -r .spec.database_name "${database_file}")
  if ((survivors > 0)) && can_query_database "${database_file}"; then
    instances=$(jq -nr '[input.spec.nodes[] | select(.source_node | not) | [.name] + (.host_ids[] | [.])] as $kept
      | input.instances[]? | select(IN([.node_name, .host_id]; $kept[])).id' "${request_file}" "${database_file}")
  fi
  has_scripts=$(api_query /v1/openapi.json 'any(.. | objects; has("post_init"))' 2>/dev/null) || has_scripts=null
  offset=$(get_control_plane_utc_offset)
  sql=$(sql_find_obstacles)
  {
    jq -c --arg id "${database}" '{$id, spec}' "${request_file}"
    echo "${HOST_ENTRIES}"
    for instance in ${instances}; do ask_instance "${database}" "${instance}" "${name}" "${sql}"; done
  } | jq_list_obstacles -nc --argjson survivors "${survivors}" --argjson has_scripts "${has_scripts}" \
    --arg offset "${offset}" --arg host "${HOST}"
}

# Reads the result of get_obstacles.
warn_of_obstacles() {
  local database="$1"
  local text
  jq -r '(.obstacles[:10][] | "\(if .is_blocking then "cannot" else "may fail to" end) rebuild a node: \(.text)"),
    (.obstacles[10:] | select(. != []) | "has \(length) more obstacles")' \
    | while read -r text; do warn "database ${database} ${text}"; done
}

# == swarm/host.sh

# Its container has no time zone.
get_control_plane_utc_offset() { echo '+0000'; }

# == find-obstacles.sql

# What would keep a new node from being copied from this one, as `obstacles`: [{text, is_blocking}]. One that is not
# blocking may not strike. It reads only the catalogs. `needs` is what the new node's host has to have installed,
# and `offset` that of the session's time zone.
sql_find_obstacles() {
  cat <<'SQL'
    WITH members AS (
        SELECT set_reloid::oid AS id, coalesce(pg_partition_root(set_reloid), set_reloid)::oid AS root,
          every(set_row_filter IS NOT NULL) AS has_filter
        FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
        WHERE set_name IN ('default', 'default_insert_only', 'ddl_sql') GROUP BY 1, 2),
      -- Spock copies partitions only through their root.
      copied AS (SELECT id, has_filter FROM members WHERE id = root),
      -- It creates the foreign keys as soon as it has copied these tables. Two filters may happen to agree.
      open_keys AS (
        SELECT format('the foreign key %I of %s refers to %s, which is not copied whole: add all of that table to the set '
          'default, or create the key as NOT VALID', conname, conrelid::regclass, confrelid::regclass) AS text,
          child.has_filter AND parent.id IS NOT NULL AS may_hold
        FROM pg_constraint JOIN copied AS child ON child.id = coalesce(pg_partition_root(conrelid), conrelid)
        LEFT JOIN copied AS parent ON parent.id = coalesce(pg_partition_root(confrelid), confrelid)
        WHERE contype = 'f' AND convalidated AND conparentid = 0 AND parent.has_filter IS NOT false),
      blocking (text) AS (
        SELECT format('%s is in the tablespace %I, which a new node lacks: move it to pg_default',
          pg_class.oid::regclass, spcname)
        FROM pg_class JOIN pg_tablespace ON pg_tablespace.oid = reltablespace
        WHERE spcname NOT IN ('pg_default', 'pg_global') AND relkind <> 't' AND relpersistence <> 't'
          AND relnamespace <> 'pg_toast'::regnamespace
        UNION ALL SELECT text FROM open_keys WHERE NOT may_hold
        UNION ALL SELECT format('the column list of %s %s %I: change the list', set_reloid,
          CASE attgenerated WHEN '' THEN 'lacks the required column' ELSE 'names the generated column' END, attname)
        FROM spock.replication_set_table JOIN pg_attribute ON attrelid = set_reloid AND attnum > 0
        WHERE CASE WHEN attgenerated <> '' THEN attname = ANY (set_att_list)
          ELSE attname <> ALL (set_att_list) AND attnotnull AND NOT atthasdef AND attidentity = '' END
        UNION ALL SELECT format('the extension %I is no longer installed on the host: install it, or drop it', extname)
        FROM pg_extension WHERE extname NOT IN (SELECT name FROM pg_available_extensions)
        UNION ALL SELECT 'output_plugin_libraries lacks spock_output: add it in postgresql_conf'
        WHERE current_setting('output_plugin_libraries', true) !~ 'spock_output'),
      limits (name, used) AS (
        VALUES ('max_replication_slots', (SELECT count(*) FROM pg_replication_slots)),
          ('max_wal_senders', (SELECT count(*) FROM pg_stat_replication)),
          (coalesce((SELECT name FROM pg_settings WHERE name = 'max_active_replication_origins'), 'max_replication_slots'),
            (SELECT count(*) FROM pg_replication_origin_status))),
      risks (text) AS (
        SELECT format('%s ends a copy that takes longer than %s ms: run ALTER ROLE %I SET %1$s = 0 on each node',
          name, reset_val, current_user)
        FROM pg_settings WHERE reset_val <> '0'
          AND name IN ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout')
        UNION SELECT text FROM open_keys WHERE may_hold
        UNION SELECT format('%s is not copied, because %s is in no default set: add it', id::regclass, root::regclass)
        FROM members WHERE root NOT IN (SELECT id FROM copied)
        -- The copy checks each row again: later, without the database's settings, and while other tables are empty.
        UNION SELECT format('the constraint %I of %s calls %s, and may reject rows while they are copied: create it as NOT VALID',
          conname, coalesce(nullif(conrelid, 0)::regclass::text, contypid::regtype::text), pg_proc.oid::regproc)
        FROM pg_constraint, regexp_matches(conbin::text, ':funcid ([0-9]+)', 'g') AS call
        JOIN pg_proc ON pg_proc.oid = call[1]::oid
        WHERE contype = 'c' AND convalidated AND coninhcount = 0
          AND (contypid <> 0 OR conrelid IN (SELECT id FROM members))
          AND (provolatile <> 'i' OR pronamespace <> 'pg_catalog'::regnamespace
            AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal')))
        UNION SELECT format('%s leaves no room to copy a table or repair rows: raise it by 2 in postgresql_conf', name)
        FROM limits WHERE used + 2 > current_setting(name)::int
        UNION SELECT 'with spock.exception_behaviour = sub_disable, a missed row stops replication, and with it the repair: '
          'set it to transdiscard in postgresql_conf'
        WHERE current_setting('spock.exception_behaviour', true) = 'sub_disable'
        UNION SELECT 'Postgres synchronizes the slots of its replicas, so none of them can be promoted with a check for lost rows'
        WHERE current_setting('sync_replication_slots', true) = 'on'
        UNION SELECT format('%s is replicated, but its extension may fill it too: remove it from its set', id::regclass)
        FROM copied JOIN pg_depend ON (classid, objid, deptype) = ('pg_class'::regclass, id, 'e'))
    SELECT jsonb_build_object(
      'obstacles', ARRAY(
        SELECT jsonb_build_object('text', text, 'is_blocking', true) FROM blocking
        UNION SELECT jsonb_build_object('text', text, 'is_blocking', false) FROM risks),
      'offset', to_char(now(), 'TZHTZM'),
      'needs', ('PostgreSQL ' || split_part(current_setting('server_version'), ' ', 1)) || ARRAY(
        SELECT extname || ' ' || extversion FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY extname))
SQL
}

# == list-obstacles.jq

# Reads a database, the host entries, and the answers of its instances to sql_find_obstacles. Prints the same for the
# database, if a node is added next to $survivors others. $has_scripts is false before Control Plane 0.8, and
# $offset is that of its time zone.
jq_list_obstacles() {
  jq '
    # The Control Plane puts a database'\''s name into the names of the slots that it creates for a new node on all
    # nodes except its source.
    def is_valid_in_slot_name: test("^[a-z0-9_]+$");


    def blocking($text): {$text, is_blocking: true};
    def risk($text): {$text, is_blocking: false};

    input as {$id, $spec} | input as $hosts | [inputs | objects] as $answers
    | def judge_name: select($survivors > 1 and ($spec.database_name | is_valid_in_slot_name | not))
        | blocking("with the name \($spec.database_name), the Control Plane can add nodes only next to a single survivor: "
          + "use a name of a-z, 0-9 and _, or replace the other node too with --rebuild \($id)=NODE");

      def judge_versions: ($spec | ., .nodes[] | .postgres_version | strings) as $version
        | $hosts[] | select(IN(.id; $spec.nodes[].host_ids[]) and .supported_pgedge_versions[0])
        | [.supported_pgedge_versions[]
          | select(.spock_version == ($spec.spock_version // .spock_version)).postgres_version] as $offered
        | select(IN($version; $offered[]) | not)
        | blocking("\(.id) lacks PostgreSQL \($version) with Spock \($spec.spock_version): install exactly that, and restart its Control Plane");

      def judge_control_plane: select($has_scripts == false)
        | risk("before 0.8, the Control Plane copies only the roles in database_users, and restores no partitioned table or row filter: upgrade it");

      # It tells a third node where to resume by a local time without its zone.
      def judge_time_zone: select($survivors > 1) | $answers[].offset | select(. != null and . != $offset)
        | risk("the time zone of Postgres is \(.) and that of the Control Plane \($offset), so a copy can wait for hours: "
          + "give all hosts one time zone, and run ALTER ROLE pgedge SET timezone to it on each node");

      def judge_silence: select($survivors > 0 and $answers == [])
        | risk("its schema could not be checked, because no instance answers \($host)");

    {obstacles: ([judge_name, judge_versions, judge_control_plane, judge_time_zone, judge_silence,
      $answers[].obstacles[]]
      | unique | sort_by(.is_blocking | not)), needs: ([$answers[].needs[]] | unique)}' "$@"
}

# ==== 15. Backup ======================================================================================================
# Before an incident: takes backups of the Control Plane's state, copies them off the host, and rehearses a recovery.
#
# Sets: BACKUP_FILE, BACKUP_REVISION, CREDENTIALS_DIR, ETCDCTL_ENDPOINTS, EXIT_HOOKS, HOST_ENTRIES, LIVE_KEYS,
#   LIVE_REVISION, MISSING, REHEARSAL_RESULT, RESTORE_SECONDS, RUN_DIR, SOURCE, STAGING_DIR, SWARM_SETTINGS,
#   UNREBUILDABLE
# State in $RUN_DIR: copy, etcd.log, snapshot.db
# State in plan-recovery/, on disk or in etcd: backup, exposure, obstacles, off-host-copy, rehearsal, rehearsing,
#   snapshots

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

# == exposure.sh
# What the loss of which hosts would cost. Hosts that are down already count as lost.

# Prints the table, and records its figures for watch.sh.
report_exposure() {
  local rows line
  rows=$(list_exposure)
  jq -r '"\(.kind) \(.name) \(.readOnly.count) \(.lastCopy.count) \(.offHost) \(.age // "unknown")"' <<<"${rows}" \
    | run write_file plan-recovery/exposure
  jq_format_exposure -rs <<<"${rows}" | while IFS= read -r line; do info "${line}"; done
}

# Prints a JSON object for each quorum and each database: kind, name, readOnly and lastCopy (each the smallest
# loss that has this effect, as a count and in words), offHost (yes, no or unknown), and the age of the newest backup.
list_exposure() {
  local hosts down voters key
  if ! hosts=$(api_request 15 -f "${API_URL}/v1/hosts" | jq -nc 'input.hosts' 2>/dev/null); then
    die 75 "the API at ${API_URL} does not list the hosts" 'run this script again'
  fi
  down=$(jq -c 'map(select(.status.state == "unreachable").id)' <<<"${hosts}")
  voters=$(get_known_voters "${PEER_URL}" | jq -Rc 'split(",")')
  describe_quorum 'etcd' | assess_losses "${down}" "${voters}"
  assess_orchestrator_losses "${down}" "${hosts}"
  for key in ${LIVE_KEYS}; do
    if [[ "${key}" == /databases/* ]]; then describe_database "${key##*/}" | assess_losses "${down}" "${voters}"; fi
  done
}

assess_losses() {
  local down="$1" voters="$2"
  jq_assess_losses -c --argjson down "${down}" --argjson voters "${voters}"
}

# Prints the row of a quorum. Its backup is the off-host copy of the archive.
describe_quorum() {
  local name="$1"
  local copied now off_host='no' age='"none"'
  if copied=$(sed -n 's/^time \([0-9]\+\)$/\1/p' plan-recovery/off-host-copy 2>/dev/null) && [[ -n "${copied}" ]]; then
    now=$(date +%s)
    off_host='yes' age=$((now - copied))
  fi
  printf '{"kind": "quorum", "name": "%s", "offHost": "%s", "age": %s}\n' "${name}" "${off_host}" "${age}"
}

# Prints the row of a database, with the hosts of each of its nodes.
describe_database() {
  local database="$1"
  local entry repository age='none'
  if ! entry=$(api_request 15 -f "${API_URL}/v1/databases/${database}" \
    | jq -nce 'input | select(.spec.nodes)' 2>/dev/null); then
    warn "database ${database} is missing from the table, because the API at ${API_URL} does not describe it"
    return
  fi
  repository=$(find_off_host_repository "${entry}")
  if [[ "${repository}" != 'no' ]]; then age=$(get_backup_age "${entry}" "${repository}"); fi
  jq -c --arg off_host "${repository%% *}" --arg age "${age}" '{kind: "database", name: .id, offHost: $off_host,
    age: ($age | tonumber? // $age), nodes: [.instances // [] | group_by(.node_name)[] | map(.host_id)]}' <<<"${entry}"
}

# Prints "yes NODE NUMBER" for a repository that outlives the database's hosts, preferably of a node that runs here;
# otherwise "no", or "unknown" if only other hosts can see what kind of file system holds it.
find_off_host_repository() {
  local entry="$1"
  local repositories hosts node number is_local place server result='no' has_seen_path=''
  repositories=$(list_repositories "${entry}" | sort -s -k 3,3r)
  hosts=$(jq -r '[.spec.nodes[].host_ids[]] | unique | join(" ")' <<<"${entry}")
  while read -r node number is_local place; do
    if [[ "${place}" == //* ]]; then
      server=$(get_address_in "${place}")
    elif [[ -z "${place}" ]] || is_listed "${place}" "${has_seen_path}"; then
      continue
    elif [[ "${is_local}" != 'true' ]] || ! is_responding "${place}"; then
      result='unknown'
      continue
    elif ! server=$(get_file_server "${place}"); then
      has_seen_path+=" ${place}"
      continue
    fi
    if ! is_address_of_hosts "${server}" "${hosts}"; then
      echo "yes ${node} ${number}"
      return
    fi
  done <<<"${repositories}"
  echo "${result}"
}

is_address_of_hosts() {
  local address="$1" hosts="$2"
  local host
  for host in ${hosts}; do
    if is_listed "${address}" "localhost 127.0.0.1 ${host} ${ADDRESSES_OF["${host}"]:-}"; then return 0; fi
  done
  return 1
}

# Prints the age in seconds of a database's newest backup, or none, or unknown. pgBackRest itself is asked about a
# node that runs here. For the other nodes, only the Control Plane's record of its backup tasks can be reached.
get_backup_age() {
  local entry="$1" repository="$2"
  local database node number instance finished='' asked='' tasks now
  read -r _ node number <<<"${repository}"
  database=$(jq -r .id <<<"${entry}")
  instance=$(jq -r --arg host "${HOST}" --arg node "${node}" \
    '.instances[]? | select(.host_id == $host and .node_name == $node).id' <<<"${entry}")
  if [[ -n "${instance}" ]]; then
    # pgBackRest exits with 0 even if it cannot read the repository. Status 2 means that it has no backup.
    if ! finished=$(get_repository_info "${instance}" "${number}" 2>/dev/null | jq -nr 'input[0]
      | if .status.code | IN(0, 1, 2) then [.backup[]?.timestamp.stop] | max // "" else error end' 2>/dev/null); then
      echo unknown
      return
    fi
    asked="${node}"
  fi
  if [[ -z "${finished}" ]]; then
    if ! tasks=$(api_request 15 -f "${API_URL}/v1/databases/${database}/tasks?sort_order=desc&limit=1000"); then
      echo unknown
      return
    fi
    finished=$(jq -r --arg asked "${database}-${asked}-" '[.tasks[]? | select(.type == "node_backup"
      and .status == "completed" and (.instance_id // "" | startswith($asked) | not)).completed_at] | max // empty' \
      <<<"${tasks}")
    if [[ -n "${finished}" ]]; then finished=$(date -d "${finished}" +%s); fi
  fi
  now=$(date +%s)
  if [[ -z "${finished}" ]]; then echo none; else echo "$((now - finished))"; fi
}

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

# == rebuilds.sh
# The rehearsal's check of the databases. It only warns, because the Control Plane can be recovered regardless.

# Sets UNREBUILDABLE to the databases that could not get a lost node back, and records the figures for watch.sh.
check_rebuilds() {
  local key database result figures=''
  UNREBUILDABLE=''
  HOST_ENTRIES=$(get_host_entries) || HOST_ENTRIES='[]'
  for key in ${LIVE_KEYS}; do
    if [[ "${key}" != /databases/* ]]; then continue; fi
    database="${key##*/}"
    if ! result=$(get_obstacles_of_any_loss "${database}"); then
      warn "could not check whether a node of database ${database} could be rebuilt"
      continue
    fi
    warn_of_obstacles "${database}" <<<"${result}"
    if jq -e 'any(.obstacles[]; .is_blocking)' <<<"${result}" >/dev/null; then
      UNREBUILDABLE+="${UNREBUILDABLE:+, }${database}"
    elif jq -e '.needs[0]' <<<"${result}" >/dev/null; then
      info "Database ${database} can be rebuilt on a host with $(jq -r '.needs | join(", ")' <<<"${result}")"
    fi
    figures+="${database} $(jq -r '.obstacles | "\(map(select(.is_blocking)) | length) \(length)"' <<<"${result}")"$'\n'
  done
  run mkdir -p -- plan-recovery
  printf '%s' "${figures}" | run write_file plan-recovery/obstacles
}

# Prints the result of get_obstacles for the loss of any one node, or fails.
get_obstacles_of_any_loss() {
  local database="$1"
  local database_file="${SCRATCH}/rehearsed.json" survivors
  get_database "${database}" >"${database_file}" || return
  survivors=$(jq '.spec.nodes | length - 1' "${database_file}") || return
  get_obstacles "${database_file}" "${database_file}" "${survivors}"
}

# == rehearsal.sh
# The rehearsal: restore the newest archive in a directory of its own, and compare it with the running cluster.

# From here on, any failure is recorded. Otherwise watch.sh would keep reporting the last success.
begin_rehearsal() {
  lock_backups
  RUN_DIR='plan-recovery/rehearsing' REHEARSAL_RESULT='failed' BACKUP_FILE='' BACKUP_REVISION=0 RESTORE_SECONDS=0
  if ! is_dry_run; then EXIT_HOOKS+=(end_rehearsal); fi
  require_backup_disk
  BACKUP_FILE=$(list_archives | sed -n 1p)
}

# After a failure, the log of the temporary etcd stays.
end_rehearsal() {
  local now
  if [[ ! -d plan-recovery ]]; then return; fi
  remove_rehearsal_data
  now=$(date +%s)
  printf '%s\n' "time ${now}" "result ${REHEARSAL_RESULT}" "snapshot ${BACKUP_FILE}" "revision ${BACKUP_REVISION}" \
    "seconds ${RESTORE_SECONDS}" | run write_file plan-recovery/rehearsal
}

fail_rehearsal() {
  local problem="$1"
  local backup_command
  backup_command=$(get_backup_command)
  die 78 "${BACKUP_FILE} ${problem}" "run ${backup_command}, then run this script again"
}

remove_rehearsal_data() { run rm -rf -- "${RUN_DIR:?}/copy" "${RUN_DIR:?}/snapshot.db"; }

require_known_voters() {
  local voters voter
  if ! voters=$(get_known_voters "${PEER_URL}"); then
    die 75 "${PEER_URL} does not list the etcd members" \
      'check the peer port in the inventory, then run this script again'
  fi
  for voter in ${voters//,/ }; do
    if [[ "${voter}" != '(unstarted)' ]]; then require_known_server "${voter}"; fi
  done
}

get_current_revision() { etcdctl_timed get -w json plan-recovery | jq -e .header.revision; }

# Sets LIVE_KEYS to the etcd keys of the hosts and databases that the API lists.
load_live_keys() {
  local kind
  LIVE_KEYS=''
  for kind in hosts databases; do
    if ! LIVE_KEYS+=" $(api_request 15 -f "${API_URL}/v1/${kind}" \
      | jq -nr --arg kind "${kind}" 'input | .[$kind] // [] | "/\($kind)/\(.[].id)"' 2>/dev/null)"; then
      die 75 "the API at ${API_URL} does not list the ${kind}" \
        'run triage.sh; once the cluster is healthy, run this script again'
    fi
  done
}

# Runs phase 1's checks as on a new machine that has only the archive. From here on, etcd and etcdctl use only
# the archive's credentials.
verify_rehearsed_backup() {
  local missing voter
  admit_recovery
  run renice -n 10 -p "$$" || true
  run ionice -c 3 -p "$$" || true
  LIVE_REVISION=$(get_current_revision)
  SOURCE='backup' CREDENTIALS_DIR=''
  assume_new_machine
  load_backup
  if [[ -z "${CREDENTIALS_DIR}" ]]; then fail_rehearsal "is not an archive of ${HOST}"; fi
  for voter in ${BACKUP_VOTERS}; do
    if ! is_one_of "${voter}" "${SERVERS[@]}"; then fail_rehearsal "lists the unknown server ${voter}"; fi
  done
  missing=$(jq -r .missing "${CREDENTIALS_DIR}/manifest.json")
  require_complete_backup "${missing}"
  require_service_in_backup "${CREDENTIALS_DIR}"
  require_recoverable_host "${CREDENTIALS_DIR}"
  require_room_to_restore
}

# The arguments are further options for etcdutl.
restore_rehearsed_backup() {
  local started failure
  started=$(get_uptime)
  remove_rehearsal_data
  run mkdir -p -- "${RUN_DIR}"
  run extract_snapshot "${BACKUP_FILE}" "${SCRATCH}/backup" "${RUN_DIR}/snapshot.db"
  # Change: etcdutl snapshot restore ${RUN_DIR}/snapshot.db --data-dir ${RUN_DIR}/copy ...
  restore_snapshot "${RUN_DIR}/snapshot.db" "${RUN_DIR}/copy" "$@"
  if ! flock --timeout 10 "${LOCK_FD}"; then # it would need the same ports
    die 75 'a recovery script is running on this machine' 'wait for it, then run this script again'
  fi
  # Change: etcd --data-dir ${RUN_DIR}/copy ... --force-new-cluster ... (on loopback only)
  if ! start_temporary_etcd "${RUN_DIR}/etcd.log" "${RUN_DIR}/copy" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" \
    --force-new-cluster; then
    failure=$(get_etcd_failure "${RUN_DIR}/etcd.log")
    die 78 "etcd does not start on the restored data: ${failure:-no error reported}" \
      "read ${DATA_DIR}/${RUN_DIR}/etcd.log, correct the cause, then run this script again"
  fi
  RESTORE_SECONDS=$(($(get_uptime) - started))
}

compare_with_cluster() {
  local voters root keys key
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then fail_rehearsal "restores with the voting members ${voters}"; fi
  root=$(get_key_root)
  keys=$(
    etcdctl_timed get --prefix --keys-only "${root}/hosts/"
    etcdctl_timed get --prefix --keys-only "${root}/databases/"
  )
  for key in ${LIVE_KEYS}; do
    if ! is_listed "${root}${key}" "${keys}"; then fail_rehearsal "does not contain ${key}"; fi
  done
}

# A backup that is a whole revision bump behind was taken before the last recovery.
finish_rehearsal() {
  local token_window="$1" revision_bump="$2"
  local created now elapsed loss needs subject='This cluster' writes=$((LIVE_REVISION - BACKUP_REVISION))
  stop_temporary_etcd
  run rm -rf -- "${RUN_DIR:?}"
  created=$(jq -r .created "${CREDENTIALS_DIR}/manifest.json")
  now=$(date +%s)
  if ((created > now)); then fail_rehearsal 'is dated in the future, so its age is unknown'; fi
  if ((writes < 0)); then fail_rehearsal "has revision ${BACKUP_REVISION}, but the cluster is at ${LIVE_REVISION}"; fi
  elapsed=$(get_age "${created}")
  loss="${writes} writes from the last ${elapsed} would be lost"
  if ((now - created >= 48 * 3600 || (revision_bump > 0 && writes >= revision_bump))); then
    fail_rehearsal "is out of date: ${loss}"
  fi
  REHEARSAL_RESULT='passed' RESTORE_SECONDS=$((RESTORE_SECONDS + token_window))
  if [[ -n "${UNREBUILDABLE}" ]]; then
    warn "a lost node of ${UNREBUILDABLE} could NOT be rebuilt: see the warnings above"
    subject='Its Control Plane'
  fi
  info "${subject} could be recovered today: phases 2 and 3 would take ${RESTORE_SECONDS} s, and ${loss}"
  needs=$(get_recorded '[.image, (.tools | to_entries[] | select(.value != "") | "\(.key) \(.value)")] - [null] | join(", ")')
  if [[ -n "${needs}" ]]; then info "Besides the bundle and the archive, a new machine needs: ${needs}"; fi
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

require_service_in_backup() {
  local directory="$1"
  local expected backup_command
  expected=$(get_stack_file)
  backup_command=$(get_backup_command)
  if [[ ! -s "${directory}/stack.yaml" ]]; then
    die 78 "${BACKUP_FILE} has no stack file, which a new Swarm would need" \
      "copy yours to ${expected}, run ${backup_command}, then run this script again"
  fi
  require_deployable_stack "${directory}/stack.yaml"
  SWARM_SETTINGS=$(get_recorded '.swarm // {}')
  report_new_swarm_settings
}

# A worker revives nothing: it would create a new Swarm from the stack file.
require_revivable_swarm() {
  local role
  load_docker_info
  role=$(get_docker_info '.Swarm | "\(.LocalNodeState):\(.ControlAvailable)"')
  if [[ "${role}" == 'active:false' ]]; then return; fi
  require_swarm_manager
  require_no_autolock
}

# Prints the Swarm's row of list_exposure, given the API's host entries. A manager that is no host keeps its address.
assess_orchestrator_losses() {
  local down="$1" hosts="$2"
  local managers
  managers=$(jq -nc 'input as $hosts | [input.Swarm.RemoteManagers[]? as $manager
    | first($hosts[] | select(.cohort.member_id == $manager.NodeID).id) // $manager.Addr]' <<<"${hosts} ${DOCKER_INFO}")
  if [[ "${managers}" != '[]' ]]; then describe_quorum Swarm | assess_losses "${down}" "${managers}"; fi
}

# Prints what pgBackRest says about a repository of an instance on this host, as JSON.
get_repository_info() {
  local instance="$1" number="$2"
  local container
  container=$(docker_once ps --quiet --filter "label=pgedge.instance.id=${instance}") || return
  docker_once exec "${container%%$'\n'*}" pgbackrest info --config /opt/pgedge/configs/pgbackrest.backup.conf \
    --stanza db --repo "${number}" --output json
}

# == assess-losses.jq

# Adds readOnly and lastCopy to a row, given the hosts that are $down and the $voters.
# A database is read-only once none of its nodes has a primary. A node of one instance keeps writing without etcd, and
# one with replicas does not. So it takes either every instance, or the single instances and etcd's quorum.
jq_assess_losses() {
  jq '
    def loss($hosts; $more; $among): ([$more, 0] | max) as $more | {
      count: (($hosts | length) + $more),
      words: ([($hosts | select(length > 0) | join(", ")),
        ($among | select($more > 0) | if $more < length then "any \($more) of " else "" end + join(", "))]
        | if length == 0 then "already" else join(" and ") end)};
    def quorum_loss($also): ($voters - $down - $also | sort) as $rest
      | loss($also; ($rest | length) - ($voters | length / 2 | floor); $rest);

    if .kind == "quorum" then .readOnly = quorum_loss([]) | .lastCopy = loss($voters - $down | sort; 0; [])
    else
      .lastCopy = loss(([.nodes[][]] | unique) - $down; 0; [])
      | quorum_loss(([.nodes[] | select(length == 1)[]] | unique) - $down) as $without_etcd
      | .readOnly = if $without_etcd.count < .lastCopy.count then $without_etcd else .lastCopy end
    end' "$@"
}

# == format-exposure.jq

# Formats the rows of list_exposure as a table.
jq_format_exposure() {
  jq '
    def age: if . == "none" then "no backup yet" elif type != "number" then "age unknown"
      elif . < 7200 then "\(. / 60 | floor) min old" elif . < 172800 then "\(. / 3600 | floor) h old"
      else "\(. / 86400 | floor) days old" end;

    [["", "READ-ONLY AFTER LOSING", "LAST COPY LOST WITH", "BACKUP OFF THOSE HOSTS"],
     (.[] | [.name, .readOnly.words, .lastCopy.words, if .offHost == "no" then "NONE" else "\(.offHost), \(.age | age)" end])]
    | (transpose | map(map(length) | max)) as $widths
    | .[] | [to_entries[] | .value + " " * ($widths[.key] + 2 - (.value | length))] | add | sub(" +$"; "")' "$@"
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
