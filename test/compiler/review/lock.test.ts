// @module-tag slow
// The diff of bundle.lock is the review of a change, and `plan verify --lock` ties a bundle to that file.

import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { diffLines } from 'diff';
import { expect, test } from 'vitest';
import { verifyBundle } from '../../../compiler/pack/verify.ts';
import type { World } from '../inventories.ts';
import { edit, filesOf, sumAgain, written } from './delivered.ts';

const world: World = { servers: ['-', '-', '-'], clients: ['-'] };
const files = filesOf(world);
const getLock = (bundle: typeof files) =>
  bundle.find(({ path }) => path === 'bundle.lock')?.text ?? '';

/** The lines that a change adds, except for the checksum at the end, which every change alters. */
function listAddedLines(change: Partial<World>): readonly string[] {
  const hunks = diffLines(getLock(files), getLock(filesOf({ ...world, ...change })));
  return hunks.flatMap(({ added, value }) => (added ? value.trim().split('\n') : [])).slice(0, -1);
}

test('a compiler with another comment in one file has another digest', () => {
  const copy = mkdtempSync(join(tmpdir(), 'source-'));
  for (const path of ['compiler', 'templates', 'package.json'])
    cpSync(path, join(copy, path), { recursive: true });
  const print = "console.log((await import('./compiler/package/source.ts')).digestSource())";
  const digestCopy = () =>
    execFileSync(process.execPath, ['--eval', print], { cwd: copy, encoding: 'utf8' });
  expect(getLock(files)).toContain(`\ncompiler-source sha256:${digestCopy()}`);
  appendFileSync(join(copy, 'compiler/plan/build.ts'), '// another commit\n');
  expect(getLock(files)).not.toContain(digestCopy());
});

test('a new client host is one line', () => {
  expect(listAddedLines({ clients: ['-', '-'] })).toEqual([
    'host c-2 addresses=["10.0.2.2"] mode="client"',
  ]);
});

test('another deadline is one line', () => {
  expect(listAddedLines({ recovery: { deadlines: { stop: 90 } } })).toEqual([
    'setting recovery.deadlines.stop 90',
  ]);
});

test('a setting that changes a command shows that command', () => {
  expect(listAddedLines({ recovery: { revisionBump: 7 } })).toContainEqual(
    expect.stringContaining('--bump-revision 7'),
  );
});

test('an edited script does not match the committed file, even with new checksums', async () => {
  const request = {
    digest: null,
    signer: null,
    lock: { file: 'bundle.lock', text: getLock(files) },
  };
  const copy = written(files);
  expect(await verifyBundle(copy, request)).toMatchObject({ exit: 0, diagnostics: [] });
  edit(copy, 's-2/1-prepare.sh', (text) => text.replace("'10.0.1.3'", "'10.0.1.9'"));
  sumAgain(copy);
  expect(await verifyBundle(copy, request)).toMatchObject({
    exit: 1,
    diagnostics: [{ code: 'BUN046' }],
  });
  rmSync(copy, { recursive: true });
});

test.each([
  ['{}', 'FILE is not a bundle.lock'],
  [getLock(files).replace('10.0.2.1', '10.0.2.9'), 'is not the bundle that FILE describes'],
])('a file that does not match gets its own cause (%#)', async (text, cause) => {
  const copy = written(files);
  const report = await verifyBundle(copy, {
    digest: null,
    signer: null,
    lock: { file: 'FILE', text },
  });
  expect(JSON.stringify(report.diagnostics)).toContain(cause);
  rmSync(copy, { recursive: true });
});
