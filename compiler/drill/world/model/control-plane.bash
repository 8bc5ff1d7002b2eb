# shellcheck shell=bash
# Simulates a Control Plane process: what it does with the data directory that it finds, and its asynchronous tasks.

# Starts a host's Control Plane. The state file host/HOST/forced-mode is the PGEDGE_ETCD_MODE that it starts with.
start_control_plane() {
  local host="$1" saved_mode endpoint DATA
  data_of "${host}"
  take_json_string saved_mode "${DATA}/generated.config.json" etcd_mode
  take_json_string endpoint "${DATA}/generated.config.json" endpoints
  put "host/${host}/cp" uninitialised
  put "host/${host}/api" down
  event 1 api-up "${host}"
  cancel_events "${host}" stale
  if ! can_use_own_address "${host}" || has_empty_credentials; then
    put "host/${host}/cp" failing
  elif is "host/${host}/mode" client; then
    if [[ -n "${endpoint}" ]]; then start_client "${host}"; fi
  elif [[ -d "${DATA}/etcd/member/wal" ]]; then
    start_member "${host}"
  elif [[ "${saved_mode}" == client ]] && is "host/${host}/forced-mode" server && ! is generation 0.6; then
    switch_to_server "${host}"
  fi
}

has_empty_credentials() {
  local file
  for file in "${DATA}"/{generated.config.json,certificates/*}; do
    if [[ -f "${file}" && ! -s "${file}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if the Control Plane can use the host's address. After a change of address, its configuration must have the
# new one, and so must the certificate of an etcd member.
can_use_own_address() {
  local host="$1" address service config member
  [[ -e "${STATE_DIR}/host/${host}/entry-address" ]] || return 0
  take address "host/${host}/addresses"
  take service "host/${host}/service"
  take config config-file
  grep -qsF -e "PEER_ADDRESSES=${address}" -e "\"${address}\"" \
    "${STATE_DIR}/service/${service}/env" "${WORLD}/disk/${host}${config}" || return 1
  if [[ -d "${DATA}/etcd/member/wal" ]]; then
    read_db "${DATA}/etcd/member/snap/db" || return 1
    take_url member "${host}" peer
    grep -qF "|${member}|" "${STATE_DIR}/members/${DB[cluster]}" || return 1
    is "host/${host}/rejoined" yes \
      || [[ "$(openssl x509 -noout -checkip "${address}" -in "${DATA}/certificates/etcd-server.crt")" == *'does match'* ]] \
      || return 1
  fi
  put "host/${host}/entry-address" "${address}"
}

# Succeeds if the current cluster accepts the host's password. Sets CLUSTER and PASSWORD.
can_log_in() {
  local host="$1"
  data_of "${host}"
  take CLUSTER current old
  take_json_string PASSWORD "${DATA}/generated.config.json" etcd_password
  has_leader "${CLUSTER}" && is "users/${CLUSTER}/host-${host}" "${PASSWORD:-none}"
}

start_client() {
  local host="$1"
  if can_log_in "${host}" && can_find_etcd "${DATA}/generated.config.json"; then
    put "host/${host}/cp" serving
  else
    put "host/${host}/cp" failing
  fi
}

start_member() {
  local host="$1" db="${DATA}/etcd/member/snap/db"
  if ! read_db "${db}" || ! flock --nonblock "${db}" touch -- "${db}"; then
    put "host/${host}/cp" failing
    return 0
  fi
  put "host/${host}/cluster" "${DB[cluster]}"
  put "host/${host}/cp" stuck
  elect "${DB[cluster]}"
}

# Turns a client host into a server. The mode is saved before the join, so a failed join leaves it uninitialised.
switch_to_server() {
  local host="$1" failures CLUSTER
  if ! can_log_in "${host}"; then
    put "host/${host}/cp" failing
    return 0
  fi
  give_config "${host}" server "${PASSWORD}"
  take failures "host/${host}/join-fails" 0
  if ((failures > 0)); then
    put "host/${host}/join-fails" "$((failures - 1))"
  elif can_add_member "${CLUSTER}" "${host}"; then
    join_as_voter "${CLUSTER}" "${host}"
  fi
}

end_control_plane() {
  local host="$1" was_member=no CLUSTER
  if runs_etcd "${host}"; then was_member=yes; fi
  if is "host/${host}/cp" serving intact; then
    put "host/${host}/seen" "${CLOCK}"
    event 30 stale "${host}"
  fi
  if is_stalled "${host}"; then put "host/${host}/mute" no; fi
  cancel_events "${host}" api-up resume
  put "host/${host}/cp" off
  put "host/${host}/api" down
  cluster_of "${host}"
  if [[ "${was_member}" == yes ]]; then elect "${CLUSTER}"; fi
}

# Stops a host's Control Plane. It is a safety violation if a deliberate stop makes a restored cluster lose quorum,
# unless the inventory asks to restart all hosts at once.
stop_control_plane() {
  local host="$1" state CLUSTER
  take state "host/${host}/cp"
  end_control_plane "${host}"
  if [[ "${state}" != serving ]] || is "host/${host}/mode" client || is restart all-at-once; then return 0; fi
  cluster_of "${host}"
  count_voters "${CLUSTER}"
  if ((${#VOTERS[@]} > 1)) && ! has_leader "${CLUSTER}"; then
    violation "a voter that the quorum needs was stopped: ${host}"
  fi
}

# Creates a Control Plane task, and sets JOB to its ID. The simulation calls it a job, to tell it from a Swarm task.
create_job() {
  local type="$1" scope="$2" entity="$3" number
  next_number number job-number
  printf -v JOB '01a20bd6-1ae1-7e51-87b9-%012d' "${number}"
  mkdir -p "${STATE_DIR}/job/${JOB}"
  put "job/${JOB}/type" "${type}"
  put "job/${JOB}/scope" "${scope}"
  put "job/${JOB}/entity" "${entity}"
  put "job/${JOB}/status" pending
  put "job/${JOB}/created" "${CLOCK}"
  event 1 job "${JOB}"
}

advance_job() {
  local job="$1" type entity
  if is "job/${job}/status" pending; then
    put "job/${job}/status" running
    event 1 job "${job}"
    return 0
  fi
  take type "job/${job}/type"
  take entity "job/${job}/entity"
  put "job/${job}/status" completed
  case "${type}" in
    update | create) run_database_update "${job}" "${entity}" ;;
    remove_host) run_host_removal "${job}" "${entity}" ;;
    delete) rm -f -- "${STATE_DIR}"/{"database/${entity}.json",instance/*,database-service/*,replicated,primary} ;;
    *) ;;
  esac
}

# The state file failing-job makes the next update of a database fail, and with it the job that has asked for it.
run_database_update() {
  local job="$1" id="$2"
  if is failing-job yes; then
    rm -- "${STATE_DIR}/failing-job"
    put "job/${job}/status" failed
    edit_database "${id}" '.state = "failed"'
  else
    deploy_database "${id}"
  fi
}

# Since release 1.0, removing a host updates every database. If one of those updates fails, the host keeps its record.
run_host_removal() {
  local job="$1" host="$2" file
  remove_host_from_etcd "${host}"
  for file in "${STATE_DIR}"/database/*.json; do
    file="${file##*/}"
    run_database_update "${job}" "${file%.json}"
  done
  if is "job/${job}/status" completed; then remove_host_record "${host}"; fi
}

remove_host_from_etcd() {
  local host="$1" cluster
  take cluster current old
  rm -f -- "${STATE_DIR}/users/${cluster}/host-${host}"
  sed -i "/|${host}|/d" "${STATE_DIR}/members/${cluster}"
}

# Makes the instances, their data and their Swarm services match the spec.
deploy_database() {
  local id="$1" database host node
  edit_database "${id}" 'include "database"; .state = "available" | create_instances'
  take database "database/${id}.json"
  rm -f -- "${STATE_DIR}"/database-service/* "${STATE_DIR}"/keys/*/.deleted-instance-*
  put "network/${id}-database" overlay
  for host in "${HOSTS[@]}"; do
    [[ "${database}" == *"\"host_id\":\"${host}\""* ]] || continue
    data_of "${host}"
    [[ -d "${DATA}/instances/db-1" ]] || mkdir -p "${DATA}/instances/db-1"
    take node "host/${host}/node"
    put "database-service/${host}" "${node}"
  done
  track_old_data "${id}"
  deploy_instances "${id}"
}

# Simulates the data directory that a dropped instance leaves behind on a host that is down. The real Control Plane
# would start a new instance on that old data.
track_old_data() {
  local id="$1" database file instance host data
  take database "database/${id}.json"
  for file in "${STATE_DIR}/instance/${id}"-*; do
    instance="${file##*/}"
    read -r host _ <"${file}"
    data_of "${host}"
    if [[ "${database}" == *"\"${instance}\""* ]]; then continue; fi
    echo "${host}" >>"${WORLD}/dropped-hosts"
    if [[ ! -d "${DATA}/instances/db-1" ]] || is "host/${host}/cp" serving intact; then continue; fi
    mkdir -p "${DATA}/instances/${instance}/dropped"
    is orchestrator systemd || continue
    take data "host/${host}/data"
    printf 'ExecStart=/usr/bin/patroni %s/configs/patroni.yaml\n' "${data}/instances/${instance}" \
      >"${WORLD}/disk/${host}/etc/systemd/system/patroni-${instance}.service"
  done
  for host in "${HOSTS[@]}"; do
    data_of "${host}"
    for file in "${DATA}"/instances/*/dropped; do
      instance="${file%/*}" instance="${instance##*/}"
      if [[ "${database}" == *"\"${instance}\""* ]]; then violation "${instance} starts on its old data"; fi
    done
  done
}

# edit_database ID JQ_ARGUMENT...
edit_database() {
  local file="database/$1.json" edited
  edited=$(jq -c -L "${WORLD_HOME}/model" "${@:2}" "${STATE_DIR}/${file}")
  put "${file}" "${edited}"
}

# Deletes the host's record in the Control Plane. Whatever the host has kept in etcd would get in its replacement's way.
remove_host_record() {
  local host="$1" cluster file instance_host
  take cluster current old
  if ! is "users/${cluster}/host-${host}" '' || grep -q "|${host}|" "${STATE_DIR}/members/${cluster}"; then
    violation "${host} was removed, but has kept its etcd user or member"
  fi
  for file in "${STATE_DIR}"/instance/*; do
    read -r instance_host _ <"${file}"
    if [[ "${instance_host}" == "${host}" ]] && is "keys/${cluster}/.deleted-instance-${file##*/}" ''; then
      violation "${host} was removed, but ${file##*/} can still log in to etcd"
    fi
  done
  rm -f -- "${STATE_DIR}/record/${host}"
  if is "host/${host}/cp" serving; then put "host/${host}/cp" failing; fi
}
