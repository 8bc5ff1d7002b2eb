// CI cannot pass without its tests. npm, git and the like are stubs here, so no other test runs.

import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { $ } from 'zx';

const passing = 'echo "tests: 1 passed, 0 failed"';

function runCi(stubs: Readonly<Record<string, string>>) {
  const directory = mkdtempSync(join(tmpdir(), 'ci-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const folder of ['bin', 'repo/test', 'repo/recovery'])
    mkdirSync(join(directory, folder), { recursive: true });
  cpSync('.ci', join(directory, 'repo/.ci'), { recursive: true });
  writeFileSync(join(directory, 'repo/test/prerequisites.sh'), '');
  const usual = { git: 'cp -r . "$4"', npx: ':', sha256sum: ':', renice: ':', npm: passing };
  for (const [name, code] of Object.entries({ ...usual, ...stubs }))
    writeFileSync(join(directory, 'bin', name), `#!/bin/bash\n${code}\n`, { mode: 0o755 });
  const { PATH: path } = process.env;
  const env = { ...process.env, PATH: `${directory}/bin:${path}` };
  return $({ env, nothrow: true, quiet: true })`bash ${directory}/repo/.ci/run`;
}

const inTests = (code: string) => `if [[ "$2" == test ]]; then ${code}; else ${passing}; fi`;

test('it passes if every part does, even where it may not renice', async () => {
  const { exitCode, stdout } = await runCi({ renice: 'exit 1' });
  expect(stdout).toMatch(/^tests +1 passed/mu);
  expect(exitCode).toBe(0);
});

test.each([
  ['a test fails', { npm: inTests('echo "tests: 1 passed, 1 failed"; exit 1') }],
  ['a part prints no result', { npm: inTests(':') }],
  ['a part runs no test', { npm: inTests('echo "tests: 0 passed, 0 failed"') }],
  ['a part is killed before it begins', { renice: 'kill -KILL "$4"' }],
  ['a part runs out of time', { timeout: `${passing}; exit 124` }],
])('it fails if %s', async (_, stubs) => {
  expect((await runCi(stubs)).exitCode).toBe(1);
});
