// @module-tag slow
// review.sh on a host, `plan verify` and `plan review` agree on whether a copy of a bundle is intact.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { emitBundle } from '../../../compiler/bundle/bundle.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { packBundle } from '../../../compiler/pack/pack.ts';
import { verifyBundle } from '../../../compiler/pack/verify.ts';
import { buildPlans } from '../../../compiler/pipeline/compile.ts';
import { describeFindings, openBundle } from '../../../compiler/review/open.ts';
import { unwrap } from '../../tools/unwrap.ts';
import { writeBundle } from '../../tools/write-bundle.ts';

const place = mkdtempSync(join(tmpdir(), 'plan-verdict-'));
afterAll(() => rmSync(place, { recursive: true, force: true }));

// Split at -on-, the scripts of all three hosts would seem to run on "prem".
const ids = ['east-on-prem', 'west-on-prem', 'prem'];
const inventory = JSON.stringify({
  cluster: 'acme',
  hosts: ids.map((id, index) => ({
    id,
    addresses: [`10.0.0.${index + 1}`],
    mode: id === 'prem' ? 'client' : 'server',
  })),
});
const plans = buildPlans(unwrap(parseInventory(inventory, 'inventory.json')).inventory);
await writeBundle(join(place, 'bundle'), emitBundle(plans, inventory, loadTemplates()));
await packBundle(join(place, 'bundle'), { out: place, key: null, progress: () => {} });

const sumAgain =
  "find . -type f ! -path ./SHA256SUMS -printf '%P\\n' | sort | xargs sha256sum >SHA256SUMS";
const undo = 'east-on-prem/undo/undo-on-west-on-prem.sh';

test.each([
  ['all', 'true', true],
  ['east-on-prem', 'true', true],
  ['west-on-prem', 'true', true],
  ['prem', 'true', true],
  ['prem', 'tar -xzf ../../acme-west-on-prem.tar.gz -C ..', true],
  ['all', "find . -name '*-on-*.sh' -delete", false],
  ['prem', "find . -name '*-on-*.sh' -delete", false],
  ['west-on-prem', `rm ${undo}`, false],
  ['west-on-prem', `echo >>${undo}`, false],
  ['west-on-prem', `mv ${undo} .. && ln -s ../../../undo-on-west-on-prem.sh ${undo}`, false],
  ['west-on-prem', 'rm west-on-prem/RUNBOOK.html', false],
  ['prem', 'rm east-on-prem/plan.json', false],
  ['prem', 'rm east-on-prem/recover.sh', false],
  ['prem', 'touch notes', false],
  ['all', 'rm REVIEW.html', false],
  ['all', `sed -i 's/^die() {$/& :/' ${undo} && ${sumAgain}`, false],
  ['all', `sed -i 's/^die() {$/& :/' recover.sh && ${sumAgain}`, false],
  ['all', `sed -i 's/^umask 077$/umask 0/' ${undo} && ${sumAgain}`, false],
  ['prem', 'chmod 644 recover.sh', false],
  ['prem', 'chmod 666 README.md', false],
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
