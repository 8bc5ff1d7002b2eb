#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-1/3-rewrite.sh: verify that host-1 is the only voting member, and invalidate old etcd auth tokens (phase 3)
#
# Cluster acme. Run as root on host-1 (192.168.104.1), if that is the recovery host.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# Runs a temporary etcd on the restored data, and keeps Patroni from promoting an outdated instance based on that data.
# Run the next script straight after this one: databases are waiting for etcd.
#
# Options:
#   --apply   make the changes
#   --changes   only list the changes that this script can make
#   --address ADDRESS   this machine's IP address, if it is not the one in the inventory
#   --moved HOST=ADDRESS,...   the new IP addresses of other hosts
#   --incident N   act only on recovery number N; the backup scripts ignore it
#   --wait-factor FACTOR   multiply every time limit, for a slow disk or network
#   --verbose   also print every command; plan-recovery/log always has them
#
# Exit status: 0 done, 1 a command failed, 3 dry run passed and changes are pending, 64 usage error, 69 missing
# tool or service, 75 temporary failure (run it again), 77 not root, 78 refused.
#
# Contents. Search for a heading to go there.
#   ---- values       the values from the inventory. Everything below them is the same on every host
#   ---- main         the list of preflight checks, and the list of steps. Start here
#   #### Core         the changes, guards and rules of the usual path, in the order in which they run
#   #### Rarer core   the same for an unusual incident or a failure. A review can stop here
#   #### Read-only    observing, waiting and printing. plan compile has checked that it writes only working files
#   ---- runtime      the dry run, the lock, the log and error handling, which the scripts share
#
# Changes, by step. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# A ! marks a change that cannot be undone. @function:line says where in this script the change is made.
# {a,b} stands for each of a and b, and ... stands for further arguments. $x and <x> are known only at run time.
# Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   start_restored_etcd:
#       etcd --data-dir etcd ... --force-new-cluster ...  (temporary, with clients on loopback)  @start_restored_etcd:4
#       etcdctl del plan-recovery  (our own key, in the Control Plane's etcd)  @start_restored_etcd:10
#   block_unsafe_promotions:  [if a database node has replicas]
#       etcdctl txn  (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)  @block_node_promotion:14
#       etcdctl put plan-recovery/quarantine/<instance> ...  @quarantine_instance:13
#       etcdctl user revoke-role instance-<instance> ...  (one on a lost host: it cannot start until its WAL is checked)  @quarantine_instance:15
#   invalidate_auth_tokens:  [if a database or a client host may have kept running]
#       etcd --data-dir etcd ... --auth-token ...  (temporary, with clients on all interfaces)  @invalidate_auth_tokens:9
#   stop_restored_etcd:
#       {chown,chmod,chcon} ... etcd  (gives the restored data its owner and permissions)  @set_restored_data_owner:7
#   ONLY ON RARER PATHS
#   start_restored_etcd:
#       etcdctl defrag  [rarely, if etcd had reached its quota]  @clear_alarms:11
#       etcdctl alarm disarm  [rarely, if etcd had an alarm]  @clear_alarms:18
#   block_unsafe_promotions:  [if a database node has replicas]
#       etcdctl user grant-role instance-<instance> ...  [rarely, if the node's primary was trusted earlier, and a replica was quarantined as a precaution]  @end_quarantine:4
#       etcdctl del plan-recovery/quarantine/<instance>  [rarely, if the node's primary was trusted earlier, and a replica was quarantined as a precaution]  @end_quarantine:6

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
readonly SCRIPT='host-1/3-rewrite.sh'
readonly JOB='rewrite'
readonly PART='Restoring quorum'
readonly NEXT='host-1/4-start.sh'
readonly HOST='host-1'
readonly DATA_DIR='/data/pgedge/control-plane'
declare PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly PREPARE_SCRIPT='host-1/1-prepare.sh'
readonly CLUSTER='acme'
readonly PLAN_FAMILY='4e87e8d7'
readonly LOOPBACK_ETCD='https://127.0.0.1:32379'
readonly OWNER='reference'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TRANSFER='3600'
readonly -a BUNDLED_TOOLS=()
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--changes']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a CHANGES=(
  'start_restored_etcd|||  etcd --data-dir etcd ... --force-new-cluster ...  (temporary, with clients on loopback)'
  'start_restored_etcd|||  etcdctl del plan-recovery  (our own key, in the Control Plane'\''s etcd)'
  'block_unsafe_promotions||  [if a database node has replicas]|  etcdctl txn  (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)'
  'block_unsafe_promotions||  [if a database node has replicas]|  etcdctl put plan-recovery/quarantine/<instance> ...'
  'block_unsafe_promotions||  [if a database node has replicas]|  etcdctl user revoke-role instance-<instance> ...  (one on a lost host: it cannot start until its WAL is checked)'
  'invalidate_auth_tokens||  [if a database or a client host may have kept running]|  etcd --data-dir etcd ... --auth-token ...  (temporary, with clients on all interfaces)'
  'stop_restored_etcd|||  {chown,chmod,chcon} ... etcd  (gives the restored data its owner and permissions)'
  'start_restored_etcd|||  etcdctl defrag  [rarely, if etcd had reached its quota]'
  'start_restored_etcd|||  etcdctl alarm disarm  [rarely, if etcd had an alarm]'
  'block_unsafe_promotions||  [if a database node has replicas]|  etcdctl user grant-role instance-<instance> ...  [rarely, if the node'\''s primary was trusted earlier, and a replica was quarantined as a precaution]'
  'block_unsafe_promotions||  [if a database node has replicas]|  etcdctl del plan-recovery/quarantine/<instance>  [rarely, if the node'\''s primary was trusted earlier, and a replica was quarantined as a precaution]'
)
declare IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  require_finished_phase_1
  exit_if_phase_done
  require_guards_to_pass rewrite
  load_restore_plan "${RUN_DIR}/restore-plan.json" "run ${PREPARE_SCRIPT} again"
  require_readable_etcd_credentials "${DATA_DIR}"
}

apply() {
  step "3.2 Start a temporary etcd, and verify that ${HOST} is the only voting member" start_restored_etcd
  # When: a database node has replicas
  step '3.2 Hold the promotion of database replicas until their data has been compared' block_unsafe_promotions
  if is_planned move-instances; then run_rare_step new-address move-instances; fi
  if is_planned invalidate-tokens; then
    # When: a database or a client host may have kept running
    step '3.2 Give running databases and client hosts 12 s to log in again' invalidate_auth_tokens
  fi
  step '3.3 Stop the temporary etcd, and restore the ownership of its data' stop_restored_etcd
}

# Starts a temporary etcd on the restored data. That etcd listens only on loopback. Patroni must not see the data until
# this script has blocked unsafe promotions.
start_restored_etcd() {
  # Change: etcd --data-dir etcd ... --force-new-cluster ... (temporary, with clients on loopback)
  start_temporary_etcd_on "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" --force-new-cluster
  require_sole_voting_member
  clear_alarms
  # The snapshot may contain the ID of an earlier recovery. Delete that ID, so that returning hosts do not mistake it
  # for the ID of this recovery.
  # Change: etcdctl del plan-recovery (our own key, in the Control Plane's etcd)
  run etcdctl_timed del plan-recovery
}

# Makes running etcd clients, such as Patroni, log in again. Otherwise databases would stay read-only.
# An old auth token contains a raft index that the restored etcd may not reach for months. etcd does not reject such a
# token, but waits for that index. With JWT authentication, etcd rejects the old tokens at once.
# So this function briefly runs etcd with JWT authentication, on all interfaces, where the clients can reach it.
# The Control Plane's own etcd listens on all interfaces too.
invalidate_auth_tokens() {
  stop_temporary_etcd
  head -c 64 /dev/urandom >"${SCRATCH}/jwt.key"
  # Change: etcd --data-dir etcd ... --auth-token ... (temporary, with clients on all interfaces)
  start_temporary_etcd_on "https://0.0.0.0:${RECOVERY_ETCD##*:}" "${RECOVERY_ETCD}" \
    --auth-token "jwt,sign-method=HS256,priv-key=${SCRATCH}/jwt.key,ttl=10m"
  run sleep 12
}

# Starts a temporary etcd on the restored data, with the given client URLs and flags. Exits if etcd fails to start.
# Changes for its caller: lets etcd write to the restored data.
start_temporary_etcd_on() {
  local failure
  if ! start_temporary_etcd "${RUN_DIR}/etcd.log" etcd "$@"; then
    failure=$(get_etcd_fatal_error "${RUN_DIR}/etcd.log")
    die 78 "etcd exited on the restored data${failure:+: }${failure:- without reporting an error}" \
      "check ${DATA_DIR}/${RUN_DIR}/etcd.log, then run this script again, or roll back with rollback.sh"
  fi
}

# Disarms etcd's alarms. A restored snapshot keeps the old cluster's alarms, and etcd rejects writes while one is
# active.
clear_alarms() {
  local alarms
  alarms=$(etcdctl_timed alarm list)
  # Rarely: etcd has a CORRUPT alarm
  if [[ "${alarms}" == *CORRUPT* ]]; then require_restored_backup_not_corrupt "${alarms}"; fi
  # Rarely: etcd had reached its quota
  if [[ "${alarms}" == *NOSPACE* ]]; then
    info 'etcd had reached its quota: defragmenting it and disarming the alarm'
    # Change: etcdctl defrag
    run etcdctl_within "${DEADLINE_TRANSFER}" defrag
  fi
  if [[ "${alarms}" == *CORRUPT* ]]; then
    warn "disarming a CORRUPT alarm: the old members had different data. Check the databases' specs afterwards"
  fi
  # Rarely: etcd had an alarm
  # Change: etcdctl alarm disarm
  if [[ -n "${alarms}" ]]; then run etcdctl_timed alarm disarm; fi
}

stop_restored_etcd() {
  stop_temporary_etcd
  set_restored_data_owner etcd
}

# ---- functions

# #### Core ############################################################################################################

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: PLAN, RECORDED, RECOVERY_ID, RESTORE, RUN_DIR
# State in $RUN_DIR: before, id, source, steps, undone

# == phases.sh
# Lets phases 2 to 4 verify that nothing has changed since phase 1. For that, phase 1 ends by saving a checkpoint: the
# restore plan's checksum, the uptime, and a digest of the original etcd data.

# Exits unless phase 1 has finished here with this bundle, and has not been rolled back or superseded.
# Sets RUN_DIR and RECOVERY_ID.
require_finished_phase_1() {
  local current
  select_current_recovery_dir
  current=$(get_current_recovery_dir plan-recovery)
  if [[ -n "${current}" && "${current}" != "${RUN_DIR}" ]]; then
    die 78 'phase 1 was run from another bundle' "continue with the bundle that ran phase 1, or run ${PREPARE_SCRIPT} first"
  elif is_recovery_abandoned; then
    die 78 'the recovery that phase 1 began was rolled back or superseded' "run ${PREPARE_SCRIPT} first"
  elif ! has_recovery_file id || { ! has_recorded_step prepare && ! has_started_restored_cluster; }; then
    die 78 'phase 1 has not finished on this machine' "run ${PREPARE_SCRIPT} first"
  fi
  RECOVERY_ID=$(<"${RUN_DIR}/id")
  debug "Continuing recovery ${RECOVERY_ID}"
  require_matching_recovery_number
}

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Exits if --incident names a different recovery than the one in RUN_DIR.
require_matching_recovery_number() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.
#
# Sets: EXIT_HOOKS
# State in plan-recovery/, on disk or in etcd: leader-seen

# == stale-plan.sh
# Stops phases 1 to 4 if the restore plan no longer fits. Each phase begins by running check.sh, which is read-only.

# Exits unless the check finds no returned majority and, until the restored cluster has started, no newer revision, no
# second recovery, no changed data and no expired restore plan. `job` says which guards of check.sh are to run.
require_guards_to_pass() {
  local job="$1"
  local original
  original=$(get_original_data_dir)
  # check.sh locks the original data through descriptor 6. The lock lasts for as long as this script keeps that open.
  if [[ -e "${original}/member/snap/db" ]]; then exec 6<"${original}/member/snap/db"; fi
  run_check --before "${job}"
}

# Runs check.sh with the given options, and exits if it fails.
# Trusted: check.sh is read-only.
run_check() {
  EXIT_HOOKS+=(record_old_cluster_leader)
  run_script_for_phase check.sh --host "${HOST}" "$@" >&3
}

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, EXIT_HOOKS, HEARTBEAT_PID, LAST_STATE, OPTIONS, PATH, PLAN_HEARTBEAT_FD,
#   PLAN_TERMINAL_RELAY, PLAN_VERIFIED_TOOLS, WAIT_FACTOR

# == data-directory.sh

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
# Changes for its caller: writes the given file.
write_file() {
  local path="$1"
  cat >"${path}.new"
  flush_to_disk "${path}.new"
  mv -T -- "${path}.new" "${path}"
  flush_to_disk "${path%/*}"
}

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# == child-scripts.sh
# Some jobs, such as promotion and row repair, are scripts of their own, which other scripts start as one of their steps.

# Runs another recovery script under this script's lock, and returns its exit status. The child runs in the background,
# because bash delays signal handlers during a foreground command. The argument `name` is used for the child's PID file,
# so that parallel children do not share a file.
# Changes for its caller: starts the given script.
run_child_script() {
  local name="$1" script="$2" arguments=("${@:3}")
  local pid_file="${SHARED_SCRATCH}/child-script.${name}" status=0
  if ! is_complete_script "${script}"; then die 69 "${script} is missing or incomplete" 'copy the reviewed bundle again'; fi
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" "${arguments[@]}" <&0 &
  echo "$!" >"${pid_file}"
  wait "$!" || status=$?
  rm -f -- "${pid_file}" || abort
  if ((status == 137)); then die 75 "${script##*/} was killed, and could not finish" 'run this script again'; fi
  return "${status}"
}

# Runs another script of this bundle, and exits if it fails. Passes on common options such as --verbose.
# Changes for its caller: starts the given script.
run_bundle_script() {
  local name="${1##*/}" script="${SELF%/*}/$1" arguments=("${@:2}")
  local given status=0
  local -a options=()
  if [[ "${SCRIPT}" == */* ]]; then script="${SELF%/*/*}/$1"; fi
  given=$(list_given_options --address --moved --incident --verbose --wait-factor) || abort
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  EXIT_HOOKS+=(stop_child_scripts)
  run_child_script "${name%.sh}" "${script}" "${arguments[@]}" "${options[@]}" || status=$?
  # Status 3 is a success: the dry run has passed. On a failure, exit silently, as the child has printed its own error.
  if ((status != 0 && status != 3)); then exit "$((status == 1 ? 70 : status))"; fi
}

# Runs check.sh, or a script in rare/, from one of phases 1 to 4. The child shares the phase's temporary directory, so a
# backup is extracted only once, and the operator enters the backup key only once.
# Changes for its caller: starts the given script.
run_script_for_phase() { PLAN_SCRATCH="${SCRATCH}" run_bundle_script "$@"; }

# Runs one step of a script in rare/, the folder for steps that most recoveries skip. A dry run only lists the step.
# Changes for its caller: runs the given step.
run_rare_step() {
  local name="$1" step="$2"
  run_script_for_phase "rare/${name}.sh" --host "${HOST}" --step "${step}" ${OPTIONS[--apply]:+--apply} </dev/null >&3
}

# Stops the child scripts and waits for them, so that no child makes a change after this script has exited.
# Trusted: it signals only processes that this script has started.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SHARED_SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    wait_for_process "${DEADLINE_FRESH}" "${pid}" || continue
  done
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: ETCDCTL_ENDPOINTS, ETCD_PID, EXIT_HOOKS

# == etcd-server.sh

# Starts a standalone etcd on a data directory, and makes it etcdctl's endpoint. The size limits are those of the
# Control Plane's embedded etcd. The peer port listens only on loopback, so no member of the old cluster can connect.
# Returns 1 if etcd exits; get_etcd_fatal_error then says why.
# Changes for its caller: lets etcd write to the given directory.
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
  megabytes=$(du -sm -- "${directory}" | cut -f 1) || abort # a larger database needs a longer wait
  log_change "etcd ${arguments[*]}"
  etcd "${arguments[@]}" >"${log_file}" 2>&1 &
  ETCD_PID="$!"
  EXIT_HOOKS=(stop_temporary_etcd "${EXIT_HOOKS[@]}")
  export ETCDCTL_ENDPOINTS="${client_url}"
  wait_for "$((DEADLINE_ETCD + megabytes / 10))" "etcd, which logs to ${log_file}" \
    'check that log for the cause' 'ready|exited|denied' probe_temporary_etcd
  if [[ "${LAST_STATE}" == 'denied' ]]; then
    die 78 "the data in ${directory} does not accept the password in generated.config.json" \
      "use a backup archive of ${HOST}, which has both the data and its password: bash recover.sh --from FILE"
  fi
  [[ "${LAST_STATE}" == 'ready' ]]
}

# Stops the temporary etcd with SIGKILL, because SIGTERM takes 7 s while watchers are connected. Killing etcd is safe,
# because it is built to survive crashes.
# Trusted: it signals only processes that this script has started.
stop_temporary_etcd() {
  if [[ -z "${ETCD_PID:-}" ]]; then return 0; fi
  kill -KILL "${ETCD_PID}" || true
  wait "${ETCD_PID}" || true
  ETCD_PID=''
} 2>/dev/null

# == etcd-client.sh

# Exits unless this host is the only voting member of etcd.
require_sole_voting_member() {
  local voters
  voters=$(get_voters)
  if [[ "${voters}" != "${HOST}" ]]; then
    die 78 "the voting members are ${voters:-none}, but ${HOST} should be the only one" \
      "roll back with rollback.sh, then start again with ${PREPARE_SCRIPT}"
  fi
}

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced by a failover. So a node whose primary is in doubt is
# held: none of its instances is promoted until queries on Postgres itself have shown which one has the most commits.
#
# State in $RUN_DIR: nodes
# State in plan-recovery/, on disk or in etcd: holds, quarantine

# == promotion-hold.sh
# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Puts a hold on each node in which a promotion would be unsafe. The `rule` in the restore plan selects those nodes:
#   hold-all         every node with replicas
#   keep-primaries   the same, except where the restore plan lists the primary's host as still running
block_unsafe_promotions() {
  local nodes node leader_host fenced_hosts='' lost_hosts="${RESTORE[lostHosts]:-}"
  lost_hosts="${lost_hosts// /,}"
  if [[ -n "${RESTORE[mayFailOver]:-}" ]]; then fenced_hosts="${lost_hosts}"; fi
  nodes=$(get_nodes_with_replicas)
  if [[ -z "${nodes}" ]]; then return 0; fi
  if ! has_recovery_file nodes; then record_restored_leaders <<<"${nodes}"; fi
  while read -r node; do
    leader_host=$(jq -r '.leader as $leader | .instances[] | select(.id == $leader).host' <<<"${node}")
    if [[ "${RESTORE[rule]}" == 'hold-all' ]]; then
      block_node_promotion "${node}" ''
    elif is_listed "${leader_host:-none}" "${RESTORE[runningHosts]}"; then
      quarantine_lost_replicas "${node}" "${lost_hosts}"
    else
      block_node_promotion "${node}" "${fenced_hosts}"
    fi </dev/null
  done <<<"${nodes}"
}

# Holds a node: blocks every promotion in it, by setting its Patroni leader key to a member that does not exist. Also
# records which hosts are fenced, so that an up-to-date replica can later be promoted without waiting for those hosts.
# If Patroni is paused, no host is recorded as fenced. A paused Patroni does not demote its primary, so only the
# operator can confirm that the primary is gone. A node that is held already never gains a fenced host, because the
# reason for its earlier hold still applies.
block_node_promotion() {
  local node="$1" fenced_hosts="$2"
  local scope record
  scope=$(jq -r .scope <<<"${node}")
  record=$(jq_record_hold -c --arg hosts "${fenced_hosts}" <<<"${node}")
  write_promotion_hold_file "${scope}"
  # Also delete Patroni's member keys, which were restored with etcd and may be stale. A running Patroni writes its key
  # again, so from then on the member keys show which instances are really running.
  # Change: etcdctl txn (holds a node: writes plan-recovery/holds/<node> and /patroni/<node>/leader, and deletes failover and members/ there)
  run etcdctl_timed txn <<END

put plan-recovery/holds/${scope} ${record}
put /patroni/${scope}/leader plan-recovery-hold
del /patroni/${scope}/failover
del --prefix /patroni/${scope}/members/


END
  # Rarely: the node's primary was trusted earlier, and a replica was quarantined as a precaution
  lift_precautionary_quarantines "${node}"
  record_event node node="${scope}" state=held
  info "Holding ${scope}: it has no primary until its instances have been compared. Its running instances still serve reads"
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in plan-recovery/, on disk or in etcd: incident

# == records.sh
# Reads what etcd stores about databases. Each node of a database is one Patroni cluster, which Patroni calls a scope.

# Reads the keys for read_etcd_database_state in one etcd transaction. Fails if `root` is not the right key prefix.
# Trusted: its transaction consists only of `get` requests.
read_etcd_state_under_key_root() {
  local root="$1" prefixes=("/hosts/${HOST}" /instances/ "${@:2}")
  local requests response values value
  printf -v requests 'get --prefix %s\n' "${prefixes[@]/#\//${root}/}" /patroni/ \
    plan-recovery/{accepted,cleared,holds,losses,promotions,quarantine,removed}/ \
    plan-recovery/{repairs,reports,restore,retired,schemas,set-up,stale-clients,timelines,verdicts,warnings}/
  response=$(printf '\n%s\n\n' "${requests}"$'get plan-recovery\nget plan-recovery/incident\n' | etcdctl_timed txn -w json) || return
  values=$(grep -o '"H4sI[^"]*' <<<"${response}") || has_exit_status 1 || return # gzip's signature in base64
  for value in ${values//\"/}; do
    echo "{\"${value}\":" && base64 -d <<<"${value}" | gzip -cd && echo '}' || exit
  done | jq_decode_records -nce --arg root "${root}" /dev/fd/4 - 4<<<"${response}"
}

# ==== 12. Promotion ===================================================================================================

# == quarantine.sh
# Protects the data of an instance that was absent during a promotion.
#
# Problem: when the instance returns, Patroni rewinds it to follow the new primary, which discards any commits that only
# this instance has.
# Rule: the instance is "quarantined" by revoking its etcd role. A script on its host later checks its WAL, moves its
# data aside if it may have such commits, and grants the role again.
# Reason: Patroni does not start Postgres until it can read etcd, so the data stays untouched however the host comes
# back.

# Quarantines an instance: revokes its etcd role, so that Patroni cannot start it. `record` says where the primary's WAL
# ends, as {timeline, position, history}, and is saved in etcd. Before the quarantined instance may rejoin, its WAL is
# checked for commits beyond that point.
quarantine_instance() {
  local instance="$1" record="$2"
  local id roles
  id=$(jq -r .id <<<"${instance}")
  record=$(jq -c --argjson instance "${instance}" '.created_at = $instance.created_at' <<<"${record}")
  roles=$(get_etcd_roles "instance-${id}")
  # An instance without its etcd role is already quarantined. Keep the WAL position that was saved back then: it is
  # lower, so the search for commits that only this instance has will start earlier.
  if ! is_listed "instance-${id}" "${roles}"; then return 0; fi
  # Change: etcdctl put plan-recovery/quarantine/<instance> ...
  run etcdctl_timed put "plan-recovery/quarantine/${id}" "${record}"
  # Change: etcdctl user revoke-role instance-<instance> ... (one on a lost host: it cannot start until its WAL is checked)
  run etcdctl_timed user revoke-role "instance-${id}" "instance-${id}"
}

# Quarantines the replicas on lost hosts, for a node whose primary has survived. This is a precaution: a network
# partition may have cut this host off before the other servers failed. One of those replicas may then have been
# promoted, and the restored etcd data would not show it.
quarantine_lost_replicas() {
  local node="$1" lost_hosts="$2"
  local record instances instance
  record=$(jq -c '{timeline}' <<<"${node}")
  instances=$(jq -c --arg hosts "${lost_hosts}" \
    '.instances[] | select(IN(.host; $hosts / "," | .[])) | {id, created_at}' <<<"${node}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
}

# ==== 5. State ========================================================================================================

# == set-aside.sh
# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Sets the owner of a restored directory. If the inventory names no owner, copies the owner, mode and SELinux label from
# the original etcd directory.
set_restored_data_owner() {
  local directory="$1"
  local original
  original=$(get_original_data_dir)
  # Change: {chown,chmod,chcon} ... ${directory} (gives the restored data its owner and permissions)
  if [[ "${OWNER}" != 'reference' ]]; then
    run chown -R "${OWNER}" -- "${directory}"
  elif [[ -e "${original}" ]]; then
    run chown -R --reference="${original}" -- "${directory}"
    run chmod --reference="${original}" -- "${directory}"
    if [[ -e /sys/fs/selinux/enforce ]]; then run chcon -R --reference="${original}" -- "${directory}"; fi
  fi
}

# ==== 1. Base =========================================================================================================

# == heartbeat.sh
# Prints "Still working" whenever a script has printed nothing for a while, so that it does not appear to hang.

# Prints "Still working" after every 15 s of silence. Reads events from standard input: `output` resets the timer,
# `step TITLE` names a step that is not on the screen, and `question PID` pauses the notices during a prompt. If the SSH
# session drops during a prompt, this kills the prompting process, so that the script releases its lock.
# Trusted: it signals only the process of this script that waits at a prompt.
print_still_working_notices() {
  local event last='output' step='' silent=0 status
  while kill -0 "$$"; do
    status=0
    read -rt 15 event || status=$?
    if ((status == 0)) && [[ "${event}" == 'step '* ]]; then
      step=": ${event#step }"
    elif ((status == 0)); then
      last="${event}" silent=0
    elif ((status <= 128)); then
      break # the script has exited
    elif [[ "${last}" == 'output' ]] && kill -0 "$$"; then
      silent=$((silent + 15))
      print_line "Still working (${silent} s)${step}"
    elif [[ "${last}" == 'question '* ]] && has_session_dropped; then
      kill "${last#question }" || true
    fi
  done
}

# == tools.sh

# Puts the tools that ship in the bundle first in PATH, after verifying their checksums, and sets BUNDLED_TOOLS_DIR.
# Trusted: it puts only the reviewed tools in PATH.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_bundled_tool_checksums "${folder}/tools" "${architecture}" "${expected}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Verifies the checksums of the bundled tools. Skips the check if a parent script, such as recover.sh, has made it and
# no tool has changed since. Hashing takes about a second, which would prolong the outage in each of phases 2 to 4.
require_bundled_tool_checksums() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(get_file_attributes '%p %D %i %s %C@' "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  found=$(cd -- "${folder}" && get_output_allowing_failure '^1 .*(no such file|is a directory)' sha256sum -- "${architecture}"/*)
  if [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  require_executable_tools "${BUNDLED_TOOLS_DIR}"
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

# #### Rarer core ######################################################################################################

# ==== 1. Base =========================================================================================================

# == heartbeat.sh

# Kills the process that prints "Still working", and waits for it to exit.
# Trusted: it signals only processes that this script has started.
stop_heartbeat() {
  if [[ -z "${HEARTBEAT_PID:-}" ]]; then return 0; fi
  kill -KILL "${HEARTBEAT_PID}"
  wait_for_killed_processes "${HEARTBEAT_PID}"
}

# == processes.sh
# Ends a script's background jobs when it exits. Also ends their child processes, because jobs do not forward signals.

# Terminates all background jobs and their child processes. Every process is suspended first. A running process could
# otherwise start a new child, or report an error when its child is terminated.
# Trusted: it signals only processes that this script has started.
stop_background_jobs() {
  local running pid frozen
  local -a pids
  running=$(jobs -p)
  frozen=$(for pid in ${running}; do freeze_process_tree "${pid}"; done)
  read -ra pids <<<"${frozen}"
  if ((${#pids[@]} == 0)); then return 0; fi
  kill -TERM "${pids[@]}"
  kill -CONT "${pids[@]}"
  wait_for_killed_processes "${pids[@]}"
}

# Suspends a process and its descendants, and prints their IDs. The descendants of a child script are skipped, because
# that script stops them itself.
# Changes for its caller: suspends the given process.
freeze_process_tree() {
  local pid="$1"
  local child children=''
  kill -STOP "${pid}" || return 0
  printf '%s ' "${pid}"
  if grep -qsx "${pid}" "${SCRATCH}"/child-script.*; then return 0; fi
  read -r children <"/proc/${pid}/task/${pid}/children"
  for child in ${children}; do freeze_process_tree "${child}"; done
}

# ==== 9. Restore ======================================================================================================
# Chooses the data to recover from, this host's own or a backup, and restores it beside the original. A snapshot of
# this host's data is taken from a copy, so the original stays as it is.
#
# State in $RUN_DIR: source, source-member

# == snapshot.sh

# Exits if the restored backup contains a CORRUPT alarm about the etcd member that it was taken from. Bare snapshots and
# archives of earlier releases do not name that member, so any CORRUPT alarm in them counts. This check runs as late as
# phase 3, because only a running etcd can list alarms.
require_restored_backup_not_corrupt() {
  local alarms="$1"
  local source member=''
  source=$(<"${RUN_DIR}/source")
  if [[ "${source}" == "${DATA_DIR}/etcd" ]]; then return 0; fi # phase 1 has checked this host's own data
  if [[ -e "${RUN_DIR}/source-member" ]]; then member=$(<"${RUN_DIR}/source-member"); fi
  if may_member_be_corrupt "${member}" "${alarms}"; then
    die 78 "${source} contains a CORRUPT alarm that may be about its own data" \
      "roll back with rollback.sh, then recover from a server's own data, or from a backup that was taken before the alarm"
  fi
}

# ==== 12. Promotion ===================================================================================================

# == quarantine.sh

# Ends the quarantines that quarantine_lost_replicas has made in a node, which is now held. No instance of a held node
# is rewound. A replica that took over elsewhere must be compared with the others, but its quarantine would set it aside.
lift_precautionary_quarantines() {
  local node="$1"
  local instances instance
  instances=$(jq -r '.instances[]
    | select(.quarantine | . and .position == null and (.is_diverged | not)).id' <<<"${node}")
  for instance in ${instances}; do end_quarantine "${instance}"; done
}

# Gives an instance its etcd role back, so that its Patroni can start.
end_quarantine() {
  local instance="$1"
  # Change: etcdctl user grant-role instance-<instance> ...
  run etcdctl_timed user grant-role "instance-${instance}" "instance-${instance}"
  # Change: etcdctl del plan-recovery/quarantine/<instance>
  run etcdctl_timed del "plan-recovery/quarantine/${instance}"
}

# #### Read-only #######################################################################################################

# ==== 1. Base =========================================================================================================

# == child-scripts.sh

# Succeeds if a script exists, and has its last line. An empty script cannot notice that itself, and exits with 0.
is_complete_script() { [[ -f "$1" ]] && has_match -xF 'main "$@"' -- "$1"; }

# == data-directory.sh

# Prints the path if it is a directory, and otherwise its nearest parent that exists.
get_nearest_existing_directory() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Succeeds if any of the paths exists. An argument may be a glob pattern that has matched no file.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# Appends a line to a file, and flushes it to disk. Unlike write_file, this usually works on a full disk, because it
# needs no new block. If a power cut has torn the file's last line, that line is ended first.
append_line() {
  local path="$1" line="$2"
  local -a old_lines=($'\n')
  if [[ -s "${path}" ]]; then mapfile old_lines <"${path}"; fi
  if [[ "${old_lines[-1]}" != *$'\n' ]]; then line=$'\n'"${line}"; fi
  tee -a -- "${path}" <<<"${line}" >/dev/null
  flush_to_disk "${path}" "${path%/*}"
}

# == effects.sh
# Makes sure that the operator has confirmed each effect of a script, such as "host-2 is removed". recover.sh shows the
# effects that a dry run finds. With --apply, the script works them out again, and stops if one is new.

# Succeeds if recover.sh has shown a confirmation prompt for this very script, and the operator has agreed. Phases 2 to
# 4 have no prompt of their own, because phase 1's prompt covers them. Likewise, a parent's prompt covers its child.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && is_in_summary confirmed script="${SELF##*/}"
}

# Prints a step or a command of a dry run. An interactive recover.sh hides these details until the operator types
# `show`, and --status omits them.
print_dry_run_detail() {
  local text="$1"
  if [[ "${PLAN_GUIDED:-}" =~ interview|status ]]; then
    add_to_summary detail text="${text}"
  else
    print_line "${text}"
  fi
}

# == events.sh
# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: the wording of messages changes between releases, and a power cut can lose the end of a log.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog
# gets its safe fields. A failure to record an event never stops a script, because a rollback must work on a full disk.

# Records an event of the given kind. Each further argument is NAME=VALUE.
record_event() {
  local kind="$1" fields=("${@:2}")
  local event
  event=$(format_json_object event="${kind}" "${fields[@]}") || return 0
  record_events "${event}"
}

# Writes events, one line of JSON each, to the log and to syslog. Until the preflight checks have passed, events are
# only queued in memory (EVENT_QUEUE). So nothing is recorded by a dry run, or by a run that fails those checks.
record_events() {
  local events="$1"
  local event fields safe='event|recovery|user|login|title|status|changes|checksum|rule|steps|subject|effect|hosts?|database|nodes?|instance|without|tables|state|commits'
  if [[ -n "${EVENT_QUEUE:-}" ]]; then
    printf '%s\n' "${events}" >>"${EVENT_QUEUE}" || true
    return 0
  fi
  # Put a colon after the script's name. That tells events apart from ordinary log messages that contain JSON.
  while IFS= read -r event; do LOG_NAME="${LOG_NAME}:" log "${event}"; done <<<"${events}" || true
  flush_to_disk "${LOG_FILE}" || true
  # Syslog has more readers than our log, so it gets only the fields that hold names, codes, numbers or a step's title.
  # Other text may quote a row or a secret. grep prints one field per line, and cannot match a value's escaped quotes.
  fields=$(grep -oE '[{,]"('"${safe}"')":"([^"\]|\\.)*"' <<<"${events}") || return 0
  fields="${fields//$'\n',/,}"
  with_timeout 2 logger --tag plan-recovery --size 8192 <<<"${LOG_NAME} ${fields//$'\n'/\}$'\n'${LOG_NAME} }}" || true
} 2>/dev/null

# Logs and counts a command that changes something. It counts in a file, because a variable would miss subshells.
log_change() {
  local command="$1"
  debug "run: ${command}"
  printf . 2>/dev/null >>"${CHANGE_COUNT_FILE:-/dev/null}" || true
}

# == failures.sh
# Error handling. A failed query must never be mistaken for the answer "no". After such a failure, a function that
# prints a value returns an error, and a yes/no function aborts the script. Any function that is called from a
# condition must check the status of every command itself, because bash disables `set -e` there.

# Ends the script after a failed command, as `set -e` would. A subshell exits silently: the main shell prints the error.
abort() {
  local status="$?"
  if ((status == 0)); then status=1; fi
  if ((BASHPID != ${JOB_PID:-$$})); then exit "${status}"; fi
  exit_after_failed_query "${status}" "${BASH_LINENO[0]}"
}

# Succeeds if an exit status is one that `die` uses (64 to 78), which means that the error has already been printed.
is_die_exit_status() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Exits after a query has failed. The error names the function that has asked, and the step that is unfinished.
exit_after_failed_query() {
  local status="$1" line="$2"
  local cause="status ${status}" caller="${FUNCNAME[2]}" option=''
  local -a etcd_failure=()
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_one_of "${caller}" 'is_true' 'has_match' 'is_successful'; then caller="${FUNCNAME[3]}" line="${BASH_LINENO[2]}"; fi
  if [[ -n "${SCRATCH:-}" && -e "${SCRATCH}/failed-etcd-request" ]]; then
    mapfile -t etcd_failure <"${SCRATCH}/failed-etcd-request"
  fi
  if is_listed "${line}" "${etcd_failure[0]:-}"; then
    die_timed_out "etcdctl ${etcd_failure[1]} failed" 'wait a minute, then run this script again'
  fi
  if ((status > 128)); then cause="killed by signal $((status - 128))"; fi
  if ((status == 124)); then cause='timed out' option=" with --wait-factor $((4 * ${WAIT_FACTOR:-1}))"; fi
  add_to_summary unread text="${caller}"
  die 1 "could not read an answer for ${caller} (line ${line}, ${cause})" \
    "run this script again${option}, to finish what is left: ${CURRENT_STEP:-the preflight checks and all steps}"
}

# Runs grep with these arguments, and succeeds if a line matches. Aborts if grep itself fails.
has_match() {
  grep -q "$@" && return 0
  has_exit_status 1 || abort
  return 1
}

# Succeeds if the last command exited with the given status. Otherwise returns that command's status.
has_exit_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# Tells a program's answer (even "not found") from a malfunction, and succeeds for an answer. The regex `no` matches the
# failures that are answers. It is tested on the exit status, a space and the lower-case output. A system error, such as
# a full disk, is always a malfunction, even if `no` matches too: programs then often blame their input as well.
has_valid_answer() {
  local no="$1" status="$2" output="$3"
  if ((status == 0)); then return 0; fi
  if ((status > 128)) || is_out_of_resources_error "${output}" || is_permission_or_io_error "${output}"; then
    return 1
  fi
  [[ "${status} ${output,,}" =~ ${no} ]]
}

is_out_of_resources_error() {
  local output="$1"
  local memory='cannot allocate memory|out of memory|memory exhausted|malloc failure|failed to reserve'
  local disk='no space left|disk quota exceeded|read-only file system|file too large'
  local descriptors='too many open files|file descriptor limit'
  [[ "${output,,}" =~ ${memory}|${disk}|${descriptors} ]]
}

is_permission_or_io_error() {
  local output="$1"
  local pattern='permission denied|operation not permitted|input/output error|stale file handle'
  [[ "${output,,}" =~ ${pattern} ]]
}

# Reports a program's unexpected failure, and exits. If the program was killed, timed out or printed nothing, this only
# returns the program's status. Partial output is never shown, because it may contain secrets.
report_program_failure() {
  local command="$1" status="$2" output="$3"
  if ((status > 128 || status == 124)) || [[ -z "${output}" ]]; then return "${status}"; fi
  if is_out_of_resources_error "${output}"; then
    die 75 "this machine lacks memory or another resource, so ${command} failed: ${output:0:500}" \
      'check free -m, df and ulimit -a, then run this script again'
  fi
  die 1 "${command} failed: ${output:0:500} (status ${status})" 'correct the cause, then run this script again'
}

# Exits with an error if a program has malfunctioned. A failure that is just an answer, such as "not found", is ignored.
# The regex `no` matches such failures: see has_valid_answer.
report_if_malfunction() {
  local no="$1" command="$2" status="$3" output="$4"
  has_valid_answer "${no}" "${status}" "${output}" || report_program_failure "${command}" "${status}" "${output}"
}

# Runs a command and prints its output. Tolerates the failures that match the regex `no`, such as "1 .*not found".
get_output_allowing_failure() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || return
  printf '%s\n' "${output}"
}

# Locks a file descriptor. Fails if another process still has the lock after the given number of seconds.
take_lock() {
  local seconds=$(($1 * ${WAIT_FACTOR:-1})) descriptor="$2"
  flock --timeout "${seconds}" --conflict-exit-code 3 "${descriptor}" && return 0
  has_exit_status 3 || abort
  return 1
}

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

# Flushes the contents of files, or the entries of directories, so that they survive a power cut.
flush_to_disk() { with_timeout 600 sync --data -- "$@"; }

# == heartbeat.sh

# Starts the background process that prints "Still working", unless a parent script has already done so.
# A subshell starts it, so that it is not a child of this script. A child, even a disowned one, could make `wait` hang:
# if bash misses the exit of a job, `wait` blocks until all children have exited.
start_heartbeat() {
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then return 0; fi
  mkfifo -- "${SCRATCH}/heartbeat"
  (
    print_still_working_notices <"${SCRATCH}/heartbeat" >/dev/null 2>&1 &
    echo "$!" >"${SCRATCH}/heartbeat.pid"
  )
  HEARTBEAT_PID=$(<"${SCRATCH}/heartbeat.pid")
  exec {PLAN_HEARTBEAT_FD}>"${SCRATCH}/heartbeat"
  export PLAN_HEARTBEAT_FD
}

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

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

# Opens a TCP connection to a URL or HOST:PORT, and prints `open`, `refused` or `silent` (no answer). The timeout does
# not include the name lookup.
probe_port() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  local ip_addresses ip_address state best='silent'
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  ip_addresses=$(look_up_host "${endpoint%:*}") || return
  for ip_address in ${ip_addresses}; do
    state=$(probe_ip_address "${ip_address}" "${endpoint##*:}" "${seconds}") || return
    if [[ "${state}" != 'silent' ]]; then best="${state}"; fi
    if [[ "${state}" == 'open' ]]; then break; fi
  done
  echo "${best}"
}

# Connects to a port, and prints `open`, `refused` or `silent` (no answer). If a fault on this machine prevents the
# attempt, fails instead of printing `silent`. Otherwise a server that has quorum could appear to be down.
probe_ip_address() {
  local ip_address="$1" port="$2" seconds="$3"
  local error status=0
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(with_timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${ip_address}" "${port}" 2>&1) || status=$?
  if ((status == 0)); then
    echo open
  elif ((status == 1)) && [[ "${error}" == *'Connection refused'* ]]; then
    echo refused
  elif ((status == 124)) || { ((status == 1)) && is_unreachable_error "${ip_address}" "${error##*: }"; }; then
    echo silent
  else
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
}

# Succeeds if a connection error means that the address is unreachable. "Cannot assign requested address" counts only
# for IPv6, where it usually means that IPv6 is disabled here. For IPv4, it means that this machine has no free ports.
is_unreachable_error() {
  local address="$1" error="${2,,}"
  local network='unreachable|no route|is down|timed out|reset|protocol|not supported|invalid argument'
  local firewall='permission denied|not permitted'
  [[ "${error}" =~ ${network}|${firewall} ]] || [[ "${error}" == 'cannot assign '* && ! "${address}" =~ ^[0-9.]+$ ]]
}

# Succeeds if an endpoint accepts a connection. A failure never proves that a host is off.
is_listening() {
  local port
  port=$(probe_port "$@") || abort
  [[ "${port}" == 'open' ]]
}

# == options.sh

# Parses the command line into OPTIONS. OPTION_SYNTAX maps each valid flag to the name of its value, such as FILE.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option $1" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
  WAIT_FACTOR="${OPTIONS['--wait-factor']:-1}"
}

# Validates the value of a command-line option, and stores it in OPTIONS.
set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  local fix="use ${flag} ${placeholder}"
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "${fix}"; fi
  case "${placeholder}" in
    *FILE | DIRECTORY) # made absolute, because the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD%/}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    FACTOR) pattern='^[1-9][0-9]{0,3}$' fix="use ${flag} with a whole number from 1 to 9999" ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "${fix}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# Prints each flag in the arguments that is also on this script's command line, with its value. One word per line.
list_given_options() {
  local flag
  for flag in "$@"; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    echo "${flag}"
    if [[ -n "${OPTION_SYNTAX["${flag}"]:-}" ]]; then echo "${OPTIONS["${flag}"]}"; fi
  done
}

# Succeeds if this script is a child script: a parent script runs it as a step, under the parent's lock.
is_step_of_another_script() { [[ -n "${PLAN_LOCK_FD:-}" ]]; }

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

# Logs a message. With --verbose, also prints it.
debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Reports a routine step. An operator at a terminal sees it only with --verbose, so that warnings stand out.
narrate() {
  local text="$1"
  if can_prompt_operator; then debug "${text}"; else info "${text}"; fi
}

# Prints a message only once per run of recover.sh, even if several of its scripts and dry runs report the same text.
inform_once() {
  local text="$1"
  if is_run_by_recover_sh && format_json_object kind=said text="${text}" | grep -qsxFf - /dev/fd/8; then
    debug "${text}"
  else
    info "${text}"
    add_to_summary said text="${text}"
  fi
}

warn() {
  local text="$1"
  inform_once "WARNING: ${text}"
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

# Succeeds if add_to_summary has been called with exactly these arguments, by any script of this run of recover.sh.
is_in_summary() {
  local kind="$1" fields=("${@:2}")
  local report
  report=$(format_json_object kind="${kind}" "${fields[@]}") || abort
  has_match -xF -- "${report}" /dev/fd/8
}

# Succeeds if recover.sh is running interactively, and so can prompt the operator.
can_prompt_operator() { [[ "${PLAN_GUIDED:-}" == 'interview' ]]; }

# Prints advice, such as what to run next. Under recover.sh, only logs it, because recover.sh gives its own advice.
advise() {
  local text="$1"
  if is_run_by_recover_sh; then debug "${text}"; else info "${text}"; fi
}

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

# == processes.sh

# Waits up to 3 s until the given processes have exited. Watches /proc/PID/cwd, which disappears as soon as a process
# exits. /proc/PID itself can remain for seconds, until init reaps the process.
wait_for_killed_processes() {
  local pid deadline=$((SECONDS + 3))
  for pid in "$@"; do
    while [[ -e "/proc/${pid}/cwd" ]] && ((SECONDS < deadline)); do :; done
  done
}

# == prompts.sh

# Exits if another script on this machine is waiting at a prompt. The waiting script is not killed automatically,
# because a silently cut connection looks just like an operator who is still thinking.
require_no_open_prompt() {
  local file question
  for file in /dev/shm/plan.*/question; do
    if [[ ! -s "${file}" ]]; then continue; fi
    exec {question}<"${file}"
    if ! take_lock 0 "${question}"; then
      die 75 'another recovery script on this machine is waiting for an answer' \
        "answer that prompt. If its SSH session has dropped, end the waiting script, and then run this script again: kill $(<"${file}")"
    fi
    exec {question}<&-
  done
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

# Exports sudo's PID as PLAN_TERMINAL_RELAY. Assumes that sudo is the nearest ancestor process with another terminal.
find_sudo_process() {
  local pid="$$" own_terminal='' parent terminal
  if [[ -n "${PLAN_TERMINAL_RELAY:-}" || ! -t 3 ]]; then return 0; fi
  while read_process_status "${pid}" parent terminal && ((terminal != 0)); do
    if ((terminal != ${own_terminal:=${terminal}})); then
      export PLAN_TERMINAL_RELAY="${pid}"
      return 0
    fi
    pid="${parent}"
  done
}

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

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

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

# Waits up to the given number of seconds for a process to exit. The process need not be a child of this shell.
wait_for_process() {
  local seconds="$1" pid="$2"
  with_timeout "${seconds}" tail --pid "${pid}" --sleep-interval 0.1 --follow /dev/null
}

# Runs a query and prints its output. Retries once, so that a single timeout on a busy host does not end the script.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a command until its output matches the regular expression `expected`. Returns 1 when the time limit is
# reached. Leaves the last output in LAST_STATE, or "no answer" if the command failed or printed nothing.
poll_until() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [silent]='no answer')
  started=$(get_uptime) || abort
  while true; do
    if ! LAST_STATE=$("${@:4}"); then LAST_STATE=''; elif [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; then return 0; fi
    LAST_STATE="${LAST_STATE:-no answer}"
    elapsed=$(($(get_uptime) - started)) || abort
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 12))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Repeats a command until it prints the expected state, and exits with an error on timeout. The argument `way_out` tells
# the operator what to do if waiting longer does not help.
wait_for() {
  local limit="$1" subject="$2" way_out="$3"
  poll_until "${limit}" "${subject}" "${@:4}" || die_suggesting_longer_wait "${limit}" "${subject}" "${way_out}"
}

# Exits with a timeout error that suggests --wait-factor. `way_out` says what to do if the longer wait times out too.
die_suggesting_longer_wait() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" way_out="$3"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" \
    "run this script again with --wait-factor $((4 * ${WAIT_FACTOR:-1})), to wait longer. If it times out again, ${way_out}"
}

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
}

# == tools.sh

# Exits if this machine does not allow the bundled tools to be executed.
require_executable_tools() {
  local directory="$1"
  local unusable name error status
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
  # Try to run each tool, because a security policy such as fapolicyd's can block even an executable file.
  for name in 'age' 'etcd' 'etcdctl' 'etcdutl' 'jq'; do
    if [[ ! -e "${directory}/${name}" ]]; then continue; fi
    status=0
    error=$(print_version "${directory}/${name}" 2>&1) || status=$?
    if ((status == 126)); then
      die 69 "cannot execute ${directory}/${name}: ${error}" \
        "allow the bundled tools in this host's execution policy (fapolicyd, SELinux), or remove the bundle's tools/ to use this host's tools"
    fi
  done
}

print_version() {
  local program="$1"
  if [[ "${program}" == *etcd[cu]tl ]]; then command "${program}" version; else command "${program}" --version; fi
}

# Exits unless the programs that the script calls are installed.
require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then
      die 69 "${name} is not installed" "install it in one of these directories: ${PATH}"
    fi
  done
}

# Exits if a standard program, such as flock or gzip, is BusyBox's version, which lacks options that the scripts use.
# This check runs first, because BusyBox's errors would otherwise look like a lock conflict or a damaged file.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at a different address from the one in the inventory. The variables that contain addresses are
# rewritten when a script starts, so all other functions, and the dry run's list of changes, use the current address.
#
# Sets: FORMER_ADDRESS_OF, SAVED_ADDRESS_CHANGES
# State in plan-recovery/, on disk or in etcd: addresses

# == changes.sh

# Prints the changes that this script may make, with current addresses and values filled in. Given '', prints every
# change with the conditions under which it happens. Given a step's command, prints only that step's changes, for a dry
# run. The conditions are then left out, because a dry run shows only the steps that would run.
# Each row of CHANGES is FUNCTION|OPTION|CONDITIONS|CHANGE. A row with an OPTION is skipped unless that flag was given.
show_planned_changes() {
  local step_command="$1"
  local row name flag conditions change
  local -a printed=()
  for row in "${CHANGES[@]}"; do
    IFS='|' read -r name flag conditions change <<<"${row}"
    if [[ -n "${flag}" && -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    if ! is_listed "${name}" "${step_command:-${name}}"; then continue; fi
    if [[ -z "${step_command}" ]]; then change+="${conditions}"; fi
    if is_one_of "${change}" "${printed[@]}"; then continue; fi
    printed+=("${change}")
    if has_any_address_changed; then change=$(replace_former_addresses . <<<"${change}"); fi
    change=$(fill_in_variables "${change}")
    print_dry_run_detail "    ${change}"
  done
}

# Replaces each %{NAME} and %{TABLE[key]} in a text with that variable's value, without running the text as shell code.
# If a variable has no value yet, its name is printed instead.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  for pattern in '%\{([A-Za-z_]+)\}(.*)' '%\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-\$${reference}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
}

# == new-addresses.sh
# A host has "moved" if its IP address differs from the inventory's. Each script begins by putting the new addresses
# into its address variables. The rest of the script can then ignore moves.
#
# A script learns of moves from --address, --moved, the API's list of hosts, and the file plan-recovery/addresses.
# Each script saves the known moves in that file, as lines of HOST FORMER_ADDRESS NEW_ADDRESS.

# Updates the address variables of hosts whose IP address has changed. Reads the file plan-recovery/addresses, and then
# the options --moved and --address, which override it. The file comes from the first given data directory that has it.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # Apply a saved move only if the inventory still has the old address. Otherwise the bundle is newer than the move.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then set_host_address "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that save address changes read it
  SAVED_ADDRESS_CHANGES=$(if has_any_address_changed; then list_address_changes; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_new_address "${move%%=*}" "${move#*=}"
    set_host_address "${move%%=*}" "${move#*=}"
  done
}

require_valid_new_address() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "to list the addresses of ${host}, run there: ip -o address"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory has a host name for ${host} (${known%% *}), not an IP address" \
      "make that name resolve to ${address}, and leave ${host} out of --address and --moved"
  elif ! is_same_ip_version "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Reject an address of another machine. Two hosts with the same old address run on one machine, so they may share the
  # new address too.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Replaces a host's address in every variable that contains it, and remembers the former address. Variables that this
# script does not define are skipped.
set_host_address() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST:-}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

# Saves the known address changes in plan-recovery/addresses, for later scripts.
record_new_addresses() {
  local moves
  if ! has_any_address_changed && [[ -z "${SAVED_ADDRESS_CHANGES}" ]]; then return 0; fi
  moves=$(list_address_changes)
  if [[ "${moves}" != "${SAVED_ADDRESS_CHANGES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host whose IP address differs from the one in the inventory.
list_address_changes() {
  local moved_host
  for moved_host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${moved_host} ${FORMER_ADDRESS_OF["${moved_host}"]} ${ADDRESSES_OF["${moved_host}"]%% *}"
  done | sort
}

# Replaces the former address of each moved host with its new address, in the lines that match a pattern. Reads standard
# input, and prints all lines.
replace_former_addresses() {
  local line_pattern="$1"
  local host former boundary program=''
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}" boundary='[^0-9A-Za-z.-]'
    if [[ "${former}" == *:* ]]; then boundary='[^0-9A-Za-z.:]'; fi
    program+="/${line_pattern}/s/(^|${boundary})${former//./\\.}(${boundary}|\$)/\\1${ADDRESSES_OF["${host}"]%% *}\\2/g;"
  done
  sed --sandbox -E "${program}"
}

# ==== 3. Cluster ======================================================================================================

# == alarms.sh
# etcd raises a CORRUPT alarm when its members have different data. The alarm has the faulty member's ID in decimal,
# unless etcd cannot tell which member is faulty.

# Succeeds if the output of "etcdctl alarm list" has a CORRUPT alarm that may be about the given member. If the member's
# ID is unknown (empty), any CORRUPT alarm counts.
may_member_be_corrupt() {
  local member="$1" alarms="$2"
  local alarm
  while IFS= read -r alarm; do
    if [[ "${alarm}" != *CORRUPT* ]]; then continue; fi
    if [[ -z "${member}" || ! "${alarm}" =~ memberID:([1-9][0-9]*) || "${BASH_REMATCH[1]}" == "${member}" ]]; then
      return 0
    fi
  done <<<"${alarms}"
  return 1
}

# == etcd-client.sh

# Runs etcdctl with the default timeout.
etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

# Runs etcdctl with a timeout in seconds. On failure, saves etcdctl's arguments and the calling line numbers in a file.
# exit_after_failed_query uses that file to name the failed request.
etcdctl_within() {
  local seconds="$1"
  local limit status=0
  seconds=$(add_time_for_name_lookup "${seconds}") || return
  limit="$((seconds * ${WAIT_FACTOR:-1}))s"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${limit}" --command-timeout "${limit}" "${@:2}" || status=$?
  if ((status != 0)) && [[ -n "${SCRATCH:-}" ]]; then
    printf '%s\n' "${BASH_LINENO[*]}" "${*:2}" >"${SCRATCH}/failed-etcd-request"
  fi
  return "${status}"
}

# Adds 10 s to a timeout if etcdctl's endpoint is a host name. The name lookup counts towards etcdctl's timeout, and
# takes 5 s for each dead name server.
add_time_for_name_lookup() {
  local seconds="$1"
  if [[ "${ETCDCTL_ENDPOINTS:-}" =~ //[0-9.-]*[A-Za-z][^/:]*:[0-9]+$ ]]; then seconds=$((seconds + 10)); fi
  echo "${seconds}"
}

# Prints ID, PEER_URL, `voter` or `learner`, and NAME for each etcd member. A member that has never started has no name,
# and is listed as a learner. This parses etcdctl's text output rather than JSON, because jq rounds 64-bit IDs.
get_etcd_members() {
  etcdctl_timed member list \
    | awk -F ', ' '{ print $1, $4, ($2 == "started" && $NF == "false" ? "voter" : "learner"), $3 }'
}

# Prints the names of etcd's voting members.
get_voters() { get_etcd_members | awk '$3 == "voter" { print $4 }' | sort; }

# Prints the prefix of all the Control Plane's etcd keys (its etcd_key_root), which is usually empty. To find the
# prefix, this searches for the key that ends in /hosts/HOST.
get_etcd_key_prefix() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# == etcd-server.sh

# Prints the state of the temporary etcd: starting, ready, exited, or denied (it rejects the password).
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
    return 1
  fi
}

# Succeeds if an error from etcdctl means a wrong user or password. The text has to be matched, because etcdctl has no
# separate exit status for that.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# Prints the first fatal error in the log of the temporary etcd, if there is one.
get_etcd_fatal_error() {
  local log_file="$1"
  jq -nRr 'first(inputs | select(test("^(panic|fatal error): ")),
    (fromjson? | objects | select(.level | IN("panic", "fatal")) | "\(.msg): \(.error // "")"))' "${log_file}"
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER

# == credentials.sh

# Exits unless the etcd credentials in a directory can be read. Exports the credentials for etcdctl. Unlike
# require_own_etcd_credentials, this does not validate them, because check.sh or the previous phase has just done so.
require_readable_etcd_credentials() {
  local directory="$1"
  if ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" 'run bash recover.sh'
  fi
}

# Exports the etcd credentials from a data directory for etcdctl. The password goes into the environment, because any
# user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  export ETCDCTL_USER=''
  if [[ ! -r "${directory}/generated.config.json" ]]; then return 1; fi
  ETCDCTL_USER=$(jq -Rsr 'fromjson? | objects | select(.etcd_username and .etcd_password)
    | "\(.etcd_username):\(.etcd_password)"' "${directory}/generated.config.json") || abort
  [[ -n "${ETCDCTL_USER}" ]]
}

# ==== 5. State ========================================================================================================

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

# == phases.sh

# Exits with status 0 if this phase is already done, or if the Control Plane has been started on the restored data.
# Phases 2 and 3 modify etcd's files directly, so they must never run once the Control Plane has used those files.
exit_if_phase_done() {
  if has_started_restored_cluster; then exit_already_done; fi
  exit_if_done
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

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_recovery_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}") || abort
  is_one_of "${state}" "$@"
}

# Succeeds if the recovery in RUN_DIR cannot be continued: it was rolled back or superseded, or restored nothing.
is_recovery_abandoned() { is_recovery_in_state rolling-back rolled-back superseded quorum-intact; }

# Succeeds if the furthest stage that the current recovery has reached, such as `restored`, is one of the arguments.
has_recovery_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}") || abort
  is_one_of "${stage}" "$@"
}

has_started_restored_cluster() { has_recovery_stage started finished; }

# == restore-plan.sh
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Exits unless the restore plan is intact, and was made for this host with this bundle. Reads that plan into RESTORE.
load_restore_plan() {
  local file="$1" fix="$2"
  local fields checksum name value
  declare -gA RESTORE=()
  if [[ ! -f "${file}" ]]; then die 78 "the restore plan ${file} does not exist" "${fix}"; fi
  fields=$(get_output_allowing_failure '^[25] .*(jq: error|parse error)' jq_read_restore_plan -nrcS "${file}")
  checksum=$(sha256sum <<<"${fields%%$'\n'*}")
  while read -r name value; do RESTORE["${name:-none}"]="${value}"; done <<<"${fields#*$'\n'}"
  if [[ "${RESTORE[format]:-} ${RESTORE[checksum]:-}" != "restore-plan/1 ${checksum%% *}" ]]; then
    die 78 "${file} is damaged, has been edited, or is not a restore plan" "${fix}"
  elif [[ "${RESTORE[recoveryHost]}" != "${HOST}" ]]; then
    die 78 "${file} is a restore plan for ${RESTORE[recoveryHost]}, not ${HOST}" "${fix}"
  elif [[ "${RESTORE[bundle]}" != "${PLAN}" ]]; then
    die 78 "${file} was made with another bundle" "use that bundle, or ${fix}"
  fi
}

# Succeeds if the restore plan includes the given step.
is_planned() {
  local step="$1"
  is_listed "${step}" "${RESTORE[steps]}"
}

# Succeeds if this recovery restores a backup, rather than this host's own etcd data.
is_restored_from_backup() { [[ "$(<"${RUN_DIR}/source")" != "${DATA_DIR}/etcd" ]]; }

# == run-directory.sh

# Succeeds if the named file exists in RUN_DIR. To learn how far a recovery has come, use get_recovery_state instead.
has_recovery_file() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

# Tells the operator that this script has nothing left to do, and exits with status 0.
exit_already_done() {
  if [[ -n "${PLAN_SCRATCH:-}" ]] || is_run_for_status; then exit 0; fi # the calling script says so itself
  if is_run_by_recover_sh; then narrate 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

# Exits successfully if this script has already finished for its target host, in the current recovery.
exit_if_done() {
  if has_recorded_step "${JOB}${TARGET:+-${TARGET}}"; then exit_already_done; fi
}

# Succeeds if this bundle may continue the recovery with the given ID. The recovery must have begun on RECOVERY_HOST,
# with this bundle or with one that differs only in its timeouts. Such bundles have different IDs (PLAN), so they are
# recognized by PLAN_FAMILY: a digest that ignores timeouts, and is part of every new recovery ID.
is_recovery_of_this_bundle() {
  local recovery_id="$1"
  [[ "${recovery_id}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]] \
    || [[ "${recovery_id}" =~ ^"${CLUSTER}-${RECOVERY_HOST}"-[0-9a-f]+-[0-9]+\."${PLAN_FAMILY}"[0-9a-f]+$ ]]
}

# Lets a bundle that was recompiled with other timeouts continue the current recovery. Sets PLAN, this bundle's ID, to
# the ID of the bundle that began the recovery, because the recovery's directory is named after that ID.
use_bundle_id_of_current_recovery() {
  local directory
  directory=$(get_current_recovery_dir plan-recovery)
  if [[ "${directory}" =~ -[0-9]+$ ]] && is_recovery_of_this_bundle "$(<"${directory}/id")"; then
    directory="${directory##*/}"
    PLAN="${directory%-*}"
  fi
}

# Sets RUN_DIR to this bundle's highest-numbered recovery directory, plan-recovery/PLAN-N. If none exists, N is 1.
select_latest_recovery_dir() {
  local directory latest=1
  use_bundle_id_of_current_recovery
  for directory in "plan-recovery/${PLAN}"-*; do
    if [[ "${directory#"plan-recovery/${PLAN}-"}" =~ ^[1-9][0-9]*$ ]] && ((BASH_REMATCH[0] > latest)); then
      latest="${BASH_REMATCH[0]}"
    fi
  done
  RUN_DIR="plan-recovery/${PLAN}-${latest}"
}

# Sets RUN_DIR to the directory of this host's most recent recovery. If another bundle began that recovery, or if there
# is none, uses the highest-numbered recovery directory of this bundle instead.
select_current_recovery_dir() {
  use_bundle_id_of_current_recovery
  RUN_DIR=$(get_current_recovery_dir plan-recovery)
  if [[ "${RUN_DIR}" != "plan-recovery/${PLAN}"-* ]]; then select_latest_recovery_dir; fi
}

# == set-aside.sh

is_original_etcd_moved_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

# Prints the current path of the original etcd directory, which this recovery may already have moved aside.
get_original_data_dir() {
  if is_original_etcd_moved_aside; then echo "${RUN_DIR}/before/etcd"; else echo etcd; fi
}

# == steps.sh
# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Adds a step to the record, with an optional result.
record_step() {
  local name="$1" result="${2:-}"
  local now
  now=$(date +%s)
  run append_line "${RUN_DIR}/steps" "${name} ${now}${result:+ ${result}}"
}

# Adds a step to the record, unless it is there already.
record_step_once() {
  local name="$1"
  if ! has_recorded_step "${name}"; then record_step "${name}"; fi
}

# Succeeds if the record has the given step.
has_recorded_step() {
  local name="$1"
  local -A RECORDED
  load_step_record || abort
  [[ -n "${RECORDED["${name}"]:-}" ]]
}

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

# == read-restore-plan.jq

# Converts a restore plan into lines for bash. Line 1 is the plan without its checksum, so that the caller
# can recompute the checksum. Each further line is NAME VALUE, for a field that the phases use.
jq_read_restore_plan() {
  jq '
    [inputs] | select(length == 1)[0]
    | del(.checksum), ({checksum, format, steps, fence, survivors} + .promotion + .facts.options
      + (.facts | {recoveryHost: .host, bundle, recovery, boot, uptime, addresses, fileRevision: .data.fileRevision})
      + {decisions: [.facts.decisions | to_entries[] | "\(.key)=\(.value)"]}
      + (.facts.backup | {backupFile: .file, backupRevision: .revision, backupMember: .member})
      + (.facts.orchestrator | del(.settings))
      + (.facts.servers | map({"server:\(.id)": [.state, .revision // "unknown"]}) | add)
      | to_entries[] | select(.value) | "\(.key) \([.value] | flatten | map(tostring) | join(" "))")' "$@"
}

# ==== 6. Quorum =======================================================================================================

# == stale-plan.sh

# Runs when a phase exits. If check.sh has seen the old cluster with a leader, saves that evidence of a network partition
# with the revision of this host's etcd data. The operator may power that leader off, and no later probe would see it.
# A dry run saves it only if its restore plan may be applied later: with --save-plan, or under an interactive recover.sh.
record_old_cluster_leader() {
  local revision=''
  if [[ -e "${SCRATCH}/leader-seen" ]]; then revision=$(<"${SCRATCH}/leader-seen"); fi
  if [[ -z "${revision}" ]]; then return 0; fi
  if is_dry_run && [[ -z "${OPTIONS['--save-plan']:-}" ]] && ! can_prompt_operator; then return 0; fi
  run mkdir -p -- plan-recovery
  run write_file plan-recovery/leader-seen <<<"${revision}"
}

# ==== 10. Databases ===================================================================================================

# == records.sh

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die_timed_out "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD:-}}" 'run this script again in a minute'; }

# Prints the databases' state in etcd as one JSON object (see jq_decode_records), or exits. It has the recovery's keys,
# Patroni's keys and the Control Plane's instances, all at one revision. Arguments are further key prefixes to read.
# The first attempt assumes that the Control Plane's keys begin with KEY_ROOT, which is usually empty. Their real prefix
# is looked up only if that attempt fails, because the lookup costs another etcd login.
# shellcheck disable=SC2120  # most callers need no further prefix
read_etcd_database_state() {
  local records root
  if ! records=$(read_etcd_state_under_key_root "${KEY_ROOT:-}" "$@" 2>/dev/null); then
    root=$(retry_once get_etcd_key_prefix) || die_etcd_unreadable
    records=$(read_etcd_state_under_key_root "${root}" "$@") || die_etcd_unreadable
  fi
  printf '%s\n' "${records}"
}

get_nodes_with_replicas() { read_etcd_database_state | jq_list_replicated_nodes -c; }

# == decode-records.jq

# Turns the raw etcd keys that read_etcd_database_state has fetched into one JSON object. The object has Patroni's keys,
# the instances, and a field for each folder of keys below plan-recovery/.
# The first input is etcd's response. Each further input maps a gzipped value in that response to its contents.
# Prints nothing if $root is not the Control Plane's key prefix.
jq_decode_records() {
  jq '
    [input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
    | $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
    | def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
      select(below("\($root)/hosts/") != {})
    | {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
      patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
      instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
        scope: "\(.database_id):\(.node_name)", created_at}]}
      + ([("accepted baselines cleared holds losses promotions quarantine removed repairs reports restore retired",
          "schemas set-up stale-clients timelines verdicts warnings" | . / " ")[]
        as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
    # Keep a quarantine only if the `created_at` saved with it matches the instance'\''s. An instance that was
    # removed and added again has the same id, but must not inherit the old quarantine.
    | .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
      | select($record.created_at == .created_at) | . + $record]' "$@"
}

# == list-replicated-nodes.jq

# Reads the etcd keys that read_etcd_database_state prints. Prints an object for each database node that has replicas,
# or whose promotion is blocked by a hold. Its fields include:
#   leader        the name in Patroni's leader key, or null
#   timeline      the highest timeline that Patroni knows of
#   position      the last WAL position that a primary published
#   synchronous   with synchronous_mode, the instances that are sure to have every acknowledged commit. If a
#                 commit needs only some of the standbys (quorum mode), only the primary is sure to have it
#   instances     the node's instances. `is_registered` means that an instance has a Patroni member key, and so could
#                 become the leader. `quarantine` is the record of its quarantine, or null. `is_given_up` means that
#                 its host has left the cluster before the database could drop it
jq_list_replicated_nodes() {
  jq '
    . as {$instances, $holds, $quarantine, $removed, patroni: $keys}
    | [$keys | to_entries[] | (.key / "/") as [$scope, $kind, $id] | select($kind == "members")
      | {$scope, $id, timeline: .value.timeline?}] as $members
    | [($instances, $members | group_by(.scope)[] | select(length > 1)[0].scope),
      ($keys | to_entries[] | select(.value == "plan-recovery-hold").key | rtrimstr("/leader"))] | unique[] as $scope
    | ($members | map(select(.scope == $scope))) as $registered
    | $keys["\($scope)/config"] as $config | ($config.synchronous_mode | tostring | ascii_downcase) as $mode
    | {$scope, database: ($scope / ":")[0], leader: $keys["\($scope)/leader"],
      timeline: ([1, $registered[].timeline, ($keys["\($scope)/history"] | .[]?[0] + 1)] | max),
      position: ($keys["\($scope)/status"].optime? // null),
      is_paused: ($config.pause == true), fenced: ($holds[$scope].fenced // []), was_paused: $holds[$scope].was_paused,
      is_strictly_synchronous: ($config | .synchronous_mode and .synchronous_mode_strict),
      synchronous: ($keys["\($scope)/sync"] | if $mode | IN("null", "false", "off") then null
        elif $mode == "quorum" and .quorum != 0 then [.leader] else [.leader] + (.sync_standby // "") / "," end),
      instances: [$instances[] | select(.scope == $scope) | .is_registered = IN(.id; $registered[].id)
        | .is_given_up = IN(.host; $removed[($scope / ":")[0]].lost_hosts[]?)
        | .id as $id | .quarantine = [$quarantine[]? | select(.id == $id)][0]]}' "$@"
}

# ==== 12. Promotion ===================================================================================================

# == promotion-hold.sh

# Saves each node's primary at the time of the restore, so that a rollback can tell whether the primary has changed. A
# backup may be out of date, so after a restore from a backup the primaries are saved as unknown.
record_restored_leaders() {
  local nodes
  if is_restored_from_backup; then nodes=$(jq -c '.leader = null'); else nodes=$(cat); fi
  run write_file "${RUN_DIR}/nodes" <<<"${nodes}"
}

# Records in a local file that a node is held, so that triage.sh and watch.sh can report the hold even without etcd.
write_promotion_hold_file() {
  local scope="$1"
  run mkdir -p -- plan-recovery/holds
  run touch -- "plan-recovery/holds/${scope}"
}

# == quarantine.sh

# Prints the roles of an etcd user, or nothing if the user does not exist. etcdctl fails in the same way for a missing
# user and for an etcd that does not answer, so the list of users is read to tell the two apart.
get_etcd_roles() {
  local user="$1"
  local entry users
  if ! entry=$(etcdctl_timed user get -w json "${user}" 2>/dev/null); then
    users=$(read_etcd user list)
    if ! is_listed "${user}" "${users}"; then return 0; fi
    entry=$(read_etcd user get -w json "${user}")
  fi
  jq -r '.roles[]?' <<<"${entry}"
}

# == record-hold.jq

# Reads a database node, and builds the record of its hold. $hosts lists the hosts that may count as fenced.
jq_record_hold() {
  jq '
    ($hosts / ",") as $hosts
    | if .is_paused or .was_paused then {fenced: [], was_paused: true}
      elif .leader == "plan-recovery-hold" then {fenced: (.fenced - (.fenced - $hosts))}
      else {fenced: $hosts} end' "$@"
}

# ---- runtime: the same in every script that can make a change

main() {
  begin_run "$@"
  if [[ -n "${OPTIONS[--changes]:-}" ]]; then
    show_planned_changes ''
    exit 0
  fi
  preflight
  list_effects_to_confirm
  if is_dry_run; then
    show_steps
    exit 3
  fi
  if [[ -n "${OPTIONS[--fenced]:-}" ]]; then record_event fenced hosts="${OPTIONS[--fenced]}"; fi
  move_log_to_disk "$*"
  add_to_summary applying
  record_new_addresses
  apply
  if is_step_of_another_script; then return 0; fi
  if [[ -d "${RUN_DIR}" ]]; then record_step_once "${JOB}${TARGET:+-${TARGET}}"; fi
  advise "Done. Next: ${NEXT}"
}

# Prints a step's title and calls the step's function. A dry run does not call the function, but lists the changes that
# it may make. If the title has further lines with details, a dry run prints those lines instead of the changes.
step() {
  local title line action=("${@:2}")
  local -a plan
  { IFS= read -r title && mapfile -t plan; } <<<"$1"
  print_review_section_title # the previous step may have run a script that printed another title
  record_event step title="${title}"
  # Hide a leading step number such as 2.3, because the operator could mistake it for the number in a script's name. The
  # log keeps the step number, because `plan explain` and `plan record` need it.
  if [[ "${title}" =~ ^([1-8]\.[1-4][a-f]?,?\ )+ ]]; then title="${title#"${BASH_REMATCH[0]}"}"; fi
  if is_dry_run; then
    print_dry_run_detail "  ${title}"
    for line in "${plan[@]}"; do print_dry_run_detail "    ${line}"; done
    if ((${#plan[@]} == 0)); then show_planned_changes "${action[*]}"; fi
  else
    if is_screen_quiet; then notify_heartbeat "step ${title}"; else print_line "${title}"; fi
    for line in "${plan[@]}"; do narrate "  ${line}"; done
    CURRENT_STEP="${title}"
    "${action[@]}"
  fi
}

# Prints the steps for a dry run. A child script prints no heading, because its steps are part of its parent's list.
show_steps() {
  if is_step_of_another_script; then
    apply
    return
  fi
  print_dry_run_detail 'Preflight checks passed. With --apply, this script will:'
  apply
  if [[ -n "${IRREVERSIBLE}" ]]; then print_dry_run_detail "Cannot be undone: ${IRREVERSIBLE}"; fi
  add_to_summary irreversible text="${IRREVERSIBLE}"
}

print_title() {
  local title="${SCRIPT}${TARGET:+ --target ${TARGET}}"
  if is_run_for_status; then return 0; fi
  print_review_section_title
  if ! is_dry_run; then
    if is_screen_quiet; then inform_once "${PART}: ${SCRIPT}"; fi
    narrate "${title}"
  elif ! is_step_of_another_script; then
    narrate "${title}: dry run"
  fi
}

is_screen_quiet() { can_prompt_operator && [[ -z "${OPTIONS[--verbose]:-}" ]]; }

# Under recover.sh, prints the heading of this script's part of AUDIT.md, unless the previous script was in that part.
print_review_section_title() {
  local last
  if ! is_run_by_recover_sh || is_screen_quiet || is_run_for_status; then return 0; fi
  last=$(grep -s '^{"kind":"part"' /dev/fd/8 | tail -n 1) || last=''
  if [[ "${last}" == *":\"${PART}\"}" ]]; then return 0; fi
  print_line "Part: ${PART}"
  add_to_summary part text="${PART}"
}

is_dry_run() { [[ -z "${OPTIONS[--apply]:-}" ]]; }

# Lists this run's effects on each host and database, for the operator to confirm. This calls the script's own
# describe_effects function, if there is one. That function also sets IRREVERSIBLE to what this run cannot undo.
list_effects_to_confirm() {
  if ! declare -F describe_effects >/dev/null || is_step_of_another_script; then return 0; fi
  if is_dry_run || has_operator_confirmed_script; then
    IRREVERSIBLE=''
    describe_effects
  fi
}

# Creates the data directory of a new machine.
# Trusted: the directory is empty.
create_data_dir() { mkdir -p -- "${DATA_DIR}"; }

# Moves the log from memory to the data directory. Nothing is written to disk until the preflight checks have passed.
move_log_to_disk() {
  local given_options="$1"
  local queue="${EVENT_QUEUE}" login=''
  if [[ ! -d "${DATA_DIR}" ]]; then
    create_data_dir
    lock_and_enter_data_dir
  fi
  mkdir -p -- plan-recovery
  LOG_FILE="${DATA_DIR}/plan-recovery/log"
  EVENT_QUEUE=''
  { read -r login </proc/self/loginuid || true; } 2>/dev/null
  record_event start recovery="${RUN_DIR##*/}" arguments="${given_options}" user="${SUDO_USER:-root}" login="${login}"
  cat -- "${SHARED_SCRATCH}/log" >>"${LOG_FILE}" || true # a rollback must work on a full disk
  if [[ -s "${queue}" ]]; then record_events "$(<"${queue}")"; fi
  flush_to_disk plan-recovery . 2>/dev/null || true # the log and its directory may be new
}

# Records the script's errors, its exit status and its number of changes as events.
log_end_of_run() {
  local status="$1"
  local changes errors
  changes=$(<"${CHANGE_COUNT_FILE}") errors=$(<"${ERROR_FILE}")
  if [[ -n "${errors}" ]]; then record_event error text="${errors//$'\n'/; }"; fi
  record_event end status="${status}" changes="${#changes}"
  # A script in rare/ that has only made a check for check.sh has no log on disk.
  if [[ -n "${PLAN_SCRATCH}" && -n "${EVENT_QUEUE}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
}

# Reads the command line, sets up the scratch directory and the signal handlers, and locks the data directory.
begin_run() {
  parse_options "$@"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then exec 3>&2; fi
  printf -v COMMAND_LINE ' %q' "${SELF}" "$@"
  COMMAND_LINE="${COMMAND_LINE# }"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${COMMAND_LINE}"; fi

  SCRATCH=$(mktemp -d /dev/shm/plan.XXXXXXXX) \
    || die 75 'could not create a directory for secrets in /dev/shm' 'make room there, then run this script again'
  SHARED_SCRATCH="${SCRATCH}" # a background job replaces SCRATCH with a directory of its own
  # shellcheck disable=SC2034  # check.sh records no events
  LOG_FILE="${SCRATCH}/log" EVENT_QUEUE="${SCRATCH}/events"
  ERROR_FILE="${SCRATCH}/errors" CHANGE_COUNT_FILE="${SCRATCH}/changes" # recorded as events on exit
  : >"${ERROR_FILE}"
  : >"${CHANGE_COUNT_FILE}"
  trap 'clean_up "$?"' EXIT
  trap 'report_failed_command "$?" "${LINENO}" "${running_command:-}"' ERR
  trap 'report_interrupt 130' INT
  trap 'report_interrupt 143' TERM
  trap '' HUP PIPE # a dropped SSH session must not interrupt a recovery

  find_sudo_process
  start_heartbeat
  SCRATCH="${PLAN_SCRATCH:-${SCRATCH}}" # a child script of a phase shares the phase's temporary directory
  require_no_busybox
  if declare -F select_hosts >/dev/null; then select_hosts; fi
  LOG_NAME="${JOB}${TARGET:+:${TARGET}}@${HOST}"
  print_title
  require_commands flock
  lock_and_enter_data_dir
  use_bundled_tools
  load_new_addresses .
}

# Logs and runs a command that changes something. The command's output is shown only if it fails.
run() {
  local running_command # the ERR trap prints this if the command fails
  printf -v running_command '%q ' "$@"
  log_change "${running_command% }"
  "$@" >"${SCRATCH}/output" 2>&1
}

# Reports a command that failed unexpectedly.
report_failed_command() {
  local status="$1" line="$2" failed_command="$3"
  local output retry="run this script again: bash ${COMMAND_LINE}"
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_run_by_recover_sh; then retry='run recover.sh again'; fi
  if [[ -n "${failed_command}" ]]; then
    output=$(tail -n 20 -- "${SCRATCH}/output") || output=''
    if [[ -n "${output}" ]]; then info "${output}"; fi
    if ((status == 124)); then retry+=". It timed out: to wait longer, add --wait-factor $((4 * WAIT_FACTOR))"; fi
    die 1 "command failed with status ${status}: ${failed_command% }" "correct the cause, then ${retry}"
  fi
  exit_after_failed_query "${status}" "${line}"
}

# Handles Ctrl-C and SIGTERM: tells the operator how to continue, and exits.
report_interrupt() {
  local status="$1"
  advise "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
  exit "${status}"
}

# Runs on every exit. Stops this script's background jobs, and deletes its temporary files, which may contain secrets.
# Trusted: the hooks that it runs by name are functions of this script, and are checked like all others.
clean_up() {
  local status="$1"
  local hook
  trap - ERR
  trap '' TERM # a second signal would interrupt the cleanup
  set +e
  if ((status == 70)); then status=1; fi # die exits with 70 in place of 1
  stop_background_jobs
  for hook in "${EXIT_HOOKS[@]}"; do "${hook}" "${status}"; done
  for hook in "${SHARED_SCRATCH}"/exit-hook.*; do # hooks that subshells have registered
    if [[ -e "${hook}" ]]; then "${hook##*.}"; fi
  done
  stop_heartbeat
  log_end_of_run "${status}"
  rm -rf -- "${SHARED_SCRATCH:?}"
  exit "${status}"
} 2>/dev/null

# Locks the data directory and makes it the working directory. Child processes inherit the lock. So even if this script
# is killed, no new run can start until the programs that it started have exited.
lock_and_enter_data_dir() {
  local directory
  directory=$(get_nearest_existing_directory "${DATA_DIR}")
  LOCK_FD="${PLAN_LOCK_FD:-}" # set if a parent script already holds the lock
  if [[ ! "/dev/fd/${LOCK_FD:-none}" -ef "${directory}" ]]; then exec {LOCK_FD}<"${directory}"; fi
  if ! take_lock 10 "${LOCK_FD}"; then
    require_no_open_prompt
    die 75 'another recovery script, or a tool that it started, is running on this machine' \
      "wait for that process to exit (fuser -v ${directory@Q} lists it), then run this script again"
  fi
  if [[ ! -d "${DATA_DIR}" ]]; then
    mkdir -- "${SHARED_SCRATCH}/empty" # no data directory yet: work in an empty one, where no file is found
    directory="${SHARED_SCRATCH}/empty"
  fi
  cd -P -- "${directory}"
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(readlink -f -- "$0")
RUN_DIR=''            # this recovery's state directory, plan-recovery/PLAN-N; a preflight check sets it
TARGET=''             # the host that the script acts on, if that is not this host
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # maps each given command-line flag to its value
main "$@"
