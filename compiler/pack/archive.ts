// Writes reproducible .tar.gz files. Compression is done in JavaScript, because zlib's output varies between processors
// and Node releases. A gzip file may be a series of separately compressed pieces, called members. Text that recurs in
// several files or archives is therefore compressed only once.

import { createHash } from 'node:crypto';
import { closeSync, openSync, writeSync } from 'node:fs';
import { gzipSync } from 'fflate';
import { memoize } from '../text/memoize.ts';
import { type Entry, encodeTarEntry, endOfArchive } from './tar.ts';

export interface Written {
  readonly sha256: string;
  readonly bytes: number;
}

/** One file of a tar archive, as a series of separately compressed gzip pieces. */
export type CompressedEntry = readonly Uint8Array[];

/**
 * Matches the text that many scripts have in common: the arrays of hosts, and the shared functions up to the end of the
 * script.
 */
const sharedText =
  /^(?:(?:readonly|declare) -[aA] \w+=\((?:.*|\n(?: .*\n)*)\)\n)+|^# ---- functions\n[^\0]*/gmu;

/**
 * Text that several scripts share is compressed separately only if it has at least this many bytes. For shorter text,
 * gzip's overhead would exceed the saving.
 */
const smallestShared = 2048;

/**
 * Returns a function that compresses one file for a tar archive. That function caches the compressed form of any text
 * that several scripts share, so such text is compressed only once.
 */
export function createCompressor(): (entry: Entry) => CompressedEntry {
  const compressShared = memoize((text) => compress(Buffer.from(text, 'latin1')));
  return (entry) => {
    const blocks = encodeTarEntry(entry);
    if (!entry.path.endsWith('.sh')) return [compress(blocks)];
    const members: Uint8Array[] = [];
    let done = 0;
    // latin1 has one character for each byte, so the offset of a match is also its offset in `blocks`.
    for (const { 0: text, index } of blocks.toString('latin1').matchAll(sharedText)) {
      if (text.length < smallestShared) continue;
      // Compress the text that is unique to this script at gzip's fastest level, 1. There are thousands of such small
      // pieces, and a higher level gains little.
      members.push(compress(blocks.subarray(done, index), 1), compressShared(text));
      done = index + text.length;
    }
    const rest = blocks.subarray(done);
    const isPadding = rest.every((byte) => byte === 0);
    return [...members, isPadding ? compressShared(rest.toString('latin1')) : compress(rest)];
  };
}

const lastMember = compress(endOfArchive);

/** Writes the compressed files as one .tar.gz, and returns its checksum and size. Throws if `file` already exists. */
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
