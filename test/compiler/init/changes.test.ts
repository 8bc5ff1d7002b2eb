// The comparison behind "plan init --check".

import { expect, test } from 'vitest';
import { compareWithCluster } from '../../../compiler/init/changes.ts';
import { readHostFacts } from '../../../compiler/init/hosts.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { unwrap } from '../../tools/unwrap.ts';

/** Compares a changed inventory with a cluster that was queried at http://host-1:3000. */
function compare(settings: object, firstHost: object) {
  const entries = [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    etcd_mode: 'server',
    data_dir: '/data/cp',
    peer_addresses: [`10.0.0.${n}`, `FD00:0::${n}`],
    client_addresses: [`10.9.0.${n}`],
  }));
  const hosts = entries.map(({ id, peer_addresses: [address] }, index) => ({
    id,
    mode: 'server',
    dataDirectory: '/data/cp',
    addresses: [address],
    ...(index === 0 ? firstHost : {}),
  }));
  const parsed = parseInventory(JSON.stringify({ cluster: 'lab', hosts, ...settings }), 'i.json');
  const { facts } = unwrap(readHostFacts(entries, 'api'));
  const reported = facts.hosts.map((host, index) => (index ? host : { ...host, apiPort: 3000 }));
  return compareWithCluster(unwrap(parsed).inventory, {
    ...facts,
    scheme: 'http',
    hosts: reported,
  });
}

const https = { scheme: 'https', caCert: '/a', clientCert: '/b', clientKey: '/c' };

test.each([
  ['scheme', { api: https }, {}, 'api.scheme is http in the cluster but https'],
  ['orchestrator', { orchestrator: 'systemd' }, {}, 'orchestrator is swarm'],
  ['API port', {}, { ports: { api: 3001 } }, 'host-1: ports.api is 3000'],
  ['first address', {}, { addresses: ['192.0.2.77', '10.0.0.1'] }, 'but 192.0.2.77'],
  ['order of addresses', {}, { addresses: ['10.9.0.1', '10.0.0.1'] }, 'but 10.9.0.1'],
])('reports a wrong %s', (_, settings, host, expected) => {
  expect(compare(settings, host).differences).toEqual([expect.stringContaining(expected)]);
});

test('accepts any peer address in any spelling, and lists what it could not compare', () => {
  expect(compare({}, { addresses: ['fd00::1'], machineId: 'a'.repeat(32) })).toEqual({
    differences: [],
    notCompared: [
      'ports.etcdClient',
      'ports.etcdPeer',
      'service',
      'machineId (host-1)',
      'ports.api (host-2, host-3)',
    ],
  });
});
