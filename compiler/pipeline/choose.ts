// Chooses the recovery host from triage reports and optionally compiles its bundle.

import { applyEdits, modify } from 'jsonc-parser';
import type { Checks } from '../check/check.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { type Report, reportCannotRun, reportProblems } from '../diagnostics/result.ts';
import { loadTemplates } from '../emit/templates.ts';
import { type Comparison, compareTriageReports, type EvidenceFile } from '../evidence/compare.ts';
import { parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { readInputTexts } from '../io/read.ts';
import { type CompileRequest, type CompileResult, compileText } from './compile.ts';

export interface ChooseRequest extends CompileRequest {
  /** Ids of hosts whose data cannot be read. */
  readonly without: readonly string[];
  /** The current time, in seconds since the epoch. */
  readonly now: number;
}

/** The result of `plan choose`. `bundle` is null unless --out was given and a bundle was compiled. */
export type Choice = Report<{
  readonly comparison: Comparison;
  readonly bundle: CompileResult['result'];
}>;

/** Compares the triage reports and, if a destination is given, compiles a bundle for the chosen recovery host. */
export async function chooseHostFromReports(
  files: readonly string[],
  file: string,
  request: ChooseRequest,
  checks: Checks,
): Promise<Choice> {
  const inputs = await readInputTexts([...files, file]);
  if (!inputs.ok) return reportCannotRun(inputs.diagnostics);
  const { texts } = inputs;
  const inventoryText = String(texts.at(-1));
  // Ignore INV058 (unencrypted off-host backups), because choosing a host sends no backup anywhere. Compiling a bundle
  // afterwards still checks for that error.
  const parsed = parseInventory(inventoryText, file, request.lost, new Set(['INV058'] as const));
  if (!parsed.ok) {
    const sources = new Map([[file, inventoryText]]);
    return { ...reportProblems(parsed.diagnostics), sources };
  }
  const evidence = files.map((name, index) => ({ file: name, text: String(texts[index]) }));
  const comparison = await compareTriageReports({
    files: evidence,
    without: request.without,
    now: request.now,
    program: loadTemplates().compare,
  });
  const found = listTriageReportProblems(comparison, evidence, parsed.inventory, file);
  const named = parsed.inventory.recovery.host;
  const { host } = comparison;
  if (found.length > 0 || host === null) {
    return { exit: 1, diagnostics: found, result: { comparison, bundle: null } };
  }
  const warnings =
    named === null || named === host ? [] : [warnOfOverriddenHost(file, named, host)];
  if (request.destination === null) {
    return { exit: 0, diagnostics: warnings, result: { comparison, bundle: null } };
  }
  const text = writeChoiceIntoInventory(inventoryText, comparison);
  const compiled = await compileText(text, file, request, checks);
  return {
    ...compiled,
    diagnostics: [...warnings, ...compiled.diagnostics],
    result: { comparison, bundle: compiled.result },
  };
}

/** Lists the errors that prevent choosing a recovery host, such as triage reports from a different cluster. */
function listTriageReportProblems(
  comparison: Comparison,
  evidence: readonly EvidenceFile[],
  inventory: Inventory,
  file: string,
): readonly Diagnostic[] {
  const [first] = evidence;
  const at = first?.file ?? file;
  const contradictions = comparison.problems.map((what) =>
    createDiagnostic('EVD001', at, {
      what,
      why: 'A host missing from the comparison may have newer writes, which would be lost.',
      remedy: 'Resolve the problem, then rerun plan choose with all reports.',
    }),
  );
  if (contradictions.length > 0) return contradictions;
  const clusters = new Set(evidence.map(({ text }) => String(JSON.parse(text).cluster)));
  const strange = [...clusters].find((cluster) => cluster !== inventory.cluster);
  const server = inventory.hosts.find(
    ({ id, mode }) => id === comparison.host && mode === 'server',
  );
  if (strange === undefined && server !== undefined) return [];
  return [
    createDiagnostic('EVD002', file, {
      what:
        strange === undefined
          ? `${comparison.host} has the highest revision but is not a server host in the inventory`
          : `the reports are from cluster ${strange}, but the inventory describes ${inventory.cluster}`,
      why: 'The bundle would not match the cluster.',
      remedy: 'Use the inventory that triage.sh was compiled from.',
    }),
  ];
}

function warnOfOverriddenHost(file: string, named: string, host: string): Diagnostic {
  return createDiagnostic('EVD003', file, {
    what: `recovery.host is ${named}, but the comparison recommends ${host}`,
    why: `Recovering on ${named} would lose any writes that only ${host} has.`,
    remedy: `The bundle is for ${host}. If ${named} must be used, run plan compile instead.`,
  });
}

/** Writes the chosen recovery host and any backup into the inventory's text, preserving comments and formatting. */
function writeChoiceIntoInventory(text: string, { host, because, snapshot }: Comparison): string {
  const values: readonly (readonly [readonly string[], unknown])[] = [
    [['recovery', 'host'], host],
    [['recovery', 'because'], because],
    ...(snapshot === null
      ? []
      : [
          [['recovery', 'snapshot', 'source'], 'freshest'] as const,
          [['recovery', 'snapshot', 'path'], snapshot.path] as const,
          [['recovery', 'snapshot', 'sha256'], null] as const,
        ]),
  ];
  const formattingOptions = { insertSpaces: true, tabSize: 2 };
  return values.reduce(
    (now, [path, value]) => applyEdits(now, modify(now, [...path], value, { formattingOptions })),
    text,
  );
}
