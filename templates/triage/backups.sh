# The backups that triage.sh offers as restore sources.

# Starts verifying the candidate backups. The triage report waits only for the first backup's result. The order is:
#   the backups that --from and the inventory name;
#   the ten newest local backups;
#   the snapshots of earlier recoveries.
start_backup_checks() {
  local listing file count=0
  local -a newest=()
  local -A seen=()
  if is_backup_reachable "${DATA_DIR}/plan-recovery/snapshots"; then
    listing=$(list_backup_files)
    mapfile -t -n 10 newest <<<"${listing}"
  fi
  for file in "${OPTIONS[--from]:-}" "${PLANNED_BACKUP}" "${newest[@]}" "${DATA_DIR}"/plan-recovery/*-*/snapshot.db; do
    if [[ -z "${file}" || -n "${seen["${file}"]:-}" ]]; then continue; fi
    seen["${file}"]='yes'
    if ! is_backup_reachable "${file}" || [[ ! -f "${file}" ]]; then continue; fi
    count=$((count + 1))
    start_check "snapshot.${count}" "backup ${file} is intact" check_backup_file "${file}" "${count}"
    if ((count > 1)); then make_probe_optional; fi
  done
}

# Like is_file_system_responding, but also records a path whose file system hangs, so that the report can name it.
is_backup_reachable() {
  local path="$1"
  if is_file_system_responding "${path}"; then return 0; fi
  printf '%s\n' "${path}" >>"${SCRATCH}/probes/hanging"
  return 1
}

# Prints encrypted, archive, saved (an etcd snapshot with a checksum) or raw (a copy of etcd's database file).
get_backup_kind() {
  local file="$1"
  local format size
  format=$(get_backup_format "${file}")
  size=$(get_file_size "${file}")
  if [[ "${format}" == 'age' ]]; then
    echo encrypted
  elif [[ "${format}" != 'snapshot' ]]; then
    echo archive
  elif ((size % 512 == 0)); then
    echo raw
  else
    echo saved
  fi
}

# Verifies one backup for the triage report, and prints its details. The argument `number` is its place in the queue.
check_backup_file() {
  local file="$1" number="$2"
  local directory="${SCRATCH}/backup.${number}" status=0 kind manifest backup_ca own_ca
  printf 'path %s\n' "${file}"
  get_file_attributes 'bytes %s\nmodified %Ts' "${file}"
  kind=$(get_backup_kind "${file}")
  echo "kind ${kind}"
  if [[ "${kind}" == 'archive' ]] && manifest=$(tar -xOf "${file}" --occurrence manifest.json); then
    echo "manifest ${manifest//$'\n'/}"
  fi

  # Verify the backups one at a time, so that at least the first is verified before the time limit.
  while ((number > 1)) && [[ ! -e "${SCRATCH}/probes/snapshot.$((number - 1)).status" ]]; do sleep 0.1; done
  if is_one_of "${kind}" saved raw; then require_etcd_tools 'etcdutl'; fi
  open_backup "${file}" "${directory}" & # run as a job, because errexit does not apply within a condition
  wait "$!" || status="$?"
  if ((status == 78)) && [[ "${kind}" == 'saved' ]] && ! has_valid_snapshot_checksum "${file}"; then
    echo 'checksum bad'
  elif ((status == 78)) && [[ "${kind}" != 'encrypted' ]]; then # an encrypted backup may need another key
    echo 'kind broken'
  fi
  if ((status != 0)); then exit "${status}"; fi

  manifest=$(<"${directory}/manifest.json")
  echo "manifest ${manifest//$'\n'/}"
  if [[ "${kind}" != 'raw' ]]; then echo 'checksum good'; fi
  backup_ca=$(jq -r .ca <<<"${manifest}")
  if is_certificate certificates/ca.crt; then # a new machine has no CA certificate
    own_ca=$(get_ca_fingerprint certificates/ca.crt)
    if [[ "${own_ca}" != "${backup_ca}" ]]; then
      die 78 "${file} belongs to a cluster with another CA" 'use a backup of this cluster'
    fi
  fi
  echo "ca \"${backup_ca}\""
}
