// @module-tag slow
// Rows that applications keep writing, and balances that several nodes add to.

import { expect, test } from 'vitest';
import { $ } from 'zx';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { declareDelta, findChoice, findProposal, type Site, startSurvivors } from './survivors.ts';

const bank = `CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL); ${declareDelta('accounts', 'balance')};
  CREATE TABLE stock (id int PRIMARY KEY, sold int); INSERT INTO accounts VALUES (1, 0); INSERT INTO stock VALUES (1, 0)`;
const deposit = (amount: number) => `UPDATE accounts SET balance = balance + ${amount};`;
const sale = 'UPDATE stock SET sold = sold + 1;';
const withSpock = test.runIf(hasSpock);

/** A deposit of n3 reaches n1 after a later one of n2. */
async function crossDeposits({ delay, commit }: Site): Promise<void> {
  const deliver = await delay('n3', 'n1');
  await commit('n3', deposit(1000), []);
  await commit('n2', deposit(7));
  await commit('n2', sale);
  await deliver();
}

// A row counts as busy if it changes between its two readings, which can be so close together that a load misses them.
// The comparison always asks for a sync event between the two, so this makes every sync event sell an item.
const sellWithEachSyncEvent = `ALTER FUNCTION spock.sync_event RENAME TO emit_sync_event;
  CREATE FUNCTION spock.sync_event() RETURNS pg_lsn BEGIN ATOMIC ${sale} SELECT spock.emit_sync_event(); END`;

test('a row that a node lacks is named, however busy it is', { tags: ['exhaustive'] }, async () => {
  const { onlyOn, verifyWith } = await startSurvivors(bank);
  onlyOn('n2', 'DELETE FROM stock');
  onlyOn('n1', sellWithEachSyncEvent);
  expectExit(
    await verifyWith('--compare db1'),
    0,
    /db1 +REPAIR .* 1 row of public.stock/u,
    'pause the writes',
  );
});

withSpock(
  'rows that all nodes keep writing are ok, until a balance is off by one deposit',
  async () => {
    const { onlyOn, startLoad, verify, verifyWith } = await startSurvivors(bank);
    for (const node of ['n1', 'n2', 'n3'] as const) startLoad(node, deposit(1) + sale);
    expectExit(await verifyWith('--compare db1'), 0, /db1 +ok/u);
    expectExit(await verify(), 0, /db1 +ok/u, 'no rows were compared');
    onlyOn('n2', deposit(1));
    expectExit(
      await verifyWith('--compare db1'),
      0,
      /db1 +REPAIR .*differ in 1 row of public.accounts/u,
    );
  },
);

const pauseRequest = 'pause the writes to public.accounts on every node';

withSpock('a busy balance is approved while it is written, and copied in a pause', async () => {
  const { loseN3, startLoad, removeN3, launch, rowsOf, expectEqual } = await startSurvivors(bank);
  await loseN3(`${deposit(1000)} INSERT INTO heartbeat VALUES (1)`);
  const stops = [startLoad('n1', deposit(1)), startLoad('n2', deposit(1))];
  const { output } = await removeN3();
  const approval = ['--approve', `${findProposal(output)},${findChoice(output, 'n1 is right')}`];
  expectExit(await removeN3(...approval, '--no-repair'), 75, 'repairs are turned off');
  expectExit(await removeN3(...approval), 75, /can resume.*keep writing to public.accounts/su);
  expect(rowsOf('n2', 'heartbeat')).toBe('(0)');

  const removal = launch('remove-host-3', '--apply', ...approval);
  await removal.untilPrinted(pauseRequest);
  await Promise.all(stops.map((stop) => stop()));
  expectExit(await removal.result, 0, /on n2 \(1 insert, 1 update\).*can resume/su);
  expectEqual('accounts', 'heartbeat');
});

withSpock("a new copy's busy balance needs a pause of only its own table", async () => {
  const { rebuild, markAsCopy, onlyOn, startLoad, launch, expectEqual } =
    await startSurvivors(bank);
  await rebuild('n2');
  markAsCopy('n2', 'closed');
  onlyOn('n2', `SELECT spock.repset_add_all_tables('default', '{public}'); ${deposit(5)} SELECT 1`);
  startLoad('n1', sale);
  const stops = [startLoad('n1', deposit(1)), startLoad('n3', deposit(1))];
  const repair = launch('repair', '--apply');
  await repair.untilPrinted(pauseRequest);
  await Promise.all(stops.map((stop) => stop()));
  expectExit(await repair.result, 0, /on n2 \(1 update\).*can resume/su);
  expectEqual('accounts');
});

withSpock('a later deposit that was discarded does not replace a missed one', async () => {
  const { loseN3, commit, removeN3, rowsOf } = await startSurvivors(bank);
  await loseN3(deposit(1000), 'DELETE FROM stock');
  await commit('n2', deposit(7) + sale);
  expectExit(await removeN3(), 75, 'may be on neither node');
  expect([rowsOf('n1', 'accounts'), rowsOf('n2', 'accounts')]).toEqual(['(1,1000)', '(1,7)']);
});

withSpock(
  'deposits that have crossed raise no alarm, and no table is read even after a crash',
  async () => {
    const site = await startSurvivors(bank);
    await crossDeposits(site);
    expectExit(await site.verify(), 0, /db1 +ok/u, 'no rows were compared');
    site.stop('n1');
    site.start('n1');
    site.stop('n1', 'immediate');
    site.start('n1');
    const result = await site.verify();
    expectExit(result, 0, /db1 +ok/u);
    expect(result.output).not.toMatch(/compared [1-9]/u);
  },
);

withSpock(
  'a missed deposit is found although it has left no trace of its origin in the row',
  async () => {
    const site = await startSurvivors(bank);
    await site.delay('n3', 'n2');
    await crossDeposits(site);
    await site.loseN3();
    expectExit(await site.removeN3(), 75, '1 row of public.accounts');
  },
);

withSpock(
  "a discarded transaction is repaired although the lost node's clock was fast",
  async () => {
    const { sql, stop, start, loseN3, commit, removeN3, expectEqual, postgresDirectory } =
      await startSurvivors(`${bank}; CREATE TABLE log (line text)`);
    await $`bash test/packages.sh .cache/faketime bookworm libfaketime`;
    await $`cp .cache/faketime/usr/lib/*/faketime/libfaketime.so.1 ${postgresDirectory}`;
    stop('n3');
    start('n3', [
      `LD_PRELOAD=${postgresDirectory}/libfaketime.so.1`,
      'FAKETIME=+600',
      'FAKETIME_DONT_FAKE_MONOTONIC=1',
    ]);
    await loseN3('INSERT INTO stock VALUES (2, 0)');
    await commit('n1', `${sale} INSERT INTO log VALUES ('sold')`);
    expect(sql('n1', 'SELECT pg_xact_commit_timestamp(xmin) > now() FROM log')).toBe('t');
    expectExit(await removeN3(), 0);
    expectEqual('stock', 'log');
  },
);
