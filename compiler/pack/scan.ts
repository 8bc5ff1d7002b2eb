// Collects paths, checksums and modes from a bundle directory or archive.

import { createHash, type Hash } from 'node:crypto';
import { createReadStream, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createGunzip } from 'node:zlib';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import { listFiles } from '../bundle/tree.ts';
import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import { getErrorCode, getErrorMessage, readFileBytes } from '../io/read.ts';
import { indexSharedCode, type SharedCodeIndex } from './copies.ts';
import { BadArchive, createTarReader, isSafePath, limits } from './tar.ts';

interface ScannedFile {
  readonly sha256: string;
  readonly mode: number;
}

export interface BundleScan {
  readonly files: ReadonlyMap<string, ScannedFile>;
  /** SHA256SUMS, its signature and each plan.json, by path. */
  readonly texts: ReadonlyMap<string, string>;
  readonly sharedCode: SharedCodeIndex;
  /** What cannot be part of a bundle, such as a link, with the reason. */
  readonly rejected: ReadonlyMap<string, string>;
}

/** The size limit for files whose text is kept in memory. */
const largestText = 256 * 1024 * 1024;

function isKept(path: string): boolean {
  return (
    path === manifestName || path === signatureName || /^(?:[^/]+\/)?plan\.json$|\.sh$/u.test(path)
  );
}

function collector() {
  const files = new Map<string, ScannedFile>();
  const texts = new Map<string, string>();
  const sharedCode: SharedCodeIndex = new Map();
  const rejected = new Map<string, string>();
  let open: {
    path: string;
    mode: number;
    hash: Hash;
    kept: Uint8Array[] | null;
    size: number;
  } | null = null;
  const close = (): void => {
    if (open === null) return;
    const { path, mode, hash, kept } = open;
    files.set(path, { sha256: hash.digest('hex'), mode: mode & 0o7777 });
    if (kept !== null) {
      const text = Buffer.concat(kept).toString('utf8');
      if (path.endsWith('.sh')) indexSharedCode(sharedCode, path, text);
      else texts.set(path, text);
    }
    open = null;
  };
  return {
    begin(path: string, mode: number): void {
      close();
      open = { path, mode, hash: createHash('sha256'), kept: isKept(path) ? [] : null, size: 0 };
    },
    data(part: Uint8Array): void {
      if (open === null) return;
      open.hash.update(part);
      open.size += part.length;
      if (open.kept === null) return;
      if (open.size > largestText) throw new BadArchive(`${open.path} is too large`);
      open.kept.push(part);
    },
    reject(path: string, reason: string): void {
      rejected.set(path, reason);
    },
    scan(): BundleScan {
      close();
      return { files, texts, sharedCode, rejected };
    },
  };
}

/** Does not follow links. Throws if the directory cannot be listed. */
export function scanDirectory(directory: string): BundleScan {
  const collect = collector();
  // Return early rather than hash an unrelated tree, such as a home directory.
  if (!readdirSync(directory).includes(manifestName)) return collect.scan();
  for (const path of listFiles(directory)) {
    const read = readFileBytes(join(directory, path), limits.file);
    if (!isSafePath(path)) {
      collect.reject(path, `the name ${JSON.stringify(path)} is not accepted`);
    } else if (!read.ok) {
      collect.reject(path, `${path}: ${read.reason}`);
    } else {
      collect.begin(path, read.mode);
      collect.data(read.bytes);
    }
  }
  return collect.scan();
}

/** Streams an archive without unpacking it. Throws BadArchive if it is not a packed bundle. */
async function scanArchive(file: string): Promise<BundleScan> {
  const collect = collector();
  let folder: string | null = null;
  const reader = createTarReader({
    begin: ({ path, mode }) => {
      const [top = '', ...rest] = path.split('/');
      folder ??= top;
      if (rest.length === 0 || top !== folder) {
        throw new BadArchive(`${path} is outside the archive's top-level directory`);
      }
      collect.begin(rest.join('/'), mode);
    },
    data: collect.data,
  });
  const source = createReadStream(file);
  const gunzip = createGunzip();
  source.on('error', (error) => gunzip.destroy(error));
  try {
    for await (const part of source.pipe(gunzip)) reader.push(part as Buffer);
    reader.end();
  } catch (error) {
    if (!getErrorCode(error).startsWith('Z_')) throw error;
    throw new BadArchive('it is not a complete gzip file');
  } finally {
    source.destroy();
    gunzip.destroy();
  }
  return collect.scan();
}

/** Fails unless the target holds only regular files with plain names. */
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
