# Finds the client hosts that may hang on their connection to a lost server. A client host's Control Plane keeps a
# connection to every etcd member, without a keepalive, so a request to a server that has vanished never returns.

# Exits unless the Control Plane of each client host is stopped, or reports to the cluster. Only the operator can
# restart one that hangs. That takes seconds, whereas its databases would otherwise be left for later.
require_no_hanging_clients() {
  local lost_hosts="$1"
  local up host
  up=$(list_hosts_up)
  for host in "${CLIENTS[@]}"; do
    if is_listed "${host}" "${lost_hosts},${up}" || ! is_registered "${host}"; then continue; fi
    if is_listening "${API_URL_OF["${host}"]}" 1.3; then
      die 78 "the Control Plane of ${host} does not report, and may hang on the lost server" \
        "on ${host}, run: systemctl restart ${SERVICE_OF["${host}"]}; Postgres keeps running. Then run this script again. If that does not help, stop that unit, and the removal goes on without the databases of ${host}"
    fi
  done
}
