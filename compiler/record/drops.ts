// Finds the nodes and databases that a recovery has dropped. The Control Plane finishes a drop even if the script dies,
// so one whose end was not logged has to be judged by what happened afterwards.

import {
  attribute,
  createMilestone,
  getEnd,
  type Milestone,
  type PlacedFact,
} from './milestone.ts';
import { getScriptAction, isRemoval, type Run } from './run.ts';

type Removal = Extract<PlacedFact, { kind: 'removal' }>;

export function listDroppedNodesAndDatabases(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
): readonly Milestone[] {
  const removals = facts.filter((fact) => fact.kind === 'removal');
  const logged = facts.filter((fact) => fact.kind === 'dropped');
  const targets = new Set([
    ...removals.flatMap(({ targets }) => targets),
    ...logged.map(({ target }) => target),
  ]);
  return [...targets].flatMap((target) => {
    const subject = target.includes(':')
      ? `node ${target}, with any rows that only it had`
      : `database ${target}, which had no node left`;
    const report = (at: Pick<Milestone, 'time' | 'host'>, text: string, run: Run | undefined) =>
      attribute(createMilestone('drop', at, text), target, run);
    const certain = logged.filter((fact) => fact.target === target);
    if (certain.length > 0)
      return certain.map((fact) => report(fact, `Dropped ${subject}`, fact.origin));

    const last = removals.findLast((fact) => fact.targets.includes(target));
    if (last?.origin === undefined) return [];
    const sighting = findLastSighting(runs, facts, last, target);
    if (sighting?.state === 'writable') return [];
    const finished = findFinishedAttempt(runs, removals, last, last.origin);
    const proof = finished ? getEnd(finished) : sighting?.state === 'dropped' && sighting;
    return proof
      ? report(proof, `Dropped ${subject}`, last.origin)
      : report(last, `Possibly dropped, by a run that did not finish: ${subject}`, last.origin);
  });
}

/** Finds how a node was last seen after its removal began, and before any script could have added it again. */
function findLastSighting(
  runs: readonly Run[],
  facts: readonly PlacedFact[],
  removal: Removal,
  node: string,
) {
  const addition = runs.find(
    (run) => getScriptAction(run).startsWith('re-add') && (run.ended ?? run.began) >= removal.time,
  );
  return facts
    .slice(facts.indexOf(removal))
    .filter((fact) => fact.kind === 'sighting')
    .findLast((fact) => fact.node === node && !(addition && fact.time >= addition.began));
}

/**
 * Finds a run of the same script that has succeeded. A run with --reattach drops nothing. And once a later run has
 * planned another removal from the database, its success says nothing about this drop.
 */
function findFinishedAttempt(
  runs: readonly Run[],
  removals: readonly Removal[],
  removal: Removal,
  origin: Run,
): Run | undefined {
  const isReplaced = removals
    .slice(removals.indexOf(removal) + 1)
    .some(({ database }) => database === removal.database);
  const retries = runs
    .slice(runs.indexOf(origin) + 1)
    .filter((run) => getScriptAction(run) === getScriptAction(origin))
    .filter((run) => !run.arguments.some((word) => word.startsWith('--reattach')));
  return [origin, ...(isRemoval(origin) && !isReplaced ? retries : [])].find(
    ({ status }) => status === 0,
  );
}
