# Finds and queries the Postgres instances of a systemd cluster.

list_patroni_configs() {
  local unit_file
  for unit_file in /etc/systemd/system/patroni-*.service; do
    if [[ -f "${unit_file}" ]]; then sed -nE 's/^ExecStart=[^ ]+ //p' -- "${unit_file}"; fi
  done
}

# Prints the databases that have a Patroni unit on this host.
list_deployed_databases() { list_patroni_databases; }

# The units of a lost database were lost with its hosts.
remove_database_services() { :; }

# No connection outlasts its query.
disconnect_database() { :; }

describe_stopping_instances() {
  local database="$1"
  echo "run \"systemctl stop 'patroni-${database}-n[0-9]*'\" on each of its hosts"
}

# The superuser may only connect from the database's own hosts.
can_query_database() {
  local database_file="$1"
  jq -e --arg host "${HOST}" 'any(.spec.nodes[].host_ids[]; . == $host)' "${database_file}" >/dev/null
}

# Prints the results of queries on any host's instance, in one session. A caller may raise query_seconds.
query_instance() {
  local database="$1" instance="$2" database_name="$3"
  local settings sql
  local -a queries=()
  settings=$(sql_configure_session)
  for sql in "${settings}" "${@:4}"; do queries+=(-c "${sql}"); done
  run_client "${database}" "${instance}" "${database_name}" psql -XAtwq "${queries[@]}"
}

# Writes a dump in pg_dump's custom format.
dump_instance() {
  local database="$1" instance="$2" database_name="$3" file="$4"
  # Change: pg_dump ... (of the node that is rebuilt, to $RUN_DIR)
  run_client "${database}" "${instance}" "${database_name}" pg_dump -wFc >"${file}"
}

# Runs one of Postgres's clients as the superuser. The certificate comes from etcd, because this host may be a new machine.
run_client() {
  local database="$1" instance="$2" database_name="$3" program="$4" flags="$5" arguments=("${@:6}")
  local access connection directory search_path='' status=0
  local certificates="${SCRATCH}/query.${BASHPID}" # several queries of one instance can run at once
  access=$(get_instance_access "${database}" "${instance}") || return
  connection=$(jq -r '"host=\(.PeerHost) port=\(.PeerPort)"' <<<"${access}")
  if has_moves; then connection=$(replace_former_addresses . <<<"${connection}"); fi
  write_certificates "${access}" "${certificates}" || return
  # The newest comes first, because pg_dump refuses a newer server.
  for directory in /usr/pgsql-*/bin /usr/lib/postgresql/*/bin; do search_path=":${directory}${search_path}"; done
  PATH="${PATH}${search_path}" PGDATABASE="${database_name}" PGSSLROOTCERT="${certificates}.ca_cert" \
    PGSSLCERT="${certificates}.superuser_cert" PGSSLKEY="${certificates}.superuser_key" \
    with_timeout "${query_seconds:-30}" "${program}" "${flags}" \
    -d "${connection} user=pgedge sslmode=verify-ca connect_timeout=10" "${arguments[@]}" || status=$?
  rm -f -- "${certificates}".*
  return "${status}"
}
