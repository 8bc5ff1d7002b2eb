# Collects the facts about the cluster from which the restore plan is derived. Most come from the preflight checks.

# Prints, as JSON, the facts from which the restore plan is computed. `invalidate_tokens` says whether phase 3 revokes
# old etcd auth tokens: never, always or if-needed. Further arguments are JSON objects with the orchestrator's facts.
describe_restore_plan_facts() {
  local invalidate_tokens="$1" extras=("${@:2}")
  local hosts uptime now progress addresses options decisions backup earlier databases
  local digest='' is_new='true' leader_seen=''
  hosts=$(describe_hosts)
  uptime=$(get_uptime)
  progress=$(describe_recovery_progress)
  addresses=$(format_new_addresses)
  # Take a checksum of etcd's files, so that a later change of the data can be detected. If etcd is running, its
  # revision serves that purpose instead, because a running etcd may rewrite its files without changing any key.
  if [[ "${OWN_STATE}" != 'running' ]]; then digest=$(get_data_digest etcd); fi
  options=$(list_options_affecting_plan)
  decisions=$(get_lost_host_decisions)
  backup=$(describe_backup)
  earlier=$(describe_earlier_attempt)
  databases=$(describe_nodes_in_restore_data)
  now=$(date +%s)
  if has_generated_config . && ! has_recorded_step new-machine; then is_new='false'; fi
  if [[ -e plan-recovery/leader-seen ]]; then leader_seen=$(<plan-recovery/leader-seen); fi
  printf '%s\n' "${backup}" "${earlier}" "${databases}" "${extras[@]}" | jq_collect_facts -sc \
    --arg host "${HOST}" --arg bundle "${PLAN}" --arg recovery "${RUN_DIR##*/}" --arg progress "${progress}" \
    --arg boot "$(</proc/sys/kernel/random/boot_id)" --argjson uptime "${uptime}" --argjson time "${now}" \
    --arg hosts "${hosts}" --arg addresses "${addresses}" --arg destroyed "${DESTROYED_HOSTS}" \
    --arg source "${SOURCE}" --arg digest "${digest%% *}" --arg file_revision "${FILE_REVISION}" \
    --arg backups "${LOCAL_BACKUPS}" --argjson is_new "${is_new}" --arg leader_seen "${leader_seen}" \
    --arg options "${options}" --arg decisions "${decisions}" --arg invalidate_tokens "${invalidate_tokens}"
}

# Prints STATE [NAME]: the state of the recovery in RUN_DIR, and the name of this host's most recent recovery, if any.
describe_recovery_progress() {
  local current state
  current=$(get_current_recovery_dir plan-recovery)
  state=$(get_recovery_state "${RUN_DIR}")
  echo "${state}${current:+ ${current##*/}}"
}

# Prints a line for each host: `client NAME STATE`, or `server NAME STATE REVISION VOTERS HAS_LEADER [FLAG...]`. A
# server's values describe its etcd. The flags are:
#   stopped   the server is up, but an earlier attempt at this recovery has stopped its Control Plane
#   moving    the server got a new address in this run, so its old machine may still be running at the former address
#   moved     the server is this host, and its certificates and configuration may still have an old address
describe_hosts() {
  local host state marks service_state
  for host in "${SERVERS[@]}"; do
    state="${STATE_OF["${host}"]}" marks='' service_state=''
    if [[ "${host}" == "${HOST}" ]]; then
      state="${OWN_STATE}"
      if has_own_address_changed; then marks+=' moved'; fi
    elif [[ "${state}" == 'unreachable' ]] && has_recovery_file id; then
      service_state=$(probe_remote_control_plane "${host}")
    fi
    if [[ "${service_state}" == 'stopped' ]]; then marks+=' stopped'; fi
    if has_moved "${host}" && ! is_listed "${host}" "${SAVED_ADDRESS_CHANGES}"; then marks+=' moving'; fi
    echo "server ${host} ${state} ${REVISION_OF["${host}"]} ${VOTERS_OF["${host}"]} ${HAS_LEADER_OF["${host}"]}${marks}"
  done
  query_each_in_parallel "${CLIENTS[*]}" describe_client_host_state | sed 's/^/client /'
}

# Prints a client host and its state: `running` if its Control Plane accepts connections, `stopped` if only its machine
# answers, or `silent`.
describe_client_host_state() {
  local host="$1"
  local port
  local -A state_of=([open]=running [refused]=stopped [silent]=silent)
  port=$(probe_port "${API_URL_OF["${host}"]}" 1.3) || return
  echo "${host} ${state_of["${port}"]}"
}

# Prints FLAG VALUE for each option of this run that affects the restore plan.
list_options_affecting_plan() {
  local flag
  for flag in "${PLAN_FLAGS[@]}"; do
    if [[ -n "${OPTIONS["${flag}"]:-}" ]]; then printf '%s %s\n' "${flag}" "${OPTIONS["${flag}"]}"; fi
  done
}

# Prints the operator's decisions about lost hosts, as HOST=replace or HOST=retire. Includes earlier runs of this
# recovery.
get_lost_host_decisions() {
  load_lost_host_decisions ''
  add_lost_hosts_from_options
  format_lost_host_decisions
}

# Prints the facts about the backup to restore, as JSON, or nothing if no backup is used.
describe_backup() {
  local digest has_credentials='false'
  if [[ -z "${BACKUP_FILE}" ]]; then return 0; fi
  digest=$(sha256_of_stdin <"${SCRATCH}/backup/manifest.json")
  if [[ "${CREDENTIALS_DIR}" != "${DATA_DIR}" ]]; then has_credentials='true'; fi
  jq -c --arg file "${BACKUP_FILE}" --arg digest "${digest}" --argjson hasCredentials "${has_credentials}" \
    '{backup: {$file, $digest, revision, created, member, voters: (.voters // []), $hasCredentials}}' \
    "${SCRATCH}/backup/manifest.json"
}

# If phase 1 of this recovery has run before, prints what that run decided and restored, as JSON.
describe_earlier_attempt() {
  local plan source='' revision=''
  if [[ ! -d "${RUN_DIR}" ]]; then return 0; fi
  plan=$(get_restore_plan_field '{promotion, steps}')
  if [[ "${SOURCE}" == 'restored' ]]; then source=$(<"${RUN_DIR}/source") revision=$(<"${RUN_DIR}/revision"); fi
  jq_describe_earlier_attempt -nc --argjson plan "${plan:-null}" --arg source "${source}" --arg revision "${revision}"
}

# Prints the database nodes that are recorded in the etcd data to be restored, as JSON. The value is null if that data
# cannot be read. With --skip-forecast, prints nothing.
describe_nodes_in_restore_data() {
  local file='etcd/member/snap/db' own_revision state
  if [[ -n "${OPTIONS['--skip-forecast']:-}" ]]; then return 0; fi
  own_revision=$(get_own_revision)
  if [[ "${SOURCE}" == 'restored' ]]; then
    file="${RUN_DIR}/snapshot.db"
  elif [[ "${SOURCE}" == 'backup' ]] || ((${BACKUP_REVISION:-0} > ${own_revision:-0})); then
    file="${BACKUP_FILE}"
  fi
  state=$(read_nodes_from_etcd_data "${file}" 2>/dev/null 3>&2) || state='null'
  echo "{\"databases\": ${state}}"
}

# Prints the database nodes in the etcd data to be restored, and the time of this host's last heartbeat. Reads a copy in
# memory through a temporary etcd, because the real etcd rejects every login without quorum. Fails if the data exceeds
# 256 MB or the free memory. The result only predicts the recovery's effects, so it is not worth a long wait.
read_nodes_from_etcd_data() (
  local file="$1"
  local copy="${SCRATCH}/preview" copies=1 size free written_at
  size=$(get_file_size "${file}") || return
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    size=$(jq ".size // ${size}" "${SCRATCH}/backup/manifest.json") || return
    copies=2 # the snapshot has to be extracted from the backup first
  fi
  free=$(get_free_space "${SCRATCH}") || return
  # Besides the data, etcd reserves 128 MB for its write-ahead log.
  if ((size > 256 * 1024 * 1024 || free < copies * size / 1024 + 160 * 1024)); then return 1; fi
  # Rarely: a backup is restored
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    file="${copy}.db"
    run_rare_check from-backup preview --from "${BACKUP_FILE}" || return
  fi
  trap stop_temporary_etcd EXIT
  IS_SNAPSHOT_VERIFIED='yes' restore_snapshot "${file}" "${copy}" || return
  start_temporary_etcd "${copy}.log" "${copy}" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" || return
  load_etcd_key_prefix || return
  written_at=$(get_control_plane_etcd_value "/host_statuses/${HOST}" | jq -r '.updated_at | values') || return
  if [[ -n "${written_at}" ]]; then written_at=$(date -d "${written_at}" +%s) || return; fi
  read_etcd_database_state | jq_summarize_nodes -c --argjson writtenAt "${written_at:-null}"
)

# Records a sign of a network partition: another server has an etcd leader, while this host has none. The record is this
# host's etcd revision. It goes to the scratch directory, because check.sh is read-only. Phase 1 saves it to disk.
record_evidence_of_partition() {
  if [[ "${QUORUM_VERDICT}" != 'kept' || "${OWN_STATE}" == 'serving' ]]; then return 0; fi
  if [[ "${REVISION_OF["${HOST}"]}" != 'unknown' ]]; then
    echo "${REVISION_OF["${HOST}"]}"
  else
    describe_earlier_attempt | jq '.earlier.promotion.currentRevision | values'
  fi >"${SCRATCH}/leader-seen"
}
