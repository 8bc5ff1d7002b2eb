// How errors are returned: a function that can fail returns a Result, and a command ends with a
// Report. Only bugs and unexpected system errors are thrown.

import { type Diagnostic, hasErrors, turnWarningsIntoErrors } from './diagnostic.ts';

interface Diagnosed {
  readonly diagnostics: readonly Diagnostic[];
}

/** A failure that the caller turns into a diagnostic. The reason is a clause, such as `it is a script`. */
export interface Reason {
  readonly reason: string;
}

export type Result<Success, Failure = Diagnosed> =
  ({ readonly ok: true } & Readonly<Success>) | ({ readonly ok: false } & Readonly<Failure>);

export function fail(...diagnostics: readonly Diagnostic[]): Result<never> {
  return { ok: false, diagnostics };
}

export function failBecause(reason: string): Result<never, Reason> {
  return { ok: false, reason };
}

/** Turns a successful result into a failure if it has warnings and the user has passed --strict. */
export function failOnWarningsIfStrict<Success extends Diagnosed>(
  result: Result<Success>,
  strict: boolean,
): Result<Success> {
  if (!strict) return result;
  const diagnostics = turnWarningsIntoErrors(result.diagnostics);
  return hasErrors(diagnostics) ? { ok: false, diagnostics } : result;
}

/** Returns the diagnostics of the results that failed. */
export function listFailures(results: readonly Result<unknown>[]): readonly Diagnostic[] {
  return results.flatMap((result) => (result.ok ? [] : result.diagnostics));
}

/** What a command prints, and its exit status. */
export interface Report<Value> extends Diagnosed {
  /** 0 on success, 1 if problems were found and 2 if the command could not run. */
  readonly exit: 0 | 1 | 2;
  readonly result: Value | null;
  /** Source text by file name, for excerpts. */
  readonly sources?: ReadonlyMap<string, string>;
  /** The differences between two bundles as a unified diff, if the user has passed --diff. */
  readonly diff?: string;
}

/** Returns the report of a command that has found problems, with exit status 1. */
export function reportProblems(diagnostics: readonly Diagnostic[]): Report<never> {
  return { exit: 1, diagnostics, result: null };
}

/** Returns the report of a command that could not run, with exit status 2. */
export function reportCannotRun(diagnostics: readonly Diagnostic[]): Report<never> {
  return { exit: 2, diagnostics, result: null };
}
