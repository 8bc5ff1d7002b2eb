// `plan diff` compares two bundles or plans.

import { Command } from 'commander';
import { listFailures, reportCannotRun } from '../diagnostics/result.ts';
import { setHelp } from './help.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';

export function diffCommand(): Command {
  const command = new Command('diff')
    .description('Show the differences between two bundles or plans.')
    .argument('<old>', 'bundle directory or plan.json')
    .argument('<new>', 'bundle directory or plan.json');
  return setHelp(addOutputOptions(command).action(runDiffCommand), {
    examples: {
      'plan diff recovery recovery-2':
        'show the changes to the inventory, their effects, and the changes to the scripts',
    },
    exits: { 0: 'same', 1: 'different', 2: 'could not run' },
  });
}

async function runDiffCommand(old: string, now: string, options: OutputOptions): Promise<void> {
  const [{ openDiffInput }, { diffBundles }, { formatDiff }, { formatSummary, summarizeDiff }] =
    await Promise.all([
      import('../review/diff-input.ts'),
      import('../review/diff.ts'),
      import('../review/format-diff.ts'),
      import('../review/diff-summary.ts'),
    ]);
  const [before, after] = [await openDiffInput(old), await openDiffInput(now)];
  if (!(before.ok && after.ok)) {
    await printReport(reportCannotRun(listFailures([before, after])), options);
    return;
  }
  const difference = diffBundles(before.input, after.input);
  const summary = difference.same ? null : summarizeDiff(before.input, after.input);
  const result = { summary, ...difference };
  if (await printReport({ exit: result.same ? 0 : 1, diagnostics: [], result }, options)) {
    print((summary === null ? '' : formatSummary(summary)) + formatDiff(result));
  }
}
