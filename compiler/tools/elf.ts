// Reads the architecture and shared library dependencies of an ELF binary.

import { failBecause, type Reason, type Result } from '../diagnostics/result.ts';
import type { Architecture } from './tool.ts';

interface Elf {
  readonly architecture: Architecture;
  /** The loader and the libraries that the machine must have; empty for a static program. */
  readonly needed: readonly string[];
}

/** Maps each supported value of the ELF header's machine field to its CPU architecture. */
const machines: ReadonlyMap<number, Architecture> = new Map([
  [62, 'amd64'],
  [183, 'arm64'],
]);

const loadable = 1;
const dynamic = 2;
const interpreter = 3;
const neededTag = 1;
const stringTable = 5;
/** Upper limits on what is read, in case the ELF headers are corrupt. */
const mostHeaders = 512;
const mostEntries = 4096;

/** A part of an ELF file that the loader maps into memory. All positions and sizes are in bytes. */
interface Segment {
  readonly type: number;
  readonly offset: number;
  readonly address: number;
  readonly size: number;
}

/** Parses a 64-bit little-endian ELF executable. */
export function readElf(bytes: Buffer): Result<Elf, Reason> {
  if (bytes.subarray(0, 2).toString('latin1') === '#!') return failBecause('it is a script');
  if (bytes.subarray(0, 4).toString('latin1') !== '\u007fELF')
    return failBecause('it is not an ELF program');
  if (bytes.length < 64) return failBecause('it is truncated');
  if (bytes[4] !== 2 || bytes[5] !== 1)
    return failBecause('it is not for a 64-bit little-endian machine');
  const kind = bytes.readUInt16LE(16);
  if (kind !== 2 && kind !== 3) return failBecause('it is an ELF file, but not an executable');
  const machine = bytes.readUInt16LE(18);
  const architecture = machines.get(machine);
  if (architecture === undefined)
    return failBecause(`it is for an unsupported architecture (ELF machine ${machine})`);
  const segments = readSegments(bytes);
  if (segments === null) return failBecause('it is truncated or corrupt');
  const loader = segments
    .filter(({ type }) => type === interpreter)
    .map(({ offset, size }) => readCString(bytes, offset, size));
  const libraries = readNeededLibraries(bytes, segments);
  if (libraries === null) return failBecause('it is truncated or corrupt');
  return { ok: true, architecture, needed: [...loader, ...libraries] };
}

function readSegments(bytes: Buffer): readonly Segment[] | null {
  const start = Number(bytes.readBigUInt64LE(32));
  const length = bytes.readUInt16LE(54);
  const count = bytes.readUInt16LE(56);
  if (length < 56 || count === 0 || count > mostHeaders) return null;
  if (start + length * count > bytes.length) return null;
  const segments = Array.from({ length: count }, (_, index): Segment => {
    const at = start + index * length;
    return {
      type: bytes.readUInt32LE(at),
      offset: Number(bytes.readBigUInt64LE(at + 8)),
      address: Number(bytes.readBigUInt64LE(at + 16)),
      size: Number(bytes.readBigUInt64LE(at + 32)),
    };
  });
  const inside = segments.every(
    ({ type, offset, size }) => type > interpreter || offset + size <= bytes.length,
  );
  return inside ? segments : null;
}

/** Returns the shared libraries that the binary needs (DT_NEEDED), or null if their list points outside the file. */
function readNeededLibraries(
  bytes: Buffer,
  segments: readonly Segment[],
): readonly string[] | null {
  const table = segments.find(({ type }) => type === dynamic);
  if (table === undefined) return [];
  const names: number[] = [];
  let strings: number | null = null;
  const count = Math.min(Math.floor(table.size / 16), mostEntries);
  for (let index = 0; index < count; index += 1) {
    const at = table.offset + index * 16;
    const tag = Number(bytes.readBigUInt64LE(at));
    const value = Number(bytes.readBigUInt64LE(at + 8));
    if (tag === 0) break;
    if (tag === neededTag) names.push(value);
    if (tag === stringTable) strings = toFileOffset(value, segments);
  }
  if (names.length === 0) return [];
  if (strings === null) return null;
  const from = strings;
  if (names.some((name) => from + name >= bytes.length)) return null;
  return names.map((name) => readCString(bytes, from + name, 255));
}

/** Converts a virtual address to a file offset. */
function toFileOffset(address: number, segments: readonly Segment[]): number | null {
  const segment = segments.find(
    (each) =>
      each.type === loadable && address >= each.address && address < each.address + each.size,
  );
  return segment === undefined ? null : segment.offset + address - segment.address;
}

/** Reads a NUL-terminated string of limited length, and replaces unprintable bytes with `?`. */
function readCString(bytes: Buffer, at: number, most: number): string {
  const part = bytes.subarray(at, Math.min(at + Math.min(most, 255), bytes.length));
  const end = part.indexOf(0);
  return part
    .subarray(0, end < 0 ? part.length : end)
    .toString('latin1')
    .replace(/[^\x20-\x7e]/gu, '?');
}
