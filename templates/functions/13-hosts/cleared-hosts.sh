# The recovery host cannot see another host's disk. So a host that has lost instances gets none back until it has
# recorded, under plan-recovery/cleared/, that their data is out of the way. Each removal deletes that record.

list_cleared_hosts() { read_etcd get --prefix --keys-only plan-recovery/cleared/ | sed -n 's|.*/||p'; }

record_cleared_host() {
  local host="$1"
  # Change: etcdctl put plan-recovery/cleared/${host}
  run etcdctl_timed put "plan-recovery/cleared/${host}" <<<yes
}

forget_cleared_hosts() {
  local hosts="$1"
  local host
  # Change: etcdctl del plan-recovery/cleared/<host>
  for host in ${hosts//,/ }; do run etcdctl_timed del "plan-recovery/cleared/${host}"; done
}

# The recovery host needs no record, because the re-add script looks at its disk.
list_clearing_work() {
  local records="$1"
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    list_dropped_directories "${records}"
  else
    jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}"
  fi
}

# A removal is recorded before it is sent, so only the current spec tells whether an instance was really dropped.
list_dropped_directories() {
  local records="$1"
  local databases database directories spec
  databases=$(jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}") || return
  for database in ${databases}; do
    directories=$(list_instance_directories)
    spec=$(get_stored_value "/database_specs/${database}") || die_unreadable "${database}"
    jq_list_dropped_directories -r --arg host "${HOST}" --arg id "${database}" --arg directories "${directories}" \
      <<<"${spec:-null}" || return
  done
}

announce_dropped_instances() {
  local records="$1"
  local work directories
  work=$(list_clearing_work "${records}")
  if [[ -z "${work}" ]]; then return 0; fi
  directories=$(list_dropped_directories "${records}")
  announce_old_instances "${directories}"
  announce_consequence "${HOST}" 'is recorded as ready for new copies of its dropped instances, which is a later step'
}

clear_dropped_instances() {
  local records directories RECOVERY_ID RUN_DIR
  RECOVERY_ID=$(read_etcd get --print-value-only plan-recovery)
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  records=$(read_records)
  directories=$(list_dropped_directories "${records}")
  exit_at_mount_point 1 "${directories}"
  if [[ -n "${directories}" ]]; then run mkdir -p -- "${RUN_DIR}"; fi
  set_instances_aside "${directories}"
  record_cleared_host "${HOST}"
}

# Sets CLEARING_WORK, which is empty unless this host has dropped instances to set aside.
assess_dropped_instances() {
  local records
  records=$(read_records)
  CLEARING_WORK=$(list_clearing_work "${records}")
}
