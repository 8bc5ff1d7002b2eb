// @module-tag slow
import { expect, test } from 'vitest';
import {
  buildRunbookView,
  emitReadme,
  emitRunbook,
} from '../../../compiler/emit/runbook/runbook.ts';
import { emitRecoverScript } from '../../../compiler/emit/scripts/recover.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { emitTriageAndMonitoring } from '../../../compiler/emit/triage.ts';
import type { Plan } from '../../../compiler/plan/ir.ts';
import { expectedCommands, pagesOf, planOf, scriptTexts, type World } from '../inventories.ts';

const templates = loadTemplates();
const mixed: World = {
  servers: ['alive', 'returning', 'replaced', 'gone', 'lost'],
  clients: ['alive', 'lost'],
};

function runbook(world: World): string {
  return renderRunbook(planOf(world));
}

function renderRunbook(plan: Plan): string {
  return emitRunbook(buildRunbookView(plan, pagesOf(plan)), templates);
}

test('the warning and the two commands come first, in the runbook and the README', () => {
  const readme = emitReadme(planOf({ servers: ['-', '-', '-'] }), templates);
  for (const text of [runbook(mixed), readme]) {
    const firstScreen = text.split('\n').slice(0, 25).join('\n');
    expect(firstScreen).toMatch(/split brain.*^bash triage\.sh$.*^bash recover\.sh$/msu);
  }
});

test('the fencing checkboxes come before the command that needs them', () => {
  const text = runbook(mixed);
  expect(text.lastIndexOf('keep it off or disconnected')).toBeLessThan(
    text.indexOf('\nbash recover.sh\n'),
  );
});

test.each([
  ['Log in as <admin>; <!-- old', String.raw`Log in as \<admin\>; \<!-- old`],
  ['rack A | *new* [disk](x) &amp;', String.raw`rack A \| \*new\* \[disk\](x) \&amp;`],
  ['# 1', String.raw`\# 1`],
  ['1. call', String.raw`1\. call`],
])('inventory text stays text: %s', (notes, escaped) => {
  const base = planOf(mixed);
  const plan = { ...base, cluster: { ...base.cluster, notes } };
  expect(renderRunbook(plan)).toContain(`\n> ${escaped}\n`);
  expect(emitReadme(plan, templates)).toContain(`\n> ${escaped}\n`);
});

test('so do the reason for the recovery host and a path with backticks', () => {
  const snapshot = { source: 'saved', path: '/a``b' };
  const text = runbook({ ...mixed, recovery: { host: 's-1', because: 'A | <b>', snapshot } });
  expect(text).toContain(String.raw`A \| \<b\>`);
  expect(text).toContain('``` /a``b ```');
});

test('a systemd bundle explains the start guard and never mentions Docker', () => {
  const base = planOf({ servers: ['-', '-', '-'] });
  const plan: Plan = { ...base, cluster: { ...base.cluster, orchestrator: 'systemd' } };
  const text = renderRunbook(plan);
  expect(text).toMatch(/network partition.*start guard.*Without the guard/su);
  // The jq programs of triage.sh serve both orchestrators.
  const monitoring = emitTriageAndMonitoring(plan, templates).map((file) =>
    file.text.replace(templates.evidence.trimEnd(), ''),
  );
  const all = [text, emitReadme(plan, templates), ...monitoring].join('\n');
  expect(all.match(/^.*(?:docker|swarm|container|stack file).*$/gimu)).toBeNull();
});

test('every option that the runbook names is in the help of a script', () => {
  const plan = planOf(mixed);
  const tools = [emitRecoverScript(plan, templates), ...emitTriageAndMonitoring(plan, templates)];
  const scripts = [...scriptTexts(plan).values(), ...tools.map(({ text }) => text)];
  const help = scripts.map((text) => text.slice(0, text.indexOf('\n\n'))).join('\n');
  const text = renderRunbook(plan).replace(/^.*(?:--ignore-missing|docker service).*$/gmu, '');
  expect(text.match(/--[a-z][a-z-]+/gu)?.filter((flag) => !help.includes(flag))).toEqual([]);
});

test('every planned script has a checkbox, in order, under its host', () => {
  const text = runbook(mixed);
  const boxes = [...text.matchAll(/^- \[ \] `bash (.+?) --apply`: /gmu)].map(([, path]) => path);
  expect(boxes).toEqual(expectedCommands(planOf(mixed)));
  expect(text).toMatch(
    /^### On s-2 \(10\.0\.1\.2\)\n\nPower it on.*\n\n- \[ \] `bash s-2\/6-reattach\.sh --apply`: .*\. 20 s to 1 min\.$/mu,
  );
});

test('only the points of no return are marked', () => {
  const text = runbook({ servers: ['alive', 'returning', 'gone'] });
  expect(text.match(/(?<=^- \[ \] `bash s-1\/\d-)[a-z]+(?=.*Cannot be undone)/gmu)).toEqual([
    'prepare',
    'start',
    'remove',
  ]);
});

test.each<readonly [string, Readonly<Record<string, unknown>>, RegExp]>([
  ['rewrite skipped', { rewriteMembership: 'skip' }, /The trial start of etcd is skipped/u],
  ['no token window', { tokenWindow: 0 }, /restart them after phase 4/u],
  ['no bump', { revisionBump: 'none' }, /The revision is not bumped/u],
  ['the guide', { rejoin: 'guide' }, /stops its Postgres/u],
  ['all at once', { restart: 'all-at-once' }, /restarts all hosts at once/u],
  ['none', { restart: 'none' }, /restarts only the servers that/u],
])('a choice says what it costs: %s', (_, recovery, words) => {
  expect(runbook({ ...mixed, recovery })).toMatch(words);
  expect(runbook(mixed)).not.toMatch(words);
});

test('it covers quorum, fencing, rollback and checksums', () => {
  const text = runbook(mixed);
  expect(text).toContain('Quorum lost: 1 of 5 servers is up');
  expect(text).toContain('- [ ] s-4 (10.0.1.4) is down: keep it off or disconnected');
  expect(text).toContain('rollback.sh');
  expect(text).toContain('sha256sum --quiet --ignore-missing -c SHA256SUMS');
  expect(text).toContain('rerun `s-1/1-prepare.sh`');
});

test('a host that never returns is removed, and joins if it comes later', () => {
  const text = runbook(mixed);
  expect(text).toContain('| s-5 | `s-1/5-remove.sh --target s-5` | `s-5/6-join.sh` |');
  expect(text).toContain('| s-4 | `s-1/5-remove.sh --target s-4` | add it as a new host |');
});

test('the cron lines name scripts of the bundle', () => {
  const named = runbook({ servers: ['-', '-', '-'] }).match(/(?<=\/BUNDLE\/)\S+(?= --apply)/gu);
  expect(named).toEqual(['before/backup.sh', 'before/rehearse.sh']);
});

test('prerequisites come with versions and with the files that the inventory names', () => {
  const text = runbook({
    ...mixed,
    recovery: {
      snapshot: { source: 'saved', path: '/var/a b.db' },
      tools: { directory: '/opt/e' },
    },
  });
  expect(text).toContain('bash 4.4 or later');
  expect(text).toContain('etcdutl 3.6 in `/opt/e`');
  expect(text).toContain('- on the recovery host, the backup `/var/a b.db`\n');
});

test('the README says when quorum is lost', () => {
  const text = emitReadme(planOf({ servers: ['-', '-', '-', '-'] }), templates);
  expect(text).toContain('fewer than 3 of the 4 servers');
});
