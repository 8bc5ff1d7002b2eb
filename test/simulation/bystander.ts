// An invariant: a database that has lost no disk and no address is left as it is.

import { Finding } from '../../compiler/drill/invariants.ts';
import { listSimulationDirectory, readWorld } from '../../compiler/drill/world.ts';
import type { Scenario } from './scenario.ts';

/** Call this before the recovery. Returns the check for its end. */
export function watchBystander({ hosts, condition, rejoin, isHesitant }: Scenario): () => void {
  const database = readWorld('state/database/app.json');
  const isAffected = hosts.some(
    ({ id, outcome, newAddress }) =>
      newAddress !== undefined ||
      (['replaced', 'gone'].includes(outcome) && database.includes(`"host_id":"${id}"`)),
  );
  // In these three cases, the operator may remove a host whose disk was not lost.
  if (isAffected || condition === 'new machine' || rejoin === 'guide' || isHesitant)
    return () => {};
  return () => {
    const change = listSimulationDirectory('state/job')
      .map((job) => readWorld(`state/job/${job}/type`))
      .find((type) => ['update', 'delete'].includes(type));
    if (change !== undefined)
      throw new Finding(`the database has lost no instance, but had a task of type ${change}`);
  };
}
