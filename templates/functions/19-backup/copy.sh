# Encrypts backups, and copies them off the host. The local archive stays unencrypted: restores and rehearsals have to
# read it, and hosts have no private key.

# Encrypts BACKUP_FILE to the given age recipients, and sets ENCRYPTED_FILE to the result. Only the newest encrypted
# file is kept, in snapshots/encrypted.
encrypt_backup() {
  local directory="${BACKUP_FILE%/*}/encrypted" draft="${STAGING_DIR}/archive.tar.age" flusher
  require_valid_recipients "$@"
  ENCRYPTED_FILE="${directory}/${BACKUP_FILE##*/}.age"
  run mkdir -p -- "${STAGING_DIR}" "${directory}"
  run touch -- "${draft}"
  # Flush the file while age is still encrypting, to shorten the final sync. The loop ends when the file is renamed.
  while flush_to_disk "${draft}" 2>/dev/null; do sleep 0.1; done &
  flusher="$!"
  run age --encrypt "${@/#/--recipient=}" --output "${draft}" "${BACKUP_FILE}"
  run flush_to_disk "${draft}"
  run mv -T -- "${draft}" "${ENCRYPTED_FILE}"
  wait "${flusher}"
  # Irreversible: find ... -delete (the previous copy in plan-recovery/snapshots/encrypted)
  run find "${directory}/" -name "${CLUSTER}-${HOST}-????????T??????Z-*.tar.age" ! -name "${ENCRYPTED_FILE##*/}" -delete
  remove_partial_backup
}

# Exits unless age can encrypt to the inventory's recipients.
require_valid_recipients() {
  local error status=0
  require_commands age
  error=$(age --encrypt "${@/#/--recipient=}" </dev/null 2>&1 >/dev/null) || status=$?
  report_if_malfunction '^1 .*(recipient|plugin)' 'age' "${status}" "${error}"
  if ((status != 0)); then
    die 78 "cannot encrypt to before.recipients: ${error%%$'\n'*}" 'correct the inventory, and compile again'
  fi
}

# Copies the new backup to the rsync target and the rclone target, where configured. Tries both, even if one fails.
# Changes for its caller: adds the backup to the given target.
copy_off_host() {
  local rsync_target="$1" rclone_target="$2" proxy="$3"
  local file="${ENCRYPTED_FILE:-${BACKUP_FILE}}" encrypted="${ENCRYPTED_FILE:+yes}" now
  local -a failed=()
  if [[ -n "${rsync_target}" ]]; then
    # Change: rsync ... <backup> ${rsync_target}
    try_off_host_copy rsync "${file}" "${rsync_target}" "${proxy}" || failed+=("${rsync_target}")
  fi
  if [[ -n "${rclone_target}" ]]; then
    # Change: rclone copy <backup> ${rclone_target}
    try_off_host_copy rclone "${file}" "${rclone_target}" "${proxy}" || failed+=("${rclone_target}")
  fi
  if ((${#failed[@]} > 0)); then
    die 1 "the backup is saved on this host, but could not be copied to ${failed[*]}" \
      'correct the cause shown above, then run this script again. Behind a proxy, rclone needs before.proxy'
  fi
  now=$(date +%s)
  printf '%s\n' "time ${now}" "file ${file##*/}" "encrypted ${encrypted:-no}" \
    | run write_file plan-recovery/off-host-copy
}

# Copies a backup to one off-host target. On failure, explains why and returns 1.
# Changes for its caller: adds the backup to the given target.
try_off_host_copy() {
  local program="$1" file="$2" target="$3" proxy="$4"
  local problem
  problem=$(get_backup_target_problem "${program}" "${target}" "${proxy}") || abort
  if [[ -n "${problem}" ]]; then
    info "${target} is not an off-host target: ${problem}. Mount the share, or name a remote target as HOST:PATH"
    run rm -f -- plan-recovery/off-host-copy || abort # earlier releases recorded such a copy as off-host
    return 1
  fi
  if ! try_copy_with_rsync_or_rclone "$@"; then
    explain_failed_copy "${program}" "${target}" || abort
    return 1
  fi
}

# After a failed off-host copy, says which credentials were used, and how to test the SSH login.
explain_failed_copy() {
  local program="$1" target="$2"
  local credentials_reminder server
  credentials_reminder=$(describe_backup_target_login "${program}" "${target}") || return
  if [[ -n "${credentials_reminder}" ]]; then info "${credentials_reminder}"; fi
  if [[ -n "${credentials_reminder}" && "${program}" == 'rsync' ]]; then
    server=$(get_host_from_remote_path "${target}") || return
    if [[ "${target%%:*}" == *@* ]]; then server="${target%%@*}@${server}"; fi
    info "To test that login, and to accept the server's host key, run: ssh ${server} true"
  fi
}

# Copies a file into a directory with rsync or rclone. Either the file or the directory may be remote.
# Changes for its caller: adds a file to the given directory.
try_copy_with_rsync_or_rclone() {
  local program="$1" file="$2" directory="$3" proxy="$4"
  local status=0 output
  if [[ "${program}" == 'rsync' ]]; then
    run copy_with_rsync "${file}" "${directory}" || status="$?"
  else
    run copy_with_rclone "${proxy}" "${file}" "${directory}" || status="$?"
  fi
  if ((status != 0)); then
    output=$(tail -n 5 -- "${SCRATCH}/output") || abort
    info "${program} exited with status ${status}: ${output:-timed out}"
  fi
  return "${status}"
}

# Copies a file with rsync. Some network shares refuse chmod, and rsync then reports a partial transfer although the
# content is complete. So after a partial transfer, this compares checksums, and succeeds if they match.
# Changes for its caller: adds a file to the given directory.
copy_with_rsync() {
  local file="$1" directory="$2"
  local differing status=0 partial=23
  call_rsync --times -- "${file}" "${directory}" || status="$?"
  if ((status == partial)) && differing=$(call_rsync --dry-run --checksum --out-format %n -- "${file}" "${directory}") \
    && [[ -z "${differing}" ]]; then
    return 0
  fi
  return "${status}"
}

# Runs rsync with time limits, and without SSH prompts.
# Changes for its caller: whatever the arguments ask for.
call_rsync() {
  with_timeout "${DEADLINE_TRANSFER}" rsync --no-motd --timeout "$((600 * ${WAIT_FACTOR:-1}))" --rsh 'ssh -oBatchMode=yes' "$@"
}

# Copies a file with rclone. An upload is first tried without rclone's usual checks of the bucket, because the
# credentials may be write-only. The server still verifies the checksum. The checks are turned off by environment
# variables, because an old rclone ignores unknown variables but rejects unknown flags.
# Changes for its caller: adds a file to the given directory.
copy_with_rclone() {
  local proxy="$1" file="$2" directory="$3"
  local status=0 timed_out=124
  if [[ "${file}" == /* ]]; then
    RCLONE_NO_CHECK_DEST=true RCLONE_S3_NO_HEAD=true RCLONE_S3_NO_CHECK_BUCKET=true RCLONE_GCS_NO_CHECK_BUCKET=true \
      RCLONE_AZUREBLOB_NO_CHECK_CONTAINER=true \
      call_rclone "${DEADLINE_TRANSFER}" "${proxy}" copy -- "${file}" "${directory}" || status="$?"
    if ((status == 0 || status == timed_out)); then return "${status}"; fi
  fi
  call_rclone "${DEADLINE_TRANSFER}" "${proxy}" copy -- "${file}" "${directory}"
}

# Downloads the off-host copy of BACKUP_FILE, and compares it with the file that was sent. The argument `suffix` is .age
# for an encrypted copy, and otherwise empty.
# Trusted: it copies only into the directory of this rehearsal.
verify_off_host_copy() {
  local program="$1" target="$2" proxy="$3" suffix="$4"
  local name="${BACKUP_FILE##*/}${suffix}" sent="${BACKUP_FILE}" fetched="${RUN_DIR}/copy"
  local status=0 not_found='^23 .*no such file|^[34] .*not found' # from rsync, and from rclone
  if [[ -n "${suffix}" ]]; then sent="${BACKUP_FILE%/*}/encrypted/${name}"; fi
  remove_rehearsal_data
  run mkdir -p -- "${fetched}"
  # Change: ${program} ... ${target}<backup> ${RUN_DIR}/copy/
  try_copy_with_rsync_or_rclone "${program}" "${target}${name}" "${fetched}/" "${proxy}" || status=$?
  if ((status != 0)) && is_write_only_target "${program}" "${name}"; then
    warn "the copy in ${target} is not verified: the target accepted it, but does not let this host read it back. Check the copy regularly by downloading ${name} with credentials that can read"
  elif ! has_valid_answer "${not_found}" "${status}" "$(<"${SCRATCH}/output")"; then
    die 75 "could not read the copy of ${BACKUP_FILE} back from ${target}" \
      "correct the cause that ${program} reports above, then run this script again"
  elif [[ ! -e "${fetched}/${name}" ]]; then
    fail_rehearsal "has no copy that can be read back from ${target}"
  elif ! is_successful '^1 .*(differ|eof on)' cmp -- "${sent}" "${fetched}/${name}"; then
    fail_rehearsal "differs from its copy in ${target}"
  fi
}

# Succeeds if the backup target has accepted the file, but has just refused to let this host read it back. Neither
# rclone nor rrsync has an exit status for such a refusal, so this searches their output. The patterns are narrow,
# because a login banner or a path could also contain a word such as Forbidden.
is_write_only_target() {
  local program="$1" name="$2"
  local denial='rrsync( error)?: reading from write-only server'
  if [[ "${program}" == 'rclone' ]]; then
    denial='(ERROR|Failed to ).*(AccessDenied|Forbidden|Error 403|AuthorizationPermissionMismatch)([^/]|$)'
  fi
  [[ -e plan-recovery/off-host-copy ]] && has_match -xF -- "file ${name}" plan-recovery/off-host-copy \
    && has_match -E -- "${denial}" "${SCRATCH}/output" && ! has_match -F 'directory not found' "${SCRATCH}/output"
}

# Checks that the private key in --identity decrypts the backup. Hosts store no private key, so the scheduled rehearsal
# cannot make this check.
verify_backup_decryption_key() {
  local encrypted="${BACKUP_FILE%/*}/encrypted/${BACKUP_FILE##*/}.age"
  local error status=0
  error=$(decode_backup 'age' <"${encrypted}" 2>&1 >/dev/null) || status=$?
  is_decoder_result_conclusive "${status}" "${error}" || report_program_failure 'age' "${status}" "${error}"
  if ((status != 0)); then
    die 78 "the key in ${OPTIONS[--identity]} does not decrypt ${encrypted}" \
      'find the key that matches before.recipients, or add the public key for this private key to before.recipients and compile again'
  fi
  decode_backup 'age' <"${encrypted}" | run cmp -- - "${BACKUP_FILE}"
}
