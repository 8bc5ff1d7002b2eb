# The start guard keeps a lost host from starting with its old data after a recovery. The guard's script needs no file
# from the bundle, so the Control Plane can still start after the bundle is moved or deleted.
install_start_guard() {
  local script drop_in
  script=$(get_start_guard_script)
  drop_in=$(get_start_guard_drop_in)
  write_drop_in plan-start-guard.sh <<<"${script}"
  write_drop_in plan-start-guard.conf <<<"${drop_in}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
}

remove_start_guard() {
  remove_drop_in plan-start-guard.conf
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  remove_drop_in plan-start-guard.sh
}

# Prints the systemd drop-in that runs the start guard. It uses ExecStartPre, as a failed ExecCondition is not retried.
get_start_guard_drop_in() {
  local script="/etc/systemd/system/${SERVICE}.d/plan-start-guard.sh"
  printf '[Service]\nExecStartPre=/bin/bash %s\n' "${script}"
}

# Prints the standalone script that systemd runs as the start guard, before it starts the Control Plane.
get_start_guard_script() {
  local host
  local -a arguments=("${HOST}" "${DATA_DIR}")
  for host in "${SERVERS[@]}"; do
    if [[ "${host}" != "${HOST}" ]]; then arguments+=("${PEER_URL_OF["${host}"]}"); fi
  done
  echo '# Fails if the cluster was recovered without this host. Installed and removed by before/install-timer.sh.'
  declare -f check_start get_local_cluster_id has_recovered_without
  echo "check_start ${arguments[*]@Q}"
}

# The start guard's check, which systemd runs before the Control Plane. Fails only if another server shows that the
# cluster was recovered without this host. It passes if no server answers, as happens when the whole cluster boots.
check_start() {
  local host="$1" data_dir="$2"
  local cluster_id peer_url recovered
  if ! cd -- "${data_dir}" || ! cluster_id=$(get_local_cluster_id); then return 0; fi
  recovered=$(
    for peer_url in "${@:3}"; do
      if has_recovered_without "${peer_url}" "${host}" "${cluster_id}"; then echo "${peer_url}"; fi &
    done
    wait
  )
  if [[ -z "${recovered}" ]]; then return 0; fi
  echo "ERROR: refusing to start: the cluster at ${recovered//$'\n'/, } was recovered without ${host}"
  echo "Fix: run recover.sh from the recovery host's bundle here. If that peer has the old data, stop it instead"
  return 1
}

# Prints the cluster ID of this host's etcd data. No etcd tool reports that ID offline, so this decodes it from the WAL.
# Each WAL file starts with a protobuf record that has the member ID and the cluster ID, as base-128 varints.
get_local_cluster_id() {
  local header byte id=0 bits=0
  local varint='(( [89a-f].)* [0-7].)'
  local -a logs=(etcd/member/wal/*.wal)
  header=$(od -An -v -tx1 -w96 -N96 -- "${logs[0]}" 2>/dev/null) || return
  if [[ ! "${header}" =~ ' 08 01 10'${varint}' 1a '..' 08'${varint}' 10'${varint} ]]; then return 1; fi
  for byte in ${BASH_REMATCH[5]}; do
    id=$((id | (16#${byte} & 127) << bits))
    bits=$((bits + 7))
  done
  printf '%x\n' "${id}"
}

# Asks another server whether the cluster was recovered without this host. Succeeds if both of these are true:
# - That server has the same CA but another cluster ID. So one of the two hosts is in a restored cluster.
# - Its member list lacks this host. So its cluster is the restored one, because the old cluster lists every server.
# Even a removed host can read that list, because the request needs neither quorum nor a password.
has_recovered_without() {
  local peer_url="$1" host="$2" cluster_id="$3"
  local response
  # Wait only 1 s for a dead name server, because the usual 5 s would exceed the connection timeout.
  response=$(RES_OPTIONS='timeout:1' curl -q -sf --globoff --noproxy '*' --connect-timeout 2.5 --max-time 8 --http1.1 --include \
    --cacert certificates/ca.crt --cert certificates/etcd-user.crt --key certificates/etcd-user.key \
    "${peer_url}/members") || return
  if [[ ! "${response,,}" =~ x-etcd-cluster-id:\ ([0-9a-f]+) ]]; then return 1; fi
  [[ "${BASH_REMATCH[1]}" != "${cluster_id}" && "${response}" != *"\"name\":\"${host}\""* ]]
}
