# The rules that decide each database's status in the final table. A rule has five arguments: its name, the
# resulting status, its condition, the cause, and the remedy. Within first(...), only the first rule that
# applies is reported.
# A rule can add these fields to its finding:
#   is_final   report the finding at once, because waiting cannot fix the fault, and might hide it
#   settles    wait and check again, because the fault may clear by itself. This is the default for faults
#              of instances and replication that lack is_final
#   note       a warning that rows may be missing even after the remedy. Once saved, it makes verification
#              compare all tables
#   about      the affected objects, such as a slot. An operator who accepts the finding accepts it only for
#              these objects
#   action     what the script does about the finding with --apply
# Decides: the verdict on a database.
include "etcd-servers";
include "failovers";
include "reasons";
include "report-lifetime";
include "schema-approvals";
include "schema-difference";

# Returns a finding with the text "cause: remedy" if the condition holds, or else nothing.
def rule($rule; $status; condition; cause; remedy):
  select(condition) | {$rule, $status, text: ([cause, remedy] | join(": "))};
# Tells the operator to run SQL on a node.
def run_on($node; $sql): "run on \($node): \($sql)";
# Wraps a value in single quotes, for SQL.
def quoted: "\u0027\(.)\u0027";
# Returns the SQL that changes a Postgres setting and reloads the configuration.
def set($name; $value): "ALTER SYSTEM SET \($name) = \($value | quoted); SELECT pg_reload_conf();";

# Whether the database was already in the state "failed" before the recovery.
def had_failed: .state == "failed" and (.run.failed_before as $ids | IN(.id; $ids[]));

# Whether a host of the database has verified it recently, and no update, failover or outage has followed.
def has_current_remote_report: .blocker == "elsewhere" and .remote_report != null and .run.purpose == "verdict"
  and .remote_report.fingerprint == .fingerprint and (.remote_report.age | fabs) <= report_lifetime;

# Whether a finding needs only etcd and the API, so that every host can make it.
def needs_no_query:
  .rule | IN("repair-note", "etcd-members-new", "failover-paused", "no-backup", "host-removed", "host-postponed");

# Judges a database that this host cannot query, by the findings of a host that can. Of the database's hosts, it
# prefers one on which Patroni runs, because the others may be down.
def remote_rules: select(.blocker == "elsewhere")
  | first((.instances[] | select(.is_registered).host), .nodes[].hosts[]) as $host
  | rule("compare-elsewhere"; "unknown"; .run.compared as $ids | IN(.id; $ids[]);
      "\(.run.host) cannot compare its rows"; "run bash recover.sh --compare \(.id) on \($host)")
    // (rule("elsewhere"; "unknown"; has_current_remote_report | not;
      "\(.run.host) has no instance of this database, and so cannot query it"; "run bash recover.sh on \($host)")
      | .about = [$host])
    // (.remote_report.findings[] | select(needs_no_query | not))
  | .is_final = true;

# Reports why a database could not be checked at all.
def not_inspected_rules: remote_rules,
  rule("skipped"; "excused"; .blocker == "skipped"; "skipped with --skip-verification"; empty),
  rule("unreadable"; "unknown"; .blocker == "unreadable";
    "could not read the database from the API"; "check the Control Plane log"),
  rule("inspection-failed"; "unknown"; .blocker == "failed";
    "this script could not inspect the database"; "plan-recovery/log has the details. Run this script again"),
  rule("not-in-backup"; "broken"; .blocker == "not in backup"; .advice; empty);

# Whether each instance is either available according to the API, or `unknown`, and at least one is unknown.
# The API says `unknown` if its last report on an instance is over 10 s old. That makes the database "degraded",
# even if Postgres is fine.
def has_only_stale_reports: [.instances[].status] - ["available", "backing_up"] | unique == ["unknown"];

# Reports an instance that works, but on which the Control Plane has no recent report.
def stale_report_rules: .instances[] | rule("report-stale"; "to do"; .state and .status == "unknown";
  "\(.id) works, but the Control Plane has no recent report on it";
  "check that the Control Plane runs on \(.host), and that the clock of that host is right") + {settles: true};

# Checks the states that the API reports for a database and its services. Ignores "degraded" while an
# instance does not answer, because other rules cover that instance. It may be stopped on purpose, which
# also makes the database "degraded" since Control Plane 0.11.
def database_rules:
  first(
    rule("database-had-failed"; "excused"; had_failed; "the database had failed before the recovery"; empty),
    rule("database-state"; "broken"; .state != "available"
      and (.state != "degraded" or (all(.instances[]; .state) and (has_only_stale_reports | not)));
      "the database is \(.state)"; "see GET /v1/databases/\(.id)/tasks")),
  (select(had_failed | not).services[] | rule("service-down"; "broken"; .state != "running";
    "service \(.id) is \(.state)"; "check its log on \(.host)"));

# Reports why an instance has not answered the queries.
def unreachable_instance_rules($db): first(
  rule("quarantined"; "broken"; .is_quarantined;
    "\(.id) is waiting for its data to be checked"; "run bash recover.sh on \(.host)"),
  rule("stopped"; "excused"; IN(.id; $db.stopped[]?); "\(.id) was stopped on purpose"; "start it when you need it"),
  rule("instance-had-failed"; "excused"; IN(.id; $db.run.failed_before[]);
    "\(.id) had failed before the recovery"; empty),
  rule("no-data"; "broken"; IN(.id; $db.without_data[]?); "\(.id) has no data on \(.host)";
    "mount its disk, or " + if any($db.instances[]; .state.is_primary)
      then "if that is lost for good, rebuild it with bash recover.sh --data-lost \($db.id)" else "restore a database backup" end),
  (.id as $id | rule("name-unresolved"; "broken"; IN($id; $db.unresolved[]?);
    "\($id) is running on \(.host), but its name does not resolve, so no other node can replicate from it";
    $db.run.restart | sub("INSTANCE"; $id))),
  rule("paused"; "broken"; $db.nodes[.node].is_paused;
    "\(.id) does not answer, and a paused Patroni does not start Postgres"; "resume it on \(.host) (see Resuming Patroni in no-primary.md)"),
  rule("no-answer"; "unknown"; .status | IN("available", "backing_up");
    "could not query \(.id) from \($db.run.host)"; "plan-recovery/log says why"),
  rule("instance-down"; "broken"; true;
    "\(.id) is \(.status)\(if .error then " (\(.error))" else "" end)"; "check Patroni on \(.host)"));

# Gives the reason why Postgres has rejected a query. Other rules report the check that has failed with it.
def rejection_rules: .instances[]? | rule("query-rejected"; "unknown"; .rejection; .rejection; empty);

# Checks that the Patroni of a running instance is connected to etcd.
def instance_rules($db): .id as $id
  | rule("disconnected"; "broken"; .is_registered | not;
    "the Patroni of \($id) on \(.host) is not connected to etcd"; $db.run.restart | sub("INSTANCE"; $id));

# Checks that a node has exactly one primary, and every instance that its spec lists.
def node_rules($db): .name as $node | [$db.instances[] | select(.node == $node)] as $members
  | ($members | map(select(.state.is_primary)) | length) as $count
  | select(.is_held or $members != [] or ($db | had_failed | not)) | first(
    rule("held"; "broken"; .is_held;
      "\($node) is held without a primary"; "run bash recover.sh, which says what it is waiting for"),
    rule("primary-count"; "broken"; $count > 1 or ($count == 0 and all($members[]; .state));
      "\($node) has \($count) primaries"; "check patronictl list on its hosts"),
    rule("silent-primary"; "unknown"; $count == 0 and any($members[]; .state);
      "no instance of \($node) that answers is a primary"; empty),
    ((.hosts - [$members[].host]) as $hosts
      | rule("instance-missing"; if $db | had_failed then "excused" else "broken" end; $hosts != [];
        "the spec gives \($node) an instance on \($hosts | join(", ")), but there is none"; "update the database")));

# Checks that a primary accepts writes, has finished copying its tables, and archives its WAL.
def primary_rules($db):
  rule("read-only"; "broken"; .state.is_read_only; "\(.node) refuses writes"; "run the interrupted command again, or "
    + run_on(.node; "SET spock.readonly = off; ALTER SYSTEM RESET spock.readonly; "
      + "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf();"))
    + {is_final: true},
  rule("copying"; "broken"; .spock.syncing[0];
    "\(.node) has not finished copying \(.spock.syncing | join(", "))"; "check its Postgres log"),
  (select($db.nodes[.node].has_backups) | first(
    rule("no-archive-command"; "broken"; .state.is_archiving | not;
      "\(.id) has backups, but its archive_command does not run pgBackRest"; "remove any override of that setting"),
    rule("not-archiving"; "broken"; .archived == false;
      "\(.id) cannot archive its WAL"; "check its Postgres log and its repository"),
    rule("archiving-unknown"; "unknown"; .archived == null; "could not tell whether \(.id) archives its WAL"; empty)));

# Checks that a replica streams from its primary, and has neither fallen behind nor diverged.
def replica_rules($primary):
  .["contains:\($primary.id)"] as $has_caught_up | $primary["contains:\(.id)"] as $is_contained | first(
    rule("replica-diverged"; "broken"; $is_contained == false;
      "\(.id) has commits that its primary \($primary.id) lacks"; "see Other findings in databases.md")
      + {is_final: true, note: "\(.id) had commits that its primary \($primary.id) lacked"},
    rule("replica-delayed"; "excused"; .state.replay_wait == "RecoveryApplyDelay" and $has_caught_up == false;
      "\(.id) is delayed by recovery_min_apply_delay"; "it can be verified only without that setting"),
    rule("replica-paused"; "broken"; .state.replay_wait == "RecoveryPause";
      "\(.id) has paused its replay"; run_on(.id; "SELECT pg_wal_replay_resume();")),
    rule("not-streaming"; "broken"; IN(.id; $primary.state.replicas[]) | not;
      "\(.id) does not stream from \($primary.id)"; "check Patroni on \(.host)"),
    rule("replica-behind"; "broken"; $has_caught_up == false;
      "\(.id) lacks the latest commits of \($primary.id)"; "it may be catching up"),
    rule("replica-unknown"; "unknown"; $is_contained and $has_caught_up | not;
      "could not compare the commits of \(.id) and \($primary.id)"; empty));

# Replication can be tested only if both the subscriber and the provider have answered all queries about it.
def can_test_replication($provider):
  all(.spock, .progress, .received, $provider.spock, $provider.sync_event; . != null);

# Checks replication from the primary $provider to the primary in the input.
def subscription_rules($db; $provider):
  $provider.node as $from | .node as $to | .spock.subscriptions[$from] as {$name, $slot, $is_enabled}
  | "replication from \($from) to \($to)" as $it | (.received[$from].lsn < $provider.first.sync_event) as $is_behind
  | "SELECT spock.sub_enable(\($name | quoted));" as $enable | first(
    rule("no-spock"; "broken"; all(., $provider; .state.has_spock) | not;
      "\($it) is missing, because Spock is not installed"; "update the database"),
    rule("no-subscription"; if $db | had_failed then "excused" else "broken" end; .spock and $name == null;
      "\($it) is missing"; "update the database"),
    rule("replication-unknown"; "unknown"; can_test_replication($provider) | not; "could not test \($it)"; empty),
    rule("slot-parked"; "broken"; IN("plan_recovery_\($to)"; $provider.spock.slots[]);
      "\($it) is waiting for its position to be checked after a promotion"; "run bash recover.sh"),
    rule("disabled-by-exception"; "broken"; .received[$from].is_stopped_by_exception;
      "\($it) has stopped at a transaction that \($to) cannot apply, because spock.exception_behaviour is sub_disable";
      "to discard that transaction and have its rows compared, "
      + run_on($to; "\(set("spock.exception_behaviour"; "transdiscard")) \($enable)")) + {is_final: true},
    rule("disabled"; "broken"; $is_enabled == false; "\($it) is disabled"; run_on($to; $enable)),
    rule("subscriber-ahead"; "broken"; .progress[$from].lsn > $provider.sync_event;
      "\($to) is ahead of the WAL of \($from), and skips its changes";
      ((.progress[$from].lsn - $provider.sync_event) / 16777216 + 1 | ceil) as $segments | run_on($from;
        "SELECT pg_create_restore_point(\("skip" | quoted)), pg_switch_wal() FROM generate_series(1, \($segments));"))
      + {is_final: true, note: "\($from) has lost commits that \($to) had received, and \($to) may have skipped later ones"},
    rule("no-slot"; "broken"; IN($slot; $provider.spock.slots[]) | not;
      "\($it) is down, because \($from) has no slot \($slot)"; run_on($from;
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = \($slot | quoted); "
        + "SELECT pg_create_logical_replication_slot(\($slot | quoted), \("spock_output" | quoted));"))
      + {is_final: true, note: "\($to) may be missing rows of \($from), because its subscription had no slot"},
    ($provider.readiness.awaited_slots | rule("standby-slot"; "broken"; $is_behind and .;
      "\($it) waits for the standby of slot \(.absent), which \(.setting) names on \($from)";
      "bring that standby back. To go on without that standby until you reset the setting, "
      + run_on($from; "ALTER SYSTEM SET \(.setting) = \(.others); SELECT pg_reload_conf();"))),
    rule("dead-connection"; "broken";
      $is_behind and all(.progress, .received; .[$from].is_listening) and IN($slot; $provider.spock.idle_slots[]?);
      "\($it) is waiting on a connection that \($from) has lost"; "run bash recover.sh, which restarts the Spock worker")
      + {is_final: true, action: "restart \(.id) \($slot) \($db.name)"},
    rule("behind-without-standby"; "broken"; $is_behind and $provider.state.awaited_standbys;
      "\($it) is behind while \($from) has no synchronous standby"; "bring a standby back, or see no-primary.md"),
    rule("behind"; "broken"; $is_behind;
      "\($it) is down or behind"; "a test message has not arrived. Check the Postgres logs of \($to) and \($from)"));

# Checks replication from a provider that does not answer queries. The usual test needs the provider to send
# a message. So this rule instead checks whether a subscriber reports its subscription as down.
def unreachable_provider_rules($db; $primaries): .node as $to
  | .progress // {} | to_entries[] | .key as $from
  | select($db.nodes[$from] and (IN($from; $primaries[].node) | not))
  | select(all($db.instances[] | select(.node == $from); IN(.id; $db.stopped[]?, $db.run.failed_before[])) | not)
  | rule("provider-unreachable"; "broken"; .value.is_down;
    "\($to) reports that replication from \($from) is down"; "check that \($from) runs, and that \($to) can reach it");

# Reports an object that is missing or wrong on a node: a replication set, table, subscription, sequence,
# view or extension. Verification first waits and checks again, because a DDL statement may still be
# replicating. A difference caused by a rebuild cannot clear that way, so it is reported at once. The
# exception is a missing table, which can still arrive.
def drift_rules: rule("gap"; "broken"; true; .text; select(.sql) | run_on(.node; .sql))
  + {note: .repair, is_final: (.is_of_rebuilt and .kind != "missing table")};

# These rules check that a database which is healthy now would also survive the next failure without loss.
def next_failure_rules($db): (.readiness.etcd_hosts | list_voters_not_in_config($db.run.voters)) as $unknown
  | rule("readiness-unknown"; "unknown"; .readiness.etcd_hosts == null;
      "could not read the Patroni configuration of \(.id)"; "plan-recovery/log says why") + {settles: true},
    rule("etcd-servers"; "at risk"; $unknown != [];
      "Patroni does not know etcd member \($unknown | join(", "))"; "run bash recover.sh --database \($db.id)")
      + {about: $unknown},
    rule("no-synchronous-standby"; "at risk"; .state.awaited_standbys;
      "commits on \(.node) wait for a synchronous standby (\(.state.awaited_standbys))"; "see no-primary.md")
      + {about: [.node, .state.awaited_standbys]},
    rule("unlogged-discards"; "at risk"; .spock and .readiness.hides_discards;
      "\(.node) does not log what Spock discards"; run_on(.node; set("spock.exception_logging"; "all")))
      + {about: [.node], note: "\(.node) may have discarded transactions without logging them"};

# Warns while a running Patroni may still have an outdated list of etcd members.
def etcd_member_rules: rule("etcd-members-new"; "at risk"; .run.has_new_voters;
  "a running Patroni may not know the servers that have joined etcd"; "stop no server, and run bash recover.sh")
  + {about: []};

# Reports what would keep Patroni from failing over. The scripts never resume a paused Patroni, because whoever
# paused it may still be working on the instances.
def failover_rules: . as $db
  | (.nodes[] | rule("failover-paused"; "at risk"; .is_paused;
      "Patroni is paused on \(.name), so it would neither fail over nor restart Postgres";
      "when the maintenance is over, resume it on \(.hosts[0]) (see Resuming Patroni in no-primary.md)")
      + {about: [.name]}),
    (.instances[] | rule("replica-never-promoted"; "at risk"; .state.is_primary == false and .refuses_failover;
      "\(.id) would not take over, because it has the tag nofailover"; "remove the tag from its patroni.yaml")
      + {about: [.id]});

# Checks that a replica has its primary's logical slots. Without them, subscribers would skip rows after a
# failover.
def replica_slot_rules($db; $primary):
  ([$db.instances[] | select(.node != $primary.node).spock.subscriptions[$primary.node].slot | values]
    - (.readiness.ready_slots | values) | unique | select(. != [])) as $slots
  | "a failover to \(.id) would skip rows, because it lacks the slot \($slots | join(", "))" as $cause | first(
    rule("replica-without-feedback"; "at risk"; .readiness.has_feedback | not;
      $cause; run_on(.id; set("hot_standby_feedback"; "on"))),
    rule("replica-slot-invalid"; "at risk"; $slots - .readiness.invalid_slots != $slots; $cause; run_on(.id;
      "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE wal_status = \("lost" | quoted);")),
    rule("replica-slot-blocked"; "at risk"; $primary.open_transactions[0];
      $cause; "on \($primary.id), end \($primary.open_transactions[0])") + {settles: true},
    rule("replica-slot-missing"; "at risk"; true;
      $cause; "look for spock_failover_slots in its Postgres log on \(.host)") + {settles: true})
    + {about: [.id, $slots[]]};

# Warns if a replica's copies of the logical slots have no consistent snapshot, because a failover could then
# skip commits. A database with a single node has no subscribers, so it is not affected.
def slot_snapshot_rules($db): rule("replica-without-snapshots"; "at risk";
  .readiness.lacks_snapshots and ($db.nodes | length) > 1;
  "a failover to \(.id) may skip the last commits of its primary, because spock.failover_slots_database is not set";
  "set it to \($db.name) in the postgresql_conf of the spec, and restart the instance") + {about: [.id]};

# Reports these scripts' unfinished work, such as a new node that is still closed to clients.
# A user can also close a node by accident, by resubmitting an old spec with the pg_hba rule that rejects
# clients. The advice then includes --database, because recover.sh would not find that node by itself.
def unfinished_work_rules: . as $db
  | (.nodes[] | rule("closed"; "broken"; .is_closed; "\(.name) is closed to clients, because its rebuild is unfinished";
      "run bash recover.sh" + if $db.is_being_rebuilt then "" else " --database \($db.id)" end),
    rule("promotion-unfinished"; "unknown"; .is_promoting;
      "\(.name) has been promoted, and not yet compared with all other nodes"; "run bash recover.sh when they are up"),
    rule("no-backup"; "at risk"; .lacks_backup; "\(.name) has no backup yet"; "run bash recover.sh here")
      + {about: [.name]}),
  (.removed_hosts - .postponed_hosts
    | rule("host-removed"; "incomplete"; length == 1; "\(first) was removed"; "once it has joined again, run bash recover.sh here"),
      rule("host-removed"; "incomplete"; length > 1; "\(join(", ")) were removed";
        "once they have joined again, run bash recover.sh here")),
  (.postponed_hosts[]
    | rule("host-postponed"; "incomplete"; true; "\(.) is waiting for its replicas or services"; "run bash recover.sh here"));

# Reports the replication slots that no subscriber uses.
def unused_slot_rules($primaries): .node as $node | .spock.idle_slots[]?
  | rule("unused-slot"; "at risk"; IN($primaries[].spock.subscriptions[$node].slot) | not;
    "the slot \(.) has no subscriber, and retains WAL"; run_on($node; "SELECT pg_drop_replication_slot(\(quoted));"))
    + {about: [$node, .]};

# Reports the saved warnings that rows may be missing ($notes), until the operator accepts them.
def saved_warning_rules($notes): ($notes[] | rule("repair-note"; "repair"; . != ""; .; empty)),
  rule("repair-note"; "repair"; $notes != []; "when you have dealt with the warnings above (see Repairing a node in databases.md), "
    + "close them with --accept on the recovery host"; empty);

# Whether the operator has approved a difference between the schemas. etcd has each approved one as a line of JSON.
def is_approved_difference($approved): [tojson] - $approved == [] or was_approved_in_words($approved);

# Reports differences between the nodes' schemas. Verification looks twice before it reports a difference,
# because a migration may still be replicating.
def schema_rules($primaries):
  .accepted_differences as $accepted | .run.approved as $approved
  | [.schema_differences[]? | select(is_approved_difference($accepted) | not)] as $new
  | if all($primaries[]; .has_schema) | not then
      rule("schema-unknown"; "unknown"; true; "the schemas of its nodes could not be read"; "plan-recovery/log says why")
    elif $new == [] then empty
    elif IN(.schema_id; $approved[]) then
      {action: "approve \(.schema_id) \(.schema_differences | map(tojson) | join("\n") | @base64)"}
    else (($new[:10][] | describe_difference), ($new[10:] | select(. != []) | "and \(length) more differences"),
        "make the schemas equal (see Schemas differ in databases.md). If they differ on purpose, run bash recover.sh --approve \(.schema_id)")
      as $text | rule("schemas-differ"; "repair"; true; $text; empty)
      + {about: $new, settles: (.earlier_differences == null)} end;

# Whether the rows have been compared in this run. The field `comparison` has the repair script's mode and exit
# status. Status 78 is ambiguous: the repair script is either waiting for a decision, or has refused to start. So
# status 78 counts only if the repair script has saved a new result in etcd.
def are_rows_compared: .comparison.mode == "apply"
  and (.comparison.status == 0 or (.comparison.status == 78 and .verdict.run != .earlier_run));

# Returns each reason to compare the database's rows, as text for the operator.
def list_reasons_to_compare($primaries; $notes): .id as $id
  | [({verdict, losses, notes: ($notes | join("\n")), nodes: [$primaries[] | {node} + .irregularities]} | reasons),
    (list_unchecked_failovers($primaries) | unique_by(.node)[]
      | "Patroni has failed over on \(.node) by itself, which can skip commits"),
    (.run.compared[] | select(. == $id) | "you have asked for a comparison")];

# Reports on the saved result of the last row comparison (the field `verdict`). Only the first rule that applies is
# reported, with all of its messages.
def comparison_rules($primaries; $reasons): [.verdict.findings[]?] as $findings | first(
  [rule("losses-unknown"; "unknown"; any($primaries[]; .irregularities == null);
    "could not tell whether its nodes have missed any commits"; empty)],
  [$findings[] as $text | rule("comparison-unfinished"; "unknown"; .verdict.is_unfinished; $text; empty)],
  [rule("comparison-failed"; "unknown"; .comparison.mode == "apply" and (are_rows_compared | not);
    "its rows could not be compared"; "see the error above")],
  [$findings[] as $text | rule("rows-differ"; "repair"; true; $text; empty)
    + {about: [.verdict | .choices[]?, .undecided[]?, .tables[]?]}],
  [rule("comparison-previewed"; "unknown"; .comparison.mode == "preview" and $reasons != [];
    "a dry run does not save the result of comparing its rows"; "see the comparison above")],
  [$reasons[] as $text | rule("not-compared"; "unknown"; are_rows_compared | not; $text; "run bash recover.sh")]
  | select(. != []))[];

# Whether the repair script still has to compare the database's rows in this run.
def needs_comparison($primaries; $reasons): all($primaries[]; .irregularities != null) and .comparison.status != 0
  and ($reasons != [] or (.verdict.findings[0] != null and .run.may_read_rows));

# Reports on the database's rows, and requests a row comparison if one is needed.
def row_rules($primaries; $notes): list_reasons_to_compare($primaries; $notes) as $reasons
  | comparison_rules($primaries; $reasons), (select(needs_comparison($primaries; $reasons)) | {action: "compare"});
