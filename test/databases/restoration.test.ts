// @module-tag slow

import { expect, test } from 'vitest';
import { setHostState } from './cluster.ts';
import { expectExit, startHost } from './host.ts';
import { describeResources } from './postgres.ts';

const creation = 'POST /v1/databases';
const update = 'POST /v1/databases/db1';
const repository = { id: 'main', type: 's3', s3_bucket: 'backups', s3_key_secret: 'secret-1' };

/** Every disk is lost, host-1 is a new machine, and db1 has been deleted for its restoration. */
async function loseSite(spec: object = {}) {
  const host = await startHost();
  const { cluster, run } = host;
  const { hosts, database } = cluster;
  database.spec.backup_config = { repositories: [{ ...repository, retention_full: 7 }] };
  database.spec.scripts = { post_init: ['CREATE ROLE app'] };
  Object.assign(database.spec, spec);
  cluster.tasks = [
    { task_id: 'a', type: 'node_backup', instance_id: 'db1-n2-a', status: 'completed' },
  ];
  host.loseInstanceData();
  for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'unreachable');
  const remove = (...args: string[]) =>
    run('remove-host-2', '--apply', '--also', 'host-3', ...args);
  expectExit(await remove(), 78, 'add --restore-database db1');
  expectExit(await remove('--restore-database', 'db1'), 0);
  Object.assign(cluster, { hosts: hosts.slice(0, 1), changes: [] });
  cluster.etcd.set('/resource_state/db1', describeResources(database));
  const joinHosts = () => {
    cluster.hosts = hosts;
    for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'healthy');
  };
  const reAdd = (...args: string[]) => run('re-add-host-1', '--all', '--no-verification', ...args);
  return { ...host, joinHosts, reAdd };
}

test.each([
  [{ type: 'posix', base_path: '/not/mounted' }, 'at /not/mounted'],
  [{ ...repository, s3_endpoint: 'https://127.0.0.1:1' }, 'at 127.0.0.1:1'],
])('deletes nothing while the repository is out of reach: %j', async (unreachable, place) => {
  const { cluster, run, loseInstanceData } = await startHost();
  cluster.database.spec.backup_config = { repositories: [unreachable] };
  loseInstanceData();
  for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'unreachable');
  const options = ['--apply', '--also', 'host-3', '--restore-database', 'db1'];
  expectExit(
    await run('remove-host-2', ...options),
    69,
    'cannot reach the backups of database db1',
    place,
  );
  expect(cluster.changes).toEqual([]);
});

test('deletes nothing if the Control Plane would reject the restore for its locale', async () => {
  const { cluster, run, loseInstanceData } = await startHost();
  cluster.database.spec.backup_config = { repositories: [repository] };
  cluster.database.spec.locale = { provider: 'icu', icu_locale: 'sv-SE' };
  loseInstanceData();
  for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'unreachable');
  expectExit(await run('remove-host-2', '--also', 'host-3'), 78, 'add --delete-database db1');
  const options = ['--apply', '--also', 'host-3', '--restore-database', 'db1'];
  expectExit(await run('remove-host-2', ...options), 78, 'db1 has a locale');
  expect(cluster.changes).toEqual([]);
});

test('deletes nothing for a restore if every host of the database is retired', async () => {
  const { cluster, run } = await startHost();
  cluster.database.spec.backup_config = { repositories: [repository] };
  cluster.database.spec.nodes = cluster.database.spec.nodes.slice(1, 2);
  setHostState(cluster, 'host-2', 'unreachable');
  const retire = (...options: string[]) => run('remove-host-2', '--retire', 'host-2', ...options);
  expectExit(await retire(), 78, 'Otherwise add --delete-database db1');
  expectExit(
    await retire('--apply', '--restore-database', 'db1'),
    78,
    'all of its hosts are retired',
  );
  expect(cluster.changes).toEqual([]);
});

test('restores the node that has backups, and copies the others from it', async () => {
  const { cluster, joinHosts, reAdd } = await loseSite();
  expectExit(await reAdd(), 0, 'db1 is restored once a host of its node n2 has joined');
  expectExit(await reAdd('--source-node', 'n9'), 78, 'n1 or n2 or n3');
  joinHosts();
  cluster.uncleared = ['host-2'];
  expectExit(await reAdd(), 78, 'host-2 may still have the data of a dropped instance');
  cluster.uncleared = [];
  cluster.overrides.set('GET /v1/openapi.json', [404, {}]);
  expectExit(await reAdd(), 78, '--writes-paused');
  expectExit(await reAdd('--writes-paused'), 3, 'node n2 on host-2', 'repository main at backups');
  expectExit(await reAdd('--writes-paused', '--apply'), 0, 'db1 is restored');

  const [created, extended] = cluster.bodies;
  // The API takes 1024 characters per statement, which must leave room for a long database name.
  const statement = expect.stringMatching(/^.{1,950}$/su);
  expect(created?.spec.scripts).toEqual({ post_init: [statement, statement] });
  expect(JSON.stringify(created?.spec.scripts)).not.toContain('CREATE ROLE');
  expect(created?.spec.nodes).toMatchObject([
    {
      name: 'n2',
      backup_config: { repositories: [{ id: expect.stringMatching(/^rebuilt-/u) }] },
      restore_config: { source_database_id: 'db1', source_node_name: 'n2', repository },
    },
  ]);
  expect(extended?.spec.scripts).toEqual({ post_init: ['CREATE ROLE app'] });
  expect(extended?.spec.nodes).toMatchObject([
    { name: 'n2', backup_config: created?.spec.nodes[0]?.backup_config },
    { name: 'n1', source_node: 'n2' },
    { name: 'n3', source_node: 'n2' },
  ]);
  expect(cluster.changes.filter((change) => change.includes('/backups'))).toHaveLength(3);
  expectExit(await reAdd(), 0, 'Already done');
});

test('a deletion that keeps failing does not delay the restore of another database', async () => {
  const { cluster, joinHosts, reAdd } = await loseSite();
  joinHosts();
  cluster.etcd.set(
    'plan-recovery/restore/db2',
    cluster.etcd.get('plan-recovery/restore/db1') ?? '',
  );
  cluster.database.state = 'failed';
  expectExit(await reAdd(), 3, 'Delete database db1', /Restore database db2/u);
});

test('--source-of-truth may name a database that is waiting for its restore', {
  tags: ['exhaustive'],
}, async () => {
  const { reAdd } = await loseSite();
  expectExit(await reAdd('--source-of-truth', 'db1=n2'), 0, 'db1 is restored once');
  expectExit(await reAdd('--source-of-truth', 'db2=n2'), 64, 'there is no database db2');
});

test.each([
  ['--database', 'db1'],
  ['--source-of-truth', 'db1=n2'],
])(
  '%s does not call a database unknown while etcd cannot be read',
  { tags: ['exhaustive'] },
  async (option, value) => {
    const { cluster, reAdd } = await loseSite();
    cluster.failingCommand = 'plan-recovery/restore/';
    expectExit(await reAdd(option, value), 75, 'could not list the databases to restore');
  },
);

test('a failed restore is deleted and repeated, and a slow one is waited for', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await loseSite();
  const restore = () => reAdd('--apply', '--source-node', 'n1');
  cluster.task = { status: 'failed' };
  expectExit(await restore(), 1, 'the restore of db1 failed', 'can read the repository');
  cluster.onRequest = (request) => {
    if (request.startsWith('DELETE')) cluster.task = { status: 'completed' };
    if (request === creation) cluster.task = { status: 'running' };
  };
  expectExit(await restore(), 75, 'keep waiting');
  cluster.task = { status: 'completed' };
  expectExit(await restore(), 0, 'db1 is restored');
  expect(cluster.changes).toEqual([
    creation,
    'DELETE /v1/databases/db1?force=true',
    creation,
    update,
    'POST /v1/databases/db1/nodes/n1/backups',
  ]);
});

test('a restored node rejects clients until it is complete, even if the opening fails', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd, read } = await loseSite();
  const restore = () => reAdd('--apply', '--source-node', 'n1');
  cluster.onRequest = (request) => {
    if (request === update) cluster.task = { status: 'failed' };
  };
  expectExit(
    await restore(),
    1,
    'Opening db1:n1',
    'refuses connections, or could not be restarted',
    /pgedge.instance.id=db1-n1-\w+/u,
    'the update of db1 failed',
  );
  expect(read('plan-recovery/closed/db1')).toBe('n1\n');
  cluster.onRequest = () => {};
  cluster.task = { status: 'completed' };
  const sent = cluster.commands.length;
  expectExit(await restore(), 0, 'Opening db1:n1');
  // The failed update may have let clients in, so the node is not examined and completed again.
  expect(cluster.commands.slice(sent).join()).not.toContain('has_large_objects');
  expect(cluster.changes.slice(0, 3)).toEqual([creation, update, update]);
  expect(cluster.bodies.slice(0, 3).map(({ spec }) => spec.nodes[0]?.pg_hba_conf ?? [])).toEqual([
    [expect.stringContaining('reject'), expect.stringContaining('# port')],
    [],
    [],
  ]);
  expect(() => read('plan-recovery/closed/db1')).toThrow();
});

test('a database that somebody has created again meanwhile is left alone', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await loseSite();
  Object.assign(cluster.database, { state: 'failed', created_at: '2031-01-01T00:00:00Z' });
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 0, 'created by somebody else');
  expect(cluster.changes).toEqual([]);
});

test('tries each repository in reach, and stops backing up to those that are lost', {
  tags: ['exhaustive'],
}, async () => {
  const unmounted = { id: 'disk', type: 'posix', base_path: '/not/mounted' };
  const buckets = ['onsite', 'offsite'].map((id) => ({ id, type: 's3', s3_bucket: id }));
  const { cluster, reAdd } = await loseSite({
    backup_config: { repositories: [unmounted, ...buckets] },
  });
  cluster.onRequest = (request) => {
    if (request.startsWith('DELETE')) cluster.task = { status: 'completed' };
    if (request === creation && cluster.bodies.length === 1) cluster.task = { status: 'failed' };
  };
  expectExit(
    await reAdd('--apply', '--source-node', 'n1'),
    0,
    'no longer backs up to repository disk, onsite',
  );
  expect(cluster.bodies.slice(0, 2).map(({ spec }) => spec.nodes[0])).toMatchObject([
    { restore_config: { repository: buckets[0] }, backup_config: { repositories: [{}, {}] } },
    {
      restore_config: { repository: buckets[1] },
      backup_config: { repositories: [{ s3_bucket: 'offsite' }] },
    },
  ]);
});

test('does not blame the repository once the data is back', { tags: ['exhaustive'] }, async () => {
  const { cluster, reAdd } = await loseSite();
  const resources = { 'database.postgres_database': { 'n1:app': { attributes: {} } } };
  cluster.etcd.set('/resource_state/db1', JSON.stringify({ state: { resources } }));
  cluster.task = { status: 'failed' };
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 1, 'the backups are readable');
});

test('restores with the nearest later minor version, and never with an earlier one', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await loseSite({ postgres_version: '17.9' });
  const install = (...versions: string[]) =>
    Object.assign(cluster.hosts[0] ?? {}, {
      supported_pgedge_versions: versions.map((postgres_version) => ({
        postgres_version,
        spock_version: '5',
      })),
    });
  install('17.8', '18.1');
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 78, 'host-1 has 17.8, 18.1');
  install('17.8', '17.11', '17.10', '18.1');
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 0, 'Postgres 17.10');
  expect(cluster.bodies[0]?.spec.postgres_version).toBe('17.10');
  expect(JSON.stringify(cluster.bodies[0])).not.toContain('output_plugin_libraries');
});

test('a later minor version that restricts output plugins is told to allow that of Spock', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await loseSite({ postgres_version: '18.4' });
  const supported_pgedge_versions = [{ postgres_version: '18.6', spock_version: '5' }];
  cluster.hosts = cluster.hosts.map((host) => ({ ...host, supported_pgedge_versions }));
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 0);
  expect(cluster.bodies[0]?.spec.postgresql_conf).toMatchObject({
    output_plugin_libraries: expect.stringContaining('spock_output'),
  });
});

test('says what the restore cannot keep: a closed node with hba_file, and the absence of Spock', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, reAdd } = await loseSite({
    spock_version: undefined,
    postgresql_conf: { hba_file: '/etc/own_hba.conf' },
  });
  Object.assign(cluster.hosts[0] ?? {}, { default_pgedge_version: { spock_version: '5' } });
  expectExit(await reAdd('--source-node', 'n1'), 78, 'cannot be closed to clients');
  expectExit(
    await reAdd('--source-node', 'n1', '--writes-paused'),
    3,
    'installing Spock in database db1',
  );
});
