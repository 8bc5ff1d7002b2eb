# shellcheck shell=bash
# shellcheck disable=SC2154,SC2312  # the caller sets WORK and ETCD_TOOLS
# A host-1 for the backup tests: a real one-member etcd with TLS and authentication, a static API and a fake Docker.
# Everything is below WORK. It needs a network namespace of its own.
DATA="${WORK}/control plane"
BACKUPS="${DATA}/plan-recovery/snapshots"
FIXTURES=$(realpath -- "${BASH_SOURCE[0]%/*}")
export BACKUPS PATH="${ETCD_TOOLS}:${PATH}"

# Compiles the three-server example, changed by a jq filter, to WORK/NAME.
compile_bundle() {
  local name="$1" filter="$2"
  jq --arg work "${WORK}" --arg data "${DATA}" '.recovery.tools.directory = "\($work)/tools"
    | .swarm.dockerSocket = "\($work)/docker.sock" | .hosts[].dataDirectory = $data | '"${filter}" \
    generated/three-servers-two-lost/inventory.json >"${WORK}/${name}.json"
  test/tools/tsx compiler/cli.ts compile "${WORK}/${name}.json" --out "${WORK}/${name}" --no-lint >/dev/null
}

create_certificates() (
  local directory="$1" name
  local -a request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 900)
  mkdir -p "${directory}" && cd "${directory}" || exit
  "${request[@]}" -subj /CN=ca -keyout ca.key -out ca.crt
  for name in etcd-server etcd-user; do
    "${request[@]}" -subj /CN=host-host-1 -CA ca.crt -CAkey ca.key -keyout "${name}.key" -out "${name}.crt" \
      -addext subjectAltName=IP:192.168.104.1,IP:127.0.0.1
  done
  rm ca.key
) 2>/dev/null

ctl() {
  ETCDCTL_USER=host-host-1:secret-1 etcdctl --endpoints https://192.168.104.1:2379 --dial-timeout 30s \
    --command-timeout 10m --cacert "${WORK}/certificates/ca.crt" --cert "${WORK}/certificates/etcd-user.crt" \
    --key "${WORK}/certificates/etcd-user.key" "$@"
}

wait_for_url() {
  local deadline=$((SECONDS + 60))
  until curl -sf --noproxy '*' --max-time 5 -o /dev/null "$@"; do
    ((SECONDS < deadline)) || return
    sleep 0.05
  done
}

# shellcheck disable=SC2120  # the arguments are optional flags for etcd
start_etcd() {
  local tls="${WORK}/certificates" url='https://192.168.104.1'
  etcd --name host-1 --data-dir "${DATA}/etcd" --bcrypt-cost 4 --heartbeat-interval 10 --election-timeout 100 \
    --quota-backend-bytes 8589934592 --max-request-bytes 10485760 \
    --{listen,advertise}-client-urls="${url}:2379" --{listen,initial-advertise}-peer-urls="${url}:2380" \
    --{,peer-}trusted-ca-file="${tls}/ca.crt" --{,peer-}cert-file="${tls}/etcd-server.crt" \
    --{,peer-}key-file="${tls}/etcd-server.key" "$@" >"${WORK}/etcd.log" 2>&1 3>&- &
  ETCD_PID="$!"
  wait_for_url --cacert "${tls}/ca.crt" --cert "${tls}/etcd-user.crt" --key "${tls}/etcd-user.key" "${url}:2379/health"
}

start_control_plane() {
  # /v1/databases/db1/tasks is the file v1/databases.db1.tasks.
  python3 -c 'import http.server as web, sys
class Api(web.SimpleHTTPRequestHandler):
    def translate_path(self, path): return sys.argv[1] + path.split("?")[0][4:].replace("/", ".")
web.HTTPServer(("192.168.104.1", 3000), Api).serve_forever()' "${WORK}/api/v1/" >/dev/null 2>&1 3>&- &
  API_PID="$!"
  jq -n --arg data "${DATA}" '[{Mounts: [{Source: $data, Destination: $data}],
    Config: {Image: "control-plane:v0.10.0", Env: []}}]' >"${WORK}/swarm/container.json"
  start_etcd "$@"
  wait_for_url http://192.168.104.1:3000/v1/hosts
}

stop_control_plane() {
  [[ -n "${ETCD_PID:-}" ]] || return 0
  kill -KILL "${ETCD_PID}" "${API_PID}" || true
  wait "${ETCD_PID}" "${API_PID}" || true
  ETCD_PID=''
  rm -f "${WORK}/swarm/container.json"
} 2>/dev/null

reset_fakes() {
  rm -rf "${WORK:?}"/{tools,swarm,api}
  mkdir -p "${WORK}"/{tools,swarm/certificates,api/v1}
  ln -s "${ETCD_TOOLS}"/etcd* "${FIXTURES}"/{docker,ssh} "${WORK}/tools/"
  ln -s "$(type -P node)" "${WORK}/swarm/"
  echo control-plane:v0.10.0 >"${WORK}/swarm/images"
  cp "${FIXTURES}/services.json" "${WORK}/swarm/"
  echo '{}' | tee "${WORK}/swarm/info.json" >"${WORK}/swarm/docker-state.json"
  echo manager >"${WORK}/swarm/role"
  echo 'EC PRIVATE KEY' >"${WORK}/swarm/certificates/swarm-node.key"
  echo '{"version": "v0.10.0"}' >"${WORK}/api/v1/version"
  echo '{"hosts": [{"id": "host-1", "cohort": {"member_id": "node1"}}]}' >"${WORK}/api/v1/hosts"
  echo '{"id": "db1", "spec": {"nodes": []}, "instances": [{"host_id": "host-1"}, {"host_id": "host-2"}]}' \
    >"${WORK}/api/v1/databases.db1"
  echo '{"databases": [{"id": "db1"}]}' >"${WORK}/api/v1/databases"
}

# Leaves the Control Plane running, at revision 4.
create_host() {
  local fingerprint
  ip link set lo up
  ip address add 192.168.104.1/32 dev lo
  reset_fakes
  create_certificates "${WORK}/certificates"
  mkdir -p "${DATA}"
  cp -a "${WORK}/certificates" "${DATA}/"
  echo '{"etcd_mode": "server", "etcd_username": "host-host-1", "etcd_password": "secret-1"}' \
    >"${DATA}/generated.config.json"
  start_control_plane "$@"
  fingerprint=$(openssl x509 -in "${WORK}/certificates/ca.crt" -outform der | sha256sum)
  {
    ctl user add root --no-password
    ctl user grant-role root root
    ctl user add host-host-1:secret-1
    ctl user grant-role host-host-1 root
    ctl auth enable
    ctl put /root_ca "PGEDGE-${fingerprint%% *}-0123"
    ctl put /hosts/host-1 '{}'
    ctl put /databases/db1 'known value'
  } >"${WORK}/setup.log" 2>&1
}

# Prints a field of a record in plan-recovery/.
get_record() {
  local record="$1" field="$2"
  sed -n "s/^${field} //p" "${DATA}/plan-recovery/${record}"
}
