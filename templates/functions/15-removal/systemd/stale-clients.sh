# Finds the client hosts that may hang on their connection to a lost server. A client host's Control Plane keeps a
# connection to every etcd member, without a keepalive, so a request to a server that has vanished never returns.

# Warns about each client host whose machine is up, but whose Control Plane no longer reports. Only its operator can
# restart it.
report_hanging_clients() {
  local lost_hosts="$1"
  local up host
  up=$(list_hosts_up)
  for host in "${CLIENTS[@]}"; do
    if is_listed "${host}" "${lost_hosts},${up}" || ! is_registered "${host}"; then continue; fi
    if is_machine_answering "${API_URL_OF["${host}"]}"; then
      warn "the Control Plane of ${host} does not report, and may hang on the lost server. Its databases wait until you run there: systemctl restart ${SERVICE_OF["${host}"]}"
    fi
  done
}
