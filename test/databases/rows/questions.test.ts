// @module-tag slow
// What is not repaired automatically, and how the operator can settle it.

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock } from '../real/nodes.ts';
import { declareDelta, findChoice, startSurvivors } from './survivors.ts';

const exhaustive = { tags: ['exhaustive'] };
const shop = `CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY HASH (id);
  CREATE TABLE orders_0 PARTITION OF orders FOR VALUES WITH (MODULUS 1, REMAINDER 0);
  CREATE TABLE lines (id int PRIMARY KEY, order_id bigint REFERENCES orders, quantity int)`;
const orphans = 'SELECT count(*) FROM lines WHERE order_id NOT IN (TABLE orders)';

test('a table with an untested feature is a question, which shows its keys but logs none', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, sql, read, cluster, rowsOf } = await startSurvivors(
    `CREATE TABLE accounts (id text PRIMARY KEY, balance int NOT NULL); ${declareDelta('accounts', 'balance')};
    CREATE TABLE seats (place int UNIQUE DEFERRABLE)`,
  );
  await commit('n3', "INSERT INTO accounts VALUES ('O''Hara', 0)");
  await loseN3(
    'UPDATE accounts SET balance = 1000; INSERT INTO seats VALUES (1); INSERT INTO heartbeat VALUES (1)',
  );
  const result = await removeN3();
  expectExit(
    result,
    75,
    'No missed or discarded commit is on record for n1',
    'check it against your ledger',
    'cannot check the constraint seats_place_key',
  );
  expect(rowsOf('n2', 'heartbeat')).toBe('(0)');
  const lookups = result.output.match(/SELECT \* FROM .*/gu)?.join('') ?? '';
  expect([sql('n1', lookups), sql('n2', lookups)], result.output).toEqual([
    "1\nO'Hara|1000\n1",
    "O'Hara|0",
  ]);
  expect(
    [read('plan-recovery/log'), ...cluster.etcd.values(), ...cluster.commands].join(),
  ).not.toContain('Hara');
});

test('a balance that is written just after the plan leads to a pause, and keeps its approval', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, lock, expectEqual } = await startSurvivors(
    `CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL); ${declareDelta('accounts', 'balance')}`,
  );
  await commit('n3', 'INSERT INTO accounts VALUES (1, 0), (2, 0)');
  await loseN3('UPDATE accounts SET balance = 1000');
  const choice = findChoice((await removeN3()).output, 'n1 is right');
  const application = await lock('n2', 'accounts', 'SHARE');
  const removal = removeN3('--approve', choice);
  await application.untilAwaited();
  application.release('UPDATE accounts SET balance = balance + 1 WHERE id = 1; COMMIT;');
  expectExit(
    await removal,
    0,
    /1 update.*pause the writes to public.accounts.*1 update.*can resume/su,
  );
  expectEqual('accounts');
});

test('a repair that would leave a row without its parent is a question', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, onlyOn, loseN3, removeN3, sql, rowsOf } = await startSurvivors(shop);
  await commit('n3', 'INSERT INTO orders VALUES (1)');
  await loseN3(
    'DELETE FROM orders; INSERT INTO orders VALUES (2); INSERT INTO lines VALUES (21, 2), (0, NULL)',
  );
  onlyOn('n2', 'INSERT INTO lines VALUES (11, 1)');
  const result = await removeN3();
  expectExit(
    result,
    75,
    /Undecided: .*orders_0.*would violate the foreign key lines_order_id_fkey/u,
  );
  expect(sql('n2', orphans)).toBe('0');
  expectExit(await removeN3('--source-of-truth', 'db1=n1'), 0);
  expect(rowsOf('n2', 'orders', 'lines')).toBe('(2)\n(0,,) (21,2,)');
});

test('not even an approved row is inserted without its parent', exhaustive, async () => {
  const { onlyOn, verifyWith, rowsOf } = await startSurvivors(shop);
  onlyOn('n1', 'INSERT INTO orders VALUES (1); INSERT INTO lines VALUES (11, 1), (12, 1)');
  const choice = findChoice((await verifyWith('--compare db1')).output, 'n2 (2 inserts)');
  const result = await verifyWith(`--approve ${choice}`);
  expectExit(result, 0, /db1 +REPAIR .*would violate the foreign key/u);
  expect(result.output).not.toContain('--rebuild');
  expect(rowsOf('n2', 'lines')).toBe('');
});

test.runIf(hasSpock)(
  'a row that was deleted on one side and updated on the other is a question',
  async () => {
    const { commit, loseN3, removeN3, sql } = await startSurvivors(shop);
    await commit('n3', 'INSERT INTO orders VALUES (1); INSERT INTO lines VALUES (11, 1, 1)');
    await loseN3('DELETE FROM lines; DELETE FROM orders');
    await commit('n2', 'UPDATE lines SET quantity = 5');
    expectExit(await removeN3(), 75, 'public.lines, and the right value may be on neither node');
    expect([sql('n1', orphans), sql('n2', orphans)]).toEqual(['0', '0']);
  },
);

test.runIf(hasSpock)(
  'a payment that was retried on another node is a choice, and costs no other row',
  async () => {
    const { commit, loseN3, removeN3, sql, expectEqual } = await startSurvivors(
      `${shop}; CREATE TABLE payments (id int PRIMARY KEY, token text UNIQUE)`,
    );
    await loseN3(
      'INSERT INTO orders SELECT generate_series(1, 100)',
      "INSERT INTO payments VALUES (3001, 'a')",
    );
    await commit('n2', "INSERT INTO payments VALUES (2001, 'a')");
    const result = await removeN3();
    expectExit(result, 75, /--rebuild db1=n2.* its version of 1 row of public.payments/u);
    const ids = ['n2 (100 inserts)', 'n1 (1 insert, 1 delete)'].map((text) =>
      findChoice(result.output, text),
    );
    expectExit(await removeN3('--approve', ids.join()), 0);
    expect(sql('n2', 'SELECT count(*) FROM orders; TABLE payments')).toBe('100\n2001|a');
    expectEqual('orders', 'payments');
  },
);

test(
  "a superuser's constraint finds its tables in the search path, as under Spock",
  exhaustive,
  async () => {
    const { loseN3, removeN3, expectEqual } = await startSurvivors(
      `CREATE TABLE members (id int PRIMARY KEY); INSERT INTO members VALUES (1);
    CREATE FUNCTION public.is_member(int) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN $1 IN (TABLE members); END';
    CREATE FUNCTION public.concat(int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RAISE 'captured'; END $$;
    CREATE DOMAIN public.member AS int CHECK (is_member(VALUE));
    CREATE TABLE visits (id member PRIMARY KEY, host int CHECK (is_member(host)))`,
    );
    await loseN3('INSERT INTO visits VALUES (1, 1)');
    expectExit(await removeN3(), 0, 'on n2 (1 insert)');
    expectEqual('visits');
  },
);

test('schemas that replicate differently need a decision, and the summary says so', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, call } = await startSurvivors(
    `${shop}; ALTER TABLE lines ALTER quantity SET NOT NULL`,
  );
  onlyOn(
    'n1',
    `${declareDelta('lines', 'quantity')}; ALTER TABLE heartbeat REPLICA IDENTITY FULL;
    UPDATE spock.replication_set SET replicate_delete = false WHERE set_name = 'default';
    UPDATE spock.replication_set_table SET set_att_list = '{id,quantity}' WHERE set_reloid = 'lines'::regclass`,
  );
  expectExit(
    await call('verify', 'PLAN_GUIDED=yes; verify_databases 8>&3'),
    0,
    'option delta_apply_function of column quantity',
    'replica identity of public.heartbeat',
    'replication set default is for',
    'replication of column order_id',
    /^Statuses: .*"db1":"repair"/imu,
  );
});
