// Compares the cluster after a recovery with the one before it, and finds what nobody has asked for.

import { isDeepStrictEqual } from 'node:util';
import {
  type Draw,
  type Instance,
  listHostsWith,
  listInstances,
  nameInstance,
  predictDatabases,
} from './draw.ts';
import type { Observation, Spec } from './observe.ts';

export type Evidence = {
  readonly before: Observation;
  readonly after: Observation;
  /** The instances that were stopped through the API, and have to stay stopped. */
  readonly stopped: readonly Instance[];
  /** The databases that their owner has updated, which may restart them. */
  readonly updated: readonly string[];
  /** What the operator was shown before restoring quorum. No other step announces a restart of Postgres. */
  readonly screen: string;
};

export function findSideEffects(draw: Draw, evidence: Evidence): readonly string[] {
  const { after, stopped } = evidence;
  const started = stopped.map(nameInstance).filter((name) => after.startTimes.has(name));
  return [
    ...findChangedSpecs(draw, evidence),
    ...findRestarts(draw, evidence),
    ...started.map((name) => `${name} was stopped on purpose, and runs`),
  ];
}

const describePlacement = (nodes: Spec['nodes'] = []): string =>
  nodes
    .map(({ name, host_ids }) => `${name} on ${host_ids.toSorted().join('+')}`)
    .sort()
    .join(', ') || 'no node';

/** A database that has lost a disk may differ in its nodes, which must be where they were. Any other stays as it is. */
function findChangedSpecs(draw: Draw, { before, after }: Evidence): readonly string[] {
  const destroyed = listHostsWith(draw.loss, 'replaced', 'retired');
  const predicted = predictDatabases(draw);
  return draw.databases.flatMap((database) => {
    const { id } = database;
    const [old, now] = [before.specs.get(id), after.specs.get(id)];
    const expected = describePlacement(predicted.find((one) => one.id === id)?.nodes);
    const found = describePlacement(now?.nodes);
    if (found !== expected) return [`${id} has ${found}, instead of ${expected}`];
    if (old === undefined || now === undefined) return [];
    const hasLostDisk = listInstances([database]).some(({ host }) => destroyed.includes(host));
    return Object.keys({ ...old, ...now })
      .filter(
        (field) =>
          !(hasLostDisk && field === 'nodes') && !isDeepStrictEqual(old[field], now[field]),
      )
      .map((field) => `${field} has changed in the spec of ${id}`);
  });
}

/** A bystander is a database without an instance on a lost host. */
function findRestarts(draw: Draw, { before, after, updated, screen }: Evidence): readonly string[] {
  const isAnnounced = ({ database, node, host }: Instance): boolean =>
    screen.includes(`restarts every container on ${host}`) ||
    (draw.clients.includes(host) && screen.includes('restarts the containers of any worker')) ||
    new RegExp(`^ +${database}:${node} .*restart`, 'mu').test(screen);
  return draw.databases
    .filter(({ id }) => !updated.includes(id))
    .map((database) => listInstances([database]))
    .filter((instances) => instances.every(({ host }) => draw.loss.fates[host] === undefined))
    .flat()
    .filter((instance) => !isAnnounced(instance))
    .map(nameInstance)
    .filter(
      (name) =>
        before.startTimes.has(name) && before.startTimes.get(name) !== after.startTimes.get(name),
    )
    .map(
      (name) => `${name}, a bystander, ${after.startTimes.has(name) ? 'has restarted' : 'is down'}`,
    );
}
