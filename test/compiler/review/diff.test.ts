// @module-tag slow
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { EmittedFile } from '../../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { type Difference, diffBundles } from '../../../compiler/review/diff.ts';
import { type DiffInput, openDiffInput } from '../../../compiler/review/diff-input.ts';
import { formatSummary, summarizeDiff } from '../../../compiler/review/diff-summary.ts';
import { formatDiff } from '../../../compiler/review/format-diff.ts';
import { listChangedValues } from '../../../compiler/review/values.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { inventoryText } from '../inventories.ts';
import { edit, filesOf, lost, scriptsOf, sharedFunction, written } from './delivered.ts';

const files = filesOf(lost);
const scripts = scriptsOf(files);
const made: string[] = [];
afterAll(() => {
  for (const directory of made) rmSync(directory, { recursive: true });
});

function place(some: readonly EmittedFile[]): string {
  const directory = written(some);
  made.push(directory);
  return directory;
}

const old = place(files);

async function sideOf(path: string): Promise<DiffInput> {
  const side = await openDiffInput(path);
  return unwrap(side).input;
}

async function compared(after: string, before = old): Promise<Difference> {
  return diffBundles(await sideOf(before), await sideOf(after));
}

/** The bundle of the inventory with one text replaced. */
function changed(from: string, to: string): string {
  const text = inventoryText(lost).replace(from, to);
  const parsed = parseInventory(text, 'changed.json');
  if (!parsed.ok) throw new Error(parsed.diagnostics.map(({ what }) => what).join('; '));
  return place([...emitBundle(buildPlan(parsed.inventory), text, loadTemplates())]);
}

test('identical bundles and plans have no differences', async () => {
  expect((await compared(place(files))).same).toBe(true);
  expect((await compared(join(old, 'plan.json'), join(old, 'plan.json'))).same).toBe(true);
  expect((await compared(join(old, 'plan.json'))).same).toBe(true);
  expect(formatDiff(await compared(old))).toBe('No difference.\n');
});

test('a file that SHA256SUMS does not list', async () => {
  const more = place(files);
  writeFileSync(join(more, '08-more-on-s-1.sh'), 'evil');
  expect(formatDiff(await compared(more))).toContain('08-more-on-s-1.sh');
  expect(formatDiff(await compared(old, more))).toContain('08-more-on-s-1.sh');
});

test('a changed address is shown with the files that it affects', async () => {
  const after = changed('10.0.1.2', '10.0.1.9');
  const difference = await compared(after);
  expect(difference).toMatchObject({
    same: false,
    ...{
      newChanges: [],
      scripts: [],
      steps: [],
      guards: [],
      functions: [],
      commands: [],
      scriptValues: [],
      lines: [],
    },
  });
  const words = formatDiff(difference);
  expect(words).toMatch(
    /^ {2}s-2: address 10\.0\.1\.2 -> 10\.0\.1\.9; in [0-9]+ scripts: .* \(.*API_URL_OF.*\)$/mu,
  );
  const holding = scripts.filter((path) =>
    files.find((file) => file.path === path)?.text.includes('10.0.1.2'),
  );
  expect(difference.values[0]?.scripts).toEqual([...holding].sort());
  const plans = await compared(join(after, 'plan.json'), join(old, 'plan.json'));
  expect(plans.values).toEqual(difference.values);
  expect(plans.files).toEqual([]);
});

test('the differences in the lists of changes come first', async () => {
  const words = formatDiff(
    await compared(place(filesOf({ ...lost, recovery: { revisionBump: 7 } }))),
  );
  expect(words).toMatch(
    /^What the scripts change\n {2}in 1 script: s-1\/1-prepare.sh\n {4}- etcdutl .* 1000000000 .*\n {4}\+ etcdutl .* --bump-revision 7 /u,
  );
});

test('what the old bundle could not change comes before all else', async () => {
  const reportOnly = place(filesOf({ ...lost, recovery: { repairRows: false } }));
  expect(formatDiff(await compared(old, reportOnly))).toMatch(
    /^New changes, .*\n {2}in 1 script: databases\/repair\.sh\n {4}\+ /u,
  );
  expect((await compared(reportOnly)).newChanges).toEqual([]);
});

test('a new client host adds its scripts, and renames none', async () => {
  const withClients = (count: number) =>
    place(filesOf({ ...lost, clients: Array(count).fill('alive') }));
  const difference = await compared(withClients(2), withClients(1));
  expect(difference.renamed).toEqual([]);
  expect(difference.scripts.length).toBeGreaterThan(0);
  for (const { what, name } of difference.scripts)
    expect(`${what} ${name}`).toMatch(/^added .*c-2/u);
  expect(
    difference.changes
      .flatMap(({ scripts: paths }) => paths)
      .filter((path) => !path.includes('c-2')),
  ).toEqual([]);
  expect(difference).toMatchObject({
    steps: [],
    guards: [],
    commands: [],
    scriptValues: [],
    lines: [],
  });
});

test('a changed template line is shown with its function and the number of scripts', async () => {
  const { name, opening, scripts: carriers } = sharedFunction(files, true);
  const after = place(
    files.map((file) => ({
      ...file,
      text: file.text.replace(`\n${opening}\n`, `\n${opening}\n  :\n`),
    })),
  );
  const difference = await compared(after);
  expect(difference).toMatchObject({ values: [], scripts: [], commands: [], lines: [] });
  expect(formatDiff(difference)).toContain(
    `Functions\n  function ${name} changed in ${carriers.length} scripts: `,
  );
});

const first = scripts.find((path) => path.endsWith('/1-prepare.sh')) ?? '';
const byHand = (path: string, change: (text: string) => string) => {
  const after = place(files);
  edit(after, path, change);
  return after;
};

test.each<readonly [string, () => string, string]>([
  [
    'a command',
    () => byHand(first, (text) => text.replace('run_check "', 'run_check other "')),
    `  command run_check changed in 1 script: ${first}\n    - `,
  ],
  [
    'a command more',
    () => byHand(first, (text) => text.replace('apply() {\n', '$&  run true\n')),
    '    + run true\n',
  ],
  [
    'a guard less',
    () => byHand(first, (text) => text.replace('\n  require_fencing\n', '\n')),
    `  check require_fencing removed in 1 script: ${first}\n`,
  ],
  [
    'a value',
    () => byHand(first, (text) => text.replace("HOST='s-1'", "HOST='s-9'")),
    `  HOST changed in 1 script: ${first}\n    - readonly HOST='s-1'\n    + readonly HOST='s-9'\n`,
  ],
  [
    'a comment',
    () => byHand(first, (text) => text.replace('as root', 'as you')),
    `  comment changed in 1 script: ${first}\n`,
  ],
  [
    'the order of guards',
    () =>
      byHand(first, (text) =>
        text.replace(/^( {2}require_fencing\n)( {2}.*\n)/mu, (_, a: string, b: string) => b + a),
      ),
    `  check order changed in 1 script: ${first}\n`,
  ],
  [
    'a step less',
    () => byHand(first, (text) => text.replace(/^ *step ['"]1\.3 .*\n/mu, '')),
    `removed in 1 script: ${first}\n`,
  ],
  [
    'the runtime',
    () => byHand(first, (text) => text.replace('umask 077', 'umask 022')),
    `  function frame changed in 1 script: ${first}\n`,
  ],
  [
    'another file',
    () => byHand('RUNBOOK.md', (text) => `${text}.`),
    'Other files\n  RUNBOOK.md changed\n',
  ],
  [
    'the runbook for paper',
    () => byHand('RUNBOOK.html', (text) => `${text}.`),
    'Other files\n  RUNBOOK.html changed\n',
  ],
  [
    'a script more',
    () => place(filesOf({ ...lost, servers: [...lost.servers, 'returning'] })),
    ' added (bring s-4 back with',
  ],
  [
    'an option',
    () => place(filesOf({ ...lost, recovery: { tokenWindow: 20 } })),
    '  recovery tokenWindow 12 -> 20; in ',
  ],
])('describes the change: %s', async (_, after, want) => {
  const difference = await compared(after());
  expect(difference.same).toBe(false);
  expect(formatDiff(difference)).toContain(want);
});

test.each<readonly [string, unknown, unknown, readonly string[]]>([
  ['nothing', { name: 'a' }, { name: 'a' }, []],
  [
    'a list',
    { cluster: { hosts: [{ id: 'h', addresses: ['a', 'b'] }] } },
    { cluster: { hosts: [{ id: 'h', addresses: ['a', 'c', 'd'] }] } },
    ['h: address b > c', 'h: address null > d'],
  ],
  [
    'the order of a list',
    { cluster: { hosts: [{ id: 'h', addresses: ['a', 'b'] }] } },
    { cluster: { hosts: [{ id: 'h', addresses: ['b', 'a'] }] } },
    ['h: address (order) a, b > b, a'],
  ],
  [
    'a host',
    { cluster: { hosts: [] } },
    { cluster: { hosts: [{ id: 'h', mode: 'server' }] } },
    ['h null > in the cluster', 'h: mode null > server'],
  ],
  [
    'a port',
    { cluster: { hosts: [{ id: 'h', ports: { api: 1 } }] } },
    { cluster: { hosts: [{ id: 'h', ports: { api: 2 } }] } },
    ['h: ports.api 1 > 2'],
  ],
  [
    'a choice',
    { recovery: { restart: 'none', owner: null } },
    { recovery: { restart: 'rolling', owner: null } },
    ['recovery restart none > rolling'],
  ],
  ['not a plan', null, 7, []],
])('values: %s', (_, before, after, want) => {
  const found = listChangedValues(before, after);
  expect(found.map((each) => `${each.name} ${each.before} > ${each.after}`)).toEqual(want);
});

test('before an incident, a changed host is reported once for all candidates', {
  tags: ['exhaustive'],
}, async () => {
  const world = { servers: ['-', '-'] } as const;
  const before = place(filesOf(world));
  const after = place(filesOf({ ...world, recovery: { restart: 'none' } }));
  const { values } = await compared(after, before);
  expect(values.filter(({ name }) => name === 'recovery restart')).toHaveLength(1);
});

const summarize = async (after: string) =>
  formatSummary(summarizeDiff(await sideOf(old), await sideOf(after))).replace(
    /\n+Details\n+/u,
    '',
  );

test('the summary has a new host in a few lines, and then says that the code is the same', async () => {
  const host = '{"id": "c-9", "addresses": ["10.9.9.9"], "mode": "client"},';
  const summary = await summarize(changed('"hosts": [', `"hosts": [${host}`));
  expect(summary.split('\n')).toEqual([
    'Inventory',
    '  c-9 is added, as a client at 10.9.9.9',
    expect.stringContaining('does not count for quorum'),
    '  state of c-9: "alive"',
    expect.stringContaining('The shared code is the same'),
  ]);
});

test('the summary warns of a setting that weakens the recovery', {
  tags: ['exhaustive'],
}, async () => {
  const summary = await summarize(changed('"before": {}', '"before": {"keep": 1}'));
  expect(summary).toMatch(/^Inventory\n {2}before\.keep: 14 -> 1\n {4}Warning: .*\nThe shared/u);
});

test.each(['triage.sh', 's-1/1-prepare.sh'])('the summary notices an edit of %s', async (name) => {
  const edited = files.map((file) =>
    file.path === name ? { ...file, text: `${file.text}id\n` } : file,
  );
  expect(await summarize(place(edited))).toMatch(/may differ\. The new bundle is not/u);
});
