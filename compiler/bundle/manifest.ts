// Writes and reads SHA256SUMS, the manifest that lists a bundle's files in the format of sha256sum.

import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import type { EmittedFile } from '../emit/scripts/script.ts';
import { sha256 } from '../io/sha256.ts';
import type { ToolFile } from '../tools/tool.ts';

/** The manifest of a bundle: `<sha256>  <path>` for every other file, sorted by path. */
export const manifestName = 'SHA256SUMS';

/** The file with the signature of SHA256SUMS. It is written after SHA256SUMS, and so is not listed there. */
export const signatureName = `${manifestName}.sig`;

/** The file that summarizes a bundle. A team commits it to version control, to review later changes. */
export const lockName = 'bundle.lock';

/** The files of a bundle. They are produced one at a time, so that memory does not grow with the number of hosts. */
export type Contents = Iterable<EmittedFile | ToolFile>;

export function getFileBytes(file: EmittedFile | ToolFile): Buffer {
  if ('text' in file) return Buffer.from(file.text);
  const { buffer, byteOffset, byteLength } = file.bytes;
  return Buffer.from(buffer, byteOffset, byteLength);
}

export interface ManifestEntry {
  readonly path: string;
  readonly sha256: string;
}

export function formatManifest(sums: readonly ManifestEntry[]): string {
  const sorted = [...sums].sort((a, b) => (a.path < b.path ? -1 : 1));
  return sorted.map((each) => `${each.sha256}  ${each.path}\n`).join('');
}

/** Returns the last line of bundle.lock: a digest of all of the bundle's files except bundle.lock itself. */
export function digestFilesExceptLock(sums: readonly ManifestEntry[]): string {
  return `files sha256:${sha256(formatManifest(sums.filter(({ path }) => path !== lockName)))}`;
}

/** Parses a manifest. Returns null if it is malformed or a path escapes the bundle. */
export function readManifest(text: string): readonly ManifestEntry[] | null {
  const sums: ManifestEntry[] = [];
  for (const line of text.split('\n').slice(0, -1)) {
    const [, sum, path] = /^([0-9a-f]{64}) {2}([^\\\r]+)$/u.exec(line) ?? [];
    if (sum === undefined || path === undefined || !staysInsideBundle(path)) return null;
    sums.push({ sha256: sum, path });
  }
  return sums.length === 0 || !text.endsWith('\n') ? null : sums;
}

/** Whether a path stays inside the bundle and has no empty, `.` or `..` part. */
function staysInsideBundle(path: string): boolean {
  return path.split('/').every((part) => part !== '' && part !== '.' && part !== '..');
}

/**
 * Detects a bundle whose line endings were converted during copying. Without this check, every file would be reported
 * as a checksum mismatch.
 */
export function checkLineEndings(name: string, manifest: string): Diagnostic | null {
  if (!manifest.includes('\r\n')) return null;
  return createDiagnostic('BUN045', name, {
    what: `${manifestName} in ${name} has Windows line endings`,
    why: 'The bundle was copied as text, which changes every file.',
    remedy: 'Copy it again in binary mode, or use an archive from "plan pack".',
  });
}
