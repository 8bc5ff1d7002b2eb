# Prints a JSON array with an object for each database node: see jq_list_nodes. The argument `records` is the result of
# read_etcd_database_state. `silent_hosts` lists the hosts whose machines do not answer. Patroni's keys outlive such a
# host by 30 s, and a restore renews them.
list_nodes() {
  local records="$1" silent_hosts="$2"
  jq_list_nodes -c --arg silent "${silent_hosts}" --arg planned_retirements "${PLANNED_RETIREMENTS}" <<<"${records}"
}

# Like list_nodes, but without etcd, and so only for the nodes that have an instance on this host.
list_local_nodes() (
  local data_directory="$1"
  local instances
  if [[ -d "${data_directory}" ]]; then cd -- "${data_directory}"; fi
  instances=$(list_local_instances)
  if [[ -z "${instances}" ]]; then echo '[]' && return; fi
  query_each_in_parallel "${instances// /,}" describe_local_instance | jq_list_local_nodes -Rnc --arg host "${HOST}"
)

# Prints "NODE ANSWER" for an instance on this host. ANSWER is what its Patroni says, `{}` if that Patroni is not
# running, or nothing if it could not be asked. The argument is NODE,INSTANCE,PORT.
describe_local_instance() {
  local entry="$1"
  local scope instance port answer status=0 refused=7
  IFS=, read -r scope instance port <<<"${entry}"
  answer=$(request_local_patroni "${instance}" "http://127.0.0.1:${port}/patroni" 2>/dev/null) || status=$?
  if ((status == refused)); then answer='{}'; fi
  echo "${scope} ${answer//$'\n'/ }"
}
