// Formats the result of `plan review` as text.

import { describeAbsentHosts } from '../cluster/hosts.ts';
import { runtimeName } from '../emit/parts.ts';
import { pluralize } from '../text/pluralize.ts';
import { type NamedDigest, scriptsModule } from './digests.ts';
import type { ReviewResult } from './review.ts';
import { abbreviateList, groupByCondition, type ScriptChanges } from './summary.ts';

/**
 * The options that limit the output. `subject` selects one library folder, and `usual` selects the code of a typical
 * recovery. Without either, everything is shown.
 */
export interface Selection {
  readonly subject?: string;
  readonly usual?: true;
}

/** Formats the output of `plan review --digests`, which a later `plan review --known` reads. */
export function formatDigests(
  { digests, parts }: ReviewResult,
  { subject, usual }: Selection = {},
): string {
  const [functions, scripts] = [new Set(parts.usual.functions), new Set(parts.usual.scripts)];
  const isUsual = ({ name, sha256, scripts: paths }: NamedDigest) =>
    name.startsWith('function ') ? functions.has(sha256) : paths.every((path) => scripts.has(path));
  // Print two digests of each script. `comparable` ignores the inventory's values, and `sha256` covers the exact text.
  // A later release of plan needs `sha256`. To compute `comparable`, it would have to regenerate this release's
  // scripts, which it cannot do.
  return digests
    .filter(
      (item) => (subject === undefined || item.subject === subject) && (!usual || isUsual(item)),
    )
    .flatMap(({ comparable, sha256, name }) =>
      [...new Set([comparable, sha256])].map((digest) => `${digest}  ${name}\n`),
    )
    .join('');
}

/**
 * Lists the names that `--subject` accepts, in reading order: `scripts` for the scripts' own code, and then each
 * library folder.
 */
export function listModuleNames({ digests, parts }: ReviewResult): readonly string[] {
  const ordered = [...parts.usual.subjects, ...parts.other.subjects].sort(
    (a, b) => a.number - b.number,
  );
  return [
    ...new Set([
      scriptsModule,
      ...ordered.map(({ name }) => name),
      ...digests.map(({ subject }) => subject),
    ]),
  ];
}

export function formatReview(
  result: ReviewResult,
  knownFile: string | null,
  { usual: isUsualOnly }: Selection = {},
): string {
  const { directory, manifest, readingList, fresh, absent } = result;
  const scripts = readingList.reduce((sum, { paths }) => sum + paths.length, 0);
  const paragraphs = [
    [
      `${directory}: ${scripts} scripts of ${readingList.length} kinds${describeAbsentHosts(absent)}`,
      `SHA256SUMS  sha256:${manifest}`,
      '            Record this digest, or compare it with the one recorded at review.',
    ],
    ...(fresh === null
      ? [
          ...formatChanges(result, isUsualOnly),
          result.parts.usual.subjects.length === 0
            ? formatReadingList(result)
            : formatLineCountTable(result, isUsualOnly),
        ]
      : [formatUnreviewedItems(fresh, result, knownFile)]),
  ];
  return `${paragraphs.map((lines) => lines.join('\n')).join('\n\n')}\n`;
}

function formatChanges(
  { changes: { usual, rare, other }, parts }: ReviewResult,
  isUsualOnly = false,
) {
  if (usual.length + other.length === 0) {
    return [
      ['These scripts do not list their changes. Compile the inventory again to get the list.'],
    ];
  }
  const section = (title: string, scripts: readonly ScriptChanges[]) =>
    scripts.length === 0 ? [] : [[title], ...scripts.map(formatScriptChanges)];
  const promotion = other.filter(({ path }) => parts.usual.scripts.includes(path));
  const remaining = other.filter((script) => !promotion.includes(script));
  return [
    [
      'Changes, with their lines. ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x>',
      "are known only at run time. Relative paths are in the host's data directory. New directories and working files",
      'in plan-recovery/, such as $RUN_DIR, are not listed.',
    ],
    ...section('THE USUAL RECOVERY', usual),
    ...section(
      'PROMOTION, WHICH THE USUAL RECOVERY STARTS IF A NODE HAS REPLICAS (ALL OF ITS PATHS)',
      promotion,
    ),
    ...section('RARER PATHS OF THE USUAL SCRIPTS', isUsualOnly ? [] : rare),
    ...section('SCRIPTS THAT THE USUAL RECOVERY DOES NOT RUN', isUsualOnly ? [] : remaining),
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

/** Formats a table of how many lines a reviewer has to read in each module (a folder of the function library). */
function formatLineCountTable(result: ReviewResult, isUsualOnly = false): readonly string[] {
  const parts = isUsualOnly ? [result.parts.usual] : [result.parts.usual, result.parts.other];
  const formatRow = (name: string, cells: readonly (string | number)[]) =>
    `  ${name.padEnd(16)}${cells.map((cell) => String(cell).padStart(16)).join('')}`;
  const countLines = (name: string, { lines, subjects }: (typeof parts)[number]) =>
    name === scriptsModule
      ? subjects.reduce((rest, subject) => rest - subject.lines, lines)
      : (subjects.find((subject) => subject.name === name)?.lines ?? 0);
  return [
    'To review the code, read it by module in AUDIT.html. Each function is counted once.',
    'The usual recovery is triage.sh, recover.sh, the scripts that the runbook lists and promotion, without their rare paths.',
    formatRow('Lines', ['usual recovery', 'remaining code'].slice(0, parts.length)),
    ...listModuleNames(result)
      .filter((name) => parts.some((part) => countLines(name, part) > 0))
      .map((name) =>
        formatRow(
          name,
          parts.map((part) => countLines(name, part)),
        ),
      ),
    formatRow(
      'total',
      parts.map(({ lines }) => lines),
    ),
  ];
}

/**
 * Lists the scripts to read, with their line counts. This is for bundles of earlier releases, which do not group their
 * functions by library folder.
 */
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

/** Lists the scripts, functions and settings that the file given with `--known` does not cover. */
function formatUnreviewedItems(
  fresh: readonly NamedDigest[],
  result: ReviewResult,
  knownFile: string | null,
) {
  if (fresh.length === 0) return [`Nothing is new: all executable code is listed in ${knownFile}.`];
  // Each host has a copy of a script, and all copies have the same digest. List the script once, and count the copies.
  const groups = new Map<string, readonly [NamedDigest, number]>();
  for (const item of fresh) {
    const [first, copies] = groups.get(item.comparable) ?? [item, -1];
    groups.set(item.comparable, [first, copies + 1]);
  }
  const subjects = listModuleNames(result);
  const changed = subjects.filter((name) => fresh.some(({ subject }) => subject === name));
  const unchanged = subjects.filter((name) => !changed.includes(name));
  const formatGroup = ([item, copies]: readonly [NamedDigest, number]) =>
    `  ${describeUnreviewedItem(item)}${copies > 0 ? ` (and ${copies} more like it)` : ''}`;
  return [
    `New, not in ${knownFile}: ${fresh.length} of ${result.digests.length} items`,
    ...changed.flatMap((name) => [
      `In module ${name}:`,
      ...[...groups.values()].filter(([{ subject }]) => subject === name).map(formatGroup),
    ]),
    ...(unchanged.length === 0 ? [] : [`Nothing is new in: ${unchanged.join(', ')}`]),
  ];
}

function describeUnreviewedItem({ name, lines, scripts, value }: NamedDigest): string {
  if (value !== undefined) return `${name}: ${value}`;
  if (lines === 0) return name;
  const label =
    name === `function ${runtimeName}` ? 'runtime' : name.replace(/^page /u, 'main section of ');
  return `${label}: ${lines} lines${name.startsWith('function ') ? `, in ${formatScriptList(scripts)}` : ''}`;
}

/** Returns text such as `9 scripts: a, b, c and 6 more`. */
export function formatScriptList(scripts: readonly string[]): string {
  return `${pluralize(scripts.length, 'script')}: ${abbreviateList(scripts)}`;
}
