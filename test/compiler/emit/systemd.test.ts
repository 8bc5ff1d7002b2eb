// @module-tag slow
// Properties of a whole bundle for the systemd orchestrator.

import { expect, test } from 'vitest';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { emitBundle } from '../../../compiler/pipeline/assemble.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { readPlan } from '../../../compiler/plan/read.ts';
import { expectedCommands } from '../inventories.ts';

/** Three servers and two client hosts, in the given states. */
function compile(states: readonly string[], recovery: object = {}) {
  const hosts = [1, 2, 3, 4, 5].map((n) => ({
    id: `host-${n}`,
    addresses: [`fd00::${n}`],
    mode: n <= 3 ? 'server' : 'client',
    state: states[n - 1],
  }));
  const text = JSON.stringify({ cluster: 'acme', orchestrator: 'systemd', hosts, recovery });
  const parsed = parseInventory(text, 'inventory.json');
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.diagnostics));
  return [...emitBundle(buildPlan(parsed.inventory), text, loadTemplates())];
}

/** The review names the default of each setting. */
const defaultOrchestrator = /instead of (?:`"swarm"`|<code>&quot;swarm&quot;<\/code>)/gu;
const twoLost = ['alive', 'returning', 'replaced', 'alive', 'gone'];
const snapshot = { source: 'saved', path: '/root/snapshot.db' };

test.each([
  ['before an incident', [], {}],
  ['with the procedure of the guide', twoLost, { rejoin: 'guide', restart: 'all-at-once' }],
  ['after a total loss', Array(5).fill('replaced'), { host: 'host-1', snapshot }],
])('no file mentions Docker or Swarm %s', (_, states, recovery) => {
  // The manual is the same for both orchestrators.
  const files = compile(states, recovery).filter(({ path }) => !/(^|\/)manual\//u.test(path));
  const mentions = files.flatMap(({ path, text }) =>
    [path, ...text.replaceAll(defaultOrchestrator, '').split('\n')]
      .filter((line) => /docker|swarm|(?<!azure_)container|stack file/iu.test(line))
      .map((line) => `${path}: ${line.trim()}`),
  );
  expect(files.length).toBeGreaterThan(20);
  expect(mentions).toEqual([]);
});

test('the plan round-trips, and restarts client hosts before a removal can wait for them', () => {
  const text = compile(twoLost).find(({ path }) => path === 'plan.json')?.text ?? '';
  const read = readPlan(text, 'plan.json');
  if (!read.ok) throw new Error(JSON.stringify(read.diagnostics));
  expect(expectedCommands(read.plan).slice(4, 7)).toEqual([
    'host-2/6-reattach.sh',
    'host-4/7-restart.sh',
    'host-1/5-remove.sh --target host-3',
  ]);
});
