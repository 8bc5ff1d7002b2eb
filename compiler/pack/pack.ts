// Packs a bundle into one archive per host, plus a complete one.

import { mkdirSync, readFileSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { findEnclosingBundle } from '../bundle/detect.ts';
import type { Holder } from '../bundle/holders.ts';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { isExecutable } from '../bundle/modes.ts';
import { openStagingArea } from '../bundle/staging.ts';
import { exists, isFile } from '../bundle/tree.ts';
import { type HostId, hostState } from '../cluster/hosts.ts';
import { createDiagnosticFactory } from '../diagnostics/diagnostic.ts';
import { type Report, reportCannotRun, reportProblems } from '../diagnostics/result.ts';
import { getErrorMessage } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { compareText } from '../text/characters.ts';
import { type CompressedEntry, createCompressor, type Written, writeArchive } from './archive.ts';
import {
  type CheckedBundle,
  checkBundleIntegrity,
  describeBundleProblem,
  describeMissingPlan,
} from './integrity.ts';
import { scanBundle } from './scan.ts';
import { signManifest } from './sign.ts';
import { findSupersededArchives, setAside } from './supersede.ts';

export interface PackRequest {
  /** The output directory. If null, it is next to the bundle, with `-packed` appended to the bundle's name. */
  readonly out: string | null;
  /** The SSH private key with which to sign the bundle, or null to leave it unsigned. */
  readonly key: string | null;
  readonly progress: (doing: string) => void;
}

export interface PackedArchive extends Written {
  readonly file: string;
  /** The host that the archive is for, or null for the complete archive. */
  readonly host: HostId | null;
  readonly address: string | null;
  /** The host's state as the inventory declares it. Null before an incident. */
  readonly hostState: string | null;
  /**
   * Whether the host should run set-up.sh after unpacking. False during an incident, because set-up.sh needs quorum.
   */
  readonly hasSetUp: boolean;
  readonly files: number;
  readonly state: 'written' | 'unchanged';
}

export interface Packed {
  readonly directory: string;
  /**
   * The top-level directory in each archive. Its name includes the bundle's digest, so two bundles never mix on a host.
   */
  readonly folder: string;
  readonly manifest: string;
  readonly signed: boolean;
  /** The recovery host, or null if the bundle was compiled before an incident. */
  readonly recoveryHost: HostId | null;
  readonly archives: readonly PackedArchive[];
  /** The directory to which the archives of an earlier bundle were moved, if there were any. */
  readonly replaced: string | null;
}

type Cluster = NonNullable<CheckedBundle['cluster']>;
type Host = Cluster['hosts'][number];

/** Packs a complete, verified bundle. Never overwrites a file. */
export async function packBundle(directory: string, request: PackRequest): Promise<Report<Packed>> {
  request.progress('Checking the bundle');
  const scanned = await scanBundle(directory, 'directory');
  if (!scanned.ok) {
    const what = `${directory} cannot be read: ${scanned.reason}`;
    return reportCannotRun([problem('BUN035', directory, what)]);
  }
  const out = request.out ?? `${resolve(directory)}-packed`;
  const around = findEnclosingBundle(join(out, 'archive'));
  if (around !== null) {
    return reportCannotRun([problem('BUN044', out, `${out} is in the bundle ${around}`)]);
  }
  const checked = checkBundleIntegrity(directory, scanned.scan);
  if (!checked.ok) return reportCannotRun(checked.diagnostics);
  const { bundle } = checked;
  if (bundle.cluster === null) return reportCannotRun([describeMissingPlan(directory)]);
  const problems = [
    // Modes are set while packing, so wrong ones on disk do not matter.
    ...bundle.findings
      .filter(({ kind }) => kind !== 'mode')
      .map((finding) => describeBundleProblem(finding, directory)),
    ...bundle.absent.map((host) =>
      problem('BUN036', directory, `the scripts for ${host} are missing`),
    ),
  ];
  if (problems.length > 0) return reportProblems(problems);

  const unlisted = new Map([...scanned.scan.texts].filter(([path]) => !bundle.sums.has(path)));
  if (request.key !== null) {
    const signed = await signManifest(unlisted.get(manifestName) ?? '', request.key);
    if (!signed.ok) {
      const what = `${manifestName} cannot be signed with ${request.key}: ${signed.reason}`;
      return reportCannotRun([problem('BUN040', request.key, what)]);
    }
    unlisted.set(signatureName, signed.text);
  }
  try {
    const { cluster } = bundle;
    const folder = `${cluster.name}-${bundle.manifest.slice(0, 12)}`;
    return await writeArchives({ ...request, directory, out, folder, bundle, cluster, unlisted });
  } catch (error) {
    const what = `the archives cannot be written: ${getErrorMessage(error)}`;
    return reportCannotRun([problem('BUN038', out, what)]);
  }
}

interface Packing extends PackRequest {
  readonly directory: string;
  readonly out: string;
  readonly folder: string;
  readonly bundle: CheckedBundle;
  readonly cluster: Cluster;
  /** The text of the files that SHA256SUMS cannot list, by path: SHA256SUMS itself, and its signature. */
  readonly unlisted: ReadonlyMap<string, string>;
}

/** Writes all archives to a temporary directory, and moves them into place only when every one is complete. */
async function writeArchives(packing: Packing): Promise<Report<Packed>> {
  const { out, folder, bundle, cluster, unlisted, progress } = packing;
  // Create the temporary directory inside the output directory, because a rename cannot cross file systems. The output
  // directory may be a mount point, such as a USB stick.
  const work = openStagingArea(resolve(out, 'archives'));
  try {
    mkdirSync(work.fresh);
    const selectFiles = createFileSelector(await compressFiles(packing));
    const { manifest, recoveryHost } = bundle;
    const canSetUp = recoveryHost === null && bundle.sums.has('set-up.sh');
    const archives: PackedArchive[] = [];
    const staged = new Map<string, string>();
    for (const host of [...cluster.hosts, null]) {
      const name = `${cluster.name}-${host?.id ?? getCompleteArchiveSuffix(cluster)}.tar.gz`;
      progress(`Packing ${name}`);
      await nextTurn();
      // If the cluster has only one host, give that host all files. Its archive has every script anyway, so
      // `plan verify` takes it for the complete bundle, and would report any other file as missing.
      const files = selectFiles(cluster.hosts.length === 1 ? null : host);
      const [file, draft] = [join(out, name), join(work.fresh, name)];
      const written = writeArchive(
        draft,
        files.map(({ entry }) => entry),
      );
      const existing = await findEquivalentArchive(file, written, files, packing);
      if (existing === null) staged.set(file, draft);
      archives.push({
        file,
        host: host?.id ?? null,
        address: Array.isArray(host?.addresses) ? String(host.addresses[0]) : null,
        hostState: hostState.safeParse(host?.state).data ?? null,
        hasSetUp: canSetUp && host !== null,
        files: files.length,
        state: existing === null ? 'written' : 'unchanged',
        ...(existing ?? written),
      });
    }
    const unchanged = new Set(archives.flatMap(({ file }) => (staged.has(file) ? [] : file)));
    const superseded = await findSupersededArchives(out, cluster.name, unchanged);
    const conflicts = [...staged.keys()]
      .filter((file) => exists(file) && !superseded.includes(file))
      .map((file) =>
        problem('BUN037', file, `${file} exists, and is not an archive of cluster ${cluster.name}`),
      );
    if (conflicts.length > 0) return reportCannotRun(conflicts);
    mkdirSync(out, { recursive: true });
    const replaced = superseded.length === 0 ? null : setAside(out, superseded);
    for (const [file, draft] of staged) renameSync(draft, file);
    const signed = unlisted.has(signatureName);
    const result = { directory: out, folder, manifest, signed, recoveryHost, archives, replaced };
    return { exit: 0, diagnostics: [], result };
  } finally {
    work.close();
  }
}

interface CompressedFile {
  readonly path: string;
  readonly holder: Holder;
  readonly entry: CompressedEntry;
}

/** Reads and compresses every file of the bundle. Throws if a file has changed since it was verified. */
async function compressFiles({ directory, folder, bundle, unlisted, progress }: Packing) {
  progress('Compressing the files');
  const compress = createCompressor();
  const files: CompressedFile[] = [];
  for (const path of [...bundle.sums.keys(), ...unlisted.keys()]) {
    await nextTurn(); // so that signal handlers can run
    const text = unlisted.get(path);
    const bytes = text === undefined ? readFileSync(join(directory, path)) : Buffer.from(text);
    if (text === undefined && sha256(bytes) !== bundle.sums.get(path)) {
      throw new Error(`${path} changed while it was being packed`);
    }
    const mode = isExecutable(path) ? 0o755 : 0o644;
    files.push({
      path,
      holder: bundle.holders.get(path) ?? { kind: 'everyone' },
      entry: compress({ path: `${folder}/${path}`, mode, bytes }),
    });
  }
  return files;
}

/**
 * Returns a function that lists the files for one host's archive, sorted by path. Pass null instead of a host to list
 * all files.
 */
function createFileSelector(files: readonly CompressedFile[]) {
  const scriptsOf = new Map<string, CompressedFile[]>();
  for (const file of files) {
    if (file.holder.kind !== 'script') continue;
    const scripts = scriptsOf.get(file.holder.host) ?? [];
    scriptsOf.set(file.holder.host, scripts);
    scripts.push(file);
  }
  const common = files.filter(({ holder }) => holder.kind === 'everyone');
  // Give every server all documents. A bundle of an earlier release has a runbook and monitoring files for each
  // possible recovery host, and a server may need any of them.
  const documents = files.filter(({ holder }) => holder.kind === 'document');
  const select = ({ id, mode }: Host) => [
    ...common,
    ...(mode === 'client' ? [] : documents),
    ...(scriptsOf.get(id) ?? []),
  ];
  return (host: Host | null) =>
    (host === null ? [...files] : select(host)).sort((a, b) => compareText(a.path, b.path));
}

/** Returns the suffix of the complete archive, which is `all` unless a host has that name. */
function getCompleteArchiveSuffix({ hosts }: Cluster): string {
  let name = 'all';
  while (hosts.some(({ id }) => id === name)) name += '-hosts';
  return name;
}

/**
 * Checks whether the archive at `file` already contains exactly these files. Returns its checksum and size if so, and
 * otherwise null. The unpacked contents are compared, because earlier releases compressed the same files differently.
 */
async function findEquivalentArchive(
  file: string,
  written: Written,
  files: readonly CompressedFile[],
  { bundle, unlisted }: Packing,
): Promise<Written | null> {
  if (!isFile(file)) return null;
  const bytes = readFileSync(file);
  const existing = { sha256: sha256(bytes), bytes: bytes.length };
  if (existing.sha256 === written.sha256) return existing;
  const scanned = await scanBundle(file, 'archive');
  if (!scanned.ok || scanned.scan.files.size !== files.length) return null;
  const isSame = ({ path }: CompressedFile) =>
    scanned.scan.files.get(path)?.sha256 ===
    (bundle.sums.get(path) ?? sha256(unlisted.get(path) ?? ''));
  return files.every(isSame) ? existing : null;
}

const problem = createDiagnosticFactory({
  BUN035: [
    'Only regular files with plain names can be part of a bundle.',
    'Specify a directory from "plan compile".',
  ],
  BUN036: [
    'Archives are made from the complete bundle, for every host.',
    'Pack the directory that "plan compile" wrote, not one that was unpacked from a host archive.',
  ],
  BUN037: [
    "plan sets aside only this cluster's earlier archives, and never overwrites a file.",
    'Move it, or pack to another directory with --out.',
  ],
  BUN038: ['No archive was written.', 'Fix the error above, or choose a different directory.'],
  BUN044: [
    'The bundle would no longer pass verification.',
    'Pass a directory outside the bundle to --out.',
  ],
  BUN040: [
    'A signature was requested with --sign.',
    'Specify a private key that ssh-keygen can use, or omit --sign.',
  ],
});
