# shellcheck shell=bash
# Simulates an etcd that a script starts: a process that locks its database until it is killed. The file
# WORLD/processes/PID records its data directory and its client URLs.

is_mutation() {
  [[ "$1" != --version && "$*" != '--data-dir /dev/shm/'* ]] # running on a copy in memory changes nothing
}

fatal() {
  printf '{"level":"fatal","msg":"discovery failed","error":"%s"}\n' "$1"
  exit 1
}

respond() {
  local directory='' urls='' force=no version url count
  while (($# > 0)); do
    case "$1" in
      --version)
        take version version-etcd 3.6.8
        printf 'etcd Version: %s\nGit SHA: Not provided\nGo Version: go1.24\n' "${version}"
        return 0
        ;;
      --data-dir) directory="$2" && shift ;;
      --listen-client-urls) urls="$2" && shift ;;
      --force-new-cluster) force=yes ;;
      --peer-client-cert-auth) ;;
      --name | --advertise-client-urls | --listen-peer-urls | --quota-backend-bytes | --max-txn-ops | \
        --max-request-bytes | --heartbeat-interval | --election-timeout) shift ;;
      --auth-token)
        [[ "$2" =~ priv-key=([^,]+) && -s "${BASH_REMATCH[1]}" ]] || fatal 'auth: invalid auth options'
        shift
        ;;
      --trusted-ca-file | --cert-file | --key-file | --peer-trusted-ca-file | --peer-cert-file | --peer-key-file)
        [[ -s "$2" ]] || fatal "open $2: no such file or directory"
        shift
        ;;
      *) unsupported "$1" ;;
    esac
    shift
  done
  load cluster
  set -f
  for url in ${urls//,/ }; do require_bindable "${url#*://}"; done
  set +f
  if [[ "${directory}" != /* ]]; then directory="${PWD}/${directory}"; fi
  open_database "${directory}"
  take count uncommitted
  if [[ "${force}" == yes && -n "${count}" && "${directory}" == */plan-recovery/* ]]; then
    printf '{"level":"warn","msg":"discarding uncommitted WAL entries","number-of-discarded-entries":%s}\n' "${count}"
  fi
  if [[ "${urls}" == *0.0.0.0* ]]; then
    load_model
    run_patroni "${DB[cluster]}"
  fi
  printf '{"level":"info","msg":"ready to serve client requests"}\n'
  printf '%s\n' "${directory}" "${urls}" >"${WORLD}/processes/$$"
  exec "${WORLD_SUITE}/holders/sleep" 3600
}

require_bindable() {
  local authority="$1" address="${1%:*}"
  [[ "${address}" =~ ^([0-9.]+|\[.*\]|localhost)$ ]] || fatal "expected IP in URL for binding (${authority})"
  if [[ "${address}" == 0.0.0.0 || "${address}" == '[::]' ]]; then address=127.0.0.1; fi
  connect "${address}:${authority##*:}"
  if [[ "${AT}" != "${WORLD_HOST}" ]] || is "host/${AT}/public-address" "${address}"; then
    fatal "listen tcp ${authority}: bind: cannot assign requested address"
  fi
  [[ "${LISTENER}" == closed ]] || fatal "listen tcp ${authority}: bind: address already in use"
}

open_database() {
  local directory="$1" lock
  local -a logs=("${directory}"/member/wal/*.wal)
  if ((${#logs[@]} == 0)); then
    violation "etcd started on ${directory} without a write-ahead log, which creates an empty cluster"
    exit 1
  fi
  if ! read_db "${directory}/member/snap/db"; then
    printf 'panic: freepages: failed to get all reachable pages (page 7: multiple references)\n'
    exit 2
  fi
  exec {lock}<"${directory}/member/snap/db"
  flock --nonblock "${lock}" || fatal 'the database is locked by another process'
}
