# Applies the verification rules to the facts about a database, without running any query. The input is an array of
# objects, which are merged. Prints the database's report, which is the facts plus these fields:
#   findings, status   what is wrong, and the database's verdict
#   actions            what the script does about the findings with --apply
#   is_settled         false if waiting and checking again could change the result
#   failovers          the Patroni failovers that may have skipped commits, and so require a comparison of all tables
include "failovers";
include "rules";

# Formats the length of an array out of $total, such as "2/3".
def ratio($total): if $total == 0 then "-" else "\(length)/\($total)" end;
# Whether a finding is a failed check, or a check that could not tell.
def is_fault: .status == "broken" or .status == "unknown";
# Maps the status of a finding to the status of its database, the most severe first.
def statuses: [["broken", "BROKEN"], ["unknown", "NOT VERIFIED"], ["excused", "NOT VERIFIED"], ["repair", "REPAIR"],
  ["at risk", "AT RISK"], ["incomplete", "INCOMPLETE"], ["to do", "ok"]];

add | . as $db | (.nodes | length) as $nodes | [.instances[]? | select(.state.is_primary)] as $primaries
| def primary: .node as $node | first($primaries[] | select(.node == $node));
  [.instances[]? | select(.state.is_primary == false)] as $replicas
| [$replicas[] | primary as $primary | [replica_rules($primary)]] as $streams
| [$primaries[] as $provider | $primaries[] | select(.node != $provider.node)
  | [subscription_rules($db; $provider)]] as $subscriptions
| [if .blocker then not_inspected_rules else (database_rules,
    (.instances[] | if .state then instance_rules($db) else unreachable_instance_rules($db) end),
    (.nodes[] | node_rules($db)), $streams[][], $subscriptions[][],
    ($primaries[] | primary_rules($db), unreachable_provider_rules($db; $primaries)),
    (.drift[] | drift_rules)) end] as $health

# The remaining rules apply only to the final verification. The check before a new node is opened to clients uses
# only the health rules above.
| (.run.purpose == "verdict") as $is_verdict
| ($is_verdict and $nodes > 1 and ($primaries | length) == $nodes and all($primaries[]; .spock)) as $has_all_nodes
| [(select($is_verdict) | rule("deleted"; "broken"; .run.is_from_backup and .instances != {}
      and all(.instances[]; .state | not) and any($health[]; .status == "broken"); "no instance is running";
    "only if it was deleted after the backup, run bash recover.sh --delete-database \(.id)")),
  $health[], (select($is_verdict) | unfinished_work_rules, stale_report_rules)] as $basics
| [select($is_verdict) | ([.instances[] | select(.state) | next_failure_rules($db)] | unique[]),
  failover_rules, etcd_member_rules,
  ($replicas[] | primary as $primary | select([replica_rules($primary)] == []) | replica_slot_rules($db; $primary)),
  ($replicas[] | slot_snapshot_rules($db)),
  (select($has_all_nodes) | $primaries[] | unused_slot_rules($primaries))] as $readiness
# Collect the warnings about missing rows (`notes`) that have to be saved:
# - each warning that is not saved yet. One that was accepted in an earlier recovery does not count as saved
# - each warning that another host has left in etcd
# - a warning about a fault that has come back. If rows were compared after the warning was saved, the fault
#   had ended by then, because rows are never compared during such a fault
| ([.notes[]?] - [.earlier_notes[]?]) as $listed
| ($listed - (.verdict.notes // "" | split("\n"))) as $uncompared
| def unless_in($earlier): .note | values | select(IN($earlier[] | sub(" \\(noted [^)]*\\)$"; "")) | not);
  ([($basics[] | unless_in(if is_fault then $uncompared else $listed end)), ($readiness[] | unless_in($listed)),
    .remote_notes[]?] | unique) as $new_notes
| ([.notes[]?] + $new_notes | unique) as $notes

# Schemas and rows are compared only if all nodes answer and have no basic fault, such as broken replication.
| ($has_all_nodes and (any($basics[]; is_fault) | not)) as $is_comparable
| [select($is_comparable) | schema_rules($primaries)] as $schemas
| [select($is_comparable and (any($schemas[]; is_fault) | not)) | row_rules($primaries; $notes)] as $rows
| ($basics + $readiness + [saved_warning_rules($notes - [.accepted_notes[]?])] + $schemas + $rows) as $all
| ($all + [select(any($all[]; is_fault)) | rejection_rules]) as $all
| . + {
  findings: [statuses[][0] as $status | $all[] | select(.status == $status) | {rule, status, text, about}],
  status: first((statuses[] | select(IN(.[0]; $all[].status))[1]), "ok"),
  verified_by: (if has_current_remote_report then .remote_report | {host, age} else null end),
  counts: (if has_current_remote_report then .remote_report.counts elif .blocker then ["?", "?", "?"] else [
    ($primaries | ratio($nodes)),
    ($streams | map(select(. == [])) | ratio([$db.nodes[].hosts[1:][]] | length)),
    ($subscriptions | map(select(. == [])) | ratio($nodes * ($nodes - 1)))] end),
  actions: ["note \($new_notes[])", "forget \(.remote_notes // {} | keys[])", ($all[].action | values)],
  failovers: [select($is_comparable) | list_unchecked_failovers($primaries)[].key],
  is_settled: (any($health[]; .is_final) or (any($health[]; is_fault) or any($all[]; .settles) | not)),
  has_uncompared_rows: ($is_comparable and $rows == [] and (are_rows_compared | not))
}
