// Scripts on disk -> findings of `bash -n`, which reads a script without running it.

import { which } from 'zx/core';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { runProcess } from '../io/process.ts';

const atOnce = 4;
const timeoutMs = 60_000;

/** What the scripts are written for; macOS has 3.2. */
const oldest = '4.4';

/**
 * Findings about the scripts at these paths of a directory; CHK012 if there is no bash. Or why they were
 * not checked: an older bash calls good scripts wrong.
 */
export async function checkSyntax(
  directory: string,
  paths: readonly string[],
): Promise<readonly Diagnostic[] | string> {
  const bash = await which('bash', { nothrow: true });
  if (bash === null) return [noBash()];
  const options = { cwd: directory, timeoutMs };
  const { stdout } = await runProcess(bash, ['-c', 'echo "$BASH_VERSION"'], options);
  const version = /^\d+\.\d+/u.exec(stdout)?.[0] ?? 'unknown';
  if (version.localeCompare(oldest, 'en', { numeric: true }) < 0) {
    return `"bash -n" was left out: bash ${version} of this machine cannot read scripts for bash ${oldest} and newer`;
  }
  const findings: Diagnostic[] = [];
  for (let next = 0; next < paths.length; next += atOnce) {
    const some = paths.slice(next, next + atOnce).map(async (path) => {
      const { status, firstLine } = await runProcess(bash, ['-n', '--', path], options);
      return status === 0 ? [] : [finding(path, firstLine ?? 'bash reports a syntax error')];
    });
    findings.push(...(await Promise.all(some)).flat());
  }
  return findings;
}

function finding(path: string, what: string): Diagnostic {
  const line = /: line ([0-9]+): /u.exec(what)?.[1];
  const position = line === undefined ? null : { line: Number(line), column: 1 };
  return createDiagnostic('CHK001', [path, position], {
    what,
    why: 'A script with a syntax error runs nothing, or stops halfway.',
    remedy: 'This is a bug in plan. Please report it and attach the inventory.',
  });
}

function noBash(): Diagnostic {
  return createDiagnostic('CHK012', 'bash', {
    what: 'bash is not on the PATH',
    why: '"bash -n" checks every script before it is written.',
    remedy: `Install bash ${oldest} or newer.`,
  });
}
