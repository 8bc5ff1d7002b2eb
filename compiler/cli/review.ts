// `plan review` lists the changes that a bundle's scripts make, and the code that a reviewer has to read.

import { Command } from 'commander';
import { setHelp } from './help.ts';
import { parseSingleValue } from './inventory-options.ts';
import {
  addOutputOptions,
  exitWithUsage,
  type OutputOptions,
  print,
  printReport,
} from './output.ts';

interface ReviewOptions extends OutputOptions {
  readonly known?: string;
  readonly digests?: true;
  readonly subject?: string;
  readonly usual?: true;
}

export function reviewCommand(): Command {
  const command = new Command('review')
    .description('Verify a bundle, and list its changes and the code to review.')
    .argument('<directory>', 'bundle directory')
    .option('--known <file>', 'list only code whose digest is not in this file', parseSingleValue)
    .option(
      '--digests',
      'print the digest of every script, shared function, other executable file, setting and host, for --known',
    )
    .option(
      '--subject <name>',
      'with --digests: only this module of shared functions, such as "base"; "scripts" selects everything else',
      parseSingleValue,
    )
    .option('--usual', 'only the changes and the code of the usual recovery');
  return setHelp(addOutputOptions(command).action(runReviewCommand), {
    examples: {
      'plan review recovery': 'show every change that its scripts can make',
      'plan review recovery --usual': 'show only what the usual recovery changes',
      'plan review recovery --digests >reviewed.txt': 'record what you have reviewed',
      'plan review recovery --digests --subject base >>reviewed.txt': 'record one module',
      'plan review recovery-2 --known reviewed.txt': 'list only what has changed since',
    },
    exits: {
      0: 'checksums match and nothing is new',
      1: 'new code or a checksum mismatch',
      2: 'could not run',
    },
    remark:
      '--known ignores documents such as the runbook. A changed setting or host is listed once, even if many scripts contain it.',
  });
}

async function runReviewCommand(
  directory: string,
  options: ReviewOptions,
  command: Command,
): Promise<void> {
  const { subject, usual, digests } = options;
  const known = options.known ?? null;
  if (subject !== undefined && !digests) exitWithUsage(command, '--subject needs --digests');
  if (usual && known !== null && !digests)
    exitWithUsage(command, '--known checks all of the code, so leave out --usual');
  const { formatDigests, formatReview, listModuleNames } = await import(
    '../review/format-review.ts'
  );
  const { reviewBundle } = await import('../review/review.ts');
  const reviewed = await reviewBundle(directory, known);
  const { diagnostics, result } = reviewed;
  if (subject !== undefined && result !== null && !listModuleNames(result).includes(subject)) {
    exitWithUsage(
      command,
      `${directory} has no such module; choose from: ${listModuleNames(result).join(', ')}`,
    );
  }
  if (!(await printReport(reviewed, options)) || result === null) return;
  if (!digests) print(formatReview(result, known, options));
  // Print no digests if a checksum does not match, so that a modified file cannot be recorded as reviewed.
  else if (diagnostics.length === 0) print(formatDigests(result, options));
}
