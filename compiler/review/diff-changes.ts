// Compares the lists of changes of two scripts.

import { type Change, readChangeList } from '../emit/changes/list.ts';

/** A change that only one side has. */
export interface ListEdit {
  /** The function of its step. */
  readonly name: string;
  readonly before: string | null;
  readonly after: string | null;
}

/**
 * A script is null on the side that does not have it. Lines are ignored, because any edit moves them.
 * Returns null if the lists cannot be compared.
 */
export function diffChangeLists(
  old: string | null,
  now: string | null,
): readonly ListEdit[] | null {
  const [before, after] = [old, now].map((text) => (text === null ? [] : readChangeList(text)));
  // The scripts of earlier releases list nothing, although they change just as much.
  if (before === undefined || after === undefined) return null;
  const [oldSteps, newSteps] = [indexByText(before), indexByText(after)];
  return [
    ...[...oldSteps]
      .filter(([text]) => !newSteps.has(text))
      .map(([text, name]) => ({ name, before: text, after: null })),
    ...[...newSteps]
      .filter(([text]) => !oldSteps.has(text))
      .map(([text, name]) => ({ name, before: null, after: text })),
  ];
}

function indexByText(changes: readonly Change[]): ReadonlyMap<string, string> {
  return new Map(changes.map((change) => [describeChange(change), change.step.name]));
}

export function describeChange(change: Change): string {
  const conditions = [...change.step.conditions, ...change.conditions];
  const condition = conditions.map(({ text }) => text).join(', and ');
  return `${describeCommand(change)}${condition && `, if ${condition}`}`;
}

export function describeCommand({ isIrreversible, command, note }: Change): string {
  return `${isIrreversible ? '! ' : ''}${command}${note && ` (${note})`}`;
}
