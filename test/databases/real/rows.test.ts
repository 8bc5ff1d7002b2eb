// @module-tag slow

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { hasSpock, startNodes } from './nodes.ts';

const schema = `
CREATE TABLE "Order Lines" (id int GENERATED ALWAYS AS IDENTITY, "Part No" text, note text UNIQUE, data bytea,
  doubled int GENERATED ALWAYS AS (id * 2) STORED, PRIMARY KEY (id, "Part No"));
CREATE TABLE events (id int PRIMARY KEY, at timestamptz) PARTITION BY RANGE (id);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (1000);
CREATE TABLE log (line text)`;

const line = (id: number, note: string) =>
  `INSERT INTO "Order Lines" OVERRIDING SYSTEM VALUE VALUES (${id}, 'a, ''b''', ${note}, '\\x00ff');`;

const showRows = `SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM "Order Lines" t;
  SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM events t; SELECT string_agg(line, ' ' ORDER BY line) FROM log`;

const loss = (node: string, origin: string, after: number, before: number) =>
  JSON.stringify({ node, origin, after, before });

/** n1 and n2 have survived n3. `receive` commits a transaction of n3 from a given second on some of them. */
async function startSurvivors(tables = schema) {
  const nodes = await startNodes('n1', 'n2', 'n3');
  await nodes.replicate('n1', tables);
  nodes.stop('n3');
  nodes.describe('n1', 'n2');
  nodes.cluster.database.spec.nodes.pop();
  const receive = (receivers: readonly ('n1' | 'n2')[], second: number, statements: string) => {
    for (const node of receivers) nodes.applyFrom('n3', node, second, statements);
  };
  const lose = (node: string, after: number, before: number) =>
    nodes.cluster.etcd.set(`plan-recovery/losses/db1/${node}`, loss(node, 'n3', after, before));
  return { ...nodes, receive, lose };
}

test('a survivor gets the inserts and updates that it has missed, and keeps what they replace', async () => {
  const { sql, receive, lose, verify, call, cluster } = await startSurvivors();
  receive(['n1', 'n2'], 1, `${line(1, "'x'")} ${line(2, "'y'")} INSERT INTO log VALUES ('a')`);
  receive(['n1'], 2, line(3, "'z'"));
  receive(['n1'], 3, `UPDATE "Order Lines" SET note = E'line\\n\\\\ $$ :''z'''  WHERE id = 2`);
  receive(['n1'], 4, `${line(4, 'NULL')} INSERT INTO events VALUES (1, now())`);
  receive(['n1'], 5, "INSERT INTO log VALUES ('a'), ('b')");
  lose('n2', 1, 5);
  const rows = sql('n1', showRows);

  const dryRun = 'DATABASE_ROWS=$(build_database_report); compare_databases; report_databases';
  expectExit(await call('verify', dryRun), 0, /REPAIR .* differ in 6 rows .*: run bash recover/u);
  expect(sql('n2', 'SELECT count(*) FROM log')).toBe('1');

  expectExit(await verify(), 0, 'on n2 (5 inserts, 1 update)', /db1 +ok/u);
  expect([sql('n1', showRows), sql('n2', showRows)]).toEqual([rows, rows]);
  expect(sql('n2', "SELECT old_row->>'note' FROM plan_recovery.replaced_rows ORDER BY 1")).toBe(
    'y',
  );
  expect(
    sql('n2', 'SELECT extract(epoch FROM pg_xact_commit_timestamp(xmin))::int FROM events_1'),
  ).toBe('4');
  expect(sql('n2', "SELECT pg_replication_origin_oid('plan_recovery')")).toBe('');
  expect([...cluster.etcd.keys()].join()).not.toContain('losses');
});

test('columns of any type and collation are compared by their exact text, and repaired', async () => {
  const { sql, receive, lose, verify } = await startSurvivors(
    `CREATE TABLE mixed (key text COLLATE "C", hash text COLLATE "POSIX", first text COLLATE "C",
      last text COLLATE "POSIX", amount numeric, data json, place point, tags text[],
      code char(3) DEFAULT 'ab', flags bit(3) DEFAULT '101', number int GENERATED ALWAYS AS IDENTITY, PRIMARY KEY (key, hash))`,
  );
  const changes = [
    'first = last, last = first',
    "last = ''",
    'amount = 1.00',
    `data = '{"a": 1}'`,
    "tags = '{NULL}'",
  ];
  receive(
    ['n1', 'n2'],
    1,
    `INSERT INTO mixed SELECT n, '', 'a', NULL, 1.0, '{}', '(1,2)', '{}' FROM generate_series(0, 9) AS n`,
  );
  for (const [key, change] of changes.entries())
    receive(['n1'], 2, `UPDATE mixed SET ${change} WHERE key = '${key}'`);
  lose('n2', 1, 5);
  expectExit(await verify(), 0, 'on n2 (5 updates)', /db1 +ok/u);
  expect(sql('n2', 'TABLE mixed ORDER BY key')).toBe(sql('n1', 'TABLE mixed ORDER BY key'));
});

test('a row that is deleted while it is being copied does not come back', async () => {
  const { sql, receive, lose, verify, connectTo } = await startSurvivors();
  receive(['n1'], 3, 'INSERT INTO events VALUES (1)');
  lose('n2', 2, 5);
  // The delete reaches n2 just before the row does, where it finds nothing.
  sql(
    'n2',
    `SET spock.enable_ddl_replication = off; CREATE EXTENSION dblink SCHEMA public;
    CREATE FUNCTION public.overtake() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      PERFORM public.dblink_exec('${connectTo('n1')}', 'DELETE FROM public.events'); PERFORM pg_sleep(2); RETURN NEW;
    END $$;
    CREATE TRIGGER overtake BEFORE INSERT ON events_1 FOR EACH ROW EXECUTE FUNCTION overtake();
    ALTER TABLE events_1 ENABLE ALWAYS TRIGGER overtake`,
  );
  expectExit(await verify(), 0, 'on n2 (1 insert, 1 delete)', /db1 +ok/u);
});

test('a row that only the lagging node has is not taken for a missed delete', async () => {
  const { sql, receive, lose, verify } = await startSurvivors();
  receive(['n2'], 1, 'INSERT INTO events SELECT generate_series(1, 500)');
  receive(['n1'], 3, "INSERT INTO log VALUES ('missed')");
  lose('n2', 2, 5);
  expectExit(await verify(), 0, 'on n2 (1 insert)', /REPAIR .* differ in 500 rows/u);
  expect(sql('n2', 'SELECT count(*) FROM events')).toBe('500');
});

test('a difference that no loss explains is reported and left alone, until somebody repairs it', async () => {
  const { sql, receive, lose, verify } = await startSurvivors();
  receive(['n1'], 1, line(1, "'old drift'"));
  receive(['n2'], 9, line(2, "'later than the loss'"));
  // Each node may purge a table without a key for itself.
  receive(['n2'], 1, "INSERT INTO log VALUES ('purged')");
  lose('n2', 2, 5);
  expectExit(
    await verify(),
    0,
    /REPAIR .* differ in 2 rows of public."Order Lines": see Repairing/u,
  );
  expect(sql('n2', 'SELECT id FROM "Order Lines"; TABLE log')).toBe('2\npurged');

  receive(['n2'], 1, line(1, "'old drift'"));
  receive(['n1'], 9, line(2, "'later than the loss'"));
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('--source-of-truth settles what no loss explains, after the missed rows have arrived', async () => {
  const { sql, receive, lose, verify, call } = await startSurvivors();
  receive(['n1', 'n2'], 1, line(1, "'same'"));
  receive(['n1'], 10, line(2, "'only on n1'"));
  receive(['n2'], 7, `UPDATE "Order Lines" SET note = 'newer'; ${line(3, "'only on n2'")}`);
  receive(['n2'], 9, line(4, "'missed by n1'"));
  lose('n1', 8, 9);
  const verifyWith = (choice: string) =>
    call('verify', `set_option --source-of-truth ${choice}; verify_databases`);

  const repaired = 'on n1 (1 insert) and n2 (1 insert, 1 update, 1 delete)';
  expectExit(await verifyWith('db2=n2,db1=n1'), 0, repaired, /db1 +ok/u);
  const notes = 'SELECT note FROM "Order Lines" ORDER BY id';
  expect(sql('n1', notes)).toBe('same\nonly on n1\nmissed by n1');
  expect(sql('n2', notes)).toBe(sql('n1', notes));
  expect(sql('n2', "SELECT old_row->>'note' FROM plan_recovery.replaced_rows ORDER BY 1")).toBe(
    'newer\nonly on n2',
  );

  receive(['n2'], 20, line(5, "'later'"));
  expectExit(await verifyWith('db2=n1'), 0, /REPAIR .* --source-of-truth db1=NODE/u);
  expectExit(await verify(), 0, /db1 +REPAIR/u);
});

test('a source of truth that is not among the nodes changes nothing', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, receive, call } = await startSurvivors();
  receive(['n2'], 1, line(1, "'only on n2'"));
  for (const choice of ['db1=n3', 'db1=n1,db1=n2']) {
    const result = await call('verify', `set_option --source-of-truth ${choice}; verify_databases`);
    expectExit(result, 64, '--source-of-truth db1=n1 or db1=n2');
  }
  expect(sql('n2', 'SELECT count(*) FROM "Order Lines"')).toBe('1');
});

test('ACE is offered only the tables whose missing rows it cannot get wrong', async () => {
  const { sql, receive, call } = await startSurvivors(
    `${schema}; CREATE TABLE plain (id int PRIMARY KEY); CREATE TABLE drifted (LIKE plain INCLUDING ALL);
    CREATE TABLE both_ways (LIKE plain INCLUDING ALL); CREATE TABLE private (id int PRIMARY KEY, secret text)`,
  );
  for (const node of ['n1', 'n2'] as const)
    sql(
      node,
      "UPDATE spock.replication_set_table SET set_att_list = '{id}' WHERE set_reloid = 'private'::regclass",
    );
  const tables = ['plain', 'drifted', 'both_ways', 'private', 'log'];
  const inserts = tables.map((table) => `INSERT INTO ${table} VALUES (1);`);
  receive(['n1'], 3, `${inserts.join('')} ${line(1, "'x'")}`);
  receive(['n1'], 1, 'INSERT INTO drifted VALUES (2)');
  receive(['n2'], 7, 'INSERT INTO both_ways VALUES (2)');
  const losses = `[${loss('n2', 'n3', 2, 5)}, ${loss('n1', 'n3', 6, 8)}]`;
  const result = await call(
    'verify',
    `compare_rows db1 '["n1","n2"]' '${losses}' | jq -c .for_ace`,
  );
  expectExit(result, 0, '[{"table":"public.plain","source":"n1"}]');
});

test('missed rows are found in a large table that only one node has purged', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, receive, lose, verify } = await startSurvivors();
  receive(['n2'], 1, 'INSERT INTO log SELECT generate_series(1, 25000)');
  receive(['n1'], 3, "INSERT INTO log SELECT 'missed ' || generate_series(1, 100)");
  // With this estimate, nearly every row has a bucket of its own.
  sql('n2', "UPDATE pg_class SET reltuples = 1e9 WHERE relname = 'log'");
  lose('n2', 2, 5);
  expectExit(await verify(), 0, 'on n2 (100 inserts)', /db1 +ok/u);
});

test('a row that cannot be repaired is named with the reason, and its loss is kept', async () => {
  const { sql, receive, lose, verify, cluster } = await startSurvivors();
  receive(['n1'], 3, line(1, "'private'"));
  receive(['n1'], 4, 'INSERT INTO events VALUES (1)');
  receive(['n2'], 9, line(2, "'private'"));
  lose('n2', 2, 5);
  const result = await verify();
  expectExit(result, 0, /REPAIR .*violates unique constraint .* on n2/u);
  expect(result.output).not.toContain('private');
  expect(sql('n2', 'SELECT count(*) FROM events')).toBe('1');
  expect(cluster.etcd.has('plan-recovery/losses/db1/n2')).toBe(true);
});

test('rows that were applied twice are deleted, but not those that only look alike', async () => {
  const { sql, receive, verify } = await startSurvivors();
  for (const receivers of [['n1', 'n2'], ['n2']] as const) {
    receive(receivers, 1, "INSERT INTO log VALUES ('a'), ('a')");
    receive(receivers, 2, "INSERT INTO log VALUES ('a'), ('b')");
  }
  expectExit(await verify(), 0, 'on n2 (4 deletes)', /db1 +ok/u);
  expect(sql('n2', "SELECT string_agg(line, '' ORDER BY line) FROM log")).toBe('aaab');
});

test('a new copy loses the rows that it has more often than the others, and gets an update that it has ignored', async () => {
  const { sql, replicate, rebuild, applyFrom, call } = await startNodes('n1', 'n2', 'n3');
  // Spock cannot copy a generated column.
  await replicate(
    'n3',
    `${schema.replace(/doubled.*STORED,/u, '')}; INSERT INTO log VALUES ('a'), ('b'); ${line(1, "'old'")}`,
  );
  await rebuild('n2');
  applyFrom('n3', 'n2', 1, "INSERT INTO log VALUES ('a')");
  for (const node of ['n1', 'n3'] as const)
    applyFrom('n2', node, 2, `UPDATE "Order Lines" SET note = 'new'`);
  // n3 has lacked this row all along, which is no reason for the copy to lose it.
  for (const node of ['n1', 'n2'] as const)
    applyFrom('n3', node, 3, 'INSERT INTO events VALUES (1)');
  const repair = await call('re-add-host-1', 'complete_node db1 n2; repair_copies db1 n2');
  expectExit(repair, 0, 'on n2 (1 update, 1 delete)');
  expect(sql('n2', showRows)).toBe(sql('n1', showRows));
});

test.runIf(hasSpock)(
  'under load, a subscriber also gets the transactions that it has discarded for lack of a row',
  async () => {
    const { sql, receive, lose, verify, startLoad, replicate } = await startSurvivors();
    receive(['n1'], 3, 'INSERT INTO events SELECT generate_series(1, 5)');
    lose('n2', 2, 5);
    const load = (id: number) => `BEGIN; UPDATE events SET at = now() WHERE id = ${id};
      INSERT INTO log VALUES ('same'); DELETE FROM "Order Lines" WHERE "Part No" = '${id}';
      INSERT INTO "Order Lines" ("Part No") VALUES ('${id}'); COMMIT;`;
    const stops = [startLoad('n1', load(1)), startLoad('n2', load(99))];
    const result = await verify();
    await Promise.all(stops.map((stop) => stop()));
    expectExit(result, 0, 'Repaired the rows', /db1 +ok/u);
    for (const node of ['n1', 'n2'] as const) await replicate(node, 'SELECT 1');
    expect(Number(sql('n2', 'SELECT count(*) FROM spock.exception_log'))).toBeGreaterThan(0);
    expect(sql('n2', showRows)).toBe(sql('n1', showRows));
  },
);

test('the comparison writes no copy of a table to disk', { tags: ['exhaustive'] }, async () => {
  const { sql, receive, verify } = await startSurvivors();
  const rows = "SELECT n || repeat('x', 1000) FROM generate_series(1, 10000) AS n";
  receive(['n1', 'n2'], 1, `INSERT INTO log ${rows}`);
  for (const node of ['n1', 'n2'] as const) {
    // The planner prefers a sort by itself only for much larger tables.
    sql(node, 'ALTER SYSTEM SET enable_hashagg = off');
    sql(node, "ALTER SYSTEM SET temp_file_limit = '2MB'");
    sql(node, 'SELECT pg_reload_conf()');
  }
  expectExit(await verify(), 0, /db1 +ok/u);
});
