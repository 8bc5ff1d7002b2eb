// Opens one side of `plan diff`: a bundle or a plan.json.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import { mapScriptHosts, type ScriptHosts } from '../bundle/detect.ts';
import { exists, isDirectory, isFile, listFiles } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { createScriptEmitter } from '../emit/scripts/script.ts';
import { loadTemplates } from '../emit/templates.ts';
import { inputName, planLimit, readInput, readText } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { readPlan } from '../plan/read.ts';
import { type OpenBundle, openBundle, readRecoveryScript } from './open.ts';

/** One side of a comparison. Scripts are read one at a time. */
export interface DiffInput {
  /** Each plan as JSON, by its folder in the bundle, which is empty if there is one plan. */
  readonly plans: ReadonlyMap<string, unknown>;
  /** The text of each script by its path; null if it cannot be read. */
  readonly scripts: ReadonlyMap<string, () => string | null>;
  /** The digest of every other file by its path; null for a plan.json alone. */
  readonly files: ReadonlyMap<string, string> | null;
  /** Maps each script path to the host it runs on. */
  readonly hosts: ScriptHosts;
  /** Hosts whose scripts are omitted from this per-host archive. */
  readonly absent: readonly string[];
}

export async function openDiffInput(path: string): Promise<DiffInput | readonly Diagnostic[]> {
  if (isDirectory(path)) {
    const bundle = openBundle(path);
    return 'code' in bundle ? [bundle] : sideOfBundle(bundle);
  }
  const text = await readInput(path, planLimit);
  if (typeof text !== 'string') return [text];
  const read = readPlan(text, inputName(path));
  if (!read.ok) return read.diagnostics;
  const { plan } = read;
  const emitScript = createScriptEmitter(plan, loadTemplates());
  return {
    plans: new Map([['', plan]]),
    scripts: new Map(plan.scripts.map((script) => [script.path, () => emitScript(script).text])),
    files: null,
    hosts: mapScriptHosts(plan),
    absent: [],
  };
}

const unlisted: ReadonlySet<string> = new Set([manifestName, signatureName]);

function sideOfBundle(bundle: OpenBundle): DiffInput | readonly Diagnostic[] {
  const plans = new Map<string, unknown>();
  const scripts = new Map<string, () => string | null>();
  const files = new Map<string, string>();
  const refused: Diagnostic[] = [];
  // Include unlisted files, because an extra script could be run by mistake.
  const extra = listFiles(bundle.directory).filter((path) => !unlisted.has(path));
  for (const path of new Set([...bundle.sums.keys(), ...extra])) {
    if (bundle.elsewhere.has(path)) continue;
    const place = join(bundle.directory, path);
    if (path === 'plan.json' || /^[^/]+\/plan\.json$/u.test(path)) {
      // Compare the raw JSON, so that any plan format works.
      const text = readText(place);
      try {
        plans.set(path.slice(0, -'plan.json'.length), JSON.parse(String(text)));
      } catch {
        refused.push(typeof text === 'string' ? notJson(place) : text);
      }
    } else if (readRecoveryScript(bundle, path) !== null) {
      scripts.set(path, () => readRecoveryScript(bundle, path));
    }
    // Hash the file itself, which may not match SHA256SUMS.
    if (!scripts.has(path) && exists(place)) {
      files.set(path, isFile(place) ? sha256(readFileSync(place)) : 'not a regular file');
    }
  }
  if (refused.length > 0) return refused;
  const hosts = new Map([...plans].flatMap(([folder, plan]) => [...mapScriptHosts(plan, folder)]));
  return { plans, scripts, files, hosts, absent: [...new Set(bundle.elsewhere.values())] };
}

function notJson(file: string): Diagnostic {
  return createDiagnostic('PLAN001', file, {
    what: `${file} is not JSON`,
    why: 'The plan of the bundle cannot be compared.',
    remedy: 'Copy the bundle again, or compile the inventory again.',
  });
}
