#!/usr/bin/env bash
# before/install-timer-on-host-2.sh: install timers on host-2 for a backup every day, a rehearsal every week and a check every minute
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-2 (192.168.104.2).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Copies the scripts to /usr/local/lib (or /opt, if that is read-only), so that the bundle can be moved, and takes the
# first backup. Run it again whenever you compile a new bundle.
#
# Options:
#   --apply   make the changes
#   --remove   uninstall everything, but keep the backups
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
#   remove_watch_timer:  [rarely, if --remove is given]
#       systemctl disable --now plan-acme-host-2-watch.timer  @remove_watch_timer:3
#       rm /etc/systemd/system/plan-acme-host-2-watch.{service,timer}  @remove_watch_timer:5
#   remove_timers:  [rarely, if --remove is given]
#       systemctl disable --now plan-acme-host-2-{snapshot,rehearse}.timer  @remove_timers:5
#       rm {/etc/systemd/system/,/var/lib/systemd/timers/stamp-}plan-acme-host-2-{snapshot,rehearse}.timer  @remove_timers:7
#       rm /etc/systemd/system/plan-acme-host-2@.service {/usr/local/lib,/opt,/var/lib}/plan-acme-host-2  @remove_timers:10
#       systemctl daemon-reload  @remove_timers:12
#   install_timer_scripts:
#       write {/usr/local/lib,/opt,/var/lib}/plan-acme-host-2/...  (the scripts and tools, in the first that is writable)  @install_timer_scripts:5
#       rm {/usr/local/lib,/opt,/var/lib}/plan-acme-host-2/{tools,tools.new}  @install_timer_scripts:7
#   enable_timers:
#       write /etc/systemd/system/plan-acme-host-2@.service  @write_unit:5
#       write /etc/systemd/system/plan-acme-host-2-snapshot.timer  @write_unit:5
#       write /etc/systemd/system/plan-acme-host-2-rehearse.timer  @write_unit:5
#       systemctl daemon-reload  @enable_timers:18
#       systemctl enable --now plan-acme-host-2-{snapshot,rehearse}.timer  @enable_timers:20
#   install_watch_timer:
#       write {/usr/local/lib,/opt,/var/lib}/plan-acme-host-2/{before/watch.sh,run-watch.sh}  @install_watch_timer:3
#       write /etc/systemd/system/plan-acme-host-2-watch.service  @write_unit:5
#       write /etc/systemd/system/plan-acme-host-2-watch.timer  @write_unit:5
#       systemctl daemon-reload  @install_watch_timer:26
#       systemctl enable --now plan-acme-host-2-watch.timer  (every minute, it writes plan.prom for node_exporter)  @install_watch_timer:28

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

readonly HOST='host-2'
declare ADDRESS='192.168.104.2'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
declare API_URL='http://192.168.104.2:3000'
declare NEXT='do the same on every other server; systemctl list-timers shows the schedule'
readonly CLUSTER='acme'
readonly RECOVERY_HOST='host-1'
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
  ['--remove']=''
)
readonly IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  if [[ ! -d /run/systemd/system ]]; then
    die 69 'this machine does not run systemd' 'use the cron lines in RUNBOOK.md'
  fi
  require_this_machine
  require_writable_unit_directory
  INSTALL_DIR=$(get_install_directory "plan-${CLUSTER}-${HOST}")
  if [[ -n "${OPTIONS[--remove]:-}" ]]; then return; fi
  require_timer_scripts
  require_etcd_tools 'etcd' 'etcdctl' 'etcdutl'
  require_gnu_tar
  require_own_host
  require_live_etcd
  require_room_for_backup
}

apply() {
  local name="plan-${CLUSTER}-${HOST}"
  # Rarely: --remove is given
  if [[ -n "${OPTIONS[--remove]:-}" ]]; then
    step "Remove ${name}-watch.timer" remove_watch_timer "${name}"
    step "Remove the other timers and ${INSTALL_DIR}" remove_timers "${name}" "${INSTALL_DIR}"
    return
  fi
  step "Copy the scripts to ${INSTALL_DIR}" install_timer_scripts "${INSTALL_DIR}"
  step "Enable ${name}-snapshot.timer and ${name}-rehearse.timer" \
    enable_timers "${name}" "${INSTALL_DIR}" '*-*-* 03:00' 'Sun *-*-* 04:30'
  step "Enable ${name}-watch.timer, which runs watch.sh every minute" install_watch_timer "${name}" "${INSTALL_DIR}"
  step 'Take the first backup' take_first_backup "${INSTALL_DIR}"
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

# == swarm/service.sh

require_service_manager() { require_commands 'docker'; }

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.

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

# ==== 15. Backup ======================================================================================================
# Before an incident: takes backups of the Control Plane's state, copies them off the host, and rehearses a recovery.
#
# Sets: ETCDCTL_ENDPOINTS
# State in plan-recovery/, on disk or in etcd: snapshots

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

# == timers.sh
# The systemd timers for backups and rehearsals. Their units and their directory share one name.

# Prints the directory for the installed scripts. On an immutable operating system, all of /usr is read-only.
get_install_directory() {
  local name="$1"
  local parent existing
  for parent in /usr/local/lib /opt /var/lib; do
    existing=$(get_existing_parent "${parent}")
    if [[ -w "${existing}" ]]; then
      echo "${parent}/${name}"
      return
    fi
  done
  die 78 '/usr/local/lib, /opt and /var/lib are all read-only' 'use the cron lines in RUNBOOK.md'
}

require_writable_unit_directory() {
  local existing
  existing=$(get_existing_parent /etc/systemd/system)
  if [[ ! -w "${existing}" ]]; then die 78 '/etc/systemd/system is read-only' 'use the cron lines in RUNBOOK.md'; fi
}

require_timer_scripts() {
  local script
  for script in "${SELF%/*}/"{snapshot,rehearse}"-on-${HOST}.sh" "${SELF%/*}/watch.sh"; do
    if [[ ! -s "${script}" ]]; then die 78 "${script} is missing" 'copy the whole bundle again'; fi
  done
}

# Files are replaced one at a time, so that existing timers keep working if this is interrupted.
install_timer_scripts() {
  local directory="$1"
  local script
  # Change: write {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/... (the scripts and tools, in the first that is writable)
  run mkdir -p -- "${directory}/before"
  # Change: rm {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/{tools,tools.new}
  run rm -rf -- "${directory:?}/tools.new"
  if [[ -n "${BUNDLED_TOOLS_DIR:-}" ]]; then
    run install -D -t "${directory}/tools.new/${BUNDLED_TOOLS_DIR##*/}" -- "${BUNDLED_TOOLS_DIR}"/*
    run cp -- "${BUNDLED_TOOLS_DIR}/../../SHA256SUMS" "${directory}/"
  fi
  run rm -rf -- "${directory:?}/tools"
  if [[ -d "${directory}/tools.new" ]]; then run mv -T -- "${directory}/tools.new" "${directory}/tools"; fi
  for script in {snapshot,rehearse}"-on-${HOST}.sh"; do
    run write_file "${directory}/before/${script}" <"${SELF%/*}/${script}"
  done
  write_job_runner "${directory}/run-job.sh"
}

# Older releases of systemd cannot restart a oneshot service, so the service retries by itself.
write_job_runner() {
  local path="$1"
  run write_file "${path}" <<'END'
# Usage: run-job.sh snapshot|rehearse HOST
directory="${0%/*}/before" job="$1" host="$2"
for attempt in {1..20}; do
  if ((attempt > 1)); then sleep "${RETRY_SECONDS:-30}"; fi
  # A rehearsal gets a fresh backup too: after downtime, its timer may be the first to catch up.
  bash "${directory}/snapshot-on-${host}.sh" --apply
  status="$?"
  # 75 is temporary: etcd is still starting, or another script holds the lock.
  if ((status != 75)); then break; fi
done
if [[ "${job}" == 'rehearse' ]]; then bash "${directory}/rehearse-on-${host}.sh" --apply || exit; fi
exit "${status}"
END
}

# Writes standard input to a unit file. The "install" of uutils cannot replace a file with the contents of a pipe.
write_unit() {
  local unit="$1"
  cat >"${SCRATCH}/unit"
  # Change: write /etc/systemd/system/${unit}
  run install -m 644 -- "${SCRATCH}/unit" "/etc/systemd/system/${unit}"
}

enable_timers() {
  local name="$1" directory="$2" backup_calendar="$3" rehearsal_calendar="$4"
  write_unit "${name}@.service" <<END
[Unit]
Description=Control Plane backup job on ${HOST}: %i
Wants=network-online.target
After=network-online.target remote-fs.target

[Service]
Type=oneshot
ExecStart=/usr/bin/flock ${directory}/before /bin/bash ${directory}/run-job.sh %i ${HOST}
TimeoutStartSec=6h
Nice=19
IOSchedulingClass=idle
END
  write_timer "${name}" snapshot "${backup_calendar}"
  write_timer "${name}" rehearse "${rehearsal_calendar}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  # Change: systemctl enable --now ${name}-{snapshot,rehearse}.timer
  run systemctl enable --now "${name}-snapshot.timer" "${name}-rehearse.timer"
}

# The random delay keeps the servers from all doing this at once.
write_timer() {
  local name="$1" job="$2" calendar="$3"
  write_unit "${name}-${job}.timer" <<END
[Unit]
Description=Control Plane backup timer on ${HOST}: ${job}

[Timer]
Unit=${name}@${job}.service
OnCalendar=${calendar}
RandomizedDelaySec=20min
Persistent=true

[Install]
WantedBy=timers.target
END
}

# Runs the installed copy, which also verifies that it finds its tools.
take_first_backup() {
  local directory="$1"
  local script="${directory}/before/snapshot-on-${HOST}.sh"
  flock --unlock "${LOCK_FD}"
  if ! bash "${script}" --apply >&3; then
    die 1 'the timers are installed, but the first backup failed' \
      "correct the error above, then run: bash ${script} --apply"
  fi
}

remove_timers() {
  local name="$1" directory="$2"
  local timer
  for timer in "${name}"-{snapshot,rehearse}.timer; do
    # Change: systemctl disable --now ${name}-{snapshot,rehearse}.timer
    if [[ -e "/etc/systemd/system/${timer}" ]]; then run systemctl disable --now "${timer}"; fi
    # Change: rm {/etc/systemd/system/,/var/lib/systemd/timers/stamp-}${name}-{snapshot,rehearse}.timer
    run rm -f -- "/etc/systemd/system/${timer}" "/var/lib/systemd/timers/stamp-${timer}"
  done
  # Change: rm /etc/systemd/system/${name}@.service {/usr/local/lib,/opt,/var/lib}/${name}
  run rm -rf -- "/etc/systemd/system/${name}@.service" "${directory:?}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
}

# == watch-timer.sh
# The systemd timer that runs watch.sh every minute. Its units are named after those of the backups.

install_watch_timer() {
  local name="$1" directory="$2"
  # Change: write {/usr/local/lib,/opt,/var/lib}/${name}/{before/watch.sh,run-watch.sh}
  run write_file "${directory}/before/watch.sh" <"${SELF%/*}/watch.sh"
  write_watch_runner "${directory}/run-watch.sh"
  write_unit "${name}-watch.service" <<END
[Unit]
Description=Control Plane quorum and backup checks on ${HOST}

[Service]
Type=oneshot
ExecStart=/bin/bash ${directory}/run-watch.sh
TimeoutStartSec=2min
END
  write_unit "${name}-watch.timer" <<END
[Unit]
Description=Control Plane monitoring timer on ${HOST}

[Timer]
OnCalendar=minutely
AccuracySec=10s

[Install]
WantedBy=timers.target
END
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  # Change: systemctl enable --now ${name}-watch.timer (every minute, it writes plan.prom for node_exporter)
  run systemctl enable --now "${name}-watch.timer"
}

# It looks for node_exporter on every run, so that the two can be installed in either order.
write_watch_runner() {
  local path="$1"
  run write_file "${path}" <<'END'
# Writes metrics for node_exporter. Without node_exporter, the unit fails unless watch.sh reports OK.
watch="${0%/*}/before/watch.sh"
for directory in /var/lib/prometheus/node-exporter /var/lib/node_exporter{/textfile_collector,}; do
  if [[ ! -d "${directory}" ]]; then continue; fi
  metrics=$(bash "${watch}" --metrics) || { echo "${metrics}" && exit 1; }
  echo "${metrics}" >"${directory}/plan.new" && chmod 644 "${directory}/plan.new" || exit
  mv -fT "${directory}"/plan.{new,prom}
  exit
done
exec bash "${watch}"
END
}

remove_watch_timer() {
  local name="$1"
  # Change: systemctl disable --now ${name}-watch.timer
  if [[ -e "/etc/systemd/system/${name}-watch.timer" ]]; then run systemctl disable --now "${name}-watch.timer"; fi
  # Change: rm /etc/systemd/system/${name}-watch.{service,timer}
  run rm -f -- "/etc/systemd/system/${name}-watch."{service,timer}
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
