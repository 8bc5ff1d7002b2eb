# Verifies every database by what its instances answer. The API only says which instances there should be.

# Prints the current row of a database. Fails if the API or etcd could not be read. See collect_evidence for `add_more`.
get_database_row() {
  local database="$1" add_more="${2:-true}"
  local file="${SCRATCH}/sampled-${database}.json" job evidence gaps registered restart
  local stopped='' lost='' quarantined='' held='' paused='' failed_before=''
  if [[ -e "${RUN_DIR}/failed-before" ]]; then failed_before=$(<"${RUN_DIR}/failed-before"); fi
  get_database "${database}" >"${file}" || return
  if is_listed "${database}" "${OPTIONS['--skip-verification']:-}"; then
    jq -c '{id, problems: [], excuses: ["skipped with --skip-verification"]}' "${file}"
    return
  elif ! can_query_database "${file}"; then
    jq -c --arg host "${HOST}" '{id, problems: [], is_final: true, elsewhere: .spec.nodes[0].host_ids[0],
      unknowns: ["\($host) has no instance of it, so Postgres accepts no query from there"]}' "${file}"
    return
  fi
  list_registered_instances "${database}" >"${SCRATCH}/registered-${database}" &
  job="$!"
  evidence=$(collect_evidence "${database}" "${file}" "${add_more}") || return
  wait "${job}" || return
  if jq -e 'any(.[]; .state.is_primary | not)' <<<"${evidence}" >/dev/null; then
    held=$(get_keys_below plan-recovery/holds/ | jq -r --arg id "${database}" 'keys[] | select(startswith($id))') || return
  fi
  if jq -e 'any(.[]; .state | not)' <<<"${evidence}" >/dev/null; then
    stopped=$(list_stopped_instances "${database}") || return
    paused=$(get_keys_below "/patroni/${database}:" \
      | jq -r 'to_entries[] | select(.value.pause? == true).key | select(endswith("/config")) | rtrimstr("/config")') || return
    lost=$(list_lost_instances "${database}") || return
    quarantined=$(get_quarantined_instances | jq -r --arg id "${database}" 'select(.database == $id).id') || return
  fi
  gaps=$(get_gaps "${database}" <<<"${evidence}") || return
  registered=$(<"${SCRATCH}/registered-${database}")
  restart=$(describe_restarting_instance INSTANCE)
  jq_assess_database -nc --rawfile failed <(printf '%s' "${failed_before}") \
    --arg stopped "${stopped}" --arg lost "${lost}" --arg registered "${registered}" --arg restart "${restart}" \
    --arg quarantined "${quarantined}" --arg held "${held}" --arg paused "${paused}" --arg host "${HOST}" \
    "${file}" - <<<"${evidence} ${gaps}"
}

# Reads the evidence about a database, and prints what its nodes lack: see jq_find_gaps.
get_gaps() {
  local database="$1"
  local profiles
  profiles=$(jq -c '[.[] | select(.state.is_primary).spock | values | {(.node): .}] | add // empty') || return
  if [[ -z "${profiles}" ]]; then
    echo '[]'
  else
    add_baseline "${database}" <<<"${profiles}" | jq_find_gaps -c
  fi
}

# Calls a function for each database, several at a time, with its output in the file SCRATCH/NAME-DATABASE. The file is
# empty if the function has failed.
ask_databases() (
  local ids="$1" name="$2" ask=("${@:3}")
  local database answer
  for database in ${ids}; do
    : >"${SCRATCH}/${name}-${database}"
    wait_for_job_slot
    {
      answer=$("${ask[@]}" "${database}" 2>/dev/null) || answer=''
      echo "${answer}" >"${SCRATCH}/${name}-${database}"
    } &
  done
  wait
)

sample_database() {
  local database="$1"
  info "Checking database ${database}"
  get_database_row "${database}" add_divergence_questions
}

# Prints the row of every database. One that is not proven is tried again until the deadline, because its instances
# may still be starting or catching up. A caller may set only_databases.
prove_databases() {
  local deadline databases database row pending etcd_records
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  poll_until "${DEADLINE_FRESH}" 'the list of databases' '.*' list_databases 2>/dev/null || die_unreadable_databases
  databases="${only_databases:-${LAST_STATE}}"
  while [[ -n "${databases}" ]]; do
    pending='' etcd_records=$(read_records)
    ask_databases "${databases}" row sample_database
    for database in ${databases}; do
      row=$(<"${SCRATCH}/row-${database}")
      if [[ -n "${row}" ]] && jq -e '.is_final or .problems + .unknowns == []' <<<"${row}" >/dev/null; then
        echo "${row}"
      elif is_before "${deadline}"; then
        pending+="${pending:+ }${database}"
      elif [[ -n "${row}" ]]; then
        echo "${row}"
      else
        die_unreadable_databases
      fi
    done
    databases="${pending}"
    if [[ -z "${pending}" ]]; then break; fi
    info "Waiting for the instances and subscriptions of ${pending// /, }"
    sleep 5
  done | jq -sc 'sort_by(.id)[]'
}

die_unreadable_databases() {
  die 75 "could not read the databases from ${RECOVERY_API}" 'check the Control Plane log, then run this script again'
}
