// @module-tag slow

import { expect, test } from 'vitest';
import { type Cluster, readRecording } from './cluster.ts';
import { expectExit, startHost } from './host.ts';

/** host-1 and host-2 are in the new Swarm. host-3 has not returned. */
async function startNewSwarm() {
  const { cluster, call, useInstalledJq } = await startHost();
  useInstalledJq();
  for (const host of cluster.hosts.slice(0, 2)) host.cohort.member_id = `new-${host.id}`;
  cluster.docker['node ls'] = 'new-host-1\nnew-host-2';
  return { cluster, restore: () => call('new-swarm', 'restore_database_services') };
}

const service = (Name: string, host: string, Replicas: number) => ({
  Name,
  Mode: { Replicated: { Replicas } },
  TaskTemplate: {
    Placement: { Constraints: [`node.id==new-${host}`] },
    Networks: [{ Target: 'bridge' }, { Target: 'db1-database' }],
  },
});

test('recreates the network and the services of returned hosts, and keeps a stopped instance stopped', async () => {
  const { cluster, restore } = await startNewSwarm();
  cluster.tasks = [{ type: 'stop_instance', status: 'completed', instance_id: 'db1-n2-9ptayhma' }];
  expectExit(await restore(), 0);
  expect(cluster.bodies).toMatchObject([
    {
      Name: 'db1-database',
      Driver: 'overlay',
      IPAM: { Config: [{ Subnet: '10.128.150.192/26' }] },
    },
    service('postgres-db1-n1-689qacsi', 'host-1', 1),
    service('postgres-db1-n2-9ptayhma', 'host-2', 0),
    service('db1-rest-9ptayhma', 'host-2', 1),
  ]);
});

test('only moves existing services to their new nodes', async () => {
  const { cluster, restore } = await startNewSwarm();
  Object.assign(cluster.docker, {
    'network ls': 'db1-database',
    'service ls': 'postgres-db1-n1-689qacsi\npostgres-db1-n2-9ptayhma\ndb1-rest-9ptayhma',
    'service inspect': JSON.stringify(readRecording('swarm-services')).replace(
      '7e0p40gmzmoe5lk4lo6io8m9r',
      'new-host-1',
    ),
  });
  expectExit(await restore(), 0);
  expect(cluster.changes).toEqual([]);
  expect(cluster.commands.filter((command) => command.includes('service update'))).toEqual([
    expect.stringContaining('--constraint-add node.id==new-host-2 postgres-db1-n2-9ptayhma'),
  ]);
});

test('a service that Docker rejects does not hold up the others', async () => {
  const { cluster, restore } = await startNewSwarm();
  cluster.overrides.set('POST /services/create', [404, { message: 'network proxy not found' }]);
  expectExit(
    await restore(),
    0,
    /could not recreate service db1-rest-9ptayhma.*network proxy not found/u,
  );
});

test.each<[string, (cluster: Cluster) => unknown]>([
  [
    'could not list the databases',
    ({ overrides }) => overrides.set('GET /v1/databases', [500, '']),
  ],
  ['could not read what etcd stores', (cluster) => (cluster.failingCommand = '/resource_state/')],
  ['Docker did not respond', ({ overrides }) => overrides.set('POST /networks/create', [0, ''])],
])('stops with "%s" instead of skipping a database', async (message, injectFault) => {
  const { cluster, restore } = await startNewSwarm();
  injectFault(cluster);
  expectExit(await restore(), 75, message);
});
