# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Exits unless the restore plan is intact, and was made for this host with this bundle. Reads that plan into RESTORE.
load_restore_plan() {
  local file="$1" fix="$2"
  local fields checksum name value
  declare -gA RESTORE=()
  if [[ ! -f "${file}" ]]; then die 78 "the restore plan ${file} does not exist" "${fix}"; fi
  fields=$(get_output_allowing_failure '^[25] .*(jq: error|parse error)' jq_read_restore_plan -nrcS "${file}")
  checksum=$(sha256sum <<<"${fields%%$'\n'*}")
  while read -r name value; do RESTORE["${name:-none}"]="${value}"; done <<<"${fields#*$'\n'}"
  if [[ "${RESTORE[format]:-} ${RESTORE[checksum]:-}" != "restore-plan/1 ${checksum%% *}" ]]; then
    die 78 "${file} is damaged, has been edited, or is not a restore plan" "${fix}"
  elif [[ "${RESTORE[recoveryHost]}" != "${HOST}" ]]; then
    die 78 "${file} is a restore plan for ${RESTORE[recoveryHost]}, not ${HOST}" "${fix}"
  elif [[ "${RESTORE[bundle]}" != "${PLAN}" ]]; then
    die 78 "${file} was made with another bundle" "use that bundle, or ${fix}"
  fi
}

# Exits unless any file named by --save-plan can be created, or is empty. Somebody may have approved an earlier plan there.
require_writable_plan_file() {
  local file="${OPTIONS['--save-plan']:-}"
  if [[ -z "${file}" ]]; then
    return 0
  elif [[ ! -e "${file}" ]]; then
    if [[ ! -d "${file%/*}/" || ! -w "${file%/*}/" ]]; then
      die 64 "cannot create ${file}" 'give --save-plan a file in a writable directory'
    fi
  elif [[ ! -f "${file}" || -s "${file}" ]]; then
    die 64 "${file} exists already" 'give --save-plan another file name'
  fi
}

# Copies a restore plan to the file that --save-plan names.
# Trusted: it writes only the file that the operator has named.
save_restore_plan() {
  local plan="$1"
  cat -- "${plan}" >"${OPTIONS['--save-plan']}"
}

# Succeeds if the restore plan includes the given step.
is_planned() {
  local step="$1"
  is_listed "${step}" "${RESTORE[steps]}"
}

# Exits unless the restore plan is from this boot, and has not expired. It expires an hour after `event`, which is the
# check or phase 1. `since` is the system's uptime at that event, and `fix` is the advice for the error message.
require_unexpired_plan() {
  local event="$1" since="$2" fix="$3"
  local uptime
  uptime=$(get_uptime)
  if [[ "${RESTORE[boot]}" != "$(</proc/sys/kernel/random/boot_id)" ]]; then
    die 78 "this machine has rebooted since ${event}" "${fix}"
  elif ((uptime - since >= 3600)); then
    die 78 "the restore plan has expired: ${event} ran more than an hour ago" "${fix}"
  fi
}

# Prints a field of the restore plan that phase 1 has stored for this recovery, or nothing if it cannot be read.
get_restore_plan_field() {
  local filter="fromjson? | objects | $1 | values"
  local plan
  if has_recovery_file restore-plan.json; then
    jq -Rsrc "${filter}" "${RUN_DIR}/restore-plan.json"
  else
    plan=$(describe_plan_of_earlier_release) || return
    if [[ -n "${plan}" ]]; then jq -Rsrc "${filter}" <<<"${plan}"; fi
  fi
}

# Succeeds if the restored etcd data is known to name the current primaries, with no failover since.
is_restored_data_current() {
  local rule
  if has_recorded_step doubted; then return 1; fi # phase 4 has overruled the restore plan
  rule=$(get_restore_plan_field .promotion.rule) || abort
  [[ "${rule}" == 'keep-primaries' ]]
}

# Succeeds if this recovery restores a backup, rather than this host's own etcd data.
is_restored_from_backup() { [[ "$(<"${RUN_DIR}/source")" != "${DATA_DIR}/etcd" ]]; }

# Prints the addresses that differ from the inventory's, as HOST=ADDRESS,... (the format of --moved).
format_new_addresses() {
  local host moves=''
  for host in "${HOSTS[@]}"; do
    if has_moved "${host}"; then moves+="${moves:+,}${host}=${ADDRESSES_OF["${host}"]%% *}"; fi
  done
  echo "${moves}"
}
