// @module-tag slow
// Values that an inventory allows never make the linter fail, in the oldest and the newest release.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { deliverBundle } from '../../../compiler/bundle/deliver.ts';
import { isRecoveryScript, splitScript } from '../../../compiler/emit/parts.ts';
import { loadTemplates, quotedValue, sh } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';

const place = mkdtempSync(join(tmpdir(), 'plan values '));
afterAll(() => rmSync(place, { recursive: true }));

/** Each in the place of a path; `N` makes them differ. */
const odd = [
  ...[
    'o\u2019brien N',
    'say \u201chello\u201d N',
    "back\\slash\\'N",
    "'N\\'",
    'end N\\',
    '\\\\N\\\\',
  ],
  ...['`N` $(N) $N', '\u2018N\u2019\\', '"N" & ; | <N>', '~N {a,b} * ? [x]', '!N #N %N', "''N''"],
];

function inventory(value: (n: number) => string): string {
  const path = (n: number) => `/data ${value(n)}/x${value(n)}`;
  const host = (n: number, state: string) => ({
    id: `h-${n}`,
    addresses: [`10.0.0.${n}`],
    mode: n < 4 ? 'server' : 'client',
    dataDirectory: path(n),
    notes: value(n),
    state,
  });
  return JSON.stringify({
    cluster: 'odd',
    notes: value(0),
    swarm: { stackFile: path(10), dockerSocket: `/run/${value(11)}.sock` },
    api: { scheme: 'https', caCert: path(12), clientCert: path(13), clientKey: path(14) },
    before: { rsync: '~/backups', allowUnencrypted: true },
    hosts: [
      host(1, 'alive'),
      host(2, 'returning'),
      host(3, 'replaced'),
      host(4, 'alive'),
      host(5, 'gone'),
    ],
    recovery: {
      host: 'h-1',
      because: value(15),
      snapshot: { source: 'freshest', path: path(16), sha256: 'a'.repeat(64) },
      tools: { directory: path(17) },
    },
  });
}

function filesOf(value: (n: number) => string) {
  const text = inventory(value);
  const parsed = parseInventory(text, 'odd.json');
  if (!parsed.ok)
    throw new Error(parsed.diagnostics.map(({ what, why }) => `${what} ${why}`).join('\n'));
  return [...emitBundle(buildPlan(parsed.inventory), text, loadTemplates())];
}

test.each(odd)('is quoted as a single word: %j', (value) => {
  expect(sh(value).match(quotedValue)).toEqual([sh(value)]);
});

const release = process.arch === 'x64' ? test : test.skip;
release.each(['0.8.0', '0.11.0'])(
  'typographic quotes, backslashes and the rest, ShellCheck %s',
  async (version) => {
    const shellcheck = fileURLToPath(
      new URL(`../../../.cache/shellcheck/${version}/shellcheck`, import.meta.url),
    );
    const files = filesOf((n) => (odd[n % odd.length] ?? '').replaceAll('N', String(n)));
    const { diagnostics, result: delivered } = await deliverBundle(
      files,
      { directory: join(place, version), compareOnly: false },
      { enabled: true, shellcheck, required: true, progress: () => {} },
    );
    expect(diagnostics.map(({ file, line, what }) => `${file}:${line} ${what}`)).toEqual([]);
    expect(delivered).toMatchObject({ state: 'written', linted: true });
  },
);

test('unusual values do not change how a script is parsed', () => {
  const shapes = (value: (n: number) => string) =>
    filesOf(value).flatMap(({ text }) => {
      const { functions, runtime } = splitScript(text);
      return isRecoveryScript(text) ? [[...functions.map(({ name }) => name), runtime.length]] : [];
    });
  expect(shapes((n) => `o\u2019brien\\' ${n}\\`)).toEqual(shapes((n) => `plain ${n}`));
});
