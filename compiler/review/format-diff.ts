// Formats the result of `plan diff` as text.

import { describeAbsentHosts } from '../cluster/hosts.ts';
import type { Change, Difference, ValueDifference } from './diff.ts';
import { formatScriptList } from './format-review.ts';
import type { NewChange } from './new-changes.ts';
import { abbreviateList } from './summary.ts';

export function formatDiff(difference: Difference): string {
  const without = describeAbsentHosts(difference.absent);
  if (difference.same) return `No difference${without}.\n`;
  const { values, scripts, files, functions } = difference;
  const formatWithScripts = (kind: string, changes: readonly Change[]) =>
    changes.flatMap((change) => [
      `${kind}${change.name} ${change.what} in ${formatScriptList(change.scripts)}`,
      ...formatBeforeAndAfter(change),
    ]);
  const groups: readonly (readonly [string, readonly string[]])[] = [
    [
      'New changes, which no script of the old bundle lists',
      formatNewChanges(difference.newChanges),
    ],
    [
      'What the scripts change',
      [
        ...formatMissingChangeLists(difference.unlisted),
        ...formatChangesByScripts(difference.changes),
      ],
    ],
    ['Values', values.map(formatValueChange)],
    [
      'Scripts',
      scripts.map(({ what, name, ...texts }) => `${name} ${what} (${texts.after ?? texts.before})`),
    ],
    ['Renamed scripts', formatRenamedScripts(difference.renamed)],
    ['Steps', formatWithScripts('step ', difference.steps)],
    ['Preflight checks', formatWithScripts('check ', difference.guards)],
    ['Values in scripts', formatWithScripts('', difference.scriptValues)],
    ['Commands', formatWithScripts('command ', difference.commands)],
    [
      'Functions',
      functions.map(
        ({ what, name, scripts: all }) => `function ${name} ${what} in ${formatScriptList(all)}`,
      ),
    ],
    ['Other script lines', formatWithScripts('', difference.lines)],
    ['Other files', files.map(({ what, name }) => `${name} ${what}`)],
  ];
  const found = groups
    .filter(([, all]) => all.length > 0)
    .map(([title, all]) => `${title}\n${all.map((line) => `  ${line}\n`).join('')}`);
  return [...found, ...(without === '' ? [] : [`Compared${without.slice(1)}.\n`])].join('\n');
}

/**
 * Returns a notice that `plan diff` cannot compare what the given scripts do to a host. Scripts from an earlier release
 * of plan contain no list of those changes.
 */
function formatMissingChangeLists(scripts: readonly string[]): readonly string[] {
  if (scripts.length === 0) return [];
  return [
    `cannot be compared in ${formatScriptList(scripts)}, because an earlier release wrote no list of changes`,
    'read the whole list instead: run "plan review" on the newer bundle',
  ];
}

/** Formats the commands by which only the new bundle changes a host, as `+` lines. */
function formatNewChanges(changes: readonly NewChange[]): readonly string[] {
  return formatChangesByScripts(
    changes.map(({ text, scripts }) => ({ scripts, before: null, after: text })),
  );
}

/** Formats added and removed commands as `+` and `-` lines, under headings that name their scripts. */
function formatChangesByScripts(
  changes: readonly Omit<Change, 'what' | 'name'>[],
): readonly string[] {
  const groups = new Map<string, string[]>();
  for (const { scripts, before, after } of changes) {
    const heading = `in ${formatScriptList(scripts)}`;
    const line = before === null ? `  + ${after}` : `  - ${before}`;
    groups.set(heading, [...(groups.get(heading) ?? []), line]);
  }
  return [...groups].flat(2);
}

function formatRenamedScripts(renamed: readonly Change[]): readonly string[] {
  if (renamed.length === 0) return [];
  return [abbreviateList(renamed.map(({ before, after }) => `${before} -> ${after}`))];
}

function formatValueChange({ name, before, after, scripts, ...places }: ValueDifference): string {
  const change =
    before === null
      ? `${name} ${after} added`
      : after === null
        ? `${name} ${before} removed`
        : `${name} ${before} -> ${after}`;
  if (scripts.length === 0) return change;
  const all = [...places.values, ...places.commands, ...places.also];
  return `${change}; in ${formatScriptList(scripts)} (${[...new Set(all)].join(', ')})`;
}

function formatBeforeAndAfter({ before, after }: Change): readonly string[] {
  const short = (text: string) => (text.length > 160 ? `${text.slice(0, 157)}...` : text);
  return [
    ...(before === null ? [] : [`  - ${short(before)}`]),
    ...(after === null ? [] : [`  + ${short(after)}`]),
  ];
}
