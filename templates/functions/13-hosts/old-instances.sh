# Sets aside the data of instances that were dropped when their host was removed. Otherwise the Control Plane would
# start a re-added node on that stale data, instead of copying it from another node.

# Exits unless each dropped database instance is in a directory that is not a mount point. Setting the data aside
# renames the directory, which is impossible for a mount point.
require_no_instance_mount_points() {
  local directories
  directories=$(list_instance_directories)
  exit_if_any_is_mount_point 78 "${directories}"
}

# Exits if any of the given instance directories is a mount point, which cannot be renamed.
exit_if_any_is_mount_point() {
  local status="$1" directory_list="$2"
  local directory
  while IFS= read -r directory; do
    if [[ -n "${directory}" ]] && is_mount_point "${directory}"; then
      die "${status}" "${directory} contains a dropped database instance, and is a mount point" \
        'unmount it and remove the empty directory, then run this script again'
    fi
  done <<<"${directory_list}"
}

# Tells the operator, for the confirmation prompt, that the data of these dropped instances will be set aside.
announce_instances_set_aside() {
  local directory_list="$1"
  local directory
  while IFS= read -r directory && [[ -n "${directory}" ]]; do
    announce_planned_effect "${directory##*/}" set-aside 'has been dropped. Its data here is set aside, not deleted'
  done <<<"${directory_list}"
}

# Tells the operator what happens when this host joins the cluster as a new host. The cluster lists no instances on such
# a host, so every instance directory here belongs to a dropped instance, and is moved aside.
announce_joining_as_new_host() {
  local directories
  if has_generated_config .; then announce_planned_effect "${HOST}" set-aside 'has old Control Plane data, which is set aside'; fi
  directories=$(list_instance_directories)
  announce_instances_set_aside "${directories}"
  announce_planned_effect databases uninterrupted "are not interrupted. Copying their instances to ${HOST} is a later step"
}

# Sets aside the data of every instance on this host, and stops its old PostgREST, MCP and RAG services.
set_old_instances_aside() {
  local directories
  directories=$(list_instance_directories)
  set_instances_aside "${directories}"
  stop_old_supporting_services
}

# Stops the instances in the given directories, and moves each directory into a hidden folder next to it. Databases
# often have a file system of their own, so moving them anywhere else could mean copying all their data.
set_instances_aside() {
  local listing="$1"
  local directory target
  local -a directories=()
  if [[ -n "${listing}" ]]; then mapfile -t directories <<<"${listing}"; fi
  for directory in "${directories[@]}"; do
    target="${directory%/*}/.before-${RECOVERY_ID}"
    ensure_old_instance_stopped "${directory##*/}"
    if [[ -e "${directory}" ]]; then
      run mkdir -p -- "${target}"
      # Change: mv <an old instance's directory> <next to it>/.before-${RECOVERY_ID}/...
      run mv -T --backup=numbered -- "${directory}" "${target}/${directory##*/}"
      record_event set-aside instance="${directory##*/}" path="${target}/${directory##*/}"
      info "Moved ${directory} to ${target}"
    fi
    remove_old_instance_unit "${directory##*/}"
  done
}
