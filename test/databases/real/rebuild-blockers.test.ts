// @module-tag slow
// What can keep a node from being copied: it is worked around, or named before anything is dropped.

import { expect, test } from 'vitest';
import { expectExit } from '../host.ts';
import { startSurvivors } from '../rows/survivors.ts';
import { hasSpock, startNodes } from './nodes.ts';

const locally = 'SET spock.enable_ddl_replication = off;';
const rehearse =
  'LIVE_KEYS=/databases/db1; check_nodes_can_be_rebuilt; echo "unrebuildable: $UNREBUILDABLE."';
const films = `CREATE TABLE films (id int PRIMARY KEY, title text, upper text GENERATED ALWAYS AS (upper(title)) STORED);
  INSERT INTO films VALUES (1, 'a')`;

test('the rehearsal names each blocker, and a healthy database has none', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, call, read } = await startNodes('n1', 'n2');
  await replicate(
    'n1',
    `${films}; CREATE TABLE regions (id int PRIMARY KEY) PARTITION BY HASH (id);
    CREATE TABLE regions_0 PARTITION OF regions FOR VALUES WITH (MODULUS 1, REMAINDER 0);
    CREATE TABLE shops (id int PRIMARY KEY, region int REFERENCES regions)`,
  );
  const healthy = await call('rehearse', rehearse);
  expectExit(healthy, 0, /db1 can be rebuilt on a host with PostgreSQL \d/u, 'unrebuildable: .');
  expect(healthy.output).not.toContain('WARNING');

  sql('n2', "ALTER DATABASE app SET idle_in_transaction_session_timeout = '1min'", 'postgres');
  expectExit(await call('rehearse', rehearse), 0, 'longer than 60000 ms', 'unrebuildable: .');
  expect(read('plan-recovery/obstacles')).toBe('db1 0 1\n');

  sql(
    'n1',
    `${locally} SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION '';
    ALTER TABLE shops SET TABLESPACE fast;
    DELETE FROM spock.replication_set_table WHERE set_reloid = 'regions'::regclass;
    ALTER TABLE shops ADD opened timestamptz CHECK (opened < now());
    UPDATE spock.replication_set_table SET set_att_list = '{upper}' WHERE set_reloid = 'films'::regclass`,
  );
  expectExit(
    await call('rehearse', rehearse),
    0,
    /cannot rebuild a node: \S*shops is in the tablespace fast/u,
    /shops_region_fkey of \S*shops refers to \S*regions/u,
    'films names the generated column upper',
    'films lacks the required column id',
    'regions_0 is not copied',
    'shops calls now',
    'unrebuildable: db1.',
  );
  expect(read('plan-recovery/obstacles')).toBe('db1 4 7\n');
});

test("an extension's table is named as a risk, but never taken out of replication", {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, call } = await startNodes('n1', 'n2');
  await replicate('n1', films);
  sql('n1', `${locally} CREATE EXTENSION citext; ALTER EXTENSION citext ADD TABLE films`);
  const result = await call('rehearse', rehearse);
  expectExit(result, 0, 'films cannot be copied if creating the extension citext');
  expect(result.output).not.toContain('remove');
  sql('n1', "UPDATE pg_extension SET extname = 'lolor' WHERE extname = 'citext'");
  expect((await call('rehearse', rehearse)).output).not.toContain('films');
});

test('a node that could not be copied again is dropped only if its host is retired', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, loseN3, removeN3, cluster } = await startSurvivors(films);
  sql(
    'n1',
    `${locally} SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION '';
    ALTER INDEX films_pkey SET TABLESPACE fast`,
  );
  await loseN3();
  expectExit(await removeN3(), 75, 'films_pkey is in the tablespace', '--retire host-3');
  expect(cluster.changes).toEqual(['unregister host-3']);
  expectExit(await removeN3('--retire', 'host-3'), 0);
});

test('a generated column is left out while its table is copied, and no node misses its value', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, replicate, rebuild, call, verify } = await startNodes('n1', 'n2', 'n3');
  await replicate('n1', films);
  const lists = 'SELECT count(set_att_list) FROM spock.replication_set_table';
  expectExit(await call('re-add-host-1', `omit_generated_columns db1 '["n1"]'`), 0);
  expect([sql('n1', lists), sql('n3', lists)]).toEqual(['1', '0']);
  await rebuild('n2');
  await replicate(
    'n1',
    "INSERT INTO films VALUES (2, 'b'); UPDATE films SET title = 'c' WHERE id = 1",
  );
  const finish = 'complete_node db1 n2; remove_temporary_column_lists db1';
  expectExit(await call('re-add-host-1', finish), 0);
  await replicate('n1', "INSERT INTO films VALUES (3, 'd')");
  for (const node of ['n1', 'n2', 'n3'] as const) {
    expect(sql(node, `${lists}; SELECT string_agg(upper, '' ORDER BY id) FROM films`)).toBe(
      '0\nCBD',
    );
  }
  expectExit(await verify(), 0, /db1 +ok/u);
});

test('a copy that Spock has given up shows its cause', { tags: ['exhaustive'] }, async () => {
  const { sql, replicate, rebuild, call, stop, start } = await startNodes('n1', 'n2');
  await replicate('n1', 'CREATE TABLE t (id int PRIMARY KEY)');
  await rebuild('n2');
  const ask = () => call('re-add-host-1', 'ask_instance db1 db1-n2-n2 app "$SQL_COPY_STATE"');
  expectExit(await ask(), 0, '"is_down":false', '"has_failed":false', /"size_mb":\d/u);

  sql('n2', 'ALTER SYSTEM SET logging_collector = on');
  sql('n2', "UPDATE spock.local_sync_status SET sync_status = 'd' WHERE sync_relname IS NULL");
  stop('n2');
  start('n2');
  expect(() => sql('n2', "DO $$ BEGIN RAISE E'copy failed\\nERROR:  the cause'; END $$")).toThrow();
  await expect
    .poll(async () => (await ask()).output, { timeout: 300_000 })
    .toMatch(/"errors":\[.*"the cause".*"has_failed":true/u);
});

test('a slot without a subscriber is reported, and dropped if the Control Plane has left it', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, loseN3, removeN3, verify, call, followAdvice, cluster } =
    await startSurvivors(films);
  await loseN3();
  expectExit(await removeN3(), 0);
  const result = await verify();
  expectExit(result, 0, /db1 +AT RISK .*the slot spk_app_n1_sub_n1_n3 has no subscriber/u);
  followAdvice(result.output.replace(/run on n2.*/u, ''));

  // The fake API says how Spock would spell the name, which is all that decides whether to look.
  const drop = `load_databases; sed -i 's/"app"/"my-app"/' "$SCRATCH/databases/db1/database.json"
    fix_misnamed_replication_slots db1 n1,n3`;
  expect(cluster.database.spec.database_name).toBe('app');
  expectExit(await call('re-add-host-1', drop), 0);
  expect(sql('n2', 'SELECT slot_name FROM pg_replication_slots')).toBe('spk_app_n2_sub_n2_n1');
  expect((await verify()).output).not.toContain('no subscriber');
});

test.runIf(hasSpock)(
  'a subscription that sub_disable has stopped is named, with the way on',
  async () => {
    const { sql, loseN3, removeN3, waitUntil, expectEqual } = await startSurvivors(films);
    const setBehaviour = (value: string) =>
      sql('n2', `ALTER SYSTEM SET spock.exception_behaviour = ${value}; SELECT pg_reload_conf()`);
    setBehaviour('sub_disable');
    await loseN3("INSERT INTO films VALUES (2, 'b')");
    sql('n1', "UPDATE films SET title = 'c' WHERE id = 2");
    await waitUntil(
      'n2',
      "SELECT sub_enabled FROM spock.subscription WHERE sub_name = 'sub_n1_n2'",
      'f',
    );
    expectExit(await removeN3(), 75, 'is sub_disable', "spock.sub_enable('sub_n1_n2')");
    setBehaviour('transdiscard');
    sql('n2', "SELECT spock.sub_enable('sub_n1_n2')");
    expectExit(await removeN3(), 0);
    expectEqual('films');
  },
);

test('a slot that the Control Plane has misnamed gets the name that Spock asks for', async () => {
  const { sql, call } = await startNodes('n1', 'n2');
  // Spock also shortens the name of a node.
  const [peer, literal] = ['a_long_name', 'spk_app_n1_sub_n1_a_long_name'];
  sql(
    'n1',
    `UPDATE spock.node SET node_name = '${peer}' WHERE node_name = 'n2';
    SELECT pg_catalog.pg_create_logical_replication_slot('${literal}', 'pgoutput')`,
  );
  const proper = sql('n1', `SELECT spock.spock_gen_slot_name('app', 'n1', 'sub_n1_${peer}')`);
  expect(proper).not.toBe(literal);
  const correct = `ask_instance db1 db1-n1-n1 app "$(sql_correct_slots peers='["${peer}"]')"`;
  expectExit(await call('re-add-host-1', correct), 0, 'true');
  const slots = sql('n1', 'SELECT slot_name FROM pg_replication_slots').split('\n');
  expect(slots.sort()).toEqual([proper, 'spk_app_n1_sub_n1_n2'].sort());
});

test('a time zone that the Control Plane would misread is a risk, with three nodes', {
  tags: ['exhaustive'],
}, async () => {
  const { sql, call } = await startNodes('n1', 'n2', 'n3');
  sql('n2', "ALTER ROLE pgedge SET timezone = 'Asia/Kolkata'", 'postgres');
  expectExit(await call('rehearse', rehearse), 0, 'is +0530 and that of the Control Plane +0000');
});
