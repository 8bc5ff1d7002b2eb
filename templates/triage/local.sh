# The probes of triage.sh on the local host. They print "KEY VALUE" lines, which facts.jq reads.

# Sets the variables that describe this host, and changes to its data directory.
load_local_host() {
  local row
  row=$(get_local_endpoint)
  read -r _ MODE SERVICE ADDRESS API_URL CLIENT_URL PEER_URL DATA_DIR <<<"${row}"
  cd -P -- "${DATA_DIR}" 2>/dev/null || cd -- "${SCRATCH}"
  load_credentials "${DATA_DIR}" || true # most probes need only the certificates
}

# Starts the background checks that read this host's data directory, and so need root.
start_data_probes() {
  start_probe recoveries collect_recoveries
  if [[ "${MODE}" == 'client' ]]; then return; fi
  start_probe data collect_data_files
  start_probe holds collect_blocked_promotions
  start_probe closed list_closed_nodes
  start_probe alarm collect_alarm
  if [[ -d certificates ]]; then start_check certificates 'the etcd certificates are valid' check_certificates; fi
  start_backup_checks
}

# Prints whether this host's Control Plane is running. The argument `field` is the key for that in the JSON report.
collect_service_state() {
  local field="$1"
  local state
  state=$(get_service_state)
  echo "state ${state}"
  printf 'evidence {"controlPlane": {"%s": "%s"}}\n' "${field}" "${state/stopped/gone}"
}

# Prints whether each given program, and each etcd tool that this host needs, is ok, missing or unusable.
collect_tools() {
  local name
  local -a etcd_tools=('etcdctl')
  if [[ "${MODE}" == 'server' ]]; then etcd_tools+=('etcd' 'etcdutl'); fi
  for name in "$@" "${etcd_tools[@]}"; do
    if ! type -P "${name}" >/dev/null; then
      echo "${name} missing"
    elif is_one_of "${name}" "${etcd_tools[@]}" && ! (require_etcd_tools "${name}") 3>/dev/null; then
      echo "${name} unusable"
    else
      echo "${name} ok"
    fi
  done
}

check_certificates() {
  local fingerprint name expiry
  if is_certificate certificates/ca.crt; then
    fingerprint=$(get_ca_fingerprint certificates/ca.crt)
    echo "fingerprint \"${fingerprint}\""
  fi
  for name in ca etcd-user etcd-server; do
    if expiry=$(get_earliest_expiry "certificates/${name}.crt"); then echo "${name} ${expiry}"; fi
  done
  require_valid_certificates certificates
  require_address_in_certificate certificates
}

# Describes the local etcd data from file metadata only, because a running etcd keeps its database file locked.
collect_data_files() {
  local database='etcd/member/snap/db' lock_status=0
  local -a logs=(etcd/member/wal/*.wal) raft_snapshots=(etcd/member/snap/*.snap)
  if [[ ! -f "${database}" ]]; then
    printf '%s\n' 'database absent' 'inUse false'
    return
  fi
  echo 'database file'
  flock --shared --nonblock --conflict-exit-code 75 "${database}" true || lock_status="$?"
  if ((lock_status == 0)); then echo 'inUse false'; elif ((lock_status == 75)); then echo 'inUse true'; fi
  date -u -r "${database}" '+lastWrite %FT%TZ'
  get_file_attributes 'databaseBytes %s' "${database}"
  if [[ "${logs[-1]}" =~ -([0-9a-f]{16})\.wal$ ]]; then # a WAL file's name ends with its first raft index
    echo "logFiles ${#logs[@]}"
    echo "raftIndexAtLeast $((16#${BASH_REMATCH[1]} > 0 ? 16#${BASH_REMATCH[1]} - 1 : 0))"
  fi
  if [[ "${raft_snapshots[-1]}" =~ ([0-9a-f]{16})-([0-9a-f]{16})\.snap$ ]]; then
    echo "snapTerm $((16#${BASH_REMATCH[1]}))"
    echo "snapIndex $((16#${BASH_REMATCH[2]}))"
  fi
  du -sb etcd/member/ | awk '{ print "bytes", $1 }'
}

# Prints the state of each recovery on this host, translated to the names that the JSON report uses.
collect_recoveries() {
  local directory state
  for directory in plan-recovery/*-[0-9]*; do
    state=$(get_recovery_state "${directory}")
    case "${state}" in
      none | quorum-intact) continue ;;
      rejoined) state='returned' ;;
      finished | superseded) state='closed' ;;
      rolling-back | rolled-back) state='undone' ;;
      *) ;;
    esac
    echo "${directory##*/} ${state}"
  done
}

# Trusted: it creates only an empty directory, where the operator has asked for one.
create_dir_for_etcd_copy() {
  local parent="$1"
  local resolved
  resolved=$(realpath -m -- "${parent}")
  if [[ "${parent}" != /* || "${resolved}/" == "${PWD}/"* ]] \
    || ! COPY_DIR=$(mktemp -d "${resolved}/plan-triage.XXXXXXXX" 2>/dev/null); then
    die 64 "cannot copy the data to ${parent}" "give --deep the absolute path of a writable directory outside ${DATA_DIR}"
  fi
}

# Reads the revision of a stopped member by starting etcd on a copy of its data. The member's write-ahead log may be
# ahead of its database file, so the revision is known only after etcd has replayed that log.
# Trusted: etcd runs on a copy of the data, and listens only on loopback.
check_stopped_etcd_on_copy() {
  local client_url='http://127.0.0.1:32379' peer_url='http://127.0.0.1:32380'
  local etcd_pid failure
  if [[ ! -f etcd/member/snap/db ]] || is_file_locked etcd/member/snap/db; then
    die 75 '--deep was skipped: the etcd data is in use or missing' 'use it only on a stopped member'
  fi
  if is_listening "${client_url}"; then die 75 "${client_url} is in use" 'wait for the other script to finish'; fi
  require_etcd_tools 'etcd'
  require_space_for_copy
  cp -aL --sparse=always -- etcd "${COPY_DIR}/etcd"
  etcd --name "${HOST}" --data-dir "${COPY_DIR}/etcd" --force-new-cluster --listen-client-urls "${client_url}" \
    --advertise-client-urls "${client_url}" --listen-peer-urls "${peer_url}" >"${COPY_DIR}/log" 2>&1 &
  etcd_pid="$!"
  disown "${etcd_pid}" # otherwise bash reports the killed etcd, which looks like a crash of this script
  until http_request 5 "${client_url}/metrics" | filter_metrics | grep -E '^(revision|keys|memberId) '; do
    if [[ ! -d "/proc/${etcd_pid}" ]]; then
      failure=$(get_etcd_fatal_error "${COPY_DIR}/log")
      require_etcd_error_about_data "${failure}"
      die 78 "etcd does not start on a copy of the data: ${failure:0:300}" \
        'recover on another server, or run bash recover.sh here: it lists the backups if the data is unusable'
    fi
    sleep 0.5
  done
  http_request 5 --include "${peer_url}/members" || true
  kill -KILL "${etcd_pid}"
}

require_space_for_copy() {
  local size free memory
  size=$(du -skL etcd | cut -f 1)
  free=$(get_free_space "${COPY_DIR}")
  memory=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
  if [[ "${COPY_DIR}" == /dev/shm/* ]] && ((memory < free)); then free="${memory}"; fi
  if ((free < size * 2 + 65536)); then
    die 75 "${COPY_DIR%/*} has $((free)) KiB free, too little to open a copy of ${size} KiB" \
      'name a directory on a larger disk: bash triage.sh --deep DIR'
  fi
}
