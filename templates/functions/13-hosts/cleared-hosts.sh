# Keeps a new instance from starting on the data of a dropped one.
#
# Problem: the Control Plane reuses any data that it finds in an instance's directory, and the recovery host cannot see
# whether another host still has such data.
# Rule: a host whose instances were dropped gets no new ones until it has set their data aside, and has recorded that in
# the etcd key plan-recovery/cleared/HOST. Removing the host's instances again deletes that key.
# Reason: a node that started on old data would lack every change made since it was dropped.

list_hosts_with_old_data_set_aside() { read_etcd get --prefix --keys-only plan-recovery/cleared/ | sed -n 's|.*/||p'; }

record_old_data_set_aside() {
  local host="$1"
  # Change: etcdctl put plan-recovery/cleared/${host}
  run etcdctl_timed put "plan-recovery/cleared/${host}" <<<yes
}

# Deletes each given host's etcd key plan-recovery/cleared/HOST. That key confirms that the host has set aside the data
# of its dropped instances.
delete_old_data_set_aside_keys() {
  local hosts="$1"
  local host
  # Change: etcdctl del plan-recovery/cleared/<host>
  for host in ${hosts//,/ }; do run etcdctl_timed del "plan-recovery/cleared/${host}"; done
}

# Prints what is left to do about the data of this host's dropped instances, or nothing once that data is set aside:
#   - on the recovery host, the directories that still have to be set aside
#   - on any other host, the databases that are waiting for this host's confirmation in etcd
# The recovery host needs no confirmation, because the script that re-adds instances runs there and sees the disk.
list_pending_instance_cleanup() {
  local records="$1"
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    list_dropped_instance_directories "${records}"
  else
    jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}"
  fi
}

# Prints the directories of this host's dropped instances. An instance counts as dropped only if it is gone from its
# database's spec. etcd's list of removed hosts is not enough, because it is written before the removal, which may fail.
list_dropped_instance_directories() {
  local records="$1"
  local databases database directories spec
  databases=$(jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}") || return
  for database in ${databases}; do
    directories=$(list_instance_directories)
    spec=$(get_control_plane_etcd_value "/database_specs/${database}") || die_database_unreadable "${database}"
    jq_list_dropped_directories -r --arg host "${HOST}" --arg id "${database}" --arg directories "${directories}" \
      <<<"${spec:-null}" || return
  done
}

# Tells the operator, for the confirmation prompt, that this host's dropped instances will be set aside.
announce_dropped_instances() {
  local records="$1"
  local work directories
  work=$(list_pending_instance_cleanup "${records}")
  if [[ -z "${work}" ]]; then return 0; fi
  directories=$(list_dropped_instance_directories "${records}")
  announce_instances_set_aside "${directories}"
  announce_planned_effect "${HOST}" ready-for-copies 'is marked as ready to get its dropped instances back. A later step copies them from other nodes'
}

# Sets aside the data of this host's dropped instances, and confirms that in etcd.
move_dropped_instances_aside() {
  local records directories RECOVERY_ID RUN_DIR
  RECOVERY_ID=$(read_etcd get --print-value-only plan-recovery)
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  records=$(read_etcd_database_state)
  directories=$(list_dropped_instance_directories "${records}")
  exit_if_any_is_mount_point 1 "${directories}"
  if [[ -n "${directories}" ]]; then run mkdir -p -- "${RUN_DIR}"; fi
  set_instances_aside "${directories}"
  record_old_data_set_aside "${HOST}"
}

# Sets PENDING_INSTANCE_CLEANUP. It is not empty if this host still has to move the data of its dropped instances aside,
# or to confirm in etcd that it has done so.
check_pending_instance_cleanup() {
  local records
  records=$(read_etcd_database_state)
  PENDING_INSTANCE_CLEANUP=$(list_pending_instance_cleanup "${records}")
}
