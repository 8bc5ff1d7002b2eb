# shellcheck shell=bash
# The host of test/host as the backup tests need it: one member, a service with a full specification, and a database.
DATA="${WORK}/control plane"
export BACKUPS="${DATA}/plan-recovery/snapshots"
FIXTURES=$(realpath -- "${BASH_SOURCE[0]%/*}")
# shellcheck source=test/host/host.bash
source "${FIXTURES}/../host/host.bash"

# The arguments are optional flags for etcd.
start_control_plane() {
  set_container "${DATA}"
  start_member 1 --heartbeat-interval 10 --election-timeout 100 --max-request-bytes 10485760 "$@"
  start_api
  wait_for_leader 1
}

stop_control_plane() {
  [[ -n "${MEMBER_PIDS[1]:-}" ]] || return 0
  stop_api
  kill_members 1
  MEMBER_PIDS=()
  rm -f "${WORK}"/swarm/{pid,container.json}
}

reset_fakes() {
  rm -rf "${WORK:?}"/{tools,swarm,api}
  create_fakes
  ln -s "${FIXTURES}/ssh" "${WORK}/tools/"
  ln -s "$(type -P node)" "${FIXTURES}/stack.js" "${WORK}/swarm/"
  echo control-plane:v0.10.0 >"${WORK}/swarm/images"
  cp "${FIXTURES}/services.json" "${WORK}/swarm/"
  echo '{"version": "v0.10.0"}' >"${WORK}/api/v1/version"
  echo '{"hosts": [{"id": "host-1", "cohort": {"member_id": "node1"}}]}' >"${WORK}/api/v1/hosts"
  echo '{"id": "db1", "spec": {"nodes": []}, "instances": [{"host_id": "host-1"}, {"host_id": "host-2"}]}' \
    >"${WORK}/api/v1/databases.db1"
}

# Leaves the Control Plane running, at revision 4.
create_host() {
  ip link set lo up
  ip address add 192.168.104.1/32 dev lo
  reset_fakes
  create_data_dir
  start_control_plane "$@"
  {
    enable_authentication
    ctl put /root_ca "PGEDGE-$(get_ca_fingerprint)-0123"
    ctl put /hosts/host-1 '{}'
    ctl put /databases/db1 'known value'
  } >"${WORK}/setup.log" 2>&1
  wait_for_text_in_database_file 'known value'
}

# Prints a field of a record in plan-recovery/.
get_etcd_value() {
  local record="$1" field="$2"
  sed -n "s/^${field} //p" "${DATA}/plan-recovery/${record}"
}
