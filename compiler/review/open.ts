// Opens a bundle directory and checks it against SHA256SUMS.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkLineEndings, manifestName, readManifest, signatureName } from '../bundle/bundle.ts';
import { findOmittedScripts, type ScriptHosts } from '../bundle/detect.ts';
import { isFile, listFiles } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { readText } from '../io/read.ts';
import { sha256 } from '../io/sha256.ts';

/** A bundle that was opened. Its files are read one at a time: all of them may not fit in memory. */
export interface OpenBundle {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  /** The expected checksum of each file. */
  readonly sums: ReadonlyMap<string, string>;
  /** Scripts omitted from a per-host archive, with the hosts they run on. */
  readonly elsewhere: ScriptHosts;
}

export function openBundle(directory: string): OpenBundle | Diagnostic {
  const path = join(directory, manifestName);
  if (!isFile(path)) return notABundle(directory, `there is no ${manifestName} in ${directory}`);
  const text = readText(path);
  if (typeof text !== 'string') return text;
  const asText = checkLineEndings(directory, text);
  if (asText !== null) return asText;
  const sums = readManifest(text);
  if (sums === null) return notABundle(directory, `${path} is not a valid bundle manifest`);
  return {
    directory,
    manifest: sha256(text),
    sums: new Map(sums.map((sum) => [sum.path, sum.sha256])),
    elsewhere: findOmittedScripts(directory),
  };
}

function notABundle(file: string, what: string): Diagnostic {
  return createDiagnostic('REV001', file, {
    what,
    why: 'It defines which files belong to the bundle.',
    remedy: 'Specify a directory from "plan compile", or unpack an archive from "plan pack" first.',
  });
}

/** Returns null if the file is unreadable or is not a recovery script. */
export function readRecoveryScript({ directory }: OpenBundle, path: string): string | null {
  if (!path.endsWith('.sh') || !isFile(join(directory, path))) return null;
  const text = readText(join(directory, path));
  return typeof text === 'string' && isRecoveryScript(text) ? text : null;
}

/** What does not match SHA256SUMS: changed, missing and extra files. */
export function verifyChecksums({ directory, sums, elsewhere }: OpenBundle): readonly Diagnostic[] {
  const changed = [...sums].flatMap(([path, stated]) => {
    if (elsewhere.has(path)) return [];
    const found = digestAt(join(directory, path));
    if (found === stated) return [];
    const what = found.length === 64 ? `is sha256:${found}` : found;
    return [
      createDiagnostic('REV002', path, {
        what: `${path}: ${manifestName} lists sha256:${stated}, but the file ${what}`,
        why: 'It is not the file that was compiled and reviewed.',
        remedy: 'Do not use it. Copy the reviewed bundle again.',
      }),
    ];
  });
  const extra = listFiles(directory)
    .filter((path) => path !== manifestName && path !== signatureName && !sums.has(path))
    .map((path) =>
      createDiagnostic('REV003', path, {
        what: `${path} is not listed in ${manifestName}`,
        why: 'It was not reviewed with the bundle and could be run by mistake.',
        remedy: 'Remove it from the bundle.',
      }),
    );
  return [...changed, ...extra];
}

/** The digest of a file, or why there is none. */
function digestAt(path: string): string {
  if (!isFile(path)) return 'is missing';
  try {
    return sha256(readFileSync(path));
  } catch {
    return 'cannot be read';
  }
}
