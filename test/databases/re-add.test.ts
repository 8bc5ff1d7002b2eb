// @module-tag slow

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  type Cluster,
  type Database,
  readRecording,
  setHostState,
  storeCertificates,
} from './cluster.ts';
import { expectExit, startHost } from './host.ts';
import { describeResources, heldPlan } from './postgres.ts';
import { storedSpec } from './specs.ts';

const update = 'POST /v1/databases/db1?force_update=true';
const withdrawal = 'POST /v1/databases/db1';
const opening = 'POST /v1/databases/db1';

/** host-2 has been removed and has joined again. n3 has more of n2 than n1 has. */
async function replaceHost2(
  database = readRecording('with-service'),
  progressOfN3: Record<string, number> = { n2: 2 },
) {
  const host = await startHost();
  const { cluster } = host;
  const { hosts, members } = cluster;
  cluster.database = structuredClone(database);
  cluster.progress = { n1: { n2: 1 }, n3: progressOfN3 };
  cluster.members = members.slice(0, 1);
  setHostState(cluster, 'host-2', 'unreachable');
  expectExit(await host.run('remove-host-2', '--apply', '--accept-divergence', 'db1'), 0);
  Object.assign(cluster, { hosts, members, changes: [], bodies: [] });
  setHostState(cluster, 'host-2', 'healthy');
  // For the verification at the end.
  cluster.database.instances = database.instances;
  return { ...host, reAdd: (...args: string[]) => host.run('re-add-host-2', '--apply', ...args) };
}

test('adds the node and its service to the current spec, from the most complete survivor', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd, useInstalledJq } = await replaceHost2();
  useInstalledJq();
  Object.assign(cluster.database.spec, {
    postgresql_conf: { work_mem: '16MB' },
    restore_config: {},
  });
  cluster.overrides.set('GET /v1/openapi.json', [200, { properties: { postgresql_conf: {} } }]);
  expectExit(await reAdd(), 78, 'pause writes to db1', '--writes-paused');
  expectExit(
    await reAdd('--writes-paused'),
    0,
    'node n2, copied from n3; service rest',
    /db1 +REPAIR/u,
  );
  expect(cluster.bodies[0]?.spec).toMatchObject({
    postgresql_conf: { work_mem: '16MB' },
    nodes: [
      { name: 'n1' },
      { name: 'n3' },
      { name: 'n2', host_ids: ['host-2'], source_node: 'n3' },
    ],
    services: [{ service_id: 'rest', host_ids: ['host-2'] }],
  });
  expect(cluster.bodies[0]?.spec).not.toHaveProperty('restore_config');
  expectExit(await reAdd(), 0, 'Already done');
  expect(cluster.changes).toEqual([update]);
});

const closingRule = expect.stringMatching(/^host all all all reject #/u);
const portComment = expect.stringMatching(/^# port .*: 5433$/u);

test('a new node stays closed until it is verified, and its services wait for that', async () => {
  const database = readRecording('with-service');
  const rules = ['hostssl all app 10.0.0.0/8 cert', 'host all all all reject'];
  Object.assign(database.spec.nodes[1] ?? {}, { pg_hba_conf: rules, port: 5433 });
  const { cluster, reAdd, call, read } = await replaceHost2(database);
  cluster.postgres['db1-n1-689qacsi'] = { received: { n2: { lsn: 0 } } };
  expectExit(
    await reAdd(),
    75,
    /WARNING: database db1: replication from n2 to n1 is down/u,
    'db1:n2 stays closed',
    '--open-node db1=n2',
  );
  expect(cluster.bodies[0]?.spec).toMatchObject({
    nodes: [{}, {}, { name: 'n2', port: 0, pg_hba_conf: [closingRule, ...rules, portComment] }],
    services: [],
  });
  expect(read('plan-recovery/closed/db1')).toBe('n2\n');
  cluster.postgres = {};
  expectExit(await call('verify', 'verify_databases'), 75, /db1 +BROKEN.* n2 is closed/u);
  expectExit(await reAdd(), 0, 'Opening db1:n2');
  expect(cluster.database.spec).toMatchObject({
    nodes: [{}, {}, { name: 'n2', port: 5433, pg_hba_conf: rules }],
    services: [{ service_id: 'rest', host_ids: ['host-2'] }],
  });
  expect(() => read('plan-recovery/closed/db1')).toThrow('ENOENT');
  const flushes = cluster.commands.filter((command) => command.includes('sync -f'));
  // Each update is followed by a flush: of the two sources before the copy, and then twice of all three nodes.
  expect(flushes).toHaveLength(2 + 3 + 3);
  expectExit(await reAdd(), 0, 'Already done');
  expect(cluster.changes).toEqual([update, opening]);
});

test('only --open-node opens a node that fails its checks, and its rows are compared later', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd, run, call, read } = await replaceHost2();
  cluster.postgres['db1-n1-689qacsi'] = { received: { n2: { lsn: 0 } } };
  const others = ['--skip-verification', 'db1', '--open-node', 'db1=n3'];
  expectExit(await reAdd(...others), 75, 'db1:n2 stays closed', 'add --open-node db1=n2');
  expect(cluster.changes).toEqual([update]);
  expectExit(await reAdd('--open-node', 'db2=n2'), 64, 'db2');

  const option = ['--open-node', 'db1=n2', '--no-verification'];
  expectExit(await run('re-add-host-2', ...option), 3, 'opening db1:n2 unchecked');
  expect(read('plan-recovery/closed/db1')).toBe('n2\n');
  expectExit(await reAdd(...option), 0, 'db1:n2 opens unchecked', 'Opening db1:n2');
  expect(cluster.changes).toEqual([update, opening]);
  const verdict = await call('verify', 'get_comparison_result db1');
  expectExit(verdict, 0, '"is_total":true', 'n2 was opened unchecked');
});

test('a slow copy is waited for, and a failed opening is repeated without another copy', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd, call } = await replaceHost2();
  cluster.task = { status: 'running' };
  expectExit(await reAdd(), 75, 'keep waiting');
  cluster.task = { status: 'completed' };
  cluster.database.state = 'available';
  cluster.onRequest = (request) => {
    if (request === opening) cluster.task = { status: cluster.bodies[2] ? 'completed' : 'failed' };
  };
  expectExit(await reAdd('--writes-paused'), 1, 'the update of db1 failed');
  expectExit(await call('verify', 'verify_databases'), 75, 'n2 is closed');
  expectExit(await reAdd(), 0, 'Opening db1:n2');
  expect(cluster.changes).toEqual([update, opening, opening]);
  expect(cluster.bodies[2]?.spec.nodes).toHaveLength(3);
});

test('a node keeps its port, gets another repository path, and is backed up before it has a replica', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await startHost();
  const { hosts, database } = cluster;
  const custom_options = { 'repo1-path': '/n2-rebuilt-20260101-000000-1/', bundle: 'y' };
  const backup_config = { repositories: [{ type: 's3', custom_options }] };
  database.spec.port = 0;
  database.spec.nodes = [
    { name: 'n1', host_ids: ['host-1'], port: 5432 },
    { name: 'n2', host_ids: ['host-2', 'host-3'], backup_config },
  ];
  Object.assign(database.instances[2] ?? {}, { node_name: 'n2', postgres: { role: 'replica' } });
  const { instances } = database;
  const stored = JSON.parse(cluster.etcd.get('/resource_state/db1') ?? '');
  const spec = { node_name: 'n2', host_id: 'host-2', port: 15_432 };
  stored.state.resources['database.instance']['db1-n2-9ptayhma'].attributes.spec = spec;
  cluster.etcd.set('/resource_state/db1', JSON.stringify(stored));
  for (const host of ['host-2', 'host-3']) setHostState(cluster, host, 'unreachable');
  expectExit(await run('remove-host-2', '--apply', '--also', 'host-3'), 0);
  Object.assign(cluster, { hosts, changes: [], bodies: [] });
  for (const host of ['host-2', 'host-3']) setHostState(cluster, host, 'healthy');
  database.instances = instances;
  const options = ['--apply', '--all', '--writes-paused', '--no-verification'];
  expectExit(await run('re-add-host-1', ...options), 0);
  expect(cluster.changes).toEqual([update, 'POST /v1/databases/db1/nodes/n2/backups', opening]);
  expect(cluster.bodies[0]?.spec.nodes[1]?.host_ids).toEqual(['host-2']);
  const path = expect.stringMatching(/^\/n2-rebuilt-(?!20260101)[\d-]{17}$/u);
  expect(database.spec.nodes[1]).toMatchObject({
    host_ids: ['host-2', 'host-3'],
    port: 15_432,
    backup_config: { repositories: [{ custom_options: { 'repo1-path': path, bundle: 'y' } }] },
  });
});

test('sends no update while a node is held', { tags: ['exhaustive'] }, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.etcd.set('/patroni/db1:n1/leader', 'plan-recovery-hold');
  expectExit(await reAdd('--writes-paused'), 75, 'no primary on n1, because promotions are held');
  expect(cluster.changes).toEqual([]);
});

test("restores the node's secrets and its place among a service's targets", {
  tags: ['exhaustive'],
}, async () => {
  const database: Database = readRecording('healthy-three-nodes');
  const backup = { backup_config: { repositories: [{ s3_key_secret: 'secret-7' }] } };
  Object.assign(database.spec.nodes[1] ?? {}, backup);
  database.spec.services = storedSpec.services;
  const { cluster, reAdd } = await replaceHost2(database);
  expectExit(await reAdd('--writes-paused'), 0);
  expect(cluster.bodies[0]?.spec).toMatchObject({
    nodes: [{}, {}, backup],
    services: [
      { host_ids: ['host-1', 'host-2'], database_connection: { target_nodes: ['n2', 'n1'] } },
    ],
  });
});

test('a replica needs no pause', { tags: ['exhaustive'] }, async () => {
  const database = readRecording('healthy-with-replicas');
  const { cluster, reAdd } = await replaceHost2(database);
  cluster.etcd.set('/resource_state/db2', describeResources(database));
  expectExit(await reAdd(), 0, 'a replica of n1');
  expect(cluster.bodies[0]?.spec.nodes).toEqual(database.spec.nodes);
});

test('never guesses the source node', async () => {
  const { reAdd, run } = await replaceHost2(undefined, {});
  expectExit(await reAdd('--writes-paused'), 78, '--source-node NODE: n1 or n3');
  expectExit(await reAdd('--writes-paused', '--source-node', 'n2'), 78, 'could not choose');
  expectExit(
    await run('re-add-host-2', '--writes-paused', '--database', 'db1', '--source-node', 'n1'),
    3,
    'copied from n1',
  );
});

test('after a failed update, the half-added node is taken out and copied again', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.task = { status: 'failed' };
  expectExit(await reAdd('--writes-paused'), 1);
  // The first withdrawal fails too.
  expectExit(await reAdd('--writes-paused'), 1, 'Delete what the failed attempt has added');
  cluster.onRequest = (request) => {
    if (request.startsWith('POST')) cluster.task = { status: 'completed' };
  };
  expectExit(await reAdd('--writes-paused'), 0, 'node n2, copied from n3');
  expect(cluster.changes).toEqual([update, withdrawal, withdrawal, update]);
  expect(JSON.stringify(cluster.bodies[2])).not.toContain('host-2');
  expect(cluster.bodies[3]).toEqual(cluster.bodies[0]);
});

test('a node that somebody has repaired after a failed update is not taken out', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.task = { status: 'failed' };
  expectExit(await reAdd('--writes-paused'), 1);
  cluster.tasks = [{ task_id: 'u', type: 'update', status: 'completed' }];
  await reAdd('--writes-paused');
  expect(cluster.changes).toEqual([update, update]);
  expect(cluster.bodies[1]?.spec.nodes).toHaveLength(3);
});

test('a node gets a backup repository of its own, and a first backup even if that needs a rerun', {
  tags: ['exhaustive'],
}, async () => {
  const database = readRecording('healthy-three-nodes');
  const repository = { id: 'main', type: 's3', s3_key_secret: 'secret-8' };
  database.spec.backup_config = { repositories: [repository], schedules: [{ id: 'daily' }] };
  const { cluster, reAdd } = await replaceHost2(database);
  const backup = 'POST /v1/databases/db1/nodes/n2/backups';
  cluster.overrides.set(backup, [500, {}]);
  expectExit(await reAdd('--writes-paused'), 1, 'with a new backup repository');
  const { nodes, backup_config } = cluster.database.spec;
  expect(backup_config).toEqual(database.spec.backup_config);
  expect(nodes.map((node) => node.backup_config)).toEqual([
    undefined,
    undefined,
    {
      repositories: [{ ...repository, id: expect.stringMatching(/^rebuilt-[\d-]{17}$/u) }],
      schedules: [{ id: 'daily' }],
    },
  ]);
  cluster.overrides.clear();
  expectExit(await reAdd(), 0, 'Take the first backups');
  expectExit(await reAdd(), 0, 'Already done');
  expect(cluster.changes).toEqual([update, backup, backup]);
});

test('--all adds two hosts in one update, and says what their services have lost', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await startHost();
  const { hosts, database } = cluster;
  const { instances } = database;
  database.spec.services = [{ service_id: 'ai', service_type: 'mcp', host_ids: ['host-3'] }];
  for (const host of ['host-2', 'host-3']) setHostState(cluster, host, 'unreachable');
  expectExit(await run('remove-host-2', '--apply', '--also', 'host-3'), 0);
  Object.assign(cluster, { hosts, changes: [] });
  for (const host of ['host-2', 'host-3']) setHostState(cluster, host, 'healthy');
  database.instances = instances;
  expectExit(
    await run('re-add-host-1', '--apply', '--all', '--writes-paused'),
    0,
    'node n2, copied from n1; node n3, copied from n1; service ai',
    'ai on host-3 has lost its tokens and users',
  );
  expect(cluster.changes).toEqual([update]);
});

test('after a timeout, the next run waits for the same update', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.task = { status: 'running' };
  expectExit(await reAdd('--writes-paused'), 75, 'run this script again to keep waiting');
  cluster.task = { status: 'completed' };
  cluster.database.state = 'available';
  expectExit(await reAdd('--writes-paused'), 0);
  expect(cluster.changes).toEqual([update]);
});

test('a copy is waited for while it grows, and reported when it stalls', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call, read } = await startHost();
  const record = {
    created_at: cluster.database.created_at,
    hosts: {},
    copied: ['n2'],
    update: { kind: 'addition' },
  };
  cluster.etcd.set('plan-recovery/removed/db1', JSON.stringify(record));
  cluster.task = { status: 'running' };
  const path = '/v1/databases/db1/tasks/t';
  const entry = { timestamp: 'TIME', fields: { resource_type: 'database.subscription' } };
  cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [entry] }]);
  cluster.etcd.set('/patroni/db1:n2/leader', 'db1-n2-9ptayhma');
  const copy = () => ({ size_mb: Math.min(Number(read('clock')), 240), applied_mb: 7 });
  cluster.postgres['db1-n2-9ptayhma'] = { copy };
  expectExit(
    await call('re-add-host-2', `load_databases; wait_for_task copy ${path} db1`),
    75,
    '(180 s): running, working on a subscription since TIME, n2 has 180 MB',
    'n2 has 240 MB, and is 7 MB into the WAL of the others, no progress for 600 s',
  );

  const finished = { ...entry, fields: { ...entry.fields, duration_ms: 1 } };
  cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [entry, finished] }]);
  expectExit(
    await call('re-add-host-2', `load_databases; wait_for_task copy ${path} db1`),
    75,
    'working on a subscription since TIME, no progress for 600 s',
  );
});

test('the copy of a replica is waited for while it grows, too', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, call, read } = await startHost();
  const path = '/v1/databases/db1/tasks/t';
  const primary = 'db1-n2-9ptayhma';
  cluster.task = { status: 'running' };
  cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [] }]);
  cluster.etcd.set('/patroni/db1:n2/leader', primary);
  cluster.etcd.set('/patroni/db1:n2/members/new', '{"state": "creating replica"}');
  cluster.postgres[primary] = { streamedMegabytes: () => Math.min(Number(read('clock')), 240) };
  expectExit(
    await call('re-add-host-2', `load_databases; wait_for_task copy ${path} db1`),
    75,
    'n2 has sent 240 MB to new replicas, no progress for 600 s',
  );
  expect(cluster.commands.find((command) => command.includes('CHECKPOINT'))).toContain(primary);
});

test('a backup is waited for while it grows, too', { tags: ['exhaustive'] }, async () => {
  const { cluster, call, read } = await startHost();
  const path = '/v1/databases/db1/tasks/t';
  const primary = 'db1-n2-9ptayhma';
  const task = { status: 'running', type: 'node_backup', database_id: 'db1', instance_id: primary };
  cluster.overrides.set(`GET ${path}`, [200, task]);
  cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [] }]);
  cluster.postgres[primary] = { backedUpMegabytes: () => Math.min(Number(read('clock')), 240) };
  expectExit(
    await call('re-add-host-2', `wait_for_task backup ${path}`),
    75,
    '240 MB backed up, no progress for 600 s',
  );
});

test('a progress query that fails now and then does not hide a stall', async () => {
  const { cluster, call, read } = await startHost();
  const path = '/v1/databases/db1/tasks/t';
  cluster.overrides.set(`GET ${path}`, [200, { status: 'running' }]);
  const flapping = `get_task_progress() {
    echo '[]' >"$SCRATCH/copies.json"
    if (($(get_uptime) / 60 % 2 && $(get_uptime) < 1500)); then echo '5 MB'; else echo started; fi
  }`;
  const result = await call('re-add-host-2', `${flapping}; wait_for_task backup ${path}`);
  expectExit(result, 75, 'no progress for 600 s');
  expect(Number(read('clock'))).toBeLessThan(900);
});

test('a restore on this host shows how much has arrived', async () => {
  const { cluster, call } = await startHost();
  const path = '/v1/databases/db1/tasks/t';
  cluster.overrides.set(`GET ${path}`, [
    200,
    { status: 'running', type: 'create', database_id: 'db1' },
  ]);
  cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [] }]);
  const restore = `data="instances/$(get_database db1 | jq -r '.instances[0].id')/data"
    mkdir -p "$data"; head -c 2500000 /dev/urandom >"$data/table"`;
  expectExit(
    await call('re-add-host-2', `${restore}; wait_for_task restore ${path}`),
    75,
    '3 MB restored, no progress for 600 s',
  );
});

test('the copy of a single table is waited for while it grows, too', async () => {
  const { call } = await startHost();
  const probe = `probe_table_copies() {
    local now=$(get_uptime)
    echo "copying public.offers, $((now < 1500 ? now : 1500)) MB so far"
  }`;
  expectExit(
    await call('re-add-host-2', `${probe}; wait_for_table_copies db1 n2`),
    75,
    /timed out .* 1500 MB so far/u,
  );
});

test.each(['peer_catchup', 'replication_slot_advance_from_cts'])(
  'an idle database gets the commit that %s waits for',
  async (step) => {
    const { cluster, call } = await startHost();
    const path = '/v1/databases/db1/tasks/t';
    const entry = { timestamp: 'TIME', fields: { resource_type: `database.${step}` } };
    cluster.overrides.set(`GET ${path}/log?limit=100`, [200, { entries: [entry] }]);
    const countCommits = () =>
      cluster.commands.filter((command) => command.includes('pg_logical_emit_message')).length;
    cluster.onRequest = () => {
      cluster.task = { status: countCommits() > 0 ? 'completed' : 'running' };
    };
    expectExit(await call('re-add-host-2', `load_databases; wait_for_task copy ${path} db1`), 0);
    expect(countCommits()).toBe(cluster.database.instances.length);
  },
);

test('refreshes Patroni for a member that joined after the last update', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, call } = await replaceHost2();
  cluster.database.instances = cluster.database.instances.filter(
    ({ host_id }) => host_id !== 'host-2',
  );
  for (const { id } of cluster.database.instances)
    cluster.postgres[id] = { readiness: { etcd_hosts: ['host-1:2379', 'host-2:2379'] } };
  expectExit(
    await call('verify', 'verify_databases'),
    0,
    'Patroni does not know etcd member host-3',
  );
  expectExit(await run('re-add-host-3', '--apply'), 0, 'Update the etcd members');
  expectExit(await run('re-add-host-3'), 0, 'Already done');
});

/** Adds what the Control Plane stores since 0.7. Returns a function that reads it again. */
function storePatroniConfig({ etcd }: Cluster, type: string) {
  const key = '/resource_state/db1';
  const read = () => JSON.parse(etcd.get(key) ?? '');
  const stored = read();
  stored.state.resources[type] = { one: { error: '' }, other: { error: '' } };
  stored.state.resources['common.etcd_creds'] = { one: { error: '' } };
  etcd.set(key, JSON.stringify(stored));
  return read;
}

test.each(['swarm.patroni_config', 'systemd.patroni_config'])(
  'has %s rewritten without a change of the etcd passwords',
  { tags: ['exhaustive'] },
  async (type) => {
    const { cluster, reAdd, useInstalledJq } = await replaceHost2();
    if (type === 'systemd.patroni_config') useInstalledJq(); // once, because it is slow
    const readState = storePatroniConfig(cluster, type);
    const expected = readState();
    const marked = { error: expect.stringContaining('etcd members') };
    expected.state.resources[type] = { one: marked, other: marked };
    expectExit(await reAdd('--writes-paused'), 0);
    expect(cluster.changes).toEqual(['POST /v1/databases/db1']);
    expect(readState()).toEqual(expected);
  },
);

test.each<[string, (cluster: Cluster) => void]>([
  ['a task may overwrite the marks', ({ database }) => (database.state = 'modifying')],
  ['etcd rejects the marks', (cluster) => (cluster.failingCommand = 'put /resource_state/')],
])('forces the update if %s', { tags: ['exhaustive'] }, async (_, arrange) => {
  const { cluster, reAdd } = await replaceHost2();
  const readState = storePatroniConfig(cluster, 'swarm.patroni_config');
  const before = readState();
  arrange(cluster);
  expectExit(await reAdd('--writes-paused'), 0);
  expect(cluster.changes).toEqual([update]);
  expect(readState()).toEqual(before);
});

test.each([
  ['host-3', 'which has kept an instance', update],
  ['host-2', 'which has been replaced', 'POST /v1/databases/db1'],
])('after a move of %s, %s, sends %s', { tags: ['exhaustive'] }, async (host, _, request) => {
  const { cluster, reAdd, write } = await replaceHost2();
  storePatroniConfig(cluster, 'swarm.patroni_config');
  write('plan-recovery/addresses', `${host} 127.0.0.${host.at(-1)} 127.0.0.9\n`);
  expectExit(await reAdd('--writes-paused'), 0);
  expect(cluster.changes).toEqual([request]);
});

test('leaves a newer database with the same id alone', { tags: ['exhaustive'] }, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.database.created_at = '2030-01-01T00:00:00Z';
  expectExit(await reAdd(), 0, 'Already done');
});

test('refuses a host that has not joined', async () => {
  const { cluster, run } = await startHost();
  cluster.hosts.pop();
  expectExit(await run('re-add-host-3'), 78, 'host-3 has not joined');
});

test('rebuilds the node of the recovery host only if its data is gone', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, loseInstanceData, recordStep } = await startHost();
  cluster.samples = [readRecording('healthy-three-nodes')];
  cluster.progress = { n2: { n1: 5 }, n3: { n1: 5 } };
  expectExit(await run('re-add-host-1'), 0, 'Already done');
  loseInstanceData();
  cluster.overrides.set('GET /v1/openapi.json', [404, {}]);
  expectExit(await run('re-add-host-1', '--apply'), 78, 'add --data-lost db1');
  // A machine that was new in a recovery that has finished may have an unmounted disk like any other.
  recordStep('new-machine');
  recordStep('verify');
  expectExit(await run('re-add-host-1', '--apply'), 78, 'add --data-lost db1');
  expectExit(await run('re-add-host-1', '--apply', '--data-lost', 'db1'), 78, '--writes-paused');
  expectExit(
    await run('re-add-host-1', '--apply', '--data-lost', 'db1', '--writes-paused'),
    0,
    'node n1, copied from n2',
  );
  expect(cluster.changes).toEqual(['POST /v1/databases/db1?remove_host=host-1', update]);
});

test.each(['db', 'db1,db'])('--database %s names a database that does not exist', async (ids) => {
  const { reAdd } = await replaceHost2();
  expectExit(await reAdd('--writes-paused', '--database', ids), 64, /there is no database db$/mu);
});

test('adds nothing while the host, or another host of the database, is down', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  setHostState(cluster, 'host-3', 'unreachable');
  expectExit(await reAdd('--writes-paused'), 78, 'db1 is also on host-3, which is not healthy');
  setHostState(cluster, 'host-2', 'unreachable');
  expectExit(await reAdd('--writes-paused'), 75, 'waiting for host-2 to be up');
  expect(cluster.changes).toEqual([]);
});

test('does not rebuild the recovery host from survivors that still differ, or from unreadable state', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, loseInstanceData } = await startHost();
  const rebuild = () => run('re-add-host-1', '--apply', '--data-lost', 'db1', '--writes-paused');
  loseInstanceData();
  cluster.progress = { n2: { n1: 5 }, n3: { n1: 4 } };
  cluster.plans = [heldPlan];
  expectExit(await rebuild(), 75, 'differ in 160 rows of', '--accept-divergence db1');
  cluster.failingCommand = '/resource_state/db1';
  expectExit(await rebuild(), 75, 'could not read what etcd stores');
  expect(cluster.changes).toEqual([]);
});

test('warns if a survivor may not have room for the WAL that it retains', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await replaceHost2();
  expect((await run('re-add-host-2')).output).not.toContain('Make room');
  cluster.postgres['db1-n1-689qacsi'] = { disk: { size: 2 ** 33, wal_rate: 2 ** 20 } };
  expectExit(
    await run('re-add-host-2'),
    3,
    'n1-689qacsi has 1024 MB free, but may have to retain 1420 MB',
  );
  expect(JSON.parse(cluster.etcd.get('plan-recovery/removed/db1') ?? '').size).toBe(50_331_648);
  cluster.postgres['db1-n1-689qacsi'] = { disk: { free: null } };
  expectExit(await run('re-add-host-2'), 3, 'could not check the free disk space of db1-n1');
});

test('on systemd, queries of one instance do not share certificate files, and no key has a colon in its path', async () => {
  const { cluster, call, directory, read } = await startHost('systemd');
  storeCertificates(cluster);
  rmSync(join(directory, 'bin/psql'));
  const program = `#!/bin/sh\necho "$PGSSLKEY" >>${directory}/keys`;
  writeFileSync(join(directory, 'bin/psql'), program, { mode: 0o755 });
  const ask = 'ask_instance db1 db1-n1-689qacsi app sql';
  expectExit(await call('promote', `${ask} & ${ask} & wait`), 0);
  expect(new Set(read('keys').trim().split('\n')).size).toBe(2);
  await call('promote', `job() { ${ask} || true; }; start_job job db1:n1; wait_for_jobs`);
  expect(read('keys')).toMatch(/^(?:[^:\n]+\n){3}$/u);
});

test("an instance's address is read from etcd once, and again after an update", async () => {
  const { cluster, call } = await startHost();
  const key = '/resource_state/db1';
  cluster.onRequest = (request) => {
    if (request.startsWith('POST'))
      cluster.etcd.set(key, cluster.etcd.get(key)?.replaceAll('5432', '6543') ?? '');
  };
  const show = 'get_instance_credentials db1 db1-n1-689qacsi | cut -d " " -f 3';
  const job = `job() { ${show}; cp "$SCRATCH"/{request,opening}.json; update_database db1 opening ''; ${show}; }`;
  const commands = `${job}; load_databases; ${show}; ${show}; start_job job db1; wait_for_jobs; ${show}`;
  expectExit(await call('re-add-host-2', commands), 0, /(?:5432\n){3}.*Sending.*\n6543\n6543\n/u);
  expect(cluster.commands.filter((command) => command.endsWith('txn -w json'))).toHaveLength(4);
});

test('a copy that has failed is cancelled at once, with its cause, and the same command starts over', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  const { instances } = cluster.database;
  // The Control Plane records a new instance only when its update ends.
  const survivors = instances.filter(({ node_name }) => node_name !== 'n2');
  cluster.etcd.set(
    '/resource_state/db1',
    describeResources({ ...cluster.database, instances: survivors }),
  );
  const member = { conn_url: 'postgres://postgres-db1-n2-9ptayhma:5432/postgres' };
  cluster.etcd.set('/patroni/db1:n2/members/db1-n2-9ptayhma', JSON.stringify(member));
  cluster.etcd.set('/patroni/db1:n2/leader', 'db1-n2-9ptayhma');
  const copy = () => ({ is_down: true, has_failed: true, errors: ['the cause', 'its effect'] });
  cluster.postgres['db1-n2-9ptayhma'] = { copy };
  cluster.task = { status: 'running' };
  cluster.onRequest = (request) => {
    if (request.endsWith('/cancel')) cluster.task = { status: 'canceled' };
  };
  const failure = await reAdd();
  expectExit(failure, 1, 'n2 is not receiving, and has logged: the cause; its effect', 'Cancelled');
  expect(failure.output).not.toContain('no progress');
  // The failed node is still there while it is being deleted.
  let polls = 0;
  cluster.onRequest = (request) => {
    if (request === withdrawal) cluster.task = { status: 'running' };
    else if (cluster.task.status === 'running' && request.endsWith('/tasks/t') && ++polls > 2) {
      cluster.task = { status: 'completed' };
      cluster.database.state = 'available';
      cluster.postgres = {};
    }
  };
  expectExit(await reAdd(), 0, 'Delete what the failed attempt has added', 'Opening db1:n2');
});

test('a copy that an earlier release has begun on old data is cancelled, and made again on a cleared host', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.task = { status: 'running' };
  expectExit(await reAdd(), 75, 'timed out');
  cluster.uncleared = ['host-2'];
  cluster.etcd.set('/patroni/db1:n2/leader', 'db1-n2-9ptayhma');
  cluster.postgres['db1-n2-9ptayhma'] = { copy: () => ({ initialized_at: 1e9, errors: [] }) };
  cluster.onRequest = (request) => {
    if (request.endsWith('/cancel')) cluster.task = { status: 'canceled' };
  };
  expectExit(await reAdd(), 1, 'db1:n2 has started on its old data on host-2');
  cluster.postgres = {};
  cluster.onRequest = (request) => {
    if (request === withdrawal) cluster.task = { status: 'completed' };
  };
  expectExit(await reAdd(), 75, 'Delete what the failed', 'on host-2, run bash recover.sh');
  expect(cluster.database.spec.nodes).toHaveLength(2);
  cluster.uncleared = [];
  expectExit(await reAdd(), 0, 'Opening db1:n2');
});

test('a replacement that lacks the version of the database is told which to install', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  Object.assign(cluster.database.spec, { postgres_version: '18.4', spock_version: '5' });
  cluster.hosts = cluster.hosts.map((host) => ({
    ...host,
    supported_pgedge_versions: [
      { postgres_version: host.id === 'host-2' ? '18.6' : '18.4', spock_version: '5' },
    ],
  }));
  expectExit(await reAdd(), 78, 'host-2 lacks PostgreSQL 18.4 with Spock 5');
  expect(cluster.changes).toEqual([]);
});

test('a node that hba_file would leave open to clients is added only with --writes-paused', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.database.spec.postgresql_conf = { hba_file: '/etc/own_hba.conf' };
  expectExit(await reAdd(), 78, 'a new node cannot be closed to clients');
  expect(cluster.changes).toEqual([]);
  expectExit(await reAdd('--writes-paused'), 0);
});

test('a database whose name allows only one addition waits until all of its hosts have joined', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await startHost();
  const { hosts, members } = cluster;
  cluster.database.spec.database_name = 'my-app';
  for (const host of ['host-2', 'host-3']) setHostState(cluster, host, 'unreachable');
  expectExit(await run('remove-host-2', '--apply', '--also', 'host-3'), 0);
  Object.assign(cluster, { hosts, members });
  setHostState(cluster, 'host-2', 'healthy');
  expectExit(await run('re-add-host-2', '--all'), 0, 'once host-3 has joined too');
  setHostState(cluster, 'host-3', 'healthy');
  expectExit(await run('re-add-host-2', '--all'), 3, 'node n2, copied from n1', 'node n3, copied');
});

test('a closed node that has to keep its port is named, with the clients that still reach it', {
  tags: ['exhaustive'],
}, async () => {
  const database = readRecording('healthy-three-nodes');
  database.spec.port = 5432;
  Object.assign(database.spec.nodes[1] ?? {}, { port: 5433 });
  const { cluster, run } = await replaceHost2(database);
  const alone = await run('re-add-host-2');
  expectExit(alone, 3, 'stay closed to clients');
  expect(alone.output).not.toContain('keeps its port');

  cluster.database.spec.nodes[0]?.host_ids.push('host-2');
  expectExit(await run('re-add-host-2'), 3, /db1:n2 keeps its port.*own host/u);
});

test('a spec that somebody changes while a node is verified is not overwritten by the opening', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.onRequest = () => {
    if (cluster.commands.some((command) => command.includes('sync_event')))
      cluster.database.spec.cpus = '4';
  };
  expectExit(await reAdd(), 75, 'has changed since this script read it');
  expect(cluster.changes).toEqual([update]);
});

test('--rebuild drops no node whose host this script would not add again', async () => {
  const { cluster, run } = await startHost();
  cluster.progress = { n1: { n2: 1 }, n3: { n2: 1 } };
  expectExit(await run('re-add-host-1', '--apply', '--rebuild', 'db1=n2'), 78, 'add --all');
  expect(cluster.changes).toEqual([]);
});

test('a node stays closed until its source replicates every column again', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await replaceHost2();
  cluster.onRequest = (request) => {
    if (request === update) cluster.failingCommand = 'plan.sources';
  };
  expectExit(await reAdd(), 75, 'could not remove the temporary column lists');
  expect(cluster.changes).toEqual([update]);
  cluster.failingCommand = null;
  expectExit(await reAdd(), 0, 'Opening db1:n2');
});
