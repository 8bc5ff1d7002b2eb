// `plan validate` checks an inventory without writing anything.

import type { Command } from 'commander';
import { pluralize } from '../text/pluralize.ts';
import { setHelp } from './help.ts';
import {
  createInventoryCommand,
  type InventoryOptions,
  strictOption,
} from './inventory-options.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';

interface ValidateOptions extends OutputOptions, InventoryOptions {
  readonly strict?: true;
}

export function validateCommand(): Command {
  const command = createInventoryCommand('validate', 'Check an inventory without compiling it.');
  return setHelp(addOutputOptions(command.option(...strictOption)).action(runValidateCommand), {
    examples: {
      'plan validate inventory.json': 'report all problems at once',
      'plan validate inventory.json --strict --format github':
        'annotate problems in GitHub Actions',
    },
  });
}

async function runValidateCommand(file: string, options: ValidateOptions): Promise<void> {
  const { validateInventoryFile } = await import('../pipeline/validate.ts');
  const found = await validateInventoryFile(file, options.lost ?? [], options.strict === true);
  if (!(await printReport(found, options)) || found.result === null) return;
  const { file: name, cluster, servers, clients, quorum } = found.result;
  const hosts = `${pluralize(servers, 'server host')}, ${pluralize(clients, 'client host')}`;
  print(`${name}: valid; cluster ${cluster}, ${hosts}\n${quorum}\n`);
}
