// npm run test:changed -- [--list] [COMMIT]: runs the tests for what has changed since a commit, by default HEAD.
// A script carries only the functions that it reaches, so compiling both versions shows which scripts a change concerns.

import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { $ } from 'zx';
import { getKind, selectTests } from './select.ts';

/** Returns the checksum and path of every script in one example of each orchestrator. */
async function compileExamples(checkout: string, out: string): Promise<readonly string[]> {
  const lines: string[] = [];
  for (const example of ['five-servers-and-clients', 'systemd']) {
    const bundle = `${out}-${example}`;
    const options = [`generated/${example}/inventory.json`, '--no-lint', '--out', bundle];
    await $({ quiet: true })`test/tools/node ${checkout}/compiler/cli.ts compile ${options}`;
    lines.push(...(readFileSync(join(bundle, 'SHA256SUMS'), 'utf8').match(/^.*\.sh$/gmu) ?? []));
  }
  return lines;
}

async function listChangedKinds(commit: string): Promise<readonly string[]> {
  const work = mkdtempSync(join(tmpdir(), 'plan-changed-'));
  try {
    await $`git archive ${commit} compiler templates package.json | tar -x -C ${work}`;
    symlinkSync(resolve('node_modules'), join(work, 'node_modules'));
    const [before, after] = await Promise.all([
      compileExamples(work, join(work, 'before')),
      compileExamples('.', join(work, 'after')),
    ]);
    const changed = after.filter((line) => !before.includes(line));
    return [...new Set(changed.map((line) => getKind(line.replace(/^\w+ +/u, ''))))];
  } finally {
    rmSync(work, { recursive: true });
  }
}

const program = new Command('test:changed')
  .argument('[commit]')
  .option('--list', 'only print the commands')
  .parse();
const [commit = 'HEAD'] = program.args;
const diff = await $({
  nothrow: true,
})`git diff --name-only ${commit} -- && git ls-files --others --exclude-standard`;
if (!diff.ok) process.exit(2);

const files = diff.lines();
console.log(`Compiling ${commit} and the working tree`);
const kinds = await listChangedKinds(commit);
const { unit, bats, parts } = selectTests(kinds, files);
const vitest = ['--config', 'test/vitest.config.ts', '--tagsFilter', '!exhaustive'];
const commands = [
  {
    runner: ['npx', 'vitest', 'related', '--run', ...vitest],
    targets: files.filter((file) => file.endsWith('.ts')),
  },
  { runner: ['npx', 'vitest', 'run', ...vitest], targets: unit },
  { runner: ['bash', 'test/scripts/run.sh', '--filter-tags', '!exhaustive'], targets: bats },
  { runner: ['.ci/run'], targets: parts },
].flatMap(({ runner, targets }) => (targets.length > 0 ? [[...runner, ...targets]] : []));

console.log(`Scripts that have changed since ${commit}: ${kinds.join(', ') || 'none'}`);
for (const command of commands) {
  console.log(`\n${command.join(' ').replace(/!\w+/u, "'$&'")}`);
  if (program.opts().list) continue;
  const { ok } = await $({ nothrow: true, stdio: 'inherit' })`${command}`;
  if (!ok) process.exit(1);
}
