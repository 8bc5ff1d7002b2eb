// `plan record` merges host logs into a timeline.

import { Command } from 'commander';
import { hasErrors } from '../diagnostics/diagnostic.ts';
import { reportCannotRun } from '../diagnostics/result.ts';
import { formatInputName, logInput, readInputTexts } from '../io/read.ts';
import { setHelp } from './help.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';

export function recordCommand(): Command {
  const command = new Command('record')
    .description("Merge the hosts' logs into a summary and a timeline.")
    .argument('<files...>', "plan-recovery/log from each host's data directory");
  return setHelp(addOutputOptions(command).action(runRecordCommand), {
    examples: {
      'plan record host-1.log host-2.log > timeline.md': 'write a timeline for the post-mortem',
    },
    exits: { 0: 'success', 1: 'a log could not be parsed', 2: 'could not run' },
  });
}

async function runRecordCommand(files: readonly string[], options: OutputOptions): Promise<void> {
  const [{ readRecord }, { formatTimeline, buildTimeline }] = await Promise.all([
    import('../record/read.ts'),
    import('../record/timeline.ts'),
  ]);
  const inputs = await readInputTexts(files, logInput);
  if (!inputs.ok) {
    await printReport(reportCannotRun(inputs.diagnostics), options);
    return;
  }
  const read = files.map((file, index) =>
    readRecord(inputs.texts[index] ?? '', formatInputName(file)),
  );
  const diagnostics = read.flatMap((each) => each.diagnostics);
  const failed = hasErrors(diagnostics);
  const result = failed ? null : buildTimeline(read.flatMap(({ entries }) => entries));
  if (
    (await printReport({ exit: failed ? 1 : 0, diagnostics, result }, options)) &&
    result !== null
  ) {
    print(formatTimeline(result));
  }
}
