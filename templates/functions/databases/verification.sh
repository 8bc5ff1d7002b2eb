# Verifies that every database has its primaries, replicas and subscriptions.

# Records the databases and instances that had already failed, so that they do not fail verification.
record_database_state() {
  local file="${RUN_DIR}/failed-before"
  if [[ -e "${file}" ]]; then return 0; fi
  get_databases | jq -r '.[] | ., .instances[]? | select(.state == "failed").id' >"${file}.new" \
    || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  run mv -T -- "${file}.new" "${file}"
}

# Reads a database from standard input and prints its row of the table. Problems fail verification and notes
# do not. Each argument lists ids, one per line.
assess_database() {
  local failed_before="$1" stopped="$2" lost="$3"
  jq -c --arg failed "${failed_before}" --arg stopped "${stopped}" --arg lost "${lost}" --arg host "${HOST}" '
    def listed($ids): IN(.id; $ids / "\n" | .[]);
    def running: IN(.state; "available", "backing_up") and (.postgres.version or (.error // "") == "");
    def excused: (running | not) and (listed($stopped) or listed($failed));
    def ratio($total): if $total == 0 then "-" else "\(length)/\($total)" end;

    [.instances[]?] as $instances
    | [.spec.nodes[].name] as $nodes
    | ($instances | map(select(running and .postgres.role == "primary"))) as $primaries
    | ($instances | any(.spock.version)) as $spock
    | [$primaries[] | select($spock) | . as $subscriber
      | ($primaries[].node_name | select(. != $subscriber.node_name)) as $provider
      | {$provider, subscriber: .node_name,
        status: (first(.spock.subscriptions[]? | select(.provider_node == $provider).status) // "missing")}
    ] as $subscriptions
    | (.state == "failed" and listed($failed)) as $had_failed

    | def state_problems:
        # Since Control Plane 0.11, a stopped instance makes its database degraded.
        select(.state == "available" or $had_failed
          or (.state == "degraded" and any($instances[]; running | not)) | not)
        | "the database is \(.state): see GET /v1/databases/\(.id)/tasks";
      def instance_problems:
        $instances[] | select(running or excused | not)
        | if listed($lost) and $primaries != [] then
            "\(.id) has no data on \($host): mount its disk, or rebuild it with if-needed/re-add-\($host)-on-\($host).sh"
          elif listed($lost) then "\(.id) has no data on \($host): mount its disk, or restore a database backup"
          else "\(.id) is \(.state)\(if .error then " (\(.error))" else "" end): check Patroni on \(.host_id)" end;
      def node_problems:
        $nodes[] as $node | ($instances | map(select(.node_name == $node))) as $members
        | ($primaries | map(select(.node_name == $node)) | length) as $count
        | select($count != 1 and (any($members[]; running) or ($members == [] and ($had_failed | not))))
        | "\($node) has \($count) primaries: check patronictl list on its hosts";
      def subscription_problems:
        $subscriptions[] | select(.status == "replicating" or (.status == "missing" and $had_failed) | not)
        | "replication from \(.provider) to \(.subscriber) is \(.status): check the Postgres log of \(.subscriber), "
          + "and see Databases in the runbook";
      def service_problems:
        .service_instances[]? | select(.state == "running" or $had_failed | not)
        | "service \(.service_id) is \(.state): check its log on \(.host_id)";

    {
      id,
      primaries: ($primaries | ratio($nodes | length)),
      replicas: (([.spec.nodes[].host_ids[1:][]] | length) as $total
        | $instances | map(select(running)) - $primaries | ratio($total)),
      replication: ($subscriptions | map(select(.status == "replicating"))
        | ratio(if $spock then $nodes | length | . * (. - 1) else 0 end)),
      $subscriptions,
      down: ($instances != [] and all($instances[]; running or excused | not)),
      problems: [state_problems, instance_problems, node_problems, subscription_problems, service_problems],
      notes: [
        (select($had_failed) | "the database had failed before the recovery"),
        ($instances[] | select(excused)
          | if listed($stopped) then "\(.id) was stopped on purpose: start it when you need it"
            else "\(.id) had failed before the recovery" end)]
    }'
}

# Prints the current row of every database. Fails if anything could not be read.
get_database_rows() {
  local databases database response stopped lost failed_before=''
  if [[ -e "${RUN_DIR}/failed-before" ]]; then failed_before=$(<"${RUN_DIR}/failed-before"); fi
  databases=$(list_databases) || return
  for database in ${databases}; do
    response=$(get_database "${database}") || return
    echo "${response}" >"${SCRATCH}/sampled-${database}.json"
    stopped='' lost=''
    if jq -e 'any(.instances[]?; .state != "available")' <<<"${response}" >/dev/null; then
      stopped=$(list_stopped_instances "${database}") || return
      lost=$(list_lost_instances "${database}") || return
    fi
    assess_database "${failed_before}" "${stopped}" "${lost}" <<<"${response}" || return
  done
}

# Reads all samples so far, each an array of rows, and prints the rows to report. A broken subscription shows
# as replicating whenever its worker restarts, so a database with subscriptions needs 6 good samples in a row,
# or 12 once one was seen down. Until then it is unconfirmed, and keeps the row of its last bad sample.
summarize_samples() {
  jq -sc '[last[].id as $id | map(.[] | select(.id == $id))
    | (if last.subscriptions == [] then 1 elif any(.[].subscriptions[]; .status == "down") then 12
      else 6 end) as $needed
    | .[-$needed:] | map(select(.problems != [])) as $bad
    | ($bad[-1] // last) + {unconfirmed: (last.problems == [] and ($bad != [] or length < $needed))}]'
}

# Samples the databases until all are confirmed healthy or the deadline passes, and prints their rows.
sample_databases() {
  local samples_file="${SCRATCH}/database-samples" started now rows summary waiting reported=''
  local -r interval=5 # The Control Plane refreshes an instance's status this often.
  # A database that looks healthy at the deadline may finish its samples, however slow the API is.
  local extra_samples=12
  : >"${samples_file}"
  started=$(get_uptime)
  while true; do
    now=$(get_uptime)
    if rows=$(get_database_rows 2>/dev/null); then
      jq -sc . <<<"${rows}" >>"${samples_file}"
      summary=$(summarize_samples <"${samples_file}")
      waiting=$(jq -r --argjson left "$((started + DEADLINE_FRESH - now))" \
        'map(select(.unconfirmed or (.problems != [] and $left > 0)).id) | join(", ")' <<<"${summary}")
      if [[ -z "${waiting}" ]] || ((now - started >= DEADLINE_FRESH && extra_samples-- == 0)); then break; fi
      if [[ "${waiting}" != "${reported}" ]]; then info "Watching the instances and subscriptions of ${waiting}"; fi
      reported="${waiting}"
    elif ((now - started >= DEADLINE_FRESH)); then
      die 75 "could not read the databases from ${RECOVERY_API}" \
        'check the Control Plane log, then run this script again'
    fi
    sleep "${interval}"
  done
  jq -c '.[] | if .unconfirmed and .problems == []
    then .problems = ["too few samples to confirm replication"] else . end' \
    <<<"${summary}"
}
