# Prints the directory of each instance on this host. It is taken from the instance's Patroni unit, whose command names
# DIRECTORY/configs/patroni.yaml.
list_instance_directories() {
  local unit_file
  for unit_file in /etc/systemd/system/patroni-*.service; do
    if [[ -f "${unit_file}" ]]; then sed -nE 's|^ExecStart=[^ ]+ (/.*)/configs/patroni\.yaml$|\1|p' -- "${unit_file}"; fi
  done
}

# Stops and disables the Patroni unit of a dropped instance, which would otherwise start a writable primary at every
# boot. The unit could not be disabled when this host was removed from the cluster, because the host was down.
ensure_old_instance_stopped() {
  local instance="$1"
  # Change: systemctl disable --now patroni-<instance>.service
  run systemctl disable --now "patroni-${instance}.service"
}

# Moves the unit file of a dropped instance away. Move the instance's data first, because a rerun after an interruption
# needs the unit file to find that data.
remove_old_instance_unit() {
  local instance="$1"
  # Change: mv /etc/systemd/system/patroni-<instance>.service ${RUN_DIR}/...
  run mv -T -- "/etc/systemd/system/patroni-${instance}.service" "${RUN_DIR}/patroni-${instance}.service"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
}

# Disables the units of PostgREST, MCP and RAG servers, which would otherwise start at every boot with an outdated list
# of nodes. Only units that the Control Plane has created are touched. The Control Plane enables them again when the
# host gets its services back.
stop_old_supporting_services() {
  local unit_file
  for unit_file in /etc/systemd/system/{postgrest,mcp,rag}-*.service; do
    if [[ ! -f "${unit_file}" ]] || ! has_match 'ServiceInstanceID=' -- "${unit_file}"; then continue; fi
    # Change: systemctl disable --now <the unit of an old supporting service>
    run systemctl disable --now "${unit_file##*/}"
  done
}
