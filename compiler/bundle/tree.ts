// File system queries that never follow symbolic links.

import { lstatSync, readdirSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { getErrorCode } from '../io/read.ts';

/** Returns the sorted paths of all files below a directory, including links and special files. */
export function listFiles(root: string): readonly string[] {
  return listEntries(root).filter((path) => !path.endsWith('/'));
}

/** Lists files and empty directories (as `path/`), sorted. */
export function listEntries(root: string, below = ''): readonly string[] {
  return readdirSync(join(root, below), { withFileTypes: true })
    .flatMap((entry) => {
      const path = below === '' ? entry.name : `${below}/${entry.name}`;
      if (!entry.isDirectory()) return [path];
      const inside = listEntries(root, path);
      return inside.length === 0 ? [`${path}/`] : inside;
    })
    .sort();
}

/**
 * Like lstat, but returns undefined if the path does not exist. That includes a path that leads through a regular file.
 */
function tryLstat(path: string): Stats | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    if (getErrorCode(error) === 'ENOTDIR') return undefined;
    throw error;
  }
}

/** Whether the path exists. A dangling symbolic link counts as existing. */
export function exists(path: string): boolean {
  return tryLstat(path) !== undefined;
}

export function isFile(path: string): boolean {
  return tryLstat(path)?.isFile() === true;
}

export function isDirectory(path: string): boolean {
  return tryLstat(path)?.isDirectory() === true;
}

export function getFileMode(path: string): number {
  return lstatSync(path).mode & 0o7777;
}
