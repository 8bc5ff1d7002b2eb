// Handles abnormal exits: system errors, internal errors and signals.

import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { cleanUpOnExit } from '../io/cleanup.ts';
import { getErrorMessage, isSystemError } from '../io/read.ts';
import { type OutputOptions, printReport } from './output.ts';

/** Reports an uncaught error. Only internal errors get a stack trace. */
export async function reportUncaughtError(error: unknown, args: readonly string[]): Promise<void> {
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

/** Looks for --format or --json in the raw arguments. This works even if the command line could not be parsed. */
function detectOutputFormat(args: readonly string[]): OutputOptions {
  const at = args.indexOf('--format');
  const named = at < 0 ? args.find((each) => each.startsWith('--format='))?.slice(9) : args[at + 1];
  const format = (['json', 'github', 'sarif'] as const).find((each) => each === named);
  if (args.includes('--json')) return { json: true };
  return format === undefined ? {} : { format };
}

/** Makes plan fail if it cannot write its output, for example on a full disk. A closed pipe is not an error. */
export function handleOutputErrors(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    process.exitCode = 2;
    process.stderr.write(
      `plan: error[RUN003]: standard output cannot be written: ${getErrorMessage(error)}\n`,
    );
  });
  // If standard error itself fails, there is nowhere to report that.
  process.stderr.on('error', () => {});
}

/**
 * Lets signals stop plan when it runs as PID 1 in a container. The kernel sends PID 1 only the signals that it handles,
 * so this installs handlers.
 */
export function handleSignalsAsPid1(): void {
  if (process.pid === 1) cleanUpOnExit(() => {});
}
