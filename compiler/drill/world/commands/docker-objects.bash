# shellcheck shell=bash
# Simulates the output of docker inspect. Each describe_* function sets the variable JSON.

# take_json_list VARIABLE FILE turns the lines of a state file into the items of a JSON list.
take_json_list() {
  local line items=''
  while IFS= read -r line; do items+="${items:+,}\"${line//\"/\\\"}\""; done <"${STATE_DIR}/$2"
  printf -v "$1" '%s' "${items}"
}

describe_node() {
  local node="$1" host status role availability mark manager='' reachability=unreachable
  if [[ "${node}" == self ]]; then take node "host/${WORLD_HOST}/node"; fi
  take node "host/${node}/node" "${node}"
  require_object node "${node}"
  take host "node/${node}/hostname"
  take status "node/${node}/status"
  take availability "node/${node}/availability" active
  take mark "node/${node}/mark"
  take role "node/${node}/role"
  take ADDRESS "node/${node}/address"
  take_swarm_address "${host}" "${ADDRESS}"
  if [[ "${status}" == ready ]]; then reachability=reachable; fi
  if [[ "${role}" == manager ]]; then
    manager=",\"ManagerStatus\":{\"Reachability\":\"${reachability}\",\"Addr\":\"${MANAGER_ADDRESS}\"}"
  fi
  take role "node/${node}/desired-role" "${role}"
  printf -v JSON '{"ID":"%s","Spec":{"Labels":{%s},"Role":"%s","Availability":"%s"},
    "Description":{"Hostname":"%s"},"Status":{"State":"%s","Addr":"%s"}%s}' \
    "${node}" "${mark:+\"plan.recovery\":\"${mark}\"}" "${role}" "${availability}" "${host}" "${status}" "${ADDRESS}" "${manager}"
}

describe_service() {
  local service="$1" host data source image scale delay env constraints key value labels='' mounts condition attempts action forced
  require_object service "${service}"
  take host "service/${service}/host"
  take data "host/${host}/data"
  take source "host/${host}/mounted" "${data}"
  take image image
  take image "service/${service}/image" "${image}"
  take scale "service/${service}/scale"
  take forced "service/${service}/task-forced" 0
  take condition "service/${service}/restart-condition" any
  take attempts "service/${service}/restart-max-attempts" 0
  take action "service/${service}/update-failure-action" pause
  take delay "service/${service}/delay"
  if [[ "${delay}" == *ns ]]; then delay="${delay%ns}"; else delay=$((${delay%s} * 1000000000)); fi
  take_json_list env "service/${service}/env"
  take_json_list constraints "service/${service}/constraint"
  while IFS='=' read -r key value; do
    labels+="${labels:+,}\"${key}\":\"${value//\"/\\\"}\""
  done <"${STATE_DIR}/service/${service}/labels"
  printf -v mounts ',{"Type":"bind","Source":"%s","Target":"%s"}' "${source}" "${data}" /var/run/docker.sock{,}
  while IFS='|' read -r key value; do
    mounts+=",{\"Type\":\"bind\",\"Source\":\"${value}\",\"Target\":\"${key}\"}"
  done <"${STATE_DIR}/service/${service}/mounts"
  printf -v JSON '{"ID":"%s","Version":{"Index":11},"Spec":{"Name":"%s","Labels":{%s},"TaskTemplate":{"ForceUpdate":%s,
    "ContainerSpec":{"Image":"%s","Args":["run"],"Env":[%s],"Mounts":[%s]},"Networks":[{"Target":"host"}],
    "RestartPolicy":{"Condition":"%s","Delay":%s,"MaxAttempts":%s},"Placement":{"Constraints":[%s]}},
    "UpdateConfig":{"FailureAction":"%s"},"Mode":{"Replicated":{"Replicas":%s}}}}' \
    "${service}"{,} "${labels}" "${forced}" "${image}" "${env}" "${mounts#,}" "${condition}" "${delay}" "${attempts}" \
    "${constraints}" "${action}" "${scale}"
}

describe_object() {
  if [[ "$1" == c0ffee* ]]; then describe_container "$1"; else describe_task "$1"; fi
}

describe_container() {
  local container="$1" data source port key_root image name target mounts
  take name "host/${WORLD_HOST}/former-name" "${WORLD_HOST}"
  take data "host/${WORLD_HOST}/data"
  take source "host/${WORLD_HOST}/mounted" "${data}"
  take port "host/${WORLD_HOST}/api-port"
  take port "host/${WORLD_HOST}/really-port" "${port}"
  take key_root key-root
  take image image
  printf -v mounts ',{"Type":"bind","Source":"%s","Destination":"%s"}' /var/run/docker.sock{,} "${source}" "${data}"
  take target "host/${WORLD_HOST}/container-mount"
  mounts+="${target:+,{\"Type\":\"bind\",\"Source\":\"${target#*|}\",\"Destination\":\"${target%%|*}\"\}}"
  printf -v JSON '{"Id":"%s","Path":"/pgedge-control-plane","State":{"Status":"running","Running":true},
    "Config":{"Hostname":"%s","Image":"%s","Env":["PGEDGE_HOST_ID=%s","PGEDGE_DATA_DIR=%s","PGEDGE_HTTP__PORT=%s"%s]},
    "Mounts":[%s]}' \
    "${container}" "${name}" "${image}" "${WORLD_HOST}" "${data}" "${port}" "${key_root:+,\"PGEDGE_ETCD_KEY_ROOT=${key_root}\"}" \
    "${mounts#,}"
}

describe_task() {
  local wanted="$1" service task created state host node desired=running
  for service in "${STATE_DIR}"/service/*; do
    read -r task created <"${service}/task"
    [[ "${task}" == "${wanted}" ]] || continue
    service="${service##*/}"
    take state "service/${service}/task-state"
    take host "service/${service}/host"
    take node "host/${host}/node"
    if is "service/${service}/scale" 0; then desired=shutdown; fi
    printf -v JSON '{"ID":"%s","CreatedAt":"%(%FT%T)T.123456789Z","ServiceID":"%s","NodeID":"%s",
      "DesiredState":"%s","Status":{"State":"%s"}}' "${task}" "${created}" "${service}" "${node}" "${desired}" "${state}"
    return 0
  done
  require_object object "${wanted}"
}
