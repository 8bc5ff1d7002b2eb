import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import { emitBundle } from '../../../compiler/bundle/bundle.ts';
import { memoize } from '../../../compiler/emit/memoize.ts';
import { stripValues } from '../../../compiler/emit/parts.ts';
import { findUsualFunctions } from '../../../compiler/emit/review/paths.ts';
import { locateSections } from '../../../compiler/emit/review/sections.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlans } from '../../../compiler/pipeline/compile.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { inventoryOf } from '../inventories.ts';
import { filesOf, lost } from '../review/delivered.ts';

const files = filesOf(lost);
const sheet = files.find(({ path }) => path === 'REVIEW.md')?.text ?? '';

const textOf = (path: string) => files.find((file) => file.path === path)?.text ?? '';

test('every kind of script is listed once', () => {
  const scripts = files.filter(({ path }) => path.endsWith('.sh'));
  const rows = [...sheet.matchAll(/^- \[ \] \[`(.+?)`\]\(\S+\)(?: and (\d+) similar)?/gmu)];
  const alike = rows.reduce((sum, [, , more = '0']) => sum + Number(more), 0);
  expect(rows.length + alike).toBe(scripts.length);
});

const functionsOf = memoize((path) => parseFunctions(textOf(path)));
const findFunction = (path = '', name = '') => functionsOf(path).find((each) => each.name === name);

test('every change links to its declaration', () => {
  const links = [...sheet.matchAll(/\]\((\S+\.sh)#(\w+)-(\d+)\)/gu)];
  expect(links.length).toBeGreaterThan(50);
  for (const [, path, name, line] of links) {
    expect(findFunction(path, name)?.text.split('\n')[Number(line) - 1]).toMatch(
      /^ *# (?:Change|Irreversible): /u,
    );
  }
});

const listFunctionLinks = (text: string) => [...text.matchAll(/\[`(\w+)`\]\((\S+)#\1\)/gu)];

test('every shared function is listed once, and links to a script that has it', () => {
  const links = listFunctionLinks(sheet);
  expect(links.length).toBeGreaterThan(200);
  expect(links.filter(([, name, path]) => findFunction(path, name) === undefined)).toEqual([]);
  const shared = files.flatMap(({ path, text }) =>
    path.endsWith('.sh')
      ? (text
          .split('\n# ---- functions\n')[1]
          ?.split('\n# ---- runtime')[0]
          ?.match(/^\w+(?=\(\) )/gmu) ?? [])
      : [],
  );
  expect(links.map(([, name]) => name).sort()).toEqual([...new Set(shared)].sort());
});

test('the code of the usual recovery comes first, without what only a rare path reaches', () => {
  const [usual, remaining] = sheet
    .split('\n## The remaining code\n')
    .map((part) => listFunctionLinks(part).map(([, name]) => name));
  expect(usual).toEqual(
    expect.arrayContaining(['require_quorum_lost', 'revive_swarm', 'hold_promotions']),
  );
  expect(remaining).toEqual(
    expect.arrayContaining(['create_swarm', 'apply_new_address', 'load_backup', 'prune_backups']),
  );
});

test('what a total loss needs is part of its usual recovery', () => {
  const text = readFileSync(
    new URL('../../../generated/total-loss/inventory.json', import.meta.url),
    'utf8',
  );
  const plans = buildPlans(unwrap(parseInventory(text, 'total-loss')).inventory);
  const review = [...emitBundle(plans, null, loadTemplates())].find(
    ({ path }) => path === 'REVIEW.md',
  );
  const [usual = ''] = review?.text.split('\n## The remaining code\n') ?? [];
  expect(listFunctionLinks(usual).map(([, name]) => name)).toEqual(
    expect.arrayContaining(['load_backup', 'require_stack_source', 'create_swarm']),
  );
});

test('the test of a rare branch is on the usual path, and the branch is not', () => {
  const script = `main() {\n  # Rarely: it has moved\n  if has_moved; then move; fi\n  start\n}
# ---- functions\n\n${['has_moved', 'move', 'start'].map((name) => `${name}() { :; }`).join('\n')}\n`;
  expect(findUsualFunctions(locateSections(script)).slice(1)).toEqual([
    'has_moved() { :; }',
    'start() { :; }',
  ]);
});

test('a promotion is listed for the first script that makes it, and the others refer to it', () => {
  const [usual = ''] = sheet.split('\n## Questions');
  expect(usual.match(/`etcdctl txn`.*promotes it/gu)).toHaveLength(1);
  expect(usual).toContain(
    'has replicas: the same changes as in `04-start-on-s-1.sh`, including those marked **!**',
  );
});

test('checks and steps are shown in words, and every step says whether it can be undone', () => {
  expect(sheet).toMatch(/^- \[Require quorum lost\]\(\S+\)\n {2}- \S/mu);
  expect(sheet).toContain(
    '1. If the Swarm has no leader: Revive the Swarm with s-1 as its only manager. **Cannot be undone.**',
  );
  expect(sheet).toContain('1. Stop control-plane\\_s-1. *Can be undone.*');
  const steps = sheet.match(/^1\. .*/gmu) ?? [];
  expect(steps.length).toBeGreaterThan(50);
  expect(
    steps.filter(
      (step) => !/\*(?:Nothing to undo|Can be undone|Cannot be undone.*)\.\*+$/u.test(step),
    ),
  ).toEqual([]);
});

test('a new line in a function changes only a few other lines of the bundle', () => {
  const templates = loadTemplates();
  const swarm = templates.library.swarm.replace('\nwarn() {\n', '$&  : new\n');
  const edited = emitBundle(buildPlans(inventoryOf(lost)), null, {
    ...templates,
    library: { ...templates.library, swarm },
  });
  const counts = [...edited].map(({ path, text }) => {
    const known = new Set(textOf(path).split('\n'));
    return { path, count: text.split('\n').filter((line) => !known.has(line)).length };
  });
  expect(counts).toContainEqual({ path: '01-prepare-on-s-1.sh', count: 1 });
  expect(counts.filter(({ path, count }) => path !== 'SHA256SUMS' && count > 3)).toEqual([]);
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
