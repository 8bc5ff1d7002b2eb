#!/usr/bin/env bash
# if-needed/02-remove-host-3-on-host-1.sh: remove host-3 from its databases and from the cluster (phase 5)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1), after 06-reattach-on-host-3.sh.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Only for a host whose disk is permanently lost, or that its own script cannot bring back. Bring all others back first.
# Since Control Plane 0.10, an update stores a database's passwords as scram-sha-256 unless its spec sets
# password_encryption. Roles that have an md5 password and are not in database_users then need a new one.
#
# Cannot be undone: the database nodes on host-3 are dropped, along with any rows they had not yet replicated.
#
# Options:
#   --apply   make the changes
#   --also HOST,HOST   other hosts that are permanently lost
#   --retire HOST,HOST   no machine will replace these hosts
#   --reattach HOST,HOST   only the etcd data of these servers is bad: drop their membership, and keep their databases
#   --quorum-intact   the cluster has kept its quorum, so phases 1 to 4 have not run
#   --approve ID,ID   take these choices of a repair plan
#   --source-of-truth DB=NODE,...   for every table whose rows differ for no known reason, approve this node's version
#   --no-repair   compare rows and report, but change none
#   --compare-for N   stop comparing a database after this many seconds, instead of 600; the next run goes on
#   --skip-rows   in a dry run, read no application table
#   --accept-divergence DB,DB   remove their lost nodes without first making the surviving ones equal
#   --rebuild DB=NODE,...   dump this node to a file, drop it, and copy it again from the most complete one
#   --restore-database DB,DB   if none of their nodes has survived, restore these databases from their backups
#   --delete-database DB,DB   delete these databases if none of their nodes has survived
#   --release DB,DB   cancel a stuck operation of these databases, and update them even if a node has no primary
#   --connect-as USER   the database user for supporting services that have none
#   --parallel N   update this many databases at a time, instead of 4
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
#   preflight:
#       psql CREATE TEMP TABLE disk  (for the output of df, even in a dry run)  [rarely, if --rebuild is given]  @get_disk_usage:7
#       docker service rm plan-recovery-query-<database>  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#   announce:  [rarely, if the cluster has kept its quorum]
#       etcdctl put plan-recovery ...  @announce_replacement:7
#   drop_membership:  [rarely, if --reattach is given]
#       docker service update --replicas 0 ... control-plane_host-3  @retire_service:6
#     ! etcdctl member remove <the member of host-3>  @remove_etcd_member:6
#   delete_database:  [rarely, if a database has no node left, and an option names it]
#       etcdctl put plan-recovery/restore/$database  @request_restoration:12
#       etcdctl put plan-recovery/removed/$database  @edit_removal_record:7
#     ! etcdctl user delete instance-<instance>  @revoke_logins:7
#     ! docker service rm <service>  (each one of $database)  @remove_database_services:5
#     ! etcdctl put <key root>/resource_state/$database  (bypasses the API, to drop the lost instances)  @forget_instance_resources:10
#     ! DELETE http://192.168.104.1:3000/v1/databases/$database?force=true  @delete_database_entry:4
#       etcdctl del /patroni/<node>/leader  [rarely, if a held node has been removed from its database]  @drop_hold:8
#       etcdctl del plan-recovery/holds/<node>  @forget_hold:3
#   remove_database_hosts:
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql ALTER SYSTEM ... default_transaction_read_only  (on, until the new primary is prepared)  [rarely, if --rebuild is given]  @set_read_only:6
#       docker service rm plan-recovery-query-$database  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data)  [rarely, if --rebuild is given]  @catch_up:6
#       docker exec ... pg_dump ...  (of the node that is rebuilt, to $RUN_DIR)  [rarely, if --rebuild is given]  @dump_instance:11
#       etcdctl del --prefix plan-recovery/losses/<database>/  [if a replica has been promoted]  @forget_losses:7
#       psql CREATE TEMP TABLE disk  (for the output of df, even in a dry run)  @get_disk_usage:7
#       docker service rm plan-recovery-query-$database  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#     ! POST http://192.168.104.1:3000/v1/databases/$database?remove_host=...  (drops the nodes on the lost hosts)  @remove_database_hosts:19
#     ! GET http://192.168.104.1:3000/v1/databases/$database/tasks/<task>/cancel  [rarely, if --release is given]  @cancel_task:4
#       etcdctl put <key root>/databases/$database  (bypasses the API, to mark it as failed)  [rarely, if --release is given]  @mark_database_failed:6
#       etcdctl put <key root>/resource_state/$database  (bypasses the API, to record what that task has changed)  [rarely, if the last update was cancelled]  @save_cancelled_work:17
#       etcdctl put plan-recovery/removed/$database  @edit_removal_record:7
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [if a replica is copied]  @end_wait_for_checkpoint:8
#       psql SELECT pg_copy_logical_replication_slot(...)  (gives a new node's slots the names that Spock asks for)  [rarely, if Spock spells the database's name differently]  @correct_slots:11
#     ! psql SELECT pg_drop_replication_slot(...)  (those that the Control Plane has left for these nodes)  [rarely, if Spock spells the database's name differently]  @correct_slots:12
#       etcdctl del /patroni/<node>/leader  [if a dropped node had replicas]  [rarely, if a held node has been removed from its database]  @drop_hold:8
#       etcdctl del plan-recovery/holds/<node>  [if a dropped node had replicas]  @forget_hold:3
#   revoke_removed_logins:
#     ! etcdctl user delete instance-<instance>  @revoke_logins:7
#   retire_service:
#       docker service update --replicas 0 ... control-plane_host-3  @retire_service:6
#   remove_host_entry:
#       etcdctl put plan-recovery/removed/<database>  @edit_removal_record:7
#       etcdctl del plan-recovery/retired/host-3  @remove_host_entry:11
#     ! DELETE http://192.168.104.1:3000/v1/hosts/host-3  @remove_host_entry:13
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [if a replica is copied]  @end_wait_for_checkpoint:8
#     ! etcdctl member remove <the member of host-3>  @remove_etcd_member:6
#   record_retirement:  [rarely, if --retire is given]
#       etcdctl put plan-recovery/retired/host-3  @record_retirement:3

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
declare API_URL='http://192.168.104.1:3000'
declare PEER_URL='https://192.168.104.1:2380'
readonly -a OTHER_SERVERS=('host-2' 'host-3')
readonly UNDO_SCRIPT='undo/undo-on-host-1.sh'
readonly REPAIR_SCRIPT='repair-on-host-1.sh'
declare NEXT='07-verify-on-host-1.sh, here on host-1; if host-3 comes back, first if-needed/04-join-on-host-3.sh, on host-3 (192.168.104.3)'
readonly REJOIN_ADVICE='restore the credentials of host-1 from a backup archive'
readonly CLUSTER='acme'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly STACK='control-plane'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TASK='600'
readonly -a API_TLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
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
readonly -A SERVICE_OF=(
  ['host-1']='control-plane_host-1'
  ['host-2']='control-plane_host-2'
  ['host-3']='control-plane_host-3'
)
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
  ['--also']='HOST,HOST'
  ['--retire']='HOST,HOST'
  ['--reattach']='HOST,HOST'
  ['--quorum-intact']=''
  ['--approve']='ID,ID'
  ['--source-of-truth']='DB=NODE,...'
  ['--no-repair']=''
  ['--compare-for']='N'
  ['--skip-rows']=''
  ['--accept-divergence']='DB,DB'
  ['--rebuild']='DB=NODE,...'
  ['--restore-database']='DB,DB'
  ['--delete-database']='DB,DB'
  ['--release']='DB,DB'
  ['--connect-as']='USER'
  ['--parallel']='N'
)
readonly IRREVERSIBLE='the database nodes on host-3 are dropped, along with any rows they had not yet replicated.'

# ---- main: the preflight checks, then the steps.

preflight() {
  require_own_host
  if [[ -n "${OPTIONS['--quorum-intact']:-}" ]]; then require_cluster_with_quorum; else require_restored_cluster; fi
  load_host_entries
  require_hosts_down 'host-3'
  if is_reattaching; then return; fi
  if ! is_retirement_pending 'host-3'; then exit_if_removed 'host-3'; fi
  load_databases
  require_valid_repair_options
  EXIT_HOOKS+=(stop_repair_scripts)
  LOST_HOSTS=$(select_lost_hosts "host-3,${OPTIONS[--also]:-}")
  require_other_hosts_down 'host-3' "${LOST_HOSTS}"
  require_removable_host "${LOST_HOSTS}"
  plan_removals "${LOST_HOSTS}"
}

apply() {
  local database title
  # Rarely: the cluster has kept its quorum
  if [[ -v IS_UNANNOUNCED ]]; then step '5.1 Announce the replacement to the other hosts' announce; fi
  # Rarely: --reattach is given
  if is_reattaching; then
    step '5.2 Remove host-3 from the etcd member list, and keep its host entry and databases' drop_membership
    return
  fi
  if [[ ! -e "${RUN_DIR}/specs" ]]; then
    step "5.1 Save the database specs, without secrets, in ${RUN_DIR}/specs" save_database_specs
  fi
  # Rarely: a database has no node left, and an option names it
  for database in "${DELETIONS[@]}"; do
    title=$(describe_deletion "${database}")
    step "5.2 ${title}" start_job delete_database "${database}"
  done
  for database in "${REMOVALS[@]}"; do
    title=$(describe_removal "${database}")
    step "5.2 ${title}" start_job remove_database_hosts "${database}"
  done
  if ((${#REMOVALS[@]} + ${#DELETIONS[@]} > 0)); then step '5.2 Wait for the databases' wait_for_jobs; fi
  step '5.2 Revoke the etcd logins of the removed instances' revoke_removed_logins "${LOST_HOSTS}"
  step '5.2 Keep the service of host-3 stopped until it joins again' retire_service 'control-plane_host-3'
  step '5.2 Remove host-3 from the host list and the etcd member list' remove_host_entry 'host-3'
  # Rarely: --retire is given
  if is_listed 'host-3' "${OPTIONS[--retire]:-}"; then
    step '5.2 Record that host-3 will not be replaced' record_retirement 'host-3'
  fi
}

is_reattaching() { is_listed 'host-3' "${OPTIONS[--reattach]:-}"; }

announce() {
  announce_replacement
  record_pins
}

drop_membership() {
  retire_service 'control-plane_host-3'
  remove_etcd_member 'host-3'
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

# == sql.sh

# Prints the SQL on standard input. Each argument NAME=VALUE turns :'NAME' into a string literal, as psql would.
fill_sql() {
  local sql variable value quote="'"
  IFS= read -rd '' sql || true
  for variable in "$@"; do
    value="${variable#*=}"
    value="${value//"${quote}"/"${quote}${quote}"}"
    sql="${sql//":${quote}${variable%%=*}${quote}"/"${quote}${value}${quote}"}"
  done
  printf '%s' "${sql}"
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
# Sets: HOST_ENTRIES, KEY_ROOT, REGISTERED_HOSTS, REVISION_OF, STATE_OF, VOTERS_OF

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

# Sets KEY_ROOT, which saves a login for each later read.
load_key_root() {
  KEY_ROOT=$(retry_once get_key_root) || die 75 "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again'
}

# Prints what the Control Plane stores under a key such as /databases/ID, or nothing. Large values are compressed.
get_stored_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_key_root)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# == etcd-server.sh

# etcdctl has no exit status for this.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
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

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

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

# Prints those of the hosts that have a service. That of a removed host may have been deleted.
get_deployed_hosts() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

# == swarm/placement.sh

# Prints the node ID in a service's constraints, or nothing.
get_pinned_node() {
  local service="$1"
  get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id'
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

# Keeps the service of a removed host from starting with its old data.
retire_service() {
  local service="$1"
  local existing
  existing=$(get_service_names)
  # Change: docker service update --replicas 0 ... ${service}
  if is_listed "${service}" "${existing}"; then release_service "${service}" --replicas 0; fi
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.
#
# Sets: ETCDCTL_ENDPOINTS, RECOVERY_ID, RUN_DIR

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

# What another recovery has set aside here may be the only complete data.
require_no_unfinished_recovery() {
  local directory host command='bash recover.sh'
  for directory in plan-recovery/*-*; do # not snapshots/, which may hang
    if [[ "${directory}" == "${RUN_DIR}" ]] || ! is_unfinished_run "${directory}"; then continue; fi
    host=$(get_host_of_recovery "${directory##*/}")
    if is_one_of "${host}" "${OTHER_SERVERS[@]}"; then command+=" --recovery-host ${host}"; fi
    die 78 "${DATA_DIR}/${directory} belongs to an unfinished recovery" \
      "finish it with its own bundle (${command}), or roll it back with that bundle's ${UNDO_SCRIPT}"
  done
}

# Prints the recovery host in a recovery's name or ID, CLUSTER-HOST-DIGEST-N[.SUFFIX].
get_host_of_recovery() {
  local without_cluster="${1#"${CLUSTER}-"}"
  printf '%s\n' "${without_cluster%-*-*}"
}

is_unfinished_run() {
  local directory="$1"
  local state
  if [[ ! -e "${directory}/before/etcd" ]]; then return 1; fi
  state=$(get_recovery_state "${directory}")
  if [[ "${state}" == 'cleared' ]]; then
    # Earlier releases did not record that a host had rejoined.
    [[ ! -d etcd/member/wal ]] || jq -e '.etcd_mode == "client"' generated.config.json >/dev/null
  else
    is_one_of "${state}" restored rolling-back
  fi
}

get_published_recovery_id() { etcdctl_timed get --print-value-only plan-recovery; }

# Requires the cluster that this plan restored, and sets RECOVERY_ID and RUN_DIR from what phase 4 published.
# Reading it also proves that the cluster accepts this host's certificate and password.
require_restored_cluster() {
  local finish="finish phases 1 to 4 first: on ${RECOVERY_HOST}, run bash recover.sh"
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  if ! is_listening "${RECOVERY_ETCD}"; then die 75 "etcd at ${RECOVERY_ETCD} does not answer" "${finish}"; fi
  if ! RECOVERY_ID=$(get_published_recovery_id 2>"${SCRATCH}/error"); then
    require_accepted_login "$(<"${SCRATCH}/error")"
    die 75 "etcd at ${RECOVERY_ETCD} does not answer" "run this script again in a minute, or ${finish}"
  fi
  if [[ ! "${RECOVERY_ID}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]]; then
    die 78 "the cluster at ${RECOVERY_ETCD} was not restored by this plan" \
      "${finish}. If quorum was never lost, just start the hosts that are down"
  fi
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  require_matching_incident
}

require_accepted_login() {
  local error="$1"
  if is_login_denied "${error}"; then
    die 78 "the cluster rejects ${HOST}'s password: authentication failed" "${REJOIN_ADVICE}"
  elif [[ "${error}" =~ tls:\ [^\"\\]* ]]; then
    die 78 "the TLS handshake with ${RECOVERY_ETCD} failed: ${BASH_REMATCH[0]}" \
      "correct the clock (date). If it is right and the certificates are damaged, ${REJOIN_ADVICE}"
  fi
}

require_matching_incident() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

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

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# State in $RUN_DIR: pins
# State in plan-recovery/, on disk or in etcd: new-swarm

# == stack.sh

# Prints NAME NODE_ID for each service of the stack that is pinned to a node.
get_pins() {
  local deployed host node
  deployed=$(get_deployed_hosts "${HOSTS[@]}")
  for host in ${deployed}; do
    node=$(get_pinned_node "${SERVICE_OF["${host}"]}")
    if [[ -n "${node}" ]]; then echo "${SERVICE_OF["${host}"]#"${STACK}_"} ${node}"; fi
  done
}

record_pins() {
  local pins=''
  if has_marker pins; then return; fi
  if [[ ! -e plan-recovery/new-swarm ]]; then pins=$(get_pins); fi # in a new Swarm, every node is new
  run write_file "${RUN_DIR}/pins" <<<"${pins}"
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# Sets: DATABASES, LAST_STATE
# State in $RUN_DIR: failed-before
# State in plan-recovery/, on disk or in etcd: removed, restore

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 omits an empty list.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the databases that --restore-database has named. The API does not list them until they are created again.
list_requested_restorations() {
  etcdctl_timed get --prefix --keys-only plan-recovery/restore/ | sed -n 's|^plan-recovery/restore/||p'
}

# Requires a database that an option names to exist, or to await its restore.
require_known_database() {
  local database="$1" option="$2"
  local known requested
  known=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if is_listed "${database}" "${known}"; then return 0; fi
  requested=$(list_requested_restorations) || die 75 'could not list the databases to restore' 'run this script again'
  if is_listed "${database}" "${requested}"; then return 0; fi
  known=$(printf '%s\n' "${known}" "${requested}" | sed '/^$/d' | sort -u)
  die 64 "there is no database ${database}" "give ${option} one of: ${known//$'\n'/ }"
}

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

forget_instance_access() {
  local database="$1"
  : >"${SCRATCH}/access.${database}"
}

# Prints the database's instances that belong on this host but have no data directory here.
list_lost_instances() {
  local database="$1"
  local instance directory
  get_database_resources "${database}" \
    | jq -r --arg host "${HOST}" '.["filesystem.dir"] as $directories | .["database.instance"] // {} | keys[]
      | . as $id | $directories["\($id)-data"] | select(.host_id == $host) | "\($id) \(.full_path)"' \
    | while read -r instance directory; do
      if [[ ! -d "${directory}" ]]; then echo "${instance}"; fi
    done
}

# Prints a database's tasks as a JSON array, oldest first, or fails.
get_database_tasks() {
  local database="$1"
  api_query "/v1/databases/${database}/tasks" -c '.tasks // [] | sort_by(.task_id)'
}

# Prints what earlier scripts recorded about a database, or an empty record:
#   hosts           for each removed host, its instances, the spec's nodes and services, and the most complete survivor.
#                   One that is_postponed is back, and gets the rest of what it had when the new nodes are opened
#   size            the bytes of the largest surviving instance at the removal
#   copied          the nodes that these scripts have added, and not yet completed and verified
#   closed          the nodes that reject clients, until the update that opens them has succeeded
#   voters          the etcd members at the last update, which are the only ones in patroni.yaml
#   moved           the hosts whose new addresses that update has put into patroni.yaml
#   update          the update that these scripts have sent, until it has succeeded
#   first_backups   the nodes that have a new backup repository, and no backup in it yet
#   backup_tasks    for each of them, the backup that these scripts have started
#   deleted         the complete spec of a database that had no node left, from the moment its deletion began
# The record is kept in etcd because a node's spec can hold secrets, and because it must outlive this host.
get_removal_record() {
  local database="$1" database_file="$2"
  etcdctl_timed get --print-value-only "plan-recovery/removed/${database}" \
    | jq -sc --slurpfile database "${database_file}" '$database[0].created_at as $created_at
      | map(select(.created_at == $created_at))[0] // {$created_at, hosts: {}}'
}

# Applies a jq program to a database's record, in memory and in etcd.
edit_removal_record() {
  local database="$1" jq_arguments=("${@:2}")
  local directory record
  directory=$(get_database_directory "${database}")
  record=$(jq -c "${jq_arguments[@]}" "${directory}/record.json")
  # Change: etcdctl put plan-recovery/removed/${database}
  run etcdctl_timed put "plan-recovery/removed/${database}" <<<"${record}"
  echo "${record}" >"${directory}/record.json"
}

# Prints the directory in memory where load_database keeps a database's files. It is also the SCRATCH of its job.
get_database_directory() {
  local database="$1"
  echo "${SCRATCH%%/databases/*}/databases/${database}"
}

# Sets DATABASES to all ids, HOST_ENTRIES and KEY_ROOT, and loads each database.
load_databases() {
  local ids database
  ids=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  mapfile -t DATABASES < <(printf '%s' "${ids}")
  load_host_entries
  load_key_root
  for database in "${DATABASES[@]}"; do load_database "${database}"; done
}

# Writes these files to the database's directory:
#   stored.json     the spec in etcd
#   database.json   the API's response
#   request.json    an update request that changes nothing
#   record.json     the removal record
load_database() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  mkdir -p -- "${directory}"
  get_stored_value "/database_specs/${database}" >"${directory}/stored.json" || die_unreadable "${database}"
  get_database "${database}" >"${directory}/database.json" \
    || die 75 "could not read database ${database} from ${RECOVERY_API}" 'run this script again'
  build_update_request "${directory}/database.json" <"${directory}/stored.json" >"${directory}/request.json" \
    || die_unreadable "${database}"
  get_removal_record "${database}" "${directory}/database.json" >"${directory}/record.json" \
    || die_unreadable "${database}"
}

die_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# Turns the API's response into an update request, with the help of the stored spec on standard input.
build_update_request() {
  local database_file="$1"
  jq_build_update_request -nc --slurpfile database "${database_file}" --arg user "${OPTIONS['--connect-as']:-}"
}

# An update would wait forever for a host that is down, and would be rejected if a service has no user.
require_valid_update() {
  local database="$1" request_file="$2" removed_hosts="$3" fix="$4"
  local directory down users
  directory=$(get_database_directory "${database}")
  down=$(jq_list_unhealthy_hosts -nr --arg removed "${removed_hosts}" \
    "${request_file}" "${directory}/database.json" - <<<"${HOST_ENTRIES}")
  if [[ -n "${down}" ]]; then
    die 78 "database ${database} is also on ${down}, which is not healthy, so its update would never finish" \
      "wait for ${down} to start, or run recover.sh there. Only if it is permanently lost, ${fix} ${down}"
  fi
  if jq -e 'any(.spec.services[]?; .connect_as == "")' "${request_file}" >/dev/null; then
    users=$(jq -r '[.spec.database_users[]?.username] | join(" or ")' "${request_file}")
    die 78 "database ${database} has a service without a database user" "add --connect-as USER: ${users}"
  fi
}

is_released() {
  local database="$1"
  is_listed "${database}" "${OPTIONS[--release]:-}"
}

# Prints NODE, the number that pgBackRest gives the repository, whether this host has an instance of the node, and the
# repository's endpoint or its path on the host.
list_repositories() {
  local entry="$1"
  jq_list_repositories -r --arg host "${HOST}" <<<"${entry}"
}

# Records the databases and instances that had already failed, so that they do not fail verification.
record_database_state() {
  local file="${RUN_DIR}/failed-before"
  if [[ -e "${file}" ]]; then return 0; fi
  get_databases | jq -r '.[] | ., .instances[]? | select(.state == "failed").id' >"${file}.new" \
    || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  run mv -T -- "${file}.new" "${file}"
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

get_hold_name() { echo plan-recovery-hold; }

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

# Waits until a subscriber has applied all that a provider has committed so far, or fails. `from` and `to` are their primaries.
catch_up() {
  local database="$1" database_name="$2" provider="$3" from="$4" to="$5"
  local sql position
  sql=$(sql_sync_event)
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data)
  position=$(ask_instance "${database}" "${from}" "${database_name}" "${sql}")
  [[ "${position}" != 'null' ]] && poll_until "${DEADLINE_FRESH}" "${to} to catch up with ${provider}" true \
    probe_received "${database}" "${to}" "${database_name}" "${provider}" "${position}"
}

probe_received() {
  local database="$1" instance="$2" database_name="$3" provider="$4" position="$5"
  local sql
  sql=$(sql_progress)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
    | jq --arg provider "${provider}" --argjson position "${position}" '.[$provider].lsn >= $position'
}

# Some steps of a copy end only at the next commit on a node. An idle one makes none until autovacuum happens to.
commit_empty_transaction() {
  local database="$1" instance="$2" database_name="$3"
  local sql
  sql=$(sql_commit_empty_transaction)
  # Change: psql SELECT pg_logical_emit_message(...) (an empty transaction, which a copy waits for)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}" >/dev/null
}

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

remove_database_services() {
  local database="$1"
  local service_ids service_id
  service_ids=$(docker_retry service ls --quiet --filter "label=pgedge.database.id=${database}")
  # Irreversible: docker service rm <service> (each one of ${database})
  for service_id in ${service_ids}; do run docker_retry service rm "${service_id}"; done
}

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

# Writes a dump in pg_dump's custom format. The log of a temporary service could not carry one.
dump_instance() {
  local database="$1" instance="$2" database_name="$3" file="$4"
  local connection container
  connection=$(get_connection "${database}" "${instance}") || return
  container=$(find_database_container "${database}") || return
  if [[ -z "${container}" ]]; then
    echo "this needs an instance of database ${database} on ${HOST}"
    return 1
  fi
  # Change: docker exec ... pg_dump ... (of the node that is rebuilt, to $RUN_DIR)
  with_timeout "${query_seconds}" 'docker' exec "${container}" env "PGDATABASE=${database_name}" \
    pg_dump -wFc -d "${connection}" >"${file}"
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

# == swarm/instance-control.sh
# Stops and starts the Postgres instances of a Swarm cluster, and reads the WAL of a stopped one.

describe_restarting_instance() {
  local instance="$1"
  echo "run \"docker service ls -qf label=pgedge.instance.id=${instance}" \
    "| xargs docker service update --force --no-resolve-image\""
}

# == swarm/subscriptions.sh

# Spock's connection strings hold names on the database's own network, which follow a host that moves.
repoint_subscriptions() { :; }

# == tasks.sh
# Starts tasks of the Control Plane, and waits for them.

# Sends a request, and prints the id of the task that it starts, if any.
run_api_task() {
  local method="$1" path="$2" request_file="${3:-/dev/null}"
  local response_file="${SCRATCH}/task-response" status
  debug "run: ${method} ${RECOVERY_API}${path}"
  : >"${response_file}"
  # The Control Plane validates a spec on every host before it responds, which can take five minutes.
  status=$(api_request 330 -X "${method}" \
    -o "${response_file}" -w '%{http_code}' -H 'Content-Type: application/json' \
    --data-binary "@${request_file}" "${RECOVERY_API}${path}") || status='none'
  case "${method} ${status}" in
    *' 200') ;;
    'DELETE 404') return 0 ;;
    *' none') die 75 "no response to ${method} ${path}" 'run this script again' ;;
    *' 409')
      die 75 "${method} ${path} conflicts with an operation in progress: $(<"${response_file}")" \
        'run this script again when it has finished. If it is waiting for a lost host, add --release DATABASE'
      ;;
    *) die 1 "${method} ${path} returned ${status}: $(<"${response_file}")" 'fix the cause, then run this script again' ;;
  esac
  jq -r '.task.task_id // empty' "${response_file}"
}

# Waits for as long as the task makes progress. It is stalled after DEADLINE_TASK seconds without any. The
# watcher is a function that looks at each report of progress, and may exit.
wait_for_task() {
  local subject="$1" path="$2" database="${3:-}" watcher="${4:-true}"
  local period remedy="cancel it with GET ${path}/cancel"
  if [[ -n "${database}" ]] && ! is_released "${database}"; then remedy="add --release ${database}"; fi
  if ! follow_task "${subject}" "${path}" "${database}" "${watcher}"; then
    die 75 "timed out waiting for ${subject}: ${LAST_STATE}" \
      "run this script again to keep waiting. If GET ${path}/log shows that it is stuck, ${remedy}"
  fi
  period=$(jq -r '"from \(.created_at) to \(.completed_at)"' "${SCRATCH}/task.json")
  debug "The Control Plane ran ${subject} ${period}"
}

# Fails if the task stalls, and says why in LAST_STATE. A copy that never catches up with a busy source seems to make
# progress, so it also fails after a day.
follow_task() {
  local subject="$1" path="$2" database="$3" watcher="$4"
  local started elapsed status sample progress='' progressed=0 next_report=5
  local -a earlier_samples=()
  started=$(get_uptime)
  until status=$(probe_task "${path}" "${SCRATCH}/task.json") && [[ "${status}" == 'finished' ]]; do
    elapsed=$(($(get_uptime) - started))
    if ((elapsed >= next_report || elapsed - progressed >= DEADLINE_TASK)); then
      if sample=$(get_task_progress "${path}" "${database}"); then progress="${sample}"; fi
      # An amount is left out whenever its query fails, so a mere change is no progress.
      if ! is_one_of "${progress}" '' "${earlier_samples[@]}"; then
        earlier_samples+=("${progress}")
        progressed="${elapsed}"
      fi
      LAST_STATE="${status}${progress:+, ${progress}}"
      "${watcher}" "${path}" "${database}"
      if ((elapsed - progressed >= 60)); then
        LAST_STATE+=", no progress for $((elapsed - progressed)) s"
        # Rarely: the Control Plane has stopped working on a task
        if has_workflow_ended "${path}"; then cancel_abandoned_task "${path}" || warn "could not cancel ${subject}"; fi
      fi
      if ((elapsed - progressed >= DEADLINE_TASK || elapsed >= DEADLINE_TASK + 86400)); then return 1; fi
      info "Waiting for ${subject} (${elapsed} s): ${LAST_STATE}"
      # When: a node is copied from an idle database
      end_wait_for_commit "${database}"
      # When: a replica is copied
      end_wait_for_checkpoint "${database}"
      next_report=$((elapsed + 20))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 300)); then sleep 1; else sleep 3; fi
  done
}

# Prints the task's latest step, and how far it has got with whatever it copies. Fails if that could not
# be read. Saves the end of its log, and the state of the new nodes, to files.
get_task_progress() {
  local path="$1" database="$2"
  local keys amounts
  echo '[]' >"${SCRATCH}/copies.json"
  api_get "${path}/log?limit=100" >"${SCRATCH}/task-log.json" 2>/dev/null || return
  if [[ -n "${database}" ]]; then
    keys=$(get_keys_below "/patroni/${database}:" 3>/dev/null) || return
    get_node_copies "${database}" <<<"${keys}" >"${SCRATCH}/copies.json"
    amounts=$(describe_replica_copies "${database}" <<<"${keys}")
  else
    amounts=$(describe_pgbackrest_progress "${SCRATCH}/task.json") || return
  fi
  jq_describe_task_progress -nr --arg amounts "${amounts}" "${SCRATCH}"/{task-log,copies}.json 2>/dev/null
}

# Reads the Patroni keys of a database, and prints an array with each `node` of a running addition that answers: see
# sql_copy_state.
get_node_copies() {
  local database="$1"
  local directory name sql node primary
  directory=$(get_database_directory "${database}")
  name=$(jq -r .spec.database_name "${directory}/database.json")
  sql=$(sql_copy_state)
  jq -nr '[input | select(.update.kind == "addition").copied[]?] as $nodes
    | input | $nodes[] as $node | "\($node) \(.["\($node)/leader"] | values)"' "${directory}/record.json" - | while read -r node primary; do
    ask_instance "${database}" "${primary}" "${name}" "${sql}" | jq -c --arg node "${node}" 'objects | .node = $node'
  done | jq -sc .
}

# Reads the Patroni keys of a database, and prints NODE PRIMARY for each node that is getting a new replica.
list_replica_sources() {
  jq -r '([to_entries[] | select(.value.state? == "creating replica").key | split("/")[0]] | unique[]) as $node
    | "\($node) \(.["\($node)/leader"] | values)"'
}

# Reads the Patroni keys of a database, and prints a line for each node whose primary is sending a base backup.
describe_replica_copies() {
  local database="$1"
  local sql node primary megabytes
  sql=$(sql_streamed_megabytes)
  list_replica_sources | while read -r node primary; do
    megabytes=$(ask_instance "${database}" "${primary}" postgres "${sql}")
    if [[ "${megabytes}" != 'null' ]]; then echo "${node} has sent ${megabytes} MB to new replicas"; fi
  done
}

# Prints how much the task in a file has backed up or restored, or nothing for any other task.
describe_pgbackrest_progress() {
  local task_file="$1"
  local task type database instance
  task=$(jq -r '"\(.type) \(.database_id) \(.instance_id // "")"' "${task_file}") || return
  read -r type database instance <<<"${task}"
  if [[ "${type}" == 'node_backup' && -n "${instance}" ]]; then
    describe_backup_progress "${database}" "${instance}"
  elif [[ "${type}" == 'create' ]]; then
    describe_restore_progress "${database}"
  fi
}

describe_backup_progress() {
  local database="$1" instance="$2"
  local sql megabytes
  sql=$(sql_backed_up_megabytes instance="${instance}")
  megabytes=$(ask_instance "${database}" "${instance}" postgres "${sql}")
  if [[ "${megabytes}" != 'null' ]]; then echo "${megabytes} MB backed up"; fi
}

# Postgres does not run yet, so only an instance in this host's data directory can be measured.
describe_restore_progress() {
  local database="$1"
  local instance size
  instance=$(get_database "${database}" | jq -er '.instances[0].id') || return 0
  size=$(timeout 30 du -s --block-size=MB -- "instances/${instance}" 2>/dev/null) || true # files come and go
  if [[ -n "${size}" ]]; then echo "${size%%MB*} MB restored"; fi
}

# While it copies a node, the Control Plane twice waits for a commit on each other node.
end_wait_for_commit() {
  local database="$1"
  local answer directory name instances instance
  answer=$(jq_is_waiting_for_commit -c "${SCRATCH}/task-log.json" 2>/dev/null) || return 0
  if [[ "${answer}" != 'true' ]]; then return 0; fi
  directory=$(get_database_directory "${database}")
  name=$(jq -r .spec.database_name "${directory}/database.json")
  instances=$(jq -r '.instances[]?.id' "${directory}/database.json")
  for instance in ${instances}; do commit_empty_transaction "${database}" "${instance}" "${name}"; done
}

# The copy of a replica begins with a Postgres checkpoint that is spread over as much as 13 minutes, and would look stalled.
end_wait_for_checkpoint() {
  local database="$1"
  local primaries primary sql
  if [[ -z "${database}" ]]; then return 0; fi
  primaries=$(get_keys_below "/patroni/${database}:" 3>/dev/null | list_replica_sources | cut -d ' ' -f 2) || return 0
  sql=$(sql_finish_checkpoint)
  # Change: psql CHECKPOINT (on a primary, if the copy of a new replica is waiting for one)
  for primary in ${primaries}; do ask_instance "${database}" "${primary}" postgres "${sql}" >/dev/null; done
}

# Checks the task that wait_for_task saw finish. Most errors only show up there.
require_completed_task() {
  local subject="$1"
  local failure
  failure=$(jq -r 'select(.status != "completed") | .error // .status' "${SCRATCH}/task.json")
  if [[ -n "${failure}" ]]; then
    die 1 "${subject} failed: ${failure}" 'run this script again to retry. If the error repeats, fix its cause first'
  fi
}

# Prints finished, the status of an unfinished task, or unknown, and saves the task to a file.
probe_task() {
  local path="$1" task_file="$2"
  api_get "${path}" >"${task_file}" \
    && jq -nr 'input.status | if IN("completed", "failed", "canceled") then "finished" else . end' "${task_file}" \
    || echo unknown
}

# == workflows.sh
# The Control Plane runs each task as a workflow, whose history it keeps in etcd. Only the workflow's last steps save the
# resources that it has created, and the task's result. These functions do that for one that never got there.

# Prints the etcd key of the task at an API path, such as /v1/databases/ID/tasks/TASK.
get_task_key() {
  local path="$1"
  local collection owner task
  IFS=/ read -r _ _ collection owner _ task <<<"${path}"
  echo "/tasks_v2/${collection%s}/${owner}/${task}"
}

# Prints the workflow of a task as INSTANCE/EXECUTION, or nothing.
get_task_workflow() {
  local path="$1"
  local key
  key=$(get_task_key "${path}")
  get_stored_value "${key}" | jq -r '.task | select(.workflow_id > "") | "\(.workflow_id)/\(.workflow_execution_id)"'
}

has_workflow_ended() {
  local path="$1"
  local workflow
  workflow=$(get_task_workflow "${path}") && [[ -n "${workflow}" ]] \
    && get_stored_value "/workflows/instances/${workflow}" | jq -se '.[0].finished_at' >/dev/null
}

# A workflow of Control Plane 0.10 can crash, and its task then stays running forever. The API cannot cancel that, because
# cancelling is up to the workflow. Fails if etcd could not be read or written.
cancel_abandoned_task() {
  local path="$1"
  local key entry database
  key=$(get_task_key "${path}")
  entry=$(get_stored_value "${key}" | jq_cancel_task -c) || return
  if [[ -z "${entry}" ]]; then return 0; fi
  database=$(jq -r '.task | select(.type | IN("create", "update")).database_id' <<<"${entry}")
  if [[ -n "${database}" ]]; then mark_database_failed "${database}" || return; fi
  # Change: etcdctl put <key root>/tasks_v2/<task> (bypasses the API, to mark it as cancelled)
  run etcdctl_timed put "${KEY_ROOT}${key}" <<<"${entry}"
}

# A failed database accepts a new operation.
mark_database_failed() {
  local database="$1"
  local entry
  entry=$(get_stored_value "/databases/${database}" | jq -nc 'input | .state = "failed"') || return
  # Change: etcdctl put <key root>/databases/${database} (bypasses the API, to mark it as failed)
  run etcdctl_timed put "${KEY_ROOT}/databases/${database}" <<<"${entry}"
}

# If the last task that changed a database was cancelled, adds what it has done to the resource state. Otherwise nothing
# would ever delete its instances and slots, which keep their ports and retain WAL.
save_cancelled_work() {
  local database="$1"
  local task workflow revision state
  task=$(get_database_tasks "${database}" | jq -r 'map(select(.type | IN("create", "update"))) | last
    | select(.status | IN("canceling", "canceled")).task_id') || die_unreadable "${database}"
  if [[ -z "${task}" ]]; then return 0; fi
  workflow=$(get_task_workflow "/v1/databases/${database}/tasks/${task}") || die_unreadable "${database}"
  if [[ -z "${workflow}" ]]; then return 0; fi
  revision=$(etcdctl_timed get -w json "${KEY_ROOT}/resource_state/${database}" | jq '.kvs[0].mod_revision // 0') \
    || die_unreadable "${database}"
  state=$(list_workflow_events "${workflow}" "${revision}" | jq_rebuild_resource_state -nc) \
    || die_unreadable "${database}"
  if [[ -z "${state}" ]]; then return 0; fi
  info "Recording what the cancelled task ${task} has changed in database ${database}"
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to record what that task has changed)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${state}"
}

# Prints a workflow's history since an etcd revision, oldest first. It includes private keys.
list_workflow_events() {
  local workflow="$1" revision="$2"
  local value
  etcdctl_timed get -w json --min-mod-rev "${revision}" --prefix "${KEY_ROOT}/workflows/history_events/${workflow}/" \
    | jq -r '.kvs[]?.value' \
    | while read -r value; do base64 -d <<<"${value}" | gzip -cdf || exit; done
}

# == backed-up-megabytes.sql

# How much pgBackRest has backed up on an instance. It keeps that in its lock file, and logs nothing until the end.
# Before Control Plane 0.9, an instance has no directory of its own for that.
sql_backed_up_megabytes() {
  fill_sql "$@" <<'SQL'
    SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
    FROM unnest(ARRAY['/tmp/pgbackrest', '/tmp/pgbackrest/' || :'instance']) AS directory,
      pg_ls_dir(directory, true, false) AS file,
      pg_read_file(directory || '/' || file, 0, 4096, true) AS content
    WHERE file LIKE '%backup%.lock'
SQL
}

# == build-update-request.jq

# Reads the spec in etcd, and prints the API's description of that $database as an update request that changes nothing.
# GET omits secrets and rounds 8589934592 bytes to 8.6GB, which POST would reject or treat as a change.
jq_build_update_request() {
  jq '
    def complete($stored):
      if type == "object" and ($stored | type) == "object" then
        ($stored | with_entries(select(.value | IN(null, "", 0) | not))) + .
        | with_entries(.key as $key | .value |= complete($stored[$key]))
      elif type == "array" and ($stored | type) == "array" then
        [range(length) as $i | .[$i] | complete($stored[$i])]
      elif type == "string" and ($stored | type) == "number" and endswith("B") then $stored | tostring
      else . end;

    input as $stored | $database[0] | {tenant_id, spec: (.spec | complete($stored))}
    # These fields only apply when a node or a service is created.
    | del(.spec.nodes[].source_node, (.spec.services[]?.config | .init_token, .init_users))
    # Control Plane 0.7 created services without this field. Later versions require it.
    | (.spec.services[]? | select(.connect_as == "").connect_as) = $user' "$@"
}

# == cancel-task.jq

# Reads a task as etcd stores it, and prints it as cancelled. Prints nothing if it has a result by now.
jq_cancel_task() {
  jq '
    select(.task.status | IN("pending", "running", "canceling"))
    | .task += {
      status: "canceled",
      completed_at: (now | todate),
      error: "the Control Plane stopped working on it (see Stuck tasks in replacing-hosts.md)"
    }' "$@"
}

# == commit-empty-transaction.sql

# Commits a transaction that Spock replicates, on a primary. One without a message would not be sent.
# Writes: a message in the WAL
sql_commit_empty_transaction() {
  cat <<'SQL'
    SELECT to_jsonb(pg_logical_emit_message(true, 'plan-recovery', '')) WHERE NOT pg_is_in_recovery()
SQL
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

# == copy-state.sql

# How far the copy of a new node has got:
#   size_mb, applied_mb   the size of its database, and the WAL of other nodes that it has got past
#   is_down               a subscription has no worker
#   has_failed            that is in a step which Spock cannot repeat
#   errors                the last three different ones in its log, without those that merely follow from another. Spock and
#                         pg_restore quote the cause inside their own
sql_copy_state() {
  cat <<'SQL'
    WITH down AS (
        SELECT sync_status FROM spock.sub_show_status() JOIN spock.subscription ON sub_name = subscription_name
        JOIN spock.local_sync_status ON sync_subid = sub_id AND sync_relname IS NULL WHERE status = 'down'),
      errors AS (
        SELECT left(found[1], 200) AS text, min(number) AS first
        FROM pg_current_logfile() AS file, pg_stat_file(file),
          regexp_matches(encode(pg_read_binary_file(file, greatest(size - 1000000, 0), 1000000), 'escape'),
            '^.*(?:ERROR|error): +(.*)$', 'gn') WITH ORDINALITY AS lines (found, number)
        WHERE EXISTS (TABLE down) AND found[1] !~ 'nonrecoverable step|transaction is aborted|^table copy failed'
        GROUP BY 1 ORDER BY first DESC LIMIT 3)
    SELECT jsonb_build_object(
      'size_mb', pg_database_size(current_database()) / 1000000,
      'applied_mb', (SELECT floor(sum(remote_lsn - '0/0') / 1e6) FROM pg_replication_origin_status),
      'is_down', EXISTS (TABLE down),
      'has_failed', EXISTS (SELECT FROM down WHERE sync_status IN ('s', 'd', 'c')),
      'errors', ARRAY(SELECT text FROM errors ORDER BY first))
SQL
}

# == describe-task-progress.jq

# Reads a task's log and the result of get_node_copies. Prints the latest step, how much has arrived on each new node,
# and the lines of $amounts.
# Only the names of resources are shown, because other messages quote the command lines of pgBackRest.
jq_describe_task_progress() {
  jq '
    def describe_resource: {
        postgres_service: "a Postgres service", unit: "a systemd unit", instance: "an instance", node: "a node'\''s primary",
        patroni_config: "Patroni'\''s configuration", postgres_database: "the Postgres database",
        pgbackrest_stanza: "a backup repository", pgbackrest_restore: "a restore", subscription: "a subscription",
        wait_for_sync_event: "the replication backlog", peer_catchup: "the replication backlog",
        replication_slot_advance_from_cts: "a replication slot", replication_slot: "a replication slot",
        switchover: "the choice of a primary", check_will_restart: "a Postgres service", dir: "a directory",
        postgres_service_spec: "a Postgres service", patroni_member: "Patroni'\''s keys", patroni_cluster: "Patroni'\''s keys",
        postgres_certs: "an instance'\''s certificates", etcd_creds: "Patroni'\''s login", pgbackrest_config: "backup settings",
        dump_roles: "the roles", roles_source: "the roles", pg_service_conf: "connection settings",
        replication_slot_create: "a replication slot", replication_origin_advance: "a subscription",
        lag_tracker_commit_ts: "the replication backlog", sync_event: "the replication backlog",
        scale_service: "a Postgres service", network: "the database'\''s network", job: "a backup schedule"
      }[sub(".*[.]"; "")] // .;

    # An update begins by reading the state of every resource, and logs nothing meanwhile.
    def describe_step:
      if .fields.resource_type then "working on \(.fields.resource_type | describe_resource) since"
      elif .message == "refreshing current state" then "inspecting every instance since"
      else "last message at" end;

    (input.entries // []) as $entries | $entries[-1] as $entry | input as $copies
    # Once its copy is over, a node that follows a busy source keeps writing, even if the task hangs.
    | [$entries[].fields | select(.resource_type | IN("database.subscription", "database.wait_for_sync_event",
      "database.peer_catchup"))]
    | any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null) as $is_copying
    | [($entry | values | "\(describe_step) \(.timestamp)"),
      (select($is_copying) | $copies[] | select(.is_down | not)
        | "\(.node) has \(.size_mb) MB, and is \(.applied_mb // 0) MB into the WAL of the others"),
      ($amounts / "\n")[]]
    | join(", ")' "$@"
}

# == finish-checkpoint.sql

# Finishes the checkpoint that a base backup is waiting for at full speed, as pg_basebackup --checkpoint=fast would.
# Writes: the dirty buffers, which that checkpoint would write anyway
sql_finish_checkpoint() {
  cat <<'SQL'
    DO $$ BEGIN
      IF EXISTS (SELECT FROM pg_stat_progress_basebackup WHERE phase = 'waiting for checkpoint to finish') THEN
        CHECKPOINT;
      END IF;
    END $$;
    SELECT to_jsonb(true)
SQL
}

# == is-waiting-for-commit.jq

# Reads a task's log. Prints whether the copy of a node is at a step that only ends when another node commits.
jq_is_waiting_for_commit() {
  jq '
    [.entries[]?.fields
      | select(.resource_type | IN("database.peer_catchup", "database.replication_slot_advance_from_cts"))]
    | any(group_by([.resource_type, .resource_id])[]; last.duration_ms == null)' "$@"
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

# == list-unhealthy-hosts.jq

# Reads an update request, its database and the host entries. Prints the hosts that the update needs and that are not
# healthy, apart from the $removed ones.
jq_list_unhealthy_hosts() {
  jq '
    input as $request | input as $database | input as $hosts
    | [($request.spec | .nodes, .services | .[]?.host_ids[]),
      ($database | .instances, .service_instances | .[]?.host_id)]
    | . - $removed / "," - [$hosts[] | select(.status.state == "healthy").id]
    | unique | join(",")' "$@"
}

# == progress.sql

# What a node has received from each provider, as {PROVIDER: {...}}:
#   slot           its slot on the provider
#   lsn            the position in the provider's WAL at which its subscription would resume. WAL replay does not move
#                  it, so on a replica and after a crash it is too low until the next change arrives
#   recorded_lsn   the position according to spock.progress, which keeps that of a node that has since been replaced
#   committed_at   the last commit according to spock.progress, which can miss the final second
#   last_applied   the exact time of the last commit, or null if it is not among the node's recent transactions
#   received_until, received_at_least   the same, or else an upper and a lower bound for it
sql_progress() {
  cat <<'SQL'
    WITH applied AS (
        SELECT c.roident, max(c.timestamp) AS at
        FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 100000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
        WHERE current_setting('track_commit_timestamp')::boolean GROUP BY 1)
    SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
      'slot', s.sub_slot_name, 'lsn', coalesce(o.remote_lsn, '0/0') - '0/0',
      'recorded_lsn', coalesce(to_jsonb(p)->>'remote_commit_lsn', to_jsonb(p)->>'remote_lsn')::pg_lsn - '0/0',
      'committed_at', p.remote_commit_ts, 'last_applied', extract(epoch FROM a.at)::text,
      'received_at_least', coalesce(extract(epoch FROM coalesce(a.at,
        greatest(p.remote_commit_ts, pg_xact_commit_timestamp(s.xmin)))), 0)::text,
      'received_until', coalesce(extract(epoch FROM coalesce(a.at,
        greatest(p.remote_commit_ts + interval '5 s', pg_xact_commit_timestamp(s.xmin)))), 0)::text))
    FROM spock.subscription s
    JOIN spock.node n ON n.node_id = s.sub_origin
    LEFT JOIN spock.progress p ON p.node_id = s.sub_target AND p.remote_node_id = s.sub_origin
    LEFT JOIN pg_replication_origin_status o ON o.external_id = s.sub_slot_name
    LEFT JOIN applied a ON a.roident = n.node_id
SQL
}

# == rebuild-resource-state.jq

# Reads a workflow's history, and prints the resource state that it would have saved had it failed at that point. Prints
# nothing if it has changed no resource.
#
# Each step starts with a copy of the state so far. The steps that have the last copy ran side by side, and are applied to
# it. One without a result counts as failed: what it has created or was deleting may exist, and an update is repeated.
jq_rebuild_resource_state() {
  jq '
    def decode: @base64d | fromjson;

    def record($change): ["resources", ($change.resource.identifier | .type, .id)] as $path
      | if $change.type == "delete" then delpaths([$path]) else setpath($path; $change.resource) end;

    # A wait creates nothing. If it were recorded, the next update would begin by repeating it, forever.
    def as_failed: select(.type != "delete" and .resource.identifier.type != "database.wait_for_sync_event")
      | .resource += {error: "plan-recovery: its task was cancelled", needs_recreate: (.type == "create")};

    reduce (inputs.event | .seid |= tostring) as $event ({};
      if $event.attr.name == "ApplyEvent" then
        ($event.attr.inputs[0] | decode) as $step
        | if .state == $step.state then . else $step | {database_id, state} end
        | .steps[$event.seid] = {request: $step.event}
      elif $event.attr.result and .steps[$event.seid] then
        .steps[$event.seid].result = ($event.attr.result | decode).event
      else . end)
    | select(.state)
    | [.steps[] | .result // (.request | as_failed)] as $changes
    | {database_id, state: (reduce $changes[] as $change (.state; record($change)))}' "$@"
}

# == streamed-megabytes.sql

# How much a primary has sent to the replicas that are being copied from it.
sql_streamed_megabytes() {
  cat <<'SQL'
    SELECT coalesce(floor(sum(backup_streamed) / 1e6), 0) FROM pg_stat_progress_basebackup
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

# == sync-event.sql

# Sends a message to every subscriber, and returns its position. It holds no user data.
# Writes: a message in the WAL
sql_sync_event() {
  cat <<'SQL'
    SELECT spock.sync_event() - '0/0'
SQL
}

# ==== 11. Rows ========================================================================================================
# Finds out from positions and logs whether a node has missed anything, and compares the nodes' schemas. Only the repair script
# reads or writes an application's rows. It changes one only if evidence ties it to a known loss, or the operator has approved.
#
# State in plan-recovery/, on disk or in etcd: losses, repairs

# == losses.sh
# A loss says which commits a node has missed. Its times are those of the origin's clock, in seconds:
#   {node, origin, after, before}    those of the origin between two times
#   {node, origin, after, reached}   those after a time, up to the furthest that any node has reached

get_losses() {
  local database="$1"
  get_keys_below "plan-recovery/losses/${database}/" | jq -c '[.[]]'
}

forget_losses() {
  local database="$1"
  local losses
  losses=$(get_losses "${database}")
  if [[ "${losses}" == '[]' ]]; then return 0; fi
  # When: a replica has been promoted
  # Change: etcdctl del --prefix plan-recovery/losses/<database>/
  run etcdctl_timed del --prefix "plan-recovery/losses/${database}/"
}

# For what no comparison can show. Verification repeats the note until the operator deletes its file.
add_repair_note() {
  local database="$1" note="$2"
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note}"
}

# == repair-script.sh
# Rows are read and written by a script of their own, which the removal, the addition and verification start.

# A misspelled database would leave its rows as they are, without a word.
require_valid_repair_options() {
  local flag choices choice
  for flag in --source-of-truth --compare --rebuild; do
    choices="${OPTIONS["${flag}"]:-}"
    for choice in ${choices//,/ }; do require_known_database "${choice%=*}" "${flag}"; done
  done
}

# Prints what an option of the form DB=NODE,... names for a database.
get_named_node() {
  local flag="$1" database="$2"
  if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  jq -Rr --arg database "${database}" '[. / "," | .[] / "=" | select(.[0] == $database)[1]] | unique | join(",")' \
    <<<"${OPTIONS["${flag}"]}"
}

# Prints the node that --source-of-truth names for a database, or nothing. Any other name would count as a node that
# has no rows.
get_source_of_truth() {
  local database="$1" nodes="$2"
  local source choices
  source=$(get_named_node --source-of-truth "${database}")
  if [[ -n "${source}" ]] && ! jq -e --arg source "${source}" 'index($source)' <<<"${nodes}" >/dev/null; then
    choices=$(jq -r --arg database "${database}" 'map("\($database)=\(.)") | join(" or ")' <<<"${nodes}")
    die 64 "${source} is not one of the remaining nodes of database ${database}" "use --source-of-truth ${choices}"
  fi
  echo "${source}"
}

may_read_rows() { [[ -z "${OPTIONS['--skip-rows']:-}" ]]; }

# Runs the repair script for a database, with this script's options and lock, and returns its exit status. It runs in the
# background because bash handles Ctrl-C at once only during `wait`.
run_repair_script() {
  local database="$1" arguments=("${@:2}")
  local script="${SELF%/*}/${REPAIR_SCRIPT}" pid_file="${SCRATCH%%/databases/*}/repair-script.${database}" flag status=0
  if [[ ! -f "${script}" ]]; then die 78 "${script} is missing" 'copy the reviewed bundle again'; fi
  for flag in --address --moved --incident --verbose --approve --source-of-truth --compare --compare-for --no-repair \
    --rebuild --ask; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    arguments+=("${flag}")
    if [[ -n "${OPTION_SYNTAX["${flag}"]:-}" ]]; then arguments+=("${OPTIONS["${flag}"]}"); fi
  done
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" --database "${database}" "${arguments[@]}" </dev/null >&3 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}"
  return "${status}"
}

# An exit hook. Nothing may be written after this script has exited, so it waits for them to stop their work on the server.
stop_repair_scripts() {
  local pid_file pid
  for pid_file in "${SCRATCH}"/repair-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    timeout "${DEADLINE_FRESH}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
  done
}

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced. No instance is promoted until Postgres
# itself has shown which one has the most commits.
#
# State in plan-recovery/, on disk or in etcd: holds, promotions

# == promotion-hold.sh
# Keeps Patroni from promoting an instance on the word of an etcd that may predate a failover.
#
# A node is held while its leader key names a member that does not exist. Every instance then runs as a replica and
# serves reads, and none is promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Ends the hold of a node that has a primary again, or no longer exists.
drop_hold() {
  local scope="$1"
  local name leader
  name=$(get_hold_name)
  leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
  # Rarely: a held node has been removed from its database
  # Change: etcdctl del /patroni/<node>/leader
  if [[ "${leader}" == "${name}" ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
  forget_hold "${scope}"
}

# Ends the holds of these nodes of a database, which have just been removed.
drop_holds() {
  local database="$1" nodes="$2"
  local node
  for node in ${nodes//,/ }; do
    if [[ -e "plan-recovery/holds/${database}:${node}" ]]; then drop_hold "${database}:${node}"; fi
  done
}

forget_hold() {
  local scope="$1"
  # Change: etcdctl del plan-recovery/holds/<node>
  run etcdctl_timed del "plan-recovery/holds/${scope}"
  run rm -f -- "plan-recovery/holds/${scope}"
}

# == slots.sh
# Keeps a promotion from costing the other Spock nodes rows that are written after it.
#
# A subscriber may have received more of the old primary than the replica has. It would resume at that position, and skip
# what the new primary writes before it. So the replica's slots are parked under other names, which keeps their WAL and
# keeps subscribers out. Each gets its slot back once it has been checked, however much later its host returns.
#
# plan-recovery/promotions/NODE records what is left to do:
#   read_only     the instances that accept no writes until they have all their slots, and have skipped keys
#   may_lag       another instance, which is left out, may have had more commits
#   is_promoted   the promotion has been seen
#   peers         {PEER: {has_slot, position, last_commit, received_until}} as of the promotion: see sql_park_slots.
#                 When a peer gets its slot back, sent_until says up to when it has this node's commits

# ALTER SYSTEM has to be the only statement of its query.
set_read_only() {
  local database="$1" instance="$2" value="$3"
  local sql
  if [[ "${value}" == 'on' ]]; then sql=$(sql_refuse_writes); else sql=$(sql_accept_writes); fi
  # Change: psql ALTER SYSTEM ... default_transaction_read_only (on, until the new primary is prepared)
  run query_instance "${database}" "${instance}" postgres "${sql}" </dev/null || return
  sql=$(sql_reload_settings)
  run query_instance "${database}" "${instance}" postgres "${sql}" </dev/null
}

# == subscribers.sh
# Compares a promoted node with each of its peers, records the commits that either lacks, and gives the peer its slot back.

# Until these nodes (a JSON array) have been checked, a repair could take a row that one has missed for a deleted one.
require_checked_promotions() {
  local database="$1" nodes="$2"
  local unchecked
  unchecked=$(get_keys_below "plan-recovery/promotions/${database}:" | jq -r --argjson nodes "${nodes}" \
    '[to_entries[] | select(IN(.key; $nodes[]) and IN(.value.peers | keys[]; $nodes[])).key] | join(", ")')
  if [[ -n "${unchecked}" ]]; then
    die 75 "${unchecked} of database ${database} has been promoted, and not yet compared with the other surviving nodes" \
      'check that they are up and replicate, then run bash recover.sh'
  fi
}

# == accept-writes.sql

# Undoes refuse-writes.sql.
# Writes: postgresql.auto.conf
sql_accept_writes() {
  cat <<'SQL'
    ALTER SYSTEM RESET default_transaction_read_only
SQL
}

# == refuse-writes.sql

# Keeps ordinary clients from writing, also after a promotion or a restart.
# Writes: postgresql.auto.conf
sql_refuse_writes() {
  cat <<'SQL'
    ALTER SYSTEM SET default_transaction_read_only = on
SQL
}

# == reload-settings.sql

# Puts changed settings into force.
sql_reload_settings() {
  cat <<'SQL'
    SELECT pg_reload_conf()
SQL
}

# ==== 13. Replacement =================================================================================================
# Takes destroyed hosts out of their databases and the cluster, and gives their replacements the nodes back. A database without a
# surviving node is restored from its repository first. A copied node is added closed to clients, completed, and then opened.
# One check says whether that can work, for the rehearsal, the removal and the addition.
#
# Sets: DELETIONS, ETCDCTL_ENDPOINTS, IS_UNANNOUNCED, JOBS, REMOVALS
# State in $RUN_DIR: dropped, dumped, quorum-intact, specs, specs.new
# State in plan-recovery/, on disk or in etcd: closed, log, restore, retired

# == deletion.sh
# Deletes a database that has lost every node. The API keeps its hosts until it is gone, but cannot delete it: that
# would wait forever for them.

has_node_outside() {
  local database="$1" hosts="$2"
  local directory remaining
  directory=$(get_database_directory "${database}")
  remaining=$(build_removal_request "${hosts}" <"${directory}/request.json" | jq '.spec.nodes | length') \
    || die_unreadable "${database}"
  [[ "${remaining}" != 0 ]]
}

is_being_deleted() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e 'has("deleted")' "${directory}/record.json" >/dev/null
}

is_deletion_confirmed() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--delete-database']:-},${OPTIONS['--restore-database']:-}"
}

require_consent_to_delete() {
  local databases=("$@")
  local database unconfirmed='' restorable='' lost='' choices=''
  for database in "${databases[@]}"; do
    if is_being_deleted "${database}"; then continue; fi
    if has_backup_repository "${database}"; then
      restorable+="${restorable:+,}${database}"
      if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
        require_reachable_repository "${database}"
      fi
    elif is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
      die 78 "database ${database} has no backup repository" "name it with --delete-database, not --restore-database"
    else
      warn "database ${database} has no backup repository: without those disks, its data is lost"
      lost+="${lost:+,}${database}"
    fi
    if ! is_deletion_confirmed "${database}"; then unconfirmed+="${unconfirmed:+, }${database}"; fi
  done
  if [[ -z "${unconfirmed}" ]]; then return 0; fi
  choices="${restorable:+ --restore-database ${restorable}}${lost:+ --delete-database ${lost}}"
  die 78 "every node of ${unconfirmed} is on a host that is gone, or has no data on ${HOST}" \
    "bring one of those hosts back, or mount the missing disk, if you can. Otherwise add${choices}"
}

describe_deletion() {
  local database="$1"
  if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
    echo "Delete database ${database}, which has no node left, so that it can be restored from its backups"
  else
    echo "Delete database ${database}, which has no node left"
  fi
}

delete_database() {
  local database="$1"
  local directory hosts instances nodes
  directory=$(get_database_directory "${database}")
  hosts=$(jq -r '[.spec.nodes[].host_ids[]] | join(",")' "${directory}/request.json")
  hosts=$(select_lost_hosts "${hosts}")
  require_hosts_down "${hosts}"
  require_unchanged_spec "${database}"
  if is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then request_restoration "${database}"; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --slurpfile request "${directory}/request.json" '.deleted //= $request[0]'
  instances=$(jq -r '.instances[]?.id' "${directory}/database.json")
  revoke_logins "${instances}"
  show_closed_nodes "${database}" ''
  remove_database_services "${database}"
  forget_instance_resources "${database}"
  delete_database_entry "${database}"
  nodes=$(jq -r '[.spec.nodes[].name] | join(",")' "${directory}/request.json")
  drop_holds "${database}" "${nodes}"
  if ! is_listed "${database}" "${OPTIONS['--restore-database']:-}"; then
    info "To create ${database} again, with restore_config if it has backups, see its spec in ${DATA_DIR}/${RUN_DIR}/specs"
  fi
}

delete_database_entry() {
  local database="$1"
  local task
  # Irreversible: DELETE ${RECOVERY_API}/v1/databases/${database}?force=true
  task=$(run_api_task DELETE "/v1/databases/${database}?force=true")
  wait_for "${DEADLINE_TASK}" "the deletion of ${database}" 'absent|failed' probe_database_state "${database}"
  if [[ "${LAST_STATE}" == 'failed' ]]; then
    die 1 "the deletion of ${database} failed" \
      "see GET /v1/databases/${database}/tasks/${task} for the cause, then run this script again"
  fi
}

# Leaves only the resources that can still be deleted: the network, the backup schedules, Patroni's keys in etcd, and
# the monitors on hosts that are up. No directory is among them, so no data is deleted.
forget_instance_resources() {
  local database="$1"
  local healthy stored
  healthy=$(jq -c 'map(select(.status.state == "healthy").id)' <<<"${HOST_ENTRIES}")
  stored=$(get_stored_value "/resource_state/${database}" \
    | jq_keep_deletable_resources -c --argjson healthy "${healthy}")
  if [[ -z "${stored}" ]]; then return 0; fi
  # Irreversible: etcdctl put <key root>/resource_state/${database} (bypasses the API, to drop the lost instances)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${stored}"
}

# Prints a database's state, absent or unknown.
probe_database_state() {
  local database="$1"
  local databases
  databases=$(get_databases) \
    && jq -r --arg id "${database}" 'map(select(.id == $id) | .state // "unknown")[0] // "absent"' <<<"${databases}" \
    || echo unknown
}

# == disk-space.sh
# Checks that a copy will fit. A full disk stops Postgres, but these are estimates, so they only warn.

# Prints the result of sql_disk_usage with the `id` of each primary that answers, as an array.
get_disk_usage() {
  local database="$1"
  local directory instances instance sql
  directory=$(get_database_directory "${database}")
  instances=$(jq -r '.instances[]? | select(.postgres.role == "primary").id' "${directory}/database.json")
  # Change: psql CREATE TEMP TABLE disk (for the output of df, even in a dry run)
  sql=$(sql_disk_usage)
  for instance in ${instances}; do
    ask_instance "${database}" "${instance}" postgres "${sql}" | jq -c --arg id "${instance}" 'objects | .id = $id'
  done | jq -sc .
}

# == intact-quorum.sh
# Replaces a host of a cluster that has kept its quorum. Phases 1 to 4 are not needed then, but the later scripts
# look for the announcement that phase 4 makes.

# Like require_restored_cluster, but also accepts a cluster that this plan has not restored, and sets IS_UNANNOUNCED.
require_cluster_with_quorum() {
  local published
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  published=$(get_published_recovery_id) \
    || die 75 "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again in a minute'
  if [[ "${published}" == "${PLAN}"-* ]]; then
    require_restored_cluster
    return
  fi
  select_latest_run
  require_no_partial_rollback
  if [[ -d "${RUN_DIR}" ]]; then select_next_run; fi
  require_no_unfinished_recovery
  require_undivided_cluster "${published}"
  IS_UNANNOUNCED='yes'
}

# Another bundle's recovery may be under way, with this host in the restored cluster or still in the old one.
require_undivided_cluster() {
  local published="$1"
  local voters host other
  load_host_entries
  voters=$(get_voters)
  survey_servers "${OTHER_SERVERS[@]}"
  for host in "${OTHER_SERVERS[@]}"; do
    if is_registered "${host}" && ! is_listed "${host}" "${voters}"; then
      die 78 "${host} is not a voting member, so a recovery may be unfinished" \
        'finish it with the recover.sh at the top of the bundle that began it'
    fi
    if [[ "${STATE_OF["${host}"]}" != 'serving' ]]; then continue; fi
    other=$(ETCDCTL_ENDPOINTS="${CLIENT_URL_OF["${host}"]}" get_published_recovery_id) \
      || die 75 "could not tell whether ${host} serves the same cluster" 'run this script again in a minute'
    if [[ "${other}" != "${published}" ]]; then
      die 78 "split brain: ${host} and ${HOST} serve different clusters" \
        'run bash recover.sh, without options, on the servers that have not rejoined since the recovery'
    fi
  done
}

announce_replacement() {
  local suffix
  suffix=$(openssl rand -hex 6)
  run mkdir -p -- "${RUN_DIR}"
  set_marker quorum-intact # There is nothing to roll back, and a later quorum loss begins a recovery of its own.
  record_database_state
  # Change: etcdctl put plan-recovery ...
  run etcdctl_timed put plan-recovery "${RUN_DIR##*/}.${suffix}"
}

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

# Refuses unless a node could be copied from those that the request keeps.
require_copyable_database() {
  local database="$1" request_file="$2" fix="$3"
  local directory survivors result
  directory=$(get_database_directory "${database}")
  survivors=$(jq '.spec.nodes | map(select(.source_node | not)) | length' "${request_file}")
  result=$(get_obstacles "${directory}/database.json" "${request_file}" "${survivors}")
  warn_of_obstacles "${database}" <<<"${result}"
  if jq -e 'any(.obstacles[]; .is_blocking)' <<<"${result}" >/dev/null; then
    die 78 "a new node of database ${database} could not be copied" "follow the warnings above, then run this script again. ${fix}"
  fi
}

# == opening.sh
# A copied node is added in two updates. The first creates it, closed to clients by a rule in its pg_hba_conf and by
# another port. The second, the opening, undoes both and adds what had to wait:
#   services   they cannot start while their node rejects them
#   replicas   see jq_build_first_update and back_up_before_replicas
# A restored node is closed and opened in the same way.

# triage.sh and watch.sh read this file, which needs no etcd.
show_closed_nodes() {
  local database="$1" nodes="$2"
  if [[ -n "${nodes}" ]]; then
    run mkdir -p -- plan-recovery/closed
    run tee -- "plan-recovery/closed/${database}" <<<"${nodes}"
  elif [[ -e "plan-recovery/closed/${database}" ]]; then
    run rm -- "plan-recovery/closed/${database}"
  fi
}

# == rebuild.sh
# Rows cannot express all that a node may have missed, such as a schema change. --rebuild then dumps the node, and drops it
# like a lost one. The removal record has it added again as a copy.

# Prints the node that --rebuild names for a database, unless this recovery has dropped it already.
get_node_to_rebuild() {
  local database="$1"
  local node
  node=$(get_named_node --rebuild "${database}")
  if [[ -n "${node}" ]] && ! has_marker "dropped.${database}.${node}"; then echo "${node}"; fi
}

# The same command may be run again and again, so --rebuild works only once for a node.
warn_if_rebuilt() {
  local database="$1"
  local node
  node=$(get_named_node --rebuild "${database}")
  if [[ -z "${node}" ]]; then return 0; fi
  warn "node ${node} of database ${database} has been rebuilt before, and stays. To rebuild it again, first run: \
rm ${DATA_DIR}/${RUN_DIR}/dropped.${database}.${node}"
}

# The spec lacks the node from the moment that its removal is sent. Until then, the node may have outgrown its dump.
is_set_aside() {
  local database="$1" node="$2"
  local hosts
  hosts=$(get_node_hosts "${database}" "${node}")
  [[ -z "${hosts}" ]] && has_marker "dumped.${database}.${node}"
}

require_rebuildable_node() {
  local database="$1" node="$2"
  local directory choices
  directory=$(get_database_directory "${database}")
  if is_set_aside "${database}" "${node}"; then return 0; fi
  if ! jq -se --arg node "${node}" 'any(.[0].spec.nodes[]; .name == $node) and .[1].spec.nodes != []' \
    "${directory}"/{request,removal}.json >/dev/null; then
    choices=$(jq -r '[.spec.nodes[].name] | join(", ")' "${directory}/request.json")
    die 64 "${node} is not a node of database ${database} that another one can replace" "its nodes are: ${choices}"
  fi
  require_room_for_dump "${database}"
  warn "node ${node} of database ${database} will refuse writes, and is then dropped. What only it has stays in \
${DATA_DIR}/${RUN_DIR}/${database}.${node}.dump"
}

# The dump shares its disk with etcd.
require_room_for_dump() {
  local database="$1"
  local needed free
  needed=$(get_disk_usage "${database}" | jq 'map(.size) | max // 0 | . * 2 / 1048576 | ceil')
  free=$(df --output=avail --block-size=1M -- "${DATA_DIR}" | tail -n 1)
  if ((needed == 0 || needed > free)); then
    die 78 "a dump of database ${database} may not fit into the ${free// /} MB that are free in ${DATA_DIR}" \
      "check that its nodes answer, and make room for twice their size, ${needed} MB"
  fi
}

# Stops the writes on a node, lets the others receive its last commits, and dumps it.
set_node_aside() {
  local database="$1" node="$2"
  local directory dump_file="${RUN_DIR}/${database}.${node}.dump" name primaries instance others other
  directory=$(get_database_directory "${database}")
  if is_set_aside "${database}" "${node}"; then return 0; fi
  name=$(jq -r .spec.database_name "${directory}/database.json")
  primaries=$(get_database "${database}" | jq -c '[.instances[] | select(.postgres.role == "primary")]')
  instance=$(jq -r --arg node "${node}" 'first(.[] | select(.node_name == $node).id)' <<<"${primaries}")
  others=$(jq -r 'input.spec.nodes as $nodes | .[] | select(IN(.node_name; $nodes[].name)).id' \
    - "${directory}/removal.json" <<<"${primaries}")
  if [[ -z "${instance}" ]] || ! set_read_only "${database}" "${instance}" on; then
    die 75 "node ${node} of database ${database} has no primary that answers" 'start it, then run this script again'
  fi
  for other in ${others}; do
    if catch_up "${database}" "${name}" "${node}" "${instance}" "${other}"; then continue; fi
    add_repair_note "${database}" "${other} did not catch up with the old ${node}, whose rows are in ${DATA_DIR}/${dump_file}"
  done
  if [[ -e "${dump_file}" ]]; then run mv --backup=numbered -T -- "${dump_file}" "${dump_file}.old"; fi
  info "Dumping node ${node} of database ${database} to ${DATA_DIR}/${dump_file}"
  if ! query_seconds=86400 run dump_instance "${database}" "${instance}" "${name}" "${dump_file}"; then
    info "$(tail -n 3 -- "${SCRATCH}/output")"
    set_read_only "${database}" "${instance}" off
    die 75 "could not dump node ${node} of database ${database}, so it accepts writes again" \
      'correct the error above, then run this script again'
  fi
  run sync -- "${dump_file}"
  run touch -- "${RUN_DIR}/dumped.${database}.${node}"
}

# Prints the hosts that a node is on, separated by commas.
get_node_hosts() {
  local database="$1" node="$2"
  local directory
  directory=$(get_database_directory "${database}")
  jq -r --arg node "${node}" '[.spec.nodes[] | select(.name == $node).host_ids[]] | join(",")' "${directory}/request.json"
}

# Prints the nodes that one spec has and the next lacks, separated by commas, except for one that is being rebuilt.
get_lost_nodes() {
  local database="$1" before_file="$2" after_file="$3"
  local rebuilt
  rebuilt=$(get_node_to_rebuild "${database}")
  jq -sr --arg rebuilt "${rebuilt}" 'map([.spec.nodes[].name]) | .[0] - .[1] - [$rebuilt] | join(",")' \
    "${before_file}" "${after_file}"
}

# == removal.sh
# Removes a permanently lost host from its databases and from the cluster.

# The API also removes a host that is running, so this is checked here: at first, and again before each removal.
require_hosts_down() {
  local hosts="$1"
  local host states fix='run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  # A host that is off only shows by a timeout, so all are probed at once.
  states=$(
    for host in ${hosts//,/ }; do echo "${host}=$(probe_lost_host "${host}")" & done
    wait
  )
  for host in ${hosts//,/ }; do
    if ! is_listed "${host}=closed" "${states}"; then
      if ! poll_until "${DEADLINE_FRESH}" "the ports of ${host} to close" 'closed|serving|uninitialized' \
        probe_lost_host "${host}"; then
        die 75 "${host} is still listening on ${LAST_STATE}" "${fix}"
      elif [[ "${LAST_STATE}" == 'serving' ]]; then
        die 78 "${host} is running and serves a cluster" "${fix}"
      fi
    fi
    # A host stays healthy in the API for 30 s after it stops.
    wait_for "${DEADLINE_FRESH}" "the cluster to notice that ${host} is down" 'down|absent' probe_host_entry "${host}"
  done
}

# A host that has been removed already loses nothing by this run, and may be joining again.
require_other_hosts_down() {
  local subject="$1" lost_hosts="$2"
  local host others=''
  for host in ${lost_hosts//,/ }; do
    if [[ "${host}" != "${subject}" ]] && is_registered "${host}"; then others+="${others:+,}${host}"; fi
  done
  require_hosts_down "${others}"
}

# Prints closed, serving, uninitialized (which is its replacement), or the endpoints that accept connections.
# A host that the inventory lacks is probed at the addresses in its entry, on this host's ports.
probe_lost_host() {
  local host="$1"
  local api_url="${API_URL_OF["${host}"]:-${API_URL}}" addresses address url listening state
  local -a endpoints=()
  addresses="${ADDRESSES_OF["${host}"]:-$(get_host_field "${host}" '.peer_addresses[]?')}"
  addresses+=" ${FORMER_ADDRESS_OF["${host}"]:-}"
  for address in ${addresses}; do
    for url in "${api_url}" "${PEER_URL_OF["${host}"]:-${PEER_URL}}" ${CLIENT_URL_OF["${host}"]:-}; do
      endpoints+=("$(get_url_at "${url}" "${address}")")
    done
  done
  listening=$(get_listening 1.3 "${endpoints[@]}") # allows for one lost packet
  for address in ${addresses}; do
    url=$(get_url_at "${api_url}" "${address}")
    if is_listed "${url}" "${listening}" && state=$(probe_api "${url}") && [[ "${state}" != 'unknown' ]]; then
      listening="${state}"
    fi
  done
  echo "${listening:-closed}"
}

exit_if_removed() {
  local host="$1"
  local state members
  state=$(probe_host_entry "${host}")
  members=$(get_members_of "${host}")
  if [[ "${state}" == 'absent' && -z "${members}" ]]; then exit_already_done; fi
}

# Prints up, down, absent or unknown.
probe_host_entry() {
  local host="$1"
  # shellcheck disable=SC2016  # jq variables
  api_query /v1/hosts -r --arg host "${host}" '.hosts | map(select(.id == $host).status.state)
    | if . == [] then "absent" elif .[0] | IN("unreachable", "unknown") then "down" else "up" end' || echo unknown
}

# Prints those of the named hosts that the cluster lists as down. A named host that is up stays.
select_lost_hosts() {
  local named_hosts="$1"
  jq -r --arg named "${named_hosts}" '
    $named / "," - [""] - map(select(.status.state | IN("unreachable", "unknown") | not).id) | unique | join(",")' \
    <<<"${HOST_ENTRIES}"
}

# Finds the databases that have anything on the lost hosts, and checks all of their updates before the first one is
# sent. Sets REMOVALS to those with a surviving node, and DELETIONS to the rest.
plan_removals() {
  local lost_hosts="$1"
  local database directory hosts lost
  local -a promoting=()
  REMOVALS=() DELETIONS=()
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    hosts=$(jq -r --arg lost "${lost_hosts}" '
      [(.spec | .nodes, .services | .[]?.host_ids[]), (.instances, .service_instances | .[]?.host_id)]
      | map(select(IN($lost / "," | .[]))) | unique | join(",")' "${directory}/database.json")
    if [[ -z "${hosts}" ]] && has_node_outside "${database}" "${HOST}"; then continue; fi
    # If this host is a new machine, its own missing instances would make the update fail.
    lost=$(list_lost_instances "${database}") || die_unreadable "${database}"
    if [[ -n "${lost}" ]]; then
      require_all_instances_lost "${database}" "${lost}"
      warn "database ${database} has no data on ${HOST}, so ${HOST} leaves it too. If a disk is only unmounted, mount it first"
      hosts+="${hosts:+,}${HOST}"
    fi
    if is_being_deleted "${database}" || ! has_node_outside "${database}" "${hosts}"; then
      DELETIONS+=("${database}")
    elif [[ -n "${hosts}" ]]; then
      plan_removal "${database}" "${hosts}" 'add --also'
      if is_awaiting_promotion "${database}"; then promoting+=("${database}"); else REMOVALS+=("${database}"); fi
    fi
  done
  require_consent_to_delete "${DELETIONS[@]}"
  for database in "${REMOVALS[@]}"; do wait_for_primaries "${database}"; done
  require_comparable_survivors "${REMOVALS[@]}"
  REMOVALS+=("${promoting[@]}") # They go last, and their own jobs wait and compare.
}

# A host can only leave a database as a whole, which must not cost it an instance that still has its data.
require_all_instances_lost() {
  local database="$1" lost="$2"
  local directory intact
  directory=$(get_database_directory "${database}")
  intact=$(jq -r --arg host "${HOST}" --arg lost "${lost}" \
    '[.instances[]? | select(.host_id == $host).id] - $lost / "\n" | join(", ")' "${directory}/database.json")
  if [[ -n "${intact}" ]]; then
    die 78 "the data of ${lost} is missing on ${HOST}, but that of ${intact} is not" \
      'mount the missing disk, then run this script again'
  fi
}

# Writes removal.json, the request that takes the hosts out of a database. They must all leave in one
# update, because an update for one would wait forever for the others.
plan_removal() {
  local database="$1" hosts="$2" fix_for_lost_host="$3"
  local directory rebuilt
  directory=$(get_database_directory "${database}")
  if ! jq -e 'any(has("etcd_mode"))' <<<"${HOST_ENTRIES}" >/dev/null; then
    die 78 "removing a host from database ${database} requires Control Plane 0.7 or later" \
      'upgrade the Control Plane first'
  fi
  echo "${hosts}" >"${directory}/removed-hosts"
  rebuilt=$(get_node_to_rebuild "${database}")
  build_removal_request "${hosts}" "${rebuilt}" <"${directory}/request.json" >"${directory}/removal.json"
  # Rarely: --rebuild is given
  if [[ -n "${rebuilt}" ]]; then
    require_rebuildable_node "${database}" "${rebuilt}"
  else
    warn_if_rebuilt "${database}"
  fi
  require_valid_update "${database}" "${directory}/removal.json" "${hosts}" "${fix_for_lost_host}"
  require_way_back "${database}" "${hosts}"
}

# Dropping a node cannot be undone, so a copy has to be able to take its place, unless its hosts are retired.
require_way_back() {
  local database="$1" hosts="$2"
  local directory nodes rebuilt host replaced=''
  directory=$(get_database_directory "${database}")
  nodes=$(get_dropped_nodes "${directory}")
  rebuilt=$(get_node_to_rebuild "${database}")
  for host in ${hosts//,/ }; do
    if ! is_listed "${host}" "${OPTIONS[--retire]:-}"; then replaced+="${replaced:+,}${host}"; fi
  done
  if [[ -z "${nodes}" || -z "${replaced}${rebuilt}" ]]; then return 0; fi
  require_copyable_database "${database}" "${directory}/removal.json" \
    "Nothing has been removed.${replaced:+ If no machine will replace it, add --retire ${replaced}}"
}

is_awaiting_promotion() {
  local database="$1"
  local directory state
  directory=$(get_database_directory "${database}")
  jq -e 'any(.spec.nodes[]; .host_ids[1])' "${directory}/request.json" >/dev/null || return 1
  state=$(probe_primaries "${database}" "${directory}/removal.json")
  [[ "${state}" != 'ready' ]]
}

# An update fails while a node has no primary. A failed database may never get one, so its update is attempted regardless.
wait_for_primaries() {
  local database="$1"
  local directory state primaries hosts
  directory=$(get_database_directory "${database}")
  state=$(jq -r .state "${directory}/database.json")
  if ! is_one_of "${state}" available degraded || is_released "${database}"; then return 0; fi
  primaries=$(probe_primaries "${database}" "${directory}/removal.json")
  if [[ "${primaries}" == 'ready' ]]; then return 0; fi
  require_no_hold "${database}" "${directory}/removal.json" # waiting would not end it
  if ! poll_until "${DEADLINE_API}" "the remaining nodes of ${database} (--release ${database} skips this)" ready \
    probe_primaries "${database}" "${directory}/removal.json"; then
    hosts=$(<"${directory}/removed-hosts")
    die 75 "timed out after ${DEADLINE_API} s waiting for the remaining nodes of ${database}: ${LAST_STATE}" \
      "if a primary still runs on ${hosts}, power its host off, so that its replica takes over. Then run this script again"
  fi
}

# Since Control Plane 1.0, removing a host updates every database that can be modified, and so waits for all their hosts.
require_removable_host() {
  local lost_hosts="$1"
  local version database directory
  version=$(api_query /v1/version -r '.version // "unknown"') \
    || die 75 "could not read the Control Plane's version from ${RECOVERY_API}" 'run this script again'
  if [[ ! "${version}" =~ ^v?[1-9][0-9]*\. ]]; then return 0; fi
  load_databases
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    if jq -e '.state | IN("available", "degraded", "failed")' "${directory}/database.json" >/dev/null; then
      require_valid_update "${database}" "${directory}/request.json" "${lost_hosts}" 'add --also'
    fi
  done
}

# Removes the hosts from the request on standard input, along with the nodes and services that have no other host.
build_removal_request() {
  local hosts="$1" rebuilt="${2:-}"
  jq_remove_hosts -c --arg hosts "${hosts}" --arg rebuilt "${rebuilt}"
}

# Adds an entry to record.json for each host that is leaving.
plan_removal_record() {
  local database="$1"
  local directory rebuilt hosts voters size record
  directory=$(get_database_directory "${database}")
  rebuilt=$(get_node_to_rebuild "${database}")
  hosts="$(<"${directory}/removed-hosts"),$(get_node_hosts "${database}" "${rebuilt}")"
  voters=$(get_voters)
  get_request_with_ports "${database}" >"${directory}/with-ports.json" || die_unreadable "${database}"
  size=$(get_disk_usage "${database}" | jq 'map(.size) | max')
  record=$(jq_record_removed_hosts -nc --arg hosts "${hosts}" --arg voters "${voters}" --argjson size "${size}" \
    "${directory}"/{with-ports,database,progress,record}.json)
  echo "${record}" >"${directory}/record.json"
}

# Prints request.json with the ports that the Control Plane has chosen, which it forgets with their instances.
get_request_with_ports() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  get_database_resources "${database}" | jq_keep_ports -nc "${directory}/request.json" -
}

# Saves every database's spec, without secrets, as it was before the first removal.
save_database_specs() {
  local database directory
  if [[ -e "${RUN_DIR}/specs" ]]; then return 0; fi
  run mkdir -p -- "${RUN_DIR}/specs.new"
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    jq_redact_spec "${directory}/database.json" >"${SCRATCH}/redacted.json"
    run cp -- "${SCRATCH}/redacted.json" "${RUN_DIR}/specs.new/${database}"
  done
  run mv -T -- "${RUN_DIR}/specs.new" "${RUN_DIR}/specs"
}

# Prints the nodes that have no host left in removal.json, separated by commas.
get_dropped_nodes() {
  local directory="$1"
  jq -sr 'map([.spec.nodes[].name]) | .[0] - .[1] | join(",")' "${directory}/request.json" "${directory}/removal.json"
}

describe_removal() {
  local database="$1"
  local directory hosts nodes
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  nodes=$(get_dropped_nodes "${directory}")
  if [[ -z "${hosts}" ]]; then
    echo "Drop ${nodes:-the old node} of database ${database}"
  else
    echo "Remove ${hosts//,/, } from database ${database}${nodes:+, dropping ${nodes//,/, }}"
  fi
}

remove_database_hosts() {
  local database="$1"
  local directory hosts others nodes rebuilt
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/removed-hosts")
  if [[ ! -e "${directory}/progress.json" ]]; then
    wait_for_primaries "${database}"
    require_comparable_survivors "${database}"
  fi
  others=$(select_lost_hosts "${hosts}")
  require_hosts_down "${others}"
  # Rarely: a host has moved
  repoint_subscriptions "${database}"
  rebuilt=$(get_node_to_rebuild "${database}")
  # Rarely: --rebuild is given
  if [[ -n "${rebuilt}" ]]; then set_node_aside "${database}" "${rebuilt}"; fi
  converge_survivors "${database}"
  plan_removal_record "${database}"
  # Irreversible: POST ${RECOVERY_API}/v1/databases/${database}?remove_host=... (drops the nodes on the lost hosts)
  update_database "${database}" removal "${hosts:+remove_host=}${hosts//,/'&remove_host='}"
  if [[ -n "${rebuilt}" ]]; then run touch -- "${RUN_DIR}/dropped.${database}.${rebuilt}"; fi
  edit_removal_record "${database}" 'del(.update)'
  nodes=$(get_dropped_nodes "${directory}")
  # Rarely: Spock spells the database's name differently
  correct_slots "${database}" "${nodes}"
  # When: a dropped node had replicas
  drop_holds "${database}" "${nodes}"
}

revoke_removed_logins() {
  local lost_hosts="$1"
  local database directory instances
  for database in "${DATABASES[@]}"; do
    directory=$(get_database_directory "${database}")
    instances=$(jq -r --arg lost "${lost_hosts}" '.hosts[$lost / "," | .[]].instances[]?' "${directory}/record.json")
    revoke_logins "${instances}"
  done
}

# The Control Plane leaves the etcd users of lost instances behind. With one, an old disk could boot into a writable
# primary.
revoke_logins() {
  local instances="$1"
  local instance users
  for instance in ${instances}; do
    # Irreversible: etcdctl user delete instance-<instance>
    if run etcdctl_timed user delete "instance-${instance}"; then continue; fi
    if ! users=$(etcdctl_timed user list) || is_listed "instance-${instance}" "${users}"; then
      die 75 "could not delete the etcd user instance-${instance}" 'run this script again'
    fi
  done
}

# An update that finished between two runs has left its note, which would make a later removal look finished too.
forget_finished_removals() {
  local database update
  for database in "${DATABASES[@]}"; do
    update=$(get_noted_update "${database}") || die_unreadable "${database}"
    if jq -e '.kind == "removal" and .outcome == "completed"' <<<"${update:-null}" >/dev/null; then
      edit_removal_record "${database}" 'del(.update)'
    fi
  done
}

# Also removes the etcd member that a failed join left behind.
remove_host_entry() {
  local host="$1"
  local state task=''
  forget_finished_removals
  state=$(probe_host_entry "${host}")
  if [[ "${state}" != 'absent' ]]; then
    # Other steps have changed things by now, so a refusal is only a temporary failure.
    (require_hosts_down "${host}") || exit 75
    (require_removable_host "${host}") || exit 75
    # Change: etcdctl del plan-recovery/retired/${host}
    run etcdctl_timed del "plan-recovery/retired/${host}"
    # Irreversible: DELETE ${RECOVERY_API}/v1/hosts/${host}
    task=$(run_api_task DELETE "/v1/hosts/${host}")
  fi
  if [[ -n "${task}" ]]; then # Control Plane 0.6 removes a host without a task.
    wait_for_task "the removal of ${host}" "/v1/hosts/${host}/tasks/${task}"
    require_completed_task "the removal of ${host}"
  fi
  wait_for "${DEADLINE_TASK}" "${host} to leave the host list" absent probe_host_entry "${host}"
  remove_etcd_member "${host}"
}

remove_etcd_member() {
  local host="$1"
  local member_ids member_id
  member_ids=$(get_members_of "${host}" | awk '{ print $1 }')
  for member_id in ${member_ids}; do
    # Irreversible: etcdctl member remove <the member of ${host}>
    run etcdctl_timed member remove "${member_id}"
  done
}

# Succeeds if --retire names the host, and the cluster does not know yet that it will not be replaced.
is_retirement_pending() {
  local host="$1"
  local retired
  is_listed "${host}" "${OPTIONS[--retire]:-}" || return 1
  retired=$(etcdctl_timed get --print-value-only "plan-recovery/retired/${host}") || retired=''
  [[ -z "${retired}" ]]
}

record_retirement() {
  local host="$1"
  # Change: etcdctl put plan-recovery/retired/${host}
  run etcdctl_timed put "plan-recovery/retired/${host}" <<<yes
}

# == repositories.sh
# pgBackRest keeps a node's backups in BASE_PATH/databases/DATABASE/REPOSITORY_ID/NODE, and refuses to share that place
# with another Postgres cluster. So a rebuilt node gets a new repository id, and the old backups stay where they are.

has_backup_repository() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.spec | any(., .nodes[]; .backup_config.repositories[0])' "${directory}/request.json" >/dev/null
}

# Refuses if all nodes use the same repositories, and each of them is out of this host's reach.
require_reachable_repository() {
  local database="$1"
  local directory unreachable count places
  directory=$(get_database_directory "${database}")
  unreachable=$(list_unreachable_repositories "${database}" "${directory}/request.json")
  count=$(jq '.spec as $spec | [$spec.nodes[] | (.backup_config // $spec.backup_config).repositories | length] | max' \
    "${directory}/request.json")
  if [[ -z "${unreachable}" ]] || (($(wc -l <<<"${unreachable}") < count)); then return 0; fi
  places=$(cut -d ' ' -f 2- <<<"${unreachable}")
  die 69 "${HOST} cannot reach the backups of database ${database} at ${places//$'\n'/ or }" \
    'mount that directory or correct the network, then run this script again'
}

# Prints the number and the place of each repository that all nodes use and this host cannot reach. Only pgBackRest,
# which runs inside an instance, can tell more, and only the database's own hosts need to reach it at all.
list_unreachable_repositories() {
  local database="$1" request_file="$2"
  local request places number place
  request=$(<"${request_file}")
  if jq -e 'any(.. | objects.custom_options // {} | keys[]; test("path|host|port|endpoint"))' <<<"${request}" >/dev/null; then
    return 0 # these options change the place
  fi
  places=$(list_repositories "${request}" | jq_list_shared_repositories -Rnr)
  while read -r number place; do
    if [[ "${place}" =~ ^//([^/:]+[.][^/:]+)(:[0-9]+)? ]]; then
      is_listening "${BASH_REMATCH[1]}${BASH_REMATCH[2]:-:443}" 10 || echo "${number} ${place#//}"
    elif [[ "${place}" == /[!/]* ]]; then
      is_responding "${place}" && [[ -d "${place}/databases/${database}" ]] || echo "${number} ${place}"
    fi
  done <<<"${places}"
}

# == restoration.sh
# Creates a database that has lost every node again, from its pgBackRest repository. Only one node is restored, and
# the others are then added from it: nodes that are restored separately do not hold the same rows.

# Stores what the restoration needs in etcd, under plan-recovery/restore/DATABASE, until the database is back:
#   request        the complete old spec
#   source_node    the node to restore: the one with the latest backup that the Control Plane knows of
#   attempt        the id of the new repository in the last request, by which a rerun recognizes its database
#   revised        the old spec with the versions and the repositories of that attempt
request_restoration() {
  local database="$1"
  local request tasks order
  request=$(get_request_with_ports "${database}") || die_unreadable "${database}"
  tasks=$(get_database_tasks "${database}") || die_unreadable "${database}"
  order=$(jq_order_restoration -nc --arg database "${database}" <<<"${request} ${tasks}")
  # Change: etcdctl put plan-recovery/restore/${database}
  run etcdctl_timed put "plan-recovery/restore/${database}" <<<"${order}"
}

# == survivors.sh
# Makes the surviving Spock nodes equal before a lost node is removed. Spock does not forward changes, so what only one
# survivor has received would never reach the others.

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local name node primary progress
  name=$(jq -r .spec.database_name "${database_file}")
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}")
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif poll_progress "${database}" "${primary}" "${name}"; then
      progress=$(<"${SCRATCH}/query-result")
    else
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}'
  done
}

# The API can list a restarted primary before its name resolves again. Waiting only serves to keep that from stopping
# the script, so there is no wait if the script goes on regardless, or is already bound to stop.
poll_progress() {
  local database="$1" instance="$2"
  local subject="${instance} to answer"
  if is_divergence_accepted "${database}" || [[ -e "${SCRATCH}/survivor-timed-out" ]]; then
    poll_until 0 "${subject}" yes probe_progress "$@"
  elif ! poll_until "${DEADLINE_FRESH}" "${subject}" yes probe_progress "$@"; then
    : >"${SCRATCH}/survivor-timed-out"
    return 1
  fi
}

probe_progress() {
  local database="$1" instance="$2" name="$3"
  local sql
  sql=$(sql_progress)
  query_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/query-result" 2>"${SCRATCH}/query-error" \
    && echo yes || echo no
}

# Prints ready if every node in the request has a primary on one of the request's hosts.
probe_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq_describe_primaries -nr --slurpfile request "${request_file}" 2>/dev/null \
    || echo unknown
}

# Compares the nodes that remain in removal.json, and writes the result of jq_compare_progress to progress.json.
compare_survivors() {
  local database="$1"
  local directory lost_nodes will_repair=true
  local -a survivors
  directory=$(get_database_directory "${database}")
  get_database "${database}" >"${directory}/status.json"
  mapfile -t survivors < <(jq -r '.spec.nodes[].name' "${directory}/removal.json")
  lost_nodes=$(get_lost_nodes "${database}" "${directory}"/{request,removal}.json)
  if is_divergence_accepted "${database}"; then will_repair=false; fi

  if [[ -z "${lost_nodes}" ]] || ((${#survivors[@]} == 1)); then
    jq -n --arg node "${survivors[0]}" '{source_node: $node, findings: [], losses: []}'
  else
    get_survivor_progress "${database}" "${directory}/status.json" "${survivors[@]}" \
      | jq_compare_progress -sc --arg lost "${lost_nodes}" --argjson will_repair "${will_repair}"
  fi >"${directory}/progress.json"
}

# Reports every difference between survivors. Exits if one can neither be repaired nor has been accepted.
require_comparable_survivors() {
  local databases=("$@")
  local database directory nodes findings finding unknown=''
  for database in "${databases[@]}"; do
    directory=$(get_database_directory "${database}")
    nodes=$(jq -c '[.spec.nodes[].name]' "${directory}/removal.json")
    get_source_of_truth "${database}" "${nodes}" >/dev/null # exits if it is not one of them
    compare_survivors "${database}"
    findings=$(jq -r '.findings[]' "${directory}/progress.json")
    if [[ -z "${findings}" ]]; then continue; fi
    while read -r finding; do info "Database ${database}: ${finding}"; done <<<"${findings}"
    if jq -e .losses "${directory}/progress.json" >/dev/null; then
      preview_convergence "${database}"
    elif ! is_divergence_accepted "${database}"; then
      unknown+="${unknown:+,}${database}"
    fi
  done
  if [[ -n "${unknown}" ]]; then
    die 78 "the surviving nodes of ${unknown//,/, } may hold different rows, and replication will not repair that" \
      "start the nodes that do not answer, then run this script again. To go on regardless, add --accept-divergence ${unknown}"
  fi
}

is_divergence_accepted() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--accept-divergence']:-}"
}

# A dry run shows the plan that converge_survivors would apply, or the differences that the operator is accepting.
preview_convergence() {
  local database="$1"
  local directory status=0
  directory=$(get_database_directory "${database}")
  if is_dry_run && may_read_rows; then
    run_repair_script "${database}" --also "$(<"${directory}/removed-hosts")," || status=$?
  fi
  if ((status == 78)) && ! is_divergence_accepted "${database}"; then die_diverged "${database}"; fi
}

# The lost node's name is needed to tell which rows were its own, and its slot keeps the WAL that names what it has
# deleted. So this comes before the removal.
converge_survivors() {
  local database="$1"
  local directory nodes findings recorded status=0
  directory=$(get_database_directory "${database}")
  nodes=$(jq -c '[.spec.nodes[].name]' "${directory}/removal.json")
  # A node that is copied later would inherit a loss that nothing records for it.
  if is_divergence_accepted "${database}" || jq -e 'length == 1' <<<"${nodes}" >/dev/null; then
    findings=$(jq -r '.findings[]' "${directory}/progress.json")
    if [[ -n "${findings}" ]]; then add_repair_note "${database}" "${findings}"; fi
    forget_losses "${database}"
    return
  fi
  recorded=$(get_losses "${database}") || die_unreadable "${database}"
  if [[ "${recorded}" == '[]' ]] && jq -e '.losses == []' "${directory}/progress.json" >/dev/null; then return 0; fi
  require_checked_promotions "${database}" "${nodes}"
  # When: a surviving node has missed commits
  run_repair_script "${database}" --apply --also "$(<"${directory}/removed-hosts")," || status=$?
  if ((status != 0)); then die_diverged "${database}"; fi
}

die_diverged() {
  local database="$1"
  die 78 "database ${database} has not been repaired, so its lost nodes stay" \
    "follow the advice above. To remove them and leave the rows as they are, add --accept-divergence ${database}"
}

# == swarm/host.sh

# Its container has no time zone.
get_control_plane_utc_offset() { echo '+0000'; }

# == updates.sh
# Updates databases through the API: several at a time, and each update only once.

# Runs a function for a database in the background. The job has its own scratch directory, and its failure stops no other.
start_job() {
  local database="$2"
  local job_directory
  job_directory=$(get_database_directory "${database}")
  wait_for_job_slot
  JOBS+=("${database}")
  (
    trap 'echo "$?" 2>/dev/null >"${job_directory}/status"' EXIT
    SCRATCH="${job_directory}" "$@"
  ) &
}

wait_for_job_slot() {
  while (($(jobs -pr | wc -l) >= ${OPTIONS[--parallel]:-4})); do wait -n || true; done
}

# Exits if a job has failed. A refusal becomes status 75, because other databases may have changed by then.
wait_for_jobs() {
  local database directory status failed='' result=75
  wait
  for database in "${JOBS[@]}"; do
    forget_instance_access "${database}"
    directory=$(get_database_directory "${database}")
    status=$(cat -- "${directory}/status" 2>/dev/null) || status='killed'
    if [[ "${status}" == 0 ]]; then continue; fi
    failed+="${failed:+, }${database}"
    if ! is_one_of "${status}" 75 78; then result=70; fi # see `die`
  done
  if [[ -n "${failed}" ]]; then
    info "Not finished: ${failed}. The errors are above"
    exit "${result}"
  fi
}

# Sends a request and waits for its task. An update can outlast the script, so the next run waits for the same one.
# The kind is removal, addition, withdrawal or opening. The note stays in the record until the caller deletes it.
update_database() {
  local database="$1" kind="$2" query="$3" watcher="${4:-}"
  local directory task
  directory=$(get_database_directory "${database}")
  task=$(find_update_to_resume "${database}" "${kind}")
  if [[ -z "${task}" ]]; then
    if ! is_released "${database}"; then require_no_hold "${database}" "${directory}/${kind}.json"; fi
    require_unchanged_spec "${database}"
    # Rarely: --release is given
    if is_released "${database}"; then release_database "${database}"; fi
    # Rarely: the last update was cancelled
    save_cancelled_work "${database}"
    note_update "${database}" "${kind}"
    task=$(run_api_task POST "/v1/databases/${database}${query:+?${query}}" "${directory}/${kind}.json")
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg task "${task}" '.update.task = $task'
    get_stored_value "/database_specs/${database}" >"${directory}/stored.json"
  fi
  wait_for_task "the update of ${database}" "/v1/databases/${database}/tasks/${task}" "${database}" "${watcher}"
  forget_instance_access "${database}"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --slurpfile task "${SCRATCH}/task.json" '.update.status = $task[0].status'
  if [[ "${kind}" == 'opening' ]]; then advise_on_failed_opening "${database}"; fi
  require_completed_task "the update of ${database}"
}

# A node needs a restart to get its port back. On systemd, Patroni denies the Control Plane that unless localhost is ::1.
advise_on_failed_opening() {
  local database="$1"
  local directory instance host restart
  if jq -e '.status == "completed"' "${SCRATCH}/task.json" >/dev/null; then return 0; fi
  directory=$(get_database_directory "${database}")
  jq -nr 'input.closed as $nodes | input.instances[]? | select(IN(.node_name; $nodes[]?)) | "\(.id) \(.host_id)"' \
    "${directory}"/{record,database}.json | while read -r instance host; do
    restart=$(describe_restarting_instance "${instance}")
    warn "if the error below is that ${instance} on ${host} could not be restarted, ${restart}"
  done
}

# An update fails unless each of its nodes has a primary, and no amount of waiting gives a held node one.
require_no_hold() {
  local database="$1" request_file="$2"
  local hold held
  hold=$(get_hold_name)
  held=$(get_keys_below "/patroni/${database}:" | jq -r --slurpfile request "${request_file}" --arg hold "${hold}" \
    '. as $keys | [$request[0].spec.nodes[].name | select($keys["\(.)/leader"] == $hold)] | join(", ")')
  if [[ -n "${held}" ]]; then
    die 75 "database ${database} has no primary on ${held}, because promotions are held" \
      'run recover.sh again, and follow its warning about the held node'
  fi
}

# An update replaces the whole spec, and deletes the data of any node that it leaves out.
require_unchanged_spec() {
  local database="$1"
  local directory current
  directory=$(get_database_directory "${database}")
  current=$(get_stored_value "/database_specs/${database}") || die_unreadable "${database}"
  if [[ "${current}" != "$(<"${directory}/stored.json")" ]]; then
    die 75 "the spec of database ${database} has changed since this script read it" \
      'run this script again, which starts from the new spec'
  fi
}

# This comes before the request, whose response may never arrive. Task ids sort by time.
note_update() {
  local database="$1" kind="$2"
  local latest released=false
  latest=$(get_database_tasks "${database}" | jq -r 'map(.task_id) | max // ""') || die_unreadable "${database}"
  if is_released "${database}"; then released=true; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg kind "${kind}" --arg after "${latest}" --argjson released "${released}" \
    '.update = {$kind, $after, $released}'
}

# Prints the note on the last update that these scripts sent, with its task and one of these outcomes, or nothing:
#   running, completed   it only needs to be waited for
#   failed               this includes one that --release gives up, unless --release itself sent it
#   superseded           it failed, and somebody else has updated the database since
get_noted_update() {
  local database="$1"
  local directory note updates task is_superseded released=false
  directory=$(get_database_directory "${database}")
  note=$(jq -c '.update // empty' "${directory}/record.json")
  if [[ -z "${note}" ]]; then return 0; fi
  updates=$(get_database_tasks "${database}" \
    | jq -c --argjson note "${note}" 'map(select(.type == "update" and .task_id > $note.after))') || return
  task=$(jq -r --argjson note "${note}" '$note.task // .[0].task_id // empty' <<<"${updates}")
  if [[ -z "${task}" ]]; then return 0; fi
  if is_released "${database}"; then released=true; fi
  is_superseded=$(jq 'any(.status == "completed")' <<<"${updates}")
  api_get "/v1/databases/${database}/tasks/${task}" \
    | jq_judge_update -nc --argjson note "${note}" --arg task "${task}" \
      --argjson is_superseded "${is_superseded}" --argjson released "${released}"
}

# Prints the task of an earlier run that sent the same request, unless it has failed. The API stores a spec at once.
find_update_to_resume() {
  local database="$1" kind="$2"
  local directory update
  directory=$(get_database_directory "${database}")
  update=$(get_noted_update "${database}") || die_unreadable "${database}"
  jq_find_update_to_resume -nr --argjson update "${update:-null}" --arg kind "${kind}" \
    "${directory}/request.json" "${directory}/${kind}.json"
}

# An operation that waits for a lost host would resume on its replacement, so it is cancelled. It cannot finish
# cancelling without that host either, but a database that is marked as failed accepts a new operation.
release_database() {
  local database="$1"
  local tasks task
  tasks=$(get_database_tasks "${database}" | jq -r '.[] | select(.status | IN("pending", "running")).task_id') \
    || die_unreadable "${database}"
  for task in ${tasks}; do cancel_task "${database}" "${task}"; done
  mark_database_failed "${database}"
}

cancel_task() {
  local database="$1" task="$2"
  local path="/v1/databases/${database}/tasks/${task}"
  # Irreversible: GET ${RECOVERY_API}/v1/databases/${database}/tasks/<task>/cancel
  if run api_get "${path}/cancel"; then
    info "Cancelled task ${task} of database ${database}"
    poll_until "${DEADLINE_ETCD}" "task ${task} to stop" finished probe_task "${path}" "${SCRATCH}/task.json" || true
  else
    warn "could not cancel task ${task} of database ${database}. Check GET ${path} before a replacement joins"
  fi
}

# == workarounds.sh
# Gets the Control Plane and Spock past a generated column, and past a database name that Spock spells differently.

# Runs SQL on each instance. It has to return true on a primary, and do nothing on a replica. Fails if a node has none.
change_primaries() {
  local database="$1" sql="$2"
  local database_file="${SCRATCH}/primaries.json" name node instance
  get_database "${database}" >"${database_file}" || die_unreadable "${database}"
  if ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  jq -r '.instances[]? | "\(.node_name) \(.id)"' "${database_file}" | while read -r node instance; do
    ask_instance "${database}" "${instance}" "${name}" "${sql}" | jq -c --arg node "${node}" '{$node, answer: .}'
  done | jq -se 'group_by(.node) | all(any(.answer == true))' >/dev/null
}

# The nodes, separated by commas or lines, have just been removed or added.
correct_slots() {
  local database="$1" nodes="$2"
  local directory peers sql
  directory=$(get_database_directory "${database}")
  if [[ -z "${nodes}" ]] || jq -e '.spec.database_name | test("^[a-z0-9_]{1,16}$")' "${directory}/database.json" >/dev/null; then
    return 0
  fi
  peers=$(jq -Rsc '[scan("[^,\n]+")]' <<<"${nodes}")
  sql=$(sql_correct_slots peers="${peers}")
  # Change: psql SELECT pg_copy_logical_replication_slot(...) (gives a new node's slots the names that Spock asks for)
  # Irreversible: psql SELECT pg_drop_replication_slot(...) (those that the Control Plane has left for these nodes)
  change_primaries "${database}" "${sql}" || warn "could not correct the slots of database ${database}: plan-recovery/log says why"
}

# == compare-progress.jq

# Reads the output of get_survivor_progress as an array, and compares it for the nodes in $lost. Prints:
#   source_node   a survivor that has everything the others received from the lost nodes. If none has, it is
#                 any survivor if the script $will_repair them, or else null
#   losses        what each of the others has missed, or null if that is unknown
#   findings      a sentence for each lost node on which the survivors differ or could not be compared
jq_compare_progress() {
  jq '
    def names: map(.node) | join(", ");
    def last_commit: (.last_applied | values | tonumber | floor | todate) // .committed_at;
    # Commit times are exact. Positions are not: sync events and transactions without replicated rows move them too.
    def find_complete:
      if all(.last_applied) then
        (map(.last_applied | tonumber) | max) as $last | map(select(.last_applied | tonumber == $last))
      else
        (map(.lsn) | max) as $highest | [.[] | select(.lsn == $highest).last_applied | values] as $last
        | map(select(.lsn == $highest or IN(.last_applied; $last[])))
      end;
    def describe_loss($origin; $complete): {node, $origin, after: (.received_at_least // 0 | tonumber),
      before: ($complete | map(.received_until // 0 | tonumber) | max)};
    def compare($lost):
      map({node} + .progress[$lost] | .lsn = ([.lsn, .recorded_lsn] | max))
      | map(select(.lsn == null)) as $unknown | find_complete as $complete | ($complete | map(.lsn) | max) as $highest
      | def distance: if .lsn < $highest then "\($highest - .lsn) bytes of WAL behind" else "behind" end;
      if $unknown != [] then
          {incomplete: ., is_unknown: true, finding: "could not determine how much \($unknown | names) received from \($lost)"}
        elif $complete != . then
          (. - $complete) as $behind
          | {incomplete: $behind, losses: ($behind | map(describe_loss($lost; $complete))), finding: (
            "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0] | last_commit)); "
            + ($behind | map("\(.node) is \(distance) (last commit \(last_commit))")
              | join("; ")))}
        else empty end;

    [compare($lost / "," | .[])] as $results
    | {source_node: ((map(.node) - [$results[].incomplete[].node])[0] // (select($will_repair) | .[0].node) // null),
      findings: [$results[].finding],
      losses: (if any($results[]; .is_unknown) then null else [$results[].losses[]] end)}' "$@"
}

# == correct-slots.sql

# The Control Plane puts the database's name into a slot's as it is, while Spock shortens it and replaces characters. So
# it leaves the slot of a node that it removes, and gives a new node one that its subscription does not ask for. For
# these nodes, this drops the first kind and renames the second. A replica returns false.
# Writes: pg_copy_logical_replication_slot and pg_drop_replication_slot
sql_correct_slots() {
  fill_sql "$@" <<'SQL'
    SELECT set_config('plan.peers', :'peers', false);
    DO $$ DECLARE slot record;
    BEGIN
      FOR slot IN
        SELECT spock.spock_gen_slot_name(current_database(), own.node_name, subscription::name) AS proper,
          format('spk_%s_%s_%s', current_database(), own.node_name, subscription)::name AS literal,
          peer IN (SELECT node_name FROM spock.subscription JOIN spock.node ON node_id = sub_origin) AS is_member
        FROM spock.local_node JOIN spock.node AS own USING (node_id),
          jsonb_array_elements_text(current_setting('plan.peers')::jsonb) AS peer,
          format('sub_%s_%s', own.node_name, peer) AS subscription
        WHERE NOT pg_is_in_recovery()
      LOOP
        PERFORM pg_copy_logical_replication_slot(slot_name, slot.proper) FROM pg_replication_slots
        WHERE slot_name = slot.literal AND slot.is_member
          AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = slot.proper);
        PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
        WHERE NOT active AND CASE slot_name WHEN slot.proper THEN NOT slot.is_member ELSE slot_name = slot.literal END;
      END LOOP;
    END $$;
    SELECT to_jsonb(NOT pg_is_in_recovery())
SQL
}

# == describe-primaries.jq

# Reads a database. Prints ready, or the nodes of the $request that have no primary on one of its hosts.
jq_describe_primaries() {
  jq '
    [input.instances[]? | select(.postgres.role == "primary")] as $primaries
    | [$request[0].spec.nodes[] | . as {$name, $host_ids}
      | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
    | if . == [] then "ready" else "no primary on \(join(", "))" end' "$@"
}

# == disk-usage.sql

# The bytes that this instance holds, that are free on the disk of its WAL, and that it has lately written to it per second.
# Writes: a temporary table, for the output of df
sql_disk_usage() {
  cat <<'SQL'
    CREATE TEMP TABLE disk (line text);
    COPY disk FROM PROGRAM 'df -Pk pg_wal/';
    SELECT jsonb_build_object('size', (SELECT sum(pg_database_size(oid)) FROM pg_database),
      'free', (SELECT max(substring(line FROM '(\d+) +\d+% ')::numeric) * 1024 FROM disk),
      'wal_rate', round(wal_bytes / greatest(extract(epoch FROM now() - stats_reset), 600)))
    FROM pg_stat_wal
SQL
}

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

# == find-update-to-resume.jq

# Reads the current spec and a request. Prints the task of the noted $update if that has sent the same, and has not failed.
jq_find_update_to_resume() {
  jq '
    def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;

    select((input | placement) == (input | placement))
    | $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task' "$@"
}

# == judge-update.jq

# Reads the task of an update, and prints the $note on that update with its outcome. See get_noted_update.
jq_judge_update() {
  jq '
    input | ($note.status // .status) as $status | $note + {$task, outcome: (
      if $status == "completed" then "completed"
      elif ($status | IN("pending", "running")) and ($note.released or ($released | not)) then "running"
      elif $is_superseded then "superseded"
      else "failed" end)}' "$@"
}

# == keep-deletable-resources.jq

# Reads a database's resource state. Keeps its network, its jobs, its Patroni clusters and the monitors on the hosts in
# $healthy.
jq_keep_deletable_resources() {
  jq '
    .state.resources |= with_entries(
      if .key | startswith("monitor.") then .value |= with_entries(select(IN(.value.attributes.host_id; $healthy[])))
      else select(.key | test("[.](network|job|patroni_cluster)$")) end)' "$@"
}

# == keep-ports.jq

# Reads a request and the database's resources. Replaces each port 0, which means any free port, with the one in use.
# A spec has one port for all instances of a node or a service, so that of the first host is taken.
jq_keep_ports() {
  jq '
    input as $request | input as $resources | $request
    | .spec.nodes |= map(. as $node
      | first($resources["database.instance"][]?.spec
        | select(($node.port // $request.spec.port) == 0 and .node_name == $node.name and .host_id == $node.host_ids[0])
        | select(.port > 0) | $node + {port}) // $node)
    | (.spec.services | arrays) |= map(. as $service
      | first($resources | to_entries[] | select(.key | endswith(".service_instance_spec")).value[]
        | select($service.port == 0 and .service_spec.service_id == $service.service_id)
        | select(.host_id == $service.host_ids[0] and .port > 0) | $service + {port}) // $service)' "$@"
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

# == list-shared-repositories.jq

# Reads the lines of list_repositories. Prints the number and the place of each repository that this host uses, and that
# is in the same place for all nodes.
jq_list_shared_repositories() {
  jq '
    [inputs | capture("^[^ ]+ (?<number>[0-9]+) (?<is_local>[a-z]+) (?<place>.*)")]
    | group_by(.number)[]
    | select(any(.is_local == "true") and (map(.place) | unique | length == 1))
    | "\(.[0].number) \(.[0].place)"' "$@"
}

# == order-restoration.jq

# Reads the request of $database and its tasks. Prints the request, and the node with the latest backup, or else the
# first node that has a repository. A backup task names only an instance, whose id starts with its database and node.
jq_order_restoration() {
  jq '
    input as $request
    | [$request.spec | .backup_config as $inherited
      | .nodes[] | select((.backup_config // $inherited).repositories[0]).name] as $candidates
    | [input[] | select(.type == "node_backup" and .status == "completed").instance_id // empty | . as $instance
      | $candidates[] | . as $node | select($instance | startswith("\($database)-\($node)-"))]
    | {$request, source_node: (last // $candidates[0])}' "$@"
}

# == record-removed-hosts.jq

# Reads a database's request, its description, the progress of its survivors and its removal record. Prints the record
# with an entry for each of $hosts. After a failed update the spec no longer lists them, so a retry keeps the first entries.
jq_record_removed_hosts() {
  jq '
    input as {$spec} | input as {$instances} | input as {$source_node} | input
    | .voters = $voters / "\n" | .size = ($size // .size)
    | reduce ([$spec | .nodes, .services | .[]?.host_ids[] | select(IN($hosts / "," | .[]))] | unique[]) as $host (.;
      # The spec lacks what a host was still waiting to get back.
      ((.hosts[$host] | select(.is_postponed)) // $spec) as {$nodes, $services}
      | .hosts[$host] = {$nodes, $services, $source_node, instances: [$instances[]? | select(.host_id == $host).id]})
    # A postponed replica may have lost its node now, so its addition starts over.
    | del(.hosts[].is_postponed)' "$@"
}

# == redact-spec.jq

# Hides the secrets that the API returns as they are, because they are in free-form fields of a database's spec.
jq_redact_spec() {
  jq '
    def is_secret: test("passw|passphrase|[-_]pass$|secret|token|[-_]key$|://[^/ ]*@"; "i");
    def is_harmless_option:
      test("^(repo[0-9]+-)?(path|cipher-type|retention-.*|bundle|block|s3-uri-style|storage-port)$");
    def hide(condition): with_entries(if condition then .value = "REDACTED" else . end);

    .spec |= walk(if type != "object" then . else
      (.custom_options, .restore_options | objects) |= hide(.key | is_harmless_option | not)
      | (.scripts | objects) |= map_values(map("REDACTED"))
      | (.pg_hba_conf | arrays) |= map(if test("(passwd|secrets?)=") then "REDACTED" else . end)
      | (.postgresql_conf | objects) |= hide(.key != "password_encryption" and (.value | tostring | is_secret))
      | hide(.key != "password_encryption" and (.key | is_secret))
    end)' "$@"
}

# == remove-hosts.jq

# Reads an update request, and removes $hosts and the node $rebuilt from it. A service must not name a node that goes with them.
jq_remove_hosts() {
  jq '
    (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
    | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
    | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))' "$@"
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
