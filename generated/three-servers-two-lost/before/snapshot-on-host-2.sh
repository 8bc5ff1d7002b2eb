#!/usr/bin/env bash
# before/snapshot-on-host-2.sh: back up the running cluster on host-2 (step 1.1)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-2 (192.168.104.2).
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
# Changes, by step and line. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x> are known only at run time.
# Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   create_backup:
#     913   etcdctl snapshot save <file>  (for a new archive in plan-recovery/snapshots)
#   prune_backups:
#    1107 ! rm /data/pgedge/control-plane/plan-recovery/snapshots/<backup>  (beyond the newest 14, or 10% of the disk)

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly HOST='host-2'
declare ADDRESS='192.168.104.2'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-2'
declare API_URL='http://192.168.104.2:3000'
declare NEXT='keep a copy of the backup outside this cluster'
readonly CLUSTER='acme'
readonly RECOVERY_HOST='host-1'
readonly STACK='control-plane'
readonly STACK_FILE=''
readonly DEADLINE_ETCD='60'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
)
readonly -a BUNDLED_TOOLS=()
readonly IRREVERSIBLE='removing old backups.'
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
)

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
  step "1.1 Save and verify a backup in ${DATA_DIR}/plan-recovery/snapshots" create_backup
  step 'Keep the newest 14 backups, within 10% of their disk' prune_backups 14 10
  require_complete_backup "${MISSING:-}"
}

# ---- functions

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
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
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
    selected && sub(/^# +[0-9]+ /, "") && !seen[$0]++ { print $0 conditions }' "${script}"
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
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${host} ${FORMER_ADDRESS_OF["${host}"]} ${ADDRESSES_OF["${host}"]%% *}"
  done | sort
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

# Calls the Control Plane API: the limit in seconds, then curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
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

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
filter_tls_variables() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files in a Control Plane configuration file.
list_configured_files() {
  local config="$1"
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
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

# Prints the SHA-256 of a CA certificate. It identifies the cluster: the join token, stored in etcd, contains it.
get_ca_fingerprint() {
  local certificate="$1"
  openssl x509 -in "${certificate}" -outform der | sha256sum | cut -d ' ' -f 1
}

# Requires that this machine is HOST, and has the tools that every script needs.
require_this_machine() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_service_manager
  if ! has_address "${ADDRESS}"; then
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of its own (ip -o address)"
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

# For probes. Docker itself takes 20 s to give up on finding a leader.
docker_once() { with_timeout 30 'docker' "$@"; }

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

# Prints the archives that this host has written, newest first. They are ordered by the sequence number that ends
# their names, because the clock may have been wrong.
list_archives() {
  local file
  for file in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${file}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${file}"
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

# Prints the version of the Control Plane at an API URL, or "unknown".
get_api_version() {
  local url="$1"
  api_request 5 -f "${url}/v1/version" | jq -ner 'input.version | strings' 2>/dev/null || echo unknown
}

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

get_stack_file() { printf '%s\n' "${STACK_FILE:-${DATA_DIR}/plan-recovery/stack.yaml}"; }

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
  if [[ -n "${missing}" ]]; then
    die 1 "${BACKUP_FILE} is incomplete. Missing: ${missing}" \
      "supply what is missing or correct the inventory, then run: bash before/snapshot-on-${HOST}.sh --apply"
  fi
}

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

# Converts the output of "docker service inspect" to a stack file. It fails for services that use secrets or configs,
# which live in the Swarm and are lost with it. The Control Plane always runs as one replica on the host network.
render_stack_file() {
  jq -r --arg stack "${STACK}" '
    def quote: tojson | split("$") | join("$$");
    def field($indent; $name): values | select(. != [] and . != {}) | "\($indent)\($name): \(quote)";
    def list($indent; $name): select(length > 0) | "\($indent)\($name):", (.[] | "\($indent)  - \(quote)");
    def own_labels: (. // {}) | with_entries(select(.key | startswith("com.docker.stack.") | not));
    def volume: {type: .Type, source: .Source, target: .Target, read_only: .ReadOnly}
      + if .BindOptions.Propagation then {bind: {propagation: .BindOptions.Propagation}} else {} end
      | with_entries(select(.value != null));
    def service: .TaskTemplate.ContainerSpec as $container
      | if ($container.Secrets + $container.Configs | length) > 0 then error("secrets or configs") else . end
      | "  \(.Name | ltrimstr($stack + "_") | quote):",
        (.Labels."com.docker.stack.image" // $container.Image | field("    "; "image")),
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
      | add | field(""; "volumes"))'
}

# Prints a stack file for the services that are deployed now. Only a manager can do this.
export_stack_file() {
  local listing
  local -a services
  listing=$(docker_once service ls --quiet --filter "label=com.docker.stack.namespace=${STACK}") || return
  if [[ -z "${listing}" ]]; then return 1; fi
  mapfile -t services <<<"${listing}"
  docker_once service inspect "${services[@]}" | render_stack_file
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

# Prints the image, the variables and the mounted directories of the Control Plane's container, as JSON.
describe_service() {
  local container paths path docker_version
  local -a directories=()
  container=$(inspect_own_container 2>/dev/null) || container='{}'
  docker_version=$(docker_once info --format '{{json .}}' 2>/dev/null | jq -r '.ServerVersion // ""') || true
  paths=$(jq -r '.Mounts[]? | select(.Type != "volume" and .Destination != "/plan-recovery").Source' <<<"${container}")
  while IFS= read -r path; do
    if ! is_responding "${path}" || [[ -d "${path}" ]]; then directories+=("${path}"); fi
  done <<<"${paths}"
  jq --arg docker "${docker_version}" \
    '{image: .Config.Image, environment: (.Config.Env // []), directories: $ARGS.positional, tools: {$docker}}' \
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
  elif [[ -s "${expected}" ]]; then
    run cp -L -- "${expected}" "${target}"
  elif docker_once info --format '{{json .}}' 2>/dev/null \
    | jq -ne 'input.Swarm | .LocalNodeState == "active" and .ControlAvailable == false' >/dev/null 2>&1; then
    warn "this backup has no stack file, because a Swarm worker cannot export one: copy yours to ${expected}"
  else
    note_missing "${expected} (stack ${STACK} could not be exported instead)"
  fi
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
