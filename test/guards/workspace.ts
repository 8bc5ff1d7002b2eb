// A copy of the repository with instrumented templates, and the script tests running in it.

import { execFileSync, execSync, spawnSync } from 'node:child_process';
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

export const workspace = resolve('.cache/guards/repository');

/** These only read, and report problems instead of stopping. */
const outOfScope = /triage|watch|review/u;

function readTemplates() {
  return fs
    .readdirSync('templates', { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.sh(\.hbs)?$/u.test(file))
    .filter((file) => !outOfScope.test(file))
    .sort()
    .map((file) => {
      const source = fs.readFileSync(join('templates', file), 'utf8');
      return { file, source, guards: findGuards(file, source) };
    });
}

export function listGuards(): readonly string[] {
  return readTemplates().flatMap(({ guards }) => guards.map(({ id }) => id));
}

/** Drops the worlds of earlier runs if anything that they were built from has changed. */
function dropStaleWorlds(): void {
  const inputs = 'compiler generated templates test/scripts/world* test/scripts/case.bash';
  const checksums = execSync(`date +%F; find ${inputs} -type f -exec cksum {} + | sort`);
  const stamp = join(workspace, '.cache/inputs');
  if (fs.existsSync(stamp) && fs.readFileSync(stamp).equals(checksums)) return;
  fs.rmSync(workspace, { recursive: true, force: true });
  fs.mkdirSync(join(workspace, '.cache'), { recursive: true });
  fs.writeFileSync(stamp, checksums);
}

export function createWorkspace(): void {
  const copied = ['compiler', 'generated', 'templates', 'test', 'package.json', 'tsconfig.json'];
  const linked = ['node_modules', '.cache/jq-1.7', '.cache/tools'];
  dropStaleWorlds();
  for (const path of [...copied, ...linked, '.cache/bundles']) {
    fs.rmSync(join(workspace, path), { recursive: true, force: true });
  }
  execFileSync('bash', ['test/scripts/quick-jq.sh']);
  execFileSync('node', ['test/tools/build.ts']);
  for (const path of copied) {
    fs.cpSync(path, join(workspace, path), { recursive: true });
  }
  for (const path of linked) {
    fs.symlinkSync(resolve(path), join(workspace, path));
  }
  for (const { file, source, guards } of readTemplates()) {
    fs.writeFileSync(join(workspace, 'templates', file), instrumentGuards(source, guards));
  }
  const outside = join(workspace, '../outside');
  fs.writeFileSync(
    join(workspace, 'templates/functions/01-base/guard.sh'),
    fs.readFileSync('test/guards/call-guard.sh', 'utf8').replace('@OUTSIDE@', outside),
  );
  fs.appendFileSync(
    join(workspace, 'test/backups/case.bash'),
    `if [[ -v BATS_TEST_TMPDIR ]]; then
      eval "traced_$(declare -f setup)"
      setup() { printf '@ %s\\t%s\\n' "$BATS_TEST_FILENAME" "$BATS_TEST_DESCRIPTION" >>'${outside}.guards'; traced_setup; }
    fi\n`,
  );
  fs.appendFileSync(
    join(workspace, 'test/databases/host.ts'),
    `import { appendFileSync as trace } from 'node:fs';
    import { beforeEach as beforeTraced } from 'vitest';
    beforeTraced(({ task }) => trace('${outside}.guards', \`@ \${task.file.filepath}\\t\${task.name}\\n\`));\n`,
  );
  // Each test's record starts with its file name. One test runs a script as an unprivileged user.
  fs.appendFileSync(
    join(workspace, 'test/scripts/world.bash'),
    `if [[ -v BATS_TEST_TMPDIR ]]; then
      (umask 0; echo "$BATS_TEST_FILENAME" >"$WORLD.guards"; echo "$DISABLED_GUARD" >"$WORLD.disabled")
    fi\n`,
  );
  execFileSync('node', ['test/goldens.ts', '--bundles', '.cache/bundles'], {
    cwd: workspace,
  });
}

/** Runs bats with these arguments. Its output goes to .cache/guards/last.tap. */
export function runTests(batsArguments: readonly string[]): readonly TestResult[] {
  const directory = join(workspace, '.cache/test');
  const tapFile = join(workspace, '../last.tap');
  const tap = fs.openSync(tapFile, 'w');
  const suite = ['--setup-suite-file', join(workspace, 'test/guards/setup_suite.bash')];
  spawnSync('bash', ['test/scripts/run.sh', ...suite, ...batsArguments], {
    cwd: workspace,
    env: { ...process.env, SKIP_COMPILE: 'yes', DISABLED_GUARD: '' },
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

/** Runs each test with its guard disabled, all in one bats run, and returns whether it passed. */
export function runMutants(
  mutants: readonly { test: TestResult; guard: string }[],
): readonly boolean[] {
  const copies = mutants.map(({ test, guard }, index) => {
    const copy = `${test.file}.${index}.bats`;
    const source = fs.readFileSync(join(workspace, test.file), 'utf8');
    // bats keeps --filter in this variable, so each copy can select its own test.
    const filter = `^${test.name.replace(/[^\w -]/gu, '.')}$`;
    fs.writeFileSync(
      join(workspace, copy),
      `DISABLED_GUARD='${guard}' filter='${filter}'\n${source}`,
    );
    return copy;
  });
  const results = runTests(['--filter', '.', ...copies]);
  return mutants.map(({ test }, index) => {
    const result = results.find(({ file, name }) => file === copies[index] && name === test.name);
    if (!result) throw new Error(`"${test.name}" did not run: record again`);
    return result.passed;
  });
}
