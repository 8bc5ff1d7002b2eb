// Checks a complete or per-host bundle against its SHA256SUMS.

import * as z from 'zod';
import { checkLineEndings, manifestName, readManifest, signatureName } from '../bundle/bundle.ts';
import { findAbsentHosts, mapScriptHosts } from '../bundle/detect.ts';
import { findModeProblems, modeAdvice } from '../bundle/modes.ts';
import { type HostId, id } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { sha256 } from '../io/sha256.ts';
import { compareText } from '../text/characters.ts';
import type { BundleScan } from './scan.ts';

export interface CheckedBundle {
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  readonly cluster: string;
  /** Every host of the cluster, in the order of the plan. */
  readonly hosts: readonly HostId[];
  /** The hosts whose scripts are included, and those whose scripts are omitted. */
  readonly present: readonly HostId[];
  readonly absent: readonly HostId[];
  /** Maps each script path to the host it runs on. */
  readonly scripts: ReadonlyMap<string, HostId>;
  /** The paths in SHA256SUMS that are present. */
  readonly paths: readonly string[];
}

/** `bundle` is null if the input is not a bundle at all. */
export interface IntegrityResult {
  readonly bundle: CheckedBundle | null;
  readonly diagnostics: readonly Diagnostic[];
}

/** `name` is the directory or archive, for diagnostics. */
export function checkIntegrity(name: string, { files, texts }: BundleScan): IntegrityResult {
  const text = texts.get(manifestName);
  const asText = checkLineEndings(name, text ?? '');
  if (asText !== null) return notABundle(asText);
  const sums = text === undefined ? null : readManifest(text);
  if (text === undefined || sums === null) {
    return notABundle(problem('BUN030', name, `no valid ${manifestName} found in ${name}`));
  }
  const expected = new Map(sums.map((sum) => [sum.path, sum.sha256]));
  const hasValidChecksum = (path: string) => files.get(path)?.sha256 === expected.get(path);
  const plans = readPlans(
    [...expected.keys()].filter((path) => hasValidChecksum(path)),
    texts,
  );
  const [plan] = plans;
  if (plan === undefined) {
    return notABundle(
      problem('BUN030', name, `${name} has no plan.json that matches ${manifestName}`),
    );
  }
  const scripts = new Map(plans.flatMap((each) => [...each.scripts]));
  const absent = findAbsentHosts(scripts, (path) => files.has(path));
  const missing = [...expected.keys()].filter((path) => !files.has(path));
  const changed = [...expected.keys()].filter((path) => files.has(path) && !hasValidChecksum(path));
  const extra = [...files.keys()].filter(
    (path) => !expected.has(path) && path !== manifestName && path !== signatureName,
  );
  const diagnostics = [
    ...changed.map((path) =>
      problem(
        'BUN031',
        name,
        `${path} is sha256:${files.get(path)?.sha256}, not sha256:${expected.get(path)} (${manifestName})`,
      ),
    ),
    ...missing
      .filter((path) => !absent.has(scripts.get(path) ?? ''))
      .map((path) => problem('BUN032', name, `${path} is missing`)),
    ...extra.map((path) => problem('BUN033', name, `${path} is not listed in ${manifestName}`)),
    ...findModeProblems(new Map([...files].map(([path, { mode }]) => [path, mode]))).map((fault) =>
      problem('BUN034', name, fault),
    ),
  ];
  const hosts = plan.cluster.hosts.map(({ id }) => id);
  const withScripts = new Set(scripts.values());
  const bundle = {
    manifest: sha256(text),
    cluster: plan.cluster.name,
    hosts,
    present: hosts.filter((host) => withScripts.has(host) && !absent.has(host)),
    absent: hosts.filter((host) => absent.has(host)),
    scripts,
    paths: [...expected.keys()].filter((path) => files.has(path)).sort(compareText),
  };
  return { bundle, diagnostics };
}

/** The cluster fields that all plan formats share. */
const planObject = z.object({
  cluster: z.object({ name: id, hosts: z.array(z.object({ id })) }),
});

/** Parses each plan.json among the verified paths. */
function readPlans(paths: readonly string[], texts: BundleScan['texts']) {
  return paths.flatMap((path) => {
    const [, folder] = /^((?:[^/]+\/)?)plan\.json$/u.exec(path) ?? [];
    if (folder === undefined) return [];
    const text = texts.get(path) ?? '';
    try {
      const value: unknown = JSON.parse(text);
      const { cluster } = planObject.parse(value);
      return [{ cluster, scripts: mapScriptHosts(value, folder) }];
    } catch {
      return [];
    }
  });
}

function notABundle(found: Diagnostic): IntegrityResult {
  return { bundle: null, diagnostics: [found] };
}

const problem = createDiagnosticFactory({
  BUN030: [
    'It defines which files belong to the bundle.',
    'Specify a directory from "plan compile" or an archive from "plan pack".',
  ],
  BUN031: [
    'It is not the file that was compiled and reviewed.',
    'Do not use it. Copy the reviewed bundle again.',
  ],
  BUN032: ['The bundle is incomplete.', 'Copy the reviewed bundle again.'],
  BUN033: [
    'It was not reviewed with the bundle and could be run by mistake.',
    'Remove it from the bundle.',
  ],
  BUN034: modeAdvice,
});
