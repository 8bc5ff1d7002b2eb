// Prints results and diagnostics in the requested format.

import { type Command, Option } from 'commander';
import { type Diagnostic, limitDiagnostics } from '../diagnostics/diagnostic.ts';
import type { Report } from '../diagnostics/result.ts';
import { escapeInvisible } from '../text/characters.ts';
import { maskUrlPasswords } from '../text/passwords.ts';
import { pluralize } from '../text/pluralize.ts';
import { shouldUseColour } from './terminal.ts';

const formats = ['text', 'json', 'github', 'sarif'] as const;

export interface OutputOptions {
  readonly format?: (typeof formats)[number];
  readonly json?: true;
}

/** Adds the options --format and --json to a command. */
export function addOutputOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--format <format>', 'output format (default: text)').choices([...formats]),
    )
    .addOption(new Option('--json', 'same as --format json').conflicts('format'));
}

/** The maximum number of diagnostics printed in any format. */
const maxDiagnostics = 50;

/** The version of the JSON output format. Within one version, fields may be added, but never changed or removed. */
const reportFormat = 'report/1';

/**
 * Writes to standard output. On a terminal, control characters are escaped, because the text may come from untrusted
 * files. Passwords in URLs are always masked, because an old plan.json may contain one, and the output may be logged.
 */
export function print(given: string): void {
  const text = maskUrlPasswords(given);
  process.stdout.write(
    process.stdout.isTTY ? text.split('\n').map(escapeInvisible).join('\n') : text,
  );
}

/**
 * Sets the exit status and prints the diagnostics. Returns true if the caller should print the
 * result as text.
 */
export async function printReport(
  found: Report<unknown>,
  options: OutputOptions,
): Promise<boolean> {
  const { exit, result, diff } = found;
  process.exitCode = exit;
  const diagnostics = limitDiagnostics(found.diagnostics, maxDiagnostics);
  const more = found.diagnostics.length - diagnostics.length;
  const format = options.json ? 'json' : (options.format ?? 'text');
  if (format === 'json') {
    const form = {
      ...{ format: reportFormat, ok: exit === 0, diagnostics },
      ...(more > 0 ? { more } : {}),
      ...(diff === undefined ? {} : { diff }),
      result,
    };
    print(`${JSON.stringify(form, null, 2)}\n`);
    return false;
  }
  if (format === 'sarif') {
    const { buildSarifLog } = await import('./sarif.ts');
    print(`${JSON.stringify(buildSarifLog(diagnostics), null, 2)}\n`);
    return false;
  }
  if (format === 'github') {
    const { formatGithubAnnotations } = await import('./github.ts');
    print(formatGithubAnnotations(diagnostics));
  } else {
    await printDiagnostics(found, diagnostics);
  }
  if (diff !== undefined) print(diff);
  return result !== null;
}

/** Reports a usage error and exits with status 2. */
export function exitWithUsage(command: Command, words: string): never {
  return command.error(`error: ${words}`);
}

async function printDiagnostics(
  { diagnostics: all, sources }: Report<unknown>,
  diagnostics: readonly Diagnostic[],
): Promise<void> {
  const [first] = diagnostics;
  if (first === undefined) return;
  const { formatDiagnostics } = await import('../diagnostics/format.ts');
  const form = {
    colour: shouldUseColour(process.stderr),
    ...(sources === undefined ? {} : { sources }),
  };
  const many = (severity: Diagnostic['severity']) =>
    all.filter((each) => each.severity === severity).length;
  const notes = many('note');
  const total = [
    ...[pluralize(many('error'), 'error'), pluralize(many('warning'), 'warning')],
    ...(notes > 0 ? [pluralize(notes, 'note')] : []),
  ].join(', ');
  const left = all.length - diagnostics.length;
  const more = left === 0 ? '' : `... and ${left} more\n`;
  const { code } = diagnostics.find(({ severity }) => severity === 'error') ?? first;
  process.stderr.write(
    `${formatDiagnostics(diagnostics, form)}${more}${total}. Run "plan explain ${code}" for details.\n`,
  );
}
