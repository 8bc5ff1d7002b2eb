# shellcheck shell=bash
# Read-only questions about the network and the etcd clusters.
#
# host/HOST/cp is the state of a Control Plane:
#   off            not running
#   failing        exits at every start, for example because its login is refused
#   uninitialised  has no data, and answers 409
#   stuck          has found no leader since it started: only its peer port answers
#   noquorum       had a leader and lost it
#   intact         has a leader in the original cluster, which is named `old`
#   serving        has a leader in a restored cluster, or is a client
# members/CLUSTER has one line per member: ID|started|NAME|PEER_URL|CLIENT_URL|IS_LEARNER.

# Sets AT to the host that has this address or name, or to '' if there is none.
find_host_at() {
  local address="${1//[][]/}" host candidate
  take address "names/${address:-none}" "${address}"
  AT="${WORLD_HOST}"
  if [[ "${address}" == 127.* || "${address}" == ::1 || "${address}" == localhost ]]; then return 0; fi
  for AT in "${HOSTS[@]}"; do
    while IFS= read -r candidate; do
      take candidate "names/${candidate}" "${candidate}"
      if [[ "${candidate}" == "${address}" ]]; then return 0; fi
    done <"${STATE_DIR}/host/${AT}/addresses"
    if is "host/${AT}/swarm-address" "${address}" || is "host/${AT}/public-address" "${address}"; then return 0; fi
  done
  AT=''
}

# Connects to ADDRESS:PORT. Sets AT, and LISTENER to unreachable, closed, swarm, postgres, api, client, peer or,
# for an etcd that a script has started, process.
connect() {
  local authority="$1" port="${1##*:}" cp managers
  find_host_at "${authority%:*}"
  take managers more-managers
  take cp "host/${AT}/cp" off
  LISTENER=closed
  if [[ " ${managers} " == *" ${authority} "* ]]; then
    LISTENER=swarm
  elif ! is "host/${AT}/power" on; then
    LISTENER=unreachable
  elif [[ "${port}" == 2377 ]]; then
    if is "host/${AT}/swarm" manager leaderless recovering; then LISTENER=swarm; fi
  elif [[ "${port}" == 5432 ]]; then
    if starts_postgres_at_boot "${AT}"; then LISTENER=postgres; fi
  elif [[ "${AT}" == "${WORLD_HOST}" ]] && find_process "${authority}"; then
    LISTENER=process
  elif is "host/${AT}/api-port" "${port}"; then
    case "${cp}" in
      noquorum | intact) LISTENER=api ;;
      serving | uninitialised) if is "host/${AT}/api" up; then LISTENER=api; fi ;;
      *) ;;
    esac
  elif runs_etcd "${AT}"; then
    if is "host/${AT}/client-port" "${port}"; then LISTENER=client; fi
    if is "host/${AT}/peer-port" "${port}"; then LISTENER=peer; fi
  fi
}

# On systemd, an instance has a unit of its own, which does not depend on the Control Plane.
starts_postgres_at_boot() {
  local data
  take data "host/$1/data"
  is orchestrator systemd && [[ -d "${WORLD}/disk/$1${data}/instances/db-1" ]]
}

runs_etcd() {
  is "host/$1/cp" stuck noquorum intact serving && is "host/$1/mode" server
}

# Succeeds if the host's process is stalled: it accepts connections, but never answers.
is_stalled() {
  is "host/$1/mute" yes
}

# Succeeds if an etcd that a script has started is still running. Its process ID alone does not show that, because the
# IDs are reused from run to run.
is_alive() {
  [[ "/proc/$1/exe" -ef "${WORLD_SUITE}/holders/sleep" ]]
}

# Sets PROCESS_DIR to the data directory of the script's etcd that listens at ADDRESS:PORT.
find_process() {
  local authority="$1" file url
  local -a urls
  for file in "${WORLD}"/processes/*; do
    is_alive "${file##*/}" || continue
    { IFS= read -r PROCESS_DIR && IFS=, read -ra urls; } <"${file}"
    for url in "${urls[@]}"; do
      case "${url#*://}" in
        "${authority}" | "0.0.0.0:${authority##*:}" | "[::]:${authority##*:}") return 0 ;;
        *) ;;
      esac
    done
  done
  return 1
}

# take_url VARIABLE HOST api|client|peer
take_url() {
  local url_address url_port
  take url_address "host/$2/addresses"
  take url_port "host/$2/$3-port"
  if [[ "${url_address}" == *:* ]]; then url_address="[${url_address}]"; fi
  printf -v "$1" 'https://%s:%s' "${url_address}" "${url_port}"
}

# Reads a fake etcd database into DB: cluster, revision, keys, version and writes. Fails if it is unreadable.
read_db() {
  local file="$1" key value
  declare -gA DB=([cluster]='' [revision]='' [keys]='' [version]='' [writes]='')
  [[ -e "${file}" ]] || return 1
  while IFS='=' read -r key value && [[ "${key}" != end ]]; do
    if [[ -n "${key}" && -n "${value}" ]]; then DB["${key}"]="${value}"; fi
  done <"${file}"
  [[ -n "${DB[revision]}" ]]
}

# Sets CLUSTER to the cluster in which the host's Control Plane runs.
cluster_of() {
  local host="$1"
  if is "host/${host}/mode" client; then take CLUSTER current old; else take CLUSTER "host/${host}/cluster" old; fi
}

# Succeeds if the cluster has a leader, and sets LEADER to one of its members.
has_leader() {
  local cluster="$1" CLUSTER
  for LEADER in "${HOSTS[@]}"; do
    if is "host/${LEADER}/cp" serving intact && is "host/${LEADER}/mode" server; then
      cluster_of "${LEADER}"
      if [[ "${CLUSTER}" == "${cluster}" ]]; then return 0; fi
    fi
  done
  return 1
}

# Sets CLUSTER_ID. Like a real etcd cluster ID, it has too many digits for jq 1.6 to represent exactly.
take_cluster_id() {
  take CLUSTER_ID "cluster-number-$1" 14841639068965178418
}

# Succeeds if an etcd member and a client with these certificate files trust each other. Otherwise sets TLS_ERROR, and
# sets TLS_STATUS to the exit status that curl would have.
check_tls() {
  local ca_file="$1" certificate_file="$2" ca own_ca certificate issued
  take issued "host/${WORLD_HOST}/certificates"
  {
    IFS= read -rd '' ca <"${ca_file}"
    IFS= read -rd '' own_ca <"${WORLD_SUITE}/ca/ca.crt"
    IFS= read -rd '' certificate <"${certificate_file}"
    IFS= read -rd '' issued <"${WORLD_SUITE}/ca/${issued}/etcd-user.crt"
  } || true
  TLS_STATUS=60 TLS_ERROR='tls: failed to verify certificate: x509: certificate signed by unknown authority'
  [[ "${ca}" == "${own_ca}" ]] || return 1
  TLS_STATUS=56 TLS_ERROR='remote error: tls: expired certificate'
  [[ "${certificate}" == "${issued}" ]] || openssl verify -CAfile "${ca_file}" "${certificate_file}" &>/dev/null
}

# Succeeds if Postgres runs on the host. It needs its data and, on Swarm, a service bound to the host's Swarm node.
runs_postgres() {
  local host="$1" node DATA
  data_of "${host}"
  take node "host/${host}/node"
  [[ -d "${DATA}/instances/db-1" ]] && { is orchestrator systemd || is "database-service/${host}" "${node:-none}"; } \
    && can_find_etcd "${DATA}/instances/db-1/configs/patroni.yaml"
}

# Succeeds if a configuration file leads to etcd. Once any host has changed its address, the file must name the address
# of a running member.
can_find_etcd() {
  local file="$1" text member url
  [[ -e "${STATE_DIR}/moves" && -e "${file}" ]] || return 0
  IFS= read -rd '' text <"${file}" || true
  for member in "${HOSTS[@]}"; do
    take_url url "${member}" client
    if runs_etcd "${member}" && [[ "${text}" == *[\"/]"${url#*://}"* ]]; then return 0; fi
  done
  return 1
}
