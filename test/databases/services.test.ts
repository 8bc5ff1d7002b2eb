// What the scripts make of the records that Control Plane 1.0 keeps on systemd, and of settings that it allows.

import { expect, test } from 'vitest';
import { runJq } from './cases.ts';

const lines = (...values: readonly unknown[]) => values.map((v) => JSON.stringify(v)).join('\n');
const service = { service_id: 'api', service_type: 'postgrest', host_ids: ['host-1', 'host-2'] };

test.each([
  ['14.5', '14.5', ''],
  ['14.5', '14.10', 'service api needs postgrest 14.5, but host-2 has 14.10'],
  ['latest', undefined, 'service api needs postgrest latest, but host-2 has none'],
  [
    'latest',
    '14.10',
    'service api needs one version of postgrest, but host-1 has 14.5 and host-2 has 14.10',
  ],
])('a service of version %s, on a host with %s', async (version, installed, problem) => {
  const input = lines(
    { spec: { services: [{ ...service, version }] } },
    { id: 'host-1', supported_services: { postgrest: ['14.5'] } },
    { id: 'host-2', supported_services: { postgrest: installed && [installed] } },
  );
  expect((await runJq('10-databases/systemd/list-missing-services', input, '-n')).trim()).toBe(
    problem,
  );
});

test('a service on systemd keeps the port that it was assigned', async () => {
  const options = [{ Section: 'X-pgEdge', Name: 'Port', Value: '7001' }];
  const input = lines(
    { spec: { nodes: [], services: [{ ...service, port: 0 }] } },
    {
      'systemd.service_instance': { a: { service_id: 'api', host_id: 'host-1', unit_name: 'u' } },
      'systemd.unit': { u: { name: 'u', options } },
    },
  );
  const request = JSON.parse(await runJq('15-removal/keep-ports', input, '-n'));
  expect(request.spec.services[0].port).toBe(7001);
});

test('deleting a database removes the units of its services on surviving hosts, and no other', async () => {
  const unit = (name: string, host_id: string) => ({ attributes: { name, host_id } });
  const resources = {
    'systemd.unit': {
      kept: unit('postgrest-db1-api.service', 'host-1'),
      lost: unit('mcp-db1-ai.service', 'host-2'),
      instance: unit('patroni-db1-n1.service', 'host-1'),
    },
    'filesystem.dir': { data: unit('data', 'host-1') },
  };
  const options = ['--argjson', 'healthy', '["host-1"]'];
  const input = lines({ state: { resources } });
  const { state } = JSON.parse(
    await runJq('15-removal/keep-deletable-resources', input, ...options),
  );
  expect(state.resources).toEqual({ 'systemd.unit': { kept: resources['systemd.unit'].kept } });
});

test.each([
  ['5', '5', { spock_version: '5' }],
  [undefined, undefined, {}],
  [undefined, '5', { spock_version: '5' }],
  ['5', undefined, null],
])('restoring Spock %s on a host with Spock %s', async (wanted, installed, result) => {
  const nodes = [{ name: 'n1', host_ids: ['host-1'] }];
  const version = { postgres_version: '17.9', spock_version: installed };
  const host = { default_pgedge_version: version, supported_pgedge_versions: [version] };
  const input = lines(
    { request: { spec: { nodes, postgres_version: '17.9', spock_version: wanted } } },
    [{ id: 'host-1', status: { state: 'healthy' }, ...host }],
  );
  const { spec, problem } = JSON.parse(
    await runJq('18-restoration/choose-versions', input, '-n', '--arg', 'node', 'n1'),
  );
  if (result === null) expect(problem).toContain('with Spock 5, but host-1 has none');
  else expect(spec).toEqual({ nodes, postgres_version: '17.9', ...result });
});
