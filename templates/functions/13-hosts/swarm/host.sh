# Prints the directory below which this host will keep its instances.
get_instance_storage() { echo "${DATA_DIR}"; }

# Its container has no time zone.
get_control_plane_utc_offset() { echo '+0000'; }
