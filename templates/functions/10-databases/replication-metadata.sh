# Each Spock node has its own replication sets, subscriptions and sequences. This replication metadata is lost if the
# node's disk is lost. Every backup of the Control Plane therefore saves that metadata in etcd, so that a rebuilt node
# can be compared with the node that it replaces.

# Queries each node's primary for the node's replication sets, subscriptions and sequences. Prints {NODE: METADATA},
# where METADATA has the fields of SQL_REPLICATION_METADATA, and the primary's id as `instance`. A node whose primary
# does not answer is left out.
get_node_replication_metadata() {
  local database="$1" database_file="$2"
  local name instances
  name=$(jq -r .spec.database_name "${database_file}") || return
  instances=$(jq -r '.instances[]?.id' "${database_file}") || return
  ask_instances 30 "${database}" "${name}" "${instances}" node_metadata "${SQL_REPLICATION_METADATA}" \
    | jq -c 'INDEX(to_entries[] | (.value.node_metadata | values) + {instance: .key}; .node)'
}

# Prints each node's replication sets, subscriptions and sequences as the last backup of the Control Plane saved them.
# The result is {NODE: METADATA}, or {} if nothing has been saved.
get_saved_node_metadata() {
  local database="$1"
  get_etcd_value "plan-recovery/baselines/${database}" | base64 -d | gzip -cdf | jq -sc 'add // {}'
}

# Reads each node's replication metadata from standard input, and saves it in etcd, so that a rebuilt node can later be
# checked against it. It is compressed so that it fits into one etcd request, even for thousands of tables.
store_node_metadata_in_etcd() {
  local database="$1"
  local value
  value=$(gzip -cn | base64 -w 0) || return
  # Change: etcdctl put plan-recovery/baselines/${database}
  run etcdctl_timed put "plan-recovery/baselines/${database}" <<<"${value}"
}

# Reads the nodes' current replication metadata, and adds the metadata that the last backup saved. Prints {metadata,
# saved_metadata, rebuilt}. The argument `rebuilt` must name any node that was restored from pgBackRest. Such a node
# keeps its Postgres system identifier, and so would otherwise look like a surviving node.
add_saved_metadata() {
  local database="$1" rebuilt="${2:-}"
  { cat && get_saved_node_metadata "${database}" </dev/null; } \
    | jq -nc --arg rebuilt "${rebuilt}" '{metadata: input, saved_metadata: input, $rebuilt}'
}
