# The files that the Control Plane needs outside its data directory. They come from this machine, or else from this
# host's archive.

# Takes the files that this machine lacks from the archive that is open in a directory.
use_archive_files() { ARCHIVE_DIR="$1"; }

has_archive_files() { [[ -n "${ARCHIVE_DIR:-}" ]]; }

# From here on, only the archive's files count.
assume_new_machine() { NEW_MACHINE='yes'; }

is_new_machine_view() { [[ -n "${NEW_MACHINE:-}" ]]; }

# Prints where a file can be read before anything is installed, or fails.
locate_file() {
  local path="$1"
  local archived="${ARCHIVE_DIR:-/nonexistent}/files${path}"
  if ! is_new_machine_view && [[ -s "${path}" || (-e "${path}" && ! -e "${archived}") ]]; then
    printf '%s\n' "${path}"
  elif [[ -e "${archived}" ]]; then
    printf '%s\n' "${archived}"
  else
    return 1
  fi
}

require_file() {
  local path="$1" user="$2"
  if locate_file "${path}" >/dev/null; then return; fi
  if is_new_machine_view; then
    die 78 "the backup does not contain ${path}, which ${user} needs" \
      'put the file on this machine or into before.files, take a backup, then run this script again'
  fi
  die 78 "${path}, which ${user} needs, is missing" 'copy it to this machine, then run this script again'
}

# Prints values that the opened backup has recorded about the running Control Plane, given as a jq filter. Bare
# snapshots and archives of earlier releases have none.
get_recorded() {
  local filter="$1"
  local record="${ARCHIVE_DIR:-${SCRATCH}/backup}/running.json"
  if [[ -e "${record}" ]]; then jq -r "${filter} // empty" "${record}"; fi
}

# Without them the API would not start, or would refuse the scripts in phase 4, when the databases are already down.
require_valid_api_certificates() {
  local paths path file
  paths=$(
    printf '%s\n' "${API_TLS[@]}"
    if has_archive_files; then get_recorded '.tlsFiles[]'; fi
    list_tls_files 2>/dev/null || true # a new machine has no service to ask
  )
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    require_file "${path}" 'the API'
    file=$(locate_file "${path}")
    if has_expired_certificate "${file}"; then
      die 78 "the API certificate ${path} has expired" \
        "correct the clock (date), or install a renewed certificate as ${path}; then run this script again"
    fi
  done <<<"${paths}"
  if has_moved "${HOST}"; then require_relocated_api_certificate "${paths}"; fi
}

# A bundle of several CAs stays usable when some of them have expired.
has_expired_certificate() {
  local file="$1"
  local count text
  is_certificate "${file}" || return
  count=$(awk '/BEGIN CERTIFICATE/ { count++ } END { print count + 0 }' "${file}") || abort
  text=$(openssl x509 -noout -text -in "${file}") || abort
  if ((count > 1)) && [[ "${text}" == *CA:TRUE* ]]; then return 1; fi
  ! is_successful '^1 .*certificate will expire' openssl x509 -noout -checkend 0 -in "${file}"
}

# Installs the opened archive's files and mounted directories, except for those that this machine has.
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
  paths=$(get_recorded '.directories[]')
  while IFS= read -r path; do
    if [[ -z "${path}" || -e "${path}" ]]; then continue; fi
    run mkdir -p -- "${path}"
    warn "${SERVICE} mounts ${path}, which was missing here and has been created empty"
  done <<<"${paths}"
}

# Only the operator's own PKI can sign the API's certificate. Which of the files that is does not matter.
require_relocated_api_certificate() {
  local paths="$1"
  local path file outdated=''
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    file=$(locate_file "${path}")
    if covers_address "${file}" "${ADDRESS}"; then return 0; fi
    if covers_address "${file}" "${FORMER_ADDRESS_OF["${HOST}"]}"; then outdated="${path}"; fi
  done <<<"${paths}"
  if [[ -n "${outdated}" ]]; then
    die 78 "the API certificate ${outdated} does not cover ${ADDRESS}" \
      "install one that does as ${outdated}, then run this script again"
  fi
}
