# Removes a permanently lost host from its databases and from the cluster.
#
# Problem: a database update waits for every host of the database, so one destroyed host blocks all updates. Removing
# the host drops its nodes irreversibly, and the API does that even if the host is still running.
# Rule: the updates of all databases are validated before the first one is sent. Each database's surviving nodes are
# then compared, and the lost hosts are checked again to be down. Finally, a single update removes all of those hosts.
# Reason: a refusal is harmless only before anything has been dropped, and a host can boot while the script is running.

# Exits unless each host to be removed is down: the API does not list it as up, and either its ports are closed or the
# Control Plane that answers there is empty.
# The API would also remove a running host, so the script checks this itself: once in the preflight checks, and again
# before each removal.
require_hosts_down() {
  local hosts="$1"
  local host closed fix='run bash recover.sh there. To remove it anyway, stop its Control Plane first'
  # Probing a host that is powered off takes a full timeout, so all hosts are probed in parallel.
  closed=$(query_each_in_parallel "${hosts//,/ }" print_host_if_ports_closed) || return
  for host in ${hosts//,/ }; do
    if ! is_listed "${host}" "${closed}"; then
      if ! poll_until "${DEADLINE_FRESH}" "the ports of ${host} to close" 'closed|serving|uninitialized' \
        probe_lost_host "${host}"; then
        die_timed_out "${host} is still listening on ${LAST_STATE}" "${fix}"
      elif [[ "${LAST_STATE}" == 'serving' ]]; then
        die 78 "${host} is running and serves a cluster" "${fix}"
      fi
    fi
    # The API still lists a host as healthy for 30 s after the host has stopped.
    wait_for "${DEADLINE_FRESH}" "the cluster to notice that ${host} is down" \
      "its Control Plane is still running somewhere: stop it" 'down|absent' probe_host_record "${host}"
  done
}

# Prints the host's name if all of its Control Plane and etcd ports are closed.
print_host_if_ports_closed() {
  local host="$1"
  probe_lost_host "${host}" | sed -n "s/^closed\$/${host}/p"
}

# Exits unless every other host that is declared lost is down too.
# A host that has already been removed is skipped. It has nothing left to drop, and its replacement may already be
# starting.
require_other_hosts_down() {
  local target="$1" lost_hosts="$2"
  local host others=''
  for host in ${lost_hosts//,/ }; do
    if [[ "${host}" != "${target}" ]] && is_registered "${host}"; then others+="${others:+,}${host}"; fi
  done
  require_hosts_down "${others}"
}

# Prints the state of a host that is supposed to be lost:
#   closed          no port is open
#   serving         its API serves a cluster
#   uninitialized   an empty Control Plane answers, which is the replacement machine
# Otherwise prints its open endpoints. For a host that is not in the inventory, the addresses come from the API, and the
# port numbers are taken to be the same as this host's.
probe_lost_host() {
  local host="$1"
  local api_url="${API_URL_OF["${host}"]:-${API_URL}}" addresses address url listening state
  local -a endpoints=()
  addresses="${ADDRESSES_OF["${host}"]:-$(get_host_field "${host}" '.peer_addresses[]?')}" || return
  addresses+=" ${FORMER_ADDRESS_OF["${host}"]:-}"
  for address in ${addresses}; do
    for url in "${api_url}" "${PEER_URL_OF["${host}"]:-${PEER_URL}}" ${CLIENT_URL_OF["${host}"]:-}; do
      endpoints+=("$(get_url_with_address "${url}" "${address}")") || return
    done
  done
  listening=$(get_listening_endpoints 1.3 "${endpoints[@]}") || return # allows for one lost packet
  for address in ${addresses}; do
    url=$(get_url_with_address "${api_url}" "${address}") || return
    if ! is_listed "${url}" "${listening}"; then continue; fi
    state=$(probe_api "${url}") || return
    if [[ "${state}" != 'silent' ]]; then listening="${state}"; fi
  done
  echo "${listening:-closed}"
}

# Takes a comma-separated list of hosts that the operator has declared lost, and prints those that are really down. A
# host that the API lists as up is never treated as lost.
select_lost_hosts() {
  local named_hosts="$1"
  jq -r --arg named "${named_hosts}" '
    $named / "," - [""] - map(select(.status.state | IN("unreachable", "unknown") | not).id) | unique[]' \
    <<<"${HOST_RECORDS}" | sort -V | paste -sd ,
}

# Exits unless --delete-database or --restore-database names every database that has no node left.
# Plans and checks the removal of the lost hosts from each database, before the first update is sent. Sets REMOVALS to
# the affected databases that keep a node, and DELETIONS to those with no node left. A database that keeps a node but
# fails its checks is in neither list, but in FAILED_JOBS.
plan_lost_host_removals() {
  local lost_hosts="$1"
  local database hosts missing
  for database in "${DATABASES[@]}"; do
    hosts=$(list_lost_hosts_of_database "${database}" "${lost_hosts}")
    if [[ -z "${hosts}" ]]; then continue; fi
    # Remove the host that runs this script from the database too, if it is a new machine. etcd still lists the old
    # machine's instances, but their data is gone, so they would make the update fail.
    missing=$(list_instances_without_data "${database}") || die_database_unreadable "${database}"
    hosts+="${missing:+,${HOST}}"
    if has_no_node_left "${database}" "${hosts}"; then
      require_all_instances_lost "${database}" "${missing}"
      require_lost_instances_not_recreated "${database}"
      DELETIONS+=("${database}")
    else
      require_support_for_host_removal "${database}"
      select_outdated_survivors "${database}" "${hosts}"
      run_isolated require_removable_hosts "${database}" "${hosts}" "${missing}"
      if ! has_job_failed "${database}"; then REMOVALS+=("${database}"); fi
    fi
  done
  # The last copy of a database is a reason to stop the whole removal, because its disk may be worth getting back.
  require_consent_to_delete "${DELETIONS[@]}"
}

# Exits unless a database can drop its lost instances, and its surviving nodes can be checked for missed commits.
# The argument `missing` lists the database's instances whose data is missing on this host.
require_removable_hosts() {
  local database="$1" hosts="$2" missing="$3"
  require_all_instances_lost "${database}" "${missing}"
  plan_host_removal "${database}" "${hosts}" 'add --also'
  if [[ -n "${missing}" ]]; then
    require_data_lost_for_good "${database}"
    warn "database ${database} has no data on ${HOST}, so ${HOST} is removed from that database too"
  fi
  if is_awaiting_promotion "${database}"; then return 0; fi # its job waits for the primary, and then compares the nodes
  wait_for_primaries "${database}"
  require_comparable_survivors "${database}"
}

has_no_node_left() {
  local database="$1" lost_hosts="$2"
  is_database_being_deleted "${database}" || ! has_node_on_other_hosts "${database}" "${lost_hosts}"
}

# Exits if the Control Plane is version 0.6, which cannot take a lost host out of a database.
require_support_for_host_removal() {
  local database="$1"
  if ! is_true 'any(has("etcd_mode"))' <<<"${HOST_RECORDS}"; then
    die 78 "removing a host from database ${database} requires Control Plane 0.7 or later" \
      'upgrade the Control Plane first'
  fi
}

# Plans and validates the removal of hosts from one database. Writes the plan to removal-plan.json (see
# jq_plan_removal), and the body of the API request to removal.json. All lost hosts must leave in the same update,
# because an update that removed only one would wait forever for the others.
plan_host_removal() {
  local database="$1" hosts="$2" fix_for_lost_host="$3"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local rebuilt
  narrate "Checking what the removal does to database ${database}"
  require_lost_instances_not_recreated "${database}"
  rebuilt=$(get_node_to_rebuild "${database}")
  jq_observe_removal -c --arg id "${database}" --arg api "${RECOVERY_API}" --arg hosts "${hosts}" \
    --arg rebuilt "${rebuilt}" --arg cancelling "${OPTIONS['--cancel-task']:-}" \
    --arg accepted "${OPTIONS['--accept-divergence']:-}" "${directory}/request.json" \
    | jq_plan_removal -c >"${directory}/removal-plan.json"
  read_removal_plan "${database}" .request >"${directory}/removal.json"
  # Rarely: --rebuild
  if [[ -n "${rebuilt}" ]]; then
    require_rebuildable_node "${database}" "${rebuilt}"
  else
    warn_if_node_already_rebuilt "${database}"
  fi
  require_valid_update "${database}" "${directory}/removal.json" "${hosts}" "${fix_for_lost_host}"
  require_no_stopped_node "${database}" "${directory}/removal.json"
  require_nodes_can_be_rebuilt "${database}" "${hosts}"
}

# Prints the result of a jq filter on removal-plan.json, which plan_host_removal has written for the database.
read_removal_plan() {
  local database="$1" filter="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  jq -rc "${filter}" "${directory}/removal-plan.json"
}

# Prints the hosts that leave a database, separated by commas.
get_removed_hosts() {
  local database="$1"
  read_removal_plan "${database}" '.hosts | join(",")'
}

# Exits if a node that is about to be dropped could not be copied back later from a surviving node. This is checked
# first, because dropping a node is irreversible. The check applies only if a copy will be needed: for a host that is
# replaced rather than retired, or for a node in --rebuild.
require_nodes_can_be_rebuilt() {
  local database="$1" hosts="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local nodes rebuilt retired host replaced=''
  nodes=$(read_removal_plan "${database}" '.dropped[]')
  rebuilt=$(read_removal_plan "${database}" .rebuilt)
  retired=$(list_retired_hosts)
  for host in ${hosts//,/ }; do
    if ! is_listed "${host}" "${retired}"; then replaced+="${replaced:+,}${host}"; fi
  done
  if [[ -z "${nodes}" || -z "${replaced}${rebuilt}" ]]; then return 0; fi
  require_copyable_database "${database}" "${directory}/removal.json" \
    "No node of ${database} has been dropped.${replaced:+ If no machine will replace the lost host, add --retire ${replaced}}"
}

# Succeeds if a replica must be promoted before the lost hosts can leave a database. That is the case while a surviving
# node lacks a primary on the surviving hosts.
is_awaiting_promotion() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local state
  is_true 'any(.spec.nodes[]; .host_ids[1])' "${directory}/request.json" || return 1
  state=$(probe_node_primaries "${database}" "${directory}/removal.json") || abort
  [[ "${state}" != 'ready' ]]
}

# Waits until every surviving node has a primary, because the database update would fail otherwise. Skips the wait if
# the primaries may never come: the database is neither available nor degraded, or its task is being cancelled.
wait_for_primaries() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local state primaries hosts
  state=$(jq -r .state "${directory}/database.json")
  if ! is_one_of "${state}" available degraded || is_cancelling "${database}"; then return 0; fi
  primaries=$(probe_node_primaries "${database}" "${directory}/removal.json") || primaries='' # the wait below retries
  if [[ "${primaries}" == 'ready' ]]; then return 0; fi
  require_no_promotion_hold "${database}" "${directory}/removal.json" # waiting does not end a promotion hold
  if ! poll_until "${DEADLINE_API}" "the remaining nodes of ${database} (--cancel-task ${database} skips this)" ready \
    probe_node_primaries "${database}" "${directory}/removal.json"; then
    hosts=$(get_removed_hosts "${database}")
    die_timed_out "timed out after $((DEADLINE_API * WAIT_FACTOR)) s waiting for the remaining nodes of ${database}: ${LAST_STATE}" \
      "if a primary still runs on ${hosts}, power its host off, so that its replica takes over. Then run this script again"
  fi
}

# Records which nodes and services each departing host has in a database, so that they can be added again later.
# Writes to record.json, the local copy of the etcd key plan-recovery/removed/DATABASE.
save_placement_of_removed_hosts() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local rebuilt hosts rebuilt_hosts voters size record
  rebuilt=$(read_removal_plan "${database}" .rebuilt)
  hosts=$(get_removed_hosts "${database}")
  rebuilt_hosts=$(get_node_hosts "${database}" "${rebuilt}")
  voters=$(get_voters)
  get_request_with_ports "${database}" >"${directory}/with-ports.json" || die_database_unreadable "${database}"
  size=$(get_disk_usage "${database}" | jq 'map(.size) | max')
  record=$(jq_record_removed_hosts -nc --arg hosts "${hosts}" --arg rebuilt "${rebuilt_hosts}" \
    --arg voters "${voters}" --argjson size "${size}" "${directory}"/{with-ports,database,progress,record}.json)
  echo "${record}" >"${directory}/record.json"
}

# Prints a database's spec as an API request, with each automatically assigned port filled in. The Control Plane forgets
# those ports when it deletes the instances, and a node that is added again should listen on the same port.
get_request_with_ports() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  get_database_resources "${database}" | jq_keep_ports -nc "${directory}/request.json" -
}

# Saves every database's spec, without secrets, as it was before the first removal.
save_database_specs() {
  local database directory
  if [[ -e "${RUN_DIR}/specs" ]]; then return 0; fi
  run mkdir -p -- "${RUN_DIR}/specs.new"
  for database in "${DATABASES[@]}"; do
    directory="${SHARED_SCRATCH}/databases/${database}"
    jq_redact_spec "${directory}/database.json" >"${SCRATCH}/redacted.json"
    run cp -- "${SCRATCH}/redacted.json" "${RUN_DIR}/specs.new/${database}"
  done
  run mv -T -- "${RUN_DIR}/specs.new" "${RUN_DIR}/specs"
}

describe_host_removal_plan() {
  local database="$1"
  read_removal_plan "${database}" . | jq_format_actions -r
}

# Takes the lost hosts out of one database, by carrying out the actions in its removal-plan.json.
remove_hosts_from_database() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local removed lost actions action
  if [[ ! -e "${directory}/progress.json" ]]; then
    wait_for_primaries "${database}"
    require_comparable_survivors "${database}"
  fi
  removed=$(get_removed_hosts "${database}")
  lost=$(select_lost_hosts "${removed}")
  require_hosts_down "${lost}"
  # Rarely: a host has moved
  update_subscription_addresses "${database}"
  actions=$(read_removal_plan "${database}" '.actions[].action')
  for action in ${actions}; do
    case "${action}" in
      dump)
        # Rarely: --rebuild
        dump_node_before_rebuild "${database}"
        ;;
      repair) repair_surviving_nodes "${database}" ;;
      accept) accept_node_divergence "${database}" ;;
      remove) send_host_removal_update "${database}" "${lost}" ;;
      *) die 69 "unknown action ${action}" 'copy the reviewed bundle again' ;;
    esac
  done
}

# Sends the database update that drops the instances on the lost hosts, after a last check that those hosts are off.
send_host_removal_update() {
  local database="$1" lost_hosts="$2"
  local hosts nodes rebuilt dropped unrecorded
  hosts=$(get_removed_hosts "${database}")
  nodes=$(read_removal_plan "${database}" '.dropped | join(",")')
  rebuilt=$(read_removal_plan "${database}" .rebuilt)
  save_placement_of_removed_hosts "${database}"
  dropped=$(assess_host_removal "${database}" '.dropped[]')
  require_hosts_still_down "${lost_hosts}"
  require_old_machines_off "${lost_hosts}"
  unrecorded=$(omit_recorded_lost_hosts "${database}" "${hosts}")
  delete_old_data_set_aside_keys "${unrecorded}"
  # When: a node is dropped
  forget_subscriptions_of_lost_nodes "${database}" "${hosts}"
  # Rarely: a lost host has left the cluster before this database could drop it
  forget_ports_on_unregistered_hosts "${database}" "${hosts}"
  add_to_summary dropping names="${dropped//$'\n'/,}"
  record_event dropping database="${database}" nodes="${nodes}"
  # Irreversible: POST ${RECOVERY_API}/v1/databases/${database}?remove_host=... (drops the nodes on the lost hosts)
  update_database "${database}" removal "${hosts:+remove_host=}${hosts//,/'&remove_host='}"
  add_to_summary dropped names="${dropped//$'\n'/,}"
  record_event dropped database="${database}" nodes="${nodes}"
  if [[ -n "${rebuilt}" ]]; then run touch -- "${RUN_DIR}/dropped.${database}.${rebuilt}"; fi
  edit_removal_state "${database}" 'del(.update, .lost_hosts)'
  # Rarely: Spock spells the database's name differently
  fix_misnamed_replication_slots "${database}" "${nodes}"
  # When: a dropped node had replicas
  remove_holds_of_dropped_nodes "${database}" "${nodes}"
  # When: a replica of another node has been promoted
  forget_dropped_subscribers "${database}"
}

# Keeps a database update from waiting for the replication slots of the nodes that it drops. Before it deletes anything,
# the Control Plane waits until each replica has a copy of the slot of every subscription in its records. For a lost
# subscriber that copy may never come: a promotion has renamed the slot, or the slot is too far behind a young replica.
# The subscriptions themselves were on the lost disks, so only their records are left to delete.
forget_subscriptions_of_lost_nodes() {
  local database="$1" hosts="$2"
  local state edited
  state=$(probe_database_state "${database}") || die_database_unreadable "${database}"
  if [[ "${state}" == 'modifying' ]] && ! is_cancelling "${database}"; then return 0; fi # its task owns those records
  # Rarely: the last update was cancelled
  record_cancelled_task_resources "${database}" # the edit below would make the task's history look stale
  edited=$(get_control_plane_etcd_value "/resource_state/${database}" \
    | jq_forget_subscriptions -c --arg hosts "${hosts}") || die_database_unreadable "${database}"
  if [[ -z "${edited}" ]]; then return 0; fi
  require_unchanged_spec "${database}"
  # Change: etcdctl put <key root>/resource_state/${database} (bypasses the API, to forget the lost nodes' subscriptions)
  run etcdctl_timed put "${KEY_ROOT}/resource_state/${database}" <<<"${edited}"
}

# Deletes the etcd users of the instances that were dropped with the lost hosts.
delete_removed_etcd_users() {
  local lost_hosts="$1"
  local database directory instances
  for database in "${DATABASES[@]}"; do
    if has_job_failed "${database}"; then continue; fi
    directory="${SHARED_SCRATCH}/databases/${database}"
    instances=$(jq -r --arg lost "${lost_hosts}" '.hosts[$lost / "," | .[]].instances[]?' "${directory}/record.json")
    delete_instance_etcd_users "${instances}"
  done
}

# Deletes the etcd users of removed instances, which the Control Plane leaves behind. If an old disk booted with a valid
# user, its Patroni could start the dropped instance as a writable primary.
delete_instance_etcd_users() {
  local instances="$1"
  local instance
  # Irreversible: etcdctl user delete instance-<instance>
  for instance in ${instances}; do delete_etcd_user "instance-${instance}"; done
}

# Deletes an etcd user, if it exists. etcdctl also fails for a missing user, so a failure is checked against the list.
# Changes for its caller: deletes the given login.
delete_etcd_user() {
  local user="$1"
  local users
  if run etcdctl_timed user delete "${user}"; then return 0; fi
  if ! users=$(etcdctl_timed user list) || is_listed "${user}" "${users}"; then
    die 75 "could not delete the etcd user ${user}" 'run this script again'
  fi
}

# Deletes the field `update` from each etcd key plan-recovery/removed/DATABASE, if it describes a completed removal. An
# interrupted script leaves that field behind. A later removal would mistake it for its own, and seem to have completed.
clear_finished_removal_updates() {
  local database update
  for database in "${DATABASES[@]}"; do
    update=$(get_last_database_update "${database}") || die_database_unreadable "${database}"
    if is_true '.kind == "removal" and .outcome == "completed"' <<<"${update:-null}"; then
      # Rarely: an instance was stopped on purpose
      stop_instances_again "${database}"
      edit_removal_state "${database}" 'del(.update)'
    fi
  done
}
