// Writes reproducible .tar.gz files. Compression is done in JavaScript, because zlib's output
// varies between processors and Node releases.

import { createHash } from 'node:crypto';
import { closeSync, openSync, writeSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { gzipSync } from 'fflate';
import { sha256 } from '../io/sha256.ts';
import { type Entry, endOfArchive, entryBlocks } from './tar.ts';

/** Small files are grouped into gzip members of about this size. */
const gzipMemberBytes = 4 * 1024 * 1024;

export interface Written {
  readonly sha256: string;
  readonly bytes: number;
}

/** Compressed members by the sha256 of their blocks: every host gets the same tools. */
export type Compressed = Map<string, Uint8Array>;

/** Fails if the file already exists. */
export async function writeArchive(
  file: string,
  entries: Iterable<Entry>,
  known: Compressed,
): Promise<Written> {
  const hash = createHash('sha256');
  let bytes = 0;
  const descriptor = openSync(file, 'wx', 0o644);
  const write = (part: Uint8Array): void => {
    for (let at = 0; at < part.length; ) at += writeSync(descriptor, part, at);
    hash.update(part);
    bytes += part.length;
  };
  try {
    let waiting: Buffer[] = [];
    let size = 0;
    const flush = (): void => {
      if (size > 0) write(compress(Buffer.concat(waiting)));
      waiting = [];
      size = 0;
    };
    for (const entry of entries) {
      const blocks = entryBlocks(entry);
      if (blocks.length > gzipMemberBytes) {
        // Yield to the event loop so that signal handlers can run.
        await nextTurn();
        flush();
        write(compressCached(blocks, known));
        continue;
      }
      waiting.push(blocks);
      size += blocks.length;
      if (size > gzipMemberBytes) flush();
    }
    waiting.push(endOfArchive);
    size += endOfArchive.length;
    flush();
  } finally {
    closeSync(descriptor);
  }
  return { sha256: hash.digest('hex'), bytes };
}

function compressCached(blocks: Buffer, known: Compressed): Uint8Array {
  const key = sha256(blocks);
  const found = known.get(key) ?? compress(blocks);
  known.set(key, found);
  return found;
}

function compress(bytes: Uint8Array): Uint8Array {
  return gzipSync(bytes, { level: 6, mtime: 0 });
}
