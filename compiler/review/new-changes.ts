// Finds the changes to hosts that a new bundle's scripts can make, and that no script of the old bundle could.

import { type Change, readChangeList } from '../emit/changes/list.ts';
import { describeChange, describeCommand } from './diff-changes.ts';

export interface NewChange {
  /** The change without its conditions, so that a command is listed once, however many paths lead to it. */
  readonly text: string;
  readonly scripts: readonly string[];
}

/** The path and the text of each script. */
type Scripts = Iterable<readonly [string, string]>;

/**
 * A change that has only moved to another script or step is not new. `updateValues` returns the forms that an old
 * command would have with the new inventory, so that a new address does not make every request a new change.
 */
export function findNewChanges(
  old: Scripts,
  now: Scripts,
  updateValues: (command: string) => readonly string[],
): readonly NewChange[] {
  const known = indexByCommand(old, updateValues);
  const found = new Map<string, Set<string>>();
  for (const [path, script] of now) {
    for (const change of readChanges(script)) {
      const earlier = known.get(hideVariables(change.command)) ?? [];
      if (earlier.some((each) => covers(each, change))) continue;
      const text = describeCommand(change);
      found.set(text, (found.get(text) ?? new Set<string>()).add(path));
    }
  }
  return [...found].map(([text, scripts]) => ({ text, scripts: [...scripts].sort() }));
}

function indexByCommand(scripts: Scripts, updateValues: (command: string) => readonly string[]) {
  const distinct = new Map<string, Change>();
  for (const [, script] of scripts) {
    for (const change of readChanges(script)) distinct.set(describeChange(change), change);
  }
  const index = new Map<string, readonly Change[]>();
  for (const change of distinct.values()) {
    for (const command of new Set(updateValues(change.command).map(hideVariables))) {
      index.set(command, [...(index.get(command) ?? []), change]);
    }
  }
  return index;
}

/** Reads only the header, because line numbers do not matter here and take long to find. */
function readChanges(script: string): readonly Change[] {
  return readChangeList(script.slice(0, script.indexOf('\n\n') + 2)) ?? [];
}

/** Removes the names of run-time values from a command, because they may differ between releases. */
function hideVariables(command: string): string {
  return command.replace(/\$\w+|<[\w -]+>/gu, '<>');
}

/**
 * Whether an old change covers a new one. The same command counts as new if it has become irreversible, or no longer
 * requires an option. Other conditions are ignored, because they are free text that varies between scripts.
 */
function covers(old: Change, now: Change): boolean {
  const needed = listRequiredOptions(now);
  return (
    (old.isIrreversible || !now.isIrreversible) &&
    listRequiredOptions(old).every((option) => needed.includes(option))
  );
}

function listRequiredOptions({ step, conditions }: Change): readonly string[] {
  return [...step.conditions, ...conditions].flatMap(
    ({ text }) => /^(--[a-z-]+) is given$/u.exec(text)?.[1] ?? [],
  );
}
