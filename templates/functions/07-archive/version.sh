# Compares Control Plane versions. A newer release migrates the data in etcd irreversibly, and an older release cannot
# read the migrated data.

# Prints the version of the Control Plane at an API URL.
get_api_version() {
  local url="$1"
  local response
  response=$(api_request 5 -f "${url}/v1/version") || return
  jq -nr 'input.version // "unknown"' <<<"${response}"
}

# Converts a version to MAJOR * 1000 + MINOR, so that releases can be compared. Prints 0 for a development build.
get_release_number() {
  local version="$1"
  if [[ "${version}" =~ ^v?([0-9]+)\.([0-9]+) ]]; then
    echo "$((10#${BASH_REMATCH[1]} * 1000 + 10#${BASH_REMATCH[2]}))"
  else
    echo 0
  fi
}

# Checks that a Control Plane's version (`actual`) matches the version that wrote the etcd data (`expected`). An older
# release is refused, and a newer release needs --allow-upgrade. A development build has no release number, so it only
# causes a warning.
require_compatible_version() {
  local subject="$1" actual="$2" origin="$3" expected="$4"
  local actual_number expected_number
  actual_number=$(get_release_number "${actual}")
  expected_number=$(get_release_number "${expected}")
  if ((expected_number == 0 || actual_number == expected_number)); then
    return
  elif ((actual_number == 0)); then
    warn "could not verify that ${subject} has Control Plane ${expected}, like ${origin}: its version is ${actual}"
  elif ((actual_number > expected_number)); then
    require_allow_upgrade_option "${expected}" \
      "${subject} has Control Plane ${actual}, but ${origin} has ${expected}: starting it upgrades the data irreversibly"
  else
    die 78 "${subject} has Control Plane ${actual}, but ${origin} has the newer ${expected}" \
      "change the Control Plane version to ${expected}, then run this script again"
  fi
}

# Exits with the given problem, or only warns if --allow-upgrade was given. Called if the Control Plane may be newer
# than the etcd data, which it could then upgrade.
require_allow_upgrade_option() {
  local expected="$1" problem="$2"
  local alternative='To upgrade instead, add --allow-upgrade'
  if [[ -n "${OPTIONS['--allow-upgrade']:-}" ]]; then
    warn "${problem}"
    return
  fi
  if is_rehearsing_as_new_machine; then alternative='Take a new backup first, even if the cluster has been upgraded'; fi
  die 78 "${problem}" "change the Control Plane version to ${expected}, then run this script again. ${alternative}"
}

# Refuses the image tag "latest" unless --allow-upgrade is given, because such an image may be newer than the Control
# Plane that wrote the backup.
require_pinned_version() {
  local subject="$1" tag="$2"
  local expected number
  expected=$(get_backup_metadata .version)
  number=$(get_release_number "${expected}")
  if [[ "${tag}" != 'latest' ]] || ((number == 0)); then return 0; fi
  require_allow_upgrade_option "${expected}" \
    "${subject} has the latest Control Plane, but the backup has ${expected}: a newer release upgrades the data irreversibly"
}

# Checks that the Control Plane version `actual` is compatible with the version that the backup has recorded.
require_version_fits_backup() {
  local subject="$1" actual="$2"
  local expected
  expected=$(get_backup_metadata .version)
  if [[ -n "${actual}" ]]; then require_compatible_version "${subject}" "${actual}" 'the backup' "${expected}"; fi
}

# Exits unless the Control Plane at an API URL can join the recovered cluster.
require_joinable_version() {
  local url="$1"
  local actual expected
  actual=$(get_api_version "${url}")
  expected=$(get_api_version "${RECOVERY_API}")
  require_compatible_version "${url}" "${actual}" "${RECOVERY_HOST}" "${expected}"
}
