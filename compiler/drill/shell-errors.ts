// Inside a condition or a job, bash reports an error in a script and carries on, so only the output shows it.

import { readFileSync } from 'node:fs';
import { packageRoot } from '../package/root.ts';

/** The tests that are written in bash read this file too. It leaves out what a faulty machine causes. */
const file = new URL('compiler/drill/world/shell-error.regex', packageRoot);
const pattern = new RegExp(readFileSync(file, 'utf8').trimEnd(), 'u');

export function findShellError(output: string): string | undefined {
  return pattern.exec(output)?.[0];
}
