// A bundle in a directory -> its files, and what does not match its SHA256SUMS.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkLineEndings, manifestName, readManifest, signatureName } from '../bundle/bundle.ts';
import { type ScriptHosts, scriptsElsewhere } from '../bundle/detect.ts';
import { isFile, walk } from '../bundle/tree.ts';
import { createDiagnostic, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { isRecoveryScript } from '../emit/parts.ts';
import { readText } from '../io/read.ts';
import { sha256 } from '../util/sha256.ts';

/** A bundle that was opened. Its files are read one at a time: all of them may not fit in memory. */
export interface OpenBundle {
  readonly directory: string;
  /** The sha256 of SHA256SUMS. */
  readonly manifest: string;
  /** What SHA256SUMS states for each file. */
  readonly sums: ReadonlyMap<string, string>;
  /** The scripts that an archive for another host has left out. */
  readonly elsewhere: ScriptHosts;
}

/** Opens a bundle, or says why it is none. */
export function openBundle(directory: string): OpenBundle | Diagnostic {
  const path = join(directory, manifestName);
  if (!isFile(path)) return notABundle(directory, `there is no ${manifestName} in ${directory}`);
  const text = readText(path);
  if (typeof text !== 'string') return text;
  const asText = checkLineEndings(directory, text);
  if (asText !== null) return asText;
  const sums = readManifest(text);
  if (sums === null) return notABundle(directory, `${path} is not the ${manifestName} of a bundle`);
  return {
    directory,
    manifest: sha256(text),
    sums: new Map(sums.map((sum) => [sum.path, sum.sha256])),
    elsewhere: scriptsElsewhere(directory),
  };
}

function notABundle(file: string, what: string): Diagnostic {
  return createDiagnostic('REV001', file, {
    what,
    why: 'Without it nothing shows which files are part of the bundle.',
    remedy:
      'Give the directory that "plan compile" wrote, or an archive of "plan pack" after unpacking it.',
  });
}

/** The text of a recovery script of the bundle; null if the file is another one or cannot be read. */
export function scriptAt({ directory }: OpenBundle, path: string): string | null {
  if (!path.endsWith('.sh') || !isFile(join(directory, path))) return null;
  const text = readText(join(directory, path));
  return typeof text === 'string' && isRecoveryScript(text) ? text : null;
}

/** What does not match SHA256SUMS: changed, missing and extra files. */
export function compareWithSums({ directory, sums, elsewhere }: OpenBundle): readonly Diagnostic[] {
  const changed = [...sums].flatMap(([path, stated]) => {
    if (elsewhere.has(path)) return [];
    const found = digestAt(join(directory, path));
    if (found === stated) return [];
    const what = found.length === 64 ? `is sha256:${found}` : found;
    return [
      createDiagnostic('REV002', path, {
        what: `${path}: ${manifestName} states sha256:${stated}, the file ${what}`,
        why: 'It is not the file that was compiled and reviewed.',
        remedy: 'Do not use it. Copy the reviewed bundle again.',
      }),
    ];
  });
  const extra = walk(directory)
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
