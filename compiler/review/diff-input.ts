// Opens one side of `plan diff`: a bundle or a plan.json.

import { join } from 'node:path';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { isDirectory } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { listEarlierPlanPaths } from '../earlier/bundles.ts';
import { upgradePlan } from '../earlier/plans.ts';
import { createScriptEmitter } from '../emit/scripts/script.ts';
import { loadTemplates } from '../emit/templates.ts';
import { isObject, tryParseJson } from '../io/json.ts';
import { bundleInput, inputName, readInputText } from '../io/read.ts';
import { readPlan } from '../plan/read.ts';
import { type OpenBundle, openBundle, readRecoveryScript } from './open.ts';

/** The old or the new bundle in `plan diff`. Scripts are read one at a time. */
export interface DiffInput {
  /** The plan as it is stored, so that any format can be compared. */
  readonly plan: unknown;
  /** The text of each script by its path; null if it cannot be read. */
  readonly scripts: ReadonlyMap<string, () => string | null>;
  /** The digest of every other file by its path; null for a plan.json alone. */
  readonly files: ReadonlyMap<string, string> | null;
  /** Hosts whose scripts are omitted from this per-host archive. */
  readonly absent: readonly string[];
  /** The files that a per-host archive leaves out. */
  readonly omitted: ReadonlySet<string>;
}

export async function openDiffInput(path: string): Promise<Result<{ input: DiffInput }>> {
  if (isDirectory(path)) {
    const opened = openBundle(path);
    return opened.ok ? readBundleInput(opened.bundle) : opened;
  }
  const file = await readInputText(path, bundleInput);
  if (!file.ok) return file;
  const read = readPlan(file.text, inputName(path));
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
 * Reads every file in the directory, even one that SHA256SUMS does not list, because an operator could run an extra
 * script by mistake.
 */
function readBundleInput(bundle: OpenBundle): Result<{ input: DiffInput }> {
  const { directory, scan, absent } = bundle;
  const [planPath = 'plan.json'] = listEarlierPlanPaths(scan.texts.keys());
  const plan = tryParseJson(scan.texts.get(planPath) ?? '');
  if (!isObject(plan)) return fail(notJson(join(directory, planPath)));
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

function notJson(file: string): Diagnostic {
  return createDiagnostic('PLAN001', file, {
    what: `${file} is not JSON`,
    why: 'The plan of the bundle cannot be compared.',
    remedy: 'Copy the bundle again, or compile the inventory again.',
  });
}
