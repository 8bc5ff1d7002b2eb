// The inventories in fixtures/jobs were accepted by earlier releases. They still are, unless they are unsafe.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseInventory } from '../../../compiler/inventory/parse.ts';

test.each(
  Object.entries({
    plain: [],
    'one-server': [],
    'two-servers': [],
    'odd-paths': [],
    'local-target': ['INV058'],
    'url-target': ['INV058'],
    'open-key': ['INV061'],
    'declined-key': ['INV058'],
  }),
)('%s.json has the errors %j', (name, codes) => {
  const text = readFileSync(new URL(`../../fixtures/jobs/${name}.json`, import.meta.url), 'utf8');
  const errors = parseInventory(text, name).diagnostics.filter(
    ({ severity }) => severity === 'error',
  );
  expect([...new Set(errors.map(({ code }) => code))]).toEqual(codes);
});
