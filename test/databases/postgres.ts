// Postgres instances that answer the queries of verification. By default they agree with the API, and are healthy.

import type { Cluster, Database } from './cluster.ts';

const position = 50_331_648;

export const etcdHosts = [1, 2, 3].map((n) => `host-${n}:2379`);

const equalRows = {
  is_planned: true,
  tables: 1,
  compared: 1,
  changes: [],
  questions: [],
  doubts: [],
};

const missedRows = { node: 'n1', table: 'public.t', inserts: 150, updates: 0, deletes: 0 };
export const provedPlan = { changes: [{ ...missedRows, evidence: 'missed commits of n2' }] };

/** The missed commits may have deleted rows, which the WAL no longer shows. */
export const heldPlan = {
  ...provedPlan,
  doubts: [{ node: 'n1', origin: 'n2', text: 'are no longer all in the WAL' }],
  questions: [
    {
      table: 'public.t',
      rows: 160,
      is_blocking: true,
      choices: [{ id: '0a1b2c3d', source: 'n3', counts: [{ node: 'n1', deletes: 160 }] }],
    },
  ],
};

/** What an instance answers instead. `null` as a whole or as an answer makes the query fail. */
export interface Answers {
  readonly state?: object;
  readonly readiness?: object;
  readonly spock?: object | null;
  /** Its progress before and after the sync events. */
  readonly progress?: object;
  readonly received?: object;
  readonly syncEvent?: () => number;
  readonly streamedMegabytes?: () => number;
  readonly backedUpMegabytes?: () => number;
  readonly copy?: () => object;
  readonly hasCommits?: boolean | null;
  readonly changed?: readonly object[];
  readonly needs?: readonly string[];
  readonly disk?: object;
  readonly irregularities?: object | null;
  readonly schema?: object | null;
  readonly isArchived?: boolean | null;
}

/** The reply to a psql command: undefined if it is no query of verification, and null if it fails. */
export function answerQuery(
  { database: current, samples, postgres, commands, plans }: Cluster,
  command: string,
): unknown {
  const database = samples[0] ?? current;
  const lastOf = (word: string) => commands.findLastIndex((earlier) => earlier.includes(word));
  const isVerifying =
    lastOf('is_replaying') >= 0 || lastOf('has_large_objects') > lastOf('has_discards');
  const hasSentEvents = lastOf('SELECT spock.sync_event() -') > lastOf('has_large_objects');
  const id = /host=postgres-([\w-]+)/u.exec(command)?.[1] ?? '';
  const instance = database.instances.find((each) => each.id === id);
  const given = postgres[id];
  const isUp = given === undefined ? instance?.state === 'available' : given !== null;
  const answers = given ?? {};
  const perNode = <T>(value: T) =>
    Object.fromEntries(database.spec.nodes.map(({ name }) => [name, value]));
  const progress = perNode({ lsn: position });
  const replies: Readonly<Record<string, () => unknown>> = {
    'pg_temp.advance': () => {
      const plan = plans.shift();
      return plan === null ? null : { ...equalRows, ...plan };
    },
    'pg_temp.change_nodes': () => answers.changed ?? [missedRows],
    'plan_comparison CASCADE': () => true,
    'plan-recovery comparison': () => true,
    restarted_workers: () => delete postgres[id],
    forget_streaming: () => [],
    local_host: () => perNode({ id: 1, dsn: 'host=node' }),
    has_discards: () => (answers.irregularities === null ? null : { ...answers.irregularities }),
    of_extensions: () =>
      answers.schema === null ? null : { schema: { ...answers.schema }, local: [], digests: {} },
    pg_db_role_setting: () => ({}),
    is_blocking: () => ({ blockers: [], needs: answers.needs ?? [] }),
    has_failed: answers.copy ?? (() => ({})),
    'plan.sources': () => true,
    pg_drop_replication_slot: () => true,
    'pg_service.conf': () => true,
    '-wFc': () => 'dump',
    'ALTER SYSTEM': () => true,
    pg_reload_conf: () => true,
    'sync -f': () => true,
    'df -Pk': () => ({ size: position, free: 2 ** 30, wal_rate: 1000, ...answers.disk }),
    etcd_hosts: () => ({ etcd_hosts: etcdHosts, ready_slots: ['spk'], ...answers.readiness }),
    pg_prepared_xacts: () => [],
    is_replaying: () => ({
      is_primary: instance?.postgres?.role === 'primary',
      commits: { 740: '1798260792.631311' },
      replicas: database.instances.map((each) => each.id),
      has_spock: true,
      is_archiving: true,
      ...answers.state,
    }),
    has_large_objects: () =>
      answers.spock === null
        ? null
        : {
            node: instance?.node_name,
            system: id,
            sets: { default: [true, true, true, true] },
            tables: { 'public.t': [{ set: 'default' }] },
            subscriptions: perNode({
              name: 'sub',
              slot: 'spk',
              sets: ['default'],
              is_enabled: true,
            }),
            syncing: [],
            slots: ['spk'],
            sequences: {},
            views: [],
            extensions: [],
            ...answers.spock,
          },
    'spock.sync_event': answers.syncEvent ?? (() => position),
    // The removal of a host asks this too.
    ...(isVerifying && {
      'spock.progress': () => ({
        ...progress,
        ...(hasSentEvents ? answers.received : answers.progress),
      }),
    }),
    pg_stat_progress_basebackup: answers.streamedMegabytes ?? (() => 0),
    szCplt: answers.backedUpMegabytes ?? (() => 0),
    node_local_interface: () => true,
    jsonb_each_text: () => ('hasCommits' in answers ? answers.hasCommits : true),
    pg_switch_wal: () => (answers.isArchived === null ? null : '000000010000000000000003'),
    pg_ls_archive_statusdir: () => answers.isArchived ?? true,
  };
  const reply = Object.entries(replies).find(([word]) => command.includes(word))?.[1];
  if (reply === undefined) return undefined;
  return isUp ? reply() : null;
}

/** A resource state that says how to reach each instance. Only that of db1 is recorded. */
export function describeResources({ instances }: Database): string {
  const entries = instances.map(({ id }) => [
    id,
    { attributes: { connection_info: { PeerHost: `postgres-${id}`, PeerPort: 5432 } } },
  ]);
  return JSON.stringify({
    state: { resources: { 'database.instance': Object.fromEntries(entries) } },
  });
}
