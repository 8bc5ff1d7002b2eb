// The compile pipeline, from an inventory or plan to a bundle on disk.

import { dirname, join } from 'node:path';
import { emitBundle, emitPlanBundle, withTools } from '../bundle/bundle.ts';
import { type DeliveredBundle, type Destination, deliverBundle } from '../bundle/deliver.ts';
import { findPlans, inferCompileOptions } from '../bundle/detect.ts';
import { exists } from '../bundle/tree.ts';
import type { Checks } from '../check/check.ts';
import { assessQuorum, listRecoveryCandidates } from '../cluster/quorum.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import {
  applyStrict,
  type Report,
  type Result,
  reportCannotRun,
  reportProblems,
} from '../diagnostics/result.ts';
import { loadTemplates } from '../emit/templates.ts';
import { checkOffHostCopy } from '../inventory/off-host.ts';
import { parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { inputName, planLimit, readInputText } from '../io/read.ts';
import { buildPlan } from '../plan/build.ts';
import { withDigest } from '../plan/digest.ts';
import type { Plan } from '../plan/ir.ts';
import {
  asPlanned,
  type FoundTool,
  findPlannedTools,
  type Inspected,
  inspectTools,
  toolFiles,
} from '../tools/inspect.ts';

export type CompileResult = Report<
  DeliveredBundle & {
    readonly plans: readonly PlanSummary[];
    /** The tools in the bundle. `ran`: it was run on this machine to find its version. */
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
  /** The ids from `--lost`. With --check they default to those of the existing bundle. */
  readonly lost: readonly string[];
  /** Warnings count as errors. */
  readonly strict: boolean;
  /** Null: a directory with the name of the cluster next to the inventory. */
  readonly destination: Destination | null;
  /** The directory of `--tools`. Null: the bundle has no tools. */
  readonly tools?: string | null;
}

export async function compileFile(
  file: string,
  request: CompileRequest,
  checks: Checks,
): Promise<CompileResult> {
  const input = await readInputText(file);
  if (!input.ok) return reportCannotRun(input.diagnostics);
  return compileText(input.text, inputName(file), request, checks);
}

/** Parses the inventory, plans, emits and delivers. `file` is the name used in diagnostics. */
export async function compileText(
  text: string,
  file: string,
  request: CompileRequest,
  checks: Checks,
): Promise<CompileResult> {
  const sources = new Map([[file, text]]);

  const parsed = applyStrict(parseInventory(text, file, getLostHosts(request)), request.strict);
  if (!parsed.ok) return { ...reportProblems(parsed.diagnostics), sources };

  const inspected = applyStrict(findTools(request, checks), request.strict);
  const warnings = [...parsed.diagnostics, ...inspected.diagnostics];
  if (!inspected.ok) return { ...reportProblems(warnings), sources };

  const plans = buildPlans(parsed.inventory, inspected.tools);
  const files = withTools(emitBundle(plans, text, loadTemplates()), toolFiles(inspected.tools));

  const destination = request.destination ?? getDefaultDestination(file, parsed.inventory);
  const delivery = await deliverBundle(files, destination, checks);
  const notes = isTimeForAdvice(plans, destination) ? checkOffHostCopy(parsed, file) : [];
  const report = summarizeDelivery(delivery, plans, inspected.tools);
  return { ...report, diagnostics: [...warnings, ...notes, ...report.diagnostics], sources };
}

/** Without --lost, a comparison assumes the losses that the existing bundle was compiled for. */
function getLostHosts({ lost, destination }: CompileRequest): readonly string[] {
  if (lost.length > 0 || !destination?.compareOnly) return lost;
  return inferCompileOptions(destination.directory).lost;
}

/** Without --tools, a comparison assumes the tools that the existing bundle lists. */
function findTools({ tools = null, destination }: CompileRequest, checks: Checks): Inspected {
  if (tools !== null) {
    checks.progress('Checking the tools');
    return inspectTools(tools);
  }
  if (!destination?.compareOnly) return { ok: true, tools: [], diagnostics: [] };
  const { directory } = destination;
  return findPlannedTools(directory, inferCompileOptions(directory).tools ?? []);
}

function getDefaultDestination(file: string, { cluster }: Inventory): Destination {
  return { directory: join(dirname(file), cluster), compareOnly: false };
}

/**
 * Whether to print advice on the cluster's design. It would distract during an incident, and a daily --check should
 * print nothing if all is well.
 */
function isTimeForAdvice(plans: readonly Plan[], { compareOnly }: Destination): boolean {
  return !compareOnly && plans.every(({ quorum }) => quorum.verdict !== 'lost');
}

/** The plans of a valid inventory: one, or before an incident one for each candidate. */
export function buildPlans(
  inventory: Inventory,
  tools: readonly FoundTool[] = [],
): readonly Plan[] {
  const quorum = assessQuorum(inventory);
  return listRecoveryCandidates(inventory)
    .map((choice) => buildPlan(inventory, quorum, choice))
    .map((plan) => (tools.length === 0 ? plan : withDigest({ ...plan, tools: asPlanned(tools) })));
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

  const inspected = findPlannedTools(dirname(file), plan.tools ?? []);
  if (!inspected.ok) return reportCannotRun(inspected.diagnostics);

  const emitted = emitPlanBundle(plan, inventory.text, loadTemplates());
  const files = withTools(emitted, toolFiles(inspected.tools));
  const delivery = await deliverBundle(files, destination, checks);
  return summarizeDelivery(delivery, [plan], inspected.tools);
}

/** A file that cannot be read and one that is invalid end the command with different statuses. */
type FileResult<Success> = Result<Success, { report: Report<never> }>;

/** Lists the plan.json files of a bundle directory. Any other path has none. */
export function listPlanFiles(path: string): readonly string[] {
  return [...findPlans(path).keys()].map((folder) => join(path, folder, 'plan.json'));
}

export async function readPlanFile(file: string): Promise<FileResult<{ plan: Plan }>> {
  const inside = listPlanFiles(file);
  if (inside.length > 0) return { ok: false, report: reportCannotRun([notOnePlan(file, inside)]) };
  const input = await readInputText(file, planLimit);
  if (!input.ok) return { ok: false, report: reportCannotRun(input.diagnostics) };
  // Imported lazily, because the plan's schema is slow to load, and compiling an inventory does not need it.
  const { readPlan } = await import('../plan/read.ts');
  const read = readPlan(input.text, inputName(file));
  return read.ok ? read : { ok: false, report: reportProblems(read.diagnostics) };
}

/** Reads the inventory next to a plan. The text is null if there is none. */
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
  return { ok: false, report: reportProblems([foreignInventory(file, planFile)]) };
}

function notOnePlan(directory: string, plans: readonly string[]): Diagnostic {
  return createDiagnostic('BUN001', directory, {
    what: `${directory} cannot be read: it is a directory`,
    why: 'The command needs one plan.',
    remedy: `Specify a file in it: ${plans.join(' or ')}.`,
  });
}

function foreignInventory(file: string, plan: string): Diagnostic {
  return createDiagnostic('PLAN008', file, {
    what: `${plan} was not compiled from this inventory`,
    why: "The bundle's inventory would not match its scripts.",
    remedy: 'Copy both files from one bundle, or compile the inventory: plan compile.',
  });
}

function summarizeDelivery(
  { result, ...report }: Report<DeliveredBundle>,
  plans: readonly Plan[],
  tools: readonly FoundTool[],
): CompileResult {
  if (result === null) return { ...report, result };
  const summaries = {
    plans: plans.map(summarizePlan),
    tools: tools.map(({ file, ...tool }) => tool),
  };
  return { ...report, result: { ...result, ...summaries } };
}

function summarizePlan(plan: Plan): PlanSummary {
  return {
    name: plan.name,
    recoveryHost: plan.recovery.host,
    because: plan.recovery.because,
    quorum: plan.quorum.words,
    first: plan.scripts[0]?.path ?? '',
  };
}
