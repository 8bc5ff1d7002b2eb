# shellcheck shell=bash
# Simulates systemctl for the Control Plane's unit. Calls about timers are only recorded, because test/timer tests those
# under a real systemd.

is_mutation() {
  [[ "$1" != show && "$1" != is-* ]]
}

respond() {
  local verb="$1" unit host="${WORLD_HOST}"
  if [[ "${verb}" == show ]]; then
    show_property "$@"
    return
  fi
  take unit unit
  if [[ "$*" == *.timer* || "$*" == *@check.service || "$*" =~ ^(disable\ --now|try-restart)\ (patroni|mcp)- ]] || is orchestrator swarm; then return 0; fi
  if [[ "${*: -1}" == patroni-app-n1-* && "${verb}" =~ ^(enable|disable|restart)$ ]]; then
    load_model
    verb="${verb/enable/start}" unit="${*: -1}"
    "${verb/disable/stop}_patroni" "${unit#patroni-}"
    run_patroni
    return 0
  fi
  if [[ "${verb}" != daemon-reload && "${*: -1}" != "${unit}" ]]; then
    printf 'Failed to %s %s: Unit not found.\n' "${verb}" "${*: -1}" >&2
    return 5
  fi
  load_model
  case "${verb} ${2:-}" in
    'daemon-reload ') reload_units "${host}" ;;
    'enable '*) ;;
    'stop --no-block') queue_stop ;;
    'stop '*) stop_unit "${host}" ;;
    'kill '*) kill_unit ;;
    'start '*) start_unit "${host}" ;;
    'restart '*) stop_unit "${host}" && start_unit "${host}" ;;
    *) unsupported "$*" ;;
  esac
}

# Schedules the unit's stop. Without quorum, the Control Plane takes its full grace period of 30 seconds to exit.
queue_stop() {
  if is "host/${WORLD_HOST}/cp" off; then
    stop_unit "${WORLD_HOST}"
  else
    put "host/${WORLD_HOST}/unit" deactivating
    event 30 unit-gone "${WORLD_HOST}"
  fi
}

# Kills the unit. Restart=on-failure then starts it again, unless a stop was queued first.
kill_unit() {
  local state
  take state "host/${WORLD_HOST}/unit"
  if is "host/${WORLD_HOST}/cp" off; then return 0; fi
  stop_unit "${WORLD_HOST}"
  if [[ "${state}" == active ]]; then
    put "host/${WORLD_HOST}/unit" activating
    event 5 unit-start "${WORLD_HOST}"
  fi
}

show_property() {
  local value
  [[ "$*" =~ --property=([A-Za-z]+)\ --value ]] || unsupported "$*"
  case "${BASH_REMATCH[1]}" in
    LoadState) if is unit "${*: -1}"; then value=loaded; else value=not-found; fi ;;
    ActiveState) take value "host/${WORLD_HOST}/unit" inactive ;;
    MainPID) if is "host/${WORLD_HOST}/cp" off failing; then value=0; else value=4194000; fi ;;
    Result) if is "host/${WORLD_HOST}/cp" failing; then value=exit-code; else value=success; fi ;;
    ExecMainStatus) value=1 ;;
    EnvironmentFiles) value='' ;;
    ExecStart) value='{ path=/usr/sbin/pgedge-control-plane ; argv[]=/usr/sbin/pgedge-control-plane run }' ;;
    Environment) value=$(sed -n 's/^Environment=//p' "${STATE_DIR}/host/${WORLD_HOST}/drop-ins") ;;
    *) unsupported "$*" ;;
  esac
  printf '%s\n' "${value}"
}
