// Tells which files of a bundle are exactly what this release generates from the bundle's plan.

import { emitExecutables } from '../emit/executables.ts';
import { loadTemplates } from '../emit/templates.ts';
import { asRecord } from '../io/json.ts';
import { sha256 } from '../io/sha256.ts';
import { getRelease } from '../package/version.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import { toolPath } from '../tools/tool.ts';

/** Returns null unless this release has written the plan. */
export function readOwnPlan(stored: unknown): Plan | null {
  if (asRecord(stored).compiler !== getRelease()) return null;
  const read = readPlan(JSON.stringify(stored), 'plan.json');
  return read.ok ? read.plan : null;
}

/** The checksum of every file that is not a document, by path. */
export function listGeneratedSums(plan: Plan): ReadonlyMap<string, string> {
  const sums = new Map((plan.tools ?? []).map((tool) => [toolPath(tool), tool.sha256]));
  for (const { path, text } of emitExecutables(plan, loadTemplates())) sums.set(path, sha256(text));
  return sums;
}
