// Compares the changes that two versions of a script declare in their headers.

import { type Change, readChangeList } from '../emit/changes/list.ts';

/** One difference between the old and the new version of a script's list of changes. */
export interface ListEdit {
  /** The name of the bash function for the step that makes the change. */
  readonly name: string;
  readonly before: string | null;
  readonly after: string | null;
}

/**
 * Compares the declared changes of two versions of a script. Pass null for a version that does not exist. Line numbers
 * are ignored, because any edit shifts them. Returns null if the lists cannot be compared.
 */
export function diffChangeLists(
  old: string | null,
  now: string | null,
): readonly ListEdit[] | null {
  const [before, after] = [old, now].map((text) => (text === null ? [] : readChangeList(text)));
  // Scripts of early releases make changes without listing them. A missing list therefore cannot be treated as an empty
  // list.
  if (before === undefined || after === undefined) return null;
  const [oldSteps, newSteps] = [mapChangesToSteps(before), mapChangesToSteps(after)];
  return [
    ...[...oldSteps]
      .filter(([text]) => !newSteps.has(text))
      .map(([text, name]) => ({ name, before: text, after: null })),
    ...[...newSteps]
      .filter(([text]) => !oldSteps.has(text))
      .map(([text, name]) => ({ name, before: null, after: text })),
  ];
}

function mapChangesToSteps(changes: readonly Change[]): ReadonlyMap<string, string> {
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
