// A progress line with elapsed time, shown only on a terminal.

import ora from 'ora';
import { canRewrite } from './terminal.ts';

export interface ProgressLine {
  readonly show: (doing: string) => void;
  readonly clear: () => void;
}

/** A line on standard error. It does nothing unless that is a terminal. */
export function progressLine(): ProgressLine {
  const began = performance.now();
  // The cursor and the keyboard are left alone, so that Ctrl-C ends plan at once, and ssh-keygen can ask for a passphrase.
  const spinner = ora({
    // On a terminal that reports no width, ora would erase lines without end.
    isSilent: !canRewrite(process.stderr) || process.stderr.columns === 0,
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
