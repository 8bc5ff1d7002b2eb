// The parts of the drawn lab that need no cluster: its draws, and how it judges a recovery.

import { describe, expect, test } from 'vitest';
import {
  type Draw,
  describeDraw,
  drawIncident,
  keepsQuorum,
  limits,
  listInstances,
  predictDatabases,
} from './lab/drawn/draw.ts';
import { findStatus, isConfirmed } from './lab/drawn/judge.ts';
import type { Observation, Spec } from './lab/drawn/observe.ts';
import { type Evidence, findSideEffects } from './lab/drawn/side-effects.ts';

describe('a seed', () => {
  const draws = Array.from({ length: 300 }, (_, seed) => drawIncident(seed));

  test('always draws the same incident', () => {
    expect(describeDraw(drawIncident(19))).toBe(
      'servers 3, clients 1, db1[1+4 2] db2[2]; failed update of db2, stop of db1/n2 on host-2; host-2 retired, quorum kept, on host-3',
    );
  });

  test('draws a small cluster that can be built, and a loss that can be recovered', () => {
    for (const { servers, clients, databases, loss } of draws) {
      const hosts = [...servers, ...clients];
      const instances = listInstances(databases);
      const nodes = databases.flatMap((database) => database.nodes);
      expect(hosts.length).toBeLessThanOrEqual(limits.hosts);
      expect(instances.length).toBeLessThanOrEqual(limits.instances);
      expect(new Set(instances.map((one) => JSON.stringify(one))).size).toBe(instances.length);
      expect(new Set(nodes.map(({ port }) => port)).size).toBe(nodes.length);
      expect(hosts).toEqual(expect.arrayContaining(instances.map(({ host }) => host)));
      expect(Object.keys(loss.fates)).not.toEqual([]);
      expect(servers).toContain(loss.recoveryHost);
      expect(loss.fates[loss.recoveryHost]).not.toBe('retired');
      if (servers.some((host) => loss.fates[host] === undefined))
        expect(loss.fates[loss.recoveryHost]).toBeUndefined();
    }
  });

  test('reaches every event, and every fate of each kind of host, with and without quorum', () => {
    const events = draws.flatMap(({ history }) => history.map(({ kind }) => kind));
    const losses = draws.flatMap(({ servers, loss }) =>
      Object.entries(loss.fates).map(([host, fate]) =>
        [servers.includes(host), fate, keepsQuorum(servers, loss)].join(),
      ),
    );
    expect(new Set(events).size).toBe(5);
    expect(new Set(losses).size).toBe(2 * 3 * 2);
  });
});

describe('the judge', () => {
  const node = (name: string, ...host_ids: string[]) => ({ name, port: 5432, host_ids });
  const db1 = {
    id: 'db1',
    hasRepository: false,
    nodes: [node('n1', 'host-1'), node('n2', 'host-3')],
  };
  const db2 = { id: 'db2', hasRepository: false, nodes: [node('n1', 'host-1', 'host-2')] };
  const draw: Draw = {
    ...drawIncident(1),
    databases: [db1, db2],
    loss: { fates: { 'host-3': 'replaced' }, recoveryHost: 'host-1' },
  };
  const observe = (
    specs: Record<string, Spec> = {},
    times: Record<string, string> = {},
  ): Observation => ({
    specs: new Map(
      Object.entries({ db1: { nodes: db1.nodes }, db2: { nodes: db2.nodes }, ...specs }),
    ),
    startTimes: new Map(Object.entries({ 'db2/n1 on host-1': 'early', ...times })),
  });
  const stopped = [{ database: 'db2', node: 'n1', host: 'host-2' }];
  const find = (evidence: Partial<Evidence>) =>
    findSideEffects(draw, {
      before: observe(),
      after: observe(),
      stopped,
      updated: [],
      screen: '',
      ...evidence,
    });

  test('finds a restart that no screen has announced', () => {
    const after = observe({}, { 'db2/n1 on host-1': 'late' });
    expect(find({})).toEqual([]);
    expect(find({ after })).toEqual(['db2/n1 on host-1, a bystander, has restarted']);
    expect(find({ after, screen: 'which restarts every container on host-1' })).toEqual([]);
  });

  test('finds a started instance, a changed spec and a missing node', () => {
    expect(find({ after: observe({}, { 'db2/n1 on host-2': 'late' }) })).toEqual([
      'db2/n1 on host-2 was stopped on purpose, and runs',
    ]);
    expect(find({ after: observe({ db2: { nodes: db2.nodes, memory: '1GB' } }) })).toEqual([
      'memory has changed in the spec of db2',
    ]);
    expect(find({ after: observe({ db1: { nodes: db1.nodes.slice(0, 1) } }) })).toEqual([
      'db1 has n1 on host-1, instead of n1 on host-1, n2 on host-3',
    ]);
  });

  test('expects a database without a disk back only if it has a repository', () => {
    const loss = {
      fates: { 'host-1': 'replaced', 'host-2': 'retired' },
      recoveryHost: 'host-3',
    } as const;
    const predict = (hasRepository: boolean) =>
      predictDatabases({ ...draw, loss, databases: [{ ...db2, hasRepository }] });
    expect(predict(false)).toEqual([]);
    expect(predict(true)[0]?.nodes).toEqual([node('n1', 'host-1')]);
  });

  test.each([
    ['ok', [], false, true],
    ['ok', ['a row is missing'], false, false],
    ['ok', [], true, false],
    ['REPAIR', ['a row is missing'], false, true],
    ['NOT VERIFIED', [], false, false],
    ['NOT VERIFIED', [], true, true],
    ['BROKEN', [], true, false],
  ])('confirms %s beside %j, impaired: %s, as %s', (status, findings, isImpaired, expected) => {
    expect(isConfirmed(status, findings, isImpaired)).toBe(expected);
  });

  test('takes the status from the last table', () => {
    const outputs = ['DATABASE  STATUS\ndb1  NOT VERIFIED\n', 'DATABASE  STATUS\ndb1  ok\n'];
    expect(findStatus(outputs, 'db1')).toBe('ok');
    expect(findStatus(outputs, 'db2')).toBeUndefined();
  });
});
