# Exits if systemctl, which manages the Control Plane, is not installed.
require_orchestrator_installed() { require_commands 'systemctl'; }

# Prints running or stopped for this host's Control Plane. A unit that is waiting to be restarted counts as stopped.
get_service_state() {
  local pid
  pid=$(get_unit_property MainPID) || return
  if [[ "${pid}" == 0 ]]; then echo stopped; else echo running; fi
}

get_stop_command() { echo "systemctl stop ${SERVICE}"; }

get_start_command() {
  local drop_in="/etc/systemd/system/${SERVICE}.d/plan-recovery-hold.conf"
  echo "rm -f ${drop_in} && systemctl daemon-reload && systemctl start ${SERVICE}"
}

# Exits unless systemd can load the Control Plane's unit, its configuration matches the inventory, and the Postgres
# packages are installed.
# The argument is the data directory or, on a new machine, an extracted backup, whose configuration is then checked.
require_service_matches_inventory() {
  local credentials_dir="$1"
  local load_state
  load_state=$(get_unit_property LoadState)
  case "${load_state}" in
    loaded) ;;
    masked) die 78 "${SERVICE} is masked" "systemctl unmask ${SERVICE}, then run this script again" ;;
    *)
      die 69 "systemd cannot load ${SERVICE}: ${load_state}" \
        'install the pgedge-control-plane package, or correct systemd.unit in the inventory'
      ;;
  esac
  require_config_matches_inventory "${credentials_dir}"
  require_no_old_address_in_unit
  require_postgres_packages "${credentials_dir}"
}

require_service_stopped() {
  local state
  state=$(get_unit_property ActiveState)
  if ! is_one_of "${state}" inactive failed; then
    die 78 "${SERVICE} must be stopped, but is ${state}" "systemctl stop ${SERVICE}, then run this script again"
  fi
}

# Stops this host's Control Plane and keeps it stopped, even across a reboot, until start_service.
stop_service() {
  local drop_in="/etc/systemd/system/${SERVICE}.d/plan-recovery-hold.conf"
  write_drop_in plan-recovery-hold.conf <<END
# A recovery script has stopped this unit. It does not start while this file exists.
[Unit]
AssertPathExists=!${drop_in}
END
  remove_drop_in plan-recovery-server-mode.conf
  # Change: systemctl daemon-reload
  run systemctl daemon-reload

  # Kill the Control Plane, because it ignores SIGTERM without quorum. That is safe: etcd survives crashes. Queue a stop
  # first, so that Restart=on-failure does not start the unit again.
  # Change: systemctl stop --no-block ${SERVICE}
  run systemctl stop --no-block "${SERVICE}"
  # Change: systemctl kill --signal=KILL ${SERVICE}
  run systemctl kill --signal=KILL "${SERVICE}" || true # the process may have exited already
  wait_for "${DEADLINE_STOP}" "${SERVICE} to stop" 'reboot this machine: a disk may be hanging' \
    'inactive|failed' get_unit_property ActiveState
}

# Starts this host's Control Plane. Also enables its unit, so that a new machine starts it after a reboot too.
start_service() {
  remove_drop_in plan-recovery-hold.conf
  # Change: systemctl enable ${SERVICE}
  run systemctl enable "${SERVICE}"
  # Change: systemctl daemon-reload
  run systemctl daemon-reload
  # Change: systemctl start ${SERVICE}
  if ! run systemctl start "${SERVICE}"; then
    die 75 "${SERVICE} failed to start" "check journalctl -e -u ${SERVICE}, then run this script again"
  fi
}

# Stops the Control Plane of a server that has come back after the recovery.
stop_returning_service() { stop_service; }

# Starts the Control Plane of a server that has come back after the recovery, and sets LAST_STATE to its API's state. A
# temporary drop-in makes it run as an etcd server. Once it has joined, the Control Plane remembers that mode itself.
start_returning_service() {
  write_drop_in plan-recovery-server-mode.conf <<END
[Service]
Environment=PGEDGE_ETCD_MODE=server
END
  start_service
  if poll_until "${DEADLINE_API}" "the API of ${HOST}" 'serving|uninitialized' probe_api "${API_URL}"; then
    remove_drop_in plan-recovery-server-mode.conf
    # Change: systemctl daemon-reload
    run systemctl daemon-reload
  fi
}

# If the Control Plane's systemd unit has failed, exits with the unit's result and exit status.
require_no_service_error() {
  local result exit_status
  result=$(get_unit_property Result) || return 0
  if [[ "${result}" != 'success' ]]; then
    exit_status=$(get_unit_property ExecMainStatus)
    die 75 "${SERVICE} does not start: ${result}, status ${exit_status}" \
      "correct the cause (journalctl -e -u ${SERVICE} shows it), then run this script again"
  fi
}

stop_service_for_rollback() { stop_service; }

# Always prints `silent` (state unknown), because with systemd the scripts can neither stop nor query the Control Plane
# on another host.
probe_remote_control_plane() { echo silent; }

# Writes the file plan-recovery/in-progress, which shows an operator who logs in here that a recovery is in progress.
flag_recovery_in_progress() {
  local recovery="$1"
  run write_file plan-recovery/in-progress <<<"${recovery}"
}

clear_recovery_in_progress() { run rm -f -- plan-recovery/in-progress; }

# Always fails, because systemd cannot tell whether another host's machine is up.
describe_if_machine_ready() { false; }
