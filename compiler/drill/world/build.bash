# shellcheck shell=bash
# Builds a simulated cluster from plan.json: first the healthy cluster, then the incident.

# Creates an empty simulation. The other functions here need state.bash and the files in model/ to be loaded.
create_world() {
  mkdir -p "${WORLD}"/{disk,run,pending,faults,processes,tmp} \
    "${WORLD}"/state/{host,service,node,network,database-service,record,members,database,job,names,recovered} \
    "${WORLD}"/state/{instance,patroni,stopped,stuck} "${WORLD}"/state/{users,keys}/old
  : >"${WORLD}/journal"
  printf '0\n' >"${WORLD}/count"
  printf '100000.00 500.00\n' >"${WORLD}/uptime"
  printf '00000000-0000-4000-8000-000000000001\n' >"${WORLD}/boot"
}

# WORLD_GENERATION=0.6 chooses the old API, and WORLD_VARIANT='no database' leaves out the database.
build_cluster() {
  local plan="$1" settings key value host
  settings=$(jq -r -f "${WORLD_HOME}/settings.jq" "${plan}")
  read -ra HOSTS <<<"${settings}"
  mkdir "${HOSTS[@]/#/${STATE_DIR}/host/}"
  while read -r key value; do printf '%s\n' "${value}" >>"${STATE_DIR}/${key}"; done <<<"${settings#*$'\n'}"
  read -r value <"${WORLD_SUITE}/ca/sum"
  put token "PGEDGE-${value}-43fd95d275b5d48a4414c0df0b6b8b87"
  put generation "${WORLD_GENERATION:-1.0}"
  put image "ghcr.io/pgedge/control-plane:v${WORLD_GENERATION:-1.0}.0"
  put swarm-id swarm-1
  for host in "${HOSTS[@]}"; do build_host "${host}"; done
  write_recovery_files
  if [[ "${WORLD_VARIANT:-}" != 'no database' ]]; then build_database; fi
}

build_host() {
  local host="$1" disk="${WORLD}/disk/$1" mode path
  take mode "host/${host}/mode"
  data_of "${host}"
  mkdir -p "${disk}"/{etc/systemd/system,root,var,usr/local/lib} "${DATA}"/{certificates,instances/db-1} "${WORLD}/run/${host}"
  chmod 755 "${DATA}" "${WORLD}/run/${host}"
  ln -s /run "${disk}/var/run"
  cp -- /etc/passwd /etc/group "${STATE_DIR}/host/${host}/machine-id" "${disk}/etc/"
  if is scheme https; then
    while IFS= read -r path; do write_file "${disk}${path}" certificate; done <"${STATE_DIR}/api-files"
  fi
  printf 'the data of Postgres\n' >"${DATA}/instances/db-1/base"
  find_certificates "${host}"
  give_certificates "${host}"
  give_config "${host}" "${mode}" "first-secret-of-${host}"
  put "users/old/host-${host}" "first-secret-of-${host}"
  put "record/${host}" "${mode}"
  put "host/${host}/power" on
  put "host/${host}/api" up
  put "host/${host}/cp" serving
  if [[ "${mode}" == server ]]; then
    give_etcd "${host}" old 4321
    add_member old "${host}"
    put "host/${host}/cp" intact
  fi
  if is orchestrator systemd; then install_unit "${host}"; else install_docker "${host}"; fi
}

# write_file PATH LINE...
write_file() {
  [[ -d "${1%/*}" ]] || mkdir -p "${1%/*}"
  printf '%s\n' "${@:2}" >"$1"
}

# Certificates are issued once per test run for each host and list of addresses.
find_certificates() {
  local host="$1" folder
  local -a addresses
  mapfile -t addresses <"${STATE_DIR}/host/${host}/addresses"
  printf -v folder '%s,' "${host}" "${addresses[@]}"
  put "host/${host}/certificates" "${folder}"
  if [[ ! -d "${WORLD_SUITE}/ca/${folder}" ]]; then issue_certificates "${folder}" "${host}" "${addresses[@]}"; fi
}

install_docker() {
  local host="$1" node="nd1x${1//-/}" service role
  for role in manager worker; do write_file "${WORLD}/disk/${host}/root/${role}-token" "SWMTKN-1-world${role}-0s3cr3t"; done
  if is "host/${host}/mode" server; then role=manager; else role=worker; fi
  : >"${WORLD}/run/${host}/docker.sock"
  add_node "${host}" "${role}" "${node}"
  CLOCK=$((CLOCK - 7200)) create_service "${host}" 1 "node.id==${node}"
  take service "host/${host}/service"
  put "service/${service}/task-state" running
  put "host/${host}/container" "c0ffee-${host}"
}

install_unit() {
  local host="$1" path config
  take path config-file
  take config "host/${host}/config"
  mkdir -p "${WORLD}/run/${host}/systemd/system"
  write_file "${WORLD}/disk/${host}${path}" "${config}"
  write_file "${WORLD}/disk/${host}/etc/os-release" ID=debian
  put "host/${host}/unit" active
  put "host/${host}/drop-ins" ''
}

# Writes the saved snapshot and the stack file at the paths that the inventory names.
write_recovery_files() {
  local host disk path
  take host recovery
  disk="${WORLD}/disk/${host}"
  take path snapshot-file
  if [[ -n "${path}" ]]; then
    saved_snapshot "${disk}${path}" 4000
    pin_snapshot "${disk}${path}"
  fi
  take path stack-file
  if [[ -n "${path}" ]]; then write_stack_file "${disk}${path}"; fi
}

write_stack_file() {
  local file="$1" host service
  local -a stack=('services:')
  for host in "${HOSTS[@]}"; do
    take service "host/${host}/service"
    stack+=("  ${service#*_}:" '    deploy:' '      placement:' '        constraints:' "          - node.id==nd1x${host//-/}")
  done
  write_file "${file}" "${stack[@]}"
}

# From now on the fake sha256sum gives this file the checksum that the inventory names.
pin_snapshot() {
  local sum pinned
  take pinned snapshot-sha256
  [[ -n "${pinned}" ]] || return 0
  sum=$(sha256sum <"$1")
  printf 's/^%s/%s/\n' "${sum%% *}" "${pinned}" >"${WORLD}/sums"
}

# Creates one database, with a node on every server and on the first ten client hosts that survive. Every node
# subscribes to every other, so a node on each of 1,000 hosts would mean a million subscriptions.
build_database() {
  local host clients=0
  local -a nodes=()
  for host in "${HOSTS[@]}"; do
    if is "host/${host}/mode" server || { is "host/${host}/state" alive && ((++clients <= 10)); }; then
      nodes+=("${host}")
    fi
  done
  jq -cn -L "${WORLD_HOME}/model" 'include "database"; create_database($ARGS.positional)' --args "${nodes[@]}" \
    >"${STATE_DIR}/database/app.json"
  deploy_database app
}

# Powers off or replaces every host whose state in the inventory is not `alive`.
cause_incident() {
  local host
  for host in "${HOSTS[@]}"; do
    if ! is "host/${host}/state" alive; then switched_off "${host}"; fi
    if is "host/${host}/state" replaced; then
      replaced "${host}"
      # The machine ID in the inventory is that of the replacement machine.
      cp -- "${STATE_DIR}/host/${host}/machine-id" "${WORLD}/disk/${host}/etc/"
    fi
  done
  take host recovery
  if is "host/${host}/state" replaced; then
    # Assume that the operator has restored the whole data directory, except for etcd/.
    give_certificates "${host}"
    give_config "${host}" server "first-secret-of-${host}"
    write_file "${DATA}/instances/db-1/base" 'the data of Postgres'
  fi
  switched_on "${host}"
  settle_events
}
