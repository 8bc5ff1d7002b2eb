# shellcheck shell=bash
# Simulates `etcdutl snapshot status` and `etcdutl snapshot restore`.

is_mutation() {
  [[ "$*" == 'snapshot restore'* && "$*" != *'--data-dir /dev/shm/'* ]]
}

fail_with() {
  printf 'Error: %s\n' "$1" >&2
  exit 1
}

respond() {
  local version
  case "$1 ${2:-}" in
    'version ')
      take version version-etcdutl 3.6.8
      printf 'etcdutl version: %s\nAPI version: 3.6\n' "${version}"
      ;;
    'snapshot status' | 'snapshot restore')
      parse_options "${@:3}"
      "snapshot_$2"
      ;;
    *) unsupported "$*" ;;
  esac
}

parse_options() {
  declare -gA FLAG=()
  while (($# > 0)); do
    case "$1" in
      --) ;;
      -w | --write-out) FLAG['--write-out']="$2" && shift ;;
      --write-out=*) FLAG['--write-out']="${1#*=}" ;;
      --data-dir | --name | --initial-cluster | --initial-advertise-peer-urls | --initial-cluster-token | \
        --bump-revision) FLAG["$1"]="$2" && shift ;;
      --mark-compacted | --skip-hash-check) FLAG["$1"]=yes ;;
      -*) unsupported "$1" ;;
      *) FILE="$1" ;;
    esac
    shift
  done
}

snapshot_status() {
  [[ "${FLAG['--write-out']:-}" == json ]] || unsupported 'snapshot status without JSON'
  load cluster
  data_of "${WORLD_HOST}"
  read_db "${FILE}" || fail_with 'invalid database'
  # The real etcdutl blocks on the database file of a running member, because that member has locked it.
  if [[ "${FILE}" -ef "${DATA}/etcd/member/snap/db" ]] && runs_etcd "${WORLD_HOST}" \
    || ! flock --shared --nonblock 0 <"${FILE}"; then
    load faults
    hang
  fi
  printf '{"hash":3408827246,"revision":%s,"totalKey":%s,"totalSize":2048,"version":"%s"}\n' \
    "${DB[revision]}" "${DB[keys]}" "${DB[version]}"
}

snapshot_restore() {
  local directory="${FLAG['--data-dir']}" token="${FLAG['--initial-cluster-token']:-etcd-cluster}" sum cluster key
  load_model
  if [[ "${FLAG['--bump-revision']:+yes}" != "${FLAG['--mark-compacted']:-}" ]]; then
    fail_with '--mark-compacted required if --revision-bump > 0'
  fi
  [[ ! -e "${directory}" ]] || fail_with "data-dir \"${directory}\" not empty or could not be read"
  mkdir -p "${directory}/member/snap"
  [[ -n "${FLAG['--skip-hash-check']:-}" ]] || verify_checksum
  read_db "${FILE}" || fail_with 'invalid database'
  if [[ "${MARK}" != M ]]; then # a copy in memory, which is only read
    make_etcd_directory "${directory}" "${DB[cluster]}" "${DB[revision]}"
    return 0
  fi

  # As in etcd, the cluster's id follows from the peer URL and the token.
  sum=$(printf '%s' "${FLAG['--initial-advertise-peer-urls']:-}${token}" | sha1sum)
  sum=$(hex_bytes <<<"${sum:0:16}" | sha1sum)
  cluster="c${sum:0:16}"
  if grep -qxF "${cluster}" /dev/null "${STATE_DIR}"/host/*/cluster; then
    violation "two restores with the cluster token ${token}: their members would talk to each other"
  fi
  printf '%u\n' "0x${sum:0:16}" >"${STATE_DIR}/cluster-number-${cluster}"
  make_etcd_directory "${directory}" "${cluster}" "$((DB[revision] + ${FLAG['--bump-revision']:-0}))" "${DB[writes]}"
  : >"${STATE_DIR}/members/${cluster}"
  add_member "${cluster}" "${WORLD_HOST}"
  for key in users recovered keys; do
    if [[ -e "${STATE_DIR}/${key}/${DB[cluster]}" ]]; then cp -aT -- "${STATE_DIR}/${key}/"{"${DB[cluster]}","${cluster}"}; fi
  done
  if [[ "${DB[cluster]}" == old && -d "${STATE_DIR}/patroni-keys/${DB[revision]}" ]]; then
    rm -f -- "${STATE_DIR}/keys/${cluster}"/%patroni%*
    cp -- "${STATE_DIR}/patroni-keys/${DB[revision]}"/* "${STATE_DIR}/keys/${cluster}"
  fi
  printf '{"level":"info","msg":"restored snapshot"}\n' >&2
}

verify_checksum() {
  local size
  size=$(stat -L -c %s -- "${FILE}")
  ((size % 512 == 32)) || fail_with 'snapshot missing hash but --skip-hash-check=false'
  head -c -32 -- "${FILE}" | sha256sum | hex_bytes | cmp -s -- - "${FILE}" 0 "$((size - 32))" \
    || fail_with 'expected sha256 differs from the one that was computed'
}
