# Finds out whether the surviving Spock nodes received the same transactions from a lost node. Spock does not
# forward changes, so what only one survivor received never reaches the others.

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local sql name node primary progress
  sql=$(sql_progress)
  name=$(jq -r .spec.database_name "${database_file}")
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}")
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif ! progress=$(retry_once query_instance "${database}" "${primary}" "${name}" "${sql}" \
      2>"${SCRATCH}/query-error"); then
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}'
  done
}

# Prints ready if every node in the request has a primary on one of the request's hosts.
probe_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq_describe_primaries -nr --slurpfile request "${request_file}" 2>/dev/null \
    || echo unknown
}

# Compares the nodes that remain in removal.json, and writes the result of jq_compare_progress to comparison.json.
compare_survivors() {
  local database="$1"
  local directory lost_nodes
  local -a survivors
  directory=$(get_database_directory "${database}")
  get_database "${database}" >"${directory}/status.json"
  mapfile -t survivors < <(jq -r '.spec.nodes[].name' "${directory}/removal.json")
  lost_nodes=$(get_dropped_nodes "${directory}")

  if [[ -z "${lost_nodes}" ]] || ((${#survivors[@]} == 1)); then
    jq -n --arg node "${survivors[0]}" '{source_node: $node, findings: []}'
  else
    get_survivor_progress "${database}" "${directory}/status.json" "${survivors[@]}" \
      | jq_compare_progress -sc --arg lost "${lost_nodes}"
  fi >"${directory}/comparison.json"
}

# Reports every difference between survivors, and exits unless the operator has accepted all of them.
require_equal_survivors() {
  local databases=("$@")
  local database directory findings finding unconfirmed='' affected=''
  for database in "${databases[@]}"; do
    directory=$(get_database_directory "${database}")
    compare_survivors "${database}"
    findings=$(jq -r '.findings[]' "${directory}/comparison.json")
    if [[ -z "${findings}" ]]; then continue; fi
    while read -r finding; do
      warn "database ${database}: ${finding}"
    done <<<"${findings}"
    affected+="${affected:+,}${database}"
    is_listed "${database}" "${OPTIONS['--accept-divergence']:-}" || unconfirmed+="${unconfirmed:+, }${database}"
  done
  if [[ -n "${unconfirmed}" ]]; then
    die 78 "the surviving nodes of ${unconfirmed} may hold different rows, and replication will not repair that" \
      "bring the lost disk back if you can. Otherwise add --accept-divergence ${affected}, and afterwards copy the \
missing rows from the most complete node with pgEdge ACE (table-diff, then table-repair)"
  fi
}
