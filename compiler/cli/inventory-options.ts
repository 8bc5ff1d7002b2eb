// Options and argument parsers shared between commands.

import { Command, InvalidArgumentError } from 'commander';

export interface InventoryOptions {
  readonly lost?: readonly string[];
}

/** Creates a command that takes an inventory file and the option --lost. */
export function createInventoryCommand(name: string, description: string): Command {
  return new Command(name)
    .description(description)
    .argument('<inventory>', 'inventory file in JSON (see: plan schema)')
    .option(...lostOption);
}

export const lostOption = [
  '--lost <ids>',
  'comma-separated lost hosts or zones',
  parseLostIds,
] as const;

export const strictOption = ['--strict', 'treat warnings as errors'] as const;

export const toolsOption = [
  '--tools <directory>',
  'bundle etcd, etcdctl and etcdutl 3.6, and optionally jq and age, from this directory',
] as const;

/** Parses an option's comma-separated ids. If the option is repeated, the ids of all occurrences are combined. */
export function parseIdList(ids: string, before: readonly string[] = []): readonly string[] {
  const given = rejectOptionAsValue(ids)
    .split(',')
    .map((id) => id.trim());
  if (given.includes('')) throw new InvalidArgumentError('Expected a comma-separated list of ids.');
  return [...before, ...given];
}

/** Parses --lost. An empty value is accepted here, so that validation of the inventory can warn about it. */
function parseLostIds(ids: string, before: readonly string[] = []): readonly string[] {
  const given = ids.split(',').filter((id) => id.trim() !== '');
  return given.length === 0 ? [...before, ''] : parseIdList(given.join(), before);
}

/**
 * Parses an option that takes one value. Rejects a second occurrence, an empty value, and a value that looks like
 * another option.
 */
export function parseSingleValue(given: string, before?: string): string {
  if (before !== undefined)
    throw new InvalidArgumentError(`The option was already set to '${before}'.`);
  return rejectOptionAsValue(given);
}

/** Parses an output path. Rejects a leading "~", because some shells do not expand it after `--out=`. */
export function parseOutputPath(given: string, before?: string): string {
  const path = parseSingleValue(given, before);
  if (!path.startsWith('~')) return path;
  const home = path.startsWith('~/') ? ` or --out "$HOME${path.slice(1)}"` : '';
  throw new InvalidArgumentError(`The shell did not expand "~". Write: --out ${path}${home}`);
}

/**
 * Rejects an option's value that is empty or looks like another option. For example, with an empty $DIR, `--out $DIR
 * --strict` would write to a directory named --strict.
 */
function rejectOptionAsValue(given: string): string {
  if (given === '') throw new InvalidArgumentError('It is empty.');
  if (/^-./u.test(given)) {
    throw new InvalidArgumentError(`It looks like an option. For a file of this name: ./${given}`);
  }
  return given;
}
