// Finds the changes to hosts that a new bundle can make, but the old bundle could not.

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
 * Lists the changes to hosts that only the new scripts can make. A change that has just moved to another script or step
 * is not new. Neither is a command that differs only in an inventory value, such as an address. To detect those, the
 * callback `updateValues` rewrites an old command with the new values.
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
      const earlier = known.get(hideVariableNames(change.command)) ?? [];
      if (earlier.some((each) => wasAlreadyPossible(each, change))) continue;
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
    for (const command of new Set(updateValues(change.command).map(hideVariableNames))) {
      index.set(command, [...(index.get(command) ?? []), change]);
    }
  }
  return index;
}

/**
 * Parses a script's list of changes. Only the header is passed on, which skips the slow search for line numbers that
 * are not needed here.
 */
function readChanges(script: string): readonly Change[] {
  return readChangeList(script.slice(0, script.indexOf('\n\n') + 2)) ?? [];
}

/** Replaces each variable in a command with `<>`, because variables may be renamed between releases. */
function hideVariableNames(command: string): string {
  return command.replace(/\$\w+|<[\w -]+>/gu, '<>');
}

/**
 * Whether the old bundle could already make this change, given two changes with the same command. It could not if the
 * command has become irreversible, or no longer requires an option. Other conditions are ignored, because they are free
 * text that varies between scripts.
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
