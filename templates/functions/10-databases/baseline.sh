# Replication sets and sequences are not replicated: each Spock node has its own, and loses them with its disk. This
# per-node metadata is called the node's profile. Every backup of the Control Plane saves the profiles in etcd as the
# database's baseline, so that a rebuilt node can be compared with the node that it replaces.

# Prints {NODE: PROFILE} for each node whose primary answers, and adds that primary's id as `instance`. SQL_NODE_PROFILE
# describes the fields.
get_profiles() {
  local database="$1" database_file="$2"
  local name instances
  name=$(jq -r .spec.database_name "${database_file}") || return
  instances=$(jq -r '.instances[]?.id' "${database_file}") || return
  ask_instances 30 "${database}" "${name}" "${instances}" profile "${SQL_NODE_PROFILE}" \
    | jq -c 'INDEX(to_entries[] | (.value.profile | values) + {instance: .key}; .node)'
}

# Prints the baseline, which is {NODE: PROFILE} as of the last backup, or {} if there is none.
get_baseline() {
  local database="$1"
  get_record "plan-recovery/baselines/${database}" | base64 -d | gzip -cdf | jq -sc 'add // {}'
}

# Stores the baseline from standard input in etcd. The baseline is compressed so that it fits into one etcd request even
# if the database has thousands of tables.
save_baseline() {
  local database="$1"
  local value
  value=$(gzip -cn | base64 -w 0) || return
  # Change: etcdctl put plan-recovery/baselines/${database}
  run etcdctl_timed put "plan-recovery/baselines/${database}" <<<"${value}"
}

# Reads the current profiles, and prints them together with the baseline as {profiles, baseline, rebuilt}. A node that
# was restored from pgBackRest keeps its system identifier and so looks like a survivor. The caller therefore has to
# name such a node as rebuilt.
add_baseline() {
  local database="$1" rebuilt="${2:-}"
  { cat && get_baseline "${database}" </dev/null; } \
    | jq -nc --arg rebuilt "${rebuilt}" '{profiles: input, baseline: input, $rebuilt}'
}
