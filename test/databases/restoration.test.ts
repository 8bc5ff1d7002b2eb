// @module-tag slow

import { expect, test } from 'vitest';
import { setHostState } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

const creation = 'POST /v1/databases';
const repository = { id: 'main', type: 's3', s3_bucket: 'backups', s3_key_secret: 'secret-1' };

/** Every disk is lost, host-1 is a new machine, and db1 has been deleted for its restoration. */
async function loseSite() {
  const host = await startHost();
  const { cluster, run } = host;
  const { hosts, database } = cluster;
  database.spec.backup_config = { repositories: [{ ...repository, retention_full: 7 }] };
  database.spec.scripts = { post_init: ['CREATE ROLE app'] };
  cluster.tasks = [{ task_id: 'a', type: 'node_backup', node_name: 'n2', status: 'completed' }];
  host.loseInstanceData();
  for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'unreachable');
  const remove = (...args: string[]) =>
    run('remove-host-2', '--apply', '--also', 'host-3', ...args);
  expectExit(await remove(), 78, 'add --restore-database db1');
  expectExit(await remove('--restore-database', 'db1'), 0);
  Object.assign(cluster, { hosts: hosts.slice(0, 1), changes: [] });
  cluster.etcd.set('/resource_state/db1', '{}');
  const joinHosts = () => {
    cluster.hosts = hosts;
    for (const id of ['host-2', 'host-3']) setHostState(cluster, id, 'healthy');
  };
  const reAdd = (...args: string[]) => run('re-add-host-1', '--all', '--no-verification', ...args);
  return { cluster, joinHosts, reAdd };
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

test('restores the node that has backups, and copies the others from it', async () => {
  const { cluster, joinHosts, reAdd } = await loseSite();
  expectExit(await reAdd(), 0, 'db1 is restored once a host of its node n2 has joined');
  expectExit(await reAdd('--source-node', 'n9'), 78, 'n1 or n2 or n3');
  joinHosts();
  expectExit(await reAdd(), 78, '--writes-paused');
  expectExit(await reAdd('--writes-paused'), 3, 'node n2 on host-2', 'repository main at backups');
  expectExit(await reAdd('--writes-paused', '--apply'), 0, 'db1 is restored');

  const [created, extended] = cluster.bodies;
  expect(created?.spec).not.toHaveProperty('scripts');
  expect(created?.spec.nodes).toMatchObject([
    {
      name: 'n2',
      backup_config: { repositories: [{ id: expect.stringMatching(/^rebuilt-/u) }] },
      restore_config: { source_database_id: 'db1', source_node_name: 'n2', repository },
    },
  ]);
  expect(extended?.spec.nodes).toMatchObject([
    { name: 'n2', backup_config: created?.spec.nodes[0]?.backup_config },
    { name: 'n1', source_node: 'n2' },
    { name: 'n3', source_node: 'n2' },
  ]);
  expect(cluster.changes.filter((change) => change.includes('/backups'))).toHaveLength(3);
  expectExit(await reAdd(), 0, 'Already done');
});

test('a failed restore is deleted and repeated, and a slow one is waited for', async () => {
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
    'POST /v1/databases/db1/nodes/n1/backups',
  ]);
});

test('a database that somebody has created again meanwhile is left alone', async () => {
  const { cluster, reAdd } = await loseSite();
  Object.assign(cluster.database, { state: 'failed', created_at: '2031-01-01T00:00:00Z' });
  expectExit(await reAdd('--apply', '--source-node', 'n1'), 0, 'created by somebody else');
  expect(cluster.changes).toEqual([]);
});
