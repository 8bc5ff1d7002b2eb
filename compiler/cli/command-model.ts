// Extracts the command metadata that shell completion and the man page need.

import type { Command } from 'commander';
import { codes } from '../diagnostics/codes.ts';

/** How a shell completes a value. */
export type Completion =
  | { readonly kind: 'file' | 'directory' | 'none' }
  | { readonly kind: 'words' | 'words-or-file'; readonly words: readonly string[] };

export interface OptionModel {
  /** The option as --help shows it, such as `--out <directory>`. */
  readonly flags: string;
  /** The option's short form, such as `-h`, or null if it has none. */
  readonly short: string | null;
  readonly long: string;
  readonly description: string;
  /** How to complete the option's value, or null if the option takes no value. */
  readonly value: Completion | null;
}

interface ArgumentModel {
  readonly name: string;
  readonly description: string;
  readonly variadic: boolean;
  readonly value: Completion;
}

export interface CommandModel {
  readonly name: string;
  readonly description: string;
  /** The usage line as --help shows it, such as `plan compile [options] <inventory>`. */
  readonly usage: string;
  readonly arguments: readonly ArgumentModel[];
  readonly options: readonly OptionModel[];
  readonly definition: Command;
}

export interface ProgramModel {
  readonly plan: CommandModel;
  readonly commands: readonly CommandModel[];
}

/** How the shell completes each kind of value. The key is the value's name in --help, as in `<directory>`. */
const values: Readonly<Record<string, Completion>> = {
  inventory: { kind: 'file' },
  plan: { kind: 'file' },
  bundle: { kind: 'file' },
  sha: { kind: 'none' },
  file: { kind: 'file' },
  files: { kind: 'file' },
  path: { kind: 'file' },
  directory: { kind: 'directory' },
  old: { kind: 'file' },
  new: { kind: 'file' },
  what: { kind: 'words-or-file', words: Object.keys(codes) },
  ids: { kind: 'none' },
  name: { kind: 'none' },
  url: { kind: 'none' },
};

/**
 * Collects each command's options and arguments, for shell completion and the man page. Throws if the table `values`
 * does not say how to complete one of their values.
 */
export function buildCommandModel(program: Command): ProgramModel {
  return { plan: describeCommand(program), commands: program.commands.map(describeCommand) };
}

function describeCommand(command: Command): CommandModel {
  const help = command.createHelp();
  return {
    name: command.name(),
    description: command.description(),
    usage: help.commandUsage(command),
    arguments: command.registeredArguments.map((argument) => {
      const value = getValueCompletion(argument.name(), argument.argChoices);
      const { variadic } = argument;
      return {
        name: argument.name(),
        description: help.argumentDescription(argument),
        variadic,
        value,
      };
    }),
    options: help.visibleOptions(command).map((option) => ({
      flags: option.flags,
      short: option.short ?? null,
      long: option.long ?? '',
      description: help.optionDescription(option),
      value:
        option.required || option.optional
          ? getValueCompletion(/[<[]([a-z]+)/u.exec(option.flags)?.[1] ?? '', option.argChoices)
          : null,
    })),
    definition: command,
  };
}

function getValueCompletion(name: string, choices: readonly string[] | undefined): Completion {
  if (choices !== undefined) return { kind: 'words', words: choices };
  const value = values[name];
  if (value === undefined) throw new Error(`no shell completion is defined for <${name}>`);
  return value;
}
