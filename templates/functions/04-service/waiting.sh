# Waits for something that depends on this host's Control Plane.

# Like wait_for, for something that needs a service to run. If the service has failed, waiting longer will not help.
wait_for_service() {
  local service="$1" limit="$2" subject="$3"
  if ! poll_until "${@:2}"; then
    require_no_service_error "${service}"
    die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" \
      "run this script again to keep waiting. If it times out again, the log of ${service} says why"
  fi
}
