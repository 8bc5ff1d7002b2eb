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
