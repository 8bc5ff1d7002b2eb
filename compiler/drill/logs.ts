// Copies the logs of the simulated hosts out of a drill, for `plan record`.

import { spawnSync } from 'node:child_process';
import { accessSync, constants, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { getErrorMessage } from '../io/read.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { buildCommand } from './world.ts';

/** Runs before the drill, so that nobody practises for nothing. Returns the problem, if there is one. */
export function createLogDirectory(directory: string): Diagnostic | null {
  try {
    mkdirSync(directory, { recursive: true });
    accessSync(directory, constants.W_OK);
    return readdirSync(directory).length === 0
      ? null
      : describeProblem(directory, 'it is not empty');
  } catch (error) {
    return describeProblem(directory, getErrorMessage(error));
  }
}

export function saveLogs(
  hosts: readonly Host[],
  directory: string,
): Result<{ readonly message: string }> {
  try {
    const logs = hosts
      .map((host) => ({ id: host.id, bytes: readLog(host) }))
      .filter(({ bytes }) => bytes.length > 0);
    for (const { id, bytes } of logs)
      writeFileSync(join(directory, `${id}.log`), bytes, { flag: 'wx' });
    const message =
      logs.length === 0
        ? 'No script has changed anything, so there are no logs.'
        : `The logs are saved. For the post-mortem, run: plan record ${join(quoteShellWord(directory), '*.log')}`;
    return { ok: true, message };
  } catch (error) {
    return fail(describeProblem(directory, getErrorMessage(error)));
  }
}

/** Reads inside the sandbox, where a symbolic link cannot lead to a file of this computer. */
function readLog({ id, dataDirectory }: Host): Buffer {
  const code = 'if [[ -f "$WORLD/$1" ]]; then cat -- "$WORLD/$1"; fi';
  const path = `disk/${id}${dataDirectory}/plan-recovery/log`;
  const { status, stdout, stderr } = spawnSync(...buildCommand(code, path), { maxBuffer: 2 ** 26 });
  if (status !== 0) throw new Error(`could not read the log of ${id}: ${stderr}`);
  return stdout;
}

function describeProblem(directory: string, reason: string): Diagnostic {
  return createDiagnostic('DRL004', directory, {
    what: `the logs cannot be saved here: ${reason}`,
    why: 'Each drill needs a directory of its own.',
    remedy: 'Give --logs a new or empty directory that you can write to.',
  });
}
