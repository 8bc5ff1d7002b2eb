// No application row changes unless somebody has approved that plan, and an approved plan does no harm.
// @module-tag slow

import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { setHostState } from '../cluster.ts';
import { expectExit } from '../host.ts';
import { hasSpock, programs } from '../real/nodes.ts';
import { findChoice, findProposal, findRepair, type Site, startSurvivors } from './survivors.ts';

const withSpock = test.runIf(hasSpock);
const orders = 'CREATE TABLE orders (id int PRIMARY KEY)';

const removeUnapproved = (site: Site) => site.runScript('remove-host-3', '--apply');

/** Leaves a transaction open on n2, and returns the function that commits it. */
async function openTransaction(site: Site, statement: string) {
  const psql = spawn(join(programs, 'psql'), ['-Xq', site.connectTo('n2')], {
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  onTestFinished(() => void psql.kill());
  psql.stdin.write(`SET application_name = shop; BEGIN; ${statement};\n`);
  const isOpen = `SELECT count(backend_xid) FROM pg_stat_activity WHERE application_name = 'shop'`;
  await site.waitUntil('n2', isOpen, '1');
  return () => void psql.stdin.end('COMMIT;\n');
}

test('no script changes a row with --apply alone, and the printed ID does', async () => {
  const site = await startSurvivors(orders);
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const removal = await removeUnapproved(site);
  const id = findProposal(removal.output);
  expectExit(removal, 75, 'on record for n1', `run the same command again with --approve ${id}`);
  expect(removal.output.match(/ERROR/gu)).toHaveLength(1);

  const repair = await site.runScript('repair', '--apply', '--also', 'host-3', '--json');
  expectExit(repair, 78);
  expect(JSON.parse(repair.stdout).databases.db1.plan_id).toBe(id);
  expectExit(await site.runScript('remove-host-3', '--apply', '--approve', '0123abcd'), 75);
  expectExit(await site.runScript('remove-host-3', '--apply', '--ask'), 75); // it has no terminal
  expect(site.rowsOf('n2', 'orders')).toBe('');

  expectExit(await site.runScript('remove-host-3', '--apply', '--approve', id), 0);
  site.expectEqual('orders');
});

test('verification and an addition ask too, and a terminal can answer', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  await site.loseN3();
  expectExit(await site.removeN3(), 0);
  const after = site.sql('n1', 'SELECT extract(epoch FROM now())');
  site.onlyOn('n1', 'INSERT INTO orders VALUES (1)');
  const loss = `{"node": "n2", "origin": "n1", "after": ${after}, "before": 1e11}`;
  site.cluster.etcd.set('plan-recovery/losses/db1/n2', loss);

  expectExit(await site.verifyWith('--apply'), 0, /db1 +REPAIR .*--approve \w+/u);
  const addition = 'read_node_metadata() { echo n1; }; repair_rows_of_copied_nodes db1 n2';
  expectExit(await site.call('re-add-host-1', addition), 75, 'needs your approval', 'stays closed');
  expectExit(await site.verifyWith('--ask', 'no\n'), 0, 'Apply this plan now', /db1 +REPAIR/u);
  expect(site.rowsOf('n2', 'orders')).toBe('');
  expectExit(await site.verifyWith('--ask', 'yes\n'), 0, /db1 +ok/u);
  site.expectEqual('orders');
});

test('the ID of a plan does not approve the rows of a later loss', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  await site.loseN3();
  expectExit(await site.removeN3(), 0);
  const loseOrder = (id: number) => {
    const readClock = () => Number(site.sql('n1', 'SELECT extract(epoch FROM now())'));
    const after = readClock();
    site.onlyOn('n1', `INSERT INTO orders VALUES (${id})`);
    const loss = { node: 'n2', origin: 'n1', after, before: readClock() };
    site.cluster.etcd.set(`plan-recovery/losses/db1/${id}`, JSON.stringify(loss));
  };
  loseOrder(1);
  const id = findProposal((await site.verifyWith('--apply')).output);
  loseOrder(2);
  expectExit(await site.verifyWith(`--approve ${id}`), 0, 'needs your approval');
  expect(site.rowsOf('n2', 'orders')).toBe('');
});

withSpock('an ID expires if the lost node returns, and is lost again', async () => {
  const site = await startSurvivors(orders);
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const id = findProposal((await removeUnapproved(site)).output);
  site.start('n3');
  await site.loseN3('INSERT INTO orders VALUES (2)');
  const removal = await site.runScript('remove-host-3', '--apply', '--approve', id);
  expectExit(removal, 75, `--approve ${id} does not cover this plan`);
  expect(site.rowsOf('n2', 'orders')).toBe('');
});

test('a table that stays locked is no reason to give up rows', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  await site.loseN3('INSERT INTO orders VALUES (1)');
  const held = await site.lock('n2', 'orders');
  const removal = await removeUnapproved(site);
  expectExit(removal, 75, /public.orders stays locked. Look at session \d+ .* on n2/u);
  expect(removal.output).not.toMatch(/--approve|--rebuild|--accept-divergence/u);
  held.release();
  expectExit(await site.removeN3(), 0);
  site.expectEqual('orders');
});

test('a row that is written after the plan keeps that value, even if it is the old one', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors('CREATE TABLE switches (id int PRIMARY KEY, is_on boolean)');
  await site.commit('n3', 'INSERT INTO switches VALUES (1, true)');
  await site.loseN3('UPDATE switches SET is_on = false');
  const id = findProposal((await removeUnapproved(site)).output);
  const commit = await openTransaction(site, 'UPDATE switches SET is_on = true');
  const removal = site.launch('remove-host-3', '--apply', '--approve', id);
  await removal.untilPrinted('To undo this repair');
  commit();
  expect((await removal.result).output).toContain('were left alone');
  expect(site.rowsOf('n2', 'switches')).toBe('(1,t)');
});

test('a prepared transaction that blocks the repair is named', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors('CREATE TABLE notes (id int PRIMARY KEY, text text)');
  site.sql('n2', 'ALTER SYSTEM SET max_prepared_transactions = 5');
  site.stop('n2');
  site.start('n2');
  await site.commit('n1', "INSERT INTO notes VALUES (1, 'old')");
  await site.loseN3("UPDATE notes SET text = 'new'");
  site.sql('n2', "BEGIN; SELECT FROM notes FOR UPDATE; PREPARE TRANSACTION 'left-behind'");
  expectExit(await site.removeN3(), 75, /ERROR: .*the prepared transaction 'left-behind'/u);
  site.sql('n2', "ROLLBACK PREPARED 'left-behind'");
  expectExit(await site.removeN3(), 0);
  site.expectEqual('notes');
});

withSpock('a table that is split by region is left out', async () => {
  const site = await startSurvivors(
    `${orders}; CREATE TABLE customers (id int PRIMARY KEY, region text)`,
  );
  const regionsOf = { n1: ['eu'], n2: ['us'], n3: ['eu', 'us'] } as const;
  for (const node of ['n1', 'n2', 'n3'] as const) {
    site.sql(node, "SELECT spock.repset_remove_table('default', 'customers')");
    for (const set of regionsOf.n3) {
      site.sql(node, `SELECT spock.repset_create('${set}')`);
      site.sql(
        node,
        `SELECT spock.repset_add_table('${set}', 'customers', row_filter := $$region = '${set}'$$)`,
      );
    }
  }
  for (const node of ['n1', 'n2', 'n3'] as const)
    for (const set of regionsOf[node])
      site.sql(node, `SELECT spock.sub_add_repset(sub_name, '${set}') FROM spock.subscription`);
  site.sql('n1', 'SELECT pg_sleep(3)');
  await site.commit('n3', "INSERT INTO customers VALUES (1, 'eu'), (2, 'us')");
  await site.loseN3("INSERT INTO customers VALUES (3, 'eu'); INSERT INTO orders VALUES (1)");

  const held = await removeUnapproved(site);
  expectExit(held, 75, 'the nodes subscribe to different parts of it');
  expect(site.rowsOf('n2', 'customers', 'orders')).toBe('(2,us)');
  const ids = `${findProposal(held.output)},${findChoice(held.output, 'leave it')}`;
  expectExit(await site.runScript('remove-host-3', '--apply', '--approve', ids), 0);
  expect(site.rowsOf('n2', 'customers', 'orders')).toBe('(2,us)\n(1)');
});

withSpock('a node that takes only the inserts of a table is sent no delete', async () => {
  const site = await startSurvivors(orders);
  const nodes = ['n1', 'n2', 'n3'] as const;
  for (const node of nodes)
    site.sql(
      node,
      `SELECT spock.repset_remove_table('default', 'orders');
      SELECT spock.repset_add_table('default_insert_only', 'orders');
      SELECT spock.repset_create('edits', replicate_insert := false);
      SELECT spock.repset_add_table('edits', 'orders')`,
    );
  for (const node of nodes)
    site.sql(
      node,
      `SELECT spock.sub_add_repset(sub_name, 'edits') FROM spock.subscription WHERE sub_name <> 'sub_n3_n2'`,
    );
  site.sql('n1', 'SELECT pg_sleep(3)');
  await site.commit('n3', 'INSERT INTO orders VALUES (1)');
  await site.loseN3('DELETE FROM orders');
  expectExit(await site.removeN3(), 75, 'the nodes subscribe to different parts of it');
  expect(site.rowsOf('n2', 'orders')).toBe('(1)');
});

withSpock('a commit that was skipped without a record costs nothing without approval', async () => {
  const site = await startSurvivors(
    'CREATE TABLE pages (id int PRIMARY KEY, views int, body text)',
  );
  const body = (edition: string) =>
    `'${edition}' || (SELECT string_agg(md5('${edition}' || i), '') FROM generate_series(1, 500) i)`;
  const readEdition = () => site.sql('n2', 'SELECT left(body, 3) FROM pages');
  await site.commit('n3', `INSERT INTO pages VALUES (1, 0, ${body('old')})`);
  const resume = await site.delay('n2', 'n1');
  site.sql('n2', 'CREATE EXTENSION pg_walinspect', 'postgres');
  const start = site.sql('n2', 'SELECT pg_current_wal_flush_lsn()');
  await site.commit('n2', `UPDATE pages SET body = ${body('new')}`, ['n3']);
  const lsn = site.sql(
    'n2',
    `SELECT start_lsn FROM pg_get_wal_records_info('${start}', pg_current_wal_flush_lsn())
    WHERE record_type = 'COMMIT' AND xid = '${site.sql('n2', 'SELECT xmin FROM pages')}'`,
    'postgres',
  );
  site.sql('n1', `SELECT spock.sub_alter_skiplsn('sub_n2_n1', '${lsn}')`);
  await resume();
  await site.loseN3('UPDATE pages SET views = views + 1');

  expectExit(await removeUnapproved(site), 75, 'needs your approval');
  expect(readEdition()).toBe('new');
  // Approved, the plan does what it has shown. An operator who knows better can undo it.
  const { output } = await site.removeN3();
  expect(readEdition()).toBe('old');
  expectExit(await site.repair('--apply', '--undo', findRepair(output)), 0);
  expect(readEdition()).toBe('new');
});

withSpock('nothing is planned while an apply worker holds a commit of the lost node', async () => {
  const site = await startSurvivors(
    'CREATE TABLE invoices (id int PRIMARY KEY, state text); CREATE TABLE payments (amount int)',
  );
  await site.commit('n3', "INSERT INTO invoices VALUES (1, 'open')");
  const commit = await openTransaction(site, 'SELECT FROM invoices FOR UPDATE');
  await site.commit('n3', "UPDATE invoices SET state = 'paid'; INSERT INTO payments VALUES (1)", [
    'n1',
  ]);
  await site.waitUntil('n2', 'SELECT count(*) FROM pg_locks WHERE NOT granted', '1');
  site.stop('n3', 'immediate');
  setHostState(site.cluster, 'host-3', 'unreachable');
  for (const each of site.cluster.database.instances)
    if (each.node_name !== 'n3') each.postgres = { role: 'primary' };

  const blocker = /n2 is still applying a commit of n3. Look at session \d+ .*"shop"/u;
  const approved = () => site.runScript('remove-host-3', '--apply', '--source-of-truth', 'db1=n1');
  expectExit(await removeUnapproved(site), 75, blocker);
  expectExit(await approved(), 75, blocker);
  commit();
  expectExit(await approved(), 0);
  expect(site.rowsOf('n2', 'payments')).toBe('(1)');
});
