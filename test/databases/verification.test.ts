// @module-tag slow

import { expect, test } from 'vitest';
import { type Database, readRecording } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

async function startWith(recording: string) {
  const host = await startHost();
  host.cluster.database = readRecording(recording);
  return { ...host, verify: () => host.call('verify', 'verify_databases') };
}

test('a healthy database passes after six samples', async () => {
  const { cluster, verify } = await startWith('healthy-with-replicas');
  expectExit(await verify(), 0, /db2 +ok +2\/2 +2\/2 +2\/2 +nothing/u);
  expect(cluster.reads).toBe(6);
});

test('without Spock or without databases, nothing is waited for', async () => {
  const { cluster, verify, read } = await startWith('healthy-three-nodes');
  for (const instance of cluster.database.instances) delete instance.spock;
  expectExit(await verify(), 0, /db1 +ok +3\/3 +- +- /u);
  cluster.overrides.set('GET /v1/databases', [200, { databases: [] }]);
  expectExit(await verify(), 0, 'no databases');
  expect(read('clock')).toBe('0');
});

test('a subscription that is down in one of four samples is broken', async () => {
  const { cluster, verify } = await startWith('healthy-with-replicas');
  cluster.samples = [...Array(3).fill(cluster.database), readRecording('broken-subscription')];
  expectExit(
    await verify(),
    75,
    /db2 +BROKEN +2\/2 +2\/2 +1\/2 +replication from n2 to n1 is down/u,
  );
});

test('once a broken subscription runs again, the table still asks for the repair', async () => {
  const { cluster, verify } = await startWith('healthy-with-replicas');
  cluster.samples = [readRecording('broken-subscription')];
  expectExit(await verify(), 75);
  cluster.samples = [];
  expectExit(await verify(), 0, /db2 +REPAIR .* n1 may be missing rows of n2/u, 'table-repair');
});

test('a subscription that was down passes after twelve good samples', async () => {
  const { cluster, verify } = await startWith('healthy-with-replicas');
  cluster.samples = [readRecording('broken-subscription'), ...Array(50).fill(cluster.database)];
  expectExit(await verify(), 0, /db2 +ok .* nothing/u);
  expect(cluster.reads).toBe(13);
});

test.each<[string, (database: Database) => unknown]>([
  ['from n3 to n1 is missing', ({ instances }) => instances[0]?.spock?.subscriptions?.pop()],
  [
    'n1 has 0 primaries',
    ({ instances }) => Object.assign(instances[0]?.postgres ?? {}, { role: 'replica' }),
  ],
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
  expectExit(await verify(), 75, 'could not read the databases');
});

test('a stopped instance passes only while the last word in its task history is stop', async () => {
  const { cluster, verify } = await startWith('stopped-replica');
  cluster.tasks = readRecording<{ tasks: unknown[] }>('stopped-replica-tasks').tasks;
  cluster.database.state = 'degraded'; // As Control Plane 0.11 reports it.
  expectExit(await verify(), 0, /db2 +ok +1\/1 +0\/1 .* was stopped on purpose/u);
  cluster.tasks.unshift({
    task_id: 'f',
    type: 'start_instance',
    status: 'completed',
    instance_id: 'db2-n1-ant97dj4',
  });
  expectExit(await verify(), 75, 'db2-n1-ant97dj4 is stopped');
});

test('an earlier failure excuses exactly that database', async () => {
  const { cluster, verify, call, write } = await startWith('healthy-three-nodes');
  cluster.database.state = 'failed';
  expectExit(await call('start', 'record_database_state'), 0);
  expectExit(await verify(), 0, 'had failed before the recovery');
  write('plan-recovery/run/failed-before', 'db10\n');
  expectExit(await call('start', 'record_database_state'), 0);
  expectExit(await verify(), 75, 'the database is failed');
});

test('a recovery host without its instance data is sent to the re-add script', async () => {
  const { cluster, verify, loseInstanceData } = await startWith('healthy-three-nodes');
  const stopped = readRecording<{ databases: [Database] }>('new-swarm-list').databases[0].instances;
  cluster.database.instances.splice(0, 1, ...stopped.slice(0, 1));
  loseInstanceData();
  expectExit(await verify(), 75, 'rebuild it with if-needed/re-add-host-1-on-host-1.sh');
});

test('phase 4 does not record an unreadable database list as empty', async () => {
  const { cluster, call, read } = await startHost();
  cluster.overrides.set('GET /v1/databases', [500, '']);
  expectExit(await call('start', 'record_database_state'), 75, 'could not list the databases');
  expect(() => read('plan-recovery/run/failed-before')).toThrow('ENOENT');
});
