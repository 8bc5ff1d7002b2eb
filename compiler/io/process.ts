// Runs an external tool through zx, with limits on its time and output.

import { $ } from 'zx/core';
import { quoteShellWord } from '../text/shell-quote.ts';
import { cleanUpOnExit } from './cleanup.ts';

export interface ProcessResult {
  readonly stdout: string;
  /** Null if the tool was killed. */
  readonly status: number | null;
  /** The first non-blank line of stderr, or else of stdout. */
  readonly firstLine: string | null;
  /** Why the tool did not run to completion, such as a timeout. Null if the tool exited by itself. */
  readonly failure: string | null;
}

const maxOutputBytes = 64 * 1024 * 1024;

/** Starts a program, and never throws. It uses /bin/sh, so that plan can still report a missing or outdated bash. */
export const shell = $({
  shell: '/bin/sh',
  prefix: 'exec ',
  quote: quoteShellWord,
  nothrow: true,
  quiet: true,
});

/** Runs a tool with a timeout. The tool gets its own process group, so that its children are killed with it. */
export async function runProcess(
  command: string,
  args: readonly string[],
  { cwd, timeoutMs }: { readonly cwd: string; readonly timeoutMs: number },
): Promise<ProcessResult> {
  const child = shell({
    cwd,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  })`${command} ${args}`;
  let failure: string | null = null;
  // Kill the process group ourselves instead of using zx's timeout. That timeout needs ps(1), and its asynchronous kill
  // cannot run while plan exits.
  const killGroup = (reason: string) => {
    failure ??= reason;
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
    } catch {
      // The group has already exited.
    }
  };
  const timer = setTimeout(killGroup, timeoutMs, `timed out after ${timeoutMs / 1000} s`);
  let bytes = 0;
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > maxOutputBytes) killGroup('printed more than 64 MiB');
    });
  }
  const release = cleanUpOnExit(() => killGroup('interrupted'));
  const { stdout, stderr, exitCode, signal, cause } = await child;
  release();
  clearTimeout(timer);
  return {
    stdout,
    status: exitCode,
    firstLine: /\S.{0,299}/u.exec(stderr.trim() || stdout)?.[0] ?? null,
    failure: failure ?? cause?.message ?? (signal === null ? null : `killed by ${signal}`),
  };
}
