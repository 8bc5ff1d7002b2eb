# What a backup needs in order to recreate the Control Plane's service on a new machine.

list_service_files() {
  printf '%s\n' "${CONFIG_FILE}"
  list_drop_ins
  list_environment_files || return
  list_tls_files
}

# Prints the pgEdge packages, which a new machine needs too, as JSON.
describe_service() {
  local packages
  packages=$(get_installed_packages 2>/dev/null) || packages=''
  jq -Rn '{directories: [], tools: [inputs / " " | select(.[0] // "" | startswith("pgedge-")) | {(.[0]): .[1]}] | add}' \
    <<<"${packages}"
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

# systemd has no quorum of its own.
assess_orchestrator_losses() { :; }

# Prints what pgBackRest says about a repository of an instance on this host, as JSON. Its configuration is next to
# Patroni's, and only their owner is sure to have access to the repository.
get_repository_info() {
  local instance="$1" number="$2"
  local config owner
  config=$(sed -nE 's/^ExecStart=[^ ]+ //p' -- "/etc/systemd/system/patroni-${instance}.service") || return
  config="${config%/*}/pgbackrest.backup.conf"
  owner=$(stat -c %U -- "${config}") || return
  with_timeout 30 runuser -u "${owner}" -- pgbackrest info --config "${config}" --stanza db --repo "${number}" \
    --output json
}
