// Opens one side of `plan diff`: a bundle or a plan.json.

import { join } from 'node:path';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { isDirectory } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { listPlanJsonPaths } from '../earlier/bundles.ts';
import { upgradePlan } from '../earlier/plans.ts';
import { createScriptEmitter } from '../emit/scripts/script.ts';
import { loadTemplates } from '../emit/templates.ts';
import { isObject, tryParseJson } from '../io/json.ts';
import { bundleInput, formatInputName, readInputText } from '../io/read.ts';
import { readPlan } from '../plan/read.ts';
import { type OpenBundle, openBundle, readRecoveryScript } from './open.ts';

/** The old or the new bundle in `plan diff`. Scripts are read one at a time. */
export interface DiffInput {
  /** The contents of plan.json, without validation, so that files of any format can be compared. */
  readonly plan: unknown;
  /** Maps each script's path to a function that reads the script. That function returns null if reading fails. */
  readonly scripts: ReadonlyMap<string, () => string | null>;
  /** Maps the path of each remaining file to its digest. Null if the input is only a plan.json, and not a bundle. */
  readonly files: ReadonlyMap<string, string> | null;
  /** The hosts whose scripts are left out, if the bundle comes from one host's archive. */
  readonly absent: readonly string[];
  /** The files that are left out on purpose, if the bundle comes from one host's archive. */
  readonly omitted: ReadonlySet<string>;
}

export async function openDiffInput(path: string): Promise<Result<{ input: DiffInput }>> {
  if (isDirectory(path)) {
    const opened = openBundle(path);
    return opened.ok ? collectBundleFiles(opened.bundle) : opened;
  }
  const file = await readInputText(path, bundleInput);
  if (!file.ok) return file;
  const read = readPlan(file.text, formatInputName(path));
  if (!read.ok) return read;
  const { plan } = read;
  const { emit } = createScriptEmitter(plan, loadTemplates());
  const input = {
    plan,
    scripts: new Map(plan.scripts.map((script) => [script.path, () => emit(script).text])),
    files: null,
    absent: [],
    omitted: new Set<string>(),
  };
  return { ok: true, input };
}

/**
 * Collects a bundle's files for comparison. Files that SHA256SUMS does not list are included, because an operator could
 * run an extra script by mistake.
 */
function collectBundleFiles(bundle: OpenBundle): Result<{ input: DiffInput }> {
  const { directory, scan, absent } = bundle;
  const [planPath = 'plan.json'] = listPlanJsonPaths(scan.texts.keys());
  const plan = tryParseJson(scan.texts.get(planPath) ?? '');
  if (!isObject(plan)) return fail(describeInvalidJson(join(directory, planPath)));
  const scripts = new Map<string, () => string | null>();
  const files = new Map([...scan.rejected.keys()].map((path) => [path, 'not a regular file']));
  for (const path of new Set([...bundle.sums.keys(), ...scan.files.keys()])) {
    if (path === manifestName || path === signatureName) continue;
    const file = scan.files.get(path);
    if (readRecoveryScript(bundle, path) !== null) {
      scripts.set(path, () => readRecoveryScript(bundle, path));
    } else if (file !== undefined) {
      files.set(path, file.sha256);
    }
  }
  const omitted = new Set(bundle.omitted.keys());
  return { ok: true, input: { plan: upgradePlan(plan), scripts, files, absent, omitted } };
}

function describeInvalidJson(file: string): Diagnostic {
  return createDiagnostic('PLAN001', file, {
    what: `${file} is not JSON`,
    why: 'The plan of the bundle cannot be compared.',
    remedy: 'Copy the bundle again, or compile the inventory again.',
  });
}
