# How the Control Plane is installed on this host: its version and the files that it reads.

# Prints the paths of the drop-in files of the Control Plane's unit. Leaves out plan's own drop-ins, because they refer
# to scripts that a new machine does not have.
list_drop_ins() {
  local drop_in
  for drop_in in "/etc/systemd/system/${SERVICE%.service}.service.d/"*.conf; do
    if [[ -f "${drop_in}" && "${drop_in##*/}" != *plan-* ]]; then printf '%s\n' "${drop_in}"; fi
  done
}

# Prints the values of a setting, such as Environment, in the drop-in files of the Control Plane's unit.
get_drop_in_setting() {
  local name="$1"
  local drop_in
  list_drop_ins | while IFS= read -r drop_in; do sed -n "s/^${name}=//p" -- "${drop_in}" || return; done
}

# Prints the files that EnvironmentFile= names in the unit's drop-ins. A file with a leading "-" is optional, and is
# printed only if it exists.
list_environment_files() {
  local path
  get_drop_in_setting EnvironmentFile | while IFS= read -r path; do
    if [[ "${path}" == /* || -f "${path#-}" ]]; then printf '%s\n' "${path#-}"; fi
  done
}

# Prints the paths of the API's TLS files, as set in the unit's environment or in the configuration file.
list_tls_files() {
  local path
  get_drop_in_setting Environment | xargs -r printf '%s\n' | extract_tls_paths_from_env || return
  list_environment_files | while IFS= read -r path; do
    tr -d "\"'" <"${path}" | extract_tls_paths_from_env || return
  done || return
  list_tls_files_in_config "${CONFIG_FILE}"
}

get_installed_version() {
  local version
  version=$(get_installed_packages | sed -n 's/^pgedge-control-plane \([0-9]*:\)\?//p')
  echo "${version:-unknown}"
}
