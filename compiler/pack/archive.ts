// Writes reproducible .tar.gz files. Compression is done in JavaScript, because zlib's output varies
// between processors and Node releases. A gzip file may consist of many members, so whatever recurs
// in several files or archives is compressed only once.

import { createHash } from 'node:crypto';
import { closeSync, openSync, writeSync } from 'node:fs';
import { gzipSync } from 'fflate';
import { memoize } from '../text/memoize.ts';
import { type Entry, endOfArchive, entryBlocks } from './tar.ts';

export interface Written {
  readonly sha256: string;
  readonly bytes: number;
}

/** The tar blocks of one file, as gzip members. */
export type CompressedEntry = readonly Uint8Array[];

/**
 * Matches the text that many scripts have in common: the arrays of hosts, and everything from the shared functions on.
 */
const sharedText =
  /^(?:(?:readonly|declare) -[aA] \w+=\((?:.*|\n(?: .*\n)*)\)\n)+|^# ---- functions\n[^\0]*/gmu;

/**
 * Shared text that is shorter than this many bytes gets no gzip member of its own, because the overhead would exceed
 * the saving.
 */
const smallestShared = 2048;

export function createCompressor(): (entry: Entry) => CompressedEntry {
  const compressShared = memoize((text) => compress(Buffer.from(text, 'latin1')));
  return (entry) => {
    const blocks = entryBlocks(entry);
    if (!entry.path.endsWith('.sh')) return [compress(blocks)];
    const members: Uint8Array[] = [];
    let done = 0;
    // In latin1, an index into the text is an index into the bytes.
    for (const { 0: text, index } of blocks.toString('latin1').matchAll(sharedText)) {
      if (text.length < smallestShared) continue;
      // Compressing these thousands of small parts takes most of the time, and a higher level gains little.
      members.push(compress(blocks.subarray(done, index), 1), compressShared(text));
      done = index + text.length;
    }
    const rest = blocks.subarray(done);
    const isPadding = rest.every((byte) => byte === 0);
    return [...members, isPadding ? compressShared(rest.toString('latin1')) : compress(rest)];
  };
}

const lastMember = compress(endOfArchive);

/** Fails if the file already exists. */
export function writeArchive(file: string, entries: readonly CompressedEntry[]): Written {
  const hash = createHash('sha256');
  let bytes = 0;
  const descriptor = openSync(file, 'wx', 0o644);
  try {
    for (const members of [...entries, [lastMember]]) {
      const part = Buffer.concat(members);
      for (let at = 0; at < part.length;) at += writeSync(descriptor, part, at);
      hash.update(part);
      bytes += part.length;
    }
  } finally {
    closeSync(descriptor);
  }
  return { sha256: hash.digest('hex'), bytes };
}

function compress(bytes: Uint8Array, level: 1 | 6 = 6): Uint8Array {
  return gzipSync(bytes, { level, mtime: 0 });
}
