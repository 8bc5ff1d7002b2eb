# What a backup needs in order to recreate the Control Plane's service on a new machine.

# Prints the configuration file, the unit's drop-ins, and the TLS files that they name. The drop-ins of this tool are
# left out, because they refer to scripts that a new machine does not have.
list_service_files() {
  local drop_in
  printf '%s\n' "${CONFIG_FILE}"
  for drop_in in "/etc/systemd/system/${SERVICE%.service}.service.d/"*.conf; do
    if [[ -f "${drop_in}" && "${drop_in##*/}" != *plan-* ]]; then
      printf '%s\n' "${drop_in}"
      sed -n 's/^Environment=//p' -- "${drop_in}" | xargs -r printf '%s\n' | filter_tls_variables
    fi
  done
  list_configured_files "${CONFIG_FILE}"
}

collect_service_files() {
  local directory="$1"
  local listing
  local -a paths
  if ! listing=$(list_service_files 2>/dev/null); then note_missing "the files that ${CONFIG_FILE} names"; fi
  mapfile -t paths <<<"${listing}"
  collect_files "${directory}" "${paths[@]}"
}

require_service_in_backup() {
  local directory="$1"
  if [[ ! -s "${directory}/files${CONFIG_FILE}" ]]; then fail_rehearsal "does not contain ${CONFIG_FILE}"; fi
}
