// `plan compile` turns an inventory into a bundle.

import { type Command, Option } from 'commander';
import { addLintOptions, buildAndReportBundle, type CheckOptions } from './bundle-options.ts';
import { setHelp } from './help.ts';
import {
  createInventoryCommand,
  type InventoryOptions,
  parseSingleValue,
  strictOption,
  toolsOption,
} from './inventory-options.ts';
import { exitWithUsage } from './output.ts';

interface CompileOptions extends CheckOptions, InventoryOptions {
  readonly out?: string;
  readonly check?: string;
  readonly diff?: true;
  readonly tools?: string;
}

export function compileCommand(): Command {
  const command = createInventoryCommand(
    'compile',
    'Compile an inventory into recovery scripts and a runbook.',
  )
    .option(
      '--out <directory>',
      'output directory (default: the cluster name, next to the inventory)',
    )
    .addOption(
      new Option('--check <directory>', 'compare with this bundle instead of writing one')
        .conflicts('out')
        .argParser(parseSingleValue),
    )
    .option('--diff', 'with --check: show the differences as a unified diff')
    .option(...toolsOption)
    .option(...strictOption);
  return setHelp(addLintOptions(command).action(runCompileCommand), {
    examples: {
      'plan compile inventory.json': 'write a bundle to a directory next to the inventory',
      'plan compile inventory.json --lost host-2,host-3 --out recovery':
        'compile for the loss of two hosts',
      'plan compile inventory.json --check recovery --diff': 'check that recovery/ is up to date',
      'plan compile inventory.json --tools releases':
        'bundle the etcd tools, jq and age found in releases/',
    },
  });
}

async function runCompileCommand(
  inventory: string,
  options: CompileOptions,
  command: Command,
): Promise<void> {
  const { lost = [], strict = false, out, check, diff = false, tools = null } = options;
  if (diff && check === undefined) exitWithUsage(command, '--diff requires --check DIRECTORY');
  const directory = check ?? out;
  const destination =
    directory === undefined ? null : { directory, compareOnly: check !== undefined, diff };
  const { compileFile } = await import('../pipeline/compile.ts');
  const request = { lost, strict, destination, tools };
  await buildAndReportBundle(options, (checks) => compileFile(inventory, request, checks));
}
