#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# host-2/6-reattach.sh: bring host-2 back with its host record, credentials and databases
#
# Cluster acme. Run as root on host-2 (192.168.104.2).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
# It runs in strict mode (set -Eeuo pipefail, at the end of this file).
#
# Only the host's etcd membership is replaced. The old etcd/ is set aside, not deleted.
# If a database node or instance is waiting for this host, this script's last step starts databases/promote.sh.
# Cannot be undone: promoting a database replica that was waiting for this host, or replacing its Swarm node.
#
# Options:
#   --apply   make the changes
#   --swarm-token-file FILE   the join token, if this machine is not in the recovery host's Swarm; - to paste it
#   --recovery-host HOST   the server on which quorum was restored; not needed if the inventory names it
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
#   leave_old_cluster:
#       docker kill <container>  (of control-plane_host-2)  [if its Control Plane is running]  @kill_control_plane_containers:5
#       mv etcd $RUN_DIR/...  (into before/, overwriting nothing)  @set_aside:13
#       write generated.config.json  (so that it joins through $RECOVERY_ETCD; the original is kept)  @point_config_at_recovery_host:10
#       chown ... certificates  (an empty directory, for the Control Plane to fill)  [if the host has no certificates]  @enable_sync_writes_for_credentials:10
#       write ./generated.config.json  (a placeholder, for the Control Plane to fill)  [if the host has no generated.config.json]  @enable_sync_writes_for_credentials:15
#       chown ... generated.config.json  [if the host has no generated.config.json]  @enable_sync_writes_for_credentials:17
#       chattr -R +S certificates generated.config.json  (so that a power cut cannot leave them empty)  @enable_sync_writes_for_credentials:20
#   tag_control_plane_image:
#       docker tag <image> <its tag>  [if the image here has a digest, but no tag]  @tag_image:9
#   report_unknown_databases:  [if a network partition has not been ruled out]
#       etcdctl put plan-recovery/repairs/<instance> ...  @warn_of_unknown_instances:14
#   ONLY ON RARER PATHS
#   make_holds_wait_for_fenced_hosts:  [rarely, if the old cluster is running]
#       etcdctl put plan-recovery/holds/<node> ...  (the node waits for its fenced hosts after all)  @make_holds_wait_for_fenced_hosts:6
#   join_swarm:  [rarely, if this machine is not in the Swarm of $RECOVERY_HOST]
#       docker tag <image> <its tag>  [if the image here has a digest, but no tag]  @tag_image:9
#       docker node demote <this node>  [rarely, if this machine is in another Swarm, or has moved]  @demote_own_swarm_manager:11
#     ! docker swarm leave --force  (stops all of that Swarm's containers here)  [rarely, if this machine is in another Swarm, or has moved]  @leave_swarm:2
#       POST http://docker/swarm/join  (on Docker's socket)  @join_swarm:16
#   pin_service_to_new_node:  [rarely, if this machine is a new Swarm node]
#       docker service update ... --constraint-add node.id==<node> control-plane_host-2  @pin_service:14
#     ! docker node demote <old node>  @pin_service:17
#     ! docker node rm --force <old node>  @pin_service:19
#   leave_old_cluster:
#       etcdctl put plan-recovery/incident ...  [rarely, if the operator had decided to replace or retire the host]  [if etcd has been restored]  @save_recovery_status_to_etcd:3
#       etcdctl member remove <learner>  [rarely, if a failed join has left a learner]  @remove_stale_learner:7
#   apply_new_address:  [rarely, if this host has moved]
#       docker service update --env-add PGEDGE_<addresses>=<new address> ... control-plane_host-2  @set_service_address:11
#   update_all_patroni_addresses:  [rarely, if this host or the recovery host has moved]
#       write <instance directory>/configs/patroni.yaml...  (with the new addresses; the original is kept)  @update_patroni_addresses:10
#       docker stop <container>  (of that instance, if it is running)  @restart_running_instance:6
#   start_and_rejoin_etcd:
#       docker service update --replicas 1 ... --mount-add <start guard> control-plane_host-2  [rarely, if a rollback has scaled it down]  @start_returning_service:9
#   restore_database_services:  [rarely, if this machine is a new Swarm node]
#       POST http://localhost/{networks,services}/create  (on Docker's socket, for each one that a database lacks)  @create_swarm_object:6
#       docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>  @update_service_node_constraints:11
#   publish_local_warnings:  [rarely, if this host has saved a warning about missing rows that the restored etcd lacks]
#       etcdctl put plan-recovery/warnings/<database>/<checksum>  [rarely, if rows may be missing]  @put_warnings_in_etcd:10
#   move_dropped_instances_aside:  [rarely, if this host is back after its instances were dropped]
#       mv <an old instance's directory> <next to it>/.before-$RECOVERY_ID/...  @set_instances_aside:13
#       etcdctl put plan-recovery/cleared/host-2  @record_old_data_set_aside:3
#   report_database_drift:  [rarely, if a backup is restored]
#       etcdctl put plan-recovery/repairs/<instance> ...  @warn_of_unknown_instances:14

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
readonly SCRIPT='host-2/6-reattach.sh'
readonly JOB='reattach'
readonly PART='Rejoining hosts'
readonly NEXT='continue with bash recover.sh'
readonly HOST='host-2'
declare ADDRESS='192.168.104.2'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
readonly SERVICE='control-plane_host-2'
declare API_URL='http://192.168.104.2:3000'
declare CLIENT_URL='https://192.168.104.2:2379'
declare PEER_URL='https://192.168.104.2:2380'
readonly CLUSTER='acme'
readonly RUN_DIGEST='06c4b23ddce6'
readonly PLAN_FAMILY='4e87e8d7'
readonly -a RECOVERY_HOSTS=('host-1')
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly DOCKER_SOCKET='/var/run/docker.sock'
readonly OWNER='reference'
readonly DEADLINE_STOP='60'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_JOIN='600'
readonly -a API_TLS=()
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly -a SERVER_ADDRESSES=('192.168.104.1' '192.168.104.2' '192.168.104.3')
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
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--swarm-token-file']='FILE'
  ['--recovery-host']='HOST'
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--wait-factor']='FACTOR'
  ['--verbose']=''
)
readonly -a CHANGES=(
  'leave_old_cluster|||  docker kill <container>  (of control-plane_host-2)  [if its Control Plane is running]'
  'leave_old_cluster|||  mv etcd %{RUN_DIR}/...  (into before/, overwriting nothing)'
  'leave_old_cluster|||  write generated.config.json  (so that it joins through %{RECOVERY_ETCD}; the original is kept)'
  'leave_old_cluster|||  chown ... certificates  (an empty directory, for the Control Plane to fill)  [if the host has no certificates]'
  'leave_old_cluster|||  write ./generated.config.json  (a placeholder, for the Control Plane to fill)  [if the host has no generated.config.json]'
  'leave_old_cluster|||  chown ... generated.config.json  [if the host has no generated.config.json]'
  'leave_old_cluster|||  chattr -R +S certificates generated.config.json  (so that a power cut cannot leave them empty)'
  'tag_control_plane_image|||  docker tag <image> <its tag>  [if the image here has a digest, but no tag]'
  'report_unknown_databases||  [if a network partition has not been ruled out]|  etcdctl put plan-recovery/repairs/<instance> ...'
  'make_holds_wait_for_fenced_hosts||  [rarely, if the old cluster is running]|  etcdctl put plan-recovery/holds/<node> ...  (the node waits for its fenced hosts after all)'
  'join_swarm||  [rarely, if this machine is not in the Swarm of %{RECOVERY_HOST}]|  docker tag <image> <its tag>  [if the image here has a digest, but no tag]'
  'join_swarm||  [rarely, if this machine is not in the Swarm of %{RECOVERY_HOST}]|  docker node demote <this node>  [rarely, if this machine is in another Swarm, or has moved]'
  'join_swarm||  [rarely, if this machine is not in the Swarm of %{RECOVERY_HOST}]|! docker swarm leave --force  (stops all of that Swarm'\''s containers here)  [rarely, if this machine is in another Swarm, or has moved]'
  'join_swarm||  [rarely, if this machine is not in the Swarm of %{RECOVERY_HOST}]|  POST http://docker/swarm/join  (on Docker'\''s socket)'
  'pin_service_to_new_node||  [rarely, if this machine is a new Swarm node]|  docker service update ... --constraint-add node.id==<node> control-plane_host-2'
  'pin_service_to_new_node||  [rarely, if this machine is a new Swarm node]|! docker node demote <old node>'
  'pin_service_to_new_node||  [rarely, if this machine is a new Swarm node]|! docker node rm --force <old node>'
  'leave_old_cluster|||  etcdctl put plan-recovery/incident ...  [rarely, if the operator had decided to replace or retire the host]  [if etcd has been restored]'
  'leave_old_cluster|||  etcdctl member remove <learner>  [rarely, if a failed join has left a learner]'
  'apply_new_address||  [rarely, if this host has moved]|  docker service update --env-add PGEDGE_<addresses>=<new address> ... control-plane_host-2'
  'update_all_patroni_addresses||  [rarely, if this host or the recovery host has moved]|  write <instance directory>/configs/patroni.yaml...  (with the new addresses; the original is kept)'
  'update_all_patroni_addresses||  [rarely, if this host or the recovery host has moved]|  docker stop <container>  (of that instance, if it is running)'
  'start_and_rejoin_etcd|||  docker service update --replicas 1 ... --mount-add <start guard> control-plane_host-2  [rarely, if a rollback has scaled it down]'
  'restore_database_services||  [rarely, if this machine is a new Swarm node]|  POST http://localhost/{networks,services}/create  (on Docker'\''s socket, for each one that a database lacks)'
  'restore_database_services||  [rarely, if this machine is a new Swarm node]|  docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>'
  'publish_local_warnings||  [rarely, if this host has saved a warning about missing rows that the restored etcd lacks]|  etcdctl put plan-recovery/warnings/<database>/<checksum>  [rarely, if rows may be missing]'
  'move_dropped_instances_aside||  [rarely, if this host is back after its instances were dropped]|  mv <an old instance'\''s directory> <next to it>/.before-%{RECOVERY_ID}/...'
  'move_dropped_instances_aside||  [rarely, if this host is back after its instances were dropped]|  etcdctl put plan-recovery/cleared/host-2'
  'report_database_drift||  [rarely, if a backup is restored]|  etcdctl put plan-recovery/repairs/<instance> ...'
)
declare IRREVERSIBLE='promoting a database replica that was waiting for this host, or replacing its Swarm node.'

# ---- main: the preflight checks, then the steps.

select_hosts() { select_other_recovery_host; }

preflight() {
  require_expected_host_and_tools
  require_usable_machine
  require_quick_name_lookup "${ADDRESS}"
  require_commands 'etcdctl'
  require_api_certificates
  require_own_etcd_credentials "${DATA_DIR}" "${REJOIN_ADVICE}"
  require_restored_cluster
  require_no_partial_rollback
  load_host_records
  require_new_address_unused
  wait_for "${DEADLINE_ETCD}" 'the member list' "run triage.sh on ${RECOVERY_HOST}" \
    'voter|learner|absent' probe_etcd_member_role "${HOST}"
  MEMBERSHIP="${LAST_STATE}"
  if [[ "${MEMBERSHIP}" == 'voter' ]]; then
    exit_if_already_rejoined
    require_disk_that_joined_cluster
  else
    require_reattachable_host
    require_no_other_learner
    report_old_cluster
  fi
  BACKUP_RECOVERY_ID=$(etcdctl_timed get --print-value-only plan-recovery/from-backup)
  STALE_RECOVERY_ID=$(etcdctl_timed get --print-value-only plan-recovery/stale)
  require_movable_etcd_data
  require_service_matches_inventory "${DATA_DIR}"
  require_synchronized_clock
  assess_swarm_membership manager
  if ! is_new_swarm_node; then require_own_service_placeable; fi
}

apply() {
  # This script may end the old cluster, so the promote script would not see it.
  if [[ -n "${OLD_CLUSTER_HOSTS:-}" ]]; then
    # Rarely: the old cluster is running
    step '6.1a Make each held database node wait for its instances on fenced hosts' make_holds_wait_for_fenced_hosts
  fi
  if [[ "${SWARM_MEMBERSHIP}" != 'member' ]]; then
    # Rarely: this machine is not in the Swarm of ${RECOVERY_HOST}
    step "6.1a Join the Swarm of ${RECOVERY_HOST}. Containers that another Swarm runs on this machine are stopped" join_swarm
  fi
  # Rarely: this machine is a new Swarm node
  if is_new_swarm_node; then step "6.1a Pin ${SERVICE} to this Swarm node" pin_service_to_new_node; fi
  if [[ "${MEMBERSHIP}" != 'voter' ]]; then
    step "6.1a, 6.1b Stop ${SERVICE}, and move its etcd/ to ${DATA_DIR}/${RUN_DIR}/before" leave_old_cluster
  fi
  # Rarely: this host has moved
  if has_own_address_changed; then step "6.1c Give ${SERVICE} the address ${ADDRESS}" apply_new_address; fi
  # Rarely: this host or the recovery host has moved
  if must_update_patroni_addresses; then step '6.1c Give the database instances here the new addresses' update_all_patroni_addresses; fi
  step "6.1c Start ${SERVICE}, which joins through ${RECOVERY_ETCD}" start_and_rejoin_etcd
  step "6.1f Verify that ${HOST} is a healthy voting member" verify_rejoined_server
  step '6.1f Tag the Control Plane image, if this host knows it only by digest' tag_control_plane_image
  # Rarely: this machine is a new Swarm node
  if is_new_swarm_node || has_recorded_step new-node; then
    step "6.1f Recreate the database services of ${HOST}" restore_database_services
  fi
  # Rarely: this host has saved a warning about missing rows that the restored etcd lacks
  if has_unpublished_warnings; then step "6.1f Copy this host's warnings about missing rows to etcd" publish_local_warnings; fi
  check_pending_instance_cleanup
  # Rarely: this host is back after its instances were dropped
  if [[ -n "${PENDING_INSTANCE_CLEANUP}" ]]; then step '6.1f Set the data of dropped instances aside' move_dropped_instances_aside; fi
  if [[ "${BACKUP_RECOVERY_ID}" == "${RECOVERY_ID}" ]]; then
    # Rarely: a backup is restored
    step '6.1f Look for databases that were created or deleted after the backup' report_database_drift
  elif [[ "${STALE_RECOVERY_ID}" == "${RECOVERY_ID}" ]]; then
    # When: a network partition has not been ruled out
    step "6.1f Look for databases that were created while ${RECOVERY_HOST} was cut off" report_unknown_databases
  fi
  step '6.1f Hand any waiting database node or instance over to databases/promote.sh' run_promote_script_if_needed
}

describe_effects() {
  local voters
  if [[ "${MEMBERSHIP}" == 'voter' ]]; then
    announce_planned_effect "${HOST}" rejoins 'is a voting member already, and keeps its etcd data. Only the remaining steps run'
  else
    announce_planned_effect "${HOST}" rejoins 'rejoins as a voting member. Its Control Plane restarts, and its old etcd data is set aside'
  fi
  # Only the first server that rejoins makes a rollback impossible. If in doubt, this is the first.
  voters=$(get_known_voters "${PEER_URL_OF["${RECOVERY_HOST}"]}" 2>/dev/null) || voters="${RECOVERY_HOST}"
  if [[ "${voters}" == "${RECOVERY_HOST}" ]]; then add_irreversible_effect 'rejoining, after which there is no rollback'; fi
  announce_swarm_membership
  if is_new_swarm_node; then announce_swarm_node_replacement "${HOST}"; fi
  announce_returning_instances
}

# Exits with "already done" if this host has rejoined, and no step of this script is left.
exit_if_already_rejoined() {
  # If the record of steps lacks this script, its previous run was interrupted, so this run must finish it.
  if is_recovery_dir_current && ! has_recovery_stage rejoined finished; then return; fi
  if is_service_start_allowed && has_joined "${HOST}" "${API_URL}"; then exit_already_done; fi
}

# Exits unless this host, if it is already a voting member, still has the disk with which it rejoined etcd.
require_disk_that_joined_cluster() {
  if is_service_start_allowed || { is_recovery_dir_current && is_original_etcd_moved_aside; } \
    || has_joined "${HOST}" "${API_URL}"; then
    return
  fi
  die 78 "${HOST} is a voting member of the restored cluster, but it joined with a different disk" \
    "if it has just joined, run this script again in a minute. If that disk is lost, ${REJOIN_ADVICE}"
}

# Exits unless the cluster still has this host's record, written by Control Plane 0.7 or later.
require_reattachable_host() {
  local mode
  if ! is_registered "${HOST}"; then
    die 78 "the cluster has no host record for ${HOST}" "join it as a new host: run ${HOST}/6-join.sh"
  fi
  mode=$(get_host_field "${HOST}" .etcd_mode)
  if [[ -z "${mode}" ]]; then die 78 'a Control Plane older than 0.7 cannot reattach a host' "${REJOIN_ADVICE}"; fi
}

# Exits unless this is the only server that is joining. etcd admits only one learner at a time.
require_no_other_learner() {
  local learner
  if [[ "${MEMBERSHIP}" == 'learner' ]]; then return; fi
  learner=$(get_etcd_members | awk '$3 == "learner" { print ($4 == "" ? $2 : $4) }')
  if [[ -n "${learner}" ]]; then
    die 75 "another server is still joining: ${learner}" 'let bash recover.sh finish there, then run this script again'
  fi
}

# Reports any server that is still running the old cluster. The script continues despite this split brain, because
# reattaching the old cluster's servers is what ends the split brain. Sets OLD_CLUSTER_HOSTS to those servers.
report_old_cluster() {
  local voters host
  voters=$(get_voters)
  OLD_CLUSTER_HOSTS=$(probe_old_cluster "${voters}" 1.3 | select_servers_in_state serving)
  for host in ${OLD_CLUSTER_HOSTS}; do report_split_brain "${host}"; done
}

# Pins this host's Control Plane service to this machine, which has joined the Swarm under a new node ID.
pin_service_to_new_node() {
  create_recovery_dir
  record_step new-node
  pin_service_here
}

# Stops this host's Control Plane, sets its old etcd data aside, and configures it to join the restored cluster.
leave_old_cluster() {
  create_recovery_dir
  forget_lost_host_decision "${HOST}"
  block_service_start
  stop_returning_service
  if is_original_etcd_moved_aside; then
    # An earlier run of this script may have made this host a voting member. Quorum then depends on this host, so it
    # must keep its current data. If etcd does not answer, assume that this host is a voting member.
    MEMBERSHIP=$(probe_etcd_member_role "${HOST}") || MEMBERSHIP='voter' # no answer suggests that quorum needs this host
    if [[ "${MEMBERSHIP}" == 'voter' && -d etcd/member/wal ]]; then return; fi
  else
    run mkdir -p -- etcd # etcd/ may have been lost
  fi
  record_step cleared
  copy_for_rollback generated.config.json
  set_aside etcd
  point_config_at_recovery_host
  enable_sync_writes_for_credentials
  remove_stale_learner "${HOST}"
}

# Edits generated.config.json so that the Control Plane rejoins through the recovery host. Sets the etcd mode to
# `client`, with the recovery host as the endpoint. A server that finds this mode at startup joins the cluster with its
# existing credentials.
point_config_at_recovery_host() {
  jq -c --arg endpoint "${RECOVERY_ETCD}" '.etcd_mode = "client" | .etcd_client.endpoints = [$endpoint]' \
    generated.config.json >"${SCRATCH}/config"
  run cp -a -- generated.config.json "${RUN_DIR}/config" # to keep the file's owner and mode
  run cp -- "${SCRATCH}/config" "${RUN_DIR}/config"
  run flush_to_disk "${RUN_DIR}/config"
  # Change: write generated.config.json (so that it joins through ${RECOVERY_ETCD}; the original is kept)
  run mv -T -- "${RUN_DIR}/config" generated.config.json
  run flush_to_disk .
}

# Starts this host's Control Plane, which then joins the restored etcd cluster. Exits if its API does not come up.
start_and_rejoin_etcd() {
  local problem
  create_recovery_dir
  allow_service_start
  start_returning_service "${RECOVERY_ID}"
  if [[ "${LAST_STATE}" != 'serving' ]]; then
    problem="its API is ${LAST_STATE}"
    if [[ "${LAST_STATE}" == 'silent' ]]; then problem='its API did not respond'; fi
    die_timed_out "${HOST} did not join: ${problem}" \
      'make sure that every voting member is up, then run this script again for another attempt'
  fi
}

# ---- functions

# #### Core ############################################################################################################

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: DOCKER_INFO, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER, PLAN, PREPARE_SCRIPT, RECOVERY_API,
#   RECOVERY_ETCD, RECOVERY_HOST, RECOVERY_MANAGER, REJOIN_ADVICE
# State in plan-recovery/, on disk or in etcd: joined, machine-id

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

# ==== 4. Service ======================================================================================================

# == credentials.sh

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

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: ETCDCTL_ENDPOINTS, LOST_HOST_ACTION_OF, RECORDED, RECOVERY_ID, RUN_DIR
# State in $RUN_DIR: attempt, before, copying, fates, id, steps, undone
# State in plan-recovery/, on disk or in etcd: incident, joined

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Exits unless any rollback that was begun on this host has finished.
require_no_partial_rollback() {
  if is_recovery_in_state rolling-back; then
    die 78 'a rollback was interrupted on this host' 'finish it: run rollback.sh again'
  fi
}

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

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in plan-recovery/, on disk or in etcd: incident, repairs, repointing

# == relocation.sh
# Updates a host's certificates and configuration when that host, or the recovery host, has moved to a new address.

# Exits unless this host, if it has moved, has an address that no other host uses. Another host may have taken the new
# address, by moving there or by joining the cluster with it.
require_new_address_unused() {
  local owner
  if ! has_moved "${HOST}"; then return 0; fi
  owner=$(jq -r --arg host "${HOST}" --arg address "${ADDRESS}" \
    'first(.[] | select(.id != $host and IN(.peer_addresses[]?; $address)).id)' <<<"${HOST_RECORDS}")
  if [[ -n "${owner}" && "${FORMER_ADDRESS_OF["${owner}"]:-}" != "${FORMER_ADDRESS_OF["${HOST}"]}" ]]; then
    die 78 "${ADDRESS} is already the address of ${owner}" "give ${HOST} an address of its own"
  fi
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

# ==== 1. Base =========================================================================================================

# == data-directory.sh

# Exits unless the etcd data and credentials are writable, and contain no symlink or mount point.
# A recovery moves the old data out of the way by renaming it, which is atomic only within one writable file system.
require_movable_etcd_data() {
  local path blockers
  local -a renamed=(etcd certificates generated.config.json)
  blockers=$(
    for path in "${renamed[@]}"; do
      if [[ -e "${path}" || -L "${path}" ]]; then find "${path}" -ignore_readdir_race -type l; fi
    done
    if [[ -L plan-recovery ]]; then echo plan-recovery; fi
    get_mounts_blocking_rename
  )
  if [[ -n "${blockers}" ]]; then
    die 78 "${DATA_DIR} has a symlink or mount point at: ${blockers}" \
      'replace each of those paths with a real directory or file that has the same data'
  fi
  for path in . "${renamed[@]}"; do
    if [[ -e "${path}" && ! -w "${path}" ]]; then
      die 78 "${DATA_DIR}/${path} is read-only" 'make it writable; findmnt and lsattr show why it is read-only'
    fi
  done
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
# Changes for its caller: writes the given file.
write_file() {
  local path="$1"
  cat >"${path}.new"
  flush_to_disk "${path}.new"
  mv -T -- "${path}.new" "${path}"
  flush_to_disk "${path%/*}"
}

# ==== 4. Service ======================================================================================================

# == swarm/service.sh

# Exits unless the Control Plane's service has the inventory's data directory and ports. With the wrong ports, a healthy
# cluster would look lost. With the wrong directory, the scripts could restore an outdated copy of the data.
require_service_matches_inventory() {
  local container service
  container=$(get_latest_container)
  if [[ -z "${container}" ]]; then
    # The stopped container may have been pruned, so read the service's spec instead. That needs a Swarm manager with
    # quorum. If the read fails, skip the check: phase 1 repeats it later, in require_startable_service.
    service=$(probe_own_service) || return 0
    container=$(jq_describe_planned_container -c <<<"${service}")
  fi
  require_container_matches_inventory "${container}"
}

# Exits unless a container has the inventory's data directory and ports. The argument is its JSON from "docker inspect".
require_container_matches_inventory() {
  local container="$1"
  local sources environment config
  sources=$(jq -r '.Mounts[].Source' <<<"${container}")
  if [[ "${sources}" != *'{{'* ]] && ! has_mount_covering_data_dir "${sources}"; then # skip paths with a Swarm template
    die 78 "${SERVICE} does not mount ${DATA_DIR}, only: ${sources}" 'correct the inventory, and compile again'
  fi
  environment=$(jq -r '.Config.Env[]' <<<"${container}")
  require_data_dir_matches_inventory "${container}" "${environment}"
  config=$(get_config_path "${container}")
  require_ports_match_inventory "${SERVICE}" "${environment}" "${config}"
}

# Exits if PGEDGE_DATA_DIR differs from the inventory's data directory. Checking the mounts is not enough: the data may
# have moved within a mounted parent directory, and left an old copy at the inventory's path.
require_data_dir_matches_inventory() {
  local container="$1" environment="$2"
  local path mounts actual planned
  path=$(sed -n 's/^PGEDGE_DATA_DIR=//p' <<<"${environment}" | tail -n 1)
  if [[ "${path}" != /* || "${path}" == "${DATA_DIR}" ]]; then return 0; fi
  mounts=$(jq -c .Mounts <<<"${container}")
  path=$(map_container_paths "${mounts}" <<<"${path}")
  if [[ -z "${path}" || "${path}" == *'{{'* ]]; then return 0; fi
  actual=$(realpath -m -- "${path}")
  planned=$(realpath -m -- "${DATA_DIR}")
  if [[ "${actual}" != "${planned}" ]]; then
    die 78 "${SERVICE} keeps its data in ${path}, not in ${DATA_DIR}" 'correct the inventory, and compile again'
  fi
}

# Kills the Control Plane's containers, because it ignores SIGTERM without quorum. That is safe: etcd survives crashes.
kill_control_plane_containers() {
  local containers id
  containers=$(get_control_plane_containers)
  # Change: docker kill <container> (of ${SERVICE})
  for id in ${containers}; do run docker_once kill "${id}" || true; done # the container may have just exited
  wait_for "${DEADLINE_STOP}" "the container of ${SERVICE} to stop" 'run systemctl restart docker here' \
    stopped get_service_state
}

# Stops the Control Plane of a server that has come back after the recovery. Killing its container is enough, and needs
# no Swarm manager: the start guard (a bind mount of a missing directory) keeps Swarm from restarting it.
# When: its Control Plane is running
stop_returning_service() { kill_control_plane_containers; }

# Starts the Control Plane of a server that has come back after the recovery, and waits until its API answers. The
# caller must first create the directory that the service's start guard requires (see allow_service_start).
start_returning_service() {
  local recovery_id="$1"
  local replicas
  # Swarm starts the service once the start guard's directory exists, unless a rollback has scaled the service to 0.
  replicas=$(probe_replicas "${SERVICE}") || replicas='' # only a Swarm manager can read a service
  # Rarely: a rollback has scaled it down
  # Change: docker service update --replicas 1 ... --mount-add <start guard> ${SERVICE}
  if [[ "${replicas}" == 0 ]]; then block_start_until_recovered "${SERVICE}" "${DATA_DIR}" "${recovery_id}"; fi
  poll_until "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized|swarm error' probe_returning_service || true
  if ! is_one_of "${LAST_STATE}" serving uninitialized 'swarm error'; then
    require_no_service_error "${SERVICE}" "${DEADLINE_API}"
  fi
  if is_one_of "${LAST_STATE}" 'swarm error' 'no container'; then
    die_timed_out "Docker does not start ${SERVICE}: ${LAST_STATE}" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: HOST_RECORDS, HOST_STATES, REGISTERED_HOSTS

# == api.sh

# Exits unless this host's clock is within 15 s of the recovery host's. At a difference of 30 s, the Control Plane would
# list this host as unreachable.
require_synchronized_clock() {
  local header remote_time local_time skew
  header=$(api_request 5 -o /dev/null -D - "${RECOVERY_API}/v1/version" | sed -n 's/\r$//; s/^[Dd]ate: //p') \
    || header=''
  if [[ -z "${header}" ]]; then
    die 75 "could not compare clocks: no time from the API at ${RECOVERY_API}" 'run this script again in a minute'
  fi
  remote_time=$(date -d "${header}" +%s)
  local_time=$(date +%s)
  skew=$((remote_time - local_time))
  if ((${skew#-} > 15)); then
    die 78 "the clocks of ${HOST} and ${RECOVERY_HOST} differ by ${skew#-} s" \
      'synchronize the two clocks, then run this script again'
  fi
}

# ==== 5. State ========================================================================================================

# == decisions.sh
# Remembers which hosts the operator has declared permanently lost.
#
# Problem: no script can tell whether a machine that does not answer will come back. Only the operator knows, and should
# have to say so only once.
# Rule: the map LOST_HOST_ACTION_OF has `replace` or `retire` for each permanently lost host.
# - Every other host is expected to return.
# - A command-line option, or an answer at a prompt, changes the decision only for the hosts that it names.
# - A decision is deleted when its host is back or has been removed, or when the recovery ends.
# - Promotions do not wait for a permanently lost host, even with --yes. But a saved decision never confirms a removal.
# The map is saved in the etcd key plan-recovery/incident, or in RUN_DIR/fates while this host is still restoring etcd.

# Forgets the operator's decision to replace or retire a host. The decision no longer applies once the host has come
# back after all, or once its replacement has joined.
forget_lost_host_decision() {
  local host="$1"
  local record=''
  if ! is_restoring_etcd; then record=$(get_recovery_status_from_etcd); fi
  load_lost_host_decisions "${record}"
  if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then return 0; fi
  unset 'LOST_HOST_ACTION_OF[${host}]'
  # Rarely: the operator had decided to replace or retire the host
  save_lost_host_decisions
}

# == set-aside.sh
# A recovery deletes no data. It moves the old files into the directory RUN_DIR/before, so a rollback can put them back.

# Moves files or directories from the data directory into RUN_DIR/before. Nothing there is overwritten: if an earlier
# attempt has already used the name, the file goes to RUN_DIR/attempt-N instead.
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

# Copies files or directories from the data directory into RUN_DIR/before, for a rollback. An existing copy is kept.
# Changes for its caller: adds to RUN_DIR/before.
copy_for_rollback() {
  local name
  run mkdir -p -- "${RUN_DIR}/before"
  for name in "$@"; do
    if [[ ! -e "${RUN_DIR}/before/${name}" ]]; then copy_atomically "${name}" "${RUN_DIR}/before/${name}"; fi
  done
}

# Copies a file or directory so that the copy appears complete or not at all, even across a power cut.
# Changes for its caller: creates the given target.
copy_atomically() {
  local source="$1" target="$2"
  run rm -rf -- "${RUN_DIR:?}/copying"
  run cp -a -- "${source}" "${RUN_DIR}/copying"
  run flush_tree_to_disk "${RUN_DIR}/copying"
  run mv -T -- "${RUN_DIR}/copying" "${target}"
}

# ==== 13. Hosts =======================================================================================================
# Lets a new or emptied machine join the cluster as a host, after any data of its dropped instances has been moved
# aside. This also works in a cluster that has kept its quorum.
#
# Sets: PENDING_INSTANCE_CLEANUP
# State in plan-recovery/, on disk or in etcd: cleared

# == credentials.sh
# Protects the credentials of a joining or reattached host against a power failure. The Control Plane does not fsync
# them, so Linux may keep them only in memory for 30 s. By then the host is a voting member of etcd. A power failure
# would leave a member that cannot start, and a cluster of two members would lose quorum.

# Sets the synchronous-write attribute on the credentials, so that they reach the disk as soon as the Control Plane
# writes them, even if no script is running on this host then. New files in certificates/ inherit the attribute.
# generated.config.json must exist to get the attribute, so an empty placeholder is created. The Control Plane treats
# the placeholder like a missing file, and overwrites it in place, which keeps the attribute.
enable_sync_writes_for_credentials() {
  local owner="${OWNER/#reference/--reference=.}"
  # When: the host has no certificates
  if [[ ! -e certificates ]]; then
    run mkdir -- certificates
    # Change: chown ... certificates (an empty directory, for the Control Plane to fill)
    run chown "${owner}" -- certificates
  fi
  # When: the host has no generated.config.json
  if [[ ! -e generated.config.json ]]; then
    # Change: write ./generated.config.json (a placeholder, for the Control Plane to fill)
    run write_file ./generated.config.json <<<'{}'
    # Change: chown ... generated.config.json
    run chown "${owner}" -- generated.config.json
  fi
  # Change: chattr -R +S certificates generated.config.json (so that a power cut cannot leave them empty)
  if ! type -P 'chattr' >/dev/null || ! run chattr -R +S certificates generated.config.json; then
    advise_flushing_credentials
  fi
}

# ==== 3. Cluster ======================================================================================================

# == etcd-client.sh

# Removes the etcd learner that a server's failed join has left behind. That learner would block every later join.
remove_stale_learner() {
  local host="$1"
  local ids id
  ids=$(get_etcd_members_of_host "${host}" | awk '$3 == "learner" { print $1 }')
  # Rarely: a failed join has left a learner
  # Change: etcdctl member remove <learner>
  for id in ${ids}; do run etcdctl_timed member remove "${id}"; done
}

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.
#
# Sets: DOCKER_INFO, SWARM_MANAGER, SWARM_MEMBERSHIP, SWARM_NODE, SWARM_SETTINGS, SWARM_TOKEN
# State in plan-recovery/, on disk or in etcd: snapshots

# == images.sh
# Makes sure that container images are available, even without a registry or with pulls disabled. See no-registry.md.

# Tags the Control Plane's image on this machine, so that its service can start without a registry. The service then
# needs a local image named NAME:TAG. But Swarm pulls images by digest, which leaves them untagged. If tagging fails,
# this only warns, because most hosts have a registry.
tag_control_plane_image() {
  local image
  if image=$(retry_once probe_control_plane_image); then
    tag_image "${image}"
  else
    warn "could not check that the image of ${SERVICE} has its tag. Without a registry, the service needs that tag to start: see no-registry.md"
  fi
}

# Tags the local image NAME:TAG@DIGEST as NAME:TAG. If NAME:TAG already points to another image, warns and leaves the
# tag alone: the operator may have pulled that image for an upgrade.
tag_image() {
  local image="$1" tag="${1%@*}"
  local pinned_id tagged_id
  if [[ "${image}" != *@* ]] || ! has_image_tag "${image}" || ! has_image "${image}"; then return 0; fi
  if ! has_image "${tag}"; then
    # When: the image here has a digest, but no tag
    # Change: docker tag <image> <its tag>
    if run docker_once tag "${image}" "${tag}"; then
      narrate "Tagged the image of ${SERVICE} as ${tag}, so that it also starts without a registry"
    else
      warn "could not tag the image of ${SERVICE}. Run: docker tag ${image} ${tag}"
    fi
    return
  fi
  pinned_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${image}")
  tagged_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${tag}")
  if [[ "${pinned_id}" != "${tagged_id}" ]]; then
    warn "${tag} on this machine is not the image that ${SERVICE} runs, so a deploy could change the version of the Control Plane. Unless you are upgrading, run: docker tag ${image} ${tag}"
  fi
}

# ==== 10. Databases ===================================================================================================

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

# == drift.sh
# Reports databases and instances that were created or deleted after the restored etcd data was written. The restored
# data can be that old if it came from a backup, or from a server that a network partition had cut off. These functions
# delete nothing.

# Warns about each instance on this host that is missing from the restored etcd data, and saves the warning in etcd.
# Such an instance may have the newest commits, but it has no etcd user, so its node chooses a primary without it.
warn_of_unknown_instances() {
  local instances unknown when scope instance warning
  instances=$(read_etcd_database_state | jq -c .instances)
  unknown=$(list_local_instances | jq -Rr --slurpfile known /dev/fd/4 '
    (. / " ") as [$scope, $id] | select(IN($scope; $known[0][].scope) and (IN($id; $known[0][].id) | not))' \
    4<<<"${instances}")
  if [[ -z "${unknown}" ]]; then return 0; fi
  when=$(describe_time_of_missed_changes)
  while read -r scope instance _; do
    warning="${instance} on ${HOST} was added ${when}, and may have been the primary of ${scope}. Keep a copy of its \
data, because adding the instance again rewinds it"
    # Change: etcdctl put plan-recovery/repairs/<instance> ...
    run etcdctl_timed put "plan-recovery/repairs/${scope%:*}/${instance}" "${warning}" </dev/null
    warn "${warning}"
  done <<<"${unknown}"
}

# Warns about deployed instances and databases that are missing from the restored etcd data. This is only a warning,
# because the recovery must continue either way. Verification repeats the check when all hosts are back.
report_unknown_databases() {
  local unknown database advice
  warn_of_unknown_instances
  if ! unknown=$(list_unknown_databases); then
    warn 'could not compare the deployed databases with the restored data. Verification will try again'
    return 0
  fi
  for database in ${unknown}; do
    advice=$(describe_unknown_database "${database}")
    warn "database ${database} was ${advice}"
  done
}

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced by a failover. So a node whose primary is in doubt is
# held: none of its instances is promoted until queries on Postgres itself have shown which one has the most commits.
#
# State in plan-recovery/, on disk or in etcd: holds, promotions, stopped

# == promote-script.sh
# These functions run promote.sh whenever it may be needed. It is the only script that promotes a replica.

# Runs promote.sh if a node is held, an instance is quarantined, or a promotion is unfinished. Looks for marker files on
# this host before asking etcd, which is slower. Speed matters, because a held node accepts no writes.
# Changes for its caller: what promote.sh declares.
run_promote_script_if_needed() {
  local records
  if has_any_file plan-recovery/{holds,stopped}/*; then records='local'; else records=$(list_promotion_keys); fi
  if [[ -n "${records}" ]]; then run_promote_script --apply; fi
}

# Changes for its caller: what promote.sh declares.
run_promote_script() {
  run_bundle_script databases/promote.sh --host "${HOST}" --recovery-host "${RECOVERY_HOST}" "$@" \
    ${OPTIONS[--also]:+--also "${OPTIONS[--also]}"} ${OPTIONS['--hold-promotions']:+--hold-promotions} </dev/null >&3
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

# == data-directory.sh

# Atomically replaces a file with standard input. Keeps its owner and mode, and saves the old contents as PATH.old.
# Changes for its caller: rewrites the given file.
rewrite_file() {
  local path="$1"
  cat >"${SCRATCH}/rewritten"
  run cp -a --backup=numbered -- "${path}" "${path}.old"
  run cp -a -- "${path}" "${path}.new"
  run cp -- "${SCRATCH}/rewritten" "${path}.new"
  run flush_to_disk "${path}.old" "${path}.new"
  run mv -T -- "${path}.new" "${path}"
  run with_timeout 600 sync --file-system -- "${path}"
}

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

# ==== 4. Service ======================================================================================================

# == swarm/new-address.sh

# Puts this host's new IP address into the settings of its Control Plane.
apply_new_address() { set_service_address "${HOST}" "${SERVICE}"; }

# Puts a host's new IP address into the environment of its Swarm service. The Control Plane advertises the addresses in
# its environment to etcd, and puts them into its certificate.
set_service_address() {
  local host="$1" service="$2"
  local settings setting
  local -a changes=()
  settings=$(get_service_spec "${service}" '.TaskTemplate.ContainerSpec.Env[]?' | jq_readdress_environment -Rnr \
    --arg former "${FORMER_ADDRESS_OF["${host}"]:-}" --arg address "${ADDRESSES_OF["${host}"]%% *}")
  if [[ -z "${settings}" ]]; then return 0; fi
  for setting in ${settings}; do changes+=(--env-add "${setting}"); done
  # Change: docker service update --env-add PGEDGE_<addresses>=<new address> ... ${service}
  run docker_retry service update --detach "${changes[@]}" "${service}"
}

leave_swarm() {
  # Irreversible: docker swarm leave --force (stops all of that Swarm's containers here)
  run docker_retry swarm leave --force
}

# Restarts an instance by stopping its container, which Swarm then replaces.
restart_running_instance() {
  local instance="$1"
  local containers id
  containers=$(docker_retry ps --quiet --filter "label=pgedge.instance.id=${instance}")
  # Change: docker stop <container> (of that instance, if it is running)
  for id in ${containers}; do run docker_once stop "${id}" || true; done # the container may have just exited
}

# == swarm/placement.sh

# Constrains a service to run on the Swarm node of a replacement machine, and removes the old node from the Swarm.
pin_service() {
  local service="$1" node="$2"
  local old_node constraints constraint
  local -a changes=()
  old_node=$(get_pinned_node "${service}")
  if [[ "${old_node}" == "${node}" ]]; then return; fi
  constraints=$(get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]?')
  while IFS= read -r constraint; do # drop constraints that only the old node meets: its ID, name or labels
    if [[ "${constraint// /}" =~ ^node\.(id|hostname|labels\..*)== ]]; then
      changes+=(--constraint-rm "${constraint}")
    fi
  done <<<"${constraints}"
  # Change: docker service update ... --constraint-add node.id==<node> ${service}
  run docker_retry service update --detach "${changes[@]}" --constraint-add "node.id==${node}" "${service}"
  if [[ -n "${old_node}" ]] && ! is_unknown_swarm_node "${old_node}"; then
    # Irreversible: docker node demote <old node>
    run docker_once node demote "${old_node}" || true
    # Irreversible: docker node rm --force <old node>
    run docker_once node rm --force "${old_node}" \
      || warn "could not remove the former Swarm node. Run: docker node demote ${old_node}; docker node rm --force ${old_node}"
  fi
}

# == swarm/start-guard.sh

# Adds a start guard to a lost server's Swarm service, so that its Control Plane cannot start with old etcd data. The
# guard is a bind mount of a missing directory, which makes the task fail. Swarm keeps retrying, so the task starts as
# soon as the recovery script on that server creates the directory. The service's original settings are saved in labels,
# from which update_and_unblock_service restores them.
# Changes for its caller: updates the given server's service.
block_start_until_recovered() {
  local service="$1" data_dir="$2" recovery_id="$3"
  local guard="${data_dir}/plan-recovery/joined/${recovery_id}"
  local settings saved_delay delay mode limits active_guard limit
  local -a changes=()
  local -A unlimited=(['restart-condition']=any ['restart-max-attempts']=0 ['update-failure-action']=pause)
  settings=$(docker_retry service inspect "${service}" | jq_settings_before_guard -r)
  IFS=';' read -r saved_delay delay mode limits active_guard <<<"${settings}"
  # Leave the service alone if it already has this guard. Its Swarm task is waiting for the lost server to return.
  # Another update would make that task outdated, and Swarm would then keep the task but never start it.
  if [[ "${active_guard}" == "${guard}" ]]; then return 0; fi
  if [[ -z "${saved_delay}" ]]; then
    changes=(--label-add "plan.recovery.env=${delay}s")
    if [[ -n "${mode}" ]]; then changes+=(--label-add "plan.recovery.mode=${mode#*=}"); fi
  fi
  if [[ -n "${limits}" ]]; then changes+=(--label-add "plan.recovery.limits=${limits}"); fi
  for limit in ${limits}; do changes+=("--${limit%=*}" "${unlimited["${limit%=*}"]}"); done
  # The source path is quoted as a CSV field, because Docker parses --mount-add as CSV.
  run docker_retry service update --detach --replicas 1 --env-add PGEDGE_ETCD_MODE=server --restart-delay 1s \
    "${changes[@]}" --mount-add "type=bind,\"source=${guard//\"/\"\"}\",target=/plan-recovery" "${service}"
}

# ==== 5. State ========================================================================================================

# == decisions.sh

save_lost_host_decisions() {
  local entries
  entries=$(format_lost_host_decisions)
  # The event names the user, because recover.sh also saves decisions, and logs no `start` event that would.
  record_event decisions hosts="${entries}" user="${SUDO_USER:-root}"
  if is_restoring_etcd; then
    run write_file "${RUN_DIR}/fates" <<<"${entries}"
  else
    # When: etcd has been restored
    save_lost_host_decisions_to_etcd
  fi
}

save_lost_host_decisions_to_etcd() {
  local entries
  entries=$(format_lost_host_decisions)
  save_recovery_status_to_etcd "open${entries:+ ${entries}}"
}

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

# ==== 8. Swarm ========================================================================================================

# == membership.sh

# Joins the recovery host's Swarm. This uses Docker's API, because the CLI would expose the token in the process list.
join_swarm() {
  local error
  DOCKER_INFO=$(<"${SCRATCH}/docker-info")
  load_swarm_settings
  if [[ -z "${SWARM_MANAGER}" ]]; then
    SWARM_MANAGER="${RECOVERY_MANAGER%:*}:$(get_swarm_setting '.managerPort // 2377')"
  fi
  build_join_request >"${SCRATCH}/swarm-join"
  tag_control_plane_image # do this first: the image name is read from a container that leaving the Swarm removes
  # Rarely: this machine is in another Swarm, or has moved
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    demote_own_swarm_manager
    leave_swarm
  fi
  # Change: POST http://docker/swarm/join (on Docker's socket)
  run http_request "${DEADLINE_SWARM}" -S --unix-socket "${DOCKER_SOCKET}" -H 'Content-Type: application/json' \
    --data-binary "@${SCRATCH}/swarm-join" http://docker/swarm/join
  error=$(<"${SCRATCH}/output")
  if [[ -z "${error}" ]]; then return; fi
  # Wait despite the error: Docker reports a timeout after 20 s, but keeps trying to join. If the manager has refused
  # the join instead, the probe prints "none", which ends the wait at once.
  poll_until "${DEADLINE_SWARM}" 'Docker to join the Swarm' 'member .*|none|error' probe_swarm_membership || true
  if [[ "${LAST_STATE}" != member* ]]; then
    die_timed_out "could not join the Swarm at ${SWARM_MANAGER}: ${error}" \
      "paste the whole join command, with the token and the manager's address, and check ports ${SWARM_MANAGER##*:} and 7946; or run docker swarm join yourself. Then run this script again. After a timeout, wait a minute, because the manager may be busy. After a second timeout, restart Docker here"
  fi
}

# Demotes this machine to a worker if its address has changed and it is a manager of the recovered Swarm. This must
# happen before the machine leaves the Swarm, because a manager that simply leaves still counts towards the quorum.
demote_own_swarm_manager() {
  local node state
  has_own_address_changed || return 0
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  state=$(probe_manager_role)
  if [[ "${state}" == 'manager' ]]; then state=$(probe_recovery_swarm_node) || return 0; fi # the Swarm has no leader
  if [[ "${state}" != 'ready' ]]; then return 0; fi
  # Change: docker node demote <this node>
  run docker_retry node demote "${node}"
  wait_for "${DEADLINE_SWARM}" 'this machine to stop being a manager' \
    "run on ${RECOVERY_HOST}: docker node demote ${node}" other probe_manager_role
}

# Constrains this host's Control Plane service to run on this machine's Swarm node.
pin_service_here() {
  local node
  wait_to_become_manager
  load_docker_info
  node=$(get_docker_info .Swarm.NodeID)
  pin_service "${SERVICE}" "${node}"
}

# ==== 10. Databases ===================================================================================================

# == drift.sh

# Warns about every difference between the restored backup and the databases that are really deployed.
report_database_drift() {
  local known database lost
  record_step from-backup
  report_unknown_databases
  if ! known=$(list_databases); then
    warn "could not check that the databases in the backup have their data on ${HOST}. Verification will try again"
    return 0
  fi
  for database in ${known}; do
    if ! lost=$(list_instances_without_data "${database}"); then
      warn "could not check that database ${database} has its data on ${HOST}. Verification will try again"
    elif [[ -n "${lost}" ]]; then
      warn "database ${database} has no data on ${HOST}: it was deleted after the backup, or this disk is new. \
Verification will show the remedy"
    fi
  done
  if [[ -n "${known}" ]]; then
    warn 'database specs are as old as the backup. Submit newer spec changes again, or the next update will revert them'
  fi
}

# == relocation.sh

# Writes the new addresses into each patroni.yaml on this host. The Control Plane would correct those files only in a
# database update, but an update needs a primary, and there is no primary until Patroni can reach etcd. Running
# instances are restarted, because Patroni reads the etcd endpoints only at startup.
update_all_patroni_addresses() {
  local files file
  files=$(list_patroni_configs)
  while IFS= read -r file; do
    if [[ -f "${file}" ]]; then update_patroni_addresses "${file%/configs/*}" </dev/null; fi
  done <<<"${files}"
}

# Corrects the addresses in one instance's patroni.yaml, and restarts the instance. A marker file remembers that the
# restart is still due, in case the script is interrupted.
update_patroni_addresses() {
  local directory="$1"
  local file="${directory}/configs/patroni.yaml" marker="plan-recovery/repointing.${directory##*/}" corrected
  corrected=$(replace_former_addresses . <"${file}")
  if [[ "${corrected}" != "$(<"${file}")" ]]; then
    run touch -- "${marker}"
    corrected=$(allow_new_addresses_in_pg_hba <<<"${corrected}")
    # Change: write <instance directory>/configs/patroni.yaml... (with the new addresses; the original is kept)
    rewrite_file "${file}" <<<"${corrected}"
  fi
  if [[ ! -e "${marker}" ]]; then return 0; fi
  renew_instance_certificate "${directory}"
  restart_running_instance "${directory##*/}"
  run rm -- "${marker}"
}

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
# Finds out from replication positions and Spock's logs whether a node has missed any commits, and compares the nodes'
# schemas. Only the repair script reads or writes an application's rows. It changes no row without the operator's
# approval, except on a new copy of a node that is still closed to clients.
#
# State in plan-recovery/, on disk or in etcd: repairs, warnings

# == warnings.sh
# Keeps the warnings that a database may be missing rows or objects.
#
# Problem: such a warning describes a past event, which no later check can find again. It has to outlive the recovery
# and the host that has saved it, because the next recovery may be led by another host, or restore an older backup.
# Rule: each warning is a key below plan-recovery/warnings/DATABASE/ in etcd, with the value {text, accepted_in}. It is
# open until --accept sets `accepted_in` to the recovery's ID. The host that saves a warning also keeps it as a line of
# its file plan-recovery/repairs/DATABASE, and copies that line to etcd again if etcd lacks it.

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

# ==== 12. Promotion ===================================================================================================

# == doubt.sh
# Makes a recovery more cautious when evidence arrives after phase 3 has decided which nodes to hold.
#
# Problem: the old cluster may run again at any time, and a replica may take over there. The operator then powers its
# servers off, and no later probe sees it. The operator may also withdraw --no-partition.
# Rule: until phase 4 has announced the recovery, every node with replicas is held after all. From then on, a node keeps
# its primary, but a node that is still held waits for all of its instances.
# Reason: after the announcement, applications have written to the primaries, so a hold would only add an outage. The
# instances on lost hosts are quarantined, which keeps their commits.

# Clears every hold's list of fenced hosts, so that each promotion waits for the instances on those hosts after all.
make_holds_wait_for_fenced_hosts() {
  local scopes scope
  scopes=$(get_keys_below plan-recovery/holds/ | jq -r 'to_entries[] | select(.value.fenced[0]).key')
  for scope in ${scopes}; do
    # Change: etcdctl put plan-recovery/holds/<node> ... (the node waits for its fenced hosts after all)
    run etcdctl_timed put "plan-recovery/holds/${scope}" '{"fenced":[]}'
  done
}

# ==== 13. Hosts =======================================================================================================

# == cleared-hosts.sh
# Keeps a new instance from starting on the data of a dropped one.
#
# Problem: the Control Plane reuses any data that it finds in an instance's directory, and the recovery host cannot see
# whether another host still has such data.
# Rule: a host whose instances were dropped gets no new ones until it has set their data aside, and has recorded that in
# the etcd key plan-recovery/cleared/HOST. Removing the host's instances again deletes that key.
# Reason: a node that started on old data would lack every change made since it was dropped.

record_old_data_set_aside() {
  local host="$1"
  # Change: etcdctl put plan-recovery/cleared/${host}
  run etcdctl_timed put "plan-recovery/cleared/${host}" <<<yes
}

# Sets aside the data of this host's dropped instances, and confirms that in etcd.
move_dropped_instances_aside() {
  local records directories RECOVERY_ID RUN_DIR
  RECOVERY_ID=$(read_etcd get --print-value-only plan-recovery)
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  records=$(read_etcd_database_state)
  directories=$(list_dropped_instance_directories "${records}")
  exit_if_any_is_mount_point 1 "${directories}"
  if [[ -n "${directories}" ]]; then run mkdir -p -- "${RUN_DIR}"; fi
  set_instances_aside "${directories}"
  record_old_data_set_aside "${HOST}"
}

# == old-instances.sh
# Sets aside the data of instances that were dropped when their host was removed. Otherwise the Control Plane would
# start a re-added node on that stale data, instead of copying it from another node.

# Stops the instances in the given directories, and moves each directory into a hidden folder next to it. Databases
# often have a file system of their own, so moving them anywhere else could mean copying all their data.
set_instances_aside() {
  local listing="$1"
  local directory target
  local -a directories=()
  if [[ -n "${listing}" ]]; then mapfile -t directories <<<"${listing}"; fi
  for directory in "${directories[@]}"; do
    target="${directory%/*}/.before-${RECOVERY_ID}"
    ensure_old_instance_stopped "${directory##*/}"
    if [[ -e "${directory}" ]]; then
      run mkdir -p -- "${target}"
      # Change: mv <an old instance's directory> <next to it>/.before-${RECOVERY_ID}/...
      run mv -T --backup=numbered -- "${directory}" "${target}/${directory##*/}"
      record_event set-aside instance="${directory##*/}" path="${target}/${directory##*/}"
      info "Moved ${directory} to ${target}"
    fi
    remove_old_instance_unit "${directory##*/}"
  done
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

# Prints the mount points that would prevent renaming the etcd data or the credentials. Other mount points in the data
# directory are allowed, because databases and backups may have their own disks.
get_mounts_blocking_rename() {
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

# Calls announce_planned_effect for each line of the argument. Each line has the form SUBJECT EFFECT DESCRIPTION.
announce_planned_effects() {
  local effects="$1"
  local subject effect description
  while read -r subject effect description; do
    if [[ -n "${subject}" ]]; then announce_planned_effect "${subject}" "${effect}" "${description}"; fi
  done <<<"${effects}"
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

# Tells the operator that data is lost or at risk, and records it.
report_data_loss() {
  local label="$1" text="$2"
  info "${label}: ${text}"
  record_event loss text="${text}"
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

# == file-checks.sh
# Checks files with programs such as openssl, and tells a bad file apart from a malfunction of the program.

# Runs openssl without the system's CAs. OpenSSL 3.0 would spend 60 ms on loading them, even to read one certificate.
call_openssl() { SSL_CERT_FILE=/dev/null openssl "$@"; }

is_certificate() {
  local file="$1"
  if [[ ! -f "${file}" ]]; then return 1; fi
  is_successful '^1 .*(unable to load|could not (read|find)) certificate' call_openssl x509 -noout -in "${file}"
}

# Succeeds if a directory is a mount point. If it is not, `mountpoint` exits with 32 (1 before util-linux 2.37).
is_mount_point() {
  local directory="$1"
  is_successful '^(1|32) .*(is not a mountpoint|no such file or directory)' mountpoint -- "${directory}"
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

flush_tree_to_disk() {
  local directory="$1"
  with_timeout 600 find "${directory}" -exec sync --data -- '{}' +
}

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

# Exits unless name lookups are fast with this machine's resolver settings. A dead name server delays a lookup by 5 s,
# which makes the Control Plane time out as it starts. Only the second lookup is timed, because the first lets a DNS
# cache or stub resolver notice the dead server.
require_quick_name_lookup() {
  local address="$1"
  local status=0 timed_out=124
  if ! is_host_name "${address}"; then return 0; fi
  with_timeout 30 getent ahosts "${address}" >/dev/null || true
  with_timeout 2 getent ahosts "${address}" >/dev/null || status=$?
  if ((status == timed_out)); then
    die 75 "looking up ${address} is so slow that the Control Plane could not start" \
      "remove the lost name server from /etc/resolv.conf, or shorten the wait for it: echo 'options timeout:1' >>/etc/resolv.conf"
  fi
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

# Reads a line that the operator types, with the arguments of `read`. Fails at end of input, or after an hour.
read_typed_line() {
  local question status=0
  # Lock a file during the prompt, so that other scripts can tell that this script is waiting for an answer.
  if [[ -n "${SHARED_SCRATCH:-}" ]]; then
    exec {question}>"${SHARED_SCRATCH}/question"
    echo "${BASHPID}" >&"${question}"
    take_lock 10 "${question}" || return
  fi
  notify_heartbeat "question ${BASHPID}"
  read -rt 3600 "$@" || status=$?
  notify_heartbeat output
  if [[ -n "${question:-}" ]]; then exec {question}>&-; fi
  return "${status}"
}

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

is_answer_no() {
  local typed="$1"
  is_one_of "${typed,,}" n no
}

# Prompts for a secret without echoing it, and prints the secret. The secret is the first pasted line that contains the
# second argument, such as SWMTKN-. Prints nothing if the operator types no.
ask_for_secret() {
  local request="$1" marker="$2"
  local line
  info "${request}:"
  while read_typed_line -s line && [[ "${line}" != *"${marker}"* ]] && ! is_answer_no "${line}"; do
    # A paste may have extra lines, such as a key file's comments or the text before a join command. Skip them quietly.
    if [[ ! -t 0 || "${line}" == '#'* ]] || read -rt 0; then continue; fi
    info "The pasted line does not contain ${marker}. Paste it again, or type no to stop:"
  done
  if [[ "${line}" == *"${marker}"* ]]; then printf '%s' "${line}"; fi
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

# Prints the Swarm node ID in a host's record in the Control Plane, or nothing.
get_registered_swarm_node_id() {
  local host="$1"
  awk -v host="${host}" '$1 == host "" && $3 != "null" { print $3 }' <<<"${HOST_STATES}"
}

# Succeeds if the Control Plane has a record of the host.
is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Prints a field of a host's record in the Control Plane, given as a jq path, or nothing.
get_host_field() {
  local host="$1" path="$2"
  jq -r --arg id "${host}" ".[] | select(.id == \$id) | ${path} // empty" <<<"${HOST_RECORDS}"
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

# Exits unless this machine has the certificate files for calling the API. An API without TLS needs none.
require_api_certificates() {
  local argument
  for argument in "${API_TLS[@]}"; do
    if [[ "${argument}" == /* && ! -s "${argument}" && ! -s "${SCRATCH}/backup/files${argument}" ]]; then
      die 78 "${argument}, which is needed to call the API, is missing" 'copy that file to this machine'
    fi
  done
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

# Prints the etcd members that have a server's name or peer URL, in the format of get_etcd_members.
get_etcd_members_of_host() {
  local host="$1"
  get_etcd_members | awk -v name="${host}" -v url="${PEER_URL_OF["${host}"]}" \
    '$4 == name "" || index("," $2 ",", "," url ",")'
}

# Prints a server's role in the etcd cluster: voter, learner or absent.
probe_etcd_member_role() {
  local host="$1"
  local entry role
  entry=$(get_etcd_members_of_host "${host}" 2>/dev/null) || return
  read -r _ _ role _ <<<"${entry}"
  echo "${role:-absent}"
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

# == hosts.sh
# Decides at run time which host this machine is, which host is the recovery host, and which host a script acts on. (A
# script in a host's own folder has that host's values compiled in.) These functions only pick hosts from the inventory.
# The preflight checks then verify the choice.

# Sets RECOVERY_HOST to the first of these that exists: the option --recovery-host, the only recovery host that the
# inventory allows, or this function's argument.
select_recovery_host() {
  local host="${1:-}"
  if ((${#RECOVERY_HOSTS[@]} == 1)); then host="${RECOVERY_HOSTS[0]}"; fi
  host="${OPTIONS['--recovery-host']:-${host}}"
  if [[ -z "${host}" ]]; then
    die 64 'this script needs to know which server is the recovery host' 'add --recovery-host HOST, or run bash recover.sh, which finds it'
  fi
  require_possible_recovery_host "${host}"
  use_recovery_host "${host}"
}

# Sets RECOVERY_HOST, and exits if this host is the recovery host. A server can rejoin only through another server.
select_other_recovery_host() {
  select_recovery_host ''
  if [[ "${RECOVERY_HOST}" == "${HOST}" ]]; then
    die 64 "${HOST} is the recovery host, and this script is for the other servers" 'run bash recover.sh, which chooses the script'
  fi
}

# Exits if this bundle cannot use the given host as the recovery host.
require_possible_recovery_host() {
  local host="$1"
  if ! is_one_of "${host}" "${SERVERS[@]}"; then
    die 64 "${host} is not a server" "choose from: ${RECOVERY_HOSTS[*]}"
  elif ! is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    die 64 "this bundle can recover only on ${RECOVERY_HOSTS[*]}" "recover on ${host} ${OTHER_BUNDLE_ADVICE}, or else on ${RECOVERY_HOSTS[*]}"
  fi
}

# Sets RECOVERY_HOST and its endpoints. Also sets PLAN, the prefix in the names of the recovery directories.
# shellcheck disable=SC2034  # no script reads all of these
use_recovery_host() {
  local address
  RECOVERY_HOST="$1"
  PLAN="${CLUSTER}-${RECOVERY_HOST}-${RUN_DIGEST}" PREPARE_SCRIPT="${RECOVERY_HOST}/1-prepare.sh"
  RECOVERY_API="${API_URL_OF["${RECOVERY_HOST}"]}" RECOVERY_ETCD="${CLIENT_URL_OF["${RECOVERY_HOST}"]}"
  address="${RECOVERY_API#*://}"
  RECOVERY_MANAGER="${address%:*}:2377"
  set_rejoin_advice "${HOST}"
}

# Sets REJOIN_ADVICE to what the operator can do if a host has lost its credentials.
# shellcheck disable=SC2034  # only some scripts read it
set_rejoin_advice() {
  local host="$1"
  REJOIN_ADVICE="run on ${RECOVERY_HOST}: bash recover.sh --replace ${host} --remove-running ${host}; then on ${host}: bash recover.sh"
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then REJOIN_ADVICE="restore the credentials of ${host} from a backup archive"; fi
}

# == power-cut.sh
# After a power cut, a wrong clock or a read-only disk can look like damaged data or a broken cluster. These checks
# report the real cause first.

# Exits unless the current time is within a certificate's validity period. Skips a certificate that cannot be read.
require_clock_in_cert_validity() {
  local certificate="$1" fix="$2"
  local dates first last now
  if ! is_certificate "${certificate}"; then return 0; fi
  dates=$(call_openssl x509 -noout -dates -in "${certificate}" | cut -d = -f 2)
  first=$(date -d "${dates%$'\n'*}" +%s)
  last=$(date -d "${dates#*$'\n'}" +%s)
  now=$(date +%s)
  if ((now >= first && now <= last)); then return 0; fi
  now=$(date -u '+%b %e %T %Y GMT')
  die 78 "the clock says ${now}, but ${certificate} is valid from ${dates/$'\n'/ to }" "${fix}"
}

require_writable_directory() {
  local directory="$1"
  if [[ -d "${directory}" && ! -w "${directory}" ]]; then
    die 78 "${directory} is read-only" \
      "check its file system (findmnt -T ${directory@Q}, dmesg), and remount it read-write or reboot; then run this script again"
  fi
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

# Caches the output of "docker info" in DOCKER_INFO, because that command can take 20 s while the Swarm has no leader.
load_docker_info() { DOCKER_INFO=$(docker_retry info --format '{{json .}}'); }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

# Prints the IDs of the running containers of this host's Control Plane.
get_control_plane_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

# Prints the newest container of this host's service as JSON, or nothing if there is none.
get_latest_container() {
  local id container
  for _ in 1 2 3 4 5; do # Swarm may replace the container between "ps" and "inspect"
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

# Prints a Swarm service's replica count. Gives up after 3 s, rather than wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers'
} 2>/dev/null

# == swarm/installation.sh
# How the Control Plane is installed on this host: its version and the files that it reads.

# Translates paths inside a container, read from standard input, to paths on this host, using the container's mounts.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# == swarm/new-address.sh

# Succeeds if this host has a new IP address, but its Swarm node still advertises the old one. A Swarm node keeps its
# first address, even after --force-new-cluster. An advertised address is not stale while the machine still has it, as
# when the Swarm runs on a separate network.
has_stale_swarm_address() {
  local address docker_root
  has_own_address_changed || return 1
  address=$(get_docker_info .Swarm.NodeAddr) || abort
  if [[ -z "${address}" ]]; then
    docker_root=$(get_docker_info .DockerRootDir) || abort
    if [[ ! -s "${docker_root}/swarm/docker-state.json" ]]; then return 1; fi
    address=$(jq -r 'first(.AdvertiseAddr, .LocalAddr | select(. != ""))' "${docker_root}/swarm/docker-state.json") \
      || abort
    if [[ "${address}" =~ ^\[(.*)\]|^([0-9.]+): ]]; then address="${BASH_REMATCH[1]}${BASH_REMATCH[2]}"; fi
  fi
  is_ip_address "${address}" && ! is_own_address "${address}"
} 2>/dev/null

# Passes a patroni.yaml through unchanged. Only systemd needs a pg_hba edit when a host's IP address changes. On Swarm,
# instances connect over their database's own network, whose addresses stay the same.
allow_new_addresses_in_pg_hba() { cat; }

# Does nothing on Swarm, where a Postgres certificate stays valid when the host's IP address changes. The certificate
# contains no IP address, only the instance's name on the database's network.
renew_instance_certificate() { :; }

# == swarm/placement.sh

# Prints the ID of the Swarm node to which a service is pinned by a node.id constraint, or nothing.
get_pinned_node() {
  local service="$1"
  get_service_spec "${service}" '.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id'
}

# Prints the state of a Swarm node, such as ready or down.
probe_swarm_node_state() {
  local node="$1"
  docker_once node inspect --format '{{.Status.State}}' "${node:-none}" | grep .
} 2>/dev/null

# Declares an effect for the operator to confirm: a new Swarm node replaces the host's old node, which is removed.
announce_swarm_node_replacement() {
  local host="$1"
  announce_planned_effect "${host}" replaces-node 'joins as a new node, which replaces its former node in the Swarm'
  add_irreversible_effect "removing the former node of ${host} from the Swarm"
}

# Succeeds if Docker reports that a Swarm node does not exist, such as a node of an earlier Swarm. Fails on any other
# error, because the node may then still exist.
is_unknown_swarm_node() {
  local node="$1"
  local error
  if error=$(docker_once node inspect "${node}" 2>&1 >/dev/null); then return 1; fi
  [[ "${error,,}" == *'no such node'* || "${error}" == *"node ${node} not found"* ]]
}

# == swarm/power-cut.sh

# Exits unless Docker's data directory is writable, and the Swarm certificate is valid according to the clock.
# With the argument `force-new-cluster`, accepts an expired certificate if forcing a new Swarm cluster can renew it.
# The directory's path comes from daemon.json: "docker info" needs a running Docker, and takes 20 s without a leader.
require_usable_machine() {
  local purpose="${1:-}"
  local docker_root='' certificate
  if [[ -f /etc/docker/daemon.json ]]; then
    docker_root=$(jq -Rsr 'fromjson? | objects | ."data-root" | strings' /etc/docker/daemon.json)
  fi
  require_writable_directory "${docker_root:=/var/lib/docker}"
  certificate="${docker_root}/swarm/certificates/swarm-node.crt"
  if [[ "${purpose}" == 'force-new-cluster' ]] && can_renew_expired_swarm_cert "${certificate}"; then
    warn "this node's Swarm certificate has expired; if the clock (date) is wrong, stop and set it first. Do not restart Docker or this machine: forcing a new Swarm cluster renews the certificate, but only while this manager is still running"
    return
  fi
  require_clock_in_cert_validity "${certificate}" \
    'if the time is wrong, set the clock (timedatectl), run systemctl restart docker, then run this script again. If the clock is right, do not restart Docker: see errors.md'
}

# Succeeds if the Swarm certificate has expired, but "docker swarm init --force-new-cluster" can still renew it. That
# works only while this manager is still running, because Docker cannot restart a manager with an expired certificate. A
# Swarm without a leader does not renew certificates by itself.
can_renew_expired_swarm_cert() {
  local certificate="$1"
  local end now DOCKER_INFO
  if ! is_certificate "${certificate}"; then return 1; fi
  end=$(call_openssl x509 -noout -enddate -in "${certificate}") || abort
  end=$(date -d "${end#*=}" +%s) || abort
  now=$(date +%s) || abort
  if ((now <= end)); then return 1; fi
  load_docker_info || abort
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"
}

# Exits if a service's node.hostname constraint does not match this machine, because Swarm would not start the service
# here. That happens when a machine is renamed. The argument is the output of "docker service inspect".
require_placement_matches_host() {
  local service="$1"
  local constraints
  if [[ "${service}" != *node.hostname* ]]; then return 0; fi
  constraints=$(jq -r '.[0].Spec.TaskTemplate.Placement.Constraints[]?' <<<"${service}")
  require_hostname_constraints_met "${constraints}"
}

# Exits if a node.hostname placement constraint does not match this machine's host name. Like Swarm, this ignores case.
require_hostname_constraints_met() {
  local constraints="$1"
  local constraint wanted current node DOCKER_INFO="${DOCKER_INFO:-}"
  if [[ -z "${DOCKER_INFO}" ]]; then load_docker_info; fi
  current=$(get_docker_info .Name)
  node=$(get_docker_info .Swarm.NodeID)
  while IFS= read -r constraint; do
    if [[ ! "${constraint// /}" =~ ^node\.hostname==(.+) ]]; then continue; fi
    wanted="${BASH_REMATCH[1]}"
    if [[ "${wanted,,}" == "${current,,}" ]]; then continue; fi
    die 78 "${SERVICE} is constrained to the host name ${wanted}, but this machine is called ${current}, so it would not start" \
      "run hostnamectl set-hostname ${wanted}; systemctl restart docker. Or, if the Swarm has a leader, keep the name and run: docker service update --detach --constraint-rm ${constraint@Q} --constraint-add node.id==${node} ${SERVICE}; then run this script again"
  done <<<"${constraints}"
}

# Exits unless this machine's host name meets the placement constraints of its service, if those can be read.
require_own_service_placeable() {
  local service
  service=$(probe_own_service) || return 0 # needs a Swarm manager with quorum
  require_placement_matches_host "${service}"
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

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_control_plane_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Prints "docker service inspect" for this host's Control Plane, without waiting for the Swarm to find a leader.
probe_own_service() { with_timeout 3 'docker' service inspect "${SERVICE}"; } 2>/dev/null

# Exits if the Control Plane's ports differ from the inventory's. Its environment overrides its configuration file.
require_ports_match_inventory() {
  local subject="$1" environment="$2" config="$3"
  local key variable port
  local -A planned=([http.port]="${API_URL##*:}")
  local -A purpose_of=([http.port]='its API' [etcd_server.client_port]='etcd' [etcd_server.peer_port]='its etcd peers')
  if is_one_of "${HOST}" "${SERVERS[@]}"; then
    planned+=([etcd_server.client_port]="${CLIENT_URL##*:}" [etcd_server.peer_port]="${PEER_URL##*:}")
  fi
  for key in "${!planned[@]}"; do
    variable="PGEDGE_${key/./__}"
    port=$(sed -n "s/^${variable^^}=//p" <<<"${environment}" | tail -n 1)
    if [[ -z "${port}" && -f "${config}" ]]; then port=$(jq -Rsr "try fromjson.${key} | values" "${config}"); fi
    if [[ -n "${port}" && "${port}" != "${planned["${key}"]}" ]]; then
      die 78 "${subject} serves ${purpose_of["${key}"]} on port ${port}, not ${planned["${key}"]}" \
        'correct the inventory, and compile again'
    fi
  done
}

# Prints the path on this host of a Control Plane container's configuration file, or nothing if there is none.
get_config_path() {
  local container="$1"
  local path mounts
  if [[ "${container}" != *'"-c'* && "${container}" != *'"--config-path'* ]]; then return 0; fi # avoids running jq
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}") || return
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}") || return
  map_container_paths "${mounts}" <<<"${path}"
}

# Succeeds if one of the given mount sources is the data directory, or a parent of it.
has_mount_covering_data_dir() {
  local sources="$1"
  local data_dir source resolved
  data_dir=$(realpath -m -- "${DATA_DIR}") || abort
  while IFS= read -r source; do
    resolved=$(realpath -m -- "${source:-/nonexistent}") || abort
    if [[ "${data_dir}/" == "${resolved%/}/"* ]]; then return 0; fi
  done <<<"${sources}"
  return 1
}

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

# Prints the state of a returning host's API, or why its Control Plane is down: `no container` or `swarm error`. A Swarm
# error is permanent: Docker has given up rejoining after another manager ran --force-new-cluster.
probe_returning_service() {
  local service_state node_state
  service_state=$(get_service_state) || return
  if [[ "${service_state}" == 'running' ]]; then
    probe_api "${API_URL}" || return
    return
  fi
  node_state=$(docker_once info --format '{{json .}}' | jq -r .Swarm.LocalNodeState) || return
  if [[ "${node_state}" == 'error' ]]; then echo 'swarm error'; else echo 'no container'; fi
}

# == swarm/describe-planned-container.jq

# Converts the output of "docker service inspect" to the fields that "docker inspect" would print for its container.
# A service refers to a volume only by name, so this assumes that the volume is under /var/lib/docker/volumes.
jq_describe_planned_container() {
  jq '
    .[0].Spec.TaskTemplate.ContainerSpec
    | {
        Args: (.Command[1:] + .Args),
        Config: {Env: (.Env // [])},
        Mounts: [.Mounts[]? | select(.Source) | {
          Source: (if .Type == "volume" then "/var/lib/docker/volumes/\(.Source)/_data" else .Source end),
          Destination: .Target
        }]
      }' "$@"
}

# == swarm/readdress-environment.jq

# Reads a Control Plane's environment as NAME=VALUE lines. Prints the variables that need a new value when its host's IP
# address changes from $former to $address.
jq_readdress_environment() {
  jq '
    ([inputs | capture("^(?<key>PGEDGE_((PEER|CLIENT)_ADDRESSES|IPV4_ADDRESS))=(?<value>.*)") | .value /= ","]
      | from_entries) as $old
    | $old | map_values(map(if IN($former, $old.PGEDGE_PEER_ADDRESSES[0]) then $address else . end))
    | .PGEDGE_PEER_ADDRESSES //= [$address]
    | to_entries[] | select(.value != $old[.key]) | "\(.key)=\(.value | join(","))"' "$@"
}

# == swarm/settings-before-guard.jq

# Prints the settings of a Swarm service that a start guard overrides, so that they can be restored later.
# Reads "docker service inspect". The output has five fields, separated by semicolons:
# - the original restart delay, if an earlier start guard has saved it in a label
# - the current restart delay
# - the etcd mode
# - OPTION=VALUE for each setting that limits retries. A start guard lifts these limits, because Swarm must
#   keep restarting the service until the host has been recovered
# - the directory that an existing start guard mounts. It is empty if the service is scaled down
jq_settings_before_guard() {
  jq '
    .[0].Spec | [
      .Labels["plan.recovery.env"] // "",
      ((.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9 | tostring),
      ([.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))] | last // ""),
      (["restart-condition=\(.TaskTemplate.RestartPolicy.Condition | select(IN("none", "on-failure")))",
        "restart-max-attempts=\(.TaskTemplate.RestartPolicy.MaxAttempts | select(. > 0))",
        "update-failure-action=\(.UpdateConfig.FailureAction | select(. == "rollback"))"] | join(" ")),
      ([select(.Mode.Replicated.Replicas == 1).TaskTemplate.ContainerSpec.Mounts[]?
        | select(.Target == "/plan-recovery").Source] | last // "")
    ] | join(";")' "$@"
}

# ==== 5. State ========================================================================================================

# == decisions.sh

# Loads the operator's decisions to replace or retire lost hosts into LOST_HOST_ACTION_OF. The argument is the value of
# the etcd key plan-recovery/incident. A caller that cannot read the key must stop, because an empty argument would be
# taken as "no decisions".
load_lost_host_decisions() {
  local record="$1"
  local entry entries=''
  declare -gA LOST_HOST_ACTION_OF=()
  if is_restoring_etcd; then
    if has_recovery_file fates; then entries=$(<"${RUN_DIR}/fates"); fi
  elif [[ "${record}" == open* ]]; then
    entries="${record#open}"
  fi
  for entry in ${entries}; do LOST_HOST_ACTION_OF["${entry%=*}"]="${entry#*=}"; done
}

# Prints HOST=replace or HOST=retire for each host that the operator has declared permanently lost, in inventory order.
format_lost_host_decisions() {
  local host entries=''
  for host in "${HOSTS[@]}"; do
    if [[ -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then entries+="${entries:+ }${host}=${LOST_HOST_ACTION_OF["${host}"]}"; fi
  done
  echo "${entries}"
}

# Succeeds if this is the recovery host and it is still restoring etcd: phase 1 has begun, and phase 4 has not finished.
is_restoring_etcd() {
  [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_recovery_in_state begun restored started && ! has_finished_phase_4
}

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

# == incident.sh

get_recovery_status_from_etcd() { etcdctl_timed get --print-value-only plan-recovery/incident; }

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

# Succeeds if the recovery in RUN_DIR cannot be continued: it was rolled back or superseded, or restored nothing.
is_recovery_abandoned() { is_recovery_in_state rolling-back rolled-back superseded quorum-intact; }

# Succeeds if the furthest stage that the current recovery has reached, such as `restored`, is one of the arguments.
has_recovery_stage() {
  local stage
  stage=$(get_recovery_stage "${RUN_DIR}") || abort
  is_one_of "${stage}" "$@"
}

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

has_finished_phase_4() { has_recorded_step start; }

# Succeeds if RUN_DIR belongs to the recovery RECOVERY_ID, and that recovery has not been abandoned.
is_recovery_dir_current() {
  has_recovery_file id && [[ "$(<"${RUN_DIR}/id")" == "${RECOVERY_ID}" ]] && ! is_recovery_abandoned
}

# Creates RUN_DIR for the recovery RECOVERY_ID, unless it already belongs to that recovery. Marks all earlier recoveries
# on this host as superseded, so that they can no longer be resumed or rolled back.
create_recovery_dir() {
  local directory suffix
  if is_recovery_dir_current; then return; fi
  if has_recovery_file id; then
    suffix=$(openssl rand -hex 4)
    run mv -T -- "${RUN_DIR}" "${RUN_DIR}.earlier.${suffix}"
  fi
  for directory in plan-recovery/*-*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ "${directory}" != "${RUN_DIR}" && (-e "${directory}/id" || -d "${directory}/before") ]]; then
      RUN_DIR="${directory}" record_step_once superseded
    fi
  done
  run mkdir -p -- "${RUN_DIR}"
  run write_file "${RUN_DIR}/id" <<<"${RECOVERY_ID}"
}

# Succeeds if the start guard lets this host's Control Plane start. The guard requires the directory joined/RECOVERY_ID,
# which a server with old etcd data lacks. That directory is outside RUN_DIR, so that deleting RUN_DIR to free space
# does not block the Control Plane.
is_service_start_allowed() { [[ -d "plan-recovery/joined/${RECOVERY_ID}" ]]; }

# Creates the directory that the start guard requires, so that this host's Control Plane can start.
allow_service_start() {
  run mkdir -p -- "plan-recovery/joined/${RECOVERY_ID}"
  run flush_to_disk plan-recovery/joined
}

# Removes the directory that the start guard requires, so that the guard blocks this host's Control Plane again.
block_service_start() { run rm -df -- "plan-recovery/joined/${RECOVERY_ID}"; }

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

# == set-aside.sh

is_original_etcd_moved_aside() { [[ -e "${RUN_DIR}/before/etcd" ]]; }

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

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.
#
# State in plan-recovery/, on disk or in etcd: snapshots

# == archive.sh
# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db. A bare etcd
# snapshot is a backup too, but contains no certificates or configuration.

# Prints the archives that this host has written, newest first. The order comes from the sequence number at the end of
# each name, because the clock may have been wrong.
list_archives() {
  local candidate
  for candidate in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${candidate}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${candidate}"
    fi
  done | sort -rn | cut -f 2-
}

# == files.sh
# Finds the files that the Control Plane needs outside its data directory, such as TLS certificates. They are taken from
# this machine, or else from this host's backup archive.

# Applies a jq filter to the backup's running.json, which describes the Control Plane that was running when the backup
# was taken. Prints nothing if the backup lacks that file, as bare snapshots and archives of earlier releases do.
get_backup_metadata() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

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

# ==== 8. Swarm ========================================================================================================

# == force-new-cluster.sh

# Prints the IP address for Docker to advertise, because Docker accepts no host name. This host's name may resolve only
# to loopback, as on Debian. In that case, prints the local address from which this machine reaches a server.
get_advertise_address() {
  local address ip_addresses ip_address
  for address in "${ADDRESS}" "${SERVER_ADDRESSES[@]}"; do
    ip_addresses=$(get_ip_addresses "${address}")
    for ip_address in ${ip_addresses}; do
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

# Prints the local IP address that this machine uses to reach the given IP address.
get_source_address() {
  local ip_address="$1"
  ip -o route get "${ip_address}" | sed -n 's/.* src \([^ ]*\).*/\1/p'
}

# == images.sh

has_image() {
  local image="$1"
  is_successful '^1 .*(no such (image|object)|invalid reference)' retry_once docker_once image inspect "${image}"
}

# Prints the image of this host's latest Control Plane container, or nothing if there is no container. This also works
# on a Swarm worker.
probe_control_plane_image() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  if [[ -n "${id}" ]]; then docker_once inspect --format '{{.Config.Image}}' "${id}"; fi
}

# == membership.sh

# Exits unless this machine is in the recovery host's Swarm, or has a token to join it.
# Sets SWARM_MEMBERSHIP to member, foreign (in another Swarm, or at an outdated address) or none. If the machine has to
# join, also reads the join token for the given role, manager or worker.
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
      die 75 "Docker has not reconnected to the Swarm of ${RECOVERY_HOST}: its state is ${LAST_STATE}" \
        "systemctl restart docker, wait a minute, then run this script again. If docker node ls fails on ${RECOVERY_HOST}, first run bash recover.sh on ${RECOVERY_HOST}, to force a new Swarm cluster. If that does not help: docker swarm leave --force"
      ;;
  esac
}

# Prints this machine's relation to the recovery host's Swarm: `member NODE_ID`, `foreign` (in another Swarm, or at an
# outdated address) or `none`. If the relation is unclear, prints Docker's own state.
# The recovery host is recognized by its node ID, because Swarm and etcd may use different addresses. Its absence from
# Docker's list of managers is not enough for `foreign`, because Docker may still be reconnecting.
probe_swarm_membership() {
  local fields node_state node manager known_managers
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return
  printf '%s\n' "${DOCKER_INFO}" >"${SCRATCH}/docker-info" # for join_swarm: "docker info" can take 20 s
  fields=$(get_docker_info '.Swarm | [.LocalNodeState, .NodeID, .RemoteManagers[]?.NodeID] | join(",")') || return
  IFS=, read -r node_state node known_managers <<<"${fields}"
  manager=$(get_registered_swarm_node_id "${RECOVERY_HOST}") || return
  if [[ "${node_state}" == 'inactive' ]]; then
    echo none
  elif has_stale_swarm_address; then
    echo foreign
  elif is_one_of "${node_state}" active pending && is_listed "${manager}" "${known_managers}"; then
    echo "member ${node}"
  elif is_only_manager || has_foreign_swarm_certificate; then
    echo foreign
  else
    echo "${node_state}"
  fi
}

# Succeeds if this machine is the only manager of its Swarm. That happens after "docker swarm init --force-new-cluster"
# on this machine, which splits off a separate Swarm with the same certificates. Fails while the Swarm has no leader,
# because Docker then does not report the number of managers.
is_only_manager() {
  is_true '.Swarm | .ControlAvailable and .Managers == 1 and [.RemoteManagers[]?.NodeID] == [.NodeID]' \
    <<<"${DOCKER_INFO}"
}

# Succeeds if the certificates of this Swarm node and of the recovery host have different Swarm IDs.
has_foreign_swarm_certificate() {
  local docker_root own_id port remote_id
  docker_root=$(get_docker_info .DockerRootDir) || abort
  own_id=$(get_swarm_id <"${docker_root}/swarm/certificates/swarm-node.crt") || true
  port=$(get_swarm_settings | jq '.managerPort // 2377') || abort
  remote_id=$(with_timeout 10 openssl s_client -connect "${RECOVERY_MANAGER%:*}:${port}" </dev/null | get_swarm_id) \
    || true
  [[ -n "${own_id}" && -n "${remote_id}" && "${own_id}" != "${remote_id}" ]]
} 2>/dev/null

# Reads a Swarm node's certificate from standard input, and prints the ID of its Swarm.
get_swarm_id() { call_openssl x509 -noout -subject -nameopt multiline | sed -n 's/^ *organizationName *= *//p'; }

# Sets SWARM_TOKEN from --swarm-token-file, or asks for the token. A dry run never reads a pipe or a terminal.
# If the operator pastes a whole "docker swarm join" command, also sets SWARM_MANAGER to the address in that command.
# The Swarm may use a different network or port than the script assumes.
require_swarm_token() {
  local role="$1"
  local file="${OPTIONS['--swarm-token-file']:-}" how="on ${RECOVERY_HOST}, run: docker swarm join-token ${role}"
  SWARM_TOKEN=''
  if is_dry_run && [[ "${file:--}" == '-' || -p "${file}" ]]; then
    info "You will need the Swarm's join token. To get it, ${how}"
    return
  elif [[ "${file}" == '-' ]] || [[ -z "${file}" && -t 0 ]]; then
    SWARM_TOKEN=$(ask_for_secret "Paste the line with the Swarm's join token (${how})" SWMTKN-)
  elif [[ -r "${file}" ]]; then
    SWARM_TOKEN=$(<"${file}")
  fi
  if [[ ! "${SWARM_TOKEN}" =~ (SWMTKN-[A-Za-z0-9-]+)(\ +([^[:space:]]+:[0-9]+))? ]]; then
    die 64 "the Swarm's join token is required${file:+, and ${file} does not contain one}" \
      "${how}; then add --swarm-token-file FILE here, or - to paste it"
  fi
  SWARM_TOKEN="${BASH_REMATCH[1]}"
  SWARM_MANAGER="${BASH_REMATCH[3]}"
}

# If this machine will join or change its Swarm, adds that to the effects that the operator has to confirm.
announce_swarm_membership() {
  if [[ "${SWARM_MEMBERSHIP}" == 'foreign' ]]; then
    announce_planned_effect "${HOST}" "changes-swarm:${RECOVERY_HOST}" "leaves its Swarm for that of ${RECOVERY_HOST}, which stops its containers"
    add_irreversible_effect 'leaving that Swarm'
  elif [[ "${SWARM_MEMBERSHIP}" == 'none' ]]; then
    announce_planned_effect "${HOST}" "joins-swarm:${RECOVERY_HOST}" "joins the Swarm of ${RECOVERY_HOST}"
  fi
}

# Prints the JSON body for the Docker API request that joins a Swarm. This machine's listen port comes from its saved
# Swarm settings, and defaults to the manager's port.
build_join_request() {
  local address='' listen_address port data_path_address
  # If `address` stays empty, Docker advertises the local address from which it reaches the manager.
  if [[ "${SWARM_MANAGER%:*}" == "${RECOVERY_MANAGER%:*}" ]]; then address=$(get_advertise_address); fi
  port=$(get_swarm_setting ".listenPort // ${SWARM_MANAGER##*:}")
  listen_address=$(get_saved_address_if_local listenAddress)
  listen_address=$(join_host_port "${listen_address:-0.0.0.0}" "${port}")
  data_path_address=$(get_saved_address_if_local dataPathAddress)
  jq -R --arg listen "${listen_address}" --arg own "${address}" --arg data "${data_path_address}" \
    --arg remote "${SWARM_MANAGER}" '{ListenAddr: $listen, AdvertiseAddr: $own, DataPathAddr: $data,
      RemoteAddrs: [$remote], JoinToken: .}' <<<"${SWARM_TOKEN}"
}

# Prints `manager` if this machine is a Swarm manager, and otherwise `other`.
probe_manager_role() {
  docker_once info --format '{{json .}}' | jq -ner 'if input.Swarm.ControlAvailable then "manager" else "other" end'
} 2>/dev/null

# Succeeds if the Control Plane's record of this host has an outdated Swarm node ID. Also succeeds if this machine has
# yet to join the Swarm, because joining gives it a new ID.
is_new_swarm_node() {
  local recorded
  recorded=$(get_registered_swarm_node_id "${HOST}") || abort
  [[ "${SWARM_MEMBERSHIP}" != 'member' || "${SWARM_NODE:-${recorded}}" != "${recorded}" ]]
}

# Waits until this machine is a manager of the recovered Swarm. It never becomes one if it got a worker's token.
wait_to_become_manager() {
  local subject="this machine to become a manager in the Swarm of ${RECOVERY_HOST}" node
  if poll_until "${DEADLINE_SWARM}" "${subject}" ready probe_recovery_swarm_node; then return 0; fi
  node=$(probe_worker_node) || node=''
  if [[ -n "${node}" ]]; then
    die 75 'this machine has joined the Swarm as a worker, but a server has to be a manager' \
      "on ${RECOVERY_HOST}, run: docker node promote ${node}. Then run this script again"
  fi
  die_suggesting_longer_wait "${DEADLINE_SWARM}" "${subject}" \
    "restart Docker here, and check that ${RECOVERY_HOST} can reach its port 2377"
}

# Prints this machine's Swarm node ID if it is a worker, and otherwise nothing.
probe_worker_node() {
  docker_once info --format '{{json .}}' \
    | jq -r '.Swarm | select(.LocalNodeState == "active" and (.ControlAvailable | not)).NodeID'
} 2>/dev/null

# Prints the recovery host's node state, as this machine's Swarm sees it. `ready` means that this machine is in the
# recovered Swarm. A leader alone would not prove that, because the old managers may have elected their own. In their
# Swarm, the recovery host is down.
probe_recovery_swarm_node() {
  local node
  node=$(get_registered_swarm_node_id "${RECOVERY_HOST}") || return
  probe_swarm_node_state "${node}"
}

# == settings.sh
# Carries a Swarm's ports, address pool and other settings over to a new Swarm. Firewalls and routes depend on them.

# Prints the Swarm's current settings, such as its ports and address pool, as JSON.
get_swarm_settings() {
  local docker_root state=''
  docker_root=$(get_docker_info .DockerRootDir) || return
  if [[ -r "${docker_root}/swarm/docker-state.json" ]]; then
    state=$(jq -Rsc 'fromjson? | objects' "${docker_root}/swarm/docker-state.json") || return
  fi
  jq_swarm_settings -nc <<<"${DOCKER_INFO} ${state}"
}

# Sets SWARM_SETTINGS to the Swarm's ports, address pool and other settings. They are merged from four sources, and
# later sources take precedence:
#   1. this host's newest backup
#   2. the backup that is being restored
#   3. the settings that this recovery saved before leaving the old Swarm
#   4. the running Docker
load_swarm_settings() {
  SWARM_SETTINGS=$(
    {
      get_archived_swarm_settings
      get_backup_metadata .swarm
      if [[ -e "${RUN_DIR:-${SCRATCH}}/swarm-settings" ]]; then cat -- "${RUN_DIR:-${SCRATCH}}/swarm-settings"; fi
      get_swarm_settings
    } | jq -sc add
  )
}

# Prints the Swarm settings that are recorded in this host's newest backup archive, if there is one.
get_archived_swarm_settings() {
  local archive
  is_file_system_responding "${DATA_DIR}/plan-recovery/snapshots" || return 0
  archive=$(list_archives | sed -n 1p)
  if [[ -z "${archive}" ]]; then return 0; fi
  # A failure must not stop a recovery, which may need no backup at all.
  with_timeout 5 tar -xOf "${archive}" --occurrence running.json | jq -c '.swarm | objects' \
    || warn "could not read the Swarm's settings from ${archive}; continuing without them"
}

# Prints one value from SWARM_SETTINGS, selected by a jq filter.
get_swarm_setting() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${SWARM_SETTINGS}"
}

# Prints an address from the saved Swarm settings, such as listenAddress. Prints nothing if this machine does not have
# that address, because the settings may come from a lost machine or a former network.
get_saved_address_if_local() {
  local name="$1"
  local address
  address=$(get_swarm_setting ".${name}")
  if is_ip_address "${address}" && [[ ! "${address}" =~ ^(0\.0\.0\.0|::)$ ]] && is_own_address "${address}"; then
    echo "${address}"
  fi
}

join_host_port() {
  local address="$1" port="$2"
  if [[ "${address}" == *:* ]]; then echo "[${address}]:${port}"; else echo "${address}:${port}"; fi
}

# == swarm-settings.jq

# Prints the settings of the Swarm, such as its ports and address pool. The inputs are "docker info" and the
# local docker-state.json, because each can be incomplete. "docker info" has the cluster-wide settings only on
# a manager with a leader. docker-state.json has some of them only on the node that created the Swarm.
jq_swarm_settings() {
  jq '
    # Splits ADDRESS:PORT into an object.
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

# ==== 10. Databases ===================================================================================================

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 responds with {} if there are none.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_control_plane_etcd_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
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

# == relocation.sh

# Succeeds if the instances on this host need new addresses. If the recovery host has moved, Patroni cannot reach etcd.
# If this host has moved, Patroni advertises an address at which its instance cannot be reached.
must_update_patroni_addresses() { has_moved "${RECOVERY_HOST}" || has_moved "${HOST}"; }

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
  list_patroni_databases || return
  get_database_services | jq -r '.[].Spec.Labels["pgedge.database.id"]'
}

describe_how_to_stop_instances() {
  local database="$1"
  echo "run \"docker service ls -qf label=pgedge.database.id=${database} | xargs -r docker service rm\""
}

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

# ==== 11. Rows ========================================================================================================

# == warnings.sh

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

# ==== 12. Promotion ===================================================================================================

# == effects.sh
# Describes the possible effects of the promote script. The operator sees them in its confirmation prompt, and in the
# prompt of every script that calls it.

announce_held_node() {
  local scope="$1"
  announce_planned_effect "${scope}" promotes-most-advanced 'has no primary. Its most advanced instance is promoted, unless an absent instance may have newer commits'
}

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

# Tells the operator, for the confirmation prompt, everything that the promote script may do when it runs on this host.
announce_pending_promotions() {
  local records="$1"
  local holds chosen scope rejoining
  holds=$(list_active_promotion_holds "${records}")
  for scope in ${holds}; do
    chosen=$(jq -r --arg scope "${scope}" --arg named "${OPTIONS[--promote]:-}" \
      'first(.instances[] | select(.scope == $scope and IN(.id; $named / "," | .[])).id)' <<<"${records}")
    if [[ -n "${chosen}" ]]; then
      announce_planned_effect "${scope}" "promotes:${chosen}" "has no primary. ${chosen} is promoted, as --promote asks"
    else
      announce_held_node "${scope}"
    fi
  done
  if [[ -n "${holds}" ]]; then add_irreversible_effect 'promoting a replica'; fi
  announce_unfinished_promotions
  rejoining=$(jq -r --arg host "${HOST}" '.quarantine[] | select(.host == $host) | .scope
    | "\(.) replica-rejoins:\($host) gets its replica on \($host) back. If it has commits that the primary lacks, its data is set aside"' <<<"${records}")
  announce_planned_effects "${rejoining}"
}

# == promote-script.sh

# Prints the etcd keys of all holds, quarantines and unfinished promotions.
list_promotion_keys() {
  read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}

# == promotion-hold.sh
# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

# Prints each node, as DATABASE:NODE, that is recorded as held either in etcd or in this host's files.
list_recorded_promotion_holds() {
  local records="$1"
  { list_promotion_hold_files && jq -r '.holds | keys[]' <<<"${records}"; } | sort -u | sort -V
}

# Prints the nodes that are still held. Normally only etcd counts, because this host's files in plan-recovery/holds/ are
# outdated once another host ends a hold. But if a rollback has stopped instances, the nodes in those files are printed
# too. They must be held again when the instances start.
list_active_promotion_holds() {
  local records="$1"
  if has_any_file plan-recovery/stopped/*; then
    list_recorded_promotion_holds "${records}"
  else
    jq -r '.holds | keys[]' <<<"${records}"
  fi
}

list_promotion_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
  done
}

# ==== 13. Hosts =======================================================================================================

# == cleared-hosts.sh

# Prints what is left to do about the data of this host's dropped instances, or nothing once that data is set aside:
#   - on the recovery host, the directories that still have to be set aside
#   - on any other host, the databases that are waiting for this host's confirmation in etcd
# The recovery host needs no confirmation, because the script that re-adds instances runs there and sees the disk.
list_pending_instance_cleanup() {
  local records="$1"
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    list_dropped_instance_directories "${records}"
  else
    jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}"
  fi
}

# Prints the directories of this host's dropped instances. An instance counts as dropped only if it is gone from its
# database's spec. etcd's list of removed hosts is not enough, because it is written before the removal, which may fail.
list_dropped_instance_directories() {
  local records="$1"
  local databases database directories spec
  databases=$(jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}") || return
  for database in ${databases}; do
    directories=$(list_instance_directories)
    spec=$(get_control_plane_etcd_value "/database_specs/${database}") || die_database_unreadable "${database}"
    jq_list_dropped_directories -r --arg host "${HOST}" --arg id "${database}" --arg directories "${directories}" \
      <<<"${spec:-null}" || return
  done
}

# Tells the operator, for the confirmation prompt, that this host's dropped instances will be set aside.
announce_dropped_instances() {
  local records="$1"
  local work directories
  work=$(list_pending_instance_cleanup "${records}")
  if [[ -z "${work}" ]]; then return 0; fi
  directories=$(list_dropped_instance_directories "${records}")
  announce_instances_set_aside "${directories}"
  announce_planned_effect "${HOST}" ready-for-copies 'is marked as ready to get its dropped instances back. A later step copies them from other nodes'
}

# Sets PENDING_INSTANCE_CLEANUP. It is not empty if this host still has to move the data of its dropped instances aside,
# or to confirm in etcd that it has done so.
check_pending_instance_cleanup() {
  local records
  records=$(read_etcd_database_state)
  PENDING_INSTANCE_CLEANUP=$(list_pending_instance_cleanup "${records}")
}

# == credentials.sh

# Tells the operator to run sync on a client host once it has joined. The script that adds a client host runs on the
# recovery host, and so cannot flush the client's disk. A server's join script runs locally and flushes the disk itself.
advise_flushing_credentials() {
  if is_one_of "${HOST}" "${SERVERS[@]}"; then return 0; fi
  warn "chattr +S does not work in ${DATA_DIR}. As soon as ${HOST} has joined, run sync here, or a power cut may empty its credentials"
}

# Flushes the credentials to disk, because not every file system supports the synchronous-write attribute.
flush_credentials() { run flush_to_disk generated.config.json certificates/* certificates .; }

# == join.sh

# Succeeds if the restored cluster lists a host as healthy, and that host serves the API.
has_joined() {
  local host="$1" api_url="$2"
  local api_state
  [[ $'\n'"${HOST_STATES}" == *$'\n'"${host} healthy "* ]] || return
  api_state=$(probe_api "${api_url}") || abort
  [[ "${api_state}" == 'serving' ]]
}

# Waits until this server is a voting member and healthy, and reports how many failures the cluster can now tolerate.
verify_rejoined_server() {
  local count
  flush_credentials
  wait_for "${DEADLINE_JOIN}" "${HOST} to become a voting member" \
    "check the log of ${SERVICE}, and that every server can reach ${PEER_URL}" voter probe_etcd_member_role "${HOST}"
  wait_for_healthy_hosts "${HOST}"
  count=$(get_voters | wc -l)
  report_fault_tolerance "${count}"
}

report_split_brain() {
  local host="$1"
  record_event split-brain hosts="${host}"
  warn "split brain: ${host} is serving the old cluster. Finish bash recover.sh there, or power it off now"
  report_data_loss 'Data loss' "whatever the old cluster accepted on ${host}. Those changes remain in the etcd/ directory that is set aside there"
}

# == old-instances.sh

# Exits if any of the given instance directories is a mount point, which cannot be renamed.
exit_if_any_is_mount_point() {
  local status="$1" directory_list="$2"
  local directory
  while IFS= read -r directory; do
    if [[ -n "${directory}" ]] && is_mount_point "${directory}"; then
      die "${status}" "${directory} contains a dropped database instance, and is a mount point" \
        'unmount it and remove the empty directory, then run this script again'
    fi
  done <<<"${directory_list}"
}

# Tells the operator, for the confirmation prompt, that the data of these dropped instances will be set aside.
announce_instances_set_aside() {
  local directory_list="$1"
  local directory
  while IFS= read -r directory && [[ -n "${directory}" ]]; do
    announce_planned_effect "${directory##*/}" set-aside 'has been dropped. Its data here is set aside, not deleted'
  done <<<"${directory_list}"
}

# == returning-instances.sh

# Tells the operator, for the confirmation prompt, what happens to the instances of a returning host.
announce_returning_instances() {
  local records effects
  records=$(read_etcd_database_state)
  effects=$(jq -r --arg host "${HOST}" \
    '.instances[] | select(.host == $host).scope | "\(.) keeps-instance:\($host) keeps its instance on \($host)"' <<<"${records}")
  announce_planned_effects "${effects}"
  announce_restart_for_new_addresses
  announce_dropped_instances "${records}"
  announce_pending_promotions "${records}"
}

announce_restart_for_new_addresses() {
  if must_update_patroni_addresses; then announce_planned_effect "${HOST}" restarts-instances 'restarts its database instances with the new addresses'; fi
}

# == swarm/old-instances.sh

list_instance_directories() {
  local directory
  for directory in "${DATA_DIR_OF["${HOST}"]}"/instances/*; do
    if [[ -d "${directory}" ]]; then echo "${directory}"; fi
  done
}

# Waits for the container of a dropped instance to stop, or exits. When this host was removed, the Control Plane deleted
# all Swarm services that it knew for this host's instances. So a container that keeps running belongs to a service that
# the Control Plane does not know. The operator must remove that service.
ensure_old_instance_stopped() {
  local instance="$1"
  if ! poll_until "${DEADLINE_STOP}" "instance ${instance} to stop" stopped probe_instance_container "${instance}"; then
    die_timed_out "instance ${instance} is ${LAST_STATE} here, although it has been dropped" \
      "save its data if you need it. On a manager: docker service ls -qf label=pgedge.instance.id=${instance} | xargs -r docker service rm; then run this script again"
  fi
}

probe_instance_container() {
  local instance="$1"
  local containers
  containers=$(docker_once ps --quiet --filter "label=pgedge.instance.id=${instance}") || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Nothing to do on Swarm: once its service is deleted, nothing on the host would start an instance again.
remove_old_instance_unit() { :; }

# == list-dropped-directories.jq

# Prints each directory in $directories that belongs to a dropped instance of database $id. Reads the database's
# stored spec. An instance is dropped if the spec no longer places its node on $host. Each directory is named
# DATABASE-NODE-HASH.
jq_list_dropped_directories() {
  jq '
    [.nodes[]? | select(IN(.host_ids[]; $host)).name] as $kept
    | $directories / "\n" | .[]
    | select(capture("/(?<database>[^/]+)-(?<node>n[0-9]+)-[^-/]+$")
      | .database == $id and (IN(.node; $kept[]) | not))' "$@"
}

# == list-waiting-databases.jq

# Prints each database that has dropped an instance on $host. Prints nothing once $host has recorded in etcd
# that the old data of those instances is set aside. Reads the output of read_etcd_database_state.
jq_list_waiting_databases() {
  jq '
    select(.cleared[$host] == null and .removed != {})
    | (.removed | map_values(.hosts[$host])) + (.restore | map_values(.request.spec))
    | to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key' "$@"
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
