// Loads the bundle that a drill uses: either an existing bundle, or one that is compiled from an inventory.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getFileBytes } from '../bundle/manifest.ts';
import { isDirectory } from '../bundle/tree.ts';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import { listPlanJsonPaths } from '../earlier/bundles.ts';
import { loadTemplates } from '../emit/templates.ts';
import { parseInventory } from '../inventory/parse.ts';
import { formatInputName, readInputText } from '../io/read.ts';
import type { Entry } from '../pack/tar.ts';
import { getRelease } from '../package/version.ts';
import { emitBundle } from '../pipeline/assemble.ts';
import { buildPlan } from '../plan/build.ts';
import type { Plan } from '../plan/ir.ts';
import { readPlan } from '../plan/read.ts';
import { listRecoveryHosts } from '../plan/steps.ts';
import { describeFindings, openBundle } from '../review/open.ts';
import { resolveLostHosts, type Situation } from './loss.ts';

export interface DrillBundle {
  readonly files: readonly Entry[];
  readonly plan: Plan;
  /** The drill's recovery host: the first server that survives the incident and that the bundle can recover on. */
  readonly recoveryHost: string;
  /** The ids of the hosts that `--lost` names, directly or through their zone. */
  readonly lost: readonly string[];
  /**
   * Whether this release of plan compiled the bundle. Scripts of another release may use commands that the simulation
   * does not implement.
   */
  readonly isCurrent: boolean;
}

/** Reads a bundle directory, or compiles an inventory, for a drill. `names` has the hosts and zones from --lost. */
export async function loadBundle(
  path: string,
  names: readonly string[],
  situation: Situation,
): Promise<Result<DrillBundle>> {
  const loaded = isDirectory(`${path}/`) ? readBundle(path) : await compileBundle(path);
  if (!loaded.ok) return loaded;
  const [planPath = 'plan.json'] = listPlanJsonPaths(loaded.files.map((file) => file.path));
  const text = new TextDecoder().decode(loaded.files.find((file) => file.path === planPath)?.bytes);
  const read = readPlan(text, join(path, planPath));
  if (!read.ok) return read;
  const { plan } = read;
  const loss =
    names.length === 0
      ? ({ ok: true, lost: [] as string[] } as const)
      : resolveLostHosts(plan, names, path, situation);
  if (!loss.ok) return loss;
  const recoveryHost = listRecoveryHosts(plan).find((id) => !loss.lost.includes(id)) as string;
  return {
    ...loaded,
    plan,
    recoveryHost,
    lost: loss.lost,
    isCurrent: JSON.parse(text).compiler === getRelease(),
  };
}

async function compileBundle(path: string): Promise<Result<Pick<DrillBundle, 'files'>>> {
  const input = await readInputText(path);
  if (!input.ok) return input;
  const parsed = parseInventory(input.text, formatInputName(path));
  if (!parsed.ok) return parsed;
  const emitted = emitBundle(buildPlan(parsed.inventory), input.text, loadTemplates());
  return {
    ok: true,
    files: Array.from(emitted, (file) => ({
      path: file.path,
      mode: file.mode,
      bytes: getFileBytes(file),
    })),
  };
}

/** Reads a bundle's files. Bundled tools are left out, because a real etcd cannot read the simulated data. */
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
