// Arranges the changes of a plan for a reviewer: the usual recovery first, and rarer paths after it.

import type { Plan, Script } from '../../plan/ir.ts';
import { type Change, isRare, readChangeList } from '../changes/list.ts';
import { summarizeScript } from '../parts.ts';

export interface SummaryChange extends Omit<Change, 'step' | 'conditions'> {
  /** Empty if there is none. */
  readonly condition: string;
}

export interface ScriptChanges {
  readonly path: string;
  readonly title: string;
  /** The hosts for which the plan has another script like this one. */
  readonly similar: readonly string[];
  readonly changes: readonly SummaryChange[];
}

export interface ChangeSummary {
  readonly usual: readonly ScriptChanges[];
  /** What the same scripts change in unusual situations. */
  readonly rare: readonly ScriptChanges[];
  /** The scripts that are run only if needed, before an incident, or to roll back. */
  readonly other: readonly ScriptChanges[];
}

/** The first of several scripts that differ only in their host. The review shows it in place of the others. */
export interface Example extends Pick<ScriptChanges, 'path' | 'similar'> {
  readonly script: Script;
}

/** Picks one script of each kind. `folder` is the plan's folder in the bundle. */
export function selectExamples({ scripts, cluster, recovery }: Plan, folder: string): Example[] {
  const modes = new Map(cluster.hosts.map(({ id, mode }) => [id, mode]));
  const examples = new Map<string, Example & { readonly similar: string[] }>();
  for (const script of scripts) {
    const { path, role, when, subject } = script;
    const isSpecial = subject === recovery.host && when !== 'before';
    const kind = [role, when, isSpecial ? 'recovery host' : modes.get(subject)].join();
    const example = examples.get(kind);
    if (example === undefined) examples.set(kind, { path: folder + path, script, similar: [] });
    else example.similar.push(subject);
  }
  return [...examples.values()];
}

/**
 * Sorts the declared changes of the example scripts. Skips a script that cannot be read, or that has no list of
 * changes.
 */
export function summarizeChanges(
  examples: readonly Example[],
  readScript: (path: string) => string | null,
): ChangeSummary {
  const scripts = examples.flatMap(({ path, script: { when }, similar }) => {
    const text = readScript(path) ?? '';
    const listed = readChangeList(text);
    if (listed === undefined) return [];
    const usual = listed.filter((change) => !isRare(change));
    // A change that the usual path makes too is not listed again among the rare ones.
    const rare = listed.filter(
      (change) =>
        !usual.some(({ command, line }) => command === change.command && line === change.line),
    );
    const describe = (changes: readonly Change[]): ScriptChanges => {
      return { path, title: summarizeScript(text).title, similar, changes: simplify(changes) };
    };
    return {
      when,
      usual: describe(usual),
      rare: describe(rare),
      all: describe([...usual, ...rare]),
    };
  });
  const expected = scripts.filter(({ when }) => when === 'always');
  return {
    usual: expected.map(({ usual }) => usual),
    rare: expected.map(({ rare }) => rare).filter(({ changes }) => changes.length > 0),
    other: scripts.filter(({ when }) => when !== 'always').map(({ all }) => all),
  };
}

/** Joins the conditions of each change, and lists a repeated change once. */
function simplify(changes: readonly Change[]): readonly SummaryChange[] {
  const distinct = new Map<string, SummaryChange>();
  for (const { step, conditions, ...change } of changes) {
    const texts = new Set([...step.conditions, ...conditions].map(({ text }) => text));
    const condition = [...texts].join(', and ');
    const key = JSON.stringify([change.command, change.note, condition]);
    if (!distinct.has(key)) distinct.set(key, { ...change, condition });
  }
  return [...distinct.values()];
}

/** Groups consecutive changes that have the same condition. */
export function groupByCondition<Item extends Pick<SummaryChange, 'condition'>>(
  changes: readonly Item[],
) {
  const groups: { readonly condition: string; readonly changes: Item[] }[] = [];
  for (const change of changes) {
    const last = groups.at(-1);
    if (last?.condition === change.condition) last.changes.push(change);
    else groups.push({ condition: change.condition, changes: [change] });
  }
  return groups;
}

/** Returns text such as `host-2, host-3, host-4 and 6 more`. */
export function abbreviateList(items: readonly string[]): string {
  const more = items.length > 3 ? ` and ${items.length - 3} more` : '';
  return `${items.slice(0, 3).join(', ')}${more}`;
}
