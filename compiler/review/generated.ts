// Regenerates a bundle's scripts from its plan.json, so that callers can tell which files are unmodified.

import { emitExecutables } from '../emit/executables.ts';
import { loadTemplates } from '../emit/templates.ts';
import { asRecord } from '../io/json.ts';
import { sha256 } from '../io/sha256.ts';
import { getRelease } from '../package/version.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import { toolPath } from '../tools/tool.ts';

/**
 * Parses a plan.json that this release of plan has written. Returns null if the file is invalid, or from another
 * release.
 */
export function readPlanOfThisRelease(stored: unknown): Plan | null {
  if (asRecord(stored).compiler !== getRelease()) return null;
  const read = readPlan(JSON.stringify(stored), 'plan.json');
  return read.ok ? read.plan : null;
}

/** Generates the scripts for a plan.json, and returns the checksum of every file except the documents, by path. */
export function listExpectedChecksums(plan: Plan): ReadonlyMap<string, string> {
  const sums = new Map((plan.tools ?? []).map((tool) => [toolPath(tool), tool.sha256]));
  for (const { path, text } of emitExecutables(plan, loadTemplates())) sums.set(path, sha256(text));
  return sums;
}
