# Keeps the warnings that a database may be missing rows or objects.
#
# Problem: such a warning describes a past event, which no later check can find again. It has to outlive the recovery
# and the host that has saved it, because the next recovery may be led by another host, or restore an older backup.
# Rule: each warning is a key below plan-recovery/warnings/DATABASE/ in etcd, with the value {text, accepted_in}. It is
# open until --accept sets `accepted_in` to the recovery's ID. The host that saves a warning also keeps it as a line of
# its file plan-recovery/repairs/DATABASE, and copies that line to etcd again if etcd lacks it.

# Saves a warning that a database may be missing rows or objects. A new warning makes the next verification compare all
# tables. Each warning gets a timestamp, so that a repeat of an earlier warning also counts as new.
save_missing_rows_warning() {
  local database="$1" note="$2"
  local time
  printf -v time ' (noted %(%F %T)T)' -1
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note//$'\n'/${time}$'\n'}${time}"
  publish_database_warnings "${database}"
}

# Prints all warnings about a database, including the accepted ones, sorted and one per line.
get_missing_rows_warnings() {
  local database="$1"
  local own
  own=$(get_local_warnings "${database}") || return
  get_keys_below "plan-recovery/warnings/${database}/" | jq -r --arg own "${own}" '[.[].text] + $own / "\n" | unique[]'
}

# Prints the warnings about a database that this host has saved, one per line.
get_local_warnings() {
  local database="$1"
  local file="plan-recovery/repairs/${database}"
  if [[ -e "${file}" ]]; then grep . -- "${file}" || has_exit_status 1; fi
}

# Prints the warnings about a database that this host has saved, and that etcd lacks.
list_unpublished_warnings() {
  local database="$1"
  local own
  own=$(get_local_warnings "${database}") || return
  get_keys_below "plan-recovery/warnings/${database}/" | jq -r --arg own "${own}" '$own / "\n" - [.[].text] | unique[]'
}

# Succeeds if this host has saved a warning about any database that etcd lacks.
has_unpublished_warnings() {
  local file unpublished
  for file in plan-recovery/repairs/*; do
    if [[ ! -f "${file}" ]]; then continue; fi
    unpublished=$(list_unpublished_warnings "${file##*/}") || abort
    if [[ -n "${unpublished}" ]]; then return 0; fi
  done
  return 1
}

# Copies all of this host's warnings to etcd, unless they are there already.
publish_local_warnings() {
  local file
  for file in plan-recovery/repairs/*; do
    if [[ -f "${file}" ]]; then publish_database_warnings "${file##*/}"; fi
  done
}

publish_database_warnings() {
  local database="$1"
  local unpublished
  unpublished=$(list_unpublished_warnings "${database}")
  put_warnings_in_etcd "${database}" "${unpublished}" ''
}

# Writes warnings, one per line, to etcd. `accepted_in` is the ID of the recovery in which the operator has accepted
# them, or empty for open warnings. A key is named after the warning's checksum, so writing it twice adds nothing.
put_warnings_in_etcd() {
  local database="$1" warnings="$2" accepted_in="$3"
  local text hash record
  while IFS= read -r text && [[ -n "${text}" ]]; do
    hash=$(sha256sum <<<"${text}")
    record=$(jq -Rc --arg accepted_in "${accepted_in}" '{text: ., $accepted_in}' <<<"${text}")
    # Rarely: rows may be missing
    # Change: etcdctl put plan-recovery/warnings/<database>/<checksum>
    run etcdctl_timed put "plan-recovery/warnings/${database}/${hash:0:16}" <<<"${record}"
  done <<<"${warnings}"
}
