#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# before/watch.sh: warn when quorum is at risk, or when a recovery would not be possible
#
# Cluster acme. Read-only. Run it every minute, as root, on every server. RUNBOOK.md has a cron line.
#
#   bash watch.sh             print one status line with performance data, as a Nagios plugin
#   bash watch.sh --metrics   print Prometheus metrics, for the rules in alerts.yml
#
# Exit status (with --metrics, 0 whenever metrics were printed):
#   0 OK
#   1 WARNING   one more failure would lose quorum; etcd uses 80% of its quota, or has a member that this bundle does
#               not know; a certificate expires within 30 days; no backup or off-host copy for 48 hours; no successful
#               rehearsal for 14 days; a database has one copy and no repository, or no recent backup in its repository;
#               a recovery is unfinished, or keeps a new database node closed to clients;
#               the stack file pins a node that no longer exists
#   2 CRITICAL  etcd has no leader or has raised an alarm; a recovery keeps a database node read-only;
#               a certificate expires within 7 days
#   3 UNKNOWN   a check was inconclusive

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" PLAN_SCRATCH="${PLAN_SCRATCH:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    PLAN_HEARTBEAT_FD="${PLAN_HEARTBEAT_FD:-}" PLAN_TERMINAL_RELAY="${PLAN_TERMINAL_RELAY:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

# ---- values
readonly CLUSTER='acme'
readonly -a ENDPOINTS=( # host, mode, service, address, API URL, etcd client URL, etcd peer URL, data directory
  'host-1 server control-plane_host-1 192.168.104.1 http://192.168.104.1:3000 https://192.168.104.1:2379 https://192.168.104.1:2380 /data/pgedge/control-plane'
  'host-2 server control-plane_host-2 192.168.104.2 http://192.168.104.2:3000 https://192.168.104.2:2379 https://192.168.104.2:2380 /data/pgedge/control-plane'
  'host-3 server control-plane_host-3 192.168.104.3 http://192.168.104.3:3000 https://192.168.104.3:2379 https://192.168.104.3:2380 /data/pgedge/control-plane'
)

readonly HOUR=3600 DAY=86400
readonly BACKUP_MAX_AGE=$((48 * HOUR))
readonly OK=0 WARNING=1 CRITICAL=2 UNKNOWN=3

# watch.sh uses neither jq nor the etcd tools. The bundle's copies of those tools must be checksummed before each use,
# and doing that every minute would be too costly.
main() {
  case "$*" in
    '' | --metrics) ;;
    --help)
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "$0"
      exit
      ;;
    *) exit_unknown "unknown argument $*. See watch.sh --help" ;;
  esac
  enter_own_data_dir
  load_etcd_member_health
  check_quorum
  check_membership
  export_cluster_identity
  export_bundle_digest
  check_etcd_alarms_and_quota
  check_for_unfinished_recovery
  check_blocked_promotions
  check_nodes_closed_to_clients
  check_etcd_certificates
  check_backup
  check_off_host_copy
  check_rehearsal
  check_host_failure_tolerance
  check_node_rebuild_blockers
  check_stack_node_constraints 'plan-recovery/stack.yaml'
  if [[ "$*" == '--metrics' ]]; then
    print_metrics
  else
    print_status_line
  fi
}

# ---- functions

# #### Core ############################################################################################################

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# #### Read-only #######################################################################################################

# ==== 1. Base =========================================================================================================

# == data-directory.sh

# Succeeds if any of the paths exists. An argument may be a glob pattern that has matched no file.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# == failures.sh
# Error handling. A failed query must never be mistaken for the answer "no". After such a failure, a function that
# prints a value returns an error, and a yes/no function aborts the script. Any function that is called from a
# condition must check the status of every command itself, because bash disables `set -e` there.

# Succeeds if an exit status is one that `die` uses (64 to 78), which means that the error has already been printed.
is_die_exit_status() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Succeeds if the last command exited with the given status. Otherwise returns that command's status.
has_exit_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# == file-checks.sh
# Checks files with programs such as openssl, and tells a bad file apart from a malfunction of the program.

# Runs openssl without the system's CAs. OpenSSL 3.0 would spend 60 ms on loading them, even to read one certificate.
call_openssl() { SSL_CERT_FILE=/dev/null openssl "$@"; }

# == files.sh
# Reads the attributes of files, and flushes them to disk, without touching any other file system.
#
# Problem: the outage may have made a network share unreachable, and every access to that share then blocks. In uutils
# (the Rust coreutils), `df`, `sync FILE` and older versions of `stat FILE` access every mounted file system.
# Rule: the scripts use these functions in place of those three commands.

# Prints attributes of a file, in a format of find -printf. Follows symbolic links.
get_file_attributes() {
  local format="$1" files=("${@:2}")
  find -L "${files[@]}" -maxdepth 0 -printf "${format}\n"
}

# Prints the Unix time at which a file was last modified.
get_modification_time() { get_file_attributes %Ts "$1"; }

# == heartbeat.sh
# Prints "Still working" whenever a script has printed nothing for a while, so that it does not appear to hang.

# Tells the process that prints "Still working" that the script has printed something, or is at a prompt.
notify_heartbeat() {
  local event="$1"
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then echo "${event}" >&"${PLAN_HEARTBEAT_FD}" || true; fi
} 2>/dev/null

# == json.sh

# Prints a line of JSON: an object with a string for each argument, which has the form NAME=VALUE. The JSON is built by
# hand, because starting jq would take longer than writing that line to disk.
format_json_object() {
  local field value json=''
  for field in "$@"; do
    value="${field#*=}"
    value="${value//\\/\\\\}"
    value="${value//\"/\\\"}"
    json+=",\"${field%%=*}\":\"${value//[[:cntrl:]]/ }\""
  done
  printf '{%s}\n' "${json#,}"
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

# Succeeds if an item is in a list. The list's items are separated by commas or white space.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# Calls a function for each item of a list, in parallel, and prints the outputs in the order of the list. The calls run
# as the stages of one pipeline. Fails if any call fails.
query_each_in_parallel() {
  local list="$1" ask=("${@:2}")
  local item others answer status=0
  read -r item others <<<"${list//$'\n'/ }"
  if [[ -z "${item}" ]]; then return 0; fi
  query_each_in_parallel "${others}" "${ask[@]}" | {
    answer=$("${ask[@]}" "${item}" </dev/null) || status=$?
    if ((status == 0)) && [[ -n "${answer}" ]]; then printf '%s\n' "${answer}"; fi
    cat && exit "${status}"
  }
}

# == network.sh

# Prints the IP addresses of a host name or address. Prints nothing if the name is unknown, or if no name server
# answers. Before testing whether a host is up, use look_up_host instead, which exits if no name server answers.
get_ip_addresses() {
  local address="$1"
  local entries not_found=2 timed_out=124
  if ! is_host_name "${address}"; then
    printf '%s\n' "${address}"
  elif entries=$(run_with_short_dns_timeout getent ahosts "${address}"); then
    awk '!seen[$1]++ { print $1 }' <<<"${entries}"
  else
    has_exit_status "${not_found}" || has_exit_status "${timed_out}"
  fi
}

# Prints the IP addresses of a host. Exits if no name server answers, because the host would wrongly appear to be down.
look_up_host() {
  local address="$1"
  local ip_addresses
  ip_addresses=$(get_ip_addresses "${address}") || return
  if [[ -z "${ip_addresses}" ]] && is_host_name "${address}" && ! is_name_unknown "${address}"; then
    die_timed_out "could not look up ${address}, because no name server has answered" \
      'correct /etc/resolv.conf, or list the hosts of the cluster in /etc/hosts, then run this script again'
  fi
  printf '%s' "${ip_addresses}"
}

# Runs a program that looks up a host name. The outage may have taken down a name server too, so the resolver is told to
# try the next name server after 1 s instead of 5 s.
run_with_short_dns_timeout() {
  local seconds=$((${WAIT_FACTOR:-1} < 5 ? ${WAIT_FACTOR:-1} : 5))
  RES_OPTIONS="attempts:5 timeout:${seconds}" with_timeout 30 "$@"
}

# Succeeds if an address is a DNS name rather than an IP address.
is_host_name() {
  local address="$1"
  [[ ! "${address}" =~ ^[0-9.]*$|: ]]
}

# Succeeds if the resolver says that a host name does not exist. getent cannot tell an unknown name from a dead name
# server. So this tries to connect with bash instead, whose error message gives the reason.
is_name_unknown() {
  local name="$1"
  local error
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(run_with_short_dns_timeout bash -c '</dev/tcp/"$0"/"$1"' "${name}" 0 2>&1) || true
  [[ "${error}" =~ 'Name or service not known'|'No address associated' ]]
}

# Calls curl without a proxy or configuration file. The last argument is the URL. A host name is looked up first, so that
# a slow name server does not use up the time for the request.
http_request() {
  local seconds="$1" first_option="$2" ca_file="${3:-}" url="${*: -1}"
  local name port ip_addresses factor="${WAIT_FACTOR:-1}"
  local -a resolved=()
  # A new machine has no CA file yet. Return curl's status 77 (cannot read the CA file) here, because recent versions of
  # curl would report a usage error instead.
  if [[ "${first_option}" == '--cacert' && ! -e "${ca_file}" ]]; then return 77; fi
  if [[ "${url}" =~ ^https?://([^/:]+):([0-9]+) ]]; then name="${BASH_REMATCH[1]}" port="${BASH_REMATCH[2]}"; fi
  if is_host_name "${name:-}"; then
    ip_addresses=$(look_up_host "${name}" | sed '/:/ s/.*/[&]/' | paste -sd ,) || return
    if [[ -n "${ip_addresses}" ]]; then resolved=(--resolve "${name}:${port}:${ip_addresses}"); fi
  fi
  with_timeout "$((seconds + 3))" curl -q -s --globoff --noproxy '*' --connect-timeout "$((3 * factor))" \
    --max-time "$((seconds * factor))" "${resolved[@]}" "${@:2}"
}

# == output.sh

# Prints a message with the time. It goes to descriptor 3, so that $(...) never captures it. Write errors are ignored.
print_line() {
  local text="$1"
  if has_session_dropped; then return 0; fi
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
  notify_heartbeat output
} 2>/dev/null

# Writes a line to the log file only.
log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${LOG_NAME:-${SELF##*/}}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

# Prints a message for the operator, and logs it.
info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

# Succeeds if recover.sh has started this script. recover.sh collects this script's reports on descriptor 8.
is_run_by_recover_sh() { [[ -n "${PLAN_GUIDED:-}" ]]; }

# Succeeds if this is a dry run for recover.sh --status, which prints any error itself, and needs no headings.
is_run_for_status() { [[ "${PLAN_GUIDED:-}" == 'brief-status' ]]; }

# Passes a report to recover.sh, as a line of JSON, for its prompts and its final summary. Each further argument is
# NAME=VALUE. Does nothing without recover.sh.
add_to_summary() {
  local kind="$1" fields=("${@:2}")
  if is_run_by_recover_sh; then format_json_object kind="${kind}" "${fields[@]}" >&8 || true; fi
} 2>/dev/null

# Prints an error and its fix, then exits. Status 1 is replaced by 70, which tells a parent shell that the error has
# already been printed. The script's exit trap turns 70 back into 1.
die() {
  local status="$1" problem="$2" fix="$3"
  report_error "${problem}" "${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# Prints an error and its fix, and also saves them separately for recover.sh, the event log and triage.sh to read.
report_error() {
  local problem="${1//$'\n'/ }" fix="$2"
  if ! is_run_for_status; then
    info "ERROR: ${problem}"
    info "Fix: ${fix}"
  fi
  add_to_summary error text="${problem}" fix="${fix}"
  printf '%s\n' "${problem}" 2>/dev/null >>"${ERROR_FILE:-/dev/null}" || true
  printf '%s\n' "${fix}" 2>/dev/null >>"${FIX_FILE:-/dev/null}" || true
}

# == sudo.sh

# Copies a message from standard input. If the operator used sudo, puts sudo before each command that needs root, ready
# to paste. Error and progress lines stay unchanged, because the commands in them are not meant to be run.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |kill [0-9]|ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_command_pattern)" || return
  commands+='|chmod [0-7]|install -D |mv /|rm -r?f |tar -x|tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    # Temporarily replace the spaces in quoted paths, so that no part of a path is mistaken for a command.
    sed -E -e ':hide' -e "s|( '/[^' ]*) ([^']*')|\\1\\x01\\2|; t hide" \
      -e "/^(ERROR|Retrying|Waiting)/! s#(^|[ (\"])(sudo )?(${commands})#\\1sudo \\3#g" -e 's/\x01/ /g'
  fi
}

# == swarm/sudo.sh

# Prints a regex for the commands that manage services. Advice to the operator shows such commands with sudo.
get_service_command_pattern() {
  printf '%s\n' 'systemctl |docker (config|exec|info|kill|load|login|logs|network|node|pull|rmi|secret|service|stack|swarm|tag)\b'
}

# == terminal.sh
# Notices that the operator's SSH session has dropped.
#
# Problem: sudo runs a command on a terminal of its own, and copies the output to the operator's terminal. After the
# session has dropped, sudo-rs keeps its own terminal open, but stops reading it. A prompt then never sees end of file,
# and a script blocks forever once it has printed about 20 KB.
# Rule: once sudo has lost the operator's terminal, a script stops printing, and cancels any prompt. The log still gets
# every line.

# Succeeds if the operator's SSH session has dropped. In that case, sudo has exited or has lost its terminal.
has_session_dropped() {
  local terminal
  if [[ -z "${PLAN_TERMINAL_RELAY:-}" ]]; then return 1; fi
  ! read_process_status "${PLAN_TERMINAL_RELAY}" _ terminal || ((terminal == 0))
}

# Reads a process's parent PID and terminal number (0 if it has no terminal) into the named variables. Fails if the
# process does not exist.
read_process_status() {
  local pid="$1" parent_variable="$2" terminal_variable="$3"
  local line
  read -r line <"/proc/${pid}/stat" && read -r _ "${parent_variable?}" _ _ "${terminal_variable?}" _ <<<"${line##*) }"
} 2>/dev/null

# == time.sh

# Runs a program with a time limit in seconds, such as 1.3, and returns 124 if the limit is reached. No other function
# calls `timeout`. The program gets its own process group, so it survives the SIGHUP of a dropped SSH session. It runs
# in the background, because bash would delay the handling of Ctrl-C during a foreground command.
with_timeout() {
  local seconds="$1"
  local tenths started ended status=0
  if [[ "${seconds}" != *.* ]]; then seconds+='.0'; fi
  tenths=$((10#${seconds/./} * ${WAIT_FACTOR:-1}))
  read -r started _ </proc/uptime
  timeout -k 3 "$((tenths / 10)).$((tenths % 10))" "${@:2}" <&0 &
  # The exit trap does not stop a subshell's background jobs, so forward signals to the program here.
  if ((BASHPID != $$)); then trap stop_latest_job_and_exit INT TERM; fi
  wait "$!" || status=$?
  # Some versions of `timeout` report a timeout as 125 or 137. Those have other causes too, so check the elapsed time.
  if ((status == 125 || status == 137)); then
    read -r ended _ </proc/uptime
    if ((10#${ended/./} - 10#${started/./} >= tenths * 10)); then status=124; fi
  fi
  if is_die_exit_status "${status}"; then status=63; fi # statuses 64 to 78 are reserved for `die`
  return "${status}"
}

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: RECORDED
# State in $RUN_DIR: before, id, steps, undone

# == earlier/state.sh
# Presents the state that earlier releases of plan have left on a host in today's formats. The files themselves stay as
# they are, because read-only scripts need these answers too.

# Earlier releases left one file for each step, such as 05-remove-host-2-on-host-1.sh.done. Adds those steps to RECORDED.
load_steps_of_earlier_release() {
  local file name
  local -A new_name_of=([clear]='client-clear' [restart]='client-restart' ['start-clients']='clients'
    [returned]='reattach' [closed]='verify')
  for file in "${RUN_DIR}"/{*.sh.done,started,cleared,joining,returned,closed,superseded,quorum-intact} \
    "${RUN_DIR}"/{new-machine,new-node,deploying,from-backup}; do
    if [[ ! -e "${file}" ]]; then continue; fi
    name="${file##*/}"
    if [[ "${name}" =~ ^([0-9]+-)?(.+)-on-"${HOST:-}"\.sh\.done$ ]]; then name="${BASH_REMATCH[2]}"; fi
    RECORDED["${new_name_of["${name}"]:-${name}}"]=$(get_modification_time "${file}") || return
  done
  if [[ "${RUN_DIR##*/}" == *.undone* ]]; then RECORDED[undo]=0; fi # a rollback renamed the whole directory
}

# == progress.sh
# Works out how far a recovery has come on this host, from its record of finished steps.
# Two facts count even if the record lacks them: the original data has been set aside, and the start guard is open. A
# power cut can come between a change and its line in the record, and the record may have been deleted by accident.

# Prints the state of the recovery in a directory. That is its stage (see get_recovery_stage), or one of these:
#   quorum-intact   the recovery only replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED['quorum-intact']:-}" ]]; then
    echo quorum-intact
  elif [[ -n "${RECORDED[superseded]:-}" ]]; then
    echo superseded
  elif [[ -n "${RECORDED[undo]:-}" ]]; then
    echo rolled-back
  elif [[ -e "${RUN_DIR}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${RUN_DIR}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was rolled back or superseded.
#   on the recovery host   none, begun, restored, started (the restored cluster may have accepted writes), finished
#   on any other host      none, begun, cleared (the host has set its old etcd data aside), rejoined
get_recovery_stage() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED[verify]:-}" ]]; then
    echo finished
  elif [[ -n "${RECORDED[started]:-}${RECORDED[start]:-}" ]] || has_allowed_restored_etcd_start "${RUN_DIR}"; then
    echo started
  elif [[ -n "${RECORDED[reattach]:-}${RECORDED[join]:-}" ]] \
    || [[ -n "${RECORDED['client-clear']:-}${RECORDED['client-restart']:-}" ]]; then
    echo rejoined
  elif [[ -n "${RECORDED[cleared]:-}" ]]; then
    echo cleared
  elif [[ -n "${RECORDED[restore]:-}${RECORDED[rewrite]:-}" || -e "${RUN_DIR}/before/etcd" ]]; then
    echo restored
  elif [[ -n "${RECORDED[prepare]:-}" ]] || has_any_file "${RUN_DIR}"/{id,before}; then
    echo begun
  else
    echo none
  fi
}

# Succeeds if this is the recovery host, and phase 4 has allowed its Control Plane to start. Two things must exist:
#   joined/RECOVERY_ID   the directory that the start guard requires. Phase 4 creates it, but so does a rejoining host
#   source               a file that only the recovery host has
has_allowed_restored_etcd_start() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Prints the directory of the latest recovery under plan-recovery/, whichever bundle began it, or nothing. Recoveries
# are compared by modification time, because their numbers restart at 1 on a rebuilt recovery host.
get_current_recovery_dir() {
  local parent="$1"
  local RUN_DIR current=''
  local -A RECORDED
  for RUN_DIR in "${parent}"/*-[0-9]*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ ! -e "${RUN_DIR}/id" ]]; then continue; fi
    load_step_record || return
    if [[ -n "${RECORDED[superseded]:-}" ]]; then continue; fi
    if [[ -z "${current}" || "${RUN_DIR}/id" -nt "${current}/id" ]]; then current="${RUN_DIR}"; fi
  done
  printf '%s\n' "${current}"
}

# == steps.sh
# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Reads the record in RUN_DIR into RECORDED, which maps each step to `TIME [RESULT]`. The caller declares that array.
load_step_record() {
  local name='' entry
  RECORDED=()
  load_steps_of_earlier_release || return
  if [[ ! -e "${RUN_DIR}/steps" ]]; then return 0; fi
  # bash takes a read error for the end of the file, so cat has to tell the two apart.
  if ! read -r _ 2>/dev/null <"${RUN_DIR}/steps"; then cat -- "${RUN_DIR}/steps" >/dev/null || return; fi
  while read -r name entry || [[ -n "${name}" ]]; do
    case "${entry}" in
      '') ;; # a power cut has torn this line
      [0-9]*) RECORDED["${name}"]="${entry}" ;;
      *) RECORDED["${name}"]='' ;;
    esac
  done <"${RUN_DIR}/steps"
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.

# == share.sh
# Detects a network share that hangs. Backups may be on such a share, and the outage may have taken it down too.

# Fails if the file system of a path does not answer within 3 s. Check this before using a path on a share, where an
# access could block forever. The path need not exist. The test reads the file system's statistics, because those are
# never cached.
is_file_system_responding() {
  local path="$1"
  local status=0 timed_out=124
  with_timeout 3 stat -f -- "${path}" || status="$?"
  ((status != timed_out))
} >/dev/null 2>&1

# ==== 19. Backup ======================================================================================================
# Before an incident: takes backups of the Control Plane's state, copies them off the host, and rehearses a recovery.

# == bundle-digest.sh
# Tells which bundle the backup and monitoring scripts came from. This also works for the copies that the timers run.

# Prints the bundle's digest, which is the SHA-256 of its SHA256SUMS. The digest is the same on every host, and also
# appears at the end of REVIEW.html. Fails if the backup, rehearsal or monitoring script does not match SHA256SUMS,
# because an edited or partly replaced set of scripts belongs to no bundle.
get_bundle_digest() {
  local bundle="${SELF%/*}/.."
  local checksums line
  checksums=$(cd -- "${bundle}" && sha256sum SHA256SUMS before/{backup,rehearse,watch}.sh 2>/dev/null) || return
  while read -r line; do
    if [[ "${line}" == *'  before/'* && "$(<"${bundle}/SHA256SUMS")" != *"${line}"* ]]; then return 1; fi
  done <<<"${checksums}"
  echo "${checksums%% *}"
}

# ==== 24. Monitoring ==================================================================================================
# Observes the hosts and the cluster, and changes neither. triage.sh reports their state after an incident, and watch.sh
# warns of problems before an incident.
#
# Sets: HEALTH, HEALTHY_URL, HOST, LOCAL_CLUSTER_ID, MESSAGES, METRIC_NAMES, PERFORMANCE_DATA, SAMPLES_OF,
#   UNKNOWN_MEMBERS, VOTERS
# State in plan-recovery/, on disk or in etcd: closed, exposure, holds, log, obstacles, snapshots

# == watch/etcd.sh
# The etcd checks of watch.sh.

# Sends an HTTP request to an etcd member. It uses only the client certificate and no login, so it works without quorum.
fetch_from_member() {
  http_request 2 --cacert certificates/ca.crt --cert certificates/etcd-user.crt --key certificates/etcd-user.key \
    --http1.1 "$@"
} 3>/dev/null

# Prints healthy, no-leader, down (no TLS handshake) or unknown.
probe_health() {
  local url="$1" response
  response=$(fetch_from_member -w ' %{time_appconnect}' "${url}/health?exclude=NOSPACE&exclude=CORRUPT")
  case "${response}" in
    '{"health":"true"'*) echo healthy ;;
    *'"reason":"RAFT NO LEADER"'*) echo no-leader ;;
    ' 0.000000') echo down ;;
    *) echo unknown ;;
  esac
}

# Prints a line HOST HEALTH CLIENT_URL PEER_URL for each address of each server. Each member is probed directly, because
# the other members still report it as active for minutes after it has lost power.
probe_all_members() { query_each_in_parallel "${!ENDPOINTS[*]}" probe_endpoint; }

# Probes the etcd member at one entry of ENDPOINTS, and prints HOST HEALTH CLIENT_URL PEER_URL.
probe_endpoint() {
  local index="$1"
  local host mode client_url peer_url state
  read -r host mode _ _ _ client_url peer_url _ <<<"${ENDPOINTS[index]}"
  if [[ "${mode}" == 'client' ]]; then return 0; fi
  state=$(probe_health "${client_url}") && echo "${host} ${state} ${client_url} ${peer_url}"
}

# Probes the etcd members, and sets HEALTH, VOTERS, UNKNOWN_MEMBERS and HEALTHY_URL (a healthy member's client URL).
# Prefers the member list of this host's etcd, if healthy: in a split brain, the others may belong to another cluster.
# Sets LOCAL_CLUSTER_ID only if the list has come from this host's etcd.
load_etcd_member_health() {
  local results host state client_url peer_url response members
  local -a local_peers=() healthy_peers=() other_peers=()
  local -A rank=([down]=0 [unknown]=1 ['no-leader']=2 [healthy]=3)
  results=$(probe_all_members)
  while read -r host state client_url peer_url; do
    if ((${rank["${state}"]} >= ${rank["${HEALTH["${host}"]:-down}"]})); then
      HEALTH["${host}"]="${state}"
    fi
    if [[ "${state}" == 'healthy' && "${host}" == "${HOST}" ]]; then
      local_peers+=("${peer_url}")
      HEALTHY_URL="${client_url}"
    elif [[ "${state}" == 'healthy' ]]; then
      healthy_peers+=("${peer_url}")
      HEALTHY_URL="${HEALTHY_URL:-${client_url}}"
    else
      other_peers+=("${peer_url}")
    fi
  done <<<"${results}"
  for peer_url in "${local_peers[@]}" "${healthy_peers[@]}" "${other_peers[@]}"; do
    response=$(fetch_from_member --include "${peer_url}/members") || continue
    members="${response##*$'\r\n'}" # the body follows the last header
    if [[ "${members}" != '[{'*'}]' ]]; then continue; fi
    if is_one_of "${peer_url}" "${local_peers[@]}" && [[ "${response,,}" =~ x-etcd-cluster-id:\ ([0-9a-f]+) ]]; then
      LOCAL_CLUSTER_ID="${BASH_REMATCH[1]}"
    fi
    load_member_list "${members}"
    return
  done
}

# Sets VOTERS and UNKNOWN_MEMBERS from etcd's member list, a JSON array of flat objects. Also probes the health of each
# member that is not in the inventory, because its vote counts too.
load_member_list() {
  local list="$1" member name
  local -a members
  IFS='}' read -ra members <<<"${list%]}"
  for member in "${members[@]}"; do
    name='(unstarted)'
    if [[ "${member}" =~ \"name\":\"([^\"]+)\" ]]; then
      name="${BASH_REMATCH[1]}"
    fi
    if [[ "${member}" != *'"isLearner":true'* ]]; then
      VOTERS+=("${name}")
    fi
    if [[ -z "${HEALTH["${name}"]:-}" ]]; then
      UNKNOWN_MEMBERS+=("${name}")
      if [[ "${member}" =~ \"clientURLs\":\[\"(https://[^\"]+)\" ]]; then
        HEALTH["${name}"]=$(probe_health "${BASH_REMATCH[1]}")
      fi
    fi
  done
}

# Prints 1 if etcd has a leader, 0 if it has none, or unknown.
probe_has_leader() {
  local quorum="$1" state row host mode peer_url
  local -A states=() running=()
  for state in "${HEALTH[@]}"; do
    states["${state}"]='yes'
  done
  if [[ -n "${states[healthy]:-}" ]]; then
    echo 1
  elif [[ -n "${states['no-leader']:-}" ]]; then
    echo 0
  elif [[ -n "${states[unknown]:-}" ]] || ((${#VOTERS[@]} == 0)); then
    echo unknown
  else
    # No client port answers, so count the members that answer on their peer port. A member that has restarted without a
    # leader answers only there. If fewer than a quorum answer, there can be no leader.
    for row in "${ENDPOINTS[@]}"; do
      read -r host mode _ _ _ _ peer_url _ <<<"${row}"
      if [[ "${mode}" == 'server' ]] && fetch_from_member "${peer_url}/members" >/dev/null; then
        running["${host}"]='yes'
      fi
    done
    if ((${#running[@]} < quorum)); then echo 0; else echo unknown; fi
  fi
}

check_quorum() {
  local voters="${#VOTERS[@]}" quorum leader name healthy=0 tolerated
  quorum=$((voters / 2 + 1))
  leader=$(probe_has_leader "${quorum}")
  if [[ "${leader}" != 'unknown' ]]; then
    add_metric etcd_has_leader "${leader}" 'Whether etcd has a leader.'
  fi
  if ((voters > 0)); then
    add_metric etcd_voters "${voters}" 'Number of voting members.'
    add_metric etcd_voters_needed "${quorum}" 'Number of voting members required for quorum.'
    PERFORMANCE_DATA+=" voters=${voters} needed=${quorum}"
  fi
  if [[ "${leader}" == 0 ]]; then
    add_check_result "${CRITICAL}" 'etcd has no leader: run triage.sh'
    return
  elif [[ "${leader}" == 'unknown' ]] || ((voters == 0)); then
    add_check_result "${UNKNOWN}" 'could not determine the state of etcd: run triage.sh'
    return
  fi
  for name in "${VOTERS[@]}"; do
    if [[ "${HEALTH["${name}"]:-}" == 'healthy' ]]; then
      healthy=$((healthy + 1))
    fi
  done
  tolerated=$((healthy > quorum ? healthy - quorum : 0))
  add_metric etcd_losses_tolerated "${tolerated}" 'Number of further member failures that quorum would survive.'
  PERFORMANCE_DATA+=" tolerated=${tolerated}"
  if ((tolerated > 0)); then
    add_check_result "${OK}" "${healthy} of ${voters} voters healthy"
  else
    add_check_result "${WARNING}" "${healthy} of ${voters} voters healthy, one more failure would lose quorum"
  fi
}

# Warns about etcd members that the inventory does not list as servers.
check_membership() {
  if ((${#VOTERS[@]} == 0)); then return 0; fi # check_quorum has already reported the failure
  add_metric etcd_unknown_members "${#UNKNOWN_MEMBERS[@]}" 'Number of members that are not servers in this bundle.'
  if ((${#UNKNOWN_MEMBERS[@]} > 0)); then
    add_check_result "${WARNING}" "etcd members unknown to this bundle (${UNKNOWN_MEMBERS[*]}): update the inventory and recompile"
  fi
}

# Exports the local member's cluster ID and voting members, so that Prometheus can detect a split brain by comparing the
# servers. This script cannot compare them itself, because the two clusters may be cut off from each other.
# The ID alone is not enough, because it can survive --force-new-cluster or a manual snapshot restore. A leader election
# changes neither value. A member without a leader exports nothing, because it accepts no writes.
export_cluster_identity() {
  local IFS=','
  if [[ "${HEALTH["${HOST}"]:-}" != 'healthy' ]]; then return 0; fi
  if [[ -n "${LOCAL_CLUSTER_ID}" ]]; then
    add_metric etcd_cluster_info 1 'The cluster of the local etcd member, while that member has a leader.' \
      "etcd_cluster_id=\"${LOCAL_CLUSTER_ID}\",voters=\"${VOTERS[*]}\""
  else
    add_check_result "${UNKNOWN}" 'could not read the cluster ID of the local etcd member'
  fi
}

# Checks etcd's alarms and quota. During an alarm, etcd rejects writes but keeps its leader, so the quorum check would
# not notice.
check_etcd_alarms_and_quota() {
  local response alarm_help='Whether etcd has raised an alarm.' size quota percent
  if [[ -z "${HEALTHY_URL}" ]]; then return 0; fi # check_quorum has already reported the failure
  response=$(fetch_from_member "${HEALTHY_URL}/health?serializable=true")
  if [[ "${response}" =~ \"reason\":\"ALARM\ ([A-Z]+) ]]; then
    add_check_result "${CRITICAL}" "etcd has raised the ${BASH_REMATCH[1]} alarm and rejects writes"
    add_metric etcd_alarm_active 1 "${alarm_help}"
  elif [[ "${response}" == '{"health":"true"'* ]]; then
    add_metric etcd_alarm_active 0 "${alarm_help}"
  else
    add_check_result "${UNKNOWN}" 'could not read the etcd alarms'
  fi

  response=$(fetch_from_member "${HEALTHY_URL}/metrics" | awk '
    $1 == "etcd_mvcc_db_total_size_in_bytes" { size = $2 }
    $1 == "etcd_server_quota_backend_bytes" { quota = $2 }
    END { if (size > 0 && quota > 0) printf "%.0f %.0f", size, quota }')
  if [[ -z "${response}" ]]; then
    add_check_result "${UNKNOWN}" 'could not read the etcd quota'
    return
  fi
  read -r size quota <<<"${response}"
  percent=$((size * 100 / quota))
  add_metric etcd_database_bytes "${size}" 'Size of the etcd database.'
  add_metric etcd_quota_bytes "${quota}" 'Size at which etcd stops accepting writes.'
  PERFORMANCE_DATA+=" quota_used=${percent}%"
  if ((percent >= 80)); then
    add_check_result "${WARNING}" "etcd uses ${percent}% of its quota: defragment it"
  fi
}

# == watch/exposure.sh
# Reports how many host failures would cost quorum, stop a database's writes or destroy its last copy. The numbers come
# from a file that the last rehearsal has written.

check_host_failure_tolerance() {
  local kind name read_only last_copy off_host age
  if [[ ! -r plan-recovery/exposure ]]; then return 0; fi # check_rehearsal warns if no rehearsal has run
  while read -r kind name read_only last_copy off_host age; do
    if [[ "${kind}" == 'database' ]]; then
      check_database_failure_tolerance "${name}" "${read_only}" "${last_copy}" "${off_host}" "${age}"
    else
      add_metric losses_to_lose_quorum "${read_only}" 'Fewest hosts whose loss ends the quorum.' "quorum=\"${name,,}\""
    fi
  done <plan-recovery/exposure
}

check_database_failure_tolerance() {
  local database="$1" read_only="$2" last_copy="$3" off_host="$4" age="$5"
  local label="database=\"${database}\"" help='Whether the database has a pgBackRest repository outside its own hosts.'
  add_metric database_losses_to_read_only "${read_only}" 'Fewest hosts whose loss stops all writes.' "${label}"
  add_metric database_losses_to_last_copy "${last_copy}" 'Fewest hosts whose loss takes every instance.' "${label}"
  if [[ "${off_host}" == 'no' ]]; then
    add_metric database_off_host_repository 0 "${help}" "${label}"
    if ((last_copy <= 1)); then add_check_result "${WARNING}" "database ${database} has only one copy of its data and no off-host repository"; fi
    return
  elif [[ "${off_host}" == 'yes' ]]; then
    add_metric database_off_host_repository 1 "${help}" "${label}"
  fi
  if [[ "${age}" =~ ^[0-9]+$ ]]; then
    add_metric database_backup_age_seconds "${age}" 'Age of the newest backup, at the last rehearsal.' "${label}"
  fi
  if [[ "${off_host}" == 'yes' ]] && { [[ ! "${age}" =~ ^[0-9]+$ ]] || ((age > 8 * DAY)); }; then
    add_check_result "${WARNING}" "the last rehearsal found no backup of database ${database} from the 8 days before it"
  fi
}

# Warns about each database that could not get a lost node back as a new copy. Reads two counts that the last rehearsal
# has saved for each database: `blocking` problems prevent a copy, and `all` also includes those that only might.
check_node_rebuild_blockers() {
  local database blocking all
  if [[ ! -r plan-recovery/obstacles ]]; then return 0; fi
  while read -r database blocking all; do
    add_metric database_rebuild_obstacles "${blocking}" 'What keeps a lost node from being rebuilt.' "database=\"${database}\""
    add_metric database_rebuild_risks "$((all - blocking))" 'What may make a rebuild fail.' "database=\"${database}\""
    if ((blocking > 0)); then
      add_check_result "${WARNING}" "a lost node of database ${database} could not be rebuilt: the output of the rehearsal says why"
    fi
  done <plan-recovery/obstacles
}

# == watch/host.sh
# The checks of watch.sh on the local host: bundle, certificates, backups, recoveries and service configuration.

# Finds out which host this is, sets HOST, and changes to its data directory. The host is recognized by its etcd user
# name, "host-" plus its ID, in the Control Plane's generated.config.json.
enter_own_data_dir() {
  local row host data_dir config
  for row in "${ENDPOINTS[@]}"; do
    read -r host _ _ _ _ _ _ data_dir <<<"${row}"
    if [[ ! -r "${data_dir}/generated.config.json" ]]; then continue; fi
    read -rd '' config <"${data_dir}/generated.config.json"
    if [[ "${config}" == *"\"host-${host}\""* ]] && cd -- "${data_dir}"; then
      HOST="${host}"
      return
    fi
  done
  exit_unknown "cannot read a data directory of cluster ${CLUSTER}. Run this as root on one of its servers"
}

# Adds a metric with the digest of this script's bundle, so that Prometheus can compare the servers' bundles. An unknown
# digest causes no warning, because this script may have been copied out of the bundle to serve as a Nagios plugin.
export_bundle_digest() {
  local digest
  digest=$(get_bundle_digest) || digest='unknown'
  add_metric bundle_info 1 'The bundle that the monitoring and backup scripts on this host came from.' \
    "digest=\"${digest:0:12}\""
}

# Prints the earliest expiry of the given certificates, in epoch seconds. If a certificate is unreadable, prints that
# file's path instead, and fails.
get_earliest_expiry() {
  local file not_after month day clock year timestamp expiry earliest=''
  local -A months=([Jan]=1 [Feb]=2 [Mar]=3 [Apr]=4 [May]=5 [Jun]=6 [Jul]=7 [Aug]=8 [Sep]=9 [Oct]=10 [Nov]=11 [Dec]=12)
  for file in "$@"; do
    if ! not_after=$(call_openssl x509 -noout -enddate -in "${file}" 2>/dev/null); then
      printf '%s\n' "${file}"
      return 1
    fi
    # Convert the time to ISO 8601, because the date command of uutils (Rust coreutils) cannot read openssl's format.
    read -r month day clock year _ <<<"${not_after#notAfter=}"
    printf -v timestamp '%s-%02d-%02dT%sZ' "${year}" "${months["${month}"]}" "${day#0}" "${clock}"
    expiry=$(date -u -d "${timestamp}" +%s) || return
    if [[ -z "${earliest}" ]] || ((expiry < earliest)); then
      earliest="${expiry}"
    fi
  done
  echo "${earliest}"
}

# Checks when the given certificate files expire. The result is a warning within 30 days, and critical within 7.
check_certificate_expiry() {
  local kind="$1" metric="$2" expiry days remaining
  shift 2
  if ! expiry=$(get_earliest_expiry "$@"); then
    add_check_result "${UNKNOWN}" "could not read an ${kind} certificate${expiry:+ (${expiry})}"
    return
  fi
  days=$(((expiry - NOW) / DAY))
  add_metric "${metric}_expiry_timestamp_seconds" "${expiry}" "When the first ${kind} certificate on this host expires."
  PERFORMANCE_DATA+=" ${metric}_days=${days}"
  if ((expiry <= NOW)); then
    add_check_result "${CRITICAL}" "an ${kind} certificate has expired"
  else
    remaining=$(format_count "${days}" day)
    add_check_result "$((days < 7 ? CRITICAL : days < 30 ? WARNING : OK))" "an ${kind} certificate expires in ${remaining}"
  fi
}

check_etcd_certificates() {
  check_certificate_expiry etcd certificate certificates/*.crt
}

# Prints a field of a status file in plan-recovery/, where backups and rehearsals record their last result.
get_status_field() {
  local file="plan-recovery/$1" field="$2" key value
  if [[ ! -r "${file}" ]]; then return 1; fi
  while read -r key value; do
    if [[ "${key}" == "${field}" ]]; then
      printf '%s\n' "${value}"
      return
    fi
  done <"${file}"
  return 1
}

# Warns if an event, such as the last backup, is missing or too old. A timestamp in the future also causes a warning,
# because it would keep looking recent.
check_event_is_recent() {
  local subject="$1" metric="$2" timestamp="$3" max_age="$4" age elapsed
  if [[ ! "${timestamp}" =~ ^[1-9][0-9]*$ ]]; then
    add_check_result "${WARNING}" "no ${subject} found"
    return
  elif ((timestamp > NOW + 300)); then
    add_check_result "${WARNING}" "the last ${subject} is dated in the future: check the clock"
    return
  fi
  age=$((NOW - timestamp))
  if ((age < 2 * DAY)); then
    elapsed=$(format_count "$((age / HOUR))" hour)
  else
    elapsed="$((age / DAY)) days"
  fi
  add_metric "${metric}_timestamp_seconds" "${timestamp}" "Time of the last ${subject} on this host."
  PERFORMANCE_DATA+=" ${metric}_age=${age}s"
  add_check_result "$((age >= max_age ? WARNING : OK))" "last ${subject} ${elapsed} ago"
}

# Warns if this host's last backup is missing, incomplete or too old.
check_backup() {
  local file candidate timestamp='' completeness='no' problem='the last backup is incomplete: see plan-recovery/log'
  if ! is_file_system_responding plan-recovery/snapshots; then
    add_check_result "${UNKNOWN}" "the file system of ${PWD}/plan-recovery/snapshots does not respond"
    return
  elif file=$(get_status_field backup file); then
    if [[ -f "${file}" ]]; then
      timestamp=$(get_status_field backup time)
    fi
    completeness=$(get_status_field backup complete)
  else
    # Without a status file, look for the plain etcd snapshots that earlier releases of plan saved as backups.
    for candidate in plan-recovery/snapshots/*.db; do
      if [[ "${candidate}" -nt "${file}" ]]; then
        file="${candidate}"
      fi
    done
    timestamp=$(get_modification_time "${file}" 2>/dev/null)
    problem="a bare etcd snapshot cannot restore a new machine: run set-up.sh --apply on ${HOST}"
  fi
  if [[ -n "${file}" ]]; then
    add_boolean_metric backup_complete "${completeness}" yes 'Whether the last backup holds everything that a restore needs.' \
      "${problem}"
  fi
  check_event_is_recent backup snapshot "${timestamp}" "${BACKUP_MAX_AGE}"
}

# Checks the age of the last off-host copy of the backup. The time comes from plan-recovery/off-host-copy. If other
# backup software makes the copies, that software can write the file.
check_off_host_copy() {
  local timestamp
  if timestamp=$(get_status_field off-host-copy time); then
    check_event_is_recent 'off-host copy' off_host_copy "${timestamp}" "${BACKUP_MAX_AGE}"
  else
    add_check_result "${WARNING}" 'no off-host copy found, so losing every server loses everything'
  fi
}

# Prints DATABASE:NODE for each database node that a recovery on this host still holds (blocks from promotion).
list_blocked_promotions() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" && "${file}" != *.new ]]; then printf '%s\n' "${file##*/}"; fi
  done
}

check_blocked_promotions() {
  local listing
  local -a holds
  listing=$(list_blocked_promotions)
  mapfile -t holds < <(printf '%s' "${listing}")
  add_metric promotion_holds "${#holds[@]}" 'Number of database nodes that a recovery on this host keeps read-only.'
  if ((${#holds[@]} > 0)); then
    add_check_result "${CRITICAL}" "a recovery keeps database nodes read-only (${holds[*]}): run sudo bash recover.sh on ${HOST}"
  fi
}

# Warns about an unfinished recovery, because some servers may not have rejoined the cluster yet. Those servers may
# still have their old etcd data, and only the start guard keeps them from starting with it.
check_for_unfinished_recovery() {
  local directory state unfinished=0
  if ! directory=$(get_current_recovery_dir plan-recovery) || ! state=$(get_recovery_state "${directory:-/nonexistent}"); then
    add_check_result "${UNKNOWN}" 'could not read whether a recovery is unfinished'
    return
  fi
  if is_one_of "${state}" begun restored started cleared rolling-back; then
    unfinished=1
    add_check_result "${WARNING}" "recovery ${directory##*/} is unfinished (${state}): run bash recover.sh --status on ${HOST}"
  fi
  add_metric recovery_unfinished "${unfinished}" 'Whether a recovery or its rollback is unfinished on this host.'
}

# Prints DATABASE:NODE for each new node that the scripts on this host have not opened to clients yet.
list_closed_nodes() {
  local file node
  for file in plan-recovery/closed/*; do
    if [[ ! -r "${file}" ]]; then continue; fi
    while read -r node; do echo "${file##*/}:${node}"; done <"${file}"
  done
}

check_nodes_closed_to_clients() {
  local listing
  local -a nodes
  listing=$(list_closed_nodes)
  mapfile -t nodes < <(printf '%s' "${listing}")
  add_metric closed_nodes "${#nodes[@]}" 'Number of new database nodes that a recovery on this host keeps closed to clients.'
  if ((${#nodes[@]} > 0)); then
    add_check_result "${WARNING}" "new database nodes are closed to clients (${nodes[*]}): unless a recovery script is running, run bash recover.sh on ${HOST}"
  fi
}

# Warns if the last rehearsal on this host has failed, or if there has been none for 14 days.
check_rehearsal() {
  local timestamp result
  timestamp=$(get_status_field rehearsal time)
  check_event_is_recent rehearsal rehearsal "${timestamp}" "$((14 * DAY))"
  if [[ -z "${timestamp}" ]]; then return 0; fi
  result=$(get_status_field rehearsal result)
  add_boolean_metric rehearsal_success "${result}" passed 'Whether the last rehearsal on this host passed.' 'the last rehearsal failed'
  if [[ "${result}" == 'passed' ]]; then
    PERFORMANCE_DATA+=' rehearsal_passed=1'
  else
    PERFORMANCE_DATA+=' rehearsal_passed=0'
  fi
}

# Warns if the stack file has a placement constraint for a Swarm node that no longer exists. Deploying that file would
# stop the Control Plane of the replaced host, which can cost the cluster its quorum.
check_stack_node_constraints() {
  local stack_file="$1" pins nodes swarm_info id fix='correct it'
  local -a stale=()
  if [[ ! -f "${stack_file}" ]]; then return 0; fi # usually only one manager has it
  if ! stack_file=$(realpath -s -- "${stack_file}") || ! pins=$(list_pinned_node_ids "${stack_file}"); then
    add_check_result "${UNKNOWN}" 'could not read the stack file'
    return
  fi
  if ! nodes=$(with_timeout 3 'docker' node ls --quiet 2>/dev/null); then
    # A worker cannot list nodes, and cannot deploy a stack either.
    swarm_info=$(with_timeout 3 'docker' 'info' --format '{{json .}}' 2>/dev/null)
    if [[ "${swarm_info}" != *'"LocalNodeState":"active"'* || "${swarm_info}" != *'"ControlAvailable":false'* ]]; then
      add_check_result "${UNKNOWN}" "could not list the Swarm nodes to check ${stack_file}"
    fi
    return
  fi
  for id in ${pins}; do
    if ! is_listed "${id}" "${nodes}"; then stale+=("${id}"); fi
  done
  add_metric stack_stale_nodes "${#stale[@]}" 'Number of node IDs in the stack file that are not in the Swarm.'
  if ((${#stale[@]} > 0)); then
    if [[ -f "${stack_file}.corrected" ]]; then fix="replace it with ${stack_file}.corrected"; fi
    add_check_result "${WARNING}" "${stack_file} pins services to Swarm nodes that no longer exist (${stale[*]}): ${fix} before the next deploy"
  fi
}

# Prints the Swarm node IDs in the node.id constraints of a stack file.
list_pinned_node_ids() {
  local stack_file="$1"
  sed -E 's/(^|[[:space:]])#.*//' -- "${stack_file}" | { grep -oE 'node\.id *== *[[:alnum:]-]+' || has_exit_status 1; } \
    | sed 's/.*[= ]//' | sort -u
}

# == watch/report.sh
# Collecting and printing the results of watch.sh.

# Ends watch.sh with the Nagios status UNKNOWN, and prints the reason.
exit_unknown() {
  local message="$1"
  echo "UNKNOWN: ${message}"
  exit "${UNKNOWN}"
}

# Adds a message to watch.sh's status line, under a Nagios status such as OK or WARNING.
add_check_result() {
  local status="$1" message="$2"
  MESSAGES[status]+="${message}; "
}

# Adds a Prometheus sample. Callers omit a value that could not be determined, so that it cannot be mistaken for 0.
# Samples are grouped by metric, because the text format requires all samples of a metric to be adjacent.
add_metric() {
  local name="plan_$1" value="$2" help="$3" labels="${4:-}"
  if [[ -z "${SAMPLES_OF["${name}"]:-}" ]]; then
    METRIC_NAMES+=("${name}")
    SAMPLES_OF["${name}"]="# HELP ${name} ${help}"$'\n'"# TYPE ${name} gauge"
  fi
  SAMPLES_OF["${name}"]+=$'\n'"${name}{cluster=\"${CLUSTER}\",host=\"${HOST}\"${labels:+,${labels}}} ${value}"
}

# Adds a metric that is 1 if `value` equals `expected`. Otherwise the metric is 0, and a warning is added too.
add_boolean_metric() {
  local metric="$1" value="$2" expected="$3" help="$4" warning="$5"
  if [[ "${value}" == "${expected}" ]]; then
    add_metric "${metric}" 1 "${help}"
  else
    add_metric "${metric}" 0 "${help}"
    add_check_result "${WARNING}" "${warning}"
  fi
}

print_metrics() {
  local name
  add_metric watch_timestamp_seconds "${NOW}" 'When watch.sh last ran.'
  add_metric watch_success "$((${#MESSAGES[UNKNOWN]} == 0))" 'Whether every check was conclusive.'
  for name in "${METRIC_NAMES[@]}"; do printf '%s\n' "${SAMPLES_OF["${name}"]}"; done
}

# Prints the results, worst first, and exits with the worst status.
print_status_line() {
  local status worst='' summary=''
  local -a names=(OK WARNING CRITICAL UNKNOWN)
  for status in "${CRITICAL}" "${UNKNOWN}" "${WARNING}" "${OK}"; do
    if [[ -n "${MESSAGES[status]}" ]]; then
      worst="${worst:-${status}}"
      summary+="${MESSAGES[status]}"
    fi
  done
  summary="${summary//|/?}" # a pipe would start the performance data
  echo "${names[worst]}: ${summary%; } |${PERFORMANCE_DATA}"
  exit "${worst}"
}

# Prints a number with its noun, such as "1 day" or "3 days".
format_count() {
  local count="$1" noun="$2"
  if ((count == 1)); then
    echo "1 ${noun}"
  else
    echo "${count} ${noun}s"
  fi
}

# There is no set -e, so that one failed check does not hide the others.
set -uo pipefail
printf -v NOW '%(%s)T' -1
SELF=$(readlink -f -- "$0")
HOST='' PERFORMANCE_DATA='' HEALTHY_URL='' LOCAL_CLUSTER_ID=''
declare -a MESSAGES=('' '' '' '') METRIC_NAMES=() VOTERS=() UNKNOWN_MEMBERS=()
declare -A SAMPLES_OF=() HEALTH=()
main "$@"
