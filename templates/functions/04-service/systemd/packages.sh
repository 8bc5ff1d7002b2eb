# Exits unless the Postgres packages are installed. Without them, the Control Plane would join etcd as a voting member,
# and then exit. A cluster of two members would thus lose quorum again.
require_postgres_packages() {
  local credentials_dir="$1"
  local packages config_file="${CONFIG_FILE}"
  if is_config_from_backup "${credentials_dir}"; then config_file="${credentials_dir}/files${CONFIG_FILE}"; fi
  if ! packages=$(get_installed_packages); then
    die 69 'could not list the installed packages' 'repair dpkg-query or rpm, then run this script again'
  fi
  if ! has_usable_postgres "${packages}" "${config_file}"; then
    die 69 'pgEdge Postgres and Spock are not installed, so the Control Plane would exit' \
      'install the same packages as on the other hosts (see Replacement machines in systemd.md), then run this script again'
  fi
}

is_debian_family() { grep -Eq '^ID(_LIKE)?=.*debian' /etc/os-release; }

# Prints the name and version of each installed package. Chooses dpkg or rpm by distribution, as the Control Plane does.
get_installed_packages() {
  if is_debian_family; then
    # shellcheck disable=SC2016  # fields of dpkg-query
    with_timeout 30 dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' \
      | sed -n 's/^installed //p'
  else
    with_timeout 30 rpm --query --all --queryformat '%{NAME} %{VERSION}\n'
  fi
}

# Succeeds if the Control Plane would find a Postgres that it accepts. The arguments are the list of installed packages,
# and the Control Plane's configuration file.
has_usable_postgres() {
  local packages="$1" config_file="$2"
  local majors major directory
  if ! has_match '^pgedge-control-plane [1-9]' <<<"${packages}"; then
    majors=$(sed -En 's/^pgedge-postgresql-?([0-9]+) .*/\1/p' <<<"${packages}") || abort
    for major in ${majors}; do
      if has_match -E "^pgedge-(postgresql-${major}-spock[0-9]+|spock[0-9]+_${major}) " <<<"${packages}"; then return 0; fi
    done
    return 1
  fi
  # Since 1.0, Spock is optional. The Control Plane looks for pg_config in one directory for each version that it knows.
  majors='16 17 18'
  if ! has_match '^pgedge-control-plane 1[.]0[.]' <<<"${packages}"; then majors+=' 19'; fi
  for major in ${majors}; do
    directory=$(list_configured_postgres_directories "${config_file}" "${major}") || abort
    if [[ -z "${directory}" ]]; then
      if has_match -E "^pgedge-postgresql-?${major} " <<<"${packages}"; then return 0; fi
      directory="/usr/pgsql-${major}/bin"
      if is_debian_family; then directory="/usr/lib/postgresql/${major}/bin"; fi
    fi
    if [[ -x "${directory}/pg_config" ]]; then return 0; fi
  done
  return 1
}

# Prints the directories of Postgres programs that systemd.pg_bin_dirs names in the Control Plane's configuration file,
# newest version first. With `major`, prints only the directory of that version.
list_configured_postgres_directories() {
  local config_file="$1" major="${2:-}"
  # Every query comes here, so jq is started only if the setting is present.
  if [[ ! -r "${config_file}" || "$(<"${config_file}")" != *pg_bin_dirs* ]]; then return 0; fi
  jq -r --arg major "${major}" '.systemd.pg_bin_dirs // {} | to_entries | sort_by(.key) | reverse[]
    | select($major == "" or $major == .key).value' "${config_file}"
}
