// @module-tag slow

import { describe, expect, test } from 'vitest';
import { readManifest } from '../../../compiler/bundle/manifest.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { sha256 } from '../../../compiler/io/sha256.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { inventoryText, planOf, type World } from '../inventories.ts';

const templates = loadTemplates();
const declared: World = { servers: ['alive', 'returning', 'returning'] };

test('a bundle has the plan, inventory, runbook and scripts, with the checksums last', () => {
  const files = [...emitBundle(planOf(declared), inventoryText(declared), templates)];
  const paths = files.map(({ path }) => path).filter((path) => !path.startsWith('manual/'));
  expect(paths).toEqual([
    ...['plan.json', 'inventory.json'],
    ...planOf(declared).scripts.map(({ path }) => path),
    ...['recover.sh', 'remote.sh', 'set-up.sh', 'save-images.sh', 'serve-images.sh'],
    ...['triage.sh', 'before/watch.sh', 'before/alerts.yml'],
    ...['review.sh', 'README.md', 'RUNBOOK.md', 'RUNBOOK.html'],
    ...['REVIEW.md', 'REVIEW.html', 'AUDIT.md', 'AUDIT.html', 'bundle.lock', 'SHA256SUMS'],
  ]);
  expect(files.at(-1)?.path).toBe('SHA256SUMS');
  for (const { path, mode } of files) expect(mode).toBe(path.endsWith('.sh') ? 0o755 : 0o644);
});

test('SHA256SUMS lists every file, sorted by path, in coreutils format', () => {
  const files = [...emitBundle(planOf(declared), inventoryText(declared), templates)];
  const sums = files.at(-1)?.text ?? '';
  const read = readManifest(sums) ?? [];
  const texts = new Map(files.map(({ path, text }) => [path, text]));
  expect(read).toHaveLength(files.length - 1);
  for (const { path, sha256: sum } of read) expect(sum).toBe(sha256(texts.get(path) ?? ''));
  expect(read.map(({ path }) => path)).toEqual(read.map(({ path }) => path).sort());
});

test('a bundle has the same files, whether or not its inventory declares losses', () => {
  const list = (world: World) =>
    [...emitBundle(planOf(world), null, templates)].map(({ path }) => path);
  expect(list({ servers: ['-', '-', '-'] })).toEqual(list(declared));
});

test('the line endings of the inventory do not affect the bundle', () => {
  const text = inventoryText(declared);
  const copy = (given: string) =>
    [...emitBundle(planOf(declared), given, templates)].find(
      ({ path }) => path === 'inventory.json',
    );
  expect(copy(text.replaceAll('\n', '\r\n'))).toEqual(copy(`${text}\n`));
});

describe('an invalid manifest is rejected', () => {
  const sum = 'a'.repeat(64);
  test.each([
    ['nothing', ''],
    ['no line end', `${sum}  a`],
    ['an absolute path', `${sum}  /etc/passwd\n`],
    ['a way out', `${sum}  a/../../b\n`],
    ['an empty component', `${sum}  a//b\n`],
    ['another sum', `${sum.slice(1)}  a\n`],
    ['binary mode', `${sum} *a\n`],
  ])('%s', (_, text) => {
    expect(readManifest(text)).toBeNull();
  });

  test('a valid one is accepted', () => {
    expect(readManifest(`${sum}  a b/c.sh\n`)).toEqual([{ path: 'a b/c.sh', sha256: sum }]);
  });
});
