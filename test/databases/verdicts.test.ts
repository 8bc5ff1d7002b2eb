// The rules of verification, on the facts in verdicts/. A failed run logs its facts, which can become a case.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readCases, runJq } from './cases.ts';
import { databaseFacts } from './facts.ts';

const cases = readCases('verdicts');

test.each(cases)('$name', async ({ name, why, facts }) => {
  databaseFacts.parse(facts);
  const report = await runJq('16-verification/assess-database', JSON.stringify(facts), '-s');
  const { status, counts, is_settled, findings, actions } = JSON.parse(report);
  const lines = [
    `# ${why}`,
    `${status} ${counts.join(' ')}${is_settled ? '' : ', after waiting'}`,
    ...findings.map(({ rule, text }: Record<string, string>) => `[${rule}] ${text}`),
    ...actions.map((action: string) => `action: ${action}`),
  ];
  expect(why).toMatch(/\w/u);
  // An acceptance identifies a finding by what it is about, so that rewording its text withdraws nothing.
  for (const { rule, status, about } of findings) {
    const isAcceptable = ['repair', 'at risk'].includes(status) && rule !== 'repair-note';
    if (isAcceptable) expect(about, rule).toBeInstanceOf(Array);
  }
  await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot(`${name}.txt`);
});

test('every rule has a case, and a place in the table of its README', () => {
  const read = (name: string) =>
    readFileSync(`templates/functions/16-verification/${name}`, 'utf8');
  const rules =
    (read('rules.jq') + read('assess-database.jq')).match(/(?<=rule\(")[a-z-]+/gu) ?? [];
  const results = cases
    .map(({ name }) => readFileSync(`test/databases/${name}.txt`, 'utf8'))
    .join();
  expect(rules.length).toBeGreaterThan(50);
  expect(rules.filter((rule) => !results.includes(`[${rule}]`))).toEqual([]);
  expect(rules.filter((rule) => !read('README.md').includes(`\`${rule}\``))).toEqual([]);
});
