# shellcheck shell=bash
# The Control Plane as an enabled systemd unit. host/HOST/unit is its ActiveState. host/HOST/drop-ins holds the
# drop-ins as systemd last loaded them, so a change has no effect before a daemon-reload or a boot.

reload_units() {
  local host="$1" unit
  take unit unit
  cat -- /dev/null "${WORLD}"/{"disk/${host}/etc","run/${host}"}/systemd/system/"${unit}.d"/*.conf \
    >"${STATE_DIR}/host/${host}/drop-ins"
}

boot_systemd() {
  local host="$1"
  reload_units "${host}"
  event 1 unit-start "${host}"
}

# Succeeds if the host meets the condition of an AssertPathExists= line.
meets_condition() {
  local host="$1" condition="$2" path="${2#!}" exists=no wanted=yes
  if [[ -e "${WORLD}/disk/${host}${path}" || -e "${WORLD}/run/${host}${path#/run}" ]]; then exists=yes; fi
  if [[ "${condition}" == '!'* ]]; then wanted=no; fi
  [[ "${exists}" == "${wanted}" ]]
}

# Starts the unit. A failed assertion leaves it inactive, but after a failed ExecStartPre= systemd tries again.
start_unit() {
  local host="$1" key value mode='' guard
  local -a guards=()
  if is "host/${host}/unit" active; then return 0; fi
  put "host/${host}/unit" inactive
  while IFS='=' read -r key value; do
    case "${key}" in
      '' | '#'* | '['*']') ;;
      AssertPathExists) meets_condition "${host}" "${value}" || return 1 ;;
      Environment) if [[ "${value}" =~ PGEDGE_ETCD_MODE=([a-z]+) ]]; then mode="${BASH_REMATCH[1]}"; fi ;;
      ExecStartPre) guards+=("${value}") ;;
      *) unsupported "drop-in setting ${key}" ;;
    esac
  done <"${STATE_DIR}/host/${host}/drop-ins"
  for guard in "${guards[@]}"; do
    if ! WORLD_HOST="${host}" "${WORLD_HOME}/enter" bash -c "${guard}" </dev/null &>>"${WORLD}/tmp/unit-${host}.log"; then
      put "host/${host}/unit" activating
      return 1
    fi
  done
  put "host/${host}/unit" active
  put "host/${host}/forced-mode" "${mode}"
  start_control_plane "${host}"
}

stop_unit() {
  local host="$1"
  cancel_events "${host}" unit-start unit-gone
  put "host/${host}/unit" inactive
  stop_control_plane "${host}"
}

# Retries the units whose start was refused. The real systemd does so every 5 seconds. To save time, the simulation
# retries only when the result can differ, which is after a peer has stopped.
retry_refused_units() {
  local host
  for host in "${HOSTS[@]}"; do
    if is "host/${host}/unit" activating; then event 5 unit-start "${host}"; fi
  done
}
