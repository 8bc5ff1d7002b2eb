// The parts of the Spock lab that decide a verdict without a cluster.

import { describe, expect, test } from 'vitest';
import { drawAtRandom, nameDraw, parseDraw } from './lab/spock/draw.ts';
import { findDifferences, findStrayProbes, type Instance } from './lab/spock/oracle.ts';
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

test('a seed decides the draws, and each can be repeated by its name', () => {
  const draws = Array.from({ length: 60 }, (_, index) => drawAtRandom(`1 ${index}`));
  expect(drawAtRandom('1 0')).toEqual(draws[0]);
  expect(new Set(draws.map(({ shape }) => shape)).size).toBe(6);
  expect(new Set(draws.map(({ survivors }) => survivors[0])).size).toBe(3);
  for (const draw of draws) {
    expect(parseDraw(nameDraw(draw, 'host-3'), '')).toEqual({ ...draw, survivors: ['host-3'] });
  }
  expect(() => parseDraw('return:busy', '')).toThrow('no incident return:busy');
});
