// Formats the result of `plan review` as text.

import { describeAbsentHosts } from '../cluster/hosts.ts';
import { runtimeName } from '../emit/review/reading-list.ts';
import { pluralize } from '../text/pluralize.ts';
import type { NamedDigest, ReviewResult } from './review.ts';

/** Formats the file that `--known` reads. */
export function formatDigests({ digests }: ReviewResult): string {
  return digests.map(({ comparable, name }) => `${comparable}  ${name}\n`).join('');
}

export function formatReview(result: ReviewResult, knownFile: string | null): string {
  const { directory, manifest, scripts, kinds, digests, fresh, absent } = result;
  const lines = [
    `${directory}: ${scripts} scripts of ${kinds.length} kinds${describeAbsentHosts(absent)}`,
    `SHA256SUMS  sha256:${manifest}`,
    '            Record this digest, or compare it with the one recorded at review.',
    '',
  ];
  if (fresh === null) lines.push(...formatReadingList(result));
  else if (fresh.length === 0)
    lines.push(`Nothing is new: all executable code is listed in ${knownFile}.`);
  else
    lines.push(
      `New, not in ${knownFile}: ${fresh.length} of ${digests.length} items`,
      ...fresh.map(formatNewItem),
    );
  return `${lines.join('\n')}\n`;
}

function formatReadingList({ readingList }: ReviewResult): readonly string[] {
  return [
    'Read these scripts in order. Shared functions are counted where they first appear.',
    ...readingList.map(({ paths: [path, ...others], lines }, index) => {
      const similar =
        others.length > 0 ? ` (and ${pluralize(others.length, 'similar script')})` : '';
      return `  ${String(index + 1).padStart(2)}. ${path}: ${lines} lines${similar}`;
    }),
  ];
}

function formatNewItem({ name, lines, scripts }: NamedDigest): string {
  if (lines === 0) return `  ${name}`;
  const label =
    name === `function ${runtimeName}` ? 'runtime' : name.replace(/^page /u, 'main section of ');
  return `  ${label}: ${lines} lines${name.startsWith('function ') ? `, in ${formatScriptList(scripts)}` : ''}`;
}

/** Returns text such as `9 scripts: a, b, c and 6 more`. */
export function formatScriptList(scripts: readonly string[]): string {
  const more = scripts.length > 3 ? ` and ${scripts.length - 3} more` : '';
  return `${pluralize(scripts.length, 'script')}: ${scripts.slice(0, 3).join(', ')}${more}`;
}
