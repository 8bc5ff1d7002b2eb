# Replication sets and sequences are not replicated: each Spock node has its own, and loses them with its disk. This
# per-node metadata is called the node's profile. Every backup of the Control Plane saves the profiles in etcd as the
# database's baseline, so that a rebuilt node can be compared with the node that it replaces.

# Queries each node's primary for the node's replication metadata (its "profile"), and prints {NODE: PROFILE}. A node
# whose primary does not answer is left out. Each profile has the fields of SQL_REPLICATION_METADATA, and the primary's id as
# `instance`.
get_node_replication_metadata() {
  local database="$1" database_file="$2"
  local name instances
  name=$(jq -r .spec.database_name "${database_file}") || return
  instances=$(jq -r '.instances[]?.id' "${database_file}") || return
  ask_instances 30 "${database}" "${name}" "${instances}" node_metadata "${SQL_REPLICATION_METADATA}" \
    | jq -c 'INDEX(to_entries[] | (.value.node_metadata | values) + {instance: .key}; .node)'
}

# Prints the baseline: each node's replication sets and sequences as they were saved at the last backup of the Control
# Plane. The result is {NODE: PROFILE}, or {} if nothing has been saved.
get_saved_node_metadata() {
  local database="$1"
  get_record "plan-recovery/baselines/${database}" | base64 -d | gzip -cdf | jq -sc 'add // {}'
}

# Reads each node's replication metadata from standard input, and stores it in etcd as the baseline against which a
# rebuilt node is later checked. The baseline is compressed so that it fits into one etcd request even if the database
# has thousands of tables.
store_node_metadata_in_etcd() {
  local database="$1"
  local value
  value=$(gzip -cn | base64 -w 0) || return
  # Change: etcdctl put plan-recovery/baselines/${database}
  run etcdctl_timed put "plan-recovery/baselines/${database}" <<<"${value}"
}

# Reads the nodes' current replication metadata (`profiles`), and adds the metadata that was saved at the last backup
# (`baseline`). Prints {profiles, baseline, rebuilt}. A node that was restored from pgBackRest keeps its system
# identifier, and so cannot be told from a node that survived. The caller must therefore pass the name of such a node as
# `rebuilt`.
add_saved_metadata() {
  local database="$1" rebuilt="${2:-}"
  { cat && get_saved_node_metadata "${database}" </dev/null; } \
    | jq -nc --arg rebuilt "${rebuilt}" '{metadata: input, saved_metadata: input, $rebuilt}'
}
