# Starts a standalone etcd on a data directory, and makes it etcdctl's endpoint. The size limits are those of the
# Control Plane's embedded etcd. The peer port listens only on loopback, so no member of the old cluster can connect.
# Returns 1 if etcd exits; get_etcd_fatal_error then says why.
# Changes for its caller: lets etcd write to the given directory.
start_temporary_etcd() {
  local log_file="$1" directory="$2" listen_url="$3" client_url="$4"
  local certificates="${ETCDCTL_CACERT%/*}" megabytes
  local -a arguments=(
    --data-dir "${directory}" --name "${HOST}" "${@:5}"
    --listen-client-urls "${listen_url}" --advertise-client-urls "${client_url}"
    --listen-peer-urls 'https://127.0.0.1:32380'
    --trusted-ca-file "${certificates}/ca.crt"
    --cert-file "${certificates}/etcd-server.crt" --key-file "${certificates}/etcd-server.key"
    --peer-client-cert-auth --peer-trusted-ca-file "${certificates}/ca.crt"
    --peer-cert-file "${certificates}/etcd-server.crt" --peer-key-file "${certificates}/etcd-server.key"
    --quota-backend-bytes 8589934592 --max-txn-ops 2048 --max-request-bytes 10485760
    --heartbeat-interval 20 --election-timeout 200
  )
  megabytes=$(du -sm -- "${directory}" | cut -f 1) || abort # a larger database needs a longer wait
  log_change "etcd ${arguments[*]}"
  etcd "${arguments[@]}" >"${log_file}" 2>&1 &
  ETCD_PID="$!"
  EXIT_HOOKS=(stop_temporary_etcd "${EXIT_HOOKS[@]}")
  export ETCDCTL_ENDPOINTS="${client_url}"
  wait_for "$((DEADLINE_ETCD + megabytes / 10))" "etcd, which logs to ${log_file}" \
    'check that log for the cause' 'ready|exited|denied' probe_temporary_etcd
  if [[ "${LAST_STATE}" == 'denied' ]]; then
    die 78 "the data in ${directory} does not accept the password in generated.config.json" \
      "use a backup archive of ${HOST}, which has both the data and its password: bash recover.sh --from FILE"
  fi
  [[ "${LAST_STATE}" == 'ready' ]]
}

# Prints the state of the temporary etcd: starting, ready, exited, or denied (it rejects the password).
probe_temporary_etcd() {
  local error
  if [[ ! -d "/proc/${ETCD_PID}" ]]; then
    echo exited
  elif ! is_listening "${ETCDCTL_ENDPOINTS}"; then
    echo starting
  elif error=$(etcdctl_within "$((DEADLINE_ETCD / 3 + 1))" get plan-recovery 2>&1); then
    echo ready
  elif is_login_denied "${error}"; then
    echo denied
  else
    debug "${error}"
    return 1
  fi
}

# Succeeds if an error from etcdctl means a wrong user or password. The text has to be matched, because etcdctl has no
# separate exit status for that.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# Prints the first fatal error in the log of the temporary etcd, if there is one.
get_etcd_fatal_error() {
  local log_file="$1"
  jq -nRr 'first(inputs | select(test("^(panic|fatal error): ")),
    (fromjson? | objects | select(.level | IN("panic", "fatal")) | "\(.msg): \(.error // "")"))' "${log_file}"
}

# Exits unless damaged data is what made the temporary etcd fail. Other causes, such as low memory, end the script.
require_etcd_error_about_data() {
  local failure="$1"
  local files='wal|snap|database|backend|bucket|raft|member|version'
  local damage='panic|fault address|crc|checksum|corrupt|marshal|eof|out of range'
  if [[ -z "${failure}" ]]; then
    die 75 'the temporary etcd exited without reporting an error' \
      'check the free memory, and dmesg for a process that was killed; then run this script again'
  elif is_out_of_resources_error "${failure}"; then
    die 75 "the temporary etcd lacks memory or another resource: ${failure}" \
      'check free -m, df and ulimit -a, then run this script again. This does not mean that the data is damaged'
  elif is_permission_or_io_error "${failure}" || [[ ! "${failure,,}" =~ ${files}|${damage} ]]; then
    die 75 "the temporary etcd failed: ${failure}" \
      'correct the cause, then run this script again. Only if the error is about damaged data, see damaged-data.md'
  fi
}

# Stops the temporary etcd with SIGKILL, because SIGTERM takes 7 s while watchers are connected. Killing etcd is safe,
# because it is built to survive crashes.
# Trusted: it signals only processes that this script has started.
stop_temporary_etcd() {
  if [[ -z "${ETCD_PID:-}" ]]; then return 0; fi
  kill -KILL "${ETCD_PID}" || true
  wait "${ETCD_PID}" || true
  ETCD_PID=''
} 2>/dev/null

# Exits if another process is using the ports that the temporary etcd needs.
require_free_loopback_ports() {
  local taken
  taken=$(get_listening_endpoints 3 127.0.0.1:32379 127.0.0.1:32380)
  if [[ -n "${taken}" ]]; then
    die 75 "the temporary etcd needs ${taken}, where another process is listening" \
      'stop that process (ss -ltnp lists it), then run this script again'
  fi
}

get_snapshot_revision() {
  local file="$1"
  local report
  report=$(with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot status -w json -- "${file}") || return
  jq -ne 'input.revision | numbers' <<<"${report}"
}

# Restores a snapshot as a new cluster whose only member is this host. A random cluster token makes the cluster ID
# differ from that of every earlier restore, even on a rebuilt machine.
# Changes for its caller: creates the given directory.
restore_snapshot() {
  local file="$1" directory="$2"
  local size cluster_token
  local -a options=("${@:3}")
  cluster_token="${PLAN}.$(openssl rand -hex 6)" || return
  size=$(get_file_size "${file}") || return
  # Skip the checksum test if the snapshot has already been verified. Also skip it for a raw copy of member/snap/db,
  # which has no checksum. A raw copy is recognized by its size, a multiple of 512 bytes.
  if ((size % 512 == 0)) || [[ -v IS_SNAPSHOT_VERIFIED ]]; then options=(--skip-hash-check "${options[@]}"); fi
  run with_timeout "${DEADLINE_TRANSFER}" etcdutl snapshot restore "${file}" --data-dir "${directory}" \
    --name "${HOST}" --initial-cluster "${HOST}=${PEER_URL}" --initial-advertise-peer-urls "${PEER_URL}" \
    --initial-cluster-token "${cluster_token}" "${options[@]}"
}
