// Writes a bundle atomically. An existing bundle is renamed, never deleted.

import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createDiagnosticFactory, type Diagnostic } from '../diagnostics/diagnostic.ts';
import { sha256 } from '../io/sha256.ts';
import { findEnclosingBundle, isBundle } from './detect.ts';
import { type Contents, getFileBytes, manifestName } from './manifest.ts';
import { exists, listEntries } from './tree.ts';

/** Returns a diagnostic if the target cannot safely be replaced. */
export function checkDestination(target: string): Diagnostic | null {
  const place = resolve(target);
  if (basename(place) === '') return problem('BUN016', target, 'this is the root directory');
  const around = findEnclosingBundle(place);
  if (around !== null) return problem('BUN006', target, `this is inside the bundle ${around}`);
  const found = lstatSync(place, { throwIfNoEntry: false });
  if (found === undefined) return null;
  if (found.isSymbolicLink()) return problem('BUN016', target, 'this is a symbolic link');
  if (!found.isDirectory()) return problem('BUN002', target, `${target} is not a directory`);
  const real = realpathSync(place);
  if (`${realpathSync('.')}${sep}`.startsWith(`${real}${sep}`)) {
    return problem('BUN016', target, 'this is the current directory, or contains it');
  }
  if (found.dev !== lstatSync(dirname(real)).dev)
    return problem('BUN016', target, 'this is a mount point');
  const [first] = readdirSync(place);
  return first === undefined || isBundle(place)
    ? null
    : problem('BUN002', target, `${target} contains ${first} and is not a bundle`);
}

const problem = createDiagnosticFactory({
  BUN002: [
    'plan replaces only bundles.',
    'Specify a new directory, an empty one or an existing bundle.',
  ],
  BUN006: [
    'That bundle would no longer pass verification.',
    'Pass a directory outside the bundle to --out.',
  ],
  BUN016: [
    'The bundle is installed with an atomic rename, which is not possible here.',
    'Pass a subdirectory or a different directory to --out.',
  ],
});

/** Writes the files to a new directory and returns their paths. */
export async function writeFilesToNewDirectory(
  fresh: string,
  files: Contents,
): Promise<readonly string[]> {
  const paths: string[] = [];
  const folders = new Set<string>();
  const makeFolder = (folder: string): void => {
    if (folders.has(folder)) return;
    if (folder !== fresh) makeFolder(dirname(folder));
    mkdirSync(folder);
    // Modes are set explicitly, so that the umask does not affect the bundle.
    chmodSync(folder, 0o755);
    folders.add(folder);
  };
  for (const file of files) {
    const path = join(fresh, file.path);
    makeFolder(dirname(path));
    writeFileSync(path, getFileBytes(file));
    chmodSync(path, file.mode);
    paths.push(file.path);
    // Yield to the event loop so that signal handlers can run.
    if (paths.length % 32 === 0) await nextTurn();
  }
  return paths;
}

export interface Published {
  readonly state: 'written' | 'unchanged';
  /** The bundle that was in the directory before, or null if there was none or it was identical. */
  readonly replaced: Replaced | null;
}

export interface Replaced {
  /** The SHA-256 of the previous bundle's SHA256SUMS. */
  readonly manifest: string;
  /** The name under which the previous bundle's directory is kept. */
  readonly keptAs: string;
}

/**
 * Moves the new bundle from the temporary directory `fresh` to `target`. A different bundle at `target` is set aside
 * first.
 */
export function moveBundleIntoPlace(fresh: string, target: string): Published {
  if (exists(target) && haveSameFiles(fresh, target)) return { state: 'unchanged', replaced: null };
  mkdirSync(dirname(target), { recursive: true });
  const isReplaced = exists(target) && readdirSync(target).length > 0;
  const kept = isReplaced ? chooseNameForOldBundle(target) : null;
  if (kept !== null) renameSync(target, kept);
  try {
    renameSync(fresh, target);
  } catch (error) {
    if (kept !== null && !exists(target)) renameSync(kept, target);
    throw error;
  }
  if (kept === null) return { state: 'written', replaced: null };
  const manifest = sha256(readFileSync(join(kept, manifestName)));
  return { state: 'written', replaced: { manifest, keptAs: basename(kept) } };
}

function chooseNameForOldBundle(target: string): string {
  let number = 1;
  while (exists(`${target}.replaced-${number}`)) number += 1;
  return `${target}.replaced-${number}`;
}

/** Whether two directories hold the same files, with the same bytes and modes. */
function haveSameFiles(one: string, other: string): boolean {
  const paths = listEntries(one);
  return (
    paths.join('\n') === listEntries(other).join('\n') &&
    paths.every((path) => {
      const [a, b] = [join(one, path), join(other, path)];
      return lstatSync(a).mode === lstatSync(b).mode && readFileSync(a).equals(readFileSync(b));
    })
  );
}
