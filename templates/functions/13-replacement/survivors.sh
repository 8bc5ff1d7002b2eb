# Makes the surviving Spock nodes equal before a lost node is removed. Spock does not forward changes, so what only one
# survivor has received would never reach the others.

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local name node primary progress
  name=$(jq -r .spec.database_name "${database_file}")
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}")
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif poll_progress "${database}" "${primary}" "${name}"; then
      progress=$(<"${SCRATCH}/query-result")
    else
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}'
  done
}

# The API can list a restarted primary before its name resolves again. Waiting only serves to keep that from stopping
# the script, so there is no wait if the script goes on regardless, or is already bound to stop.
poll_progress() {
  local database="$1" instance="$2"
  local subject="${instance} to answer"
  if is_divergence_accepted "${database}" || [[ -e "${SCRATCH}/survivor-timed-out" ]]; then
    poll_until 0 "${subject}" yes probe_progress "$@"
  elif ! poll_until "${DEADLINE_FRESH}" "${subject}" yes probe_progress "$@"; then
    : >"${SCRATCH}/survivor-timed-out"
    return 1
  fi
}

probe_progress() {
  local database="$1" instance="$2" name="$3"
  local sql
  sql=$(sql_progress)
  query_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/query-result" 2>"${SCRATCH}/query-error" \
    && echo yes || echo no
}

# Prints ready if every node in the request has a primary on one of the request's hosts.
probe_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq_describe_primaries -nr --slurpfile request "${request_file}" 2>/dev/null \
    || echo unknown
}

# Compares the nodes that remain in removal.json, and writes the result of jq_compare_progress to progress.json.
compare_survivors() {
  local database="$1"
  local directory lost_nodes will_repair=true
  local -a survivors
  directory=$(get_database_directory "${database}")
  get_database "${database}" >"${directory}/status.json"
  mapfile -t survivors < <(jq -r '.spec.nodes[].name' "${directory}/removal.json")
  lost_nodes=$(get_dropped_nodes "${directory}")
  if is_divergence_accepted "${database}"; then will_repair=false; fi

  if [[ -z "${lost_nodes}" ]] || ((${#survivors[@]} == 1)); then
    jq -n --arg node "${survivors[0]}" '{source_node: $node, findings: [], losses: []}'
  else
    get_survivor_progress "${database}" "${directory}/status.json" "${survivors[@]}" \
      | jq_compare_progress -sc --arg lost "${lost_nodes}" --argjson will_repair "${will_repair}"
  fi >"${directory}/progress.json"
}

# Reports every difference between survivors. Exits if one can neither be repaired nor has been accepted.
require_comparable_survivors() {
  local databases=("$@")
  local database directory nodes findings finding unknown=''
  for database in "${databases[@]}"; do
    directory=$(get_database_directory "${database}")
    nodes=$(jq -c '[.spec.nodes[].name]' "${directory}/removal.json")
    get_source_of_truth "${database}" "${nodes}" >/dev/null # exits if it is not one of them
    compare_survivors "${database}"
    findings=$(jq -r '.findings[]' "${directory}/progress.json")
    if [[ -z "${findings}" ]]; then continue; fi
    while read -r finding; do info "Database ${database}: ${finding}"; done <<<"${findings}"
    if is_divergence_accepted "${database}"; then
      report_accepted_divergence "${database}"
    elif jq -e '.losses == null' "${directory}/progress.json" >/dev/null; then
      unknown+="${unknown:+,}${database}"
    else
      info "Before the removal, each surviving node of ${database} gets the rows that it has missed"
    fi
  done
  if [[ -n "${unknown}" ]]; then
    die 78 "the surviving nodes of ${unknown//,/, } may hold different rows, and replication will not repair that" \
      "start the nodes that do not answer, then run this script again. To go on regardless, add --accept-divergence ${unknown}"
  fi
}

is_divergence_accepted() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--accept-divergence']:-}"
}

report_accepted_divergence() {
  local database="$1"
  local directory nodes losses difference
  directory=$(get_database_directory "${database}")
  nodes=$(jq -c '[.spec.nodes[].name]' "${directory}/removal.json")
  losses=$(jq -c '.losses // []' "${directory}/progress.json")
  difference=$(compare_rows "${database}" "${nodes}" "${losses}" | describe_comparison differing)
  if [[ -n "${difference}" ]]; then warn "database ${database}: ${difference}. You have accepted that"; fi
}

# The lost node's name is needed to tell which rows were its own, so this comes before the removal.
converge_survivors() {
  local database="$1"
  local directory nodes findings losses recorded difference source
  directory=$(get_database_directory "${database}")
  nodes=$(jq -c '[.spec.nodes[].name]' "${directory}/removal.json")
  # A node that is copied later would inherit a loss that nothing records for it.
  if is_divergence_accepted "${database}" || jq -e 'length == 1' <<<"${nodes}" >/dev/null; then
    findings=$(jq -r '.findings[]' "${directory}/progress.json")
    if [[ -n "${findings}" ]]; then add_repair_note "${database}" "${findings}"; fi
    forget_losses "${database}"
    return
  fi
  losses=$(jq -c .losses "${directory}/progress.json")
  recorded=$(get_losses "${database}") || die_unreadable "${database}"
  if [[ "${losses}" == '[]' && "${recorded}" == '[]' ]]; then return 0; fi
  require_checked_promotions "${database}" "${nodes}"
  # Rarely: ACE is installed or bundled
  if has_ace; then insert_rows_with_ace "${database}" "${nodes}" "${losses}"; fi
  # When: a surviving node has missed commits
  difference=$(repair_rows "${database}" "${nodes}" "${losses}" | describe_comparison differing)
  if [[ -n "${difference}" ]]; then
    source=$(jq -r .source_node "${directory}/progress.json")
    die 78 "database ${database} has not been repaired: ${difference}" \
      "run this script again. To rebuild those rows from the most complete node \
(see Repairing a node in databases.md), add --source-of-truth ${database}=${source}. To leave them, \
add --accept-divergence ${database}"
  fi
}
