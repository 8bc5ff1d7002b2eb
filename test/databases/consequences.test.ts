// What the prompt says about a removal. The jq program runs as it is.

import { expect, test } from 'vitest';
import { runJq } from './cases.ts';

test.each([
  [['n2'], true],
  [['n2', 'n1'], false],
  [[], false],
])('dropping n2 from the target nodes %j frees the service: %s', async (targets, isFreed) => {
  const nodes = [1, 2].map((n) => ({ name: `n${n}`, host_ids: [`host-${n}`] }));
  const connection = { target_nodes: targets };
  const services = [{ service_id: 'api', host_ids: ['host-1'], database_connection: connection }];
  const request = { spec: { nodes: nodes.slice(0, 1) } };
  const plan = { request, hosts: ['host-2'], dropped: ['n2'], actions: [] };
  const input = JSON.stringify({ id: 'db1', spec: { nodes, services } }) + JSON.stringify(plan);
  const text = await runJq('15-removal/assess-removal', input, '-n');
  expect(text.includes('lets service api use ANY node')).toBe(isFreed);
});

test('nodes and hosts are listed with n2 before n10', async () => {
  const nodes = [
    { name: 'n10', host_ids: ['host-1'] },
    { name: 'n2', host_ids: ['host-10', 'host-9'] },
  ];
  const plan = { request: { spec: { nodes: [] } }, hosts: [], dropped: [], actions: [] };
  const input = JSON.stringify({ id: 'db1', spec: { nodes } }) + JSON.stringify(plan);
  expect(JSON.parse(await runJq('15-removal/assess-removal', input, '-n')).dropped).toEqual([
    'db1:n2 on host-9 and host-10',
    'db1:n10 on host-1',
  ]);
});
