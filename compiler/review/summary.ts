// Arranges a bundle's declared changes for a reviewer: first those of a typical recovery, and then the rarer ones.

import { type Change, isRare, readChangeList } from '../emit/changes/list.ts';
import { summarizeScript } from '../emit/parts.ts';
import { buildPlanView } from '../emit/scripts/view.ts';
import type { Plan, Role, Script } from '../plan/ir.ts';
import { getScriptPath, jobs, roles } from '../plan/jobs.ts';
import { getFirstRecoveryHost, listCommands } from '../plan/steps.ts';

export interface SummaryChange extends Omit<Change, 'step' | 'conditions'> {
  /** The condition under which the change is made. Empty if it is always made. */
  readonly condition: string;
}

export interface ScriptChanges {
  readonly path: string;
  readonly title: string;
  /** The other hosts that have their own copy of this script. */
  readonly similar: readonly string[];
  readonly changes: readonly SummaryChange[];
}

export interface ChangeSummary {
  readonly usual: readonly ScriptChanges[];
  /** The changes that the scripts in `usual` make only in unusual situations. */
  readonly rare: readonly ScriptChanges[];
  /** The scripts that are run only if needed, before an incident, or to roll back. */
  readonly other: readonly ScriptChanges[];
}

/** One script that the review shows as an example. It stands for all scripts that differ from it only in their host. */
export interface Example extends Pick<ScriptChanges, 'path' | 'similar'> {
  /** Whether a typical recovery runs this script. */
  readonly isUsual: boolean;
}

/**
 * Picks one example of each kind of script, preferably a copy that a typical recovery runs. Skips the scripts of hosts
 * for which `isPresent` returns false.
 */
export function selectExampleScripts(
  plan: Plan,
  isPresent = (_host: string) => true,
): readonly (Example & Script)[] {
  const first = getFirstRecoveryHost(plan);
  const { restoresBackup, totalLoss } = buildPlanView(plan);
  // Phases 1 to 4 start these scripts themselves, so plan.json does not list them as steps.
  const started: readonly Role[] = [
    'check',
    ...(restoresBackup ? (['from-backup'] as const) : []),
    ...(totalLoss ? (['new-swarm'] as const) : []),
  ];
  const expected = new Set([
    ...listCommands(plan).flatMap(({ when, path }) => (when === 'always' ? path : [])),
    ...started.map((role) => getScriptPath(role, first)),
  ]);
  return roles.flatMap((role) => {
    const all = plan.scripts.filter(
      (script) => script.role === role && (script.host === null || isPresent(script.host)),
    );
    // Some scripts have one copy for each host. As the example, prefer a copy that is likely to run: the recovery
    // host's copy if the script runs on the recovery host, and otherwise another host's copy.
    const isLikely = ({ host }: Script) =>
      (host === first) === (jobs[role].runsOn === 'recovery host');
    const script = all.find(({ path }) => expected.has(path)) ?? all.find(isLikely) ?? all[0];
    if (script === undefined) return [];
    const similar = all.flatMap((other) => (other === script ? [] : (other.host ?? [])));
    return { ...script, similar, isUsual: expected.has(script.path) };
  });
}

/**
 * Divides the changes of the example scripts into three groups:
 * - the changes that a typical recovery makes
 * - the rare changes of the scripts that a typical recovery runs
 * - the changes of all other scripts
 * Skips a script that cannot be read, or that has no list of changes.
 */
export function summarizeChanges(
  examples: readonly Example[],
  readScript: (path: string) => string | null,
): ChangeSummary {
  const scripts = examples.flatMap(({ path, isUsual, similar }) => {
    const text = readScript(path) ?? '';
    const listed = readChangeList(text);
    if (listed === undefined) return [];
    const usual = listed.filter((change) => !isRare(change));
    // A change can occur on both a typical and a rare path. It is then listed only among the typical changes.
    const rare = listed.filter(
      (change) =>
        !usual.some(({ command, line }) => command === change.command && line === change.line),
    );
    const describe = (changes: readonly Change[]): ScriptChanges => {
      return {
        path,
        title: summarizeScript(text).title,
        similar,
        changes: joinConditionsAndDeduplicate(changes),
      };
    };
    return {
      isUsual,
      usual: describe(usual),
      rare: describe(rare),
      all: describe([...usual, ...rare]),
    };
  });
  const expected = scripts.filter(({ isUsual }) => isUsual);
  return {
    usual: expected.map(({ usual }) => usual),
    rare: expected.map(({ rare }) => rare).filter(({ changes }) => changes.length > 0),
    other: scripts.filter(({ isUsual }) => !isUsual).map(({ all }) => all),
  };
}

/** Joins each change's conditions into one text, and removes duplicate changes. */
function joinConditionsAndDeduplicate(changes: readonly Change[]): readonly SummaryChange[] {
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

/** Lists the first three items and counts the rest, as in `host-2, host-3, host-4 and 6 more`. */
export function abbreviateList(items: readonly string[]): string {
  const more = items.length > 3 ? ` and ${items.length - 3} more` : '';
  return `${items.slice(0, 3).join(', ')}${more}`;
}
