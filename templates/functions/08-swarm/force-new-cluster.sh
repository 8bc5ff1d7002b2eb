# Exits unless this machine manages a Swarm that has a leader and no other recovery in progress, or can safely force a
# new Swarm cluster, or needs a new Swarm and has a stack file for it.
# Sets SWARM_ACTION to what phase 1 must do to get a Swarm with a leader:
#   keep      nothing
#   force     run docker swarm init --force-new-cluster
#   create    create an empty Swarm, if there is none, and deploy the stack file
#   replace   leave the Swarm and create an empty Swarm, because this machine's address has changed
choose_swarm_action() {
  local node_state early_counts=''
  load_docker_info
  load_swarm_settings
  node_state=$(get_docker_info .Swarm.LocalNodeState)
  if [[ "${node_state}" == 'inactive' ]]; then
    # Rarely: this machine has no Swarm or no stack
    require_no_leftover_swarm_state
    SWARM_ACTION='create'
    # Rarely: this machine has no Swarm or no stack
    check_stack_file 'this machine is not in a Swarm'
    report_new_swarm_settings
    return
  elif has_stale_swarm_address; then
    SWARM_ACTION='replace'
    # Rarely: this host has moved
    check_stack_file 'this machine needs a new Swarm because its address has changed'
    report_new_swarm_settings
    return
  fi
  require_swarm_manager
  if wait "${MANAGER_COUNT_PID}"; then early_counts=$(<"${SCRATCH}/managers"); fi
  SWARM_ACTION=$(get_swarm_action "${early_counts}")
  if [[ "${SWARM_ACTION}" == 'force' ]]; then
    require_safe_to_force_new_cluster
    if can_prompt_operator; then return; fi # the confirmation prompt already warns of the restart
    if is_run_by_recover_sh; then inform_once "Forcing a new Swarm cluster restarts this host's containers" && return; fi
    warn "forcing a new Swarm cluster restarts this host's containers. Its databases stay down until etcd is back, so run phases 1 to 4 without a pause"
  else
    require_no_other_recovery_in_swarm
    require_service_or_stack_file
  fi
}

# Starts to count the Swarm's other managers in the background, for choose_swarm_action. The wait for a lost manager then
# overlaps the wait for a lost etcd member, which shortens the outage.
start_counting_managers() {
  local DOCKER_INFO
  { DOCKER_INFO=$(docker_once info --format '{{json .}}') && count_other_managers; } >"${SCRATCH}/managers" 2>/dev/null &
  MANAGER_COUNT_PID="$!"
}

# Refuses to create a Swarm while the old Swarm's files exist. After --force-new-cluster has failed, Docker can report
# no Swarm although those files are intact. A deliberate "docker swarm leave" would have deleted them.
require_no_leftover_swarm_state() {
  local docker_root
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ -s "${docker_root}/swarm/docker-state.json" ]]; then
    die 75 "Docker reports no Swarm, but ${docker_root}/swarm still has the files of a Swarm" \
      "systemctl restart docker, then run this script again. Only if Docker still reports no Swarm, rename ${docker_root}/swarm. This script then creates a new Swarm"
  fi
}

require_swarm_manager() {
  local fields node_state is_manager error
  local start_over='docker swarm leave --force, then run this script again: it creates a new Swarm and keeps the data'
  fields=$(get_docker_info '.Swarm | "\(.LocalNodeState) \(.ControlAvailable) \(.Error // "")"')
  read -r node_state is_manager error <<<"${fields}"
  case "${node_state}:${is_manager}" in
    active:true | pending:true) ;;
    locked:*) die 78 "this machine's Swarm is locked" 'docker swarm unlock, then run this script again' ;;
    pending:*)
      die 75 'this machine is still connecting to its Swarm' \
        "run this script again in a minute. If no manager is left: ${start_over}"
      ;;
    active:*)
      die 78 'this machine is a Swarm worker' \
        "on a manager: docker node promote. If no manager is left: ${start_over}"
      ;;
    *)
      die 78 "this machine's Swarm is in state ${node_state}: ${error}" \
        "check the clock (date), then systemctl restart docker. If that does not help: ${start_over}"
      ;;
  esac
}

# Prints `keep` if the Swarm has a leader or elects one, or `force` if it needs --force-new-cluster. The argument is
# the result of start_counting_managers, or empty if that has failed. A majority is counted again, because waiting for a
# leader would be futile if a manager has gone down since.
get_swarm_action() {
  local counts="$1"
  local reachable others leader
  if [[ -z "${counts}" ]] || is_manager_majority "${counts% *}" "${counts#* }"; then counts=$(count_other_managers); fi
  read -r reachable others <<<"${counts}"
  if ((others == 0)); then
    leader=$(probe_swarm_leader)
    if [[ "${leader}" == 'elected' ]]; then echo keep; else echo force; fi
  elif ! is_manager_majority "${reachable}" "${others}"; then
    echo force
  else
    wait_for "${DEADLINE_SWARM}" "a Swarm leader, with ${reachable} of the ${others} other managers up" \
      'restart Docker on each manager. Or stop Docker on the other managers, so that this script forces a new Swarm cluster here' elected probe_swarm_leader
    echo keep
  fi
}

# Exits unless the Swarm has kept its quorum since phase 1. The Swarm can lose quorum a second time: a lost manager
# returns, regains its vote, and then fails again.
require_swarm_quorum() {
  local counts reachable others
  load_docker_info
  counts=$(count_other_managers)
  read -r reachable others <<<"${counts}"
  if ! is_manager_majority "${reachable}" "${others}"; then
    die 78 "the Swarm has lost quorum since phase 1: ${reachable} of its ${others} other managers are up" \
      "run ${PREPARE_SCRIPT} again; it forces a new Swarm cluster and keeps the work done so far"
  fi
}

# Succeeds if this machine is a Swarm manager that cannot reach enough other managers to form a majority.
has_too_few_managers() {
  local DOCKER_INFO counts
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return 1 # require_swarm_leader reports that
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}" || return 1
  counts=$(count_other_managers) || abort
  ! is_manager_majority "${counts% *}" "${counts#* }"
}

# Succeeds if too few managers are reachable and the Swarm also has no leader. Both are checked, because a manager that
# is just starting looks unreachable. Forcing a new Swarm cluster by mistake would restart containers for nothing.
needs_force_new_cluster() {
  local leader
  has_too_few_managers || return 1
  leader=$(probe_swarm_leader) || abort
  [[ "${leader}" != 'elected' ]]
}

# Exits unless the Swarm has a leader and a majority of its managers. Without a working Swarm, the Control Plane cannot
# update a database.
require_working_swarm() {
  if has_started_restored_cluster && has_too_few_managers; then
    die 75 'the Swarm has lost its quorum again' \
      'start its other managers, or wait a minute and run recover.sh again, which will force a new Swarm cluster'
  fi
  require_swarm_leader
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

# Exits unless it is safe to force a new Swarm cluster: autolock is off, and the disk has room for a new Raft log.
# On an autolocked Swarm, --force-new-cluster makes Docker leave the Swarm and remove every container on the machine.
require_safe_to_force_new_cluster() {
  local docker_root free=''
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ -d "${docker_root}" ]]; then free=$(get_free_space "${docker_root}"); fi
  if [[ -n "${free}" ]] && ((free < 200 * 1024)); then
    die 75 "forcing a new Swarm cluster needs 200 MB, but ${docker_root} has $((free / 1024)) MB free" \
      'make room, for example by truncating a container log, then run this script again'
  elif [[ ! -r "${docker_root}/swarm/certificates/swarm-node.key" ]] \
    || [[ ! -r "${docker_root}/swarm/docker-state.json" ]]; then
    die 78 "cannot read the Swarm's state in ${docker_root}/swarm" \
      'make sure that the Swarm is not autolocked, and force a new Swarm cluster yourself: docker swarm init --force-new-cluster; then run this script again'
  elif has_match ENCRYPTED "${docker_root}/swarm/certificates/swarm-node.key"; then
    die 78 'this Swarm is autolocked, so --force-new-cluster would remove every container' \
      'if most managers are up, run: docker swarm update --autolock=false. If they are lost: docker swarm leave --force. Then run this script again'
  fi
}

require_no_other_recovery_in_swarm() {
  local own_node recoveries
  own_node=$(get_docker_info .Swarm.NodeID)
  recoveries=$(get_swarm_nodes | jq -r --arg own "${own_node}" '.[] | select(.ID != $own and .Status.State != "down")
    | "\(.Spec.Labels["plan.recovery"] | strings) on node \(.ID)"')
  if [[ -n "${recoveries}" ]]; then
    die 78 "another host of this Swarm is being recovered: ${recoveries}" \
      'finish the recovery on that host; if it is already over: docker node update --label-rm plan.recovery NODE'
  fi
}

# Prints the server in `stopped` on which a recovery has already begun, or nothing. Such a server has an open Swarm
# manager port, and its Swarm node has the label plan.recovery. If this machine is not a manager, it cannot read labels,
# so the open port is enough. That happens for a minute after another server has run --force-new-cluster.
find_active_recovery_host() {
  local stopped="$1"
  local state host address
  state=$(with_timeout 2 'docker' info --format '{{json .}}' 2>/dev/null \
    | jq -r '.Swarm | "\(.LocalNodeState) \(.ControlAvailable)"') || return 0 # phase 1 reports what is wrong with Docker
  if ! is_one_of "${HOST}" "${SERVERS[@]}"; then return 0; fi # a client host is always a Swarm worker
  for host in ${stopped}; do
    address=$(get_url_with_address tcp://:2377 "${ADDRESSES_OF["${host}"]%% *}")
    if ! is_listening "${address}" 0.3; then continue; fi
    if is_one_of "${state}" 'pending false' 'active false' || has_recovery_node_label "${host}"; then echo "${host}" && return; fi
  done
}

# Succeeds if a Swarm node has the in-progress label (plan.recovery) of a recovery on the given host.
has_recovery_node_label() {
  local host="$1"
  local listing nodes
  listing=$(with_timeout 2 'docker' node ls --quiet --filter node.label=plan.recovery 2>/dev/null) || return 1 # no leader
  if [[ -z "${listing}" ]]; then return 1; fi
  mapfile -t nodes <<<"${listing}"
  listing=$(retry_once docker_once node inspect "${nodes[@]}") || abort
  # shellcheck disable=SC2016  # a jq variable
  is_true --arg name "${CLUSTER}-${host}" 'any(.[].Spec.Labels["plan.recovery"]; sub("-[^-]*-[^-]*$"; "") == $name)' <<<"${listing}"
}

# Checks that the Control Plane's Swarm service is fully deployed, or else that there is a stack file to deploy it from.
require_service_or_stack_file() {
  local existing
  existing=$(get_service_names)
  if has_recorded_step deploying || ! is_listed "${SERVICE}" "${existing}"; then
    SWARM_ACTION='create'
    # Rarely: this machine has no Swarm or no stack
    check_stack_file "the Swarm has no complete stack with service ${SERVICE}"
  fi
}

# Prints the options that make "docker swarm init --force-new-cluster" keep the Swarm's network settings, on one line.
list_force_new_cluster_options() {
  local docker_root="$1"
  local address interface
  address=$(get_docker_info .Swarm.NodeAddr)
  if [[ -z "${address}" ]]; then address=$(get_advertise_address); fi
  interface=$(get_address_behind_nat "${address}")
  {
    jq_force_new_cluster_addresses -r --arg address "${address}" --arg interface "${interface}" \
      "${docker_root}/swarm/docker-state.json"
    get_swarm_setting '{dataPathPort, addressPools, subnetSize}' | jq_swarm_init_options -r # Docker keeps the rest
  } | paste -sd ' '
}

# Makes this machine the Swarm's only manager. `option_list` is the output of list_force_new_cluster_options.
force_new_swarm_cluster() {
  local docker_root="$1" option_list="$2"
  local is_forced='yes'
  local -a settings
  read -ra settings <<<"${option_list}"
  # When: the Swarm has other nodes that may have survived
  if ((${#CLIENTS[@]} > 0 || ${#SERVERS[@]} > 3)); then mute_gossip; fi
  close_manager_connections "${docker_root}"
  # The command is not retried: even after a timeout it may still take effect, and a second run would restart the
  # containers again.
  # Irreversible: docker swarm init --force-new-cluster ... (keeps its addresses, and restarts every container on ${HOST})
  if ! run docker_once swarm init --force-new-cluster "${settings[@]}"; then
    warn "could not force a new Swarm cluster: $(<"${SCRATCH}/output")"
    is_forced='no'
  fi
  poll_until "${DEADLINE_SWARM}" 'a Swarm leader' elected probe_swarm_leader \
    || die_timed_out "timed out after $((DEADLINE_SWARM * WAIT_FACTOR)) s waiting for a Swarm leader" \
      "make sure that ${docker_root} has room, \
systemctl restart docker, then run this script again. The last resort is a new Swarm: docker swarm leave --force"
  load_docker_info
  # When: the Swarm has other nodes that may have survived
  unmute_gossip
  # If --force-new-cluster has failed, another host may be the Swarm's leader, and somebody may be recovering there.
  # Exit in that case, because this script would go on to stop that host's Control Plane.
  if [[ "${is_forced}" == 'no' ]]; then require_no_other_recovery_in_swarm; fi
}

# Kills the connections to the Swarm's manager port. Otherwise Docker would wait 8 s for the lost Swarm nodes to
# disconnect. The surviving nodes reconnect. A failure is ignored: this only saves time, and some kernels cannot do it.
close_manager_connections() {
  local docker_root="$1"
  local port
  port=$(jq -r '.ListenAddr // "" | (capture(":(?<port>[1-9][0-9]*)$").port // 2377)' \
    "${docker_root}/swarm/docker-state.json")
  # Change: ss --kill --tcp state established ... (connections to the Swarm's manager port)
  run ss --kill --tcp state established "sport = :${port}" || true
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

# Shuts down each Postgres on this host cleanly, so that it needs no crash recovery. Docker would usually kill Postgres
# after --force-new-cluster: it gives a container only 10 s to stop, and without etcd, Patroni hangs for that long.
# An early stop also saves time. Swarm waits before it restarts a container, and that wait now passes in phases 2 to 4.
stop_database_containers() {
  local containers
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres)
  query_each_in_parallel "${containers}" stop_database_container
}

# Stops the Postgres in one container. Kills the container only if Postgres is known to have stopped, and otherwise
# leaves it for Docker to stop. Waits only briefly, because the other databases are down meanwhile.
# If a fast shutdown takes over 1 s, this switches to an immediate shutdown, but only where the next start stays cheap:
#   - on a replica, which can hang looking up its lost primary. It just replays the WAL since its last restartpoint
#   - on a primary that has written its shutdown checkpoint, and can hang archiving WAL. It has no WAL to replay
stop_database_container() {
  local id="$1"
  local status=0 not_running=3
  local is_replica='test -e /opt/pgedge/data/pgdata/standby.signal'
  local is_shut_down='LC_ALL=C pg_controldata | grep -q "state: *shut down"'
  local stop='for second in 1 2; do pg_ctl stop --mode fast --timeout 1 && break;'
  stop+=" if ${is_replica} || ${is_shut_down}; then pg_ctl stop --mode immediate --timeout 1; break; fi; done"
  # Change: docker exec ... <container> sh -c ... pg_ctl stop --mode fast ... (each Postgres on ${HOST}; immediate if a replica hangs, or a primary after its checkpoint)
  run with_timeout 5 'docker' exec --env PGDATA=/opt/pgedge/data/pgdata "${id}" \
    sh -c "${stop}; pg_ctl status" || status=$?
  # Change: docker kill <container> (once its Postgres has stopped)
  if ((status == not_running)); then run docker_once kill "${id}" || true; fi # the container may have just exited
}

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
