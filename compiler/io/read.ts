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
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import {
  fail,
  failBecause,
  listFailures,
  type Reason,
  type Result,
} from '../diagnostics/result.ts';
import { truncate } from '../text/characters.ts';

interface InputKind {
  /** The maximum size of the input, in bytes. */
  readonly limit: number;
  /** Whether invalid text is repaired with replacement characters, instead of being rejected. */
  readonly mayBeDamaged: boolean;
}

const userInput: InputKind = { limit: 16 * 1024 * 1024, mayBeDamaged: false };
/** The limits for plan.json and other bundle files, which can be much larger than an inventory. */
export const bundleInput: InputKind = { limit: 256 * 1024 * 1024, mayBeDamaged: false };
/**
 * The limits for a host's log. The size is enough for eight years of hourly backups. Invalid UTF-8 is accepted, because
 * a log quotes other programs, and a power cut can leave half a line.
 */
export const logInput: InputKind = { limit: 256 * 1024 * 1024, mayBeDamaged: true };

/**
 * How long to wait for input from a pipe. The limit `nobody` applies if the pipe has no writer, and the limit `silent`
 * if its writer sends nothing.
 */
const pipeTimeoutMs = { nobody: 2000, silent: 30_000 };

type Text = Result<{ text: string }>;

const standardInput = '<stdin>';

export function formatInputName(file: string): string {
  return file === '-' ? standardInput : file;
}

/** Reads text from a file or a pipe, or from standard input if `file` is `-`. */
export async function readInputText(file: string, input = userInput): Promise<Text> {
  const { limit } = input;
  let descriptor: number | null = null;
  try {
    const isStandard = file === '-' || file === '/dev/stdin';
    const problem = findInputProblem(isStandard ? fstatSync(0) : statSync(file), limit);
    if (problem !== null) return failAsUnreadable(file, problem);
    descriptor = isStandard ? 0 : openSync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const kind = fstatSync(descriptor);
    // Accessing process.stdin makes Node open the pipe or socket as non-blocking, so that a read can time out.
    if (isStandard && !kind.isFile()) process.stdin.pause();
    const read = await readToEndOfInput(descriptor, kind.isFIFO() && !isStandard, limit);
    return read.ok ? decodeText(file, read.bytes, input) : failAsUnreadable(file, read.reason);
  } catch (error) {
    return failAsUnreadable(file, describeError(error));
  } finally {
    if (descriptor !== null && descriptor > 0) closeSync(descriptor);
  }
}

/** Reads several inputs, and reports every one that cannot be read. */
export async function readInputTexts(
  files: readonly string[],
  kind = userInput,
): Promise<Result<{ texts: readonly string[] }>> {
  const inputs = await Promise.all(files.map((file) => readInputText(file, kind)));
  const texts = inputs.flatMap((input) => (input.ok ? [input.text] : []));
  return texts.length === files.length ? { ok: true, texts } : fail(...listFailures(inputs));
}

/** Reads a bundle file without changing its line endings, because digests are computed from the exact text. */
export function readBundleText(file: string): Text {
  const read = readFileBytes(file, bundleInput.limit);
  if (!read.ok) return failAsUnreadable(file, read.reason);
  return isUtf8(read.bytes)
    ? { ok: true, text: read.bytes.toString() }
    : failAsUnreadable(file, 'it is not UTF-8');
}

/** Reads a regular file. The checks and the read use the same descriptor, so nobody can swap the file in between. */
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
    if (found.size > limit) return failBecause(describeSizeLimit(limit));
    return { ok: true, bytes: readFileSync(descriptor), mode: found.mode };
  } catch (error) {
    return failBecause(
      getErrorCode(error) === 'ELOOP' ? 'it is a symbolic link' : describeError(error),
    );
  } finally {
    if (descriptor !== null) closeSync(descriptor);
  }
}

/** Returns why a file cannot serve as input, judging by its type and size. Returns null if the file is usable. */
function findInputProblem(kind: Stats, limit: number): string | null {
  if (kind.isDirectory()) return 'it is a directory';
  if (kind.isCharacterDevice() && process.stdin.isTTY && kind.rdev === fstatSync(0).rdev) {
    return 'it is a terminal; specify a file or pipe the input';
  }
  if (kind.isCharacterDevice() || kind.isBlockDevice()) return 'it is a device';
  if (kind.isFile() && kind.size > limit) return describeSizeLimit(limit);
  return null;
}

function describeSizeLimit(limit: number): string {
  return `it is larger than ${limit / 1024 / 1024} MiB`;
}

/**
 * Reads to the end of the input. An empty named pipe is retried for a while, as its writer may not have connected yet.
 */
async function readToEndOfInput(
  descriptor: number,
  isNamed: boolean,
  limit: number,
): Promise<Result<{ bytes: Buffer }, Reason>> {
  const chunks: Buffer[] = [];
  const buffer = Buffer.alloc(256 * 1024);
  let size = 0;
  let last = performance.now();
  for (;;) {
    const count = readAvailableBytes(descriptor, buffer);
    if (count !== null && count > 0) {
      chunks.push(Buffer.from(buffer.subarray(0, count)));
      size += count;
      if (size > limit) return failBecause(describeSizeLimit(limit));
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

/** Returns the number of bytes read: 0 at the end of the input, or null if no data is available yet. */
function readAvailableBytes(descriptor: number, buffer: Buffer): number | null {
  try {
    return readSync(descriptor, buffer);
  } catch (error) {
    if (getErrorCode(error) === 'EAGAIN') return null;
    if (getErrorCode(error) === 'EOF') return 0;
    throw error;
  }
}

/** Decodes UTF-8, or UTF-16 if the file begins with its byte order mark, and normalizes line endings. */
function decodeText(file: string, bytes: Buffer, { mayBeDamaged }: InputKind): Text {
  const text = legacyHookDecode(bytes).replace(/\r\n?/gu, '\n');
  const undecodable = isUtf8(bytes) ? -1 : text.indexOf('\ufffd');
  if (undecodable < 0) return { ok: true, text };
  if (bytes.toString('hex', 0, 2) === '1f8b')
    return failAsUnreadable(file, 'it is an archive; unpack it first');
  if (mayBeDamaged) return { ok: true, text };
  const line = text.slice(0, undecodable).split('\n').length;
  return failAsUnreadable(file, `line ${line} is not UTF-8; save the file as UTF-8`);
}

function failAsUnreadable(given: string, reason: string): Result<never> {
  const file = formatInputName(given);
  return fail(
    createDiagnostic('BUN001', file, {
      what: `${truncate(file)} cannot be read: ${reason}`,
      why: 'The command needs this input.',
      remedy: suggestInputFile(given),
    }),
  );
}

/** Suggests which file to pass if the user has passed a bundle's directory instead of a file. */
function suggestInputFile(given: string): string {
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
