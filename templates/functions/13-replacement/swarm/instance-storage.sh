# Prints the directory below which this host will keep its instances.
get_instance_storage() { echo "${DATA_DIR}"; }
