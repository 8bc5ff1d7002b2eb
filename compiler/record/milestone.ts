// Defines a milestone: something that a post-mortem's summary reports.

import type { Fact } from './entry.ts';
import type { Run } from './run.ts';

export interface Milestone {
  readonly time: string;
  readonly host: string;
  readonly kind:
    | 'quorum'
    | 'decision'
    | 'promotion'
    | 'left-out'
    | 'drop'
    | 'repair'
    | 'rollback'
    | 'split-brain';
  readonly text: string;
  /** The node (DATABASE:NODE) or the database whose data it affects. */
  readonly target?: string;
  /** The user who started the script that did it. Older logs do not say. */
  readonly user?: string;
}

/**
 * A logged fact, with its time in UTC. `origin` is the script run that logged the fact. It is undefined for the
 * facts that recover.sh itself logs.
 */
export type PlacedFact = Fact & { readonly origin: Run | undefined };

export const getEnd = ({ host, began, ended }: Run) => ({ host, time: ended ?? began });

export function createMilestone(
  kind: Milestone['kind'],
  { time, host }: Pick<Milestone, 'time' | 'host'>,
  text: string,
): Milestone {
  return { time, host, kind, text };
}

export const describeMilestone = ({ time, host, user, text }: Milestone): string =>
  `${time} on ${host}${user === undefined ? '' : `, by ${user}`}: ${text}`;

/** Adds whose data a milestone affects, and who is answerable for it. */
export function attribute(milestone: Milestone, target: string, run: Run | undefined): Milestone {
  return { ...milestone, target, ...(run?.user && { user: run.user }) };
}
