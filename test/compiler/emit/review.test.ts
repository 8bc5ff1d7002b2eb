import { expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import { stripValues } from '../../../compiler/emit/parts.ts';
import { filesOf, lost } from '../review/delivered.ts';

const files = filesOf(lost);
const sheet = files.find(({ path }) => path === 'REVIEW.md')?.text ?? '';

const linesOf = (path: string) => files.find((file) => file.path === path)?.text.split('\n') ?? [];

test('every kind of script is listed once', () => {
  const scripts = files.filter(({ path }) => path.endsWith('.sh'));
  const rows = [...sheet.matchAll(/^- \[ \] \[`(.+?)`\]\(\S+\)(?: and (\d+) similar)?/gmu)];
  const alike = rows.reduce((sum, [, , more = '0']) => sum + Number(more), 0);
  expect(rows.length + alike).toBe(scripts.length);
});

test('every change links to its declaration', () => {
  const links = [...sheet.matchAll(/\]\((\S+\.sh)#L(\d+)\)/gu)];
  expect(links.length).toBeGreaterThan(50);
  for (const [, path = '', line] of links) {
    expect(linesOf(path)[Number(line) - 1]).toMatch(/^ *# (?:Change|Irreversible): /u);
  }
});

test('every function links to its lines', () => {
  const links = [...sheet.matchAll(/\[`(\w+)`\]\((\S+)#L(\d+)-L(\d+)\)/gu)];
  expect(links.length).toBeGreaterThan(200);
  for (const [, name, path = '', first, last] of links.filter(([, name]) => name !== 'runtime')) {
    const code = linesOf(path).slice(Number(first) - 1, Number(last));
    expect(parseFunctions(code.join('\n'))).toMatchObject([{ name, text: code.join('\n') }]);
  }
});

test.each([/etcdctl put [^`]*\/databases\//u, /docker swarm leave --force/u, /docker kill/u])(
  'the owner is asked about %s',
  (command) => {
    expect(/^## Questions.*?^## /msu.exec(sheet)?.[0]).toMatch(command);
  },
);

test.each([
  ["run a 'b' 'c'", "run a 'd'", true],
  ['run a http://10.0.0.1/x', 'run a http://10.0.0.2/x', true],
  ["run a 'b'", "run c 'b'", false],
  ["run a 'b'", 'run a', false],
])('%s and %s are the same kind of script: %s', (a, b, want) => {
  expect(stripValues(a) === stripValues(b)).toBe(want);
});
