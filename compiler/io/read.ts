// A file -> its text, or why it cannot be read. Every wait and every read has a limit.

import { isUtf8 } from 'node:buffer';
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readFileSync,
  readSync,
  type Stats,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { truncate } from '../util/characters.ts';

/** How much is read of a file that a person names, in bytes. */
const inputLimit = 16 * 1024 * 1024;
/** Plans of large clusters are longer than any inventory; and so are files of a bundle. */
export const planLimit = 256 * 1024 * 1024;

/** How long a pipe is waited for, in milliseconds: without a writer, and with one that is silent. */
const patience = { nobody: 2000, silent: 30_000 };

/** What `-` is called in diagnostics. */
const standardInput = '<stdin>';

/** The name of an input in diagnostics. */
export function inputName(file: string): string {
  return file === '-' ? standardInput : file;
}

/**
 * The text of what a person names: a file, a pipe or `-`, in any encoding that editors write. Or the
 * diagnostic that says why there is none: a device, a directory, a pipe that nobody writes to, too much.
 */
export async function readInput(file: string, limit = inputLimit): Promise<string | Diagnostic> {
  let descriptor: number | null = null;
  try {
    const isStandard = file === '-' || file === '/dev/stdin';
    const unfit = unfitFor(isStandard ? fstatSync(0) : statSync(file), limit);
    if (unfit !== null) return unreadable(file, unfit);
    descriptor = isStandard ? 0 : openSync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const kind = fstatSync(descriptor);
    // Opened by Node as a stream, a pipe or socket no longer blocks a read.
    if (isStandard && !kind.isFile()) process.stdin.pause();
    const bytes = await readAll(descriptor, kind.isFIFO() && !isStandard, limit);
    return typeof bytes === 'string' ? unreadable(file, bytes) : decoded(file, bytes);
  } catch (error) {
    return unreadable(file, reasonOf(error));
  } finally {
    if (descriptor !== null && descriptor > 0) closeSync(descriptor);
  }
}

/** The text of a regular file of a bundle, byte for byte: digests are computed from it. */
export function readText(file: string): string | Diagnostic {
  const read = readRegularFile(file, planLimit);
  return typeof read === 'string' ? unreadable(file, read) : exactly(file, read.bytes);
}

/**
 * The bytes of a regular file and its mode, or why it has none. Links are not followed, and it is opened once, so
 * that nothing can take its place.
 */
export function readRegularFile(
  file: string,
  limit: number,
): { readonly bytes: Buffer; readonly mode: number } | string {
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
  let descriptor: number | null = null;
  try {
    descriptor = openSync(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    const found = fstatSync(descriptor);
    if (!found.isFile()) return 'it is not a regular file';
    if (found.size > limit) return tooLarge(limit);
    return { bytes: readFileSync(descriptor), mode: found.mode };
  } catch (error) {
    return getErrorCode(error) === 'ELOOP' ? 'it is a symbolic link' : reasonOf(error);
  } finally {
    if (descriptor !== null) closeSync(descriptor);
  }
}

/** Why a file of that kind is not read, or null. */
function unfitFor(kind: Stats, limit: number): string | null {
  if (kind.isDirectory()) return 'it is a directory';
  if (kind.isCharacterDevice() && process.stdin.isTTY && kind.rdev === fstatSync(0).rdev) {
    return 'it is a terminal; give a file, or a pipe with the text';
  }
  if (kind.isCharacterDevice() || kind.isBlockDevice()) return 'it is a device';
  if (kind.isFile() && kind.size > limit) return tooLarge(limit);
  return null;
}

function tooLarge(limit: number): string {
  return `it has more than ${limit / 1024 / 1024} MiB`;
}

/** Everything up to the end, or why not. A named pipe is empty before its writer comes. */
async function readAll(
  descriptor: number,
  isNamed: boolean,
  limit: number,
): Promise<Buffer | string> {
  const chunks: Buffer[] = [];
  const room = Buffer.alloc(256 * 1024);
  let size = 0;
  let last = performance.now();
  for (;;) {
    const count = readSome(descriptor, room);
    if (count !== null && count > 0) {
      chunks.push(Buffer.from(room.subarray(0, count)));
      size += count;
      if (size > limit) return tooLarge(limit);
      last = performance.now();
      continue;
    }
    const nobody = count === 0;
    if (nobody && (size > 0 || !isNamed)) return Buffer.concat(chunks);
    const waited = performance.now() - last;
    if (nobody && waited > patience.nobody) return 'it is a pipe, and nobody writes to it';
    if (waited > patience.silent) return `nothing came for ${patience.silent / 1000} s`;
    await pause(20);
  }
}

/** How many bytes were read: 0 at the end, null if there are none yet. */
function readSome(descriptor: number, room: Buffer): number | null {
  try {
    return readSync(descriptor, room);
  } catch (error) {
    if (getErrorCode(error) === 'EAGAIN') return null;
    if (getErrorCode(error) === 'EOF') return 0;
    throw error;
  }
}

/** The text in what editors, shells and spreadsheets save, with line feeds. */
function decoded(file: string, bytes: Buffer): string | Diagnostic {
  const encoding = encodingOf(bytes);
  if (encoding !== null) {
    // Without `stream`, Node 20 takes Windows-1252 for Latin-1, which has no dashes and quotation marks.
    const text = new TextDecoder(encoding).decode(bytes, { stream: true });
    return text.replace(/\r\n?/gu, '\n');
  }
  return exactly(file, bytes);
}

/** The text of exactly these bytes, which are UTF-8. */
function exactly(file: string, bytes: Buffer): string | Diagnostic {
  if (isUtf8(bytes)) return bytes.toString('utf8');
  const isArchive = bytes.toString('hex', 0, 2) === '1f8b';
  return unreadable(
    file,
    isArchive
      ? 'it is an archive; unpack it first'
      : `its encoding is not known (line ${firstBadLine(bytes)}); save it as UTF-8`,
  );
}

/** The encoding of a text that begins with two ASCII characters, as JSON, YAML and PEM do. */
function encodingOf(bytes: Buffer): string | null {
  const [first, second] = bytes;
  const mark = bytes.toString('hex', 0, 2);
  if (mark === 'fffe' || (second === 0 && first !== 0)) return 'utf-16le';
  if (mark === 'feff' || (first === 0 && second !== 0)) return 'utf-16be';
  if (isUtf8(bytes)) return 'utf-8';
  return foreign.test(bytes.toString('latin1')) ? null : 'windows-1252';
}

/**
 * What no Western European text in Windows-1252 has: control characters, three accented letters in a row
 * (Cyrillic, Greek), and signs in a word (Polish, or the code page of a DOS window).
 */
const foreign = new RegExp(
  [
    String.raw`[\x00-\x08\x81\x8d\x8f\x90\x9d]`,
    String.raw`[\xc0-\xff]{3}`,
    String.raw`[a-z](?:[\x80\x82-\x84\x88]|[\x85-\x89\x8b\x91\x93-\x99\x9b\xa1-\xb6\xb8-\xbf][a-z])`,
  ].join('|'),
  'iu',
);

/** The number of the first line that is not UTF-8. */
function firstBadLine(bytes: Buffer): number {
  let [line, start] = [1, 0];
  for (let end = bytes.indexOf(10); end >= 0; end = bytes.indexOf(10, start)) {
    if (!isUtf8(bytes.subarray(start, end))) break;
    [line, start] = [line + 1, end + 1];
  }
  return line;
}

function unreadable(given: string, reason: string): Diagnostic {
  const file = inputName(given);
  return createDiagnostic('BUN001', file, {
    what: `${truncate(file)} cannot be read: ${reason}`,
    why: 'There is nothing to work on.',
    remedy: remedyFor(given),
  });
}

/** A bundle is a directory with an inventory and a plan, and each command reads one of them. */
function remedyFor(given: string): string {
  const inside = ['inventory.json', 'plan.json']
    .map((name) => join(given, name))
    .filter((path) => existsSync(path));
  return inside.length === 0
    ? 'Name a text file that is there and may be read.'
    : `Name a file in it: ${inside.join(' or ')}.`;
}

/** What people read for an error of the operating system, by its code. */
const reasons: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EBUSY: 'it is in use',
  EDQUOT: 'the disk quota is used up',
  EEXIST: 'it is already there',
  EIO: 'the device reports an error',
  EISDIR: 'it is a directory',
  ELOOP: 'it is a symbolic link that leads to itself',
  EMFILE: 'too many files are open',
  ENAMETOOLONG: 'the name is too long',
  ENOENT: 'there is no such file or directory',
  ENOSPC: 'no space is left',
  ENOTDIR: 'a part of the path is not a directory',
  ENOTEMPTY: 'the directory is not empty',
  ENXIO: 'it is a socket',
  EPERM: 'not permitted',
  EROFS: 'the file system is read-only',
  EXDEV: 'it is on another file system',
};

/** Why the operating system refused, without the path: `permission denied (EACCES)`. */
function reasonOf(error: unknown): string {
  const code = getErrorCode(error);
  const reason = reasons[code];
  if (reason !== undefined) return `${reason} (${code})`;
  return truncate(error instanceof Error ? error.message : String(error));
}

/** What an error says; for one of the operating system with the path that it is about. */
export function getErrorMessage(error: unknown): string {
  const path = error instanceof Error && 'path' in error ? `${error.path}: ` : '';
  return `${getErrorCode(error) in reasons ? truncate(path) : ''}${reasonOf(error)}`;
}

/** The code of an error of the operating system, such as ENOENT; or an empty text. */
export function getErrorCode(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** Whether an error comes from the operating system, and not from a bug of ours. */
export function isSystemError(error: unknown): boolean {
  return error instanceof Error && 'syscall' in error && /^E[A-Z0-9]+$/u.test(getErrorCode(error));
}
