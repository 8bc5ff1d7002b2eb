// The compile pipeline, from an inventory or plan to a bundle on disk.

import { dirname, join } from 'node:path';
import { type DeliveredBundle, type Destination, deliverBundle } from '../bundle/deliver.ts';
import { findPlan, inferCompileOptions } from '../bundle/detect.ts';
import { exists } from '../bundle/tree.ts';
import type { Checks } from '../check/check.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import {
  failOnWarningsIfStrict,
  type Report,
  type Result,
  reportCannotRun,
  reportProblems,
} from '../diagnostics/result.ts';
import { loadTemplates } from '../emit/templates.ts';
import { checkOffHostCopy } from '../inventory/off-host.ts';
import { parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { bundleInput, formatInputName, readInputText } from '../io/read.ts';
import { selectBackupTargets } from '../plan/backup-targets.ts';
import { buildPlan } from '../plan/build.ts';
import type { Plan } from '../plan/ir.ts';
import { getScriptPath } from '../plan/jobs.ts';
import { listRecoveryHosts } from '../plan/steps.ts';
import {
  type FoundTool,
  findToolsListedInPlan,
  type Inspected,
  inspectTools,
  readToolFiles,
  toPlanToolEntries,
} from '../tools/inspect.ts';
import { addToolFiles, emitBundle } from './assemble.ts';

export type CompileResult = Report<
  DeliveredBundle & {
    /** A summary of the recovery for each possible recovery host. */
    readonly plans: readonly PlanSummary[];
    /** The tools in the bundle. A tool's field `ran` is true if plan executed the tool to find its version. */
    readonly tools: readonly ToolSummary[];
  }
>;

type ToolSummary = Pick<FoundTool, 'name' | 'architecture' | 'version' | 'sha256' | 'ran'>;

interface PlanSummary {
  readonly name: string;
  readonly recoveryHost: string;
  readonly because: string;
  readonly quorum: string;
  readonly first: string;
}

export interface CompileRequest {
  /** The ids from `--lost`. With --check, they default to the lost hosts that the existing bundle was compiled for. */
  readonly lost: readonly string[];
  /** Warnings count as errors. */
  readonly strict: boolean;
  /** Where to write the bundle. If null, it goes next to the inventory, in a directory named after the cluster. */
  readonly destination: Destination | null;
  /** The directory given with `--tools`, or null if there is none. */
  readonly tools?: string | null;
}

export async function compileFile(
  file: string,
  request: CompileRequest,
  checks: Checks,
): Promise<CompileResult> {
  const input = await readInputText(file);
  if (!input.ok) return reportCannotRun(input.diagnostics);
  return compileText(input.text, formatInputName(file), request, checks);
}

/**
 * Compiles an inventory's text into a bundle. Writes the bundle or, with --check, compares it with the existing one.
 * The argument `file` is the inventory's path, for diagnostics and for the default output directory.
 */
export async function compileText(
  text: string,
  file: string,
  request: CompileRequest,
  checks: Checks,
): Promise<CompileResult> {
  const sources = new Map([[file, text]]);

  const parsed = failOnWarningsIfStrict(
    parseInventory(text, file, getLostHosts(request)),
    request.strict,
  );
  if (!parsed.ok) return { ...reportProblems(parsed.diagnostics), sources };

  const inspected = failOnWarningsIfStrict(await findTools(request, checks), request.strict);
  const warnings = [...parsed.diagnostics, ...inspected.diagnostics];
  if (!inspected.ok) return { ...reportProblems(warnings), sources };

  const plan = buildPlan(parsed.inventory, toPlanToolEntries(inspected.tools));
  const files = addToolFiles(
    emitBundle(plan, text, loadTemplates()),
    readToolFiles(inspected.tools),
  );

  const destination = request.destination ?? getDefaultDestination(file, parsed.inventory);
  const delivery = await deliverBundle(files, destination, checks);
  const notes = shouldPrintDesignAdvice(plan, destination) ? checkOffHostCopy(parsed, file) : [];
  const report = summarizeWrittenBundle(delivery, plan, inspected.tools);
  return { ...report, diagnostics: [...warnings, ...notes, ...report.diagnostics], sources };
}

/**
 * Returns the lost hosts. For --check without --lost, uses the lost hosts that the existing bundle was compiled for.
 */
function getLostHosts({ lost, destination }: CompileRequest): readonly string[] {
  if (lost.length > 0 || !destination?.compareOnly) return lost;
  return inferCompileOptions(destination.directory).lost;
}

/**
 * Finds the binaries, such as etcd, to add to the bundle. For --check without --tools, uses the existing bundle's list
 * of tools.
 */
async function findTools(
  { tools = null, destination }: CompileRequest,
  checks: Checks,
): Promise<Inspected> {
  if (tools !== null) {
    checks.progress('Checking the tools');
    return inspectTools(tools);
  }
  if (!destination?.compareOnly) return { ok: true, tools: [], diagnostics: [] };
  const { directory } = destination;
  return findToolsListedInPlan(directory, inferCompileOptions(directory).tools ?? []);
}

function getDefaultDestination(file: string, { cluster }: Inventory): Destination {
  return { directory: join(dirname(file), cluster), compareOnly: false };
}

/**
 * Whether to print advice on the cluster's design. Such advice would distract during an incident. It is also left out
 * with --check, which should print nothing if all is well.
 */
function shouldPrintDesignAdvice({ quorum }: Plan, { compareOnly }: Destination): boolean {
  return !compareOnly && quorum.verdict !== 'lost';
}

/** Regenerates a bundle from its plan.json. */
export async function emitFromPlan(
  file: string,
  destination: Destination,
  checks: Checks,
): Promise<CompileResult> {
  const read = await readPlanFile(file);
  if (!read.ok) return read.report;
  const { plan } = read;

  const inventory = await readInventoryOfPlan(plan, file);
  if (!inventory.ok) return inventory.report;

  const inspected = findToolsListedInPlan(dirname(file), plan.tools ?? []);
  if (!inspected.ok) return reportCannotRun(inspected.diagnostics);

  const emitted = emitBundle(plan, inventory.text, loadTemplates());
  const files = addToolFiles(emitted, readToolFiles(inspected.tools));
  const delivery = await deliverBundle(files, destination, checks);
  const report = summarizeWrittenBundle(delivery, plan, inspected.tools);
  return {
    ...report,
    diagnostics: [...warnOfDisabledOffHostCopies(plan, file), ...report.diagnostics],
  };
}

function warnOfDisabledOffHostCopies({ cluster }: Plan, file: string): readonly Diagnostic[] {
  const { withheld } = selectBackupTargets(cluster.before);
  if (withheld === null) return [];
  return [
    createDiagnostic('PLAN009', formatInputName(file), {
      what: withheld.what,
      why: 'The scripts recover as usual, and take local backups, but each backup ends with an error.',
      remedy: `To send the copies, ${withheld.remedy}.`,
    }),
  ];
}

/** The result of reading a file. A failure includes the exit status: 2 for an unreadable file, 1 for an invalid one. */
type FileResult<Success> = Result<Success, { report: Report<never> }>;

export async function readPlanFile(file: string): Promise<FileResult<{ plan: Plan }>> {
  const inside = findPlan(file);
  if (inside !== null)
    return {
      ok: false,
      report: reportCannotRun([describeDirectoryGivenAsPlan(file, inside.file)]),
    };
  const input = await readInputText(file, bundleInput);
  if (!input.ok) return { ok: false, report: reportCannotRun(input.diagnostics) };
  // Imported lazily, because the plan's schema is slow to load, and compiling an inventory does not need it.
  const { readPlan } = await import('../plan/read.ts');
  const read = readPlan(input.text, formatInputName(file));
  return read.ok ? read : { ok: false, report: reportProblems(read.diagnostics) };
}

/** Reads the inventory.json next to a plan.json. `text` is null if that file does not exist. */
async function readInventoryOfPlan(
  plan: Plan,
  planFile: string,
): Promise<FileResult<{ text: string | null }>> {
  const file = join(dirname(planFile), 'inventory.json');
  if (!exists(file)) return { ok: true, text: null };
  const input = await readInputText(file);
  if (!input.ok) return { ok: false, report: reportCannotRun(input.diagnostics) };
  const { isCompiledFrom } = await import('../plan/source.ts');
  if (isCompiledFrom(plan, input.text, file)) return input;
  return { ok: false, report: reportProblems([describeMismatchedInventory(file, planFile)]) };
}

function describeDirectoryGivenAsPlan(directory: string, plan: string): Diagnostic {
  return createDiagnostic('BUN001', directory, {
    what: `${directory} cannot be read: it is a directory`,
    why: 'The command needs a plan.json file.',
    remedy: `Specify a file in it: ${plan}.`,
  });
}

function describeMismatchedInventory(file: string, plan: string): Diagnostic {
  return createDiagnostic('PLAN008', file, {
    what: `${plan} was not compiled from this inventory`,
    why: "The bundle's inventory would not match its scripts.",
    remedy: 'Copy both files from one bundle, or compile the inventory: plan compile.',
  });
}

function summarizeWrittenBundle(
  { result, ...report }: Report<DeliveredBundle>,
  plan: Plan,
  tools: readonly FoundTool[],
): CompileResult {
  if (result === null) return { ...report, result };
  const summaries = {
    plans: listRecoveryHosts(plan).map((host) => summarizeRecovery(plan, host)),
    tools: tools.map(({ file, ...tool }) => tool),
  };
  return { ...report, result: { ...result, ...summaries } };
}

function summarizeRecovery({ cluster, recovery, quorum }: Plan, host: string): PlanSummary {
  return {
    name: `${cluster.name}-${host}`,
    recoveryHost: host,
    because: recovery.because,
    quorum: quorum.words,
    first: getScriptPath('prepare', host),
  };
}
