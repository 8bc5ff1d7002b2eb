// Turns the Go files in this folder into the static binary of the stand-in Control Plane.

import { mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';
import { buildGoEnvironment } from '../../tools/build.ts';

const here = fileURLToPath(new URL('.', import.meta.url));
const cache = fileURLToPath(new URL('../../../.cache/lab/', import.meta.url));

/** Builds the stand-in (Go's own cache makes a second time quick); returns the binary's path. */
export async function buildStandIn(): Promise<string> {
  await mkdir(cache, { recursive: true });
  const binary = join(cache, 'plan-lab-control-plane');
  const fresh = `${binary}.${process.pid}`;
  const shell = $({ cwd: here, quiet: true, env: buildGoEnvironment({ cgo: false }) });
  await shell`go build -o ${fresh} .`;
  // A rename, so that a binary in use is never half written.
  await rename(fresh, binary);
  return binary;
}

if (import.meta.main) console.log(await buildStandIn());
