// Writes reproducible tar entries, and reads archives. Reading rejects any archive that would be unsafe for root to
// unpack.

import { type EntryData, Header, type ParseEvent, Parser, Pax } from 'tar/core/raw';

/** An entry of an archive. `mode` is octal, such as 0o755. */
export interface Entry {
  readonly path: string;
  readonly mode: number;
  readonly bytes: Uint8Array;
}

const block = 512;
/** Two empty blocks end an archive. */
export const endOfArchive = Buffer.alloc(2 * block);
/** All files get this modification time, so that archives are reproducible. An earlier date would make tar warn. */
const mtime = new Date('1980-01-01T00:00:00Z');

/** Encodes one file as tar blocks. A file with a long path gets an extended (pax) header first. */
export function encodeTarEntry({ path, mode, bytes }: Entry): Buffer {
  const head = Buffer.alloc(block);
  const header = new Header({
    type: 'File',
    path,
    mode,
    size: bytes.length,
    uid: 0,
    gid: 0,
    mtime,
  });
  const pax = header.encode(head) ? [new Pax({ path }).encode()] : [];
  return Buffer.concat([
    ...pax,
    head,
    bytes,
    Buffer.alloc((block - (bytes.length % block)) % block),
  ]);
}

/** The limits for reading an archive. They are far above the size of a bundle for 1,000 hosts. */
export const limits = {
  entries: 200_000,
  /** The maximum size in bytes of one file, and of all files together. */
  file: 512 * 1024 * 1024,
  all: 16 * 1024 * 1024 * 1024,
  /** The maximum length of a path, in bytes. */
  path: 2048,
} as const;

/** A malformed or unsafe archive. */
export class BadArchive extends Error {}

/**
 * Calls `onFile` for each file of an uncompressed archive. Throws BadArchive for links, special files, unsafe or duplicate
 * paths, damaged headers and input beyond {@link limits}.
 */
export async function readArchive(
  source: AsyncIterable<Buffer>,
  onFile: (entry: Entry) => void,
): Promise<void> {
  const seen = new Set<string>();
  let total = 0;
  let file = { path: '', mode: 0, parts: [] as Uint8Array[] };
  for await (const event of parseTarStream(source)) {
    if (event.type === 'body') file.parts.push(event.data);
    if (event.type === 'entryEnd')
      onFile({ path: file.path, mode: file.mode, bytes: Buffer.concat(file.parts) });
    if (event.type !== 'entry') continue;
    const { path, mode = 0, size } = event.entry;
    const danger =
      explainUnsafeTarEntry(event.entry) ?? (seen.has(path) ? `${path} appears twice` : null);
    if (danger !== null) throw new BadArchive(danger);
    seen.add(path);
    total += size;
    if (seen.size > limits.entries || size > limits.file || total > limits.all)
      throw new BadArchive('it is larger than any bundle');
    file = { path, mode, parts: [] };
  }
}

/**
 * Parses a tar stream, and yields the parser's events. Rejects unknown extension headers, and any data after the end of
 * the archive. The parser would skip such bytes, but tar might unpack them as files that were never verified.
 */
async function* parseTarStream(source: AsyncIterable<Buffer>): AsyncGenerator<ParseEvent> {
  const parser = new Parser({ strict: true });
  let recent = Buffer.alloc(0);
  let received = 0;
  let endOfFile = 0;
  let isComplete = false;
  const readFrom = (offset: number) =>
    recent.subarray(Math.max(0, recent.length - received + offset));
  for await (const chunk of source) {
    recent = Buffer.concat([recent.subarray(-2 * limits.path), chunk]);
    received += chunk.length;
    parser.push(chunk);
    for (let event = readTarEvent(parser); event !== undefined; event = readTarEvent(parser)) {
      if (event.type === 'entry') {
        const extensions = readFrom(endOfFile).subarray(0, parser.offset - block - endOfFile);
        if (!hasOnlyExpectedHeaders(event.entry, extensions))
          throw new BadArchive('it is not in the format that plan writes');
      }
      if (event.type === 'entryEnd') endOfFile = parser.offset;
      if (event.type === 'end') isComplete = true;
      yield event;
    }
    if (isComplete && readFrom(endOfFile).some((byte) => byte !== 0))
      throw new BadArchive('it has trailing data');
  }
  if (!isComplete) throw new BadArchive('it is truncated');
}

function readTarEvent(parser: Parser): ParseEvent | undefined {
  try {
    return parser.next();
  } catch (cause) {
    throw new BadArchive('a header is damaged', { cause });
  }
}

/** Whether a tar entry's extension headers are acceptable: either none, or one pax header with only the path. */
function hasOnlyExpectedHeaders({ path, extended }: EntryData, extensions: Buffer): boolean {
  if (extended === undefined) return extensions.length === 0;
  return extensions.subarray(block).equals(new Pax({ path }).encode().subarray(block));
}

/**
 * Returns why a tar entry is unsafe to unpack, or null. The path, mode and owner are all checked, because tar applies
 * them unchanged when it runs as root.
 */
function explainUnsafeTarEntry({ type, path, mode = 0, uid, gid, uname, gname }: EntryData) {
  if (type !== 'File') return `${JSON.stringify(path)} is not a regular file`;
  if (!isSafePath(path)) return `the path ${JSON.stringify(path)} is not accepted`;
  if (mode !== 0o644 && mode !== 0o755)
    return `${path} has the mode ${mode.toString(8)}, not 644 or 755`;
  return uid !== 0 || gid !== 0 || uname || gname ? `${path} is not owned by root` : null;
}

/** Whether the path is printable and cannot escape the archive. */
export function isSafePath(path: string): boolean {
  return (
    Buffer.byteLength(path) <= limits.path &&
    !/[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\\\ufffd]/u.test(path) &&
    path.split('/').every((part) => part !== '' && part !== '.' && part !== '..')
  );
}
