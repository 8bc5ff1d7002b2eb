// When a held node may be promoted, by Patroni's settings. The jq programs run as they are, on a table of cases.

import { expect, test } from 'vitest';
import { $ } from 'zx';

const folder = 'templates/functions';
const jq = (program: string, options: readonly string[], ...inputs: readonly unknown[]) =>
  $({
    input: inputs.map((each) => JSON.stringify(each)).join(' '),
  })`jq ${options} -f ${folder}/${program}.jq`;

const instances = ['a', 'b', 'c'].map((id) => ({
  id,
  host: `host-${id}`,
  database: 'db',
  scope: 'db:n1',
}));

/** The primary a and the replica c are fenced. The replica b has all that a had published. */
async function assess(config: object, standby = 'b', destroyed = '') {
  const keys = {
    'db:n1/leader': 'hold',
    'db:n1/status': { optime: 100 },
    'db:n1/config': config,
    'db:n1/sync': { leader: 'a', sync_standby: standby },
  };
  const options = ['-n', '--arg', 'hold', 'hold'];
  const listed = await jq('10-databases/list-replicated-nodes', options, instances, keys).json();
  const node = JSON.stringify({ ...listed, fenced: ['host-a', 'host-c'] });
  const surveyed = instances.map((each) => ({
    ...each,
    state: each.id === 'b' && destroyed === '' ? { position: 100 } : null,
  }));
  const variables = [
    '--argjson',
    'node',
    node,
    '--arg',
    'destroyed',
    destroyed,
    '--arg',
    'named',
    '',
  ];
  return jq('12-promotion/find-missing-instances', variables, surveyed).json();
}

test.each([
  ['by default', {}, 'c', undefined],
  ['as the synchronous standby', { synchronous_mode: true }, 'b', undefined],
  ['while another was the synchronous standby', { synchronous_mode: true }, 'c', 'absent'],
  ['while Patroni is paused', { pause: true }, 'b', 'paused'],
])('what keeps a replica from being promoted %s', async (_, config, standby, outcome) => {
  expect((await assess(config, standby)).outcome).toBe(outcome);
});

const describeOn = (host: string): string[] =>
  `-r --arg host ${host} --arg recovery_host ${host} --arg replaceable host-a`.split(' ');

test('a paused node names its remedy', async () => {
  const verdict = await assess({ pause: true });
  const options = describeOn('host-b');
  expect(await jq('12-promotion/describe-hold', options, verdict).text()).toContain(
    'patronictl resume',
  );
});

test('the advice names every instance that is away', async () => {
  const verdict = await assess({}, 'b', 'host-b');
  const options = describeOn('host-d');
  const advice = await jq('12-promotion/describe-hold', options, verdict).text();
  expect(advice).toContain('until a on host-a, c on host-c are back, because they may');
});

test('the advice never sends the operator to a destroyed host', async () => {
  const verdict = await assess({}, 'b', 'host-b,host-c');
  const options = describeOn('host-d');
  const advice = await jq('12-promotion/describe-hold', options, verdict).text();
  expect(advice).toContain('until a on host-a is back');
  expect(advice).not.toMatch(/host-b|host-c|--promote/u);
});

test('a node whose hosts are all lost for good is not waited for', async () => {
  expect((await assess({}, 'b', 'host-a,host-b,host-c')).outcome).toBe('lost');
});
