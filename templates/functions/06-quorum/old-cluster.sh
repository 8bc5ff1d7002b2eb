# The old cluster can run without this host: behind a network partition, or when its servers boot again. Patroni may
# then promote a replica there, which this host's etcd data knows nothing about.

# Detects split brain. Probes the servers that are not among the given voting members of the restored cluster, waiting
# the given seconds for a connection. Prints `HOST serving` for each that has a leader, and so runs the old cluster, and
# `HOST unknown` for each that accepts connections but does not answer.
probe_old_cluster() {
  local voters="$1" seconds="$2"
  local host outsiders=''
  for host in "${SERVERS[@]}"; do
    if ! is_listed "${host}" "${voters}"; then outsiders+=" ${host}"; fi
  done
  query_each_in_parallel "${outsiders}" probe_server_outside_cluster "${seconds}"
}

probe_server_outside_cluster() {
  local seconds="$1" host="$2"
  local state voters
  state=$(probe_server "${host}" "${seconds}") || return
  if ! is_one_of "${state}" serving unknown; then return 0; fi
  voters=$(list_voting_members | cut -d ' ' -f 1) || return # the host may have joined just now
  if ! is_listed "${host}" "${voters}"; then echo "${host} ${state}"; fi
}

# Prints the servers that run the old cluster, separated by spaces.
list_old_cluster_hosts() { probe_old_cluster "$1" "$2" | sed -n 's/ serving$//p' | paste -sd ' '; }
