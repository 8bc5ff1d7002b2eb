// Handles abnormal exits: system errors, internal errors and signals.

import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { getErrorMessage, isSystemError } from '../io/read.ts';
import { type OutputOptions, printReport } from './output.ts';

/** Reports an uncaught error. Only internal errors get a stack trace. */
export async function reportFailure(error: unknown, args: readonly string[]): Promise<void> {
  const isBug = !isSystemError(error);
  const what = isBug
    ? error instanceof Error
      ? error.message
      : String(error)
    : getErrorMessage(error);
  const found = createDiagnostic(
    isBug ? 'RUN002' : 'RUN001',
    'plan',
    isBug
      ? {
          what: `internal error: ${what}`,
          why: 'This is a bug in plan.',
          remedy: 'Please report it and include the stack trace below.',
        }
      : {
          what,
          why: 'The command cannot continue.',
          remedy: 'Fix the cause and run the command again.',
        },
  );
  await printReport({ exit: 2, diagnostics: [found], result: null }, detectOutputFormat(args));
  if (isBug && error instanceof Error) process.stderr.write(`${error.stack}\n`);
}

/** Finds the requested output format even if argument parsing failed. */
function detectOutputFormat(args: readonly string[]): OutputOptions {
  const at = args.indexOf('--format');
  const named = at < 0 ? args.find((each) => each.startsWith('--format='))?.slice(9) : args[at + 1];
  const format = (['json', 'github', 'sarif'] as const).find((each) => each === named);
  if (args.includes('--json')) return { json: true };
  return format === undefined ? {} : { format };
}

/** Ignores a closed pipe, but fails on other write errors such as a full disk. */
export function watchOutput(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    process.exitCode = 2;
    process.stderr.write(
      `plan: error[RUN003]: standard output cannot be written: ${getErrorMessage(error)}\n`,
    );
  });
  // There is nowhere left to report this.
  process.stderr.on('error', () => {});
}

/** Exits with 128 plus the signal number. Exit handlers do the cleanup. */
export function watchSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    if (isIgnored(constants.signals[signal])) continue;
    process.once(signal, () => {
      process.stderr.write(`plan: stopped by ${signal}; incomplete output was removed\n`);
      process.exit(128 + constants.signals[signal]);
    });
  }
}

/** Whether the parent ignores the signal, as nohup does. Only detectable on Linux. */
function isIgnored(number: number): boolean {
  try {
    const status = readFileSync('/proc/self/status', 'utf8');
    const mask = /^SigIgn:\s*([0-9a-f]+)$/mu.exec(status)?.[1] ?? '0';
    return ((BigInt(`0x${mask}`) >> BigInt(number - 1)) & 1n) === 1n;
  } catch {
    return false;
  }
}
