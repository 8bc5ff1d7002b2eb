# Judges the replication between primaries. A statement that the operator has to run ends its line.
def advise($node; $sql): "run on \($node): \($sql)";

def judge_subscription($provider; $had_failed):
  $provider.node_name as $from | .node_name as $to | .spock.subscriptions[$from] as $subscription
  | "replication from \($from) to \($to)" as $subject
  | if all(., $provider; .state.has_spock) | not then
      problem("\($subject) is missing, because Spock is not installed: update the database")
    elif .spock and $subscription == null then
      if $had_failed then excused("\($subject) is missing") else problem("\($subject) is missing: update the database") end
    elif .spock and .progress and .received and $provider.spock and $provider.sync_event | not then
      unknown("could not test \($subject)")
    elif IN("plan_recovery_\($to)"; $provider.spock.slots[]) then
      problem("\($subject) is waiting for its position to be checked after a promotion: run bash recover.sh")
    elif $subscription.is_enabled == false then
      problem("\($subject) is disabled: " + advise($to; "SELECT spock.sub_enable(\u0027\($subscription.name)\u0027);"))
    elif .progress[$from].lsn > $provider.sync_event then
      ((.progress[$from].lsn - $provider.sync_event) / 16777216 + 1 | ceil) as $segments
      | problem("\($to) is ahead of the WAL of \($from), and skips its changes: " + advise($from;
        "SELECT pg_create_restore_point(\u0027skip\u0027), pg_switch_wal() FROM generate_series(1, \($segments));"))
      + {is_final: true, repair: "\($from) has lost commits that \($to) had received, and \($to) may have skipped later ones"}
    elif IN($subscription.slot; $provider.spock.slots[]) | not then
      "\u0027\($subscription.slot)\u0027" as $slot
      | problem("\($subject) is down, because \($from) has no slot \($subscription.slot): " + advise($from;
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = \($slot); "
        + "SELECT pg_create_logical_replication_slot(\($slot), \u0027spock_output\u0027);"))
      + {is_final: true, repair: "\($to) may be missing rows of \($from), because its subscription had no slot"}
    elif .received[$from].lsn < $provider.first_sync_event and all(.progress, .received; .[$from].is_listening)
      and IN($subscription.slot; $provider.spock.idle_slots[]?) then
      problem("\($subject) is waiting on a connection that \($from) has lost: run bash recover.sh, which ends it")
      + {is_final: true, stalled: "\(.id) \($subscription.slot)"}
    elif .received[$from].lsn < $provider.first_sync_event and $provider.state.awaited_standbys then
      problem("\($subject) is behind while \($from) has no synchronous standby")
    elif .received[$from].lsn < $provider.first_sync_event then
      problem("\($subject) is down or behind: a test message has not arrived. Check the Postgres log of \($to)")
    else {kind: "proven"} end;

# An interrupted promotion or rebuild leaves this behind.
def judge_writability:
  select(.state.is_read_only)
  | problem("\(.node_name) refuses writes: run the interrupted command again, or "
    + advise(.node_name; "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf();"))
  + {is_final: true};

def judge_copies:
  .node_name as $node | .spock.syncing[]? | problem("\($node) has not finished copying \(.): check its Postgres log");

# Reads the primaries of all nodes. A slot that no subscription names retains WAL until the disk is full.
def list_unused_slots:
  select(all(.spock)) | . as $primaries | .[] | .node_name as $node
  | ((.spock.idle_slots // []) - [$primaries[].spock.subscriptions[$node].slot])[]
  | "the slot \(.) has no subscriber, and retains WAL: " + advise($node; "SELECT pg_drop_replication_slot(\u0027\(.)\u0027);");

# See find-gaps.jq. Waiting closes a gap only if a replicated statement was on its way.
def judge_gap:
  problem(if .sql then "\(.text): \(advise(.node; .sql))" else .text end)
  + {repair, is_final: (.is_of_rebuilt and .kind != "missing table")};
