// `plan explain` describes diagnostic codes and lists the steps of a plan.

import { existsSync } from 'node:fs';
import { Command } from 'commander';
import {
  type Code,
  codes,
  explainCode,
  findCodesByTitle,
  findSimilarCodes,
  isCode,
} from '../diagnostics/codes.ts';
import type { GuideRow } from '../emit/runbook/guide.ts';
import { setHelp } from './help.ts';
import {
  addOutputOptions,
  exitWithUsage,
  type OutputOptions,
  print,
  printReport,
} from './output.ts';

export function explainCommand(): Command {
  const command = new Command('explain')
    .description('Explain a diagnostic code, or list the steps of a plan.')
    .argument('[what]', 'a code such as INV034, a word from its title, a bundle or a plan.json');
  return setHelp(addOutputOptions(command).action(runExplainCommand), {
    examples: {
      'plan explain': 'list all codes',
      'plan explain INV034': 'explain this code',
      'plan explain recovery/plan.json':
        'list the steps of the eight recovery phases and their scripts',
    },
  });
}

async function runExplainCommand(
  what: string | undefined,
  options: OutputOptions,
  command: Command,
): Promise<void> {
  if (what === undefined) return printAllCodes(options);
  const explanation = explainCode(what);
  if (explanation !== null) {
    const code = what.toUpperCase();
    const result = isCode(code) ? { code, ...codes[code] } : null;
    if (await printReport({ exit: 0, diagnostics: [], result }, options)) print(explanation);
    return;
  }
  if (what === '-' || existsSync(what)) return printGuideSections(what, options);
  const [first, ...others] = findCodesByTitle(what);
  if (first !== undefined) return explainMatchingCodes(first, others, options);
  const similar = findSimilarCodes(what).map((code) => `\n  ${code} ${codes[code].title}`);
  const hint =
    similar.length === 0
      ? '"plan explain" lists all codes'
      : `did you mean one of these?${similar.join('')}`;
  exitWithUsage(command, `"${what}" is neither a diagnostic code nor a file; ${hint}`);
}

async function printAllCodes(options: OutputOptions): Promise<void> {
  const result = Object.keys(codes).filter(isCode).map(summarizeCode);
  if (await printReport({ exit: 0, diagnostics: [], result }, options)) print(formatCodes(result));
}

/**
 * Explains the diagnostic codes whose titles contain the user's search word. The JSON result describes the first match,
 * and lists every match in `matches`. The result thus has the same shape for one match as for several.
 */
async function explainMatchingCodes(
  first: Code,
  others: readonly Code[],
  options: OutputOptions,
): Promise<void> {
  const matches = [first, ...others].map(summarizeCode);
  const result = { code: first, ...codes[first], matches };
  if (!(await printReport({ exit: 0, diagnostics: [], result }, options))) return;
  print(others.length === 0 ? (explainCode(first) ?? '') : formatCodes(matches));
}

function summarizeCode(code: Code) {
  const { severity, title } = codes[code];
  return { code, severity, title };
}

function formatCodes(summaries: readonly ReturnType<typeof summarizeCode>[]): string {
  return summaries
    .map(({ code, severity, title }) => `${code.padEnd(8)} ${severity.padEnd(8)} ${title}\n`)
    .join('');
}

/** Prints each section of pgEdge's recovery guide, with the scripts that perform it for the given plan.json. */
async function printGuideSections(path: string, options: OutputOptions): Promise<void> {
  const [{ findPlan }, { readPlanFile }] = await Promise.all([
    import('../bundle/detect.ts'),
    import('../pipeline/compile.ts'),
  ]);
  const read = await readPlanFile(findPlan(path)?.file ?? path);
  if (!read.ok) {
    await printReport(read.report, options);
    return;
  }
  const [{ buildGuideRows }, { loadTemplates }] = await Promise.all([
    import('../emit/runbook/guide.ts'),
    import('../emit/templates.ts'),
  ]);
  const result = buildGuideRows(read.plan, loadTemplates());
  if (!(await printReport({ exit: 0, diagnostics: [], result }, options))) return;
  print(`${read.plan.name}: ${read.plan.quorum.words}\n`);
  for (const row of result) print(formatGuideSection(row));
  if (read.plan.recovery.host === null)
    print('\nAny server can be the recovery host. This list takes the first.\n');
}

function formatGuideSection({ guide, title, scripts, because }: GuideRow): string {
  const lines = [
    `\n${guide.padEnd(5)} ${title}`,
    ...scripts.map(({ path, options, when, host }) => {
      return `      ${[path, ...options].join(' ')} on ${host}${when === 'always' ? '' : ` (${when})`}`;
    }),
    ...because.map((reason) => `      skipped: ${reason}`),
  ];
  return `${lines.join('\n')}\n`;
}
