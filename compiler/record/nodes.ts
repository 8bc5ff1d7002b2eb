// Tells the story of each database node in a recovery: when it accepted no writes, and what it has lost.

import { compareText } from '../text/characters.ts';
import {
  attribute,
  createMilestone,
  describeMilestone,
  type Milestone,
  type PlacedFact,
} from './milestone.ts';

/** A time without writes, as far as the scripts saw. It may have begun earlier, and may have ended earlier. */
interface Outage {
  /** When the node was first seen in `state`: read-only, held, down or dropped. */
  readonly from: string;
  readonly state: string;
  /** When it was next seen to be writable, or null if it never was. */
  readonly until: string | null;
}

export interface NodeHistory {
  /** DATABASE:NODE, or a database that was deleted as a whole. */
  readonly node: string;
  readonly outages: readonly Outage[];
  /** Its promotions and drops, and the commits and data that it went on without. */
  readonly events: readonly Milestone[];
}

export function listNodeHistories(
  facts: readonly PlacedFact[],
  milestones: readonly Milestone[],
): readonly NodeHistory[] {
  const sightings = facts
    .filter((fact) => fact.kind === 'sighting')
    .map(({ node, state, time, age }) => ({ node, state, time: subtractSeconds(time, age) }))
    .sort((a, b) => compareText(a.time, b.time));
  const nodes = new Set([
    ...sightings.map(({ node }) => node),
    ...milestones.flatMap(({ target }) => target ?? []),
  ]);
  return [...nodes].sort(compareText).map((node) => ({
    node,
    outages: listOutages(sightings.filter((sighting) => sighting.node === node)),
    events: milestones.filter(({ target }) => target === node),
  }));
}

function listOutages(sightings: readonly { state: string; time: string }[]): readonly Outage[] {
  const isWritable = ({ state }: { state: string }) => state === 'writable';
  return sightings.flatMap((sighting, index) => {
    const previous = sightings[index - 1];
    if (isWritable(sighting) || (previous && !isWritable(previous))) return [];
    const until = sightings.slice(index).find(isWritable)?.time ?? null;
    return { from: sighting.time, state: sighting.state, until };
  });
}

const subtractSeconds = (time: string, seconds: number) =>
  new Date(Date.parse(time) - seconds * 1000).toISOString().replace('.000Z', 'Z');

/** Lists the commits and data that a node has gone on without. A script that is run again may log one twice. */
export function listLeftOutData(facts: readonly PlacedFact[]): readonly Milestone[] {
  const all = facts.filter((fact) => fact.kind === 'left-out');
  return all
    .filter((fact) => all.find(({ text }) => text === fact.text) === fact)
    .map((fact) => {
      // The Control Plane names an instance DATABASE-NODE-SUFFIX.
      const node = fact.instance.replace(/^(.+)-(n\d+)-[^-]+$/u, '$1:$2');
      return attribute(createMilestone('left-out', fact, fact.text), node, fact.origin);
    });
}

/** Returns a node's history as sentences, oldest first within each kind. */
export function describeNodeHistory({ outages, events }: NodeHistory): readonly string[] {
  const sentences = [
    ...outages.map(
      ({ from, state, until }) =>
        `Accepted no writes at ${from} (${state}), and ${until === null ? 'was not seen to accept them again' : `accepted them again at ${until}`}`,
    ),
    ...events.map(describeMilestone),
  ];
  return sentences.length > 0 ? sentences : ['Accepted writes whenever the scripts looked'];
}
