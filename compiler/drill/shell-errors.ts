// Finds bash errors in a script's output. Inside a condition or a background job, bash prints such an error and
// continues, so the exit status does not reveal it.

import { readFileSync } from 'node:fs';
import { packageRoot } from '../package/root.ts';

/**
 * The regular expression for bash errors is in a file, because the bash tests use it too. It matches only bugs in a
 * script, not errors that a faulty machine can cause.
 */
const file = new URL('compiler/drill/world/shell-error.regex', packageRoot);
const pattern = new RegExp(readFileSync(file, 'utf8').trimEnd(), 'u');

export function findShellError(output: string): string | undefined {
  return pattern.exec(output)?.[0];
}
