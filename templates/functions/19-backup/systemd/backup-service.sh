# Collects what a backup needs in order to recreate the Control Plane's service on a new machine.

list_service_files() {
  printf '%s\n' "${CONFIG_FILE}"
  list_drop_ins
  list_environment_files || return
  list_tls_files
}

# Prints the installed pgEdge packages and their versions as JSON. A backup saves them, so that a new machine can be
# given the same packages.
describe_service() {
  local packages
  if ! packages=$(get_installed_packages); then
    warn_of_unrecorded_version 'each pgEdge package'
    packages=''
  fi
  jq -Rn '{directories: [], tools: [inputs / " " | select(.[0] // "" | startswith("pgedge-")) | {(.[0]): .[1]}] | add}' \
    <<<"${packages}"
}

# Copies the files that the Control Plane's service needs into the directory of the new backup.
collect_service_files() {
  local directory="$1"
  local listing
  local -a paths
  if ! listing=$(list_service_files); then
    record_missing_backup_item "the files that ${CONFIG_FILE} names (they could not be listed)"
  fi
  mapfile -t paths <<<"${listing}"
  copy_files_into_backup "${directory}" "${paths[@]}"
}

# Exits unless the extracted backup has the configuration for recreating the Control Plane's service.
require_service_in_backup() {
  local directory="$1"
  if [[ ! -s "${directory}/files${CONFIG_FILE}" ]]; then fail_rehearsal "does not contain ${CONFIG_FILE}"; fi
}

# Prints nothing, because systemd has no quorum to lose.
assess_orchestrator_fault_tolerance() { :; }

# Prints the output of pgbackrest info for a repository of an instance on this host, as JSON. pgBackRest's configuration
# file is next to Patroni's. The command runs as the owner of that file, because other users may have no access to the
# repository.
get_pgbackrest_info() {
  local instance="$1" number="$2"
  local config owner
  config=$(sed -nE 's/^ExecStart=[^ ]+ //p' -- "/etc/systemd/system/patroni-${instance}.service") || return
  config="${config%/*}/pgbackrest.backup.conf"
  owner=$(get_file_attributes %u "${config}") || return
  with_timeout 30 runuser -u "${owner}" -- pgbackrest info --config "${config}" --stanza db --repo "${number}" \
    --output json
}
