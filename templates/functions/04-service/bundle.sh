# Reads the command line, enters this script's directory, verifies the files in it, and sets HOST.
initialize_from_bundle() {
  local changed command_line
  parse_options "$@"
  printf -v command_line ' %q' "$0" "$@"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash${command_line}"; fi
  find_sudo_process
  require_no_busybox
  cd -- "${SELF%/*}/"
  if [[ -f SHA256SUMS ]] && ! has_matching_checksums . --ignore-missing SHA256SUMS; then
    changed=$(list_changed_files) || true
    die 78 "files in this bundle have been changed or are incomplete: ${changed}" 'copy the reviewed bundle again'
  fi
  use_bundled_tools
  require_commands jq curl ip
  HOST="${OPTIONS[--host]:-}"
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_valid_address_option; fi
  identify_local_host
  if [[ -f SHA256SUMS ]]; then report_missing_scripts; fi
}

# Warns if the bundle lacks some of this host's scripts. That is not an error, because this recovery may not need them.
report_missing_scripts() {
  local missing
  load_bundle_contents
  missing=$(list_missing_files | grep '\.sh$') || return 0
  warn "this copy of the bundle lacks ${missing//$'\n'/, }. Copy the reviewed bundle again if you can"
}

# Prints the files that do not match SHA256SUMS, and fails if there are any.
list_changed_files() { sha256sum --check --quiet --strict --ignore-missing SHA256SUMS 2>/dev/null; }

# Reads from SHA256SUMS what the bundle should contain. Sets LISTED_FILES (all its files), HOST_OF_SCRIPT (the host that
# each numbered script belongs to) and INCLUDED_HOSTS (the hosts that have a script in this copy).
load_bundle_contents() {
  local path
  declare -gA HOST_OF_SCRIPT=() INCLUDED_HOSTS=()
  mapfile -t LISTED_FILES <SHA256SUMS
  LISTED_FILES=("${LISTED_FILES[@]#*  }")
  for path in "${LISTED_FILES[@]}"; do
    if [[ ! "${path}" =~ ^([a-z0-9-]+)/[1-8]-[a-z-]+\.sh$ ]]; then continue; fi
    HOST_OF_SCRIPT["${path}"]="${BASH_REMATCH[1]}"
    if [[ -e "${path}" ]]; then INCLUDED_HOSTS["${BASH_REMATCH[1]}"]=1; fi
  done
}

# Succeeds if this copy of the bundle leaves out a host's scripts on purpose, as the per-host archives of `plan pack`
# do. The omission counts as deliberate if all of that host's scripts are missing, while another host has some.
is_host_omitted_from_bundle() {
  local host="$1"
  ((${#INCLUDED_HOSTS[@]} > 0)) && [[ -z "${INCLUDED_HOSTS["${host}"]:-}" ]]
}

# Succeeds if this copy of the bundle leaves out other hosts' scripts, as the per-host archives of `plan pack` do.
is_per_host_archive() {
  local host
  for host in "${HOST_OF_SCRIPT[@]}"; do
    if is_host_omitted_from_bundle "${host}"; then return 0; fi
  done
  return 1
}

# Prints the files that SHA256SUMS lists, but that are missing from this copy of the bundle. Files that a per-host
# archive leaves out on purpose are not printed.
list_missing_files() {
  local path
  for path in "${LISTED_FILES[@]}"; do
    if [[ -z "${path}" ]] || [[ -f "${path}" && ! -L "${path}" ]]; then continue; fi
    if [[ -e "${path}" || -L "${path}" ]]; then
      echo "${path}"
    elif [[ -n "${HOST_OF_SCRIPT["${path}"]:-}" ]]; then
      is_host_omitted_from_bundle "${HOST_OF_SCRIPT["${path}"]}" || echo "${path}"
    elif [[ "${path}" != 'AUDIT.html' ]] || ! is_per_host_archive; then
      echo "${path}"
    fi
  done
}
