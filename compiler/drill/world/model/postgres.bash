# shellcheck shell=bash
# Postgres and Patroni, for the one node that may have a replica. The state `replicated` holds its scope.
#
# instance/ID           HOST SCOPE, for every instance
# patroni/ID            the boot during which its Patroni reached etcd and started Postgres
# primary               the instance that accepts writes
# dropped-node          yes while the node has no instance
# stopped/ID            its service or unit is stopped
# pgdata/commits        on its disk: one row a line. The line number is the transaction id
# pgdata/pg_wal/*.history   one for each promotion that it has been through

# Sets PGDATA and INSTANCE_HOST.
find_instance() {
  local DATA
  read -r INSTANCE_HOST _ <"${STATE_DIR}/instance/$1"
  data_of "${INSTANCE_HOST}"
  PGDATA="${DATA}/instances/db-1/pgdata"
}

# Sets COMMITS, POSITION and TIMELINE from PGDATA.
read_pgdata() {
  local -a histories=("${PGDATA}"/pg_wal/*.history)
  COMMITS=()
  if [[ -e "${PGDATA}/commits" ]]; then mapfile -t COMMITS <"${PGDATA}/commits"; fi
  POSITION=$((16777216 + 100 * ${#COMMITS[@]})) TIMELINE=$((${#histories[@]} + 1))
}

# Sets SCOPE to the database node that has a replica, and REPLICATED to that node's instances.
list_replicated() {
  local file scope
  take SCOPE replicated
  REPLICATED=()
  for file in "${STATE_DIR}"/instance/*; do
    read -r _ scope <"${file}"
    if [[ "${scope}" == "${SCOPE}" ]]; then REPLICATED+=("${file##*/}"); fi
  done
}

# Sets BOOT. Succeeds if the instance's machine, disk and service let its Patroni run.
can_run_patroni() {
  find_instance "$1"
  BOOT=first
  if [[ -e "${WORLD}/boot-${INSTANCE_HOST}" ]]; then read -r BOOT <"${WORLD}/boot-${INSTANCE_HOST}"; fi
  is "host/${INSTANCE_HOST}/power" on && runs_postgres "${INSTANCE_HOST}" && [[ ! -e "${STATE_DIR}/stopped/$1" ]]
}

is_patroni_running() {
  can_run_patroni "$1" && is "patroni/$1" "${BOOT}"
}

# Records the instances of a database, and gives a node with a replica its first primary.
deploy_instances() {
  local database="$1" id host scope file
  rm -f -- "${STATE_DIR}/instance/${database}"-*
  while read -r id host scope; do
    put "instance/${id}" "${host} ${scope}"
  done < <(jq -r '.id as $id | .instances[]? | "\(.id) \(.host_id) \($id):\(.node_name)"' \
    "${STATE_DIR}/database/${database}.json")
  # An instance that is added again gets a new service.
  for file in "${STATE_DIR}"/stopped/*; do
    if [[ ! -e "${STATE_DIR}/instance/${file##*/}" ]]; then rm -f -- "${file}"; fi
  done
  [[ -e "${STATE_DIR}/replicated" ]] || return 0
  list_replicated
  if ((${#REPLICATED[@]} == 0)); then
    rm -f -- "${STATE_DIR}"/{primary,keys/*/%patroni%*}
    put dropped-node yes
  elif is dropped-node yes; then
    copy_node
    put dropped-node no
  fi
  run_patroni
  publish_primary
}

# Simulates re-adding a database node, which starts as a copy of another node. The simulation keeps no rows for the
# other nodes, so the copy gets every row that was ever acknowledged.
copy_node() {
  local id
  for id in "${REPLICATED[@]}"; do
    find_instance "${id}"
    rm -rf -- "${PGDATA:?}"
  done
  create_pgdata "${REPLICATED[0]}"
  if [[ -e "${WORLD}/acknowledged-rows" ]]; then cat "${WORLD}/acknowledged-rows" >>"${PGDATA}/commits"; fi
}

create_pgdata() {
  local instance="$1"
  find_instance "${instance}"
  mkdir -p "${PGDATA}"/{global,pg_wal}
  printf '\0%.0s' {1..40} >"${PGDATA}/global/pg_control" # the latest checkpoint is at position 0
  printf '17\n' >"${PGDATA}/PG_VERSION"
  printf '0\n' >"${PGDATA}/commits"
}

# add_replica PRIMARY_HOST REPLICA_HOST makes these the hosts of node n1. Every other host keeps a node of its own.
# shellcheck disable=SC2016 # jq variables
add_replica() {
  edit_database app --arg primary "$1" --arg replica "$2" '.spec.nodes |= ([[$primary, $replica],
    (.[].host_ids | select(IN(.[0]; $primary, $replica) | not))] | to_entries | map({name: "n\(.key + 1)", host_ids: .value}))'
  deploy_database app
  put replicated app:n1
  create_pgdata "app-n1-${1//-/}"
  put 'keys/old/%patroni%app:n1%leader' "app-n1-${1//-/}"
  run_patroni
}

# Runs one loop of every Patroni, against the etcd cluster that has a leader or against the given temporary etcd.
run_patroni() {
  [[ -e "${STATE_DIR}/replicated" ]] || return 0
  local cluster="${1:-}" id leader keys
  local -a running=()
  if [[ -z "${cluster}" ]]; then
    take cluster current old
    if ! has_leader "${cluster}"; then
      set_primary ''
      return 0
    fi
  fi
  list_replicated
  keys="keys/${cluster}/%patroni%${SCOPE}%"
  for id in "${REPLICATED[@]}"; do
    # Revoking an instance's etcd role keeps its Patroni from starting. One that already runs keeps its watch.
    if can_run_patroni "${id}" && is "keys/${cluster}/.revoked-instance-${id}" ''; then put "patroni/${id}" "${BOOT}"; fi
    if is_patroni_running "${id}"; then
      publish_member "${keys}" "${id}" replica
      running+=("${id}")
    elif [[ -e "${STATE_DIR}/${keys}members%${id}" ]]; then
      rm -- "${STATE_DIR}/${keys}members%${id}"
    fi
  done
  take leader "${keys}leader"
  if [[ -z "${leader}" ]]; then race_for_leader "${keys}" "${running[@]}"; fi
  if [[ -n "${leader}" && " ${running[*]} " == *" ${leader} "* ]]; then
    cancel_events "${cluster}" lease
    lead "${keys}" "${leader}" "${running[@]}"
    if is primary "${leader}"; then publish_member "${keys}" "${leader}" primary; fi
  else
    set_primary ''
    if [[ "${leader}" == app-* ]]; then event 30 lease "${cluster}"; fi # a hold has no lease
  fi
}

publish_member() {
  local keys="$1" instance="$2" role="$3"
  find_instance "${instance}"
  read_pgdata
  put "${keys}members%${instance}" "{\"timeline\":${TIMELINE},\"state\":\"running\",\"role\":\"${role}\"}"
}

# Prints what the API of the Patroni on this host answers, or fails as curl does if that Patroni is not running.
print_patroni_status() {
  local instance="app-n1-${WORLD_HOST//-/}" role='primary'
  runs_postgres "${WORLD_HOST}" || return 7
  if is replicated app:n1 && [[ -e "${STATE_DIR}/instance/${instance}" ]]; then
    is_patroni_running "${instance}" || return 7
    is primary "${instance}" || role='replica'
  fi
  printf '{"state": "running", "role": "%s"}' "${role}"
}

expire_lease() {
  local cluster="$1"
  take SCOPE replicated
  has_leader "${cluster}" || return 0
  if grep -qs '^app-' "${STATE_DIR}/keys/${cluster}/%patroni%${SCOPE}%leader"; then
    rm -- "${STATE_DIR}/keys/${cluster}/%patroni%${SCOPE}%leader"
  fi
}

# Runs Patroni's leader election, and sets the caller's variable `leader`. As in Patroni, only WAL positions count, and
# a small lag behind the last primary is accepted.
race_for_leader() {
  local keys="$1" id status best
  take status "${keys}status" 0
  best=$((${status//[^0-9]/} - 200))
  for id in "${@:2}"; do
    find_instance "${id}"
    read_pgdata
    if ((POSITION > best && ${#COMMITS[@]} > 0)); then leader="${id}" best="${POSITION}"; fi
  done
  if [[ -n "${leader}" ]]; then put "${keys}leader" "${leader}"; fi
}

# Promotes the leader if necessary. The other instances follow it, and are rewound if they have commits of their own.
lead() {
  local keys="$1" leader="$2" id source contents file
  find_instance "${leader}"
  read_pgdata
  if ((${#COMMITS[@]} == 0)); then # it has no data, and gives the key up
    rm -- "${STATE_DIR}/${keys}leader"
    return 0
  fi
  if ! is primary "${leader}"; then
    TIMELINE=$((TIMELINE + 1))
    printf -v file '%s/pg_wal/%08X.history' "${PGDATA}" "${TIMELINE}"
    printf '%s %s\n' "${leader}" "${POSITION}" >"${file}"
    set_primary "${leader}"
  fi
  put "${keys}status" "{\"optime\":${POSITION}}"
  put "${keys}history" "[[$((TIMELINE - 1)),0]]"
  source="${PGDATA}" contents="${TIMELINE} ${COMMITS[*]}"
  for id in "${@:3}"; do
    find_instance "${id}"
    if [[ "${id}" == "${leader}" ]] || is "stuck/${id}" yes; then continue; fi
    read_pgdata
    if [[ "${TIMELINE} ${COMMITS[*]}" == "${contents}" ]]; then continue; fi
    rm -rf -- "${PGDATA:?}"
    cp -a -- "${source}" "${PGDATA}"
  done
}

set_primary() {
  if is primary "$1"; then return 0; fi
  put primary "$1"
  publish_primary
}

# shellcheck disable=SC2016 # a jq variable
publish_primary() {
  local primary
  take primary primary
  edit_database app --arg id "${primary}" \
    '(.instances[]? | select(.node_name == "n1")) |= (.postgres.role = if .id == $id then "primary" else "replica" end)'
}

# A client commits a row, if there is a primary. WORLD/acknowledged-rows lists them. With `unsent`, the primary fails
# before it has sent the row or published its position.
commit_row() {
  local primary number
  [[ -e "${STATE_DIR}/replicated" ]] || return 0
  run_patroni
  take primary primary
  [[ -n "${primary}" ]] || return 0
  find_instance "${primary}"
  next_number number row-number
  printf '%s\n' "${number}" | tee -a "${PGDATA}/commits" >>"${WORLD}/acknowledged-rows"
  if [[ "${1:-}" == unsent ]]; then
    put unsent-row "${number}"
    stop_patroni "${primary}"
  else
    run_patroni
  fi
}

stop_patroni() {
  put "stopped/$1" yes
  rm -f -- "${STATE_DIR}/patroni/$1"
}

start_patroni() {
  rm -f -- "${STATE_DIR}/stopped/$1"
}

restart_patroni() {
  stop_patroni "$1"
  start_patroni "$1"
}

# The primary stops, and stays stopped until start_instances. Its replica takes over, and commits rows.
fail_over() {
  local primary
  take primary primary
  [[ -z "${primary}" ]] || stop_patroni "${primary}"
  run_patroni
  tick 31
  for _ in 1 2 3; do commit_row; done
}

start_instances() {
  rm -f -- "${STATE_DIR}"/stopped/*
}

# Saves Patroni's keys for the original cluster's current revision. A fake snapshot contains no keys, so a restore looks
# them up by its revision.
remember_patroni_keys() {
  local revision="$1"
  [[ -e "${STATE_DIR}/replicated" ]] || return 0
  mkdir -p "${STATE_DIR}/patroni-keys/${revision}"
  cp -- "${STATE_DIR}"/keys/old/%patroni%* "${STATE_DIR}/patroni-keys/${revision}"
}
