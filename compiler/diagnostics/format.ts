// Formats diagnostics for a terminal. Imported lazily, because string-width is slow to load.

import { escapeInvisible } from '../text/characters.ts';
import type { Diagnostic } from './diagnostic.ts';
import { formatExcerpt } from './excerpt.ts';

export interface FormatOptions {
  readonly colour: boolean;
  /** Source text by file name, for excerpts. */
  readonly sources?: ReadonlyMap<string, string>;
}

/**
 * Formats diagnostics as text, with invisible characters escaped. Each diagnostic consists of:
 * - the line `file:line:column: error[CODE]: what`
 * - the source line, with carets under the wrong value
 * - a `why:` line, a `fix:` line and an empty line
 */
export function formatDiagnostics(diagnostics: readonly Diagnostic[], form: FormatOptions): string {
  return diagnostics.map((each) => formatDiagnostic(each, form)).join('');
}

function formatDiagnostic(given: Diagnostic, form: FormatOptions): string {
  const { file, line, column, severity, code } = given;
  const place = line === null ? file : `${file}:${line}:${column}`;
  const paint = (style: keyof typeof styles, text: string) =>
    form.colour ? `${styles[style]}${text}${styles.plain}` : text;
  const shown = formatSourceExcerpt(given, form.sources);
  const number = String(line ?? '');
  const gutter = (text: string) => paint('faint', `${text.padStart(number.length + 2)} |`);
  return [
    `${paint('strong', `${escapeInvisible(place)}:`)} ${paint(severity, `${severity}[${code}]`)}: ` +
      paint('strong', escapeInvisible(given.what)),
    ...(shown === null
      ? []
      : [
          `${gutter(number)} ${shown[0]}`.trimEnd(),
          `${gutter('')} ${shown[1].replace(/\^+/u, (carets) => paint(severity, carets))}`,
        ]),
    `  why: ${escapeInvisible(given.why)}`,
    `  fix: ${escapeInvisible(given.remedy)}`,
    '',
    '',
  ].join('\n');
}

function formatSourceExcerpt(
  given: Diagnostic,
  sources: FormatOptions['sources'],
): ReturnType<typeof formatExcerpt> {
  const { file, line, column, endLine, endColumn } = given;
  const text = sources?.get(file);
  if (text === undefined || line === null || column === null) return null;
  // Only the first line of a multi-line value is shown.
  const end = endLine === line ? (endColumn ?? column) : Number.POSITIVE_INFINITY;
  return formatExcerpt(text, { line, column, end });
}

const styles = {
  strong: '\u001b[1m',
  faint: '\u001b[2m',
  error: '\u001b[31m',
  warning: '\u001b[33m',
  note: '\u001b[36m',
  plain: '\u001b[0m',
} as const;
