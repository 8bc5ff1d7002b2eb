// Dependencies are pinned.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const described = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));

test('every version is exact', () => {
  const all = { ...described.dependencies, ...described.devDependencies };
  expect(
    Object.values(all).filter((version) => !/^\d+\.\d+\.\d+(-[\w.-]+)?$/u.test(String(version))),
  ).toEqual([]);
});
