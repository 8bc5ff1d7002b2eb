// A place -> a hidden directory near it, in which a run prepares what it will rename into place.

import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { getErrorCode, isSystemError } from '../io/read.ts';
import { exists } from './tree.ts';

/** The hidden directory of a run. */
export interface StagingArea {
  readonly directory: string;
  /** Where the result is made. */
  readonly fresh: string;
  /** Removes what is not in its place. */
  readonly close: () => void;
}

/**
 * Makes the directory where the target will be, or in the first folder above it that exists. So a run that
 * fails leaves no folders. Throws what the file system throws.
 */
export function openStagingArea(target: string): StagingArea {
  let parent = dirname(target);
  while (!exists(parent)) parent = dirname(parent);
  removeLeftovers(parent);
  const directory = mkdtempSync(join(parent, `${prefix}${process.pid}-`));
  const close = () => {
    process.off('exit', close);
    remove(directory);
  };
  // Also if a signal or a bug ends this run.
  process.on('exit', close);
  return { directory, fresh: join(directory, 'new'), close };
}

const prefix = `.plan-${hostname()}-`;

/** Removes what runs on this machine have left that were killed. */
function removeLeftovers(parent: string): void {
  for (const name of readdirSync(parent)) {
    const [, pid] =
      /^(\d+)-.{6}$/u.exec(name.startsWith(prefix) ? name.slice(prefix.length) : '') ?? [];
    if (pid !== undefined && !isRunning(Number(pid))) remove(join(parent, name));
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return getErrorCode(error) !== 'ESRCH';
  }
}

/** What cannot be removed now, the next run removes. Its programs may still write there when a run ends. */
function remove(directory: string): void {
  try {
    rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
  } catch (error) {
    if (!isSystemError(error)) throw error;
  }
}
