// Copies the logs of the simulated hosts out of a drill, for `plan record`.

import { accessSync, constants, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '../cluster/hosts.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { shell } from '../io/process.ts';
import { getErrorMessage } from '../io/read.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { buildSimulationCommand } from './world.ts';

/**
 * Creates the directory for --logs, or returns a diagnostic. This runs before the drill, so that a bad path is reported
 * early.
 */
export function createLogDirectory(directory: string): Diagnostic | null {
  try {
    mkdirSync(directory, { recursive: true });
    accessSync(directory, constants.W_OK);
    return readdirSync(directory).length === 0
      ? null
      : describeLogDirectoryProblem(directory, 'it is not empty');
  } catch (error) {
    return describeLogDirectoryProblem(directory, getErrorMessage(error));
  }
}

export async function saveLogs(
  hosts: readonly Host[],
  directory: string,
): Promise<Result<{ readonly message: string }>> {
  try {
    for (const host of hosts) {
      const log = await readLog(host);
      if (log !== '') writeFileSync(join(directory, `${host.id}.log`), log, { flag: 'wx' });
    }
    const message =
      readdirSync(directory).length === 0
        ? 'No script has changed anything, so there are no logs.'
        : `The logs are saved. For the post-mortem, run: plan record ${join(quoteShellWord(directory), '*.log')}`;
    return { ok: true, message };
  } catch (error) {
    return fail(describeLogDirectoryProblem(directory, getErrorMessage(error)));
  }
}

/**
 * Reads a simulated host's log. The read runs inside the sandbox, so that a symbolic link cannot expose a real file.
 */
async function readLog({ id, dataDirectory }: Host): Promise<string> {
  const code = 'if [[ -f "$WORLD/$1" ]]; then cat -- "$WORLD/$1"; fi';
  const path = `disk/${id}${dataDirectory}/plan-recovery/log`;
  const { ok, stdout, stderr } = await shell`${buildSimulationCommand(code, path)}`;
  if (!ok) throw new Error(`could not read the log of ${id}: ${stderr}`);
  return stdout;
}

function describeLogDirectoryProblem(directory: string, reason: string): Diagnostic {
  return createDiagnostic('DRL004', directory, {
    what: `the logs cannot be saved here: ${reason}`,
    why: 'Each drill needs a directory of its own.',
    remedy: 'Give --logs a new or empty directory that you can write to.',
  });
}
