# Adds the database nodes to the report of triage.sh.

# Prints a report with the field `nodes`. Those come from etcd if a server has a leader and lets this host log in, and
# otherwise from the Patronis on this host.
add_database_nodes() {
  local evidence="$1"
  local fields leader silent records='' nodes
  fields=$(jq -r '.verdict.state as $state | .hosts | to_entries
    | "\(map(select($state != "split" and .value.etcd == "leader"))[0].key // "-") \(map(select(.value.apiPort == "unreachable").key) | join(","))"' \
    <<<"${evidence}")
  read -r leader silent <<<"${fields}"
  if [[ "${leader}" != '-' && -n "${ETCDCTL_USER}" ]]; then records=$(read_records_from_server "${leader}") || records=''; fi
  if [[ -n "${records}" ]]; then
    nodes=$(list_nodes "${records}" "${silent}")
  else
    nodes=$(list_local_nodes "${DATA_DIR}")
  fi
  jq '.nodes = input' <<<"${evidence} ${nodes}"
}

# Prints the result of read_etcd_database_state on a server, or fails without a message.
read_records_from_server() (
  local server="$1"
  local row id client_url endpoint="${ETCDCTL_ENDPOINTS:-}"
  for row in "${ENDPOINTS[@]}"; do
    read -r id _ _ _ _ client_url _ <<<"${row}"
    if [[ "${id}" == "${server}" ]]; then endpoint="${client_url}"; fi
  done
  ETCDCTL_ENDPOINTS="${endpoint}" read_etcd_database_state 2>/dev/null 3>&2
)
