// Reads a plan.json of any release. It extracts the inventory's values from the file, and compiles them again.

import {
  createDiagnostic,
  createDiagnosticFactory,
  type Diagnostic,
} from '../diagnostics/diagnostic.ts';
import { upgradePlan } from '../earlier/plans.ts';
import { isInventory } from '../inventory/file-type.ts';
import { asRecord, isObject } from '../io/json.ts';
import { getRelease } from '../package/version.ts';
import { truncate } from '../text/characters.ts';
import { quoteShellWord } from '../text/shell-quote.ts';
import { bundledTools } from '../tools/tool.ts';
import { buildPlan } from './build.ts';
import { planDigest, toCanonicalJson } from './digest.ts';
import { parseFormatVersion, planFormat } from './format.ts';
import type { Plan } from './ir.ts';
import { parseStoredInventory, reconstructInventory } from './source.ts';

/** The result of reading a plan.json: its contents, or at least one error. */
export type ReadPlan =
  | { readonly ok: true; readonly plan: Plan }
  | { readonly ok: false; readonly diagnostics: readonly Diagnostic[] };

/**
 * Parses a plan.json. The file's list of scripts is not trusted, and is rebuilt from the inventory values in the file.
 * Invalid input is reported, never thrown.
 */
export function readPlan(text: string, file: string): ReadPlan {
  let value: unknown;
  let digest: string;
  try {
    value = JSON.parse(text);
    digest = planDigest(asRecord(value));
  } catch (error) {
    return rejectPlan('PLAN001', file, error instanceof Error ? error.message : 'not JSON');
  }
  if (isInventory(value)) return rejectInventoryGivenAsPlan(file);
  const given = asRecord(value);
  const number = parseFormatVersion(given.format);
  if (number === null || number > (parseFormatVersion(planFormat) ?? 0)) {
    const found = JSON.stringify(given.format) ?? '"none"';
    return rejectPlan(
      'PLAN002',
      file,
      `format is ${truncate(found)}, not "${planFormat}" or an older one`,
    );
  }
  if (given.digest !== undefined && given.digest !== digest) {
    const stated = truncate(String(given.digest).slice(0, 12));
    const what = `the plan states digest ${stated}, and its content has ${digest.slice(0, 12)}`;
    return rejectPlan('PLAN005', file, what);
  }
  const tools = bundledTools.optional().safeParse(given.tools);
  if (!tools.success) return rejectPlan('PLAN003', file, 'tools is not a list of tools');
  const parsed = parseStoredInventory(reconstructInventory(given), file);
  if (!parsed.ok) {
    const errors = parsed.diagnostics.filter(({ severity }) => severity === 'error');
    return rejectPlan('PLAN006', file, ...errors.map(({ what, code }) => `${what} (${code})`));
  }
  const plan = buildPlan(parsed.inventory, tools.data);
  if (plan.recovery.host !== asRecord(upgradePlan(given).recovery).host)
    return rejectPlan('PLAN007', file, describeEditedField('recovery.host'));
  const isOwn = given.format === planFormat && given.compiler === getRelease();
  return isOwn && plan.digest !== digest
    ? rejectPlan(
        'PLAN007',
        file,
        ...listDifferences({ ...given, digest: null }, { ...plan, digest: null }).map(
          describeEditedField,
        ),
      )
    : { ok: true, plan };
}

function describeEditedField(place: string): string {
  return `${truncate(place)} differs from what this release computes from the other values in plan.json`;
}

/** Lists the paths, such as `recovery.host`, at which two JSON values differ. */
function listDifferences(a: unknown, b: unknown, place = ''): readonly string[] {
  if (toCanonicalJson(a) === toCanonicalJson(b)) return [];
  const isList = Array.isArray(a) && Array.isArray(b);
  if (!isList && !(isObject(a) && isObject(b))) return [place];
  const left: Readonly<Record<string, unknown>> = Object(a);
  const right: typeof left = Object(b);
  return [...new Set([...Object.keys(left), ...Object.keys(right)])].flatMap((key) => {
    const inner = isList ? `${place}[${key}]` : `${place}.${key}`.replace(/^\./u, '');
    return Object.hasOwn(left, key) && Object.hasOwn(right, key)
      ? listDifferences(left[key], right[key], inner)
      : [inner];
  });
}

const copyAgain = 'Copy plan.json from the bundle again, or change the inventory and compile it.';
const problem = createDiagnosticFactory({
  PLAN001: ['The file is truncated, or is not a plan.json.', copyAgain],
  PLAN002: [
    'This release reads its own plans and those of earlier releases.',
    'Use the release of plan that wrote it, or compile the inventory again.',
  ],
  PLAN003: ['The scripts cannot verify the bundled tools without a valid list of them.', copyAgain],
  PLAN005: ['The file has been edited, or was copied incompletely.', copyAgain],
  PLAN006: [
    'The values in plan.json must also be valid in an inventory.',
    'Correct the value in the inventory, and compile it.',
  ],
  PLAN007: ['The plan was edited after it was compiled.', copyAgain],
});

function rejectInventoryGivenAsPlan(file: string): ReadPlan {
  const found = createDiagnostic('PLAN002', file, {
    what: 'this is an inventory, not a plan',
    why: 'Another command reads it.',
    remedy: `Use: plan compile ${quoteShellWord(file)}`,
  });
  return { ok: false, diagnostics: [found] };
}

function rejectPlan(
  code: Parameters<typeof problem>[0],
  file: string,
  ...what: readonly string[]
): ReadPlan {
  return { ok: false, diagnostics: what.map((words) => problem(code, file, words)) };
}
