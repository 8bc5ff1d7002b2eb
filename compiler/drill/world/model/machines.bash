# shellcheck shell=bash
# Simulates machines: their power, reboots and replacement.

hosts() {
  printf '%s\n' "${HOSTS[@]}"
}

switched_on() {
  local host="$1"
  if is "host/${host}/power" on; then return 0; fi
  put "host/${host}/power" on
  if is orchestrator systemd; then
    boot_systemd "${host}"
  else
    reconnect_node "${host}"
    schedule_tasks
  fi
}

# Cuts the power. /run is lost, and the next boot has a new id.
cut_power() {
  local host="$1" number
  is "host/${host}/power" on || return 0
  put "host/${host}/power" off
  put "host/${host}/container" ''
  end_control_plane "${host}"
  cancel_events "${host}" container-start container-gone swarm unit-start unit-gone
  next_number number boot-number
  printf '00000000-0000-4000-9000-%012d\n' "${number}" >"${WORLD}/boot-${host}"
  if is orchestrator systemd; then
    put "host/${host}/unit" inactive
    rm -rf -- "${WORLD}/run/${host}/systemd/system/"*
    retry_refused_units
  else
    mark_node "${host}" down
    elect_swarm_leader
  fi
}

# Powers a host off, as if long enough ago for the API to report it as unreachable.
switched_off() {
  local host="$1"
  cut_power "${host}"
  cancel_events "${host}" stale
  put "host/${host}/seen" "$((CLOCK - 90))"
}

rebooted() {
  local host="$1"
  is "host/${host}/power" on || return 0
  cut_power "${host}"
  switched_on "${host}"
}

# Replaces a host with a freshly installed machine that has the same name and addresses, and is still switched off.
replaced() {
  local host="$1"
  switched_off "${host}"
  data_of "${host}"
  rm -rf -- "${DATA:?}"/* "${WORLD}/disk/${host}"/{etc/systemd/system,usr/local/lib}/*
  rm -f -- "${STATE_DIR}/host/${host}/joined"
  printf '%032d\n' 7 >"${WORLD}/disk/${host}/etc/machine-id"
  if is orchestrator swarm; then leave_swarm "${host}"; fi
}

# Makes the host's etcd database unreadable.
damage_data() {
  data_of "$1"
  sed -i 's/^revision=/corrupted/' "${DATA}/etcd/member/snap/db"
}

# moved HOST ADDRESS gives a powered-off machine a new address. The files on its disk still have the old address.
moved() {
  local host="$1" address="$2" former
  take former "host/${host}/addresses"
  if [[ ! -e "${STATE_DIR}/moves" ]]; then write_patroni_configs; fi
  printf '%s %s\n' "${former}" "${address}" >>"${STATE_DIR}/moves"
  put "host/${host}/addresses" "${address}"
  put "host/${host}/entry-address" "${former}"
  if ! is "host/${host}/node" ''; then put "host/${host}/node-address" "${former}"; fi
}

# Writes Patroni's configuration files, and the units that name them. They are needed only once a host has moved.
write_patroni_configs() {
  local file host scope data member url folder issued kind
  local -a members=()
  for member in "${HOSTS[@]}"; do
    take_url url "${member}" client
    if is "host/${member}/mode" server; then members+=("  - \"${url#*://}\""); fi
  done
  for file in "${STATE_DIR}"/instance/*; do
    read -r host scope <"${file}"
    take data "host/${host}/data"
    [[ -d "${WORLD}/disk/${host}${data}/instances/db-1" ]] || continue
    write_file "${WORLD}/disk/${host}${data}/instances/db-1/configs/patroni.yaml" \
      etcd3: '  hosts:' "${members[@]}" "name: ${file##*/}" "scope: ${scope}" restapi: '  listen: :8888'
    is orchestrator systemd || continue
    folder="${WORLD}/disk/${host}${data}/instances/db-1"
    echo '  - hostssl all pgedge,patroni_replicator 192.0.2.1/32 cert' >>"${folder}/configs/patroni.yaml"
    take issued "host/${host}/certificates"
    for kind in crt key; do
      install -D -- "${WORLD_SUITE}/ca/${issued}/etcd-server.${kind}" "${folder}/certificates/postgres/server.${kind}"
    done
    write_file "${WORLD}/disk/${host}/etc/systemd/system/patroni-db-1.service" \
      "ExecStart=/usr/bin/patroni ${data}/instances/db-1/configs/patroni.yaml"
  done
}
