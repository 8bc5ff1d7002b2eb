# Stops and starts the Postgres instances on this host, and reads the WAL of a stopped one.

# Exits unless the instance is on this host. On systemd, a script cannot stop an instance on another host.
require_can_stop_instance() {
  local instance="$1" host="$2"
  if [[ "${host}" != "${HOST}" ]]; then
    die 78 "${instance} must be stopped before the old cluster starts, but it is on ${host}" \
      "start only ${host}, and run there: systemctl disable --now patroni-${instance}. Then add --stopped ${instance}"
  fi
}

# Prints the host from which a script can restart an instance. On systemd that is the instance's own host.
get_host_that_can_restart_instance() {
  local instance_host="$1"
  echo "${instance_host}"
}

stop_instance() {
  local instance="$1"
  # Change: systemctl disable --now patroni-<instance>
  run systemctl disable --now "patroni-${instance}"
}

start_instance() {
  local instance="$1" host="$2"
  if [[ "${host}" == "${HOST}" ]]; then
    # Change: systemctl enable --now patroni-<instance>
    run systemctl enable --now "patroni-${instance}"
  else
    info "Now run on ${host}: systemctl enable --now patroni-${instance}"
  fi
}

restart_instance() {
  local instance="$1"
  # Change: systemctl restart patroni-<instance>
  run systemctl restart "patroni-${instance}"
}

# On systemd, restart_instance returns only after the old Patroni has exited.
probe_replaced_process() { echo exited; }

describe_how_to_restart_instance() {
  local instance="$1"
  echo "run \"systemctl restart patroni-${instance}\" there"
}

# Runs pg_waldump on an instance's WAL, using the Postgres version that wrote it. Times are printed in UTC.
# Trusted: pg_waldump only reads.
read_wal() {
  local directory="$2" options=("${@:3}")
  local version configured
  version=$(<"${directory}/pgdata/PG_VERSION") || return 2
  configured=$(list_configured_postgres_directories "${CONFIG_FILE}" "${version}") || return 2
  TZ=UTC PATH="${configured:+${configured}:}/usr/pgsql-${version}/bin:/usr/lib/postgresql/${version}/bin:${PATH}" \
    with_timeout 30 pg_waldump --path "${directory}/pgdata/pg_wal" "${options[@]}"
}
