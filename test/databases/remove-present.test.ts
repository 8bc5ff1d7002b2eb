// @module-tag slow

// The irreversible steps of a removal check the present, and not only what the preflight checks saw.

import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, type Database, readRecording, setHostState } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

const update = 'POST /v1/databases/db1?remove_host=host-2';
const removal = 'unregister host-2';

async function loseHost2() {
  const host = await startHost();
  setHostState(host.cluster, 'host-2', 'unreachable');
  host.cluster.progress = { n1: { n2: 5 }, n3: { n2: 5 } };
  return { ...host, remove: (...args: string[]) => host.run('remove-host-2', '--apply', ...args) };
}

function startControlPlane(address: string, port: number): void {
  const server = createServer((_, response) => response.end('{}')).listen(port, address);
  onTestFinished(() => void server.close());
}

/** Adds db2, whose updates succeed without changing it. */
function addDatabase(cluster: Cluster, model: Database = cluster.database): Database {
  const database: Database = { ...structuredClone(model), id: 'db2' };
  cluster.etcd.set('/database_specs/db2', JSON.stringify(database.spec));
  cluster.etcd.set('/resource_state/db2', cluster.etcd.get('/resource_state/db1') ?? '');
  cluster.overrides.set('GET /v1/databases', [200, { databases: [database, cluster.database] }]);
  cluster.overrides.set('GET /v1/databases/db2', [200, database]);
  cluster.overrides.set(update.replace('db1', 'db2'), [200, { task: { task_id: 't' } }]);
  return database;
}

test('a host that --also names must be down too', async () => {
  const { cluster, remove, port } = await loseHost2();
  setHostState(cluster, 'host-3', 'unreachable');
  startControlPlane('127.0.0.3', port);
  expectExit(await remove('--also', 'host-3'), 78, 'host-3 is running');
  expect(cluster.changes).toEqual([]);
});

test.each([
  ['GET /v1/hosts', []],
  [update, [update]],
])('a host that comes back at %s loses nothing more', async (moment, changes) => {
  const { cluster, remove, port, hasPassedPreflight } = await loseHost2();
  cluster.onRequest = (request) => {
    if (request !== moment || !hasPassedPreflight()) return;
    cluster.onRequest = () => {};
    startControlPlane('127.0.0.2', port);
  };
  expectExit(await remove(), 75, 'host-2 is running');
  expect(cluster.changes).toEqual(changes);
});

test('a spec that has changed since it was read is not overwritten', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  addDatabase(cluster);
  cluster.onRequest = (request) => {
    if (request.startsWith('POST /v1/databases/db2')) {
      cluster.database.spec.nodes.push({ name: 'n4', host_ids: ['host-3'] });
    }
  };
  expectExit(await remove('--parallel', '1'), 75, 'the spec of database db1 has changed');
  expect(cluster.changes).toEqual([update.replace('db1', 'db2'), removal]);
});

test('databases are updated at the same time', { tags: ['exhaustive'] }, async () => {
  const { cluster, remove } = await loseHost2();
  addDatabase(cluster);
  // Neither task finishes until both have started.
  const running = { status: 'running' };
  const tasks = ['db1', 'db2'].map((id) => `GET /v1/databases/${id}/tasks/t`);
  for (const task of tasks) cluster.overrides.set(task, [200, running]);
  cluster.onRequest = () => {
    if (cluster.changes.length === 2) running.status = 'completed';
  };
  expectExit(await remove(), 0);
});

test("a database that waits for a promotion holds up neither another nor the host's removal", {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  const { instances } = addDatabase(cluster, readRecording('healthy-with-replicas'));
  for (const instance of instances) instance.postgres = { role: 'replica' };
  expectExit(await remove('--parallel', '1'), 75, 'no primary on', 'Not finished: db2');
  expect(cluster.changes).toEqual([update, removal]);
});

test('--cancel-task cancels the stuck task, and its rerun waits for the same update', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  const requests: string[] = [];
  cluster.onRequest = (request) => void requests.push(request);
  cluster.database.state = 'restoring';
  cluster.etcd.set('/databases/db1', '{"state":"restoring"}');
  cluster.tasks = [{ task_id: 'a', type: 'restore', status: 'running' }];
  cluster.overrides.set('GET /v1/databases/db1/tasks/a', [200, { status: 'canceling' }]);
  cluster.task = { status: 'running' };
  expectExit(await remove('--cancel-task', 'db1'), 75, 'Cancelled task a', 'tasks/t/cancel');
  expectExit(await remove('--cancel-task', 'db1'), 75, 'keep waiting');
  expect(requests.filter((request) => /cancel|POST/u.test(request))).toEqual([
    'GET /v1/databases/db1/tasks/a/cancel',
    update,
  ]);
});

test('an update whose response was lost is not sent again', { tags: ['exhaustive'] }, async () => {
  const { cluster, remove } = await loseHost2();
  cluster.overrides.set(update, [0, '']);
  expectExit(await remove(), 75, 'no response');
  cluster.database.spec = cluster.bodies[0]?.spec ?? cluster.database.spec;
  cluster.tasks = [{ task_id: 't', type: 'update', status: 'running' }];
  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([update, removal]);
});

test('the host stays until its instances have lost their etcd logins', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  cluster.failingCommand = ' user ';
  expectExit(await remove(), 75, 'could not delete the etcd user');
  expect(cluster.changes).toEqual([update]);
  Object.assign(cluster, { failingCommand: null, commands: [] });
  expectExit(await remove(), 0);
  expect(cluster.commands.join('\n').match(/user delete .*/gu)).toEqual([
    'user delete instance-db1-n2-9ptayhma',
    'user delete host-host-2',
  ]);
});

test('a saved spec holds no secret that the API has returned', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, read } = await startHost();
  const custom_options = { 'cipher-type': 'aes-256-cbc', 'cipher-pass': 'secret-1' };
  Object.assign(cluster.database.spec, {
    backup_config: { repositories: [{ id: 'main', type: 's3', custom_options }] },
    scripts: { post_init: ["CREATE ROLE app PASSWORD 'secret-2'"] },
    pg_hba_conf: ['host all all all ldap ldapbindpasswd=secret-3', 'host all all all md5'],
    postgresql_conf: { primary_conninfo: 'password=secret-4', password_encryption: 'md5' },
  });
  cluster.progress = { n1: { n2: 5 }, n3: { n2: 5 } };
  setHostState(cluster, 'host-2', 'unreachable');
  expectExit(await run('remove-host-2', '--apply'), 0);
  const saved = read('plan-recovery/run/specs/db1');
  expect(saved).not.toMatch(/secret-\d/u);
  expect(JSON.parse(saved).spec).toMatchObject({
    backup_config: { repositories: [{ custom_options: { 'cipher-type': 'aes-256-cbc' } }] },
    pg_hba_conf: ['REDACTED', 'host all all all md5'],
    postgresql_conf: { password_encryption: 'md5' },
  });
});

test('an upgrade has started an instance that was stopped on purpose', async () => {
  const { cluster, call } = await startHost();
  const stop = (task_id: string) => ({ task_id, type: 'stop_instance', instance_id: task_id });
  const tasks = [stop('a'), { task_id: 'b', type: 'upgrade' }, stop('c')];
  cluster.tasks = tasks.map((task) => ({ ...task, status: 'completed' }));
  const { output } = await call('verify', 'echo "stopped: $(list_stopped_instances db1)."');
  expect(output).toContain('stopped: c.');
});

test.each([
  ['v0.10.0', 'Leave db1 for later'],
  ['v0.11.0', 'dropping n2'],
  ['v1.0.0', 'dropping n2'],
])(
  'on Control Plane %s, a removal from a database named my-app plans this: %s',
  async (version, step) => {
    const { cluster, run } = await startHost();
    cluster.overrides.set('GET /v1/version', [200, { version }]);
    cluster.database.spec.database_name = 'my-app';
    setHostState(cluster, 'host-2', 'unreachable');
    cluster.progress = { n1: { n2: 900, n3: 1 }, n3: { n2: 900, n1: 2 } };
    expectExit(await run('remove-host-2'), 3, step);
  },
);

test.each([
  ['5.0.9', true],
  ['5.0.12', true],
  ['5.0.13', false],
])('with Spock %s, the rehearsal advises an upgrade: %s', async (version, isAdvised) => {
  const { cluster, call } = await startHost();
  for (const { id } of cluster.database.instances)
    cluster.postgres[id] = { needs: [`spock ${version}`] };
  const result = await call('rehearse', 'LIVE_KEYS=/databases/db1; check_nodes_can_be_rebuilt');
  expectExit(result, 0);
  expect(result.output.includes('upgrade database db1 to Spock 5.0.13')).toBe(isAdvised);
});

test.each([
  [true, 2, true],
  [false, 2, false],
  [true, 1, false],
])(
  'if spock.failover_slots_database is missing (%s) on a node with %i instances, the rehearsal warns: %s',
  async (isMissing, count, isWarned) => {
    const { cluster, call } = await startHost();
    for (const node of cluster.database.spec.nodes)
      node.host_ids = ['host-1', 'host-2'].slice(0, count);
    for (const { id } of cluster.database.instances)
      cluster.postgres[id] = { readiness: { lacks_snapshots: isMissing } };
    const result = await call('rehearse', 'LIVE_KEYS=/databases/db1; check_nodes_can_be_rebuilt');
    expectExit(result, 0);
    expect(result.output.includes('failover_slots_database is not set on')).toBe(isWarned);
    expect(result.output).not.toContain('could not check spock');
  },
);
