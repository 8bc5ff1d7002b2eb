// @module-tag slow
// When rows are read, and what that costs a database that is in use.

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { type Site, startSurvivors } from './survivors.ts';

const orders = 'CREATE TABLE orders (id int PRIMARY KEY, total int)';
const exhaustive = { tags: ['exhaustive'] };

async function countRowsRead({ sql, waitUntil }: Site): Promise<number> {
  const others =
    "FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
  await waitUntil('n1', `SELECT count(*) ${others}`, '0');
  return Number(
    sql(
      'n1',
      "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'orders'",
    ),
  );
}

function fill({ onlyOn }: Site, rows: number): void {
  for (const node of ['n1', 'n2', 'n3'] as const)
    onlyOn(node, `INSERT INTO orders SELECT n, n FROM generate_series(1, ${rows}) AS n`);
}

test('verification reads no table unless a node has missed something, and says so', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  site.onlyOn('n1', 'INSERT INTO orders VALUES (1)');
  expectExit(await site.verify(), 0, /db1 +ok/u, 'no rows were compared', '--compare db1');
  expect(await countRowsRead(site)).toBe(0);
  expectExit(await site.verifyWith('--compare db1'), 0, /db1 +REPAIR .* 1 row of public.orders/u);

  const read = await countRowsRead(site);
  const status = 'unset "OPTIONS[--apply]"; parse_options --skip-rows; REPORTS=$(assess_databases)';
  const result = await site.call(
    'verify',
    `${status}; has_requested_action '' "$REPORTS" || report_databases "$REPORTS"`,
  );
  expectExit(result, 0, /db1 +REPAIR .* 1 row of public.orders/u);
  expect(await countRowsRead(site)).toBe(read);

  site.onlyOn('n1', 'DELETE FROM orders');
  expectExit(
    await site.verify(),
    0,
    /compared 1 of its 2 .* To compare all, run: bash recover.sh --compare db1/u,
    /db1 +ok/u,
  );
});

test('a gap reads only the tables that its commits have touched', exhaustive, async () => {
  const site = await startSurvivors(orders);
  fill(site, 10);
  await site.loseN3('INSERT INTO heartbeat VALUES (1)');
  expectExit(await site.runScript('remove-host-3', '--skip-rows'), 3, 'n2 is');
  expectExit(await site.removeN3(), 0, 'on n2 (1 insert)');
  expect(await countRowsRead(site)).toBe(0);
});

test('a comparison that runs out of time says what is left, and the next one goes on', {
  tags: ['exhaustive'],
}, async () => {
  const site = await startSurvivors(orders);
  fill(site, 120_000);
  site.onlyOn('n2', 'UPDATE orders SET total = 0 WHERE id IN (1, 120000)');
  const lock = await site.lock('n2', 'orders');
  const first = site.repair('--apply', '--compare', 'db1', '--compare-for', '1');
  await lock.untilAwaited();
  site.sql('n1', 'SELECT pg_sleep(2)');
  lock.release();
  expectExit(await first, 75, 'has run out of time');
  const status = 'report_databases "$(assess_databases)"';
  expectExit(
    await site.call('verify', status),
    0,
    /NOT VERIFIED .*public.orders could not be compared in time/u,
  );
  const read = await countRowsRead(site);
  expectExit(await site.verify(), 0, /db1 +REPAIR .* 2 rows of public.orders/u);
  expect((await countRowsRead(site)) - read).toBeLessThan(3 * 70_100);
});

test('a primary can be vacuumed while the comparison waits, and a dropped partition does not end it', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, lock, repair } = await startSurvivors(
    `CREATE TABLE a_queue (id int PRIMARY KEY); INSERT INTO a_queue SELECT generate_series(1, 1000);
    CREATE TABLE accounts (id int PRIMARY KEY); CREATE TABLE events (id int PRIMARY KEY) PARTITION BY RANGE (id);
    CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (10)`,
  );
  const held = await lock('n2', 'accounts');
  const comparison = repair('--apply', '--compare', 'db1');
  await held.untilAwaited();
  await replicate('n1', 'DELETE FROM a_queue; DROP TABLE events_1');
  sql('n1', 'SET spock.enable_ddl_replication = off; VACUUM a_queue');
  expect(sql('n1', "SELECT pg_relation_size('a_queue')")).toBe('0');
  held.release();
  const result = await comparison;
  expectExit(result, 0, 'compared 3 of its 3');
  expect(result.output).not.toContain('Undecided');
});

test('a table that is rewritten meanwhile is repaired by key', exhaustive, async () => {
  const { sql, commit, loseN3, lock, removeN3, expectEqual } = await startSurvivors(
    `${orders}; CREATE TABLE visits (id int PRIMARY KEY)`,
  );
  await commit(
    'n3',
    'INSERT INTO orders SELECT n, n FROM generate_series(1, 100) AS n; DELETE FROM orders WHERE id = 1',
  );
  await loseN3(
    'UPDATE orders SET total = 999 WHERE id = 10; DELETE FROM orders WHERE id = 20; INSERT INTO visits VALUES (1)',
  );
  const held = await lock('n2', 'visits');
  const removal = removeN3();
  await held.untilAwaited();
  sql('n2', 'SET spock.enable_ddl_replication = off; VACUUM FULL orders');
  held.release();
  expectExit(await removal, 0, 'on n2 (1 insert, 1 update, 1 delete)');
  expectEqual('orders', 'visits');
});

test('an interruption stops the repair on the server too, and rolls it back', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, commit, loseN3, lock, launch, removeN3, rowsOf } = await startSurvivors(
    `${orders}; CREATE TABLE visits (id int PRIMARY KEY)`,
  );
  await commit('n3', 'INSERT INTO orders VALUES (1)');
  await loseN3('DELETE FROM orders; INSERT INTO visits VALUES (1)');
  // This lock lets the comparison read, and stops the repair between its two tables.
  const held = await lock('n2', 'visits', 'SHARE');
  const removal = launch('remove-host-3', '--apply', '--source-of-truth', 'db1=n1');
  await held.untilAwaited();
  removal.interrupt();
  expectExit(await removal.result, 130, 'Interrupted');
  expect(
    sql('n1', "SELECT count(*) FROM pg_stat_activity WHERE application_name ~ 'plan-recovery'"),
  ).toBe('0');
  held.release();
  sql('n2', 'SELECT pg_sleep(2)');
  expect(rowsOf('n2', 'orders', 'visits')).toBe('(1,)');
  expectExit(await removeN3(), 0, 'on n2 (1 insert, 1 delete)');
});

test('many differences take little memory, and few scans', exhaustive, async () => {
  const site = await startSurvivors(orders);
  fill(site, 100_000);
  site.onlyOn('n1', 'UPDATE orders SET total = 0 WHERE id % 4 = 0');
  const read = await countRowsRead(site);
  let peak = 0;
  const sampler = setInterval(() => {
    peak = Math.max(peak, site.measureMemory());
  }, 50);
  const result = await site.repair('--compare', 'db1');
  clearInterval(sampler);
  expectExit(result, 3, 'differ in 25000 rows');
  expect(peak).toBeGreaterThan(0);
  expect(peak).toBeLessThan(100);
  expect((await countRowsRead(site)) - read).toBeLessThan(400_000);
});

test('a missed purge is planned in time', { tags: ['exhaustive'] }, async () => {
  const site = await startSurvivors(orders);
  fill(site, 20_000);
  await site.loseN3('DELETE FROM orders WHERE id <= 16000');
  const plan = await site.repair('--also', 'host-3', '--compare-for', '90');
  expectExit(plan, 78, /n2 +public.orders +0 +0 +16000 /u, 'needs your approval');
});

test('identical rows without a key are counted, and a difference in them is named', {
  tags: ['exhaustive'],
}, async () => {
  const { onlyOn, verifyWith } = await startSurvivors(
    "CREATE TABLE clicks (page text); INSERT INTO clicks SELECT '/' FROM generate_series(1, 100000)",
  );
  onlyOn('n1', "INSERT INTO clicks VALUES ('/')");
  expectExit(
    await verifyWith('--compare db1'),
    0,
    /db1 +ok/u,
    'differ in 1 row of public.clicks, which may be intended',
  );
});

test(
  'missed rows are found in a large table that only one node has purged',
  exhaustive,
  async () => {
    const { onlyOn, loseN3, removeN3 } = await startSurvivors('CREATE TABLE log (line text)');
    onlyOn('n2', 'INSERT INTO log SELECT generate_series(1, 25000)');
    await loseN3("INSERT INTO log SELECT 'missed ' || generate_series(1, 100)");
    expectExit(await removeN3(), 0, 'on n2 (100 inserts)');
  },
);

test('the comparison writes no copy of a table to disk', exhaustive, async () => {
  const { sql, verifyWith } = await startSurvivors(
    "CREATE TABLE log (line text); INSERT INTO log SELECT n || repeat('x', 1000) FROM generate_series(1, 30000) AS n",
  );
  for (const node of ['n1', 'n2'] as const) {
    // The planner prefers a sort by itself only for much larger tables.
    sql(
      node,
      "ALTER SYSTEM SET enable_hashagg = off; ALTER SYSTEM SET temp_file_limit = '2MB'; SELECT pg_reload_conf()",
    );
  }
  expectExit(await verifyWith('--compare db1'), 0, /db1 +ok/u);
});

test(
  "neither the user's event triggers nor their settings get in the way",
  exhaustive,
  async () => {
    const { sql, loseN3, removeN3, verifyWith, onlyOn } = await startSurvivors(
      `${orders}; CREATE TABLE ddl_history (id uuid DEFAULT gen_random_uuid() PRIMARY KEY, tag text);
    CREATE FUNCTION public.log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO ddl_history (tag) VALUES (tg_tag); END $$`,
    );
    await loseN3('INSERT INTO orders VALUES (1)');
    for (const node of ['n1', 'n2'] as const) {
      onlyOn(node, 'CREATE EVENT TRIGGER log_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl()');
      const settings = [
        "DateStyle = 'SQL, DMY'",
        "default_transaction_isolation = 'serializable'",
        "idle_in_transaction_session_timeout = '50ms'",
      ];
      for (const setting of settings)
        sql(node, `ALTER SYSTEM SET ${setting}; SELECT pg_reload_conf()`);
    }
    expectExit(await removeN3(), 0, 'on n2 (1 insert)');
    expectExit(await verifyWith('--compare db1'), 0, /db1 +ok/u);
    for (const node of ['n1', 'n2'] as const) expect(sql(node, 'TABLE ddl_history')).toBe('');
  },
);

test('a schema change that reached one survivor is named, until it is made or approved', {
  tags: ['exhaustive'],
}, async () => {
  const { loseN3, removeN3, verify, verifyWith, onlyOn } = await startSurvivors(
    `CREATE TABLE customers (id int PRIMARY KEY, name varchar(10)); CREATE TYPE public.state AS ENUM ('new')`,
  );
  await loseN3('ALTER TABLE customers ALTER name TYPE varchar(100)');
  const widened =
    'the column name of public.customers is character varying(10) on n2, but character varying(100) on n1';
  expectExit(await removeN3(), 75, widened, '--rebuild db1=n2');
  expectExit(await removeN3('--accept-divergence', 'db1'), 0);
  expectExit(await verify(), 0, /db1 +REPAIR/u, widened);
  onlyOn('n2', 'ALTER TABLE customers ALTER name TYPE varchar(100)');
  const acceptance = (await verify()).output.match(/--accept \w{8}$/gmu)?.at(-1);
  expectExit(await verifyWith(`${acceptance}`), 0, 'accepted: ');
  expectExit(await verify(), 0, /db1 +ok/u);

  onlyOn(
    'n1',
    `ALTER TABLE customers ADD CHECK (id > 0); CREATE UNIQUE INDEX ON customers (name); GRANT SELECT ON customers TO PUBLIC;
    CREATE TRIGGER skip BEFORE UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
    ALTER TYPE state ADD VALUE 'old'; CREATE TABLE public.scratch (id int)`,
  );
  const result = await verify();
  const parts = [
    'constraint CHECK id > 0',
    'unique index btree name',
    'grant to PUBLIC',
    'trigger skip',
  ];
  expectExit(
    result,
    0,
    ...parts.map((part) => `the ${part} of public.customers is missing on n2`),
    'public.state is',
  );
  expect(result.output).not.toContain('scratch');
  expectExit(
    await verifyWith(`--approve ${/--approve (\w+)/u.exec(result.output)?.[1]}`),
    0,
    /db1 +ok/u,
  );
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('a transaction that is discarded after its table has been scanned is still found', {
  tags: ['exhaustive'],
}, async () => {
  const { commit, lock, discard, verifyWith } = await startSurvivors(
    `${orders}; CREATE TABLE visits (id int PRIMARY KEY)`,
  );
  await commit('n1', 'INSERT INTO orders VALUES (1)');
  const held = await lock('n2', 'visits');
  const verification = verifyWith('--compare db1');
  await held.untilAwaited();
  await discard('n1', 'n2', 1);
  held.release();
  expectExit(await verification, 0, /db1 +REPAIR .* 1 row of public.orders/u);
});
