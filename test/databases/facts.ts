// What the facts of verification and promotion mean. The case files and the simulation are checked against this.
// A question that an instance has not answered has no key, and a case may leave out whatever its rule does not read.

import { z } from 'zod';

/** An object whose fields all have a sentence. It has no others. */
function describeObject(fields: Readonly<Record<string, readonly [z.ZodType, string]>>) {
  const shape = Object.entries(fields).map(([name, [type, sentence]]) => [
    name,
    type.nullish().describe(sentence),
  ]);
  return z.strictObject(Object.fromEntries(shape));
}

const text = z.string();
const flag = z.boolean();
const count = z.number();
const names = z.array(text);
const byName = (value: z.ZodType) => z.record(text, value.nullable());
/** In bytes since the start of the WAL. */
const position = z.number();
/** In seconds since 1970, as text, because jq would round it. */
const commitTime = z.string();

const state = describeObject({
  is_primary: [flag, 'It is not in recovery.'],
  timeline: [count, 'The timeline on which it is writing or replaying.'],
  position: [position, 'How far it has written or replayed on that timeline.'],
  history: [text, 'A checksum of the history file, since two timelines can share a number.'],
  is_replaying: [flag, 'It has WAL left to apply, so it may hold more than it shows.'],
  replay_wait: [text, 'What its replay is waiting for.'],
  commits: [byName(commitTime), 'The times of its latest commits, by transaction ID.'],
  next_xid: [count, 'The next transaction ID that it would assign.'],
  replicas: [names, 'The instances that stream from it.'],
  slots: [count, 'How many logical replication slots it has.'],
  is_read_only: [flag, 'The scripts have made it refuse writes.'],
  awaited_standbys: [text, 'The synchronous standbys that its commits are waiting for.'],
  has_spock: [flag, 'Spock is installed.'],
  is_archiving: [flag, 'Its archive_command runs pgBackRest.'],
});

const progress = byName(
  describeObject({
    slot: [text, 'The slot of this subscription on the provider.'],
    lsn: [position, 'Where it would resume. That is too early on a replica and after a crash.'],
    is_listening: [flag, 'Its worker has run for a while, and is waiting for data.'],
    is_down: [flag, 'Spock reports it as down.'],
    is_stopped_by_exception: [flag, 'Spock has disabled it at a transaction that failed.'],
    replayed_lsn: [position, 'The highest position of the provider that WAL replay has seen.'],
    recorded_lsn: [position, 'The position according to spock.progress.'],
    committed_at: [text, 'The last commit according to spock.progress, up to a second early.'],
    last_applied: [commitTime, "The provider's last commit here, if it is a recent one."],
    received_at_least: [commitTime, 'A lower bound for that commit.'],
    received_until: [commitTime, 'An upper bound for that commit.'],
  }),
);

const readiness = describeObject({
  etcd_hosts: [names, 'The etcd servers in its patroni.yaml.'],
  ready_slots: [names, 'Its logical slots that would survive a promotion.'],
  invalid_slots: [names, 'Its slots whose WAL is gone.'],
  has_feedback: [flag, 'hot_standby_feedback is on.'],
  lacks_snapshots: [flag, 'spock.failover_slots_database would take effect here, and is empty.'],
  hides_discards: [flag, 'Spock does not log what it discards.'],
  awaited_slots: [
    describeObject({
      setting: [text, 'The setting that names them.'],
      absent: [text, 'The slots whose standby is away.'],
      others: [text, 'The value of the setting without those.'],
    }),
    "The standbys that have to get a change before Spock's subscribers do.",
  ],
});

const subscription = describeObject({
  name: [text, 'Its name in Spock.'],
  slot: [text, 'The slot that it asks the provider for.'],
  sets: [names, 'The replication sets that it gets.'],
  is_enabled: [flag, 'It has not been disabled.'],
});

const spock = describeObject({
  subscriptions: [byName(subscription), 'Its subscriptions, by provider.'],
  slots: [names, 'Its valid slots.'],
  idle_slots: [names, "Spock's slots that no subscriber is using."],
  syncing: [names, 'The tables that are still being copied to it.'],
});

const irregularities = describeObject({
  has_discards: [flag, 'Spock has discarded a transaction since the last comparison.'],
  recent_from: [text, 'When the incident or the last comparison began, by its own clock.'],
  timelines: [
    z.array(z.strictObject({ timeline: count, history: text })),
    'The timelines that have begun around the incident, with the checksums of their history files.',
  ],
  is_copy: [flag, 'Its data began as a copy, so it has not led the first timeline.'],
  replayed: [z.array(count), 'The range of transaction IDs that it may have applied twice.'],
});

const targets = describeObject({
  sync_event: [position, 'Its first sync event.'],
  commits: [byName(commitTime), 'Its commits at the first look.'],
  segment: [text, 'The first segment that it has closed.'],
});

/** `contains:OTHER` says whether an instance has all the latest commits of another. */
const omitComparisons = (value: unknown) =>
  typeof value === 'object' && value !== null
    ? Object.fromEntries(
        Object.entries(value).filter(
          ([key, answer]) =>
            !key.startsWith('contains:') || !flag.nullable().safeParse(answer).success,
        ),
      )
    : value;

const identity = {
  id: [text, "The instance's ID."],
  host: [text, 'Its host.'],
  is_registered: [flag, 'Its Patroni has a member key in etcd.'],
} as const;

const instance = describeObject({
  ...identity,
  node: [text, 'Its node.'],
  status: [text, 'Its state according to the API.'],
  error: [text, 'Its error according to the API.'],
  rejection: [text, 'The reason that Postgres has given for rejecting a query.'],
  refuses_failover: [flag, 'Its Patroni has the tag nofailover.'],
  is_quarantined: [flag, 'It may not start until its WAL has been checked.'],
  state: [state, 'Where it is in its WAL. Without this, it has not answered.'],
  readiness: [readiness, 'What the next failure would depend on.'],
  spock: [spock, "A primary's subscriptions and slots."],
  progress: [progress, 'What it had received of each provider before any sync event was sent.'],
  sync_event: [position, 'Where a primary has just written a test message for its subscribers.'],
  received: [progress, 'The same as progress, but after the sync events: have they arrived?'],
  first: [targets, 'What later looks wait for, since nobody reaches the latest of a busy primary.'],
  segment: [text, 'The WAL segment that a primary has just closed.'],
  archived: [flag, 'The first such segment has reached the repository.'],
  snapshot: [z.null(), 'It has logged a snapshot, which lets a replica finish copying a slot.'],
  open_transactions: [names, 'The transactions that keep a replica from copying a slot.'],
  irregularities: [irregularities, 'The signs that a primary has missed or repeated commits.'],
  has_schema: [flag, 'Its schema has been read. Only the differences are kept.'],
});

const node = describeObject({
  name: [text, "The node's name."],
  hosts: [names, 'The hosts that the spec gives it.'],
  has_backups: [flag, 'The spec gives it a backup repository.'],
  is_held: [flag, 'None of its instances may be promoted yet.'],
  is_promoting: [flag, 'It has a new primary, which has not been compared with all peers.'],
  is_paused: [flag, 'Its Patroni is paused.'],
  leaders: [byName(text), 'The instance that has led each timeline, as far as Patroni knows.'],
  checked_timelines: [names, 'The timelines whose promotion has been checked for skipped commits.'],
  is_closed: [flag, 'It rejects clients, because its rebuild is unfinished.'],
  lacks_backup: [flag, 'Its new repository has no backup yet.'],
});

const run = describeObject({
  purpose: [z.enum(['verdict', 'opening']), 'Whether this is the final table, or opens a node.'],
  host: [text, 'The host that is asking.'],
  data_dir: [text, 'Its data directory.'],
  voters: [text, 'A line with the name and the client URLs of each voting member.'],
  has_new_voters: [flag, 'A running Patroni may not have asked etcd for all of them yet.'],
  restart: [text, 'How to restart the instance INSTANCE.'],
  is_from_backup: [flag, 'etcd was restored from a backup.'],
  failed_before: [names, 'The databases and instances that had failed before the recovery.'],
  approved: [names, 'The IDs of --approve.'],
  compared: [names, 'The databases whose rows the operator wants compared.'],
  may_read_rows: [flag, "This run may read an application's tables."],
});

const loss = describeObject({
  node: [text, 'The node that has missed commits.'],
  origin: [text, 'The node that has made them.'],
  after: [count, "When they begin, by the origin's clock."],
  before: [count, 'When they end.'],
  reached: [count, 'How far this node has got, if they end where the furthest node has.'],
});

const verdict = describeObject({
  run: [text, 'The run of the repair script that has made it.'],
  checked: [byName(text), 'For each node, the time up to which it covers discarded transactions.'],
  notes: [text, 'The repair notes that it covers.'],
  findings: [names, 'What is left to do.'],
  choices: [names, 'The IDs of the choices that it has left open.'],
  tables: [names, 'The tables to compare again.'],
  undecided: [
    names,
    'Each table whose differences need a decision, with the number of its rows that differ.',
  ],
  remarks: [names, 'What was compared, and what is left on purpose.'],
  is_unfinished: [flag, 'The comparison has run out of time.'],
});

const schemaDifference = z.strictObject({
  object: text,
  part: text,
  variants: z.array(z.strictObject({ value: text.nullable(), nodes: names })),
});

const gap = describeObject({
  node: [text, 'The node that lacks something.'],
  kind: [text, 'What it lacks, such as a set or a sequence.'],
  text: [text, 'That in a sentence.'],
  sql: [text, 'The statement that adds it.'],
  repair: [text, 'The repair note, if rows may be missing because of it.'],
  is_of_rebuilt: [flag, 'The node has been rebuilt.'],
});

const service = describeObject({
  id: [text, "The service's ID."],
  host: [text, 'Its host.'],
  state: [text, 'Its state according to the API.'],
});

const comparison = describeObject({
  mode: [z.enum(['apply', 'preview']), 'Whether it had --apply.'],
  status: [count, 'Its exit status.'],
});

const remoteReport = describeObject({
  host: [text, 'The host that has verified the database.'],
  age: [count, 'How many seconds ago.'],
  fingerprint: [text, 'The fingerprint of the database at that time.'],
  counts: [names, 'Its primaries, replicas and subscriptions.'],
  findings: [z.array(z.unknown()), 'What the rules have found there.'],
});

/** The input of assess-database.jq. A report is judged again after a comparison, so it has those fields too. */
export const databaseFacts = describeObject({
  id: [text, "The database's ID."],
  name: [text, 'Its name in Postgres.'],
  state: [text, 'Its state according to the API.'],
  blocker: [
    z.enum(['skipped', 'elsewhere', 'unreadable', 'failed', 'not in backup']),
    'Why its instances were not asked.',
  ],
  advice: [text, 'What to do about a database that the backup does not know.'],
  run: [run, 'What this run knows and was told.'],
  nodes: [byName(node), 'The nodes of its spec.'],
  instances: [byName(z.preprocess(omitComparisons, instance)), 'The instances that the API lists.'],
  services: [z.array(service), 'Its supporting services.'],
  stopped: [names, 'The instances that were stopped on purpose.'],
  unresolved: [names, 'The instances that Swarm runs, but whose names do not resolve.'],
  without_data: [names, 'The instances of this host that have no data directory.'],
  removed_hosts: [names, 'The hosts that it has lost, and not got back.'],
  postponed_hosts: [names, 'The hosts that are back, and still lack replicas or services.'],
  is_being_rebuilt: [flag, 'The scripts have closed one of its nodes.'],
  drift: [z.array(gap), 'What a node lacks compared with its saved metadata or its peers.'],
  schema_differences: [z.array(schemaDifference), 'How the schemas of its nodes differ.'],
  schema_id: [text, 'The ID that approves those differences.'],
  accepted_differences: [names, 'The differences that have been approved.'],
  accepted_findings: [names, 'The identities of the findings that the operator has accepted.'],
  earlier_differences: [z.array(schemaDifference), 'The differences at the previous look.'],
  notes: [names, 'The saved warnings about missing rows, each with its time.'],
  accepted_notes: [names, 'The saved warnings that the operator has accepted.'],
  earlier_notes: [names, 'The saved warnings that were accepted in an earlier recovery.'],
  remote_notes: [byName(text), 'The repair notes that other hosts have left in etcd.'],
  losses: [z.array(loss), 'The commits that nodes are known to have missed.'],
  fingerprint: [text, 'It changes with every update, failover, start or stop.'],
  remote_report: [remoteReport, 'The report that another host has saved in this recovery.'],
  verdict: [verdict, 'The result of the last comparison of its rows.'],
  comparison: [comparison, 'How the repair script has ended, if this run has started it.'],
  earlier_run: [text, 'The run of the verdict from before that.'],
  findings: [z.array(z.unknown()), 'Of a report: what the rules have found.'],
  status: [text, 'Of a report: its status in the table.'],
  verified_by: [
    z.unknown(),
    'Of a report: the host and the age of the remote report that it uses.',
  ],
  counts: [names, 'Of a report: its primaries, replicas and subscriptions.'],
  actions: [names, 'Of a report: what --apply does about it.'],
  failovers: [names, 'Of a report: the failovers that call for a comparison of all tables.'],
  is_settled: [flag, 'Of a report: another look would not help.'],
  has_uncompared_rows: [flag, 'Of a report: nothing has called for a comparison.'],
});

const replicatedInstance = describeObject({
  ...identity,
  database: [text, 'Its database.'],
  scope: [text, 'Its node, as DATABASE:NODE.'],
  created_at: [text, 'When it was created, which tells it from one that was added again.'],
  quarantine: [z.looseObject({}), 'The record of its quarantine, if it has one.'],
  is_given_up: [flag, 'Its host has left the cluster before the database could drop it.'],
});

/** The first input of decide-hold.jq. */
export const heldNode = describeObject({
  scope: [text, 'The node, as DATABASE:NODE.'],
  database: [text, 'Its database.'],
  leader: [text, "The name in Patroni's leader key."],
  timeline: [count, 'The highest timeline that Patroni knows of.'],
  position: [position, 'The last position that a primary has published.'],
  is_paused: [flag, 'Its Patroni is paused.'],
  was_paused: [flag, 'It was paused when it was held, so its primary may not have stepped down.'],
  fenced: [names, 'The hosts that its promotion need not wait for.'],
  synchronous: [names, 'With synchronous_mode, the instances that have every acknowledged commit.'],
  is_strictly_synchronous: [flag, 'Its commits wait for as long as it has no standby.'],
  instances: [z.array(replicatedInstance), 'Its instances.'],
});

const answer = describeObject({
  state: [state, 'Where it is in its WAL. Without this, it has not answered.'],
  has_data: [flag, 'It is not running, but its data is on this host.'],
  is_locked_out: [flag, 'It has lost its etcd login with its host, and can never start again.'],
});

/** Each further input: a round of answers by instance, or why this host does not query the database at all. */
export const holdAnswers = z.union([
  z.object({ is_out_of_reach: z.literal(true) }),
  z.object({ old_cluster: z.object({ serving: text, unknown: text }) }),
  byName(z.preprocess(omitComparisons, answer)),
]);

const peer = describeObject({
  has_slot: [flag, "The new primary has parked this peer's slot."],
  position: [position, 'The end of its WAL when it was promoted.'],
  last_commit: [commitTime, 'Its last own commit by then.'],
  received_until: [commitTime, "Up to when it had this peer's commits by then."],
  sent_until: [commitTime, 'Up to when this peer had its commits, on getting its slot back.'],
});

/** The value of plan-recovery/promotions/NODE. */
export const promotionRecord = describeObject({
  may_lag: [flag, 'An instance that was left out may have had more commits.'],
  read_only: [names, 'The instances that refuse writes until they have been prepared.'],
  is_promoted: [flag, 'Postgres has confirmed the promotion.'],
  peers: [byName(peer), 'The other nodes that have not been compared with it yet.'],
});
