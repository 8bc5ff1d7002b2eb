# The old cluster can run without this host: behind a network partition, or when its servers boot again. Patroni may
# then promote a replica there, and this host's etcd data would not show that promotion.

# Detects split brain, by probing the servers outside the restored cluster. The arguments are the restored cluster's
# voting members and a connection timeout. Prints `HOST serving` for a server that has a leader, and so runs the old
# cluster. Prints `HOST unknown` for a server that may have a leader.
probe_old_cluster() {
  local voters="$1" seconds="$2"
  local host state answers found outsiders=''
  for host in "${SERVERS[@]}"; do
    if ! is_listed "${host}" "${voters}"; then outsiders+=" ${host}"; fi
  done
  answers=$(query_each_in_parallel "${outsiders}" describe_server "${seconds}" | sed '/ unreachable$/d')
  if [[ -z "${answers}" ]]; then return 0; fi
  found=$(jq_find_old_cluster -Rnr --arg voters "${voters}" <<<"${answers}")
  if [[ -z "${found}" ]]; then return 0; fi
  voters=$(list_voting_members | cut -d ' ' -f 1) # a host may have joined just now
  while read -r host state; do
    if ! is_listed "${host}" "${voters}"; then echo "${host} ${state}"; fi
  done <<<"${found}"
}

# Reads the output of probe_old_cluster, and prints the servers that are in the given state, separated by spaces.
select_servers_in_state() {
  local state="$1"
  sed -n "s/ ${state}\$//p" | paste -sd ' '
}

# Prints the revision at which the restore plan takes this host's etcd data to be current, or nothing if it does not.
get_trusted_revision() { get_restore_plan_field .promotion.currentRevision; }

# Succeeds if the restore plan treats this host's etcd data as current, although the old cluster has gone on without it.
# The evidence is the file plan-recovery/leader-seen. It counts only until this host's revision has risen.
has_seen_old_cluster_leader() {
  local revision
  if [[ ! -e plan-recovery/leader-seen ]]; then return 1; fi
  revision=$(get_trusted_revision) || abort
  [[ -n "${revision}" ]] && ((revision <= $(<plan-recovery/leader-seen)))
}
