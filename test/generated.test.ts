// @module-tag slow
// The committed bundles: up to date, complete, and without a finding of any checker.

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { homedir, hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { which } from 'zx/core';
import { readCalls } from '../compiler/bash/calls.ts';
import { findReferences, parseFunctions } from '../compiler/bash/functions.ts';
import { checkSyntax } from '../compiler/check/bash.ts';
import { lintScripts } from '../compiler/check/shellcheck.ts';
import { formatDiagnostics } from '../compiler/diagnostics/format.ts';
import { isRecoveryScript, stripValues } from '../compiler/emit/parts.ts';
import { examples, stale, writeBundles } from './goldens.ts';

/** Complete scripts take ShellCheck much longer than a compile allows, above all on a busy machine. */
const limit = 2_400_000;
vi.setConfig({ testTimeout: limit });

interface Script {
  readonly path: string;
  readonly text: string;
}

/** Complete bundles of all examples; of most, only what a person reads is committed. */
const bundles = mkdtempSync(join(tmpdir(), 'bundles-'));
await writeBundles(bundles);
afterAll(() => rmSync(bundles, { recursive: true }));

const everyScript: readonly Script[] = readdirSync(bundles, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.sh'))
  .sort()
  .map((path) => ({ path, text: readFileSync(join(bundles, path), 'utf8') }));

/** Without review.sh, which recovers nothing. */
const scripts = everyScript.filter(({ text }) => isRecoveryScript(text));

/** One script of each kind: those that differ in values only are alike to ShellCheck and shfmt. */
function shapes(): readonly Script[] {
  const found = new Map<string, Script>();
  for (const script of scripts) found.set(stripValues(script.text), script);
  return [...found.values()];
}

/** The fewest scripts that together have every main section and every function. ShellCheck takes seconds for each. */
function coveringScripts(): readonly string[] {
  const seen = new Set<string>();
  return [...shapes()]
    .sort((a, b) => b.text.length - a.text.length)
    .filter(({ text }) => {
      const before = seen.size;
      for (const { text: code } of parseFunctions(text)) seen.add(stripValues(code));
      return seen.size > before;
    })
    .map(({ path }) => path);
}

test('every example has scripts', () => {
  expect(examples()).toEqual([
    'before-the-incident',
    'five-servers-and-clients',
    'guide-rejoin',
    'systemd',
    'three-servers-two-lost',
    'total-loss',
  ]);
  for (const example of examples()) {
    expect(scripts.some(({ path }) => path.startsWith(`${example}/`))).toBe(true);
  }
});

test.each(examples())('%s is what its inventory gives, no file more or less', async (example) => {
  expect(formatDiagnostics(await stale(example), { colour: false })).toBe('');
});

test.each(examples())('%s: sha256sum agrees', (example) => {
  const ran = spawnSync('sha256sum', ['--strict', '--quiet', '-c', 'SHA256SUMS'], {
    cwd: join(bundles, example),
    encoding: 'utf8',
  });
  expect(`${ran.stdout}${ran.stderr}`).toBe('');
  expect(ran.status).toBe(0);
});

test('every script passes bash -n', async () => {
  const found = await checkSyntax(
    bundles,
    everyScript.map(({ path }) => path),
  );
  expect(found).toEqual({ ok: true, findings: [] });
});

test('every function a script calls is defined in it', () => {
  const parsed = shapes().map(({ path, text }) => ({
    path,
    calls: readCalls(text),
    words: findReferences(text).words,
  }));
  // Names without an underscore, such as docker, are also programs or plain arguments.
  const isFunctionName = (word: string) => /^(?!pg_)[a-z]+_\w+$/u.test(word);
  const known = new Set(parsed.flatMap(({ calls }) => [...calls.keys()]).filter(isFunctionName));
  expect(known.size).toBeGreaterThan(80);
  // The runtime calls these only where they are defined.
  const optionalHooks = ['describe_effects', 'select_hosts'];
  const missing = parsed.flatMap(({ path, calls, words }) => {
    const commands = [...calls.values()].flat().map(({ words: [name = ''] }) => name);
    return [...commands.filter(isFunctionName), ...[...words].filter((word) => known.has(word))]
      .filter((name) => !calls.has(name) && !optionalHooks.includes(name))
      .map((name) => `${path}: ${name}`);
  });
  expect(missing).toEqual([]);
});

const pinnedShellcheck = (version: string) =>
  fileURLToPath(new URL(`../.cache/shellcheck/${version}/shellcheck`, import.meta.url));

test('ShellCheck finds nothing in any function, short of its slow data flow analysis', async () => {
  vi.stubEnv('SHELLCHECK_OPTS', '--extended-analysis=false');
  const others = everyScript
    .filter(
      ({ path, text }) =>
        !isRecoveryScript(text) && /^(three|systemd|before-the-incident\/[^/]+$)/u.test(path),
    )
    .map(({ path }) => path);
  const { linter, findings } = await lintScripts(bundles, [...coveringScripts(), ...others], {
    given: pinnedShellcheck('0.11.0'),
    complete: true,
    limit,
  });
  expect(linter).toMatchObject({ found: true });
  expect(formatDiagnostics(findings, { colour: false })).toBe('');
});

test('ShellCheck finds nothing', { tags: ['exhaustive'] }, async () => {
  const { linter, findings } = await lintScripts(
    bundles,
    everyScript.map(({ path }) => path),
    { given: null, complete: true, limit },
  );
  expect(linter.found).toBe(true);
  expect(formatDiagnostics(findings, { colour: false })).toBe('');
});

test('ShellCheck finds nothing in a single script, run as a reviewer would', {
  tags: ['exhaustive'],
}, async () => {
  // npm's wrapper has the same name.
  const found = await which('shellcheck', { all: true });
  const own = found.filter((path) => !realpathSync(path).endsWith('.js'))[0] ?? 'no ShellCheck';
  const paths = scripts
    .filter(({ path }) => /^three-servers-two-lost\/0[247]/u.test(path))
    .map(({ path }) => path);
  expect(paths).toHaveLength(3);
  const ran = spawnSync(own, ['--norc', '--severity=style', '--format=gcc', ...paths], {
    cwd: bundles,
    encoding: 'utf8',
  });
  expect(`${ran.stdout}${ran.stderr}`).toBe('');
  expect(ran.status).toBe(0);
});

describe('other releases of ShellCheck find nothing either', { tags: ['exhaustive'] }, () => {
  // For other processors there is no wheel of the old release.
  const release = process.arch === 'x64' ? test : test.skip;
  release.each(['0.8.0', '0.11.0'])('%s', async (version) => {
    const given = pinnedShellcheck(version);
    expect(existsSync(given), 'test/prerequisites.sh downloads it').toBe(true);
    const review = everyScript.filter(({ text }) => !isRecoveryScript(text)).slice(0, 1);
    const paths = [...coveringScripts(), ...review.map(({ path }) => path)];
    const { linter, findings } = await lintScripts(bundles, paths, {
      given,
      complete: true,
      limit,
    });
    expect(linter).toMatchObject({ found: true, version });
    expect(formatDiagnostics(findings, { colour: false })).toBe('');
  });
});

test('a bundle contains nothing about the machine that compiled it', () => {
  const home = fileURLToPath(new URL('..', import.meta.url)).replace(/\/$/u, '');
  const strange = [home, homedir(), 'node_modules', hostname()].filter((word) => word.length > 3);
  const found = readdirSync(bundles, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => {
      const text = readFileSync(path, 'utf8');
      // root is a user of every machine, and a script may name its home.
      return strange.filter((word) => word !== '/root').some((word) => text.includes(word));
    });
  expect(found).toEqual([]);
});
