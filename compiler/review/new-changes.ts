// Finds what a new bundle can change on a host that the old bundle could not.

import { type Change, readChangeList } from '../emit/changes/list.ts';
import { describeChange, describeCommand } from './diff-changes.ts';

export interface NewChange {
  /** The command that makes the change. Its conditions are left out, so that each command is listed only once. */
  readonly text: string;
  readonly scripts: readonly string[];
}

/** The path and the text of each script. */
type Scripts = Iterable<readonly [string, string]>;

/**
 * Lists what the new scripts can change on a host that the old scripts could not. A change is not new if it has merely
 * moved to another script or step. It is not new either if only an inventory value differs, such as an address. To
 * detect that case, the callback `updateValues` rewrites an old command with the new values.
 */
export function findNewChanges(
  old: Scripts,
  now: Scripts,
  updateValues: (command: string) => readonly string[],
): readonly NewChange[] {
  const known = indexChangesByCommand(old, updateValues);
  const found = new Map<string, Set<string>>();
  for (const [path, script] of now) {
    for (const change of readChanges(script)) {
      const earlier = known.get(hideVariableNames(change.command)) ?? [];
      if (earlier.some((each) => wasAlreadyPossible(each, change))) continue;
      const text = describeCommand(change);
      found.set(text, (found.get(text) ?? new Set<string>()).add(path));
    }
  }
  return [...found].map(([text, scripts]) => ({ text, scripts: [...scripts].sort() }));
}

function indexChangesByCommand(
  scripts: Scripts,
  updateValues: (command: string) => readonly string[],
) {
  const distinct = new Map<string, Change>();
  for (const [, script] of scripts) {
    for (const change of readChanges(script)) distinct.set(describeChange(change), change);
  }
  const index = new Map<string, readonly Change[]>();
  for (const change of distinct.values()) {
    for (const command of new Set(updateValues(change.command).map(hideVariableNames))) {
      index.set(command, [...(index.get(command) ?? []), change]);
    }
  }
  return index;
}

/**
 * Parses the list of changes in a script's header. The parser gets only the header, so that it does not spend time
 * looking up line numbers in the code.
 */
function readChanges(script: string): readonly Change[] {
  return readChangeList(script.slice(0, script.indexOf('\n\n') + 2)) ?? [];
}

/** Replaces each variable in a command with `<>`, because variables may be renamed between releases. */
function hideVariableNames(command: string): string {
  return command.replace(/\$\w+|<[\w -]+>/gu, '<>');
}

/**
 * Whether the old bundle could already make a change of the new bundle. `old` and `now` have the same command.
 * Returns false if the command has become irreversible, or if it now runs without an option that it used to require.
 * Other conditions are ignored, because they are free text that varies between scripts.
 */
function wasAlreadyPossible(old: Change, now: Change): boolean {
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
