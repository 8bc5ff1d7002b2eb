// Reads the bundles of earlier releases, whose plan.json has a format up to plan/8. Before an incident, those releases
// wrote a folder for each possible recovery host. Each folder had its own plan.json, and scripts for all hosts.

import { compareIds } from '../cluster/hosts.ts';
import { asRecord } from '../io/json.ts';
import { parseOldScriptName } from './names.ts';

/** Maps each script path to the host that it runs on. */
type ScriptHosts = ReadonlyMap<string, string>;

/** The contents of each plan.json in a bundle. The key is the file's folder: `HOST/`, or empty for the top level. */
type Plans = ReadonlyMap<string, unknown>;

/**
 * Selects the plan.json files from a list of paths, sorted by host. Bundles of earlier releases have a plan.json in
 * each recovery host's folder. Current bundles have only one, at the top.
 */
export function listPlanJsonPaths(paths: Iterable<string>): readonly string[] {
  return [...paths].filter((path) => /^(?:[^/]+\/)?plan\.json$/u.test(path)).sort(compareIds);
}

/**
 * Maps each script in a bundle of an earlier release to its host. The formats of plan.json nest their scripts
 * differently, so this searches for any object with a `path` and a `host`.
 */
export function mapOldReleaseScriptsToHosts(plans: Plans): ScriptHosts {
  const hosts = new Map<string, string>();
  const search = (value: unknown, folder: string): void => {
    if (typeof value !== 'object' || value === null) return;
    if ('path' in value && 'host' in value) hosts.set(`${folder}${value.path}`, String(value.host));
    else for (const inner of Object.values(value)) search(inner, folder);
  };
  for (const [folder, plan] of plans) search(plan, folder);
  return hosts;
}

/**
 * Matches the files of an earlier release's bundle that go only to servers: the documents, review.sh and the monitoring
 * files. The capture group is the file's folder, which is named after a possible recovery host.
 */
const planDocument =
  /^([^/]+)\/(?:REVIEW\.md|RUNBOOK\.html|inventory\.json|review\.sh|before\/(?:watch\.sh|alerts\.yml))$/u;

/**
 * Maps each file in a bundle of an earlier release to the archives that contain the file. The result must agree with
 * the review.sh in that bundle, which makes the same decision.
 */
export function mapOldReleaseFilesToArchives(paths: readonly string[], scripts: ScriptHosts) {
  // Only releases that write REVIEW.html divide the documents among the archives. Older releases expect every document
  // on every host.
  const isDivided = paths.includes('REVIEW.html');
  const getArchivesForFile = (path: string) => {
    const host = scripts.get(path);
    if (host !== undefined) return { kind: 'script', host } as const;
    if (isDivided && path.endsWith('REVIEW.html')) return { kind: 'reviewer' } as const;
    const recoveryHost = isDivided ? planDocument.exec(path)?.[1] : undefined;
    return recoveryHost === undefined
      ? ({ kind: 'everyone' } as const)
      : ({ kind: 'document', host: recoveryHost } as const);
  };
  return new Map(paths.map((path) => [path, getArchivesForFile(path)]));
}

/**
 * Picks one script of each kind from a bundle of an earlier release, for `plan review`. Such a bundle has a plan.json
 * for each recovery host. This uses the plan.json of the first recovery host whose scripts are present.
 */
export function selectOldReleaseExamples(
  plans: Plans,
  present: readonly string[],
  omitted: ScriptHosts,
) {
  const getRecoveryHost = (plan: unknown) => String(asRecord(asRecord(plan).recovery).host);
  const [folder = '', plan] =
    [...plans].find(([, each]) => present.includes(getRecoveryHost(each))) ?? [...plans][0] ?? [];
  const { scripts } = asRecord(plan);
  const examples = new Map<string, { path: string; isUsual: boolean; similar: string[] }>();
  for (const { path, role, when, subject } of Array.isArray(scripts) ? scripts.map(asRecord) : []) {
    if (omitted.has(`${folder}${path}`)) continue;
    const kind = [role, when, subject === getRecoveryHost(plan) && when !== 'before'].join();
    const example = examples.get(kind);
    if (example === undefined)
      examples.set(kind, { path: `${folder}${path}`, isUsual: when === 'always', similar: [] });
    else example.similar.push(String(subject));
  }
  return [...examples.values()];
}

/** Returns the path of a host's backup script in a bundle of an earlier release. */
export function findOldReleaseBackupScript(
  paths: readonly string[],
  host: string,
): string | undefined {
  return paths.find(
    (path) => parseOldScriptName(path)?.role === 'snapshot' && path.endsWith(`-on-${host}.sh`),
  );
}
