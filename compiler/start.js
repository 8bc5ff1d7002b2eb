#!/usr/bin/env node
// Starts the built program. JavaScript, because Node.js runs no TypeScript below node_modules. A clone is built when plan
// is first run, so it also works where npm is set to run no scripts.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

// npm only warns about `engines`, and an older Node.js would fail in the middle of a command.
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(
    `plan: Node.js 26 or newer is needed, and this is ${process.versions.node}.\n`,
  );
  process.exit(2);
}

const program = new URL('../dist/cli.js', import.meta.url);
if (!existsSync(program)) build(fileURLToPath(new URL('..', import.meta.url)));
await import(program.href);

/** @param {string} cwd */
function build(cwd) {
  const isClone = existsSync(new URL('cli.ts', import.meta.url));
  const { status, stderr } = isClone
    ? spawnSync('npm', ['run', 'build'], { cwd, encoding: 'utf8' })
    : { status: 1, stderr: 'plan: this package was made without the program.\n' };
  if (status === 0) return;
  process.stderr.write(
    `${stderr ?? ''}In a clone of plan, run: npm ci && npm run build && npm pack\n`,
  );
  process.exit(2);
}
