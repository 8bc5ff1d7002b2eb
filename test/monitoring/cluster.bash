# shellcheck shell=bash disable=SC2154,SC2312  # WORK_DIR and TOOLS come from triage.sh
# Three real etcd members with the Control Plane's certificates, and fakes of docker and systemctl.
# Source it only in private network and mount namespaces.

data='/data/pgedge/control-plane'
pids=()

get_data_dir() { if (($1 == 1)); then echo "${data}"; else echo "${WORK_DIR}/data-$1"; fi; }

issue_certificate() {
  local path="$1" name="$2" days="${3:-400}"
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "${path}.key" -subj "/CN=${name}" \
    | openssl x509 -req -CA "${WORK_DIR}/ca.crt" -CAkey "${WORK_DIR}/ca.key" -CAcreateserial -days "${days}" -out "${path}.crt" \
      -extfile <(printf '%s\n' 'extendedKeyUsage=serverAuth,clientAuth' \
        'subjectAltName=IP:192.168.104.1,IP:192.168.104.2,IP:192.168.104.3')
} 2>/dev/null

start_member() {
  local number="$1" url="https://192.168.104.$1" directory prefix
  local -a tls=()
  directory=$(get_data_dir "${number}")
  for prefix in --peer- --; do
    tls+=("${prefix}trusted-ca-file" "${directory}/certificates/ca.crt" "${prefix}client-cert-auth"
      "${prefix}cert-file" "${directory}/certificates/etcd-server.crt" "${prefix}key-file" "${directory}/certificates/etcd-server.key")
  done
  etcd --name "host-${number}" --data-dir "${directory}/etcd" --log-level error --snapshot-count 5 "${tls[@]}" \
    --listen-client-urls "${url}:2379" --advertise-client-urls "${url}:2379" \
    --listen-peer-urls "${url}:2380" --initial-advertise-peer-urls "${url}:2380" \
    --initial-cluster 'host-1=https://192.168.104.1:2380,host-2=https://192.168.104.2:2380,host-3=https://192.168.104.3:2380' \
    "${@:2}" >"${WORK_DIR}/etcd-${number}.log" 2>&1 &
  pids[number]="$!"
  disown "$!"
}

kill_member() {
  kill -KILL "${pids[$1]}"
  retry test ! -d "/proc/${pids[$1]}"
}

retry() {
  for _ in {1..200}; do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.3
  done
  echo "Bail out! timed out: $*"
  exit 1
}

responds_with() {
  local endpoint="$1" text="$2"
  curl -s --noproxy '*' --http1.1 -m 5 --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" \
    "https://192.168.104.${endpoint}" | grep "${text}"
}

wait_for_leader() { for member in "$@"; do retry responds_with "${member}:2379/health" true; done; }
wait_for_no_leader() { retry responds_with 1:2379/health 'NO LEADER'; }

set_swarm() {
  local state="$1" is_manager="$2"
  jq -n --arg root "${WORK_DIR}" --arg state "${state}" --argjson is_manager "${is_manager}" '{DockerRootDir: $root, Swarm:
    {LocalNodeState: $state, ControlAvailable: $is_manager, RemoteManagers: [{Addr: $ARGS.positional[]}]}}' \
    --args "${@:3}" >"${WORK_DIR}/info"
}

set_api_port() {
  echo "[{\"Mounts\":[{\"Source\":\"${data}\"}],\"Config\":{\"Env\":[\"PGEDGE_HTTP__PORT=$1\",\"${2:-A=1}\"]}}]" >"${WORK_DIR}/inspect"
}

install_fakes() {
  install /dev/stdin "${WORK_DIR}/bin/docker" <<'END'
#!/usr/bin/env bash
cd "${0%/bin/*}"
[[ ! -e hangs ]] || exec sleep 60
[[ ! -e delay || "$1" != info ]] || sleep "$(<delay)"
case "$*" in
  info* | inspect*) cat "$1" ;;
  ps*--all*) echo container ;;
  ps*) [[ ! -e running ]] || echo container ;;
  'node ls'*) [[ -e leader ]] ;;
  'service ls'*) [[ -e leader ]] && printf '%s 1/1\n' control-plane_host-1 other ;;
  *) exit 1 ;;
esac
END
  install /dev/stdin "${WORK_DIR}/bin/systemctl" <<'END'
#!/usr/bin/env bash
case "$*" in
  *MainPID*) echo 7 ;;
  *LoadState*) echo loaded ;;
esac
END
  set_swarm active true
  set_api_port 3000
  touch "${WORK_DIR}"/{leader,running}
}

create_cluster() {
  local number directory
  ip link set lo up
  ip link add name lan type bridge && ip link set lan up
  mkdir -p /data "${WORK_DIR}/bin"
  mount -t tmpfs tmpfs /data && mount -t tmpfs tmpfs /dev/shm || exit
  ln -s "${TOOLS}"/etcd* "${WORK_DIR}/bin/"
  PATH="${WORK_DIR}/bin:${PATH}"
  install_fakes
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "${WORK_DIR}/ca.key" \
    -out "${WORK_DIR}/ca.crt" -days 400 -subj /CN=ca 2>/dev/null
  for number in 1 2 3; do
    ip address add "192.168.104.${number}/24" dev lan
    directory=$(get_data_dir "${number}")
    install -D "${WORK_DIR}/ca.crt" "${directory}/certificates/ca.crt"
    issue_certificate "${directory}/certificates/etcd-server" "host-${number}"
    issue_certificate "${directory}/certificates/etcd-user" "host-host-${number}"
    echo "{\"etcd_username\": \"host-host-${number}\", \"etcd_password\": \"secret\"}" >"${directory}/generated.config.json"
    start_member "${number}"
  done
  export ETCDCTL_CACERT="${data}/certificates/ca.crt" ETCDCTL_CERT="${data}/certificates/etcd-user.crt" \
    ETCDCTL_KEY="${data}/certificates/etcd-user.key" ETCDCTL_ENDPOINTS='https://192.168.104.1:2379'
  wait_for_leader 1 2 3
  ca=$(openssl x509 -in "${WORK_DIR}/ca.crt" -outform der | sha256sum | cut -d ' ' -f 1)
  retry etcdctl put /token "PGEDGE-${ca}-1"
  revision=$(etcdctl get -w json /token | jq .header.revision)
}

# Packs a snapshot as a minimal backup/1 archive.
write_archive() (
  local snapshot="$1" archive="$2"
  cd "$(mktemp -d -p "${WORK_DIR}")" || exit
  cp -- "${snapshot}" snapshot.db
  cp -- "${data}/generated.config.json" .
  sha256sum generated.config.json snapshot.db | jq -Rn --arg ca "${ca}" --argjson revision "${revision}" '{format: "backup/1",
    cluster: "acme", host: "host-1", created: (now | floor), $revision, keys: 1, storageVersion: "3.6.0", $ca,
    files: [inputs | {(.[66:]): .[:64]}] | add}' >manifest.json
  sha256sum manifest.json >manifest.sha256
  tar -cf "${archive}" manifest.json manifest.sha256 generated.config.json snapshot.db
)
