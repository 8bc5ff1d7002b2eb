// The Diagnostic type, and helpers to create, sort and filter diagnostics.

import measureEdits from 'damerau-levenshtein';
import { compareText } from '../text/characters.ts';
import { type Code, codes, type Severity } from './codes.ts';

/** A position in a text. Lines and columns count from 1. Columns are UTF-16 units, as in editors. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

/** A part of a text. `end` is the position after its last character. */
export interface Span extends Position {
  readonly end: Position;
}

/** An error, warning or note. Its line and column fields are all null if it has no position in the file. */
export interface Diagnostic {
  readonly code: Code;
  readonly severity: Severity;
  readonly file: string;
  readonly line: number | null;
  readonly column: number | null;
  /** The position after the last character. If the end is unknown, this is the position of the first character. */
  readonly endLine: number | null;
  readonly endColumn: number | null;
  /** What is wrong, in one line. */
  readonly what: string;
  /** Why that is a problem. */
  readonly why: string;
  /** What to do about it. */
  readonly remedy: string;
}

/** What a diagnostic points at: a whole file, or a position in a file. */
type At = string | readonly [file: string, position: Position | Span | null];

export function createDiagnostic(
  code: Code,
  at: At,
  { what, why, remedy }: Pick<Diagnostic, 'what' | 'why' | 'remedy'>,
): Diagnostic {
  const [file, position] = typeof at === 'string' ? [at, null] : at;
  const end = position !== null && 'end' in position ? position.end : position;
  return {
    code,
    severity: codes[code].severity,
    file,
    line: position?.line ?? null,
    column: position?.column ?? null,
    endLine: end?.line ?? null,
    endColumn: end?.column ?? null,
    what,
    why,
    remedy,
  };
}

/** Returns a function that creates diagnostics. The caller supplies a fixed reason and remedy for each code. */
export function createDiagnosticFactory<Known extends Code>(
  advice: Readonly<Record<Known, readonly [why: string, remedy: string]>>,
): (code: Known, file: string, what: string) => Diagnostic {
  return (code, file, what) => {
    const [why, remedy] = advice[code];
    return createDiagnostic(code, file, { what, why, remedy });
  };
}

export function hasErrors(diagnostics: readonly Diagnostic[]): boolean {
  return diagnostics.some(({ severity }) => severity === 'error');
}

/** Turns every warning into an error. Notes stay notes. */
export function turnWarningsIntoErrors(diagnostics: readonly Diagnostic[]): readonly Diagnostic[] {
  return diagnostics.map((each) =>
    each.severity === 'warning' ? { ...each, severity: 'error' } : each,
  );
}

/** Shortens a list of diagnostics. The most severe diagnostics are kept, in their original order. */
export function limitDiagnostics(
  diagnostics: readonly Diagnostic[],
  most: number,
): readonly Diagnostic[] {
  if (diagnostics.length <= most) return diagnostics;
  const ranks = { error: 0, warning: 1, note: 2 } as const;
  const shown = [0, 1, 2].flatMap((rank) =>
    diagnostics.filter((each) => ranks[each.severity] === rank),
  );
  const kept = new Set(shown.slice(0, most));
  return diagnostics.filter((each) => kept.has(each));
}

/** Sorts diagnostics by position, and removes duplicates. */
export function sortDiagnostics(diagnostics: readonly Diagnostic[]): readonly Diagnostic[] {
  const said = new Map(diagnostics.map((each) => [JSON.stringify(each), each]));
  return [...said.values()].sort(
    (a, b) =>
      compareText(a.file, b.file) ||
      (a.line ?? 0) - (b.line ?? 0) ||
      (a.column ?? 0) - (b.column ?? 0) ||
      compareText(a.code, b.code) ||
      compareText(a.what, b.what),
  );
}

/**
 * Returns the candidate that is closest to a misspelled word, or null if none is close. Case is ignored, and two
 * swapped letters count as one edit. In a tie, the first candidate wins.
 */
export function findClosestMatch(word: string, candidates: readonly string[]): string | null {
  if (word.length > 64) return null;
  let best: { readonly candidate: string; readonly distance: number } | null = null;
  for (const candidate of candidates) {
    const limit = Math.max(1, Math.floor(Math.min(word.length, candidate.length) / 3));
    if (Math.abs(word.length - candidate.length) > limit) continue;
    const distance = measureEdits(word.toLowerCase(), candidate.toLowerCase()).steps;
    if (distance <= limit && distance < (best?.distance ?? Number.POSITIVE_INFINITY)) {
      best = { candidate, distance };
    }
  }
  return best?.candidate ?? null;
}
