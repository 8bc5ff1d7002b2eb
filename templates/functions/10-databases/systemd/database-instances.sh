# Finds and queries the Postgres instances of a systemd cluster.

list_patroni_configs() {
  local unit_file
  for unit_file in /etc/systemd/system/patroni-*.service; do
    if [[ -f "${unit_file}" ]]; then sed -nE 's/^ExecStart=[^ ]+ //p' -- "${unit_file}" || return; fi
  done
}

# Prints the databases that have a Patroni unit on this host.
list_deployed_databases() { list_patroni_databases; }

# There is nothing to remove on systemd. The instances' hosts are lost, and the Control Plane removes the other units.
remove_database_services() { :; }

# There is nothing to remove on systemd, where psql runs directly on the host and needs no helper service.
remove_psql_service() { :; }

describe_how_to_stop_instances() {
  local database="$1"
  echo "run \"systemctl stop 'patroni-${database}-n[0-9]*'\" on each of its hosts"
}

# Succeeds if this host is one of the database's hosts. Postgres accepts superuser connections only from those hosts.
can_query_database() {
  local database_file="$1"
  # shellcheck disable=SC2016  # a jq variable
  is_true --arg host "${HOST}" 'any(.spec.nodes[].host_ids[]; . == $host)' "${database_file}"
}

# Runs queries in one psql session on an instance, which may be on any host, and prints their results.
# Changes for its caller: whatever the statements change.
run_psql() {
  local seconds="$1" database="$2" instance="$3" database_name="$4"
  local sql
  local -a queries=()
  for sql in "${@:5}"; do queries+=(-c "${sql}"); done
  run_postgres_client "${seconds}" "${database}" "${instance}" "${database_name}" psql -XAtwq "${queries[@]}"
}

# Dumps an instance's database to a file, in pg_dump's custom format.
dump_instance() {
  local database="$1" instance="$2" database_name="$3" file="$4"
  local program
  program=$(find_newest_pg_dump) || return
  # Change: pg_dump ... (of the node that is rebuilt, to $RUN_DIR)
  PGOPTIONS='-c spock.readonly=off' \
    run_postgres_client 86400 "${database}" "${instance}" "${database_name}" "${program:-pg_dump}" -wFc >"${file}"
}

# Prints the path of the newest pg_dump on this host, because pg_dump refuses to dump a newer Postgres server. The
# pg_dump in PATH may not be the newest: on Debian, it has the version of the default Postgres cluster.
find_newest_pg_dump() {
  local in_path configured program version
  local -a directories
  in_path=$(type -P pg_dump) || in_path=''
  configured=$(list_configured_postgres_directories "${CONFIG_FILE}") || return
  mapfile -t directories <<<"${configured}"
  for program in "${in_path}" "${directories[@]/%//pg_dump}" \
    /usr/pgsql-*/bin/pg_dump /usr/lib/postgresql/*/bin/pg_dump; do
    if [[ ! -x "${program}" ]]; then continue; fi
    version=$(with_timeout 30 "${program}" --version) || return
    if [[ "${version}" =~ [0-9][0-9.]* ]]; then echo "${BASH_REMATCH[0]} ${program}"; fi
  done | sort -V | sed -n '$s/^[^ ]* //p'
}

# Runs psql or pg_dump against an instance, as the superuser. The superuser's certificate comes from etcd, because this
# host may be a new machine that has no copy on disk.
# Changes for its caller: whatever the program changes.
run_postgres_client() {
  local seconds="$1" database="$2" instance="$3" database_name="$4" program="$5" flags="$6" arguments=("${@:7}")
  local access host port connection configured directory search_path='' status=0
  # Name the certificate files after this process, because several queries can run at once. Put them in SHARED_SCRATCH,
  # because a background job's SCRATCH can have a colon in its path. libpq would mistake a key file with such a path for
  # the name of an OpenSSL engine.
  local certificates="${SHARED_SCRATCH:-${SCRATCH}}/query.${BASHPID}"
  access=$(get_instance_credentials "${database}" "${instance}") || return
  read -r _ host port _ <<<"${access}"
  connection="host=${host} port=${port}"
  if has_any_address_changed; then connection=$(replace_former_addresses . <<<"${connection}") || return; fi
  write_superuser_certificates "${access}" "${certificates}" || return
  for directory in /usr/pgsql-*/bin /usr/lib/postgresql/*/bin; do search_path=":${directory}${search_path}"; done
  configured=$(list_configured_postgres_directories "${CONFIG_FILE}") || return
  if [[ -n "${configured}" ]]; then search_path=":${configured//$'\n'/:}${search_path}"; fi
  PATH="${PATH}${search_path}" PGDATABASE="${database_name}" PGSSLROOTCERT="${certificates}.ca_cert" \
    PGSSLCERT="${certificates}.superuser_cert" PGSSLKEY="${certificates}.superuser_key" \
    with_timeout "${seconds}" "${program}" "${flags}" \
    -d "${connection} user=pgedge sslmode=verify-ca connect_timeout=$((10 * ${WAIT_FACTOR:-1}))" "${arguments[@]}" || status=$?
  rm -f -- "${certificates}".* || return
  return "${status}"
}

# Writes the superuser's certificates and key to files named PREFIX.NAME. The argument `access` is a line from
# get_instance_credentials. PREFIX must be on a file system in memory, so that the key never reaches a disk.
write_superuser_certificates() {
  local access="$1" prefix="$2"
  local ca certificate key
  read -r _ _ _ ca certificate key _ <<<"${access}"
  [[ "${key}" != 'null' ]] && base64 -d <<<"${ca}" >"${prefix}.ca_cert" \
    && base64 -d <<<"${certificate}" >"${prefix}.superuser_cert" && base64 -d <<<"${key}" >"${prefix}.superuser_key"
}

# Prints nothing on systemd: an instance is reached at its host's address, so it has no DNS name that could be missing.
list_unresolved_instances() { :; }
