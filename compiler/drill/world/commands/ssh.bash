# shellcheck shell=bash
# Simulates ssh: runs the command as root on the simulated host that has the address. Host keys are not simulated.

is_mutation() { false; }

respond() {
  local address="${*: -2:1}" command="${*: -1}" host
  if [[ " ${*:1:$#-2} " == *' -n '* ]]; then exec </dev/null; fi
  for host in "${HOSTS[@]}"; do
    if ! grep -qxF -- "${address}" "${STATE_DIR}/host/${host}/addresses" || ! is "host/${host}/power" on; then continue; fi
    # A process that outlives a real session is no fault. Here it has to end with the simulated one.
    # shellcheck disable=SC2093  # the loop is meant to end here
    WORLD_HOST="${host}" WORLD_ENDS_PROCESSES=yes exec "${WORLD_HOME}/enter" bash -c "${command}"
  done
  echo "ssh: connect to host ${address} port 22: Connection timed out" >&2
  exit 255
}
