# A removed host's instances belong to nodes that have been dropped. The Control Plane would start a node that is added
# again on whatever it finds in the same directory, instead of copying it.

# Requires that no directory of a dropped database instance is a mount point.
require_movable_instances() {
  local directories directory
  directories=$(list_instance_directories)
  while IFS= read -r directory; do
    if [[ -n "${directory}" ]] && mountpoint -q -- "${directory}"; then
      die 78 "${directory} holds a dropped database instance, and is a mount point" \
        'unmount it and remove the empty directory, then run this script again'
    fi
  done <<<"${directories}"
}

# They stay next to where they were, because databases often have a file system of their own.
set_old_instances_aside() {
  local listing directory target
  local -a directories
  listing=$(list_instance_directories)
  mapfile -t directories < <(printf '%s' "${listing}")
  for directory in "${directories[@]}"; do
    target="${directory%/*}/.before-${RECOVERY_ID}"
    stop_old_instance "${directory##*/}"
    if [[ -e "${directory}" ]]; then
      run mkdir -p -- "${target}"
      # Change: mv <an old instance's directory> <next to it>/.before-${RECOVERY_ID}/...
      run mv -T -- "${directory}" "${target}/${directory##*/}"
      info "Moved ${directory} to ${target}"
    fi
    forget_old_instance "${directory##*/}"
  done
}
