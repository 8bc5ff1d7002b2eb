// @module-tag slow
// Runs the commands that review.md and maintenance.md give for a workstation and for CI, as they are written.

import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';

import { built, nodeOptions } from '../built.ts';
import { directoryOf, release } from '../tools/programs.ts';

const root = new URL('../../../', import.meta.url);
const toolsName = 'etcd-v3.6.8-linux-amd64';
const tools = directoryOf(release);
let place = '';
let cli = '';
let api: ChildProcessWithoutNullStreams;
let apiUrl = '';

beforeAll(async () => {
  ({ place, cli } = built());
  api = spawn(process.execPath, ['test/tools/recorded-api.ts', join(place, 'stack.yaml')], {
    cwd: root,
  });
  apiUrl = String(await once(api.stdout, 'data')).trim();
});
afterAll(() => {
  api.kill();
  rmSync(place, { recursive: true });
  rmSync(tools, { recursive: true });
});

/** Returns the code blocks of one section of a page. */
function readCommands(page: string, title: string): readonly string[] {
  const text = readFileSync(new URL(`templates/manual/${page}.md`, root), 'utf8');
  const section = text.split(/^## /mu).find((part) => part.startsWith(`${title}\n`)) ?? '';
  return section.match(/(?<=```sh\n)[^`]+/gu) ?? [];
}

/** Runs commands in bash, with the recorded API as host-1. Linting is left out, because it is slow and changes no bundle. */
function run(directory: string, commands = 'echo "the page lacks this code block"; exit 99') {
  const plan = `plan() {
    if [[ $1 == compile ]]; then set -- "$@" --no-lint; fi
    "$NODE" ${nodeOptions.join(' ')} "$CLI" "$@"
  }`;
  const script = `exec 2>&1; ${plan}\n${commands.replaceAll('http://host-1:3000', apiUrl)}`;
  const { status, stdout } = spawnSync('bash', ['-ec', script], {
    cwd: join(place, directory),
    encoding: 'utf8',
    env: { PATH: process.env.PATH, HOME: place, NODE: process.execPath, CLI: cli },
  });
  return { status, output: stdout };
}

function succeed(directory: string, commands: string | undefined): string {
  const { status, output } = run(directory, commands);
  expect(status, output).toBe(0);
  return output;
}

/** Compiles a bundle for the recorded cluster without its last host. Returns a function that adds that host to the inventory. */
function setUp(directory: string): () => void {
  mkdirSync(join(place, directory));
  cpSync(tools, join(place, directory, toolsName), { recursive: true });
  succeed(
    directory,
    'plan init --from http://host-1:3000 --from-stack ../stack.yaml --cluster acme; touch backup.key',
  );
  const path = join(place, directory, 'inventory.json');
  const text = readFileSync(path, 'utf8')
    .replace(/(?<="stack": )".*"/u, '"control-plane"')
    .replace(/"\?\? .*"/gu, 'null');
  const inventory: { readonly hosts: readonly unknown[] } = JSON.parse(text);
  writeFileSync(path, JSON.stringify({ ...inventory, hosts: inventory.hosts.slice(0, -1) }));
  succeed(directory, `plan compile inventory.json --tools ${toolsName}`);
  return () => writeFileSync(path, JSON.stringify(inventory));
}

test('a change is committed, reviewed as a diff of bundle.lock, and checked in CI', {
  tags: ['exhaustive'],
}, () => {
  const [keepInGit] = readCommands('review', 'Keep the inventory in git');
  const [commitChange, checkInCi, checkDaily] = readCommands('review', 'After a change');
  writeFileSync(join(place, '.gitconfig'), '[user]\nname = test\nemail = test@example.com\n');
  const addHost = setUp('laptop');
  succeed('laptop', keepInGit);
  expect(run('laptop', checkDaily).status).toBe(1);

  addHost();
  succeed('laptop', commitChange);
  expect(succeed('laptop', 'git status --short; git ls-files')).toBe(
    '.gitignore\nbundle.lock\ninventory.json\n',
  );
  expect(succeed('laptop', 'git diff HEAD~ bundle.lock')).toContain('\n+host host-3 ');

  succeed('.', `git clone laptop ci; cp -r laptop/${toolsName} ci/`);
  succeed('ci', checkInCi);
  succeed('ci', checkDaily);
  succeed('ci', 'git checkout HEAD~ bundle.lock');
  const stale = run('ci', checkInCi);
  expect(stale.status).toBe(1);
  expect(stale.output).toContain('bundle.lock');
});

test('a changed cluster gets a new bundle, and the old one is kept', {
  tags: ['exhaustive'],
}, () => {
  const [check, compile, diff, pack] = readCommands('maintenance', 'Changing a cluster');
  const addHost = setUp('change');
  succeed('change', 'plan pack acme');
  expect(run('change', check)).toEqual({ status: 1, output: expect.stringContaining('host-3') });
  addHost();
  succeed('change', check);
  succeed('change', compile);
  expect(run('change', diff)).toEqual({ status: 1, output: expect.stringContaining('host-3') });
  expect(succeed('change', pack)).toMatch(/acme-host-3\.tar\.gz.*set-up\.sh --apply/u);
  expect(existsSync(join(place, 'change/acme-packed/replaced-1/acme-all.tar.gz'))).toBe(true);
});
