// Releases up to 0.3 recorded only the digests of counterparts (see stand-ins.ts), which need their templates. We
// reconstruct such a counterpart by editing the old file as this release's own would be edited. Nothing rests on that
// being right: a wrong reconstruction has an unknown digest, and the file is listed as new.

import { diffLines } from 'diff';

export interface Comparison {
  readonly text: string;
  readonly counterpart: string;
  /** For the lines that this release no longer has. */
  readonly names: ReadonlyMap<string, string>;
}

type Edit = readonly [before: string, after: string];

/** Line by line where possible, because the neighbouring lines may differ between releases. */
export function listEdits(text: string, counterpart: string): readonly Edit[] {
  return diffLines(text, counterpart).flatMap(({ removed, value, count }, index, hunks) => {
    if (!removed) return [];
    const added = hunks[index + 1]?.added ? (hunks[index + 1]?.value ?? '') : '';
    const lines = added.match(/.*\n/gu) ?? [];
    if (lines.length !== count) return [[value, added] as const];
    return (value.match(/.*\n/gu) ?? []).map((line, at) => [line, lines[at] ?? ''] as const);
  });
}

/** The lists and tables of hosts are the same in every script, and an old script may have had other ones. */
export const isTableEdit = ([before]: Edit): boolean => /^(?: {2}\['|readonly -a )/u.test(before);

/** In recover.sh. Hosts that share a stand-in share its rows. */
const scriptRow = /^ {2}'\S+\.sh /u;

export function reconstructCounterpart(
  old: string,
  edits: readonly Edit[],
  names: Comparison['names'],
): string {
  const edited = edits
    .filter(([before]) => !scriptRow.test(before))
    .reduce((text, [before, after]) => text.replaceAll(`\n${before}`, () => `\n${after}`), old);
  const rename = (word: string) =>
    names.get(word) ?? word.replace(/[\w-]+/gu, (part) => names.get(part) ?? part);
  return edited
    .replace(/[\w./:-]*\w/gu, rename)
    .split('\n')
    .filter((line, index, lines) => !scriptRow.test(line) || lines.indexOf(line) === index)
    .join('\n');
}
