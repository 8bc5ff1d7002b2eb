import { expect, test } from 'vitest';
import { stripValues } from '../../../compiler/emit/parts.ts';
import { filesOf, lost } from '../review/delivered.ts';

const files = filesOf(lost);
const sheet = files.find(({ path }) => path === 'REVIEW.md')?.text ?? '';

test('the review sheet is one page, with every kind of script once', () => {
  expect(sheet.split('\n').length).toBeLessThan(50);
  const scripts = files.filter(({ path }) => path.endsWith('.sh'));
  const rows = [...sheet.matchAll(/^\| \[ \] \| `(.+?)`(?: and (\d+) more)?/gmu)];
  const alike = rows.reduce((sum, [, , more = '0']) => sum + Number(more), 0);
  expect(rows.length + alike).toBe(scripts.length);
  expect(sheet).toContain('`05-reattach-on-s-2.sh` and 1 more with different values');
});

test.each([
  ["run a 'b' 'c'", "run a 'd'", true],
  ['run a http://10.0.0.1/x', 'run a http://10.0.0.2/x', true],
  ["run a 'b'", "run c 'b'", false],
  ["run a 'b'", 'run a', false],
])('%s and %s are the same kind of script: %s', (a, b, want) => {
  expect(stripValues(a) === stripValues(b)).toBe(want);
});
