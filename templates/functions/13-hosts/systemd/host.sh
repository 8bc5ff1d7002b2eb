# Prints the directory below which this host will keep its instances, or its nearest parent that exists.
get_instance_parent_directory() {
  local directory
  directory=$(jq -r '.systemd.instance_data_dir // empty' "${CONFIG_FILE}")
  if [[ -z "${directory}" && -d /var/lib/postgresql ]]; then directory='/var/lib/postgresql'; fi
  directory="${directory:-/var/lib/pgsql}"
  while [[ "${directory}" == */* && ! -d "${directory}" ]]; do directory="${directory%/*}"; done
  echo "${directory:-/}"
}

# Prints the UTC offset of the Control Plane's clock. On systemd, it uses this host's time zone.
get_control_plane_utc_offset() { date +%z; }
