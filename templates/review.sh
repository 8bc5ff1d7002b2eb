#!/usr/bin/env bash
# review.sh: verify that this is the reviewed bundle
#
# Checks each file's checksum and mode, and that shared functions are identical in all scripts. This is the same as
# `plan verify`. Read-only. Needs bash, awk, find and GNU coreutils, but not root.
# It prints the digest of SHA256SUMS: compare that with the digest recorded at review.
# Exit status: 0 verified, 1 mismatch, 2 could not run.

# Each of the next two lines ends with a #, so that it still works if this file has Windows line endings.
IFS= read -r first_line <"$0"                                                                          #
[[ "${first_line}" != *$'\r' ]] || { echo 'ERROR: this file has Windows line endings' >&2 && exit 2; } #
# A copy that is cut short would check nothing, and exit with 0.
awk '/^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || { echo 'ERROR: this file is incomplete' >&2 && exit 2; }
set -euo pipefail
export LC_ALL=C
shopt -s globstar dotglob nullglob

main() {
  cd -- "$(dirname -- "$0")"
  if [[ "$*" == '--help' ]]; then
    head -n 7 review.sh
    exit 0
  fi
  if [[ $# != 0 || ! -s SHA256SUMS ]]; then
    echo 'Usage: bash review.sh (in a bundle that has its SHA256SUMS)' >&2
    exit 2
  fi
  load_bundle_contents
  check_manifest
  check_missing_files
  check_extra_files
  check_checksums
  check_file_modes
  check_shared_functions
  sha256sum SHA256SUMS
  if ((STATUS == 0)); then
    echo 'All checksums match. Compare the digest above with the one recorded at review.'
  fi
  exit "${STATUS}"
}

# Reports a file that differs. The path is quoted, so that a file name cannot send control sequences to the terminal.
report_mismatch() {
  local path="$1" problem="$2"
  printf 'DIFFERS: %q, %s\n' "${path}" "${problem}"
  STATUS=1
}

# Checks that every line of SHA256SUMS has a checksum and a path inside the bundle.
check_manifest() {
  local line
  local -a lines
  mapfile -t lines <SHA256SUMS
  for line in "${lines[@]}"; do
    if [[ ! "${line}" =~ ^[0-9a-f]{64}"  "[^/] || "/${line:66}/" == */../* ]]; then
      report_mismatch SHA256SUMS "line ${line@Q} is invalid"
    fi
  done
}

check_missing_files() {
  local missing path host
  local -A omitted=()
  missing=$(list_missing_files)
  while IFS= read -r path; do
    if [[ -n "${path}" ]]; then report_mismatch "${path}" 'missing or not a regular file'; fi
  done <<<"${missing}"
  for host in "${HOST_OF_SCRIPT[@]}"; do
    if is_host_omitted_from_bundle "${host}"; then omitted["${host}"]=$((${omitted["${host}"]:-0} + 1)); fi
  done
  for host in "${!omitted[@]}"; do
    echo "Not included, because they run on ${host}: ${omitted["${host}"]} scripts"
  done | sort -V
}

check_extra_files() {
  local path
  local -A listed=([./SHA256SUMS]=1 [./SHA256SUMS.sig]=1)
  for path in "${LISTED_FILES[@]}"; do listed["./${path}"]=1; done
  for path in **; do
    if [[ -d "${path}" && ! -L "${path}" ]]; then continue; fi
    if [[ -z "${listed["./${path}"]:-}" ]] || [[ "${path}" == SHA256SUMS* && -L "${path}" ]]; then
      report_mismatch "${path}" 'not part of this bundle; remove it'
    fi
  done
}

check_checksums() {
  local changed
  if ! changed=$(list_changed_files); then report_mismatch SHA256SUMS "${changed//$'\n'/, }"; fi
}

# Reports files that are world-writable, setuid or setgid, or have the wrong execute bit, because root runs these files.
check_file_modes() {
  local modes mode path expected
  # Skip names with a line break. No bundle has such a file, so check_extra_files has already reported it.
  modes=$(find . -type f ! -path $'*\n*' -printf '%m %P\n')
  while IFS=' ' read -r mode path; do
    expected=644
    if [[ "${path}" == *.sh || "${path}" =~ ^tools/[^/]+/[^/]+$ ]]; then expected=755; fi
    if ((8#${mode} & 8#6002 || !(8#${mode} & 8#111) != !(8#${expected} & 8#111))); then
      report_mismatch "${path}" "its mode is ${mode}; run chmod ${expected} on it"
    fi
  done <<<"${modes}"
}

# Checks that every copy of a shared function is identical, because reviewers read only one copy. The same goes for the
# runtime, the code at the end of each script. Only check.sh has a different runtime.
check_shared_functions() {
  local differences name path
  # shellcheck disable=SC2016  # an awk program
  differences=$(printf './%s\0' **/*.sh | xargs -0 awk '
    function compare(name, text, key) {
      key = (runtime != "" && file == "./check.sh" ? "check " : "") name
      if (!(key in first)) first[key] = text
      else if (first[key] != text) print name, substr(file, 3)
    }
    function finish_file() { if (runtime != "") compare("runtime", runtime) }
    FNR == 1 { finish_file(); file = FILENAME; shared = 0; name = text = runtime = "" }
    /^# ---- functions/ { shared = 1; next }
    !shared { next }
    /^# ---- runtime/ || runtime != "" { runtime = runtime $0 "\n" }
    name == "" && /^[a-z_0-9]+\(\) / { name = substr($1, 1, length($1) - 2) }
    name == "" && !/^#/ { text = ""; next }
    { text = text $0 "\n" }
    name != "" && /^[})]|^[a-z_0-9]+\(\) \{.*; \}/ { compare(name, text); name = text = "" }
    END { finish_file() }')
  while read -r name path; do
    if [[ -n "${name}" ]]; then report_mismatch "${path}" "function ${name} differs from its other copies"; fi
  done <<<"${differences}"
}

# ---- functions

{{functions}}

STATUS=0
main "$@"
