# Reads a database, its evidence and its gaps, and prints its row of the final table. $failed, $stopped, $lost,
# $registered, $quarantined, $held and $paused list ids, one per line. $restart says how to restart INSTANCE.
include "instance-rules";
include "replication-rules";

def ratio($total): if $total == 0 then "-" else "\(.)/\($total)" end;
def texts($kind): map(select(.kind == $kind).text);

input | . as $database | input as $evidence | input as $gaps
| [.instances[]? | {id, host_id, node_name, error, status: .state, database_id: $database.id}
  + $evidence[.id]] as $instances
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

[judge_status, ($instances[] | if .state then judge_patroni else judge_silence($primaries != []) end),
  (.spec.nodes[] | judge_node), $replicas[][], $subscriptions[], ($primaries[] | judge_writability, judge_copies),
  ($gaps[] | judge_gap)] as $findings
| (.spec.nodes | length) as $nodes
| {
  id,
  primaries: ($primaries | length | ratio($nodes)),
  replicas: ($replicas | map(select(. == [])) | length | ratio([$database.spec.nodes[].host_ids[1:][]] | length)),
  replication: ($subscriptions | map(select(.kind == "proven")) | length | ratio($nodes * ($nodes - 1))),
  replicating: (if $nodes > 1 and ($primaries | length) == $nodes then $primaries | map({(.node_name): .id}) | add
    else null end),
  down: ($instances != [] and all($instances[]; .state | not) and any($findings[]; .kind == "problem")),
  problems: ($findings | texts("problem")),
  unknowns: ($findings | texts("unknown")),
  excuses: ($findings | texts("excused")),
  chores: [($primaries | select(length == $nodes) | list_unused_slots),
    ($primaries[] | select(.state.awaited_standbys)
      | "commits on \(.node_name) wait for a synchronous standby (\(.state.awaited_standbys)): see no-primary.md")],
  is_final: any($findings[]; .is_final),
  stalled: [$findings[].stalled | values],
  new_repairs: [$findings[].repair | values]
}
