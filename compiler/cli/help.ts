// Adds examples and exit statuses to command help.

import type { Command } from 'commander';

/** The examples, exit statuses and closing remark that `--help` and the man page show for a command. */
export interface Help {
  /** Maps each example command line to its description. */
  readonly examples: Readonly<Record<string, string>>;
  /** Overrides the default meanings of the exit statuses. */
  readonly exits?: Exits;
  readonly remark?: string;
}

interface Exits {
  readonly 0: string;
  readonly 1: string;
  readonly 2: string;
}

const defaultExits: Exits = { 0: 'success', 1: 'problems found', 2: 'could not run' };
const described = new WeakMap<Command, Required<Help>>();

/** Adds examples and exit statuses to the help of a command. Returns the command. */
export function setHelp(command: Command, help: Help): Command {
  const complete = { exits: defaultExits, remark: '', ...help };
  described.set(command, complete);
  return command.addHelpText('after', () => formatHelpFooter(complete));
}

export function getHelp(command: Command): Required<Help> {
  return described.get(command) ?? { examples: {}, exits: defaultExits, remark: '' };
}

export function formatExitStatuses({ exits }: Required<Help>): string {
  return `${Object.entries(exits)
    .map(([status, words]) => `${status} ${words}`)
    .join('; ')}.`;
}

/** Makes text bold in --help. Commander removes the escape codes when colour is disabled. */
export function bold(text: string): string {
  return `\u001b[1m${text}\u001b[22m`;
}

function formatHelpFooter(help: Required<Help>): string {
  const examples = Object.entries(help.examples);
  return [
    '',
    bold(examples.length === 1 ? 'Example:' : 'Examples:'),
    ...examples.flatMap(([line, words]) => [`  ${line}`, `      ${words}`]),
    '',
    bold('Exit status:'),
    ...Object.entries(help.exits).map(([status, meaning]) => `  ${status}  ${meaning}`),
    ...(help.remark === '' ? [] : ['', help.remark]),
  ].join('\n');
}
