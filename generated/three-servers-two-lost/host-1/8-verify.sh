#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-1/8-verify.sh: restart the servers, and verify every host, member and database
#
# Cluster acme. Run as root on host-1 (192.168.104.1), if that is the recovery host.
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# You can run this script again at any time to see what is left to do. It tests replication and archiving, even in a dry
# run: each primary sends a Spock sync event and closes a WAL segment. It compares the nodes' schemas, and reads no
# application table.
# It exits with 3 while a database needs your decision.
# If a promotion is unfinished, it starts databases/promote.sh.
# If a database node may have missed commits, it starts databases/repair.sh.
# Cannot be undone: finishing a pending promotion changes where the subscriptions of the promoted node resume.
#
# Options:
#   --apply   make the changes
#   --approve ID,ID   approve these choices of a repair plan
#   --accept ID,ID   accept that a database needs repair or is at risk; the table of databases shows the ID
#   --source-of-truth DB=NODE,...   for every table whose rows differ for no known reason, approve this node's version
#   --no-repair   compare rows and report the differences, but change no rows
#   --compare-for N   stop comparing a database after this many seconds (default: 600); the next run continues the comparison
#   --ask   ask on the terminal before changing rows
#   --skip-rows   in a dry run, read no application table
#   --compare DB,DB   compare all tables of these databases, even if no node has missed anything
#   --skip-verification DB,DB   list these databases as NOT VERIFIED, without asking their instances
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
#   preflight:
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @run_verification_query_round:15
#       psql SELECT pg_switch_wal()  (even in a dry run)  @run_verification_query_round:19
#       psql SELECT pg_log_standby_snapshot()  (a record in the WAL, even in a dry run)  [if a replica is still copying a slot]  @run_verification_query_round:24
#       docker service rm plan-recovery-query-<id>  [if the database has no instance on this host]  @remove_psql_service:7
#       docker service create --name plan-recovery-query-<id> ...  (for psql, until this script exits; even in a dry run)  [if the database has no instance on this host]  @create_psql_service:17
#       docker exec --interactive <container> sh -c ...  (puts the superuser's certificates into that service's memory)  [if the database has no instance on this host]  @install_superuser_certificates:6
#   restart_hosts:
#       docker service update --force ... ${SERVICE_OF[$host]}  (restarts it, and removes its start guard)  @restart_hosts:13
#   finish_recovery:
#       docker node update --label-rm plan.recovery <node>  @clear_recovery_in_progress:5
#   save_recovery_status_to_etcd:
#       etcdctl put plan-recovery/incident ...  @save_recovery_status_to_etcd:3
#   verify_databases:
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @run_verification_query_round:15
#       psql SELECT pg_switch_wal()  (even in a dry run)  @run_verification_query_round:19
#       psql SELECT pg_log_standby_snapshot()  (a record in the WAL, even in a dry run)  [if a replica is still copying a slot]  @run_verification_query_round:24
#       docker service rm plan-recovery-query-<id>  [if the database has no instance on this host]  @remove_psql_service:7
#       docker service create --name plan-recovery-query-<id> ...  (for psql, until this script exits; even in a dry run)  [if the database has no instance on this host]  @create_psql_service:17
#       docker exec --interactive <container> sh -c ...  (puts the superuser's certificates into that service's memory)  [if the database has no instance on this host]  @install_superuser_certificates:6
#   record_verification_result:
#       etcdctl put plan-recovery/incident ...  @save_recovery_status_to_etcd:3
#   ONLY ON RARER PATHS
#   preflight:
#       docker service rm plan-recovery-query-<database>  [rarely, if this host has neither an instance of the database nor its image]  @run_in_temporary_service:13
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if this host has neither an instance of the database nor its image]  @run_in_temporary_service:15
#   finish_recovery:
#       POST http://localhost/{networks,services}/create  (on Docker's socket, for each one that a database lacks)  [rarely, if phase 1 has created a new Swarm]  @create_swarm_object:6
#       docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>  [rarely, if phase 1 has created a new Swarm]  @update_service_node_constraints:11
#   verify_databases:
#       etcdctl put plan-recovery/warnings/<database>/<checksum>  [rarely, if rows may be missing]  @put_warnings_in_etcd:10
#       docker service rm plan-recovery-query-<database>  [rarely, if this host has neither an instance of the database nor its image]  @run_in_temporary_service:13
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if this host has neither an instance of the database nor its image]  @run_in_temporary_service:15
#       etcdctl del plan-recovery/repairs/<instance>  [rarely, if rows may be missing]  @run_verification_actions:11
#       etcdctl put plan-recovery/schemas/<database>  [rarely, if --approve is given]  @accept_schema_differences:6
#       etcdctl put plan-recovery/approvals/<database>  [rarely, if --approve is given]  [rarely, if an approved choice has been applied]  @record_approval_ids_as_applied:10
#       psql SELECT pg_terminate_backend(...)  (a Spock worker whose connection is dead; Spock starts a new one)  [rarely, if a subscription has not noticed that its provider was lost]  @restart_spock_apply_worker:9
#       etcdctl put plan-recovery/timelines/<node>/<timeline>  [rarely, if Patroni has failed over by itself]  @record_checked_timeline:6
#       etcdctl put plan-recovery/approvals/<database>  [rarely, if --accept is given, or an accepted finding is gone]  [rarely, if an approved choice has been applied]  @record_approval_ids_as_applied:10
#       etcdctl put plan-recovery/accepted/<database>  [rarely, if --accept is given, or an accepted finding is gone]  @save_accepted_findings:12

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
readonly SCRIPT='host-1/8-verify.sh'
readonly JOB='verify'
readonly PART='Verification'
readonly NEXT='take a backup now (see before/), and keep plan-recovery/ until you no longer need the old data'
readonly HOST='host-1'
declare ADDRESS='192.168.104.1'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-1'
readonly STACK_PATH='/data/pgedge/control-plane/plan-recovery/stack.yaml'
declare API_URL='http://192.168.104.1:3000'
readonly -a OTHER_SERVERS=('host-2' 'host-3')
declare PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
declare REJOIN_ADVICE='restore the credentials of host-1 from a backup archive'
readonly CLUSTER='acme'
readonly RUN_DIGEST='06c4b23ddce6'
readonly PLAN_FAMILY='4e87e8d7'
readonly STACK='control-plane'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly -a API_TLS=()
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a CLIENTS=()
readonly DESTROYED_HOSTS=''
readonly PLANNED_RETIREMENTS=''
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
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
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--approve']='ID,ID'
  ['--accept']='ID,ID'
  ['--source-of-truth']='DB=NODE,...'
  ['--no-repair']=''
  ['--compare-for']='N'
  ['--ask']=''
  ['--skip-rows']=''
  ['--compare']='DB,DB'
  ['--skip-verification']='DB,DB'
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a CHANGES=(
  'preflight|||  psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)'
  'preflight|||  psql SELECT pg_switch_wal()  (even in a dry run)'
  'preflight|||  psql SELECT pg_log_standby_snapshot()  (a record in the WAL, even in a dry run)  [if a replica is still copying a slot]'
  'preflight|||  docker service rm plan-recovery-query-<id>  [if the database has no instance on this host]'
  'preflight|||  docker service create --name plan-recovery-query-<id> ...  (for psql, until this script exits; even in a dry run)  [if the database has no instance on this host]'
  'preflight|||  docker exec --interactive <container> sh -c ...  (puts the superuser'\''s certificates into that service'\''s memory)  [if the database has no instance on this host]'
  'restart_hosts|||  docker service update --force ... %{SERVICE_OF[%{host}]}  (restarts it, and removes its start guard)'
  'finish_recovery|||  docker node update --label-rm plan.recovery <node>'
  'save_recovery_status_to_etcd|||  etcdctl put plan-recovery/incident ...'
  'verify_databases|||  psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)'
  'verify_databases|||  psql SELECT pg_switch_wal()  (even in a dry run)'
  'verify_databases|||  psql SELECT pg_log_standby_snapshot()  (a record in the WAL, even in a dry run)  [if a replica is still copying a slot]'
  'verify_databases|||  docker service rm plan-recovery-query-<id>  [if the database has no instance on this host]'
  'verify_databases|||  docker service create --name plan-recovery-query-<id> ...  (for psql, until this script exits; even in a dry run)  [if the database has no instance on this host]'
  'verify_databases|||  docker exec --interactive <container> sh -c ...  (puts the superuser'\''s certificates into that service'\''s memory)  [if the database has no instance on this host]'
  'record_verification_result|||  etcdctl put plan-recovery/incident ...'
  'preflight|||  docker service rm plan-recovery-query-<database>  [rarely, if this host has neither an instance of the database nor its image]'
  'preflight|||  docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if this host has neither an instance of the database nor its image]'
  'finish_recovery|||  POST http://localhost/{networks,services}/create  (on Docker'\''s socket, for each one that a database lacks)  [rarely, if phase 1 has created a new Swarm]'
  'finish_recovery|||  docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>  [rarely, if phase 1 has created a new Swarm]'
  'verify_databases|||  etcdctl put plan-recovery/warnings/<database>/<checksum>  [rarely, if rows may be missing]'
  'verify_databases|||  docker service rm plan-recovery-query-<database>  [rarely, if this host has neither an instance of the database nor its image]'
  'verify_databases|||  docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if this host has neither an instance of the database nor its image]'
  'verify_databases|||  etcdctl del plan-recovery/repairs/<instance>  [rarely, if rows may be missing]'
  'verify_databases|--approve||  etcdctl put plan-recovery/schemas/<database>  [rarely, if --approve is given]'
  'verify_databases|--approve||  etcdctl put plan-recovery/approvals/<database>  [rarely, if --approve is given]  [rarely, if an approved choice has been applied]'
  'verify_databases|||  psql SELECT pg_terminate_backend(...)  (a Spock worker whose connection is dead; Spock starts a new one)  [rarely, if a subscription has not noticed that its provider was lost]'
  'verify_databases|||  etcdctl put plan-recovery/timelines/<node>/<timeline>  [rarely, if Patroni has failed over by itself]'
  'verify_databases|||  etcdctl put plan-recovery/approvals/<database>  [rarely, if --accept is given, or an accepted finding is gone]  [rarely, if an approved choice has been applied]'
  'verify_databases|||  etcdctl put plan-recovery/accepted/<database>  [rarely, if --accept is given, or an accepted finding is gone]'
)
declare IRREVERSIBLE='finishing a pending promotion changes where the subscriptions of the promoted node resume.'

# ---- main: the preflight checks, then the steps.

preflight() {
  require_host_and_etcd_credentials
  require_restored_cluster
  load_host_records
  detect_new_client_addresses "${HOST_STATES}"
  load_voters
  require_valid_repair_options
  EXIT_HOOKS+=(stop_child_scripts)
  require_no_old_cluster
  require_no_etcd_at_old_addresses
  require_servers_rejoined
  require_healthy_voters
  require_working_swarm
  require_overlay_networking
  select_hosts_to_restart 'rolling'
  compute_stack_file_corrections
  schedule_restart_if_patroni_needs_it
  INCIDENT=$(get_recovery_status_from_etcd)
  if is_verified_without_pending_steps; then
    require_healthy_hosts
    exit_if_verification_is_current
  elif is_dry_run && ! may_read_rows; then # this is a dry run for recover.sh --status
    REPORTS=$(assess_databases)
    report_databases "${REPORTS}"
  fi
}

apply() {
  step '8.1 Record the current list of etcd voting members' record_voting_members
  local host
  for host in "${RESTARTS[@]}"; do step "8.1 Restart ${host}" restart_hosts "${host}"; done
  step '8.2, 8.4 Verify every host and every etcd member' verify_cluster
  # Mark the recovery as finished before the databases are verified. Otherwise, one broken database would leave the
  # whole recovery in progress.
  step '8.4 Record that the recovery is no longer in progress' finish_recovery
  # Rarely: the stack file has replaced nodes or former addresses
  if must_write_corrected_stack; then step '8.4 Write a corrected copy of the stack file' write_corrected_stack; fi
  # Rarely: a host has moved
  if is_inventory_update_unsaved; then
    step '8.4 Write the inventory with the new addresses' save_inventory_with_new_addresses
  fi
  step '8.4 Check how many servers can fail without losing quorum' report_cluster_state
  step '8.4 Record in etcd that every host has passed, so that new servers can join even if a database fails verification' \
    save_recovery_status_to_etcd checked
  step '8.3 Hand any unfinished promotion over to databases/promote.sh' resume_unfinished_promotions
  step '8.3 Make sure that every running Patroni knows all etcd members' wait_until_members_are_known
  step '8.3 Verify every database, with databases/repair.sh for any node that may have missed commits' verify_databases
  # Rarely: phase 1 has created a new Swarm
  if [[ -e plan-recovery/new-swarm ]]; then
    step '8.3 Record that the new Swarm has all of its database services' run rm -- plan-recovery/new-swarm
  fi
  step '8.4 Save the result of verification in etcd' record_verification_result
}

describe_effects() {
  local host
  for host in "${RESTARTS[@]}"; do
    announce_planned_effect "${host}" restarts 'restarts its Control Plane, one host at a time. Postgres keeps running'
  done
  announce_unfinished_promotions
  announce_planned_effect databases verified 'are verified. No row changes unless you confirm a plan for it'
}

# Schedules a restart of this host's Control Plane, by adding the host to RESTARTS. A restart makes Patroni reload an
# outdated list of etcd members. It is scheduled only if that is safe and quicker than waiting.
schedule_restart_if_patroni_needs_it() {
  local policy='rolling'
  if [[ "${policy}" == 'none' ]] || is_one_of "${HOST}" "${RESTARTS[@]}"; then return 0; fi
  if should_restart_for_patroni; then RESTARTS+=("${HOST}"); fi
}

record_verification_result() {
  local verdict
  verdict=$(format_verification_result)
  # Log the result first, and then save it in etcd. A rerun does nothing once the result is saved, so in the opposite
  # order an interruption would lose the log entry.
  record_event verified
  save_recovery_status_to_etcd "${verdict}"
  if [[ -d "${RUN_DIR}" ]]; then record_step_once "${JOB}"; fi
  exit_if_decision_is_needed "${verdict}"
}

# Exits with 3, as recover.sh does, if a database has findings that nobody has accepted. recover.sh itself goes on
# instead, because a host may still have to be replaced.
exit_if_decision_is_needed() {
  local verdict="$1"
  local undecided
  undecided=$(get_databases_awaiting_decision "${verdict}")
  if [[ -z "${undecided}" ]] || is_run_by_recover_sh; then return 0; fi
  info "The cluster is back, but ${undecided} still needs your decision. Do what the table above says."
  exit 3
}

# Prints the result of verification as one line to save in etcd: "verified HOST... repair:DATABASE...". Each DATABASE
# has the status REPAIR or AT RISK, and findings that the operator has yet to accept.
format_verification_result() {
  jq -sr --arg hosts "${REGISTERED_HOSTS//$'\n'/ }" \
    '["verified", $hosts, (sort_by(.id)[] | select(.acceptance_id) | "repair:\(.id)")] | join(" ")' \
    <<<"${REPORTS}"
}

# Succeeds if an earlier run has verified the cluster, and no restart or file update is left to do.
is_verified_without_pending_steps() {
  if ((${#RESTARTS[@]} > 0)) || must_write_corrected_stack; then return 1; fi
  if ! has_recorded_step "${JOB}" || is_inventory_update_unsaved || has_unpublished_warnings; then return 1; fi
  [[ -z "${INCIDENT}" ]] || is_cluster_verified "${INCIDENT}" # earlier releases saved no status in etcd
}

# Exits unless checking the databases again finds something to do, such as a new result to save, a Spock worker to
# restart, or rows to compare.
exit_if_verification_is_current() {
  local verdict
  REPORTS=$(assess_databases)
  if is_dry_run && may_read_rows; then compare_rows_where_needed preview; fi
  mark_accepted_findings preview
  verdict=$(format_verification_result)
  if has_requested_action '' "${REPORTS}" || ! has_same_items "${INCIDENT:-${verdict%% repair:*}}" "${verdict}"; then
    if is_dry_run; then report_databases "${REPORTS}"; fi
    return
  fi
  report_cluster_state
  report_databases "${REPORTS}"
  require_healthy_databases "${REPORTS}"
  exit_if_decision_is_needed "${verdict}"
  exit_already_done
}

# Exits unless the old cluster is down on every server outside the restored cluster. This check detects split brain.
require_no_old_cluster() {
  local found serving unknown
  found=$(probe_old_cluster "${VOTERS[*]}" 1.3)
  if [[ -z "${found}" ]]; then return 0; fi
  serving=$(select_servers_in_state serving <<<"${found}")
  unknown=$(select_servers_in_state unknown <<<"${found}")
  if [[ -n "${serving}" ]]; then
    die 78 "split brain: the old cluster is running on ${serving}" 'run bash recover.sh there now, or power them off'
  elif [[ -n "${unknown}" ]]; then
    die 75 "could not tell whether the old cluster is running on ${unknown}" \
      'run bash recover.sh there, or power it off; then run this script again'
  fi
}

# Exits unless every server that has not been removed is a voting member again.
require_servers_rejoined() {
  local host offer removed=''
  for host in "${HOSTS[@]}"; do
    if ! is_registered "${host}"; then
      removed+="${removed:+, }${host}"
    elif is_one_of "${host}" "${SERVERS[@]}" && ! is_one_of "${host}" "${VOTERS[@]}"; then
      offer=$(print_host_removal_advice "${host}" ". Only if you are sure that its disk is lost for good, run here: bash recover.sh --replace ${host}")
      die 78 "${host} has not rejoined" "on ${host}, run bash recover.sh${offer}"
    fi
  done
  if [[ -n "${removed}" ]]; then
    inform_once "A removed host must never start with its old data: ${removed}"
    advise 'To add such a host again, run bash recover.sh there'
  fi
}

verify_cluster() {
  require_healthy_voters
  require_healthy_hosts
}

# Exits unless every registered host is healthy.
require_healthy_hosts() {
  local -a registered
  mapfile -t registered <<<"${REGISTERED_HOSTS}"
  wait_for_healthy_hosts "${registered[@]}"
}

# Marks the recovery as finished, by removing the in-progress label from every Swarm node. Also recreates any missing
# database services if phase 1 has created a new Swarm.
finish_recovery() {
  clear_recovery_in_progress
  # Rarely: phase 1 has created a new Swarm
  if [[ -e plan-recovery/new-swarm ]]; then restore_database_services; fi
}

# Reports how many servers can fail without losing quorum, and which addresses or files are now outdated.
report_cluster_state() {
  report_fault_tolerance "${#VOTERS[@]}"
  report_changed_host_addresses
  warn_about_outdated_stack_file
}

# ---- functions

# #### Core ############################################################################################################

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
# State in plan-recovery/, on disk or in etcd: machine-id

# == credentials.sh

# Exits unless this machine is the host that the script is meant for, and has that host's etcd credentials. Exports the
# credentials for etcdctl.
require_host_and_etcd_credentials() {
  require_expected_host_and_tools
  require_commands 'etcdctl'
  require_own_etcd_credentials "${DATA_DIR}" "run this script on ${HOST}; on a new machine, run: bash recover.sh"
}

# Exits unless the etcd credentials in the data directory, or in an extracted backup, are this host's own. Exports the
# credentials for etcdctl.
require_own_etcd_credentials() {
  local directory="$1" fix="$2"
  local damage
  damage=$(describe_damaged_credentials "${directory}")
  if [[ -n "${damage}" ]]; then
    require_intact_ca_certificate "${directory}"
    die 78 "${damage}" "${fix}"
  elif ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" "${fix}"
  fi
  if [[ "${ETCDCTL_USER%%:*}" != "host-${HOST}" ]]; then
    die 78 "${directory} belongs to etcd user ${ETCDCTL_USER%%:*}, not host-${HOST}" \
      "run this script on ${HOST}, with its own data directory"
  fi
}

# == machine.sh

# Exits unless this machine is the host that the script is meant for, and has the tools that every script needs.
require_expected_host_and_tools() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_orchestrator_installed
  require_host_address
  require_machine_id
}

# Exits if this machine does not have the inventory's address for HOST, either on an interface or through NAT.
require_host_address() {
  local translation
  if has_interface_with_address "${ADDRESS}"; then return; fi
  if ! is_own_address "${ADDRESS}"; then
    translation=$(print_nat_advice "${ADDRESS}")
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of this machine's addresses (ip -o address). ${translation}"
  fi
  require_hairpin_nat
}

# Exits if /etc/machine-id differs from the inventory's ID for this host. A replacement machine passes in two cases: it
# has no etcd credentials yet, or record_machine_id has saved its ID.
require_machine_id() {
  local actual='missing' recorded='none'
  if [[ -z "${MACHINE_ID}" ]] || ! has_generated_config .; then return; fi
  if [[ -r /etc/machine-id ]]; then actual=$(</etc/machine-id); fi
  if [[ -r plan-recovery/machine-id ]]; then recorded=$(<plan-recovery/machine-id); fi
  if ! is_one_of "${actual}" "${MACHINE_ID}" "${recorded}"; then
    die 78 "this machine's ID is ${actual}, but the inventory has ${MACHINE_ID} for ${HOST}" \
      "run this script on ${HOST}; if this machine replaces ${HOST}, run: install -D /etc/machine-id ${DATA_DIR@Q}/plan-recovery/machine-id"
  fi
}

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, EXIT_HOOKS, HEARTBEAT_PID, IRREVERSIBLE, LAST_STATE, OPTIONS, PATH, PLAN_HEARTBEAT_FD,
#   PLAN_TERMINAL_RELAY, PLAN_VERIFIED_TOOLS, WAIT_FACTOR

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: ETCDCTL_ENDPOINTS, RECORDED, RECOVERY_ID, RUN_DIR
# State in $RUN_DIR: before, current, hold-promotions, old-logins, restore-plan.json, steps, undone
# State in plan-recovery/, on disk or in etcd: incident

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Exits unless etcd answers, accepts this host's certificate and password, and was restored with this bundle. Sets
# RECOVERY_ID and RUN_DIR from the ID that phase 4 has written to etcd.
require_restored_cluster() {
  local bundle finish="finish phases 1 to 4 first: on ${RECOVERY_HOST}, run bash recover.sh"
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  if ! is_listening "${RECOVERY_ETCD}"; then die 75 "etcd at ${RECOVERY_ETCD} does not answer" "${finish}"; fi
  if ! { RECOVERY_ID=$(get_recovery_id_from_etcd); } 2>"${SCRATCH}/error"; then
    require_no_login_or_tls_error "$(<"${SCRATCH}/error")"
    die 75 "etcd at ${RECOVERY_ETCD} does not answer" "run this script again in a minute, or ${finish}"
  fi
  if is_recovery_of_other_bundle "${RECOVERY_ID}"; then
    bundle=$(describe_bundle_of_recovery "${RECOVERY_ID}")
    finish="to continue its latest recovery, use ${bundle}. For a new recovery, ${finish}"
  fi
  if ! is_recovery_of_this_bundle "${RECOVERY_ID}"; then
    die 78 "the cluster at ${RECOVERY_ETCD} was not restored with this bundle" \
      "${finish}. If another server is the recovery host, run recover.sh there. If quorum was never lost, just start the hosts that are down"
  fi
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  require_matching_recovery_number
}

# Exits if --incident names a different recovery than the one in RUN_DIR.
require_matching_recovery_number() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# ==== 1. Base =========================================================================================================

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

# Stops the child scripts and waits for them, so that no child makes a change after this script has exited.
# Trusted: it signals only processes that this script has started.
stop_child_scripts() {
  local pid_file pid
  for pid_file in "${SHARED_SCRATCH}"/child-script.*; do
    if ! read -r pid <"${pid_file}" || ! kill "${pid}"; then continue; fi
    wait_for_process "${DEADLINE_FRESH}" "${pid}" || continue
  done
}

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.

# == find-old-cluster.jq

# Finds the servers that still run the old cluster. Prints `HOST serving` if a server's etcd has a leader,
# and `HOST unknown` if it may have one. $voters lists the voting members of the restored cluster. The input
# has one line for each other server, from describe_server.
jq_find_old_cluster() {
  jq '
    # The rule that decides whether quorum is lost, for phases 1 to 4 and triage.sh.
    # watch.sh has its own version of the rule, and tests check that the two agree.
    # The input lists every server as {id, state, voters}. `state` is a result of probe_server, or `startable` for a
    # stopped member with intact data. `voters` is the list of voting members that the server reports, or null.
    # Decides: whether etcd may be restored.

    # Returns how many members of the input list make a majority.
    def quorum_size: length / 2 | floor + 1;
    # Returns the IDs of the servers that are in any of the given states.
    def ids_in(states): map(select(.state | IN(states)).id);

    # Returns each server'\''s list of voting members, because the servers can disagree. If no server reports a list,
    # returns the inventory'\''s servers as the only list.
    def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
    # Returns the voting members that are not in the inventory.
    def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

    # Counts the voting members that can run. If the servers report different member lists, this uses the list
    # with the best chance of a majority. A majority in any one list means that quorum is not lost.
    def count_voters:
      ids_in("running", "startable") as $can_run
      | reported_voter_lists
      | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
        | .missing = .required - (.available | length))
      | min_by(.missing);

    # Decides whether quorum is lost. Returns the `verdict`, and in `hosts` the servers that it is based on.
    # The verdict is `lost` only if all of these are true:
    # - No server reports a leader, and no server'\''s state is `unknown`.
    # - Every voting member is in the inventory.
    # - Too few members can run to elect a leader.
    def assess_quorum:
      count_voters as $count
      | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
        elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
        elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
        elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
        else {verdict: "lost", hosts: $count.available} end
      | . + ($count | {required, missing,
          tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});
    # The rule that detects split brain, for triage.sh, recover.sh, promotions and verification. Include
    # quorum-rule.jq first. The input is that file'\''s list of servers, with two optional fields: `clusterId`
    # (etcd'\''s cluster ID), and `reportsNoLeader` (the server has said that it has no leader).
    # Decides: whether a second cluster is running.

    # Looks for a second etcd cluster besides $cluster. Returns the outside servers that have a leader
    # (`serving`) or may have one (`unknown`). A server is outside if it has another cluster ID, or is missing
    # from $cluster.members. Both tests are needed, because --force-new-cluster keeps the cluster ID.
    # A server that answers only on its peer port may just be slow to show its leader. So it counts as `unknown`
    # if a majority of its voting members is up.
    def find_other_cluster($cluster):
      map(select((.clusterId and $cluster.clusterId and .clusterId != $cluster.clusterId)
        or ($cluster.members and (.id | IN($cluster.members[]) | not))))
      | ids_in("serving", "running", "unknown") as $up
      | def has_majority: (.voters - (.voters - $up) | length) >= (.voters | quorum_size);
        def may_have_leader: .state == "unknown" or (.state == "running" and (.reportsNoLeader | not) and has_majority);
      {serving: ids_in("serving"), unknown: map(select(may_have_leader).id)};
    [inputs | split(" ") as [$id, $state, $_, $reported, $has_leader]
      | {$id, $state, voters: (($reported // "") / ","), reportsNoLeader: ($has_leader == "no")}]
    | find_other_cluster({members: [$voters | splits("[ ,\n]")]}) | to_entries[] | "\(.value[]) \(.key)"' "$@"
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at a different address from the one in the inventory. The variables that contain addresses are
# rewritten when a script starts, so all other functions, and the dry run's list of changes, use the current address.
#
# Sets: FORMER_ADDRESS_OF, SAVED_ADDRESS_CHANGES
# State in plan-recovery/, on disk or in etcd: addresses, inventory.json

# == former-addresses.sh
# Finds etcd members and certificates that still use a host's old IP address after that address has changed.

# Exits unless etcd has stopped at each moved server's old IP address. A machine at the old address could still be
# running the old cluster. The other checks would miss that machine, because they probe only the new address.
require_no_etcd_at_old_addresses() {
  local seconds="${1:-1.3}" # allows for one lost packet
  local host former url listening fix
  local -A host_at=()
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}"
    if ! is_one_of "${host}" "${SERVERS[@]}" || has_interface_with_address "${former}"; then continue; fi
    url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${former}")
    host_at["${url}"]="${host}"
  done
  if ((${#host_at[@]} == 0)); then return 0; fi
  listening=$(get_listening_endpoints "${seconds}" "${!host_at[@]}")
  if [[ -n "${listening}" ]]; then
    host="${host_at["${listening%%$'\n'*}"]}" former="${FORMER_ADDRESS_OF["${host}"]}"
    fix="power that machine off, then run this script again. Only if that machine is not part of this cluster, leave it on, and run: ip route add unreachable ${former}"
    if [[ "${host}" == "${HOST}" ]]; then
      fix="first check that this address belongs to another machine. $(print_nat_advice "${former}"), and leave out --address. Otherwise ${fix}"
    fi
    die 78 "etcd is listening at ${former}, the former address of ${host}, which risks split brain" "${fix}"
  fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: HOST_RECORDS, HOST_STATES, REGISTERED_HOSTS, VOTERS

# == voters.sh

# Exits unless every voting member is healthy.
require_healthy_voters() {
  if ! poll_until "${DEADLINE_API}" 'every voting member to be healthy' healthy probe_etcd_health "${VOTERS[@]}"; then
    die_timed_out "${LAST_STATE}" \
      'if that host is down, start it, or see one-server-down.md. If it is up, run triage.sh there. Then run this script again'
  fi
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# Sets: CORRECTED_STACK, PINS, RESTARTS
# State in $RUN_DIR: pins, restarted, restarting

# == force-new-cluster.sh

# Exits unless the Swarm has a leader and a majority of its managers. Without a working Swarm, the Control Plane cannot
# update a database.
require_working_swarm() {
  if has_started_restored_cluster && has_too_few_managers; then
    die 75 'the Swarm has lost its quorum again' \
      'start its other managers, or wait a minute and run recover.sh again, which will force a new Swarm cluster'
  fi
  require_swarm_leader
}

# ==== 4. Service ======================================================================================================

# == swarm/docker.sh

# Exits unless the Swarm has a leader.
require_swarm_leader() {
  if poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader; then return 0; fi
  if [[ "${LAST_STATE}" != 'none' ]]; then
    die 75 'could not ask Docker whether the Swarm has a leader' 'correct the error above, then run this script again'
  fi
  die_timed_out 'the Swarm has no leader, or Docker does not answer' \
    'start its other managers or, if they are lost, run: docker swarm init --force-new-cluster; then run this script again'
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in $RUN_DIR: source
# State in plan-recovery/, on disk or in etcd: incident, inventory.json, restore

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

# ==== 16. Verification ================================================================================================
# Queries every instance to check that each database is healthy, replicates, and is ready for the next failure. Prints the
# result as a table with one status for each database.
#
# Sets: OPTIONS, REPORTS
# State in $RUN_DIR: failed-before, restarted, voters
# State in plan-recovery/, on disk or in etcd: accepted, baselines, log, repairs, schemas

# == verification.sh
# Gathers the facts about each database, applies the verification rules to them, and acts on the resulting reports.

# Verifies every database. Prints the table of results, and exits if a database is broken or could not be verified.
verify_databases() {
  examine_and_report_databases
  require_healthy_databases "${REPORTS}"
}

# Sets REPORTS to the reports of the given databases, or of all, after doing what they ask for. Prints their table.
examine_and_report_databases() {
  local chosen="${1:-}"
  publish_local_warnings
  REPORTS=$(assess_databases "${chosen}")
  run_verification_actions "${REPORTS}"
  if has_requested_action restart "${REPORTS}"; then
    REPORTS=$(assess_databases "${chosen}")
    run_verification_actions "${REPORTS}"
  fi
  compare_rows_where_needed apply
  record_compared_failovers
  mark_accepted_findings apply
  save_changed_acceptances
  report_databases "${REPORTS}"
}

# Checks each database, and prints a JSON report with its status and problems. If the restored etcd data may be out of
# date, also reports the databases that are deployed but missing from that data.
assess_databases() {
  local chosen="${1:-}"
  local unknown database advice
  wait_for "${DEADLINE_FRESH}" 'the list of databases' 'check the Control Plane log' '.*' list_databases 2>/dev/null
  chosen="${chosen:-${LAST_STATE}}"
  if [[ -n "${chosen}" ]]; then check_databases_until_stable "${chosen}" verdict "${DEADLINE_FRESH}"; fi
  may_have_missed_changes || return 0
  unknown=$(list_unknown_databases) || die 75 'could not list the deployed databases' 'run this script again'
  for database in ${unknown}; do
    advice=$(describe_unknown_database "${database}")
    jq -n --arg id "${database}" --arg advice "${advice}" '{$id, blocker: "not in backup", $advice}' \
      | jq_assess_database -sc
  done
}

# Checks each database until its result is stable, or until the time limit, and then prints its report. One check is not
# enough, because instances may still be starting or catching up. The argument `purpose` is `verdict` for the final
# verification, or `opening` for the check before a new node is opened to clients.
check_databases_until_stable() {
  local pending="$1" purpose="$2" limit="$3"
  local records remaining deadline members early_reports reports=''
  local -a bulky=(/resource_state/ plan-recovery/baselines/)
  if [[ "${pending}" != *[[:space:]]* ]]; then bulky=("${bulky[@]/%/${pending}}"); fi
  records=$(read_etcd_database_state "${bulky[@]}")
  remaining=$(get_seconds_until_leases_expire "${records}")
  narrate "Checking database ${pending//[[:space:]]/, }"
  if ((remaining > 0)); then
    deadline=$(($(get_uptime) + remaining))
    early_reports=$(inspect_databases "${pending}" "${purpose}" "${records}" '')
    wait_for_patroni_leases_to_expire "${deadline}"
    members=$(list_patroni_members "${records}")
    records=$(read_etcd_database_state "${bulky[@]}")
    early_reports=$(filter_still_valid_reports "${early_reports}" "${members}" "${records}")
    pending=$(jq -nr --arg all "${pending}" '([$all | scan("\\S+")] - [inputs.id])[]' <<<"${early_reports}")
    if [[ -n "${early_reports}" ]]; then echo "${early_reports}"; fi
    if [[ -z "${pending}" ]]; then return 0; fi
  fi
  deadline=$(get_deadline "${limit}")
  while true; do
    reports=$(inspect_databases "${pending}" "${purpose}" "${records}" "${reports}")
    pending=$(jq -r 'select(.is_settled | not).id' <<<"${reports}")
    if [[ -z "${pending}" ]] || ! is_before_deadline "${deadline}"; then break; fi
    jq -c 'select(.is_settled)' <<<"${reports}"
    info "Waiting for the instances and subscriptions of ${pending//$'\n'/, }"
    sleep 5
    records=$(read_etcd_database_state "${bulky[@]}")
  done
  echo "${reports}"
}

# Checks each database once, and prints its report. The argument `records` has the etcd keys that the checks need. The
# argument `earlier` has the reports of the previous attempt.
inspect_databases() {
  local chosen="$1" purpose="$2" records="$3" earlier="$4"
  local voters unknown_for restart context batch failed='' source=''
  voters=$(list_voting_members) || die_etcd_unreadable
  unknown_for=$(get_seconds_until_members_are_known "${voters}" "${records}")
  restart=$(describe_how_to_restart_instance INSTANCE)
  if has_recovery_file failed-before; then failed=$(<"${RUN_DIR}/failed-before"); fi
  if has_recorded_step from-backup; then source='backup'; fi
  cache_instance_credentials "${records}"
  context=$(jq_build_context -c --arg purpose "${purpose}" --arg host "${HOST}" --arg data_dir "${DATA_DIR}" \
    --arg voters "${voters}" --arg restart "${restart}" --arg source "${source}" \
    --argjson unknown_for "${unknown_for}" --rawfile failed /dev/fd/4 --arg approved "${OPTIONS[--approve]:-}" \
    --arg compared "${OPTIONS[--compare]:-},${OPTIONS['--source-of-truth']:-}" \
    --arg skips_rows "${OPTIONS['--skip-rows']:-}" 4<<<"${failed}" <<<"${records}")
  tr ' ' '\n' <<<"${chosen}" | paste -d ' ' - - - - | while read -r batch; do # four at a time
    query_each_in_parallel "${batch}" inspect_database "${context} ${earlier}"
  done
}

# Checks one database, and prints its report. If the check itself fails, the report says so.
inspect_database() {
  local context="$1" database="$2"
  local facts='' report
  if facts=$(gather_database_facts "${database}" "${context}") && report=$(jq_assess_database -sc <<<"${facts}") \
    && [[ -n "${report}" ]]; then
    echo "${report}"
  else
    log "Could not inspect database ${database}. The facts so far: ${facts//$'\n'/ }"
    jq_assess_database -sc <<<"{\"id\": \"${database}\", \"blocker\": \"failed\"}"
  fi
}

# Does what the verification reports ask for, such as saving a warning or restarting a Spock worker.
run_verification_actions() {
  local reports="$1"
  local actions database action argument
  actions=$(jq -r '"\(.id) \(.actions[])"' <<<"${reports}")
  while read -r database action argument; do
    case "${action}" in
      note) save_missing_rows_warning "${database}" "${argument}" ;;
      forget) # another host's warning about missing rows is now saved with its time, so delete the original
        # Rarely: rows may be missing
        # Change: etcdctl del plan-recovery/repairs/<instance>
        run etcdctl_timed del "plan-recovery/repairs/${argument}"
        ;;
      approve)
        # Rarely: --approve
        accept_schema_differences "${database}" "${argument}"
        ;;
      restart)
        # Rarely: a subscription has not noticed that its provider was lost
        restart_spock_apply_worker "${database}" "${argument}"
        ;;
      *) ;; # `compare` and `accept` have later steps of their own
    esac </dev/null
  done <<<"${actions}"
}

# Runs the repair script for each database whose verification report asks for a row comparison. Then updates that report
# in REPORTS with the result. The argument `mode` is `apply`, or `preview` for a dry run.
# Trusted: repair.sh changes a row only if the operator has approved that plan.
compare_rows_where_needed() {
  local mode="$1"
  local to_compare database status failovers outcome report others
  local -a arguments=()
  if [[ "${mode}" == 'apply' ]]; then arguments=(--apply); fi
  to_compare=$(jq -r 'select(any(.actions[]; . == "compare")).id' <<<"${REPORTS}")
  for database in ${to_compare}; do
    status=0
    failovers=$(jq -r --arg id "${database}" 'select(.id == $id).failovers[]' <<<"${REPORTS}")
    if [[ -n "${failovers}" ]]; then request_comparison_after_failover "${database}"; fi
    # When: a node may have missed commits
    run_repair_script "${database}" "${arguments[@]}" || status=$?
    if ((status == 64)); then exit "${status}"; fi
    outcome=$(get_comparison_result "${database}" | jq -c --arg mode "${mode}" --argjson status "${status}" \
      '{verdict: {run, notes, findings, remarks, is_unfinished, tables,
        choices: [.plan_id, .questions[]?.choices[]?.id | values],
        undecided: [.questions[]? | "\(.table) \(.rows)"]}, comparison: {$mode, $status}}')
    if [[ "${mode}" == 'apply' ]]; then # the repair script may have saved a warning
      outcome+=$(get_missing_rows_warnings "${database}" | jq -Rnc '{notes: [inputs], remote_notes: {}}')
    fi
    report=$(jq --arg id "${database}" 'select(.id == $id or .id == null) | ., (select(.id) | {earlier_run: .verdict.run})' \
      <<<"${REPORTS} ${outcome}" | jq_assess_database -sc)
    others=$(jq -c --arg id "${database}" 'select(.id != $id)' <<<"${REPORTS}")
    REPORTS="${others:+${others}$'\n'}${report}"
  done
}

# Records Patroni's failovers as checked, so that the same failover never triggers a second comparison. Applies only to
# databases whose tables have all been compared. Any differing rows stay listed in the comparison's saved result.
record_compared_failovers() {
  local keys key
  keys=$(jq -r 'select(.comparison and all(.findings[]; .status != "unknown")).failovers[]' <<<"${REPORTS}")
  # Rarely: Patroni has failed over by itself
  for key in ${keys}; do record_checked_timeline "${key}"; done
}

# == observation.sh
# Gathers the facts about a database, without judging them. The API provides the list of instances that should exist,
# but the evidence of their health comes from querying Postgres.

# Collects the facts that verification needs about a database, from the API and from every instance. Prints several JSON
# objects, which jq_assess_database merges. The argument `context` is JSON from inspect_databases, with the etcd keys
# and command-line options that apply to all databases.
gather_database_facts() {
  local database="$1" context="$2"
  local description selection name saved_metadata facts round answers='' bulk notes silent
  if ! description=$(get_database "${database}"); then
    echo "{\"id\": \"${database}\", \"blocker\": \"unreadable\"}"
    return
  fi
  notes=$(get_local_warnings "${database}") || return
  selection=$(jq_select_facts -nrc --arg notes "${notes}" --arg planned_retirements "${PLANNED_RETIREMENTS}" \
    <<<"${description} ${context}") || return
  { read -r name && read -r saved_metadata && read -r facts; } <<<"${selection}"
  # --skip-verification applies only to the final verification, not to the check before a new node is opened to clients.
  if is_listed "${database}" "${OPTIONS['--skip-verification']:-}" && is_true '.run.purpose == "verdict"' <<<"${facts}"; then
    echo "${facts}" '{"blocker": "skipped"}'
    return
  elif ! can_query_database - <<<"${description}"; then
    echo "${facts}" '{"blocker": "elsewhere"}'
    return
  fi

  for round in states probes arrivals; do
    answers+=$(run_verification_query_round "${database}" "${name}" "${round}" "${facts} ${answers}") || return
  done
  saved_metadata=$(base64 -d <<<"${saved_metadata}" | gzip -cdf) || return
  selection=$(jq_merge_answers -nc <<<"${saved_metadata:-null} ${facts} ${answers}") || return
  { read -r facts && read -r bulk; } <<<"${selection}"
  echo "${facts}"
  compare_node_metadata_and_schemas "${database}" "${bulk}" || return
  silent=$(jq -r '.instances[] | select(.state | not).id' <<<"${facts}") || return
  if [[ -n "${silent}" ]]; then diagnose_unresponsive_instances "${database}" "${silent}"; fi
}

# Runs one of verification's three rounds of queries on a database's instances, and prints the results. The argument
# `known` has the facts and results so far, from which jq_list_questions chooses the queries.
run_verification_query_round() {
  local database="$1" database_name="$2" round="$3" known="$4"
  local listing instances subject argument age sql rejections
  local -a questions=()
  listing=$(jq_list_questions -nr --arg round "${round}" <<<"${known}") || return
  while read -r instances subject argument; do
    case "${subject}" in
      state) sql="${SQL_INSTANCE_STATE}" ;;
      readiness) sql="${SQL_INSTANCE_READINESS}" ;;
      spock) sql="${SQL_REPLICATION_METADATA}" ;;
      progress | received) sql="${SQL_PROGRESS}" ;;
      sync_event)
        # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
        sql="${SQL_SYNC_EVENT}"
        ;;
      segment)
        # Change: psql SELECT pg_switch_wal() (even in a dry run)
        sql="${SQL_CLOSE_WAL_SEGMENT}"
        ;;
      snapshot)
        # When: a replica is still copying a slot
        # Change: psql SELECT pg_log_standby_snapshot() (a record in the WAL, even in a dry run)
        sql="${SQL_LOG_STANDBY_SNAPSHOT}"
        ;;
      open_transactions) sql="${SQL_LIST_OPEN_TRANSACTIONS}" ;;
      contains:*) sql=$(sql_has_commits commits="${argument}") || return ;;
      archived) sql=$(sql_is_archived segment="${argument}") || return ;;
      irregularities)
        age=$(get_incident_age) || return # recomputed, because Postgres subtracts it from its current time
        sql=$(sql_find_irregularities incident_age="${age}" checked="${argument}") || return
        ;;
      schema) sql="${SQL_DESCRIBE_SCHEMA}" ;;
      *) continue ;;
    esac
    questions+=("${instances}" "${subject}" "${sql}")
  done <<<"${listing}"
  ask_instances 60 "${database}" "${database_name}" "${questions[@]}" || return
  rejections=$(list_rejections "${database}") || return
  if [[ -n "${rejections}" ]]; then jq -Rc '{(split(" ")[0]): {rejection: .}}' <<<"${rejections}"; fi
}

# ==== 10. Databases ===================================================================================================

# == sync-event.sql

# Writes a Spock sync event, a marker without user data that is sent to every subscriber, and returns its WAL position.
# Writes: a message in the WAL
IFS= read -rd '' SQL_SYNC_EVENT <<'SQL' || true
    /* writes */
    SELECT spock.sync_event() - '0/0'
SQL

# ==== 16. Verification ================================================================================================

# == close-wal-segment.sql

# Switches to a new WAL segment, and returns the name of the finished one, which can now be archived.
# Writes: the rest of the segment
IFS= read -rd '' SQL_CLOSE_WAL_SEGMENT <<'SQL' || true
    /* writes */
    SELECT to_jsonb(pg_walfile_name(pg_switch_wal() - 1))
SQL

# == log-standby-snapshot.sql

# Logs a standby snapshot on a primary. A replica's copy of a logical slot becomes usable only after the primary's slot
# has advanced, and on an idle primary the slot cannot advance without this WAL record.
# Writes: a record in the WAL
IFS= read -rd '' SQL_LOG_STANDBY_SNAPSHOT <<'SQL' || true
    /* writes */
    DO $$ BEGIN
      IF to_regproc('pg_log_standby_snapshot') IS NOT NULL THEN PERFORM pg_log_standby_snapshot(); END IF;
    END $$
SQL

# ==== 10. Databases ===================================================================================================

# == postgres.sh
# Runs SQL on the Postgres instances of a database.

# Runs statements in one session on an instance. The arguments are a time limit, a database id, the instance, and the
# database's name in Postgres. The compiler begins each SQL file that has a `Writes:` comment with /* writes */.
# Trusted: Postgres refuses to write unless a statement has that mark, which only the core may use.
query_with_timeout() {
  local settings="${SQL_CONFIGURE_SESSION}" statements=("${@:5}")
  if [[ "${statements[*]}" != *'/* writes */'* ]]; then settings+='SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY'; fi
  run_psql "${@:1:4}" "${settings}" "${statements[@]}"
}

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

# Runs queries in one psql session on an instance, which may be on any host, and prints their results. The superuser may
# only connect from the database's own network, so psql runs there with an instance's certificate, as Spock does.
# Changes for its caller: whatever the statements change.
run_psql() {
  local seconds="$1" database="$2" instance="$3" database_name="$4"
  local container connection sql status=0
  local -a psql_command
  connection=$(get_connection_string "${database}" "${instance}") || return
  container=$(get_psql_container "${database}" "${instance}") || return
  psql_command=(env "PGDATABASE=${database_name}" psql -XAtwq -d "${connection}")
  for sql in "${@:5}"; do psql_command+=(-c "${sql}"); done
  if [[ -n "${container}" ]]; then
    with_timeout "${seconds}" 'docker' exec "${container}" "${psql_command[@]}" || status=$?
  else
    # Rarely: this host has neither an instance of the database nor its image
    run_in_temporary_service "${seconds}" "${database}" "${instance}" "${psql_command[@]}" || status=$?
  fi
  if ((status != 0)); then : >"${SCRATCH}/client.${database}"; fi
  return "${status}"
}

# == swarm/client-containers.sh
# Finds or starts a container in which to run psql. Postgres admits its superuser only from the database's own overlay
# network, and only Swarm services can attach to that network.

# Prints a container on this host in which psql can reach the database, or nothing if none can be started. Swarm may
# replace the container at any time, so the result is cached for only a few seconds, or until a query fails.
# Trusted: it starts only an idle container, which is removed when the script exits.
get_psql_container() (
  local database="$1" instance="$2"
  local file="${SCRATCH}/client.${database}" lock expiry container
  exec {lock}>>"${file}"
  flock "${lock}" || return # several instances are queried in parallel
  if ! read -r expiry container <"${file}" || ! is_before_deadline "${expiry}"; then
    container=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
      --filter "label=pgedge.database.id=${database}" | sed -n 1p) || return
    # When: the database has no instance on this host
    if [[ -z "${container}" ]]; then container=$(ensure_psql_service "${database}" "${instance}") || return; fi
    expiry=$(($(get_uptime) + 5)) || return
    echo "${expiry} ${container}" >"${file}"
  fi
  echo "${container}"
)

# Prints the container of a helper Swarm service in which this script can run psql. Starts the service if necessary, and
# removes it when this script exits. After one failed start, later calls print nothing and do not try again.
ensure_psql_service() {
  local database="$1" instance="$2"
  local client_file="${SHARED_SCRATCH}/client-service.${database}" service container
  : >>"${client_file}"
  if [[ "$(<"${client_file}")" == 'failed' ]]; then return 0; fi
  service=$(get_psql_service_name "${database}") || return
  container=$(find_service_container "${service}") || return
  if [[ -z "${container}" || "${container}" != "$(<"${client_file}")" ]]; then
    container=$(start_psql_container "${database}" "${instance}" "${service}" "${container}") || container=''
    echo "${container:-failed}" >"${client_file}"
  fi
  echo "${container}"
}

# Starts an idle container for psql, installs the superuser's certificates in it, and prints its id. An existing
# container is reused: the parent script may have started it, or a killed run may have left it behind.
start_psql_container() {
  local database="$1" instance="$2" service="$3" container="$4"
  if [[ -z "${container}" ]] || ! is_step_of_another_script; then
    : >"${SHARED_SCRATCH}/own-client-service.${database}"
    add_exit_hook remove_own_psql_services
  fi
  if [[ -z "${container}" ]]; then
    create_psql_service "${database}" "${service}" || return
    poll_until "${DEADLINE_SWARM}" "a connection to database ${database}" 'container .+|Failed|Rejected' \
      probe_psql_service "${service}" && [[ "${LAST_STATE}" == container* ]] || return
    container="${LAST_STATE#container }"
  fi
  install_superuser_certificates "${database}" "${instance}" "${container}" && echo "${container}"
}

install_superuser_certificates() {
  local database="$1" instance="$2" container="$3"
  local files
  files=$(get_instance_credentials "${database}" "${instance}" | awk '{ print $7, $4; print $8, $5; print $9, $6 }') || return
  # shellcheck disable=SC2016  # for the container's shell
  # Change: docker exec --interactive <container> sh -c ... (puts the superuser's certificates into that service's memory)
  docker_once exec --interactive "${container}" sh -c 'umask 077; while read -r to data; do
    mkdir -p "${to%/*}" && echo "$data" | base64 -d >"$to" || exit; done' <<<"${files}"
}

# Creates the idle Swarm service in which this script runs psql. The service names its image by ID instead of by tag.
# For a tag, Swarm would contact the registry, which would delay the recovery if the registry is unreachable.
create_psql_service() {
  local database="$1" service="$2"
  local option_lines image node
  local -a options
  option_lines=$(inspect_postgres_service "pgedge.database.id=${database}" \
    | jq -r '.[0].Spec.TaskTemplate | "--network=\(.Networks[].Target)", .ContainerSpec.Image') || return
  mapfile -t options <<<"${option_lines}"
  if ! image=$(docker_once image inspect --format '{{.Id}}' "${options[-1]}"); then
    warn "queries of database ${database} are slow, because ${HOST} lacks its image. Run here: docker pull ${options[-1]}"
    return 1
  fi
  options[-1]="${image}"
  node=$(docker_retry info --format '{{json .}}' | jq -r .Swarm.NodeID) || return
  remove_psql_service "${database}" || return # a killed script may have left the service, without a container
  # Change: docker service create --name plan-recovery-query-<id> ... (for psql, until this script exits; even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --stop-signal KILL --constraint "node.id==${node}" \
    --mount type=tmpfs,target=/opt/pgedge/certificates,tmpfs-mode=1777 --entrypoint sleep "${options[@]}" 2d >/dev/null
}

# Removes the idle Swarm service in which this script runs psql. Docker cannot remove the database's network while that
# service is attached to it.
remove_psql_service() {
  local database="$1"
  local service
  service=$(get_psql_service_name "${database}") || return
  # Change: docker service rm plan-recovery-query-<id>
  docker_once service rm "${service}" >/dev/null 2>&1 || true
}

# Removes this script's helper Swarm services for psql. A service that the calling script started is left to that
# script.
# Trusted: it removes only the idle containers that this script has started.
remove_own_psql_services() {
  local file
  for file in "${SCRATCH}"/own-client-service.*; do remove_psql_service "${file##*.}" || return; done
}

# ==== 16. Verification ================================================================================================

# == assess-database.jq

# Applies the verification rules to the facts about a database, without running any query. The input is an array of
# objects, which are merged. Prints the database's report, which is the facts plus these fields:
#   findings, status   what is wrong, and the database's verdict
#   actions            what the script does about the findings with --apply
#   is_settled         false if waiting and checking again could change the result
#   failovers          the Patroni failovers that may have skipped commits, and so require a comparison of all tables
jq_assess_database() {
  jq '
    # Lists a database'\''s recent failovers that still need a check for skipped commits. When Patroni fails over
    # by itself, a subscriber can skip the new primary'\''s first commits. The replication positions soon hide
    # that.
    # Failovers are found from timelines: each promotion begins one, and Patroni records its leader.
    #   The same leader as in the previous timeline: it has only restarted, and has kept its own slots.
    #   A different or unknown leader: this counts as a failover.
    # Patroni records no leader for timeline 1. That leader is the one instance that was not created as a copy.
    def list_unchecked_failovers($primaries):
      [. as $db | $primaries[] | . as $primary | $db.nodes[.node] as $node
        | ({"1": (select(.irregularities.is_copy == false).id // null)} + $node.leaders
          + {"\(.state.timeline)": .id}) as $leaders
        | .irregularities.timelines[]? | $leaders["\(.timeline)"] as $leader
        | select($leader == null or $leader != $leaders["\(.timeline - 1)"])
        | select(IN(.history; $node.checked_timelines[]?) | not)
        | {node: $primary.node, key: "\($db.id):\($primary.node)/\(.history)"}];
    # The rules that decide each database'\''s status in the final table. A rule has five arguments: its name, the
    # resulting status, its condition, the cause, and the remedy. Within first(...), only the first rule that
    # applies is reported.
    # A rule can add these fields to its finding:
    #   is_final   report the finding at once, because waiting cannot fix the fault, and might hide it
    #   settles    wait and check again, because the fault may clear by itself. This is the default for faults
    #              of instances and replication that lack is_final
    #   note       a warning that rows may be missing even after the remedy. Once saved, it makes verification
    #              compare all tables
    #   about      the affected objects, such as a slot. An operator who accepts the finding accepts it only for
    #              these objects
    #   action     what the script does about the finding with --apply
    # Decides: the verdict on a database.
    # Returns the voting members of etcd that are missing from an instance'\''s patroni.yaml. The input is the list
    # of etcd endpoints in that file. $voters has a line NAME CLIENT_URLS for each voting member.
    def list_voters_not_in_config($voters):
      [values as $hosts | ($voters / "\n")[] / " " | select(IN((.[1] / ",")[] | sub(".*//"; ""); $hosts[]) | not)[0]];
    # Lists each reason why the nodes of a database may have different rows, such as missed or discarded commits.
    # The input is the result of gather_row_divergence_evidence.
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    # Describes a range of commits that a node may have missed.
    def describe_loss:
      if .node == .origin then "\(.node) may have lost commits of its old primary"
      else "\(.node) may have missed commits of \(.origin)" end;
    # Prints each reason to compare the nodes'\'' rows. The field `notes` has the saved warnings that rows may be
    # missing. The field `verdict` is the result of the last comparison.
    def reasons:
      (.losses | map(select(.before == null or .after < .before) | describe_loss) | unique_names[]),
      (.nodes[] | select(.has_discards) | "\(.node) has discarded transactions"),
      (.nodes[] | select(.replayed) | "\(.node) may have applied transactions twice"),
      (select(.notes != "" and .notes != .verdict.notes) | "a saved warning says that rows may be missing"),
      (select(.verdict.is_unfinished) | "the last comparison is unfinished");
    # For how many seconds the recovery host relies on another host'\''s verification of a database.
    def report_lifetime: 900;
    # Whether an earlier release has approved this difference between the schemas. Those releases stored the
    # lines of the sentence that is built here, instead of JSON, so its wording is a stored format.
    def was_approved_in_words($approved):
      (if .part == "" then .object else "the \(.part) of \(.object)" end) + " is "
        + (.variants | map("\(.value // "missing") on \(.nodes | join(" and "))") | join(", but "))
      | (. / "\n") - $approved == [];
    # Turns a difference from compare-schemas.jq into a sentence for the operator. No code depends on the wording.
    def describe_difference:
      (if .part == "" then .object else "the \(.part) of \(.object)" end) + " is "
      + (.variants | map("\(.value // "missing") on \(.nodes | join(" and "))") | join(", but "));

    # Returns a finding with the text "cause: remedy" if the condition holds, or else nothing.
    def rule($rule; $status; condition; cause; remedy):
      select(condition) | {$rule, $status, text: ([cause, remedy] | join(": "))};
    # Tells the operator to run SQL on a node.
    def run_on($node; $sql): "run on \($node): \($sql)";
    # Wraps a value in single quotes, for SQL.
    def quoted: "\u0027\(.)\u0027";
    # Returns the SQL that changes a Postgres setting and reloads the configuration.
    def set($name; $value): "ALTER SYSTEM SET \($name) = \($value | quoted); SELECT pg_reload_conf();";

    # Whether the database was already in the state "failed" before the recovery.
    def had_failed: .state == "failed" and (.run.failed_before as $ids | IN(.id; $ids[]));

    # Whether a host of the database has verified it recently, and no update, failover or outage has followed.
    def has_current_remote_report: .blocker == "elsewhere" and .remote_report != null and .run.purpose == "verdict"
      and .remote_report.fingerprint == .fingerprint and (.remote_report.age | fabs) <= report_lifetime;

    # Whether a finding needs only etcd and the API, so that every host can make it.
    def needs_no_query:
      .rule | IN("repair-note", "etcd-members-new", "failover-paused", "no-backup", "host-removed", "host-postponed");

    # Judges a database that this host cannot query, by the findings of a host that can. Of the database'\''s hosts, it
    # prefers one on which Patroni runs, because the others may be down.
    def remote_rules: select(.blocker == "elsewhere")
      | first((.instances[] | select(.is_registered).host), .nodes[].hosts[]) as $host
      | rule("compare-elsewhere"; "unknown"; .run.compared as $ids | IN(.id; $ids[]);
          "\(.run.host) cannot compare its rows"; "run bash recover.sh --compare \(.id) on \($host)")
        // (rule("elsewhere"; "unknown"; has_current_remote_report | not;
          "\(.run.host) has no instance of this database, and so cannot query it"; "run bash recover.sh on \($host)")
          | .about = [$host])
        // (.remote_report.findings[] | select(needs_no_query | not))
      | .is_final = true;

    # Reports why a database could not be checked at all.
    def not_inspected_rules: remote_rules,
      rule("skipped"; "excused"; .blocker == "skipped"; "skipped with --skip-verification"; empty),
      rule("unreadable"; "unknown"; .blocker == "unreadable";
        "could not read the database from the API"; "check the Control Plane log"),
      rule("inspection-failed"; "unknown"; .blocker == "failed";
        "this script could not inspect the database"; "plan-recovery/log has the details. Run this script again"),
      rule("not-in-backup"; "broken"; .blocker == "not in backup"; .advice; empty);

    # Whether each instance is either available according to the API, or `unknown`, and at least one is unknown.
    # The API says `unknown` if its last report on an instance is over 10 s old. That makes the database "degraded",
    # even if Postgres is fine.
    def has_only_stale_reports: [.instances[].status] - ["available", "backing_up"] | unique == ["unknown"];

    # Reports an instance that works, but on which the Control Plane has no recent report.
    def stale_report_rules: .instances[] | rule("report-stale"; "to do"; .state and .status == "unknown";
      "\(.id) works, but the Control Plane has no recent report on it";
      "check that the Control Plane runs on \(.host), and that the clock of that host is right") + {settles: true};

    # Checks the states that the API reports for a database and its services. Ignores "degraded" while an
    # instance does not answer, because other rules cover that instance. It may be stopped on purpose, which
    # also makes the database "degraded" since Control Plane 0.11.
    def database_rules:
      first(
        rule("database-had-failed"; "excused"; had_failed; "the database had failed before the recovery"; empty),
        rule("database-state"; "broken"; .state != "available"
          and (.state != "degraded" or (all(.instances[]; .state) and (has_only_stale_reports | not)));
          "the database is \(.state)"; "see GET /v1/databases/\(.id)/tasks")),
      (select(had_failed | not).services[] | rule("service-down"; "broken"; .state != "running";
        "service \(.id) is \(.state)"; "check its log on \(.host)"));

    # Reports why an instance has not answered the queries.
    def unreachable_instance_rules($db): first(
      rule("quarantined"; "broken"; .is_quarantined;
        "\(.id) is waiting for its data to be checked"; "run bash recover.sh on \(.host)"),
      rule("stopped"; "excused"; IN(.id; $db.stopped[]?); "\(.id) was stopped on purpose"; "start it when you need it"),
      rule("instance-had-failed"; "excused"; IN(.id; $db.run.failed_before[]);
        "\(.id) had failed before the recovery"; empty),
      rule("no-data"; "broken"; IN(.id; $db.without_data[]?); "\(.id) has no data on \(.host)";
        "mount its disk, or " + if any($db.instances[]; .state.is_primary)
          then "if that is lost for good, rebuild it with bash recover.sh --data-lost \($db.id)" else "restore a database backup" end),
      (.id as $id | rule("name-unresolved"; "broken"; IN($id; $db.unresolved[]?);
        "\($id) is running on \(.host), but its name does not resolve, so no other node can replicate from it";
        $db.run.restart | sub("INSTANCE"; $id))),
      rule("paused"; "broken"; $db.nodes[.node].is_paused;
        "\(.id) does not answer, and a paused Patroni does not start Postgres"; "resume it on \(.host) (see Resuming Patroni in no-primary.md)"),
      rule("no-answer"; "unknown"; .status | IN("available", "backing_up");
        "could not query \(.id) from \($db.run.host)"; "plan-recovery/log says why"),
      rule("instance-down"; "broken"; true;
        "\(.id) is \(.status)\(if .error then " (\(.error))" else "" end)"; "check Patroni on \(.host)"));

    # Gives the reason why Postgres has rejected a query. Other rules report the check that has failed with it.
    def rejection_rules: .instances[]? | rule("query-rejected"; "unknown"; .rejection; .rejection; empty);

    # Checks that the Patroni of a running instance is connected to etcd.
    def instance_rules($db): .id as $id
      | rule("disconnected"; "broken"; .is_registered | not;
        "the Patroni of \($id) on \(.host) is not connected to etcd"; $db.run.restart | sub("INSTANCE"; $id));

    # Checks that a node has exactly one primary, and every instance that its spec lists.
    def node_rules($db): .name as $node | [$db.instances[] | select(.node == $node)] as $members
      | ($members | map(select(.state.is_primary)) | length) as $count
      | select(.is_held or $members != [] or ($db | had_failed | not)) | first(
        rule("held"; "broken"; .is_held;
          "\($node) is held without a primary"; "run bash recover.sh, which says what it is waiting for"),
        rule("primary-count"; "broken"; $count > 1 or ($count == 0 and all($members[]; .state));
          "\($node) has \($count) primaries"; "check patronictl list on its hosts"),
        rule("silent-primary"; "unknown"; $count == 0 and any($members[]; .state);
          "no instance of \($node) that answers is a primary"; empty),
        ((.hosts - [$members[].host]) as $hosts
          | rule("instance-missing"; if $db | had_failed then "excused" else "broken" end; $hosts != [];
            "the spec gives \($node) an instance on \($hosts | join(", ")), but there is none"; "update the database")));

    # Checks that a primary accepts writes, has finished copying its tables, and archives its WAL.
    def primary_rules($db):
      rule("read-only"; "broken"; .state.is_read_only; "\(.node) refuses writes"; "run the interrupted command again, or "
        + run_on(.node; "SET spock.readonly = off; ALTER SYSTEM RESET spock.readonly; "
          + "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf();"))
        + {is_final: true},
      rule("copying"; "broken"; .spock.syncing[0];
        "\(.node) has not finished copying \(.spock.syncing | join(", "))"; "check its Postgres log"),
      (select($db.nodes[.node].has_backups) | first(
        rule("no-archive-command"; "broken"; .state.is_archiving | not;
          "\(.id) has backups, but its archive_command does not run pgBackRest"; "remove any override of that setting"),
        rule("not-archiving"; "broken"; .archived == false;
          "\(.id) cannot archive its WAL"; "check its Postgres log and its repository"),
        rule("archiving-unknown"; "unknown"; .archived == null; "could not tell whether \(.id) archives its WAL"; empty)));

    # Checks that a replica streams from its primary, and has neither fallen behind nor diverged.
    def replica_rules($primary):
      .["contains:\($primary.id)"] as $has_caught_up | $primary["contains:\(.id)"] as $is_contained | first(
        rule("replica-diverged"; "broken"; $is_contained == false;
          "\(.id) has commits that its primary \($primary.id) lacks"; "see Other findings in databases.md")
          + {is_final: true, note: "\(.id) had commits that its primary \($primary.id) lacked"},
        rule("replica-delayed"; "excused"; .state.replay_wait == "RecoveryApplyDelay" and $has_caught_up == false;
          "\(.id) is delayed by recovery_min_apply_delay"; "it can be verified only without that setting"),
        rule("replica-paused"; "broken"; .state.replay_wait == "RecoveryPause";
          "\(.id) has paused its replay"; run_on(.id; "SELECT pg_wal_replay_resume();")),
        rule("not-streaming"; "broken"; IN(.id; $primary.state.replicas[]) | not;
          "\(.id) does not stream from \($primary.id)"; "check Patroni on \(.host)"),
        rule("replica-behind"; "broken"; $has_caught_up == false;
          "\(.id) lacks the latest commits of \($primary.id)"; "it may be catching up"),
        rule("replica-unknown"; "unknown"; $is_contained and $has_caught_up | not;
          "could not compare the commits of \(.id) and \($primary.id)"; empty));

    # Replication can be tested only if both the subscriber and the provider have answered all queries about it.
    def can_test_replication($provider):
      all(.spock, .progress, .received, $provider.spock, $provider.sync_event; . != null);

    # Checks replication from the primary $provider to the primary in the input.
    def subscription_rules($db; $provider):
      $provider.node as $from | .node as $to | .spock.subscriptions[$from] as {$name, $slot, $is_enabled}
      | "replication from \($from) to \($to)" as $it | (.received[$from].lsn < $provider.first.sync_event) as $is_behind
      | "SELECT spock.sub_enable(\($name | quoted));" as $enable | first(
        rule("no-spock"; "broken"; all(., $provider; .state.has_spock) | not;
          "\($it) is missing, because Spock is not installed"; "update the database"),
        rule("no-subscription"; if $db | had_failed then "excused" else "broken" end; .spock and $name == null;
          "\($it) is missing"; "update the database"),
        rule("replication-unknown"; "unknown"; can_test_replication($provider) | not; "could not test \($it)"; empty),
        rule("slot-parked"; "broken"; IN("plan_recovery_\($to)"; $provider.spock.slots[]);
          "\($it) is waiting for its position to be checked after a promotion"; "run bash recover.sh"),
        rule("disabled-by-exception"; "broken"; .received[$from].is_stopped_by_exception;
          "\($it) has stopped at a transaction that \($to) cannot apply, because spock.exception_behaviour is sub_disable";
          "to discard that transaction and have its rows compared, "
          + run_on($to; "\(set("spock.exception_behaviour"; "transdiscard")) \($enable)")) + {is_final: true},
        rule("disabled"; "broken"; $is_enabled == false; "\($it) is disabled"; run_on($to; $enable)),
        rule("subscriber-ahead"; "broken"; .progress[$from].lsn > $provider.sync_event;
          "\($to) is ahead of the WAL of \($from), and skips its changes";
          ((.progress[$from].lsn - $provider.sync_event) / 16777216 + 1 | ceil) as $segments | run_on($from;
            "SELECT pg_create_restore_point(\("skip" | quoted)), pg_switch_wal() FROM generate_series(1, \($segments));"))
          + {is_final: true, note: "\($from) has lost commits that \($to) had received, and \($to) may have skipped later ones"},
        rule("no-slot"; "broken"; IN($slot; $provider.spock.slots[]) | not;
          "\($it) is down, because \($from) has no slot \($slot)"; run_on($from;
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = \($slot | quoted); "
            + "SELECT pg_create_logical_replication_slot(\($slot | quoted), \("spock_output" | quoted));"))
          + {is_final: true, note: "\($to) may be missing rows of \($from), because its subscription had no slot"},
        ($provider.readiness.awaited_slots | rule("standby-slot"; "broken"; $is_behind and .;
          "\($it) waits for the standby of slot \(.absent), which \(.setting) names on \($from)";
          "bring that standby back. To go on without that standby until you reset the setting, "
          + run_on($from; "ALTER SYSTEM SET \(.setting) = \(.others); SELECT pg_reload_conf();"))),
        rule("dead-connection"; "broken";
          $is_behind and all(.progress, .received; .[$from].is_listening) and IN($slot; $provider.spock.idle_slots[]?);
          "\($it) is waiting on a connection that \($from) has lost"; "run bash recover.sh, which restarts the Spock worker")
          + {is_final: true, action: "restart \(.id) \($slot) \($db.name)"},
        rule("behind-without-standby"; "broken"; $is_behind and $provider.state.awaited_standbys;
          "\($it) is behind while \($from) has no synchronous standby"; "bring a standby back, or see no-primary.md"),
        rule("behind"; "broken"; $is_behind;
          "\($it) is down or behind"; "a test message has not arrived. Check the Postgres logs of \($to) and \($from)"));

    # Checks replication from a provider that does not answer queries. The usual test needs the provider to send
    # a message. So this rule instead checks whether a subscriber reports its subscription as down.
    def unreachable_provider_rules($db; $primaries): .node as $to
      | .progress // {} | to_entries[] | .key as $from
      | select($db.nodes[$from] and (IN($from; $primaries[].node) | not))
      | select(all($db.instances[] | select(.node == $from); IN(.id; $db.stopped[]?, $db.run.failed_before[])) | not)
      | rule("provider-unreachable"; "broken"; .value.is_down;
        "\($to) reports that replication from \($from) is down"; "check that \($from) runs, and that \($to) can reach it");

    # Reports an object that is missing or wrong on a node: a replication set, table, subscription, sequence,
    # view or extension. Verification first waits and checks again, because a DDL statement may still be
    # replicating. A difference caused by a rebuild cannot clear that way, so it is reported at once. The
    # exception is a missing table, which can still arrive.
    def drift_rules: rule("gap"; "broken"; true; .text; select(.sql) | run_on(.node; .sql))
      + {note: .repair, is_final: (.is_of_rebuilt and .kind != "missing table")};

    # These rules check that a database which is healthy now would also survive the next failure without loss.
    def next_failure_rules($db): (.readiness.etcd_hosts | list_voters_not_in_config($db.run.voters)) as $unknown
      | rule("readiness-unknown"; "unknown"; .readiness.etcd_hosts == null;
          "could not read the Patroni configuration of \(.id)"; "plan-recovery/log says why") + {settles: true},
        rule("etcd-servers"; "at risk"; $unknown != [];
          "Patroni does not know etcd member \($unknown | join(", "))"; "run bash recover.sh --database \($db.id)")
          + {about: $unknown},
        rule("no-synchronous-standby"; "at risk"; .state.awaited_standbys;
          "commits on \(.node) wait for a synchronous standby (\(.state.awaited_standbys))"; "see no-primary.md")
          + {about: [.node, .state.awaited_standbys]},
        rule("unlogged-discards"; "at risk"; .spock and .readiness.hides_discards;
          "\(.node) does not log what Spock discards"; run_on(.node; set("spock.exception_logging"; "all")))
          + {about: [.node], note: "\(.node) may have discarded transactions without logging them"};

    # Warns while a running Patroni may still have an outdated list of etcd members.
    def etcd_member_rules: rule("etcd-members-new"; "at risk"; .run.has_new_voters;
      "a running Patroni may not know the servers that have joined etcd"; "stop no server, and run bash recover.sh")
      + {about: []};

    # Reports what would keep Patroni from failing over. The scripts never resume a paused Patroni, because whoever
    # paused it may still be working on the instances.
    def failover_rules: . as $db
      | (.nodes[] | rule("failover-paused"; "at risk"; .is_paused;
          "Patroni is paused on \(.name), so it would neither fail over nor restart Postgres";
          "when the maintenance is over, resume it on \(.hosts[0]) (see Resuming Patroni in no-primary.md)")
          + {about: [.name]}),
        (.instances[] | rule("replica-never-promoted"; "at risk"; .state.is_primary == false and .refuses_failover;
          "\(.id) would not take over, because it has the tag nofailover"; "remove the tag from its patroni.yaml")
          + {about: [.id]});

    # Checks that a replica has its primary'\''s logical slots. Without them, subscribers would skip rows after a
    # failover.
    def replica_slot_rules($db; $primary):
      ([$db.instances[] | select(.node != $primary.node).spock.subscriptions[$primary.node].slot | values]
        - (.readiness.ready_slots | values) | unique | select(. != [])) as $slots
      | "a failover to \(.id) would skip rows, because it lacks the slot \($slots | join(", "))" as $cause | first(
        rule("replica-without-feedback"; "at risk"; .readiness.has_feedback | not;
          $cause; run_on(.id; set("hot_standby_feedback"; "on"))),
        rule("replica-slot-invalid"; "at risk"; $slots - .readiness.invalid_slots != $slots; $cause; run_on(.id;
          "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE wal_status = \("lost" | quoted);")),
        rule("replica-slot-blocked"; "at risk"; $primary.open_transactions[0];
          $cause; "on \($primary.id), end \($primary.open_transactions[0])") + {settles: true},
        rule("replica-slot-missing"; "at risk"; true;
          $cause; "look for spock_failover_slots in its Postgres log on \(.host)") + {settles: true})
        + {about: [.id, $slots[]]};

    # Warns if a replica'\''s copies of the logical slots have no consistent snapshot, because a failover could then
    # skip commits. A database with a single node has no subscribers, so it is not affected.
    def slot_snapshot_rules($db): rule("replica-without-snapshots"; "at risk";
      .readiness.lacks_snapshots and ($db.nodes | length) > 1;
      "a failover to \(.id) may skip the last commits of its primary, because spock.failover_slots_database is not set";
      "set it to \($db.name) in the postgresql_conf of the spec, and restart the instance") + {about: [.id]};

    # Reports these scripts'\'' unfinished work, such as a new node that is still closed to clients.
    # A user can also close a node by accident, by resubmitting an old spec with the pg_hba rule that rejects
    # clients. The advice then includes --database, because recover.sh would not find that node by itself.
    def unfinished_work_rules: . as $db
      | (.nodes[] | rule("closed"; "broken"; .is_closed; "\(.name) is closed to clients, because its rebuild is unfinished";
          "run bash recover.sh" + if $db.is_being_rebuilt then "" else " --database \($db.id)" end),
        rule("promotion-unfinished"; "unknown"; .is_promoting;
          "\(.name) has been promoted, and not yet compared with all other nodes"; "run bash recover.sh when they are up"),
        rule("no-backup"; "at risk"; .lacks_backup; "\(.name) has no backup yet"; "run bash recover.sh here")
          + {about: [.name]}),
      (.removed_hosts - .postponed_hosts
        | rule("host-removed"; "incomplete"; length == 1; "\(first) was removed"; "once it has joined again, run bash recover.sh here"),
          rule("host-removed"; "incomplete"; length > 1; "\(join(", ")) were removed";
            "once they have joined again, run bash recover.sh here")),
      (.postponed_hosts[]
        | rule("host-postponed"; "incomplete"; true; "\(.) is waiting for its replicas or services"; "run bash recover.sh here"));

    # Reports the replication slots that no subscriber uses.
    def unused_slot_rules($primaries): .node as $node | .spock.idle_slots[]?
      | rule("unused-slot"; "at risk"; IN($primaries[].spock.subscriptions[$node].slot) | not;
        "the slot \(.) has no subscriber, and retains WAL"; run_on($node; "SELECT pg_drop_replication_slot(\(quoted));"))
        + {about: [$node, .]};

    # Reports the saved warnings that rows may be missing ($notes), until the operator accepts them.
    def saved_warning_rules($notes): ($notes[] | rule("repair-note"; "repair"; . != ""; .; empty)),
      rule("repair-note"; "repair"; $notes != []; "when you have dealt with the warnings above (see Repairing a node in databases.md), "
        + "close them with --accept on the recovery host"; empty);

    # Whether the operator has approved a difference between the schemas. etcd has each approved one as a line of JSON.
    def is_approved_difference($approved): [tojson] - $approved == [] or was_approved_in_words($approved);

    # Reports differences between the nodes'\'' schemas. Verification looks twice before it reports a difference,
    # because a migration may still be replicating.
    def schema_rules($primaries):
      .accepted_differences as $accepted | .run.approved as $approved
      | [.schema_differences[]? | select(is_approved_difference($accepted) | not)] as $new
      | if all($primaries[]; .has_schema) | not then
          rule("schema-unknown"; "unknown"; true; "the schemas of its nodes could not be read"; "plan-recovery/log says why")
        elif $new == [] then empty
        elif IN(.schema_id; $approved[]) then
          {action: "approve \(.schema_id) \(.schema_differences | map(tojson) | join("\n") | @base64)"}
        else (($new[:10][] | describe_difference), ($new[10:] | select(. != []) | "and \(length) more differences"),
            "make the schemas equal (see Schemas differ in databases.md). If they differ on purpose, run bash recover.sh --approve \(.schema_id)")
          as $text | rule("schemas-differ"; "repair"; true; $text; empty)
          + {about: $new, settles: (.earlier_differences == null)} end;

    # Whether the rows have been compared in this run. The field `comparison` has the repair script'\''s mode and exit
    # status. Status 78 is ambiguous: the repair script is either waiting for a decision, or has refused to start. So
    # status 78 counts only if the repair script has saved a new result in etcd.
    def are_rows_compared: .comparison.mode == "apply"
      and (.comparison.status == 0 or (.comparison.status == 78 and .verdict.run != .earlier_run));

    # Returns each reason to compare the database'\''s rows, as text for the operator.
    def list_reasons_to_compare($primaries; $notes): .id as $id
      | [({verdict, losses, notes: ($notes | join("\n")), nodes: [$primaries[] | {node} + .irregularities]} | reasons),
        (list_unchecked_failovers($primaries) | unique_by(.node)[]
          | "Patroni has failed over on \(.node) by itself, which can skip commits"),
        (.run.compared[] | select(. == $id) | "you have asked for a comparison")];

    # Reports on the saved result of the last row comparison (the field `verdict`). Only the first rule that applies is
    # reported, with all of its messages.
    def comparison_rules($primaries; $reasons): [.verdict.findings[]?] as $findings | first(
      [rule("losses-unknown"; "unknown"; any($primaries[]; .irregularities == null);
        "could not tell whether its nodes have missed any commits"; empty)],
      [$findings[] as $text | rule("comparison-unfinished"; "unknown"; .verdict.is_unfinished; $text; empty)],
      [rule("comparison-failed"; "unknown"; .comparison.mode == "apply" and (are_rows_compared | not);
        "its rows could not be compared"; "see the error above")],
      [$findings[] as $text | rule("rows-differ"; "repair"; true; $text; empty)
        + {about: [.verdict | .choices[]?, .undecided[]?, .tables[]?]}],
      [rule("comparison-previewed"; "unknown"; .comparison.mode == "preview" and $reasons != [];
        "a dry run does not save the result of comparing its rows"; "see the comparison above")],
      [$reasons[] as $text | rule("not-compared"; "unknown"; are_rows_compared | not; $text; "run bash recover.sh")]
      | select(. != []))[];

    # Whether the repair script still has to compare the database'\''s rows in this run.
    def needs_comparison($primaries; $reasons): all($primaries[]; .irregularities != null) and .comparison.status != 0
      and ($reasons != [] or (.verdict.findings[0] != null and .run.may_read_rows));

    # Reports on the database'\''s rows, and requests a row comparison if one is needed.
    def row_rules($primaries; $notes): list_reasons_to_compare($primaries; $notes) as $reasons
      | comparison_rules($primaries; $reasons), (select(needs_comparison($primaries; $reasons)) | {action: "compare"});

    # Formats the length of an array out of $total, such as "2/3".
    def ratio($total): if $total == 0 then "-" else "\(length)/\($total)" end;
    # Whether a finding is a failed check, or a check that could not tell.
    def is_fault: .status == "broken" or .status == "unknown";
    # Maps the status of a finding to the status of its database, the most severe first.
    def statuses: [["broken", "BROKEN"], ["unknown", "NOT VERIFIED"], ["excused", "NOT VERIFIED"], ["repair", "REPAIR"],
      ["at risk", "AT RISK"], ["incomplete", "INCOMPLETE"], ["to do", "ok"]];

    add | . as $db | (.nodes | length) as $nodes | [.instances[]? | select(.state.is_primary)] as $primaries
    | def primary: .node as $node | first($primaries[] | select(.node == $node));
      [.instances[]? | select(.state.is_primary == false)] as $replicas
    | [$replicas[] | primary as $primary | [replica_rules($primary)]] as $streams
    | [$primaries[] as $provider | $primaries[] | select(.node != $provider.node)
      | [subscription_rules($db; $provider)]] as $subscriptions
    | [if .blocker then not_inspected_rules else (database_rules,
        (.instances[] | if .state then instance_rules($db) else unreachable_instance_rules($db) end),
        (.nodes[] | node_rules($db)), $streams[][], $subscriptions[][],
        ($primaries[] | primary_rules($db), unreachable_provider_rules($db; $primaries)),
        (.drift[] | drift_rules)) end] as $health

    # The remaining rules apply only to the final verification. The check before a new node is opened to clients uses
    # only the health rules above.
    | (.run.purpose == "verdict") as $is_verdict
    | ($is_verdict and $nodes > 1 and ($primaries | length) == $nodes and all($primaries[]; .spock)) as $has_all_nodes
    | [(select($is_verdict) | rule("deleted"; "broken"; .run.is_from_backup and .instances != {}
          and all(.instances[]; .state | not) and any($health[]; .status == "broken"); "no instance is running";
        "only if it was deleted after the backup, run bash recover.sh --delete-database \(.id)")),
      $health[], (select($is_verdict) | unfinished_work_rules, stale_report_rules)] as $basics
    | [select($is_verdict) | ([.instances[] | select(.state) | next_failure_rules($db)] | unique[]),
      failover_rules, etcd_member_rules,
      ($replicas[] | primary as $primary | select([replica_rules($primary)] == []) | replica_slot_rules($db; $primary)),
      ($replicas[] | slot_snapshot_rules($db)),
      (select($has_all_nodes) | $primaries[] | unused_slot_rules($primaries))] as $readiness
    # Collect the warnings about missing rows (`notes`) that have to be saved:
    # - each warning that is not saved yet. One that was accepted in an earlier recovery does not count as saved
    # - each warning that another host has left in etcd
    # - a warning about a fault that has come back. If rows were compared after the warning was saved, the fault
    #   had ended by then, because rows are never compared during such a fault
    | ([.notes[]?] - [.earlier_notes[]?]) as $listed
    | ($listed - (.verdict.notes // "" | split("\n"))) as $uncompared
    | def unless_in($earlier): .note | values | select(IN($earlier[] | sub(" \\(noted [^)]*\\)$"; "")) | not);
      ([($basics[] | unless_in(if is_fault then $uncompared else $listed end)), ($readiness[] | unless_in($listed)),
        .remote_notes[]?] | unique) as $new_notes
    | ([.notes[]?] + $new_notes | unique) as $notes

    # Schemas and rows are compared only if all nodes answer and have no basic fault, such as broken replication.
    | ($has_all_nodes and (any($basics[]; is_fault) | not)) as $is_comparable
    | [select($is_comparable) | schema_rules($primaries)] as $schemas
    | [select($is_comparable and (any($schemas[]; is_fault) | not)) | row_rules($primaries; $notes)] as $rows
    | ($basics + $readiness + [saved_warning_rules($notes - [.accepted_notes[]?])] + $schemas + $rows) as $all
    | ($all + [select(any($all[]; is_fault)) | rejection_rules]) as $all
    | . + {
      findings: [statuses[][0] as $status | $all[] | select(.status == $status) | {rule, status, text, about}],
      status: first((statuses[] | select(IN(.[0]; $all[].status))[1]), "ok"),
      verified_by: (if has_current_remote_report then .remote_report | {host, age} else null end),
      counts: (if has_current_remote_report then .remote_report.counts elif .blocker then ["?", "?", "?"] else [
        ($primaries | ratio($nodes)),
        ($streams | map(select(. == [])) | ratio([$db.nodes[].hosts[1:][]] | length)),
        ($subscriptions | map(select(. == [])) | ratio($nodes * ($nodes - 1)))] end),
      actions: ["note \($new_notes[])", "forget \(.remote_notes // {} | keys[])", ($all[].action | values)],
      failovers: [select($is_comparable) | list_unchecked_failovers($primaries)[].key],
      is_settled: (any($health[]; .is_final) or (any($health[]; is_fault) or any($all[]; .settles) | not)),
      has_uncompared_rows: ($is_comparable and $rows == [] and (are_rows_compared | not))
    }' "$@"
}

# ==== 11. Rows ========================================================================================================
# Finds out from replication positions and Spock's logs whether a node has missed any commits, and compares the nodes'
# schemas. Only the repair script reads or writes an application's rows. It changes no row without the operator's
# approval, except on a new copy of a node that is still closed to clients.
#
# State in $RUN_DIR: id
# State in plan-recovery/, on disk or in etcd: approvals, began, repairs, timelines, verdicts, warnings

# == repair-script.sh
# Only the repair script reads or writes application rows. Other scripts start it through these functions, when they
# remove a host, add a node or verify the databases.

# Runs the repair script for a database with this script's options, and returns its exit status.
# Changes for its caller: what repair.sh declares.
run_repair_script() {
  local database="$1" arguments=("${@:2}")
  local script="${SELF%/*/*}/databases/repair.sh"
  local given
  local -a options=()
  given=$(list_given_options --address --moved --incident --verbose --wait-factor --approve --source-of-truth \
    --compare --compare-for --no-repair --rebuild --ask) || abort
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  run_child_script "repair.${database}" "${script}" --host "${HOST}" --recovery-host "${RECOVERY_HOST}" \
    --database "${database}" "${arguments[@]}" "${options[@]}" </dev/null >&3
}

# ==== 16. Verification ================================================================================================

# == report.sh
# Prints the final table of the databases, and adds their verdicts to the event log and the summary.

# Exits unless every database has been verified as healthy.
require_healthy_databases() {
  local reports="$1"
  local lists broken unverified unfinished
  lists=$(jq -sr 'def having(finding): map(select(any(.findings[]; finding)).id) | sort | join(",");
    [having(.status == "broken"), having(.status == "unknown"), having(.is_accepted | not)] | join(";")' \
    <<<"${reports}")
  IFS=';' read -r broken unverified unfinished <<<"${lists}"
  if [[ -n "${broken}${unverified}" ]]; then log "The facts behind the table of databases: ${reports//$'\n'/ }"; fi
  if [[ -n "${broken}" ]]; then
    report_failed_updates "${reports}"
    die 75 "the Control Plane has recovered, but these databases are not healthy: ${broken//,/, }" \
      'follow the table above, then run this script again'
  elif [[ -n "${unverified}" ]]; then
    exit_if_another_host_must_verify "${reports}"
    die 75 "the Control Plane has recovered, but these databases could not be verified: ${unverified//,/, }" \
      "follow the table above, and run this script again. To go on without their verdict, add --skip-verification ${unverified}"
  elif [[ -n "${unfinished}" ]]; then
    advise "WARNING: the table above lists work that is left for ${unfinished//,/, }"
  fi
}

# ==== 1. Base =========================================================================================================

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

# ==== 8. Swarm ========================================================================================================

# == restart.sh

# Restarts the Control Planes of the given hosts at the same time, once every etcd voting member is healthy.
restart_hosts() {
  local host
  local -A old_task_of=()
  for host in "$@"; do
    require_ready_swarm_node "${host}"
    old_task_of["${host}"]=$(get_running_task "${SERVICE_OF["${host}"]}")
  done
  require_healthy_voters
  run mkdir -p -- "${RUN_DIR}"
  for host in "$@"; do
    touch_recovery_file "restarting.${host}" # so that an interrupted run resumes with this host, not with the next
    # Change: docker service update --force ... ${SERVICE_OF[host]} (restarts it, and removes its start guard)
    update_and_unblock_service "${SERVICE_OF["${host}"]}" --force
  done
  for host in "$@"; do
    wait_for_service "${SERVICE_OF["${host}"]}" "${DEADLINE_API}" "${host} to restart" \
      running probe_new_task "${SERVICE_OF["${host}"]}" "${old_task_of["${host}"]}"
    wait_for_healthy_hosts "${host}"
    run touch -- "${RUN_DIR}/restarting.${host}" # verification reads this file's time as the restart time
    run mv -T -- "${RUN_DIR}/restarting.${host}" "${RUN_DIR}/restarted.${host}"
  done
}

# Refuses to restart a host whose Swarm node is not ready. If Docker there has stopped trying to reconnect, the
# container keeps running, but Swarm could not start a replacement.
require_ready_swarm_node() {
  local host="$1"
  if ! poll_until "${DEADLINE_SWARM}" "the Swarm node of ${host}" \
    ready probe_service_node_state "${SERVICE_OF["${host}"]}"; then
    die_timed_out "the Swarm node of ${host} is ${LAST_STATE}" \
      "on ${host}: systemctl restart docker; then run this script again"
  fi
}

# ==== 4. Service ======================================================================================================

# == swarm/start-guard.sh

# Updates a Swarm service with the given options. If the service has a start guard (the bind mount that keeps it from
# starting with old data), also removes the guard and restores the original settings.
# Changes for its caller: updates the service.
update_and_unblock_service() {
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

# == swarm/service.sh

# Removes the in-progress label from every Swarm node, because a lost host may still have it from an earlier recovery.
clear_recovery_in_progress() {
  local nodes node
  nodes=$(docker_retry node ls --quiet --filter node.label=plan.recovery)
  # Change: docker node update --label-rm plan.recovery <node>
  for node in ${nodes}; do run docker_retry node update --label-rm plan.recovery "${node}"; done
}

# ==== 5. State ========================================================================================================

# == incident.sh
# The etcd key plan-recovery/incident tells every host how far the recovery has come. It has one of these values:
#   open HOST=ACTION...               the hosts have not been verified since the restore or the last removal. ACTION is
#                                     the operator's decision to replace or retire that host: see decisions.sh
#   checked                           the hosts have passed verification, but the databases have not yet
#   verified HOST... repair:DATABASE  verification has finished with these hosts in the cluster. Each database that is
#                                     listed with `repair:` needs a repair, or has a risk that nobody has accepted

save_recovery_status_to_etcd() {
  local record="$1"
  # Change: etcdctl put plan-recovery/incident ...
  run etcdctl_timed put plan-recovery/incident "${record}"
}

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced by a failover. So a node whose primary is in doubt is
# held: none of its instances is promoted until queries on Postgres itself have shown which one has the most commits.
#
# State in plan-recovery/, on disk or in etcd: promotions

# == promote-script.sh
# These functions run promote.sh whenever it may be needed. It is the only script that promotes a replica.

# Runs promote.sh to finish the promotions that etcd lists as unfinished. It begins no new promotion.
# Changes for its caller: what promote.sh declares.
resume_unfinished_promotions() {
  local records
  records=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  if [[ -n "${records}" ]]; then run_promote_script --apply --finish-only; fi
}

# Changes for its caller: what promote.sh declares.
run_promote_script() {
  run_bundle_script databases/promote.sh --host "${HOST}" --recovery-host "${RECOVERY_HOST}" "$@" \
    ${OPTIONS[--also]:+--also "${OPTIONS[--also]}"} ${OPTIONS['--hold-promotions']:+--hold-promotions} </dev/null >&3
}

# ==== 11. Rows ========================================================================================================

# == warnings.sh
# Keeps the warnings that a database may be missing rows or objects.
#
# Problem: such a warning describes a past event, which no later check can find again. It has to outlive the recovery
# and the host that has saved it, because the next recovery may be led by another host, or restore an older backup.
# Rule: each warning is a key below plan-recovery/warnings/DATABASE/ in etcd, with the value {text, accepted_in}. It is
# open until --accept sets `accepted_in` to the recovery's ID. The host that saves a warning also keeps it as a line of
# its file plan-recovery/repairs/DATABASE, and copies that line to etcd again if etcd lacks it.

# Saves a warning that a database may be missing rows or objects. A new warning makes the next verification compare all
# tables. Each warning gets a timestamp, so that a repeat of an earlier warning also counts as new.
save_missing_rows_warning() {
  local database="$1" note="$2"
  local time
  printf -v time ' (noted %(%F %T)T)' -1
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note//$'\n'/${time}$'\n'}${time}"
  publish_database_warnings "${database}"
}

# Copies all of this host's warnings to etcd, unless they are there already.
publish_local_warnings() {
  local file
  for file in plan-recovery/repairs/*; do
    if [[ -f "${file}" ]]; then publish_database_warnings "${file##*/}"; fi
  done
}

publish_database_warnings() {
  local database="$1"
  local unpublished
  unpublished=$(list_unpublished_warnings "${database}")
  put_warnings_in_etcd "${database}" "${unpublished}" ''
}

# Writes warnings, one per line, to etcd. `accepted_in` is the ID of the recovery in which the operator has accepted
# them, or empty for open warnings. A key is named after the warning's checksum, so writing it twice adds nothing.
put_warnings_in_etcd() {
  local database="$1" warnings="$2" accepted_in="$3"
  local text hash record
  while IFS= read -r text && [[ -n "${text}" ]]; do
    hash=$(sha256sum <<<"${text}")
    record=$(jq -Rc --arg accepted_in "${accepted_in}" '{text: ., $accepted_in}' <<<"${text}")
    # Rarely: rows may be missing
    # Change: etcdctl put plan-recovery/warnings/<database>/<checksum>
    run etcdctl_timed put "plan-recovery/warnings/${database}/${hash:0:16}" <<<"${record}"
  done <<<"${warnings}"
}

# ==== 16. Verification ================================================================================================

# == acceptance.sh
# Lets the operator accept REPAIR and AT RISK findings with --accept ID. recover.sh exits with 0 only once every such
# finding is corrected or accepted. An ID covers only the findings that were shown with it. An acceptance expires when
# the finding disappears, or when a new recovery begins. If the finding returns, it is reported again.
# A saved warning about missing rows is different, because it describes a past event: accepting it closes it for good.

# Saves in etcd which findings the operator has accepted, for each database where that list has changed.
save_changed_acceptances() {
  local changed report
  changed=$(jq -c 'select(any(.actions[]; . == "accept"))' <<<"${REPORTS}")
  while IFS= read -r report && [[ -n "${report}" ]]; do
    # Rarely: --accept is given, or an accepted finding is gone
    save_accepted_findings "${report}" </dev/null
  done <<<"${changed}"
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

# == effects.sh
# Makes sure that the operator has confirmed each effect of a script, such as "host-2 is removed". recover.sh shows the
# effects that a dry run finds. With --apply, the script works them out again, and stops if one is new.

# Declares one effect of this script, such as the removal of a host. A dry run adds the effect to the confirmation
# prompt of recover.sh. With --apply, exits if the operator was asked but was not shown this effect. The arguments are:
# - subject: what is affected (a host, a database or DATABASE:NODE)
# - effect: KIND or KIND:VALUE:VALUE. Include every value from the description: only subject and effect are compared
# - description: the text that the operator sees
# Decides: whether the operator has confirmed an effect.
announce_planned_effect() {
  local subject="$1" effect="$2" description="$3"
  if is_dry_run; then
    add_to_summary effect subject="${subject}" effect="${effect}" text="${description}"
  elif ! has_operator_confirmed_script; then
    return 0
  elif is_in_summary confirmed subject="${subject}" effect="${effect}"; then
    record_event confirmed subject="${subject}" effect="${effect}" outcome="${description}"
  else
    exit_to_confirm_again "${subject} ${description}"
  fi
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

# ==== 8. Swarm ========================================================================================================

# == stack.sh

write_corrected_stack() {
  # Change: write ${STACK_FILE}.corrected
  run write_file "${STACK_PATH}.corrected" <<<"${CORRECTED_STACK}"
}

# ==== 10. Databases ===================================================================================================

# == swarm/client-containers.sh

# Runs a command in a temporary service on an instance's host, and prints the output. The service has the instance's
# image, networks and certificates, but not its data.
run_in_temporary_service() (
  local seconds="$1" database="$2" instance="$3" program="$4" arguments=("${@:5}")
  local service="plan-recovery-query-${database}" ended='Complete|Failed|Rejected'
  local option_lines lock status=0
  local -a options
  option_lines=$(inspect_postgres_service "pgedge.instance.id=${instance}" | jq_list_query_options -r) || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" || return # all queries of a database use the same service name, so they must take turns
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left the service behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "a container for psql on the host of ${instance}" "Running|${ended}" \
    probe_service_task "${service}" \
    && poll_until "${seconds}" "the query on ${instance}" "${ended}" probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" && [[ "${LAST_STATE}" == 'Complete' ]] || status=$?
  docker_retry service rm "${service}" >/dev/null || return
  return "${status}"
)

# == swarm/database-services.sh
# Recreates the databases' networks and services in a new Swarm, from the specs that the Control Plane has stored. The
# Control Plane cannot do this itself: it deploys them only in a database update, which needs a running primary.

# Recreates the missing networks and services of every database, for the hosts that are in this Swarm. A failure only
# causes a warning, so that one database cannot delay the others or the recovery. Verification reports that database
# later.
restore_database_services() {
  local databases database node_ids nodes
  databases=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if [[ -z "${databases}" ]]; then return 0; fi
  node_ids=$(docker_retry node ls --quiet)
  # Map each host to its Swarm node id. Skip hosts that have not returned, whose ids still belong to the old Swarm.
  # shellcheck disable=SC2016  # jq variables
  nodes=$(api_query /v1/hosts -c --arg ids "${node_ids}" '
    .hosts | map({key: .id, value: .cohort.member_id} | select(IN(.value; $ids / "\n" | .[]))) | from_entries
    ') || die 75 "could not read the hosts from the API at ${RECOVERY_API}" 'run this script again in a minute'
  for database in ${databases}; do
    recreate_database_swarm_objects "${database}" "${nodes}"
  done
  update_service_node_constraints "${nodes}"
}

# Updates the placement constraints of the databases' services. A host that has left the Swarm and joined it again has a
# new Swarm node id, but its services are still pinned to the old id and cannot start.
update_service_node_constraints() {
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

recreate_database_swarm_objects() {
  local database="$1" nodes="$2"
  local resources stopped networks services requests kind name body
  resources=$(get_database_resources "${database}") || die_database_unreadable "${database}"
  if [[ "${resources}" == '{}' ]]; then return 0; fi
  stopped=$(list_stopped_instances "${database}")
  networks=$(docker_retry network ls --format '{{.Name}}')
  services=$(get_service_names)
  requests=$(jq_build_swarm_requests -r --argjson nodes "${nodes}" --arg stopped "${stopped}" \
    --rawfile networks /dev/fd/4 --rawfile services /dev/fd/5 4<<<"${networks}" 5<<<"${services}" <<<"${resources}")
  if [[ -z "${requests}" ]]; then return 0; fi
  while read -r kind name body; do
    create_swarm_object "${kind}" "${name}" <<<"${body}"
  done <<<"${requests}"
}

# Posts the spec on standard input to the Docker Engine API, because the CLI does not accept a spec.
create_swarm_object() {
  local kind="$1" name="$2"
  local socket="${DOCKER_HOST:-unix:///var/run/docker.sock}" response_file="${SCRATCH}/docker-response" status
  log_change "POST /${kind}s/create for ${name}"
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

# ==== 11. Rows ========================================================================================================

# == approvals.sh
# Makes each approval of a repair work only once. The operator approves a repair with --approve ID. That command stays
# in shell histories and automated jobs, and must not approve a similar repair later. So the ID is a hash of what the
# operator was shown, and etcd lists the IDs that each database has used. If a new repair's ID is on that list, the ID
# is hashed again to get an unused one.

# Records in etcd that these --approve IDs (a JSON array) have been applied, so that they cannot approve anything again.
record_approval_ids_as_applied() {
  local database="$1" ids="$2"
  local used updated
  if [[ "${ids}" == '[]' ]]; then return 0; fi
  used=$(get_used_approval_ids "${database}") || die_etcd_unreadable
  updated=$(jq -nc 'input + input | unique' <<<"${used} ${ids}")
  if [[ "${updated}" == "${used}" ]]; then return 0; fi
  # Rarely: an approved choice has been applied
  # Change: etcdctl put plan-recovery/approvals/${database}
  run etcdctl_timed put "plan-recovery/approvals/${database}" <<<"${updated}"
}

# == losses.sh
# Keeps track of missed commits. A `loss` is a JSON object that says which commits of the node `origin` never arrived on
# `node`. Its other fields are commit times on the origin's clock, in seconds. It has one of two forms:
#   {node, origin, after, before}    the commits between `after` and `before`
#   {node, origin, after, reached}   the commits between `after` and the highest `reached` of any loss from that origin

# Records in etcd that a promotion has been checked for skipped commits, so that verification need not compare all
# tables. `timeline` identifies the promotion as DATABASE:NODE/CHECKSUM. The checksum is taken of the timeline history
# file that Postgres wrote at the promotion.
record_checked_timeline() {
  local timeline="$1"
  # Change: etcdctl put plan-recovery/timelines/<node>/<timeline>
  run etcdctl_timed put "plan-recovery/timelines/${timeline}" <<<checked
}

# ==== 16. Verification ================================================================================================

# == acceptance.sh

# Saves a database's accepted findings in etcd, and records the --accept ID so that it cannot be used again.
save_accepted_findings() {
  local report="$1"
  local fields database ids record warnings findings finding
  # The identity of the warnings is their text. They are marked in their own keys, so the record leaves them out.
  warnings=$(jq -r 'first(.findings[] | select(.rule == "repair-note" and .is_accepted).identity)' <<<"${report}")
  fields=$(jq -r --arg recovery "${RECOVERY_ID}" --arg warnings "${warnings}" \
    '"\(.id) \([.used_acceptance_id | values]) \({$recovery, findings: (.accepted_findings - [$warnings])})"' <<<"${report}")
  read -r database ids record <<<"${fields}"
  record_approval_ids_as_applied "${database}" "${ids}"
  put_warnings_in_etcd "${database}" "${warnings}" "${RECOVERY_ID}"
  # Change: etcdctl put plan-recovery/accepted/<database>
  run etcdctl_timed put "plan-recovery/accepted/${database}" <<<"${record}"
  if [[ "${ids}" == '[]' ]]; then return 0; fi
  findings=$(jq -r '.findings[] | select(.is_accepted).text' <<<"${report}")
  while IFS= read -r finding; do log "The operator has accepted in database ${database}: ${finding}"; done <<<"${findings}"
}

# == verification.sh

# Records that the nodes' schemas differ on purpose. The argument `approval` is "ID DIFFERENCES", the latter in base64.
accept_schema_differences() {
  local database="$1" approval="$2"
  local id differences
  read -r id differences <<<"${approval}"
  # Change: etcdctl put plan-recovery/schemas/<database>
  base64 -d <<<"${differences}" | run etcdctl_timed put "plan-recovery/schemas/${database}"
  record_approval_ids_as_applied "${database}" "[\"${id}\"]"
}

# Restarts a Spock apply worker that is waiting on a dead connection. A provider that loses power may come back at
# another address. Nothing then resets the subscriber's old connection, and TCP takes a quarter of an hour to time out.
restart_spock_apply_worker() {
  local database="$1" worker="$2"
  local instance slot name sql
  read -r instance slot name <<<"${worker}"
  info "Restarting the Spock worker for ${slot} on ${instance}, which is waiting on a dead connection"
  sql=$(sql_restart_worker slot="${slot}")
  # Change: psql SELECT pg_terminate_backend(...) (a Spock worker whose connection is dead; Spock starts a new one)
  run query_instance "${database}" "${instance}" "${name}" "${sql}"
}

# == restart-worker.sql

# Terminates the apply worker of a subscription, but only if the worker is waiting for data. Spock starts a new one.
# Writes: pg_terminate_backend
sql_restart_worker() {
  substitute_sql_parameters "$@" <<'SQL'
    /* writes */
    SELECT count(pg_terminate_backend(pid, 5000)) AS restarted_workers FROM pg_stat_activity, spock.subscription
    WHERE sub_slot_name = :'slot' AND backend_type = format('spock apply %s:%s', datid, sub_id)
      AND wait_event_type = 'Extension'
SQL
}

# #### Read-only #######################################################################################################

# ==== 1. Base =========================================================================================================

# == child-scripts.sh

# Succeeds if a script exists, and has its last line. An empty script cannot notice that itself, and exits with 0.
is_complete_script() { [[ -f "$1" ]] && has_match -xF 'main "$@"' -- "$1"; }

# Registers a function to run when the script exits. It uses a file, because a subshell cannot change EXIT_HOOKS.
add_exit_hook() {
  local hook="$1"
  : >"${SHARED_SCRATCH}/exit-hook.${hook}"
}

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

# Succeeds if a Control Plane has written its generated.config.json into a data directory. A file with only {} does not
# count: the scripts write that placeholder when they reset a host for a new join.
has_generated_config() {
  local directory="$1"
  local file="${directory}/generated.config.json"
  [[ -e "${file}" ]] && ! has_match -axF '{}' -- "${file}"
}

# == effects.sh

# Exits because something has changed since the operator confirmed. recover.sh then repeats the dry run, and asks again.
exit_to_confirm_again() {
  local change="$1"
  info "This has changed since you confirmed: ${change}"
  request_prompt_for_option --confirm ''
  exit 75
}

# Succeeds if recover.sh has shown a confirmation prompt for this very script, and the operator has agreed. Phases 2 to
# 4 have no prompt of their own, because phase 1's prompt covers them. Likewise, a parent's prompt covers its child.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && is_in_summary confirmed script="${SELF##*/}"
}

# Adds an effect to IRREVERSIBLE, the description of what this run cannot undo.
add_irreversible_effect() {
  local effect="$1"
  IRREVERSIBLE="${IRREVERSIBLE:+${IRREVERSIBLE%.}; }${effect}."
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

# Runs jq with these arguments, and succeeds unless the result is false or null. Aborts if jq fails or prints nothing.
is_true() {
  local answer
  answer=$(jq -c "$@") && [[ -n "${answer}" ]] || abort
  [[ "${answer}" != 'false' && "${answer}" != 'null' ]]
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

# Runs a command as a yes/no check, and returns 0 for yes and 1 for no. The first argument is a regular expression for
# the failures that mean no, such as "1 .*not found" (status, then output). Any other failure ends the script.
is_successful() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || abort
  ((status == 0))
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

# Succeeds if two lists have the same items, in any order.
has_same_items() {
  local first="$1" second="$2"
  local item
  local -a items
  read -ra items <<<"${first//,/ } ${second//,/ }"
  for item in "${items[@]}"; do
    if ! is_listed "${item}" "${first}" || ! is_listed "${item}" "${second}"; then return 1; fi
  done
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

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

# Succeeds if a host name or IP address belongs to one of this machine's network interfaces.
has_interface_with_address() {
  local address="$1"
  local ip_addresses ip_address route
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    route=$(get_route "${ip_address}") || abort
    if [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Prints the route to an IP address, or nothing if there is none. The kernel reports "no route" with several different
# errors: for a missing route, for each type of blocking route (such as blackhole), and for disabled IPv6.
get_route() {
  local ip_address="$1"
  local route status=0
  local none='Network is unreachable|No route to host|Invalid argument|Permission denied|not supported|prefix is expected'
  route=$(ip -o route get "${ip_address}" 2>&1) || status=$?
  if ((status == 0)); then
    printf '%s\n' "${route}"
  elif ((status > 2)) || [[ ! "${route}" =~ ${none} ]]; then
    report_program_failure "ip route get ${ip_address}" "${status}" "${route}"
  fi
}

# Prints a URL with its host replaced by the given address. The scheme and port stay the same.
get_url_with_address() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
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

# Succeeds if a machine accepts or refuses a connection. Even a refusal shows that the machine is up.
is_machine_answering() {
  local endpoint="$1"
  local port
  port=$(probe_port "${endpoint}" 1.3) || abort
  [[ "${port}" != 'silent' ]]
}

# Prints the endpoints that accept a connection, trying them in parallel. The first argument is the timeout in seconds.
get_listening_endpoints() { query_each_in_parallel "${*:2}" print_endpoint_if_listening "$1"; }

print_endpoint_if_listening() {
  local seconds="$1" endpoint="$2"
  if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi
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

# Succeeds if the last curl command failed because of the server, the network or a certificate. That includes a local
# certificate that curl cannot read, which is common on a new machine or after a power cut, and must not stop the
# machine from joining the cluster. Fails for other local errors, such as a full disk: they say nothing about a server.
is_http_or_network_error() {
  local status="$?"
  case "${status}" in
    6 | 7 | 28 | 124) ;;                   # no such name, no connection, or a timeout
    8 | 16 | 18 | 22 | 52 | 55 | 56 | 92) ;; # an HTTP error, or a broken response
    35 | 51 | 60) ;;                       # a failed TLS handshake
    43 | 58 | 77) ;;                       # a key, certificate or CA file that curl cannot load
    *) return "${status}" ;;
  esac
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

# Warns about a task that the operator has to do later. If recover.sh runs this script, the warning appears in the
# summary that recover.sh prints at the end.
remind() {
  local text="$1"
  if is_run_by_recover_sh; then add_to_summary reminder text="${text}"; else warn "${text}"; fi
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

# Tells recover.sh to prompt the operator for an option after this script has exited.
request_prompt_for_option() {
  local flag="$1" suggestion="$2"
  add_to_summary request flag="${flag}" suggestion="${suggestion}"
}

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

# == sql.sh

# Reads SQL from standard input, and prints it with its parameters filled in. As in psql, each argument NAME=VALUE
# replaces :'NAME' with a string literal.
substitute_sql_parameters() {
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

# Prints a deadline that is the given number of seconds from now. Deadlines are in seconds since boot.
get_deadline() {
  local seconds="$1"
  local now
  now=$(get_uptime) || return
  echo "$((now + seconds * ${WAIT_FACTOR:-1}))"
}

# Succeeds until the uptime has reached a deadline.
is_before_deadline() {
  local deadline="$1"
  local now
  now=$(get_uptime) || abort
  ((now < deadline))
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

# Exits if a tool is older than the given version. The other arguments are a command that prints the tool's version. If
# that command prints no version, the check passes.
require_minimum_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! is_successful '^1 .*disorder' sort -V -c <<<"${minimum}"$'\n'"${version}"; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of these directories: ${PATH}"
  fi
}

# Runs a command such as `jq --version`, and prints the version number in its output, or nothing.
get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# Exits if jq, openssl or find is unsuitable. GNU's and uutils' find work, but BusyBox's and toybox's lack options.
require_base_tools() {
  require_minimum_version 1.6 jq --version
  require_minimum_version 1.1 openssl version
  if ! has_support_for_options find / -maxdepth 0 -printf ''; then
    die 69 'the find command lacks options that this script needs' 'install coreutils (GNU or uutils) and findutils'
  fi
}

# Tests whether a program supports the given options, by running it with them. Fails if it reports a usage error.
has_support_for_options() { is_successful '^[12] .*(unrecognized|unknown|invalid option|bad arg|usage)' "$@"; }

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

# == corrected-inventory.sh
# Writes a copy of the inventory with the new addresses.

# Prints the bundle's inventory, updated for hosts whose IP address has changed. Prints nothing if no address has
# changed, or if this script was copied without the rest of its bundle.
get_inventory_with_new_addresses() {
  local file="${SELF%/*/*}/inventory.json"
  if has_any_address_changed && [[ -f "${file}" ]]; then replace_former_addresses . <"${file}"; fi
}

# Succeeds if addresses have changed, and plan-recovery/inventory.json does not have the new ones yet.
is_inventory_update_unsaved() {
  local corrected file='plan-recovery/inventory.json'
  corrected=$(get_inventory_with_new_addresses) || abort
  [[ -n "${corrected}" ]] && [[ ! -e "${file}" || "$(<"${file}")" != "${corrected}" ]]
}

save_inventory_with_new_addresses() {
  local corrected
  corrected=$(get_inventory_with_new_addresses)
  run write_file plan-recovery/inventory.json <<<"${corrected}"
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

# Updates the addresses of the other servers that have moved, using the API's list of hosts. For an unhealthy server,
# the API may still list the old address, so a move that is already known takes precedence.
detect_new_server_addresses() {
  local host_states="$1"
  local host state addresses known
  while read -r host state _ addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done <<<"${host_states}"
}

# Updates the addresses of the client hosts that have moved, using the API's list of hosts. A new address in that list
# is no proof, because the list and the inventory may always have differed. So the host's API port must also be closed
# at the known address, and open at the listed address.
detect_new_client_addresses() {
  local host_states="$1"
  local host addresses known url
  for host in "${CLIENTS[@]}"; do
    addresses=$(sed -n "s/^${host} [^ ]* [^ ]* //p" <<<"${host_states}")
    known="${ADDRESSES_OF["${host}"]}" url="${API_URL_OF["${host}"]}"
    if ! are_new_addresses "${addresses}" "${known}" || is_listening "${url}"; then continue; fi
    if is_listening "${url/"${known%% *}"/${addresses%% *}}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done
}

# Succeeds if a host reports only IP addresses, and none of them is in the list `known`. Fails for a host that uses a
# DNS name, because the name stays valid when the IP address changes.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_ip_version "${addresses%% *}" "${known%% *}"
}

# Saves the known address changes in plan-recovery/addresses, for later scripts.
record_new_addresses() {
  local moves
  if ! has_any_address_changed && [[ -z "${SAVED_ADDRESS_CHANGES}" ]]; then return 0; fi
  moves=$(list_address_changes)
  if [[ "${moves}" != "${SAVED_ADDRESS_CHANGES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Succeeds if a host's IP address differs from the inventory's.
has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Succeeds if this host's certificates and configuration may have an old IP address: the host has moved, or --address is
# given. --address counts even if it matches the inventory, because the inventory may be newer than those files.
has_own_address_changed() { has_moved "${HOST}" || [[ -n "${OPTIONS[--address]:-}" ]]; }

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

# == translation.sh
# Behind one-to-one NAT, a host's address is not on any of its network interfaces. To a script, that looks like the
# wrong machine, or like a changed address. So the operator lists such addresses in /etc/plan-nat-addresses.

list_nat_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || return; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address belongs to this machine, either on a network interface or through NAT.
is_own_address() {
  local address="$1"
  local translated ip_addresses ip_address
  if has_interface_with_address "${address}"; then return 0; fi
  translated=$(list_nat_addresses) || abort
  if [[ -z "${translated}" ]]; then return 1; fi
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

# Prints advice for an operator whose machine is behind NAT: add its address to /etc/plan-nat-addresses.
print_nat_advice() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# Exits unless this machine can connect to its own translated address (hairpin NAT). The scripts reach this host's API
# and etcd at that address, but not every router supports such connections. If the connection is refused, tries the
# API's port on loopback. If that port is closed too, the check passes, because the Control Plane is simply stopped.
require_hairpin_nat() {
  local port
  port=$(probe_port "${API_URL}")
  if [[ "${port}" == 'silent' ]] || { [[ "${port}" == 'refused' ]] && is_listening "127.0.0.1:${API_URL##*:}"; }; then
    die 75 "this machine cannot reach itself at ${API_URL}, although /etc/plan-nat-addresses lists that address" \
      "if ${HOST} has moved, correct that file. Otherwise enable hairpin NAT on the router, or run (until the next reboot): ip address add ${ADDRESS} dev lo"
  fi
}

# ==== 3. Cluster ======================================================================================================

# == api.sh

# Calls the Control Plane API. Takes a timeout in seconds, followed by curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Sends a GET request to the recovery host's API, and prints the response body. Fails on an HTTP error.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Sends a GET request to the API, and prints the response as filtered by a jq program. If jq fails or prints nothing,
# logs the reason and returns 22, which is curl's status for an HTTP error.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result status=0
  body=$(api_get "${path}") || return
  result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || status=$?
  if ! has_valid_answer '^[25] .*(jq: error \(at|parse error)|^1 .*(null|false)$|^4 $' "${status}" "${result}"; then
    if ((status > 128)); then return "${status}"; fi
    printf '%s\n' "${result}" >&2
    return 1
  fi
  if ((status != 0)) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 22
  fi
  printf '%s\n' "${result}"
}

# Prints the state of the API at a URL: serving, uninitialized (it belongs to no cluster yet), or silent (any other
# answer, or none). /v1/version is not used for this, because it answers even without data or quorum.
probe_api() {
  local url="$1" seconds="${2:-5}"
  local http_status
  http_status=$(api_request "${seconds}" -o /dev/null -w '%{http_code}' "${url}/v1/hosts") || is_http_or_network_error \
    || return
  case "${http_status}" in
    200) echo serving ;;
    409) echo uninitialized ;;
    *) echo silent ;;
  esac
}

# Reads the list of hosts from the API, or fails. Sets HOST_RECORDS (the list as JSON), REGISTERED_HOSTS (the host IDs)
# and HOST_STATES (a line ID STATE ORCHESTRATOR_ID ADDRESS... for each host).
read_host_records() {
  local answer
  answer=$(api_query /v1/hosts -rc '.hosts | arrays
    | ., (.[] | "\(.id) \(.status.state) \(.cohort.member_id) \(.peer_addresses // [] | join(" "))")') || return
  # shellcheck disable=SC2034  # not every script reads HOST_RECORDS
  HOST_RECORDS="${answer%%$'\n'*}" HOST_STATES=$(sed 1d <<<"${answer}") || abort
  # shellcheck disable=SC2034  # not every script reads REGISTERED_HOSTS
  REGISTERED_HOSTS=$(cut -d ' ' -f 1 <<<"${HOST_STATES}") || abort
  detect_new_server_addresses "${HOST_STATES}"
}

# Like read_host_records, but exits with an error if the API does not answer.
load_host_records() {
  if ! read_host_records; then
    die_timed_out "could not read the hosts from the API at ${RECOVERY_API}" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

# Succeeds if the Control Plane has a record of the host.
is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

wait_for_healthy_hosts() {
  local now
  now=$(date +%s)
  if ! poll_until "${DEADLINE_FRESH}" 'healthy hosts' healthy probe_health_of_hosts "${now}" "$@"; then
    die_timed_out "timed out after $((DEADLINE_FRESH * WAIT_FACTOR)) s waiting for healthy hosts: ${LAST_STATE}" \
      'check that the host is up and its clock is right, run bash recover.sh there, then run this script again'
  fi
}

# Prints `healthy` if all the given hosts are healthy, and otherwise the first problem. The API's word is not enough,
# because it lists a dead host as healthy for another 30 s. So each host must also answer on its own API, or have sent a
# heartbeat after the Unix time in the first argument.
probe_health_of_hosts() {
  local since="$1"
  local statuses
  statuses=$(api_query /v1/hosts -r '.hosts[] | "\(.id) \(.status.state) \(.status.updated_at)"') || return
  query_each_in_parallel "${*:2}" probe_host_health "${since}" "${statuses}" | print_first_unhealthy_status
}

# Prints `healthy` if the API lists a host as healthy and the host shows signs of life. Otherwise prints the problem.
probe_host_health() {
  local since="$1" statuses="$2" host="$3"
  local entry state updated_at reported api_state
  entry=$(sed -n "s/^${host} //p" <<<"${statuses}") || return
  read -r state updated_at <<<"${entry}"
  if [[ "${state}" != 'healthy' ]]; then
    echo "${host} is ${state:-not listed}"
  elif reported=$(date -d "${updated_at}" +%s) && ((reported > since)); then
    echo healthy
  else
    api_state=$(probe_api "${API_URL_OF["${host}"]:-}" 3) || return
    if [[ "${api_state}" == 'serving' ]]; then echo healthy; else echo "${host} has not reported since ${updated_at}"; fi
  fi
}

# Reads one health status per line, and prints the first unhealthy status. If there is none, prints `healthy`.
print_first_unhealthy_status() { awk '$0 != "healthy" && first == "" { first = $0 } END { print first == "" ? "healthy" : first }'; }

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

# Prints `healthy` if etcd can serve a linearizable read on all the given servers, and otherwise the first problem.
probe_etcd_health() { query_each_in_parallel "$*" probe_member_health | print_first_unhealthy_status; }

# Prints `healthy`, or what is wrong with a server's etcd. This is like `etcdctl endpoint health`, but needs no login.
probe_member_health() {
  local host="$1"
  local client_url health='' reason
  if client_url=$(get_client_url "${host}") && health=$(etcd_http_request 10 "${client_url}/health") \
    && [[ "${health}" == *'"health":"true"'* ]]; then
    echo healthy
  else
    reason=$(jq -r '.reason // empty' <<<"${health}" 2>/dev/null) || reason=''
    echo "etcd on ${host} is not healthy${reason:+: ${reason}}"
  fi
}

# Prints the etcd client URL of a server. A server that was added after the recovery is not in the inventory, so its URL
# is read from the member list.
get_client_url() {
  local host="$1"
  if [[ -n "${CLIENT_URL_OF["${host}"]:-}" ]]; then
    echo "${CLIENT_URL_OF["${host}"]}"
  else
    etcdctl_timed member list | awk -F ', ' -v name="${host}" '$3 == name "" { print $5 }'
  fi
}

# Tells the operator how many servers are voting members, and how many server failures the cluster can survive.
report_fault_tolerance() {
  local count="$1"
  local state
  state="${count} of ${#SERVERS[@]} servers are voting members"
  if ((count == 1)); then state="1 of ${#SERVERS[@]} servers is a voting member"; fi
  if ((count < 3)); then
    state+='; the cluster cannot survive another server failure'
  else
    state+="; the cluster tolerates the loss of $(((count - 1) / 2)) of them"
  fi
  advise "${state}"
  record_event voters text="${state}"
  add_to_summary cluster text="${state}"
  # recover.sh adds the servers one at a time, so having two voting members is normal for a while. Under recover.sh,
  # the warning therefore waits until the final verification.
  if ((count == 2)) && { ! is_run_by_recover_sh || [[ "${JOB}" == 'verify' ]]; }; then
    warn 'with two voting members, stopping either loses quorum. Add a third as soon as you can'
  fi
}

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

# Prints the Control Plane's value for an etcd key such as /databases/ID, or nothing. Decompresses large values.
get_control_plane_etcd_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_etcd_key_prefix)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# == etcd-server.sh

# Succeeds if an error from etcdctl means a wrong user or password. The text has to be matched, because etcdctl has no
# separate exit status for that.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# == members.sh

# Calls one of etcd's HTTP endpoints. These work without quorum, because they need only a client certificate. etcdctl
# fails without quorum, because it must log in, and a login needs quorum.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Asks the etcd member at a client URL whether it has a leader. Prints yes, no, or silent if there is no usable answer.
probe_etcd_has_leader() {
  local client_url="$1" seconds="${2:-2}"
  local health
  health=$(etcd_http_request "${seconds}" "${client_url}/health?exclude=NOSPACE&exclude=CORRUPT") \
    || is_http_or_network_error || return
  case "${health}" in
    *'"health":"true"'*) echo yes ;;
    *'RAFT NO LEADER'*) echo no ;;
    *) echo silent ;;
  esac
}

# Prints the voting members that an etcd member knows of, separated by commas. This asks the peer port, which answers
# even without a leader.
get_known_voters() {
  local peer_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

# Prints an etcd member's current revision, read from its /metrics endpoint.
get_revision_from_metrics() {
  local client_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" "${client_url}/metrics" \
    | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f\n", $2; found = 1 } END { exit !found }'
}

# Prints an etcd member's revision, read from its peer port. This works even if the member has had no leader since it
# started. Its client port does not answer in that state.
get_revision_from_peer_port() {
  local peer_url="$1" seconds="${2:-${DEADLINE_ETCD}}"
  etcd_http_request "${seconds}" --http1.1 -X GET --data-binary '{}' "${peer_url}/members/hashkv" \
    | jq -ne 'input.header.revision | numbers' 2>/dev/null
}

# Prints the state of a server, from the first of its addresses that answers:
#   serving                          it has a leader
#   running REVISION VOTERS LEADER   its etcd answers, but shows no leader. REVISION may be `unknown`. LEADER is `no`
#                                    if etcd reported "no leader", or `silent` if only its peer port answers
#   uninitialized                    it has no data
#   unreachable                      no port accepts a connection, which does not prove that it is off
#   unknown                          a port is open, but there is no usable answer
# The default connection timeout, 1.3 s, leaves time for TCP to retransmit one lost packet.
probe_server() {
  local host="$1" seconds="${2:-1.3}"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # If this host's IP address has changed, its certificate may not cover the new one yet, so probe it on loopback.
  if [[ "${host}" == "${HOST}" ]] && has_own_address_changed; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    client_url=$(get_url_with_address "${CLIENT_URL_OF["${host}"]}" "${address}") || return
    peer_url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${address}") || return
    listening=$(get_listening_endpoints "${seconds}" "${api_url}" "${client_url}" "${peer_url}") || return
    if [[ -n "${listening}" ]]; then
      probe_server_at_urls "${api_url}" "${client_url}" "${peer_url}" || return
      return
    fi
  done
  echo unreachable
}

# Does the work of probe_server for one address with an open port. If etcd has not said whether it has a leader, the API
# is asked too, because it serves only with quorum.
probe_server_at_urls() {
  local api_url="$1" client_url="$2" peer_url="$3"
  local state api_state='silent'
  state=$(probe_etcd_member "${client_url}" "${peer_url}") || return
  if [[ "${state}" == 'unknown' || "${state}" == *' silent' ]]; then api_state=$(probe_api "${api_url}" 2) || return; fi
  case "${api_state}:${state}" in
    serving:* | uninitialized:unknown) echo "${api_state}" ;;
    *) echo "${state}" ;;
  esac
}

# Prints the state of one etcd member: `serving`, `running ...` or `unknown`, as described for probe_server. Every script
# of a recovery, and triage.sh, judges a member with this probe. `seconds` optionally limits each request.
probe_etcd_member() {
  local client_url="$1" peer_url="$2" seconds="${3:-}"
  local has_leader voters revision
  has_leader=$(probe_etcd_has_leader "${client_url}" "${seconds}") || return
  if [[ "${has_leader}" == 'yes' ]]; then
    echo serving
  elif voters=$(get_known_voters "${peer_url}" "${seconds}"); then
    if [[ "${has_leader}" == 'silent' ]] || ! revision=$(get_revision_from_metrics "${client_url}" "${seconds}"); then
      revision=$(retry_once get_revision_from_peer_port "${peer_url}" "${seconds}") || revision='unknown'
    fi
    echo "running ${revision} ${voters} ${has_leader}"
  else
    echo unknown
  fi
}

# Probes a server, and prints its name and state on one line, such as `host-2 serving`.
describe_server() {
  local seconds="$1" host="$2"
  printf '%s ' "${host}"
  probe_server "${host}" "${seconds}"
}

# == voters.sh

# Prints NAME CLIENT_URLS for each voting member. The peer port is tried first, because it needs no login. etcdctl is
# the fallback, because a client host may be unable to reach the peer port.
list_voting_members() {
  local voters
  voters=$(etcd_http_request 5 --http1.1 "${PEER_URL_OF["${RECOVERY_HOST}"]}/members" \
    | jq -ner '[input[] | select(.name and (.isLearner | not)) | "\(.name) \(.clientURLs | join(","))"][]' 2>/dev/null) \
    || voters=$(etcdctl_timed member list | awk -F ', ' '$2 == "started" && $NF == "false" { print $3, $5 }') || return
  echo "${voters}"
}

# Sets VOTERS to the voting members.
load_voters() {
  local listing
  listing=$(list_voting_members | cut -d ' ' -f 1 | sort -V)
  mapfile -t VOTERS <<<"${listing}"
}

# ==== 4. Service ======================================================================================================

# == credentials.sh

# Prints an error message if any credential file in a data directory is empty or truncated. The Control Plane does not
# fsync these files, so a power cut soon after the host has joined can damage them.
describe_damaged_credentials() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}") || return
  if [[ -z "${damaged}" ]]; then return 0; fi
  echo "the credentials in ${directory} are empty or incomplete (${damaged}), so the Control Plane cannot start here. A power cut soon after a join can cause this"
}

# Exits if ca.crt is the only damaged credential file. That case has a simple fix: copy the file from any other host.
require_intact_ca_certificate() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}")
  if [[ "${damaged}" == 'ca.crt' ]]; then
    die 78 "${directory}/certificates/ca.crt is empty or incomplete" \
      'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  fi
}

# Prints the names of the empty or truncated credential files in a data directory, separated by commas.
list_damaged_credential_files() {
  local directory="$1"
  local file damaged=''
  if ! has_generated_config "${directory}"; then return 0; fi
  if is_file_truncated "${directory}/generated.config.json" '\}[[:space:]]*$'; then damaged='generated.config.json'; fi
  for file in "${directory}"/certificates/{ca.crt,etcd-{user,server}.{crt,key}}; do
    if is_file_truncated "${file}" '-----END [A-Z0-9 ]+-----'; then damaged+="${damaged:+, }${file##*/}"; fi
  done
  echo "${damaged}"
}

# Succeeds if a file is readable but cut short, which means that it lacks the given ending (a regular expression).
is_file_truncated() {
  local file="$1" ending="$2"
  local text
  [[ -r "${file}" ]] || return
  IFS= read -rd '' text <"${file}" || true # stops at a NUL byte, which a power cut can leave in a file
  [[ ! "${text}" =~ ${ending} ]]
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

# == machine.sh

# Prints the given advice to remove a host. Prints nothing if the host's original machine is known to be up.
print_host_removal_advice() {
  local host="$1" advice="$2"
  if ! is_old_machine_up "${host}"; then printf '%s\n' "${advice}"; fi
}

# Succeeds if a host's original machine is known to be up. A response from the host's address is not enough, because a
# replacement machine may reuse that address. So this looks for something that a replacement would lack: the original
# machine's place in the orchestrator, a listening etcd, or an initialized API.
is_old_machine_up() {
  local host="$1"
  local api_url="${API_URL_OF["${host}"]:-}" state
  is_machine_answering "${api_url}" || return
  if describe_if_machine_ready "${host}" >/dev/null || is_listening "${PEER_URL_OF["${host}"]:-}" 1.3; then
    return 0
  fi
  is_listening "${api_url}" 1.3 || return
  state=$(probe_api "${api_url}" 2) || abort
  [[ "${state}" != 'uninitialized' ]]
}

# == swarm/docker.sh

# Runs a Docker command, and retries it on failure, because a Swarm is unreliable for a minute after it loses managers.
# A command is not repeated if it has taken effect despite its error. A permanent error, such as "not found", ends the
# script. Such errors are recognized by their text, because Docker has no separate exit status for them.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}" limit="${DEADLINE_SWARM}"
  local output error deadline now spec_before LAST_STATE reported=''
  # Allow more time for --constraint-add, which pins a service to a manager that has just joined. The join of a manager
  # in another region can block changes to the Swarm for minutes.
  if is_one_of --constraint-add "$@"; then limit="${DEADLINE_JOIN}"; fi
  spec_before=$(get_spec_before_update "$@") || return
  deadline=$(get_deadline "${limit}") || return
  until { output=$(docker_once "$@"); } 2>"${error_file}"; do
    error=$(tail -n 1 -- "${error_file}") || return
    now=$(get_uptime) || return
    if grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error}" 'check docker info, then run this script again'
    elif ((now >= deadline)); then
      die_timed_out "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to $((limit * ${WAIT_FACTOR:-1})) s: ${error:-no answer}"
    fi
    reported='yes'
    # "Out of sequence" only means that the Swarm has changed the same object at that moment, which soon passes.
    if [[ "${error}" == *'update out of sequence'* ]]; then sleep 0.2; else sleep 3; fi
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" 'run systemctl restart docker here' \
      'done|repeatable' probe_docker_command_effect "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# Runs a Docker command without retries, for probes. The timeout allows for Docker's 20 s wait for a Swarm leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

get_service_names() { docker_retry service ls --format '{{.Name}}'; }

# Prints a value of a service's spec, given as a jq filter, or nothing.
get_service_spec() {
  local service="$1" filter="$2"
  docker_retry service inspect "${service}" | jq -r ".[0].Spec | ${filter} // empty"
}

# Prints `elected` if the Swarm has a leader, and otherwise `none`. Without a leader, "docker node ls" fails or hangs.
probe_swarm_leader() {
  local error status=0
  local leaderless='does not have a leader|no elected cluster leader|deadline ?exceeded|code = (unavailable|canceled)'
  local no_manager='not a swarm manager|swarm is encrypted|certificates have expired'
  error=$(docker_once node ls --quiet 2>&1 >/dev/null) || status=$?
  if ! has_valid_answer "^124 |^1 .*(${leaderless}|${no_manager})" "${status}" "${error}"; then
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
  if ((status == 0)); then echo elected; else echo none; fi
}

# == swarm/placement.sh

# Prints the state of the Swarm node that a service runs on, such as ready or down.
probe_service_node_state() {
  local service="$1"
  local node task
  node=$(docker_once service inspect "${service}" | jq -r '[.[0].Spec.TaskTemplate.Placement.Constraints[]?
    | capture("^ *node.(id|hostname) *== *(?<node>[^ ]+)").node] | last // empty') || return
  if [[ -z "${node}" ]]; then # the service is placed by a node label, so use its latest task's node
    task=$(docker_once service ps -q "${service}" | sed -n 1p) || return
    node=$(docker_once inspect "${task}" | jq -r '.[0].NodeID // empty') || return
  fi
  probe_swarm_node_state "${node}"
} 2>/dev/null

# Prints the state of a Swarm node, such as ready or down.
probe_swarm_node_state() {
  local node="$1"
  docker_once node inspect --format '{{.Status.State}}' "${node:-none}" | grep .
} 2>/dev/null

# Succeeds if the Swarm lists a host's old node as ready, which shows that the host's original machine is up. Prints
# that evidence as a phrase for an error message.
describe_if_machine_ready() {
  local host="$1"
  local state
  state=$(probe_service_node_state "${SERVICE_OF["${host}"]:-none}") || return # needs a Swarm manager with quorum
  [[ "${state}" == 'ready' ]] && echo 'its old node is ready in the Swarm'
}

# == swarm/registry.sh

# Succeeds if an image reference has a tag. A colon before the last slash belongs to the registry's port.
has_image_tag() {
  local name="${1%@*}"
  [[ "${name##*/}" == *:* ]]
}

# == swarm/repetition.sh
# Decides whether to retry a Docker command after a timeout, when the command may have taken effect anyway. Most
# commands are safe to repeat. The exceptions are:
# - service update --force, which would restart the service again
# - service update --constraint-add, which would add a duplicate
# - service update --mount-add, after which a lost server's service would never start when the server returns
# - swarm leave, node update --label-rm, service create and service rm, which fail the second time

# Prints a service's current spec if the arguments are a "docker service update" that must not run twice. Otherwise
# prints nothing. If the update times out, the caller compares the specs to learn whether it has taken effect.
get_spec_before_update() {
  local unrepeatable='^service update (.* )?--(force|constraint-add|mount-add) '
  if [[ "$*" =~ ${unrepeatable} ]]; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Checks a Docker command that has reported a failure. Prints `done` if it has taken effect anyway, or `repeatable` if
# it may be run again.
probe_docker_command_effect() {
  local spec_before="$1" command_line="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old') || return
  elif [[ "${command_line}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"') || return
  elif [[ "${command_line}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null') || return
  elif [[ "${command_line}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false) || return
  elif [[ "${command_line}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true) || return
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) return 1 ;;
  esac
} 2>/dev/null

# Checks whether a Swarm service exists, and prints the word `if_present` or `if_absent`. Fails if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  else
    return 1
  fi
}

# == swarm/service.sh

# Exits if Docker, which runs the Control Plane, is not installed.
require_orchestrator_installed() { require_commands 'docker'; }

# Exits with Swarm's error if a service has failed to start during a wait of `limit` seconds that has just ended. Passes
# if a task is running, or if Docker cannot list the tasks.
require_no_service_error() {
  local service="$1" limit="$2"
  local error
  error=$(docker_once service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' "${service}" 2>/dev/null \
    | find_recent_task_error "$((limit * ${WAIT_FACTOR:-1}))") || true
  if [[ "${error}" == Pending* ]]; then
    # Swarm stops trying to schedule a task if its service is updated while the task's node is down.
    die 75 "${service} does not start: ${error}" \
      "if the Swarm node of the service is Ready in docker node ls, run on a manager: docker service update --force --detach --no-resolve-image ${service}. Otherwise, restart Docker on that node. Then run this script again"
  elif [[ -n "${error}" ]]; then
    die 75 "${service} does not start: ${error}" \
      "correct the cause (docker service logs ${service} may say more), then run this script again"
  fi
}

# Reads a service's tasks, newest first, as lines such as `Failed 3 weeks ago "ERROR"`. Prints a task that has failed in
# the last `seconds`, or that Swarm still cannot schedule. Swarm keeps old tasks, whose errors say nothing about this
# start. Two tasks are read, because a task that is waiting to restart does not show the previous task's error.
find_recent_task_error() {
  local seconds="$1"
  awk -v limit="${seconds}" '
    $1 == "Running" || NR > 2 { exit }
    { age = limit + 1 } # Docker rounds the age down, so the highest possible age is taken
    $2 == "Less" { age = 1 }
    $2 == "About" && $4 == "minute" { age = 120 }
    $3 ~ /^second/ { age = $2 + 1 }
    $3 ~ /^minute/ { age = ($2 + 1) * 60 }
    /"/ && (age <= limit || $1 == "Pending") { print; exit }'
}

# == swarm/start-guard.sh

# Prints a service's original restart delay, which adding a start guard saves in a label. Prints nothing if unguarded.
get_saved_restart_delay() {
  local service="$1"
  get_service_spec "${service}" '.Labels["plan.recovery.env"]'
}

# Prints each given host that has a Swarm service. A removed host may have none, because its service can be deleted.
get_hosts_with_swarm_service() {
  local existing host
  existing=$(get_service_names)
  for host in "$@"; do
    if is_listed "${SERVICE_OF["${host}"]}" "${existing}"; then echo "${host}"; fi
  done
}

# == waiting.sh
# Waits for something that depends on this host's Control Plane.

# Waits like wait_for. On a timeout, reports the service's own error if it has one, since a longer wait would not help.
wait_for_service() {
  local service="$1" limit="$2" subject="$3"
  if ! poll_until "${@:2}"; then
    require_no_service_error "${service}" "${limit}"
    die_suggesting_longer_wait "${limit}" "${subject}" "check the log of ${service} for the cause"
  fi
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

# Earlier releases had no restore plan, and kept its decisions in marker files. Prints those as a restore plan, with only
# the promotion rule and the steps. The file `current` has the revision at which etcd lost its leader.
describe_plan_of_earlier_release() {
  local rule='hold-all' revision='null' reason='null' steps=''
  if has_recovery_file current; then rule='keep-primaries' revision=$(<"${RUN_DIR}/current") || return; fi
  if has_recovery_file hold-promotions; then reason='"requested"'; fi
  if has_recovery_file old-logins; then steps='"invalidate-tokens"'; fi
  if [[ "${revision} ${reason} ${steps}" == 'null null ' ]]; then return 0; fi
  printf '{"promotion": {"rule": "%s", "reason": %s, "currentRevision": %s, "runningHosts": [], "lostHosts": []}, "steps": [%s]}\n' \
    "${rule}" "${reason}" "${revision:-null}" "${steps}"
}

# == incident.sh

get_recovery_status_from_etcd() { etcdctl_timed get --print-value-only plan-recovery/incident; }

# Succeeds if the cluster has been verified, and no restore or change of hosts has happened since. The argument is the
# value of the etcd key plan-recovery/incident.
is_cluster_verified() {
  local record="$1"
  has_same_items "${record%% repair:*}" "verified ${REGISTERED_HOSTS//$'\n'/ }"
}

# Prints the databases for which the last verification has asked the operator to decide something, separated by commas.
# The argument is the value of the etcd key plan-recovery/incident.
get_databases_awaiting_decision() {
  local record="$1"
  if [[ "${record}" == *' repair:'* ]]; then
    record="${record#* repair:}"
    echo "${record// repair:/, }"
  fi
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

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_recovery_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}") || abort
  is_one_of "${state}" "$@"
}

# Succeeds if the furthest stage that the current recovery has reached, such as `restored`, is one of the arguments.
has_recovery_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}") || abort
  is_one_of "${stage}" "$@"
}

has_started_restored_cluster() { has_recovery_stage started finished; }

# == restore-plan.sh
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Prints a field of the restore plan that phase 1 has stored for this recovery, or nothing if it cannot be read.
get_restore_plan_field() {
  local filter="fromjson? | objects | $1 | values"
  local plan
  if has_recovery_file restore-plan.json; then
    jq -Rsrc "${filter}" "${RUN_DIR}/restore-plan.json"
  else
    plan=$(describe_plan_of_earlier_release) || return
    if [[ -n "${plan}" ]]; then jq -Rsrc "${filter}" <<<"${plan}"; fi
  fi
}

# Succeeds if the restored etcd data is known to name the current primaries, with no failover since.
is_restored_data_current() {
  local rule
  if has_recorded_step doubted; then return 1; fi # phase 4 has overruled the restore plan
  rule=$(get_restore_plan_field .promotion.rule) || abort
  [[ "${rule}" == 'keep-primaries' ]]
}

# == run-directory.sh

# Succeeds if the named file exists in RUN_DIR. To learn how far a recovery has come, use get_recovery_state instead.
has_recovery_file() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

# Creates an empty file in RUN_DIR, or updates its time. Verification compares such times to a fraction of a second.
touch_recovery_file() {
  local name="$1"
  run touch -- "${RUN_DIR}/${name}"
  run flush_to_disk "${RUN_DIR}"
}

# Tells the operator that this script has nothing left to do, and exits with status 0.
exit_already_done() {
  if [[ -n "${PLAN_SCRATCH:-}" ]] || is_run_for_status; then exit 0; fi # the calling script says so itself
  if is_run_by_recover_sh; then narrate 'Already done'; else info "Already done. Next: ${NEXT}"; fi
  exit 0
}

# Succeeds if this bundle may continue the recovery with the given ID. The recovery must have begun on RECOVERY_HOST,
# with this bundle or with one that differs only in its timeouts. Such bundles have different IDs (PLAN), so they are
# recognized by PLAN_FAMILY: a digest that ignores timeouts, and is part of every new recovery ID.
is_recovery_of_this_bundle() {
  local recovery_id="$1"
  [[ "${recovery_id}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]] \
    || [[ "${recovery_id}" =~ ^"${CLUSTER}-${RECOVERY_HOST}"-[0-9a-f]+-[0-9]+\."${PLAN_FAMILY}"[0-9a-f]+$ ]]
}

# Succeeds if the recovery with the given ID was begun with another bundle, whichever its recovery host is.
is_recovery_of_other_bundle() {
  local recovery_id="$1"
  [[ -n "${recovery_id}" && "${recovery_id}" != *-"${RUN_DIGEST}"-* && "${recovery_id}" != *."${PLAN_FAMILY}"* ]]
}

# Prints how the operator can recognize the bundle that began a recovery. The argument is the recovery's name or ID.
describe_bundle_of_recovery() {
  local without_number="${1%-*}"
  echo "the bundle whose recover.sh contains ${without_number##*-}"
}

# Prints the ID of the recovery that restored this cluster, which is stored in the etcd key plan-recovery.
get_recovery_id_from_etcd() { etcdctl_timed get --print-value-only plan-recovery; }

# Exits with specific advice if an error from etcdctl shows a rejected password or a failed TLS handshake.
require_no_login_or_tls_error() {
  local error="$1"
  if is_login_denied "${error}"; then
    die 78 "the cluster rejects ${HOST}'s password: authentication failed" "${REJOIN_ADVICE}"
  elif [[ "${error}" =~ tls:\ [^\"\\]* ]]; then
    die 78 "the TLS handshake with ${RECOVERY_ETCD} failed: ${BASH_REMATCH[0]}" \
      "correct the clock (date). If the clock is right and the certificates are damaged, ${REJOIN_ADVICE}"
  fi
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

# Prints when a step was recorded, in seconds since 1970. Prints 0 if the record does not have the step.
get_step_time() {
  local name="$1"
  local entry
  local -A RECORDED
  load_step_record || return
  entry="${RECORDED["${name}"]:-0}"
  echo "${entry%% *}"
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

# ==== 6. Quorum =======================================================================================================

# == old-cluster.sh
# The old cluster can run without this host: behind a network partition, or when its servers boot again. Patroni may
# then promote a replica there, and this host's etcd data would not show that promotion.

# Detects split brain, by probing the servers outside the restored cluster. The arguments are the restored cluster's
# voting members and a connection timeout. Prints `HOST serving` for a server that has a leader, and so runs the old
# cluster. Prints `HOST unknown` for a server that may have a leader.
probe_old_cluster() {
  local voters="$1" seconds="$2"
  local host state answers found outsiders=''
  for host in "${SERVERS[@]}"; do
    if ! is_listed "${host}" "${voters}"; then outsiders+=" ${host}"; fi
  done
  answers=$(query_each_in_parallel "${outsiders}" describe_server "${seconds}" | sed '/ unreachable$/d')
  if [[ -z "${answers}" ]]; then return 0; fi
  found=$(jq_find_old_cluster -Rnr --arg voters "${voters}" <<<"${answers}")
  if [[ -z "${found}" ]]; then return 0; fi
  voters=$(list_voting_members | cut -d ' ' -f 1) # a host may have joined just now
  while read -r host state; do
    if ! is_listed "${host}" "${voters}"; then echo "${host} ${state}"; fi
  done <<<"${found}"
}

# Reads the output of probe_old_cluster, and prints the servers that are in the given state, separated by spaces.
select_servers_in_state() {
  local state="$1"
  sed -n "s/ ${state}\$//p" | paste -sd ' '
}

# ==== 8. Swarm ========================================================================================================

# == force-new-cluster.sh

# Succeeds if this machine is a Swarm manager that cannot reach enough other managers to form a majority.
has_too_few_managers() {
  local DOCKER_INFO counts
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return 1 # require_swarm_leader reports that
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}" || return 1
  counts=$(count_other_managers) || abort
  ! is_manager_majority "${counts% *}" "${counts#* }"
}

# Prints how many of the other managers are reachable, and how many there are. This tests their ports, because for half
# a minute after losing quorum, Docker still answers as if it had a leader.
count_other_managers() {
  local listing reachable
  local -a other_managers
  # shellcheck disable=SC2016  # a jq variable
  listing=$(get_docker_info '.Swarm | .NodeID as $own
    | [.RemoteManagers[]? | select(.NodeID != $own).Addr] | join(" ")') || return
  read -ra other_managers <<<"${listing}"
  reachable=$(get_listening_endpoints 1.3 "${other_managers[@]}" | wc -l) || return # allows for one lost packet
  echo "${reachable} ${#other_managers[@]}"
}

# Succeeds if this manager and the other reachable managers together are a majority of the Swarm's managers.
is_manager_majority() {
  local reachable="$1" others="$2"
  ((2 * (reachable + 1) > others + 1))
}

# Exits unless Docker's overlay networking is up, if that can be checked.
# After --force-new-cluster, Docker's network agent sometimes never starts again (moby/moby#36860). The Control Plane
# still works, because it uses the host's network, but the databases on this host are cut off from all others.
require_overlay_networking() {
  if ! poll_until "${DEADLINE_ETCD}" "Docker's overlay networking" 'up|unsupported' probe_overlay_networking; then
    die_timed_out "Docker's overlay networking is down, and the databases need it: nothing listens on port 7946" \
      'systemctl restart docker, wait a minute, then run this script again'
  elif [[ "${LAST_STATE}" == 'unsupported' ]]; then
    warn "could not check Docker's overlay networking. If nothing listens on port 7946, restart Docker"
  fi
}

probe_overlay_networking() {
  local sockets status=0
  sockets=$(ss --no-header --listening --tcp --numeric 'sport = :7946') || status=$?
  if ((status > 128)); then return "${status}"; fi
  if ((status != 0)); then
    echo unsupported
  elif [[ -n "${sockets}" ]]; then
    echo up
  else
    echo down
  fi
}

# == restart.sh

# Prints the ID of the Swarm task that should currently be running for a service.
get_running_task() {
  local service="$1"
  docker_retry service ps --filter desired-state=running --quiet --no-trunc "${service}" | sed -n 1p
}

# Sets RESTARTS to the hosts whose Control Plane still needs a restart, with this host last. A server that still has its
# start guard is selected under any policy, because removing the guard's mount needs a restart. The policy adds:
#   all-at-once   every host that has not been restarted yet
#   rolling       this host, but only if a server of the old cluster has rejoined
# The rolling policy skips a server that has joined as a new host, because that server has never seen the old cluster.
select_hosts_to_restart() {
  local policy="$1"
  local host saved_delay
  local -a candidates=("${OTHER_SERVERS[@]}" "${HOST}")
  RESTARTS=()
  if [[ "${policy}" == 'all-at-once' ]]; then
    candidates=("${CLIENTS[@]}" "${candidates[@]}")
  elif ((${#VOTERS[@]} < 3)); then
    advise 'No server is restarted, because stopping any of them would lose quorum. Run this script again once there are three voting members'
    return
  fi
  for host in "${candidates[@]}"; do
    if ! is_registered "${host}"; then continue; fi
    saved_delay=$(get_saved_restart_delay "${SERVICE_OF["${host}"]}")
    if [[ -n "${saved_delay}" ]] || has_recovery_file "restarting.${host}"; then
      RESTARTS+=("${host}")
    elif ! has_recorded_step started || has_recovery_file "restarted.${host}"; then
      continue
    elif [[ "${policy}" == 'all-at-once' ]] \
      || { [[ "${policy}:${host}" == "rolling:${HOST}" ]] && is_any_restart_planned_or_done; }; then
      RESTARTS+=("${host}")
    fi
  done
}

# Succeeds if any host has been selected for a restart, or has already been restarted in this recovery.
is_any_restart_planned_or_done() { ((${#RESTARTS[@]} > 0)) || compgen -G "${RUN_DIR}/restarted.*" >/dev/null; }

# Prints the state of the Swarm task that replaces a service's old task, or `stopping` until there is a new task.
probe_new_task() {
  local service="$1" old_task="$2"
  local task
  task=$(get_running_task "${service}") || return
  if [[ -z "${task}" || "${task}" == "${old_task}" ]]; then
    echo stopping
  else
    docker_once inspect --format '{{.Status.State}}' "${task}" 2>/dev/null | grep .
  fi
}

# == stack-reader.sh
# Reads stack files with awk, because hosts have no YAML tool and Docker 20.10 has no "stack config". The parser may
# miss values in unusual YAML. That never blocks a recovery, because only the values that it finds are checked.

# Flattens a stack file into one line per value: a path such as /services/host-1/image, a tab, and the value. All items
# of a list have the same path. YAML aliases are resolved, and each variable is replaced with its default.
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

# Succeeds if a stack file uses an environment variable that has no default.
has_stack_variables() {
  local file="$1"
  has_match -E '^([^#$]|[$][$]|[$]\{\w+:?[-+])*[$](\{\w+(\}|:?[?])|[A-Za-z_])' -- "${file}"
}

# Prints each value of a parsed stack file whose path matches an extended regular expression. A path looks like
# /services/host-1/image.
get_stack_values() {
  local stack="$1" pattern="$2"
  awk -F '\t' -v pattern="^${pattern}\$" '$1 ~ pattern { print $2 }' <<<"${stack}"
}

# Prints the image of a service, by default this host's.
get_stack_image() {
  local stack="$1" service="${2:-${SERVICE}}"
  get_stack_values "${stack}" "/services/${service#"${STACK}_"}/image" | tail -n 1
}

# == stack.sh

# Prints NAME NODE_ID for each service of the stack that is pinned to a node.
get_service_node_constraints() {
  local deployed host
  local -a stack_services=()
  deployed=$(get_hosts_with_swarm_service "${HOSTS[@]}")
  if [[ -z "${deployed}" ]]; then return 0; fi
  for host in ${deployed}; do stack_services+=("${SERVICE_OF["${host}"]}"); done
  docker_retry service inspect "${stack_services[@]}" | jq -r --arg prefix "${STACK}_" '.[].Spec
    | (.Name | ltrimstr($prefix)) + " "
      + (.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id)'
}

# Prints a stack file with its node.id constraints and IP addresses brought up to date. The argument `pins` has the
# current Swarm node of each service, as lines of SERVICE NODE_ID.
get_corrected_stack() {
  local file="$1" pins="$2"
  PINS="${pins}" awk '
    BEGIN { count = split(ENVIRON["PINS"], words); for (i = 1; i < count; i += 2) node_of[words[i]] = words[i + 1] }
    /^ *[^ #\r]/ {
      indent = match($0, /[^ ]/)
      if (indent <= service_indent) service = ""
      key = $1
      gsub(/["\047\r]/, "", key)
      if (service == "" && sub(/:$/, "", key) && key in node_of) { service = key; service_indent = indent }
      if (service != "" && match($0, /node\.id *== */)) {
        head = substr($0, 1, RSTART + RLENGTH - 1)
        tail = substr($0, RSTART + RLENGTH)
        sub(/^[a-z0-9]+/, node_of[service], tail)
        $0 = head tail
      }
    }
    { print }' "${file}" | replace_former_addresses 'PGEDGE_.*ADDRESS'
}

# Works out whether the stack file is outdated. Sets CORRECTED_STACK to the corrected text, or empties it if there is
# nothing to correct. Sets PINS to each service's current Swarm node. An outdated file can pin services to Swarm nodes
# that have been replaced. Deploying it would stop those servers, which could cost the cluster its quorum.
compute_stack_file_corrections() {
  PINS=$(get_service_node_constraints)
  CORRECTED_STACK=''
  if [[ ! -s "${STACK_PATH}" ]]; then return; fi
  CORRECTED_STACK=$(get_corrected_stack "${STACK_PATH}" "${PINS}")
  if [[ "${CORRECTED_STACK}" == "$(<"${STACK_PATH}")" ]]; then CORRECTED_STACK=''; fi
}

# Succeeds if the stack file needs corrections, and STACK_PATH.corrected does not have them yet.
must_write_corrected_stack() {
  local file="${STACK_PATH}.corrected"
  [[ -n "${CORRECTED_STACK}" ]] && [[ ! -e "${file}" || "$(<"${file}")" != "${CORRECTED_STACK}" ]]
}

warn_about_outdated_stack_file() {
  local name node host file="${STACK_PATH}" is_outdated='no' unpinned='' removed=''
  local -a pin_files=("${RUN_DIR}/pins")
  if [[ -n "${CORRECTED_STACK}" ]]; then
    remind "${STACK_PATH} still refers to replaced Swarm nodes or old IP addresses, and deploying it can lose quorum again. Replace every copy of it with ${STACK_PATH}.corrected"
    file+='.corrected' is_outdated='yes'
  fi
  if [[ -f "${file}" ]]; then pin_files+=("${file}"); fi
  while read -r name node; do
    if has_recovery_file pins && ! has_match -F -- "${node}" "${pin_files[@]}"; then
      unpinned+="${unpinned:+, }${name} to node.id==${node}"
    fi
  done <<<"${PINS}"
  if [[ -n "${unpinned}" ]]; then
    remind "before the next deploy, pin these services in your stack file, or the deploy will stop them: ${unpinned}"
    is_outdated='yes'
  fi
  if [[ "${is_outdated}" == 'yes' ]]; then report_deploy_command "${file}"; fi
  for host in "${HOSTS[@]}"; do
    if ! is_registered "${host}"; then removed+="${removed:+ or }${host}"; fi
  done
  if [[ -n "${removed}" ]]; then
    warn "if ${removed} does not join again, delete its service from your stack file: otherwise a deploy would let that Control Plane start with its old data"
  fi
}

# Tells the operator to use "--resolve-image never" at the next deploy, so that each service keeps its current image.
# Without that option, Docker looks up each image's digest again. It gets none if no registry answers, and a different
# one from a substitute registry. Either way, the service would refer to an image that its host lacks, and would stop.
report_deploy_command() {
  local file="$1"
  local command place="on ${HOST}"
  if [[ -f "${file}" ]]; then
    report_image_changes "${file}"
    if has_stack_variables "${file}"; then place+=', after exporting the variables that the file uses'; fi
  else
    file='YOUR_STACK_FILE' place='on a Swarm manager'
  fi
  printf -v command 'docker stack deploy --resolve-image never --compose-file %q %q' "${file}" "${STACK}"
  remind "when you next deploy the stack, use --resolve-image never, so that each host keeps its current image. Run ${place}: ${command}"
}

# Warns about each service whose image would change at the next "docker stack deploy". The image stays if the stack file
# names either the running image or the image of the last deploy. The label com.docker.stack.image has the latter.
report_image_changes() {
  local file="$1"
  local stack deployed host images running previous next
  stack=$(read_stack_file "${file}")
  deployed=$(get_hosts_with_swarm_service "${HOSTS[@]}")
  for host in ${deployed}; do
    next=$(get_stack_image "${stack}" "${SERVICE_OF["${host}"]}")
    if [[ -z "${next}" || "${next}" == *'$'* ]]; then continue; fi # the image depends on a shell variable
    images=$(get_service_spec "${SERVICE_OF["${host}"]}" \
      '"\(.TaskTemplate.ContainerSpec.Image) \(.Labels["com.docker.stack.image"])"')
    read -r running previous <<<"${images}"
    if is_one_of "${next}" "${running}" "${previous}"; then
      continue
    elif is_one_of "${running%@*}" "${next}" "${next}:latest" && has_image_tag "${running}"; then
      remind "before the next deploy, give the image on ${host} the name that the stack file uses. Run there: docker tag ${running} ${next}"
    else
      remind "before the next deploy, check the image of ${host}: it runs ${running}, but ${file} has ${next}. Correct the file, or pull or load that image there"
    fi
  done
}

# ==== 10. Databases ===================================================================================================

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 responds with {} if there are none.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the databases that --restore-database has asked to restore from their backups. The list comes from etcd,
# because the API does not list such a database between its deletion and its restore.
list_databases_to_restore() {
  etcdctl_timed get --prefix --keys-only plan-recovery/restore/ | sed -n 's|^plan-recovery/restore/||p'
}

# Exits unless a database named in an option exists, or is waiting to be restored from its backups.
require_known_database() {
  local database="$1" option="$2"
  local known requested
  known=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if is_listed "${database}" "${known}"; then return 0; fi
  requested=$(list_databases_to_restore) || die 75 'could not list the databases to restore' 'run this script again'
  if is_listed "${database}" "${requested}"; then return 0; fi
  known=$(printf '%s\n' "${known}" "${requested}" | sed '/^$/d' | sort -u | sort -V)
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
  get_control_plane_etcd_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
}

# Prints an instance's connection details on one line, or fails: ID HOST PORT, the superuser's CA, certificate and key
# in base64, and the paths of those three files. Logging in to etcd is slow, so the details are cached in memory. The
# cache is cleared when a Control Plane task may have changed them.
get_instance_credentials() (
  local database="$1" instance="$2"
  local lock records access
  exec {lock}>>"${SCRATCH}/access"
  flock "${lock}" || return # several instances are queried in parallel
  if ! grep -q "^${instance} " "${SCRATCH}/access"; then
    records=$(read_etcd_database_state "/resource_state/${database}" 3>&2) || return 1
    access=$(jq_list_instance_access -r <<<"${records}") || return
    echo "${access}" >>"${SCRATCH}/access"
  fi
  grep -m 1 "^${instance} " "${SCRATCH}/access"
)

# Fills the cache of get_instance_credentials from a result of read_etcd_database_state.
cache_instance_credentials() {
  local records="$1"
  jq_list_instance_access -r <<<"${records}" >"${SCRATCH}/access"
}

# Prints the database's instances that belong on this host but have no data directory here.
list_instances_without_data() {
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

# Prints the instances that an operator has stopped through the API, and not started again. The optional second
# argument is a task ID, or its beginning. That task and all later ones are then ignored.
list_stopped_instances() {
  local database="$1" until="${2:-}"
  get_database_tasks "${database}" | jq_list_stopped_instances -nr --arg until "${until}"
}

die_database_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# == drift.sh
# Reports databases and instances that were created or deleted after the restored etcd data was written. The restored
# data can be that old if it came from a backup, or from a server that a network partition had cut off. These functions
# delete nothing.

# Succeeds if the restored etcd data may lack changes that the old cluster made. Works only on the recovery host.
may_have_missed_changes() {
  has_recorded_step from-backup || { has_recovery_file source && ! is_restored_data_current; }
}

# Prints a phrase for warnings, such as "after the backup": the period whose changes the restored etcd data lacks.
describe_time_of_missed_changes() {
  if has_recorded_step from-backup; then echo 'after the backup'; else echo "while ${RECOVERY_HOST} was cut off"; fi
}

# Prints the databases that are deployed but unknown to the Control Plane.
list_unknown_databases() {
  local known deployed
  known=$(list_databases) || return
  deployed=$(list_deployed_databases) || return
  jq -Rsr --rawfile known /dev/fd/4 '. / "\n" - $known / "\n" - [""] | unique[]' 4<<<"${known}" <<<"${deployed}"
}

# Prints the database of each instance on this host. A Patroni scope (cluster name) has the form DATABASE:NODE.
list_patroni_databases() { list_local_instances | sed 's/:.*//'; }

# Prints SCOPE NAME PORT for each instance that has a patroni.yaml on this host. PORT is that of Patroni's API.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '{ gsub(/"/, "") } /^[a-z]/ { section = $1; value[$1] = $2 }
        section == "restapi:" && $1 == "listen:" { port = $2; gsub(/^.*:|[^0-9]/, "", port) }
        END { print value["scope:"], value["name:"], port }' "${file}" || return
    fi
  done
}

# Prints the text that follows "database NAME was" in a warning about a deployed database that the restored etcd data
# lacks. The text gives the cause, and says how to make the Control Plane adopt the database.
describe_unknown_database() {
  local database="$1"
  local when stop_advice
  when=$(describe_time_of_missed_changes) || return
  stop_advice=$(describe_how_to_stop_instances "${database}")
  echo "created ${when}, so Patroni cannot log in to etcd. To adopt its data, ${stop_advice}, then POST \
its original id and spec to ${RECOVERY_API}/v1/databases"
}

# == postgres.sh

# Runs SQL statements on an instance, and prints their results. For statements that change anything, call this function
# through `run`, so that they are logged.
query_instance() { query_with_reconnect 30 "$@"; }

# Runs query_with_timeout, and retries if the connection fails during a promotion. A network that has just come back can
# drop connections for several seconds, and a failed query would leave the promoted node read-only. Only the instance in
# RECONNECT_TO is retried, until the deadline RECONNECT_UNTIL. Only a promotion sets those variables, because its
# statements are safe to repeat.
query_with_reconnect() {
  local instance="$3"
  local status connection_failed=2
  until query_with_timeout "$@"; do
    status=$?
    if ((status != connection_failed)) || [[ "${instance}" != "${RECONNECT_TO:-}" ]] \
      || ! is_before_deadline "${RECONNECT_UNTIL:-0}"; then
      return "${status}"
    fi
    sleep 1
  done
}

# Runs several queries on several instances. The arguments are a time limit, a database id, the database's name in
# Postgres, and then three for each query: the INSTANCES to run it on, a LABEL for its result, and the SQL. Prints
# {INSTANCE: {LABEL: RESULT}}, leaving out the queries that have failed. Connecting takes longer than a query, so each
# instance gets a single session, and the sessions run in parallel. Afterwards, list_rejections says why a query failed.
ask_instances() {
  local database="$2"
  local index instances answers
  : >"${SCRATCH}/rejections.${database}" || return
  instances=$(for ((index = 4; index <= $#; index += 3)); do echo "${!index}"; done | tr ' ' '\n' | sort -u) || return
  answers=$(query_each_in_parallel "${instances}" run_queries_in_one_session "$@" | paste -sd ,) || return
  echo "{${answers}}"
}

# Runs one instance's queries in a single psql session, and prints the JSON fragment "INSTANCE": {LABEL: RESULT}.
# After each result, psql prints a separator line with the query's label and whether it failed. awk parses that output,
# because jq garbles long lines of raw input.
run_queries_in_one_session() {
  local seconds="$1" database="$2" database_name="$3" instance="${*: -1}"
  local error_file="${SCRATCH}/error.${BASHPID}" output
  local -a queries=()
  while shift 3 && (($# > 1)); do
    if is_listed "${instance}" "$1"; then queries+=("$3" "\\echo answer $2 :ERROR"); fi
  done
  output=$(query_with_reconnect "${seconds}" "${database}" "${instance}" "${database_name}" "${queries[@]}" \
    2>"${error_file}") || echo "exit status $?" >>"${error_file}"
  if [[ -s "${error_file}" ]]; then
    debug "could not query ${instance}: $(<"${error_file}")"
    describe_rejection "${instance}" <"${error_file}" >>"${SCRATCH}/rejections.${database}" || return
  fi
  awk -v instance="${instance}" '
    /^answer .* false$/ { answers = answers ",\"" $2 "\":" (result ~ /^([[{"0-9]|true$|false$)/ ? result : "null") }
    { result = $0 }
    END { print "\"" instance "\":{" substr(answers, 2) "}" }' <<<"${output}"
}

# Reads psql's errors, and prints a sentence with the reason if Postgres has rejected a statement or the connection.
# Prints nothing if Postgres has not answered. Only an error's first line is used, because its details may quote a row.
describe_rejection() {
  local instance="$1"
  local line of_statement='^[[:upper:]]+:  (.*)' of_connection=' failed: [[:upper:]]+:  (.*)'
  while IFS= read -r line; do
    if [[ "${line}" =~ ${of_statement} ]]; then
      echo "${instance} has rejected a statement (${BASH_REMATCH[1]})"
      return
    elif [[ "${line}" =~ ${of_connection} ]]; then
      echo "${instance} has rejected the connection (${BASH_REMATCH[1]})"
      return
    fi
  done
}

# Prints a line for each instance that has rejected a query in the last call of ask_instances for this database. Each
# line begins with the instance's id.
list_rejections() {
  local database="$1"
  local file="${SCRATCH}/rejections.${database}"
  if [[ -s "${file}" ]]; then sort -- "${file}"; fi
}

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

# Prints the etcd keys below a prefix as {KEY: VALUE}. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  read_etcd get -w json --prefix "${prefix}" | jq -c --arg prefix "${prefix}" '.kvs // []
    | map({key: (.key | @base64d | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))})
    | from_entries'
}

# Prints the value of an etcd key, or nothing if the key is missing. Fails if etcd does not answer.
get_etcd_value() {
  local key="$1"
  etcdctl_timed get --print-value-only "${key}"
}

# == relocation.sh
# Updates a host's certificates and configuration when that host, or the recovery host, has moved to a new address.

# Warns that hosts have new addresses, so the bundle must be compiled again.
report_changed_host_addresses() {
  local moves corrected task='correct these addresses in your inventory, compile it'
  if ! has_any_address_changed; then return 0; fi
  moves=$(list_address_changes | awk '{ print $1 " to " $3 }' | paste -sd ,)
  corrected=$(get_inventory_with_new_addresses)
  if [[ -n "${corrected}" ]]; then task="compile ${DATA_DIR}/plan-recovery/inventory.json"; fi
  warn "hosts have moved: ${moves//,/, }. Triage and monitoring still use the old addresses. Once the recovery is \
finished, ${task}, and set up every server with the new bundle"
}

# == swarm/client-containers.sh

# Prints the name of the idle Swarm service in which this script runs psql. The name uses a hash of the host and the
# database, because Docker limits names to 63 characters.
get_psql_service_name() {
  local database="$1"
  local digest
  digest=$(sha256sum <<<"${HOST} ${database}") || return
  echo "plan-recovery-query-${digest:0:12}"
}

find_service_container() {
  local service="$1"
  docker_retry ps --quiet --latest --filter status=running --filter "label=com.docker.swarm.service.name=${service}"
}

# Prints `container ID` once the helper service for psql is running, or else the state of its Swarm task.
probe_psql_service() {
  local service="$1"
  local container
  container=$(find_service_container "${service}") || return
  if [[ -n "${container}" ]]; then echo "container ${container}"; else probe_service_task "${service}"; fi
}

# Prints Docker's description of the first Postgres service that has the given label, or fails.
inspect_postgres_service() {
  local label="$1"
  local services
  services=$(docker_retry service ls --quiet --filter label=pgedge.component=postgres \
    --filter "label=${label}") || return
  [[ -n "${services}" ]] && docker_retry service inspect "${services%%$'\n'*}"
}

# Prints the state of a Swarm service's task, such as Running or Failed.
probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || return
  echo "${state%% *}"
}

# == swarm/database-instances.sh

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
  list_patroni_databases || return
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

describe_how_to_stop_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
}

# On Swarm, any database can be queried from here, because psql runs in a container on the database's own network.
can_query_database() { true; }

get_connection_string() {
  local database="$1" instance="$2"
  local access host port ca certificate key
  access=$(get_instance_credentials "${database}" "${instance}") || return
  read -r _ host port _ _ _ ca certificate key <<<"${access}"
  echo "host=${host} port=${port} sslcert=${certificate} sslkey=${key} sslrootcert=${ca} user=pgedge connect_timeout=10"
}

# Prints each of the given instances that is running but has no DNS name in the database's network. Swarm can fail to
# publish the name of a container that starts while the Swarm has no leader. psql has no distinct exit status for that
# failure, so its error message is checked.
list_unresolved_instances() {
  local database="$1" instances="$2"
  local instance error service state
  for instance in ${instances}; do
    if error=$(query_with_timeout 30 "${database}" "${instance}" postgres 2>&1 </dev/null); then continue; fi
    if [[ "${error}" != *'could not translate host name'* ]]; then continue; fi
    service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
    if [[ -z "${service}" ]]; then continue; fi
    state=$(probe_service_task "${service}") || return
    if [[ "${state}" == 'Running' ]]; then echo "${instance}"; fi
  done
}

# == swarm/instance-control.sh
# Stops and starts the Postgres instances of a Swarm cluster, and reads the WAL of a stopped one.

describe_how_to_restart_instance() {
  local instance="$1"
  echo "run \"docker service ls -qf label=pgedge.instance.id=${instance}" \
    "| xargs docker service update --force --no-resolve-image\""
}

# == configure-session.sql

# Runs at the start of every Postgres session of these scripts, and overrides database settings that could
# interfere. For example, a custom search path could make the superuser call a user's function instead of a
# built-in one. Commits in this session do not wait for a synchronous standby, because that standby may be
# lost. Application commits and row repairs still wait for the standby.
IFS= read -rd '' SQL_CONFIGURE_SESSION <<'SQL' || true
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET ROLE NONE;
    SET spock.readonly = off;
    SET search_path = pg_catalog, pg_temp;
    DO $$ BEGIN
      PERFORM set_config(name, value, false) FROM pg_settings JOIN (VALUES
        ('statement_timeout', '0'), ('transaction_timeout', '0'), ('lock_timeout', '1 min'),
        ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
        ('default_transaction_read_only', 'off'), ('default_transaction_isolation', 'read committed'),
        ('standard_conforming_strings', 'on'), ('array_nulls', 'on'), ('DateStyle', 'ISO'),
        ('client_min_messages', 'error'), ('jit', 'off'), ('synchronous_commit', 'local'),
        ('spock.enable_ddl_replication', 'off'), ('event_triggers', 'off')) AS wanted (name, value) USING (name);
    END $$;
SQL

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

# == find-metadata-drift.jq

# Finds drift in a database's replication metadata: the replication sets, tables, subscriptions, sequences, views and
# extensions that are missing or wrong on a node. Reads the nodes' current metadata, and the metadata saved at the last
# backup (see add_saved_metadata). Prints an array of differences, in the order in which to fix them. Each has:
#   node, kind, text   the affected node, the kind of object, and a description
#   sql                the statement that fixes the difference on that node
#   is_certain         whether the statement is known to be right, so that no operator has to decide about it
#   is_of_rebuilt      whether the difference was caused by rebuilding a node
#   repair             a description of the rows that may be missing as a result
jq_find_metadata_drift() {
  jq '
    # Decides which replication sets, subscriptions and sequences each node should have. The input comes from
    # add_saved_metadata: `metadata` describes the nodes as they are now, `saved_metadata` describes them at the last
    # backup, and `rebuilt` names a node that is known to have been rebuilt.
    def nodes: .metadata | keys[];

    # Discards the saved metadata if it belongs to an earlier database with the same id. The sign of that is
    # that every node'\''s Postgres system identifier has changed since the last backup.
    def drop_metadata_of_other_database:
      if any(nodes as $node | .metadata[$node].system == .saved_metadata[$node].system; .) then .
      else .saved_metadata = {} end;

    # True if $node has been rebuilt. A rebuilt node has only the Control Plane'\''s default replication sets and
    # sequences. If the last backup recorded the node, the test is whether its system identifier has changed
    # since. Otherwise the test is whether the node was copied from another node.
    def is_rebuilt($node): .metadata[$node] as $now | .saved_metadata[$node] as $before
      | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
    def original_nodes: nodes as $node | select(is_rebuilt($node) | not) | $node;
    def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

    # Returns a value from the metadata that the last backup saved for the rebuilt $node. The argument `part` is a
    # jq filter that selects the value. Returns nothing if the value has since changed on a surviving node. Such a
    # change was deliberate, so the backup is out of date.
    def saved_value($node; part):
      select(all(original_nodes as $other | (.saved_metadata[$other] | part) as $before
        | $before == null or $before == (.metadata[$other] | part); .))
      | .saved_metadata[$node] | part | values;

    # Returns the nodes to use as a model for the rebuilt $node, when no backup has saved its metadata. These
    # are the nodes that were not rebuilt. The node from which $node was copied comes first.
    def model_nodes($node): .metadata[$node].source as $source | [original_nodes] | sort_by(. != $source)[];

    # True if a sequence is behind its earlier state $before. This also works for a sequence that counts down.
    def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

    # Returns the state that the sequence $name should have on the rebuilt $node.
    def expected_sequence($node; $name):
      [saved_value($node; .sequences[$name].definition), .metadata[$node].sequences[$name].definition][0] as $definition
      | .saved_metadata[$node].sequences[$name] | values | .definition = $definition;

    # Quotes a value as a SQL string literal.
    def literal: if . == null then "NULL" else "\u0027\(gsub("\u0027"; "\u0027\u0027"))\u0027" end;
    # Wraps a SQL statement so that Spock does not replicate it to the other nodes.
    def unreplicated: "SET spock.enable_ddl_replication = off; \(.)";

    # Reads a node'\''s metadata, and returns the replication sets that contain $table. For a partitioned table,
    # `default_insert_only` is returned as `default`. Spock picks either set, depending on how the table was
    # created. The choice is harmless, because only the partitions'\'' sets decide which rows replicate. A
    # partitioned table does need some set, or Spock would not copy its partitions to a new node.
    def membership($table): . as $node_metadata | .tables[$table] | values
      | if $node_metadata.parents[$table] then map(.set |= sub("^default_insert_only$"; "default")) | unique else . end;

    # Returns the replication sets that $table should be in on $node, or nothing if it is in those sets already.
    def expect_table($node; $table): .metadata as $metadata | ($metadata[$node] | membership($table)) as $now
      | if is_rebuilt($node) then
          first((saved_value($node; .tables[$table]) | {sets: ., is_certain: true}),
            # Else copy another node'\''s sets. A row filter makes that uncertain, as filters often differ by node.
            ($metadata[model_nodes($node)].tables[$table] | values | {sets: ., is_certain: all(.filter == null)}))
        else
          [$metadata[original_nodes] | membership($table)] as $all
          | select($all | any(map(.set) != ($now | map(.set))))
          | {sets: (.saved_metadata[$node].tables[$table] // ($all | max_by(length)))}
          | select((.sets | map(.set)) != ($now | map(.set)))
        end
      | select((.sets as $sets | $metadata[$node] | .tables = {($table): $sets} | membership($table)) != $now);

    # Finds the tables that are in the wrong replication sets on a node.
    def table_drift: nodes as $node | .metadata[$node].tables as $tables | ($tables | keys[]) as $table
      | $tables[$table] as $now | expect_table($node; $table) | (.sets | map(.set) | join(", ")) as $names
      | . + {$node, kind: "table", sql: ([
          (($now - .sets)[] | "SELECT spock.repset_remove_table(\(.set | literal), \($table | literal), false);"),
          ((.sets - $now)[] | "SELECT spock.repset_add_table(\(.set | literal), \($table | literal), include_partitions => false"
            + if .columns then ", columns => ARRAY[\(.columns | map(literal) | join(", "))]" else "" end
            + if .filter then ", row_filter => \(.filter | literal));" else ");" end)] | join(" "))}
      + if .sets == [] then {text: "\($node) replicates \($table), which should be local to that node"}
        elif .is_certain == false then {text: "no backup has recorded the row filter of \($table) on \($node), so this statement uses the filter of another node"}
        else {text: "\($node) does not replicate \($table) (\($names)) as it should"} end
      + if $now == [] then {repair: "other nodes may be missing rows of \($node), which did not replicate \($table)"} else {} end;

    # Finds the tables that one node replicates and another node lacks.
    def missing_tables: nodes as $node | (nodes | select(. != $node)) as $other
      | (.metadata[$other].tables | to_entries[] | select(.value != []).key) as $table
      | select(.metadata[$node].tables[$table] == null)
      | select(.saved_metadata[$other].tables[$table] == null or .saved_metadata[$node].tables[$table] != null)
      | {$node, kind: "missing table", text: "\($node) has no table \($table), which \($other) replicates: create it there",
        repair: "\($node) is missing rows of \($table), because it had no such table"};

    # Finds the replication sets that are missing or different on a rebuilt node.
    def replication_set_drift: rebuilt_nodes as $node | .metadata[$node].sets as $now
      | ([{}, .metadata[model_nodes($node)].sets, .saved_metadata[$node].sets] | add | to_entries[])
        as {key: $set, value: $actions}
      | select($now[$set] != $actions)
      | {$node, kind: "set", is_certain: true, text: "the replication set \($set) on \($node) is missing or differs",
        sql: "SELECT spock.repset_\(if $now[$set] then "alter" else "create" end)(\($set | literal), \($actions | map(tostring) | join(", ")));"};

    # True if $node should subscribe to the replication set $set of $provider. The metadata saved at the last
    # backup decides. If there is none, the surviving nodes'\'' subscriptions to each other decide. This matters
    # because the Control Plane gives only the default sets to the subscriptions to and from a new node.
    def should_subscribe($node; $provider; $set):
      if .saved_metadata[$node].subscriptions[$provider] and .saved_metadata[$provider].sets[$set] then
        any(.saved_metadata[$node].subscriptions[$provider].sets[]; . == $set)
      else
        [.metadata[original_nodes].subscriptions[original_nodes] | values] as $others
        | any(.metadata[].tables[][]; .set == $set) and ($others == [] or IN($set; $others[].sets[]))
      end;

    # Finds the replication sets that are missing from a subscription, if either of its nodes was rebuilt.
    def subscription_drift: nodes as $node | (.metadata[$node].subscriptions | to_entries[]) as {key: $provider, $value}
      | select(.metadata[$provider] and (is_rebuilt($node) or is_rebuilt($provider)))
      | ((.metadata[$provider].sets | keys) - $value.sets)[] as $set | select(should_subscribe($node; $provider; $set))
      | {$node, $provider, $set, kind: "subscription", is_certain: true, is_of_rebuilt: true,
        text: "\($node) does not subscribe to the set \($set) of \($provider)",
        sql: "SELECT spock.sub_add_repset(\($value.name | literal), \($set | literal));",
        repair: "\($node) may be missing rows of \($provider), because it did not subscribe to the set \($set)"};

    # Finds the sequences that have started over on a rebuilt node, and suggests SQL to advance them. Copying a
    # node does not copy sequence values. Each node usually has its own range of values, which a backup records.
    # Without a backup, the SQL starts a new range far above all values in use.
    def sequence_drift: rebuilt_nodes as $node
      | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
      | [expected_sequence($node; $name)][0] as $before
      | [.metadata[].sequences[$name] | select(.is_called).next] as $used
      | {$node, kind: "sequence"}
      + if $before then
          select(($now | is_behind($before)) or (($now.is_called | not) and $now.definition != $before.definition))
          | {text: "the sequence \($name) on \($node) has restarted. This statement moves it a million values past its position at the last backup",
            sql: ("ALTER SEQUENCE \($name) \($before.definition) RESTART; "
              + "SELECT setval(\($name | literal), \($before.next) + \($before.increment) * 1000000::bigint);"
              | unreplicated)}
        else
          select(($now.is_called | not) and ($now.has_rows or $used != []))
          | select(.metadata[$node].tables[$now.table // ""] != [])
          | ([nodes] | index([$node]) + 1) as $rank
          | ([($now | select(.table) | "(SELECT max(\(.column)) FROM \(.table))"), $used[], "0"] | join(", ")) as $highest
          | {text: "the sequence \($name) on \($node) has restarted, and no backup has recorded its range. This statement starts a new range",
            sql: ("ALTER SEQUENCE \($name) NO MAXVALUE; "
              + "SELECT setval(\($name | literal), greatest(\($highest))::bigint + \($rank)00000000);" | unreplicated)}
        end;

    # Returns the SQL that moves the sequence $name past its position on every node: by a million values, or by 1%
    # of its remaining values if that is less. The margin covers what other nodes use until the statement has run.
    def advance_past_all_nodes($name): [.metadata[].sequences[$name] | values] as $copies
      | (if $copies[0].increment | startswith("-") then ["least", "seqmin"] else ["greatest", "seqmax"] end)
        as [$furthest, $bound]
      | "SELECT setval(seqrelid, (used + seqincrement * least(1000000, div(\($bound) - used, seqincrement * 100.0)))::bigint) "
        + "FROM pg_sequence, CAST(\($furthest)(\($copies | map(.next) | join(", "))) AS numeric) AS used "
        + "WHERE seqrelid = \($name | literal)::regclass;";

    # Finds the sequences that the lost node had in replication sets, and the rebuilt node does not. Spock
    # overwrites the subscribers'\'' sequence with the published value, even if that moves it backwards. Applications
    # may have used the sequence on another node since the loss, so it is advanced first.
    def published_sequence_drift: rebuilt_nodes as $node
      | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
      | (saved_value($node; .sequences[$name].sets) - $now.sets) as $sets | select($sets != [])
      | {$node, kind: "published sequence", is_certain: true,
        text: "\($node) does not replicate the sequence \($name) (\($sets | join(", "))) as it should",
        sql: ([advance_past_all_nodes($name),
          ($sets[] | "SELECT spock.repset_add_seq(\(literal), \($name | literal), true);")] | join(" "))};

    # Finds the sequences that another node publishes, and that are behind on the node that is being completed.
    # Spock does not copy their values, and sends the next one only when the sequence has advanced. A subscriber may
    # lag behind at any time, so this is not checked once the node is complete.
    def received_sequence_drift: (.rebuilt as $node | select(.metadata[$node // ""]) | $node) as $node
      | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
      | select(any(.metadata[original_nodes].sequences[$name] | select(.sets[0]);
        . as $theirs | $now | is_behind($theirs)))
      | {$node, kind: "published sequence", is_certain: true, sql: advance_past_all_nodes($name),
        text: "the sequence \($name) on \($node) is behind the node that replicates it"};

    # Finds the materialized views that are empty on a rebuilt node, but should be populated.
    def view_drift: rebuilt_nodes as $node | (.metadata[$node].views[] | select(.is_populated | not).name) as $name
      | select(first((.saved_metadata[$node], .metadata[model_nodes($node)]).views[]?
        | select(.name == $name)).is_populated)
      | {$node, kind: "view", is_certain: true, text: "the materialized view \($name) on \($node) is empty",
        sql: ("REFRESH MATERIALIZED VIEW \($name);" | unreplicated)};

    # Finds the Postgres extensions that a rebuilt node lacks.
    def extension_drift: rebuilt_nodes as $node
      | (first(saved_value($node; .extensions), .metadata[model_nodes($node)].extensions)
        - .metadata[$node].extensions)[]
      | {$node, kind: "extension", is_certain: true, text: "\($node) lacks the extension \(.)",
        sql: ("CREATE EXTENSION IF NOT EXISTS \(.) CASCADE;" | unreplicated)};

    drop_metadata_of_other_database | . as $all
    | [extension_drift, replication_set_drift, table_drift, missing_tables, subscription_drift,
      sequence_drift, received_sequence_drift, published_sequence_drift, view_drift]
    | map(.node as $node | .is_of_rebuilt //= ($all | is_rebuilt($node)))' "$@"
}

# == has-commits.sql

# Returns whether this instance has all of the given commits, {XID: TIME}. They come from another instance
# of the same node. A commit normally matches by its timestamp. But WAL replay loses the timestamps of some
# of Spock's own commits, so a commit without one matches if pg_xact_status reports it as committed. That
# function needs a 64-bit id, which is computed from the 32-bit XID and this instance's next transaction
# id.
sql_has_commits() {
  substitute_sql_parameters "$@" <<'SQL'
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

# Returns the state of a Postgres instance:
#   is_primary, timeline, position   its role, and its timeline and position in the WAL
#   history      a checksum of its timeline history file. This tells apart two instances that were promoted
#                separately, and so have the same timeline number but different WAL
#   is_replaying whether it still has WAL to replay, and so may have more commits than it shows. `replay_wait` is the
#                wait event of its startup process
#   commits      {XID: TIME} of the last 20 commits by transaction id, and the last 20 by time. These can differ,
#                because a transaction that Spock applies keeps its commit time from the original node
#   next_xid     the next transaction id
#   replicas     the instances that stream from it
#   slots        the number of its logical replication slots
#   is_read_only whether ALTER SYSTEM has made it read-only, as refuse-writes.sql does
#   awaited_standbys   synchronous_standby_names, if commits on this primary are waiting for a standby to connect
IFS= read -rd '' SQL_INSTANCE_STATE <<'SQL' || true
    WITH xids AS (
        SELECT n, (n % 4294967296)::text AS id
        FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(next - 100000, next - 1) AS n
        WHERE n % 4294967296 >= 3 AND current_setting('track_commit_timestamp')::boolean),
      commits AS (
        SELECT * FROM xids, extract(epoch FROM pg_xact_commit_timestamp(id::xid)) AS time WHERE time IS NOT NULL),
      latest AS (
        (SELECT * FROM commits ORDER BY n DESC LIMIT 20) UNION (SELECT * FROM commits ORDER BY time DESC LIMIT 20)),
      place AS (
        SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0' AS lsn),
      -- Also read the timeline from the name of the current WAL segment, because the control file keeps the old
      -- timeline for minutes after a switchover.
      segment AS (
        SELECT max(('x' || left(name, 8))::bit(32)::int) AS segment_timeline
        FROM place, CAST(lsn - 1 AS bigint) AS byte, pg_control_init(), pg_ls_dir('pg_wal') AS name
        WHERE name ~* ('^[0-9A-F]{8}' || lpad(to_hex(byte >> 32), 8, '0')
          || lpad(to_hex(byte % 4294967296 / bytes_per_wal_segment), 8, '0') || '$'))
    SELECT jsonb_build_object(
      'is_primary', NOT pg_is_in_recovery(),
      'timeline', timeline,
      'position', lsn,
      'history', encode(sha256(pg_read_binary_file(
        format('pg_wal/%s.history', lpad(upper(to_hex(timeline)), 8, '0')), 0, 1000000, true)), 'hex'),
      'is_replaying', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
        AND coalesce(wait_event, '') NOT IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
      'replay_wait', (SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'),
      'commits', (SELECT jsonb_object_agg(id, time::text) FROM latest),
      'next_xid', pg_snapshot_xmax(pg_current_snapshot())::text::bigint,
      'replicas', ARRAY(SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'),
      'slots', (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'),
      'is_read_only', EXISTS (SELECT FROM pg_file_settings
        WHERE (name, setting) IN (('default_transaction_read_only', 'on'), ('spock.readonly', 'all'))
          AND sourcefile LIKE '%/postgresql.auto.conf'),
      'awaited_standbys', (SELECT names FROM current_setting('synchronous_standby_names') AS names, pg_settings
        WHERE names <> '' AND name = 'synchronous_commit' AND NOT pg_is_in_recovery()
          AND (reset_val NOT IN ('off', 'local') OR EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'))
          AND (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))
            < coalesce(substring(names, '(\d+) *\(')::int, 1)),
      'has_spock', to_regclass('spock.subscription') IS NOT NULL,
      'is_archiving', current_setting('archive_command') LIKE '%archive-push%')
    FROM place, segment, pg_control_checkpoint(), pg_control_recovery(),
      greatest(timeline_id, min_recovery_end_timeline, segment_timeline) AS timeline
SQL

# == list-instance-access.jq

# Prints each instance's address and superuser certificates, in the format of get_instance_credentials.
# Reads the result of read_etcd_database_state. An instance that is still being created is a special case,
# because the Control Plane saves these details only at the end of an update. Its address is then taken from
# its Patroni member key. Its certificates are taken from another instance, because they are valid for the
# whole database.
jq_list_instance_access() {
  jq '
    .patroni as $keys | .resources | to_entries[] | .key as $database | .value.state.resources
    | .["common.postgres_certs"] as $certificates
    | [.["database.instance"] // {} | to_entries[]
      | {id: .key} + (.value.attributes.connection_info | values) + $certificates[.key].attributes]
    | .[], first(.[]) + ($keys | to_entries[] | select(.key | startswith("\($database):"))
      | {id: (.key | sub(".*/"; ""))} + (.value | objects.conn_url | strings
        | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")))
    | "\(.id) \(.PeerHost) \(.PeerPort) \(.ca_cert) \(.superuser_cert) \(.superuser_key) "
      + "\(.PeerSSLRootCert) \(.PeerSSLCert) \(.PeerSSLKey)"' "$@"
}

# == list-open-transactions.sql

# Describes up to three open transactions that prevent a replication slot from being created or advanced, oldest first.
IFS= read -rd '' SQL_LIST_OPEN_TRANSACTIONS <<'SQL' || true
    SELECT to_jsonb(ARRAY(SELECT format('%s, open since %s', name, date_trunc('second', began)) FROM (
      SELECT format('the transaction of session %s (user %s, application "%s")', pid, usename, application_name), xact_start
      FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND backend_type = 'client backend'
        AND application_name NOT LIKE '%\_copy' -- leaves out the sessions in which Spock copies tables
        AND (xact_start < now() - interval '30 s'
          OR pid IN (SELECT unnest(pg_blocking_pids(active_pid)) FROM pg_replication_slots))
      UNION ALL SELECT format('the prepared transaction %L', gid), prepared FROM pg_prepared_xacts) AS open (name, began)
      ORDER BY began LIMIT 3))
SQL

# == list-stopped-instances.jq

# Reads a database's tasks, oldest first, and prints the instances that an operator has stopped and not started again.
# The API also reports a crashed instance as stopped, so only the task history tells the two apart. An update or an
# upgrade starts every instance. If $until is not empty, only the tasks with a lower ID count.
jq_list_stopped_instances() {
  jq '
    reduce (input[] | select(.status == "completed" and ($until == "" or .task_id < $until))) as $task ([];
      if $task.type == "stop_instance" then . + [$task.instance_id]
      elif $task.type == "start_instance" then . - [$task.instance_id]
      elif $task.type | IN("create", "update", "upgrade") then []
      else . end)
    | unique[]' "$@"
}

# == progress.sql

# Returns how far this node has applied the commits of each provider, as {PROVIDER: {...}}:
#   slot           the name of the subscription's slot on the provider
#   is_listening   the apply worker has been running for at least 30 s, and is waiting for data
#   is_down        Spock reports the subscription as down
#   lsn            the position in the provider's WAL at which the subscription would resume. WAL replay does not
#                  advance this position, so on a replica or after a crash it is too low until the next change arrives
#   replayed_lsn   the provider's highest position that WAL replay has seen. If the provider has been replaced, this
#                  may be a position in the WAL of the earlier node with that name
#   recorded_lsn   the position according to spock.progress, which may belong to such an earlier node too
#   committed_at   the time of the last applied commit according to spock.progress, which can miss the final second
#   last_applied   the exact time of that commit, or null if the commit is not among the node's recent transactions
#   received_until, received_at_least   an upper and a lower bound for that time. Both equal last_applied if known
IFS= read -rd '' SQL_PROGRESS <<'SQL' || true
    WITH applied AS (
        SELECT c.roident, max(c.timestamp) AS at
        FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 100000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
        WHERE current_setting('track_commit_timestamp')::boolean GROUP BY 1)
    SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
      'slot', s.sub_slot_name, 'lsn', coalesce(o.remote_lsn, '0/0') - '0/0',
      'is_listening', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = format('spock apply %s:%s', datid, s.sub_id)
        AND wait_event_type = 'Extension' AND backend_start < now() - interval '30 s'),
      'is_down', CASE WHEN NOT pg_is_in_recovery() THEN
        EXISTS (SELECT FROM spock.sub_show_status() WHERE subscription_name = s.sub_name AND status = 'down') END,
      'is_stopped_by_exception', NOT s.sub_enabled AND current_setting('spock.exception_behaviour', true) = 'sub_disable'
        AND EXISTS (SELECT FROM spock.exception_log WHERE operation = 'SUB_DISABLE' AND strpos(error_message, s.sub_name) > 0),
      'replayed_lsn', (SELECT remote_lsn - '0/0' FROM pg_replication_origin_status WHERE local_id = n.node_id),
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

# == replication-metadata.sql

# Returns a node's replication metadata. Spock does not replicate this metadata, so it can differ from node to node. A
# replica returns nothing.
#   system          its system identifier. A copied node gets a new one, but a restore from a backup keeps the old one
#   source          the node that it was copied from, if it still subscribes to that node
#   sets            {SET: [insert, update, delete, truncate]}
#   tables          {TABLE: [{set, columns, filter}]}. `parents` has {TABLE: true} for each partitioned table, and
#                   `partitions` the same for each partition
#   subscriptions   {PROVIDER: {name, slot, sets, is_enabled}}; `syncing` lists the tables that are still being copied
#   extras          [{text, provider}]: what a user has added to Spock here, and no script restores. `provider` is set
#                   for an option of a subscription
#   copied_mb       the megabytes that running table copies have received, or null
#   slots           its valid replication slots; `idle_slots` are those of Spock that no subscriber is using
#   sequences       {SEQUENCE: {...}} with the next value and the column that the sequence feeds. The numbers are
#                   strings, because jq would round 64-bit integers. `sets` lists the replication sets in which this
#                   node publishes the sequence. `was_published` is true if any node has ever sent or received its value
#   views           [{name, is_populated}] of the materialized views, in the order of their creation
IFS= read -rd '' SQL_REPLICATION_METADATA <<'SQL' || true
    DO $$ DECLARE sequence regclass; state jsonb; states jsonb[] := '{}';
    BEGIN
      -- Read each sequence directly, because pg_sequences does not show the next value of an unused sequence.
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
        -- Print row filters with the user's search path, as earlier backups did, so that the texts can be
        -- compared. Changing the path here is safe, because this query has already been parsed by then.
        WHERE (SELECT set_config(name, reset_val, true) FROM pg_settings WHERE name = 'search_path') IS NOT NULL
        GROUP BY 1),
      consumers AS (
        SELECT refobjid AS sequence, adrelid AS relation, adnum AS number, pg_get_expr(adbin, adrelid) AS expression
        FROM pg_depend JOIN pg_attrdef d ON classid = 'pg_attrdef'::regclass AND d.oid = objid
        UNION ALL
        SELECT objid, refobjid, refobjsubid, '' FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'i'),
      published AS (
        SELECT DISTINCT format('%I.%I', message->>'schema_name', message->>'sequence_name') AS name
        FROM spock.queue WHERE message_type = 'S'),
      sequences AS (
        SELECT DISTINCT ON (s.oid) s.name, expression, jsonb_build_object(
          'definition', format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s', seqincrement, seqmin, seqmax, seqstart),
          'increment', seqincrement::text, 'next', (last_value + seqincrement * is_called::int)::text,
          'is_called', is_called, 'table', t.name, 'column', quote_ident(attname),
          'has_rows', pg_relation_size(t.oid) > 0 OR t.relkind = 'p', 'was_published', s.name IN (TABLE published),
          'sets', ARRAY(SELECT set_name FROM spock.replication_set_seq JOIN spock.replication_set USING (set_id)
            WHERE set_seqoid = s.oid ORDER BY 1)) AS entry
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
      copies AS (SELECT * FROM spock.local_sync_status JOIN subscriptions ON sub_id = sync_subid),
      extras (provider, text) AS (
        SELECT node_name::text, format('the option %s in its subscription to %s', option, node_name)
        FROM subscriptions, unnest(ARRAY['apply_delay = ' || nullif(sub_apply_delay, '0'),
          'forward_origins = ' || nullif(sub_forward_origins, '{}')::text,
          'force_text_transfer = ' || nullif(sub_force_text_transfer, false)]) AS option WHERE option IS NOT NULL
        UNION ALL SELECT NULL, format('the subscription %I to the external node %I', sub_name, node_name)
        FROM subscriptions WHERE node_name !~ '^n[0-9]+$'
        UNION ALL SELECT NULL, format('the logical replication slot %I', slot_name) FROM pg_replication_slots
        WHERE database = current_database() AND NOT temporary AND slot_name !~ '^(spk_|plan_recovery_)'
        UNION ALL SELECT NULL, format('the slot %I of an external subscriber', slot_name) FROM pg_replication_slots
        WHERE database = current_database() AND slot_name ~ '^spk_' AND slot_name !~ '_sub_n[0-9]+_n[0-9]+'
        UNION ALL SELECT NULL, format('the %s %s of its Spock node', key, value)
        FROM spock.local_node JOIN spock.node USING (node_id), jsonb_each_text(to_jsonb(node))
        WHERE key IN ('location', 'country', 'info') AND value IS NOT NULL
        UNION ALL SELECT NULL, format('the entry %I.%I.%I in spock.pii', pii_schema, pii_table, pii_column) FROM spock.pii)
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
      'extras', ARRAY(SELECT to_jsonb(extras) FROM extras ORDER BY text),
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

# == swarm/build-swarm-requests.jq

# Builds the Docker API requests that recreate a database's missing networks and services, as lines of KIND NAME BODY.
# Reads the database's resources. $networks and $services list the existing names, one per line.
# A network keeps its old subnet, because pg_hba.conf depends on it. A service is pinned to its host's new Swarm node id
# from $nodes. It refers to networks by name, because their ids change. An instance in $stopped is scaled to 0.
jq_build_swarm_requests() {
  jq '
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
        | "service \(.Name) \(tojson)")' "$@"
}

# == swarm/list-query-options.jq

# Reads an instance's Swarm service, and prints the Docker arguments for a temporary service in which to run a
# query. That service gets the instance's Swarm node, networks, certificates and image.
jq_list_query_options() {
  jq '
    .[0].Spec.TaskTemplate
    | "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
      (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
        | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
      .ContainerSpec.Image' "$@"
}

# ==== 11. Rows ========================================================================================================

# == approvals.sh

# Prints the --approve IDs that have already been applied to a database, as a JSON array. Fails if etcd does not answer.
get_used_approval_ids() {
  local database="$1"
  retry_once get_etcd_value "plan-recovery/approvals/${database}" | jq -sc 'add // []'
}

# Prints an unused --approve ID, with which the operator can accept the difference between nodes in `description`.
# Row repairs get their IDs from make_approval_id in offer-choices.sql instead, because their descriptions must stay
# inside Postgres.
get_approval_id() {
  local database="$1" description="$2"
  local used hash
  used=$(get_used_approval_ids "${database}") && hash=$(sha256sum <<<"${database} ${description}") || return
  while [[ "${used}" == *"\"${hash:0:8}\""* ]]; do hash=$(sha256sum <<<"${hash}") || return; done
  echo "${hash:0:8}"
}

# == incident.sh
# After a crash, a node may apply some commits twice. The search for such commits is limited to the current incident, so
# it needs to know when the incident began. The recovery host knows that time, and other hosts read it from etcd.

# Prints how many seconds ago the incident began, or fails.
get_incident_age() {
  local began now
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    began=$(get_incident_start) || return
  else
    began=$(get_published_incident_start) || return
  fi
  [[ -n "${began}" ]] || return
  now=$(date +%s) || return
  echo "$((now > began ? now - began : 0))"
}

# Prints when the incident began, in epoch seconds. This is normally the start of the current recovery. If other
# recoveries were attempted in the 24 hours before, the earliest attempt counts.
get_incident_start() {
  local current first file began
  if has_recovery_file id; then
    current=$(get_modification_time "${RUN_DIR}/id") || return
  else
    current=$(date +%s) || return
  fi
  first="${current}"
  for file in plan-recovery/*-[0-9]*/id; do # skips snapshots/, which may be on a hung mount
    if [[ ! -e "${file}" ]]; then continue; fi
    began=$(get_modification_time "${file}") || return
    if ((began < first && began > current - 86400)); then first="${began}"; fi
  done
  echo "${first}"
}

# Prints the incident's start time as the recovery host saved it in etcd, or nothing if it is not there yet.
get_published_incident_start() {
  read_etcd get --print-value-only plan-recovery/began | awk -v id="${RECOVERY_ID}" '$1 == id { print $2 }'
}

# == repair-script.sh

# Exits unless the options for row repair name only databases that exist.
# Otherwise a misspelled database name would silently leave that database's rows unrepaired.
require_valid_repair_options() {
  local flag choices choice
  for flag in --source-of-truth --compare --rebuild --open-node; do
    choices="${OPTIONS["${flag}"]:-}"
    for choice in ${choices//,/ }; do require_known_database "${choice%=*}" "${flag}"; done
  done
}

# Succeeds unless --skip-rows was given.
may_read_rows() { [[ -z "${OPTIONS['--skip-rows']:-}" ]]; }

# == verdicts.sh
# The repair script saves the result of comparing a database's rows in etcd, under plan-recovery/verdicts/. Verification
# can then report that result without reading any rows.

# Prints the saved result of a database's last row comparison, or {}. For its fields, see jq_build_verdict.
get_comparison_result() {
  local database="$1"
  retry_once get_etcd_value "plan-recovery/verdicts/${database}" | jq -sc 'add // {}' || die_etcd_unreadable
}

# == warnings.sh

# Prints all warnings about a database, including the accepted ones, sorted and one per line.
get_missing_rows_warnings() {
  local database="$1"
  local own
  own=$(get_local_warnings "${database}") || return
  get_keys_below "plan-recovery/warnings/${database}/" | jq -r --arg own "${own}" '[.[].text] + $own / "\n" | unique[]'
}

# Prints the warnings about a database that this host has saved, one per line.
get_local_warnings() {
  local database="$1"
  local file="plan-recovery/repairs/${database}"
  if [[ -e "${file}" ]]; then grep . -- "${file}" || has_exit_status 1; fi
}

# Prints the warnings about a database that this host has saved, and that etcd lacks.
list_unpublished_warnings() {
  local database="$1"
  local own
  own=$(get_local_warnings "${database}") || return
  get_keys_below "plan-recovery/warnings/${database}/" | jq -r --arg own "${own}" '$own / "\n" - [.[].text] | unique[]'
}

# Succeeds if this host has saved a warning about any database that etcd lacks.
has_unpublished_warnings() {
  local file unpublished
  for file in plan-recovery/repairs/*; do
    if [[ ! -f "${file}" ]]; then continue; fi
    unpublished=$(list_unpublished_warnings "${file##*/}") || abort
    if [[ -n "${unpublished}" ]]; then return 0; fi
  done
  return 1
}

# == compare-schemas.jq

# Prints each difference between the schemas of a database's nodes, as {object, part, variants}. A variant is
# {value, nodes}, with a null value if those nodes lack the object or part. The input's `schemas` is an array
# of {node, schema, local}. `local` lists a node's unreplicated tables. They are skipped here, because
# find-metadata-drift.jq already reports them.
jq_compare_schemas() {
  jq '
    def difference($object; $part): group_by(.value) | select(length > 1)
      | {$object, $part, variants: map({value: .[0].value, nodes: map(.node)})};

    .schemas | INDEX(.[].local[]; .) as $local
    | select(.[0].schema as $first | any(.schema != $first))
    | ([.[].schema | keys[]] | unique[] | select($local[.] | not)) as $object
    | map({node, value: .schema[$object]})
    | if map(.value) | unique | length == 1 then empty
      elif any(.value == null) then map(.value |= if . then "present" else null end) | difference($object; "")
      else ([.[].value | keys[]] | unique[]) as $part | map(.value |= .[$part]) | difference($object; $part) end' "$@"
}

# == describe-schema.sql

# Describes this node's schema, from the catalogs alone. Returns:
#   schema    {OBJECT: {PART: DEFINITION}}, where a part is a column, an index, a grant and so on
#   local     the tables that this node does not replicate
#   digests   {OBJECT: {definition: HASH}}, a short form of both. Backups save it for a later comparison
# Materialized views and sequences are left out, because each node has its own. So are the objects of extensions.
#
# Equal schemas can look different. Copying a node dumps its SQL expressions and parses them again, which moves casts
# and parentheses. Nodes may also generate different names for constraints and indexes. So constraints and indexes are
# identified by their definitions, without casts and parentheses. Queries also lose the aliases that parsing adds.
IFS= read -rd '' SQL_DESCRIBE_SCHEMA <<'SQL' || true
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
      queries (parent, part, query) AS (
        SELECT name, 'query', pg_get_viewdef(id) FROM relations WHERE relkind = 'v'
        UNION ALL SELECT name, format('rule %I', rulename), ev_enabled::text || pg_get_ruledef(r.oid)
        FROM relations JOIN pg_rewrite AS r ON ev_class = id AND rulename <> '_RETURN'
        UNION ALL SELECT name, format('definition of trigger %I', tgname), pg_get_triggerdef(t.oid)
        FROM relations JOIN pg_trigger AS t ON tgrelid = id AND NOT tgisinternal
        WHERE tgnargs > 0 OR tgqual IS NOT NULL OR tgattr <> '' OR tgdeferrable
        UNION ALL SELECT name, 'body', pg_get_function_sqlbody(oid) FROM routines WHERE prosqlbody IS NOT NULL
        UNION ALL SELECT name, 'signature', concat(pg_get_function_arguments(oid), pg_get_function_result(oid)) FROM routines
        UNION ALL SELECT name, 'configuration', proconfig::text FROM routines WHERE proconfig IS NOT NULL),
      objects (parent, part, definition) AS (
        SELECT name, NULL, concat('owned by ', relowner::regrole, CASE WHEN relrowsecurity THEN ', with row security' END)
        FROM relations
        UNION ALL SELECT parent, part, 'version ' || to_hex(hashtext(regexp_replace(query,
          '::(character varying|double precision|[a-z_.]+)([[][]])?| AS ("[^"]*"|\w+)(?=,|\)|;|\n|$)|[()]', '', 'g'))) FROM queries
        UNION ALL SELECT name, 'forced row security', 'on' FROM relations WHERE relforcerowsecurity
        UNION ALL SELECT name, 'option ' || option_name, option_value
        FROM relations, pg_options_to_table(reloptions) WHERE relkind = 'v'
        UNION ALL SELECT name, 'list of columns', string_agg(quote_ident(attname), ', ' ORDER BY attnum)
        FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 WHERE relkind = 'v' GROUP BY name
        UNION ALL SELECT name, format('identity of column %I', attname), CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END
        FROM relations JOIN pg_attribute ON attrelid = id AND attidentity <> '' AND NOT attisdropped
        WHERE NOT relispartition
        UNION ALL SELECT name, format('column %I', attname), concat_ws(' ', format_type(atttypid, atttypmod),
          'COLLATE ' || nullif(nullif(attcollation, 0), 100)::regcollation, CASE WHEN attnotnull THEN 'NOT NULL' END,
          CASE attgenerated WHEN '' THEN 'DEFAULT ' ELSE 'GENERATED AS ' END || translate(pg_get_expr(adbin, adrelid), '()', ''))
        FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped
        LEFT JOIN pg_attrdef ON (adrelid, adnum) = (id, attnum) WHERE relkind <> 'v'
        UNION ALL SELECT name, format('option %s of column %I', option_name, attname), option_value
        FROM relations JOIN pg_attribute ON attrelid = id AND attoptions IS NOT NULL AND NOT attisdropped,
          pg_options_to_table(attoptions) WHERE option_name !~ '^(n_distinct|pg_attver)'
        UNION ALL SELECT name, 'replica identity', CASE relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE (
          SELECT substring(pg_get_indexdef(indexrelid) FROM ' USING (.*)')
          FROM pg_index WHERE indrelid = id AND indisreplident) END
        FROM relations WHERE relkind = 'r' AND relreplident <> 'd'
        UNION ALL SELECT name, 'partition key', pg_get_partkeydef(id) FROM relations WHERE relkind = 'p'
        UNION ALL SELECT name, format('parent %s', inhparent::regclass), coalesce(pg_get_expr(relpartbound, 0), 'present')
        FROM relations JOIN pg_inherits ON inhrelid = id
        UNION ALL SELECT name, format('replication of column %I', attname), 'turned off'
        FROM relations JOIN spock.replication_set_table ON set_reloid = id AND set_att_list IS NOT NULL
        JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
        WHERE attname <> ALL (set_att_list)
        UNION ALL SELECT format('the replication set %s', set_name), NULL, 'for ' || concat_ws(', ',
          CASE WHEN replicate_insert THEN 'INSERT' END, CASE WHEN replicate_update THEN 'UPDATE' END,
          CASE WHEN replicate_delete THEN 'DELETE' END, CASE WHEN replicate_truncate THEN 'TRUNCATE' END)
        FROM spock.replication_set WHERE set_name IN ('default', 'default_insert_only', 'ddl_sql')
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
        UNION ALL SELECT name, format('kind of policy %I', polname), 'RESTRICTIVE'
        FROM relations JOIN pg_policy ON polrelid = id AND NOT polpermissive
        UNION ALL SELECT name, NULL, 'version ' || to_hex(hashtext(prosrc)) FROM routines
        UNION ALL SELECT name, 'declaration', concat_ws(' ',
          CASE provolatile WHEN 'i' THEN 'IMMUTABLE' WHEN 's' THEN 'STABLE' ELSE 'VOLATILE' END,
          CASE WHEN proisstrict THEN 'STRICT' END, CASE WHEN proleakproof THEN 'LEAKPROOF' END,
          CASE WHEN prosecdef THEN 'SECURITY DEFINER of ' || proowner::regrole END) FROM routines
        UNION ALL SELECT name, 'default', translate(pg_get_expr(typdefaultbin, 0), '()', '')
        FROM types WHERE typdefaultbin IS NOT NULL
        UNION ALL SELECT name, 'constraint NOT NULL', 'present' FROM types WHERE typnotnull
        UNION ALL SELECT name, NULL, coalesce((SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder)
          FROM pg_enum WHERE enumtypid = types.oid), format_type(typbasetype, typtypmod)) FROM types
        UNION ALL SELECT name, 'grant to ' || CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
          string_agg(DISTINCT privilege_type, ', ')
        -- Ignore grants to the Control Plane's own roles. Each update of the database adds such grants for newly
        -- created objects, so they may differ between nodes.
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

# == find-irregularities.sql

# Looks for signs that this node has skipped or repeated commits since its rows were last compared. Reads no
# application table.
#   has_discards   Spock has discarded transactions
#   recent_from    the start of the incident by this node's clock, or the last comparison if that is later
#   replayed       the range of transaction IDs that may have been applied twice after a crash or promotion, or null.
#                  It is empty if this incident had a crash that is too far back to search
#   timelines      the timelines that have begun since one day before the outage, with their history files' checksums.
#                  A node with replicas stops committing when quorum is lost. So the outage is dated by the node's
#                  last own commit before the recovery, which is found by sampling
#   is_copy        this instance's data began as a copy of another instance or of a backup
#
# A replicated commit keeps its original commit time. So a commit that was applied twice shows up as a repeated commit
# time, typically out of order. A repeated time is only a suspicion, for these reasons:
# - Spock also repeats the latest commit time whenever it saves its progress. So only the WAL can tell whether the last
#   commit before a crash was applied twice.
# - Postgres remembers only its latest crash, so every repeat since the start of the incident is suspect. The node's
#   own commits are used to find that start, because replicated commits carry the time of another node's clock.
# - With delta-apply columns, any conflict also repeats an old time. So in a database with such columns, a repeat
#   counts only if the crash lies between the two commits.
sql_find_irregularities() {
  substitute_sql_parameters "$@" <<'SQL'
    WITH since AS (SELECT coalesce(nullif(:'checked', '')::timestamptz, '-infinity') AS at),
      incident AS (SELECT now() - :'incident_age'::bigint * interval '1 s' AS began),
      outage AS (
        SELECT coalesce((SELECT timestamp FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
            generate_series(next, greatest(next - 10000000, 3), -100) AS id,
            pg_xact_commit_timestamp_origin(id::text::xid8::xid)
          WHERE current_setting('track_commit_timestamp')::boolean AND roident = 0 AND timestamp < began LIMIT 1), began) AS at
        FROM incident),
      crash AS ( -- a crash resets the statistics
        SELECT ended AS at, least(ended, greatest(began, since.at)) AS earliest,
          ended > began - interval '1 day' AS is_recent
        FROM pg_stat_bgwriter, greatest(stats_reset, pg_last_xact_replay_timestamp()) AS ended, since, incident
        WHERE ended > since.at),
      commits AS (
        SELECT id, roident, timestamp, row_number() OVER (PARTITION BY roident ORDER BY id) AS place
        FROM crash, CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 1000000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid)),
      own AS (
        SELECT max(id) FILTER (WHERE timestamp <= earliest) AS last_before,
          min(id) FILTER (WHERE timestamp > at) AS first_after
        FROM commits, crash WHERE roident = 0),
      repeated AS (
        SELECT timestamp, min(id) AS first, max(id) AS last, max(place) - min(place) >= count(*) AS has_come_back
        FROM commits WHERE roident IN (SELECT node_id FROM spock.node) GROUP BY roident, timestamp HAVING count(*) > 1),
      suspects AS (
        SELECT first, last FROM repeated, crash, own
        WHERE has_come_back AND NOT EXISTS (SELECT FROM pg_attribute WHERE attoptions::text ~ 'delta_apply_function')
          OR (is_recent OR has_come_back) AND last > coalesce(last_before, 0)
            AND (timestamp <= at OR is_recent AND (first < first_after OR first_after IS NULL)))
    SELECT jsonb_build_object(
      'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
      'recent_from', (SELECT greatest(began, at) FROM incident, since),
      'timelines', ARRAY(SELECT jsonb_build_object('timeline', ('x' || left(name, 8))::bit(32)::int,
          'history', encode(sha256(pg_read_binary_file('pg_wal/' || name)), 'hex'))
        FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{8}[.]history$' AND modification > (SELECT at FROM outage) - interval '1 day'
        ORDER BY name),
      'is_copy', (pg_stat_file('backup_label.old', true)).size IS NOT NULL,
      'replayed', CASE
        WHEN (SELECT is_recent AND last_before IS NULL FROM crash, own)
          AND (SELECT count(*) > 1000000 FROM commits) THEN '{}'
        ELSE (SELECT ARRAY[min(first), max(last)] FROM suspects HAVING count(*) > 0) END)
SQL
}

# ==== 12. Promotion ===================================================================================================

# == effects.sh
# Describes the possible effects of the promote script. The operator sees them in its confirmation prompt, and in the
# prompt of every script that calls it.

# Tells the operator, for the confirmation prompt, which promoted nodes still have to resume replication.
announce_unfinished_promotions() {
  local keys key scope
  keys=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  for key in ${keys}; do
    scope="${key##*/}"
    announce_planned_effect "${scope}" resumes-replication 'resumes replication with any other node that is back'
  done
  if [[ -n "${keys}" ]]; then add_irreversible_effect 'repositioning the Spock subscriptions. Commits of the old primary may then be missing on some nodes, which verification reports'; fi
}

# ==== 16. Verification ================================================================================================

# == acceptance.sh

# Updates the verification reports in REPORTS: marks the accepted findings, and adds an --accept ID for any other REPAIR
# or AT RISK findings. Pass `apply` as the `mode` if verification has saved its new warnings about missing rows.
# Otherwise pass `preview`, and those warnings are read from the reports.
mark_accepted_findings() {
  local mode="$1"
  local databases database report others id ids=''
  # Offer an --accept ID only on the recovery host, because only recover.sh on that host takes the option. Other hosts
  # verify only databases that the recovery host cannot query, so an ID from them would be useless.
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then return 0; fi
  databases=$(jq -r 'select(.accepted_findings[0] or any(.findings[].status; IN("repair", "at risk"))).id' <<<"${REPORTS}")
  for database in ${databases}; do
    report=$(add_finding_identities "${database}" "${mode}")
    id=$(get_acceptance_id "${database}" "${report}")
    ids+=" ${id}"
    report=$(jq_mark_accepted -c --arg id "${id}" --arg given "${OPTIONS[--accept]:-}" <<<"${report}")
    others=$(jq -c --arg id "${database}" 'select(.id != $id)' <<<"${REPORTS}")
    REPORTS="${others:+${others}$'\n'}${report}"
  done
  warn_of_unknown_acceptance_ids "${ids}"
}

# Prints a database's verification report, and adds an `identity` to each finding that the operator can accept. A later
# run uses the identity to recognize an accepted finding.
add_finding_identities() {
  local database="$1" mode="$2"
  local notes
  notes=$(get_missing_rows_warnings "${database}") || return
  jq_identify_findings -c --arg database "${database}" --arg mode "${mode}" --arg notes "${notes}" <<<"${REPORTS}"
}

# Prints the ID with which the operator can --accept a database's remaining findings, or nothing if none remain.
get_acceptance_id() {
  local database="$1" report="$2"
  local unaccepted
  unaccepted=$(jq -r '([.findings[].identity | values] - [.accepted_findings[]?] | unique)[]' <<<"${report}") || return
  if [[ -z "${unaccepted}" ]]; then return 0; fi
  get_approval_id "${database}" "${RECOVERY_ID} ${unaccepted}" || die_etcd_unreadable
}

warn_of_unknown_acceptance_ids() {
  local ids="$1" given="${OPTIONS[--accept]:-}"
  local id
  for id in ${given//,/ }; do
    if is_listed "${id}" "${ids}"; then continue; fi
    warn "--accept ${id} accepts nothing. Either that ID has been used, or the findings have changed since it was shown"
  done
}

# == etcd-members.sh
# Makes sure that every running Patroni knows the etcd members that have joined since the restore.
#
# Problem: after a restore, the recovery host is etcd's only member. Patroni caches that list for ten times its `ttl`,
# even across a reload or a new patroni.yaml. If the recovery host fails meanwhile, primaries step down despite quorum.
# Rule: the scripts restart the recovery host's Control Plane, or else wait until the cached list has expired.
# Reason: Patroni refreshes the list when the etcd member that it uses refuses a connection.
# The cached list cannot be read. So the scripts check Patroni's member key in etcd, which shows whether Patroni has
# reconnected since the restart: see leases.sh.

# Saves etcd's voting members to a file whenever they change. The file's age then shows how long Patroni has had to
# learn of the new members.
record_voting_members() {
  local voters
  voters=$(list_voting_members | sort) || die_etcd_unreadable
  if ! has_recorded_step started || are_voters_recorded "${voters}"; then return 0; fi
  run write_file "${RUN_DIR}/voters" <<<"${voters}"
}

# Succeeds if record_voting_members has saved exactly these voting members of etcd.
are_voters_recorded() {
  local voters="$1"
  has_recovery_file voters && has_same_items "$(<"${RUN_DIR}/voters")" "${voters}"
}

# Prints how many seconds are left until Patroni's outdated list of etcd members expires, or 0 if that list is no risk.
# `voters` is the output of list_voting_members. The optional `records` is the output of read_etcd_database_state.
get_seconds_until_members_are_known() {
  local voters="$1" records="${2:-}"
  local lifetime recorded now age=0
  if ! may_patroni_lack_members "${voters}"; then echo 0 && return; fi
  if are_voters_recorded "${voters}"; then
    recorded=$(date -r "${RUN_DIR}/voters" +%s) && now=$(date +%s) || return
    age=$((now > recorded ? now - recorded : 0)) # the clock may have been set back
  fi
  if [[ -z "${records}" ]]; then records=$(read_etcd_database_state) || return; fi
  lifetime=$(jq '[.patroni | to_entries[] | select(.key | endswith("/config")).value
    | 10 * (.ttl // 30) + (.loop_wait // 10)] | max // 0' <<<"${records}") || return
  echo "$((age < lifetime ? lifetime - age : 0))"
}

# Succeeds if a running Patroni may know too few etcd members to survive the next failure. After a restore, Patroni
# knows only the recovery host. That matters once etcd has three members, and so could survive a failure itself.
# Restarting a server's Control Plane makes each Patroni that is connected to its etcd fetch the current members.
# - With three or four members, restarting the recovery host is enough. A Patroni that is connected to another server
#   already knows two members, which is enough for the one failure that such a cluster survives.
# - With five or more members, every server must have restarted, because etcd can then survive two failures.
may_patroni_lack_members() {
  local voters="$1"
  local host
  local -a members
  mapfile -t members <<<"${voters}"
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]] || ! has_recorded_step started || ((${#members[@]} < 3)); then return 1; fi
  if ! has_recovery_file voters && is_recovery_in_state finished; then return 1; fi # finished by an earlier release
  if ! are_voters_recorded "${voters}"; then return 0; fi
  if ((${#members[@]} < 5)); then members=("${HOST}"); fi
  for host in "${members[@]%% *}"; do
    if [[ "${RUN_DIR}/voters" -nt "${RUN_DIR}/restarted.${host}" ]]; then return 0; fi # or it has never restarted
  done
  return 1
}

# Succeeds if this host's Control Plane should be restarted, so that Patroni refreshes its cached list of etcd members.
# Fails if that list expires within a minute anyway, because a restart and its checks take about as long.
should_restart_for_patroni() {
  local voters remaining
  if ((${#VOTERS[@]} > 4)) || ! has_voter_at_former_address; then return 1; fi
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}") || abort
  ((remaining > 60))
}

# Succeeds if another voting member still has its address from before the incident. Patroni falls back on those old
# addresses while the recovery host's Control Plane restarts. If none of them answers, primaries may step down, so such
# a restart is unsafe.
has_voter_at_former_address() {
  local host
  for host in "${OTHER_SERVERS[@]}"; do
    if is_one_of "${host}" "${VOTERS[@]}" && ! has_moved "${host}" && ! is_listed "${host}" "${DESTROYED_HOSTS}"; then
      return 0
    fi
  done
  return 1
}

# Waits until every Patroni's cached list of etcd members has expired, so that it knows the new members.
wait_until_members_are_known() {
  local voters remaining
  voters=$(list_voting_members) || die_etcd_unreadable
  remaining=$(get_seconds_until_members_are_known "${voters}")
  if ((remaining == 0)); then return 0; fi
  info "Waiting ${remaining} s until every Patroni has asked etcd for its new members. The databases keep running. Stop no server meanwhile"
  sleep "${remaining}"
}

# == leases.sh
# Checks that every Patroni is still connected to etcd. Postgres cannot show that: it looks healthy for a while after
# its Patroni has lost etcd, and forever in failsafe mode. The reliable sign of a lost connection is in etcd, where
# Patroni's member key disappears when its lease expires.

# Prints how many seconds to wait before a member key in etcd proves that its Patroni is connected. When etcd restarts,
# the new leader renews every lease. So the key of a Patroni that has failed to reconnect stays in etcd for one TTL
# after the last restart.
get_seconds_until_leases_expire() {
  local records="$1"
  local ttl marker modified now age restarted margin=2
  ttl=$(jq '[.patroni | to_entries[] | select(.key | endswith("/config")) | .value.ttl // 30] | max // 0' <<<"${records}")
  restarted=$(get_step_time started)
  for marker in "${RUN_DIR}"/restarted.*; do
    if [[ ! -e "${marker}" ]]; then continue; fi
    modified=$(date -r "${marker}" +%s)
    if ((modified > restarted)); then restarted="${modified}"; fi
  done
  now=$(date +%s)
  age=$((now > restarted ? now - restarted : 0)) # the clock may have been set back
  echo "$((ttl > 0 && age < ttl + margin ? ttl + margin - age : 0))"
}

# Sleeps until the deadline, by which any disconnected Patroni will have lost its member key in etcd.
wait_for_patroni_leases_to_expire() {
  local deadline="$1"
  local remaining
  remaining=$((deadline - $(get_uptime)))
  if ((remaining <= 0)); then return 0; fi
  info "Waiting ${remaining} s to see that every Patroni has reconnected to etcd"
  sleep "${remaining}"
}

# Prints Patroni's members and leaders, from the etcd keys in the argument `records`.
list_patroni_members() {
  local records="$1"
  jq -c '.patroni | [keys[] | select(contains("/members/"))] + [to_entries[] | select(.key | endswith("/leader")).value]' \
    <<<"${records}"
}

# Prints the database reports that are still valid after the wait for stale Patroni leases. The reports were made during
# that wait, to save time. A report is dropped if its database was BROKEN or still catching up. All reports are dropped
# if a Patroni member or leader has changed in the meantime.
filter_still_valid_reports() {
  local reports="$1" members_before="$2" records="$3"
  local members
  members=$(list_patroni_members "${records}")
  if [[ "${members}" == "${members_before}" ]]; then jq -c 'select(.is_settled and .status != "BROKEN")' <<<"${reports}"; fi
}

# == observation.sh

# Prints how the nodes differ in their replication metadata and their schemas. The complete data is left out, because it
# can take megabytes. Schema differences get an ID, with which the operator can accept them (--approve ID).
compare_node_metadata_and_schemas() {
  local database="$1" bulk="$2"
  local drift differences id
  drift=$(jq_find_metadata_drift -c <<<"${bulk}") && differences=$(jq_compare_schemas -c <<<"${bulk}") || return
  echo "{\"drift\": ${drift}}"
  if [[ -z "${differences}" ]]; then return 0; fi
  id=$(get_approval_id "${database}" "${differences}") || return
  jq -sc --arg id "${id}" '{schema_differences: ., schema_id: $id}' <<<"${differences}"
}

# Prints the possible reasons why these instances have not answered: an operator has stopped them, their data directory
# is missing, or their names do not resolve.
diagnose_unresponsive_instances() {
  local database="$1" instances="$2"
  local stopped lost unresolved
  stopped=$(list_stopped_instances "${database}") && lost=$(list_instances_without_data "${database}") || return
  unresolved=$(list_unresolved_instances "${database}" "${instances}") || return
  jq -nc --arg stopped "${stopped}" --arg without_data "${lost}" --arg unresolved "${unresolved}" \
    '{$stopped, $without_data, $unresolved} | map_values(. / "\n")'
}

# == report.sh

# Prints a table of the databases' statuses, from their verification reports. Also logs and summarizes the statuses.
report_databases() {
  local reports="$1"
  local table line events
  if [[ -z "${reports}" ]]; then
    advise 'The cluster has no databases'
    add_to_summary databases text=none
    return 0
  fi
  table=$(jq_format_database_table -sr <<<"${reports}")
  while IFS= read -r line; do info "${line}"; done <<<"${table}"
  if ! is_dry_run; then
    events=$(jq_list_database_events -c <<<"${reports}")
    record_events "${events}"
  fi
  if is_run_by_recover_sh; then jq_summarize_databases -sc <<<"${reports}" >&8; fi
}

# Quotes the error of the update that has left a broken database in the state "failed". The table can show only its
# effects. A failed backup does not cause that state, and sending the spec again does not finish a restore or a deletion.
report_failed_updates() {
  local reports="$1"
  local databases database tasks error
  databases=$(jq -r 'select(.state == "failed" and any(.findings[]; .status == "broken")).id' <<<"${reports}")
  for database in ${databases}; do
    if ! tasks=$(get_database_tasks "${database}"); then
      info "Could not read why database ${database} has failed. See GET ${RECOVERY_API}/v1/databases/${database}/tasks"
      continue
    fi
    error=$(jq -r 'map(select(IN(.type; "create", "update", "restore", "delete")))[-1]
      | select(.status == "failed" and IN(.type; "create", "update")).error // empty' <<<"${tasks}")
    if [[ -z "${error}" ]]; then continue; fi
    info "The last update of database ${database} has failed: ${error}"
    info "  Repair what that error names, and then send the spec again with POST ${RECOVERY_API}/v1/databases/${database}"
  done
}

# == swarm/remote.sh

# On Swarm, every database can be queried from this host.
exit_if_another_host_must_verify() { :; }

# == verification.sh

# Succeeds if the verification report of any database asks for the given kind of action, such as `restart`.
has_requested_action() {
  local action="$1" reports="$2"
  # shellcheck disable=SC2016  # a jq variable
  is_true -s --arg action "${action}" 'any(.[].actions[]; startswith($action))' <<<"${reports}"
}

# Adds a database to --compare after Patroni has failed over by itself. Such a failover can skip commits, and nothing
# shows which tables they wrote, so the repair script has to compare all tables.
request_comparison_after_failover() {
  local database="$1"
  info "Patroni has failed over by itself in database ${database}, which can skip commits. All of its tables therefore need a comparison"
  OPTIONS[--compare]+="${OPTIONS[--compare]:+,}${database}"
}

# == build-context.jq

# Builds the input that is common to the verification of all databases. `etcd` has the keys from
# read_etcd_database_state, and `run` has this run's options and state. The Control Plane's resource records
# are left out, because they contain private keys.
jq_build_context() {
  jq '
    {etcd: del(.resources), run: {$purpose, $host, $data_dir, $voters, $restart, has_new_voters: ($unknown_for > 0),
      is_from_backup: ($source == "backup"), failed_before: ($failed / "\n" - [""]), approved: ($approved / ","),
      compared: ($compared / "," | map(sub("=.*"; "")) | unique), may_read_rows: ($skips_rows == "")}}' "$@"
}

# == format-database-table.jq

# Formats an array of verification reports as a table, with one line for each finding. Remarks below the table say how
# to accept findings. They also name the databases whose rows were not compared, because `ok` does not reveal that.
jq_format_database_table() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    sort_by(.id | natural_key) | (.[].findings[] | select(.is_accepted).text) |= "accepted: \(.)"
    | map(select(.has_uncompared_rows)) as $uncompared | map(select(.verified_by)) as $remote
    | map(select(.acceptance_id and all(.findings[].status; IN("broken", "unknown") | not))) as $acceptable
    | [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
      (.[] | [.id, .status, .counts[], .findings[0].text // "nothing"],
        (.findings[1:][] | ["", "", "", "", "", .text]))]
    | (transpose | map(map(length) | max + 2)) as $widths
    | (.[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add),
      ($remote[] | "Database \(.id) was verified on \(.verified_by.host), \(.verified_by.age) s ago"
        + if .findings == [] then "" else ". Follow its advice there, except for --accept" end),
      ($uncompared[] | "Database \(.id): \(.verdict.remarks[1:][]?)"),
      ($uncompared | map(select(.status == "ok").id) | select(. != [])
        | "There is no sign of a missed commit, so no rows were compared in this step. To compare them, run: bash recover.sh --compare \(join(","))"),
      ($acceptable[] | "Only if \(.id) is to stay as the table describes it, accept these findings with: bash recover.sh --accept \(.acceptance_id)")' "$@"
}

# == identify-findings.jq

# Prints the verification report of $database, adding an `identity` to each finding that the operator can
# accept. The identity is the rule's name plus the affected objects, so an acceptance survives rewording.
# For warnings about missing rows, the identity is instead the saved lines ($notes) that are still open. A
# preview ($mode) has not saved its new warnings, so those come from `actions`, the report's to-do list.
jq_identify_findings() {
  jq '
    select(.id == $database)
    | [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
    | ($notes / "\n" - [.accepted_notes[]?] | join("\n")) as $open
    | (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
        if .rule == "repair-note" then [$open, $unsaved[]] | join("\n") else [.rule, .about[]] | tojson end)' "$@"
}

# == instance-readiness.sql

# Returns the facts that decide whether this instance is ready for the next failure:
#   etcd_hosts       the etcd endpoints in its patroni.yaml. The rest of that file, which has secrets, is not returned
#   ready_slots      the logical slots that would survive a promotion. A replica's copy of a slot does not survive
#                    until its initial synchronization has finished
#   lacks_snapshots  true if a failover could skip commits because spock.failover_slots_database is empty.
#                    Spock then copies the slots to a replica without a consistent snapshot
#   awaited_slots    set if logical replication is waiting for disconnected standbys. `setting` is the
#                    parameter that lists the standbys' slots. `absent` has the inactive slots in that
#                    list, and `others` has the active ones
IFS= read -rd '' SQL_INSTANCE_READINESS <<'SQL' || true
    WITH slots AS (SELECT * FROM pg_replication_slots WHERE database = current_database()),
      standbys AS (
        SELECT name AS setting, string_agg(slot[1], ', ') FILTER (WHERE active IS NOT true) AS absent,
          coalesce(string_agg(quote_literal(slot[1]), ', ') FILTER (WHERE active), quote_literal('')) AS others
        FROM pg_settings, regexp_matches(lower(setting), '\w+', 'g') AS slot
        LEFT JOIN pg_replication_slots ON slot_name = slot[1]
        WHERE name IN ('spock.pg_standby_slot_names', 'synchronized_standby_slots') GROUP BY name
        -- Postgres waits for all listed standbys. Spock needs only standby_slots_min_confirmed of them, if set.
        HAVING name = 'synchronized_standby_slots' OR count(*) FILTER (WHERE active)
          < coalesce(nullif(current_setting('spock.standby_slots_min_confirmed', true)::int, -1), count(*)))
    SELECT jsonb_build_object(
      'etcd_hosts', (SELECT array_agg(host[1])
        FROM regexp_replace(current_setting('data_directory'), '/data/pgdata$', '') AS directory,
          pg_read_file(directory || '/configs/patroni.yaml', 0, 1000000, true) AS config,
          regexp_matches(substring(config, '(?n)^etcd3:\n(?: .*\n)* +hosts:((?:\n +- .*)+)'), '[][\w.:-]+:\d+', 'g') AS host),
      'ready_slots', ARRAY(SELECT slot_name FROM slots
        WHERE confirmed_flush_lsn IS NOT NULL AND NOT temporary AND wal_status <> 'lost'),
      'invalid_slots', ARRAY(SELECT slot_name FROM slots WHERE wal_status = 'lost'),
      'has_feedback', current_setting('hot_standby_feedback')::boolean,
      'lacks_snapshots', current_setting('spock.failover_slots_database', true) = ''
        AND current_setting('server_version_num')::int >= 160000
        AND current_setting('sync_replication_slots', true) IS DISTINCT FROM 'on',
      'hides_discards', current_setting('spock.exception_logging', true) = 'none',
      'awaited_slots', (SELECT to_jsonb(standbys) FROM standbys WHERE absent IS NOT NULL LIMIT 1))
SQL

# == is-archived.sql

# Returns whether the archiver has finished a WAL segment and all earlier ones, waiting up to 5 s for it to do so.
sql_is_archived() {
  substitute_sql_parameters "$@" <<'SQL'
    DO $$ BEGIN
      FOR attempt IN 1..50 LOOP
        PERFORM FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND name <= :'segment' || '.ready';
        EXIT WHEN set_config('plan.is_archived', (NOT FOUND)::text, false)::boolean;
        PERFORM pg_sleep(0.1);
      END LOOP;
    END $$;
    SELECT current_setting('plan.is_archived')
SQL
}

# == list-database-events.jq

# Turns a database's verification report into an entry for the recovery's event log.
jq_list_database_events() {
  jq '
    {event: "database", database: .id, status,
      work: [.findings[] | (if .is_accepted then "accepted: " else "" end) + .text]}' "$@"
}

# == list-questions.jq

# Prints the queries for one round of a database's verification, as lines of INSTANCE QUERY ARGUMENT.
# $round is one of these, in this order:
#   states     reads each instance's role and WAL positions
#   probes     makes each primary send a sync event (a test message) and close a WAL segment, because
#              statistics prove nothing about an idle primary. Also checks that each replica and its primary
#              have each other's latest commits, because a replica can be streaming although it has diverged
#   arrivals   checks that the sync events have arrived and the segments are archived. Then looks for signs
#              that the nodes have diverged
# The positions must be read before the sync events are sent. Otherwise a subscriber that is ahead of its
# provider's WAL would skip an event, and still seem to have received it.
jq_list_questions() {
  jq '
    # Merges each instance'\''s query results into the facts that verification has gathered about a database.
    # Verification repeats its queries until replication and archiving have caught up with each primary. The
    # field `first` keeps what they must reach: the primary'\''s sync event, latest commits and WAL segment at the
    # first attempt. With new targets for each attempt, a busy database might never catch up.
    def merge_query_results: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
      | (.instances[] | select(.state.is_primary)) |=
        (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);

    merge_query_results | . as $db | (.nodes | length > 1) as $has_peers | .instances[] | . as {$id, $node}
    | [$db.instances[] | select(.node == $node and .state.is_primary == false)] as $replicas
    | if $round == "states" then "\($id) \("state", "readiness", (select($has_peers) | "spock", "progress"))"
      elif .state.is_primary | not then empty
      elif $round == "probes" then
        (select($has_peers) | "\($id) sync_event"),
        (select(.state.is_archiving) | "\($id) segment"),
        (select(any([.readiness.ready_slots[]?] - ($replicas[] | [.readiness.ready_slots[]?]); . != []))
          | "\($id) \("snapshot", "open_transactions")"),
        "\($replicas[].id) contains:\($id) \(.first.commits | values)",
        ($replicas[] | "\($id) contains:\(.id) \(.state.commits | values)")
      else
        "\($id) archived \(.first.segment | values)",
        (select($has_peers) | "\($id) received"),
        (select(.spock and $db.run.purpose == "verdict")
          | "\($id) irregularities \($db.verdict.checked[$node] // "")", "\($id) schema")
      end' "$@"
}

# == mark-accepted.jq

# Reads a database's verification report, and sets `is_accepted` on the findings that the operator has
# accepted.
# $id is the ID with which the operator can accept all remaining findings. $given lists the IDs passed with
# --accept. If $given includes $id, the remaining findings are accepted too. Otherwise the report offers $id
# in its field `acceptance_id`.
# If the set of accepted findings has changed, adds the action `accept`, which saves that set in etcd. That action
# also closes the accepted warnings about missing rows.
# A finding that has disappeared loses its acceptance, unless the database is broken or unverified. In such
# a database, the check behind the finding may just have been skipped.
jq_mark_accepted() {
  jq '
    [.accepted_findings[]?] as $before | [.findings[].identity | values] as $current
    | ($id != "" and IN($id; ($given / ",")[])) as $is_given
    | (.blocker != null or any(.findings[].status; IN("broken", "unknown"))) as $is_incomplete
    | ([($before[] | select($is_incomplete or IN($current[]))), (select($is_given) | $current[])] | unique) as $accepted
    | .accepted_findings = $accepted
    | .findings[] |= (.is_accepted = IN(.identity; $accepted[]))
    | .acceptance_id = (if $id == "" or $is_given then null else $id end)
    | .used_acceptance_id = (if $is_given then $id else null end)
    | .actions += [select($accepted != $before or any(.findings[]; .rule == "repair-note" and .is_accepted))
      | "accept"]' "$@"
}

# == merge-answers.jq

# Merges the instances' query results into the facts that verification has about a database. Reads the node metadata
# saved at the last backup, the facts, and the results. Prints the merged facts, and then a second object with the
# nodes' replication metadata and schemas. Those are large, and only compare_node_metadata_and_schemas needs them.
jq_merge_answers() {
  jq '
    # Merges each instance'\''s query results into the facts that verification has gathered about a database.
    # Verification repeats its queries until replication and archiving have caught up with each primary. The
    # field `first` keeps what they must reach: the primary'\''s sync event, latest commits and WAL segment at the
    # first attempt. With new targets for each attempt, a busy database might never catch up.
    def merge_query_results: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
      | (.instances[] | select(.state.is_primary)) |=
        (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);

    input as $saved_metadata | merge_query_results | [.instances[] | select(.state.is_primary)] as $primaries
    | (.instances[] |= (.has_schema = (.schema != null) | del(.schema)
        | if .spock then .spock |= {subscriptions, slots, idle_slots, syncing} else . end)),
      {saved_metadata: ($saved_metadata // {}), metadata: INDEX($primaries[].spock | values; .node),
        schemas: [$primaries[] | {node} + (.schema | values)]}' "$@"
}

# == select-facts.jq

# Prepares the verification of a database, before Postgres is queried. Reads the API's description of the
# database, and the etcd keys and options from inspect_databases. Prints three lines: (1) the database's
# name in Postgres; (2) the replication metadata saved at the last backup, still encoded; (3) the facts
# known so far, as JSON. The facts contain no secrets and no user rows, so they can be logged.
jq_select_facts() {
  jq '
    # A node is closed to clients by this pg_hba.conf rule. Spock and Patroni can still connect, because the Control
    # Plane puts the rules for their users ahead of this one.
    def closing_rule: "host all all all reject # closed by plan-recovery until this node is verified";
    def has_closing_rule: any(.pg_hba_conf[]?; . == closing_rule);

    # Returns the nodes that are closed to clients. The spec alone cannot tell: the API stores a new spec before
    # applying it, so a node may still reject clients after its rule is gone. These scripts therefore keep their own
    # list in etcd, $record.closed. A node stays on it until the update that opens the node has succeeded.
    def list_closed_nodes($record): [.spec.nodes[] | select(has_closing_rule or IN(.name; $record.closed[]?)).name];

    # Reads a spec, and returns the nodes that cannot be closed. With the setting hba_file, Postgres reads the
    # user'\''s own file instead of the one that gets the closing rule.
    def list_nodes_with_own_hba_file: .postgresql_conf as $inherited
      | .nodes[] | select($inherited + .postgresql_conf // {} | any(keys[]; ascii_downcase == "hba_file"));

    input as $database | $database as {$id, $spec} | input as {$etcd, $run}
    | [inputs | select(.id == $id)][0] as $earlier
    | (($etcd.removed[$id] | select(.created_at == $database.created_at)) // {hosts: {}}) as $removal
    | def own: with_entries(select(.key | startswith("\($id)/")));
      def node: "\($id):\(.name)" as $scope | {name, hosts: .host_ids,
        has_backups: ((.backup_config // $spec.backup_config) != null),
        is_held: ($etcd.holds | has($scope)), is_promoting: ($etcd.promotions | has($scope)),
        is_paused: ($etcd.patroni["\($scope)/config"].pause == true),
        leaders: ([$etcd.patroni["\($scope)/history"][]? | select(.[4]) | {"\(.[0] + 1)": .[4]}] | add),
        checked_timelines: [$etcd.timelines | keys[] | select(startswith("\($scope)/")) | ltrimstr("\($scope)/")],
        is_closed: IN(.name; $database | list_closed_nodes($removal)[]),
        lacks_backup: IN(.name; $removal.first_backups[]?)};
      def instance: {id, host: .host_id, node: .node_name, status: .state, error, first: $earlier.instances[.id].first,
        is_registered: ($etcd.patroni["\($id):\(.node_name)/members/\(.id)"] != null),
        refuses_failover: ($etcd.patroni["\($id):\(.node_name)/members/\(.id)"].tags.nofailover == true),
        is_quarantined: IN(.id; $etcd.quarantine[].id)};
    $spec.database_name, ($etcd.baselines[$id] // "" | rtrimstr("\n")),
    {$id, $run, name: $spec.database_name, state: $database.state,
      nodes: INDEX($spec.nodes[] | node; .name), instances: INDEX($database.instances[]? | instance; .id),
      services: [$database.service_instances[]? | {id: .service_id, host: .host_id, state}],
      removed_hosts: (($removal.hosts | keys) - [$spec | .nodes, .services | .[]?.host_ids[]] - ($etcd.retired | keys)
        - $planned_retirements / ","),
      postponed_hosts: [$removal.hosts | to_entries[] | select(.value.is_postponed).key],
      is_being_rebuilt: ($removal.closed[0] != null),
      notes: ($notes / "\n" + [$etcd.warnings | own[].text] | unique),
      accepted_notes: [$etcd.warnings | own[] | select(.accepted_in != "").text],
      earlier_notes: [$etcd.warnings | own[] | select(.accepted_in | IN("", $etcd.recovery) | not).text],
      remote_notes: ($etcd.repairs | own), losses: [$etcd.losses | own[]],
      fingerprint: ([$database.updated_at, ($spec.nodes[] | $etcd.patroni["\($id):\(.name)/leader"]),
        ([$database.instances[]? | instance | select(.is_registered).id] | sort)] | tojson),
      remote_report: ([$etcd.reports[$id] | values | select(.recovery == $etcd.recovery)
        | {host, age: ((now | floor) - .saved_at), fingerprint, counts, findings}][0]),
      verdict: ($etcd.verdicts[$id] | {run, checked, notes, findings, remarks, is_unfinished, tables,
        choices: [.plan_id, .questions[]?.choices[]?.id | values], undecided: [.questions[]? | "\(.table) \(.rows)"]}),
      accepted_findings: [$etcd.accepted[$id] | select(.recovery == $etcd.recovery).findings[]],
      accepted_differences: (($etcd.schemas[$id] // "") / "\n"), earlier_differences: $earlier.schema_differences}' "$@"
}

# == summarize-databases.jq

# Reads the verification reports of all databases as an array, and prints their statuses for recover.sh's final summary.
jq_summarize_databases() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    def database_names: map(.id) | unique_names | join(", ");

    {kind: "databases", statuses: (map({(.id): .status}) | add),
      text: ((group_by(.status) | map("\(if length > 3 then length else database_names end) \(.[0].status)") | join("; "))
        + if any(.[].findings[]; .is_accepted | not) then ". The table of databases says what is left" else "" end)}' "$@"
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
