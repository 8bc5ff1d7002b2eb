// @module-tag slow

import { utimesSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type Database, readRecording, storeCertificates } from './cluster.ts';
import { expectExit, startHost } from './host.ts';
import { type Answers, describeResources, provedPlan } from './postgres.ts';

async function startWith(recording: string) {
  const host = await startHost();
  const database = readRecording(recording);
  host.cluster.database = database;
  if (database.id !== 'db1')
    host.cluster.etcd.set(`/resource_state/${database.id}`, describeResources(database));
  const findId = (node: string, role = 'primary') =>
    database.instances.find((each) => each.node_name === node && each.postgres?.role === role)
      ?.id ?? '';
  return { ...host, findId, verify: () => host.call('verify', 'verify_databases') };
}

test('a healthy database is proven without waiting', async () => {
  const { verify, read } = await startWith('healthy-with-replicas');
  expectExit(await verify(), 0, /db2 +ok +2\/2 +2\/2 +2\/2 +nothing/u);
  expect(read('clock')).toBe('0');
});

test('without databases, nothing is waited for', async () => {
  const { cluster, verify, read } = await startWith('healthy-three-nodes');
  cluster.overrides.set('GET /v1/databases', [200, { databases: [] }]);
  expectExit(await verify(), 0, 'no databases');
  expect(read('clock')).toBe('0');
});

test('Postgres is right against the API, in both directions', async () => {
  const { cluster, verify, findId } = await startWith('broken-subscription');
  for (const instance of cluster.database.instances) delete instance.spock;
  expectExit(await verify(), 0, /db2 +ok +2\/2 +2\/2 +2\/2/u);
  cluster.postgres[findId('n1')] = { received: { n2: { lsn: 1 } } };
  expectExit(
    await verify(),
    75,
    /db2 +BROKEN +2\/2 +2\/2 +1\/2 +replication from n2 to n1 is down or behind/u,
  );
});

test.each([
  ['swarm', 'label=pgedge.instance.id=db1-n1-689qacsi | xargs docker service update --force'],
  ['systemd', 'systemctl restart patroni-db1-n1-689qacsi'],
] as const)(
  'on %s, a Patroni that has lost etcd in a restart is found when its lease expires',
  { tags: ['exhaustive'] },
  async (orchestrator, command) => {
    const { cluster, call, read } = await startHost(orchestrator);
    storeCertificates(cluster);
    cluster.etcd.set('/patroni/db1:n1/config', '{"ttl": 300}');
    Object.defineProperty(cluster, 'disconnected', {
      get: () => (read('clock') === '0' ? [] : ['db1-n1-689qacsi']),
    });
    expectExit(
      await call('verify', 'verify_databases'),
      75,
      /db1 +BROKEN +3\/3/u,
      'on host-1 is not connected to etcd',
      command,
    );
  },
);

test.each([
  ['long ago', 1000, /^(?!.*Waiting)/su],
  ['recently', 150, /Waiting 1\d\d s/u],
  ['before the clock was set back', -9000, /Waiting 302 s/u],
])('leases get one TTL to expire after a restart %s', async (_, age, expected) => {
  const { cluster, call, write, directory, recordStep } = await startHost();
  cluster.etcd.set('/patroni/db1:n1/config', '{}');
  cluster.etcd.set('/patroni/db1:n2/config', '{"ttl": 300}');
  write('plan-recovery/run/restarted.host-2');
  recordStep('started', 1);
  utimesSync(`${directory}/plan-recovery/run/restarted.host-2`, 0, Date.now() / 1000 - age);
  expectExit(await call('verify', 'verify_databases'), 0, expected);
});

test('a busy node passes once it is past the first sync event', async () => {
  const { cluster, verify, findId } = await startWith('healthy-with-replicas');
  let event = 50_331_648;
  const received = {
    n2: {
      get lsn() {
        return event - 1;
      },
    },
  };
  cluster.postgres[findId('n2')] = { syncEvent: () => (event += 10) };
  cluster.postgres[findId('n1')] = { received };
  expectExit(await verify(), 0, 'Waiting for', /db2 +ok/u);
});

test.each<[string, Answers]>([
  ['n1 has no slot spk', { spock: { slots: [] } }],
  ['n1 does not replicate public.t (default)', { spock: { tables: { 'public.t': [] } } }],
  ['n1 is ahead of the WAL of n2', { progress: { n2: { lsn: 9e9 } } }],
  ['has commits that its primary', { hasCommits: false }],
])(
  'still asks for a repair after this is fixed: %s',
  { tags: ['exhaustive'] },
  async (problem, answers) => {
    const { cluster, verify, findId } = await startWith('healthy-with-replicas');
    cluster.postgres[findId('n1')] = answers;
    expectExit(await verify(), 75, /db2 +BROKEN/u, problem);
    cluster.postgres = {};
    expectExit(await verify(), 0, /db2 +REPAIR/u, 'Repairing a node');
  },
);

test.each<[string, string, 'primary' | 'replica', Answers | null]>([
  ['BROKEN', 'from n2 to n1 is missing: update', 'primary', { spock: { subscriptions: {} } }],
  ['BROKEN', 'because Spock is not installed', 'primary', { state: { has_spock: false } }],
  ['BROKEN', 'n1 has 0 primaries', 'primary', { state: { is_primary: false } }],
  ['BROKEN', 'n1 has 2 primaries', 'replica', { state: { is_primary: true } }],
  ['BROKEN', 'does not stream from', 'primary', { state: { replicas: [] } }],
  ['BROKEN', 'lacks the latest commits of', 'replica', { hasCommits: false }],
  ['BROKEN', 'cannot archive its WAL', 'primary', { isArchived: false }],
  ['BROKEN', 'does not run pgBackRest', 'primary', { state: { is_archiving: false } }],
  ['NOT VERIFIED', 'could not query db2-n1', 'primary', null],
  ['NOT VERIFIED', 'could not test replication from n1', 'primary', { spock: null }],
  ['NOT VERIFIED', 'could not compare the commits', 'replica', { state: { commits: null } }],
  ['NOT VERIFIED', 'could not tell whether db2-n1', 'primary', { isArchived: null }],
])('%s although the API reports no problem: %s', async (status, text, role, answers) => {
  const { cluster, verify, findId, write } = await startWith('healthy-with-replicas');
  cluster.database.spec.backup_config = { repositories: [] };
  cluster.postgres[findId('n1', role)] = answers;
  // The first query takes as long as the deadline allows.
  cluster.onRequest = (request) => request.endsWith('/db2') && write('clock', '600');
  expectExit(await verify(), 75, new RegExp(`db2 +${status} `, 'u'), text);
});

test('on systemd, a database without an instance on this host is not verified, and not waited for', async () => {
  const { cluster, call, read } = await startHost('systemd');
  cluster.database.spec.nodes.shift();
  expectExit(
    await call('verify', 'verify_databases'),
    75,
    /db1 +NOT VERIFIED .* host-1 has no instance/u,
  );
  expect(read('clock')).toBe('0');
});

test('on systemd, a database with an instance on this host is queried', async () => {
  const { cluster, call } = await startHost('systemd');
  storeCertificates(cluster);
  expectExit(await call('verify', 'verify_databases'), 0, /db1 +ok /u);
});

test('a database that is skipped is not verified, and passes', async () => {
  const { cluster, call } = await startWith('healthy-with-replicas');
  const result = await call('verify', "OPTIONS['--skip-verification']=db2; verify_databases");
  expectExit(result, 0, /db2 +NOT VERIFIED .* skipped/u);
  expect(cluster.commands.join()).not.toContain('psql');
});

test.each<[string, (database: Database) => unknown]>([
  [
    'service rest is failed',
    (database) => Object.assign(database.service_instances?.[0] ?? {}, { state: 'failed' }),
  ],
  [
    'db1-n3-ant97dj4 is unknown',
    (database) => Object.assign(database, readRecording('two-hosts-off')),
  ],
])('reports: %s', async (problem, damage) => {
  const { cluster, verify } = await startWith('with-service');
  damage(cluster.database);
  expectExit(await verify(), 75, problem);
});

test.each([
  ['/v1/databases', 500, { name: 'server_error' }],
  ['/v1/databases', 200, ''],
  ['/v1/databases', 200, { name: 'server_error' }],
  ['/v1/databases/db1', 500, { name: 'server_error' }],
])('%s answering %i %j never passes', async (path, status, body) => {
  const { cluster, verify } = await startWith('healthy-three-nodes');
  cluster.overrides.set(`GET ${path}`, [status, body]);
  expectExit(
    await verify(),
    75,
    /the list of databases|NOT VERIFIED .* could not read the database/u,
  );
});

test('a stopped instance is not verified, and passes only while the last word in its task history is stop', async () => {
  const { cluster, verify } = await startWith('stopped-replica');
  cluster.tasks = readRecording<{ tasks: unknown[] }>('stopped-replica-tasks').tasks;
  cluster.database.state = 'degraded'; // As Control Plane 0.11 reports it.
  expectExit(await verify(), 0, /db2 +NOT VERIFIED +1\/1 +0\/1 .* was stopped on purpose/u);
  cluster.tasks.unshift({
    task_id: 'f',
    type: 'start_instance',
    status: 'completed',
    instance_id: 'db2-n1-ant97dj4',
  });
  expectExit(await verify(), 75, 'db2-n1-ant97dj4 is stopped');
});

test('an earlier failure excuses exactly that database', { tags: ['exhaustive'] }, async () => {
  const { cluster, verify, call, write } = await startWith('healthy-three-nodes');
  cluster.database.state = 'failed';
  expectExit(await call('start', 'record_preexisting_failures'), 0);
  expectExit(await verify(), 0, 'had failed before the recovery');
  write('plan-recovery/run/failed-before', 'db10\n');
  expectExit(await call('start', 'record_preexisting_failures'), 0);
  expectExit(await verify(), 75, 'the database is failed');
});

test('a recovery host without its instance data is told how to rebuild it', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, verify, loseInstanceData } = await startWith('healthy-three-nodes');
  const stopped = readRecording<{ databases: [Database] }>('new-swarm-list').databases[0].instances;
  cluster.database.instances.splice(0, 1, ...stopped.slice(0, 1));
  loseInstanceData();
  expectExit(await verify(), 75, 'rebuild it with bash recover.sh --data-lost db1');
});

test('phase 4 does not record an unreadable database list as empty', async () => {
  const { cluster, call, read } = await startHost();
  cluster.overrides.set('GET /v1/databases', [500, '']);
  expectExit(
    await call('start', 'record_preexisting_failures'),
    75,
    'could not list the databases',
  );
  expect(() => read('plan-recovery/run/failed-before')).toThrow('ENOENT');
});

test('a database whose rows could not be compared is not verified', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, verify } = await startWith('healthy-three-nodes');
  cluster.postgres['db1-n1-689qacsi'] = { irregularities: { has_discards: true } };
  cluster.plans = [null];
  expectExit(await verify(), 75, /db1 +NOT VERIFIED .* could not be compared/u);
});

test.each([
  [{ irregularities: null }, 'could not tell whether its nodes have missed any commits'],
  [{ schema: null }, 'the schemas of its nodes could not be read'],
])('a node that answers %j is not verified', async (answers, message) => {
  const { cluster, verify } = await startWith('healthy-three-nodes');
  cluster.postgres['db1-n1-689qacsi'] = answers;
  expectExit(await verify(), 75, 'NOT VERIFIED', message);
});

test('a table that could not be compared after a loss is noted', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, verify } = await startWith('healthy-three-nodes');
  cluster.etcd.set(
    'plan-recovery/losses/db1/n1',
    '{"node":"n1","origin":"n2","after":1,"before":2}',
  );
  const question = {
    table: 'public.one_way',
    obstacle: 'public.one_way cannot be compared',
    is_blocking: true,
    choices: [],
  };
  cluster.plans = [{ questions: [question] }];
  expectExit(await verify(), 0, /db1 +REPAIR .* public.one_way cannot be compared/u);
  expect(cluster.etcd.get('plan-recovery/verdicts/db1')).toContain('public.one_way');
  expect(cluster.etcd.has('plan-recovery/losses/db1/n1')).toBe(true);
});

test('all tables are compared after a failover that Patroni has made by itself, but only once', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, verify, findId } = await startWith('healthy-three-nodes');
  const irregularities = { is_copy: true, timelines: [{ timeline: 2, history: 'abc' }] };
  cluster.postgres[findId('n1')] = { state: { timeline: 2 }, irregularities };
  cluster.etcd.set(
    '/patroni/db1:n1/history',
    `[[1,100,"","2026-11-03T02:00:00","${findId('n1')}"]]`,
  );
  cluster.plans = [null];
  expectExit(await verify(), 75, /db1 +NOT VERIFIED/u);
  expect(cluster.etcd.has('plan-recovery/timelines/db1:n1/abc')).toBe(false);

  expectExit(await verify(), 0, 'Patroni has failed over by itself', /db1 +ok/u);
  expect(cluster.commands.findLast((text) => text.includes('"is_total"'))).toContain(
    '"is_total":true',
  );
  expectExit(await verify(), 0, /db1 +ok/u, 'no rows were compared in this step');
});

test('an acceptance does not cover other rows that are described in the same words', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call, verify } = await startWith('healthy-three-nodes');
  const differIn = (id: string) => {
    const choices = [{ id, source: 'n3', counts: [{ node: 'n1', deletes: 1 }] }];
    cluster.plans = [{ questions: [{ table: 'public.t', rows: 1, choices }] }];
  };
  differIn('0a1b2c3d');
  const { output } = await call('verify', 'OPTIONS[--compare]=db1; verify_databases');
  const id = /recover\.sh --accept (\w+)/u.exec(output)?.[1];
  differIn('0a1b2c3d');
  const accept = `OPTIONS[--accept]=${id}; verify_databases`;
  expectExit(await call('verify', accept), 0, /db1 +REPAIR .* accepted: the nodes differ/u);
  differIn('4e5f6a7b');
  expectExit(await verify(), 0, /db1 +REPAIR .*\d {2,}the nodes differ/u, '--accept');
});

test('an instance that a paused Patroni has not started is named as that', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call } = await startHost();
  cluster.postgres['db1-n2-9ptayhma'] = null;
  cluster.etcd.set('/patroni/db1:n2/config', JSON.stringify({ pause: true }));
  expectExit(await call('verify', 'verify_databases'), 75, 'resume it on host-2');
});

test('the answer for a schema of 5,000 tables is read in seconds', async () => {
  const { call } = await startHost();
  const answer = `query_with_timeout() { echo; jq -n '"x" * 2250000'; echo answer a false; }`;
  expectExit(
    await call(
      'verify',
      `${answer}; ulimit -t 10; info "$(ask_instances 1 db1 app i a sql | jq '.i.a | length')"`,
    ),
    0,
    '2250000',
  );
});

test('a node that cannot be opened holds up no other, and still fails the script', async () => {
  const { call } = await startHost();
  const promotions = { 'db1:n1': {}, 'db1:n2': {}, 'db2:n1': { is_promoted: true } };
  const steps = `read_etcd_database_state() { echo '${JSON.stringify({ promotions, holds: {} })}'; }
    make_promoted_node_writable() { if [[ $1 == db1:n1 ]]; then die 75 'n1 is stuck' retry; fi; echo "opened $1"; }
    resume_subscribers() { echo resumed; }
    finish_promotions "$(read_etcd_database_state)"`;
  expectExit(await call('promote', steps), 75, 'n1 is stuck', /opened db1:n2.*resumed/su);
});

test('a statement that fails gives no answer, whatever its session has printed', async () => {
  const { call } = await startHost();
  const steps = `query_with_timeout() { printf 'false\\nanswer a false\\ntrue\\nanswer b true\\ntrue'; return 124; }
    ask_instances 1 db1 app i a sql i b sql i c sql`;
  expectExit(await call('verify', steps), 0, '{"i":{"a":false}}');
});

test('on systemd, a node is not rebuilt from a host that cannot dump it', async () => {
  const { cluster, call } = await startHost('systemd');
  cluster.database.spec.nodes.shift();
  const steps = `load_databases; cp "$SCRATCH"/databases/db1/{request,removal}.json
    require_rebuildable_node db1 n2`;
  expectExit(await call('re-add-host-1', steps), 78, 'cannot dump node n2', 'pg_dump on host-2');
});

test.each([
  ['is restarted if its provider has no connection from it', ['spk'], 0, /Restarting.*db2 +ok/su],
  ['is left alone if it is only behind', [], 75, /^(?!.*Restarting).*down or behind/su],
])(
  'a worker that waits for data %s',
  { tags: ['exhaustive'] },
  async (_, idle_slots, status, expected) => {
    const { cluster, verify, findId } = await startWith('healthy-with-replicas');
    const progress = { n2: { lsn: 1, is_listening: true } };
    cluster.postgres[findId('n1')] = { progress, received: progress };
    cluster.postgres[findId('n2')] = { spock: { idle_slots } };
    expectExit(await verify(), status, expected);
  },
);

test('a repair whose balances are always written first gives up, and asks for a pause', async () => {
  const { cluster, run } = await startHost();
  cluster.postgres['db1-n1-689qacsi'] = { changed: [] };
  cluster.plans = Array.from({ length: 5 }, () => ({ ...provedPlan, balances: ['public.t'] }));
  expectExit(
    await run('repair', '--apply', '--compare', 'db1'),
    78,
    /pause the writes to public.t .*can resume.*Fix: .*pause the writes/su,
  );
  expect(cluster.plans).toHaveLength(3);
});

test('a long answer keeps its characters', async () => {
  const { call, useInstalledJq } = await startHost();
  useInstalledJq();
  const name = 'xé'.repeat(5000);
  const steps = `query_with_timeout() { printf '"%s"\\nanswer spock false\\n' ${name}; }
    ask_instances 1 db1 app i spock sql | jq '.i.spock == "xé" * 5000'`;
  expectExit(await call('verify', steps), 0, /^true$/mu);
});
