// @module-tag slow
// A single commit that a crash makes a node apply twice, which looks like Spock's own bookkeeping.

import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { type Site, startSurvivors } from './survivors.ts';

const schema = 'CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE log (line text)';
const insertOnce = "INSERT INTO log VALUES ('once')";

/** Returns a function that applies the same commit of n3 on n2 again. */
function commitOnN3({ applyFrom, onlyOn }: Site, second = Date.now() / 1000): () => void {
  onlyOn('n3', insertOnce);
  for (const node of ['n1', 'n2'] as const) applyFrom('n3', node, second, insertOnce);
  return () => applyFrom('n3', 'n2', second, insertOnce);
}

function crashN2({ stop, start }: Site): void {
  stop('n2', 'immediate');
  start('n2');
}

async function expectRepair({ verify, rowsOf }: Site): Promise<void> {
  expect(rowsOf('n2', 'log')).toBe('(once) (once)');
  expectExit(await verify(), 0, 'applied twice', /db1 +ok/u);
  expect(rowsOf('n2', 'log')).toBe('(once)');
  expectExit(await verify(), 0, 'no rows were compared');
}

test.runIf(hasSpock).each([
  ['is idle', 'SELECT 1'],
  ['writes before the others are back', 'INSERT INTO orders VALUES (1)'],
])('after a crash of both ends, a replay is found if its origin %s', async (_, meanwhile) => {
  const site = await startSurvivors(schema);
  const { sql, commit, stop, start } = site;
  const nodes = ['n1', 'n2', 'n3'] as const;
  sql('n1', 'SELECT pg_sleep(6)');
  for (const node of nodes) stop(node);
  for (const node of nodes) start(node);
  await commit('n1', 'SELECT 1');
  for (const node of nodes) sql(node, 'CHECKPOINT');
  await commit('n1', insertOnce);
  sql('n2', 'SELECT pg_switch_wal()'); // Spock does not wait for the disk
  for (const node of nodes) stop(node, 'immediate');
  start('n1');
  sql('n1', meanwhile);
  start('n2');
  start('n3');
  await commit('n1', 'SELECT 1');
  await expectRepair(site);
});

test.each([
  ['this recovery', 'run'],
  ['an earlier recovery', 'acme-1'],
])(
  'a replay during %s is found after a second crash',
  { tags: ['exhaustive'] },
  async (_, recovery) => {
    const site = await startSurvivors(schema);
    const replay = commitOnN3(site);
    site.write(`plan-recovery/${recovery}/id`);
    crashN2(site);
    replay();
    site.sql('n2', 'SELECT pg_sleep(2)');
    await site.commit('n2', 'INSERT INTO orders VALUES (1)');
    crashN2(site);
    await expectRepair(site);
  },
);

test("a replay is found although its origin's clock is ahead by more than the downtime", {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(schema);
  const second = Date.now() / 1000 + 4;
  const replay = commitOnN3(site, second);
  crashN2(site);
  replay();
  site.sql('n2', `SELECT pg_sleep_until(to_timestamp(${second}))`);
  await expectRepair(site);
});

test('an incident includes the recoveries of the day before this one, however late it is verified', {
  tags: ['exhaustive'],
}, async () => {
  const { write, directory, call } = await startSurvivors(schema);
  for (const [recovery, hours] of Object.entries({ 'acme-1': 100, 'acme-2': 70, run: 50 })) {
    const began = Date.now() / 1000 - hours * 3600;
    write(`plan-recovery/${recovery}/id`);
    utimesSync(join(directory, `plan-recovery/${recovery}/id`), began, began);
  }
  expectExit(await call('verify', 'info "$(($(get_incident_age) / 3600)) hours"'), 0, ' 70 hours');
});
