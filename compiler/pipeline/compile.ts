// The compile pipeline, from an inventory or plan to a bundle on disk.

import { dirname, join } from 'node:path';
import { emitBundle, emitPlanBundle, withTools } from '../bundle/bundle.ts';
import {
  type DeliveredBundle,
  type Delivery,
  type Destination,
  deliverBundle,
} from '../bundle/deliver.ts';
import { inferCompileOptions } from '../bundle/detect.ts';
import { exists } from '../bundle/tree.ts';
import type { Checks } from '../check/check.ts';
import { assessQuorum, listRecoveryCandidates } from '../cluster/quorum.ts';
import {
  createDiagnostic,
  type Diagnostic,
  hasErrors,
  promoteWarnings,
} from '../diagnostics/diagnostic.ts';
import { loadTemplates } from '../emit/templates.ts';
import { parseInventory } from '../inventory/parse.ts';
import type { Inventory } from '../inventory/schema.ts';
import { inputName, planLimit, readInput } from '../io/read.ts';
import { buildPlan } from '../plan/build.ts';
import { withDigest } from '../plan/digest.ts';
import type { Plan } from '../plan/ir.ts';
import {
  asPlanned,
  type FoundTool,
  findPlannedTools,
  inspectTools,
  toolFiles,
} from '../tools/inspect.ts';

/** `exit` is 0 on success, 1 if problems were found and 2 if the command could not run. */
export interface CompileResult {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  /** Source text by file name, for excerpts. */
  readonly sources?: ReadonlyMap<string, string>;
  /** What differs as a unified diff, if it was asked for. */
  readonly diff?: string;
  readonly result:
    | (DeliveredBundle & {
        readonly plans: readonly PlanSummary[];
        /** The tools in the bundle. `ran`: it was run on this machine to find its version. */
        readonly tools: readonly ToolSummary[];
      })
    | null;
}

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
  const text = await readInput(file);
  if (typeof text !== 'string') return failed(2, [text]);
  return compileText(text, inputName(file), request, checks);
}

/** `file` is the name used in diagnostics. */
export async function compileText(
  text: string,
  file: string,
  { lost: given, strict, destination, tools = null }: CompileRequest,
  checks: Checks,
): Promise<CompileResult> {
  const sources = new Map([[file, text]]);
  const own = destination?.compareOnly ? inferCompileOptions(destination.directory) : null;
  const lost = own !== null && given.length === 0 ? own.lost : given;
  const parsed = parseInventory(text, file, lost);
  const warnings = strict ? promoteWarnings(parsed.diagnostics) : parsed.diagnostics;
  if (!parsed.ok || hasErrors(warnings)) return { ...failed(1, warnings), sources };
  const lintProblem = await checkLintOptions(checks);
  if (lintProblem !== null) return failed(2, [lintProblem]);
  const place = destination ?? {
    directory: join(dirname(file), parsed.inventory.cluster),
    compareOnly: false,
  };
  if (tools !== null) checks.progress('Checking the tools');
  const inspected =
    tools === null ? findPlannedTools(place.directory, own?.tools ?? []) : inspectTools(tools);
  const found = [
    ...warnings,
    ...(strict ? promoteWarnings(inspected.diagnostics) : inspected.diagnostics),
  ];
  if (hasErrors(found)) return { ...failed(1, found), sources };
  checks.progress('Writing the bundle');
  const carried = asPlanned(inspected.tools);
  const planned = buildPlans(parsed.inventory);
  const plans =
    carried.length === 0 ? planned : planned.map((plan) => withDigest({ ...plan, tools: carried }));
  const files = withTools(emitBundle(plans, text, loadTemplates()), toolFiles(inspected.tools));
  const delivery = await deliverBundle(files, place, checks);
  return { ...outcome(plans, found, delivery, inspected.tools), sources };
}

/** Regenerates a bundle from its plan.json. */
export async function emitFromPlan(
  file: string,
  destination: Destination,
  checks: Checks,
): Promise<CompileResult> {
  const read = await readPlanFile(file);
  if (!read.ok) return read.outcome;
  const lintProblem = await checkLintOptions(checks);
  if (lintProblem !== null) return failed(2, [lintProblem]);
  // Carry over the inventory if it is next to the plan.
  const next = join(dirname(file), 'inventory.json');
  const inventory = exists(next) ? await readInput(next) : null;
  if (inventory !== null && typeof inventory !== 'string') return failed(2, [inventory]);
  const { isCompiledFrom } = await import('../plan/source.ts');
  if (inventory !== null && !isCompiledFrom(read.plan, inventory, next)) {
    return failed(1, [foreignInventory(next, file)]);
  }
  const { tools, diagnostics } = findPlannedTools(dirname(file), read.plan.tools ?? []);
  if (hasErrors(diagnostics)) return failed(2, diagnostics);
  checks.progress('Writing the bundle');
  const files = withTools(emitPlanBundle(read.plan, inventory, loadTemplates()), toolFiles(tools));
  return outcome([read.plan], [], await deliverBundle(files, destination, checks), tools);
}

function foreignInventory(file: string, plan: string): Diagnostic {
  return createDiagnostic('PLAN008', file, {
    what: `${plan} was not compiled from this inventory`,
    why: "The bundle's inventory would not match its scripts.",
    remedy: 'Copy both files from one bundle, or compile the inventory: plan compile.',
  });
}

/** Fails early on an unusable --shellcheck. */
async function checkLintOptions(checks: Checks): Promise<Diagnostic | null> {
  if (!checks.enabled || checks.shellcheck === null) return null;
  return (await import('../check/check.ts')).checkShellcheckOption(checks.shellcheck);
}

export async function readPlanFile(
  file: string,
): Promise<
  | { readonly ok: true; readonly plan: Plan }
  | { readonly ok: false; readonly outcome: CompileResult }
> {
  const text = await readInput(file, planLimit);
  if (typeof text !== 'string') return { ok: false, outcome: failed(2, [text]) };
  // The schema of a plan is large, and compiling an inventory does not need it.
  const { readPlan } = await import('../plan/read.ts');
  const read = readPlan(text, inputName(file));
  return read.ok ? read : { ok: false, outcome: failed(1, read.diagnostics) };
}

/** The plans of a valid inventory: one, or before an incident one for each candidate. */
export function buildPlans(inventory: Inventory): readonly Plan[] {
  const quorum = assessQuorum(inventory);
  return listRecoveryCandidates(inventory).map((choice) => buildPlan(inventory, quorum, choice));
}

function outcome(
  plans: readonly Plan[],
  warnings: readonly Diagnostic[],
  { exit, diagnostics, delivered, diff }: Delivery,
  found: readonly FoundTool[],
): CompileResult {
  const tools = found.map(({ file, ...tool }) => tool);
  const result =
    delivered === null ? null : { ...delivered, plans: plans.map(summarizePlan), tools };
  const shown = diff === undefined ? {} : { diff };
  return { exit, diagnostics: [...warnings, ...diagnostics], result, ...shown };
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

function failed(exit: 1 | 2, diagnostics: readonly Diagnostic[]): CompileResult {
  return { exit, diagnostics, result: null };
}
