// Renders the source excerpt under a diagnostic.

import stringWidth from 'string-width';
import { escapeInvisible } from '../text/characters.ts';

/** How much of a line is shown, in UTF-16 units. A longer line is cut around the marked part. */
const maxWidth = 96;
const before = 36;

/** The marked part: columns count from 1 in UTF-16 units; `end` is the column after it. */
interface Marked {
  readonly line: number;
  readonly column: number;
  readonly end: number;
}

/** Returns the source line and its caret line, or null if the position is out of range. */
export function formatExcerpt(
  text: string,
  { line, column, end }: Marked,
): readonly [string, string] | null {
  const content = getLine(text, line);
  if (content === null || column > content.length + 1) return null;
  const from = findWindowStart(content, column - 1);
  const to = align(content, Math.min(content.length, from + maxWidth));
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

function findWindowStart(content: string, start: number): number {
  if (content.length <= maxWidth) return 0;
  return align(content, Math.max(0, Math.min(start - before, content.length - maxWidth)));
}

/** Avoids splitting a surrogate pair. */
function align(content: string, offset: number): number {
  const unit = content.charCodeAt(offset);
  return offset > 0 && unit >= 0xdc00 && unit < 0xe000 ? offset - 1 : offset;
}

/** A tab has the width of two spaces; characters without a glyph are written as escapes. */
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
