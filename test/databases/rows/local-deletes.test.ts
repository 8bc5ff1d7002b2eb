// A node may purge rows that the others keep. A repair must not take such a purge for a delete that went missing.
// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { findProposal, type Site, startSurvivors } from './survivors.ts';

const orders = `CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (9, 'old')`;

async function keepLocal(site: Site, operation: 'delete' | 'update') {
  for (const node of ['n1', 'n2', 'n3'] as const)
    site.onlyOn(
      node,
      `UPDATE spock.replication_set SET replicate_${operation} = false WHERE set_name = 'default';
      SELECT pg_terminate_backend(pid) FROM pg_stat_replication`, // a new connection reads the changed set
    );
  await site.commit('n3', 'INSERT INTO heartbeat VALUES (1)');
}

/** n2 has missed an insert and an update. n1 runs the statement while the approved repair writes those rows. */
async function repairDuring(site: Site, statement: string) {
  await site.loseN3(
    "INSERT INTO orders VALUES (1, 'new'); UPDATE orders SET note = 'paid' WHERE id = 9",
  );
  site.onlyOn(
    'n2',
    `CREATE EXTENSION dblink SCHEMA public;
    CREATE FUNCTION public.overtake() RETURNS boolean LANGUAGE sql AS
      $$ SELECT public.dblink_exec('${site.connectTo('n1')}', $sql$${statement}$sql$) IS NOT NULL $$;
    ALTER TABLE orders ADD CHECK (public.overtake()) NOT VALID`,
  );
  const repair = (...options: string[]) =>
    site.runScript('repair', '--apply', '--also', 'host-3', ...options);
  return repair('--approve', findProposal((await repair()).output));
}

test('rows that the complete node purges during a repair stay on the repaired node', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  await keepLocal(site, 'delete');
  const result = await repairDuring(site, 'DELETE FROM public.orders');
  expectExit(result, 0, 'on n2 (1 insert, 1 update)', 'may be intended');
  expect([site.rowsOf('n1', 'orders'), site.rowsOf('n2', 'orders')]).toEqual([
    '',
    '(1,new) (9,paid)',
  ]);
});

test('a row whose key changes only on the complete node stays too', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  await keepLocal(site, 'update');
  const result = await repairDuring(site, 'UPDATE public.orders SET id = 2 WHERE id = 1');
  expect(result.output).toContain('on n2 (1 insert)');
  expect(site.rowsOf('n2', 'orders')).toBe('(1,new) (9,old)');
});

test('an approved insert does not allow the delete of a row that the repair has only updated', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  const result = await repairDuring(
    site,
    'BEGIN; DO $do$ BEGIN PERFORM spock.repair_mode(true); END $do$; DELETE FROM public.orders WHERE id = 9; COMMIT',
  );
  expect(result.output).toContain('Undecided: the nodes differ in 1 row of public.orders');
  expect(site.rowsOf('n2', 'orders')).toBe('(1,new) (9,paid)');
});

test('a closed copy keeps a row that its source has purged', { tags: ['exhaustive'] }, async () => {
  const site = await startSurvivors('CREATE TABLE log (line text)');
  await site.rebuild('n2');
  site.markAsCopy('n2', 'closed');
  site.applyFrom('n3', 'n2', 1, "INSERT INTO log VALUES ('purged on n1 and n3')");
  const completion = 'complete_node db1 n2; repair_rows_of_copied_nodes db1 n2';
  expectExit(await site.call('re-add-host-1', completion), 0, 'may be intended');
  expect(site.rowsOf('n2', 'log')).toBe('("purged on n1 and n3")');
});
