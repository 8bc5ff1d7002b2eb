// `plan man`: the manual page, made from the commander definitions.

import { Command } from 'commander';
import { setHelp } from './help.ts';
import { print } from './output.ts';

export function manCommand(): Command {
  const command = new Command('man').description('Print the manual page.');
  return setHelp(command.action(runManCommand), {
    examples: {
      'plan man | man -l -': 'read it',
      'plan man >/usr/local/share/man/man1/plan.1': 'install it, for "man plan"',
    },
  });
}

async function runManCommand(_: unknown, command: Command): Promise<void> {
  const [{ buildCommandModel }, { renderManPage }] = await Promise.all([
    import('./command-model.ts'),
    import('./manual.ts'),
  ]);
  print(renderManPage(buildCommandModel(command.parent ?? command)));
}
