# Installs the etcd credentials from the extracted backup. Different credentials on this host are set aside first.
install_credentials() {
  local name archived installed
  record_machine_id
  if ! has_generated_config . && [[ ! -d etcd/member ]]; then record_step new-machine; fi
  for name in certificates generated.config.json; do
    archived=$(cd -- "${CREDENTIALS_DIR}" && list_file_checksums "${name}")
    installed=''
    if [[ -e "${name}" ]]; then installed=$(list_file_checksums "${name}"); fi
    if [[ "${installed}" == "${archived}" ]]; then continue; fi
    set_aside "${name}"
    # Change: write ${name} (from the backup)
    copy_atomically "${CREDENTIALS_DIR}/${name}" "${name}"
  done
  install_archived_files
}

list_file_checksums() {
  local path="$1"
  find "${path}" -type f -exec sha256sum -- '{}' + | sort
}
