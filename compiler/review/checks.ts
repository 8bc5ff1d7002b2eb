// Finds the preflight checks of a script. The audit describes each with the first sentence of its comment.

import type { Functions } from '../emit/usual-path.ts';
import { listCommands } from './paths.ts';

interface Check {
  /** The name of the function that performs the check. */
  readonly name: string;
  /** The first sentence of the function's comment. Empty if it has no comment. */
  readonly summary: string;
}

/**
 * Lists a script's preflight checks. A check is a function that `preflight` calls and that can stop the script. If
 * `preflight` calls `die` directly, it is listed as a check too.
 */
export function listPreflightChecks(functions: Functions): readonly Check[] {
  const called = listCommands('preflight', functions).map(({ program }) =>
    program === 'die' ? 'preflight' : program,
  );
  return [...new Set(called)]
    .filter((name) => canStopScript(name, functions))
    .map((name) => ({ name, summary: readFirstSentence(functions.get(name) ?? '') }));
}

/**
 * Whether a function can stop the script because a requirement is not met. Exit status 75 does not count, because it
 * only means that a read has failed.
 */
function canStopScript(name: string, functions: Functions): boolean {
  return (
    name.startsWith('require_') ||
    listCommands(name, functions).some(
      ({ program, operands: [status] }) =>
        program.startsWith('require_') || (program === 'die' && status?.text !== '75'),
    )
  );
}

function readFirstSentence(code: string): string {
  const comment = /^(?:#.*\n)*/u.exec(code)?.[0].replace(/^# ?/gmu, '').replaceAll('\n', ' ');
  return /^.*?\.(?= )/u.exec(comment ?? '')?.[0] ?? '';
}
