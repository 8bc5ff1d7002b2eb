// Merges the lists of changes of several scripts, so that each section of the audit lists a change only once.

import type { Change } from '../emit/changes/list.ts';

interface ScriptChange extends Change {
  readonly path: string;
}

/**
 * Merges the changes that several scripts or branches have in common. The merged entry links to the first script, and
 * its condition covers every occurrence.
 */
export function mergeChanges(changes: readonly ScriptChange[]) {
  const merged = [...Map.groupBy(changes, getChangeKey).values()].map((occurrences) => ({
    ...(occurrences[0] as ScriptChange),
    condition: mergeConditions(occurrences),
  }));
  // The changes without a condition come first.
  const groups = Map.groupBy(merged, ({ condition }) => condition);
  return [...groups.values()].flat().sort((a, b) => Number(!!a.condition) - Number(!!b.condition));
}

/**
 * Returns a key by which duplicates of a change are recognized. The same variable is written as `$name` if a dry run
 * knows its value, and otherwise as `<name>`. The key uses `<name>` for both.
 */
export function getChangeKey({ place, command }: Pick<Change, 'place' | 'command'>): string {
  return `${place} ${command.replace(/\$([a-z]\w*)/gu, '<$1>')}`;
}

/**
 * Returns the condition to show for a change that the scripts make in several places. Conditions that all places share
 * are joined with "and". If they share none, each place's innermost condition is used, joined with "or".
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
