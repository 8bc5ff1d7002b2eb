import { expect, test } from 'vitest';
import {
  buildRunbookView,
  emitChoice,
  emitRunbook,
} from '../../../compiler/emit/runbook/runbook.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { buildPlans } from '../../../compiler/pipeline/compile.ts';
import { inventoryOf, pagesOf, planOf, type World } from '../world.ts';

const templates = loadTemplates();
const mixed: World = {
  servers: ['alive', 'returning', 'replaced', 'gone', 'lost'],
  clients: ['alive', 'lost'],
};

function runbook(world: World): string {
  const plan = planOf(world);
  return emitRunbook(buildRunbookView(plan, pagesOf(plan)), templates);
}

test('three servers need no more than 120 lines', () => {
  const text = runbook({ servers: ['alive', 'returning', 'returning'] });
  expect(text.split('\n').length - 1).toBeLessThanOrEqual(120);
});

test('every script of the expected way has its box, in order, below its host', () => {
  const text = runbook(mixed);
  const way = planOf(mixed).scripts.filter(({ when }) => when === 'always');
  const boxes = [...text.matchAll(/^- \[ \] `(.+?)`: /gmu)].map(([, path]) => path);
  expect(boxes).toEqual(way.map(({ path }) => path));
  expect(text).toMatch(
    /^### Log-in 2: s-2 \(10\.0\.1\.2\)\n\nPower it on.*\n\n- \[ \] `05-reattach-on-s-2\.sh`: bring s-2 back .*\. 20 s to 1 min\.$/mu,
  );
});

test('what nobody can take back is said once, at its script', () => {
  const text = runbook({ servers: ['alive', 'returning', 'returning'] });
  expect(text.match(/^.*Cannot be undone.*$/gmu)).toEqual([
    expect.stringContaining('`04-start-on-s-1.sh`'),
  ]);
});

test.each<readonly [string, Readonly<Record<string, unknown>>, RegExp]>([
  ['rewrite skipped', { rewriteMembership: 'skip' }, /The trial start on loopback is skipped/u],
  ['no token window', { tokenWindow: 0 }, /restart them after phase 4/u],
  ['no bump', { revisionBump: 'none' }, /Revisions are not raised/u],
  ['the guide', { rejoin: 'guide' }, /stops its Postgres/u],
  ['all at once', { restart: 'all-at-once' }, /restarts all hosts at once/u],
  ['none', { restart: 'none' }, /restarts nothing/u],
])('a choice says what it costs: %s', (_, recovery, words) => {
  expect(runbook({ ...mixed, recovery })).toMatch(words);
  expect(runbook(mixed)).not.toMatch(words);
});

test('the arithmetic, the fences, the way back and the sums are there', () => {
  const text = runbook(mixed);
  expect(text).toContain('N=5, quorum 3; lost 4, alive 1 < 3: lost');
  expect(text).toContain(
    '- [ ] s-4 (10.0.1.4) is down: keep it off or disconnected until you run its own script',
  );
  expect(text).toContain('run its script in `undo/`');
  expect(text).toContain('sha256sum --quiet -c SHA256SUMS');
  expect(text).toContain('run the first script again: `01-prepare-on-s-1.sh`');
});

test('a host that never returns is removed, and joins if it comes later', () => {
  const text = runbook(mixed);
  expect(text).toContain(
    '| s-5 | `if-needed/02-remove-s-5-on-s-1.sh` | `if-needed/06-join-on-s-5.sh` |',
  );
  expect(text).toContain('| s-4 | `08-remove-s-4-on-s-1.sh` | add it as a new host |');
});

test('prerequisites come with versions and with the files that the inventory names', () => {
  const text = runbook({
    ...mixed,
    recovery: {
      snapshot: { source: 'saved', path: '/var/a b.db' },
      tools: { directory: '/opt/e' },
    },
  });
  expect(text).toContain('bash 4.4, ');
  expect(text).toContain('etcdutl of release 3.6, for example in `/opt/e`');
  expect(text).toContain('- on s-1: the snapshot `/var/a b.db`\n');
});

test('before an incident the page names each folder', () => {
  const plans = buildPlans(inventoryOf({ servers: ['-', '-', '-', '-'] }));
  const text = emitChoice(plans, templates);
  expect(text).toContain('| s-3 | 10.0.1.3 | `s-3/RUNBOOK.md` | `s-3/01-prepare-on-s-3.sh` |');
  expect(text).toContain('fewer than 3 of the 4 server hosts');
});
