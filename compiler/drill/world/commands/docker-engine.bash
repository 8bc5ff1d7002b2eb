# shellcheck shell=bash
# Simulates the Docker Engine API on its socket. The scripts use it for calls that the docker CLI cannot make safely.

serve_engine() {
  case "${METHOD} ${ROUTE}" in
    'POST /swarm/join') join_swarm ;;
    'POST /networks/create' | 'POST /services/create') create_object ;;
    'GET /distribution/'*) if is registry yes; then reply 200 '{}'; else reply 500 '{"message":"no such host"}'; fi ;;
    *) unsupported "engine ${METHOD} ${ROUTE}" ;;
  esac
}

join_swarm() {
  local remote own
  is "host/${WORLD_HOST}/swarm" inactive || reply 503 '{"message":"This node is already part of a swarm."}'
  take_json_string own /dev/stdin AdvertiseAddr <<<"${BODY}"
  if [[ -f "${STATE_DIR}/names/${own}" ]]; then
    reply 400 '{"message":"advertise address must be a non-zero IP address or network interface"}'
  fi
  take_json_string remote /dev/stdin RemoteAddrs <<<"${BODY}"
  connect "${remote}"
  if [[ "${LISTENER}" != swarm ]] || ! is "host/${AT}/swarm" manager; then
    reply 503 '{"message":"rpc error: code = Unavailable desc = connection error"}'
  fi
  [[ "${BODY}" =~ \"SWMTKN-1-world(manager|worker)-0s3cr3t\" ]] \
    || reply 400 '{"message":"rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster"}'
  add_node "${WORLD_HOST}" "${BASH_REMATCH[1]}"
  schedule_tasks
  reply 200 ''
}

create_object() {
  local name file
  is "host/${WORLD_HOST}/swarm" manager || reply 503 '{"message":"This node is not a swarm manager."}'
  take_json_string name /dev/stdin Name <<<"${BODY}"
  file="network/${name}"
  if [[ "${ROUTE}" == /services/create ]]; then file="database-service/${name#postgres-}"; fi
  [[ ! -e "${STATE_DIR}/${file}" ]] || reply 409 '{"message":"name conflicts with an existing object"}'
  if [[ "${BODY}" =~ node.id==([^\"]+) ]]; then put "${file}" "${BASH_REMATCH[1]}"; else put "${file}" overlay; fi
  reply 201 "{\"ID\":\"${name}\"}"
}
