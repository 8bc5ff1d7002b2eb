# Turns the evidence about a database into its row of the final table.

# Prints jq definitions that judge one node's instances. Each finding has a text and one of these kinds:
#   problem      it is broken
#   unknown      it could not be verified
#   excused      it could not be verified, for a reason that the operator knows of
# A finding with `repair` also means that rows may be missing, even after its cause has been fixed. One that
# `is_final` is reported at once, because waiting could only hide it.
get_instance_rules() {
  # shellcheck disable=SC2016  # jq variables
  printf '%s\n' '
    def problem($text): {kind: "problem", $text};
    def unknown($text): {kind: "unknown", $text};
    def excused($text): {kind: "excused", $text};
    def listed($ids): IN(.id; $ids / "\n" | .[]);

    def judge_silence($has_primary):
      if listed($quarantined) then problem("\(.id) is waiting for its data to be checked: run bash recover.sh on \(.host_id)")
      elif listed($stopped) then excused("\(.id) was stopped on purpose: start it when you need it")
      elif listed($failed) then excused("\(.id) had failed before the recovery")
      elif listed($lost) and $has_primary then
        problem("\(.id) has no data on \($host): mount its disk, or rebuild it with bash recover.sh --writes-paused")
      elif listed($lost) then problem("\(.id) has no data on \($host): mount its disk, or restore a database backup")
      elif .status | IN("available", "backing_up") then
        unknown("could not query \(.id) from \($host): plan-recovery/log says why")
      else problem("\(.id) is \(.status)\(if .error then " (\(.error))" else "" end): check Patroni on \(.host_id)") end;

    def judge_replica($primary):
      if .is_contained == false then
        problem("\(.id) has commits that its primary \($primary.id) lacks: see Databases in the manual")
        + {is_final: true, repair: "\(.id) had commits that its primary \($primary.id) lacked"}
      elif IN(.id; $primary.state.replicas[]) | not then
        problem("\(.id) does not stream from \($primary.id): check Patroni on \(.host_id)")
      elif .has_caught_up == false then problem("\(.id) lacks the latest commits of \($primary.id): it may be catching up")
      elif .is_contained and .has_caught_up then empty
      else unknown("could not compare the commits of \(.id) and \($primary.id)") end;

    def judge_archiving:
      if .state.is_archiving | not then problem("\(.id) has backups, but its archive_command does not run pgBackRest")
      elif .archived == false then problem("\(.id) cannot archive its WAL: check its Postgres log and its repository")
      elif .archived then empty
      else unknown("could not tell whether \(.id) archives its WAL") end;'
}

# Prints jq definitions that judge the replication between primaries.
get_replication_rules() {
  # shellcheck disable=SC2016  # jq variables
  printf '%s\n' '
    def judge_subscription($provider; $had_failed):
      $provider.node_name as $from | .node_name as $to | .spock.subscriptions[$from] as $subscription
      | "replication from \($from) to \($to)" as $subject
      | if all(., $provider; .state.has_spock) | not then problem("\($subject) is missing, because Spock is not installed")
        elif .spock and $subscription == null then
          if $had_failed then excused("\($subject) is missing") else problem("\($subject) is missing: update the database") end
        elif .spock and .received and $provider.spock and $provider.sync_event | not then unknown("could not test \($subject)")
        elif IN($subscription.slot; $provider.spock.slots[]) | not then
          problem("\($subject) is down, because \($from) has no slot \($subscription.slot): see Databases in the manual")
          + {is_final: true, repair: "\($to) may be missing rows of \($from), because its subscription had no slot"}
        elif .spock.progress[$from].lsn > $provider.sync_event then
          problem("\($to) is ahead of the WAL of \($from), and skips its changes: see Databases in the manual")
          + {is_final: true, repair: "\($from) has lost commits that \($to) had received, and \($to) may have skipped later ones"}
        elif .received[$from].lsn < $provider.first_sync_event then
          problem("\($subject) is down or behind: a test message has not arrived. Check the Postgres log of \($to)")
        else {kind: "proven"} end;

    # A table that is replicated anywhere must be in the same sets everywhere.
    def judge_tables:
      map(select(.spock)) | ([.[].spock.tables[]] | unique) as $all
      | .[] | .node_name as $node | ($all - .spock.tables) | select(. != [])
      | (.[:3] | map("\(.name) (\(.set))") | join(", ")) + (if length > 3 then " and \(length - 3) more" else "" end)
      | problem("\($node) does not replicate \(.) as other nodes do: see spock.tables, and spock.repset_add_table")
        + {repair: "other nodes may be missing rows of \($node), which did not replicate \(.)"};'
}

# Reads a database and then its evidence, and prints its row of the table. Each argument lists ids, one per line.
assess_database() {
  local failed_before="$1" stopped="$2" lost="$3" quarantined="$4" held="$5"
  local rules
  rules=$(get_instance_rules && get_replication_rules)
  # shellcheck disable=SC2016  # jq variables
  jq -nc --arg failed "${failed_before}" --arg stopped "${stopped}" --arg lost "${lost}" \
    --arg quarantined "${quarantined}" --arg held "${held}" --arg host "${HOST}" "${rules}"'
    def ratio($total): if $total == 0 then "-" else "\(.)/\($total)" end;
    def texts($kind): map(select(.kind == $kind).text);

    input | . as $database | input as $evidence
    | [.instances[]? | {id, host_id, node_name, error, status: .state} + $evidence[.id]] as $instances
    | ($instances | map(select(.state.is_primary))) as $primaries
    | (.state == "failed" and listed($failed)) as $had_failed
    | [$primaries[] | . as $provider | $primaries[] | select(.node_name != $provider.node_name)
      | judge_subscription($provider; $had_failed)] as $subscriptions
    | [$instances[] | select(.state and (.state.is_primary | not)) | .node_name as $node
      | first($primaries[] | select(.node_name == $node)) as $primary | [judge_replica($primary)]] as $replicas

    | def judge_node:
        .name as $node | ($instances | map(select(.node_name == $node))) as $members
        | ($primaries | map(select(.node_name == $node))) as $own
        | if {id: "\($database.id):\($node)"} | listed($held) then
            problem("\($node) is held without a primary: run bash recover.sh, which says what it is waiting for")
          elif $members == [] and $had_failed then empty
          elif ($own | length) > 1 or ($own == [] and all($members[]; .state)) then
            problem("\($node) has \($own | length) primaries: check patronictl list on its hosts")
          elif $own == [] and any($members[]; .state) then unknown("no instance of \($node) that answers is a primary")
          elif .backup_config // $database.spec.backup_config then $own[] | judge_archiving
          else empty end;
      # Since Control Plane 0.11, a stopped instance makes its database degraded.
      def judge_status:
        if $had_failed then excused("the database had failed before the recovery")
        elif .state == "available" or (.state == "degraded" and any($instances[]; .state | not)) then
          .service_instances[]? | select(.state != "running")
          | problem("service \(.service_id) is \(.state): check its log on \(.host_id)")
        else problem("the database is \(.state): see GET /v1/databases/\(.id)/tasks") end;

    [judge_status, ($instances[] | select(.state | not) | judge_silence($primaries != [])),
      (.spec.nodes[] | judge_node), $replicas[][], $subscriptions[], ($primaries | judge_tables)] as $findings
    | (.spec.nodes | length) as $nodes
    | {
      id,
      primaries: ($primaries | length | ratio($nodes)),
      replicas: ($replicas | map(select(. == [])) | length | ratio([$database.spec.nodes[].host_ids[1:][]] | length)),
      replication: ($subscriptions | map(select(.kind == "proven")) | length | ratio($nodes * ($nodes - 1))),
      down: ($instances != [] and all($instances[]; .state | not) and any($findings[]; .kind == "problem")),
      problems: ($findings | texts("problem")),
      unknowns: ($findings | texts("unknown")),
      excuses: ($findings | texts("excused")),
      is_final: any($findings[]; .is_final),
      new_repairs: [$findings[].repair | values]
    }'
}
