# Contains every decision that depends on the Control Plane's version number. Other differences between its versions are
# detected without the number. This folder's README.md lists both kinds.

# Prints true if the running Control Plane is recent enough to have the named behaviour, or else false. A development
# build counts as an old version.
get_version_feature_flag() {
  local behavior="$1"
  local version release first
  local -A since=(
    ['backs-up-any-primary']=1.0
    ['accepts-any-database-name']=0.11 # the Control Plane lets Spock name the slots
  )
  version=$(api_query /v1/version -r '.version // "unknown"') \
    || die 75 "could not read the Control Plane's version from ${RECOVERY_API}" 'run this script again'
  release=$(get_release_number "${version}") || return
  first=$(get_release_number "${since["${behavior}"]}") || return
  if ((release >= first)); then echo true; else echo false; fi
}
