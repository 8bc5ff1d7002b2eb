// @module-tag slow

// One database blocks neither another nor a host's replacement, and nothing happens to a database unannounced.

import { expect, test } from 'vitest';
import { runJq } from './cases.ts';
import { type Cluster, setHostState } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

const update = 'POST /v1/databases/db1?remove_host=host-2';
const removal = 'unregister host-2';
const lostInstance = 'db1-n2-9ptayhma';

const readRecord = ({ etcd }: Cluster) => JSON.parse(etcd.get('plan-recovery/removed/db1') ?? '{}');

async function loseHost2() {
  const host = await startHost();
  const { cluster } = host;
  const { hosts, members } = cluster;
  cluster.overrides.set('GET /v1/version', [200, { version: 'v1.0.0' }]);
  cluster.progress = { n1: { n2: 5 }, n3: { n2: 5 } };
  setHostState(cluster, 'host-2', 'unreachable');
  return {
    ...host,
    remove: () => host.run('remove-host-2', '--apply'),
    joinReplacement() {
      Object.assign(cluster, { hosts, members });
      setHostState(cluster, 'host-2', 'healthy');
    },
  };
}

/** host-2 has left the cluster while db1 could not be updated, because host-3 was down. */
async function leaveDatabaseBehind() {
  const host = await loseHost2();
  const { cluster } = host;
  const instance =
    cluster.database.instances.find(({ id }) => id === lostInstance) ?? expect.fail();
  instance.state = 'unknown';
  setHostState(cluster, 'host-3', 'unreachable');
  expectExit(await host.remove(), 75, 'db1 is also on host-3', 'host-2 has left the cluster');
  setHostState(cluster, 'host-3', 'healthy');
  return { ...host, instance };
}

test('a database that is not on the lost host is left alone, whatever its state', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.database.spec.nodes.splice(1, 1);
  cluster.database.instances.splice(1, 1);
  cluster.database.state = 'failed';
  setHostState(cluster, 'host-3', 'unreachable');
  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([removal]);
  expect(readRecord(cluster)).toEqual({});
});

test('a host that seems to have its disk stays until every database has dropped it', async () => {
  const { cluster, call } = await loseHost2();
  const check = `describe_running_old_machine() { echo 'its Swarm node is ready'; }
    record_job_status db1 78; load_host_records; remove_host_from_cluster host-2`;
  expectExit(await call('remove-host-2', `DATABASES=(); ${check}`), 78, 'stays in the cluster');
  expect(cluster.changes).toEqual([]);
});

test('a database that was left behind drops the lost host later, even without a replacement', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await leaveDatabaseBehind();
  expect(readRecord(cluster).lost_hosts).toEqual(['host-2']);
  expect(cluster.commands.join()).toContain(`user delete instance-${lostInstance}`);
  expectExit(await run('re-add', '--apply', '--all', '--no-verification'), 0, 'dropping n2');
  expect(cluster.changes).toEqual([removal, update]);
  expect(cluster.commands.join()).toContain(`del /instance_specs/db1/${lostInstance}`);
  expect(Object.keys(readRecord(cluster).hosts)).toEqual(['host-2']);
  expect(readRecord(cluster).lost_hosts).toBeUndefined();
});

test('a promotion stops waiting for a node that is dropped, so that it cannot take a new copy for the old one', async () => {
  const { cluster, remove } = await loseHost2();
  const key = 'plan-recovery/promotions/db1:n1';
  cluster.etcd.set(key, JSON.stringify({ is_promoted: true, peers: { n2: {} }, read_only: [] }));
  expectExit(await remove(), 0);
  expect(cluster.etcd.has(key)).toBe(false);
  expect(cluster.commands.join()).toMatch(/pg_drop_replication_slot.*plan_recovery_/su);
});

test('a removal that has failed after it deleted the lost instance is sent again', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await leaveDatabaseBehind();
  cluster.database.spec.nodes.splice(1, 1);
  cluster.database.instances.splice(1, 1);
  cluster.database.state = 'failed';
  expectExit(await run('re-add', '--apply', '--all', '--no-verification'), 0);
  expect(cluster.changes).toEqual([removal, update]);
});

test('the lost instance is dropped before the replacement gets it, unless somebody has created it again', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, joinReplacement, instance } = await leaveDatabaseBehind();
  joinReplacement();
  expectExit(await run('re-add', '--all'), 3, /dropping n2.*Add host-2 to database db1/su);
  expectExit(await run('re-add-host-2'), 78, 'has not dropped its lost instances on host-2');

  cluster.users = [`instance-${lostInstance}`];
  expectExit(await run('re-add', '--all'), 78, 'has created it again', '--data-lost db1');
  instance.state = 'available';
  expectExit(await run('re-add', '--apply', '--all', '--no-verification'), 0, 'no lost instance');
  expect(cluster.changes).toEqual([removal]);
  expect(readRecord(cluster).lost_hosts).toBeUndefined();
});

test('an update that has failed before in the same way names its cause and a way forward', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  const failure = { type: 'update', status: 'failed', error: 'no repository at 10:41' };
  cluster.tasks = [{ ...failure, task_id: 'a' }];
  Object.assign(cluster.task, failure, { task_id: 't', error: 'no repository at 11:02' });
  const result = await remove();
  expectExit(result, 1, 'failed twice in the same way: no repository', /POST \S+=host-2\./u);
  expect(result.output).not.toContain('run this script again');
  expect(cluster.changes).toEqual([update, removal]);
});

test('a replica that was stopped on purpose runs only for the update, and a primary is not started', async () => {
  const { cluster, run, remove, call } = await loseHost2();
  const { instances, spec } = cluster.database;
  const primary = instances.find(({ host_id }) => host_id === 'host-3') ?? expect.fail();
  const stop = (instance: typeof primary) => {
    instance.state = 'unknown'; // as on systemd. Swarm says `stopped`
    cluster.tasks = [
      { task_id: 'a', type: 'stop_instance', status: 'completed', instance_id: instance.id },
    ];
  };
  stop(primary);
  expectExit(await run('remove-host-2'), 3, `${primary.id}/start-instance`, 'Leave db1 for later');

  primary.state = 'available';
  const replica = { ...primary, id: 'db1-n3-replica', host_id: 'host-1', postgres: {} };
  instances.push(replica);
  spec.nodes.at(-1)?.host_ids.push('host-1');
  stop(replica);
  const announce = 'announce_planned_effect() { echo "$*"; }; announce_update_side_effects db1';
  expectExit(await call('remove-host-2', `load_databases; ${announce}`), 0, replica.id);
  expectExit(await remove(), 0);
  const path = `POST /v1/databases/db1/instances/${replica.id}`;
  expect(cluster.changes).toEqual([
    `${path}/start-instance`,
    update,
    `${path}/stop-instance`,
    removal,
  ]);
});

test('a replica that was started for an update is stopped again if the API rejects that update', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  const { instances, spec } = cluster.database;
  const primary = instances.at(-1) ?? expect.fail();
  const replica = { ...primary, id: 'db1-n3-b', host_id: 'host-1', postgres: {}, state: 'stopped' };
  instances.push(replica);
  spec.nodes.at(-1)?.host_ids.push('host-1');
  cluster.tasks = [
    { task_id: 'a', type: 'stop_instance', status: 'completed', instance_id: replica.id },
  ];
  cluster.overrides.set(update, [400, { message: 'invalid spec' }]);
  expectExit(await remove(), 1, 'invalid spec');
  expect(replica.state).toBe('stopped');
  expect(cluster.changes).toContain(
    `POST /v1/databases/db1/instances/${replica.id}/start-instance`,
  );
});

test.for([
  ['before', '01a00000-0000', []],
  ['after', '01b00000-0000', ['plan-recovery/repairs/db1/db1-n2-b-stopped']],
] as const)(
  'a stopped replica that was started %s the loss of its primary',
  { tags: ['exhaustive'] },
  async ([, startId, warnings]) => {
    const { cluster, remove } = await loseHost2();
    const { instances, spec } = cluster.database;
    const lost = instances.find(({ id }) => id === lostInstance) ?? expect.fail();
    const replica = { ...lost, id: 'db1-n2-b', host_id: 'host-1' };
    instances.push(replica);
    spec.nodes[1]?.host_ids.push('host-1');
    const task = { status: 'completed', instance_id: replica.id };
    cluster.tasks = [
      { ...task, task_id: '01900000-0000', type: 'stop_instance' },
      { ...task, task_id: startId, type: 'start_instance' },
    ];
    const status = { state: 'unreachable', updated_at: '2027-01-01T05:30:00+05:30' };
    Object.assign(cluster.hosts.find(({ id }) => id === 'host-2') ?? expect.fail(), { status });
    expectExit(await remove(), 0);
    expect([...cluster.etcd.keys()].filter((key) => key.includes('/repairs/'))).toEqual(warnings);
  },
);

test('the screen says that a database which is left for later loses its instances all the same', async () => {
  const { call } = await loseHost2();
  const announce = `announce_planned_effect() { echo "$*"; }; load_host_records; load_databases
    FAILED_JOBS=db1; announce_databases_left_for_later host-2; echo "\${IRREVERSIBLE}"`;
  expectExit(await call('remove-host-2', announce), 0, 'can never start again', 'locking out');
});

test('a lost host is not waited for on behalf of a database that has since been deleted', async () => {
  const { cluster, run } = await leaveDatabaseBehind();
  Object.assign(cluster.database, { state: 'deleted', instances: [] });
  expectExit(await run('remove-host-2'), 0, 'Already done');
});

test('the subscriptions of a lost node are forgotten, so that no replica waits for their slots', async () => {
  const instance = (node_name: string, host_id: string) => ({
    attributes: { spec: { node_name, host_id } },
  });
  const subscription = (provider: string, subscriber_node: string) => ({
    identifier: { id: `${provider}:${subscriber_node}`, type: 'database.subscription' },
    attributes: { subscriber_node },
  });
  const [lost, kept] = [subscription('n2', 'n3'), subscription('n3', 'n2')];
  const describe = (subscriptions: readonly (typeof lost)[]) => ({
    state: {
      resources: {
        'database.instance': {
          a: instance('n2', 'host-2'),
          b: instance('n2', 'host-4'),
          c: instance('n3', 'host-3'),
        },
        'database.subscription': Object.fromEntries(
          subscriptions.map((one) => [one.identifier.id, one]),
        ),
        'database.sync_event': { d: { dependencies: subscriptions.map((one) => one.identifier) } },
      },
    },
  });
  const forget = (hosts: string) =>
    runJq(
      '15-removal/forget-subscriptions',
      JSON.stringify(describe([lost, kept])),
      '--arg',
      'hosts',
      hosts,
    );
  expect(JSON.parse(await forget('host-2,host-3'))).toEqual(describe([kept]));
  expect(await forget('host-2')).toBe('');
});
