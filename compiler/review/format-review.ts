// Formats the result of `plan review` as text.

import { describeAbsentHosts } from '../cluster/hosts.ts';
import { runtimeName } from '../emit/review/reading-list.ts';
import { abbreviateList, groupByCondition, type ScriptChanges } from '../emit/review/summary.ts';
import { pluralize } from '../text/pluralize.ts';
import type { NamedDigest } from './digests.ts';
import type { ReviewResult } from './review.ts';

/** Formats the file that `--known` reads. */
export function formatDigests({ digests }: ReviewResult): string {
  return digests.map(({ comparable, name }) => `${comparable}  ${name}\n`).join('');
}

export function formatReview(result: ReviewResult, knownFile: string | null): string {
  const { directory, manifest, readingList, fresh, absent } = result;
  const scripts = readingList.reduce((sum, { paths }) => sum + paths.length, 0);
  const paragraphs = [
    [
      `${directory}: ${scripts} scripts of ${readingList.length} kinds${describeAbsentHosts(absent)}`,
      `SHA256SUMS  sha256:${manifest}`,
      '            Record this digest, or compare it with the one recorded at review.',
    ],
    ...(fresh === null
      ? [...formatChanges(result), formatReadingList(result)]
      : [formatNewItems(fresh, result.digests.length, knownFile)]),
  ];
  return `${paragraphs.map((lines) => lines.join('\n')).join('\n\n')}\n`;
}

function formatChanges({ changes: { usual, rare, other } }: ReviewResult) {
  if (usual.length + other.length === 0) {
    return [
      ['These scripts do not list their changes. Compile the inventory again to get the list.'],
    ];
  }
  const section = (title: string, scripts: readonly ScriptChanges[]) =>
    scripts.length === 0 ? [] : [[title], ...scripts.map(formatScriptChanges)];
  return [
    [
      'Changes, with their lines. ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x>',
      "are known only at run time. Relative paths are in the host's data directory. New directories and working files",
      'in plan-recovery/, such as $RUN_DIR, are not listed.',
    ],
    ...section('THE USUAL RECOVERY', usual),
    ...section('RARER PATHS OF THE SAME SCRIPTS', rare),
    ...section('SCRIPTS THAT RUN ONLY ON REQUEST', other),
  ];
}

function formatScriptChanges({ path, title, similar, changes }: ScriptChanges): readonly string[] {
  const lines = groupByCondition(changes).flatMap(({ condition, changes: group }) => [
    ...(condition === '' ? [] : [`${' '.repeat(9)}if ${condition}:`]),
    ...group.map(({ line, isIrreversible, command, note }) => {
      const mark = `${String(line).padStart(6)} ${isIrreversible ? '!' : ' '}`;
      return `${mark} ${condition && '  '}${command}${note && `  (${note})`}`;
    }),
  ]);
  return [
    `${path}: ${title}`,
    ...(similar.length === 0
      ? []
      : [`  There is a script like it for ${abbreviateList(similar)}.`]),
    ...(lines.length === 0 ? ['  It changes nothing.'] : lines),
  ];
}

function formatReadingList({ readingList }: ReviewResult): readonly string[] {
  return [
    'To review the code, read these scripts in order. Shared functions are counted where they first appear.',
    ...readingList.map(({ paths: [path, ...others], lines }, index) => {
      const similar =
        others.length > 0 ? ` (and ${pluralize(others.length, 'similar script')})` : '';
      return `  ${String(index + 1).padStart(2)}. ${path}: ${lines} lines${similar}`;
    }),
  ];
}

function formatNewItems(fresh: readonly NamedDigest[], total: number, knownFile: string | null) {
  if (fresh.length === 0) return [`Nothing is new: all executable code is listed in ${knownFile}.`];
  // The scripts of client hosts share a digest, and so do identical copies of a file.
  const groups = new Map<string, readonly [NamedDigest, number]>();
  for (const item of fresh) {
    const [first, copies] = groups.get(item.comparable) ?? [item, -1];
    groups.set(item.comparable, [first, copies + 1]);
  }
  return [
    `New, not in ${knownFile}: ${fresh.length} of ${total} items`,
    ...[...groups.values()].map(
      ([item, copies]) =>
        `  ${describeItem(item)}${copies > 0 ? ` (and ${copies} more like it)` : ''}`,
    ),
  ];
}

function describeItem({ name, lines, scripts, values }: NamedDigest): string {
  if (values !== undefined) {
    const settings = Object.entries(values).filter(([, value]) => value !== null);
    const described = settings.map(([key, value]) => `\n    ${key}: ${JSON.stringify(value)}`);
    return `values of ${name}${described.join('')}`;
  }
  if (lines === 0) return name;
  const label =
    name === `function ${runtimeName}` ? 'runtime' : name.replace(/^page /u, 'main section of ');
  return `${label}: ${lines} lines${name.startsWith('function ') ? `, in ${formatScriptList(scripts)}` : ''}`;
}

/** Returns text such as `9 scripts: a, b, c and 6 more`. */
export function formatScriptList(scripts: readonly string[]): string {
  return `${pluralize(scripts.length, 'script')}: ${abbreviateList(scripts)}`;
}
