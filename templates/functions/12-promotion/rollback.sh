# Keeps a rollback from promoting a stale instance.
#
# A rollback puts back the original etcd data, which names the primaries from before the recovery. If a replica has been
# promoted since, Patroni could promote the old primary and discard the newer commits.
# A hold would prevent that, but cannot be written yet, because the original etcd has no quorum. So if a node's primary
# may have changed, the rollback stops all of that node's instances except the current primary. Once the old cluster is
# running, the node is held, and those instances are started again.

# Sets OUTDATED to the instances that a rollback must stop, as lines of SCOPE INSTANCE HOST. If a node's primary may
# have changed since the restore, the list has all of that node's instances except the current primary.
select_instances_to_stop() {
  local current=''
  OUTDATED=''
  if ! has_recovery_file nodes; then return 0; fi
  if has_recovery_file outdated; then
    OUTDATED=$(<"${RUN_DIR}/outdated")
    return
  fi
  if has_started_restored_cluster; then
    if is_listening "${RECOVERY_ETCD}" && load_credentials "${DATA_DIR}"; then
      current=$(ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}" get_nodes_with_replicas 2>/dev/null 3>&2) || current=''
    fi
    OUTDATED=$(jq_list_outdated_instances -sr --slurpfile restored "${RUN_DIR}/nodes" <<<"${current}")
  fi
}

# Exits unless each possibly outdated instance can be stopped from here, or is confirmed as stopped with --stopped.
# Patroni could wrongly promote such an instance after the rollback.
require_stoppable_instances() {
  local scope instance host
  if [[ -z "${OUTDATED}" ]]; then return 0; fi
  while read -r scope instance host; do
    warn "${scope} may have a new primary, but the original etcd data could promote ${instance}, so that instance has to be stopped"
    if ! is_listed "${instance}" "${OPTIONS[--stopped]:-}"; then require_can_stop_instance "${instance}" "${host}"; fi
  done <<<"${OUTDATED}"
}

# Stops the instances in OUTDATED, which Patroni could wrongly promote after a rollback.
stop_outdated_instances() {
  local scope instance host
  run write_file "${RUN_DIR}/outdated" <<<"${OUTDATED}" # saved for a rerun, when the restored etcd is gone
  if [[ -z "${OUTDATED}" ]]; then return 0; fi
  run mkdir -p -- plan-recovery/stopped
  while read -r scope instance host; do
    write_promotion_hold_file "${scope}"
    run write_file "plan-recovery/stopped/${instance}" <<<"${scope} ${host}"
    if ! is_listed "${instance}" "${OPTIONS[--stopped]:-}"; then stop_instance "${instance}" </dev/null; fi
  done <<<"${OUTDATED}"
}

# Deletes this host's list of held nodes (the files in plan-recovery/holds/), because a rollback discards the holds in
# etcd. A node's file stays if the rollback has stopped one of its instances, because that node will be held again.
delete_obsolete_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if has_any_file plan-recovery/stopped/* && has_match -F -- "${file##*/} " plan-recovery/stopped/*; then continue; fi
    if [[ -e "${file}" ]]; then run rm -- "${file}"; fi
  done
}

# Restarts the instances that a rollback has stopped, once etcd is running again. Each instance's node is held first, so
# that Patroni cannot promote a stale instance.
resume_stopped_instances() {
  local file scope host node
  for file in plan-recovery/stopped/*; do
    if [[ ! -e "${file}" ]]; then continue; fi
    read -r scope host <"${file}"
    node=$(get_nodes_with_replicas | jq -c --arg scope "${scope}" 'select(.scope == $scope)')
    if [[ -n "${node}" ]]; then
      block_node_promotion "${node}" ''
      start_instance "${file##*/}" "${host}"
      poll_until "${DEADLINE_FRESH}" "${file##*/} to start" '/.*' probe_patroni_member_key "${scope}" "${file##*/}" || true
    fi
    run rm -- "${file}"
  done
}
