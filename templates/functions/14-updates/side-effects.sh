# Deals with what a database update does besides the change that these scripts ask for.
#
# Problem: an update applies the whole spec to every instance. It starts the instances that an operator has stopped,
# carries out pending restarts, and after a restore from a backup it brings back the settings of that backup.
# Rule: the confirmation prompt shows these effects, and the stopped instances are stopped again after each update.

# Tells the operator, for the confirmation prompt, what else the update of a database does.
announce_update_side_effects() {
  local database="$1"
  local stopped instance
  announce_planned_effect "${database}" updated 'restarts Postgres where a setting needs it, as after an upgrade of the Control Plane'
  if has_recorded_step from-backup; then
    announce_planned_effect "${database}" spec-reverted 'gets the passwords and settings that the restored backup has'
  fi
  if is_true '.state == "failed"' "${SHARED_SCRATCH}/databases/${database}/database.json"; then
    announce_planned_effect "${database}" retried 'gets the spec of its last update, which has failed'
  fi
  stopped=$(list_instances_to_keep_stopped "${database}")
  for instance in ${stopped}; do
    announce_planned_effect "${database}" "stopped-again:${instance}" "runs its stopped instance ${instance} during the update, and stops it again"
  done
}

# Prints the instances of a database that were stopped through the API, and are still stopped. Also prints those that an
# interrupted run has not stopped again.
list_instances_to_keep_stopped() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local stopped
  stopped=$(list_stopped_instances "${database}") || die_database_unreadable "${database}"
  jq -nr --arg stopped "${stopped}" 'input as {$instances} | input as {$update}
    | [$instances[]? | select(.state == "stopped").id | select(IN($stopped / "\n" | .[]))] + $update.stopped
    | unique[]' "${directory}"/{database,record}.json
}

# Stops the instances that the last update of a database has started, although they were stopped on purpose.
stop_instances_again() {
  local database="$1"
  local instances instance
  instances=$(jq -r '.update.stopped[]?' "${SHARED_SCRATCH}/databases/${database}/record.json")
  for instance in ${instances}; do stop_instance_through_api "${database}" "${instance}"; done
}

stop_instance_through_api() {
  local database="$1" instance="$2"
  local path="/v1/databases/${database}/instances/${instance}/stop-instance" task
  # The API stops only a running instance, and notices a few seconds late that the instance has started.
  poll_until "${DEADLINE_FRESH}" "${instance} to run, so that it can be stopped again" 'available|degraded|absent' \
    probe_instance_state "${database}" "${instance}" || true
  if is_one_of "${LAST_STATE}" available degraded; then
    info "Stopping ${instance} again, which was stopped before the update"
    # Change: POST ${RECOVERY_API}/v1/databases/${database}/instances/<instance>/stop-instance
    task=$(start_api_task POST "${path}")
    wait_for "${DEADLINE_TASK}" "${instance} to stop" "see GET /v1/databases/${database}/tasks/${task}" \
      stopped probe_instance_state "${database}" "${instance}"
  elif ! is_one_of "${LAST_STATE}" absent stopped; then
    warn "${instance} was stopped before the update, but its state is now ${LAST_STATE}. Once it runs, stop it with POST ${RECOVERY_API}${path}"
    return 0
  fi
  # shellcheck disable=SC2016  # a jq variable
  edit_removal_state "${database}" --arg instance "${instance}" '.update.stopped -= [$instance]'
}

# Prints the state of an instance according to the API, or "absent" if its database no longer has it.
probe_instance_state() {
  local database="$1" instance="$2"
  get_database "${database}" | jq -er --arg id "${instance}" '[.instances[]? | select(.id == $id).state][0] // "absent"'
}
