// A progress line with elapsed time, shown only on a terminal.

import ora from 'ora';
import { canRedrawLine } from './terminal.ts';

export interface ProgressLine {
  readonly show: (doing: string) => void;
  readonly clear: () => void;
}

/** Creates a progress line on standard error. Nothing is shown unless standard error is a terminal. */
export function createProgressLine(): ProgressLine {
  const began = performance.now();
  // Do not let the spinner hide the cursor or capture the keyboard. Ctrl-C must end plan at once, and ssh-keygen must
  // be able to ask for a passphrase.
  const spinner = ora({
    // Show nothing on a terminal that reports a width of 0, because ora would erase lines forever.
    isSilent: !canRedrawLine(process.stderr) || process.stderr.columns === 0,
    isEnabled: true,
    hideCursor: false,
    discardStdin: false,
    color: false,
    spinner: { frames: [''], interval: 1000 },
    suffixText: () => `(${Math.floor((performance.now() - began) / 1000)} s)`,
  });
  return {
    show: (doing) => void spinner.stop().start(doing),
    clear: () => void spinner.stop(),
  };
}
