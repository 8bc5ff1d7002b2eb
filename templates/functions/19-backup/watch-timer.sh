# Installs the systemd timer that runs watch.sh every minute. Its units have the same prefix as the backup units.

install_watch_timer() {
  local name="$1" directory="$2"
  # Change: write {/usr/local/lib,/opt,/var/lib}/${name}/{before/watch.sh,run-watch.sh}
  run write_file "${directory}/before/watch.sh" <"${SELF%/*}/watch.sh"
  install_bundle_checksums "${directory}"
  write_watch_timer_script "${directory}/run-watch.sh"
  write_systemd_unit "${name}-watch.service" <<END
[Unit]
Description=Control Plane quorum and backup checks on ${HOST}

[Service]
Type=oneshot
ExecStart=/bin/bash ${directory}/run-watch.sh
TimeoutStartSec=2min
END
  write_systemd_unit "${name}-watch.timer" <<END
[Unit]
Description=Control Plane monitoring timer on ${HOST}

[Timer]
OnCalendar=minutely
AccuracySec=10s

[Install]
WantedBy=timers.target
END
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  # Change: systemctl enable --now ${name}-watch.timer (every minute, it writes plan.prom for node_exporter)
  run systemctl enable --now "${name}-watch.timer"
}

# Copies the bundle's SHA256SUMS next to the installed scripts, which use that file to tell which bundle they came from.
# If this bundle has no SHA256SUMS, removes the installed copy, so that the scripts cannot report an earlier bundle.
install_bundle_checksums() {
  local directory="$1"
  local checksums="${SELF%/*}/../SHA256SUMS"
  if [[ -f "${checksums}" ]]; then
    # Change: write {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/SHA256SUMS
    run write_file "${directory}/SHA256SUMS" <"${checksums}"
  else
    # Rarely: the bundle has no SHA256SUMS
    # Change: rm {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/SHA256SUMS
    run rm -f -- "${directory}/SHA256SUMS"
  fi
}

# Writes the script that the timer runs. The script looks for node_exporter on every run, so node_exporter may also be
# installed later.
# Changes for its caller: writes the given file.
write_watch_timer_script() {
  local path="$1"
  run write_file "${path}" <<'END'
# Writes metrics for node_exporter. Without node_exporter, the unit fails unless watch.sh reports OK.
watch="${0%/*}/before/watch.sh"
for directory in /var/lib/prometheus/node-exporter /var/lib/node_exporter{/textfile_collector,}; do
  if [[ ! -d "${directory}" ]]; then continue; fi
  metrics=$(bash "${watch}" --metrics) || { echo "${metrics}" && exit 1; }
  echo "${metrics}" >"${directory}/plan.new" && chmod 644 "${directory}/plan.new" || exit
  mv -fT "${directory}"/plan.{new,prom}
  exit
done
exec bash "${watch}"
END
}

remove_watch_timer() {
  local name="$1"
  # Change: systemctl disable --now ${name}-watch.timer
  if [[ -e "/etc/systemd/system/${name}-watch.timer" ]]; then run systemctl disable --now "${name}-watch.timer"; fi
  # Change: rm /etc/systemd/system/${name}-watch.{service,timer}
  run rm -f -- "/etc/systemd/system/${name}-watch."{service,timer}
}
