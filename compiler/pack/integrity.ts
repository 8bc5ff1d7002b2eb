// Checks a bundle's files against their checksums, for `plan verify`, `pack`, `review` and `diff`. The bundle may be
// complete, or come from one host's archive. review.sh makes the same checks on a host.

import * as z from 'zod';
import {
  findOmittedFiles,
  type Holder,
  mapFilesToArchives,
  type ScriptHosts,
} from '../bundle/holders.ts';
import {
  checkLineEndings,
  lockName,
  manifestName,
  readManifest,
  signatureName,
} from '../bundle/manifest.ts';
import { findModeProblems, modeAdvice } from '../bundle/modes.ts';
import { type HostId, id } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { fail, type Result } from '../diagnostics/result.ts';
import {
  listPlanJsonPaths,
  mapOldReleaseFilesToArchives,
  mapOldReleaseScriptsToHosts,
} from '../earlier/bundles.ts';
import { tryParseJson } from '../io/json.ts';
import { sha256 } from '../io/sha256.ts';
import { findDifferingCopies } from './copies.ts';
import type { BundleScan } from './scan.ts';

export interface CheckedBundle {
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  /** The expected checksum of each file. */
  readonly sums: ReadonlyMap<string, string>;
  /** The cluster's name and hosts from plan.json. Null if plan.json is missing or has the wrong checksum. */
  readonly cluster: z.infer<typeof planObject>['cluster'] | null;
  /** The recovery host, if the bundle was compiled during an incident. Otherwise null. */
  readonly recoveryHost: HostId | null;
  /** Whether the bundle has the layout of earlier releases, up to format plan/8. */
  readonly isEarlier: boolean;
  /**
   * Maps a folder to the contents of its plan.json, if that file has the right checksum. A current bundle has one
   * plan.json, but bundles of earlier releases can have several.
   */
  readonly plans: ReadonlyMap<string, unknown>;
  readonly holders: ReadonlyMap<string, Holder>;
  /** The files that are left out on purpose, if the bundle comes from one host's archive. */
  readonly omitted: ScriptHosts;
  /** The hosts whose scripts are included, and those whose scripts are omitted. */
  readonly present: readonly HostId[];
  readonly absent: readonly HostId[];
  readonly findings: readonly Finding[];
}

/** Something that is wrong with a bundle. */
export interface Finding {
  readonly kind: 'changed' | 'missing' | 'extra' | 'mode' | 'copy';
  /** The affected file, or an empty string if the problem affects several files. */
  readonly path: string;
  readonly what: string;
}

/**
 * Compares a bundle's files with its SHA256SUMS, and lists the problems. Fails if SHA256SUMS is missing or invalid. The
 * argument `name` is the directory or archive to mention in errors.
 */
export function checkBundleIntegrity(
  name: string,
  scan: BundleScan,
): Result<{ bundle: CheckedBundle }> {
  const { files, texts } = scan;
  const text = texts.get(manifestName) ?? '';
  const asText = checkLineEndings(name, text);
  if (asText !== null) return fail(asText);
  const entries = readManifest(text);
  if (entries === null) {
    return fail(problem('BUN030', name, `no valid ${manifestName} found in ${name}`));
  }
  const sums = new Map(entries.map((entry) => [entry.path, entry.sha256]));
  const plans = new Map(
    listPlanJsonPaths(texts.keys())
      .filter((path) => files.get(path)?.sha256 === sums.get(path))
      .map((path) => [path.slice(0, -'plan.json'.length), tryParseJson(texts.get(path) ?? '')]),
  );
  const isEarlier = !sums.has(lockName);
  const paths = [...sums.keys()];
  const holders = isEarlier
    ? mapOldReleaseFilesToArchives(paths, mapOldReleaseScriptsToHosts(plans))
    : mapFilesToArchives(paths);
  const omitted = findOmittedFiles(holders, (path) => files.has(path));

  const [plan] = plans.values();
  const cluster = planObject.safeParse(plan).data?.cluster ?? null;
  const withScripts = new Set(
    [...holders.values()].flatMap((each) => (each.kind === 'script' ? each.host : [])),
  );
  const leftOut = new Set(omitted.values());
  const hosts = (cluster?.hosts ?? []).map(({ id }) => id).filter((id) => withScripts.has(id));
  const bundle = {
    manifest: sha256(text),
    sums,
    cluster,
    recoveryHost: incidentObject.safeParse(plan).data?.recovery.host ?? null,
    isEarlier,
    plans,
    holders,
    omitted,
    present: hosts.filter((host) => !leftOut.has(host)),
    absent: hosts.filter((host) => leftOut.has(host)),
    findings: listIntegrityProblems(scan, sums, omitted),
  };
  return { ok: true, bundle };
}

function listIntegrityProblems(
  { files, rejected, sharedCode }: BundleScan,
  sums: CheckedBundle['sums'],
  omitted: ScriptHosts,
): readonly Finding[] {
  const listed = [...sums].flatMap(([path, expected]): Finding | [] => {
    const found = files.get(path)?.sha256;
    if (found === expected || omitted.has(path)) return [];
    if (found === undefined) {
      return { kind: 'missing', path, what: rejected.get(path) ?? `${path} is missing` };
    }
    const what = `${path} is sha256:${found}, not sha256:${expected} (${manifestName})`;
    return { kind: 'changed', path, what };
  });
  const extra = [...files.keys(), ...rejected.keys()]
    .filter((path) => !sums.has(path) && path !== manifestName && path !== signatureName)
    .map(
      (path): Finding => ({
        kind: 'extra',
        path,
        what: `${path} is not listed in ${manifestName}`,
      }),
    );
  const modes = findModeProblems(new Map([...files].map(([path, { mode }]) => [path, mode])));
  return [
    ...listed,
    ...extra,
    ...modes.map((what): Finding => ({ kind: 'mode', path: '', what })),
    ...findDifferingCopies(sharedCode).map((copy): Finding => ({ kind: 'copy', ...copy })),
  ];
}

/** The fields about the cluster that every format of plan.json has. */
const planObject = z.object({
  cluster: z.object({
    name: id,
    hosts: z.array(z.looseObject({ id })),
  }),
});

const incidentObject = z.object({
  quorum: z.object({ verdict: z.literal('lost') }),
  recovery: z.object({ host: id }),
});

const findingCodes = {
  changed: 'BUN031',
  missing: 'BUN032',
  extra: 'BUN033',
  mode: 'BUN034',
  copy: 'REV005',
} as const;

/** Converts a problem in a bundle into an error message about the path `file`. */
export function describeBundleProblem({ kind, what }: Finding, file: string): Diagnostic {
  return problem(findingCodes[kind], file, what);
}

export function describeMissingPlan(name: string): Diagnostic {
  return problem('BUN030', name, `${name} has no plan.json that matches ${manifestName}`);
}

const problem = createDiagnosticFactory({
  BUN030: [
    'SHA256SUMS defines which files belong to the bundle.',
    'Specify a directory from "plan compile" or an archive from "plan pack".',
  ],
  BUN031: [
    'The file is not the one that was compiled and reviewed.',
    'Do not use it. Copy the reviewed bundle again.',
  ],
  BUN032: ['The bundle is incomplete.', 'Copy the reviewed bundle again.'],
  BUN033: [
    'The file was not reviewed with the bundle, and could be run by mistake.',
    'Remove it from the bundle.',
  ],
  BUN034: modeAdvice,
  REV005: [
    'Each function is reviewed only once, so all copies must be identical.',
    'Do not run the script. Compile again and compare.',
  ],
});
