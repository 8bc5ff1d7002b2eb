# Installs the systemd timers for backups and rehearsals (restore tests). The timers run installed copies of the
# scripts. Each unit takes its name from the directory of those copies.

# Exits unless one of /usr/local/lib, /opt and /var/lib is writable.
# Prints the directory in which to install the scripts, under the first of those three that is usable. /usr is read-only
# on an immutable operating system. And a hardened host may mount a directory with noexec, which would keep the bundled
# tools from running.
get_install_directory() {
  local name="$1"
  local parent existing
  for parent in /usr/local/lib /opt /var/lib; do
    existing=$(get_nearest_existing_directory "${parent}")
    if [[ -w "${existing}" ]] && can_run_bundled_tools_in "${existing}"; then
      echo "${parent}/${name}"
      return
    fi
  done
  die 78 '/usr/local/lib, /opt and /var/lib are all read-only or mounted with noexec' 'use the cron lines in RUNBOOK.md'
}

can_run_bundled_tools_in() {
  local directory="$1"
  local options
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return 0; fi
  options=$(findmnt --noheadings --output OPTIONS --target "${directory}") || abort
  ! is_listed noexec "${options}"
}

# Exits unless /etc/systemd/system is writable.
require_writable_unit_directory() {
  local existing
  existing=$(get_nearest_existing_directory /etc/systemd/system)
  if [[ ! -w "${existing}" ]]; then die 78 '/etc/systemd/system is read-only' 'use the cron lines in RUNBOOK.md'; fi
}

# Exits unless the bundle has its backup, rehearsal and monitoring scripts.
require_timer_scripts() {
  local script
  for script in "${SELF%/*}"/{backup,rehearse,watch}.sh; do
    if ! is_complete_script "${script}"; then die 78 "${script} is missing or incomplete" 'copy the whole bundle again'; fi
  done
}

# Copies the backup scripts and their tools to the directory from which the timers run them. Files are replaced one at a
# time, so that existing timers keep working if this is interrupted.
install_timer_scripts() {
  local directory="$1"
  local script
  # Change: write {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/... (the scripts and tools, in the first that is writable)
  run mkdir -p -- "${directory}/before"
  # Change: rm {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/{tools,tools.new}
  run rm -rf -- "${directory:?}/tools.new"
  if [[ -n "${BUNDLED_TOOLS_DIR:-}" ]]; then
    run install -D -t "${directory}/tools.new/${BUNDLED_TOOLS_DIR##*/}" -- "${BUNDLED_TOOLS_DIR}"/*
    run cp -- "${BUNDLED_TOOLS_DIR}/../../SHA256SUMS" "${directory}/"
  fi
  run rm -rf -- "${directory:?}/tools"
  if [[ -d "${directory}/tools.new" ]]; then run mv -T -- "${directory}/tools.new" "${directory}/tools"; fi
  for script in backup.sh rehearse.sh; do
    run write_file "${directory}/before/${script}" <"${SELF%/*}/${script}"
  done
  write_timer_job_script "${directory}/run-job.sh"
  # Change: rm {/usr/local/lib,/opt,/var/lib}/plan-${CLUSTER}-${HOST}/before/{snapshot,rehearse}-on-${HOST}.sh (of an earlier release)
  run rm -f -- "${directory}/before/"{snapshot,rehearse}"-on-${HOST}.sh"
}

# Writes the script that the timers run. That script retries a failed backup itself, because older releases of systemd
# cannot restart a oneshot service.
# Changes for its caller: writes the given file.
write_timer_job_script() {
  local path="$1"
  run write_file "${path}" <<'END'
# Usage: run-job.sh snapshot|rehearse|check HOST
directory="${0%/*}/before" job="$1" host="$2"
if [[ "${job}" == 'check' ]]; then
  bash "${directory}/watch.sh" --metrics >/dev/null || exit
  bash "${directory}/backup.sh" --host "${host}"
  exit "$(($? != 3))" # 3 is a dry run that has passed
fi
for attempt in {1..20}; do
  if ((attempt > 1)); then sleep "${RETRY_SECONDS:-30}"; fi
  # Take a backup before a rehearsal too, because after downtime the rehearsal's timer may fire first.
  bash "${directory}/backup.sh" --host "${host}" --apply
  status="$?"
  # 75 is temporary: etcd is still starting, or another script holds the lock.
  if ((status != 75)); then break; fi
done
if [[ "${job}" == 'rehearse' ]]; then bash "${directory}/rehearse.sh" --host "${host}" --apply || exit; fi
exit "${status}"
END
}

# Writes standard input to a unit file. It goes through a temporary file, because the "install" command of uutils (Rust
# coreutils) cannot replace a file from a pipe.
write_systemd_unit() {
  local unit="$1"
  cat >"${SCRATCH}/unit"
  # Change: write /etc/systemd/system/${unit}
  run install -m 644 -- "${SCRATCH}/unit" "/etc/systemd/system/${unit}"
}

enable_timers() {
  local name="$1" directory="$2" backup_calendar="$3" rehearsal_calendar="$4"
  write_systemd_unit "${name}@.service" <<END
[Unit]
Description=Control Plane backup job on ${HOST}: %i
Wants=network-online.target
After=network-online.target remote-fs.target

[Service]
Type=oneshot
ExecStart=/usr/bin/flock ${directory}/before /bin/bash ${directory}/run-job.sh %i ${HOST}
TimeoutStartSec=6h
Nice=19
IOSchedulingClass=idle
END
  write_timer "${name}" snapshot "${backup_calendar}"
  write_timer "${name}" rehearse "${rehearsal_calendar}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  # Change: systemctl enable --now ${name}-{snapshot,rehearse}.timer
  run systemctl enable --now "${name}-snapshot.timer" "${name}-rehearse.timer"
}

# Writes the timer unit for a job. Its random delay keeps the servers from all running the job at the same time.
write_timer() {
  local name="$1" job="$2" calendar="$3"
  write_systemd_unit "${name}-${job}.timer" <<END
[Unit]
Description=Control Plane backup timer on ${HOST}: ${job}

[Timer]
Unit=${name}@${job}.service
OnCalendar=${calendar}
RandomizedDelaySec=20min
Persistent=true

[Install]
WantedBy=timers.target
END
}

# Takes the first backup. It runs the installed copy of backup.sh, to prove that the copy can find its tools.
# Changes for its caller: what backup.sh declares.
take_first_backup() {
  local directory="$1"
  local script="${directory}/before/backup.sh"
  flock --unlock "${LOCK_FD}"
  if ! bash "${script}" --host "${HOST}" --apply >&3; then
    die 1 'the timers are installed, but the first backup failed' 'correct the error above, then run this script again'
  fi
}

# Starts the monitoring script and a dry run of the backup through systemd, as the timers will. A script that works in a
# root shell can still be blocked in a service, by a security policy or a drop-in. The timers would then fail unnoticed.
verify_timers_can_run() {
  local unit="$1@check.service"
  # Change: systemctl start ${name}@check.service (a dry run)
  if ! run with_timeout 300 systemctl start "${unit}"; then
    die 1 'the timers are installed, but their scripts fail when systemd runs them' \
      "correct the cause, then run this script again. To see it: journalctl -n 20 -u ${unit}"
  fi
}

remove_timers() {
  local name="$1" directory="$2"
  local timer
  for timer in "${name}"-{snapshot,rehearse}.timer; do
    # Change: systemctl disable --now ${name}-{snapshot,rehearse}.timer
    if [[ -e "/etc/systemd/system/${timer}" ]]; then run systemctl disable --now "${timer}"; fi
    # Change: rm {/etc/systemd/system/,/var/lib/systemd/timers/stamp-}${name}-{snapshot,rehearse}.timer
    run rm -f -- "/etc/systemd/system/${timer}" "/var/lib/systemd/timers/stamp-${timer}"
  done
  # Change: rm /etc/systemd/system/${name}@.service {/usr/local/lib,/opt,/var/lib}/${name}
  run rm -rf -- "/etc/systemd/system/${name}@.service" "${directory:?}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
}
