// A bundle in a directory or an archive -> what is there: paths, sums, modes and the few texts that matter.

import { createHash, type Hash } from 'node:crypto';
import { createReadStream, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createGunzip } from 'node:zlib';
import { manifestName, signatureName } from '../bundle/bundle.ts';
import { walk } from '../bundle/tree.ts';
import { getErrorCode, readRegularFile } from '../io/read.ts';
import { BadArchive, isSafe, limits, tarReader } from './tar.ts';

/** One file that is there. */
interface SeenFile {
  readonly sha256: string;
  readonly mode: number;
}

/** A bundle, or a part of one, as it is. */
export interface ScannedFile {
  readonly files: ReadonlyMap<string, SeenFile>;
  /** SHA256SUMS, its signature and each plan.json, by path. */
  readonly texts: ReadonlyMap<string, string>;
}

/** Bytes: texts that are kept are not larger. */
const largestText = 256 * 1024 * 1024;

function isKept(path: string): boolean {
  return path === manifestName || path === signatureName || /^(?:[^/]+\/)?plan\.json$/u.test(path);
}

/** Takes files one after another. */
function collector() {
  const files = new Map<string, SeenFile>();
  const texts = new Map<string, string>();
  let open: { path: string; mode: number; hash: Hash; kept: Buffer[] | null; size: number } | null =
    null;
  const close = (): void => {
    if (open === null) return;
    const { path, mode, hash, kept } = open;
    files.set(path, { sha256: hash.digest('hex'), mode: mode & 0o7777 });
    if (kept !== null) texts.set(path, Buffer.concat(kept).toString('utf8'));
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
      open.kept.push(Buffer.from(part));
    },
    seen(): ScannedFile {
      close();
      return { files, texts };
    },
  };
}

/**
 * What is in a directory. Links are not followed.
 *
 * @throws BadArchive for what cannot be read, or be part of a bundle; and what the file system throws.
 */
export function scanDirectory(directory: string): ScannedFile {
  const collect = collector();
  // Someone's home directory is not read to the end to find that out.
  if (!readdirSync(directory).includes(manifestName)) return collect.seen();
  for (const path of walk(directory)) {
    if (!isSafe(path)) throw new BadArchive(`the name ${JSON.stringify(path)} is not accepted`);
    const read = readRegularFile(join(directory, path), limits.file);
    if (typeof read === 'string') throw new BadArchive(`${path}: ${read}`);
    collect.begin(path, read.mode);
    collect.data(read.bytes);
  }
  return collect.seen();
}

/**
 * What is in an archive, below the one folder that all of its files are in. Nothing is written.
 *
 * @throws BadArchive if it is not an archive of a bundle; and what the file system throws.
 */
export async function scanArchive(file: string): Promise<ScannedFile> {
  const collect = collector();
  let folder: string | null = null;
  const reader = tarReader({
    begin: ({ path, mode }) => {
      const [top = '', ...rest] = path.split('/');
      folder ??= top;
      if (rest.length === 0 || top !== folder) {
        throw new BadArchive(`${path} is not in the one folder of the archive`);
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
  return collect.seen();
}
