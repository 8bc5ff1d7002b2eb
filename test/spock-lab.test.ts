// The parts of the Spock lab that need no cluster: its verdicts, its draws, and what its operator types.

import { describe, expect, test } from 'vitest';
import {
  confirmFinished,
  createRecoverStep,
  formatStep,
  operate,
  type Run,
  type Step,
} from '../compiler/drill/operator/operator.ts';
import { findMoments } from './lab/every-step.ts';
import { type Habits, listRules } from './lab/spock/advice.ts';
import { everyShape, nameDraw, parseDraw } from './lab/spock/draw.ts';
import type { Incident } from './lab/spock/incident.ts';
import { findDeployCommands } from './lab/spock/next-deploy.ts';
import { findDifferences, findStrayProbes, type Instance } from './lab/spock/oracle.ts';
import { timeLines } from './lab/spock/profile.ts';
import { compareVerdicts } from './lab/spock/verdict.ts';

const instance = (node: string, host: string, table: Partial<Instance['tables'][0]>): Instance => ({
  node,
  host,
  tables: [{ table: 'shop.contacts', all: 'a', replicated: 'r', probes: [], ...table }],
});

describe('the oracle', () => {
  test('lets nodes differ in local rows, but not the instances of one node', () => {
    const n1 = instance('n1', 'host-1', {});
    expect(findDifferences([n1, instance('n2', 'host-2', { all: 'b' })])).toEqual([]);
    expect(findDifferences([n1, instance('n1', 'host-2', { all: 'b' })])).toEqual([
      'shop.contacts differs: n1 on host-1 a; n1 on host-2 b',
    ]);
  });

  test('finds replicated rows that differ, and a missing table', () => {
    const n1 = instance('n1', 'host-1', {});
    expect(findDifferences([n1, instance('n2', 'host-2', { replicated: 's' })])).toHaveLength(1);
    expect(findDifferences([n1, { node: 'n2', host: 'host-2', tables: [] }])).toEqual([
      'shop.contacts differs: n1 on host-1 r; n2 on host-2 lacks it',
    ]);
  });

  test('wants a shared probe on every node, and a private one only on its own', () => {
    const [shared, local] = ['probe 7 n1', 'probe 7 n1 private'];
    const strays = (probes: readonly string[]) =>
      findStrayProbes([
        instance('n1', 'host-1', { probes: [shared, local] }),
        instance('n2', 'host-2', { probes }),
      ]);
    expect(strays([shared])).toEqual([]);
    expect(strays([])).toEqual(['new rows of n1 do not reach n2 on host-2: shop.contacts']);
    expect(strays([shared, local])).toEqual(['local rows of n1 reach n2 on host-2: shop.contacts']);
  });
});

test.each([
  ['ok', [], true],
  ['ok', ['a row is missing'], false],
  ['REPAIR', ['a row is missing'], true],
  ['REPAIR', [], false],
  ['BROKEN', [], false],
  ['NOT VERIFIED', [], false],
])('%s beside the findings %j agrees: %s', (status, findings, agrees) => {
  const output = `03:00:00  DATABASE  STATUS  PRIMARIES\n03:00:00  db1  ${status}  3/3\n`;
  expect(compareVerdicts('db1', output, findings)).toMatchObject({ status, agrees });
  expect(compareVerdicts('db2', output, findings).agrees).toBe(false);
});

test('an incident can be repeated by its name', () => {
  for (const name of everyShape) {
    const draw = parseDraw(name, '1');
    expect(parseDraw(nameDraw(draw, 'host-3'), '')).toEqual({ ...draw, survivors: ['host-3'] });
  }
  expect(() => parseDraw('return:busy', '')).toThrow('no incident return:busy');
});

test('power cuts go only with destroyed hosts', () => {
  const name = 'destroyed:cuts:deploy';
  expect(nameDraw(parseDraw(name, ''))).toBe(name);
  expect(() => parseDraw('return:cuts', '')).toThrow('only with destroyed');
});

test('a moment for a power cut has the same name in every attempt', () => {
  const log = (attempt: number) =>
    [
      {
        event: 'step',
        title: `2.2 Keep the old data in /data/plan-recovery/lab-host-1-4f2c-${attempt}/before`,
      },
      { event: 'end', status: '75' },
      { event: 'step', title: `4.4 Announce recovery lab-host-1-4f2c-${attempt} to host-2` },
      { event: 'end', status: '0' },
    ]
      .map((event) => `2027-01-04 03:00:00+0000  restore@host-1:  ${JSON.stringify(event)}\n`)
      .join('');
  expect(findMoments(log(1))).toEqual([
    'restore@host-1: 2.2 Keep the old data in /data/plan-recovery/RUN/before',
    'restore@host-1: 4.4 Announce recovery RUN to host-2',
    'restore@host-1: done',
  ]);
  expect(findMoments(log(12))).toEqual(findMoments(log(1)));
});

test('the deploy follows the commands that name the images, and must have been printed', () => {
  const deploy = 'docker stack deploy --compose-file a.corrected a';
  const tag = 'Reminder: give the image on host-4 its name. Run there: docker tag a@b a\n';
  expect(findDeployCommands(`Reminder: keep it. Run on host-1: ${deploy}\n${tag}`)).toEqual([
    { host: 'host-4', command: 'docker tag a@b a' },
    { host: 'host-1', command: deploy },
  ]);
  expect(() => findDeployCommands(tag)).toThrow('no deploy command');
});

test('the profile times each line until the next, also across midnight', () => {
  expect(timeLines('23:59:58  Stop\nWhat happens:\n00:00:03  Start\n')).toEqual([
    { text: 'Stop', seconds: 5 },
    { text: 'Start', seconds: 0 },
  ]);
});

describe('the operator', () => {
  const table = 'DATABASE  STATUS\ndb1  ok\n';
  const finished = { status: 0, output: `${table}The recovery is finished.\n` };
  const handOver = (advice = '') => ({
    status: 0,
    output: `${advice}Next: 05.sh. Log in to host-2 (10.0.0.2) and run: bash recover.sh --also host-3\n`,
  });

  /** Returns what the operator types in response to these runs. */
  async function play(runs: readonly Run[], habits: Habits = {}): Promise<readonly string[]> {
    const typed: string[] = [];
    const commands: Step[] = [];
    const type = async (host: string, command: string) => typed.push(`${host}# ${command}`);
    const incident = {
      cluster: { hosts: [] },
      databases: [],
      commands,
      type,
    } as unknown as Incident;
    const run = async (step: Step) => {
      await type(step.host, formatStep(step));
      return runs[commands.push(step) - 1] ?? finished;
    };
    const rules = listRules(incident, habits);
    await operate({ run, rules, maxCommands: 5 }, createRecoverStep('host-1', '--fenced host-2'));
    return typed.slice(1);
  }

  test.each([
    [handOver().output, ['host-2# recover.sh --also host-3']],
    ['ERROR: host-3 has not rejoined\n', ['host-3# recover.sh']],
    [
      'Fix: add --rebuild db1=n3, or --accept-divergence db1\n',
      ['host-1# recover.sh --fenced host-2 --rebuild db1=n3'],
    ],
    [
      'db1 is not connected to etcd: run "docker restart a"\n',
      ['host-1# docker restart a', 'host-1# recover.sh --fenced host-2'],
    ],
  ])('follows %j', async (output, expected) => {
    expect(await play([{ status: 75, output }])).toEqual(expected);
  });

  test('promotes early only if impatient', async () => {
    const offer = handOver('To promote without it: bash recover.sh --promote db1\n');
    expect(await play([offer])).toEqual(['host-2# recover.sh --also host-3']);
    expect(await play([offer, offer], { isImpatient: true })).toEqual([
      'host-1# recover.sh --promote db1',
      'host-2# recover.sh --also host-3',
    ]);
  });

  test('shows every verdict to the oracle', async () => {
    const verdicts: string[] = [];
    const onVerdict = async (output: string) => void verdicts.push(output);
    await play([{ status: 75, output: table }, handOver(table)], { onVerdict });
    expect(verdicts).toEqual([table, finished.output]);
  });

  test('retries twice, and gives up on a refusal or a circle', async () => {
    const busy = { status: 75, output: 'ERROR: busy\n' };
    expect(await play([busy, busy])).toHaveLength(2);
    await expect(play([busy, busy, busy])).rejects.toThrow('no advice that helps');
    await expect(play([{ ...busy, status: 78 }])).rejects.toThrow('no advice that helps');
    await expect(play(Array(5).fill(handOver()))).rejects.toThrow('not led to an end');
  });

  test('accepts an end only if --json agrees', async () => {
    const confirm = (state: string) =>
      confirmFinished(
        () => ({ status: 0, output: `${finished.output}${JSON.stringify({ state }, null, 2)}\n` }),
        createRecoverStep('host-1'),
      );
    await confirm('finished');
    await expect(confirm('elsewhere')).rejects.toThrow('denies');
  });
});
