// Sets aside the archives of a cluster's earlier bundle, so that the output directory has only one bundle's archives.

import { mkdirSync, readdirSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import { exists, isDirectory, isFile } from '../bundle/tree.ts';
import { checkBundleIntegrity } from './integrity.ts';
import { scanBundle } from './scan.ts';

/**
 * Lists the cluster's outdated archives in a directory. An archive is outdated unless its path is in the argument
 * `current`, so the archive of a removed host is outdated too. Files that `plan pack` did not write are never listed.
 */
export async function findSupersededArchives(
  directory: string,
  cluster: string,
  current: ReadonlySet<string>,
): Promise<readonly string[]> {
  const superseded: string[] = [];
  for (const name of isDirectory(directory) ? readdirSync(directory) : []) {
    const file = join(directory, name);
    if (!name.startsWith(`${cluster}-`) || !name.endsWith('.tar.gz') || current.has(file)) continue;
    if (isFile(file) && (await readClusterName(file)) === cluster) superseded.push(file);
  }
  return superseded;
}

async function readClusterName(file: string): Promise<string | undefined> {
  const scanned = await scanBundle(file, 'archive');
  const checked = scanned.ok ? checkBundleIntegrity(file, scanned.scan) : null;
  return checked?.ok ? checked.bundle.cluster?.name : undefined;
}

/**
 * Moves the files into a new subdirectory `replaced-N` of `directory`, and returns the subdirectory's path. The files
 * stay inside `directory`, because a rename cannot move them to another file system.
 */
export function setAside(directory: string, files: readonly string[]): string {
  let number = 1;
  while (exists(join(directory, `replaced-${number}`))) number += 1;
  const kept = join(directory, `replaced-${number}`);
  mkdirSync(kept);
  for (const file of files) renameSync(file, join(kept, basename(file)));
  return kept;
}
