// File system queries that never follow symbolic links.

import { lstatSync, readdirSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { getErrorCode } from '../io/read.ts';

/** The paths of everything in a directory except directories, sorted. */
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

/** Like lstat, but returns undefined if the path does not exist, even if that is because a parent is a regular file. */
function tryLstat(path: string): Stats | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    if (getErrorCode(error) === 'ENOTDIR') return undefined;
    throw error;
  }
}

/** True for a dangling symbolic link too. */
export function exists(path: string): boolean {
  return tryLstat(path) !== undefined;
}

export function isFile(path: string): boolean {
  return tryLstat(path)?.isFile() === true;
}

export function isDirectory(path: string): boolean {
  return tryLstat(path)?.isDirectory() === true;
}

export function getMode(path: string): number {
  return lstatSync(path).mode & 0o7777;
}
