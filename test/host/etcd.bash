# shellcheck shell=bash
# Real etcd members with TLS, set up as the Control Plane does it. Member N is host-N at 192.168.104.N. The caller sets
# DATA to the data directory of host-1, and may put etcd flags for all members into ETCD_FLAGS.
export PATH="${ETCD_TOOLS}:${PATH}"
THREE_MEMBERS='host-1=https://192.168.104.1:2380,host-2=https://192.168.104.2:2380,host-3=https://192.168.104.3:2380'
ETCD_LOGIN='host-host-1:secret-1'
MEMBER_PIDS=()

# Ends the test if the command has not succeeded within two minutes.
retry() {
  local deadline=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS >= deadline)); then
      echo "Bail out! timed out waiting for: $*"
      exit 1
    fi
    sleep 0.1
  done
}

get_data_dir() {
  local number="$1"
  if ((number == 1)); then echo "${DATA}"; else echo "${WORK}/hosts/host ${number}"; fi
}

# All members share one machine, so a peer may connect from any of its addresses.
issue_certificate() {
  local path="$1" name="$2" days="${3:-400}"
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "${path}.key" -subj "/CN=${name}" \
    | openssl x509 -req -CA "${WORK}/ca.crt" -CAkey "${WORK}/ca.key" -CAcreateserial -days "${days}" -out "${path}.crt" \
      -extfile <(printf '%s\n' 'extendedKeyUsage=serverAuth,clientAuth' \
        'subjectAltName=IP:192.168.104.1,IP:192.168.104.2,IP:192.168.104.3,IP:127.0.0.1')
} 2>/dev/null

# Fills a directory with the certificates of a new cluster.
create_certificates() {
  local directory="$1"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 400 -subj /CN=ca \
    -keyout "${WORK}/ca.key" -out "${WORK}/ca.crt" 2>/dev/null
  install -D -m 644 "${WORK}/ca.crt" "${directory}/ca.crt"
  issue_certificate "${directory}/etcd-server" host-1
  issue_certificate "${directory}/etcd-user" host-host-1
}

# The members and `ctl` use the originals in WORK/certificates, so that a test may damage those of host-1.
create_data_dir() {
  create_certificates "${WORK}/certificates"
  mkdir -p "${DATA}"
  cp -a "${WORK}/certificates" "${DATA}/"
  echo '{"etcd_mode": "server", "etcd_username": "host-host-1", "etcd_password": "secret-1"}' \
    >"${DATA}/generated.config.json"
}

# Starts a member, with further etcd flags and the certificates in CERTIFICATES, if that is set.
start_member() {
  local number="$1" tls="${CERTIFICATES:-${WORK}/certificates}"
  local url="https://192.168.104.${number}"
  etcd --name "host-${number}" --data-dir "$(get_data_dir "${number}")/etcd" --log-level warn --bcrypt-cost 4 \
    --quota-backend-bytes 8589934592 --peer-client-cert-auth \
    --{listen,advertise}-client-urls="${url}:2379" --{listen,initial-advertise}-peer-urls="${url}:2380" \
    --{,peer-}trusted-ca-file="${tls}/ca.crt" --{,peer-}cert-file="${tls}/etcd-server.crt" \
    --{,peer-}key-file="${tls}/etcd-server.key" "${ETCD_FLAGS[@]}" "${@:2}" >"${WORK}/etcd-${number}.log" 2>&1 3>&- &
  MEMBER_PIDS[number]="$!"
  disown "$!"
  if ((number == 1)); then echo "$!" >"${WORK}/swarm/pid"; fi
}

kill_members() {
  local number
  for number in "$@"; do kill -KILL "${MEMBER_PIDS[number]}" 2>/dev/null || true; done
  for number in "$@"; do retry test ! -d "/proc/${MEMBER_PIDS[number]}"; done
}

# Runs etcdctl as host-1, against member number MEMBER or else its own.
ctl() {
  local tls="${CERTIFICATES:-${WORK}/certificates}"
  ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT="${ETCDCTL_COMMAND_TIMEOUT:-60s}" \
    etcdctl ${ETCD_LOGIN:+--user "${ETCD_LOGIN}"} --endpoints "https://192.168.104.${MEMBER:-1}:2379" \
    --cacert "${tls}/ca.crt" --cert "${tls}/etcd-user.crt" --key "${tls}/etcd-user.key" "$@"
}

# Takes the end of a URL, such as 2:2380/members. The peer port answers even without a leader.
responds_with() {
  local endpoint="$1" text="$2" tls="${WORK}/certificates"
  curl -s --noproxy '*' --http1.1 --max-time 5 --cacert "${tls}/ca.crt" --cert "${tls}/etcd-user.crt" \
    --key "${tls}/etcd-user.key" "https://192.168.104.${endpoint}" | grep "${text}"
}

wait_for_leader() {
  local number
  for number in "$@"; do retry responds_with "${number}:2379/health" true; done
}

# etcd writes its database file up to 100 ms after it has acknowledged a write, and the scripts read that file.
wait_for_text_in_database_file() {
  local text="$1"
  retry grep -qaF -- "${text}" "${DATA}/etcd/member/snap/db"
}

start_three_members() {
  local number
  ip link set lo up
  ip link add name lan type bridge
  ip link set lan up
  ETCD_FLAGS+=(--initial-cluster "${THREE_MEMBERS}")
  for number in 1 2 3; do
    ip address add "192.168.104.${number}/24" dev lan
    start_member "${number}"
  done
  wait_for_leader 1 2 3
}

enable_authentication() {
  ctl user add root --no-password
  ctl user grant-role root root
  ctl user add host-host-1:secret-1
  ctl user grant-role host-host-1 root
  ctl auth enable
}

get_ca_fingerprint() { openssl x509 -in "${WORK}/certificates/ca.crt" -outform der | sha256sum | cut -d ' ' -f 1; }
