// `plan choose` picks the recovery host from triage reports and can compile its bundle.

import { Command } from 'commander';
import type { Choice } from '../pipeline/choose.ts';
import {
  addLintOptions,
  type CheckOptions,
  formatBundleResult,
  runWithProgressLine,
} from './bundle-options.ts';
import { setHelp } from './help.ts';
import {
  type InventoryOptions,
  lostOption,
  parseIdList,
  strictOption,
  toolsOption,
} from './inventory-options.ts';
import { exitWithUsage, print, printReport } from './output.ts';

interface ChooseOptions extends CheckOptions, InventoryOptions {
  readonly out?: string;
  readonly tools?: string;
  readonly without?: readonly string[];
}

export function chooseCommand(): Command {
  const command = new Command('choose')
    .description('Choose the recovery host from triage.sh reports.')
    .argument('<files...>', 'triage.sh --json reports, followed by the inventory')
    .option('--out <directory>', "compile the chosen host's bundle into this directory")
    .option(...lostOption)
    .option('--without <ids>', 'exclude hosts whose data is unreadable', parseIdList)
    .option(...toolsOption)
    .option(...strictOption);
  return setHelp(addLintOptions(command).action(runChooseCommand), {
    examples: {
      'plan choose evidence-*.json inventory.json': 'find the host with the highest etcd revision',
      'plan choose evidence-*.json inventory.json --lost host-3 --out recovery':
        'also compile a bundle that recovers on that host',
    },
    exits: { 0: 'a recovery host is recommended', 1: 'problems found', 2: 'could not run' },
    remark: 'Uses the same rules as triage.sh --compare.',
  });
}

async function runChooseCommand(
  files: readonly string[],
  options: ChooseOptions,
  command: Command,
): Promise<void> {
  const inventory = files.at(-1);
  const evidence = files.slice(0, -1);
  if (inventory === undefined || evidence.length === 0) {
    exitWithUsage(command, 'expected one or more triage reports, followed by the inventory');
  }
  const { lost = [], without = [], strict = false, out, tools = null } = options;
  const destination = out === undefined ? null : { directory: out, compareOnly: false };
  const request = { lost, without, strict, destination, tools, now: Date.now() / 1000 };
  const { chooseHostFromReports } = await import('../pipeline/choose.ts');
  const chosen = await runWithProgressLine(options, (checks) =>
    chooseHostFromReports(evidence, inventory, request, checks),
  );
  if ((await printReport(chosen, options)) && chosen.result !== null)
    print(formatRecoveryHostChoice(chosen.result));
}

/** Formats the chosen recovery host as text. Problems are left out, because they are printed as diagnostics. */
function formatRecoveryHostChoice({ comparison, bundle }: NonNullable<Choice['result']>): string {
  const lines = comparison.lines.filter(
    (line) => !comparison.problems.some((problem) => line.endsWith(problem)),
  );
  return `${lines.join('\n')}\n${bundle === null ? '' : formatBundleResult(bundle)}`;
}
