// @module-tag slow
// review.sh on a host, `plan verify` and `plan review` agree on whether a copy of a bundle is intact.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { packBundle } from '../../../compiler/pack/pack.ts';
import { verifyBundle } from '../../../compiler/pack/verify.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { describeFindings, openBundle } from '../../../compiler/review/open.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { writeBundle } from '../../tools/write-bundle.ts';

const place = mkdtempSync(join(tmpdir(), 'plan-verdict-'));
afterAll(() => rmSync(place, { recursive: true, force: true }));

// These hosts share their folders with the files that every host gets.
const ids = ['before', 'databases', 'manual'];
const inventory = JSON.stringify({
  cluster: 'acme',
  hosts: ids.map((id, index) => ({
    id,
    addresses: [`10.0.0.${index + 1}`],
    mode: id === 'manual' ? 'client' : 'server',
  })),
});
const plan = buildPlan(unwrap(parseInventory(inventory, 'inventory.json')).inventory);
await writeBundle(join(place, 'bundle'), emitBundle(plan, inventory, loadTemplates()));
await packBundle(join(place, 'bundle'), { out: place, key: null, progress: () => {} });

const sumAgain =
  "find . -type f ! -path ./SHA256SUMS -printf '%P\\n' | sort | xargs sha256sum >SHA256SUMS";
const script = 'databases/6-join.sh';

test.each([
  ['all', 'true', true],
  ['before', 'true', true],
  ['databases', 'true', true],
  ['manual', 'true', true],
  ['manual', 'tar -xzf ../../acme-databases.tar.gz -C ..', true],
  ['all', "find . -name '[1-8]-*.sh' -delete", false],
  ['manual', "find . -name '[1-8]-*.sh' -delete", false],
  ['databases', `rm ${script}`, false],
  ['databases', `echo >>${script}`, false],
  ['databases', `mv ${script} .. && ln -s ../../6-join.sh ${script}`, false],
  ['databases', 'rm before/backup.sh', false],
  ['manual', 'rm plan.json', false],
  ['manual', 'rm databases/promote.sh', false],
  ['manual', 'touch notes', false],
  ['all', 'rm AUDIT.html', false],
  ['all', `sed -i 's/^die() {$/& :/' ${script} && ${sumAgain}`, false],
  ['all', `sed -i 's/^die() {$/& :/' recover.sh && ${sumAgain}`, false],
  ['all', `sed -i 's/^umask 077$/umask 0/' ${script} && ${sumAgain}`, false],
  ['manual', 'chmod 644 recover.sh', false],
  ['manual', 'chmod 666 README.md', false],
])('the archive for %s, after `%s`, is intact: %s', async (host, command, isIntact) => {
  const parent = mkdtempSync(join(place, 'copy-'));
  execFileSync('tar', ['-xzf', join(place, `acme-${host}.tar.gz`), '-C', parent]);
  const copy = join(parent, readdirSync(parent)[0] ?? '');
  execFileSync('bash', ['-c', command], { cwd: copy });
  const onHost = spawnSync('bash', [join(copy, 'review.sh')], { encoding: 'utf8' });
  expect([onHost.status, onHost.stderr], onHost.stdout).toEqual([isIntact ? 0 : 1, '']);
  expect((await verifyBundle(copy, { digest: null, signer: null })).exit === 0).toBe(isIntact);
  const reviewed = describeFindings(unwrap(openBundle(copy)).bundle);
  expect(reviewed.length === 0).toBe(isIntact || command.startsWith('chmod'));
});
