# Compares the nodes of a database with what they were. Replication sets and sequences belong to each node, and are lost
# with its disk, so every backup records them in etcd as the database's baseline.

# Prints {NODE: PROFILE} for each primary that answers, with its `instance`. See sql_node_profile.
get_profiles() {
  local database="$1" database_file="$2"
  local name instances sql
  name=$(jq -r .spec.database_name "${database_file}") || return
  instances=$(jq -r '.instances[]?.id' "${database_file}") || return
  sql=$(sql_node_profile) || return
  ask_instances 30 "${database}" "${name}" "${instances}" profile "${sql}" \
    | jq -c 'INDEX(to_entries[] | (.value.profile | values) + {instance: .key}; .node)'
}

# Prints {NODE: PROFILE} as of the last backup, or {}.
get_baseline() {
  local database="$1"
  get_record "plan-recovery/baselines/${database}" | base64 -d | gzip -cdf | jq -sc 'add // {}'
}

# Stores the baseline on standard input. Compressed, one with thousands of tables fits into an etcd request.
save_baseline() {
  local database="$1"
  local value
  value=$(gzip -cn | base64 -w 0) || return
  # Change: etcdctl put plan-recovery/baselines/${database}
  run etcdctl_timed put "plan-recovery/baselines/${database}" <<<"${value}"
}

# Reads profiles, and prints them with the baseline as {profiles, baseline, rebuilt}. A node that was restored from its
# own backups looks like an original one, so it has to be named as rebuilt.
add_baseline() {
  local database="$1" rebuilt="${2:-}"
  { cat && get_baseline "${database}" </dev/null; } \
    | jq -nc --arg rebuilt "${rebuilt}" '{profiles: input, baseline: input, $rebuilt}'
}
