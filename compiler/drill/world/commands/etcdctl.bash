# shellcheck shell=bash
# Simulates etcdctl, connected either to a Control Plane's etcd or to an etcd that the script has started.

is_mutation() {
  if [[ "$*" == *' txn -w json' ]]; then return 1; fi # it only reads
  [[ " $* " =~ \ (snapshot\ save|member\ remove|put|del|defrag|alarm\ disarm)\  ]] \
    || [[ " $* " =~ \ (txn|user\ delete|grant-role|revoke-role)\  ]]
}

fail_with() {
  printf 'Error: %s\n' "$1" >&2
  exit 1
}

# Fails as the real etcdctl does: it retries until its deadline, and names the cause only in a warning.
exceed_deadline() {
  printf '{"level":"warn","msg":"retrying of unary invoker failed","error":"%s"}\n' "$1" >&2
  fail_with 'context deadline exceeded'
}

respond() {
  local text
  parse_options "$@"
  if [[ "${WORDS[0]}" == version ]]; then
    take text version-etcdctl 3.6.8
    printf 'etcdctl version: %s\nAPI version: 3.6\n' "${text}"
    return 0
  fi
  load cluster
  open_endpoint
  log_in
  case "${WORDS[*]:0:2}" in
    'member list') list_members ;;
    'member remove') remove_member "${WORDS[2]}" ;;
    'endpoint health')
      is alarms '' || fail_with 'unhealthy cluster'
      printf '%s is healthy: successfully committed proposal: took = 2.1ms\n' "${FLAG[endpoints]}"
      ;;
    'snapshot save')
      load model/data
      head -c 2048 -- "${DIRECTORY}/member/snap/db" >"${WORDS[2]}"
      append_checksum "${WORDS[2]}"
      printf 'Snapshot saved at %s\n' "${WORDS[2]}"
      ;;
    'alarm list') if ! is alarms ''; then cat -- "${STATE_DIR}/alarms"; fi ;;
    'alarm disarm') rm -f -- "${STATE_DIR}/alarms" ;;
    defrag) printf 'Finished defragmenting etcd member[%s]\n' "${FLAG[endpoints]}" ;;
    'get '* | 'put '* | 'del '* | txn)
      load commands/etcd-keys
      "${WORDS[0]}_key" "${WORDS[@]:1}"
      ;;
    'user delete') delete_user "${WORDS[2]}" ;;
    'user list') list_users ;;
    'user get')
      is "keys/${CLUSTER}/.deleted-${WORDS[2]}" '' || fail_with 'etcdserver: user name not found'
      if is "keys/${CLUSTER}/.revoked-${WORDS[2]}" ''; then printf '{"roles":["%s"]}\n' "${WORDS[2]}"; else echo '{}'; fi
      ;;
    'user revoke-role') put "keys/${CLUSTER}/.revoked-${WORDS[2]}" yes ;;
    'user grant-role') rm -f -- "${STATE_DIR}/keys/${CLUSTER}/.revoked-${WORDS[2]}" ;;
    *) unsupported "${WORDS[*]}" ;;
  esac
  if [[ "${MARK}" == M && "${LISTENER}" == client && -e "${STATE_DIR}/replicated" ]]; then
    load_model
    run_patroni
  fi
}

parse_options() {
  local variable
  WORDS=()
  declare -gA FLAG=([endpoints]="${ETCDCTL_ENDPOINTS:-127.0.0.1:2379}" [cacert]="${ETCDCTL_CACERT:-}"
    [cert]="${ETCDCTL_CERT:-}" [key]="${ETCDCTL_KEY:-}" ['write-out']=simple)
  while (($# > 0)); do
    if [[ "$1" == --*=* ]]; then set -- "${1%%=*}" "${1#*=}" "${@:2}"; fi
    case "$1" in
      --endpoints | --cacert | --cert | --key)
        variable="${1/--/etcdctl_}"
        if [[ -v "${variable^^}" ]]; then fail_with "conflicting environment variable ${variable^^} is shadowed by a flag"; fi
        FLAG["${1#--}"]="$2"
        shift
        ;;
      -w | --write-out) FLAG['write-out']="$2" && shift ;;
      --dial-timeout | --command-timeout) shift ;;
      --print-value-only | --keys-only | --prefix) FLAG["${1#--}"]=yes ;;
      --) ;;
      -*) unsupported "$1" ;;
      *) WORDS+=("$1") ;;
    esac
    shift
  done
}

# Sets DIRECTORY, DB and CLUSTER to those of the member that answers.
open_endpoint() {
  local file
  for file in "${FLAG[cacert]}" "${FLAG[cert]}" "${FLAG[key]}"; do
    [[ -s "${file}" ]] || fail_with "open ${file}: no such file or directory"
  done
  connect "${FLAG[endpoints]#*://}"
  case "${LISTENER}" in
    process) DIRECTORY="${PROCESS_DIR}" ;;
    client)
      if is_stalled "${AT}" || ! is "host/${AT}/cp" serving intact; then exceed_deadline 'rpc error: code = DeadlineExceeded'; fi
      data_of "${AT}"
      DIRECTORY="${DATA}/etcd"
      ;;
    *) exceed_deadline 'transport: Error while dialing: dial tcp: connect: connection refused' ;;
  esac
  check_tls "${FLAG[cacert]}" "${FLAG[cert]}" || exceed_deadline "${TLS_ERROR}"
  read_db "${DIRECTORY}/member/snap/db"
  if [[ "${LISTENER}" == process ]]; then CLUSTER="${DB[cluster]}"; else cluster_of "${AT}"; fi
}

log_in() {
  [[ -n "${ETCDCTL_USER:-}" ]] || fail_with 'etcdserver: user name is empty'
  is "users/${CLUSTER}/${ETCDCTL_USER%%:*}" "${ETCDCTL_PASSWORD:-${ETCDCTL_USER#*:}}" \
    || fail_with 'etcdserver: authentication failed, invalid user ID or password'
}

# A host's user is a file with its password. Every instance has a user, unless a file marks that user as deleted.
delete_user() {
  local user="$1"
  rm -f -- "${STATE_DIR}/keys/${CLUSTER}/.revoked-${user}" "${STATE_DIR}/users/${CLUSTER}/${user}"
  if [[ -e "${STATE_DIR}/instance/${user#instance-}" ]]; then put "keys/${CLUSTER}/.deleted-${user}" yes; fi
}

list_users() {
  local file
  for file in "${STATE_DIR}/users/${CLUSTER}"/*; do echo "${file##*/}"; done
  for file in "${STATE_DIR}"/instance/*; do
    if is "keys/${CLUSTER}/.deleted-instance-${file##*/}" ''; then echo "instance-${file##*/}"; fi
  done
}

list_members() {
  local id status name peer client learner
  [[ "${FLAG['write-out']}" == simple ]] || unsupported "member list as ${FLAG['write-out']}"
  while IFS='|' read -r id status name peer client learner; do
    if [[ "${DIRECTORY}" == */plan-recovery/* && "${name}" != "${WORLD_HOST}" ]]; then continue; fi
    if [[ "${status}" == unstarted ]]; then name='' client=''; fi
    printf '%16s, %s, %s, %s, %s, %s\n' "${id}" "${status}" "${name}" "${peer}" "${client}" "${learner}"
  done <"${STATE_DIR}/members/${CLUSTER}"
}

remove_member() {
  local id="$1" voter file="${STATE_DIR}/members/${CLUSTER}"
  grep -q "^${id}|" "${file}" || fail_with 'etcdserver: member not found'
  voter=$(sed -n "s/^${id}|started|\([^|]*\)|.*|false\$/\1/p" "${file}")
  if [[ -n "${voter}" ]] && is "host/${voter}/cp" serving intact; then violation "a running voter was removed: ${id}"; fi
  sed -i "/^${id}|/d" "${file}"
  printf 'Member %16s removed from cluster\n' "${id}"
}
