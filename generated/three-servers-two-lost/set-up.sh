#!/usr/bin/env bash
# set-up.sh: prepare this server of cluster acme for an incident
#
# Run it as root, or with sudo, on every server, and again with every new bundle. It verifies this copy of the bundle,
# and runs two of its scripts: install-timer schedules backups, rehearsals and monitoring and takes the first backup, and
# rehearse tests a recovery from that backup. Without --apply this is a dry run.
#
# Options:
#   --apply   make the changes
#   --verbose   print every command
#   --host HOST   which host this is, if several run on this machine
#
# Exit status: 0 the rehearsal passed, or this is a client host; 3 dry run passed; otherwise that of the failed script.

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

readonly CLUSTER='acme'
readonly RECOVERY_HOST='host-1'
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -A MACHINE_ID_OF=(['host-1']='' ['host-2']='' ['host-3']='')
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(['--apply']='' ['--verbose']='' ['--host']='HOST')

main() {
  local directory
  start_in_bundle "$@"
  if ! is_one_of "${HOST}" "${SERVERS[@]}"; then
    info "${HOST} is a client host, which needs only this copy of the bundle"
    report_other_timers none
    return
  fi
  directory=$(find_backup_scripts)
  run_backup_script "${directory}/install-timer-on-${HOST}.sh"
  run_backup_script "${directory}/rehearse-on-${HOST}.sh"
  info "Monitoring reports $(bash "${directory}/watch.sh" | sed 's/ |.*//' || true)"
  report_other_timers "plan-${CLUSTER}-${HOST}"
  info "${HOST} is set up. In an incident, start with: bash ${PWD@Q}/triage.sh"
}

# A pre-incident bundle has them in the directory of each possible recovery host.
find_backup_scripts() {
  local directory
  for directory in before "${HOST}/before" */before; do
    if [[ -f "${directory}/install-timer-on-${HOST}.sh" ]]; then
      echo "${directory}"
      return
    fi
  done
  die 78 "this copy of the bundle has no scripts for ${HOST}" "unpack ${HOST}'s own archive here"
}

# A bundle with another cluster name, host ID or mode leaves the earlier timers running their old scripts. They are
# recognized by this host's data directory, because several hosts may run on one machine.
report_other_timers() {
  local own_name="$1"
  local script name data_dir="${DATA_DIR_OF["${HOST}"]}"
  for script in {/usr/local/lib,/opt,/var/lib}/plan-*/before/snapshot-on-*.sh; do
    name="${script%/before/*}" name="${name##*/}"
    if [[ "${name}" != "${own_name}" ]] && grep -qsxF -- "readonly DATA_DIR=${data_dir@Q}" "${script}" \
      && [[ -e "/etc/systemd/system/timers.target.wants/${name}-snapshot.timer" ]]; then
      warn "the timers of an earlier bundle still run. To stop them: systemctl disable --now ${name}-{snapshot,rehearse,watch}.timer"
    fi
  done
}

# Exits unless the script has succeeded, so a dry run ends with the first one.
run_backup_script() {
  local script="$1"
  bash "${script}" ${OPTIONS[--apply]:+'--apply'} ${OPTIONS[--verbose]:+'--verbose'} </dev/null
}

# ---- functions

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, OPTIONS, PATH, PLAN_VERIFIED_TOOLS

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

has_moves() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host that has moved.
list_moves() {
  local host
  for host in $(printf '%s\n' "${!FORMER_ADDRESS_OF[@]}" | sort); do
    echo "${host} ${FORMER_ADDRESS_OF["${host}"]} ${ADDRESSES_OF["${host}"]%% *}"
  done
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

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: HOST, HOST_OF_SCRIPT, INCLUDED_HOSTS, LISTED_FILES

# == bundle.sh

# Reads the command line, enters this script's directory, verifies the files in it, and sets HOST.
start_in_bundle() {
  local changed command_line
  parse_options "$@"
  printf -v command_line ' %q' "$0" "$@"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash${command_line}"; fi
  require_no_busybox
  cd -- "${SELF%/*}/"
  if [[ -f SHA256SUMS ]] && ! changed=$(list_changed_files); then
    die 78 "files in this bundle have been changed or are incomplete: ${changed}" 'copy the reviewed bundle again'
  fi
  use_bundled_tools
  require_commands jq curl ip
  HOST="${OPTIONS[--host]:-}"
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_own_address; fi
  find_host
  if [[ -f SHA256SUMS ]]; then report_missing_scripts; fi
}

# This is no reason to refuse during an incident: the scripts that are needed now may all be here.
report_missing_scripts() {
  local missing
  load_bundle_contents
  missing=$(list_missing_files | grep -e "-on-${HOST}\.sh\$") || return 0
  warn "this copy of the bundle lacks ${missing//$'\n'/, }. Copy the reviewed bundle again if you can"
}

# Prints the files that do not match SHA256SUMS, and fails if there are any.
list_changed_files() { sha256sum --check --quiet --strict --ignore-missing SHA256SUMS 2>/dev/null; }

# Sets LISTED_FILES, HOST_OF_SCRIPT and INCLUDED_HOSTS. A file name does not tell its host, whose ID may contain -on-.
load_bundle_contents() {
  local plan scripts host path
  declare -gA HOST_OF_SCRIPT=() INCLUDED_HOSTS=()
  mapfile -t LISTED_FILES <SHA256SUMS
  LISTED_FILES=("${LISTED_FILES[@]#*  }")
  for plan in plan.json */plan.json; do
    if [[ ! -f "${plan}" ]]; then continue; fi
    scripts=$(list_planned_scripts "${plan}")
    while read -r host path && [[ -n "${path}" ]]; do
      path="${plan%plan.json}${path}"
      HOST_OF_SCRIPT["${path}"]="${host}"
      if [[ -e "${path}" ]]; then INCLUDED_HOSTS["${host}"]=1; fi
    done <<<"${scripts}"
  done
}

# Prints HOST PATH for each script of a plan. It reads the compiler's own layout, because a reviewer may not have jq.
list_planned_scripts() {
  local plan="$1"
  awk -F '"' '/^      "path": / { path = $4 } /^      "host": / && path != "" { print $4, path; path = "" }' "${plan}"
}

# A per-host archive leaves out all scripts of the other hosts, but never only some, and never those of every host.
is_host_left_out() {
  local host="$1"
  ((${#INCLUDED_HOSTS[@]} > 0)) && [[ -z "${INCLUDED_HOSTS["${host}"]:-}" ]]
}

is_per_host_archive() {
  local host
  for host in "${HOST_OF_SCRIPT[@]}"; do
    if is_host_left_out "${host}"; then return 0; fi
  done
  return 1
}

# Prints the listed files that this copy should have, but does not.
list_missing_files() {
  local path
  local document='^([^/]+)/(REVIEW\.md|RUNBOOK\.html|inventory\.json|review\.sh|before/(watch\.sh|alerts\.yml))$'
  for path in "${LISTED_FILES[@]}"; do
    if [[ -z "${path}" ]] || [[ -f "${path}" && ! -L "${path}" ]]; then continue; fi
    if [[ -e "${path}" || -L "${path}" ]]; then
      echo "${path}"
    elif [[ -n "${HOST_OF_SCRIPT["${path}"]:-}" ]]; then
      is_host_left_out "${HOST_OF_SCRIPT["${path}"]}" || echo "${path}"
    elif [[ "${path}" =~ ${document} ]]; then
      is_host_left_out "${BASH_REMATCH[1]}" || echo "${path}"
    elif [[ "${path##*/}" != 'REVIEW.html' ]] || ! is_per_host_archive; then
      echo "${path}"
    fi
  done
}

# == machine.sh

require_own_address() {
  local address="${OPTIONS[--address]}" translation
  if [[ -z "${HOST}" ]]; then die 64 '--address needs --host' 'add --host HOST, to say which host this machine is'; fi
  if ! is_own_address "${address}"; then
    translation=$(describe_declaring_translation "${address}")
    die 78 "this machine does not have the address ${address}" "give one of its own (ip -o address). ${translation}"
  fi
}

# Sets HOST to the host that this machine is, by machine ID or else by address. --host chooses among several.
find_host() {
  local matches translation
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    translation=$(describe_declaring_translation ADDRESS)
    die 78 'this machine has the address of no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. If this is one of them at a new address, add --host HOST --address ADDRESS. ${translation}"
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
  own=$(
    list_translated_addresses
    ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }'
  )
  for host in "${HOSTS[@]}"; do
    for address in ${ADDRESSES_OF["${host}"]}; do
      if get_ip_addresses "${address}" | grep -xF "${own}" >/dev/null; then echo "${host}"; fi &
    done
  done
  wait
)

set -euo pipefail
exec 3>&1
SELF=$(readlink -f -- "$0")
declare -A OPTIONS=()
main "$@"
