# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2312  # machine.sh sets tools, work and data
# Three real etcd members with TLS and authentication, set up as the Control Plane does it. Needs its own namespaces.
export PATH="${tools}:${PATH}" LC_ALL=C
export ETCDCTL_COMMAND_TIMEOUT=60s ETCDCTL_DIAL_TIMEOUT=20s
docker_state="${work}/docker"
initial_cluster='host-1=https://192.168.104.1:2380,host-2=https://192.168.104.2:2380,host-3=https://192.168.104.3:2380'
pids=()

# issue_certificate PATH COMMON_NAME [OPENSSL_OPTION...]
issue_certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
    -keyout "$1.key" -out "$1.crt" -subj "/CN=$2" "${@:3}" 2>/dev/null
}

start_member() {
  local number="$1"
  local directory="${work}/hosts/host ${number}" url="https://192.168.104.${number}"
  etcd --name "host-${number}" --data-dir "${directory}/etcd" --log-level warn --snapshot-count 20 --bcrypt-cost 4 \
    --heartbeat-interval 300 --election-timeout 3000 --quota-backend-bytes 8589934592 \
    --{listen,advertise}-client-urls="${url}:2379" --{listen,initial-advertise}-peer-urls="${url}:2380" \
    --initial-cluster "${initial_cluster}" --peer-client-cert-auth \
    --{,peer-}trusted-ca-file="${work}/ca.crt" --{,peer-}cert-file="${directory}/certificates/etcd-server.crt" \
    --{,peer-}key-file="${directory}/certificates/etcd-server.key" >"${work}/etcd-${number}.log" 2>&1 &
  pids[number]="$!"
  disown
  if ((number == 1)); then echo "${pids[1]}" >"${docker_state}/pid"; fi
}

kill_members() {
  local number
  for number in "$@"; do kill -KILL "${pids[number]}"; done
  for number in "$@"; do retry test ! -d "/proc/${pids[number]}"; done
}

# Runs etcdctl as host-1, against member number MEMBER or else its own.
ctl() {
  ETCDCTL_USER='host-host-1:secret-1' etcdctl --cacert "${work}/ca.crt" \
    --cert "${data}/certificates/etcd-user.crt" --key "${data}/certificates/etcd-user.key" \
    --endpoints "https://192.168.104.${MEMBER:-1}:2379" "$@"
}

# Succeeds once the member answers on its peer port, which needs no leader.
is_member_up() {
  local number="$1"
  curl -sf --http1.1 --noproxy '*' --max-time 5 --cacert "${work}/ca.crt" --cert "${data}/certificates/etcd-user.crt" \
    --key "${data}/certificates/etcd-user.key" "https://192.168.104.${number}:2380/members"
}

retry() {
  local deadline=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS >= deadline)); then
      echo "Bail out! timed out waiting for: $*"
      exit 1
    fi
    sleep 0.2
  done
}

# Serves the two API lists that a rehearsal reads, and sets api_pid.
start_api() {
  mkdir -p "${work}/api/v1"
  echo '{"hosts":[{"id":"host-1"},{"id":"host-2"},{"id":"host-3"}]}' >"${work}/api/v1/hosts"
  echo '{"databases":[{"id":"db1"}]}' >"${work}/api/v1/databases"
  python3 -m http.server --bind 192.168.104.1 --directory "${work}/api" 3000 >/dev/null 2>&1 &
  api_pid="$!"
  retry curl -sf --noproxy '*' http://192.168.104.1:3000/v1/hosts
}

create_machine() {
  ip link set lo up
  ip link add name lan type bridge
  ip link set lan up
  mkdir "${work}/hosts"
  mount -t tmpfs tmpfs "${work}/hosts"
  mount -t tmpfs tmpfs /dev/shm
  mkdir -p "${data}/instances/db1" "${work}/tools" "${docker_state}/swarm/certificates"
  echo 'Postgres data' >"${data}/instances/db1/base"
  echo 'services: {}' >"${work}/stack.yaml"
  echo '-----BEGIN EC PRIVATE KEY-----' >"${docker_state}/swarm/certificates/swarm-node.key"
  echo '{}' >"${docker_state}/swarm/docker-state.json"
  ln -s "${tools}"/* "${work}/tools/"
  install test/etcd/docker "${work}/tools/docker"
}

create_member() {
  local number="$1"
  local directory="${work}/hosts/host ${number}" name
  ip address add "192.168.104.${number}/24" dev lan
  mkdir -p "${directory}/certificates"
  cp -- "${work}/ca.crt" "${directory}/certificates/"
  for name in server user; do
    # All members share one machine, so a peer may connect from any of its addresses.
    issue_certificate "${directory}/certificates/etcd-${name}" "host-host-${number}" \
      -CA "${work}/ca.crt" -CAkey "${work}/ca.key" \
      -addext 'subjectAltName=IP:192.168.104.1,IP:192.168.104.2,IP:192.168.104.3,IP:127.0.0.1'
  done
  printf '{"etcd_mode":"server","etcd_username":"host-host-%s","etcd_password":"secret-%s"}' "${number}" "${number}" \
    >"${directory}/generated.config.json"
  echo 1 >"${docker_state}/scale.control-plane_host-${number}"
  start_member "${number}"
}

# The Control Plane's keys are below the etcd_key_root `tenant`.
create_cluster() {
  local number key fingerprint
  issue_certificate "${work}/ca" ca
  for number in 1 2 3; do create_member "${number}"; done
  retry ctl endpoint health --cluster
  fingerprint=$(openssl x509 -in "${work}/ca.crt" -outform der | sha256sum)
  {
    ctl user add root --no-password
    ctl user add host-host-1:secret-1
    ctl user grant-role root root
    ctl user grant-role host-host-1 root
    ctl auth enable
    ctl put /tenant/root_ca "{\"join_token\":\"PGEDGE-${fingerprint%% *}-0123\"}"
    for key in hosts/host-{1,2,3} databases/db1; do ctl put "/tenant/${key}" '{}'; done
    for key in {1..30}; do ctl put "/known/${key}" "value ${key}"; done
  } >"${work}/output" 2>&1
}
