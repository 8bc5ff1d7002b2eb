# Identifies the bundle that a script in before/ belongs to, also if the script is the copy that the timers run.

# Prints the bundle's digest, which is the SHA-256 of its SHA256SUMS. Every host's archive has the same SHA256SUMS, and
# the review ends with the same digest. Fails unless SHA256SUMS lists the backup, rehearsal and monitoring scripts with
# their present checksums, because scripts that were edited, or only partly replaced, belong to no bundle.
get_bundle_digest() {
  local bundle="${SELF%/*}/.."
  local checksums line
  checksums=$(cd -- "${bundle}" && sha256sum SHA256SUMS before/{backup,rehearse,watch}.sh 2>/dev/null) || return
  while read -r line; do
    if [[ "${line}" == *'  before/'* && "$(<"${bundle}/SHA256SUMS")" != *"${line}"* ]]; then return 1; fi
  done <<<"${checksums}"
  echo "${checksums%% *}"
}
