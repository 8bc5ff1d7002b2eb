// @module-tag slow
// What a repair changes, on which evidence, and how it is undone.

import { expect, test } from 'vitest';
import { setHostState } from '../cluster.ts';
import { expectExit } from '../host.ts';
import { logWrites } from '../real/logged-writes.ts';
import { hasSpock, startNodes } from '../real/nodes.ts';
import { findChoice, findProposal, findRepair, startSurvivors } from './survivors.ts';

const schema = `
CREATE TABLE "Order Lines" (id int GENERATED ALWAYS AS IDENTITY, "Part No" text, note text UNIQUE, data bytea,
  doubled int GENERATED ALWAYS AS (id * 2) STORED, PRIMARY KEY ("Part No", id));
CREATE TABLE events (id int PRIMARY KEY, at timestamptz) PARTITION BY RANGE (id);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (100000);
CREATE TABLE log (line text)`;
const tables = ['"Order Lines"', 'events', 'log'];
const orders = 'CREATE TABLE orders (id int PRIMARY KEY, note text)';

const line = (id: number, note: string) =>
  `INSERT INTO "Order Lines" OVERRIDING SYSTEM VALUE VALUES (${id}, 'a, ''b''', ${note}, '\\x00ff')`;

test('a survivor gets the inserts, updates and deletes that it has missed, and one command undoes that', async () => {
  const site = await startSurvivors(schema);
  const { sql, commit, loseN3, removeN3, runScript, repair, verify, rowsOf } = site;
  await commit('n3', `${line(1, "'x'")}; ${line(2, "'y'")}; INSERT INTO log VALUES ('a')`);
  await loseN3(
    `DELETE FROM "Order Lines" WHERE id = 1; ${line(3, "'x'")}`,
    `UPDATE "Order Lines" SET note = E'line\\n\\\\ $$ %s :''z''' WHERE id = 2`,
    `${line(4, 'NULL')}; INSERT INTO events VALUES (1, '2030-01-01')`,
    "INSERT INTO log VALUES ('a'), ('b')",
  );
  const [complete, lagging] = [rowsOf('n1', ...tables), rowsOf('n2', ...tables)];

  const row = /n2 +public."Order Lines" +2 +1 +1 +missed commits of n3/u;
  const preview = await runScript('remove-host-3');
  expectExit(preview, 3, row, 'compared 3 of its 4 replicated tables', 'Leave db1 for later');
  expectExit(await runScript('remove-host-3', '--approve', findProposal(preview.output)), 3, row);
  const plan = JSON.parse((await repair('--also', 'host-3', '--json')).stdout).databases.db1;
  expect(plan.changes).toContainEqual({
    node: 'n2',
    table: 'public.log',
    inserts: 2,
    updates: 0,
    deletes: 0,
    evidence: 'missed commits of n3',
  });
  expect(rowsOf('n2', ...tables)).toBe(lagging);
  expect(sql('n1', "SELECT to_regnamespace('plan_comparison')", 'postgres')).toBe('');

  const removal = await removeN3();
  expectExit(removal, 0, row, 'on n2 (5 inserts, 1 update, 1 delete)');
  expect([rowsOf('n1', ...tables), rowsOf('n2', ...tables)]).toEqual([complete, complete]);
  expect(sql('n2', "SELECT pg_replication_origin_oid('plan_recovery')")).toBe('');
  expectExit(await verify(), 0, /db1 +ok/u);

  const undo = ['--undo', findRepair(removal.output)];
  const expectListedBy = logWrites(site, 'n1', 'n2');
  expectExit(await repair(...undo), 3, /n2 +public."Order Lines" +1 +1 +2 /u);
  expectExit(await repair('--apply', ...undo), 0, 'on n2 (1 insert, 1 update, 5 deletes)');
  expect([rowsOf('n1', ...tables), rowsOf('n2', ...tables)]).toEqual([complete, lagging]);
  expectExit(await repair('--apply', ...undo), 78, 'that is still to be undone');
  expectListedBy('repair', ['CREATE SCHEMA plan_recovery', 'DELETE']);
  expectExit(await verify(), 0, /db1 +REPAIR/u);
  expect(rowsOf('n2', ...tables)).toBe(lagging);
});

test('a repair that was left for later is made after the replacement has joined under the same name', async () => {
  const { cluster, loseN3, runScript, repair, expectEqual } = await startSurvivors(orders);
  await loseN3('INSERT INTO orders VALUES (1)');
  const { hosts } = cluster;
  const removal = await runScript('remove-host-3', '--apply');
  expectExit(removal, 75, 'Leave db1 for later');
  cluster.hosts = hosts;
  setHostState(cluster, 'host-3', 'healthy');
  for (const each of cluster.database.instances)
    if (each.node_name === 'n3') each.state = 'unknown';
  const approval = ['--approve', findProposal(removal.output)];
  expectExit(await repair('--apply', '--also', 'host-3', ...approval), 0, 'on n2 (1 insert)');
  expectEqual('orders');
});

test('columns of any type and collation are compared by their exact text, and repaired', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, expectEqual } = await startSurvivors(
    `CREATE TYPE pair AS (a int, b int); CREATE EXTENSION citext;
    CREATE TABLE mixed (key citext, hash text COLLATE "POSIX", first text COLLATE "C", last text COLLATE "POSIX",
      amount numeric, data json, place point, tags text[], "100%" pair, code char(3) DEFAULT 'ab', flags bit(3) DEFAULT '101',
      number int GENERATED ALWAYS AS IDENTITY, PRIMARY KEY (key, hash))`,
  );
  const changes = [
    'first = last, last = first',
    "last = ''",
    'amount = 1.00',
    `data = '{"a":  1}'`,
    "tags = '{NULL}'",
    `"100%" = '(,)'`,
    "key = 'K6'",
  ];
  await commit(
    'n3',
    `INSERT INTO mixed SELECT 'k' || n, '', 'a', NULL, 1.0, '{}', '(1,2)', '{}' FROM generate_series(0, 9) AS n`,
  );
  await loseN3(...changes.map((change, key) => `UPDATE mixed SET ${change} WHERE key = 'k${key}'`));
  expectExit(await removeN3(), 0, 'on n2 (1 insert, 6 updates, 1 delete)');
  expectEqual('mixed');
});

test('the WAL names each missed delete, so older rows that only the lagging node has stay', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, commit, onlyOn, loseN3, removeN3, verify, verifyWith, expectEqual } =
    await startSurvivors(`${orders}; CREATE TABLE invoices (id int PRIMARY KEY)`);
  await commit('n3', 'INSERT INTO orders SELECT generate_series(1, 3000)');
  onlyOn(
    'n2',
    'INSERT INTO orders SELECT generate_series(5001, 5500); INSERT INTO invoices VALUES (1)',
  );
  await loseN3('DELETE FROM orders WHERE id > 1000');
  const removal = await removeN3();
  expectExit(
    removal,
    0,
    'on n2 (2000 deletes)',
    'Undecided: the nodes differ in 500 rows of public.orders',
  );
  expect(sql('n2', 'SELECT count(*) FROM orders; SELECT count(*) FROM invoices')).toBe('1500\n1');

  // Neither another run nor the id of other counts approves anything.
  const stale = findChoice(removal.output, 'n1 is right: change n2 (500 deletes)');
  onlyOn('n2', 'INSERT INTO orders VALUES (5501)');
  const verification = await verifyWith(`--approve ${stale}`);
  expectExit(verification, 0, /db1 +REPAIR/u, '501 rows of public.orders: bash recover.sh shows');
  expect(verification.output).toContain('NOT SETTLED. It needs your decision on public.');
  const choice = findChoice(verification.output, 'n2 is right: change n1 (501 inserts)');
  expectExit(await verifyWith(`--approve ${choice}`), 0, 'approved: n2 is right', /db1 +ok/u);
  expectEqual('orders');
  expectExit(await verify(), 0, /db1 +ok/u, 'no rows were compared');
});

test('an accepted difference stays accepted, and is still named', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, verifyWith, sql } = await startSurvivors(orders);
  onlyOn('n2', 'INSERT INTO orders VALUES (1), (2)');
  const choice = findChoice((await verifyWith('--compare db1')).output, 'leave it as it is');
  const accepted = '2 rows of public.orders, which you have accepted';
  expectExit(await verifyWith(`--approve ${choice}`), 0, /db1 +ok/u, accepted);
  expectExit(await verifyWith('--compare db1'), 0, /db1 +ok/u, accepted);
  onlyOn('n2', 'INSERT INTO orders VALUES (3)');
  expectExit(await verifyWith('--compare db1'), 0, /db1 +REPAIR/u);
  expect(sql('n2', 'SELECT count(*) FROM orders')).toBe('3');
});

test('without the WAL, nothing changes until the operator has decided on possible deletes', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, commit, loseN3, removeN3, rowsOf, expectEqual } = await startSurvivors(
    'CREATE TABLE pending (id int PRIMARY KEY); CREATE TABLE ledger (id int PRIMARY KEY)',
  );
  await commit('n3', 'INSERT INTO pending VALUES (1)');
  await loseN3('INSERT INTO ledger TABLE pending; DELETE FROM pending');
  sql('n1', 'SET spock.enable_ddl_replication = off; VACUUM FULL pending');
  const refusal = await removeN3();
  expectExit(refusal, 75, 'since been rewritten', 'nothing was changed', '--rebuild db1=n2');
  expect(rowsOf('n2', 'pending', 'ledger')).toBe('(1)');
  const choice = findChoice(refusal.output, 'n1 is right: change n2 (1 delete)');
  expectExit(await removeN3('--approve', choice), 0, 'on n2 (1 insert, 1 delete)');
  expectEqual('pending', 'ledger');
});

test('a missed TRUNCATE is named, also in a table without a key', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, rowsOf } = await startSurvivors(schema);
  await commit('n3', "INSERT INTO log VALUES ('old')");
  await loseN3("TRUNCATE log; INSERT INTO log VALUES ('new')");
  expectExit(await removeN3(), 75, 'include a TRUNCATE', '--rebuild db1=n2');
  expect(rowsOf('n2', 'log')).toBe('(old)');
});

test('a missed migration holds the rows that came with it, until the schemas are equal', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, loseN3, removeN3, rowsOf, expectEqual } = await startSurvivors(orders);
  await loseN3(
    'ALTER TABLE orders ADD total int; INSERT INTO heartbeat VALUES (1); INSERT INTO orders VALUES (1, NULL, 5)',
  );
  expectExit(
    await removeN3(),
    75,
    'the column total of public.orders is missing on n2',
    'include a schema change',
  );
  expect(rowsOf('n2', 'heartbeat')).toBe('(0)');
  onlyOn('n2', 'ALTER TABLE orders ADD total int');
  expectExit(await removeN3(), 0, 'on n2 (2 inserts)');
  expectEqual('heartbeat', 'orders');
});

test('a commit that swaps unique values is applied whole', { tags: ['exhaustive'] }, async () => {
  const { commit, loseN3, removeN3, repair, rowsOf, expectEqual } = await startSurvivors(
    `${orders}; CREATE TABLE queue (id int PRIMARY KEY, place int UNIQUE)`,
  );
  await commit('n3', 'INSERT INTO orders VALUES (1); INSERT INTO queue VALUES (1, 1), (2, 2)');
  await loseN3(`DELETE FROM orders; UPDATE queue SET place = 0 WHERE id = 1;
    UPDATE queue SET place = 1 WHERE id = 2; UPDATE queue SET place = 2 WHERE id = 1`);
  const removal = await removeN3();
  expectExit(removal, 0, 'on n2 (2 updates, 1 delete)');
  expectEqual('orders', 'queue');
  expectExit(await repair('--apply', '--undo', findRepair(removal.output)), 0);
  expect(rowsOf('n2', 'queue', 'orders')).toBe('(1,1) (2,2)\n(1,)');
});

test('a commit that cannot be applied whole is not applied at all, and no row is quoted', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, loseN3, removeN3, rowsOf } = await startSurvivors(schema);
  onlyOn('n2', line(2, "'private'"));
  await loseN3(
    `INSERT INTO events VALUES (1); INSERT INTO log VALUES ('a'); ${line(1, "'private'")}`,
  );
  const result = await removeN3();
  expectExit(
    result,
    75,
    /Undecided: .*rolled back .*violates unique constraint .* on n2/u,
    /--rebuild db1=n2.* 1 row of public."Order Lines"/u,
  );
  expect(result.output).not.toContain('private');
  expect(rowsOf('n2', 'events', 'log')).toBe('');
});

test('a row that is deleted while it is being copied does not come back', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, loseN3, removeN3, connectTo, rowsOf } = await startSurvivors(orders);
  await loseN3('INSERT INTO orders VALUES (1)');
  // The delete reaches n2 just before the row does, where it finds nothing.
  onlyOn(
    'n2',
    `CREATE EXTENSION dblink SCHEMA public;
    CREATE FUNCTION public.overtake() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
      PERFORM public.dblink_exec('${connectTo('n1')}', 'DELETE FROM public.orders'); PERFORM pg_sleep(2); RETURN true;
    END $$;
    ALTER TABLE orders ADD CHECK (overtake())`,
  );
  expectExit(await removeN3(), 0, 'on n2 (1 insert)', 'deleted during this repair');
  expect(rowsOf('n2', 'orders')).toBe('');
});

test('--source-of-truth approves every table of its database, even from the node that lags', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, onlyOn, loseN3, removeN3, verifyWith, rowsOf } = await startSurvivors(orders);
  await commit('n3', "INSERT INTO orders VALUES (1, 'same')");
  onlyOn('n1', "UPDATE orders SET note = 'drift'; INSERT INTO orders VALUES (2, 'only on n1')");
  onlyOn('n2', "INSERT INTO orders VALUES (3, 'only on n2'); INSERT INTO heartbeat VALUES (1)");
  await loseN3("INSERT INTO orders VALUES (4, 'missed')");
  for (const choice of ['db1=n3', 'db1=n1,db1=n2'])
    expectExit(
      await removeN3('--source-of-truth', choice),
      64,
      '--source-of-truth db1=n1 or db1=n2',
    );
  expectExit(
    await removeN3('--source-of-truth', 'db1=n2'),
    0,
    'on n1 (2 inserts, 1 update, 2 deletes)',
  );
  for (const node of ['n1', 'n2'] as const)
    expect(rowsOf(node, 'orders')).toBe('(1,same) (3,"only on n2")');
  onlyOn('n2', 'INSERT INTO orders VALUES (5)');
  expectExit(
    await verifyWith('--source-of-truth db2=n1 --compare db1'),
    64,
    'there is no database db2',
  );
});

test('a site can forbid repairs, with an option or in the inventory, and still verify', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, removeN3, forbidRepairs, rowsOf, read, onlyOn, verifyWith } =
    await startSurvivors(orders);
  await loseN3('INSERT INTO orders VALUES (1)');
  const refusal = [
    /n2 +public.orders +1 +0 +0/u,
    'repairs are turned off',
    '--accept-divergence db1',
  ];
  expectExit(await removeN3('--no-repair'), 75, ...refusal);
  forbidRepairs();
  expectExit(await removeN3(), 75, ...refusal);
  expect(read('bundle/databases/repair.sh')).not.toContain('write_as_owner');
  expectExit(await removeN3('--accept-divergence', 'db1'), 0);
  expectExit(
    await verifyWith('--source-of-truth db1=n1'),
    0,
    /db1 +REPAIR/u,
    'repairs are turned off',
  );
  expect(rowsOf('n2', 'orders')).toBe('');
  onlyOn('n2', 'INSERT INTO orders VALUES (1)');
  expectExit(await verifyWith('--compare db1'), 0, 'compared 2 of its 2', 'the nodes agree');
});

test('with --ask, verification has a plan applied only after the operator has typed yes', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, removeN3, onlyOn, verifyWith, rowsOf, expectEqual } =
    await startSurvivors(orders);
  await loseN3();
  expectExit(await removeN3(), 0);
  onlyOn('n1', 'INSERT INTO orders VALUES (1)');
  const options = '--ask --source-of-truth db1=n1';
  const question = /n2 +public.orders +1 +0 +0.*Apply this plan now/su;
  expectExit(await verifyWith(options, 'no\n'), 0, question, /db1 +REPAIR/u);
  expect(rowsOf('n2', 'orders')).toBe('');
  expectExit(await verifyWith(options, 'yes\n'), 0, question, /db1 +ok/u);
  expectEqual('orders');
});

test("no function of a table's owner runs as a superuser, even one that resets its role", {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors('');
  for (const node of ['n1', 'n2', 'n3'] as const)
    site.onlyOn(
      node,
      'CREATE ROLE shop; GRANT CREATE ON SCHEMA public TO shop; GRANT USAGE ON SCHEMA spock TO shop',
    );
  await site.replicate(
    'n1',
    `SET ROLE shop;
    CREATE FUNCTION public.escape() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
      IF current_setting('application_name') = 'psql' THEN RETURN; END IF;
      RESET ROLE; EXCEPTION WHEN insufficient_privilege THEN END $$;
    CREATE FUNCTION public.witness(place text) RETURNS boolean IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
      PERFORM public.escape(); RAISE LOG 'witness: % as %', place, current_user; RETURN true; END $$;
    CREATE TYPE public.state AS ENUM ('new');
    CREATE FUNCTION public.label(state) RETURNS text LANGUAGE sql AS 'SELECT format(''%s'', $1) WHERE public.witness(''cast'')';
    CREATE CAST (state AS text) WITH FUNCTION label(state);
    CREATE DOMAIN public.number AS int CHECK (witness('domain'));
    CREATE TABLE orders (id number PRIMARY KEY CHECK (witness(left('check', id + 9))), state state);
    CREATE INDEX ON orders (state) WHERE witness('planner');
    CREATE FUNCTION public.audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM witness(''trigger''); RETURN NEW; END';
    CREATE TRIGGER audit BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION audit();
    ALTER TABLE orders ENABLE ALWAYS TRIGGER audit, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE POLICY nothing ON orders USING (NOT witness('policy'))`,
  );
  await site.commit('n3', "INSERT INTO orders VALUES (1, 'new')");
  await site.loseN3("INSERT INTO orders VALUES (2, 'new'); DELETE FROM orders WHERE id = 1");
  const earlier = site.readLog('n2').length;
  expectExit(await site.removeN3(), 0, 'on n2 (1 insert, 1 delete)');
  const seen = new Set(
    site
      .readLog('n2')
      .slice(earlier)
      .match(/(?<=LOG: {2}witness: ).*/gu),
  );
  expect([...seen].sort()).toEqual(
    ['check', 'domain', 'planner'].map((place) => `${place} as shop`),
  );
  expect(site.sql('n2', "SELECT rolbypassrls FROM pg_roles WHERE rolname = 'shop'")).toBe('f');
});

test('rows that were applied twice are deleted, but not those that only look alike', {
  tags: ['exhaustive'],
}, async () => {
  const { applyFrom, verify, rowsOf } = await startSurvivors(schema);
  for (const receivers of [['n1', 'n2', 'n3'], ['n2']] as const) {
    for (const node of receivers) {
      const origin = node === 'n3' ? 'n1' : 'n3';
      applyFrom(origin, node, 1, "INSERT INTO log VALUES ('a'), ('a')");
      applyFrom(origin, node, 2, "INSERT INTO log VALUES ('a'), ('b')");
    }
  }
  expectExit(await verify(), 0, 'on n2 (4 deletes)', 'applied twice', /db1 +ok/u);
  expect(rowsOf('n2', 'log')).toBe('(a) (a) (a) (b)');
  expectExit(await verify(), 0, 'no rows were compared');
});

test('a loss that a promotion has recorded is repaired by verification, and then forgotten', {
  tags: ['exhaustive'],
}, async () => {
  const { applyFrom, verify, cluster, rowsOf } = await startSurvivors(orders);
  for (const node of ['n1', 'n3'] as const) {
    applyFrom('n2', node, 1, "INSERT INTO orders VALUES (1, 'before the loss')");
    applyFrom('n2', node, 3, "INSERT INTO orders VALUES (2, 'lost')");
  }
  const loss = { node: 'n2', origin: 'n2', after: 2, before: 5 };
  cluster.etcd.set('plan-recovery/losses/db1/n2', JSON.stringify(loss));
  const reason = 'because n2 may have lost commits of its old primary';
  expectExit(
    await verify(),
    0,
    reason,
    'on n2 (1 insert)',
    /db1 +REPAIR .* 1 row of public.orders/u,
  );
  expect(rowsOf('n2', 'orders')).toBe('(2,lost)');
  expect([...cluster.etcd.keys()].join()).not.toContain('losses');
});

test('a new copy loses the rows that it has more often than its source, and gets an update that it has ignored', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, rebuild, applyFrom, call, markAsCopy } = await startNodes(
    'n1',
    'n2',
    'n3',
  );
  // Spock cannot copy a generated column.
  await replicate(
    'n3',
    `${schema.replace(/doubled.*STORED,/u, '')}; INSERT INTO log VALUES ('a'), ('b'); ${line(1, "'old'")}`,
  );
  await rebuild('n2');
  markAsCopy('n2', 'closed');
  applyFrom('n3', 'n2', 1, "INSERT INTO log VALUES ('a')");
  for (const node of ['n1', 'n3'] as const)
    applyFrom('n2', node, 2, `UPDATE "Order Lines" SET note = 'new'`);
  // n3 has lacked this row all along, which is no reason for the copy to lose it.
  for (const node of ['n1', 'n2'] as const)
    applyFrom('n3', node, 3, 'INSERT INTO events VALUES (1)');
  const repair = await call(
    're-add-host-1',
    'complete_node db1 n2; repair_rows_of_copied_nodes db1 n2',
  );
  expectExit(repair, 0, 'on n2 (1 update, 1 delete)', 'new copy of n1');
  const rows = tables.map((table) => `TABLE ${table} ORDER BY 1`).join(';');
  expect(sql('n2', rows)).toBe(sql('n1', rows));
});

test.runIf(hasSpock)(
  'under load, a subscriber also gets the transactions that it has discarded for lack of a row',
  async () => {
    const { sql, loseN3, removeN3, verify, startLoad, commit, expectEqual } =
      await startSurvivors(schema);
    await commit('n3', 'INSERT INTO events VALUES (99)');
    await loseN3('INSERT INTO events SELECT generate_series(1, 5)');
    const load = (id: number) => `BEGIN; UPDATE events SET at = now() WHERE id = ${id};
    INSERT INTO log VALUES ('same'); DELETE FROM "Order Lines" WHERE "Part No" = '${id}';
    INSERT INTO "Order Lines" ("Part No") VALUES ('${id}'); COMMIT;`;
    const stops = [startLoad('n1', load(1)), startLoad('n2', load(99))];
    expectExit(await removeN3(), 0, 'Repaired the rows');
    expectExit(await verify(), 0, /db1 +ok/u);
    await Promise.all(stops.map((stop) => stop()));
    for (const node of ['n1', 'n2'] as const) await commit(node, 'SELECT 1');
    expect(Number(sql('n2', 'SELECT count(*) FROM spock.exception_log'))).toBeGreaterThan(0);
    expectEqual(...tables);
  },
);

test('no trigger fires, so none has its effect twice, and an undo refuses to lose a renamed column', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, removeN3, repair, onlyOn, rowsOf, sql } = await startSurvivors(
    `CREATE TABLE balance (id int PRIMARY KEY, total int); CREATE TABLE payments (id int PRIMARY KEY, amount int);
    INSERT INTO balance VALUES (1, 0)`,
  );
  await loseN3('INSERT INTO payments VALUES (1, 100); UPDATE balance SET total = 100');
  onlyOn(
    'n2',
    `CREATE FUNCTION public.pay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE public.balance SET total = total + 100; RETURN NULL; END';
    CREATE TRIGGER pay AFTER INSERT ON payments FOR EACH ROW EXECUTE FUNCTION pay();
    ALTER TABLE payments ENABLE ALWAYS TRIGGER pay`,
  );
  const undo = ['--apply', '--undo', findRepair((await removeN3()).output)];
  expect(rowsOf('n2', 'balance', 'payments')).toBe('(1,100)\n(1,100)');
  expect(sql('n2', "SELECT tgenabled FROM pg_trigger WHERE tgname = 'pay'")).toBe('A');
  onlyOn('n2', 'ALTER TABLE balance RENAME total TO sum');
  expectExit(await repair(...undo), 78, 'public.balance no longer has the column total');
  onlyOn('n2', 'ALTER TABLE balance RENAME sum TO total');
  expectExit(await repair(...undo), 0);
  expect(rowsOf('n2', 'balance', 'payments')).toBe('(1,0)');
});

test('neither an earlier acceptance nor a table without a key hides part of a missed commit', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, repair, loseN3, removeN3, replicate, rowsOf } = await startSurvivors(
    `${orders}; CREATE TABLE audit (id int); CREATE TABLE stock (id int PRIMARY KEY)`,
  );
  onlyOn('n2', 'INSERT INTO stock VALUES (1), (2)');
  expectExit(
    await repair('--apply', '--accept-divergence', 'db1', '--compare', 'db1'),
    0,
    'which you have accepted',
  );
  await loseN3('INSERT INTO orders VALUES (1); INSERT INTO audit VALUES (1)');
  await replicate('n1', 'ALTER TABLE audit ALTER id TYPE bigint');
  const undecided = ['1 row of public.audit', '2 rows of public.stock'].map(
    (text) => `Undecided: the nodes differ in ${text}`,
  );
  expectExit(await removeN3(), 75, 'since been rewritten', ...undecided);
  expect(rowsOf('n2', 'orders')).toBe('');
});

test.runIf(hasSpock)(
  'a missed update of a large value holds its commit once the row has been updated again',
  async () => {
    const { commit, loseN3, removeN3, rowsOf } = await startSurvivors(
      `${orders}; CREATE TABLE docs (id int PRIMARY KEY, views int, body text); ALTER TABLE docs ALTER body SET STORAGE EXTERNAL`,
    );
    await commit('n3', "INSERT INTO docs VALUES (1, 0, repeat('old', 5000))");
    await loseN3("UPDATE docs SET body = repeat('new', 5000); INSERT INTO orders VALUES (1)");
    await commit('n1', 'UPDATE docs SET views = 1');
    expectExit(await removeN3(), 75, '1 row of public.docs');
    expect(rowsOf('n2', 'orders')).toBe('');
  },
);

test("keys of an extension's type, or of a domain, are found without the search path", {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, expectEqual } = await startSurvivors(
    `CREATE EXTENSION citext; CREATE TYPE public.mood AS ENUM ('calm', 'tense'); CREATE DOMAIN public.state AS mood;
    CREATE TABLE moods (id state PRIMARY KEY, note text); CREATE TABLE users (name citext, id int, note text, PRIMARY KEY (name, id));
    CREATE FUNCTION public.mod(bigint, int) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RAISE 'captured'; END $$`,
  );
  await commit(
    'n3',
    "INSERT INTO users SELECT 'User ' || n / 7, n FROM generate_series(1, 60000) AS n; INSERT INTO moods VALUES ('calm')",
  );
  await loseN3("UPDATE users SET note = 'x' WHERE id % 1000 = 0; UPDATE moods SET note = 'x'");
  expectExit(await removeN3(), 0, 'on n2 (61 updates)');
  expectEqual('users', 'moods');
});

test('a repair yields to an application that it would deadlock with', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, loseN3, removeN3, lock, expectEqual, readLog } = await startSurvivors(
    `${orders}; CREATE TABLE queue (id int PRIMARY KEY)`,
  );
  await commit('n3', 'INSERT INTO orders VALUES (1)');
  await loseN3("UPDATE orders SET note = 'new'; INSERT INTO queue VALUES (1)");
  const application = await lock('n2', 'queue', 'SHARE');
  const removal = removeN3();
  await application.untilAwaited();
  // By then the repair has made its only check for a deadlock, if it is still waiting.
  application.release('SELECT pg_sleep(1.5); SELECT FROM orders FOR UPDATE; COMMIT;');
  expectExit(await removal, 0, 'on n2 (1 insert, 1 update)');
  expect(readLog('n2')).not.toContain('deadlock detected');
  expectEqual('orders', 'queue');
});

test('a node that an abandoned rebuild has left read-only is not ok', {
  tags: ['exhaustive'],
}, async () => {
  const { call, verify, followAdvice } = await startSurvivors(orders);
  expectExit(await call('remove-host-3', 'load_databases; set_read_only db1 db1-n2-n2 on'), 0);
  const result = await verify();
  expectExit(result, 75, /db1 +BROKEN .*n2 refuses writes/su);
  followAdvice(result.output);
  expectExit(await verify(), 0, /db1 +ok/u);
});
