// A hidden directory near the destination, where output is prepared for an atomic rename.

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
  /** Removes anything that was not published. */
  readonly close: () => void;
}

/** Uses the nearest existing ancestor of the target, so a failed run leaves no empty directories. */
export function openStagingArea(target: string): StagingArea {
  let parent = dirname(target);
  while (!exists(parent)) parent = dirname(parent);
  removeLeftovers(parent);
  const directory = mkdtempSync(join(parent, `${prefix}${process.pid}-`));
  const close = () => {
    remove(directory);
    release();
  };
  const release = cleanUpOnExit(close);
  return { directory, fresh: join(directory, 'new'), close };
}

const prefix = `.plan-${hostname()}-`;

/** Removes staging directories left by killed runs on this machine. */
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

/** Best effort: child processes may still be writing here, and the next run will retry. */
function remove(directory: string): void {
  try {
    rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
  } catch (error) {
    if (!isSystemError(error)) throw error;
  }
}
