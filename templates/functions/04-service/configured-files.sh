# Finds the API's TLS files, whose paths are in the Control Plane's settings.

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
extract_tls_paths_from_env() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files from a Control Plane configuration file, or nothing if that file is missing.
list_tls_files_in_config() {
  local config="$1"
  if [[ ! -e "${config}" ]]; then return 0; fi
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
}
