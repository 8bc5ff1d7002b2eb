// A copy of the repository with instrumented templates, and the script tests running in it.

import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join, resolve } from 'node:path';
import { findGuards, instrumentGuards } from './instrument.ts';

export interface TestResult {
  readonly file: string;
  readonly name: string;
  readonly passed: boolean;
  readonly milliseconds: number;
  /** The guards that stopped a script in this test. */
  readonly triggered: readonly string[];
}

const workspace = resolve('.cache/guards/repository');

/** Backups, databases, monitoring and systemd are tested mostly against real programs, outside the fake world. */
const outOfScope =
  /backup|rehears|timer|snapshot|database|remove|re-add|triage|watch|review|systemd|client-restart/u;

function readTemplates() {
  return fs
    .readdirSync('templates', { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.sh(\.hbs)?$/u.test(file) && !outOfScope.test(file))
    .sort()
    .map((file) => {
      const source = fs.readFileSync(join('templates', file), 'utf8');
      return { file, source, guards: findGuards(file, source) };
    });
}

export function listGuards(): readonly string[] {
  return readTemplates().flatMap(({ guards }) => guards.map(({ id }) => id));
}

export function createWorkspace(): void {
  fs.rmSync(workspace, { recursive: true, force: true });
  fs.mkdirSync(join(workspace, '.cache'), { recursive: true });
  execFileSync('bash', ['test/scripts/quick-jq.sh']);
  for (const path of ['compiler', 'generated', 'templates', 'test', 'package.json']) {
    fs.cpSync(path, join(workspace, path), { recursive: true });
  }
  for (const path of ['node_modules', '.cache/jq-1.7']) {
    fs.symlinkSync(resolve(path), join(workspace, path));
  }
  for (const { file, source, guards } of readTemplates()) {
    fs.writeFileSync(join(workspace, 'templates', file), instrumentGuards(source, guards));
  }
  fs.copyFileSync('test/guards/call-guard.sh', join(workspace, 'templates/functions/guard.sh'));
  // Each test's record starts with its file name. One test runs a script as an unprivileged user.
  fs.appendFileSync(
    join(workspace, 'test/scripts/world.bash'),
    'if [[ -v BATS_TEST_TMPDIR ]]; then (umask 0; echo "$BATS_TEST_FILENAME" >"$WORLD.guards"); fi\n',
  );
  execFileSync('node', ['--import', 'tsx', 'test/goldens.ts', '--bundles', '.cache/bundles'], {
    cwd: workspace,
  });
}

/** Runs bats with these arguments. Its output goes to .cache/guards/last.tap. */
export function runTests(batsArguments: readonly string[], disabled = ''): readonly TestResult[] {
  const directory = join(workspace, '.cache/test');
  const tapFile = join(workspace, '../last.tap');
  const tap = fs.openSync(tapFile, 'w');
  const suite = ['--setup-suite-file', join(workspace, 'test/guards/setup_suite.bash')];
  spawnSync('bash', ['test/scripts/run.sh', ...suite, ...batsArguments], {
    cwd: workspace,
    env: { ...process.env, BUNDLES_ARE_THERE: 'yes', DISABLED_GUARD: disabled },
    stdio: ['ignore', tap, tap],
  });
  fs.closeSync(tap);
  const lines = fs.readFileSync(tapFile, 'utf8').matchAll(/^(ok|not ok) (\d+) (.*) in (\d+)ms$/gmu);
  const results = [...lines].flatMap(([, verdict, number = '', name = '', time]) => {
    const record = join(directory, number, 'world.guards');
    if (!fs.existsSync(record)) return [];
    const [path = '', ...stacks] = fs.readFileSync(record, 'utf8').split('\n');
    const triggered = [...new Set(stacks.join(' ').match(/\S+/gu))];
    const file = path.slice(workspace.length + 1);
    return [{ file, name, passed: verdict === 'ok', milliseconds: Number(time), triggered }];
  });
  fs.rmSync(directory, { recursive: true, force: true });
  if (results.length === 0) throw new Error(`no test has run: see ${tapFile}`);
  return results;
}
