// @module-tag slow
// Which of the transactions that Spock has discarded are repaired, and which are a question for the operator.

import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { expect, type TestContext, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { findChoice, findRepair, type Site, startSurvivors } from './survivors.ts';

const orders = 'CREATE TABLE orders (id int PRIMARY KEY, note text)';
const shop = `${orders}; CREATE TABLE audit (id int); CREATE TABLE padding (text text)`;

function beginIncident({ write, directory }: Site): void {
  const aMinuteAgo = Date.now() / 1000 - 60;
  write('plan-recovery/run/id', 'run.1');
  utimesSync(join(directory, 'plan-recovery/run/id'), aMinuteAgo, aMinuteAgo);
}

/** n1 commits order 7 and its audit row. The connection of n2 breaks while it applies them. */
async function interruptTransaction({ sql, commit, lock, rowsOf }: Site, { skip }: TestContext) {
  const inserts = 'INSERT INTO orders VALUES (7); INSERT INTO audit VALUES (7)';
  if (hasSpock) {
    const held = await lock('n2', 'audit');
    // It is larger than the socket's buffers, so the commit has not been sent when the connection breaks.
    const padding = "INSERT INTO padding SELECT repeat('x', 100000) FROM generate_series(1, 200)";
    await commit('n1', `${inserts}; ${padding}`, ['n3']);
    await held.untilAwaited();
    sql(
      'n1',
      "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name ~ 'n1_n2'",
    );
    held.release();
    await commit('n1', 'TRUNCATE padding');
    // 5.0.12 has the fix, and so do the builds of its branch that still call themselves 5.0.11.
    const version = sql('n2', 'SELECT spock.spock_version()');
    const order = version.localeCompare('5.0.11', 'en', { numeric: true });
    const hasArrived = rowsOf('n2', 'audit') === '(7)';
    if (order !== 0) expect(hasArrived).toBe(order > 0);
    skip(hasArrived, `Spock ${version} loses nothing to a broken connection`);
    return;
  }
  await commit('n1', inserts, ['n3']);
  const committedAt = sql('n1', 'SELECT pg_xact_commit_timestamp(xmin) FROM audit');
  sql(
    'n2',
    `INSERT INTO exception_log (remote_origin, remote_commit_ts, table_schema, table_name, operation, remote_new_tup, error_message)
    SELECT node_id, '${committedAt}', 'public', name, 'INSERT', '[{"attname": "id", "value": 7}]',
      'transdiscard: tuple discarded due to exception (root cause not captured)'
    FROM node, unnest('{orders,audit}'::text[]) AS name WHERE node_name = 'n1'`,
  );
}

test('a transaction that a broken connection has cost is repaired, and an undo lasts', {
  tags: ['exhaustive'],
}, async (context) => {
  const site = await startSurvivors(shop);
  const { verify, repair, rowsOf } = site;
  beginIncident(site);
  await interruptTransaction(site, context);
  expect(rowsOf('n2', 'orders')).toBe('');
  const repaired = await verify();
  expectExit(repaired, 0, /n2 +public.audit +1 +0 +0 +discarded since the loss/u, /db1 +ok/u);
  expect(rowsOf('n2', 'orders', 'audit')).toBe('(7,)\n(7)');

  expectExit(await repair('--apply', '--undo', findRepair(repaired.output)), 0);
  expectExit(await verify(), 0, /db1 +REPAIR/u);
  expect(rowsOf('n2', 'orders')).toBe('');
});

test('a broken connection explains later discards, but no earlier one', {
  tags: ['exhaustive'],
}, async (context) => {
  const site = await startSurvivors(shop);
  const { commit, discard, verify, rowsOf } = site;
  beginIncident(site);
  await commit('n1', 'INSERT INTO orders VALUES (1), (2)');
  await discard('n2', 'n1', 1);
  await interruptTransaction(site, context);
  await discard('n1', 'n2', 2);
  expectExit(await verify(), 0, /db1 +REPAIR .* of public.orders/u);
  expect([rowsOf('n1', 'orders'), rowsOf('n2', 'orders')]).toEqual(['(1,) (7,)', '(7,)']);
});

test('a connection that broke before the incident proves nothing', {
  tags: ['exhaustive'],
}, async (context) => {
  const site = await startSurvivors(shop);
  await interruptTransaction(site, context);
  site.sql('n2', "UPDATE spock.exception_log SET retry_errored_at = now() - interval '1 hour'");
  beginIncident(site);
  expectExit(await site.verify(), 0, /db1 +REPAIR/u);
  expect(site.rowsOf('n2', 'orders')).toBe('');
});

test('a discarded delete in a filtered table is not taken for an intended difference', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, onlyOn, discard, verify, verifyWith } = await startSurvivors(orders);
  await commit('n1', 'INSERT INTO orders VALUES (1), (2)');
  for (const node of ['n1', 'n2', 'n3'] as const)
    onlyOn(
      node,
      `DELETE FROM spock.replication_set_table WHERE set_reloid = 'orders'::regclass;
      SELECT spock.repset_add_table('default', 'orders', row_filter => 'id > 0')`,
    );
  await discard('n1', 'n2', 1);
  expectExit(await verify(), 0, /db1 +REPAIR .* 1 row of public.orders/u);
  expectExit(await verifyWith('--compare db1'), 0, /db1 +REPAIR/u);

  for (const node of ['n2', 'n3'] as const) onlyOn(node, 'DELETE FROM orders');
  expectExit(await verify(), 0, /db1 +ok/u, '1 row of public.orders, which may be intended');
});

// It leaves no entry in the log, so verification relies on this.
test.runIf(hasSpock)('Spock applies the TRUNCATE of a transaction that it discards', async () => {
  const { commit, onlyOn, rowsOf } = await startSurvivors(shop);
  await commit('n1', 'INSERT INTO audit VALUES (1)');
  onlyOn('n1', 'INSERT INTO orders VALUES (1)');
  await commit(
    'n1',
    "TRUNCATE audit; INSERT INTO orders VALUES (2); UPDATE orders SET note = 'paid'",
  );
  expect([rowsOf('n2', 'audit'), rowsOf('n2', 'orders')]).toEqual(['', '']);
});

test('a discard from before any loss proves nothing', { tags: ['exhaustive'] }, async () => {
  const { commit, onlyOn, discard, verify, sql } = await startSurvivors(orders);
  await commit('n1', 'INSERT INTO orders VALUES (5000)');
  onlyOn('n2', 'INSERT INTO orders SELECT generate_series(1, 1000)');
  await discard('n1', 'n2', 5000);
  expectExit(
    await verify(),
    0,
    'n2 has discarded transactions',
    /db1 +REPAIR .* 1001 rows of public.orders/u,
  );
  expect(sql('n2', 'SELECT count(*) FROM orders')).toBe('1001');
});

test('a discarded row without a key is not taken for an intended difference', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, discardChange, verify, verifyWith, rowsOf } = await startSurvivors(
    'CREATE TABLE audit (id int); CREATE TABLE purged (id int)',
  );
  onlyOn('n1', 'INSERT INTO purged VALUES (1)');
  await discardChange('n1', 'n2', 'INSERT', 'audit', 7);
  const finding = /db1 +REPAIR .* 1 row of public.audit/u;
  expectExit(await verify(), 0, finding);
  const again = await verifyWith('--compare db1');
  expectExit(again, 0, finding, '1 row of public.purged, which may be intended');
  expect(rowsOf('n2', 'audit')).toBe('');
  expectExit(
    await verifyWith(`--approve ${findChoice(again.output, 'n1 is right')}`),
    0,
    /db1 +ok/u,
  );
  expect(rowsOf('n2', 'audit')).toBe('(7)');
});

test('a delete that was discarded after the loss is repaired by its key', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, onlyOn, loseN3, discard, removeN3, rowsOf } = await startSurvivors(orders);
  await commit('n1', 'INSERT INTO orders VALUES (1)');
  onlyOn('n2', 'INSERT INTO orders VALUES (2)');
  await loseN3('INSERT INTO orders VALUES (3)');
  await discard('n1', 'n2', 1);
  expectExit(await removeN3(), 0, /n2 +public.orders +0 +0 +1 +discarded since the loss/u);
  expect(rowsOf('n2', 'orders')).toBe('(2,) (3,)');
});

test('after --accept-divergence, a later discard changes no row', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, discard, verify, rowsOf } = await startSurvivors(orders);
  await commit('n3', 'INSERT INTO orders VALUES (1), (2)');
  await loseN3("INSERT INTO orders VALUES (100, 'paid'); DELETE FROM orders WHERE id = 1");
  expectExit(await removeN3('--accept-divergence', 'db1'), 0);
  await discard('n2', 'n1', 2);
  expectExit(await verify(), 0, /db1 +REPAIR/u);
  expect([rowsOf('n1', 'orders'), rowsOf('n2', 'orders')]).toEqual(['(100,paid) (2,)', '(1,)']);
});
