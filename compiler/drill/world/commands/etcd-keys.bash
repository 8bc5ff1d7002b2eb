# shellcheck shell=bash
# Simulates the keys in etcd. The Control Plane's keys are computed from the simulation's state. All other keys are
# stored as files in keys/CLUSTER.

# Sets KEY_FILE to the state file that stores a key which the scripts write.
find_key_file() {
  KEY_FILE="${STATE_DIR}/keys/${CLUSTER}/${1//\//%}"
  if [[ "$1" == plan-recovery ]]; then KEY_FILE="${STATE_DIR}/recovered/${CLUSTER}"; fi
}

# Sets KEYS to the names of the keys in etcd.
list_keys() {
  local root file id
  take root key-root
  root="${root:+/${root}}"
  KEYS=("${root}/root_ca")
  for file in "${STATE_DIR}"/{database,instance,record,"keys/${CLUSTER}"}/*; do
    id="${file##*/}" id="${id%.json}"
    case "${file#"${STATE_DIR}/"}" in
      database/*) KEYS+=("${root}"/{database_specs,databases,resource_state}/"${id}") ;;
      instance/*) KEYS+=("${root}/instances/${id%%-*}/${id}") ;;
      record/*) KEYS+=("${root}"/{hosts,host_statuses}/"${id}") ;;
      *) KEYS+=("${id//%//}") ;;
    esac
  done
  if [[ -e "${STATE_DIR}/recovered/${CLUSTER}" ]]; then KEYS+=(plan-recovery); fi
}

# Adds Patroni's member keys of the database nodes without a replica to KEYS. Patroni is simulated only for the node
# that has a replica, so these instances count as connected to etcd for as long as their data exists.
list_single_members() {
  local file host scope DATA
  for file in "${STATE_DIR}"/instance/*; do
    read -r host scope <"${file}"
    data_of "${host}"
    if [[ -d "${DATA}/instances/db-1" ]] && ! is replicated "${scope}"; then
      KEYS+=("/patroni/${scope}/members/${file##*/}")
    fi
  done
}

# Prints the value of a key. Like the real Control Plane, the simulation compresses large values.
print_value() {
  local key="$1" id="${1##*/}" data host scope
  local -a query=(jq -cj -L "${WORLD_HOME}/model")
  case "${key}" in
    */root_ca) jq -cjRs '{key_pem: @base64}' "${WORLD_SUITE}/ca/ca.key" ;;
    */hosts/*) printf '{"id":"%s"}' "${id}" ;;
    */host_statuses/*) printf '{"updated_at":"%(%FT%T)TZ"}' "$((CLOCK - 120))" ;;
    */instances/*)
      read -r host scope <"${STATE_DIR}/instance/${id}"
      printf '{"instance_id":"%s","host_id":"%s","database_id":"%s","node_name":"%s","created_at":"2026-11-01T08:00:10Z"}' \
        "${id}" "${host}" "${scope%:*}" "${scope#*:}"
      ;;
    */databases/*) "${query[@]}" '{database_id: .id, state}' "${STATE_DIR}/database/${id}.json" ;;
    */database_specs/*) "${query[@]}" 'include "database"; stored_spec' "${STATE_DIR}/database/${id}.json" ;;
    */resource_state/*)
      take data "host/${WORLD_HOST}/data"
      "${query[@]}" "include \"database\"; resource_state(\"${data}\")" "${STATE_DIR}/database/${id}.json" | gzip -n
      ;;
    *)
      find_key_file "${key}"
      if [[ -e "${KEY_FILE}" ]]; then
        printf '%s' "$(<"${KEY_FILE}")"
      elif [[ "${key}" == /patroni/*/members/* ]]; then
        printf '{"state":"running","role":"primary"}'
      else
        printf '{}'
      fi
      ;;
  esac
}

get_key() {
  local wanted="$1" key encoded value entries='' count=0
  if [[ ! -v KEYS ]]; then list_keys && list_single_members; fi
  for key in "${KEYS[@]}"; do
    [[ "${key}" == "${wanted}" || (-n "${FLAG[prefix]:-}" && "${key}" == "${wanted}"*) ]] || continue
    count=$((count + 1))
    if [[ "${FLAG['write-out']}" == simple ]]; then
      [[ -n "${FLAG['print-value-only']:-}" ]] || printf '%s\n' "${key}"
      [[ -n "${FLAG['keys-only']:-}" ]] || print_value "${key}"
      printf '\n'
    else
      encoded=$(printf '%s' "${key}" | base64 -w 0)
      value=$(print_value "${key}" | base64 -w 0)
      entries+="${entries:+,}{\"key\":\"${encoded}\",\"mod_revision\":12,\"value\":\"${value}\"}"
    fi
  done
  take_cluster_id "${CLUSTER}"
  case "${FLAG['write-out']}" in
    simple) ;;
    json)
      printf '{"header":{"cluster_id":%s,"revision":%s}%s}\n' "${CLUSTER_ID}" "${DB[revision]}" \
        "${entries:+,\"kvs\":[${entries}],\"count\":${count}}"
      ;;
    *) unsupported "get as ${FLAG['write-out']}" ;;
  esac
}

# shellcheck disable=SC2016 # a jq variable
put_key() {
  local key="$1" value="${2:-$(cat)}"
  if [[ "${key}" == */resource_state/* ]]; then
    : # it is only a view of the database
  elif [[ "${key}" == */databases/* ]]; then
    load_model
    edit_database "${key##*/}" --argjson stored "${value}" '.state = $stored.state'
  else
    find_key_file "${key}"
    printf '%s\n' "${value}" >"${KEY_FILE}"
  fi
  printf 'OK\n'
}

del_key() {
  if [[ "$1" == */hosts/* ]]; then
    load_model
    remove_host_record "${1##*/}"
  fi
  find_key_file "$1"
  rm -f -- "${KEY_FILE}" ${FLAG[prefix]:+"${KEY_FILE}"*}
}

# Simulates `etcdctl txn`. Its input has comparisons, an empty line, and the requests to run if all of them are true.
txn_key() {
  local comparison verb first second pattern='^value\("(.*)"\) = "(.*)"$'
  while read -r comparison && [[ -n "${comparison}" ]]; do
    [[ "${comparison}" =~ ${pattern} ]] || unsupported "${comparison}"
    is "keys/${CLUSTER}/${BASH_REMATCH[1]//\//%}" "${BASH_REMATCH[2]}" || return 0
  done
  if [[ "${FLAG['write-out']}" == json ]]; then
    get_ranges
    return
  fi
  while read -r verb first second && [[ -n "${verb}" ]]; do
    case "${verb} ${first}" in
      'put '*) put_key "${first}" "${second}" ;;
      'del --prefix') (FLAG[prefix]=yes && del_key "${second}") ;;
      'del '*) del_key "${first}" ;;
      *) unsupported "${verb} in a transaction" ;;
    esac
  done
  read -r _ || unsupported 'an incomplete transaction'
}

get_ranges() {
  local request separator=''
  printf '{"succeeded":true,"responses":['
  while read -r request && [[ -n "${request}" ]]; do
    [[ "${request}" == 'get '* ]] || unsupported "${request} in a transaction that reads"
    if [[ "${request}" == 'get --prefix '* ]]; then FLAG[prefix]=yes; else FLAG[prefix]=''; fi
    printf '%s{"Response":{"response_range":' "${separator}"
    get_key "${request##* }"
    printf '}}'
    separator=,
  done
  printf ']}\n'
}
