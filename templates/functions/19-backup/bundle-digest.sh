# Tells which bundle the backup and monitoring scripts came from. This also works for the copies that the timers run.

# Prints the bundle's digest, which is the SHA-256 of its SHA256SUMS. The digest is the same on every host, and also
# appears at the end of REVIEW.html. Fails if the backup, rehearsal or monitoring script does not match SHA256SUMS,
# because an edited or partly replaced set of scripts belongs to no bundle.
get_bundle_digest() {
  local bundle="${SELF%/*}/.."
  local checksums line
  checksums=$(cd -- "${bundle}" && sha256sum SHA256SUMS before/{backup,rehearse,watch}.sh 2>/dev/null) || return
  while read -r line; do
    if [[ "${line}" == *'  before/'* && "$(<"${bundle}/SHA256SUMS")" != *"${line}"* ]]; then return 1; fi
  done <<<"${checksums}"
  echo "${checksums%% *}"
}
