// Collects paths, checksums and modes from a bundle directory or archive.

import { createReadStream, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { manifestName, signatureName } from '../bundle/manifest.ts';
import { listFiles } from '../bundle/tree.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { getErrorCode, getErrorMessage, readFileBytes } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';
import { indexSharedCode, type SharedCodeIndex } from './copies.ts';
import { BadArchive, type Entry, isSafePath, limits, readArchive } from './tar.ts';

interface ScannedFile {
  readonly sha256: string;
  readonly mode: number;
}

export interface BundleScan {
  readonly files: ReadonlyMap<string, ScannedFile>;
  /** The text of SHA256SUMS, of its signature and of each plan.json, by path. */
  readonly texts: ReadonlyMap<string, string>;
  readonly sharedCode: SharedCodeIndex;
  /** Maps each path that a bundle must not contain, such as a link, to the reason. */
  readonly rejected: ReadonlyMap<string, string>;
}

/** Returns an empty record of a bundle's files, and a function that adds one file to the record. */
function createFileCollector() {
  const scan = {
    files: new Map<string, ScannedFile>(),
    texts: new Map<string, string>(),
    sharedCode: new Map() as SharedCodeIndex,
    rejected: new Map<string, string>(),
  };
  const add = ({ path, mode, bytes }: Entry): void => {
    scan.files.set(path, { sha256: sha256(bytes), mode: mode & 0o7777 });
    const readText = () => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
    if (path.endsWith('.sh')) indexSharedCode(scan.sharedCode, path, readText());
    if (path === manifestName || path === signatureName || basename(path) === 'plan.json')
      scan.texts.set(path, readText());
  };
  return { scan, add };
}

/**
 * Records the checksum and mode of each file in a bundle's directory, without following links. Throws if the directory
 * cannot be listed.
 */
export function scanDirectory(directory: string): BundleScan {
  const { scan, add } = createFileCollector();
  // Without SHA256SUMS this is not a bundle. Return early, to avoid hashing an unrelated tree such as a home directory.
  if (!readdirSync(directory).includes(manifestName)) return scan;
  for (const path of listFiles(directory)) {
    const read = readFileBytes(join(directory, path), limits.file);
    if (!isSafePath(path))
      scan.rejected.set(path, `the name ${JSON.stringify(path)} is not accepted`);
    else if (!read.ok) scan.rejected.set(path, `${path}: ${read.reason}`);
    else add({ ...read, path });
  }
  return scan;
}

/**
 * Records the checksum and mode of each file in an archive, without unpacking it. Throws BadArchive if it is not a
 * packed bundle.
 */
async function scanArchive(file: string): Promise<BundleScan> {
  const { scan, add } = createFileCollector();
  let folder: string | null = null;
  const addFile = (entry: Entry) => {
    const [top = '', ...rest] = entry.path.split('/');
    folder ??= top;
    if (rest.length === 0 || top !== folder) {
      throw new BadArchive(`${entry.path} is outside the archive's top-level directory`);
    }
    add({ ...entry, path: rest.join('/') });
  };
  const tar = pipeline(createReadStream(file), createGunzip(), () => {});
  try {
    await readArchive(tar, addFile);
  } catch (error) {
    if (!getErrorCode(error).startsWith('Z_')) throw error;
    throw new BadArchive('it is not a complete gzip file, and may have been damaged by copying');
  }
  return scan;
}

/**
 * Records the checksum and mode of each file in a directory or archive. Fails on a link, a special file or an unsafe
 * name.
 */
export async function scanBundle(
  target: string,
  form: 'directory' | 'archive',
): Promise<Result<{ scan: BundleScan }, Reason>> {
  try {
    const scan = form === 'directory' ? scanDirectory(target) : await scanArchive(target);
    const [reason] = scan.rejected.values();
    return reason === undefined ? { ok: true, scan } : failBecause(reason);
  } catch (error) {
    return failBecause(getErrorMessage(error));
  }
}
