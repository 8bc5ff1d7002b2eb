// `plan drill` lets the user practise a recovery on a simulated copy of their cluster.

import { Command, Option } from 'commander';
import type { DrillOptions } from '../drill/drill.ts';
import { setHelp } from './help.ts';
import { parseIdList, parseOutputPath } from './inventory-options.ts';
import { exitWithUsage, print, printReport } from './output.ts';

export function drillCommand(): Command {
  const command = new Command('drill')
    .description('Practise a recovery on a simulation of your cluster.')
    .argument('<path>', 'inventory file or bundle directory')
    .addOption(
      new Option(
        '--situation <name>',
        'what to practise: lost hosts that return, are destroyed, or some of each, restoring a backup, or a network partition',
      )
        .choices(['return', 'destroyed', 'mixed', 'backup', 'partition'])
        .default('return'),
    )
    .option('--lost <ids>', 'comma-separated hosts or zones to lose', parseIdList)
    .option(
      '--logs <directory>',
      "save the hosts' logs in this directory, for plan record",
      parseOutputPath,
    )
    .option('--play', 'let a scripted operator run the recovery, and print the transcript')
    .option('--remote', 'with --play: recover with remote.sh, instead of logging in to each host');
  return setHelp(command.action(runDrillCommand), {
    examples: {
      'plan drill inventory.json': 'get a shell on a simulated survivor',
      'plan drill inventory.json --situation destroyed': 'practise replacing hosts',
      'plan drill inventory.json --situation partition':
        'practise choosing between diverged instances',
      'plan drill inventory.json --lost frankfurt --logs drill-logs':
        'practise the loss of a zone, and keep the logs',
      'plan drill recovery --play': 'watch the scripts of a reviewed bundle run',
    },
    exits: { 0: 'recovered safely', 1: 'not recovered, or not safely', 2: 'could not run' },
    remark:
      'It needs Linux. It cannot reach the network, services or data of this computer, and leaves nothing behind but the logs that you ask for.',
  });
}

async function runDrillCommand(
  path: string,
  options: DrillOptions,
  command: Command,
): Promise<void> {
  if (!options.play && !process.stdin.isTTY)
    exitWithUsage(command, 'a drill needs a terminal, or --play');
  if (options.remote && !options.play) exitWithUsage(command, '--remote goes only with --play');
  const { runDrill } = await import('../drill/drill.ts');
  await printReport(await runDrill(path, options, print), {});
}
