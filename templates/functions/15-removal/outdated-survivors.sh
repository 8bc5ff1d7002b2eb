# Reports the commits that a node loses because its only surviving instances had been stopped.
#
# Problem: an instance that was stopped through the API has none of its primary's later commits. If the primary's disk is
# destroyed, that instance becomes the primary as soon as somebody starts it, and the node then looks healthy.
# Rule: the removal saves a warning, so that the database is not `ok` until its owner has accepted the loss.
# Reason: Postgres keeps no trace of the stop, and the lost host's last heartbeat disappears with its removal.

# Adds an entry "DATABASE INSTANCE" to OUTDATED_SURVIVORS for each instance that was stopped when the given hosts were
# lost, unless its node has another surviving instance that was running.
select_outdated_survivors() {
  local database="$1" lost_hosts="$2"
  local file="${SHARED_SCRATCH}/databases/${database}/database.json"
  local last_report time first_later_id stopped instances instance
  last_report=$(jq -r --arg lost "${lost_hosts}" \
    'map(select(IN(.id; $lost / "," | .[]) and .status.state != "healthy").status.updated_at) | max // empty' <<<"${HOST_RECORDS}")
  if [[ -z "${last_report}" ]]; then return 0; fi
  # A task's ID is a UUID that begins with the task's time, in milliseconds.
  time=$(date -d "${last_report}" +%s)
  printf -v first_later_id '%08x-%04x' "$((time * 1000 >> 16))" "$((time * 1000 & 0xFFFF))"
  stopped=$(list_stopped_instances "${database}" "${first_later_id}") || die_database_unreadable "${database}"
  if [[ -z "${stopped}" ]]; then return 0; fi
  instances=$(jq_list_outdated_survivors -r --arg lost "${lost_hosts}" --arg stopped "${stopped}" "${file}")
  for instance in ${instances}; do OUTDATED_SURVIVORS+=("${database} ${instance}"); done
}

# Tells the operator, for the confirmation prompt, which databases lose the commits since an instance was stopped.
announce_outdated_survivors() {
  local entry database instance
  for entry in "${OUTDATED_SURVIVORS[@]}"; do
    read -r database instance <<<"${entry}"
    announce_planned_effect "${database}" "outdated:${instance}" "goes on with ${instance}, which lacks every commit since it was stopped"
  done
}

record_outdated_survivors() {
  local entry database instance
  for entry in "${OUTDATED_SURVIVORS[@]}"; do
    read -r database instance <<<"${entry}"
    record_event outdated instance="${instance}"
    warn_and_record_missing_rows "${database}" "${instance}-stopped" \
      "${instance} was stopped when the other instances of its node were lost, so it lacks their commits since that stop"
  done
}
