// Packs a bundle into one archive per host, plus a complete one.

import { lstatSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import { findEnclosingBundle } from '../bundle/detect.ts';
import { isExecutable } from '../bundle/modes.ts';
import { openStagingArea } from '../bundle/staging.ts';
import { exists, isFile } from '../bundle/tree.ts';
import type { HostId } from '../cluster/hosts.ts';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { getErrorMessage } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { compareText } from '../text/characters.ts';
import { type Compressed, type Written, writeArchive } from './archive.ts';
import { type CheckedBundle, checkIntegrity } from './integrity.ts';
import { type BundleScan, scanDirectory } from './scan.ts';
import { signManifest } from './sign.ts';
import type { Entry } from './tar.ts';

export interface PackRequest {
  /** Null: next to the bundle, with `-packed` after its name. */
  readonly out: string | null;
  /** A private key for ssh-keygen, or null. */
  readonly key: string | null;
  readonly progress: (doing: string) => void;
}

interface Packed extends Written {
  readonly file: string;
  /** Null: it is for all hosts. */
  readonly host: HostId | null;
  readonly files: number;
  readonly state: 'written' | 'unchanged';
}

/** `exit` is 0 on success, 1 if problems were found and 2 if the command could not run. */
export interface PackOutcome {
  readonly exit: 0 | 1 | 2;
  readonly diagnostics: readonly Diagnostic[];
  readonly result: {
    readonly directory: string;
    /** The top-level directory. It includes the digest, so different bundles never mix on a host. */
    readonly folder: string;
    readonly manifest: string;
    readonly signed: boolean;
    readonly archives: readonly Packed[];
  } | null;
}

/** Packs a complete, verified bundle. Never overwrites a different archive. */
export async function packBundle(directory: string, request: PackRequest): Promise<PackOutcome> {
  request.progress('Checking the bundle');
  let scan: BundleScan;
  try {
    scan = scanDirectory(directory);
  } catch (error) {
    const what = `${directory} cannot be read: ${getErrorMessage(error)}`;
    return failed(2, [problem('BUN035', directory, what)]);
  }
  const out = request.out ?? `${resolve(directory)}-packed`;
  const around = findEnclosingBundle(join(out, 'archive'));
  if (around !== null) {
    return failed(2, [problem('BUN044', out, `${out} is in the bundle ${around}`)]);
  }
  const { bundle, diagnostics: found } = checkIntegrity(directory, scan);
  if (bundle === null) return failed(2, found);
  // Modes are set while packing, so wrong ones on disk do not matter.
  const diagnostics = found.filter(({ code }) => code !== 'BUN034');
  const partial = bundle.absent.map((host) =>
    problem('BUN036', directory, `the scripts for ${host} are missing`),
  );
  if (diagnostics.length + partial.length > 0) return failed(1, [...diagnostics, ...partial]);
  const manifest = scan.texts.get(manifestName) ?? '';
  let signature = scan.texts.get(signatureName) ?? null;
  if (request.key !== null) {
    const signed = signManifest(manifest, request.key);
    if (typeof signed === 'string') {
      const what = `${manifestName} cannot be signed with ${request.key}: ${signed}`;
      return failed(2, [problem('BUN040', request.key, what)]);
    }
    signature = signed.text;
  }
  const added = [
    { path: manifestName, mode: 0o644, bytes: Buffer.from(manifest) },
    ...(signature === null
      ? []
      : [{ path: signatureName, mode: 0o644, bytes: Buffer.from(signature) }]),
  ];
  try {
    return await write({ directory, out, bundle, scan, added }, request.progress);
  } catch (error) {
    const what = `the archives cannot be written: ${getErrorMessage(error)}`;
    return failed(2, [problem('BUN038', out, what)]);
  }
}

interface Packing {
  readonly directory: string;
  readonly out: string;
  readonly bundle: CheckedBundle;
  readonly scan: BundleScan;
  /** Entries that SHA256SUMS does not list. */
  readonly added: readonly Entry[];
}

/** Stages all archives before publishing any of them. */
async function write(
  { directory, out, bundle, scan, added }: Packing,
  progress: PackRequest['progress'],
): Promise<PackOutcome> {
  const { cluster, manifest, hosts, scripts, paths } = bundle;
  const folder = `${cluster}-${manifest.slice(0, 12)}`;
  // Stage inside the output directory, which may be a mount point such as a USB stick.
  const work = openStagingArea(resolve(out, 'archives'));
  const known: Compressed = new Map();
  try {
    mkdirSync(work.fresh);
    const archives: (Packed & { readonly from: string })[] = [];
    for (const host of [...hosts, null]) {
      const name = `${cluster}-${host ?? nameForAll(hosts)}.tar.gz`;
      progress(`Packing ${name}`);
      const wanted = paths.filter((path) => host === null || (scripts.get(path) ?? host) === host);
      const entries = entriesOf(directory, folder, wanted, scan, added);
      const from = join(work.fresh, name);
      const written = await writeArchive(from, entries, known);
      const file = join(out, name);
      const state = isSame(file, written) ? 'unchanged' : 'written';
      archives.push({ file, host, files: wanted.length + added.length, state, from, ...written });
    }
    const conflicts = archives
      .filter(({ state, file }) => state === 'written' && exists(file))
      .map(({ file }) => problem('BUN037', file, `${file} already exists with different contents`));
    if (conflicts.length > 0) return failed(2, conflicts);
    mkdirSync(out, { recursive: true });
    for (const { state, from, file } of archives) {
      if (state === 'written') renameSync(from, file);
    }
    const signed = added.some(({ path }) => path === signatureName);
    const placed = archives.map(({ from, ...archive }) => archive);
    return succeeded({ directory: out, folder, manifest, signed, archives: placed });
  } finally {
    work.close();
  }
}

/** `all`, unless a host has this name. */
function nameForAll(hosts: readonly HostId[]): string {
  let name = 'all';
  while (hosts.includes(name)) name += '-hosts';
  return name;
}

function isSame(file: string, { bytes, sha256: sum }: Written): boolean {
  return isFile(file) && lstatSync(file).size === bytes && sha256(readFileSync(file)) === sum;
}

/** Yields the files in path order. Throws if one changed after verification. */
function* entriesOf(
  directory: string,
  folder: string,
  paths: readonly string[],
  scan: BundleScan,
  added: readonly Entry[],
): Generator<Entry> {
  const others = new Map(added.map((entry) => [entry.path, entry]));
  for (const path of [...paths, ...others.keys()].sort(compareText)) {
    const other = others.get(path);
    if (other !== undefined) {
      yield { ...other, path: `${folder}/${path}` };
      continue;
    }
    const bytes = readFileSync(join(directory, path));
    if (sha256(bytes) !== scan.files.get(path)?.sha256) {
      throw new Error(`${path} changed while it was being packed`);
    }
    yield { path: `${folder}/${path}`, mode: isExecutable(path) ? 0o755 : 0o644, bytes };
  }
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
    'Existing archives may be in use, so they are never overwritten.',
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

function failed(exit: 1 | 2, diagnostics: readonly Diagnostic[]): PackOutcome {
  return { exit, diagnostics, result: null };
}

function succeeded(result: NonNullable<PackOutcome['result']>): PackOutcome {
  return { exit: 0, diagnostics: [], result };
}
