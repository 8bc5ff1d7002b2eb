// Finds the preflight checks of a script, and the sentence with which the comment of each one explains it.

import type { Functions } from '../usual-path.ts';
import { listCommands } from './paths.ts';

interface Check {
  /** Its function. */
  readonly name: string;
  /** What follows "Requires that" in its comment. Empty if the comment has no such sentence. */
  readonly requirement: string;
}

/** The functions that `preflight` calls and that can refuse to go on, and `preflight` itself if it does. */
export function listChecks(functions: Functions): readonly Check[] {
  const called = listCommands('preflight', functions).map(({ program }) =>
    program === 'die' ? 'preflight' : program,
  );
  return [...new Set(called)]
    .map((name) => ({ name, requirement: readRequirement(functions.get(name) ?? '') }))
    .filter(({ name, requirement }) => requirement !== '' || canRefuse(name, functions));
}

/** A function that only exits with 75, because it could not read something, has nothing to explain. */
function canRefuse(name: string, functions: Functions): boolean {
  return (
    name.startsWith('require_') ||
    listCommands(name, functions).some(
      ({ program, operands: [status] }) =>
        program.startsWith('require_') || (program === 'die' && status?.text !== '75'),
    )
  );
}

function readRequirement(code: string): string {
  const comment = /^(?:#.*\n)*/u.exec(code)?.[0].replace(/^# ?/gmu, '').replaceAll('\n', ' ');
  return /^Requires that (.*?)\. /u.exec(comment ?? '')?.[1] ?? '';
}
