#!/usr/bin/env bash
# if-needed/re-add-host-3-on-host-1.sh: give host-3 its database nodes, replicas and services back (phase 8)
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# Run it when host-3 has been replaced and all hosts have joined. It extends each database's current spec, copies
# nodes from the most complete survivor, and updates the etcd members in every Patroni configuration.
# Applications keep writing: a new node is closed to clients until its replication is verified in both directions.
#
# Cannot be undone: deleting what a failed attempt has added.
#
# Options:
#   --apply   make the changes
#   --all   add every host that has joined again, in the same update
#   --writes-paused   applications have stopped writing, so do not close the new nodes
#   --skip-verification DB,DB   list these databases as NOT VERIFIED, and open their new nodes without completing them
#   --approve ID,ID   take these choices of a repair plan
#   --source-of-truth DB=NODE,...   for every table whose rows differ for no known reason, approve this node's version
#   --no-repair   compare rows and report, but change none
#   --compare-for N   stop comparing a database after this many seconds, instead of 600; the next run goes on
#   --skip-rows   in a dry run, read no application table
#   --database DB,DB   add hosts to these databases only
#   --source-node NODE   copy or restore this node instead
#   --release DB,DB   cancel a stuck operation of these databases, and update them even if a node has no primary
#   --connect-as USER   the database user for supporting services that have none
#   --parallel N   update this many databases at a time, instead of 4
#   --no-verification   leave the verification to phase 8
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
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql CREATE TEMP TABLE disk  (for the output of df, even in a dry run)  @get_disk_usage:7
#   extend_database:
#       docker service rm plan-recovery-query-<database>  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql ALTER SYSTEM ... default_transaction_read_only  (on, until the new primary is prepared)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --rebuild is given]  @set_read_only:6
#       docker service rm plan-recovery-query-$database  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --rebuild is given]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --rebuild is given]  @catch_up:6
#       docker exec ... pg_dump ...  (of the node that is rebuilt, to $RUN_DIR)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --rebuild is given]  @dump_instance:11
#       etcdctl del --prefix plan-recovery/losses/<database>/  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [if a replica has been promoted]  @forget_losses:7
#       psql CREATE TEMP TABLE disk  (for the output of df, even in a dry run)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  @get_disk_usage:7
#       docker service rm plan-recovery-query-$database  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#     ! POST http://192.168.104.1:3000/v1/databases/$database?remove_host=...  (drops the nodes on the lost hosts)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  @remove_database_hosts:19
#     ! GET http://192.168.104.1:3000/v1/databases/$database/tasks/<task>/cancel  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --release is given]  @cancel_task:4
#       etcdctl put <key root>/databases/$database  (bypasses the API, to mark it as failed)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if --release is given]  @mark_database_failed:6
#       etcdctl put <key root>/resource_state/$database  (bypasses the API, to record what that task has changed)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the last update was cancelled]  @save_cancelled_work:17
#       etcdctl put plan-recovery/removed/$database  [rarely, if the recovery host is a new machine, or a node is rebuilt]  @edit_removal_record:7
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [if a replica is copied]  @end_wait_for_checkpoint:8
#       psql SELECT pg_copy_logical_replication_slot(...)  (gives a new node's slots the names that Spock asks for)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if Spock spells the database's name differently]  @correct_slots:11
#     ! psql SELECT pg_drop_replication_slot(...)  (those that the Control Plane has left for these nodes)  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [rarely, if Spock spells the database's name differently]  @correct_slots:12
#       etcdctl del /patroni/<node>/leader  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [if a dropped node had replicas]  [rarely, if a held node has been removed from its database]  @drop_hold:8
#       etcdctl del plan-recovery/holds/<node>  [rarely, if the recovery host is a new machine, or a node is rebuilt]  [if a dropped node had replicas]  @forget_hold:3
#     ! POST http://192.168.104.1:3000/v1/databases/$database  (deletes the half-added instances)  [rarely, if an earlier attempt has failed]  @rebuild_database:9
#     ! GET http://192.168.104.1:3000/v1/databases/$database/tasks/<task>/cancel  [rarely, if an earlier attempt has failed]  [rarely, if --release is given]  @cancel_task:4
#       etcdctl put <key root>/databases/$database  (bypasses the API, to mark it as failed)  [rarely, if an earlier attempt has failed]  [rarely, if --release is given]  @mark_database_failed:6
#       etcdctl put <key root>/resource_state/$database  (bypasses the API, to record what that task has changed)  [rarely, if an earlier attempt has failed]  [rarely, if the last update was cancelled]  @save_cancelled_work:17
#       etcdctl put plan-recovery/removed/$database  [rarely, if an earlier attempt has failed]  @edit_removal_record:7
#       docker service rm plan-recovery-query-<database>  [rarely, if an earlier attempt has failed]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if an earlier attempt has failed]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [rarely, if an earlier attempt has failed]  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [rarely, if an earlier attempt has failed]  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [rarely, if an earlier attempt has failed]  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [rarely, if an earlier attempt has failed]  [if a replica is copied]  @end_wait_for_checkpoint:8
#       POST http://192.168.104.1:3000/v1/databases/$database/nodes/<node>/backups...  [if the database has backups]  @start_first_backup:11
#       etcdctl put plan-recovery/removed/$database  [if the database has backups]  @edit_removal_record:7
#       docker service rm plan-recovery-query-<database>  [if the database has backups]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [if the database has backups]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [if the database has backups]  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [if the database has backups]  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if the database has backups]  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [if the database has backups]  [if a replica is copied]  @end_wait_for_checkpoint:8
#       etcdctl put plan-recovery/removed/$database  @edit_removal_record:7
#       psql UPDATE spock.node_interface ...  (adds a node's current instances to its own address)  [if a node is copied]  @extend_own_address:10
#       docker service rm plan-recovery-query-$database  [if a node is copied]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [if a node is copied]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql UPDATE spock.replication_set_table ...  (leaves out generated columns on the source, until the copy is complete)  [if a node is copied]  @set_column_lists:6
#       etcdctl put <key root>/resource_state/$database  (bypasses the API, to record what that task has changed)  [rarely, if the last update was cancelled]  @save_cancelled_work:17
#       etcdctl put <key root>/resource_state/$database  (bypasses the API, to have patroni.yaml rewritten)  @mark_patroni_configs:13
#       POST http://192.168.104.1:3000/v1/databases/$database  (with force_update, if nothing could be marked)  @add_database_hosts:30
#     ! GET http://192.168.104.1:3000/v1/databases/$database/tasks/<task>/cancel  [rarely, if --release is given]  @cancel_task:4
#       etcdctl put <key root>/databases/$database  (bypasses the API, to mark it as failed)  [rarely, if --release is given]  @mark_database_failed:6
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put <key root>/databases/<database>  (bypasses the API, to mark it as failed)  [rarely, if the Control Plane has stopped working on a task]  @mark_database_failed:6
#       etcdctl put <key root>/tasks_v2/<task>  (bypasses the API, to mark it as cancelled)  [rarely, if the Control Plane has stopped working on a task]  @cancel_abandoned_task:11
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if a node is copied from an idle database]  @commit_empty_transaction:6
#       psql CHECKPOINT  (on a primary, if the copy of a new replica is waiting for one)  [if a replica is copied]  @end_wait_for_checkpoint:8
#     ! GET http://192.168.104.1:3000/v1/databases/<database>/tasks/<task>/cancel  [rarely, if the copy of a node fails]  @cancel_task:4
#       psql SELECT pg_copy_logical_replication_slot(...)  (gives a new node's slots the names that Spock asks for)  [rarely, if Spock spells the database's name differently]  @correct_slots:11
#     ! psql SELECT pg_drop_replication_slot(...)  (those that the Control Plane has left for these nodes)  [rarely, if Spock spells the database's name differently]  @correct_slots:12
#       docker service rm plan-recovery-query-$database  [rarely, if Spock spells the database's name differently]  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if Spock spells the database's name differently]  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql CREATE SCHEMA plan_sandbox ... ALTER ROLE  (to run a statement as the table's owner; never committed)  [if a node is copied]  [rarely, if an earlier run has left a table being copied]  [rarely, if Spock has failed to copy a table]  @restart_table_copies:6
#       psql DELETE FROM ...  (on the rebuilt node only: the rows of that copy, which starts over)  [if a node is copied]  [rarely, if an earlier run has left a table being copied]  [rarely, if Spock has failed to copy a table]  @restart_table_copies:9
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if a node is copied]  [rarely, if an earlier run has left a table being copied]  @commit_empty_transaction:6
#       etcdctl put plan-recovery/baselines/$database  [if a node is copied]  @save_baseline:6
#       psql ALTER ... DATABASE ... SET ...  (on the rebuilt node: the settings of its database, and of roles in it)  [if a node is copied]  @restore_settings_and_grants:10
#       psql REVOKE ALL ON DATABASE ...  (on the rebuilt node, and grants what it had)  [if a node is copied]  @restore_settings_and_grants:11
#       psql ...  (the replication sets, subscriptions, extensions and materialized views that the rebuilt node had)  [if a node is copied]  @close_gaps:10
#       psql SELECT spock.sub_disable(...)  (on the rebuilt node, until its tables are copied)  [if a node is copied]  @copy_own_sets:13
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data)  [if a node is copied]  @catch_up:6
#       psql SELECT spock.sub_resync_table(...)  (on the rebuilt node)  [if a node is copied]  @copy_own_sets:17
#       psql CREATE SCHEMA plan_sandbox ... ALTER ROLE  (to run a statement as the table's owner; never committed)  [if a node is copied]  [rarely, if Spock has failed to copy a table]  @restart_table_copies:6
#       psql DELETE FROM ...  (on the rebuilt node only: the rows of that copy, which starts over)  [if a node is copied]  [rarely, if Spock has failed to copy a table]  @restart_table_copies:9
#       psql SELECT pg_logical_emit_message(...)  (an empty transaction, which a copy waits for)  [if a node is copied]  @commit_empty_transaction:6
#       psql SELECT spock.sub_enable(...)  (on the rebuilt node)  [if a node is copied]  @copy_own_sets:26
#       psql CREATE SCHEMA plan_sandbox ... ALTER ROLE  (to run a statement as the table's owner; never committed)  [if a node is copied]  @restore_sequences:7
#       psql ALTER SEQUENCE ...  (on the rebuilt node only: its old range, after its last key)  [if a node is copied]  @restore_sequences:9
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @collect_replication_evidence:11
#       psql SELECT pg_switch_wal()  (even in a dry run)  @prove_archiving:6
#       POST http://192.168.104.1:3000/v1/databases/$database  (opens the new nodes, and adds their replicas and services)  [if a node is copied]  @open_database:14
#   verify_databases:
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @collect_replication_evidence:11
#       psql SELECT pg_switch_wal()  (even in a dry run)  @prove_archiving:6
#       etcdctl del plan-recovery/repairs/<instance>  [rarely, if rows may be missing]  @save_repair_notes:9
#       etcdctl put plan-recovery/schemas/<database>  [rarely, if --approve is given]  @save_approved_schemas:6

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
readonly REPAIR_SCRIPT='repair-on-host-1.sh'
declare NEXT='run bash recover.sh to verify again'
readonly REJOIN_ADVICE='run on host-1: bash recover.sh --gone host-3; then on host-3: bash recover.sh'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TASK='600'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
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
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
  ['--all']=''
  ['--writes-paused']=''
  ['--skip-verification']='DB,DB'
  ['--approve']='ID,ID'
  ['--source-of-truth']='DB=NODE,...'
  ['--no-repair']=''
  ['--compare-for']='N'
  ['--skip-rows']=''
  ['--database']='DB,DB'
  ['--source-node']='NODE'
  ['--release']='DB,DB'
  ['--connect-as']='USER'
  ['--parallel']='N'
  ['--no-verification']=''
)
readonly IRREVERSIBLE='deleting what a failed attempt has added.'

# ---- main: the preflight checks, then the steps.

preflight() {
  local candidates='host-3'
  ADDITIONS=() RESTORATIONS=()
  require_own_host
  require_restored_cluster
  require_host_joined 'host-3'
  load_databases
  require_valid_repair_options
  EXIT_HOOKS+=(stop_repair_scripts)
  MOVES=$(list_moves)
  select_databases
  # A host that left its databases with --also is still registered, but has not joined again.
  if [[ -n "${OPTIONS[--all]:-}" ]]; then candidates=$(list_hosts_up); fi
  plan_additions "${candidates}"
  if ((${#ADDITIONS[@]} + ${#RESTORATIONS[@]} == 0)); then exit_already_done; fi
  require_safe_copies
}

apply() {
  local database title
  for database in "${ADDITIONS[@]}"; do
    title=$(describe_addition "${database}")
    step "8.3 ${title}" start_job extend_database "${database}"
  done
  step '8.3 Wait for the databases' wait_for_jobs
  if [[ -z "${OPTIONS['--no-verification']:-}" ]]; then step '8.3 Verify every database' verify_databases; fi
}

extend_database() {
  local database="$1"
  rebuild_database "${database}"
  finish_addition "${database}"
}

finish_addition() {
  local database="$1"
  local directory copied
  directory=$(get_database_directory "${database}")
  if ! has_unfinished_addition "${database}"; then return 0; fi
  load_database "${database}"
  copied=$(jq -rn 'input.copied as $nodes | input.spec.nodes[].name | select(IN($nodes[]?))' \
    "${directory}"/{record,request}.json)
  # Rarely: Spock spells the database's name differently
  correct_slots "${database}" "${copied}"
  # When: a node is copied
  complete_nodes "${database}" "${copied}"
  # When: a node is copied
  if [[ -n "${copied}" ]]; then remove_column_lists "${database}"; fi
  require_verified_nodes "${database}"
  # When: a node is copied
  if [[ -n "${copied}" ]] && ! record_baseline "${database}"; then
    warn "could not record the new nodes of database ${database} as complete. Take a backup, which does that"
  fi
  edit_removal_record "${database}" 'del(.copied)'
  # When: a node is copied
  if needs_opening "${database}"; then
    open_database "${database}"
  else
    forget_closed_nodes "${database}" '' # a closed node may have been lost again
  fi
  # When: the database has backups
  take_first_backups "${database}"
}

# An opening that has been sent was verified before, and keeps the database from looking healthy until it has succeeded.
require_verified_nodes() {
  local database="$1"
  local directory closed findings finding
  directory=$(get_database_directory "${database}")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  if [[ -z "${closed}" ]] || is_opening_sent "${database}"; then return 0; fi
  poll_until "${DEADLINE_API}" "the verification of ${database}" 'verified|final' probe_verification "${database}" || true
  if [[ "${LAST_STATE}" == 'verified' ]]; then return 0; fi
  findings=$(jq -r '(.problems + .unknowns)[]' "${SCRATCH}/row.json")
  while read -r finding; do warn "database ${database}: ${finding}"; done <<<"${findings:-it could not be read}"
  die 75 "node ${closed//,/, } of database ${database} stays closed to clients" \
    "follow the warnings above (see Closed nodes in replacing-hosts.md), then run this script again. To open it \
as it is, add --skip-verification ${database}"
}

# Prints verified, final if waiting would not help, or the first finding. Saves the database's row to a file.
probe_verification() {
  local database="$1"
  get_database_row "${database}" >"${SCRATCH}/row.json" 2>/dev/null \
    && jq -r 'if .problems + .unknowns == [] then "verified" elif .is_final then "final"
      else (.problems + .unknowns)[0] end' "${SCRATCH}/row.json" || echo unknown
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
# Sets: HOST_ENTRIES, KEY_ROOT, REGISTERED_HOSTS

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

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.
#
# Sets: ETCDCTL_ENDPOINTS, RECOVERY_ID, RUN_DIR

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

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# Sets: DATABASES, LAST_STATE
# State in plan-recovery/, on disk or in etcd: baselines, removed, restore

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

# Prints the instances that an operator stopped through the API.
list_stopped_instances() {
  local database="$1"
  get_database_tasks "${database}" | jq_list_stopped_instances -nr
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

# == drift.sh
# After a restore from a backup, finds the databases that were created or deleted since. Deletes nothing.

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -nr --rawfile known <(printf '%s' "${known}") --rawfile deployed <(printf '%s' "${deployed}") \
    '$deployed / "\n" - $known / "\n" - [""] | unique[]'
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

describe_created_database() {
  local database="$1"
  local stop_advice
  stop_advice=$(describe_stopping_instances "${database}")
  echo "created after the backup, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

print_deletion_commands() {
  local database="$1"
  info "Only if database ${database} was deleted after the backup, run: bash recover.sh --delete-database ${database}"
}

# == patroni.sh
# Reads what etcd stores about Postgres instances. Each node of a database is one Patroni cluster, or scope.

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die 75 "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD}}" 'run this script again in a minute'; }

# Prints the Control Plane's instances as a JSON array of {id, host, database, scope, created_at}.
get_instances() {
  local root values value
  root="${KEY_ROOT-$(retry_once get_key_root)}" || die_etcd_unreadable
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

# Prints true if an instance has the commits of another, false if it lacks one, or null if that cannot be told.
# Positions cannot show this: after a failover, both instances may have written different WAL up to the same position.
probe_commits() {
  local database="$1" instance="$2" commits="$3"
  local sql
  if [[ "${commits}" == 'null' ]]; then
    echo null
    return
  fi
  sql=$(sql_has_commits commits="${commits}")
  ask_instance "${database}" "${instance}" postgres "${sql}"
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

# == compare-objects.jq

# Reads profiles with their objects, and prints what the copied node lacks or has differently, as {name, text, sql}. It
# should be as its baseline says, unless the other nodes show that the object has been changed since. Then, or without
# a baseline, it should be like its source.
jq_compare_objects() {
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


    drop_foreign_baseline | .rebuilt as $node | .profiles as $profiles | .baseline as $baseline
    | $profiles[$node].source as $source | [originals | select($baseline[.].objects)] as $witnesses
    | ($baseline[$node].objects + $profiles[$source].objects | keys[]) as $name
    | if $baseline[$node].objects and all($witnesses[]; $baseline[.].objects[$name] == $profiles[.].objects[$name])
      then {model: "the lost \($node)", expected: $baseline[$node].objects[$name]}
      else {model: $source, expected: $profiles[$source].objects[$name]} end
    | $profiles[$node].objects[$name] as $actual
    | select(.expected and .expected.definition != $actual.definition)
    | {$name, sql: .expected.sql, text: (if $actual then "\($node) differs from \(.model) in \($name)"
      else "\($node) lacks \($name), unlike \(.model)" end)}' "$@"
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

# == has-commits.sql

# Whether this instance has all the commits of another, given as {XID: TIME}. Some of Spock's own commits lose their time
# when they are replayed, so those only need to be committed. Ids wrap around, so each is counted back from the next.
sql_has_commits() {
  fill_sql "$@" <<'SQL'
    SELECT to_jsonb(bool_and(CASE
        WHEN time IS NOT NULL THEN time::text = value
        WHEN age BETWEEN 1 AND least(2147483647, next - 3) THEN
          pg_xact_status((next - age)::text::xid8) IS NOT DISTINCT FROM 'committed'
        ELSE false END))
    FROM jsonb_each_text(:'commits'), extract(epoch FROM pg_xact_commit_timestamp(key::xid)) AS time,
      CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next, mod(next - key::bigint, 4294967296) AS age
SQL
}

# == instance-state.sql

# The state of an instance:
#   is_primary, timeline, position   where it is in its WAL
#   history      a checksum of its timeline's history, because two instances can give one number to different timelines
#   is_replaying it has WAL left to apply, so it may hold more than it shows
#   commits      {XID: TIME} of its latest commits. Spock keeps the origin's commit time, so both orders are needed
#   replicas     the instances that stream from it
#   slots        the number of its logical replication slots
#   is_read_only refuse-writes.sql is in force
sql_instance_state() {
  cat <<'SQL'
    WITH xids AS (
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
      'slots', (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'),
      'is_read_only', EXISTS (SELECT FROM pg_file_settings
        WHERE (name, setting) = ('default_transaction_read_only', 'on') AND sourcefile LIKE '%/postgresql.auto.conf'),
      'has_spock', to_regclass('spock.subscription') IS NOT NULL,
      'is_archiving', current_setting('archive_command') LIKE '%archive-push%')
    FROM pg_control_checkpoint(), pg_control_recovery(), greatest(timeline_id, min_recovery_end_timeline) AS timeline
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

# == list-stopped-instances.jq

# Reads a database's tasks, oldest first, and prints the instances that were stopped and not started again. A crashed
# instance has the same state, so only this history tells them apart. An update or an upgrade starts every instance.
jq_list_stopped_instances() {
  jq '
    reduce (input[] | select(.status == "completed")) as $task ([];
      if $task.type == "stop_instance" then . + [$task.instance_id]
      elif $task.type == "start_instance" then . - [$task.instance_id]
      elif $task.type | IN("create", "update", "upgrade") then []
      else . end)
    | unique[]' "$@"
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

# == plan-sequences.jq

# Reads profiles, and prints a line for each sequence of the rebuilt node that restore-sequence.sql can put right.
# That takes a baseline and, if the sequence was in use, a column that shows how far it has got since.
jq_plan_sequences() {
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


    drop_foreign_baseline | .rebuilt as $node | (.profiles[$node].sequences | to_entries[]) as {key: $name, value: $now}
    | expected_sequence($node; $name) as $before
    | select((($now.is_called | not) or ($now | is_behind($before))) and ($now.table or ($before.is_called | not)))
    | [.profiles[originals].sequences[$name].next // empty] as $live
    | [(.baseline | del(.[$node]))[].sequences[$name].next // empty] as $recorded
    | $before + ($now | {$name, table, column}) + {others: ($live + $recorded)}' "$@"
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

# == run-as-owner.sql

# Defines `run_as_owner`, for a statement on an application's table. Even planning one can call the owner's functions.
# Postgres refreshes a materialized view as its owner, in the same restricted mode in which Spock applies a change. Such
# a function can then neither leave that role nor leave anything behind in the session. The statements of a transaction
# return the same columns, and `close_sandbox` has to follow them.
# Writes: CREATE SCHEMA plan_sandbox and ALTER ROLE, which are never committed
sql_run_as_owner() {
  cat <<'SQL'
    SET session_replication_role = replica;
    CREATE FUNCTION pg_temp.open_sandbox(columns text) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      CREATE SCHEMA plan_sandbox;
      EXECUTE format($sql$ CREATE FUNCTION plan_sandbox.run(text, text) RETURNS TABLE (%s) LANGUAGE plpgsql
        AS 'BEGIN PERFORM set_config(''search_path'', $1, true); RETURN QUERY EXECUTE $2; END' $sql$, columns);
      GRANT EXECUTE ON FUNCTION plan_sandbox.run TO PUBLIC;
      CREATE MATERIALIZED VIEW plan_sandbox.result AS
      SELECT * FROM plan_sandbox.run(current_setting('plan.path'), current_setting('plan.statement')) WITH NO DATA;
    END $$;

    CREATE FUNCTION pg_temp.close_sandbox() RETURNS void LANGUAGE sql AS 'DROP SCHEMA IF EXISTS plan_sandbox CASCADE';

    CREATE FUNCTION pg_temp.run_as_owner(relation regclass, columns text, statement text) RETURNS SETOF record
    LANGUAGE plpgsql AS $$
    DECLARE owner regrole; needs_bypass boolean; path text;
    BEGIN
      -- As under Spock, the functions of an ordinary owner find their tables in the usual search path.
      SELECT relowner, relforcerowsecurity AND NOT (rolbypassrls OR rolsuper),
        concat_ws(', ', 'pg_catalog', CASE WHEN NOT rolsuper THEN nullif(reset_val, '') END) INTO owner, needs_bypass, path
      FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner, pg_settings
      WHERE pg_class.oid = relation AND name = 'search_path';
      PERFORM set_config('plan.path', path, true), set_config('plan.statement', statement, true);
      IF to_regnamespace('plan_sandbox') IS NULL THEN PERFORM pg_temp.open_sandbox(columns); END IF;
      EXECUTE format('ALTER MATERIALIZED VIEW plan_sandbox.result OWNER TO %s', owner);
      IF needs_bypass THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', owner); END IF;
      REFRESH MATERIALIZED VIEW plan_sandbox.result;
      IF needs_bypass THEN EXECUTE format('ALTER ROLE %s NOBYPASSRLS', owner); END IF;
      RETURN QUERY EXECUTE 'TABLE plan_sandbox.result';
    END $$;
SQL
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
# State in plan-recovery/, on disk or in etcd: losses, repairs, verdicts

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

# Succeeds if the operator asks for all of a database's rows to be compared.
is_comparison_requested() {
  local database="$1"
  is_listed "${database}" "${OPTIONS[--compare]:-}" || [[ ",${OPTIONS['--source-of-truth']:-}" == *",${database}="* ]]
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

# == schemas.sh
# A schema change can be missed like any other commit. Rows do not show that, but replication stops at the next write.

# Prints the differences between the schemas of these primaries, given as {NODE: INSTANCE}, or fails.
compare_schemas() {
  local differences
  differences=$(read_schema_differences "$@") || return
  if [[ -z "${differences}" ]]; then return 0; fi
  sleep 2 # a migration may be on its way
  read_schema_differences "$@"
}

read_schema_differences() {
  local database="$1" database_name="$2" primaries="$3"
  local sql node instance
  sql=$(sql_describe_schema)
  jq -r 'to_entries[] | "\(.key) \(.value)"' <<<"${primaries}" | while read -r node instance; do
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | jq -ce --arg node "${node}" 'values | {$node} + .' || exit
  done | jq_compare_schemas -sr
}

# == verdicts.sh
# The repair script leaves its verdict on a database in etcd, so that verification need not read any row.

# Prints the latest verdict, or {}. See jq_build_verdict.
get_verdict() {
  local database="$1"
  read_etcd get --print-value-only "plan-recovery/verdicts/${database}" | jq -sc 'add // {}'
}

# Prints {verdict, losses, notes, nodes} for these primaries, given as {NODE: INSTANCE}, or fails. Each of the nodes has
# its `node`, its `instance`, and the result of sql_find_irregularities.
observe_rows() {
  local database="$1" database_name="$2" primaries="$3"
  local verdict losses notes='' nodes node instance checked sql
  verdict=$(get_verdict "${database}") && losses=$(get_losses "${database}") || return
  if [[ -e "plan-recovery/repairs/${database}" ]]; then notes=$(sort -u -- "plan-recovery/repairs/${database}"); fi
  nodes=$(jq -r 'to_entries[] | "\(.key) \(.value)"' <<<"${primaries}" | while read -r node instance; do
    checked=$(jq -r --arg node "${node}" '.checked[$node] // ""' <<<"${verdict}")
    sql=$(sql_find_irregularities checked="${checked}")
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | jq -ce --arg node "${node}" --arg instance "${instance}" 'values | {$node, $instance} + .' || exit
  done) || return
  jq -nc --arg notes "${notes}" '{verdict: input, losses: input, $notes, nodes: [inputs]}' <<<"${verdict} ${losses} ${nodes}"
}

# == compare-schemas.jq

# Reads an array of {node, schema, local}, and prints a sentence for each difference. A table that is local on some node
# is a matter of replication sets, which find-gaps.jq judges.
jq_compare_schemas() {
  jq '
    def describe($subject): group_by(.value) | select(length > 1)
      | "\($subject) is " + (map("\(.[0].value // "missing") on \(map(.node) | join(" and "))") | join(", but "));

    (([.[].schema | keys[]] | unique) - [.[].local[]])[] as $object
    | map({node, value: .schema[$object]})
    | if map(.value) | unique | length == 1 then empty
      elif any(.value == null) then map(.value |= if . then "present" else null end) | describe($object)
      else ([.[].value | keys[]] | unique[]) as $part | map(.value |= .[$part])
        | describe(if $part == "" then $object else "the \($part) of \($object)" end) end' "$@"
}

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

# == find-irregularities.sql

# What has gone wrong with this node's replication since its rows were last compared. It reads no application table.
#   has_discards   Spock has discarded transactions
#   replayed       after a crash or a promotion, the range of transactions that may have applied commits for the
#                  second time, or null. It is empty if the crash is recent, but too far back to tell
#
# A commit's time then appears again after later ones. Spock also repeats the latest time whenever it saves its progress,
# so for the last commit before the crash, only the WAL can tell.
sql_find_irregularities() {
  fill_sql "$@" <<'SQL'
    WITH since AS (SELECT coalesce(nullif(:'checked', '')::timestamptz, '-infinity') AS at),
      crash AS ( -- it resets the statistics
        SELECT ended AS at, ended > now() - interval '1 day' AS is_recent
        FROM pg_stat_bgwriter, greatest(stats_reset, pg_last_xact_replay_timestamp()) AS ended, since
        WHERE ended > since.at),
      commits AS (
        SELECT id, roident, timestamp, row_number() OVER (PARTITION BY roident ORDER BY id) AS place
        FROM crash, CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 1000000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid)),
      times AS (
        SELECT (array_agg(id ORDER BY id))[2:] AS repeats, max(place) - min(place) >= count(*) AS has_come_back,
          is_recent AND timestamp = max(timestamp) FILTER (WHERE timestamp <= at) OVER (PARTITION BY roident) AS is_last
        FROM commits, crash WHERE roident IN (SELECT node_id FROM spock.node)
        GROUP BY roident, timestamp, at, is_recent)
    SELECT jsonb_build_object(
      'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
      'replayed', CASE
        WHEN (SELECT count(*) > 1000000 AND every(roident <> 0 OR timestamp > at)
          FROM commits, crash WHERE is_recent) THEN '{}'
        ELSE (SELECT ARRAY[min(id), max(id)] FROM times, unnest(repeats) AS id
          WHERE has_come_back OR is_last AND cardinality(repeats) > 1 HAVING count(*) > 0) END)
SQL
}

# == list-reasons.jq

# Reads an observation (see observe_rows), and prints each reason why the rows of the nodes may differ.
jq_list_reasons() {
  jq '
    (.losses | map(select(.before == null or .after < .before) | "\(.node) may have missed commits of \(.origin)") | unique[]),
    (.nodes[] | select(.has_discards) | "\(.node) has discarded transactions"),
    (.nodes[] | select(.replayed) | "\(.node) may have applied transactions twice"),
    (select(.notes != "" and .notes != .verdict.notes) | "a repair note says that rows may be missing"),
    (select(.verdict.is_unfinished) | "the last comparison is unfinished")' "$@"
}

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced. No instance is promoted until Postgres
# itself has shown which one has the most commits.
#
# State in plan-recovery/, on disk or in etcd: holds, promotions, quarantine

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

# == quarantine.sh
# Keeps an instance that missed a promotion from being rewound before its WAL has been checked.
#
# A quarantined instance has lost its etcd role. Patroni does not start Postgres until it can read etcd, so the data
# stays as it is, however the host comes back. A script on that host then checks it, and gives the role back.

# Prints each quarantined instance with its record. One that was removed and added again has the same id, but is new.
get_quarantined_instances() {
  local records
  records=$(get_keys_below plan-recovery/quarantine/) || return
  if [[ "${records}" == '{}' ]]; then return 0; fi
  { echo "${records}" && get_instances; } | jq -c '. as $records | input[] | $records[.id] as $record
    | select($record and $record.created_at == .created_at) | . + $record'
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
# Sets: ADDITIONS, DATABASES, JOBS, LAST_STATE
# State in $RUN_DIR: dropped, dumped
# State in plan-recovery/, on disk or in etcd: closed, log, retired

# == completion.sh
# Completes a node that the Control Plane has copied or restored. Its copy subscribes only to the default replication
# sets, puts every table into one of them, restarts all sequences and leaves materialized views empty.
#
# Each step starts from what Postgres shows, so it can be repeated. Verification names what is still missing afterwards.

complete_node() {
  local database="$1" node="$2"
  get_database "${database}" >"${SCRATCH}/completion.json" || die_unreadable "${database}"
  wait_for "${DEADLINE_API}" "the primaries of ${database}" 'ready|copying .*' probe_profiles "${database}" "${node}"
  # Rarely: an earlier run has left a table being copied
  if [[ "${LAST_STATE}" != 'ready' ]]; then wait_for_table_copies "${database}" "${node}"; fi
  mark_as_rebuilt "${database}" "${node}"
  restore_settings_and_grants "${database}" "${node}"
  close_gaps "${database}" "${node}" extension,set,table
  copy_own_sets "${database}" "${node}"
  close_gaps "${database}" "${node}" subscription
  restore_sequences "${database}" "${node}"
  refresh_views "${database}" "${node}"
  report_uncopied_data "${database}" "${node}"
  report_missing_objects "${database}" "${node}"
}

# Prints ready if every node has answered, and has copied all its tables. Writes their profiles to a file.
probe_profiles() {
  local database="$1" node="$2"
  local profiles_file="${SCRATCH}/profiles-${node}.json"
  get_profiles "${database}" "${SCRATCH}/completion.json" \
    | add_baseline "${database}" "${node}" >"${profiles_file}" \
    && jq_describe_readiness -nr "${SCRATCH}/completion.json" "${profiles_file}" || echo unknown
}

# Prints part of the profiles that probe_profiles has written for a node.
read_profiles() {
  local node="$1" filter="$2"
  jq -r "${filter}" "${SCRATCH}/profiles-${node}.json"
}

# Runs statements on the primary of the target, as the profiles of a node name it.
change_node() {
  local database="$1" node="$2" target="$3" sql="$4"
  local name instance
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  instance=$(read_profiles "${node}" ".profiles[\"${target}\"].instance")
  run query_instance "${database}" "${instance}" "${name}" "${sql}" </dev/null
}

# Without an entry in the baseline, the next backup would record the node as it is now, with whatever it lacks.
mark_as_rebuilt() {
  local database="$1" node="$2"
  local baseline
  baseline=$(jq_mark_as_rebuilt -c "${SCRATCH}/profiles-${node}.json")
  if [[ -z "${baseline}" ]]; then return 0; fi
  save_baseline "${database}" <<<"${baseline}"
  wait_for "${DEADLINE_API}" "the primaries of ${database}" ready probe_profiles "${database}" "${node}"
}

# Closes the gaps of these kinds that concern a node and need no decision. One that stays open fails verification.
close_gaps() {
  local database="$1" node="$2" kinds="$3"
  local batches target sql
  batches=$(jq_find_gaps -c "${SCRATCH}/profiles-${node}.json" \
    | jq_batch_statements -r --arg node "${node}" --arg kinds "${kinds}")
  if [[ -z "${batches}" ]]; then return 0; fi
  while read -r target sql; do
    sql=$(jq -r . <<<"${sql}")
    # Change: psql ... (the replication sets, subscriptions, extensions and materialized views that the rebuilt node had)
    change_node "${database}" "${node}" "${target}" "${sql}" || warn_failed_statement "${database}" "${target}"
  done <<<"${batches}"
  wait_for "${DEADLINE_API}" "the primaries of ${database}" ready probe_profiles "${database}" "${node}"
}

warn_failed_statement() {
  local database="$1" node="$2"
  local error
  error=$(grep -m 1 ERROR "${SCRATCH}/output") || error='no answer in time'
  warn "a statement on node ${node} of database ${database} failed: ${error}"
}

# Copies the tables that are only in sets of the user's own. Meanwhile the node's other subscriptions wait, and the source
# first catches up with them. So whatever the copy lacks is still to come from the node that wrote it.
copy_own_sets() {
  local database="$1" node="$2"
  local order source providers provider sql
  order=$(jq_find_gaps -c "${SCRATCH}/profiles-${node}.json" \
    | jq_plan_table_copy -nc "${SCRATCH}/profiles-${node}.json" -)
  if [[ -n "${order}" ]]; then
    source=$(jq -r .source <<<"${order}")
    providers=$(jq -r '.others[]' <<<"${order}")
    info "Copying the tables of the user's own replication sets from ${source} to ${node} in database ${database}"
    sql=$(sql_suspend_subscriptions order="${order}")
    # Change: psql SELECT spock.sub_disable(...) (on the rebuilt node, until its tables are copied)
    change_node "${database}" "${node}" "${node}" "${sql}"
    for provider in ${providers}; do wait_until_received "${database}" "${node}" "${source}" "${provider}"; done
    sql=$(sql_copy_tables order="${order}")
    # Change: psql SELECT spock.sub_resync_table(...) (on the rebuilt node)
    change_node "${database}" "${node}" "${node}" "${sql}"
    wait_for_table_copies "${database}" "${node}"
  fi
  if jq -e '.profiles[.rebuilt].subscriptions | all(.is_enabled)' "${SCRATCH}/profiles-${node}.json" >/dev/null; then
    return 0
  fi
  close_gaps "${database}" "${node}" subscription
  sql=$(sql_enable_subscriptions)
  # Change: psql SELECT spock.sub_enable(...) (on the rebuilt node)
  change_node "${database}" "${node}" "${node}" "${sql}"
  providers=$(read_profiles "${node}" '.profiles[.rebuilt].subscriptions | keys[]')
  for provider in ${providers}; do wait_until_received "${database}" "${node}" "${node}" "${provider}"; done
}

# Waits for as long as the copies make progress, and for a day at most.
wait_for_table_copies() {
  local database="$1" node="$2"
  local subject="the tables of ${node} in ${database}" deadline progress=''
  deadline=$(($(get_uptime) + 86400))
  until poll_until "${DEADLINE_TASK}" "${subject}" ready probe_table_copies "${database}" "${node}"; do
    if [[ "${LAST_STATE}" == "${progress}" ]] || ! is_before "${deadline}"; then
      die 75 "timed out waiting for ${subject}: ${LAST_STATE}" "run this script again to keep waiting. Look for \
errors in the Postgres log of ${node}, and end any transaction that stays open on its source"
    fi
    progress="${LAST_STATE}"
  done
}

# Spock starts, retries and finishes the copy of a table only when it next applies a commit of the source.
probe_table_copies() {
  local database="$1" node="$2"
  local state name source
  state=$(probe_profiles "${database}" "${node}")
  echo "${state}"
  if [[ "${state}" != 'copying '* ]]; then return 0; fi
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  source=$(read_profiles "${node}" '.profiles[.profiles[.rebuilt].source // .rebuilt].instance')
  restart_table_copies "${database}" "${node}" "${name}"
  commit_empty_transaction "${database}" "${source}" "${name}"
}

restart_table_copies() {
  local database="$1" node="$2" database_name="$3"
  local instance sql tables
  instance=$(read_profiles "${node}" '.profiles[.rebuilt].instance')
  # Rarely: Spock has failed to copy a table
  # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
  sql=$(sql_run_as_owner && sql_restart_table_copies)
  # Rarely: Spock has failed to copy a table
  # Change: psql DELETE FROM ... (on the rebuilt node only: the rows of that copy, which starts over)
  tables=$(query_seconds="${DEADLINE_TRANSFER}" ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
    | jq -r 'arrays | join(", ")')
  if [[ -n "${tables}" ]]; then warn "Spock failed to copy ${tables} to ${node} in database ${database}. Retrying"; fi
}

wait_until_received() {
  local database="$1" node="$2" subscriber="$3" provider="$4"
  local name from to
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  from=$(read_profiles "${node}" ".profiles[\"${provider}\"].instance")
  to=$(read_profiles "${node}" ".profiles[\"${subscriber}\"].instance")
  if ! catch_up "${database}" "${name}" "${provider}" "${from}" "${to}"; then
    die 75 "node ${subscriber} of database ${database} does not catch up with ${provider}" \
      "check the Postgres log of ${to}, then run this script again"
  fi
}

restore_sequences() {
  local database="$1" node="$2"
  local sequences sequence sql
  sequences=$(jq_plan_sequences -c "${SCRATCH}/profiles-${node}.json")
  if [[ -z "${sequences}" ]]; then return 0; fi
  while read -r sequence; do
    # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
    sql=$(sql_run_as_owner && sql_restore_sequence sequence="${sequence}")
    # Change: psql ALTER SEQUENCE ... (on the rebuilt node only: its old range, after its last key)
    query_seconds="${DEADLINE_TRANSFER}" change_node "${database}" "${node}" "${node}" "${sql}" \
      || warn_failed_statement "${database}" "${node}"
  done <<<"${sequences}"
}

refresh_views() {
  local database="$1" node="$2"
  if jq -e '.profiles[.rebuilt].views | all(.is_populated)' "${SCRATCH}/profiles-${node}.json" >/dev/null; then
    return 0
  fi
  info "Refreshing the materialized views of ${node} in database ${database}"
  query_seconds="${DEADLINE_TRANSFER}" close_gaps "${database}" "${node}" view
}

# Says what no other node could give to a copy.
report_uncopied_data() {
  local database="$1" node="$2"
  local findings kind text
  findings=$(jq_describe_uncopied_data -r "${SCRATCH}/profiles-${node}.json")
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r kind text; do
    warn "database ${database}: ${text}"
    if [[ "${kind}" == 'repair' ]]; then add_repair_note "${database}" "${text}"; fi
  done <<<"${findings}"
}

# Under load, the Control Plane's copy overlaps with the first changes from a third node, and an update can lose against a
# row that has just been copied. So a copy is compared with its source while it is still closed.
repair_copies() {
  local database="$1" copied="$2"
  local node sources
  sources=$(for node in ${copied}; do read_profiles "${node}" '.profiles[.rebuilt].source | values'; done)
  if [[ -n "${sources}" ]] && ! run_repair_script "${database}" --apply; then
    die 75 "node ${copied//$'\n'/, } of database ${database} has not been shown to have the rows of its source" \
      "follow the advice above. To open it as it is, add --skip-verification ${database}"
  fi
}

# == deletion.sh
# Deletes a database that has lost every node. The API keeps its hosts until it is gone, but cannot delete it: that
# would wait forever for them.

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

# A survivor keeps all of its WAL from the start of a copy until the new node has caught up.
check_room_for_wal() {
  local database="$1"
  local usage findings finding
  usage=$(get_disk_usage "${database}")
  if [[ "${usage}" == '[]' ]]; then
    warn "could not check the free disk space of the surviving nodes of ${database}"
    return 0
  fi
  findings=$(jq_find_full_disks -r <<<"${usage}")
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r finding; do warn "${finding}"; done <<<"${findings}"
}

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

# Prints a line for each object in which a copied node differs: see jq_compare_objects.
compare_objects() {
  local database="$1" node="$2"
  local name
  name=$(jq -r .spec.database_name "${SCRATCH}/completion.json")
  read_profiles "${node}" .profiles | add_objects "${database}" "${name}" | add_baseline "${database}" "${node}" \
    | jq_compare_objects -c \
    || die 75 "could not compare node ${node} of database ${database} with its source" 'run this script again'
}

is_copy() {
  local node="$1"
  jq -e '.profiles[.profiles[.rebuilt].source // ""]' "${SCRATCH}/profiles-${node}.json" >/dev/null
}

restore_settings_and_grants() {
  local database="$1" node="$2"
  local statements sql
  if ! is_copy "${node}"; then return 0; fi
  statements=$(compare_objects "${database}" "${node}" | jq -c '.sql | values')
  if [[ -z "${statements}" ]]; then return 0; fi
  info "Giving ${node} in database ${database} the settings and grants of its database back"
  while read -r sql; do
    sql=$(jq -r . <<<"${sql}")
    # Change: psql ALTER ... DATABASE ... SET ... (on the rebuilt node: the settings of its database, and of roles in it)
    # Change: psql REVOKE ALL ON DATABASE ... (on the rebuilt node, and grants what it had)
    change_node "${database}" "${node}" "${node}" "${sql}" || warn_failed_statement "${database}" "${node}"
  done <<<"${statements}"
}

# What is left needs a decision or a secret. It does not keep the node closed.
report_missing_objects() {
  local database="$1" node="$2"
  local findings text
  if ! is_copy "${node}"; then return 0; fi
  findings=$(compare_objects "${database}" "${node}" \
    | jq -sr --arg node "${node}" '.[:10][].text, (.[10:] | select(. != []) | "\($node) differs in \(length) more objects")')
  if [[ -z "${findings}" ]]; then return 0; fi
  while read -r text; do
    warn "database ${database}: ${text}"
    add_repair_note "${database}" "${text}"
  done <<<"${findings}"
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

# The Control Plane puts the rules for its own users, which Spock and Patroni connect as, ahead of this one.
get_closing_rule() { echo 'host all all all reject # closed by plan-recovery until this node is verified'; }

# An older Control Plane would ignore the field. Its version is no guide, because a build from source reports none.
can_close_nodes() { api_query /v1/openapi.json -e 'any(.. | objects; has("pg_hba_conf"))' >/dev/null; }

build_first_update() {
  local database="$1" current_file="$2"
  local directory rule is_closing=true
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  if [[ -n "${OPTIONS['--writes-paused']:-}" ]]; then is_closing=false; fi
  jq_build_first_update -nc --arg rule "${rule}" --argjson is_closing "${is_closing}" \
    "${directory}/record.json" "${current_file}" "${directory}/goal.json"
}

# The rule alone does not stop every client: see can_move in closing.jq.
warn_of_kept_ports() {
  local database="$1"
  local directory rule nodes
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  nodes=$(jq -r --arg rule "${rule}" '.spec | .port as $inherited
    | [.nodes[] | select(IN(.pg_hba_conf[]?; $rule) and (.port // $inherited // 0) > 0).name] | join(", ")' \
    "${directory}/addition.json")
  if [[ -z "${nodes}" ]]; then return 0; fi
  warn "node ${nodes} of database ${database} keeps its port while it is closed. Stop any application or connection \
pooler on its own host, and take it out of the host lists of libpq clients"
}

has_postponed_parts() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -se 'map(.spec | [(.nodes | map(.host_ids)), .services // []]) | .[0] != .[1]' \
    "${directory}"/{addition,goal}.json >/dev/null
}

# Prints the closed nodes, separated by commas. The API stores a spec before it applies it, so a node also counts as
# closed from the moment the opening is sent until it has succeeded.
get_closed_nodes() {
  local record_file="$1" database_file="$2"
  local rule
  rule=$(get_closing_rule)
  jq -nr --arg rule "${rule}" 'input.closed as $closed
    | [input.spec.nodes[] | select(IN(.pg_hba_conf[]?; $rule) or IN(.name; $closed[]?)).name] | join(",")' \
    "${record_file}" "${database_file}"
}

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

# Prints the hosts that are up and waiting for the opening, separated by commas.
get_postponed_hosts() {
  local record_file="$1"
  local up
  up=$(list_hosts_up)
  jq -r --arg up "${up}" '.hosts | with_entries(select(.value.is_postponed))
    | keys | map(select(IN($up / "\n" | .[]))) | join(",")' "${record_file}"
}

needs_opening() {
  local database="$1"
  local directory closed postponed
  directory=$(get_database_directory "${database}")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  postponed=$(get_postponed_hosts "${directory}/record.json")
  [[ -n "${closed}${postponed}" ]]
}

is_opening_sent() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.update.kind == "opening"' "${directory}/record.json" >/dev/null
}

has_unfinished_addition() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e '.copied[0] or .closed[0] or .first_backups[0]' "${directory}/record.json" >/dev/null \
    || needs_opening "${database}"
}

describe_unfinished_addition() {
  local database="$1"
  local directory closed
  directory=$(get_database_directory "${database}")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  if [[ -n "${closed}" ]]; then
    echo "Verify node ${closed//,/, } of database ${database}, and open it to clients"
  elif jq -e '.first_backups[0]' "${directory}/record.json" >/dev/null; then
    echo "Take the first backups of database ${database}"
  else
    echo "Finish adding hosts to database ${database}"
  fi
}

# --skip-verification is the way past a node that cannot be completed.
complete_nodes() {
  local database="$1" nodes="$2"
  local directory node
  directory=$(get_database_directory "${database}")
  if [[ -z "${nodes}" ]] || is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then return 0; fi
  if ! can_query_database "${directory}/database.json"; then
    warn "Postgres accepts no query on database ${database} from ${HOST}. Check the replication sets, sequences and \
materialized views of ${nodes//$'\n'/, } yourself"
    return 0
  fi
  for node in ${nodes}; do complete_node "${database}" "${node}"; done
  repair_copies "${database}" "${nodes}"
}

# Writes opening.json.
plan_opening() {
  local database="$1" hosts="$2"
  local directory rule
  directory=$(get_database_directory "${database}")
  rule=$(get_closing_rule)
  build_addition_request "${hosts}" "${directory}/record.json" <"${directory}/request.json" \
    | jq_open_nodes -c --arg rule "${rule}" >"${directory}/opening.json"
  require_valid_update "${database}" "${directory}/opening.json" '' 'run recover.sh --gone'
}

open_database() {
  local database="$1"
  local directory hosts closed
  directory=$(get_database_directory "${database}")
  hosts=$(get_postponed_hosts "${directory}/record.json")
  closed=$(get_closed_nodes "${directory}"/{record,request}.json)
  plan_opening "${database}" "${hosts}"
  # When: the database has backups
  back_up_before_replicas "${database}" "${directory}"/{request,opening}.json
  if [[ -n "${closed}" ]]; then info "Opening node ${closed//,/, } of database ${database} to clients"; fi
  if [[ -n "${hosts}" ]]; then info "Adding the replicas and services of database ${database}"; fi
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg closed "${closed}" '.closed = $closed / ","'
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (opens the new nodes, and adds their replicas and services)
  update_database "${database}" opening ''
  extend_own_addresses "${database}"
  report_reset_services "${database}" "${hosts}" "${directory}/opening.json"
  forget_closed_nodes "${database}" "${hosts}"
}

forget_closed_nodes() {
  local database="$1" complete_hosts="$2"
  show_closed_nodes "${database}" ''
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg hosts "${complete_hosts}" \
    'del(.closed, (select(.update.kind == "opening") | .update), .hosts[$hosts / "," | .[]])'
}

# == own-addresses.sh
# A Spock node connects to itself when it subscribes to a new one. The Control Plane sets that address once, to the instances
# that the node is created with. So no node can be added while another's primary is a later replica, or has moved.

extend_own_addresses() {
  local database="$1"
  local database_file="${SCRATCH}/addressed.json" name nodes node instances
  get_database "${database}" >"${database_file}" || die_unreadable "${database}"
  if ! can_query_database "${database_file}"; then return 0; fi
  name=$(jq -r .spec.database_name "${database_file}")
  nodes=$(jq -r '[.instances[]?.node_name] | unique[]' "${database_file}")
  for node in ${nodes}; do
    instances=$(jq -r --arg node "${node}" '.instances[] | select(.node_name == $node).id' "${database_file}")
    if ! extend_own_address "${database}" "${name}" "${instances}"; then
      warn "could not update Spock's address of node ${node} in database ${database}: plan-recovery/log says why"
    fi
  done
}

# Only the primary accepts the statement. Fails if no instance of the node does.
extend_own_address() {
  local database="$1" database_name="$2" instances="$3"
  local instance addresses sql answer
  addresses=$(for instance in ${instances}; do get_instance_access "${database}" "${instance}" || exit; done \
    | jq -sc 'map({PeerHost, PeerPort})') || return
  if has_moves; then addresses=$(replace_former_addresses . <<<"${addresses}"); fi
  sql=$(sql_extend_own_address instances="${addresses}")
  for instance in ${instances}; do
    # Change: psql UPDATE spock.node_interface ... (adds a node's current instances to its own address)
    answer=$(ask_instance "${database}" "${instance}" "${database_name}" "${sql}")
    if [[ "${answer}" == 'true' ]]; then return 0; fi
  done
  return 1
}

# == re-add.sh
# Gives a replaced host its database nodes, replicas and supporting services back.

require_host_joined() {
  local host="$1"
  local state
  state=$(probe_host_entry "${host}")
  if [[ "${state}" == absent ]]; then
    die 78 "${host} has not joined the cluster again" "run recover.sh on ${host} first"
  fi
  wait_for "${DEADLINE_API}" "${host} to be up" up probe_host_entry "${host}"
}

list_hosts_up() { jq -r '.[] | select(.status.state | IN("unreachable", "unknown") | not).id' <<<"${HOST_ENTRIES}"; }

# Sets ADDITIONS to the databases that get one of the candidate hosts back, whose Patroni is missing an etcd member, or
# whose addition an earlier run has not finished.
plan_additions() {
  local candidates="$1"
  local voters database directory
  voters=$(get_voters)
  for database in "${DATABASES[@]}"; do
    if is_one_of "${database}" "${RESTORATIONS[@]}"; then continue; fi
    directory=$(get_database_directory "${database}")
    plan_addition "${database}" "${candidates}" "${voters}"
    if [[ -e "${directory}/addition.json" ]] || has_unfinished_addition "${database}"; then
      ADDITIONS+=("${database}")
    fi
  done
}

# Writes these files if the database needs an update:
#   added-hosts     the hosts that return, all at once
#   goal.json       the request with everything that they had
#   addition.json   the part of it that can be sent now. See opening.sh
plan_addition() {
  local database="$1" candidates="$2" voters="$3"
  local directory hosts base_file
  directory=$(get_database_directory "${database}")
  hosts=$(jq -r --arg candidates "${candidates}" '.hosts | with_entries(select(.value.is_postponed | not))
    | keys | map(select(IN($candidates / "\n" | .[]))) | join(",")' "${directory}/record.json")
  if [[ -n "${hosts}" ]] && must_wait_for_hosts "${database}" "${hosts}"; then hosts=''; fi
  if [[ -z "${hosts}" ]] && ! has_outdated_etcd_members "${database}" "${voters}"; then return 0; fi
  echo "${hosts}" >"${directory}/added-hosts"
  plan_withdrawal "${database}"
  base_file=$(get_addition_base "${directory}")
  build_addition_request "${hosts}" "${directory}/record.json" <"${base_file}" \
    | assign_new_repositories >"${directory}/goal.json"
  build_first_update "${database}" "${base_file}" >"${directory}/addition.json"
  require_valid_update "${database}" "${directory}/addition.json" '' 'run recover.sh --gone'
  if ! has_nodes_to_copy "${database}"; then return 0; fi
  require_source_node "${database}" "${directory}/addition.json"
  require_copyable_database "${database}" "${directory}/addition.json" 'To go on with other databases, name them with --database'
}

has_outdated_etcd_members() {
  local database="$1" voters="$2"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e --arg voters "${voters}" --arg moved "${MOVES}" \
    '(.voters and $voters / "\n" - .voters != []) or $moved / "\n" - (.moved // []) != []' \
    "${directory}/record.json" >/dev/null
}

# Prints the file with the spec that is in force by the time that hosts are added.
get_addition_base() {
  local directory="$1"
  local file
  for file in "${directory}"/{withdrawal,removal,request}.json; do
    if [[ -e "${file}" ]]; then break; fi
  done
  echo "${file}"
}

# The Control Plane cannot finish a node whose addition has failed, and may not repeat its copy. So withdrawal.json takes
# the hosts of that attempt out again.
plan_withdrawal() {
  local database="$1"
  local directory update hosts
  directory=$(get_database_directory "${database}")
  update=$(get_noted_update "${database}") || die_unreadable "${database}"
  hosts=$(jq -r --argjson update "${update:-null}" '
    select(.update.kind == "withdrawal" or ($update | .kind == "addition" and .outcome == "failed"))
    | .hosts | with_entries(select(.value.is_being_added)) | keys | join(",")' "${directory}/record.json")
  if [[ -z "${hosts}" ]]; then return 0; fi
  build_removal_request "${hosts}" <"${directory}/request.json" >"${directory}/withdrawal.json"
}

has_nodes_to_copy() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e 'any(.spec.nodes[]; has("source_node"))' "${directory}/addition.json" >/dev/null 2>&1
}

# A new node accepts writes before its peers subscribe to it, and those rows never replicate. So it is closed to clients
# meanwhile, or else the applications have to pause.
require_safe_copies() {
  local database copied=''
  for database in "${ADDITIONS[@]}"; do
    if ! has_nodes_to_copy "${database}"; then continue; fi
    copied+="${copied:+, }${database}"
    check_room_for_wal "${database}"
    warn_of_kept_ports "${database}"
  done
  for database in "${RESTORATIONS[@]}"; do
    if has_nodes_to_follow "${database}"; then copied+="${copied:+, }${database}"; fi
  done
  if [[ -z "${copied}" ]]; then return 0; fi
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]] && can_close_nodes; then
    info "The new nodes of ${copied} stay closed to clients until they are verified"
    return 0
  fi
  warn "pause writes to ${copied} until this script finishes: rows written while a node is added may never replicate"
  if [[ -z "${OPTIONS['--writes-paused']:-}" ]]; then
    die 78 "cannot close the new nodes of ${copied} to clients: the API shows no pg_hba_conf, which came with 0.9" \
      'pause the applications, then add --writes-paused'
  fi
}

# Adds the hosts to the request on standard input. Everything else in the current spec is kept.
build_addition_request() {
  local hosts="$1" record_file="$2"
  jq_add_hosts -c --arg hosts "${hosts}" --slurpfile record "${record_file}" \
    --arg chosen "${OPTIONS['--source-node']:-}" --arg here "${HOST}"
}

require_source_node() {
  local database="$1" request_file="$2"
  local source_node candidates
  source_node=$(jq -r 'first(.spec.nodes[].source_node | strings)' "${request_file}")
  candidates=$(jq -r '[.spec.nodes[] | select(has("source_node") | not).name] | join(",")' "${request_file}")
  if ! is_listed "${source_node}" "${candidates}"; then
    die 78 "could not choose the node of database ${database} to copy from" \
      "repair any differences, then add --database ${database} --source-node NODE: ${candidates//,/ or }"
  fi
}

# Limits DATABASES to the ones that --database names.
select_databases() {
  local named="${OPTIONS[--database]:-}"
  local database
  local -a selected=()
  if [[ -z "${named}" ]]; then return 0; fi
  for database in ${named//,/ }; do
    require_known_database "${database}" --database
    if is_one_of "${database}" "${DATABASES[@]}" && ! is_one_of "${database}" "${selected[@]}"; then
      selected+=("${database}")
    fi
  done
  DATABASES=("${selected[@]}")
}

describe_addition() {
  local database="$1"
  local directory hosts
  directory=$(get_database_directory "${database}")
  if [[ ! -e "${directory}/addition.json" ]]; then
    describe_unfinished_addition "${database}"
    return
  fi
  hosts=$(<"${directory}/added-hosts")
  if [[ -e "${directory}/removal.json" ]]; then printf '%s. ' "$(describe_removal "${database}")"; fi
  if [[ -e "${directory}/withdrawal.json" ]]; then printf 'Delete what the failed attempt has added. '; fi
  jq_describe_addition -r --arg database "${database}" --arg hosts "${hosts}" "${directory}/goal.json"
}

rebuild_database() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  # Rarely: the recovery host is a new machine, or a node is rebuilt
  if [[ -e "${directory}/removal.json" ]]; then remove_database_hosts "${database}"; fi
  # Rarely: an earlier attempt has failed
  if [[ -e "${directory}/withdrawal.json" ]]; then
    # Irreversible: POST ${RECOVERY_API}/v1/databases/${database} (deletes the half-added instances)
    update_database "${database}" withdrawal ''
    edit_removal_record "${database}" 'del(.update)'
  fi
  if [[ -e "${directory}/addition.json" ]]; then add_database_hosts "${database}"; fi
}

add_database_hosts() {
  local database="$1"
  local directory hosts voters base_file added rule nodes closed resumed query=''
  directory=$(get_database_directory "${database}")
  hosts=$(<"${directory}/added-hosts")
  voters=$(get_voters)
  base_file=$(get_addition_base "${directory}")
  # When: the database has backups
  back_up_before_replicas "${database}" "${base_file}" "${directory}/addition.json"
  # A host that somebody else has put back must survive a withdrawal.
  added=$(jq -r --arg hosts "${hosts}" '$hosts / "," - [.spec | .nodes, .services | .[]?.host_ids[]] | join(",")' \
    "${base_file}")
  if [[ "${added}" != "${hosts}" ]] && jq -e '.state == "failed"' "${directory}/database.json" >/dev/null; then
    add_repair_note "${database}" "an earlier attempt to add ${hosts} did not finish, so its copy may be incomplete"
  fi
  rule=$(get_closing_rule)
  nodes=$(jq_note_new_nodes -nc --arg rule "${rule}" "${directory}"/{addition,record}.json)
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --argjson nodes "${nodes}" --arg added "${added}" \
    '.hosts[$added / "," | .[]].is_being_added = true | . + $nodes'
  closed=$(jq -r '.closed[]' <<<"${nodes}")
  show_closed_nodes "${database}" "${closed}"
  resumed=$(find_update_to_resume "${database}" addition)
  # When: a node is copied
  if [[ -z "${resumed}" ]] && has_nodes_to_copy "${database}"; then prepare_sources "${database}"; fi
  if [[ -z "${resumed}" ]] && ! mark_patroni_configs "${database}"; then
    info "This update changes Patroni's etcd passwords in database ${database}. If it stalls, the primaries step down"
    query='force_update=true'
  fi
  # Change: POST ${RECOVERY_API}/v1/databases/${database} (with force_update, if nothing could be marked)
  update_database "${database}" addition "${query}" check_node_copies
  record_addition "${database}" "${hosts}" "${voters}"
}

prepare_sources() {
  local database="$1"
  local directory sources
  directory=$(get_database_directory "${database}")
  sources=$(jq -c '[.spec.nodes[].source_node | strings]' "${directory}/addition.json")
  extend_own_addresses "${database}"
  omit_generated_columns "${database}" "${sources}"
}

# Makes the next update rewrite each patroni.yaml, which would otherwise keep its old list of etcd members. force_update
# does that too, but changes Patroni's etcd passwords first: if its task stalls then, the primaries step down.
# Fails if only force_update will do: a moved instance needs new certificates, and a running task overwrites the marks.
mark_patroni_configs() {
  local database="$1"
  local state marked
  state=$(probe_database_state "${database}")
  if has_moved_instances "${database}" || is_one_of "${state}" modifying unknown; then return 1; fi
  # Rarely: the last update was cancelled
  save_cancelled_work "${database}" || return 1 # after the marks, its history would look outdated
  marked=$(get_stored_value "/resource_state/${database}" | jq_mark_patroni_configs -ce) || return 1
  require_unchanged_spec "${database}"
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to have patroni.yaml rewritten)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${marked}"
}

# Succeeds if a host has changed its address since the last update, and has kept an instance of the database.
has_moved_instances() {
  local database="$1"
  local directory base_file
  directory=$(get_database_directory "${database}")
  base_file=$(get_addition_base "${directory}")
  jq -ne --arg moved "${MOVES}" '$moved / "\n" - (input.moved // []) | map(split(" ")[0]) as $hosts
    | any(input.spec.nodes[].host_ids[]; IN($hosts[]))' "${directory}/record.json" "${base_file}" >/dev/null
}

# Forgets the hosts that have everything back. The others wait for the opening.
record_addition() {
  local database="$1" hosts="$2" voters="$3"
  local directory complete=''
  directory=$(get_database_directory "${database}")
  if ! has_postponed_parts "${database}"; then complete="${hosts}"; fi
  report_reset_services "${database}" "${complete}" "${directory}/addition.json"
  # shellcheck disable=SC2016  # jq variables
  edit_removal_record "${database}" --arg hosts "${hosts}" --arg complete "${complete}" --arg voters "${voters}" \
    --arg moved "${MOVES}" '.hosts[$hosts / "," | .[]] |= del(.is_being_added) + {is_postponed: true}
    | del(.update, .hosts[$complete / "," | .[]]) | .voters = $voters / "\n" | .moved = $moved / "\n"'
}

# An MCP server keeps its tokens and users on its host's disk, and the API takes new ones only for a new service.
report_reset_services() {
  local database="$1" hosts="$2" request_file="$3"
  local services
  services=$(jq -r --arg hosts "${hosts}" '[.spec.services[]? | select(.service_type == "mcp")
    | "\(.service_id) on \(.host_ids[] | select(IN($hosts / "," | .[])))"] | join(", ")' "${request_file}")
  if [[ -n "${services}" ]]; then
    warn "database ${database}: service ${services} has lost its tokens and users. Create them again"
  fi
}

# Prints what host removals have left to do for a database, one item per line.
list_missing_redundancy() {
  local database="$1" database_file="$2" voters="$3"
  local retired
  retired=$(etcdctl_timed get --prefix --keys-only plan-recovery/retired/) || return
  get_removal_record "${database}" "${database_file}" \
    | jq_list_missing_redundancy -r --slurpfile database "${database_file}" --arg voters "${voters}" \
      --arg retired "${retired}"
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

# The spec lacks the node from the moment that its removal is sent. Until then, the node may have outgrown its dump.
is_set_aside() {
  local database="$1" node="$2"
  local hosts
  hosts=$(get_node_hosts "${database}" "${node}")
  [[ -z "${hosts}" ]] && has_marker "dumped.${database}.${node}"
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

# == repositories.sh
# pgBackRest keeps a node's backups in BASE_PATH/databases/DATABASE/REPOSITORY_ID/NODE, and refuses to share that place
# with another Postgres cluster. So a rebuilt node gets a new repository id, and the old backups stay where they are.

# Gives each node of the request on standard input that is copied or restored its own backup settings, with new ids.
# A failed attempt leaves its stanza behind, so every attempt has other ids.
assign_new_repositories() {
  local now
  now=$(date -u +%Y%m%d-%H%M%S)
  jq_assign_new_repositories -c --arg now "${now}"
}

# Control Plane 0.10 refuses to back up a node unless the instance whose id sorts first is its primary. So a node gets
# its first backup before a request gives it a replica.
back_up_before_replicas() {
  local database="$1" current_file="$2" request_file="$3"
  local directory
  directory=$(get_database_directory "${database}")
  if jq -ne 'input.first_backups as $nodes | input.spec.nodes as $current | any(input.spec.nodes[]; . as $node
    | any($current[]; .name == $node.name and IN(.name; $nodes[]?) and $node.host_ids - .host_ids != []))' \
    "${directory}/record.json" "${current_file}" "${request_file}" >/dev/null; then
    take_first_backups "${database}"
  fi
}

# Until its first backup, the WAL that a node archives cannot be restored.
take_first_backups() {
  local database="$1"
  local directory nodes node
  local -A task_of=()
  directory=$(get_database_directory "${database}")
  if ! jq -e '.first_backups[0]' "${directory}/record.json" >/dev/null; then return 0; fi
  get_database "${database}" >"${directory}/status.json" || die_unreadable "${database}"
  wait_for "${DEADLINE_API}" "the nodes of ${database}" ready probe_primaries "${database}" "${directory}/status.json"
  nodes=$(jq -rn 'input.first_backups as $nodes | input.spec.nodes[].name | select(IN($nodes[]))' \
    "${directory}"/{record,status}.json)
  for node in ${nodes}; do
    info "Taking the first backup of node ${node} of database ${database}"
    task_of["${node}"]=$(start_first_backup "${database}" "${node}" "${#task_of[@]}")
  done
  for node in ${nodes}; do
    wait_for_task "the backup of ${database} ${node}" "/v1/databases/${database}/tasks/${task_of["${node}"]}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" 'del(.backup_tasks[$node])'
    require_completed_task "the backup of ${database} ${node}"
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" '.first_backups -= [$node]'
  done
  edit_removal_record "${database}" 'del(.first_backups, .backup_tasks)'
}

# Prints the task, which an earlier run may have started. While one of these backups runs, the API needs force for the next.
start_first_backup() {
  local database="$1" node="$2" running="$3"
  local directory task query=''
  directory=$(get_database_directory "${database}")
  task=$(jq -r --arg node "${node}" '.backup_tasks[$node] // empty' "${directory}/record.json")
  if [[ -z "${task}" ]]; then
    warn_if_replica_sorts_first "${database}" "${node}"
    echo '{"type": "full"}' >"${directory}/backup.json"
    if ((running > 0)); then query='?force=true'; fi
    # Change: POST ${RECOVERY_API}/v1/databases/${database}/nodes/<node>/backups...
    task=$(run_api_task POST "/v1/databases/${database}/nodes/${node}/backups${query}" "${directory}/backup.json")
    # shellcheck disable=SC2016  # jq variables
    edit_removal_record "${database}" --arg node "${node}" --arg task "${task}" '.backup_tasks[$node] = $task'
  fi
  echo "${task}"
}

# This is left after a failover, or by a release that added the replicas first. See back_up_before_replicas.
warn_if_replica_sorts_first() {
  local database="$1" node="$2"
  local directory replica
  directory=$(get_database_directory "${database}")
  replica=$(jq -r --arg node "${node}" '.instances | map(select(.node_name == $node)) | min_by(.id)
    | select(.postgres.role == "replica").id' "${directory}/status.json")
  if [[ -z "${replica}" ]]; then return 0; fi
  warn "Control Plane 0.10 backs up ${node} only while ${replica} is its primary. If it refuses, send \
{\"candidate_instance_id\": \"${replica}\"} to POST /v1/databases/${database}/nodes/${node}/switchover"
}

# == restoration.sh
# Creates a database that has lost every node again, from its pgBackRest repository. Only one node is restored, and
# the others are then added from it: nodes that are restored separately do not hold the same rows.

# Succeeds if other nodes will be copied from the restored one right away.
has_nodes_to_follow() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -ne --arg registered "${REGISTERED_HOSTS}" 'input.spec.nodes[0].name as $restored
    | any(input.request.spec.nodes[] | select(.name != $restored).host_ids[]; IN($registered / "\n" | .[]))' \
    "${directory}"/{creation,order}.json >/dev/null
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

# The Control Plane waits forever for a copy that has failed. Adds to LAST_STATE why a copy is interrupted, or exits if
# Spock cannot go on with it.
check_node_copies() {
  local path="$1" database="$2"
  local causes
  causes=$(jq -r 'map(select(.is_down) | "\(.node) is not receiving, and has logged: \(.errors[0] // "no error")"
    + (.errors[1:] | map("; " + .) | add // "")) | join(". ")' "${SCRATCH}/copies.json")
  if [[ -z "${causes}" ]]; then return 0; fi
  LAST_STATE+=". ${causes}"
  if ! jq -e 'any(.has_failed)' "${SCRATCH}/copies.json" >/dev/null; then return 0; fi
  warn "database ${database}: ${causes}"
  # Rarely: the copy of a node fails
  cancel_task "${database}" "${path##*/}"
  die 1 "the copy of a node of database ${database} has failed, for the reason above" \
    'remove the cause, then run this script again, which deletes the new node and copies it again'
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

# Leaves the generated columns out of the replication sets of these nodes (a JSON array), and of no others, or fails.
set_column_lists() {
  local database="$1" sources="$2"
  local sql
  sql=$(sql_set_column_lists sources="${sources}")
  # Change: psql UPDATE spock.replication_set_table ... (leaves out generated columns on the source, until the copy is complete)
  change_primaries "${database}" "${sql}"
}

omit_generated_columns() {
  local database="$1" sources="$2"
  set_column_lists "${database}" "${sources}" \
    || warn "could not leave out the generated columns of database ${database}, so its copy may fail: plan-recovery/log says why"
}

# A list that stayed would keep a later column from replicating, and verification does not see these lists.
remove_column_lists() {
  local database="$1"
  local problem="could not remove the temporary column lists of database ${database}: plan-recovery/log says why"
  if set_column_lists "${database}" '[]'; then return 0; fi
  if ! is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then
    die 75 "${problem}" 'check that each of its nodes has a primary, then run this script again'
  fi
  warn "${problem}. Remove them yourself: see Generated columns in replacing-hosts.md"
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

# Succeeds, and says so, if adding these hosts now would make it impossible to add another one later.
must_wait_for_hosts() {
  local database="$1" hosts="$2"
  local directory retired awaited
  directory=$(get_database_directory "${database}")
  retired=$(read_etcd get --prefix --keys-only plan-recovery/retired/) || exit
  awaited=$(jq_list_awaited_hosts -nr --arg hosts "${hosts}" --arg retired "${retired}" \
    "${directory}"/{request,record}.json) || die_unreadable "${database}"
  if [[ -z "${awaited}" ]]; then return 1; fi
  info "Database ${database} gets its nodes back once ${awaited} has joined too: with its name, they can only be added together"
}

# == add-hosts.jq

# Adds $hosts to a request wherever the removal $record had them. A node that has no other host is copied from the
# $chosen node, or else from the most complete survivor.
jq_add_hosts() {
  jq '
    def add_host($host; $saved; key):
      reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
        if any(.[]?; key == ($item | key)) then
          map(if key == ($item | key) then .host_ids |= . + ([$host] - .) else . end)
        else . + [$item | .host_ids = [$host]] end);

    [.spec.nodes[].name] as $existing | [select(all(.spec.nodes[].host_ids[]; . != $here)) | $here] as $preferred
    | [$hosts / "," | .[] | {host: .} + $record[0].hosts[.]] as $entries
    | reduce $entries[] as {$host, $nodes, $services} (.;
      .spec.nodes |= add_host($host; $nodes; .name) | .spec.services |= add_host($host; $services; .service_id))
    | [.spec.nodes[].name] as $nodes | ($nodes - $existing) as $new
    # Hosts that were removed at different times may name different survivors.
    | ([$entries[].source_node | select(. == null or IN($existing[]))] | unique) as $recorded
    | (if $chosen != "" then $chosen elif $existing[1] == null then $existing[0]
      elif $recorded[1] == null then $recorded[0] else null end) as $source
    | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config)
      # The first host becomes the primary, as before. But queries are slow unless some instance is $here.
      | .name as $name | ($preferred + first($entries[].nodes[]? | select(.name == $name).host_ids)) as $order
      | .host_ids |= sort_by(. as $host | $order | index([$host])))
    # A new node would inherit this setting and start from an old backup.
    | if $new != [] then del(.spec.restore_config) else . end
    | reduce ($entries[].services[]? | select(.database_connection.target_nodes)) as $service (.;
      (.spec.services[]? | select(.service_id == $service.service_id).database_connection.target_nodes) |= (
        (. // []) | . + ($service.database_connection.target_nodes - . | map(select(IN($new[], $record[0].closed[]?))))
        | map(select(IN($nodes[])))))' "$@"
}

# == assign-new-repositories.jq

# Gives each node of a request that is copied or restored its own backup settings, with repositories named after $now.
# A path in custom_options replaces the one that contains the id, so it needs the new name too.
jq_assign_new_repositories() {
  jq '
    def rename($id):
      .id = $id
      | (.custom_options | objects) |= with_entries(
        if .key | test("^(repo[0-9]+-)?path$") | not then .
        else .value |= (sub("(-rebuilt-[-0-9]+)?/*$"; "") | if . == "" then "/" else . end) + "-\($id)" end);

    .spec.backup_config as $inherited | has("id") as $is_creation
    | (.spec.nodes[] | select($is_creation or has("source_node"))) |= (
      (.backup_config // $inherited) as $config
      | if $config.repositories[0] | not then .
        else .backup_config = ($config | .repositories |= [to_entries[] | .key as $i | .value | rename("rebuilt-\($now)-\($i + 1)")])
        end)' "$@"
}

# == batch-statements.jq

# Reads gaps, and prints those of $kinds that concern $node and are certain, as lines of a node and SQL in a JSON string.
# Tables come many at a time. Anything else comes alone, because it may be slow or fail. Filters and extensions
# need the user's search path, and these statements call no function by its bare name.
jq_batch_statements() {
  jq '
    map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
    | to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
    | map(.value) | "\(.[0].node) \(["RESET search_path;", .[].sql] | join(" ") | tojson)"' "$@"
}

# == build-first-update.jq

# Reads a removal record, the current spec, and the request that gives some hosts everything back. Prints the part of that
# request that can be sent first. If $is_closing, each new node is closed. Its replicas then have to wait, because the
# Control Plane would switch over to one when the node gets its port back.
jq_build_first_update() {
  jq '
    # Closes and opens the nodes of a request. A closed node has $rule ahead of the other rules, and any free port
    # instead of its own: libpq passes over a host that refuses connections, but gives up at a rejection. A comment
    # keeps its port.
    def port_comment: "# port until plan-recovery closed this node: ";

    def open_node:
      reduce (.pg_hba_conf[]? | select(startswith(port_comment)) | ltrimstr(port_comment) | fromjson) as $port (.;
        if $port then .port = $port else del(.port) end)
      | (.pg_hba_conf | arrays) |= map(select(. != $rule and (startswith(port_comment) | not)));

    # To the API'\''s check for duplicates, port 0 means that of the database.
    def can_move($spec): (.port // $spec.port // 0) > 0
      and ($spec.port == null
        or (.host_ids[0] as $host | [$spec.nodes[] | select(IN(.host_ids[]; $host))] | length == 1));

    def close_node($spec): open_node | .pg_hba_conf = [$rule] + .pg_hba_conf
      | if can_move($spec) then .pg_hba_conf += [port_comment + (.port | tojson)] | .port = 0 else . end;


    input as $record | input.spec as $current | input | .spec as $goal
    | .spec.nodes |= map(.name as $name
      | if has("source_node") then
          if $is_closing then close_node($goal) else open_node end
          | if $is_closing or .backup_config.repositories[0] then .host_ids |= .[:1] else . end
        elif IN(.pg_hba_conf[]?; $rule) or (IN($record.copied[]?; $name) and IN($record.first_backups[]?; $name)) then
          .host_ids = ($current.nodes[] | select(.name == $name).host_ids)
        else . end)
    | if any(.spec.nodes[]; IN(.pg_hba_conf[]?; $rule)) then .spec.services = $current.services else . end' "$@"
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

# == copy-tables.sql

# Subscribes to the sets of an order of plan-table-copy.jq, and has Spock copy their tables, which are empty here.
# Writes: spock.sub_add_repset and spock.sub_resync_table
sql_copy_tables() {
  fill_sql "$@" <<'SQL'
    SELECT ARRAY(SELECT spock.sub_add_repset(subscription, each) FROM unnest(sets) AS each),
      ARRAY(SELECT spock.sub_resync_table(subscription, each, truncate => false) FROM unnest(tables) AS each)
    FROM jsonb_to_record(:'order') AS (subscription name, sets name[], tables regclass[])
SQL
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

# == describe-addition.jq

# Reads the request that adds $hosts to $database, and says what they get.
jq_describe_addition() {
  jq '
    ($hosts / ",") as $hosts
    | [.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $hosts[]))
      | if .service_id then "service \(.service_id)"
        elif has("source_node") | not then
          if .host_ids - $hosts == [] then "node \(.name), which an earlier run has begun" else "a replica of \(.name)" end
        else "node \(.name), copied from \(.source_node)"
          + if .backup_config.repositories[0] then ", with a new backup repository" else "" end end] as $parts
    | if $hosts == [] then "Update the etcd members in the Patroni configuration of database \($database)"
      else "Add \($hosts | join(", ")) to database \($database): \($parts | join("; "))" end' "$@"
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

# == describe-readiness.jq

# Reads a database and then the profiles of its nodes. Prints ready, or what complete_node has to wait for.
jq_describe_readiness() {
  jq '
    input as $database | input as {$profiles, $rebuilt}
    | ([$database.spec.nodes[].name] - ($profiles | keys)) as $silent
    | if $silent != [] then "no primary of \($silent | join(", ")) answers"
      elif $profiles[$rebuilt].syncing != [] then
        $profiles[$rebuilt] | ["copying \(.syncing[0])", "\(.copied_mb | values) MB so far"] | join(", ")
      else "ready" end' "$@"
}

# == describe-uncopied-data.jq

# Reads profiles, and prints what a copied node does not have, each as a line that starts with `repair` or `note`.
jq_describe_uncopied_data() {
  jq '
    def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;

    .rebuilt as $node | .baseline[$node] as $before | .profiles as $profiles | $profiles[$node] | select(.source)
    | (.tables | map_values(select(. == [])) | keys | select(. != [])
        | "note the rows of \(list) are only in the backups of the lost \($node), if it had any, because no other node replicates them"),
      (select((.has_large_objects | not) and first($before, $profiles[.source] | .has_large_objects | values))
        | "repair \($node) has no large objects, which Spock does not copy: take them from a backup with pg_dump --large-objects")' "$@"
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

# == enable-subscriptions.sql

# Starts the subscriptions that suspend-subscriptions.sql has stopped.
# Writes: spock.sub_enable
sql_enable_subscriptions() {
  cat <<'SQL'
    SELECT spock.sub_enable(sub_name) FROM spock.subscription WHERE NOT sub_enabled
SQL
}

# == extend-own-address.sql

# Prepends these instances, [{PeerHost, PeerPort}], to this node's own connection string, unless it has them.
# Writes: UPDATE spock.node_interface
sql_extend_own_address() {
  fill_sql "$@" <<'SQL'
    WITH own AS (
        SELECT if_id, if_dsn FROM spock.node_interface JOIN spock.local_node ON if_id = node_local_interface),
      missing AS (
        SELECT "PeerHost" AS host, "PeerPort" AS port
        FROM jsonb_to_recordset(:'instances') AS ("PeerHost" text, "PeerPort" text)
        EXCEPT SELECT string_to_table(substring(if_dsn, '\mhost=(\S+)'), ','),
          string_to_table(substring(if_dsn, '\mport=(\S+)'), ',') FROM own)
    UPDATE spock.node_interface
    SET if_dsn = regexp_replace(regexp_replace(if_dsn, '\mhost=', 'host=' || hosts), '\mport=', 'port=' || ports)
    FROM (SELECT string_agg(host || ',', '') AS hosts, string_agg(port || ',', '') AS ports FROM missing) AS lists
    WHERE if_id = (SELECT if_id FROM own) AND hosts IS NOT NULL;
    SELECT to_jsonb(true)
SQL
}

# == find-full-disks.jq

# Reads the result of disk-usage.sql for each surviving instance, with its `id`. Prints a sentence for each that may not have
# room for the WAL that it retains during a copy, at 10 MB/s and with ten minutes for the rest.
jq_find_full_disks() {
  jq '
    def megabytes: "\(. / 1048576 | ceil) MB";

    (map(.size) | max / 10485760 + 600) as $seconds
    | .[] | (.wal_rate * $seconds) as $wal
    | if .free == null then "could not check the free disk space of \(.id)"
      elif $wal <= .free then empty
      else "\(.id) has \(.free | megabytes) free, but may have to retain \($wal | megabytes) of WAL during the copy. "
        + "Make room first" end' "$@"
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

# == list-awaited-hosts.jq

# Reads a request and a removal record. With a name that the Control Plane cannot put into a slot's, all lost nodes have
# to be added at once: see jq_list_obstacles. Prints the hosts that this has to wait for, besides $hosts and the $retired.
jq_list_awaited_hosts() {
  jq '
    # The Control Plane puts a database'\''s name into the names of the slots that it creates for a new node on all
    # nodes except its source.
    def is_valid_in_slot_name: test("^[a-z0-9_]+$");


    input.spec as $spec | input | select($spec.database_name | is_valid_in_slot_name | not)
    | def has_lost_node($host): any(.nodes[]?; IN(.host_ids[]; $host) and (IN(.name; $spec.nodes[].name) | not));
    [.hosts | to_entries[] | .key as $host | select(.value | has_lost_node($host)).key]
    | . - $hosts / "," - ($retired / "\n" | map(sub(".*/"; ""))) | join(", ")' "$@"
}

# == list-missing-redundancy.jq

# Reads the removal record of $database, and prints what is left to do.
jq_list_missing_redundancy() {
  jq '
    ((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
    | (.hosts | with_entries(select(.value.is_postponed)) | keys) as $postponed
    | (($removed - $postponed - ($retired / "\n" | map(ltrimstr("plan-recovery/retired/"))))[]
        | "\(.) was removed: once it has joined again, run bash recover.sh here"),
      ($postponed[] | "\(.) is waiting for its replicas or services: run bash recover.sh here"),
      (select(.voters) | ($voters / "\n" - .voters - $removed)[]
        | "Patroni does not know etcd member \(.): run bash recover.sh here"),
      (.first_backups // [] | unique[] | select(IN($database[0].spec.nodes[].name))
        | "\(.) has no backup yet: run bash recover.sh here")' "$@"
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

# == mark-as-rebuilt.jq

# Reads profiles, and prints a baseline in which the rebuilt node has an entry, or nothing if it has one. A baseline
# counts only if some node comes from it, so the source gets an entry too.
jq_mark_as_rebuilt() {
  jq '
    .profiles[.rebuilt].source as $source | select($source and .baseline[.rebuilt] == null)
    | {($source): (.profiles[$source] | {system})} + .baseline + {(.rebuilt): {system: "unknown"}}' "$@"
}

# == mark-patroni-configs.jq

# Reads a database's resource state, and gives each Patroni configuration an error. The Control Plane then updates it, even
# if its spec is unchanged. Prints nothing for 0.6, whose resources have no such field.
jq_mark_patroni_configs() {
  jq '
    def configs: .state.resources | .[keys[] | select(endswith(".patroni_config"))][];

    select(any(configs; has("error"))) | configs.error = "plan-recovery: the etcd members have changed"' "$@"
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

# == note-new-nodes.jq

# Reads a request and a removal record. Prints the record's lists of nodes as they are once the request has been sent.
jq_note_new_nodes() {
  jq '
    input.spec.nodes as $nodes | ($nodes | map(select(.source_node))) as $new | input
    | def earlier: (. // []) - [$new[].name] | map(select(IN($nodes[].name)));
    {
      copied: ((.copied | earlier) + [$new[].name]),
      closed: ((.closed | earlier) + [$nodes[] | select(IN(.pg_hba_conf[]?; $rule)).name] | unique),
      first_backups: ((.first_backups | earlier) + [$new[] | select(.backup_config.repositories[0]).name])
    }' "$@"
}

# == open-nodes.jq

# Opens every node of a request.
jq_open_nodes() {
  jq '
    # Closes and opens the nodes of a request. A closed node has $rule ahead of the other rules, and any free port
    # instead of its own: libpq passes over a host that refuses connections, but gives up at a rejection. A comment
    # keeps its port.
    def port_comment: "# port until plan-recovery closed this node: ";

    def open_node:
      reduce (.pg_hba_conf[]? | select(startswith(port_comment)) | ltrimstr(port_comment) | fromjson) as $port (.;
        if $port then .port = $port else del(.port) end)
      | (.pg_hba_conf | arrays) |= map(select(. != $rule and (startswith(port_comment) | not)));

    # To the API'\''s check for duplicates, port 0 means that of the database.
    def can_move($spec): (.port // $spec.port // 0) > 0
      and ($spec.port == null
        or (.host_ids[0] as $host | [$spec.nodes[] | select(IN(.host_ids[]; $host))] | length == 1));

    def close_node($spec): open_node | .pg_hba_conf = [$rule] + .pg_hba_conf
      | if can_move($spec) then .pg_hba_conf += [port_comment + (.port | tojson)] | .port = 0 else . end;


    .spec.nodes[] |= open_node' "$@"
}

# == plan-table-copy.jq

# Reads profiles and then their gaps. If the rebuilt node does not subscribe to a set of its source yet, prints:
#   source, others       its providers
#   subscription, sets   the subscription to the source, and what it lacks
#   tables               those that only these sets replicate. Partitions are copied with their parent
jq_plan_table_copy() {
  jq '
    input as {$profiles, $rebuilt} | $profiles[$rebuilt] as {$source, $subscriptions, $tables}
    | [input[] | select(.kind == "subscription" and .node == $rebuilt and .provider == $source).set] as $sets
    | select($sets != []) | $subscriptions[$source] as $subscription
    | {$source, others: (($subscriptions | keys) - [$source]), subscription: $subscription.name, $sets,
      tables: [$profiles[$source] | .partitions as $partitions | .tables | to_entries[]
        | select($tables[.key] and ($partitions[.key] | not))
        | select(IN(.value[].set; $sets[]) and (IN(.value[].set; $subscription.sets[]) | not)).key]}' "$@"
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

# == remove-hosts.jq

# Reads an update request, and removes $hosts and the node $rebuilt from it. A service must not name a node that goes with them.
jq_remove_hosts() {
  jq '
    (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
    | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
    | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))' "$@"
}

# == restart-table-copies.sql

# Restarts each table copy whose worker has died, and returns those tables. In Spock 5.0, a worker can die as it
# catches up. The subscription then waits for it forever, and a new worker would collide with the rows of the old one.
# Writes: DELETE of the rows that have been copied, which does not replicate, and a restart of the subscription
sql_restart_table_copies() {
  cat <<'SQL'
    DO $$ DECLARE copy record; restarted text[] := '{}';
    BEGIN
      FOR copy IN
        SELECT *, format('%I.%I', sync_nspname, sync_relname) AS name FROM spock.local_sync_status
        WHERE sync_relname IS NOT NULL AND sync_status IN ('d', 'w', 'u') -- copying, waiting and catching up
          AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type LIKE 'spock sync %')
      LOOP
        EXECUTE format('LOCK %s IN EXCLUSIVE MODE', copy.name);
        PERFORM spock.repair_mode(true);
        -- Partitions are part of the copy, but tables that inherit are not. A row without an origin is a client's.
        PERFORM FROM pg_temp.run_as_owner(copy.name::regclass, 'result int', format(
          'WITH deleted AS (DELETE FROM %s %s WHERE (pg_xact_commit_timestamp_origin(xmin)).roident <> 0) SELECT 1',
          (SELECT 'ONLY' FROM pg_class WHERE oid = copy.name::regclass AND relkind <> 'p'), copy.name)) AS (result int);
        UPDATE spock.local_sync_status SET sync_status = 'i'
        WHERE (sync_subid, sync_nspname, sync_relname) = (copy.sync_subid, copy.sync_nspname, copy.sync_relname);
        PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE backend_type = format('spock apply %s:%s', datid, copy.sync_subid);
        restarted := restarted || copy.name;
      END LOOP;
      PERFORM pg_temp.close_sandbox();
      PERFORM set_config('plan.restarted', to_jsonb(restarted)::text, false);
    END $$;
    SHOW plan.restarted
SQL
}

# == restore-sequence.sql

# Gives a sequence its recorded definition, and continues it after the last key that it has produced since the backup.
# Its keys are those a whole number of steps beyond its recorded position. If another node's position is among them,
# the widest gap before it separates the two ranges. A sequence that was unused stays so unless that gap is wide.
# Writes: ALTER SEQUENCE and setval, on this node only
sql_restore_sequence() {
  fill_sql "$@" <<'SQL'
    SET plan.sequence = :'sequence';
    DO $$ DECLARE s record; boundary numeric; last_step numeric; width numeric;
    BEGIN
      SELECT * INTO s FROM jsonb_to_record(current_setting('plan.sequence')::jsonb) AS (name regclass, definition text,
        increment numeric, next numeric, is_called boolean, "table" regclass, "column" text, others numeric[]);
      EXECUTE format('ALTER SEQUENCE %s %s RESTART %s', s.name, s.definition, s.next);
      IF s."table" IS NULL THEN RETURN; END IF;

      SELECT min(step) INTO boundary
      FROM (SELECT (other - s.next) / s.increment AS step FROM unnest(s.others) AS other) steps
      WHERE step > 0 AND step = trunc(step);
      SELECT * INTO last_step, width FROM pg_temp.run_as_owner(s."table", 'steps numeric, gap numeric', format('
        WITH steps AS (
          SELECT (%1$s - %4$L::numeric) / %5$L::numeric AS step FROM %2$s, pg_sequence
          WHERE seqrelid = %7$s AND %1$s BETWEEN seqmin AND seqmax AND %1$s %3$s %4$L::bigint
            AND (%1$s - %4$L::numeric) %% %5$L::numeric = 0
          UNION ALL SELECT -1)
        SELECT step, coalesce(lead(step) OVER (ORDER BY step), %6$L) - step AS width FROM steps
        WHERE step < %6$L IS NOT FALSE ORDER BY width DESC NULLS FIRST LIMIT 1',
        s."column", s."table", CASE WHEN s.increment > 0 THEN '>=' ELSE '<=' END, s.next, s.increment, boundary,
        s.name::oid)) AS (steps numeric, gap numeric);
      PERFORM pg_temp.close_sandbox();

      IF s.is_called OR (last_step >= 0 AND coalesce(width, 1000) >= 1000) THEN
        PERFORM setval(s.name, (s.next + last_step * s.increment)::bigint);
      END IF;
    END $$
SQL
}

# == set-column-lists.sql

# Spock 5 cannot copy a generated column. On the nodes in `sources`, each table that has one gets a list of its other
# columns, and subscribers compute the value themselves. On all other nodes, these lists are removed. They name their
# first column twice, which tells them from the user's. A replica returns false.
# Writes: UPDATE spock.replication_set_table
sql_set_column_lists() {
  fill_sql "$@" <<'SQL'
    SELECT set_config('plan.sources', :'sources', false);
    DO $$ BEGIN
      IF pg_is_in_recovery() THEN RETURN; END IF;
      UPDATE spock.replication_set_table SET set_att_list = NULL WHERE set_att_list[1] = set_att_list[2];
      UPDATE spock.replication_set_table SET set_att_list = names[1] || names
      FROM (SELECT attrelid, array_agg(attname::text ORDER BY attnum) FILTER (WHERE attgenerated = '') AS names
        FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped GROUP BY 1 HAVING bool_or(attgenerated <> '')) AS tables
      WHERE set_reloid = attrelid AND set_att_list IS NULL AND names IS NOT NULL AND current_setting('plan.sources')::jsonb ? (
        SELECT node_name::text FROM spock.local_node JOIN spock.node USING (node_id));
    END $$;
    SELECT to_jsonb(NOT pg_is_in_recovery())
SQL
}

# == suspend-subscriptions.sql

# Stops every subscription of this node but the one that an order of plan-table-copy.jq copies through.
# Writes: spock.sub_disable
sql_suspend_subscriptions() {
  fill_sql "$@" <<'SQL'
    SELECT spock.sub_disable(sub_name, immediate => true) FROM spock.subscription
    WHERE sub_enabled AND sub_name <> :'order'::jsonb->>'subscription'
SQL
}

# ==== 14. Verification ================================================================================================
# Asks every instance for evidence that its database is whole, and prints the final table.
#
# Sets: DATABASE_ROWS, JUDGED_ROW
# State in $RUN_DIR: failed-before, from-backup, started
# State in plan-recovery/, on disk or in etcd: holds, log, promotions, repairs, schemas

# == divergence.sh
# Adds to the final table whether the nodes of a database have diverged, in their schemas or in their rows. Only a database
# that replicates as it should can be judged.

is_comparable() {
  local row="$1"
  jq -e '.replicating and .problems + .unknowns == []' <<<"${row}" >/dev/null
}

get_sampled_name() {
  local database="$1"
  jq -r .spec.database_name "${SCRATCH}/sampled-${database}.json"
}

# Prints the row with the differences that the operator has not accepted. Their id depends on their text.
add_schema_differences() {
  local database="$1" row="$2"
  local name primaries accepted differences id
  if ! is_comparable "${row}"; then
    echo "${row}"
    return
  fi
  name=$(get_sampled_name "${database}")
  primaries=$(jq -c .replicating <<<"${row}")
  if ! differences=$(compare_schemas "${database}" "${name}" "${primaries}") \
    || ! accepted=$(read_etcd get --print-value-only "plan-recovery/schemas/${database}"); then
    jq -c '.unknowns += ["the schemas of its nodes could not be read: plan-recovery/log says why"]' <<<"${row}"
    return
  fi
  id=$(sha256sum <<<"${database} ${differences}")
  jq_add_schema_differences -c --rawfile differences <(printf '%s' "${differences}") --arg id "${id:0:8}" \
    --rawfile accepted <(printf '%s' "${accepted}") --arg approved "${OPTIONS[--approve]:-}" <<<"${row}"
}

save_approved_schemas() {
  local databases database differences
  databases=$(jq -r 'select(.approved_schema).id' <<<"${DATABASE_ROWS}")
  for database in ${databases}; do
    differences=$(jq -r --arg id "${database}" 'select(.id == $id).approved_schema' <<<"${DATABASE_ROWS}")
    # Change: etcdctl put plan-recovery/schemas/<database>
    run etcdctl_timed put "plan-recovery/schemas/${database}" <<<"${differences}"
  done
}

# Adds the verdict on the rows to DATABASE_ROWS. Where there is something to compare, the mode says whether to `apply` the
# repair script first, to `preview` it, or to `skip` it.
judge_rows() {
  local mode="$1"
  local row judged=''
  if [[ -z "${DATABASE_ROWS}" ]]; then return 0; fi
  while read -r row; do
    JUDGED_ROW="${row}"
    if is_comparable "${row}"; then judge_database_rows "${mode}" </dev/null; fi
    judged+="${judged:+$'\n'}${JUDGED_ROW}"
  done <<<"${DATABASE_ROWS}"
  DATABASE_ROWS="${judged}"
}

judge_database_rows() {
  local mode="$1"
  local database name primaries observation reasons verdict status='null'
  local -a arguments=()
  database=$(jq -r .id <<<"${JUDGED_ROW}")
  name=$(get_sampled_name "${database}")
  primaries=$(jq -c .replicating <<<"${JUDGED_ROW}")
  if ! observation=$(observe_rows "${database}" "${name}" "${primaries}"); then
    JUDGED_ROW=$(jq -c '.unknowns += ["could not tell whether its nodes have missed anything"]' <<<"${JUDGED_ROW}")
    return
  fi
  reasons=$(jq_list_reasons -r <<<"${observation}")
  if is_comparison_requested "${database}"; then reasons+="${reasons:+$'\n'}you have asked for a comparison"; fi
  if [[ "${mode}" != 'skip' ]] && { [[ -n "${reasons}" ]] || jq -e '.verdict.findings[0]' <<<"${observation}" >/dev/null; }; then
    if [[ "${mode}" == 'apply' ]]; then arguments=(--apply); fi
    status=0
    # When: a node may have missed something
    run_repair_script "${database}" "${arguments[@]}" || status=$?
    if ((status == 64)); then exit "${status}"; fi
  fi
  verdict=$(get_verdict "${database}") || die_etcd_unreadable
  JUDGED_ROW=$(jq_add_verdict -nc --arg reasons "${reasons}" --arg mode "${mode}" --argjson status "${status}" \
    --argjson may_compare "$(may_read_rows && echo true || echo false)" <<<"${JUDGED_ROW} ${verdict}")
}

# == leases.sh
# Postgres looks healthy for a while after its Patroni has lost etcd, and in failsafe mode for good. The sign is that
# Patroni's member key expires with its lease.

# Prints the instances of a database whose Patroni has a member key.
list_registered_instances() {
  local database="$1"
  read_etcd get --prefix --keys-only "/patroni/${database}:" | sed -n 's|.*/members/||p'
}

# A Patroni can lose etcd when that restarts, and a new etcd leader extends every lease. So a member key proves nothing
# until one TTL after the last restart.
wait_for_stale_leases() {
  local ttl age remaining margin=2
  ttl=$(get_keys_below /patroni/ | jq '[to_entries[] | select(.key | endswith("/config")).value.ttl // 30] | max // 0')
  if ((ttl == 0)); then return 0; fi
  age=$(get_seconds_since_restart)
  remaining=$((ttl + margin - age))
  if ((remaining > 0)); then
    info "Waiting ${remaining} s to see that every Patroni has reconnected to etcd"
    sleep "${remaining}"
  fi
}

# Prints how long ago this recovery last started a server, or 0 if the clock has been set back since.
get_seconds_since_restart() {
  local marker modified now latest=0
  for marker in "${RUN_DIR}/started" "${RUN_DIR}"/restarted.*; do
    if [[ ! -e "${marker}" ]]; then continue; fi
    modified=$(date -r "${marker}" +%s)
    if ((modified > latest)); then latest="${modified}"; fi
  done
  now=$(date +%s)
  echo "$((now > latest ? now - latest : 0))"
}

# == proof.sh
# Asks the instances of a database for proof that it is whole. An answer is null if the instance gave none.

# Prints the evidence about a database, given the API's description of it, as {ID: {SUBJECT: ANSWER}}:
#   state          see sql_instance_state
#   spock          of a primary: see sql_node_profile
#   progress       of a primary: see sql_progress
#   sync_event     of a primary: the WAL position of a message that it has just sent to its subscribers
#   received       of a primary: how far it has got in the WAL of each other node since
#   archived       of a primary with backups: whether the WAL segment that it has just closed is in the repository
#   has_caught_up  of a replica: whether it has the primary's commits
#   is_contained   of a replica: whether the primary has its latest commits
collect_evidence() {
  local database_file="$1"
  local database name instances primaries sql
  database=$(jq -r .id "${database_file}")
  mkdir -p -- "${SCRATCH}/evidence-${database}"
  : >>"${SCRATCH}/evidence-${database}/none"
  name=$(jq -r .spec.database_name "${database_file}")
  instances=$(jq -r '.instances[]?.id' "${database_file}")
  sql=$(sql_instance_state)
  ask_instances "${database}" "${instances}" state "${name}" "${sql}"
  primaries=$(get_evidence "${database}" | jq -r 'to_entries[] | select(.value.state.is_primary).key')
  if jq -e '.spec.nodes | length > 1' "${database_file}" >/dev/null; then
    collect_replication_evidence "${database}" "${name}" "${primaries}"
  fi
  collect_replica_evidence "${database_file}"
  collect_archive_evidence "${database_file}"
  get_evidence "${database}"
}

# Asks all of the instances at once, and adds their answers to the evidence.
ask_instances() (
  local database="$1" instances="$2" subject="$3" database_name="$4" sql="$5"
  local instance
  for instance in ${instances}; do
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | add_evidence "${database}" "${instance}" "${subject}" &
  done
  wait
)

add_evidence() {
  local database="$1" instance="$2" subject="$3"
  jq -c --arg id "${instance}" --arg subject "${subject}" '{($id): {($subject): .}}' \
    >>"${SCRATCH}/evidence-${database}/${instance}"
}

get_evidence() {
  local database="$1"
  jq_merge_evidence -sc "${SCRATCH}/evidence-${database}"/*
}

# Each node sends a sync event, which writes no user data, and every other node must get past it. Their positions are
# read first, because one that is ahead of its provider would pass without receiving anything.
collect_replication_evidence() {
  local database="$1" name="$2" primaries="$3"
  local sql
  sql=$(sql_node_profile)
  ask_instances "${database}" "${primaries}" spock "${name}" "${sql}"
  sql=$(sql_progress)
  ask_instances "${database}" "${primaries}" progress "${name}" "${sql}"
  sql=$(sql_sync_event)
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
  ask_instances "${database}" "${primaries}" sync_event "${name}" "${sql}"
  sql=$(sql_progress)
  ask_instances "${database}" "${primaries}" received "${name}" "${sql}"
}

# A replica can stream from a primary whose history is not its own, so their commits are compared both ways.
collect_replica_evidence() (
  local database_file="$1"
  local database pairs primary replica primary_commits replica_commits
  database=$(jq -r .id "${database_file}")
  pairs=$(get_evidence "${database}" | jq_pair_replicas -r --slurpfile database "${database_file}")
  if [[ -z "${pairs}" ]]; then return 0; fi
  while read -r primary replica primary_commits replica_commits; do
    probe_commits "${database}" "${replica}" "${primary_commits}" \
      | add_evidence "${database}" "${replica}" has_caught_up &
    probe_commits "${database}" "${primary}" "${replica_commits}" \
      | add_evidence "${database}" "${replica}" is_contained &
  done <<<"${pairs}"
  wait
)

# The archiver's counters say nothing on an idle database, so each primary closes a WAL segment and waits for it.
collect_archive_evidence() (
  local database_file="$1"
  local database primaries instance
  database=$(jq -r .id "${database_file}")
  primaries=$(get_evidence "${database}" \
    | jq -r 'to_entries[] | select(.value.state | .is_primary and .is_archiving).key')
  for instance in ${primaries}; do
    prove_archiving "${database}" "${instance}" | add_evidence "${database}" "${instance}" archived &
  done
  wait
)

# Prints true, false or null.
prove_archiving() {
  local database="$1" instance="$2"
  local sql segment
  sql=$(sql_close_wal_segment)
  # Change: psql SELECT pg_switch_wal() (even in a dry run)
  segment=$(ask_instance "${database}" "${instance}" postgres "${sql}")
  if [[ "${segment}" == 'null' ]]; then
    echo null
    return
  fi
  sql=$(sql_is_archived segment="${segment//\"/}")
  poll_until "${DEADLINE_ETCD}" "${instance} to archive its WAL" 'true' \
    ask_instance "${database}" "${instance}" postgres "${sql}" || true
  echo "${LAST_STATE}"
}

# == report.sh
# Prints the final table of the databases, and fails if one is broken.

# Prints the repair notes of a database: those in its file, and the new ones in its row.
list_repairs() {
  local row="$1"
  local file
  file="${DATA_DIR}/plan-recovery/repairs/$(jq -r .id <<<"${row}")"
  {
    if [[ -e "${file}" ]]; then cat -- "${file}"; fi
    jq -r '.new_repairs[]?' <<<"${row}"
  } | sort -u | awk -v file="${file}" '{ print }
    END { if (NR) print "when you have dealt with that (see Repairing a node in databases.md), delete " file }'
}

# This is no part of get_database_row, whose verdict decides whether a node is opened. recover.sh finds its work in the
# removal record, so it needs to be told of a rule that somebody has put back into the spec.
add_closed_nodes() {
  local database="$1" row="$2"
  local file="${SCRATCH}/sampled-${database}.json" record closed command='bash recover.sh'
  record=$(retry_once get_removal_record "${database}" "${file}") || return
  closed=$(get_closed_nodes - "${file}" <<<"${record}") || return
  if ! jq -e '.closed[0]' <<<"${record}" >/dev/null; then command+=" --database ${database}"; fi
  jq -c --arg closed "${closed}" --arg command "${command}" \
    '.problems += ($closed / "," | map(
      "\(.) is closed to clients, because its rebuild is unfinished: run \($command)"))' <<<"${row}"
}

# Prints the rows of the final table.
build_database_report() {
  local rows row database voters remote_notes follow_ups repairs unknown advice
  wait_for_stale_leases
  rows=$(prove_databases)
  if [[ -n "${rows}" ]]; then
    voters=$(get_voters)
    remote_notes=$(get_keys_below plan-recovery/repairs/)
    rows=$({ get_keys_below plan-recovery/promotions/ && echo "${rows}"; } | jq_add_unfinished_promotions -nc)
    while read -r row; do
      database=$(jq -r .id <<<"${row}")
      follow_ups=$(retry_once list_missing_redundancy "${database}" "${SCRATCH}/sampled-${database}.json" "${voters}") \
        || die_etcd_unreadable
      row=$(jq -c '.id as $id | .new_repairs += [input | to_entries[] | select(.key | startswith("\($id)/")).value]' \
        <<<"${row} ${remote_notes}")
      row=$(add_closed_nodes "${database}" "${row}") || die_etcd_unreadable
      repairs=$(list_repairs "${row}")
      row=$(jq -c --arg follow_ups "${follow_ups}" --arg repairs "${repairs}" \
        '.notes = .excuses + .chores + $follow_ups / "\n" + $repairs / "\n" | .needs_repair = ($repairs != "")' <<<"${row}")
      add_schema_differences "${database}" "${row}" </dev/null
    done <<<"${rows}"
  fi
  has_marker from-backup || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_created_database "${database}")
    jq -nc --arg id "${database}" --arg advice "${advice}" '{$id, problems: [$advice]}'
  done
}

# Prints the final table from DATABASE_ROWS.
report_databases() {
  local table line down database
  if [[ -z "${DATABASE_ROWS}" ]]; then
    advise 'The cluster has no databases'
    add_to_summary 'Databases: none'
    return 0
  fi
  if has_marker from-backup; then
    down=$(jq -r 'select(.down).id' <<<"${DATABASE_ROWS}")
    for database in ${down}; do print_deletion_commands "${database}"; done
    DATABASE_ROWS=$(jq -c 'if .down then
      .problems |= ["no instance is running: if it was deleted after the backup, use the commands above"] + .
      else . end' <<<"${DATABASE_ROWS}")
  fi
  table=$(jq_format_database_table -sr <<<"${DATABASE_ROWS}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
  jq_list_remarks -sr <<<"${DATABASE_ROWS}" | while read -r line; do info "${line}"; done
  line=$(jq_summarize_databases -sr <<<"${DATABASE_ROWS}")
  add_to_summary "Databases: ${line}"
}

# A database looks healthy again once the cause is fixed, but the rows that were written meanwhile stay missing.
# Prints a database and a note for each such finding, unless it has been noted.
list_new_repair_notes() {
  local notes database note
  notes=$(jq -r '"\(.id) \(.new_repairs[]?)"' <<<"${DATABASE_ROWS}")
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do
    if ! grep -qsxF -- "${note}" "plan-recovery/repairs/${database}"; then echo "${database} ${note}"; fi
  done <<<"${notes}"
}

save_repair_notes() {
  local notes database note keys key
  notes=$(list_new_repair_notes)
  if [[ -z "${notes}" ]]; then return 0; fi
  while read -r database note; do add_repair_note "${database}" "${note}"; done <<<"${notes}"
  # Notes from other hosts have now moved to the file, which the operator can delete.
  keys=$(get_keys_below plan-recovery/repairs/ | jq -r --rawfile saved <(printf '%s' "${notes}") \
    'to_entries[] | select(.value | inside($saved)).key')
  # Change: etcdctl del plan-recovery/repairs/<instance>
  for key in ${keys}; do run etcdctl_timed del "plan-recovery/repairs/${key}"; done
}

require_healthy_databases() {
  local broken unverified unfinished
  broken=$(jq -sr 'map(select(.problems != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${broken}" ]]; then
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken}" \
      'follow the table above, then run this script again'
  fi
  unverified=$(jq -sr 'map(select(any(.unknowns[]?; .)).id) | join(",")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unverified}" ]]; then
    die 75 "the Control Plane has recovered, but these databases could not be verified: ${unverified//,/, }" \
      "run this script again. If they cannot be queried from ${HOST}, check them yourself and add --skip-verification ${unverified}"
  fi
  unfinished=$(jq -sr 'map(select(.notes != []).id) | join(", ")' <<<"${DATABASE_ROWS}")
  if [[ -n "${unfinished}" ]]; then advise "WARNING: the table above lists work that is left for ${unfinished}"; fi
}

verify_databases() {
  DATABASE_ROWS=$(build_database_report)
  # Rarely: rows may be missing
  save_repair_notes
  # Rarely: --approve is given
  save_approved_schemas
  judge_rows apply
  report_databases
  require_healthy_databases
}

# == verification.sh
# Verifies every database by what its instances answer. The API only says which instances there should be.

# Prints the current row of a database. Fails if the API or etcd could not be read.
get_database_row() {
  local database="$1"
  local file="${SCRATCH}/sampled-${database}.json" evidence gaps registered restart
  local stopped='' lost='' quarantined='' held='' paused='' failed_before=''
  if [[ -e "${RUN_DIR}/failed-before" ]]; then failed_before=$(<"${RUN_DIR}/failed-before"); fi
  get_database "${database}" >"${SCRATCH}/sampled-${database}.json" || return
  if is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then
    jq -c '{id, problems: [], excuses: ["skipped with --skip-verification"]}' "${file}"
    return
  elif ! can_query_database "${file}"; then
    jq -c --arg host "${HOST}" '{id, problems: [], is_final: true,
      unknowns: ["\($host) has no instance of it, so Postgres accepts no query from there"]}' "${file}"
    return
  fi
  evidence=$(collect_evidence "${file}") || return
  if jq -e 'any(.[]; .state.is_primary | not)' <<<"${evidence}" >/dev/null; then
    held=$(get_keys_below plan-recovery/holds/ | jq -r --arg id "${database}" 'keys[] | select(startswith($id))') || return
  fi
  if jq -e 'any(.[]; .state | not)' <<<"${evidence}" >/dev/null; then
    stopped=$(list_stopped_instances "${database}") || return
    paused=$(get_keys_below "/patroni/${database}:" \
      | jq -r 'to_entries[] | select(.value.pause? == true).key | select(endswith("/config")) | rtrimstr("/config")') || return
    lost=$(list_lost_instances "${database}") || return
    quarantined=$(get_quarantined_instances | jq -r --arg id "${database}" 'select(.database == $id).id') || return
  fi
  gaps=$(get_gaps "${database}" <<<"${evidence}") || return
  registered=$(list_registered_instances "${database}") || return
  restart=$(describe_restarting_instance INSTANCE)
  jq_assess_database -nc --rawfile failed <(printf '%s' "${failed_before}") \
    --arg stopped "${stopped}" --arg lost "${lost}" --arg registered "${registered}" --arg restart "${restart}" \
    --arg quarantined "${quarantined}" --arg held "${held}" --arg paused "${paused}" --arg host "${HOST}" \
    "${file}" - <<<"${evidence} ${gaps}"
}

# Reads the evidence about a database, and prints what its nodes lack: see jq_find_gaps.
get_gaps() {
  local database="$1"
  local profiles
  profiles=$(jq -c '[.[] | select(.state.is_primary).spock | values | {(.node): .}] | add // empty') || return
  if [[ -z "${profiles}" ]]; then
    echo '[]'
  else
    add_baseline "${database}" <<<"${profiles}" | jq_find_gaps -c
  fi
}

# Writes the current row of each database to a file, several at a time. The file is empty if the row could not be read.
sample_databases() (
  local ids="$1"
  local database row
  for database in ${ids}; do
    wait_for_job_slot
    {
      row=$(get_database_row "${database}" 2>/dev/null) || row=''
      echo "${row}" >"${SCRATCH}/row-${database}"
    } &
  done
  wait
)

# Prints the row of every database. One that is not proven is tried again until the deadline, because its instances
# may still be starting or catching up.
prove_databases() {
  local deadline databases database row pending reported=''
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  poll_until "${DEADLINE_FRESH}" 'the list of databases' '.*' list_databases 2>/dev/null || die_unreadable_databases
  databases="${LAST_STATE}"
  while [[ -n "${databases}" ]]; do
    pending=''
    sample_databases "${databases}"
    for database in ${databases}; do
      row=$(<"${SCRATCH}/row-${database}")
      if [[ -n "${row}" ]] && jq -e '.is_final or .problems + .unknowns == []' <<<"${row}" >/dev/null; then
        echo "${row}"
      elif is_before "${deadline}"; then
        pending+="${pending:+ }${database}"
      elif [[ -n "${row}" ]]; then
        echo "${row}"
      else
        die_unreadable_databases
      fi
    done
    databases="${pending}"
    if [[ -z "${pending}" ]]; then break; fi
    if [[ "${pending}" != "${reported}" ]]; then info "Waiting for the instances and subscriptions of ${pending// /, }"; fi
    reported="${pending}"
    sleep 5
  done | jq -sc 'sort_by(.id)[]'
}

die_unreadable_databases() {
  die 75 "could not read the databases from ${RECOVERY_API}" 'check the Control Plane log, then run this script again'
}

# == add-schema-differences.jq

# Reads a row of the final table, and adds the $differences between the schemas that are neither $accepted nor $approved.
jq_add_schema_differences() {
  jq '
    ($differences / "\n" - $accepted / "\n") as $new
    | if $new == [] then .
      elif IN($id; $approved / "," | .[]) then .approved_schema = $differences
      else .needs_repair = true | .notes += $new[:10] + [$new[10:] | select(. != []) | "and \(length) more differences"]
        + ["make the schemas equal (see Schemas differ in databases.md). If they differ on purpose, run bash recover.sh --approve \($id)"]
      end' "$@"
}

# == add-unfinished-promotions.jq

# Reads the records of unfinished promotions, and then rows of the table. Until then, nobody knows whether rows are missing.
jq_add_unfinished_promotions() {
  jq '
    input as $records | inputs | .id as $id
    | .unknowns += [$records | keys[] | . / ":" | select(.[0] == $id)
      | "\(.[1]) has been promoted, and not yet compared with all other nodes: run bash recover.sh when they are up"]' "$@"
}

# == add-verdict.jq

# Reads a row of the final table and the verdict on its rows, and adds that. $reasons say why rows may differ. $status is
# that of the repair script in this $mode, or null if it has not run. The row `is_pending` if --apply has work to do.
jq_add_verdict() {
  jq '
    input as $row | input as $verdict | $row | ($verdict.findings // []) as $findings
    | ($mode == "apply" and ($status == 0 or $status == 78)) as $is_fresh
    | .is_pending = if $status == null then $reasons != "" or ($findings != [] and $may_compare) else $status != 0 end
    | if $verdict.is_unfinished then .unknowns += $findings
      elif $mode == "apply" and $status != null and ($is_fresh | not) then
        .unknowns += ["its rows could not be compared: see the error above"]
      elif $findings != [] then .needs_repair = true | .notes += $findings
      elif $reasons != "" and ($is_fresh | not) then .unknowns += [$reasons / "\n" | .[] | "\(.): run bash recover.sh"]
      elif $is_fresh then .is_compared = true
      else .remarks = $verdict.remarks[1:] end' "$@"
}

# == assess-database.jq

# Reads a database, its evidence and its gaps, and prints its row of the final table. $failed, $stopped, $lost,
# $registered, $quarantined, $held and $paused list ids, one per line. $restart says how to restart INSTANCE.
jq_assess_database() {
  jq '
    # Judges one node'\''s instances. Each finding has a text and one of these kinds:
    #   problem      it is broken
    #   unknown      it could not be verified
    #   excused      it could not be verified, for a reason that the operator knows of
    # A finding with `repair` also means that rows may be missing, even after its cause has been fixed. One that
    # `is_final` is reported at once, because waiting could only hide it.
    def problem($text): {kind: "problem", $text};
    def unknown($text): {kind: "unknown", $text};
    def excused($text): {kind: "excused", $text};
    def listed($ids): IN(.id; $ids / "\n" | .[]);

    def judge_silence($has_primary):
      if listed($quarantined) then problem("\(.id) is waiting for its data to be checked: run bash recover.sh on \(.host_id)")
      elif listed($stopped) then excused("\(.id) was stopped on purpose: start it when you need it")
      elif listed($failed) then excused("\(.id) had failed before the recovery")
      elif listed($lost) and $has_primary then
        problem("\(.id) has no data on \($host): mount its disk, or rebuild it with bash recover.sh --database \(.database_id)")
      elif listed($lost) then problem("\(.id) has no data on \($host): mount its disk, or restore a database backup")
      elif {id: .node_name} | listed($paused) then
        problem("\(.id) does not answer, and a paused Patroni does not start Postgres: run patronictl resume on \(.host_id)")
      elif .status | IN("available", "backing_up") then
        unknown("could not query \(.id) from \($host): plan-recovery/log says why")
      else problem("\(.id) is \(.status)\(if .error then " (\(.error))" else "" end): check Patroni on \(.host_id)") end;

    def judge_patroni:
      select(listed($registered) | not) | .id as $id
      | problem("the Patroni of \($id) on \(.host_id) is not connected to etcd: \($restart | sub("INSTANCE"; $id))");

    def judge_replica($primary):
      if .is_contained == false then
        problem("\(.id) has commits that its primary \($primary.id) lacks: see Databases in the manual")
        + {is_final: true, repair: "\(.id) had commits that its primary \($primary.id) lacked"}
      elif IN(.id; $primary.state.replicas[]) | not then
        problem("\(.id) does not stream from \($primary.id): check Patroni on \(.host_id)")
      elif .has_caught_up == false then problem("\(.id) lacks the latest commits of \($primary.id): it may be catching up")
      elif .is_contained and .has_caught_up then empty
      else unknown("could not compare the commits of \(.id) and \($primary.id)") end;

    def judge_archiving:
      if .state.is_archiving | not then problem("\(.id) has backups, but its archive_command does not run pgBackRest")
      elif .archived == false then problem("\(.id) cannot archive its WAL: check its Postgres log and its repository")
      elif .archived then empty
      else unknown("could not tell whether \(.id) archives its WAL") end;

    # Judges the replication between primaries. A statement that the operator has to run ends its line.
    def advise($node; $sql): "run on \($node): \($sql)";

    def judge_subscription($provider; $had_failed):
      $provider.node_name as $from | .node_name as $to | .spock.subscriptions[$from] as $subscription
      | "replication from \($from) to \($to)" as $subject
      | if all(., $provider; .state.has_spock) | not then
          problem("\($subject) is missing, because Spock is not installed: update the database")
        elif .spock and $subscription == null then
          if $had_failed then excused("\($subject) is missing") else problem("\($subject) is missing: update the database") end
        elif .spock and .progress and .received and $provider.spock and $provider.sync_event | not then
          unknown("could not test \($subject)")
        elif IN("plan_recovery_\($to)"; $provider.spock.slots[]) then
          problem("\($subject) is waiting for its position to be checked after a promotion: run bash recover.sh")
        elif $subscription.is_enabled == false then
          problem("\($subject) is disabled: " + advise($to; "SELECT spock.sub_enable(\u0027\($subscription.name)\u0027);"))
        elif .progress[$from].lsn > $provider.sync_event then
          ((.progress[$from].lsn - $provider.sync_event) / 16777216 + 1 | ceil) as $segments
          | problem("\($to) is ahead of the WAL of \($from), and skips its changes: " + advise($from;
            "SELECT pg_create_restore_point(\u0027skip\u0027), pg_switch_wal() FROM generate_series(1, \($segments));"))
          + {is_final: true, repair: "\($from) has lost commits that \($to) had received, and \($to) may have skipped later ones"}
        elif IN($subscription.slot; $provider.spock.slots[]) | not then
          "\u0027\($subscription.slot)\u0027" as $slot
          | problem("\($subject) is down, because \($from) has no slot \($subscription.slot): " + advise($from;
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = \($slot); "
            + "SELECT pg_create_logical_replication_slot(\($slot), \u0027spock_output\u0027);"))
          + {is_final: true, repair: "\($to) may be missing rows of \($from), because its subscription had no slot"}
        elif .received[$from].lsn < $provider.first_sync_event then
          problem("\($subject) is down or behind: a test message has not arrived. Check the Postgres log of \($to)")
        else {kind: "proven"} end;

    # An interrupted promotion or rebuild leaves this behind.
    def judge_writability:
      select(.state.is_read_only)
      | problem("\(.node_name) refuses writes: run the interrupted command again, or "
        + advise(.node_name; "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf();"))
      + {is_final: true};

    def judge_copies:
      .node_name as $node | .spock.syncing[]? | problem("\($node) has not finished copying \(.): check its Postgres log");

    # Reads the primaries of all nodes. A slot that no subscription names retains WAL until the disk is full.
    def list_unused_slots:
      select(all(.spock)) | . as $primaries | .[] | .node_name as $node
      | ((.spock.idle_slots // []) - [$primaries[].spock.subscriptions[$node].slot])[]
      | "the slot \(.) has no subscriber, and retains WAL: " + advise($node; "SELECT pg_drop_replication_slot(\u0027\(.)\u0027);");

    # See find-gaps.jq. Waiting closes a gap only if a replicated statement was on its way.
    def judge_gap:
      problem(if .sql then "\(.text): \(advise(.node; .sql))" else .text end)
      + {repair, is_final: (.is_of_rebuilt and .kind != "missing table")};


    def ratio($total): if $total == 0 then "-" else "\(.)/\($total)" end;
    def texts($kind): map(select(.kind == $kind).text);

    input | . as $database | input as $evidence | input as $gaps
    | [.instances[]? | {id, host_id, node_name, error, status: .state, database_id: $database.id}
      + $evidence[.id]] as $instances
    | ($instances | map(select(.state.is_primary))) as $primaries
    | (.state == "failed" and listed($failed)) as $had_failed
    | [$primaries[] | . as $provider | $primaries[] | select(.node_name != $provider.node_name)
      | judge_subscription($provider; $had_failed)] as $subscriptions
    | [$instances[] | select(.state and (.state.is_primary | not)) | .node_name as $node
      | first($primaries[] | select(.node_name == $node)) as $primary | [judge_replica($primary)]] as $replicas

    | def judge_node:
        .name as $node | ($instances | map(select(.node_name == $node))) as $members
        | ($primaries | map(select(.node_name == $node))) as $own
        | if {id: "\($database.id):\($node)"} | listed($held) then
            problem("\($node) is held without a primary: run bash recover.sh, which says what it is waiting for")
          elif $members == [] and $had_failed then empty
          elif ($own | length) > 1 or ($own == [] and all($members[]; .state)) then
            problem("\($node) has \($own | length) primaries: check patronictl list on its hosts")
          elif $own == [] and any($members[]; .state) then unknown("no instance of \($node) that answers is a primary")
          elif .backup_config // $database.spec.backup_config then $own[] | judge_archiving
          else empty end;
      # Since Control Plane 0.11, a stopped instance makes its database degraded.
      def judge_status:
        if $had_failed then excused("the database had failed before the recovery")
        elif .state == "available" or (.state == "degraded" and any($instances[]; .state | not)) then
          .service_instances[]? | select(.state != "running")
          | problem("service \(.service_id) is \(.state): check its log on \(.host_id)")
        else problem("the database is \(.state): see GET /v1/databases/\(.id)/tasks") end;

    [judge_status, ($instances[] | if .state then judge_patroni else judge_silence($primaries != []) end),
      (.spec.nodes[] | judge_node), $replicas[][], $subscriptions[], ($primaries[] | judge_writability, judge_copies),
      ($gaps[] | judge_gap)] as $findings
    | (.spec.nodes | length) as $nodes
    | {
      id,
      primaries: ($primaries | length | ratio($nodes)),
      replicas: ($replicas | map(select(. == [])) | length | ratio([$database.spec.nodes[].host_ids[1:][]] | length)),
      replication: ($subscriptions | map(select(.kind == "proven")) | length | ratio($nodes * ($nodes - 1))),
      replicating: (if $nodes > 1 and ($primaries | length) == $nodes then $primaries | map({(.node_name): .id}) | add
        else null end),
      down: ($instances != [] and all($instances[]; .state | not) and any($findings[]; .kind == "problem")),
      problems: ($findings | texts("problem")),
      unknowns: ($findings | texts("unknown")),
      excuses: ($findings | texts("excused")),
      chores: [$primaries | select(length == $nodes) | list_unused_slots],
      is_final: any($findings[]; .is_final),
      new_repairs: [$findings[].repair | values]
    }' "$@"
}

# == close-wal-segment.sql

# Closes the current WAL segment, and returns its name.
# Writes: the rest of the segment
sql_close_wal_segment() {
  cat <<'SQL'
    SELECT to_jsonb(pg_walfile_name(pg_switch_wal() - 1))
SQL
}

# == format-database-table.jq

# Formats an array of rows, with one line for each thing that is left to do.
jq_format_database_table() {
  jq '
    # The status of a row of the final table.
    def status: if .problems != [] then "BROKEN" elif any(.unknowns[]?, .excuses[]?; .) then "NOT VERIFIED"
      elif .needs_repair then "REPAIR" else "ok" end;


    [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
      (.[] | (.problems + .unknowns + .notes) as $items
        | [.id, status, (.primaries, .replicas, .replication | . // "?"), $items[0] // "nothing"],
          ($items[1:][] | ["", "", "", "", "", .]))]
    | (transpose | map(map(length) | max + 2)) as $widths
    | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add' "$@"
}

# == is-archived.sql

# Whether the archiver has finished a segment and all earlier ones.
sql_is_archived() {
  fill_sql "$@" <<'SQL'
    SELECT to_jsonb(NOT EXISTS (
      SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND name <= :'segment' || '.ready'))
SQL
}

# == list-remarks.jq

# Reads the rows of the final table as an array, and prints what its `ok` does not say.
jq_list_remarks() {
  jq '
    # The status of a row of the final table.
    def status: if .problems != [] then "BROKEN" elif any(.unknowns[]?, .excuses[]?; .) then "NOT VERIFIED"
      elif .needs_repair then "REPAIR" else "ok" end;


    (.[] | "Database \(.id): \(.remarks[]?)"),
    (map(select(.replicating and status == "ok" and (.is_compared | not)).id) | select(. != [])
      | "Nothing shows a missed commit, so no rows were compared. To compare them, run: bash recover.sh --compare \(join(","))")' "$@"
}

# == merge-evidence.jq

# Merges an array of answers. A later answer replaces an earlier one. The first sync event and the first commits of a
# primary are kept as targets, because on a busy database the others never reach the newest.
jq_merge_evidence() {
  jq '
    reduce (.[] | to_entries[]) as {$key, $value} ({}; .[$key] += $value
      | .[$key].first_sync_event //= $value.sync_event
      | .[$key].first_commits //= (if $value.state.is_primary then $value.state.commits else null end))' "$@"
}

# == pair-replicas.jq

# Reads the evidence about $database, and prints a line for each replica: its primary, itself, and the commits of both.
jq_pair_replicas() {
  jq '
    . as $evidence | $database[0].instances // [] | map(. + $evidence[.id] | select(.state | objects))
    | group_by(.node_name)[]
    | first(.[] | select(.state.is_primary)) as $primary | .[] | select(.state.is_primary | not)
    | "\($primary.id) \(.id) \($primary.first_commits | tojson) \(.state.commits | tojson)"' "$@"
}

# == summarize-databases.jq

# Reads the rows of the final table as an array, and prints them in one line.
jq_summarize_databases() {
  jq '
    # The status of a row of the final table.
    def status: if .problems != [] then "BROKEN" elif any(.unknowns[]?, .excuses[]?; .) then "NOT VERIFIED"
      elif .needs_repair then "REPAIR" else "ok" end;


    (group_by(status) | map("\(if length > 3 then length else map(.id) | join(", ") end) \(.[0] | status)") | join("; "))
    + if any(.notes[]?) or any(status != "ok") then ". The table above says what is left" else "" end' "$@"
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
