# Tells the operator, before phase 1, what phases 3 and 4 will do with each database node.

# Tells the operator, for each database node, whether it will keep its primary, get a new one, or stay read-only.
# `restarted` is the host whose database instances the recovery will restart, or empty.
announce_expected_node_outcomes() {
  local restarted="$1"
  local state silent off forecast lines confirmed=''
  state=$(read_state_to_restore 2>/dev/null 3>&2) || state='{}'
  announce_restored_data_age "${state}"
  silent=$(list_hosts_with_postgres_down)
  off=$(list_unresponsive_hosts "${CLIENTS[*]}")
  forecast=$(jq_forecast_nodes -c --arg silent "${silent}" --arg off "${off}" --arg servers "${SERVERS[*]}" \
    --arg restarted "${restarted}" --arg destroyed "${DESTROYED_HOSTS},${OPTIONS[--also]:-}" \
    --arg current "${IS_DATA_CURRENT}" <<<"${state}")
  lines=$(jq -r '.lines[]' <<<"${forecast}")
  announce_planned_effects "${lines}"
  if is_true .promotes <<<"${forecast}"; then add_irreversible_effect 'promoting a replica'; fi
  # Make recover.sh ask the operator whether the other servers could have kept running without this host. If so, a
  # failover may have happened that this host's etcd has not seen. With only two servers that is impossible, because one
  # server alone has no quorum.
  if ((${#SERVERS[@]} > 2)) && is_true .trusts_leaders <<<"${forecast}"; then
    if has_marker_file id && was_etcd_data_up_to_date; then confirmed='no'; fi
    request_prompt_for_option --hold-promotions "${confirmed}"
  fi
}

# Prints the instances, Patroni's keys and the time of this host's last heartbeat, from the data that will be restored.
# An etcd without quorum rejects every login, so this starts a temporary etcd on a copy in memory. Fails if the data is
# larger than 256 MB or does not fit, because a forecast is not worth delaying the recovery.
read_state_to_restore() (
  local file="${RESTORED_FILE}" copy="${SCRATCH}/preview" copies=1 size free
  size=$(stat -L -c %s -- "${file}") || return
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    size=$(jq ".size // ${size}" "${SCRATCH}/backup/manifest.json") || return
    copies=2 # the snapshot has to be extracted from the backup first
  fi
  free=$(df -k --output=avail "${SCRATCH}" | tail -n 1) || return
  # Besides the data, etcd reserves 128 MB for its write-ahead log.
  if ((size > 256 * 1024 * 1024 || free < copies * size / 1024 + 160 * 1024)); then return 1; fi
  if [[ "${file}" == "${BACKUP_FILE}" ]]; then
    file="${copy}.db"
    extract_snapshot "${BACKUP_FILE}" "${SCRATCH}/backup" "${file}" || return
  fi
  trap stop_temporary_etcd EXIT
  IS_SNAPSHOT_VERIFIED='yes' restore_snapshot "${file}" "${copy}" || return
  start_temporary_etcd "${copy}.log" "${copy}" "${LOOPBACK_ETCD}" "${LOOPBACK_ETCD}" || return
  load_etcd_key_prefix || return
  { read_etcd_database_state && get_control_plane_etcd_value "/host_statuses/${HOST}"; } \
    | jq -sc '{instances: .[0].instances, keys: .[0].patroni, written_at: .[1].updated_at}'
)

announce_restored_data_age() {
  local state="$1"
  local written_at age='unknown'
  if [[ "${RESTORED_FILE}" == "${BACKUP_FILE}" ]]; then
    age=$(get_age_of_restored_backup)
  elif is_true .written_at <<<"${state}"; then
    written_at=$(jq -r .written_at <<<"${state}")
    written_at=$(date -d "${written_at}" +%s)
    age=$(get_age "${written_at}")
  fi
  announce_planned_effect 'etcd' "age of that data: ${age}"
}

# Prints the hosts whose Postgres instances may be down. Those are the other hosts whose Control Plane does not answer,
# and this host if it is a new machine.
list_hosts_with_postgres_down() {
  local survivors host listening
  local -a client_urls=()
  survivors=$(get_surviving_servers)
  if has_generated_config . && ! has_marker_file new-machine; then survivors+=" ${HOST}"; fi
  for host in "${CLIENTS[@]}"; do client_urls+=("${API_URL_OF["${host}"]}"); done
  listening=$(get_listening_endpoints 1.3 "${client_urls[@]}")
  for host in "${HOSTS[@]}"; do
    if ! is_listed "${host}" "${survivors}" && ! is_listed "${API_URL_OF["${host}"]}" "${listening}"; then
      echo "${host}"
    fi
  done
}
