// @module-tag slow

import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { readRecording, setHostState, storeCertificates } from './cluster.ts';
import { expectExit, startHost } from './host.ts';
import { heldPlan, provedPlan } from './postgres.ts';
import { shownSpec, storedSpec } from './specs.ts';

const update = 'POST /v1/databases/db1?remove_host=host-2';
const deletion = 'DELETE /v1/databases/db1?force=true';
const left = 'Leave db1 for later';
const removal = 'unregister host-2';

async function loseHost2(orchestrator?: 'systemd') {
  const host = await startHost(orchestrator);
  setHostState(host.cluster, 'host-2', 'unreachable');
  host.cluster.progress = { n1: { n2: 900, n3: 1 }, n3: { n2: 900, n1: 2 } };
  return { ...host, remove: (...args: string[]) => host.run('remove-host-2', '--apply', ...args) };
}

test('updates the database with everything that GET hides, then removes the host', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, remove, read, port } = await loseHost2();
  cluster.database.spec = shownSpec;
  cluster.etcd.set('/database_specs/db1', JSON.stringify(storedSpec));
  cluster.members[1] = `b, unstarted, , https://127.0.0.2:${port}, , true`;
  expectExit(await run('remove-host-2'), 3, 'dropping n2', 'Cannot be undone');
  expect(cluster.changes).toEqual([]);

  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([update, removal]);
  expect(cluster.bodies[0]?.spec).toMatchObject({
    port: 0,
    memory: '8589934592',
    cpus: '700m',
    nodes: [
      {
        postgresql_conf: { archive_command: '' },
        backup_config: { repositories: [{ azure_key: 'secret-1' }, { s3_key_secret: 'secret-2' }] },
      },
    ],
    database_users: [{ password: 'secret-3' }, { password: 'secret-4' }],
    services: [
      {
        host_ids: ['host-1'],
        config: { retries: 0, pipelines: [{ name: 'p', api_key: 'secret-5' }] },
        database_connection: { target_nodes: ['n1'] },
      },
    ],
  });
  expect(JSON.stringify(cluster.bodies[0])).not.toMatch(
    /"postgres_version"|"id":""|init_token|host-2/u,
  );
  expect(cluster.members).toHaveLength(2);
  expect(JSON.parse(read('plan-recovery/run/specs/db1')).spec).toEqual(shownSpec);
  expect(read('plan-recovery/log')).not.toMatch(/secret-\d/u);
  expectExit(await remove(), 0, 'Already done');
});

test('removes a host a second time after it joined and was lost again', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  const { hosts } = cluster;
  expectExit(await remove(), 0);
  cluster.hosts = hosts;
  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([update, removal, removal]);
});

test.each([
  [200, 78, 'host-2 is running'],
  [409, 3, 'Preflight checks passed'],
  [500, 75, 'host-2 is still listening'],
])(
  'if the host itself answers %i, the dry run exits with %i',
  async (httpStatus, status, message) => {
    const { cluster, run, port } = await loseHost2();
    const server = createServer((_, response) => response.writeHead(httpStatus).end()).listen(
      port,
      '127.0.0.2',
    );
    onTestFinished(() => void server.close());
    expectExit(await run('remove-host-2'), status, message);
    expect(cluster.changes).toEqual([]);
  },
);

test('refuses a host that still reports to the cluster', async () => {
  const { run } = await startHost();
  expectExit(await run('remove-host-2', '--apply'), 75, 'that host-2 is down: up');
});

test.each(['/v1/databases', '/v1/databases/db1'])(
  'an error from %s never means no databases',
  async (path) => {
    const { cluster, remove } = await loseHost2();
    cluster.overrides.set(`GET ${path}`, [500, {}]);
    expectExit(await remove(), 75, 'could not');
    expect(cluster.changes).toEqual([]);
  },
);

test('two lost hosts leave in one update', async () => {
  const { cluster, run, remove } = await loseHost2();
  cluster.database = readRecording('two-hosts-off');
  setHostState(cluster, 'host-3', 'unreachable');
  expectExit(await run('remove-host-2'), 3, 'Only if it is permanently lost, add --also host-3');
  expectExit(await remove('--also', 'host-3'), 0);
  expect(cluster.changes).toEqual([`${update}&remove_host=host-3`, removal]);
});

test('--also leaves a host that is up in its databases', async () => {
  const { cluster, remove } = await loseHost2();
  expectExit(await remove('--also', 'host-3'), 0);
  expect(cluster.changes).toEqual([update, removal]);
});

test('a new recovery host leaves in the same update, and no other does', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove, loseInstanceData, recordStep } = await loseHost2();
  loseInstanceData();
  expectExit(await remove('--data-lost', 'db11'), 75, 'add --data-lost db1');
  expect(cluster.changes).toEqual([removal]);
  recordStep('new-machine');
  expectExit(await remove(), 0, 'db1 has no data on host-1', 'dropping n1, n2');
  expect(cluster.changes).toEqual([removal, `${update}&remove_host=host-1`]);
});

test('a recovery host that still has one of its instances does not leave', async () => {
  const { cluster, remove, run, loseInstanceData } = await loseHost2();
  loseInstanceData();
  Object.assign(cluster.database.instances[2] ?? {}, { host_id: 'host-1' });
  expectExit(await remove(), 75, 'mount the missing disk');
  expectExit(await run('re-add-host-1'), 78, 'mount the missing disk');
});

/** db1 had one node, on host-2. */
async function loseLastNode(orchestrator?: 'systemd') {
  const host = await loseHost2(orchestrator);
  const { cluster } = host;
  cluster.database.spec = { ...shownSpec, nodes: shownSpec.nodes.slice(1) };
  cluster.etcd.set('/database_specs/db1', JSON.stringify({ ...storedSpec, nodes: [] }));
  const stored = JSON.parse(cluster.etcd.get('/resource_state/db1') ?? '');
  Object.assign(stored.state.resources, { 'common.patroni_cluster': {}, 'scheduler.job': {} });
  cluster.etcd.set('/resource_state/db1', JSON.stringify(stored));
  return host;
}

test('a database without a surviving node is deleted only when it is named', async () => {
  const { cluster, run, remove, read } = await loseLastNode();
  cluster.docker['service ls'] = 'service-1';
  expectExit(
    await remove('--delete-database', 'db11'),
    78,
    'has no backup repository',
    'add --delete-database db1',
  );
  expectExit(await run('remove-host-2', '--delete-database', 'db1'), 3, 'Delete database db1');
  expect(cluster.changes).toEqual([]);

  expectExit(await remove('--delete-database', 'db1'), 0, 'restore_config');
  expect(cluster.changes).toEqual([deletion, removal]);
  expect(cluster.commands).toContain('docker service rm service-1');
  const { resources } = JSON.parse(cluster.etcd.get('/resource_state/db1') ?? '').state;
  expect(Object.keys(resources)).toEqual([
    'swarm.network',
    'common.patroni_cluster',
    'scheduler.job',
  ]);
  expect(JSON.parse(read('plan-recovery/run/specs/db1')).spec.nodes).toHaveLength(1);
  expect(cluster.etcd.get('plan-recovery/removed/db1')).toContain('secret-3');
});

test('a database that gains a node after the preflight checks is not deleted', async () => {
  const { cluster, remove, hasPassedPreflight } = await loseLastNode();
  cluster.onRequest = () => {
    if (!hasPassedPreflight()) return;
    cluster.etcd.set('/database_specs/db1', JSON.stringify(storedSpec));
  };
  expectExit(await remove('--delete-database', 'db1'), 75, 'the spec of database db1 has changed');
  expect(cluster.changes).toEqual([removal]);
});

test('--delete-database spares a database that has a surviving node', async () => {
  const { cluster, remove } = await loseHost2();
  expectExit(await remove('--delete-database', 'db1'), 0);
  expect(cluster.changes).toEqual([update, removal]);
});

test.each([undefined, 'systemd'] as const)(
  'a deletion that failed is repeated (%s)',
  async (orchestrator) => {
    const { cluster, remove, loseInstanceData } = await loseLastNode(orchestrator);
    // Once its resources are forgotten, nothing else shows that n1 has lost its data too.
    cluster.database.spec = shownSpec;
    loseInstanceData();
    expectExit(await remove(), 78, 'has no data on host-1', 'mount the missing disk');
    cluster.task = { status: 'failed' };
    expectExit(await remove('--delete-database', 'db1'), 1, 'the deletion of db1 failed');
    cluster.task = { status: 'completed' };
    expectExit(await remove(), 0);
    expect(cluster.changes).toEqual([deletion, removal, deletion]);
  },
);

test('a service from Control Plane 0.7 needs --connect-as', { tags: ['exhaustive'] }, async () => {
  const { cluster, remove } = await loseHost2();
  cluster.database.spec = { ...shownSpec, services: [{ host_ids: ['host-1'], connect_as: '' }] };
  expectExit(await remove(), 75, 'add --connect-as USER: admin or reader');
  expectExit(await remove('--connect-as', 'reader'), 0);
  expect(cluster.bodies[0]?.spec.services).toMatchObject([{ connect_as: 'reader' }]);
});

test('Control Plane 0.6 only removes a host without databases', async () => {
  const { cluster, remove } = await loseHost2();
  for (const host of cluster.hosts) delete host.etcd_mode;
  expectExit(await remove(), 78, 'requires Control Plane 0.7');
  expect(cluster.changes).toEqual([]);
  cluster.overrides.set('GET /v1/databases', [200, {}]);
  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([removal]);
});

test('the retry of a failed update keeps the record of its node', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  cluster.task = readRecording<{ status: string }>('task-update-without-primary');
  expectExit(await remove(), 1, 'has no primary');
  cluster.task = { status: 'completed' };
  expectExit(await remove(), 0);
  expect(cluster.changes).toEqual([update, removal, update]);
  expect(cluster.etcd.get('plan-recovery/removed/db1')).toContain('"name":"n2"');
});

test('an update that returns 404 has not succeeded', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.overrides.set(update, [404, {}]);
  expectExit(await remove(), 1, 'returned 404', 'Not finished: db1');
  expect(cluster.changes).toEqual([update, removal]);
});

test('--cancel-task unblocks a stuck database, also under etcd_key_root', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  cluster.keyRoot = '/acme';
  cluster.database.spec = shownSpec;
  cluster.etcd.set('/acme/databases/db1', '{"state":"modifying"}');
  cluster.overrides.set(update, [409, {}]);
  expectExit(await remove(), 75, 'add --cancel-task DATABASE');
  cluster.overrides.clear();
  expectExit(await remove('--cancel-task', 'db1'), 0);
  expect(cluster.etcd.get('/acme/databases/db1')).toContain('"state":"failed"');
});

test('waits for the replica of a lost primary to be promoted', async () => {
  const { cluster, run } = await startHost();
  cluster.database = readRecording('healthy-with-replicas');
  setHostState(cluster, 'host-3', 'unreachable');
  expectExit(await run('remove-host-3', '--apply'), 75, 'no primary on n2');
  expect(cluster.changes).toEqual(['unregister host-3']);
});

test('survivors that differ are repaired before the removal, but not in a dry run', async () => {
  const { cluster, run, remove, useInstalledJq } = await loseHost2();
  useInstalledJq();
  cluster.progress.n3 = { n2: 1000 };
  cluster.plans = [provedPlan, provedPlan];
  const finding = /n3 is the most complete copy of n2 .* n1 is 100 bytes of WAL behind/u;
  expectExit(await run('remove-host-2'), 3, finding, /n1 +public.t +150 +0 +0 +missed/u);
  expect(cluster.commands.join()).not.toContain('pg_temp.change_nodes');

  expectExit(await remove('--accept-divergence', 'db11'), 0, 'on n1 (150 inserts)', '--undo');
  expect(cluster.commands.join()).toContain('[{"node":"n1","origin":"n2",');
  expect(cluster.changes).toEqual([update, removal]);
});

test.each([
  [heldPlan, /differ in 160 rows of public.t.*add --accept-divergence db1/su],
  [null, /could not be compared(?!.*--accept-divergence)/su],
])('a comparison that ends with %j keeps the lost node', async (plan, message) => {
  const { cluster, remove } = await loseHost2();
  cluster.progress.n3 = { n2: 1000 };
  cluster.plans = [plan];
  expectExit(await remove(), 75, message);
  expect(cluster.changes).toEqual([removal]);
});

test('a decision is checked, and passed on to the repair script', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, remove } = await loseHost2();
  cluster.progress.n3 = { n2: 1000 };
  cluster.plans = [heldPlan];
  expectExit(
    await run('remove-host-2'),
    3,
    '--approve 0a1b2c3d   n3 is right: change n1 (160 deletes)',
  );
  expectExit(await remove('--source-of-truth', 'db1=n2'), 64, 'db1=n1 or db1=n3');
  expectExit(await remove('--source-of-truth', 'db1=n3,bd1=n3'), 64, 'there is no database bd1');
  expectExit(await remove('--source-of-truth', 'db1'), 64, 'use --source-of-truth DB=NODE');
  expect(cluster.changes).toEqual([]);

  expectExit(await remove('--source-of-truth', 'db1=n3', '--approve', '0a1b2c3d'), 0);
  expect(cluster.commands.join()).toMatch(/"source":"n3".*"approved":\["0a1b2c3d"\]/u);
});

test('an accepted difference is counted and left alone, and verification repeats it', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, remove, call } = await loseHost2();
  cluster.progress.n3 = { n2: 1000 };
  cluster.plans = [heldPlan, heldPlan];
  const accept = ['--accept-divergence', 'db1'];
  expectExit(await run('remove-host-2', ...accept), 3, '160 rows of public.t');
  expectExit(await remove(...accept), 0);
  expectExit(
    await call('verify', 'verify_databases'),
    0,
    /db1 +REPAIR/u,
    'differ in 160 rows',
    'host-2 was removed',
    'work that is left for db1',
  );
  expect(cluster.commands.join()).not.toContain('pg_temp.change_nodes');
});

test('drops nothing while the registry that an update or a rebuild needs is silent', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, remove } = await loseHost2();
  storeCertificates(cluster);
  cluster.registryStatus = 500;
  cluster.docker['service ls --filter label=pgedge.database.id=db1'] = 'example.com/postgres:18';
  expectExit(
    await remove('--rebuild', 'db1=n1'),
    75,
    'could not be added again after it is dropped',
  );
  const orchestrator_opts = { swarm: { image: 'example.com/own:1' } };
  cluster.database.spec = { ...cluster.database.spec, orchestrator_opts };
  expectExit(
    await remove(),
    75,
    'no registry serves example.com/own:1',
    'on host-1, host-3, serve',
  );
  expect(cluster.changes).toEqual([removal]);
  // The Control Plane may have a login.
  cluster.registryStatus = 401;
  expectExit(await remove(), 0);
});

test.each([undefined, 'systemd'] as const)(
  '--rebuild dumps a survivor, and drops it with the lost node (%s)',
  { tags: ['exhaustive'] },
  async (orchestrator) => {
    const { cluster, run, remove, read, write } = await loseHost2(orchestrator);
    storeCertificates(cluster);
    cluster.progress.n3 = { n2: 1000 };
    expectExit(await remove('--rebuild', 'db1=n9'), 64, 'its nodes are: n1, n2, n3');
    expectExit(
      await run('remove-host-2', '--rebuild', 'db1=n1'),
      3,
      'run/db1.n1.dump',
      'dropping n1, n2',
    );

    cluster.failingCommand = '-wFc';
    expectExit(await remove('--rebuild', 'db1=n1'), 75, 'so it accepts writes again');
    expect(cluster.commands.findLast((command) => command.includes('ALTER SYSTEM'))).toContain(
      'RESET',
    );
    expect(cluster.changes).toEqual([removal]);

    // An earlier attempt's dump is outdated while the node is still there.
    write('plan-recovery/run/dumped.db1.n1', '');
    cluster.failingCommand = null;
    expectExit(await remove('--rebuild', 'db1=n1'), 0, 'Dumping db1:n1');
    expect(cluster.changes).toEqual([removal, update]);
    expect(cluster.bodies[0]?.spec.nodes).toMatchObject([{ name: 'n3' }]);
    expect(read('plan-recovery/run/db1.n1.dump')).toContain('dump');
    expect(read('plan-recovery/run/db1.n1.dump.old')).toBe('');
    expect(read('plan-recovery/run/dropped.db1.n1')).toBe('');
    // The same option does not drop the new n1.
    expectExit(
      await run('re-add-host-1', '--rebuild', 'db1=n1'),
      3,
      'Add host-1 to database db1: node n1, copied from n3',
    );
  },
);

test('survivors that have applied the same last commit are equal, whatever their positions', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await loseHost2();
  cluster.progress.n3 = { n2: 1324 };
  cluster.lastApplied = { n1: '1798259815.666905', n3: '1798259815.666906' };
  expectExit(
    await run('remove-host-2'),
    3,
    'n1 is 424 bytes of WAL behind (last commit 2026-12-26T04:36:55Z)',
  );
  cluster.lastApplied.n3 = '1798259815.666905';
  expect((await run('remove-host-2')).output).not.toContain('behind');
});

test('a survivor that cannot be queried does not count as equal', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.progress = {};
  expectExit(await remove(), 75, 'could not determine how much n1, n3 received from n2');
});

test('a survivor that is still starting is waited for', async () => {
  const { cluster, call } = await loseHost2();
  let attempts = 0;
  cluster.forwardQuery = async () => (++attempts > 4 ? [200, '{"n2":{"lsn":900}}'] : [500, '']);
  const query = 'get_database db1 >db1.json; get_survivor_progress db1 db1.json n1';
  expectExit(await call('remove-host-2', `sleep() { :; }; ${query}`), 0, '"lsn":900');
});

test.each([
  ['share one wait', '', '1 0 0 0'],
  ['are not waited for if divergence is accepted', 'db1', '0 0 1 0'],
])('silent survivors %s', async (_, accepted, waits) => {
  const { call } = await loseHost2();
  const query = `OPTIONS['--accept-divergence']='${accepted}'
    poll_until() { echo "$(($1 > 0))" >>waits; echo silent >"\${SCRATCH}/query-error"; return 1; }
    get_database db1 >status.json
    for id in db1 db2; do get_survivor_progress "$id" status.json n1 n3 | cat; done
    xargs echo waits: <waits`;
  expectExit(await call('remove-host-2', query), 0, `waits: ${waits}`);
});

test('without a local instance, one service runs all queries, and is removed at the end', async () => {
  const { cluster, run } = await loseHost2();
  const listCommands = (start: string) =>
    cluster.commands.filter((line) => line.startsWith(`docker ${start}`));
  storeCertificates(cluster);
  cluster.progress.n3 = { n2: 1000 };
  cluster.docker = {
    info: '{}',
    'service ls': 'service',
    'service inspect': JSON.stringify(readRecording('swarm-services')),
    get 'ps --quiet --latest'() {
      return listCommands('service create').length > 0 ? 'client' : '';
    },
  };
  expectExit(await run('remove-host-2'), 3, 'n3 is the most complete');
  expect(listCommands('service create')).toEqual([expect.stringContaining('type=tmpfs')]);
  // The repair script uses the service too, and cannot know that it has the three files.
  expect(listCommands('exec --interactive client')).toHaveLength(2);
  expect(listCommands('exec client env').length).toBeGreaterThan(3);
  expect(cluster.commands.at(-1)).toMatch(/^docker service rm plan-recovery-query-/u);
});

test('without the image either, each query gets a service beside its instance', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run } = await loseHost2();
  cluster.failingCommand = 'image inspect';
  cluster.progress.n3 = { n2: 1000 };
  cluster.docker = {
    info: '{}',
    'service ls': 'service',
    'service inspect': JSON.stringify(readRecording('swarm-services')),
    'service ps': 'Complete 1 second ago',
  };
  expectExit(await run('remove-host-2'), 3, 'n3 is the most complete', 'Run here: docker pull');
  const created = cluster.commands.find((command) => command.startsWith('docker service create'));
  expect(created).toContain('"target=/opt/pgedge/certificates","readonly"');
  expect(created).not.toContain('/opt/pgedge/data');
  expect(cluster.commands.findLast((command) => command.includes('query-db1'))).toBe(
    'docker service rm plan-recovery-query-db1',
  );
});

test('a temporary service that never starts is given up, however long its query may take', async () => {
  const { cluster, call } = await loseHost2();
  cluster.docker = {
    info: '{}',
    'service ls': 'service',
    'service inspect': JSON.stringify(readRecording('swarm-services')),
    'service ps': 'Pending 1 second ago',
  };
  const query = 'run_in_temporary_service 86400 db1 db1-n3 psql || echo "status $?"';
  expectExit(await call('remove-host-2', query), 0, 'status 1');
  expect(cluster.commands.at(-1)).toBe('docker service rm plan-recovery-query-db1');
});

test('with systemd, the local psql runs the query', async () => {
  const { cluster, run } = await loseHost2('systemd');
  storeCertificates(cluster);
  expectExit(await run('remove-host-2'), 3);
  const queries = cluster.commands.filter((command) => !command.startsWith('etcdctl'));
  // The instances are asked in parallel, so either may be first.
  expect([...queries.slice(0, 2).sort(), ...queries.slice(2).sort()]).toEqual([
    expect.stringMatching(/^psql .*-n1-.*blockers/su),
    expect.stringMatching(/^psql .*-n3-.*blockers/su),
    expect.stringMatching(/^psql .*-n1-/u),
    expect.stringMatching(/^psql .*-n3-/u),
  ]);
});

test.each(['/database_specs/db1', 'plan-recovery/removed/db1', '/resource_state/db1'])(
  'nothing is removed if %s cannot be read',
  async (key) => {
    const { cluster, remove } = await loseHost2();
    cluster.failingCommand = key;
    expectExit(await remove(), 75, 'could not read what etcd stores about database db1');
    expect(cluster.changes).toEqual([]);
  },
);

test('an update without a response has not succeeded', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.overrides.set(update, [0, '']);
  expectExit(await remove(), 75, 'no response to POST');
  expect(cluster.changes).toEqual([update, removal]);
});

test('deletes what the Control Plane deletes for a host, and its record last', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.keyRoot = '/acme';
  cluster.overrides.set('GET /v1/databases', [200, { databases: [] }]);
  expectExit(await remove(), 0);
  expect(
    cluster.commands.join('\n').match(/member remove .*|user delete host.*|del \/.*/gu),
  ).toEqual([
    'member remove a1',
    'user delete host-host-2',
    'del /acme/principals/host:host-2:etcd-user',
    'del /acme/principals/host:host-2:etcd-server',
    'del /acme/host_statuses/host-2',
    'del /acme/hosts/host-2',
  ]);
});

test('a host that the API still lists has not been removed', async () => {
  const { cluster, remove } = await loseHost2();
  cluster.overrides.set('GET /v1/hosts', [200, { hosts: cluster.hosts }]);
  expectExit(await remove(), 75, 'waiting for host-2 to leave the host list');
});

test('a name that the Control Plane cannot put into a slot is refused, unless one node survives', {
  tags: ['exhaustive'],
}, async () => {
  const { cluster, run, write } = await loseHost2();
  cluster.database.spec.database_name = 'my-app';
  expectExit(await run('remove-host-2'), 3, 'with the name my-app', '--rebuild db1=NODE', left);
  expectExit(await run('remove-host-2', '--rebuild', 'db1=n3'), 3, 'dropping n2, n3');
  write('plan-recovery/run/dropped.db1.n3');
  expectExit(await run('remove-host-2', '--rebuild', 'db1=n3'), 3, 'has been rebuilt before', left);
});
