// Checks script syntax with `bash -n`.

import { which } from 'zx/core';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { runProcess } from '../io/process.ts';

const concurrency = 4;
const timeoutMs = 60_000;

/** The oldest bash that the scripts support. macOS ships 3.2. */
const minVersion = '4.4';

/**
 * Lists the syntax errors in the scripts. Returns a failure instead if bash is so old that it would reject valid
 * scripts.
 */
export async function checkSyntax(
  directory: string,
  paths: readonly string[],
): Promise<Result<{ findings: readonly Diagnostic[] }, Reason>> {
  const bash = await which('bash', { nothrow: true });
  if (bash === null) return { ok: true, findings: [describeMissingBash()] };
  const options = { cwd: directory, timeoutMs };
  const { stdout } = await runProcess(bash, ['-c', 'echo "$BASH_VERSION"'], options);
  const version = /^\d+\.\d+/u.exec(stdout)?.[0] ?? 'unknown';
  if (version.localeCompare(minVersion, 'en', { numeric: true }) < 0) {
    return failBecause(
      `skipped "bash -n": found bash ${version}, but the scripts require ${minVersion} or newer`,
    );
  }
  const findings: Diagnostic[] = [];
  for (let next = 0; next < paths.length; next += concurrency) {
    const some = paths.slice(next, next + concurrency).map(async (path) => {
      const { status, firstLine } = await runProcess(bash, ['-n', '--', path], options);
      return status === 0
        ? []
        : [describeSyntaxError(path, firstLine ?? 'bash reports a syntax error')];
    });
    findings.push(...(await Promise.all(some)).flat());
  }
  return { ok: true, findings };
}

function describeSyntaxError(path: string, what: string): Diagnostic {
  const line = /: line ([0-9]+): /u.exec(what)?.[1];
  const position = line === undefined ? null : { line: Number(line), column: 1 };
  return createDiagnostic('CHK001', [path, position], {
    what,
    why: 'A script with a syntax error runs nothing, or stops halfway.',
    remedy: 'This is a bug in plan. Please report it and attach the inventory.',
  });
}

function describeMissingBash(): Diagnostic {
  return createDiagnostic('CHK012', 'bash', {
    what: 'bash is not on the PATH',
    why: '"bash -n" checks every script before it is written.',
    remedy: `Install bash ${minVersion} or newer.`,
  });
}
