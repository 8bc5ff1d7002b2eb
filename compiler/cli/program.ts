// Assembles the commands of `plan`. To add a command, write a file for it, and list it in `commandGroups`.

import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { packageRoot } from '../package/root.ts';
import { getVersion } from '../package/version.ts';
import { chooseCommand } from './choose.ts';
import { compileCommand } from './compile.ts';
import { completionCommand } from './completion.ts';
import { diffCommand } from './diff.ts';
import { drillCommand } from './drill.ts';
import { emitCommand } from './emit.ts';
import { explainCommand } from './explain.ts';
import { bold, setHelp } from './help.ts';
import { initCommand } from './init.ts';
import { parseOutputPath, parseSingleValue } from './inventory-options.ts';
import { manCommand } from './man.ts';
import { exitWithUsage } from './output.ts';
import { packCommand } from './pack.ts';
import { quorumCommand } from './quorum.ts';
import { recordCommand } from './record.ts';
import { reviewCommand } from './review.ts';
import { schemaCommand } from './schema.ts';
import { validateCommand } from './validate.ts';
import { verifyCommand } from './verify.ts';

/** The commands, grouped as in --help. Each command imports its implementation only when it runs. */
const commandGroups = {
  'Create a bundle:': [initCommand, validateCommand, compileCommand, emitCommand],
  'Review and distribute it:': [
    reviewCommand,
    diffCommand,
    drillCommand,
    packCommand,
    verifyCommand,
  ],
  'During and after an incident:': [quorumCommand, chooseCommand, recordCommand],
  'Reference:': [explainCommand, schemaCommand, completionCommand, manCommand],
};

/** Creates the command-line parser for `plan`. The parser throws a CommanderError instead of exiting. */
export function createProgram(): Command {
  const plan = new Command('plan')
    .description('Compiles the inventory of a pgEdge Control Plane cluster into recovery scripts.')
    .version(getVersion())
    .exitOverride()
    .showHelpAfterError('See: plan --help')
    .configureHelp({ showGlobalOptions: true, styleTitle: bold });
  const commands = Object.entries(commandGroups).flatMap(([heading, factories]) =>
    factories.map((create) => create().helpGroup(heading)),
  );
  for (const command of commands) {
    command.copyInheritedSettings(plan);
    for (const option of command.options) {
      if (option.long === '--out') option.argParser(parseOutputPath);
      else if (option.required && option.parseArg === undefined) option.argParser(parseSingleValue);
    }
    plan.addCommand(command.showHelpAfterError(`See: plan ${command.name()} --help`));
  }
  plan.commandsGroup('Reference:').helpCommand('help [command]', 'Show help for a command.');
  plan.hook('preAction', (_, command) => {
    if (command.args.includes('')) exitWithUsage(command, 'an argument is empty');
  });
  // End --help with the manual's path. That path depends on where plan is installed, so it must stay out of the man
  // page. So use addHelpText: the `remark` field of setHelp would appear in the man page too.
  const manual = fileURLToPath(new URL('templates/manual/README.md', packageRoot));
  return setHelp(plan, {
    examples: {
      'plan init --from http://host-1:3000': 'write inventory.json from a running cluster',
      'plan compile inventory.json': 'write the bundle of scripts',
      'plan compile --help': 'show the options of a command',
    },
  }).addHelpText('after', `\n${bold('Manual:')} ${manual}`);
}
