# Each Patroni unit names DIRECTORY/configs/patroni.yaml, and the directory is named after the instance.
list_instance_directories() {
  local unit_file
  for unit_file in /etc/systemd/system/patroni-*.service; do
    if [[ -f "${unit_file}" ]]; then sed -nE 's|^ExecStart=[^ ]+ (/.*)/configs/patroni\.yaml$|\1|p' -- "${unit_file}"; fi
  done
}

# The removal could not reach this unit, which would start a writable primary at every boot.
stop_old_instance() {
  local instance="$1"
  # Change: systemctl disable --now patroni-<instance>.service
  run systemctl disable --now "patroni-${instance}.service"
}

# This comes last, because the unit is how a rerun finds the directory.
forget_old_instance() {
  local instance="$1"
  # Change: mv /etc/systemd/system/patroni-<instance>.service ${RUN_DIR}/...
  run mv -T -- "/etc/systemd/system/patroni-${instance}.service" "${RUN_DIR}/patroni-${instance}.service"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
}

# A PostgREST, MCP or RAG server would start at every boot, with its old list of nodes. The Control Plane marks their
# units, and enables them again when the host gets its services back.
stop_old_services() {
  local unit_file
  for unit_file in /etc/systemd/system/{postgrest,mcp,rag}-*.service; do
    if [[ ! -f "${unit_file}" ]] || ! has_match 'ServiceInstanceID=' -- "${unit_file}"; then continue; fi
    # Change: systemctl disable --now <the unit of an old supporting service>
    run systemctl disable --now "${unit_file##*/}"
  done
}
