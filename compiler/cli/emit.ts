// `plan emit` regenerates a bundle from its plan.json.

import { Command } from 'commander';
import { addLintOptions, buildAndReportBundle, type CheckOptions } from './bundle-options.ts';
import { setHelp } from './help.ts';

interface EmitOptions extends CheckOptions {
  readonly out: string;
}

export function emitCommand(): Command {
  const command = new Command('emit')
    .description('Regenerate a bundle from its plan.json.')
    .argument('<plan>', 'plan.json of a bundle')
    .requiredOption('--out <directory>', 'write the bundle to this directory');
  return setHelp(addLintOptions(command).action(runEmitCommand), {
    examples: { 'plan emit recovery/plan.json --out again': 'write the same bundle to again/' },
  });
}

async function runEmitCommand(file: string, options: EmitOptions): Promise<void> {
  const { emitFromPlan } = await import('../pipeline/compile.ts');
  const destination = { directory: options.out, compareOnly: false };
  await buildAndReportBundle(options, (checks) => emitFromPlan(file, destination, checks));
}
