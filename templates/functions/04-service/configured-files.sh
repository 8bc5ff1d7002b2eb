# Finds the files that the Control Plane's settings name.

# Reads NAME=VALUE lines, and prints the paths of the API's TLS files.
filter_tls_variables() { sed -nE 's/^PGEDGE_HTTP__[A-Z]+_(CERT|KEY)=//p'; }

# Prints the paths of the API's TLS files in a Control Plane configuration file.
list_configured_files() {
  local config="$1"
  jq -r '.http | .ca_cert, .server_cert, .server_key, .client_cert, .client_key | strings' "${config}"
}
