// Lint options and result output shared by the commands that write a bundle.

import { dirname, join } from 'node:path';
import { type Command, Option } from 'commander';
import type { Replaced } from '../bundle/write.ts';
import type { Checks } from '../check/check.ts';
import { describeAbsentHosts } from '../cluster/hosts.ts';
import type { CompileResult } from '../pipeline/compile.ts';
import { pluralize } from '../text/pluralize.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { parseSingleValue } from './inventory-options.ts';
import { addOutputOptions, type OutputOptions, print, printReport } from './output.ts';
import { createProgressLine, type ProgressLine } from './progress.ts';

export interface CheckOptions extends OutputOptions {
  readonly shellcheck?: string;
  readonly requireShellcheck?: true;
  readonly lint: boolean;
  readonly strict?: true;
}

/** Adds the options for linting and for the output format to a command. */
export function addLintOptions(command: Command): Command {
  return addOutputOptions(command)
    .option('--shellcheck <path>', 'path to ShellCheck 0.8 or newer', parseSingleValue)
    .option('--require-shellcheck', 'fail if ShellCheck is unavailable')
    .addOption(
      new Option('--no-lint', 'skip bash -n and ShellCheck').conflicts([
        'shellcheck',
        'requireShellcheck',
      ]),
    );
}

function createLintSettings(options: CheckOptions, line: ProgressLine): Checks {
  return {
    enabled: options.lint,
    shellcheck: options.shellcheck ?? null,
    required: options.requireShellcheck === true || options.strict === true,
    progress: line.show,
    announce: (text) => {
      line.clear();
      process.stderr.write(`${text}\n`);
    },
  };
}

/** Builds a bundle while showing progress, then prints the result. */
export async function buildAndReportBundle(
  options: CheckOptions,
  make: (checks: Checks) => Promise<CompileResult>,
): Promise<void> {
  const outcome = await runWithProgressLine(options, make);
  const { result } = outcome;
  if ((await printReport(outcome, options)) && result !== null) print(formatBundleResult(result));
}

/** Calls the function `make`, and shows a progress line on the terminal while it runs. */
export async function runWithProgressLine<Made>(
  options: CheckOptions,
  make: (checks: Checks) => Promise<Made>,
): Promise<Made> {
  const line = createProgressLine();
  try {
    return await make(createLintSettings(options, line));
  } finally {
    line.clear();
  }
}

const stateLabels = {
  written: 'written',
  unchanged: 'unchanged',
  same: 'matches this inventory',
} as const;

/** Tells the user that a new bundle has replaced an old bundle, and where the old bundle is kept. */
function formatReplacedBundle(
  { manifest, keptAs }: Replaced,
  directory: string,
): readonly string[] {
  const old = join(dirname(directory), keptAs);
  return [
    `replaced the bundle sha256:${manifest.slice(0, 12)}…; if a recovery has begun with it, continue with the old one, which is now ${old}`,
    `see what changed: plan diff ${quoteShellWord(old)} ${quoteShellWord(directory)}`,
  ];
}

export function formatBundleResult(result: NonNullable<CompileResult['result']>): string {
  const { directory, files, scripts, plans } = result;
  const hosts = plans.map((plan) => plan.recoveryHost).join(', ');
  const lines = plans
    .slice(0, 1)
    .flatMap(({ quorum, because }) => [
      quorum,
      plans.length > 1 ? `possible recovery hosts: ${hosts}` : `recovery host ${hosts}: ${because}`,
    ]);
  lines.push(
    `${directory}: ${pluralize(scripts, 'recovery script')}, ${pluralize(files, 'file')}, ${stateLabels[result.state]}${describeAbsentHosts(result.absent)}`,
  );
  if (result.replaced !== null) lines.push(...formatReplacedBundle(result.replaced, directory));
  lines.push(
    ...result.tools.map(({ architecture, name, version, ran }) => {
      const from = ran ? '' : ' (read from the binary, which was not run)';
      return `tools/${architecture}/${name}: ${version}${from}`;
    }),
  );
  if (result.state !== 'same') {
    lines.push(
      result.linted && result.lint.found
        ? `linted with ShellCheck ${result.lint.version} (${result.lint.from}): generated sections only`
        : `NOT LINTED: ${result.lint.found ? 'not requested' : result.lint.because}`,
      ...(result.lint.unchecked === undefined ? [] : [result.lint.unchecked]),
      `read ${join(directory, 'README.md')}`,
    );
  }
  lines.push(`SHA256SUMS sha256:${result.manifest} (keep a copy outside the bundle)`);
  return `${lines.join('\n')}\n`;
}
