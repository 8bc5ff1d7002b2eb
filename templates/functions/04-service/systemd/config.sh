# Exits if the Control Plane's configuration file differs from the inventory. With a wrong port, a healthy cluster would
# look lost. With a wrong host ID or etcd mode, this host would join under the wrong identity or role.
require_config_matches_inventory() {
  local credentials_dir="$1"
  local file="${CONFIG_FILE}" mode='client'
  if is_config_from_backup "${credentials_dir}"; then file="${credentials_dir}/files${CONFIG_FILE}"; fi
  if ! is_successful '^[25] .*(jq: error|parse error)' jq -n 'input | {orchestrator}' "${file}"; then
    die 78 "${CONFIG_FILE} is missing or is not valid JSON" \
      "restore ${HOST}'s configuration, or correct systemd.configFile in the inventory"
  fi
  if is_one_of "${HOST}" "${SERVERS[@]}"; then mode='server'; fi
  require_config_setting "${file}" orchestrator systemd unset
  require_config_setting "${file}" data_dir "${DATA_DIR}" unset
  require_config_setting "${file}" host_id "${HOST}" "${HOSTNAME%%.*}" \
    "host_id defaults to the host name, unless ${CONFIG_FILE} sets it. If the host name has changed, run: hostnamectl set-hostname ${HOST}"
  require_config_setting "${file}" http.port "${API_URL##*:}" 3000
  require_config_setting "${file}" etcd_mode "${mode}" server
  if [[ "${mode}" == 'server' ]]; then
    require_config_setting "${file}" etcd_server.client_port "${CLIENT_URL##*:}" 2379
    require_config_setting "${file}" etcd_server.peer_port "${PEER_URL##*:}" 2380
  fi
}

# Exits if a setting of the Control Plane has a different value than the inventory expects.
require_config_setting() {
  local file="$1" key="$2" expected="$3" default="$4"
  local fix="${5:-"set ${key} in ${CONFIG_FILE}, or correct the inventory and compile again"}"
  local actual environment environment_files command_line variable="PGEDGE_${key//./__}"
  actual=$(jq -r --arg default "${default}" ".${key} // \$default" "${file}")
  if [[ "${actual%/}" == "${expected}" ]] || [[ "${actual}" == /* && "${actual}" -ef "${expected}" ]]; then return; fi

  # Flags and the environment take precedence over the file.
  environment=$(get_unit_property Environment)
  environment_files=$(get_unit_property EnvironmentFiles)
  command_line=$(get_unit_property ExecStart)
  if [[ " ${environment//\"/} " == *" ${variable^^}=${expected} "* ]]; then
    return
  elif [[ -n "${environment_files}" || "${command_line}" == *" --${key//_/-}"* ]]; then
    warn "could not verify that ${key} is ${expected}: it is ${actual} unless ${SERVICE} overrides it"
  else
    die 78 "${key} is ${actual} on this machine, but ${expected} in the inventory" "${fix}"
  fi
}

# Succeeds if the Control Plane's configuration file should come from this host's backup. The backup must have that
# file, and this machine must have either no configuration or the package's default.
is_config_from_backup() {
  local credentials_dir="$1"
  local saved="${credentials_dir}/files${CONFIG_FILE}"
  if [[ ! -s "${saved}" ]]; then return 1; fi
  if [[ ! -s "${CONFIG_FILE}" ]]; then return 0; fi
  if [[ "$(<"${saved}")" == "$(<"${CONFIG_FILE}")" ]]; then return 1; fi
  is_true -Rs '[fromjson? | objects | keys[]] == ["data_dir", "orchestrator"]' "${CONFIG_FILE}"
}

# Installs the Control Plane's configuration file from an extracted backup.
install_config_from_backup() {
  local credentials_dir="$1"
  # Change: write ${CONFIG_FILE} (from the backup, keeping a numbered copy)
  run install -D -m 600 --backup=numbered -- "${credentials_dir}/files${CONFIG_FILE}" "${CONFIG_FILE}"
  run with_timeout 600 sync --file-system -- "${CONFIG_FILE}"
}
