# Finds the files that the Control Plane's settings name.

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
extract_tls_paths_from_env() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files in a Control Plane configuration file. A new machine may not have it yet.
list_tls_files_in_config() {
  local config="$1"
  if [[ ! -e "${config}" ]]; then return 0; fi
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
}
