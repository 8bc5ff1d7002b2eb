# Deals with what a database update does besides the change that these scripts ask for.
#
# Problem: an update applies the whole spec to every instance. It carries out pending restarts, and after a restore
# from a backup it brings back that backup's settings. An instance that an operator has stopped is either started by the
# update, or makes it fail.
# Rule: the confirmation prompt shows these effects. A stopped instance is started for each update, and stopped again.

# Tells the operator, for the confirmation prompt, what else the update of a database does.
announce_update_side_effects() {
  local database="$1"
  local directory="${SHARED_SCRATCH}/databases/${database}" request='request.json' stopped instance
  announce_planned_effect "${database}" updated 'restarts Postgres where a setting needs it, as after an upgrade of the Control Plane'
  if has_recorded_step from-backup; then
    announce_planned_effect "${database}" spec-reverted 'gets the passwords and settings that the restored backup has'
  fi
  if is_true '.state == "failed"' "${directory}/database.json"; then
    announce_planned_effect "${database}" retried 'gets the spec of its last update, which has failed'
  fi
  if [[ -e "${directory}/removal.json" ]]; then request='removal.json'; fi
  stopped=$(list_instances_to_keep_stopped "${database}" "${directory}/${request}")
  for instance in ${stopped}; do
    announce_planned_effect "${database}" "stopped-again:${instance}" "runs its stopped instance ${instance} during the update, and stops it again"
  done
}

# Prints the instances in an update request that were stopped through the API, and still do not run. Also prints those
# that an interrupted run has not stopped again.
list_instances_to_keep_stopped() {
  local database="$1" request_file="$2"
  local stopped
  stopped=$(list_stopped_instances "${database}") || die_database_unreadable "${database}"
  jq_list_instances_to_keep_stopped -nr --arg stopped "${stopped}" \
    "${request_file}" "${SHARED_SCRATCH}/databases/${database}"/{database,record}.json
}

# Starts the instances that were stopped on purpose, once the pending update's record lists them.
start_stopped_instances() {
  local database="$1"
  local instances instance state
  instances=$(jq -r '.update.stopped[]?' "${SHARED_SCRATCH}/databases/${database}/record.json")
  for instance in ${instances}; do
    state=$(probe_instance_state "${database}" "${instance}") || die_database_unreadable "${database}"
    if ! is_one_of "${state}" stopped unknown; then continue; fi
    info "Starting ${instance}, because the update needs every instance. It will be stopped again"
    # Change: POST ${RECOVERY_API}/v1/databases/${database}/instances/<instance>/start-instance
    run_instance_task "${database}" "${instance}" start
    wait_for "${DEADLINE_TASK}" "${instance} to start" 'check its Patroni' available \
      probe_instance_state "${database}" "${instance}"
  done
}

# Stops the instances that were started only for the last update of a database.
stop_instances_again() {
  local database="$1"
  local instances instance
  instances=$(jq -r '.update.stopped[]?' "${SHARED_SCRATCH}/databases/${database}/record.json")
  for instance in ${instances}; do
    # The API stops only a running instance, and the update may just have restarted this one.
    if ! poll_until "${DEADLINE_FRESH}" "${instance} to run" 'available|degraded|stopped|absent' \
      probe_instance_state "${database}" "${instance}"; then
      warn "${instance} was stopped before the update, but its state is now ${LAST_STATE}. Once it runs, stop it through the API"
      continue
    elif is_one_of "${LAST_STATE}" available degraded; then
      info "Stopping ${instance} again"
      # Change: POST ${RECOVERY_API}/v1/databases/${database}/instances/<instance>/stop-instance
      run_instance_task "${database}" "${instance}" stop
    fi
    # shellcheck disable=SC2016  # a jq variable
    edit_removal_state "${database}" --arg instance "${instance}" '.update.stopped -= [$instance]'
  done
}

# Asks the API to `start` or `stop` an instance, and waits for that task. It is saved in a file of its own, because the
# caller still needs the task of the update.
# Changes for its caller: starts or stops the given instance.
run_instance_task() {
  local database="$1" instance="$2" verb="$3"
  local file="${SCRATCH}/instance-task.json" task
  task=$(start_api_task POST "/v1/databases/${database}/instances/${instance}/${verb}-instance")
  wait_for "${DEADLINE_TASK}" "the Control Plane to ${verb} ${instance}" "see GET /v1/databases/${database}/tasks/${task}" \
    finished probe_task "/v1/databases/${database}/tasks/${task}" "${file}"
  require_completed_task "the ${verb} of ${instance}" "${file}"
}

# Exits if every instance that a node keeps was stopped on purpose. The Control Plane cannot update such a database.
# These scripts do not start a primary themselves, because it would accept writes.
require_no_stopped_node() {
  local database="$1" request_file="$2"
  local stopped instance
  stopped=$(list_instances_to_keep_stopped "${database}" "${request_file}")
  instance=$(jq_find_stopped_node -nr --arg stopped "${stopped}" \
    "${request_file}" "${SHARED_SCRATCH}/databases/${database}/database.json")
  if [[ -n "${instance}" ]]; then
    die 78 "database ${database} cannot be updated, because ${instance} was stopped on purpose, and its node has no other instance" \
      "send POST ${RECOVERY_API}/v1/databases/${database}/instances/${instance}/start-instance and run bash recover.sh. You can stop it again afterwards. If it was a replica, the commits that its lost primary made after the stop will be missing"
  fi
}

# Prints the state of an instance according to the API, or "absent" if its database no longer has it.
probe_instance_state() {
  local database="$1" instance="$2"
  get_database "${database}" | jq -er --arg id "${instance}" '[.instances[]? | select(.id == $id).state][0] // "absent"'
}
