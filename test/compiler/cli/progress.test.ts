// @module-tag slow
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { canRedrawLine, shouldUseColour } from '../../../compiler/cli/terminal.ts';
import { type Built, built } from '../built.ts';
import { inventoryText } from '../inventories.ts';

let place = '';
let cli = '';
let plan: Built['plan'];

beforeAll(() => {
  ({ place, cli, plan } = built());
  writeFileSync(join(place, 'i.json'), inventoryText({ servers: ['alive', 'lost', 'lost'] }));
});
afterAll(() => rmSync(place, { recursive: true }));

test('a pipe and a dumb terminal get no progress line', () => {
  vi.stubEnv('TERM', 'xterm');
  expect([canRedrawLine({ isTTY: true }), canRedrawLine({ isTTY: false })]).toEqual([true, false]);
  vi.stubEnv('TERM', 'dumb');
  expect(canRedrawLine({ isTTY: true })).toBe(false);
});

test('NO_COLOR and FORCE_COLOR override terminal detection', () => {
  const terminal = { isTTY: true };
  expect(shouldUseColour(terminal, { TERM: 'xterm' })).toBe(true);
  expect(shouldUseColour(terminal, { TERM: 'xterm', NO_COLOR: '1' })).toBe(false);
  expect(shouldUseColour(terminal, { TERM: 'xterm', NO_COLOR: '' })).toBe(true);
  expect(shouldUseColour(terminal, { TERM: 'dumb' })).toBe(false);
  expect(shouldUseColour(terminal, { TERM: 'dumb', FORCE_COLOR: '1' })).toBe(true);
  expect(shouldUseColour(terminal, { FORCE_COLOR: '0' })).toBe(false);
});

test('a compile on a real terminal, and in a pipe', { tags: ['exhaustive'] }, () => {
  const fake = join(place, 'fake');
  writeFileSync(
    fake,
    '#!/bin/sh\ncase "$1" in --version) echo "version: 9";; *) echo \'{"comments":[]}\';; esac\n',
    { mode: 0o755 },
  );
  const args = (out: string) => ['compile', 'i.json', '--out', out, '--shellcheck', fake];
  const command = [process.execPath, cli, ...args('there')].map((word) => `'${word}'`).join(' ');
  const runOnTerminal = (columns: number) =>
    spawnSync('script', ['-qec', `stty cols ${columns}; ${command}`, '/dev/null'], {
      cwd: place,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { PATH: process.env.PATH ?? '', TERM: 'xterm' },
    });
  const ran = runOnTerminal(120);
  expect(ran.stdout).toMatch(/Writing the bundle \(0 s\)/u);
  expect(ran.stdout).toMatch(/Linting with ShellCheck 9: \d+ of \d+ distinct scripts/u);
  // The line is erased before the result is printed.
  expect(ran.stdout).toContain('\u001b[0KQuorum lost: 1 of 3 servers is up, 2 are required\r\n');
  expect(ran.status).toBe(0);
  expect(runOnTerminal(0).stdout).toMatch(/^Quorum lost/mu);
  expect(plan(args('here'))).toMatchObject({ status: 0, stderr: '' });
});
