# Finds the files that the Control Plane needs outside its data directory, such as TLS certificates. They are taken from
# this machine, or else from this host's backup archive.

# Remembers the directory of an extracted backup, as the fallback for any file that this machine lacks.
use_archive_files() { ARCHIVE_DIR="$1"; }

# Succeeds if a backup archive has been extracted, and can supply files that this machine lacks.
has_archive_files() { [[ -n "${ARCHIVE_DIR:-}" ]]; }

# Makes the later checks behave as on a new machine: they ignore this machine's files, and use only the backup's.
rehearse_as_new_machine() { NEW_MACHINE='yes'; }

is_rehearsing_as_new_machine() { [[ -n "${NEW_MACHINE:-}" ]]; }

# Prints the path at which a file can be read now: on this machine, or else in the extracted backup. Fails if neither
# has it.
find_file_locally_or_in_backup() {
  local path="$1"
  local archived="${ARCHIVE_DIR:-/nonexistent}/files${path}"
  if ! is_rehearsing_as_new_machine && [[ -s "${path}" || (-e "${path}" && ! -e "${archived}") ]]; then
    printf '%s\n' "${path}"
  elif [[ -e "${archived}" ]]; then
    printf '%s\n' "${archived}"
  else
    return 1
  fi
}

# Exits if a file is missing both on this machine and in the backup. The argument `user` says what needs the file.
require_file() {
  local path="$1" user="$2"
  if find_file_locally_or_in_backup "${path}" >/dev/null; then return; fi
  if is_rehearsing_as_new_machine; then
    die 78 "the backup does not contain ${path}, which ${user} needs" \
      'put the file on this machine or list it in before.files in the inventory, take a backup, then run this script again'
  fi
  die 78 "${path}, which ${user} needs, is missing" 'copy it to this machine, then run this script again'
}

# Applies a jq filter to the backup's running.json, which describes the Control Plane that was running when the backup
# was taken. Prints nothing if the backup lacks that file, as bare snapshots and archives of earlier releases do.
get_backup_metadata() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

# Checks that the API's TLS files exist and have not expired. With bad files, the API would fail to start or would
# reject the scripts. Without this check, nobody would notice until phase 4, when the databases are already down.
require_valid_api_certificates() {
  local installed paths path file
  if ! installed=$(list_tls_files); then
    warn "could not list the TLS files of ${SERVICE}, so the script checks only the TLS files listed in the inventory or the backup"
    installed=''
  fi
  paths=$(
    printf '%s\n' "${API_TLS[@]}"
    if has_archive_files; then get_backup_metadata '.tlsFiles[]'; fi
    printf '%s\n' "${installed}"
  )
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    require_file "${path}" 'the API'
    file=$(find_file_locally_or_in_backup "${path}")
    if has_expired_certificate "${file}"; then
      die 78 "the API certificate ${path} has expired" \
        "correct the clock (date), or install a renewed certificate as ${path}; then run this script again"
    fi
  done <<<"${paths}"
  if has_moved "${HOST}"; then require_api_cert_for_new_address "${paths}"; fi
}

# Succeeds if a certificate has expired. A file with several CA certificates never counts as expired, because the file
# stays usable as long as one of them is valid.
has_expired_certificate() {
  local file="$1"
  local count text
  is_certificate "${file}" || return
  count=$(awk '/BEGIN CERTIFICATE/ { count++ } END { print count + 0 }' "${file}") || abort
  text=$(call_openssl x509 -noout -text -in "${file}") || abort
  if ((count > 1)) && [[ "${text}" == *CA:TRUE* ]]; then return 1; fi
  ! is_successful '^1 .*certificate will expire' call_openssl x509 -noout -checkend 0 -in "${file}"
}

# Copies each file that is missing on this machine from the extracted backup. Also creates any missing directory that
# the Control Plane mounts.
install_archived_files() {
  local paths='' path
  if ! has_archive_files; then return; fi
  if [[ -d "${ARCHIVE_DIR}/files" ]]; then paths=$(find "${ARCHIVE_DIR}/files" -type f -printf '/%P\n'); fi
  while IFS= read -r path; do
    if [[ -z "${path}" || -s "${path}" ]]; then continue; fi
    # Change: write <path> (each other file of the backup that is missing here)
    run install -D -m 600 -- "${ARCHIVE_DIR}/files${path}" "${path}"
    info "Installed ${path} from the backup"
  done <<<"${paths}"
  paths=$(get_backup_metadata '.directories[]')
  while IFS= read -r path; do
    if [[ -z "${path}" || -e "${path}" ]]; then continue; fi
    run mkdir -p -- "${path}"
    warn "${SERVICE} mounts ${path}, which was missing here and has been created empty"
  done <<<"${paths}"
}

# Exits if the API's certificate covers this host's old address but not its new one. The operator must then replace it,
# because only the operator's CA can sign it. Any of the given TLS files could be that certificate, so the check passes
# as soon as one file covers the new address.
require_api_cert_for_new_address() {
  local paths="$1"
  local path file outdated=''
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    file=$(find_file_locally_or_in_backup "${path}")
    if is_certificate_valid_for "${file}" "${ADDRESS}"; then return 0; fi
    if is_certificate_valid_for "${file}" "${FORMER_ADDRESS_OF["${HOST}"]}"; then outdated="${path}"; fi
  done <<<"${paths}"
  if [[ -n "${outdated}" ]]; then
    die 78 "the API certificate ${outdated} does not cover ${ADDRESS}" \
      "replace ${outdated} with a certificate that covers ${ADDRESS}, then run this script again"
  fi
}
