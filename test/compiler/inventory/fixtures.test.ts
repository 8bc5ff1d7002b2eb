// One wrong inventory for each INV code, next to the text that a person reads.

import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { codes } from '../../../compiler/diagnostics/codes.ts';
import { hasErrors } from '../../../compiler/diagnostics/diagnostic.ts';
import { formatDiagnostics } from '../../../compiler/diagnostics/format.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';

const directory = new URL('../../fixtures/invalid/', import.meta.url);
// Only `plan compile` reports INV062, and off-host.test.ts covers it.
const inventoryCodes = Object.keys(codes).filter((code) => /^INV(?!062)/u.test(code));

/** What else stands on the command line. */
const lost: Readonly<Record<string, readonly string[]>> = {
  INV042: ['host-2', 'host-33'],
  INV043: [''],
};

test('every code has a fixture, and every fixture a code', () => {
  const expected = inventoryCodes.flatMap((code) => [`${code}.json`, `${code}.txt`]);
  expect(readdirSync(directory).sort()).toEqual(expected.sort());
});

describe.each(inventoryCodes)('%s', (code) => {
  const text = readFileSync(new URL(`${code}.json`, directory), 'utf8');
  const { ok, diagnostics } = parseInventory(text, `${code}.json`, lost[code]);

  test('is reported, and its severity decides the result', () => {
    expect(diagnostics.map((each) => each.code)).toContain(code);
    expect(ok).toBe(!hasErrors(diagnostics));
  });

  test('has the expected message', async () => {
    const path = new URL(`${code}.txt`, directory).pathname;
    const sources = new Map([[`${code}.json`, text]]);
    const shown = formatDiagnostics(diagnostics, { colour: false, sources });
    await expect(shown).toMatchFileSnapshot(path);
  });
});
