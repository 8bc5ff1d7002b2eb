# Reads what etcd stores about Postgres instances. Each node of a database is one Patroni cluster, or scope.

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die 75 "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD}}" 'run this script again in a minute'; }

# Prints the Control Plane's instances as a JSON array of {id, host, database, scope, created_at}.
get_instances() {
  local root values value
  root="${KEY_ROOT-$(retry_once get_key_root)}" || die_etcd_unreadable
  values=$(read_etcd get -w json --prefix "${root}/instances/" | jq -r '.kvs[]?.value') || return
  for value in ${values}; do base64 -d <<<"${value}" | gzip -cdf; done | jq -sc 'map({id: .instance_id,
    host: .host_id, database: .database_id, scope: "\(.database_id):\(.node_name)", created_at})'
}

# Prints all keys of these scripts. Every etcdctl logs in, which takes longer than any read. So a function that only reads
# may keep this in a local etcd_records, from which get_keys_below and get_record then answer.
read_records() { read_etcd get -w json --prefix plan-recovery/; }

# Prints the keys below a prefix as a JSON object. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  if [[ -n "${etcd_records:-}" && "${prefix}" == plan-recovery/* ]]; then
    echo "${etcd_records}"
  else
    read_etcd get -w json --prefix "${prefix}"
  fi | jq -c --arg prefix "${prefix}" '.kvs // [] | map((.key | @base64d | select(startswith($prefix))) as $key
    | {key: ($key | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))}) | from_entries'
}

# Prints the value of one of these scripts' keys, or nothing. Fails if etcd does not answer.
get_record() {
  local key="$1"
  if [[ -n "${etcd_records:-}" ]]; then
    jq -r --arg key "${key}" '.kvs[]? | select(.key == ($key | @base64)).value // "" | @base64d' <<<"${etcd_records}"
  else
    etcdctl_timed get --print-value-only "${key}"
  fi
}

# Prints a line of JSON for each node that has replicas or is held:
#   scope, database
#   leader      the name in Patroni's leader key, or null
#   timeline    the highest that Patroni knows of
#   position    the last WAL position that a primary published
#   is_paused, is_strictly_synchronous   Patroni's settings
#   synchronous   with synchronous_mode, the instances that have every acknowledged commit
#   instances   each with is_registered: its Patroni has a member key, and so can act on the leader key
get_replicated_nodes() {
  local instances keys hold
  hold=$(get_hold_name)
  instances=$(get_instances) || return
  keys=$(get_keys_below /patroni/) || return
  jq_list_replicated_nodes -nc --arg hold "${hold}" <<<"${instances} ${keys}"
}

# Prints the directory that holds an instance's pgdata/ on its host.
get_instance_directory() {
  local database="$1" instance="$2"
  get_database_resources "${database}" | jq -er --arg id "${instance}-data" '.["filesystem.dir"][$id].full_path'
}

get_hold_name() { echo plan-recovery-hold; }
