#!/usr/bin/env bash
# review.sh: verify that this is the reviewed bundle
#
# Checks every file against SHA256SUMS, and that shared functions are identical in all scripts.
# Read-only. Needs bash and GNU coreutils, but not root.
# It prints the digest of SHA256SUMS: compare that with the digest recorded at review.
# Exit status: 0 verified, 1 mismatch, 2 could not run.

# The trailing comments absorb carriage returns, so that these two lines work in a damaged copy.
IFS= read -r first_line <"$0"                                                                          #
[[ "${first_line}" != *$'\r' ]] || { echo 'ERROR: this file has Windows line endings' >&2 && exit 2; } #
set -euo pipefail
export LC_ALL=C
shopt -s globstar dotglob nullglob

declare -A LISTED=()
STATUS=0

# Quotes the path, so that a file name cannot send control sequences to the terminal.
report_mismatch() {
  local path="$1" problem="$2"
  printf 'DIFFERS: %q, %s\n' "${path}" "${problem}"
  STATUS=1
}

read_manifest() {
  local line path
  local -a lines
  mapfile -t lines <SHA256SUMS
  for line in "${lines[@]}"; do
    path="${line:66}"
    if [[ ! "${line}" =~ ^[0-9a-f]{64}"  "[^/] || "/${path}/" == */../* ]]; then
      report_mismatch SHA256SUMS "line ${line@Q} is invalid"
    fi
    LISTED["./${path}"]=1
  done
}

# A per-host archive omits the scripts of other hosts, but never only some scripts of a host.
check_missing_files() {
  local path host
  local -A included=() omitted=()
  for path in "${!LISTED[@]}"; do
    if [[ -e "${path}" ]]; then
      included["${path##*-on-}"]=1
    fi
  done
  for path in "${!LISTED[@]}"; do
    host="${path##*-on-}"
    if [[ "${path}" == *-on-*.sh && -z "${included["${host}"]:-}" ]]; then
      omitted["${host}"]=$((${omitted["${host}"]:-0} + 1))
    elif [[ ! -f "${path}" || -L "${path}" ]]; then
      report_mismatch "${path#./}" 'missing or not a regular file'
    fi
  done
  for host in "${!omitted[@]}"; do
    echo "Not included, because they run on ${host%.sh}: ${omitted["${host}"]} scripts"
  done
}

check_extra_files() {
  local path
  for path in **; do
    if [[ (-d "${path}" && ! -L "${path}") || "${path}" =~ ^SHA256SUMS(\.sig)?$ ]]; then
      continue
    fi
    if [[ -z "${LISTED["./${path}"]:-}" ]]; then
      report_mismatch "${path}" 'not part of this bundle; remove it'
    fi
  done
}

check_checksums() {
  local failures
  if ! failures=$(sha256sum --check --quiet --ignore-missing SHA256SUMS 2>/dev/null); then
    report_mismatch SHA256SUMS "${failures//$'\n'/, }"
  fi
}

# Reviewers read each shared function once, so every copy must be identical.
check_shared_functions() {
  local path line name body shared
  local -A first_copy=() checked=()
  for path in **/*.sh; do
    [[ "$(<"${path}")" =~ $'\n# ---- functions'.* ]] || continue
    shared="${BASH_REMATCH[0]}"
    [[ -z "${checked["${shared}"]:-}" ]] || continue
    checked["${shared}"]=1
    name='' body=''
    while IFS= read -r line; do
      if [[ -z "${name}" ]]; then
        [[ "${line}" =~ ^([a-z_0-9]+)'() ' ]] || continue
        name="${BASH_REMATCH[1]}"
      fi
      body+="${line}"$'\n'
      if [[ "${line}" == [\}\)]* || "${line}" == "${name}() {"*'; }'* ]]; then
        if [[ "${first_copy["${name}"]:=${body}}" != "${body}" ]]; then
          report_mismatch "${path}" "function ${name} differs from its other copies"
        fi
        name='' body=''
      fi
    done <<<"${shared}"
  done
}

cd -- "$(dirname -- "$0")"
if [[ "$*" == '--help' ]]; then
  head -n 7 review.sh
  exit 0
fi
if [[ $# != 0 || ! -s SHA256SUMS ]]; then
  echo 'Usage: bash review.sh (in a bundle that has its SHA256SUMS)' >&2
  exit 2
fi
read_manifest
check_missing_files
check_extra_files
check_checksums
check_shared_functions
sha256sum SHA256SUMS
if ((STATUS == 0)); then
  echo 'All checksums match. Compare the digest above with the one recorded at review.'
fi
exit "${STATUS}"
