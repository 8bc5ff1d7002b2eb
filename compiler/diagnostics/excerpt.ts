// Renders the source excerpt under a diagnostic.

import stringWidth from 'string-width';
import { escapeInvisible } from '../text/characters.ts';

/** The width to which a long source line is cropped, and how much of it comes before the error, in UTF-16 units. */
const maxWidth = 96;
const before = 36;

/** The part of a line to underline. Columns count from 1, in UTF-16 units, and `end` is exclusive. */
interface Marked {
  readonly line: number;
  readonly column: number;
  readonly end: number;
}

/** Returns a line of the source file, with carets below the problem. Returns null if the position is out of range. */
export function formatExcerpt(
  text: string,
  { line, column, end }: Marked,
): readonly [string, string] | null {
  const content = getLine(text, line);
  if (content === null || column > content.length + 1) return null;
  const from = findExcerptStart(content, column - 1);
  const to = alignToCharacter(content, Math.min(content.length, from + maxWidth));
  const [start, stop] = [column - 1, Math.min(to, Math.max(end - 1, column))];
  const shown = content.slice(from, to).trimEnd();
  const lead = from > 0 ? '…' : '';
  const indent = stringWidth(lead + toPrintable(content.slice(from, start)));
  const width = stringWidth(toPrintable(content.slice(start, stop)));
  return [
    `${lead}${toPrintable(shown)}${to < content.length ? '…' : ''}`,
    `${' '.repeat(indent)}${'^'.repeat(Math.max(1, width))}`,
  ];
}

/** Returns the offset from which to show a long line, so that the problem at offset `start` stays visible. */
function findExcerptStart(content: string, start: number): number {
  if (content.length <= maxWidth) return 0;
  return alignToCharacter(
    content,
    Math.max(0, Math.min(start - before, content.length - maxWidth)),
  );
}

/** Moves an offset back by one if it would split a surrogate pair. */
function alignToCharacter(content: string, offset: number): number {
  const unit = content.charCodeAt(offset);
  return offset > 0 && unit >= 0xdc00 && unit < 0xe000 ? offset - 1 : offset;
}

/** Replaces each tab with two spaces, and each invisible character with an escape. */
function toPrintable(text: string): string {
  return escapeInvisible(text.replaceAll('\t', '  '));
}

/** Extracts one line without scanning the rest of the text. */
function getLine(text: string, line: number): string | null {
  const ends = /\r\n|\r|\n/gu;
  for (let number = 1; number < line; number += 1) if (ends.exec(text) === null) return null;
  const start = ends.lastIndex;
  const end = ends.exec(text)?.index ?? text.length;
  return text.slice(start, end);
}
