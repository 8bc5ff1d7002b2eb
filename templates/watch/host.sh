# The checks of watch.sh on the local host: bundle, certificates, backups, recoveries and service configuration.

# Finds out which host this is, sets HOST, and changes to its data directory. The host is recognized by its etcd user
# name, "host-" plus its ID, in the Control Plane's generated.config.json.
enter_own_data_dir() {
  local row host data_dir config
  for row in "${ENDPOINTS[@]}"; do
    read -r host _ _ _ _ _ _ data_dir <<<"${row}"
    if [[ ! -r "${data_dir}/generated.config.json" ]]; then continue; fi
    read -rd '' config <"${data_dir}/generated.config.json"
    if [[ "${config}" == *"\"host-${host}\""* ]] && cd -- "${data_dir}"; then
      HOST="${host}"
      return
    fi
  done
  exit_unknown "cannot read a data directory of cluster ${CLUSTER}. Run this as root on one of its servers"
}

# Prints the entry of ENDPOINTS (host, mode, service, address, URLs and data directory) for this host's first address.
get_local_endpoint() {
  local row
  for row in "${ENDPOINTS[@]}"; do
    if [[ "${row%% *}" == "${HOST}" ]]; then
      printf '%s\n' "${row}"
      return
    fi
  done
}

# Adds a metric with the digest of this script's bundle, so that Prometheus can compare the servers' bundles. An unknown
# digest causes no warning, because this script may have been copied out of the bundle to serve as a Nagios plugin.
export_bundle_digest() {
  local digest
  digest=$(get_bundle_digest) || digest='unknown'
  add_metric bundle_info 1 'The bundle that the monitoring and backup scripts on this host came from.' \
    "digest=\"${digest:0:12}\""
}

# Prints the earliest expiry of the given certificates, in epoch seconds. If a certificate is unreadable, prints that
# file's path instead, and fails.
get_earliest_expiry() {
  local file not_after month day clock year timestamp expiry earliest=''
  local -A months=([Jan]=1 [Feb]=2 [Mar]=3 [Apr]=4 [May]=5 [Jun]=6 [Jul]=7 [Aug]=8 [Sep]=9 [Oct]=10 [Nov]=11 [Dec]=12)
  for file in "$@"; do
    if ! not_after=$(call_openssl x509 -noout -enddate -in "${file}" 2>/dev/null); then
      printf '%s\n' "${file}"
      return 1
    fi
    # Convert the time to ISO 8601, because the date command of uutils (Rust coreutils) cannot read openssl's format.
    read -r month day clock year _ <<<"${not_after#notAfter=}"
    printf -v timestamp '%s-%02d-%02dT%sZ' "${year}" "${months["${month}"]}" "${day#0}" "${clock}"
    expiry=$(date -u -d "${timestamp}" +%s) || return
    if [[ -z "${earliest}" ]] || ((expiry < earliest)); then
      earliest="${expiry}"
    fi
  done
  echo "${earliest}"
}

# Checks when the given certificate files expire. The result is a warning within 30 days, and critical within 7.
check_certificate_expiry() {
  local kind="$1" metric="$2" expiry days remaining
  shift 2
  if ! expiry=$(get_earliest_expiry "$@"); then
    add_check_result "${UNKNOWN}" "could not read an ${kind} certificate${expiry:+ (${expiry})}"
    return
  fi
  days=$(((expiry - NOW) / DAY))
  add_metric "${metric}_expiry_timestamp_seconds" "${expiry}" "When the first ${kind} certificate on this host expires."
  PERFORMANCE_DATA+=" ${metric}_days=${days}"
  if ((expiry <= NOW)); then
    add_check_result "${CRITICAL}" "an ${kind} certificate has expired"
  else
    remaining=$(format_count "${days}" day)
    add_check_result "$((days < 7 ? CRITICAL : days < 30 ? WARNING : OK))" "an ${kind} certificate expires in ${remaining}"
  fi
}

check_etcd_certificates() {
  check_certificate_expiry etcd certificate certificates/*.crt
}

# Checks when the API's certificates expire. The inventory has no path for the server certificate, so that certificate
# is read from a TLS handshake.
check_api_certificates() {
  local ca="$1" certificate="$2" key="$3" row url handshake
  if [[ "${HEALTH["${HOST}"]:-}" == 'down' ]]; then
    check_certificate_expiry API api_certificate "${ca}" "${certificate}"
    return
  fi
  row=$(get_local_endpoint)
  read -r _ _ _ _ url _ <<<"${row}"
  handshake=$(with_timeout 10 openssl s_client -connect "${url#https://}" -cert "${certificate}" -key "${key}" \
    </dev/null 2>&1)
  if [[ "${handshake}" == *'-----END CERTIFICATE-----'* ]]; then
    check_certificate_expiry API api_certificate "${ca}" "${certificate}" <(printf '%s\n' "${handshake}")
  else
    add_check_result "${UNKNOWN}" "could not read the certificate of ${url}"
    check_certificate_expiry API api_certificate "${ca}" "${certificate}"
  fi
}

# Prints a field of a status file in plan-recovery/, where backups and rehearsals record their last result.
get_status_field() {
  local file="plan-recovery/$1" field="$2" key value
  if [[ ! -r "${file}" ]]; then return 1; fi
  while read -r key value; do
    if [[ "${key}" == "${field}" ]]; then
      printf '%s\n' "${value}"
      return
    fi
  done <"${file}"
  return 1
}

# Warns if an event, such as the last backup, is missing or too old. A timestamp in the future also causes a warning,
# because it would keep looking recent.
check_event_is_recent() {
  local subject="$1" metric="$2" timestamp="$3" max_age="$4" age elapsed
  if [[ ! "${timestamp}" =~ ^[1-9][0-9]*$ ]]; then
    add_check_result "${WARNING}" "no ${subject} found"
    return
  elif ((timestamp > NOW + 300)); then
    add_check_result "${WARNING}" "the last ${subject} is dated in the future: check the clock"
    return
  fi
  age=$((NOW - timestamp))
  if ((age < 2 * DAY)); then
    elapsed=$(format_count "$((age / HOUR))" hour)
  else
    elapsed="$((age / DAY)) days"
  fi
  add_metric "${metric}_timestamp_seconds" "${timestamp}" "Time of the last ${subject} on this host."
  PERFORMANCE_DATA+=" ${metric}_age=${age}s"
  add_check_result "$((age >= max_age ? WARNING : OK))" "last ${subject} ${elapsed} ago"
}

# Warns if this host's last backup is missing, incomplete or too old.
check_backup() {
  local file candidate timestamp='' completeness='no' problem='the last backup is incomplete: see plan-recovery/log'
  if ! is_file_system_responding plan-recovery/snapshots; then
    add_check_result "${UNKNOWN}" "the file system of ${PWD}/plan-recovery/snapshots does not respond"
    return
  elif file=$(get_status_field backup file); then
    if [[ -f "${file}" ]]; then
      timestamp=$(get_status_field backup time)
    fi
    completeness=$(get_status_field backup complete)
  else
    # Without a status file, look for the plain etcd snapshots that earlier releases of plan saved as backups.
    for candidate in plan-recovery/snapshots/*.db; do
      if [[ "${candidate}" -nt "${file}" ]]; then
        file="${candidate}"
      fi
    done
    timestamp=$(get_modification_time "${file}" 2>/dev/null)
    problem="a bare etcd snapshot cannot restore a new machine: run set-up.sh --apply on ${HOST}"
  fi
  if [[ -n "${file}" ]]; then
    add_boolean_metric backup_complete "${completeness}" yes 'Whether the last backup holds everything that a restore needs.' \
      "${problem}"
  fi
  check_event_is_recent backup snapshot "${timestamp}" "${BACKUP_MAX_AGE}"
}

# Checks the age of the last off-host copy of the backup. The time comes from plan-recovery/off-host-copy. If other
# backup software makes the copies, that software can write the file.
check_off_host_copy() {
  local timestamp
  if timestamp=$(get_status_field off-host-copy time); then
    check_event_is_recent 'off-host copy' off_host_copy "${timestamp}" "${BACKUP_MAX_AGE}"
  else
    add_check_result "${WARNING}" 'no off-host copy found, so losing every server loses everything'
  fi
}

# Prints DATABASE:NODE for each database node that a recovery on this host still holds (blocks from promotion).
list_blocked_promotions() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" && "${file}" != *.new ]]; then printf '%s\n' "${file##*/}"; fi
  done
}

check_blocked_promotions() {
  local listing
  local -a holds
  listing=$(list_blocked_promotions)
  mapfile -t holds < <(printf '%s' "${listing}")
  add_metric promotion_holds "${#holds[@]}" 'Number of database nodes that a recovery on this host keeps read-only.'
  if ((${#holds[@]} > 0)); then
    add_check_result "${CRITICAL}" "a recovery keeps database nodes read-only (${holds[*]}): run sudo bash recover.sh on ${HOST}"
  fi
}

# Warns about an unfinished recovery, because some servers may not have rejoined the cluster yet. Those servers may
# still have their old etcd data, and only the start guard keeps them from starting with it.
check_for_unfinished_recovery() {
  local directory state unfinished=0
  if ! directory=$(get_current_recovery_dir plan-recovery) || ! state=$(get_recovery_state "${directory:-/nonexistent}"); then
    add_check_result "${UNKNOWN}" 'could not read whether a recovery is unfinished'
    return
  fi
  if is_one_of "${state}" begun restored started cleared rolling-back; then
    unfinished=1
    add_check_result "${WARNING}" "recovery ${directory##*/} is unfinished (${state}): run bash recover.sh --status on ${HOST}"
  fi
  add_metric recovery_unfinished "${unfinished}" 'Whether a recovery or its rollback is unfinished on this host.'
}

# Prints DATABASE:NODE for each new node that the scripts on this host have not opened to clients yet.
list_closed_nodes() {
  local file node
  for file in plan-recovery/closed/*; do
    if [[ ! -r "${file}" ]]; then continue; fi
    while read -r node; do echo "${file##*/}:${node}"; done <"${file}"
  done
}

check_nodes_closed_to_clients() {
  local listing
  local -a nodes
  listing=$(list_closed_nodes)
  mapfile -t nodes < <(printf '%s' "${listing}")
  add_metric closed_nodes "${#nodes[@]}" 'Number of new database nodes that a recovery on this host keeps closed to clients.'
  if ((${#nodes[@]} > 0)); then
    add_check_result "${WARNING}" "new database nodes are closed to clients (${nodes[*]}): unless a recovery script is running, run bash recover.sh on ${HOST}"
  fi
}

# Warns if the last rehearsal on this host has failed, or if there has been none for 14 days.
check_rehearsal() {
  local timestamp result
  timestamp=$(get_status_field rehearsal time)
  check_event_is_recent rehearsal rehearsal "${timestamp}" "$((14 * DAY))"
  if [[ -z "${timestamp}" ]]; then return 0; fi
  result=$(get_status_field rehearsal result)
  add_boolean_metric rehearsal_success "${result}" passed 'Whether the last rehearsal on this host passed.' 'the last rehearsal failed'
  if [[ "${result}" == 'passed' ]]; then
    PERFORMANCE_DATA+=' rehearsal_passed=1'
  else
    PERFORMANCE_DATA+=' rehearsal_passed=0'
  fi
}

# Warns if the stack file has a placement constraint for a Swarm node that no longer exists. Deploying that file would
# stop the Control Plane of the replaced host, which can cost the cluster its quorum.
check_stack_node_constraints() {
  local stack_file="$1" pins nodes swarm_info id fix='correct it'
  local -a stale=()
  if [[ ! -f "${stack_file}" ]]; then return 0; fi # usually only one manager has it
  if ! stack_file=$(realpath -s -- "${stack_file}") || ! pins=$(list_pinned_node_ids "${stack_file}"); then
    add_check_result "${UNKNOWN}" 'could not read the stack file'
    return
  fi
  if ! nodes=$(with_timeout 3 'docker' node ls --quiet 2>/dev/null); then
    # A worker cannot list nodes, and cannot deploy a stack either.
    swarm_info=$(with_timeout 3 'docker' 'info' --format '{{json .}}' 2>/dev/null)
    if [[ "${swarm_info}" != *'"LocalNodeState":"active"'* || "${swarm_info}" != *'"ControlAvailable":false'* ]]; then
      add_check_result "${UNKNOWN}" "could not list the Swarm nodes to check ${stack_file}"
    fi
    return
  fi
  for id in ${pins}; do
    if ! is_listed "${id}" "${nodes}"; then stale+=("${id}"); fi
  done
  add_metric stack_stale_nodes "${#stale[@]}" 'Number of node IDs in the stack file that are not in the Swarm.'
  if ((${#stale[@]} > 0)); then
    if [[ -f "${stack_file}.corrected" ]]; then fix="replace it with ${stack_file}.corrected"; fi
    add_check_result "${WARNING}" "${stack_file} pins services to Swarm nodes that no longer exist (${stale[*]}): ${fix} before the next deploy"
  fi
}

# Prints the Swarm node IDs in the node.id constraints of a stack file.
list_pinned_node_ids() {
  local stack_file="$1"
  sed -E 's/(^|[[:space:]])#.*//' -- "${stack_file}" | { grep -oE 'node\.id *== *[[:alnum:]-]+' || has_exit_status 1; } \
    | sed 's/.*[= ]//' | sort -u
}

check_start_guard() {
  local row unit installed='no'
  row=$(get_local_endpoint)
  read -r _ _ unit _ <<<"${row}"
  if has_start_guard_drop_in "${unit}"; then
    installed='yes'
  fi
  add_boolean_metric start_guard_installed "${installed}" yes 'Whether the start guard is installed.' \
    "the start guard is not installed: run set-up.sh --apply on ${HOST}"
}
