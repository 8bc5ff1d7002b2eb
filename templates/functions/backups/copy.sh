# Off-host copies. Hosts hold no private key, so the local archive stays unencrypted for rehearsals and restores.

# Replaces the file in snapshots/encrypted with a copy of BACKUP_FILE for these recipients. Sets ENCRYPTED_FILE.
encrypt_backup() {
  local directory="${BACKUP_FILE%/*}/encrypted"
  require_valid_recipients "$@"
  ENCRYPTED_FILE="${directory}/${BACKUP_FILE##*/}.age"
  run mkdir -p -- "${STAGING_DIR}" "${directory}"
  run age --encrypt "${@/#/--recipient=}" --output "${STAGING_DIR}/archive.tar.age" "${BACKUP_FILE}"
  run sync -- "${STAGING_DIR}/archive.tar.age"
  run mv -T -- "${STAGING_DIR}/archive.tar.age" "${ENCRYPTED_FILE}"
  # Irreversible: find ... -delete (the previous copy in plan-recovery/snapshots/encrypted)
  run find "${directory}/" -name "${CLUSTER}-${HOST}-????????T??????Z-*.tar.age" ! -name "${ENCRYPTED_FILE##*/}" -delete
  remove_partial_backup
}

require_valid_recipients() {
  local error
  require_commands age
  if ! error=$(age --encrypt "${@/#/--recipient=}" </dev/null 2>&1 >/dev/null); then
    die 78 "cannot encrypt to before.recipients: ${error%%$'\n'*}" 'correct the inventory, and compile again'
  fi
}

# Copies the new backup to each target that is not empty. One target's failure does not keep it from the other.
copy_off_host() {
  local rsync_target="$1" rclone_target="$2" proxy="$3"
  local file="${ENCRYPTED_FILE:-${BACKUP_FILE}}" encrypted="${ENCRYPTED_FILE:+yes}" now
  local -a failed=()
  # A slow link must not keep a recovery waiting. From here on, the staging directory may be another run's.
  STAGING_DIR=''
  flock --unlock "${LOCK_FD}"

  if [[ -n "${rsync_target}" ]]; then
    # Change: rsync ... <backup> ${rsync_target}
    try_transfer rsync --perms --times --timeout 600 --rsh 'ssh -oBatchMode=yes' -- "${file}" "${rsync_target}" \
      || failed+=("${rsync_target}")
  fi
  if [[ -n "${rclone_target}" ]]; then
    # Change: rclone copy <backup> ${rclone_target}
    HOME=/root http_proxy="${proxy}" https_proxy="${proxy}" try_transfer rclone copy -- "${file}" "${rclone_target}" \
      || failed+=("${rclone_target}")
  fi
  if ((${#failed[@]} > 0)); then
    die 1 "the backup is saved on this host, but could not be copied to ${failed[*]}" \
      'correct the cause shown above, then run this script again. Behind a proxy, rclone needs before.proxy'
  fi
  now=$(date +%s)
  printf '%s\n' "time ${now}" "file ${file##*/}" "encrypted ${encrypted:-no}" \
    | run write_file plan-recovery/off-host-copy
}

try_transfer() {
  local program="$1"
  local status=0 output
  run with_timeout "${DEADLINE_TRANSFER}" "$@" || status="$?"
  if ((status != 0)); then
    output=$(tail -n 5 -- "${SCRATCH}/output")
    info "${program} exited with status ${status}: ${output:-timed out}"
    return 1
  fi
}
