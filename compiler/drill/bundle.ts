// The bundle that a drill uses: a reviewed one, or that of an inventory.

import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { emitBundle, getFileBytes } from '../bundle/bundle.ts';
import { isDirectory } from '../bundle/tree.ts';
import { compareIds } from '../cluster/hosts.ts';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { loadTemplates } from '../emit/templates.ts';
import { parseInventory } from '../inventory/parse.ts';
import { inputName, readInputText } from '../io/read.ts';
import type { Entry } from '../pack/tar.ts';
import { getRelease } from '../package/version.ts';
import { buildPlans } from '../pipeline/compile.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import { describeFindings, openBundle } from '../review/open.ts';
import { resolveLoss } from './loss.ts';

export interface DrillBundle {
  readonly files: readonly Entry[];
  /** The plan of the first possible recovery host that survives the incident. */
  readonly plan: Plan;
  /** The ids of the hosts that `--lost` stands for. */
  readonly lost: readonly string[];
  /**
   * Whether this release has compiled the bundle. The simulation implements only the commands that this release's
   * scripts use.
   */
  readonly isCurrent: boolean;
}

export async function loadBundle(
  path: string,
  names: readonly string[],
): Promise<Result<DrillBundle>> {
  const loaded = isDirectory(`${path}/`) ? readBundle(path) : await compileBundle(path);
  if (!loaded.ok) return loaded;
  const plans = loaded.files
    .filter((file) => file.path.endsWith('plan.json'))
    .sort((a, b) => compareIds(a.path, b.path));
  const first = readPlanEntry(path, plans[0]);
  if (!first.ok) return first;
  if (names.length === 0) return { ...loaded, ...first, lost: [] };
  const loss = resolveLoss(first.plan, names, path);
  if (!loss.ok) return loss;
  const survivor = plans.find((file) => !loss.lost.includes(dirname(file.path)));
  const chosen = readPlanEntry(path, survivor);
  return chosen.ok ? { ...loaded, ...chosen, lost: loss.lost } : chosen;
}

function readPlanEntry(
  path: string,
  entry: Entry | undefined,
): Result<Pick<DrillBundle, 'plan' | 'isCurrent'>> {
  const text = new TextDecoder().decode(entry?.bytes);
  const read = readPlan(text, join(path, entry?.path ?? 'plan.json'));
  return read.ok ? { ...read, isCurrent: JSON.parse(text).compiler === getRelease() } : read;
}

async function compileBundle(path: string): Promise<Result<Pick<DrillBundle, 'files'>>> {
  const input = await readInputText(path);
  if (!input.ok) return input;
  const parsed = parseInventory(input.text, inputName(path));
  if (!parsed.ok) return parsed;
  const emitted = emitBundle(buildPlans(parsed.inventory), input.text, loadTemplates());
  return {
    ok: true,
    files: Array.from(emitted, (file) => ({
      path: file.path,
      mode: file.mode,
      bytes: getFileBytes(file),
    })),
  };
}

/** Leaves out bundled tools, because a real etcd cannot read simulated data. */
function readBundle(directory: string): Result<Pick<DrillBundle, 'files'>> {
  const opened = openBundle(directory);
  if (!opened.ok) return opened;
  const { absent, scan } = opened.bundle;
  const findings = describeFindings(opened.bundle);
  if (findings.length > 0) return fail(...findings);
  if (absent.length > 0) {
    return fail(
      createDiagnostic('DRL002', directory, {
        what: `this copy of the bundle lacks the scripts of ${absent.join(', ')}`,
        why: 'A drill runs the scripts of every host.',
        remedy: 'Use the complete bundle, or its inventory.json.',
      }),
    );
  }
  const paths = [...scan.files.keys()].filter((path) => !path.startsWith('tools/'));
  return {
    ok: true,
    files: paths.map((path) => ({
      path,
      mode: path.endsWith('.sh') ? 0o755 : 0o644,
      bytes: readFileSync(join(directory, path)),
    })),
  };
}
