# Checks the packages of a database's PostgREST, MCP and RAG servers. A host can run only the version that it has
# installed, and the Control Plane rejects every update of a database whose spec asks for another.

# Prints a sentence for each service in an API request that one of its hosts could not run. The API does not show a
# host's service versions, so they are read from etcd.
list_missing_service_packages() {
  local request_file="$1"
  local hosts host
  hosts=$(jq -r '[.spec.services[]?.host_ids[]] | unique[]' "${request_file}") || return
  if [[ -z "${hosts}" ]]; then return 0; fi
  for host in ${hosts}; do get_control_plane_etcd_value "/hosts/${host}" || exit; done \
    | jq_list_missing_services -nr "${request_file}" -
}

# Exits unless the hosts of each service in an API request have the version of that service.
require_service_packages() {
  local database="$1" request_file="$2"
  local missing
  missing=$(list_missing_service_packages "${request_file}") || die_database_unreadable "${database}"
  if [[ -n "${missing}" ]]; then
    die 78 "the Control Plane would reject an update of database ${database}: ${missing//$'\n'/; }" \
      'install the right version there, restart the Control Plane of that host, then run this script again'
  fi
}
