// Reads input files with size and time limits, returning diagnostics instead of throwing.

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
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import {
  fail,
  failBecause,
  listFailures,
  type Reason,
  type Result,
} from '../diagnostics/result.ts';
import { truncate } from '../text/characters.ts';

/** The size limit for user input, in bytes. */
const inputLimit = 16 * 1024 * 1024;
/** Plans and other bundle files can be much larger than an inventory. */
export const planLimit = 256 * 1024 * 1024;
/** Earlier releases never trimmed a host's log. This holds eight years of hourly backups. */
export const logLimit = 256 * 1024 * 1024;

/** Timeouts for a pipe with no writer and for one with a silent writer. */
const pipeTimeoutMs = { nobody: 2000, silent: 30_000 };

type Text = Result<{ text: string }>;

const standardInput = '<stdin>';

export function inputName(file: string): string {
  return file === '-' ? standardInput : file;
}

/** Reads a file, a pipe or `-` in any common text encoding. */
export async function readInputText(file: string, limit = inputLimit): Promise<Text> {
  let descriptor: number | null = null;
  try {
    const isStandard = file === '-' || file === '/dev/stdin';
    const problem = findInputProblem(isStandard ? fstatSync(0) : statSync(file), limit);
    if (problem !== null) return unreadable(file, problem);
    descriptor = isStandard ? 0 : openSync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const kind = fstatSync(descriptor);
    // Opened by Node as a stream, a pipe or socket no longer blocks a read.
    if (isStandard && !kind.isFile()) process.stdin.pause();
    const read = await readAll(descriptor, kind.isFIFO() && !isStandard, limit);
    return read.ok ? decodeText(file, read.bytes) : unreadable(file, read.reason);
  } catch (error) {
    return unreadable(file, describeError(error));
  } finally {
    if (descriptor !== null && descriptor > 0) closeSync(descriptor);
  }
}

/** Reads several inputs, and reports every one that cannot be read. */
export async function readInputTexts(
  files: readonly string[],
  limit = inputLimit,
): Promise<Result<{ texts: readonly string[] }>> {
  const inputs = await Promise.all(files.map((file) => readInputText(file, limit)));
  const texts = inputs.flatMap((input) => (input.ok ? [input.text] : []));
  return texts.length === files.length ? { ok: true, texts } : fail(...listFailures(inputs));
}

/** Reads a bundle file without normalization, because digests are computed from the text. */
export function readBundleText(file: string): Text {
  const read = readFileBytes(file, planLimit);
  return read.ok ? decodeUtf8(file, read.bytes) : unreadable(file, read.reason);
}

/**
 * Reads a regular file. A single descriptor is checked and read, so the
 * file cannot be swapped in between.
 */
export function readFileBytes(
  file: string,
  limit: number,
): Result<{ bytes: Buffer; mode: number }, Reason> {
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
  let descriptor: number | null = null;
  try {
    descriptor = openSync(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    const found = fstatSync(descriptor);
    if (!found.isFile()) return failBecause('it is not a regular file');
    if (found.size > limit) return failBecause(tooLarge(limit));
    return { ok: true, bytes: readFileSync(descriptor), mode: found.mode };
  } catch (error) {
    return failBecause(
      getErrorCode(error) === 'ELOOP' ? 'it is a symbolic link' : describeError(error),
    );
  } finally {
    if (descriptor !== null) closeSync(descriptor);
  }
}

function findInputProblem(kind: Stats, limit: number): string | null {
  if (kind.isDirectory()) return 'it is a directory';
  if (kind.isCharacterDevice() && process.stdin.isTTY && kind.rdev === fstatSync(0).rdev) {
    return 'it is a terminal; specify a file or pipe the input';
  }
  if (kind.isCharacterDevice() || kind.isBlockDevice()) return 'it is a device';
  if (kind.isFile() && kind.size > limit) return tooLarge(limit);
  return null;
}

function tooLarge(limit: number): string {
  return `it is larger than ${limit / 1024 / 1024} MiB`;
}

/** Reads to the end of input. A named pipe looks empty until its writer connects. */
async function readAll(
  descriptor: number,
  isNamed: boolean,
  limit: number,
): Promise<Result<{ bytes: Buffer }, Reason>> {
  const chunks: Buffer[] = [];
  const buffer = Buffer.alloc(256 * 1024);
  let size = 0;
  let last = performance.now();
  for (;;) {
    const count = readSome(descriptor, buffer);
    if (count !== null && count > 0) {
      chunks.push(Buffer.from(buffer.subarray(0, count)));
      size += count;
      if (size > limit) return failBecause(tooLarge(limit));
      last = performance.now();
      continue;
    }
    const nobody = count === 0;
    if (nobody && (size > 0 || !isNamed)) return { ok: true, bytes: Buffer.concat(chunks) };
    const waited = performance.now() - last;
    if (nobody && waited > pipeTimeoutMs.nobody) return failBecause('it is a pipe with no writer');
    if (waited > pipeTimeoutMs.silent)
      return failBecause(`no input for ${pipeTimeoutMs.silent / 1000} s`);
    await pause(20);
  }
}

/** How many bytes were read: 0 at the end, null if there are none yet. */
function readSome(descriptor: number, buffer: Buffer): number | null {
  try {
    return readSync(descriptor, buffer);
  } catch (error) {
    if (getErrorCode(error) === 'EAGAIN') return null;
    if (getErrorCode(error) === 'EOF') return 0;
    throw error;
  }
}

/** Detects the encoding and normalizes line endings. */
function decodeText(file: string, bytes: Buffer): Text {
  const encoding = detectEncoding(bytes);
  if (encoding !== null) {
    // Without `stream`, Node 20 takes Windows-1252 for Latin-1, which has no dashes and quotation marks.
    const text = new TextDecoder(encoding).decode(bytes, { stream: true });
    return { ok: true, text: text.replace(/\r\n?/gu, '\n') };
  }
  return decodeUtf8(file, bytes);
}

function decodeUtf8(file: string, bytes: Buffer): Text {
  if (isUtf8(bytes)) return { ok: true, text: bytes.toString('utf8') };
  const isArchive = bytes.toString('hex', 0, 2) === '1f8b';
  return unreadable(
    file,
    isArchive
      ? 'it is an archive; unpack it first'
      : `its encoding is not known (line ${firstBadLine(bytes)}); save it as UTF-8`,
  );
}

/** The encoding of a text that begins with two ASCII characters, as JSON, YAML and PEM do. */
function detectEncoding(bytes: Buffer): string | null {
  const [first, second] = bytes;
  const mark = bytes.toString('hex', 0, 2);
  if (mark === 'fffe' || (second === 0 && first !== 0)) return 'utf-16le';
  if (mark === 'feff' || (first === 0 && second !== 0)) return 'utf-16be';
  if (isUtf8(bytes)) return 'utf-8';
  return foreign.test(bytes.toString('latin1')) ? null : 'windows-1252';
}

/**
 * Signs that the text is not Windows-1252: control characters, three accented letters in a row
 * (Cyrillic, Greek), or symbols inside a word (Polish, DOS code pages).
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

function unreadable(given: string, reason: string): Result<never> {
  const file = inputName(given);
  return fail(
    createDiagnostic('BUN001', file, {
      what: `${truncate(file)} cannot be read: ${reason}`,
      why: 'The command needs this input.',
      remedy: remedyFor(given),
    }),
  );
}

/** If the user passed a bundle directory, suggest the files inside it. */
function remedyFor(given: string): string {
  const inside = ['inventory.json', 'plan.json']
    .map((name) => join(given, name))
    .filter((path) => existsSync(path));
  return inside.length === 0
    ? 'Specify an existing, readable text file.'
    : `Specify a file in it: ${inside.join(' or ')}.`;
}

const reasons: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EBUSY: 'it is in use',
  EDQUOT: 'disk quota exceeded',
  EEXIST: 'it already exists',
  EIO: 'input/output error',
  EISDIR: 'it is a directory',
  ELOOP: 'too many levels of symbolic links',
  EMFILE: 'too many files are open',
  ENAMETOOLONG: 'the name is too long',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
  ENOTDIR: 'a part of the path is not a directory',
  ENOTEMPTY: 'the directory is not empty',
  ENXIO: 'it is a socket',
  EPERM: 'not permitted',
  EROFS: 'the file system is read-only',
  EXDEV: 'it is on another file system',
};

/** Describes an error without its path, such as `permission denied (EACCES)`. */
function describeError(error: unknown): string {
  const code = getErrorCode(error);
  const reason = reasons[code];
  if (reason !== undefined) return `${reason} (${code})`;
  return truncate(error instanceof Error ? error.message : String(error));
}

/** Describes an error, including the path for system errors. */
export function getErrorMessage(error: unknown): string {
  const path = error instanceof Error && 'path' in error ? `${error.path}: ` : '';
  return `${getErrorCode(error) in reasons ? truncate(path) : ''}${describeError(error)}`;
}

/** Returns a code such as ENOENT, or an empty string. */
export function getErrorCode(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** Whether an error comes from the operating system, and not from a bug of ours. */
export function isSystemError(error: unknown): boolean {
  return error instanceof Error && 'syscall' in error && /^E[A-Z0-9]+$/u.test(getErrorCode(error));
}
