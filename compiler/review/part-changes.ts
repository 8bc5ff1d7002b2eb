// Merges the declared changes of the scripts in one part of the audit, so that each change is listed once.

import type { Change } from '../emit/changes/list.ts';

interface ScriptChange extends Change {
  readonly path: string;
}

/**
 * If several scripts or paths make the same change, the merged entry links to the first script, and has a condition
 * that covers all of the paths.
 */
export function mergeChanges(changes: readonly ScriptChange[]) {
  const merged = [...Map.groupBy(changes, identify).values()].map((occurrences) => ({
    ...(occurrences[0] as ScriptChange),
    condition: mergeConditions(occurrences),
  }));
  // The changes without a condition come first.
  const groups = Map.groupBy(merged, ({ condition }) => condition);
  return [...groups.values()].flat().sort((a, b) => Number(!!a.condition) - Number(!!b.condition));
}

/**
 * Returns a key that is equal for equal changes. Depending on the caller, the same run-time value appears as `$name`,
 * if a dry run knows it, or as `<name>`, so the two forms are unified.
 */
export function identify({ place, command }: Pick<Change, 'place' | 'command'>): string {
  return `${place} ${command.replace(/\$([a-z]\w*)/gu, '<$1>')}`;
}

/**
 * Returns the conditions that all occurrences share. If they share none, joins the innermost condition of each with
 * "or".
 */
function mergeConditions(occurrences: readonly Change[]): string {
  const paths = occurrences.map(({ step, conditions }) => [
    ...new Set([...step.conditions, ...conditions].map(({ text }) => text)),
  ]);
  const shared = paths[0]?.filter((text) => paths.every((path) => path.includes(text))) ?? [];
  if (shared.length > 0) return shared.join(', and ');
  if (paths.some((path) => path.length === 0)) return '';
  return [...new Set(paths.map((path) => path.at(-1)))].join('; or if ');
}
