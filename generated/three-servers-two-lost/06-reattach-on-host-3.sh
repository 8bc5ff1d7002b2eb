#!/usr/bin/env bash
# 06-reattach-on-host-3.sh: bring host-3 back with its host entry, credentials and databases (phase 6)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-3 (192.168.104.3), after 05-reattach-on-host-2.sh.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Only its etcd membership is replaced. The old etcd/ is set aside, not deleted.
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
# Changes, by step and line. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x> are known only at run time.
# Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   join_swarm:  [rarely, if this machine is not in the Swarm of host-1]
#    1748   docker node demote <this node>  [rarely, if this machine is in another Swarm, or has moved]
#    1335 ! docker swarm leave --force  (stops all of that Swarm's containers here)  [rarely, if this machine is in another Swarm, or has moved]
#    1730   POST http://docker/swarm/join  (on Docker's socket)
#   adopt_service:  [rarely, if this machine is a new Swarm node]
#    1373   docker service update ... --constraint-add node.id==<node> control-plane_host-3
#    1376 ! docker node demote <old node>
#    1378 ! docker node rm --force <old node>
#   leave_old_cluster:
#    1491   docker kill <container>  (of control-plane_host-3)
#     349   mv etcd $RUN_DIR/...  (into before/, overwriting nothing)
#     260   write generated.config.json  (so that it joins through https://192.168.104.1:2379; the original is kept)
#     988   etcdctl member remove <learner>  [rarely, if a failed join has left a learner]
#   apply_new_address:  [rarely, if this host has moved]
#    1316   docker service update --env-add PGEDGE_<addresses>=<new address> ... control-plane_host-3
#   repoint_instances:  [rarely, if this host or the recovery host has moved]
#    2068   write <instance directory>/configs/patroni.yaml...  (with the new addresses; the original is kept)
#    1344   docker stop <container>  (of that instance, if it is running)
#   start_member:
#    1505   docker service update --replicas 1 ... --mount-add <gate> control-plane_host-3  [rarely, if a rollback has scaled it down]
#   restore_database_services:  [rarely, if this machine is a new Swarm node]
#    2233   POST http://localhost/{networks,services}/create  (on Docker's socket, for each one that a database lacks)
#    2184   docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>
#   report_database_drift:
#    1882   etcdctl put plan-recovery/repairs/<instance> ...
#   release_promotion_holds:  [if a database node has replicas]
#    2295   etcdctl put plan-recovery/holds/<node> ...  [rarely, if a rollback has stopped instances]
#    2297   etcdctl put /patroni/<node>/leader plan-recovery-hold  (Patroni's own key: no instance is primary)  [rarely, if a rollback has stopped instances]
#    2300   etcdctl del --prefix /patroni/<node>/members/  [rarely, if a rollback has stopped instances]
#    2302   etcdctl del /patroni/<node>/failover  [rarely, if a rollback has stopped instances]
#    2256   docker service scale <Postgres service>=1  [rarely, if a rollback has stopped instances]
#    2282   docker run --rm --network none ...  (pg_waldump, with the data mounted read-only)
#    2679   etcdctl put plan-recovery/repairs/<instance> ...  [rarely, if an instance has commits that its new primary lacks]
#    2681   mv <instance directory>/pgdata <instance directory>/pgdata.set-aside-<time>  [rarely, if an instance has commits that its new primary lacks]
#    2623   etcdctl user grant-role instance-<instance> ...
#    2625   etcdctl del plan-recovery/quarantine/<instance>
#    2139   docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]
#    2141   docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]
#    2478   etcdctl del /patroni/<node>/leader  [rarely, if a held node has been removed from its database]
#    2332   etcdctl del plan-recovery/holds/<node>
#    2558   etcdctl put plan-recovery/quarantine/<instance> ...  [rarely, if --promote names one of two instances with commits of their own]
#    2560   etcdctl user revoke-role instance-<instance> ...  (one on a lost host: it cannot start until its WAL is checked)  [rarely, if --promote names one of two instances with commits of their own]
#    2269   docker service update --force ... <Postgres service>  [rarely, if --promote names one of two instances with commits of their own]
#    2558   etcdctl put plan-recovery/quarantine/<instance> ...
#    2560   etcdctl user revoke-role instance-<instance> ...  (one on a lost host: it cannot start until its WAL is checked)
#    2319 ! etcdctl txn  (writes an instance to /patroni/<node>/leader, which promotes it)

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm \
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
readonly GONE_HOSTS=''
readonly -a SERVER_ADDRESSES=('192.168.104.1' '192.168.104.2' '192.168.104.3')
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
readonly IRREVERSIBLE=''
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
  ['--swarm-token-file']='FILE'
)

# ---- main: the preflight checks, then the steps.

preflight() {
  require_this_machine
  require_commands 'etcdctl'
  require_api_certificates
  require_credentials "${DATA_DIR}" "${REJOIN_ADVICE}"
  require_restored_cluster
  require_no_partial_rollback
  load_host_entries
  require_free_address
  wait_for "${DEADLINE_ETCD}" 'the member list' 'voter|learner|absent' probe_membership "${HOST}"
  MEMBERSHIP="${LAST_STATE}"
  if [[ "${MEMBERSHIP}" == 'voter' ]]; then
    exit_if_back
    require_data_of_this_recovery
  else
    require_reattachable_entry
    require_no_other_learner
    report_old_cluster
  fi
  BACKUP_RECOVERY_ID=$(etcdctl_timed get --print-value-only plan-recovery/from-backup)
  require_renamable_data
  require_service_as_planned
  require_synchronized_clock
  assess_swarm_membership manager
}

apply() {
  if [[ "${SWARM_MEMBERSHIP}" != 'member' ]]; then
    # Rarely: this machine is not in the Swarm of ${RECOVERY_HOST}
    step "6.1a Join the Swarm of ${RECOVERY_HOST}, which stops the containers of any other Swarm" join_swarm
  fi
  # Rarely: this machine is a new Swarm node
  if is_new_node; then step "6.1a Pin ${SERVICE} to this node" adopt_service; fi
  if [[ "${MEMBERSHIP}" != 'voter' ]]; then
    step "6.1a, 6.1b Stop ${SERVICE}, and move its etcd/ to ${DATA_DIR}/${RUN_DIR}/before" leave_old_cluster
  fi
  # Rarely: this host has moved
  if is_relocating; then step "6.1c Give ${SERVICE} the address ${ADDRESS}" apply_new_address; fi
  # Rarely: this host or the recovery host has moved
  if must_repoint_instances; then step '6.1c Give the database instances here the new addresses' repoint_instances; fi
  step "6.1c Start ${SERVICE}, which joins through ${RECOVERY_ETCD}" start_member
  step "6.1f Verify that ${HOST} is a healthy voting member" verify_rejoined_server
  # Rarely: this machine is a new Swarm node
  if is_new_node || has_marker new-node; then
    step "6.1f Recreate the database services of ${HOST}" restore_database_services
  fi
  if [[ "${BACKUP_RECOVERY_ID}" == "${RECOVERY_ID}" ]]; then
    step '6.1f Look for databases that were created or deleted after the backup' report_database_drift
  fi
  # When: a database node has replicas
  step "6.1f Let the instances on ${HOST} rejoin, and promote the most advanced of each held node" \
    release_promotion_holds
}

exit_if_back() {
  if is_current_run && ! compgen -G "${RUN_DIR}/*.done" >/dev/null; then return; fi # steps may be left
  if is_gate_open && has_joined "${HOST}" "${API_URL}"; then exit_already_done; fi
}

require_data_of_this_recovery() {
  if is_gate_open || { is_current_run && is_data_set_aside; } || has_joined "${HOST}" "${API_URL}"; then return; fi
  die 78 "${HOST} is a voting member of the restored cluster, but not with this disk" \
    "if it has just joined, run this script again in a minute. If that disk is lost, ${REJOIN_ADVICE}"
}

require_reattachable_entry() {
  local mode
  if ! is_registered "${HOST}"; then
    die 78 "the cluster has no host entry for ${HOST}" 'join it as a new host: run ''if-needed/04-join-on-host-3.sh'
  fi
  mode=$(get_host_field "${HOST}" .etcd_mode)
  if [[ -z "${mode}" ]]; then die 78 'a Control Plane older than 0.7 cannot reattach a host' "${REJOIN_ADVICE}"; fi
}

# etcd admits one learner at a time.
require_no_other_learner() {
  local learner
  if [[ "${MEMBERSHIP}" == 'learner' ]]; then return; fi
  learner=$(get_members | awk '$3 == "learner" { print ($4 == "" ? $2 : $4) }')
  if [[ -n "${learner}" ]]; then
    die 75 "another server is still joining: ${learner}" 'let bash recover.sh finish there, then run this script again'
  fi
}

# This is no reason to refuse: reattaching its members is what ends the old cluster.
report_old_cluster() {
  local host
  survey_non_members
  for host in "${!STATE_OF[@]}"; do
    if [[ "${STATE_OF["${host}"]}" == 'serving' ]]; then report_split_brain "${host}"; fi
  done
}

adopt_service() {
  begin_run
  set_marker new-node
  pin_service_here
}

leave_old_cluster() {
  begin_run
  close_gate
  stop_returning_service
  if is_data_set_aside; then
    # An earlier attempt may have been promoted just now. Quorum then needs it, so it must start again as it is.
    MEMBERSHIP=$(probe_membership "${HOST}")
    if is_one_of "${MEMBERSHIP}" voter unknown && [[ -d etcd/member/wal ]]; then return; fi
  else
    run mkdir -p -- etcd # it may have been lost
  fi
  set_marker cleared
  keep_copies generated.config.json
  set_aside etcd
  point_config_at_recovery_host
  remove_stale_learner "${HOST}"
}

# A Control Plane that starts as a server and finds mode `client` here joins with its existing credentials.
point_config_at_recovery_host() {
  jq -c --arg endpoint "${RECOVERY_ETCD}" '.etcd_mode = "client" | .etcd_client.endpoints = [$endpoint]' \
    generated.config.json >"${SCRATCH}/config"
  run cp -a -- generated.config.json "${RUN_DIR}/config" # for its owner and mode
  run cp -- "${SCRATCH}/config" "${RUN_DIR}/config"
  run sync -- "${RUN_DIR}/config"
  # Change: write generated.config.json (so that it joins through ${RECOVERY_ETCD}; the original is kept)
  run mv -T -- "${RUN_DIR}/config" generated.config.json
  run sync -- .
}

start_member() {
  begin_run
  open_gate
  start_returning_service
  if [[ "${LAST_STATE}" != 'serving' ]]; then
    die 75 "${HOST} did not join: the state of its API is ${LAST_STATE}" \
      'make sure that every voting member is up, then run this script again for another attempt'
  fi
}

# ---- functions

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

# Like set_aside, but leaves the entries in place.
keep_copies() {
  local name
  run mkdir -p -- "${RUN_DIR}/before"
  for name in "$@"; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then copy_atomically "${name}" "${RUN_DIR}/before/${name}"; fi
  done
}

copy_atomically() {
  local source="$1" target="$2"
  run rm -rf -- "${RUN_DIR:?}/copying"
  run cp -a -- "${source}" "${RUN_DIR}/copying"
  run find "${RUN_DIR}/copying" -exec sync -- '{}' +
  run mv -T -- "${RUN_DIR}/copying" "${target}"
}

is_data_set_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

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

# Takes the other servers' addresses from HOST_ENTRIES. The entry of one that is down may predate its move.
learn_new_addresses() {
  local entries host state addresses known
  entries=$(jq -r '.[] | "\(.id) \(.status.state) \(.peer_addresses // [] | join(" "))"' <<<"${HOST_ENTRIES}")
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
  learn_new_addresses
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
  local count
  count=$(get_voters | wc -l)
  info "${count} of ${#SERVERS[@]} servers are voting members; the cluster tolerates the loss of $(((count - 1) / 2))"
  if ((count == 2)); then
    warn 'with two voting members, stopping either loses quorum. Add a third as soon as you can'
  fi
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

# Prints what the Control Plane stores under a key such as /databases/ID, or nothing. Large values are compressed.
get_stored_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_key_root)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# etcdctl has no exit status for this.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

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
probe_server() {
  local host="$1"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # Its certificate may not cover its new address yet.
  if [[ "${host}" == "${HOST}" ]] && is_relocating; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_at "${API_URL_OF["${host}"]}" "${address}")
    client_url=$(get_url_at "${CLIENT_URL_OF["${host}"]}" "${address}")
    peer_url=$(get_url_at "${PEER_URL_OF["${host}"]}" "${address}")
    listening=$(get_listening 1.3 "${api_url}" "${client_url}" "${peer_url}") # allows for one lost packet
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

# Surveys the servers that are not members of the restored cluster. One that has a leader is part of the old cluster.
survey_non_members() {
  local names host
  local -a outsiders=()
  names=$(get_members | awk '{ print $4 }')
  for host in "${SERVERS[@]}"; do
    if ! is_listed "${host}" "${names}"; then outsiders+=("${host}"); fi
  done
  survey_servers "${outsiders[@]}"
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

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints a service's replica count, or unknown. It does not wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" \
    | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers' || echo unknown
} 2>/dev/null

# Lets Swarm start a returning server as soon as its own script has opened the gate, and never with its old data:
# the container needs the gate as a bind mount. Labels keep the settings that release_service restores.
hold_service() {
  local service="$1" data_dir="$2"
  local gate="${data_dir}/plan-recovery/joined/${RECOVERY_ID}"
  local settings saved_delay delay mode limits limit
  local -a changes=()
  local -A unlimited=(['restart-condition']=any ['restart-max-attempts']=0 ['update-failure-action']=pause)
  settings=$(get_settings_before_hold "${service}")
  IFS=';' read -r saved_delay delay mode limits <<<"${settings}"
  if [[ -z "${saved_delay}" ]]; then
    changes=(--label-add "plan.recovery.env=${delay}s")
    if [[ -n "${mode}" ]]; then changes+=(--label-add "plan.recovery.mode=${mode#*=}"); fi
  fi
  if [[ -n "${limits}" ]]; then changes+=(--label-add "plan.recovery.limits=${limits}"); fi
  for limit in ${limits}; do changes+=("--${limit%=*}" "${unlimited["${limit%=*}"]}"); done
  # Docker reads a mount as a CSV record.
  run docker_retry service update --detach --replicas 1 --env-add PGEDGE_ETCD_MODE=server --restart-delay 1s \
    "${changes[@]}" --mount-add "type=bind,\"source=${gate//\"/\"\"}\",target=/plan-recovery" "${service}"
}

# Prints the settings that a hold changes, separated by semicolons: the restart delay that an earlier hold has saved,
# the current one, the etcd mode, and OPTION=VALUE for each limit. A held task fails until the gate opens, and under
# those limits Swarm would give up on it.
get_settings_before_hold() {
  local service="$1"
  get_service_spec "${service}" '[
    .Labels["plan.recovery.env"] // "",
    ((.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9 | tostring),
    ([.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))] | last // ""),
    (["restart-condition=\(.TaskTemplate.RestartPolicy.Condition | select(IN("none", "on-failure")))",
      "restart-max-attempts=\(.TaskTemplate.RestartPolicy.MaxAttempts | select(. > 0))",
      "update-failure-action=\(.UpdateConfig.FailureAction | select(. == "rollback"))"] | join(" "))] | join(";")'
}

# Reads paths inside a container, and prints where its mounts put them on this host.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

apply_new_address() { set_service_address "${HOST}" "${SERVICE}"; }

# The Control Plane advertises the addresses in its environment to etcd, and puts them into its certificate.
set_service_address() {
  local host="$1" service="$2"
  local settings setting
  local -a changes=()
  settings=$(get_service_spec "${service}" '.TaskTemplate.ContainerSpec.Env[]?' \
    | jq -Rnr --arg former "${FORMER_ADDRESS_OF["${host}"]:-}" --arg address "${ADDRESSES_OF["${host}"]%% *}" '
      ([inputs | capture("^(?<key>PGEDGE_((PEER|CLIENT)_ADDRESSES|IPV4_ADDRESS))=(?<value>.*)") | .value /= ","]
        | from_entries) as $old
      | $old | map_values(map(if IN($former, $old.PGEDGE_PEER_ADDRESSES[0]) then $address else . end))
      | .PGEDGE_PEER_ADDRESSES //= [$address]
      | to_entries[] | select(.value != $old[.key]) | "\(.key)=\(.value | join(","))"')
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
  is_ip_address "${address}" && ! has_address "${address}"
} 2>/dev/null

leave_swarm() {
  # Irreversible: docker swarm leave --force (stops all of that Swarm's containers here)
  run docker_retry swarm leave --force
}

# Swarm starts another container in its place.
restart_running_instance() {
  local instance="$1"
  local containers id
  containers=$(docker_retry ps --quiet --filter "label=pgedge.instance.id=${instance}")
  # Change: docker stop <container> (of that instance, if it is running)
  for id in ${containers}; do run docker_once stop "${id}" || true; done # it may have just exited
}

# Instances talk to each other on their database's own network, whose addresses do not change.
admit_moved_hosts() { cat; }

# Its certificate has only its name on that network.
renew_instance_certificate() { :; }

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

# Without quorum the Control Plane ignores SIGTERM. etcd is crash-safe.
kill_containers() {
  local containers id
  containers=$(get_containers)
  # Change: docker kill <container> (of ${SERVICE})
  for id in ${containers}; do run docker_once kill "${id}" || true; done # it may have just exited
  wait_for "${DEADLINE_STOP}" "the container of ${SERVICE} to stop" stopped get_service_state
}

# Stops a returning host's Control Plane once its gate is closed. This needs no manager: see hold_service.
stop_returning_service() { kill_containers; }

# Starts a returning host's Control Plane once its gate is open, and waits until its API answers.
start_returning_service() {
  local replicas
  # Swarm starts a held service by itself, but a rollback may have scaled it down.
  replicas=$(probe_replicas "${SERVICE}")
  # Rarely: a rollback has scaled it down
  # Change: docker service update --replicas 1 ... --mount-add <gate> ${SERVICE}
  if [[ "${replicas}" == 0 ]]; then hold_service "${SERVICE}" "${DATA_DIR}"; fi
  poll_until "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized|swarm error' probe_returning_service || true
  if ! is_one_of "${LAST_STATE}" serving uninitialized 'swarm error'; then require_no_service_error "${SERVICE}"; fi
  if is_one_of "${LAST_STATE}" 'swarm error' 'no container'; then
    die 75 "Docker does not start ${SERVICE}: ${LAST_STATE}" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}

# Exits with the error of a service's latest task, unless one is running or the Swarm cannot be asked. Tasks are
# listed newest first, and one that is waiting for the restart delay has no error yet.
require_no_service_error() {
  local service="$1"
  local error
  error=$(docker_once service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' "${service}" 2>/dev/null \
    | awk '$1 == "Running" || NR > 2 { exit } /"/ { print; exit }') || true
  if [[ -n "${error}" ]]; then
    die 75 "${service} does not start: ${error}" \
      "correct the cause (docker service logs ${service} may say more), then run this script again"
  fi
}

# Docker gives up for good if it once fails to rejoin a Swarm that was revived without it.
probe_returning_service() {
  local service_state node_state
  service_state=$(get_service_state)
  if [[ "${service_state}" == 'running' ]]; then
    probe_api "${API_URL}"
    return
  fi
  node_state=$(docker_once info --format '{{json .}}' | jq -r .Swarm.LocalNodeState)
  if [[ "${node_state}" == 'error' ]]; then echo 'swarm error'; else echo 'no container'; fi
}

# Markers are entries of RUN_DIR that record how far a recovery has come on this host:
#   id           it has begun; holds RECOVERY_ID
#   started      the restored cluster may have accepted writes
#   cleared      this host has given up its old membership
#   undone       a rollback has begun
#   superseded   a later recovery has begun
has_marker() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

set_marker() {
  local name="$1"
  run touch -- "${RUN_DIR}/${name}"
  run sync -- "${RUN_DIR}"
}

is_abandoned() { has_marker undone || has_marker superseded; }

exit_already_done() {
  info "Already done. Next: ${NEXT}"
  exit 0
}

require_no_partial_rollback() {
  if has_marker undone && ! has_marker "${UNDO_SCRIPT##*/}.done" && ! has_marker superseded; then
    die 78 'a rollback was interrupted on this host' "finish it: run ${UNDO_SCRIPT} again"
  fi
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

# The gate is a directory that exists only on hosts whose data belongs to this recovery. A held service cannot start
# without it. It is outside RUN_DIR, so that deleting old data never keeps a service from starting.
is_gate_open() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

open_gate() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run sync -- plan-recovery/joined
}

close_gate() { run rm -df -- "plan-recovery/joined/${RECOVERY_ID}"; }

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
  local docker_root own_id remote_id
  docker_root=$(get_docker_info .DockerRootDir)
  own_id=$(get_swarm_id <"${docker_root}/swarm/certificates/swarm-node.crt") || true
  remote_id=$(with_timeout 10 openssl s_client -connect "${RECOVERY_MANAGER}" </dev/null | get_swarm_id) || true
  [[ -n "${own_id}" && -n "${remote_id}" && "${own_id}" != "${remote_id}" ]]
} 2>/dev/null

get_swarm_id() { openssl x509 -noout -subject -nameopt multiline | sed -n 's/^ *organizationName *= *//p'; }

# Sets SWARM_TOKEN from --swarm-token-file, or asks for it. A dry run does not read a pipe or a terminal.
# Given Docker's whole join command, it also takes SWARM_MANAGER from it: the Swarm may use another network than etcd.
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
  SWARM_MANAGER="${BASH_REMATCH[3]:-${RECOVERY_MANAGER}}"
}

# This calls Docker's socket, because its CLI takes the token only as an argument, which any user can read.
join_swarm() {
  local address='' # Docker then advertises the address from which it reaches the manager
  if [[ "${SWARM_MANAGER}" == "${RECOVERY_MANAGER}" ]]; then
    address=$(get_advertise_address)
  fi
  jq -R --arg own "${address}" --arg remote "${SWARM_MANAGER}" \
    '{ListenAddr: "0.0.0.0:2377", AdvertiseAddr: $own, RemoteAddrs: [$remote], JoinToken: .}' \
    <<<"${SWARM_TOKEN}" >"${SCRATCH}/swarm-join"
  # Rarely: this machine is in another Swarm, or has moved
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    resign_as_manager
    leave_swarm
  fi
  # Change: POST http://docker/swarm/join (on Docker's socket)
  run http_request "${DEADLINE_SWARM}" -S --unix-socket "${DOCKER_SOCKET}" -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/swarm-join" http://docker/swarm/join
  if [[ -s "${SCRATCH}/output" ]]; then
    die 75 "could not join the Swarm at ${SWARM_MANAGER}: $(<"${SCRATCH}/output")" \
      'check the token and ports 2377 and 7946, or run docker swarm join yourself; then run this script again'
  fi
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

# Succeeds if this machine is, or is about to become, another Swarm node than the cluster has on record.
is_new_node() {
  local recorded
  recorded=$(get_host_field "${HOST}" .cohort.member_id)
  [[ "${SWARM_MEMBERSHIP}" != 'member' || "${SWARM_NODE:-${recorded}}" != "${recorded}" ]]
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
        ip -o route get "${ip_address}" | sed -n 's/.* src \([^ ]*\).*/\1/p'
      fi
      return
    done
  done
  die 78 "${ADDRESS} resolves to no routable address" 'correct /etc/hosts, then run this script again'
}

# Prints the databases as a JSON array, or fails. Control Plane 0.6 omits an empty list.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_stored_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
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

# Prints the instances that an operator stopped through the API. A crashed instance has the same state, so
# only the task history tells them apart. An update starts every instance again.
list_stopped_instances() {
  local database="$1"
  get_database_tasks "${database}" | jq -nr '
    reduce (input[] | select(.status == "completed")) as $task ([];
      if $task.type == "stop_instance" then . + [$task.instance_id]
      elif $task.type == "start_instance" then . - [$task.instance_id]
      elif $task.type | IN("create", "update") then []
      else . end)
    | unique[]'
}

die_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -nr --arg known "${known}" --arg deployed "${deployed}" '$deployed / "\n" - $known / "\n" - [""] | unique[]'
}

# Prints the database of each instance on this host. A scope is DATABASE:NODE.
list_patroni_databases() { list_local_instances | sed 's/:.*//'; }

# Prints SCOPE NAME for each instance that has a patroni.yaml on this host.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '/^(scope|name): / { gsub(/"/, ""); value[$1] = $2 } END { print value["scope:"], value["name:"] }' "${file}"
    fi
  done
}

# A replica that was added after the backup cannot log in to etcd, so its node goes on without asking it.
note_unknown_instances() {
  local instances unknown scope instance note
  instances=$(get_instances)
  unknown=$(list_local_instances | jq -Rr --argjson known "${instances}" '(. / " ") as [$scope, $id]
    | select(IN($scope; $known[].scope) and (IN($id; $known[].id) | not))')
  if [[ -z "${unknown}" ]]; then return 0; fi
  while read -r scope instance; do
    note="${instance} on ${HOST} is not in the backup, and may have been the primary of ${scope}: keep a copy of its \
data before you add it again, which rewinds it"
    # Change: etcdctl put plan-recovery/repairs/<instance> ...
    run etcdctl_timed put "plan-recovery/repairs/${scope%:*}/${instance}" "${note}" </dev/null
    warn "${note}"
  done <<<"${unknown}"
}

describe_created_database() {
  local database="$1"
  local stop_advice
  stop_advice=$(describe_stopping_instances "${database}")
  echo "created after the backup, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# Only warns, because the recovery must continue either way. Verification looks again when all hosts are back.
report_database_drift() {
  local unknown known database lost advice
  set_marker from-backup
  note_unknown_instances
  if ! unknown=$(list_unknown_databases) || ! known=$(list_databases); then
    warn 'could not compare the deployed databases with the backup. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    warn "database ${database} was ${advice}"
  done
  for database in ${known}; do
    if lost=$(list_lost_instances "${database}") && [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit later changes again, or the next update will revert them'
  fi
}

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die 75 "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD}}" 'run this script again in a minute'; }

# Prints the Control Plane's instances as a JSON array of {id, host, database, scope, created_at}.
get_instances() {
  local root values value
  root="${KEY_ROOT-$(get_key_root 2>/dev/null || get_key_root)}" || die_etcd_unreadable
  values=$(read_etcd get -w json --prefix "${root}/instances/" | jq -r '.kvs[]?.value') || return
  for value in ${values}; do base64 -d <<<"${value}" | gzip -cdf; done | jq -sc 'map({id: .instance_id,
    host: .host_id, database: .database_id, scope: "\(.database_id):\(.node_name)", created_at})'
}

# Prints the keys below a prefix as a JSON object. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  read_etcd get -w json --prefix "${prefix}" | jq -c --arg prefix "${prefix}" '.kvs // []
    | map({key: (.key | @base64d | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))})
    | from_entries'
}

# Prints a line of JSON for each node that has replicas or is held:
#   scope, database
#   leader      the name in Patroni's leader key, or null
#   timeline    the highest that Patroni knows of
#   position    the last WAL position that a primary published
#   instances   each with is_registered: its Patroni has a member key, and so can act on the leader key
get_replicated_nodes() {
  local instances keys hold
  hold=$(get_hold_name)
  instances=$(get_instances) || return
  keys=$(get_keys_below /patroni/) || return
  jq -nc --arg hold "${hold}" 'input as $instances | input as $keys
    | [$keys | to_entries[] | (.key / "/") as [$scope, $kind, $id] | select($kind == "members")
      | {$scope, $id, timeline: .value.timeline?}] as $members
    | [($instances, $members | group_by(.scope)[] | select(length > 1)[0].scope),
      ($keys | to_entries[] | select(.value == $hold).key | rtrimstr("/leader"))] | unique[] as $scope
    | ($members | map(select(.scope == $scope))) as $registered
    | {$scope, database: ($scope / ":")[0], leader: $keys["\($scope)/leader"],
      timeline: ([1, $registered[].timeline, ($keys["\($scope)/history"] | .[]?[0] + 1)] | max),
      position: ($keys["\($scope)/status"].optime? // null),
      instances: [$instances[] | select(.scope == $scope) | .is_registered = IN(.id; $registered[].id)]}' \
    <<<"${instances} ${keys}"
}

# Prints the directory that holds an instance's pgdata/ on its host.
get_instance_directory() {
  local database="$1" instance="$2"
  get_database_resources "${database}" | jq -er --arg id "${instance}-data" '.["filesystem.dir"][$id].full_path'
}

get_hold_name() { echo plan-recovery-hold; }

# Prints SQL that returns the state of an instance:
#   is_primary, timeline, position   where it is in its WAL
#   history      a checksum of its timeline's history, because two instances can give one number to different timelines
#   is_replaying it has WAL left to apply, so it may hold more than it shows
#   commits      {XID: TIME} of its latest commits. Spock keeps the origin's commit time, so both orders are needed
#   replicas     the instances that stream from it
get_state_query() {
  echo "WITH xids AS (
      SELECT n, (n % 4294967296)::text AS id
      FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
        generate_series(next - 100000, next - 1) AS n
      WHERE n % 4294967296 >= 3 AND current_setting('track_commit_timestamp')::boolean),
    commits AS (
      SELECT * FROM xids, extract(epoch FROM pg_xact_commit_timestamp(id::xid)) AS time WHERE time IS NOT NULL),
    latest AS (
      (SELECT * FROM commits ORDER BY n DESC LIMIT 20) UNION (SELECT * FROM commits ORDER BY time DESC LIMIT 20))
    SELECT jsonb_build_object(
      'is_primary', NOT pg_is_in_recovery(),
      'timeline', timeline,
      'position', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0',
      'history', encode(sha256(pg_read_binary_file(
        format('pg_wal/%s.history', lpad(upper(to_hex(timeline)), 8, '0')), 0, 1000000, true)), 'hex'),
      'is_replaying', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
        AND coalesce(wait_event, '') NOT IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
      'commits', (SELECT jsonb_object_agg(id, time::text) FROM latest),
      'replicas', ARRAY(SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'),
      'has_spock', EXISTS (SELECT FROM pg_extension WHERE extname = 'spock'),
      'is_archiving', current_setting('archive_command') LIKE '%archive-push%')
    FROM pg_control_checkpoint(), pg_control_recovery(), greatest(timeline_id, min_recovery_end_timeline) AS timeline"
}

# Prints the result of a query as JSON, or null if the instance does not answer. The log then says why.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local answer error_file="${SCRATCH}/error.${instance}"
  if answer=$(query_instance "${database}" "${instance}" "${database_name}" "${sql}" 2>"${error_file}" </dev/null) \
    && jq -nc input <<<"${answer}" 2>/dev/null; then
    return 0
  fi
  debug "could not query ${instance}: $(<"${error_file}")"
  echo null
}

get_instance_state() {
  local database="$1" instance="$2" database_name="$3"
  local sql
  sql=$(get_state_query)
  ask_instance "${database}" "${instance}" "${database_name}" "${sql}"
}

# Prints true if an instance has the commits of another, false if it lacks one, or null if that cannot be told.
# Positions cannot show this: after a failover, both instances may have written different WAL up to the same position.
probe_commits() {
  local database="$1" instance="$2" commits="$3"
  if [[ "${commits}" == 'null' ]]; then
    echo null
    return
  fi
  ask_instance "${database}" "${instance}" postgres "SELECT to_jsonb(bool_and(
      extract(epoch FROM pg_xact_commit_timestamp(key::xid))::text IS NOT DISTINCT FROM value))
    FROM jsonb_each_text('${commits}')"
}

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

# Patroni cannot find etcd if the recovery host has moved, nor its own node if this host has.
must_repoint_instances() { has_moved "${RECOVERY_HOST}" || has_moved "${HOST}"; }

# The Control Plane corrects an instance's files only in an update, which needs a primary, which needs etcd. Patroni
# reads the etcd members only when it starts.
repoint_instances() {
  local files file
  files=$(list_patroni_configs)
  while IFS= read -r file; do
    if [[ -f "${file}" ]]; then repoint_instance "${file%/configs/*}" </dev/null; fi
  done <<<"${files}"
}

repoint_instance() {
  local directory="$1"
  local file="${directory}/configs/patroni.yaml" marker="plan-recovery/repointing.${directory##*/}" corrected
  corrected=$(replace_former_addresses . <"${file}")
  if [[ "${corrected}" != "$(<"${file}")" ]]; then
    run touch -- "${marker}"
    corrected=$(admit_moved_hosts <<<"${corrected}")
    # Change: write <instance directory>/configs/patroni.yaml... (with the new addresses; the original is kept)
    rewrite_file "${file}" <<<"${corrected}"
  fi
  if [[ ! -e "${marker}" ]]; then return 0; fi
  renew_instance_certificate "${directory}"
  restart_running_instance "${directory##*/}"
  run rm -- "${marker}"
}

# Prints the services of all databases as a JSON array, or nothing if there are none.
get_database_services() {
  local service_ids
  local -a services
  service_ids=$(docker_retry service ls --quiet --filter label=pgedge.database.id) || return
  if [[ -z "${service_ids}" ]]; then return 0; fi
  mapfile -t services <<<"${service_ids}"
  docker_retry service inspect "${services[@]}" | jq -c 'map(select(.Spec.Labels["pgedge.host.id"]))'
}

list_patroni_configs() { printf '%s\n' instances/*/configs/patroni.yaml; }

# Prints the databases that have a service in the Swarm or an instance on this host's disk.
list_deployed_databases() {
  list_patroni_databases
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

describe_stopping_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
}

# Prints the result of a query on any host's instance. The superuser may only connect from the database's own
# network, so psql runs there with an instance's certificate, as Spock does.
query_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local resources connection containers
  local -a psql_command
  resources="${database_resources:-$(get_database_resources "${database}")}" || return # see collect_evidence
  connection=$(jq -er --arg id "${instance}" '.["database.instance"][$id].connection_info // empty
    | "host=\(.PeerHost) port=\(.PeerPort) "
      + "sslcert=\(.PeerSSLCert) sslkey=\(.PeerSSLKey) sslrootcert=\(.PeerSSLRootCert)"' \
    <<<"${resources}") || return
  psql_command=(env "PGDATABASE=${database_name}"
    psql -XAtw -d "${connection} user=pgedge connect_timeout=10" -c "${sql}")
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
    --filter "label=pgedge.database.id=${database}") || return
  if [[ -n "${containers}" ]]; then
    docker_once exec "${containers%%$'\n'*}" "${psql_command[@]}"
  else
    # Rarely: the database has no instance on this host
    run_beside_instance "${database}" "${instance}" "${psql_command[@]}"
  fi
}

# Prints the output of a command that runs in a temporary service on an instance's host, with its image, networks
# and certificates but not its data. Ordinary containers cannot attach to a database's network.
run_beside_instance() (
  local database="$1" instance="$2" program="$3" arguments=("${@:4}")
  local service="plan-recovery-query-${database}" instance_service option_lines lock status=0
  local -a options
  instance_service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
  option_lines=$(docker_retry service inspect "${instance_service}" | jq -r '.[0].Spec.TaskTemplate
    | "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
      (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
        | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
      .ContainerSpec.Image') || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" # a database's queries take turns with the one service
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left it behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "the query on ${instance}" 'Complete|Failed|Rejected' probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" || status=$?
  docker_retry service rm "${service}" >/dev/null
  return "${status}"
)

probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || state='unknown'
  echo "${state%% *}"
}

# Creates what is missing for the hosts that are in this Swarm. One database that cannot be restored must not
# hold up the others or the recovery, so it only causes a warning here, and fails verification later.
restore_database_services() {
  local databases database node_ids nodes
  databases=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if [[ -z "${databases}" ]]; then return 0; fi
  node_ids=$(docker_retry node ls --quiet)
  # A host that has not returned yet still reports its node id in the old Swarm.
  # shellcheck disable=SC2016  # jq variables
  nodes=$(api_query /v1/hosts -c --arg ids "${node_ids}" '
    .hosts | map({key: .id, value: .cohort.member_id} | select(IN(.value; $ids / "\n" | .[]))) | from_entries
    ') || die 75 "the API at ${RECOVERY_API} does not list the hosts" 'run this script again in a minute'
  for database in ${databases}; do
    restore_database "${database}" "${nodes}"
  done
  repin_database_services "${nodes}"
}

# A host that left the Swarm and joined it again has a new node id, while its services still name the old one.
repin_database_services() {
  local nodes="$1"
  local changes service old_constraint new_constraint
  changes=$(get_database_services | jq -r --argjson nodes "${nodes}" '
    .[].Spec | "node.id==\($nodes[.Labels["pgedge.host.id"]] // empty)" as $new
    | "\(.Name) \(.TaskTemplate.Placement.Constraints[] | select(startswith("node.id==") and . != $new)) \($new)"')
  if [[ -z "${changes}" ]]; then return 0; fi
  while read -r service old_constraint new_constraint; do
    # Change: docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>
    run docker_retry service update --detach --no-resolve-image \
      --constraint-rm "${old_constraint}" --constraint-add "${new_constraint}" "${service}" </dev/null
  done <<<"${changes}"
}

restore_database() {
  local database="$1" nodes="$2"
  local resources stopped networks services requests kind name body
  resources=$(get_database_resources "${database}") || die_unreadable "${database}"
  if [[ "${resources}" == '{}' ]]; then return 0; fi
  stopped=$(list_stopped_instances "${database}")
  networks=$(docker_retry network ls --format '{{.Name}}')
  services=$(get_service_names)
  requests=$(build_swarm_requests "${nodes}" "${networks}" "${services}" "${stopped}" <<<"${resources}")
  if [[ -z "${requests}" ]]; then return 0; fi
  while read -r kind name body; do
    create_swarm_object "${kind}" "${name}" <<<"${body}"
  done <<<"${requests}"
}

# Reads a database's resources, and prints KIND NAME BODY for each missing network and service. A network keeps
# its subnet, which pg_hba.conf depends on. A service gets its host's new node id and the network's name.
build_swarm_requests() {
  local nodes="$1" networks="$2" services="$3" stopped="$4"
  jq -r --argjson nodes "${nodes}" --arg networks "${networks}" --arg services "${services}" \
    --arg stopped "${stopped}" '
    def listed($lines): IN($lines / "\n" | .[]);

    [.["swarm.network"][]? | select(.network_id != "")] as $stored
    | ($stored | map({key: .network_id, value: .name}) | from_entries) as $network_names
    | ($stored[] | select(.name | listed($networks) | not)
        | {Name: .name, Driver: .driver, Scope: .scope, CheckDuplicate: true,
          IPAM: {Config: [{Subnet: .subnet, Gateway: .gateway}]}}
        | "network \(.Name) \(tojson)"),
      (.["swarm.postgres_service_spec", "swarm.service_instance_spec"][]?.spec
        | select(.Name and (.Name | listed($services) | not))
        | ($nodes[.Labels["pgedge.host.id"]] // empty) as $node
        | .TaskTemplate.Placement.Constraints |= map(sub("^node.id==.*"; "node.id==\($node)"))
        | .TaskTemplate.Networks[].Target |= ($network_names[.] // .)
        | .Mode = {Replicated: {Replicas: (if .Labels["pgedge.instance.id"] | listed($stopped) then 0 else 1 end)}}
        | "service \(.Name) \(tojson)")'
}

# Posts the spec on standard input to the Docker Engine API, because the CLI does not accept a spec.
create_swarm_object() {
  local kind="$1" name="$2"
  local socket="${DOCKER_HOST:-unix:///var/run/docker.sock}" response_file="${SCRATCH}/docker-response" status
  debug "run: POST /${kind}s/create for ${name}"
  # Change: POST http://localhost/{networks,services}/create (on Docker's socket, for each one that a database lacks)
  status=$(http_request "${DEADLINE_SWARM}" --unix-socket "${socket#unix://}" -o "${response_file}" \
    -w '%{http_code}' -H 'Content-Type: application/json' --data-binary @- "http://localhost/${kind}s/create") \
    || die 75 "Docker did not respond to the request to create ${kind} ${name}" 'run this script again'
  case "${status}" in
    201) info "Recreated ${kind} ${name}" ;;
    409) ;; # Another returning host has just created it.
    *) warn "could not recreate ${kind} ${name}, verification will try again: $(<"${response_file}")" ;;
  esac
}

# Prints the host on which a script can restart an instance.
get_controlling_host() { echo "${RECOVERY_HOST}"; }

get_instance_service() {
  local instance="$1"
  docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}"
}

scale_instance() {
  local instance="$1" replicas="$2"
  local service
  service=$(get_instance_service "${instance}")
  # Change: docker service scale <Postgres service>=${replicas}
  if [[ -n "${service}" ]]; then run docker_retry service scale --detach "${service}=${replicas}"; fi
}

start_instance() {
  local instance="$1"
  scale_instance "${instance}" 1
}

restart_instance() {
  local instance="$1"
  local service
  service=$(get_instance_service "${instance}")
  # Change: docker service update --force ... <Postgres service>
  run docker_once service update --force --detach --no-resolve-image "${service}"
}

# Runs the pg_waldump of the instance's own image, with its data mounted read-only.
read_wal() {
  local instance="$1" directory="$2" options=("${@:3}")
  local database id image mount
  database=$(jq -r .database <<<"${instance}")
  id=$(jq -r .id <<<"${instance}")
  image=$(get_database_resources "${database}" \
    | jq -er --arg id "${id}" '.["swarm.postgres_service_spec"][$id].spec.TaskTemplate.ContainerSpec.Image') || return 2
  mount=$(jq -nr --arg source "source=${directory}" '["type=bind", $source, "target=/opt/pgedge/data", "readonly"] | @csv')
  # Change: docker run --rm --network none ... (pg_waldump, with the data mounted read-only)
  docker_once run --rm --network none --mount "${mount}" --entrypoint pg_waldump "${image}" \
    --path /opt/pgedge/data/pgdata/pg_wal "${options[@]}"
}

# Holds a node. Its release need not wait for the fenced hosts that are named, as in an ordinary failover.
hold_node() {
  local node="$1" fenced_hosts="$2"
  local scope record name
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq -nc --arg hosts "${fenced_hosts}" '{fenced: ($hosts / ",")}')
  name=$(get_hold_name)
  show_hold "${scope}"
  # Change: etcdctl put plan-recovery/holds/<node> ...
  run etcdctl_timed put "plan-recovery/holds/${scope}" "${record}"
  # Change: etcdctl put /patroni/<node>/leader plan-recovery-hold (Patroni's own key: no instance is primary)
  run etcdctl_timed put "/patroni/${scope}/leader" "${name}"
  # A running Patroni writes its member key again, so afterwards these keys show which instances are back.
  # Change: etcdctl del --prefix /patroni/<node>/members/
  run etcdctl_timed del --prefix "/patroni/${scope}/members/"
  # Change: etcdctl del /patroni/<node>/failover
  run etcdctl_timed del "/patroni/${scope}/failover"
  info "Holding ${scope}: it serves reads, but has no primary until its instances have been compared"
}

# triage.sh and watch.sh read these files, which need no etcd.
show_hold() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# Ends a hold by giving the leader key to an instance, unless a script on another host has just done so.
hand_over_leader_key() {
  local scope="$1" instance="$2"
  local name
  name=$(get_hold_name)
  # Irreversible: etcdctl txn (writes an instance to /patroni/<node>/leader, which promotes it)
  run etcdctl_timed txn <<END
value("/patroni/${scope}/leader") = "${name}"

put /patroni/${scope}/leader ${instance}


END
  forget_hold "${scope}"
}

forget_hold() {
  local scope="$1"
  # Change: etcdctl del plan-recovery/holds/<node>
  run etcdctl_timed del "plan-recovery/holds/${scope}"
  run rm -f -- "plan-recovery/holds/${scope}"
}

# Prints the scopes that etcd or this host's disk lists as held.
list_recorded_holds() {
  local file
  {
    get_keys_below plan-recovery/holds/ | jq -r 'keys[]' || return
    for file in plan-recovery/holds/*:*; do
      if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
    done
  } | sort -u
}

# Prints a held node, with the fenced hosts of its hold, or nothing if it is not held.
get_held_node() {
  local scope="$1"
  local name record
  name=$(get_hold_name)
  record=$(read_etcd get --print-value-only "plan-recovery/holds/${scope}") || return
  get_replicated_nodes | jq -c --arg scope "${scope}" --arg name "${name}" --argjson record "${record:-null}" \
    'select(.scope == $scope and .leader == $name) | .fenced = ($record.fenced // [])'
}

# Readmits this host's instances, and releases every hold that can be released now. Explains the others.
release_promotion_holds() {
  local scopes scope verdict outcome deadline
  HELD_NODES=()
  # Rarely: a rollback has stopped instances
  resume_stopped_instances
  readmit_instances
  scopes=$(list_recorded_holds)
  if [[ -z "${scopes}" ]]; then return 0; fi
  KEY_ROOT=$(get_key_root 2>/dev/null || get_key_root) || die_etcd_unreadable # saves a login for each later read
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  # In rounds, so that no node waits for the instances of another.
  while [[ -n "${scopes}" ]]; do
    for scope in ${scopes}; do
      verdict=$(assess_hold "${scope}")
      outcome=$(jq -r .outcome <<<"${verdict}")
      if [[ "${outcome}" == 'starting' ]] && is_before "${deadline}"; then continue; fi
      settle_hold "${scope}" "${outcome}" "${verdict}"
      scopes=$(grep -vxF -- "${scope}" <<<"${scopes}") || true
    done
    if [[ -n "${scopes}" ]]; then sleep 0.3; fi
  done
}

# Prints the held node with one of these outcomes:
#   released     it is no longer held, or no longer exists
#   starting     the instances in `missing` should answer soon
#   absent       those in `missing` are not running
#   diverged     no instance has the commits of all the others; `outdated` lists those that `winner` lacks
#   promote      `winner` can be promoted. `outdated` is empty, unless the operator has named the winner
assess_hold() {
  local scope="$1"
  local node verdict
  node=$(get_held_node "${scope}" | jq -c 'select(.instances != [])')
  if [[ -z "${node}" ]]; then
    echo '{"outcome":"released"}'
    return
  fi
  verdict=$(survey_instances "${node}" | find_missing_instances "${node}")
  if jq -e .outcome <<<"${verdict}" >/dev/null; then echo "${verdict}"; else choose_winner "${verdict}"; fi
}

# Prints each instance of a node with its state, which is null unless it has answered and has applied all its WAL.
survey_instances() {
  local node="$1"
  local database id host is_registered state directory is_expected
  jq -r '"\(.database) " + (.instances[] | "\(.id) \(.host) \(.is_registered)")' <<<"${node}" \
    | while read -r database id host is_registered; do
      state='null' is_expected="${is_registered}"
      if [[ "${is_registered}" == 'true' ]]; then
        state=$(get_instance_state "${database}" "${id}" postgres)
      elif [[ "${host}" == "${HOST}" ]]; then
        directory=$(get_instance_directory "${database}" "${id}" </dev/null) || directory='/nonexistent'
        if [[ -d "${directory}/pgdata" ]]; then is_expected='true'; fi
      fi
      printf '{"is_expected": %s, "state": %s}\n' "${is_expected}" "${state}"
    done \
    | jq -nc --argjson node "${node}" '$node.instances[] | . + input | if .state.is_replaying then .state = null else . end'
}

# Reads the surveyed instances, and adds them to the node: `answered`, most advanced first, and `silent`. If it has to
# wait for some, it sets the outcome and `missing`. It does not wait for an instance that is not running if:
#   its disk is lost for good
#   the operator has named the database or an instance in --promote
#   it is fenced, etcd was current, and a surviving instance has all that the primary had published
find_missing_instances() {
  local node="$1"
  jq -sc --argjson node "${node}" --arg gone "${GONE_HOSTS},${OPTIONS[--also]:-}" \
    --arg named "${OPTIONS[--promote]:-}" '
    def is_named: IN($named / "," | .[]);
    def is_fenced: IN(.host; $node.fenced[]);

    (map(select(.state)) | sort_by(.state | [.timeline, .position]) | reverse) as $answered
    | ($answered | map(.id | select(is_named))[0]) as $chosen
    | any($node.database, .[].id; is_named) as $is_forced
    | ($node.position and any($answered[]; (is_fenced | not) and .state.position >= $node.position)) as $is_failover
    | (. - $answered) as $silent
    | ($silent | map(select(.is_expected and $chosen == null))) as $starting
    | ($silent | map(select(.is_expected or $is_forced or IN(.host; $gone / "," | .[]) | not))) as $absent
    | $node + {$answered, $silent, $chosen}
    + if any($absent[]; is_fenced | not) then {outcome: "absent", missing: $absent}
      elif $starting != [] then {outcome: "starting", missing: $starting}
      elif $answered == [] then {outcome: "absent", missing: $silent}
      elif $absent != [] and ($is_failover | not) then {outcome: "absent", missing: $absent}
      else {} end'
}

# Finds the first instance that has the commits of all the others, or takes the one that the operator has named.
choose_winner() {
  local node="$1"
  local candidates candidate outdated
  candidates=$(jq -r '.chosen // .answered[].id' <<<"${node}")
  for candidate in ${candidates}; do
    outdated=$(list_instances_ahead_of "${node}" "${candidate}")
    jq -c --arg id "${candidate}" --arg outdated "${outdated}" '.winner = (.answered[] | select(.id == $id))
      | .outdated = [(.answered[] | select(IN(.id; $outdated / "\n" | .[]))), (.silent[] | select(.is_registered))]
      | .left_out = .silent - .outdated
      | .outcome = if .outdated == [] or .chosen then "promote" else "diverged" end' <<<"${node}"
  done | jq -sc 'first(.[] | select(.outcome == "promote")) // first'
}

# Prints the other instances that have, or may have, a commit that the candidate lacks.
list_instances_ahead_of() {
  local node="$1" candidate="$2"
  local database id commits answer
  jq -r --arg id "${candidate}" \
    '"\(.database) " + (.answered[] | select(.id != $id) | "\(.id) \(.state.commits | tojson)")' <<<"${node}" \
    | while read -r database id commits; do
      answer=$(probe_commits "${database}" "${candidate}" "${commits}")
      if [[ "${answer}" != 'true' ]]; then echo "${id}"; fi
    done
}

settle_hold() {
  local scope="$1" outcome="$2" verdict="$3"
  local name leader
  if [[ "${outcome}" == 'released' ]]; then
    name=$(get_hold_name)
    leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
    # Rarely: a held node has been removed from its database
    # Change: etcdctl del /patroni/<node>/leader
    if [[ "${leader}" == "${name}" ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
    forget_hold "${scope}"
    return
  fi
  report_hold "${verdict}"
  if [[ "${outcome}" == 'promote' ]]; then promote_winner "${scope}" "${verdict}"; else HELD_NODES+=("${scope}"); fi
}

# Patroni would rewind the other instances to follow the winner, so those that may have more are kept out first.
promote_winner() {
  local scope="$1" verdict="$2"
  local fields winner record instances instance host elsewhere=''
  fields=$(jq -r '.winner | "\(.id) \(.state | {timeline, position, history})"' <<<"${verdict}")
  read -r winner record <<<"${fields}"
  instances=$(jq -c '.outdated[] | {id, host, created_at}' <<<"${verdict}")
  for instance in ${instances}; do
    host=$(jq -r .host <<<"${instance}")
    host=$(get_controlling_host "${host}")
    # Rarely: --promote names one of two instances with commits of their own
    if [[ "${host}" == "${HOST}" ]]; then
      quarantine_running_instance "${scope}" "${instance}"
    else
      elsewhere="${host}"
    fi
  done
  if [[ -n "${elsewhere}" ]]; then
    warn "${winner} is not promoted yet. To stop the other instance first, run on ${elsewhere}: bash recover.sh --promote ${winner}"
    HELD_NODES+=("${scope}")
    return
  fi
  instances=$(jq -c '.left_out[] | {id, created_at}' <<<"${verdict}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
  hand_over_leader_key "${scope}" "${winner}"
  readmit_instances
}

# Says what happens to a held node and why, or how to go on.
report_hold() {
  local verdict="$1"
  local lines line
  lines=$(jq -r --arg recovery_host "${RECOVERY_HOST}" '
    def names: map("\(.id) on \(.host)") | join(", ");
    def hosts: map(.host) | unique | join(",");
    def describe: "\(.id) on \(.host): timeline \(.state.timeline), last commit "
      + ([.state.commits[]? | tonumber | floor] | if . == [] then "unknown" else max | todate end);
    def describe_loss: "Commits that only \(names) has will be missing from the primary. Its data is set aside, not rewound";

    if .outcome == "promote" then
      "Promoting \(.winner | describe)",
      (.left_out + .outdated | select(. != []) | "Data loss: \(describe_loss)")
    elif .outcome == "diverged" then
      "WARNING: \(.scope) stays read-only, because each of its instances has, or may have, commits that another lacks:",
      "  \(.answered[] | describe)",
      "Choose one, for example: bash recover.sh --promote \(.winner.id)",
      "  \(.outdated | describe_loss)"
    elif .outcome == "starting" then
      "WARNING: \(.scope) stays read-only, because \(.missing | names) has not answered. Check its Patroni log",
      "  Once it runs, run bash recover.sh on its host",
      (select(.answered != []) | "  To promote without it: bash recover.sh --promote \(.answered[0].id)",
        "  \(.missing | describe_loss)")
    else
      "WARNING: \(.scope) stays read-only until \(.missing | names) is back, because it may have newer commits",
      "  Start it, and run bash recover.sh on its host",
      (.missing | map(select(.host != $recovery_host)) | select(. != [])
        | "  If its disk is lost for good, run on \($recovery_host): bash recover.sh --gone \(hosts)"),
      (select(.missing != .silent or .answered != [])
        | "  To promote without it: bash recover.sh --promote \(.database)", "  \(.missing | describe_loss)")
    end' <<<"${verdict}")
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}

# The record says how much of the instance's WAL the primary is known to have: {timeline, position, history}.
quarantine_instance() {
  local instance="$1" record="$2"
  local id roles
  id=$(jq -r .id <<<"${instance}")
  record=$(jq -c --argjson instance "${instance}" '.created_at = $instance.created_at' <<<"${record}")
  roles=$(get_etcd_roles "instance-${id}")
  if ! is_listed "instance-${id}" "${roles}"; then return 0; fi # an earlier record says less, and so is safer
  # Change: etcdctl put plan-recovery/quarantine/<instance> ...
  run etcdctl_timed put "plan-recovery/quarantine/${id}" "${record}"
  # Change: etcdctl user revoke-role instance-<instance> ... (one on a lost host: it cannot start until its WAL is checked)
  run etcdctl_timed user revoke-role "instance-${id}" "instance-${id}"
}

# etcdctl fails in the same way for a user that does not exist and for an etcd that does not answer.
get_etcd_roles() {
  local user="$1"
  local entry users
  if ! entry=$(etcdctl_timed user get -w json "${user}" 2>/dev/null); then
    users=$(read_etcd user list) || return
    if ! is_listed "${user}" "${users}"; then return 0; fi
    entry=$(read_etcd user get -w json "${user}") || return
  fi
  jq -r '.roles[]?' <<<"${entry}"
}

# A Patroni that is running keeps its watch on etcd without a role, so it has to be restarted.
quarantine_running_instance() {
  local scope="$1" instance="$2"
  local id
  id=$(jq -r .id <<<"${instance}")
  quarantine_instance "${instance}" '{"is_diverged":true}'
  restart_instance "${id}"
  wait_for "${DEADLINE_FRESH}" "${id} to leave ${scope}" gone probe_member_key "${scope}" "${id}"
}

probe_member_key() {
  local scope="$1" instance="$2"
  local key
  if key=$(etcdctl_timed get --keys-only "/patroni/${scope}/members/${instance}"); then
    echo "${key:-gone}"
  else
    echo unknown
  fi
}

# Prints each quarantined instance with its record. One that was removed and added again has the same id, but is new.
get_quarantined_instances() {
  local records
  records=$(get_keys_below plan-recovery/quarantine/) || return
  if [[ "${records}" == '{}' ]]; then return 0; fi
  get_instances | jq -c --argjson records "${records}" '.[] | $records[.id] as $record
    | select($record and $record.created_at == .created_at) | . + $record'
}

# Lets this host's quarantined instances rejoin. One that has commits of its own is first set aside, and Patroni then
# copies it afresh from the primary.
readmit_instances() {
  local instances instance id database directory verdict
  instances=$(get_quarantined_instances | jq -c --arg host "${HOST}" 'select(.host == $host)')
  for instance in ${instances}; do
    id=$(jq -r .id <<<"${instance}")
    database=$(jq -r .database <<<"${instance}")
    directory=$(get_instance_directory "${database}" "${id}") || die_unreadable "${database}"
    # An empty mount point must not pass for an instance without data.
    if [[ ! -d "${directory}/pgdata" ]] && ! compgen -G "${directory}/pgdata.set-aside-*" >/dev/null; then
      warn "${id} stays out of ${database}, because ${directory}/pgdata is missing. Mount its disk or, if that is lost \
for good, create the empty directory. Then run bash recover.sh again"
      continue
    fi
    verdict=$(probe_own_commits "${instance}" "${directory}")
    # Rarely: an instance has commits that its new primary lacks
    if [[ "${verdict}" != 'none' ]]; then set_aside_instance "${database}" "${id}" "${directory}"; fi
    # Change: etcdctl user grant-role instance-<instance> ...
    run etcdctl_timed user grant-role "instance-${id}" "instance-${id}"
    # Change: etcdctl del plan-recovery/quarantine/<instance>
    run etcdctl_timed del "plan-recovery/quarantine/${id}"
    info "${id} may rejoin ${database}"
  done
}

# Prints none if the primary has every commit of a stopped instance, or else possible.
probe_own_commits() {
  local instance="$1" directory="$2"
  local wal="${directory}/pgdata/pg_wal" fields is_diverged timeline position history file checksum
  if [[ ! -d "${directory}/pgdata" ]]; then echo none && return; fi
  fields=$(jq -r '"\(.is_diverged) \(.timeline) \(.position) \(.history)"' <<<"${instance}")
  read -r is_diverged timeline position history <<<"${fields}"
  if [[ "${is_diverged}" == 'true' ]]; then echo possible && return; fi

  # A promotion leaves a history file.
  for file in "${wal}"/*.history; do
    if [[ ! -e "${file}" ]]; then continue; fi
    checksum=$(sha256sum <"${file}") file="${file##*/}"
    if ((16#${file%.*} > timeline)) \
      || { ((16#${file%.*} == timeline)) && ! is_one_of "${history}" null "${checksum%% *}"; }; then
      echo possible && return
    fi
  done
  if [[ "${position}" == 'null' ]]; then echo none; else probe_wal_tail "${instance}" "${directory}"; fi
}

# Looks for a transaction after the position at which the other instance was promoted. pg_waldump fails both at the
# end of the WAL and if it cannot read it, so it must first find a record before that position.
probe_wal_tail() {
  local instance="$1" directory="$2"
  local timeline position segment_start promoted_at status=0
  timeline=$(jq -r .timeline <<<"${instance}")
  position=$(jq -r .position <<<"${instance}")
  segment_start=$(format_lsn "$(((position - 1) / 16777216 * 16777216))")
  promoted_at=$(format_lsn "${position}")
  if read_wal "${instance}" "${directory}" --timeline "${timeline}" --limit 1 --start "${segment_start}"; then
    read_wal "${instance}" "${directory}" --timeline "${timeline}" --limit 1 --start "${promoted_at}" \
      --rmgr Transaction || status=$?
  fi >/dev/null 2>&1
  if ((status == 1)); then echo none; else echo possible; fi
}

format_lsn() {
  local position="$1"
  printf '%X/%X\n' "$((position >> 32))" "$((position & 0xFFFFFFFF))"
}

# The note waits in etcd until verification on the recovery host lists it.
set_aside_instance() {
  local database="$1" instance="$2" directory="$3"
  local target note
  target="${directory}/pgdata.set-aside-$(date +%s)"
  note="${instance} may have had commits that its primary lacks: its data is in ${target} on ${HOST}"
  # Change: etcdctl put plan-recovery/repairs/<instance> ...
  run etcdctl_timed put "plan-recovery/repairs/${database}/${instance}" "${note}"
  # Change: mv <instance directory>/pgdata <instance directory>/pgdata.set-aside-<time>
  run mv -T -- "${directory}/pgdata" "${target}"
  run sync -- "${directory}"
  warn "${note}"
}

# Once etcd runs again, holds the nodes whose instances a rollback has stopped, and then starts those.
resume_stopped_instances() {
  local file scope host node
  for file in plan-recovery/stopped/*; do
    if [[ ! -e "${file}" ]]; then continue; fi
    read -r scope host <"${file}"
    node=$(get_replicated_nodes | jq -c --arg scope "${scope}" 'select(.scope == $scope)')
    if [[ -n "${node}" ]]; then
      hold_node "${node}" ''
      start_instance "${file##*/}" "${host}"
      poll_until "${DEADLINE_FRESH}" "${file##*/} to start" '/.*' probe_member_key "${scope}" "${file##*/}" || true
    fi
    run rm -- "${file}"
  done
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
