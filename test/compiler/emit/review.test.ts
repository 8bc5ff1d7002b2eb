// @module-tag slow

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseFunctions } from '../../../compiler/bash/functions.ts';
import { readChangeList } from '../../../compiler/emit/changes/list.ts';
import { stripValues } from '../../../compiler/emit/parts.ts';
import type { EmittedFile } from '../../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { mergeChanges } from '../../../compiler/review/part-changes.ts';
import { findUsualFunctions } from '../../../compiler/review/paths.ts';
import { describeAuditParts, getAuditPartOf } from '../../../compiler/review/review-parts.ts';
import { locateSections } from '../../../compiler/review/sections.ts';
import { memoize } from '../../../compiler/text/memoize.ts';
import { bundleOf } from '../../goldens.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { inventoryOf } from '../inventories.ts';
import { filesOf, lost } from '../review/delivered.ts';

const files = filesOf(lost);
const findText = (bundle: Iterable<EmittedFile>, name: string) =>
  [...bundle].find(({ path }) => path === name)?.text ?? '';
const textOf = (path: string) => findText(files, path);
const [clusterReview, sheet] = [textOf('REVIEW.md'), textOf('AUDIT.md')];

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

/** The functions in the panels of AUDIT.html whose titles match. */
function listShownFunctions(html: string, title: RegExp): readonly string[] {
  return html
    .split('<section ')
    .filter((panel) => title.test(/<strong>((?:\d+\.|Core:) .*?)</u.exec(panel)?.[1] ?? ''))
    .flatMap((panel) => panel.match(/(?<=<pre id="_)\w+(?=")/gu) ?? []);
}

const getPart = (title: string) =>
  sheet.split('\n## ').find((section) => section.startsWith(`${title}\n`)) ?? '';

test('every shared function is shown once, and every link to one leads to a script that has it', () => {
  const links = [...sheet.matchAll(/\]\((\S+\.sh)#(?!runtime)(\w+)\)/gu)];
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(([, path, name]) => findFunction(path, name) === undefined)).toEqual([]);
  const shared = files.flatMap(({ path, text }) =>
    path.endsWith('.sh')
      ? (text
          .split('\n# ---- functions\n')[1]
          ?.split('\n# ---- runtime')[0]
          ?.match(/^\w+(?=\(\) )|(?<=^IFS= read -rd '' )SQL_\w+/gmu) ?? [])
      : [],
  );
  expect([...listShownFunctions(textOf('AUDIT.html'), /./u)].sort()).toEqual(
    [...new Set(shared)].sort(),
  );
});

test.each([
  [
    /Core: Restoring/u,
    ['require_quorum_lost', 'force_new_swarm_cluster', 'block_unsafe_promotions'],
  ],
  [/Core: Promotion/u, ['lift_promotion_holds']],
  [/Core: Rarer/u, ['create_swarm', 'apply_new_address', 'change_nodes', 'prune_backups']],
  [/quorum, on the usual path/u, ['probe_server']],
  [/quorum, on other paths/u, ['load_backup']],
])('the code of %s has %j', (title, names) => {
  expect(listShownFunctions(textOf('AUDIT.html'), title)).toEqual(expect.arrayContaining(names));
});

test('the overview gives the sum of the lines that each part lists, and each part is signed alone', () => {
  const rows = [...sheet.matchAll(/^\| \[(.+?)\]\S+: .*\| ([\d,]+ \| [\d,]+) \|$/gmu)];
  const sum = (numbers: readonly string[] | null) =>
    (numbers ?? []).reduce((total, each) => total + Number(each.replace(',', '')), 0);
  expect(rows).toHaveLength(8);
  for (const [, title = '', lines = ''] of rows) {
    expect(sum(getPart(title).match(/\d+(?= lines)/gu))).toBe(sum(lines.match(/\d[\d,]*\d/gu)));
    expect(getPart(title)).toContain(`**${title}.** Audited by:`);
  }
});

test("the cluster's review is short, has no notation and no code, and has its own signature", () => {
  expect(clusterReview.split(/\s+/u).length).toBeLessThan(2500);
  expect(clusterReview).not.toMatch(/[$<{@]|\.\.\.|\*\*!/u);
  expect(clusterReview).toMatch(/\*\*This cluster\.\*\* Reviewed by: /u);
  expect(clusterReview).not.toMatch(/\]\(\S+\.sh/u);
  expect(clusterReview).toContain('**Warning:** This bundle works only if s-1 survives');
});

test.each([
  /new copy of a node that is still closed to clients/u,
  /fires no triggers, and can lock a table/u,
  /schema `plan_recovery`/u,
  /receives the superuser's certificates/u,
  /--snapshot-interval 10000/u,
])("the cluster's review mentions %s", (effect) => {
  expect(clusterReview).toMatch(effect);
});

test("with mTLS, the review's command for the running cluster has the certificates", async () => {
  expect(findText(await bundleOf('five-servers-and-clients'), 'REVIEW.md')).toMatch(
    /^plan init --from 'https:\S+' --cacert '.+' --cert '.+' --key '.+' --check inventory.json$/mu,
  );
});

test('the owner is asked to accept warnings only if there are any', () => {
  const inventory = {
    cluster: 'acme',
    before: {
      rsync: 'vault:acme',
      recipients: ['age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'],
    },
    swarm: { stackFile: '/root/stack.yaml' },
    hosts: [1, 2, 3].map((n) => ({ id: `s-${n}`, addresses: [`10.0.0.${n}`], mode: 'server' })),
  };
  const plan = buildPlan(unwrap(parseInventory(JSON.stringify(inventory), 'safe')).inventory);
  const text = findText(emitBundle(plan, null, loadTemplates()), 'REVIEW.md');
  expect(text).not.toMatch(/Warning:|accepts each warning/u);
  expect(clusterReview).toContain('accepts each warning');
});

test("the cluster's review does not describe a repair that the inventory forbids", () => {
  const text = findText(filesOf({ ...lost, recovery: { repairRows: false } }), 'REVIEW.md');
  expect(text).not.toMatch(/Changing rows|approve changes/u);
});

test('quorum is signed without reading SQL, and no step has a placeholder', () => {
  const listSql = (title: RegExp) =>
    listShownFunctions(textOf('AUDIT.html'), title).filter((name) => /^sql_/iu.test(name));
  expect(listSql(/: restoring quorum/u)).toEqual([]);
  expect(listSql(/: verification/u)).toContain('SQL_INSTANCE_STATE');
  expect(sheet.match(/^1\. .*</gmu)).toBeNull();
});

test('a part lists every change of its scripts', () => {
  const parts = describeAuditParts(buildPlan(inventoryOf(lost)));
  const missing = files.flatMap(({ path, text }) => {
    const part = parts.find(({ name }) => name === getAuditPartOf(path));
    const listed = getPart(part?.title ?? '');
    return (path.endsWith('.sh') ? (readChangeList(text) ?? []) : []).filter(
      ({ place }) => !listed.includes(`#${place.replace(':', '-')})`),
    );
  });
  expect(missing).toEqual([]);
});

test('what a total loss needs is part of its usual recovery', () => {
  const text = readFileSync(
    new URL('../../../generated/total-loss/inventory.json', import.meta.url),
    'utf8',
  );
  const plan = buildPlan(unwrap(parseInventory(text, 'total-loss')).inventory);
  const review = [...emitBundle(plan, null, loadTemplates())].find(
    ({ path }) => path === 'AUDIT.html',
  );
  expect(listShownFunctions(review?.text ?? '', /on the usual path|Core: (?!Rarer)/u)).toEqual(
    expect.arrayContaining(['load_backup', 'require_usable_stack_file', 'create_swarm']),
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

test.each([
  [
    [
      ['a', 'b'],
      ['c', 'b'],
    ],
    'b',
  ],
  [[['a', 'b'], ['c']], 'b; or if c'],
  [[['a'], []], ''],
  [[['a', 'b']], 'a, and b'],
])('a change that is made under %j is listed once, under "%s"', (paths, condition) => {
  const changes = paths.map((texts, index) => ({
    path: 'a.sh',
    command: index === 0 ? 'rm $file' : 'rm <file>',
    note: '',
    isIrreversible: false,
    place: 'remove:1',
    line: 1,
    step: { name: 'remove', conditions: [] },
    conditions: texts.map((text) => ({ text, isRare: true })),
  }));
  expect(mergeChanges(changes)).toMatchObject([{ condition }]);
});

test('a check is shown by its sentence, and a step says if it cannot be undone', () => {
  expect(sheet).toContain(
    '- [Exits unless the operator confirms that each unreachable server is off.](s-1/1-prepare.sh#require_fencing) (prepare)',
  );
  expect(sheet).toContain(
    '1. If the Swarm has no leader: Force a new Swarm cluster with s-1 as its only manager. **Cannot be undone.**',
  );
  expect(sheet).toContain('1. Stop control-plane\\_s-1.\n');
});

test('a new line in a function changes only a few other lines of the bundle', () => {
  const templates = loadTemplates();
  const swarm = templates.library.swarm.replace('\nwarn() {\n', '$&  : new\n');
  const edited = emitBundle(buildPlan(inventoryOf(lost)), null, {
    ...templates,
    library: { ...templates.library, swarm },
  });
  const counts = [...edited].map(({ path, text }) => {
    const known = new Set(textOf(path).split('\n'));
    return { path, count: text.split('\n').filter((line) => !known.has(line)).length };
  });
  expect(counts).toContainEqual({ path: 's-1/1-prepare.sh', count: 1 });
  expect(
    counts.filter(({ path, count }) => !/^(SHA256SUMS|bundle\.lock)$/u.test(path) && count > 4),
  ).toEqual([]);
});

test.each([/writes to the etcd keys/u, /leave another Swarm/u, /be killed/u])(
  'the owner is asked about %s',
  (question) => {
    expect(clusterReview).toMatch(question);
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
