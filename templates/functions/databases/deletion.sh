# Deletes a database that has lost every node. The API keeps its hosts until it is gone, but cannot delete it: that
# would wait forever for them.

has_node_outside() {
  local database="$1" hosts="$2"
  local directory remaining
  directory=$(get_database_directory "${database}")
  remaining=$(build_removal_request "${hosts}" <"${directory}/request.json" | jq '.spec.nodes | length') \
    || die_unreadable "${database}"
  [[ "${remaining}" != 0 ]]
}

is_being_deleted() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  jq -e 'has("deleted")' "${directory}/record.json" >/dev/null
}

require_consent_to_delete() {
  local databases=("$@")
  local database unconfirmed='' affected=''
  for database in "${databases[@]}"; do
    if is_being_deleted "${database}"; then continue; fi
    affected+="${affected:+,}${database}"
    if ! is_listed "${database}" "${OPTIONS['--delete-database']:-}"; then
      unconfirmed+="${unconfirmed:+, }${database}"
    fi
  done
  if [[ -n "${unconfirmed}" ]]; then
    die 78 "every node of ${unconfirmed} is on a host that is gone, or has no data on ${HOST}" \
      "bring one of those hosts back, or mount the missing disk, if you can. Otherwise add \
--delete-database ${affected}, and afterwards create each database again from its own backup"
  fi
}

delete_database() {
  local database="$1"
  local directory record task
  directory=$(get_database_directory "${database}")
  record=$(jq -nc 'input as $request | input | .deleted //= $request' "${directory}"/{request,record}.json)
  put_removal_record "${database}" <<<"${record}"
  remove_database_services "${database}"
  forget_instance_resources "${database}"
  task=$(run_api_task DELETE "/v1/databases/${database}?force=true")
  wait_for "${DEADLINE_TASK}" "the deletion of ${database}" 'absent|failed' probe_database_state "${database}"
  if [[ "${LAST_STATE}" == 'failed' ]]; then
    die 1 "the deletion of ${database} failed" \
      "see GET /v1/databases/${database}/tasks/${task} for the cause, then run this script again"
  fi
  info "To restore ${database} from a backup, create it again with restore_config. Its spec is in ${DATA_DIR}/${RUN_DIR}/specs"
}

# Leaves only the resources that any host can delete: the network, the backup schedules and Patroni's keys in etcd.
forget_instance_resources() {
  local database="$1"
  local stored root
  stored=$(get_stored_value "/resource_state/${database}" | jq -c '.state.resources
    |= with_entries(select(.key | test("[.](network|job|patroni_cluster)$")))')
  if [[ -z "${stored}" ]]; then return 0; fi
  root=$(get_key_root)
  run etcdctl_timed put "${root}/resource_state/${database}" <<<"${stored}"
}

# Prints a database's state, absent or unknown.
probe_database_state() {
  local database="$1"
  get_databases | jq -nr --arg id "${database}" 'input | map(select(.id == $id).state)[0] // "absent"' 2>/dev/null \
    || echo unknown
}
