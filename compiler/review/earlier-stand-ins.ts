// Keeps the reviews of releases up to 0.3 valid. For a bundle with client hosts, those releases recorded only the
// digests of the counterparts (see stand-ins.ts), and we cannot compile those without the old templates. Instead, we
// find the edits that turn this release's file into its counterpart, and apply the same edits to the old file. A wrong
// result is harmless: its digest is unknown, so the file is listed as new.

import { diffLines } from 'diff';

export interface Comparison {
  readonly text: string;
  readonly counterpart: string;
  /**
   * Maps real names to those of the stand-ins. It is used for lines of the old file that this release does not have.
   */
  readonly names: ReadonlyMap<string, string>;
}

type Edit = readonly [before: string, after: string];

/**
 * Lists the replacements that turn a text into its counterpart. They are single lines where possible, because the
 * neighbouring lines may differ in the old release.
 */
export function listEdits(text: string, counterpart: string): readonly Edit[] {
  return diffLines(text, counterpart).flatMap(({ removed, value, count }, index, hunks) => {
    if (!removed) return [];
    const added = hunks[index + 1]?.added ? (hunks[index + 1]?.value ?? '') : '';
    const lines = added.match(/.*\n/gu) ?? [];
    if (lines.length !== count) return [[value, added] as const];
    return (value.match(/.*\n/gu) ?? []).map((line, at) => [line, lines[at] ?? ''] as const);
  });
}

/**
 * Whether an edit changes an array of hosts. Such edits are applied to every script, because an old script may declare
 * arrays that its current version does not.
 */
export const isTableEdit = ([before]: Edit): boolean => /^(?: {2}\['|readonly -a )/u.test(before);

/**
 * Matches a row of the table of scripts in recover.sh. Replacing client hosts with stand-ins can duplicate and reorder
 * rows, so `reconstructCounterpart` deduplicates and sorts them.
 */
const scriptRow = /^ {2}'\S+\.sh /u;
const scriptTable = /(?:^ {2}'\S+\.sh .*\n)+/mu;

/**
 * Returns the path, role, host and target host of each row. The options are left out, because they differ between
 * releases.
 */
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
  // The order of the rows is the order of execution. If the old file's order is not the expected one, do not sort it,
  // because that would hide the change from the reviewer.
  if (listRowHeads(old).join() !== listRowHeads(text).join()) return renamed;
  const order = listRowHeads(counterpart);
  const getPlace = (row: string) => order.findIndex((head) => row.startsWith(head));
  return renamed.replace(scriptTable, (table) =>
    [...new Set(table.match(/.*\n/gu))].sort((a, b) => getPlace(a) - getPlace(b)).join(''),
  );
}
