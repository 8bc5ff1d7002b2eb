// Gives each run of vitest its own TMPDIR, and removes it with whatever the tests have left there.

import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export function setup(): () => void {
  const directory = mkdtempSync(join(tmpdir(), 'plan-tests-'));
  chmodSync(directory, 0o1777); // some tests run plan as another user
  process.env.TMPDIR = directory;
  return () => rmSync(directory, { recursive: true, force: true });
}
