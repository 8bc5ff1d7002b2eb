# shellcheck shell=bash
# Simulates getent, which resolves a host name from the state files in names/.

is_mutation() { false; }

respond() {
  local database="$1" name="${*: -1}" address
  if [[ "${database}" != ahosts ]]; then exec getent "$@"; fi
  take address "names/${name}" "${name}"
  [[ "${address}" =~ ^[0-9.]+$|: ]] || return 2
  printf '%s STREAM %s\n%s DGRAM\n%s RAW\n' "${address}" "${name}" "${address}" "${address}"
}
