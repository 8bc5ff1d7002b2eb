// @module-tag slow
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { checkSyntax } from '../../../compiler/check/bash.ts';
import { checkScripts } from '../../../compiler/check/check.ts';
import { resolveShellcheck } from '../../../compiler/check/find-shellcheck.ts';
import { readDistinctScripts } from '../../../compiler/check/shapes.ts';
import { lintScripts } from '../../../compiler/check/shellcheck.ts';
import { unwrap } from '../../tools/unwrap.ts';

const good = '#!/usr/bin/env bash\nprintf \'%s\\n\' "$1"\n';
let folder = '';

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'plan check '));
  writeFileSync(join(folder, 'good.sh'), good);
  writeFileSync(join(folder, 'sloppy.sh'), "#!/usr/bin/env bash\nprintf '%s\\n' $1\n");
  writeFileSync(join(folder, 'broken.sh'), '#!/usr/bin/env bash\n\nif true; then\n');
});
afterAll(() => rmSync(folder, { recursive: true }));

test('every script passes bash -n', async () => {
  expect(await checkSyntax(folder, ['good.sh', 'sloppy.sh'])).toEqual({ ok: true, findings: [] });
  expect(unwrap(await checkSyntax(folder, ['good.sh', 'broken.sh'])).findings).toMatchObject([
    { code: 'CHK001', file: 'broken.sh', line: 4 },
  ]);
});

/** Commands alone on the PATH, without the tools of this machine. */
function onlyOnPath(commands: Readonly<Record<string, string>>): void {
  const path = mkdtempSync(join(folder, 'path '));
  for (const [name, body] of Object.entries(commands)) {
    writeFileSync(join(path, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  }
  vi.stubEnv('PATH', path);
}

test('the syntax check is skipped with the old bash of macOS, and the result says so', async () => {
  onlyOnPath({
    bash: '[ "$1" = -c ] && echo "3.2.57(1)-release" || { echo "x: line 1: syntax error" >&2; exit 2; }',
    shellcheck: `[ "$1" = --version ] && echo 'version: 9' || echo '{"comments":[]}'`,
  });
  const checks = { enabled: true, shellcheck: null, required: true, progress: () => {} };
  const { linter, diagnostics } = await checkScripts(folder, ['good.sh'], checks);
  expect(diagnostics).toEqual([]);
  expect(linter.unchecked).toMatch(/^skipped "bash -n": found bash 3\.2, but/u);
});

test('a missing ShellCheck is reported in one line, after a single short download attempt', async () => {
  onlyOnPath({ bash: '[ "$1" = -n ] || echo 5.2' });
  vi.stubEnv('TMPDIR', mkdtempSync(join(folder, 'tmp ')));
  // Like a firewall that drops packets. The program that downloads never begins, so nobody is contacted.
  const silence = join(folder, 'silence.cjs');
  writeFileSync(silence, 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);\n');
  vi.stubEnv('NODE_OPTIONS', `--require "${silence}"`);
  const announce = vi.fn();
  const checks = { enabled: true, shellcheck: null, required: false, progress: () => {}, announce };
  const began = performance.now();
  const first = await checkScripts(folder, ['good.sh'], checks);
  expect(performance.now() - began).toBeLessThan(15_000);
  const again = performance.now();
  const second = await checkScripts(folder, ['good.sh'], checks);
  expect(performance.now() - again).toBeLessThan(2_000);
  expect(announce.mock.calls).toEqual([
    [expect.stringContaining('downloading it from github.com')],
  ]);
  expect([first.diagnostics, second]).toEqual([[], first]);
  expect(first.linter).toMatchObject({
    because: expect.stringMatching(/^ShellCheck is not installed/u),
  });
});

test('ShellCheck findings are reported with their location', async () => {
  const { linter, findings } = await lintScripts(folder, ['good.sh', 'sloppy.sh'], { given: null });
  expect(linter.found).toBe(true);
  expect(findings).toMatchObject([
    { code: 'CHK002', file: 'sloppy.sh', line: 2, column: 15, endLine: 2, endColumn: 17 },
  ]);
  expect(findings[0]?.what).toContain('SC2086');
});

test('lints the parts that depend on the inventory, and the functions only on request', async () => {
  const sloppy = (name: string) => `${name}() {\n  printf '%s\\n' $1\n}\n`;
  const page = `#!/usr/bin/env bash\n#\n\n${sloppy('change')}`;
  const rest = `# ---- what the page calls\n\n${sloppy('shared')}\n# ---- frame\n`;
  writeFileSync(join(folder, 'ours.sh'), `${page}\n${rest}`);
  const linesOf = async (complete: boolean) => {
    const { findings } = await lintScripts(folder, ['ours.sh'], { given: null, complete });
    return findings.flatMap(({ what, line }) => (what.includes('SC2086') ? line : []));
  };
  expect(await linesOf(false)).toEqual([5]);
  expect(await linesOf(true)).toEqual([5, 11]);
});

test.each([
  ["run 'alpha' 10.0.0.1 # it's alpha", "run 'beta-2' 10.0.0.2 # beta", 1],
  ['die "alpha is $state"', 'die "beta is $state"', 1],
  ["run '/data'", "run '/$data'", 2],
  ["run '/data'", "run '/o\u2019brien'", 2],
  ['run "$1"', 'run $1', 2],
  ['run "$a"', 'run "$b"', 2],
  ['# shellcheck disable=SC2086', '# a comment', 2],
  ['# ---- functions\na() { :; }', '# ---- functions\nb() { :; }', 2],
])('%j and %j have %i shape(s) to lint', (first, second, count) => {
  writeFileSync(join(folder, 'a.sh'), first);
  writeFileSync(join(folder, 'b.sh'), second);
  expect(readDistinctScripts(folder, ['a.sh', 'b.sh'])).toHaveLength(count);
});

/** A program that prints this version, and does this when it lints. */
function fake(name: string, version: string, body: string): string {
  const path = join(folder, name);
  writeFileSync(
    path,
    `#!/bin/sh\nif [ "$1" = --version ]; then echo 'version: ${version}'; else ${body}; fi\n`,
  );
  chmodSync(path, 0o755);
  return path;
}

describe('a ShellCheck chosen by the user', () => {
  const comment =
    '{"file":"good.sh","line":1,"column":2,"level":"info","code":9999,"message":"from the fake"}';
  const found = `echo '{"comments":[${comment}]}'; exit 1`;

  test('is used, and progress is reported', async () => {
    const given = fake('my shellcheck', '7.7', found);
    const said: string[] = [];
    const progress = (doing: string) => said.push(doing);
    const { linter, findings } = await lintScripts(folder, ['good.sh'], { given, progress });
    expect(linter).toEqual({ found: true, from: given, version: '7.7' });
    expect(findings.map(({ what }) => what)).toEqual(['SC9999 (info): from the fake']);
    expect(said.at(-1)).toBe('Linting with ShellCheck 7.7: 1 of 1 distinct scripts');
  });

  test('is found by a relative path or on the PATH', async () => {
    fake('shellcheck-7.8', '7.8', found);
    const here = relative(process.cwd(), join(folder, 'shellcheck-7.8'));
    expect(here).toMatch(/^\.\./u);
    expect((await lintScripts(folder, ['good.sh'], { given: here })).linter.found).toBe(true);
    const { PATH } = process.env;
    vi.stubEnv('PATH', `${folder}:${PATH}`);
    expect((await lintScripts(folder, ['good.sh'], { given: 'shellcheck-7.8' })).linter.found).toBe(
      true,
    );
  });

  test.each<readonly [string, () => string, RegExp]>([
    ['is not there', () => 'nowhere/shellcheck', /there is no such file/u],
    ['has a name that is not on the PATH', () => 'no-such-shellcheck', /it is not on the PATH/u],
    ['is a directory', () => folder, /it is not a file/u],
    ['is not executable', () => join(folder, 'good.sh'), /it is not executable/u],
  ])('%s: detected before anything is written', async (_, given, want) => {
    expect(await resolveShellcheck(given())).toEqual({
      ok: false,
      reason: expect.stringMatching(want),
    });
    const { linter } = await lintScripts(folder, ['good.sh'], { given: given() });
    expect(linter).toMatchObject({ found: false, because: expect.stringMatching(want) });
  });

  test.each<readonly [string, string, string, RegExp]>([
    ['prints no version', '', ':', /: version: $/u],
    ['is too old', '0.7.2', found, /version 0\.7\.2 is older than 0\.8$/u],
    ['ends with an error', '1', 'echo "no memory" >&2; exit 4', /exited with status 4: no memory/u],
    ['prints nothing', '1', ':', /result cannot be read: no output/u],
    ['prints rubbish', '1', 'echo "{}"', /result cannot be read: \{\}/u],
    ['prints half a result', '1', 'echo "{\\"comments\\":[{"', /result cannot be read/u],
    [
      'prints something else',
      '1',
      'echo "{\\"comments\\":[{\\"line\\":\\"1\\"}]}"',
      /cannot be read/u,
    ],
    ['is ended from outside', '1', 'kill -9 $$', /killed by SIGKILL/u],
    ['prints without end', '1', 'cat /dev/zero', /more than 64 MiB/u],
  ])('%s: reported, with no finding', async (name, version, body, want) => {
    const given = fake(name, version, body);
    const { linter, findings } = await lintScripts(folder, ['good.sh'], { given });
    expect(linter).toMatchObject({ found: false, because: expect.stringMatching(want) });
    expect(findings).toEqual([]);
  });

  test('is killed with its children if it hangs', async () => {
    const pid = join(folder, 'pid');
    const given = fake('hangs', '1', `sleep 600 & echo $! >'${pid}'; wait`);
    const began = performance.now();
    const { linter } = await lintScripts(folder, ['good.sh'], { given, limit: 3000 });
    expect(linter).toEqual({
      found: false,
      because: `${given}: timed out after 3 s`,
    });
    expect(performance.now() - began).toBeLessThan(30_000);
    const child = readFileSync(pid, 'utf8').trim();
    // Ended, or ended and not yet collected by the process that inherited it.
    const state = () =>
      existsSync(`/proc/${child}`)
        ? readFileSync(`/proc/${child}/stat`, 'utf8').split(' ')[2]
        : 'Z';
    await vi.waitFor(() => expect(state()).toBe('Z'), 10_000);
  });
});
