# Finds out whether the surviving Spock nodes received the same transactions from a lost node. Spock does not
# forward changes, so what only one survivor received never reaches the others.

# Prints SQL that returns what a node has received from each provider, as {PROVIDER: {...}}:
#   lsn            the position in the provider's WAL. Spock 6 has renamed its column
#   committed_at   the last commit according to spock.progress, which can miss the final second
#   last_applied   the exact time of the last commit, or null if it is not among the node's recent transactions
get_progress_query() {
  echo "WITH applied AS (
      SELECT c.roident, max(c.timestamp) AS at
      FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
        generate_series(greatest(next - 100000, 3), next) AS id,
        pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
      WHERE current_setting('track_commit_timestamp')::boolean GROUP BY 1)
    SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
      'lsn', greatest(coalesce(to_jsonb(p)->>'remote_commit_lsn', to_jsonb(p)->>'remote_lsn')::pg_lsn, o.remote_lsn)
        - '0/0',
      'committed_at', p.remote_commit_ts, 'last_applied', extract(epoch FROM a.at)::text))
    FROM spock.subscription s
    JOIN spock.node n ON n.node_id = s.sub_origin
    LEFT JOIN spock.progress p ON p.node_id = s.sub_target AND p.remote_node_id = s.sub_origin
    LEFT JOIN pg_replication_origin_status o ON o.external_id = s.sub_slot_name
    LEFT JOIN applied a ON a.roident = n.node_id"
}

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local sql name node primary progress
  sql=$(get_progress_query)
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

# Reads the output of get_survivor_progress, and prints:
#   source_node   a survivor that has everything the others received from the lost nodes, or null
#   findings      a sentence for each lost node on which the survivors differ or could not be compared
compare_progress() {
  local lost_nodes="$1"
  jq -sc --arg lost "${lost_nodes}" '
    def names: map(.node) | join(", ");
    def compare($lost):
      map({node} + .progress[$lost]) | (map(.lsn) | max) as $highest
      | map(select(.lsn == null)) as $unknown
      # Sync events and transactions without replicated rows move the position too.
      | [.[] | select(.lsn == $highest).last_applied | values] as $last_applied
      | map(select(.lsn == $highest or IN(.last_applied; $last_applied[]))) as $complete
      | if $unknown != [] then
          {incomplete: ., finding: "could not determine how much \($unknown | names) received from \($lost)"}
        elif $complete != . then
          (. - $complete) as $behind
          | {incomplete: $behind, finding: (
            "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0].committed_at)); "
            + ($behind | map("\(.node) is \($highest - .lsn) bytes of WAL behind (last commit \(.committed_at))")
              | join("; ")))}
        else empty end;

    [compare($lost / "," | .[])] as $results
    | {source_node: (map(.node) - [$results[].incomplete[].node])[0], findings: [$results[].finding]}'
}

# Prints ready if every node in the request has a primary on one of the request's hosts.
probe_primaries() {
  local database="$1" request_file="$2"
  get_database "${database}" | jq -nr --slurpfile request "${request_file}" '
    [input.instances[]? | select(.postgres.role == "primary")] as $primaries
    | [$request[0].spec.nodes[] | . as {$name, $host_ids}
      | select(any($primaries[]; .node_name == $name and IN(.host_id; $host_ids[])) | not).name]
    | if . == [] then "ready" else "no primary on \(join(", "))" end' 2>/dev/null || echo unknown
}

# Compares the nodes that remain in removal.json, and writes the result of compare_progress to comparison.json.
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
    get_survivor_progress "${database}" "${directory}/status.json" "${survivors[@]}" | compare_progress "${lost_nodes}"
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
