# Waits for something that depends on this host's Control Plane.

# Waits like wait_for. On a timeout, reports the service's own error if it has one, since a longer wait would not help.
wait_for_service() {
  local service="$1" limit="$2" subject="$3"
  if ! poll_until "${@:2}"; then
    require_no_service_error "${service}" "${limit}"
    die_suggesting_longer_wait "${limit}" "${subject}" "check the log of ${service} for the cause"
  fi
}
