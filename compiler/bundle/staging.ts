// Creates a hidden directory in which output is prepared. The finished output is then renamed into place atomically.

import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { cleanUpOnExit } from '../io/cleanup.ts';
import { getErrorCode, isSystemError } from '../io/read.ts';
import { exists } from './tree.ts';

export interface StagingArea {
  readonly directory: string;
  /** The path at which to build the output. */
  readonly fresh: string;
  /** Removes the hidden directory, with any output that has not been moved into place. */
  readonly close: () => void;
}

/**
 * Creates the hidden directory in which the output for `target` is prepared. The directory is created in the nearest
 * existing ancestor of `target`, so that a failed run leaves no empty directories behind.
 */
export function openStagingArea(target: string): StagingArea {
  let parent = dirname(target);
  while (!exists(parent)) parent = dirname(parent);
  removeAbandonedDirectories(parent);
  const directory = mkdtempSync(join(parent, `${prefix}${process.pid}-`));
  const close = () => {
    tryRemoveDirectory(directory);
    release();
  };
  const release = cleanUpOnExit(close);
  return { directory, fresh: join(directory, 'new'), close };
}

const prefix = `.plan-${hostname()}-`;

/** Removes staging directories left by killed runs on this machine. */
function removeAbandonedDirectories(parent: string): void {
  for (const name of readdirSync(parent)) {
    const [, pid] =
      /^(\d+)-.{6}$/u.exec(name.startsWith(prefix) ? name.slice(prefix.length) : '') ?? [];
    if (pid !== undefined && !isProcessRunning(Number(pid))) tryRemoveDirectory(join(parent, name));
  }
}

function isProcessRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return getErrorCode(error) !== 'ESRCH';
  }
}

/**
 * Tries to remove a directory. Failure is ignored, because child processes may still be writing there. The next run
 * tries again.
 */
function tryRemoveDirectory(directory: string): void {
  try {
    rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
  } catch (error) {
    if (!isSystemError(error)) throw error;
  }
}
