# Exits unless the Postgres packages are installed. Without them, the Control Plane would join etcd as a voting member,
# and then exit. A cluster of two members would thus lose quorum again.
require_postgres_packages() {
  local packages
  if ! packages=$(get_installed_packages); then
    die 69 'could not list the installed packages' 'repair dpkg-query or rpm, then run this script again'
  fi
  if ! has_usable_postgres "${packages}"; then
    die 69 'pgEdge Postgres and Spock are not installed, so the Control Plane would exit' \
      'install the same pgedge-* packages as on the other hosts (see Replacement machines in systemd.md), then run this script again'
  fi
}

# Prints the name and version of each installed package. Chooses dpkg or rpm by distribution, as the Control Plane does.
get_installed_packages() {
  if grep -Eq '^ID(_LIKE)?=.*debian' /etc/os-release; then
    # shellcheck disable=SC2016  # fields of dpkg-query
    with_timeout 30 dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' \
      | sed -n 's/^installed //p'
  else
    with_timeout 30 rpm --query --all --queryformat '%{NAME} %{VERSION}\n'
  fi
}

# Succeeds if the Control Plane would find a Postgres that it accepts. The argument lists the installed packages.
has_usable_postgres() {
  local packages="$1"
  local majors major
  majors=$(sed -En 's/^pgedge-postgresql-?([0-9]+) .*/\1/p' <<<"${packages}") || abort
  for major in ${majors}; do
    if has_match -E "^pgedge-(postgresql-${major}-spock[0-9]+|spock[0-9]+_${major}) " <<<"${packages}"; then return 0; fi
  done
  # Since 1.0, the Control Plane accepts any Postgres that has a pg_config, with or without Spock.
  if ! has_match '^pgedge-control-plane [1-9]' <<<"${packages}"; then return 1; fi
  { type -P pg_config || compgen -G '/usr/pgsql-*/bin/pg_config'; } >/dev/null
}
