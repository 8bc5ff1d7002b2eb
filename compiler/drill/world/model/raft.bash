# shellcheck shell=bash
# Simulates the membership, elections and replication of the etcd clusters.

# Adds a voting member that has started. Its ID has only 15 hex digits, like one in 16 real IDs.
add_member() {
  local cluster="$1" host="$2" number peer client
  next_number number members/.number
  take_url peer "${host}" peer
  take_url client "${host}" client
  printf 'e9e05c52164%04x|started|%s|%s|%s|false\n' "${number}" "${host}" "${peer}" "${client}" \
    >>"${STATE_DIR}/members/${cluster}"
}

# Sets VOTERS to the cluster's voters, and RUNNING to those that take part in it now.
count_voters() {
  local cluster="$1" member learner CLUSTER
  VOTERS=() RUNNING=()
  while IFS='|' read -r _ _ member _ _ learner; do
    if [[ "${learner}" == true ]]; then continue; fi
    VOTERS+=("${member}")
    cluster_of "${member}"
    if [[ "${CLUSTER}" == "${cluster}" ]] && runs_etcd "${member}" && ! is_stalled "${member}"; then
      RUNNING+=("${member}")
    fi
  done <"${STATE_DIR}/members/${cluster}"
}

# Runs whenever a member starts or stops: a cluster has a leader exactly while most of its voters run.
elect() {
  local cluster="$1" host state=serving current CLUSTER
  local -a VOTERS RUNNING
  count_voters "${cluster}"
  if ((2 * ${#RUNNING[@]} <= ${#VOTERS[@]})); then
    for host in "${VOTERS[@]}"; do
      cluster_of "${host}"
      if [[ "${CLUSTER}" == "${cluster}" ]] && is "host/${host}/cp" serving intact; then
        put "host/${host}/cp" noquorum
      fi
    done
    return 0
  fi
  if [[ "${cluster}" == old ]]; then state=intact; fi
  for host in "${RUNNING[@]}"; do put "host/${host}/cp" "${state}"; done
  replicate "${RUNNING[@]}"
  check_single_cluster "${cluster}"
  # If the old cluster forms again beside the restored one, the restored cluster remains the current one, because
  # joining hosts contact the recovery host.
  take current current old
  if ! has_leader "${current}"; then current="${cluster}"; fi
  if [[ "${cluster}" == old ]]; then make_current "${current}"; else make_current "${cluster}"; fi
  for host in "${HOSTS[@]}"; do
    if is "host/${host}/cp" failing; then start_control_plane "${host}"; fi
  done
}

check_single_cluster() {
  local cluster="$1" other
  for other in "${STATE_DIR}"/members/*; do
    other="${other##*/}"
    if [[ "${other}" != "${cluster}" ]] && has_leader "${other}"; then
      violation "split brain: clusters ${cluster} and ${other} both accept writes"
    fi
  done
}

# Makes the API list this cluster's hosts. It always lists those of the cluster that most recently had a leader.
make_current() {
  local cluster="$1" previous host mode
  take previous current old
  if [[ "${previous}" == "${cluster}" ]]; then return 0; fi
  put current "${cluster}"
  next_number _ cluster-changes
  if [[ "${previous}" == old ]]; then return 0; fi
  for host in "${HOSTS[@]}"; do
    take mode "host/${host}/mode"
    if [[ -e "${STATE_DIR}/users/${cluster}/host-${host}" ]]; then put "record/${host}" "${mode}"; fi
  done
}

# Brings these members up to the highest revision among them.
replicate() {
  local host revision=0 writes='' DATA
  for host in "$@"; do
    data_of "${host}"
    if read_db "${DATA}/etcd/member/snap/db" && ((DB[revision] > revision)); then
      revision="${DB[revision]}" writes="${DB[writes]}"
    fi
  done
  for host in "$@"; do
    data_of "${host}"
    if read_db "${DATA}/etcd/member/snap/db" && ((DB[revision] < revision)); then
      make_db "${DATA}/etcd/member/snap/db" "${DB[cluster]}" "${revision}" "${writes}"
    fi
  done
}

# A client writes to every cluster that has a leader. WORLD/acknowledged lists the writes:
# NUMBER CLUSTER REVISION HOLDER...
write_to_clusters() {
  local cluster number
  commit_row
  for cluster in "${STATE_DIR}"/members/*; do
    cluster="${cluster##*/}"
    has_leader "${cluster}" || continue
    count_voters "${cluster}"
    data_of "${RUNNING[0]}"
    read_db "${DATA}/etcd/member/snap/db"
    next_number number write-number
    make_db "${DATA}/etcd/member/snap/db" "${cluster}" "$((DB[revision] + 1))" "${DB[writes]} ${number}"
    printf '%s\n' "${number} ${cluster} $((DB[revision] + 1)) ${RUNNING[*]}" >>"${WORLD}/acknowledged"
    if [[ "${cluster}" == old ]]; then remember_patroni_keys "$((DB[revision] + 1))"; fi
    replicate "${RUNNING[@]}"
  done
}

# Succeeds if etcd would add the host as a learner, and sets JOIN_ERROR otherwise.
can_add_member() {
  local cluster="$1" host="$2" own_peer peer learner
  take_url own_peer "${host}" peer
  JOIN_ERROR=''
  count_voters "${cluster}"
  if ((${#RUNNING[@]} < ${#VOTERS[@]})); then JOIN_ERROR='unhealthy cluster'; fi
  while IFS='|' read -r _ _ _ peer _ learner; do
    if [[ "${learner}" == true ]]; then JOIN_ERROR='too many learner members in cluster'; fi
    if [[ "${peer}" == "${own_peer}" ]]; then
      JOIN_ERROR='Peer URLs already exists'
      break
    fi
  done <"${STATE_DIR}/members/${cluster}"
  [[ -z "${JOIN_ERROR}" ]]
}

join_as_voter() {
  local cluster="$1" host="$2"
  add_member "${cluster}" "${host}"
  give_etcd "${host}" "${cluster}" 1
  if [[ -e "${STATE_DIR}/moves" ]]; then put "host/${host}/rejoined" yes; fi
  put "host/${host}/cluster" "${cluster}"
  put "host/${host}/cp" stuck
  elect "${cluster}"
}

# Freezes the host's Control Plane for SECONDS, as a hung disk does.
stall_member() {
  local host="$1" seconds="$2"
  runs_etcd "${host}" || return 0
  put "host/${host}/mute" yes
  put "host/${host}/seen" "${CLOCK}"
  event "${seconds}" resume "${host}"
  cluster_of "${host}"
  elect "${CLUSTER}"
}

resume_member() {
  local host="$1"
  put "host/${host}/mute" no
  cluster_of "${host}"
  elect "${CLUSTER}"
}
