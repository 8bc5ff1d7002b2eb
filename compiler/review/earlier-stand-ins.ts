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

/** In recover.sh. Hosts that share a stand-in share its rows, and stand-ins sort by their own names. */
const scriptRow = /^ {2}'\S+\.sh /u;
const scriptTable = /(?:^ {2}'\S+\.sh .*\n)+/mu;

/** The path, role, host and subject of each row. Its options differ between releases. */
const listRowHeads = (code: string): readonly string[] =>
  code.match(/^ {2}'\S+\.sh \S+ \S+ \S+ /gmu) ?? [];

export function reconstructCounterpart(
  old: string,
  edits: readonly Edit[],
  { text, counterpart, names }: Comparison,
): string {
  const edited = edits
    .filter(([before]) => !scriptRow.test(before))
    .reduce((code, [before, after]) => code.replaceAll(`\n${before}`, () => `\n${after}`), old);
  const rename = (word: string) =>
    names.get(word) ?? word.replace(/[\w-]+/gu, (part) => names.get(part) ?? part);
  const renamed = edited.replace(/[\w./:-]*\w/gu, rename);
  // The rows are the order of execution, so sorting them must not hide that someone has changed it.
  if (listRowHeads(old).join() !== listRowHeads(text).join()) return renamed;
  const order = listRowHeads(counterpart);
  const getPlace = (row: string) => order.findIndex((head) => row.startsWith(head));
  return renamed.replace(scriptTable, (table) =>
    [...new Set(table.match(/.*\n/gu))].sort((a, b) => getPlace(a) - getPlace(b)).join(''),
  );
}
