# Prepares the verification of a database, before Postgres is queried. Reads the API's description of the
# database, and the etcd keys and options from inspect_databases. Prints three lines: (1) the database's
# name in Postgres; (2) the replication metadata saved at the last backup, still encoded; (3) the facts
# known so far, as JSON. The facts contain no secrets and no user rows, so they can be logged.
include "closing-rule";

input as $database | $database as {$id, $spec} | input as {$etcd, $run}
| [inputs | select(.id == $id)][0] as $earlier
| (($etcd.removed[$id] | select(.created_at == $database.created_at)) // {hosts: {}}) as $removal
| def own: with_entries(select(.key | startswith("\($id)/")));
  def node: "\($id):\(.name)" as $scope | {name, hosts: .host_ids,
    has_backups: ((.backup_config // $spec.backup_config) != null),
    is_held: ($etcd.holds | has($scope)), is_promoting: ($etcd.promotions | has($scope)),
    is_paused: ($etcd.patroni["\($scope)/config"].pause == true),
    leaders: ([$etcd.patroni["\($scope)/history"][]? | select(.[4]) | {"\(.[0] + 1)": .[4]}] | add),
    checked_timelines: [$etcd.timelines | keys[] | select(startswith("\($scope)/")) | ltrimstr("\($scope)/")],
    is_closed: IN(.name; $database | list_closed_nodes($removal)[]),
    lacks_backup: IN(.name; $removal.first_backups[]?)};
  def instance: {id, host: .host_id, node: .node_name, status: .state, error, first: $earlier.instances[.id].first,
    is_registered: ($etcd.patroni["\($id):\(.node_name)/members/\(.id)"] != null),
    refuses_failover: ($etcd.patroni["\($id):\(.node_name)/members/\(.id)"].tags.nofailover == true),
    is_quarantined: IN(.id; $etcd.quarantine[].id)};
$spec.database_name, ($etcd.baselines[$id] // "" | rtrimstr("\n")),
{$id, $run, name: $spec.database_name, state: $database.state,
  nodes: INDEX($spec.nodes[] | node; .name), instances: INDEX($database.instances[]? | instance; .id),
  services: [$database.service_instances[]? | {id: .service_id, host: .host_id, state}],
  removed_hosts: (($removal.hosts | keys) - [$spec | .nodes, .services | .[]?.host_ids[]] - ($etcd.retired | keys)
    - $planned_retirements / ","),
  postponed_hosts: [$removal.hosts | to_entries[] | select(.value.is_postponed).key],
  is_being_rebuilt: ($removal.closed[0] != null),
  notes: ($notes / "\n" + [$etcd.warnings | own[].text] | unique),
  accepted_notes: [$etcd.warnings | own[] | select(.accepted_in != "").text],
  earlier_notes: [$etcd.warnings | own[] | select(.accepted_in | IN("", $etcd.recovery) | not).text],
  remote_notes: ($etcd.repairs | own), losses: [$etcd.losses | own[]],
  fingerprint: ([$database.updated_at, ($spec.nodes[] | $etcd.patroni["\($id):\(.name)/leader"]),
    ([$database.instances[]? | instance | select(.is_registered).id] | sort)] | tojson),
  remote_report: ([$etcd.reports[$id] | values | select(.recovery == $etcd.recovery)
    | {host, age: ((now | floor) - .saved_at), fingerprint, counts, findings}][0]),
  verdict: ($etcd.verdicts[$id] | {run, checked, notes, findings, remarks, is_unfinished, tables,
    choices: [.plan_id, .questions[]?.choices[]?.id | values], undecided: [.questions[]? | "\(.table) \(.rows)"]}),
  accepted_findings: [$etcd.accepted[$id] | select(.recovery == $etcd.recovery).findings[]],
  accepted_differences: (($etcd.schemas[$id] // "") / "\n"), earlier_differences: $earlier.schema_differences}
